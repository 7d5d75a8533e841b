//! Waits for the rare events of a group, so that the `Proposer` need not: a new leader, an overdue command, and new readings of the clocks.
//!
//! It reports to the consumer which node leads, and which commands ended without being committed. It has no timer while no command is pending.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::mpsc;
use tracing::info;

use crate::events::GroupEvent;
use crate::groups::proposer::sleep_until;
use crate::peers::Peers;
use crate::propose::Proposals;
use crate::propose::pending_proposals::Uncommitted;
use crate::raft::group::{Leadership, RaftGroup, Stopped};

pub struct GroupReporter {
    pub raft: RaftGroup,
    pub proposals: Arc<Proposals>,
    pub peers: Peers,
    pub events: mpsc::Sender<GroupEvent>,
}

impl GroupReporter {
    /// Ends when the group or its consumer does.
    pub async fn run(self) {
        let _ = self.report().await;
        self.proposals.wake_proposer();
    }

    async fn report(&self) -> Result<(), Stopped> {
        let mut watch = self.raft.leadership();
        let mut readings = self.raft.clock().readings();
        let mut leadership = Leadership::default();
        loop {
            tokio::select! {
                now = watch.changed() => {
                    let before = std::mem::replace(&mut leadership, now.ok_or(Stopped)?);
                    self.proposals.wake_proposer();
                    self.report_leader(before, leadership).await?;
                }
                Ok(()) = readings.changed(), if leadership.mine => self.check_clock(),
                () = sleep_until(self.proposals.next_tick()) => {}
                () = self.proposals.wait_for_earlier_tick() => {}
            }
            self.report_uncommitted().await?;
        }
    }

    async fn report_leader(&self, before: Leadership, now: Leadership) -> Result<(), Stopped> {
        if (before.leader, before.mine) == (now.leader, now.mine) {
            return Ok(());
        }
        let leader = now.leader.map_or_else(|| "none".to_owned(), |leader| self.peers.name_of(leader));
        info!(group = %self.proposals.group, leader, term = now.term, mine = now.mine, "Leadership changed");
        self.send(GroupEvent::Leadership { leader: now.leader, mine: now.mine }).await
    }

    fn check_clock(&self) {
        let needs_entry = self.raft.clock().needs_entry();
        self.proposals.records_time.store(needs_entry, Ordering::Relaxed);
        if needs_entry {
            self.proposals.wake_proposer();
        }
    }

    async fn report_uncommitted(&self) -> Result<(), Stopped> {
        for outcome in self.proposals.tick() {
            let event = match outcome {
                Uncommitted::Failed { ticket } => {
                    self.proposals.metrics.proposals_failed.increment(1);
                    GroupEvent::Failed { ticket }
                }
                Uncommitted::Lost { ticket } => {
                    self.proposals.metrics.proposals_lost.increment(1);
                    GroupEvent::Lost { ticket }
                }
            };
            self.send(event).await?;
        }
        Ok(())
    }

    async fn send(&self, event: GroupEvent) -> Result<(), Stopped> {
        self.events.send(event).await.map_err(|_| Stopped)
    }
}
