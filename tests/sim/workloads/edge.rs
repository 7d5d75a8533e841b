//! A trusted proxy at the edge, with one connection to a balancer, and the keys of its phones. [`crate::edge_faults`] take its
//! dispatchers away.
//!
//! No subscription is refreshed and no phone registers, so only the pings of the edge can open a way. Two other trusted proxies are
//! connected too, one with the address of the edge and one with its name, and neither may get a request.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bytes::Bytes;
use presence_agent::auth::BillingDecision;
use proxy::ServerAddress;
use proxy::local_addresses::Flow;
use sip::{Message, Method, Name, RequestWriter, ResponseWriter, Transport};

use crate::edge_faults::{EdgeCase, EdgeSituation};
use crate::invariants::{Rule, Timeline};
use crate::names::{self, DISPATCHERS, DOMAIN, Marker, TRUSTED};
use crate::network::Host;
use crate::world::World;

#[derive(Default)]
pub struct Edge {
    /// Dispatchers can connect to its Record-Route.
    pub accepts_connections: bool,
    /// It knows only the balancer, and answers 481 on the connections that dispatchers have opened.
    pub refuses_strangers: bool,
    /// The dispatcher that the balancer has chosen, and the flow to that dispatcher.
    pub uplink: Option<(usize, Flow)>,
    /// The connections that dispatchers have opened.
    pub accepted: BTreeMap<usize, Flow>,
    /// The dispatchers that the balancer passes over.
    pub unready: BTreeSet<usize>,
    /// The dispatchers that have announced their stop.
    pub leaving: BTreeSet<usize>,
    /// Since when the lamps must follow their colleagues; `None` while the way is closed.
    pub open_since: Option<u64>,
    pub reached: BTreeSet<EdgeSituation>,
    /// The dispatcher through which the keys have subscribed.
    pub first_dispatcher: usize,
    /// The connections of the other proxies, by dispatcher and source address.
    neighbours: BTreeMap<(usize, IpAddr), Flow>,
    /// Key `n` shows colleague `n`.
    keys: Vec<Key>,
    /// The colleague whose note has each marker.
    notes: Vec<usize>,
    ping_every: u64,
}

#[derive(Default)]
struct Key {
    /// Of the last accepted NOTIFY.
    cseq: u32,
    lamp: Option<Marker>,
    /// The colleague's accepted notes, each with the time of its 200.
    notes: Vec<(u64, Marker)>,
    /// The note whose PUBLISH has no response yet.
    publishing: Option<Marker>,
    entity_tag: Option<String>,
}

/// The trusted network of the edge and its neighbours.
pub const EDGE_NETWORK: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
/// The port in its Via and its Record-Route.
const PORT: u16 = 5070;
/// In ms. The groups have their leaders by then.
const STARTS_AT: u64 = 2_500;
const RIGHT_WITHIN: u64 = 2_000;
const PUBLISHER: Flow = Flow { transport: Transport::Udp, listener: 0, remote: TRUSTED, connection: 0 };

impl Edge {
    /// Returns whether an address is in [`EDGE_NETWORK`].
    pub fn may_have(address: SocketAddr) -> bool {
        matches!(address.ip(), IpAddr::V4(ip) if ip.octets()[..3] == EDGE_NETWORK.octets()[..3])
    }

    /// Returns whether a dispatcher has opened this connection.
    fn has_accepted(&self, dispatcher: usize, flow: &Flow) -> bool {
        self.accepted.get(&dispatcher).is_some_and(|open| open.connection == flow.connection)
    }

    fn address(port: u16) -> SocketAddr {
        (EDGE_NETWORK, port).into()
    }

    /// Returns the address in its Via and its Record-Route.
    fn name() -> SocketAddr {
        Edge::address(PORT)
    }
}

impl World {
    pub fn plan_edge(&mut self) {
        let percentile = self.rng.between(0, 99);
        self.edge.accepts_connections = percentile < 50;
        self.edge.refuses_strangers = percentile < 20;
        self.edge.ping_every = self.rng.between(500, 2_500);
        self.edge.keys.resize_with(self.rng.between(3, 8) as usize, Key::default);
        self.billing.decisions.insert(format!("desk@{DOMAIN}"), Timeline::new(BillingDecision::Allow));
        self.at(STARTS_AT, |world| {
            world.ping_from_edge();
            world.edge.first_dispatcher = world.edge.uplink.expect("all dispatchers are ready").0;
            world.connect_neighbours();
            (0..world.edge.keys.len()).for_each(|key| world.subscribe_through_edge(key));
            world.change_edge_lamps();
            world.check_edge_lamps();
        });
    }

