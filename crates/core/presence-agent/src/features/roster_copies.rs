//! Brings the roster to the agents of a manager's other groups, and their progress with erasures back to the group of the roster.
//!
//! A message replaces an unsent one, and a roster shares its records with its copies, so a message costs little.

use std::collections::BTreeMap;
use std::sync::Arc;

use people::{Roster, RosterNews};
use placement::{GroupId, Slot};
use proto::v1::ErasureProgress;

use crate::config::Config;
use crate::shard::{FrozenDocuments, Shard};

#[derive(Debug)]
pub enum RosterMessage {
    Roster(Box<Roster>, RosterNews),
    Erased(GroupId, ErasureProgress),
    Frozen(GroupId, Arc<FrozenDocuments>),
}

#[derive(Debug)]
pub(crate) struct RosterCopies {
    /// The group that stores the roster.
    home: GroupId,
    /// At that group: the progress of each other group.
    erased: BTreeMap<GroupId, u64>,
    unsent: BTreeMap<GroupId, RosterMessage>,
    reported: ErasureProgress,
    pub has_roster: bool,
}

impl RosterCopies {
    pub fn new(config: &Config) -> RosterCopies {
        let home = config.slots.group_of(Slot::of(&people::roster_key()));
        let others = config.slots.groups().into_iter().filter(|group| *group != home);
        RosterCopies {
            home,
            erased: others.map(|group| (group, 0)).collect(),
            unsent: BTreeMap::new(),
            reported: ErasureProgress::default(),
            has_roster: false,
        }
    }

    pub fn is_home(&self, config: &Config) -> bool {
        self.home == config.group
    }

    pub fn share(&mut self, roster: &Roster, news: &RosterNews) {
        for group in self.erased.keys() {
            let mut all = match self.unsent.remove(group) {
                Some(RosterMessage::Roster(_, earlier)) => earlier,
                _ => RosterNews::default(),
            };
            all.add(news.clone());
            self.unsent.insert(*group, RosterMessage::Roster(Box::new(roster.clone()), all));
        }
    }

    /// Adds the groups that splits have made. Erasures wait for them too.
    pub fn add_groups(&mut self, config: &Config, groups: &[GroupId]) {
        for group in groups {
            self.erased.insert(*group, 0);
            self.introduce(config, *group);
        }
    }

    /// Sends the roster to an agent that may lack it.
    pub fn introduce(&mut self, config: &Config, group: GroupId) {
        if self.has_roster && self.is_home(config) && self.erased.contains_key(&group) {
            let roster =
                || RosterMessage::Roster(Box::new(config.served.roster.clone()), RosterNews::default());
            self.unsent.entry(group).or_insert_with(roster);
        }
    }

    /// Ignores the report of a group that has split without the knowledge of this manager: the new group may still have the people. The
    /// relay repeats the report when the split is known.
    pub fn handle_progress(&mut self, config: &Config, group: GroupId, progress: ErasureProgress) {
        if config.slots.slots_of(group).count() <= progress.slots as usize
            && let Some(known) = self.erased.get_mut(&group)
        {
            *known = progress.upto.max(*known);
        }
    }

    /// Reports the progress of this group to the group of the roster.
    pub fn report(&mut self, config: &Config, shard: &Shard) {
        let slots = config.slots.slots_of(config.group).count() as u32;
        let progress = ErasureProgress { upto: shard.erased(), catalogue: shard.catalogue().version, slots };
        if !self.is_home(config) && std::mem::replace(&mut self.reported, progress) != progress {
            self.unsent.insert(self.home, RosterMessage::Erased(config.group, progress));
        }
    }

    /// An offer is repeated, so it replaces no other message.
    pub fn offer(&mut self, config: &Config, frozen: Arc<FrozenDocuments>) {
        if !self.is_home(config) {
            self.unsent.entry(self.home).or_insert(RosterMessage::Frozen(config.group, frozen));
        }
    }

    /// Returns the version up to which all other groups have erased. Only the group of the roster knows it.
    pub fn erased_elsewhere(&self, config: &Config) -> Option<u64> {
        self.is_home(config).then(|| self.erased.values().copied().min().unwrap_or(u64::MAX))
    }

    pub fn has_messages(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub fn take_message_for(&mut self, group: GroupId) -> Option<RosterMessage> {
        self.unsent.remove(&group)
    }
}

#[cfg(test)]
mod tests {
    use placement::SlotTable;

    use super::*;

    #[test]
    fn the_progress_of_a_group_counts_only_if_it_covers_all_its_known_slots() {
        let slots = SlotTable::round_robin(2);
        let home = slots.group_of(Slot::of(&people::roster_key()));
        let other = slots.groups().into_iter().find(|group| *group != home).unwrap();
        let config = Config { slots, group: home, ..crate::agent::testing::config(true) };
        let mut copies = RosterCopies::new(&config);

        let erased = [256, 512].map(|slots| {
            copies.handle_progress(&config, other, ErasureProgress { upto: 7, slots, catalogue: 0 });
            copies.erased_elsewhere(&config)
        });

        assert_eq!(erased, [Some(0), Some(7)]);
    }
}
