//! Which user a phone belongs to, learnt from the REGISTERs that pass.

mod contact_ports;
mod findings;
mod refusals;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::control::{BindingFinding, PbxVouch, VouchFlaw};
use sip::header::{Contacts, NameAddr};
use sip::{Instant, Message, digest};

use self::contact_ports::ContactPorts;
use self::findings::FlowState;
use super::listing::ListedContacts;
use super::removals::Removals;
use super::report::{ObservedChange, ObserverReport};
use crate::branch::Key;
use crate::contact::{is_same, push_id};
use crate::local_addresses::Flow;
use crate::settings::ProxyLimits;
use crate::upstream::relay;
use crate::vouching::{is_proxied, outbound_parameters, realm_of};

pub struct Phones {
    max_bindings: usize,
    known: BTreeMap<BindingKey, Binding>,
    /// When each binding is due.
    timers: BTreeSet<(Instant, BindingKey)>,
    asked: Cache<Key, OpenRegister>,
    /// The last list of each user, by the name that the managers know.
    listings: Cache<PresentityKey, ListedContacts>,
    /// The OPTIONS that phones have not answered yet.
    probes: Cache<Key, Phone>,
    /// The phones with a binding whose flow is dead or in its grace. Only their answers change a binding, so the others cost no search.
    suspected: BTreeSet<Phone>,
    contact_ports: ContactPorts,
    /// The users of calls whose first INVITE has no final response yet.
    invited: Cache<Key, PresentityKey>,
    /// The bindings whose report has no response yet.
    sent: Cache<Key, SentReport>,
    changed: BTreeSet<BindingKey>,
    removals: Removals,
    refused: u64,
}

/// A REGISTER without a response yet.
struct OpenRegister {
    /// Each with whether it is removed. The response has the contacts of other phones too.
    contacts: Vec<(String, bool)>,
    source: SocketAddr,
    /// The hash of the nonce in its only digest.
    nonce: Option<u64>,
    is_proxied: bool,
    outbound: Option<Box<str>>,
    realm: Option<Box<str>>,
    vouch: Option<PbxVouch>,
}

struct SentReport {
    key: BindingKey,
    at: Instant,
    /// The CSeq and the flow, if the report may be a vouch.
    vouch: Option<(u32, Flow)>,
}

/// The remote end of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Phone {
    pub(super) remote: SocketAddr,
    pub(super) connection: u64,
}

/// A contact of a user at a phone, which may have several accounts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BindingKey {
    phone: Phone,
    user: PresentityKey,
    contact: String,
}

#[derive(Debug)]
struct Binding {
    registered_at: Instant,
    expires_at: Instant,
    /// The upstream keeps the binding, so the managers must learn it.
    is_upstream: bool,
    /// The REGISTER has passed another proxy, so the flow is that of the proxy.
    is_proxied: bool,
    /// Until when managers have the binding.
    reported_until: Instant,
    /// When to report again, unless a manager confirms the last report.
    retry_at: Option<Instant>,
    call_id: String,
    cseq: u32,
    /// The CSeq up to which all requests with this Call-ID have passed here, challenged ones too.
    seen: u32,
    flow: Flow,
    /// The source of the REGISTER. Its responses may go to another port.
    source: SocketAddr,
    /// The hashes of the nonces in the last challenge since that REGISTER, while the binding has a vouch.
    nonces: Vec<u64>,
    flow_state: FlowState,
    /// When the flow counts as dead, unless the phone answers or registers.
    dead_at: Option<Instant>,
    /// See [`outbound_parameters`]; only at a PBX that vouches.
    outbound: Option<Box<str>>,
    /// The realm for which the phone has its password, at a PBX that vouches.
    realm: Option<Box<str>>,
    vouch: Option<PbxVouch>,
    due: Instant,
}

