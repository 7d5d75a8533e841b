//! XCAP (RFC 4825): clients manage their rules, lists and permanent status as XML documents under `/xcap-root`.
//!
//! Users log in with the digest credentials of their phone; a bearer token with rights for the user works too. The documents
//! are stored by the managers, `xcap` has the rules.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Request, State as Shared};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use placement::PresentityKey;
use presence::format::pidf::STORED_DOCUMENT_BYTES;
use presence::format::resource_lists::MOST_ENTRIES;
use proto::v1;
use xcap::{Refusal, Target, Tree, Usage};

use crate::caller::Caller;
use crate::error::ApiError;
use crate::service::Service;

const ROOT: &str = "/xcap-root";
/// The name of the document with the lists that a user can subscribe to, made from the other two.
const OWN_LISTS: &str = "own-lists";

pub fn router(service: Arc<Service>) -> Router {
    Router::new()
        .route(&format!("{ROOT}/{{*path}}"), any(handle))
        .layer(DefaultBodyLimit::max(xcap::DOCUMENT_BYTES))
        .with_state(service)
}

/// Why a request is not served.
enum Failure {
    Refused(Refusal),
    Api(ApiError),
    /// The values of WWW-Authenticate.
    Unauthorized(Vec<String>),
}

async fn handle(Shared(service): Shared<Arc<Service>>, request: Request) -> Response {
    let guest = Caller::guest(request.extensions());
    let (Parts { uri, method, headers, .. }, body) = request.into_parts();
    let body = axum::body::to_bytes(body, xcap::DOCUMENT_BYTES).await;
    let answer = async {
        let body = body.map_err(|_| Refusal::TooLarge)?;
        let path = uri.path().strip_prefix(ROOT).unwrap_or_default();
        let target = Target::parse(path, uri.query())?;
        let owner = match &target.tree {
            Tree::Global if target.usage == Usage::Capabilities => {
                let capabilities = xcap::capabilities();
                let found = xcap::read(capabilities.as_bytes(), &target)?;
                return Ok(typed(found.content_type, found.body));
            }
            Tree::Global => return Err(Refusal::UnknownPath(path.to_owned()).into()),
            Tree::User(user) => service.user(user)?,
        };
        let caller = identify(&service, guest?, &owner, &method, &headers).await?;
        let request = Exchange {
            service: &service,
            caller: &caller,
            owner: &owner,
            target: &target,
            headers: &headers,
        };
        match method {
            Method::GET | Method::HEAD => request.read().await,
            Method::PUT => request.write(&body).await,
            Method::DELETE => request.remove().await,
            _ => Err(Failure::Refused(Refusal::ReadOnly("a document with this method"))),
        }
    };
    answer.await.unwrap_or_else(IntoResponse::into_response)
}

async fn identify(
    service: &Service,
    guest: Caller,
    owner: &PresentityKey,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Caller, Failure> {
    let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let authorization = authorization.unwrap_or_default();
    let is_digest = authorization.get(..7).is_some_and(|scheme| scheme.eq_ignore_ascii_case("digest "));
    if !authorization.is_empty() && !is_digest {
        return Ok(service.identify(headers, guest)?);
    }
    let caller = service.log_in(guest.peer, owner, authorization, method.as_str()).await?;
    caller.map_err(Failure::Unauthorized)
}

/// The documents of a user about lists; empty if it has none.
#[derive(Clone, PartialEq)]
struct Lists {
    services: Bytes,
    lists: Bytes,
}

/// One request for a document of a user.
struct Exchange<'r> {
    service: &'r Service,
    caller: &'r Caller,
    owner: &'r PresentityKey,
    target: &'r Target,
    headers: &'r HeaderMap,
}

