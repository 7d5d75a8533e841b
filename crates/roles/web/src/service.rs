//! The operations of the API, with their rights and limits, which call a manager. HTTP (`api`) and gRPC (`grpc`) only
//! translate.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Bytes;
use facts::Fact;
use placement::PresentityKey;
use proto::{Precondition, RefusalCause, op, v1};
use sip::digest::Credentials;
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status, Streaming};

use crate::caller::{Access, Caller};
use crate::checks::{calling_party, check_note, check_publication, check_source, presentity};
use crate::domains::ServedDomains;
use crate::error::ApiError;
use crate::managers::Managers;
use crate::readers::Readers;
use crate::rights::Rights;
use crate::streams::SharedByStreams;
use crate::throttle::{RequestKind, Throttle};
use crate::{Config, HttpLimits, conditions, writes};

/// How often a change of a document is tried.
const CHANGE_ATTEMPTS: usize = 5;

/// The presence service.
pub struct Service {
    pub managers: Arc<Managers>,
    /// Cancelled when the process shuts down.
    pub closing: CancellationToken,
    pub access: Access,
    pub readers: Readers,
    pub throttle: Throttle,
    pub limits: HttpLimits,
    pub streams: SharedByStreams,
    pub domains: ServedDomains,
}

impl Service {
    pub fn new(
        managers: Arc<Managers>,
        access: Access,
        config: &Config,
        closing: CancellationToken,
    ) -> Service {
        Service {
            readers: Readers::new(managers.clone()),
            managers,
            closing,
            access,
            throttle: Throttle::new(config.rates),
            limits: config.limits,
            streams: SharedByStreams::new(config.event_streams),
            domains: ServedDomains::new(config.domains.clone()),
        }
    }

    /// Parses the address of a presentity.
    pub fn presentity(&self, text: &str) -> Result<PresentityKey, ApiError> {
        presentity(text, &self.public_domain())
    }

    /// Parses the address of a presentity, or a domain with or without an `@` before it.
    pub fn owner(&self, text: &str) -> Result<PresentityKey, ApiError> {
        let user = text.split('@').next().unwrap_or_default();
        if user.contains(',') || user.split_once("..").is_some_and(|(first, _)| first.parse::<u64>().is_ok())
        {
            return Err(ApiError::bad_request(
                format!("{text:?} stands for several users"),
                "write one address, or a domain as @example.com",
            ));
        }
        let domain = text
            .strip_prefix('@')
            .or(text.strip_prefix("*@"))
            .or((!text.contains(['@', ':'])).then_some(text));
        match domain.filter(|domain| !domain.is_empty()) {
            Some(domain) => Ok(PresentityKey::of_domain(domain)),
            None => self.presentity(text),
        }
    }

    /// Parses the name of a user before the client is identified. A name without a domain is in the first served domain.
    pub fn user(&self, text: &str) -> Result<PresentityKey, ApiError> {
        user_in(&self.first_domain(), text, &self.public_domain())
    }

    /// Parses the name of a user. A name without a domain is in the caller's own domain.
    pub fn user_for(&self, caller: &Caller, text: &str) -> Result<PresentityKey, ApiError> {
        self.own_domain(caller).map_or_else(|| self.user(text), |domain| user_in(&domain, text, &domain))
    }

    /// Returns the address of a user for a form, in a domain that the caller may know.
    pub fn example(&self, caller: &Caller, name: &str) -> String {
        format!("{name}@{}", self.own_domain(caller).unwrap_or_else(|| self.public_domain()))
    }

    /// Parses the address of a person, which needs its domain unless only one domain can be meant.
    pub fn person_address(&self, caller: &Caller, text: &str) -> Result<PresentityKey, ApiError> {
        let text = &sheets::typed_user(text).unwrap_or_else(|_| text.to_owned());
        self.only_domain(caller)
            .map_or_else(|| self.presentity(text), |domain| user_in(&domain, text, &domain))
    }

