//! The SIP door: a dispatcher that asserts the identity of its phones, and copies a request to the next manager after a 503 or a
//! second without a response. A manager passes each message to a group as `subscription-manager/src/groups/demux.rs` does.

use std::collections::BTreeMap;

use placement::Slot;
use presence_agent::driver::Input;
use sip::{FlowToken, Limits, Message, OwnRequests, RequestWriter, Secret, Transport};

use crate::agent::LINK;
use crate::coverage::Seen;
use crate::invariants::Answer;
use crate::managers::Place;
use crate::names::{Address, DISPATCHER, Marker, NODES, SECRET, User};
use crate::world::{Event, World};

#[derive(Default)]
pub struct Dispatcher {
    transactions: BTreeMap<usize, Transaction>,
    begun: usize,
}

/// A request of a phone, before it is written.
pub struct Draft {
    pub purpose: Purpose,
    pub user: User,
    pub from: Address,
    pub method: &'static str,
    pub uri: String,
    pub to: String,
    pub call_id: String,
    pub cseq: u32,
    /// The slot by which a manager chooses the group.
    pub slot: Slot,
    pub headers: Vec<(&'static str, String)>,
    /// With its type.
    pub body: Option<(&'static str, String)>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Purpose {
    Register,
    Subscribe,
    /// A feature code, a key or a message.
    Write(Marker),
    /// The dispatcher asks what happens to a call.
    Call,
}

struct Transaction {
    draft: Draft,
    node: usize,
    copies: usize,
    refusals: usize,
    gives_up_at: u64,
}

/// Timer F in ms (RFC 3261 section 17.1.2.2).
const TIMEOUT: u64 = 32_000;

impl World {
    pub fn send_request(&mut self, draft: Draft) {
        self.trace(|| {
            format!("{} sends {} {} as {} {}", draft.from, draft.method, draft.uri, draft.call_id, draft.cseq)
        });
        self.dispatcher.begun += 1;
        let (id, node, gives_up_at) = (self.dispatcher.begun, self.rng.index(NODES), self.now + TIMEOUT);
        self.dispatcher
            .transactions
            .insert(id, Transaction { draft, node, copies: 0, refusals: 0, gives_up_at });
        self.dispatcher_timer(id);
    }

    pub fn dispatcher_timer(&mut self, id: usize) {
        let Some(transaction) = self.dispatcher.transactions.get(&id) else { return };
        if self.now >= transaction.gives_up_at {
            return self.end_transaction(id, None);
        }
        self.after(1_000, Event::DispatcherTimer(id));
        self.send_copy(id);
    }

    pub fn at_dispatcher(&mut self, place: Place, message: &Message) {
        let Some(status) = message.status() else {
            let response =
                Message::parse(self.at_phone(message), &Limits::default()).expect("phones write valid SIP");
            let delay =
                if self.rng.percent(10) { self.rng.between(50, 400) } else { self.rng.between(2, 20) };
            return self.send(place, delay, Input::Response(response));
        };
        let id = message
            .branch()
            .and_then(|branch| branch.split('.').nth(1)?.parse().ok())
            .expect("a branch of a copy");
        let Some(transaction) = self.dispatcher.transactions.get_mut(&id) else { return };
        transaction.refusals += usize::from(status >= 300);
        match status {
            503 if transaction.copies < NODES => self.send_copy(id),
            503 if transaction.refusals < transaction.copies => {}
            _ => self.end_transaction(id, Some(message)),
        }
    }

    fn send_copy(&mut self, id: usize) {
        let transaction = self.dispatcher.transactions.get_mut(&id).expect("the transaction has not ended");
        (transaction.node, transaction.copies) = ((transaction.node + 1) % NODES, transaction.copies + 1);
        if transaction.copies > 1 {
            self.seen.count(Seen::RequestCopied);
        }
        let (request, node, slot) = (transaction.write(id), transaction.node, transaction.draft.slot);
        self.send(
            Place { node, group: self.group_of_slot(slot) },
            2,
            Input::Request { link: LINK, message: request, main: None },
        );
    }

    fn end_transaction(&mut self, id: usize, response: Option<&Message>) {
        let Transaction { draft, copies, refusals, .. } =
            self.dispatcher.transactions.remove(&id).expect("an open transaction");
        let answer = match response.and_then(Message::status) {
            Some(200..300) => Answer::Stored,
            _ if refusals == copies => Answer::NotStored,
            _ => Answer::Open,
        };
        self.request_ended(&draft, response.filter(|_| answer == Answer::Stored));
        if let Purpose::Write(marker) = draft.purpose {
            self.write_answered(marker, answer);
        }
    }
}

impl Transaction {
    fn write(&self, id: usize) -> Message {
        let Draft { purpose, user, from, method, uri, to, call_id, cseq, headers, body, .. } = &self.draft;
        let (secret, remote) = (Secret::new(SECRET), ([198, 51, 100, *user as u8], 5062).into());
        let listener = ([192, 0, 2, 1], 5060).into();
        let flow = FlowToken { transport: Transport::Tcp, listener, remote, connection: *user as u64 + 1 };
        let route = format!("<sip:{}@{DISPATCHER};transport=tcp;lr>", flow.seal(&secret.derive("flow")));
        let mut request = RequestWriter::new(method, uri)
            .header("Via", format_args!("SIP/2.0/TCP {DISPATCHER};branch=z9hG4bK.{id}.{}", self.copies));
        // The dispatcher itself asks about a call.
        if *purpose != Purpose::Call {
            request = request.header("Via", format_args!("SIP/2.0/TCP {remote};branch=z9hG4bKphone{id}"));
        }
        request = request
            .header(if *purpose == Purpose::Register { "Path" } else { "Record-Route" }, route)
            .header("Max-Forwards", 69)
            .header("From", format_args!("<{from}>;tag=phone"))
            .header("P-Asserted-Identity", format_args!("<{from}>"))
            .header("To", to)
            .header("Call-ID", call_id)
            .header("CSeq", format_args!("{cseq} {method}"))
            .header("Contact", format_args!("<sip:{user}@{remote};transport=tcp>"));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        if let Some((content_type, body)) = body {
            request = request.body(content_type, body.as_bytes());
        }
        let parse =
            |bytes| Message::parse(bytes, &Limits::default()).expect("the dispatcher writes valid SIP");
        let request = parse(request.finish());
        if *purpose == Purpose::Call { parse(OwnRequests::new(&secret).sign(&request)) } else { request }
    }
}
