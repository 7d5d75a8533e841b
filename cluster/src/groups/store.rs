//! The storage of a node: the log's disk and the thread that writes it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use placement::GroupId;

use crate::machine;
use crate::raft::disk::Disk;
use crate::raft::log_files::LogFiles;
use crate::raft::log_writer::{Job, LogWriter};
use crate::raft::removal;
use crate::raft::watermark::{Mark, Watermark};
use crate::start_error::StartError;

pub struct Store {
    pub folder: PathBuf,
    pub snapshots: PathBuf,
    pub disk: Arc<dyn Disk>,
    pub writer: LogWriter,
    /// How far each log must reach at least, as noted by earlier runs.
    pub marks: BTreeMap<GroupId, Mark>,
    /// `None` in the simulation.
    files: Option<(Arc<LogFiles>, std::thread::JoinHandle<()>)>,
}

impl Store {
    /// Blocks.
    pub fn open(data: &Path) -> Result<Store, StartError> {
        let folder = data.join("log");
        let snapshots = data.join("snapshots");
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |error| StartError::Storage { path, error }
        };
        fs::create_dir_all(&snapshots).map_err(failed(&snapshots))?;
        #[cfg(any(test, feature = "mutants"))]
        if let Some(machine) = crate::simulation::Machine::current() {
            let watermark = Watermark::open(data).map_err(failed(data))?;
            let marks = watermark.marks().clone();
            let (disk, writer) = machine.open_log(&folder, watermark);
            return Ok(Store { folder, snapshots, disk, writer, marks, files: None });
        }
        let disk = Arc::new(LogFiles::open(&folder).map_err(failed(&folder))?);
        let watermark = Watermark::open(data).map_err(failed(data))?;
        let marks = watermark.marks().clone();
        let (writer, thread) = LogWriter::start(disk.clone(), watermark).map_err(failed(&folder))?;
        Ok(Store { folder, snapshots, disk: disk.clone(), writer, marks, files: Some((disk, thread)) })
    }

    pub fn is_being_removed(&self, group: GroupId) -> Result<bool, StartError> {
        removal::has_begun(&*self.disk, group)
            .map_err(|error| StartError::Storage { path: self.folder.clone(), error })
    }

    /// Removes the log and the snapshot of a group that does not run.
    pub async fn remove(&mut self, group: GroupId) -> Result<(), StartError> {
        let mark = self.marks.entry(group).or_default();
        let removed = removal::remove(&self.disk, &self.writer, &self.snapshots, group, *mark).await;
        mark.last = None;
        removed.map_err(|error| StartError::Storage { path: self.folder.clone(), error })
    }

    pub async fn close(self) {
        // It fails only if the thread has already ended.
        let _ = self.writer.send(Job::Stop).await;
        let Some((disk, thread)) = self.files else { return };
        let close = move || {
            // A writer that panicked has logged it and has nothing left to write.
            let _ = thread.join();
            disk.close();
        };
        // It fails only by a panic, and the node is stopping.
        let _ = machine::blocking(close).await;
    }
}
