//! A fake manager with a real gRPC port, and an HTTP role in front of several.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::body::Bytes;
use futures_util::{Stream, StreamExt, stream};
use http_client::{Method, StatusCode};
use proto::v1::admin_server::{Admin, AdminServer};
use proto::v1::connectors_server::{Connectors, ConnectorsServer};
use proto::v1::people_server::PeopleServer;
use proto::v1::presence_server::{Presence, PresenceServer};
use proto::v1::readers_server::{Readers, ReadersServer};
use proto::v1::record_server::{Record, RecordServer};
use proto::v1::*;
use serde_json::Value;
use sip::digest;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::{IntervalStream, TcpListenerStream, WatchStream};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::service::interceptor::InterceptedService;
use tonic::{Code, Request, Response, Status};
use web::{CallState, Config, Rates, Rights, Token, TokenSecret, Web};

use crate::client::{self, Client};
use crate::fake_roster::FakeRoster;

/// The tokens of an operator, a tenant and a user.
pub const TOKEN: &str = "the-operators-s3cret";
pub const TENANT: &str = "the-tenants-s3cret-of-vedette";
pub const ALICE: &str = "the-s3cret-of-alice";
/// The fake manager with this number runs an older release, which does not support upgrades.
pub const OLDER: u64 = 98;
/// This one reports a member of an older release.
pub const PREVENTED: u64 = 99;
/// This one still reads the record of changes from the others.
pub const INCOMPLETE: u64 = 96;
/// This one is already taking a backup.
pub const BUSY: u64 = 97;
/// From this number on, the managers report level 3 and [`LOG_TIME`].
pub const LEVEL_3: u64 = 100;
/// From this number on, the managers have the directory of people.
pub const WITH_ROSTER: u64 = 200;
pub const LOG_TIME: u64 = 1_000_000;
const PROOF: &str = "the password of alice was right";
/// Alice's password at billing.
pub const PASSWORD: &str = "alices-passw0rd";

/// One fake manager. It has sip:alice@vedette.test with the last state of `show`.
pub struct FakeManager {
    pub address: String,
    pub roster: FakeRoster,
    fake: Fake,
    server: JoinHandle<()>,
}

/// By presentity and name, each with the number of its changes.
type Documents = Arc<Mutex<BTreeMap<(String, String), (Bytes, u64)>>>;

/// What billing and the rules say, by the URIs of people.
#[derive(Default)]
pub struct People {
    /// The main address of each further address.
    pub owners: BTreeMap<&'static str, &'static str>,
    pub denied: BTreeSet<&'static str>,
    /// The subscription state and the note that any user is granted; other people reject the user.
    pub views: BTreeMap<&'static str, (&'static str, &'static str)>,
    pub has_new_password: bool,
    /// The sources of alice besides `portal`.
    pub more_sources: Vec<&'static str>,
    ended_sessions: BTreeSet<Bytes>,
}

impl FakeManager {
    pub async fn start(node: u64) -> FakeManager {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let state = watch::Sender::new(alice("1.0", &[]));
        let fake = Fake { node, state, ..Fake::default() };
        let roster = FakeRoster::default();
        let people = PeopleServer::new(roster.clone()).max_decoding_message_size(usize::MAX);
        let serving = tonic::transport::Server::builder()
            .add_service(PresenceServer::new(fake.clone()))
            .add_service(RecordServer::new(fake.clone()))
            .add_service(ConnectorsServer::new(fake.clone()))
            .add_service(ReadersServer::new(fake.clone()))
            .add_service(InterceptedService::new(people, move |request| check_roster(node, request)))
            .add_service(AdminServer::new(fake.clone()))
            .serve_with_incoming_shutdown(
                TcpListenerStream::new(listener),
                fake.stop.clone().cancelled_owned(),
            );
        let server = tokio::spawn(async move { serving.await.unwrap() });
        FakeManager { address, roster, fake, server }
    }

    pub fn show(&self, position: &str, activities: &[&str]) {
        self.fake.state.send_replace(alice(position, activities));
    }

