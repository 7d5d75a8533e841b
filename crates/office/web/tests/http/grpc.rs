//! The API over gRPC on the same port.

use proto::v1::{
    Contact, Credentials, DialRequest, GetRequest, HistoryRequest, PublishRequest, RemoveRequest,
    WatchRequest, WatchersRequest,
};
use rpc::v1::presence_client::PresenceClient;
use sip::Rate;
use tokio::time::timeout;
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use web::{ApiConfig, Rates};

use crate::link::Fault;
use crate::manager::TestManager;
use crate::server::{ALICE, Api, MAX_WAIT, TOKEN, config, until};

type Client = PresenceClient<InterceptedService<Channel, Bearer>>;

#[derive(Clone)]
struct Bearer(Option<&'static str>);

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = self.0 {
            let value: MetadataValue<_> = format!("Bearer {token}").parse().unwrap();
            request.metadata_mut().insert("authorization", value);
        }
        Ok(request)
    }
}

async fn client(api: &Api, token: Option<&'static str>) -> Client {
    let channel = Endpoint::from_shared(api.url("")).unwrap().connect().await.unwrap();
    PresenceClient::with_interceptor(channel, Bearer(token))
}

fn alice() -> String {
    "alice@vedette.test".into()
}

fn away(presentity: &str) -> PublishRequest {
    let (source, status) = ("portal".into(), "away".into());
    PublishRequest { presentity: presentity.into(), source, status, ..Default::default() }
}

#[tokio::test]
async fn every_method_reaches_a_manager() {
    let (manager, api) = Api::with_manager().await;
    manager.subscribe_bob().await;
    let mut client = client(&api, Some(TOKEN)).await;

    let contacts = vec![Contact { uri: "tel:+4930".into(), priority: 800 }];
    let published = client.publish(PublishRequest { contacts, ..away("alice@vedette.test") }).await.unwrap();
    assert_eq!(published.into_inner().position, manager.state("alice").await.position);
    assert_eq!(manager.sources("alice").await[0].contacts[0].priority, 800);
    let remove = RemoveRequest { presentity: alice(), source: "portal".into(), credentials: None };
    assert_eq!(
        client.remove(remove).await.unwrap().into_inner().position,
        manager.state("alice").await.position
    );
    let dial = DialRequest { account: alice(), code: "*48".into(), digit: "5".into(), note: String::new() };
    assert_eq!(client.dial(dial).await.unwrap().into_inner().status, "donotdisturb");
    let get = GetRequest { presentity: alice(), consistent: true };
    assert_eq!(client.get(get).await.unwrap().into_inner().position, manager.state("alice").await.position);
    let watchers = client
        .watchers(WatchersRequest { presentity: alice(), followers_only: false })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(watchers.watchers.len(), 1);
    let history = client
        .history(HistoryRequest { presentity: alice(), ..Default::default() })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(history.changes.len(), 3);

    let expected =
        ["alice portal away", "alice portal removed", "alice feature-code donotdisturb Do not disturb"];
    assert_eq!(manager.changes().await, expected);
}

#[tokio::test]
async fn a_watch_continues_at_another_manager_without_repetition() {
    let [one, two] = TestManager::pair().await;
    let api = Api::start(&[&one.address, &two.address]).await;
    let mut client = client(&api, None).await;
    let watch = WatchRequest {
        presentity: alice(),
        after: one.show("alice", "chat", "").await,
        ..Default::default()
    };
    two.catch_up().await;
    let mut states = client.watch(watch).await.unwrap().into_inner();
    until("one is followed", async || one.streams().await + two.streams().await > 0).await;
    let (followed, other) = if one.streams().await > 0 { (one, two) } else { (two, one) };

    let first = followed.show("alice", "away", "").await;
    assert_eq!(states.message().await.unwrap().unwrap().position, first);
    followed.link.cut().await;
    until("the other is followed", async || other.streams().await > 0).await;
    let second = other.show("alice", "busy", "").await;

    let next = timeout(MAX_WAIT, states.message()).await.expect("silence");
    assert_eq!(next.unwrap().unwrap().position, second);
}

