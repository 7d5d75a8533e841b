//! Explains to an operator why a watcher sees of a presentity what it sees.

use placement::PresentityKey;
use presence::package::Package;
use presence::policy::Handling;

use crate::agent::{Agent, Now};
use crate::api::{ExplainedSubscription, Explanation};
use crate::notifier::rules;
use crate::shard::{Subscription, SubscriptionId};

impl Agent {
    /// Billing is not asked: its decision shows in the state of the subscriptions.
    pub fn explain(
        &mut self,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        package: &'static Package,
        now: Now,
    ) -> Explanation {
        let permit = self.rules.permit(&self.shard, watcher.as_str(), presentity.as_str(), now.log);
        let is_of_tenant = self.may_watch(watcher.as_str(), presentity.domain());
        let (decided_by, handling) = match &permit {
            _ if watcher == presentity => ("self", Handling::Allow),
            _ if !is_of_tenant => ("tenant", Handling::Block),
            Some(permit) if permit.is_default => ("default-rule", permit.handling),
            Some(permit) => ("rule", permit.handling),
            None => ("no-rule", Handling::Allow),
        };
        let sight = if is_of_tenant { rules::sight(permit.as_ref()) } else { rules::Sight::Nothing };
        let held = self.shard.presentity(presentity);
        let shown =
            self.documents.shown_to(watcher.as_str(), presentity.as_str(), package, held, sight, now.log);
        let subscriptions = self.shard.subscriptions_of(watcher.as_str());
        let subscriptions = subscriptions.filter_map(|id| Some((id, self.shard.subscription(id)?)));
        let is_about = |held: &Subscription| {
            held.dialog.event() == package.name
                && (held.presentity() == *presentity
                    || self.shard.entries_of(&held.dialog).contains(presentity))
        };
        let subscriptions = subscriptions.filter(|(_, held)| is_about(held));
        Explanation {
            decided_by,
            handling: handling.as_str(),
            document: shown.document.clone(),
            status: shown.status,
            position: held.map(|held| held.position_of(package.name)).unwrap_or_default(),
            subscriptions: subscriptions.map(|(id, held)| self.explained(id, held, now)).collect(),
            rules: permit.map_or_else(Vec::new, |permit| permit.rules),
        }
    }

    fn explained(&self, id: SubscriptionId, held: &Subscription, now: Now) -> ExplainedSubscription {
        ExplainedSubscription {
            state: if held.is_pending() { "pending" } else { "active" },
            owner: held.owner,
            seconds_left: held.expires_at.seconds_after(now.log),
            call_id: held.dialog.call_id().to_owned(),
            last_notify: self.deliveries.last_notify(id).unwrap_or_default(),
            is_list: !held.dialog.entries().is_empty(),
        }
    }
}
