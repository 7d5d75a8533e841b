//! Reports changed states to other systems (crate `connectors`), while this manager leads the group of the presentity.
//!
//! One manager leads a group, so one reports. A new leader repeats what changed within [`RECENT`], because its predecessor may not
//! have delivered that. A new or changed connector begins with the same, and with all who are registered. Receivers recognise
//! repeats by their ids.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use connectors::{Connector, Description, State};
use facts::Fact;
use placement::{PresentityKey, Slot};
use presence::position::Position;
use presence::time::Timestamp;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::driver::Driver;
use crate::known_connectors::{Known, KnownConnectors, Runnable};

/// A connector gives up a refused state after this time.
pub const RECENT: Duration = Duration::from_secs(86_400);
/// States on their way to a connector. The others wait as names.
const QUEUE: usize = 256;

pub struct Reports {
    pub known: KnownConnectors,
    changes: watch::Receiver<BTreeMap<String, Known>>,
    /// Whether [`Self::known`] has the stored connectors of this group.
    is_complete: bool,
    leads: bool,
    /// Whether a connector may have waiting presentities. The driver asks after each input.
    has_waiting: bool,
    /// By name. Empty unless this manager leads.
    running: BTreeMap<String, Running>,
}

struct Running {
    connector: Connector,
    document: Bytes,
    states: mpsc::Sender<State>,
    /// The presentities whose newest state was not sent yet.
    waiting: BTreeSet<PresentityKey>,
    /// The next slot to search for recent changes.
    unscanned: Option<Slot>,
    /// It was added or changed while this manager was the leader.
    is_new: bool,
    description: watch::Receiver<Description>,
    _stops: DropGuard,
}

/// The deliveries of one connector for this group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Delivered {
    /// States that are not delivered.
    pub waiting: usize,
    pub last: Timestamp,
    /// Why the last delivery failed.
    pub failure: Option<String>,
}

impl Reports {
    pub fn new(known: KnownConnectors) -> Reports {
        let changes = known.follow();
        Reports {
            known,
            changes,
            is_complete: false,
            leads: false,
            has_waiting: false,
            running: BTreeMap::new(),
        }
    }

    /// The stored connectors of this group must be read again.
    pub fn forget_stored(&mut self) {
        self.is_complete = false;
    }

    /// Waits until a connector is added, changed or removed.
    pub async fn connectors_changed(&mut self) {
        // `known` is a sender too, so there is no error.
        let _ = self.changes.changed().await;
        // For `follow`.
        self.changes.mark_changed();
    }

    /// Follows the leadership of the group and the changes of connectors. Unchanged ones continue.
    pub fn follow(&mut self, leads: bool) {
        let has_changed = self.changes.has_changed().unwrap_or_default();
        if leads == self.leads && !has_changed {
            return;
        }
        self.changes.mark_unchanged();
        let led = std::mem::replace(&mut self.leads, leads);
        let mut wanted = if leads { self.known.runnable() } else { BTreeMap::new() };
        self.running.retain(|name, running| {
            let is_same = wanted.get(name).is_some_and(|wanted| wanted.document == running.document);
            if is_same {
                wanted.remove(name);
            }
            is_same
        });
        self.running.extend(wanted.into_iter().map(|(name, runnable)| (name, run(runnable, led))));
    }

    /// Searches one slot for a connector that has begun. Returns false if all are searched. `recent` returns the presentities that
    /// changed within [`RECENT`], and with `true` also those that are registered.
    pub fn scan(&mut self, recent: impl FnOnce(Slot, bool) -> Vec<PresentityKey>) -> bool {
        let next = self.running.values_mut().find_map(|running| Some((running.unscanned?, running)));
        let Some((slot, running)) = next else { return false };
        let recent = recent(slot, running.is_new).into_iter();
        running.waiting.extend(recent.filter(|key| running.connector.reports(key)));
        running.unscanned = slot.next();
        self.has_waiting = true;
        true
    }

    pub fn changed(&mut self, key: &PresentityKey) {
        for running in self.running.values_mut().filter(|running| running.connector.reports(key)) {
            running.waiting.insert(key.clone());
            self.has_waiting = true;
        }
    }

    /// Sends the waiting states for which connectors have room.
    pub fn send(&mut self, mut state: impl FnMut(&PresentityKey) -> State) {
        if !self.has_waiting {
            return;
        }
        for running in self.running.values_mut() {
            while !running.waiting.is_empty()
                && let Ok(room) = running.states.try_reserve()
                && let Some(key) = running.waiting.pop_first()
            {
                room.send(state(&key));
            }
        }
        self.has_waiting = self.running.values().any(|running| !running.waiting.is_empty());
    }

    /// Returns the deliveries of each running connector.
    pub fn delivered(&self) -> BTreeMap<String, Delivered> {
        let delivered = |running: &Running| {
            let description = running.description.borrow();
            let queued = running.states.max_capacity() - running.states.capacity();
            Delivered {
                waiting: running.waiting.len() + queued + description.waiting + description.in_progress,
                last: description.last_delivery.map_or(Timestamp(0), |at| Timestamp(at.0)),
                failure: description.last_failure.clone(),
            }
        };
        self.running.iter().map(|(name, running)| (name.clone(), delivered(running))).collect()
    }
}

