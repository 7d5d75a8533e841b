//! Passes messages from the sockets to the [`Proxy`], which sends through a [`Sender`].
//!
//! No method waits while it has the proxy, because all other messages would wait too. The socket determines whether a message is from a
//! phone or a manager, never its content; otherwise a phone could pose as a manager.

mod request_log;
pub mod sender;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use proxy::local_addresses::{Flow, LocalAddresses};
use proxy::managers::{ManagerId, Pong};
use proxy::readiness::NotReady;
use proxy::{DropReason, Proxy, Queue, ServerAddress};
use sip::{Frame, Framed, Instant, Message, Transport};
use tls::LogLimit;
use tokio::sync::watch;
use tracing::{debug, info, trace, warn};

use crate::config::{DispatcherConfig, ManagerAddress};
use crate::health::Health;
use crate::hop_links::HopLinks;
use crate::inbound_links::InboundLinks;
use crate::link::Link;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::outbox::Outbox;
use crate::receiver::sender::Sender;
use crate::tracer::Tracer;
use crate::transport::connections::Connections;
use crate::transport::descriptors::Descriptors;
use crate::transport::outbound_connections::OutboundConnections;
use crate::transport::udp::UdpPort;
use crate::transport::{stream, stun};
use crate::upstream::UpstreamLinks;
use crate::upstream::port_check::PortCheck;

/// The state that all tasks of a dispatcher share: the proxy, and the queues of the sockets.
pub struct Receiver {
    /// Locked for one message at a time, so messages are sent in the order of their arrival.
    pub proxy: Mutex<Proxy>,
    pub local: Arc<LocalAddresses>,
    /// The configuration at the start.
    pub config: DispatcherConfig,
    /// The latest configuration. Read only the settings from it that a reload changes.
    pub reloaded: watch::Sender<Arc<DispatcherConfig>>,
    pub metrics: Metrics,
    pub tracer: Tracer,
    pub connections: Connections,
    pub descriptors: Descriptors,
    /// Connections that this dispatcher opened.
    pub outbound_connections: OutboundConnections,
    /// The address to which each public listener is bound.
    pub bound: Vec<SocketAddr>,
    /// The UDP port of each public listener, if it has one.
    pub ports: Vec<Option<UdpPort>>,
    pub members: ArcSwap<Members>,
    pub inbound_links: InboundLinks,
    pub hop_links: HopLinks,
    pub upstreams: UpstreamLinks,
    pub port_checks: Mutex<BTreeMap<SocketAddr, PortCheck>>,
    pub(crate) hep: Option<crate::hep::Hep>,
    /// Set while the other roles of this process start.
    pub awaits_other_roles: AtomicBool,
    /// Set while the last reload was refused.
    pub has_refused_settings: AtomicBool,
    pub health: Health,
    pub started: tokio::time::Instant,
}

/// Flows that became silent at the same time are handled in at least this many rounds, so that their keep-alives leave in no burst.
const ROUNDS: usize = 20;
/// Flows that are always handled in one round.
const FEW: usize = 16;
/// A datagram that has waited this long in its socket is late. A call passes the socket twice, and is retransmitted after 500 ms.
const LATE: Duration = Duration::from_millis(100);

/// Collects datagrams, so that many share one system call; dropping it sends them.
pub struct Batch<'a>(&'a [Option<UdpPort>]);

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        self.0.iter().flatten().for_each(UdpPort::end_batch);
    }
}