#[tokio::test]
async fn tokens_have_the_same_rights_as_over_http() {
    let manager = TestManager::start().await;
    let closed = ApiConfig { open_reads: Some(false), ..config(&[&manager.address]) };
    let api = Api::start_with(closed).await;
    let get = |presentity: &str| GetRequest { presentity: presentity.into(), consistent: false };

    for (token, presentity, code) in [
        (None, "alice@vedette.test", Code::Unauthenticated),
        (Some("a-token-of-nobody"), "alice@vedette.test", Code::Unauthenticated),
        (Some(ALICE), "bob@vedette.test", Code::PermissionDenied),
        (Some(ALICE), "alice@vedette.test", Code::Ok),
    ] {
        let mut client = client(&api, token).await;
        let code_of = |result: Result<(), Status>| result.err().map_or(Code::Ok, |status| status.code());

        assert_eq!(code_of(client.get(get(presentity)).await.map(drop)), code, "{token:?}");
        assert_eq!(code_of(client.publish(away(presentity)).await.map(drop)), code, "{token:?}");
        let watch =
            WatchRequest { presentity: presentity.into(), after: String::new(), ..Default::default() };
        assert_eq!(code_of(client.watch(watch).await.map(drop)), code, "{token:?}");
    }
    assert_eq!(manager.changes().await.len(), 1);
}

#[tokio::test]
async fn a_password_of_a_client_is_refused() {
    let (manager, api) = Api::with_manager().await;
    let credentials = Some(Credentials { username: "alice".into(), ..Default::default() });

    for token in [None, Some(TOKEN)] {
        let mut client = client(&api, token).await;
        let publish = PublishRequest { credentials: credentials.clone(), ..away("alice@vedette.test") };
        let remove =
            RemoveRequest { presentity: alice(), source: "portal".into(), credentials: credentials.clone() };

        assert_eq!(client.publish(publish).await.unwrap_err().code(), Code::InvalidArgument);
        assert_eq!(client.remove(remove).await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert!(manager.changes().await.is_empty());
}

#[tokio::test]
async fn limits_are_those_of_http() {
    let manager = TestManager::start().await;
    let writes = Rate { per_second: 0.001, burst: 2 };
    let rates = Rates { writes, ..Rates::default() };
    let api = Api::start_with(ApiConfig { rates, ..config(&[&manager.address]) }).await;
    let mut client = client(&api, Some(TOKEN)).await;

    let long = PublishRequest { note: "x".repeat(1_025), ..away("alice@vedette.test") };
    let refused = client.publish(long).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(refused.message().contains("1024"), "{}", refused.message());
    let endless = PublishRequest { note: "x".repeat(200_000), ..away("alice@vedette.test") };
    assert_eq!(client.publish(endless).await.unwrap_err().code(), Code::OutOfRange);

    assert!(client.publish(away("alice@vedette.test")).await.is_ok());
    assert_eq!(client.publish(away("alice@vedette.test")).await.unwrap_err().code(), Code::ResourceExhausted);
    let watch = WatchRequest { presentity: alice(), after: "yesterday".into(), ..Default::default() };
    assert_eq!(client.watch(watch).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn errors_of_managers_keep_their_code() {
    let (manager, api) = Api::with_manager().await;

    let mut client = client(&api, Some(TOKEN)).await;

    let confused = PublishRequest { status: "confused".into(), ..away("alice@vedette.test") };
    assert_eq!(client.publish(confused).await.unwrap_err().code(), Code::InvalidArgument);
    manager.link.fail("Presence/Get", Fault::Refuse(Status::not_found("the domain is not served here")));
    let stranger = GetRequest { presentity: "dora@vedette.test".into(), consistent: false };
    assert_eq!(client.get(stranger).await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test]
async fn a_shutdown_ends_watches_with_a_status_that_clients_retry() {
    let (_manager, api) = Api::with_manager().await;
    let mut client = client(&api, None).await;
    let watch = WatchRequest { presentity: alice(), after: String::new(), ..Default::default() };
    let mut states = client.watch(watch).await.unwrap().into_inner();
    assert!(states.message().await.unwrap().is_some());

    api.shutdown.cancel();

    let ended = timeout(MAX_WAIT, states.message()).await.expect("silence");
    assert_eq!(ended.unwrap_err().code(), tonic::Code::Unavailable);
    timeout(MAX_WAIT, api.server).await.expect("the server ends").unwrap();
}
