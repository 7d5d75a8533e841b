//! Groups at different managers. Each replica counts as a manager of its own, so a node is a zone of three. It gets the reports of each other
//! group only through one stream to a replica of that group at any node. Streams break, and lose what was on its way.

use std::collections::BTreeMap;

use placement::GroupId;
use presence_agent::GroupMessage;
use presence_agent::driver::Input;

use crate::agent::{Call, group_id};
use crate::coverage::Seen;
use crate::managers::{Place, Work};
use crate::names::NODES;
use crate::network::Running;
use crate::world::{Event, World};

/// Above the numbers of all groups.
const FIRST_NUMBER: u32 = 1_000;
/// A stream ends if its holder is silent or has no lease for this many ms.
const SILENCE: u64 = 1_000;

#[derive(Default)]
pub struct Relays {
    /// By the number under which the holder knows the follower.
    streams: BTreeMap<GroupId, Stream>,
    opened: u32,
}

#[derive(Clone, Copy)]
struct Stream {
    follower: Place,
    holder: Place,
    incarnations: [u64; 2],
    delay: u64,
    served_at: u64,
}

impl World {
    /// Ends the streams that have failed, and opens the missing ones.
    pub fn follow_groups(&mut self) {
        for (number, stream) in self.relays.streams.clone() {
            let served_at =
                if self.is_served(stream.follower, stream.holder) { self.now } else { stream.served_at };
            let breaks = self.faults.contains(&self.now) && self.rng.percent(1);
            if breaks || self.now > served_at + SILENCE || !self.both_live(&stream) {
                self.seen.count(Seen::StreamBroke);
                self.trace(|| format!("{:?} loses {:?}", stream.follower, stream.holder));
                self.relays.streams.remove(&number);
                self.set_followers(stream.holder, None);
            } else {
                self.relays.streams.insert(number, Stream { served_at, ..stream });
            }
        }
        let groups = self.groups.len();
        for follower in (0..NODES).flat_map(|node| (0..groups).map(move |group| Place { node, group })) {
            for group in (0..groups).filter(|group| *group != follower.group) {
                if self.network.runs(follower.node) && self.stream_of(follower, group).is_none() {
                    let node = self.rng.index(NODES);
                    self.open_stream(follower, Place { node, group });
                }
            }
        }
    }

    /// Sends questions to the holder of the group `to`, or reports to the follower with that number.
    pub fn relay(&mut self, from: Place, to: GroupId, mut message: GroupMessage) {
        let number = match to.0 < FIRST_NUMBER {
            true => self.stream_of(from, to.0 as usize - 1).filter(|_| message.has_questions()),
            false => Some(to),
        };
        let Some((&number, stream)) = number.and_then(|number| self.relays.streams.get_key_value(&number))
        else {
            return;
        };
        let bytes =
            rmp_serde::to_vec_named(&message.take_questions().unwrap_or(message)).expect("it has a form");
        self.after(stream.delay, Event::Relayed(number, bytes));
    }

    pub fn at_stream_end(&mut self, number: GroupId, bytes: &[u8]) {
        let Some(&Stream { follower, holder, incarnations, .. }) = self.relays.streams.get(&number) else {
            return;
        };
        self.seen.count(Seen::Relayed);
        let mut message: GroupMessage = rmp_serde::from_slice(bytes).expect("an agent has written it");
        let is_own = |slot| self.slots.group_of(slot) == group_id(follower.group);
        message.keep_watches_in(is_own);
        let (place, incarnation, message) = match message.has_questions() {
            true => (holder, incarnations[1], message.asked_by(number)),
            false => (follower, incarnations[0], message.part_for(is_own)),
        };
        self.at_replica(place, incarnation, Work::Agent(Call::Input(Input::FromGroup(message))));
    }

    /// A holder accepts a stream when it has caught up with its log.
    fn open_stream(&mut self, follower: Place, holder: Place) {
        let log = &self.groups[holder.group].log;
        let has_caught_up = log.applied(holder.node) >= log.committed();
        if has_caught_up && self.is_served(follower, holder) {
            self.trace(|| format!("{follower:?} follows {holder:?}"));
            self.relays.opened += 1;
            let (number, delay) = (GroupId(FIRST_NUMBER + self.relays.opened), self.rng.between(1, 8));
            let incarnations = [follower, holder].map(|end| self.nodes[end.node].incarnation);
            self.relays
                .streams
                .insert(number, Stream { follower, holder, incarnations, delay, served_at: self.now });
            self.set_followers(holder, Some(number));
        }
    }

    fn set_followers(&mut self, holder: Place, new: Option<GroupId>) {
        let all = self
            .relays
            .streams
            .iter()
            .filter(|(_, stream)| stream.holder == holder && self.both_live(stream));
        let call = Call::Followers(all.map(|(number, _)| *number).collect(), new);
        self.at_replica(holder, self.nodes[holder.node].incarnation, Work::Agent(call));
    }

    fn stream_of(&self, follower: Place, group: usize) -> Option<GroupId> {
        let is_meant = |stream: &Stream| stream.follower == follower && stream.holder.group == group;
        self.relays.streams.iter().find(|(_, stream)| is_meant(stream)).map(|(number, _)| *number)
    }

    fn is_served(&self, follower: Place, holder: Place) -> bool {
        self.network.runs(holder.node)
            && self.network.log_is_open(follower.node, holder.node)
            && self.groups[holder.group].log.lease(holder.node) > self.now
    }

    fn both_live(&self, stream: &Stream) -> bool {
        [stream.follower, stream.holder].into_iter().zip(stream.incarnations).all(|(end, incarnation)| {
            self.nodes[end.node].incarnation == incarnation && self.network.running[end.node] != Running::Dead
        })
    }
}
