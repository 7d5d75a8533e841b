//! The limits that change while a manager runs: rates, quotas, and the room in memory and on the disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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
pub struct ManagerReloader {
    limits: watch::Sender<ManagerLimits>,
    is_refused: Arc<AtomicBool>,
}

impl ManagerReloader {
    pub(crate) fn new(config: &ManagerConfig) -> ManagerReloader {
        let limits = ManagerLimits { agent: config.agent_limits, links: config.limits, room: config.room };
        ManagerReloader { limits: watch::Sender::new(limits), is_refused: Arc::default() }
    }

    pub fn apply(&self, newer: ManagerLimits) {
        self.limits.send_replace(newer);
    }

    /// Records whether the process has refused its changed settings, for the verdict.
    pub fn set_refused(&self, is_refused: bool) {
        self.is_refused.store(is_refused, Ordering::Relaxed);
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    /// Marks the present limits as changed, because a group may start after a reload.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ManagerLimits> {
        let mut limits = self.limits.subscribe();
        limits.mark_changed();
        limits
    }
}
