//! The composed documents of presentities, each made once per change and shared by all watchers with the same view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use call_rules::{CallRules, TargetLimits};
use catalogue::{Tenancy, TenantChanges};
use document_kinds::DocumentKind;
use limits::Cache;
use placement::PresentityKey;
use presence::call::LiveCall;
use presence::compositor::{Composed, Contribution, SourceOrigin, View, dialogs};
use presence::format::feature_event::ForwardKind;
use presence::format::pidf::{Document, DocumentLimits};
use presence::package::{self, EventState, Package, Relation};
use presence::policy::Permissions;
use presence::position::Position;
use presence::status::Status;
use presence::time::Timestamp;
use sip::Instant;

use super::lamps::LampStates;
use super::rules::Sight;
use crate::config::AgentSettings;
use crate::shard::Presentity;
use crate::values::stored_call_rules;

/// A document that was not used for one or two [`GENERATION`]s is dropped.
#[derive(Debug)]
pub(super) struct Documents {
    cache: Cache<PresentityKey, Vec<Cached>>,
    /// Whether colleagues see the other party of a call.
    expose_remote: bool,
    options: Options,
    next_generation: Instant,
}

/// What documents depend on beside the state of their presentity.
#[derive(Debug, Default)]
struct Options {
    lamps: LampStates,
    /// By domain. A key shows no forward that has no effect.
    target_limits: BTreeMap<String, TargetLimits>,
    /// See [`AgentSettings::reachable_by_forward`].
    reachable_by_forward: bool,
}

#[derive(Clone, Debug)]
struct Cached {
    package: &'static str,
    view: View,
    /// What the rules leave of it; `None`: everything.
    part: Option<Permissions>,
    position: Position,
    composed: Arc<Composed>,
}

/// The most documents of a presentity. Above: the oldest is dropped. Rules can give each watcher another one.
const MAX_VIEWS: usize = 16;
/// How long a generation of the cache is the young generation.
const GENERATION: Duration = Duration::from_secs(15);

impl Documents {
    /// `capacity`: the most presentities.
    pub fn new(capacity: usize, settings: &AgentSettings) -> Documents {
        Documents {
            cache: Cache::new(capacity),
            expose_remote: settings.expose_remote,
            options: Options {
                lamps: LampStates::new(settings),
                reachable_by_forward: settings.reachable_by_forward,
                ..Options::default()
            },
            next_generation: Instant::default(),
        }
    }

    /// Adopts the options of the tenants, and drops all documents if the options have changed.
    pub fn set_tenants(&mut self, tenancy: &Tenancy, changes: &TenantChanges) {
        for domain in &changes.touched {
            let limits = tenancy.target_limits(domain);
            if self.options.target_limits.get(domain) == limits.as_ref() {
                continue;
            }
            self.cache.clear();
            match limits {
                Some(limits) => self.options.target_limits.insert(domain.clone(), limits),
                None => self.options.target_limits.remove(domain),
            };
        }
    }

    /// Returns whether documents were dropped for lack of room since the last call.
    pub fn forget_old(&mut self, now: Instant) -> bool {
        if self.next_generation <= now {
            self.next_generation = now + GENERATION;
            self.cache.age();
        }
        self.cache.take_evictions() > 0
    }

    /// Returns the document of a package for this watcher. Only the presentity itself gets its locations; that document
    /// is not cached, because few request it.
    pub fn shown_to(
        &mut self,
        watcher: &str,
        key: &str,
        package: &'static Package,
        presentity: Option<&Presentity>,
        sight: Sight<'_>,
        now: Timestamp,
    ) -> Arc<Composed> {
        let own_view = package.view(self.relation(watcher, key), now);
        let (view, presentity, part) = match sight {
            Sight::Everything => (own_view, presentity, None),
            Sight::Part(part) if part.shows_location() && package.name == package::PRESENCE => {
                (View::Presentity(now), presentity, Some(part))
            }
            Sight::Part(part) => (own_view, presentity, Some(part)),
            Sight::Nothing => (own_view, None, None),
        };
        let View::Presentity(_) = view else { return self.composed(key, package, view, part, presentity) };
        let shared = self.composed(key, package, View::Watcher, part, presentity);
        match presentity {
            Some(presentity) if shared.hides_location => {
                let key = PresentityKey::restored(key);
                Arc::new(compose(view, &key, package, part, Some(presentity), &self.options))
            }
            _ => shared,
        }
    }

