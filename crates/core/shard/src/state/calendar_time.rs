//! Calendar time in the replicated state. It dates the history, and judges the ends of credentials and rules, and the ages of messages.
//!
//! Each entry has the leader's calendar clock, and its first command makes that the clock of the shard. Below level 4 calendar time is
//! log time.

use catalogue::CatalogueNews;
use placement::Slot;
use presence::time::Timestamp;

use super::{Effect, Shard};
use crate::level::Capability;
use crate::records::Source;

/// Sources are shortened whenever deletion by age has gained this many milliseconds on log time.
const STEP: i64 = 3_600_000;

impl Shard {
    /// Returns the calendar time at a log time.
    pub fn calendar_time(&self, log: Timestamp) -> Timestamp {
        Timestamp(self.calendar.time(log.0))
    }

    /// Returns the calendar time that counts for deletion by age, which follows a jump of the clocks slowly.
    pub fn deletion_time(&self, log: Timestamp) -> Timestamp {
        Timestamp(self.calendar.deletion_time(log.0))
    }

    /// Returns whether the leader should propose a command, of any kind, so that the state follows the calendar.
    pub fn is_behind_calendar(&self, log: Timestamp) -> bool {
        // With an entry after its end, a credential stays ended also if all managers restart with clocks in the past.
        let next_end = self.catalogue.next_end(self.calendar_time(self.stamp).0);
        self.level.has(Capability::TwoClocks)
            && (self.calendar != self.entry_calendar
                || self.steps_gained(log) > self.steps_gained(self.stamp)
                || next_end.is_some_and(|ends| ends <= self.calendar_time(log).0))
    }

    /// Advances both clocks to the entry that is being applied.
    pub(super) fn advance_clocks(&mut self, log: Timestamp) -> Option<Effect> {
        let former_offset = self.calendar.offset;
        let former_steps = self.steps_gained(self.stamp);
        self.stamp = self.stamp.max(log);
        if self.level.has(Capability::TwoClocks) {
            self.calendar = self.entry_calendar;
        }
        if self.steps_gained(self.stamp) > former_steps {
            self.shorten_sources();
        }
        if self.calendar.offset >= former_offset || self.catalogue.version() == 0 {
            return None;
        }
        self.catalogue.set_back(self.calendar_time(self.stamp).0);
        Some(Effect::CatalogueChanged(CatalogueNews::default()))
    }

    fn steps_gained(&self, log: Timestamp) -> i64 {
        self.deletion_time(log).0.wrapping_sub(log.0).cast_signed() / STEP
    }

    /// Lets the sources from before a long stop age by the part of it that log time has skipped. If log time itself ran faster, the
    /// registrations and subscriptions from after the stop would expire before their refreshes.
    fn shorten_sources(&mut self) {
        let log = self.stamp;
        let aged = self.deletion_time(log);
        let expiry = |source: &Source| match source.ends {
            Timestamp::NEVER => source.expires_at,
            ends => source.expires_at.min(Timestamp(log.0.saturating_add(ends.0.saturating_sub(aged.0)))),
        };
        let is_shortened = |source: &Source| expiry(source) < source.expires_at;
        let concerned = self
            .presentities()
            .filter(|(_, presentity)| presentity.sources.values().any(|source| is_shortened(source)));
        let keys: Vec<_> = concerned.map(|(key, _)| key.clone()).collect();
        for key in keys {
            for source in self.slots.get_mut(Slot::of(&key)).presentity_mut(&key).sources.values_mut() {
                source.expires_at = expiry(source);
            }
            self.update_indexes(&key);
        }
    }
}
