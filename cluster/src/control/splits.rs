//! Splits a group while it serves.
//!
//! 1. The topology announces the split.
//! 2. The leader of the parent writes it into the parent's log. Each member makes the first state of the child from its own state at that
//!    entry, and starts the child with the members of the parent. So no state travels, and the child's positions continue those of the parent.
//!    The child's first election waits for all members or for one lease, so no node still acts on these slots for the parent.
//! 3. When the child has committed an entry, a majority can make its state from their disks (`first_snapshot`), and the topology ends
//!    the split.
//!
//! Each step follows from the logs, so any node continues after a failure. A member that gets a snapshot of the parent instead of the entry
//! starts the child with an empty log. That is safe: it has never voted or acknowledged anything there.

use std::time::Duration;

use placement::topology::{ChangeRefused, TopologyChange};
use placement::{Split, Topology};
use tokio::time::timeout;
use tracing::info;

use crate::control::keeper::{self, ChangeOutcome};
use crate::control::members::Members;

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Why a split has not begun.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSplit {
    #[error(transparent)]
    Refused(#[from] ChangeRefused),
    #[error(
        "the members are changing; wait until `vedette ctl member list` shows no manager joining or leaving"
    )]
    MembersChange,
    #[error(
        "no majority of the managers committed the split in time; it may still happen when a majority answers"
    )]
    NotCommitted,
}

impl Members {
    /// Commits the split to the topology. The split ends some seconds later.
    pub async fn begin_split(&self, split: Split) -> Result<(), NotSplit> {
        let topology = self.local.topology();
        if self.local.is_level_too_low() {
            return Err(ChangeRefused::SplitLevel(topology.level).into());
        }
        let is_leaving = topology.members.keys().any(|node| topology.is_leaving(*node));
        let is_steady = || self.groups.members(&topology).iter().all(|group| group.is_steady(&topology));
        if topology.splitting.is_none() && (is_leaving || !is_steady()) {
            return Err(NotSplit::MembersChange);
        }
        // Older builds stop at a change that they do not know.
        topology.check_split(&split)?;
        let group = split.parent;
        let child = split.child;
        match self.commit(TopologyChange::SplitBegun(split)).await {
            ChangeOutcome::Committed(outcome) => outcome?,
            ChangeOutcome::Unknown => return Err(NotSplit::NotCommitted),
        }
        info!(%group, %child, "A split has begun");
        // The caller's next request must see it.
        let mut published = self.local.watch_topology();
        let _ = timeout(keeper::COMMIT_WAIT, published.wait_for(|now| now.version > topology.version)).await;
        Ok(())
    }

    /// Takes the next step of a split in the groups that this node leads. Never returns.
    pub(crate) async fn perform_splits(self) {
        let mut alarm = self.local.alarm(LOOK_EVERY);
        loop {
            alarm.next().await;
            let topology = self.local.topology();
            self.erase_moved_state(&topology);
            let Some(split) = &topology.splitting else {
                alarm.rest();
                continue;
            };
            let parent = self.groups.with_queue(split.parent);
            if let Some((_, queue)) =
                parent.filter(|(parent, _)| !parent.progress().has_split_off(split.child))
            {
                queue.split(split).await;
            }
            if self.groups.get(split.child).is_some_and(|child| child.is_leader() && child.has_committed()) {
                let ended = self.commit(TopologyChange::SplitEnded(split.child));
                if matches!(ended.await, ChangeOutcome::Committed(Ok(()))) {
                    info!(group = %split.parent, child = %split.child, "A split has ended");
                }
            }
        }
    }

    /// Removes the moved slots from the files of their former groups, where a later deletion of their data would not reach them.
    fn erase_moved_state(&self, topology: &Topology) {
        for parent in topology.parents.values().filter_map(|parent| self.groups.get(*parent)) {
            parent.erase(parent.progress().split_index());
        }
    }
}
