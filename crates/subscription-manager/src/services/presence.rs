//! The gRPC services `Presence` and `CallPolicy`: states, sources and stored documents.

use call_rules::{BadRules, CallRules};
use document_kinds::DocumentKind;
use placement::{GroupId, NodeId, PresentityKey};
use presence::package;
use presence_agent::api::{AddressUser, ApiReply, ApiRequest, SetDocument, SetSource, Write};
use proto::v1::{
    CallDecision, DecideRequest, DialRequest, DialResponse, Document, ExplainRequest, Explanation,
    GetDocumentRequest, GetRequest, HistoryRequest, HistoryResponse, LogInRequest, LogInResponse,
    PresentityState, PublishRequest, PublishResponse, RemoveRequest, SetDocumentRequest, SourcesRequest,
    SourcesResponse, SubscriptionsRequest, SubscriptionsResponse, WatchRequest, WatchersRequest,
    WatchersResponse,
};
use rpc::v1::call_policy_server::CallPolicy;
use rpc::v1::presence_server::Presence;
use rpc::{ReplyStream, RpcResult};
use tonic::{Request, Response, Status};

use crate::call;
use crate::groups::addresses;
use crate::groups::api_link::{ApiLink, MemberApi, done};
use crate::groups::documents;
use crate::services::boards;
use crate::services::codec;
use crate::services::history::HistoryService;
use crate::services::readers::ReadersService;
use crate::services::writes::{admitted, checked_write};

#[derive(Clone)]
pub struct PresenceService {
    pub(super) link: ApiLink,
    pub(super) feature_code: String,
    pub(super) history: HistoryService,
    pub(super) readers: ReadersService,
}