/// REGISTERs that wait for a response at most, and reports.
const ASKED: usize = 16_384;
/// The contacts of one REGISTER, in bytes, with some for each. Calls of a phone with more light no lamp.
const LONGEST_CONTACTS: usize = 2_048;
/// Calls with a longer Call-ID light no lamp.
const LONGEST_CALL_ID: usize = 256;
/// Managers keep a binding for longer than the upstream, so that phones which register every minute to keep their flow open
/// cause few reports. When the binding ends at the upstream, it is removed.
const LONGER: Duration = Duration::from_secs(600);
/// The same at a PBX that vouches, because the vouch must end in time without this dispatcher too. Each refresh is reported.
const LONGER_WITH_VOUCH: Duration = Duration::from_secs(10);
/// The lists that wait for the response to their report.
const MAX_LISTINGS: usize = 4_096;
/// Wait after the managers failed to record a binding.
const RETRY: Duration = Duration::from_secs(40);
/// The contact of a REGISTER that removes all contacts.
const ALL: &str = "*";

impl Phones {
    pub fn new(limits: &ProxyLimits) -> Phones {
        Phones {
            max_bindings: limits.observed_phones,
            known: BTreeMap::new(),
            timers: BTreeSet::new(),
            asked: Cache::new(ASKED),
            listings: Cache::new(MAX_LISTINGS),
            probes: Cache::new(limits.observed_phones),
            suspected: BTreeSet::new(),
            contact_ports: ContactPorts::default(),
            invited: Cache::new(limits.observed_calls),
            sent: Cache::new(ASKED),
            changed: BTreeSet::new(),
            removals: Removals::default(),
            refused: 0,
        }
    }

    /// Handles a REGISTER.
    pub fn asked(&mut self, key: Key, request: &Message, source: SocketAddr) {
        let contacts = match request.contacts() {
            Ok(Contacts::List(contacts))
                if contacts.iter().map(|contact| contact.uri.len() + 64).sum::<usize>()
                    > LONGEST_CONTACTS =>
            {
                self.refused += 1;
                return;
            }
            Ok(Contacts::List(contacts)) => {
                let default = request.expires().ok().flatten();
                let ends = |contact| expires(contact).or(default) == Some(0);
                contacts.iter().map(|contact| (contact.uri.to_owned(), ends(contact))).collect()
            }
            Ok(Contacts::Star) => [(ALL.to_owned(), true)].into(),
            Err(_) => return,
        };
        self.asked.insert(
            key,
            OpenRegister {
                contacts,
                source,
                nonce: digest::sole_credentials(request)
                    .map(|digest| placement::hash(digest.nonce.as_bytes())),
                is_proxied: is_proxied(request),
                outbound: outbound_parameters(request),
                realm: realm_of(request),
                vouch: None,
            },
        );
    }

    /// Takes what the upstream's 200 shows besides the lifetimes. Call it before [`Self::answered`].
    pub fn accepted(
        &mut self,
        key: Key,
        user: PresentityKey,
        listing: Option<ListedContacts>,
        vouch: Option<PbxVouch>,
    ) {
        if let Some(asked) = self.asked.get(&key) {
            asked.vouch = vouch;
        }
        match listing {
            Some(listing) => self.listings.insert(user, listing),
            None => _ = self.listings.remove(&user),
        }
    }

    /// Handles the response to a REGISTER.
    pub fn answered(&mut self, key: Key, response: &Message, flow: &Flow, is_upstream: bool, now: Instant) {
        let Some(status @ (200 | 401 | 403 | 407)) = response.status() else { return };
        let asked = self.asked.remove(&key);
        let user = response.to().ok().and_then(|to| PresentityKey::of(to.uri));
        let (Some(asked), Some(user), Ok(granted)) = (asked, user, response.contacts()) else { return };
        let granted = if let Contacts::List(granted) = &granted { granted.as_slice() } else { &[] };
        let (phone, default) = (Phone::of(flow), response.expires().ok().flatten().unwrap_or(3_600));
        let (call_id, cseq) = (response.call_id(), response.cseq().map_or(0, |cseq| cseq.number));
        for (contact, is_removed) in &asked.contacts {
            let key = BindingKey { phone, user: user.clone(), contact: contact.clone() };
            if status != 200 {
                let challenged =
                    self.known.get_mut(&key).filter(|binding| binding.is_followed_by(call_id, cseq));
                challenged.into_iter().for_each(|binding| binding.seen = cseq);
                self.handle_refusal(&key, &asked, response);
                continue;
            }
            let listed = granted.iter().find(|granted| is_same(granted.uri, contact));
            let seconds = match listed {
                _ if contact == ALL => 0,
                Some(granted) => expires(granted).unwrap_or(default),
                None if *is_removed => 0,
                // Some registrars answer with another address, or with none.
                None => granted.iter().filter_map(expires).max().unwrap_or(default),
            };
            let vouch = match listed {
                Some(_) => asked.vouch,
                None => asked.vouch.map(|vouch| PbxVouch { flaw: Some(VouchFlaw::Unlisted), ..vouch }),
            };
            let needs_no_flow = asked.is_proxied || push_id(contact).is_some();
            let binding = Binding {
                registered_at: now,
                is_proxied: asked.is_proxied,
                flow_state: if needs_no_flow { FlowState::Unneeded } else { FlowState::Alive },
                dead_at: None,
                outbound: vouch.and_then(|_| asked.outbound.clone()),
                realm: vouch.and_then(|_| asked.realm.clone()),
                vouch,
                expires_at: now + Duration::from_secs(seconds.into()),
                is_upstream,
                reported_until: now,
                retry_at: None,
                call_id: call_id.to_owned(),
                cseq,
                seen: cseq,
                flow: *flow,
                source: asked.source,
                nonces: Vec::new(),
                due: now,
            };
            match seconds {
                0 => self.log_out(&key, &binding, now),
                _ => self.set(key, binding, now),
            }
        }
    }

