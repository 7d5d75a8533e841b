//! What a node without a cluster does: found one, adopt one that lists it, or join.
//!
//! A cluster is founded when all declared members answer, none belongs to a cluster, and those of the first site have
//! the same list of founders. The founders are the members of the first site. The one with the lowest id writes the
//! initial topology: a cluster id, the founders, and the group of each slot. The others adopt it. Each founder saves
//! it before it takes part in anything and starts the same groups with the same members, so any majority of the
//! founders can complete the bootstrap.
//!
//! A node whose id an existing cluster does not list asks to join it. A node that is not a declared member waits for
//! a cluster to join.
//!
//! A node without a cluster has never voted, so it may adopt any topology that lists its id.
//!
//! If a declared member has quarantined data of a cluster, no cluster is founded: an empty cluster in place of the
//! lost one would look healthy, and the data might never be recovered.
//!
//! A value: the answers of the other nodes are an argument, the action is returned.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use placement::secrets::SecretConflict;
use placement::topology::{Member, SITE_LEVEL};
use placement::{ClusterId, NodeId, Topology};

use crate::config::Declared;
use crate::membership::member_changes::NotAdmitted;
use crate::membership::node_info::{Answer, NodeInfo, info_of, newest_topology};
use crate::membership::releases::{self, ReleaseTooOld};
use crate::membership::succession::without_lost;

/// What a node without a cluster does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapAction {
    Wait(WaitReason),
    /// Found a cluster with these members.
    Found(BTreeMap<NodeId, Member>),
    /// Use this topology, which lists this node.
    Adopt(Topology),
    /// Ask one of these addresses for admission.
    Join {
        cluster: ClusterId,
        /// The cluster's present level.
        level: u32,
        at: Vec<String>,
    },
    /// The id was removed from the cluster; join with another one.
    UseNewId(StartRefusal),
    Refuse(StartRefusal),
}

/// Why a start waits, for an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// These nodes do not answer.
    NoAnswer(Vec<String>),
    /// These nodes have quarantined data of a cluster, and no node with current data answers.
    DataSetAside(Vec<String>),
    /// The node with this name must found the cluster.
    Founder(String),
    /// The founders complete the bootstrap of a cluster that does not list this node.
    Bootstrap(ClusterId),
    /// The cluster did not admit this node, for this reason.
    Admission(String),
    /// As many members reject this node's secrets as accept them.
    OtherSecret(SecretConflict),
    /// An operator removed the member with this name.
    NameRemoved(String),
    /// The standby with this name was being promoted, and does not answer.
    Promotion(String),
}

/// The remedy for two clusters of which neither replaces the other. Both clusters give the same text, so it prefers neither.
const CHOOSE_CLUSTER: &str = "Choose the cluster to keep; the changes that only the other cluster has acknowledged are lost. Stop all \
    managers of that other cluster, move their data folders aside, and start them";

/// The remedy for a founder beside the running cluster that it was to replace.
const CHOOSE_FOUNDER: &str = "To keep the running cluster, move this data folder aside and start this manager: that loses the changes \
    which only this folder has. To keep this folder, stop the managers of the running cluster, remove the file `restore.refused` from \
    this folder, and start this manager before them: that loses the changes which only the running cluster has, so back it up first";

