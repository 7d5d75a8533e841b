//! Passes the requests of services and background tasks to the agents of the groups, and turns refusals into gRPC statuses.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Clocks, Group, Members};
use document_kinds::DocumentKind;
use presence_agent::api::{AddressUser, ApiReply, ApiRequest, CatalogueState, Cause, SetDocument, Write};
use reasons::ClauseCode;
use rpc::RefusalCause;

use placement::{GroupId, PresentityKey, Slot, SlotTable, Topology, timeouts};
use presence::position::Position;
use presence_agent::shard::CommandRefusal;
use tokio::sync::{oneshot, watch};
use tonic::{Code, Status};

use crate::call;
use crate::config::LinkLimits;
use crate::groups::addresses;
use crate::groups::documents;
use crate::groups::office::KnownPbxs;
use crate::groups::ruled_domains::{PbxRelation, RuledDomains};
use crate::history::reader::HistoryReader;
use crate::links::billing::AuthLink;
use crate::links::dispatchers::Links;
use crate::links::egress::Egress;
use crate::reload::ManagerLimits;
use crate::routing::boards::Boards;
use crate::routing::demux::Demux;
use crate::routing::input::DriverInput;

/// How often a change of a document is tried while others change it too.
pub const ATTEMPTS: usize = 5;
/// Below the deadline of a write.
const SPLIT_WAIT: Duration = timeouts::below(Duration::from_secs(3), timeouts::WRITE_DEADLINE);

/// Clones share their state. Before the manager is a member of a cluster, every call is answered UNAVAILABLE.
#[derive(Clone, Default)]
pub struct ApiLink(OnceJoined<Arc<MemberApi>>, RuledDomains);

/// A value that exists once the manager is a member of a cluster. Clones share the value.
pub struct OnceJoined<T>(Arc<OnceLock<T>>);

/// The parts of a member that several services or tasks use.
pub struct MemberApi {
    pub name: String,
    pub topology: watch::Receiver<Arc<Topology>>,
    pub system: Group,
    pub clocks: Clocks,
    pub members: Members,
    /// `None` until the group of the catalogue has started.
    pub catalogue: watch::Receiver<Option<CatalogueState>>,
    /// Whether the catalogue has the accounts of phones.
    pub has_accounts: bool,
    /// Whether the auth-adapters serve the demo accounts.
    pub has_demo_adapter: bool,
    /// `None` without billing and without an accounts file.
    pub auth: Option<AuthLink>,
    pub boards: Boards,
    pub limits: watch::Receiver<ManagerLimits>,
    pub demux: Demux,
    pub dispatchers: Links,
    pub egress: Egress,
    /// `None` if no history is kept, or if it could not be opened.
    pub history: Option<HistoryReader>,
    /// Whether `history.keep_days` is not 0.
    pub keeps_history: bool,
    pub pbxs: watch::Sender<KnownPbxs>,
    pub work: watch::Receiver<Vec<proto::v1::Work>>,
}

impl ApiLink {
    pub(crate) fn open(&self, api: Arc<MemberApi>) {
        self.0.set(api);
    }

    pub fn ruled_domains(&self) -> &RuledDomains {
        &self.1
    }

    pub fn api(&self) -> Result<&MemberApi, Status> {
        self.0.get().map(Arc::as_ref)
    }

    /// Passes a request to the agent of a group and waits for its reply. A request about a presentity follows it after a split.
    pub async fn call(&self, mut group: GroupId, request: ApiRequest) -> Result<ApiReply, Status> {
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
        let api = self.api()?;
        let (reply, answer) = oneshot::channel();
        let is_write = request.is_write();
        api.send(group, DriverInput::Api(request, reply)).await?;
        // The driver may have proposed the write before it ended.
        Ok(answer.await.unwrap_or(if is_write {
            ApiReply::Unknown
        } else {
            ApiReply::Unavailable(Cause::NotServing)
        }))
    }

    /// Passes a request to this manager's agent of a group, also while another manager gets the group's requests. Returns `None` if no
    /// such agent runs.
    pub(crate) async fn call_own(&self, group: GroupId, request: ApiRequest) -> Option<ApiReply> {
        let demux = &self.api().ok()?.demux;
        // The queue of a driver exists before the driver starts, and a request would wait there.
        demux.group(group)?;
        let (reply, answer) = oneshot::channel();
        demux.driver(group)?.inputs.send(DriverInput::Api(request, reply)).await.ok()?;
        answer.await.ok()
    }

