//! A finding names the part that has failed, and not the healthy parts beside it.

use super::*;

#[test]
fn a_slow_leader_is_named_in_place_of_its_followers() {
    let mut held_down = cluster("abc", 0);
    report(&mut held_down, 1).without_progress = vec![2, 3];
    let mut without_leases = cluster("abc", 0);
    for node in [2, 3] {
        report(&mut without_leases, node).groups[1].leaderless_for = Some(LONG);
    }

    for observed in [held_down, without_leases] {
        let verdict = judge(&observed);

        assert_eq!(found(&observed), ["replica_behind m1"]);
        assert!(verdict.findings[0].text.starts_with("Manager m1 leads"));
        assert_eq!(verdict.tolerance.managers, 0);
    }
}

#[test]
fn followers_are_named_if_one_has_a_slow_disk_or_another_keeps_up() {
    let mut slow_disk = cluster("abc", 0);
    report(&mut slow_disk, 1).without_progress = vec![2, 3];
    report(&mut slow_disk, 2).sync = Duration::from_millis(300);
    let mut of_five = cluster("abcde", 0);
    report(&mut of_five, 1).without_progress = vec![2, 3];

    for observed in [slow_disk, of_five] {
        assert_eq!(found(&observed), ["replica_behind m2", "replica_behind m3"]);
    }
}

#[test]
fn a_held_down_follower_with_a_slow_disk_costs_no_group_its_majority() {
    let mut observed = cluster("abc", 0);
    let follower = report(&mut observed, 2);
    follower.sync = Duration::from_millis(600);
    follower.refuses_requests = true;
    follower.groups.iter_mut().for_each(|group| group.leaderless_for = Some(LONG));

    let verdict = judge(&observed);

    assert_eq!((verdict.served, found(&observed)), (PhonesServed::Yes, vec!["replica_behind m2".into()]));
    assert!(verdict.findings[0].remedy.contains("its disk takes 600 ms"));
}

#[test]
fn hung_disks_are_named_as_the_cause_of_an_outage_and_the_network_is_not() {
    let mut observed = cluster("abc", 0);
    for node in 1..=3 {
        report(&mut observed, node).groups.iter_mut().for_each(|group| group.leaderless_for = Some(LONG));
    }
    assert!(judge(&observed).findings[0].remedy.contains("network"));

    for node in [1, 3] {
        report(&mut observed, node).sync = LONG;
    }

    let outage = &judge(&observed).findings[0];
    assert_eq!(outage.kind, FindingKind::GroupDown);
    assert!(outage.remedy.contains("slow or hang: m1, m3") && !outage.remedy.contains("network"));
}

#[test]
fn a_manager_that_wakes_from_a_pause_is_named_in_place_of_the_dispatchers() {
    let mut observed = cluster("abc", 0);
    dispatcher(&mut observed, 2).silent_for = LONG;
    assert_eq!(found(&observed), ["dispatcher_cut_off d1"]);

    report(&mut observed, 2).processes.iter_mut().flatten().for_each(|process| process.silent_for = LONG);

    assert_eq!(found(&observed), ["manager_cut_off m2"]);
}

#[test]
fn failing_requests_suggest_no_setting_without_evidence() {
    let verdict = judge(&with_failure(failed(RequestServer::Managers, None)));

    assert!(!verdict.findings[0].remedy.contains("limits."));
}

#[test]
fn trouble_between_the_last_two_managers_names_neither() {
    let symptoms: [fn(&mut Observations); 6] = [
        |observed| report(observed, 1).groups[1].lags.extend([(2, LONG)]),
        |observed| report(observed, 1).without_progress = vec![2],
        |observed| report(observed, 2).groups[1].leaderless_for = Some(LONG),
        |observed| report(observed, 1).cannot_reach = vec![2],
        |observed| report(observed, 2).cannot_reach = vec![1],
        |observed| {
            report(observed, 2).cannot_reach = vec![1];
            dispatcher(observed, 1).silent_for = LONG;
        },
    ];
    for symptom in symptoms {
        let mut observed = last_two();
        symptom(&mut observed);

        let verdict = judge(&observed);

        assert_eq!(found(&observed), ["manager_down m3", "managers_apart"]);
        assert!(verdict.findings[1].text.starts_with("Managers m1 and m2 "));
        assert_eq!(verdict.tolerance.managers, 0);
    }
}

#[test]
fn managers_that_are_apart_make_no_majority_for_the_removal_of_the_third() {
    let missing = |observed: &Observations| ["m1", "m2", "m3"].map(|name| judge(observed).is_missing(name));
    let together = last_two();
    let mut apart = last_two();

    report(&mut apart, 1).cannot_reach = vec![2];

    assert_eq!(missing(&together), [false, false, true]);
    assert_eq!(missing(&apart), [true, true, true]);
}

#[test]
fn one_of_the_last_two_managers_is_named_for_a_cause_of_its_own() {
    let causes: [fn(&mut Observations); 2] = [
        |observed| report(observed, 2).sync = Duration::from_millis(300),
        |observed| report(observed, 2).processes = Some(Vec::new()),
    ];
    for cause in causes {
        let mut observed = last_two();
        report(&mut observed, 1).without_progress = vec![2];
        report(&mut observed, 2).without_progress = vec![1];
        cause(&mut observed);

        assert_eq!(found(&observed), ["manager_down m3", "replica_behind m2"]);
    }
}

#[test]
fn the_last_follower_is_not_named_for_the_slow_disk_of_its_leader() {
    let mut observed = last_two();
    report(&mut observed, 1).sync = Duration::from_millis(300);
    report(&mut observed, 1).without_progress = vec![2];

    let verdict = judge(&observed);

    assert_eq!(found(&observed), ["manager_down m3", "managers_apart"]);
    assert!(verdict.findings[1].remedy.contains("Manager m1: A sync of its disk takes 300 ms"));
}

fn last_two() -> Observations {
    let mut observed = cluster("abc", 0);
    observed.members[2].report = None;
    observed
}
