//! The network. Between two hosts there is a link that keeps the order of its messages, and can be slow or cut. Datagrams of phones
//! are also lost, duplicated and reordered.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use progress::leadership::speeds::Speeds;
use proxy::local_addresses::Flow;

use crate::coverage::{Coverage, Seen};
use crate::names::{DISPATCHERS, MAX_NODES};
use crate::rng::Rng;
use crate::world::{Event, World};

pub struct Network {
    pub running: [Running; MAX_NODES],
    pub noise: Noise,
    pub seen: Coverage,
    /// The additional time of a sync at each manager, in ms.
    pub slow_syncs: [u64; MAX_NODES],
    /// What each manager knows from its probes.
    pub speeds: [Speeds; MAX_NODES],
    pub slow_connection: Option<SlowConnection>,
    /// The phones of the site that accept connections, by their addresses.
    pub listening_phones: BTreeMap<SocketAddr, usize>,
    /// By sending and receiving host.
    links: [[Link; HOSTS]; HOSTS],
    /// The dispatcher of each open connection of a phone.
    connections: BTreeMap<u64, usize>,
    last_connection: u64,
    rng: Rng,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Manager(usize),
    Dispatcher(usize),
    ApiServer,
    Billing,
    /// The phones that use TCP.
    Phones,
}

const HOSTS: usize = MAX_NODES + DISPATCHERS + 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Running {
    Yes,
    Paused,
    #[default]
    Dead,
}

/// The small faults that last for the whole time of faults. Shares are in percent.
#[derive(Clone, Copy, Debug, Default)]
pub struct Noise {
    pub datagram_loss: u64,
    pub datagrams_doubled: u64,
    /// The longest additional delay of a datagram, in ms.
    pub datagram_delay: u64,
    pub heartbeat_loss: u64,
    /// The messages between managers that take up to 300 ms.
    pub late_messages: u64,
}

/// The effect of the slow links of a manager.
#[derive(Clone, Copy, Default)]
pub struct Slowness {
    /// The additional time of a message and its answer, in ms.
    pub round_trip: u64,
    /// When all links are fast again.
    pub until: u64,
}

/// A lasting fault in one direction. Unlike the drawn slow links, it also concerns heartbeats and probes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LinkFault {
    Slow {
        delay: u64,
        until: u64,
    },
    Cut,
    /// The sender cannot open a connection, and its open connections are closed.
    NoConnections,
    /// A message with more bytes blocks its connection. Commands for the log always count as larger.
    MaxSize(usize),
}

/// A connection of phones whose messages wait in the queue of their dispatcher.
pub struct SlowConnection {
    number: u64,
    bytes_per_ms: u64,
    /// When the last queued message is written.
    drained_at: u64,
}

/// A dispatcher closes a connection with more queued bytes. Its real limit is larger, and so are real bursts.
const CONNECTION_QUEUE: u64 = 16_384;

/// One direction between two hosts.
#[derive(Default)]
struct Link {
    fault: Option<LinkFault>,
    is_cut: bool,
    /// The additional delay of each message in ms, and the time at which the link is fast again.
    delay: u64,
    slow_until: u64,
    longest_delay: u64,
    last_arrival: u64,
    /// The messages that wait for the end of a cut.
    waiting: Vec<Event>,
}

impl World {
    /// Sends a message over TCP: `arrival` happens at the receiver. A cut link keeps the message until it is healed.
    pub fn transmit(&mut self, from: Host, to: Host, arrival: impl FnOnce(&mut World) + 'static) {
        if self.network.is_cut(from, to) {
            return self.network.link(from, to).waiting.push(Box::new(arrival));
        }
        let time = self.network.arrival(from, to, self.now);
        self.at(time, arrival);
    }

    pub fn heal(&mut self, one: Host, other: Host) {
        for (from, to) in [(one, other), (other, one)] {
            let link = self.network.link(from, to);
            link.is_cut = false;
            for arrival in std::mem::take(&mut link.waiting) {
                self.transmit(from, to, arrival);
            }
        }
    }
}

impl Network {
    pub fn new(rng: Rng) -> Network {
        Network {
            running: Default::default(),
            noise: Noise::default(),
            seen: Coverage::default(),
            slow_syncs: Default::default(),
            speeds: Default::default(),
            slow_connection: None,
            listening_phones: BTreeMap::new(),
            links: Default::default(),
            connections: BTreeMap::new(),
            last_connection: 0,
            rng,
        }
    }

