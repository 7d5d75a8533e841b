//! The gRPC API: presence for the HTTP role, and administration for operators.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::{Backups, Clocks, Group, Members, Splits, Upgrade};
use facts::Fact;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, future};
use placement::{Directory, GroupId, PresentityKey, Slot, SlotTable};
use presence::package;
use presence::position::Position;
use presence::repeat::RepeatKey;
use presence::time::Timestamp;
use presence_agent::api::{
    self, ApiReply, ApiRequest, Cause, Owner, RosterState, SetDocument, SetSource, Write,
};
use presence_agent::shard::CommandRefusal;
use proto::v1::call_policy_server::CallPolicy;
use proto::v1::presence_server::Presence;
use proto::v1::{
    AuditEntry, CallDecision, ConnectorRights, DecideRequest, DialRequest, DialResponse, Document,
    ExplainRequest, Explanation, GetDocumentRequest, GetRequest, HistoryRequest, HistoryResponse,
    LogInRequest, LogInResponse, PresentityState, PublishRequest, PublishResponse, RemoveRequest,
    SetDocumentRequest, SourcesRequest, SourcesResponse, WatchRequest, WatchersRequest, WatchersResponse,
};
use sip::Secret;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Response, Status};

use crate::compat::known_connectors::KnownConnectors;
use crate::compat::known_pbxs::KnownPbxs;
use crate::config::LinkLimits;
use crate::groups::boards::Boards;
use crate::groups::demux::Demux;
use crate::groups::driver::Input;
use crate::health::backups::BackupHealth;
use crate::history::reader::RecordReader;
use crate::links::billing::AuthLink;
use crate::links::dispatchers::Links;
use crate::services::codec;

/// Passes a request to the agent of a group. Evaluates to the content of the expected reply; any other reply is returned as an error.
macro_rules! call {
    ($link:expr, $group:expr, $request:expr, $reply:ident($($field:ident),+)) => {
        match $link.call($group, $request).await? {
            presence_agent::api::ApiReply::$reply($($field),+) => ($($field),+),
            other => return Err($crate::services::presence::failure(other)),
        }
    };
}
pub(crate) use call;

/// How often a change of a document is tried while others change it too.
pub const ATTEMPTS: usize = 5;
/// Below the deadline of a write.
const SPLIT_WAIT: Duration = Duration::from_secs(3);

/// Clones share their state. Before the manager is a member of a cluster, every call is answered UNAVAILABLE.
#[derive(Clone)]
pub struct ApiLink {
    api: Arc<OnceLock<Api>>,
    pub started: Instant,
    pub vitals: crate::health::vitals::Vitals,
    /// Cancelled when this standby must found the next cluster.
    pub promoted: CancellationToken,
}

/// The parts of a member that answer API calls.
pub struct Api {
    pub name: String,
    pub directory: watch::Receiver<Arc<Directory>>,
    pub system: Group,
    pub upgrade: Upgrade,
    pub clocks: Clocks,
    pub backups: Backups,
    pub backup_health: BackupHealth,
    pub members: Members,
    /// `None` until the group of the roster has started.
    pub roster: watch::Receiver<Option<RosterState>>,
    /// Whether the roster has the accounts of phones.
    pub has_accounts: bool,
    /// `None` without billing and without an accounts file.
    pub auth: Option<AuthLink>,
    /// The client for OpenID providers; `None` if this system trusts no CA.
    pub issuers: Option<connectors::guard::Client>,
    pub boards: Boards,
    /// Limits the imports of people at a time.
    pub imports: Arc<Semaphore>,
    pub limits: LinkLimits,
    pub feature_code: String,
    pub demux: Demux,
    pub links: Links,
    pub splits: Splits,
    pub steps_left: watch::Receiver<usize>,
    /// `None` if no record is kept, or if it could not be opened.
    pub record: Option<RecordReader>,
    /// Whether `history.keep_days` is not 0.
    pub keeps_record: bool,
    pub connectors: KnownConnectors,
    pub pbxs: KnownPbxs,
    /// Encrypts the credentials that the cookie of a session carries.
    pub session_key: Secret,
    pub work: watch::Receiver<Vec<proto::v1::Work>>,
}

/// The repeat key of a write, and its deadline in the log time of the system group, and who writes. The HTTP role sends them as metadata.
#[derive(Clone, Debug)]
pub struct WriteId {
    repeat_key: Option<RepeatKey>,
    deadline: Option<u64>,
    actor: Option<Arc<AuditEntry>>,
}

