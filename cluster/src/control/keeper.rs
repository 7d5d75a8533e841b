//! The topology of the cluster's members: `TopologyKeeper` is the consumer of the system group, whose log holds it.
//!
//! The keeper applies the committed changes, saves a copy, and publishes the topology on this node. It proposes the
//! bootstrap and this node's present start, and repeats that until the topology has them. The published topology is
//! never older than the copy on the disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use placement::topology::{ChangeRefused, TopologyChange};
use placement::{NodeId, Topology, secrets, timeouts};
use prost::Message;
use proto::v1::DirectoryRecord;
use tokio::sync::{mpsc, oneshot};
use tracing::{debug, error, info, warn};

use crate::events::{CaptureReply, CommittedEntry, GroupEvent, GroupEvents};
use crate::groups::Group;
use crate::membership::local_node::LocalNode;
use crate::metrics::{LEVEL, MEMBERS, TOPOLOGY_REFUSED, TOPOLOGY_VERSION};
use crate::raft::group::RaftGroup;
use crate::start_error::blocking;
use crate::topology::{copy, wire};

const TICK: Duration = Duration::from_millis(100);
/// For the commit of a change, and again for the new topology. A third of the caller's time is left for the checks before them.
pub const COMMIT_WAIT: Duration = timeouts::CLUSTER_CALL.checked_div(3).expect("3 is not zero");
/// Changes that wait for the keeper.
const REQUESTS: usize = 16;
/// Positions per log entry, one for each of its commands; the same in all groups.
const PLACES: u64 = 1024;

/// The last entry of the system group that the keeper has applied. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct AppliedPosition(Arc<AtomicU64>);

impl AppliedPosition {
    /// Returns whether the published topology is at most a lease old.
    pub fn is_current(&self, system: &RaftGroup) -> bool {
        let applied = self.0.load(Ordering::Relaxed);
        system.leader_state().lease_until(applied).is_some() && applied >= system.status().committed
    }
}

pub struct TopologyKeeper {
    group: Group,
    events: GroupEvents,
    requests: mpsc::Receiver<ChangeRequest>,
    local: LocalNode,
    data: PathBuf,
    /// The topology according to the log.
    state: Topology,
    /// The last version of `state` that was saved and published; at first that of the start.
    saved_version: u64,
    /// The last applied entry. Copied to `read` once the topology is published.
    applied: u64,
    read: AppliedPosition,
    next_ticket: u64,
    /// Ticket of the announcement that is not committed yet.
    announcing: Option<u64>,
    waiting: BTreeMap<u64, oneshot::Sender<ChangeOutcome>>,
}

/// A change to be proposed, with the receiver of its outcome.
pub struct ChangeRequest {
    pub change: TopologyChange,
    pub reply: oneshot::Sender<ChangeOutcome>,
}

/// The outcome of a change.
pub enum ChangeOutcome {
    Committed(Result<(), ChangeRefused>),
    /// No leader accepted it in time, the outcome is unknown, or it could not be decoded.
    Unknown,
}

/// Proposes a change through the keeper and waits for its outcome.
pub async fn commit(
    requests: &mpsc::Sender<ChangeRequest>,
    change: TopologyChange,
    wait: Duration,
) -> ChangeOutcome {
    let (reply, outcome) = oneshot::channel();
    if requests.try_send(ChangeRequest { change, reply }).is_err() {
        return ChangeOutcome::Unknown;
    }
    match tokio::time::timeout(wait, outcome).await {
        Ok(Ok(outcome)) => outcome,
        _ => ChangeOutcome::Unknown,
    }
}

impl TopologyKeeper {
    /// Returns the keeper and the sender for change requests.
    pub fn new(
        group: Group,
        events: GroupEvents,
        local: LocalNode,
        data: PathBuf,
    ) -> (TopologyKeeper, mpsc::Sender<ChangeRequest>) {
        let (sender, requests) = mpsc::channel(REQUESTS);
        let keeper = TopologyKeeper {
            saved_version: local.topology().version,
            group,
            events,
            requests,
            local,
            data,
            state: Topology::default(),
            applied: 0,
            read: AppliedPosition::default(),
            next_ticket: 0,
            announcing: None,
            waiting: BTreeMap::new(),
        };
        (keeper, sender)
    }

