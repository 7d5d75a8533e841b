//! Spreads the groups over the members.
//!
//! 1. The leader of the system group commits the next step of [`placement::plan`] to the topology.
//! 2. A new replica starts the group with an empty log (`opener`). The leader of the group makes it a learner and then a voter, and removes the
//!    former replica some seconds later (`member_sync`).
//! 3. That leader settles the move in the topology, and the former replica removes its copy (`raft/removal`).
//!
//! So a group never has fewer copies than before, and any node continues after a failure.

use std::collections::BTreeSet;
use std::time::Duration;

use metrics::gauge;
use placement::plan::{Planner, Step};
use placement::topology::TopologyChange;
use placement::{NodeId, Topology};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::config::Spread;
use crate::control::keeper::{AppliedPosition, ChangeOutcome};
use crate::control::members::Members;
use crate::groups::Group;
use crate::metrics::{GROUPS_MOVING, SLOTS_HELD};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A member without a message for this time gets no copy.
const SILENT: Duration = Duration::from_secs(1);

pub struct Moves {
    pub members: Members,
    pub system: Group,
    pub read: AppliedPosition,
    pub spread: Spread,
    /// See [`Planner::steps_left`]. 0 unless this node leads the system group.
    pub steps_left: watch::Sender<usize>,
}

impl Moves {
    /// Steps are a tenth of `settle` apart, and wait for three tenths after a change of the members, who often come or go together. A split is
    /// followed by a pause of its own length, up to `settle`, for the requests that have waited. Never returns.
    pub async fn run(self, settle: Duration) {
        let mut known = self.members.local.topology();
        let mut not_before = Instant::now();
        let first = if known.is_bootstrapped() { 0 } else { self.spread.initial_copies };
        let mut counted = None;
        let mut changed_at = Instant::now();
        let mut led_term = None;
        self.show(&known);
        let mut alarm = self.members.local.alarm(LOOK_EVERY);
        loop {
            alarm.next().await;
            let topology = self.members.local.topology();
            if topology.version != known.version {
                let pause = if topology.members_version == known.members_version { 1 } else { 3 };
                let split =
                    known.splitting.as_ref().map_or(Duration::ZERO, |_| changed_at.elapsed().min(settle));
                (known, changed_at) = (topology.clone(), Instant::now());
                not_before = not_before.max(changed_at + split.max(settle * pause / 10));
                self.show(&topology);
            }
            let copies = [self.spread.copies, topology.copies, first]
                .into_iter()
                .find(|copies| *copies > 0)
                .unwrap_or(0);
            let leading = self.system.leading();
            // Silences count from the start of a leadership, so at first a dead member looks alive.
            if leading.as_ref().is_some_and(|leading| led_term.replace(leading.term) != led_term) {
                not_before = not_before.max(Instant::now() + SILENT);
            }
            let is_due = Instant::now() >= not_before;
            let leading = leading.filter(|_| topology.is_placed());
            let absent = leading.map(|leading| self.absent(&topology, &leading.silences));
            let planner = absent.as_ref().map(|[silent, away]| Planner {
                topology: &topology,
                common: self.spread.common,
                piece: self.spread.piece,
                silent,
                away,
            });
            if counted.replace((topology.version, absent.clone())) != counted {
                self.steps_left.send_replace(planner.as_ref().map_or(0, Planner::steps_left));
            }
            // No change reports a silence, so the leader of a cluster with placed groups keeps checking.
            let may_plan = self.system.is_leader() && (topology.is_placed() || copies != topology.copies);
            let is_alone =
                topology.members.len() == 1 && copies == topology.copies && *self.steps_left.borrow() == 0;
            let is_moving = topology.replicas.values().any(|replicas| replicas.is_moving());
            if !is_moving && (!may_plan || is_alone) {
                alarm.rest();
            }
            if copies == 0 || !self.read.is_current(self.system.raft()) {
                continue;
            }
            self.settle(&topology).await;
            if !self.system.is_leader()
                || topology.is_switching_sites
                || self.members.local.is_level_too_low()
            {
                continue;
            }
            if copies != topology.copies {
                if self.commit(TopologyChange::CopiesSet(copies)).await && topology.copies > 0 {
                    warn!(
                        copies,
                        before = topology.copies,
                        "Changed the number of copies. Set the same `manager.copies` at every manager, or the next leader changes it back"
                    );
                }
            } else if is_due && let Some(step) = planner.and_then(|planner| planner.next_step()) {
                self.take_step(&topology, step).await;
            }
        }
    }

    /// Ends the moves of the groups that this node leads, if their logs have the planned voters.
    async fn settle(&self, topology: &Topology) {
        for (id, replicas) in topology.replicas.iter().filter(|(_, replicas)| replicas.is_moving()) {
            let members = self
                .members
                .groups
                .get(*id)
                .filter(|group| group.is_leader())
                .and_then(|group| group.certain_members());
            if members
                .is_some_and(|members| members.has_only(&replicas.voters.iter().copied().collect(), topology))
                && self
                    .commit(TopologyChange::MoveSettled { group: *id, moving_since: replicas.moving_since })
                    .await
            {
                info!(group = %id, managers = names(topology, &replicas.voters), "A move has ended");
            }
        }
    }

    /// Returns the members that are silent, and those of them that are away.
    fn absent(&self, topology: &Topology, silences: &[(NodeId, Duration)]) -> [BTreeSet<NodeId>; 2] {
        let silence = |node: NodeId| silences.iter().find(|(of, _)| *of == node).map(|(_, lasted)| *lasted);
        let others = || topology.active().filter(|node| *node != self.system.node());
        let silent: BTreeSet<_> =
            others().filter(|node| silence(*node).is_none_or(|lasted| lasted >= SILENT)).collect();
        let is_away = |node: &NodeId| {
            self.spread.rebuild_after.is_some_and(|after| silence(*node) >= Some(after.max(SILENT)))
        };
        [silent, others().filter(is_away).collect()]
    }

    async fn take_step(&self, topology: &Topology, step: Step) {
        match step {
            Step::Split(split) => {
                if let Err(reason) = self.members.begin_split(split).await {
                    debug!(%reason, "Cannot split a group yet");
                }
            }
            Step::Place(group, voters) => {
                let managers = if voters.is_empty() { "all".to_owned() } else { names(topology, &voters) };
                if self.commit(TopologyChange::GroupPlaced { version: topology.version, group, voters }).await
                {
                    info!(%group, managers, "Placed a group; the first manager should lead it");
                }
            }
        }
    }

    async fn commit(&self, change: TopologyChange) -> bool {
        matches!(self.members.commit(change).await, ChangeOutcome::Committed(Ok(())))
    }

    fn show(&self, topology: &Topology) {
        let own = topology.slots.iter().filter(|group| topology.holds(self.system.node(), *group));
        gauge!(SLOTS_HELD).set(own.count() as f64);
        gauge!(GROUPS_MOVING)
            .set(topology.replicas.values().filter(|replicas| replicas.is_moving()).count() as f64);
    }
}

fn names(topology: &Topology, nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| topology.name_of(*node)).collect::<Vec<_>>().join(", ")
}
