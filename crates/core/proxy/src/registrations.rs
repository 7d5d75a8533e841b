//! The REGISTERs that pass this dispatcher: how long each phone stays registered, and how the upstream reaches it.
//!
//! Managers know the phones of all dispatchers. This table serves until they do, while none answers, and for the domains and
//! registrations that they do not keep. Only phones whose Path the upstream has not confirmed are stored.

use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::control::PbxVouch;
use sip::{Contacts, Instant, Message, Name, NameAddr, Uri};

use crate::branch::Key;
use crate::contact::is_same;
use crate::forward;
use crate::local_addresses::{Flow, LocalAddresses};

pub struct Registrations {
    /// The REGISTERs without a final response.
    asked: Cache<Key, Asked>,
    users: Cache<PresentityKey, User>,
    /// The last users who registered a Contact with this user part, for requests without a token.
    contact_users: Cache<String, Vec<PresentityKey>>,
}

/// A REGISTER that waits for its response.
pub struct Asked {
    pub user: PresentityKey,
    pub flow: Flow,
    /// The request has the header [`CALLS`].
    pub asks_about_calls: bool,
    /// What the request proves if the PBX accepts it.
    pub vouch: Option<PbxVouch>,
    /// Each Contact with whether it is removed.
    contacts: Vec<(String, bool)>,
}

/// How the requests of the upstream come to a dispatcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Path,
    Contact,
    /// They come only if the upstream sends them to the source of the REGISTER, which its response does not show.
    Unconfirmed,
}

/// A phone that registered through this dispatcher.
#[derive(Clone, Debug)]
pub struct RegisteredPhone {
    pub contact: String,
    pub flow: Flow,
    pub registered_at: Instant,
    expires_at: Instant,
}

#[derive(Default)]
struct User {
    /// Of the last registration.
    way: Option<Way>,
    /// The phone that registered last is the last.
    phones: Vec<RegisteredPhone>,
}

/// With this header a REGISTER asks how calls reach its user. The 200 has the answer in the same header.
pub const CALLS: &str = "Vedette-Calls";
/// REGISTERs that wait for a response at most.
const MAX_ASKED: usize = 16_384;
/// Phones of one user, and users of one user part.
const MAX_PHONES: usize = 16;
/// The Contacts of one REGISTER, in bytes.
const MAX_CONTACTS: usize = 2_048;
/// The Contact that removes all.
const ALL: &str = "*";

impl Registrations {
    pub fn new(max_users: usize) -> Registrations {
        Registrations {
            asked: Cache::new(MAX_ASKED),
            users: Cache::new(max_users),
            contact_users: Cache::new(max_users),
        }
    }

    /// Handles a REGISTER.
    pub fn ask(&mut self, key: Key, request: &Message, from: &Flow, vouch: Option<PbxVouch>) {
        let user = request.to().ok().and_then(|to| PresentityKey::of(to.uri));
        let size: usize = request.values(Name::Contact).map(|contact| contact.len() + 32).sum();
        let (Some(user), Ok(contacts), ..=MAX_CONTACTS) = (user, request.contacts(), size) else { return };
        let default = request.expires().ok().flatten();
        let contacts = match contacts {
            Contacts::Star => vec![(ALL.to_owned(), true)],
            Contacts::List(list) => {
                list.iter().map(|one| (one.uri.to_owned(), expires(one).or(default) == Some(0))).collect()
            }
        };
        let (flow, asks_about_calls) =
            (forward::listening(request, from), request.extension(CALLS).is_some());
        self.asked.insert(key, Asked { user, flow, asks_about_calls, vouch, contacts });
    }

    /// Returns the REGISTER of a 200.
    pub fn accepted(&mut self, key: Key, response: &Message) -> Option<Asked> {
        let status = response.status().filter(|status| *status >= 200)?;
        self.asked.remove(&key).filter(|_| status == 200)
    }