impl Exchange<'_> {
    async fn read(&self) -> Result<Response, Failure> {
        let held = self.service.document(self.caller, self.owner, self.name()).await?;
        if held.document.is_empty() {
            return Err(Refusal::NoDocument(self.target.document.clone()).into());
        }
        let found = xcap::read(&held.document, self.target)?;
        let tag = entity_tag(&held);
        if self.header(header::IF_NONE_MATCH).is_some_and(|known| known == "*" || known.contains(&*tag)) {
            return Ok(tagged(StatusCode::NOT_MODIFIED.into_response(), &tag));
        }
        Ok(tagged(typed(found.content_type, found.body), &tag))
    }

    async fn write(&self, body: &Bytes) -> Result<Response, Failure> {
        let content_type = self.header(header::CONTENT_TYPE).unwrap_or_default();
        let lists = self.lists().await?;
        let change = |held: &v1::Document| {
            self.check_tag(held)?;
            let present = Some(&*held.document).filter(|document| !document.is_empty());
            let written = xcap::write(present, self.target, content_type, body)?;
            self.check_lists(lists.clone(), &written.document)?;
            Ok::<_, Failure>((written.document.into(), written.is_new))
        };
        let (stored, is_new) =
            self.service.change_document(self.caller, self.owner, self.name(), change).await?;
        self.update_lists().await?;
        let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
        Ok(tagged(status.into_response(), &entity_tag(&stored)))
    }

    async fn remove(&self) -> Result<Response, Failure> {
        let change = |held: &v1::Document| {
            if held.document.is_empty() {
                return Err(Refusal::NoDocument(self.target.document.clone()).into());
            }
            self.check_tag(held)?;
            let left = xcap::remove(&held.document, self.target)?;
            Ok::<_, Failure>((left.unwrap_or_default().into(), ()))
        };
        let (stored, ()) = self.service.change_document(self.caller, self.owner, self.name(), change).await?;
        self.update_lists().await?;
        Ok(tagged(StatusCode::OK.into_response(), &entity_tag(&stored)))
    }

    /// Makes the lists that the user can subscribe to from both of its documents about lists.
    async fn update_lists(&self) -> Result<(), Failure> {
        while let Some(lists) = self.lists().await? {
            let own = self.own_lists(&lists)?.join("\n").into();
            self.service.overwrite_document(self.caller, self.owner, OWN_LISTS, own).await?;
            // Another client may have changed one of them meanwhile.
            if self.lists().await? == Some(lists) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the documents about lists, if the request concerns one of them.
    async fn lists(&self) -> Result<Option<Lists>, Failure> {
        if !matches!(self.target.usage, Usage::ResourceLists | Usage::RlsServices) {
            return Ok(None);
        }
        let read = async |name| self.service.document(self.caller, self.owner, name).await;
        let (services, lists) =
            (read("rls-services").await?.document, read("resource-lists").await?.document);
        Ok(Some(Lists { services, lists }))
    }

    /// Checks the lists that follow from a new document, before it is stored.
    fn check_lists(&self, lists: Option<Lists>, changed: &[u8]) -> Result<(), Refusal> {
        let Some(mut lists) = lists else { return Ok(()) };
        let changed = Bytes::copy_from_slice(changed);
        match self.target.usage {
            Usage::RlsServices => lists.services = changed,
            _ => lists.lists = changed,
        }
        self.own_lists(&lists).map(drop)
    }

    /// Returns the address of each list, and then those of its entries.
    fn own_lists(&self, Lists { services, lists }: &Lists) -> Result<Vec<String>, Refusal> {
        if services.is_empty() {
            return Ok(Vec::new());
        }
        let lists = Some(&**lists).filter(|lists| !lists.is_empty());
        let key = |uri: &String| PresentityKey::of_uri_in(uri, self.owner.domain());
        let mut own = Vec::new();
        for service in xcap::services_of(&self.owner.uri(), services, lists)? {
            // Nobody can subscribe to another kind of URI.
            let Some(address) = key(&service.uri) else { continue };
            let mut keys = vec![address];
            keys.extend(service.entries.iter().filter_map(key));
            if keys.len() > MOST_ENTRIES {
                let (count, most) = (keys.len() - 1, MOST_ENTRIES - 1);
                let fault = format!(
                    "the list {:?} would have {count} entries; at most {most} are served",
                    service.uri
                );
                return Err(Refusal::Constraint(fault));
            }
            own.push(keys.iter().map(PresentityKey::as_str).collect::<Vec<_>>().join(" "));
        }
        if own.iter().map(|list| list.len() + 1).sum::<usize>() > STORED_DOCUMENT_BYTES {
            return Err(Refusal::Constraint(format!(
                "the lists would have more than {STORED_DOCUMENT_BYTES} bytes of addresses together"
            )));
        }
        Ok(own)
    }

    /// Returns the name under which the managers store the document. A user has one of each kind.
    fn name(&self) -> &'static str {
        match self.target.usage {
            Usage::Capabilities => "xcap-caps",
            Usage::PresRules => "pres-rules",
            Usage::ResourceLists => "resource-lists",
            Usage::RlsServices => "rls-services",
            Usage::PidfManipulation => "pidf-manipulation",
        }
    }

    fn check_tag(&self, held: &v1::Document) -> Result<(), Refusal> {
        let tag = (!held.document.is_empty()).then(|| entity_tag(held));
        xcap::check_entity_tag(
            tag.as_deref(),
            self.header(header::IF_MATCH),
            self.header(header::IF_NONE_MATCH),
        )
    }

    fn header(&self, name: header::HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

fn entity_tag(held: &v1::Document) -> String {
    format!("\"{}\"", held.position)
}

fn typed(content_type: &'static str, body: Vec<u8>) -> Response {
    ([(header::CONTENT_TYPE, content_type)], body).into_response()
}

fn tagged(mut response: Response, tag: &str) -> Response {
    response.headers_mut().extend(HeaderValue::from_str(tag).ok().map(|tag| (header::ETAG, tag)));
    response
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

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::Refused(refusal)
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        Failure::Api(error)
    }
}
