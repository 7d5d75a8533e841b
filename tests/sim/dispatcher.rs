//! A dispatcher: the proxy core on the simulated network.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::managers::{ManagerId, Pong};
use proxy::upstream::servers::{Server, ServerList, Service};
use proxy::{Note, Path, Proxy, Settings, Target, Timings, Unsent};
use sip::{Instant, Limits, Message, Secret, Transport};

use crate::coverage::{Coverage, Seen};
use crate::network::Network;
use crate::{calls, names};

pub struct Dispatcher {
    number: usize,
    proxy: Proxy,
    members: BTreeSet<usize>,
    /// The address of each node.
    managers: Vec<SocketAddr>,
    /// The timer in the event queue.
    pub timer_at: u64,
    outgoing: Vec<Outgoing>,
    pub seen: Coverage,
}

/// A message, by its receiver.
pub enum Outgoing {
    Node { node: usize, bytes: Bytes },
    Phone { flow: Flow, bytes: Bytes },
    Upstream(Bytes),
}

/// A connection without an answer for this long is closed.
const LINK_SILENCE: Duration = Duration::from_secs(5);

impl Dispatcher {
    pub fn new(
        number: usize,
        inner: SocketAddr,
        listener: SocketAddr,
        domain: &str,
        managers: &[SocketAddr],
        secret: &Secret,
    ) -> Dispatcher {
        let listeners = [(listener, ListenerProtocol::UdpAndTcp)];
        let local = Arc::new(LocalAddresses::new(inner, &listeners, &[domain.to_owned()]));
        let mut proxy = Proxy::new(settings(), local, secret, 0);
        let server = Server::only(vec![calls::address(names::UPSTREAM)]);
        proxy
            .set_servers(ServerList::new(vec![Service { transport: Transport::Udp, servers: vec![server] }]));
        Dispatcher {
            number,
            proxy,
            members: BTreeSet::new(),
            managers: managers.to_vec(),
            timer_at: u64::MAX,
            outgoing: Vec::new(),
            seen: Coverage::default(),
        }
    }

    pub fn set_level(&mut self, level: u32) {
        self.proxy.set_level(level);
    }

    /// Sets the members and the feature level, as read from the directory.
    pub fn follow(&mut self, members: &BTreeSet<usize>, level: u32) {
        self.set_level(level);
        if self.members != *members {
            self.members.clone_from(members);
            let names: Vec<_> = members.iter().map(|node| (names::name(*node), peer(*node))).collect();
            self.proxy.set_managers(names.iter().map(|(name, peer)| (name.as_str(), *peer)));
        }
    }

    /// Returns whether the node is a member, as far as this dispatcher knows.
    pub fn knows(&self, node: usize) -> bool {
        self.members.contains(&node)
    }

    pub fn take_outgoing(&mut self) -> Vec<Outgoing> {
        std::mem::take(&mut self.outgoing)
    }

    pub fn poll_timeout(&self) -> Option<u64> {
        self.proxy.poll_timeout().map(|at| at.0)
    }

    pub fn handle_timeout(&mut self, network: &Network, now: u64) {
        self.with_proxy(network, |proxy, wires| proxy.handle_timeout(Instant(now), wires));
    }

    pub fn connected(&mut self, node: usize) {
        self.proxy.manager_connected(peer(node));
    }

    pub fn lost(&mut self, node: usize, network: &Network, now: u64) {
        self.with_proxy(network, |proxy, wires| {
            proxy.manager_disconnected(peer(node), Instant(now), wires);
        });
    }

    /// A node answered a ping.
    pub fn pong(&mut self, node: usize, pong: Pong, network: &Network, now: u64) {
        self.with_proxy(network, |proxy, wires| {
            proxy.manager_answered(peer(node), pong, Instant(now), wires);
        });
    }

    /// Returns whether the connection had no answer for [`LINK_SILENCE`].
    pub fn is_silent(&self, node: usize, now: u64) -> bool {
        self.proxy.last_answer(peer(node)).is_some_and(|answered| Instant(now) - answered >= LINK_SILENCE)
    }

    pub fn take_from_phone(&mut self, message: &Message, flow: &Flow, network: &Network, now: u64) {
        self.with_proxy(network, |proxy, wires| {
            proxy.handle_phone_message(message, flow, Instant(now), wires);
        });
    }

