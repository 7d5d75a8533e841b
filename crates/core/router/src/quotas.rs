//! The subscriptions of each account in each group, from the feeds. The subscriptions of one account are in all groups.
//!
//! The router listens to this topic for all agents of its manager, because a copy at each agent would multiply the memory and the work for
//! a SUBSCRIBE. The counts of a group stay until its feed is complete again, so the group counts once at each step of a move.

use std::collections::BTreeMap;

use placement::GroupId;
use presence_agent::exchange::{FeedUpdate, QuotaCounts};

#[derive(Debug, Default)]
pub(crate) struct Quotas(BTreeMap<GroupId, Tally>);

#[derive(Debug, Default)]
struct Tally {
    scope: Option<GroupId>,
    counts: QuotaCounts,
    /// The new group of a split has no feed until it has started. Meanwhile it has the `counts` of its parent from before the split, less
    /// these, which the parent has kept.
    kept_by_parent: Option<QuotaCounts>,
    /// The counts between `Begin` and `Complete`.
    arriving: Option<QuotaCounts>,
}

impl Quotas {
    pub fn follow(&mut self, group: GroupId, update: &FeedUpdate) {
        match *update {
            FeedUpdate::Begin => self.tally(group).arriving = Some(QuotaCounts::default()),
            FeedUpdate::QuotaScope(scope) => self.tally(group).scope = Some(scope),
            FeedUpdate::QuotaPage(ref page) => self.tally(group).newest().set_page(page.clone()),
            FeedUpdate::Quota { account, subscriptions } => {
                self.tally(group).newest().set(account, subscriptions)
            }
            FeedUpdate::Complete { child, .. } => self.complete(group, child),
            _ => {}
        }
    }

    /// Returns the subscriptions of an account in the other groups of a scope.
    pub fn elsewhere(&self, own: GroupId, scope: GroupId, account: u64) -> u32 {
        let others = self.0.iter().filter(|(group, tally)| **group != own && tally.scope == Some(scope));
        others.map(|(_, tally)| tally.get(account)).fold(0, u32::saturating_add)
    }

    fn complete(&mut self, group: GroupId, child: Option<GroupId>) {
        let tally = self.tally(group);
        let Some(arrived) = tally.arriving.take() else { return };
        let before = std::mem::replace(&mut tally.counts, arrived);
        // Inherited counts include those of other groups, so a child of this group cannot derive its own from them.
        let was_inherited = tally.kept_by_parent.take().is_some();
        let Some(child) = child.filter(|_| !was_inherited) else { return };
        let kept_by_parent = Some(tally.counts.clone());
        let inherited = Tally { scope: tally.scope, counts: before, kept_by_parent, arriving: None };
        self.0.entry(child).or_insert(inherited);
    }

    fn tally(&mut self, group: GroupId) -> &mut Tally {
        self.0.entry(group).or_default()
    }
}

impl Tally {
    fn get(&self, account: u64) -> u32 {
        let kept = self.kept_by_parent.as_ref().map_or(0, |kept| kept.get(account));
        self.counts.get(account).saturating_sub(kept)
    }

    fn newest(&mut self) -> &mut QuotaCounts {
        self.arriving.as_mut().unwrap_or(&mut self.counts)
    }
}
