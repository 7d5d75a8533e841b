//! What the shell sets at the proxy and reads from it. No method here sends a message.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use mutants::{Mutant, broken};
use placement::timeouts;
use sip::Instant;
use sip::control::DispatcherWays;
use sip::remote::RemoteServer;

use super::Proxy;
use crate::failures::ServerFailures;
use crate::local_addresses::Flow;
use crate::managers::{ManagerHealth, ManagerId, Placement};
use crate::readiness::{AcceptedConnection, HandOver, Readiness};
use crate::settings::{AddedUpstream, ProxySettings};
use crate::upstream::servers::ServerList;

/// The longest wait for a retransmission of TCP after which a lamp is still right within 2 s.
const MAX_RETRANSMISSION_WAIT: Duration = timeouts::below(Duration::from_millis(1_500), timeouts::FAILOVER);

impl Proxy {
    /// Replaces the managers of the cluster. Managers that stay keep their health.
    pub fn set_managers<'a>(&mut self, managers: impl IntoIterator<Item = (&'a str, ManagerId)>) {
        self.presence.managers.replace(managers);
    }

    /// Sets where the groups are; `None` while every manager holds every group.
    pub fn set_placement(&mut self, placement: Option<Placement>) {
        self.presence.managers.set_placement(placement);
    }

    /// Returns when a manager last answered a ping on its present connection.
    pub fn last_answer(&self, manager: ManagerId) -> Option<Instant> {
        self.presence.managers.last_answer(manager)
    }

    /// Returns the managers that serve.
    pub fn live_managers(&self, now: Instant) -> Vec<ManagerId> {
        let healths = self.presence.healths(now);
        healths.managers().filter(|manager| healths.of(*manager) == ManagerHealth::Live).collect()
    }

    /// Returns the number of requests that wait for a response of a manager or the upstream.
    pub fn pending(&self) -> usize {
        let relayed: usize =
            self.pbxs.upstreams().iter().map(|upstream| upstream.failover.unanswered()).sum();
        self.pending_at_managers() + relayed
    }

    /// Returns the number of requests that wait for a response of a manager.
    pub fn pending_at_managers(&self) -> usize {
        self.presence.pending.len()
    }

    /// Returns the number of new SUBSCRIBEs that wait for their turn.
    pub fn queued_subscribes(&self) -> usize {
        self.presence.pending.queued_subscribes()
    }

    /// Returns the number of REGISTERs and reports of bindings that wait for their turn.
    pub fn queued_registers(&self) -> usize {
        self.presence.pending.queued() - self.queued_subscribes()
    }

    /// Returns the number of UDP flows that are kept open.
    pub fn kept_flows(&self) -> usize {
        self.presence.kept_flows.len()
    }

    /// Returns the listeners and the ways to trusted proxies, for the next ping. `first_connection` is the lowest number that a connection
    /// of this process can have.
    pub fn ways(&self, first_connection: u64) -> DispatcherWays {
        self.presence.ways(first_connection)
    }

    /// Records the result of a TLS handshake with a server to which this dispatcher has connected.
    pub fn record_handshake(&mut self, server: SocketAddr, has_failed: bool, now: Instant) {
        self.presence.record_handshake(server, has_failed, now);
    }

    /// Returns the trusted proxies with which TLS handshakes keep failing, each with the duration of that.
    pub fn failed_handshakes(&self, now: Instant) -> Vec<(SocketAddr, Duration)> {
        self.presence.failed_handshakes(now)
    }

    /// Returns whether to reset a connection on which data has just arrived, while TCP waits for `wait` before it repeats what the phone has
    /// missed. The data shows that the line is back, but TCP ignores that, and every later message waits too. A new connection is faster.
    pub fn should_reset(&self, flow: &Flow, wait: Duration) -> bool {
        if wait <= MAX_RETRANSMISSION_WAIT || broken(Mutant::BackOffIsAwaited) {
            return false;
        }
        // A reset loses what the connection still has to deliver. A manager repeats its NOTIFY, but no sender repeats the BYE of a call. The
        // connection of a proxy or a peer has the messages of many phones, whose calls are not all known.
        let is_shared = self.presence.forwarder.is_trusted(flow.remote.ip()) || self.presence.is_peer(flow);
        !is_shared && !self.pbxs.may_have_call(flow, &self.presence)
    }

    /// Returns the readiness, which also decides the answer to an OPTIONS for this dispatcher. A new proxy is ready.
    pub fn readiness(&mut self) -> &mut Readiness {
        &mut self.presence.readiness
    }

    /// Returns the connections to close now, because this dispatcher is cut off and another one is not. A connection with a call stays
    /// until the call ends. `drain` is the time of a drain, and `open` lists the connections.
    pub fn connections_to_close(
        &mut self,
        drain: Duration,
        now: Instant,
        open: &dyn Fn() -> Vec<AcceptedConnection>,
    ) -> Vec<u64> {
        if !self.presence.readiness.has_successor(now) {
            self.hand_over = None;
            return Vec::new();
        }
        let hand_over = self.hand_over.get_or_insert_with(|| HandOver::new(drain, now));
        let due = hand_over.take_due(now, open);
        if due.is_empty() {
            return Vec::new();
        }
        // A closed connection would lose the BYE of a call that is not known here.
        let Some(in_calls) = self.pbxs.connections_in_calls() else { return Vec::new() };
        let mut closing = Vec::new();
        for connection in due {
            // The observer knows only the phone's side of a call, and the other side may be any connection of a PBX.
            let is_of_pbx = !self.pbxs.upstreams().at(SocketAddr::new(connection.source, 0)).is_empty();
            if in_calls.contains(&connection.number) || (is_of_pbx && !in_calls.is_empty()) {
                hand_over.postpone(connection);
            } else {
                closing.push(connection.number);
            }
        }
        closing
    }

    /// Stops accepting new requests; pending ones are completed.
    pub fn begin_stop(&mut self) {
        self.presence.is_stopping = true;
        self.presence.readiness.begin_drain();
    }

    /// Takes the upstreams, trusted peers, rates and quotas of `newer`, and ignores its other settings. Returns the position of each
    /// upstream as [`Proxy::set_added_upstreams`] does, beginning with the default upstream.
    pub fn reload(&mut self, newer: &ProxySettings, now: Instant) -> Vec<Option<usize>> {
        self.presence.reload(newer);
        self.pbxs.reload(newer, &mut self.presence, now)
    }

    /// Records the phone that a reverse proxy has named for a WebSocket; `None` when the connection has ended.
    pub fn set_client(&mut self, connection: u64, client: Option<SocketAddr>) {
        self.presence.forwarder.set_client(connection, client);
    }

    /// Sets the peer whose certificate a connection has shown, by its position in [`ProxySettings::peer_domains`]; `None` when the
    /// connection has ended.
    pub fn set_peer(&mut self, connection: u64, peer: Option<usize>) {
        self.presence.set_peer(connection, peer);
    }

    /// Sets the servers of the peer with this position, best first.
    pub fn set_peer_servers(&mut self, peer: usize, servers: Vec<RemoteServer>) {
        self.presence.set_peer_servers(peer, servers);
    }

    /// Replaces the domains of the settings.
    pub fn set_configured_domains(&mut self, domains: &[String]) {
        Arc::make_mut(&mut self.presence.local).set_configured_domains(domains);
        self.pbxs.index_all_domains(&mut self.presence);
    }

    /// Replaces the domains that are served besides those of the settings. `domains` are in lower case.
    pub fn set_added_domains(&mut self, domains: &[String]) {
        let changed = Arc::make_mut(&mut self.presence.local).set_added_domains(domains);
        self.pbxs.index_domains(&changed, &mut self.presence);
    }

    /// Replaces the upstreams besides those of the settings. Returns the position of each for [`Proxy::set_servers_of`]; `None` if there
    /// are too many. A server keeps its position, and after its removal the calls that have begun there go on.
    pub fn set_added_upstreams(&mut self, added: &[AddedUpstream], now: Instant) -> Vec<Option<usize>> {
        self.pbxs.set_added_upstreams(added, &mut self.presence, now)
    }

    /// Sets the servers of the upstream with this position; see [`ProxySettings::domain_upstreams`].
    pub fn set_servers_of(&mut self, upstream: usize, servers: ServerList) {
        self.pbxs.set_servers_of(upstream, servers, &mut self.presence);
    }

    /// Sets whether the added upstreams are still unknown. A new proxy does not wait for them.
    pub fn set_awaits_upstreams(&mut self, awaits_upstreams: bool) {
        if self.pbxs.awaits_upstreams {
            self.presence.restart.begin_again();
        }
        self.pbxs.awaits_upstreams = awaits_upstreams;
    }

    pub fn awaits_upstreams(&self) -> bool {
        self.pbxs.awaits_upstreams
    }

    /// Limits wrong passwords unless the settings decide. Only the managers know whether that is the default of the cluster.
    pub fn limit_wrong_passwords_by_default(&mut self) {
        self.pbxs.limits_wrong_passwords_by_default = true;
    }

    /// Returns the positions of the upstreams that have a server with this address and port.
    pub fn upstreams_with(&self, server: SocketAddr) -> Vec<usize> {
        let upstreams = self.pbxs.upstreams();
        upstreams.at(server).into_iter().filter(|position| upstreams[*position].is(server)).collect()
    }

    /// Returns the servers that have failed requests of phones in the last 10 s, and the silent upstreams.
    pub fn failures(&self, now: Instant) -> Vec<ServerFailures> {
        let upstreams = self.pbxs.upstreams().iter().enumerate();
        let of_upstreams = upstreams.filter_map(|(position, upstream)| upstream.report(position, now));
        self.presence.failures.report(now).into_iter().chain(of_upstreams).collect()
    }

    /// Returns the positions of the silent upstreams, and since when each has been silent.
    pub fn silent_upstreams(&self) -> Vec<(usize, Instant)> {
        let upstreams = self.pbxs.upstreams().iter().enumerate();
        upstreams.filter_map(|(at, upstream)| Some((at, upstream.health.silent_since()?))).collect()
    }
}
