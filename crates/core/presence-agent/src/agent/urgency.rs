//! Decides which managers wait for a command (decision 33).
//!
//! A phone's next request may reach any manager, which reads bindings, vouches, lists and rules from its own replica. So every command
//! is urgent everywhere, except refreshes and the changes that only cause NOTIFYs.

use placement::{PresentityKey, Urgency};

use super::Agent;
use crate::context::pending::Waiting;
use crate::requests::intent::Intent;
use crate::server::deferral;
use crate::values::{Ticket, stored_call_rules};

/// More watchers nearly always have all managers as owners, so their records are not read.
const MAX_WATCHERS: usize = 8;

impl Agent {
    pub(super) fn urgency_of(&self, ticket: Ticket) -> Urgency {
        match self.outbox.pending.get(ticket) {
            Some(Waiting::Commit { client, intent }) if deferral::may_wait(&self.shard, client, intent) => {
                Urgency::Deferred
            }
            Some(Waiting::Commit { intent: intent @ (Intent::Publish(_) | Intent::Observe(_)), .. }) => {
                self.urgency_of_change(intent.presentity())
            }
            Some(Waiting::Delivered) => Urgency::Deferred,
            _ => Urgency::Everywhere,
        }
    }

    /// Returns the urgency for the owners of the watchers. `key` is a main address, under which the watchers of aliases are stored too.
    fn urgency_of_change(&self, key: &PresentityKey) -> Urgency {
        // With fewer than three managers a majority needs all of them.
        if self.shard.nodes().nth(2).is_none() {
            return Urgency::Everywhere;
        }
        let presentity = self.shard.presentity(key);
        let has_many_watchers = presentity.is_some_and(|state| state.watchers.len() > MAX_WATCHERS);
        // Any manager may apply the call rules to the new status.
        if has_many_watchers || stored_call_rules::exist(presentity) {
            return Urgency::Everywhere;
        }
        let ids = presentity.into_iter().flat_map(|state| &state.watchers);
        let plain = ids.filter_map(|id| Some(self.shard.subscription(*id)?.owner));
        let mut urgency = Urgency::Local;
        for (count, owner) in plain.chain(self.notifier.list_owners(key)).enumerate() {
            if count == MAX_WATCHERS {
                return Urgency::Everywhere;
            }
            urgency = urgency.join(Urgency::at(owner, self.env.config.node));
        }
        urgency
    }
}

#[cfg(test)]
mod tests {
    use facts::Fact;
    use placement::NodeId;
    use proto::v1;
    use proto::v1::command::Kind;

    use super::*;
    use crate::agent::testing::{Manager, config};
    use crate::config::AgentConfig;

    #[test]
    fn a_change_is_urgent_at_the_owners_of_plain_subscriptions_and_of_lists() {
        let mut first = start(1, None);
        for user in ["alice", "carol"] {
            assert_eq!(first.request(&format!("SUBSCRIBE sip:{user}@lab.test"), "", ""), 200);
        }
        let mut second = start(2, Some(&first));
        second.apply(Kind::SetDocument(v1::SetDocument {
            presentity: "keys@lab.test".into(),
            name: Fact::List.name().into(),
            document: "carol@lab.test".into(),
            ..v1::SetDocument::default()
        }));
        assert_eq!(second.request("SUBSCRIBE sip:keys@lab.test", "Supported: eventlist\r\n", ""), 200);

        let third = start(3, Some(&second));

        let urgency = |user| third.agent.urgency_of_change(&PresentityKey::restored(user));
        assert_eq!(urgency("dave@lab.test"), Urgency::Local);
        assert_eq!(urgency("alice@lab.test"), Urgency::LocalAnd(NodeId(1)));
        assert_eq!(urgency("carol@lab.test"), Urgency::Everywhere);
    }

    fn start(node: u64, state: Option<&Manager>) -> Manager {
        Manager::start(AgentConfig { node: NodeId(node), ..config(true) }, state)
    }
}
