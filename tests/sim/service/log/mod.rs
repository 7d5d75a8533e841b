//! A model of a group's replicated log: the contract of the crate `cluster`, with every behaviour that it allows.
//!
//! All nodes apply the committed entries in the same order, each at its own pace; with three voters a follower may be
//! ahead of its leader. A proposed command ends as *committed* (the node applied it, with its ticket), *failed* (no
//! leader received it) or *lost* (the outcome is unknown; it may still be committed). It may be committed twice, because
//! it is proposed again after a change of leader. A leader that is cut off keeps its role until it receives a later term;
//! its entries are not committed, and its lease expires. A node that lags too far receives a snapshot instead of entries.
//! A follower that is held down answers, but gets no lease, and its leader reports it as silent.
//!
//! [`Log::heartbeat`] decides elections without votes, 500 ms to four seconds after a leader last had a majority. Terms,
//! commitment by a majority and the overwriting of conflicting entries are those of Raft.

mod clock;
mod disk;
mod duties;
mod heartbeat;
mod members;
mod pending_proposals;
mod replica;
mod returns;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use placement::{MemberLease, NodeId};
use progress::leadership::timings::RaftTimings;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;

use crate::coverage::{Coverage, Seen};
use crate::network::Network;
use crate::rng::Rng;

use disk::Disk;
pub use disk::{Chunks, Entry, Snapshot, Submitted};
use members::Role;
pub use pending_proposals::ProposalTimeouts;
use replica::Replica;

/// How long a lease lasts after the leader last had a majority, in ms.
pub const LEASE: u64 = RaftTimings::DEFAULT.lease().as_millis() as u64;
/// The number of lease grants that a follower keeps; older ones have expired.
const GRANTS: usize = 6;
/// The shortest time from the last majority of a leader to the next election, in ms.
const NO_LEADER_BEFORE: u64 = RaftTimings::DEFAULT.election_min().as_millis() as u64;

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub timeouts: ProposalTimeouts,
    /// Applied entries between two snapshots of a node.
    pub snapshot_every: u64,
    /// Entries kept before a snapshot.
    pub kept: u64,
    /// A leader reports an entry as committed before a majority has it: a fault that the invariants must find.
    pub commits_early: bool,
    /// Leaders apply the product's rule of progress.
    pub checks_progress: bool,
    /// Elections take as long as those of the product between healthy managers.
    pub elects_promptly: bool,
}

pub struct Log {
    settings: Settings,
    disks: Vec<Disk>,
    replicas: Vec<Replica>,
    roles: Vec<Role>,
    /// The node that has returned on an older disk, until it has caught up.
    reverted: Option<usize>,
    /// The follower that every leader holds down, whatever the rule of progress says.
    pub held_down: Option<usize>,
    rng: Rng,
    pub seen: Coverage,
    outputs: Vec<Output>,
    /// The committed entries.
    committed: Vec<Rc<Entry>>,
    /// When any leader last had a majority.
    quorum_at: u64,
    /// How long the next election takes beyond [`NO_LEADER_BEFORE`].
    election_delay: u64,
    /// The leader that has handed over, until the next election.
    handed_over: Option<usize>,
}

/// A message between nodes about the log.
#[derive(Debug)]
pub enum Message {
    /// Commands for the leader.
    Batch {
        from: usize,
        id: u64,
        items: Vec<Submitted>,
    },
    BatchAnswer {
        id: u64,
        taken: bool,
    },
    /// Makes the leader write an entry with the commands it has received.
    Flush,
    /// `after`: index and term of the entry before the first.
    Append {
        from: usize,
        term: u64,
        after: (u64, u64),
        entries: Vec<Rc<Entry>>,
        commit: u64,
    },
    Snapshot {
        from: usize,
        term: u64,
        snapshot: Snapshot,
    },
    Matched {
        from: usize,
        term: u64,
        upto: u64,
    },
    /// The answer to a message of an older term.
    NewerTerm {
        term: u64,
    },
}

#[derive(Debug)]
pub enum Output {
    Send {
        from: usize,
        to: usize,
        message: Message,
    },
    /// The agent of this node has an entry or a snapshot to apply.
    Apply {
        node: usize,
    },
    Failed {
        node: usize,
        ticket: u64,
    },
    Lost {
        node: usize,
        ticket: u64,
    },
    /// A majority has the entry.
    Committed(Rc<Entry>),
    /// A committed entry was overwritten, which must not happen.
    Vanished(Rc<Entry>),
}

