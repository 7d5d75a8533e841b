//! A failed leader is replaced, and a live one is not deposed.

use std::time::{Duration, Instant};

use crate::harness::{Cluster, GROUP, patient, until, until_at_last};

/// Longer than any wait before an election.
const LONG: Duration = Duration::from_millis(1_500);

#[test]
fn a_paused_node_does_not_depose_a_live_leader() {
    let cluster = Cluster::start(1, patient());

    thrice_without_an_election(&cluster, |leader, follower| {
        let paused = cluster.pause(follower);
        cluster.until_silent(leader, follower, LONG);
        drop(paused);
    });
}

#[test]
fn a_node_that_reaches_the_others_but_not_the_leader_does_not_depose_it() {
    let cluster = Cluster::start_wired(1, patient());

    thrice_without_an_election(&cluster, |leader, follower| {
        cluster.relays().cut(leader, follower);
        cluster.until_silent(leader, follower, 2 * LONG);
        cluster.relays().mend(leader, follower);
    });
}

#[test]
fn a_leader_that_becomes_unreachable_is_replaced() {
    let mut cluster = Cluster::prepare_wired(1, patient());
    cluster.settle = cluster::RaftTimings::default().lease() + Duration::from_millis(250);
    cluster.be_born();
    let leader = cluster.leader(GROUP);
    let others = [(leader + 1) % 3, (leader + 2) % 3];

    cluster.relays().make_unreachable(leader);

    until_at_last("another leader", || others.iter().any(|at| cluster.group(*at, GROUP).is_leader()));
    cluster.commit(others[0], GROUP, 0..1);
}

#[test]
fn a_killed_leader_is_replaced() {
    let mut cluster = Cluster::start(1, patient());

    let took = kill_the_leader(&mut cluster, 0);

    println!("{took:?} from the kill to the next commit");
}

#[test]
fn a_stopping_leader_transfers_its_leadership() {
    for count in [2, 3, 5] {
        let mut cluster = Cluster::prepare_many(count, 1, patient());
        let all: Vec<usize> = (0..count).collect();
        cluster.be_born();
        let leader = cluster.leader(GROUP);
        for &at in &all {
            cluster.propose(at, GROUP, 0..200);
        }

        let started = Instant::now();
        // Each transfer has a time limit, which a busy machine may exceed.
        until("a successor", || {
            cluster.transfer_leadership(leader);
            !cluster.group(leader, GROUP).is_leader()
        });

        println!("{:?} for the handover among {count}", started.elapsed());
        assert_ne!(cluster.leader(GROUP), leader);
        for &at in &all {
            let page = cluster.ledger(at, GROUP).until_outcomes(0..200);
            assert!(page.all_committed(0..200), "{:?}", page.outcomes);
        }
    }
}

#[test]
fn leaders_are_spread_over_the_members_and_again_after_one_has_stopped() {
    let mut cluster = Cluster::prepare(5, patient());
    // A leader votes for no successor during the lease after its own election, so an earlier transfer would fail.
    cluster.settle = cluster::RaftTimings::default().lease() + Duration::from_millis(250);
    cluster.be_born();
    let leads = |cluster: &Cluster, at: usize| {
        let groups = cluster.topology(at).slots.groups().into_iter().map(|id| cluster.group(at, id));
        groups.chain([cluster.node(at).system()]).filter(cluster::Group::is_leader).count()
    };

    until_at_last("two groups for each of three", || (0..3).all(|at| leads(&cluster, at) == 2));

    cluster.kill(0);
    until_at_last("three groups for each of two", || (1..3).all(|at| leads(&cluster, at) == 3));
}

#[test]
fn a_node_whose_consumer_has_a_backlog_does_not_become_the_leader() {
    let mut cluster = Cluster::prepare(1, patient());
    cluster.settle = 2 * LONG;
    cluster.be_born();
    let mut by_id = [0, 1, 2];
    by_id.sort_by_key(|at| cluster.id(*at));
    let preferred = by_id[GROUP.0 as usize % 3];
    let other = (preferred + 1) % 3;
    cluster.stop(preferred);
    cluster.commit(other, GROUP, 0..1);
    cluster.run(preferred);
    let leads = || cluster.group(preferred, GROUP).is_leader();

    let backlog = cluster.ledger(preferred, GROUP).hold();
    (1..4).for_each(|ticket| cluster.commit(other, GROUP, ticket..ticket + 1));
    let started = Instant::now();
    until("twice the balancer's wait", || leads() || started.elapsed() > 2 * cluster.settle);
    assert!(!leads());

    drop(backlog);
    until_at_last("the leadership", leads);
}

