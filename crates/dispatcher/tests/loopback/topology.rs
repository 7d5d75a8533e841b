//! The topology of the cluster, from managers that send it and managers that fail.

use std::net::SocketAddr;
use std::time::Duration;

use dispatcher::ManagerAddress;
use dispatcher::topology::{self, AddressError, TopologyTimings};
use futures_util::FutureExt;
use proto::v1::{
    DirectoryMember, DirectoryRecord, DirectoryState, FollowRequest, HelloRequest, Introduction, JoinRequest,
};
use rpc::v1::directory_server::{Directory, DirectoryServer};
use rpc::v1::membership_server::{Membership, MembershipServer};
use sip::Method;
use tls::InternalTls;
use tokio::net::TcpListener;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio_stream::wrappers::{TcpListenerStream, WatchStream};
use tokio_stream::{Stream as States, StreamExt};
use tonic::{Request, Response, Status};

use crate::support::{FakeManager, Phone, Running, Stream, following, loopback, ok, request, soon};

const CLUSTER: u64 = 0xc1;

#[tokio::test]
async fn the_managers_follow_the_topology() {
    let place = FakeTopology::start(state(1, &["a"])).await;
    let mut managers = follow(&[place.address()], hasty()).unwrap();
    assert_eq!(named(&mut managers, &["a"]).await[0].sip, sip(1));

    place.send(state(2, &["a", "b"]));

    assert_eq!(named(&mut managers, &["a", "b"]).await[1].sip, sip(2));
}

#[tokio::test]
async fn when_a_manager_fails_the_next_one_sends_the_topology() {
    let (one, other) = (FakeTopology::start(state(1, &["a"])).await, FakeTopology::start(unborn()).await);
    let mut managers = follow(&[one.address(), other.address()], hasty()).unwrap();
    named(&mut managers, &["a"]).await;

    drop(one);
    other.send(state(2, &["b"]));

    named(&mut managers, &["b"]).await;
}

#[tokio::test]
async fn addresses_that_only_the_topology_contains_are_asked_too() {
    let places: [fn(&mut DirectoryMember) -> &mut String; 2] =
        [|member| &mut member.grpc, |member| &mut member.advertise];
    for place in places {
        let learned = FakeTopology::start(unborn()).await;
        let mut first = state(1, &["a"]);
        *place(&mut first.members[0]) = learned.address();
        let configured = FakeTopology::start(first).await;
        let mut managers = follow(&[configured.address()], hasty()).unwrap();
        named(&mut managers, &["a"]).await;

        drop(configured);
        learned.send(state(2, &["b"]));

        named(&mut managers, &["b"]).await;
    }
}

#[tokio::test]
async fn an_address_that_accepts_the_connection_and_sends_nothing_is_skipped() {
    let mute = TcpListener::bind(loopback()).await.unwrap();
    let place = FakeTopology::start(state(1, &["a"])).await;

    let addresses = [mute.local_addr().unwrap().to_string(), place.address()];
    let mut managers =
        follow(&addresses, TopologyTimings { answer: Duration::from_millis(50), ..hasty() }).unwrap();

    named(&mut managers, &["a"]).await;
}

#[tokio::test]
async fn after_a_silence_the_next_manager_is_asked() {
    let lagging = FakeTopology::start(state(1, &["a"])).await;
    let ahead = FakeTopology::start(state(2, &["b"])).await;
    let timings = TopologyTimings { idle_timeout: Duration::from_millis(50), ..hasty() };

    let mut managers = follow(&[lagging.address(), ahead.address()], timings).unwrap();

    named(&mut managers, &["b"]).await;
}

#[tokio::test]
async fn the_topology_of_another_cluster_is_not_used_and_a_replaced_cluster_is_reported() {
    let (one, other) =
        (FakeTopology::start(state(1, &["a"])).await, FakeTopology::start(state(1, &["a"])).await);
    let timings = TopologyTimings {
        successor: Duration::from_millis(50),
        idle_timeout: Duration::from_millis(20),
        ..hasty()
    };
    let addresses = [one.address(), other.address()];
    let mut followed = topology::follow_cluster(&addresses, timings, InternalTls::plain()).unwrap();
    named(&mut followed.managers, &["a"]).await;
    let mut replaced = std::pin::pin!(followed.cluster.replaced());

    one.send(DirectoryState { cluster: 0xbad, ..state(9, &["x"]) });
    other.asked(3).await;
    assert!(replaced.as_mut().now_or_never().is_none(), "one address still has this cluster");
    assert_eq!(followed.managers.borrow()[0].name, "a");
    other.send(DirectoryState { cluster: 0xbad, ..state(9, &["x"]) });

    let reason = soon(replaced).await.to_string();
    assert!(reason.contains("00000000000000c1") && reason.contains("0000000000000bad"), "{reason}");
}

