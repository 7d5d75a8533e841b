//! A manager as a process: it starts, pauses and is killed, has clocks, and passes what it receives to its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use catalogue::Tenancy;
use placement::Topology;
use presence_agent::driver::Input;
use presence_agent::exchange::RoutedRequest;
use presence_agent::{LinkId, ProxyWays};
use router::{Router, RouterLimits, RouterWakeup, SipRoute, StreamId};
use sip::control::FlowReport;
use sip::{Instant, Message};
use verdict::ProcessRegister;

use super::group_log::GroupLog;
use super::operations::Operations;
use super::replica::{Place, Replica};
use super::router::Stream;
use super::topology::TopologyState;
use crate::coverage::Seen;
use crate::names::{self, DISPATCHERS, DOMAIN, STARTED_AT, group_id, group_number, node_id};
use crate::network::{Host, Running};
use crate::shape::Workload;
use crate::world::{Event, World};

/// What is lost when the process is killed.
pub struct Manager {
    /// 0 before the first start.
    pub incarnation: u64,
    pub started_at: u64,
    /// How far the time that it takes for the time of the majority is ahead, in ms. Larger values make steps of the log time.
    skew: u64,
    /// How far the clock of its host is ahead, in ms. A kill does not change that clock.
    pub clock_error: i64,
    /// It has compared its clock with a majority since its start.
    has_compared_clocks: bool,
    pub processes: ProcessRegister,
    pub pinged_by: [bool; DISPATCHERS],
    /// By group.
    pub replicas: BTreeMap<usize, Replica>,
    /// The inputs that wait until this manager has opened a replica.
    pub unopened: BTreeMap<usize, Vec<Input>>,
    /// As it has last read the topology.
    pub topology: Arc<Topology>,
    pub router: Router,
    /// The wake-ups of the router that are among the events.
    pub wakeups: BTreeSet<RouterWakeup>,
    pub streams: BTreeMap<StreamId, Stream>,
    pub operations: Operations,
    /// The catalogue of its own replica.
    pub catalogue: Tenancy,
    /// The dispatchers that it reaches.
    pub dispatchers: BTreeMap<SocketAddr, LinkId>,
    pub ways: ProxyWays,
    /// Its agents have not got `ways` yet.
    pub has_new_ways: bool,
    /// Until then the commands that it sends to a leader hang in their connections.
    pub stalled_until: u64,
    /// What has arrived during a pause.
    inbox: Vec<Event>,
}

impl Manager {
    pub fn new(node: usize, topology: &TopologyState) -> Manager {
        Manager {
            incarnation: 0,
            started_at: 0,
            skew: 0,
            clock_error: 0,
            has_compared_clocks: false,
            processes: ProcessRegister::default(),
            pinged_by: Default::default(),
            replicas: BTreeMap::new(),
            unopened: BTreeMap::new(),
            topology: topology.published.clone(),
            router: Router::new(
                node_id(node),
                topology.published.clone(),
                RouterLimits::default(),
                Instant(0),
            ),
            wakeups: BTreeSet::new(),
            streams: BTreeMap::new(),
            dispatchers: BTreeMap::new(),
            ways: ProxyWays::default(),
            has_new_ways: false,
            operations: Operations::default(),
            catalogue: Tenancy::default(),
            stalled_until: 0,
            inbox: Vec::new(),
        }
    }

    /// Returns its Unix time in ms.
    pub fn wall(&self, now: u64) -> u64 {
        STARTED_AT + now + self.skew
    }

    /// Returns the Unix time in ms that its agents get. A wrong clock counts until it is compared, and never stamps an entry.
    pub fn wall_of_agents(&self, now: u64) -> u64 {
        let error = if self.has_compared_clocks { 0 } else { self.clock_error };
        self.wall(now).saturating_add_signed(error)
    }

    /// Returns the group whose agent gets a message of a dispatcher, or for which the router gets the message.
    pub fn destination(&self, message: &Message) -> Option<SipRoute> {
        self.router.routes().destination(message, &[DOMAIN.into()], "")
    }
}

impl World {
    pub fn start(&mut self, node: usize) {
        if self.network.running[node] != Running::Dead || !self.topology.members.contains(&node) {
            return;
        }
        match &mut self.cluster {
            Some(cluster) => cluster.wake(node),
            None => self.start_manager(node),
        }
    }

