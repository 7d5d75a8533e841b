//! Measures how long the main thread waits for a core, which Linux counts in `/proc/PID/schedstat`.
//!
//! The main thread reads all gRPC connections, so each change waits with it. The cause may be another process, or the CPU limit of a container.

use std::time::{Duration, Instant};

/// Call [`Self::measure`] about once a second.
#[derive(Debug, Default)]
pub struct CpuWait {
    /// The last reading: its time, and the wait until then.
    last: Option<(Instant, Duration)>,
}

impl CpuWait {
    /// Returns the share of the time since the last call. `None` at the first call, and where the kernel does not count.
    pub fn measure(&mut self) -> Option<f64> {
        self.share(&std::fs::read_to_string("/proc/self/schedstat").ok()?, Instant::now())
    }

    /// `schedstat` has the nanoseconds on a core, the nanoseconds in the run queue, and the number of turns.
    fn share(&mut self, schedstat: &str, now: Instant) -> Option<f64> {
        let waited = Duration::from_nanos(schedstat.split(' ').nth(1)?.parse().ok()?);
        let (before, waited_before) = self.last.replace((now, waited))?;
        // The kernel adds a wait at its end, so one wait may exceed a short interval.
        let interval = (now - before).max(Duration::from_secs(1));
        Some(waited.saturating_sub(waited_before).div_duration_f64(interval).min(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_is_that_of_the_time_since_the_last_reading() {
        let mut wait = CpuWait::default();
        let start = Instant::now();

        assert_eq!(wait.share("7 9000000000 1\n", start), None);
        assert_eq!(wait.share("8 9500000000 2\n", start + Duration::from_secs(2)), Some(0.25));
        assert_eq!(wait.share("", start + Duration::from_secs(3)), None);
    }
}