    pub fn runs(&self, node: usize) -> bool {
        self.running[node] == Running::Yes
    }

    pub fn cut(&mut self, one: Host, other: Host) {
        self.link(one, other).is_cut = true;
        self.link(other, one).is_cut = true;
    }

    /// Drops the messages that wait between two hosts, because their connection is closed.
    pub fn reset(&mut self, one: Host, other: Host) {
        for (from, to) in [(one, other), (other, one)] {
            let link = self.link(from, to);
            link.waiting.clear();
            if let Some(LinkFault::MaxSize(_)) = link.fault {
                link.is_cut = false;
            }
        }
    }

    /// Sets the lasting fault of a link. A cut ends only with [`World::heal`].
    pub fn set_fault(&mut self, from: Host, to: Host, fault: Option<LinkFault>) {
        self.link(from, to).fault = fault;
        match fault {
            Some(LinkFault::Slow { delay, until }) => self.slow_down(from, to, delay, until),
            Some(LinkFault::Cut) => self.link(from, to).is_cut = true,
            _ => {}
        }
    }

    /// Blocks a connection if its next message is too large.
    pub fn check_size(&mut self, from: Host, to: Host, size: usize) {
        if self.max_size(from, to).is_some_and(|max| size > max) {
            self.link(from, to).is_cut = true;
        }
    }

    pub fn max_size(&self, from: Host, to: Host) -> Option<usize> {
        match self.links[from.index()][to.index()].fault {
            Some(LinkFault::MaxSize(size)) => Some(size),
            _ => None,
        }
    }

    pub fn opens_connections(&self, from: Host, to: Host) -> bool {
        self.links[from.index()][to.index()].fault != Some(LinkFault::NoConnections)
    }

    /// Returns whether a host can send requests to another host, and gets the answers.
    pub fn connects(&self, from: Host, to: Host) -> bool {
        self.opens_connections(from, to) && !self.is_cut(from, to) && !self.is_cut(to, from)
    }

    /// Returns what lasting faults add to a round trip between two managers, in ms.
    pub fn added_round_trip(&self, one: usize, other: usize) -> u64 {
        let delay = |from: usize, to: usize| match self.links[from][to].fault {
            Some(LinkFault::Slow { delay, .. }) => delay,
            _ => 0,
        };
        delay(one, other) + delay(other, one)
    }

    pub fn is_cut(&self, from: Host, to: Host) -> bool {
        self.links[from.index()][to.index()].is_cut
    }

    pub fn connects_managers(&self, one: usize, other: usize) -> bool {
        self.connects(Host::Manager(one), Host::Manager(other))
    }

    /// Returns whether both managers run and can exchange messages.
    pub fn reaches(&self, one: usize, other: usize) -> bool {
        self.runs(one) && self.runs(other) && self.connects_managers(one, other)
    }

    pub fn slow_down(&mut self, from: Host, to: Host, delay: u64, until: u64) {
        let link = self.link(from, to);
        link.delay = delay;
        link.longest_delay = link.longest_delay.max(delay);
        link.slow_until = link.slow_until.max(until);
    }

    /// Returns upper limits for the links between this manager and the other managers, over the run so far.
    pub fn slowness_at(&self, node: usize) -> Slowness {
        let mut slowness = Slowness::default();
        for (outgoing, from_other) in self.links[node].iter().zip(&self.links).take(MAX_NODES) {
            let incoming = &from_other[node];
            slowness.round_trip = slowness.round_trip.max(outgoing.longest_delay + incoming.longest_delay);
            slowness.until = slowness.until.max(outgoing.slow_until).max(incoming.slow_until);
        }
        slowness
    }

    /// Returns the additional time of a message that is sent over a slow link now, in ms.
    pub fn delay(&self, from: Host, to: Host, now: u64) -> u64 {
        let link = &self.links[from.index()][to.index()];
        link.delay.min(link.slow_until.saturating_sub(now))
    }

