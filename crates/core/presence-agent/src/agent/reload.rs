//! The limits that change while the agent runs.

use super::Agent;
use crate::config::AgentLimits;

impl Agent {
    /// Takes the rates and quotas of `newer` for later requests. The sizes of tables stay as they were at the start.
    pub fn set_limits(&mut self, newer: &AgentLimits, max_people: usize) {
        let config = &mut self.env.config;
        self.senders.set_rates(&config.limits, newer);
        config.max_people = max_people;
        config.limits = AgentLimits {
            document: newer.document,
            list_entries: newer.list_entries,
            subscriptions_per_account: newer.subscriptions_per_account,
            subscriptions_per_source: newer.subscriptions_per_source,
            requests_per_account: newer.requests_per_account,
            wrong_passwords: newer.wrong_passwords,
            ..config.limits
        };
    }
}
