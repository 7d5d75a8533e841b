//! Branches of our client transactions. They are unique in the cluster: group (to route the response), counter,
//! node, and incarnation.

use std::sync::Arc;

use sip::digits::push_hex;

use crate::config::AgentConfig;

#[derive(Debug)]
pub(crate) struct Branches {
    /// The last branch. Its beginning stays.
    text: String,
    count_at: usize,
    /// Counts from the start of the agent.
    count: u64,
    behind: String,
}

impl Branches {
    pub fn new(config: &AgentConfig) -> Branches {
        let text = format!("z9hG4bK{}-", config.group);
        Branches {
            count_at: text.len(),
            text,
            count: 0,
            behind: format!("-{:x}-{:x}", config.node.0, config.incarnation),
        }
    }

    pub fn next(&mut self) -> Arc<str> {
        self.count += 1;
        self.text.truncate(self.count_at);
        push_hex(&mut self.text, self.count.into(), 1);
        self.text.push_str(&self.behind);
        self.text.as_str().into()
    }
}
