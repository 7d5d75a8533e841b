//! The gate: this reader, this presentity, this package give a view or a refusal.
//!
//! Composing is private to this module, so every way out of the state passes [`Gate::show`]: NOTIFYs, lists, refusals of calls,
//! the API, streams and connectors. The decision joins four sources in this order: the tenants, the package, billing, and the
//! rules of the presentity or of its domain.

mod calls;
mod documents;
mod lamps;
mod own_status;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use calls::COLLEAGUE;
use catalogue::domain_of;
use document_kinds::DocumentKind;
use documents::Documents;
pub use own_status::OwnStatus;
use placement::PresentityKey;
use presence::compositor::{Composed, View};
use presence::format::dialog_info::{self, Selector};
use presence::package::{self, Package};
use presence::policy::Handling;
use presence::status::Status;
use presence::time::Timestamp;
use rules::{Permit, Rules, Sight};
use sip::Instant;

use crate::auth::{Authorisation, BillingDecision};
use crate::config::AgentConfig;
use crate::environment::Environment;
use crate::mutants::{Mutant, broken};
use crate::shard::{FoundingSwitch, Presentity, Shard, WatcherStatus};
use presence::compositor::Contribution;
use presence::package::EventState;

/// Who reads the state of a presentity.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Reader<'a> {
    /// A user, by its main address.
    User(&'a str),
    /// A token or a connector whose scope includes the presentity. It sees everything but locations.
    Operator,
}

/// The gate at one moment.
pub(crate) struct Gate<'a> {
    caches: &'a mut Caches,
    shard: &'a Shard,
    env: &'a Environment,
    now: Timestamp,
}

/// What the gate keeps between inputs: parsed rules and composed documents.
#[derive(Debug)]
pub(crate) struct Caches {
    rules: Rules,
    documents: Documents,
    /// The users of each shared mailbox.
    mailboxes: BTreeMap<String, BTreeSet<String>>,
}

/// Why a watcher sees what it sees.
pub(crate) struct Reason {
    pub decided_by: &'static str,
    pub handling: Handling,
    /// The ids of the rules that matched.
    pub rules: Vec<String>,
}

impl Caches {
    pub fn new(config: &AgentConfig) -> Caches {
        let documents = Documents::new(config.limits.documents, &config.settings);
        let mut mailboxes = BTreeMap::<_, BTreeSet<_>>::new();
        for mailbox in &config.settings.mailboxes {
            mailboxes.entry(mailbox.address.clone()).or_default().extend(mailbox.users.iter().cloned());
        }
        Caches { rules: Rules::default(), documents, mailboxes }
    }

    pub fn gate<'a>(&'a mut self, shard: &'a Shard, env: &'a Environment, now: Timestamp) -> Gate<'a> {
        Gate { caches: self, shard, env, now }
    }

    /// Drops the documents that were not used lately. Returns whether documents were dropped for lack of room since the last call.
    pub fn forget_old(&mut self, now: Instant) -> bool {
        self.documents.forget_old(now)
    }

    pub fn set_tenants(&mut self, tenancy: &catalogue::Tenancy, changes: &catalogue::TenantChanges) {
        self.documents.set_tenants(tenancy, changes);
    }

    /// Returns the stored documents that could not be parsed since the last call.
    pub fn take_unreadable(&mut self) -> impl Iterator<Item = (PresentityKey, DocumentKind)> + use<> {
        self.rules.take_unreadable().into_iter().map(|key| (key, DocumentKind::Rules))
    }
}