    /// Handles a message of a node. Returns the answer to a request that cannot be delivered.
    pub fn take_from_node(
        &mut self,
        node: usize,
        message: &Message,
        network: &Network,
        now: u64,
    ) -> Option<Bytes> {
        if message.status() == Some(503) {
            self.seen.count(Seen::RequestRefusedByNode);
        }
        let source = self.managers[node].ip();
        self.with_proxy(network, |proxy, wires| {
            if message.is_request() {
                let sent = proxy.handle_manager_request(message, source, Instant(now), wires);
                return sent.err()?.response(message);
            }
            proxy.handle_manager_response(message, Some(peer(node)), Instant(now), wires);
            None
        })
    }

    fn with_proxy<T>(
        &mut self,
        network: &Network,
        act: impl FnOnce(&mut Proxy, &mut dyn proxy::Network) -> T,
    ) -> T {
        let Dispatcher { number, proxy, managers, outgoing, seen, .. } = self;
        act(proxy, &mut Wires { dispatcher: *number, managers, network, outgoing, seen })
    }
}

/// Collects what the proxy sends.
struct Wires<'a> {
    dispatcher: usize,
    managers: &'a [SocketAddr],
    network: &'a Network,
    outgoing: &'a mut Vec<Outgoing>,
    seen: &'a mut Coverage,
}

impl proxy::Network for Wires<'_> {
    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent> {
        let connection = self.network.connection(to.connection);
        let is_open = to.connection == 0 || connection.is_some_and(|it| it.dispatcher == self.dispatcher);
        if !is_open {
            return Err(Unsent::Gone);
        }
        self.respond(to, request);
        Ok(())
    }

    fn request_phone_over_tcp(&mut self, _: SocketAddr, _: Bytes) -> Result<(), Unsent> {
        Err(Unsent::Gone)
    }

    fn respond(&mut self, to: &Flow, response: Bytes) {
        self.outgoing.push(Outgoing::Phone { flow: *to, bytes: response });
    }

    fn request_manager(&mut self, to: ManagerId, request: Bytes) -> Result<(), Unsent> {
        let node = to.0 as usize - 1;
        self.network.link(self.dispatcher, node).ok_or(Unsent::Gone)?;
        self.outgoing.push(Outgoing::Node { node, bytes: request });
        Ok(())
    }

    fn respond_to_manager(&mut self, to: SocketAddr, response: Bytes) {
        let node = self.managers.iter().position(|manager| *manager == to);
        self.outgoing.extend(node.map(|node| Outgoing::Node { node, bytes: response }));
    }

    fn request_server(&mut self, _: usize, _: Target, request: Bytes) -> Result<(), Unsent> {
        self.outgoing.push(Outgoing::Upstream(request));
        Ok(())
    }

    fn request_remote(
        &mut self,
        listener: usize,
        to: &sip::remote::RemoteServer,
        request: Bytes,
    ) -> Result<(), Unsent> {
        self.request_server(listener, Target { transport: to.transport, address: to.address }, request)
    }

    fn check_port(&mut self, _: SocketAddr, _: &[u8]) -> Option<bool> {
        Some(false)
    }

    fn keep_open(&mut self, _: &Flow) {}

    fn note(&mut self, note: Note<'_>) {
        match note {
            Note::Retried => self.seen.count(Seen::RequestTriedElsewhere),
            // The proxy answers 503 only after all managers did.
            Note::Responded { status: 503, .. } => self.seen.count(Seen::RequestRefusedByAll),
            _ => {}
        }
    }
}

fn settings() -> Settings {
    let second = Duration::from_secs(1);
    Settings {
        has_upstream: true,
        // The phones register at the managers, and desk phones at another domain.
        upstream_registers: false,
        upstream_path: Path::Never,
        keep_alive: Duration::ZERO,
        limits: proxy::Limits {
            inner_message: Limits::default(),
            window: 1_000,
            window_bytes: 1 << 20,
            answered: 1_000,
            relayed: 1_000,
            relayed_bytes: 1 << 20,
            relayed_per_source: 1_000,
            relayed_ways: 1_000,
            observed_calls: 1_000,
            observed_phones: 1_000,
            ..proxy::Limits::default()
        },
        timings: Timings {
            retry_after: second,
            ringing: 180 * second,
            upstream_probe: second,
            upstream_idle: 30 * second,
            upstream_silence: 4 * second,
            upstream_hold: Duration::ZERO,
            ..Timings::default()
        },
        ..Settings::default()
    }
}

fn peer(node: usize) -> ManagerId {
    ManagerId(node as u64 + 1)
}
