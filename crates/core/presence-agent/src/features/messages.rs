//! Delivers kept messages (`requests/message.rs`) to the phones of their recipient, while this node leads the group.
//!
//! A message goes to all phones of the user when a phone registers, and then again after growing pauses. Each attempt has the same
//! Call-ID, From tag and CSeq, so a phone recognises a repeat (RFC 3261 section 8.2.2.2). The oldest message goes first; the next
//! follows when a phone has accepted or refused it. A refused message waits for the next attempt, because another phone may take it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use limits::GrowingPause;
use placement::PresentityKey;
use presence::position::Position;
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::transaction::{ClientOutput, ClientTransactions, Completed, TRANSACTION_LIFETIME};
use sip::{Instant, Message, NameAddr, RequestWriter};

use crate::config::AgentConfig;
use crate::context::pending::{JobCommand, Waiting};
use crate::context::{AgentOutput, Context};
use crate::features::PhoneRoute;
use crate::features::calls::decision;
use crate::mutants::{Mutant, broken};
use crate::requests::responses::date;

/// The users with messages, while this node leads.
pub(crate) struct Mailboxes {
    leads: bool,
    /// Nothing is sent earlier; see [`HANDOVER`].
    sends_from: Instant,
    mailboxes: BTreeMap<PresentityKey, Mailbox>,
    due: BTreeSet<(Instant, PresentityKey)>,
    /// Messages that a phone accepted and that are still stored, while their removal is proposed. They are not sent again.
    accepted: BTreeSet<Position>,
    /// The accepted messages whose removal failed.
    unremoved: Vec<(PresentityKey, Position)>,
    clients: ClientTransactions<Sent>,
    /// The number of open transactions of each kept message.
    unanswered: BTreeMap<Position, usize>,
    /// Until then the response to the last kept message is expected.
    awaited_until: Option<Instant>,
    /// The node shuts down, and could not remove a message that a phone accepts.
    is_stopping: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mailbox {
    due: Instant,
    /// The pause after the next attempt.
    pause: Duration,
    /// The last message that a phone accepted or refused in this attempt.
    answered: Position,
    /// Whether the attempt goes on with the message after `answered`.
    goes_on: bool,
    /// When a phone last refused a message.
    refused_at: Option<Instant>,
}

/// A MESSAGE without a response yet.
#[derive(Clone, Debug)]
struct Sent {
    next_hop: SocketAddr,
    /// The recipient and the position of a kept message.
    kept: Option<(PresentityKey, Position)>,
}

/// The time in which the previous leader removes the messages that phones have just accepted.
const HANDOVER: Duration = Duration::from_secs(1);
/// The pauses between attempts. The first is longer than a client transaction, so that two attempts do not overlap.
const PAUSES: GrowingPause = GrowingPause::new(Duration::from_secs(40), Duration::from_secs(3_600));
/// The most users whose messages are sent in one step.
const MAX_USERS_PER_STEP: usize = 64;

impl Mailboxes {
    pub fn new(config: &AgentConfig) -> Mailboxes {
        let clients = ClientTransactions::new(config.limits.client_transactions);
        Mailboxes {
            leads: false,
            sends_from: Instant(0),
            mailboxes: BTreeMap::new(),
            due: BTreeSet::new(),
            accepted: BTreeSet::new(),
            unremoved: Vec::new(),
            clients,
            unanswered: BTreeMap::new(),
            awaited_until: None,
            is_stopping: false,
        }
    }

    /// Follows the leadership, and sends the messages that are due. Without the lease another node may lead, so they wait.
    pub fn tick(&mut self, cx: &mut Context<'_>, term: Option<u64>) {
        let leads = term.is_some() && !self.is_stopping;
        self.awaited_until.take_if(|until| *until <= cx.now.monotonic);
        if leads != std::mem::replace(&mut self.leads, leads) {
            (self.mailboxes, self.due) = Default::default();
            if term > Some(1) {
                self.sends_from = cx.now.monotonic + HANDOVER;
            }
            cx.shard
                .users_with_messages()
                .for_each(|user| self.schedule(user, cx.now.monotonic, PAUSES.first, true));
        }
        for (user, message) in std::mem::take(&mut self.unremoved) {
            self.accepted.remove(&message);
            self.remove(cx, &user, message);
        }
        for _ in 0..MAX_USERS_PER_STEP {
            let next = self
                .due
                .first()
                .filter(|(due, _)| self.sends_from.max(*due) <= cx.now.monotonic && cx.now.has_lease());
            let Some((_, user)) = next.cloned() else { return };
            self.deliver_next(cx, &user);
        }
    }

    /// Sends no more kept messages.
    pub fn begin_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Returns whether the node can stop without the next leader repeating a message that a phone has accepted.
    pub fn is_idle(&self) -> bool {
        self.accepted.is_empty() && (self.unanswered.is_empty() || self.awaited_until.is_none())
    }

