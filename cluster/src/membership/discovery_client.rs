//! Asks other nodes who they are, and asks a cluster for admission.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::{NodeId, Topology};
use proto::v1::{self, HelloRequest, JoinRequest};
use rpc::v1::membership_client::MembershipClient;
use tokio::time::Instant;
use tonic::Request;
use tonic::transport::Channel;

use crate::config::{Declared, FAR_WAIT};
use crate::machine;
use crate::membership::agreement::ignore_withdrawn;
use crate::membership::local_node::LocalNode;
use crate::membership::node_info::{self, Answer, NodeInfo};
use crate::secrets::Nonce;
use crate::topology::wire;

/// A node of the same site that takes longer counts as silent.
const ANSWER_WAIT: Duration = Duration::from_millis(500);
/// The system group commits an admission before it is answered.
pub const ADMISSION_WAIT: Duration = Duration::from_secs(8);
/// Above the size of a topology of 64 members with the longest names and addresses.
const MESSAGE_LIMIT: usize = 256 * 1024;

/// The connections to other nodes, by dialled address.
#[derive(Default)]
pub struct DiscoveryClient(Mutex<BTreeMap<String, Connection>>);

struct Connection {
    channel: Channel,
    /// The nonce in the latest answer from this address.
    nonce: Option<Nonce>,
}

impl DiscoveryClient {
    /// Asks all declared members, and all members of the topologies that this node and the answers contain.
    pub async fn ask_known_nodes(&self, local: &LocalNode, declared: &Declared) -> Vec<Answer> {
        let first = places(local, declared, &[]);
        let mut answers = self.ask_all(local, &first).await;
        // A topology may have addresses that are not in the configuration.
        let mut more = places(local, declared, &answers);
        more.retain(|place| !first.contains(place));
        answers.extend(self.ask_all(local, &more).await);
        ignore_withdrawn(&local.info(), &mut answers);
        self.keep_channels_to(local, &answers);
        answers
    }

    /// Asks the members of a cluster that this node has left, unless they are `known`. Returns the answers of those in that cluster or its
    /// successor, neither of which needs to have a declared member.
    pub async fn ask_former_members(
        &self,
        local: &LocalNode,
        former: &Topology,
        known: &[Answer],
    ) -> Vec<Answer> {
        let me = local.identity().name;
        let is_new = |name: &String| *name != me && known.iter().all(|answer| answer.name != *name);
        let others = former.members.values().filter(|member| is_new(&member.name));
        let places: Vec<_> = others.map(|member| (member.name.clone(), member.grpc.clone())).collect();
        let mut answers = self.ask_all(local, &places).await;
        answers.retain(|answer| {
            answer
                .expected()
                .and_then(NodeInfo::cluster)
                .is_some_and(|cluster| cluster == former.cluster || cluster.succeeds(former.cluster))
        });
        answers
    }

    /// Asks every other member of the topology at its latest known address.
    pub async fn ask_members(&self, local: &LocalNode) -> Vec<Answer> {
        let me = local.header().node;
        let topology = local.topology();
        let others = topology.members.iter().filter(|(node, _)| **node != me);
        let places: Vec<_> = others
            .map(|(node, member)| (member.name.clone(), local.address_of(*node).unwrap_or_default()))
            .collect();
        let mut answers = self.ask_all(local, &places).await;
        ignore_withdrawn(&local.info(), &mut answers);
        self.keep_channels_to(local, &answers);
        answers
    }

    /// Asks for admission to the cluster, with a proof of its secret. Returns the topology that lists this node.
    pub async fn join(
        &self,
        local: &LocalNode,
        address: &str,
        request: JoinRequest,
    ) -> Result<Topology, String> {
        let mut client = self.client(local, address, FAR_WAIT)?;
        let proof = self.proof(local, address);
        let mut request = Request::new(JoinRequest { proof, ..request });
        request.set_timeout(ADMISSION_WAIT);
        let answer = tokio::time::timeout(ADMISSION_WAIT, client.join(request)).await;
        let answer = answer.map_err(|_| "no answer".to_owned())?.map_err(|status| rpc::reason(&status))?;
        wire::read_record(answer.into_inner()).map_err(|error| error.to_string())
    }

    /// Asks twice if the node's nonce is new, since the proof in the request is made over the nonce of the first
    /// answer.
    pub async fn ask_node(&self, local: &LocalNode, name: &str, address: &str) -> Result<NodeInfo, String> {
        let wait = if local.is_far(name) { FAR_WAIT } else { ANSWER_WAIT };
        let mut info = self.send_hello(local, address, wait).await?;
        if let Ok(nonce) = Nonce::try_from(&info.nonce[..]) {
            local.record_nonce(NodeId(info.node), nonce);
            if self.nonce_changed(local, address, nonce) {
                info = self.send_hello(local, address, wait).await?;
            }
        }
        node_info::read(info).map_err(|error| error.to_string())
    }

