//! An office without accounts, whose PBX vouches for its phones. Phones register, move, log out and watch a colleague, and a neighbour of
//! each phone subscribes in its name. `invariants/vouches.rs` judges the result.
//!
//! A phone retransmits nothing; it begins a new request at its next turn.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use proxy::local_addresses::Flow;
use sip::digest;
use sip::{Message, Method, Name, RequestWriter, ResponseWriter, Transport};

use crate::coverage::Seen;
use crate::names::{self, Address, DISPATCHERS, DOMAIN, UPSTREAM, USERS, User};
use crate::world::{ACTIONS, World};

#[derive(Default)]
pub struct Office {
    /// By user.
    pub desks: Vec<Desk>,
    /// The sockets from which the PBX has ever accepted a REGISTER.
    pub accepted: BTreeSet<SocketAddr>,
    /// The last request of each Call-ID.
    pub requests: BTreeMap<String, DeskRequest>,
    /// The last nonce that the service has sent to each socket.
    nonces: BTreeMap<SocketAddr, String>,
}

pub struct Desk {
    pub flow: Flow,
    pub is_on: bool,
    dispatcher: usize,
    moves: u16,
    /// Of the PBX's last challenge.
    nonce: Option<String>,
    /// The CSeq of the last REGISTER that the PBX has accepted.
    accepted_cseq: u32,
}

#[derive(Clone)]
pub struct DeskRequest {
    pub user: User,
    pub flow: Flow,
    pub action: DeskAction,
    /// A manager has found no vouch for the request.
    pub was_unvouched: bool,
    dispatcher: usize,
    cseq: u32,
    nonce: Option<String>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum DeskAction {
    /// With the lifetime in seconds.
    Register(u32),
    Watch,
    /// A SUBSCRIBE of the neighbour.
    Intrude,
}

/// The only realm for which the phones have a password.
const REALM: &str = "the PBX";
/// The first users never move or log out, and their bindings outlast the run.
pub const STEADY_USERS: usize = 2;
/// The lifetime of the other bindings, in seconds.
const SHORT_LIFETIME: u32 = 20;
/// The number of moves that names the port of a neighbour.
const NEIGHBOUR: u16 = 1_000;

impl World {
    pub fn plan_vouching(&mut self) {
        for user in 0..USERS {
            let dispatcher = self.rng.index(DISPATCHERS);
            let flow = self.open_flow(user, 0, dispatcher);
            self.office.desks.push(Desk {
                flow,
                is_on: true,
                dispatcher,
                moves: 0,
                nonce: None,
                accepted_cseq: 0,
            });
            let start = self.rng.between(ACTIONS.start, self.faults.end);
            self.at(start, move |world| world.take_turn(user));
        }
        self.at(ACTIONS.end, World::inspect_vouches);
    }

    pub fn desk_receives(&mut self, flow: Flow, message: &Message) {
        if message.is_request() {
            let of_desk = self.office.desks.iter().find(|desk| desk.flow == flow).map(|desk| desk.dispatcher);
            let is_open = |dispatcher: &usize| self.network.is_open(&flow, *dispatcher);
            if let Some(dispatcher) = of_desk.into_iter().chain(0..DISPATCHERS).find(is_open) {
                self.phone_sends(dispatcher, flow, &ResponseWriter::new(message, 200).finish());
            }
            return;
        }
        let Some(mut request) = self.office.requests.get(message.call_id()).cloned() else { return };
        let Some((realm, nonce)) = digest::issued_nonces(message).next() else { return };
        assert_eq!(realm, REALM, "the phone would ask its user for a password");
        if request.nonce.is_some() || message.cseq().is_ok_and(|cseq| cseq.number != request.cseq) {
            return;
        }
        request.nonce = Some(nonce.to_string());
        if matches!(request.action, DeskAction::Register(_)) {
            self.office.desks[request.user].nonce.clone_from(&request.nonce);
        } else {
            self.office.nonces.insert(flow.remote, nonce.into_owned());
        }
        self.desk_sends(message.call_id().to_owned(), request);
    }

    /// Plays a PBX that keeps one binding for each user, and serves no key.
    pub fn registrar_receives(&mut self, dispatcher: usize, message: &Message) {
        let respond = |status| ResponseWriter::new(message, status).to_tag("pbx");
        let response = match message.method() {
            Method::Subscribe => {
                self.seen.count(Seen::VouchMissing);
                respond(603)
            }
            Method::Register if message.header(Name::Authorization).is_none() => respond(401)
                .header("WWW-Authenticate", format!("Digest realm=\"{REALM}\", nonce=\"{}\"", self.now)),
            Method::Register if !self.accepts_register(message) => respond(500),
            Method::Register if message.text(Name::Expires) != Some("0") => respond(200)
                .header("Contact", message.text(Name::Contact).unwrap_or_default())
                .header("Expires", message.text(Name::Expires).unwrap_or_default()),
            _ => respond(200),
        };
        let response = response.finish();
        let flow = Flow { transport: Transport::Udp, listener: 0, remote: UPSTREAM, connection: 0 };
        self.after(1, move |world| world.dispatcher_receives(dispatcher, flow, response));
    }

    fn accepts_register(&mut self, register: &Message) -> bool {
        let cseq = register.cseq().expect("every message has a CSeq").number;
        let desk = &mut self.office.desks[self.office.requests[register.call_id()].user];
        if cseq < desk.accepted_cseq {
            return false;
        }
        desk.accepted_cseq = cseq;
        let phone = register.vias().filter_map(Result::ok).last().expect("a request has a Via");
        self.office.accepted.insert(phone.source().parse().expect("a phone has an address"));
        true
    }