    /// Starts the router and the agents of a manager whose logs are open.
    pub fn start_manager(&mut self, node: usize) {
        // Deadlines of writes are in the time of the run, which stands for that of the system group and makes no steps.
        let is_clock_wrong = self.shape.workload == Workload::Presence && self.rng.percent(20);
        self.managers[node] = Manager {
            incarnation: self.managers[node].incarnation + 1,
            started_at: self.now,
            clock_error: self.managers[node].clock_error,
            skew: self.rng.between(0, if is_clock_wrong { 20_000 } else { 300 }),
            ..Manager::new(node, &self.topology)
        };
        self.network.running[node] = Running::Yes;
        self.network.speeds[node] = Default::default();
        for place in self.missing_replicas(node) {
            self.open_replica(place);
        }
        self.reconnect_billing(node);
    }

    pub fn kill(&mut self, node: usize) {
        // A real node may be in the middle of its start.
        if let Some(cluster) = &mut self.cluster {
            cluster.kill(node, self.now);
        }
        if self.network.running[node] == Running::Dead {
            return;
        }
        self.seen.count(Seen::Killed);
        self.network.running[node] = Running::Dead;
        self.managers[node].replicas.clear();
        self.groups.iter_mut().for_each(|group| group.log.stop(node));
        for dispatcher in 0..DISPATCHERS {
            self.disconnect_manager(dispatcher, node);
        }
        for id in Vec::from_iter(self.managers[node].streams.keys().copied()) {
            self.close_stream(node, id);
        }
        self.api_connection_broke(node);
    }

    pub fn pause(&mut self, node: usize) {
        if self.network.runs(node) {
            self.seen.count(Seen::Paused);
            self.network.running[node] = Running::Paused;
            if let Some(cluster) = &mut self.cluster {
                cluster.pause(node);
            }
        }
    }

    pub fn resume(&mut self, node: usize) {
        if self.network.running[node] == Running::Paused {
            self.network.running[node] = Running::Yes;
            if let Some(cluster) = &mut self.cluster {
                cluster.resume(node, self.now);
            }
            for event in std::mem::take(&mut self.managers[node].inbox) {
                event(self);
            }
        }
    }

    /// Binds an event to the present process of a manager: the event waits during a pause, and is dropped after a kill.
    pub fn in_process<E>(&self, node: usize, event: E) -> impl FnOnce(&mut World) + use<E>
    where
        E: FnOnce(&mut World) + 'static,
    {
        let incarnation = self.managers[node].incarnation;
        move |world| match world.network.running[node] {
            _ if world.managers[node].incarnation != incarnation => {}
            Running::Yes => event(world),
            Running::Paused => world.managers[node].inbox.push(Box::new(event)),
            Running::Dead => {}
        }
    }

    /// Schedules an event in the present process of a manager, after a delay in ms.
    pub fn at_manager(&mut self, node: usize, delay: u64, event: impl FnOnce(&mut World) + 'static) {
        self.after(delay, self.in_process(node, event));
    }

    pub fn transmit_to_manager(
        &mut self,
        from: Host,
        node: usize,
        arrival: impl FnOnce(&mut World) + 'static,
    ) {
        self.transmit(from, Host::Manager(node), self.in_process(node, arrival));
    }

    /// Handles a message of a dispatcher.
    pub fn manager_receives(&mut self, node: usize, link: LinkId, message: Message) {
        if let Some(report) = FlowReport::of(&message, &names::secret().derive("flow")).map(Arc::new) {
            for place in self.places_at(node) {
                self.handle_input(place, Input::Flows(report.clone()));
            }
            return;
        }
        match self.managers[node].destination(&message) {
            Some(SipRoute::Agent(group)) => {
                let input = if message.is_request() {
                    Input::Request { link, message, main: None }
                } else {
                    Input::Response(message)
                };
                self.handle_input(Place { node, group: group_number(group) }, input);
            }
            Some(SipRoute::Router(group)) => {
                let request = RoutedRequest { link, message, main: None };
                self.with_router(node, |router, now| router.request(group, request, now));
            }
            None => self.trace(|| format!("node {node} has no agent for {}", names::summary(&message))),
        }
    }

    /// Returns the replicas that a manager has opened.
    pub fn places_at(&self, node: usize) -> Vec<Place> {
        self.managers[node].replicas.keys().map(|&group| Place { node, group }).collect()
    }

