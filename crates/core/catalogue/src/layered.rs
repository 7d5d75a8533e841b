//! The settings win: an entry of the settings file hides the entry of the catalogue with the same name.
//!
//! The hidden entry stays stored, and counts again when the operator removes the name from the settings.

use std::collections::BTreeMap;

/// Tenants, connectors or PBXs of both origins, by name.
#[derive(Clone, Debug)]
pub struct Layered<T> {
    pub in_settings: BTreeMap<String, T>,
    /// Includes the hidden entries.
    pub stored: BTreeMap<String, T>,
}

impl<T> Layered<T> {
    /// Returns the entry that counts.
    pub fn get(&self, name: &str) -> Option<&T> {
        self.in_settings.get(name).or_else(|| self.stored.get(name))
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut T> {
        self.in_settings.get_mut(name).or_else(|| self.stored.get_mut(name))
    }

    pub fn is_in_settings(&self, name: &str) -> bool {
        self.in_settings.contains_key(name)
    }

    /// Returns the stored entries that the settings do not hide.
    pub fn added(&self) -> impl Iterator<Item = (&String, &T)> {
        self.stored.iter().filter(|(name, _)| !self.is_in_settings(name))
    }

    /// Returns what `keep` makes of the entries that count. A hidden entry stays out, also if `keep` drops the entry that hides it.
    pub fn filter_map(&self, keep: impl Fn(&T) -> Option<T>) -> Layered<T> {
        let kept = |(name, entry): (&String, &T)| Some((name.clone(), keep(entry)?));
        Layered {
            in_settings: self.in_settings.iter().filter_map(kept).collect(),
            stored: self.added().filter_map(kept).collect(),
        }
    }

    /// Returns the entries that count, those of the settings first.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &T)> {
        self.in_settings.iter().chain(self.added())
    }
}

impl<T> Default for Layered<T> {
    fn default() -> Layered<T> {
        Layered { in_settings: BTreeMap::new(), stored: BTreeMap::new() }
    }
}
