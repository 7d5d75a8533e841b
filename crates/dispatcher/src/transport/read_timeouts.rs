//! Time-outs and the limit of incomplete messages for a connection that is read.
//!
//! A message must be complete in time, counted from its first byte, so single bytes do not keep a connection open. Incomplete
//! messages have a common limit for all connections, because the sum of their own limits would be too large.
//!
//! A silent connection may get pings (RFC 5626 section 3.5.1), because a load balancer closes a connection without data, and does not count
//! the keep-alives of TCP. They use the timer of the time-outs, and do not extend it: only data from the peer does.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};

use crate::metrics::CloseReason;
use crate::outbox::{Budget, Outbox};

/// The state of one connection.
pub struct ReadTimeouts {
    idle: Duration,
    wait: Duration,
    budget: Arc<Budget>,
    /// Bytes of the incomplete message, and when it began.
    partial_bytes: usize,
    begun: Option<Instant>,
    /// When data arrived last.
    last_read: Instant,
    has_carried_sip: bool,
    pings: Option<Pings>,
}

struct Pings {
    interval: Duration,
    outbox: Arc<Outbox>,
}

/// Two line ends, as Asterisk sends them to phones. A single one would need no answer, but OpenSIPS takes it for the beginning of a
/// message, and closes the connection when the rest does not arrive.
const PING: Bytes = Bytes::from_static(b"\r\n\r\n");
/// Pings are delayed to a multiple of this time, so that they share wake-ups: 100,000 silent connections would cause one each millisecond.
const PING_STEP: Duration = Duration::from_millis(50);

impl ReadTimeouts {
    /// `wait`: time for a message. `idle`: time without any data.
    pub fn new(idle: Duration, wait: Duration, budget: Arc<Budget>) -> ReadTimeouts {
        ReadTimeouts {
            idle,
            wait,
            budget,
            partial_bytes: 0,
            begun: None,
            last_read: Instant::now(),
            has_carried_sip: false,
            pings: None,
        }
    }

    /// Adds a ping after each `interval` without data, from the first message on. 0 adds none.
    pub fn with_pings(mut self, interval: Duration, outbox: Arc<Outbox>) -> ReadTimeouts {
        if !interval.is_zero() {
            self.pings = Some(Pings { interval, outbox });
        }
        self
    }

    /// Runs `reading` with the time-out that applies now. Returns `None` if it has ended `reading` to send a ping.
    pub async fn read<T>(&self, reading: impl Future<Output = T>) -> Result<Option<T>, CloseReason> {
        let now = Instant::now();
        let (left, reason) = self.time_left(now);
        let Some((to_ping, outbox)) = self.next_ping(now).filter(|(to_ping, _)| *to_ping < left) else {
            return timeout(left, reading).await.map(Some).map_err(|_| reason);
        };
        let read = timeout(to_ping, reading).await.ok();
        if read.is_none() {
            // A full queue has data for the connection anyway.
            let _ = outbox.push(PING);
        }
        Ok(read)
    }

    /// Records that the connection has carried a SIP message.
    pub fn record_message(&mut self) {
        self.has_carried_sip = true;
    }

    /// Records that data arrived, and the size of the incomplete message. `ended`: another message was completed since the last call.
    pub fn record_partial(&mut self, partial_bytes: usize, ended: bool) -> Result<(), CloseReason> {
        let now = Instant::now();
        self.last_read = now;
        if partial_bytes > self.partial_bytes && self.budget.lacks(partial_bytes - self.partial_bytes) {
            return Err(CloseReason::NoRoom);
        }
        self.book(partial_bytes);
        match self.begun {
            _ if partial_bytes == 0 => self.begun = None,
            Some(begun) if !ended && now - begun >= self.wait => return Err(CloseReason::SlowSender),
            Some(_) if !ended => {}
            _ => self.begun = Some(now),
        }
        Ok(())
    }

    /// Returns the time after which the connection is closed unless data arrives, and why.
    fn time_left(&self, now: Instant) -> (Duration, CloseReason) {
        let until_idle = self.idle.saturating_sub(now - self.last_read);
        match self.begun.map(|begun| self.wait.saturating_sub(now - begun)) {
            Some(left) if left < until_idle => (left, CloseReason::SlowSender),
            _ => (until_idle, CloseReason::Idle),
        }
    }

    /// Returns the time until the next ping, and its queue.
    fn next_ping(&self, now: Instant) -> Option<(Duration, &Outbox)> {
        // A port scanner or a health check is not kept connected, and an incomplete message has a shorter time-out of its own.
        if !self.has_carried_sip || self.begun.is_some() {
            return None;
        }
        let Pings { interval, outbox } = self.pings.as_ref()?;
        let since_start = now.into_std().saturating_duration_since(runtime::started());
        let past_step = since_start.saturating_add(*interval).as_nanos() % PING_STEP.as_nanos();
        let delay = PING_STEP - Duration::from_nanos(past_step as u64);
        Some((interval.saturating_add(delay), outbox))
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
