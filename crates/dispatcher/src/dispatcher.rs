//! Starts and stops a dispatcher: binds its sockets and runs its tasks.

use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::v1::FollowDomainsRequest;
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::readiness::balancer_notice;
use proxy::{Proxy, Queue};
use runtime::{Phase, Supervisor};
use sip::{Message, Transport};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::config::{DispatcherConfig, Endpoint};
use crate::health::Health;
use crate::hop_links::{HopLink, HopLinks};
use crate::inbound_links::InboundLinks;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::outbox::Outbox;
use crate::receiver::Receiver;
use crate::reload::DispatcherReloader;
use crate::status::DispatcherStatus;
use crate::tasks::listener::PhoneListener;
use crate::tasks::servers::Servers;
use crate::tasks::{hop_link, manager_link, other_dispatchers, outbound};
use crate::topology::domains;
use crate::tracer::Tracer;
use crate::transport::connections::Connections;
use crate::transport::descriptors::Descriptors;
use crate::transport::outbound_connections::{ConnectRequest, OutboundConnections};
use crate::transport::{self, DispatcherStartError};
use crate::upstream::{self, UpstreamLinks};
use crate::virtual_addresses;

/// The longest time for which requests wait in the sockets at the start, until a manager has listed the PBXs.
const MAX_START_WAIT: Duration = Duration::from_secs(1);

/// A dispatcher with bound sockets; [`Dispatcher::serve_until`] runs it.
pub struct Dispatcher {
    receiver: Arc<Receiver>,
    phone_listeners: Vec<PhoneListener>,
    inner: TcpListener,
    inner_address: SocketAddr,
    connect_requests: mpsc::Receiver<ConnectRequest>,
    wanted_hops: mpsc::UnboundedReceiver<HopLink>,
    /// Tests replace the function, because only root can let an address move.
    pub(crate) may_be_virtual: fn(&SocketAddr) -> bool,
}

