//! The limits that change while a manager runs: rates, quotas, and the room in memory and on the disk.

use presence_agent::config::AgentLimits;
use tokio::sync::watch;

use crate::config::{LinkLimits, ManagerConfig, RoomLimits};

/// Queues and tables keep the sizes of [`ManagerConfig`].
#[derive(Clone, Copy, Debug, Default)]
pub struct ManagerLimits {
    pub agent: AgentLimits,
    pub links: LinkLimits,
    pub room: RoomLimits,
}

#[derive(Clone)]
pub struct ManagerReloader(watch::Sender<ManagerLimits>);

impl ManagerReloader {
    pub(crate) fn new(config: &ManagerConfig) -> ManagerReloader {
        let limits = ManagerLimits { agent: config.agent_limits, links: config.limits, room: config.room };
        ManagerReloader(watch::Sender::new(limits))
    }

    pub fn apply(&self, newer: ManagerLimits) {
        self.0.send_replace(newer);
    }

    /// Marks the present limits as changed, because a group may start after a reload.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ManagerLimits> {
        let mut limits = self.0.subscribe();
        limits.mark_changed();
        limits
    }
}
