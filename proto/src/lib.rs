//! The messages of gRPC and of storage, and the operations of the API. Their documentation is in the .proto files.
//!
//! The clients and servers are in the crate `rpc`, so that the pure crates do not wait for tonic and its runtime.

mod calendar_clock;
mod clauses;
mod health;
mod operation;
mod pbx_link;
mod precondition;

pub use clauses::{clauses_of, reason_of};
pub use operation::{Operation, OperationInfo, OperationKind, Right, Unstamped};
pub use precondition::{Precondition, UnmetCondition};

/// Returns the present report of this process. The binary gives this function to its roles.
pub type SupportReporter = std::sync::Arc<dyn Fn() -> v1::SupportReport + Send + Sync>;

/// Package `vedette.v1`.
pub mod v1 {
    #![allow(clippy::large_enum_variant, clippy::doc_markdown)]
    include!(concat!(env!("OUT_DIR"), "/vedette.v1.rs"));
}

/// A type for each [`Operation`].
pub mod op {
    use crate::operation::{Operation, OperationInfo, OperationKind, Right, Unstamped};
    use crate::v1;

    include!(concat!(env!("OUT_DIR"), "/operations.rs"));
}

/// The messages that OpenTelemetry collectors accept.
pub mod otlp {
    #![allow(clippy::doc_markdown)]
    include!(concat!(env!("OUT_DIR"), "/opentelemetry.proto.collector.trace.v1.rs"));
}