    /// Asks the driver of a group for what its agent does not have.
    pub async fn ask<T>(
        &self,
        group: GroupId,
        input: impl FnOnce(oneshot::Sender<T>) -> DriverInput,
    ) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        self.api()?.send(group, input(reply)).await?;
        answer.await.map_err(|_| failure(ApiReply::Unavailable(Cause::NotServing)))
    }

    /// Waits until all changes committed before are applied at this manager. Returns the position in the log.
    pub async fn catch_up(&self, group: GroupId) -> Result<Position, Status> {
        done(self.call(group, ApiRequest::CatchUp).await?)
    }

    /// Returns a stored document and its position.
    pub async fn document(
        &self,
        group: GroupId,
        key: PresentityKey,
        kind: DocumentKind,
    ) -> Result<(Bytes, Position), Status> {
        let api = self.api()?;
        api.refuse_renumbering(&key)?;
        // After a split the agent would pass the read on to the group of the key, which may lag or have no majority.
        if !kind.is_copied(&key) && group == api.home() && documents::has_moved(api, &key, kind) {
            let catalogue = api.catalogue()?.tenancy.catalogue;
            let stored = catalogue.documents().get(&key, kind);
            return Ok(stored.map(|stored| (stored.document.clone(), stored.changed_at)).unwrap_or_default());
        }
        Ok(call!(self, group, ApiRequest::Document(key, kind), Document(document, position)))
    }

    pub async fn key(&self, presentity: &str) -> Result<(PresentityKey, GroupId), Status> {
        let key = addresses::presentity(presentity, &self.api()?.domains()?).map_err(rpc::invalid)?;
        let (main, group) = self.kept(key).await?;
        self.api()?.refuse_renumbering(&main)?;
        Ok((main, group))
    }

    /// Returns the key and group that hold the state of a presentity. Level 1 stored a name like `jörg`
    /// under another key, where its state stays until it is moved (`presence_agent::shard`).
    pub async fn kept(&self, key: PresentityKey) -> Result<(PresentityKey, GroupId), Status> {
        let demux = &self.api()?.demux;
        for typed in key.as_typed() {
            let group = demux.group_of(&typed);
            let key = typed.clone();
            if call!(self, group, ApiRequest::HasState(key), HasState(has_state)) {
                return Ok((typed, group));
            }
        }
        let AddressUser { main, .. } = self.resolve(key).await?;
        let group = demux.group_of(&main);
        Ok((main, group))
    }

    /// Returns the present user of an address. A domain resolves to itself.
    pub async fn resolve(&self, address: PresentityKey) -> Result<AddressUser, Status> {
        if address.is_domain() {
            return Ok(AddressUser {
                main: address,
                addresses: Vec::new(),
                is_account: false,
                is_denied: false,
                is_blocked: false,
            });
        }
        let demux = &self.api()?.demux;
        let is_lost = demux.is_lost(demux.group_of(&address));
        let resolved = self.resolve_anywhere(address).await?;
        if is_lost && demux.is_lost(demux.group_of(&resolved.main)) {
            return Err(failure(ApiReply::Unavailable(Cause::NoLeader)));
        }
        Ok(resolved)
    }

    /// Returns the present user of an address, also if the group of that user has no majority.
    pub async fn resolve_anywhere(&self, address: PresentityKey) -> Result<AddressUser, Status> {
        // Any group can ask billing, and the user may be in a group that serves.
        let api = self.api()?;
        let own = api.demux.group_of(&address);
        let group = if api.demux.is_lost(own) { api.home() } else { own };
        Ok(call!(self, group, ApiRequest::Resolve(address), Resolved(resolved)))
    }

    /// Changes a stored document. `change` makes the new one from the present one and its position, again if another change
    /// came between. Returns the position of the new one, and the new one.
    pub async fn change_document(
        &self,
        group: GroupId,
        key: &PresentityKey,
        kind: DocumentKind,
        write: Write,
        change: impl Fn(&Bytes, Position) -> Result<Bytes, Status>,
    ) -> Result<(Position, Bytes), Status> {
        for _ in 0..ATTEMPTS {
            self.catch_up(group).await?;
            let (stored, replaces) = self.document(group, key.clone(), kind).await?;
            let document = change(&stored, replaces)?;
            let write = write.clone();
            let request = SetDocument { key: key.clone(), kind, document: document.clone(), replaces, write };
            match documents::store(self, group, request).await? {
                ApiReply::Refused(CommandRefusal::DocumentChanged) => {}
                reply => return Ok((done(reply)?, document)),
            }
        }
        Err(Status::unavailable("other requests change this document at the same time; retry"))
    }
}

impl MemberApi {
    /// Returns the limits in force.
    pub fn limits(&self) -> LinkLimits {
        self.limits.borrow().links
    }

