//! What an agent knows from outside its own log, and what changes while it runs: the catalogue, the topology and the cluster's level.
//! `Shard::apply` reads none of it.

use catalogue::Tenancy;
use placement::{PresentityKey, Slot, SlotTable};

use crate::config::AgentConfig;
use crate::values::tenants::Tenants;

pub(crate) struct Environment {
    pub config: AgentConfig,
    /// The newest catalogue together with the settings.
    pub tenancy: Tenancy,
    /// Which users may watch which across domains, by the settings and the catalogue.
    pub tenants: Tenants,
    /// The groups of the presentities, after all splits.
    pub slots: SlotTable,
    /// The level of the cluster. That of the group follows with the next Boot.
    pub level: u32,
    /// Whether the settings or the catalogue have the entry of a PBX, running or not.
    pub has_pbx: bool,
}

impl Environment {
    pub fn new(config: AgentConfig) -> Environment {
        let tenants = config.configured_tenants.clone();
        let peers = config.peers.iter().flat_map(|peer| peer.domains.iter().chain([&peer.name]).cloned());
        let tenancy = Tenancy::new(tenants.configured(config.domains.clone(), peers.collect()));
        Environment {
            tenancy,
            tenants,
            slots: config.initial_slots.clone(),
            level: config.level,
            has_pbx: false,
            config,
        }
    }

    pub fn serves(&self, domain: &str) -> bool {
        // A domain may end with the dot of the DNS root.
        let domain = domain.strip_suffix('.').unwrap_or(domain);
        self.config.domains.iter().any(|ours| ours.eq_ignore_ascii_case(domain))
            || self.tenancy.tenant_of(&domain.to_ascii_lowercase()).is_some()
    }

    /// Returns whether the state of this presentity is in the group of the agent.
    pub fn holds(&self, key: &PresentityKey) -> bool {
        self.slots.group_of(Slot::of(key)) == self.config.group
    }
}
