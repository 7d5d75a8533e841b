//! XCAP (RFC 4825): clients manage their rules, lists and permanent status as XML documents under `/xcap-root`.
//!
//! Users log in with the digest credentials of their phone; a bearer token with rights for the user works too. The documents
//! are stored by the managers, `xcap` has the rules.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State as Shared};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use document_kinds::{DocumentKind, DocumentSubject};
use futures_util::StreamExt;
use placement::PresentityKey;
use proto::{Precondition, UnmetCondition, v1};
use sha2::{Digest, Sha256};
use xcap::{Stored, Tree, Usage, XcapRefusal, XcapTarget};

use crate::clients::caller::{Caller, Door};
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::etag;
use crate::managers::readers;
use crate::service::ApiService;

const ROOT: &str = "/xcap-root";
const OWN_LISTS_ATTEMPTS: usize = 60;
const OWN_LISTS_PAUSE: Duration = Duration::from_secs(1);

pub fn router(service: Arc<ApiService>) -> Router {
    Router::new().route(&format!("{ROOT}/{{*path}}"), any(handle)).with_state(service)
}

/// Why a request is not served.
enum Failure {
    Refused(XcapRefusal),
    Api(ApiError),
    /// The values of WWW-Authenticate.
    Unauthorized(Vec<String>),
}

async fn handle(Shared(service): Shared<Arc<ApiService>>, request: Request) -> Response {
    let guest = Caller::guest(request.extensions());
    let (Parts { uri, method, headers, .. }, body) = request.into_parts();
    let mut body = Some(body);
    let answer = async {
        let path = uri.path().strip_prefix(ROOT).unwrap_or_default();
        let target = XcapTarget::parse(path, uri.query())?;
        let is_read = matches!(method, Method::GET | Method::HEAD);
        let (kind, user) = match (&target.tree, DocumentKind::of_usage(target.usage)) {
            (Tree::User(user), Some(kind)) => (kind, user),
            (_, Some(_)) => return Err(XcapRefusal::UnknownPath(path.to_owned()).into()),
            (_, None) if !is_read => return Err(XcapRefusal::ReadOnly("the document of xcap-caps").into()),
            (_, None) => {
                let capabilities = xcap::capabilities();
                let revision = sip::hex(&Sha256::digest(&capabilities)[..8]);
                return respond(capabilities.as_bytes(), revision, &target, &headers);
            }
        };
        let subject = service.addresses.user(user)?;
        let caller = identify(&service, guest?, &subject, &method, &headers).await?;
        let service = &service;
        let caller = &caller;
        let subject = &subject;
        let target = &target;
        let headers = &headers;
        let request = Exchange { service, caller, subject, kind, target, headers };
        match method {
            _ if is_read => request.read().await,
            Method::PUT => {
                let body = axum::body::to_bytes(body.take().unwrap_or_default(), xcap::DOCUMENT_BYTES).await;
                request.change(Some(&body.map_err(|_| XcapRefusal::TooLarge)?)).await
            }
            Method::DELETE => request.change(None).await,
            _ => Err(Failure::Refused(XcapRefusal::ReadOnly("a document with this method"))),
        }
    };
    let response = answer.await.unwrap_or_else(IntoResponse::into_response);
    discard(body.unwrap_or_default()).await;
    response
}

/// Reads a body without keeping it. Clients send their document before they read the challenge.
async fn discard(body: Body) {
    let (mut pieces, mut bytes) = (body.into_data_stream(), 0);
    while let Some(Ok(piece)) = pieces.next().await.filter(|_| bytes <= xcap::DOCUMENT_BYTES) {
        bytes += piece.len();
    }
}

async fn identify(
    service: &ApiService,
    guest: Caller,
    subject: &PresentityKey,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Caller, Failure> {
    let authorization = text(headers, header::AUTHORIZATION).unwrap_or_default();
    let is_digest = authorization.get(..7).is_some_and(|scheme| scheme.eq_ignore_ascii_case("digest "));
    if !authorization.is_empty() && !is_digest {
        return Ok(service.gate.identify(headers, guest.through(Door::Xcap)).await?);
    }
    let log_in = async |authorization| {
        service.gate.check_digest(guest.peer, subject, authorization, method.as_str()).await
    };
    let found = match log_in(authorization).await {
        // Wrong credentials get a new challenge (RFC 9110 section 15.5.2), so that the client asks its user for the password.
        Err(error) if error.status() == StatusCode::FORBIDDEN => {
            let domain = format!("@{}", subject.domain());
            service.gate.report_failure(
                &guest.clone().through(Door::Xcap),
                &domain,
                &error.reason().to_string(),
            );
            log_in("").await?
        }
        found => found?,
    };
    let account = PresentityKey::of(&found.account).ok_or(Failure::Unauthorized(found.challenges))?;
    Ok(Caller::user(guest.peer, account).through(Door::Xcap))
}

/// One request for a document of a user.
struct Exchange<'r> {
    service: &'r Arc<ApiService>,
    caller: &'r Caller,
    subject: &'r PresentityKey,
    kind: DocumentKind,
    target: &'r XcapTarget,
    headers: &'r HeaderMap,
}

