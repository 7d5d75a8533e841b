//! The entry of a PBX: its settings, its addresses, its check, and the connection of its control link.
//!
//! The subscriptions at a PBX are a job of the agent. The rules of AMI and of the event socket are in the crate `control-link`.
//!
//! | file | what | |
//! |---|---|---|
//! | `settings`, `control_settings` | the settings as people write them | pure |
//! | `checked`, `values` | valid settings | pure |
//! | `stored` | a PBX that came through the API, with its passwords | pure |
//! | `domains` | which entry serves each domain | pure |
//! | `check` | what the answers of a PBX mean, and the lines to paste there | pure |
//! | `login_budget` | when a link may log in | pure |
//! | `pbxs` | what all PBXs of a process share | |
//! | `resolver` | the addresses of a server that pass a guard | |
//! | `connection` | the task of a control link | |

pub mod check;
mod checked;
mod connection;
mod control_settings;
mod domains;
mod login_budget;
pub mod metrics;
mod pbxs;
mod resolver;
mod settings;
mod stored;
mod values;

pub use checked::CheckedPbx;
pub use connection::{
    CallOrder, ControlEvent, ControlFailure, ControlTask, list_endpoints, list_extensions, list_features,
    try_control,
};
pub use domains::{HostIndex, assign_domains};
pub use login_budget::{LoginBudget, LoginTurn};
pub use pbxs::Pbxs;
pub use proxy::upstream::locate::Destination;
pub use resolver::{Resolved, Resolver};
pub use stored::{PbxAuthor, StoredPbx};
pub use values::{BadPbx, PbxLimits};

pub use crate::settings::PbxSettings;
