//! What a node tells others about itself, and the answers of the nodes that were asked.

use bytes::Bytes;
use placement::topology::{MAX_MEMBERS, Member};
use placement::{ClusterId, NodeId, Topology};
use proto::v1;

use crate::machine;
use crate::secrets::Nonce;
use crate::topology::wire;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    pub name: String,
    pub id: NodeId,
    pub incarnation: u64,
    /// Digest of the members and groups in its configuration.
    pub declared: u64,
    pub sip: String,
    /// The address to dial before the declared one; may be empty.
    pub advertise: String,
    pub site: String,
    /// The level of its cluster; the supported level while it belongs to none.
    pub level: u32,
    /// The highest level that its build supports.
    pub supports: u32,
    /// Names of its secrets; see [`Member::secrets`].
    pub secrets: Vec<u64>,
    /// Its data folder holds a quarantined store that may contain data of a cluster.
    pub set_aside: bool,
    /// The newest topology that it knows; `None` while it belongs to no cluster.
    pub topology: Option<Topology>,
    /// Members that reported a newer address to it than its topology has.
    pub moved: Vec<(NodeId, Member)>,
    /// The founder of a promotion that it has agreed to; see `agreement`.
    pub agreed_founder: Option<NodeId>,
    /// The founder of a promotion that an operator has withdrawn.
    pub withdrawn_founder: Option<NodeId>,
}

/// The answer, or the failure, of one node that was asked who it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// Name of the node that is expected at the address.
    pub name: String,
    pub address: String,
    pub info: Result<NodeInfo, String>,
}

impl NodeInfo {
    pub fn cluster(&self) -> Option<ClusterId> {
        self.topology.as_ref().map(|topology| topology.cluster)
    }

    /// Returns the topology entry of this node at the given address.
    pub fn member(&self, grpc: &str) -> Member {
        Member {
            name: self.name.clone(),
            grpc: grpc.to_owned(),
            sip: self.sip.clone(),
            advertise: self.advertise.clone(),
            incarnation: self.incarnation,
            level: self.level,
            secrets: self.secrets.clone(),
            site: self.site.clone(),
            // The node reports it once it is a member.
            zone: String::new(),
        }
    }
}

impl Answer {
    /// Returns the answer that this node would give, for a count that includes this node.
    pub fn own(info: NodeInfo) -> Answer {
        Answer { name: info.name.clone(), address: String::new(), info: Ok(info) }
    }

    /// Returns the answer if it came from the expected node. Where names are resolved to addresses that move, an
    /// address may lead to another node for a while.
    pub fn expected(&self) -> Option<&NodeInfo> {
        self.info.as_ref().ok().filter(|info| info.name == self.name)
    }

    /// Returns the expected name and why it did not answer, for an operator.
    pub fn describe(&self) -> String {
        match &self.info {
            Ok(info) => format!("{} ({} answers as {})", self.name, self.address, info.name),
            Err(error) => format!("{} ({}: {error})", self.name, self.address),
        }
    }
}

/// Returns the answer of the node with this name, at whatever address.
pub fn info_of<'a>(answers: &'a [Answer], name: &str) -> Option<&'a NodeInfo> {
    answers.iter().filter(|answer| answer.name == name).find_map(Answer::expected)
}

/// Returns the answer of this member, or why there is none, for an operator.
pub fn answer_by<'a>(answers: &'a [Answer], node: NodeId, name: &str) -> Result<&'a NodeInfo, String> {
    let answer = answers.iter().find(|answer| answer.name == name).ok_or("does not answer")?;
    match &answer.info {
        Ok(info) if info.id == node => Ok(info),
        Ok(info) => Err(format!("does not answer: {} is node {} ({})", answer.address, info.id, info.name)),
        Err(error) => Err(format!("does not answer at {}: {error}", answer.address)),
    }
}

/// Returns the newest topology of a cluster among the answers.
pub fn newest_topology(answers: &[Answer], cluster: ClusterId) -> Option<&Topology> {
    let topologies = answers.iter().filter_map(Answer::expected).filter_map(|info| info.topology.as_ref());
    topologies.filter(|topology| topology.cluster == cluster).max_by_key(|topology| recency(topology))
}

/// Orders the topologies of a cluster. The version alone would do, but a site that has served on older disks has used versions again.
pub fn recency(topology: &Topology) -> (u64, u64) {
    (topology.members_version, topology.version)
}

pub fn introduce(info: NodeInfo, nonce: &Nonce) -> v1::Introduction {
    v1::Introduction {
        cluster: info.cluster().unwrap_or_default().0,
        directory: info.topology.as_ref().map(wire::record),
        name: info.name,
        node: info.id.0,
        incarnation: info.incarnation,
        declared: info.declared,
        sip: info.sip,
        level: info.level,
        supports: info.supports,
        secrets: info.secrets,
        set_aside: info.set_aside,
        advertise: info.advertise,
        site: info.site,
        heard: info.moved.iter().map(|(node, member)| wire::member(*node, member)).collect(),
        nonce: Bytes::copy_from_slice(nonce),
        agreed_founder: info.agreed_founder.map(|founder| founder.0),
        withdrawn_founder: info.withdrawn_founder.map(|founder| founder.0),
        wall_ms: Some(machine::wall()),
    }
}

pub fn read(info: v1::Introduction) -> Result<NodeInfo, wire::BadRecord> {
    let topology = match info.cluster {
        0 => None,
        _ => Some(wire::read_record(info.directory.ok_or(wire::BadRecord::Part("the record"))?)?),
    };
    Ok(NodeInfo {
        name: info.name,
        id: NodeId(info.node),
        incarnation: info.incarnation,
        declared: info.declared,
        sip: info.sip,
        level: info.level,
        // A build of level 1 sends `level` only.
        supports: info.supports.max(info.level),
        secrets: info.secrets,
        set_aside: info.set_aside,
        topology,
        advertise: info.advertise,
        site: info.site,
        moved: info.heard.into_iter().take(MAX_MEMBERS).map(wire::read_member).collect(),
        agreed_founder: info.agreed_founder.map(NodeId),
        withdrawn_founder: info.withdrawn_founder.map(NodeId),
    })
}
