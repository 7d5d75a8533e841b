//! Sends requests and responses to phones, and returns the responses of phones to the managers.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use sip::control::BUSY_CONNECTION;
use sip::{Instant, Message, Method, Transport};

use super::flow_signs::BALANCED_FLOW;
use super::proxies::next_proxy;
use super::{PresenceSide, udp_flow};
use crate::deliver::PhoneDelivery;
use crate::keep_alive::UdpFlow;
use crate::local_addresses::Flow;
use crate::network::{DropReason, Network, ProxyEvent, Queue, Unsent, full};
use crate::oversize::{self, OversizePolicy};
use crate::refusal::ProxyRefusal;
use crate::{forward, local_addresses};

impl PresenceSide {
    /// Sends the request of the manager at `source`, such as a NOTIFY, to the phone whose flow token is in its Route.
    pub fn request_phone(
        &mut self,
        request: &Message,
        source: IpAddr,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let manager = hidden_manager(request, source);
        let is_trusted = |host| self.forwarder.is_trusted(host);
        let delivery = self.deliverer.request(request, manager, &self.local, &is_trusted)?;
        if request.method() == Method::Notify {
            if udp_flow(&delivery.to).is_some_and(|flow| !self.may_notify(flow)) {
                self.probe_unproven(&delivery.to, now, network);
                return Err(ProxyRefusal::FlowFailed);
            }
            self.keep_flow_of_subscription(request, &delivery.to, now);
        }
        self.deliver(request, delivery, now, network).map(drop)
    }

