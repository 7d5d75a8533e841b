//! Messages of other nodes are checked before they are used.

use std::time::Instant;

use placement::NodeId;
use proto::v1::{
    AppendReply, AppendRequest, Ballot, Envelope, GroupHeartbeat, HeartbeatOutcome, HeartbeatRequest,
    HelloRequest, LogId, LogRecord, VoteRequest,
};
use rpc::v1::membership_client::MembershipClient;
use rpc::v1::raft_client::RaftClient;
use tonic::metadata::BinaryMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::harness::{Cluster, GROUP, patient, until};

#[test]
fn a_message_for_another_cluster_node_or_group_is_refused() {
    let (cluster, mut client, right) = one_node();
    let vote = |to| VoteRequest { to, vote: Some(Ballot { term: 9, node: 2, committed: false }), last: None };
    let cases = [
        (Some(Envelope { target: right.target + 1, ..right }), Code::FailedPrecondition),
        (Some(Envelope { cluster: right.cluster + 1, ..right }), Code::FailedPrecondition),
        (Some(Envelope { cluster: 0, ..right }), Code::FailedPrecondition),
        (Some(Envelope { group: 77, ..right }), Code::NotFound),
        (None, Code::InvalidArgument),
    ];

    for (to, code) in cases {
        assert_eq!(block_on(client.vote(vote(to))).unwrap_err().code(), code, "{to:?}");
    }
    assert!(block_on(client.vote(vote(Some(right)))).is_ok());
    drop(cluster);
}

#[test]
fn a_sender_must_prove_the_secret_also_at_level_1() {
    let (cluster, _, right) = one_node();
    let mut client = RaftClient::with_interceptor(connect(&cluster), Proof(None));
    let vote = Some(Ballot { term: 9, node: 2, committed: false });

    let refused = block_on(client.vote(VoteRequest { to: Some(right), vote, last: None })).unwrap_err();

    assert_eq!(refused.code(), Code::Unauthenticated, "{refused}");
    assert!(refused.message().contains("has not proven that it knows the secret"), "{refused}");
    let request = AppendRequest { to: Some(right), vote, ..Default::default() };
    assert_eq!(block_on(append(&mut client, request)).unwrap_err().code(), Code::Unauthenticated);
    drop(cluster);
}

#[test]
fn a_start_of_a_member_before_the_latest_known_one_is_refused() {
    let (cluster, _, right) = one_node();
    let (member, known) = {
        let topology = cluster.topology(0);
        let (id, member) = topology.members.iter().find(|(id, _)| id.0 != right.target).unwrap();
        (id.0, member.incarnation)
    };
    let mut client = client_of(&cluster, member);
    let vote = |incarnation| VoteRequest {
        to: Some(Envelope { source: member, incarnation, ..right }),
        vote: Some(Ballot { term: 9, node: member, committed: false }),
        last: None,
    };

    let old = block_on(client.vote(vote(known - 1))).unwrap_err();

    assert_eq!(old.code(), Code::FailedPrecondition, "{old}");
    assert!(block_on(client.vote(vote(known + 1))).is_ok());
    assert!(block_on(client.vote(vote(known))).is_err());
    drop(cluster);
}

#[test]
fn records_with_a_gap_are_refused() {
    let (cluster, mut client, right) = one_node();
    let record = |index| LogRecord { id: Some(LogId { term: 9, node: 2, index }), payload: None };
    let request = |previous, indices: &[u64]| AppendRequest {
        to: Some(right),
        vote: Some(Ballot { term: 9, node: 2, committed: true }),
        previous,
        records: indices.iter().map(|index| record(*index)).collect(),
        ..Default::default()
    };
    let previous = Some(LogId { term: 9, node: 2, index: 4 });

    for request in
        [request(None, &[1]), request(previous, &[6]), request(previous, &[5, 5]), request(previous, &[5, 7])]
    {
        let status = block_on(append(&mut client, request)).unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    }
    drop(cluster);
}

#[test]
fn an_invalid_lease_report_gives_no_lease() {
    let (cluster, mut client, right) = one_node();
    let group = cluster.group(0, GROUP);
    let words = [
        (Some(u64::MAX), Some(u64::MAX)),
        (Some(0), Some(u64::MAX)),
        (Some(u64::MAX), Some(1)),
        (Some(0), Some(0)),
        (Some(0), None),
        (None, Some(u64::MAX)),
    ];

    for (quorum_age_ms, your_clock_ms) in words {
        let request = AppendRequest {
            to: Some(right),
            vote: Some(Ballot { term: 9, node: 2, committed: true }),
            quorum_age_ms,
            your_clock_ms,
            ..Default::default()
        };
        block_on(append(&mut client, request)).unwrap();

        assert_eq!(group.lease_until(u64::MAX), None);
    }
}

