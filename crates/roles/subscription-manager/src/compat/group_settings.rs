//! The connectors and PBXs below level 4, where each is in the log of one group and every group needs all of them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use facts::Fact;
use placement::{GroupId, PresentityKey, Slot};
use proto::v1::StoredSettings;

/// What the groups have reported, at this manager or through the router.
#[derive(Default)]
pub struct GroupSettings {
    documents: BTreeMap<(Fact, PresentityKey), (GroupId, Bytes)>,
    reporters: BTreeSet<GroupId>,
}

impl GroupSettings {
    /// Replaces all documents of a group.
    pub fn set(&mut self, group: GroupId, StoredSettings { connectors, pbxs }: StoredSettings) {
        self.reporters.insert(group);
        self.documents.retain(|_, (reporter, _)| *reporter != group);
        for (name, document) in connectors {
            self.add(group, Fact::Connector, facts::connector_key(&name), document);
        }
        for (domain, document) in pbxs {
            self.add(group, Fact::Pbx, facts::pbx_key(&domain), document);
        }
    }

    fn add(&mut self, group: GroupId, fact: Fact, key: PresentityKey, document: Bytes) {
        let name = (fact, key);
        // A split gives the new group a higher number, and a late report of the former group must not count.
        if self.documents.get(&name).is_none_or(|(reporter, _)| *reporter < group) {
            self.documents.insert(name, (group, document));
        }
    }

    pub fn has_reported(&self, group: GroupId) -> bool {
        self.reporters.contains(&group)
    }

    pub fn of_kind(&self, kind: Fact) -> impl Iterator<Item = (&PresentityKey, &Bytes)> {
        let documents = self.documents.iter().filter(move |((fact, _), _)| *fact == kind);
        documents.map(|((_, key), (_, document))| (key, document))
    }

    /// Returns the message for another manager. It goes by the slots that the other manager knows, so that nothing vanishes there
    /// during a split.
    pub fn in_slots(&self, slots: &[u32]) -> StoredSettings {
        let named = |kind, name_of: fn(&PresentityKey) -> Option<&str>| {
            let meant = self.of_kind(kind).filter(|(key, _)| slots.contains(&Slot::of(key).number().into()));
            meant.filter_map(|(key, document)| Some((name_of(key)?.to_owned(), document.clone()))).collect()
        };
        StoredSettings {
            connectors: named(Fact::Connector, facts::connector_name),
            pbxs: named(Fact::Pbx, facts::pbx_domain),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_replaces_the_documents_of_its_own_group_and_none_that_a_split_has_moved() {
        let [parent, child] = [GroupId(1), GroupId(2)];
        let mut known = GroupSettings::default();
        known.set(parent, connectors(&[("a", "old"), ("b", "old")]));
        known.set(child, connectors(&[("a", "new"), ("c", "new")]));

        known.set(parent, connectors(&[("a", "late")]));

        let all_slots = Vec::from_iter(0..u32::from(Slot::COUNT));
        assert_eq!(known.in_slots(&all_slots), connectors(&[("a", "new"), ("c", "new")]));
        assert_eq!(known.in_slots(&[]), connectors(&[]));
    }

    fn connectors(all: &[(&str, &'static str)]) -> StoredSettings {
        let connectors = all.iter().map(|(name, document)| ((*name).to_owned(), Bytes::from(*document)));
        StoredSettings { connectors: connectors.collect(), ..StoredSettings::default() }
    }
}