    /// Sends an edited request to a phone. `request` is the request as it was received. Returns the connection of a trusted proxy if that
    /// carries the request in place of the flow in `delivery`.
    pub fn deliver(
        &mut self,
        request: &Message,
        delivery: PhoneDelivery,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<Option<Flow>, ProxyRefusal> {
        let PhoneDelivery { to, bytes } = delivery;
        // Read the edited request. In the received one, the Route with the listener of another dispatcher looks like that of a proxy.
        if self.has_lost_proxy(&to, network)
            && let Some(edited) = self.parse(bytes.clone())
            && let Some(proxy) = next_proxy(&edited, &to)
        {
            return self.deliver_to_proxy(&edited, &proxy, &to, now, network);
        }
        self.deliver_over_flow(request, to, bytes, now, network).map(|()| None)
    }

    fn deliver_over_flow(
        &self,
        request: &Message,
        to: Flow,
        bytes: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        // The connection is one of another dispatcher. Only a trusted proxy is connected to in its place.
        if to.transport.reliable() && to.connection == 0 {
            return Err(ProxyRefusal::FlowFailed);
        }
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
            // After a failed connection the sender's retransmission also comes here, or a phone without TCP would never get the request.
            Some(_) => network.note(ProxyEvent::Oversize(OversizePolicy::Send)),
        }
        check_queue(request, &to, network)?;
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

    /// Sends the response of a phone or a server to the manager that sent the request. Returns whether it answers a request of a manager.
    pub fn return_to_manager(&self, response: &Message, from: &Flow, network: &mut dyn Network) -> bool {
        // Only this dispatcher may say that a connection is busy. Otherwise one phone could slow down all phones of its proxy.
        if response.status() == Some(503) && response.extension(BUSY_CONNECTION).is_some() {
            network.note(ProxyEvent::Dropped(DropReason::Malformed));
            return false;
        }
        match self.deliverer.response(response, &self.local) {
            Ok((manager, bytes)) => {
                network.respond_to_manager(manager, self.with_flow(bytes, response.method(), from));
                true
            }
            Err(reason) => {
                network.note(ProxyEvent::Dropped(reason));
                false
            }
        }
    }

    /// Answers the request of a phone with a refusal.
    pub fn refuse(&self, request: &Message, from: &Flow, refusal: ProxyRefusal, network: &mut dyn Network) {
        network.note(ProxyEvent::Refused { request, from, refusal: &refusal });
        self.reply(request, from, refusal.status(), network, |noted| self.refusal_for(from, refusal, noted));
    }

    /// Answers the request of a phone. `write` gets the request with its source in the Via, which the response must repeat (RFC 3581).
    pub fn reply(
        &self,
        request: &Message,
        from: &Flow,
        status: u16,
        network: &mut dyn Network,
        write: impl FnOnce(&Message) -> Option<Bytes>,
    ) {
        let noted = forward::with_source(request, from.remote, &self.settings.limits.inner_message);
        let response = noted.as_ref().and_then(write);
        let (Some(noted), Some(response)) = (noted, response) else {
            return network.note(ProxyEvent::Dropped(DropReason::Unanswerable));
        };
        network.note(ProxyEvent::Answered(status));
        let remote = noted.via().ok().and_then(|via| forward::sender(&via)).unwrap_or(from.remote);
        self.respond(&Flow { remote, ..*from }, response, network);
    }

    /// Sends a response. If a virtual address has moved during the transaction, only its new host can send a datagram from it, so that
    /// host gets the response.
    pub fn respond(&self, to: &Flow, response: Bytes, network: &mut dyn Network) {
        let has_moved = to.transport == Transport::Udp && !self.local.is_present(to.listener);
        if has_moved && let Some(stand_in) = self.stand_in {
            let envelope = self.hops.wrap_ready_response(&to.token(&self.local), &response);
            if network.send_to_dispatcher(stand_in, envelope).is_ok() {
                return;
            }
        }
        network.respond(to, response);
    }

    /// Records that a phone has sent a datagram. That keeps its NAT open, so a keep-alive would be wasted.
    pub fn record_datagram(&mut self, from: &Flow, now: Instant) {
        if self.keeps_flows()
            && let Some(flow) = udp_flow(from)
        {
            self.kept_flows.received(flow, now);
            if self.settings.behind_balancer && self.kept_flows.has(flow) {
                self.kept_flows.used(flow, BALANCED_FLOW, now);
            }
        }
    }

    /// Opens a connection to a phone or an untrusted proxy that has closed its own (RFC 3261 18.1.1).
    fn reconnect(
        &self,
        request: &Message,
        to: &Flow,
        bytes: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let next = self.forwarder.next_element(request, Some(request.request_uri()), &self.local);
        let next = next.ok_or(ProxyRefusal::FlowFailed)?;
        // Connect only to the same host, or a Contact could direct connections to any other.
        let is_same_host = next.ip() == to.remote.ip().to_canonical();
        // Many phones behind NAT name the port of their closed connection, where nothing listens.
        let is_closed_port = next.port() == to.remote.port();
        if !is_same_host || is_closed_port || self.oversize.was_unreachable(next, oversize::RESTART, now) {
            return Err(ProxyRefusal::FlowFailed);
        }
        check_queue(request, &Flow { remote: next, connection: 0, ..*to }, network)?;
        network.request_phone_over_tcp(next, bytes).map_err(|_| ProxyRefusal::FlowFailed)
    }

    /// Keeps the flow of a NOTIFY open until its subscription expires. Otherwise a NAT would forget the flow, and drop later NOTIFYs.
    fn keep_flow_of_subscription(&mut self, notify: &Message, to: &Flow, now: Instant) {
        let Some(flow) = udp_flow(to).filter(|_| self.keeps_flows()) else { return };
        if let Some(expires) = notify.subscription_state().ok().flatten().and_then(|state| state.expires) {
            self.kept_flows.used(flow, Duration::from_secs(expires.into()), now);
        }
    }

    /// A balancer has no path for a phone that has not sent here. The datagram would leave from another address, which the phone's NAT
    /// drops, and its entry in the connection tracking would change the phone's port when the balancer later chooses this dispatcher.
    /// Without a complete table of the flows, every phone is tried.
    pub(super) fn may_notify(&self, flow: UdpFlow) -> bool {
        !self.settings.behind_balancer
            || !self.keeps_flows()
            || self.kept_flows.is_full()
            || self.kept_flows.has(flow)
    }

    fn keeps_flows(&self) -> bool {
        !self.settings.keep_alive.is_zero()
    }
}

/// Refuses a NOTIFY for a connection with a long queue, so that its sender slows down. Otherwise a burst would fill the queue and close the
/// connection, which thousands of phones may share. Calls and responses still find room.
pub(super) fn check_queue(
    request: &Message,
    to: &Flow,
    network: &mut dyn Network,
) -> Result<(), ProxyRefusal> {
    if to.transport.reliable() && request.method() == Method::Notify && network.is_busy(to) {
        full(network, Queue::Notifies, 1);
        return Err(ProxyRefusal::BusyConnection);
    }
    Ok(())
}

/// Returns the address and the branch of the manager, which are hidden from the phone; `None` if the request has further Vias.
fn hidden_manager(request: &Message, source: IpAddr) -> Option<(SocketAddr, &str)> {
    let mut vias = request.vias();
    let via = vias.next()?.ok()?;
    if vias.next().is_some() {
        return None;
    }
    Some((local_addresses::address_at(&via, source), via.branch?))
}
