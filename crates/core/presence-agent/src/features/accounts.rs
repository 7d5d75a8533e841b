//! What the agents of a manager know together about accounts, because the subscriptions of one account are in all groups.
//!
//! The log of a group counts its own subscriptions, and a command carries the count of the other groups. So subscriptions that begin in
//! several groups at the same moment can exceed a quota by those in flight. With one group nothing is counted here. The counts of
//! groups at other managers arrive with their [`GroupMessage`]s.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use placement::GroupId;
use serde::{Deserialize, Serialize};

use crate::GroupMessage;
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
    /// What each follower at another manager lacks.
    unsent: BTreeMap<GroupId, AccountNews>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AccountNews {
    /// The [`scope`], if the changes replace all earlier ones.
    begins: Option<GroupId>,
    changes: BTreeMap<u64, i64>,
}

/// The part of a group at another manager in the shared counts, until it is dropped.
#[derive(Debug)]
pub struct RemoteAccounts {
    shared: SharedAccounts,
    scope: GroupId,
    counts: BTreeMap<u64, i64>,
    is_counted: bool,
}

impl RemoteAccounts {
    pub fn new(shared: SharedAccounts) -> RemoteAccounts {
        RemoteAccounts { shared, scope: GroupId::SYSTEM, counts: BTreeMap::new(), is_counted: false }
    }

    /// During a move the agent of the group at this manager counts instead.
    pub fn set_counted(&mut self, is_counted: bool) {
        if std::mem::replace(&mut self.is_counted, is_counted) != is_counted {
            let sign = if is_counted { 1 } else { -1 };
            self.shared.add(self.scope, self.counts.iter().map(|(account, count)| (*account, sign * count)));
        }
    }

    pub fn follow(&mut self, message: &GroupMessage) {
        let Some(AccountNews { begins, changes }) = &message.accounts else { return };
        let (is_counted, changes) =
            (self.is_counted, || changes.iter().map(|(account, change)| (*account, *change)));
        if let Some(scope) = begins {
            self.set_counted(false);
            (self.scope, self.counts, self.is_counted) = (*scope, BTreeMap::new(), is_counted);
        }
        add(&mut self.counts, changes());
        if is_counted {
            self.shared.add(self.scope, changes());
        }
    }
}

impl Drop for RemoteAccounts {
    fn drop(&mut self) {
        self.set_counted(false);
    }
}

impl SharedAccounts {
    /// Returns whether an answer of billing had a further address, or another group knows of one.
    pub(crate) fn has_met_addresses(&self) -> bool {
        self.0.has_met_addresses.load(Ordering::Relaxed)
    }

    pub(crate) fn note_address(&self) {
        self.0.has_met_addresses.store(true, Ordering::Relaxed);
    }

    fn add(&self, scope: GroupId, changes: impl Iterator<Item = (u64, i64)>) {
        add(&mut self.subscriptions(), changes.map(|(account, change)| ((scope, account), change)));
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
            config.accounts.add(scope(config, shard), counts(shard, 1));
            for follower in std::mem::take(&mut self.unsent).into_keys() {
                self.introduce(config, shard, follower);
            }
        }
    }

    /// Reports all counts to a follower, and from then on their changes.
    pub fn introduce(&mut self, config: &Config, shard: &Shard, follower: GroupId) {
        let mut news = AccountNews { begins: Some(scope(config, shard)), changes: BTreeMap::new() };
        add(&mut news.changes, counts(shard, 1));
        self.unsent.insert(follower, news);
    }

    pub fn keep_followers(&mut self, listeners: &[GroupId]) {
        self.unsent.retain(|follower, _| listeners.contains(follower));
    }

    /// Returns whether a follower has news.
    pub fn has_news_for(&self, follower: GroupId) -> bool {
        self.unsent.get(&follower).is_some_and(|news| news.begins.is_some() || !news.changes.is_empty())
    }

    pub fn take_news_for(&mut self, follower: GroupId) -> Option<AccountNews> {
        self.unsent.get_mut(&follower).map(std::mem::take)
    }

    /// Removes them, before the shard is replaced or split.
    pub fn end(&mut self, config: &Config, shard: &Shard) {
        if std::mem::take(&mut self.is_counted) {
            config.accounts.add(scope(config, shard), counts(shard, -1));
        }
    }

    /// Call it after each command.
    pub fn follow(&mut self, config: &Config, shard: &Shard) {
        if self.is_counted && !shard.counted().is_empty() {
            config.accounts.add(scope(config, shard), shard.counted().iter().copied());
            self.unsent.values_mut().for_each(|news| add(&mut news.changes, shard.counted().iter().copied()));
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

/// Returns the subscriptions of each account, each counted as `sign`. They are summed here, because other agents wait for the shared counts.
fn counts(shard: &Shard, sign: i64) -> impl Iterator<Item = (u64, i64)> {
    let mut counts = Vec::new();
    for account in shard.accounts() {
        match counts.last_mut() {
            Some((last, count)) if *last == account => *count += sign,
            _ => counts.push((account, sign)),
        }
    }
    counts.into_iter()
}

fn add<K: Ord>(counts: &mut BTreeMap<K, i64>, changes: impl Iterator<Item = (K, i64)>) {
    for (account, change) in changes {
        match counts.entry(account) {
            Entry::Occupied(count) if *count.get() == -change => drop(count.remove()),
            count => *count.or_default() += change,
        }
    }
}

/// Returns a name of the groups that share quotas. Level 2 counted in each group, so there these are the parts of one such group.
fn scope(config: &Config, shard: &Shard) -> GroupId {
    match config.settings.quotas_across_groups.unwrap_or(shard.is_strict()) {
        true => GroupId::SYSTEM,
        false => shard.first_ancestor().unwrap_or(config.group),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_at_another_manager_counts_once_until_its_relay_ends() {
        let shared = SharedAccounts::default();
        let mut remote = RemoteAccounts::new(shared.clone());
        let counts = || Vec::from_iter(shared.subscriptions().values().copied());
        let news = |begins, change| {
            let mut message = GroupMessage::default();
            message.accounts = Some(AccountNews { begins, changes: [(7, change)].into() });
            message
        };

        remote.follow(&news(Some(GroupId::SYSTEM), 3));
        assert_eq!(counts(), [0; 0], "the agent at this manager still counts");
        remote.set_counted(true);
        remote.follow(&news(None, -1));
        assert_eq!(counts(), [2]);
        remote.follow(&news(Some(GroupId::SYSTEM), 5));
        assert_eq!(counts(), [5], "another holder has begun");
        drop(remote);
        assert_eq!(counts(), [0; 0]);
    }
}
