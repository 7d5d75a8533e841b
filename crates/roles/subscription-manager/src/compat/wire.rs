//! The codecs of the gRPC service `Groups`, which managers use with each other below level 4.
//!
//! Its messages are those of release 0.3.0: protobuf with MessagePack inside (`frozen`). They differ from those of the router in three ways,
//! for which each end keeps some state:
//!
//! * A feed begins again with one message, which has all lists.
//! * The counts of subscriptions travel as differences.
//! * A question about watches has no number, and may get no answer.

mod caller;
mod conversions;
mod frozen;
mod replica;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::caller::Level3Caller;
pub use self::replica::Level3Replica;
use crate::wire::WireFault;

/// The limit of release 0.3.0, which sends all lists of a group in one message.
pub const MAX_LEVEL_3_BYTES: usize = 1 << 30;

fn pack<T: Serialize>(value: T) -> Result<Bytes, WireFault> {
    rmp_serde::to_vec_named(&value).map(Bytes::from).map_err(WireFault::invalid)
}

fn unpack<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireFault> {
    rmp_serde::from_slice(bytes).map_err(WireFault::invalid)
}
