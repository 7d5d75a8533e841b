//! Runs the calls of a gRPC service in the pool of threads, so that a search or an import delays neither phones nor heartbeats.

use std::task::{Context, Poll};

use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;

/// The main thread still polls and encodes the response, so a stream that computes its messages needs a task of its own.
#[derive(Clone)]
pub struct Pooled<S>(pub S);

impl<S: NamedService> NamedService for Pooled<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, R> Service<R> for Pooled<S>
where
    S: Service<R, Response: Send + 'static, Error: Send + 'static, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<S::Response, S::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: R) -> Self::Future {
        Box::pin(runtime::in_pool(self.0.call(request)))
    }
}
