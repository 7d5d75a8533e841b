//! ETags and the conditions of writes over HTTP. The revision of a document is its log position; that of a person is a version of the
//! catalogue.

use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, IntoResponseParts, Response};
use proto::{Precondition, UnmetCondition, v1};
use serde::Serialize;

use crate::error::{ApiError, ApiResult};

/// The position of a document that is not stored, such as the list of a department.
const NOT_STORED: &str = "0.0";

/// The condition in the headers of a request.
#[derive(Default)]
pub struct Conditional(pub Precondition);

/// A JSON response, with the revision for its ETag if the thing is stored.
pub struct Tagged<T>(pub T, pub Option<String>);

pub type TaggedReply<T> = ApiResult<Tagged<T>>;

/// Returns the revision of a document; `None` if no document is stored.
pub fn revision(document: &v1::Document) -> Option<String> {
    let is_stored = !document.document.is_empty() && document.position != NOT_STORED;
    is_stored.then(|| document.position.clone())
}

/// Compares a condition with the document that a change is made from.
pub fn check(condition: &Precondition, present: &v1::Document) -> ApiResult<()> {
    condition.check(revision(present)).map_err(|unmet| {
        ApiError::new(StatusCode::PRECONDITION_FAILED, unmet.reason("the document"), UnmetCondition::REMEDY)
    })
}

pub fn etag(revision: Option<String>) -> impl IntoResponseParts {
    revision.map(|revision| [(header::ETAG, Precondition::entity_tag(revision))])
}

impl<T> Tagged<T> {
    /// An empty revision gives no ETag.
    pub fn at(revision: String, value: T) -> Tagged<T> {
        Tagged(value, Some(revision).filter(|revision| !revision.is_empty()))
    }
}

impl Conditional {
    /// Returns the condition that nothing is stored yet.
    pub fn if_new() -> Conditional {
        let headers = [(header::IF_NONE_MATCH, header::HeaderValue::from_static("*"))];
        Conditional(Precondition::read(&headers.into_iter().collect()))
    }

    /// Returns the condition that the thing still has this revision. An empty revision gives no condition.
    pub fn if_revision(revision: &str) -> Conditional {
        if revision.is_empty() {
            return Conditional::default();
        }
        let tag = Precondition::entity_tag(revision.escape_default());
        let tag = header::HeaderValue::try_from(tag).expect("an escaped text is printable ASCII");
        Conditional(Precondition::read(&[(header::IF_MATCH, tag)].into_iter().collect()))
    }
}

impl<S: Sync> FromRequestParts<S> for Conditional {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Conditional, !> {
        Ok(Conditional(Precondition::read(&parts.headers)))
    }
}

impl<T: Serialize> IntoResponse for Tagged<T> {
    fn into_response(self) -> Response {
        (etag(self.1), Json(self.0)).into_response()
    }
}

/// Returns the condition that a person or a tenant still has the revision of a form.
pub fn unchanged_since(revision: Option<u64>) -> Precondition {
    revision.map(|revision| Conditional::if_revision(&revision.to_string()).0).unwrap_or_default()
}
