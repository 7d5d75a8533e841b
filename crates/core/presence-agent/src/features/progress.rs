//! The topic of progress: how far each group has followed the catalogue. The group of the catalogue waits for the other groups.

use std::collections::BTreeMap;

use placement::GroupId;
use proto::v1::ErasureProgress;

use crate::context::Context;
use crate::environment::Environment;
use crate::exchange::FeedUpdate;

/// The newest report of each group, including this one.
#[derive(Debug, Default)]
pub(crate) struct GroupProgress(BTreeMap<GroupId, ErasureProgress>);

impl GroupProgress {
    /// Returns the progress of this group for its feed.
    pub fn own(cx: &Context<'_>) -> ErasureProgress {
        ErasureProgress {
            upto: cx.shard.erased(),
            catalogue: cx.shard.recorded_rights().version,
            slots: cx.env.slots.slots_of(cx.config.group).count() as u32,
        }
    }

    /// Publishes the progress of this group if that has changed.
    pub fn publish(&mut self, cx: &mut Context<'_>) {
        let published = self.0.entry(cx.config.group).or_default();
        if published.upto != cx.shard.erased() || published.catalogue != cx.shard.recorded_rights().version {
            *published = Self::own(cx);
            cx.outbox.publish(|| FeedUpdate::Erased(*published));
        }
    }

    pub fn handle_report(&mut self, group: GroupId, progress: ErasureProgress) {
        self.0.insert(group, progress);
    }

    /// Returns the version up to which all other groups have erased.
    pub fn erased_elsewhere(&self, env: &Environment) -> u64 {
        self.others(env).map(|(_, progress)| progress.upto).min().unwrap_or(u64::MAX)
    }

    /// Returns the progress of each other group.
    ///
    /// The report of a group that has split without the knowledge of this manager counts only when the split is known, because the new
    /// group may be behind.
    pub fn others(&self, env: &Environment) -> impl Iterator<Item = (GroupId, ErasureProgress)> {
        let others = env.slots.groups().into_iter().filter(|group| *group != env.config.group);
        others.map(|group| {
            let slots = env.slots.slots_of(group).count();
            let report = self.0.get(&group).filter(|progress| slots <= progress.slots as usize);
            (group, report.copied().unwrap_or_default())
        })
    }
}

#[cfg(test)]
mod tests {
    use placement::SlotTable;

    use super::*;
    use crate::config::AgentConfig;

    #[test]
    fn the_progress_of_a_group_counts_only_if_it_covers_all_its_known_slots() {
        let env = Environment::new(AgentConfig {
            initial_slots: SlotTable::round_robin(2),
            ..crate::agent::testing::config(true)
        });
        let mut progress = GroupProgress::default();

        let erased = [256, 512].map(|slots| {
            progress.handle_report(GroupId(2), ErasureProgress { upto: 7, slots, catalogue: 0 });
            progress.erased_elsewhere(&env)
        });

        assert_eq!(erased, [0, 7]);
    }
}
