//! The model of the router's shell: polls the product's router of each manager, and carries its streams over the network.

use placement::GroupId;
use presence_agent::driver::Input;
use router::{Router, RouterEvent, RouterOutput, RouterWakeup, StreamId, UnexpectedInput};
use sip::Instant;

use super::replica::Place;
use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::names::{group_id, group_number, node_number, parse};
use crate::network::{Host, Running};
use crate::world::World;

/// A stream between two managers. Both ends have this value, each under its own [`StreamId`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Stream {
    caller: usize,
    replica: usize,
    /// The incarnation of the caller, and its id of the stream.
    name: (u64, StreamId),
}

impl World {
    /// Calls the router of a manager, and performs its outputs. Agents and streams poll a moment later, as their tasks do.
    pub fn with_router<T>(&mut self, node: usize, call: impl FnOnce(&mut Router, Instant) -> T) -> T {
        let manager = &mut self.managers[node];
        let result = call(&mut manager.router, Instant(self.now - manager.started_at));
        while let Some(wakeup) = self.managers[node].router.poll_wakeup() {
            if self.managers[node].wakeups.insert(wakeup) {
                let delay = self.rng.between(0, 2);
                self.at_manager(node, delay, move |world| world.wake(node, wakeup));
            }
        }
        while let Some(output) = self.managers[node].router.poll_output() {
            self.perform_router(node, output);
        }
        result
    }

    pub fn tick_router(&mut self, node: usize) {
        let leases: Vec<_> = self.groups.iter().map(|group| group.log.lease(node) > self.now).collect();
        self.with_router(node, |router, now| router.handle_tick(now, |group| leases[group_number(group)]));
        if self.is_faulty() && !self.managers[node].streams.is_empty() && self.rng.percent(1) {
            let id = self.pick(&Vec::from_iter(self.managers[node].streams.keys().copied()));
            self.close_stream(node, id);
            self.with_router(node, |router, now| router.handle_closed(id, now));
        }
    }

    /// Closes a stream at one end. The messages on their way to this end are lost.
    pub fn close_stream(&mut self, node: usize, id: StreamId) {
        if let Some(stream) = self.managers[node].streams.remove(&id) {
            self.seen.count(Seen::StreamBroke);
            self.trace(|| format!("node {node} closes {stream:?}"));
            self.send_over(stream, node, World::handle_stream_end);
        }
    }

    fn wake(&mut self, node: usize, wakeup: RouterWakeup) {
        self.managers[node].wakeups.remove(&wakeup);
        match wakeup {
            RouterWakeup::Routes => self.follow_routes(node),
            RouterWakeup::Agent(group) => self.poll_agent(Place { node, group: group_number(group) }),
            RouterWakeup::Stream(id) => self.poll_stream(node, id),
        }
    }

    fn poll_agent(&mut self, place: Place) {
        if self.replica(place).is_none() {
            return;
        }
        for input in self.with_router(place.node, |router, _| router.poll_agent(group_id(place.group))) {
            self.seen.count(Seen::GroupMessage);
            self.trace(|| format!("{place:?} receives {:.400}", format!("{input:?}")));
            self.handle_input(place, Input::Router(input));
        }
    }

    fn poll_stream(&mut self, node: usize, id: StreamId) {
        let Some(&stream) = self.managers[node].streams.get(&id) else { return };
        self.seen.count(Seen::StreamMessage);
        if node == stream.caller {
            for message in self.with_router(node, |router, now| router.poll_to_replica(id, now)) {
                self.send_over(stream, node, |world, peer, id| {
                    world.with_router(peer, |router, now| router.handle_to_replica(id, message, now));
                });
            }
        } else {
            for message in self.with_router(node, |router, _| router.poll_from_replica(id)) {
                self.send_over(stream, node, |world, peer, id| {
                    world.with_router(peer, |router, now| router.handle_from_replica(id, message, now));
                });
            }
        }
    }

    fn perform_router(&mut self, node: usize, output: RouterOutput) {
        match output {
            RouterOutput::Connect { stream, node: replica, group } => {
                self.connect(node, stream, node_number(replica), group)
            }
            RouterOutput::Close(id, _) => self.close_stream(node, id),
            RouterOutput::Respond { link, bytes } => self.send_to_dispatcher(node, link, parse(bytes)),
            RouterOutput::Answer(number, result) => self.handle_answer(node, number, result),
            RouterOutput::Event(RouterEvent::Passed(_)) => self.seen.count(Seen::RequestRouted),
            RouterOutput::Event(RouterEvent::Unreachable(_)) => self.seen.count(Seen::GroupUnreachable),
            RouterOutput::Event(RouterEvent::Full(bound)) => {
                self.violated(Rule::BelowLimits, format!("the router of node {node} reaches {bound:?}"));
            }
            RouterOutput::Event(RouterEvent::Dropped(UnexpectedInput::OutOfPlace)) => {
                self.violated(
                    Rule::InOrder,
                    format!("the router of node {node} gets a message out of place"),
                );
            }
            RouterOutput::Event(event) => {
                self.trace(|| format!("the router of node {node} reports {event:?}"))
            }
            // The pages and the history on disk are not simulated.
            RouterOutput::Changed(..) | RouterOutput::History(_) => {}
        }
    }

    fn connect(&mut self, caller: usize, id: StreamId, replica: usize, group: GroupId) {
        let stream = Stream { caller, replica, name: (self.managers[caller].incarnation, id) };
        self.managers[caller].streams.insert(id, stream);
        if self.network.running[replica] == Running::Dead {
            return self.send_over(stream, replica, World::handle_stream_end);
        }
        self.transmit_to_manager(Host::Manager(caller), replica, move |world| {
            let accepted = world.with_router(replica, |router, now| router.accept(group, now));
            world.trace(|| format!("{stream:?} to group {}: {accepted:?}", group_number(group)));
            match accepted {
                Ok(id) => drop(world.managers[replica].streams.insert(id, stream)),
                Err(_) => world.send_over(stream, replica, World::handle_stream_end),
            }
        });
    }

    /// Sends a message to the other end. `arrival` gets that manager and its id of the stream, unless the stream is closed there.
    fn send_over(
        &mut self,
        stream: Stream,
        from: usize,
        arrival: impl FnOnce(&mut World, usize, StreamId) + 'static,
    ) {
        let peer = if from == stream.caller { stream.replica } else { stream.caller };
        self.transmit_to_manager(Host::Manager(from), peer, move |world| {
            if let Some((&id, _)) = world.managers[peer].streams.iter().find(|(_, open)| **open == stream) {
                arrival(world, peer, id);
            }
        });
    }

    fn handle_stream_end(&mut self, node: usize, id: StreamId) {
        self.managers[node].streams.remove(&id);
        self.with_router(node, |router, now| router.handle_closed(id, now));
    }
}