impl Driver {
    /// Sends changed states to other systems.
    pub(crate) fn report(&mut self) {
        let (agent, clock, group) = (&mut self.agent, &self.clock, &self.group);
        self.reports.send(|key| {
            let shown = agent.presentity(key);
            let (at, origin) = agent.last_change(&shown, clock.now(group, agent.applied()).log);
            // Nothing is left of a user whose last registration has ended.
            let position = if shown.position == Position::default() { shown.as_of } else { shown.position };
            State {
                presentity: key.uri(),
                status: shown.status,
                note: shown.notes.into_iter().next(),
                position: position.to_string(),
                at,
                origin,
            }
        });
    }

    /// Passes the stored connectors of this group to all groups, once after a start and a snapshot.
    pub(crate) fn read_connectors(&mut self) {
        if self.reports.is_complete || !self.agent.is_serving() {
            return;
        }
        self.reports.is_complete = true;
        let stored = Slot::all().flat_map(|slot| self.agent.documents_named(slot, Fact::Connector));
        let named =
            stored.filter_map(|(key, document)| Some((facts::connector_name(&key)?.to_owned(), document)));
        self.reports.known.set_all(self.group.id(), named.collect());
    }

    /// Passes a changed connector to all groups.
    pub(crate) fn connector_changed(&self, key: &PresentityKey) {
        let stored = self.agent.document(key, Fact::Connector).unwrap_or_default().0;
        if let Some(name) = facts::connector_name(key) {
            self.reports.known.set(self.group.id(), name, stored);
        }
    }
}

fn run(Runnable { connector, document }: Runnable, is_new: bool) -> Running {
    let (states, received) = mpsc::channel(QUEUE);
    let (descriptions, description) = watch::channel(Description::default());
    let stop = CancellationToken::new();
    let (waiting, unscanned) = (BTreeSet::new(), Slot::new(0));
    tokio::spawn(connectors::run(connector.clone().with_descriptions(descriptions), received, stop.clone()));
    Running {
        connector,
        document,
        states,
        waiting,
        unscanned,
        is_new,
        description,
        _stops: stop.drop_guard(),
    }
}

#[cfg(test)]
mod tests {
    use placement::GroupId;

    use super::*;
    use crate::known_connectors::tests::{known, webhook};

    const GROUP: GroupId = GroupId(1);

    /// Follows the leadership and searches all slots, in which these users have changed.
    fn follow(reports: &mut Reports, leads: bool, changed: &[&str]) {
        let keys = || changed.iter().map(|key| PresentityKey::restored(key));
        reports.follow(leads);
        while reports.scan(|slot, _| keys().filter(|key| Slot::of(key) == slot).collect()) {}
    }

    /// Returns the names of the running connectors and the number of presentities that each must send.
    fn running(reports: &Reports) -> Vec<(&str, usize)> {
        reports.running.iter().map(|(name, running)| (name.as_str(), running.waiting.len())).collect()
    }

    #[tokio::test]
    async fn a_changed_connector_begins_again_and_the_others_continue() {
        let known = known(&["file"]);
        known.set(GROUP, "a", webhook("a", "https://a.test"));
        let mut reports = Reports::new(known.clone());
        follow(&mut reports, true, &[]);
        assert_eq!(running(&reports), [("a", 0), ("file", 0)]);

        known.set(GROUP, "a", webhook("a", "https://b.test"));
        known.set(GROUP, "b", webhook("b", "https://b.test"));
        reports.connectors_changed().await;
        follow(&mut reports, true, &["alice@lab.test"]);
        assert_eq!(running(&reports), [("a", 1), ("b", 1), ("file", 0)]);

        known.set(GROUP, "a", Bytes::new());
        follow(&mut reports, true, &["bob@lab.test"]);
        assert_eq!(running(&reports), [("b", 1), ("file", 0)]);
    }

    #[tokio::test]
    async fn only_a_leader_runs_connectors() {
        let known = known(&["file"]);
        let mut reports = Reports::new(known.clone());

        follow(&mut reports, false, &[]);
        known.set(GROUP, "a", webhook("a", "https://a.test"));
        follow(&mut reports, false, &[]);
        assert_eq!(running(&reports), []);
        follow(&mut reports, true, &["alice@lab.test"]);
        assert_eq!(running(&reports), [("a", 1), ("file", 1)]);
        follow(&mut reports, false, &[]);
        assert_eq!(running(&reports), []);
    }

    #[tokio::test]
    async fn a_new_leader_searches_each_slot_in_a_step_of_its_own() {
        let (mut reports, mut searched) = (Reports::new(known(&["file"])), Vec::new());
        let mut search = |slot, _| {
            searched.push(slot);
            Vec::new()
        };

        reports.follow(true);
        while reports.scan(&mut search) {}

        assert!(searched.into_iter().eq(Slot::all()));
    }
}
