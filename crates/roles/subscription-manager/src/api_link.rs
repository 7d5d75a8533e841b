//! The gRPC API: presence for the HTTP role, and administration for operators.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use cluster::{Backups, Group, Members, NotChanged, NotRaised, Upgrade};
use futures_util::future::try_join_all;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, future};
use placement::{Directory, GroupId, PresentityKey};
use presence::package;
use presence::position::Position;
use presence_agent::api::{self, ApiReply, ApiTicket, Counts, SetDocument, SetSource};
use presence_agent::shard::CommandRefusal;
use presence_agent::{Agent, Now};
use proto::v1::admin_server::Admin;
use proto::v1::call_policy_server::CallPolicy;
use proto::v1::presence_server::Presence;
use proto::v1::{
    BackupPiece, BackupRequest, CallDecision, ChangeMemberRequest, DecideRequest, DialRequest, DialResponse,
    Diverged, Document, ExplainRequest, Explanation, FinishUpgradeRequest, GetDocumentRequest, GetRequest,
    HistoryRequest, HistoryResponse, LogInRequest, LogInResponse, MembersRequest, MembersStatus, NodeStatus,
    PresentityState, PublishRequest, PublishResponse, RemoveRequest, SetDocumentRequest, SourcesRequest,
    SourcesResponse, StatusRequest, UpgradeRequest, UpgradeStatus, WatchRequest, WatchersRequest,
    WatchersResponse,
};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::{Request, Response, Status};

use crate::codec;
use crate::demux::Demux;
use crate::driver::{Driver, Input};
use crate::known_connectors::KnownConnectors;
use crate::record_reader::RecordReader;
use facts::Fact;
use presence::repeat::RepeatKey;
use presence::time::Timestamp;
use presence_agent::api::{Owner, Write};
use sip::Secret;
use tonic::Code;
use tonic::metadata::MetadataValue;

/// How often a change of a document is tried while others change it too.
const ATTEMPTS: usize = 5;

/// Clones share their state. Before the manager is a member of a cluster, every call is answered UNAVAILABLE.
#[derive(Clone)]
pub struct ApiLink {
    api: Arc<OnceLock<Api>>,
    started: Instant,
}

/// The parts of a member that answer API calls.
pub struct Api {
    pub name: String,
    pub directory: watch::Receiver<Arc<Directory>>,
    pub system: Group,
    pub upgrade: Upgrade,
    pub backups: Backups,
    pub members: Members,
    pub domains: Vec<String>,
    pub feature_code: String,
    pub demux: Demux,
    pub groups: Vec<Group>,
    pub drivers: HashMap<GroupId, mpsc::Sender<Input>>,
    /// `None` if no record is kept, or if it could not be opened.
    pub record: Option<RecordReader>,
    /// Whether `history.keep_days` is not 0.
    pub keeps_record: bool,
    pub connectors: KnownConnectors,
    /// The most connectors of one domain that come through the API.
    pub most_connectors: usize,
    /// Encrypts the credentials that the cookie of a session carries.
    pub session_key: Secret,
}

/// The repeat key of a write, and its deadline in the log time of the system group. The HTTP role sends them as metadata.
#[derive(Clone, Copy, Debug)]
pub struct WriteId {
    repeat_key: Option<RepeatKey>,
    deadline: Option<u64>,
}

impl WriteId {
    pub fn of<T>(request: &Request<T>) -> WriteId {
        let text = |name| request.metadata().get(name).and_then(|value| value.to_str().ok());
        let key = text("vedette-repeat-key").and_then(|key| u128::from_str_radix(key, 16).ok());
        WriteId {
            repeat_key: key.map(|key| RepeatKey(key.to_be_bytes())),
            deadline: text("vedette-deadline").and_then(|deadline| deadline.parse().ok()),
        }
    }
}

impl ApiLink {
    pub fn new() -> ApiLink {
        ApiLink { api: Arc::default(), started: Instant::now() }
    }

