//! Decides where each message goes (RFC 3261 section 16).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use moved_dialogs::MovedDialogs;
use passed::PassedSubscriptions;
use registering::Registering;
use restart::Restart;
use sip::remote::{RemoteServer, SubscriberTag};
use sip::{Edit, Instant, Message, Method, Name, OwnRequests, Secret, Transport};
use smallvec::SmallVec;
use trying::Tryings;
use undelivered::{Sender, Undelivered};

use crate::branch;
use crate::deliver::{Deliverer, PhoneDelivery};
use crate::forward::{self, Forwarder};
use crate::incoming::Incoming;
use crate::incoming::diversion::{RecentForwards, RepeatedForwards};
use crate::keep_alive::{KeptFlows, UdpFlow};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::locator::Locator;
use crate::managers::Managers;
use crate::network::{DropReason, Network, ProxyEvent, Queue, Unsent};
use crate::observer::Observer;
use crate::oversize::{self, OversizePolicy, OversizeRequests};
use crate::pending_requests::{PendingRequests, Relayed, RequestPriority};
use crate::refusal::{self, ProxyRefusal};
use crate::registrations::Registrations;
use crate::settings::ProxySettings;
use crate::throttle::{Admission, Excess, HasCredentials, Throttle, ThrottledSource};
use crate::upstream::passwords::PasswordAttempts;
use crate::upstream::relay::Relay;
use crate::upstream::routing_policy::RoutingPolicy;
use crate::upstream::set::Upstreams;
use crate::vouching::Vouching;

mod called_users;
mod contacts;
mod manager_side;
mod moved_dialogs;
mod offers;
mod passed;
mod pbx_addresses;
mod peers;
mod phone_side;
mod registering;
mod registers;
mod reload;
mod remote_side;
mod reports;
mod restart;
mod start;
mod trying;
mod undelivered;
mod upstream_side;
mod vouches;

/// Routes SIP messages between phones, managers and the upstream. It has no socket, clock or lock.
///
/// The caller
///
/// 1. sets the managers with [`Proxy::set_managers`] and the servers of the upstream with [`Proxy::set_servers_of`], and reports the
///    connections and pings of managers with [`Proxy::manager_connected`], [`Proxy::manager_disconnected`] and
///    [`Proxy::manager_answered`];
/// 2. passes in each message: [`Proxy::handle_phone_message`], [`Proxy::handle_manager_request`],
///    [`Proxy::handle_manager_response`];
/// 3. calls [`Proxy::handle_timeout`] at the time that [`Proxy::poll_timeout`] returns; with an upstream also every 500 ms, to
///    detect its silence.
///
/// Messages are sent through the [`Network`] during these calls, so calls for one proxy must not overlap. [`ProxySettings`] limits all
/// stored state. Responses are returned by the branches of their Vias, also after a restart.
pub struct Proxy {
    settings: ProxySettings,
    local: Arc<LocalAddresses>,
    forwarder: Forwarder,
    deliverer: Deliverer,
    managers: Managers,
    pending: PendingRequests,
    restart: Restart,
    throttle: Throttle,
    oversize: OversizeRequests,
    kept_flows: KeptFlows,
    upstreams: Upstreams,
    policy: RoutingPolicy,
    relay: Relay,
    registrations: Registrations,
    vouching: Vouching,
    registering: Registering,
    passwords: PasswordAttempts,
    locator: Locator,
    passed: PassedSubscriptions,
    moved_dialogs: MovedDialogs,
    tryings: Tryings,
    /// The dispatcher that last received a response at an address which this host lacks.
    stand_in: Option<SocketAddr>,
    recent_forwards: RecentForwards,
    repeated_forwards: RepeatedForwards,
    /// `None` while there are no calls to observe.
    observer: Option<Observer>,
    observer_seed: u64,
    /// `None` if calls do not go by the rules of the called user.
    incoming: Option<Incoming>,
    /// `None` if managers keep no messages.
    undelivered: Option<Undelivered>,
    own_requests: OwnRequests,
    /// The peer at each connection that has shown the certificate of one.
    peer_connections: BTreeMap<u64, usize>,
    /// The servers of each peer, by its position.
    peer_servers: BTreeMap<usize, Vec<RemoteServer>>,
    /// Whether the upstreams that the managers add are still unknown.
    awaits_upstreams: bool,
    /// Whether the cluster was founded at level 4 or later.
    is_founded_at_4: bool,
    is_draining: bool,
}

