//! What the rules of a presentity let each watcher see (RFC 4745, RFC 5025).
//!
//! Billing decides first whether an account may watch at all. Then the presentity's rules decide; if none of them matches,
//! those of its domain; if none matches there either, the watcher sees everything, or waits if a client stored the presentity's
//! rules. Rules are replicated documents, and each owner of subscriptions evaluates them itself.
//! Only whether a watcher is active, pending or rejected is decided in the log.

use std::collections::BTreeSet;
use std::sync::Arc;

use catalogue::Catalogue;
use document_kinds::{DocumentKind, StoredDocument};
use limits::Cache;
use placement::PresentityKey;
use presence::policy::{self, Handling, Permissions, Ruleset};
use presence::position::Position;
use presence::time::Timestamp;

use super::documents;
use crate::shard::{Presentity, Shard, WatcherStatus};

/// The parsed rules of presentities and domains.
#[derive(Debug)]
pub(super) struct Rules {
    parsed: Cache<PresentityKey, Parsed>,
    /// When the validity of a rule begins or ends.
    deadlines: BTreeSet<(Timestamp, PresentityKey)>,
    /// The presentities and domains with rules that could not be parsed, until they are reported.
    unreadable: Vec<PresentityKey>,
}

#[derive(Clone, Debug)]
struct Parsed {
    /// The positions of the rules and of the resource lists.
    changed_at: [Position; 2],
    log: Log,
    rules: Readable,
    /// The presentity's sphere when its rules were last applied.
    sphere: Option<String>,
}

/// Where rules are stored. A group's outdated copy may have the same position as the rules in the catalogue.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Log {
    Group,
    Catalogue,
}

/// Stored rules; `None` if they cannot be parsed.
type Readable = Option<Arc<Ruleset>>;

/// A watcher whom the rules decide about.
pub(super) struct Watcher<'a> {
    pub address: &'a str,
    pub aliases: &'a [&'a str],
    /// The value of the setting `confirm_unlisted_watchers`.
    pub confirms_unlisted: bool,
}

/// The decision of the rules about one watcher.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Permit {
    pub handling: Handling,
    pub shows: Permissions,
    /// The ids of the rules that matched.
    pub rules: Vec<String>,
    /// These are the rules of the domain.
    pub is_default: bool,
}

/// What a watcher may see of a presentity.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Sight<'p> {
    Everything,
    Part(&'p Permissions),
    /// The presentity appears offline.
    Nothing,
}

/// The maximum number of parsed documents in the cache.
const MAX_PARSED: usize = 10_000;

impl Default for Rules {
    fn default() -> Rules {
        Rules { parsed: Cache::new(MAX_PARSED), deadlines: BTreeSet::new(), unreadable: Vec::new() }
    }
}

impl Permit {
    /// Returns the decision while the rules are unknown. The rules may block the watcher, who therefore sees nothing. The subscription
    /// stays, so that it recovers with the rules.
    pub fn without_rules() -> Permit {
        Permit {
            handling: Handling::PoliteBlock,
            shows: Permissions::default(),
            rules: Vec::new(),
            is_default: true,
        }
    }

    /// Combines the rules with billing's decision. If that left the decision to the presentity, only a rule of its own grants
    /// the subscription.
    pub fn state(&self, billing: WatcherStatus) -> WatcherStatus {
        match self.handling {
            Handling::Block => WatcherStatus::Rejected,
            Handling::Confirm => WatcherStatus::Pending,
            _ if billing == WatcherStatus::Pending && self.is_default => WatcherStatus::Pending,
            Handling::PoliteBlock | Handling::Allow => WatcherStatus::Active,
        }
    }
}

/// Returns what a watcher sees; without a permit everything, because no rule matches.
pub(super) fn sight(permit: Option<&Permit>) -> Sight<'_> {
    let Some(Permit { handling, shows, .. }) = permit else { return Sight::Everything };
    match handling {
        Handling::Allow if shows.is_everything() && !shows.shows_location() => Sight::Everything,
        Handling::Allow => Sight::Part(shows),
        Handling::Block | Handling::Confirm | Handling::PoliteBlock => Sight::Nothing,
    }
}

impl Rules {
    /// Returns the decision about a watcher, or `None` if no rule matches.
    pub fn permit(
        &mut self,
        shard: &Shard,
        catalogue: &Catalogue,
        watcher: &Watcher<'_>,
        presentity: (&PresentityKey, Option<&Presentity>),
        now: Timestamp,
    ) -> Option<Permit> {
        let (key, state) = presentity;
        let own = state.and_then(|state| self.parsed(key, Log::Group, |kind| state.documents.get(kind), now));
        let is_from_client = own.iter().flatten().any(|rules| rules.is_from_client());
        let permit = own.and_then(|rules| self.decide(key, rules, watcher, presentity, now)).or_else(|| {
            let domain = PresentityKey::of_domain(key.domain());
            let rules = self.of_domain(shard, catalogue, &domain, now)?;
            self.decide(&domain, rules, watcher, presentity, now)
        });
        let handling = Handling::Confirm;
        let shows = Permissions::default();
        let unlisted = Permit { handling, shows, rules: Vec::new(), is_default: false };
        permit.or((is_from_client && watcher.confirms_unlisted).then_some(unlisted))
    }

