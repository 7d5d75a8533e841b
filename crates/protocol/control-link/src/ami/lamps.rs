//! Writes the statuses of users to the lamps of the PBX: to a Custom device, and to the CustomPresence of the hint.
//!
//! What is wanted is compared with what the PBX reports, so a restart of either side needs no memory. The PBX may use the same
//! device and provider. Vedette's states are recognised by [`LIT`] and [`OWN_SUBTYPE`], and it replaces no other active state.

use std::collections::BTreeMap;

use presence::status::Status;

use super::extensions::{DARK, Extensions, LIT, OWN_SUBTYPE};
use super::message::Action;
use crate::names::{NameTemplate, is_name};
use crate::wishes::Wanted;

#[derive(Clone, Debug, PartialEq)]
pub struct LampSettings {
    pub device: Option<NameTemplate>,
    /// The statuses that light the device.
    pub statuses: Vec<Status>,
    pub writes_presence: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Lamps {
    /// The value of each variable that the PBX has not reported back. It is not written again before the next list.
    written: BTreeMap<String, String>,
}

const PROVIDER: &str = "CustomPresence:";

impl Lamps {
    /// Handles a complete list.
    pub fn forget(&mut self) {
        self.written.clear();
    }

    /// Returns the actions that make the lamps of a name follow a wish.
    pub fn actions(
        &mut self,
        name: &str,
        wanted: &Wanted,
        extensions: &Extensions,
        settings: &LampSettings,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        let device = settings.device.as_ref().filter(|_| extensions.has(name)).map(|device| {
            let (device, is_lit) = (device.of(name), settings.statuses.contains(&wanted.status));
            let value = match extensions.state_of(&device) {
                LIT if !is_lit => Some(DARK),
                "" | "UNKNOWN" | "INVALID" | "NOT_INUSE" | DARK if is_lit => Some(LIT),
                _ => None,
            };
            (format!("DEVICE_STATE({device})"), value.map(str::to_owned))
        });
        let is_custom = |provider: &&str| {
            settings.writes_presence && provider.strip_prefix(PROVIDER).is_some_and(is_name)
        };
        let provider = extensions.provider(name).filter(is_custom).and_then(|provider| {
            let (actual, state) = (extensions.device(provider)?, presence_state(wanted.status));
            // A comma separates the values of PRESENCE_STATE.
            let note = wanted.note.replace(',', ";");
            let is_free = actual.is_own || ["", "not_set", "available"].contains(&&*actual.state);
            let value = match state {
                None => actual.is_own.then(|| "available".to_owned()),
                Some(state) if actual.is_own && actual.state == state && actual.message == note => None,
                Some(state) => is_free.then(|| format!("{state},{OWN_SUBTYPE},{note}")),
            };
            Some((format!("PRESENCE_STATE({provider})"), value))
        });
        for (variable, value) in device.into_iter().chain(provider) {
            match value {
                None => drop(self.written.remove(&variable)),
                Some(value) if self.written.get(&variable) == Some(&value) => {}
                Some(value) => {
                    actions.push(Action::new("Setvar").with("Variable", &variable).with("Value", &value));
                    self.written.insert(variable, value);
                }
            }
        }
        actions
    }
}

/// CustomPresence has no state for calls and meetings.
fn presence_state(status: Status) -> Option<&'static str> {
    match status {
        Status::Available => None,
        Status::Custom => Some("available"),
        _ => status.asterisk().or(Some("away")),
    }
}
