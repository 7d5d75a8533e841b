//! One gRPC stream for all authorisation requests to an auth-adapter.
//!
//! Nearly every refresh of a phone causes a request, and a gRPC call of its own costs more than the answer. A billing server
//! has no such stream. So the caller makes a single call whenever the stream gives no answer.

use std::collections::BTreeMap;
use std::time::Duration;

use limits::GrowingPause;
use parking_lot::Mutex;
use prost::Message as _;
use proto::v1::{AuthoriseRequest, AuthoriseResponse, NumberedAuthoriseRequest, NumberedAuthoriseResponse};
use rpc::v1::auth_stream_client::AuthStreamClient;
use tls::GrpcChannel;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};
use tracing::debug;

/// Requests without a response, also those whose callers have timed out. An adapter works on as many at a time.
const MAX_UNANSWERED: usize = 1_024;
/// The same for an adapter that queues its calls.
const MAX_QUEUED: usize = 16_384;
/// Half of the adapter's limit. A request above that limit would end the stream for all requests.
const MAX_REQUEST_BYTES: usize = 8 * 1024;
/// The pauses before a stream is opened again. The first is short, because without a stream no request can wait for its turn.
const REOPEN: GrowingPause = GrowingPause::new(Duration::from_millis(100), Duration::from_secs(2));
/// The pause before a stream is requested again from a server that does not support it; the server may have been replaced.
pub const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(60);

/// The code of a failure with `is_unclear`.
pub const UNCLEAR: Code = Code::DataLoss;
/// The details of a failure with `is_queue_full`. A code would not do, because a billing server can send any.
pub const QUEUE_FULL: &[u8] = b"auth.queue";

/// Run [`Self::keep_open`] in one task, and call [`Self::authorise`] for each request.
#[derive(Default)]
pub struct RequestStream {
    /// `None` while no stream is open.
    open: Mutex<Option<SentRequests>>,
    /// When the adapter's `auth.stale_seconds` last changed, and its value.
    stale_seconds: Mutex<Option<(Instant, u32)>>,
}

/// How a request may wait in the queue of an adapter.
#[derive(Clone, Copy)]
pub struct QueueWait {
    pub until: Instant,
    pub is_background: bool,
}

struct SentRequests {
    /// The time of the last response, if the adapter has shown by the number 0 that it queues its calls.
    last_sign: Option<Instant>,
    outgoing: mpsc::Sender<NumberedAuthoriseRequest>,
    last_number: u64,
    unanswered: BTreeMap<u64, oneshot::Sender<NumberedAuthoriseResponse>>,
}

/// Releases the waiting callers when it is dropped, also if the task of the stream is aborted.
struct CloseGuard<'a>(&'a RequestStream);

impl RequestStream {
    /// Opens the stream, and opens it again after each end. Never returns.
    pub async fn keep_open(&self, channel: &GrpcChannel) {
        let mut pause = REOPEN.first;
        loop {
            let began = Instant::now();
            let ended = tokio::select! {
                biased;
                () = channel.given_up() => Err(Status::unavailable("requests are left unanswered")),
                ended = self.read_responses(channel) => ended,
            };
            debug!(?ended, "No stream for authorisation requests is open; each request is a call");
            let is_unsupported = ended.is_err_and(|status| status.code() == Code::Unimplemented);
            if began.elapsed() > REOPEN.longest {
                pause = REOPEN.first;
            }
            tokio::time::sleep(if is_unsupported { UNSUPPORTED_PAUSE } else { pause }).await;
            pause = REOPEN.after(pause);
        }
    }

    /// Returns the adapter's answer; `None` if the stream is closed, has no room for the request, or ends before the answer.
    pub async fn authorise(
        &self,
        request: &AuthoriseRequest,
        wait: QueueWait,
    ) -> Option<Result<AuthoriseResponse, Status>> {
        let NumberedAuthoriseResponse { response, failure, is_unclear, is_queue_full, .. } =
            self.send(request, wait)?.await.ok()?;
        let code = if is_unclear { UNCLEAR } else { Code::Unavailable };
        let details = if is_queue_full { QUEUE_FULL } else { &[] };
        Some(response.ok_or_else(|| Status::with_details(code, failure, details.into())))
    }

