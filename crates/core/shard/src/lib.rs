//! The replicated state of one group. [`Shard::apply`] is the only code that changes it.
//!
//! The result of `apply` depends only on the state, the command, its log position, and the timestamp of its entry.
//! It uses no clock, configuration, randomness or unordered map, so all replicas that apply the same log hold the
//! same state. An invalid command is refused, never a panic: every node would apply the same entry again at each
//! restart.
//!
//! Slots and records are shared by `Arc`: a snapshot clones pointers, and `apply` copies only the records that it
//! changes while a snapshot holds them.
//!
//! `records` has presentities, subscriptions and what they consist of. `state` has the shard, which keeps the records by slot, and
//! its commands. `level` lists which rules apply during an upgrade, and `defaults` what depends on the founding release.

mod bound;
mod defaults;
mod level;
mod records;
mod routes;
mod state;

pub use bound::Bound;
pub use defaults::{FoundingDefaults, FoundingSwitch};
pub use level::{Capability, Level};
pub use records::{
    CommandRefusal, Dialog, DialogFields, Ended, History, HistoryEntry, IN_EXTENSIONS, Outcome,
    PRESENCE_OF_LINPHONE, Parcel, Presentity, STORED, SharedValues, Source, SourceEvent, SourceEventKind,
    StoredDocument, StoredDocuments, Subscription, SubscriptionId, WatcherStatus,
};
pub use routes::{dispatcher_route, route_flow, route_uri, route_user};
pub use state::{
    Applied, BadSnapshot, Effect, Founding, FrozenDocuments, MAX_PART, NodeState, OldName, RecentChanges,
    Shard, ShardSnapshot, account_hash, entry_key, in_parts,
};
