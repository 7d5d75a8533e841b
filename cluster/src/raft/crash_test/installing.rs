//! Kills a follower while it installs a snapshot of its leader: after each write, its log and its snapshot must fit
//! together.
//!
//! Its state machine is busy with earlier entries, so openraft purges the log before it installs the snapshot.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::{RaftLogStorageExt, Snapshot as RaftSnapshot};
use openraft::{CommittedLeaderId, EntryPayload};
use parking_lot::Mutex;
use placement::{GroupId, NodeId};
use proto::v1::SnapshotHeader;
use tempfile::TempDir;
use tokio::sync::Notify;

use super::super::applier::{Applier, SplitLink, as_raft};
use super::super::disk::{Disk, Key, Write};
use super::super::group_log::GroupLog;
use super::super::log_writer::LogWriter;
use super::super::watermark::{Mark, Watermark};
use super::super::{LogId, Membership, Raft, RaftEntry, StoredMembership, Vote, wire};
use super::crash_disk::{CrashDisk, Fault};
use super::folder_for_marks;
use super::group::SingleNode;
use super::on_files::copied;
use crate::clocks::SharedClock;
use crate::config::NodeLimits;
use crate::events::{self, GroupEvent, GroupEvents};
use crate::propose::Proposals;
use crate::snapshots::format::Snapshot;
use crate::snapshots::{SnapshotData, Snapshots};

const GROUP: GroupId = GroupId(1);
const LEADER: u64 = 7;
const SNAPSHOT: u64 = 100;

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_is_killed_while_it_installs_a_snapshot_starts_again() {
    let (folder, disk) = (folder_for_marks(), Arc::new(Witness::new(CrashDisk::new(Fault::None))));
    let mut follower = Follower::start(disk.clone(), folder.path()).await;
    // The test reads no events yet, so the state machine stops at the second entry.
    follower.append(1, 0..=20).await;
    disk.watch(folder.path());

    let installing = tokio::spawn(follower.install(snapshot_of_the_leader()));
    disk.purged.notified().await;
    let restored = follower.next_restored().await;
    installing.await.unwrap();

    assert_eq!(restored, SNAPSHOT);
    let left = std::mem::take(&mut *disk.left.lock());
    assert!(!left.is_empty());
    for (disk, folder) in left {
        let found = start(disk, folder.path()).await;
        assert!(found.purged <= found.snapshot, "{found:?}");
        assert!(Some(found.log_ends) >= found.snapshot, "{found:?}");
    }
}

/// Uncommitted records of a follower may have a higher term than a later snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_replaces_records_of_a_higher_term_after_a_kill_before_their_purge() {
    let (folder, disk) = (folder_for_marks(), CrashDisk::new(Fault::None));
    let mut log = open(disk.clone(), folder.path());
    let blank = |index| RaftEntry { log_id: id(5, index), payload: EntryPayload::Blank };
    log.blocking_append((0..=20).map(blank)).await.unwrap();
    let (snapshots, _) = Snapshots::open(folder.path(), GROUP).unwrap();
    snapshots.adopt(SnapshotData::of(&snapshot_of_the_leader())).unwrap();

    let found = start(disk.kill(), folder.path()).await;

    assert_eq!(found, Found { purged: None, snapshot: Some(SNAPSHOT), log_ends: SNAPSHOT });
}

/// What a start finds; `log_ends` is what openraft reads.
#[derive(Debug, PartialEq)]
struct Found {
    purged: Option<u64>,
    snapshot: Option<u64>,
    log_ends: u64,
}

async fn start(disk: Arc<dyn Disk>, folder: &Path) -> Found {
    let log = open(disk, folder);
    let (snapshots, _) = Snapshots::open(folder, GROUP).unwrap();
    let snapshot = snapshots.current().map(|snapshot| snapshot.index());
    let purged = log.purged().map(|id| id.index);
    log.attach(Arc::new(snapshots)).await.unwrap();
    Found { purged, snapshot, log_ends: log.last().map_or(0, |id| id.index) }
}

fn open(disk: Arc<dyn Disk>, folder: &Path) -> GroupLog {
    let (writer, _thread) = LogWriter::start(disk.clone(), Watermark::open(folder).unwrap()).unwrap();
    GroupLog::open(GROUP, disk, writer, SharedClock::default(), Mark::default()).unwrap()
}

