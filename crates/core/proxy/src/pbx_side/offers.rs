//! Requests of phones that a manager authenticates and then sends onward; see [`Offer`].

use placement::PresentityKey;
use sip::control::{Offer, Onward};
use sip::{Message, Method, Uri};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::incoming::Caller;
use crate::local_addresses::Flow;
use crate::locator::Located;
use crate::network::{DropReason, ProxyEvent};
use crate::presence_side::PresenceSide;
use crate::registrations::CALLS;
use crate::throttle::ThrottledSource;
use crate::upstream::branch;

impl PbxSide {
    /// Returns where this proxy can send a request if the managers do not serve it.
    pub(super) fn offer(&self, request: &Message, from: &Flow, presence: &PresenceSide) -> Option<Offer> {
        let is_first = || request.to().is_ok_and(|to| to.tag().is_none());
        let has_upstream = || self.upstreams.of_request(request, &presence.local).is_some();
        let is_feature =
            || Uri::parse(request.request_uri()).is_ok_and(|target| self.policy.is_feature(request, &target));
        // A PBX that ignores the domain would answer for its own extension with that number.
        let is_with_peer = || {
            presence.is_peer(from)
                || Uri::parse(request.request_uri()).is_ok_and(|target| self.policy.is_of_peer(&target))
        };
        match request.method() {
            // `vedette ctl probe` needs the answer of the managers.
            Method::Subscribe if self.upstreams.has_vouching() && request.extension(CALLS).is_some() => None,
            Method::Subscribe if has_upstream() && is_first() && !self.upstreams.is_server(from.remote) => {
                (!is_with_peer()).then_some(Offer::Upstream)
            }
            Method::Invite if !has_upstream() && is_first() && !is_feature() => {
                match presence.settings.direct_calls {
                    Some(is_on) => is_on.then_some(Offer::Phone),
                    None => Some(Offer::PhoneByDefault),
                }
            }
            _ => None,
        }
    }

    /// Handles the response with which a manager takes the offer of a pending request.
    pub(super) fn send_onward(&mut self, key: Key, onward: Onward, cx: &mut Context) {
        let Some(original) = cx.presence.pending.take_original(key) else {
            return cx.network.note(ProxyEvent::Dropped(DropReason::Late));
        };
        let (request, from) = (&original.request, &original.from);
        cx.presence.pending.answered(key, cx.now);
        // The phone has answered its challenge.
        cx.presence.throttle.record_response(ThrottledSource::of(from), 200, request.method(), cx.now);
        cx.network.note(ProxyEvent::Responded { key, status: 305 });
        if request.method() == Method::Subscribe {
            self.pass_subscription(request, from, cx);
        } else {
            // If all are closed, the attempt at the first phone leads to the forward for an unreachable user.
            let open = onward.phones.iter().find(|phone| !self.is_closed(phone, cx));
            let (user, phone) =
                (PresentityKey::restored(&onward.user), open.or(onward.phones.first()).cloned());
            let located = Located { user, phone, caller: Caller::Phone };
            self.send_to_located(branch::key(request, from), request, from, &located, cx);
        }
        cx.network.note(ProxyEvent::Completed(from));
    }
}
