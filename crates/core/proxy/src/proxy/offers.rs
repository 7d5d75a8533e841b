//! Requests of phones that a manager authenticates and then sends onward; see [`Offer`].

use placement::PresentityKey;
use sip::control::{Offer, Onward};
use sip::{Instant, Message, Method, Uri};

use super::Proxy;
use crate::branch::Key;
use crate::incoming::Caller;
use crate::local_addresses::Flow;
use crate::locator::Located;
use crate::network::{DropReason, Network, ProxyEvent};
use crate::refusal::ProxyRefusal;
use crate::registrations::CALLS;
use crate::throttle::ThrottledSource;
use crate::upstream::branch;

impl Proxy {
    /// Returns where this proxy can send a request if the managers do not serve it.
    pub(super) fn offer(&self, request: &Message, from: &Flow) -> Option<Offer> {
        let is_first = || request.to().is_ok_and(|to| to.tag().is_none());
        let has_upstream = || self.upstreams.of_request(request, &self.local).is_some();
        let is_feature =
            || Uri::parse(request.request_uri()).is_ok_and(|target| self.policy.is_feature(request, &target));
        // A PBX that ignores the domain would answer for its own extension with that number.
        let is_with_peer = || {
            self.peer_connections.contains_key(&from.connection)
                || Uri::parse(request.request_uri()).is_ok_and(|target| self.policy.is_of_peer(&target))
        };
        match request.method() {
            // `vedette ctl probe` needs the answer of the managers.
            Method::Subscribe if self.upstreams.has_vouching() && request.extension(CALLS).is_some() => None,
            Method::Subscribe if has_upstream() && is_first() && !self.upstreams.is_server(from.remote) => {
                (!is_with_peer()).then_some(Offer::Upstream)
            }
            Method::Invite if !has_upstream() && is_first() && !is_feature() => {
                match self.settings.direct_calls {
                    Some(is_on) => is_on.then_some(Offer::Phone),
                    None => Some(Offer::PhoneIfStrict),
                }
            }
            _ => None,
        }
    }

    /// Handles the response with which a manager takes the offer of a pending request.
    pub(super) fn send_onward(&mut self, key: Key, onward: Onward, now: Instant, network: &mut dyn Network) {
        let Some(original) = self.pending.take_original(key) else {
            return network.note(ProxyEvent::Dropped(DropReason::Late));
        };
        let (request, from) = (&original.request, &original.from);
        self.pending.answered(key, now);
        // The phone has answered its challenge.
        self.throttle.record_response(ThrottledSource::of(from), 200, request.method(), now);
        network.note(ProxyEvent::Responded { key, status: 305 });
        if request.method() == Method::Subscribe {
            self.pass_subscription(request, from, now, network);
        } else {
            // If all are closed, the attempt at the first phone leads to the forward for an unreachable user.
            let open = onward.phones.iter().find(|phone| !self.is_closed(phone, network));
            let (user, phone) =
                (PresentityKey::restored(&onward.user), open.or(onward.phones.first()).cloned());
            let located = Located { user, phone, caller: Caller::Phone };
            self.send_to_located(branch::key(request, from), request, from, &located, now, network);
        }
        network.note(ProxyEvent::Completed(from));
    }

    /// Ends a cancelled call that still waits for a manager.
    pub(super) fn withdraw_call(&mut self, key: Key, now: Instant, network: &mut dyn Network) {
        let Some(original) = self.pending.take_original(key) else { return };
        if original.request.method() != Method::Invite {
            return self.pending.keep_original(key, *original);
        }
        self.pending.answered(key, now);
        self.refuse(&original.request, &original.from, ProxyRefusal::Cancelled, network);
        network.note(ProxyEvent::Completed(&original.from));
    }
}
