//! Sends the messages of the [`proxy::Proxy`] through the queues of the sockets.

use std::net::SocketAddr;

use bytes::Bytes;
use proxy::local_addresses::Flow;
use proxy::managers::ManagerId;
use proxy::{DropReason, Network, ProxyEvent, Queue, ServerAddress, Unsent, keep_alive};
use sip::Transport;
use sip::remote::RemoteServer;
use tls::LogLimit;
use tracing::{info, warn};

use crate::receiver::{Receiver, request_log};
use crate::transport::source_addresses::is_present;

/// The [`Network`] of the proxy. No method waits: a message is queued, or the method says why it is not.
pub(crate) struct Sender<'a>(pub &'a Receiver);

impl Network for Sender<'_> {
    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent> {
        self.copy(Some(to.listener), to.transport, to.remote, &request);
        let sent = match to.transport {
            Transport::Udp => self.to_phone_by_datagram(to, request),
            _ => self.0.connections.send_request(to.connection, request),
        };
        self.counted_to_phone(sent)
    }

    fn is_open(&self, connection: u64) -> bool {
        self.0.connections.is_open(connection)
    }

    fn is_busy(&self, flow: &Flow) -> bool {
        let number = match flow.connection {
            0 => self
                .0
                .outbound_connections
                .number(ServerAddress { transport: flow.transport, address: flow.remote }),
            number => Some(number),
        };
        number.is_some_and(|number| self.0.connections.is_busy(number))
    }

    fn listens_at(&self, address: SocketAddr) -> bool {
        let is_wildcard_for_it = |bound: &SocketAddr| {
            // A socket for all IPv6 addresses also receives IPv4.
            let has_family = bound.is_ipv6() || address.is_ipv4();
            bound.ip().is_unspecified() && has_family && bound.port() == address.port()
        };
        if self.0.bound.contains(&address) {
            return true;
        }
        // Ask the kernel. Otherwise an OPTIONS for a PBX at the same port of another host would be answered here.
        self.0.bound.iter().any(is_wildcard_for_it) && is_present(address).unwrap_or(false)
    }

    fn request_phone_over_tcp(&mut self, to: SocketAddr, request: Bytes) -> Result<(), Unsent> {
        self.copy(None, Transport::Tcp, to, &request);
        let target = ServerAddress { transport: Transport::Tcp, address: to };
        self.0.outbound_connections.send(target, None, request, &self.0.connections)?;
        self.0.metrics.to_phones.increment(1);
        Ok(())
    }

    fn respond(&mut self, to: &Flow, response: Bytes) {
        self.copy(Some(to.listener), to.transport, to.remote, &response);
        let sent = match to.transport {
            Transport::Udp => self.to_phone_by_datagram(to, response),
            _ => self.0.connections.send_response(to.connection, response),
        };
        // Only a closed or full connection fails here. The failure is counted, and the response is lost.
        let _ = self.counted_to_phone(sent);
    }

    fn request_manager(&mut self, to: ManagerId, request: Bytes) -> Result<(), Unsent> {
        let members = self.0.members.load();
        let sent = members.link(to).map_or(Err(Unsent::Gone), |link| link.send(request));
        match sent {
            Ok(()) => self.0.metrics.to_managers.increment(1),
            Err(Unsent::Full) => self.0.metrics.full(Queue::Link),
            Err(Unsent::Gone) => {}
        }
        sent
    }

    fn respond_to_manager(&mut self, to: SocketAddr, response: Bytes) {
        let outbound = self.0.members.load().at(to).and_then(|link| link.connected());
        // A manager that has just started sends its NOTIFYs over a connection of its own, before this dispatcher has connected to it.
        let connection = outbound.or_else(|| self.0.inbound_links.outbox_for(to));
        let sent = match connection {
            None => Err(Unsent::Gone),
            Some(connection) => connection.push(response),
        };
        match sent {
            Ok(()) => self.0.metrics.to_managers.increment(1),
            Err(Unsent::Gone) => self.0.metrics.dropped(DropReason::UnknownManager),
            Err(full) => self.0.metrics.unsent(full, Queue::Link),
        }
    }

    fn request_server(&mut self, listener: usize, to: ServerAddress, request: Bytes) -> Result<(), Unsent> {
        self.to_server(listener, to, None, request)
    }

    fn request_remote(&mut self, listener: usize, to: &RemoteServer, request: Bytes) -> Result<(), Unsent> {
        let host = (to.transport == Transport::Tls).then_some(&*to.host);
        self.to_server(
            listener,
            ServerAddress { transport: to.transport, address: to.address },
            host,
            request,
        )
    }

    fn send_to_dispatcher(&mut self, to: SocketAddr, envelope: Bytes) -> Result<(), Unsent> {
        let sent = self.0.hop_links.send(to, envelope);
        match sent {
            Ok(()) => self.0.metrics.to_dispatchers.increment(1),
            Err(Unsent::Full) => self.0.metrics.full(Queue::Hop),
            Err(Unsent::Gone) => {}
        }
        sent
    }

    fn check_port(&mut self, server: SocketAddr, datagram: &[u8]) -> Option<bool> {
        let mut checks = self.0.port_checks.lock();
        // More checks than upstreams mean that an upstream has another address. Without clearing, the old checks would stay for ever.
        if !checks.contains_key(&server) && checks.len() >= self.0.upstreams.len() {
            checks.clear();
        }
        let check = checks.entry(server).or_default();
        let is_closed = check.is_closed(server);
        check.send(datagram, server);
        is_closed
    }

    fn keep_open(&mut self, flow: &Flow) {
        // A failure needs no handling: it is like a lost datagram, and the next keep-alive follows.
        if self.datagram(flow.listener, keep_alive::EMPTY, flow.remote).is_ok() {
            self.0.metrics.keep_alives.increment(1);
        }
    }

    fn note(&mut self, note: ProxyEvent<'_>) {
        let receiver = self.0;
        let metrics = &self.0.metrics;
        match note {
            ProxyEvent::Forwarded { key, request } => {
                receiver.tracer.begin(key, request, &receiver.config.cluster)
            }
            ProxyEvent::Pending(phone) => receiver.connections.request_pending(phone),
            ProxyEvent::Responded { key, status } => receiver.tracer.end(key, status),
            ProxyEvent::Completed(phone) => receiver.connections.request_completed(phone),
            ProxyEvent::Answered(status) => metrics.answered(status),
            ProxyEvent::Refused { request, from, refusal } => request_log::refused(request, from, refusal),
            ProxyEvent::Unanswered { request, cause } => request_log::unanswered(request, cause),
            ProxyEvent::SentAgain { request, manager } => {
                metrics.retried.increment(1);
                let members = receiver.members.load();
                let name = members.link(manager).map(|link| link.name.as_str());
                request_log::sent_again(request, name, &receiver.config.proxy.limits.inner_message);
            }
            ProxyEvent::Throttled { excess, is_answered } => metrics.throttled(excess, is_answered),
            ProxyEvent::Dropped(reason) => metrics.dropped(reason),
            ProxyEvent::Full { queue, times } => metrics.full_often(queue, times),
            ProxyEvent::UnservedDomain(domain) => {
                static LOGGED: LogLimit<u64> = LogLimit::new();
                if LOGGED.admits(placement::hash(domain.as_bytes())) {
                    warn!(
                        domain,
                        "A phone has registered at the upstream in a domain that is not served, so its user stays offline. The IP \
                         address of a PBX stands for a domain only if the PBX has exactly one. Set the user's domain as the SIP server \
                         of the phone"
                    );
                }
            }
            ProxyEvent::Retried => metrics.retried.increment(1),
            ProxyEvent::Probed => metrics.probes.increment(1),
            ProxyEvent::TimedOut => metrics.gave_up.increment(1),
            ProxyEvent::Oversize(how) => metrics.oversize(how),
            ProxyEvent::UpstreamAsked(upstream) => {
                receiver.upstreams.record(upstream, |metrics| metrics.requests.increment(1))
            }
            ProxyEvent::UpstreamSilent(upstream) => {
                receiver.upstreams.record(upstream, |metrics| metrics.set_live(false));
                warn!(
                    upstream = receiver.upstreams.name(upstream),
                    "The upstream does not answer: calls and other requests for it are answered 504 until it does, or 503 while its name has no address"
                );
            }
            ProxyEvent::UpstreamUnchecked(upstream) => {
                receiver.upstreams.record(upstream, |metrics| metrics.set_live(true));
                info!(
                    upstream = receiver.upstreams.name(upstream),
                    "The upstream is not checked while this host lacks the address of its listener"
                );
            }
            ProxyEvent::ContactsOnConnection(upstream) => warn!(
                upstream = receiver.upstreams.name(upstream),
                "The upstream reaches phones over the connection of this dispatcher and ignores Path. When this dispatcher stops or \
                 fails, its phones get no calls until they register again. Reach the upstream over UDP, or turn Path on there \
                 (Asterisk: support_path = yes, rewrite_contact = no)"
            ),
            ProxyEvent::AnswersFromElsewhere { upstream, source } => {
                static LOGGED: LogLimit<usize> = LogLimit::new();
                if LOGGED.admits(upstream) {
                    warn!(
                        upstream = receiver.upstreams.name(upstream),
                        %source,
                        "The upstream answers from another address than the one that it is sent to. Such responses could be forged and \
                         are dropped, so phones cannot register or call. Name the upstream by the address that it answers from"
                    );
                }
            }
            ProxyEvent::UpstreamAnswers { upstream, after } => {
                receiver.upstreams.record(upstream, |metrics| metrics.set_live(true));
                info!(upstream = receiver.upstreams.name(upstream), silence = ?after, "The upstream answers again");
            }
            ProxyEvent::CallsBypass { upstream, registrations } => {
                static LOGGED: LogLimit<usize> = LogLimit::new();
                receiver.upstreams.record(upstream, |metrics| metrics.bypassing.increment(registrations));
                if LOGGED.admits(upstream) {
                    warn!(
                        upstream = receiver.upstreams.name(upstream),
                        registrations,
                        "Calls to phones seem to bypass the dispatcher, so call rules and lamps miss them: the upstream has confirmed \
                         no Path, and has sent no request for a phone here. Turn Path on there (Asterisk: support_path, Kamailio: \
                         use_path), or set dispatcher.upstream_contact = \"address\""
                    );
                }
            }
        }
    }
}