    /// Returns whether the rules of its domain give a user each of its own calls.
    pub fn show_own_calls(
        &mut self,
        shard: &Shard,
        catalogue: &Catalogue,
        aliases: &[&str],
        user: (&PresentityKey, Option<&Presentity>),
        now: Timestamp,
    ) -> bool {
        let (key, _) = user;
        let domain = PresentityKey::of_domain(key.domain());
        let Some(rules) = self.of_domain(shard, catalogue, &domain, now).flatten() else { return false };
        self.note_next_change(&domain, &rules, now);
        let sphere = rules.depends_on_sphere().then(|| sphere(user)).flatten();
        rules.shows_own_calls(&policy::Watcher {
            address: key.as_str(),
            aliases,
            sphere: sphere.as_deref(),
            now,
        })
    }

    /// Returns whether the rules of a presentity or of its domain have a period of validity.
    pub fn depend_on_time(
        &mut self,
        shard: &Shard,
        catalogue: &Catalogue,
        (key, state): (&PresentityKey, Option<&Presentity>),
        now: Timestamp,
    ) -> bool {
        let own = state.and_then(|state| self.parsed(key, Log::Group, |kind| state.documents.get(kind), now));
        let of_domain = self.of_domain(shard, catalogue, &PresentityKey::of_domain(key.domain()), now);
        [own, of_domain]
            .into_iter()
            .flatten()
            .flatten()
            .any(|rules| rules.next_change(Timestamp(0)).is_some())
    }

    /// Evaluates the rules of `key` for a watcher of `presentity`.
    fn decide(
        &mut self,
        key: &PresentityKey,
        rules: Readable,
        watcher: &Watcher<'_>,
        presentity: (&PresentityKey, Option<&Presentity>),
        now: Timestamp,
    ) -> Option<Permit> {
        let is_default = key.is_domain();
        let Some(rules) = rules else { return Some(Permit::without_rules()) };
        self.note_next_change(key, &rules, now);
        let sphere = rules.depends_on_sphere().then(|| sphere(presentity)).flatten();
        let Watcher { address, aliases, confirms_unlisted: _ } = *watcher;
        let verdict = rules.decide(&policy::Watcher { address, aliases, sphere: sphere.as_deref(), now })?;
        let rules = verdict.rules.into_iter().map(str::to_owned).collect();
        Some(Permit { handling: verdict.handling, shows: verdict.shows, rules, is_default })
    }

    /// Records when one of the rules begins or ends, so that the watchers are compared again then.
    fn note_next_change(&mut self, key: &PresentityKey, rules: &Ruleset, now: Timestamp) {
        if let Some(at) = rules.next_change(now) {
            self.deadlines.insert((at, key.clone()));
        }
    }

    /// Returns the rules of a domain, if it has any.
    fn of_domain(
        &mut self,
        shard: &Shard,
        catalogue: &Catalogue,
        domain: &PresentityKey,
        now: Timestamp,
    ) -> Option<Readable> {
        let has_moved = catalogue.documents().has_moved(domain, DocumentKind::Rules);
        let log = if has_moved { Log::Catalogue } else { Log::Group };
        self.parsed(domain, log, |kind| shard.current_document(catalogue, domain, kind), now)
    }

    /// Returns the rules of a presentity or domain, if it has any.
    fn parsed<'a>(
        &mut self,
        key: &PresentityKey,
        log: Log,
        stored: impl Fn(DocumentKind) -> Option<&'a StoredDocument>,
        now: Timestamp,
    ) -> Option<Readable> {
        let document = stored(DocumentKind::Rules)?;
        let lists = stored(DocumentKind::ResourceLists);
        let changed_at = [document.changed_at, lists.map(|lists| lists.changed_at).unwrap_or_default()];
        if let Some(known) = self.parsed.get(key) {
            if known.changed_at == changed_at && known.log == log {
                return Some(known.rules.clone());
            }
            if let Some(at) = known.rules.as_ref().and_then(|replaced| replaced.next_change(now)) {
                self.deadlines.remove(&(at, key.clone()));
            }
        }
        let lists = lists.map_or(&[][..], |lists| &lists.document);
        let rules = document_kinds::rules_with_lists(&document.document, lists).map(Arc::new);
        self.unreadable.extend(rules.is_none().then(|| key.clone()));
        self.parsed.insert(key.clone(), Parsed { changed_at, log, rules: rules.clone(), sphere: None });
        Some(rules)
    }

    pub fn take_unreadable(&mut self) -> Vec<PresentityKey> {
        std::mem::take(&mut self.unreadable)
    }

    /// Returns the presentities and domains with a rule whose validity began or ended.
    pub fn take_due(&mut self, now: Timestamp) -> Vec<PresentityKey> {
        let mut due = Vec::new();
        while self.deadlines.first().is_some_and(|(at, _)| *at <= now) {
            due.extend(self.deadlines.pop_first().map(|(_, key)| key));
        }
        due
    }

    /// Returns whether the presentity's sphere differs from the one for which its rules were applied.
    pub fn has_new_sphere(&mut self, key: &PresentityKey, presentity: Option<&Presentity>) -> bool {
        let known = self
            .parsed
            .get(key)
            .filter(|known| known.rules.as_deref().is_some_and(Ruleset::depends_on_sphere));
        let Some(known) = known else { return false };
        let sphere = sphere((key, presentity));
        std::mem::replace(&mut known.sphere, sphere.clone()) != sphere
    }
}

fn sphere((key, presentity): (&PresentityKey, Option<&Presentity>)) -> Option<String> {
    documents::sphere(key, presentity?)
}
