//! The connectors and PBXs of the settings and of the catalogue, checked and ready to run.
//!
//! Whether an entry can run depends on this manager's networks, certificates and DNS, so it is derived here and not in the catalogue. The
//! drivers of all groups follow the entries. A change touches only its own entries and domains, and a follower asks which these are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use catalogue::{CatalogueDocuments, DomainTable, Layered, NameMap};
use connectors::{Connector, Connectors, StoredConnector};
use control_link::PbxHosts;
use document_kinds::DocumentKind;
use metrics::gauge;
use parking_lot::Mutex;
use pbx::metrics::PBXS;
use pbx::{CheckedPbx, HostIndex, Pbxs, Resolved, StoredPbx};
use placement::PresentityKey;
use proto::v1::UpstreamPbx;
use sip::PbxKind;
use subscription_manager::metrics::UNMOVED_SLOTS;
use subscription_manager::office::{Egress, KnownPbxs, PbxRelation};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{info, warn};

/// Clones share the entries.
#[derive(Clone)]
pub struct Integrations {
    pub connector_settings: Arc<Connectors>,
    pbx_settings: Arc<Mutex<Arc<Pbxs>>>,
    pub egress: Egress,
    /// Held during a change by an API client, so that two changes do not exceed a limit together.
    pub turn: Arc<tokio::sync::Mutex<()>>,
    sources: Arc<Mutex<Sources>>,
    entries: Arc<Mutex<Arc<IntegrationEntries>>>,
    /// What the manager knows of the entries.
    known: watch::Sender<KnownPbxs>,
    /// The same entries without those of suspended tenants; empty during a hold.
    running: watch::Sender<Arc<IntegrationEntries>>,
    /// The entries from which `running` was derived; empty during a hold.
    source_of_running: Arc<Mutex<Arc<IntegrationEntries>>>,
}

#[derive(Clone, Default)]
pub struct IntegrationEntries {
    /// By name.
    pub connectors: Layered<Integration<Connector>>,
    /// By the `domain` of the entry.
    pub pbxs: Layered<Integration<LocatedPbx>>,
    /// The key in `pbxs` of each domain that has a PBX.
    pbx_keys: NameMap<String>,
    /// The domains of suspended tenants.
    suspended: Arc<BTreeSet<String>>,
}

#[derive(Clone)]
pub struct Integration<T> {
    /// Empty for an entry of the settings.
    pub document: Bytes,
    /// An error if the entry cannot run at this manager.
    pub runnable: Result<T, String>,
}

#[derive(Clone)]
pub struct LocatedPbx {
    pub checked: Arc<CheckedPbx>,
    /// `None` until the first lookup has ended.
    pub resolved: Option<Arc<Resolved>>,
    /// The domains that the PBX serves, with that of the entry.
    pub domains: Arc<BTreeSet<String>>,
    /// The kind that the entry states, or else the detected kind of an upstream.
    pub kind: Option<PbxKind>,
    _stops_lookups: Arc<DropGuard>,
}

/// The PBXs to which dispatchers relay. Those of suspended tenants are among them, because they carry emergency calls.
#[derive(Default)]
pub struct UpstreamList {
    entries: Arc<IntegrationEntries>,
    /// By whether the entry is stored, and then by its key. That is the order of [`Layered::iter`].
    pbxs: BTreeMap<(bool, String), UpstreamPbx>,
}

#[derive(Clone, Default)]
struct Sources {
    catalogue: Arc<CatalogueDocuments>,
    served_domains: DomainTable,
    /// The domains for which the settings of a dispatcher have an upstream, and when a dispatcher last named them.
    own_upstreams: Option<(Vec<String>, Instant)>,
}

/// A dispatcher follows each manager in turn, for 30 s.
const OWN_UPSTREAMS_VALID: Duration = Duration::from_secs(300);
const NEWER_RELEASE: &str = "a newer release stored it; finish the upgrade";

impl Integrations {
    pub fn new(
        connectors: Connectors,
        pbxs: Pbxs,
        egress: Egress,
        known: watch::Sender<KnownPbxs>,
    ) -> Integrations {
        let integrations = Integrations {
            connector_settings: Arc::new(connectors),
            pbx_settings: Arc::new(Mutex::new(Arc::new(pbxs))),
            turn: Arc::default(),
            sources: Arc::default(),
            egress,
            known,
            entries: Arc::default(),
            running: watch::Sender::default(),
            source_of_running: Arc::default(),
        };
        integrations.change(|entries| {
            for (settings, connector) in integrations.connector_settings.iter() {
                entries.connectors.in_settings.insert(settings.name.clone(), in_settings(connector.clone()));
            }
        });
        let sources = integrations.sources.lock().clone();
        integrations.derive(&sources, &sources, BTreeSet::new());
        integrations
    }

    pub fn pbx_settings(&self) -> Arc<Pbxs> {
        self.pbx_settings.lock().clone()
    }

    /// Applies the PBXs of each reload. Returns when the manager ends.
    pub async fn follow_settings(self, mut reloads: watch::Receiver<Pbxs>) {
        while reloads.changed().await.is_ok() {
            let newer = reloads.borrow_and_update().clone();
            self.set_pbx_settings(&newer);
        }
    }

