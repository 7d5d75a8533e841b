//! A phone: one account, one script and one client transaction at a time with the timers of RFC 3261 section 17.1.2. It
//! answers NOTIFYs by the rules of a dialog (RFC 3261 section 12.2.2).

mod dialog;
mod draft;
mod publisher;
mod registrant;
mod script;
mod watcher;

use std::net::SocketAddr;

use bytes::Bytes;
use proxy::local_addresses::Flow;
use sip::{Message, MessageLimits, Method, Name, ResponseWriter, Transport};

pub use dialog::{Dialog, ReceivedNotify};
pub use draft::{Author, Call, Draft, Purpose};
pub use script::{Answer, Script};

use crate::coverage::{Coverage, Seen};
use crate::names;
use crate::rng::Rng;

pub struct Phone {
    pub id: usize,
    pub transport: Transport,
    pub address: SocketAddr,
    /// 0 over UDP.
    pub connection: u64,
    /// The dispatcher that receives its messages.
    pub dispatcher: usize,
    pub script: Script,
    /// The timer in the event queue.
    pub timer_at: u64,
    pub silent_until: u64,
    /// When it first sent the request that it still repeats, also after a challenge or a 503.
    pub waits_since: Option<u64>,
    pub seen: Coverage,
    user: String,
    moves: u16,
    /// See [`ReceivedNotify::follows_loss`].
    has_seen_loss: bool,
    branches: u64,
    nonce: Option<String>,
    transaction: Option<Transaction>,
    /// A request to send again with a new CSeq, and when.
    again: Option<(u64, Draft)>,
    next_request_at: u64,
    outgoing: Vec<Bytes>,
    reports: Vec<Report>,
}

struct Transaction {
    draft: Draft,
    bytes: Bytes,
    resend_at: u64,
    pause: u64,
    gives_up_at: u64,
}

/// What the phone did, for the invariants.
#[derive(Debug)]
pub enum Report {
    Sent {
        draft: Draft,
        /// As it was sent.
        request: Message,
    },
    Answered {
        message: Message,
    },
    GaveUp {
        draft: Draft,
    },
    /// The phone moved and abandoned its transaction.
    Dropped,
    Notified(ReceivedNotify),
}

const T1: u64 = 500;
const T2: u64 = 4_000;

impl Phone {
    pub fn new(
        id: usize,
        user: String,
        transport: Transport,
        script: Script,
        first_request_at: u64,
    ) -> Phone {
        Phone {
            id,
            transport,
            address: names::phone(id, 0),
            connection: 0,
            dispatcher: 0,
            script,
            timer_at: u64::MAX,
            silent_until: 0,
            waits_since: None,
            seen: Coverage::default(),
            user,
            moves: 0,
            has_seen_loss: false,
            branches: 0,
            nonce: None,
            transaction: None,
            again: None,
            next_request_at: first_request_at,
            outgoing: Vec::new(),
            reports: Vec::new(),
        }
    }

