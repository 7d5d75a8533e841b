//! One gRPC stream for all authorisation requests to an auth-adapter.
//!
//! Nearly every refresh of a phone causes a request, and a gRPC call of its own costs more than the answer. A billing server
//! has no such stream. So the caller makes a single call whenever the stream gives no answer.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message as _;
use proto::v1::{AuthoriseRequest, AuthoriseResponse, NumberedAuthoriseRequest, NumberedAuthoriseResponse};
use rpc::v1::auth_stream_client::AuthStreamClient;
use tls::GrpcChannel;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};
use tracing::debug;

/// Requests without a response, also those whose callers have timed out. An adapter works on as many at a time.
const MAX_UNANSWERED: usize = 1_024;
/// Half of the adapter's limit. A request above that limit would end the stream for all requests.
const MAX_REQUEST_BYTES: usize = 8 * 1024;
/// The pause before a stream is opened again.
const PAUSE: Duration = Duration::from_secs(5);
/// The same for a server without such streams; it may be replaced.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(60);

/// Run [`Self::keep_open`] in one task, and call [`Self::authorise`] for each request.
#[derive(Default)]
pub struct RequestStream {
    /// `None` while no stream is open.
    open: Mutex<Option<SentRequests>>,
}

struct SentRequests {
    outgoing: mpsc::Sender<NumberedAuthoriseRequest>,
    last_number: u64,
    unanswered: BTreeMap<u64, oneshot::Sender<NumberedAuthoriseResponse>>,
}

/// Releases the waiting callers when it is dropped, also if the task of the stream is aborted.
struct CloseGuard<'a>(&'a RequestStream);

impl RequestStream {
    /// Opens the stream, and opens it again after each end. Never returns.
    pub async fn keep_open(&self, channel: &GrpcChannel) {
        loop {
            let ended = tokio::select! {
                biased;
                () = channel.given_up() => Err(Status::unavailable("requests are left unanswered")),
                ended = self.read_responses(channel) => ended,
            };
            debug!(?ended, "No stream for authorisation requests is open; each request is a call");
            let is_unsupported = ended.is_err_and(|status| status.code() == Code::Unimplemented);
            tokio::time::sleep(if is_unsupported { UNSUPPORTED_PAUSE } else { PAUSE }).await;
        }
    }

    /// Returns the adapter's answer; `None` if the stream is closed, has no room for the request, or ends before the answer.
    pub async fn authorise(&self, request: &AuthoriseRequest) -> Option<Result<AuthoriseResponse, Status>> {
        let NumberedAuthoriseResponse { response, failure, .. } = self.send(request)?.await.ok()?;
        Some(response.ok_or_else(|| Status::unavailable(failure)))
    }

    async fn read_responses(&self, channel: &GrpcChannel) -> Result<(), Status> {
        let (outgoing, requests) = mpsc::channel(MAX_UNANSWERED);
        let mut client = AuthStreamClient::new(channel.channel());
        let mut responses = client.authorise_each(ReceiverStream::new(requests)).await?.into_inner();
        let _guard = self.begin(outgoing);
        while let Some(response) = responses.message().await? {
            self.deliver(response);
        }
        Ok(())
    }

    fn begin(&self, outgoing: mpsc::Sender<NumberedAuthoriseRequest>) -> CloseGuard<'_> {
        *self.open.lock() = Some(SentRequests { outgoing, last_number: 0, unanswered: BTreeMap::new() });
        CloseGuard(self)
    }

    fn send(&self, request: &AuthoriseRequest) -> Option<oneshot::Receiver<NumberedAuthoriseResponse>> {
        let mut open = self.open.lock();
        let sent = open.as_mut()?;
        if sent.unanswered.len() >= MAX_UNANSWERED || request.encoded_len() > MAX_REQUEST_BYTES {
            return None;
        }
        sent.last_number += 1;
        let number = sent.last_number;
        sent.outgoing.try_send(NumberedAuthoriseRequest { number, request: Some(request.clone()) }).ok()?;
        let (caller, response) = oneshot::channel();
        sent.unanswered.insert(number, caller);
        Some(response)
    }

    fn deliver(&self, response: NumberedAuthoriseResponse) {
        let caller = self.open.lock().as_mut().and_then(|sent| sent.unanswered.remove(&response.number));
        if let Some(caller) = caller {
            // The caller may have timed out.
            let _ = caller.send(response);
        }
    }
}

impl Drop for CloseGuard<'_> {
    fn drop(&mut self) {
        *self.0.open.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_caller_gets_its_own_response_and_the_end_of_the_stream_releases_the_others() {
        let stream = RequestStream::default();
        let (outgoing, mut requests) = mpsc::channel(3);
        let guard = stream.begin(outgoing);
        let adapter = async {
            let mut numbers = BTreeMap::new();
            while numbers.len() < 3 {
                let received = requests.recv().await.unwrap();
                numbers.insert(received.request.unwrap().account, received.number);
            }
            for (account, response) in [("carol", Some(AuthoriseResponse::default())), ("alice", None)] {
                let failure = String::new();
                stream.deliver(NumberedAuthoriseResponse { number: numbers[account], response, failure });
            }
            drop(guard);
        };
        let ask = async |account: &str| stream.authorise(&request(account)).await;

        let (alice, bob, carol, ()) = tokio::join!(ask("alice"), ask("bob"), ask("carol"), adapter);

        assert_eq!(alice.unwrap().unwrap_err().code(), Code::Unavailable);
        assert!(bob.is_none());
        assert!(carol.unwrap().is_ok());
        assert!(ask("dave").await.is_none());
    }

    #[test]
    fn the_stream_takes_no_long_request_and_a_limited_number_of_unanswered_requests() {
        let stream = RequestStream::default();
        let (outgoing, requests) = mpsc::channel(2 * MAX_UNANSWERED);
        let _guard = stream.begin(outgoing);

        assert!(stream.send(&request(&"x".repeat(MAX_REQUEST_BYTES))).is_none());
        for _ in 0..=MAX_UNANSWERED {
            drop(stream.send(&request("alice")));
        }

        assert_eq!(requests.len(), MAX_UNANSWERED);
    }

    fn request(account: &str) -> AuthoriseRequest {
        AuthoriseRequest { account: account.to_owned(), ..AuthoriseRequest::default() }
    }
}
