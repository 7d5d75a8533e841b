//! Calls of desk phones through the dispatchers, and the upstream that answers them.
//!
//! The messages of a call are never lost. Managers learn of it only by the reports of the dispatchers, which must survive all
//! faults behind these: in the end the lamps show exactly the calls that last.

use std::collections::BTreeMap;

use bytes::Bytes;

use proxy::local_addresses::Flow;
use sip::{Message, Method, Name, RequestWriter, ResponseWriter, Transport};

use crate::invariants::{Check, Rule};
use crate::names::{Address, DISPATCHERS, DOMAIN, UPSTREAM};
use crate::world::World;

/// The calls that last, by Call-ID, with the phone.
#[derive(Default)]
pub struct Calls(BTreeMap<String, usize>);

/// What a desk phone sends. Phones and calls are numbers.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    Register { phone: usize, dispatcher: usize },
    Invite { phone: usize, call: u64 },
    Bye { phone: usize, call: u64 },
}

const USERS: [&str; 2] = ["alice", "bob"];
/// The upstream answers a call within this time in ms.
const ANSWERED: u64 = 1_500;

impl World {
    /// Plans the calls of a run. Some last until its end.
    pub fn plan_calls(&mut self) {
        for phone in 0..USERS.len() {
            for dispatcher in 0..DISPATCHERS {
                self.at(1_000, move |world| world.send_call_step(Step::Register { phone, dispatcher }));
            }
            for call in 0..self.rng.between(1, 3) {
                let at = self.any_time_of_faults();
                self.at(at, move |world| world.send_call_step(Step::Invite { phone, call }));
                if self.rng.percent(70) {
                    let end = at + ANSWERED + self.rng.between(1, 4_000);
                    self.at(end, move |world| world.send_call_step(Step::Bye { phone, call }));
                }
            }
        }
    }

    /// Sends the message of a desk phone. Requests within a call may pass another dispatcher than the first one.
    pub fn send_call_step(&mut self, step: Step) {
        let (phone, call, method, dispatcher) = match step {
            Step::Register { phone, dispatcher } => (phone, dispatcher as u64, "REGISTER", dispatcher),
            Step::Invite { phone, call } => (phone, call, "INVITE", self.rng.index(DISPATCHERS)),
            Step::Bye { phone, call } => (phone, call, "BYE", self.rng.index(DISPATCHERS)),
        };
        let call_id = format!("{}-{phone}-{call}", if method == "REGISTER" { "desk" } else { "call" });
        // A refused call has ended.
        if method == "BYE" && self.presence.calls.0.remove(&call_id).is_none() {
            return;
        }
        self.trace(|| format!("{step:?} at dispatcher {dispatcher}"));
        let flow = flow_of(phone);
        let user = USERS[phone];
        let (target, to) = match method {
            "REGISTER" => ("sip:pbx.test".to_owned(), format!("<sip:{user}@{DOMAIN}>")),
            "INVITE" => (format!("sip:777@{DOMAIN}"), format!("<sip:777@{DOMAIN}>")),
            _ => (format!("sip:777@{UPSTREAM}"), format!("<sip:777@{DOMAIN}>;tag=pbx")),
        };
        let bytes = RequestWriter::new(method, &target)
            .header("Via", format_args!("SIP/2.0/UDP {};rport;branch=z9hG4bK{method}{call_id}", flow.remote))
            .header("Max-Forwards", 70)
            .header("From", format_args!("<sip:{user}@{DOMAIN}>;tag=desk{call}"))
            .header("To", to)
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("{} {method}", if method == "BYE" { 2 } else { 1 }))
            .header("Contact", format_args!("<sip:{user}@{}>", flow.remote))
            .finish();
        self.dispatcher_receives(dispatcher, flow, bytes);
    }

    /// Answers a request as the upstream.
    pub fn upstream_receives(&mut self, dispatcher: usize, request: &Message) {
        let answers = match request.method() {
            Method::Ack => Vec::new(),
            Method::Invite => {
                let is_taken = self.rng.percent(80);
                if is_taken {
                    let phone = (0..USERS.len())
                        .find(|phone| request.call_id().starts_with(&format!("call-{phone}-")));
                    let phone = phone.expect("only desk phones make calls");
                    self.presence.calls.0.insert(request.call_id().to_owned(), phone);
                }
                let answered = self.rng.between(50, ANSWERED);
                vec![(self.rng.between(1, 50), 180), (answered, if is_taken { 200 } else { 486 })]
            }
            _ => vec![(1, 200)],
        };
        for (after, status) in answers {
            let contact = request.text(Name::Contact).map(|contact| format!("{contact};expires=600"));
            let answer = ResponseWriter::new(request, status).to_tag("pbx");
            let answer = answer.header("Contact", contact.unwrap_or_default()).finish();
            let flow = Flow { remote: UPSTREAM, ..flow_of(0) };
            self.at(self.now + after, move |world| world.dispatcher_receives(dispatcher, flow, answer));
        }
    }

    /// Checks that the log has exactly the calls that last.
    pub fn check_calls_are_shown(&self) -> Check {
        for (phone, user) in USERS.iter().enumerate() {
            let last = self.presence.calls.0.values().filter(|of| **of == phone).count();
            let key = Address::Main(phone).key();
            let state = self.groups[self.topology.group_of(&key)].committed.shard().presentity(&key);
            let shown: Vec<_> = state.into_iter().flat_map(|state| state.sources.values()).collect();
            let is_confirmed =
                |document: &Bytes| String::from_utf8_lossy(document).contains("<state>confirmed</state>");
            if shown.len() != last || !shown.iter().all(|source| is_confirmed(&source.document)) {
                return Rule::LampIsTrue
                    .broken("a lamp does not show the calls", format!("{user}: {last} last, {shown:?}"));
            }
        }
        Ok(())
    }
}

fn flow_of(phone: usize) -> Flow {
    let remote = ([198, 51, 100, 200 + phone as u8], 5062).into();
    Flow { transport: Transport::Udp, listener: 0, remote, connection: 0 }
}
