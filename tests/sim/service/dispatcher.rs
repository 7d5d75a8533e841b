//! A dispatcher: the product's proxy, and the model of its sockets and of its connections to the managers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use placement::Topology;
use placement::topology::GroupReplicas;
use presence_agent::LinkId;
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::managers::{ManagerId, Placement, Pong};
use proxy::upstream::servers::{Server, ServerList, Service};
use proxy::{
    AddedUpstream, Path, Proxy, ProxyEvent, ProxySettings, ProxyTimings, Queue, ServerAddress, Unsent,
};
use router::SipRoute;
use sip::remote::RemoteServer;
use sip::{Instant, Message, RequestWriter, Transport};
use verdict::{FailedRequests, ProcessContact, RequestOutcomes, RequestServer};

use super::replica::Place;
use super::topology::TopologyState;
use crate::coverage::{Coverage, Seen};
use crate::names::{self, DISPATCHERS, MAX_NODES, group_number, node_id, node_number, parse};
use crate::network::{Host, Network, Running};
use crate::shape::{Shape, Workload};
use crate::workloads::edge::Edge;
use crate::world::World;

pub struct Dispatcher {
    pub(super) proxy: Proxy,
    pub is_running: bool,
    pub started_at: u64,
    /// The lowest number of a connection since its start.
    pub first_connection: u64,
    pub local: Arc<LocalAddresses>,
    /// The open connection to each manager.
    pub links: [Option<LinkId>; MAX_NODES],
    /// As it has last read the topology.
    topology: Arc<Topology>,
    ping: Message,
    /// The time-out among the events.
    timer_at: u64,
}

/// Collects what the proxy sends during one call.
struct Sockets<'a> {
    dispatcher: usize,
    now: u64,
    links: &'a [Option<LinkId>],
    network: &'a Network,
    seen: &'a mut Coverage,
    sent: Vec<(Receiver, Bytes)>,
}

#[derive(Debug)]
enum Receiver {
    Manager(usize),
    Dispatcher(usize),
    Phone(Flow),
    /// Over a connection that the dispatcher opens.
    Edge(ServerAddress),
    /// The Contact of this phone of the site.
    Contact(usize),
    Upstream,
    Pbx,
}

/// A connection without an answer for this long is closed.
const LINK_TIMEOUT: Duration = Duration::from_secs(5);

impl Dispatcher {
    pub fn new(number: usize, shape: Shape, topology: &TopologyState) -> Dispatcher {
        Dispatcher::with(number, settings(shape), &[(names::LISTENER, ListenerProtocol::UdpAndTcp)], topology)
    }

    pub fn with(
        number: usize,
        settings: ProxySettings,
        listeners: &[(SocketAddr, ListenerProtocol)],
        topology: &TopologyState,
    ) -> Dispatcher {
        let local = LocalAddresses::new(names::inner(number), listeners, &[names::DOMAIN.to_owned()]);
        let local = Arc::new(local);
        let ProxySettings { has_upstream, upstream_registers: vouches, .. } = settings;
        let mut proxy = Proxy::new(settings, local.clone(), &names::secret(), 0);
        if vouches {
            let server = names::UPSTREAM.to_string();
            let entry = AddedUpstream {
                server,
                domains: vec![names::DOMAIN.into()],
                vouches,
                ..AddedUpstream::default()
            };
            assert_eq!(proxy.set_added_upstreams(&[entry], Instant(0)), [Some(0)]);
        }
        if has_upstream || vouches {
            let servers = vec![Server::only(vec![names::UPSTREAM])];
            proxy.set_servers_of(0, ServerList::new(vec![Service { transport: Transport::Udp, servers }]));
        }
        let mut dispatcher = Dispatcher {
            proxy,
            is_running: true,
            started_at: 0,
            first_connection: 1,
            local,
            links: Default::default(),
            topology: Arc::default(),
            ping: ping(number),
            timer_at: u64::MAX,
        };
        dispatcher.follow(topology);
        dispatcher
    }

    pub fn has_address(&self) -> bool {
        self.local.is_present(0)
    }

    /// `wait` is in ms.
    pub fn should_reset(&self, flow: &Flow, wait: u64) -> bool {
        self.proxy.should_reset(flow, Duration::from_millis(wait))
    }

