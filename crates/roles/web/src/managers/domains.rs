//! The served domains: those of the settings, then those of the tenants that were added at run time.
//!
//! The managers decide whether a domain is served. This role needs the list only for names without a domain, and for examples.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use proto::{op, v1};
use tokio::time::sleep;

use crate::managers::Managers;

/// The pause before the domains are requested again after a broken stream.
const RETRY: Duration = Duration::from_secs(1);

pub struct ServedDomains {
    configured: Vec<String>,
    all: RwLock<Arc<[String]>>,
}

impl ServedDomains {
    pub fn new(configured: Vec<String>) -> ServedDomains {
        ServedDomains { all: RwLock::new(configured.clone().into()), configured }
    }

    pub fn all(&self) -> Arc<[String]> {
        self.all.read().clone()
    }

    /// Keeps the list current. Never returns.
    pub async fn follow(&self, managers: &Managers) {
        loop {
            if managers.supports::<op::FollowDomains>()
                && managers.any_serving()
                && let Ok(mut changes) =
                    managers.read::<op::FollowDomains>(v1::FollowDomainsRequest::default()).await
            {
                while let Ok(Some(added)) = changes.message().await {
                    let added = added.domains.into_iter().filter(|domain| !self.configured.contains(domain));
                    *self.all.write() = self.configured.iter().cloned().chain(added).collect();
                }
            }
            sleep(RETRY).await;
        }
    }
}