    pub fn show_note(&self, position: &str, status: &str, note: &str) {
        let (status, notes) = (status.to_owned(), vec![note.to_owned()]);
        self.fake.state.send_replace(PresentityState { status, notes, ..alice(position, &[]) });
    }

    pub fn set_members(&self, members: &[&FakeManager]) {
        let member = |manager: &&FakeManager| Member {
            node: manager.fake.node,
            grpc: manager.address.clone(),
            ..Member::default()
        };
        *self.fake.members.lock().unwrap() = members.iter().map(member).collect();
    }

    pub fn people(&self) -> MutexGuard<'_, People> {
        self.fake.people.lock().unwrap()
    }

    pub fn followers(&self) -> usize {
        self.fake.state.receiver_count()
    }

    pub fn writes(&self) -> Vec<String> {
        self.fake.writes.lock().unwrap().clone()
    }

    /// Returns the values of a key of metadata in all calls of Publish, SetDocument and Explain.
    pub fn metadata(&self, key: &str) -> Vec<String> {
        let calls = self.fake.metadata.lock().unwrap();
        calls
            .iter()
            .map(|call| call.get(key).map_or("", |value| value.to_str().unwrap()).to_owned())
            .collect()
    }

    /// Returns the encoded actors of those calls.
    pub fn actors(&self) -> Vec<Bytes> {
        let calls = self.fake.metadata.lock().unwrap();
        calls.iter().filter_map(|call| call.get_bin("vedette-actor-bin")?.to_bytes().ok()).collect()
    }

    /// Refuses Publish and SetDocument from now on.
    pub fn refuse_writes(&self, refusal: Status) {
        *self.fake.refusal.lock().unwrap() = Some(refusal);
    }

    /// Refuses the next SetDocument of this name with UNAVAILABLE.
    pub fn fail_once(&self, name: &str) {
        *self.fake.failing.lock().unwrap() = Some(name.to_owned());
    }

    pub fn store(&self, presentity: &str, name: &str, document: String) {
        self.fake.documents.lock().unwrap().insert((presentity.into(), name.into()), (document.into(), 1));
    }

    pub fn document(&self, presentity: &str, name: &str) -> String {
        let documents = self.fake.documents.lock().unwrap();
        let stored = documents.get(&(presentity.to_owned(), name.to_owned()));
        stored.map_or(String::new(), |(document, _)| String::from_utf8(document.to_vec()).unwrap())
    }

    /// The positions after which alice was followed.
    pub fn followed_from(&self) -> Vec<String> {
        self.fake.followed_from.lock().unwrap().clone()
    }

    /// Closes its streams and its port.
    pub async fn die(self) {
        self.fake.stop.cancel();
        self.server.await.unwrap();
    }
}

pub fn alice(position: &str, activities: &[&str]) -> PresentityState {
    PresentityState {
        status: "available".into(),
        presentity: "sip:alice@vedette.test".into(),
        position: position.into(),
        basic: "open".into(),
        notes: vec!["Lunch".into()],
        activities: activities.iter().map(|&activity| activity.into()).collect(),
        publications: 2,
        sources: 1,
        bindings: 1,
        document: "<presence entity=\"pres:alice@vedette.test\"/>".into(),
    }
}

#[derive(Clone, Default)]
struct Fake {
    members: Arc<Mutex<Vec<Member>>>,
    node: u64,
    state: watch::Sender<PresentityState>,
    writes: Arc<Mutex<Vec<String>>>,
    followed_from: Arc<Mutex<Vec<String>>>,
    /// The last client that followed.
    program: Arc<Mutex<String>>,
    documents: Documents,
    people: Arc<Mutex<People>>,
    metadata: Arc<Mutex<Vec<MetadataMap>>>,
    refusal: Arc<Mutex<Option<Status>>>,
    failing: Arc<Mutex<Option<String>>>,
    stop: CancellationToken,
}

#[tonic::async_trait]
impl Presence for Fake {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<PresentityState, Status>> + Send>>;

