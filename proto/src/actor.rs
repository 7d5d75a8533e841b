//! The metadata of a write that says who writes, through which door and from where.

use prost::Message as _;
use tonic::Request;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};

use crate::v1::AuditEntry;

const KEY: &str = "vedette-actor-bin";

pub fn set_actor(metadata: &mut MetadataMap, actor: &AuditEntry) {
    metadata.insert_bin(KEY, BinaryMetadataValue::from_bytes(&actor.encode_to_vec()));
}

/// Returns `None` if the sender has named no actor.
pub fn actor_of<T>(request: &Request<T>) -> Option<AuditEntry> {
    AuditEntry::decode(request.metadata().get_bin(KEY)?.to_bytes().ok()?).ok()
}
