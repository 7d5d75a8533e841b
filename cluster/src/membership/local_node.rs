//! What this node tells others about itself, and what it knows about them: addresses, nonces, the topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use placement::topology::Member;
use placement::{ClusterId, GroupId, NodeId, Topology, host_port};
use proto::v1::Envelope;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::clocks::SharedWallClocks;
use crate::clocks::alarm::Alarm;
use crate::config::{DeclaredMember, NodeConfig, lowest_level};
use crate::machine;
use crate::membership::agreement::AgreementFile;
use crate::membership::data_folder::Identity;
use crate::membership::node_info::{NodeInfo, recency};
use crate::secrets::{Nonce, PROOF};

/// Nonces that are kept; beyond this number those of non-members are dropped.
const NONCES: usize = 256;

/// Clones share their state.
#[derive(Clone)]
pub struct LocalNode(Arc<Shared>);

struct Shared {
    identity: RwLock<Identity>,
    config: NodeConfig,
    /// The digest of the declared members.
    declared: u64,
    /// This node's nonce; proofs sent to this node are made over it.
    nonce: Nonce,
    nonces: RwLock<BTreeMap<NodeId, Nonce>>,
    /// Empty until this node belongs to a cluster.
    topology: watch::Sender<Arc<Topology>>,
    /// Addresses that members reported and that the topology does not have yet.
    moved: RwLock<BTreeMap<NodeId, Member>>,
    /// Starts of members whose advertised address another node answered at.
    distrusted: Mutex<BTreeSet<(NodeId, u64)>>,
    wall_clocks: SharedWallClocks,
    recheck: Notify,
    /// Ends the rest of each [`Alarm`].
    changes: watch::Sender<()>,
    /// This node leaves the cluster on its own request.
    leaving: AtomicBool,
    /// A successor of this node's cluster has answered.
    replaced: AtomicBool,
    /// See `succession::rivals`.
    rivals: Mutex<Vec<String>>,
    agreement: AgreementFile,
}

/// Identifies the sender; part of every message between nodes.
#[derive(Clone, Copy, Debug)]
pub struct EnvelopeHeader {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub incarnation: u64,
}

impl EnvelopeHeader {
    pub fn to(&self, group: GroupId, target: NodeId) -> Envelope {
        Envelope {
            group: group.0,
            source: self.node.0,
            target: target.0,
            cluster: self.cluster.0,
            incarnation: self.incarnation,
        }
    }
}

impl LocalNode {
    pub fn new(config: &NodeConfig, identity: Identity, topology: Option<Topology>) -> LocalNode {
        let local = LocalNode(Arc::new(Shared {
            identity: RwLock::new(identity),
            config: config.clone(),
            declared: config.declared.digest(&config.site),
            nonce: rand::random(),
            nonces: RwLock::default(),
            topology: watch::Sender::new(Arc::new(topology.unwrap_or_default())),
            moved: RwLock::default(),
            distrusted: Mutex::default(),
            wall_clocks: SharedWallClocks::default(),
            recheck: Notify::new(),
            changes: watch::Sender::new(()),
            leaving: AtomicBool::new(false),
            replaced: AtomicBool::new(false),
            rivals: Mutex::default(),
            agreement: AgreementFile::new(&config.data),
        }));
        local.follow_topology();
        local
    }

    pub fn identity(&self) -> Identity {
        self.0.identity.read().clone()
    }

    /// Replaces the identity: the node got a new id, or belongs to a cluster now.
    pub fn set_identity(&self, identity: Identity, topology: Option<Topology>) {
        *self.0.identity.write() = identity;
        self.0.topology.send_replace(Arc::new(topology.unwrap_or_default()));
        self.follow_topology();
    }

    pub fn info(&self) -> NodeInfo {
        let Identity { id, name, incarnation, cluster, set_aside } = self.identity();
        let topology = cluster.map(|_| Topology::clone(&self.topology()));
        let declared = self.0.declared;
        let supports = self.0.config.levels.supports;
        let sip = self.0.config.sip.clone();
        let level = topology.as_ref().map_or(supports, |topology| topology.level);
        let moved = self.0.moved.read().clone();
        NodeInfo {
            name,
            id,
            incarnation,
            declared,
            sip,
            advertise: self.0.config.advertise.clone().unwrap_or_default(),
            site: self.0.config.site.clone(),
            level,
            supports,
            secrets: self.0.config.secrets.clone(),
            set_aside,
            topology,
            moved: moved.into_iter().collect(),
            agreed_founder: self.0.agreement.open().map(|agreement| agreement.founder),
            withdrawn_founder: self.0.agreement.withdrawn().map(|agreement| agreement.founder),
        }
    }

    /// Returns how this start appears to other nodes.
    pub fn member(&self) -> Member {
        self.info().member(&self.0.config.grpc)
    }