    pub fn edge_case(&self) -> EdgeCase {
        self.options.edge_case.expect("only a case of the edge chooses this workload")
    }

    pub fn change_edge_lamps(&mut self) {
        for colleague in 0..self.edge.keys.len() {
            if self.edge.keys[colleague].publishing.is_none() {
                let marker = Marker(self.edge.notes.len());
                self.edge.notes.push(colleague);
                self.edge.keys[colleague].publishing = Some(marker);
                self.publish_note(colleague, marker);
            }
        }
    }

    /// Handles a message that a dispatcher sends over an open flow.
    pub fn send_to_edge(&mut self, dispatcher: usize, flow: Flow, message: Message) {
        if flow == PUBLISHER {
            return self.note_published(&message);
        }
        if self.edge.neighbours.values().any(|neighbour| neighbour.connection == flow.connection) {
            if message.is_request() {
                self.violated(
                    Rule::OnlyProvenFlows,
                    format!("another proxy gets {}", names::summary(&message)),
                );
            }
            return;
        }
        // The datagrams of any other dispatcher do not pass the balancer, and the edge takes none from their own addresses.
        let is_chosen = self.edge.uplink.is_some_and(|(chosen, _)| chosen == dispatcher);
        if !flow.transport.reliable() && self.shape.has_balancer && !is_chosen {
            return;
        }
        for time in self.network.arrivals_over(&flow, Host::Dispatcher(dispatcher), Host::Phones, self.now) {
            let message = message.clone();
            self.at(time, move |world| world.edge_receives(dispatcher, flow, &message));
        }
    }

    /// Handles a request for which a dispatcher needs a connection of its own.
    pub fn connect_to_edge(&mut self, dispatcher: usize, target: ServerAddress, request: Message) {
        if target != (ServerAddress { transport: self.edge_case().transport, address: Edge::name() }) {
            return self.violated(Rule::OnlyProvenFlows, format!("a dispatcher connects to {target:?}"));
        }
        if !self.edge.accepts_connections {
            self.edge.reached.insert(EdgeSituation::ConnectionRefused);
            return self.after(2, move |world| {
                world.with_proxy(dispatcher, |proxy, now, sockets| {
                    proxy.handle_connection_ended(target, Some(vec![request.bytes().clone()]), now, sockets)
                });
            });
        }
        let open = self.edge.accepted.get(&dispatcher).filter(|flow| self.network.is_open(flow, dispatcher));
        let flow = open.copied().unwrap_or_else(|| {
            let connection = self.network.connect_phone(dispatcher);
            self.edge_flow(target.address, connection)
        });
        self.edge.accepted.insert(dispatcher, flow);
        self.send_to_edge(dispatcher, flow, request);
    }

    /// Returns a running dispatcher that the balancer would choose.
    fn ready_dispatcher(&mut self) -> Option<usize> {
        let ready = Vec::from_iter((0..DISPATCHERS).filter(|number| !self.edge.unready.contains(number)));
        (!ready.is_empty()).then(|| self.pick(&ready))
    }

    fn edge_flow(&self, remote: SocketAddr, connection: u64) -> Flow {
        let transport = self.edge_case().transport;
        Flow { transport, listener: usize::from(transport == Transport::Tls), remote, connection }
    }

    /// Pings through the balancer, and connects first if necessary.
    fn ping_from_edge(&mut self) {
        self.after(self.edge.ping_every, World::ping_from_edge);
        if self.edge.uplink.is_none() {
            let Some(dispatcher) = self.ready_dispatcher() else { return };
            let flow = if self.edge_case().transport.reliable() {
                let connection = self.network.connect_phone(dispatcher);
                self.edge_flow(Edge::address(40_000 + connection as u16), connection)
            } else {
                self.edge_flow(Edge::address(PORT), 0)
            };
            self.trace(|| format!("the edge reaches dispatcher {dispatcher}"));
            self.edge.uplink = Some((dispatcher, flow));
            self.edge.open_since.get_or_insert(self.now);
        }
        let ping = self.request_of_edge("OPTIONS", &format!("sip:{DOMAIN}"), &format!("ping-{}", self.now));
        self.send_from_edge(&ping.finish());
    }