/// The stored rls-services and resource-lists of a user.
type Lists = [Bytes; 2];

impl Exchange<'_> {
    async fn read(&self) -> Result<Response, Failure> {
        let stored = self.service.documents.get(self.caller, self.subject, self.kind).await?;
        let document = Stored::parse(&stored.document).existing(self.target)?;
        respond(document, stored.position, self.target, self.headers)
    }

    /// Performs a PUT of `body`, or a DELETE without one.
    async fn change(&self, body: Option<&[u8]>) -> Result<Response, Failure> {
        let lists = match self.target.usage {
            Usage::ResourceLists | Usage::RlsServices => {
                Some(lists(self.service, self.caller, self.subject).await?)
            }
            _ => None,
        };
        let user = self.service.readers.resolve(RequestKind::Write, self.subject).await?;
        let subject = &DocumentSubject { key: &user.main, addresses: &user.addresses };
        if self.kind == DocumentKind::RlsServices && body.is_some() {
            self.check_new_services(body, subject).await?;
        }
        let mut status = StatusCode::OK;
        let change = |present: &v1::Document| {
            let document;
            (document, status) = self.changed(present, body)?;
            let stored = Stored { document: &document, name: Some(self.target.document.clone()) };
            let stored = Bytes::from(stored.to_bytes());
            // A removal is never refused because of what remains.
            if body.is_some() {
                self.check(&stored, lists.as_ref(), subject)?;
            }
            Ok::<_, Failure>(stored)
        };
        let stored = self.service.documents.change(self.caller, self.subject, self.kind, change).await?;
        if lists.is_some() {
            // The task outlives a request that times out, because the document is stored already.
            let task = finish_own_lists(self.service.clone(), self.caller.clone(), user);
            runtime::spawn(task).await.map_err(|_| ApiError::timed_out())??;
        }
        Ok((etag(Some(stored.position)), status).into_response())
    }

    /// Returns the next document, which is empty if it is removed, and the status of the response.
    fn changed(
        &self,
        present: &v1::Document,
        body: Option<&[u8]>,
    ) -> Result<(Vec<u8>, StatusCode), XcapRefusal> {
        let stored = Stored::parse(&present.document);
        let document = if body.is_some() {
            stored.replaced_by(self.target)?
        } else {
            Some(stored.existing(self.target)?)
        };
        // All nodes have the revision of their document. So `If-None-Match: *` allows a new document, but never a new element.
        let revision = document.map(|_| &present.position);
        Precondition::read(self.headers).check(revision).map_err(|_| XcapRefusal::EntityTagMismatch)?;
        let Some(body) = body else {
            return Ok((xcap::remove(stored.document, self.target)?.unwrap_or_default(), StatusCode::OK));
        };
        let written = xcap::write(
            document,
            self.target,
            text(self.headers, header::CONTENT_TYPE).unwrap_or_default(),
            body,
        )?;
        Ok((written.document, if written.is_new { StatusCode::CREATED } else { StatusCode::OK }))
    }

    /// Makes the checks of the managers, so that the client gets their refusal as a conflict report, and checks the lists that
    /// follow from the document.
    fn check(
        &self,
        document: &Bytes,
        lists: Option<&Lists>,
        subject: &DocumentSubject<'_>,
    ) -> Result<(), XcapRefusal> {
        let check = |kind: DocumentKind, document| {
            let checked = kind.check(document, subject);
            checked.map(drop).map_err(|bad| XcapRefusal::Constraint(bad.to_string()))
        };
        check(self.kind, document.clone())?;
        let Some(mut lists) = lists.cloned() else { return Ok(()) };
        lists[usize::from(self.kind == DocumentKind::ResourceLists)] = document.clone();
        check(
            DocumentKind::OwnLists,
            document_kinds::lists::own(&lists[0], &lists[1], subject)?.complete.into(),
        )
    }

    /// Refuses a new service at the address of another user or of a list for everybody (RFC 4826 section 4.4.5). OMA clients use
    /// their own address with a parameter.
    async fn check_new_services(
        &self,
        body: Option<&[u8]>,
        subject: &DocumentSubject<'_>,
    ) -> Result<(), Failure> {
        let present = self.service.documents.get(self.caller, self.subject, self.kind).await?;
        let [old, new] = [&present.document[..], &self.changed(&present, body)?.0]
            .map(|services| document_kinds::lists::service_addresses(services, subject));
        for address in new.difference(&old).filter(|address| address.domain() == subject.key.domain()) {
            let user = self.service.readers.resolve(RequestKind::Write, address).await?;
            let is_list =
                !self.service.documents.stored(address, DocumentKind::List).await?.document.is_empty();
            if is_list || user.is_account && user.main != *subject.key {
                let path = "rls-services/service/@uri".to_owned();
                return Err(XcapRefusal::NotUnique { path, value: address.uri() }.into());
            }
        }
        Ok(())
    }
}