    /// Handles the first INVITE of a call. It names the user also if this dispatcher has restarted since the phone registered, or
    /// is another one: by the Path of the registration, or by the phone's credentials, which the upstream checks before it rings.
    pub fn invited(&mut self, key: Key, invite: &Message, flow: &Flow, by_phone: bool) {
        if invite.call_id().len() > LONGEST_CALL_ID {
            return;
        }
        let user = match by_phone {
            true => self.caller(invite, flow),
            false => self.called_user(invite, flow),
        };
        if let Some(user) = user {
            self.invited.insert(key, user);
        }
    }

    /// Returns the user whose phone calls. From may hide it.
    fn caller(&self, invite: &Message, flow: &Flow) -> Option<PresentityKey> {
        let contact = match invite.contacts() {
            Ok(Contacts::List(contacts)) => contacts.first().map(|contact| contact.uri.to_owned()),
            _ => None,
        };
        let by_contact = || self.user_at(Phone::of(flow), &contact?);
        self.user_within(flow, invite, true).or_else(by_contact).or_else(|| authenticated(invite))
    }

    /// Returns the user whose phone the upstream calls.
    pub fn called_user(&self, invite: &Message, flow: &Flow) -> Option<PresentityKey> {
        relay::user_of(invite).or_else(|| self.user_at(Phone::of(flow), invite.request_uri()))
    }

    /// Returns the user whose phone sent or got this first INVITE of a call. Some phones respond from another port than they
    /// listen on, so their address does not tell.
    pub fn invited_user(&self, invite: Key) -> Option<PresentityKey> {
        self.invited.peek(&invite).cloned()
    }