impl WriteId {
    pub fn of<T>(request: &Request<T>) -> WriteId {
        let text = |name| request.metadata().get(name).and_then(|value| value.to_str().ok());
        let key = text("vedette-repeat-key").and_then(|key| u128::from_str_radix(key, 16).ok());
        WriteId {
            repeat_key: key.map(|key| RepeatKey(key.to_be_bytes())),
            deadline: text("vedette-deadline").and_then(|deadline| deadline.parse().ok()),
            actor: proto::actor_of(request).map(Arc::new),
        }
    }

    /// Lets the administrators of the writer's tenant read the audit entry of something that has no domain.
    pub fn for_tenant(mut self, rights: Option<&ConnectorRights>) -> WriteId {
        if let Some((actor, domain)) =
            self.actor.as_mut().zip(rights.and_then(|rights| rights.domains.first()))
        {
            Arc::make_mut(actor).domain.clone_from(domain);
        }
        self
    }

    /// Returns the time until the deadline; none if the write has no deadline.
    pub fn time_left(&self, api: &Api) -> Duration {
        Duration::from_millis(self.deadline.unwrap_or_default().saturating_sub(api.system.now().log))
    }

    /// Returns the id of the part of this write that concerns one of several addresses.
    pub fn part(&self, address: &PresentityKey) -> WriteId {
        let mixed = |key: RepeatKey| {
            u128::from_be_bytes(key.0) ^ u128::from(placement::hash(address.as_str().as_bytes()))
        };
        WriteId { repeat_key: self.repeat_key.map(|key| RepeatKey(mixed(key).to_be_bytes())), ..self.clone() }
    }
}

/// The driver of the group converts the deadline to its own log time.
impl From<WriteId> for Write {
    fn from(WriteId { repeat_key, deadline, actor }: WriteId) -> Write {
        Write { repeat_key, actor, deadline: deadline.map(Timestamp) }
    }
}

impl ApiLink {
    pub fn new() -> ApiLink {
        ApiLink {
            api: Arc::default(),
            started: Instant::now(),
            promoted: CancellationToken::new(),
            vitals: Default::default(),
        }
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

    /// Passes a request to the agent of a group and waits for its reply. A request about a presentity follows it after a split.
    pub(crate) async fn call(&self, mut group: GroupId, request: ApiRequest) -> Result<ApiReply, Status> {
        let Some(key) = request.presentity() else { return self.call_at(group, request).await };
        loop {
            let reply = self.call_at(group, request.clone()).await?;
            let has_moved = |slots: &SlotTable| slots.group_of(Slot::of(key)) != group;
            if reply != ApiReply::Refused(CommandRefusal::Moved)
                || !self.api()?.learns_of_split(has_moved).await
            {
                return Ok(reply);
            }
            group = self.api()?.demux.group_of(key);
            // The caller may have caught up with the former group.
            done(self.call_at(group, ApiRequest::CatchUp).await?)?;
        }
    }

    async fn call_at(&self, group: GroupId, request: ApiRequest) -> Result<ApiReply, Status> {
        let (api, (reply, answer)) = (self.api()?, oneshot::channel());
        let is_write = request.is_write();
        api.send(group, Input::Api(request, reply)).await?;
        // The driver may have proposed the write before it ended.
        Ok(answer.await.unwrap_or(if is_write {
            ApiReply::Unknown
        } else {
            ApiReply::Unavailable(Cause::NotServing)
        }))
    }

    /// Asks the driver of a group for what its agent does not have.
    pub(crate) async fn ask<T>(
        &self,
        group: GroupId,
        input: impl FnOnce(oneshot::Sender<T>) -> Input,
    ) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        self.api()?.send(group, input(reply)).await?;
        answer.await.map_err(|_| failure(ApiReply::Unavailable(Cause::NotServing)))
    }

    /// Waits until all changes committed before are applied at this manager. Returns the position in the log.
    pub(crate) async fn catch_up(&self, group: GroupId) -> Result<Position, Status> {
        done(self.call(group, ApiRequest::CatchUp).await?)
    }

    /// Returns a stored document and its position.
    pub(crate) async fn document(
        &self,
        group: GroupId,
        key: PresentityKey,
        fact: Fact,
    ) -> Result<(Bytes, Position), Status> {
        Ok(call!(self, group, ApiRequest::Document(key, fact), Document(document, position)))
    }