    /// Returns the document for every watcher with this view. A presentity without state is offline, not unknown.
    pub fn composed(
        &mut self,
        key: &str,
        package: &'static Package,
        view: View,
        part: Option<&Permissions>,
        presentity: Option<&Presentity>,
    ) -> Arc<Composed> {
        // The position of the contacts changes only while they are watched.
        let Some(presentity) = presentity.filter(|_| package.name != package::REGISTRATIONS) else {
            let part = part.filter(|_| presentity.is_some());
            let key = PresentityKey::restored(key);
            return Arc::new(compose(view, &key, package, part, presentity, &self.options));
        };
        let position = presentity.position_of(package.name);
        let is_wanted = |cached: &&Cached| {
            (cached.package, cached.view, cached.part.as_ref()) == (package.name, view, part)
        };
        let mut first_documents = Vec::new();
        let documents = self.cache.get(key).unwrap_or(&mut first_documents);
        let known = documents.iter().find(is_wanted);
        if let Some(cached) = known.filter(|cached| cached.position == position) {
            return cached.composed.clone();
        }
        let key = PresentityKey::restored(key);
        let composed = Arc::new(compose(view, &key, package, part, Some(presentity), &self.options));
        documents.retain(|known| !is_wanted(&known) && (known.part.is_none() || known.position == position));
        if documents.len() >= MAX_VIEWS {
            documents.remove(0);
        }
        documents.push(Cached {
            package: package.name,
            view,
            part: part.cloned(),
            position,
            composed: composed.clone(),
        });
        if !first_documents.is_empty() {
            self.cache.insert(key, first_documents);
        }
        composed
    }

    /// Returns the status that a presentity would have without the sources whose names have a prefix.
    pub fn status_without(&self, key: &PresentityKey, presentity: &Presentity, prefix: &str) -> Status {
        let scopes = scopes_of(presentity);
        let mut contributions = contributions(presentity, &scopes);
        contributions.retain(|(_, contribution)| !contribution.scope.starts_with(prefix));
        let event_state = EventState {
            entity: &key.uri(),
            contributions,
            is_reachable: presentity.is_reachable(),
            is_reachable_by_forward: self.options.is_reachable_by_forward(key, presentity),
            ..EventState::default()
        };
        package::presence().compose(View::Watcher, &event_state).status
    }

    /// Compares two names of the form `user@domain`.
    fn relation(&self, watcher: &str, presentity: &str) -> Relation {
        fn domain(name: &str) -> Option<&str> {
            name.rsplit_once('@').map(|(_, domain)| domain)
        }
        match domain(watcher) {
            _ if watcher == presentity => Relation::Own,
            Some(same) if domain(presentity) == Some(same) => {
                Relation::Colleague { sees_remote: self.expose_remote }
            }
            _ => Relation::Other,
        }
    }
}

impl Options {
    /// Returns whether a user without a phone shows as reachable. A forward with hours does not count: no command marks the end of
    /// the hours, so watchers would keep the open state.
    fn is_reachable_by_forward(&self, key: &PresentityKey, presentity: &Presentity) -> bool {
        if !self.reachable_by_forward {
            return false;
        }
        let keys = self.permitted_rules(key, Some(presentity)).keys(Status::Unreachable);
        keys.iter().any(|key| key.kind == ForwardKind::Always && key.is_active)
    }