impl Gate<'_> {
    /// Returns whether the tenants let a watcher watch the users of a domain. Only local users reach those of a peer, so no subscription
    /// passes through this service to another one.
    pub fn may_reach(&self, watcher: &str, domain: &str) -> bool {
        let own = domain_of(watcher);
        if self.env.tenancy.is_suspended(own) || self.env.tenancy.is_suspended(domain) {
            return false;
        }
        match (self.env.config.peer_of(own), self.env.config.peer_of(domain)) {
            (_, Some(_)) => self.env.serves(own),
            (Some(peer), None) => {
                self.env.tenancy.may_watch(own, domain) || self.env.tenancy.may_watch(&peer.name, domain)
            }
            (None, None) => self.env.tenancy.may_watch(own, domain),
        }
    }

    /// Returns the state of a watch after an answer of billing; `None` if billing did not answer. Both names are main addresses.
    pub fn admit(
        &mut self,
        watcher: &str,
        presentity: &str,
        package: &Package,
        billing: &Authorisation,
    ) -> Option<WatcherStatus> {
        let state = self.billing_state(billing)?;
        Some(self.decide(watcher, &billing.addresses, presentity, package, state))
    }

    /// Returns what billing's answer alone grants; `None` if billing did not answer.
    pub fn billing_state(&self, billing: &Authorisation) -> Option<WatcherStatus> {
        match billing.decision {
            BillingDecision::Unavailable => None,
            BillingDecision::Deny => Some(WatcherStatus::Rejected),
            _ if self.is_other_tenant(billing) => Some(WatcherStatus::Rejected),
            BillingDecision::Pending => Some(WatcherStatus::Pending),
            BillingDecision::Allow | BillingDecision::Verify => Some(WatcherStatus::Active),
        }
    }

    /// Returns the state of a watch to which billing gave the state `billing`.
    pub fn subscription_state(
        &mut self,
        watcher: &str,
        presentity: &str,
        package: &Package,
        billing: WatcherStatus,
    ) -> WatcherStatus {
        self.decide(watcher, &[], presentity, package, billing)
    }

    /// Returns whether a rule of the presentity or of its domain matches the watcher.
    pub fn has_rule_for(&mut self, watcher: &str, presentity: &str) -> bool {
        self.permit(watcher, &[], presentity).is_some()
    }

    /// Returns whether a rule of the presentity itself matches the watcher. Only such a rule approves a pending watcher.
    pub fn has_own_rule_for(&mut self, watcher: &str, presentity: &str) -> bool {
        self.permit(watcher, &[], presentity).is_some_and(|permit| !permit.is_default)
    }

    /// Returns whether the time alone can change what the watchers of a presentity see.
    pub fn has_timed_rules(&mut self, presentity: &str, state: Option<&Presentity>) -> bool {
        let catalogue = &self.env.tenancy.catalogue;
        if !self.shard.may_have_rules(state) && !catalogue.documents().has_rules() {
            return false;
        }
        let user = (&PresentityKey::restored(presentity), state);
        self.caches.rules.depend_on_time(self.shard, catalogue, user, self.shard.calendar_time(self.now))
    }

    /// Returns whether a rule refuses the watcher. `addresses` as in billing's answer.
    pub fn is_blocked_by_rules(
        &mut self,
        watcher: &str,
        addresses: &[PresentityKey],
        presentity: &str,
    ) -> bool {
        self.permit(watcher, addresses, presentity).is_some_and(|permit| permit.handling == Handling::Block)
    }

    /// Returns whether the rules let the watcher see more than a presentity that is offline.
    pub fn shows_anything(&mut self, watcher: &str, addresses: &[PresentityKey], presentity: &str) -> bool {
        rules::sight(self.permit(watcher, addresses, presentity).as_ref()) != Sight::Nothing
    }

    /// Returns whether the rules hide nothing of the presentity's status from the watcher.
    pub fn shows_everything(&mut self, watcher: &str, addresses: &[PresentityKey], presentity: &str) -> bool {
        rules::sight(self.permit(watcher, addresses, presentity).as_ref()) == Sight::Everything
    }

    /// Returns whether the rules let the watcher see the status of the presentity beyond its availability.
    pub fn shows_activities(&mut self, watcher: &str, addresses: &[PresentityKey], presentity: &str) -> bool {
        match rules::sight(self.permit(watcher, addresses, presentity).as_ref()) {
            Sight::Everything => true,
            Sight::Part(part) => part.shows_activities(),
            Sight::Nothing => false,
        }
    }

    /// Returns the document that a reader gets. The caller has checked that billing lets a user watch; a watcher whom the gate
    /// refuses gets the document of a presentity that is offline.
    pub fn show(&mut self, reader: Reader<'_>, presentity: &str, package: &'static Package) -> Arc<Composed> {
        match reader {
            Reader::User(watcher) => self.show_with(watcher, &[], presentity, package),
            Reader::Operator => {
                let state = self.shard.presentity_of(presentity);
                self.caches.documents.composed(presentity, package, View::Watcher, None, state)
            }
        }
    }

    /// Does the same for a watcher with aliases that may not be in the log yet.
    pub fn show_with(
        &mut self,
        watcher: &str,
        addresses: &[PresentityKey],
        presentity: &str,
        package: &'static Package,
    ) -> Arc<Composed> {
        let state = self.shard.presentity_of(presentity);
        let permit = self.permit_in(watcher, addresses, presentity, state);
        // The subscriptions of such a watcher end by commands, which a change of the presentity can overtake.
        let is_barred = self.env.tenancy.catalogue.is_barred(watcher, self.env.config.has_accounts);
        let sight = match self.may_ask(watcher, presentity, package) {
            _ if is_barred && watcher != presentity => Sight::Nothing,
            _ if self.shares_mailbox(watcher, addresses, presentity, package) => Sight::Everything,
            _ if broken(Mutant::RulesIgnored) => Sight::Everything,
            true => rules::sight(permit.as_ref()),
            false => Sight::Nothing,
        };
        debug_assert!(
            sight == Sight::Nothing
                || self.may_reach(watcher, domain_of(presentity))
                || broken(Mutant::RulesIgnored),
            "no rule and no shared mailbox shows more than the tenants allow"
        );
        let is_own_lamp = watcher == presentity && package.name == package::DIALOG;
        // With the identifiers a phone takes over a call, which the phone of a removed account must not do.
        if is_own_lamp
            && sight == Sight::Everything
            && !is_barred
            && self.shows_own_calls(watcher, addresses, state)
        {
            return self.caches.documents.composed(presentity, package, View::OwnCalls, None, state);
        }
        self.caches.documents.shown_to(watcher, presentity, package, state, sight, self.now)
    }

    /// Returns what a watcher gets, without the locations that the watcher may see, for a third party.
    pub fn show_without_location(
        &mut self,
        watcher: &str,
        presentity: &str,
        package: &'static Package,
    ) -> Arc<Composed> {
        let permit = self.permit(watcher, &[], presentity);
        let state = self.shard.presentity_of(presentity);
        match rules::sight(permit.as_ref()) {
            _ if watcher == presentity => self.show(Reader::Operator, presentity, package),
            Sight::Part(part)
                if part.shows_location()
                    && package.name == package::PRESENCE
                    && self.may_ask(watcher, presentity, package) =>
            {
                self.caches.documents.composed(presentity, package, View::Watcher, Some(part), state)
            }
            _ => self.show(Reader::User(watcher), presentity, package),
        }
    }

    /// Returns the status for a connector without the sources whose names have a prefix; `None` if there is no such source.
    pub fn status_without(&self, key: &PresentityKey, prefix: &str) -> Option<Status> {
        let presentity = self.shard.presentity(key)?;
        let has_source = presentity.sources.keys().any(|name| name.starts_with(prefix));
        has_source.then(|| self.caches.documents.status_without(key, presentity, prefix))
    }

    /// Returns the document that a peer has sent for one watcher, in the form of this service. An empty document is a user who is offline.
    pub fn show_of_peer(&self, presentity: &str, package: &Package, document: &[u8]) -> Arc<Composed> {
        let sent = (!document.is_empty())
            .then(|| (package.name, Contribution { scope: "peer", document, ..Contribution::default() }));
        let entity = PresentityKey::restored(presentity).uri();
        let contributions = sent.into_iter().collect();
        let state = EventState { entity: &entity, contributions, ..EventState::default() };
        let composed = package.compose(View::Watcher, &state);
        Arc::new(Composed { hash: placement::hash(&composed.document), ..composed })
    }

    /// Narrows a lamp that the gate has shown to the dialog that the watcher has named (RFC 4235 section 3.2).
    pub fn narrow(&self, presentity: &str, selector: Selector<'_>, lamp: &Composed) -> Option<Composed> {
        let state = self.shard.presentity_of(presentity)?;
        let published =
            state.publications.iter().map(|(_, one)| (&*one.event, one.documented_at, &*one.document));
        let observed = state.sources.values().map(|one| (&*one.event, one.documented_at, &*one.document));
        let mut reports: Vec<_> =
            published.chain(observed).filter(|(event, ..)| *event == package::DIALOG).collect();
        reports.sort_by_key(|(_, at, _)| std::cmp::Reverse(*at));
        let (document, version_at) =
            dialog_info::select(&lamp.document, reports.iter().map(|(.., document)| *document), selector)?;
        Some(Composed { version_at: Some(version_at), ..Composed::of(document) })
    }

    /// `billing` is its answer about this watch. A watcher without an account is explained by the rules alone.
    pub fn explain(&mut self, watcher: &str, presentity: &str, billing: &Authorisation) -> Reason {
        let permit = self.permit(watcher, &billing.addresses, presentity);
        let granted = self.billing_state(billing).filter(|_| !billing.is_unknown);
        let waits = granted == Some(WatcherStatus::Pending)
            && permit.as_ref().is_none_or(|permit| permit.is_default && permit.handling > Handling::Confirm);
        let is_suspended =
            self.env.tenancy.is_user_suspended(watcher) || self.env.tenancy.is_user_suspended(presentity);
        let (decided_by, handling) = match &permit {
            // An unrelated tenant must not learn of the suspension.
            _ if is_suspended && self.env.tenancy.may_watch(domain_of(watcher), domain_of(presentity)) => {
                ("suspended", Handling::Block)
            }
            _ if !self.may_reach(watcher, domain_of(presentity)) || self.is_other_tenant(billing) => {
                ("tenant", Handling::Block)
            }
            _ if granted == Some(WatcherStatus::Rejected) => ("billing", Handling::Block),
            _ if watcher == presentity => ("self", Handling::Allow),
            _ if waits => ("billing", Handling::Confirm),
            // The watcher waits because a client stored the rules, or they cannot be parsed.
            Some(permit) if permit.rules.is_empty() => ("no-rule", permit.handling),
            Some(permit) if permit.is_default => ("default-rule", permit.handling),
            Some(permit) => ("rule", permit.handling),
            None => ("no-rule", Handling::Allow),
        };
        Reason { decided_by, handling, rules: permit.map_or_else(Vec::new, |permit| permit.rules) }
    }

    /// Returns the document of a presentity that is offline.
    pub fn show_nothing(&mut self, presentity: &str, package: &'static Package) -> Arc<Composed> {
        let state = self.shard.presentity_of(presentity);
        self.caches.documents.shown_to("", presentity, package, state, Sight::Nothing, self.now)
    }

    /// Returns the presentities and domains with a rule whose validity began or ended.
    pub fn take_due_rules(&mut self) -> Vec<PresentityKey> {
        self.caches.rules.take_due(self.shard.calendar_time(self.now))
    }

    /// Returns whether the rules of a presentity depend on its sphere, and the sphere has changed.
    pub fn has_new_sphere(&mut self, key: &PresentityKey) -> bool {
        self.caches.rules.has_new_sphere(key, self.shard.presentity(key))
    }

    /// Returns whether the tenants and the package let a watcher watch a presentity.
    fn may_ask(&self, watcher: &str, presentity: &str, package: &Package) -> bool {
        let is_private = package.is_private && watcher != presentity && !self.env.config.open;
        !is_private && self.may_reach(watcher, domain_of(presentity))
    }

    /// Returns whether a rule of the domain gives this user each of its own calls. `state` is that of the user.
    fn shows_own_calls(
        &mut self,
        user: &str,
        addresses: &[PresentityKey],
        state: Option<&Presentity>,
    ) -> bool {
        let aliases = addresses.iter().chain(self.shard.aliases(user));
        let aliases: Vec<_> = aliases.map(PresentityKey::as_str).collect();
        let user = (&PresentityKey::restored(user), state);
        let now = self.shard.calendar_time(self.now);
        self.caches.rules.show_own_calls(self.shard, &self.env.tenancy.catalogue, &aliases, user, now)
    }

    /// Returns whether the operator lets the watcher see this mailbox. That needs no approval, and the rules about presence do not apply.
    fn shares_mailbox(
        &self,
        watcher: &str,
        addresses: &[PresentityKey],
        mailbox: &str,
        package: &Package,
    ) -> bool {
        let users = (package.name == package::MAILBOX).then(|| self.caches.mailboxes.get(mailbox)).flatten();
        users.is_some_and(|users| {
            let mut aliases = addresses.iter().chain(self.shard.aliases(watcher));
            (users.contains(watcher) || aliases.any(|address| users.contains(address.as_str())))
                && self.may_reach(watcher, domain_of(mailbox))
        })
    }

    /// Returns whether billing assigns the watcher and the presentity to different tenants, and that separates them.
    fn is_other_tenant(&self, billing: &Authorisation) -> bool {
        let own = &billing.tenant;
        let other = &billing.presentity_tenant;
        let separates = self.env.config.settings.is_on(FoundingSwitch::SeparateTenants, self.shard);
        separates && !own.is_empty() && !other.is_empty() && !self.env.tenancy.may_watch_named(own, other)
    }

    /// As [`Self::subscription_state`]. `addresses`: aliases of the watcher that may not be in the log yet.
    pub fn decide(
        &mut self,
        watcher: &str,
        addresses: &[PresentityKey],
        presentity: &str,
        package: &Package,
        billing: WatcherStatus,
    ) -> WatcherStatus {
        if billing != WatcherStatus::Rejected && self.shares_mailbox(watcher, addresses, presentity, package)
        {
            return WatcherStatus::Active;
        }
        if billing == WatcherStatus::Rejected || !self.may_ask(watcher, presentity, package) {
            return WatcherStatus::Rejected;
        }
        self.permit(watcher, addresses, presentity).map_or(billing, |permit| permit.state(billing))
    }

    fn permit(&mut self, watcher: &str, addresses: &[PresentityKey], presentity: &str) -> Option<Permit> {
        self.permit_in(watcher, addresses, presentity, self.shard.presentity_of(presentity))
    }

    fn permit_in(
        &mut self,
        watcher: &str,
        addresses: &[PresentityKey],
        presentity: &str,
        state: Option<&Presentity>,
    ) -> Option<Permit> {
        let catalogue = &self.env.tenancy.catalogue;
        // The state and the rules may still be those of the other user of an address.
        let is_renumbering = catalogue.is_renumbering(watcher) || catalogue.is_renumbering(presentity);
        if is_renumbering && !broken(Mutant::RenumberingUnguarded) {
            return Some(Permit::without_rules());
        }
        let may_have_rules = self.shard.may_have_rules(state) || catalogue.documents().has_rules();
        if watcher == presentity || !may_have_rules {
            return None;
        }
        let aliases = addresses.iter().chain(self.shard.aliases(watcher));
        let aliases: Vec<_> = aliases.map(PresentityKey::as_str).collect();
        let settings = &self.env.config.settings;
        let confirms_unlisted = settings.is_on(FoundingSwitch::ConfirmUnlistedWatchers, self.shard);
        let watcher = rules::Watcher { address: watcher, aliases: &aliases, confirms_unlisted };
        let user = (&PresentityKey::restored(presentity), state);
        let now = self.shard.calendar_time(self.now);
        self.caches.rules.permit(self.shard, catalogue, &watcher, user, now)
    }
}