    pub fn open(&self, api: Api) {
        // Called once, so it is empty.
        let _ = self.api.set(api);
    }

    pub(crate) fn api(&self) -> Result<&Api, Status> {
        self.api.get().ok_or_else(|| {
            Status::unavailable("this manager is not a member of a cluster yet; retry in a few seconds")
        })
    }

    /// Asks the driver of a group.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        group: GroupId,
        answer: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, Status> {
        self.reply(group, |reply| Input::ask(reply, |driver, _| answer(driver))).await
    }

    /// Reads the state of a group.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        group: GroupId,
        answer: impl FnOnce(&mut Driver, Now) -> T + Send + 'static,
    ) -> Result<T, Status> {
        self.reply(group, |reply| Input::read(reply, answer)).await
    }

    /// Begins a request at the agent of a group and waits for its reply.
    pub(crate) async fn submit(
        &self,
        group: GroupId,
        begin: impl FnOnce(&mut Agent, ApiTicket, Now) + Send + 'static,
    ) -> Result<ApiReply, Status> {
        self.reply(group, |reply| Input::submit(reply, begin)).await
    }

    async fn reply<T>(
        &self,
        group: GroupId,
        input: impl FnOnce(oneshot::Sender<T>) -> Input,
    ) -> Result<T, Status> {
        let api = self.api()?;
        let driver = api.drivers.get(&group).ok_or_else(|| api.unavailable(group))?;
        let (reply, answer) = oneshot::channel();
        driver.send(input(reply)).await.map_err(|_| api.unavailable(group))?;
        answer.await.map_err(|_| api.unavailable(group))
    }

    /// Waits until all changes committed before are applied at this manager. Returns the position in the log.
    pub(crate) async fn catch_up(&self, group: GroupId) -> Result<Position, Status> {
        done(self.submit(group, |agent, ticket, _| agent.read(ticket)).await?)
    }

    /// Returns a stored document and its position.
    pub(crate) async fn document(
        &self,
        group: GroupId,
        key: PresentityKey,
        fact: Fact,
    ) -> Result<(Bytes, Position), Status> {
        let document = self.read(group, move |driver, _| driver.agent.document(&key, fact)).await?;
        Ok(document.unwrap_or_default())
    }

    pub(crate) async fn set_stored(&self, group: GroupId, request: SetDocument) -> Result<ApiReply, Status> {
        self.submit(group, |agent, ticket, now| agent.set_document(ticket, request, now)).await
    }

    pub(crate) async fn key(&self, presentity: &str) -> Result<(PresentityKey, GroupId), Status> {
        let key = codec::presentity(presentity, &self.api()?.domains).map_err(Status::invalid_argument)?;
        self.kept(key).await
    }

    /// Returns the key and group that hold the state of a presentity. The first release stored a name like `jörg`
    /// under another key, where its state stays until it is moved (`presence_agent::shard`).
    pub(crate) async fn kept(&self, key: PresentityKey) -> Result<(PresentityKey, GroupId), Status> {
        let demux = &self.api()?.demux;
        for typed in key.as_typed() {
            let (group, key) = (demux.group_of(&typed), typed.clone());
            if self.read(group, move |driver, _| driver.agent.holds(&key)).await? {
                return Ok((typed, group));
            }
        }
        let Owner { main, .. } = self.resolve(key).await?;
        let group = demux.group_of(&main);
        Ok((main, group))
    }

    /// Returns the present owner of an address. A domain is its own owner.
    pub(crate) async fn resolve(&self, address: PresentityKey) -> Result<Owner, Status> {
        if address.is_domain() {
            return Ok(Owner { main: address, addresses: Vec::new(), is_account: false, is_denied: false });
        }
        let group = self.api()?.demux.group_of(&address);
        match self.submit(group, |agent, ticket, now| agent.resolve(ticket, address, now)).await? {
            ApiReply::Resolved(owner) => Ok(owner),
            reply => Err(failure(reply)),
        }
    }

    /// Changes a stored document. `change` makes the new one from the present one and its position, again if another change
    /// came between. Returns the position of the new one, and the new one.
    pub(crate) async fn change_document(
        &self,
        group: GroupId,
        key: &PresentityKey,
        fact: Fact,
        write: WriteId,
        change: impl Fn(&Bytes, Position) -> Result<Bytes, Status>,
    ) -> Result<(Position, Bytes), Status> {
        for _ in 0..ATTEMPTS {
            self.catch_up(group).await?;
            let (held, replaces) = self.document(group, key.clone(), fact).await?;
            let document = change(&held, replaces)?;
            let write = self.api()?.write(write, group);
            let request = SetDocument { key: key.clone(), fact, document: document.clone(), replaces, write };
            match self.set_stored(group, request).await? {
                ApiReply::Refused(CommandRefusal::DocumentChanged) => {}
                reply => return Ok((done(reply)?, document)),
            }
        }
        Err(Status::unavailable("other requests change this document at the same time; retry"))
    }

    /// Returns the kind of document that a client names, its owner, and the group of the owner.
    async fn fact(&self, owner: &str, name: &str) -> Result<(Fact, Owner, GroupId), Status> {
        let api = self.api()?;
        let owner =
            self.resolve(codec::owner(owner, &api.domains).map_err(Status::invalid_argument)?).await?;
        let fact = Fact::of_public(name).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let group = api.demux.group_of(&owner.main);
        Ok((fact, owner, group))
    }

    async fn change(
        &self,
        mut request: SetSource,
        write: WriteId,
    ) -> Result<Response<PublishResponse>, Status> {
        let (key, group) = self.kept(request.presentity).await?;
        (request.presentity, request.write) = (key, self.api()?.write(write, group));
        let reply = self.submit(group, |agent, ticket, now| agent.set_source(ticket, request, now)).await?;
        done(reply).map(|position| Response::new(PublishResponse { position: position.to_string() }))
    }
}

