//! What the agents of a manager know together about accounts, because the subscriptions of one account are in all groups.
//!
//! The log of a group counts its own subscriptions, and a command carries the count of the other groups. So subscriptions that begin in
//! several groups at the same moment can exceed a quota by those in flight. With one group nothing is counted here. The counts of
//! groups at other managers arrive with their [`GroupMessage`]s.
//!
//! During a move both an agent and a relay may count a group, or neither; and the new group of a split has no source until it has started. So
//! the counts are kept for each group and [`Source`], and the last ones of a group stay until it has others.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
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
    groups: Mutex<BTreeMap<GroupId, Tallies>>,
    next_source: AtomicU64,
    has_met_addresses: AtomicBool,
}

/// The last one is valid.
type Tallies = BTreeMap<Source, Tally>;
/// Live subscriptions, or changes of them, by the hash of the account.
type Counts = BTreeMap<u64, i64>;

/// An agent beside a relay is catching up, or is leaving its group. The numbers tell a successor from a source that has not ended yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Inherited,
    Agent(u64),
    Relay(u64),
}

#[derive(Debug)]
struct Tally {
    /// See [`scope`].
    scope: GroupId,
    counts: Counts,
}

/// Writes the tally of one source, until it is dropped.
#[derive(Debug)]
struct Counter {
    shared: SharedAccounts,
    group: GroupId,
    source: Source,
}

/// The part of one agent in the shared counts.
#[derive(Debug, Default)]
pub(crate) struct AccountCounts {
    counter: Option<Counter>,
    /// What each follower at another manager lacks.
    unsent: BTreeMap<GroupId, AccountNews>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AccountNews {
    /// The [`scope`], if the changes replace all earlier ones.
    begins: Option<GroupId>,
    /// The new group that has what they lack of the earlier ones.
    child: Option<GroupId>,
    changes: Counts,
}

/// The part of a group at another manager in the shared counts.
#[derive(Debug)]
pub struct RemoteAccounts {
    counter: Counter,
    scope: GroupId,
}

impl RemoteAccounts {
    pub fn new(shared: &SharedAccounts, group: GroupId) -> RemoteAccounts {
        RemoteAccounts { counter: shared.counter(group, Source::Relay), scope: GroupId::SYSTEM }
    }