    async fn send_hello(
        &self,
        local: &LocalNode,
        address: &str,
        wait: Duration,
    ) -> Result<v1::Introduction, String> {
        let mut client = self.client(local, address, wait)?;
        let header = local.header();
        let member = Some(wire::member(header.node, &local.member()));
        let hello = HelloRequest {
            cluster: header.cluster.0,
            member,
            proof: self.proof(local, address),
            nonce: Bytes::copy_from_slice(local.nonce()),
            wall_ms: Some(machine::wall()),
        };
        let asked = Instant::now();
        let answer = tokio::time::timeout(wait, client.hello(hello)).await;
        let answer = answer.map_err(|_| "no answer".to_owned())?;
        let answer = answer.map_err(|status| rpc::reason(&status))?.into_inner();
        // After a pause of this process the answer may be older than the time-out.
        if let Some(time) = answer.wall_ms.filter(|_| asked.elapsed() <= wait) {
            local.record_clock(NodeId(answer.node), time);
        }
        Ok(answer)
    }

    /// Stores the nonce. Returns whether it differs from the previous one.
    fn nonce_changed(&self, local: &LocalNode, address: &str, nonce: Nonce) -> bool {
        let mut connections = self.0.lock();
        connections
            .get_mut(local.dial_address(address))
            .is_some_and(|connection| connection.nonce.replace(nonce) != Some(nonce))
    }

    /// Returns the proof for the node at this address; empty while its nonce is not known.
    fn proof(&self, local: &LocalNode, address: &str) -> Bytes {
        let nonce = self.0.lock().get(local.dial_address(address)).and_then(|connection| connection.nonce);
        nonce.map_or_else(Bytes::new, |nonce| Bytes::copy_from_slice(&local.proof_for_nonce(&nonce)))
    }

    async fn ask_all(&self, local: &LocalNode, places: &[(String, String)]) -> Vec<Answer> {
        join_all(places.iter().map(async |(name, address)| {
            let info = self.ask_node(local, name, address).await;
            match &info {
                Ok(info) if info.name == *name => {
                    let cluster = info.cluster().unwrap_or_default();
                    local.record_member(cluster, info.id, info.member(address));
                    info.moved.iter().for_each(|(node, other)| {
                        local.record_reported_member(cluster, *node, other.clone())
                    });
                }
                Ok(_somebody_else) => local.distrust_address(address),
                Err(_) => {}
            }
            Answer { name: name.clone(), address: address.clone(), info }
        }))
        .await
    }

    fn keep_channels_to(&self, local: &LocalNode, answers: &[Answer]) {
        let is_right = |answer: &Answer| answer.info.is_err() || answer.expected().is_some();
        let kept = |dialled: &String| {
            answers.iter().any(|answer| local.dial_address(&answer.address) == dialled && is_right(answer))
        };
        self.0.lock().retain(|dialled, _| kept(dialled));
    }

    fn client(
        &self,
        local: &LocalNode,
        address: &str,
        wait: Duration,
    ) -> Result<MembershipClient<Channel>, String> {
        let address = local.dial_address(address);
        let mut connections = self.0.lock();
        let channel = match connections.get(address) {
            Some(connection) => connection.channel.clone(),
            None => {
                let endpoint = machine::endpoint(address).map_err(|error| error.to_string())?;
                let endpoint = endpoint.connect_timeout(wait);
                let channel = machine::channel(&endpoint, local.connector());
                connections.insert(address.to_owned(), Connection { channel: channel.clone(), nonce: None });
                channel
            }
        };
        Ok(MembershipClient::new(channel).max_decoding_message_size(MESSAGE_LIMIT))
    }
}

/// Asks the node at this address who it is, for a process that is no node. Returns `None` if the node does not answer.
pub async fn ask_anonymously(address: &str, internal_tls: &tls::InternalTls) -> Option<NodeInfo> {
    let endpoint = machine::endpoint(address).ok()?;
    let channel = machine::channel(&endpoint, internal_tls.connector());
    let mut client = MembershipClient::new(channel).max_decoding_message_size(MESSAGE_LIMIT);
    let answer = tokio::time::timeout(ANSWER_WAIT, client.hello(HelloRequest::default())).await.ok()?;
    node_info::read(answer.ok()?.into_inner()).ok()
}

/// Returns the names and addresses to ask, without this node's own. The size limit of answers bounds what unknown
/// nodes can add.
fn places(local: &LocalNode, declared: &Declared, answers: &[Answer]) -> Vec<(String, String)> {
    let me = local.identity().name;
    let own = local.member().grpc;
    let mut places: Vec<_> = declared
        .members
        .iter()
        .filter(|member| member.name != me)
        .map(|member| (member.name.clone(), member.grpc.clone()))
        .collect();
    let topologies = answers.iter().filter_map(|answer| answer.expected()?.topology.as_ref());
    for topology in topologies.chain([&*local.topology()]) {
        for member in topology.members.values() {
            let place = (member.name.clone(), member.grpc.clone());
            if member.grpc != own && !places.contains(&place) {
                places.push(place);
            }
        }
    }
    places
}