impl Api {
    /// Converts the deadline of a write to the log time of a group.
    fn write(&self, WriteId { repeat_key, deadline }: WriteId, id: GroupId) -> Write {
        let group = self.groups.iter().find(|group| group.id() == id);
        let in_group = |(deadline, group): (u64, &Group)| {
            deadline.saturating_add(group.log_now()).saturating_sub(self.system.log_now())
        };
        Write { repeat_key, deadline: deadline.zip(group).map(|both| Timestamp(in_group(both).max(1))) }
    }

    /// Returns why the driver of this group does not answer.
    fn unavailable(&self, id: GroupId) -> Status {
        let is_led = |group: &Group| group.id() != id || group.lease_until(u64::MAX).is_some();
        Status::unavailable(match self.groups.iter().all(is_led) {
            true => "this manager is starting or stopping; retry in a few seconds",
            false => {
                "this manager does not reach a majority of the managers, so its state may be outdated; \
                 it serves again when it reaches them"
            }
        })
    }
}

/// Returns the position of a committed change, or the reason of its failure.
pub fn done(reply: ApiReply) -> Result<Position, Status> {
    match reply {
        ApiReply::Done(position) => Ok(position),
        reply => Err(failure(reply)),
    }
}

/// Returns the gRPC status of a reply that is not the expected one. The metadata `vedette-cause` tells causes with the same code apart.
pub fn failure(reply: ApiReply) -> Status {
    let with_cause = |mut status: Status, cause| {
        status.metadata_mut().insert("vedette-cause", MetadataValue::from_static(cause));
        status
    };
    match reply {
        ApiReply::Refused(late @ CommandRefusal::Late) => Status::unavailable(format!("{late}; retry")),
        ApiReply::Refused(refusal) => Status::failed_precondition(refusal.to_string()),
        ApiReply::WrongCredentials => Status::unauthenticated("the user name or the password is wrong"),
        ApiReply::TooManyAttempts => with_cause(
            Status::resource_exhausted("too many wrong passwords from this address; wait for a minute"),
            "attempts",
        ),
        ApiReply::Denied(reason) if reason.is_empty() => {
            Status::permission_denied("the account may not do this")
        }
        ApiReply::Denied(reason) => Status::permission_denied(reason),
        ApiReply::Unavailable(cause) => Status::unavailable(format!("{cause}; nothing was changed")),
        ApiReply::NeedsLevel(capability) => {
            let error = format!(
                "this needs level {}, and the upgrade of the cluster is not finished",
                capability.level().number()
            );
            with_cause(
                codec::refused(
                    Code::FailedPrecondition,
                    error,
                    "finish the upgrade with `vedette ctl upgrade finish`",
                ),
                "level",
            )
        }
        ApiReply::Short(bound) => Status::resource_exhausted(format!(
            "this manager is short of {bound}: it stores no new state, but existing state can be changed and removed"
        )),
        ApiReply::Unknown => {
            Status::deadline_exceeded("the result is unknown: the change may have been committed or not")
        }
        _ => Status::internal("the reply belongs to another request"),
    }
}