    /// Does what happens every 100 ms.
    pub fn heartbeat(&mut self) {
        self.after(100, World::heartbeat);
        let walls: Vec<_> = self.managers.iter().map(|manager| manager.wall(self.now)).collect();
        for group in 0..self.groups.len() {
            match &mut self.groups[group].log {
                GroupLog::Model(log) => log.heartbeat(&self.network, self.now, &walls),
                GroupLog::Real(log) => log.follow_leader(&self.network, self.now, &mut self.seen),
            }
            self.perform_log(group);
            self.check_takeovers(group);
        }
        self.change_topology();
        self.record_failures();
        self.check_deadlines();
        self.check_site_lamps();
        for node in 0..self.managers.len() {
            if !self.network.runs(node) {
                continue;
            }
            self.follow_cluster(node);
            self.follow_dispatchers(node);
            self.follow_ways(node);
            self.tick_router(node);
            // The managers read the topology at different times.
            if self.rng.percent(30) {
                self.follow_topology(node);
            }
        }
    }

    /// Passes the routes and the topology to the agents, and opens the replicas that a split or a move has brought.
    pub fn follow_routes(&mut self, node: usize) {
        for place in self.places_at(node) {
            let level = self.managers[node].topology.level;
            let is_withdrawn = self.is_withdrawn(place);
            self.call(place, |agent, _| {
                agent.set_level(level);
                agent.set_withdrawn(is_withdrawn);
            });
        }
        for place in self.missing_replicas(node) {
            let writing = self.rng.between(5, 600);
            self.at_manager(node, writing, move |world| {
                if world.missing_replicas(node).contains(&place) {
                    world.open_replica(place);
                }
            });
        }
    }

    pub fn is_withdrawn(&self, Place { node, group }: Place) -> bool {
        let manager = &self.managers[node];
        manager.router.routes().is_withdrawn(&manager.topology, node_id(node), group_id(group))
    }

    /// Compares the clocks, and records which replicas have a lease.
    fn follow_cluster(&mut self, node: usize) {
        let reaches_majority = self.reaches_majority(node);
        let manager = &mut self.managers[node];
        manager.has_compared_clocks |= reaches_majority;
        for (group, replica) in &mut manager.replicas {
            if self.groups[*group].log.lease(node) > self.now {
                manager.has_compared_clocks = true;
                replica.leased_at = self.now;
            }
        }
    }

    fn follow_dispatchers(&mut self, node: usize) {
        let reached: BTreeMap<_, _> = (0..DISPATCHERS)
            .filter(|number| !self.network.is_cut(Host::Manager(node), Host::Dispatcher(*number)))
            .filter_map(|number| Some((names::inner(number), self.dispatchers[number].links[node]?)))
            .collect();
        if reached == self.managers[node].dispatchers {
            return;
        }
        for place in self.places_at(node) {
            self.call(place, |agent, now| agent.handle_dispatchers(reached.clone(), now));
        }
        self.managers[node].dispatchers = reached;
    }

    /// Only the workload of a site has phones behind a proxy.
    fn follow_ways(&mut self, node: usize) {
        if std::mem::take(&mut self.managers[node].has_new_ways) && self.shape.workload == Workload::Site {
            for place in self.places_at(node) {
                let ways = self.managers[node].ways.clone();
                self.call(place, |agent, now| agent.handle_ways(ways, now));
            }
        }
    }

    fn follow_topology(&mut self, node: usize) {
        let topology = self.topology.published.clone();
        if Arc::ptr_eq(&topology, &self.managers[node].topology) || !self.topology.members.contains(&node) {
            return;
        }
        self.managers[node].topology = topology.clone();
        self.with_router(node, |router, now| router.set_topology(topology.clone(), now));
        for place in self.places_at(node) {
            if !topology.holds(node_id(node), group_id(place.group)) {
                self.remove_replica(place);
            }
        }
    }

    /// Returns the replicas that a manager should have by its routes and its topology, and has not opened.
    fn missing_replicas(&self, node: usize) -> Vec<Place> {
        let Manager { router, topology, replicas, .. } = &self.managers[node];
        let own = router.routes().locations.keys().filter(|group| topology.holds(node_id(node), **group));
        let places = own.map(|group| Place { node, group: group_number(*group) });
        // A real node opens the log of a new group in its own time.
        let places = places.filter(|place| self.cluster.is_none() || self.real_replica(*place).is_some());
        places.filter(|place| !replicas.contains_key(&place.group)).collect()
    }
}