impl Sender<'_> {
    fn to_server(
        &self,
        listener: usize,
        to: ServerAddress,
        host: Option<&str>,
        request: Bytes,
    ) -> Result<(), Unsent> {
        self.copy(Some(listener), to.transport, to.address, &request);
        let (sent, queue) = match to.transport {
            Transport::Udp => {
                let port = self.0.ports[listener].as_ref().ok_or(Unsent::Gone);
                (port.and_then(|port| port.request_server(request, to.address)), Queue::Udp)
            }
            _ => {
                (self.0.outbound_connections.send(to, host, request, &self.0.connections), Queue::Connection)
            }
        };
        match sent {
            Ok(()) => self.0.metrics.to_upstream.increment(1),
            Err(unsent) => self.0.metrics.unsent(unsent, queue),
        }
        sent
    }

    /// Copies a message to the HEP collector, if there is one.
    fn copy(&self, listener: Option<usize>, transport: Transport, to: SocketAddr, message: &[u8]) {
        if let Some(hep) = &self.0.hep {
            let listener = listener.or_else(|| self.0.local.listener_for(to, transport)).unwrap_or_default();
            hep.copy(message, transport, self.0.local.listener_address(listener), to);
        }
    }

    /// Never fails. If the queue is full the datagram counts as lost, and its sender retransmits it; an error would report the flow of the
    /// phone as failed.
    fn to_phone_by_datagram(&self, to: &Flow, bytes: Bytes) -> Result<(), Unsent> {
        if self.datagram(to.listener, bytes, to.remote) == Err(Unsent::Full) {
            self.0.metrics.unsent(Unsent::Full, Queue::Udp);
        }
        Ok(())
    }

    fn datagram(&self, listener: usize, bytes: Bytes, to: SocketAddr) -> Result<(), Unsent> {
        self.0.ports[listener].as_ref().ok_or(Unsent::Gone)?.send(bytes, to)
    }

    fn counted_to_phone(&self, sent: Result<(), Unsent>) -> Result<(), Unsent> {
        match sent {
            Ok(()) => self.0.metrics.to_phones.increment(1),
            Err(unsent) => self.0.metrics.unsent(unsent, Queue::Connection),
        }
        sent
    }
}
