//! Decides how many records the next append to a follower carries.
//!
//! openraft sends the same records again as soon as an append brought no progress or was not answered in time. For a
//! follower without room, or over a slow connection, that would be the same megabyte again and again. So after such
//! an append the next one carries a single record, and each success doubles the number, as in TCP slow start.

/// Records in one AppendEntries; the log limits their bytes. A standby gets only three appends a second.
pub(super) const APPEND_RECORDS: usize = 2_048;
/// The most records in the first append.
const FIRST: usize = 64;

#[derive(Debug)]
pub struct AppendSize {
    max: usize,
    /// An append with records was sent and has no answer yet.
    is_open: bool,
}

impl Default for AppendSize {
    fn default() -> AppendSize {
        AppendSize { max: FIRST, is_open: false }
    }
}

impl AppendSize {
    /// For a standby, where each doubling would take a long round trip.
    pub const FULL: AppendSize = AppendSize { max: APPEND_RECORDS, is_open: false };

    /// Returns how many of `waiting` records are sent now.
    pub fn send(&mut self, waiting: usize) -> usize {
        if waiting > 0 && std::mem::replace(&mut self.is_open, true) {
            self.max = 1;
        }
        waiting.min(self.max)
    }

    /// Records the answer to an append with records. `took_some`: the follower accepted at least one, or its reply has `resume_after`.
    pub fn answered(&mut self, took_some: bool) {
        self.is_open = false;
        self.max = if took_some { APPEND_RECORDS.min(2 * self.max) } else { 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_that_accepts_records_gets_full_appends() {
        let mut size = AppendSize::default();

        let sent = [(); 7].map(|()| {
            let sent = size.send(5_000);
            size.answered(true);
            sent
        });

        assert_eq!(sent, [FIRST, 128, 256, 512, 1_024, APPEND_RECORDS, APPEND_RECORDS]);
    }

    #[test]
    fn refused_records_are_sent_one_by_one_until_there_is_room() {
        let mut size = AppendSize::default();
        size.send(64);

        let mut sent = |took_some| {
            size.answered(took_some);
            size.send(64)
        };

        assert_eq!([false, false, true, true, true].map(&mut sent), [1, 1, 2, 4, 8]);
    }

    #[test]
    fn after_an_unanswered_append_the_next_one_is_small() {
        let mut size = AppendSize::default();
        size.send(64);

        assert_eq!(size.send(64), 1);
        size.answered(true);
        assert_eq!(size.send(64), 2);
    }

    #[test]
    fn heartbeats_change_nothing() {
        let mut size = AppendSize::default();

        assert_eq!((size.send(0), size.send(0)), (0, 0));

        assert_eq!(size.send(64), FIRST);
    }
}