    pub fn follow(&mut self, message: &GroupMessage) {
        let Some(AccountNews { begins, child, changes }) = &message.accounts else { return };
        match *begins {
            Some(scope) => {
                self.scope = scope;
                self.counter.replace(Tally { scope, counts: changes.clone() }, *child);
            }
            None => self.counter.add(self.scope, changes.iter().map(|(account, change)| (*account, *change))),
        }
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

    fn counter(&self, group: GroupId, source: fn(u64) -> Source) -> Counter {
        Counter {
            shared: self.clone(),
            group,
            source: source(self.0.next_source.fetch_add(1, Ordering::Relaxed)),
        }
    }

    fn outside(&self, own: GroupId, scope: GroupId, account: u64) -> i64 {
        let groups = self.groups();
        let others = groups.iter().filter(|(group, _)| **group != own);
        let valid = others.filter_map(|(_, tallies)| tallies.values().next_back());
        valid.filter(|tally| tally.scope == scope).filter_map(|tally| tally.counts.get(&account)).sum()
    }

    fn groups(&self) -> MutexGuard<'_, BTreeMap<GroupId, Tallies>> {
        self.0.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counter {
    /// Makes no tally without a change, because an agent is empty until it has its snapshot.
    fn add(&self, scope: GroupId, changes: impl ExactSizeIterator<Item = (u64, i64)>) {
        if changes.len() > 0 {
            let mut groups = self.shared.groups();
            let tallies = groups.entry(self.group).or_default();
            tallies.remove(&Source::Inherited);
            let tally = tallies.entry(self.source).or_insert(Tally { scope, counts: Counts::new() });
            tally.scope = scope;
            add(&mut tally.counts, changes);
        }
    }

    /// A `child` without a tally gets the difference between the old counts and the new ones.
    fn replace(&self, tally: Tally, child: Option<GroupId>) {
        let mut groups = self.shared.groups();
        let before = groups.get_mut(&self.group).and_then(|tallies| tallies.remove(&self.source));
        if let Some((child, mut lost)) = child.zip(before) {
            add(&mut lost.counts, tally.counts.iter().map(|(account, count)| (*account, -count)));
            groups.entry(child).or_insert_with(|| [(Source::Inherited, lost)].into());
        }
        let tallies = groups.entry(self.group).or_default();
        tallies.remove(&Source::Inherited);
        tallies.insert(self.source, tally);
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        if let Some(tallies) = self.shared.groups().get_mut(&self.group)
            && let Some(last) = tallies.remove(&self.source).filter(|_| tallies.is_empty())
        {
            tallies.insert(Source::Inherited, last);
        }
    }
}

impl AccountCounts {
    /// Adds all subscriptions of the shard, unless they are counted or the manager has one group.
    pub fn begin(&mut self, config: &Config, shard: &Shard) {
        if config.slots.groups().len() > 1 {
            self.begin_anyway(config, shard);
        }
    }

    /// Does the same also for the only group, before it is split.
    pub fn begin_anyway(&mut self, config: &Config, shard: &Shard) {
        if self.counter.is_none() {
            let counter = self.counter.insert(config.accounts.counter(config.group, Source::Agent));
            let news = AccountNews::of(config, shard);
            self.unsent.values_mut().for_each(|unsent| unsent.clone_from(&news));
            counter.add(scope(config, shard), news.changes.into_iter());
        }
    }

    /// Call it after the shard was replaced, or has lost a `child`.
    pub fn count_again(&mut self, config: &Config, shard: &Shard, child: Option<GroupId>) {
        let Some(counter) = &self.counter else { return };
        let news = AccountNews { child, ..AccountNews::of(config, shard) };
        self.unsent.values_mut().for_each(|unsent| unsent.clone_from(&news));
        counter.replace(Tally { scope: scope(config, shard), counts: news.changes }, child);
    }

    /// Reports all counts to a follower, and from then on their changes.
    pub fn introduce(&mut self, config: &Config, shard: &Shard, follower: GroupId) {
        self.unsent.insert(follower, AccountNews::of(config, shard));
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

    /// Call it after each command.
    pub fn follow(&mut self, config: &Config, shard: &Shard) {
        if let Some(counter) = self.counter.as_ref().filter(|_| !shard.counted().is_empty()) {
            counter.add(scope(config, shard), shard.counted().iter().copied());
            self.unsent.values_mut().for_each(|news| add(&mut news.changes, shard.counted().iter().copied()));
        }
    }

    /// Returns the live subscriptions of an account in the other groups.
    pub fn elsewhere(&self, config: &Config, shard: &Shard, account: &str) -> u32 {
        if self.counter.is_none() || !shard.level().has(Capability::SharedQuotas) {
            return 0;
        }
        u32::try_from(config.accounts.outside(config.group, scope(config, shard), account_hash(account)))
            .unwrap_or(0)
    }
}

impl AccountNews {
    fn of(config: &Config, shard: &Shard) -> AccountNews {
        let mut changes = Counts::new();
        add(&mut changes, shard.accounts().map(|account| (account, 1)));
        AccountNews { begins: Some(scope(config, shard)), child: None, changes }
    }
}

fn add(counts: &mut Counts, changes: impl Iterator<Item = (u64, i64)>) {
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

    const ACCOUNT: u64 = 7;
    const ALL: GroupId = GroupId::SYSTEM;
    const PARENT: GroupId = GroupId(1);
    const CHILD: GroupId = GroupId(2);

    #[test]
    fn a_group_counts_once_at_each_step_of_a_move_here_and_away() {
        let shared = SharedAccounts::default();
        let mut relay = RemoteAccounts::new(&shared, PARENT);
        relay.follow(&news(Some(ALL), None, 4));
        relay.follow(&news(None, None, -1));

        let agent = shared.counter(PARENT, Source::Agent);
        agent.add(ALL, [(ACCOUNT, 1)].into_iter());
        assert_eq!(total(&shared), 3, "the agent is catching up");
        agent.add(ALL, [(ACCOUNT, 4)].into_iter());
        drop(relay);
        assert_eq!(total(&shared), 5);
        let mut relay = RemoteAccounts::new(&shared, PARENT);
        drop(agent);
        assert_eq!(total(&shared), 5, "the relay has no holder yet");
        relay.follow(&news(Some(ALL), None, 2));
        assert_eq!(total(&shared), 2);
    }

    #[test]
    fn the_new_group_of_a_split_counts_before_it_has_started() {
        let shared = SharedAccounts::default();
        let mut parent = RemoteAccounts::new(&shared, PARENT);
        parent.follow(&news(Some(ALL), None, 5));

        parent.follow(&news(Some(ALL), Some(CHILD), 2));
        let child = shared.counter(CHILD, Source::Agent);
        child.add(ALL, [].into_iter());
        assert_eq!(total(&shared), 5);
        child.replace(Tally { scope: ALL, counts: Counts::new() }, None);
        assert_eq!(total(&shared), 2, "its subscriptions have ended meanwhile");
    }

    fn total(shared: &SharedAccounts) -> i64 {
        shared.outside(GroupId(9), ALL, ACCOUNT)
    }

    fn news(begins: Option<GroupId>, child: Option<GroupId>, change: i64) -> GroupMessage {
        let mut message = GroupMessage::default();
        message.accounts = Some(AccountNews { begins, child, changes: [(ACCOUNT, change)].into() });
        message
    }
}
