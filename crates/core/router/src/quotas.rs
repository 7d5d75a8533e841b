//! The subscriptions of each account in each group, from the feeds. The subscriptions of one account are in all groups.
//!
//! The router listens to this topic for all agents of its manager, because a copy at each agent would multiply the memory and the work for
//! a SUBSCRIBE. The counts of a group stay until its feed is complete again, so the group counts once at each step of a move.

use std::collections::BTreeMap;

use placement::GroupId;
use presence_agent::exchange::FeedUpdate;

#[derive(Debug, Default)]
pub(crate) struct Quotas(BTreeMap<GroupId, Tally>);

#[derive(Debug, Default)]
struct Tally {
    scope: Option<GroupId>,
    counts: Counts,
    /// The counts between `Begin` and `Complete`.
    arriving: Option<Counts>,
}

/// By the hash of the account; without zeros.
type Counts = BTreeMap<u64, u32>;

impl Quotas {
    pub fn follow(&mut self, group: GroupId, update: &FeedUpdate) {
        match *update {
            FeedUpdate::Begin => self.tally(group).arriving = Some(Counts::new()),
            FeedUpdate::QuotaScope(scope) => self.tally(group).scope = Some(scope),
            FeedUpdate::Quota { account, subscriptions } => {
                let tally = self.tally(group);
                let counts = tally.arriving.as_mut().unwrap_or(&mut tally.counts);
                if subscriptions == 0 {
                    counts.remove(&account);
                } else {
                    counts.insert(account, subscriptions);
                }
            }
            FeedUpdate::Complete { child, .. } => self.complete(group, child),
            _ => {}
        }
    }

    /// Returns the subscriptions of an account in the other groups of a scope.
    pub fn elsewhere(&self, own: GroupId, scope: GroupId, account: u64) -> u32 {
        let others = self.0.iter().filter(|(group, tally)| **group != own && tally.scope == Some(scope));
        others.filter_map(|(_, tally)| tally.counts.get(&account).copied()).fold(0, u32::saturating_add)
    }

    fn complete(&mut self, group: GroupId, child: Option<GroupId>) {
        let tally = self.tally(group);
        let Some(arrived) = tally.arriving.take() else { return };
        let mut lost = std::mem::replace(&mut tally.counts, arrived);
        // The new group of a split has no feed until it has started. Meanwhile it counts with what its parent has lost.
        let Some(child) = child else { return };
        lost.retain(|account, count| {
            *count = count.saturating_sub(tally.counts.get(account).copied().unwrap_or(0));
            *count > 0
        });
        let inherited = Tally { scope: tally.scope, counts: lost, arriving: None };
        self.0.entry(child).or_insert(inherited);
    }

    fn tally(&mut self, group: GroupId) -> &mut Tally {
        self.0.entry(group).or_default()
    }
}