    /// Returns when the adapter's `auth.stale_seconds` last changed, and its value; `None` if no response had it.
    pub fn stale_seconds(&self) -> Option<(Instant, u32)> {
        *self.stale_seconds.lock()
    }

    /// Returns the time of the last response; `None` unless a stream is open to an adapter that queues its calls.
    pub fn last_sign(&self) -> Option<Instant> {
        self.open.lock().as_ref()?.last_sign
    }

    async fn read_responses(&self, channel: &GrpcChannel) -> Result<(), Status> {
        let (outgoing, requests) = mpsc::channel(MAX_QUEUED);
        let mut client = AuthStreamClient::new(channel.channel());
        let mut responses = client.authorise_each(ReceiverStream::new(requests)).await?.into_inner();
        let _guard = self.begin(outgoing);
        while let Some(response) = responses.message().await? {
            self.deliver(response);
        }
        Ok(())
    }

    fn begin(&self, outgoing: mpsc::Sender<NumberedAuthoriseRequest>) -> CloseGuard<'_> {
        *self.open.lock() =
            Some(SentRequests { last_sign: None, outgoing, last_number: 0, unanswered: BTreeMap::new() });
        CloseGuard(self)
    }

    fn send(
        &self,
        request: &AuthoriseRequest,
        wait: QueueWait,
    ) -> Option<oneshot::Receiver<NumberedAuthoriseResponse>> {
        let mut open = self.open.lock();
        let sent = open.as_mut()?;
        let max_unanswered = if sent.last_sign.is_some() { MAX_QUEUED } else { MAX_UNANSWERED };
        if sent.unanswered.len() >= max_unanswered || request.encoded_len() > MAX_REQUEST_BYTES {
            return None;
        }
        sent.last_number += 1;
        let number = sent.last_number;
        let numbered = NumberedAuthoriseRequest {
            number,
            request: Some(request.clone()),
            max_wait_ms: wait.until.saturating_duration_since(Instant::now()).as_millis() as u32,
            is_background: wait.is_background,
        };
        sent.outgoing.try_send(numbered).ok()?;
        let (caller, response) = oneshot::channel();
        sent.unanswered.insert(number, caller);
        Some(response)
    }

    fn deliver(&self, response: NumberedAuthoriseResponse) {
        if let Some(seconds) = response.stale_seconds
            && self.stale_seconds().is_none_or(|(_, known)| known != seconds)
        {
            *self.stale_seconds.lock() = Some((Instant::now(), seconds));
        }
        let mut open = self.open.lock();
        let Some(sent) = open.as_mut() else { return };
        if response.number == 0 || sent.last_sign.is_some() {
            sent.last_sign = Some(Instant::now());
        }
        if let Some(caller) = sent.unanswered.remove(&response.number) {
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
                stream.deliver(NumberedAuthoriseResponse {
                    number: numbers[account],
                    response,
                    failure,
                    ..Default::default()
                });
            }
            drop(guard);
        };
        let ask = async |account: &str| stream.authorise(&request(account), wait()).await;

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

        assert!(stream.send(&request(&"x".repeat(MAX_REQUEST_BYTES)), wait()).is_none());
        for _ in 0..=MAX_UNANSWERED {
            drop(stream.send(&request("alice"), wait()));
        }

        assert_eq!(requests.len(), MAX_UNANSWERED);
    }

    #[test]
    fn only_an_adapter_that_has_sent_the_number_0_gives_signs_of_life_and_takes_more_requests() {
        let stream = RequestStream::default();
        let (outgoing, _requests) = mpsc::channel(2 * MAX_UNANSWERED);
        let _guard = stream.begin(outgoing);
        stream.deliver(NumberedAuthoriseResponse { number: 1, ..Default::default() });
        assert_eq!(stream.last_sign(), None);

        stream.deliver(NumberedAuthoriseResponse::default());

        assert!(stream.last_sign().is_some());
        assert!((0..=MAX_UNANSWERED).all(|_| stream.send(&request("alice"), wait()).is_some()));
    }

    fn wait() -> QueueWait {
        QueueWait { until: Instant::now(), is_background: false }
    }

    fn request(account: &str) -> AuthoriseRequest {
        AuthoriseRequest { account: account.to_owned(), ..AuthoriseRequest::default() }
    }
}
