//! Requests that wait until a manager has named the phone of their Contact, and the phones that calls have gone to.
//!
//! Pure. The caller calls [`Locator::take_overdue`] at the time that [`Locator::poll_timeout`] returns.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use limits::Cache;
use placement::{PresentityKey, timeouts};
use sip::control::Location;
use sip::{Instant, Message};

use crate::branch::Key;
use crate::contact::{ShortToken, is_same, push_id};
use crate::incoming::Caller;
use crate::local_addresses::Flow;
use crate::registrations::user_part;

pub struct Locator {
    max_waiting: usize,
    /// By the key of the question, with the time at which the wait ends.
    waiting: BTreeMap<Key, (Instant, Lookup)>,
    timers: BTreeSet<(Instant, Key)>,
    /// By the key of the INVITE, for its retransmissions, its CANCEL and the ACK of a refusal.
    calls: Cache<Key, (Instant, Located)>,
}

/// A request of the upstream without a Route.
pub struct Lookup {
    pub key: Key,
    /// The request, and the CANCEL that has followed it.
    pub messages: Vec<Message>,
    pub from: Flow,
    pub wanted: Wanted,
    /// What this dispatcher knows itself.
    pub fallback: Option<Located>,
}

/// The Contact that a request is for.
pub struct Wanted {
    pub contact: String,
    /// From the token; without a token a guess.
    pub user: Option<PresentityKey>,
    pub known_by: KnownBy,
}

/// What identifies the phone in the Contact that the upstream has sent.
#[derive(Debug)]
pub enum KnownBy {
    Token,
    ShortToken(ShortToken),
    /// The user part, host and port that the phone wrote.
    Address,
    /// The user part, and the id for push if there is one. The upstream has replaced host and port by those of the dispatcher.
    UserPart,
    /// The Contact may be that of a phone in any of several domains.
    Nothing,
}

/// Where a request goes.
#[derive(Clone, Debug)]
pub struct Located {
    pub user: PresentityKey,
    /// `None` if the user has no phone.
    pub phone: Option<Location>,
    pub caller: Caller,
}

/// How long a request waits for a manager if this dispatcher knows the phone too, and if not: longer than one retry.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);
const LONG_LOOKUP_TIMEOUT: Duration = timeouts::above(Duration::from_millis(1_500), timeouts::NEXT_MANAGER);
/// Longer than a phone may ring.
const CALL_LIFETIME: Duration = Duration::from_secs(660);

impl Locator {
    pub fn new(max_waiting: usize, max_calls: usize) -> Locator {
        Locator {
            max_waiting,
            waiting: BTreeMap::new(),
            timers: BTreeSet::new(),
            calls: Cache::new(max_calls),
        }
    }

    /// Returns the key of the question about the phone of a request. The question about the call has the key of the request.
    pub fn question_key(request: Key) -> Key {
        Key(!request.0)
    }

    /// Adds a message to the lookup of its transaction, unless it is a retransmission. Returns whether there is such a lookup.
    pub fn join(&mut self, key: Key, message: &Message) -> bool {
        let Some((_, lookup)) = self.waiting.get_mut(&Locator::question_key(key)) else { return false };
        if lookup.messages.iter().all(|earlier| earlier.method() != message.method()) {
            lookup.messages.push(message.clone());
        }
        true
    }

    pub fn is_full(&self) -> bool {
        self.waiting.len() >= self.max_waiting
    }

    pub fn wait(&mut self, lookup: Lookup, now: Instant) {
        let due = now + if lookup.fallback.is_some() { LOOKUP_TIMEOUT } else { LONG_LOOKUP_TIMEOUT };
        self.wait_until(lookup, due);
    }

    /// Keeps a request until a REGISTER of its user has a response.
    pub fn wait_for_register(&mut self, lookup: Lookup, now: Instant) {
        self.wait_until(lookup, now + LONG_LOOKUP_TIMEOUT);
    }

    fn wait_until(&mut self, lookup: Lookup, due: Instant) {
        let question = Locator::question_key(lookup.key);
        self.timers.insert((due, question));
        self.waiting.insert(question, (due, lookup));
    }

    /// Ends the wait for this question.
    pub fn take(&mut self, question: Key) -> Option<Lookup> {
        let (due, lookup) = self.waiting.remove(&question)?;
        self.timers.remove(&(due, question));
        Some(lookup)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(due, _)| *due)
    }

    pub fn take_overdue(&mut self, now: Instant) -> Option<Lookup> {
        let (_, question) = self.timers.first().copied().filter(|(due, _)| *due <= now)?;
        self.take(question)
    }

    pub fn remember_call(&mut self, invite: Key, located: Located, now: Instant) {
        self.calls.insert(invite, (now + CALL_LIFETIME, located));
    }

    pub fn call(&self, invite: Key, now: Instant) -> Option<&Located> {
        self.calls.peek(&invite).filter(|(until, _)| now < *until).map(|(_, located)| located)
    }
}

impl Wanted {
    pub fn has_token(&self) -> bool {
        matches!(self.known_by, KnownBy::Token | KnownBy::ShortToken(_))
    }

    /// Returns the wanted phone among those of one user. Of equal phones the first is chosen.
    pub fn choose<T>(&self, phones: impl Iterator<Item = T>, contact: impl Fn(&T) -> &str) -> Option<T> {
        let mut phones = phones.filter(|phone| self.matches(contact(phone)));
        match self.known_by {
            // A Contact without an id for push is that of an app only if the upstream drops parameters.
            KnownBy::UserPart => phones.min_by_key(|phone| push_id(contact(phone)).is_some()),
            _ => phones.next(),
        }
    }

    fn matches(&self, registered: &str) -> bool {
        let is_same_app = || push_id(&self.contact).is_none_or(|id| push_id(registered) == Some(id));
        match &self.known_by {
            KnownBy::Token => is_same(registered, &self.contact),
            KnownBy::ShortToken(token) => token.is_for(registered),
            KnownBy::Address => is_same(registered, &self.contact) && is_same_app(),
            KnownBy::UserPart => user_part(registered) == user_part(&self.contact) && is_same_app(),
            KnownBy::Nothing => false,
        }
    }
}
