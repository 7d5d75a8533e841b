//! Names of clusters, nodes and Raft groups.

use std::fmt;

/// Identifies a cluster. Random, chosen when it is bootstrapped. Every message between nodes contains it, so that two
/// clusters never exchange data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

/// Identifies a manager. Random, stored in its data folder, never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// Identifies a Raft group: a log with its replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u32);

/// The id of a restored cluster has the first 28 bits of the lost cluster's id, then 8 bits that count the restores, then 28 random
/// bits. So every node recognises a successor by its id alone, also after several restores. Two clusters that were restored from
/// the same one do not succeed each other.
///
/// The id of a drill has 36 fixed bits, so every process recognises a drill by its id alone too.
impl ClusterId {
    const RANDOM_BITS: u32 = 28;
    const FAMILY_SHIFT: u32 = Self::RANDOM_BITS + u8::BITS;
    const DRILL_MASK: u64 = 0xffff_0000_000f_ffff;
    const DRILL_BITS: u64 = 0xd411_0000_0000_d411;

    /// Returns the id for a drill, which succeeds no real cluster.
    pub fn of_drill(random: u64) -> ClusterId {
        ClusterId((random & !Self::DRILL_MASK) | Self::DRILL_BITS)
    }

    pub fn is_drill(self) -> bool {
        self.0 & Self::DRILL_MASK == Self::DRILL_BITS
    }

    /// Returns the id for a cluster that is restored from this one. The successor of a drill is a drill.
    pub fn successor(self, random: u32) -> ClusterId {
        let generation = u64::from(self.generation().wrapping_add(1)) << Self::RANDOM_BITS;
        let random = (u64::from(random) % (1 << Self::RANDOM_BITS)).max(1);
        let id = self.0 >> Self::FAMILY_SHIFT << Self::FAMILY_SHIFT | generation | random;
        if self.is_drill() { ClusterId::of_drill(id) } else { ClusterId(id) }
    }

    /// Returns whether this cluster was restored from `lost`, in up to 127 steps.
    pub fn succeeds(self, lost: ClusterId) -> bool {
        self.is_related_to(lost) && (1..128).contains(&self.restores_since(lost))
    }

    /// Returns whether both clusters are the same, or were restored from the same first cluster.
    pub fn is_related_to(self, other: ClusterId) -> bool {
        self.0 >> Self::FAMILY_SHIFT == other.0 >> Self::FAMILY_SHIFT && self.is_drill() == other.is_drill()
    }

    /// Returns the number of restores from an earlier cluster of the same family to this one.
    pub fn restores_since(self, lost: ClusterId) -> u8 {
        self.generation().wrapping_sub(lost.generation())
    }

    fn generation(self) -> u8 {
        (self.0 >> Self::RANDOM_BITS) as u8
    }
}

impl GroupId {
    /// The group that replicates the topology to every member. It has no slots.
    pub const SYSTEM: GroupId = GroupId(0);
}

impl ClusterId {
    /// Parses the text that `Display` writes.
    pub fn parse(text: &str) -> Option<ClusterId> {
        let number = u64::from_str_radix(text, 16).ok()?;
        (text.len() == 16 && number != 0).then_some(ClusterId(number))
    }
}

/// Sixteen hexadecimal digits.
impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What the leader of a group knows about the lease of another member. Only the crate `cluster` knows the times behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberLease {
    /// The member answers and gets leases, so it may get subscriptions.
    Renewed,
    /// The member gets no lease at present, but may still have one. It keeps its subscriptions, and gets no others.
    Expiring,
    /// The member's last lease has certainly ended, so another member can take its subscriptions.
    Ended,
}
