//! Requests that a dispatcher sends onward after this manager has authenticated and authorised them; see [`Offer`].
//!
//! A call without an upstream goes to the phone that registered last. A user may call those whom it may watch. The dispatcher then asks
//! for the call rules as it does for a call of the upstream. A SUBSCRIBE for a name that nothing here knows goes to the upstream.

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::format::pidf::{Basic, Document, DocumentLimits};
use presence::package;
use sip::control::{Location, Offer, Onward};
use sip::{Message, Name};

use crate::auth::Authorisation;
use crate::context::Context;
use crate::requests::call::CallRequest;
use crate::requests::client_request::ClientRequest;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest, supports_lists};
use crate::shard::{Presentity, WatcherStatus, route_flow};
use crate::values::jobs::Pbx;
use crate::values::jobs::is_pbx_source;

/// The phones among which the dispatcher takes the first whose connection is not closed.
const MAX_CANDIDATES: usize = 4;

impl CallRequest {
    /// Checks that the account may call the user. To a caller who sees nothing of the user, the user is offline.
    pub fn admit(&self, cx: &mut Context<'_>, account: &str, billing: &Authorisation) -> Result<(), Refusal> {
        let called = self.presentity.as_str();
        let denied = |status| Err(Refusal::Denied { status, reason: String::new() });
        // A tenant that lets another one watch its users does not let it call them, unless that is mutual.
        let own = &billing.tenant;
        let other = &billing.presentity_tenant;
        let is_mutual = cx.gate.may_reach(called, catalogue::domain_of(account))
            && (own.is_empty()
                || other.is_empty()
                || cx.env.tenancy.may_watch_named(own, other) && cx.env.tenancy.may_watch_named(other, own));
        match cx.gate.admit(account, called, package::presence(), billing).filter(|_| is_mutual) {
            None | Some(WatcherStatus::Rejected) => denied(403),
            _ if billing.unknown_presentity => Err(Refusal::UnknownPresentity),
            Some(WatcherStatus::Active) if cx.gate.shows_anything(account, &billing.addresses, called) => {
                Ok(())
            }
            Some(_) => denied(480),
        }
    }

    /// Returns the phones that registered last, except the one that calls.
    pub fn onward(&self, cx: &Context<'_>, request: &Message) -> Onward {
        let caller = request.text(Name::RecordRoute).and_then(route_flow);
        let mut onward = phones(cx, &self.presentity);
        let is_own_user = request.from().ok().and_then(|from| PresentityKey::of(from.uri)).as_ref()
            == Some(&self.presentity);
        onward.phones.retain(|phone| !is_own_user || route_flow(&phone.route) != caller);
        onward.phones.truncate(MAX_CANDIDATES);
        onward
    }
}

/// Answers the question of a dispatcher about the phones of a user.
pub(crate) fn phones_response(
    cx: &Context<'_>,
    user: &PresentityKey,
    refuses_sender: bool,
    question: &Message,
    to_tag: &str,
) -> Bytes {
    let onward = phones(cx, user);
    // A phone that has not registered through a dispatcher gets the message from its PBX, whatever the rules say.
    let is_refused = refuses_sender && !onward.phones.is_empty();
    if is_refused || cx.shard.presentity(user).is_some_and(is_off) {
        onward.response_for_off(question, to_tag)
    } else {
        onward.response(question, to_tag)
    }
}

/// Returns whether a user has last registered through a dispatcher, and has no phone here or at the PBX.
fn is_off(user: &Presentity) -> bool {
    let of_pbx = user.sources.iter().filter(|(name, _)| is_pbx_source(name));
    let mut documents =
        of_pbx.filter_map(|(_, source)| Document::parse(&source.document, &DocumentLimits::default()).ok());
    user.registers_here_until.is_some()
        && !user.is_reachable()
        && !documents.any(|document| document.tuples().any(|tuple| tuple.basic() == Some(Basic::Open)))
}

/// Returns the phones of a user that a dispatcher can reach.
pub(crate) fn phones(cx: &Context<'_>, user: &PresentityKey) -> Onward {
    let reachable = cx
        .shard
        .bindings(user.as_str())
        .filter(|binding| cx.now.log < binding.expires_at && !binding.route.is_empty());
    let mut phones: Vec<_> = reachable
        .map(|binding| Location { contact: binding.contact.clone(), route: binding.route.to_string() })
        .collect();
    // Each REGISTER moves its binding to the end.
    phones.reverse();
    Onward { user: user.to_string(), phones }
}

/// Returns whether a subscription is for lamps of others, from a phone that its PBX lets watch no colleague.
pub(crate) fn is_barred_by_pbx(
    cx: &Context<'_>,
    client: &ClientRequest,
    subscribe: &SubscribeRequest,
) -> bool {
    // The PBX chooses its limits by From, so an alias does not share those of its user.
    let Some(sender) = &client.sender else { return false };
    let documents = cx.env.tenancy.catalogue.documents();
    is_lamp(subscribe)
        && (subscribe.is_list() || subscribe.presentity != *sender)
        && documents
            .get(&PresentityKey::of_domain(sender.domain()), DocumentKind::BarredWatchers)
            .is_some_and(|barred| document_kinds::is_barred_watcher(&barred.document, &sender.user()))
}

/// Returns whether only the upstream can answer a subscription: it is for a parking slot, for what may be a list of the upstream, or
/// from a phone that the upstream limits.
pub(crate) fn is_for_upstream(
    cx: &mut Context<'_>,
    client: &ClientRequest,
    subscribe: &SubscribeRequest,
    watcher: &str,
    billing: &Authorisation,
    pbx: Option<&Pbx>,
) -> bool {
    let can_be_relayed = Offer::of(&client.request) == Some(Offer::Upstream)
        && is_lamp(subscribe)
        && subscribe.kind != SubscribeKind::InDialog
        && !subscribe.is_list()
        // A copy of a request that was served here.
        && cx.shard.subscription_of(&subscribe.local_tag).is_none();
    if !can_be_relayed {
        return false;
    }
    let has_account = pbx.is_some_and(|pbx| pbx.remote.is_some());
    let is_unknown_here = match pbx {
        Some(pbx) if !pbx.is_upstream => false,
        // The managers subscribe there themselves, but only to single lamps. Only the PBX knows whether a name is one of its lists.
        Some(_) if has_account => billing.unknown_presentity && supports_lists(&client.request),
        _ if billing.unknown_presentity => true,
        // The phone of an account may register directly at the PBX.
        Some(pbx) => pbx.is_only_upstream() && subscribe.package.name == package::DIALOG,
        None => false,
    };
    let has_lamp_here = |user: &Presentity| {
        let has_phone =
            user.registers_here_until.is_some() || user.is_reachable() || !user.publications.is_empty();
        has_phone || billing.unknown_presentity && user.has_state()
    };
    let lacks_lamp =
        is_unknown_here && !cx.shard.presentity(&subscribe.presentity).is_some_and(has_lamp_here);
    if lacks_lamp && billing.unknown_presentity && !has_account {
        return true;
    }
    // The PBX would show what the rules hide.
    (lacks_lamp || is_barred_by_pbx(cx, client, subscribe))
        && !subscribe.is_pending()
        && cx.gate.shows_everything(watcher, &billing.addresses, subscribe.presentity.as_str())
}

fn is_lamp(subscribe: &SubscribeRequest) -> bool {
    [package::PRESENCE, package::DIALOG].contains(&subscribe.package.name)
}