impl Proxy {
    /// `secret` signs flow tokens and branches; `probe_key` is random, and makes the requests of this proxy different from others.
    pub fn new(
        settings: ProxySettings,
        local: Arc<LocalAddresses>,
        secret: &Secret,
        probe_key: u64,
    ) -> Proxy {
        let ProxySettings { limits, timings, .. } = &settings;
        let upstreams = Upstreams::new(&settings, &local, probe_key);
        let has_upstream = !upstreams.is_empty();
        let has_calls = has_upstream || settings.direct_calls != Some(false);
        let seed = probe_key ^ placement::hash(local.inner_via().as_bytes());
        Proxy {
            forwarder: Forwarder::new(secret, &settings.trusted_peers),
            deliverer: Deliverer::new(secret),
            managers: Managers::default(),
            pending: PendingRequests::new(limits, timings),
            restart: Restart::new(limits.answered),
            throttle: Throttle::new(limits.requests_per_source, limits.refusals_per_source),
            oversize: OversizeRequests::new(settings.oversize_udp, limits.datagram),
            kept_flows: KeptFlows::new(settings.keep_alive, limits.kept_flows),
            upstreams,
            policy: RoutingPolicy::new(&settings),
            relay: Relay::new(secret, &settings, local.inner()),
            registrations: Registrations::new(limits.observed_phones),
            registering: Registering::new(),
            passwords: PasswordAttempts::new(
                settings.wrong_passwords,
                limits.observed_phones.max(limits.relayed),
            ),
            vouching: Vouching::new(secret, limits.observed_phones),
            locator: Locator::new(limits.relayed, limits.relayed_ways),
            passed: PassedSubscriptions::new(),
            moved_dialogs: MovedDialogs::new(),
            tryings: Tryings::new(),
            stand_in: None,
            recent_forwards: RecentForwards::new(),
            repeated_forwards: RepeatedForwards::new(),
            observer_seed: seed,
            observer: (has_calls && settings.observe_calls).then(|| Observer::new(&settings, seed)),
            incoming: (settings.call_rules && limits.observed_calls > 0)
                .then(|| Incoming::new(limits.observed_calls)),
            undelivered: settings.keeps_messages.then(Undelivered::new),
            own_requests: OwnRequests::new(secret),
            peer_connections: BTreeMap::new(),
            peer_servers: BTreeMap::new(),
            awaits_upstreams: false,
            is_founded_at_4: false,
            is_draining: false,
            local,
            settings,
        }
    }

    /// Stops accepting new requests; pending ones are completed.
    pub fn drain(&mut self) {
        self.is_draining = true;
    }

    /// Records that the cluster was founded at level 4 or later, which changes defaults.
    pub fn set_founded_at_4(&mut self) {
        self.is_founded_at_4 = true;
    }

    /// Records the phone that a reverse proxy has named for a WebSocket; `None` when the connection has ended.
    pub fn set_client(&mut self, connection: u64, client: Option<SocketAddr>) {
        self.forwarder.set_client(connection, client);
    }

    /// Replaces the domains that are served besides those of the settings. `domains` are in lower case.
    pub fn set_added_domains(&mut self, domains: &[String]) {
        Arc::make_mut(&mut self.local).set_added_domains(domains);
        self.upstreams.index_domains(&self.local);
        self.update_pbx_addresses();
    }

