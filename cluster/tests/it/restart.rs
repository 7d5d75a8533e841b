//! Logs and snapshots are recovered from the disk.

use cluster::NodeLimits;

use crate::harness::{Cluster, GROUP, patient};
use crate::ledger::Page;

#[test]
fn after_a_stop_of_all_nodes_each_has_the_same_log_again() {
    let mut cluster = Cluster::start(1, patient());
    let before = fill(&cluster, 0..200);
    for at in 0..3 {
        cluster.stop(at);
    }

    for at in 0..3 {
        cluster.run(at);
    }

    for at in 0..3 {
        let after = cluster.ledger(at, GROUP).until("the old state", |page| page.state.len() == 600);
        assert_eq!(after.state, before.state);
        assert!(after.restored.is_empty());
        assert_eq!(after.entries, before.entries);
    }
}

#[test]
fn a_former_leader_that_starts_alone_does_not_set_the_time() {
    let mut cluster = Cluster::start(1, NodeLimits::default());
    let leader = cluster.leader(GROUP);
    (0..3).for_each(|at| cluster.kill(at));
    cluster.run(leader);

    cluster.propose(leader, GROUP, 0..1);
    cluster.ledger(leader, GROUP).until("an outcome", |page| page.outcomes.contains_key(&0));

    assert_eq!(cluster.group(leader, GROUP).leaders_time(), None);
}

#[test]
fn after_a_kill_of_all_nodes_each_recovers_from_its_snapshot_and_log() {
    let mut cluster = Cluster::start(1, often());
    // A snapshot needs many entries, so each command waits for the one before.
    let leader = cluster.leader(GROUP);
    cluster.commit_one_by_one(leader, 0..60);
    let before: Vec<Page> = (0..3)
        .map(|at| cluster.ledger(at, GROUP).until("60 commands", |page| page.state.len() == 60))
        .collect();
    crate::harness::until("snapshots", || (0..3).all(|at| cluster.group(at, GROUP).status().snapshot >= 40));
    for at in 0..3 {
        cluster.kill(at);
    }

    for at in 0..3 {
        cluster.run(at);
    }
    cluster.leader(GROUP);
    cluster.propose(0, GROUP, 0..10);

    for (at, before) in before.iter().enumerate() {
        let after = cluster.ledger(at, GROUP).until("new commands", |page| page.state.len() == 70);
        assert_eq!(after.state[..60], before.state);
        assert!(after.restored[0] >= 40, "{:?}", after.restored);
        assert!(after.entries[0].0 > after.restored[0]);
    }
}

#[test]
fn a_node_behind_the_purged_log_gets_the_snapshot() {
    let mut cluster = Cluster::start(1, often());
    let leader = cluster.leader(GROUP);
    let lagging = (leader + 1) % 3;
    cluster.kill(lagging);
    cluster.commit_one_by_one(leader, 0..100);
    let state = cluster.ledger(leader, GROUP).page().state;

    cluster.run(lagging);

    let page = cluster.ledger(lagging, GROUP).until("100 commands", |page| page.state.len() == 100);
    assert_eq!(page.state, state);
    assert!(page.restored.iter().any(|index| *index > 20), "{:?}", page.restored);
    // It continues from there, also after another restart.
    cluster.stop(lagging);
    cluster.run(lagging);
    cluster.propose(leader, GROUP, 100..110);
    cluster.ledger(lagging, GROUP).until("110 commands", |page| page.state.len() == 110);
}

/// A snapshot every 20 entries, with very few entries kept before it.
fn often() -> NodeLimits {
    NodeLimits { snapshot_every: 20, log_kept: 2, ..patient() }
}

/// Proposes the tickets at all three nodes and returns the ledger of the first once it has all of them.
fn fill(cluster: &Cluster, tickets: std::ops::Range<u64>) -> Page {
    let count = 3 * (tickets.end - tickets.start) as usize;
    for at in 0..3 {
        cluster.propose(at, GROUP, tickets.clone());
    }
    let mut pages = (0..3)
        .map(|at| cluster.ledger(at, GROUP).until("all", |page| page.state.len() == count))
        .collect::<Vec<_>>();
    pages.swap_remove(0)
}