    /// The same for a new person. Refuses a text that no phone has as its user, such as a name with a space.
    pub fn new_address(&self, caller: &Caller, text: &str) -> Result<PresentityKey, ApiError> {
        let refusal = |bad| {
            ApiError::bad_request(
                format!("the address {bad}"),
                "the name of the person has a field of its own",
            )
        };
        self.person_address(caller, &sheets::typed_user(text).map_err(refusal)?)
    }

    /// Returns the domain of a name without a domain, if only one domain can be meant.
    pub fn only_domain(&self, caller: &Caller) -> Option<String> {
        let served = self.domains.all();
        let domains = match caller.rights.as_ref()? {
            Rights::Everything => &served,
            rights => rights.domains(),
        };
        if let [only] = domains {
            Some(only.clone())
        } else {
            caller.own_address().map(|own| own.domain().to_owned())
        }
    }

    fn own_domain(&self, caller: &Caller) -> Option<String> {
        match (caller.own_address(), caller.rights.as_ref()?) {
            (Some(user), _) => Some(user.domain().to_owned()),
            (None, Rights::Everything) => Some(self.first_domain()),
            (None, rights) => rights.domains().first().cloned(),
        }
    }

    fn first_domain(&self) -> String {
        self.domains.all().first().cloned().unwrap_or_default()
    }

    /// Returns a domain for examples that any client reads. Several served domains may belong to different customers.
    fn public_domain(&self) -> String {
        if let [only] = &*self.domains.all() { only.clone() } else { "example.com".to_owned() }
    }

    /// Returns the state of a presentity; to reception and screens their view of it.
    pub async fn get(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        consistent: bool,
    ) -> Result<v1::PresentityState, ApiError> {
        if caller.reads_views_of(std::slice::from_ref(presentity)) {
            self.count(RequestKind::Read, caller)?;
            return Ok(self.view(RequestKind::Read, caller, presentity).await?.1);
        }
        self.call::<op::Get>(caller, v1::GetRequest { presentity: presentity.uri(), consistent }).await
    }

    pub async fn watchers(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> Result<v1::WatchersResponse, ApiError> {
        let request = v1::WatchersRequest { presentity: presentity.uri(), followers_only: false };
        let request = self.admit::<op::Watchers>(caller, request).await?;
        let found = self.managers.read::<op::Watchers>(request.clone());
        // Every manager has all subscriptions, but only the API clients that follow at itself.
        let request = v1::WatchersRequest { followers_only: true, ..request };
        let followers = self.managers.each::<op::Watchers>(request);
        let (found, followers) = tokio::join!(found, followers);
        let followers = followers.into_iter().flat_map(|answer| answer.followers).collect();
        Ok(v1::WatchersResponse { followers, ..found? })
    }

    pub async fn sources(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> Result<v1::SourcesResponse, ApiError> {
        self.call::<op::Sources>(caller, v1::SourcesRequest { presentity: presentity.uri() }).await
    }

    pub async fn history(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::HistoryRequest,
    ) -> Result<v1::HistoryResponse, ApiError> {
        let request = v1::HistoryRequest { presentity: presentity.uri(), ..request };
        let request = self.admit::<op::History>(caller, request).await?;
        let found = self.managers.read::<op::History>(request.clone()).await?;
        if !found.incomplete {
            return Ok(found);
        }
        // A new manager still reads the record of the others.
        let others = self.managers.each::<op::History>(request).await;
        let best =
            others.into_iter().chain([found]).max_by_key(|found| (!found.incomplete, found.changes.len()));
        Ok(best.unwrap_or_default())
    }

    pub async fn delete_history(&self, caller: &Caller, presentity: &PresentityKey) -> Result<(), ApiError> {
        let request = v1::DeleteHistoryRequest { presentity: presentity.uri() };
        self.call::<op::DeleteHistory>(caller, request).await.map(drop)
    }

    /// Returns the recorded changes of a domain, or of all presentities that the caller's token covers, between two times
    /// in milliseconds; `to` is 0 without an end. Also returns whether the record is complete.
    pub async fn export(
        &self,
        caller: &Caller,
        domain: Option<&str>,
        from: u64,
        to: u64,
    ) -> Result<(Streaming<v1::ExportPiece>, bool), ApiError> {
        let request =
            self.admit::<op::Export>(caller, v1::ExportRequest { domains: Vec::new(), from, to }).await?;
        let domain = domain.map(|domain| domain.trim_start_matches('@').to_ascii_lowercase());
        let domains = self.access.exported_domains(caller, domain)?;
        Ok(self.managers.export(&v1::ExportRequest { domains, ..request }).await?)
    }

    pub async fn publish(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::PublishRequest,
    ) -> Result<v1::PublishResponse, ApiError> {
        let request = v1::PublishRequest { presentity: presentity.uri(), ..request };
        let request = self.admit::<op::Publish>(caller, request).await?;
        check_source(&request.source)?;
        check_publication(&request)?;
        Ok(self.managers.perform::<op::Publish>(caller, request).await?)
    }

    pub async fn remove(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        source: &str,
    ) -> Result<v1::PublishResponse, ApiError> {
        let request =
            v1::RemoveRequest { presentity: presentity.uri(), source: source.to_owned(), credentials: None };
        let request = self.admit::<op::Remove>(caller, request).await?;
        check_source(source)?;
        Ok(self.managers.perform::<op::Remove>(caller, request).await?)
    }

    /// Returns a document about a presentity or a domain; see `Presence.GetDocument`.
    pub async fn document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        fact: Fact,
    ) -> Result<v1::Document, ApiError> {
        let request = v1::GetDocumentRequest { presentity: address(owner), name: fact.name().to_owned() };
        self.call::<op::GetDocument>(caller, request).await
    }

    /// Returns such a document to a caller whose rights were checked.
    pub async fn stored_document(&self, owner: &PresentityKey, fact: Fact) -> Result<v1::Document, ApiError> {
        let request = v1::GetDocumentRequest { presentity: address(owner), name: fact.name().to_owned() };
        Ok(self.managers.read::<op::GetDocument>(request).await?)
    }

    /// Replaces such a document, unless it has changed since it was read.
    pub async fn set_document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        request: v1::SetDocumentRequest,
    ) -> Result<v1::Document, ApiError> {
        let request = v1::SetDocumentRequest { presentity: address(owner), ..request };
        let request = self.admit::<op::SetDocument>(caller, request).await?;
        Ok(self.store(caller, request).await??)
    }

