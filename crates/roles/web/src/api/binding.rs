//! Joins a route and its handler. A handler that returns other JSON than the route's reply does not compile.

use std::sync::Arc;

use axum::Json;
use axum::handler::Handler;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use http_api::{HttpMethod, HttpRoute, RouteDescription};

use crate::error::ApiError;
use crate::features::conditions::Tagged;
use crate::service::Service;

pub struct BoundRoute {
    pub route: RouteDescription,
    pub handler: MethodRouter<Arc<Service>>,
}

pub fn bind<const SEGMENTS: usize, Query, Body, Reply, Extractors: 'static, Arguments>(
    route: HttpRoute<SEGMENTS, Query, Body, Reply>,
    handler: impl Handler<Extractors, Arc<Service>> + Serves<Arguments, Reply>,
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

/// A handler whose result carries `Reply`.
pub trait Serves<Arguments, Reply> {}

/// A result of a handler that has `Reply` as its body.
pub trait Carries<Reply> {}

impl<Reply> Carries<Reply> for Json<Reply> {}
impl<Reply> Carries<Reply> for Tagged<Reply> {}
impl Carries<()> for StatusCode {}
impl<Reply, Head, Body: Carries<Reply>> Carries<Reply> for (Head, Body) {}
impl<Reply, Success: Carries<Reply>> Carries<Reply> for Result<Success, ApiError> {}
/// A reply that is streamed, or that has several formats, is not checked.
impl<Reply> Carries<Reply> for Response {}

/// Implements [`Serves`] for functions with these arguments, and with fewer.
macro_rules! serves {
    ($($first:ident $(, $rest:ident)*)?) => {
        impl<Function, Reply, Pending, $($first, $($rest),*)?> Serves<($($first, $($rest),*)?), Reply> for Function
        where
            Function: FnOnce($($first, $($rest),*)?) -> Pending,
            Pending: Future<Output: Carries<Reply>>,
        {
        }
        $(serves!($($rest),*);)?
    };
}

serves!(A, B, C, D, E, F, G, H);
