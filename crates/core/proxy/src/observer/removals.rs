//! The removals of bindings, and the findings about them, that no manager has confirmed.
//! Without its report a user would stay available until the binding expires.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::{PresentityKey, timeouts};
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;

use super::report::{ObservedChange, ObserverReport};
use crate::branch::Key;

#[derive(Default)]
pub struct Removals {
    open: BTreeMap<Removed, Removal>,
    due: BTreeSet<(Instant, Removed)>,
    sent: BTreeMap<Key, Removed>,
}

/// A user and a contact.
pub type Removed = (PresentityKey, String);

struct Removal {
    change: ObservedChange,
    due: Instant,
    /// The report without a response.
    sent: Option<Key>,
    gives_up_at: Instant,
}

/// Longer than a request to the managers is retried.
const UNCONFIRMED: Duration = timeouts::above(Duration::from_secs(40), TRANSACTION_LIFETIME);
/// After this time the phone may have registered through another dispatcher.
const MAX_AGE: Duration = Duration::from_secs(600);

impl Removals {
    pub fn add(&mut self, removed: Removed, change: ObservedChange, now: Instant) {
        self.cancel(&removed);
        self.schedule(removed, Removal { change, due: now, sent: None, gives_up_at: now + MAX_AGE });
    }

    /// Returns whether the open report about a contact is a removal and no finding.
    pub fn removes(&self, removed: &Removed) -> bool {
        self.open.get(removed).is_some_and(|removal| matches!(removal.change, ObservedChange::Binding { .. }))
    }

    /// Drops a removal, because the contact is registered again.
    pub fn cancel(&mut self, removed: &Removed) {
        self.take(removed);
    }

    /// Returns the next report that is due, which gets this key.
    pub fn poll_report(&mut self, key: Key, now: Instant) -> Option<ObserverReport> {
        loop {
            let (_, removed) = self.due.first().filter(|(due, _)| *due <= now)?.clone();
            let removal = self.take(&removed)?;
            if now < removal.gives_up_at {
                let report = ObserverReport { key, user: removed.0.clone(), change: removal.change.clone() };
                self.sent.insert(key, removed.clone());
                self.schedule(removed, Removal { due: now + UNCONFIRMED, sent: Some(key), ..removal });
                return Some(report);
            }
        }
    }

    pub fn confirmed(&mut self, report: Key) {
        if let Some(removed) = self.sent.remove(&report) {
            self.take(&removed);
        }
    }

    pub fn failed(&mut self, report: Key, retry_at: Instant) {
        if let Some(removed) = self.sent.remove(&report)
            && let Some(removal) = self.take(&removed)
        {
            self.schedule(removed, Removal { due: retry_at, sent: None, ..removal });
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.due.first().map(|(due, _)| *due)
    }

    pub fn len(&self) -> usize {
        self.open.len()
    }

    fn schedule(&mut self, removed: Removed, removal: Removal) {
        self.due.insert((removal.due, removed.clone()));
        self.open.insert(removed, removal);
    }

    fn take(&mut self, removed: &Removed) -> Option<Removal> {
        let removal = self.open.remove(removed)?;
        self.due.remove(&(removal.due, removed.clone()));
        removal.sent.and_then(|report| self.sent.remove(&report));
        Some(removal)
    }
}
