//! A client of the Asterisk Manager Interface (AMI). It serves one domain.
//!
//! | file | what |
//! |---|---|
//! | `message` | reads and writes messages |
//! | `session` | login, lists, pings, and the order of actions |
//! | `extensions` | the states of extensions, their forwards and mailboxes, as documents |
//! | `parking` | the callers of parked calls |
//! | `lamps` | the statuses of users, written to the lamps of the PBX |
//! | `queues` | the agents of queues, and their pauses |
//! | `do_not_disturb` | sets and ends that of FreePBX |
//! | `listing` | the extensions with their names, for an import of people |
//! | `endpoints` | the settings of PJSIP's endpoints, which `listing` can read in place of the names |

mod do_not_disturb;
mod endpoints;
mod extensions;
mod lamps;
mod listing;
mod message;
mod parking;
mod queues;
mod session;

pub use endpoints::AmiEndpoint;
pub use lamps::LampSettings;
pub use listing::{AmiFeatures, AmiListing, ListedExtensions};
pub use queues::QueueSettings;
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
    /// Do not disturb in Vedette sets and ends that of FreePBX.
    pub shares_dnd: bool,
    pub queues: Option<QueueSettings>,
    /// Extensions that may have a hint with a pattern.
    pub asked: Vec<String>,
    pub lamps: Option<LampSettings>,
    pub calls: Option<CallSettings>,
    /// The most extensions, the most mailboxes, and the most names with a status for the lamps.
    pub max_names: usize,
    /// The longest message of the PBX, in bytes.
    pub max_message: usize,
}

impl AmiSessionSettings {
    /// Returns whether the statuses of users change anything at the PBX.
    pub fn follows_statuses(&self) -> bool {
        self.lamps.is_some() || self.shares_dnd || self.pauses_agents()
    }

    fn pauses_agents(&self) -> bool {
        self.queues.is_some_and(|queues| queues.pauses)
    }
}
