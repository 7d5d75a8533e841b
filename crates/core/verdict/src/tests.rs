use std::assert_matches;
use std::time::Duration;

use super::*;

mod causes;

const LONG: Duration = Duration::from_secs(300);
const NONE: [&str; 0] = [];

#[test]
fn three_managers_in_three_zones_survive_one_failure_of_each_kind() {
    let verdict = judge(&cluster("abc", 3));

    assert_eq!((verdict.served, &verdict.findings[..]), (PhonesServed::Yes, &[][..]));
    assert_eq!(verdict.tolerance, FailureTolerance { managers: 1, zones: 1, sites: 1, dispatchers: 1 });
}

#[test]
fn a_weak_layout_is_a_warning() {
    for (zones, expected) in
        [("a", "few_managers"), ("   ", "no_zones"), ("aaabbb", "critical_zone a, critical_zone b")]
    {
        let observed = cluster(zones, 0);

        assert_eq!(found(&observed).join(", "), expected);
        assert!(judge(&observed).is_well());
        assert_eq!(judge(&observed).tolerance.zones, 0);
    }
}

#[test]
fn managers_on_one_machine_need_no_zones() {
    let warns = |addresses: [&str; 3]| {
        let member = |grpc: &str| proto::v1::Member { grpc: grpc.into(), ..Default::default() };
        let status = proto::v1::NodeStatus { members: addresses.map(member).into(), ..Default::default() };
        let is_one_machine = Observations::of(&[(addresses[0].into(), Ok(status))]).is_one_machine;
        found(&Observations { is_one_machine, ..cluster("   ", 0) })
    };

    assert_eq!(warns(["127.0.0.1:7101", "127.0.0.2:7102", "[::1]:7103"]), NONE);
    assert_eq!(warns(["192.0.2.1:7100", "192.0.2.2:7100", "192.0.2.3:7100"]), ["no_zones"]);
    assert_eq!(warns(["m1:7100", "m2:7100", "m3:7100"]), ["no_zones"]);
}

#[test]
fn a_manager_that_answers_without_a_current_replica_does_not_count() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 1).groups[2].lags.insert(3, LONG);

    let verdict = judge(&observed);

    assert_eq!(verdict.findings[0].text, "Manager m3 has no current copy of group 2.");
    assert_eq!(
        (verdict.served, verdict.tolerance.managers, verdict.is_well()),
        (PhonesServed::Yes, 0, false)
    );
    assert!(verdict.is_missing("m3") && !verdict.is_missing("m2"));
    assert!(verdict.findings[0].kind.prevents_upgrade());
}

#[test]
fn under_a_leader_without_lags_the_positions_are_compared() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 1).groups[1].lags.clear();
    assert_eq!(found(&observed), NONE);

    report(&mut observed, 2).groups[1].committed = 5;

    assert_eq!(found(&observed), ["replica_behind m2"]);
}

#[test]
fn a_replaced_disk_is_a_missing_replica_until_its_manager_votes() {
    let mut observed = cluster("abc", 0);
    observed.members[2].node = 9;

    assert_eq!(found(&observed), ["replica_behind m3"]);
    assert_eq!(judge(&observed).tolerance.managers, 0);
}

#[test]
fn a_new_manager_that_never_catches_up_becomes_a_fault() {
    let mut observed = cluster("abc", 1);
    observed.members[3].is_standby = false;
    assert_eq!(found(&observed), ["joining m4", "no_zones"]);

    report(&mut observed, 1).groups[1].lags.insert(4, 2 * LONG);

    assert_eq!(found(&observed), ["replica_behind m4", "no_zones"]);
}

#[test]
fn a_manager_may_refuse_requests_only_while_it_starts() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 2).refuses_requests = true;
    assert_eq!(found(&observed), ["manager_not_serving m2"]);
    assert_eq!(judge(&observed).tolerance.managers, 0);

    report(&mut observed, 2).is_new = true;

    assert_eq!(found(&observed), NONE);
}

