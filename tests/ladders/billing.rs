//! Decisions of billing: approval, a blocked customer, a quota, asserted identities, digests that billing checks itself, and
//! billing that is unavailable.

use std::time::Duration;

use presence_agent::auth::{Authorisation, BillingDecision};

use super::harness::Harness;
use super::publish::{OPEN, publish};
use super::subscribe::{credentials, subscribe, value, verifies};

const BOB: &str = "bob@lab.test";

fn decided(decision: BillingDecision) -> Authorisation {
    Authorisation { decision, cache: Duration::from_secs(60), ..Authorisation::allowed() }
}

/// Subscribes bob to alice with this decision of billing. Returns the dialog's local tag.
fn bob_subscribes(harness: &mut Harness, authorisation: Authorisation) -> String {
    harness.phone(&subscribe(1, 600, "", ""));
    let nonce = value(&harness.received, "nonce=\"", '"').to_owned();
    let (authorization, _) = credentials(&nonce);
    harness.phone(&subscribe(2, 600, "", &authorization));
    harness.billing_answers(authorisation);
    harness.commit();
    harness.phone_answers("200 OK");
    value(value(&harness.received, "From: ", '\r'), "tag=", ';').to_owned()
}

#[test]
fn a_pending_watcher_gets_the_state_when_it_is_approved() {
    let mut harness = Harness::new(false);
    harness.comment("Alice must approve the subscription: it is accepted as pending, without a document");
    bob_subscribes(&mut harness, decided(BillingDecision::Pending));

    harness.comment("Her publications cause no NOTIFY to the pending watcher");
    let asserted = "Expires: 120\nP-Asserted-Identity: <sip:alice@lab.test>\n";
    harness.phone(&publish(1, 120, "", OPEN).replace("Expires: 120\n", asserted));
    harness.billing_answers(decided(BillingDecision::Allow));
    harness.commit();

    harness.comment("She approves, and billing invalidates its decisions for bob");
    harness.billing_invalidates(BOB);
    harness.billing_answers(decided(BillingDecision::Allow));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("approval.ladder");
}

#[test]
fn the_subscription_of_a_blocked_customer_ends_at_once() {
    let mut harness = Harness::new(false);
    let (_, ha1) = credentials("");
    let local_tag = bob_subscribes(&mut harness, verifies(&ha1));

    harness.comment("Bob is blocked: the managers ask billing again about his subscription");
    harness.billing_invalidates(BOB);
    harness.billing_answers(decided(BillingDecision::Deny));
    harness.commit();
    harness.phone_answers("200 OK");

    harness.comment("His next request is refused without asking billing");
    harness.phone(&subscribe(3, 600, &local_tag, ""));
    harness.compare("blocked.ladder");
}

#[test]
fn a_blocked_customer_is_notified_although_the_phone_asked_for_a_pause() {
    let mut harness = Harness::new(false);
    let (_, ha1) = credentials("");
    let local_tag = bob_subscribes(&mut harness, verifies(&ha1));
    harness.comment("His phone refreshes and answers the NOTIFY with 480 and Retry-After");
    harness.phone(&subscribe(3, 600, &local_tag, ""));
    harness.commit();
    harness.phone_answers("480 Temporarily Unavailable\nRetry-After: 300");

    harness.comment("Bob is blocked: the last NOTIFY is sent at once, because the ended subscription is removed before the pause is over");
    harness.billing_invalidates(BOB);
    harness.billing_answers(decided(BillingDecision::Deny));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("blocked_while_busy.ladder");
}

#[test]
fn an_account_has_no_more_subscriptions_than_billing_allows() {
    let mut harness = Harness::new(false);
    harness.record_dispatcher();
    let (_, ha1) = credentials("");
    let one = Authorisation { max_subscriptions: 1, ..verifies(&ha1) };
    let local_tag = bob_subscribes(&mut harness, one);

    harness.comment("A second phone of bob behind the same SBC; the decision of billing is cached");
    let second = subscribe(9, 600, "", "P-Asserted-Identity: <sip:bob@lab.test>\n");
    harness.phone(&second.replace("Call-ID: watch", "Call-ID: second"));
    harness.commit();
    harness.comment("The first phone may have restarted, so the request waits until its subscription has proved to be live");
    harness.phone_answers("200 OK");
    harness.pass(1);
    harness.commit();

    harness.comment("The first subscription continues");
    harness.phone(&subscribe(3, 600, &local_tag, ""));
    harness.commit();
    harness.compare("quota.ladder");
}

#[test]
fn an_identity_that_a_trusted_peer_asserts_needs_no_challenge() {
    let mut harness = Harness::new(false);
    harness.comment("An SBC has authenticated bob, whose From is anonymous");
    let asserted = "P-Asserted-Identity: <tel:+4930123456>, \"Bob\" <sip:bob@lab.test>\n";
    let anonymous = subscribe(1, 600, "", asserted)
        .replace("From: <sip:bob@lab.test>", "From: \"Anonymous\" <sip:anonymous@anonymous.invalid>");
    harness.phone(&anonymous);
    harness.billing_answers(decided(BillingDecision::Allow));
    harness.commit();
    harness.phone_answers("200 OK");

    harness.comment("An account may not publish for another one, unless billing says that it is a PBX");
    let for_alice = "Expires: 120\nP-Asserted-Identity: <sip:bob@lab.test>\n";
    harness.phone(&publish(1, 120, "", OPEN).replace("Expires: 120\n", for_alice));
    harness.billing_answers(decided(BillingDecision::Allow));
    harness.compare("asserted.ladder");
}

#[test]
fn without_an_ha1_billing_checks_every_digest() {
    let mut harness = Harness::new(false);
    harness.phone(&subscribe(1, 600, "", ""));
    let nonce = value(&harness.received, "nonce=\"", '"').to_owned();
    let (authorization, _) = credentials(&nonce);

    harness.comment("A wrong password: billing refuses the digest");
    let (_, response) = authorization.split_once("response=\"").expect("credentials have a response");
    let guess = authorization.replace(response, "00000000000000000000000000000000\"\n");
    harness.phone(&subscribe(2, 600, "", &guess));
    harness.billing_answers(decided(BillingDecision::Deny));

    harness.comment("The correct digest is another one, so the cached refusal does not apply");
    harness.phone(&subscribe(3, 600, "", &authorization));
    harness.billing_answers(decided(BillingDecision::Allow));
    harness.commit();
    harness.phone_answers("200 OK");
    let local_tag = value(value(&harness.received, "From: ", '\r'), "tag=", ';').to_owned();

    harness.comment("A refresh in the dialog has no digest, and the decision is cached");
    harness.phone(&subscribe(4, 600, &local_tag, ""));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("digest_by_billing.ladder");
}

#[test]
fn without_billing_a_refresh_is_answered_503_and_an_unsubscribe_succeeds() {
    let mut harness = Harness::new(false);
    let (_, ha1) = credentials("");
    let local_tag = bob_subscribes(&mut harness, verifies(&ha1));

    harness.pass(61);
    harness.comment("Billing is unavailable: the subscription stays unchanged");
    harness.phone(&subscribe(3, 600, &local_tag, ""));
    harness.billing_answers(Authorisation::unavailable());

    harness.phone(&subscribe(4, 0, &local_tag, ""));
    harness.commit();
    harness.phone_answers("200 OK");
    harness.compare("billing_unavailable.ladder");
}
