//! What a dispatcher knows of its cluster, except the addresses of the managers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use placement::{GroupId, SlotTable, rendezvous};
use proto::v1::{DirectoryMember, DirectoryState, GroupHolders};
use proxy::managers::Placement;
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub struct Cluster {
    /// The host of each manager that the topology names by host.
    hosts: RwLock<BTreeMap<String, String>>,
    id: AtomicU64,
    level: AtomicU32,
    /// Managers that could not be reached since the last look-up of host names.
    unreachable: Mutex<BTreeSet<String>>,
    look_up: Notify,
    replaced: watch::Sender<Option<Replaced>>,
    /// From the topology.
    members: watch::Sender<Vec<DirectoryMember>>,
    placement: watch::Sender<Option<Placement>>,
}

/// Another cluster has replaced this one, so the dispatcher must be restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this dispatcher belongs to cluster {ours:016x}, and every address in `dispatcher.directory` now leads to cluster \
     {theirs:016x}: started again, it serves that one"
)]
pub struct Replaced {
    pub ours: u64,
    pub theirs: u64,
}

impl Cluster {
    pub fn host_of(&self, manager: &str) -> Option<String> {
        self.hosts.read().get(manager).cloned()
    }

    /// Returns 0 while it is unknown.
    pub fn id(&self) -> u64 {
        self.id.load(Ordering::Relaxed)
    }

    /// Returns the level that the whole cluster has reached; 0 while it is unknown. It never decreases.
    pub fn level(&self) -> u32 {
        self.level.load(Ordering::Relaxed)
    }

    /// A manager could not be reached: looks up its host name again.
    pub fn look_up_again(&self, manager: &str) {
        if self.hosts.read().contains_key(manager) {
            self.unreachable.lock().insert(manager.to_owned());
            self.look_up.notify_one();
        }
    }

    /// Returns when another cluster has replaced this one.
    pub async fn replaced(&self) -> Replaced {
        let mut replaced = self.replaced.subscribe();
        let known = replaced.wait_for(Option::is_some).await.map(|known| *known);
        // The sender lives as long as `self`.
        match known {
            Ok(Some(replaced)) => replaced,
            _ => std::future::pending().await,
        }
    }

    /// Returns the gRPC addresses of the members.
    pub fn grpc_addresses(&self) -> Vec<String> {
        self.members.borrow().iter().map(|member| member.grpc.clone()).collect()
    }

    pub(super) fn members(&self) -> watch::Receiver<Vec<DirectoryMember>> {
        self.members.subscribe()
    }

    pub(crate) fn placement(&self) -> watch::Receiver<Option<Placement>> {
        self.placement.subscribe()
    }

    pub(super) fn set_topology(&self, state: &DirectoryState) {
        let rank = |node: &u64| {
            Some(rendezvous::rank_of(&state.members.iter().find(|member| member.node == *node)?.name))
        };
        let of_group = |holders: &GroupHolders| {
            (GroupId(holders.group), holders.voters.iter().filter_map(rank).collect())
        };
        let slots =
            SlotTable::of(state.slots.iter().copied().map(GroupId)).filter(|_| !state.holders.is_empty());
        self.placement.send_replace(
            slots.map(|slots| Placement { slots, holders: state.holders.iter().map(of_group).collect() }),
        );
        self.members.send_replace(state.members.clone());
    }

    pub(super) fn is_replaced(&self, by: Replaced) {
        self.replaced.send_replace(Some(by));
    }

    pub(super) fn take_unreachable(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.unreachable.lock())
    }

    /// Returns when a host name must be looked up early.
    pub(super) async fn wanted(&self) {
        self.look_up.notified().await;
    }

    pub(super) fn set_hosts(&self, hosts: BTreeMap<String, String>) {
        *self.hosts.write() = hosts;
    }

    pub(super) fn reached(&self, id: u64, level: u32) {
        self.id.store(id, Ordering::Relaxed);
        self.level.fetch_max(level, Ordering::Relaxed);
    }
}