#[test]
fn an_observer_that_reaches_only_a_minority_of_working_managers_advises_no_removal() {
    let mut observed = cluster("abc", 0);
    observed.members[0].report = None;
    assert!(judge(&observed).findings[0].remedy.contains("member remove"));

    observed.members[1].report = None;

    assert!(judge(&observed).findings.iter().all(|finding| !finding.remedy.contains("member remove")));
}

#[test]
fn phones_are_not_served_if_every_manager_that_answers_refuses_requests() {
    let mut observed = cluster("abc", 0);
    observed.members[2].report = None;
    report(&mut observed, 1).refuses_requests = true;
    assert_eq!(judge(&observed).served, PhonesServed::Yes);

    report(&mut observed, 2).refuses_requests = true;

    assert_eq!(judge(&observed).served, PhonesServed::No);
    assert_eq!(found(&observed), ["no_manager", "manager_down m3"]);
}

#[test]
fn an_election_becomes_an_outage_although_one_manager_keeps_restarting() {
    let without_leader = |seconds: [u64; 3]| {
        let mut observed = cluster("abc", 0);
        for (node, seconds) in (1..).zip(seconds) {
            report(&mut observed, node).groups[1].leaderless_for = Some(Duration::from_secs(seconds));
        }
        judge(&observed)
    };

    assert_eq!(without_leader([1, 1, 1]).findings, []);
    assert!(without_leader([1, 1, 300]).is_missing("m3"));
    let verdict = without_leader([1, 300, 300]);
    assert_eq!(verdict.served, PhonesServed::Partly);
    assert!(
        verdict.findings[0].text.starts_with("Group 1 of the users has been out of service for 5 minutes")
    );
}

#[test]
fn a_promotion_is_advised_only_if_standbys_answer_and_most_of_the_serving_site_does_not() {
    let advises = |silent, standbys| {
        let mut observed = cluster("abc", standbys);
        for node in 1..=3 {
            report(&mut observed, node).groups.iter_mut().for_each(|group| group.leaderless_for = Some(LONG));
        }
        observed.members.iter_mut().take(silent).for_each(|member| member.report = None);
        let verdict = judge(&observed);
        assert_eq!(verdict.served, PhonesServed::No);
        verdict.findings[0].remedy.contains("site promote")
    };

    assert!(advises(2, 1) && advises(3, 1));
    assert!(!advises(1, 1) && !advises(2, 0) && !advises(3, 0));
}

#[test]
fn the_serving_site_reports_standbys_that_are_behind_or_down() {
    let mut observed = cluster("abc", 1);

    report(&mut observed, 1).groups[1].lags.insert(4, LONG);
    assert_eq!(found(&observed), ["standby_site_down", "standby_behind m4"]);

    observed.members[3].report = None;
    assert_eq!(found(&observed), ["standby_site_down", "standby_down m4"]);
    assert_eq!(judge(&observed).tolerance.sites, 0);
}

#[test]
fn a_silent_dispatcher_is_a_fault_unless_a_manager_has_seen_its_stop() {
    let mut observed = cluster("abc", 0);

    dispatcher(&mut observed, 1).silent_for = LONG;
    assert_eq!(found(&observed), ["dispatcher_cut_off d1"]);

    dispatcher(&mut observed, 2).silent_for = LONG;
    dispatcher(&mut observed, 3).silent_for = LONG;
    assert_eq!(found(&observed), ["dispatcher_down d1"]);

    dispatcher(&mut observed, 2).contact.is_leaving = true;
    assert_eq!(found(&observed), NONE);
}

#[test]
fn a_failed_dispatcher_can_be_removed_at_one_manager() {
    let mut observed = cluster("abc", 0);
    for node in 1..=3 {
        dispatcher(&mut observed, node).silent_for = Duration::from_secs(6);
    }
    let mut register = ProcessRegister::default();

    register.record_removal(dispatcher(&mut observed, 1).contact.clone(), LONG);
    *dispatcher(&mut observed, 1) = register.sightings(LONG).remove(0);

    assert_eq!(found(&observed), NONE);
    assert_eq!(judge(&observed).processes.len(), 1);
}

