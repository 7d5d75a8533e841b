//! Which questions reach billing when it marks its answers, and how a recheck goes on.

use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use sip::digest::{self, Algorithm, Credentials};

use crate::agent::testing::config;
use crate::auth::coverage::tests::{account, supplied};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, CheckedList, Invalidated, Subject};
use crate::context::AgentOutput;
use crate::driver::Input;
use crate::notifier::RecheckQueue;
use crate::subscriber::testing::Office;

const BOB: &str = "bob@lab.test";
const KEYS: [&str; 3] = ["k0@lab.test", "k1@lab.test", "k2@lab.test"];
const OF_GLOBEX: &str = "eve@lab.test";
const DIALOG: &str = "Event: dialog\r\nExpires: 3600\r\n";

#[test]
fn the_keys_of_a_phone_wait_for_one_marked_answer() {
    let mut office = listed_office();

    let calls = KEYS.map(|key| office.subscribe(BOB, key, DIALOG, ""));

    assert_eq!(answer_all(&mut office, marked), [KEYS[0]]);
    assert!(calls.iter().all(|call| office.shown(call).contains("State: active")));
}

#[test]
fn the_keys_that_wait_for_a_queued_question_get_100() {
    let mut office = listed_office();
    office.subscribe(BOB, KEYS[0], DIALOG, "");
    office.subscribe(BOB, KEYS[1], DIALOG, "");
    let Some(&AgentOutput::Authorise { ticket, .. }) = office.questions.front() else {
        panic!("no question")
    };

    office.agent.handle_authorisation_queued(ticket);
    let responses = std::iter::from_fn(|| office.agent.poll_output()).count();
    office.subscribe(BOB, KEYS[2], DIALOG, "");

    assert_eq!((responses, office.status), (2, 100));
}

#[test]
fn billing_is_asked_about_other_tenants_events_and_accounts_and_about_unlisted_addresses() {
    let mut office = listed_office();
    office.subscribe(BOB, KEYS[0], DIALOG, "");
    answer_all(&mut office, marked);

    office.subscribe(BOB, OF_GLOBEX, DIALOG, "");
    office.subscribe(BOB, "700@lab.test", DIALOG, "");
    office.subscribe(BOB, KEYS[1], "Event: presence\r\n", "");
    office.subscribe(KEYS[0], KEYS[2], DIALOG, "");

    assert_eq!(answer_all(&mut office, marked), [OF_GLOBEX, "700@lab.test", KEYS[1], KEYS[2]]);
}

#[test]
fn the_entries_of_a_list_need_no_question() {
    let mut office = listed_office();

    office.watch_list(BOB, &KEYS);

    assert_eq!(answer_all(&mut office, marked), [BOB]);
}

#[test]
fn a_call_waits_for_billing_only_if_its_address_is_unlisted_or_reported() {
    let mut office = listed_office();
    office.input(named(KEYS[1]));

    for called in [KEYS[0], KEYS[1], "700@lab.test"] {
        office.ask_about_call(BOB, called);
    }

    assert_eq!(answer_all(&mut office, marked), [KEYS[1], "700@lab.test"]);
}

#[test]
fn no_key_waits_for_a_server_that_does_not_mark() {
    let mut office = listed_office();
    office.subscribe("first@lab.test", KEYS[0], DIALOG, "");
    answer_all(&mut office, |_, _| {});

    for key in KEYS {
        office.subscribe(BOB, key, DIALOG, "");
    }

    assert_eq!(
        open_questions(&office).map(|question| question.accepts_cover).collect::<Vec<_>>(),
        [false; 3]
    );
}

#[test]
fn after_a_denial_or_a_pending_answer_the_waiting_keys_are_asked_about_at_once() {
    for decision in [BillingDecision::Deny, BillingDecision::Pending, BillingDecision::Unavailable] {
        let mut office = listed_office();
        for key in KEYS {
            office.subscribe(BOB, key, DIALOG, "");
        }

        answer_next(&mut office, |subject, answer| {
            marked(subject, answer);
            answer.decision = decision;
        });

        assert_eq!(open_questions(&office).count(), 2, "{decision:?}");
    }
}

#[test]
fn a_lent_answer_is_not_used_for_an_address_that_it_does_not_cover() {
    for (address, age) in [(OF_GLOBEX, Duration::ZERO), (KEYS[0], Duration::from_secs(30))] {
        let mut office = listed_office();
        office.subscribe(BOB, address, DIALOG, "");

        let first = answer_next(&mut office, |subject, answer| {
            marked(subject, answer);
            answer.age = age;
        });
        let second = answer_next(&mut office, |_, answer| answer.decision = BillingDecision::Deny);

        assert_eq!((first.accepts_cover, second.accepts_cover, office.status), (true, false, 403));
    }
}