    /// Sends a message that is not kept to the phones of a user. Returns whether it was sent to a phone.
    pub fn send_transient(
        &mut self,
        cx: &mut Context<'_>,
        user: &PresentityKey,
        message: &v1::KeptMessage,
    ) -> bool {
        let before = self.clients.len();
        self.send(cx, user, message, None);
        self.clients.len() > before
    }

    /// A new phone may take messages that the others refused.
    pub fn handle_new_phone(&mut self, cx: &mut Context<'_>, user: &PresentityKey) {
        if next_message(cx, user, Position::default()).is_some() {
            self.schedule(user, cx.now.monotonic, PAUSES.first, false);
            cx.outbox.tick_now();
        }
    }

    /// Handles a message that was added or removed.
    pub fn handle_change(&mut self, cx: &mut Context<'_>, user: &PresentityKey) {
        let answered = self.mailboxes.get(user).map(|mailbox| mailbox.answered).unwrap_or_default();
        // The response to an earlier message continues the attempt.
        let is_sending =
            next_message(cx, user, answered).is_some_and(|(next, ..)| self.unanswered.contains_key(&next));
        if !is_sending && next_message(cx, user, before(cx.shard.position())).is_some() {
            self.schedule(user, cx.now.monotonic, PAUSES.first, true);
            cx.outbox.tick_now();
        }
    }

    /// Handles the result of the command that removes a message. A failed removal is proposed again at the next step, also if this
    /// node lost the lead: the next leader would send the message again.
    pub fn handle_removal(&mut self, user: &PresentityKey, message: Position, is_committed: bool) {
        if is_committed {
            self.accepted.remove(&message);
        } else {
            self.unremoved.push((user.clone(), message));
        }
    }