#[test]
fn hidden_addresses_give_the_same_findings() {
    let mut observed = cluster("a", 0);
    dispatcher(&mut observed, 1).contact.listeners = vec!["192.0.2.1:5060".into()];
    dispatcher(&mut observed, 1).silent_for = LONG;

    observed.hide_addresses();

    assert_eq!(found(&observed), ["dispatcher_down #1", "few_managers"]);
    let text = format!("{:?}", judge(&observed));
    assert!(!text.contains("192.0.2.1") && !text.contains("d1"), "{text}");
}

#[test]
fn an_interrupted_switchover_is_named_and_no_removal_is_advised() {
    let mut observed = Observations { is_switching_sites: true, ..cluster("ab", 0) };
    observed.members[1].report = None;
    report(&mut observed, 1).groups[1].leaderless_for = Some(LONG);

    let findings = judge(&observed).findings;

    assert!(findings[0].remedy.starts_with("A switchover"));
    assert_eq!(findings[1].remedy, "Start it, or check its network.");
}

#[test]
fn with_an_expired_certificate_no_manager_can_fail() {
    let mut observed = cluster("abc", 0);
    observed.failing_work.push(FailingWork {
        area: WorkArea::Certificate,
        title: "certificate m1".into(),
        reason: String::new(),
        observers: Vec::new(),
    });

    assert_eq!(found(&observed), ["work_failing m1"]);
    assert_eq!(crate::judge(&observed).tolerance.managers, 0);
}

#[test]
fn demo_accounts_are_named_only_beyond_loopback() {
    for (has_demo_accounts, listener, expected) in [
        (true, "192.0.2.1:5060", &["demo_accounts"][..]),
        (true, "127.0.0.1:5060", &[]),
        (false, "192.0.2.1:5060", &[]),
    ] {
        let mut observed = Observations { has_demo_accounts, ..cluster("abc", 0) };
        for node in 1..=3 {
            dispatcher(&mut observed, node).contact.listeners = vec![listener.to_owned()];
        }

        assert_eq!(found(&observed), expected, "{listener}");
    }
}

#[test]
fn a_manager_of_a_second_cluster_is_named() {
    let mut observed = cluster("abc", 0);
    observed.failing_work.push(FailingWork {
        area: WorkArea::Rival,
        title: "rival b1".into(),
        reason: String::new(),
        observers: Vec::new(),
    });

    assert_eq!(found(&observed), ["second_cluster b1"]);
}

#[test]
fn two_promoted_sites_get_one_and_the_same_remedy() {
    let remedies = |site: &str| -> Vec<String> {
        let mut observed = cluster("abc", 0);
        for (area, title) in
            [(WorkArea::AbsentSite, format!("site {site}")), (WorkArea::Rival, format!("rival {site}-1"))]
        {
            observed.failing_work.push(FailingWork {
                observers: Vec::new(),
                area,
                title,
                reason: String::new(),
            });
        }
        judge(&observed).findings.into_iter().map(|finding| finding.remedy).collect()
    };

    assert_eq!(remedies("vienna"), remedies("berlin"));
    assert_matches!(&remedies("vienna")[..], [remedy] if remedy.contains("are lost"));
}

#[test]
fn the_remedy_for_a_silent_standby_site_says_what_its_promotion_would_discard() {
    let mut observed = cluster("abc", 1);
    observed.members[3].report = None;

    let findings = judge(&observed).findings;

    let start = findings.iter().find(|finding| finding.remedy.starts_with("Start it")).unwrap();
    assert!(start.remedy.contains("loses its later changes"));
}

#[test]
fn a_site_that_has_not_joined_after_a_promotion_is_a_fault() {
    let mut observed = cluster("abc", 0);
    observed.failing_work.push(FailingWork {
        area: WorkArea::AbsentSite,
        title: "site vienna".into(),
        reason: String::new(),
        observers: Vec::new(),
    });

    assert_eq!(found(&observed), ["standby_site_down vienna"]);
}