    /// Records what the upstream has accepted. The Contacts of the response have no tokens.
    pub fn record(&mut self, asked: &Asked, response: &Message, way: Way, now: Instant) {
        for (contact, lifetime) in asked.lifetimes(response) {
            let user = self.users.get_or_default(asked.user.clone());
            user.phones.retain(|phone| {
                now < phone.expires_at && contact != ALL && !is_same(&phone.contact, contact)
            });
            if lifetime.is_zero() {
                continue;
            }
            user.way = Some(way);
            if way != Way::Path {
                let phone = RegisteredPhone {
                    contact: contact.to_owned(),
                    flow: asked.flow,
                    registered_at: now,
                    expires_at: now + lifetime,
                };
                push_bounded(&mut user.phones, phone);
                let contact_users = self.contact_users.get_or_default(user_part(contact));
                contact_users.retain(|user| *user != asked.user);
                push_bounded(contact_users, asked.user.clone());
            }
        }
    }

    /// Iterates over the phones of a user, the one that registered last first.
    pub fn phones(&self, user: &PresentityKey, now: Instant) -> impl Iterator<Item = &RegisteredPhone> {
        let phones = self.users.peek(user).into_iter().flat_map(|user| user.phones.iter().rev());
        phones.filter(move |phone| now < phone.expires_at)
    }

    /// Iterates over the users who have registered a Contact with the user part of this URI.
    pub fn users_of(&self, contact: &str) -> impl Iterator<Item = &PresentityKey> {
        self.contact_users.peek(&user_part(contact)).into_iter().flatten()
    }

    pub fn way(&self, user: &PresentityKey) -> Option<Way> {
        self.users.peek(user)?.way
    }

    /// Returns how many users were forgotten for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        self.users.take_evictions()
    }
}

impl Asked {
    pub fn contacts(&self) -> Vec<&str> {
        self.contacts.iter().map(|(contact, _)| contact.as_str()).collect()
    }

    /// Returns how long the phone stays registered; zero after a removal or a query.
    pub fn lifetime(&self, response: &Message) -> Duration {
        self.lifetimes(response).map(|(_, lifetime)| lifetime).max().unwrap_or_default()
    }

    /// Returns the way that the upstream's own response shows, with its tokens.
    pub fn way(&self, response: &Message, local: &LocalAddresses) -> Way {
        let is_own = |uri: &str| {
            Uri::parse(uri)
                .ok()
                .and_then(|uri| uri.socket_addr())
                .is_some_and(|address| local.listener(address).is_some())
        };
        // Kamailio and OpenSIPS show in `received` where they send requests.
        let leads_here = |contact: NameAddr<'_>| {
            let is_of_phone = self.contacts.iter().any(|(own, _)| user_part(own) == user_part(contact.uri));
            is_of_phone
                && (is_own(contact.uri)
                    || contact.params.unquoted("received").is_some_and(|uri| is_own(&uri)))
        };
        let values = |name| response.values(name).filter_map(NameAddr::parse);
        if values(Name::Path).any(|path| is_own(path.uri)) {
            Way::Path
        } else if values(Name::Contact).any(leads_here) {
            Way::Contact
        } else {
            Way::Unconfirmed
        }
    }

    fn lifetimes(&self, response: &Message) -> impl Iterator<Item = (&str, Duration)> {
        let default = response.expires().ok().flatten().unwrap_or(3_600);
        let granted = move || response.values(Name::Contact).filter_map(NameAddr::parse);
        self.contacts.iter().map(move |(contact, is_removed)| {
            let seconds = match granted().find(|granted| is_same(granted.uri, contact)) {
                _ if *is_removed => 0,
                Some(granted) => expires(&granted).unwrap_or(default),
                // Some registrars answer with another address, or with none.
                None => granted().filter_map(|granted| expires(&granted)).max().unwrap_or(default),
            };
            (contact.as_str(), Duration::from_secs(seconds.into()))
        })
    }
}

/// Returns the user part of a URI without escapes; empty if it has none.
pub fn user_part(uri: &str) -> String {
    Uri::parse(uri).ok().and_then(|uri| uri.user).map(sip::unescape).unwrap_or_default().into_owned()
}

fn expires(contact: &NameAddr<'_>) -> Option<u32> {
    contact.params.unquoted("expires")?.parse().ok()
}

fn push_bounded<T>(list: &mut Vec<T>, element: T) {
    if list.len() >= MAX_PHONES {
        list.remove(0);
    }
    list.push(element);
}
