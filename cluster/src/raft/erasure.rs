//! Removes deleted data from the files of a group: from its snapshot, its log, and the segments that still have purged entries.
//!
//! The consumer names the entry that deleted the data. No file records this request: after a start the consumer finds the deletion
//! in the snapshot or the log and repeats it, and the steps that are complete cost nothing.

use std::io;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use super::group::{Erasure, RaftGroup};

/// An erasure waits this long for further deletions, and for followers that still need the entries.
const GATHER: Duration = Duration::from_secs(2);
/// The least time between two snapshots for erasures. With one repeat an erasure takes less than ten minutes.
const PAUSE: Duration = Duration::from_secs(240);
/// The time for the purge, which a leader postpones while it sends the entries.
const PURGE_WAIT: Duration = Duration::from_secs(30);
/// The pause after each segment, in which the writer thread appends.
const STEP: Duration = Duration::from_millis(20);

impl RaftGroup {
    pub fn erase(&self, upto: u64) {
        self.0.erasure.send_if_modified(|erasure| {
            let is_more = erasure.wanted < upto;
            erasure.wanted = erasure.wanted.max(upto);
            is_more
        });
    }

    pub fn hurry_erasure(&self) {
        self.0.erasure.send_modify(|erasure| erasure.is_urgent = true);
    }

    pub fn is_erased(&self) -> bool {
        !self.0.erasure.borrow().is_due()
    }

    /// Performs the erasures for as long as the group runs.
    pub(super) async fn run_erasures(self) {
        let erasure = &self.0.erasure;
        loop {
            until(erasure, Erasure::is_due).await;
            pause(erasure, GATHER).await;
            let upto = erasure.borrow().wanted;
            let needs_snapshot = self.0.log.purged().is_none_or(|purged| purged.index < upto);
            let erased = self.erase_files(upto, needs_snapshot).await;
            match &erased {
                Ok(()) => erasure.send_modify(|erasure| erasure.done = upto),
                Err(error) => {
                    warn!(group = %self.id(), %error, "Deleted data is still in the log; the removal is repeated");
                    sleep(GATHER).await;
                }
            }
            if needs_snapshot || erased.is_err() {
                pause(erasure, PAUSE).await;
            }
        }
    }

    async fn erase_files(&self, upto: u64, needs_snapshot: bool) -> io::Result<()> {
        let raft = &self.0.raft;
        if needs_snapshot {
            // Also if the snapshot is new enough: its end makes openraft repeat a purge that it postponed as the leader.
            self.snapshot_upto(upto).await.map_err(io::Error::other)?;
            raft.trigger().purge_log(upto).await.map_err(io::Error::other)?;
            let wait = raft.wait(Some(PURGE_WAIT));
            let purged = wait.metrics(|now| now.purged.is_some_and(|id| id.index >= upto), "purge");
            purged.await.map_err(|_| io::Error::other("the log was not purged in time"))?;
        }
        while !self.0.log.erase_step(upto).await? {
            sleep(STEP).await;
        }
        Ok(())
    }
}

impl Erasure {
    fn is_due(&self) -> bool {
        self.done < self.wanted
    }
}

/// Waits for this time, or until the node stops.
async fn pause(erasure: &watch::Sender<Erasure>, time: Duration) {
    let _ = tokio::time::timeout(time, until(erasure, |erasure| erasure.is_urgent)).await;
}

async fn until(erasure: &watch::Sender<Erasure>, holds: impl FnMut(&Erasure) -> bool) {
    // The sender exists, so there is no error.
    let _ = erasure.subscribe().wait_for(holds).await;
}
