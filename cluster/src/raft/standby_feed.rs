//! Chooses the records of each append to a standby, so that no long round trip is wasted.
//!
//! openraft has one append on its way at a time. A new leader first sends thousands of records that the standby has already, and nothing
//! advances while the standby has not started a new group. So each reply says after which record to go on, and the link sends the committed
//! records from there. That is safe whatever openraft has asked for: every later leader has these records too.

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};

use super::group_log::GroupLog;
use super::{LogId, TypeConfig, last_of, next};
use crate::planted::Planted;

type Append = AppendEntriesRequest<TypeConfig>;

/// Before the first reply the standby is assumed to lack only the records of this time. More would wait for TCP's slow start.
const UNSENT_MS: u64 = 500;

/// What one link knows of its standby.
#[derive(Default)]
pub struct StandbyFeed {
    has_replied: bool,
    /// From the last reply. A wrong one costs a round trip.
    resume_after: Option<u64>,
    /// The last record that the standby has acknowledged.
    stored: Option<LogId>,
}

impl StandbyFeed {
    /// Returns whether the append has records, and only such that the standby has acknowledged.
    pub fn has_stored(&self, append: &Append) -> bool {
        !append.entries.is_empty() && last_of(append) <= self.stored
    }

    /// Removes the records that the standby has, and adds committed ones that follow.
    pub async fn advance(&self, append: &mut Append, log: &GroupLog) {
        if Planted::StandbyGetsOldRecords.is_on() {
            return append.entries.truncate(32);
        }
        let Some(committed) = append.leader_commit else { return };
        let resume_after = if self.has_replied { self.resume_after } else { log.index_before(UNSENT_MS) };
        let Some(resume_after) = resume_after else { return };
        let start = next(append.prev_log_id).max(resume_after.min(committed.index) + 1);
        if last_of(append) >= Some(committed) {
            let known = append.entries.partition_point(|entry| entry.log_id.index < start);
            let last_known = append.entries.drain(..known).next_back();
            append.prev_log_id = last_known.map(|entry| entry.log_id).or(append.prev_log_id);
        } else if let Some((previous, entries)) = log.read_after(start - 1, committed.index).await {
            (append.prev_log_id, append.entries) = (Some(previous), entries);
        }
    }

    pub fn resume_after(&mut self, index: Option<u64>) {
        (self.has_replied, self.resume_after) = (true, index);
    }

    /// Records that the standby has all records up to `stored`, and returns the answer to openraft's append that ended with `asked`.
    pub fn acknowledge(&mut self, stored: Option<LogId>, asked: Option<LogId>) -> AppendEntriesResponse<u64> {
        self.stored = self.stored.max(stored);
        if stored >= asked {
            AppendEntriesResponse::Success
        } else {
            AppendEntriesResponse::PartialSuccess(stored)
        }
    }
}