#[tonic::async_trait]
impl Presence for ApiLink {
    type WatchStream = BoxStream<'static, Result<PresentityState, Status>>;

    async fn publish(&self, request: Request<PublishRequest>) -> Result<Response<PublishResponse>, Status> {
        let write = WriteId::of(&request);
        let change = codec::set_source(request.into_inner(), &self.api()?.domains);
        self.change(change.map_err(Status::invalid_argument)?, write).await
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> Result<Response<PublishResponse>, Status> {
        let write = WriteId::of(&request);
        let change = codec::remove_source(request.into_inner(), &self.api()?.domains);
        self.change(change.map_err(Status::invalid_argument)?, write).await
    }

    async fn dial(&self, request: Request<DialRequest>) -> Result<Response<DialResponse>, Status> {
        let Api { domains, feature_code, .. } = self.api()?;
        let write = WriteId::of(&request);
        let dialled = codec::dial(request.into_inner(), feature_code, domains);
        let (status, change) = dialled.map_err(Status::invalid_argument)?;
        let position = self.change(change, write).await?.into_inner().position;
        Ok(Response::new(DialResponse { status: status.name().to_owned(), position }))
    }

    async fn history(&self, request: Request<HistoryRequest>) -> Result<Response<HistoryResponse>, Status> {
        self.read_history(request.into_inner()).await.map(Response::new)
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<PresentityState>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        if request.get_ref().consistent {
            self.catch_up(group).await?;
        }
        let state = self.read(group, move |driver, _| driver.agent.presentity(&key)).await?;
        Ok(Response::new(codec::state(state)))
    }

    async fn watchers(
        &self,
        request: Request<WatchersRequest>,
    ) -> Result<Response<WatchersResponse>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        let followed = key.clone();
        let followers = self.ask(group, move |driver| driver.followers.of(&followed)).await?;
        let watchers = match request.get_ref().followers_only {
            true => Vec::new(),
            false => self.read(group, move |driver, now| driver.agent.watchers(&key, now)).await?,
        };
        let Api { directory, system, .. } = self.api()?;
        let (directory, me) = (directory.borrow().clone(), system.node());
        let watchers = watchers.into_iter().map(|watcher| codec::watcher(watcher, &directory));
        let followers = followers.into_iter().map(|program| codec::follower(program, me, &directory));
        Ok(Response::new(WatchersResponse { watchers: watchers.collect(), followers: followers.collect() }))
    }

    async fn sources(&self, request: Request<SourcesRequest>) -> Result<Response<SourcesResponse>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        let sources = self.read(group, move |driver, now| driver.agent.sources(&key, now)).await?;
        let sources = sources.into_iter().map(codec::live_source).collect();
        Ok(Response::new(SourcesResponse { sources }))
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> Result<Response<Document>, Status> {
        let GetDocumentRequest { presentity, name } = request.into_inner();
        let (fact, owner, group) = self.fact(&presentity, &name).await?;
        // The client may just have changed it at another manager.
        self.catch_up(group).await?;
        let (document, position) = self.document(group, owner.main, fact).await?;
        Ok(Response::new(Document { document, position: position.to_string() }))
    }

