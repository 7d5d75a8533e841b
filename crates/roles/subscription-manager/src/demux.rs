//! The groups of a manager, and which of them gets a message. A manager reads nothing else of a message outside the agent.
//!
//! A split adds a group. Its queue exists from the moment at which the parent has applied the split, so inputs wait there for its driver.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use cluster::Group;
use parking_lot::Mutex;
use placement::directory::Member;
use placement::{GroupId, NodeId, PresentityKey, Slot, SlotTable, Split};
use sip::Message;
use sip::remote::SubscriberTag;
use tokio::sync::{mpsc, watch};

use crate::driver::Input;

/// Shared by the links, the API and the drivers.
#[derive(Clone)]
pub struct Demux(Arc<Shared>);

struct Shared {
    routes: watch::Sender<Routes>,
    /// The length of each queue.
    inputs: usize,
    domains: Vec<String>,
    voicemail_code: String,
    /// Pairs of nodes with different states.
    diverged: Mutex<BTreeSet<[NodeId; 2]>>,
}

/// Has every group of its table.
#[derive(Clone)]
pub struct Routes {
    pub slots: SlotTable,
    pub groups: BTreeMap<GroupId, Arc<DriverHandle>>,
}

pub struct DriverHandle {
    pub inputs: mpsc::Sender<Input>,
    /// Set by the driver.
    serves: AtomicBool,
    /// Until the driver starts.
    unread: Mutex<Option<mpsc::Receiver<Input>>>,
    group: OnceLock<Group>,
}

impl Demux {
    pub fn new(slots: SlotTable, inputs: usize, domains: &[String], voicemail_code: &str) -> Demux {
        let groups =
            slots.groups().into_iter().map(|group| (group, DriverHandle::new(inputs, false))).collect();
        Demux(Arc::new(Shared {
            routes: watch::Sender::new(Routes { slots, groups }),
            inputs,
            domains: domains.into(),
            voicemail_code: voicemail_code.into(),
            diverged: Mutex::default(),
        }))
    }

    /// Returns the groups and their slots, now and after each split.
    pub fn routes(&self) -> watch::Receiver<Routes> {
        self.0.routes.subscribe()
    }

    /// Adds the group that this manager is making. It counts as served, because its requests wait.
    pub fn split(&self, split: &Split) {
        self.move_slots(split.moves(), |inputs| DriverHandle::new(inputs, true));
    }

    /// Adds what splits have moved. If a group is new, this manager has missed its split, and the others serve it meanwhile.
    pub fn set_slots(&self, moved: &SlotTable) {
        self.move_slots(Slot::all().zip(moved.iter()), |inputs| DriverHandle::new(inputs, false));
    }

    fn move_slots(
        &self,
        moves: impl Iterator<Item = (Slot, GroupId)>,
        new_driver: impl Fn(usize) -> Arc<DriverHandle>,
    ) {
        self.0.routes.send_if_modified(|routes| {
            let slots = routes.slots.with_moved(moves);
            for group in slots.groups() {
                routes.groups.entry(group).or_insert_with(|| new_driver(self.0.inputs));
            }
            std::mem::replace(&mut routes.slots, slots) != routes.slots
        });
    }

    pub fn slots(&self) -> SlotTable {
        self.0.routes.borrow().slots.clone()
    }

    pub fn group_of(&self, key: &PresentityKey) -> GroupId {
        self.0.routes.borrow().slots.group_of(Slot::of(key))
    }

    pub fn ids(&self) -> Vec<GroupId> {
        self.0.routes.borrow().groups.keys().copied().collect()
    }

    pub fn driver(&self, group: GroupId) -> Option<Arc<DriverHandle>> {
        self.0.routes.borrow().groups.get(&group).cloned()
    }

    pub fn drivers(&self) -> Vec<Arc<DriverHandle>> {
        self.0.routes.borrow().groups.values().cloned().collect()
    }

    /// Returns the log of a group whose driver has started.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        self.driver(id)?.group.get().cloned()
    }

    /// Returns the logs of all groups whose drivers have started.
    pub fn groups(&self) -> Vec<Group> {
        self.drivers().iter().filter_map(|driver| driver.group.get().cloned()).collect()
    }

    pub fn note_diverged(&self, mut nodes: [NodeId; 2]) {
        nodes.sort_unstable();
        self.0.diverged.lock().insert(nodes);
    }

    /// Returns the pairs whose nodes are both still members.
    pub fn diverged(&self, members: &BTreeMap<NodeId, Member>) -> Vec<[NodeId; 2]> {
        let mut diverged = self.0.diverged.lock();
        diverged.retain(|nodes| nodes.iter().all(|node| members.contains_key(node)));
        diverged.iter().copied().collect()
    }

    pub fn serves(&self, group: GroupId) -> bool {
        self.0.routes.borrow().groups.get(&group).is_some_and(|driver| driver.serves())
    }

    /// Returns whether every group is served.
    pub fn serves_all(&self) -> bool {
        self.0.routes.borrow().groups.values().all(|driver| driver.serves())
    }

    /// Returns the driver for a message. A message without a presentity goes to a group that does not serve, if there
    /// is one, so that a ping is refused unless all groups serve.
    pub fn route(&self, message: &Message) -> Option<Arc<DriverHandle>> {
        let Routes { slots, groups } = &*self.0.routes.borrow();
        // With one group, which is the default, only the agent parses the headers.
        if groups.len() == 1 {
            return groups.values().next().cloned();
        }
        if !message.is_request() {
            return groups.get(&group_of_branch(message.branch()?)?).cloned();
        }
        let of_slot = || {
            let slot = presence_agent::slot_of_request(message, &self.0.domains, &self.0.voicemail_code)?;
            groups.get(&slots.group_of(slot))
        };
        let any = || {
            let started = || groups.values().filter(|driver| driver.group.get().is_some());
            started().find(|driver| !driver.serves()).or_else(|| started().next())
        };
        let of_subscriber = SubscriberTag::of(message).and_then(|tag| groups.get(&GroupId(tag.group)));
        of_subscriber.or_else(of_slot).or_else(any).cloned()
    }
}

impl DriverHandle {
    fn new(inputs: usize, serves: bool) -> Arc<DriverHandle> {
        let (inputs, unread) = mpsc::channel(inputs);
        let (serves, unread) = (AtomicBool::new(serves), Mutex::new(Some(unread)));
        Arc::new(DriverHandle { inputs, serves, unread, group: OnceLock::new() })
    }

    /// Returns the queue to the driver that starts; `None` if one has started before.
    pub fn take_queue(&self) -> Option<mpsc::Receiver<Input>> {
        self.unread.lock().take()
    }

    pub fn set_started(&self, group: &Group) {
        self.group.get_or_init(|| group.clone());
    }

    pub fn serves(&self) -> bool {
        self.serves.load(Ordering::Relaxed)
    }

    pub fn set_serving(&self, serves: bool) {
        self.serves.store(serves, Ordering::Relaxed);
    }
}

/// Returns the group in a branch made by an agent.
fn group_of_branch(branch: &str) -> Option<GroupId> {
    let (group, _) = branch.strip_prefix("z9hG4bK")?.split_once('-')?;
    group.parse().ok().map(GroupId)
}
