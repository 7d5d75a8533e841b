//! The number of people in each domain, for the limits and the usage of tenants.

use std::sync::Arc;

use proto::v1::{PeopleLimit, Person};

use super::{Catalogue, CatalogueRefusal, SharedMap};
use crate::domain_of;

#[derive(Clone, Debug, Default)]
pub(super) struct PeopleCounts {
    shown: SharedMap<Arc<str>, usize>,
    hidden: SharedMap<Arc<str>, usize>,
}

impl PeopleCounts {
    /// `step` is 1 for a record that is inserted, and -1 for a record that is removed.
    pub fn count(&mut self, person: &Person, step: isize) {
        if person.erasure > 0 {
            return;
        }
        let domain = Arc::<str>::from(domain_of(&person.address));
        let counts = if person.is_missing { &mut self.hidden } else { &mut self.shown };
        match counts.get(&domain).copied().unwrap_or(0).saturating_add_signed(step) {
            0 => counts.remove_cow(&domain),
            count => counts.insert_cow(domain, count),
        };
    }
}

impl Catalogue {
    /// Returns the number of people in these domains who are neither hidden nor being erased.
    pub fn people_in(&self, domains: &[String]) -> usize {
        domains.iter().filter_map(|domain| self.counts.shown.get(domain.as_str())).sum()
    }

    pub(crate) fn hidden_in(&self, domains: &[String]) -> usize {
        domains.iter().filter_map(|domain| self.counts.hidden.get(domain.as_str())).sum()
    }

    /// A tenant above a lowered limit can still change its people.
    pub(super) fn check_limit(
        &self,
        before: &Catalogue,
        limit: &PeopleLimit,
    ) -> Result<(), CatalogueRefusal> {
        let allowed = before.people_in(&limit.domains).max(limit.max as usize);
        if self.people_in(&limit.domains) > allowed {
            return Err(CatalogueRefusal::TenantFull(limit.max));
        }
        Ok(())
    }
}

pub(crate) fn is_counted(person: &Person) -> bool {
    person.erasure == 0 && !person.is_missing
}
