//! How a follower learns that records are committed, with the fewest messages. The follower's clients wait for that.
//!
//! **Up to three voters: with the records.** The leader sends only records that are on its own disk. A record of its term that one
//! more voter stores is then on a majority, and so committed (Raft paper, section 5.4.2), whether or not the answer reaches the
//! leader. So the append names its own last record as the commit index, and no second message follows. This relies on openraft 0.9
//! waiting for the disk before it replicates a record, and before it applies one (`reliance_test`).
//!
//! **Otherwise: in an append without records**, as soon as a majority has answered. It needs no answer if the follower has just
//! confirmed these records. The next entry or heartbeat checks whether it is still alive and follows.
//!
//! This type reads no clock; the caller passes the time.

use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use placement::timeouts;
use tokio::time::Instant;

use super::{LogId, Membership, TypeConfig};
use crate::leadership::timings::RaftTimings;
use crate::planted::Planted;

/// How long a follower's confirmation counts as fresh.
const MOMENT: Duration = timeouts::below(Duration::from_millis(20), RaftTimings::DEFAULT.heartbeat);

/// What one follower has confirmed. It belongs to a link, which openraft creates for each leadership.
#[derive(Debug, Default)]
pub struct CommitNotifications {
    confirmed: Option<Confirmed>,
    /// The highest commit index of the leader.
    committed: Option<LogId>,
}

/// The last append, if the follower has accepted it.
#[derive(Clone, Copy, Debug)]
struct Confirmed {
    last: LogId,
    /// The append named `last` as committed.
    is_committed: bool,
    sent: Instant,
}

/// How an append is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sending {
    Answered,
    /// It only has a newer commit index.
    Unanswered,
    /// The follower has that commit index already.
    Skipped,
}

impl CommitNotifications {
    /// Records an append of openraft, and returns how to send it.
    pub fn sending(&mut self, append: &AppendEntriesRequest<TypeConfig>, now: Instant) -> Sending {
        let is_notification = append.entries.is_empty() && append.leader_commit > self.committed;
        self.committed = self.committed.max(append.leader_commit);
        let is_current = |confirmed: &Confirmed| {
            Some(confirmed.last) == append.prev_log_id
                && now.saturating_duration_since(confirmed.sent) < MOMENT
        };
        match self.confirmed.filter(|confirmed| is_notification && is_current(confirmed)) {
            Some(Confirmed { is_committed: true, .. }) => Sending::Skipped,
            Some(_) => Sending::Unanswered,
            None => {
                // Until the answer it is unknown which records the follower has.
                self.confirmed = None;
                Sending::Answered
            }
        }
    }

    /// Records that the follower has all records up to `last`, by its answer to an append with the commit index `committed`.
    pub fn confirm(&mut self, last: Option<LogId>, committed: Option<LogId>, sent: Instant) {
        self.confirmed = last.map(|last| Confirmed { last, is_committed: committed >= Some(last), sent });
    }
}