/// Why a node must not start or continue. Most of these need an operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartRefusal {
    #[error(
        "{0} was configured with other members, other addresses or another number of groups than this node"
    )]
    ListsDiffer(String),
    #[error("the members belong to different clusters: {0} and {1}. {CHOOSE_CLUSTER}")]
    TwoClusters(ClusterId, ClusterId),
    #[error("this node belongs to cluster {ours}, the other members to cluster {theirs}. {CHOOSE_CLUSTER}")]
    AnotherCluster { ours: ClusterId, theirs: ClusterId },
    #[error(
        "this node belongs to cluster {ours}, which the restored or promoted cluster {theirs} has replaced; it joins that one when it \
         starts, and the changes that only cluster {ours} has are lost"
    )]
    Replaced { ours: ClusterId, theirs: ClusterId },
    #[error(
        "this node was restored from cluster {0}, but a majority of that cluster runs and may have newer data. {CHOOSE_FOUNDER}"
    )]
    NotLost(ClusterId),
    #[error(
        "this manager was promoted, but cluster {0} has served since or has withdrawn the promotion. Each may have acknowledged changes that the \
         other lacks. \
         {CHOOSE_FOUNDER}"
    )]
    PromotionOvertaken(ClusterId),
    #[error(
        "this restore was refused before, because another cluster has served since the restore or the promotion. {CHOOSE_FOUNDER}"
    )]
    RefusedRestore,
    #[error(
        "this standby was promoted or restored, but the serving site of cluster {0} runs; it joins as a standby again"
    )]
    SiteReturned(ClusterId),
    #[error(
        "{name} joined with `site = {joined:?}`, which decided whether it votes, and now has `site = {set:?}`. To move it, run \
         `vedette ctl member remove {name}` and `vedette ctl member add {name}`, and start it; otherwise set its site back"
    )]
    OtherSite { name: String, joined: String, set: String },
    #[error("{0} has the same id as this node: one of the two data folders is a copy")]
    SameId(String),
    #[error("another node runs under the name {name}, at {address}, with id {id}")]
    SameName { name: String, id: NodeId, address: String },
    #[error("node {id} ({name}) was replaced or removed; when it starts again it joins as a new member")]
    Gone { name: String, id: NodeId },
    #[error("{0} was removed from the cluster; `vedette ctl member add {0}` lets it join again")]
    Removed(String),
    #[error(
        "the data folder is an old copy: it ends before start {ours} of {name}, and the cluster has seen start {latest}; \
         it joins as a new member when it starts while the other managers have a majority"
    )]
    OldCopy { name: String, latest: u64, ours: u64 },
    #[error(
        "the data folder is an old copy, from the time when {0} was the only voting manager; \
         it joins as a new member when it starts while the other managers have a majority"
    )]
    Outgrown(String),
    #[error(
        "{0} has served on a disk from before a switchover, and the changes that its site has accepted since then are lost; \
         it joins as a standby when it starts. Restart the dispatchers and API servers of this site"
    )]
    MissedSwitchover(String),
    #[error(
        "the cluster is at level {needed}, this build supports level {ours} at most: its upgrade was finished; \
         start the newer release"
    )]
    OldBuild { needed: u32, ours: u32 },
    #[error(transparent)]
    OldMember(ReleaseTooOld),
    #[error("{0}")]
    OtherSecret(SecretConflict),
}

/// Decides from the answers. `me` belongs to no cluster.
pub fn decide(me: &NodeInfo, declared: &Declared, answers: &[Answer]) -> BootstrapAction {
    let answers = &without_lost(answers, None);
    if let Some(refusal) = conflict(me, answers) {
        return BootstrapAction::Refuse(refusal);
    }
    let topology = match clusters(answers) {
        Ok(topology) => topology,
        Err(refusal) => return BootstrapAction::Refuse(refusal),
    };
    if let Err(old) = releases::check(me.supports, topology, answers.iter().filter_map(Answer::expected)) {
        return BootstrapAction::Refuse(StartRefusal::OldMember(old));
    }
    match topology {
        None => found_cluster(me, declared, answers),
        Some(topology) => join_existing(me, declared, topology, answers),
    }
}

/// Returns why a node may not continue whose id was removed from the topology.
pub fn removal(me: &NodeInfo, topology: &Topology) -> Option<StartRefusal> {
    let is_gone = topology.gone.contains_key(&me.id);
    is_gone.then(|| {
        if topology.barred.contains_key(&me.name) {
            StartRefusal::Removed(me.name.clone())
        } else {
            StartRefusal::Gone { name: me.name.clone(), id: me.id }
        }
    })
}

/// Returns a conflict between two nodes with the same id or the same name.
pub fn conflict(me: &NodeInfo, answers: &[Answer]) -> Option<StartRefusal> {
    answers.iter().find_map(|answer| {
        let info = answer.expected()?;
        match (info.name == me.name, info.id == me.id) {
            (false, true) => Some(StartRefusal::SameId(info.name.clone())),
            (true, false) => Some(StartRefusal::SameName {
                name: info.name.clone(),
                id: info.id,
                address: answer.address.clone(),
            }),
            _ => None,
        }
    })
}

/// Returns the newest topology of the cluster. After an interrupted bootstrap, initial topologies of two clusters
/// may exist; at most one of them gets bootstrapped, and that one counts.
fn clusters(answers: &[Answer]) -> Result<Option<&Topology>, StartRefusal> {
    let names: BTreeSet<_> =
        answers.iter().filter_map(Answer::expected).filter_map(NodeInfo::cluster).collect();
    let topologies: Vec<_> = names.iter().filter_map(|cluster| newest_topology(answers, *cluster)).collect();
    let bootstrapped: Vec<_> = topologies.iter().filter(|topology| topology.is_bootstrapped()).collect();
    match bootstrapped[..] {
        [one, other, ..] => Err(StartRefusal::TwoClusters(one.cluster, other.cluster)),
        [one] => Ok(Some(one)),
        [] => Ok(topologies.first().copied()),
    }
}

