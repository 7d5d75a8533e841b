//! The gRPC service `Membership`: tells other nodes who this node is, and admits new members.
//!
//! `hello` is answered from the start on, before the node takes part in anything. `join` is answered by members: for
//! a node with a new id, which replaces the old id of its name or is an additional member.
//!
//! The member that is asked proposes the change to the system group, and only while no other change of members is in
//! progress in any group. So a group never has two absent members because of joins. The change names the version of
//! the member list it was decided for and is refused in the log if the list has changed. A node that is refused asks
//! again, so nodes that join at the same time are admitted one after another.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use placement::topology::{Member, MembersVersion, TopologyChange};
use placement::{ClusterId, NodeId, Topology, host_port, timeouts};
use proto::v1::{self, DirectoryRecord, HelloRequest, JoinRequest};
use rpc::v1::membership_server::{Membership, MembershipServer};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};
use tracing::info;

use crate::control::keeper::{self, ChangeOutcome};
use crate::control::members::Members;
use crate::membership::discovery_client::ADMISSION_WAIT;
use crate::membership::local_node::LocalNode;
use crate::membership::member_changes::member_to_replace;
use crate::membership::node_info::introduce;
use crate::secrets::Nonce;
use crate::topology::wire;

/// Concurrent join requests; another one is refused and has to be repeated.
const JOINING: usize = 8;
const NAME_LIMIT: usize = 255;

/// Clones share their state.
#[derive(Clone)]
pub struct DiscoveryService {
    local: LocalNode,
    members: Arc<OnceLock<Members>>,
    slots: Arc<Semaphore>,
}

impl DiscoveryService {
    pub fn new(local: LocalNode) -> DiscoveryService {
        DiscoveryService { local, members: Arc::default(), slots: Arc::new(Semaphore::new(JOINING)) }
    }

    /// Starts answering join requests: this node is a member now.
    pub fn open(&self, members: Members) {
        // Called once, when the node's groups have started.
        let _ = self.members.set(members);
    }

    pub fn into_server(self) -> MembershipServer<DiscoveryService> {
        MembershipServer::new(self)
    }
}

impl Membership for DiscoveryService {
    async fn hello(&self, request: Request<HelloRequest>) -> Result<Response<v1::Introduction>, Status> {
        let HelloRequest { cluster, member, proof, nonce, wall_ms } = request.into_inner();
        let member = member.map(wire::read_member);
        let proven = member.as_ref().is_some_and(|(node, _)| self.local.verify_proof(&proof) == Some(*node));
        if let (Some((node, _)), true, Ok(nonce)) = (&member, proven, Nonce::try_from(&nonce[..])) {
            self.local.record_nonce(*node, nonce);
            // The age of a request is unknown, so its time counts only until this node has asked. The first election may come before that.
            if let Some(time) = wall_ms.filter(|_| !self.local.wall_clocks().borrow().has_read(*node)) {
                self.local.record_clock(*node, time);
            }
        }
        if let Some((node, member)) = member
            && host_port::is_valid(&member.grpc)
            && proven
        {
            self.local.record_member(ClusterId(cluster), node, member);
        }
        Ok(Response::new(introduce(self.local.info(), self.local.nonce())))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<DirectoryRecord>, Status> {
        let members =
            self.members.get().ok_or_else(|| Status::unavailable("this node is not a member yet"))?;
        let _slot = self.slots.try_acquire().map_err(|_| Status::unavailable("other nodes are joining"))?;
        let JoinRequest { cluster, member, proof } = request.into_inner();
        if cluster != self.local.header().cluster.0 {
            return Err(Status::failed_precondition("this node belongs to another cluster"));
        }
        let (node, member) = member
            .map(wire::read_member)
            .ok_or_else(|| Status::invalid_argument("the request has no member"))?;
        let named = !member.name.is_empty() && member.name.len() <= NAME_LIMIT;
        let is_advertised = member.advertise.is_empty() || host_port::is_valid(&member.advertise);
        if node.0 == 0
            || !named
            || !host_port::is_valid(&member.grpc)
            || !host_port::is_valid(&member.sip)
            || !is_advertised
        {
            return Err(Status::invalid_argument("a member needs an id, a name and valid addresses"));
        }
        if self.local.verify_proof(&proof) != Some(node) {
            let text = format!(
                "{} has another `secret` than the cluster: give it the one that the other managers have",
                member.name
            );
            return Err(Status::unauthenticated(text));
        }
        let topology = members.admit(node, member).await?;
        Ok(Response::new(wire::record(&topology)))
    }
}

const COMMIT_WAIT: Duration = timeouts::below(Duration::from_secs(5), ADMISSION_WAIT);

impl Members {
    /// Admits the node. Returns the committed topology that lists the node.
    async fn admit(&self, node: NodeId, member: Member) -> Result<Topology, Status> {
        let topology = self.local.topology();
        if topology.members.get(&node).is_some_and(|known| known.name == member.name) {
            return Ok(Topology::clone(&topology));
        }
        let old = self.replaced_id(&topology, node, &member).await?;
        let seen = MembersVersion(topology.members_version);
        let name = member.name.clone();
        let change = match old {
            Some(old) => TopologyChange::MemberReplaced { seen, old, new: node, member },
            None => TopologyChange::MemberAdded { seen, node, member },
        };
        match keeper::commit(&self.requests, change, COMMIT_WAIT).await {
            ChangeOutcome::Committed(Ok(())) => {
                let replaced = old.map(|old| old.to_string());
                info!(name, id = %node, replaced, "Admitted a new member");
                self.topology_with(node).await
            }
            ChangeOutcome::Committed(Err(refused)) => Err(Status::aborted(refused.to_string())),
            ChangeOutcome::Unknown => {
                Err(Status::unavailable("no majority of the members committed the change in time"))
            }
        }
    }

    /// Returns the id that the node replaces; `None` if its name is new.
    async fn replaced_id(
        &self,
        topology: &Topology,
        node: NodeId,
        member: &Member,
    ) -> Result<Option<NodeId>, Status> {
        let groups: Vec<_> = self.groups.members(topology);
        let old = member_to_replace(topology, &groups, node, &member.name);
        let old = old.map_err(|reason| Status::unavailable(reason.to_string()))?;
        let Some(old) = old else { return Ok(None) };
        // The declared address may already lead to the new node; elsewhere the old node may still run.
        let address = &topology.members[&old].grpc;
        match self.discovery.ask_node(&self.local, &member.name, address).await {
            Ok(said) if said.id == old => {
                let text = format!("{} is still running at {address}, with id {old}", member.name);
                Err(Status::failed_precondition(text))
            }
            _ => Ok(Some(old)),
        }
    }

    /// Waits until the committed topology is published.
    async fn topology_with(&self, node: NodeId) -> Result<Topology, Status> {
        let mut watch = self.local.watch_topology();
        let wait = watch.wait_for(|topology| topology.members.contains_key(&node));
        match tokio::time::timeout(COMMIT_WAIT, wait).await {
            Ok(Ok(topology)) => Ok(Topology::clone(&topology)),
            _ => Err(Status::unavailable("the members changed again")),
        }
    }
}
