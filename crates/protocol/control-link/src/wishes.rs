//! The statuses of users that the lamps of the PBX should show, by the names of the lamps.

use std::collections::{BTreeMap, BTreeSet};

use presence::status::Status;

use crate::names::shortened;

/// The status of a user in Vedette, without what the PBX reports.
#[derive(Clone, Debug, PartialEq)]
pub struct Wish {
    /// Identifies the user.
    pub user: String,
    pub domain: String,
    /// The names that the user may have at the PBX.
    pub names: Vec<String>,
    pub status: Status,
    pub note: Option<String>,
    /// The user has chosen this status after the PBX reported do not disturb.
    pub ends_do_not_disturb: bool,
}

#[derive(Debug)]
pub(crate) struct Wishes<Name> {
    /// A lamp without an entry is left as it is, because the group of its user may not have reported yet.
    wanted: BTreeMap<Name, Wanted>,
    names_of: BTreeMap<String, Vec<Name>>,
    /// The names whose lamps may differ from what is wanted.
    due: BTreeSet<Name>,
}

#[derive(Debug)]
pub(crate) struct Wanted {
    user: String,
    pub status: Status,
    pub note: String,
    pub ends_do_not_disturb: bool,
}

/// A limit of names was reached.
pub(crate) struct Full;

const MAX_NOTE: usize = 100;

impl<Name: Clone + Ord> Wishes<Name> {
    /// Replaces the wish of a user. `names` are the valid ones among those of the wish.
    pub fn set(&mut self, wish: Wish, mut names: Vec<Name>, max_names: usize) -> Result<(), Full> {
        let Wish { user, status, note, ends_do_not_disturb, .. } = wish;
        for former in self.names_of.remove(&user).unwrap_or_default() {
            if let Some(wanted) = self.wanted.get_mut(&former).filter(|wanted| wanted.user == user) {
                wanted.status = Status::Available;
                self.due.insert(former);
            }
        }
        let note = shortened(&note.unwrap_or_default(), MAX_NOTE);
        let mut result = Ok(());
        names.retain(|name| {
            let is_of_another =
                self.wanted.get(name).is_some_and(|wanted| wanted.status != Status::Available);
            if is_of_another && status == Status::Available {
                return false;
            }
            if !self.wanted.contains_key(name) && self.wanted.len() >= max_names {
                result = Err(Full);
                return false;
            }
            self.wanted.insert(
                name.clone(),
                Wanted { user: user.clone(), status, note: note.clone(), ends_do_not_disturb },
            );
            self.due.insert(name.clone());
            true
        });
        if !names.is_empty() && status != Status::Available {
            self.names_of.insert(user, names);
        }
        result
    }

    pub fn get(&self, name: &Name) -> Option<&Wanted> {
        self.wanted.get(name)
    }

    pub fn get_mut(&mut self, name: &Name) -> Option<&mut Wanted> {
        self.wanted.get_mut(name)
    }

    /// Makes a lamp due, after a change at the PBX.
    pub fn check(&mut self, name: Name) {
        if self.wanted.contains_key(&name) {
            self.due.insert(name);
        }
    }

    pub fn check_all(&mut self) {
        self.due.extend(self.wanted.keys().cloned());
    }

    pub fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub fn take_due(&mut self) -> Option<Name> {
        self.due.pop_first()
    }
}

impl<Name> Default for Wishes<Name> {
    fn default() -> Wishes<Name> {
        Wishes { wanted: BTreeMap::new(), names_of: BTreeMap::new(), due: BTreeSet::new() }
    }
}