    /// Keeps the other proxies connected to the ready dispatchers.
    fn connect_neighbours(&mut self) {
        let transport = self.edge_case().transport;
        if !transport.reliable() {
            return;
        }
        self.after(1_000, World::connect_neighbours);
        let other_host = Ipv4Addr::from_bits(EDGE_NETWORK.to_bits() + 1);
        for dispatcher in 0..DISPATCHERS {
            for (host, name) in [(EDGE_NETWORK, Edge::address(PORT + 1)), (other_host, Edge::name())] {
                // At the dispatcher that got the SUBSCRIBE, the address alone counts.
                let is_taken_for_edge = host == EDGE_NETWORK && dispatcher == self.edge.first_dispatcher;
                let known = self.edge.neighbours.get(&(dispatcher, host.into()));
                let is_connected = known.is_some_and(|flow| self.network.is_open(flow, dispatcher));
                if is_taken_for_edge || is_connected || self.edge.unready.contains(&dispatcher) {
                    continue;
                }
                let connection = self.network.connect_phone(dispatcher);
                let flow = self.edge_flow((host, 40_000 + connection as u16).into(), connection);
                self.edge.neighbours.insert((dispatcher, host.into()), flow);
                self.edge.reached.insert(EdgeSituation::NeighbourConnected);
                let call_id = format!("neighbour-{connection}");
                let ping = self.request_of_proxy(name, "OPTIONS", &format!("sip:{DOMAIN}"), &call_id);
                self.phone_sends(dispatcher, flow, &ping.finish());
            }
        }
    }

    fn subscribe_through_edge(&mut self, key: usize) {
        let transport = self.edge_case().transport.as_str().to_lowercase();
        let subscribe = self
            .request_of_edge("SUBSCRIBE", &names::colleague(key).uri(), &format!("key-{key}"))
            .header("Record-Route", format_args!("<sip:{};transport={transport};lr>", Edge::name()))
            .header("P-Asserted-Identity", format_args!("<sip:desk@{DOMAIN}>"))
            .header("Contact", format_args!("<sip:desk@{}>", names::phone(key / 3, 0)))
            .header("Event", "presence")
            .header("Expires", 3_600);
        self.send_from_edge(&subscribe.finish());
    }

