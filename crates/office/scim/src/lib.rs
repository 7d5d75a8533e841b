//! SCIM 2.0 for users (RFC 7643, RFC 7644): the door through which an identity provider supplies the people of one tenant.
//!
//! | file | what |
//! |---|---|
//! | this file | routes, lists and errors |
//! | `users` | makes a row for the reconciliation of each write, and finds users |
//! | `resource` | the attributes of a user, and PATCH |
//! | `filter` | filters and attribute paths |
//! | `schema` | the table of the attributes, and the documents that announce them |

mod filter;
mod resource;
mod schema;
mod users;

use std::sync::Arc;

use api::error::ApiError;
use api::managers::clock;
use api::metrics::refused;
use api::refusals::RouteLabel;
use api::rest::counted;
use api::rest::input::{Segments, Sent, body};
use api::server::routing::{delete, get, patch, post, put};
use api::server::{MAX_BODY, REQUEST_TIME};
use api::service::ApiService;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{StatusCode, Uri, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Json, Router};
use reasons::Reason;
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use self::filter::Filter;
use self::resource::{Projection, UserAttributes, member};
use self::users::Users;

pub const ROOT: &str = "/scim/v2";
const OTHER_PATHS: &str = "/scim/v2/{*rest}";
/// The most users in one answer.
const MAX_RESULTS: u32 = 200;

type Object = Map<String, Value>;
type ScimAnswer = Result<Response, ScimError>;
type PathId = Result<Segments<String>, ApiError>;