    /// Returns the call rules of a user without the forwards that the tenant forbids.
    fn permitted_rules(&self, key: &PresentityKey, presentity: Option<&Presentity>) -> CallRules {
        let rules = stored_call_rules::parsed(key, presentity).unwrap_or_default();
        self.target_limits.get(key.domain()).into_iter().fold(rules, CallRules::within)
    }
}

/// Returns the sphere in which the presentity is (RFC 4480 section 3.11).
pub(super) fn sphere(key: &PresentityKey, presentity: &Presentity) -> Option<String> {
    let composed =
        compose(View::Watcher, key, package::presence(), None, Some(presentity), &Options::default());
    Document::parse(&composed.document, &DocumentLimits::COMPOSED).ok()?.sphere()
}

/// Returns the calls of a presentity with all that is known about them.
pub(super) fn calls(presentity: &Presentity) -> Vec<LiveCall> {
    let scopes = scopes_of(presentity);
    let event_state =
        EventState { contributions: contributions(presentity, &scopes), ..EventState::default() };
    dialogs::calls(&event_state.of(package::DIALOG), &event_state.of(package::PRESENCE), |source| {
        let mut changes = presentity.history.changes().iter();
        changes.rfind(|change| change.position.0 == source.newest).map(|change| change.at)
    })
}

fn compose(
    view: View,
    key: &PresentityKey,
    package: &Package,
    part: Option<&Permissions>,
    presentity: Option<&Presentity>,
    options: &Options,
) -> Composed {
    let entity = key.uri();
    let mut event_state = EventState { entity: &entity, ..EventState::default() };
    let scopes: Vec<_>;
    if let Some(presentity) = presentity {
        scopes = scopes_of(presentity);
        (event_state.contributions, event_state.is_reachable) =
            (contributions(presentity, &scopes), presentity.is_reachable());
        event_state.is_reachable_by_forward = options.is_reachable_by_forward(key, presentity);
        if package.name == package::REGISTRATIONS {
            event_state.bindings = presentity.bindings.iter().collect();
            event_state.was_registered = presentity.position_of(package.name) != Position::default();
        }
    }
    if package.name == package::DIALOG {
        event_state.is_lit = options.lamps.is_lit((key, presentity), &event_state, view, part);
    }
    if package.name == package::FEATURE_KEYS {
        let status = package::presence().compose(View::Watcher, &event_state).status_for_calls;
        event_state.forwards = options.permitted_rules(key, presentity).keys(status).into();
    }
    let composed = match part {
        Some(part) => package.compose_part(view, &event_state, part),
        None => package.compose(view, &event_state),
    };
    Composed { hash: placement::hash(&composed.document), ..composed }
}

/// The scope is the first request of a publication, which stays the same when the entity-tag changes, so that tuples keep their ids.
fn scopes_of(presentity: &Presentity) -> Vec<String> {
    presentity.publications.iter().map(|(_, publication)| sip::hex(&publication.made_by.key.0)).collect()
}