    /// Returns this node's entry for the topology.
    pub fn topology_entry(&self) -> Member {
        let member = Member { zone: self.0.config.spread.zone.clone(), ..self.member() };
        let level = member.level;
        member.at_level(level)
    }

    pub fn header(&self) -> EnvelopeHeader {
        let Identity { id, incarnation, cluster, .. } = self.identity();
        EnvelopeHeader { cluster: cluster.unwrap_or_default(), node: id, incarnation }
    }

    pub fn topology(&self) -> Arc<Topology> {
        self.0.topology.borrow().clone()
    }

    /// Returns whether the cluster must raise its level before this build serves it.
    pub fn is_level_too_low(&self) -> bool {
        self.0.topology.borrow().level < lowest_level(self.0.config.levels.supports)
    }

    pub fn is_standby(&self, node: NodeId) -> bool {
        self.0.topology.borrow().standby.contains(&node)
    }

    /// Returns whether the node with this name is at the other site, according to the topology or the configuration.
    pub fn is_far(&self, name: &str) -> bool {
        let topology = self.topology();
        let listed = topology.members.values().find(|member| member.name == name).map(|member| &member.site);
        listed
            .or_else(|| self.declared_member(name).map(|member| &member.site))
            .is_some_and(|site| *site != self.0.config.site)
    }

    fn declared_member(&self, name: &str) -> Option<&DeclaredMember> {
        self.0.config.declared.members.iter().find(|member| member.name == name)
    }

    pub fn watch_topology(&self) -> watch::Receiver<Arc<Topology>> {
        self.0.topology.subscribe()
    }

    /// Returns the timer for a loop that checks something at this interval.
    pub fn alarm(&self, period: Duration) -> Alarm {
        Alarm::new(period, self.0.changes.subscribe())
    }

    /// Reports a change of the topology, or of the role or the lease of a group.
    pub fn note_change(&self) {
        self.0.changes.send_replace(());
    }

    /// Stores a newer topology of the same cluster; an older one changes nothing.
    pub fn set_topology(&self, topology: Topology) {
        self.0.topology.send_if_modified(|known| {
            let newer = known.cluster == topology.cluster && recency(known) < recency(&topology);
            if newer {
                *known = Arc::new(topology);
            }
            newer
        });
        self.note_change();
        self.follow_topology();
    }

    fn follow_topology(&self) {
        let me = self.header().node;
        let topology = self.topology();
        self.0.wall_clocks.send_modify(|clocks| clocks.set_members(me, &topology, Instant::now()));
        self.read_own_clock();
        self.update_dial_addresses();
    }

    pub fn wall_clocks(&self) -> &SharedWallClocks {
        &self.0.wall_clocks
    }

    pub fn read_own_clock(&self) {
        self.record_clock(self.header().node, machine::wall());
    }

    /// Stores the time that the wall clock of a node has just shown.
    pub fn record_clock(&self, node: NodeId, time: u64) {
        self.0.wall_clocks.send_modify(|clocks| clocks.record(node, time, Instant::now()));
    }

    /// Stores the address that a node reported. All members may have moved while they were stopped, and the topology
    /// can only be updated once they reach each other. Until then a start later than the one in the topology counts.
    pub fn record_member(&self, cluster: ClusterId, node: NodeId, member: Member) {
        if !member.advertise.is_empty() && !host_port::is_valid(&member.advertise) {
            return;
        }
        let topology = self.topology();
        let mut moved = self.0.moved.write();
        moved.retain(|node, report| self.is_newer(&topology, *node, report));
        if cluster == topology.cluster && self.is_newer(&topology, node, &member) {
            // Ids are not fixed before the bootstrap: the name identifies a member.
            moved.retain(|_, report| report.name != member.name);
            moved.insert(node, member);
        }
        drop(moved);
        self.update_dial_addresses();
    }

    /// Stores an address that another node passed on. An address from the member itself takes precedence unless that
    /// is from an earlier start.
    pub fn record_reported_member(&self, cluster: ClusterId, node: NodeId, member: Member) {
        let known = self.0.moved.read().values().find(|report| report.name == member.name).cloned();
        if known.is_none_or(|known| known.incarnation < member.incarnation) {
            self.record_member(cluster, node, member);
        }
    }

    /// Marks the advertised address of a member as wrong because another node answered there. Until its next start
    /// the member is dialled at its declared address only.
    pub fn distrust_address(&self, address: &str) {
        let members = self.advertising();
        let distrusted = members.into_iter().filter(|(_, member)| member.grpc == address);
        self.0.distrusted.lock().extend(distrusted.map(|(node, member)| (node, member.incarnation)));
        self.update_dial_addresses();
    }

