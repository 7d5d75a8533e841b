//! The domains on whose calls the call rules act: a dispatcher relays to their PBX, or their PBX has asked for a decision.
//!
//! It only decides about a warning, so it is not replicated. Each manager knows what it has seen since its start, and the API server
//! asks all managers.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

/// Clones share their state.
#[derive(Clone, Default)]
pub struct RuledDomains(Arc<Mutex<BTreeSet<String>>>);

const ALL: &str = "*";
/// Above: further domains keep their warning.
const MAX_DOMAINS: usize = 100_000;

impl RuledDomains {
    pub fn add(&self, domain: &str) {
        let mut domains = self.0.lock();
        if domains.len() < MAX_DOMAINS && !domains.contains(domain) {
            domains.insert(domain.to_owned());
        }
    }

    pub fn has(&self, domain: &str) -> bool {
        let domains = self.0.lock();
        domains.contains(domain) || domains.contains(ALL)
    }
}
