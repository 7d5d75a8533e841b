//! The door between a manager and the office: what the office gives ([`Office`]), and all that it may use of the manager.

pub use runtime::unix_millis as now;

pub use crate::groups::api_link::{ApiLink, MemberApi, OnceJoined, failure};
pub use crate::groups::catalogue_link::{new_id, refuse_lists};
pub use crate::groups::office::{GroupJobs, KnownPbxs, Office};
pub use crate::groups::ruled_domains::PbxRelation;
pub use crate::groups::{addresses, audit, documents};
pub use crate::health::{WorkKind, failing};
pub use crate::links::billing::{AuthLink, ChangedAccounts, ListDoubt, ReceivedList};
pub use crate::links::dispatchers::Links;
pub use crate::links::egress::Egress;
pub use crate::refusals::{full, locked, refusal};
pub use crate::routing::input::DriverInput;
pub use crate::services::codec::span;
pub use crate::services::pooled::Pooled;
pub use crate::services::readers::{is_blocked, seal, unseal};
pub use crate::services::views::{MAX_PLACES, ReaderViews};
pub use crate::services::writes::{checked_write, write_of};
pub use crate::wire::MAX_MESSAGE_BYTES;
