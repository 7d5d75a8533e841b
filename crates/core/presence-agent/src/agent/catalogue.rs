//! Connects the agent with the catalogue: the requests that wait for it, and the duties of [`crate::features::catalogue`].

use std::time::Duration;

use facts::Fact;
use people::Catalogue;
use sip::Instant;

use super::driver::Input;
use super::{Agent, context};
use crate::api::{ApiRequest, SetDocument};
use crate::environment::Environment;
use crate::exchange::FeedUpdate;
use crate::shard::{Bound, Shard};
use crate::values::Now;

/// The requests that wait for a newer catalogue, in their order, each with the time of its arrival.
pub(super) type DelayedRequests = Vec<(Instant, Input)>;

/// How long a write waits for the move of its document. Below the deadline of a write.
const MOVE_TIMEOUT: Duration = Duration::from_secs(2);

impl Agent {
    /// Keeps a request that needs a newer catalogue, which usually arrives within milliseconds. Returns any other input.
    pub(super) fn keep_for_catalogue(&mut self, input: Input, now: Now) -> Option<Input> {
        self.resume_delayed(now);
        if !self.needs_catalogue(&input, Duration::ZERO) {
            return Some(input);
        }
        if self.delayed.len() >= self.env.config.limits.pending {
            self.outbox.note_full(Bound::Pending);
            self.catalogue.version.give_up();
            return Some(input);
        }
        self.delayed.push((now.monotonic, input));
        None
    }

    /// Handles the delayed requests that can be served or refused by now.
    pub(super) fn resume_delayed(&mut self, now: Now) {
        if self.delayed.is_empty() || self.lacks_catalogue() && self.is_serving() {
            return;
        }
        for (arrived_at, input) in std::mem::take(&mut self.delayed) {
            if self.needs_catalogue(&input, now.monotonic - arrived_at) {
                self.delayed.push((arrived_at, input));
            } else {
                self.dispatch(input, now);
            }
        }
    }

    fn needs_catalogue(&self, input: &Input, waited: Duration) -> bool {
        let is_moving = |SetDocument { key, fact, .. }: &SetDocument| {
            waited < MOVE_TIMEOUT && !self.shard.roster().documents().has_moved(key, *fact)
        };
        let needs_newer = match input {
            Input::Api(_, ApiRequest::Counts) => false,
            Input::Api(_, ApiRequest::SetInCatalogue(change)) => is_moving(change),
            Input::Api(..) | Input::Request { .. } => self.lacks_catalogue(),
            _ => false,
        };
        needs_newer && self.is_serving()
    }

    /// Returns whether the catalogue of this manager is older than the group has recorded.
    pub(super) fn lacks_catalogue(&self) -> bool {
        self.shard.is_ahead_of(&self.env.served.roster)
    }

    pub(super) fn tick_catalogue(&mut self, leads: bool, now: Now) {
        let cx = &mut context!(self, now);
        self.catalogue.version.tick(cx);
        self.catalogue.replies.tick(cx);
        if leads
            && self.status.booted
            && let Some(frozen) = self.catalogue.mover.offer(cx)
        {
            self.catalogue.mover.handle_frozen(cx, cx.config.group, frozen.clone());
            cx.outbox.publish(|| FeedUpdate::Frozen(frozen));
        }
    }

    /// Applies the documents and the rights of a catalogue that has replaced `before`.
    pub(super) fn follow_catalogue(&mut self, before: &Catalogue, now: Now) {
        let cx = &mut context!(self, now);
        let catalogue = &cx.env.served.roster;
        if catalogue.rights() == before.rights() {
            return;
        }
        cx.outbox.tick_now();
        // This group may have frozen its copy of rules whose original was removed.
        let has_new_marks = catalogue.documents().unmoved_slots() != before.documents().unmoved_slots();
        let has_new_rules = catalogue.rights().rules_version != before.rights().rules_version;
        if has_new_rules || has_new_marks && cx.shard.has_frozen() {
            self.notifier.handle_domain_rules(cx);
            for (domain, rules) in catalogue.documents().of_kind(Fact::Rules) {
                let former = cx.shard.current_document(before, domain, Fact::Rules);
                if former != Some(rules) {
                    self.addresses.note_rules(cx, domain, former, &rules.document);
                }
            }
        }
    }
}

/// Returns the clocks without the lease while the catalogue is too old, so that no feature sends anything by outdated rights.
pub(super) fn leased(shard: &Shard, env: &Environment, now: Now) -> Now {
    if shard.is_ahead_of(&env.served.roster) { Now { lease: Instant(0), ..now } } else { now }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
