//! The gRPC and storage messages: the public services (`auth`, `presence`, `admin`, `directory`), the internal ones
//! between nodes (`raft`, `replica`, `membership`), and the format of backups (`backup`). Their documentation is in
//! the .proto files.

mod calendar_clock;
mod failure;
mod health;
mod operation;
mod pbx_link;
mod precondition;
mod write;

pub use failure::{RefusalCause, reason};
pub use operation::{Operation, OperationInfo, OperationKind, Right, Unstamped};
pub use precondition::{Precondition, UnmetCondition};
pub use write::WriteMetadata;

/// The `FileDescriptorSet` of the services on the port of the API, with their comments, for gRPC reflection.
pub const API_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/api.descriptors"));

/// Returns the present report of this process. The binary gives this function to its roles.
pub type SupportReporter = std::sync::Arc<dyn Fn() -> v1::SupportReport + Send + Sync>;

/// Package `vedette.v1`.
pub mod v1 {
    #![allow(clippy::large_enum_variant, clippy::doc_markdown)]
    tonic::include_proto!("vedette.v1");
}

/// A type for each [`Operation`].
pub mod op {
    use tonic::Streaming;

    use crate::operation::{Operation, OperationInfo, OperationKind, Right, Unstamped, only_message};
    use crate::v1;

    include!(concat!(env!("OUT_DIR"), "/operations.rs"));
}

/// The messages that OpenTelemetry collectors accept.
pub mod otlp {
    #![allow(clippy::doc_markdown)]
    tonic::include_proto!("opentelemetry.proto.collector.trace.v1");
}
