//! A node's Raft state in memory, and its handling of messages.

use std::collections::VecDeque;
use std::rc::Rc;

use placement::NodeId;
use progress::leadership::progress::MemberProgress;

use super::clock::LogClock;
use super::pending_proposals::{PendingProposals, ProposalTimeouts};
use super::{Entry, Log, Message, Output, Snapshot, Submitted};
use crate::coverage::Seen;

/// The state that is lost when a node is killed.
#[derive(Debug)]
pub(super) struct Replica {
    /// The node is leader in the term of its disk.
    pub leads: bool,
    pub leader: Option<usize>,
    pub commit: u64,
    pub applied: u64,
    pub to_restore: Option<Snapshot>,
    pub pending_proposals: PendingProposals,
    pub origin: (NodeId, u64),
    pub clock: LogClock,
    /// Of a follower: when the leader last had a majority, and its commit index then.
    pub grants: VecDeque<(u64, u64)>,
    /// Of a leader: the last entry of the terms before.
    pub first_led: u64,
    /// Of a leader: commands received and not yet in an entry.
    pub leader_queue: Vec<Submitted>,
    /// Of a leader: the index up to which each node's log matches (Raft's matchIndex).
    pub matched: Vec<u64>,
    /// Of a leader: when each node last answered while it was not held down.
    pub last_answer: Vec<u64>,
    /// Of a leader: when each node last answered.
    pub heard_at: Vec<u64>,
    pub progress: MemberProgress,
    /// Of a leader: when each node last had all committed entries.
    pub current_at: Vec<u64>,
    pub quorum_at: u64,
    pub steady_since: Option<u64>,
}

impl Replica {
    pub fn new(nodes: usize, timeouts: ProposalTimeouts) -> Replica {
        Replica {
            leads: false,
            leader: None,
            commit: 0,
            applied: 0,
            to_restore: None,
            pending_proposals: PendingProposals::new(timeouts),
            origin: (NodeId(0), 0),
            clock: LogClock::default(),
            grants: VecDeque::new(),
            first_led: 0,
            leader_queue: Vec::new(),
            matched: vec![0; nodes],
            last_answer: vec![0; nodes],
            heard_at: vec![0; nodes],
            progress: MemberProgress::default(),
            current_at: vec![0; nodes],
            quorum_at: 0,
            steady_since: None,
        }
    }

    pub fn set_leader(&mut self, leader: usize) {
        if self.leader != Some(leader) {
            self.leader = Some(leader);
            self.grants.clear();
            self.pending_proposals.leader_changed();
        }
    }
}

impl Log {
    /// Handles a message to `node`. `wall`: the node's wall clock.
    pub fn receive(&mut self, node: usize, message: Message, now: u64, wall: u64) {
        match message {
            Message::Batch { from, id, items } => {
                let taken = self.replicas[node].leads && !self.resigns(node);
                if taken {
                    if self.replicas[node].leader_queue.is_empty() {
                        self.send(node, node, Message::Flush);
                    }
                    self.replicas[node].leader_queue.extend(items);
                }
                self.send(node, from, Message::BatchAnswer { id, taken });
            }
            Message::BatchAnswer { id, taken } => {
                self.replicas[node].pending_proposals.answered(id, taken, now);
                self.forward(node, now);
            }
            Message::Flush => self.flush(node, now, wall),
            Message::Append { from, term, after, entries, commit } => {
                if self.follows(node, from, term) && self.disks[node].term_at(after.0) == Some(after.1) {
                    let upto = after.0 + entries.len() as u64;
                    self.append(node, &entries);
                    self.send(node, from, Message::Matched { from: node, term, upto });
                    self.advance(node, commit.min(upto));
                    if after.1 == term && !entries.is_empty() {
                        self.commit_at_follower(from, node, upto);
                    }
                }
            }
            Message::Snapshot { from, term, snapshot } => {
                if self.follows(node, from, term) {
                    let upto = snapshot.index;
                    self.install(node, snapshot);
                    self.send(node, from, Message::Matched { from: node, term, upto });
                }
            }
            Message::Matched { from, term, upto } => {
                if self.replicas[node].leads && self.disks[node].term == term {
                    let matched = &mut self.replicas[node].matched[from];
                    *matched = upto.max(*matched);
                    self.update_commit_index(node);
                }
            }
            Message::NewerTerm { term } => self.step_down(node, term),
        }
    }

    pub(super) fn step_down(&mut self, node: usize, term: u64) {
        let disk = &mut self.disks[node];
        let replica = &mut self.replicas[node];
        if disk.term >= term {
            return;
        }
        disk.term = term;
        replica.steady_since = None;
        replica.leader = None;
        replica.grants.clear();
        replica.leader_queue.clear();
        if std::mem::take(&mut replica.leads) {
            self.count(Seen::LeaderDeposed);
        }
    }

    /// Returns whether `node` accepts `leader` in `term`; answers a leader of an older term.
    pub(super) fn follows(&mut self, node: usize, leader: usize, term: u64) -> bool {
        if self.refuses_successor(node) {
            return false;
        }
        if self.disks[node].term > term {
            let term = self.disks[node].term;
            self.send(node, leader, Message::NewerTerm { term });
            return false;
        }
        self.step_down(node, term);
        self.replicas[node].set_leader(leader);
        true
    }

