//! The bindings of a user that the upstream lists in its 200 to a REGISTER (RFC 3261 section 10.3 step 8).
//!
//! A binding that is missing there has ended. In doubt a binding counts as listed, because a wrong removal would take a phone offline.

use placement::PresentityKey;
use sip::{Contacts, Instant, Message};

use crate::contact::{self, ShortToken};
use crate::registrations::{Asked, user_part};

pub struct ListedContacts {
    /// As the phone wrote it.
    pub user: PresentityKey,
    pub at: Instant,
    /// As the upstream wrote them.
    contacts: Vec<String>,
    /// The upstream has listed the request's own Contact recognisably, so it does that for the other phones too.
    is_exact: bool,
}

/// The listed Contacts, in bytes. A longer list removes no binding.
const MAX_BYTES: usize = 4_096;
/// A longer Contact may have had no room for a token.
const MAX_CONTACT_WITH_TOKEN: usize = 400;

impl ListedContacts {
    /// Returns `None` if the list may be incomplete. A PBX that `vouches` must list all bindings.
    pub fn of(asked: &Asked, response: &Message, vouches: bool, now: Instant) -> Option<ListedContacts> {
        let Ok(Contacts::List(listed)) = response.contacts() else { return None };
        let own = asked.contacts();
        if own.is_empty() || listed.iter().map(|contact| contact.uri.len() + 32).sum::<usize>() > MAX_BYTES {
            return None;
        }
        let contacts: Vec<_> = listed.iter().map(|contact| contact.uri.to_owned()).collect();
        let own_count =
            contacts.iter().filter(|listed| own.iter().any(|own| is_for(listed, own, true))).count();
        // Some registrars only repeat the Contact of the request.
        let is_complete = if asked.lifetime(response).is_zero() {
            own_count == 0 || own_count < contacts.len()
        } else {
            own_count > 0 && (vouches || own_count < contacts.len())
        };
        is_complete.then(|| ListedContacts {
            user: asked.user.clone(),
            at: now,
            contacts,
            is_exact: own_count > 0,
        })
    }

    pub fn has(&self, contact: &str) -> bool {
        let is_exact = self.is_exact && contact.len() <= MAX_CONTACT_WITH_TOKEN;
        self.contacts.iter().any(|listed| is_for(listed, contact, is_exact))
    }
}

/// Returns whether a listed URI may be that of a phone's Contact. Unless `is_exact`, a URI without a token may have another address.
fn is_for(listed: &str, contact: &str, is_exact: bool) -> bool {
    if let Some(token) = ShortToken::of(listed) {
        return token.is_for(contact);
    }
    match contact::restored(listed) {
        Some((_, restored)) => contact::is_same(&restored, contact),
        None if is_exact => contact::is_same(listed, contact),
        None => user_part(listed) == user_part(contact),
    }
}