#[test]
fn a_mark_from_before_a_gap_decides_a_key_only_if_billing_fails() {
    let unclear = Authorisation { is_unclear: true, ..Authorisation::unavailable() };
    let denial = Authorisation { decision: BillingDecision::Deny, ..Authorisation::allowed() };
    for (second_answer, status) in
        [(None, 200), (Some(Authorisation::unavailable()), 200), (Some(unclear), 503), (Some(denial), 403)]
    {
        for has_new_list in [false, true] {
            let mut office = listed_office();
            office.wait(10_000);
            office.subscribe(KEYS[2], KEYS[0], DIALOG, "");
            answer_all(&mut office, marked);
            office.input(Input::Invalidated(Invalidated::Gap));
            if has_new_list {
                check_list(&mut office);
            }
            office.wait(200);
            office.questions.clear();
            office.subscribe(BOB, KEYS[1], DIALOG, "");

            let first = answer_next(&mut office, |subject, answer| {
                marked(subject, answer);
                answer.age = Duration::from_secs(5);
                answer.expired_for = second_answer.is_none().then_some(Duration::from_secs(1));
            });
            if let Some(second) = &second_answer {
                answer_next(&mut office, |_, answer| *answer = second.clone());
            }
            office.wait(200);

            assert_eq!((first.accepts_cover, office.status), (true, status), "{second_answer:?}");
        }
    }
}

#[test]
fn each_digest_is_checked_against_the_ha1_of_the_mark() {
    let mut office = listed_office();
    subscribe_with_password(&mut office, KEYS[0], "right");
    answer_all(&mut office, |subject, answer| {
        marked(subject, answer);
        answer.ha1_md5 = digest::ha1(Algorithm::Md5, "bob", "lab.test", "right");
    });

    let statuses = ["wrong", "right"].map(|password| subscribe_with_password(&mut office, KEYS[1], password));

    assert_eq!((statuses, office.questions.len()), ([403, 200], 0));
}

#[test]
fn a_mark_without_an_ha1_covers_no_digest() {
    let mut office = listed_office();
    office.subscribe(BOB, KEYS[0], DIALOG, "");
    answer_all(&mut office, marked);

    for key in [KEYS[1], KEYS[2]] {
        subscribe_with_password(&mut office, key, "any");

        assert_eq!(answer_all(&mut office, marked), [key]);
    }
}

#[test]
fn a_user_who_begins_to_approve_watchers_is_not_covered_by_an_earlier_mark() {
    let mut office = listed_office();
    office.subscribe(BOB, KEYS[0], DIALOG, "");
    answer_all(&mut office, marked);

    office.input(named(KEYS[1]));
    check_list(&mut office);
    let call = office.subscribe(BOB, KEYS[1], DIALOG, "");

    answer_all(&mut office, |_, answer| answer.decision = BillingDecision::Pending);
    assert!(office.shown(&call).contains("State: pending"));
}

#[test]
fn a_report_about_a_new_extension_reaches_its_watchers_although_their_answers_are_cached() {
    let mut office = listed_office();
    let call = office.subscribe(BOB, "700@lab.test", DIALOG, "");
    office.watch_list(KEYS[0], &["700@lab.test"]);
    answer_all(&mut office, marked);

    office.input(named("700@lab.test"));

    let asked = answer_all(&mut office, |_, answer| answer.decision = BillingDecision::Deny);
    assert_eq!(asked, ["700@lab.test"; 2]);
    assert!(office.shown(&call).contains("reason=rejected"));
}

#[test]
fn a_walk_asks_once_for_each_account_and_then_about_the_uncovered_keys() {
    let mut office = office_with_phones(50, &[KEYS[0], KEYS[1], KEYS[2], "700@lab.test"]);

    office.input(Input::Invalidated(Invalidated::All));
    check_list(&mut office);

    let asked = answer_all(&mut office, marked);
    // The first questions left in the millisecond of the report, so their marks cover nothing.
    assert!(asked.len() <= 2 * 50 + RecheckQueue::MAX_OPEN + 4, "{}", asked.len());
    assert_eq!(asked.iter().filter(|address| *address == "700@lab.test").count(), 50);
}

#[test]
fn a_stale_answer_neither_ends_a_recheck_nor_rejects_the_subscription() {
    for stale in [BillingDecision::Allow, BillingDecision::Deny] {
        let mut office = listed_office();
        let call = office.subscribe(BOB, KEYS[0], DIALOG, "");
        answer_all(&mut office, marked);
        office.input(Input::Invalidated(Invalidated::All));

        answer_all(&mut office, |_, answer| {
            answer.decision = stale;
            answer.expired_for = Some(Duration::from_secs(1));
        });
        office.wait(2_000);
        assert!(office.shown(&call).contains("State: active"));

        answer_all(&mut office, |_, answer| answer.decision = BillingDecision::Deny);
        assert!(office.shown(&call).contains("reason=rejected"));
    }
}

