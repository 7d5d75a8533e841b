//! The roster at an agent: what a new roster means for subscriptions.

use people::{Catalogue, RosterNews};

use super::{Agent, context};
use crate::api::RosterState;
use crate::auth::Invalidated;
use crate::context::AgentOutput;
use crate::exchange::{FeedUpdate, ToRouter};
use crate::shard::Capability;
use crate::values::Now;

impl Agent {
    pub(super) fn handle_catalogue(&mut self, roster: Catalogue, news: &RosterNews, now: Now) {
        self.adopt_roster(roster, news, now);
        if !self.status.booted {
            self.begin_to_notify(now);
        }
    }

    /// Passes on the roster of this group's state, if it is the group that has the roster. Without `news` anything may have changed.
    pub(super) fn share_roster(&mut self, news: Option<RosterNews>, now: Now) {
        if !self.env.holds(&people::roster_key()) {
            return;
        }
        let (roster, settings, is_strict) =
            (self.shard.roster().clone(), &self.env.config.settings, self.shard.is_strict());
        let (is_audited, is_supplied) =
            (settings.audit.unwrap_or(is_strict), settings.people_from_accounts.unwrap_or(is_strict));
        let concerns_all = self.status.has_roster && roster.version() != self.env.served.roster.version();
        let news = news.unwrap_or(RosterNews { concerns_all, ..RosterNews::default() });
        self.outbox.publish(|| FeedUpdate::Catalogue(Box::new(roster.clone()), news.clone()));
        self.adopt_roster(roster, &news, now);
        self.outbox.push(AgentOutput::Roster(Box::new(RosterState {
            served: self.env.served.clone(),
            is_audited,
            is_supplied,
        })));
    }

    fn adopt_roster(&mut self, roster: Catalogue, news: &RosterNews, now: Now) {
        self.status.has_roster = true;
        let has_same_records = std::ptr::eq(roster.tenants(), self.env.served.roster.tenants());
        let before = self.env.served.roster.clone();
        self.env.served.set_roster(roster);
        let has_other_tenants = !has_same_records && self.env.tenants.set_added(&self.env.served);
        if !has_same_records {
            self.gate.set_tenants(&self.env.served);
        }
        if !self.status.booted {
            return;
        }
        self.follow_catalogue(&before, now);
        self.notifier.lists_mut().handle_roster(&self.env.served, news);
        // Billing's answers do not depend on the people.
        if has_other_tenants || self.env.config.has_accounts && news.concerns_all {
            self.handle_invalidated(&Invalidated::All, now);
        }
        // Only a report that names an account removes its phones.
        if self.env.config.has_accounts && !news.people.is_empty() {
            self.notifier.note_passwords(&context!(self, now), &before, news);
            self.handle_invalidated(&Invalidated::Accounts(news.people.iter().cloned().collect()), now);
        }
    }

    /// Takes the subscriptions of this node once its Boot is in the log. Without the roster it would reject the watchers of some tenants.
    pub(super) fn begin_to_notify(&mut self, now: Now) {
        let has_roster = self.status.has_roster || !self.shard.level().has(Capability::People);
        self.status.booted = self.shard.has_booted(self.env.config.node, self.env.config.incarnation)
            && (has_roster || self.status.booted);
        if self.status.booted {
            self.notifier.scan(&mut context!(self, now));
            crate::jobs::report_unmoved(&mut context!(self, now));
            self.begin_feed(ToRouter::Publish, None, now);
        }
    }
}
