//! The PBX of a domain, beside which Vedette stands: its settings, its addresses, and the connection to its AMI.
//!
//! The subscriptions at a PBX are a job of the agent. The rules of AMI are in the crate `ami`.
//!
//! | file | what | |
//! |---|---|---|
//! | `settings` | the settings as people write them | pure |
//! | `checked` | valid settings | pure |
//! | `stored` | a PBX that came through the API, with its passwords | pure |
//! | `pbxs` | what all PBXs of a process share | |
//! | `resolver` | the addresses of a server that pass a guard | |
//! | `ami_link` | the task of an AMI connection | |

mod ami_link;
mod checked;
pub mod metrics;
mod pbxs;
mod resolver;
mod settings;
mod stored;

pub use ami_link::{AmiEvent, AmiLink, CallOrder, list_extensions};
pub use checked::PbxLimits;
pub use checked::{BadPbx, CheckedPbx};
pub use pbxs::Pbxs;
pub use resolver::{DnsAnswer, Locate, Resolved, Resolver};
pub use stored::{PbxAuthor, StoredPbx};

pub use crate::settings::PbxSettings;
