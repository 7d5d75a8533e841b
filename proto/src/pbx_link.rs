//! The sum of the links of several groups to one PBX, which managers and the HTTP role both make.

use crate::v1::PbxLink;

impl PbxLink {
    pub fn add(&mut self, other: &PbxLink) {
        // Why a group is down explains more than a refusal at another group.
        if self.error.is_empty() || self.down == 0 && other.down > 0 {
            self.error.clone_from(&other.error);
        }
        other.health.iter().for_each(|other| self.health.get_or_insert_default().add(other));
        self.up += other.up;
        self.down += other.down;
        self.wanted += other.wanted;
        self.active += other.active;
        // Every group reads all hints.
        self.extensions = self.extensions.max(other.extensions);
    }
}
