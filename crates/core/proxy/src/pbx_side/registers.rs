//! REGISTERs and their responses, whether the managers or the upstream keep the bindings.

use sip::control::StoredBinding;
use sip::{Edit, Message};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::local_addresses::Flow;
use crate::observer::listing::ListedContacts;
use crate::observer::phones::Phones;
use crate::presence_side::udp_flow;
use crate::registrations::{Asked, CALLS, Way};
use crate::{contact, forward};

impl PbxSide {
    /// Records a REGISTER. Its response has the same key.
    pub(super) fn register(&mut self, key: Key, request: &Message, from: &Flow, cx: &mut Context) {
        let vouch = self.judge_register(request, from, &cx.presence.local);
        self.registrations.ask(key, request, from, vouch);
        self.observe(cx, |observer| observer.register(key, request, from.remote));
    }

    /// Sends the response to a REGISTER to the phone. `upstream` is the position of the upstream that has answered, if one has.
    pub(crate) fn registered(
        &mut self,
        key: Key,
        received: &Message,
        phone: &Flow,
        upstream: Option<usize>,
        cx: &mut Context,
    ) {
        let now = cx.now;
        let asked = self.registrations.accepted(key, received);
        let may_vouch =
            upstream.is_some_and(|upstream| self.note_registrar(received, upstream, &cx.presence.local));
        let contacts = asked.as_ref().map(Asked::contacts).unwrap_or_default();
        let restored = upstream.and_then(|_| contact::without_tokens(received, &contacts));
        let restored = restored.and_then(|bytes| cx.presence.parse(bytes));
        let response = restored.as_ref().unwrap_or(received);
        let bytes = match asked.as_ref().filter(|asked| asked.asks_about_calls) {
            Some(asked) => {
                Edit::new(response).pop_via().append(CALLS, self.way_of_calls(asked, upstream)).finish()
            }
            None => forward::without_via(response),
        };
        cx.respond(phone, bytes);
        cx.presence.record_accepted(response, phone, now);
        if let Some(asked) = &asked {
            let lifetime = asked.lifetime(response);
            if let Some(flow) = udp_flow(&asked.flow).filter(|_| !lifetime.is_zero()) {
                cx.presence.kept_flows.used(flow, lifetime, now);
            }
            if let Some(upstream) = upstream {
                let way = asked.way(received, &cx.presence.local);
                self.registrations.record(asked, response, way, now);
                let user = cx.presence.local.canonical(asked.user.clone());
                let listing = ListedContacts::of(asked, received, may_vouch, now);
                let vouch = asked.vouch.filter(|_| may_vouch);
                self.observe_phones(cx, |phones| phones.accepted(key, user, listing, vouch));
                if !lifetime.is_zero() {
                    self.upstreams[upstream].registered(way, now);
                }
            }
        }
        // The response of a manager has the port of the Via, which need not be that of the connection.
        let phone =
            asked.as_ref().map(|asked| &asked.flow).filter(|flow| flow.connection != 0).unwrap_or(phone);
        self.observe(cx, |observer| observer.registered(key, response, phone, upstream.is_some(), now));
    }

    /// Compares the bindings in a manager's response to a report with those that the upstream has listed. The report comes first, so that
    /// the subscriptions of a phone can follow it from its old binding.
    pub(super) fn remove_unlisted(&mut self, response: &Message, cx: &mut Context) {
        let now = cx.now;
        let Some(user) = response.to().ok().and_then(|to| cx.presence.local.user_of(to.uri)) else { return };
        for stored in StoredBinding::all_of(response) {
            let Some(flow) = stored.flow().map(|token| cx.presence.local.observed_flow(&token)) else {
                continue;
            };
            self.observe_phones(cx, |phones| phones.remove_if_unlisted(&user, stored, flow, now));
        }
    }

    pub(super) fn observe_phones(&mut self, cx: &mut Context, change: impl FnOnce(&mut Phones)) {
        let now = cx.now;
        self.observe(cx, |observer| observer.change_phones(now, change));
    }

    /// Returns the value of [`CALLS`], which `vedette ctl probe` reads.
    fn way_of_calls(&self, asked: &Asked, upstream: Option<usize>) -> &'static str {
        let Some(upstream) = upstream else {
            return if self.upstreams.of_domain(asked.user.domain()).is_some() {
                "not-registered"
            } else {
                "direct"
            };
        };
        match self.upstreams[upstream].way(self.registrations.way(&asked.user)) {
            Some(Way::Path) => "path",
            Some(Way::Contact) => "contact",
            Some(Way::Unconfirmed) if self.upstreams[upstream].is_bypassed() => "unconfirmed",
            Some(Way::Unconfirmed) => "awaited",
            None => "unknown",
        }
    }
}
