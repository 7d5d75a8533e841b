//! The half of the proxy between phones and managers. It knows nothing of calls or PBXs.
//!
//! `admission` limits each source, `to_managers` keeps a request until a manager answers it, and `to_phones` sends NOTIFYs and responses.
//! `flow_signs` tells the managers which phones are there. `proxies` reaches a trusted proxy whose connection has ended.
//! `peers` and `remote_side` serve the subscriptions of and at other servers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

pub(crate) use admission::is_keep_alive;
use bytes::Bytes;
use flow_signs::FlowSigns;
use placement::PresentityKey;
use proxies::ProxyConnections;
use restart::Restart;
use sip::remote::RemoteServer;
use sip::{Message, Method, OwnRequests, Secret, Transport};

use crate::branch::Key;
use crate::deliver::Deliverer;
use crate::failures::ManagerFailures;
use crate::forward::Forwarder;
use crate::hop::Hops;
use crate::keep_alive::{KeptFlows, UdpFlow};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::managers::Managers;
use crate::oversize::OversizeRequests;
use crate::pending_requests::PendingRequests;
use crate::readiness::Readiness;
use crate::refusal::ProxyRefusal;
use crate::settings::{ProxyLimits, ProxySettings};
use crate::throttle::{RefusalLimits, Throttle};

mod admission;
mod flow_signs;
mod peers;
mod proxies;
mod remote_side;
mod restart;
mod to_managers;
mod to_phones;

/// The state of the way between phones and managers, and the steps on that way. [`crate::Proxy`] calls the steps in order.
///
/// The half for PBXs uses the same steps to answer phones and to ask managers. No step calls that half: what concerns it is returned, as
/// a [`RefusedOwnRequest`].
pub(crate) struct PresenceSide {
    pub settings: ProxySettings,
    pub local: Arc<LocalAddresses>,
    pub forwarder: Forwarder,
    pub managers: Managers,
    pub pending: PendingRequests,
    pub failures: ManagerFailures,
    pub restart: Restart,
    pub throttle: Throttle,
    pub oversize: OversizeRequests,
    pub kept_flows: KeptFlows,
    pub own_requests: OwnRequests,
    /// The dispatcher that last received a response at an address which this host lacks.
    pub stand_in: Option<SocketAddr>,
    /// The drain is over, and no new request is accepted.
    pub is_stopping: bool,
    pub readiness: Readiness,
    deliverer: Deliverer,
    hops: Hops,
    flow_signs: FlowSigns,
    proxies: ProxyConnections,
    /// The peer at each connection that has shown the certificate of a peer.
    peer_connections: BTreeMap<u64, usize>,
    /// The servers of each peer, by its position.
    peer_servers: BTreeMap<usize, Vec<RemoteServer>>,
}

/// Whether the sender of a request is authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SenderAuthentication {
    /// The managers still have to authenticate the sender.
    Unverified,
    /// The upstream has verified the sender by its own challenge. The phone cannot answer another challenge of the same realm.
    VerifiedByUpstream,
    /// This user of another presence service, which has shown its certificate.
    OfPeer(PresentityKey),
}

/// A report or a question of this proxy that every manager has refused. No phone waits for its 503.
pub(crate) struct RefusedOwnRequest {
    pub key: Key,
    pub method: Method,
}

impl PresenceSide {
    pub fn new(
        settings: ProxySettings,
        local: Arc<LocalAddresses>,
        secret: &Secret,
        probe_key: u64,
    ) -> PresenceSide {
        let ProxySettings { limits, timings, .. } = &settings;
        PresenceSide {
            forwarder: Forwarder::new(secret, &settings.trusted_peers),
            managers: Managers::default(),
            pending: PendingRequests::new(limits, timings),
            failures: ManagerFailures::default(),
            restart: Restart::new(limits.answered),
            throttle: Throttle::new(limits.requests_per_source, limits.refusals_per_source),
            oversize: OversizeRequests::new(settings.oversize_udp, limits.datagram),
            kept_flows: KeptFlows::new(settings.keep_alive, limits.kept_flows),
            own_requests: OwnRequests::new(secret),
            stand_in: None,
            is_stopping: false,
            readiness: Readiness::default(),
            deliverer: Deliverer::new(secret),
            hops: Hops::new(secret, local.inner()),
            flow_signs: FlowSigns::new(secret, probe_key),
            proxies: ProxyConnections::new(&settings.trusted_peers),
            peer_connections: BTreeMap::new(),
            peer_servers: BTreeMap::new(),
            local,
            settings,
        }
    }

    /// Parses a message that this proxy has written or edited.
    pub fn parse(&self, bytes: Bytes) -> Option<Message> {
        Message::parse(bytes, &self.settings.limits.inner_message).ok()
    }

    /// Returns the 503 for a request that the managers or an upstream cannot serve.
    pub fn unavailable(&self) -> ProxyRefusal {
        ProxyRefusal::Unavailable(self.settings.timings.retry_after)
    }

    /// Returns the 503 for a request for which this proxy has no room.
    pub fn overloaded(&self) -> ProxyRefusal {
        ProxyRefusal::Overloaded(self.settings.timings.retry_after)
    }

    /// Returns the response with which a refusal goes to this flow.
    pub fn refusal_for(&self, to: &Flow, refusal: ProxyRefusal, request: &Message) -> Option<Bytes> {
        if self.forwarder.is_trusted(to.remote.ip()) {
            refusal.response_to_proxy(request)
        } else {
            refusal.response(request)
        }
    }

    /// Takes the trusted peers, rates and quotas of `newer`.
    pub fn reload(&mut self, newer: &ProxySettings) {
        self.forwarder.set_trusted_peers(&newer.trusted_peers);
        self.proxies.set_trusted_peers(&newer.trusted_peers);
        self.settings.trusted_peers.clone_from(&newer.trusted_peers);
        self.reload_rates(&newer.limits);

        let ProxyLimits { window, window_bytes, datagram, .. } = newer.limits;
        self.settings.limits = ProxyLimits { window, window_bytes, datagram, ..self.settings.limits };
        self.pending.set_window(window, window_bytes);
        self.oversize.set_max_datagram(datagram);
    }

    /// A changed rate counts anew, because a count from a larger burst would block its source for a long time.
    fn reload_rates(&mut self, newer: &ProxyLimits) {
        let limits = &mut self.settings.limits;
        let requests = newer.requests_per_source;
        let refusals =
            RefusalLimits { sources: limits.refusals_per_source.sources, ..newer.refusals_per_source };
        if requests != limits.requests_per_source || refusals != limits.refusals_per_source {
            limits.requests_per_source = requests;
            limits.refusals_per_source = refusals;
            self.throttle = Throttle::new(requests, refusals);
        }
    }
}

/// Returns the flow if it is one over UDP. Only such a flow needs keep-alives of this proxy.
pub(crate) fn udp_flow(flow: &Flow) -> Option<UdpFlow> {
    let Flow { transport, listener, remote, .. } = *flow;
    (transport == Transport::Udp).then_some(UdpFlow { listener, remote })
}
