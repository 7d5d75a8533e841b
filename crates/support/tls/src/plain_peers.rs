//! Remembers the peers without TLS while a cluster turns TLS on (`tls.mode = "prefer"`).
//!
//! TLS is tried first. If it fails, a second connection without TLS is opened, and the peer is remembered as plain while such
//! a connection exists. When the peer's process restarts its connections break, and TLS is tried again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::metrics::PLAIN;

/// The time for which a peer stays plain after a failed handshake, with or without a connection.
const REMEMBERED: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct PlainPeers(Mutex<BTreeMap<SocketAddr, Known>>);

struct Known {
    connections: usize,
    until: Instant,
}

/// An outbound connection. Dropped with it.
pub struct OutboundConnection {
    peers: Arc<PlainPeers>,
    peer: SocketAddr,
    is_plain: bool,
}

impl PlainPeers {
    pub fn holds(&self, peer: SocketAddr) -> bool {
        let (mut known, now) = (self.0.lock(), Instant::now());
        known.retain(|_, known| known.connections > 0 || now < known.until);
        known.contains_key(&peer)
    }

    fn note(&self, peer: SocketAddr, connections: usize) {
        let (mut all, until) = (self.0.lock(), Instant::now() + REMEMBERED);
        let known = all.entry(peer).or_insert(Known { connections: 0, until });
        known.connections += connections;
        known.until = until;
    }
}

impl OutboundConnection {
    pub fn new(peers: &Arc<PlainPeers>, peer: SocketAddr, is_plain: bool) -> OutboundConnection {
        if is_plain {
            counter!(PLAIN, "side" => "client").increment(1);
            peers.note(peer, 1);
        }
        OutboundConnection { peers: peers.clone(), peer, is_plain }
    }

    /// Records that the peer refused this kind of connection, so that the next one is of the other kind. Returns whether the
    /// next one is plain.
    pub fn record_refusal(&self) -> bool {
        match self.is_plain {
            true => drop(self.peers.0.lock().remove(&self.peer)),
            false => self.peers.note(self.peer, 0),
        }
        !self.is_plain
    }
}

impl Drop for OutboundConnection {
    fn drop(&mut self) {
        if self.is_plain
            && let Some(known) = self.peers.0.lock().get_mut(&self.peer)
        {
            known.connections = known.connections.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_peer_is_plain_while_a_plain_connection_to_it_exists_and_shortly_after() {
        let (peers, peer) = (Arc::<PlainPeers>::default(), "10.0.0.1:7201".parse().unwrap());

        let secure = OutboundConnection::new(&peers, peer, false);
        assert!(!peers.holds(peer));
        let plain = OutboundConnection::new(&peers, peer, true);
        tokio::time::sleep(2 * REMEMBERED).await;
        assert!(peers.holds(peer));
        drop(plain);
        assert!(!peers.holds(peer));

        assert!(secure.record_refusal() && peers.holds(peer));
        assert!(!OutboundConnection::new(&peers, peer, true).record_refusal() && !peers.holds(peer));
    }
}
