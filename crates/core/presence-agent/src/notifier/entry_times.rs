//! The timestamps of recent log entries, to measure the delay from a change to its NOTIFY.

use std::collections::VecDeque;

use presence::position::Position;
use presence::time::Timestamp;

/// By index, ascending. Allocated once with its full capacity.
#[derive(Debug)]
pub(crate) struct EntryTimes(VecDeque<(u64, Timestamp)>);

impl Default for EntryTimes {
    fn default() -> EntryTimes {
        EntryTimes(VecDeque::with_capacity(EntryTimes::KEPT))
    }
}

impl EntryTimes {
    /// A few seconds of a busy log. Older entries get the timestamp of the oldest one kept.
    const KEPT: usize = 4_096;

    pub fn add(&mut self, index: u64, stamp: Timestamp) {
        if self.0.len() >= EntryTimes::KEPT {
            self.0.pop_front();
        }
        self.0.push_back((index, stamp));
    }

    /// Returns the timestamp of the entry at `position`; `None` if this node did not apply it, as after a snapshot.
    pub fn of(&self, position: Position) -> Option<Timestamp> {
        // Most NOTIFYs follow their entry at once.
        if let Some((_, stamp)) = self.0.back().filter(|(index, _)| *index == position.entry()) {
            return Some(*stamp);
        }
        let place = match self.0.binary_search_by_key(&position.entry(), |(index, _)| *index) {
            Ok(place) => place,
            Err(0) if self.0.len() >= EntryTimes::KEPT => 0,
            Err(_) => return None,
        };
        self.0.get(place).map(|(_, stamp)| *stamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_found_by_index_and_older_ones_get_the_oldest_timestamp() {
        let mut times = EntryTimes::default();
        let last = 3 + EntryTimes::KEPT as u64;
        // The log also has entries without commands, which the shard does not get.
        (3..=last).filter(|index| *index != 7).for_each(|index| times.add(index, Timestamp(10 * index)));
        assert_eq!(times.of(Position::new(2, 0)), Some(Timestamp(30)));

        times.add(last + 1, Timestamp(10 * last));

        assert_eq!(times.of(Position::new(last, 5)), Some(Timestamp(10 * last)));
        assert_eq!(times.of(Position::new(4, 0)), Some(Timestamp(40)));
        assert_eq!(times.of(Position::new(3, 0)), Some(Timestamp(40)));
        assert_eq!([7, last + 2].map(|index| times.of(Position::new(index, 0))), [None; 2]);
    }

    #[test]
    fn entries_of_a_snapshot_have_no_timestamp() {
        let mut times = EntryTimes::default();
        times.add(9, Timestamp(90));

        assert_eq!([8, 9].map(|index| times.of(Position::new(index, 0))), [None, Some(Timestamp(90))]);
    }
}
