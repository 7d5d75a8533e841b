//! Nodes with mutual TLS.

use proto::v1::FollowRequest;
use rpc::v1::directory_client::DirectoryClient;
use test_authority::{Authority, Party};
use tls::InternalTls;
use tonic::transport::Endpoint;

use crate::harness::{Cluster, GROUP, MAX_WAIT, patient, until};

const HERE: &[&str] = &["127.0.0.1"];

#[test]
fn nodes_with_certificates_of_one_ca_found_a_cluster_commit_and_survive_their_leader() {
    let ca = Authority::new();
    let (mut cluster, _parties) = prepare([&ca, &ca, &ca]);
    cluster.be_born();

    for at in 0..3 {
        cluster.propose(at, GROUP, 0..100);
    }
    for at in 0..3 {
        cluster.ledger(at, GROUP).until("300 commands", |page| page.state.len() == 300);
    }
    let led = cluster.leader(GROUP);
    cluster.kill(led);
    let next = cluster.leader(GROUP);
    cluster.commit(next, GROUP, 100..200);
    cluster.run(led);

    cluster.ledger(led, GROUP).until("it has them all", |page| page.state.len() == 400);
}

#[test]
fn a_node_with_a_certificate_of_another_ca_does_not_join() {
    let (ca, another) = (Authority::new(), Authority::new());
    let (mut cluster, mut parties) = prepare([&ca, &ca, &another]);
    for at in 0..3 {
        cluster.begin(at).unwrap();
    }
    until("the stranger is named", || {
        let waiting = cluster.waiting(0);
        waiting.contains("manager-3") && waiting.contains("not signed by the trusted CA")
    });

    cluster.kill(2);
    parties[2] = ca.party(HERE, None);
    cluster.nodes[2].internal_tls = parties[2].internal_tls.clone();
    cluster.begin(2).unwrap();

    for at in 0..3 {
        cluster.entered(at).unwrap();
    }
}

#[test]
fn a_client_without_a_certificate_gets_no_answer() {
    let ca = Authority::new();
    let (mut cluster, parties) = prepare([&ca, &ca, &ca]);
    cluster.begin(0).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let ask = |internal_tls: &InternalTls| {
        let endpoint = Endpoint::from_shared(format!("http://{}", cluster.nodes[0].address)).unwrap();
        let asking = async {
            let channel = endpoint.connect_with_connector(internal_tls.connector()).await?;
            let followed = DirectoryClient::new(channel).follow(FollowRequest {}).await;
            followed.map(drop).map_err(Box::<dyn std::error::Error>::from)
        };
        // A closed connection is the expected result as well.
        runtime.block_on(async { tokio::time::timeout(MAX_WAIT, asking).await? })
    };

    assert!(ask(&InternalTls::plain()).is_err());
    assert!(ask(&parties[1].internal_tls).is_ok());
}

fn prepare(authorities: [&Authority; 3]) -> (Cluster, Vec<Party>) {
    let parties: Vec<_> = authorities.into_iter().map(|authority| authority.party(HERE, None)).collect();
    let mut cluster = Cluster::prepare(1, patient());
    for (place, party) in cluster.nodes.iter_mut().zip(&parties) {
        place.internal_tls = party.internal_tls.clone();
    }
    (cluster, parties)
}