    /// Returns the number of requests that wait for a response of a manager or the upstream.
    pub fn pending(&self) -> usize {
        self.pending.len()
            + self.upstreams.iter().map(|upstream| upstream.failover.unanswered()).sum::<usize>()
    }

    /// Returns the number of requests that wait for a response of a manager.
    pub fn pending_at_managers(&self) -> usize {
        self.pending.len()
    }

    pub fn kept_flows(&self) -> usize {
        self.kept_flows.len()
    }

    /// Handles a message from a phone or the upstream, received by a public listener.
    pub fn handle_phone_message(
        &mut self,
        message: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.handle_datagram(from, now);
        match message.is_request() {
            true => self.phone_request(message, from, now, network),
            false => self.phone_response(message, from, now, network),
        }
    }

    /// Records a datagram without a message, which keeps the flow of a phone open too.
    pub fn handle_datagram(&mut self, from: &Flow, now: Instant) {
        if let Some(flow) = udp_flow(from).filter(|_| self.keeps_flows()) {
            self.kept_flows.received(flow, now);
        }
    }

    /// Answers a keep-alive that is not SIP, such as STUN, unless its source exceeds its rate.
    pub fn handle_keep_alive(
        &mut self,
        from: &Flow,
        response: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.handle_datagram(from, now);
        match self.check_rate(from, now) {
            Admission::Pass => network.respond(from, response),
            _ => network.note(ProxyEvent::Throttled { excess: Excess::Requests, is_answered: false }),
        }
    }

    /// Sends empty datagrams to phones whose flows were silent, at most `max` of them.
    pub fn keep_flows_open(&mut self, max: usize, now: Instant, network: &mut dyn Network) {
        for _ in 0..max {
            let Some(UdpFlow { listener, remote }) = self.kept_flows.poll_silent(now) else { break };
            network.keep_open(&Flow { transport: Transport::Udp, listener, remote, connection: 0 });
        }
        full(network, Queue::KeptFlows, self.kept_flows.take_refused());
    }

    /// Returns when to call [`Proxy::handle_timeout`] next, if any request waits.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let relayed = self.upstreams.iter().filter_map(|upstream| upstream.failover.poll_timeout()).min();
        let observed = self.observer.as_ref().and_then(Observer::poll_timeout);
        let incoming = self.incoming.as_ref().and_then(Incoming::poll_timeout);
        [self.pending.poll_timeout(), relayed, observed, incoming, self.locator.poll_timeout()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Retries requests, and gives up those that timed out.
    pub fn handle_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        self.offer_pending(now, network);
        self.with_pending(now, network, |pending, managers, now| pending.handle_timeout(managers, now));
        full(network, Queue::Answered, self.pending.take_crowded_out());
        full(
            network,
            Queue::RefusedSources,
            self.throttle.take_evictions() + self.passwords.take_evictions(),
        );
        self.upstream_timeout(now, network);
        self.observer_timeout(now, network);
        self.incoming_timeout(now, network);
        self.locator_timeout(now, network);
        full(network, Queue::Observed, self.registrations.take_evictions());
    }

    fn phone_request(&mut self, request: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        let admission = self.check_rate(from, now);
        if !self.enforce(request, from, admission, Excess::Requests, network) {
            return;
        }
        // After a takeover a server gets a 481 for each dialog of the old manager, so its refusals are not limited.
        if SubscriberTag::of(request).is_some() {
            return self.request_managers(request, from, Sender::Unverified, now, network);
        }
        if self.subscribes_as_peer(request, from, now, network)
            || self.continues_call(request, from, now, network)
            || self.is_too_early(request, from, network)
            || self.relays(request, from, now, network)
        {
            return;
        }
        self.for_managers(request, from, now, network);
    }

    fn for_managers(&mut self, request: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        match request.method() {
            Method::Ack => return self.acknowledge(request, from, now, network),
            Method::Cancel => return self.cancel(request, from, now, network),
            _ if !self.check_source(request, from, now, network) => return,
            _ => {}
        }
        self.request_managers(request, from, Sender::Unverified, now, network);
    }