    async fn publish(&self, request: Request<PublishRequest>) -> Result<Response<PublishResponse>, Status> {
        self.begin_write(request.metadata())?;
        let PublishRequest { presentity, source, status, note, expires, contacts, credentials, .. } =
            request.into_inner();
        if status == "confused" {
            return Err(Status::invalid_argument("no status is named confused"));
        }
        if status == "crowded" {
            return Err(Status::failed_precondition("a presentity holds at most 32 sources"));
        }
        self.check(credentials)?;
        let contacts: String =
            contacts.iter().map(|contact| format!(" {}={}", contact.uri, contact.priority)).collect();
        self.wrote(format!("{presentity} {source} {status} {note:?} {expires}{contacts}"));
        Ok(Response::new(PublishResponse { position: "7.0".into() }))
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> Result<Response<PublishResponse>, Status> {
        let RemoveRequest { presentity, source, credentials } = request.into_inner();
        self.check(credentials)?;
        self.wrote(format!("{presentity} {source} removed"));
        Ok(Response::new(PublishResponse { position: "8.0".into() }))
    }

    async fn dial(&self, request: Request<DialRequest>) -> Result<Response<DialResponse>, Status> {
        let DialRequest { account, code, digit, note } = request.into_inner();
        if !code.starts_with("*48") {
            return Err(Status::invalid_argument(format!("{code:?} is no feature code; there is *48")));
        }
        self.wrote(format!("{account} dialled {code} {digit} {note:?}"));
        Ok(Response::new(DialResponse { status: "donotdisturb".into(), position: "9.0".into() }))
    }

    async fn history(&self, request: Request<HistoryRequest>) -> Result<Response<HistoryResponse>, Status> {
        let HistoryRequest { presentity, from, after, .. } = request.into_inner();
        if presentity != "sip:alice@vedette.test" {
            return Err(Status::not_found("the domain is not served here"));
        }
        let said = |position: &str, at, status: &str, note: &str| Change {
            position: position.into(),
            at,
            source: "portal".into(),
            what: "said".into(),
            status: status.into(),
            basic: "open".into(),
            activities: vec![],
            note: note.into(),
        };
        let mut changes =
            vec![said("5.0", 0, "away", "=1+1, lunch"), said("7.2", 86_400_000, "available", "")];
        changes.retain(|change| change.at >= from && change.position > after);
        Ok(Response::new(HistoryResponse { changes, incomplete: false }))
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<PresentityState>, Status> {
        let GetRequest { presentity, consistent } = request.into_inner();
        if consistent {
            self.wrote(format!("{presentity} read through the log"));
        }
        match presentity.as_str() {
            "sip:alice@vedette.test" => Ok(Response::new(self.state.borrow().clone())),
            "sip:greedy@vedette.test" => Err(Status::resource_exhausted("too many requests")),
            _ => Err(Status::not_found("the domain is not served here")),
        }
    }

    async fn sources(&self, _: Request<SourcesRequest>) -> Result<Response<SourcesResponse>, Status> {
        let source = Source {
            source: "portal".into(),
            event: "presence".into(),
            status: "away".into(),
            basic: "open".into(),
            activities: vec!["away".into()],
            note: "Lunch".into(),
            contacts: vec![Contact { uri: "tel:+4930123".into(), priority: 800 }],
            expires: 0,
            position: "5.0".into(),
        };
        let more = self.people.lock().unwrap().more_sources.clone();
        let more = more.into_iter().map(|name| Source { source: name.into(), ..source.clone() });
        Ok(Response::new(SourcesResponse { sources: more.chain([source.clone()]).collect() }))
    }

    /// One subscription, which every manager has, and one API client that follows here.
    async fn watchers(
        &self,
        request: Request<WatchersRequest>,
    ) -> Result<Response<WatchersResponse>, Status> {
        let watcher = Watcher {
            tenant: String::new(),
            watcher: "sip:bob@vedette.test".into(),
            event: "presence".into(),
            state: "active".into(),
            expires: 600,
            owner: self.node,
            owner_name: format!("m{}", self.node),
            call_id: "c1".into(),
        };
        let watchers = if request.get_ref().followers_only { vec![] } else { vec![watcher] };
        let owner_name = format!("m{}", self.node);
        let program = self.program.lock().unwrap().clone();
        let follower = Follower { program, owner: self.node, owner_name };
        Ok(Response::new(WatchersResponse { watchers, followers: vec![follower] }))
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> Result<Response<Document>, Status> {
        let GetDocumentRequest { presentity, name } = request.into_inner();
        let (document, changes) =
            self.documents.lock().unwrap().get(&(presentity, name)).cloned().unwrap_or_default();
        Ok(Response::new(Document { document, position: format!("{changes}.0") }))
    }

    async fn set_document(&self, request: Request<SetDocumentRequest>) -> Result<Response<Document>, Status> {
        self.begin_write(request.metadata())?;
        let SetDocumentRequest { presentity, name, document, replaces } = request.into_inner();
        if self.failing.lock().unwrap().take_if(|failing| *failing == name).is_some() {
            return Err(Status::unavailable("no leader"));
        }
        let mut documents = self.documents.lock().unwrap();
        let stored = documents.entry((presentity, name)).or_default();
        if replaces != format!("{}.0", stored.1) {
            return Err(Status::failed_precondition("the document has been changed meanwhile"));
        }
        *stored = (document.clone(), stored.1 + 1);
        Ok(Response::new(Document { document, position: format!("{}.0", stored.1) }))
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> Result<Response<Explanation>, Status> {
        self.metadata.lock().unwrap().push(request.metadata().clone());
        let ExplainRequest { watcher, presentity, .. } = request.into_inner();
        if presentity == "sip:carol@vedette.test" {
            return Ok(Response::new(Explanation::default()));
        }
        assert!(["sip:bob@vedette.test", "sip:alice@vedette.test"].contains(&&*watcher), "{watcher}");
        let last_notify = if self.node == 2 { "accepted" } else { "" }.to_owned();
        let subscription = ExplainedSubscription {
            state: "active".into(),
            owner_name: "m2".into(),
            call_id: "c1".into(),
            last_notify,
            ..ExplainedSubscription::default()
        };
        let (decided_by, handling) = ("rule".into(), "allow".into());
        Ok(Response::new(Explanation {
            decided_by,
            handling,
            rules: vec!["colleagues".into()],
            subscriptions: vec![subscription],
            ..Explanation::default()
        }))
    }

    /// Alice's digest is right if its response is `right`, or that of the password.
    async fn log_in(&self, request: Request<LogInRequest>) -> Result<Response<LogInResponse>, Status> {
        let LogInRequest { authorization, method, realm, .. } = request.into_inner();
        if authorization.is_empty() {
            let challenges = vec![format!("Digest realm=\"{realm}\", nonce=\"n\", qop=\"auth\"")];
            return Ok(Response::new(LogInResponse { challenges, ..LogInResponse::default() }));
        }
        let credentials = digest::Credentials::parse(authorization.as_bytes());
        let is_computed = credentials.is_some_and(|sent| {
            digest::verify(&sent, &method, &digest::ha1(sent.algorithm, "alice", &realm, PASSWORD), b"")
        });
        let is_right = authorization.contains("response=\"right\"") || is_computed;
        match authorization.contains("username=\"alice\"") && is_right {
            true => Ok(Response::new(LogInResponse {
                account: "sip:alice@vedette.test".into(),
                challenges: vec![],
                proof: if self.node >= LEVEL_3 { PROOF.into() } else { Bytes::new() },
            })),
            false => Err(Status::unauthenticated("the user name or the password is wrong")),
        }
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let WatchRequest { presentity, after, program } = request.into_inner();
        *self.program.lock().unwrap() = program;
        if presentity == "sip:bob@vedette.test" {
            let bob = PresentityState { presentity, ..alice("3.0", &[]) };
            let bob = stream::iter((after != "3.0").then_some(Ok(bob))).chain(stream::pending());
            return Ok(Response::new(Box::pin(bob.take_until(self.stop.clone().cancelled_owned()))));
        }
        if presentity != "sip:alice@vedette.test" {
            return Err(Status::not_found("the domain is not served here"));
        }
        self.followed_from.lock().unwrap().push(after.clone());
        // The present state is always sent, even if the next one follows at once, unless it was seen.
        let now = self.state.borrow().clone();
        let now = (now.position != after).then_some(now);
        let changes = WatchStream::from_changes(self.state.subscribe());
        let states = stream::iter(now).chain(changes).map(Ok);
        Ok(Response::new(Box::pin(states.take_until(self.stop.clone().cancelled_owned()))))
    }
}

impl Fake {
    fn begin_write(&self, metadata: &MetadataMap) -> Result<(), Status> {
        self.metadata.lock().unwrap().push(metadata.clone());
        self.refusal.lock().unwrap().clone().map_or(Ok(()), Err)
    }

    fn tile(&self, reader: Option<&BoardReader>, uri: &str) -> Tile {
        let whole = self.state.borrow().clone();
        let is_whole = reader.is_none_or(|reader| reader.user == uri);
        let (state, status, notes) = match self.people.lock().unwrap().views.get(uri) {
            _ if is_whole && uri == whole.presentity => ("active", whole.status, whole.notes),
            Some(&(state, note)) if !is_whole => (state, "available".to_owned(), vec![note.to_owned()]),
            _ => ("rejected", String::new(), Vec::new()),
        };
        Tile { subscription_state: state.into(), owner: uri.into(), status, notes, ..Tile::default() }
    }

    fn wrote(&self, what: String) {
        self.writes.lock().unwrap().push(what);
    }

    /// Checks a password as billing does.
    fn check(&self, credentials: Option<Credentials>) -> Result<(), Status> {
        let Some(Credentials { username, realm, password, source }) = credentials else { return Ok(()) };
        assert!(source.parse::<SocketAddr>().is_ok(), "{source}");
        match (&*username, &*realm, &*password) {
            ("alice", "vedette.test", PASSWORD) => Ok(()),
            ("blocked", ..) => Err(Status::permission_denied("the account is blocked")),
            _ => Err(Status::unauthenticated("the password is wrong")),
        }
    }
}

#[tonic::async_trait]
impl Readers for Fake {
    type FollowBoardStream = Pin<Box<dyn Stream<Item = Result<BoardChanges, Status>> + Send>>;

    /// Sends all tiles at each look, also unchanged ones.
    async fn follow_board(
        &self,
        request: Request<FollowBoardRequest>,
    ) -> Result<Response<Self::FollowBoardStream>, Status> {
        let FollowBoardRequest { reader, presentities } = request.into_inner();
        let fake = self.clone();
        let looks = IntervalStream::new(tokio::time::interval(Duration::from_millis(250)));
        let changes = looks.map(move |_| {
            let tiles = (0..)
                .zip(&presentities)
                .map(|(place, uri)| Tile { place, ..fake.tile(reader.as_ref(), uri) });
            Ok(BoardChanges { tiles: tiles.collect() })
        });
        Ok(Response::new(Box::pin(changes.take_until(self.stop.clone().cancelled_owned()))))
    }

    async fn resolve(&self, request: Request<ResolveRequest>) -> Result<Response<ResolveResponse>, Status> {
        let (address, people) = (request.into_inner().address, self.people.lock().unwrap());
        let main = people.owners.get(&*address).copied().unwrap_or(&address);
        let is_account = ["sip:alice@", "sip:bob@"].iter().any(|user| main.starts_with(user));
        Ok(Response::new(ResolveResponse {
            main: main.into(),
            email: String::new(),
            is_account,
            is_denied: people.denied.contains(main),
            addresses: people
                .owners
                .iter()
                .filter(|(_, owner)| **owner == main)
                .map(|(address, _)| (*address).into())
                .collect(),
        }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        let people = self.people.lock().unwrap();
        let views = request.into_inner().presentities.into_iter().map(|presentity| {
            let (state, note) = people.views.get(&*presentity).copied().unwrap_or(("rejected", ""));
            let shown = PresentityState { presentity, notes: vec![note.into()], ..alice("", &[]) };
            View { subscription_state: state.into(), state: (state == "active").then_some(shown) }
        });
        Ok(Response::new(ViewResponse { views: views.collect() }))
    }

    async fn check_session(
        &self,
        request: Request<CheckSessionRequest>,
    ) -> Result<Response<CheckSessionResponse>, Status> {
        let (CheckSessionRequest { id, proof, .. }, people) =
            (request.into_inner(), self.people.lock().unwrap());
        let account = if proof.is_empty() { "" } else { "sip:alice@vedette.test" };
        let is_outdated = !proof.is_empty() && (proof != PROOF || people.has_new_password);
        match is_outdated || people.ended_sessions.contains(&id) || people.denied.contains(account) {
            true => Err(Status::unauthenticated("the session has ended")),
            false => Ok(Response::new(CheckSessionResponse { account: account.into(), holder: None })),
        }
    }

    async fn end_session(
        &self,
        request: Request<EndSessionRequest>,
    ) -> Result<Response<EndSessionResponse>, Status> {
        self.begin_write(request.metadata())?;
        self.people.lock().unwrap().ended_sessions.insert(request.into_inner().id);
        Ok(Response::new(EndSessionResponse {}))
    }
}

#[tonic::async_trait]
impl Record for Fake {
    type ExportStream = Pin<Box<dyn Stream<Item = Result<ExportPiece, Status>> + Send>>;
    type FillStream = Pin<Box<dyn Stream<Item = Result<FillPiece, Status>> + Send>>;

    async fn export(&self, request: Request<ExportRequest>) -> Result<Response<Self::ExportStream>, Status> {
        let ExportRequest { domains, from, to } = request.into_inner();
        let first = ExportPiece { incomplete: self.node == INCOMPLETE, changes: Vec::new() };
        let change = Change {
            position: "5.0".into(),
            source: "portal".into(),
            what: "said".into(),
            note: format!("=from {from} to {to} of {}", domains.join(" ")),
            ..Change::default()
        };
        let presentity = format!("sip:alice{}@vedette.test", self.node);
        let changes = vec![PresentityChange { presentity, change: Some(change) }];
        let pieces = [Ok(first), Ok(ExportPiece { changes, incomplete: false })];
        Ok(Response::new(Box::pin(stream::iter(pieces))))
    }

    async fn delete_history(
        &self,
        request: Request<DeleteHistoryRequest>,
    ) -> Result<Response<DeleteHistoryResponse>, Status> {
        self.wrote(format!("deleted the history of {}", request.into_inner().presentity));
        Ok(Response::new(DeleteHistoryResponse { position: "9.0".into() }))
    }

    async fn fill(&self, _: Request<RecordGap>) -> Result<Response<Self::FillStream>, Status> {
        Err(Status::unimplemented("between managers only"))
    }
}

#[tonic::async_trait]
impl Connectors for Fake {
    async fn list(&self, _: Request<ListConnectorsRequest>) -> Result<Response<ConnectorList>, Status> {
        let helpdesk = Connector {
            name: "helpdesk".into(),
            settings: r#"{"name": "helpdesk", "kind": "webhook"}"#.into(),
            waiting: self.node,
            last_delivery: 1_000 * self.node,
            last_error: if self.node == 2 { "HTTP 503".into() } else { String::new() },
            health: Some(proto::v1::Health {
                last_success: 1_000 * self.node,
                last_failure: if self.node == 2 { 3_000 } else { 0 },
                last_error: if self.node == 2 { "HTTP 503".into() } else { String::new() },
                passed_over: Vec::new(),
            }),
            ..Connector::default()
        };
        Ok(Response::new(ConnectorList { connectors: vec![helpdesk] }))
    }

    async fn set(&self, request: Request<SetConnectorRequest>) -> Result<Response<Connector>, Status> {
        let SetConnectorRequest { rights, name, settings } = request.into_inner();
        if name == "taken" {
            let error = "the name \"taken\" is taken";
            return Err(Status::with_details(Code::FailedPrecondition, error, "choose another one".into()));
        }
        let rights = rights.unwrap();
        let owner = if rights.is_operator { "the operator".to_owned() } else { rights.domains.join(" ") };
        self.wrote(format!("{name} of {owner}: {}", String::from_utf8_lossy(&settings)));
        Ok(Response::new(Connector { name, settings, ..Connector::default() }))
    }

    async fn remove(&self, _: Request<RemoveConnectorRequest>) -> Result<Response<ConnectorRemoved>, Status> {
        Ok(Response::new(ConnectorRemoved {}))
    }
}

#[tonic::async_trait]
impl Admin for Fake {
    async fn vitals(
        &self,
        _: Request<proto::v1::VitalsRequest>,
    ) -> Result<Response<proto::v1::NodeVitals>, Status> {
        Err(Status::unimplemented(""))
    }

    type BackupStream = Pin<Box<dyn Stream<Item = Result<BackupPiece, Status>> + Send>>;

    async fn backup(&self, _: Request<BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        match self.node {
            OLDER => Err(Status::unimplemented("")),
            BUSY => Err(Status::resource_exhausted("this manager is taking another backup")),
            _ => {
                let pieces = ["a whole ", "cluster"].map(|data| Ok(BackupPiece { data: data.into() }));
                Ok(Response::new(Box::pin(stream::iter(pieces))))
            }
        }
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<NodeStatus>, Status> {
        let group = GroupStatus { group: 1, role: "leader".into(), leader: self.node, ..Default::default() };
        let system =
            (self.node >= LEVEL_3).then(|| GroupStatus { group: 0, log_time: LOG_TIME, ..group.clone() });
        let name = format!("m{}", self.node);
        Ok(Response::new(NodeStatus {
            node: self.node,
            name,
            uptime: 60,
            groups: system.into_iter().chain([group]).collect(),
            members: self.members.lock().unwrap().clone(),
            cluster: 0xabc,
            level: if self.node >= LEVEL_3 { 3 } else { 1 },
            ..NodeStatus::default()
        }))
    }

    async fn members(&self, _: Request<MembersRequest>) -> Result<Response<MembersStatus>, Status> {
        let member = MemberStatus { name: "m1".into(), state: "voter".into(), ..MemberStatus::default() };
        Ok(Response::new(MembersStatus { members: vec![member], removed: vec!["m9".into()] }))
    }

    async fn change_member(
        &self,
        request: Request<ChangeMemberRequest>,
    ) -> Result<Response<MembersStatus>, Status> {
        let request = request.into_inner();
        self.wrote(format!("{} {}", request.change().as_str_name(), request.name));
        match &*request.name {
            "m1" => Err(Status::failed_precondition("m1 is the last manager that serves")),
            "m8" => Err(Status::not_found("no manager is called \"m8\"")),
            _ => self.members(Request::new(MembersRequest {})).await,
        }
    }

    async fn split_group(
        &self,
        request: Request<proto::v1::SplitGroupRequest>,
    ) -> Result<Response<proto::v1::SplitInProgress>, Status> {
        match request.into_inner() {
            proto::v1::SplitGroupRequest { group: 0 | 1, child } => {
                Ok(Response::new(proto::v1::SplitInProgress { group: 1, child }))
            }
            _ => Err(Status::not_found("there is no such group")),
        }
    }

    async fn promote(
        &self,
        _: Request<proto::v1::PromoteRequest>,
    ) -> Result<Response<proto::v1::Promoted>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn upgrade(&self, _: Request<UpgradeRequest>) -> Result<Response<UpgradeStatus>, Status> {
        match self.node {
            OLDER => Err(Status::unimplemented("")),
            _ => Ok(Response::new(UpgradeStatus { level: 1, next: 2, ..UpgradeStatus::default() })),
        }
    }

    async fn confirm_time(
        &self,
        _: Request<proto::v1::ConfirmTimeRequest>,
    ) -> Result<Response<proto::v1::TimeConfirmed>, Status> {
        Ok(Response::new(proto::v1::TimeConfirmed { groups: vec![0, 1], group_count: 2 }))
    }

    async fn finish_upgrade(
        &self,
        _: Request<FinishUpgradeRequest>,
    ) -> Result<Response<UpgradeStatus>, Status> {
        match self.node {
            OLDER => Err(Status::unimplemented("")),
            PREVENTED => Err(Status::failed_precondition("m2 runs an older release")),
            _ => Ok(Response::new(UpgradeStatus { level: 2, ..UpgradeStatus::default() })),
        }
    }
}

/// Refuses a call of `People` as a manager does before the upgrade to level 3 is finished.
fn check_roster(node: u64, request: Request<()>) -> Result<Request<()>, Status> {
    if node >= WITH_ROSTER {
        return Ok(request);
    }
    let mut refusal = Status::failed_precondition("the directory of people needs level 3");
    refusal.metadata_mut().insert("vedette-cause", "level".parse().unwrap());
    Err(refusal)
}

/// A running HTTP role.
pub struct Api {
    pub address: SocketAddr,
    pub http: Client,
    pub shutdown: CancellationToken,
    pub server: JoinHandle<()>,
}

impl Api {
    /// Starts the role with one manager.
    pub async fn with_manager() -> (FakeManager, Api) {
        let manager = FakeManager::start(1).await;
        let api = Api::start(&[&manager.address]).await;
        (manager, api)
    }

    /// Starts the role with one manager that has the directory of people. Returns when the role has probed the manager.
    pub async fn with_roster() -> (FakeManager, Api) {
        let manager = FakeManager::start(WITH_ROSTER).await;
        let api = Api::start(&[&manager.address]).await;
        until("the manager serves", async || api.get("/readyz").await.status() == StatusCode::OK).await;
        (manager, api)
    }

    pub async fn start(managers: &[&str]) -> Api {
        Api::start_with(config(managers)).await
    }

    pub async fn start_with(config: Config) -> Api {
        let web = Web::bind(config).await.unwrap();
        let (address, shutdown) = (web.address(), CancellationToken::new());
        let server = tokio::spawn(web.serve(shutdown.clone()));
        let http = Client::new();
        Api { address, http, shutdown, server }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Sends a request, with a token if there is one. Returns the status and the JSON of the response.
    pub async fn ask(
        &self,
        method: Method,
        path: &str,
        token: impl Into<Option<&str>>,
        body: &Value,
    ) -> (StatusCode, Value) {
        let request = self.http.request(method, self.url(path)).json(body);
        let request = token.into().into_iter().fold(request, |request, token| request.bearer_auth(token));
        let response = request.send().await.unwrap();
        (response.status(), response.json().await.unwrap_or_default())
    }

    pub async fn get(&self, path: &str) -> client::Response {
        self.http.get(self.url(path)).send().await.unwrap()
    }
}

pub fn config(managers: &[&str]) -> Config {
    Config {
        internal_tls: tls::InternalTls::plain(),
        listen: "127.0.0.1:0".parse().unwrap(),
        managers: managers.iter().map(|&address| address.into()).collect(),
        tokens: vec![
            token(TOKEN, Rights::Everything),
            token(TENANT, Rights::Domains(["vedette.test".into()].into())),
            token(ALICE, Rights::User(placement::PresentityKey::of("sip:alice@vedette.test").unwrap())),
        ],
        open_reads: None,
        rates: Rates::default(),
        trusted_proxies: vec![],
        call_state: CallState::default(),
        event_streams: 2,
        domains: vec!["vedette.test".into()],
        ready: Arc::new(|| Ok(None)),
        needs_manager: true,
        metrics: Arc::new(|| "vedette_up 1\n".into()),
        ..Config::default()
    }
}

pub fn token(secret: &str, rights: Rights) -> Token {
    Token { secret: TokenSecret::Plain(secret.into()), rights }
}

/// Returns an address without a server.
pub async fn nowhere() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap().to_string()
}

/// Waits until a condition holds. Panics after a timeout.
pub async fn until(what: &str, mut so: impl AsyncFnMut() -> bool) {
    let looking = async {
        while !so().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), looking).await.unwrap_or_else(|_| panic!("never: {what}"));
}
