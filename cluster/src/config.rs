//! The configuration of a node: its name and addresses, the founders of the cluster, its data folder, timings and
//! limits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use placement::{Slot, Topology, host_port, timeouts};

use crate::leadership::timings::RaftTimings;
use crate::secrets::Keys;

#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub name: String,
    /// `host:port` at which the other members reach this node's gRPC server.
    pub grpc: String,
    /// Empty if it has no name. A node of another site than the voters joins as a standby.
    pub site: String,
    pub declared: Declared,
    /// Keys with which members prove that they know the cluster's secret.
    pub keys: Keys,
    /// `host:port` at which dispatchers reach this node.
    pub sip: String,
    /// Names of this node's secrets: it signs with the first and accepts all. The other members refuse a start whose
    /// signatures they could not check. Empty: not checked.
    pub secrets: Vec<u64>,
    /// `host:port` that the other members dial before the declared address; `None`: only the declared one.
    pub advertise: Option<String>,
    /// The folder of this node's identity, logs and snapshots; created at the first start.
    pub data: PathBuf,
    /// Addresses to dial instead of the declared ones. For tests that put a TCP proxy between nodes; empty otherwise.
    pub detours: BTreeMap<String, String>,
    /// TLS of the connections between nodes.
    pub internal_tls: tls::InternalTls,
    pub timings: RaftTimings,
    pub limits: NodeLimits,
    pub levels: Levels,
    pub spread: Spread,
}

/// How groups are spread over the members; see `moves.rs`.
#[derive(Clone, Debug)]
pub struct Spread {
    /// The number of members that hold each group. The cluster takes it from its leader, and keeps it; 0 changes nothing.
    pub copies: usize,
    /// Counts without `copies`, in a cluster that this node helps to found.
    pub initial_copies: usize,
    /// Members of one zone may fail together. Empty if it has no name.
    pub zone: String,
    /// The slot whose group every member holds.
    pub common: Slot,
    /// The slots that leave its group at a time.
    pub piece: usize,
    /// The copies of a member that is silent for this time are rebuilt elsewhere; `None`: never.
    pub rebuild_after: Option<Duration>,
}

/// When the cluster's level rises after an upgrade; see `control/upgrade.rs`.
#[derive(Clone, Debug)]
pub struct Levels {
    /// The highest level that this node supports: [`LEVEL`], or less in tests that stand for an older build.
    pub supports: u32,
    /// Raise the level without an operator when every member has supported a higher one for this time; `None`: never.
    pub raise_after: Option<Duration>,
}

/// How long a node waits for an answer from the other site. A new connection with TLS takes three round trips of up to 300 ms.
pub const FAR_WAIT: Duration = Duration::from_millis(1_500);

/// The highest level that this build supports: it can read the entries of this level in all logs.
pub const LEVEL: u32 = 6;

/// Returns the lowest level at which a build serves whose highest level is `ours`.
pub(crate) fn lowest_level(ours: u32) -> u32 {
    ours.saturating_sub(1)
}

/// The first members. All of them are needed for the bootstrap, and those of the first member's site found the
/// cluster. Later the topology counts, and a new node looks for the cluster at these addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declared {
    pub members: Vec<DeclaredMember>,
    /// Number of groups that share the slots.
    pub groups: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredMember {
    pub name: String,
    /// `host:port` at which the others reach its gRPC server.
    pub grpc: String,
    pub site: String,
}

/// The configuration is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadNodeConfig {
    #[error(
        "no members are configured: list the founders of the cluster; a new node looks for the cluster at their addresses"
    )]
    NoMembers,
    #[error("two members have the name {0:?}: give each its own")]
    NameTwice(String),
    #[error("two members have the address {0}: give each its own")]
    AddressTwice(String),
    #[error("invalid member name {0:?}: use 1 to {MAX_NAME} bytes without spaces")]
    BadName(String),
    #[error("invalid member address {0:?}: write it as host:port")]
    BadAddress(String),
    #[error("{0} members are configured, the limit is {max}", max = placement::topology::MAX_MEMBERS)]
    TooMany(usize),
    #[error("invalid name of a site {0:?}: use at most {MAX_NAME} bytes without spaces")]
    BadSite(String),
    #[error("invalid name of a zone {0:?}: use at most {MAX_NAME} bytes without spaces")]
    BadZone(String),
    #[error(
        "the members have the sites {0:?}, but a cluster has at most two: give each member the same `site` as its neighbours"
    )]
    Sites(BTreeSet<String>),
    #[error(
        "the site of this manager is {own:?}, but {listed:?} in the list of members: write the same in both places"
    )]
    OtherSite { own: String, listed: String },
}