#[test]
fn a_standby_with_a_wrong_clock_is_not_ready_to_take_over() {
    let mut observed = cluster("abc", 1);
    report(&mut observed, 1).wrong_clocks = vec![("m4".into(), 7_200_000)];

    assert_eq!(found(&observed), ["standby_site_down", "clock_wrong m4"]);
    assert_eq!(judge(&observed).tolerance.sites, 0);
}

#[test]
fn the_start_of_a_silent_founder_comes_with_a_warning() {
    let mut observed = Observations { agreed_founder: Some(4), ..cluster("abc", 3) };
    observed.members[3].report = None;

    assert!(judge(&observed).findings[0].remedy.contains("loses its later changes"));
}

#[test]
fn a_virtual_address_must_be_at_a_running_dispatcher() {
    let mut observed = cluster("a", 0);
    dispatcher(&mut observed, 1).contact.absent_listeners = vec!["192.0.2.1:5060".into()];
    assert!(judge(&observed).names(&ServicePart::Listener("192.0.2.1:5060".into())));

    report(&mut observed, 1).processes.as_mut().unwrap()[1].contact.listeners = vec!["192.0.2.1:5060".into()];

    assert!(judge(&observed).is_well());
}

#[test]
fn a_dispatcher_with_an_address_of_its_own_cannot_fail_without_harm() {
    let mut observed = cluster("a", 0);
    dispatcher(&mut observed, 1).contact.listeners = vec!["192.0.2.1:5060".into()];
    assert_eq!(judge(&observed).tolerance.dispatchers, 0);

    dispatcher(&mut observed, 1).silent_for = LONG;

    assert_eq!(judge(&observed).served, PhonesServed::Partly);
}

#[test]
fn dispatchers_are_missed_only_if_the_managers_can_report_them() {
    let mut observed = cluster("abc", 0);
    for node in 1..=3 {
        report(&mut observed, node).processes = Some(Vec::new());
    }
    assert_eq!(found(&observed), ["no_dispatcher"]);

    report(&mut observed, 3).processes = None;
    report(&mut observed, 3).version = "2".into();

    assert_eq!(found(&observed), ["mixed_versions"]);
}

#[test]
fn a_wrong_clock_is_named_once_and_no_reason_of_other_work_is_quoted() {
    let mut observed = cluster("abc", 0);
    for node in 1..=3 {
        report(&mut observed, node).wrong_clocks = vec![("m2".into(), 7_200_000)];
    }
    for (area, title) in [(WorkArea::Clock, "clock"), (WorkArea::Billing, "billing")] {
        observed.failing_work.push(FailingWork {
            area,
            title: title.into(),
            reason: "alice".into(),
            observers: Vec::new(),
        });
    }

    assert_eq!(found(&observed), ["clock_wrong m2", "billing_failing billing"]);
    assert!(!format!("{:?}", judge(&observed)).contains("alice"));
}

#[test]
fn requests_that_fail_for_some_seconds_are_an_outage_although_all_parts_work() {
    let failing = |seconds| with_failure(FailedRequests { seconds, ..failed(RequestServer::Managers, None) });

    let verdict = judge(&failing(3));

    assert_eq!((verdict.served, found(&failing(3))), (PhonesServed::Partly, vec!["requests_failing".into()]));
    assert!(verdict.findings[0].text.ends_with("Seen by dispatcher d1."));
    assert_eq!(found(&failing(2)), NONE);
}

#[test]
fn the_failures_of_a_dispatcher_end_with_it() {
    let mut observed = with_failure(failed(RequestServer::Managers, None));

    for node in 1..=3 {
        dispatcher(&mut observed, node).silent_for = LONG;
    }

    assert_eq!(found(&observed), ["dispatcher_down d1"]);
}

