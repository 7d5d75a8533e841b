//! Starts a group: configures openraft, and spawns the tasks that run beside it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::SnapshotPolicy;
use placement::GroupId;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::append_size::APPEND_RECORDS;
use super::applier::{Applier, Progress};
use super::elections::Elections;
use super::group::RaftGroup;
use super::network::Network;
use super::{LogId, Raft};
use crate::clocks::millis;
use crate::config::NodeLimits;
use crate::leadership::timings::RaftTimings;
use crate::snapshots::Snapshots;

/// Time limit for sending, checking and installing a snapshot, in milliseconds.
const SNAPSHOT_WAIT: u64 = 10 * 60 * 1000;
/// openraft derives the time-out of appends and its tick from its heartbeat interval. Neither is needed: `GroupLink` has shorter time-outs, and
/// the tick only deposes a leader that has removed itself, which no leader does.
const UNUSED_INTERVAL: Duration = Duration::from_secs(60);

impl RaftGroup {
    /// Recovers the log and starts to answer other nodes.
    pub async fn start(
        network: Network,
        applier: Applier,
        snapshots: Arc<Snapshots>,
        timings: &RaftTimings,
        limits: &NodeLimits,
        tasks: &mut JoinSet<()>,
    ) -> Result<RaftGroup, String> {
        let config = Arc::new(config(network.group, timings)?);
        let node = network.header.node;
        let raft = Raft::new(node.0, config, network.clone(), network.log.clone(), applier).await;
        let raft = raft.map_err(|error| error.to_string())?;

        let snapshot_begun = network.progress.snapshot_begun.subscribe();
        tasks.spawn(purge_after_snapshots(raft.clone(), snapshot_begun, limits.log_kept).boxed());
        tasks.spawn(snapshot_when_due(raft.clone(), network.progress.clone()).boxed());

        let group = RaftGroup::new(raft, network.clone(), snapshots);
        let elections = Elections::new(group.clone(), network, group.0.elections.clone(), timings);
        tasks.spawn(elections.run().boxed());
        tasks.spawn(group.clone().run_erasures().boxed());
        tasks.spawn(group.clone().end_terms_after_reversions().boxed());
        Ok(group)
    }
}

pub(super) fn config(group: GroupId, timings: &RaftTimings) -> Result<openraft::Config, String> {
    let config = openraft::Config {
        cluster_name: format!("group-{group}"),
        heartbeat_interval: millis(timings.heartbeat),
        // `elections` and `heartbeats` do this instead.
        enable_elect: false,
        enable_heartbeat: false,
        // Without openraft's own elections, two effects are left. For the larger time after a leader's last append a
        // voter refuses every candidate, which leases rely on. The smaller one is the time-out of a vote request, which
        // `executor` extends.
        election_timeout_min: millis(timings.lease()).saturating_sub(1),
        election_timeout_max: millis(timings.lease()),
        install_snapshot_timeout: SNAPSHOT_WAIT,
        max_payload_entries: APPEND_RECORDS as u64,
        // `applier` decides.
        snapshot_policy: SnapshotPolicy::Never,
        // See `purge_after_snapshots`.
        max_in_snapshot_log_to_keep: u64::MAX,
        ..openraft::Config::default()
    };
    let config = config.validate().map_err(|error| error.to_string())?;
    // `validate` refuses an interval above the lease.
    Ok(openraft::Config { heartbeat_interval: millis(UNUSED_INTERVAL), ..config })
}

async fn snapshot_when_due(raft: Raft, progress: Arc<Progress>) {
    loop {
        progress.snapshot_due.notified().await;
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}

/// Purges the log up to `kept` entries before each new snapshot. openraft's own policy would take back the further purge of an erasure while
/// a leader postpones it.
async fn purge_after_snapshots(raft: Raft, mut begun: watch::Receiver<Option<LogId>>, kept: u64) {
    while begun.changed().await.is_ok() {
        let last = *begun.borrow_and_update();
        let is_written = raft.data_metrics().wait_for(|now| now.snapshot >= last).await.is_ok();
        if let Some(upto) = last.filter(|_| is_written).and_then(|last| last.index.checked_sub(kept)) {
            // It fails only if openraft has ended.
            let _ = raft.trigger().purge_log(upto).await;
        }
    }
}
