//! Reserves file descriptors for probes, links to managers, files and the DNS.
//!
//! The kernel assigns the lowest free number. So the number of a new descriptor shows how many the whole process has open.

use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::{info, warn};

pub struct Descriptors {
    /// The limit of open files of the process.
    limit: usize,
    /// Connections of phones may have descriptors below this number.
    for_phones: usize,
    is_exhausted: AtomicBool,
}

impl Descriptors {
    /// `limit` is that of the process, if known. `reserved` of it are left free, but at most half.
    pub fn new(limit: Option<usize>, reserved: usize) -> Descriptors {
        let limit = limit.unwrap_or(usize::MAX);
        Descriptors {
            limit,
            for_phones: limit - reserved.min(limit / 2),
            is_exhausted: AtomicBool::new(false),
        }
    }

    /// Returns how many connections of phones are possible.
    pub fn for_phones(&self) -> usize {
        self.for_phones
    }

    /// Returns whether a phone's connection with this descriptor may stay open. Logs the first refusal, and when there is room
    /// again.
    pub fn admits(&self, descriptor: RawFd) -> bool {
        let number = usize::try_from(descriptor).unwrap_or_default();
        let (admits, is_exhausted) = (number < self.for_phones, self.is_exhausted.load(Ordering::Relaxed));
        // A tenth must be free again, so that the state does not change with each connection.
        if !admits && !is_exhausted {
            self.is_exhausted.store(true, Ordering::Relaxed);
            warn!(
                limit = self.limit,
                for_phones = self.for_phones,
                "New connections of phones are closed: the process has reached its limit of open files. Raise its hard \
                 limit (ulimit -Hn, or LimitNOFILE of its unit)"
            );
        } else if is_exhausted && number < self.for_phones / 10 * 9 {
            self.is_exhausted.store(false, Ordering::Relaxed);
            info!("New connections of phones are accepted again");
        }
        admits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phones_leave_the_reserve_free_but_get_at_least_half() {
        let admitted = |limit, reserved| {
            let descriptors = Descriptors::new(limit, reserved);
            (0..2_000).filter(|number| descriptors.admits(*number)).count()
        };

        assert_eq!(admitted(Some(1_024), 256), 768);
        assert_eq!(admitted(Some(100), 256), 50);
        assert_eq!(admitted(None, 256), 2_000);
    }
}
