//! Decides where each message goes (RFC 3261 section 16).
//!
//! This file has the path of each message, in the order of a PUBLISH or a SUBSCRIBE: the request of the phone, the response of a manager,
//! the manager's NOTIFY, and then what happens when a manager fails. `control` has the setters and the questions of the shell.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use sip::control::FlowReport;
use sip::remote::SubscriberTag;
use sip::{Instant, Message, Method, Name, Secret, Transport};

use crate::branch::Key;
use crate::forward;
use crate::hop::Hops;
use crate::keep_alive::UdpFlow;
use crate::local_addresses::{Flow, LocalAddresses};
use crate::managers::{ManagerHealths, ManagerId, Pong};
use crate::network::{DropReason, Network, ProxyEvent, Queue, ServerAddress, full};
use crate::pbx_side::{Context, PbxSide};
use crate::pending_requests::PendingRequests;
use crate::presence_side::{PresenceSide, SenderAuthentication, is_keep_alive};
use crate::readiness::HandOver;
use crate::refusal::ProxyRefusal;
use crate::settings::ProxySettings;
use crate::shedding::domain_of_subscribe;
use crate::throttle::{Admission, Excess, ThrottledSource};

mod control;

/// Routes SIP messages between phones, managers and the upstream. It has no socket, clock or lock.
///
/// The caller
///
/// 1. sets the managers with [`Proxy::set_managers`] and the servers of the upstream with [`Proxy::set_servers_of`], and reports the
///    connections and pings of managers with [`Proxy::manager_connected`], [`Proxy::manager_disconnected`],
///    [`Proxy::set_ping_delay`] and [`Proxy::manager_answered`];
/// 2. passes in each message: [`Proxy::handle_phone_message`], [`Proxy::handle_manager_request`],
///    [`Proxy::handle_manager_response`];
/// 3. calls [`Proxy::handle_timeout`] at the time that [`Proxy::poll_timeout`] returns; with an upstream also every 500 ms, to
///    detect its silence;
/// 4. asks the other dispatchers for [`Proxy::readiness`], and closes the [`Proxy::connections_to_close`] at least once a second.
///
/// Messages are sent through the [`Network`] during these calls, so calls for one proxy must not overlap. [`ProxySettings`] limits all
/// stored state. Responses are returned by the branches of their Vias, also after a restart.
pub struct Proxy {
    presence: PresenceSide,
    pbxs: PbxSide,
    /// `Some` while this dispatcher is cut off, and sends its phones to another dispatcher.
    hand_over: Option<HandOver>,
}

impl Proxy {
    /// `secret` signs flow tokens and branches; `probe_key` is random, and makes the requests of this proxy different from others.
    pub fn new(
        settings: ProxySettings,
        local: Arc<LocalAddresses>,
        secret: &Secret,
        probe_key: u64,
    ) -> Proxy {
        let pbxs = PbxSide::new(&settings, &local, secret, probe_key);
        Proxy { presence: PresenceSide::new(settings, local, secret, probe_key), pbxs, hand_over: None }
    }

    /// Records that a datagram has waited long in its socket. Returns whether the caller must drop it unread, as a SUBSCRIBE of a domain
    /// with a long queue. Its sender retransmits it, and most such datagrams are retransmissions already.
    pub fn sheds_late_datagram(&mut self, datagram: &[u8], now: Instant) -> bool {
        let pending = &mut self.presence.pending;
        pending.hold_bursts(now);
        domain_of_subscribe(datagram).is_some_and(|domain| pending.has_long_queue(domain))
    }

    /// Handles a message from a phone or the upstream, received by a public listener.
    pub fn handle_phone_message(
        &mut self,
        message: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        // Drop the retransmission of a queued request first. The limits of its source would otherwise refuse a request that is stored
        // later, and every manager would get its sign of life again.
        if message.is_request() && self.presence.is_queued(message, from) {
            return;
        }
        self.presence.record_datagram(from, now);
        if message.is_request() {
            self.presence.record_sign_of_life(from, now);
            self.presence.record_proxy_connection(message, from);
            self.phone_request(message, from, now, network);
        } else {
            self.phone_response(message, from, now, network);
        }
    }