    fn request_managers(
        &mut self,
        request: &Message,
        from: &Flow,
        sender: Sender,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let offer = self.offer(request, from).filter(|_| sender != Sender::RefusedByUpstream);
        let flow = self.flow_parameter(request, from).unwrap_or_default();
        let mut forwarded =
            match self.forwarder.request_with_parameter(request, from, offer, &flow, &self.local) {
                Ok(forwarded) => forwarded,
                Err(refusal) => return self.refuse(request, from, refusal, network),
            };
        forwarded.bytes = self.with_domain(request, from, forwarded.bytes);
        if let Some(vouched) = self.vouched(&forwarded.bytes, &sender) {
            forwarded.bytes = vouched;
        }
        let (key, order) = (forwarded.key, self.managers.order(request));
        if request.method() == Method::Register {
            self.register(key, request, from, now, network);
        }
        network.note(ProxyEvent::Forwarded { key, request });
        if !self.pending.holds(key) {
            if self.is_draining {
                // The phone retransmits the request, and a load balancer then sends it to another dispatcher.
                return network.note(ProxyEvent::Dropped(DropReason::Draining));
            }
            if self.pending.was_just_refused(key, now) {
                return self.refuse(request, from, self.unavailable(), network);
            }
            if self.restart.may_be_stored(request, from.transport, now) {
                self.pending.answered(key, now);
            }
            network.note(ProxyEvent::Pending(from));
        }
        let priority =
            self.managers.subscriber(request).map_or(forwarded.priority, |_| RequestPriority::InLocalDialog);
        let admitted = self.with_pending(now, network, |pending, managers, now| {
            pending.admit(key, forwarded.bytes, order, priority, managers, now)
        });
        if offer.is_some() {
            self.pending.keep_original(key, Relayed { request: request.clone(), from: *from });
        }
        if admitted.is_err() {
            full(network, Queue::PendingRequests, 1);
            self.refuse(request, from, self.unavailable(), network);
            network.note(ProxyEvent::Completed(from));
        }
    }

    /// Returns the request with the proof of its sender; `None` if the managers have to authenticate the sender.
    fn vouched(&self, request: &Bytes, sender: &Sender) -> Option<Bytes> {
        match sender {
            Sender::Unverified | Sender::RefusedByUpstream => None,
            Sender::VerifiedByUpstream => {
                let message = self.parse(request.clone())?;
                debug_assert_eq!(message.method(), Method::Message, "see `sip::Signed`");
                Some(self.own_requests.sign(&message))
            }
            Sender::OfPeer(watcher) => {
                let request = self.parse(request.clone())?;
                let edit = Edit::new(&request).strip(Name::PAssertedIdentity);
                Some(edit.insert(Name::PAssertedIdentity, format!("<{}>", watcher.uri())).finish())
            }
        }
    }

    fn phone_response(&mut self, response: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        // Two parsers might find different messages in it. The manager or the upstream checks the rest.
        if response.fault().is_some() {
            return network.note(ProxyEvent::Dropped(DropReason::Malformed));
        }
        if self.relays_response(response, from, now, network) {
            return;
        }
        match self.deliverer.response(response, &self.local) {
            Ok((manager, bytes)) if response.method() == Method::Subscribe => {
                network.respond_to_manager(manager, self.with_connection(bytes, from))
            }
            Ok((manager, bytes)) => network.respond_to_manager(manager, bytes),
            Err(reason) => network.note(ProxyEvent::Dropped(reason)),
        }
    }

    /// Returns whether the source may send this request; answers or drops it if not.
    fn check_source(
        &mut self,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let admission = self.check_refusals(request, from, now);
        self.enforce(request, from, admission, Excess::Refusals, network)
    }