#[test]
fn an_append_without_a_number_is_applied_and_not_answered() {
    let (_cluster, mut client, right) = one_node();
    let of_term = |term| {
        let vote = Some(Ballot { term, node: 2, committed: true });
        AppendRequest { to: Some(right), vote, ..Default::default() }
    };

    let unasked = block_on(async {
        let mut answers = client.append(tokio_stream::once(of_term(9))).await.unwrap().into_inner();
        answers.message().await.unwrap()
    });
    let asked = block_on(append(&mut client, of_term(8))).unwrap();

    assert_eq!(unasked, None);
    assert_eq!(asked.vote.map(|vote| vote.term), Some(9));
}

#[test]
fn a_heartbeat_is_accepted_only_in_its_term_and_excludes_votes_for_a_lease() {
    let (cluster, mut client, right) = one_node();
    let lease = cluster.config(0).timings.lease();
    assert!(!accepts_heartbeat(&mut client, right, 900), "only an append introduces a leader");
    let vote = Some(Ballot { term: 900, node: 2, committed: true });
    block_on(append(&mut client, AppendRequest { to: Some(right), vote, ..Default::default() })).unwrap();
    let appended = Instant::now();
    until("the end of the append's lease", || appended.elapsed() > lease);
    assert!(!accepts_heartbeat(&mut client, right, 899));
    assert!(!accepts_heartbeat(&mut client, Envelope { group: 77, ..right }, 900));

    let sent = Instant::now();
    assert!(accepts_heartbeat(&mut client, right, 900));
    let candidacy = VoteRequest {
        to: Some(right),
        vote: Some(Ballot { term: 901, node: 2, committed: false }),
        last: Some(LogId { term: 900, node: 2, index: 1_000 }),
    };
    until("the vote", || block_on(client.clone().vote(candidacy)).unwrap().get_ref().granted);

    assert!(sent.elapsed() >= lease);
    assert!(!accepts_heartbeat(&mut client, right, 900));
}

/// One running member of three, and a sender that addresses it correctly.
fn one_node() -> (Cluster, Client, Envelope) {
    let mut cluster = Cluster::prepare(1, patient());
    cluster.nodes.iter_mut().for_each(|place| place.levels.supports = 1);
    cluster.be_born();
    for at in 0..3 {
        cluster.stop(at);
    }
    cluster.run(0);
    let (target, of) = (cluster.id(0).0, cluster.topology(0).cluster.0);
    let right = Envelope { group: GROUP.0, source: 2, target, cluster: of, incarnation: 1 };
    let client = client_of(&cluster, right.source);
    (cluster, client, right)
}

type Client = RaftClient<InterceptedService<Channel, Proof>>;

/// Adds the proof of the cluster's secret to each call.
#[derive(Clone)]
struct Proof(Option<BinaryMetadataValue>);

impl Interceptor for Proof {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(proof) = &self.0 {
            request.metadata_mut().insert_bin("vedette-proof-bin", proof.clone());
        }
        Ok(request)
    }
}

fn client_of(cluster: &Cluster, sender: u64) -> Client {
    let channel = connect(cluster);
    let hello = block_on(MembershipClient::new(channel.clone()).hello(HelloRequest::default())).unwrap();
    let nonce: [u8; 16] = hello.get_ref().nonce[..].try_into().unwrap();
    let proof = cluster.config(0).keys.prove(NodeId(sender), &nonce);
    RaftClient::with_interceptor(channel, Proof(Some(BinaryMetadataValue::from_bytes(&proof))))
}

fn connect(cluster: &Cluster) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.nodes[0].address)).unwrap();
    block_on(endpoint.connect()).unwrap()
}

/// Sends an append on a new stream.
async fn append(client: &mut Client, request: AppendRequest) -> Result<AppendReply, Status> {
    let request = AppendRequest { call: 1, ..request };
    let mut answers = client.append(tokio_stream::once(request)).await?.into_inner();
    answers.message().await.map(|answer| answer.expect("an append with a number is answered"))
}

fn accepts_heartbeat(client: &mut Client, to: Envelope, term: u64) -> bool {
    let groups = vec![GroupHeartbeat { group: to.group, term, ..Default::default() }];
    let request = HeartbeatRequest { to: Some(to), call: 1, groups };
    let mut answers = block_on(client.heartbeat(tokio_stream::once(request))).unwrap().into_inner();
    let reply = block_on(answers.message()).unwrap().unwrap();
    reply.groups[0].outcome() != HeartbeatOutcome::Refused
}

fn block_on<F: Future>(future: F) -> F::Output {
    use std::sync::LazyLock;

    use tokio::runtime::Runtime;
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());
    RUNTIME.block_on(future)
}
