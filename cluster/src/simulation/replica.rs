//! The consumer of a group at one node. It uses the group as a manager does, for the least state that shows a fault.
//!
//! *A register.* A client swaps its number in, and gets the previous one. The state has all numbers, so a repeated command is ignored.
//!
//! *An owner.* One node owns the group's work, and acts while it has a lease. The leader gives the work away when the owner is silent.
//! Unlike a manager, it also waits for that silence if the owner was removed from the members.
//!
//! *A split.* The new group begins with a copy of the register and the owner. Until a node has applied the split, its lease of the parent
//! also covers the work of the new group.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use placement::{MemberLease, NodeId, Urgency};
use tokio::time::Instant;

use super::history::LeaseKind;
use super::host::Machine;
use crate::random::SeededRandom;
use crate::{CommittedEntry, Group, GroupEvent, GroupEvents, LostGroup, SnapshotChunks};

/// As in a manager: the silence after which an owner is replaced, and the longest silence of its successor.
pub const SILENT: Duration = crate::RaftTimings::DEFAULT.takeover();
pub const ALIVE: Duration = Duration::from_millis(300);
const LOOK: Duration = Duration::from_millis(50);
/// The numbers that follow that of a large swap.
const PADDING: usize = 192;
/// The tickets of the leader's own commands begin here; those of clients are their numbers.
const OWN_TICKETS: u64 = 1 << 32;

/// Clones share the state.
#[derive(Clone)]
pub struct Replica {
    pub group: Group,
    machine: Machine,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    applied: u64,
    /// 0 before the first.
    owner: u64,
    /// The newest group that was split from this one; 0 before the first.
    last_child: u64,
    swapped: Vec<u64>,
}

impl State {
    fn of(applied: u64, chunks: &[Bytes]) -> State {
        match decode(&chunks.concat())[..] {
            [owner, last_child, ref swapped @ ..] => {
                State { applied, owner, last_child, swapped: swapped.to_vec() }
            }
            _ => State::default(),
        }
    }

    fn chunks(&self, last_child: u64) -> SnapshotChunks {
        let chunks = [encode(&[self.owner, last_child]), encode(&self.swapped)];
        Box::new(chunks.into_iter().filter(|chunk| !chunk.is_empty()))
    }
}

impl Replica {
    pub fn start(machine: Machine, group: Group, events: GroupEvents) -> Replica {
        let replica = Replica { group, machine, state: Arc::default() };
        tokio::spawn(replica.clone().consume(events));
        tokio::spawn(replica.clone().replace_silent_owners());
        replica
    }

    /// Proposes a swap with a new number, and returns that number.
    pub fn swap(&self, urgency: Urgency) -> u64 {
        self.swap_with_padding(urgency, &[])
    }

    /// The same with a command that does not fit into one packet, even after compression.
    pub fn swap_large(&self) -> u64 {
        let mut random = SeededRandom::new(self.machine.now());
        let padding = [(); PADDING].map(|()| random.below(u64::MAX));
        self.swap_with_padding(Urgency::Immediate, &padding)
    }

    fn swap_with_padding(&self, urgency: Urgency, padding: &[u64]) -> u64 {
        let number = self.machine.history().invoke(self.group.id(), self.machine.now());
        if self.group.propose_with(number, encode(&[&[number], padding].concat()), urgency).is_err() {
            self.machine.history().fail(number);
        }
        number
    }

    /// Returns the numbers in the order of their swaps.
    pub fn swapped(&self) -> Vec<u64> {
        self.state.lock().swapped.clone()
    }

    pub fn owner(&self) -> NodeId {
        NodeId(self.state.lock().owner)
    }

    pub fn is_owner(&self) -> bool {
        self.state.lock().owner == self.group.node().0
    }

    /// Returns whether this node is the owner and has a lease, so that a manager would send NOTIFYs.
    pub fn may_act(&self) -> bool {
        let state = self.state.lock();
        state.owner == self.group.node().0 && self.group.lease_until(state.applied).is_some()
    }

    /// Reports until when this node would act as the owner and as the leader.
    pub fn report_leases(&self) {
        let (state, group) = (self.state.lock(), &self.group);
        let as_owner = group.lease_until(state.applied).filter(|_| state.owner == group.node().0);
        let leads = group.leading().is_some_and(|leading| group.leads_with_lease(leading.term));
        let as_leader = group.lease_until(u64::MAX).filter(|_| leads);
        for (kind, until) in [(LeaseKind::Owner, as_owner), (LeaseKind::Leader, as_leader)] {
            let until = until.map_or(0, |until| self.machine.time_of(Instant::from_std(until)));
            self.machine.history().hold_lease(group.id(), kind, self.machine.number(), until);
        }
        let (history, host) = (self.machine.history(), self.machine.number());
        for child in
            history.children(group.id()).into_iter().filter(|child| u64::from(child.0) > state.last_child)
        {
            if group.lease_until(state.applied).is_some() {
                history.hold_lease_before(child, host);
            }
            for (kind, until) in [(LeaseKind::Owner, as_owner), (LeaseKind::Leader, as_leader)] {
                let until = until.map(|until| self.machine.time_of(Instant::from_std(until)));
                until.into_iter().for_each(|until| history.hold_lease(child, kind, host, until));
            }
        }
    }

