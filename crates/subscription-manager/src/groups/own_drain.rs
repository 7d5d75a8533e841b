//! Moves the subscriptions of a manager to the others before a planned stop.
//!
//! A takeover runs at full speed, and the lamps of the stopped manager wait for it. A drain moves the same subscriptions at the pace of their
//! receivers, while their owner still notifies them. So a manager with many subscriptions drains itself, as an operator would.

use std::time::Duration;

use cluster::{Group, MemberAction};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::info;

use crate::groups::api_link::{ApiLink, MemberApi};
use crate::groups::splits::counts;

/// A takeover moves this many subscriptions with its first commands, so a drain would only prolong the stop.
const MAX_LEFT: usize = 2_000;
/// The package's service is killed 90 s after its SIGTERM, and the rest of a stop takes some seconds.
const MAX_WAIT: Duration = Duration::from_secs(80);
/// The part of that time for the moves. A snapshot of 100,000 extensions takes 10 to 25 s; without it the next start takes longer.
const MAX_MOVE_WAIT: Duration = Duration::from_secs(60);
const MAX_COUNT_WAIT: Duration = Duration::from_secs(3);
const CHECK_EVERY: Duration = Duration::from_millis(250);

impl ApiLink {
    /// Returns when this manager may stop. A takeover moves the subscriptions that are left. The manager stays drained until its next start.
    pub async fn drain_before_stop(&self) {
        let Ok(api) = self.api() else { return };
        let began = Instant::now();
        // A manager that still reads its log, or hangs, must stop all the same.
        let Some(owned) = self.count_owned().await.filter(|owned| *owned > MAX_LEFT) else { return };
        if let Err(refusal) = api.members.change(&api.name, MemberAction::Drain).await {
            return info!(owned, %refusal, "Stopping without a drain, which is normal if all managers stop");
        }
        info!(
            owned,
            "Moving the subscriptions to the other managers; a second signal stops this one at once"
        );
        let mut left = owned;
        while left > MAX_LEFT && may_lose_subscriptions(api) && began.elapsed() < MAX_MOVE_WAIT {
            sleep(CHECK_EVERY).await;
            left = self.count_owned().await.unwrap_or(left);
        }

        // Without a snapshot, the next start would apply all these moves again.
        info!(moved = owned.saturating_sub(left), left, "Writing a snapshot for the next start");
        let groups = api.demux.groups();
        let _ = timeout_at(began + MAX_WAIT, join_all(groups.iter().map(Group::write_snapshot))).await;
    }

    /// Returns `None` if the drivers do not answer in time.
    async fn count_owned(&self) -> Option<usize> {
        let groups = timeout(MAX_COUNT_WAIT, counts(self)).await.ok()?.ok()?;
        Some(groups.iter().map(|(_, counts)| counts.owned).sum())
    }
}

/// Returns false if an operator has ended the drain, or if the majority is lost, as when all managers are stopped together.
fn may_lose_subscriptions(api: &MemberApi) -> bool {
    let is_drained = api.topology.borrow().withdrawn.contains_key(&api.system.node());
    is_drained && api.demux.serves_all()
}
