//! Leases, and the silence of members.

use std::time::Duration;

use cluster::{NodeLimits, Role};

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn every_node_holds_a_lease_while_a_majority_follows_the_leader() {
    let cluster = Cluster::start(1, patient());
    let leader = cluster.leader(GROUP);

    until("three leases", || (0..3).all(|at| cluster.group(at, GROUP).lease_until(u64::MAX).is_some()));

    for at in 0..3 {
        assert_eq!(
            cluster.group(at, GROUP).leading().map(|leading| leading.silences).is_some(),
            at == leader
        );
    }
}

#[test]
fn an_isolated_leader_has_no_lease_when_the_others_elect() {
    let cluster = Cluster::start_wired(1, patient());
    let leader = cluster.leader(GROUP);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let holds_lease = |at: usize| cluster.group(at, GROUP).lease_until(u64::MAX).is_some();
    until("its lease", || holds_lease(leader));

    for other in others {
        cluster.relays().cut(leader, other);
    }
    until("another leader", || others.iter().any(|at| cluster.group(*at, GROUP).is_leader()));
    let (has_lease, leads) = (holds_lease(leader), cluster.group(leader, GROUP).is_leader());

    assert!(!has_lease, "two leaders could give the same thing away");
    assert!(leads, "it cannot know");
    until("the leases of the others", || others.iter().all(|at| holds_lease(*at)));
    for other in others {
        cluster.relays().mend(leader, other);
    }
    until("a lease from the new leader", || holds_lease(leader) && !cluster.group(leader, GROUP).is_leader());
}

#[test]
fn a_leader_without_a_majority_loses_its_lease_and_reports_the_silent_members() {
    let mut cluster = Cluster::start(1, patient());
    let leader = cluster.leader(GROUP);
    let group = cluster.group(leader, GROUP);
    until("its lease", || group.lease_until(u64::MAX).is_some());

    for at in [(leader + 1) % 3, (leader + 2) % 3] {
        cluster.kill(at);
    }

    until("the end of the lease", || group.lease_until(u64::MAX).is_none());
    assert_eq!((group.status().leader, group.status().role), (None, Role::Candidate));
    let silences = group.leading().map(|leading| leading.silences).expect("it leads");
    assert_eq!(silences.len(), 2);
    until("silence", || {
        group
            .leading()
            .map(|leading| leading.silences)
            .is_some_and(|all| all.iter().all(|(_, lasted)| lasted.as_millis() > 600))
    });
}

#[test]
fn a_resumed_node_gets_no_lease_from_old_messages_in_its_sockets() {
    let soon = Duration::from_secs(1);
    let limits = NodeLimits { give_up: soon, leaderless_wait: soon, ..patient() };
    let cluster = Cluster::start(1, limits);
    let leader = cluster.leader(GROUP);
    let (paused, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let holds_lease = || cluster.group(paused, GROUP).lease_until(u64::MAX).is_some();
    until("its lease", holds_lease);
    let pause = cluster.pause(paused);
    // The leader continues to send appends, which are recent when they are sent.
    cluster.until_silent(leader, paused, Duration::from_millis(1_500));
    let others = [cluster.pause(leader), cluster.pause(third)];
    until("the end of the leader's own lease", || {
        cluster.group(leader, GROUP).lease_until(u64::MAX).is_none()
    });

    drop(pause);

    // No other node runs that could send newer messages.
    cluster.propose(paused, GROUP, 0..1);
    let ledger = cluster.ledger(paused, GROUP);
    let mut had_lease = false;
    until("a fate", || {
        had_lease |= holds_lease();
        ledger.page().outcomes.contains_key(&0)
    });
    assert!(!had_lease);
    drop(others);
}
