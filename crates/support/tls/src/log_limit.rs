//! Limits the log lines that peers cause: a failing peer retries several times a second.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The same line is written once in this time.
const QUIET: Duration = Duration::from_secs(30);
/// Different lines that are written in that time; further ones are suppressed.
const REMEMBERED: usize = 256;

/// The time at which each line was last written. `K` identifies the line.
pub struct LogLimit<K>(Mutex<BTreeMap<K, Instant>>);

impl<K: Ord> LogLimit<K> {
    pub const fn new() -> LogLimit<K> {
        LogLimit(Mutex::new(BTreeMap::new()))
    }

    /// Returns whether to write the line, and records that it was written.
    pub fn admits(&self, line: K) -> bool {
        self.admits_at(line, Instant::now())
    }

    fn admits_at(&self, line: K, now: Instant) -> bool {
        let mut written = self.0.lock();
        written.retain(|_, at| now.duration_since(*at) < QUIET);
        let admitted = !written.contains_key(&line) && written.len() < REMEMBERED;
        if admitted {
            written.insert(line, now);
        }
        admitted
    }
}

impl<K: Ord> Default for LogLimit<K> {
    fn default() -> LogLimit<K> {
        LogLimit::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_repeated_only_after_a_while_and_the_number_of_lines_is_limited() {
        let (limit, now) = (LogLimit::new(), Instant::now());

        assert!(limit.admits_at(("a".to_owned(), "expired"), now));
        assert!(!limit.admits_at(("a".to_owned(), "expired"), now + QUIET / 2));
        assert!(limit.admits_at(("a".to_owned(), "issuer"), now));
        assert!(limit.admits_at(("a".to_owned(), "expired"), now + QUIET));

        let many = (0..1_000).filter(|n| limit.admits_at((n.to_string(), "plain"), now + QUIET)).count();
        assert_eq!((many, limit.0.lock().len()), (REMEMBERED - 1, REMEMBERED));
    }
}
