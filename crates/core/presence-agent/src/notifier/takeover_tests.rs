//! The order of the NOTIFYs after a takeover or a start.

use std::ops::RangeInclusive;

use document_kinds::DocumentKind;
use placement::{NodeId, PresentityKey};
use presence::position::Position;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;

use super::takeover_queue::{MAX_OPEN, SLOW_PER_TICK};
use crate::agent::testing::{Manager, config};
use crate::api::{ApiRequest, ApiTicket, SetDocument, SetSource, SourceState, Write};
use crate::auth::{Authorisation, AuthorisationPriority, BillingDecision, Invalidated, Subject};
use crate::config::AgentConfig;
use crate::context::AgentOutput;
use crate::driver::Input;
use crate::subscriber::testing::Office;

const LISTS: usize = MAX_OPEN + 8;
/// The lists that ten ticks repeat. A takeover brings a few further ticks.
const A_SLOW_SECOND: RangeInclusive<usize> = 8 * SLOW_PER_TICK..=13 * SLOW_PER_TICK;

#[test]
fn a_new_manager_notifies_a_moved_watcher_only_if_the_previous_owner_may_not_have() {
    for is_delivered in [true, false] {
        let mut owner = Manager::start(config(true), None);
        assert_eq!(owner.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
        if is_delivered {
            let upto = owner.with_context(|cx| cx.shard.position().0);
            owner.apply(Kind::Delivered(v1::Delivered {
                node: config(true).node.0,
                upto,
                ..Default::default()
            }));
        }
        let mut new = Manager::start(AgentConfig { node: NodeId(9), ..config(true) }, Some(&owner));
        let ids = new.with_context(|cx| cx.shard.subscriptions_after(None).map(|(id, _)| id.0).collect());

        new.apply(Kind::MoveSubscriptions(v1::MoveSubscriptions { term: 1, to: 9, ids }));

        assert_eq!(new.with_context(|cx| cx.shard.owners().collect::<Vec<_>>()), [NodeId(9)]);
        assert_eq!(new.sent.is_empty(), is_delivered, "{}", new.sent);
    }
}

#[test]
fn a_new_owner_repeats_unchanged_lists_at_a_slow_pace() {
    let (mut office, calls) = office_with_unchanged_lists();

    take_over(&mut office);

    assert!(A_SLOW_SECOND.contains(&office.notified.len()), "{}", office.notified.len());
    assert_eq!(office.agent.counts().dirty, 0, "an alert would report late lamps");
    office.wait(100 * LISTS as u64);
    assert!(calls.iter().all(|call| office.notified[call].len() == 1));
}

#[test]
fn a_new_owner_asks_billing_about_the_entries_of_a_list_when_it_repeats_the_list() {
    let (mut office, calls) = office_with_unchanged_lists();
    office.billing = deny_keys;

    take_over(&mut office);

    assert!(A_SLOW_SECOND.contains(&count_rejected(&office, &calls)));
    office.wait(100 * LISTS as u64);
    assert_eq!(count_rejected(&office, &calls), LISTS);
}

#[test]
fn a_block_of_an_entry_does_not_wait_for_the_slow_pace() {
    for is_reported_first in [false, true] {
        let (mut office, calls) = office_with_unchanged_lists();
        let report = Input::Invalidated(Invalidated::Accounts((0..LISTS).map(key_of).collect()));

        if is_reported_first {
            office.input(report);
            office.billing = deny_keys;
            take_over(&mut office);
        } else {
            take_over(&mut office);
            office.billing = deny_keys;
            office.input(report);
        }

        assert_eq!(count_rejected(&office, &calls), LISTS, "{is_reported_first}");
    }
}

#[test]
fn a_change_and_new_rules_of_its_own_domain_end_the_slow_pace_of_a_list() {
    let (mut office, calls) = office_with_unchanged_lists();
    take_over(&mut office);
    let waiting = calls.iter().position(|call| !office.notified.contains_key(call)).unwrap();

    set_status(&mut office, waiting, Status::Away);
    assert!(office.notified.contains_key(&calls[waiting]));

    set_rules(&mut office, "other.test", "");
    assert!(office.notified.len() < LISTS / 2);
    set_rules(&mut office, "lab.test", "");
    assert_eq!(office.notified.len(), LISTS);
}

#[test]
fn lists_that_have_missed_new_rules_are_not_slow_at_a_second_new_owner() {
    let (mut office, _) = office_with_unchanged_lists();
    office.term = None;
    office.agent.give_to_silent_manager();
    office.wait(200);
    set_rules(&mut office, "lab.test", "");
    office.allow_notifies(0);
    office.term = Some(1);
    office.wait(3_000);
    assert_eq!((office.agent.counts().owned, office.notified.len()), (LISTS, 0));

    office.restart(config(false));
    office.wait(1_000);

    assert_eq!(office.notified.len(), LISTS);
}

#[test]
fn only_rules_with_a_period_keep_the_lists_from_the_slow_pace() {
    let timed = "<rule id='a'><conditions><validity>\
        <from>2090-01-01T00:00:00Z</from><until>2091-01-01T00:00:00Z</until></validity></conditions></rule>";
    for (rule, are_all_repeated) in [("", false), (timed, true)] {
        let (mut office, _) = office_with_unchanged_lists();
        set_rules(&mut office, "lab.test", rule);
        office.notified.clear();

        take_over(&mut office);

        assert_eq!(office.notified.len() == LISTS, are_all_repeated);
    }
}

#[test]
fn a_manager_ends_the_subscription_of_a_blocked_account_although_its_owner_has_missed_the_report() {
    for decision in [BillingDecision::Deny, BillingDecision::Allow] {
        let mut office = Office::start(config(false));
        office.watch("alice@lab.test", "bob@lab.test", "presence");
        office.term = None;
        office.agent.give_to_silent_manager();
        office.wait(200);
        assert_eq!((office.agent.counts().owned, office.agent.counts().subscriptions), (0, 1));
        office.is_billing_slow = true;

        office.input(Input::Invalidated(Invalidated::Accounts(
            [PresentityKey::restored("alice@lab.test")].into(),
        )));

        let is_recheck = |output: &AgentOutput| {
            matches!(output, AgentOutput::Authorise { priority: AuthorisationPriority::Request, .. })
        };
        let Some(AgentOutput::Authorise { ticket, .. }) =
            std::mem::take(&mut office.questions).into_iter().find(is_recheck)
        else {
            panic!("no question passes those of the background");
        };
        office.input(Input::Authorisation(ticket, Authorisation { decision, ..Authorisation::allowed() }));
        assert_eq!(office.agent.counts().subscriptions, usize::from(decision == BillingDecision::Allow));
    }
}

#[test]
fn a_new_owner_repeats_few_lists_at_a_time_and_silent_phones_do_not_stop_the_others() {
    let (mut office, calls) = office_with_lists();

    restart_among_silent_phones(&mut office);
    assert_eq!(office.notified.len(), MAX_OPEN);
    office.wait(2_000);

    assert_eq!(office.notified.len(), calls.len());
}

#[test]
fn a_new_owner_that_applies_its_log_late_repeats_fewer_lists_at_a_time() {
    let (mut office, calls) = office_with_lists();
    office.is_stalled = true;
    restart_among_silent_phones(&mut office);

    office.apply_late(500);
    office.is_stalled = false;
    office.wait(200);

    assert_eq!(office.notified.len(), MAX_OPEN / 32);
    office.wait(3_000);
    assert_eq!(office.notified.len(), calls.len());
}

#[test]
fn each_accepted_list_makes_room_for_the_next() {
    let (mut office, calls) = office_with_lists();
    office.notified.clear();

    office.restart(config(true));

    assert!(calls.iter().all(|call| office.notified[call].len() == 1));
}

#[test]
fn a_change_does_not_wait_for_the_repeated_lists() {
    let (mut office, calls) = office_with_lists();
    restart_among_silent_phones(&mut office);
    let waiting = calls.iter().position(|call| !office.notified.contains_key(call)).unwrap();

    set_status(&mut office, waiting, Status::Away);

    assert!(office.notified.contains_key(&calls[waiting]));
    assert_eq!(office.notified.len(), MAX_OPEN + 1);
}

#[test]
fn a_list_that_may_have_missed_a_change_does_not_wait() {
    let (mut office, calls) = office_with_lists();
    office.are_phones_silent = true;

    (0..LISTS).for_each(|key| set_status(&mut office, key, Status::Away));
    restart_among_silent_phones(&mut office);

    assert_eq!(office.notified.len(), calls.len());
}

/// Returns lists whose keys have no state, so a new owner cannot tell whether a state was removed.
fn office_with_lists() -> (Office, Vec<String>) {
    with_lists(Office::start(config(true)))
}

fn office_with_unchanged_lists() -> (Office, Vec<String>) {
    let mut office = Office::start(config(false));
    (0..LISTS).for_each(|key| set_status(&mut office, key, Status::Occupied));
    let (mut office, calls) = with_lists(office);
    office.notified.clear();
    (office, calls)
}

/// Returns the Call-IDs of lists with one key each. The log has recorded that their phones have the newest state.
fn with_lists(mut office: Office) -> (Office, Vec<String>) {
    let mut calls = Vec::new();
    for phone in 0..LISTS {
        let list = format!(
            "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list><entry uri='sip:k{phone}@lab.test'/></list></resource-lists>"
        );
        let headers = "Event: presence\r\nExpires: 3600\r\nRequire: recipient-list-subscribe\r\nSupported: eventlist\r\n\
            Content-Type: application/resource-lists+xml\r\nContent-Disposition: recipient-list\r\n";
        calls.push(office.subscribe(&format!("u{phone}@lab.test"), "rls@lab.test", headers, &list));
    }
    office.wait(3_000);
    assert_eq!(office.notified.len(), LISTS);
    (office, calls)
}

fn restart_among_silent_phones(office: &mut Office) {
    office.notified.clear();
    office.are_phones_silent = true;
    office.restart(config(true));
}

/// Lets the agent take over all lists, and lets a second pass.
fn take_over(office: &mut Office) {
    office.agent.give_to_silent_manager();
    office.wait(1_000);
}

fn set_rules(office: &mut Office, domain: &str, rule: &str) {
    let rules = SetDocument {
        key: PresentityKey::of_domain(domain),
        kind: DocumentKind::Rules,
        document: format!("<ruleset xmlns='urn:ietf:params:xml:ns:common-policy'>{rule}</ruleset>").into(),
        replaces: Position(0),
        write: Write::internal(),
    };
    office.input(Input::Api(ApiTicket(1), ApiRequest::SetInCatalogue(rules)));
}

fn deny_keys(subject: &Subject, answer: &mut Authorisation) {
    if subject.presentity.starts_with('k') {
        answer.decision = BillingDecision::Deny;
    }
}

fn count_rejected(office: &Office, calls: &[String]) -> usize {
    calls.iter().filter(|call| office.shown(call).contains("rejected")).count()
}

fn key_of(key: usize) -> PresentityKey {
    PresentityKey::restored(&format!("k{key}@lab.test"))
}

fn set_status(office: &mut Office, key: usize, status: Status) {
    let change = SetSource {
        presentity: key_of(key),
        source: "portal".into(),
        state: Some(SourceState { status: Some(status), ..SourceState::default() }),
        credentials: None,
        write: Write::internal(),
    };
    office.input_at_once(Input::Api(ApiTicket(1), ApiRequest::SetSource(change)));
}