#[test]
fn a_silent_upstream_is_an_outage_once_a_phone_has_needed_it() {
    let silent = |requests| {
        let failed = failed(RequestServer::Upstream("default".into()), None);
        with_failure(FailedRequests { requests, seconds: 0, is_silent: true, ..failed })
    };

    assert_eq!(found(&silent(0)), ["upstream_silent default"]);
    assert!(judge(&silent(0)).is_well());
    assert_eq!(found(&silent(1)), ["upstream_down default"]);
    assert_eq!(judge(&silent(1)).served, PhonesServed::Partly);
}

#[test]
fn a_trusted_proxy_whose_handshakes_fail_is_a_fault_and_only_the_operator_gets_its_address() {
    let sent = RequestOutcomes {
        failures: vec![failed(RequestServer::Proxy("[2001:db8::5]:5061".into()), None)],
        is_incomplete: false,
    };
    let mut received = RequestOutcomes::of_header(sent.header().as_bytes()).unwrap();
    let mut observed = with_failure(received.failures.remove(0));
    let verdict = judge(&observed);

    observed.hide_addresses();

    assert_eq!((verdict.served, verdict.is_well()), (PhonesServed::Partly, false));
    assert!(verdict.findings[0].text.contains("[2001:db8::5]:5061"));
    assert!(!format!("{:?}", judge(&observed)).contains("2001:db8"));
}

#[test]
fn the_pbx_of_a_tenant_is_a_warning_that_only_the_operator_gets() {
    let mut observed = with_failure(failed(RequestServer::Pbx, Some("acme.test")));
    let verdict = judge(&observed);

    observed.hide_tenants();

    assert_eq!((verdict.served, verdict.is_well()), (PhonesServed::Yes, true));
    assert!(verdict.findings[0].text.contains("acme.test") && !verdict.findings[0].kind.prevents_upgrade());
    assert!(!format!("{:?}", judge(&observed)).contains("acme"));
}

#[test]
fn an_overdue_notify_is_an_outage_unless_its_manager_is_behind() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 2).groups[1].due_notify = Duration::from_secs(4);
    assert_eq!(found(&observed), NONE);

    report(&mut observed, 2).groups[1].due_notify = Duration::from_secs(6);
    assert_eq!(found(&observed), ["notifies_overdue m2"]);
    assert_eq!(judge(&observed).served, PhonesServed::Partly);

    report(&mut observed, 1).groups[1].lags.insert(2, LONG);
    assert_eq!(found(&observed), ["replica_behind m2"]);
}

#[test]
fn twenty_phones_that_are_lost_at_one_dispatcher_are_a_warning() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 1).lost_phones =
        [("d1".into(), (0..15).collect()), ("d2".into(), (20..35).collect())].into();
    report(&mut observed, 2).lost_phones = [("d1".into(), (0..19).collect())].into();
    assert_eq!(found(&observed), NONE);

    report(&mut observed, 3).lost_phones = [("d1".into(), [19].into())].into();

    let verdict = judge(&observed);
    assert_eq!(found(&observed), ["flows_closed d1"]);
    assert!(verdict.findings[0].text.starts_with("At least 20 phones at dispatcher d1"));
    assert!(verdict.is_well() && verdict.served == PhonesServed::Yes);
    observed.hide_addresses();
    assert_eq!(found(&observed), ["flows_closed #1"]);
}

#[test]
fn a_large_cluster_needs_more_lost_phones_but_not_more_than_a_group_reports() {
    for (owned, lost, is_found) in [(100_000, 299, false), (100_000, 300, true), (5_000_000, 1_000, true)] {
        let mut observed = cluster("abc", 0);
        (1..=3).for_each(|node| report(&mut observed, node).owned = owned);

        report(&mut observed, 1).lost_phones = [("d1".into(), (0..lost).collect())].into();

        assert_eq!(found(&observed) == ["flows_closed d1"], is_found, "{lost} of {owned}");
    }
}

