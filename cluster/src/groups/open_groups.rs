//! The groups that run on this node, and how one is started and removed.

pub mod first_snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::RwLock;
use placement::{GroupId, Topology};
use proto::v1::{AppendRequest, SnapshotHeader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::first_snapshot::ChildStart;
use crate::calls::Calls;
use crate::clocks::SharedClock;
use crate::config::NodeConfig;
use crate::events::{self, GroupEvents};
use crate::groups::Group;
use crate::groups::forwarder::{Forwarder, ProposalClient};
use crate::groups::leader_queue::LeaderQueue;
use crate::groups::proposer::Proposer;
use crate::groups::reporter::GroupReporter;
use crate::groups::store::Store;
use crate::leadership::leader_state::LeaderState;
use crate::membership::data_folder;
use crate::membership::local_node::LocalNode;
use crate::membership::reconfiguration::GroupMembers;
use crate::peers::Peers;
use crate::planted::Planted;
use crate::propose::Proposals;
use crate::raft::applier::{Applier, NewChild, SplitLink};
use crate::raft::group::RaftGroup;
use crate::raft::group_log::GroupLog;
use crate::raft::network::Network;
use crate::snapshots::{self, Snapshots};
use crate::start_error::{StartError, blocking};

/// Includes the system group. Clones share the groups.
#[derive(Clone, Default)]
pub struct OpenGroups(Arc<RwLock<BTreeMap<GroupId, (RaftGroup, LeaderQueue)>>>);

/// Owns the storage and the tasks of the node.
pub struct GroupStarter {
    pub groups: OpenGroups,
    /// The tasks of each group. Those of the system group include the tasks that concern all groups.
    pub tasks: BTreeMap<GroupId, JoinSet<()>>,
    pub peers: Peers,
    pub appends: Calls<AppendRequest>,
    config: NodeConfig,
    local: LocalNode,
    store: Store,
    pub forward: ProposalClient,
    splits: SplitLink,
    /// The children that the start of the node has found with a log and no snapshot, with the entries of their splits, until they run.
    unwritten: BTreeMap<GroupId, u64>,
    /// The groups that this start of the node has removed.
    removed: BTreeSet<GroupId>,
    /// The last result of [`Self::count_start`]. No later group gets a lower number: a half of a group has that group's number in its state.
    counted_start: u64,
}

impl OpenGroups {
    pub fn get(&self, id: GroupId) -> Option<RaftGroup> {
        self.0.read().get(&id).map(|(group, _)| group.clone())
    }

    pub fn with_queue(&self, id: GroupId) -> Option<(RaftGroup, LeaderQueue)> {
        self.0.read().get(&id).cloned()
    }

    pub fn all(&self) -> Vec<RaftGroup> {
        self.0.read().values().map(|(group, _)| group.clone()).collect()
    }

    /// Returns the groups that this node holds, without those that are moving.
    pub fn settled(&self, topology: &Topology) -> Vec<RaftGroup> {
        let is_settled =
            |group: &RaftGroup| topology.holds(group.node(), group.id()) && !topology.is_moving(group.id());
        self.all().into_iter().filter(is_settled).collect()
    }

    /// Returns the members of the groups that every member holds. A group that is not open here has none.
    pub fn members(&self, topology: &Topology) -> Vec<GroupMembers> {
        let ids = common_groups(topology).chain([GroupId::SYSTEM]);
        ids.map(|id| self.get(id).map(|group| group.members()).unwrap_or_default()).collect()
    }

    /// Returns [`RaftGroup::certain_members`] of these groups, without the system group.
    pub fn certain_members(&self, topology: &Topology) -> Vec<Option<GroupMembers>> {
        common_groups(topology).map(|id| self.get(id)?.certain_members()).collect()
    }
}

impl GroupStarter {
    /// Opens the storage. The receiver gets the groups that the splits in the logs make.
    pub async fn open(
        config: NodeConfig,
        local: LocalNode,
    ) -> Result<(GroupStarter, mpsc::UnboundedReceiver<NewChild>), StartError> {
        let data = config.data.clone();
        let store = blocking(move || Store::open(&data)).await?;
        let (peers, (children, made)) = (Peers::new(local.clone()), mpsc::unbounded_channel());
        let starter = GroupStarter {
            groups: OpenGroups::default(),
            tasks: BTreeMap::new(),
            removed: BTreeSet::new(),
            counted_start: 0,
            unwritten: BTreeMap::new(),
            forward: ProposalClient::new(local.header(), peers.clone()),
            appends: Calls::new(peers.clone(), config.timings.late_answer()),
            splits: SplitLink { children, topology: local.watch_topology() },
            peers,
            config,
            local,
            store,
        };
        Ok((starter, made))
    }

    /// Returns the groups to start with the node. A group that a split has made waits for its parent if the disk has no snapshot of it.
    pub fn stored_groups(&self) -> Vec<GroupId> {
        let topology = self.local.topology();
        let is_child = |id: &GroupId| topology.children().any(|(child, _)| child == *id);
        let is_own = |id: &GroupId| topology.holds(self.local.identity().id, *id) || self.has_files(*id);
        let own_groups = presence_groups(&topology).into_iter().filter(is_own);
        own_groups.filter(|id| !is_child(id) || self.has_snapshot(*id)).collect()
    }

    /// Removes what the disk has of groups that have moved away, and completes removals that a crash has interrupted.
    pub async fn remove_leftovers(&mut self) -> Result<(), StartError> {
        let topology = self.local.topology();
        for id in presence_groups(&topology) {
            let starts_empty = Planted::ChildStartsEmpty.is_on()
                && topology.parents.contains_key(&id)
                && !self.has_snapshot(id);
            if self.store.is_being_removed(id)? || starts_empty {
                self.store.remove(id).await?;
            }
        }
        self.unwritten = self.find_unwritten().await?;
        // These children may need a group that has moved away. So all groups start, and the opener removes them in time.
        if !self.unwritten.is_empty() {
            return Ok(());
        }
        for id in presence_groups(&topology) {
            if !topology.holds(self.local.identity().id, id) && self.has_files(id) {
                self.store.remove(id).await?;
            }
        }
        Ok(())
    }

    /// Returns whether a group that a split has made is to be started. After a start or a move the parent may apply the split again.
    pub fn needs_child(&self, id: GroupId) -> bool {
        let is_held = self.local.topology().holds(self.local.identity().id, id);
        self.groups.get(id).is_none() && (is_held || self.unwritten.contains_key(&id))
    }

    /// Stops a group that has moved away, and removes its files.
    pub async fn remove(&mut self, id: GroupId) -> Result<(), StartError> {
        let Some((group, _)) = self.groups.0.write().remove(&id) else { return Ok(()) };
        self.tasks.remove(&id).unwrap_or_default().shutdown().await;
        group.leave().await;
        self.removed.insert(id);
        self.store.marks.insert(id, group.mark());
        self.store.remove(id).await
    }

    pub fn tasks_of(&mut self, group: GroupId) -> &mut JoinSet<()> {
        self.tasks.entry(group).or_default()
    }

    pub fn snapshots_folder(&self) -> &std::path::Path {
        &self.store.snapshots
    }

    /// Starts a group from what the disk has, or as the `child` of a split.
    pub async fn start(
        &mut self,
        id: GroupId,
        child: Option<ChildStart>,
    ) -> Result<(Group, GroupEvents), StartError> {
        debug_assert_eq!(
            self.local.identity().cluster,
            Some(self.local.topology().cluster),
            "a group opens only after the node has stored the id of its cluster"
        );
        let NodeConfig { limits, timings, .. } = &self.config;
        let header = self.local.header();
        let clock = SharedClock::new(self.local.wall_clocks().clone());
        let parent = child.as_ref().map(|child| child.parent.clone());
        if let Some(now) = parent.as_ref().and_then(|parent| parent.clock().synced()) {
            clock.follow_leader(now);
        }
        if self.removed.contains(&id) {
            self.counted_start = self.count_start().await?;
        }
        let incarnation = header.incarnation.max(self.counted_start);
        let proposals = Arc::new(Proposals::new(id, header.node, incarnation, limits));
        let (sender, mut events) = events::channel(limits.events);

        let first = child.as_ref().map(|child| child.header.clone());
        let (log, snapshots, chunks) = self.recover(id, &clock, first).await?;
        let applier = Applier::new(
            proposals.clone(),
            snapshots.clone(),
            chunks,
            clock.clone(),
            sender.clone(),
            self.splits.clone(),
            limits,
        );
        let not_started = |reason| StartError::Group { group: id, reason };
        let mut applier = applier.await.map_err(|error| not_started(error.to_string()))?;
        let first_snapshot = match child {
            Some(child) => child.begin(&mut applier, snapshots.clone()).await?,
            None => None,
        };
        let attached = log.attach(snapshots.clone()).await;
        attached.map_err(|error| StartError::Storage { path: self.store.folder.clone(), error })?;
        self.unwritten.remove(&id);
        let replayed = events.buffer_during(applier.replay_splits(log.clone(), &self.unwritten)).await;
        replayed.map_err(|error| not_started(error.to_string()))?;

        let has_voted = log.vote().is_some();
        let leader_state = Arc::new(LeaderState::new(header.node, id, timings));
        if !has_voted && log.purged().is_some() {
            leader_state.await_parent();
        }
        // See `raft/older_disk`. Without other members no other log exists, and an election would only delay the start.
        if self.local.topology().members.len() > 1 && log.resign(header.node) {
            leader_state.await_own_leases();
        }
        let peers = self.peers.clone();
        let appends = self.appends.clone();
        let progress = applier.progress();
        let network = Network {
            group: id,
            header,
            peers,
            appends,
            clock,
            leader_state,
            log,
            progress,
            proposals: proposals.clone(),
            acknowledgements: Arc::default(),
            reversion: Arc::default(),
            resigning: Arc::default(),
        };
        let tasks = self.tasks.entry(id).or_default();
        let raft = RaftGroup::start(network, applier, snapshots, timings, limits, tasks);
        let raft = raft.await.map_err(not_started)?;
        if let Some(first_snapshot) = first_snapshot {
            tasks.spawn(first_snapshot.write(raft.clone()).boxed());
        }
        if let Some(parent) = parent {
            raft.leader_state().split_off();
            if parent.is_leader() && !has_voted {
                runtime::spawn(raft.clone().elect_after_split(timings.lease()));
            }
        }

        let (queue, items) =
            LeaderQueue::new(raft.clone(), proposals.clone(), limits.proposals.max(limits.entry_commands));
        let forwarder = Forwarder::new(proposals.clone(), queue.clone(), self.forward.clone(), limits);
        let proposer = Proposer::new(raft.clone(), proposals.clone(), items, forwarder, limits);
        tasks.spawn(proposer.run().boxed());
        let peers = self.peers.clone();
        tasks.spawn(
            GroupReporter { raft: raft.clone(), proposals: proposals.clone(), peers, events: sender }
                .run()
                .boxed(),
        );
        self.groups.0.write().insert(id, (raft.clone(), queue));
        self.bootstrap(&raft).await.map_err(not_started)?;
        Ok((Group::new(proposals, raft), events))
    }

    /// Stops the groups and the tasks, and closes the storage.
    pub async fn stop(mut self) {
        for group in self.groups.all() {
            group.shutdown().await;
        }
        for tasks in self.tasks.values_mut() {
            tasks.shutdown().await;
        }
        self.store.close().await;
    }

    fn has_snapshot(&self, group: GroupId) -> bool {
        snapshots::path_of(&self.store.snapshots, group).exists()
    }

    fn has_files(&self, group: GroupId) -> bool {
        self.store.marks.get(&group).is_some_and(|mark| mark.last.is_some()) || self.has_snapshot(group)
    }

    async fn find_unwritten(&self) -> Result<BTreeMap<GroupId, u64>, StartError> {
        let disk = self.store.disk.clone();
        let snapshots = self.store.snapshots.clone();
        let path = self.store.folder.clone();
        let topology = self.local.topology();
        blocking(move || {
            let found = first_snapshot::find_unwritten(&*disk, &snapshots, &topology);
            found.map_err(|error| StartError::Storage { path, error })
        })
        .await
    }

    /// Returns a number that no start of this node has had or will have. A group that returns needs one, because its log has the tickets of the
    /// earlier copy.
    async fn count_start(&self) -> Result<u64, StartError> {
        let data = self.config.data.clone();
        let running = self.local.identity();
        blocking(move || {
            let mut identity = data_folder::identity(&data)?.unwrap_or(running);
            identity.incarnation += 1;
            identity.save(&data)?;
            Ok(identity.incarnation)
        })
        .await
    }

    /// Reads the group's log and snapshot from the disk. The log must not begin after the end of the snapshot, or else of the
    /// expected `first` snapshot.
    async fn recover(
        &self,
        group: GroupId,
        clock: &SharedClock,
        first: Option<SnapshotHeader>,
    ) -> Result<(GroupLog, Arc<Snapshots>, Vec<bytes::Bytes>), StartError> {
        let disk = self.store.disk.clone();
        let writer = self.store.writer.clone();
        let clock = clock.clone();
        let mark = self.store.marks.get(&group).copied().unwrap_or_default();
        let logs = self.store.folder.clone();
        let folder = self.store.snapshots.clone();
        let recover = move || {
            let log = GroupLog::open(group, disk, writer, clock, mark)
                .map_err(|error| StartError::Log { path: logs.clone(), error })?;
            let (mut snapshots, chunks) = Snapshots::open(&folder, group)?;
            if let Some(first) = first {
                snapshots.expect_first(first);
            }
            let purged = log.purged().map_or(0, |id| id.index);
            let snapshot = snapshots.header().and_then(|header| header.last).map_or(0, |last| last.index);
            if purged > snapshot {
                Err(StartError::Apart { group, purged, snapshot, path: folder })
            } else {
                Ok((log, Arc::new(snapshots), chunks))
            }
        };
        blocking(recover).await
    }

    /// Gives a new group its first voters. Every founder does this with the same voters, which Raft allows.
    async fn bootstrap(&self, raft: &RaftGroup) -> Result<(), String> {
        let topology = self.local.topology();
        if topology.is_bootstrapped() {
            Ok(())
        } else {
            raft.initialise(topology.members.keys().copied()).await
        }
    }
}

/// Includes the group that a split is making.
pub fn presence_groups(topology: &Topology) -> BTreeSet<GroupId> {
    topology.slots.iter().chain(topology.splitting.iter().map(|split| split.child)).collect()
}

fn common_groups(topology: &Topology) -> impl Iterator<Item = GroupId> {
    presence_groups(topology).into_iter().filter(|group| topology.replicas_of(*group).is_none())
}
