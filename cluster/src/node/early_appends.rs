//! The appends that a standby gets for a group before it has started that group.
//!
//! After a split the new group serves as soon as a majority has its state, which a standby may have seconds later. It keeps the appends of
//! that time, so a promotion does not lose them. They are not acknowledged: for Raft they are only delayed.

use std::collections::{BTreeMap, VecDeque};

use placement::GroupId;
use prost::Message;
use proto::v1::AppendRequest;

use crate::metrics::STANDBY_FULL;
use crate::planted::Planted;

pub struct EarlyAppends {
    groups: BTreeMap<GroupId, VecDeque<AppendRequest>>,
    bytes: usize,
    max_bytes: usize,
}

impl EarlyAppends {
    pub fn new(max_bytes: usize) -> EarlyAppends {
        EarlyAppends { groups: BTreeMap::new(), bytes: 0, max_bytes }
    }

    /// Returns whether the group has had appends since [`Self::pop`] last found none.
    pub fn contains(&self, group: GroupId) -> bool {
        self.groups.contains_key(&group)
    }

    /// Keeps an append that continues the kept ones. Returns the index of the last kept record.
    pub fn push(&mut self, group: GroupId, append: AppendRequest) -> Option<u64> {
        let kept = self.groups.entry(group).or_default();
        let bytes = append.encoded_len();
        let end = kept.back().and_then(last_index);
        let leaves_gap = end.is_some() && append.previous.map(|id| id.index) > end;
        if last_index(&append) > end && !leaves_gap && !Planted::EarlyAppendsDropped.is_on() {
            if self.bytes + bytes <= self.max_bytes {
                self.bytes += bytes;
                kept.push_back(append);
            } else {
                metrics::counter!(STANDBY_FULL).increment(1);
            }
        }
        kept.back().and_then(last_index)
    }

    /// Takes the oldest append of the group.
    pub fn pop(&mut self, group: GroupId) -> Option<AppendRequest> {
        let append = self.groups.get_mut(&group)?.pop_front();
        match &append {
            Some(append) => self.bytes -= append.encoded_len(),
            None => drop(self.groups.remove(&group)),
        }
        append
    }
}

fn last_index(append: &AppendRequest) -> Option<u64> {
    Some(append.records.last()?.id?.index)
}

#[cfg(test)]
mod tests {
    use proto::v1::log_record::Payload;
    use proto::v1::{LogId, LogRecord};

    use super::*;

    const GROUP: GroupId = GroupId(2);
    const MAX_BYTES: usize = 1_000;

    #[test]
    fn appends_that_continue_each_other_come_out_in_their_order() {
        let mut early = EarlyAppends::new(MAX_BYTES);

        let kept =
            [append(7, 1), append(7, 1), append(9, 1), append(8, 1)].map(|append| early.push(GROUP, append));

        assert_eq!(kept, [7, 7, 7, 8].map(Some));
        assert_eq!([(); 3].map(|()| early.pop(GROUP)), [Some(append(7, 1)), Some(append(8, 1)), None]);
        assert!(!early.contains(GROUP));
    }

    #[test]
    fn an_append_is_kept_only_while_there_is_room() {
        let mut early = EarlyAppends::new(MAX_BYTES);
        early.push(GROUP, append(7, MAX_BYTES / 2));

        assert_eq!(early.push(GROUP, append(8, MAX_BYTES / 2)), Some(7));
        early.pop(GROUP);
        assert_eq!(early.push(GROUP, append(8, MAX_BYTES / 2)), Some(8));
    }

    fn append(index: u64, bytes: usize) -> AppendRequest {
        let (id, payload) = (LogId { index, ..LogId::default() }, Payload::Entry(vec![0; bytes].into()));
        let records = vec![LogRecord { id: Some(id), payload: Some(payload) }];
        AppendRequest {
            previous: Some(LogId { index: index - 1, ..id }),
            records,
            ..AppendRequest::default()
        }
    }
}