    fn follow(&mut self, topology: &TopologyState) {
        if Arc::ptr_eq(&self.topology, &topology.published) {
            return;
        }
        self.topology = topology.published.clone();
        let Topology { members, slots, replicas: holders, .. } = &*self.topology;
        self.proxy
            .set_managers(members.iter().map(|(node, member)| (member.name.as_str(), ManagerId(node.0))));
        let ranks = |replicas: &GroupReplicas| {
            replicas.voters.iter().map(|node| names::rank(node_number(*node))).collect()
        };
        let holders = holders.iter().map(|(group, replicas)| (*group, ranks(replicas))).collect();
        self.proxy
            .set_placement(self.topology.is_placed().then(|| Placement { slots: slots.clone(), holders }));
    }
}

impl World {
    /// Sends a message of a phone to a dispatcher.
    pub fn phone_sends(&mut self, dispatcher: usize, flow: Flow, bytes: &Bytes) {
        for time in self.network.arrivals_over(&flow, Host::Phones, Host::Dispatcher(dispatcher), self.now) {
            let bytes = bytes.clone();
            self.at(time, move |world| world.dispatcher_receives(dispatcher, flow, bytes));
        }
    }

    /// Sends a keep-alive from the address of a phone.
    pub fn send_keep_alive(&mut self, dispatcher: usize, flow: Flow) {
        self.seen.count(Seen::KeepAlive);
        self.trace(|| format!("{} sends a keep-alive to dispatcher {dispatcher}", flow.remote));
        for time in self.network.arrivals_over(&flow, Host::Phones, Host::Dispatcher(dispatcher), self.now) {
            self.at(time, move |world| {
                if let Some(dispatcher) = world.receiver_of(&flow, dispatcher) {
                    world.with_proxy(dispatcher, |proxy, now, _| proxy.handle_sign_of_life(&flow, now));
                }
            });
        }
    }

    /// Closes the connection of a phone, if the flow has one.
    pub fn close_connection(&mut self, flow: Flow) {
        if let Some(dispatcher) = self.network.disconnect_phone(flow.connection) {
            self.with_proxy(dispatcher, |proxy, now, _| proxy.handle_flow_closed(&flow, now));
        }
    }

    /// Handles a message at the public listener.
    pub fn dispatcher_receives(&mut self, dispatcher: usize, flow: Flow, bytes: Bytes) {
        let Some(dispatcher) = self.receiver_of(&flow, dispatcher) else { return };
        let message = parse(bytes);
        self.with_proxy(dispatcher, |proxy, now, sockets| {
            proxy.handle_phone_message(&message, &flow, now, sockets)
        });
    }

    /// Sends a message of a manager over a connection, unless that is closed.
    pub fn send_to_dispatcher(&mut self, node: usize, link: LinkId, message: Message) {
        let has_link = move |dispatcher: &Dispatcher| dispatcher.links[node] == Some(link);
        let Some(dispatcher) = self.dispatchers.iter().position(has_link) else { return };
        self.network.check_size(Host::Manager(node), Host::Dispatcher(dispatcher), message.bytes().len());
        self.transmit(Host::Manager(node), Host::Dispatcher(dispatcher), move |world| {
            if has_link(&world.dispatchers[dispatcher]) {
                world.handle_manager_message(dispatcher, node, &message);
            }
        });
    }

    pub fn disconnect_manager(&mut self, dispatcher: usize, node: usize) {
        if let Some(link) = self.dispatchers[dispatcher].links[node].take() {
            let manager = &mut self.managers[node];
            manager.has_new_ways |= manager.ways.record_closed(link);
            self.trace(|| format!("dispatcher {dispatcher} loses node {node}"));
            self.network.reset(Host::Dispatcher(dispatcher), Host::Manager(node));
            self.with_proxy(dispatcher, |proxy, now, sockets| {
                proxy.manager_disconnected(manager_id(node), now, sockets)
            });
        }
    }

    /// Leaves a dispatcher no room for further requests, as in a storm, or gives it the usual room.
    pub fn set_window_full(&mut self, dispatcher: usize, is_full: bool) {
        let mut settings = settings(self.shape);
        if is_full {
            settings.limits.window = 0;
        }
        self.with_proxy(dispatcher, |proxy, now, _| drop(proxy.reload(&settings, now)));
    }

    /// Lets the dispatchers ping all managers, and reconnect.
    pub fn ping(&mut self) {
        self.after(250, World::ping);
        for dispatcher in 0..DISPATCHERS {
            if !self.dispatchers[dispatcher].is_running {
                continue;
            }
            for node in 0..self.managers.len() {
                self.ping_manager(dispatcher, node);
            }
            // The dispatchers read the topology at different times.
            if self.rng.percent(50) {
                self.dispatchers[dispatcher].follow(&self.topology);
            }
            self.with_proxy(dispatcher, Proxy::handle_timeout);
            self.follow_readiness(dispatcher);
        }
    }