impl Receiver {
    pub fn now(&self) -> Instant {
        Instant(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Converts to the clock of the runtime.
    pub fn at(&self, instant: Instant) -> tokio::time::Instant {
        self.started + Duration::from_millis(instant.0)
    }

    /// Handles a datagram that has `waited` in the socket of a public listener.
    pub fn receive_datagram(&self, datagram: &[u8], flow: &Flow, waited: Duration) {
        if waited >= LATE && self.with_proxy(|proxy, now, _| proxy.sheds_late_datagram(datagram, now)) {
            self.metrics.from_phones.increment(1);
            return self.metrics.dropped(DropReason::Overload);
        }
        self.receive_from_phone(Bytes::copy_from_slice(datagram).into(), flow);
    }

    /// Handles a message that a public listener received. Returns whether it was SIP.
    pub fn receive_from_phone(&self, framed: Framed, flow: &Flow) -> bool {
        self.metrics.from_phones.increment(1);
        if flow.transport == Transport::Udp
            && let Some(response) = stun::answer(framed.bytes(), flow.remote)
        {
            self.with_proxy(|proxy, now, sender| proxy.handle_keep_alive(flow, response, now, sender));
            return true;
        }
        let message = match framed.parse(&self.config.limits.message) {
            Ok(message) => message,
            Err(reason) => {
                self.with_proxy(|proxy, now, _| proxy.handle_sign_of_life(flow, now));
                if matches!(reason, sip::NotSip::Empty) {
                    return true;
                }
                debug!(remote = %flow.remote, %reason, "Dropped");
                self.metrics.dropped(DropReason::NotSip);
                return false;
            }
        };
        trace!(remote = %flow.remote, ?message, "From a phone");
        if let Some(hep) = &self.hep {
            hep.copy(
                message.bytes(),
                flow.transport,
                flow.remote,
                self.local.listener_address(flow.listener),
            );
        }
        self.with_proxy(|proxy, now, sender| proxy.handle_phone_message(&message, flow, now, sender));
        true
    }

    /// Records a keep-alive on the connection of a phone.
    pub fn receive_keep_alive(&self, flow: &Flow) {
        self.with_proxy(|proxy, now, _| proxy.handle_sign_of_life(flow, now));
    }

    /// Reads and writes a connection with a manager until it breaks or carries something other than SIP.
    pub async fn exchange_with_manager(
        &self,
        stream: tls::Stream,
        outbox: &Outbox,
        mut take: impl FnMut(Message),
    ) {
        let (reading, writing) = stream.into_split();
        let limits = &self.config.proxy.limits.inner_message;
        let take = |frame| match frame {
            Frame::Message(framed) => match framed.parse(limits) {
                Ok(message) => {
                    take(message);
                    true
                }
                Err(_) => {
                    self.metrics.dropped(DropReason::NotSip);
                    false
                }
            },
            Frame::KeepAlive => {
                let _ = outbox.push(stream::PONG);
                true
            }
        };
        tokio::select! {
            _ = stream::read(reading, limits, None, || self.batch(), take) => {}
            _ = outbox.write_to(writing) => {}
        }
    }

    /// Handles a message from a manager at this address. `manager` is `None` for a connection that the manager opened.
    pub fn receive_from_manager(
        &self,
        message: &Message,
        manager: Option<ManagerId>,
        source: IpAddr,
        reply: &Outbox,
    ) {
        self.metrics.from_managers.increment(1);
        trace!(?manager, ?message, "From a manager");
        if !message.is_request() {
            return self.with_proxy(|proxy, now, sender| {
                proxy.handle_manager_response(message, manager, now, sender);
            });
        }
        let sent =
            self.with_proxy(|proxy, now, sender| proxy.handle_manager_request(message, source, now, sender));
        let Err(refusal) = sent else { return };
        debug!(manager = %source, call_id = message.call_id(), %refusal, "Refused a manager's request");
        self.metrics.answered(refusal.status());
        if let Some(response) = refusal.response(message)
            && let Err(unsent) = reply.push(response)
        {
            let queue = if manager.is_some() { Queue::Link } else { Queue::Inner };
            self.metrics.unsent(unsent, queue);
        }
    }

    /// Collects datagrams until the batch is dropped.
    pub fn batch(&self) -> Batch<'_> {
        self.ports.iter().flatten().for_each(UdpPort::begin_batch);
        Batch(&self.ports)
    }

    /// Makes the probes report that the dispatcher is not ready.
    pub fn leave(&self) {
        self.proxy.lock().readiness().begin_drain();
    }

    /// Returns why load balancers should send no requests here, if so.
    pub fn ready(&self) -> Result<(), NotReady> {
        self.with_proxy(|proxy, now, _| proxy.readiness().check(now))
    }

    pub fn is_leaving(&self) -> bool {
        self.proxy.lock().readiness().is_draining()
    }

    /// Passes to the proxy whether this dispatcher still starts.
    pub fn update_start(&self) {
        // Decide under the lock. Otherwise a thread that has waited for the lock could undo the end of the start.
        let mut proxy = self.proxy.lock();
        let knows_managers = self.config.cluster.level() > 0 || self.members.load().links().next().is_some();
        proxy.readiness().set_starting(!knows_managers || self.awaits_other_roles.load(Ordering::Relaxed));
    }

    /// Whether connections from this address begin with a PROXY protocol header.
    pub fn is_proxy(&self, source: IpAddr) -> bool {
        self.reloaded.borrow().proxies.iter().any(|network| network.contains(&source.to_canonical()))
    }

    pub fn is_trusted(&self, source: IpAddr) -> bool {
        self.reloaded
            .borrow()
            .proxy
            .trusted_peers
            .iter()
            .any(|network| network.contains(&source.to_canonical()))
    }

    /// Replaces the members. Returns the new links, which the caller must run.
    pub fn set_members(&self, managers: &[ManagerAddress]) -> Vec<Arc<Link>> {
        let change = self.members.load().changed_to(managers);
        let members = Arc::new(change.members);
        self.members.store(members.clone());
        self.proxy.lock().set_managers(members.links().map(|link| (link.name.as_str(), link.id)));
        self.update_start();
        for link in &change.joined {
            info!(manager = link.name, "A manager joined");
        }
        for link in &change.left {
            info!(manager = link.name, "A manager left");
            link.leave();
        }
        change.joined
    }

    /// Connects at once to a manager at this address. It has reached the inner listener, so it runs, and would otherwise get no requests until
    /// the pause between two attempts has passed.
    pub fn retry_connection(&self, ip: IpAddr) {
        self.members.load().links().for_each(|link| link.retry_connection(ip));
    }

    /// Sends the requests of a manager to other managers, because its connection broke.
    pub fn manager_disconnected(&self, manager: ManagerId) {
        self.with_proxy(|proxy, now, sender| proxy.manager_disconnected(manager, now, sender));
        self.update_health();
    }

    /// Records the answer of a manager to a ping.
    pub fn manager_answered(&self, manager: ManagerId, pong: Pong) {
        self.with_proxy(|proxy, now, sender| proxy.manager_answered(manager, pong, now, sender));
        self.update_health();
    }

    /// Updates logs, metrics and probes.
    pub fn update_health(&self) {
        let now = self.now();
        self.health.update(&self.members, || self.proxy.lock().live_managers(now), now, &self.metrics);
        self.update_start();
    }

    /// Returns to the proxy the envelopes that could not be sent to another dispatcher.
    pub fn hops_unsent(&self, envelopes: Vec<Bytes>) {
        for envelope in envelopes {
            self.with_proxy(|proxy, now, sender| proxy.handle_unsent_hop(envelope, now, sender));
        }
    }

    /// Handles the end of a connection that this dispatcher opened. `unsent` has its messages if it could not be opened.
    pub fn connection_ended(&self, target: ServerAddress, number: u64, unsent: Option<Vec<Bytes>>) {
        // Ignore a connection that a newer one has replaced. The proxy would count the requests on the newer connection as lost.
        if self.outbound_connections.ended(target, number) {
            self.with_proxy(|proxy, now, sender| {
                proxy.handle_connection_ended(target, unsent, now, sender);
            });
        }
    }

    /// Runs the timers of the proxy; returns when the next timer is due.
    pub fn tick(&self) -> Option<Instant> {
        let due = self.with_proxy(|proxy, now, sender| {
            proxy.handle_timeout(now, sender);
            self.metrics.in_flight.set(proxy.pending_at_managers() as f64);
            self.metrics.queued_subscribes.set(proxy.queued_subscribes() as f64);
            self.metrics.queued_registers.set(proxy.queued_registers() as f64);
            proxy.poll_timeout()
        });
        // Pings update the health too, but without a connection to any manager there is no ping, and the health would go stale.
        self.update_health();
        self.hand_over_phones();
        self.metrics.queued.set(self.connections.queued() as f64);
        due
    }

    /// Sends one round of empty datagrams to silent phones. Phones that became silent at the same time are all handled within a
    /// fifth of `ProxySettings::keep_alive`.
    pub fn keep_flows_open(&self) {
        // Send none while leaving: load balancers have moved the phones to other dispatchers, which learn the flows from their NOTIFYs.
        if self.is_leaving() && !self.config.timings.drain.is_zero() {
            return;
        }
        let _batch = self.batch();
        let flows = self.with_proxy(|proxy, now, sender| {
            proxy.keep_flows_open(proxy.kept_flows() / ROUNDS + FEW, now, sender);
            proxy.kept_flows()
        });
        self.metrics.kept_flows.set(flows as f64);
    }

    /// Returns the pause between two rounds.
    pub fn keep_alive_pause(&self) -> Duration {
        self.config.proxy.keep_alive / (5 * ROUNDS as u32)
    }

    /// Closes connections while this dispatcher is cut off and another one is not.
    fn hand_over_phones(&self) {
        static LOGGED: LogLimit<()> = LogLimit::new();
        let drain = self.config.timings.drain;
        let open = || self.connections.accepted();
        let closing = self.with_proxy(|proxy, now, _| proxy.connections_to_close(drain, now, &open));
        if !closing.is_empty() && LOGGED.admits(()) {
            warn!(
                managers = self.members.load().failures(),
                "This dispatcher reaches no manager, and another one does: it closes the connections without a call, so that their \
                 phones use another dispatcher"
            );
        }
        for number in closing {
            self.connections.dismiss_at_once(number);
        }
    }

    fn with_proxy<T>(&self, act: impl FnOnce(&mut Proxy, Instant, &mut Sender<'_>) -> T) -> T {
        let mut proxy = self.proxy.lock();
        // Read the clock under the lock. Otherwise a thread that has waited for the lock would set the time of the proxy back.
        let now = self.now();
        act(&mut proxy, now, &mut Sender(self))
    }
}
