//! Connects the agent with the catalogue: what a new version means for subscriptions, the requests that wait for it, and the duties of
//! [`crate::features::catalogue`].

use std::collections::BTreeSet;
use std::time::Duration;

use catalogue::{Catalogue, CatalogueNews, Tenancy, TenantChanges};
use document_kinds::DocumentKind;
use placement::timeouts;
use sip::Instant;

use super::driver::Input;
use super::{Agent, context};
use crate::api::{ApiRequest, CatalogueState, SetDocument};
use crate::auth::Invalidated;
use crate::context::AgentOutput;
use crate::environment::Environment;
use crate::exchange::{FeedUpdate, ToRouter};
use crate::mutants::{Mutant, broken};
use crate::shard::{Bound, FoundingSwitch, Level, Shard};
use crate::values::Now;

/// The requests that wait for a newer catalogue, in their order, each with the time of its arrival.
pub(super) type DelayedRequests = Vec<(Instant, Input)>;

/// How long a write waits for the move of its document. Below the deadline of a write.
const MOVE_TIMEOUT: Duration = timeouts::below(Duration::from_secs(2), timeouts::WRITE_DEADLINE);

impl Agent {
    pub(super) fn handle_catalogue(&mut self, catalogue: Catalogue, news: &CatalogueNews, now: Now) {
        self.adopt_catalogue(catalogue, news, now);
        if !self.status.booted {
            self.begin_to_notify(now);
        }
    }

    /// Publishes the catalogue to the other agents of this manager, if this group stores it. Without `news` anything may
    /// have changed.
    pub(super) fn share_catalogue(&mut self, news: Option<CatalogueNews>, now: Now) {
        if !self.env.holds(&catalogue::catalogue_key()) {
            return;
        }
        let catalogue = self.shard.catalogue().clone();
        let concerns_all =
            self.status.has_catalogue && catalogue.version() != self.env.tenancy.catalogue.version();
        let news = news.unwrap_or(CatalogueNews { concerns_all, ..CatalogueNews::default() });
        self.outbox.publish(|| FeedUpdate::Catalogue(Box::new(catalogue.clone()), news.clone()));
        self.adopt_catalogue(catalogue, &news, now);
        let settings = &self.env.config.settings;
        self.outbox.push(AgentOutput::Catalogue(Box::new(CatalogueState {
            tenancy: self.env.tenancy.clone(),
            locks_operator_entries: settings.is_on(FoundingSwitch::LockOperatorEntries, &self.shard),
            is_audited: settings.is_on(FoundingSwitch::Audit, &self.shard),
            audits_calls: settings.is_on(FoundingSwitch::AuditCalls, &self.shard),
            hides_notes: settings.is_on(FoundingSwitch::HideNotesOnScreens, &self.shard),
            is_supplied: settings.is_on(FoundingSwitch::PeopleFromAccounts, &self.shard),
            takes_customers: settings.customers_from_accounts,
            defaults: (!self.shard.is_new()).then(|| self.shard.defaults()),
        })));
    }

    fn adopt_catalogue(&mut self, catalogue: Catalogue, news: &CatalogueNews, now: Now) {
        self.status.has_catalogue = true;
        let before = self.env.tenancy.clone();
        self.env.tenancy.set_catalogue(catalogue);
        self.follow_tenancy(&before, news, now);
    }

    /// Applies the catalogue and the customers of the settings that have replaced `before`.
    pub(super) fn follow_tenancy(&mut self, before: &Tenancy, news: &CatalogueNews, now: Now) {
        let changes = if self.env.tenancy.has_same_tenants(before) {
            TenantChanges::default()
        } else {
            self.env.tenancy.changes_since(before)
        };
        self.gate.set_tenants(&self.env.tenancy, &changes);
        if !self.status.booted {
            return;
        }
        self.follow_catalogue(&before.catalogue, now);
        self.jobs.handle_people(&context!(self, now), before, &news.people);
        self.notifier.lists.handle_catalogue(&self.env.tenancy, news, &changes);
        let was_suspended = before.suspended_domains();
        if was_suspended != self.env.tenancy.suspended_domains() {
            let cx = &context!(self, now);
            self.notifier.note_suspensions(cx);
            for domain in was_suspended.difference(cx.env.tenancy.suspended_domains()) {
                self.jobs.handle_resumed(domain);
            }
        }
        // Billing's answers do not depend on the people.
        if changes.concerns_all || self.env.config.has_accounts && news.concerns_all {
            self.handle_invalidated(&Invalidated::All, now);
        } else if !changes.concerned.is_empty() {
            self.recheck_domains(&changes.concerned, now);
        }
        // Only a report that names an account removes its phones.
        if self.env.config.has_accounts && !news.people.is_empty() {
            self.notifier.note_passwords(&context!(self, now), &before.catalogue, news);
            self.handle_invalidated(&Invalidated::Accounts(news.people.iter().cloned().collect()), now);
        }
    }

