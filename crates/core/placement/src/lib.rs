//! Placement: the slot of a presentity, the Raft group of a slot, the replicas of a group, and the order of the nodes for a key.
//!
//! Every manager and dispatcher, of any release, computes the same result from the same values. Entity-tags and To-tags
//! contain slots, so the hash must never change.

mod hold;
pub mod host_port;
pub mod node_id;
pub mod plan;
pub mod rendezvous;
pub mod secrets;
pub mod slot;
pub mod timeouts;
pub mod topology;
mod urgency;

pub use address::hash::hash;
pub use address::{BadAddress, PresentityKey};
pub use hold::ClusterHold;
pub use node_id::{ClusterId, GroupId, MemberLease, NodeId};
pub use slot::{Slot, SlotTable, Split};
pub use topology::Topology;
pub use urgency::Urgency;