    pub fn take_outgoing(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.outgoing)
    }

    pub fn take_reports(&mut self) -> Vec<Report> {
        std::mem::take(&mut self.reports)
    }

    /// `user@domain`
    pub fn account(&self) -> String {
        format!("{}@{}", self.user, names::DOMAIN)
    }

    /// The flow over which dispatchers reach the phone.
    pub fn flow(&self) -> Flow {
        let transport = self.transport;
        let remote = self.address;
        let connection = self.connection;
        Flow { transport, listener: 0, remote, connection }
    }

    pub fn contact(&self) -> String {
        let parameter = if self.transport.reliable() { ";transport=tcp" } else { "" };
        format!("sip:{}@{}{parameter}", self.user, self.address)
    }

    pub fn next_timer(&self) -> u64 {
        match (&self.transaction, &self.again) {
            (Some(transaction), _) => transaction.resend_at.min(transaction.gives_up_at),
            (None, Some((at, _))) => *at,
            (None, None) => self.next_request_at,
        }
    }

    /// Handles the timer that is due. After the faults have ended, the phone only sends what keeps its subscription.
    pub fn handle_timeout(&mut self, now: u64, faults_ended: bool, rng: &mut Rng) {
        if self.next_timer() > now {
            return;
        }
        if let Some(transaction) = &mut self.transaction {
            if now >= transaction.gives_up_at {
                return self.give_up(now, rng);
            }
            transaction.pause = (transaction.pause * 2).min(T2);
            transaction.resend_at = now + transaction.pause;
            self.seen.count(Seen::RequestRepeated);
            return self.outgoing.push(transaction.bytes.clone());
        }
        if let Some((_, draft)) = self.again.take() {
            return self.send_again(draft, now);
        }
        match self.script.next_request(&self.user, now, faults_ended, rng) {
            Some(draft) => self.send(draft, now),
            None => self.next_request_at = self.script.next_request_at(now, faults_ended, rng),
        }
    }

    /// Gives the phone a new address, which ends its transaction.
    pub fn moves(&mut self, now: u64) {
        self.moves += 1;
        self.address = names::phone(self.id, self.moves);
        if let Some(transaction) = self.transaction.take() {
            self.script.answered(&transaction.draft, Answer::None, now);
            self.reports.push(Report::Dropped);
        }
        self.again = None;
        self.waits_since = None;
        self.script.moved();
        self.next_request_at = now;
        self.seen.count(match self.transport {
            Transport::Udp => Seen::PhoneMoved,
            _ => Seen::PhoneReconnected,
        });
    }

    pub fn receive(&mut self, message: Message, now: u64, rng: &mut Rng) {
        if !message.is_request() {
            self.answered(message, now, rng);
        } else if message.method() == Method::Options {
            self.seen.count(Seen::ProbeAnswered);
            self.outgoing.push(ResponseWriter::new(&message, 200).finish());
        } else {
            self.notified(&message);
        }
    }

    fn send(&mut self, draft: Draft, now: u64) {
        self.branches += 1;
        self.waits_since.get_or_insert(now);
        let transport = self.transport.as_str();
        let address = self.address;
        let reliable = self.transport.reliable();
        let via = format!("SIP/2.0/{transport} {address};rport;branch=z9hG4bKp{}-{}", self.id, self.branches);
        let contact = self.contact();
        let author = Author { user: &self.user, via: &via, contact: &contact, nonce: self.nonce.as_deref() };
        let bytes = draft.write(&author);
        self.outgoing.push(bytes.clone());
        let request = Message::parse(bytes.clone(), &MessageLimits::default())
            .expect("the simulated phones write valid SIP");
        self.reports.push(Report::Sent { draft: draft.clone(), request });
        let gives_up_at = now + 64 * T1;
        let resend_at = if reliable { gives_up_at } else { now + T1 };
        self.transaction = Some(Transaction { draft, bytes, resend_at, pause: T1, gives_up_at });
    }

    fn send_again(&mut self, mut draft: Draft, now: u64) {
        draft.call.cseq = self.script.next_cseq(&draft);
        self.send(draft, now);
    }

    fn give_up(&mut self, now: u64, rng: &mut Rng) {
        let Some(transaction) = self.transaction.take() else { return };
        self.seen.count(Seen::RequestTimedOut);
        self.waits_since = None;
        self.script.answered(&transaction.draft, Answer::None, now);
        self.reports.push(Report::GaveUp { draft: transaction.draft });
        self.next_request_at = now + rng.between(10, 500);
    }

    fn answered(&mut self, message: Message, now: u64, rng: &mut Rng) {
        let cseq = message.cseq().expect("a response has the CSeq of its request").number;
        let is_answered = |transaction: &mut Transaction| {
            transaction.draft.call.id == message.call_id() && transaction.draft.call.cseq == cseq
        };
        self.reports.push(Report::Answered { message: message.clone() });
        let Some(Transaction { draft, .. }) = self.transaction.take_if(is_answered) else { return };
        match message.status() {
            Some(401) => {
                self.seen.count(Seen::Challenged);
                self.nonce = nonce(&message);
                self.send_again(draft, now);
            }
            Some(503) => {
                let wait = message.text(Name::RetryAfter).and_then(|text| text.parse::<u64>().ok());
                let wait = wait.expect("every 503 has a Retry-After") * 1_000;
                self.again = Some((now + wait + rng.between(0, 300), draft));
            }
            _ => {
                self.waits_since = None;
                self.script.answered(&draft, Answer::Final(&message), now);
                self.next_request_at = self.script.next_request_at(now, false, rng);
            }
        }
    }

    fn notified(&mut self, notify: &Message) {
        assert_eq!(notify.method(), Method::Notify, "a phone received {notify:?}");
        let (status, received) = match &mut self.script {
            Script::Watcher(watcher) => watcher.notified(notify),
            _ => (481, None),
        };
        self.seen.count(match (status, &received) {
            (200, Some(_)) => Seen::NotifyAccepted,
            (200, None) => Seen::NotifyRepeated,
            (500, _) => Seen::NotifyTooLow,
            _ => Seen::NotifyUnknown,
        });
        if received.as_ref().is_some_and(|received| received.is_list) {
            self.seen.count(Seen::ListNotified);
        }
        self.outgoing.push(ResponseWriter::new(notify, status).finish());
        self.has_seen_loss |= received.as_ref().is_none_or(|received| received.follows_loss);
        let received =
            received.map(|received| ReceivedNotify { follows_loss: self.has_seen_loss, ..received });
        self.reports.extend(received.map(Report::Notified));
    }
}

fn nonce(challenge: &Message) -> Option<String> {
    let (_, rest) = challenge.text(Name::WwwAuthenticate)?.split_once("nonce=\"")?;
    rest.split_once('"').map(|(nonce, _)| nonce.to_owned())
}
