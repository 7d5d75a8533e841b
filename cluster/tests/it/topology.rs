//! The topology is the same on all nodes, and clients can follow it.

use bytes::Bytes;
use cluster::NodeLimits;
use proto::v1::{DirectoryState, FollowRequest};
use rpc::v1::directory_client::DirectoryClient;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tonic::Streaming;
use tonic::transport::Endpoint;

use crate::harness::{Cluster, GROUP, MAX_WAIT, patient, until};

#[test]
fn a_client_receives_the_topology_and_every_change() {
    let mut cluster = Cluster::start(1, patient());
    let (asked, restarted) = (0, 1);
    let runtime = Runtime::new().unwrap();
    let mut states = runtime.block_on(follow(cluster.nodes[asked].address));

    let first = runtime.block_on(next(&mut states));
    cluster.stop(restarted);
    cluster.run(restarted);
    let incarnation = |state: &DirectoryState| {
        let id = cluster.id(restarted).0;
        state.members.iter().find(|member| member.node == id).unwrap().incarnation
    };
    let mut second = runtime.block_on(next(&mut states));
    // After the bootstrap each member adds its addresses and secrets.
    while incarnation(&second) == 1 || second.version < cluster.topology(asked).version {
        second = runtime.block_on(next(&mut states));
    }

    let topology = cluster.topology(asked);
    assert_eq!((first.cluster, first.slots.len(), first.level), (topology.cluster.0, 1_024, cluster::LEVEL));
    assert_eq!((incarnation(&first), incarnation(&second)), (1, 2));
    assert!(second.version > first.version && second.version == topology.version);
}

#[test]
fn a_member_behind_the_purged_log_of_the_topology_gets_its_snapshot() {
    let mut cluster = Cluster::start(1, NodeLimits { snapshot_every: 2, log_kept: 1, ..patient() });
    // Every start of a member is a change.
    for _ in 0..3 {
        for at in 0..3 {
            cluster.stop(at);
            cluster.run(at);
            until("its start is known", || (0..3).all(|other| cluster.knows_start_of(other, at)));
        }
    }
    until("snapshots", || (0..3).all(|at| cluster.node(at).system().status().snapshot > 4));
    let leader = cluster.leader(GROUP);
    let (lost, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(lost);
    cluster.wipe(lost);

    cluster.run(lost);
    cluster.until_voters(&[0, 1, 2]);
    until("it is the same", || cluster.topology(lost) == cluster.topology(other));
    cluster.stop(lost);
    cluster.run(lost);

    until("its start is known", || (0..3).all(|at| cluster.knows_start_of(at, lost)));
    assert!(cluster.node(lost).system().status().snapshot > 4);
    until("it is the same", || cluster.topology(lost) == cluster.topology(other));
}

#[test]
fn an_invalid_change_of_the_topology_stops_no_node_now_or_at_a_restart() {
    let mut cluster = Cluster::start(1, patient());
    let nonsense = cluster.node(0).system();
    let before = nonsense.status().applied;

    for (ticket, command) in [(u64::MAX, &[0xff_u8][..]), (u64::MAX - 1, &[])] {
        nonsense.propose(ticket, Bytes::from_static(command)).unwrap();
    }
    until("it is in the log", || (0..3).all(|at| cluster.node(at).system().status().applied > before));
    for at in 0..3 {
        cluster.stop(at);
        cluster.run(at);
    }

    until("every start is known", || (0..3).all(|at| (0..3).all(|of| cluster.knows_start_of(at, of))));
}

async fn follow(address: std::net::SocketAddr) -> Streaming<DirectoryState> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut client = DirectoryClient::new(endpoint.connect().await.unwrap());
    client.follow(FollowRequest {}).await.unwrap().into_inner()
}

async fn next(states: &mut Streaming<DirectoryState>) -> DirectoryState {
    timeout(MAX_WAIT, states.message()).await.expect("in time").unwrap().expect("the stream has no end")
}
