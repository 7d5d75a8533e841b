//! The groups of a manager, and which of them gets a message. A manager reads nothing else of a message outside the agent.
//!
//! A split adds a group. Its queue exists from the moment at which the parent has applied the split, so inputs wait there for its driver.
//!
//! A group that this manager does not serve itself has a relay. During a move it has both: the relay gets the requests, and the driver
//! what concerns the subscriptions that it owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use cluster::Group;
use parking_lot::Mutex;
use placement::directory::Member;
use placement::{GroupId, NodeId, PresentityKey, Slot, SlotTable, Split};
use presence_agent::driver;
use sip::Message;
use sip::remote::SubscriberTag;
use tokio::sync::{mpsc, watch};
use tonic::{Code, Status};

use crate::groups::driver::Input;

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

/// Each group of the table has a driver, a relay, or both.
#[derive(Clone)]
pub struct Routes {
    pub slots: SlotTable,
    pub groups: BTreeMap<GroupId, Arc<DriverHandle>>,
    pub relays: BTreeMap<GroupId, Arc<DriverHandle>>,
    /// The managers hold different groups.
    pub is_placed: bool,
}

pub struct DriverHandle {
    pub inputs: mpsc::Sender<Input>,
    /// Set by the driver; by a relay while it is connected.
    serves: AtomicBool,
    /// The driver has served, or its requests wait until it does.
    is_ready: AtomicBool,
    /// A split has made the group, and it does not serve yet.
    is_opening: AtomicBool,
    /// See [`presence_agent::Agent::erased`].
    pub erased: AtomicU64,
    /// The version of the catalogue that the group has recorded.
    pub catalogue: AtomicU64,
    /// Until the driver starts.
    unread: Mutex<Option<mpsc::Receiver<Input>>>,
    group: OnceLock<Group>,
}

impl Demux {
    pub fn new(slots: SlotTable, inputs: usize, domains: &[String], voicemail_code: &str) -> Demux {
        let groups =
            slots.groups().into_iter().map(|group| (group, DriverHandle::new(inputs, false))).collect();
        Demux(Arc::new(Shared {
            routes: watch::Sender::new(Routes { slots, groups, relays: BTreeMap::new(), is_placed: false }),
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
            let new = slots.groups().difference(&routes.slots.groups()).copied().collect::<Vec<_>>();
            routes.groups.extend(new.into_iter().map(|group| (group, new_driver(self.0.inputs))));
            std::mem::replace(&mut routes.slots, slots) != routes.slots
        });
    }

    /// Changes the routes of a cluster whose managers hold different groups.
    pub fn place(&self, change: impl FnOnce(&mut Routes)) {
        self.0.routes.send_if_modified(|routes| {
            let before = routes.clone();
            routes.is_placed = true;
            change(routes);
            let is_same = before.is_placed && before.slots == routes.slots;
            !(is_same
                && before.groups.keys().eq(routes.groups.keys())
                && before.relays.keys().eq(routes.relays.keys()))
        });
    }

    /// Returns a queue for a relay.
    pub fn new_relay(&self) -> Arc<DriverHandle> {
        DriverHandle::new(self.0.inputs, false)
    }

    /// Makes a queue for a group that has started at this node, unless one waits. Returns false while the group has no slots here: a group
    /// that a split has made waits until its parent has applied the split.
    pub fn expect_driver(&self, group: GroupId) -> bool {
        let has_slots = self.ids().contains(&group);
        self.0.routes.send_if_modified(|routes| {
            let is_due = has_slots && routes.groups.get(&group).is_none_or(|driver| driver.has_started());
            is_due.then(|| routes.groups.insert(group, DriverHandle::new(self.0.inputs, false))).is_some()
        });
        has_slots
    }

    pub fn slots(&self) -> SlotTable {
        self.0.routes.borrow().slots.clone()
    }

    pub fn group_of(&self, key: &PresentityKey) -> GroupId {
        self.0.routes.borrow().slots.group_of(Slot::of(key))
    }

    pub fn ids(&self) -> Vec<GroupId> {
        let routes = self.0.routes.borrow();
        BTreeSet::from_iter(routes.groups.keys().chain(routes.relays.keys()).copied()).into_iter().collect()
    }

    pub fn driver(&self, group: GroupId) -> Option<Arc<DriverHandle>> {
        self.0.routes.borrow().groups.get(&group).cloned()
    }

    pub fn destination(&self, group: GroupId, input: &Input) -> Option<Arc<DriverHandle>> {
        self.0.routes.borrow().destination(group, input).cloned()
    }

    pub fn drivers(&self) -> Vec<Arc<DriverHandle>> {
        self.0.routes.borrow().groups.values().cloned().collect()
    }

    /// Returns the log of a group whose driver has started.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        self.driver(id)?.group.get().cloned()
    }

    /// Returns the logs of the groups that this manager serves itself, without new ones that have not had a leader yet.
    pub fn groups(&self) -> Vec<Group> {
        let Routes { groups, relays, .. } = &*self.0.routes.borrow();
        let own = groups
            .iter()
            .filter(|(id, driver)| !relays.contains_key(id) && !driver.is_opening.load(Ordering::Relaxed));
        own.filter_map(|(_, driver)| driver.group.get().cloned()).collect()
    }