    /// Changes such a document. `change` makes the new one from the present one, again if another change came between.
    pub async fn change_document<E: From<ApiError>>(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        fact: Fact,
        mut change: impl FnMut(&v1::Document) -> Result<Bytes, E>,
    ) -> Result<v1::Document, E> {
        let request = v1::SetDocumentRequest {
            presentity: address(owner),
            name: fact.name().to_owned(),
            ..Default::default()
        };
        let admitted = self.admit::<op::SetDocument>(caller, request).await?;
        let owner = &self.subject(&admitted.presentity)?;
        let mut present = self.stored_document(owner, fact).await?;
        for _ in 0..CHANGE_ATTEMPTS {
            let request = v1::SetDocumentRequest {
                document: change(&present)?,
                replaces: present.position.clone(),
                ..admitted.clone()
            };
            let refusal = match self.store(caller, request).await? {
                Ok(document) => return Ok(document),
                Err(status)
                    if status.code() == Code::FailedPrecondition
                        && !RefusalCause::Level.is_cause_of(&status) =>
                {
                    status
                }
                Err(status) => return Err(ApiError::from(status).into()),
            };
            let replaced = std::mem::replace(&mut present, self.stored_document(owner, fact).await?);
            // A limit is refused with the same code as a changed document.
            if present.position == replaced.position {
                return Err(ApiError::from(refusal).into());
            }
        }
        Err(ApiError::busy("the document is being changed by others", "send the change again").into())
    }