impl Message {
    pub fn is_answer(&self) -> bool {
        matches!(self, Message::BatchAnswer { .. } | Message::Matched { .. } | Message::NewerTerm { .. })
    }

    pub fn has_commands(&self) -> bool {
        match self {
            Message::Append { entries, .. } => entries.iter().any(|entry| !entry.commands.is_empty()),
            _ => matches!(self, Message::Batch { .. } | Message::Snapshot { .. }),
        }
    }

    /// Returns whether the receiver writes to its disk.
    pub fn needs_sync(&self) -> bool {
        match self {
            Message::Append { entries, .. } => !entries.is_empty(),
            _ => matches!(self, Message::Flush | Message::Snapshot { .. }),
        }
    }
}

/// Decodes a command.
pub fn read(command: &Bytes) -> Kind {
    let command = v1::Command::decode(command.clone()).expect("agents propose valid commands");
    command.kind.expect("every command has a kind")
}

/// The next input of an agent from the log.
pub enum Step {
    Entry(Rc<Entry>),
    Restore(Snapshot),
}

impl Log {
    pub fn new(nodes: usize, voters: &BTreeSet<usize>, settings: Settings, rng: Rng) -> Log {
        Log {
            settings,
            disks: (0..nodes).map(|_| Disk::default()).collect(),
            replicas: (0..nodes).map(|_| Replica::new(nodes, settings.timeouts)).collect(),
            roles: (0..nodes)
                .map(|node| if voters.contains(&node) { Role::Voter } else { Role::Outside })
                .collect(),
            reverted: None,
            held_down: None,
            rng,
            seen: Coverage::default(),
            outputs: Vec::new(),
            committed: Vec::new(),
            quorum_at: 0,
            election_delay: 0,
            handed_over: None,
        }
    }

    /// Returns the log of a group that is split from this one, started at every node. It continues the positions and the time.
    pub fn child(&self, snapshot: &Snapshot, now: u64, rng: Rng) -> Log {
        let mut log = Log::new(self.disks.len(), &BTreeSet::new(), self.settings, rng);
        log.roles.clone_from(&self.roles);
        log.committed = self.committed[..snapshot.index as usize].to_vec();
        log.quorum_at = now;
        for node in self.members() {
            log.disks[node] = Disk::after(snapshot.clone());
            log.start(node);
            log.replicas[node].clock.observe(self.log_time(node, now, snapshot.stamp), now);
        }
        log
    }

    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Returns the snapshot with which a new agent of a node begins. The next step follows that snapshot.
    pub fn start(&mut self, node: usize) -> Option<Snapshot> {
        let snapshot = self.disks[node].snapshot.clone()?;
        let replica = &mut self.replicas[node];
        replica.to_restore = None;
        replica.applied = snapshot.index;
        replica.commit = replica.commit.max(snapshot.index);
        replica.clock.raise_floor(snapshot.stamp);
        Some(snapshot)
    }

    /// A node is killed.
    pub fn stop(&mut self, node: usize) {
        self.replicas[node] = Replica::new(self.disks.len(), self.settings.timeouts);
    }

    pub fn propose(&mut self, node: usize, ticket: u64, command: Bytes, origin: (NodeId, u64), now: u64) {
        let replica = &mut self.replicas[node];
        replica.origin = origin;
        replica.pending_proposals.add(ticket, command, now);
        self.forward(node, now);
    }

    /// Lets the leader write an entry without commands.
    pub fn write_empty_entry(&mut self, network: &Network, now: u64) {
        if let Some((leader, _)) = self.established(network) {
            // A leader has stamped an entry before, so it needs no wall clock.
            self.write(leader, Vec::new(), now, 0);
        }
    }