    /// Each group has the documents of a domain, because its agent sees no other group. The position is that of one group.
    async fn set_document(&self, request: Request<SetDocumentRequest>) -> Result<Response<Document>, Status> {
        let (api, write) = (self.api()?, WriteId::of(&request));
        let SetDocumentRequest { presentity, name, document, replaces } = request.into_inner();
        let (fact, Owner { main: key, addresses, .. }, own) = self.fact(&presentity, &name).await?;
        let document = fact.check(document, &facts::Owner { key: &key, addresses: &addresses });
        let document = document.map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let replaces = codec::position(&replaces).map_err(Status::invalid_argument)?.unwrap_or_default();

        let change = SetDocument {
            key: key.clone(),
            fact,
            document: document.clone(),
            replaces,
            write: api.write(write, own),
        };
        let position = done(self.set_stored(own, change).await?)?;
        // The same document again keeps its position, by which the client names it.
        let stored = self.document(own, key.clone(), fact).await?;
        let position = if !document.is_empty() && stored.0 == document { stored.1 } else { position };
        for &group in api.drivers.keys().filter(|group| key.is_domain() && **group != own) {
            let copied = self.change_document(group, &key, fact, write, |_, _| Ok(document.clone())).await;
            copied.map_err(|_| {
                Status::deadline_exceeded(
                    "the document is stored for a part of the domain only; send it again",
                )
            })?;
        }
        Ok(Response::new(Document { document, position: position.to_string() }))
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> Result<Response<Explanation>, Status> {
        let is_owner = request.metadata().get("vedette-reader").is_some_and(|reader| reader == "owner");
        let ExplainRequest { watcher, presentity, event } = request.into_inner();
        let event = if event.is_empty() { package::PRESENCE } else { &event };
        let package = package::find(event).filter(|package| !package.is_private).ok_or_else(|| {
            Status::invalid_argument(format!("{event:?} has no watchers besides the presentity itself"))
        })?;
        // A watcher may belong to a domain that is not served here.
        let watcher =
            PresentityKey::read(&watcher).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let watcher = self.resolve(watcher).await?.main;
        let (presentity, group) = self.key(&presentity).await?;
        let explained = self
            .read(group, move |driver, now| {
                driver.agent.explain(&watcher, &presentity, package, is_owner, now)
            })
            .await?;
        let directory = self.api()?.directory.borrow().clone();
        Ok(Response::new(codec::explanation(explained, &directory)))
    }

    async fn log_in(&self, request: Request<LogInRequest>) -> Result<Response<LogInResponse>, Status> {
        self.begin_session(request.into_inner()).await.map(Response::new)
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        let WatchRequest { after, program, .. } = request.into_inner();
        let seen = codec::position(&after).map_err(Status::invalid_argument)?;
        let program = codec::program(program).map_err(Status::invalid_argument)?;
        let followed = self.read(group, move |driver, _| driver.follow(&key, program)).await?;
        let states = followed.map_err(|_| {
            Status::resource_exhausted(
                "the limit of following programs is reached at this manager (`limits.followers`)",
            )
        })?;
        let is_news = move |state: &api::PresentityState| seen.is_none_or(|seen| state.is_news_after(seen));
        let states = WatchStream::new(states).filter(move |state| future::ready(is_news(state)));
        Ok(Response::new(Box::pin(states.map(|state| Ok(codec::state(state))))))
    }
}

#[tonic::async_trait]
impl CallPolicy for ApiLink {
    async fn decide(&self, request: Request<DecideRequest>) -> Result<Response<CallDecision>, Status> {
        let DecideRequest { called, caller } = request.into_inner();
        let (called, group) = self.key(&called).await?;
        let domain = called.domain().to_owned();
        match self.submit(group, |agent, ticket, now| agent.decide_call(ticket, called, caller, now)).await? {
            ApiReply::Decided(decision) => Ok(Response::new(codec::call_decision(decision, &domain))),
            reply => Err(failure(reply)),
        }
    }
}

#[tonic::async_trait]
impl Admin for ApiLink {
    type BackupStream = BoxStream<'static, Result<BackupPiece, Status>>;

