//! Requests of the upstream that name a phone only by its Contact, because the upstream ignores Path.
//!
//! The token in the Contact names the user, and a manager names the flows of that user's phones. A Contact has no token if an older
//! release registered it, if it has no room, or if the upstream drops parameters. The user is then taken from To or from the user
//! part of the Contact. If that leaves the domain open, the request is refused, because it could reach the phone of another tenant.

use std::time::Duration;

use placement::PresentityKey;
use sip::control::{Location, Onward};
use sip::{Edit, FlowToken, Instant, Message, Method, Name, Uri, uri};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::contact::{self, ShortToken};
use crate::forward::route_uri;
use crate::hop::PhoneFlow;
use crate::incoming::{Caller, Request};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::locator::{KnownBy, Located, Locator, Lookup, Wanted};
use crate::network::{ProxyEvent, Queue, full};
use crate::presence_side::PresenceSide;
use crate::refusal::ProxyRefusal;
use crate::upstream::routing_policy::{Route, Side};
use crate::upstream::{branch, relay};

/// Managers may not know a younger registration yet.
const FRESH: Duration = Duration::from_secs(3);

impl PbxSide {
    /// Returns the Contact that a request from the upstream's side is for, if it may be for one. `route` is where it goes otherwise.
    pub(super) fn wanted(
        &self,
        request: &Message,
        from: &Flow,
        route: Route,
        now: Instant,
        local: &LocalAddresses,
    ) -> Option<Wanted> {
        if let Some((user, contact)) = contact::restored(request.request_uri()) {
            return Some(Wanted { contact, user: Some(user), known_by: KnownBy::Token });
        }
        let contact = request.request_uri().to_owned();
        if let Some(token) = ShortToken::of(&contact) {
            // The hash has one user, so the order only saves time: a search of all domains hashes each of them.
            let of_sender = || {
                let mut domains =
                    self.upstreams.at(from.remote).into_iter().flat_map(|at| self.upstreams[at].served());
                domains.find_map(|domain| token.user_in(domain))
            };
            let served = || local.find_in_domains(|domain| token.user_in(domain));
            let registered =
                || self.registrations.users_of(&contact).find_map(|user| token.user_in(user.domain()));
            let at_pbx_address = || token.user_in(&from.remote.ip().to_canonical().to_string());
            let user = registered().or_else(of_sender).or_else(served).or_else(at_pbx_address);
            return Some(Wanted { contact, user, known_by: KnownBy::ShortToken(token) });
        }
        let may_be_for_phone =
            route == Route::Upstream || matches!(request.method(), Method::Options | Method::Notify);
        let target = Uri::parse(request.request_uri()).ok().filter(|target| !local.serves(target.host))?;
        // A phone on the upstream's machine must not call past the upstream.
        if !may_be_for_phone || !self.upstreams.is_server(from.remote) {
            return None;
        }
        let name = target.user?;
        let is_rewritten = local.is_local(&target);
        let known_by = if is_rewritten { KnownBy::UserPart } else { KnownBy::Address };
        let called = request.to().ok().and_then(|to| PresentityKey::of(to.uri));
        let called = called
            .filter(|called| local.serves(called.domain()) && self.speaks_for(from, called.domain(), local));
        if called.is_some() {
            return Some(Wanted { contact, user: called, known_by });
        }
        let domain = self.domain_of(from, None, local);
        let user_in = |domain: String| PresentityKey::of(&format!("sip:{name}@{domain}"));
        if let Some(id) = contact::push_id(&contact) {
            // An id for push matches only one app, but that app may have accounts in several domains.
            let domain = domain.filter(|domain| {
                let users = self.registrations.users_of(&contact);
                let others = users.filter(|user| {
                    !user.domain().eq_ignore_ascii_case(domain) && self.speaks_for(from, user.domain(), local)
                });
                let mut phones = others.flat_map(|user| self.registrations.phones(user, now));
                !phones.any(|phone| contact::push_id(&phone.contact).as_ref() == Some(&id))
            });
            return Some(Wanted { contact, user: domain.and_then(user_in), known_by });
        }
        if self.domain_of(from, domain.as_deref(), local).is_none() {
            return Some(Wanted { contact, user: domain.and_then(user_in), known_by });
        }
        let known_by = if is_rewritten { KnownBy::Nothing } else { known_by };
        Some(Wanted { contact, user: None, known_by })
    }