    /// Returns the dispatcher that gets what a phone sends to `dispatcher`. Datagrams follow the address.
    fn receiver_of(&mut self, flow: &Flow, dispatcher: usize) -> Option<usize> {
        let receiver = if flow.transport.reliable() { dispatcher } else { self.address_holder(dispatcher)? };
        if receiver != dispatcher {
            self.invariants.flows.redirect(flow, dispatcher, receiver);
        }
        Some(receiver)
    }

    fn ping_manager(&mut self, dispatcher: usize, node: usize) {
        let (from, to) = (Host::Dispatcher(dispatcher), Host::Manager(node));
        // A ping is larger than one packet.
        let is_cut = !self.network.connects(from, to) || self.network.max_size(from, to).is_some();
        let Dispatcher { proxy, links, topology, .. } = &mut self.dispatchers[dispatcher];
        if links[node].is_none() {
            if is_cut
                || self.network.running[node] == Running::Dead
                || !topology.members.contains_key(&node_id(node))
            {
                return;
            }
            links[node] = Some(LinkId(self.now * DISPATCHERS as u64 + dispatcher as u64));
            proxy.manager_connected(manager_id(node));
        } else if proxy.last_answer(manager_id(node)).is_some_and(|at| Instant(self.now) - at >= LINK_TIMEOUT)
        {
            return self.disconnect_manager(dispatcher, node);
        }
        if is_cut || !self.network.runs(node) {
            return;
        }
        self.record_ping(dispatcher, node);
        let manager = &self.managers[node];
        let serves = |group| {
            let agent = manager.replicas.get(&group).map(|replica| &replica.agent);
            agent.is_some_and(|agent| agent.is_serving()) && !self.is_withdrawn(Place { node, group })
        };
        let route = manager.destination(&self.dispatchers[dispatcher].ping);
        let mut leaders = self.groups.iter().map(|group| group.log.established(&self.network));
        let pong = if !matches!(route, Some(SipRoute::Agent(group)) if serves(group_number(group))) {
            Pong::Declines
        } else if leaders.all(|leader| leader.is_some_and(|(leader, _)| leader == node)) {
            Pong::Leads
        } else {
            Pong::Serves
        };
        self.with_proxy(dispatcher, |proxy, now, sockets| {
            proxy.manager_answered(manager_id(node), pong, now, sockets)
        });
    }

    fn record_ping(&mut self, dispatcher: usize, node: usize) {
        let listeners = self.dispatchers[dispatcher].local.udp_listeners();
        let ways = self.dispatchers[dispatcher].proxy.ways(self.dispatchers[dispatcher].first_connection);
        let is_leaving = self.edge.leaving.contains(&dispatcher);
        let contact = ProcessContact {
            is_leaving,
            configured_listeners: ways.listeners.iter().map(SocketAddr::to_string).collect(),
            name: names::inner(dispatcher).to_string(),
            version: names::VERSION.into(),
            listeners: listeners.present.iter().map(SocketAddr::to_string).collect(),
            absent_listeners: listeners.absent.iter().map(SocketAddr::to_string).collect(),
            outcomes: Some(self.outcomes(dispatcher)),
            uptime: Duration::from_millis(self.now - self.dispatchers[dispatcher].started_at),
            ..ProcessContact::default()
        };
        let manager = &mut self.managers[node];
        manager.processes.record(contact, Duration::from_millis(self.now - manager.started_at));
        manager.pinged_by[dispatcher] = true;
        if let Some(link) = self.dispatchers[dispatcher].links[node] {
            let address = names::inner(dispatcher);
            manager.has_new_ways |=
                manager.ways.record_ping(address, link, ways, is_leaving, Instant(self.now));
        }
    }

    /// Returns the failures at the managers. The workloads stop their PBXs without a fault, so those failures are left out.
    fn outcomes(&self, dispatcher: usize) -> RequestOutcomes {
        let servers = self.dispatchers[dispatcher].proxy.failures(Instant(self.now)).into_iter();
        let failures = servers.filter(|failed| failed.upstream.is_none()).map(|failed| FailedRequests {
            server: RequestServer::Managers,
            domain: None,
            requests: failed.total.requests,
            seconds: failed.total.seconds,
            is_silent: false,
        });
        RequestOutcomes { failures: failures.collect(), is_incomplete: false }
    }

    fn handle_manager_message(&mut self, dispatcher: usize, node: usize, message: &Message) {
        if message.status() == Some(503) {
            self.seen.count(Seen::RequestRefusedByNode);
        }
        self.phones.count_refusal(message);
        self.with_proxy(dispatcher, |proxy, now, sockets| {
            let manager = names::manager(node);
            if !message.is_request() {
                proxy.handle_manager_response(message, Some(manager_id(node)), now, sockets);
            } else if let Err(refusal) = proxy.handle_manager_request(message, manager.ip(), now, sockets)
                && let Some(response) = refusal.response(message)
            {
                sockets.respond_to_manager(manager, response);
            }
        });
    }