    pub fn read(&self) -> AppliedPosition {
        self.read.clone()
    }

    /// Ends when the group does, or with the reason why the topology cannot be kept.
    pub async fn run(mut self) -> Option<String> {
        let mut alarm = self.local.alarm(TICK);
        loop {
            tokio::select! {
                event = self.events.next() => match event {
                    Some(event) => if let Err(error) = self.take(event) {
                        return Some(format!("the system group cannot be followed: {error}"));
                    },
                    None => return None,
                },
                Some(ChangeRequest { change, reply }) = self.requests.recv() => {
                    if let Some(ticket) = self.propose(&change) {
                        self.waiting.insert(ticket, reply);
                    }
                }
                () = alarm.next() => match self.announcement() {
                    Some(change) if self.announcing.is_none() => self.announcing = self.propose(&change),
                    None if self.has_replayed() => alarm.rest(),
                    _ => {}
                },
            }
            self.publish().await;
            self.read.0.store(self.applied, Ordering::Relaxed);
        }
    }

    fn take(&mut self, event: GroupEvent) -> Result<(), wire::BadRecord> {
        match event {
            GroupEvent::Committed(entry) => self.perform(entry)?,
            GroupEvent::Failed { ticket } | GroupEvent::Lost { ticket } => {
                self.finish(ticket, ChangeOutcome::Unknown)
            }
            GroupEvent::Restore { index, chunks, .. } => {
                self.state = restored(chunks)?;
                self.applied = index;
            }
            GroupEvent::Capture(reply) => self.capture(reply),
            GroupEvent::Leadership { .. } | GroupEvent::Split { .. } | GroupEvent::Inherit { .. } => {}
        }
        Ok(())
    }

    fn perform(&mut self, entry: CommittedEntry) -> Result<(), wire::BadRecord> {
        for (place, submitted) in (0..PLACES).zip(entry.commands) {
            let at = entry.index * PLACES + place;
            let outcome = perform(&mut self.state, at, submitted.origin, submitted.command)?;
            let own =
                submitted.origin == self.group.node() && submitted.incarnation == self.group.incarnation();
            if own {
                self.finish(submitted.ticket, outcome);
            }
        }
        self.applied = entry.index;
        Ok(())
    }

    fn finish(&mut self, ticket: u64, outcome: ChangeOutcome) {
        if self.announcing == Some(ticket) {
            self.announcing = None;
        }
        if let Some(reply) = self.waiting.remove(&ticket) {
            // The requester may have given up.
            let _ = reply.send(outcome);
        }
    }

    /// Returns whether the log has reached the published topology, so that each further change is published.
    fn has_replayed(&self) -> bool {
        self.state.is_bootstrapped() && self.state.version >= self.local.topology().version
    }

    /// Returns what the topology lacks: the bootstrap, if this node leads, or this node's present start.
    fn announcement(&self) -> Option<TopologyChange> {
        let published = self.local.topology();
        let change = if !self.state.is_bootstrapped() {
            if published.is_bootstrapped() || !self.group.is_leader() {
                return None;
            }
            let cluster = published.cluster;
            let slots = published.slots.clone();
            let mut members = published.members.clone();
            // The initial topology may have an older address of this node; after a restore it has none.
            members.insert(self.group.node(), self.local.topology_entry());
            TopologyChange::Bootstrapped { cluster, slots, members, is_held: published.is_held }
        } else {
            let node = self.group.node();
            let member = self.local.topology_entry();
            match self.state.members.get(&node) {
                Some(known) if *known != member && known.incarnation <= member.incarnation => {
                    TopologyChange::NodeUp { node, member }
                }
                _ => return None,
            }
        };
        Some(change)
    }

    fn propose(&mut self, change: &TopologyChange) -> Option<u64> {
        self.next_ticket += 1;
        self.group.propose(self.next_ticket, wire::change(change)).ok()?;
        Some(self.next_ticket)
    }