    /// Returns whether the response belongs to a MESSAGE.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let Some(Completed { tag, status, .. }) = self.clients.receive(response, cx.now.monotonic) else {
            return false;
        };
        let Some((user, message)) = tag.kept else { return true };
        self.end_transaction(message);
        let now = cx.now.monotonic;
        let refused_at = self.mailboxes.get(&user).and_then(|mailbox| mailbox.refused_at);
        match status {
            200..=299 | 600.. => self.remove(cx, &user, message),
            480 if broken(Mutant::AbsentIsDelivered) => self.remove(cx, &user, message),
            480 if broken(Mutant::MessagesOvertake) => {}
            // The phone has the message from a former leader, unless the phone repeats a refusal.
            482 if refused_at.is_none_or(|at| now - at > TRANSACTION_LIFETIME) => {
                self.remove(cx, &user, message)
            }
            // The phone is not there, or would refuse the other messages too.
            405 | 408 | 430 | 480 | 503 => return true,
            _ => self.mailboxes.get_mut(&user).into_iter().for_each(|mailbox| mailbox.refused_at = Some(now)),
        }
        self.go_on_after(cx, &user, message);
        true
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.clients.poll_timeout()
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.clients.handle_timeout(cx.now.monotonic);
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, sent) if cx.now.has_lease() => {
                    cx.outbox.push(AgentOutput::Send { next_hop: sent.next_hop, bytes })
                }
                ClientOutput::TimedOut(Sent { kept: Some((_, message)), .. }) => {
                    self.end_transaction(message)
                }
                _ => {}
            }
        }
    }

    /// Sends the next message of an attempt that is due. Another attempt follows after a pause.
    fn deliver_next(&mut self, cx: &mut Context<'_>, user: &PresentityKey) {
        let mailbox = self.mailboxes.get(user).copied().unwrap_or_default();
        let now = cx.now.monotonic;
        let answered = if mailbox.goes_on { mailbox.answered } else { Position::default() };
        self.schedule(user, now + mailbox.pause, PAUSES.after(mailbox.pause), false);
        self.mailboxes.get_mut(user).into_iter().for_each(|mailbox| mailbox.answered = answered);

        let Some((position, _, message)) = next_message(cx, user, answered) else {
            // Refused messages wait for the next attempt.
            if answered == Position::default() {
                self.unschedule(user);
            }
            return;
        };
        if cx.env.tenancy.is_user_suspended(user.as_str()) {
            return;
        }
        let has_expired = |time: Timestamp| {
            let age = (time.0 / 1_000).saturating_sub(message.sent_at);
            age > cx.config.limits.message_seconds.into() || (1..=age).contains(&message.expires.into())
        };
        let sender = NameAddr::parse(message.from.as_bytes()).map_or("", |from| from.uri);
        if has_expired(cx.shard.deletion_time(cx.now.log)) || self.accepted.contains(&position) {
            self.remove(cx, user, position);
            self.go_on_after(cx, user, position);
        } else if has_expired(cx.shard.calendar_time(cx.now.log)) {
            // The clocks have jumped, and may be set back.
            self.go_on_after(cx, user, position);
        } else if decision::refuses_now(cx, user, sender) {
            // The status may change at any time.
            self.schedule(user, now + PAUSES.first, PAUSES.first, false);
        } else {
            self.send(cx, user, &message, Some(position));
        }
    }

    fn send(
        &mut self,
        cx: &mut Context<'_>,
        user: &PresentityKey,
        message: &v1::KeptMessage,
        kept: Option<Position>,
    ) {
        let now = cx.now;
        for binding in cx.shard.bindings(user.as_str()).filter(|binding| now.log < binding.expires_at) {
            let Some(PhoneRoute { next_hop, route, is_reliable }) = PhoneRoute::of(binding, cx) else {
                continue;
            };
            let branch = cx.outbox.next_branch();
            let via = format!("SIP/2.0/TCP {};branch={branch}", cx.config.sent_by);
            let bytes = write(user, message, &binding.contact, &route, &via);
            let sent = Sent { next_hop, kept: kept.map(|position| (user.clone(), position)) };
            if self.clients.start(branch, bytes.clone(), is_reliable, sent, now.monotonic).is_ok() {
                cx.outbox.push(AgentOutput::Send { next_hop, bytes });
                if let Some(position) = kept {
                    *self.unanswered.entry(position).or_default() += 1;
                    self.awaited_until = Some(now.monotonic + HANDOVER);
                }
            }
        }
    }

    fn end_transaction(&mut self, message: Position) {
        match self.unanswered.get_mut(&message) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.unanswered.remove(&message)),
        }
    }

    fn remove(&mut self, cx: &mut Context<'_>, user: &PresentityKey, message: Position) {
        let stored = next_message(cx, user, before(message)).filter(|(position, ..)| *position == message);
        if let Some((_, name, _)) = stored
            && self.accepted.insert(message)
        {
            let set = v1::SetDocument {
                presentity: user.to_string(),
                name: name.to_owned(),
                replaces: message.0,
                ..v1::SetDocument::default()
            };
            cx.outbox.propose(
                Waiting::Job(JobCommand::RemoveMessage(user.clone(), message)),
                Kind::SetDocument(set),
            );
        }
    }

    /// Goes on with the message after this one, unless another phone has answered it before.
    fn go_on_after(&mut self, cx: &mut Context<'_>, user: &PresentityKey, message: Position) {
        if let Some(mailbox) = self.mailboxes.get_mut(user).filter(|mailbox| mailbox.answered < message) {
            mailbox.answered = message;
            let pause = (mailbox.pause / 2).max(PAUSES.first);
            self.schedule(user, cx.now.monotonic, pause, true);
            cx.outbox.tick_now();
        }
    }

    fn schedule(&mut self, user: &PresentityKey, due: Instant, pause: Duration, goes_on: bool) {
        if self.leads {
            let mailbox = Mailbox { due, pause, goes_on, ..self.unschedule(user) };
            self.mailboxes.insert(user.clone(), mailbox);
            self.due.insert((due, user.clone()));
        }
    }

    fn unschedule(&mut self, user: &PresentityKey) -> Mailbox {
        let mailbox = self.mailboxes.remove(user).unwrap_or_default();
        self.due.remove(&(mailbox.due, user.clone()));
        mailbox
    }
}

/// Returns the position, name and content of the oldest message after a position.
fn next_message<'a>(
    cx: &Context<'a>,
    user: &PresentityKey,
    after: Position,
) -> Option<(Position, &'a str, v1::KeptMessage)> {
    let (name, stored) = cx.shard.presentity(user)?.documents.next_message(after)?;
    Some((stored.changed_at, name, v1::KeptMessage::decode(stored.document.clone()).unwrap_or_default()))
}

fn before(position: Position) -> Position {
    Position(position.0.saturating_sub(1))
}

fn write(user: &PresentityKey, message: &v1::KeptMessage, contact: &str, route: &str, via: &str) -> Bytes {
    // A client may send several messages with one Call-ID.
    let tag = placement::hash(&if broken(Mutant::MessageTagChanges) {
        via.into()
    } else {
        message.encode_to_vec()
    });
    let mut request = RequestWriter::new("MESSAGE", contact)
        .header("Via", via)
        .header("Max-Forwards", 70)
        .header("Route", route)
        .header("From", format_args!("{};tag={tag:x}", message.from))
        .header("To", format_args!("<{}>", user.uri()))
        .header("Call-ID", &message.call_id)
        .header("CSeq", "1 MESSAGE");
    // When it was sent (RFC 3428 section 5). Expires counts from then.
    if let Some(date) = date(message.sent_at) {
        request = request.header("Date", date);
    }
    if message.expires > 0 {
        request = request.header("Expires", message.expires);
    }
    for (name, value) in message.headers.iter().filter_map(|line| line.split_once(": ")) {
        request = request.header(name, value);
    }
    request.body(&message.content_type, &message.body).finish()
}
