//! What follows from the vouches of a PBX, which are stored with the bindings in the group of each user.
//!
//! `lookups` reads them from any group. The leader of a group ends the `subscriptions` that have lost their vouch, and keeps the
//! `directory` in step with the registrations. Both duties derive from the replicated state, so a new leader begins them anew.

pub(crate) mod lookups;
mod people;
mod subscriptions;

use std::collections::BTreeSet;
use std::sync::Arc;

use placement::PresentityKey;

use self::people::VouchedPeople;
use self::subscriptions::VouchedSubscriptions;
use crate::context::Context;
use crate::exchange::{CallNumber, CallResult, FeedUpdate};
use crate::mutants::{Mutant, broken};
use crate::shard::Effect;

#[derive(Default)]
pub(crate) struct VouchDuties {
    /// The term in which this agent leads.
    term: Option<u64>,
    subscriptions: VouchedSubscriptions,
    people: VouchedPeople,
}

impl VouchDuties {
    pub fn handle_effect(&mut self, cx: &mut Context<'_>, effect: &Effect) {
        if let Effect::VouchEnded(user) = effect
            && !broken(Mutant::VouchEndsUnreported)
        {
            cx.outbox.publish(|| FeedUpdate::VouchEnded(user.clone()));
        }
        match effect {
            _ if self.term.is_none() => {}
            Effect::Vouched(user) => self.people.check(user),
            Effect::VouchEnded(user) => self.subscriptions.check(cx.shard, user),
            Effect::NotifyDue(id) => self.subscriptions.check_later(cx.shard, *id),
            _ => {}
        }
    }

    pub fn handle_feed(&mut self, cx: &Context<'_>, piece: &[FeedUpdate]) {
        if self.term.is_none() {
            return;
        }
        for update in piece {
            match update {
                FeedUpdate::VouchEnded(user) => self.subscriptions.check(cx.shard, user),
                // Updates may have been lost before the feed began again.
                FeedUpdate::Complete { .. } => self.subscriptions.check_all(cx.shard),
                _ => {}
            }
        }
    }

    /// Returns whether the call was one of these duties.
    pub fn handle_answer(&mut self, cx: &mut Context<'_>, number: CallNumber, result: &CallResult) -> bool {
        self.subscriptions.handle_answer(cx, number, result) || self.people.handle_answer(number)
    }

    /// Takes all extensions that the control link lists for a domain.
    pub fn handle_pbx_users(
        &mut self,
        cx: &Context<'_>,
        domain: String,
        users: Arc<BTreeSet<PresentityKey>>,
    ) {
        self.people.set_listed(domain, users, cx.now);
    }

    /// `term` is given while this agent leads. `is_list` finds the addresses of lists, which no person may take.
    pub fn tick(&mut self, cx: &mut Context<'_>, term: Option<u64>, is_list: impl Fn(&str) -> bool) {
        if term != self.term {
            if self.term.is_some() {
                *self = VouchDuties::default();
            }
            self.term = term;
            if term.is_some() {
                self.subscriptions.check_all(cx.shard);
            }
        }
        if term.is_some() && cx.now.has_lease() {
            self.subscriptions.tick(cx);
            self.people.tick(cx, is_list);
        }
    }
}
