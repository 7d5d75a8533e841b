//! The rechecks that an owner has left pass to the next owner, and no others.

use std::time::Duration;

use placement::PresentityKey;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;

use crate::agent::testing::config;
use crate::api::{ApiRequest, ApiTicket, SetSource, SourceState, Write};
use crate::auth::{Authorisation, BillingDecision, Invalidated};
use crate::context::AgentOutput;
use crate::context::pending::Waiting;
use crate::driver::Input;
use crate::notifier::RecheckQueue;
use crate::shard::account_hash;
use crate::subscriber::testing::Office;

const WATCHERS: usize = 100;
/// Later than the minute for which a report has effect by itself.
const MUCH_LATER: u64 = 90_000;

#[test]
fn a_new_owner_rechecks_the_accounts_that_the_former_owner_had_not_reached() {
    let in_upper_half = watchers().filter(|watcher| account_hash(watcher) > u64::MAX / 2).count();
    for (sectors, expected) in [(0, WATCHERS), (u32::MAX.into(), in_upper_half), (u64::MAX, 0)] {
        let (mut office, calls) = office_with_another_owner();
        office.input(Input::Invalidated(Invalidated::All));
        office.wait(MUCH_LATER);

        record_of_other_owner(&mut office, sectors);

        assert_eq!(rechecked_at_takeover(&mut office, &calls), expected, "{sectors}");
    }
}

#[test]
fn a_record_does_not_count_if_its_owner_may_have_missed_the_last_report() {
    let (mut office, calls) = office_with_another_owner();
    office.input(Input::Invalidated(Invalidated::All));
    office.wait(30_000);

    record_of_other_owner(&mut office, u64::MAX);
    office.wait(MUCH_LATER);

    assert_eq!(rechecked_at_takeover(&mut office, &calls), WATCHERS);
}

#[test]
fn a_restarted_manager_rechecks_only_the_subscriptions_of_an_owner_that_was_down_too() {
    for (has_kept_running, expected) in [(true, 0), (false, WATCHERS)] {
        let (mut office, calls) = office_with_another_owner();
        record_of_other_owner(&mut office, u64::MAX);
        office.wait(2_000);

        // The stream of reports opens while the manager still reads its log.
        office.is_stalled = true;
        office.restart(config(false));
        office.input_at_once(Input::Invalidated(Invalidated::All));
        office.is_stalled = false;
        office.wait(2_000);
        if has_kept_running {
            record_of_other_owner(&mut office, u64::MAX);
        }

        assert_eq!(rechecked_at_takeover(&mut office, &calls), expected);
    }
}

#[test]
fn the_walk_after_a_start_leaves_out_the_subscriptions_that_arrive_rechecked() {
    let (mut office, _) = office_with_another_owner();
    // The open questions about its own watchers keep the walk from its end.
    for n in 0..4 * RecheckQueue::MAX_OPEN {
        office.watch(&format!("own{n}@lab.test"), "bob@lab.test", "presence");
    }
    office.is_billing_slow = true;
    office.restart(config(false));
    office.wait(2_000);
    record_of_other_owner(&mut office, u64::MAX);
    office.term = Some(1);
    office.wait(2_000);

    office.billing = |_, answer| answer.decision = BillingDecision::Deny;
    office.is_billing_slow = false;
    office.wait(5_000);

    let live = office.agent.shard.subscriptions_after(None).filter(|(_, stored)| stored.is_live());
    assert_eq!(live.count(), WATCHERS);
}

#[test]
fn a_new_owner_asks_about_the_entries_of_a_list_only_if_the_former_owner_may_have_left_a_question() {
    for (sectors, is_asked) in [(0, true), (u64::MAX, false)] {
        let mut office = Office::start(config(false));
        let call = office.watch_list("ann@lab.test", &["bob@lab.test"]);
        give_away(&mut office);
        record_of_other_owner(&mut office, sectors);
        office.billing = |subject, answer| {
            if subject.presentity == "bob@lab.test" {
                answer.decision = BillingDecision::Deny;
            }
        };

        office.term = Some(1);
        office.wait(5_000);

        assert_eq!(office.shown(&call).contains("rejected"), is_asked, "{}", office.shown(&call));
    }
}

