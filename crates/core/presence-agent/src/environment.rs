//! What an agent knows from outside its own log, and what changes while it runs: the catalogue, the topology and the cluster's level.
//! `Shard::apply` reads none of it.

use catalogue::Tenancy;
use placement::{PresentityKey, Slot, SlotTable};

use crate::config::AgentConfig;
use crate::values::proxy_ways::ProxyWays;
use crate::values::tenants::Tenants;

pub(crate) struct Environment {
    pub config: AgentConfig,
    /// The newest catalogue together with the settings.
    pub tenancy: Tenancy,
    /// The groups of the presentities, after all splits.
    pub slots: SlotTable,
    /// The level of the cluster. That of the group follows with the next Boot.
    pub level: u32,
    /// Whether the settings or the catalogue have the entry of a PBX, running or not.
    pub has_pbx: bool,
    /// Which dispatchers reach which trusted proxies.
    pub ways: ProxyWays,
}

impl Environment {
    pub fn new(config: AgentConfig) -> Environment {
        Environment {
            tenancy: tenancy_of(&config),
            slots: config.initial_slots.clone(),
            level: config.level,
            has_pbx: false,
            ways: ProxyWays::default(),
            config,
        }
    }

    /// Joins the catalogue with other domains and tenants of the settings.
    pub fn set_customers(&mut self, domains: &[String], tenants: &Tenants) {
        self.config.domains = domains.to_vec();
        self.config.configured_tenants = tenants.clone();
        let before = std::mem::replace(&mut self.tenancy, tenancy_of(&self.config));
        self.tenancy.set_catalogue(before.catalogue);
    }

    pub fn serves(&self, domain: &str) -> bool {
        // A domain may end with the dot of the DNS root.
        let domain = domain.trim_suffix('.');
        // The lookup comes first, because the settings may have thousands of domains.
        self.tenancy.tenant_of(domain).is_some()
            || self.tenancy.tenant_of(&domain.to_ascii_lowercase()).is_some()
            || self.config.domains.iter().any(|ours| ours.eq_ignore_ascii_case(domain))
    }

    /// Returns whether the state of this presentity is in the group of the agent.
    pub fn holds(&self, key: &PresentityKey) -> bool {
        self.slots.group_of(Slot::of(key)) == self.config.group
    }
}

/// Returns the tenancy of the settings alone.
fn tenancy_of(config: &AgentConfig) -> Tenancy {
    let peers = config.peers.iter().flat_map(|peer| peer.domains.iter().chain([&peer.name]).cloned());
    config.configured_tenants.tenancy(config.domains.clone(), peers.collect())
}