    /// Returns the first served domain of the upstream at this flow, apart from `except`.
    fn domain_of(&self, from: &Flow, except: Option<&str>, local: &LocalAddresses) -> Option<String> {
        let is_wanted = |domain: &&str| except.is_none_or(|except| !except.eq_ignore_ascii_case(domain));
        let senders = self.upstreams.at(from.remote);
        if senders.is_empty() {
            return local.domains().find(is_wanted).map(str::to_owned);
        }
        let mut configured = local.configured_domains().iter().map(String::as_str).filter(is_wanted);
        let added = || senders.iter().filter_map(|at| self.upstreams[*at].served().find(is_wanted)).min();
        configured.find(|domain| self.speaks_for(from, domain, local)).or_else(added).map(str::to_owned)
    }

    /// Finds the phone of a Contact, and sends the request to it.
    pub(super) fn look_up(&mut self, request: &Message, from: &Flow, wanted: Wanted, cx: &mut Context) {
        let now = cx.now;
        if wanted.user.as_ref().is_some_and(|user| !self.speaks_for(from, user.domain(), &cx.presence.local))
        {
            return cx.refuse(request, from, ProxyRefusal::OtherUpstream);
        }
        let key = branch::key(request, from);
        if self.locator.join(key, request) {
            return;
        }
        let (fallback, registered_at) = self.known_phone(request, from, &wanted, now, cx.presence).unzip();
        let is_fresh = registered_at.is_some_and(|at| now < at + FRESH)
            && fallback.as_ref().map(|known| &known.user) == wanted.user.as_ref();
        let is_delayed = !self.locator.is_full()
            && wanted.user.as_ref().is_some_and(|user| self.registering.delays(key, request, user, now));
        let user = wanted.user.clone().map(|user| cx.presence.local.canonical(user));
        let user = user.filter(|user| !is_fresh && cx.presence.local.serves(user.domain()));
        let lookup = Lookup { key, messages: vec![request.clone()], from: *from, wanted, fallback };
        if is_delayed {
            return self.locator.wait_for_register(lookup, now);
        }
        full(cx.network, Queue::Observed, self.locator.is_full().into());
        let Some(user) = user.filter(|_| !self.locator.is_full()) else {
            return self.located(lookup, None, cx);
        };
        let question = Locator::question_key(key);
        self.locator.wait(lookup, now);
        let bytes = cx.presence.origin(question).phones_question(&user.uri(), request.call_id());
        if !self.send_own_request(question, bytes, cx)
            && let Some(lookup) = self.locator.take(question)
        {
            self.located(lookup, None, cx);
        }
    }

    /// Continues with the answer of a manager, or without one.
    pub(super) fn located(&mut self, lookup: Lookup, answer: Option<Onward>, cx: &mut Context) {
        let Lookup { key, messages, from, wanted, fallback } = lookup;
        let phone =
            answer.and_then(|answer| wanted.choose(answer.phones.into_iter(), |phone| &phone.contact));
        let named = phone.zip(wanted.user.clone()).map(|(phone, user)| Located {
            caller: self.upstream_caller(&from, Some(&user), &cx.presence.local),
            user,
            phone: Some(phone),
        });
        let located = named.or(fallback);
        // OpenSIPS sends an INVITE by Path, but the ACK of its refusal without a Route.
        let is_new = messages.iter().any(|message| !matches!(message.method(), Method::Ack | Method::Cancel));
        if located.is_some() && is_new {
            for at in self.upstreams.at(from.remote) {
                let upstream = &mut self.upstreams[at];
                let is_first = upstream.used_contact();
                // A connection that the server has opened comes from another port.
                if is_first && from.transport.reliable() && upstream.is(from.remote) {
                    cx.network.note(ProxyEvent::ContactsOnConnection(at));
                }
            }
        }
        for message in &messages {
            match &located {
                Some(located) => self.send_to_located(key, message, &from, located, cx),
                None if wanted.has_token() => {
                    self.refuse_for_phone(message, &from, ProxyRefusal::NoPhone, cx)
                }
                None => {
                    match self.policy.route(
                        message,
                        Side::Upstream,
                        &cx.presence.local,
                        self.relay.flow_key(),
                    ) {
                        Route::Managers => self.pass_unchecked(message, &from, cx),
                        _ => self.refuse_for_phone(message, &from, ProxyRefusal::SentBack, cx),
                    }
                }
            }
        }
    }

    pub(super) fn locator_timeout(&mut self, cx: &mut Context) {
        while let Some(lookup) = self.locator.take_overdue(cx.now) {
            cx.presence.pending.answered(Locator::question_key(lookup.key), cx.now);
            self.located(lookup, None, cx);
        }
    }