#[test]
fn a_sector_counts_as_rechecked_only_when_billing_has_answered_about_its_keys_and_entries() {
    let mut office = Office::start(config(false));
    office.watch("carol@lab.test", "bob@lab.test", "presence");
    office.watch_list("ann@lab.test", &["dave@lab.test"]);
    let sectors_left = |office: &mut Office| next_own_record(office).sectors.count_zeros();
    office.is_billing_slow = true;

    office.input(Input::Invalidated(Invalidated::All));
    assert_eq!(sectors_left(&mut office), 2);

    for question in std::mem::take(&mut office.questions) {
        let AgentOutput::Authorise { ticket, .. } = question else { continue };
        let answer = Authorisation { cache: Duration::from_secs(60), ..Authorisation::allowed() };
        office.input_at_once(Input::Authorisation(ticket, answer));
    }
    assert_eq!(sectors_left(&mut office), 1, "the entry of the list");

    office.is_billing_slow = false;
    office.wait(1_000);
    assert_eq!(sectors_left(&mut office), 0);
}

#[test]
fn an_owner_renews_its_record_only_while_reports_arrive() {
    let (mut office, _) = office();
    office.input(Input::Invalidated(Invalidated::All));
    let last = next_own_record(&mut office);

    office.input(Input::HasReports(false));
    assert_eq!(next_own_record(&mut office), last);

    office.input(Input::Invalidated(Invalidated::Gap));
    assert!(next_own_record(&mut office).at > last.at);
}

fn watchers() -> impl Iterator<Item = String> {
    (0..WATCHERS).map(|n| format!("u{n}@lab.test"))
}

fn office() -> (Office, Vec<String>) {
    let mut office = Office::start(config(false));
    let calls = watchers().map(|watcher| office.watch(&watcher, "bob@lab.test", "presence")).collect();
    (office, calls)
}

fn office_with_another_owner() -> (Office, Vec<String>) {
    let (mut office, calls) = office();
    give_away(&mut office);
    (office, calls)
}

/// Leaves the office without a leader, so the subscriptions stay with the silent manager.
fn give_away(office: &mut Office) {
    office.term = None;
    office.agent.give_to_silent_manager();
    office.wait(2_000);
}

fn record_of_other_owner(office: &mut Office, sectors: u64) {
    let shard = &office.agent.shard;
    let record = v1::Delivered {
        node: shard.owners().find(|owner| *owner != config(false).node).unwrap().0,
        upto: shard.position().0,
        rechecked: Some(v1::Rechecked { at: office.time, sectors }),
        ..v1::Delivered::default()
    };
    office.agent.outbox.propose(Waiting::Nothing, Kind::Delivered(record));
    office.wait(100);
}

fn rechecked_at_takeover(office: &mut Office, calls: &[String]) -> usize {
    office.billing = |_, answer| answer.decision = BillingDecision::Deny;
    office.term = Some(1);
    office.wait(5_000);
    assert_eq!(office.agent.shard.owners().collect::<Vec<_>>(), [config(false).node]);
    calls.iter().filter(|call| office.shown(call).contains("reason=rejected")).count()
}

/// Changes the state that all watch, because only a manager with something to deliver writes its record.
fn next_own_record(office: &mut Office) -> v1::Rechecked {
    let change = SetSource {
        presentity: PresentityKey::restored("bob@lab.test"),
        source: format!("portal-{}", office.commands),
        state: Some(SourceState { status: Some(Status::Away), ..SourceState::default() }),
        credentials: None,
        write: Write::internal(),
    };
    office.input(Input::Api(ApiTicket(1), ApiRequest::SetSource(change)));
    office.wait(2_000);
    office.agent.shard.node(config(false).node).unwrap().rechecked.unwrap()
}
