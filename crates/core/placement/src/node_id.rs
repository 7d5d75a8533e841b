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

impl GroupId {
    /// The group that replicates the directory to every member. It has no slots.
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