    /// Returns all entries, to show and to edit. Contact only those of [`Self::changes`].
    pub fn entries(&self) -> Arc<IntegrationEntries> {
        self.entries.lock().clone()
    }

    /// Logs a hold, and starts the entries when it ends.
    pub async fn start_after_hold(self) {
        if let Some(hold) = self.egress.hold() {
            warn!(reason = hold.reason(), remedy = hold.remedy(), "The cluster has no effect outside");
            self.egress.clone().opened().await;
            info!("The hold is released: connectors, PBXs, peers and calendars start");
        }
        // The hold may also have ended before this task began.
        self.change(|_| {});
    }

    /// Follows the running entries.
    pub fn changes(&self) -> watch::Receiver<Arc<IntegrationEntries>> {
        self.running.subscribe()
    }

    pub fn set_catalogue(&self, catalogue: &Arc<CatalogueDocuments>) {
        let mut sources = self.sources.lock();
        if !Arc::ptr_eq(&sources.catalogue, catalogue) {
            let before = sources.clone();
            sources.catalogue = catalogue.clone();
            gauge!(UNMOVED_SLOTS).set(catalogue.unmoved_slots() as f64);
            self.derive(&sources, &before, BTreeSet::new());
        }
    }

    pub fn set_served_domains(&self, domains: &DomainTable) {
        let mut sources = self.sources.lock();
        if !sources.served_domains.is_same(domains) {
            let before = sources.clone();
            sources.served_domains = domains.clone();
            self.derive(&sources, &before, BTreeSet::new());
        }
    }

    pub fn set_suspended(&self, domains: &Arc<BTreeSet<String>>) {
        if self.entries().suspended != *domains {
            self.change(|entries| entries.suspended = domains.clone());
        }
    }

    /// Takes the domains for which a dispatcher's settings have an upstream; `*` is `dispatcher.upstream`.
    pub fn set_dispatcher_upstreams(&self, domains: &[String]) {
        // API servers follow the domains too, and name none.
        if !domains.is_empty() {
            self.sources.lock().own_upstreams = Some((domains.to_vec(), Instant::now()));
        }
    }

    pub fn dispatcher_upstreams(&self) -> Vec<String> {
        let named = self.sources.lock().own_upstreams.clone();
        named
            .filter(|(_, at)| at.elapsed() < OWN_UPSTREAMS_VALID)
            .map(|(domains, _)| domains)
            .unwrap_or_default()
    }

    pub fn set_detected_kind(&self, pbx: &Arc<CheckedPbx>, kind: PbxKind) {
        self.change_pbx(pbx, |located| located.kind = Some(kind));
    }

    /// Returns the revision of a document for its ETag; empty unless the catalogue stores exactly this document.
    pub fn revision(&self, key: &PresentityKey, kind: DocumentKind, document: &Bytes) -> String {
        let catalogue = self.sources.lock().catalogue.clone();
        let stored = catalogue.get(key, kind).filter(|stored| stored.document == *document);
        stored.map(|stored| stored.changed_at.to_string()).unwrap_or_default()
    }

    fn set_pbx_settings(&self, newer: &Pbxs) {
        let sources = self.sources.lock();
        let before = self.pbx_settings();
        *self.pbx_settings.lock() = Arc::new(before.reloaded(newer));
        // A tenant's entry was checked against the networks of its tenant, and must not keep a network that the settings have withdrawn.
        let entries = self.entries();
        let outdated = entries.pbxs.stored.keys().filter(|domain| !before.has_same_networks(newer, domain));
        self.derive(&sources, &sources, outdated.map(String::as_str).collect());
    }

    /// Follows the changes since `before`. Checks the stored PBXs of the `outdated` domains again, although their documents are the same.
    fn derive(&self, sources: &Sources, before: &Sources, outdated: BTreeSet<&str>) {
        let connectors = sources.catalogue.changed_since(&before.catalogue, DocumentKind::Connector);
        let pbxs = sources.catalogue.changed_since(&before.catalogue, DocumentKind::Pbx);
        self.change(|entries| {
            for key in connectors {
                let Some(name) = document_kinds::connector_name(key) else { continue };
                let document = sources.document(key, DocumentKind::Connector);
                replace_stored(&mut entries.connectors.stored, name, document, |document| {
                    self.check_connector(document).inspect_err(|reason| {
                        warn!(
                            connector = name,
                            reason, "A connector from the API cannot run at this manager"
                        );
                    })
                });
            }
            let former = entries.pbxs.clone();
            outdated.iter().for_each(|domain| entries.pbxs.stored.remove(domain));
            for key in pbxs.into_iter().cloned().chain(outdated.into_iter().map(document_kinds::pbx_key)) {
                let Some(domain) = document_kinds::pbx_domain(&key) else { continue };
                let document = sources.document(&key, DocumentKind::Pbx);
                replace_stored(&mut entries.pbxs.stored, domain, document, |document| {
                    self.check_pbx(document).inspect_err(|reason| {
                        warn!(domain, reason, "A PBX from the API cannot be used at this manager");
                    })
                });
            }
            self.start_pbxs_of_settings(entries);

            let served = &sources.served_domains;
            let mut domains = entries.claimed_domains(&former, served);
            domains.extend(served.changed_since(&before.served_domains).into_iter().map(str::to_owned));
            entries.assign_domains(&domains, served);
            self.known.send_modify(|known| entries.update_known(known, domains));
        });
    }

