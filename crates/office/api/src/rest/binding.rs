//! Joins a route and its handler. A handler with another type of query, body or reply than its route does not compile.

use std::sync::Arc;

use axum::body::Body as File;
use axum::handler::Handler;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter};
use axum::{Extension, Json};
use http_api::json::WantedPeople;
use http_api::query::EventsQuery;
use http_api::{HttpMethod, HttpRoute, RouteDescription};

use super::input::{Parameters, PresentityPath, Segments, Sent, Shared};
use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::features::conditions::{Conditional, Tagged};
use crate::server::ClientAddress;
use crate::server::base_path::BaseUrl;
use crate::server::routing::{PendingResponse, on};
use crate::service::ApiService;

pub struct BoundRoute {
    pub route: RouteDescription,
    pub handler: MethodRouter<Arc<ApiService>>,
}

pub fn bind<const SEGMENTS: usize, Query, Body, Reply, Extractors: 'static, Arguments>(
    route: HttpRoute<SEGMENTS, Query, Body, Reply>,
    handler: impl Handler<Extractors, Arc<ApiService>, Future = PendingResponse>
    + Serves<Arguments, Query, Body, Reply>,
) -> BoundRoute {
    let route = route.description();
    let method = match route.method {
        HttpMethod::Get => MethodFilter::GET,
        HttpMethod::Put => MethodFilter::PUT,
        HttpMethod::Post => MethodFilter::POST,
        HttpMethod::Patch => MethodFilter::PATCH,
        HttpMethod::Delete => MethodFilter::DELETE,
    };
    BoundRoute { route, handler: on(method, handler) }
}

/// A handler whose arguments fit `Query` and `Body`, and whose result carries `Reply`.
pub trait Serves<Arguments, Query, Body, Reply> {}

/// An argument of a handler that reads no other query and no other body than these.
pub trait Fits<Query, Body> {}

impl<Query, Body> Fits<Query, Body> for Parameters<Query> {}
impl<Query, Body> Fits<Query, Body> for Sent<Body> {}
// A query that repeats a parameter is read as pairs.
impl Fits<EventsQuery, ()> for Parameters<Vec<(String, String)>> {}
impl Fits<WantedPeople, ()> for Parameters<Vec<(String, String)>> {}

macro_rules! fit_every_route {
    ($($argument:ident $(<$inner:ident>)?),*) => {
        $(impl<Query, Body, $($inner)?> Fits<Query, Body> for $argument $(<$inner>)? {})*
    };
}

fit_every_route!(Shared, Extension<T>, Caller, ClientAddress, BaseUrl, Method, HeaderMap, Conditional);
fit_every_route!(PresentityPath, Segments<T>, File);

/// A result of a handler that has `Reply` as its body.
pub trait Carries<Reply> {}

impl<Reply> Carries<Reply> for Json<Reply> {}
impl<Reply> Carries<Reply> for Tagged<Reply> {}
impl Carries<()> for StatusCode {}
impl<Reply, Head, Body: Carries<Reply>> Carries<Reply> for (Head, Body) {}
impl<Reply, Success: Carries<Reply>> Carries<Reply> for ApiResult<Success> {}
/// A reply that is streamed, or that has several formats, is not checked.
impl<Reply> Carries<Reply> for Response {}

/// Implements [`Serves`] for functions with these arguments, and with fewer.
macro_rules! serves {
    ($($first:ident $(, $rest:ident)*)?) => {
        impl<Function, Query, Body, Reply, Pending, $($first, $($rest),*)?>
            Serves<($($first, $($rest),*)?), Query, Body, Reply> for Function
        where
            $($first: Fits<Query, Body>, $($rest: Fits<Query, Body>,)*)?
            Function: FnOnce($($first, $($rest),*)?) -> Pending,
            Pending: Future<Output: Carries<Reply>>,
        {
        }
        $(serves!($($rest),*);)?
    };
}

serves!(A, B, C, D, E, F, G, H);