fn snapshot_of_the_leader() -> Snapshot {
    let folder = folder_for_marks();
    let (snapshots, _) = Snapshots::open(folder.path(), GROUP).unwrap();
    let last = id(4, SNAPSHOT);
    let header = SnapshotHeader {
        group: GROUP.0,
        last: Some(wire::log_id(&last)),
        members: Some(wire::stored_members(&StoredMembership::new(Some(id(1, 0)), members()))),
        ..SnapshotHeader::default()
    };
    snapshots.write(header, [Bytes::from_static(b"state")]).unwrap()
}

/// Without the follower, so that it starts no election.
fn members() -> Membership {
    Membership::new(vec![BTreeSet::from([LEADER])], None)
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, LEADER), index)
}

struct Follower {
    raft: Raft,
    snapshots: Arc<Snapshots>,
    events: GroupEvents,
}

impl Follower {
    async fn start(disk: Arc<dyn Disk>, folder: &Path) -> Follower {
        let (log, clock, limits) = (open(disk, folder), SharedClock::default(), NodeLimits::default());
        let (snapshots, chunks) = Snapshots::open(folder, GROUP).unwrap();
        let snapshots = Arc::new(snapshots);
        log.attach(snapshots.clone()).await.unwrap();
        let proposals = Arc::new(Proposals::new(GROUP, NodeId(1), 1, &limits));
        let (sender, events) = events::channel(1);
        let applier =
            Applier::new(proposals, snapshots.clone(), chunks, clock, sender, SplitLink::unused(), &limits);
        let config = openraft::Config { enable_elect: false, ..openraft::Config::default() };
        let raft = Raft::new(1, Arc::new(config), SingleNode, log, applier.await.unwrap()).await.unwrap();
        Follower { raft, snapshots, events }
    }

    /// Appends committed entries.
    async fn append(&self, term: u64, indices: RangeInclusive<u64>) {
        let payload = |index| match index {
            0 => EntryPayload::Membership(members()),
            _ => EntryPayload::Blank,
        };
        let last = Some(id(term, *indices.end()));
        let entries = indices.map(|index| RaftEntry { log_id: id(term, index), payload: payload(index) });
        let (vote, entries) = (Vote::new_committed(term, LEADER), entries.collect());
        let request = AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: last };
        assert!(self.raft.append_entries(request).await.unwrap().is_success());
    }

    fn install(&self, sent: Snapshot) -> impl Future<Output = ()> + Send + use<> {
        let (raft, snapshots) = (self.raft.clone(), self.snapshots.clone());
        async move {
            let data = snapshots.check(SnapshotData::of(&sent)).unwrap();
            let snapshot = RaftSnapshot { meta: as_raft(&sent).unwrap().meta, snapshot: Box::new(data) };
            raft.install_full_snapshot(Vote::new_committed(9, LEADER), snapshot).await.unwrap();
        }
    }

    /// Reads the events up to the next snapshot. Returns the index of that.
    async fn next_restored(&mut self) -> u64 {
        loop {
            if let GroupEvent::Restore { index, .. } = self.events.next().await.expect("the group runs") {
                return index;
            }
        }
    }
}

/// Keeps, for each write of the log, what a kill right after it would leave.
struct Witness {
    disk: Arc<CrashDisk>,
    folder: Mutex<Option<PathBuf>>,
    left: Mutex<Vec<(Arc<CrashDisk>, TempDir)>>,
    purged: Notify,
}

impl Witness {
    fn new(disk: Arc<CrashDisk>) -> Witness {
        Witness { disk, folder: Mutex::default(), left: Mutex::default(), purged: Notify::new() }
    }

    fn watch(&self, folder: &Path) {
        *self.folder.lock() = Some(folder.to_owned());
    }
}

impl Disk for Witness {
    fn write(&self, batch: Vec<Write>) -> io::Result<()> {
        let mark = Key::purged(GROUP);
        let purges = batch.iter().any(|write| matches!(write, Write::Put(key, _) if *key == mark));
        self.disk.write(batch)?;
        if let Some(folder) = &*self.folder.lock() {
            self.left.lock().push((self.disk.copy(), copied(folder)));
        }
        if purges {
            self.purged.notify_one();
        }
        Ok(())
    }

    fn first(&self, keys: RangeInclusive<Key>) -> io::Result<Option<(Key, Vec<u8>)>> {
        self.disk.first(keys)
    }

    fn erase_step(&self, group: GroupId, upto: u64) -> io::Result<bool> {
        self.disk.erase_step(group, upto)
    }

    fn purge(&self, group: GroupId, upto: u64) -> io::Result<()> {
        self.disk.purge(group, upto)
    }
}