    /// A read in the log of each group first ensures that this manager has applied every acknowledged change.
    async fn backup(&self, _: Request<BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        let api = self.api()?;
        let reached = try_join_all(
            api.groups
                .iter()
                .map(async |group| Ok::<_, Status>((group.id(), self.catch_up(group.id()).await?.entry()))),
        );
        let reached: BTreeMap<_, _> = reached.await?.into_iter().collect();
        let pieces = api.backups.begin(reached, env!("CARGO_PKG_VERSION").to_owned());
        let pieces = pieces.map_err(|busy| Status::resource_exhausted(busy.to_string()))?;
        let pieces = ReceiverStream::new(pieces).map(|data| Ok(BackupPiece { data }));
        Ok(Response::new(Box::pin(pieces)))
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<NodeStatus>, Status> {
        let api = self.api()?;
        let mut groups = vec![codec::group(&api.system, Counts::default())];
        for group in &api.groups {
            let counts = self.ask(group.id(), |driver| driver.agent.counts()).await?;
            groups.push(codec::group(group, counts));
        }
        let directory = api.directory.borrow().clone();
        let members = directory.members.iter().map(|(node, member)| codec::member(*node, member));
        let diverged = api.demux.diverged(&directory.members).into_iter();
        Ok(Response::new(NodeStatus {
            node: api.system.node().0,
            name: api.name.clone(),
            uptime: self.started.elapsed().as_secs(),
            groups,
            members: members.collect(),
            cluster: directory.cluster.0,
            level: directory.level,
            directory: directory.version,
            diverged: diverged.map(|[one, other]| Diverged { one: one.0, other: other.0 }).collect(),
        }))
    }

    async fn members(&self, _: Request<MembersRequest>) -> Result<Response<MembersStatus>, Status> {
        Ok(Response::new(codec::members(self.api()?.members.status().await)))
    }

    async fn change_member(
        &self,
        request: Request<ChangeMemberRequest>,
    ) -> Result<Response<MembersStatus>, Status> {
        let members = &self.api()?.members;
        let action = codec::member_action(request.get_ref().change())
            .ok_or_else(|| Status::invalid_argument("the action for the member is missing or unknown"))?;
        members.change(&request.get_ref().name, action).await.map_err(|reason| match reason {
            NotChanged::Unknown { .. } => Status::not_found(reason.to_string()),
            NotChanged::Overtaken | NotChanged::NotCommitted => Status::unavailable(reason.to_string()),
            _ => Status::failed_precondition(reason.to_string()),
        })?;
        Ok(Response::new(codec::members(members.status().await)))
    }

    async fn upgrade(&self, _: Request<UpgradeRequest>) -> Result<Response<UpgradeStatus>, Status> {
        Ok(Response::new(codec::upgrade(self.api()?.upgrade.status().await)))
    }

    async fn finish_upgrade(
        &self,
        _: Request<FinishUpgradeRequest>,
    ) -> Result<Response<UpgradeStatus>, Status> {
        let upgrade = &self.api()?.upgrade;
        upgrade.finish().await.map_err(|reason| match reason {
            NotRaised::Prevented { .. } => Status::failed_precondition(reason.to_string()),
            NotRaised::Overtaken | NotRaised::NotCommitted => Status::unavailable(reason.to_string()),
        })?;
        Ok(Response::new(codec::upgrade(upgrade.status().await)))
    }
}
