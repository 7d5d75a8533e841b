//! Follows one presentity across failures of managers.
//!
//! If the stream of a manager breaks, the follower continues at the next one. A replica that lags may send an older
//! state than the last one, so only states with newer positions are returned.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, stream};
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tracing::debug;

use crate::error::ApiError;
use crate::managers::Managers;
use crate::metrics;

/// The pause after a broken stream, for the case that a manager ends every stream at once.
const RETRY: Duration = Duration::from_millis(250);

/// Follows one presentity for one client.
pub struct Follower {
    managers: Arc<Managers>,
    presentity: String,
    /// The address of the client, for the list of watchers.
    program: String,
    stream: Option<Streaming<v1::PresentityState>>,
    seen: Progress,
    _open: Open,
}

impl Follower {
    pub async fn begin(
        managers: Arc<Managers>,
        presentity: &PresentityKey,
        program: String,
        seen: Option<Position>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Follower, ApiError> {
        let presentity = presentity.uri();
        let stream = Some(managers.watch(&presentity, &program, seen).await?);
        Ok(Follower {
            managers,
            presentity,
            program,
            stream,
            seen: Progress { newest: seen, gone: false },
            _open: Open::new(permit),
        })
    }

    /// Returns every newer state. Ends only when `closing` is cancelled, because an endless response would delay the
    /// shutdown.
    pub fn states(self, closing: CancellationToken) -> impl Stream<Item = v1::PresentityState> + Send {
        stream::unfold((self, closing), async |(mut follower, closing)| {
            let state = closing.run_until_cancelled(follower.next()).await?;
            Some((state, (follower, closing)))
        })
    }

    async fn next(&mut self) -> v1::PresentityState {
        loop {
            let Some(stream) = &mut self.stream else {
                sleep(RETRY).await;
                let begun = self.managers.watch(&self.presentity, &self.program, self.seen.newest).await;
                self.stream = begun.ok();
                continue;
            };
            match stream.message().await {
                Ok(Some(state)) if self.seen.record(Position::parse(&state.position)) => return state,
                Ok(Some(_)) => {}
                ended => {
                    debug!(error = ?ended.err(), "An event stream goes on at another manager");
                    ::metrics::counter!(metrics::EVENT_RECONNECTS).increment(1);
                    self.stream = None;
                }
            }
        }
    }
}

/// The states that were sent already.
struct Progress {
    newest: Option<Position>,
    /// The last state was the removal.
    gone: bool,
}

impl Progress {
    fn record(&mut self, position: Option<Position>) -> bool {
        if position == Some(Position::default()) {
            // The manager sends the removal only if it is newer than the last seen position.
            return !std::mem::replace(&mut self.gone, true);
        }
        let is_newer = position.is_none() || self.newest.is_none() || position > self.newest;
        self.newest = self.newest.max(position);
        self.gone &= !is_newer;
        is_newer
    }
}

/// Counts a followed presentity until it is dropped.
struct Open {
    _permit: OwnedSemaphorePermit,
}

impl Open {
    fn new(permit: OwnedSemaphorePermit) -> Open {
        ::metrics::gauge!(metrics::EVENT_STREAMS).increment(1);
        Open { _permit: permit }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        ::metrics::gauge!(metrics::EVENT_STREAMS).decrement(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_and_the_next_state_are_returned_once() {
        let mut seen = Progress { newest: None, gone: false };
        let sent = ["7.0", "0.0", "0.0", "6.0", "7.0", "8.1", "0.0"]
            .map(|position| seen.record(Position::parse(position)));

        assert_eq!(sent, [true, true, false, false, false, true, true]);
        assert_eq!(seen.newest, Position::parse("8.1"), "an older replica does not return older states");
    }
}