#[test]
fn a_phone_that_several_groups_have_lost_counts_once() {
    let group = |phones| proto::v1::GroupStatus {
        lost_phones: vec![proto::v1::LostPhones { dispatcher: "d1".into(), phones }],
        counts: Some(proto::v1::Counts { owned: 4, ..Default::default() }),
        ..Default::default()
    };
    let groups = vec![group(vec![1, 2]), group(vec![2, 3])];
    let status = proto::v1::NodeStatus { groups, members: vec![Default::default()], ..Default::default() };

    let mut observed = Observations::of(&[(String::new(), Ok(status))]);

    let report = report(&mut observed, 1);
    assert_eq!((report.owned, report.lost_phones["d1"].len()), (8, 3));
}

#[test]
fn one_finding_names_all_processes_that_have_refused_their_settings() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 2).has_refused_settings = true;
    dispatcher(&mut observed, 1).contact.has_refused_settings = true;

    assert_eq!(found(&observed), ["settings_refused"]);
    assert!(judge(&observed).findings[0].text.contains("by d1, m2."));
}

#[test]
fn what_one_manager_sees_is_not_said_of_the_cluster() {
    let status = |node, kinds: &[&str]| {
        let member = |node| proto::v1::Member { node, name: format!("m{node}"), ..Default::default() };
        let work = |kind: &&str| proto::v1::Work { kind: (*kind).into(), failing: 1, ..Default::default() };
        let members = (1..=3).map(member).collect();
        let work = kinds.iter().map(work).collect();
        (
            String::new(),
            Ok(proto::v1::NodeStatus { node, name: format!("m{node}"), members, work, ..Default::default() }),
        )
    };

    let observed = Observations::of(&[status(1, &[]), status(2, &["catalogue", "billing"]), status(3, &[])]);

    assert_eq!(found(&observed), ["billing_failing billing", "no_zones"]);
    assert!(judge(&observed).findings[0].text.ends_with("Seen by manager m2."));
}

#[test]
fn no_manager_can_fail_while_a_dispatcher_reaches_only_one() {
    let mut observed = cluster("abc", 0);
    dispatcher(&mut observed, 1).silent_for = LONG;
    assert_eq!(judge(&observed).tolerance.managers, 1);

    dispatcher(&mut observed, 2).silent_for = LONG;

    let FailureTolerance { managers, zones, .. } = judge(&observed).tolerance;
    assert_eq!((managers, zones), (0, 0));
}

#[test]
fn a_dispatcher_is_not_named_for_a_manager_that_is_cut_off() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 2).cannot_reach = vec![1, 3];

    dispatcher(&mut observed, 2).silent_for = LONG;

    assert_eq!(found(&observed), ["manager_cut_off m2"]);
}

#[test]
fn a_manager_without_links_in_both_directions_is_no_spare() {
    let with_broken = |zones, links: &[(usize, u64)]| {
        let mut observed = cluster(zones, 0);
        for (from, to) in links {
            report(&mut observed, *from).cannot_reach.push(*to);
        }
        (found(&observed).join(", "), judge(&observed).tolerance.managers)
    };

    assert_eq!(with_broken("abc", &[(2, 1), (2, 3)]), ("manager_cut_off m2".into(), 0));
    assert_eq!(with_broken("abc", &[(1, 2), (3, 2)]), ("manager_cut_off m2".into(), 0));
    assert_eq!(with_broken("abc", &[(3, 2)]), ("manager_cut_off m3".into(), 0));
    assert_eq!(with_broken("abcde", &[(1, 2), (3, 2), (2, 4)]), ("manager_cut_off m2".into(), 1));
}

#[test]
fn a_manager_that_does_not_keep_up_is_no_spare_and_its_slow_disk_is_named() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 1).without_progress = vec![2];
    report(&mut observed, 2).refuses_requests = true;
    report(&mut observed, 2).sync = Duration::from_millis(300);

    let verdict = judge(&observed);

    assert_eq!(found(&observed), ["replica_behind m2"]);
    assert_eq!((verdict.served, verdict.tolerance.managers), (PhonesServed::Yes, 0));
    assert!(verdict.findings[0].text.ends_with("Seen by manager m1."));
    assert!(verdict.findings[0].remedy.contains("300 ms"));
}