    /// Sends a manager's response to the phone; after a 503 the request goes to the next manager. `from` is `None` for a connection
    /// that a manager opened.
    pub fn handle_manager_response(
        &mut self,
        response: &Message,
        from: Option<ManagerId>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.manager_response(response, from, now, network);
        if self.presence.pending.queued() > 0 {
            // Each change ends by sending the requests whose turn has come.
            self.change_pending(now, network, |_, _| ());
        }
    }

    /// Sends a manager's request to the phone or the server that its Route names. `source` is the manager's address. Other
    /// dispatchers send the envelopes of [`crate::hop`] the same way.
    ///
    /// # Errors
    ///
    /// Returns the refusal with which the caller must answer the request.
    pub fn handle_manager_request(
        &mut self,
        request: &Message,
        source: IpAddr,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        if Hops::is_envelope(request) {
            self.pbxs.handle_hop(request, &mut Context { presence: &mut self.presence, now, network });
            return Ok(());
        }
        match request.method() {
            Method::Subscribe | Method::Options | Method::Register => {
                self.presence.request_remote(request, source, network)
            }
            Method::Ack if FlowReport::is(request) => {
                self.presence.send_probes(request, now, network);
                Ok(())
            }
            _ => self.presence.request_phone(request, source, now, network),
        }
    }

    /// Records a new connection to a manager. The manager gets no request before it has answered a ping.
    pub fn manager_connected(&mut self, manager: ManagerId) {
        self.presence.managers.connected(manager);
    }

    /// Records how long a ping has waited for its answer. Requests share the connection of the ping, and the queue of one group.
    pub fn set_ping_delay(&mut self, manager: ManagerId, delay: Duration) {
        self.presence.managers.set_backlog(manager, delay >= self.presence.settings.timings.live);
    }

    /// Records the answer of a manager to a ping. A manager that begins to serve gets the requests that wait. The signs of
    /// flows leave here too, so that they need no timer of their own.
    pub fn manager_answered(
        &mut self,
        manager: ManagerId,
        pong: Pong,
        now: Instant,
        network: &mut dyn Network,
    ) {
        // Look at the health before this answer too. Otherwise a manager whose answer was overdue would seem to have been live
        // throughout, and would not get the requests that wait.
        self.offer_pending(now, network);
        self.presence.managers.answered(manager, pong, now);
        self.presence.readiness.record_pong(now);
        self.offer_pending(now, network);
        self.presence.report_signs(now, network);
    }

    /// Sends the requests of a manager to other managers, because its connection broke or could not be opened.
    pub fn manager_disconnected(&mut self, manager: ManagerId, now: Instant, network: &mut dyn Network) {
        self.presence.managers.disconnected(manager);
        self.offer_pending(now, network);
        self.change_pending(now, network, |pending, managers| pending.lost(manager, managers, now));
    }

    /// Returns when to call [`Proxy::handle_timeout`] next, if any request waits.
    pub fn poll_timeout(&self) -> Option<Instant> {
        [self.presence.pending.poll_timeout(), self.pbxs.poll_timeout()].into_iter().flatten().min()
    }

