//! Followers that are slow or far away, and clients that have gone.

use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::NodeLimits;
use futures_util::future::join_all;
use proto::v1::HearsRequest;
use rpc::v1::raft_client::RaftClient;
use tokio::runtime::Runtime;
use tonic::Code;
use tonic::transport::Endpoint;

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn managers_whose_answers_take_120_ms_commit() {
    let cluster = Cluster::start_wired(1, patient());
    cluster.leader(GROUP);

    cluster.relays().slow_down(Duration::from_millis(60));

    for at in 0..3 {
        cluster.propose(at, GROUP, 0..20);
    }
    for at in 0..3 {
        let page = cluster.ledger(at, GROUP).until_outcomes(0..20);
        assert!(page.all_committed(0..20), "{:?}", page.outcomes);
    }
}

/// Its log accepts no entries while a thousand wait for the consumer.
#[test]
fn a_follower_without_room_is_not_sent_the_same_entries_again_and_again() {
    let each_its_entry = NodeLimits { entry_commands: 1, entries_in_flight: 64, events: 1, ..patient() };
    let cluster = Cluster::start_wired(1, each_its_entry);
    let leader = cluster.leader(GROUP);
    let group = cluster.group(leader, GROUP);
    let follower = (leader + 1) % 3;
    let pause = cluster.ledger(follower, GROUP).hold();
    let propose = |tickets: std::ops::Range<u64>| {
        for ticket in tickets.clone() {
            let command = Bytes::from(format!("{ticket:01000}"));
            until("room in the queue", || group.propose(ticket, command.clone()).is_ok());
        }
        cluster.ledger(leader, GROUP).until_outcomes(tickets);
    };
    propose(0..1_100);
    // A follower that still has room could get all further entries in one append, and would then not lag.
    until("a follower without room", || {
        let status = cluster.group(follower, GROUP).status();
        status.committed - status.applied > 1_024
    });
    propose(1_100..1_500);

    let (before, started) = (cluster.relays().sent(leader, follower), Instant::now());
    until("some time", || started.elapsed() > Duration::from_secs(1));
    let sent = cluster.relays().sent(leader, follower) - before;

    let lag = group.status().last_log - cluster.group(follower, GROUP).status().last_log;
    assert!(lag >= 400, "{lag} entries");
    assert!(sent < 200_000, "{sent} bytes in {:?} for {lag} entries of 1 kB", started.elapsed());
    drop(pause);
    cluster.ledger(follower, GROUP).until("every command", |page| page.state.len() == 1_500);
}

#[test]
fn a_paused_manager_keeps_a_connection_whose_calls_were_given_up() {
    let cluster = Cluster::start(1, patient());
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.nodes[0].address)).unwrap();
    let runtime = Runtime::new().unwrap();
    let channel = runtime.block_on(endpoint.connect()).unwrap();
    // Refused at once, since its envelope has no valid sender.
    let call = || {
        let mut client = RaftClient::new(channel.clone());
        async move { client.hears(HearsRequest::default()).await.unwrap_err() }
    };
    assert_eq!(runtime.block_on(call()).code(), Code::InvalidArgument);

    let paused = cluster.pause(0);
    let patient = runtime.spawn(call());
    let given_up = runtime.block_on(async {
        let calls = (0..100).map(|_| tokio::time::timeout(Duration::from_millis(50), call()));
        join_all(calls).await
    });
    assert!(given_up.iter().all(Result::is_err));
    drop(paused);

    let answer = runtime.block_on(patient).unwrap();
    assert_eq!(answer.code(), Code::InvalidArgument, "{answer}");
}
