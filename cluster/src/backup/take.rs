//! Takes a backup at a running node: requests a snapshot of each group, and sends them with the history.
//!
//! One backup at a time. A slow reader delays only itself: the rest of its backup stays readable in files that newer
//! snapshots have replaced. The backup is given up if its reader accepts nothing for a while or a group cannot write
//! its snapshot.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt};
use placement::{GroupId, Topology};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tokio::time::timeout;
use tracing::{info, warn};

use super::contents::{Contents, GroupContents, HistoryFile};
use super::copies;
use super::format::{BackupBegin, BackupEncoder, BackupPart};
use crate::groups::open_groups::OpenGroups;
use crate::machine;
use crate::metrics::BACKUPS;
use crate::peers::Peers;
use crate::planted::Planted;

/// Pieces that wait for the reader, each about 256 KiB.
const PIECES: usize = 4;
/// A reader that accepts no piece for this time is gone.
const READER_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval at which an empty part is sent while a snapshot is written.
const SIGN_EVERY: Duration = Duration::from_secs(5);

/// Takes backups. Clones share the limit of one backup.
#[derive(Clone)]
pub struct Backups {
    peers: Peers,
    groups: OpenGroups,
    /// For the snapshots of other nodes.
    folder: PathBuf,
    place: Arc<Semaphore>,
}

/// What a backup is to contain.
pub struct BackupOrder {
    /// The entry up to which the snapshot of each group must reach. `None` without a majority: then the backup has the present
    /// snapshots, and all entries after them.
    pub reached: Option<BTreeMap<GroupId, u64>>,
    /// Is read whenever all snapshots are written, and ends if they fit together.
    pub repeats: BackupRepeats,
    /// Names this build.
    pub release: String,
    /// What the history may lack.
    pub lacks: Vec<String>,
    /// Opens the files of the history. It is called once the snapshots are written, and may block.
    pub open_history: Box<dyn FnOnce() -> io::Result<Vec<HistoryFile>> + Send>,
}

/// Each item has the entries that newer snapshots must reach, or the reason to give up the backup.
pub type BackupRepeats = BoxStream<'static, Result<BTreeMap<GroupId, u64>, String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this manager is taking another backup: wait until that is done")]
pub struct BackupInProgress;

/// Why a backup is incomplete.
enum Ended {
    /// The reader is gone.
    Unread,
    Failed(String),
}

impl Backups {
    pub(crate) fn new(peers: Peers, groups: OpenGroups, folder: PathBuf) -> Backups {
        Backups { peers, groups, folder, place: Arc::new(Semaphore::new(1)) }
    }

    /// Starts a backup, which the receiver gets in pieces. `report` is called at its end, with what the backup may lack or
    /// why it is incomplete.
    pub fn begin(
        &self,
        order: BackupOrder,
        report: impl FnOnce(Result<Vec<String>, String>) + Send + 'static,
    ) -> Result<mpsc::Receiver<Bytes>, BackupInProgress> {
        let place = self.place.clone().try_acquire_owned().map_err(|_| {
            metrics::counter!(BACKUPS, "outcome" => "refused").increment(1);
            BackupInProgress
        })?;
        let (pieces, receiver) = mpsc::channel(PIECES);
        let backups = self.clone();
        let started = Instant::now();
        runtime::spawn(async move {
            let _until_it_ends = place;
            let mut output = Output { encoder: BackupEncoder::default(), pieces, bytes: 0 };
            let outcome = match backups.write(order, &mut output).await {
                Ok(lacks) => {
                    report(Ok(lacks));
                    info!(bytes = output.bytes, took = ?started.elapsed(), "Wrote a backup");
                    "written"
                }
                Err(Ended::Unread) => {
                    warn!(bytes = output.bytes, "Gave up a backup: its reader is gone");
                    report(Err("the client stopped reading the backup".to_owned()));
                    "unread"
                }
                Err(Ended::Failed(reason)) => {
                    warn!(reason, "A backup could not be completed");
                    report(Err(reason.clone()));
                    let last = output.encoder.failed(reason);
                    // If this is not received either, the backup still has no end.
                    let _ = output.send(last).await;
                    "failed"
                }
            };
            metrics::counter!(BACKUPS, "outcome" => outcome).increment(1);
        });
        Ok(receiver)
    }