/// Maximum length of a name, in bytes.
const MAX_NAME: usize = 255;

impl NodeConfig {
    /// Checks names and addresses.
    pub fn check(&self) -> Result<(), BadNodeConfig> {
        let mut names = BTreeSet::new();
        let mut addresses = BTreeSet::new();
        let own =
            DeclaredMember { name: self.name.clone(), grpc: self.grpc.clone(), site: self.site.clone() };
        let is_declared = self.declared.members.iter().any(|member| member.name == self.name);
        let joining = (!is_declared).then_some(&own);
        let mut sites = BTreeSet::new();
        for DeclaredMember { name, grpc, site } in self.declared.members.iter().chain(joining) {
            if !site.is_empty() && !is_name(site) {
                return Err(BadNodeConfig::BadSite(site.clone()));
            }
            if *name == self.name && *site != self.site {
                return Err(BadNodeConfig::OtherSite { own: self.site.clone(), listed: site.clone() });
            }
            sites.insert(site.clone());
            if !is_name(name) {
                return Err(BadNodeConfig::BadName(name.clone()));
            }
            if !host_port::is_valid(grpc) {
                return Err(BadNodeConfig::BadAddress(grpc.clone()));
            }
            if !names.insert(name) {
                return Err(BadNodeConfig::NameTwice(name.clone()));
            }
            if !addresses.insert(grpc) {
                return Err(BadNodeConfig::AddressTwice(grpc.clone()));
            }
        }
        let others = [Some(&self.sip), Some(&self.grpc), self.advertise.as_ref()];
        if let Some(bad) = others.into_iter().flatten().find(|address| !host_port::is_valid(address)) {
            return Err(BadNodeConfig::BadAddress(bad.clone()));
        }
        if !self.spread.zone.is_empty() && !is_name(&self.spread.zone) {
            return Err(BadNodeConfig::BadZone(self.spread.zone.clone()));
        }
        if sites.len() > 2 {
            return Err(BadNodeConfig::Sites(sites));
        }
        if names.len() > placement::topology::MAX_MEMBERS {
            return Err(BadNodeConfig::TooMany(names.len()));
        }
        if self.declared.members.is_empty() { Err(BadNodeConfig::NoMembers) } else { Ok(()) }
    }
}

impl Declared {
    /// Returns the site whose members found the cluster.
    pub fn first_site(&self) -> &str {
        self.members.first().map_or("", |member| &member.site)
    }

    /// Returns whether a new node finds the cluster of this topology.
    pub fn lists_any_of(&self, topology: &Topology) -> bool {
        topology.members.values().any(|member| self.members.iter().any(|listed| listed.name == member.name))
    }

    /// Returns a digest that is equal for the same founders in any order. It is 0 at the second site, which may know the founders by other
    /// addresses.
    pub fn digest(&self, own_site: &str) -> u64 {
        if own_site != self.first_site() {
            return 0;
        }
        let founders = self.members.iter().filter(|member| member.site == own_site);
        let mut lines: Vec<_> = founders.map(|member| format!("{} {}\n", member.name, member.grpc)).collect();
        lines.sort_unstable();
        placement::hash(format!("{}groups {}", lines.concat(), self.groups).as_bytes())
    }
}

/// Returns whether a member may have this name.
pub(crate) fn is_name(text: &str) -> bool {
    let plain = |c: char| !c.is_whitespace() && !c.is_control();
    !text.is_empty() && text.len() <= MAX_NAME && text.chars().all(plain)
}

/// Limit of a value in the store; see `raft/log_files.rs`.
pub(crate) const MAX_ENTRY_BYTES: usize = 60 * 1024;
/// Bytes of the commands in one entry before compression. Must never be lowered: logs hold entries of this size.
pub(crate) const MAX_UNPACKED_BYTES: usize = 256 * 1024;

