//! Runs the timers and the periodic work of all parts.
//!
//! The periodic work runs at multiples of its interval, so the agents of a manager share one wake-up. An agent *rests* when it has had no
//! input and no work for some seconds, and then has a longer interval.

use std::time::Duration;

use placement::timeouts;
use sip::Instant;

use super::{Agent, context, server};
use crate::context::AgentOutput;
use crate::features::calls::dial;
use crate::maintenance;
use crate::shard::Bound;
use crate::values::{LeaderView, Now, TICK};

/// When the periodic work is due.
#[derive(Debug)]
pub(super) struct Ticks {
    next: Instant,
    /// The ticks since the last input or work.
    quiet: u32,
}

/// A resting agent notices an expiring lease this much later. That is within an election, so a failover takes hardly longer.
const RESTING_TICK: Duration = timeouts::below(TICK.saturating_mul(5), timeouts::ELECTION);
/// The quiet ticks before a rest. They outlast the short time-outs that an input begins.
const TICKS_BEFORE_REST: u32 = 50;

impl Ticks {
    pub fn new(now: Instant) -> Ticks {
        Ticks { next: now, quiet: 0 }
    }

    pub fn end_rest(&mut self) {
        self.quiet = 0;
    }

    fn poll_timeout(&self) -> Instant {
        if self.quiet < TICKS_BEFORE_REST { self.next } else { self.next.rounded_up(RESTING_TICK) }
    }

    fn advance(&mut self, now: Instant) {
        self.next = (now + Duration::from_millis(1)).rounded_up(TICK);
        self.quiet = self.quiet.saturating_add(1);
    }
}

impl Agent {
    pub fn poll_timeout(&self) -> Instant {
        let timers = [
            self.outbox.is_tick_due().then_some(Instant(0)),
            self.notifier.poll_timeout(self.status.lateness.input_delay),
            self.calls.poll_timeout(),
            self.decisions.poll_timeout(),
            self.jobs.poll_timeout(),
        ];
        timers.into_iter().flatten().fold(self.ticks.poll_timeout(), Instant::min)
    }

    /// Runs the timers that are due. `leading` is given if this node leads the group: it then expires records and
    /// reassigns the subscriptions of silent managers.
    pub fn handle_timeout(&mut self, now: Now, leading: Option<LeaderView<'_>>) {
        let cx = &mut context!(self, now);
        self.notifier.handle_timeout(cx);
        dial::handle_timeout(cx, &mut self.calls);
        self.decisions.handle_timeout(cx);
        self.jobs.handle_timeout(cx);
        if self.outbox.take_tick() || self.ticks.next <= now.monotonic {
            self.tick(now, leading);
            self.ticks.advance(now.monotonic);
            if self.needs_ticks(now, leading) {
                self.ticks.end_rest();
            }
        }
        self.finish_input(now);
        self.end_opening(now);
        self.resume_delayed(now);
    }

    /// Returns whether a part has work that goes on without inputs, and that a rest would delay.
    fn needs_ticks(&self, now: Now, leading: Option<LeaderView<'_>>) -> bool {
        let is_settled = self.is_serving() && now.has_lease() && self.is_idle() && !self.lacks_catalogue();
        let leader_needs_ticks = |leading| {
            maintenance::may_be_due_within(RESTING_TICK, &self.shard, now, leading)
                || self.ownership.is_in_pass()
                || self.jobs.needs_ticks(&self.shard)
        };
        !is_settled
            || self.notifier.needs_ticks()
            || !self.moved_phones.is_empty()
            || leading.is_some_and(leader_needs_ticks)
    }

    /// Does the periodic work of all parts.
    fn tick(&mut self, now: Now, leading: Option<LeaderView<'_>>) {
        self.status.is_cut_off = self.maintenance.note_lease(now);
        self.responder.transactions.forget_old(now.monotonic);
        if self.gate.forget_old(now.monotonic) {
            self.outbox.note_full(Bound::Documents);
        }
        for (key, kind) in self.gate.take_unreadable() {
            self.outbox.push(AgentOutput::Unreadable(key, kind));
        }
        self.tick_catalogue(leading.is_some(), now);
        let cx = &mut context!(self, now);
        let booted = self.status.booted;
        self.maintenance.tick(cx);
        self.billing.tick(cx);
        self.senders.tick(cx);
        server!(self).resume_vouched(cx);
        server!(self).end_quota_waits(cx);
        self.moved_phones.tick(cx, leading.is_some());
        // Propose expiry only with a lease. Without a majority the phones cannot refresh, and the command would be committed
        // after the outage and remove their state before they can.
        if let Some(leading) = leading
            && now.has_lease()
        {
            self.maintenance.propose_expiry(cx, leading.term);
        }
        self.maintenance.assign_owners(cx, leading, &mut self.ownership, &self.notifier);
        // Work that reads many records would delay a takeover.
        let is_taking_over = self.maintenance.is_taking_over();
        self.jobs.tick(cx, leading.filter(|_| booted).map(|leading| leading.term), is_taking_over);
        self.jobs.follow_lists(cx, &mut self.notifier.lists.watchers);
        if !booted {
            return;
        }
        self.notifier.tick(cx);
        let is_list = |address: &str| self.notifier.lists.is_list(&self.env, address, address);
        self.vouches.tick(cx, leading.map(|leading| leading.term), is_list);
        self.addresses.tick(cx, self.billing.is_silent(now.monotonic));
        self.grants.tick(cx);
        self.progress.publish(cx);
        let erases = leading.is_some() && now.has_lease() && !is_taking_over;
        // One `Erase` ends all subscriptions of hundreds of people at once. The removal of a tenant begins with its suspension, so wait
        // until that has ended them at its pace. The other managers own like shares, and end them in the same time.
        let waits = erases && self.notifier.rechecks.has_due_deactivations();
        if !waits {
            self.erasure.tick(cx, erases, &self.progress);
        }
        self.ownership.propose_reached(cx);
        self.maintenance.propose_delivered(cx, &mut self.notifier);
    }
}