    /// Calls a proxy, and sends its messages.
    pub fn with_proxy(
        &mut self,
        dispatcher: usize,
        call: impl FnOnce(&mut Proxy, Instant, &mut dyn proxy::Network),
    ) {
        if !self.dispatchers[dispatcher].is_running {
            return;
        }
        let Dispatcher { proxy, links, .. } = &mut self.dispatchers[dispatcher];
        let mut sockets = Sockets {
            dispatcher,
            now: self.now,
            links,
            network: &self.network,
            seen: &mut self.seen,
            sent: Vec::new(),
        };
        call(proxy, Instant(self.now), &mut sockets);
        for (receiver, bytes) in sockets.sent {
            self.dispatcher_sends(dispatcher, receiver, parse(bytes));
        }
        self.set_dispatcher_timer(dispatcher);
    }

    fn set_dispatcher_timer(&mut self, dispatcher: usize) {
        let Dispatcher { proxy, timer_at, .. } = &mut self.dispatchers[dispatcher];
        if let Some(Instant(due)) = proxy.poll_timeout()
            && std::mem::replace(timer_at, due) != due
        {
            self.at(due, move |world| {
                if world.dispatchers[dispatcher].timer_at == due {
                    world.with_proxy(dispatcher, Proxy::handle_timeout);
                }
            });
        }
    }

    fn dispatcher_sends(&mut self, dispatcher: usize, receiver: Receiver, message: Message) {
        self.trace(|| format!("dispatcher {dispatcher} sends {} to {receiver:?}", names::summary(&message)));
        let from = Host::Dispatcher(dispatcher);
        match receiver {
            Receiver::Manager(node) => {
                let Some(link) = self.dispatchers[dispatcher].links[node] else { return };
                self.phones.count_copy(&message);
                self.network.check_size(from, Host::Manager(node), message.bytes().len());
                self.transmit_to_manager(from, node, move |world| {
                    world.manager_receives(node, link, message)
                });
            }
            Receiver::Dispatcher(other) => self.transmit(from, Host::Dispatcher(other), move |world| {
                world.with_proxy(other, |proxy, now, sockets| {
                    let handled =
                        proxy.handle_manager_request(&message, names::inner(dispatcher).ip(), now, sockets);
                    handled.expect("a proxy refuses no envelope");
                });
            }),
            Receiver::Edge(target) => self.connect_to_edge(dispatcher, target, message),
            Receiver::Phone(flow) if self.options.edge_case.is_some() => {
                self.send_to_edge(dispatcher, flow, message)
            }
            Receiver::Phone(flow) if self.shape.workload == Workload::Site => {
                self.send_to_site(dispatcher, flow, message)
            }
            Receiver::Phone(flow) => {
                self.check_refusal(&message);
                if !self.network.is_open(&flow, dispatcher) || !self.dispatchers[dispatcher].has_address() {
                    return;
                }
                for time in self.network.arrivals_over(&flow, from, Host::Phones, self.now) {
                    let message = message.clone();
                    self.at(time, move |world| world.phone_receives(flow, message));
                }
            }
            Receiver::Contact(number) => self.send_to_contact(dispatcher, number, message),
            Receiver::Upstream if self.shape.workload == Workload::Vouching => {
                self.registrar_receives(dispatcher, &message)
            }
            Receiver::Upstream => self.upstream_receives(dispatcher, &message),
            Receiver::Pbx => self.send_to_pbx(dispatcher, message),
        }
    }
}