/// Returns the documents of all sources, each with its package. `scopes` are those of the publications.
fn contributions<'a>(presentity: &'a Presentity, scopes: &'a [String]) -> Vec<(&'a str, Contribution<'a>)> {
    let published = presentity.publications.iter().zip(scopes).map(|((_, publication), scope)| {
        let newest = publication.documented_at.0;
        let document = &*publication.document;
        let origin = SourceOrigin::Device;
        (&*publication.event, Contribution { scope, newest, document, origin })
    });
    let sources = presentity.sources.iter().map(|(name, source)| {
        let event = if source.event.is_empty() { package::PRESENCE } else { &source.event };
        let newest = source.documented_at.0;
        let document = &*source.document;
        let origin = SourceOrigin::of_source(name);
        let origin = if event == package::PRESENCE || origin == SourceOrigin::Pbx {
            origin
        } else {
            SourceOrigin::Observed
        };
        (event, Contribution { scope: name, newest, document, origin })
    });
    let permanent = presentity.documents.get(DocumentKind::PermanentStatus).map(|stored| {
        let newest = stored.changed_at.0;
        let document = &*stored.document;
        let origin = SourceOrigin::Program;
        (
            package::PRESENCE,
            Contribution { scope: DocumentKind::PermanentStatus.name(), newest, document, origin },
        )
    });
    published.chain(sources).chain(permanent).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(documents: &mut Documents, key: &str) -> Arc<Composed> {
        documents.composed(key, package::presence(), View::Watcher, None, Some(&Presentity::default()))
    }

    fn cached(documents: &Documents) -> usize {
        documents.cache.len()
    }

    #[test]
    fn a_document_is_shared_until_it_was_not_used_for_two_generations() {
        let mut documents = Documents::new(8, &AgentSettings::default());
        let first = shown(&mut documents, "alice@lab.test");
        documents.forget_old(Instant(0));
        assert!(Arc::ptr_eq(&first, &shown(&mut documents, "alice@lab.test")));

        documents.forget_old(Instant(0) + GENERATION);
        assert_eq!(cached(&documents), 1);
        documents.forget_old(Instant(0) + 2 * GENERATION);

        assert_eq!(cached(&documents), 0);
    }

    #[test]
    fn a_document_is_composed_again_when_its_presentity_changed() {
        let mut documents = Documents::new(8, &AgentSettings::default());
        let first = shown(&mut documents, "alice@lab.test");
        documents.forget_old(Instant(0));

        let mut changed = Presentity::default();
        changed.position = Position(1);
        let second =
            documents.composed("alice@lab.test", package::presence(), View::Watcher, None, Some(&changed));

        assert!(!Arc::ptr_eq(&first, &second));
        assert_eq!(cached(&documents), 1);
    }

    #[test]
    fn each_package_and_view_has_its_own_document() {
        let (mut documents, alice) = (Documents::new(8, &AgentSettings::default()), Presentity::default());
        let dialog = package::find("dialog").unwrap();
        let mut shown_to = |watcher, package| {
            let now = Timestamp(0);
            documents.shown_to(watcher, "alice@lab.test", package, Some(&alice), Sight::Everything, now)
        };

        let [bob, carol, eve] =
            ["bob@lab.test", "carol@lab.test", "eve@other.test"].map(|watcher| shown_to(watcher, dialog));
        let presence = shown_to("bob@lab.test", package::presence());

        assert!(Arc::ptr_eq(&bob, &carol) && !Arc::ptr_eq(&bob, &eve));
        assert!(presence.document.starts_with(b"<?xml") && presence.document != bob.document);
        assert!(Arc::ptr_eq(&bob, &shown_to("bob@lab.test", dialog)), "the others did not evict it");
        assert_eq!(cached(&documents), 1);
    }

    #[test]
    fn ctl_portals_and_feature_codes_are_choices_and_other_sources_reports() {
        for name in ["ctl", "portal", "Portal:web", "feature-code"] {
            assert_eq!(SourceOrigin::of_source(name), SourceOrigin::Person, "{name}");
        }
        assert_eq!(SourceOrigin::of_source("icalendar"), SourceOrigin::Calendar);
        for name in ["calendar", "http:call-state", "portals", ""] {
            assert_eq!(SourceOrigin::of_source(name), SourceOrigin::Program, "{name}");
        }
    }

    #[test]
    fn the_cache_is_limited_and_reports_dropped_documents_once() {
        let mut documents = Documents::new(4, &AgentSettings::default());
        documents.forget_old(Instant(0));
        for n in 0..4 {
            shown(&mut documents, &format!("user{n}@lab.test"));
        }
        assert_eq!((cached(&documents), documents.forget_old(Instant(0))), (4, false));

        shown(&mut documents, "another@lab.test");

        assert!(cached(&documents) <= 4);
        assert_eq!((documents.forget_old(Instant(0)), documents.forget_old(Instant(0))), (true, false));
    }
}
