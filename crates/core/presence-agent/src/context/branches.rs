//! Branches of our client transactions. They are unique in the cluster: group (to route the response), counter,
//! node, and incarnation.

use std::sync::Arc;

use sip::digits::push_hex;

use crate::config::AgentConfig;

#[derive(Debug)]
pub(crate) struct Branches {
    before: String,
    /// Counts from the start of the agent.
    count: u64,
    behind: String,
}

impl Branches {
    pub fn new(config: &AgentConfig) -> Branches {
        Branches {
            before: format!("z9hG4bK{}-", config.group),
            count: 0,
            behind: format!("-{:x}-{:x}", config.node.0, config.incarnation),
        }
    }

    pub fn next(&mut self) -> Arc<str> {
        self.count += 1;
        let mut branch = String::with_capacity(self.before.len() + 16 + self.behind.len());
        branch.push_str(&self.before);
        push_hex(&mut branch, self.count.into(), 1);
        branch.push_str(&self.behind);
        branch.into()
    }
}
