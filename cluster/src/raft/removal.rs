//! Removes the copy of a group that has moved to other nodes.
//!
//! The group may return, and a node with outdated members may then ask for this node's vote. So the vote and the id of the last record stay,
//! and the node votes for no shorter log than the one it had, not even for its own.
//!
//! A mark in the store is written first and removed last, so a start completes a removal that a crash has interrupted.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use placement::GroupId;

use super::disk::{Disk, Key, Write};
use super::log_writer::{Job, LogWriter};
use super::watermark::Mark;
use super::{record, recovery, wire};
use crate::atomic_file::existing;
use crate::machine;
use crate::snapshots::path_of;

/// The pause after each segment, in which the writer thread appends.
const STEP: Duration = Duration::from_millis(20);

pub fn has_begun(disk: &dyn Disk, group: GroupId) -> io::Result<bool> {
    let key = Key::removal(group);
    Ok(disk.first(key..=key)?.is_some())
}

/// `mark`: how far the log reaches. The group must not run.
pub async fn remove(
    disk: &Arc<dyn Disk>,
    writer: &LogWriter,
    snapshots: &Path,
    group: GroupId,
    mark: Mark,
) -> io::Result<()> {
    let emptied = Mark { last: None, ..mark };
    let key = Key::forgotten(group);
    let disk = disk.clone();
    let read_end = move || {
        // After a power cut the mark may be a second behind the log.
        let stored = recovery::recover(&*disk, group, &Default::default(), Mark::default())
            .ok()
            .and_then(|log| log.last);
        recovery::forgotten(&*disk, group)
            .map(|earlier| mark.last.max(earlier).max(stored))
            .map_err(io::Error::other)
    };
    let last = machine::blocking(read_end).await??;
    let forgotten = last.map(|last| Write::Put(key, record::encode(key, &wire::log_id(&last))));
    let begin = forgotten.into_iter().chain([Write::Put(Key::removal(group), vec![1])]);
    // The mark is lowered only after these writes, because it tells the next start that something is left.
    writer.save(group, begin.collect(), mark).await?;
    writer.save(group, Vec::new(), emptied).await?;

    writer.send(Job::Purge { group, upto: u64::MAX }).await?;
    while !writer.erase_step(group, u64::MAX).await? {
        tokio::time::sleep(STEP).await;
    }
    let folder = snapshots.to_owned();
    let remove_snapshot = move || {
        existing(fs::remove_file(path_of(&folder, group)))?;
        File::open(&folder)?.sync_all()
    };
    machine::blocking(remove_snapshot).await??;
    writer.save(group, vec![Write::Remove(Key::purged(group))], emptied).await?;
    writer.save(group, vec![Write::Remove(Key::removal(group))], emptied).await
}
