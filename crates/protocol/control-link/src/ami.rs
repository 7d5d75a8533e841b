//! A client of the Asterisk Manager Interface (AMI). It serves one domain.
//!
//! | file | what |
//! |---|---|
//! | `message` | reads and writes messages |
//! | `session` | login, lists, pings, and the order of actions |
//! | `extensions` | the states of extensions and mailboxes, as documents |
//! | `parking` | the callers of parked calls |
//! | `lamps` | the statuses of users, written to the lamps of the PBX |
//! | `listing` | the extensions with their names, for an import of people |
//! | `endpoints` | the settings of PJSIP's endpoints, which `listing` can read in place of the names |

mod endpoints;
mod extensions;
mod lamps;
mod listing;
mod message;
mod parking;
mod session;

pub use endpoints::AmiEndpoint;
pub use lamps::LampSettings;
pub use listing::{AmiListing, ListedExtensions};
pub use session::AmiSession;
use sip::digest::ClientAccount;

use crate::calls::CallSettings;
use crate::names::NameTemplate;

/// What a session reads and writes.
#[derive(Clone, Debug, PartialEq)]
pub struct AmiSessionSettings {
    /// The domain of the extensions.
    pub domain: String,
    pub account: ClientAccount,
    /// The contexts whose hints are read, best first; all if empty.
    pub contexts: Vec<String>,
    pub mailbox_context: String,
    /// The device that is busy while an extension has do not disturb.
    pub dnd: NameTemplate,
    /// Extensions that may have a hint with a pattern.
    pub asked: Vec<String>,
    pub lamps: Option<LampSettings>,
    pub calls: Option<CallSettings>,
    /// The most extensions, the most mailboxes, and the most names with a status for the lamps.
    pub max_names: usize,
    /// The longest message of the PBX, in bytes.
    pub max_message: usize,
}