#[tokio::test]
async fn without_a_topology_the_last_one_stays_in_use() {
    let mut manager = FakeManager::start().await;
    let mut topology = state(1, &["a"]);
    topology.members[0].sip = manager.address.to_string();
    let place = FakeTopology::start(topology).await;
    let next = TcpListener::bind(loopback()).await.unwrap();
    let addresses = [place.address(), next.local_addr().unwrap().to_string()];
    let managers = follow(&addresses, hasty()).unwrap();
    let server = Running::serving(following(managers)).await;
    let mut phone = Stream::connect(server.public).await;

    drop(place);
    soon(next.accept()).await.unwrap();
    phone.write(request(Method::Publish, "TCP", phone.address(), "1")).await;

    manager.answer_next(200).await;
    assert_eq!(phone.receive().await.status(), Some(200));
}

/// With `manager.advertise_sip = "localhost:PORT"` the manager has its host name in the topology and in its Via.
#[tokio::test]
async fn a_manager_with_a_host_name_gets_requests_and_responses() {
    let mut manager = FakeManager::start().await;
    let named = format!("localhost:{}", manager.address.port());
    let mut topology = state(1, &["a"]);
    topology.members[0].sip = named.clone();
    let place = FakeTopology::start(topology).await;
    let followed = topology::follow_cluster(&[place.address()], hasty(), InternalTls::plain()).unwrap();
    let mut config = following(followed.managers);
    config.cluster = followed.cluster;
    let server = Running::serving(config).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    let notify = String::from_utf8(manager.notify(&subscribe, "n1").to_vec()).unwrap();
    manager.send(notify.replace(&format!("TCP {}", manager.address), &format!("TCP {named}")).into());
    let (notify, from) = phone.receive().await;
    assert_eq!(
        (notify.method(), notify.vias().count()),
        (Method::Notify, 1),
        "the phone is not shown the name"
    );
    phone.send(ok(&notify), from).await;

    let answer = manager.receive().await;
    assert_eq!((answer.status(), answer.via().unwrap().branch), (Some(200), Some("z9hG4bKn1")));
}

#[tokio::test]
async fn the_managers_address_is_hidden_from_phones() {
    let mut manager = FakeManager::start().await;
    let place = FakeTopology::start(state(1, &["a"])).await;
    let mut followed = topology::follow_cluster(&[place.address()], hasty(), InternalTls::plain()).unwrap();
    named(&mut followed.managers, &["a"]).await;
    let mut config = following(watch::Sender::new(vec![manager.named("a")]).subscribe());
    config.cluster = followed.cluster;
    let server = Running::serving(config).await;
    let phone = Phone::new().await;
    let subscribe = phone.subscribe(&mut manager, &server).await;

    manager.send(manager.notify(&subscribe, "n1"));
    let (notify, from) = phone.receive().await;
    phone.send(ok(&notify), from).await;

    let shown = String::from_utf8_lossy(notify.bytes()).into_owned();
    assert!(!shown.contains(&manager.address.to_string()), "{shown}");
    assert_eq!(manager.receive().await.via().unwrap().branch, Some("z9hG4bKn1"));
}

#[tokio::test]
async fn following_ends_when_the_receiver_is_dropped() {
    let place = FakeTopology::start(state(1, &["a"])).await;
    let mut managers = follow(&[place.address()], hasty()).unwrap();
    named(&mut managers, &["a"]).await;

    drop(managers);

    soon(place.states.closed()).await;
}

#[tokio::test]
async fn an_invalid_address_is_refused_at_the_start() {
    let refused = follow(&["127.0.0.1:7201".into(), "http://127.0.0.1".into()], hasty()).err();

    assert_eq!(refused, Some(AddressError::Bad("http://127.0.0.1".into())));
    assert_eq!(follow(&[], hasty()).err(), Some(AddressError::None));
}

#[tokio::test]
async fn a_dispatcher_with_another_secret_than_the_managers_is_refused() {
    let having = |version, names: &[&str], grpc: String| {
        let mut topology = state(version, names);
        topology.members.iter_mut().for_each(|member| member.secrets = vec![OLD]);
        topology.members[0].grpc = grpc;
        topology
    };
    let silent = TcpListener::bind(loopback()).await.unwrap();
    let place = FakeTopology::start(having(1, &["a", "b"], silent.local_addr().unwrap().to_string())).await;
    let followed = topology::follow_cluster(&[place.address()], hasty(), InternalTls::plain()).unwrap();
    let refused = topology::secrets::refused(followed.cluster, vec![NEW], InternalTls::plain());
    let refused = tokio::spawn(refused);

    // A manager that does not answer may return with other secrets.
    drop(soon(silent.accept()).await.unwrap());
    place.send(having(2, &["a"], place.address()));

    let objection = soon(refused).await.unwrap().to_string();
    assert!(objection.starts_with(&format!("a signs with secret {OLD:016x}")), "{objection}");
    assert!(!objection.contains("b signs"), "{objection}");
}