#[test]
fn a_reported_block_does_not_wait_for_the_walk() {
    let mut office = office_with_phones(50, &KEYS[..1]);
    let call = office.subscribe(BOB, KEYS[0], DIALOG, "");
    answer_all(&mut office, marked);
    office.input(Input::Invalidated(Invalidated::All));
    assert_eq!(std::mem::take(&mut office.questions).len(), RecheckQueue::MAX_OPEN);

    office.input(named(BOB));
    answer_next(&mut office, |_, answer| answer.decision = BillingDecision::Deny);

    assert!(office.shown(&call).contains("reason=rejected"));
}

#[test]
fn the_walk_keeps_one_question_open_for_a_second_after_a_late_entry() {
    let mut office = office_with_phones(50, &KEYS[..1]);
    office.wait(1_000);
    office.apply_late(200);

    office.input(Input::Invalidated(Invalidated::All));
    assert_eq!(office.questions.len(), 1);

    office.wait(1_200);
    assert_eq!(office.questions.len(), RecheckQueue::MAX_OPEN);
}

/// Returns an office whose questions wait for the test, and whose catalogue has billing's list.
fn listed_office() -> Office {
    let mut office = Office::start(config(false));
    office.is_billing_slow = true;
    office.agent.env.tenancy.set_catalogue(supplied(&list()));
    check_list(&mut office);
    office
}

fn office_with_phones(count: usize, keys: &[&str]) -> Office {
    let mut office = listed_office();
    for phone in 0..count {
        for key in keys {
            office.subscribe(&format!("u{phone}@lab.test"), key, DIALOG, "");
        }
        answer_all(&mut office, marked);
    }
    office
}

fn list() -> Vec<proto::v1::ListedAccount> {
    let of_acme = KEYS.into_iter().chain([BOB]).map(|address| account(address, "acme"));
    of_acme.chain([account(OF_GLOBEX, "globex")]).collect()
}

fn check_list(office: &mut Office) {
    office.input(Input::ListBegins);
    let checked = CheckedList::compare(&office.agent.env.tenancy.catalogue, &list());
    office.input(Input::ListChecked(Arc::new(checked)));
}

fn named(address: &str) -> Input {
    Input::Invalidated(Invalidated::Accounts(vec![PresentityKey::restored(address)]))
}

fn marked(_: &Subject, answer: &mut Authorisation) {
    answer.covers_tenant = true;
    answer.tenant = "acme".into();
    answer.cache = Duration::from_secs(60);
}

fn open_questions(office: &Office) -> impl Iterator<Item = &AuthorisationRequest> {
    office.questions.iter().filter_map(|output| match output {
        AgentOutput::Authorise { question, .. } => Some(question),
        _ => None,
    })
}

fn answer_next(office: &mut Office, billing: impl Fn(&Subject, &mut Authorisation)) -> AuthorisationRequest {
    let Some(AgentOutput::Authorise { ticket, question, .. }) = office.questions.pop_front() else {
        panic!("no question is open")
    };
    let mut answer = Authorisation::allowed();
    billing(&question.subject, &mut answer);
    office.input_at_once(Input::Authorisation(ticket, answer));
    question
}

/// Returns the presentities about which billing was asked.
fn answer_all(office: &mut Office, billing: impl Fn(&Subject, &mut Authorisation)) -> Vec<String> {
    let mut asked = Vec::new();
    while !office.questions.is_empty() {
        asked.push(answer_next(office, &billing).subject.presentity);
    }
    office.wait(200);
    asked
}

/// Returns the status of the last response.
fn subscribe_with_password(office: &mut Office, key: &str, password: &str) -> u16 {
    let secret = config(false).secret.derive("nonce");
    let nonce = digest::Nonces::new(secret, Duration::from_secs(300)).mint("lab.test", 0);
    let line =
        format!(r#"Digest username="bob", realm="lab.test", nonce="{nonce}", uri="sip:{key}", response="#);
    let unanswered = format!("{line}\"\"");
    let credentials = Credentials::parse(unanswered.as_bytes()).unwrap();
    let ha1 = digest::ha1(Algorithm::Md5, "bob", "lab.test", password);
    let response = digest::response(&credentials, "SUBSCRIBE", &ha1, b"").unwrap();
    office.subscribe(BOB, key, &format!("{DIALOG}Authorization: {line}\"{response}\"\r\n"), "");
    office.status
}
