//! Slots, the 1,024 fixed partitions of the presentities, and the table of the Raft group of each slot.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::sync::Arc;

use address::hash;

use crate::{GroupId, PresentityKey};

/// One of the [`Slot::COUNT`] partitions of the presentities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(u16);

impl Slot {
    pub const COUNT: u16 = 1024;
    pub const FIRST: Slot = Slot(0);

    pub fn new(number: u16) -> Option<Slot> {
        (number < Self::COUNT).then_some(Slot(number))
    }

    pub fn all() -> impl Iterator<Item = Slot> {
        (0..Self::COUNT).map(Slot)
    }

    /// Returns the following slot; `None` after the last one.
    pub fn next(self) -> Option<Slot> {
        Slot::new(self.0 + 1)
    }

    pub fn of(key: &PresentityKey) -> Slot {
        Slot::of_text(key.as_str())
    }

    /// As [`Self::of`], for the text of a [`PresentityKey`].
    pub fn of_text(key: &str) -> Slot {
        Slot((hash::hash(key.as_bytes()) % u64::from(Self::COUNT)) as u16)
    }

    pub fn number(self) -> u16 {
        self.0
    }

    /// Reads the three hexadecimal digits that a tag or an entity-tag begins with.
    pub fn from_prefix(text: &str) -> Option<Slot> {
        let digits = text.get(..3)?;
        u16::from_str_radix(digits, 16).ok().and_then(Slot::new)
    }
}

/// Three hexadecimal digits, as tags carry them.
impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        [8, 4, 0]
            .iter()
            .try_for_each(|shift| f.write_char(char::from(DIGITS[usize::from(self.0 >> shift & 15)])))
    }
}

/// The group of each slot. Only a [`Split`] changes it. Clones share the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotTable(Arc<[GroupId]>);

/// Slots that leave their group for a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Split {
    pub parent: GroupId,
    /// Higher than every earlier group.
    pub child: GroupId,
    pub slots: Vec<Slot>,
}

impl Default for SlotTable {
    /// Assigns all slots to group 1.
    fn default() -> SlotTable {
        SlotTable::round_robin(1)
    }
}

impl SlotTable {
    /// Assigns the slots to the groups 1 to `groups` in turn; 0 is the system group. `groups` is clamped to 1..=1024.
    pub fn round_robin(groups: u32) -> SlotTable {
        let groups = groups.clamp(1, u32::from(Slot::COUNT));
        SlotTable((0..u32::from(Slot::COUNT)).map(|slot| GroupId(1 + slot % groups)).collect())
    }

    /// Returns `None` unless there is one group for each slot, and none of them is the system group.
    pub fn of(groups: impl IntoIterator<Item = GroupId>) -> Option<SlotTable> {
        let groups: Arc<[GroupId]> = groups.into_iter().take(usize::from(Slot::COUNT) + 1).collect();
        let whole = groups.len() == usize::from(Slot::COUNT) && !groups.contains(&GroupId::SYSTEM);
        whole.then_some(SlotTable(groups))
    }

    pub fn group_of(&self, slot: Slot) -> GroupId {
        self.0[usize::from(slot.0)]
    }

    /// Iterates over the groups in the order of their slots.
    pub fn iter(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.0.iter().copied()
    }

    /// Returns the groups that hold at least one slot.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        self.iter().collect()
    }

    pub fn slots_of(&self, group: GroupId) -> impl Iterator<Item = Slot> + '_ {
        Slot::all().filter(move |slot| self.group_of(*slot) == group)
    }

    /// Returns the number that the next split gives its new group.
    pub fn next_group(&self) -> GroupId {
        GroupId(self.iter().map(|group| group.0).max().unwrap_or(0).saturating_add(1))
    }

    /// Returns the split that moves every second slot of a group; `None` if the group has fewer than two. The slot `stays` is not moved.
    pub fn halve(&self, parent: GroupId, stays: Slot) -> Option<Split> {
        let movable: Vec<_> = self.slots_of(parent).filter(|slot| *slot != stays).collect();
        let first = usize::from(self.group_of(stays) != parent);
        let slots: Vec<_> = movable.into_iter().skip(first).step_by(2).collect();
        (!slots.is_empty()).then(|| Split { parent, child: self.next_group(), slots })
    }

    /// Returns the table after slots have moved to a new group. A later group has a higher number, so the moves may come in any order.
    pub fn with_moved(&self, slots: impl IntoIterator<Item = (Slot, GroupId)>) -> SlotTable {
        let mut groups = self.0.to_vec();
        for (slot, child) in slots {
            let group = &mut groups[usize::from(slot.0)];
            *group = child.max(*group);
        }
        SlotTable(groups.into())
    }

    /// Returns the table in which a group has the slots of its child again.
    pub(crate) fn without(&self, child: GroupId, parent: GroupId) -> SlotTable {
        SlotTable(self.iter().map(|group| if group == child { parent } else { group }).collect())
    }
}

impl Split {
    /// Returns each slot with its new group.
    pub fn moves(&self) -> impl Iterator<Item = (Slot, GroupId)> + '_ {
        self.slots.iter().map(|slot| (*slot, self.child))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slot_of_a_presentity_never_changes() {
        let slot = |uri| Slot::of(&PresentityKey::of(uri).unwrap()).number();

        assert_eq!((slot("sip:alice@vedette.test"), slot("sip:bob@vedette.test")), (986, 41));
    }

    #[test]
    fn a_slot_reads_back_from_the_tag_that_begins_with_it() {
        let slot = Slot::new(1023).unwrap();

        assert_eq!(Slot::from_prefix(&format!("{slot}-5f-0")), Some(slot));
        assert_eq!(Slot::from_prefix("400-1"), None);
        assert_eq!(Slot::from_prefix("é"), None);
    }

    #[test]
    fn every_slot_has_one_of_the_groups() {
        let table = SlotTable::round_robin(3);

        assert_eq!(table.groups(), BTreeSet::from([1, 2, 3].map(GroupId)));
        assert_eq!(SlotTable::of(table.iter()), Some(table));
    }

    #[test]
    fn halving_leaves_both_groups_the_same_number_of_slots_until_one_is_left() {
        let (mut table, stays) = (SlotTable::round_robin(1), Slot(5));

        for size in (0..10).rev().map(|power| 1 << power) {
            let split = table.halve(GroupId(1), stays).unwrap();
            table = table.with_moved(split.moves());
            assert_eq!([GroupId(1), split.child].map(|group| table.slots_of(group).count()), [size, size]);
        }

        assert_eq!(table.slots_of(GroupId(1)).collect::<Vec<_>>(), [stays]);
        assert_eq!((table.halve(GroupId(1), stays), table.halve(GroupId(11), stays)), (None, None));
        assert_eq!(table.halve(GroupId(2), stays).unwrap().slots.len(), 256);
    }

    #[test]
    fn an_earlier_split_does_not_undo_a_later_one() {
        let table = SlotTable::round_robin(1).with_moved([(Slot(7), GroupId(3))]);

        assert_eq!(table.with_moved([(Slot(7), GroupId(2))]), table);
    }

    #[test]
    fn an_incomplete_table_or_one_with_the_system_group_is_invalid() {
        let table = |count, first| SlotTable::of((first..first + count).map(GroupId));

        assert!(table(1024, 1).is_some());
        assert_eq!((table(1023, 1), table(1025, 1), table(1024, 0)), (None, None, None));
    }
}
