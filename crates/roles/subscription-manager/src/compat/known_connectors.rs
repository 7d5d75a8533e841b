//! The connectors that this manager knows: those of the settings file, and those that came through the API.
//!
//! A stored connector is in the log of one group. The driver of that group sends it here, and the drivers of all groups run it, each
//! for its own presentities.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use connectors::guard::Client;
use connectors::{Connector, Connectors, Settings, StoredConnector};
use placement::GroupId;
use tokio::sync::{Mutex, watch};
use tracing::warn;

/// Clones share the connectors.
#[derive(Clone)]
pub struct KnownConnectors {
    in_file: Connectors,
    /// By name.
    stored: watch::Sender<BTreeMap<String, Known>>,
    /// Held during a change by an API client, so that two do not exceed a limit together.
    pub changes: Arc<Mutex<()>>,
}

/// A connector that came through the API.
#[derive(Clone)]
pub struct Known {
    group: GroupId,
    pub document: Bytes,
    /// `None` if a newer release stored it.
    pub stored: Option<StoredConnector>,
    /// An error if it cannot run.
    pub connector: Result<Connector, String>,
}

/// A connector to run.
pub struct Runnable {
    pub connector: Connector,
    /// Its stored document: another one means other settings. Empty for a connector of the settings file.
    pub document: Bytes,
}

impl KnownConnectors {
    pub fn new(in_file: Connectors) -> KnownConnectors {
        KnownConnectors { in_file, stored: watch::Sender::default(), changes: Arc::default() }
    }

    /// Replaces a stored connector of a group; without a document it is removed.
    pub fn set(&self, group: GroupId, name: &str, document: Bytes) {
        self.stored.send_if_modified(|stored| self.update(stored, group, name, document));
    }

    /// Replaces all stored connectors of a group.
    pub fn set_all(&self, group: GroupId, all: BTreeMap<String, Bytes>) {
        self.stored.send_if_modified(|stored| {
            let before = stored.len();
            stored.retain(|name, known| known.group != group || all.contains_key(name));
            let has_removed = stored.len() != before;
            all.into_iter().fold(has_removed, |has_changed, (name, document)| {
                self.update(stored, group, &name, document) || has_changed
            })
        });
    }

    fn update(&self, all: &mut BTreeMap<String, Known>, group: GroupId, name: &str, document: Bytes) -> bool {
        // After a start, a group applies the changes again that were made before a split moved the connector.
        if all.get(name).is_some_and(|known| known.group > group) {
            return false;
        }
        if document.is_empty() {
            return all.remove(name).is_some();
        }
        if let Some(known) = all.get_mut(name).filter(|known| known.document == document) {
            // A split may have moved it.
            known.group = group;
            return false;
        }
        let stored = StoredConnector::read(&document);
        let connector = match &stored {
            Some(stored) => self.in_file.stored(stored).map_err(|bad| bad.to_string()),
            None => Err("a newer release stored it; finish the upgrade".to_owned()),
        };
        if let Err(reason) = &connector {
            warn!(connector = name, reason, "A connector from the API cannot run at this manager");
        }
        all.insert(name.to_owned(), Known { group, document, stored, connector });
        true
    }

    pub fn follow(&self) -> watch::Receiver<BTreeMap<String, Known>> {
        self.stored.subscribe()
    }

    /// Returns the connectors of the settings file.
    pub fn in_file(&self) -> impl Iterator<Item = (&Settings, &Connector)> {
        self.in_file.iter()
    }

    /// Returns the client for the calendars of users; `None` if this system trusts no CA.
    pub fn calendar_client(&self) -> Option<Client> {
        self.in_file.calendars().cloned()
    }

    pub fn is_in_file(&self, name: &str) -> bool {
        self.in_file().any(|(_, connector)| connector.name() == name)
    }

    /// Checks the settings of a connector from the API.
    pub fn check(&self, stored: &StoredConnector) -> Result<(), connectors::BadConnectors> {
        self.in_file.stored(stored).map(drop)
    }

    pub fn stored(&self) -> BTreeMap<String, Known> {
        self.stored.borrow().clone()
    }

