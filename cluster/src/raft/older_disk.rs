//! A member that starts on a snapshot of its disk, taken during its last run.
//!
//! Such a disk looks as it does after a crash, but lacks records that the member has acknowledged. Raft assumes that this never happens.
//! Four rules keep these records, as long as a voter that has them answers:
//!
//! 1. A start resumes no leadership (`GroupLog::resign`). The node would write other records with the ids of the lost ones, and the
//!    followers would take them for those that they have.
//! 2. The pre-vote of a node that has not caught up since its start counts only if no voter reports a longer log (`Elections::ask`).
//! 3. Each append names the last record that the receiver has acknowledged. A receiver that lacks it votes for no log without that record,
//!    as after the removal of a copy.
//! 4. The leader then ends its term, because openraft sends no acknowledged record again. The next leader starts without that knowledge.
//!
//! `membership/rejoin_check` finds a disk from before the last start.

use openraft::CommittedLeaderId;
use openraft::raft::VoteRequest;
use tracing::{info, warn};

use super::group::{RaftGroup, Stopped};
use super::{LogId, NO_CANDIDATE, Vote};
use crate::planted::Planted;

impl RaftGroup {
    /// Compares the log with the last record that this node has acknowledged to its leader.
    pub(super) async fn check_acknowledged(&self, acknowledged: LogId) -> Result<(), Stopped> {
        let log = &self.0.log;
        if log.last().max(log.forgotten()) >= Some(acknowledged) || Planted::OlderDiskVotes.is_on() {
            return Ok(());
        }
        warn!(
            group = %self.id(),
            has = log.last().map(|id| id.index),
            acknowledged = acknowledged.index,
            "This manager runs on an older copy of its disk; it gets the missing changes from the other managers"
        );
        // The writer logs its failure.
        log.save_forgotten(acknowledged).await.map_err(|_| Stopped)
    }

    /// Ends each term of this node in which a member has lost records. The link of that member repeats its notice until then. Never returns.
    pub(super) async fn end_terms_after_reversions(self) {
        loop {
            self.0.network.reversion.notified().await;
            if !self.is_leader()
                || self.reverted_members().is_empty()
                || Planted::OlderDiskStaysBehind.is_on()
            {
                continue;
            }
            let term = self.status().term;
            if !self.hand_over_leadership().await {
                self.step_down(term).await;
            }
        }
    }

    /// openraft has no call for this, but a leader that grants a vote becomes a follower.
    async fn step_down(&self, term: u64) {
        let longer_log = LogId::new(CommittedLeaderId::new(term + 1, NO_CANDIDATE), 0);
        let request = VoteRequest::new(Vote::new(term + 1, NO_CANDIDATE), Some(longer_log));
        if self.0.raft.vote(request).await.is_ok_and(|response| response.vote_granted) {
            info!(group = %self.id(), "Gave up the leadership, so that a manager on an older disk can catch up");
        }
    }
}
