//! The functions of `axum::routing`, with the type of each handler erased.
//!
//! axum wraps a handler in several generic services. For each of them rustc would compile a copy, and prove again that the handler's state
//! is `Send` (crates/DESIGN.md). So join two methods of one path with `merge`, and not with `MethodRouter::post`.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter};
use futures_util::future::BoxFuture;

/// What the handlers of a router share.
pub trait RouterState: Clone + Send + Sync + 'static {}

impl<S: Clone + Send + Sync + 'static> RouterState for S {}

/// The future of every `async fn` that axum accepts as a handler.
pub type PendingResponse = BoxFuture<'static, Response>;

#[derive(Clone)]
struct BoxedHandler<S>(Arc<dyn Fn(Request, S) -> PendingResponse + Send + Sync>);

pub fn get<T, S: RouterState>(handler: impl Handler<T, S, Future = PendingResponse>) -> MethodRouter<S> {
    on(MethodFilter::GET, handler)
}

pub fn post<T, S: RouterState>(handler: impl Handler<T, S, Future = PendingResponse>) -> MethodRouter<S> {
    on(MethodFilter::POST, handler)
}

pub fn put<T, S: RouterState>(handler: impl Handler<T, S, Future = PendingResponse>) -> MethodRouter<S> {
    on(MethodFilter::PUT, handler)
}

pub fn patch<T, S: RouterState>(handler: impl Handler<T, S, Future = PendingResponse>) -> MethodRouter<S> {
    on(MethodFilter::PATCH, handler)
}

pub fn delete<T, S: RouterState>(handler: impl Handler<T, S, Future = PendingResponse>) -> MethodRouter<S> {
    on(MethodFilter::DELETE, handler)
}

pub fn on<T, S: RouterState>(
    method: MethodFilter,
    handler: impl Handler<T, S, Future = PendingResponse>,
) -> MethodRouter<S> {
    let boxed = BoxedHandler(Arc::new(move |request, state| handler.clone().call(request, state)));
    axum::routing::on(method, boxed)
}

impl<S: RouterState> Handler<(), S> for BoxedHandler<S> {
    type Future = PendingResponse;

    fn call(self, request: Request, state: S) -> PendingResponse {
        (self.0)(request, state)
    }
}
