//! A call as a value, for programs and pages. `compositor::dialogs` derives it from the same reports as the lamp.

use std::fmt;

use sip::Uri;

use crate::format::dialog_info::{CallDialog, DialogState, Direction};
use crate::time::Timestamp;

/// A call of a presentity that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveCall {
    /// `None` if no source reports the direction.
    pub direction: Option<Direction>,
    pub phase: CallPhase,
    /// The calendar time at which the phase was first reported.
    pub since: Option<Timestamp>,
    pub other_party: Option<CallParty>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallPhase {
    /// Not answered yet, in either direction.
    Ringing,
    Talking,
    Held,
    Parked,
}

/// The other party of a call. Its `Debug` form is empty, so that no log has the party.
#[derive(Clone, PartialEq, Eq)]
pub struct CallParty {
    pub uri: String,
    /// The display name; may be empty.
    pub name: String,
}

/// The most bytes of the URI and of the name of a party. The rest is cut off.
const MAX_TEXT: usize = 128;

impl LiveCall {
    pub(crate) fn of(dialog: &CallDialog<'_>, since: Option<Timestamp>) -> LiveCall {
        let phase = match dialog.state {
            _ if dialog.is_parked => CallPhase::Parked,
            _ if dialog.is_held => CallPhase::Held,
            DialogState::Early => CallPhase::Ringing,
            DialogState::Confirmed | DialogState::Terminated => CallPhase::Talking,
        };
        LiveCall { direction: dialog.direction, phase, since, other_party: CallParty::of(dialog) }
    }
}

impl CallPhase {
    pub fn name(self) -> &'static str {
        match self {
            CallPhase::Ringing => "ringing",
            CallPhase::Talking => "talking",
            CallPhase::Held => "held",
            CallPhase::Parked => "parked",
        }
    }

    pub fn parse(name: &str) -> Option<CallPhase> {
        let all = [CallPhase::Ringing, CallPhase::Talking, CallPhase::Held, CallPhase::Parked];
        all.into_iter().find(|phase| phase.name() == name)
    }
}

impl CallParty {
    /// Returns the user of a SIP URI or the number of a tel URI, without parameters; empty if the URI has neither.
    pub fn number(&self) -> &str {
        let user = self.uri.strip_prefix("tel:").or_else(|| Uri::parse(&self.uri).ok()?.user);
        user.and_then(|user| user.split(';').next()).unwrap_or_default()
    }

    fn of(dialog: &CallDialog<'_>) -> Option<CallParty> {
        let uri = dialog.remote.identity.as_deref()?.trim();
        let name = dialog.remote.name.as_deref().unwrap_or_default().trim();
        // Over SIP, FreeSWITCH names the parking slot itself as the other party.
        if dialog.is_parked && name == "park" {
            return None;
        }
        let cut = |text: &str| text[..text.floor_char_boundary(MAX_TEXT)].to_owned();
        Some(CallParty { uri: cut(uri), name: cut(name) })
    }
}

impl fmt::Debug for CallParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallParty").finish_non_exhaustive()
    }
}
