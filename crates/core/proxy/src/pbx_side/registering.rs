//! Requests of the upstream for a phone whose REGISTER has no response yet.
//!
//! Asterisk tests a new Contact by OPTIONS just before its 200. Over a connection it does not repeat that request, and without a response
//! the phone gets no calls until the next test. The request waits for the 200, because any sender can write a REGISTER.

use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::{Instant, Message, Method};

use crate::branch::Key;

/// The last relayed REGISTER of each user, until its final response.
pub(super) struct Registering(Cache<PresentityKey, OpenRegister>);

struct OpenRegister {
    key: Key,
    until: Instant,
    /// The keys of the requests that wait in the [`crate::locator::Locator`].
    waiting: Vec<Key>,
}

/// Beyond these limits a request is looked up at once.
const MAX_USERS: usize = 16_384;
const MAX_WAITING: usize = 16;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

impl Registering {
    pub fn new() -> Registering {
        Registering(Cache::new(MAX_USERS))
    }

    /// Records a REGISTER that is relayed.
    pub fn begin(&mut self, key: Key, request: &Message, now: Instant) {
        let Some(user) = user_of(request) else { return };
        let waiting = self.0.remove(&user).map(|earlier| earlier.waiting).unwrap_or_default();
        self.0.insert(user, OpenRegister { key, until: now + RESPONSE_TIMEOUT, waiting });
    }

    /// Returns whether a request has to wait for the response to a REGISTER, and records it if so. A call never waits.
    pub fn delays(&mut self, key: Key, request: &Message, user: &PresentityKey, now: Instant) -> bool {
        let Some(register) = self.0.get(user) else { return false };
        let waits = matches!(request.method(), Method::Options | Method::Notify)
            && now < register.until
            && register.waiting.len() < MAX_WAITING;
        if waits {
            register.waiting.push(key);
        }
        waits
    }

    /// Returns the requests that have waited for this response.
    pub fn end(&mut self, key: Key, response: &Message) -> Option<Vec<Key>> {
        let user = user_of(response)?;
        self.0.peek(&user).filter(|register| register.key == key && response.status() >= Some(200))?;
        Some(self.0.remove(&user)?.waiting)
    }
}

fn user_of(message: &Message) -> Option<PresentityKey> {
    PresentityKey::of(message.to().ok()?.uri)
}