    /// Returns the connectors to run, by name. Those of the settings file win.
    pub fn runnable(&self) -> BTreeMap<String, Runnable> {
        let stored = self.stored.borrow();
        let stored = stored.iter().filter_map(|(name, known)| {
            let connector = known.connector.clone().ok()?;
            Some((name.clone(), Runnable { connector, document: known.document.clone() }))
        });
        let in_file = self.in_file().map(|(_, connector)| {
            let runnable = Runnable { connector: connector.clone(), document: Bytes::new() };
            (connector.name().to_owned(), runnable)
        });
        stored.chain(in_file).collect()
    }
}

#[cfg(test)]
pub mod tests {
    use connectors::{Author, Network};

    use super::*;

    const GROUPS: [GroupId; 2] = [GroupId(1), GroupId(2)];

    /// A stored webhook.
    pub fn webhook(name: &str, url: &str) -> Bytes {
        let sent = format!(
            r#"{{"kind": "webhook", "url": "{url}", "secret": "whsec_aHVudGVyMmh1bnRlcjJodW50ZXIyaHVudGVy"}}"#
        );
        StoredConnector::new(name, sent.as_bytes(), None, Author::Operator).ok().unwrap().document().into()
    }

    pub fn known(in_file: &[&str]) -> KnownConnectors {
        let settings = in_file.iter().map(|name| {
            let stored = StoredConnector::read(&webhook(name, "https://file.test")).unwrap();
            stored.settings().unwrap()
        });
        KnownConnectors::new(Connectors::new(settings.collect(), Network::default()).unwrap())
    }

    fn names(known: &KnownConnectors) -> Vec<String> {
        known.runnable().into_keys().collect()
    }

    #[test]
    fn the_groups_have_connectors_of_their_own() {
        let known = known(&[]);
        let followed = known.follow();
        let all = |names: &[&str]| {
            names.iter().map(|name| ((*name).to_owned(), webhook(name, "https://a.test"))).collect()
        };

        known.set_all(GROUPS[0], all(&["a", "b"]));
        known.set(GROUPS[1], "c", webhook("c", "https://a.test"));
        assert_eq!(names(&known), ["a", "b", "c"]);
        known.set_all(GROUPS[0], all(&["b"]));
        known.set(GROUPS[1], "c", Bytes::new());
        assert_eq!(names(&known), ["b"]);

        assert!(followed.has_changed().unwrap());
        let followed = known.follow();
        known.set_all(GROUPS[0], all(&["b"]));
        assert!(!followed.has_changed().unwrap(), "a repeat changes nothing");
    }

    #[test]
    fn the_former_group_of_a_moved_connector_does_not_change_it() {
        let (known, [parent, child]) = (known(&[]), GROUPS);
        known.set(parent, "a", webhook("a", "https://a.test"));
        known.set_all(child, [("a".to_owned(), webhook("a", "https://a.test"))].into());

        known.set(parent, "a", webhook("a", "https://earlier.test"));
        known.set(parent, "a", Bytes::new());
        known.set_all(parent, BTreeMap::new());

        assert_eq!(known.runnable()["a"].document, webhook("a", "https://a.test"));
    }

    #[test]
    fn a_connector_of_the_settings_file_wins() {
        let known = known(&["a"]);

        known.set(GROUPS[0], "a", webhook("a", "https://api.test"));

        assert_eq!(known.runnable()["a"].document, Bytes::new());
    }

    #[test]
    fn a_connector_that_cannot_run_here_has_a_reason() {
        let known = known(&[]);

        known.set(GROUPS[0], "inner", webhook("inner", "https://10.0.0.1"));
        known.set(GROUPS[0], "newer", Bytes::from_static(b"{\"settings\": 1}"));

        assert_eq!(names(&known), [] as [String; 0]);
        let stored = known.stored();
        let reason = |name: &str| stored[name].connector.as_ref().err().cloned().unwrap_or_default();
        assert!(reason("inner").contains("10.0.0.1 is not public"), "{}", reason("inner"));
        assert!(reason("newer").contains("newer release"));
    }
}
