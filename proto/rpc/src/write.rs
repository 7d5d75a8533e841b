//! The gRPC metadata of a write. The first door fixes it, and every attempt at every manager has the same.

use prost::Message as _;
use proto::Precondition;
use proto::v1::AuditEntry;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};

const IDEMPOTENCY_KEY: &str = "vedette-repeat-key";
const DEADLINE: &str = "vedette-deadline";
const ACTOR: &str = "vedette-actor-bin";
const ADMITTED_AT: &str = "vedette-admitted-at";

#[derive(Clone, Debug, Default, PartialEq)]
pub struct WriteMetadata {
    pub idempotency_key: Option<u128>,
    /// In the log time of the system group, in milliseconds.
    pub deadline: Option<u64>,
    /// Who writes, through which door and from where.
    pub actor: Option<AuditEntry>,
    /// The version of the catalogue in which the door found the person who writes.
    pub admitted_at: Option<u64>,
    pub condition: Precondition,
}

impl WriteMetadata {
    pub fn read(metadata: &MetadataMap) -> WriteMetadata {
        let text = |name| metadata.get(name)?.to_str().ok();
        let actor = metadata.get_bin(ACTOR).and_then(|actor| actor.to_bytes().ok());
        WriteMetadata {
            idempotency_key: text(IDEMPOTENCY_KEY).and_then(|key| u128::from_str_radix(key, 16).ok()),
            deadline: text(DEADLINE).and_then(|deadline| deadline.parse().ok()),
            actor: actor.and_then(|actor| AuditEntry::decode(actor).ok()),
            admitted_at: text(ADMITTED_AT).and_then(|version| version.parse().ok()),
            condition: Precondition::read(metadata.as_ref()),
        }
    }

    pub fn add_to(&self, metadata: &mut MetadataMap) {
        if let Some(key) = self.idempotency_key {
            let key = format!("{key:032x}").parse().expect("hexadecimal digits are valid metadata");
            metadata.insert(IDEMPOTENCY_KEY, key);
        }
        if let Some(deadline) = self.deadline {
            metadata.insert(DEADLINE, deadline.into());
        }
        if let Some(actor) = &self.actor {
            metadata.insert_bin(ACTOR, BinaryMetadataValue::from_bytes(&actor.encode_to_vec()));
        }
        if let Some(version) = self.admitted_at {
            metadata.insert(ADMITTED_AT, version.into());
        }
        self.condition.add_to(metadata.as_mut());
    }
}
