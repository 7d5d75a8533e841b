//! The domains on whose calls the call rules act: a dispatcher relays to their PBX, or their PBX has asked for a decision.
//!
//! It only decides about a warning and a mark on tiles, so it is not replicated. Each manager knows what it has seen since its start. For
//! the warning the API server asks all managers.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// How the PBX of a domain is placed beside the dispatchers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PbxRelation {
    /// The dispatchers relay calls to it.
    Upstream,
    /// Phones call it directly.
    Beside,
}

/// Clones share their state.
#[derive(Clone, Default)]
pub struct RuledDomains {
    /// Their PBX has asked for a decision.
    pub asking: NotedDomains,
    /// A dispatcher has an upstream for them in its settings.
    pub relayed: NotedDomains,
}

#[derive(Clone, Default)]
pub struct NotedDomains(Arc<Mutex<BTreeSet<String>>>);

const ALL: &str = "*";
/// Above: further domains keep their warning.
const MAX_DOMAINS: usize = 100_000;

impl RuledDomains {
    /// Returns whether a PBX handles the calls of a user without the call rules.
    pub fn are_bypassed(&self, domain: &str, pbx: Option<PbxRelation>, has_phone: bool) -> bool {
        !self.asking.has(domain) && self.is_called_directly(domain, pbx, has_phone)
    }

    /// Returns whether the calls of a user pass no dispatcher. An upstream sends a call through a dispatcher only to a phone that has
    /// registered through a dispatcher.
    pub fn is_called_directly(&self, domain: &str, pbx: Option<PbxRelation>, has_phone: bool) -> bool {
        let is_relayed = pbx == Some(PbxRelation::Upstream) || self.relayed.has(domain);
        if is_relayed { !has_phone } else { pbx.is_some() }
    }
}

impl NotedDomains {
    pub fn add(&self, domain: &str) {
        let mut domains = self.0.lock();
        if domains.len() < MAX_DOMAINS && !domains.contains(domain) {
            domains.insert(domain.to_owned());
        }
    }

    fn has(&self, domain: &str) -> bool {
        let domains = self.0.lock();
        domains.contains(domain) || domains.contains(ALL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behind_an_upstream_the_rules_need_a_registered_phone_until_the_pbx_asks() {
        let ruled = RuledDomains::default();
        assert!(!ruled.are_bypassed("lab.test", None, false));

        ruled.relayed.add(ALL);
        assert!(ruled.are_bypassed("lab.test", None, false));
        assert!(!ruled.are_bypassed("lab.test", None, true));

        ruled.asking.add("lab.test");
        assert!(!ruled.are_bypassed("lab.test", None, false));
    }
}