impl Dispatcher {
    /// Binds all configured addresses. Nothing is read or sent yet.
    pub fn bind(config: DispatcherConfig) -> BoxFuture<'static, Result<Dispatcher, DispatcherStartError>> {
        Box::pin(Dispatcher::open(config))
    }

    async fn open(config: DispatcherConfig) -> Result<Dispatcher, DispatcherStartError> {
        Dispatcher::check(&config)?;
        let mut phone_listeners = Vec::new();
        let mut ports = Vec::new();
        let mut listeners = Vec::new();
        let mut advertised = Vec::new();
        for (position, listener) in config.listeners.iter().enumerate() {
            let address = listener.endpoint.bind;
            let (socket, port) = match listener.protocol {
                ListenerProtocol::UdpAndTcp => {
                    let (tcp, udp) = transport::pair(&listener.endpoint, &config.limits)
                        .map_err(|error| error.of_setting("dispatcher.listen"))?;
                    (tcp, Some(udp))
                }
                secure if secure.over_tls() && config.phone_tls.is_none() => {
                    return Err(DispatcherStartError::NoCertificate(address));
                }
                _ => {
                    let tcp = transport::listener(address)
                        .map_err(|error| error.of_setting("dispatcher.listeners"))?;
                    (tcp, None)
                }
            };
            let bound = bound(&socket, &listener.endpoint)?;
            listeners.push(bound);
            let known_as = known_as(&listener.endpoint, bound);
            if advertised.iter().any(|(address, _)| *address == known_as) {
                return Err(DispatcherStartError::AdvertisedTwice(known_as));
            }
            advertised.push((known_as, listener.protocol));
            phone_listeners.push(PhoneListener { listener: socket, position });
            ports.push(port);
        }
        let inner =
            transport::listener(config.inner.bind).map_err(|error| error.of_setting("dispatcher.inner"))?;
        let inner_address = bound(&inner, &config.inner)?;
        let inner_name = known_as(&config.inner, inner_address);
        let local = LocalAddresses::new(inner_name, &advertised, &config.domains);
        let local = Arc::new(local.with_public_name(config.public_name.clone()));
        upstream::check(&config, &local)?;
        let probe_key = RandomState::new().hash_one(0);
        let mut proxy = Proxy::new(config.proxy_settings(), local.clone(), &config.secret, probe_key);
        proxy.set_awaits_upstreams(config.awaits_pbxs);
        proxy.readiness().set_starting(true);
        let (hop_links, wanted_hops) = HopLinks::new(config.limits);
        let (outbound_connections, connect_requests) = OutboundConnections::new();
        let receiver = Arc::new(Receiver {
            members: ArcSwap::from_pointee(Members::none()),
            inbound_links: InboundLinks::default(),
            proxy: Mutex::new(proxy),
            connections: Connections::new(config.limits),
            descriptors: Descriptors::new(config.descriptors, config.limits.reserved_descriptors),
            health: Health::new(),
            metrics: Metrics::registered(),
            tracer: Tracer::new(config.traces.clone()),
            awaits_other_roles: AtomicBool::new(false),
            has_refused_settings: AtomicBool::new(false),
            started: Instant::now(),
            port_checks: Mutex::default(),
            hep: config.hep.clone().map(crate::hep::Hep::new),
            local,
            bound: listeners,
            ports,
            upstreams: UpstreamLinks::default(),
            reloaded: watch::Sender::new(Arc::new(config.clone())),
            hop_links,
            outbound_connections,
            config,
        });
        Ok(Dispatcher {
            receiver,
            phone_listeners,
            inner,
            inner_address,
            connect_requests,
            wanted_hops,
            may_be_virtual: virtual_addresses::may_be_virtual,
        })
    }

    /// Checks a configuration without binding its addresses.
    pub fn check(config: &DispatcherConfig) -> Result<(), DispatcherStartError> {
        if config.listeners.is_empty() {
            return Err(DispatcherStartError::NoListener);
        }
        let mut all = config.listeners.iter().map(|listener| &listener.endpoint).chain([&config.inner]);
        match all.find(|endpoint| endpoint.advertise.unwrap_or(endpoint.bind).ip().is_unspecified()) {
            Some(endpoint) => Err(DispatcherStartError::NoAdvertise(endpoint.bind)),
            None => Ok(()),
        }
    }

    /// Returns the bound addresses of the public listeners, in the order of the configuration.
    pub fn listeners(&self) -> &[SocketAddr] {
        &self.receiver.bound
    }

    /// Returns the bound address of the inner listener.
    pub fn inner(&self) -> SocketAddr {
        self.inner_address
    }

    /// Returns the advertised inner address, by which the managers know this dispatcher.
    pub fn name(&self) -> String {
        self.receiver.local.inner().to_string()
    }

    pub fn reloader(&self) -> DispatcherReloader {
        DispatcherReloader(self.receiver.clone())
    }

    /// Whether at least one manager serves.
    pub fn live(&self) -> watch::Receiver<bool> {
        self.receiver.health.live()
    }

    /// Returns the status for probes.
    pub fn status(&self) -> DispatcherStatus {
        DispatcherStatus(self.receiver.clone())
    }

    /// Runs until `shutdown`; then accepts no new requests, waits for pending ones for `SocketTimings::last_answers`, and closes all
    /// connections. If `drain` is cancelled before, the dispatcher is not ready from then on and closes its phones' connections within
    /// `SocketTimings::drain`, but serves until `shutdown`. Without that time and without a virtual address no other dispatcher takes over, so
    /// the connections stay.
    pub fn serve_until(
        self,
        drain: CancellationToken,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(self.run(drain, shutdown))
    }

    async fn run(self, drain: CancellationToken, shutdown: CancellationToken) {
        let receiver = self.receiver;
        let supervisor = Supervisor::default();
        // The phases in the order in which they stop. Connections and timers outlast the listeners, so that pending requests are answered.
        let accepting = supervisor.phase("accepting");
        let serving = supervisor.phase("serving");

        serving.spawn(
            "outbound connections",
            open_connections(self.connect_requests, receiver.clone(), serving.clone()),
        );
        serving.spawn("hops", open_hops(self.wanted_hops, receiver.clone(), serving.clone()));
        let pbxs_listed = shutdown.child_token();
        start_following_pbxs(&serving, &receiver, pbxs_listed.clone());
        start_watching_addresses(&serving, &receiver);
        start_links_to_managers(&serving, &receiver, self.inner);
        start_refreshing_certificates(&serving, &receiver.config);
        serving.spawn("HEP copies", send_copies(receiver.clone()));
        if receiver.config.awaits_pbxs {
            // Requests wait in the sockets meanwhile. Read earlier, they would be refused, because they may belong to an unknown PBX.
            let _ = timeout(MAX_START_WAIT, pbxs_listed.cancelled()).await;
        }
        for listener in self.phone_listeners {
            start_datagrams(&serving, &receiver, listener.position);
            accepting.spawn("listener", listener.serve(receiver.clone(), serving.clone()));
        }
        start_timers(&serving, &receiver);
        log_start(&receiver, self.inner_address);

        shutdown.run_until_cancelled(drain.cancelled()).await;
        if !shutdown.is_cancelled() {
            let has_virtual_address = receiver.bound.iter().any(self.may_be_virtual);
            shutdown.run_until_cancelled(hand_over_phones(&receiver, &accepting, has_virtual_address)).await;
            shutdown.cancelled().await;
        }

        receiver.proxy.lock().begin_stop();
        accepting.stop().await;
        await_last_answers(&receiver).await;
        manager_link::announce_stop(&receiver).await;
        serving.stop().await;
    }
}

