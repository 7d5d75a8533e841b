//! Sets and ends FreePBX's do not disturb, as its feature codes do: the key in the database refuses calls, one device lights the user's
//! lamp, and another device lights the key for do not disturb.
//!
//! FreePBX writes BUSY to both devices. Vedette writes [`LIT`] to the second one, which lights the key too. So each hub knows which
//! do not disturb Vedette has set, and must end with its status.

use std::collections::BTreeMap;

use presence::status::Status;

use super::extensions::{BUSY, DARK, Extensions, LIT, key_device};
use super::message::Action;
use crate::names::NameTemplate;
use crate::wishes::Wanted;

#[derive(Debug, Default)]
pub(super) struct DoNotDisturb {
    /// What was written or found for each extension since the last list. That value is not written again: after a user has ended do not
    /// disturb at the PBX, the wish needs a moment to follow.
    settled: BTreeMap<String, bool>,
}

const FAMILY: &str = "DND";

impl DoNotDisturb {
    /// Handles a complete list.
    pub fn forget(&mut self) {
        self.settled.clear();
    }

    /// Returns the actions that make the PBX follow a wish. `device` is that of the user's lamp.
    pub fn actions(
        &mut self,
        name: &str,
        wanted: &Wanted,
        extensions: &Extensions,
        device: &NameTemplate,
    ) -> Vec<Action> {
        let lamp = device.of(name);
        let key = key_device(name);
        let is_on = extensions.state_of(&lamp) == BUSY;
        let should_be_on = wanted.status == Status::DoNotDisturb;
        let must_end = is_on && (wanted.ends_do_not_disturb || extensions.state_of(&key) == LIT);
        if !extensions.has(name) || !should_be_on && !must_end {
            self.settled.remove(name);
            return Vec::new();
        }
        // The PBX may not have reported the opposite value yet.
        let before = self.settled.insert(name.to_owned(), should_be_on);
        if before.unwrap_or(is_on) == should_be_on {
            return Vec::new();
        }

        let entry = |action| Action::new(action).with("Family", FAMILY).with("Key", name);
        // The mark on the key is there for as long as the lamp is lit.
        if should_be_on {
            vec![entry("DBPut").with("Val", "YES"), set_device(&key, LIT), set_device(&lamp, BUSY)]
        } else {
            vec![entry("DBDel"), set_device(&lamp, DARK), set_device(&key, "NOT_INUSE")]
        }
    }
}

fn set_device(device: &str, state: &str) -> Action {
    Action::new("Setvar").with("Variable", &format!("DEVICE_STATE({device})")).with("Value", state)
}