    /// Authorises again what concerns the users of some domains. Billing is not asked about the other customers.
    fn recheck_domains(&mut self, domains: &BTreeSet<String>, now: Now) {
        // A domain may pass to another customer, who must not be served by the answers about the former customer.
        if domains.iter().any(|domain| self.env.tenancy.tenant_of(domain).is_none()) {
            self.billing.handle_invalidated(&Invalidated::All, now.monotonic);
        }
        let cx = &mut context!(self, now);
        self.addresses.verify_domains(cx, domains);
        self.notifier.recheck_domains(cx, domains);
        // A board is not indexed by the domain of its reader.
        cx.outbox.push(AgentOutput::Invalidated(Invalidated::All));
        self.finish_input(now);
    }

    /// Takes the subscriptions of this node once its Boot is in the log. Without the catalogue it would reject the watchers of some tenants.
    pub(super) fn begin_to_notify(&mut self, now: Now) {
        let had_booted = self.status.booted;
        self.status.booted = self.shard.has_booted(self.env.config.node, self.env.config.incarnation)
            && (self.status.has_catalogue || had_booted);
        if self.status.booted && !had_booted {
            self.make_up_for_missed_reports(now);
        }
        if self.status.booted {
            debug_assert!(self.shard.level() >= Level::LOWEST, "the Boot of this start has raised the level");
            self.notifier.scan(&mut context!(self, now));
            self.begin_feed(ToRouter::Publish, None, now);
            // A PBX of the settings is known before the catalogue, which has the accounts.
            if self.env.has_pbx {
                self.recheck_demo_accounts(now);
            }
        }
    }

    /// Authorises the subscriptions again that are older than this agent, whether a snapshot, a split or the log has brought them.
    /// Billing reports a change once, so a watcher that it has blocked before would otherwise stay subscribed.
    fn make_up_for_missed_reports(&mut self, now: Now) {
        let has_subscriptions = self.shard.subscriptions_by_account(0).next().is_some();
        if has_subscriptions && !broken(Mutant::EarlierReportsIgnored) {
            self.notifier.rechecks.report_boot(now.monotonic);
        }
    }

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
        let is_moving = |SetDocument { key, kind, .. }: &SetDocument| {
            waited < MOVE_TIMEOUT && !self.shard.catalogue().documents().has_moved(key, *kind)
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
        self.shard.is_ahead_of(&self.env.tenancy.catalogue)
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
        let catalogue = &cx.env.tenancy.catalogue;
        if catalogue.rights() == before.rights() {
            return;
        }
        cx.outbox.tick_now();
        // This group may have frozen its copy of rules whose original was removed.
        let has_new_marks = catalogue.documents().unmoved_slots() != before.documents().unmoved_slots();
        let has_new_rules = catalogue.rights().rules_version != before.rights().rules_version;
        if has_new_rules || has_new_marks && cx.shard.has_frozen() {
            self.notifier.handle_domain_rules(cx, domain_with_new_rules(before, catalogue).as_deref());
            for (domain, rules) in catalogue.documents().of_kind(DocumentKind::Rules) {
                let former = cx.shard.current_document(before, domain, DocumentKind::Rules);
                if former != Some(rules) {
                    self.addresses.note_rules(cx, domain, former, &rules.document);
                }
            }
        }
    }
}

/// Returns the clocks without the lease while the catalogue is too old, so that no feature sends anything by outdated rights.
pub(super) fn leased(shard: &Shard, env: &Environment, now: Now) -> Now {
    if shard.is_ahead_of(&env.tenancy.catalogue) { Now { lease: Instant(0), ..now } } else { now }
}

/// Returns the domain whose rules are the only change between two catalogues. Any other change of the rights may concern all domains.
fn domain_with_new_rules(before: &Catalogue, after: &Catalogue) -> Option<String> {
    if after.version() != before.version() + 1 {
        return None;
    }
    let mut documents = after.documents().iter().chain(before.documents().iter());
    let (key, ..) = documents.find(|(key, kind, _)| {
        let changed_at =
            |catalogue: &Catalogue| catalogue.documents().get(key, *kind).map(|stored| stored.changed_at);
        changed_at(before) != changed_at(after)
    })?;
    let has_same_marks = after.documents().moved_slots() == before.documents().moved_slots();
    (key.is_domain() && has_same_marks).then(|| key.domain().to_owned())
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