    fn start_pbxs_of_settings(&self, entries: &mut IntegrationEntries) {
        let settings = self.pbx_settings();
        for (domain, entry) in entries.pbxs.in_settings.clone().iter() {
            let running = entry.runnable.as_ref().ok().zip(settings.in_file().get(domain));
            if !running.is_some_and(|(located, pbx)| Arc::ptr_eq(&located.checked, pbx)) {
                entries.pbxs.in_settings.remove(domain);
            }
        }
        for (domain, pbx) in settings.in_file() {
            let stored = entries.pbxs.stored.get(domain).and_then(|entry| entry.runnable.as_ref().ok());
            if stored.is_some_and(|stored| pbx.is_completed_by(&stored.checked)) {
                entries.pbxs.in_settings.remove(domain);
                continue;
            }
            if entries.pbxs.in_settings.contains_key(domain) {
                continue;
            }
            entries.pbxs.in_settings.insert(domain.clone(), in_settings(self.locate(pbx.clone())));
        }
    }

    /// Changes what is known about a PBX, unless its entry has been replaced.
    fn change_pbx(&self, pbx: &Arc<CheckedPbx>, change: impl FnOnce(&mut LocatedPbx)) {
        self.change(|entries| {
            if let Some(Integration { runnable: Ok(located), .. }) =
                entries.pbxs.get_mut(&pbx.settings.domain)
                && Arc::ptr_eq(&located.checked, pbx)
            {
                change(located);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut IntegrationEntries)) {
        let mut entries = self.entries.lock();
        change(Arc::make_mut(&mut *entries));
        gauge!(PBXS).set((entries.pbxs.in_settings.len() + entries.pbxs.added_count()) as f64);
        let source = if self.egress.hold().is_some() { Arc::default() } else { entries.clone() };
        let former_source = std::mem::replace(&mut *self.source_of_running.lock(), source.clone());
        let running = source.without_suspended(&former_source, &self.running.borrow());
        self.running.send_replace(running);
    }

    fn check_connector(&self, document: &[u8]) -> Result<Connector, String> {
        let stored = StoredConnector::read(document).ok_or(NEWER_RELEASE)?;
        self.connector_settings.stored(&stored).map_err(|bad| bad.to_string())
    }

    fn check_pbx(&self, document: &[u8]) -> Result<LocatedPbx, String> {
        let stored = StoredPbx::read(document).ok_or(NEWER_RELEASE)?;
        let checked = self.pbx_settings().check(&stored).map_err(|bad| bad.to_string())?;
        Ok(self.locate(Arc::new(checked)))
    }

    /// Starts the lookups of a PBX, which end with the last clone of the result.
    fn locate(&self, checked: Arc<CheckedPbx>) -> LocatedPbx {
        let stop = CancellationToken::new();
        runtime::spawn(stop.clone().run_until_cancelled_owned(self.clone().look_up(checked.clone())));
        let resolved = checked.server.is_none().then(Arc::default);
        LocatedPbx {
            kind: checked.kind,
            domains: Arc::default(),
            checked,
            resolved,
            _stops_lookups: Arc::new(stop.drop_guard()),
        }
    }

    async fn look_up(self, pbx: Arc<CheckedPbx>) {
        let Some(server) = &pbx.server else { return };
        let store = |resolved| self.change_pbx(&pbx, |located| located.resolved = Some(Arc::new(resolved)));
        self.pbx_settings().resolver.follow(server, pbx.guard.as_ref(), store).await;
    }
}

impl IntegrationEntries {
    /// Returns the PBX of a domain, if it can be used.
    pub fn pbx(&self, domain: &str) -> Option<Arc<CheckedPbx>> {
        Some(self.located(domain)?.checked.clone())
    }

    /// Has all entries and not only the running ones, because a cluster on hold has the data of the office too.
    fn update_known(&self, known: &mut KnownPbxs, domains: BTreeSet<String>) {
        known.has_any = self.pbxs.iter().next().is_some();
        for domain in domains {
            match self.located(&domain).map(|pbx| pbx.checked.settings.upstream) {
                Some(true) => known.by_domain.insert(domain, PbxRelation::Upstream),
                Some(false) => known.by_domain.insert(domain, PbxRelation::Beside),
                None => known.by_domain.remove(&domain),
            };
        }
    }

    /// Returns the same PBX with its addresses and domains.
    pub fn located(&self, domain: &str) -> Option<&LocatedPbx> {
        self.usable(self.pbx_keys.get(domain)?)
    }

    /// Returns the PBX of the entry with this key, if it can be used.
    pub fn usable(&self, key: &str) -> Option<&LocatedPbx> {
        self.pbxs.get(key)?.runnable.as_ref().ok()
    }

    pub fn usable_pbxs(&self) -> impl Iterator<Item = &LocatedPbx> {
        self.pbxs.iter().filter_map(|(_, entry)| entry.runnable.as_ref().ok())
    }

    /// Returns the domain of a stored PBX that names no other domain. `None` also if the entry is not from exactly this document.
    pub fn only_named_domain(&self, key: &PresentityKey, document: &Bytes) -> Option<&String> {
        let entry = self.pbxs.stored.get(document_kinds::pbx_domain(key)?)?;
        let pbx = &entry.runnable.as_ref().ok()?.checked;
        (entry.document == document && !pbx.has_several_domains()).then_some(&pbx.settings.domain)
    }

    /// Reads all entries.
    pub fn host_index(&self) -> HostIndex {
        HostIndex::new(self.usable_pbxs().map(|other| (&*other.checked, &*other.domains)))
    }

    /// Returns the hosts for a single connection that reads the entry's own domain.
    pub fn own_hosts(&self, pbx: &CheckedPbx) -> PbxHosts {
        let mut hosts = pbx.hosts(&[pbx.settings.domain.clone()].into(), &self.host_index());
        // At a switch with several domains, the users under the address of the switch belong to none of them.
        hosts.fallback.take_if(|_| pbx.has_several_domains());
        hosts
    }

    /// Returns the domains whose PBX may differ from that in `before`.
    pub fn changed_domains(&self, before: &IntegrationEntries) -> BTreeSet<String> {
        let changed = self.pbxs.changed_since(&before.pbxs);
        let entries = changed.flat_map(|key| self.pbxs.get(key).into_iter().chain(before.pbxs.get(key)));
        entries.flat_map(Integration::domains).cloned().collect()
    }

    /// Returns the settings of the stored connectors, the hidden ones included.
    pub fn stored_connectors(&self) -> impl Iterator<Item = connectors::ConnectorSettings> {
        self.connectors
            .stored
            .values()
            .filter_map(|entry| StoredConnector::read(&entry.document)?.settings().ok())
    }

    /// An entry that also serves other tenants runs on for their domains. `ran` is the result for `before`, and keeps the PBXs that no
    /// change concerns. Otherwise each change would cost all followers a look at all suspended tenants.
    fn without_suspended(
        self: &Arc<Self>,
        before: &IntegrationEntries,
        ran: &IntegrationEntries,
    ) -> Arc<IntegrationEntries> {
        if self.suspended.is_empty() {
            return self.clone();
        }
        let mut running = IntegrationEntries {
            connectors: self.connectors.clone(),
            pbxs: ran.pbxs.clone(),
            pbx_keys: ran.pbx_keys.clone(),
            suspended: self.suspended.clone(),
        };
        for (name, entry) in self.connectors.iter() {
            let domains = entry.runnable.as_ref().map(Connector::domains).unwrap_or_default();
            if !domains.is_empty() && domains.iter().all(|domain| self.suspended.contains(domain)) {
                running.connectors.remove(name);
            }
        }

        let mut domains: BTreeSet<_> = self.pbx_keys.changed_since(&before.pbx_keys).collect();
        if !Arc::ptr_eq(&self.suspended, &before.suspended) {
            domains.extend(self.suspended.symmetric_difference(&before.suspended).map(String::as_str));
        }
        let mut keys: BTreeSet<_> = self.pbxs.changed_since(&before.pbxs).collect();
        for domain in domains {
            let key = self.pbx_keys.get(domain);
            keys.extend(key.into_iter().chain(before.pbx_keys.get(domain)).map(String::as_str));
            copy_entry(&mut running.pbx_keys, domain, key.filter(|_| !self.suspended.contains(domain)));
        }
        for key in keys {
            copy_entry(&mut running.pbxs.in_settings, key, self.pbxs.in_settings.get(key));
            copy_entry(&mut running.pbxs.stored, key, self.pbxs.stored.get(key));
            running.withdraw_suspended(key);
        }
        Arc::new(running)
    }

    /// Takes the suspended domains from an entry, and removes an entry that has no other domain.
    fn withdraw_suspended(&mut self, key: &str) {
        let Some(domains) = self.usable(key).map(|pbx| pbx.domains.clone()) else {
            if self.suspended.contains(key) {
                self.pbxs.remove(key);
            }
            return;
        };
        let suspended: Vec<_> = domains.intersection(&self.suspended).cloned().collect();
        if !suspended.is_empty() && suspended.len() == domains.len() {
            return self.pbxs.remove(key);
        }
        for domain in suspended {
            self.set_serves(key, &domain, false);
        }
    }

    /// Returns the domains that the entries had or claim which have changed since `former`.
    fn claimed_domains(
        &self,
        former: &Layered<Integration<LocatedPbx>>,
        served: &DomainTable,
    ) -> BTreeSet<String> {
        let mut domains = BTreeSet::new();
        for key in self.pbxs.changed_since(former) {
            domains.insert(key.to_owned());
            let entries = self.pbxs.get(key).into_iter().chain(former.get(key));
            for pbx in entries.filter_map(|entry| entry.runnable.as_ref().ok()) {
                domains.extend(pbx.domains.iter().chain(pbx.checked.settings.named_domains()).cloned());
                if pbx.checked.settings.has_all_domains() {
                    domains.extend(served.iter().cloned());
                }
            }
        }
        domains
    }

    /// Gives each of some domains to its entry; see [`pbx::assign_domains`].
    fn assign_domains(&mut self, domains: &BTreeSet<String>, served: &DomainTable) {
        let without_entry: Vec<_> = domains
            .iter()
            .filter(|domain| served.contains(domain) && self.pbxs.get(domain).is_none())
            .cloned()
            .collect();
        let switches =
            self.usable_pbxs().map(|pbx| &pbx.checked.settings).filter(|pbx| !pbx.domains.is_empty());
        let of_switches = pbx::assign_domains(switches, &without_entry);
        for domain in domains {
            let key = if self.pbxs.get(domain).is_some() { Some(domain) } else { of_switches.get(domain) };
            let former = self.pbx_keys.get(domain).filter(|former| Some(*former) != key).cloned();
            if let Some(former) = former {
                self.set_serves(&former, domain, false);
                self.pbx_keys.remove(domain);
            }
            if let Some(key) = key {
                self.set_serves(key, domain, true);
                self.pbx_keys.insert(domain.clone(), key.clone());
            }
        }
    }

    /// Adds a domain to an entry, or removes it. A hidden entry has no domain, or it would bring a former domain along when it counts again.
    fn set_serves(&mut self, key: &str, domain: &str, serves: bool) {
        let is_in_settings = self.pbxs.is_in_settings(key);
        for (entries, serves) in
            [(&mut self.pbxs.in_settings, serves), (&mut self.pbxs.stored, serves && !is_in_settings)]
        {
            let has_domain = |entry: &Integration<LocatedPbx>| {
                entry.runnable.as_ref().is_ok_and(|pbx| pbx.domains.contains(domain))
            };
            // A change would make all followers read the domains of the entry again.
            if entries.get(key).is_some_and(has_domain) == serves {
                continue;
            }
            if let Some(Integration { runnable: Ok(pbx), .. }) = entries.get_mut(key) {
                let domains = Arc::make_mut(&mut pbx.domains);
                if serves {
                    domains.insert(domain.to_owned());
                } else {
                    domains.remove(domain);
                }
            }
        }
    }
}

impl UpstreamList {
    /// Reads the entries that have changed since the last call. Returns whether an upstream has changed.
    pub fn update(&mut self, entries: &Arc<IntegrationEntries>) -> bool {
        let before = std::mem::replace(&mut self.entries, entries.clone());
        let mut has_changed = false;
        for key in BTreeSet::from_iter(entries.pbxs.changed_since(&before.pbxs)) {
            let former = self.pbxs.remove(&(!before.pbxs.is_in_settings(key), key.to_owned()));
            let upstream = entries.usable(key).and_then(LocatedPbx::upstream);
            has_changed |= upstream != former;
            if let Some(upstream) = upstream {
                self.pbxs.insert((!entries.pbxs.is_in_settings(key), key.to_owned()), upstream);
            }
        }
        has_changed
    }

    pub fn to_vec(&self) -> Vec<UpstreamPbx> {
        self.pbxs.values().cloned().collect()
    }
}

impl LocatedPbx {
    fn upstream(&self) -> Option<UpstreamPbx> {
        let settings = &self.checked.settings;
        settings.upstream.then(|| UpstreamPbx {
            server: settings.server.as_deref().unwrap_or_default().trim().to_owned(),
            domains: self.domains.iter().cloned().collect(),
            kind: self.kind.map_or("", PbxKind::name).to_owned(),
            vouches: settings.vouches,
            proxies: self.checked.proxies.iter().map(ToString::to_string).collect(),
        })
    }
}

impl Integration<LocatedPbx> {
    /// Returns the domains that the PBX serves; none if it cannot be used.
    pub fn domains(&self) -> impl Iterator<Item = &String> {
        self.runnable.iter().flat_map(|located| located.domains.iter())
    }
}

impl Sources {
    /// Returns a document if it counts.
    fn document(&self, key: &PresentityKey, kind: DocumentKind) -> Option<&Bytes> {
        let stored = self.catalogue.get(key, kind).filter(|_| self.catalogue.has_moved(key, kind));
        stored.map(|stored| &stored.document)
    }
}

fn in_settings<T>(runnable: T) -> Integration<T> {
    Integration { document: Bytes::new(), runnable: Ok(runnable) }
}

fn copy_entry<T: Clone>(entries: &mut NameMap<T>, name: &str, entry: Option<&T>) {
    match entry {
        Some(entry) => entries.insert(name.to_owned(), entry.clone()),
        None => entries.remove(name),
    }
}

/// Checks only a new or changed document. Otherwise the entry stays, so that its connections and subscriptions go on.
fn replace_stored<T>(
    entries: &mut NameMap<Integration<T>>,
    name: &str,
    document: Option<&Bytes>,
    check: impl Fn(&[u8]) -> Result<T, String>,
) {
    let Some(document) = document else { return entries.remove(name) };
    if entries.get(name).is_none_or(|entry| entry.document != document) {
        entries
            .insert(name.to_owned(), Integration { document: document.clone(), runnable: check(document) });
    }
}

#[cfg(test)]
pub mod tests {
    use connectors::{Author, NetworkAccess};
    use pbx::{PbxAuthor, PbxLimits, Resolver};
    use placement::Slot;
    use presence::position::Position;

    use super::*;

    #[test]
    fn a_connector_of_the_settings_hides_the_stored_connector() {
        let known = known(&["a"]);

        store_connector(&known, "a", &webhook("a", "https://api.test"));

        let entries = known.entries();
        let counting: Vec<_> = entries.connectors.iter().map(|(_, entry)| &entry.document).collect();
        assert_eq!(counting, [&Bytes::new()]);
        assert_eq!(entries.stored_connectors().count(), 1);
    }

    #[test]
    fn a_connector_that_cannot_run_here_has_a_reason() {
        let known = known(&[]);

        store_connector(&known, "inner", &webhook("inner", "https://10.0.0.1"));
        store_connector(&known, "newer", b"{\"settings\": 1}");

        let reason = |name: &str| known.entries().connectors.stored[name].runnable.clone().err().unwrap();
        assert!(reason("inner").contains("10.0.0.1 is not public"), "{}", reason("inner"));
        assert!(reason("newer").contains("newer release"));
    }

    #[tokio::test]
    async fn a_pbx_runs_on_while_its_document_is_unchanged_and_ends_with_its_removal() {
        let known = known(&[]);
        let stored = StoredPbx::new("a.test", br#"{"server": "127.0.0.1"}"#, None, PbxAuthor::Operator);
        store(&known, document_kinds::pbx_key("a.test"), DocumentKind::Pbx, &stored.unwrap().document());
        let before = known.entries().pbx("a.test").unwrap();

        store_connector(&known, "other", &webhook("other", "https://api.test"));
        assert!(Arc::ptr_eq(&before, &known.entries().pbx("a.test").unwrap()));

        store(&known, document_kinds::pbx_key("a.test"), DocumentKind::Pbx, b"");
        assert!(known.entries().pbxs.get("a.test").is_none());
    }

    #[tokio::test]
    async fn a_pbx_of_the_settings_hides_the_stored_pbx() {
        let pbx = |sent: &str| StoredPbx::new("a.test", sent.as_bytes(), None, PbxAuthor::Operator).unwrap();
        let domains = [("a.test".to_owned(), Vec::new())].into();
        let mut pbxs = Pbxs::new(domains, PbxLimits::default(), Resolver::default(), None);
        pbxs.add(pbx(r#"{"server": "127.0.0.1"}"#).settings()).unwrap();
        let known = Integrations::new(Connectors::default(), pbxs, open_egress(), watch::Sender::default());

        store(
            &known,
            document_kinds::pbx_key("a.test"),
            DocumentKind::Pbx,
            &pbx(r#"{"server": "127.0.0.2"}"#).document(),
        );

        assert_eq!(known.entries().pbx("a.test").unwrap().settings.server.as_deref(), Some("127.0.0.1"));
        assert_eq!(known.entries().pbxs.added().count(), 0);
    }

    #[tokio::test]
    async fn a_reload_restarts_only_the_pbxs_whose_entries_or_networks_have_changed() {
        let known = known(&[]);
        let of_tenant =
            StoredPbx::new("t.test", br#"{"server": "127.0.0.9"}"#, None, PbxAuthor::Tenant).unwrap();
        let reload = |servers: &[(&str, &str)], network: &str| {
            let domains = ["a.test", "b.test", "c.test", "t.test"]
                .map(|domain| (domain.to_owned(), vec![network.parse().unwrap()]));
            let mut pbxs = Pbxs::new(domains.into(), PbxLimits::default(), Resolver::default(), None);
            for (domain, server) in servers {
                let server = Some((*server).to_owned());
                pbxs.add(pbx::PbxSettings { domain: (*domain).to_owned(), server, ..Default::default() })
                    .unwrap();
            }
            known.set_pbx_settings(&pbxs);
            known.entries()
        };
        store(&known, document_kinds::pbx_key("t.test"), DocumentKind::Pbx, &of_tenant.document());

        let before = reload(
            &[("a.test", "127.0.0.1"), ("b.test", "127.0.0.2"), ("c.test", "127.0.0.3")],
            "127.0.0.9/32",
        );
        let after = reload(&[("a.test", "127.0.0.1"), ("b.test", "127.0.0.4")], "127.0.0.8/32");

        assert!(Arc::ptr_eq(&before.pbx("a.test").unwrap(), &after.pbx("a.test").unwrap()));
        assert_eq!(after.pbx("b.test").unwrap().settings.server.as_deref(), Some("127.0.0.4"));
        assert!(
            before.pbx("t.test").is_some() && after.pbx("t.test").is_none() && after.pbx("c.test").is_none()
        );
    }

    #[tokio::test]
    async fn a_switch_of_the_settings_is_an_upstream_and_gets_new_domains() {
        let sent = br#"{"server": "127.0.0.1", "upstream": true, "domains": ["*"]}"#;
        let mut pbxs = Pbxs::clone(&known(&[]).pbx_settings());
        pbxs.add(StoredPbx::new("a.test", sent, None, PbxAuthor::Operator).unwrap().settings()).unwrap();
        let known = Integrations::new(Connectors::default(), pbxs, open_egress(), watch::Sender::default());

        known.set_detected_kind(&known.entries().pbx("a.test").unwrap(), PbxKind::FreeSwitch);
        known.set_served_domains(&served(&["a.test", "b.test"]));

        let upstreams = upstreams_of(&known);
        assert_eq!(upstreams[0].domains, ["a.test", "b.test"]);
        assert_eq!(upstreams[0].kind, "freeswitch");
        assert_eq!(known.entries().pbx("b.test").unwrap().settings.domain, "a.test");
    }

    #[tokio::test]
    async fn during_a_hold_all_entries_are_listed_and_none_runs() {
        let settings = known(&["of-settings"]);
        let (egress, release) = held_egress();
        let known = Integrations::new(
            Connectors::clone(&settings.connector_settings),
            Pbxs::clone(&settings.pbx_settings()),
            egress,
            watch::Sender::default(),
        );
        let pbx = StoredPbx::new("a.test", br#"{"server": "127.0.0.1"}"#, None, PbxAuthor::Operator).unwrap();
        let counts =
            |entries: &IntegrationEntries| (entries.connectors.iter().count(), entries.pbxs.iter().count());

        store_connector(&known, "stored", &webhook("stored", "https://api.test"));
        store(&known, document_kinds::pbx_key("a.test"), DocumentKind::Pbx, &pbx.document());

        assert_eq!(counts(&known.entries()), (2, 1));
        assert_eq!(counts(&known.changes().borrow()), (0, 0));
        tokio::join!(known.clone().start_after_hold(), async { release() });
        assert_eq!(counts(&known.changes().borrow()), (2, 1));
    }

    #[tokio::test]
    async fn the_pbx_of_a_suspended_tenant_is_not_contacted_and_stays_the_upstream() {
        let known = known(&["of-all-domains"]);
        let sent = br#"{"server": "127.0.0.1", "upstream": true}"#;
        let pbx = StoredPbx::new("a.test", sent, None, PbxAuthor::Operator).unwrap();
        store(&known, document_kinds::pbx_key("a.test"), DocumentKind::Pbx, &pbx.document());
        let running = known.changes();

        known.set_suspended(&Arc::new(["a.test".to_owned()].into()));

        assert_eq!(running.borrow().usable_pbxs().count(), 0);
        assert_eq!(running.borrow().connectors.iter().count(), 1);
        assert_eq!(upstreams_of(&known).len(), 1);
        known.set_suspended(&Arc::default());
        assert!(running.borrow().pbx("a.test").is_some());
    }

    #[tokio::test]
    async fn an_entry_takes_its_domain_from_the_switch_and_gives_it_back() {
        let known = known(&[]);
        known.set_served_domains(&served(&["a.test", "b.test", "c.test"]));
        let domains = || -> Vec<_> { upstreams_of(&known).iter().map(|pbx| pbx.domains.join(" ")).collect() };
        store_pbx(&known, "a.test", r#", "domains": ["*"]"#);

        store_pbx(&known, "b.test", "");
        assert_eq!(domains(), ["a.test c.test", "b.test"]);
        store_pbx(&known, "b.test", r#", "domains": ["c.test"]"#);
        assert_eq!(domains(), ["a.test", "b.test c.test"]);
        known.set_served_domains(&served(&["a.test", "b.test"]));
        assert_eq!(domains(), ["a.test", "b.test"]);
        store(&known, document_kinds::pbx_key("b.test"), DocumentKind::Pbx, b"");
        assert_eq!(domains(), ["a.test b.test"]);
        store_pbx(&known, "a.test", "");
        assert_eq!(domains(), ["a.test"]);
        assert_eq!(known.known.borrow().by_domain.keys().collect::<Vec<_>>(), ["a.test"]);
    }

    #[tokio::test]
    async fn a_new_pbx_and_a_suspension_change_only_their_own_domains_for_the_followers() {
        let known = known(&[]);
        (0..200).for_each(|number| store_pbx(&known, &format!("c{number}.test"), ""));
        let running = known.changes();
        let first = running.borrow().clone();

        store_pbx(&known, "new.test", "");
        known.set_suspended(&Arc::new(["c7.test".to_owned()].into()));

        assert_eq!(Vec::from_iter(running.borrow().changed_domains(&first)), ["c7.test", "new.test"]);
        let second = running.borrow().clone();
        let mut upstreams = UpstreamList::default();
        assert!(upstreams.update(&known.entries()));

        known.change_pbx(&second.pbx("new.test").unwrap(), |pbx| pbx.resolved = Some(Arc::default()));

        assert_eq!(Vec::from_iter(running.borrow().changed_domains(&second)), ["new.test"]);
        assert!(!upstreams.update(&known.entries()));
    }

    #[tokio::test]
    async fn after_any_changes_the_running_pbxs_and_the_upstreams_follow_from_the_entries() {
        let known = known(&[]);
        let all = ["a.test", "b.test", "c.test", "d.test"];
        let mut upstreams = UpstreamList::default();
        let mut random = 1_usize;

        for _ in 0..2_000 {
            random = (random * 75 + 74) % 65_537;
            let domain = all[random / 8 % 4];
            let chosen = all.into_iter().enumerate().filter(|(at, _)| random & (32 << at) != 0);
            let some: Vec<_> = chosen.map(|(_, domain)| domain).collect();
            match random % 8 {
                0 => store_pbx(&known, domain, ""),
                1 => store_pbx(&known, domain, r#", "domains": ["*"]"#),
                2 => store_pbx(&known, domain, r#", "domains": ["d.test"]"#),
                3 => store(&known, document_kinds::pbx_key(domain), DocumentKind::Pbx, b"unreadable"),
                4 => store(&known, document_kinds::pbx_key(domain), DocumentKind::Pbx, b""),
                5 => known.set_served_domains(&served(&some)),
                6 => known.set_suspended(&Arc::new(some.into_iter().map(str::to_owned).collect())),
                _ => {
                    let mut pbxs = Pbxs::clone(&self::known(&[]).pbx_settings());
                    if some.len() > 2 {
                        let sent = br#"{"server": "127.0.0.2", "upstream": true}"#;
                        let pbx = StoredPbx::new("a.test", sent, None, PbxAuthor::Operator).unwrap();
                        pbxs.add(pbx.settings()).unwrap();
                    }
                    known.set_pbx_settings(&pbxs);
                }
            }

            let entries = known.entries();
            let running = known.changes().borrow().clone();
            let sent = upstreams.to_vec();
            let has_changed = upstreams.update(&entries);
            let expected: Vec<_> = entries.usable_pbxs().filter_map(LocatedPbx::upstream).collect();
            assert_eq!(upstreams.to_vec(), expected);
            assert_eq!(has_changed, sent != expected);
            for domain in all {
                let key = entries.pbx_keys.get(domain).filter(|_| !entries.suspended.contains(domain));
                assert_eq!(running.pbx_keys.get(domain), key);
                let active = entries.usable(domain).map(|pbx| &*pbx.domains - &*entries.suspended);
                let runs_for = running.usable(domain).map(|pbx| BTreeSet::clone(&pbx.domains));
                assert_eq!(runs_for, active.filter(|domains| !domains.is_empty()));
            }
        }
    }

    #[tokio::test]
    async fn an_entry_has_an_only_domain_unless_it_names_more_or_is_from_another_document() {
        let known = known(&[]);
        store_pbx(&known, "a.test", "");
        store_pbx(&known, "b.test", r#", "domains": ["c.test"]"#);
        let entries = known.entries();

        let only = |domain: &str, document_of: &str| {
            let document = &entries.pbxs.stored[document_of].document;
            entries.only_named_domain(&document_kinds::pbx_key(domain), document).map(String::as_str)
        };

        assert_eq!(only("a.test", "a.test"), Some("a.test"));
        assert_eq!([only("b.test", "b.test"), only("a.test", "b.test")], [None, None]);
    }

    fn upstreams_of(known: &Integrations) -> Vec<UpstreamPbx> {
        let mut upstreams = UpstreamList::default();
        upstreams.update(&known.entries());
        upstreams.to_vec()
    }

    fn store_pbx(known: &Integrations, domain: &str, more: &str) {
        let sent = format!(r#"{{"server": "127.0.0.1", "upstream": true{more}}}"#);
        let pbx = StoredPbx::new(domain, sent.as_bytes(), None, PbxAuthor::Operator).unwrap();
        store(known, document_kinds::pbx_key(domain), DocumentKind::Pbx, &pbx.document());
    }

    fn served(domains: &[&str]) -> DomainTable {
        let domains = domains.iter().map(ToString::to_string).collect();
        DomainTable::new(catalogue::Configured { domains, ..Default::default() })
    }

    pub fn known(in_settings: &[&str]) -> Integrations {
        let settings = in_settings.iter().map(|name| {
            StoredConnector::read(&webhook(name, "https://file.test")).unwrap().settings().unwrap()
        });
        let domains = [("a.test".to_owned(), Vec::new())].into();
        let pbxs = Pbxs::new(domains, PbxLimits::default(), Resolver::default(), None);
        Integrations::new(
            Connectors::new(settings.collect(), NetworkAccess::default()).unwrap(),
            pbxs,
            open_egress(),
            watch::Sender::default(),
        )
    }

    pub fn store_connector(known: &Integrations, name: &str, document: &[u8]) {
        store(known, document_kinds::connector_key(name), DocumentKind::Connector, document);
    }

    fn store(known: &Integrations, key: PresentityKey, kind: DocumentKind, document: &[u8]) {
        let mut catalogue = CatalogueDocuments::clone(&known.sources.lock().catalogue);
        catalogue.mark_moved(Slot::all(), Position(0));
        catalogue.set(key, kind, document, Position(1));
        known.set_catalogue(&Arc::new(catalogue));
    }

    fn webhook(name: &str, url: &str) -> Vec<u8> {
        let sent = format!(
            r#"{{"kind": "webhook", "url": "{url}", "secret": "whsec_aHVudGVyMmh1bnRlcjJodW50ZXIyaHVudGVy"}}"#
        );
        StoredConnector::new(name, sent.as_bytes(), None, Author::Operator).ok().unwrap().document()
    }

    fn open_egress() -> Egress {
        Egress::new(watch::channel(Arc::default()).1)
    }

    /// Also returns the function that releases the hold.
    fn held_egress() -> (Egress, impl FnOnce()) {
        let held = placement::Topology { is_held: true, ..Default::default() };
        let (sender, topology) = watch::channel(Arc::new(held));
        (Egress::new(topology), move || drop(sender.send_replace(Arc::default())))
    }
}
