//! Finds the servers of other presence services in the DNS, and shows operators whether they answer.

use dns::{FoundServers, TRANSPORTS};
use metrics::gauge;
use placement::GroupId;
use presence_agent::driver;
use presence_agent::jobs::{RemoteHealth, RemoteService};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::config::PeerServer;
use crate::links::egress::Egress;
use crate::metrics::{PEER_SUBSCRIPTIONS, PEER_UP};
use crate::routing::demux::Demux;
use crate::routing::input::DriverInput;

/// Passes the servers of a peer to the drivers whenever the servers or the groups change. The last servers stay while the DNS names
/// no server.
pub async fn keep_located(server: PeerServer, own_domain: String, demux: Demux, egress: Egress) {
    let PeerServer { peer, destination, dns, per_second } = server;
    let from = format!("sip:vedette@{own_domain}");
    let (located, mut service) =
        watch::channel(RemoteService { from, per_second, ..RemoteService::default() });
    let store = |found: &FoundServers| {
        let servers = found.remote_servers(&destination);
        if servers.is_empty() {
            warn!(peer = peer.name, reason = found.why_empty(&destination), "No server of a peer is found");
        } else {
            located.send_modify(|service| service.servers = servers);
        }
    };
    let pass_on = async {
        let mut routes = demux.routes();
        loop {
            let remote = service.borrow_and_update().clone();
            for driver in demux.drivers() {
                let input = driver::Input::Peer(peer.name.clone(), remote.clone());
                let _ = driver.inputs.send(DriverInput::Agent(input)).await;
            }
            let changed = tokio::select! {
                changed = service.changed() => changed,
                changed = routes.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    };
    let locate = async {
        egress.opened().await;
        dns.follow(&destination, TRANSPORTS, store).await;
    };
    tokio::join!(locate, pass_on);
}

/// Sets the metrics of a peer, and logs that it is lost or answers.
pub fn show(group: GroupId, peer: &str, health: &RemoteHealth, is_news: bool) {
    let labels = [("peer", peer.to_owned()), ("group", group.to_string())];
    gauge!(PEER_SUBSCRIPTIONS, &labels).set(health.active as f64);
    let Some(is_up) = health.is_up else { return };
    gauge!(PEER_UP, &labels).set(u8::from(is_up));
    match (is_news, is_up) {
        (true, true) => info!(peer, %group, "A peer answers"),
        (true, false) => {
            warn!(peer, %group, reason = health.failure, "A peer is lost, so its users appear offline")
        }
        (false, _) => {}
    }
}