    /// Writes an entry with the commands that the leader has received.
    fn flush(&mut self, node: usize, now: u64, wall: u64) {
        let commands = std::mem::take(&mut self.replicas[node].leader_queue);
        if self.replicas[node].leads && !commands.is_empty() {
            if now - self.replicas[node].quorum_at > super::NO_LEADER_BEFORE {
                self.count(Seen::StaleLeaderAppends);
            }
            self.write(node, commands, now, wall);
        }
    }

    pub(super) fn write(&mut self, leader: usize, commands: Vec<Submitted>, now: u64, wall: u64) {
        let disk = &mut self.disks[leader];
        let stamp = self.replicas[leader].clock.stamp(now, wall);
        let entry = Rc::new(Entry {
            term: disk.term,
            index: disk.last() + 1,
            stamp,
            calendar: Default::default(),
            commands,
        });
        self.append(leader, &[entry]);
        self.update_commit_index(leader);
        self.replicate_to_all(leader);
    }

    fn replicate_to_all(&mut self, leader: usize) {
        for follower in 0..self.disks.len() {
            if follower != leader && self.is_member(follower) {
                self.replicate(leader, follower);
            }
        }
    }

    /// Sends a follower the entries or the snapshot that it needs.
    pub(super) fn replicate(&mut self, leader: usize, follower: usize) {
        let disk = &self.disks[leader];
        let term = self.disks[leader].term;
        let led = &self.replicas[follower];
        let own = &self.replicas[leader];
        if own.matched[follower] == disk.last() && led.commit >= own.commit {
            return;
        }
        let message = match disk.common_with(&self.disks[follower]) {
            Some(after) => {
                let commit = self.replicas[leader].commit;
                let entries = disk.entries_after(after);
                let after = (after, disk.term_at(after).unwrap_or_default());
                Message::Append { from: leader, term, after, entries, commit }
            }
            None => {
                let Some(snapshot) = disk.snapshot.clone() else { return };
                Message::Snapshot { from: leader, term, snapshot }
            }
        };
        self.send(leader, follower, message);
    }

    fn append(&mut self, node: usize, entries: &[Rc<Entry>]) {
        let removed = self.disks[node].append(entries);
        if let Some(removed) = removed {
            self.count(Seen::EntriesOverwritten);
            let settled = self.committed.get(removed.index as usize - 1);
            if settled.is_some_and(|settled| Rc::ptr_eq(settled, &removed)) {
                self.outputs.push(Output::Vanished(removed));
            }
        }
    }

    fn install(&mut self, node: usize, snapshot: Snapshot) {
        let replica = &mut self.replicas[node];
        if snapshot.index <= replica.applied {
            return;
        }
        replica.commit = replica.commit.max(snapshot.index);
        replica.to_restore = Some(snapshot.clone());
        self.disks[node].install(snapshot);
        self.outputs.push(Output::Apply { node });
    }

    /// Advances the leader's commit index to what a majority has. Only an entry of the leader's own term commits those
    /// before it (Raft section 5.4.2).
    fn update_commit_index(&mut self, leader: usize) {
        let disk = &self.disks[leader];
        self.replicas[leader].matched[leader] = disk.last();
        let matched = self.replicas[leader].matched.iter().enumerate();
        let mut indices: Vec<_> =
            matched.filter(|(node, _)| self.votes(*node)).map(|(_, upto)| *upto).collect();
        indices.sort_unstable();
        let replicated = indices[indices.len() - self.majority()];
        if disk.entry(replicated).is_some_and(|entry| entry.term == disk.term) {
            self.note_committed(leader, replicated);
            if self.replicas[leader].commit < replicated {
                self.advance(leader, replicated);
                self.replicate_to_all(leader);
            }
        }
        if self.settings.commits_early {
            self.advance(leader, self.disks[leader].last());
        }
    }

    /// Commits the entries of the leader's term that a follower has just stored, if the two are a majority. The leader learns of
    /// that later, or never.
    fn commit_at_follower(&mut self, leader: usize, follower: usize, upto: u64) {
        let is_at_both = self.disks[leader].term_at(upto) == Some(self.disks[follower].term);
        if is_at_both && self.majority() == 2 && self.votes(leader) && self.votes(follower) {
            self.note_committed(follower, upto);
            self.advance(follower, upto);
        }
    }

    /// Records that the log of `node` is committed up to this index.
    fn note_committed(&mut self, node: usize, upto: u64) {
        for index in self.committed() + 1..=upto {
            let entry = self.disks[node].entry(index).expect("a node keeps all uncommitted entries").clone();
            self.committed.push(entry.clone());
            self.outputs.push(Output::Committed(entry));
        }
    }

    fn advance(&mut self, node: usize, commit: u64) {
        let replica = &mut self.replicas[node];
        if commit > replica.commit {
            replica.commit = commit;
            self.outputs.push(Output::Apply { node });
        }
    }
}