    /// Sends a request to a phone as a registrar would that uses its Path.
    pub(super) fn send_to_located(
        &mut self,
        key: Key,
        message: &Message,
        from: &Flow,
        located: &Located,
        cx: &mut Context,
    ) {
        if message.method() == Method::Invite && self.locator.call(key, cx.now).is_none() {
            self.locator.remember_call(key, located.clone(), cx.now);
        }
        let mut edit =
            Edit::new(message).strip(Name::Route).insert(Name::Route, relay::route_of_user(&located.user));
        let phone = located.phone.as_ref().and_then(|phone| self.flow_of(phone, &cx.presence.local));
        if let Some(Location { contact, route }) = &located.phone {
            let further = route.split_once(',').map_or("", |(_, further)| further);
            edit = edit.request_uri(&uri::in_request(contact));
            if !further.is_empty() {
                edit = edit.insert(Name::Route, further.trim());
            }
        }
        let Some(message) = cx.presence.parse(edit.finish()) else {
            return cx.refuse(message, from, ProxyRefusal::TooLarge);
        };
        let (caller, user) = (located.caller, Some(located.user.clone()));
        self.receive_for_phone(
            Request { key, message, from: *from, caller, user, phone, history: Default::default() },
            cx,
        );
    }

    /// Reads the flow of a registered phone. A manager has verified the token, perhaps with a secret that was replaced since.
    pub(super) fn flow_of(&self, phone: &Location, local: &LocalAddresses) -> Option<PhoneFlow> {
        let uri = route_uri(phone.route.split(',').next()?.as_bytes())?;
        let dispatcher = uri.socket_addr().filter(|address| *address != local.inner());
        Some(PhoneFlow { token: FlowToken::read(uri.user?)?, dispatcher })
    }

    /// Returns whether a phone has registered over a connection to this dispatcher that has ended.
    pub(super) fn is_closed(&self, phone: &Location, cx: &Context) -> bool {
        self.flow_of(phone, &cx.presence.local).is_some_and(|flow| {
            flow.dispatcher.is_none()
                && flow.token.transport.reliable()
                && !cx.network.is_open(flow.token.connection)
        })
    }

    /// Returns the phone that registered this Contact through this dispatcher, and when it did.
    fn known_phone(
        &self,
        request: &Message,
        from: &Flow,
        wanted: &Wanted,
        now: Instant,
        presence: &PresenceSide,
    ) -> Option<(Located, Instant)> {
        let of = |user: &PresentityKey| {
            let phone = wanted.choose(self.registrations.phones(user, now), |phone| &phone.contact)?;
            let location = Location {
                contact: phone.contact.clone(),
                route: presence.forwarder.route_to(&phone.flow, &presence.local),
            };
            let caller = self.upstream_caller(from, Some(user), &presence.local);
            Some((Located { user: user.clone(), phone: Some(location), caller }, phone.registered_at))
        };
        let found = wanted.user.as_ref().and_then(of);
        if found.is_some() || wanted.has_token() {
            return found;
        }
        // Phones of several customers may have the same Contact, each in its own network.
        let called = request
            .to()
            .ok()
            .and_then(|to| PresentityKey::of(to.uri))
            .filter(|called| presence.local.serves(called.domain()));
        let may_be_called = |user: &&PresentityKey| {
            self.speaks_for(from, user.domain(), &presence.local)
                && called.as_ref().is_none_or(|called| called.domain() == user.domain())
        };
        let mut found = self.registrations.users_of(&wanted.contact).filter(may_be_called).filter_map(of);
        found.next().filter(|_| found.next().is_none())
    }

    /// Returns whether the upstream or trusted peer at this flow may send requests to the phones of a domain.
    pub(super) fn speaks_for(&self, from: &Flow, domain: &str, local: &LocalAddresses) -> bool {
        let senders = self.upstreams.at(from.remote);
        senders.is_empty()
            || self
                .upstreams
                .of_domain(local.domain_named(domain))
                .is_some_and(|upstream| senders.contains(&upstream))
    }

    /// Returns the upstream that gets the phone's requests in a dialog that begins with a request from this flow.
    pub(super) fn upstream_caller(
        &self,
        from: &Flow,
        user: Option<&PresentityKey>,
        local: &LocalAddresses,
    ) -> Caller {
        let of_user = user.and_then(|user| self.upstreams.of_domain(local.domain_named(user.domain())));
        Caller::Upstream(of_user.or_else(|| self.upstreams.at(from.remote).first().copied()).unwrap_or(0))
    }

    /// Looks up the requests that have waited for this response to a REGISTER, which is recorded.
    pub(super) fn resume_after_register(&mut self, key: Key, response: &Message, cx: &mut Context) {
        for request in self.registering.end(key, response).unwrap_or_default() {
            if let Some(Lookup { messages, from, wanted, .. }) =
                self.locator.take(Locator::question_key(request))
                && let Some(message) = messages.first()
            {
                self.look_up(message, &from, wanted, cx);
            }
        }
    }
}
