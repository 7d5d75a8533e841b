//! The repeated checks of a stream's rights, and their order with the events of the stream.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tokio::time::{Instant, timeout};

use crate::managers::readers::RECHECK;

/// How long an event waits for a check. A stream continues while managers or billing do not answer.
const MAX_WAIT: Duration = Duration::from_secs(1);

pub struct Rechecks<T> {
    results: BoxStream<'static, T>,
    due_at: Instant,
}

impl<T> Rechecks<T> {
    /// `results` pauses for [`RECHECK`] before each check.
    pub fn new(results: BoxStream<'static, T>) -> Rechecks<T> {
        Rechecks { results, due_at: Instant::now() + RECHECK }
    }

    /// Waits for the next result. Cancelling loses no result.
    pub async fn next(&mut self) -> Option<T> {
        let result = self.results.next().await;
        self.due_at = Instant::now() + RECHECK;
        result
    }

    /// Returns the result of a check that is due. Without this call before each event, a process that was paused would send a change
    /// from long after the end of the rights.
    pub async fn finish_due(&mut self) -> Option<T> {
        if Instant::now() < self.due_at {
            return None;
        }
        let result = timeout(MAX_WAIT, self.results.next()).await;
        self.due_at = Instant::now() + RECHECK;
        result.ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn an_event_waits_only_for_a_check_that_is_due() {
        let results = stream::once(tokio::task::yield_now()).boxed();
        let mut checks = Rechecks { results, due_at: Instant::now() + RECHECK * 1_000 };
        assert_eq!(checks.finish_due().await, None);

        checks.due_at = Instant::now();

        assert_eq!(checks.finish_due().await, Some(()));
    }
}