/// An error in the form of RFC 7644 section 3.12.
#[derive(Debug)]
pub struct ScimError {
    error: ApiError,
    scim_type: Option<ScimType>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ScimType {
    InvalidFilter,
    InvalidPath,
    InvalidSyntax,
    InvalidValue,
    Mutability,
    NoTarget,
    TooMany,
    Uniqueness,
}

pub fn router(service: Arc<ApiService>) -> Router {
    Router::new()
        .route("/scim/v2/Users", get(list).merge(post(create)))
        .route("/scim/v2/Users/", get(list))
        .route("/scim/v2/Users/{id}", get(read).merge(put(replace)))
        .route("/scim/v2/Users/{id}", patch(modify).merge(delete(remove)))
        .route("/scim/v2/Users/.search", post(search))
        .route("/scim/v2/.search", post(search))
        .route("/scim/v2/ServiceProviderConfig", get(features))
        .route("/scim/v2/ResourceTypes", get(resource_types))
        .route("/scim/v2/ResourceTypes/{id}", get(resource_type))
        .route("/scim/v2/Schemas", get(schemas))
        .route("/scim/v2/Schemas/{id}", get(one_schema))
        .method_not_allowed_fallback(no_such_method)
        .route(OTHER_PATHS, any(no_such_path))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(from_fn(in_time))
        .layer(from_fn(counted))
        .with_state(service)
}

async fn in_time(request: Request, next: Next) -> Response {
    let response = timeout(REQUEST_TIME, next.run(request)).await;
    let response = response.map_err(|_| ScimError::from(ApiError::timed_out()));
    (Extension(RouteLabel(ROOT)), response).into_response()
}

async fn list(users: Users, uri: Uri) -> ScimAnswer {
    page(&users, &parameters(&uri)).await
}

async fn search(users: Users, sent: Sent<Object>) -> ScimAnswer {
    page(&users, &object(sent)?).await
}

/// Answers a query (RFC 7644 section 3.4.2).
async fn page(users: &Users, parameters: &Object) -> ScimAnswer {
    let filter = match member(parameters, "filter") {
        None => None,
        Some(text) => Some(Filter::parse(text.as_str().unwrap_or_default())?),
    };
    let start_index = number(parameters, "startIndex")?.unwrap_or(1).max(1);
    let count = number(parameters, "count")?.unwrap_or(MAX_RESULTS).min(MAX_RESULTS);
    let projection = Projection::of(parameters);
    let (resources, total) = users.find(filter.as_ref(), start_index - 1, count).await?;
    let resources = resources.into_iter().map(|resource| projection.apply(resource)).collect();
    Ok(list_response(resources, start_index, total))
}

async fn create(users: Users, uri: Uri, sent: Sent<Object>) -> ScimAnswer {
    let attributes = UserAttributes::active().replaced(&object(sent)?)?;
    let attributes = attributes.dated(&UserAttributes::default(), clock::now().0);
    let id = users.create(&attributes).await?;
    let location = [(header::LOCATION, users.location(id))];
    Ok((StatusCode::CREATED, location, user_response(users.resource(id, &attributes), &uri)).into_response())
}

async fn read(users: Users, id: PathId, uri: Uri) -> ScimAnswer {
    Ok(user_response(users.read(&id?.0).await?, &uri))
}

async fn replace(users: Users, id: PathId, uri: Uri, sent: Sent<Object>) -> ScimAnswer {
    let sent = object(sent)?;
    let resource = users.change(&id?.0, &sent, UserAttributes::replaced).await?;
    Ok(user_response(resource, &uri))
}

async fn modify(users: Users, id: PathId, uri: Uri, sent: Sent<Object>) -> ScimAnswer {
    let sent = object(sent)?;
    let resource = users.change(&id?.0, &sent, UserAttributes::patched).await?;
    Ok(user_response(resource, &uri))
}

async fn remove(users: Users, id: PathId) -> ScimAnswer {
    users.remove(&id?.0).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn features(users: Users) -> Response {
    response(schema::service_provider_config(&users.root))
}

async fn resource_types(users: Users) -> Response {
    whole_list(schema::resource_types(&users.root))
}

async fn resource_type(users: Users, id: PathId) -> ScimAnswer {
    with_id(schema::resource_types(&users.root), &id?.0)
}

async fn schemas(users: Users) -> Response {
    whole_list(schema::schemas(&users.root))
}

async fn one_schema(users: Users, id: PathId) -> ScimAnswer {
    with_id(schema::schemas(&users.root), &id?.0)
}

async fn no_such_path() -> ScimError {
    let hint = "use /Users, and turn off the provisioning of groups";
    ApiError::not_found("there is nothing at this path", hint).into()
}

async fn no_such_method() -> ScimError {
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "this path has no such method", "see the header Allow")
        .into()
}

/// Returns the query in the form of a search request. Entra adds flags of its own, so unknown parameters are no error.
fn parameters(uri: &Uri) -> Object {
    let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    pairs.into_owned().map(|(name, value)| (name, Value::String(value))).collect()
}

/// Reads a parameter of paging. A negative number counts as 0 (RFC 7644 section 3.4.2.4).
fn number(parameters: &Object, name: &str) -> Result<Option<u32>, ScimError> {
    let Some(value) = member(parameters, name) else { return Ok(None) };
    let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    let invalid =
        || ScimType::InvalidValue.because(format!("{name} cannot be {value}"), "send a whole number");
    Ok(Some(u32::try_from(number.ok_or_else(invalid)?.max(0)).unwrap_or(u32::MAX)))
}

fn object(sent: Sent<Object>) -> Result<Object, ScimError> {
    body(sent, "send a JSON object").map_err(|error| {
        let scim_type = (error.status() == StatusCode::BAD_REQUEST).then_some(ScimType::InvalidSyntax);
        ScimError { error, scim_type }
    })
}

fn with_id(resources: Vec<Value>, id: &str) -> ScimAnswer {
    let found = resources.into_iter().find(|resource| resource["id"] == id);
    found.map(response).ok_or_else(|| ScimError::not_found(id))
}

fn user_response(resource: Value, uri: &Uri) -> Response {
    response(Projection::of(&parameters(uri)).apply(resource))
}

fn whole_list(resources: Vec<Value>) -> Response {
    let total = resources.len();
    list_response(resources, 1, total)
}

fn list_response(resources: Vec<Value>, start_index: u32, total: usize) -> Response {
    response(json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
        "totalResults": total,
        "startIndex": start_index,
        "itemsPerPage": resources.len(),
        "Resources": resources,
    }))
}

fn response(document: Value) -> Response {
    ([(header::CONTENT_TYPE, "application/scim+json")], Json(document)).into_response()
}

impl ScimType {
    fn because(self, reason: impl Into<Reason>, remedy: impl Into<Reason>) -> ScimError {
        ScimError { error: ApiError::bad_request(reason, remedy), scim_type: Some(self) }
    }

    /// Counts and returns the refusal of a request above a limit.
    fn above_limit(self, reason: String, remedy: &str) -> ScimError {
        refused("scim_limit");
        self.because(reason, remedy)
    }
}

impl ScimError {
    fn not_found(id: &str) -> ScimError {
        ApiError::not_found(format!("no resource has the id {id:?}"), "take the id from the list").into()
    }
}

impl From<ApiError> for ScimError {
    fn from(error: ApiError) -> ScimError {
        let scim_type = (error.status() == StatusCode::BAD_REQUEST).then_some(ScimType::InvalidValue);
        ScimError { error, scim_type }
    }
}

impl IntoResponse for ScimError {
    fn into_response(self) -> Response {
        let mut document = json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
            "status": self.error.status().as_str(),
            "detail": self.error.to_string(),
        });
        if let Some(scim_type) = self.scim_type {
            document["scimType"] = json!(scim_type);
        }
        self.error.with_body(response(document))
    }
}
