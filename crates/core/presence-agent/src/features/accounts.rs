//! What the agents of a manager know together about accounts, because the subscriptions of one account are in all groups.
//!
//! The log of a group counts its own subscriptions, and a command carries the count of the other groups. So subscriptions that begin in
//! several groups at the same moment can exceed a quota by those in flight. With one group nothing is counted here.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use placement::GroupId;

use crate::config::Config;
use crate::shard::{Capability, Shard, account_hash};

/// Give a clone to each agent of a manager.
#[derive(Clone, Debug, Default)]
pub struct SharedAccounts(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The live subscriptions, by [`scope`] and the hash of the account.
    subscriptions: Mutex<BTreeMap<(GroupId, u64), i64>>,
    has_met_addresses: AtomicBool,
}

/// The part of one agent in the shared counts.
#[derive(Debug, Default)]
pub(crate) struct AccountCounts {
    is_counted: bool,
}

impl SharedAccounts {
    /// Returns whether an answer of billing had a further address.
    pub(crate) fn has_met_addresses(&self) -> bool {
        self.0.has_met_addresses.load(Ordering::Relaxed)
    }

    pub(crate) fn note_address(&self) {
        self.0.has_met_addresses.store(true, Ordering::Relaxed);
    }

    fn add(&self, scope: GroupId, changes: impl Iterator<Item = (u64, i64)>) {
        let mut counts = self.subscriptions();
        for (account, change) in changes {
            match counts.entry((scope, account)) {
                Entry::Occupied(count) if *count.get() == -change => drop(count.remove()),
                count => *count.or_default() += change,
            }
        }
    }

    fn subscriptions(&self) -> MutexGuard<'_, BTreeMap<(GroupId, u64), i64>> {
        self.0.subscriptions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AccountCounts {
    /// Adds all subscriptions of the shard, unless they are counted or the manager has one group.
    pub fn begin(&mut self, config: &Config, shard: &Shard) {
        if !self.is_counted && config.slots.groups().len() > 1 {
            self.is_counted = true;
            config.accounts.add(scope(config, shard), shard.accounts().map(|account| (account, 1)));
        }
    }

    /// Removes them, before the shard is replaced or split.
    pub fn end(&mut self, config: &Config, shard: &Shard) {
        if std::mem::take(&mut self.is_counted) {
            config.accounts.add(scope(config, shard), shard.accounts().map(|account| (account, -1)));
        }
    }

    /// Call it after each command.
    pub fn follow(&self, config: &Config, shard: &Shard) {
        if self.is_counted && !shard.counted().is_empty() {
            config.accounts.add(scope(config, shard), shard.counted().iter().copied());
        }
    }

    /// Returns the live subscriptions of an account in the other groups.
    pub fn elsewhere(&self, config: &Config, shard: &Shard, account: &str) -> u32 {
        if !self.is_counted || !shard.level().has(Capability::SharedQuotas) {
            return 0;
        }
        let all =
            config.accounts.subscriptions().get(&(scope(config, shard), account_hash(account))).copied();
        let own = shard.subscriptions_of(account).count() as i64;
        u32::try_from(all.unwrap_or(0) - own).unwrap_or(0)
    }
}

/// Returns a name of the groups that share quotas. Level 2 counted in each group, so there these are the parts of one such group.
fn scope(config: &Config, shard: &Shard) -> GroupId {
    match config.settings.quotas_across_groups.unwrap_or(shard.is_strict()) {
        true => GroupId::SYSTEM,
        false => shard.first_ancestor().unwrap_or(config.group),
    }
}