    fn take_turn(&mut self, user: User) {
        let pause = self.rng.between(1_000, 4_000);
        self.after(pause, move |world| world.take_turn(user));
        if self.now < ACTIONS.end {
            self.change_desk(user);
        }
        let Desk { flow, is_on, dispatcher, .. } = self.office.desks[user];
        if !self.watching_sockets(user).contains(&flow.remote) {
            self.subscribe_desk(user, DeskAction::Watch, flow, dispatcher);
        }
        let lifetime = if user < STEADY_USERS { 3_600 } else { SHORT_LIFETIME };
        let action = DeskAction::Register(if is_on { lifetime } else { 0 });
        let nonce = self.office.desks[user].nonce.clone().filter(|_| self.rng.percent(40));
        let request = DeskRequest { user, flow, action, was_unvouched: false, dispatcher, cseq: 0, nonce };
        // A phone that is switched off may leave its binding to expire.
        if is_on || self.rng.percent(20) {
            let delay = self.rng.between(0, 800);
            self.after(delay, move |world| world.desk_sends(format!("register-{user}"), request));
        }
    }

    fn change_desk(&mut self, user: User) {
        let dispatcher = self.rng.index(DISPATCHERS);
        let desk = &mut self.office.desks[user];
        match self.rng.between(0, 9) {
            0..2 if user >= STEADY_USERS => desk.is_on = !desk.is_on,
            2 if user >= STEADY_USERS => {
                desk.moves += 1;
                desk.dispatcher = dispatcher;
                let moves = desk.moves;
                let flow = desk.flow;
                self.close_connection(flow);
                self.office.desks[user].flow = self.open_flow(user, moves, dispatcher);
            }
            3..6 if !desk.flow.transport.reliable() => desk.dispatcher = dispatcher,
            6..8 if !desk.flow.transport.reliable() => self.forge_source(user, dispatcher),
            6.. => {
                let flow = self.open_flow(user, NEIGHBOUR, dispatcher);
                self.subscribe_desk(user, DeskAction::Intrude, flow, dispatcher);
            }
            _ => {}
        }
    }

    /// Subscribes from the socket of a user's phone, with a nonce that another socket has got.
    fn forge_source(&mut self, user: User, dispatcher: usize) {
        let flow = self.office.desks[user].flow;
        let Some((_, nonce)) = self.office.nonces.iter().find(|(socket, _)| **socket != flow.remote) else {
            return;
        };
        let nonce = Some(nonce.clone());
        self.seen.count(Seen::SourceForged);
        let request = DeskRequest {
            user,
            flow,
            action: DeskAction::Intrude,
            was_unvouched: false,
            dispatcher,
            cseq: 0,
            nonce,
        };
        self.desk_sends(format!("key-{}", self.office.requests.len()), request);
    }

    /// Every second user has a connection.
    fn open_flow(&mut self, user: User, moves: u16, dispatcher: usize) -> Flow {
        let transport = [Transport::Udp, Transport::Tcp][user % 2];
        let connection = if transport.reliable() { self.network.connect_phone(dispatcher) } else { 0 };
        Flow { transport, listener: 0, remote: names::phone(user, moves), connection }
    }

    fn subscribe_desk(&mut self, user: User, action: DeskAction, flow: Flow, dispatcher: usize) {
        let request =
            DeskRequest { user, flow, action, was_unvouched: false, dispatcher, cseq: 0, nonce: None };
        self.desk_sends(format!("key-{}", self.office.requests.len()), request);
    }

    fn desk_sends(&mut self, call_id: String, mut request: DeskRequest) {
        request.cseq = self.office.requests.get(&call_id).map_or(1, |last| last.cseq + 1);
        let DeskRequest { user, flow, dispatcher, cseq, .. } = request;
        let from = Address::Main(user);
        let (method, to, expires) = match request.action {
            DeskAction::Register(lifetime) => ("REGISTER", from, lifetime),
            DeskAction::Watch | DeskAction::Intrude => {
                ("SUBSCRIBE", Address::Main((user + 1) % STEADY_USERS), 3_600)
            }
        };
        let uri = if to == from { format!("sip:{DOMAIN}") } else { to.to_string() };
        let mut writer = RequestWriter::new(method, &uri)
            .header(
                "Via",
                format!(
                    "SIP/2.0/{} {};rport;branch=z9hG4bK{call_id}-{cseq}",
                    flow.transport.as_str(),
                    flow.remote
                ),
            )
            .header("Max-Forwards", 70)
            .header("From", format!("<{from}>;tag=desk"))
            .header("To", format!("<{to}>"))
            .header("Call-ID", &call_id)
            .header("CSeq", format!("{cseq} {method}"))
            .header("Contact", format!("<sip:{}@{}>", from.name(), flow.remote))
            .header("Event", "dialog")
            .header("Expires", expires);
        if let Some(nonce) = &request.nonce {
            let name = from.name();
            let digest = format!(
                "Digest username=\"{name}\", realm=\"{REALM}\", nonce=\"{nonce}\", uri=\"{uri}\", response=\"0\""
            );
            writer = writer.header("Authorization", digest);
        }
        self.phone_sends(dispatcher, flow, &writer.finish());
        self.office.requests.insert(call_id, request);
    }
}