    /// Returns the user whose phone takes part in an earlier call. `from_phone`: From is the phone's side of this message.
    pub fn user_within(&self, flow: &Flow, message: &Message, from_phone: bool) -> Option<PresentityKey> {
        let party = if from_phone { message.from() } else { message.to() };
        let party = party.ok().and_then(|party| PresentityKey::of(party.uri));
        let phone = Phone::of(flow);
        let is_registered = |user: &PresentityKey| self.bindings(phone).any(|key| key.user == *user);
        party.filter(is_registered).or_else(|| self.only_user(phone))
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.removals.poll_timeout()).min()
    }

    /// Finds the bindings that have ended, and those whose report was lost.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some((at, key)) = self.timers.first().filter(|(at, _)| *at <= now).cloned() {
            self.timers.remove(&(at, key.clone()));
            let Some(binding) = self.known.get_mut(&key) else { continue };
            if binding.expires_at <= now {
                self.expire(&key, now);
                continue;
            }
            if binding.retry_at.take_if(|retry_at| *retry_at <= now).is_some() {
                binding.reported_until = now;
                self.changed.insert(key.clone());
            }
            if binding.dead_at.take_if(|dead_at| *dead_at <= now).is_some() {
                self.set_flow_state(&key, FlowState::Dead, now);
            }
            self.schedule(&key, now);
        }
    }

    /// Returns the next change that managers must learn, as the report with this key.
    pub fn poll_report(&mut self, report: Key, now: Instant) -> Option<ObserverReport> {
        if let Some(removal) = self.removals.poll_report(report, now) {
            return Some(removal);
        }
        while let Some(key) = self.changed.pop_first() {
            let Some(binding) = self.known.get_mut(&key) else { continue };
            let longer = if binding.vouch.is_some() { LONGER_WITH_VOUCH } else { LONGER };
            let expires = binding.expires_at - now + longer;
            (binding.reported_until, binding.retry_at) = (now + expires, Some(now + RETRY));
            let change = binding.change(&key.contact, expires, false);
            let vouch = binding.vouch.map(|_| (binding.cseq, binding.flow));
            self.schedule(&key, now);
            let user = key.user.clone();
            self.sent.insert(report, SentReport { key, at: now, vouch });
            return Some(ObserverReport { key: report, user, change });
        }
        None
    }

    pub fn confirmed(&mut self, report: Key) {
        self.removals.confirmed(report);
        let Some(SentReport { key, at, vouch }) = self.sent.remove(&report) else { return };
        if let Some(binding) = self.known.get_mut(&key) {
            binding.retry_at = None;
        } else if let Some((cseq, flow)) = vouch {
            // The binding has ended meanwhile, and its removal may have overtaken this report.
            self.report_finding(&key, cseq, flow, BindingFinding::Unlisted, at);
        }
    }

    /// A removal or a vouch is reported again after `wait`.
    pub fn failed(&mut self, report: Key, wait: Duration, now: Instant) {
        self.removals.failed(report, now + wait);
        let Some(SentReport { key, .. }) = self.sent.remove(&report) else { return };
        if let Some(binding) = self.known.get_mut(&key) {
            binding.retry_at = Some(now + if binding.vouch.is_some() { wait } else { RETRY });
            self.schedule(&key, now);
        }
    }

    /// Returns the realm of a vouch for this flow and user that is younger than `max_age`.
    pub fn realm_of_new_vouch(
        &self,
        flow: &Flow,
        is_user: impl Fn(&PresentityKey) -> bool,
        max_age: Duration,
        now: Instant,
    ) -> Option<&str> {
        self.bindings(Phone::of(flow)).find_map(|key| {
            let binding = self.known.get(key)?;
            let is_new = binding.vouch?.flaw.is_none() && now - binding.registered_at < max_age;
            binding.realm.as_deref().filter(|_| is_new && is_user(&key.user))
        })
    }

    pub fn take_refused(&mut self) -> u64 {
        std::mem::take(&mut self.refused)
    }

    fn bindings(&self, phone: Phone) -> impl Iterator<Item = &BindingKey> {
        let first = BindingKey { phone, user: PresentityKey::restored(""), contact: String::new() };
        self.known.range(first..).map(|(key, _)| key).take_while(move |key| key.phone == phone)
    }

    /// Returns the user of a phone with one account. The flow of a proxy has no such user: its other phones may have registered at another
    /// dispatcher, and the end of their calls would be reported for the wrong user.
    fn only_user(&self, phone: Phone) -> Option<PresentityKey> {
        let mut keys = self.bindings(phone);
        let first = keys.next()?;
        let is_only = !self.known[first].is_proxied && keys.all(|key| key.user == first.user);
        is_only.then(|| first.user.clone())
    }

    /// Returns the user with this contact at the phone.
    fn user_at(&self, phone: Phone, contact: &str) -> Option<PresentityKey> {
        let found = self.bindings(phone).find(|key| is_same(&key.contact, contact));
        found.map(|key| key.user.clone()).or_else(|| self.only_user(phone))
    }

    fn set(&mut self, key: BindingKey, mut binding: Binding, now: Instant) {
        for contact in [&key.contact, ALL] {
            self.removals.cancel(&(key.user.clone(), contact.to_owned()));
        }
        let previous = self.known.get(&key);
        if previous.is_none() && self.known.len() >= self.max_bindings {
            self.refused += 1;
            return;
        }
        if let Some(previous) = previous {
            (binding.due, binding.retry_at) = (previous.due, previous.retry_at);
            if binding.realm.is_none() {
                binding.realm.clone_from(&previous.realm);
            }
            let has_news = previous.vouch.is_some()
                || binding.vouch.is_some()
                || previous.flow_state != binding.flow_state;
            // After a gap in the CSeqs the phone may have logged out over another flow.
            if !has_news && previous.is_followed_by(&binding.call_id, binding.cseq) {
                binding.reported_until = previous.reported_until;
            }
        }
        if binding.is_upstream && binding.reported_until < binding.expires_at {
            self.changed.insert(key.clone());
        }
        if binding.flow_state != FlowState::Unneeded {
            self.contact_ports.add(&key, &binding.flow);
        }
        self.known.insert(key.clone(), binding);
        self.schedule(&key, now);
    }

    /// Handles a removal that the registrar has accepted. It is reported also if the contact was registered over another flow, or
    /// before this dispatcher started.
    fn log_out(&mut self, key: &BindingKey, request: &Binding, now: Instant) {
        let is_removed =
            |known: &&BindingKey| known.user == key.user && [&known.contact, ALL].contains(&&*key.contact);
        for removed in self.bindings(key.phone).filter(is_removed).cloned().collect::<Vec<_>>() {
            self.take(&removed);
        }
        if request.is_upstream {
            self.report_removal(key, request.change(&key.contact, Duration::ZERO, true), now);
        }
    }

    /// Removes a binding whose lifetime is over, and reports that if managers have it.
    fn expire(&mut self, key: &BindingKey, now: Instant) {
        if let Some(mut binding) = self.take(key).filter(|binding| binding.reported_until > now) {
            // The removal by this dispatcher follows the phone's own request.
            binding.cseq = binding.cseq.saturating_add(1);
            self.report_removal(key, binding.change(&key.contact, Duration::ZERO, false), now);
        }
    }

    fn take(&mut self, key: &BindingKey) -> Option<Binding> {
        let binding = self.known.remove(key)?;
        self.timers.remove(&(binding.due, key.clone()));
        self.changed.remove(key);
        self.contact_ports.remove(key, &binding.flow);
        if self.bindings(key.phone).next().is_none() {
            self.suspected.remove(&key.phone);
        }
        Some(binding)
    }

    fn report_removal(&mut self, key: &BindingKey, change: ObservedChange, now: Instant) {
        match self.removals.len() < self.max_bindings {
            true => self.removals.add((key.user.clone(), key.contact.clone()), change, now),
            false => self.refused += 1,
        }
    }

    fn schedule(&mut self, key: &BindingKey, now: Instant) {
        let Some(binding) = self.known.get_mut(key) else { return };
        let due = [binding.retry_at, binding.dead_at]
            .into_iter()
            .flatten()
            .fold(binding.expires_at, Instant::min)
            .max(now);
        self.timers.remove(&(binding.due, key.clone()));
        binding.due = due;
        self.timers.insert((due, key.clone()));
    }
}