#[test]
fn a_slow_disk_that_the_majority_needs_is_a_warning() {
    let mut observed = cluster("abc", 0);
    observed.members[2].report = None;

    report(&mut observed, 2).sync = Duration::from_millis(500);

    assert_eq!(found(&observed), ["manager_down m3", "disk_slow m2"]);
}

#[test]
fn a_link_to_a_manager_that_starts_or_is_down_is_no_finding() {
    let mut observed = cluster("abc", 0);
    report(&mut observed, 1).cannot_reach = vec![3];

    report(&mut observed, 3).is_new = true;
    assert_eq!(found(&observed), NONE);

    observed.members[2].report = None;
    assert_eq!(found(&observed), ["manager_down m3"]);
}

#[test]
fn the_manual_lists_every_kind_with_its_severity() {
    let manual = include_str!("../../../../docs/operations.md");

    for kind in FindingKind::ALL {
        assert!(manual.contains(&format!("| `{}` | {} |", kind.name(), kind.severity().name())), "{kind:?}");
    }
    assert!(FindingKind::ALL.is_sorted_by_key(|kind| kind.severity()));
}

/// Returns a healthy cluster with a voter for each letter of `zones`, and two dispatchers. Manager m1 leads its three groups.
pub(crate) fn cluster(zones: &str, standbys: u64) -> Observations {
    let voters = zones.len() as u64;
    let nodes = || 1..=voters + standbys;
    let sighting = |name: &str| ProcessSighting {
        contact: ProcessContact { name: name.into(), version: "1".into(), ..ProcessContact::default() },
        silent_for: Duration::ZERO,
        connected_for: LONG,
    };
    let member = |node: u64| {
        let group = |group| GroupReport {
            group,
            voters: (1..=voters).collect(),
            lags: nodes().filter(|_| node == 1).map(|replica| (replica, Duration::ZERO)).collect(),
            committed: 9_000,
            ..GroupReport::default()
        };
        ObservedMember {
            node,
            name: format!("m{node}"),
            zone: zones.get(node as usize - 1..node as usize).unwrap_or_default().trim().to_owned(),
            is_standby: node > voters,
            report: Some(ManagerReport {
                version: "1".into(),
                groups: (0..3).map(group).collect(),
                processes: Some(vec![sighting("d1"), sighting("d2")]),
                ..ManagerReport::default()
            }),
            ..ObservedMember::default()
        }
    };
    Observations { members: nodes().map(member).collect(), ..Observations::default() }
}

/// Returns a healthy cluster in which dispatcher d1 reports one failure.
pub(crate) fn with_failure(failed: FailedRequests) -> Observations {
    let mut observed = cluster("abc", 0);
    let outcomes = RequestOutcomes { failures: vec![failed], is_incomplete: false };
    for node in 1..=3 {
        dispatcher(&mut observed, node).contact.outcomes = Some(outcomes.clone());
    }
    observed
}

pub(crate) fn failed(server: RequestServer, domain: Option<&str>) -> FailedRequests {
    FailedRequests { server, domain: domain.map(str::to_owned), requests: 20, seconds: 5, is_silent: false }
}

pub(crate) fn report(observed: &mut Observations, node: usize) -> &mut ManagerReport {
    observed.members[node - 1].report.as_mut().unwrap()
}

/// Returns dispatcher d1, as a manager has seen it.
fn dispatcher(observed: &mut Observations, node: usize) -> &mut ProcessSighting {
    &mut report(observed, node).processes.as_mut().unwrap()[0]
}

fn found(observed: &Observations) -> Vec<String> {
    let line =
        |finding: &Finding| format!("{} {}", finding.kind.name(), finding.part.name()).trim_end().to_owned();
    judge(observed).findings.iter().map(line).collect()
}
