//! The state of one group for a backup: from the copy at this node, or from another replica.
//!
//! `reached` is the entry up to which the snapshot must reach. Without it the state is the present snapshot and all entries after it.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, StreamExt};
use placement::{GroupId, NodeId};
use proto::v1::copy_piece::Part;
use proto::v1::{CopyOffer, CopyPiece, CopyRequest};
use tokio::time::timeout;
use tonic::{Code, Status, Streaming};

use super::contents::GroupContents;
use crate::groups::open_groups::OpenGroups;
use crate::machine;
use crate::peers::Peers;
use crate::raft::group::RaftGroup;
use crate::raft::wire;
use crate::snapshots::SnapshotData;
use crate::snapshots::format::{Snapshot, SnapshotReader};

const LOOK_EVERY: Duration = Duration::from_millis(50);
const PIECE: usize = 512 * 1024;
/// For the snapshot of another node, and for each piece of it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

pub async fn of_own(group: &RaftGroup, reached: Option<u64>) -> Result<GroupContents, String> {
    let Some(reached) = reached else {
        first_snapshot_of(group).await?;
        let group = group.clone();
        return machine::blocking(move || snapshot_and_log(&group))
            .await
            .flatten()
            .map_err(|error| error.to_string());
    };
    group.snapshots().forget_failure();
    loop {
        if let Some(snapshot) = group.snapshots().current().filter(|snapshot| snapshot.index() >= reached) {
            return Ok(GroupContents { id: group.id(), snapshot: Some(snapshot), entries: Vec::new() });
        }
        if let Some(reason) = group.snapshots().failure() {
            return Err(reason);
        }
        // This has no effect while a snapshot is being written.
        group.write_snapshot().await.map_err(|stopped| stopped.to_string())?;
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Waits until every group that this node has split off has a snapshot. The log of such a group is of no use without it.
pub async fn first_snapshots(groups: &OpenGroups) -> Result<(), String> {
    while groups.all().iter().any(|group| group.snapshots().is_pinned()) {
        tokio::time::sleep(LOOK_EVERY).await;
        for group in groups.all() {
            first_snapshot_of(&group).await?;
        }
    }
    Ok(())
}

async fn first_snapshot_of(group: &RaftGroup) -> Result<(), String> {
    while group.snapshots().lacks_first() {
        if let Some(reason) = group.snapshots().failure() {
            return Err(reason);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Returns the own copy for another node.
pub async fn pieces(
    group: &RaftGroup,
    reached: Option<u64>,
) -> Result<BoxStream<'static, Result<CopyPiece, Status>>, String> {
    let last =
        group.last_log().as_ref().map(wire::log_id).ok_or("this manager has not received the group yet")?;
    let GroupContents { snapshot, entries, .. } = of_own(group, reached).await?;
    let file = Arc::new(snapshot.as_ref().map_or_else(SnapshotData::empty, SnapshotData::of));
    let offer = CopyOffer { last: Some(last), bytes: file.bytes, entries: entries.len() as u64 };
    let data = stream::iter((0..file.bytes).step_by(PIECE)).then(move |at| {
        let file = file.clone();
        async move { Ok(Part::Data(machine::blocking(move || file.read_at(at, PIECE)).await??)) }
    });
    let parts = stream::iter([Ok(Part::Offer(offer))])
        .chain(data)
        .chain(stream::iter(entries.into_iter().map(Part::Entry).map(Ok)));
    Ok(parts.map(|part: io::Result<_>| Ok(CopyPiece { part: Some(part?) })).boxed())
}

/// Reads the group from the first other replica that answers; without `reached`, from the one with the longest log, which may be `own`.
pub async fn of_replicas(
    peers: &Peers,
    (id, own): (GroupId, Option<RaftGroup>),
    reached: Option<u64>,
    folder: &Path,
) -> Result<GroupContents, String> {
    let topology = peers.local.topology();
    let me = peers.local.identity().id;
    let others: Vec<_> = topology.active().filter(|node| *node != me && topology.holds(*node, id)).collect();
    let mut offers = Vec::new();
    for nodes in others.chunks(if reached.is_some() { 1 } else { others.len().max(1) }) {
        offers.extend(
            join_all(nodes.iter().map(|node| ask(peers, id, *node, reached))).await.into_iter().flatten(),
        );
        if !offers.is_empty() {
            break;
        }
    }
    let end = |offer: &CopyOffer| offer.last.map(wire::read_log_id);
    let best = offers.into_iter().max_by_key(|(offer, _)| end(offer));
    let is_best = |own: &RaftGroup| {
        reached.is_none()
            && own.last_log().is_some()
            && own.last_log() >= best.as_ref().and_then(|(offer, _)| end(offer))
    };
    match (own.filter(is_best), best) {
        (Some(own), _) => of_own(&own, reached).await,
        (None, Some((offer, pieces))) => receive(id, offer, pieces, folder).await.map_err(|error| {
            format!("group {id} could not be read from another manager: {error}; take the backup again")
        }),
        (None, None) => {
            let names: Vec<_> = others.iter().map(|node| topology.name_of(*node)).collect();
            Err(format!("no manager with a copy of group {id} answers: start one of {}", names.join(", ")))
        }
    }
}

async fn ask(
    peers: &Peers,
    id: GroupId,
    node: NodeId,
    reached: Option<u64>,
) -> Option<(CopyOffer, Streaming<CopyPiece>)> {
    let request = CopyRequest { to: Some(peers.local.header().to(id, node)), reached };
    // The first refusal may bring the nonce for the proof.
    for _ in 0..2 {
        match timeout(RESPONSE_TIMEOUT, peers.get(node)?.snapshots().read_copy(request)).await.ok()? {
            Ok(response) => {
                let mut pieces = response.into_inner();
                let Part::Offer(offer) = next(&mut pieces).await.ok()? else { return None };
                return Some((offer, pieces));
            }
            Err(status) if status.code() == Code::Unauthenticated => peers.ended(node, &status),
            Err(_) => break,
        }
    }
    None
}

/// The snapshot is kept in a file without a name.
async fn receive(
    id: GroupId,
    offer: CopyOffer,
    mut pieces: Streaming<CopyPiece>,
    folder: &Path,
) -> io::Result<GroupContents> {
    let (file, mut bytes, mut entries): (Arc<File>, _, _) =
        (Arc::new(tempfile::tempfile_in(folder)?), 0, Vec::new());
    while bytes < offer.bytes || (entries.len() as u64) < offer.entries {
        match next(&mut pieces).await? {
            Part::Data(data) => {
                bytes += data.len() as u64;
                let file = file.clone();
                machine::blocking(move || (&*file).write_all(&data)).await??;
            }
            Part::Entry(entry) => entries.push(entry),
            Part::Offer(_) => return Err(io::ErrorKind::InvalidData.into()),
        }
    }
    let header = (bytes > 0)
        .then(|| SnapshotReader::open(file.clone(), folder, id))
        .transpose()
        .map_err(io::Error::other)?;
    let snapshot = header.map(|reader| Snapshot { header: reader.into_header(), file, bytes });
    Ok(GroupContents { id, snapshot, entries })
}

async fn next(pieces: &mut Streaming<CopyPiece>) -> io::Result<Part> {
    let piece = timeout(RESPONSE_TIMEOUT, pieces.message())
        .await?
        .map_err(|status| io::Error::other(rpc::reason(&status)))?;
    piece.and_then(|piece| piece.part).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

/// Returns the present snapshot and the log after it. Blocks.
fn snapshot_and_log(group: &RaftGroup) -> io::Result<GroupContents> {
    let index = |snapshot: &Option<Snapshot>| snapshot.as_ref().map(Snapshot::index);
    loop {
        let snapshot = group.snapshots().current();
        let entries = group.read_tail(snapshot.as_ref())?.entries;
        // A newer snapshot may have removed entries while they were read.
        if index(&snapshot) == index(&group.snapshots().current()) {
            return Ok(GroupContents { id: group.id(), snapshot, entries });
        }
    }
}