    /// Returns when a message arrives that is sent over a link now.
    pub fn arrival(&mut self, from: Host, to: Host, now: u64) -> u64 {
        let is_between_managers = from != to && matches!((from, to), (Host::Manager(_), Host::Manager(_)));
        let is_late = is_between_managers && self.rng.percent(self.noise.late_messages);
        let latency = if is_late { self.rng.between(20, 300) } else { self.rng.between(0, 4) };
        let delay = self.delay(from, to, now);
        let link = self.link(from, to);
        link.last_arrival = link.last_arrival.max(now + delay + latency);
        link.last_arrival
    }

    /// Returns the arrival time of each copy of a message between a phone and a dispatcher.
    pub fn arrivals_over(&mut self, flow: &Flow, from: Host, to: Host, now: u64) -> Vec<u64> {
        if flow.transport.reliable() {
            return vec![self.arrival(from, to, now)];
        }
        if self.rng.percent(self.noise.datagram_loss) {
            self.seen.count(Seen::DatagramLost);
            return Vec::new();
        }
        let mut copies = 1;
        if self.rng.percent(self.noise.datagrams_doubled) {
            self.seen.count(Seen::DatagramDoubled);
            copies = 2;
        }
        (0..copies).map(|_| now + self.rng.between(1, 10 + self.noise.datagram_delay)).collect()
    }

    /// Opens a connection of a phone, and returns its number.
    pub fn connect_phone(&mut self, dispatcher: usize) -> u64 {
        self.last_connection += 1;
        self.connections.insert(self.last_connection, dispatcher);
        self.last_connection
    }

    pub fn next_connection(&self) -> u64 {
        self.last_connection + 1
    }

    /// Returns the dispatcher of the connection, if that was open.
    pub fn disconnect_phone(&mut self, connection: u64) -> Option<usize> {
        self.connections.remove(&connection)
    }

    pub fn disconnect_phones_of(&mut self, dispatcher: usize) {
        self.connections.retain(|_, other| *other != dispatcher);
    }

    /// Returns whether a dispatcher can send over a flow.
    pub fn is_open(&self, flow: &Flow, dispatcher: usize) -> bool {
        flow.connection == 0 || self.has_connection(flow.connection, dispatcher)
    }

    pub fn has_connection(&self, connection: u64, dispatcher: usize) -> bool {
        self.connections.get(&connection) == Some(&dispatcher)
    }

    /// Queues a message of a dispatcher, and returns when it leaves.
    pub fn write(&mut self, flow: &Flow, size: usize, now: u64) -> u64 {
        let Some(slow) = self.slow_connection.as_mut().filter(|slow| slow.number == flow.connection) else {
            return now;
        };
        slow.drained_at = slow.drained_at.max(now) + size as u64 / slow.bytes_per_ms;
        slow.drained_at
    }

    pub fn is_busy(&self, flow: &Flow, now: u64) -> bool {
        self.queued(flow, now) > CONNECTION_QUEUE / 2
    }

    pub fn is_overrun(&self, flow: &Flow, now: u64) -> bool {
        self.queued(flow, now) > CONNECTION_QUEUE
    }

    fn queued(&self, flow: &Flow, now: u64) -> u64 {
        let slow = self.slow_connection.as_ref().filter(|slow| slow.number == flow.connection);
        slow.map_or(0, |slow| slow.drained_at.saturating_sub(now) * slow.bytes_per_ms)
    }

    fn link(&mut self, from: Host, to: Host) -> &mut Link {
        &mut self.links[from.index()][to.index()]
    }
}

impl SlowConnection {
    pub fn new(number: u64, bytes_per_ms: u64) -> SlowConnection {
        SlowConnection { number, bytes_per_ms, drained_at: 0 }
    }
}

impl Host {
    fn index(self) -> usize {
        match self {
            Host::Manager(node) => node,
            Host::Dispatcher(number) => MAX_NODES + number,
            Host::ApiServer => HOSTS - 3,
            Host::Billing => HOSTS - 2,
            Host::Phones => HOSTS - 1,
        }
    }
}

impl Noise {
    pub fn draw(rng: &mut Rng) -> Noise {
        Noise {
            datagram_loss: if rng.percent(20) { 0 } else { rng.between(0, 25) },
            datagrams_doubled: rng.between(0, 15),
            datagram_delay: if rng.percent(30) { rng.between(200, 1_500) } else { rng.between(0, 50) },
            heartbeat_loss: rng.between(0, 25),
            late_messages: rng.between(0, 3),
        }
    }
}
