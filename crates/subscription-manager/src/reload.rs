//! The settings that change while a manager runs: its customers, rates, quotas, and the room in memory and on the disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use presence_agent::Tenants;
use presence_agent::config::AgentLimits;
use proto::v1::SettingInForce;
use sip::Secret;
use tokio::sync::watch;

use crate::config::{LinkLimits, ManagerConfig, RoomLimits};

/// Queues and tables keep the sizes of [`ManagerConfig`].
#[derive(Clone, Copy, Debug, Default)]
pub struct ManagerLimits {
    pub agent: AgentLimits,
    pub links: LinkLimits,
    pub room: RoomLimits,
}

/// The domains and the tenants of the settings.
#[derive(Clone, Debug)]
pub struct ManagerCustomers {
    pub domains: Vec<String>,
    pub tenants: Tenants,
}

#[derive(Clone)]
pub struct ManagerReloader {
    limits: watch::Sender<ManagerLimits>,
    customers: watch::Sender<Arc<ManagerCustomers>>,
    is_refused: Arc<AtomicBool>,
    secret: Secret,
    alike: Arc<Mutex<Vec<SettingInForce>>>,
}

impl ManagerReloader {
    pub(crate) fn new(config: &ManagerConfig) -> ManagerReloader {
        let limits = ManagerLimits { agent: config.agent_limits, links: config.limits, room: config.room };
        let customers = ManagerCustomers { domains: config.domains.clone(), tenants: config.tenants.clone() };
        ManagerReloader {
            limits: watch::Sender::new(limits),
            customers: watch::Sender::new(Arc::new(customers)),
            is_refused: Arc::default(),
            secret: config.secret.clone(),
            alike: Arc::default(),
        }
    }

    pub fn apply(&self, limits: ManagerLimits, customers: ManagerCustomers) {
        self.limits.send_replace(limits);
        self.customers.send_replace(Arc::new(customers));
    }

    /// Records whether the process has refused its changed settings, for the verdict.
    pub fn set_refused(&self, is_refused: bool) {
        self.is_refused.store(is_refused, Ordering::Relaxed);
    }

    /// Records the keys and values of the settings that must be alike at all managers, for the verdict. A value may contain a password, so
    /// only a fingerprint is kept. The fingerprint is keyed, because a plain hash would allow guessing that password.
    pub fn set_alike(&self, settings: &[(&str, String)]) {
        let signer = self.secret.derive("settings");
        let secret_id = self.secret.ids()[0];
        let mut alike = self.alike.lock();
        alike.clear();
        for (key, value) in settings {
            let value = sip::hex(&signer.fingerprint(&[key.as_bytes(), value.as_bytes()]));
            alike.push(SettingInForce {
                key: key.to_string(),
                value,
                secret_id,
                ..SettingInForce::default()
            });
        }
    }

    pub(crate) fn alike(&self) -> Vec<SettingInForce> {
        self.alike.lock().clone()
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    pub(crate) fn customers(&self) -> watch::Receiver<Arc<ManagerCustomers>> {
        self.customers.subscribe()
    }

    /// Marks the present limits as changed, because a group may start after a reload.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ManagerLimits> {
        let mut limits = self.limits.subscribe();
        limits.mark_changed();
        limits
    }
}
