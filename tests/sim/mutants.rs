//! Shows that each invariant can fail: each test disables one rule of the product and expects a violation of that invariant.
//!
//! The search begins at a seed that has shown the violation, which only saves time, or at `SIM_FROM`.

use presence_agent::mutants::{self, Mutant};
use sip::Transport;

use crate::billing_faults::BillingFault;
use crate::edge_faults::{EdgeCase, EdgeFault};
use crate::flow_faults::{FlowCase, FlowFault};
use crate::half_alive::{HalfAliveCase, HalfAliveFault, Role};
use crate::invariants::Rule;
use crate::service::status::StatusMutant;
use crate::shape::{Return, Shape, Stress, Workload};
use crate::workloads::site::models::{ModelCase, PhoneModel};
use crate::workloads::site::phone::Access;
use crate::world::{self, Options};
use crate::{listed_customers, per_key};

/// The violation must appear within this number of runs with the wanted shape.
const MAX_RUNS: usize = 1_000;

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_epoch_that_does_not_grow_with_a_new_owner_is_found() {
    is_found(Mutant::EpochStays, presence, Rule::OneOwner, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_accepted_end_of_subscription_from_an_older_epoch_is_found() {
    is_found(Mutant::LateEndCounts, presence, Rule::OneOwner, 251);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn subscriptions_that_are_not_scanned_after_a_snapshot_are_found() {
    is_found(Mutant::SnapshotUnscanned, presence, Rule::OneOwner, 13_809);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_removal_without_a_tombstone_is_found() {
    is_found(Mutant::NoTombstones, presence, Rule::PublicationsFollowLog, 249);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_cut_off_dispatcher_that_keeps_its_connections_is_found() {
    let options = half_alive(HalfAliveFault::ReachesNoManager, Role::Dispatcher, Rule::CutOffHandsOver);

    is_found_with(Mutant::CutOffKeepsConnections, |_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_dispatcher_that_closes_its_connections_after_silence_is_found() {
    let options = half_alive(HalfAliveFault::SendsNothing, Role::Dispatcher, Rule::CutOffHandsOver);

    is_found_with(Mutant::SilenceClosesConnections, |_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_notify_without_a_lease_is_found() {
    is_found(Mutant::NoLease, presence, Rule::OnlyWithLease, 1);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_pending_watcher_that_receives_the_state_is_found() {
    is_found(Mutant::PendingShown, presence, Rule::BillingApplies, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_missed_change_of_a_billing_decision_is_found() {
    is_found(Mutant::ReportsIgnored, presence, Rule::BillingApplies, 169);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_gate_that_ignores_the_rules_is_found() {
    is_found(Mutant::RulesIgnored, features, Rule::OnlyPermittedReaders, 13);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_subscription_that_outlasts_its_right_is_found() {
    is_found(Mutant::RulesIgnored, features, Rule::RightsEnd, 20);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_after_its_deadline_is_found() {
    is_found(Mutant::NoDeadline, statuses, Rule::NoLateWrite, 805);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_copy_of_a_write_that_takes_effect_again_is_found() {
    is_found(Mutant::NoTombstones, statuses, Rule::OnceOnly, 466);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_unknown_result_that_is_answered_as_a_refusal_is_found() {
    is_found(Mutant::LostIsFailed, statuses, Rule::RefusedIsNotStored, 225);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_list_that_misses_the_changes_of_another_group_is_found() {
    is_found(Mutant::GroupsSilent, features, Rule::LastState, 15);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_with_another_identity_at_each_attempt_is_found() {
    is_found(Mutant::MessageTagChanges, messages, Rule::MessageOnce, 268);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_that_is_removed_undelivered_is_found() {
    is_found(Mutant::AbsentIsDelivered, features, Rule::MessageNotLost, 15);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_kept_message_that_overtakes_an_earlier_one_is_found() {
    is_found(Mutant::MessagesOvertake, messages, Rule::InOrder, 202);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_address_that_is_free_before_all_groups_have_erased_is_found() {
    is_found(Mutant::ErasureEndsEarly, |shape| directory(shape) && shape.groups > 1, Rule::ErasedIsGone, 47);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_renumbering_without_its_guards_is_found() {
    for (mutant, rule) in [
        (Mutant::RenumberingUnguarded, Rule::OnlyPermittedReaders),
        (Mutant::ErasureEndsEarly, Rule::DocumentsFollowPerson),
    ] {
        let options = Options { only: Some(rule), renumbers: true, ..Options::default() };

        is_found_with(mutant, |shape| directory(shape) && shape.groups > 1, options, 0);
    }
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_side_effect_without_the_lease_is_found() {
    is_found(Mutant::NoLease, features, Rule::OnlyWithLease, 15);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_repeated_cseq_of_a_pbx_that_is_ignored_is_found() {
    is_found(Mutant::RepeatedCSeqIgnored, lamps, Rule::LampIsTrue, 155);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_late_notify_of_a_pbx_that_counts_is_found() {
    is_found(Mutant::LateNotifyCounts, lamps, Rule::InOrder, 16);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_unnoticed_restart_of_a_pbx_is_found() {
    is_found(Mutant::RestartUnnoticed, lamps, Rule::LampIsTrue, 16);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_lit_lamp_of_a_lost_pbx_is_found() {
    is_found(Mutant::SilenceIsNoLoss, lamps, Rule::LostIsDark, 155);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_second_dialog_at_a_pbx_is_found() {
    is_found(Mutant::StrayDialogStays, lamps, Rule::OneDialogEach, 16);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_source_from_a_pbx_without_a_watcher_is_found() {
    is_found(Mutant::PbxSourceStays, lamps, Rule::NothingUnwatched, 16);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_request_to_a_pbx_without_the_lease_is_found() {
    is_found(Mutant::NoLease, lamps, Rule::RequestsWithLease, 82);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_log_that_does_not_wait_for_a_majority_is_found() {
    expect_violation(
        presence,
        Options { only: Some(Rule::AnswerIsTrue), commits_early: true, ..Options::default() },
        0,
    );
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_that_is_acknowledged_without_a_majority_is_found() {
    expect_violation(
        features,
        Options { only: Some(Rule::AcknowledgedIsStored), commits_early: true, ..Options::default() },
        13,
    );
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_late_change_of_a_person_over_a_newer_change_is_found() {
    is_found(Mutant::CatalogueDeadlineRenewed, directory, Rule::NoLateWrite, 47);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_change_that_adds_an_erased_person_again_is_found() {
    is_found(Mutant::ConditionAtDoor, directory, Rule::ConditionHolds, 139);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_status_that_is_stored_after_the_erasure_of_its_person_is_found() {
    is_found(Mutant::ErasureUnchecked, directory, Rule::ErasedIsGone, 170);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_that_the_move_to_the_catalogue_leaves_behind_is_found() {
    is_found(Mutant::NoFreeze, catalogue_moves, Rule::AcknowledgedIsStored, 438);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_move_that_ends_before_its_copy_is_found() {
    is_found(Mutant::MarkBeforeCopy, catalogue_moves, Rule::AcknowledgedIsStored, 438);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_domain_without_its_rules_during_the_move_is_found() {
    is_found(
        Mutant::AbsenceIsNoRules,
        |shape| shape.has_old_rules && shape.groups > 1,
        Rule::OnlyPermittedReaders,
        25,
    );
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_write_that_is_acknowledged_before_the_groups_have_recorded_it_is_found() {
    is_found(Mutant::AnsweredBeforeRecorded, features, Rule::RightsArePrompt, 15);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_owner_that_notifies_by_an_old_catalogue_is_found() {
    is_found(Mutant::OldCatalogueSends, catalogue_lags, Rule::OnlyPermittedReaders, 729);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_nonce_that_counts_from_a_forged_source_is_found() {
    is_found(Mutant::NonceOfAnyFlow, vouching, Rule::OnlyPermittedReaders, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_subscription_that_outlasts_its_vouch_in_another_group_is_found() {
    is_found(Mutant::VouchEndsUnreported, vouching, Rule::RightsEnd, 334);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_verdict_that_counts_an_isolated_manager_is_found() {
    is_found_in_status(
        StatusMutant::AnswerIsEnough,
        |shape| presence(shape) && shape.returns.is_some(),
        Rule::VerdictNamesFailure,
        0,
    );
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_verdict_that_forgets_a_lost_dispatcher_is_found() {
    is_found_in_status(StatusMutant::LostDispatcherForgotten, address_moves, Rule::VerdictNamesFailure, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_verdict_that_stays_bad_after_a_return_is_found() {
    is_found_in_status(StatusMutant::ReturnUnnoticed, address_moves, Rule::VerdictIsWell, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_false_alarm_in_a_run_without_faults_is_found() {
    is_found_in_status(StatusMutant::LagNeverEnds, |shape| !shape.has_faults, Rule::VerdictIsWell, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_new_group_from_a_snapshot_that_misses_a_block_by_billing_is_found() {
    let options = Options { only: Some(Rule::BillingApplies), misses_split: true, ..Options::default() };

    is_found_with(Mutant::EarlierReportsIgnored, |_| true, options, 170);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_half_alive_manager_that_keeps_its_duty_is_found() {
    for (fault, role, rule) in [
        (HalfAliveFault::SlowLinks, Role::Follower, Rule::ServedInTime),
        (HalfAliveFault::OnlySmallMessages, Role::Leader, Rule::ServedInTime),
        (HalfAliveFault::SlowDisk, Role::Leader, Rule::LeaderIsFit),
    ] {
        expect_violation(|_| true, Options { ignores_progress: true, ..half_alive(fault, role, rule) }, 0);
    }
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_verdict_that_overlooks_a_half_alive_part_is_found() {
    for (mutant, fault, role, rule) in [
        (StatusMutant::AnswerIsEnough, HalfAliveFault::SlowLinks, Role::Follower, Rule::VerdictNamesFailure),
        (
            StatusMutant::LostDispatcherForgotten,
            HalfAliveFault::SendsNothing,
            Role::Dispatcher,
            Rule::VerdictFollowsPhones,
        ),
    ] {
        expect_violation(
            |_| true,
            Options { status_mutant: Some(mutant), ..half_alive(fault, role, rule) },
            0,
        );
    }
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_lamp_that_waits_for_a_timer_after_its_line_has_returned_is_found() {
    is_found_at_site(Mutant::SignsIgnored, FlowFault::LineDown, Rule::LampIsPrompt);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_notify_that_a_forged_keep_alive_moves_is_found() {
    is_found_at_site(Mutant::KeepAliveMovesFlow, FlowFault::ForgedKeepAlives, Rule::OnlyProvenFlows);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_dead_site_that_delays_a_healthy_phone_is_found() {
    is_found_at_site(Mutant::NoFlowWindow, FlowFault::DeadSite, Rule::LampIsPrompt);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_lamp_behind_an_edge_that_freezes_with_its_dispatcher_is_found() {
    for (fault, transport) in [(EdgeFault::Replaced, Transport::Tcp), (EdgeFault::CutOff, Transport::Tls)] {
        is_found_with(
            Mutant::ProxyTiedToDispatcher,
            |_| true,
            behind_edge(fault, transport, Rule::LampIsPrompt),
            0,
        );
    }
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_lamp_that_waits_for_the_back_off_of_tcp_is_found() {
    is_found_with_model(Mutant::BackOffIsAwaited, PhoneModel::PLAIN, FlowFault::LineDown, Rule::LampIsPrompt);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_subscription_that_ends_because_the_edge_does_not_know_a_dispatcher_is_found() {
    let options = behind_edge(EdgeFault::Killed, Transport::Tcp, Rule::LampIsPrompt);

    is_found_with(Mutant::RefusalOnAnyWay, |_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_notify_that_stays_lost_with_the_connection_of_an_edge_is_found() {
    let options = behind_edge(EdgeFault::Killed, Transport::Tcp, Rule::LampIsPrompt);

    is_found_with(Mutant::NewWayNotTried, |_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_verdict_that_misses_the_address_of_a_stopped_dispatcher_is_found() {
    let options = behind_edge(EdgeFault::StopsWithOwnAddress, Transport::Udp, Rule::VerdictNamesFailure);
    let status_mutant = Some(StatusMutant::SubscribedAddressesUnreported);

    let seed = expect_violation(|_| true, Options { status_mutant, ..options }, 0);

    assert!(world::run(seed, options).violation.is_none(), "seed {seed} fails without the mutant too");
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_key_that_is_refused_for_the_leftover_of_a_dead_manager_is_found() {
    let model = PhoneModel { gives_up: true, ..PhoneModel::PLAIN };

    is_found_with_model(Mutant::LostCheckCounts, model, FlowFault::Takeover, Rule::KeysAreGranted);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_wrong_finding_about_a_phone_that_closes_idle_connections_is_found() {
    for (mutant, fault) in [
        (Mutant::AcceptedNotifyIgnored, FlowFault::Takeover),
        (Mutant::IdleCloseIsDeath, FlowFault::Takeover),
        (Mutant::FailedConnectIgnored, FlowFault::LineDown),
    ] {
        is_found_with_model(mutant, PhoneModel::CLOSES_IDLE, fault, Rule::AnsweringIsReachable);
    }
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_mark_that_covers_too_much_is_found() {
    differs_from_model(Mutant::MarkCoversOtherTenants, per_key::run, 2);
    differs_from_model(Mutant::MarkOutlastsReport, per_key::run, 15);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_stored_grant_that_proves_too_much_is_found() {
    differs_from_model(Mutant::GrantNeverEnds, per_key::run, 0);
    differs_from_model(Mutant::GrantOutlastsReport, per_key::run, 1);
    differs_from_model(Mutant::OutageApproves, per_key::run, 2);
    differs_from_model(Mutant::UncheckedDigestRefreshes, per_key::run, 4);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_refresh_that_an_outage_refuses_is_found() {
    let options = Options {
        only: Some(Rule::OutageEndsNothing),
        billing_fault: Some(BillingFault::Outage),
        has_no_stale_time: true,
        ..Options::default()
    };

    expect_violation(|_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_burst_that_fails_calls_or_delays_another_domain_is_found() {
    let billing_fault = Some(BillingFault::Burst);
    let options = Options { only: Some(Rule::BusyIsNotDown), billing_fault, ..Options::default() };

    is_found_with(Mutant::LimitInFlightFixed, |_| true, options, 0);
    is_found_with(Mutant::DomainsTakeNoTurns, |_| true, options, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_recheck_that_leaves_keys_out_is_found() {
    differs_from_model(Mutant::RecheckSkipsKeys, per_key::run, 1);
    differs_from_model(Mutant::SecondAllIgnored, per_key::run, 37);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_list_of_accounts_that_adds_a_wrong_customer_is_found() {
    differs_from_model(Mutant::RemovedCustomerReturns, listed_customers::run, 1);
    differs_from_model(Mutant::FirstAccountNamesTenant, listed_customers::run, 1);
}

fn differs_from_model(mutant: Mutant, run: fn(u64) -> Result<(), String>, first_seed: u64) {
    let seeds = crate::variable("SIM_FROM").unwrap_or(first_seed)..;

    mutants::choose(Some(mutant));
    let found = seeds.take(MAX_RUNS).find_map(|seed| Some((seed, run(seed).err()?)));
    mutants::choose(None);

    let Some((seed, difference)) = found else { panic!("{mutant:?} is not found within {MAX_RUNS} runs") };
    println!("{mutant:?}: seed {seed} {difference}");
    assert_eq!(run(seed), Ok(()), "seed {seed} differs without {mutant:?} too");
}

fn is_found_at_site(mutant: Mutant, fault: FlowFault, rule: Rule) {
    let flow_case = Some(FlowCase { fault, access: Access::Udp });

    is_found_with(mutant, |_| true, Options { only: Some(rule), flow_case, ..Options::default() }, 0);
}

fn behind_edge(fault: EdgeFault, transport: Transport, rule: Rule) -> Options {
    Options { only: Some(rule), edge_case: Some(EdgeCase { fault, transport }), ..Options::default() }
}

fn is_found_with_model(mutant: Mutant, model: PhoneModel, fault: FlowFault, rule: Rule) {
    let options = ModelCase::new(model, fault, Access::Tcp).options();

    is_found_with(mutant, |_| true, Options { only: Some(rule), ..options }, 0);
}

fn half_alive(fault: HalfAliveFault, role: Role, rule: Rule) -> Options {
    Options {
        only: Some(rule),
        half_alive: Some(HalfAliveCase { fault, role, second: None }),
        ..Options::default()
    }
}

fn is_found(mutant: Mutant, is_wanted: fn(Shape) -> bool, rule: Rule, first_seed: u64) {
    is_found_with(mutant, is_wanted, Options { only: Some(rule), ..Options::default() }, first_seed);
}

fn is_found_with(mutant: Mutant, is_wanted: fn(Shape) -> bool, options: Options, first_seed: u64) {
    let rule = options.only;

    mutants::choose(Some(mutant));
    let seed = expect_violation(is_wanted, options, first_seed);
    mutants::choose(None);

    assert!(
        world::run(seed, options).violation.is_none(),
        "seed {seed} violates {rule:?} without the mutant too"
    );
}

fn is_found_in_status(mutant: StatusMutant, is_wanted: fn(Shape) -> bool, rule: Rule, first_seed: u64) {
    let options = Options { only: Some(rule), ..Options::default() };

    let seed = expect_violation(is_wanted, Options { status_mutant: Some(mutant), ..options }, first_seed);

    assert!(
        world::run(seed, options).violation.is_none(),
        "seed {seed} violates {rule:?} without the mutant too"
    );
}

/// Returns the first seed with a violation.
fn expect_violation(is_wanted: fn(Shape) -> bool, options: Options, first_seed: u64) -> u64 {
    let first_seed = crate::variable("SIM_FROM").unwrap_or(first_seed);
    let seeds = Shape::seeds(is_wanted).skip_while(|seed| *seed < first_seed);
    let found = seeds.take(MAX_RUNS).find_map(|seed| Some((seed, world::run(seed, options).violation?)));
    let Some((seed, violation)) = found else { panic!("no violation within {MAX_RUNS} runs") };
    println!("seed {seed} {violation}");
    seed
}

fn presence(shape: Shape) -> bool {
    shape.workload == Workload::Presence
}

fn features(shape: Shape) -> bool {
    shape.workload == Workload::Features
}

fn lamps(shape: Shape) -> bool {
    shape.workload == Workload::Lamps
}

fn vouching(shape: Shape) -> bool {
    shape.workload == Workload::Vouching
}

fn directory(shape: Shape) -> bool {
    shape.workload == Workload::Directory
}

fn address_moves(shape: Shape) -> bool {
    shape.returns == Some(Return::WithoutAddress)
}

fn catalogue_moves(shape: Shape) -> bool {
    shape.stress == Some(Stress::Catalogue) && shape.has_old_rules && shape.groups > 1
}

fn catalogue_lags(shape: Shape) -> bool {
    shape.stress == Some(Stress::Catalogue) && shape.groups > 1 && shape.has_faults
}

fn statuses(shape: Shape) -> bool {
    shape.stress == Some(Stress::Statuses) && shape.has_faults
}

fn messages(shape: Shape) -> bool {
    shape.stress == Some(Stress::Messages) && shape.has_faults
}
