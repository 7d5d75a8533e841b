//! The gRPC channels to the other nodes, at their latest known addresses.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use placement::NodeId;
use tonic::{Code, Status};

use crate::membership::local_node::LocalNode;
use crate::raft::network::{Credential, Peer, nonce_in};

/// Clones share the connections.
#[derive(Clone)]
pub struct Peers {
    pub local: LocalNode,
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
        Peers { local, open: Arc::default() }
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
                let credential = Credential { local: self.local.clone(), target: node };
                let peer =
                    Peer::new(self.local.dial_address(&address), self.local.connector(), credential).ok()?;
                open.insert(node, OpenPeer { address, advertised, peer: peer.clone() });
                Some(peer)
            }
        }
    }

    /// Returns the name of a node, for logs.
    pub fn name_of(&self, node: NodeId) -> String {
        self.local.directory().name_of(node)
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
