//! What the rules of a presentity let each watcher see (RFC 4745, RFC 5025).
//!
//! Billing decides first whether an account may watch at all. Then the presentity's rules decide; if none of them matches,
//! those of its domain; if none matches there either, the watcher sees everything. Rules are replicated documents, and each
//! owner of subscriptions evaluates them itself. Only whether a watcher is active, pending or rejected is decided in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use placement::PresentityKey;
use presence::policy::{Handling, Permissions, Ruleset, Watcher};
use presence::position::Position;
use presence::time::Timestamp;
use proto::v1::Standing;

use crate::agent::{Agent, Now};
use crate::notifier::documents;
use crate::shard::{Presentity, Shard, StoredDocument, StoredDocuments, SubscriptionId};

/// The parsed rules of presentities and domains.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    parsed: BTreeMap<PresentityKey, Parsed>,
    /// When the validity of a rule begins or ends.
    deadlines: BTreeSet<(Timestamp, PresentityKey)>,
    /// How far the changed rules of a domain have been applied to the subscriptions of this node.
    walk: Option<Bound<SubscriptionId>>,
}

#[derive(Clone, Debug)]
struct Parsed {
    changed_at: Position,
    rules: Arc<Ruleset>,
    /// The presentity's sphere when its rules were last applied.
    sphere: Option<String>,
}

/// The decision of the rules about one watcher.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Permit {
    pub handling: Handling,
    pub shows: Permissions,
    /// The ids of the rules that matched.
    pub rules: Vec<String>,
    /// These are the rules of the domain.
    pub is_default: bool,
}

/// What a watcher may see of a presentity.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sight<'p> {
    Everything,
    Part(&'p Permissions),
    /// The presentity appears offline.
    Nothing,
}

/// Parsed documents. Above: all are dropped and parsed again when needed.
const PARSED: usize = 10_000;
/// Subscriptions to which the changed rules of a domain are applied in one step; there are ten steps a second.
const WALK_PER_STEP: usize = 2_000;

impl Permit {
    /// Combines the rules with billing's decision. If that left the decision to the presentity, only a rule of its own grants
    /// the subscription.
    pub fn standing(&self, billing: Standing) -> Standing {
        match self.handling {
            Handling::Block => Standing::Rejected,
            Handling::Confirm => Standing::Pending,
            _ if billing == Standing::Pending && self.is_default => Standing::Pending,
            Handling::PoliteBlock | Handling::Allow => Standing::Active,
        }
    }
}

/// Returns what a watcher sees; without a permit everything, because no rule matches.
pub(crate) fn sight(permit: Option<&Permit>) -> Sight<'_> {
    let Some(Permit { handling, shows, .. }) = permit else { return Sight::Everything };
    match handling {
        Handling::Allow if shows.is_everything() && !shows.shows_location() => Sight::Everything,
        Handling::Allow => Sight::Part(shows),
        Handling::Block | Handling::Confirm | Handling::PoliteBlock => Sight::Nothing,
    }
}

/// Returns whether there are rules for this presentity, whether one matches or not.
pub(crate) fn has_rules(shard: &Shard, presentity: Option<&Presentity>) -> bool {
    shard.has_domain_documents() || presentity.is_some_and(|held| !held.documents.is_empty())
}

impl Rules {
    /// Returns the decision about a watcher, or `None` if no rule matches. A presentity always sees itself.
    pub fn permit(
        &mut self,
        shard: &Shard,
        watcher: &str,
        presentity: &str,
        now: Timestamp,
    ) -> Option<Permit> {
        let held = shard.presentity_of(presentity);
        if watcher == presentity || !has_rules(shard, held) {
            return None;
        }
        let key = PresentityKey::restored(presentity);
        let own = held.and_then(|held| held.documents.get(StoredDocuments::RULES));
        let own = own.and_then(|document| self.decide(&key, document, watcher, (&key, held), now));
        own.or_else(|| {
            let domain = PresentityKey::of_domain(key.domain());
            let document = shard.presentity(&domain)?.documents.get(StoredDocuments::RULES)?;
            self.decide(&domain, document, watcher, (&key, held), now)
        })
    }

    /// Evaluates the rules of `key` for a watcher of `presentity`.
    fn decide(
        &mut self,
        key: &PresentityKey,
        document: &StoredDocument,
        watcher: &str,
        presentity: (&PresentityKey, Option<&Presentity>),
        now: Timestamp,
    ) -> Option<Permit> {
        let replaced = self.parsed.get(key).filter(|known| known.changed_at != document.changed_at);
        if let Some(at) = replaced.and_then(|known| known.rules.next_change(now)) {
            self.deadlines.remove(&(at, key.clone()));
        }
        let rules = self.parsed(key, document);
        if let Some(at) = rules.next_change(now) {
            self.deadlines.insert((at, key.clone()));
        }
        let sphere = rules.depends_on_sphere().then(|| sphere(presentity)).flatten();
        let verdict = rules.decide(&Watcher {
            address: watcher,
            further_addresses: &[],
            sphere: sphere.as_deref(),
            now,
        })?;
        let rules = verdict.rules.into_iter().map(str::to_owned).collect();
        Some(Permit { handling: verdict.handling, shows: verdict.shows, rules, is_default: key.is_domain() })
    }