/// Follows the domains and PBXs that the managers list, and the servers of all upstreams. Cancels `listed` after the first list.
fn start_following_pbxs(serving: &Phase, receiver: &Arc<Receiver>, listed: CancellationToken) {
    let config = receiver.reloaded.subscribe();
    let request = move || FollowDomainsRequest { upstream_domains: ruled_domains(&config.borrow()) };
    let (list_sender, lists) = watch::channel(None);
    let cluster = receiver.config.cluster.clone();
    let internal_tls = receiver.config.internal_tls.clone();
    let servers = Servers::new(receiver.clone());
    serving.spawn("domains", domains::follow(cluster, internal_tls, request, list_sender));
    serving.spawn("servers of upstreams", servers.run(lists, listed));
}

/// Call this before the first ping. Otherwise that ping would offer the managers a listener whose address is at another host.
fn start_watching_addresses(serving: &Phase, receiver: &Arc<Receiver>) {
    virtual_addresses::check(receiver);
    serving.spawn("virtual addresses", virtual_addresses::watch(receiver.clone()));
}

fn start_links_to_managers(serving: &Phase, receiver: &Arc<Receiver>, inner: TcpListener) {
    serving.spawn("members", keep_members(receiver.clone(), serving.clone()));
    serving.spawn("placement", keep_placement(receiver.clone()));
    serving.spawn("other dispatchers", other_dispatchers::run(receiver.clone()));
    serving.spawn("inner listener", serve_managers(inner, receiver.clone(), serving.clone()));
}

/// Reads changed certificates. [`Servers`] does that for the upstreams of the settings, because a reload replaces them.
fn start_refreshing_certificates(serving: &Phase, config: &DispatcherConfig) {
    if let Some(phone_tls) = config.phone_tls.clone() {
        serving.spawn("certificate for phones", phone_tls.keep_fresh());
    }
    for tls in config.added_upstream_tls.iter().chain(&config.pbx_tls) {
        serving.spawn("certificates for PBXs", tls.clone().keep_fresh());
    }
    for peer in config.peers.clone() {
        serving.spawn("certificates for a peer", peer.keep_fresh());
    }
}

fn start_datagrams(serving: &Phase, receiver: &Arc<Receiver>, listener: usize) {
    serving.spawn("receiving datagrams", runtime::movable(receive_datagrams(listener, receiver.clone())));
    serving.spawn("sending datagrams", flush_datagrams(listener, receiver.clone()));
}

