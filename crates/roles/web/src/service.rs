//! The operations of the API, with their rights and limits, which call a manager. HTTP (`api`) and gRPC (`grpc`) only
//! translate.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use futures_util::future::try_join_all;
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;
use tokio::sync::Semaphore;
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, Streaming};

use crate::caller::{Access, Caller};
use crate::checks::{check_note, check_publication, check_source, presentity};
use crate::error::{ApiError, LEVEL, cause};
use crate::events::follower::Follower;
use crate::managers::{ManagerClients, Managers};
use crate::throttle::{RequestKind, Throttle};
use crate::writes;

/// How often a change of a document is tried.
const CHANGE_ATTEMPTS: usize = 5;

/// The presence service.
pub struct Service {
    pub managers: Arc<Managers>,
    /// Cancelled when the process shuts down.
    pub closing: CancellationToken,
    pub access: Access,
    throttle: Throttle,
    /// A permit for each followed presentity.
    followed: Arc<Semaphore>,
    /// A served domain, for examples.
    domain: String,
}

impl Service {
    pub fn new(
        managers: Arc<Managers>,
        access: Access,
        throttle: Throttle,
        followed: usize,
        domain: String,
        closing: CancellationToken,
    ) -> Service {
        let followed = Arc::new(Semaphore::new(followed.min(Semaphore::MAX_PERMITS)));
        Service { managers, closing, access, throttle, followed, domain }
    }

    /// Parses the address of a presentity.
    pub fn presentity(&self, text: &str) -> Result<PresentityKey, ApiError> {
        presentity(text, &self.domain)
    }

    /// Parses the address of a presentity, or a domain with or without an `@` before it.
    pub fn owner(&self, text: &str) -> Result<PresentityKey, ApiError> {
        let domain = text.strip_prefix('@').or((!text.contains(['@', ':'])).then_some(text));
        match domain.filter(|domain| !domain.is_empty()) {
            Some(domain) => Ok(PresentityKey::of_domain(domain)),
            None => self.presentity(text),
        }
    }

    /// Parses the name of a user, with or without a domain.
    pub fn user(&self, text: &str) -> Result<PresentityKey, ApiError> {
        match text.contains('@') {
            true => self.presentity(text),
            false => self.presentity(&format!("{text}@{}", self.domain)),
        }
    }

    /// Returns the address of a user in the served domain, for a form.
    pub fn example(&self, name: &str) -> String {
        self.user(name).map_or(String::new(), |user| user.to_string())
    }

    pub fn identify(&self, headers: &HeaderMap, guest: Caller) -> Result<Caller, ApiError> {
        self.access.identify(headers, guest, &self.throttle)
    }

