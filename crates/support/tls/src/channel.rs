//! A gRPC channel that reconnects if the server accepts calls but does not answer them.
//!
//! TCP keep-alive detects a host that is down, but not a process that hangs, and gRPC servers allow an idle client only one
//! ping in five minutes. The same address may lead to another process, which works.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};

use crate::StreamConnector;

/// The connection is replaced after this many consecutive calls without an answer, over at least [`REPLACE_AFTER`].
const UNANSWERED: u32 = 5;
const REPLACE_AFTER: Duration = Duration::from_secs(4);

/// A channel with replacement of hanging connections.
///
/// For each call: take [`Self::call`], send the request over [`Self::channel`], and call [`Call::answered`] with the answer.
/// A stream ends when [`Self::given_up`] returns.
pub struct GrpcChannel {
    endpoint: Endpoint,
    connector: StreamConnector,
    state: Mutex<State>,
    /// The number of connections that were replaced.
    given_up: watch::Sender<u64>,
}

struct State {
    channel: Channel,
    unanswered: u32,
    since: Instant,
}

/// A call in progress. Counts as unanswered if it is dropped before [`Call::answered`].
pub struct Call<'a> {
    grpc_channel: &'a GrpcChannel,
    is_answered: bool,
}

impl GrpcChannel {
    /// Connects with the first call.
    pub fn new(endpoint: Endpoint, connector: StreamConnector) -> GrpcChannel {
        let channel = endpoint.connect_with_connector_lazy(connector.clone());
        let state = Mutex::new(State { channel, unanswered: 0, since: Instant::now() });
        GrpcChannel { endpoint, connector, state, given_up: watch::Sender::new(0) }
    }

    pub fn channel(&self) -> Channel {
        self.state.lock().channel.clone()
    }

    pub fn call(&self) -> Call<'_> {
        Call { grpc_channel: self, is_answered: false }
    }

    /// Returns when the present connection is replaced. Streams on it receive nothing more.
    pub async fn given_up(&self) {
        // The sender lives as long as `self`.
        let _ = self.given_up.subscribe().changed().await;
    }

    fn note(&self, is_answered: bool) {
        let mut state = self.state.lock();
        if is_answered {
            state.unanswered = 0;
            return;
        }
        if state.unanswered == 0 {
            state.since = Instant::now();
        }
        state.unanswered += 1;
        if state.unanswered >= UNANSWERED && state.since.elapsed() >= REPLACE_AFTER {
            state.channel = self.endpoint.connect_with_connector_lazy(self.connector.clone());
            state.unanswered = 0;
            self.given_up.send_modify(|count| *count += 1);
        }
    }
}

impl Call<'_> {
    /// Records that the server answered, or that the connection failed, after which tonic reconnects by itself.
    pub fn answered(mut self) {
        self.is_answered = true;
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.grpc_channel.note(self.is_answered);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::InternalTls;

    async fn pass(seconds: u64) {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_is_replaced_after_several_calls_without_an_answer_over_some_seconds() {
        let endpoint = Endpoint::from_static("http://127.0.0.1:1");
        let channel = GrpcChannel::new(endpoint, InternalTls::plain().connector());
        let given_up = || *channel.given_up.borrow();

        (0..10).for_each(|_| drop(channel.call()));
        assert_eq!(given_up(), 0, "at one moment");
        pass(4).await;
        channel.call().answered();
        (0..3).for_each(|_| drop(channel.call()));
        pass(4).await;
        drop(channel.call());
        assert_eq!(given_up(), 0, "four in a row");

        drop(channel.call());

        assert_eq!(given_up(), 1);
    }
}
