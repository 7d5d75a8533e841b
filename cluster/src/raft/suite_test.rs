//! openraft's own storage tests for the log, on files and in memory, and for the state machine.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use openraft::testing::{StoreBuilder, Suite};
use placement::{GroupId, NodeId};
use tempfile::TempDir;

use super::applier::{Applier, SplitLink};
use super::crash_test::crash_disk::{CrashDisk, Fault};
use super::disk::Disk;
use super::group_log::GroupLog;
use super::log_files::LogFiles;
use super::log_writer::LogWriter;
use super::watermark::{Mark, Watermark};
use super::{StorageError, TypeConfig};
use crate::clocks::SharedClock;
use crate::config::NodeLimits;
use crate::events::{self, GroupEvent};
use crate::propose::Proposals;
use crate::snapshots::Snapshots;

const GROUP: GroupId = GroupId(1);

#[test]
fn openrafts_storage_suite_passes_on_every_disk() {
    let on_files = LogBuilder(Box::new(|folder| Arc::new(LogFiles::open(&folder.join("log")).unwrap())));
    let in_memory = LogBuilder(Box::new(|_| CrashDisk::new(Fault::None)));

    // The suite sleeps for seconds, so both run at once.
    std::thread::scope(|scope| {
        for builder in [on_files, in_memory] {
            scope.spawn(move || Suite::test_all(builder).unwrap());
        }
    });
}

type OpenDisk = dyn Fn(&Path) -> Arc<dyn Disk> + Send + Sync;

pub struct LogBuilder(Box<OpenDisk>);

impl LogBuilder {
    /// Opens all logs on this disk.
    pub fn over(disk: Arc<dyn Disk>) -> LogBuilder {
        LogBuilder(Box::new(move |_| disk.clone()))
    }
}

/// Removes the folder and ends the writer thread when it is dropped.
pub struct Guard {
    _folder: TempDir,
}

impl StoreBuilder<TypeConfig, GroupLog, Applier, Guard> for LogBuilder {
    async fn build(&self) -> Result<(Guard, GroupLog, Applier), StorageError> {
        let folder = tempfile::tempdir().unwrap();
        let disk = (self.0)(folder.path());
        let (writer, _thread) =
            LogWriter::start(disk.clone(), Watermark::open(folder.path()).unwrap()).unwrap();
        let clock = SharedClock::default();
        let log = GroupLog::open(GROUP, disk, writer, clock.clone(), Mark::default()).unwrap();

        let limits = NodeLimits::default();
        let proposals = Arc::new(Proposals::new(GROUP, NodeId(0), 1, &limits));
        let (snapshots, chunks) = Snapshots::open(folder.path(), GROUP).unwrap();
        let (sender, mut events) = events::channel(limits.events);
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                if let GroupEvent::Capture(reply) = event {
                    reply.send(Box::new(std::iter::once(Bytes::from_static(b"state"))));
                }
            }
        });
        let applier =
            Applier::new(proposals, Arc::new(snapshots), chunks, clock, sender, SplitLink::unused(), &limits);
        Ok((Guard { _folder: folder }, log, applier.await.unwrap()))
    }
}
