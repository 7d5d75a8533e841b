//! Runs the timers and the periodic work of all parts.

use sip::Instant;

use super::{Agent, context, server};
use crate::context::AgentOutput;
use crate::features::calls::dial;
use crate::shard::Bound;
use crate::values::{LeaderView, Now};

impl Agent {
    pub fn poll_timeout(&self) -> Instant {
        let timers = [
            self.outbox.is_tick_due().then_some(Instant(0)),
            self.notifier.poll_timeout(),
            self.calls.poll_timeout(),
            self.decisions.poll_timeout(),
            self.jobs.poll_timeout(),
        ];
        timers.into_iter().flatten().fold(self.maintenance.next(), Instant::min)
    }

    /// Runs the timers that are due. `leading` is given if this node leads the group: it then expires records and
    /// reassigns the subscriptions of silent managers.
    pub fn handle_timeout(&mut self, now: Now, leading: Option<LeaderView<'_>>) {
        let cx = &mut context!(self, now);
        self.notifier.handle_timeout(cx);
        dial::handle_timeout(cx, &mut self.calls);
        self.decisions.handle_timeout(cx);
        self.jobs.handle_timeout(cx);
        if self.outbox.take_tick() || self.maintenance.next() <= now.monotonic {
            self.tick(now, leading);
        }
        self.finish_input(now);
        self.end_opening(now);
        self.resume_delayed(now);
    }

    /// Does the periodic work of all parts, ten times a second.
    fn tick(&mut self, now: Now, leading: Option<LeaderView<'_>>) {
        self.status.is_cut_off = self.maintenance.note_lease(now);
        self.responder.transactions.forget_old(now.monotonic);
        if self.gate.forget_old(now.monotonic) {
            self.outbox.note_full(Bound::Documents);
        }
        for (key, fact) in self.gate.take_unreadable() {
            self.outbox.push(AgentOutput::Unreadable(key, fact));
        }
        self.tick_catalogue(leading.is_some(), now);
        let cx = &mut context!(self, now);
        let booted = self.status.booted;
        self.maintenance.tick(cx);
        self.billing.tick(cx);
        self.senders.tick(cx);
        server!(self).resume_vouched(cx);
        self.moved_phones.tick(cx, leading.is_some());
        // Without a majority the command would be committed later, when phones can refresh their state again.
        if let Some(leading) = leading
            && now.has_lease()
        {
            self.maintenance.propose_expiry(cx, leading.term);
        }
        self.maintenance.assign_owners(cx, leading, &mut self.ownership);
        // Work that reads many records would delay a takeover.
        let is_taking_over = self.maintenance.is_taking_over();
        self.jobs.tick(cx, leading.filter(|_| booted).map(|leading| leading.term), is_taking_over);
        self.jobs.follow_lists(cx, self.notifier.lists_mut().watchers_mut());
        if !booted {
            return;
        }
        self.notifier.tick(cx);
        let is_list = |address: &str| self.notifier.lists().is_list(&self.env, address, address);
        self.vouches.tick(cx, leading.map(|leading| leading.term), is_list);
        self.addresses.tick(cx, self.billing.is_silent(now.monotonic));
        self.progress.publish(cx);
        let erases = leading.is_some() && now.has_lease() && !is_taking_over;
        self.erasure.tick(cx, erases, &self.progress);
        self.ownership.propose_reached(cx);
        self.maintenance.propose_delivered(cx, &mut self.notifier);
    }
}
