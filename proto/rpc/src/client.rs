//! Sends an operation to one server.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, TryStreamExt};
use prost::Message;
use proto::{Operation, OperationInfo};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Extensions, IntoRequest, Request, Status, Streaming};

use crate::codec::{self, BytesCodec};

/// The longest message of a reply, in bytes: the plan of the largest import.
const MAX_REPLY: usize = 128 * 1024 * 1024;

/// The conversions of an operation to and from the wire. The build implements this trait for every operation.
pub trait OperationCodec: Operation {
    /// The message, or a [`ReceivedStream`] of messages.
    type Reply: Send;

    fn encode(request: &Self::Request) -> Bytes;

    fn decode(reply: EncodedReply) -> Result<Self::Reply, Status>;
}

/// A request of any operation. It can be sent several times.
pub struct EncodedRequest {
    pub operation: OperationInfo,
    pub metadata: MetadataMap,
    pub message: Bytes,
}

/// The reply to an [`EncodedRequest`], for [`OperationCodec::decode`].
#[derive(Debug)]
pub enum EncodedReply {
    Message(Bytes),
    Stream(Box<Streaming<Bytes>>),
}

/// The messages of an operation whose reply is a stream.
#[derive(Debug)]
pub struct ReceivedStream<M> {
    messages: Box<Streaming<Bytes>>,
    decode: fn(Bytes) -> Result<M, Status>,
}

impl EncodedRequest {
    pub fn new<O: OperationCodec>(request: impl IntoRequest<O::Request>) -> EncodedRequest {
        let (metadata, _, message) = request.into_request().into_parts();
        EncodedRequest { operation: O::INFO, metadata, message: O::encode(&message) }
    }

    /// Sends a copy of the request. Returns when the reply is complete, or when its stream has begun.
    pub fn send(&self, channel: Channel) -> BoxFuture<'static, Result<EncodedReply, Status>> {
        let request = Request::from_parts(self.metadata.clone(), Extensions::new(), self.message.clone());
        let OperationInfo { path, is_stream, .. } = self.operation;
        Box::pin(async move {
            let mut client = Grpc::new(channel).max_decoding_message_size(MAX_REPLY);
            client.ready().await.map_err(|error| Status::from_error(error.into()))?;
            let response =
                client.server_streaming(request, PathAndQuery::from_static(path), BytesCodec).await?;
            let mut messages = response.into_inner();
            if is_stream {
                return Ok(EncodedReply::Stream(Box::new(messages)));
            }
            let message = messages.message().await?;
            // The trailers have the status, which may be an error even after a message.
            messages.trailers().await?;
            message.map(EncodedReply::Message).ok_or_else(|| Status::internal("the response has no message"))
        })
    }
}

impl EncodedReply {
    pub(crate) fn into_message<M: Message + Default>(self) -> Result<M, Status> {
        match self {
            EncodedReply::Message(message) => codec::decode(message),
            EncodedReply::Stream(_) => Err(of_another_operation()),
        }
    }

    pub(crate) fn into_stream<M: Message + Default>(self) -> Result<ReceivedStream<M>, Status> {
        match self {
            EncodedReply::Stream(messages) => Ok(ReceivedStream { messages, decode: codec::decode }),
            EncodedReply::Message(_) => Err(of_another_operation()),
        }
    }
}

impl<M> ReceivedStream<M> {
    /// Returns the next message, or `None` if the stream has ended with OK.
    pub async fn message(&mut self) -> Result<Option<M>, Status> {
        self.try_next().await
    }
}

impl<M> Stream for ReceivedStream<M> {
    type Item = Result<M, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let decode = self.decode;
        self.messages.poll_next_unpin(context).map(|next| next.map(|message| decode(message?)))
    }
}

fn of_another_operation() -> Status {
    Status::internal("the reply belongs to another operation")
}
