//! Refreshes while billing fails. Its answers last 2 s, and the stale time is 10 s.

use std::convert::identity;
use std::time::Duration;

use placement::PresentityKey;
use proto::v1;
use proto::v1::command::Kind;
use sip::Name;

use crate::agent::testing::config;
use crate::auth::{Authorisation, BillingDecision, Invalidated, Subject};
use crate::config::AgentConfig;
use crate::context::pending::Waiting;
use crate::driver::Input;
use crate::notifier::RecheckQueue;
use crate::shard::{Ended, Level, WatcherStatus};
use crate::subscriber::testing::Office;

const ANN: &str = "ann@lab.test";
const BOB: &str = "bob@lab.test";
const HEADERS: &str = "Event: dialog\r\nExpires: 3600\r\n";

#[test]
fn a_subscription_is_refreshed_across_a_restart_until_the_stale_time_after_its_answer_has_expired() {
    let (mut office, call) = subscribed(answers);
    fail(&mut office);
    assert_eq!(refresh(&mut office, &call), 200);

    office.restart(config(false));
    office.input(Input::Invalidated(Invalidated::All));
    office.wait(6_000);
    assert_eq!(refresh(&mut office, &call), 200);

    office.wait(3_000);
    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn a_new_subscription_is_refused() {
    let (mut office, _) = subscribed(answers);
    fail(&mut office);

    office.watch(ANN, BOB, "dialog");

    assert_eq!(office.status, 503);
}

#[test]
fn a_changed_stale_time_applies_at_once_and_outlasts_a_restart() {
    let (mut office, call) = subscribed(answers);
    fail(&mut office);
    office.wait(20_000);

    office.billing =
        |_, answer| *answer = Authorisation { stale_seconds: Some(60), ..Authorisation::unavailable() };
    assert_eq!(refresh(&mut office, &call), 200);
    office.billing =
        |_, answer| *answer = Authorisation { stale_seconds: Some(0), ..Authorisation::unavailable() };
    assert_eq!(refresh(&mut office, &call), 503);

    fail(&mut office);
    office.restart(config(false));
    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn no_grant_counts_without_the_stale_time_of_an_adapter_or_from_an_answer_that_is_not_billings() {
    let of_level_5: fn(&Subject, &mut Authorisation) = |_, answer| answer.cache = Duration::from_secs(2);
    let when_down: fn(&Subject, &mut Authorisation) = |_, answer| answer.stale_seconds = Some(10);

    for billing in [of_level_5, when_down] {
        let (mut office, call) = subscribed(billing);
        fail(&mut office);

        assert_eq!(refresh(&mut office, &call), 503);
    }
}

#[test]
fn a_stale_answer_of_the_adapter_neither_extends_nor_shortens_the_grant() {
    let (mut office, call) = subscribed(answers);
    office.wait(8_000);
    office.billing = |_, answer| answer.expired_for = Some(Duration::from_secs(7));
    assert_eq!(refresh(&mut office, &call), 200);

    fail(&mut office);
    assert_eq!(refresh(&mut office, &call), 200);

    office.wait(2_000);
    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn an_account_that_billing_has_named_is_refused_at_once_and_after_a_restart() {
    let (mut office, call) = subscribed(answers);
    let other = office.watch("eve@lab.test", BOB, "dialog");
    fail(&mut office);

    office.is_stalled = true;
    office.input(named(ANN));
    assert_eq!(refresh(&mut office, &call), 503);

    office.is_stalled = false;
    office.wait(200);
    office.restart(config(false));
    assert_eq!([refresh(&mut office, &call), refresh(&mut office, &other)], [503, 200]);
}

#[test]
fn a_block_that_was_reported_before_a_start_ends_the_subscription_with_or_without_a_snapshot() {
    for restart in [Office::restart, Office::restart_from_log] {
        let (mut office, call) = subscribed(answers);
        office.billing = |_, answer| answer.decision = BillingDecision::Deny;

        restart(&mut office, config(false));
        office.wait(3_000);

        assert!(office.shown(&call).contains("reason=rejected"), "{}", office.shown(&call));
    }
}

#[test]
fn a_named_account_keeps_its_lamps_only_until_billing_denies_them_or_they_expire() {
    for (does_billing_return, reason) in [(true, "reason=rejected"), (false, "reason=timeout")] {
        let (mut office, call) = subscribed(|subject, answer| {
            answers(subject, answer);
            answer.max_expires = 60;
            answer.stale_seconds = Some(3_600);
        });
        fail(&mut office);

        office.input(named(ANN));
        office.wait(50_000);
        assert_eq!(refresh(&mut office, &call), 503);
        assert!(office.shown(&call).contains("Subscription-State: active"), "{}", office.shown(&call));

        if does_billing_return {
            office.billing = |_, answer| answer.decision = BillingDecision::Deny;
        }
        office.wait(15_000);
        assert!(office.shown(&call).contains(reason), "{}", office.shown(&call));
    }
}

#[test]
fn a_grant_from_before_a_report_is_revoked_although_it_is_committed_after_the_report() {
    let mut office = Office::start(config(false));
    office.billing = answers;
    office.is_stalled = true;
    let call = office.watch(ANN, BOB, "dialog");
    fail(&mut office);

    office.input(named(ANN));
    office.is_stalled = false;
    office.wait(3_000);

    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn an_answer_after_a_report_grants_again_with_one_command_for_all_keys() {
    let (mut office, call) = subscribed(answers);
    (100..120).for_each(|key| drop(office.watch(ANN, &format!("{key}@lab.test"), "dialog")));
    office.wait(10_000);
    let commands = office.commands;

    office.input(named(ANN));
    assert_eq!(office.commands, commands + 1);

    fail(&mut office);
    assert_eq!(refresh(&mut office, &call), 200);
}

#[test]
fn a_recheck_writes_nothing_about_a_grant_that_lasts_until_the_next_refresh() {
    let (mut office, _) = subscribed(|subject, answer| {
        answers(subject, answer);
        answer.stale_seconds = Some(3_600);
    });
    office.wait(10_000);
    let commands = office.commands;

    office.input(Input::Invalidated(Invalidated::All));

    assert_eq!(office.commands, commands);
}

#[test]
fn data_that_may_mean_a_block_revoke_the_grant() {
    let (mut office, call) = subscribed(answers);
    fail(&mut office);

    office.billing = |_, answer| *answer = Authorisation { is_unclear: true, ..Authorisation::unavailable() };
    assert_eq!(refresh(&mut office, &call), 503);

    fail(&mut office);
    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn pending_stays_pending_and_the_lifetime_does_not_grow() {
    let (mut office, call) = subscribed(|subject, answer| {
        answers(subject, answer);
        answer.decision = BillingDecision::Pending;
        answer.max_expires = 600;
    });
    fail(&mut office);

    assert_eq!(refresh(&mut office, &call), 200);

    assert_eq!(office.response.as_ref().unwrap().expires(), Ok(Some(600)));
    assert!(
        office.shown(&call).contains("Subscription-State: pending;expires=600"),
        "{}",
        office.shown(&call)
    );
}

#[test]
fn a_stale_allow_does_not_approve_a_watcher_whom_billing_has_left_pending() {
    let (mut office, call) = subscribed(|subject, answer| {
        answers(subject, answer);
        answer.decision = BillingDecision::Pending;
    });
    fail(&mut office);
    office.billing = |_, answer| answer.expired_for = Some(Duration::from_secs(5));

    assert_eq!(refresh(&mut office, &call), 200);

    assert!(office.shown(&call).contains("Subscription-State: pending"), "{}", office.shown(&call));
}

#[test]
fn a_stale_answer_changes_no_subscription_by_a_recheck_or_by_a_refresh_without_a_grant() {
    type Billing = fn(&Subject, &mut Authorisation);
    let stale_answers: [(Billing, u16); 3] = [
        (stale, 503),
        (
            |subject, answer| {
                stale(subject, answer);
                answer.decision = BillingDecision::Deny;
            },
            403,
        ),
        (
            |subject, answer| {
                stale(subject, answer);
                answer.presentity = Some(PresentityKey::restored("former@lab.test"));
            },
            503,
        ),
    ];
    for (billing, status) in stale_answers {
        let (mut office, call) = subscribed(pending);
        fail(&mut office);
        office.wait(20_000);
        office.billing = billing;

        office.input(Input::Invalidated(Invalidated::All));
        assert_eq!(refresh(&mut office, &call), status);

        office.wait(3_000);
        assert!(office.shown(&call).contains("Subscription-State: pending"), "{}", office.shown(&call));
    }
}

#[test]
fn a_stale_allow_does_not_approve_the_entry_of_a_list_but_a_later_answer_does() {
    let mut office = Office::start(config(false));
    office.billing = |subject, answer| {
        if subject.presentity == BOB { pending(subject, answer) } else { answers(subject, answer) }
    };
    let call = office.watch_list(ANN, &[BOB]);
    let shows_bob = |office: &Office| office.shown(&call).contains("entity=\"sip:bob@lab.test\"");
    office.billing = |subject, answer| {
        if subject.presentity == BOB { stale(subject, answer) } else { answers(subject, answer) }
    };

    office.input(Input::Invalidated(Invalidated::All));
    office.wait(5_000);
    assert!(!shows_bob(&office));

    office.billing = answers;
    office.wait(20_000);
    assert!(shows_bob(&office));
}

#[test]
fn a_walk_that_may_have_got_stale_answers_of_level_5_is_repeated_once() {
    let of_level_5: fn(&Subject, &mut Authorisation) = |_, _| {};
    for (minutes_of_outage, is_rejected) in [(0, true), (11, false)] {
        let (mut office, call) = subscribed(of_level_5);
        office.input(Input::Invalidated(Invalidated::All));
        office.wait(minutes_of_outage * 60_000);

        office.billing = |_, answer| answer.decision = BillingDecision::Deny;
        office.wait(11 * 60_000);

        assert_eq!(office.shown(&call).contains("reason=rejected"), is_rejected);
    }
}

#[test]
fn only_the_asserted_identity_of_the_watcher_moves_a_subscription_and_an_unchecked_digest_does_not() {
    let (mut office, call) = subscribed(answers);
    fail(&mut office);
    let moved = |office: &mut Office, credentials: &str| {
        let headers = format!("{HEADERS}{credentials}");
        office.refresh(&call, &headers, "", |request| request.replace("phone@", "other@"))
    };
    assert_eq!(moved(&mut office, ""), 401);
    let challenge = office.response.as_ref().unwrap().text(Name::WwwAuthenticate).unwrap();
    let nonce = challenge.split("nonce=\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    let digest = format!(
        "Authorization: Digest username=\"ann\", realm=\"lab.test\", nonce=\"{nonce}\", uri=\"sip:lab.test\", response=\"0\"\r\n"
    );

    assert_eq!(moved(&mut office, &digest), 503);
    assert_eq!(moved(&mut office, "P-Asserted-Identity: <sip:eve@lab.test>\r\n"), 503);
    assert_eq!(moved(&mut office, "P-Asserted-Identity: <sip:ann@lab.test>\r\n"), 200);
}

#[test]
fn a_list_keeps_its_entries_across_a_restart_and_a_new_entry_shows_nothing() {
    let mut office = Office::start(config(false));
    office.billing = answers;
    let call = office.watch_list(ANN, &[BOB]);
    fail(&mut office);
    office.restart(config(false));
    let headers = format!(
        "{HEADERS}Require: recipient-list-subscribe\r\nSupported: eventlist\r\nContent-Type: application/resource-lists+xml\r\n\
         Content-Disposition: recipient-list\r\n"
    );
    let list = "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list>\
        <entry uri='sip:bob@lab.test'/><entry uri='sip:boss@lab.test'/></list></resource-lists>";

    assert_eq!(office.refresh(&call, &headers, list, identity), 200);

    office.wait(10_000);
    let shown = office.shown(&call);
    let has_state = |user| shown.contains(&format!("entity=\"sip:{user}@lab.test\""));
    assert_eq!([has_state("bob"), has_state("boss")], [true, false], "{shown}");
}

#[test]
fn level_5_leaves_a_refresh_to_the_adapter() {
    let mut office = Office::start(AgentConfig { level: Level::FIFTH.number(), ..config(false) });
    office.billing = answers;
    let call = office.watch(ANN, BOB, "dialog");
    fail(&mut office);

    assert_eq!(refresh(&mut office, &call), 503);
}

#[test]
fn a_new_password_at_billing_ends_the_subscriptions_of_that_account() {
    let (mut office, call) = subscribed(answers);
    let other = office.watch("eve@lab.test", BOB, "dialog");

    office.input(Input::NewPasswords(vec![PresentityKey::restored(ANN)]));

    let has_ended = |call| office.shown(call).contains("terminated;reason=deactivated");
    assert_eq!([has_ended(&call), has_ended(&other)], [true, false]);
}

#[test]
fn a_new_password_ends_the_subscriptions_at_once_while_billing_fails_or_hangs() {
    for hangs in [false, true] {
        let (mut office, call) = subscribed(answers);
        for number in 0..RecheckQueue::MAX_OPEN {
            office.watch("eve@lab.test", &format!("u{number}@lab.test"), "dialog");
        }
        fail(&mut office);
        office.is_billing_slow = hangs;
        office.input_at_once(named("eve@lab.test"));
        office.input_at_once(named(ANN));

        office.input_at_once(Input::NewPasswords(vec![PresentityKey::restored(ANN)]));

        assert!(office.shown(&call).contains("terminated;reason=deactivated"), "hangs: {hangs}");
    }
}

#[test]
fn a_new_password_ends_a_subscription_of_another_owner_although_its_epoch_changes_meanwhile() {
    let (mut office, _) = subscribed(answers);
    let mut other_node = config(false);
    other_node.node.0 += 1;
    office.term = None;
    office.restart(other_node);
    let (id, stored) = office.agent.shard.subscriptions().next().unwrap();
    assert_eq!(stored.owner, config(false).node);
    let command =
        v1::SetSubscriptionState { id: id.0, epoch: stored.epoch, state: WatcherStatus::Pending.into() };
    office.agent.outbox.propose(Waiting::Nothing, Kind::SetSubscriptionState(command));

    office.input(Input::NewPasswords(vec![PresentityKey::restored(ANN)]));

    assert_eq!(office.agent.shard.subscription(id).unwrap().ended, Some(Ended::Deactivated));
}

fn pending(subject: &Subject, answer: &mut Authorisation) {
    answers(subject, answer);
    answer.decision = BillingDecision::Pending;
}

/// Too old to give a subscription a grant.
fn stale(_: &Subject, answer: &mut Authorisation) {
    answer.expired_for = Some(Duration::from_secs(60));
}

fn answers(_: &Subject, answer: &mut Authorisation) {
    answer.cache = Duration::from_secs(2);
    answer.stale_seconds = Some(10);
}

/// Returns an agent 0.7 s after its start, and the Call-ID of Ann's subscription to Bob.
fn subscribed(billing: fn(&Subject, &mut Authorisation)) -> (Office, String) {
    let mut office = Office::start(config(false));
    office.billing = billing;
    let call = office.watch(ANN, BOB, "dialog");
    (office, call)
}

/// Lets no adapter answer, and the cached answers expire.
fn fail(office: &mut Office) {
    office.billing = |_, answer| *answer = Authorisation::unavailable();
    office.wait(2_000);
}

fn refresh(office: &mut Office, call: &str) -> u16 {
    office.refresh(call, HEADERS, "", identity)
}

fn named(account: &str) -> Input {
    Input::Invalidated(Invalidated::Accounts(vec![PresentityKey::restored(account)]))
}