    /// Returns the groups that this manager leads, although a relay takes their requests: it is giving them away, or has just got them.
    pub fn led_while_relayed(&self) -> Vec<(Group, Arc<DriverHandle>)> {
        let Routes { groups, relays, .. } = &*self.0.routes.borrow();
        let drivers = relays.keys().filter_map(|id| groups.get(id)).filter(|driver| driver.serves());
        drivers
            .filter_map(|driver| {
                Some((driver.group.get().filter(|group| group.is_leader())?.clone(), driver.clone()))
            })
            .collect()
    }

    /// Returns whether every relay is connected to a holder.
    pub fn reaches_holders(&self) -> bool {
        self.0.routes.borrow().relays.values().all(|relay| relay.serves())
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

    /// Returns whether every group is served, here or through a relay. The roster must be here.
    pub fn serves_all(&self) -> bool {
        let routes = self.0.routes.borrow();
        let has_roster = !routes.is_placed || routes.home().is_some_and(|home| home.is_ready());
        has_roster
            && routes.groups.iter().all(|(id, driver)| driver.serves() || routes.relays.contains_key(id))
    }

    /// Returns whether this manager serves the roster, in a cluster whose groups can fail one by one.
    pub fn serves_some(&self) -> bool {
        let routes = self.0.routes.borrow();
        routes.is_placed && routes.home().is_some_and(|home| home.is_ready() && home.serves())
    }

    /// Returns whether this manager serves, but finds no majority of this group. A request about many users then goes on without the group.
    pub fn is_lost(&self, group: GroupId) -> bool {
        let is_served = |routes: &Routes| {
            routes.relays.get(&group).or(routes.groups.get(&group)).is_some_and(|driver| driver.serves())
        };
        self.serves_some() && !is_served(&self.0.routes.borrow())
    }

    pub fn has_lost_group(&self) -> bool {
        self.ids().into_iter().any(|group| self.is_lost(group))
    }

    /// Returns whether an error may come from a lost group.
    pub fn is_of_lost_group(&self, error: &Status) -> bool {
        error.code() == Code::Unavailable && self.has_lost_group()
    }

    /// Returns the driver for a message. A message without a presentity goes to a group that does not serve, if there
    /// is one, so that a ping is refused unless all groups serve. If the managers hold different groups, that of the roster answers.
    pub fn route(&self, message: &Message) -> Option<Arc<DriverHandle>> {
        let routes = self.0.routes.borrow();
        let Routes { slots, groups, relays, is_placed } = &*routes;
        // With one group, which is the default, only the agent parses the headers.
        if groups.len() == 1 && !is_placed {
            return groups.values().next().cloned();
        }
        if !message.is_request() {
            return groups.get(&group_of_branch(message.branch()?)?).cloned();
        }
        let of_slot = || {
            let slot = presence_agent::slot_of_request(message, &self.0.domains, &self.0.voicemail_code)?;
            let group = slots.group_of(slot);
            relays.get(&group).or_else(|| groups.get(&group))
        };
        let any = || {
            if *is_placed {
                return routes.home();
            }
            let started = || groups.values().filter(|driver| driver.group.get().is_some());
            started().find(|driver| !driver.serves()).or_else(|| started().next())
        };
        let of_subscriber = SubscriberTag::of(message).and_then(|tag| groups.get(&GroupId(tag.group)));
        of_subscriber.or_else(of_slot).or_else(any).cloned()
    }
}

impl Routes {
    /// Returns the driver or the relay for an input.
    pub fn destination(&self, group: GroupId, input: &Input) -> Option<&Arc<DriverHandle>> {
        let relay = self.relays.get(&group).filter(|_| match input {
            Input::Agent(driver::Input::FromGroup(message)) => message.has_questions(),
            Input::Agent(
                driver::Input::Request { .. } | driver::Input::Import(..) | driver::Input::Exported(..),
            ) => true,
            Input::Api(..) | Input::ReportRecord(_) => true,
            _ => false,
        });
        relay.or_else(|| self.groups.get(&group))
    }

    /// Returns the driver of the roster's group.
    pub fn home(&self) -> Option<&Arc<DriverHandle>> {
        self.groups.get(&self.slots.group_of(crate::roster_slot())).filter(|home| home.has_started())
    }
}

impl DriverHandle {
    fn new(inputs: usize, serves: bool) -> Arc<DriverHandle> {
        let (inputs, unread) = mpsc::channel(inputs);
        let ([serves, is_ready, is_opening], unread) =
            ([serves; 3].map(AtomicBool::new), Mutex::new(Some(unread)));
        Arc::new(DriverHandle {
            inputs,
            serves,
            is_ready,
            is_opening,
            catalogue: AtomicU64::default(),
            erased: AtomicU64::new(0),
            unread,
            group: OnceLock::new(),
        })
    }

    /// Returns the queue to the driver that starts; `None` if one has started before.
    pub fn take_queue(&self) -> Option<mpsc::Receiver<Input>> {
        self.unread.lock().take()
    }

    pub fn set_started(&self, group: &Group) {
        self.group.get_or_init(|| group.clone());
    }

    pub fn has_started(&self) -> bool {
        self.group.get().is_some()
    }

    pub fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    pub fn set_ready(&self) {
        self.is_ready.store(true, Ordering::Relaxed);
    }

    pub fn set_opening(&self, is_opening: bool) {
        self.is_opening.store(is_opening, Ordering::Relaxed);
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
