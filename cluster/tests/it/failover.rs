//! Acknowledged commands survive the failure of a node.

use std::time::Duration;

use cluster::NodeLimits;

use crate::harness::{Cluster, GROUP, patient, until};
use crate::ledger::Outcome;

#[test]
fn after_the_leaders_death_the_others_continue_and_every_ticket_has_one_outcome() {
    let mut cluster = Cluster::start(1, patient());
    let leader = cluster.leader(GROUP);
    for at in 0..3 {
        cluster.propose(at, GROUP, 0..500);
    }

    cluster.kill(leader);

    let survivors = cluster.alive();
    for &at in &survivors {
        cluster.propose(at, GROUP, 500..600);
    }
    for &at in &survivors {
        let page = cluster.ledger(at, GROUP).until_outcomes(0..600);
        for (ticket, outcomes) in &page.outcomes {
            assert_eq!(outcomes.len(), 1, "ticket {ticket}: {outcomes:?}");
        }
    }
    // With a leader again, no command fails.
    cluster.leader(GROUP);
    cluster.propose(survivors[0], GROUP, 600..700);
    let page = cluster.ledger(survivors[0], GROUP).until_outcomes(600..700);
    assert!(page.all_committed(600..700), "{:?}", page.outcomes);
    let other = cluster.ledger(survivors[1], GROUP);
    let other = other.until("the same state", |other| other.state.len() == page.state.len());
    assert_eq!(other.state, page.state);
}

#[test]
fn a_stopped_follower_does_not_block_the_others_and_catches_up() {
    let mut cluster = Cluster::start(1, patient());
    let leader = cluster.leader(GROUP);
    let follower = (leader + 1) % 3;
    cluster.kill(follower);

    cluster.propose(leader, GROUP, 0..200);
    let page = cluster.ledger(leader, GROUP).until_outcomes(0..200);
    assert!(page.all_committed(0..200));
    cluster.run(follower);

    let caught_up = cluster.ledger(follower, GROUP).until("200 commands", |page| page.state.len() == 200);
    assert_eq!(caught_up.state, page.state);
}

#[test]
fn a_command_in_the_log_of_an_isolated_leader_is_lost_and_never_failed() {
    let limits = NodeLimits { give_up: Duration::from_secs(1), ..patient() };
    let mut cluster = Cluster::start(1, limits);
    let leader = cluster.leader(GROUP);
    cluster.kill((leader + 1) % 3);
    cluster.kill((leader + 2) % 3);

    cluster.propose(leader, GROUP, 0..20);

    let page = cluster.ledger(leader, GROUP).until_outcomes(0..20);
    assert!(page.outcomes.values().all(|outcomes| *outcomes == [Outcome::Lost]), "{:?}", page.outcomes);
}

#[test]
fn a_leader_whose_open_entries_a_snapshot_replaced_accepts_commands_when_it_leads_again() {
    let limits = NodeLimits { snapshot_every: 20, log_kept: 2, entries_in_flight: 1, ..patient() };
    let cluster = Cluster::start_wired(1, limits);
    let old = cluster.leader(GROUP);
    let others = [(old + 1) % 3, (old + 2) % 3];
    for other in others {
        cluster.relays().cut(old, other);
    }
    cluster.propose(old, GROUP, 0..20);
    until("an unacknowledged entry", || {
        let status = cluster.group(old, GROUP).status();
        status.last_log > status.committed
    });
    until("another leader", || others.iter().any(|at| cluster.group(*at, GROUP).is_leader()));
    cluster.commit_one_by_one(others[0], 0..60);

    for other in others {
        cluster.relays().mend(old, other);
    }
    cluster.ledger(old, GROUP).until("a snapshot", |page| !page.restored.is_empty());
    while cluster.leader(GROUP) != old {
        cluster.transfer_leadership(cluster.leader(GROUP));
    }

    cluster.commit(old, GROUP, 100..120);
}