    /// Returns what the backup may lack.
    async fn write(&self, order: BackupOrder, output: &mut Output) -> Result<Vec<String>, Ended> {
        let BackupOrder { mut reached, mut repeats, release, mut lacks, open_history } = order;
        let without_majority = reached.is_none();
        if without_majority && !Planted::BackupSkipsChild.is_on() {
            output.while_waiting(copies::first_snapshots(&self.groups)).await?.map_err(Ended::Failed)?;
        }
        let known = self.peers.local.topology();
        if without_majority {
            let source = if known.is_placed() {
                "the furthest running holder of each group"
            } else {
                &self.peers.local.identity().name
            };
            lacks.insert(0, super::lack_of_majority(source));
        }
        let has_state = |id| match &reached {
            Some(reached) => reached.contains_key(&id),
            None if known.replicas.contains_key(&id) => true,
            None => self.groups.get(id).is_some_and(|group| group.snapshots().current().is_some()),
        };
        let topology = Topology::clone(&known).with_states(has_state);
        let taken_at =
            self.groups.get(GroupId::SYSTEM).map_or_else(machine::wall, |system| system.clock().wall_time());
        let ids = topology.slots.groups();
        // With a mark, a backup and a restore would release a held cluster.
        let secrets = if topology.is_held { Vec::new() } else { self.peers.local.member().secrets };
        let begin =
            BackupBegin { topology, taken_at, release, without_majority, lacks: lacks.clone(), secrets };
        output.part(BackupPart::Begin(begin)).await?;

        let mut groups = Vec::new();
        loop {
            for &id in &ids {
                let reached = reached.as_ref().map(|reached| reached.get(&id).copied().unwrap_or_default());
                groups.push(output.while_waiting(self.contents(id, reached)).await?.map_err(Ended::Failed)?);
            }
            let Some(later) = output.while_waiting(repeats.next()).await? else { break };
            reached = Some(later.map_err(Ended::Failed)?);
            groups.clear();
        }
        let contents = Contents { history: blocking(open_history).await?, groups };
        if let Some(child) = contents.missing_child(&self.peers.local.topology()) {
            return Err(Ended::Failed(format!(
                "a split has made group {child}, and this manager did not have it when the backup began; take the backup again"
            )));
        }
        let mut parts = contents.parts();
        loop {
            let part;
            (part, parts) = blocking(move || Ok((parts.next().transpose()?, parts))).await?;
            let Some(part) = part else { return Ok(lacks) };
            output.part(part).await?;
        }
    }

    async fn contents(&self, id: GroupId, reached: Option<u64>) -> Result<GroupContents, String> {
        let topology = self.peers.local.topology();
        let own = self.groups.settled(&topology).into_iter().find(|group| group.id() == id);
        match (topology.replicas_of(id), own) {
            (None, Some(group)) => copies::of_own(&group, reached).await,
            (Some(_), Some(group)) if reached.is_some() || group.is_standby() => {
                copies::of_own(&group, reached).await
            }
            _ => copies::of_replicas(&self.peers, (id, self.groups.get(id)), reached, &self.folder).await,
        }
    }
}

struct Output {
    encoder: BackupEncoder,
    pieces: mpsc::Sender<Bytes>,
    bytes: u64,
}

impl Output {
    /// Waits for work, and shows the reader meanwhile that the backup goes on.
    async fn while_waiting<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Ended> {
        let mut work = std::pin::pin!(work);
        loop {
            if let Ok(done) = timeout(SIGN_EVERY, &mut work).await {
                return Ok(done);
            }
            let sign = self.encoder.keep_alive();
            self.send(sign).await?;
        }
    }

    async fn part(&mut self, part: BackupPart) -> Result<(), Ended> {
        let piece = self.encoder.part(part);
        self.send(piece).await
    }

    async fn send(&mut self, piece: Bytes) -> Result<(), Ended> {
        self.bytes += piece.len() as u64;
        match timeout(READER_TIMEOUT, self.pieces.send(piece)).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(Ended::Unread),
        }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Ended> {
    let done = machine::blocking(work).await.flatten();
    done.map_err(|error| Ended::Failed(error.to_string()))
}