    /// Updates the addresses that are dialled before the declared ones.
    fn update_dial_addresses(&self) {
        let mut members = self.advertising();
        let mut distrusted = self.0.distrusted.lock();
        distrusted.retain(|(node, start)| members.get(node).map(|member| member.incarnation) == Some(*start));
        members.retain(|node, member| !distrusted.contains(&(*node, member.incarnation)));
        let address = |member: Member| (self.dial_address(&member.grpc).to_owned(), member.advertise);
        self.0.config.internal_tls.advertised().replace(members.into_values().map(address).collect());
    }

    /// Members with an advertised address; before there is a topology, all nodes that reported one.
    fn advertising(&self) -> BTreeMap<NodeId, Member> {
        let topology = self.topology();
        let moved = self.0.moved.read();
        let report = moved.iter().filter(|(node, report)| self.is_newer(&topology, **node, report));
        let members = topology.members.iter().chain(report).map(|(node, member)| (*node, member.clone()));
        // A reported address replaces the one in the topology.
        let members: BTreeMap<_, _> = members.collect();
        members.into_iter().filter(|(_, member)| !member.advertise.is_empty()).collect()
    }

    /// Returns this node's nonce, which others hash into their proofs.
    pub fn nonce(&self) -> &Nonce {
        &self.0.nonce
    }

    /// Returns the sender of a valid proof.
    pub fn verify_proof(&self, proof: &[u8]) -> Option<NodeId> {
        self.0.config.keys.verify_proof(proof, &self.0.nonce)
    }

    /// Returns the proof for the node with this nonce.
    pub fn proof_for_nonce(&self, nonce: &Nonce) -> [u8; PROOF] {
        self.0.config.keys.prove(self.identity().id, nonce)
    }

    /// Returns the proof for a node; `None` while its nonce is not known.
    pub fn proof_for(&self, node: NodeId) -> Option<[u8; PROOF]> {
        let nonce = *self.0.nonces.read().get(&node)?;
        Some(self.proof_for_nonce(&nonce))
    }

    /// Stores the nonce of another node.
    pub fn record_nonce(&self, node: NodeId, nonce: Nonce) {
        let mut nonces = self.0.nonces.write();
        if nonces.len() >= NONCES {
            let topology = self.topology();
            nonces.retain(|node, _| topology.members.contains_key(node));
        }
        nonces.insert(node, nonce);
    }

    /// Returns the gRPC address of a member.
    pub fn address_of(&self, node: NodeId) -> Option<String> {
        let topology = self.topology();
        let known = topology.members.get(&node)?;
        let moved = self.0.moved.read();
        let report = moved.get(&node).filter(|report| self.is_newer(&topology, node, report));
        Some(report.unwrap_or(known).grpc.clone())
    }

    /// Returns the address to dial, which differs from the declared one only in tests.
    pub fn dial_address<'a>(&'a self, address: &'a str) -> &'a str {
        self.0.config.detours.get(address).map_or(address, String::as_str)
    }

    /// Returns the address that is dialled before `address`, if the member advertised one.
    pub fn advertised(&self, address: &str) -> Option<String> {
        self.0.config.internal_tls.advertised().of(self.dial_address(address))
    }

    /// Returns the connector for these addresses.
    pub fn connector(&self) -> tls::StreamConnector {
        self.0.config.internal_tls.connector()
    }

    /// Marks this node as leaving: from now on it is expected that other members no longer know it.
    pub fn start_leaving(&self) {
        self.0.leaving.store(true, Ordering::Relaxed);
    }

    pub fn is_leaving(&self) -> bool {
        self.0.leaving.load(Ordering::Relaxed)
    }

    pub fn agreement(&self) -> &AgreementFile {
        &self.0.agreement
    }

    pub fn rivals(&self) -> Vec<String> {
        self.0.rivals.lock().clone()
    }

    pub fn set_rivals(&self, rivals: Vec<String>) {
        *self.0.rivals.lock() = rivals;
    }

    pub fn set_replaced(&self) {
        self.0.replaced.store(true, Ordering::Relaxed);
    }

    pub fn is_replaced(&self) -> bool {
        self.0.replaced.load(Ordering::Relaxed)
    }

    /// Requests a recheck of this node's membership: another member rejected its message.
    pub fn request_recheck(&self) {
        self.0.recheck.notify_one();
    }

    /// Waits for the next `request_recheck`.
    pub async fn recheck_requested(&self) {
        self.0.recheck.notified().await;
    }

    /// Returns whether a report is newer than the topology's entry. Before there is a topology, only declared
    /// members count.
    fn is_newer(&self, topology: &Topology, node: NodeId, report: &Member) -> bool {
        let is_advertised = !report.advertise.is_empty();
        match topology.members.get(&node) {
            Some(known) if report.incarnation == known.incarnation => {
                known.advertise.is_empty() && is_advertised
            }
            Some(known) => report.incarnation > known.incarnation,
            None => {
                let declared = self.declared_member(&report.name).map(|member| &member.grpc);
                topology.members.is_empty() && is_advertised && declared == Some(&report.grpc)
            }
        }
    }
}