    /// Returns the next committed entry or snapshot for a node's agent.
    pub fn step(&mut self, node: usize) -> Option<Step> {
        let disk = &self.disks[node];
        let replica = &mut self.replicas[node];
        if let Some(snapshot) = replica.to_restore.take() {
            replica.applied = snapshot.index;
            replica.clock.raise_floor(snapshot.stamp);
            return Some(Step::Restore(snapshot));
        }
        if replica.applied < replica.commit {
            let entry = disk.entry(replica.applied + 1)?.clone();
            replica.applied += 1;
            replica.clock.raise_floor(entry.stamp);
            for command in &entry.commands {
                if (command.origin, command.incarnation) == replica.origin {
                    replica.pending_proposals.committed(command.ticket);
                }
            }
            return Some(Step::Entry(entry));
        }
        None
    }

    pub fn has_more(&self, node: usize) -> bool {
        let replica = &self.replicas[node];
        replica.to_restore.is_some() || replica.applied < replica.commit
    }

    pub fn applied(&self, node: usize) -> u64 {
        self.replicas[node].applied
    }

    pub fn committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// Returns whether a snapshot is due.
    pub fn wants_snapshot(&self, node: usize) -> bool {
        let covered = self.disks[node].snapshot.as_ref().map_or(0, |snapshot| snapshot.index);
        self.replicas[node].applied >= covered + self.settings.snapshot_every
    }

    pub fn keep_snapshot(&mut self, node: usize, stamp: u64, chunks: Chunks) {
        let index = self.replicas[node].applied;
        let Some(entry) = self.disks[node].entry(index) else { return };
        let snapshot = Snapshot { index, term: entry.term, stamp, chunks: Rc::new(chunks) };
        self.disks[node].compact(snapshot, self.settings.kept);
    }

    pub fn log_time(&self, node: usize, now: u64, wall: u64) -> u64 {
        self.replicas[node].clock.estimate(now, wall)
    }

    /// Returns when the node's lease expires. A grant is valid only when the node has applied all entries that were
    /// committed at that time.
    pub fn lease(&self, node: usize) -> u64 {
        let replica = &self.replicas[node];
        let quorum_at = match replica.leads {
            true => (replica.applied >= replica.first_led).then_some(replica.quorum_at),
            false => replica.grants.iter().find(|grant| grant.1 <= replica.applied).map(|grant| grant.0),
        };
        quorum_at.map_or(0, |at| at + LEASE)
    }

    /// Returns the current term of a node.
    pub fn term(&self, node: usize) -> u64 {
        self.disks[node].term
    }

    /// Returns what the leader knows about the lease of each other member, by the product's rule; `None` if `node` does not lead.
    pub fn member_leases(&self, node: usize, now: u64) -> Option<Vec<(usize, MemberLease)>> {
        let replica = &self.replicas[node];
        let lease = |other: usize| {
            let silence = Duration::from_millis(now - replica.last_answer[other]);
            let withheld_for = self.is_held_down(node, other).then_some(silence);
            (other, RaftTimings::DEFAULT.member_lease(silence, withheld_for))
        };
        let others = (0..self.disks.len()).filter(|other| *other != node && self.is_member(*other));
        replica.leads.then(|| others.map(lease).collect())
    }

    /// Returns when each member last had all committed entries; nothing if `node` does not lead.
    pub fn current_at(&self, node: usize) -> impl Iterator<Item = (usize, u64)> {
        let replica = &self.replicas[node];
        self.members().filter(move |_| replica.leads).map(move |member| (member, replica.current_at[member]))
    }

    /// Returns the leader of the latest term, and since when it has had a majority without interruption.
    pub fn established(&self, network: &Network) -> Option<(usize, u64)> {
        let leaders = (0..self.disks.len()).filter(|node| self.replicas[*node].leads);
        let leader = leaders.max_by_key(|node| self.disks[*node].term).filter(|node| network.runs(*node))?;
        Some((leader, self.replicas[leader].steady_since?))
    }

    /// Sends a node's queued commands to its leader.
    fn forward(&mut self, node: usize, now: u64) {
        let replica = &mut self.replicas[node];
        let Some(leader) = replica.leader else { return };
        let Some((id, commands)) = replica.pending_proposals.take(8, now) else { return };
        let (origin, incarnation) = replica.origin;
        let items = commands.into_iter();
        let items = items.map(|(ticket, command)| Submitted { origin, incarnation, ticket, command });
        let items = items.collect();
        self.send(node, leader, Message::Batch { from: node, id, items });
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        self.outputs.push(Output::Send { from, to, message });
    }

    fn count(&mut self, seen: Seen) {
        self.seen.count(seen);
    }
}
