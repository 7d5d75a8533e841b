//! Delivers kept messages (`requests/message.rs`) to the phones of their recipient, while this node leads the group.
//!
//! A message goes to all phones of the user when one registers, and then again after growing pauses. It keeps its Call-ID, so that
//! a phone recognises a repeat. The oldest message goes first; the next follows when a phone has accepted or refused it. A refused
//! one waits for the next attempt, because another phone may take it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use call_rules::Decision;
use placement::PresentityKey;
use presence::position::Position;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::{FlowToken, Instant, NameAddr, RequestWriter, Uri};

use crate::agent::pending::Waiting;
use crate::agent::{Agent, Now, Output};
use crate::notifier::NotifyTarget;
use crate::requests::common::{route_uri, route_user};
use crate::requests::responses::date;
use crate::shard::StoredDocument;

/// The users with messages, while this node leads.
#[derive(Debug, Default)]
pub(crate) struct Mailboxes {
    leads: bool,
    held: BTreeMap<PresentityKey, Mailbox>,
    due: BTreeSet<(Instant, PresentityKey)>,
}

#[derive(Clone, Copy, Debug)]
struct Mailbox {
    due: Instant,
    /// After the next attempt.
    pause: Duration,
    /// The last message that a phone accepted or refused in this attempt.
    done: Position,
    /// Whether the attempt goes on with the message after that one.
    goes_on: bool,
}

/// Longer than a client transaction.
const FIRST_PAUSE: Duration = Duration::from_secs(40);
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);
/// Users whose messages are sent in one step at most.
const BATCH: usize = 64;

impl Mailboxes {
    /// Follows the leadership. `users` returns the users with messages.
    fn set_leading(&mut self, leads: bool, now: Instant, users: impl FnOnce() -> Vec<PresentityKey>) {
        if leads != self.leads {
            *self = Mailboxes { leads, ..Mailboxes::default() };
            leads.then(users).into_iter().flatten().for_each(|user| self.wake(&user, now));
        }
    }

    /// Goes on at once: there is a new message.
    pub fn wake(&mut self, user: &PresentityKey, now: Instant) {
        if self.leads {
            self.set(user, now, FIRST_PAUSE, true);
        }
    }

    /// Begins a new attempt at once.
    fn begin_again(&mut self, user: &PresentityKey, now: Instant) {
        if self.leads {
            self.set(user, now, FIRST_PAUSE, false);
        }
    }

    /// Returns the next user whose attempt is due, and the message after which it goes on. Another attempt follows after a pause.
    fn take_due(&mut self, now: Instant) -> Option<(PresentityKey, Position)> {
        let (_, user) = self.due.first().filter(|(due, _)| *due <= now).cloned()?;
        let held = self.held.get(&user)?;
        let (pause, done) = (held.pause, if held.goes_on { held.done } else { Position::default() });
        self.set(&user, now + pause, (pause * 2).min(LONGEST_PAUSE), false);
        self.held.get_mut(&user)?.done = done;
        Some((user, done))
    }

    /// Goes on with the message after this one, unless another phone has answered it before.
    fn done(&mut self, user: &PresentityKey, message: Position, now: Instant) {
        if let Some(held) = self.held.get_mut(user).filter(|held| held.done < message) {
            held.done = message;
            let pause = (held.pause / 2).max(FIRST_PAUSE);
            self.set(user, now, pause, true);
        }
    }

    fn remove(&mut self, user: &PresentityKey) -> Option<Mailbox> {
        let held = self.held.remove(user)?;
        self.due.remove(&(held.due, user.clone()));
        Some(held)
    }

    fn set(&mut self, user: &PresentityKey, due: Instant, pause: Duration, goes_on: bool) {
        let done = self.remove(user).map_or(Position::default(), |held| held.done);
        self.held.insert(user.clone(), Mailbox { due, pause, done, goes_on });
        self.due.insert((due, user.clone()));
    }
}

impl Agent {
    pub(crate) fn deliver_messages(&mut self, leads: bool, now: Now) {
        let shard = &self.shard;
        self.mailboxes.set_leading(leads, now.monotonic, || shard.users_with_messages().cloned().collect());
        for _ in 0..BATCH {
            let Some((user, done)) = self.mailboxes.take_due(now.monotonic) else { return };
            self.deliver_next_message(&user, done, now);
        }
    }

