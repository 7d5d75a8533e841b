//! Limits what checks do at one server, because a PBX that bans a dispatcher locks out all its phones.

use std::collections::BTreeMap;
use std::time::Duration;

/// At most `max` attempts at each server in ten minutes. Times count from any fixed start.
#[derive(Debug)]
pub struct CheckAllowance {
    max: usize,
    /// When each attempt stops counting, the earliest first.
    attempts: BTreeMap<String, Vec<Duration>>,
}

/// The time in which fail2ban counts failures by default.
const WINDOW: Duration = Duration::from_secs(600);
const MAX_SERVERS: usize = 10_000;

impl CheckAllowance {
    pub fn new(max: usize) -> CheckAllowance {
        CheckAllowance { max, attempts: BTreeMap::new() }
    }

    /// Counts an attempt before it is made, so that concurrent checks keep the limit. The error is the time to wait.
    pub fn take(&mut self, server: &str, now: Duration) -> Result<(), Duration> {
        self.attempts.retain(|_, ends| {
            ends.retain(|end| *end > now);
            !ends.is_empty()
        });
        if self.attempts.len() >= MAX_SERVERS && !self.attempts.contains_key(server) {
            return Err(WINDOW);
        }
        let ends = self.attempts.entry(server.to_owned()).or_default();
        if ends.len() >= self.max {
            return Err(ends.first().map_or(WINDOW, |end| *end - now));
        }
        ends.push(now + WINDOW);
        Ok(())
    }

    /// Removes an attempt that the server has not refused.
    pub fn refund(&mut self, server: &str) {
        if let Some(ends) = self.attempts.get_mut(server) {
            ends.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_attempts_count_for_their_server_for_ten_minutes() {
        let mut allowance = CheckAllowance::new(2);
        let seconds = Duration::from_secs;
        allowance.take("a", seconds(0)).unwrap();
        allowance.take("a", seconds(1)).unwrap();
        allowance.refund("a");
        allowance.take("a", seconds(2)).unwrap();

        assert_eq!(allowance.take("a", seconds(100)), Err(seconds(500)));
        assert_eq!(allowance.take("b", seconds(100)), Ok(()));
        assert_eq!(allowance.take("a", seconds(600)), Ok(()));
    }
}