    fn parsed(&mut self, key: &PresentityKey, document: &StoredDocument) -> Arc<Ruleset> {
        if let Some(known) = self.parsed.get(key).filter(|known| known.changed_at == document.changed_at) {
            return known.rules.clone();
        }
        if self.parsed.len() >= PARSED {
            self.parsed.clear();
        }
        // Only documents that can be parsed are stored.
        let rules = Arc::new(Ruleset::parse(&document.document).unwrap_or_default());
        let parsed = Parsed { changed_at: document.changed_at, rules: rules.clone(), sphere: None };
        self.parsed.insert(key.clone(), parsed);
        rules
    }

    /// Returns whether changed rules of a domain are not yet applied to all subscriptions.
    pub fn is_walking(&self) -> bool {
        self.walk.is_some()
    }

    /// Returns the presentities and domains with a rule whose validity began or ended.
    fn take_due(&mut self, now: Timestamp) -> Vec<PresentityKey> {
        let mut due = Vec::new();
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now) {
            due.extend(self.deadlines.pop_first().map(|(_, key)| key));
        }
        due
    }

    /// Returns whether the presentity's sphere differs from the one for which its rules were applied.
    fn has_new_sphere(&mut self, key: &PresentityKey, presentity: Option<&Presentity>) -> bool {
        let known = self.parsed.get_mut(key).filter(|known| known.rules.depends_on_sphere());
        let Some(known) = known else { return false };
        let sphere = sphere((key, presentity));
        std::mem::replace(&mut known.sphere, sphere.clone()) != sphere
    }
}

fn sphere((key, presentity): (&PresentityKey, Option<&Presentity>)) -> Option<String> {
    documents::sphere(key, presentity?)
}

impl Agent {
    /// Applies changed rules to the watchers.
    pub(crate) fn handle_rules(&mut self, key: &PresentityKey, now: Now) {
        if key.is_domain() {
            self.rules.walk = Some(Bound::Unbounded);
            return self.maintenance.run_now();
        }
        let watchers = self.shard.presentity(key).into_iter().flat_map(|held| held.watchers.iter().copied());
        let ours: Vec<_> = watchers.filter(|id| self.deliveries.has(*id)).collect();
        ours.into_iter().for_each(|id| self.apply_rules(id, true, now));
        self.recheck_entry(key);
        self.request_rechecks(now);
    }

    /// Applies the presentity's rules if they depend on its sphere and that changed.
    pub(crate) fn handle_sphere(&mut self, key: &PresentityKey, now: Now) {
        if self.rules.has_new_sphere(key, self.shard.presentity(key)) {
            self.handle_rules(key, now);
        }
    }

    /// Applies rules that began or ended, and those of a domain to some more subscriptions.
    pub(crate) fn run_rules(&mut self, now: Now) {
        for key in self.rules.take_due(now.log) {
            self.handle_rules(&key, now);
        }
        let Some(from) = self.rules.walk.take() else { return };
        let next: Vec<_> = self.deliveries.ids_from(from).take(WALK_PER_STEP).collect();
        if let Some(last) = next.last() {
            self.rules.walk = Some(Bound::Excluded(*last));
        }
        for id in next {
            self.apply_rules(id, true, now);
            self.recheck_list(id);
        }
    }

    /// Applies the rules to a subscription of this node. `have_changed`: the watcher may see more or less than before.
    pub(crate) fn apply_rules(&mut self, id: SubscriptionId, have_changed: bool, now: Now) {
        let held = self.shard.subscription(id).filter(|held| held.ended.is_none());
        let Some(held) = held.filter(|held| held.dialog.entries().is_empty()) else { return };
        let (epoch, is_pending) = (held.epoch, held.is_pending());
        let permit = self.rules.permit(&self.shard, held.dialog.watcher(), held.dialog.presentity(), now.log);
        match permit.as_ref().map(|permit| permit.standing(held.standing())) {
            Some(Standing::Rejected) => self.propose_subscription_state(id, epoch, Standing::Rejected),
            Some(Standing::Pending) if !is_pending => {
                self.propose_subscription_state(id, epoch, Standing::Pending);
            }
            _ if have_changed => {
                // Billing may have left the decision to the presentity, which then was made by a rule.
                if is_pending || permit.is_none() {
                    self.rechecks.add(id);
                }
                if !is_pending {
                    self.deliveries.compare_again(id);
                }
            }
            _ => {}
        }
    }

    /// Returns the state of a subscription after billing's decision and the rules.
    pub(crate) fn standing_by_rules(
        &mut self,
        watcher: &str,
        presentity: &str,
        billing: Standing,
        now: Now,
    ) -> Standing {
        let permit = self.rules.permit(&self.shard, watcher, presentity, now.log);
        permit.map_or(billing, |permit| permit.standing(billing))
    }
}
