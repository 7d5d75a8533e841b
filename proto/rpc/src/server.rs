//! Serves the operations of one service. The build writes the service's trait, and its [`Methods`].

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use tonic::body::Body;
use tonic::codegen::{Body as HttpBody, Service, StdError, http};
use tonic::server::{Grpc, NamedService, ServerStreamingService};
use tonic::{Request, Response, Status};

use crate::codec::{self, BytesCodec};

/// tonic's default for the longest request, in bytes.
const MAX_REQUEST: usize = 4 * 1024 * 1024;

/// The result of a method of a service.
pub type RpcResult<T> = Result<Response<T>, Status>;

/// The reply of an operation that sends a stream. The call ends at the first error.
pub type ReplyStream<M> = BoxStream<'static, Result<M, Status>>;

/// The reply of a method that is still running. On the wire a single message is a stream of one.
pub type PendingReply<'a, R = ReplyStream<Bytes>> = BoxFuture<'a, Result<Response<R>, Status>>;

/// Decodes a request, and calls one method of the service `S`.
pub type Method<S> = for<'a> fn(&'a S, Request<Bytes>) -> Result<PendingReply<'a>, Status>;

/// The table of a service's methods.
pub trait Methods: Send + Sync + 'static {
    /// As in "vedette.v1.Presence".
    const SERVICE: &'static str;

    fn find(path: &str) -> Option<Method<Self>>;
}

/// The gRPC server of a service whose rpcs are operations, such as [`PresenceServer`](crate::v1::presence_server::PresenceServer).
pub struct OperationServer<S: ?Sized> {
    service: Arc<S>,
    max_request: usize,
}

/// One method of one service, without their types.
struct Handler(Box<dyn Fn(Request<Bytes>) -> PendingReply<'static> + Send>);

impl<S: Methods + ?Sized> OperationServer<S> {
    pub(crate) fn of(service: Arc<S>) -> Self {
        OperationServer { service, max_request: MAX_REQUEST }
    }

    /// Refuses requests of more than so many bytes.
    pub fn max_decoding_message_size(self, max_request: usize) -> Self {
        OperationServer { max_request, ..self }
    }

    fn handler(&self, path: &str) -> Option<Handler> {
        let method = S::find(path)?;
        let service = self.service.clone();
        Some(Handler(Box::new(move |request| {
            let service = service.clone();
            Box::pin(async move { method(&service, request)?.await })
        })))
    }
}

impl<S: ?Sized> Clone for OperationServer<S> {
    fn clone(&self) -> Self {
        OperationServer { service: self.service.clone(), max_request: self.max_request }
    }
}

impl<S: Methods + ?Sized> NamedService for OperationServer<S> {
    const NAME: &'static str = S::SERVICE;
}

impl<S, B> Service<http::Request<B>> for OperationServer<S>
where
    S: Methods + ?Sized,
    B: HttpBody<Data = Bytes, Error: Into<StdError>> + Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Self::Response, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        serve(self.handler(request.uri().path()), self.max_request, request.map(Body::new))
    }
}

impl ServerStreamingService<Bytes> for Handler {
    type Response = Bytes;
    type ResponseStream = ReplyStream<Bytes>;
    type Future = PendingReply<'static>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        (self.0)(request)
    }
}

fn serve(
    handler: Option<Handler>,
    max_request: usize,
    request: http::Request<Body>,
) -> BoxFuture<'static, Result<http::Response<Body>, !>> {
    Box::pin(async move {
        // Without a message, because clients show only the message of a method that exists and refuses.
        let Some(handler) = handler else { return Ok(Status::unimplemented("").into_http()) };
        let mut grpc = Grpc::new(BytesCodec).max_decoding_message_size(max_request);
        Ok(grpc.server_streaming(handler, request).await)
    })
}

pub fn decoded<M: Message + Default>(request: Request<Bytes>) -> Result<Request<M>, Status> {
    let (metadata, extensions, message) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, codec::decode(message)?))
}

pub fn answer_once<M: Message + 'static>(reply: PendingReply<'_, M>) -> PendingReply<'_> {
    Box::pin(async move { Ok(reply.await?.map(|message| once(codec::encode(&message)))) })
}

pub fn answer_with_stream<M: Message + 'static>(reply: PendingReply<'_, ReplyStream<M>>) -> PendingReply<'_> {
    Box::pin(async move {
        Ok(reply.await?.map(|messages| messages.map_ok(|message| codec::encode(&message)).boxed()))
    })
}

fn once(message: Bytes) -> ReplyStream<Bytes> {
    stream::iter([Ok(message)]).boxed()
}