const OLD: u64 = 0xa;
const NEW: u64 = 0xb;

/// The gRPC server of a manager.
struct FakeTopology {
    address: SocketAddr,
    states: watch::Sender<DirectoryState>,
    asked: watch::Receiver<usize>,
    /// Owns the connections, so that dropping it breaks all of them.
    runtime: Option<Runtime>,
}

struct Service {
    states: watch::Sender<DirectoryState>,
    asked: watch::Sender<usize>,
}

impl Directory for Service {
    type FollowStream = std::pin::Pin<Box<dyn States<Item = Result<DirectoryState, Status>> + Send>>;

    async fn follow(&self, _: Request<FollowRequest>) -> Result<Response<Self::FollowStream>, Status> {
        self.asked.send_modify(|asked| *asked += 1);
        let states = WatchStream::new(self.states.subscribe());
        Ok(Response::new(Box::pin(states.map(Ok))))
    }
}

/// Answers as manager "a" with the old secret.
struct ManagerA;

impl Membership for ManagerA {
    async fn hello(&self, _: Request<HelloRequest>) -> Result<Response<Introduction>, Status> {
        Ok(Response::new(Introduction { name: "a".into(), secrets: vec![OLD], ..Introduction::default() }))
    }

    async fn join(&self, _: Request<JoinRequest>) -> Result<Response<DirectoryRecord>, Status> {
        Err(Status::unimplemented("not part of this test"))
    }
}

impl FakeTopology {
    async fn start(state: DirectoryState) -> FakeTopology {
        let runtime = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.spawn(TcpListener::bind(loopback())).await.unwrap().unwrap();
        let address = listener.local_addr().unwrap();
        let (states, asking) = (watch::Sender::new(state), watch::Sender::new(0));
        let asked = asking.subscribe();
        let service = Service { states: states.clone(), asked: asking };
        runtime.spawn(async move {
            let server = tonic::transport::Server::builder()
                .add_service(DirectoryServer::new(service))
                .add_service(MembershipServer::new(ManagerA));
            server.serve_with_incoming(TcpListenerStream::new(listener)).await.unwrap();
        });
        FakeTopology { address, states, asked, runtime: Some(runtime) }
    }

    fn address(&self) -> String {
        self.address.to_string()
    }

    fn send(&self, state: DirectoryState) {
        self.states.send_replace(state);
    }

    async fn asked(&self, times: usize) {
        soon(self.asked.clone().wait_for(|asked| *asked >= times)).await.unwrap();
    }
}

impl Drop for FakeTopology {
    /// Breaks all connections, like a killed process.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn follow(
    addresses: &[String],
    timings: TopologyTimings,
) -> Result<watch::Receiver<Vec<ManagerAddress>>, AddressError> {
    topology::follow_cluster(addresses, timings, tls::InternalTls::plain()).map(|followed| followed.managers)
}

fn hasty() -> TopologyTimings {
    TopologyTimings {
        retry: limits::GrowingPause::new(Duration::from_millis(1), Duration::from_millis(10)),
        ..TopologyTimings::default()
    }
}

fn state(version: u64, names: &[&str]) -> DirectoryState {
    let member = |(n, name): (u16, &&str)| DirectoryMember {
        zone: String::new(),
        advertise: String::new(),
        node: n.into(),
        name: (*name).to_owned(),
        // An unreachable address.
        grpc: "127.0.0.1:1".into(),
        sip: sip(n).to_string(),
        incarnation: 1,
        level: 1,
        secrets: Vec::new(),
        site: String::new(),
    };
    let members = (1..).zip(names).map(member).collect();
    DirectoryState {
        copies: 0,
        holders: Vec::new(),
        cluster: CLUSTER,
        version,
        level: 1,
        slots: vec![1; 1_024],
        members,
        standby: Vec::new(),
    }
}

fn unborn() -> DirectoryState {
    DirectoryState { cluster: 0, ..state(0, &[]) }
}

fn sip(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Waits for these managers.
async fn named(managers: &mut watch::Receiver<Vec<ManagerAddress>>, names: &[&str]) -> Vec<ManagerAddress> {
    let are_these = |managers: &Vec<ManagerAddress>| managers.iter().map(|manager| &manager.name).eq(names);
    soon(managers.wait_for(are_these)).await.unwrap().clone()
}