#[test]
fn a_single_leader_stops_without_waiting() {
    let mut cluster = Cluster::start(1, patient());
    let leader = cluster.leader(GROUP);
    for at in [(leader + 1) % 3, (leader + 2) % 3] {
        cluster.kill(at);
    }

    cluster.transfer_leadership(leader);
    cluster.stop(leader);

    assert!(cluster.alive().is_empty());
}

/// Prints how long each takes; VEDETTE_ROUNDS sets the number of rounds.
#[test]
fn after_a_start_a_kill_and_a_transfer_a_leader_commits() {
    let rounds = std::env::var("VEDETTE_ROUNDS").ok().and_then(|rounds| rounds.parse().ok()).unwrap_or(1);
    let mut kills = Vec::new();
    let mut starts = Vec::new();
    let mut restarts = Vec::new();
    let mut handovers = Vec::new();
    let mut cluster = Cluster::prepare(1, patient());
    for round in 0..rounds {
        let started = Instant::now();
        let mut fresh = Cluster::start(1, patient());
        fresh.commit(0, GROUP, 50..51);
        starts.push(started.elapsed());
        let leader = fresh.leader(GROUP);
        // A new leader grants no vote for a while.
        until("a settled leader", || started.elapsed() > LONG);
        let started = Instant::now();
        fresh.transfer_leadership(leader);
        fresh.commit((leader + 1) % 3, GROUP, 0..1);
        handovers.push(started.elapsed());
        for at in 0..3 {
            fresh.kill(at);
        }
        let started = Instant::now();
        for at in 0..3 {
            fresh.run(at);
        }
        fresh.commit(0, GROUP, 50..51);
        restarts.push(started.elapsed());
        std::mem::swap(&mut cluster, &mut fresh);
        kills.push(kill_the_leader(&mut cluster, 100 + round));
    }
    for (what, times) in
        [("kill", kills), ("first start", starts), ("start of all", restarts), ("handover", handovers)]
    {
        tell(what, times);
    }
}

/// Disturbs the leader and a follower until that has gone three times without an election, while the follower's
/// proposals are committed. A busy machine may delay a leader long enough for a rightful election now and then; a
/// fault that deposes leaders causes one every time.
fn thrice_without_an_election(cluster: &Cluster, disturb: impl Fn(usize, usize)) {
    let quiet = |round: &u64| {
        let (leader, follower) = leader_and_follower(cluster);
        let term = cluster.group(leader, GROUP).status().term;
        disturb(leader, follower);
        let tickets = 20 * round..20 * round + 20;
        cluster.propose(follower, GROUP, tickets.clone());
        let page = cluster.ledger(follower, GROUP).until_outcomes(tickets.clone());
        let led =
            cluster.group(leader, GROUP).is_leader() && cluster.group(leader, GROUP).status().term == term;
        led && page.all_committed(tickets)
    };
    assert_eq!((0..9).filter(quiet).take(3).count(), 3);
}

/// Returns the time from the kill to the next commit at a survivor.
fn kill_the_leader(cluster: &mut Cluster, ticket: u64) -> Duration {
    let (leader, follower) = leader_and_follower(cluster);
    cluster.commit(follower, GROUP, 2 * ticket..2 * ticket + 1);
    let started = Instant::now();
    cluster.kill(leader);
    cluster.commit(follower, GROUP, 2 * ticket + 1..2 * ticket + 2);
    started.elapsed()
}

fn leader_and_follower(cluster: &Cluster) -> (usize, usize) {
    let leader = cluster.leader(GROUP);
    (leader, (leader + 1) % 3)
}

fn tell(what: &str, mut times: Vec<Duration>) {
    times.sort();
    let at = |share: usize| times[(times.len() - 1) * share / 100];
    println!("{what}: p50 {:?}, p90 {:?}, worst {:?} of {}", at(50), at(90), at(100), times.len());
}
