//! A phone that passes every message that it receives to the record. It answers each request with 200.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use sip::{Message, Name};
use test_kit::{Account, Dialog, Phone, SipRequest};

use crate::record::{MAX_WAIT, Sink};

pub struct RecordedPhone {
    phone: Phone,
    shared: Arc<Shared>,
}

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub method: &'static str,
    /// An address without the scheme.
    pub to: String,
    pub from: String,
    pub headers: String,
    pub body: String,
}

/// A subscription that was accepted.
pub struct Subscription {
    request: Request,
    dialog: Dialog,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// By Call-ID.
    exchanges: BTreeMap<String, Exchange>,
    /// The bodies of the MESSAGEs that arrived.
    messages: Vec<String>,
}

struct Exchange {
    sink: Sink,
    /// The number of SUBSCRIBEs that were accepted.
    accepted: usize,
    /// The CSeqs of the NOTIFYs.
    notifies: BTreeSet<u32>,
    is_terminated: bool,
}

impl RecordedPhone {
    /// Connects over TCP. `other` gets the messages that belong to no request of the phone.
    pub fn connect(server: SocketAddr, account: Option<Account>, other: Sink) -> RecordedPhone {
        RecordedPhone::new(Phone::over_tcp("phone", server).with_account(account), other)
    }

    /// As [`Self::connect`], over UDP.
    pub fn bind(server: SocketAddr, account: Option<Account>, other: Sink) -> RecordedPhone {
        RecordedPhone::new(Phone::new("phone", server).with_account(account), other)
    }

    /// Sends a request outside a dialog. Returns whether it was accepted.
    pub fn send(&self, request: &Request, sink: &Sink) -> bool {
        is_success(&self.begin(request, sink))
    }

    /// Sends a SUBSCRIBE, and waits for the first NOTIFY.
    pub fn subscribe(&self, request: &Request, expires: u32, sink: &Sink) -> Option<Subscription> {
        let headers = format!("{}Expires: {expires}\r\n", request.headers);
        let answer = Some(self.begin(&Request { headers, ..request.clone() }, sink)).filter(is_success)?;
        self.wait(answer.call_id(), "the first NOTIFY", |exchange| !exchange.notifies.is_empty());
        Some(Subscription { request: request.clone(), dialog: Dialog::of(&answer) })
    }

    /// Refreshes a subscription, or ends it, and waits for the NOTIFY.
    pub fn refresh(&self, subscription: &Subscription, expires: u32) {
        let Subscription { request, dialog } = subscription;
        let call_id = &dialog.call_id;
        let before = self.shared.state().exchanges[call_id].notifies.len();
        let headers = format!("{}{}Expires: {expires}\r\n", dialog.route_lines(), request.headers);
        if is_success(&self.ask(call_id, &dialog.target, &dialog.to, &Request { headers, ..request.clone() }))
        {
            self.wait(call_id, "the NOTIFY after a refresh", |exchange| {
                exchange.is_terminated || expires > 0 && exchange.notifies.len() > before
            });
        }
    }

    /// Returns the number of NOTIFYs in a subscription that no SUBSCRIBE caused.
    pub fn changes_in(&self, subscription: &Subscription) -> usize {
        let exchange = &self.shared.state().exchanges[&subscription.dialog.call_id];
        exchange.notifies.len().saturating_sub(exchange.accepted)
    }

    /// Waits for the MESSAGE with this text. Returns the texts of all MESSAGEs.
    pub fn messages_until(&self, last: &str) -> Vec<String> {
        let is_missing = |state: &mut State| !state.messages.iter().any(|text| text == last);
        let waited = self.shared.changed.wait_timeout_while(self.shared.state(), MAX_WAIT, is_missing);
        let (state, result) = waited.expect("no thread panicked");
        assert!(!result.timed_out(), "the message {last:?} did not arrive after {:?}", state.messages);
        state.messages.clone()
    }

    /// Sends a request outside a dialog. Returns its final response.
    pub fn begin(&self, request: &Request, sink: &Sink) -> Message {
        let mut state = self.shared.state();
        let call_id = format!("{}-{}", self.phone.address().port(), state.exchanges.len());
        let exchange =
            Exchange { sink: sink.clone(), accepted: 0, notifies: BTreeSet::new(), is_terminated: false };
        state.exchanges.insert(call_id.clone(), exchange);
        drop(state);
        let domain = request.to.split('@').nth(1).filter(|_| request.method == "REGISTER");
        let uri = format!("sip:{}", domain.unwrap_or(&request.to));
        let answer = self.ask(&call_id, &uri, &format!("<sip:{}>", request.to), request);
        sink.answered(is_success(&answer), &format!("{:?} {}", answer.status(), answer.reason()));
        answer
    }

    fn new(phone: Phone, other: Sink) -> RecordedPhone {
        let shared = Arc::new(Shared::default());
        let receiver = shared.clone();
        let phone = phone.observed_by(move |message| receiver.receive(message, &other)).accepting(|_| true);
        RecordedPhone { phone, shared }
    }

    fn ask(&self, call_id: &str, uri: &str, to: &str, request: &Request) -> Message {
        let has_contact = ["SUBSCRIBE", "REGISTER"].contains(&request.method);
        let contact = if has_contact { self.phone.contact() } else { String::new() };
        let answer = self.phone.request(&SipRequest {
            method: request.method.into(),
            uri: uri.into(),
            from: format!("<sip:{}>;tag={call_id}", request.from),
            to: to.into(),
            call_id: call_id.into(),
            headers: contact + &request.headers,
            body: request.body.clone().into(),
        });
        // The 503 of a busy server must not pass for a refusal of the right.
        assert_ne!(answer.status(), Some(503), "{request:?} gets only {answer:?}");
        if is_success(&answer) {
            self.shared.state().exchanges.get_mut(call_id).expect("the exchange has begun").accepted += 1;
        }
        answer
    }

    fn wait(&self, call_id: &str, what: &str, is_done: impl Fn(&Exchange) -> bool) {
        let is_missing = |state: &mut State| !is_done(&state.exchanges[call_id]);
        let waited = self.shared.changed.wait_timeout_while(self.shared.state(), MAX_WAIT, is_missing);
        let (state, result) = waited.expect("no thread panicked");
        let sink = state.exchanges[call_id].sink.clone();
        drop(state);
        assert!(!result.timed_out(), "{sink} waits for {what}");
    }
}

impl Shared {
    fn receive(&self, message: &Message, other: &Sink) {
        let mut state = self.state();
        let is_message = message.is_request() && message.method_text() == "MESSAGE";
        match state.exchanges.get_mut(message.call_id()).filter(|_| !is_message) {
            Some(exchange) => exchange.receive(message),
            None => {
                other.add(message.bytes());
                other.answered(true, "");
                state.messages.push(String::from_utf8_lossy(&message.body()).into());
            }
        }
        self.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panicked")
    }
}

impl Exchange {
    fn receive(&mut self, message: &Message) {
        self.sink.add(message.bytes());
        if !message.is_request() {
            return;
        }
        let cseq = message.cseq().expect("a message has a CSeq").number;
        if self.notifies.insert(cseq) && self.notifies.len() == 1 {
            self.sink.opened();
        }
        let is_last =
            message.text(Name::SubscriptionState).is_some_and(|state| state.starts_with("terminated"));
        if is_last && !std::mem::replace(&mut self.is_terminated, true) {
            self.sink.ended();
        }
    }
}

fn is_success(answer: &Message) -> bool {
    answer.status().is_some_and(|status| (200..300).contains(&status))
}
