//! An upgrade: members of two releases in one cluster, a downgrade, the end of the upgrade, and a skipped release.

use std::time::Duration;

use cluster::{LEVEL, NodeLimits, NotRaised};

use crate::harness::{Cluster, until};

#[test]
fn the_level_rises_after_the_last_upgrade_and_excludes_the_older_release() {
    let mut cluster = cluster_of(3, LEVEL - 1);
    cluster.be_born();
    assert_eq!(cluster.topology(0).level, LEVEL - 1);

    // Two are upgraded, one of them is downgraded, and then all three are upgraded.
    for (at, supports) in [(0, LEVEL), (1, LEVEL), (1, LEVEL - 1)] {
        cluster.change_release(at, supports).unwrap();
    }
    let refused = cluster.finish_upgrade(0).unwrap_err().to_string();
    for at in [1, 2] {
        cluster.change_release(at, LEVEL).unwrap();
    }
    until("the restarts are known", || (0..3).all(|at| (0..3).all(|of| cluster.knows_start_of(at, of))));
    let level_before = cluster.topology(2).level;
    until("it is raised", || match cluster.finish_upgrade(2) {
        Ok(level) => level == LEVEL,
        // A start may just have changed the log, or a leader is being elected.
        Err(NotRaised::Overtaken | NotRaised::NotCommitted) => false,
        Err(prevented) => panic!("{prevented}"),
    });

    assert!(refused.contains("manager-2 runs an older release"), "{refused}");
    assert!(refused.contains("manager-3 runs an older release"), "{refused}");
    assert_eq!(level_before, LEVEL - 1);
    until("all follow", || (0..3).all(|at| cluster.topology(at).level == LEVEL));
    assert_eq!(cluster.finish_upgrade(1), Ok(LEVEL));
    let too_old = cluster.change_release(1, LEVEL - 1).unwrap_err().to_string();
    assert!(too_old.contains("start the newer release"), "{too_old}");
    cluster.wipe(1);
    let too_old = cluster.change_release(1, LEVEL - 1).unwrap_err().to_string();
    assert!(too_old.contains("start the newer release"), "{too_old}");
}

#[test]
fn the_level_rises_after_the_trial_period() {
    let mut cluster = cluster_of(1, LEVEL - 1);
    cluster.be_born();

    cluster.nodes[0].levels.raise_after = Some(Duration::from_millis(50));
    cluster.change_release(0, LEVEL).unwrap();

    until("it is raised", || cluster.topology(0).level == LEVEL);
}

#[test]
fn below_the_previous_level_no_role_starts_beside_an_older_release_and_the_member_can_go_back() {
    let mut cluster = cluster_of(3, LEVEL - 2);
    cluster.be_born();
    let id = cluster.id(0);

    // In the second round the upgrade to the previous release is not finished.
    for older in [LEVEL - 2, LEVEL - 1] {
        (0..3).for_each(|at| cluster.change_release(at, older).unwrap());
        let other = cluster.config(1);

        let of_manager = cluster.change_release(0, LEVEL).unwrap_err();
        let of_role =
            cluster.runtime(1).block_on(cluster::check_releases(&[other.grpc], &other.internal_tls));

        let refusal = of_manager.to_string();
        assert!(refusal.contains("manager-2 runs") && refusal.contains("one release at a time"), "{refusal}");
        assert_eq!(of_role.unwrap_err().to_string(), refusal);
        cluster.change_release(0, older).unwrap();
        assert_eq!((cluster.id(0), cluster.topology(0).level), (id, LEVEL - 2));
    }
}

#[test]
fn after_a_skipped_release_the_cluster_raises_itself_when_the_last_member_answers() {
    let mut cluster = without_third_member_after(LEVEL - 2);
    let refusal = cluster.node(0).members().check_level().unwrap_err();

    cluster.wipe(2);
    cluster.change_release(2, LEVEL).unwrap();

    assert!(refusal.contains("`vedette ctl upgrade finish`"), "{refusal}");
    until("it is raised", || (0..3).all(|at| cluster.topology(at).level == LEVEL - 1));
    assert_eq!(cluster.node(0).members().check_level(), Ok(()));
}

#[test]
fn with_a_silent_member_an_operator_raises_the_cluster_only_as_far_as_it_needs_to_serve() {
    let cluster = without_third_member_after(LEVEL - 2);
    let level_before = cluster.topology(0).level;

    until("it is raised", || {
        cluster.finish_upgrade(0) == Ok(LEVEL - 1) || cluster.topology(0).level > level_before
    });

    assert_eq!((level_before, cluster.topology(0).level), (LEVEL - 2, LEVEL - 1));
    let refused = cluster.finish_upgrade(0).unwrap_err().to_string();
    assert!(refused.contains("manager-3 does not answer"), "{refused}");
}

#[test]
fn below_the_previous_level_a_manager_ends_when_a_member_returns_with_an_older_release() {
    let mut cluster = without_third_member_after(LEVEL - 2);

    cluster.change_release(2, LEVEL - 1).unwrap();

    let reason = cluster.ended(0);
    assert!(reason.contains("manager-3 runs a release"), "{reason}");
}

#[test]
fn at_level_1_a_new_manager_waits_for_the_end_of_the_upgrade() {
    let mut cluster = without_third_member_after(1);
    let new = cluster.newcomer();

    cluster.begin(new).unwrap();

    until("it names the remedy", || cluster.waiting(new).contains("`vedette ctl upgrade finish`"));
}

/// Returns a cluster that was stopped at this level. Two of its three members run this build, and have committed their starts.
fn without_third_member_after(level: u32) -> Cluster {
    let mut cluster = cluster_of(3, level);
    cluster.be_born();
    until("the starts are known", || (0..3).all(|at| (0..3).all(|of| cluster.knows_start_of(at, of))));
    (0..3).for_each(|at| cluster.stop(at));
    (0..2).for_each(|at| cluster.change_release(at, LEVEL).unwrap());
    until("the restarts are known", || (0..2).all(|at| (0..2).all(|of| cluster.knows_start_of(at, of))));
    cluster
}

fn cluster_of(count: usize, level: u32) -> Cluster {
    let mut cluster = Cluster::prepare_many(count, 1, NodeLimits::default());
    cluster.nodes.iter_mut().for_each(|place| place.levels.supports = level);
    cluster
}