    /// Limits the requests per second of each source, authenticated or not.
    fn check_rate(&mut self, from: &Flow, now: Instant) -> Admission {
        match self.forwarder.is_trusted(from.remote.ip()) {
            true => Admission::Pass,
            false => self.throttle.check_rate(ThrottledSource::of(from), now),
        }
    }

    fn enforce(
        &self,
        request: &Message,
        from: &Flow,
        admission: Admission,
        excess: Excess,
        network: &mut dyn Network,
    ) -> bool {
        if admission == Admission::Pass {
            return true;
        }
        // Over a connection a phone does not repeat its request, and cannot forge its address.
        let is_answered = admission == Admission::Refuse || from.connection != 0;
        network.note(ProxyEvent::Throttled { excess, is_answered });
        if is_answered {
            // Many phones that were refused together do not come back together.
            let wait = self.settings.timings.retry_after.as_secs();
            let spread = placement::hash(request.call_id().as_bytes()) % (wait + 1);
            let refusal = ProxyRefusal::Throttled(excess.reason(), Duration::from_secs(wait + spread));
            self.refuse(request, from, refusal, network);
        }
        false
    }

    /// Limits the refused requests of each source.
    fn check_refusals(&mut self, request: &Message, from: &Flow, now: Instant) -> Admission {
        if self.forwarder.is_trusted(from.remote.ip()) {
            return Admission::Pass;
        }
        let credentials = [Name::Authorization, Name::ProxyAuthorization].map(|name| request.header(name));
        let credentials =
            if credentials == [None, None] { HasCredentials::Absent } else { HasCredentials::Present };
        let admission = self.throttle.check_refusals(ThrottledSource::of(from), credentials, now);
        // Any sender can write a To-tag, but the flow token in the Route is signed. Verifying it is slow, so that comes last.
        match admission {
            Admission::Refuse | Admission::Drop if self.forwarder.is_in_dialog(request) => Admission::Pass,
            _ => admission,
        }
    }

    /// Forwards the ACK of a 200, which takes the route of its dialog. Any other ACK ends a refused INVITE here.
    fn acknowledge(&mut self, ack: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        if !self.forwarder.is_in_dialog(ack) {
            return;
        }
        match self.forwarder.request(ack, from, &self.local) {
            Ok(forwarded) => {
                self.send_to_first_live(ack, self.with_domain(ack, from, forwarded.bytes), now, network)
            }
            Err(_) => network.note(ProxyEvent::Dropped(DropReason::Malformed)),
        }
    }

    fn cancel(&mut self, cancel: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        let checked = match cancel.checked() {
            Ok(checked) => checked,
            Err(fault) => return self.refuse(cancel, from, fault.into(), network),
        };
        let Some(key) = branch::cancelled(cancel, &checked, from).find(|key| self.pending.holds(*key)) else {
            return self.refuse(cancel, from, ProxyRefusal::NothingToCancel, network);
        };
        self.reply(cancel, from, 200, network, |noted| Some(refusal::cancelled(noted)));
        self.withdraw_call(key, now, network);
    }

    /// Parses a message that this proxy has written or edited.
    fn parse(&self, bytes: Bytes) -> Option<Message> {
        Message::parse(bytes, &self.settings.limits.inner_message).ok()
    }

    fn unavailable(&self) -> ProxyRefusal {
        ProxyRefusal::Unavailable(self.settings.timings.retry_after)
    }

    fn refuse(&self, request: &Message, from: &Flow, refusal: ProxyRefusal, network: &mut dyn Network) {
        network.note(ProxyEvent::Refused { from, refusal: &refusal });
        self.reply(request, from, refusal.status(), network, |noted| refusal.response(noted));
    }

