//! Converts the messages of the router to those of a gRPC stream between managers, and back.
//!
//! Each end of a stream has a codec. From level 4 on both have [`ProtobufCodec`]; the codecs of level 3 are in `compat`.

mod api;
pub(crate) mod calls;
mod exchange;
pub(crate) mod form;
mod protobuf;
#[cfg(test)]
pub(crate) mod tests;

use presence_agent::exchange::CallNumber;
use proto::v1;
use router::{FromReplica, ToReplica};

pub use self::protobuf::ProtobufCodec;
pub(crate) use self::protobuf::{passed_request, passed_response, request_of};

/// Feeds travel in far smaller pieces. The largest message is an answer with the documents of a list.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// The codec at the manager that opens a stream.
pub trait CallerCodec: Default + Send + 'static {
    type Sent: Send + 'static;
    type Received: Send + 'static;

    /// Returns the first message of a stream.
    fn begin(group: v1::FollowGroup) -> Self::Sent;
    /// Returns the stored connectors and PBXs in a message. They are not for the router, so `decode` skips them.
    fn settings_in(message: &Self::Received) -> Option<&v1::StoredSettings>;
    fn encode(&mut self, message: ToReplica) -> Result<Self::Sent, WireError>;
    fn decode(&mut self, message: Self::Received) -> Result<Vec<FromReplica>, WireError>;
}

/// The codec at the manager that serves the group.
pub trait ReplicaCodec: Sized + Send + 'static {
    type Sent: Send + 'static;
    type Received: Send + 'static;

    /// Reads the first message of a stream.
    fn accept(first: Self::Received) -> Result<(Self, v1::FollowGroup), WireError>;
    fn settings(settings: v1::StoredSettings) -> Self::Sent;
    fn encode(&mut self, message: FromReplica) -> Result<Vec<Self::Sent>, WireError>;
    fn decode(
        &mut self,
        message: Self::Received,
        limits: &sip::MessageLimits,
    ) -> Result<Vec<ToReplica>, WireError>;
}

/// A message that a codec refuses.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{fault}")]
pub struct WireError {
    /// Only this call fails. Without a call the stream must end, because a feed would have a gap.
    pub call: Option<CallNumber>,
    pub fault: WireFault,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireFault {
    #[error("a message of another manager has a missing or unknown {0}")]
    Unknown(&'static str),
    #[error("a message of another manager is invalid: {0}")]
    Invalid(String),
    #[error("a message for another manager has {0} bytes; the limit is {MAX_MESSAGE_BYTES}")]
    TooLarge(usize),
    #[error("{0} cannot be sent to another manager")]
    Unsendable(&'static str),
}

impl WireFault {
    /// Returns the label in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            WireFault::Unknown(_) => "unknown",
            WireFault::Invalid(_) => "invalid",
            WireFault::TooLarge(_) => "too_large",
            WireFault::Unsendable(_) => "unsendable",
        }
    }

    pub(crate) fn invalid(reason: impl ToString) -> WireFault {
        WireFault::Invalid(reason.to_string())
    }

    pub(crate) fn in_call(self, call: CallNumber) -> WireError {
        WireError { call: Some(call), fault: self }
    }
}

impl From<WireFault> for WireError {
    fn from(fault: WireFault) -> WireError {
        WireError { call: None, fault }
    }
}
