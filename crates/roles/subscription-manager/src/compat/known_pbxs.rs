//! The PBXs that this manager knows, with their addresses: those of the settings file, and those that came through the API.
//!
//! A stored PBX is in the log of one group. The driver of that group sends it here, and the drivers of all groups use it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use metrics::gauge;
use pbx::metrics::PBXS;
use pbx::{CheckedPbx, Pbxs, Resolved, StoredPbx};
use placement::GroupId;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

/// Clones share the PBXs.
#[derive(Clone)]
pub struct KnownPbxs {
    pub common: Arc<Pbxs>,
    /// By domain. Those of the settings file hide stored ones.
    all: watch::Sender<BTreeMap<String, KnownPbx>>,
    /// Held during a change by an API client, so that two do not exceed the limit together.
    pub changes: Arc<Mutex<()>>,
}

#[derive(Clone)]
pub struct KnownPbx {
    /// `None` for a PBX of the settings file.
    pub stored: Option<(GroupId, Bytes)>,
    /// An error if it cannot be used.
    pub checked: Result<Arc<CheckedPbx>, String>,
    /// `None` until the first lookup has ended.
    pub resolved: Option<Arc<Resolved>>,
    _stops_lookups: Arc<DropGuard>,
}

impl KnownPbxs {
    pub fn new(common: Pbxs) -> KnownPbxs {
        let known =
            KnownPbxs { common: Arc::new(common), all: watch::Sender::default(), changes: Arc::default() };
        known.change(|all| {
            all.extend(
                known
                    .common
                    .in_file()
                    .iter()
                    .map(|(domain, pbx)| (domain.clone(), known.begin(None, Ok(pbx.clone())))),
            );
            true
        });
        known
    }

    /// Replaces a stored PBX of a group; without a document it is removed.
    pub fn set(&self, group: GroupId, domain: &str, document: Bytes) {
        self.change(|all| self.update(all, group, domain, document));
    }

    /// Replaces all stored PBXs of a group.
    pub fn set_all(&self, group: GroupId, stored: BTreeMap<String, Bytes>) {
        self.change(|all| {
            all.retain(|domain, known| {
                known.stored.as_ref().is_none_or(|(own, _)| *own != group) || stored.contains_key(domain)
            });
            for (domain, document) in stored {
                self.update(all, group, &domain, document);
            }
            true
        });
    }

    pub fn follow(&self) -> watch::Receiver<BTreeMap<String, KnownPbx>> {
        self.all.subscribe()
    }

    pub fn all(&self) -> BTreeMap<String, KnownPbx> {
        self.all.borrow().clone()
    }

    /// Returns whether the API may add one more.
    pub fn has_room(&self) -> bool {
        self.all.borrow().len() - self.common.in_file().len() < self.common.limits.stored
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, KnownPbx>) -> bool) {
        self.all.send_if_modified(change);
        gauge!(PBXS).set(self.all.borrow().len() as f64);
    }

    fn update(
        &self,
        all: &mut BTreeMap<String, KnownPbx>,
        group: GroupId,
        domain: &str,
        document: Bytes,
    ) -> bool {
        // A split may have moved it. After a start, its former group applies the changes from before that again.
        if let Some((own, _)) = all.get_mut(domain).and_then(|known| known.stored.as_mut()) {
            if *own > group {
                return false;
            }
            *own = group;
        }
        if all
            .get(domain)
            .is_some_and(|known| known.stored.as_ref().is_none_or(|(_, stored)| *stored == document))
        {
            return false;
        }
        if document.is_empty() {
            return all.remove(domain).is_some();
        }
        let checked = match StoredPbx::read(&document) {
            Some(stored) => self.common.check(&stored).map(Arc::new).map_err(|bad| bad.to_string()),
            None => Err("a newer release stored it; finish the upgrade".to_owned()),
        };
        if let Err(reason) = &checked {
            warn!(domain, reason, "A PBX from the API cannot be used at this manager");
        }
        all.insert(domain.to_owned(), self.begin(Some((group, document)), checked));
        true
    }

    /// Starts the lookups of a PBX.
    fn begin(&self, stored: Option<(GroupId, Bytes)>, checked: Result<Arc<CheckedPbx>, String>) -> KnownPbx {
        let stop = CancellationToken::new();
        let with_server = checked.clone().ok().filter(|pbx| pbx.server.is_some());
        let resolved = with_server.is_none().then(Arc::default);
        if let Some(pbx) = with_server {
            tokio::spawn(stop.clone().run_until_cancelled_owned(self.clone().look_up(pbx)));
        }
        KnownPbx { stored, checked, resolved, _stops_lookups: Arc::new(stop.drop_guard()) }
    }

    async fn look_up(self, pbx: Arc<CheckedPbx>) {
        let Some(server) = &pbx.server else { return };
        let is_present =
            |known: &&mut KnownPbx| known.checked.as_ref().is_ok_and(|checked| Arc::ptr_eq(checked, &pbx));
        let store = |resolved| {
            self.change(|all| {
                let known = all.get_mut(&pbx.settings.domain).filter(is_present);
                known.map(|known| known.resolved = Some(Arc::new(resolved))).is_some()
            });
        };
        self.common.resolver.follow(server, pbx.guard.as_ref(), store).await;
    }
}

#[cfg(test)]
mod tests {
    use pbx::{PbxAuthor, PbxLimits, PbxSettings, Resolver};

    use super::*;

    #[tokio::test]
    async fn the_settings_file_wins_and_each_group_has_pbxs_of_its_own() {
        let domains = ["a.test", "b.test", "c.test"].map(|domain| (domain.to_owned(), Vec::new()));
        let mut common = Pbxs::new(
            domains.into(),
            PbxLimits { stored: 2, ..PbxLimits::default() },
            Resolver::default(),
            None,
        );
        common
            .add(PbxSettings {
                domain: "a.test".into(),
                server: Some("file.test".into()),
                ..PbxSettings::default()
            })
            .unwrap();
        let known = KnownPbxs::new(common);
        let stored = |domain: &str| {
            let stored = StoredPbx::new(domain, br#"{"server": "api.test"}"#, None, PbxAuthor::Operator);
            (domain.to_owned(), Bytes::from(stored.unwrap().document()))
        };
        let hosts =
            || known.all().into_values().map(|one| one.checked.unwrap().host.clone()).collect::<Vec<_>>();

        known.set_all(GroupId(1), [stored("a.test"), stored("b.test")].into());
        known.set(GroupId(2), "c.test", stored("c.test").1);
        assert_eq!(hosts(), ["file.test", "api.test", "api.test"]);
        assert!(!known.has_room());
        known.set_all(GroupId(1), BTreeMap::new());
        known.set(GroupId(1), "a.test", Bytes::new());
        known.set(GroupId(1), "c.test", Bytes::new());

        assert_eq!(hosts(), ["file.test", "api.test"]);
        assert!(known.has_room());
    }
}