impl Phone {
    pub fn of(flow: &Flow) -> Phone {
        Phone { remote: flow.remote, connection: flow.connection }
    }
}

impl Binding {
    /// Returns whether no request of the phone came between the last one here and this one.
    fn is_followed_by(&self, call_id: &str, cseq: u32) -> bool {
        self.call_id == call_id && cseq <= self.seen.saturating_add(1)
    }

    fn change(&self, contact: &str, expires: Duration, is_log_out: bool) -> ObservedChange {
        ObservedChange::Binding {
            contact: contact.to_owned(),
            expires,
            call_id: self.call_id.clone(),
            cseq: self.cseq,
            phone: self.flow,
            is_log_out,
            vouch: self.vouch.filter(|_| !expires.is_zero()),
            realm: self.realm.clone(),
            outbound: self.outbound.clone(),
        }
    }
}

/// Returns the user in From if all credentials of the request have that name.
pub fn authenticated(invite: &Message) -> Option<PresentityKey> {
    let sender = invite.from().ok().and_then(|from| PresentityKey::of(from.uri))?;
    let mut names = digest::usernames(invite).map(|username| {
        PresentityKey::of_username(&username, sender.domain(), Some(&sender)).as_ref() == Some(&sender)
    });
    (names.next()? && names.all(|is_sender| is_sender)).then_some(sender)
}

fn expires(contact: &NameAddr<'_>) -> Option<u32> {
    contact.param("expires").flatten()?.trim_matches('"').parse().ok()
}
