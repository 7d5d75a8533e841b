//! Releases a cluster that was restored under another secret.

use std::time::Duration;

use placement::topology::TopologyChange;
use placement::{ClusterHold, timeouts};

use crate::control::keeper::{self, ChangeOutcome};
use crate::control::members::Members;

const COMMIT_WAIT: Duration = timeouts::below(Duration::from_secs(3), timeouts::CLUSTER_CALL);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReleased {
    #[error("this cluster is a drill, and a drill is never released")]
    Drill,
    #[error("no majority of the managers committed the release in time")]
    NotCommitted,
}

impl Members {
    /// Lets the cluster have effects outside. Repeating it is harmless.
    pub async fn release_hold(&self) -> Result<(), NotReleased> {
        match self.local.topology().hold() {
            None => return Ok(()),
            Some(ClusterHold::Drill) => return Err(NotReleased::Drill),
            Some(ClusterHold::OtherSecret) => {}
        }
        match keeper::commit(&self.requests, TopologyChange::HoldReleased, COMMIT_WAIT).await {
            ChangeOutcome::Committed(Ok(())) => Ok(()),
            ChangeOutcome::Committed(Err(_)) | ChangeOutcome::Unknown => Err(NotReleased::NotCommitted),
        }
    }
}