    async fn consume(self, mut events: GroupEvents) {
        while let Some(event) = events.next().await {
            if matches!(event, GroupEvent::Split { .. }) {
                tokio::time::sleep(self.machine.split_time()).await;
            }
            let mut state = self.state.lock();
            match event {
                GroupEvent::Committed(entry) => self.apply(&mut state, &entry),
                GroupEvent::Failed { ticket } if ticket < OWN_TICKETS => self.machine.history().fail(ticket),
                GroupEvent::Restore { index, chunks, .. } => *state = State::of(index, &chunks),
                GroupEvent::Inherit { state: inherited, .. } => {
                    *state = *inherited.downcast::<State>().expect("the parent has sent this type");
                }
                GroupEvent::Capture(reply) => reply.send(state.chunks(state.last_child)),
                GroupEvent::Split { entry, split, reply } => {
                    self.apply(&mut state, &entry);
                    state.last_child = split.child.0.into();
                    self.machine.history().split(
                        &split,
                        state.applied,
                        &state.swapped,
                        self.machine.number(),
                    );
                    let child = State { last_child: 0, swapped: state.swapped.clone(), ..*state };
                    reply.send(Box::new(child), state.chunks(0));
                }
                GroupEvent::Failed { .. } | GroupEvent::Lost { .. } | GroupEvent::Leadership { .. } => {}
            }
        }
    }

    fn apply(&self, state: &mut State, entry: &CommittedEntry) {
        let history = self.machine.history();
        history.apply(self.group.id(), entry, self.machine.number());
        let date = entry.stamp.calendar_time();
        assert!(date == 0 || self.machine.is_true_date(date), "entry {} has a wrong date", entry.index);
        state.applied = entry.index;
        for submitted in &entry.commands {
            match decode_command(&submitted.command)[..] {
                [number] if !state.swapped.contains(&number) => {
                    if (submitted.origin, submitted.incarnation)
                        == (self.group.node(), self.group.incarnation())
                    {
                        history.acknowledge(number, state.swapped.last().copied(), self.machine.now());
                    }
                    state.swapped.push(number);
                }
                [term, from, to] if term == entry.term && from == state.owner => state.owner = to,
                _ => {}
            }
        }
    }

    async fn replace_silent_owners(self) {
        // The last time at which the owner was new or a member, or this node did not lead.
        let (mut known, mut last_owner) = (Instant::now(), NodeId(0));
        for ticket in OWN_TICKETS..u64::MAX {
            tokio::time::sleep(LOOK).await;
            let (owner, me) = (NodeId(self.state.lock().owner), self.group.node());
            let leading = self.group.leading().filter(|_| owner != me);
            let lease = leading.iter().flat_map(|leading| &leading.leases).find(|(node, _)| *node == owner);
            if std::mem::replace(&mut last_owner, owner) != owner || leading.is_none() || lease.is_some() {
                known = Instant::now();
            }
            let has_ended =
                lease.map_or(known.elapsed() >= SILENT, |(_, lease)| *lease == MemberLease::Ended);
            let Some(leading) = leading.filter(|_| has_ended) else {
                continue;
            };
            // A follower is preferred, because its lease is the harder one to get right.
            let alive = leading.leases.iter().filter(|(_, lease)| *lease == MemberLease::Renewed);
            let successor = alive.map(|(node, _)| *node).next().unwrap_or(me);
            // The next look repeats a command that finds no room.
            let _ = self.group.propose(ticket, encode(&[leading.term, owner.0, successor.0]));
        }
    }
}

/// Returns the state of a lost group for a new cluster, in which no lease covers a part that was split off.
pub fn carry_over(lost: &LostGroup) -> SnapshotChunks {
    let mut state = State { owner: 0, ..State::of(lost.index, &lost.chunks) };
    for submitted in lost.entries.iter().flat_map(|(entry, _)| &entry.commands) {
        match decode_command(&submitted.command)[..] {
            [number] if !state.swapped.contains(&number) => state.swapped.push(number),
            _ => {}
        }
    }
    state.chunks(u64::MAX)
}

fn encode(numbers: &[u64]) -> Bytes {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

/// Returns the numbers of a command without its padding.
fn decode_command(bytes: &[u8]) -> Vec<u64> {
    decode(&bytes[..bytes.len() % (8 * PADDING)])
}

fn decode(bytes: &[u8]) -> Vec<u64> {
    bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
}
