//! Writes the statuses of users to the lamps of the PBX: to a Custom device, and to the CustomPresence of the hint.
//!
//! What is wanted is compared with what the PBX reports, so a restart of either side needs no memory. The PBX may use the same
//! device and provider. Vedette's states are recognised by [`LIT`] and [`OWN_SUBTYPE`], and it replaces no other active state.

use std::collections::{BTreeMap, BTreeSet};

use presence::status::Status;

use crate::extensions::{Extensions, Full, LIT, OWN_SUBTYPE};
use crate::message::Action;
use crate::{NameTemplate, is_name, shortened};

#[derive(Clone, Debug, PartialEq)]
pub struct LampSettings {
    pub device: Option<NameTemplate>,
    /// The statuses that light the device.
    pub statuses: Vec<Status>,
    pub writes_presence: bool,
}

/// The status of a user in Vedette, without what the PBX reports.
#[derive(Clone, Debug, PartialEq)]
pub struct Wish {
    /// Identifies the user.
    pub user: String,
    /// The names that the user may have at the PBX.
    pub names: Vec<String>,
    pub status: Status,
    pub note: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Lamps {
    /// By name. A lamp without an entry is left as it is, because its user may be in another group.
    wanted: BTreeMap<String, Wanted>,
    names_of: BTreeMap<String, Vec<String>>,
    /// The names whose lamps may differ from what is wanted.
    due: BTreeSet<String>,
    /// The value of each variable that the PBX has not reported back. It is not written again before the next list.
    written: BTreeMap<String, String>,
}

#[derive(Debug)]
struct Wanted {
    user: String,
    status: Status,
    note: String,
}

/// NOT_INUSE would show an unregistered phone as idle.
const DARK: &str = "UNAVAILABLE";
const PROVIDER: &str = "CustomPresence:";
const MAX_NOTE: usize = 100;

impl Lamps {
    pub fn set(
        &mut self,
        Wish { user, mut names, status, note }: Wish,
        max_names: usize,
    ) -> Result<(), Full> {
        for former in self.names_of.remove(&user).unwrap_or_default() {
            if let Some(wanted) = self.wanted.get_mut(&former).filter(|wanted| wanted.user == user) {
                wanted.status = Status::Available;
                self.due.insert(former);
            }
        }
        // A comma separates the values of PRESENCE_STATE.
        let note = shortened(&note.unwrap_or_default().replace(',', ";"), MAX_NOTE);
        let mut result = Ok(());
        names.retain(|name| {
            let is_of_another =
                self.wanted.get(name).is_some_and(|wanted| wanted.status != Status::Available);
            if !is_name(name) || is_of_another && status == Status::Available {
                return false;
            }
            if !self.wanted.contains_key(name) && self.wanted.len() >= max_names {
                result = Err(Full);
                return false;
            }
            self.wanted.insert(name.clone(), Wanted { user: user.clone(), status, note: note.clone() });
            self.due.insert(name.clone());
            true
        });
        if !names.is_empty() && status != Status::Available {
            self.names_of.insert(user, names);
        }
        result
    }

    /// Handles a change at the PBX.
    pub fn check(&mut self, name: String) {
        if self.wanted.contains_key(&name) {
            self.due.insert(name);
        }
    }

    /// Handles a complete list.
    pub fn check_all(&mut self) {
        self.written.clear();
        self.due.extend(self.wanted.keys().cloned());
    }

    pub fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Returns the actions for the next name that is due; `None` if no name is due.
    pub fn poll_actions(&mut self, extensions: &Extensions, settings: &LampSettings) -> Option<Vec<Action>> {
        let name = self.due.pop_first()?;
        let mut actions = Vec::new();
        let Some(wanted) = self.wanted.get(&name) else { return Some(actions) };
        let device = settings.device.as_ref().filter(|_| extensions.has(&name)).map(|device| {
            let (device, is_lit) = (device.of(&name), settings.statuses.contains(&wanted.status));
            let value = match extensions.device(&device).map_or("", |device| &device.state) {
                LIT if !is_lit => Some(DARK),
                "" | "UNKNOWN" | "INVALID" | "NOT_INUSE" | DARK if is_lit => Some(LIT),
                _ => None,
            };
            (format!("DEVICE_STATE({device})"), value.map(str::to_owned))
        });
        let is_custom = |provider: &&str| {
            settings.writes_presence && provider.strip_prefix(PROVIDER).is_some_and(is_name)
        };
        let provider = extensions.provider(&name).filter(is_custom).and_then(|provider| {
            let (actual, state) = (extensions.device(provider)?, presence_state(wanted.status));
            let is_free = actual.is_own || ["", "not_set", "available"].contains(&&*actual.state);
            let value = match state {
                None => actual.is_own.then(|| "available".to_owned()),
                Some(state) if actual.is_own && actual.state == state && actual.message == wanted.note => {
                    None
                }
                Some(state) => is_free.then(|| format!("{state},{OWN_SUBTYPE},{}", wanted.note)),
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
        Some(actions)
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