impl Presence for PresenceService {
    async fn publish(&self, request: Request<PublishRequest>) -> RpcResult<PublishResponse> {
        let write = checked_write(&self.link, &request)?;
        let change = codec::set_source(request.into_inner(), write, &self.link.api()?.domains()?);
        self.change(change.map_err(rpc::invalid)?).await
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> RpcResult<PublishResponse> {
        let write = checked_write(&self.link, &request)?;
        let change = codec::remove_source(request.into_inner(), write, &self.link.api()?.domains()?);
        self.change(change.map_err(rpc::invalid)?).await
    }

    async fn dial(&self, request: Request<DialRequest>) -> RpcResult<DialResponse> {
        let domains = &self.link.api()?.domains()?;
        let write = checked_write(&self.link, &request)?;
        let dialled = codec::dial(request.into_inner(), write, &self.feature_code, domains);
        let (status, change) = dialled.map_err(rpc::invalid)?;
        let position = self.change(change).await?.into_inner().position;
        Ok(Response::new(DialResponse { status: status.name().to_owned(), position }))
    }

    async fn history(&self, request: Request<HistoryRequest>) -> RpcResult<HistoryResponse> {
        self.history.read(request.into_inner()).await.map(Response::new)
    }

    async fn get(&self, request: Request<GetRequest>) -> RpcResult<PresentityState> {
        let (key, group) = self.link.key(&request.get_ref().presentity).await?;
        if request.get_ref().consistent {
            self.link.catch_up(group).await?;
        }
        let state = call!(self.link, group, ApiRequest::State(key), State(state));
        Ok(Response::new(codec::state(state)))
    }

    async fn watchers(&self, request: Request<WatchersRequest>) -> RpcResult<WatchersResponse> {
        let (key, group) = self.link.key(&request.get_ref().presentity).await?;
        let followers = self.link.api()?.boards.programs_of(&key);
        let watchers = match request.get_ref().followers_only {
            true => Vec::new(),
            false => call!(self.link, group, ApiRequest::Watchers(key), Watchers(watchers)),
        };
        let MemberApi { topology, system, .. } = self.link.api()?;
        let topology = topology.borrow().clone();
        let me = system.node();
        let watchers = watchers.into_iter().map(|watcher| codec::watcher(watcher, &topology));
        let followers = followers.into_iter().map(|program| codec::watching_program(program, me, &topology));
        Ok(Response::new(WatchersResponse { watchers: watchers.collect(), followers: followers.collect() }))
    }

    async fn subscriptions(
        &self,
        request: Request<SubscriptionsRequest>,
    ) -> RpcResult<SubscriptionsResponse> {
        let (user, _) = self.link.key(&request.get_ref().user).await?;
        let api = self.link.api()?;
        let mut found = SubscriptionsResponse::default();
        // A subscription is in the group of its presentity.
        for group in api.demux.ids() {
            match self.link.call_own(group, ApiRequest::Subscriptions(user.clone())).await {
                Some(ApiReply::Subscriptions(of_group)) => found.subscriptions.extend(of_group),
                _ => found.missing_groups.push(group.0),
            }
        }
        let topology = api.topology.borrow().clone();
        for subscription in &mut found.subscriptions {
            subscription.owner_name = topology.name_of(NodeId(subscription.owner));
        }
        Ok(Response::new(found))
    }

    async fn sources(&self, request: Request<SourcesRequest>) -> RpcResult<SourcesResponse> {
        let (key, group) = self.link.key(&request.get_ref().presentity).await?;
        if request.get_ref().consistent {
            self.link.catch_up(group).await?;
        }
        let sources = call!(self.link, group, ApiRequest::Sources(key), Sources(sources));
        let sources = sources.into_iter().map(codec::live_source).collect();
        Ok(Response::new(SourcesResponse { sources }))
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> RpcResult<Document> {
        let GetDocumentRequest { presentity, name } = request.into_inner();
        let api = self.link.api()?;
        let stored = async {
            let (kind, owner, group) = self.kind(&presentity, &name).await?;
            // The client may just have changed it at another manager.
            self.link.catch_up(group).await?;
            Ok::<_, Status>((self.link.document(group, owner.main.clone(), kind).await?, owner.main))
        };
        let is_list = DocumentKind::of_public(&name).is_ok_and(|kind| kind == DocumentKind::List);
        let ((mut document, position), owner) = match stored.await {
            // Pages ask this about each person, and the lost group may have reported its lists before.
            Err(error) if is_list && api.demux.is_of_lost_group(&error) => {
                let owner = addresses::owner(&presentity, &api.domains()?).map_err(rpc::invalid)?;
                let is_stored = self.link.catalogue().all_lists().await?.contains(&owner);
                (!is_stored).then(|| (Default::default(), owner)).ok_or(error)?
            }
            stored => stored?,
        };
        if is_list && document.is_empty() {
            document = api.list_of_catalogue(&owner)?;
        }
        Ok(Response::new(Document { document, position: position.to_string() }))
    }

    async fn set_document(&self, request: Request<SetDocumentRequest>) -> RpcResult<Document> {
        let store = |write| self.store_document(request.get_ref().clone(), write);
        let address = PresentityKey::read(&request.get_ref().presentity).ok();
        admitted(&self.link, checked_write(&self.link, &request)?, address.as_ref(), store).await
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> RpcResult<Explanation> {
        let is_owner = request.metadata().get("vedette-reader").is_some_and(|reader| reader == "owner");
        let ExplainRequest { watcher, presentity, event } = request.into_inner();
        let event = if event.is_empty() { package::PRESENCE } else { &event };
        let package = package::find(event).filter(|package| !package.is_private).ok_or_else(|| {
            Status::invalid_argument(format!("{event:?} has no watchers besides the presentity itself"))
        })?;
        // A watcher may belong to a domain that is not served here.
        let watcher = PresentityKey::read(&watcher).map_err(|bad| rpc::invalid(bad.reason()))?;
        let watcher = self.link.resolve(watcher).await?.main;
        let (presentity, group) = self.link.key(&presentity).await?;
        let mut explained = call!(
            self.link,
            group,
            ApiRequest::Explain { watcher, presentity, package, is_owner },
            Explained(explained)
        );
        let api = self.link.api()?;
        // A list is in the group of its own address.
        for list in
            explained.subscriptions.iter_mut().filter(|one| one.is_list && one.owner == api.system.node())
        {
            let group = api.demux.slots().group_of(list.id.slot());
            if let Ok(ApiReply::LastNotify(result)) =
                self.link.call(group, ApiRequest::LastNotify(list.id)).await
            {
                list.last_notify = result;
            }
        }
        let topology = api.topology.borrow().clone();
        Ok(Response::new(codec::explanation(explained, &topology)))
    }

    async fn log_in(&self, request: Request<LogInRequest>) -> RpcResult<LogInResponse> {
        self.readers.begin_session(request.into_inner()).await.map(Response::new)
    }

    async fn watch(&self, request: Request<WatchRequest>) -> RpcResult<ReplyStream<PresentityState>> {
        boards::watch(&self.link, request.into_inner()).await.map(Response::new)
    }
}

impl CallPolicy for PresenceService {
    async fn decide(&self, request: Request<DecideRequest>) -> RpcResult<CallDecision> {
        let is_trial = request.metadata().contains_key("vedette-trial");
        let DecideRequest { called, caller } = request.into_inner();
        let (called, group) = self.link.key(&called).await?;
        let domain = called.domain().to_owned();
        if !is_trial {
            self.link.ruled_domains().asking.add(&domain);
        }
        let user = called.clone();
        let (decision, sources) = tokio::try_join!(
            async { Ok(call!(self.link, group, ApiRequest::Decide { called, caller }, Decided(decision))) },
            async { Ok::<_, Status>(call!(self.link, group, ApiRequest::Sources(user), Sources(sources))) },
        )?;
        Ok(Response::new(codec::call_decision(decision, &sources, &domain)))
    }
}

impl PresenceService {
    async fn change(&self, change: SetSource) -> RpcResult<PublishResponse> {
        let change = &change;
        let store = |write| async move {
            let (presentity, group) = self.link.kept(change.presentity.clone()).await?;
            let request = ApiRequest::SetSource(SetSource { presentity, write, ..change.clone() });
            done(self.link.call(group, request).await?)
        };
        let position = admitted(&self.link, change.write.clone(), Some(&change.presentity), store).await?;
        Ok(Response::new(PublishResponse { position: position.to_string() }))
    }

    async fn store_document(&self, request: SetDocumentRequest, write: Write) -> RpcResult<Document> {
        let SetDocumentRequest { presentity, name, document, replaces } = request;
        let (kind, AddressUser { main: key, addresses, .. }, own) = self.kind(&presentity, &name).await?;
        let document =
            kind.check(document, &document_kinds::DocumentSubject { key: &key, addresses: &addresses });
        let mut document = document.map_err(|bad| rpc::invalid(bad.reason()))?;
        if kind == DocumentKind::CallRules
            && let Ok(rules) = CallRules::parse(&document)
        {
            document = rules.saved().to_json().into();
            // With the added field the rules may be too large to be written again.
            if document.len() > CallRules::MAX_BYTES {
                return Err(Status::invalid_argument(BadRules::TooLarge(document.len()).to_string()));
            }
        }
        let replaces = codec::position(&replaces).map_err(rpc::invalid)?.unwrap_or_default();

        let change = SetDocument { key: key.clone(), kind, document: document.clone(), replaces, write };
        let position = done(documents::store(&self.link, own, change).await?)?;
        // The same document again keeps its position, by which the client names it.
        let stored = self.link.document(own, key.clone(), kind).await.unwrap_or_default();
        let position = if !document.is_empty() && stored.0 == document { stored.1 } else { position };
        Ok(Response::new(Document { document, position: position.to_string() }))
    }

    /// Returns the kind of document that a client names, its owner, and the group of the owner.
    async fn kind(&self, owner: &str, name: &str) -> Result<(DocumentKind, AddressUser, GroupId), Status> {
        let api = self.link.api()?;
        let owner =
            self.link.resolve(addresses::owner(owner, &api.domains()?).map_err(rpc::invalid)?).await?;
        let kind = DocumentKind::of_public(name).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let group = documents::group_of(api, &owner.main, kind);
        Ok((kind, owner, group))
    }
}