    async fn publish(&mut self) {
        let known = self.local.topology();
        // The published topology may come from another node, and is then not on the disk.
        if self.state.version < known.version || self.state.version <= self.saved_version {
            return;
        }
        self.saved_version = self.state.version;
        let topology = self.state.clone();
        info!(
            cluster = %topology.cluster,
            version = topology.version,
            level = topology.level,
            members = topology.members.len(),
            "The topology changed"
        );
        if known.is_bootstrapped() && topology.level > known.level {
            info!(
                level = topology.level,
                "The cluster's level was raised: older releases cannot take part from now on"
            );
        }
        let node = self.group.node();
        let own = self.local.member().secrets;
        let others = topology.members.iter().filter(|(id, _)| **id != node);
        let members = others.map(|(_, member)| (member.name.as_str(), member.secrets.as_slice()));
        if let Some(conflict) = secrets::conflict(&own, members) {
            error!(%conflict, "Members do not accept each other's signatures: watchers miss NOTIFYs");
        }
        metrics::gauge!(TOPOLOGY_VERSION).set(topology.version as f64);
        let is_standby = topology.standby.contains(&node);
        let of_site = if is_standby { topology.standby.len() } else { topology.active().count() };
        metrics::gauge!(MEMBERS).set(of_site as f64);
        metrics::gauge!(LEVEL).set(f64::from(topology.level));
        let data = self.data.clone();
        let copied = topology.clone();
        // An older copy remains valid.
        if let Err(error) = blocking(move || Ok(copy::write(&data, &copied)?)).await {
            error!(%error, "Cannot keep a copy of the topology");
        }
        self.local.set_topology(topology);
    }

    fn capture(&self, reply: CaptureReply) {
        let record = wire::record(&self.state);
        reply.send(Box::new(std::iter::once_with(move || record.encode_to_vec().into())));
    }
}

/// Applies one command. An invalid change is refused, as on every other node. A change of an unknown kind may be
/// valid for newer builds, so this node must not continue.
fn perform(
    state: &mut Topology,
    at: u64,
    origin: NodeId,
    command: Bytes,
) -> Result<ChangeOutcome, wire::BadRecord> {
    let change = match wire::read_change(command) {
        Ok(change) => change,
        Err(wire::BadRecord::UnknownKind) => return Err(wire::BadRecord::UnknownKind),
        Err(unreadable) => {
            metrics::counter!(TOPOLOGY_REFUSED, "reason" => "unreadable").increment(1);
            warn!(%origin, %unreadable, "Refused an invalid change of the topology");
            return Ok(ChangeOutcome::Unknown);
        }
    };
    let before = cfg!(debug_assertions).then(|| state.clone());
    let done = state.apply(at, change);
    if let Err(refused) = &done {
        debug_assert_eq!(before.as_ref(), Some(&*state), "a refused change leaves the topology as it was");
        metrics::counter!(TOPOLOGY_REFUSED, "reason" => "invalid").increment(1);
        debug!(%origin, %refused, "A change of the topology was refused");
    }
    Ok(ChangeOutcome::Committed(done))
}

fn restored(chunks: Vec<Bytes>) -> Result<Topology, wire::BadRecord> {
    let chunk = chunks.into_iter().next().ok_or(wire::BadRecord::Part("the snapshot"))?;
    wire::read_record(DirectoryRecord::decode(chunk)?)
}

#[cfg(test)]
mod tests {
    use proto::v1::{self, directory_change::Kind};

    use super::*;

    #[test]
    fn an_invalid_change_is_refused_and_an_unknown_kind_stops_the_node() {
        let mut state = Topology::default();
        let mut perform =
            |command: &'static [u8]| perform(&mut state, 1_024, NodeId(2), Bytes::from_static(command));
        let without_member = v1::MemberAdded { seen: 1, member: None };
        let without_member = v1::DirectoryChange { kind: Some(Kind::Added(without_member)) };

        assert!(matches!(perform(&[0xff]), Ok(ChangeOutcome::Unknown)));
        assert!(matches!(perform(b""), Ok(ChangeOutcome::Unknown)));
        assert!(matches!(perform(without_member.encode_to_vec().leak()), Ok(ChangeOutcome::Unknown)));
        // Field 99 of a later build.
        assert!(matches!(perform(&[0x9a, 0x06, 0x00]), Err(wire::BadRecord::UnknownKind)));
        assert_eq!(state, Topology::default());
    }
}
