//! The rules of the domain on their way into the catalogue, and the versions of the catalogue that the groups record.
//!
//! In the data of level 3 each group has its own copy of the rules. The copy in the group of the domain's key moves, and then counts for all
//! groups. Its register goes on in the catalogue, so the invariants of writes hold across the move.

use std::collections::BTreeMap;

use document_kinds::DocumentKind;
use placement::PresentityKey;

use super::{Register, Rule};
use crate::coverage::Seen;
use crate::names::{DOMAIN, Marker, group_id};
use crate::world::World;

#[derive(Default)]
pub(super) struct CatalogueVersions {
    /// The group whose copy has moved, and the time of the move.
    pub moved: Option<(usize, u64)>,
    /// When each version was committed.
    times: BTreeMap<u64, u64>,
}

impl World {
    /// Returns the group whose copy of the domain's rules has moved or will move.
    pub fn group_of_domain(&self) -> usize {
        match self.invariants.versions.moved {
            Some((group, _)) => group,
            None => self.topology.group_of(&PresentityKey::of_domain(DOMAIN)),
        }
    }

    /// Checks that the groups which a manager reaches have recorded a write, when the manager acknowledges the write.
    pub fn check_recorded(&mut self, node: usize, marker: Marker) {
        let Some(&stored_at) = self.invariants.writes.all[marker.0].effects.first() else { return };
        self.seen.count(Seen::StoredInCatalogue);
        for group in 0..self.groups.len() {
            let is_lost = self.managers[node].router.routes().is_lost(group_id(group));
            if !is_lost && self.recorded_catalogue(group, u64::MAX) < stored_at {
                self.violated(Rule::RightsArePrompt, format!("group {group} has not recorded {marker}"));
            }
        }
    }

    /// Notes what the last command of a group has changed, and checks that the move keeps the rules and their position.
    pub(super) fn observe_catalogue(&mut self) {
        let version = self.catalogue().version();
        self.invariants.versions.times.entry(version).or_insert(self.now);
        let key = PresentityKey::of_domain(DOMAIN);
        let documents = self.catalogue().documents();
        if self.invariants.versions.moved.is_some() || !documents.has_moved(&key, DocumentKind::Rules) {
            return;
        }
        let group = self.group_of_domain();
        let original = self.groups[group].committed.shard().document(&key, DocumentKind::Rules);
        if documents.get(&key, DocumentKind::Rules) != original {
            self.violated(Rule::AcknowledgedIsStored, "the move has changed the rules of the domain".into());
        } else if original.is_some() {
            self.seen.count(Seen::RulesMoved);
        }
        self.trace(|| format!("the rules of the domain have moved from group {group}"));
        self.invariants.versions.moved = Some((group, self.now));
    }

    /// Returns the registers by which a group may apply rules of the domain, each with the time from which its values count. A
    /// manager may act on what was true at `since`, but not on what the group's log had replaced at `in_log_since`.
    pub(super) fn domain_rules(&self, group: usize, since: u64, in_log_since: u64) -> Vec<(Register, u64)> {
        let copy = (Register::DomainRules(group), in_log_since);
        let Some((origin, moved_at)) = self.invariants.versions.moved else { return vec![copy] };
        let since = since.max(self.recorded_catalogue(group, in_log_since) + 1);
        let catalogued = (Register::DomainRules(origin), since.max(moved_at));
        if since > moved_at { vec![catalogued] } else { vec![copy, catalogued] }
    }

    /// Returns the time of the catalogue's version that a group had recorded before a time.
    fn recorded_catalogue(&self, group: usize, before: u64) -> u64 {
        match self.groups[group].committed.catalogue_before(before) {
            0 => 0,
            version => self.invariants.versions.times.get(&version).copied().unwrap_or(0),
        }
    }
}
