//! The topic of quotas: how many subscriptions each account has in this group, because the subscriptions of one account are in all groups.
//!
//! The log of a group counts its own subscriptions, and a command carries the count of the other groups. So subscriptions that begin in
//! several groups at the same moment can exceed a quota by those in flight. Without a listener nothing is counted here.

use placement::GroupId;

use crate::config::AgentConfig;
use crate::context::Outbox;
use crate::exchange::{FeedUpdate, QuotaCounts};
use crate::shard::{FoundingSwitch, Shard};

/// What the listeners have got.
#[derive(Debug, Default)]
pub(crate) struct AccountCounts {
    /// `None` until the feed has begun.
    scope: Option<GroupId>,
    counts: QuotaCounts,
}

impl AccountCounts {
    /// Returns the whole topic. The first call counts all subscriptions of the shard.
    pub fn begin(&mut self, config: &AgentConfig, shard: &Shard) -> impl Iterator<Item = FeedUpdate> {
        if self.scope.replace(scope(config, shard)).is_none() {
            self.counts = QuotaCounts::of_sorted(shard.accounts());
        }
        let quotas = self.counts.pages().map(FeedUpdate::QuotaPage);
        self.scope.map(FeedUpdate::QuotaScope).into_iter().chain(quotas)
    }

    /// Publishes what the last command has changed.
    pub fn follow(&mut self, config: &AgentConfig, shard: &Shard, outbox: &mut Outbox) {
        if self.scope.is_none() || shard.counted().is_empty() {
            return;
        }
        let scope = scope(config, shard);
        if self.scope.replace(scope) != Some(scope) {
            outbox.publish(|| FeedUpdate::QuotaScope(scope));
        }
        for &(account, change) in shard.counted() {
            let before = self.counts.get(account);
            let subscriptions = u32::try_from(i64::from(before) + change).unwrap_or(0);
            self.counts.set(account, subscriptions);
            outbox.publish(|| FeedUpdate::Quota { account, subscriptions });
        }
    }
}

/// Returns a name of the groups that share quotas. Level 2 counted in each group, so there these are the parts of one such group.
pub(crate) fn scope(config: &AgentConfig, shard: &Shard) -> GroupId {
    if config.settings.is_on(FoundingSwitch::QuotasAcrossGroups, shard) {
        GroupId::SYSTEM
    } else {
        shard.first_ancestor().unwrap_or(config.group)
    }
}
