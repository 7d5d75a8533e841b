//! A client of FreeSWITCH's event socket. It serves all domains of a switch.
//!
//! | file | what |
//! |---|---|
//! | `frames` | reads messages |
//! | `commands` | every command that is sent |
//! | `reports` | what events and lists say |
//! | `switch` | the calls, parking slots, registrations and mailboxes, as documents |
//! | `lamps` | the statuses of users, written to the lamps of the switch |
//! | `session` | log-in, lists, pings, and the order of commands |

mod commands;
mod frames;
mod lamps;
mod reports;
mod session;
mod switch;
#[cfg(test)]
mod tests;

use presence::status::Status;
pub use session::SwitchSession;

use crate::calls::CallSettings;

/// What a session reads and writes.
#[derive(Clone, PartialEq)]
pub struct SwitchSettings {
    pub password: String,
    /// The names whose mailboxes are counted in each domain, even without a registered phone.
    pub asked: Vec<String>,
    /// The statuses that light a lamp. If there are none, no lamp is written.
    pub lamps: Vec<Status>,
    /// The host of the user follows `channel` after an `@`. It is also the context, if `context` is empty.
    pub calls: Option<CallSettings>,
    /// The most names of one domain.
    pub max_names: usize,
}

impl std::fmt::Debug for SwitchSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SwitchSettings")
            .field("lamps", &self.lamps)
            .field("calls", &self.calls)
            .finish_non_exhaustive()
    }
}
