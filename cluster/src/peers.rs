//! The gRPC channels to the other nodes, at their latest known addresses.
//!
//! All groups share three channels to a node: one for the log, one for snapshots, so that a large snapshot does not
//! delay heartbeats, and one for proposals. They reconnect when needed.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use placement::NodeId;
use rpc::v1::raft_client::RaftClient;
use tonic::metadata::{BinaryMetadataValue, MetadataMap};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::leadership::speeds::Speeds;
use crate::machine::{self, endpoint};
use crate::membership::local_node::LocalNode;
use crate::secrets::Nonce;

/// Maximum message between nodes, in bytes; an AppendEntries has about 1 MiB.
pub const MESSAGE_LIMIT: usize = 16 * 1024 * 1024;
/// Metadata keys: a call carries the sender's proof, a refusal the nonce for the next proof.
const PROOF_KEY: &str = "vedette-proof-bin";
const NONCE_KEY: &str = "vedette-nonce-bin";

/// Clones share the connections.
#[derive(Clone)]
pub struct Peers {
    pub local: LocalNode,
    pub speeds: Arc<Mutex<Speeds>>,
    open: Arc<Mutex<BTreeMap<NodeId, OpenPeer>>>,
}

struct OpenPeer {
    address: String,
    /// The advertised address when this was opened.
    advertised: Option<String>,
    peer: Peer,
}

impl Peers {
    pub fn new(local: LocalNode) -> Peers {
        Peers { local, speeds: Arc::default(), open: Arc::default() }
    }

    /// Returns `None` for a node that is no member or has an invalid address.
    pub fn get(&self, node: NodeId) -> Option<Peer> {
        let mut open = self.open.lock();
        let Some(address) = self.local.address_of(node) else {
            open.remove(&node);
            return None;
        };
        let advertised = self.local.advertised(&address);
        match open.get(&node) {
            Some(known) if known.address == address && known.advertised == advertised => {
                Some(known.peer.clone())
            }
            _ => {
                let credential = PeerCredential { local: self.local.clone(), target: node };
                let peer =
                    Peer::new(self.local.dial_address(&address), self.local.connector(), credential).ok()?;
                open.insert(node, OpenPeer { address, advertised, peer: peer.clone() });
                Some(peer)
            }
        }
    }

    /// Returns the name of a node, for logs.
    pub fn name_of(&self, node: NodeId) -> String {
        self.local.topology().name_of(node)
    }

    /// Handles the status of an ended call. A peer that rejects this node's messages may know that it was removed,
    /// and a restarted peer sends its new nonce.
    pub fn ended(&self, target: NodeId, status: &Status) {
        match status.code() {
            Code::FailedPrecondition => self.local.request_recheck(),
            Code::Unauthenticated => {
                if let Some(nonce) = nonce_in(status) {
                    self.local.record_nonce(target, nonce);
                }
            }
            _ => {}
        }
    }
}

/// The channels to one node.
#[derive(Clone)]
pub struct Peer {
    log: Channel,
    snapshots: Channel,
    proposals: Channel,
    credential: PeerCredential,
}

impl Peer {
    /// Does not connect yet. Fails if the address is invalid.
    pub fn new(
        address: &str,
        connector: tls::StreamConnector,
        credential: PeerCredential,
    ) -> Result<Peer, tonic::transport::Error> {
        let endpoint = endpoint(address)?;
        Ok(Peer {
            log: machine::channel(&endpoint, connector.clone()),
            snapshots: machine::channel(&endpoint, connector.clone()),
            proposals: machine::channel(&endpoint, connector),
            credential,
        })
    }

    pub fn log(&self) -> Client {
        self.client(&self.log)
    }

    pub fn snapshots(&self) -> Client {
        self.client(&self.snapshots)
    }

    pub fn proposals(&self) -> Client {
        self.client(&self.proposals)
    }

    fn client(&self, channel: &Channel) -> Client {
        RaftClient::with_interceptor(channel.clone(), self.credential.clone())
            .max_decoding_message_size(MESSAGE_LIMIT)
            .max_encoding_message_size(MESSAGE_LIMIT)
    }
}

/// Adds to every call the proof that this node knows the cluster's secret.
#[derive(Clone)]
pub struct PeerCredential {
    pub local: LocalNode,
    pub target: NodeId,
}

impl Interceptor for PeerCredential {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(proof) = self.local.proof_for(self.target) {
            request.metadata_mut().insert_bin(PROOF_KEY, BinaryMetadataValue::from_bytes(&proof));
        }
        Ok(request)
    }
}

type Client = RaftClient<InterceptedService<Channel, PeerCredential>>;

/// Returns the proof in a call's metadata.
pub fn proof_in(metadata: &MetadataMap) -> Option<bytes::Bytes> {
    metadata.get_bin(PROOF_KEY)?.to_bytes().ok()
}

/// Returns the refusal of a call without a valid proof; it contains the nonce for the next attempt.
pub fn unproven(reason: String, nonce: &Nonce) -> Status {
    let mut metadata = MetadataMap::new();
    metadata.insert_bin(NONCE_KEY, BinaryMetadataValue::from_bytes(nonce));
    Status::with_metadata(Code::Unauthenticated, reason, metadata)
}

pub fn nonce_in(status: &Status) -> Option<Nonce> {
    let nonce = status.metadata().get_bin(NONCE_KEY)?.to_bytes().ok()?;
    Nonce::try_from(&nonce[..]).ok()
}
