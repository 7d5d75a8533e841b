//! The transactions of the users' phones. Each phone has a TCP connection to a dispatcher, through a trusted peer that asserts
//! its identity.

use std::net::SocketAddr;

use bytes::Bytes;
use proxy::local_addresses::Flow;
use sip::{Message, Method, RequestWriter, Transport};

use super::phones::Phones;
use crate::invariants::Answer;
use crate::names::{Address, DISPATCHERS, Marker, TRUSTED, USERS, User};
use crate::world::World;

/// A request of a phone, before it is written.
pub struct Request {
    pub intent: Intent,
    pub user: User,
    pub from: Address,
    pub method: &'static str,
    pub uri: String,
    pub to: String,
    pub call_id: String,
    pub cseq: u32,
    pub headers: Vec<(&'static str, String)>,
    /// With its type.
    pub body: Option<(&'static str, String)>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Intent {
    Register,
    Subscribe,
    /// A feature code, a key or a message.
    Write(Marker),
    Call,
}

pub struct OpenRequest {
    request: Request,
    /// The copies that the dispatcher has sent to managers, and the refusals that it has received.
    copies: usize,
    refusals: usize,
}

/// Timer F in ms (RFC 3261 section 17.1.2.2).
const TIMEOUT: u64 = 32_000;

impl World {
    /// Connects the phones, and draws a time in which they take no messages.
    pub fn plan_phones(&mut self) {
        for user in 0..USERS {
            let remote = SocketAddr::new(TRUSTED.ip(), TRUSTED.port() + user as u16);
            let connection = self.network.connect_phone(user % DISPATCHERS);
            self.phones.flows.push(Flow { transport: Transport::Tcp, listener: 0, remote, connection });
        }
        if self.shape.has_faults && self.rng.percent(35) {
            let (from, until) = self.any_span_of_faults();
            self.at(from, move |world| world.phones.absent_until = until);
        }
    }

    pub fn send_request(&mut self, request: Request) {
        self.trace(|| {
            format!("{} sends {} {} as {}", request.from, request.method, request.uri, request.call_id)
        });
        self.user_sends(request.user, &request.write(self.phones.flows[request.user].remote));
        let name = (request.call_id.clone(), request.cseq);
        self.phones.requests.insert(name.clone(), OpenRequest { request, copies: 0, refusals: 0 });
        self.after(TIMEOUT, move |world| world.end_transaction(&name, None));
    }

    pub fn user_receives(&mut self, user: User, message: &Message) {
        match message.status() {
            None if message.method() == Method::Ack => {}
            None => {
                let response = self.respond_as(user, message);
                let delay =
                    if self.rng.percent(10) { self.rng.between(50, 400) } else { self.rng.between(0, 10) };
                self.after(delay, move |world| world.user_sends(user, &response));
            }
            Some(..200) => {}
            Some(_) => self.end_transaction(&name_of(message), Some(message)),
        }
    }

    fn user_sends(&mut self, user: User, bytes: &Bytes) {
        self.phone_sends(user % DISPATCHERS, self.phones.flows[user], bytes);
    }

    fn end_transaction(&mut self, name: &(String, u32), response: Option<&Message>) {
        let Some(OpenRequest { request, copies, refusals }) = self.phones.requests.remove(name) else {
            return;
        };
        let answer = match response.and_then(Message::status) {
            Some(200..300) => Answer::Stored,
            Some(503) => Answer::NotStored,
            _ if refusals == copies => Answer::NotStored,
            _ => Answer::Open,
        };
        self.request_ended(&request, response.filter(|_| answer == Answer::Stored));
        if let Intent::Write(marker) = request.intent {
            self.write_answered(marker, answer);
        }
    }
}

impl Phones {
    /// Notes a message from a dispatcher to a manager.
    pub fn count_copy(&mut self, message: &Message) {
        if message.is_request()
            && let Some(open) = self.requests.get_mut(&name_of(message))
        {
            open.copies += 1;
        }
    }

    /// Notes a message from a manager to a dispatcher.
    pub fn count_refusal(&mut self, message: &Message) {
        if message.status() >= Some(300)
            && let Some(open) = self.requests.get_mut(&name_of(message))
        {
            open.refusals += 1;
        }
    }
}

impl Request {
    fn write(&self, source: SocketAddr) -> Bytes {
        let Request { user, from, method, call_id, cseq, .. } = self;
        let mut request = RequestWriter::new(method, &self.uri)
            .header("Via", format_args!("SIP/2.0/TCP {source};rport;branch=z9hG4bK{call_id}-{cseq}"))
            .header("Max-Forwards", 70)
            .header("From", format_args!("<{from}>;tag=phone"))
            .header("P-Asserted-Identity", format_args!("<{from}>"))
            .header("To", &self.to)
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("{cseq} {method}"))
            .header("Contact", format_args!("<sip:{user}@{source};transport=tcp>"));
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        if let Some((content_type, body)) = &self.body {
            request = request.body(content_type, body.as_bytes());
        }
        request.finish()
    }
}

fn name_of(message: &Message) -> (String, u32) {
    (message.call_id().to_owned(), message.cseq().expect("every message has a CSeq").number)
}