    pub(crate) async fn key(&self, presentity: &str) -> Result<(PresentityKey, GroupId), Status> {
        let key = codec::presentity(presentity, &self.api()?.domains()?).map_err(Status::invalid_argument)?;
        self.kept(key).await
    }

    /// Returns the key and group that hold the state of a presentity. Level 1 stored a name like `jörg`
    /// under another key, where its state stays until it is moved (`presence_agent::shard`).
    pub(crate) async fn kept(&self, key: PresentityKey) -> Result<(PresentityKey, GroupId), Status> {
        let demux = &self.api()?.demux;
        for typed in key.as_typed() {
            let (group, key) = (demux.group_of(&typed), typed.clone());
            if call!(self, group, ApiRequest::HasState(key), HasState(has_state)) {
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
            return Ok(Owner {
                main: address,
                addresses: Vec::new(),
                is_account: false,
                is_denied: false,
                is_blocked: false,
            });
        }
        // Any group can ask billing, and the owner may be in a group that serves.
        let api = self.api()?;
        let own = api.demux.group_of(&address);
        let group = if api.demux.is_lost(own) { api.home() } else { own };
        let owner = call!(self, group, ApiRequest::Resolve(address), Resolved(owner));
        match group != own && api.demux.is_lost(api.demux.group_of(&owner.main)) {
            true => Err(failure(ApiReply::Unavailable(Cause::NoLeader))),
            false => Ok(owner),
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
            let (stored, replaces) = self.document(group, key.clone(), fact).await?;
            let document = change(&stored, replaces)?;
            let write = write.clone().into();
            let request = SetDocument { key: key.clone(), fact, document: document.clone(), replaces, write };
            match self.call(group, ApiRequest::SetDocument(request)).await? {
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
            self.resolve(codec::owner(owner, &api.domains()?).map_err(Status::invalid_argument)?).await?;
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
        (request.presentity, request.write) = (key, write.into());
        let reply = self.call(group, ApiRequest::SetSource(request)).await?;
        done(reply).map(|position| Response::new(PublishResponse { position: position.to_string() }))
    }
}

impl Api {
    /// Returns the groups, and whether these are all. During a split it waits for the new group, which may serve before it is known here.
    pub async fn all_groups(&self) -> (Vec<GroupId>, bool) {
        let expected = {
            let directory = self.directory.borrow();
            let split = directory.splitting.as_ref().filter(|split| !self.demux.is_lost(split.parent));
            directory
                .slots
                .groups()
                .into_iter()
                .chain(split.map(|split| split.child))
                .collect::<BTreeSet<_>>()
        };
        let is_complete = self.learns_of_split(|slots| slots.groups().is_superset(&expected)).await;
        (self.demux.ids(), is_complete)
    }

    /// Returns whether the table of slots shows a split, after a wait if needed: only the holders of a group know of its split before the end.
    pub async fn learns_of_split(&self, shows_it: impl Fn(&SlotTable) -> bool) -> bool {
        let mut routes = self.demux.routes();
        tokio::time::timeout(SPLIT_WAIT, routes.wait_for(|routes| shows_it(&routes.slots))).await.is_ok()
    }

    async fn send(&self, group: GroupId, input: Input) -> Result<(), Status> {
        let stopped = || failure(ApiReply::Unavailable(Cause::NotServing));
        self.demux
            .destination(group, &input)
            .ok_or_else(stopped)?
            .inputs
            .send(input)
            .await
            .map_err(|_| stopped())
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
        ApiReply::Refused(passing @ (CommandRefusal::Late | CommandRefusal::Moved)) => {
            Status::unavailable(format!("{passing}; retry"))
        }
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
            let hint = "finish the upgrade with `vedette ctl upgrade finish`";
            with_cause(codec::refused(Code::FailedPrecondition, error, hint), "level")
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
        let change = codec::set_source(request.into_inner(), &self.api()?.domains()?);
        self.change(change.map_err(Status::invalid_argument)?, write).await
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> Result<Response<PublishResponse>, Status> {
        let write = WriteId::of(&request);
        let change = codec::remove_source(request.into_inner(), &self.api()?.domains()?);
        self.change(change.map_err(Status::invalid_argument)?, write).await
    }

    async fn dial(&self, request: Request<DialRequest>) -> Result<Response<DialResponse>, Status> {
        let (domains, feature_code) = (&self.api()?.domains()?, &self.api()?.feature_code);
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
        let state = call!(self, group, ApiRequest::State(key), State(state));
        Ok(Response::new(codec::state(state)))
    }

    async fn watchers(
        &self,
        request: Request<WatchersRequest>,
    ) -> Result<Response<WatchersResponse>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        let followed = key.clone();
        let followers = self.ask(group, |reply| Input::Followers(followed, reply)).await?;
        let watchers = match request.get_ref().followers_only {
            true => Vec::new(),
            false => call!(self, group, ApiRequest::Watchers(key), Watchers(watchers)),
        };
        let Api { directory, system, .. } = self.api()?;
        let (directory, me) = (directory.borrow().clone(), system.node());
        let watchers = watchers.into_iter().map(|watcher| codec::watcher(watcher, &directory));
        let followers = followers.into_iter().map(|program| codec::follower(program, me, &directory));
        Ok(Response::new(WatchersResponse { watchers: watchers.collect(), followers: followers.collect() }))
    }

    async fn sources(&self, request: Request<SourcesRequest>) -> Result<Response<SourcesResponse>, Status> {
        let (key, group) = self.key(&request.get_ref().presentity).await?;
        let sources = call!(self, group, ApiRequest::Sources(key), Sources(sources));
        let sources = sources.into_iter().map(codec::live_source).collect();
        Ok(Response::new(SourcesResponse { sources }))
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> Result<Response<Document>, Status> {
        let GetDocumentRequest { presentity, name } = request.into_inner();
        let api = self.api()?;
        let stored = async {
            let (fact, owner, group) = self.fact(&presentity, &name).await?;
            // The client may just have changed it at another manager.
            self.catch_up(group).await?;
            Ok::<_, Status>((self.document(group, owner.main.clone(), fact).await?, owner.main))
        };
        let is_list = Fact::of_public(&name).is_ok_and(|fact| fact == Fact::List);
        let ((mut document, position), owner) = match stored.await {
            // Pages ask this about each person, and every group knows the addresses of all stored lists.
            Err(error) if is_list && api.demux.is_of_lost_group(&error) => {
                let owner = codec::owner(&presentity, &api.domains()?).map_err(Status::invalid_argument)?;
                let is_stored = self.stored_lists().await?.contains(&owner);
                (!is_stored).then(|| (Default::default(), owner)).ok_or(error)?
            }
            stored => stored?,
        };
        if is_list && document.is_empty() {
            document = api.list_of_roster(&owner)?;
        }
        Ok(Response::new(Document { document, position: position.to_string() }))
    }

    /// The position of a domain's document is that of its original; see [`crate::compat::domain_copies`].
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
            write: write.clone().into(),
        };
        let position = done(self.call(own, ApiRequest::SetDocument(change)).await?)?;
        // The same document again keeps its position, by which the client names it.
        let stored = self.document(own, key.clone(), fact).await.unwrap_or_default();
        let mut position = if !document.is_empty() && stored.0 == document { stored.1 } else { position };
        if key.is_domain() && api.demux.ids().len() > 1 {
            let write = WriteId { actor: None, ..write };
            let spread = crate::compat::domain_copies::spread(self, own, &key, fact, &document, write).await;
            let moved = spread.map_err(|_| {
                Status::deadline_exceeded(
                    "the document does not apply to the whole domain yet; send it again",
                )
            })?;
            position = moved.unwrap_or(position);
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
        let mut explained = call!(
            self,
            group,
            ApiRequest::Explain { watcher, presentity, package, is_owner },
            Explained(explained)
        );
        let api = self.api()?;
        // A list is in the group of its own address.
        for list in
            explained.subscriptions.iter_mut().filter(|one| one.is_list && one.owner == api.system.node())
        {
            let group = api.demux.slots().group_of(list.id.slot());
            if let Ok(ApiReply::LastNotify(result)) = self.call(group, ApiRequest::LastNotify(list.id)).await
            {
                list.last_notify = result;
            }
        }
        let directory = api.directory.borrow().clone();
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
        let followed = self.ask(group, |reply| Input::Follow(key, program, reply)).await?;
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
        let decision = call!(self, group, ApiRequest::Decide { called, caller }, Decided(decision));
        Ok(Response::new(codec::call_decision(decision, &domain)))
    }
}