/// Returns the last record of an append if it is committed once `follower` has stored it. `members` must be committed, and the
/// last ones in the leader's log.
pub fn committed_when_stored(
    append: &AppendEntriesRequest<TypeConfig>,
    members: &Membership,
    follower: u64,
) -> Option<LogId> {
    let leader = append.vote.leader_id;
    let last = append.entries.last()?.log_id;
    let [voters] = &members.get_joint_config()[..] else { return None };
    let is_small = voters.len() <= 3 || Planted::CommitsWithoutMajority.is_on();
    let are_majority = is_small && voters.contains(&leader.node_id) && voters.contains(&follower);
    // The previous record must be of this term too: a follower without room for the records commits up to that one, and a
    // majority does not commit a record of an earlier term.
    let are_of_term = append.prev_log_id?.leader_id == leader && last.leader_id == leader;
    (are_majority && are_of_term).then_some(last)
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::super::{RaftEntry, Vote};
    use super::*;

    const TERM: u64 = 2;
    const LEADER: u64 = 1;
    const FOLLOWER: u64 = 2;

    #[test]
    fn records_are_committed_when_stored_if_leader_and_follower_are_a_majority() {
        let committed = |voters| committed_when_stored(&with_record(7), &members(voters), FOLLOWER);

        assert_eq!(committed(&[&[1, 2, 3]]), Some(record(8)));
        assert_eq!(committed(&[&[1, 2]]), Some(record(8)));
        assert_eq!(committed(&[&[1, 2, 3, 4]]), None);
        assert_eq!(committed(&[&[1, 3, 4]]), None, "the follower is a learner");
        assert_eq!(committed(&[&[2, 3, 4]]), None, "the leader was removed");
        assert_eq!(committed(&[&[1, 2, 3], &[1, 4, 5]]), None, "the voters change");
    }

    #[test]
    fn records_of_another_term_are_not_committed_when_stored() {
        let of_term = |term, index| LogId::new(CommittedLeaderId::new(term, LEADER), index);
        let after_older = AppendEntriesRequest { prev_log_id: Some(of_term(TERM - 1, 7)), ..with_record(7) };
        let mut overwritten = with_record(7);
        overwritten.entries[0].log_id = of_term(TERM + 1, 8);

        for append in [after_older, overwritten] {
            assert_eq!(committed_when_stored(&append, &members(&[&[1, 2, 3]]), FOLLOWER), None);
        }
    }

    #[test]
    fn a_commit_index_that_came_with_the_records_is_not_sent_again() {
        let now = Instant::now();
        let mut notifications = confirmed(now);
        notifications.confirm(Some(record(7)), Some(record(7)), now);

        assert_eq!(notifications.sending(&append(7, 7), now), Sending::Skipped);
        assert_eq!(notifications.sending(&append(7, 7), now), Sending::Answered, "a heartbeat");
    }

    #[test]
    fn a_newer_commit_index_needs_no_answer_from_a_follower_that_has_just_confirmed() {
        let now = Instant::now();

        assert_eq!(confirmed(now).sending(&append(7, 7), now), Sending::Unanswered);
    }

    #[test]
    fn a_heartbeat_is_answered() {
        let now = Instant::now();
        let mut notifications = confirmed(now);
        notifications.sending(&append(7, 7), now);

        assert_eq!(notifications.sending(&append(7, 7), now), Sending::Answered);
        assert_eq!(confirmed(now).sending(&append(7, 7), now + MOMENT), Sending::Answered);
    }

    #[test]
    fn an_append_with_records_is_answered() {
        let now = Instant::now();

        assert_eq!(confirmed(now).sending(&with_record(7), now), Sending::Answered);
    }

    #[test]
    fn an_append_after_an_unconfirmed_record_is_answered() {
        let now = Instant::now();
        let (mut unknown, mut refused) = (CommitNotifications::default(), confirmed(now));
        refused.sending(&append(7, 6), now);

        assert_eq!(unknown.sending(&append(7, 7), now), Sending::Answered);
        assert_eq!(confirmed(now).sending(&append(8, 7), now), Sending::Answered);
        assert_eq!(confirmed(now).sending(&append(6, 7), now), Sending::Answered);
        assert_eq!(refused.sending(&append(7, 7), now), Sending::Answered);
    }

    fn record(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(TERM, LEADER), index)
    }

    /// An empty append after one record, with a commit index.
    fn append(previous: u64, committed: u64) -> AppendEntriesRequest<TypeConfig> {
        AppendEntriesRequest {
            vote: Vote::new_committed(TERM, LEADER),
            prev_log_id: Some(record(previous)),
            entries: Vec::new(),
            leader_commit: Some(record(committed)),
        }
    }

    /// An append of the record after a committed one.
    fn with_record(previous: u64) -> AppendEntriesRequest<TypeConfig> {
        let blank = RaftEntry { log_id: record(previous + 1), payload: EntryPayload::Blank };
        AppendEntriesRequest { entries: vec![blank], ..append(previous, previous) }
    }

    fn members(voters: &[&[u64]]) -> Membership {
        Membership::new(voters.iter().map(|voters| voters.iter().copied().collect()).collect(), ())
    }

    /// A follower that has just confirmed record 7 and knows that 6 is committed.
    fn confirmed(now: Instant) -> CommitNotifications {
        let mut notifications = CommitNotifications::default();
        assert_eq!(notifications.sending(&append(6, 6), now), Sending::Answered);
        notifications.confirm(Some(record(7)), Some(record(6)), now);
        notifications
    }
}
