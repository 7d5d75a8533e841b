//! Converts the messages of the router to those of a gRPC stream between managers, and back.

mod api;
pub(crate) mod calls;
mod exchange;
mod form;
mod protobuf;
#[cfg(test)]
mod tests;

use presence_agent::exchange::CallNumber;

pub use self::protobuf::{
    accept, begin, decode_from_replica, decode_to_replica, encode_from_replica, encode_to_replica,
};

/// Feeds travel in far smaller pieces. The largest message is an answer with the documents of a list.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// A message that cannot be encoded or decoded.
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