impl proxy::Network for Sockets<'_> {
    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent> {
        if !self.network.is_open(to, self.dispatcher) {
            return Err(Unsent::Gone);
        }
        self.sent.push((Receiver::Phone(*to), request));
        Ok(())
    }

    fn is_open(&self, connection: u64) -> bool {
        self.network.has_connection(connection, self.dispatcher)
    }

    fn is_busy(&self, connection: &Flow) -> bool {
        self.network.is_busy(connection, self.now)
    }

    fn request_phone_over_tcp(&mut self, address: SocketAddr, request: Bytes) -> Result<(), Unsent> {
        if let Some(&number) = self.network.listening_phones.get(&address) {
            self.sent.push((Receiver::Contact(number), request));
            return Ok(());
        }
        if !Edge::may_have(address) {
            return Err(Unsent::Gone);
        }
        self.sent.push((Receiver::Edge(ServerAddress { transport: Transport::Tcp, address }), request));
        Ok(())
    }

    fn respond(&mut self, to: &Flow, response: Bytes) {
        let receiver = if to.remote == names::PBX { Receiver::Pbx } else { Receiver::Phone(*to) };
        self.sent.push((receiver, response));
    }

    fn request_manager(&mut self, to: ManagerId, request: Bytes) -> Result<(), Unsent> {
        let node = to.0 as usize - 1;
        self.links[node].ok_or(Unsent::Gone)?;
        self.sent.push((Receiver::Manager(node), request));
        Ok(())
    }

    fn respond_to_manager(&mut self, to: SocketAddr, response: Bytes) {
        if let Some(node) = (0..MAX_NODES).find(|node| names::manager(*node) == to) {
            self.sent.push((Receiver::Manager(node), response));
        }
    }

    fn request_server(&mut self, _: usize, _: ServerAddress, request: Bytes) -> Result<(), Unsent> {
        self.sent.push((Receiver::Upstream, request));
        Ok(())
    }

    fn request_remote(&mut self, _: usize, to: &RemoteServer, request: Bytes) -> Result<(), Unsent> {
        let target = ServerAddress { transport: to.transport, address: to.address };
        let receiver = if Edge::may_have(to.address) { Receiver::Edge(target) } else { Receiver::Pbx };
        self.sent.push((receiver, request));
        Ok(())
    }

    fn send_to_dispatcher(&mut self, to: SocketAddr, envelope: Bytes) -> Result<(), Unsent> {
        let other = (0..DISPATCHERS).find(|number| names::inner(*number) == to).ok_or(Unsent::Gone)?;
        self.sent.push((Receiver::Dispatcher(other), envelope));
        Ok(())
    }

    fn check_port(&mut self, _: SocketAddr, _: &[u8]) -> Option<bool> {
        Some(false)
    }

    fn keep_open(&mut self, _: &Flow) {}

    fn note(&mut self, note: ProxyEvent<'_>) {
        match note {
            ProxyEvent::Retried | ProxyEvent::SentAgain { .. } => {
                self.seen.count(Seen::RequestTriedElsewhere)
            }
            // The proxy reports this event only for a request that all managers have refused.
            ProxyEvent::Responded { status: 503, .. } => self.seen.count(Seen::RequestRefusedByAll),
            ProxyEvent::Full { queue: Queue::Notifies, .. } => self.seen.count(Seen::ConnectionBusy),
            _ => {}
        }
    }
}

pub fn settings(shape: Shape) -> ProxySettings {
    let second = Duration::from_secs(1);
    // Without an upstream the managers get all messages and calls.
    let has_upstream = shape.workload == Workload::Presence;
    let vouches = shape.workload == Workload::Vouching;
    ProxySettings {
        has_upstream,
        observe_calls: has_upstream || vouches || shape.has_phone_models,
        // Otherwise the phones register at the managers, and desk phones at another domain.
        upstream_registers: vouches,
        upstream_path: Path::Never,
        direct_calls: Some(true),
        feature_code: names::FEATURE_CODE.into(),
        trusted_peers: vec![names::TRUSTED.ip().into()],
        keep_alive: if shape.has_balancer { 25 * second } else { Duration::ZERO },
        behind_balancer: shape.has_balancer,
        limits: proxy::ProxyLimits {
            window: 1_000,
            window_bytes: 1 << 20,
            answered: 1_000,
            relayed: 1_000,
            relayed_bytes: 1 << 20,
            relayed_per_source: 1_000,
            relayed_ways: 1_000,
            observed_calls: 1_000,
            observed_phones: 1_000,
            ..proxy::ProxyLimits::default()
        },
        timings: ProxyTimings {
            retry_after: second,
            ringing: 180 * second,
            upstream_probe: second,
            upstream_idle: 30 * second,
            upstream_timeout: 4 * second,
            max_wait_for_upstream: Duration::ZERO,
            ..ProxyTimings::default()
        },
        ..ProxySettings::default()
    }
}

fn manager_id(node: usize) -> ManagerId {
    ManagerId(node as u64 + 1)
}

fn ping(dispatcher: usize) -> Message {
    let request = RequestWriter::new("OPTIONS", "sip:manager")
        .header("Via", format_args!("SIP/2.0/TCP {};branch=z9hG4bKping", names::inner(dispatcher)))
        .header("From", "<sip:dispatcher>;tag=ping")
        .header("To", "<sip:manager>")
        .header("Call-ID", "ping")
        .header("CSeq", "1 OPTIONS");
    parse(request.finish())
}