    /// Replaces such a document if it meets the condition.
    pub async fn overwrite_document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        fact: Fact,
        document: Bytes,
        condition: &Precondition,
    ) -> Result<v1::Document, ApiError> {
        let replace =
            |present: &v1::Document| conditions::check(condition, present).map(|()| document.clone());
        self.change_document(caller, owner, fact, replace).await
    }

    /// Explains why a watcher sees of a presentity what it sees.
    pub async fn explain(
        &self,
        caller: &Caller,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        event: &str,
    ) -> Result<v1::Explanation, ApiError> {
        let request = v1::ExplainRequest {
            watcher: watcher.uri(),
            presentity: presentity.uri(),
            event: event.to_owned(),
        };
        let request = self.admit::<op::Explain>(caller, request).await?;
        let presentity = &self.subject(&request.presentity)?;
        let with_reader = || {
            let mut request = tonic::Request::new(request.clone());
            // Only the presentity itself may read its location.
            if caller.own_address() == Some(presentity) || matches!(caller.rights, Some(Rights::User(_))) {
                request.metadata_mut().insert("vedette-reader", MetadataValue::from_static("owner"));
            }
            request
        };
        // The result of the last NOTIFY is known to the owner of the subscription alone.
        let (found, others) = tokio::join!(
            self.managers.read::<op::Explain>(with_reader()),
            self.managers.each::<op::Explain>(with_reader())
        );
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
        let request =
            v1::DecideRequest { called: called.uri(), caller: calling_party(calling, called.domain()) };
        self.call::<op::Decide>(caller, request).await
    }

    /// Performs a feature code that `account` dialled.
    pub async fn dial(
        &self,
        caller: &Caller,
        account: &PresentityKey,
        request: v1::DialRequest,
    ) -> Result<v1::DialResponse, ApiError> {
        let request = v1::DialRequest { account: account.uri(), ..request };
        let request = self.admit::<op::Dial>(caller, request).await?;
        check_note(&request.note)?;
        Ok(self.managers.perform::<op::Dial>(caller, request).await?)
    }

    /// Performs a change of a client that has no token but the account's password, which a manager checks with
    /// billing.
    pub async fn change_by_password<T>(
        &self,
        peer: SocketAddr,
        account: &PresentityKey,
        change: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, ApiError> {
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

    /// Checks the digest credentials of a request for something of `owner`. The answer has the account and the proof for
    /// a session, or challenges if the credentials are missing or outdated.
    pub async fn check_digest(
        &self,
        peer: SocketAddr,
        owner: &PresentityKey,
        authorization: &str,
        method: &str,
    ) -> Result<v1::LogInResponse, ApiError> {
        let request = v1::LogInRequest {
            authorization: authorization.to_owned(),
            method: method.to_owned(),
            realm: owner.domain().to_owned(),
            source: peer.to_string(),
        };
        // A wrong password counts for the account that it was tried for, whichever document was requested.
        let account = Credentials::parse(authorization.as_bytes())
            .and_then(|sent| PresentityKey::of_username(&sent.username, owner.domain(), None));
        let ask = self.managers.read::<op::LogIn>(request);
        self.change_by_password(peer, account.as_ref().unwrap_or(owner), ask).await
    }

    /// Sends a document to the managers. Every write of a document passes here.
    async fn store(
        &self,
        caller: &Caller,
        request: v1::SetDocumentRequest,
    ) -> Result<Result<v1::Document, Status>, ApiError> {
        if request.name == Fact::List.name() && !request.document.is_empty() {
            self.check_no_account(caller, &self.subject(&request.presentity)?).await?;
        }
        Ok(self.managers.perform::<op::SetDocument>(caller, request).await)
    }

    /// Counts a request for the limits of the caller.
    pub fn count(&self, kind: RequestKind, caller: &Caller) -> Result<(), ApiError> {
        Ok(self.throttle.request(kind, caller.ip(), caller.token)?)
    }
}

/// Parses a name with or without a domain. `example` is the domain that a refusal suggests.
fn user_in(domain: &str, text: &str, example: &str) -> Result<PresentityKey, ApiError> {
    match text.contains('@') {
        true => presentity(text, example),
        // The refusal of the whole address would name the domain.
        false => PresentityKey::read(&format!("{text}@{domain}"))
            .or_else(|_| presentity(&format!("{text}@{example}"), example)),
    }
}

/// Returns an address, or a domain as `@example.com`.
pub fn address(owner: &PresentityKey) -> String {
    if owner.is_domain() { owner.to_string() } else { owner.uri() }
}
