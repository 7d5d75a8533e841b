//! The settings win: an entry of the settings file hides the entry of the catalogue with the same name.
//!
//! The hidden entry stays stored, and counts again when the operator removes the name from the settings.

use crate::NameMap;

/// Connectors or PBXs of both origins, by name. A clone shares the entries.
#[derive(Clone, Debug)]
pub struct Layered<T> {
    pub in_settings: NameMap<T>,
    /// Includes the hidden entries.
    pub stored: NameMap<T>,
}

impl<T> Layered<T> {
    /// Returns the entry that counts.
    pub fn get(&self, name: &str) -> Option<&T> {
        self.in_settings.get(name).or_else(|| self.stored.get(name))
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut T>
    where
        T: Clone,
    {
        self.in_settings.get_mut(name).or_else(|| self.stored.get_mut(name))
    }

    pub fn is_in_settings(&self, name: &str) -> bool {
        self.in_settings.contains_key(name)
    }

    /// Returns the stored entries that the settings do not hide.
    pub fn added(&self) -> impl Iterator<Item = (&String, &T)> {
        self.stored.iter().filter(|(name, _)| !self.is_in_settings(name))
    }

    /// Returns the number of [`Self::added`] without reading the stored entries.
    pub fn added_count(&self) -> usize {
        self.stored.len() - self.in_settings.keys().filter(|name| self.stored.contains_key(name)).count()
    }

    /// Returns the names whose entries may differ from those in `before`. A name may come twice.
    pub fn changed_since<'a>(&'a self, before: &'a Layered<T>) -> impl Iterator<Item = &'a str> {
        self.in_settings.changed_since(&before.in_settings).chain(self.stored.changed_since(&before.stored))
    }

    /// Removes an entry together with the entry that it hides.
    pub fn remove(&mut self, name: &str) {
        self.in_settings.remove(name);
        self.stored.remove(name);
    }

    /// Returns the entries that count, those of the settings first.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &T)> {
        self.in_settings.iter().chain(self.added())
    }
}

impl<T> Default for Layered<T> {
    fn default() -> Layered<T> {
        Layered { in_settings: NameMap::default(), stored: NameMap::default() }
    }
}
