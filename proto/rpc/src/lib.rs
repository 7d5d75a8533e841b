//! The gRPC clients and servers of the services in the .proto files. Their messages are in the crate `proto`, which needs no runtime.
//!
//! The operations of the API travel as encoded messages, so that the code which sends, repeats and answers them is compiled once.
//! The services between servers have tonic's typed stubs, which encode a message directly into the buffer of its stream.

mod client;
mod codec;
mod failure;
mod server;
mod write;

pub use client::{EncodedReply, EncodedRequest, OperationCodec, ReceivedStream};
pub use failure::{RefusalCause, error_and_hint, invalid, reason, refused, retry_soon, status, with_clauses};
pub use server::{OperationServer, ReplyStream, RpcResult};
pub use write::WriteMetadata;

/// The `FileDescriptorSet` of the services on the port of the API, with their comments, for gRPC reflection.
pub const API_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/api.descriptors"));

/// Package `vedette.v1`.
pub mod v1 {
    #![allow(clippy::doc_markdown)]
    include!(concat!(env!("OUT_DIR"), "/clients/vedette.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/servers/vedette.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/operations.rs"));
}

/// The service of OpenTelemetry collectors.
pub mod otlp {
    #![allow(clippy::doc_markdown)]
    include!(concat!(env!("OUT_DIR"), "/clients/opentelemetry.proto.collector.trace.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/servers/opentelemetry.proto.collector.trace.v1.rs"));
}