    /// Answers a request of a phone.
    fn reply(
        &self,
        request: &Message,
        from: &Flow,
        status: u16,
        network: &mut dyn Network,
        response: impl FnOnce(&Message) -> Option<Bytes>,
    ) {
        let noted = forward::with_source(request, from.remote, &self.settings.limits.inner_message);
        let Some((noted, response)) =
            noted.and_then(|noted| response(&noted).map(|response| (noted, response)))
        else {
            return network.note(ProxyEvent::Dropped(DropReason::Unanswerable));
        };
        network.note(ProxyEvent::Answered(status));
        let remote = noted.via().ok().and_then(|via| forward::sender(&via)).unwrap_or(from.remote);
        self.respond(&Flow { remote, ..*from }, response, network);
    }

    /// Sends a request to a phone. `request` is the one that was received.
    fn deliver(
        &self,
        request: &Message,
        delivery: PhoneDelivery,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let PhoneDelivery { to, bytes } = delivery;
        let policy = match to.transport {
            Transport::Udp => self.oversize.policy(to.remote, bytes.len(), now),
            _ => None,
        };
        match policy {
            None => {}
            Some(OversizePolicy::Refuse) => {
                network.note(ProxyEvent::Oversize(OversizePolicy::Refuse));
                return Err(ProxyRefusal::TooLarge);
            }
            Some(OversizePolicy::Tcp)
                if network.request_phone_over_tcp(to.remote, oversize::over_tcp(&bytes)).is_ok() =>
            {
                network.note(ProxyEvent::Oversize(OversizePolicy::Tcp));
                return Ok(());
            }
            // If no connection can be opened, the sender's retransmission takes this path.
            Some(_) => network.note(ProxyEvent::Oversize(OversizePolicy::Send)),
        }
        match network.request_phone(&to, bytes.clone()) {
            Ok(()) => Ok(()),
            Err(Unsent::Gone) if to.transport == Transport::Tcp && self.settings.reconnects => {
                self.reconnect(request, &to, bytes, now, network)
            }
            Err(Unsent::Gone) if to.transport == Transport::Tls => {
                self.notify_peer(request, &to, bytes, now, network)
            }
            Err(_) => Err(ProxyRefusal::FlowFailed),
        }
    }

    /// Opens a connection to a phone or proxy that has closed its own (RFC 3261 18.1.1). Only to the same host, so that a
    /// Contact cannot direct connections to others.
    fn reconnect(
        &self,
        request: &Message,
        to: &Flow,
        bytes: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let next = self.forwarder.next_element(request, Some(request.request_uri()), &self.local);
        let next = next.filter(|next| {
            // Many phones behind NAT name the port of their closed connection, where nothing listens.
            (next.ip() == to.remote.ip().to_canonical() && next.port() != to.remote.port())
                && !self.oversize.was_unreachable(*next, oversize::RESTART, now)
        });
        let sent = next.map(|next| network.request_phone_over_tcp(next, bytes));
        if sent.is_some_and(|sent| sent.is_ok()) { Ok(()) } else { Err(ProxyRefusal::FlowFailed) }
    }

    /// A phone's flow is kept open while its NOTIFYs use it.
    fn note_subscription(&mut self, request: &Message, to: &Flow, now: Instant) {
        if !self.keeps_flows() || request.method() != Method::Notify {
            return;
        }
        let expires = request.subscription_state().ok().flatten().and_then(|state| state.expires);
        if let (Some(flow), Some(expires)) = (udp_flow(to), expires) {
            self.kept_flows.used(flow, Duration::from_secs(expires.into()), now);
        }
    }

    fn keeps_flows(&self) -> bool {
        !self.settings.keep_alive.is_zero()
    }
}

fn full(network: &mut dyn Network, queue: Queue, times: u64) {
    if times > 0 {
        network.note(ProxyEvent::Full { queue, times });
    }
}

fn udp_flow(flow: &Flow) -> Option<UdpFlow> {
    let Flow { transport, listener, remote, .. } = *flow;
    (transport == Transport::Udp).then_some(UdpFlow { listener, remote })
}

/// Requests that every manager refused, to be answered after the others were sent.
type Refused = SmallVec<[Bytes; 1]>;