    /// Returns the status of every manager.
    pub async fn status(
        &self,
        caller: &Caller,
    ) -> Result<Vec<(String, Result<v1::NodeStatus, String>)>, ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_operate(caller)?;
        Ok(self.managers.status().await)
    }

    /// Returns the cluster's present level and the level that the build of each member supports.
    pub async fn upgrade(&self, caller: &Caller) -> Result<v1::UpgradeStatus, ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_operate(caller)?;
        let ask = async |manager: ManagerClients| manager.admin().upgrade(v1::UpgradeRequest {}).await;
        Ok(self.managers.operate(ask).await?)
    }

    /// Returns the members with their roles.
    pub async fn members(&self, caller: &Caller) -> Result<v1::MembersStatus, ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_operate(caller)?;
        let ask = async |manager: ManagerClients| manager.admin().members(v1::MembersRequest {}).await;
        Ok(self.managers.operate(ask).await?)
    }

    /// Drains, removes or resumes a member.
    pub async fn change_member(
        &self,
        caller: &Caller,
        name: &str,
        change: v1::MemberChange,
    ) -> Result<v1::MembersStatus, ApiError> {
        self.count(RequestKind::Write, caller)?;
        self.access.may_manage(caller)?;
        let request = v1::ChangeMemberRequest { name: name.to_owned(), change: change.into() };
        let ask = async |manager: ManagerClients| manager.admin().change_member(request.clone()).await;
        self.managers.operate(ask).await.map_err(|status| {
            let hint = "`GET /v1/members` shows who is there";
            match status.code() {
                Code::FailedPrecondition => ApiError::new(StatusCode::CONFLICT, status.message(), hint),
                Code::NotFound => ApiError::new(StatusCode::NOT_FOUND, status.message(), hint),
                _ => status.into(),
            }
        })
    }

    /// Raises the cluster's level to the highest one that every member supports.
    pub async fn finish_upgrade(&self, caller: &Caller) -> Result<v1::UpgradeStatus, ApiError> {
        self.count(RequestKind::Write, caller)?;
        self.access.may_manage(caller)?;
        let ask =
            async |manager: ManagerClients| manager.admin().finish_upgrade(v1::FinishUpgradeRequest {}).await;
        self.managers.operate(ask).await.map_err(|status| match status.code() {
            Code::FailedPrecondition => {
                let hint = "start the newer release there, then finish the upgrade again";
                ApiError::new(StatusCode::CONFLICT, status.message(), hint)
            }
            _ => status.into(),
        })
    }

    /// Returns a backup of the cluster, in pieces.
    pub async fn backup(&self, caller: &Caller) -> Result<Streaming<v1::BackupPiece>, ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_copy(caller)?;
        let ask = async |manager: ManagerClients| manager.admin().backup(v1::BackupRequest {}).await;
        self.managers.operate(ask).await.map_err(|status| match status.code() {
            Code::ResourceExhausted => ApiError::busy(status.message(), "then ask again"),
            _ => status.into(),
        })
    }

    pub async fn get(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        consistent: bool,
    ) -> Result<v1::PresentityState, ApiError> {
        self.may_read(caller, presentity)?;
        let request = v1::GetRequest { presentity: presentity.uri(), consistent };
        Ok(self.managers.read(async |manager| manager.presence().get(request.clone()).await).await?)
    }

    pub async fn watchers(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> Result<v1::WatchersResponse, ApiError> {
        self.may_read(caller, presentity)?;
        let request = v1::WatchersRequest { presentity: presentity.uri(), followers_only: false };
        let found = self.managers.read(async |manager| manager.presence().watchers(request.clone()).await);
        // Every manager has all subscriptions, but only the API clients that follow at itself.
        let request = v1::WatchersRequest { followers_only: true, ..request.clone() };
        let followers =
            self.managers.each(async |manager| manager.presence().watchers(request.clone()).await);
        let (found, followers) = tokio::join!(found, followers);
        let followers = followers.into_iter().flat_map(|answer| answer.followers).collect();
        Ok(v1::WatchersResponse { followers, ..found? })
    }

    pub async fn sources(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> Result<v1::SourcesResponse, ApiError> {
        self.may_read(caller, presentity)?;
        let request = v1::SourcesRequest { presentity: presentity.uri() };
        Ok(self.managers.read(async |manager| manager.presence().sources(request.clone()).await).await?)
    }

    pub async fn history(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::HistoryRequest,
    ) -> Result<v1::HistoryResponse, ApiError> {
        self.may_read(caller, presentity)?;
        let request = v1::HistoryRequest { presentity: presentity.uri(), ..request };
        let found =
            self.managers.read(async |manager| manager.presence().history(request.clone()).await).await?;
        if !found.incomplete {
            return Ok(found);
        }
        // A new manager still reads the record of the others.
        let others =
            self.managers.each(async |manager| manager.presence().history(request.clone()).await).await;
        let best =
            others.into_iter().chain([found]).max_by_key(|found| (!found.incomplete, found.changes.len()));
        Ok(best.unwrap_or_default())
    }

    pub async fn delete_history(&self, caller: &Caller, presentity: &PresentityKey) -> Result<(), ApiError> {
        self.may_write(caller, presentity)?;
        let request = v1::DeleteHistoryRequest { presentity: presentity.uri() };
        let ask = async |manager: ManagerClients| manager.record().delete_history(request.clone()).await;
        Ok(self.managers.write(ask).await.map(drop)?)
    }

    /// Returns the recorded changes of a domain, or of all presentities that the caller's token covers, between two times
    /// in milliseconds; `to` is 0 without an end.
    pub async fn export(
        &self,
        caller: &Caller,
        domain: Option<&str>,
        from: u64,
        to: u64,
    ) -> Result<Streaming<v1::ExportPiece>, ApiError> {
        self.count(RequestKind::Read, caller)?;
        let domain = domain.map(|domain| domain.trim_start_matches('@').to_ascii_lowercase());
        let domains = self.access.may_export(caller, domain)?;
        Ok(self.managers.export(&v1::ExportRequest { domains, from, to }).await?)
    }

    /// Begins to follow each presentity after its position. All are opened before this returns, so that an invalid
    /// one is refused.
    pub async fn follow(
        &self,
        caller: &Caller,
        presentities: Vec<(PresentityKey, Option<Position>)>,
    ) -> Result<Vec<Follower>, ApiError> {
        for (presentity, _) in &presentities {
            self.may_read(caller, presentity)?;
        }
        let begun = presentities
            .into_iter()
            .map(async |(presentity, seen)| self.follow_one(&presentity, caller.address(), seen).await);
        try_join_all(begun).await
    }

    /// Begins to follow a presentity for `program`, without a check of rights.
    pub async fn follow_one(
        &self,
        presentity: &PresentityKey,
        program: String,
        seen: Option<Position>,
    ) -> Result<Follower, ApiError> {
        let Ok(permit) = self.followed.clone().try_acquire_owned() else {
            let hint = "close unused streams, or use another server";
            return Err(ApiError::busy("this server has reached its limit of followed presentities", hint));
        };
        Follower::begin(self.managers.clone(), presentity, program, seen, permit).await
    }

    pub async fn publish(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::PublishRequest,
    ) -> Result<v1::PublishResponse, ApiError> {
        self.may_write(caller, presentity)?;
        check_source(&request.source)?;
        check_publication(&request)?;
        let request = v1::PublishRequest { presentity: presentity.uri(), ..request };
        Ok(self.managers.write(async |manager| manager.presence().publish(request.clone()).await).await?)
    }

    pub async fn remove(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        source: &str,
    ) -> Result<v1::PublishResponse, ApiError> {
        self.may_write(caller, presentity)?;
        check_source(source)?;
        let request =
            v1::RemoveRequest { presentity: presentity.uri(), source: source.to_owned(), credentials: None };
        Ok(self.managers.write(async |manager| manager.presence().remove(request.clone()).await).await?)
    }

    /// Returns a document about a presentity or a domain; see `Presence.GetDocument`.
    pub async fn document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        name: &str,
    ) -> Result<v1::Document, ApiError> {
        // Rules and lists name other people, so open reading does not include them.
        self.count(RequestKind::Read, caller)?;
        self.access.may_write(caller, owner)?;
        self.stored_document(owner, name).await
    }

    /// Returns such a document to a caller whose rights were checked.
    pub async fn stored_document(&self, owner: &PresentityKey, name: &str) -> Result<v1::Document, ApiError> {
        let request = v1::GetDocumentRequest { presentity: address(owner), name: name.to_owned() };
        Ok(self.managers.read(async |manager| manager.presence().get_document(request.clone()).await).await?)
    }

    /// Replaces such a document, unless it has changed since it was read.
    pub async fn set_document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        request: v1::SetDocumentRequest,
    ) -> Result<v1::Document, ApiError> {
        self.may_write(caller, owner)?;
        let request = v1::SetDocumentRequest { presentity: address(owner), ..request };
        let set = async |manager: ManagerClients| manager.presence().set_document(request.clone()).await;
        Ok(self.managers.write(set).await?)
    }

    /// Changes such a document. `change` makes the new one from the present one, again if another change came between.
    pub async fn change_document<T, E: From<ApiError>>(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        name: &str,
        mut change: impl FnMut(&v1::Document) -> Result<(Bytes, T), E>,
    ) -> Result<(v1::Document, T), E> {
        self.may_write(caller, owner)?;
        let mut present = self.stored_document(owner, name).await?;
        for _ in 0..CHANGE_ATTEMPTS {
            let (document, result) = change(&present)?;
            let (presentity, replaces) = (address(owner), present.position);
            let request = v1::SetDocumentRequest { presentity, name: name.to_owned(), document, replaces };
            let set = async |manager: ManagerClients| manager.presence().set_document(request.clone()).await;
            let refusal = match self.managers.write(set).await {
                Ok(document) => return Ok((document, result)),
                Err(status) if status.code() == Code::FailedPrecondition && cause(&status) != LEVEL => status,
                Err(status) => return Err(ApiError::from(status).into()),
            };
            present = self.stored_document(owner, name).await?;
            // A limit is refused with the same code as a changed document.
            if present.position == request.replaces {
                return Err(ApiError::from(refusal).into());
            }
        }
        Err(ApiError::busy("the document is being changed by others", "send the change again").into())
    }

    /// Replaces such a document, whatever it contains.
    pub async fn overwrite_document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        name: &str,
        document: Bytes,
    ) -> Result<v1::Document, ApiError> {
        let change = |_: &_| Ok::<_, ApiError>((document.clone(), ()));
        Ok(self.change_document(caller, owner, name, change).await?.0)
    }

    /// Explains why a watcher sees of a presentity what it sees.
    pub async fn explain(
        &self,
        caller: &Caller,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        event: &str,
    ) -> Result<v1::Explanation, ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_write(caller, presentity)?;
        let (watcher, event) = (watcher.uri(), event.to_owned());
        let request = v1::ExplainRequest { watcher, presentity: presentity.uri(), event };
        let found = self.managers.read(async |manager| manager.presence().explain(request.clone()).await);
        // The result of the last NOTIFY is known to the owner of the subscription alone.
        let others = self.managers.each(async |manager| manager.presence().explain(request.clone()).await);
        let (found, others) = tokio::join!(found, others);
        let mut found = found?;
        for subscription in &mut found.subscriptions {
            let of_owner = others.iter().flat_map(|other| &other.subscriptions);
            let mut known = of_owner.filter(|other| other.call_id == subscription.call_id);
            if let Some(known) = known.find(|other| !other.last_notify.is_empty()) {
                subscription.last_notify.clone_from(&known.last_notify);
            }
        }
        Ok(found)
    }

    /// Returns what happens to a call.
    pub async fn decide(
        &self,
        caller: &Caller,
        called: &PresentityKey,
        calling: String,
    ) -> Result<v1::CallDecision, ApiError> {
        // The decision names the targets of forwards, so open reading does not include it.
        self.count(RequestKind::Read, caller)?;
        self.access.may_write(caller, called)?;
        let request = v1::DecideRequest { called: called.uri(), caller: calling };
        Ok(self.managers.read(async |manager| manager.call_policy().decide(request.clone()).await).await?)
    }

    /// Performs a feature code that `account` dialled.
    pub async fn dial(
        &self,
        caller: &Caller,
        account: &PresentityKey,
        request: v1::DialRequest,
    ) -> Result<v1::DialResponse, ApiError> {
        self.may_write(caller, account)?;
        check_note(&request.note)?;
        let request = v1::DialRequest { account: account.uri(), ..request };
        Ok(self.managers.write(async |manager| manager.presence().dial(request.clone()).await).await?)
    }

    /// Performs a change of a client that has no token but the account's password, which a manager checks with
    /// billing.
    pub async fn change_by_password(
        &self,
        peer: SocketAddr,
        account: &PresentityKey,
        change: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), ApiError> {
        self.throttle.request(RequestKind::Write, peer.ip(), None)?;
        self.throttle.attempt(peer.ip(), account)?;
        let silent = |_| Err(Status::deadline_exceeded("the managers did not answer in time"));
        // A request that timed out would count as a wrong password.
        let done = timeout_at(writes::answer_by(), change).await.unwrap_or_else(silent);
        match &done {
            Err(refused) if matches!(refused.code(), Code::Unauthenticated | Code::PermissionDenied) => {
                crate::throttle::refused("password");
            }
            _ => self.throttle.refund_attempt(peer.ip(), account),
        }
        Ok(done?)
    }

    /// Checks the digest credentials of a request for something of `owner`. Returns the challenges if there are none, or
    /// outdated ones.
    pub async fn log_in(
        &self,
        peer: SocketAddr,
        owner: &PresentityKey,
        authorization: &str,
        method: &str,
    ) -> Result<Result<Caller, Vec<String>>, ApiError> {
        let request = v1::LogInRequest {
            authorization: authorization.to_owned(),
            method: method.to_owned(),
            realm: owner.domain().to_owned(),
            source: peer.to_string(),
        };
        let mut challenges = Vec::new();
        let mut account = None;
        self.change_by_password(peer, owner, async {
            let ask = async |manager: ManagerClients| manager.presence().log_in(request.clone()).await;
            let found = self.managers.read(ask).await?;
            (account, challenges) = (PresentityKey::of(&found.account), found.challenges);
            Ok(())
        })
        .await?;
        Ok(account.map(|account| Caller::user(peer, account)).ok_or(challenges))
    }

    fn may_read(&self, caller: &Caller, presentity: &PresentityKey) -> Result<(), ApiError> {
        self.count(RequestKind::Read, caller)?;
        self.access.may_read(caller, presentity)
    }

    fn may_write(&self, caller: &Caller, presentity: &PresentityKey) -> Result<(), ApiError> {
        self.count(RequestKind::Write, caller)?;
        self.access.may_write(caller, presentity)
    }

    /// Counts a request for the limits of the caller.
    pub fn count(&self, kind: RequestKind, caller: &Caller) -> Result<(), ApiError> {
        Ok(self.throttle.request(kind, caller.ip(), caller.token)?)
    }
}

/// Returns an address, or a domain as `@example.com`.
fn address(owner: &PresentityKey) -> String {
    if owner.is_domain() { owner.to_string() } else { owner.uri() }
}
