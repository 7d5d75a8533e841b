//! Decides which requests may wait for the log entry of another command (cluster/DESIGN.md).
//!
//! Most requests of an office only extend the lifetime of a subscription, a binding or a publication. No watcher waits for such a
//! refresh, and no later request depends on it.

use placement::Urgency;
use presence::entity_tag::EntityTag;
use presence::registration::Binding;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use sip::control::PbxVouch;
use sip::{Message, Name};

use crate::context::pending::Waiting;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::publish::PublishRequest;
use crate::requests::register::{RegisterAction, RegisterRequest};
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::shard::Shard;

/// A record with less time left could expire while its refresh waits.
const MIN_TIME_LEFT: Lifetime = Lifetime(2);

/// Returns whether the command that `waiting` belongs to may wait. So may a report of deliveries, because no client waits for it.
pub(crate) fn urgency(shard: &Shard, waiting: Option<&Waiting>) -> Urgency {
    match waiting {
        Some(Waiting::Commit { client, intent }) if may_wait(shard, client, intent) => Urgency::Deferred,
        Some(Waiting::Delivered) => Urgency::Deferred,
        _ => Urgency::Immediate,
    }
}

/// Returns whether the request only refreshes a record of this replica. The result affects no outcome, so the replica may lag.
fn may_wait(shard: &Shard, client: &ClientRequest, intent: &Intent) -> bool {
    let request = &client.request;
    let expires_at = match intent {
        Intent::Subscribe(subscribe) => refreshed_subscription(shard, request, subscribe),
        Intent::Register(register) => refreshed_binding(shard, request, register),
        Intent::Publish(publish) => refreshed_publication(shard, request, publish),
        Intent::Dial(_) | Intent::Call(_) | Intent::Message(_) | Intent::Observe(_) => None,
    };
    // Commands wait only in a busy log, whose last entry is recent.
    expires_at.is_some_and(|at| at > shard.stamp() + MIN_TIME_LEFT)
}

/// Returns the expiry of the subscription that the request refreshes over the same flow.
fn refreshed_subscription(
    shard: &Shard,
    request: &Message,
    subscribe: &SubscribeRequest,
) -> Option<Timestamp> {
    // A body changes a list or a key of the phone.
    if subscribe.kind != SubscribeKind::InDialog || subscribe.expires == 0 || !request.body().is_empty() {
        return None;
    }
    let subscription = shard.subscription_of(&subscribe.local_tag)?;
    let dialog = &subscription.dialog;
    let is_same = subscription.is_live()
        && subscription.is_pending() == subscribe.is_pending()
        && dialog.remote_target() == subscribe.remote_target()
        && dialog.route_set().next().map(str::as_bytes) == request.values(Name::RecordRoute).next();
    is_same.then_some(subscription.expires_at)
}

/// Returns the expiry of the binding that the request refreshes over the same flow, if no vouch begins or ends.
fn refreshed_binding(shard: &Shard, request: &Message, register: &RegisterRequest) -> Option<Timestamp> {
    let RegisterAction::Bind(requested) = &register.action else { return None };
    let [v1::Binding { contact, expires: 1.., .. }] = requested.as_slice() else { return None };
    // The nonce of a vouch changes with each challenge, but only `Shard::apply` reads it.
    let is_vouched = PbxVouch::of(request).is_some_and(|vouch| vouch.flaw.is_none());
    let is_same = |binding: &&Binding| {
        binding.contact == *contact
            && binding.call_id == request.call_id()
            && *binding.route == *register.route
            && !binding.is_flow_dead
            && binding.vouch().is_some() == is_vouched
    };
    let binding = shard.presentity(&register.aor)?.bindings.iter().find(is_same)?;
    Some(binding.expires_at)
}

/// Returns the expiry of the publication that the request refreshes (RFC 3903 section 4.3).
fn refreshed_publication(shard: &Shard, request: &Message, publish: &PublishRequest) -> Option<Timestamp> {
    if publish.expires == 0 || !request.body().is_empty() {
        return None;
    }
    let tag = EntityTag::from(publish.if_match.as_str());
    let publication = shard.presentity(&publish.presentity)?.publications.get(&tag)?;
    Some(publication.expires_at)
}

#[cfg(test)]
mod tests {
    use placement::Urgency;

    use crate::agent::testing::{Manager, config};

    #[test]
    fn a_refresh_of_a_subscription_waits_unless_it_moves_or_ends_the_dialog() {
        let mut manager = Manager::start(config(true), None);
        assert!(!waits(&mut manager, "SUBSCRIBE", "", ""));
        let to = format!("To: {}\r\n", manager.header("To"));
        let moved = format!("{to}Contact: <sip:bob@192.0.2.8>\r\n");

        assert!(waits(&mut manager, "SUBSCRIBE", &to, ""));
        assert!(!waits(&mut manager, "SUBSCRIBE", &moved, ""));
        assert!(!waits(&mut manager, "SUBSCRIBE", &format!("{moved}Expires: 0\r\n"), ""));
    }

    #[test]
    fn a_refresh_of_a_binding_waits_but_a_new_contact_and_a_removal_do_not() {
        let mut manager = Manager::start(config(true), None);
        assert!(!waits(&mut manager, "REGISTER", "", ""));

        assert!(waits(&mut manager, "REGISTER", "", ""));
        assert!(!waits(&mut manager, "REGISTER", "Expires: 0\r\n", ""));
        assert!(!waits(&mut manager, "REGISTER", "Contact: <sip:bob@192.0.2.8>\r\n", ""));
    }

    #[test]
    fn a_refresh_of_a_publication_waits_but_a_document_and_a_removal_do_not() {
        let document = "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:bob@lab.test'/>";
        let mut manager = Manager::start(config(true), None);
        assert!(!waits(&mut manager, "PUBLISH", "", document));

        let waited = [(600, ""), (600, document), (0, "")].map(|(expires, body)| {
            let headers = format!("SIP-If-Match: {}\r\nExpires: {expires}\r\n", manager.header("SIP-ETag"));
            waits(&mut manager, "PUBLISH", &headers, body)
        });

        assert_eq!(waited, [true, false, false]);
    }

    #[test]
    fn a_refresh_in_the_last_seconds_does_not_wait() {
        let mut config = config(true);
        config.settings.register.min = 1;
        let mut manager = Manager::start(config, None);
        assert!(!waits(&mut manager, "REGISTER", "Expires: 2\r\n", ""));

        assert!(!waits(&mut manager, "REGISTER", "Expires: 3\r\n", ""));
        assert!(waits(&mut manager, "REGISTER", "", ""));
    }

    /// Sends a request that must succeed, and returns whether its command was deferred.
    fn waits(manager: &mut Manager, method: &str, headers: &str, body: &str) -> bool {
        manager.urgencies.clear();
        let headers = format!("Call-ID: c\r\n{headers}");
        assert_eq!(manager.request(&format!("{method} sip:bob@lab.test"), &headers, body), 200);
        manager.urgencies[0] == Urgency::Deferred
    }
}
