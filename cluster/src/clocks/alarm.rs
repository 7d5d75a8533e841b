//! The timer of a loop that has work only after a change.
//!
//! At an idle manager a wake-up costs far more than the check that follows it. So all loops wake at the same ticks, and a loop without
//! work rests until the topology changes, or the role or the lease of a group.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Limits the delay of work whose cause is not reported as a change.
const MAX_REST: Duration = Duration::from_secs(10);

/// Call `next` before each check, and `rest` after a check that has found no work.
pub struct Alarm {
    period: Duration,
    changes: watch::Receiver<()>,
    state: AlarmState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AlarmState {
    Checking,
    /// A check that directly follows a change may have seen only a part of it, so a second check follows.
    CheckingChange,
    Resting {
        until: Instant,
    },
    Waiting {
        until: Instant,
    },
}

impl Alarm {
    pub fn new(period: Duration, mut changes: watch::Receiver<()>) -> Alarm {
        changes.mark_changed();
        Alarm { period, changes, state: AlarmState::Checking }
    }

    /// Waits for the next check. Can be cancelled.
    pub async fn next(&mut self) {
        loop {
            match self.state {
                AlarmState::Waiting { until } => break sleep_until(until).await,
                AlarmState::Resting { until } => match timeout_at(until, self.changes.changed()).await {
                    Ok(_) => self.changes.mark_changed(),
                    Err(_) => break,
                },
                AlarmState::Checking | AlarmState::CheckingChange => {}
            }
            self.state = AlarmState::Waiting { until: next_tick(self.period) };
        }
        let has_changed = self.changes.borrow_and_update().has_changed();
        self.state = if has_changed { AlarmState::CheckingChange } else { AlarmState::Checking };
    }

    /// Lets the next check wait for a change.
    pub fn rest(&mut self) {
        if self.state == AlarmState::Checking {
            self.state = AlarmState::Resting { until: next_tick(MAX_REST) };
        }
    }
}

/// Returns when to check a deadline that is usually extended in time: at the last tick before it, and if that has passed, at the deadline.
pub fn tick_before(deadline: Instant, period: Duration) -> Instant {
    let tick = last_tick(deadline, period);
    if tick > Instant::now() { tick } else { deadline }
}

pub fn next_tick(period: Duration) -> Instant {
    last_tick(Instant::now(), period) + period
}

fn last_tick(at: Instant, period: Duration) -> Instant {
    static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(runtime::started);
    let elapsed = at.into_std().saturating_duration_since(*ORIGIN);
    let beyond = elapsed.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    at - Duration::from_nanos(beyond as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_millis(100);

    #[tokio::test(start_paused = true)]
    async fn a_resting_loop_checks_twice_after_each_change() {
        let changes = watch::Sender::new(());
        let mut alarm = Alarm::new(PERIOD, changes.subscribe());
        // The first wait may begin before the origin of the ticks.
        sleep_until(next_tick(MAX_REST)).await;
        sleep_until(next_tick(MAX_REST)).await;
        assert_eq!(count_checks(&mut alarm).await, 2);
        assert_eq!(count_checks(&mut alarm).await, 0);

        changes.send_replace(());

        assert_eq!(count_checks(&mut alarm).await, 2);
    }

    async fn count_checks(alarm: &mut Alarm) -> usize {
        let end = Instant::now() + 10 * PERIOD;
        let mut checks = 0;
        while timeout_at(end, alarm.next()).await.is_ok() {
            checks += 1;
            alarm.rest();
        }
        checks
    }
}