fn join_existing(
    me: &NodeInfo,
    declared: &Declared,
    topology: &Topology,
    answers: &[Answer],
) -> BootstrapAction {
    let cluster = topology.cluster;
    if topology.barred.contains_key(&me.name) {
        return BootstrapAction::Wait(WaitReason::NameRemoved(me.name.clone()));
    }
    if let Some(refusal) = removal(me, topology) {
        return BootstrapAction::UseNewId(refusal);
    }
    if topology.level > me.supports {
        return BootstrapAction::Refuse(StartRefusal::OldBuild { needed: topology.level, ours: me.supports });
    }
    if topology.members.contains_key(&me.id) {
        return BootstrapAction::Adopt(topology.clone());
    }
    if !topology.is_bootstrapped() {
        return BootstrapAction::Wait(WaitReason::Bootstrap(cluster));
    }
    // The topology of a lower level has no sites, so this node would become a voter.
    if topology.level < SITE_LEVEL && me.site != declared.first_site() {
        return BootstrapAction::Wait(WaitReason::Admission(NotAdmitted::Site(topology.level).to_string()));
    }
    let at =
        answers.iter().filter(|answer| answer.expected().is_some_and(|info| info.cluster() == Some(cluster)));
    let at = at.map(|answer| answer.address.clone()).collect();
    BootstrapAction::Join { cluster, level: topology.level, at }
}

fn found_cluster(me: &NodeInfo, declared: &Declared, answers: &[Answer]) -> BootstrapAction {
    let is_founder =
        me.site == declared.first_site() && declared.members.iter().any(|member| member.name == me.name);
    let mut founders = BTreeMap::new();
    let mut silent = Vec::new();
    let mut set_aside = Vec::new();
    let mut answered = 0;
    for member in &declared.members {
        let info = if member.name == me.name { Some(me) } else { info_of(answers, &member.name) };
        // A member of the other site with a digest would found a cluster of its own.
        let digest = if member.site == me.site { me.declared } else { 0 };
        match info {
            Some(info) if is_founder && info.declared != digest => {
                return BootstrapAction::Refuse(StartRefusal::ListsDiffer(info.name.clone()));
            }
            Some(info) => {
                set_aside.extend(info.set_aside.then(|| info.name.clone()));
                // Each member adds its advertised address and its secrets later, when its start is committed.
                let advertise = String::new();
                let secrets = Vec::new();
                let record = Member { advertise, secrets, ..info.member(&member.grpc) };
                founders.extend((member.site == declared.first_site()).then_some((info.id, record)));
                answered += 1;
            }
            None => silent.extend(missing(answers, &member.name)),
        }
    }
    match founders.first_key_value() {
        _ if answered < declared.members.len() => BootstrapAction::Wait(WaitReason::NoAnswer(silent)),
        _ if !set_aside.is_empty() => BootstrapAction::Wait(WaitReason::DataSetAside(set_aside)),
        Some((id, lowest)) if *id != me.id => BootstrapAction::Wait(WaitReason::Founder(lowest.name.clone())),
        _ => BootstrapAction::Found(founders),
    }
}

/// Returns the expected name and why it did not answer.
pub fn missing(answers: &[Answer], name: &str) -> Option<String> {
    answers.iter().find(|answer| answer.name == name).map(Answer::describe)
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitReason::NoAnswer(who) => write!(f, "waiting for {}", who.join(", ")),
            WaitReason::DataSetAside(who) => write!(
                f,
                "waiting for a member that has the data of the cluster: {} belonged to one and set their stores aside; \
                 start a member that still has its data, and add it to `manager.members` if it is not there; \
                 if none has, stop them and move what is in the newest `quarantine-` folder \
                 back on a majority; or empty all data folders, quarantine included, to start over, which loses all data",
                who.join(", ")
            ),
            WaitReason::Founder(name) => write!(f, "waiting for {name} to found the cluster"),
            WaitReason::Bootstrap(cluster) => {
                write!(f, "waiting until the founders have completed cluster {cluster}")
            }
            WaitReason::Admission(reason) => write!(f, "waiting to be admitted: {reason}"),
            WaitReason::OtherSecret(conflict) => {
                write!(f, "waiting for members with the same secret: {conflict}")
            }
            WaitReason::Promotion(name) => write!(
                f,
                "waiting for {name}, which was being promoted and may have founded a cluster that replaces this one: start it. \
                 If it is lost, run `vedette ctl site withdraw` at its site, which loses the changes that it has acknowledged"
            ),
            WaitReason::NameRemoved(name) => write!(
                f,
                "{name} was removed from the cluster: it joins again after `vedette ctl member add {name}`"
            ),
        }
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
pub mod tests;