    fn deliver_next_message(&mut self, user: &PresentityKey, done: Position, now: Now) {
        let next = self.shard.presentity(user).and_then(|held| held.documents.next_message(done));
        let Some((name, stored)) = next.map(|(name, stored)| (name.to_owned(), stored.clone())) else {
            // Refused ones wait for the next attempt.
            if done == Position::default() {
                self.mailboxes.remove(user);
            }
            return;
        };
        let message = v1::KeptMessage::decode(stored.document.clone()).unwrap_or_default();
        let age = (now.log.0 / 1_000).saturating_sub(message.sent_at);
        if age > self.config.limits.message_seconds.into() {
            return self.remove_message(user, name, &stored, now);
        }
        let caller = NameAddr::parse(message.from.as_bytes()).map_or("", |from| from.uri).to_owned();
        if matches!(self.decide_call(user, &caller, now), Decision::Refuse { .. }) {
            // The status may change at any time.
            self.mailboxes.set(user, now.monotonic + FIRST_PAUSE, FIRST_PAUSE, false);
            return;
        }
        let held = self.shard.presentity(user);
        let bindings = held.into_iter().flat_map(|held| held.bindings.iter());
        let phones = bindings.filter(|binding| now.log < binding.expires_at && !binding.route.is_empty());
        let phones: Vec<_> =
            phones.map(|binding| (binding.contact.clone(), binding.route.to_string())).collect();
        for (contact, route) in phones {
            self.send_message(user, &name, &message, &contact, &route, now);
        }
    }

    fn send_message(
        &mut self,
        user: &PresentityKey,
        name: &str,
        message: &v1::KeptMessage,
        contact: &str,
        route: &str,
        now: Now,
    ) {
        // Of several routes the first one.
        let uri = route_uri(route.as_bytes()).unwrap_or_default();
        let Some(next_hop) = Uri::parse(uri).ok().and_then(|uri| uri.socket_addr()) else { return };
        let token = route_user(uri).unwrap_or_default();
        let is_reliable = FlowToken::read(token).is_some_and(|flow| flow.transport.reliable());
        // The secret may have been replaced since the phone registered.
        let route = match FlowToken::resealed(token, &self.flow_key) {
            Some(renewed) => route.replacen(token, &renewed, 1),
            None => route.to_owned(),
        };
        let branch = self.branches.next();
        let bytes = self.write_message(user, message, contact, &route, &branch, now);
        let target = NotifyTarget::Message { user: user.clone(), name: name.to_owned(), next_hop };
        if self.clients.start(branch, bytes.clone(), is_reliable, target, now.monotonic).is_ok() {
            self.outputs.push_back(Output::Send { next_hop, bytes });
        }
    }

    fn write_message(
        &self,
        user: &PresentityKey,
        message: &v1::KeptMessage,
        contact: &str,
        route: &str,
        branch: &Arc<str>,
        now: Now,
    ) -> Bytes {
        let tag = placement::hash(message.call_id.as_bytes());
        // Rises with each attempt, also when another manager leads.
        let cseq = (now.log.0 / 1_000).saturating_sub(message.sent_at) + 1;
        let mut request = RequestWriter::new("MESSAGE", contact)
            .header("Via", format_args!("SIP/2.0/TCP {};branch={branch}", self.config.sent_by))
            .header("Max-Forwards", 70)
            .header("Route", route)
            .header("From", format_args!("{};tag={tag:x}", message.from))
            .header("To", format_args!("<{}>", user.uri()))
            .header("Call-ID", &message.call_id)
            .header("CSeq", format_args!("{cseq} MESSAGE"));
        // When it was sent (RFC 3428 section 5).
        if let Some(date) = date(message.sent_at) {
            request = request.header("Date", date);
        }
        request.body(&message.content_type, &message.body).finish()
    }

    /// Handles the final response of a phone.
    pub(crate) fn handle_message_result(
        &mut self,
        user: &PresentityKey,
        name: String,
        status: u16,
        now: Now,
    ) {
        let stored = self.shard.presentity(user).and_then(|held| held.documents.get(&name)).cloned();
        let Some(stored) = stored else { return };
        match status {
            200..=299 | 600.. => self.remove_message(user, name, &stored, now),
            // The phone is not there, or would refuse the others too.
            405 | 408 | 430 | 480 => {}
            400..=499 => self.go_on_after(user, &stored, now),
            _ => {}
        }
    }

    fn go_on_after(&mut self, user: &PresentityKey, message: &StoredDocument, now: Now) {
        self.mailboxes.done(user, message.changed_at, now.monotonic);
        self.maintenance.run_now();
    }

    /// If the command is lost, the next attempt is its repeat.
    fn remove_message(&mut self, user: &PresentityKey, name: String, stored: &StoredDocument, now: Now) {
        self.go_on_after(user, stored, now);
        let (presentity, replaces) = (user.to_string(), stored.changed_at.0);
        let set = v1::SetDocument { presentity, name, document: Bytes::new(), replaces };
        self.propose(Waiting::Message, Kind::SetDocument(set));
    }

    /// A new phone may take messages that the others refused.
    pub(crate) fn handle_new_phone(&mut self, user: &PresentityKey, now: Now) {
        self.mailboxes.begin_again(user, now.monotonic);
        self.maintenance.run_now();
    }

    /// Handles a message that was added or removed.
    pub(crate) fn handle_message_document(&mut self, user: &PresentityKey, name: &str, now: Now) {
        if self.shard.presentity(user).is_some_and(|held| held.documents.get(name).is_some()) {
            self.mailboxes.wake(user, now.monotonic);
            self.maintenance.run_now();
        }
    }
}
