//! The tenants of the settings (`[[tenants]]`). [`catalogue::Tenancy`] joins them with those of the catalogue, and says who may watch whom.

use std::collections::BTreeSet;

use catalogue::{Configured, Tenancy};
use proto::v1;

/// The tenants in the order of the file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tenants(Vec<Tenant>);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tenant {
    pub name: String,
    /// In lower case.
    pub domains: Vec<String>,
    /// Tenants, or domains without a tenant, whose users may watch this tenant's users. [`Tenants::ALL`] allows
    /// all.
    pub watched_by: BTreeSet<String>,
}

impl Tenants {
    pub const ALL: &str = Tenancy::ALL_WATCHERS;

    pub fn new(tenants: Vec<Tenant>) -> Tenants {
        Tenants(tenants)
    }

    /// Returns the tenancy of the settings alone. `peers`: the names and domains of other presence services.
    pub fn tenancy(&self, domains: Vec<String>, peers: Vec<String>) -> Tenancy {
        let record = |Tenant { name, domains, watched_by }| v1::Tenant {
            name,
            domains,
            watched_by: watched_by.into_iter().collect(),
            ..v1::Tenant::default()
        };
        Tenancy::new(Configured { domains, tenants: self.0.iter().cloned().map(record).collect(), peers })
    }
}
