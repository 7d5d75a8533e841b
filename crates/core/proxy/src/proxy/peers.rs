//! The SUBSCRIBEs of other presence services. A peer vouches for the users of its own domains, and for no others.

use placement::PresentityKey;
use sip::{Instant, Message, Method, Name, NameAddr};

use super::Proxy;
use super::undelivered::Sender;
use crate::local_addresses::Flow;
use crate::network::Network;
use crate::refusal::ProxyRefusal;

impl Proxy {
    /// Sets the peer whose certificate a connection has shown, by its position in [`crate::ProxySettings::peer_domains`]; `None` when the
    /// connection has ended.
    pub fn set_peer(&mut self, connection: u64, peer: Option<usize>) {
        match peer {
            Some(peer) => self.peer_connections.insert(connection, peer),
            None => self.peer_connections.remove(&connection),
        };
    }

    /// Handles a SUBSCRIBE of a peer. Returns whether it was one. It never goes to the upstream, so it cannot come back.
    pub(super) fn subscribes_as_peer(
        &mut self,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let domains = self
            .peer_connections
            .get(&from.connection)
            .and_then(|peer| self.settings.peer_domains.get(*peer));
        let Some(domains) = domains.filter(|_| request.method() == Method::Subscribe) else { return false };
        let asserted = request
            .values(Name::PAssertedIdentity)
            .filter_map(NameAddr::parse)
            .find(|name| !name.uri.starts_with("tel:"));
        let watcher = asserted.or_else(|| request.from().ok()).and_then(|name| PresentityKey::of(name.uri));
        match watcher.filter(|watcher| domains.iter().any(|domain| domain == watcher.domain())) {
            Some(watcher) => self.request_managers(request, from, Sender::OfPeer(watcher), now, network),
            None => self.refuse(request, from, ProxyRefusal::NotOfPeer, network),
        }
        true
    }
}
