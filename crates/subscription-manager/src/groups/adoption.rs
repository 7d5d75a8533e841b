//! Adds the histories in the state to the files, once for each folder and cluster.
//!
//! The state has the latest changes of each presentity. The files lack those that came with a snapshot of level 1, or with a backup
//! that has no record. They would be missing in exports, and lost when they leave the state.
//!
//! The state is read after the manager has caught up, because an earlier state may have histories that were deleted since.

use std::io;
use std::time::Duration;

use history::Recorder;
use placement::GroupId;
use presence_agent::shard::ShardSnapshot;
use tokio::sync::watch;
use tonic::Status;
use tracing::warn;

use crate::groups::api_link::ApiLink;
use crate::history::reader::HistoryReader;
use crate::history::writer::change;
use crate::routing::input::DriverInput;

/// Pause while a group does not serve.
const CATCH_UP_AFTER: Duration = Duration::from_millis(100);
/// Pause after the history could not be written.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Sets `is_adopted` when the files have the histories of all groups.
pub async fn run(link: ApiLink, reader: HistoryReader, is_adopted: watch::Sender<bool>) {
    while let Err(status) = adopt_all(&link, &reader).await {
        warn!(reason = status.message(), "Cannot add the latest changes of each user to the record");
        tokio::time::sleep(RETRY_AFTER).await;
    }
    is_adopted.send_replace(true);
}

async fn adopt_all(link: &ApiLink, reader: &HistoryReader) -> Result<(), Status> {
    if reader.with(|recorder| recorder.store().has_adopted()).await? {
        return Ok(());
    }
    let failed = |error: io::Error| Status::internal(error.to_string());
    for group in link.api()?.demux.ids() {
        while link.catch_up(group).await.is_err() {
            tokio::time::sleep(CATCH_UP_AFTER).await;
        }
        // Its replicas have added them, and fill the gaps of this history.
        if !link.api()?.demux.is_here(group) {
            continue;
        }
        let snapshot = link.ask(group, DriverInput::Snapshot).await?;
        link.ask(group, DriverInput::FlushHistory).await?;
        reader.with(move |recorder| adopt(recorder, group, snapshot)).await?.map_err(failed)?;
    }
    reader.with(|recorder| recorder.store().set_adopted()).await?.map_err(failed)
}

fn adopt(recorder: &Recorder, group: GroupId, snapshot: ShardSnapshot) -> io::Result<()> {
    let origin = snapshot.origins(group);
    let entries =
        snapshot.histories().flat_map(|(key, history)| history.changes().iter().map(move |at| (key, at)));
    let mut entries: Vec<_> = entries.collect();
    entries.sort_unstable_by_key(|(key, entry)| {
        (history::day_of(entry.at.0), key.as_str(), entry.at, entry.position)
    });
    recorder.sync();
    recorder.add_missing(entries.into_iter().map(|(key, entry)| change(key, entry, origin(entry.position).0)))
}