fn start_timers(serving: &Phase, receiver: &Arc<Receiver>) {
    serving.spawn("timers", keep_time(receiver.clone()));
    if !receiver.config.proxy.keep_alive.is_zero() {
        serving.spawn("keep-alives", keep_flows(receiver.clone()));
    }
}

fn log_start(receiver: &Receiver, inner: SocketAddr) {
    info!(listeners = ?receiver.bound, %inner, "The dispatcher is started");
    let possible = receiver.descriptors.for_phones();
    let wanted = receiver.config.limits.connections;
    if possible < wanted {
        info!(
            possible,
            wanted, "The hard limit of open files allows fewer connections than `limits.connections`"
        );
    }
}

/// Reports that this dispatcher is not ready, and closes the connections of phones if another dispatcher takes them over.
async fn hand_over_phones(receiver: &Receiver, accepting: &Phase, has_virtual_address: bool) {
    receiver.leave();
    if !receiver.config.timings.drain.is_zero() {
        dismiss_phones(receiver).await;
    } else if has_virtual_address {
        // Close all connections at once. The address moves soon, and after that no phone would notice the end of its connection.
        accepting.begin_stop();
        receiver.connections.dismiss(usize::MAX);
    }
}

async fn await_last_answers(receiver: &Receiver) {
    let is_answered = timeout(receiver.config.timings.last_answers, all_answered(receiver)).await.is_ok();
    info!(is_answered, left = receiver.proxy.lock().pending(), "The dispatcher stops");
}

fn bound(socket: &TcpListener, endpoint: &Endpoint) -> Result<SocketAddr, DispatcherStartError> {
    socket.local_addr().map_err(|error| DispatcherStartError::Io { address: endpoint.bind, error })
}

/// Returns the advertised address; an advertised port of 0 means the bound port.
fn known_as(endpoint: &Endpoint, bound: SocketAddr) -> SocketAddr {
    match endpoint.advertise {
        Some(address) if address.port() == 0 => SocketAddr::new(address.ip(), bound.port()),
        Some(address) => address,
        None => bound,
    }
}

/// Returns the domains that have an upstream in the settings, if call rules apply to their calls. `*` stands for all domains.
fn ruled_domains(config: &DispatcherConfig) -> Vec<String> {
    if !config.proxy.call_rules {
        return Vec::new();
    }
    if config.upstream.is_some() {
        return vec!["*".to_owned()];
    }
    config.domain_upstreams.iter().flat_map(|(domains, _)| domains.clone()).collect()
}

/// Receives at the UDP port of a public listener, if it has one.
async fn receive_datagrams(listener: usize, receiver: Arc<Receiver>) {
    let Some(port) = &receiver.ports[listener] else { return };
    let take = |datagram: &[u8], remote, waited| {
        let flow = Flow { transport: Transport::Udp, listener, remote, connection: 0 };
        receiver.receive_datagram(datagram, &flow, waited);
    };
    port.receive(receiver.config.limits.batch, || receiver.batch(), take).await;
}

async fn flush_datagrams(listener: usize, receiver: Arc<Receiver>) {
    if let Some(port) = &receiver.ports[listener] {
        port.flush().await;
    }
}

/// Applies changes of the managers. When their sender is dropped, the last ones stay in use.
async fn keep_members(receiver: Arc<Receiver>, serving: Phase) {
    let mut managers = receiver.config.managers.clone();
    loop {
        let wanted = managers.borrow_and_update().clone();
        for link in receiver.set_members(&wanted) {
            serving.spawn_awaited(
                "link to a manager",
                manager_link::run(link, receiver.clone(), serving.stopping()),
            );
        }
        if managers.changed().await.is_err() {
            return;
        }
    }
}

async fn keep_placement(receiver: Arc<Receiver>) {
    let mut placement = receiver.config.cluster.placement();
    placement.mark_changed();
    while placement.changed().await.is_ok() {
        let placement = placement.borrow_and_update().clone();
        receiver.proxy.lock().set_placement(placement);
    }
}