    pub fn pbx_of(&self, domain: &str) -> Option<PbxRelation> {
        self.pbxs.borrow().by_domain.get(domain).copied()
    }

    /// Returns the history on the disk, or why there is none.
    pub fn kept_history(&self) -> Result<&HistoryReader, Status> {
        self.history.as_ref().ok_or_else(|| match self.keeps_history {
            true => Status::unavailable("this manager cannot open its record; its log has the reason"),
            false => {
                let error = "this manager keeps no record: `history.keep_days` is 0".to_owned();
                rpc::refused(
                    Code::Unimplemented,
                    error,
                    "set it to a number of days, and restart the managers",
                )
            }
        })
    }

    /// Returns the groups, and whether these are all. During a split it waits for the new group, which may serve before it is known here.
    pub async fn all_groups(&self) -> (Vec<GroupId>, bool) {
        let expected = {
            let topology = self.topology.borrow();
            let split = topology.splitting.as_ref().filter(|split| !self.demux.is_lost(split.parent));
            topology.slots.groups().into_iter().chain(split.map(|split| split.child)).collect::<BTreeSet<_>>()
        };
        let is_complete = self.learns_of_split(|slots| slots.groups().is_superset(&expected)).await;
        (self.demux.ids(), is_complete)
    }

    /// Returns whether the table of slots shows a split, after a wait if needed: only the replicas of a group know of its split before the end.
    pub async fn learns_of_split(&self, shows_it: impl Fn(&SlotTable) -> bool) -> bool {
        let mut routes = self.demux.routes();
        tokio::time::timeout(SPLIT_WAIT, routes.wait_for(|routes| shows_it(&routes.groups.slots)))
            .await
            .is_ok()
    }

    async fn send(&self, group: GroupId, input: DriverInput) -> Result<(), Status> {
        let is_taken = self.demux.send(group, input).await;
        if is_taken { Ok(()) } else { Err(failure(ApiReply::Unavailable(Cause::NotServing))) }
    }
}

impl<T> OnceJoined<T> {
    pub fn set(&self, value: T) {
        let is_first = self.0.set(value).is_ok();
        debug_assert!(is_first, "a manager joins once");
    }

    pub fn get(&self) -> Result<&T, Status> {
        self.0.get().ok_or_else(|| rpc::retry_soon("this manager is not a member of a cluster yet"))
    }
}

impl<T> Clone for OnceJoined<T> {
    fn clone(&self) -> Self {
        OnceJoined(self.0.clone())
    }
}

impl<T> Default for OnceJoined<T> {
    fn default() -> Self {
        OnceJoined(Arc::default())
    }
}

/// Returns the position of a committed change, or the reason of its failure.
pub fn done(reply: ApiReply) -> Result<Position, Status> {
    match reply {
        ApiReply::Done(position) => Ok(position),
        reply => Err(failure(reply)),
    }
}

/// Returns the gRPC status of a reply that is not the expected one.
pub fn failure(reply: ApiReply) -> Status {
    match reply {
        ApiReply::Refused(
            passing @ (CommandRefusal::Late | CommandRefusal::Frozen | CommandRefusal::Moved),
        ) => Status::unavailable(format!("{passing}; retry")),
        ApiReply::Refused(erased @ CommandRefusal::Erased) => {
            RefusalCause::Erased.mark(Status::unavailable(erased.to_string()))
        }
        ApiReply::Refused(refusal) => Status::failed_precondition(refusal.to_string()),
        ApiReply::WrongCredentials => rpc::status(Code::Unauthenticated, reasons::login_wrong_of_phone()),
        ApiReply::TooManyAttempts => {
            RefusalCause::Attempts.mark(rpc::status(Code::ResourceExhausted, reasons::wrong_passwords()))
        }
        ApiReply::Denied(reason) if reason.is_empty() => {
            Status::permission_denied("the account may not do this")
        }
        ApiReply::Denied(reason) if reason.has(ClauseCode::suspended) => {
            RefusalCause::Suspended.mark(rpc::status(Code::PermissionDenied, reason))
        }
        ApiReply::Denied(reason) => rpc::status(Code::PermissionDenied, reason),
        ApiReply::Unavailable(cause) => {
            rpc::status(Code::Unavailable, cause.reason().and("nothing was changed"))
        }
        ApiReply::NeedsLevel(level) => RefusalCause::needs_level(level.number()),
        ApiReply::Short(bound) => Status::resource_exhausted(format!(
            "this manager is short of {bound}: it stores no new state, but existing state can be changed and removed"
        )),
        ApiReply::Unknown => {
            Status::deadline_exceeded("the result is unknown: the change may have been committed or not")
        }
        _ => Status::internal("the reply belongs to another request"),
    }
}
