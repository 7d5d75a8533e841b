//! Every queue has a limit and a defined answer at the limit.

use std::time::Duration;

use bytes::Bytes;
use cluster::{NodeLimits, QueueFull};

use crate::harness::{Cluster, GROUP, patient};
use crate::ledger::Outcome;

#[test]
fn a_full_queue_refuses_until_its_commands_have_an_outcome() {
    let short = Duration::from_millis(500);
    let limits = NodeLimits { proposals: 10, leaderless_wait: short, give_up: short, ..patient() };
    let mut cluster = Cluster::start(1, limits);
    let at = leave_one(&mut cluster);
    let group = cluster.group(at, GROUP);
    for ticket in 0..10 {
        assert_eq!(group.propose(ticket, Bytes::from_static(b"x")), Ok(()));
    }

    assert_eq!(group.propose(10, Bytes::from_static(b"x")), Err(QueueFull));

    let page = cluster.ledger(at, GROUP).until_outcomes(0..10);
    let ended = |outcomes: &Vec<Outcome>| matches!(outcomes[..], [Outcome::Failed | Outcome::Lost]);
    assert!(page.outcomes.values().all(ended), "{:?}", page.outcomes);
    assert_eq!(group.propose(11, Bytes::from_static(b"x")), Ok(()));
}

#[test]
fn proposals_wait_for_a_leader() {
    let limits = NodeLimits { leaderless_wait: crate::harness::MAX_WAIT, ..patient() };
    let mut cluster = Cluster::start(1, limits);
    let at = leave_one(&mut cluster);
    cluster.propose(at, GROUP, 0..10);

    cluster.run((at + 1) % 3);

    let page = cluster.ledger(at, GROUP).until_outcomes(0..10);
    assert!(page.all_committed(0..10), "{:?}", page.outcomes);
}

#[test]
fn a_command_larger_than_an_entry_fails_and_the_largest_one_is_committed() {
    let cluster = Cluster::start(1, patient());
    let group = cluster.group(0, GROUP);
    let max = patient().entry_bytes;

    group.propose(1, Bytes::from(vec![b'a'; max + 1])).unwrap();
    group.propose(2, Bytes::from(vec![b'b'; max])).unwrap();

    let page = cluster.ledger(0, GROUP).until_outcomes(1..3);
    assert_eq!((&page.outcomes[&1], &page.outcomes[&2]), (&vec![Outcome::Failed], &vec![Outcome::Committed]));
}

/// A single running member that was a follower: nothing that it proposes can be committed.
fn leave_one(cluster: &mut Cluster) -> usize {
    let follower = (cluster.leader(GROUP) + 1) % 3;
    for at in 0..3 {
        cluster.stop(at);
    }
    cluster.run(follower);
    follower
}
