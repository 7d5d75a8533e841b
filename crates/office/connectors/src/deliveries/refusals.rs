//! The back-off from a server that refuses the states of all presentities, as after the loss of a permission.
//!
//! A refusal does not tell whether it concerns one presentity or all. So states that the server has not refused yet are still tried,
//! slowly and the newest first, and a presentity that the server accepts ends the back-off.

use std::collections::BTreeSet;

use placement::PresentityKey;
use sip::Instant;

use super::DeliveryRules;

/// The back-off begins when the states of so many presentities are refused without a delivery between them.
const PRESENTITIES: usize = 5;

/// The refusals since the last delivery.
#[derive(Debug, Default)]
pub struct Refusals {
    presentities: BTreeSet<PresentityKey>,
    last: Instant,
    /// The repeats that were refused during the back-off.
    repeats: u32,
}

impl Refusals {
    /// `is_repeat`: the server has refused this state before. Repeats begin no back-off, because a few presentities that the server
    /// does not know would begin one in each quiet hour.
    pub fn record(&mut self, key: &PresentityKey, is_repeat: bool, now: Instant) {
        self.last = now;
        match (self.is_backing_off(), is_repeat) {
            (true, true) => self.repeats = self.repeats.saturating_add(1),
            (false, false) => drop(self.presentities.insert(key.clone())),
            _ => {}
        }
    }

    /// Records a state that was dropped. It takes the turn of an attempt, and says nothing about the other states.
    pub fn record_drop(&mut self, now: Instant) {
        self.last = now;
    }

    pub fn is_backing_off(&self) -> bool {
        self.presentities.len() >= PRESENTITIES
    }

    /// Returns the earliest time during the back-off for a state that was not refused yet.
    pub fn next_attempt(&self, rules: &DeliveryRules) -> Instant {
        self.last + rules.pauses.first
    }

    /// Returns the earliest time during the back-off for a state that was refused.
    pub fn next_repeat(&self, rules: &DeliveryRules) -> Instant {
        self.last + rules.pauses.nth(self.repeats)
    }
}
