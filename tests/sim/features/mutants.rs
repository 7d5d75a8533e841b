//! Shows that each invariant can fail: each test disables one rule of the product and expects a violation of that invariant.
//!
//! The search begins at a seed that has shown the violation, which only saves time.

use presence_agent::mutants::{self, Mutant};

use crate::invariants::Rule;
use crate::world::{self, Options};

/// The violation must appear within this number of seeds.
const WITHIN: u64 = 500;

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_gate_that_ignores_the_rules_is_found() {
    is_found(Mutant::RulesIgnored, Rule::OnlyPermittedReaders, 1);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_subscription_that_outlasts_its_right_is_found() {
    is_found(Mutant::RulesIgnored, Rule::RightsEnd, 9);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_after_its_deadline_is_found() {
    is_found(Mutant::NoDeadline, Rule::NoLateWrite, 142);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_copy_of_a_write_that_takes_effect_again_is_found() {
    is_found(Mutant::NoTombstones, Rule::OnceOnly, 18);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_unknown_result_that_is_answered_as_a_refusal_is_found() {
    is_found(Mutant::LostIsFailed, Rule::RefusedIsNotStored, 66);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_list_that_misses_the_changes_of_another_group_is_found() {
    is_found(Mutant::GroupsSilent, Rule::LastState, 5);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_with_another_identity_at_each_attempt_is_found() {
    is_found(Mutant::MessageTagChanges, Rule::MessageOnce, 40);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_that_is_removed_undelivered_is_found() {
    is_found(Mutant::AbsentIsDelivered, Rule::MessageNotLost, 8);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_that_overtakes_an_earlier_one_is_found() {
    is_found(Mutant::MessagesOvertake, Rule::InOrder, 121);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_address_that_is_free_before_all_groups_have_erased_is_found() {
    is_found(Mutant::ErasureEndsEarly, Rule::ErasedIsGone, 1);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_side_effect_without_the_lease_is_found() {
    is_found(Mutant::NoLease, Rule::OnlyWithLease, 8);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_that_is_acknowledged_without_a_majority_is_found() {
    let options =
        Options { only: Some(Rule::AcknowledgedIsStored), commits_early: true, ..Options::default() };
    expect_violation("a log that commits without a majority", options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_repeated_cseq_of_a_pbx_that_is_ignored_is_found() {
    is_found_beside_pbx(Mutant::RepeatedCSeqIgnored, Rule::LampIsTrue, 7);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_late_notify_of_a_pbx_that_counts_is_found() {
    is_found_beside_pbx(Mutant::LateNotifyCounts, Rule::InOrder, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_unnoticed_restart_of_a_pbx_is_found() {
    is_found_beside_pbx(Mutant::RestartUnnoticed, Rule::LampIsTrue, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_lit_lamp_of_a_lost_pbx_is_found() {
    is_found_beside_pbx(Mutant::SilenceIsNoLoss, Rule::LostIsDark, 4);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_second_dialog_at_a_pbx_is_found() {
    is_found_beside_pbx(Mutant::StrayDialogStays, Rule::OneDialogEach, 1);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_source_from_a_pbx_without_a_watcher_is_found() {
    is_found_beside_pbx(Mutant::PbxSourceStays, Rule::NothingUnwatched, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_request_to_a_pbx_without_the_lease_is_found() {
    is_found_beside_pbx(Mutant::NoLease, Rule::RequestsWithLease, 9);
}

fn is_found_beside_pbx(mutant: Mutant, rule: Rule, first_seed: u64) {
    mutants::choose(Some(mutant));
    let options = Options { only: Some(rule), has_pbx: true, ..Options::default() };
    expect_violation(&format!("{mutant:?}"), options, first_seed);
    mutants::choose(None);
}

fn is_found(mutant: Mutant, rule: Rule, first_seed: u64) {
    mutants::choose(Some(mutant));
    expect_violation(&format!("{mutant:?}"), Options { only: Some(rule), ..Options::default() }, first_seed);
    mutants::choose(None);
}

fn expect_violation(what: &str, options: Options, first_seed: u64) {
    let found =
        (first_seed..first_seed + WITHIN).find_map(|seed| Some((seed, world::run(seed, options).violation?)));
    let Some((seed, violation)) = found else { panic!("{what}: no violation within {WITHIN} seeds") };
    println!("{what}: seed {seed} {violation}");
}
