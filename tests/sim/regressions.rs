//! The circumstances in which seeds have found faults of the product.
//!
//! Any change of the simulation or of the product gives a seed another run. So a test names the shape and the situations that led to
//! its fault, and fails if the simulation no longer brings them together in one run. The exact order of events belongs into a test
//! beside the code that had the fault.

use crate::coverage::Seen::{self, *};
use crate::shape::Shape;
use crate::shape::Workload::{self, *};
use crate::world::{self, Options};

const MAX_RUNS: usize = 1_000;

#[test]
fn a_late_copy_of_a_publish_restores_no_publication_that_has_expired_or_was_removed() {
    reach(Presence, |_| true, &[RepeatInLog, DatagramDoubled, TagRefused]);
}

#[test]
fn a_481_from_a_former_address_does_not_end_a_refreshed_subscription() {
    reach(Presence, |_| true, &[NotifyToReusedAddress, EndOfOldEpoch]);
}

#[test]
fn a_late_copy_of_the_first_subscribe_restarts_no_ended_dialog() {
    reach(Presence, |_| true, &[RepeatInLog, Expired]);
}

#[test]
fn a_decision_of_billing_is_not_lost_while_the_previous_one_is_committed() {
    reach(Presence, |_| true, &[DecisionApplied, AskedAgain, CommittedTwice]);
}

#[test]
fn no_copy_of_a_request_that_was_answered_503_is_committed() {
    reach(Presence, |_| true, &[RequestRefusedByAll, RequestRefusedByNode, LostAndCommitted]);
}

#[test]
fn a_manager_that_starts_after_an_upgrade_recognises_an_earlier_request() {
    reach(Presence, |shape| shape.level < 2, &[Upgraded, Replayed, RepeatInLog]);
}

#[test]
fn a_repeated_fetch_of_a_waiting_watcher_is_recorded_once() {
    reach(Presence, |_| true, &[Fetched, AwaitsApproval, RepeatInLog]);
}

#[test]
fn a_leader_that_lags_behind_a_split_reports_no_older_state_than_the_new_group() {
    reach(Features, |shape| shape.splits_groups, &[Split, Lagging, Reported]);
}

#[test]
fn a_late_answer_of_another_group_does_not_show_the_former_user_of_an_address() {
    reach(Features, |shape| shape.groups > 1, &[NumberMoved, NoteInList, Lagging]);
}

#[test]
fn a_rule_about_a_number_applies_in_another_group_while_billing_is_down() {
    reach(Features, |shape| shape.groups > 1, &[RulesStored, Forwarded, BillingUnavailable, Killed]);
}

#[test]
fn a_list_from_below_level_3_shows_the_lamp_of_a_number_whose_user_is_in_another_group() {
    reach(Lamps, |shape| shape.groups > 1 && shape.level < 3, &[Upgraded, LampInList]);
}

#[test]
fn a_list_asks_again_if_its_question_about_the_former_user_of_an_address_is_lost() {
    reach(Features, |shape| shape.is_placed, &[NumberMoved, StreamBroke, NoteInList]);
}

#[test]
fn a_group_learns_from_other_managers_that_a_number_may_be_an_alias() {
    reach(Features, |shape| shape.is_placed, &[Killed, BillingUnavailable, Relayed]);
}

/// Runs seeds of a shape until a run has all the situations. Each run must keep the invariants.
fn reach(workload: Workload, is_wanted: fn(Shape) -> bool, situations: &[Seen]) {
    for seed in Shape::seeds(|shape| shape.workload == workload && is_wanted(shape)).take(MAX_RUNS) {
        let run = world::run(seed, Options::default());
        assert!(run.violation.is_none(), "seed {seed}: {:?}", run.violation);
        if situations.iter().all(|situation| run.seen.has(*situation)) {
            return;
        }
    }
    panic!("none of {MAX_RUNS} runs has all of {situations:?}");
}
