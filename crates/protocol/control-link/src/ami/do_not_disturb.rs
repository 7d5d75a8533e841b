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

/// Writes one change of an extension at a time. So any change that the PBX reports is either that one, or the user's own.
#[derive(Debug, Default)]
pub(super) struct DoNotDisturb {
    /// By extension, since the last list.
    steps: BTreeMap<String, Step>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// Written, and not reported yet.
    Setting,
    /// Both sides have had do not disturb. It is not written again: after its end at the PBX, the wish needs a moment to follow.
    Set,
    Ending,
    Ended,
}

const FAMILY: &str = "DND";
const UNMARKED: &str = "NOT_INUSE";

impl DoNotDisturb {
    /// Handles a complete list. The first list of a connection keeps [`Step::Set`]: the user may have ended do not disturb at the PBX
    /// while the link was down, and the wish cannot have followed yet.
    pub fn forget(&mut self, is_first_list: bool) {
        self.steps.retain(|_, step| is_first_list && *step == Step::Set);
    }

    /// Takes the state that the PBX has reported. `device` is that of the user's lamp.
    pub fn follow(&mut self, name: &str, extensions: &Extensions, device: &NameTemplate) {
        let Some(step) = self.steps.get_mut(name) else { return };
        match (*step, is_on(name, extensions, device)) {
            (Step::Setting, true) => *step = Step::Set,
            (Step::Ending, false) => *step = Step::Ended,
            (Step::Ended, true) => drop(self.steps.remove(name)),
            _ => {}
        }
    }

    /// Returns whether the PBX has yet to report a written change.
    pub fn is_writing(&self, name: &str) -> bool {
        matches!(self.steps.get(name), Some(Step::Setting | Step::Ending))
    }

    /// Returns whether the PBX lacks do not disturb only because of what this link has written, or is still writing.
    pub fn is_off_by_link(&self, name: &str) -> bool {
        matches!(self.steps.get(name), Some(Step::Ended | Step::Setting))
    }

    /// Returns the actions that make the PBX follow a wish.
    pub fn actions(
        &mut self,
        name: &str,
        wanted: &mut Wanted,
        extensions: &Extensions,
        device: &NameTemplate,
    ) -> Vec<Action> {
        debug_assert!(!self.is_writing(name));
        let is_on = is_on(name, extensions, device);
        // A choice replaces one do not disturb of the PBX, and not the next that the user sets there.
        let replaces = is_on && std::mem::take(&mut wanted.ends_do_not_disturb);
        let step = self.steps.remove(name);
        let lamp = device.of(name);
        let key = key_device(name);
        let next = if wanted.status == Status::DoNotDisturb && extensions.has(name) {
            if is_on || step == Some(Step::Set) { Step::Set } else { Step::Setting }
        } else if replaces || is_set_by_vedette(name, extensions, device) {
            Step::Ending
        } else if step == Some(Step::Ended) {
            Step::Ended
        } else if extensions.state_of(&key) == LIT {
            // The PBX has ended do not disturb, and left the mark. The user's next do not disturb would count as Vedette's, and be ended.
            return vec![set_device(&key, UNMARKED)];
        } else {
            return Vec::new();
        };
        self.steps.insert(name.to_owned(), next);

        let entry = |action| Action::new(action).with("Family", FAMILY).with("Key", name);
        // The mark on the key is there for as long as the lamp is lit.
        match next {
            Step::Setting => {
                vec![entry("DBPut").with("Val", "YES"), set_device(&key, LIT), set_device(&lamp, BUSY)]
            }
            Step::Ending => vec![entry("DBDel"), set_device(&lamp, DARK), set_device(&key, UNMARKED)],
            // The later choice takes over what the user has set at the PBX, which would otherwise outlast the end time of that choice.
            Step::Set if replaces && extensions.state_of(&key) != LIT => {
                vec![set_device(&key, LIT)]
            }
            Step::Set | Step::Ended => Vec::new(),
        }
    }
}

pub(super) fn is_set_by_vedette(name: &str, extensions: &Extensions, device: &NameTemplate) -> bool {
    is_on(name, extensions, device) && extensions.state_of(&key_device(name)) == LIT
}

fn is_on(name: &str, extensions: &Extensions, device: &NameTemplate) -> bool {
    extensions.state_of(&device.of(name)) == BUSY
}

fn set_device(device: &str, state: &str) -> Action {
    Action::new("Setvar").with("Variable", &format!("DEVICE_STATE({device})")).with("Value", state)
}