#[derive(Clone, Debug)]
pub struct NodeLimits {
    /// Commands of this node without an outcome, and commands of all nodes in the leader's queue, per group. At the
    /// limit `Group::propose` returns `QueueFull`.
    pub proposals: usize,
    /// The bytes of these commands, with the same result.
    pub proposal_bytes: usize,
    /// Commands in one log entry.
    pub entry_commands: usize,
    /// Compressed bytes in one log entry, at most 60 KiB. A single command may have this size uncompressed; a larger
    /// one is never proposed.
    pub entry_bytes: usize,
    /// Entries that are proposed and not yet applied. At the limit the leader waits and its queue fills.
    pub entries_in_flight: usize,
    /// Maximum time that an entry waits for more commands after an entry with several. A single command is not
    /// delayed, and after a slow entry one with many waits longer.
    pub gather: Duration,
    /// How long a command waits for a leader that accepts it before it is `Failed`.
    pub leaderless_wait: Duration,
    /// How long a command without an outcome is proposed again before it is `Lost`.
    pub give_up: Duration,
    /// A command is proposed again if neither it nor an older command of this node is committed for this time.
    pub repropose_after: Duration,
    /// Log entries between two snapshots; more if the state is large.
    pub snapshot_every: u64,
    /// Bytes of commands after which a snapshot is written even if there are fewer entries.
    pub snapshot_bytes: u64,
    /// Log entries kept before a snapshot: a follower that lags or restarts needs no snapshot within this number.
    pub log_kept: u64,
    /// Events that wait for the consumer of a group. At the limit the group stops applying entries.
    pub events: usize,
    /// Bytes of appends that a standby keeps for all groups which it has not started. Beyond that the leader keeps the records.
    pub standby_bytes: usize,
}

impl Default for Spread {
    fn default() -> Self {
        Spread {
            copies: 0,
            initial_copies: 0,
            zone: String::new(),
            common: Slot::FIRST,
            piece: placement::plan::PIECE,
            rebuild_after: Some(Duration::from_secs(600)),
        }
    }
}

impl Default for Levels {
    fn default() -> Self {
        Levels { supports: LEVEL, raise_after: Some(Duration::from_secs(3600)) }
    }
}

impl Default for NodeLimits {
    fn default() -> Self {
        NodeLimits {
            proposals: 16_384,
            proposal_bytes: 32 * 1024 * 1024,
            entry_commands: 512,
            entry_bytes: MAX_ENTRY_BYTES,
            entries_in_flight: 1,
            gather: Duration::from_millis(3),
            leaderless_wait: timeouts::LEADER_WAIT,
            give_up: Duration::from_secs(32),
            repropose_after: Duration::from_secs(4),
            snapshot_every: 10_000,
            snapshot_bytes: 64 * 1024 * 1024,
            log_kept: 1_000,
            events: 256,
            standby_bytes: 64 * 1024 * 1024,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_members_are_refused_and_an_undeclared_node_may_join() {
        let check = |name: &str, members: &[(&str, &str)]| config(name, members).check();

        assert_eq!(check("a", &[("a", "h:1"), ("b", "h:2")]), Ok(()));
        assert_eq!(check("c", &[("a", "h:1")]), Ok(()));
        assert_eq!(check("c", &[("a", "h:8")]), Err(BadNodeConfig::AddressTwice("h:8".into())));
        assert_eq!(check("c", &[]), Err(BadNodeConfig::NoMembers));
        assert_eq!(check("a", &[("a", "h:1"), ("a", "h:2")]), Err(BadNodeConfig::NameTwice("a".into())));
        assert_eq!(check("a", &[("a", "h:1"), ("b", "h:1")]), Err(BadNodeConfig::AddressTwice("h:1".into())));
        assert_eq!(check("", &[("", "h:1")]), Err(BadNodeConfig::BadName(String::new())));
        for address in ["h", "h:", ":1", "h:0", "h:65536", "http://h:1/", "u@h:1", "h h:1", "1:2 "] {
            let refused = check("a", &[("a", address)]);
            assert_eq!(refused, Err(BadNodeConfig::BadAddress(address.into())));
        }
        assert_eq!(check("a", &[("a", "[::1]:7")]), Ok(()));
    }

    #[test]
    fn the_digest_depends_on_the_list_but_not_on_its_order() {
        let digest = |members: &[(&str, &str)]| config("a", members).declared.digest("");

        assert_eq!(digest(&[("a", "h:1"), ("b", "h:2")]), digest(&[("b", "h:2"), ("a", "h:1")]));
        assert_ne!(digest(&[("a", "h:1"), ("b", "h:2")]), digest(&[("a", "h:2"), ("b", "h:1")]));
    }

    fn config(name: &str, members: &[(&str, &str)]) -> NodeConfig {
        let member = |(name, grpc): &(&str, &str)| DeclaredMember {
            name: (*name).into(),
            grpc: (*grpc).into(),
            site: String::new(),
        };
        NodeConfig {
            name: name.into(),
            grpc: "h:8".into(),
            keys: Keys::new([[0; 32]]),
            declared: Declared { members: members.iter().map(member).collect(), groups: 1 },
            sip: "h:9".into(),
            secrets: Vec::new(),
            advertise: None,
            data: PathBuf::new(),
            detours: BTreeMap::new(),
            internal_tls: tls::InternalTls::plain(),
            timings: RaftTimings::default(),
            limits: NodeLimits::default(),
            levels: Levels::default(),
            spread: Default::default(),
            site: String::new(),
        }
    }
}
