//! Finds the servers of other presence services in the DNS, and shows operators whether they answer.

use std::time::Duration;

use metrics::gauge;
use placement::GroupId;
use presence_agent::driver;
use presence_agent::jobs::{RemoteHealth, RemoteService};
use sip::Transport;
use sip::remote::RemoteServer;
use tokio::net::lookup_host;
use tracing::{info, warn};

use crate::config::PeerServer;
use crate::metrics::{PEER_SUBSCRIPTIONS, PEER_UP};
use crate::routing::demux::Demux;
use crate::routing::input::Input;

const LOOK_UP_EVERY: Duration = Duration::from_secs(30);
const LOOK_UP_AGAIN: Duration = Duration::from_secs(3);
const MAX_ADDRESSES: usize = 16;

/// Passes the addresses of a peer to the drivers whenever the addresses or the groups change. The last addresses stay while the DNS fails. Never returns.
pub async fn keep_located(server: PeerServer, own_domain: String, demux: Demux) {
    let PeerServer { peer, port, per_second } = server;
    let mut remote =
        RemoteService { from: format!("sip:vedette@{own_domain}"), per_second, ..RemoteService::default() };
    let mut is_sent = false;
    let mut routes = demux.routes();
    loop {
        let mut found: Vec<_> = lookup_host((&*peer.host, port)).await.into_iter().flatten().collect();
        found.sort_unstable();
        let server = |address| RemoteServer { transport: Transport::Tls, address, host: peer.host.clone() };
        let servers: Vec<_> = found.into_iter().take(MAX_ADDRESSES).map(server).collect();
        if !servers.is_empty() && servers != remote.servers {
            (remote.servers, is_sent) = (servers, false);
        }
        if !std::mem::replace(&mut is_sent, true) {
            for driver in demux.drivers() {
                let input = driver::Input::Peer(peer.name.clone(), remote.clone());
                let _ = driver.inputs.send(Input::Agent(input)).await;
            }
        }
        let pause = if remote.servers.is_empty() { LOOK_UP_AGAIN } else { LOOK_UP_EVERY };
        is_sent = tokio::time::timeout(pause, routes.changed()).await.is_err();
    }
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
