//! Passes the events of a real group to its agent, as `Driver::take_event` of the manager does.

use cluster::{CommittedEntry, GroupEvent, SplitReply};
use presence_agent::{Inheritance, Ticket};

use super::RealReplica;
use crate::coverage::Seen;
use crate::service::group_log::GroupLog;
use crate::service::replica::Place;
use crate::world::World;

impl World {
    /// Returns a replica if it is one of the real cluster, and its manager has started.
    pub fn real_replica(&self, place: Place) -> Option<&RealReplica> {
        match &self.groups[place.group].log {
            GroupLog::Model(_) => None,
            GroupLog::Real(log) => log.replica(place.node),
        }
    }

    /// Takes the new events of a replica from its node. The invariants get each entry at once, and the agent at its own pace.
    pub(super) fn receive_events(&mut self, place: Place) {
        while let Some(event) = self.open_group(place).and_then(|replica| replica.events.try_next()) {
            match &event {
                GroupEvent::Committed(entry) => self.receive_entry(place.group, entry, false),
                GroupEvent::Split { entry, .. } => self.receive_entry(place.group, entry, true),
                _ => {}
            }
            self.open_group(place).expect("no check ends a replica").unread.push_back(event);
            self.apply_later(place);
        }
    }

    /// Passes the next entry or snapshot to the agent, and the other events before it.
    pub fn take_events(&mut self, place: Place) {
        while let Some(event) = self.open_group(place).and_then(|replica| replica.unread.pop_front()) {
            match event {
                GroupEvent::Committed(entry) => return self.take_entry(place, entry),
                GroupEvent::Restore { index, chunks } => {
                    let is_start = self.set_applied(place, index) == 0;
                    self.seen.count(if is_start { Seen::Replayed } else { Seen::SnapshotJump });
                    self.trace(|| format!("{place:?} restores {index}"));
                    return self.call(place, |agent, now| agent.restore(chunks, index, now));
                }
                GroupEvent::Failed { ticket } => {
                    self.seen.count(Seen::CommandFailed);
                    self.call(place, |agent, now| agent.handle_failed(Ticket(ticket), now));
                }
                GroupEvent::Lost { ticket } => {
                    self.note_lost(place, ticket);
                    self.call(place, |agent, now| agent.handle_lost(Ticket(ticket), now));
                }
                GroupEvent::Capture(reply) => {
                    self.call(place, |agent, _| reply.send(Box::new(agent.snapshot().chunks())));
                }
                GroupEvent::Leadership { mine, .. } => {
                    let leads_all = mine && self.groups.len() == 1;
                    self.call(place, |agent, _| agent.set_leads(leads_all));
                }
                GroupEvent::Split { entry, reply, .. } => return self.take_split(place, entry, reply),
                GroupEvent::Inherit { index, state } => {
                    self.set_applied(place, index);
                    let inheritance = state.downcast::<Inheritance>().expect("the parent has sent this type");
                    return self.call(place, |agent, now| agent.inherit(*inheritance, now));
                }
            }
        }
    }

    fn open_group(&mut self, place: Place) -> Option<&mut RealReplica> {
        self.groups[place.group].log.real().replica_mut(place.node)
    }

    fn receive_entry(&mut self, group: usize, received: &CommittedEntry, is_split: bool) {
        let log = self.groups[group].log.real();
        match log.record(received, self.now) {
            Some(entry) => {
                self.commit(group, &entry);
                self.check_effective_takeovers(group, &entry);
                if is_split {
                    self.groups[group].log.real().splits.insert(entry.index);
                    self.commit_split(group, &entry);
                }
            }
            None => {
                let result = log.check_same(received);
                self.report_check(result);
            }
        }
    }

    fn take_entry(&mut self, place: Place, entry: CommittedEntry) {
        let index = entry.index;
        self.trace(|| format!("{place:?} applies {index}"));
        self.set_applied(place, index);
        let entry = self.open_group(place).expect("the replica has delivered the entry").entry(entry);
        self.call(place, |agent, now| agent.handle_entry(entry, now));
        self.check_applied(place, index);
    }

    /// The agent is not driven between the entry and the split. The entry may renew its lease, and it would notify for slots that it has lost.
    fn take_split(&mut self, place: Place, entry: CommittedEntry, reply: SplitReply) {
        let index = entry.index;
        self.trace(|| format!("{place:?} splits after {index}"));
        let now = self.clocks(place);
        self.set_applied(place, index);
        let entry = self.open_group(place).expect("the replica has delivered the entry").entry(entry);
        self.replica(place).expect("only an agent takes events").agent.handle_entry(entry, now);
        let (_, inheritance) = self.split_agent(place, index, now).expect("the history has the split");
        let chunks = inheritance.snapshot().chunks();
        reply.send(Box::new(inheritance), Box::new(chunks));
    }

    /// Returns the index from before.
    fn set_applied(&mut self, place: Place, index: u64) -> u64 {
        let replica = self.open_group(place).expect("the replica has delivered the event");
        std::mem::replace(&mut replica.applied, index)
    }
}
