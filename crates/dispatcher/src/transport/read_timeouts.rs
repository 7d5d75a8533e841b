//! Time-outs and the limit of incomplete messages for a connection that is read.
//!
//! A message must be complete in time, counted from its first byte, so single bytes do not keep a connection open. Incomplete
//! messages have a common limit for all connections, because the sum of their own limits would be too large.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::metrics::CloseReason;
use crate::outbox::Budget;

/// The state of one connection.
pub struct ReadTimeouts {
    idle: Duration,
    wait: Duration,
    budget: Arc<Budget>,
    /// Bytes of the incomplete message, and when it began.
    partial_bytes: usize,
    begun: Option<Instant>,
}

impl ReadTimeouts {
    /// `wait`: time for a message. `idle`: time without any data.
    pub fn new(idle: Duration, wait: Duration, budget: Arc<Budget>) -> ReadTimeouts {
        ReadTimeouts { idle, wait, budget, partial_bytes: 0, begun: None }
    }

    /// Runs `reading` with the time-out that applies now.
    pub async fn read<T>(&self, reading: impl Future<Output = T>) -> Result<T, CloseReason> {
        let left = self.begun.map(|begun| self.wait.saturating_sub(begun.elapsed()));
        let (limit, reason) = match left {
            Some(left) if left < self.idle => (left, CloseReason::SlowSender),
            _ => (self.idle, CloseReason::Idle),
        };
        timeout(limit, reading).await.map_err(|_| reason)
    }

    /// Records the size of the incomplete message. `ended`: another message was completed since the last call.
    pub fn record_partial(&mut self, partial_bytes: usize, ended: bool) -> Result<(), CloseReason> {
        if partial_bytes > self.partial_bytes && self.budget.lacks(partial_bytes - self.partial_bytes) {
            return Err(CloseReason::NoRoom);
        }
        self.book(partial_bytes);
        match self.begun {
            _ if partial_bytes == 0 => self.begun = None,
            Some(begun) if !ended && begun.elapsed() >= self.wait => return Err(CloseReason::SlowSender),
            Some(_) if !ended => {}
            _ => self.begun = Some(Instant::now()),
        }
        Ok(())
    }

    fn book(&mut self, partial_bytes: usize) {
        if partial_bytes != self.partial_bytes {
            self.budget.release(self.partial_bytes);
            self.budget.spend(partial_bytes);
            self.partial_bytes = partial_bytes;
        }
    }
}

impl Drop for ReadTimeouts {
    fn drop(&mut self) {
        self.book(0);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::advance;

    use super::*;

    const IDLE: Duration = Duration::from_secs(100);
    const WAIT: Duration = Duration::from_secs(10);
    const SECOND: Duration = Duration::from_secs(1);

    fn read_timeouts(budget: &Arc<Budget>) -> ReadTimeouts {
        ReadTimeouts::new(IDLE, WAIT, budget.clone())
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_must_be_complete_in_time_and_silence_has_its_own_time_out() {
        let mut read_timeouts = read_timeouts(&Arc::new(Budget::new(100)));

        let asked = Instant::now();
        assert_eq!(read_timeouts.read(pending::<()>()).await, Err(CloseReason::Idle));
        assert_eq!(asked.elapsed().as_secs(), 100);

        let asked = Instant::now();
        read_timeouts.record_partial(1, false).unwrap();
        advance(4 * SECOND).await;
        read_timeouts.record_partial(2, false).unwrap();
        assert_eq!(read_timeouts.read(pending::<()>()).await, Err(CloseReason::SlowSender));
        assert_eq!(asked.elapsed().as_secs(), 10);
        assert_eq!(
            read_timeouts.record_partial(3, false),
            Err(CloseReason::SlowSender),
            "also while bytes keep coming"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn each_message_has_the_whole_time() {
        let mut read_timeouts = read_timeouts(&Arc::new(Budget::new(100)));
        read_timeouts.record_partial(1, false).unwrap();
        advance(9 * SECOND).await;

        read_timeouts.record_partial(1, true).unwrap();
        advance(9 * SECOND).await;

        assert_eq!(read_timeouts.record_partial(2, false), Ok(()));
        read_timeouts.record_partial(0, true).unwrap();
        assert_eq!(read_timeouts.read(pending::<()>()).await, Err(CloseReason::Idle));
    }

    #[tokio::test]
    async fn incomplete_messages_have_a_common_limit() {
        let budget = Arc::new(Budget::new(100));
        let (mut first, mut second) = (read_timeouts(&budget), read_timeouts(&budget));
        first.record_partial(60, false).unwrap();

        assert_eq!(second.record_partial(41, false), Err(CloseReason::NoRoom));
        assert_eq!(second.record_partial(40, false), Ok(()));
        assert_eq!(first.record_partial(60, false), Ok(()), "an unchanged size is accepted");

        first.record_partial(10, true).unwrap();
        assert_eq!(budget.spent(), 50);
        drop((first, second));
        assert_eq!(budget.spent(), 0);
    }
}
