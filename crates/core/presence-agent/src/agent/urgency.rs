//! Decides which managers wait for a command (cluster/DESIGN.md).
//!
//! A phone's next request may reach any manager, which reads bindings, vouches, lists and rules from its own replica. So every command
//! is urgent everywhere, except refreshes and the changes that only cause NOTIFYs.

use placement::{PresentityKey, Urgency};
use presence::document_summary::summarize;
use presence::package;
use presence::status::Status;

use super::Agent;
use crate::context::pending::Waiting;
use crate::requests::intent::Intent;
use crate::requests::publish::PublishRequest;
use crate::server::deferral;
use crate::values::{Ticket, stored_call_rules};

/// More watchers nearly always have all managers as owners, so their records are not read.
const MAX_WATCHERS: usize = 8;
/// Limits the documents that are parsed for one PUBLISH.
const MAX_PUBLICATIONS: usize = 4;

impl Agent {
    pub(super) fn urgency_of(&self, ticket: Ticket) -> Urgency {
        match self.outbox.pending.get(ticket) {
            Some(Waiting::Commit { client, intent }) if deferral::may_wait(&self.shard, client, intent) => {
                Urgency::Deferred
            }
            Some(Waiting::Commit { intent: Intent::Publish(publish), .. }) => {
                let urgency = self.urgency_of_change(&publish.presentity);
                if urgency != Urgency::Everywhere && self.may_change_do_not_disturb(publish) {
                    return Urgency::Everywhere;
                }
                urgency
            }
            Some(Waiting::Commit { intent: Intent::Observe(call), .. }) => {
                self.urgency_of_change(&call.presentity)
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

    /// Returns whether the request may begin or end do not disturb, for which any manager refuses calls even without call rules.
    fn may_change_do_not_disturb(&self, publish: &PublishRequest) -> bool {
        if publish.package.name != package::PRESENCE {
            return false;
        }
        if publish.summary.status == Some(Status::DoNotDisturb) {
            return true;
        }
        let Some(presentity) = self.shard.presentity(&publish.presentity) else { return false };
        // A request without an entity-tag may replace a publication too.
        let stored = presentity.publications.iter().filter(|(_, stored)| stored.event == package::PRESENCE);
        stored.enumerate().any(|(count, (_, stored))| {
            count == MAX_PUBLICATIONS || summarize(&stored.document).status == Some(Status::DoNotDisturb)
        })
    }
}

#[cfg(test)]
mod tests {
    use document_kinds::DocumentKind;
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
            name: DocumentKind::List.name().into(),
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

    #[test]
    fn the_start_and_the_end_of_do_not_disturb_are_urgent_everywhere() {
        let second = start(2, Some(&start(1, None)));
        let mut third = start(3, Some(&second));
        let mut headers = String::new();

        let urgencies = [Status::Away, Status::DoNotDisturb, Status::Available, Status::Away].map(|status| {
            let body =
                String::from_utf8(Status::document(Some(status), "sip:bob@lab.test", None, &[])).unwrap();
            third.urgencies.clear();
            assert_eq!(third.request("PUBLISH sip:bob@lab.test", &headers, &body), 200);
            headers = format!("SIP-If-Match: {}\r\n", third.header("SIP-ETag"));
            third.urgencies[0]
        });

        assert_eq!(urgencies, [Urgency::Local, Urgency::Everywhere, Urgency::Everywhere, Urgency::Local]);
    }

    fn start(node: u64, state: Option<&Manager>) -> Manager {
        Manager::start(AgentConfig { node: NodeId(node), ..config(true) }, state)
    }
}