    fn request_of_edge(&self, method: &str, uri: &str, call_id: &str) -> RequestWriter<'static> {
        self.request_of_proxy(Edge::name(), method, uri, call_id)
    }

    fn request_of_proxy(
        &self,
        name: SocketAddr,
        method: &str,
        uri: &str,
        call_id: &str,
    ) -> RequestWriter<'static> {
        let transport = self.edge_case().transport;
        RequestWriter::new(method, uri)
            .header("Via", format_args!("SIP/2.0/{transport} {name};rport;branch=z9hG4bK{call_id}"))
            .header("Max-Forwards", 69)
            .header("From", format_args!("<sip:desk@{DOMAIN}>;tag=desk"))
            .header("To", format_args!("<{uri}>"))
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("1 {method}"))
    }

    fn send_from_edge(&mut self, bytes: &Bytes) {
        if let Some((dispatcher, flow)) = self.edge.uplink {
            self.phone_sends(dispatcher, flow, bytes);
        }
    }

    fn edge_receives(&mut self, dispatcher: usize, flow: Flow, message: &Message) {
        if !self.network.is_open(&flow, dispatcher) || !self.dispatchers[dispatcher].is_running {
            self.edge.reached.extend(message.is_request().then_some(EdgeSituation::NotifyLost));
            return;
        }
        if !message.is_request() {
            if message.method() == Method::Subscribe && message.status() != Some(200) {
                self.violated(Rule::KeysAreGranted, names::summary(message));
            }
            return;
        }
        let status = if self.edge.refuses_strangers && self.edge.has_accepted(dispatcher, &flow) {
            self.edge.reached.insert(EdgeSituation::StrangerRefused);
            481
        } else if message.method() == Method::Notify {
            self.note_way(dispatcher, &flow);
            self.key_notified(message)
        } else {
            // A proxy refuses a probe for its Max-Forwards.
            self.edge.reached.insert(EdgeSituation::Probed);
            483
        };
        self.phone_sends(dispatcher, flow, &ResponseWriter::new(message, status).finish());
    }

    fn note_way(&mut self, dispatcher: usize, flow: &Flow) {
        let situation = match flow.transport {
            _ if dispatcher == self.edge.first_dispatcher => return,
            _ if self.edge.has_accepted(dispatcher, flow) => EdgeSituation::ConnectedTo,
            Transport::Udp => EdgeSituation::StoodInOverUdp,
            Transport::Tls => EdgeSituation::StoodInOverTls,
            _ => EdgeSituation::StoodInOverTcp,
        };
        self.edge.reached.insert(situation);
    }

    /// Returns the status of the response.
    fn key_notified(&mut self, notify: &Message) -> u16 {
        let routes = Vec::from_iter(notify.values(Name::Route));
        let name = Edge::name().to_string();
        assert_matches!(routes[..], [route] if String::from_utf8_lossy(route).contains(&name),
            "{notify:?}");
        let number: usize = notify.call_id().trim_start_matches("key-").parse().expect("a dialog of a key");
        let cseq = notify.cseq().expect("agents send well-formed NOTIFYs").number;
        let key = &mut self.edge.keys[number];
        if cseq <= key.cseq {
            return if cseq == key.cseq { 200 } else { 500 };
        }
        key.cseq = cseq;
        let shown = Marker::all_in(&notify.body()).last().copied();
        if std::mem::replace(&mut key.lamp, shown) > shown {
            self.violated(Rule::InOrder, format!("a note is out of order: {}", names::summary(notify)));
        }
        200
    }

    /// Sends a PUBLISH until it has its response, each time to a dispatcher that is ready.
    fn publish_note(&mut self, colleague: usize, marker: Marker) {
        if self.edge.keys[colleague].publishing != Some(marker) {
            return;
        }
        self.after(500, move |world| world.publish_note(colleague, marker));
        let Some(dispatcher) = self.ready_dispatcher() else { return };
        let uri = names::colleague(colleague).uri();
        let mut publish = RequestWriter::new("PUBLISH", &uri)
            .header("Via", format_args!("SIP/2.0/UDP {TRUSTED};rport;branch=z9hG4bK{marker}"))
            .header("Max-Forwards", 70)
            .header("From", format_args!("<{uri}>;tag=desk"))
            .header("P-Asserted-Identity", format_args!("<{uri}>"))
            .header("To", format_args!("<{uri}>"))
            .header("Call-ID", marker)
            .header("CSeq", "1 PUBLISH")
            .header("Event", "presence")
            .header("Expires", 3_600);
        if let Some(tag) = &self.edge.keys[colleague].entity_tag {
            publish = publish.header("SIP-If-Match", tag);
        }
        let document = format!(
            "<?xml version=\"1.0\"?><presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"{uri}\">\
             <tuple id=\"t\"><status><basic>open</basic></status><note>{marker}</note></tuple></presence>"
        );
        self.phone_sends(
            dispatcher,
            PUBLISHER,
            &publish.body("application/pidf+xml", document.as_bytes()).finish(),
        );
    }

    fn note_published(&mut self, response: &Message) {
        let marker = Marker::all_in(response.call_id().as_bytes())[0];
        let key = &mut self.edge.keys[self.edge.notes[marker.0]];
        // A copy that has waited at a cut-off dispatcher is refused later, if a newer note has followed.
        if key.publishing.take_if(|publishing| *publishing == marker).is_some() {
            assert_eq!(response.status(), Some(200), "a healthy cluster refuses {response:?}");
            key.entity_tag = response.text(Name::SipEtag).map(str::to_owned);
            key.notes.push((self.now, marker));
        }
    }

    /// Checks ten times a second that each lamp is right 2 s after its change, or after the way to the edge has opened.
    fn check_edge_lamps(&mut self) {
        self.after(100, World::check_edge_lamps);
        let now = self.now;
        let is_overdue = move |since: u64| since + RIGHT_WITHIN < now;
        let Some(open_since) = self.edge.open_since.filter(|since| is_overdue(*since)) else { return };
        let outdated = self.edge.keys.iter().find_map(|key| {
            let (at, marker) = key.notes.iter().rfind(|(at, _)| is_overdue(*at))?;
            let lamp = key.lamp;
            (lamp < Some(*marker)).then(|| {
                format!(
                    "the edge is reachable since {open_since}, and a key shows {lamp:?} for {marker} of {at}"
                )
            })
        });
        if let Some(detail) = outdated {
            self.violated(Rule::LampIsPrompt, detail);
        }
    }
}