/// Accepts connections from other dispatchers, and from managers to which this dispatcher is not connected, for instance after they started.
async fn serve_managers(listener: TcpListener, receiver: Arc<Receiver>, serving: Phase) {
    let room = Arc::new(Semaphore::new(receiver.config.limits.inner_connections));
    let mut incoming = receiver.config.internal_tls.accept(listener, tls::Protocol::Sip);
    loop {
        let (stream, remote) = incoming.accept().await;
        receiver.retry_connection(remote.ip());
        let Ok(place) = room.clone().try_acquire_owned() else {
            receiver.metrics.full(Queue::InnerConnections);
            continue;
        };
        let receiver = receiver.clone();
        serving.spawn("inner connection", async move {
            serve_manager(stream, remote.ip(), &receiver).await;
            drop(place);
        });
    }
}

async fn serve_manager(connection: tls::Stream, ip: IpAddr, receiver: &Receiver) {
    let mut link = receiver.inbound_links.connected(ip, Outbox::new(receiver.config.limits.inner_queue));
    let outbox = link.outbox.clone();
    let take = |message: Message| {
        if let Some(answer) = other_dispatchers::answer(&message, receiver) {
            // Without room the answer is lost, and the other dispatcher asks again.
            let _ = outbox.push(answer);
            return;
        }
        if message.is_request() {
            link.record_address(&message);
        }
        receiver.receive_from_manager(&message, None, ip, &outbox);
    };
    receiver.exchange_with_manager(connection, &outbox, take).await;
}

/// Opens the requested connections.
async fn open_connections(
    mut connect_requests: mpsc::Receiver<ConnectRequest>,
    receiver: Arc<Receiver>,
    serving: Phase,
) {
    while let Some(connect_request) = connect_requests.recv().await {
        let connection = outbound::serve(connect_request, receiver.clone(), serving.stopping());
        serving.spawn_awaited("outbound connection", connection);
    }
}

async fn send_copies(receiver: Arc<Receiver>) {
    if let Some(hep) = &receiver.hep {
        hep.run().await;
    }
}

/// Opens the requested connections to other dispatchers.
async fn open_hops(mut wanted: mpsc::UnboundedReceiver<HopLink>, receiver: Arc<Receiver>, serving: Phase) {
    while let Some(link) = wanted.recv().await {
        serving.spawn("link to a dispatcher", hop_link::run(link, receiver.clone()));
    }
}

/// Runs the timers of the proxy. A new deadline is at least `SocketTimings::pause` ahead, so it is rarely before the time that `tick`
/// returned; only the last deadline of a request that no manager accepts may be handled late.
async fn keep_time(receiver: Arc<Receiver>) {
    let timings = &receiver.config.proxy.timings;
    let period = timings.manager_timeout.min(timings.pause);
    loop {
        match receiver.tick() {
            Some(due) => _ = timeout_at(receiver.at(due), runtime::tick(period)).await,
            None => runtime::tick(period).await,
        }
    }
}

async fn keep_flows(receiver: Arc<Receiver>) {
    loop {
        runtime::tick(receiver.keep_alive_pause()).await;
        receiver.keep_flows_open();
    }
}

/// Closes the phones' connections one after the other, so that not all phones reconnect at the same moment.
async fn dismiss_phones(receiver: &Receiver) {
    const STEPS: u32 = 64;
    let notice = balancer_notice(receiver.config.timings.drain);
    let closing = receiver.config.timings.drain - notice;
    info!(
        message =
            format_args!("Closing the connections of phones within {:?}", receiver.config.timings.drain),
        connections = receiver.connections.len()
    );
    sleep(notice).await;
    for steps_left in (1..=STEPS).rev() {
        receiver.connections.dismiss(receiver.connections.len().div_ceil(steps_left as usize));
        sleep(closing / STEPS).await;
    }
}

async fn all_answered(receiver: &Receiver) {
    while receiver.proxy.lock().pending() > 0 {
        sleep(receiver.config.timings.last_answers / 100).await;
    }
}