    /// Retries requests, and gives up those that timed out.
    pub fn handle_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        self.offer_pending(now, network);
        self.change_pending(now, network, |pending, managers| pending.handle_timeout(managers, now));
        self.presence.count_overdue(now);
        full(network, Queue::Answered, self.presence.pending.take_evictions());
        full(network, Queue::RefusedSources, self.presence.throttle.take_evictions());
        self.pbxs.handle_timeout(&mut Context { presence: &mut self.presence, now, network });
    }

    /// Records a keep-alive, or other data without a message.
    pub fn handle_sign_of_life(&mut self, from: &Flow, now: Instant) {
        self.presence.record_datagram(from, now);
        self.presence.record_sign_of_life(from, now);
    }

    /// Answers a keep-alive that is not SIP, such as STUN, unless its source exceeds its rate.
    pub fn handle_keep_alive(
        &mut self,
        from: &Flow,
        response: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.handle_sign_of_life(from, now);
        match self.presence.check_rate(from, now) {
            Admission::Pass => network.respond(from, response),
            _ => network.note(ProxyEvent::Throttled { excess: Excess::Requests, is_answered: false }),
        }
    }

    /// Sends empty datagrams to phones whose flows were silent, at most `max` of them.
    pub fn keep_flows_open(&mut self, max: usize, now: Instant, network: &mut dyn Network) {
        let kept_flows = &mut self.presence.kept_flows;
        for _ in 0..max {
            let Some(UdpFlow { listener, remote }) = kept_flows.poll_silent(now) else { break };
            network.keep_open(&Flow { transport: Transport::Udp, listener, remote, connection: 0 });
        }
        full(network, Queue::KeptFlows, kept_flows.take_refused());
    }

    /// Handles the end of a phone's connection. Call [`Proxy::poll_timeout`] afterwards.
    pub fn handle_flow_closed(&mut self, flow: &Flow, now: Instant) {
        self.presence.record_disconnected(flow, now);
        self.pbxs.handle_flow_closed(flow, now);
    }

    /// Handles the end of a connection that the network opened. `unsent` has its messages if it could not be opened.
    pub fn handle_connection_ended(
        &mut self,
        target: ServerAddress,
        unsent: Option<Vec<Bytes>>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        // The connection may have stood in for one that a proxy had closed.
        let flow = Flow { transport: target.transport, listener: 0, remote: target.address, connection: 0 };
        self.presence.record_disconnected(&flow, now);
        let cx = &mut Context { presence: &mut self.presence, now, network };
        self.pbxs.handle_connection_ended(target, unsent, cx);
    }

    /// Handles an envelope that the network could not send to another dispatcher.
    pub fn handle_unsent_hop(&mut self, envelope: Bytes, now: Instant, network: &mut dyn Network) {
        if let Some(envelope) = self.presence.parse(envelope) {
            self.pbxs.handle_hop(&envelope, &mut Context { presence: &mut self.presence, now, network });
        }
    }

    fn phone_request(&mut self, request: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        let admission = self.presence.check_rate(from, now);
        if !self.presence.enforce(request, from, admission, Excess::Requests, network) {
            return;
        }
        // The half for PBXs reads the probe of a ready dispatcher first, because it shows that its sender is alive. But that half refuses
        // all requests until it knows the upstreams.
        let is_probe = self.presence.is_probe(request, network);
        if is_probe && (self.pbxs.awaits_upstreams || self.presence.readiness.check(now).is_err()) {
            return self.presence.answer_probe(request, from, now, network);
        }
        let cx = &mut Context { presence: &mut self.presence, now, network };
        // A request in a manager's own subscription at a server skips the limit of refusals. After a takeover the server gets a 481 for
        // each dialog of the old manager, and would be blocked for that.
        if SubscriberTag::of(request).is_some() {
            return self.pbxs.request_managers(request, from, &SenderAuthentication::Unverified, cx);
        }
        // The SUBSCRIBE of a peer never goes to a PBX, so it cannot come back in a loop.
        if let Some(watcher) = cx.presence.watcher_of_peer(request, from) {
            return match watcher {
                Ok(watcher) => {
                    self.pbxs.request_managers(request, from, &SenderAuthentication::OfPeer(watcher), cx)
                }
                Err(refusal) => cx.presence.refuse(request, from, refusal, cx.network),
            };
        }
        if self.pbxs.takes_request(request, from, cx) {
            return;
        }
        if is_probe {
            cx.presence.answer_probe(request, from, now, cx.network);
        } else if is_keep_alive(request) {
            cx.presence.answer_keep_alive(request, from, cx.network);
        } else {
            self.pbxs.pass_unchecked(request, from, cx);
        }
    }

    fn manager_response(
        &mut self,
        response: &Message,
        from: Option<ManagerId>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let Some(status) = response.status() else { return };
        // A 100 is valid for one hop only (RFC 3261 16.7).
        if status == 100 {
            if let Some(manager) = from {
                self.presence.handle_trying(response, manager, now);
            }
            return;
        }
        let cx = &mut Context { presence: &mut self.presence, now, network };
        if let Some(key) = cx.presence.own_request_key(response) {
            cx.presence.time_response(key, status, from, now);
            return match (status, from) {
                (503, Some(manager)) => self.manager_refused(response, key, manager, now, network),
                _ => self.pbxs.own_request_answered(key, response, cx),
            };
        }
        let back = match forward::return_path(response, &cx.presence.local) {
            Ok(back) => back,
            Err(reason) => return network.note(ProxyEvent::Dropped(reason)),
        };
        cx.presence.time_response(back.key, status, from, now);
        if self.pbxs.takes_manager_response(back, response, cx) {
            return;
        }
        match (status, from) {
            (503, Some(manager)) => return self.manager_refused(response, back.key, manager, now, network),
            // Only a connection that this dispatcher opened shows which manager has refused. Another manager may still process the
            // request, so the phone must not get this 503; the time-out moves the request on.
            (503, None) => return network.note(ProxyEvent::Dropped(DropReason::NotOurs)),
            // Several managers may have processed the request; its sender gets only the first final response.
            (200.., _) if !self.presence.pending.answered(back.key, now) => {
                return network.note(ProxyEvent::Dropped(DropReason::Late));
            }
            _ => {}
        }
        let presence = &mut self.presence;
        debug_assert!(status < 200 || !presence.pending.holds(back.key), "a request gets one final response");
        presence.restart.record_response(response, now);
        let source = ThrottledSource::of(&back.to);
        presence.throttle.record_manager_response(source, status, response.method(), now);
        network.note(ProxyEvent::Responded { key: back.key, status });
        if response.method() == Method::Register {
            self.pbxs.registered(back.key, response, &back.to, None, &mut Context { presence, now, network });
        } else {
            if matches!(response.method(), Method::Subscribe | Method::Publish) {
                presence.record_accepted(response, &back.to, now);
            }
            presence.respond(&back.to, forward::response_for_phone(response, &presence.local), network);
        }
        if status >= 200 {
            network.note(ProxyEvent::Completed(&back.to));
        }
    }

    fn phone_response(&mut self, response: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        // Drop a malformed response, because the parser of the next hop might find another message in it than this proxy did. The manager
        // or the upstream checks the rest.
        if response.fault().is_some() {
            return network.note(ProxyEvent::Dropped(DropReason::Malformed));
        }
        let presence = &mut self.presence;
        if presence.takes_probe_answer(response, from, now) {
            return;
        }
        let cx = &mut Context { presence, now, network };
        if self.pbxs.takes_response(response, from, cx) {
            return;
        }
        // Only a response with the signed branch counts, or any sender could make a phone seem reachable.
        let is_returned = cx.presence.return_to_manager(response, from, cx.network);
        if is_returned && matches!(response.status(), Some(200..300)) && response.method() == Method::Notify {
            self.pbxs.handle_accepted_notify(from, cx);
        }
    }

    /// Sends a request to the next manager after a 503.
    fn manager_refused(
        &mut self,
        response: &Message,
        key: Key,
        manager: ManagerId,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let branch = response.values(Name::Via).next().and_then(|via| self.presence.local.inner_branch(via));
        if let Some(warning) = response.extension("Warning") {
            self.presence.pending.keep_warning(key, &String::from_utf8_lossy(warning));
        }
        let is_latest = branch.is_some_and(|branch| self.presence.pending.is_latest(key, branch));
        self.change_pending(now, network, |pending, managers| {
            if is_latest {
                pending.refused(key, manager, managers, now)
            } else {
                pending.refused_earlier(key, managers, now)
            }
        });
    }

    /// Sends waiting requests to managers that have begun to serve.
    fn offer_pending(&mut self, now: Instant, network: &mut dyn Network) {
        for manager in self.presence.managers.take_newly_live(self.presence.settings.timings.live, now) {
            self.change_pending(now, network, |pending, managers| pending.serving(manager, managers, now));
        }
    }

    /// Changes the pending requests, and passes each refused report or question to the half that wrote it.
    fn change_pending(
        &mut self,
        now: Instant,
        network: &mut dyn Network,
        change: impl FnOnce(&mut PendingRequests, &ManagerHealths),
    ) {
        let ((), refused) = self.presence.with_pending(now, network, change);
        self.pbxs.own_requests_refused(refused, &mut Context { presence: &mut self.presence, now, network });
    }
}