/// Repeats [`update_own_lists`] while the managers fail. Never answers 503, which would mean that nothing was stored.
async fn finish_own_lists(
    service: Arc<ApiService>,
    caller: Caller,
    user: readers::ResolvedAddress,
) -> Result<(), Failure> {
    let subject = DocumentSubject { key: &user.main, addresses: &user.addresses };
    for _ in 0..OWN_LISTS_ATTEMPTS {
        match update_own_lists(&service, &caller, &subject).await {
            Err(Failure::Api(error))
                if error.status().is_server_error() || error.status() == StatusCode::TOO_MANY_REQUESTS =>
            {
                tokio::time::sleep(OWN_LISTS_PAUSE).await
            }
            result => return result,
        }
    }
    Err(ApiError::timed_out().into())
}

/// Stores the lists that the user can subscribe to, which follow from both of its documents about lists.
async fn update_own_lists(
    service: &ApiService,
    caller: &Caller,
    user: &DocumentSubject<'_>,
) -> Result<(), Failure> {
    // The update may be repeated for a minute, which the admission of the request does not cover.
    let caller = &service.gate.identify_again(caller).await?;
    let subject = user.key;
    let store = async |document: String| {
        service
            .documents
            .overwrite(caller, subject, DocumentKind::OwnLists, document.into(), Precondition::NONE)
            .await
    };
    let mut used = lists(service, caller, subject).await?;
    loop {
        let own = document_kinds::lists::own(&used[0], &used[1], user)?;
        match store(own.complete).await {
            // With its display names the document may be too large.
            Err(error) if matches!(error.status(), StatusCode::BAD_REQUEST | StatusCode::CONFLICT) => {
                store(own.addresses_only).await?
            }
            stored => stored?,
        };
        // Another client may have changed one of the documents meanwhile.
        let present = lists(service, caller, subject).await?;
        if std::mem::replace(&mut used, present) == used {
            return Ok(());
        }
    }
}

async fn lists(service: &ApiService, caller: &Caller, subject: &PresentityKey) -> ApiResult<Lists> {
    let read = async |kind: DocumentKind| service.documents.get(caller, subject, kind).await;
    Ok([read(DocumentKind::RlsServices).await?.document, read(DocumentKind::ResourceLists).await?.document])
}

/// Answers a GET for a document with this revision (RFC 9110 section 13.2.2).
fn respond(
    document: &[u8],
    revision: String,
    target: &XcapTarget,
    headers: &HeaderMap,
) -> Result<Response, Failure> {
    let found = xcap::read(document, target)?;
    let response = match Precondition::read(headers).check(Some(&revision)) {
        Ok(()) => ([(header::CONTENT_TYPE, found.content_type)], found.body).into_response(),
        Err(UnmetCondition::IfMatch) => return Err(XcapRefusal::EntityTagMismatch.into()),
        Err(UnmetCondition::IfNoneMatch) => StatusCode::NOT_MODIFIED.into_response(),
    };
    Ok((etag(Some(revision)), response).into_response())
}

fn text(headers: &HeaderMap, name: header::HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Failure::Api(error) => error.into_response(),
            Failure::Unauthorized(challenges) => {
                let error = "log in with the user name and the password of the phone";
                let mut response =
                    ApiError::new(StatusCode::UNAUTHORIZED, error, "by digest").into_response();
                let values = challenges.iter().filter_map(|value| HeaderValue::from_str(value).ok());
                for value in values {
                    response.headers_mut().append(header::WWW_AUTHENTICATE, value);
                }
                response
            }
            Failure::Refused(refusal) => {
                let status = StatusCode::from_u16(refusal.status()).unwrap_or(StatusCode::BAD_REQUEST);
                let mut response = match refusal.body() {
                    Some(body) => {
                        ([(header::CONTENT_TYPE, "application/xcap-error+xml")], body).into_response()
                    }
                    None => ApiError::new(status, refusal.to_string(), "see RFC 4825").into_response(),
                };
                *response.status_mut() = status;
                if let Some(allow) = refusal.allow() {
                    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static(allow));
                }
                response
            }
        }
    }
}

impl From<XcapRefusal> for Failure {
    fn from(refusal: XcapRefusal) -> Failure {
        Failure::Refused(refusal)
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        Failure::Api(error)
    }
}
