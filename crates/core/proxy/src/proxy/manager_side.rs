//! Requests and responses of managers, and their health.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use sip::control::Onward;
use sip::{Instant, Message, Method, Name};

use super::{Proxy, Refused};
use crate::branch::Key;
use crate::hop::Hops;
use crate::managers::{ManagerHealth, ManagerHealths, ManagerId, Pong};
use crate::network::{DropReason, Network, ProxyEvent};
use crate::pending_requests::{PendingRequests, RequestAction};
use crate::refusal::ProxyRefusal;
use crate::throttle::ThrottledSource;
use crate::{forward, local_addresses};

impl Proxy {
    /// Replaces the managers of the cluster. Managers that stay keep their health.
    pub fn set_managers<'a>(&mut self, managers: impl IntoIterator<Item = (&'a str, ManagerId)>) {
        self.managers.replace(managers);
    }

    /// `None` while every manager holds every group.
    pub fn set_placement(&mut self, placement: Option<crate::managers::Placement>) {
        self.managers.set_placement(placement);
    }

    pub fn manager_connected(&mut self, manager: ManagerId) {
        self.managers.connected(manager);
    }

    /// The connection to a manager broke or could not be opened: its requests go to others.
    pub fn manager_disconnected(&mut self, manager: ManagerId, now: Instant, network: &mut dyn Network) {
        self.managers.disconnected(manager);
        self.offer_pending(now, network);
        self.with_pending(now, network, |pending, managers, now| pending.lost(manager, managers, now));
    }

    /// A manager answered a ping.
    pub fn manager_answered(
        &mut self,
        manager: ManagerId,
        pong: Pong,
        now: Instant,
        network: &mut dyn Network,
    ) {
        // Until now, a manager whose previous answer is older than `Timings::live` was not live.
        self.offer_pending(now, network);
        self.managers.answered(manager, pong, now);
        self.offer_pending(now, network);
    }

    /// Returns when a manager last answered a ping on its present connection.
    pub fn last_answer(&self, manager: ManagerId) -> Option<Instant> {
        self.managers.last_answer(manager)
    }

    /// Returns the managers that serve.
    pub fn live_managers(&self, now: Instant) -> Vec<ManagerId> {
        let healths = self.managers.healths(self.settings.timings.live, now);
        healths.managers().filter(|manager| healths.of(*manager) == ManagerHealth::Live).collect()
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
            self.handle_hop(request, now, network);
            return Ok(());
        }
        if matches!(request.method(), Method::Subscribe | Method::Options | Method::Register) {
            return self.request_remote(request, source, network);
        }
        let manager = Self::hidden_manager(request, source);
        let delivery = self.deliverer.request(request, manager, &self.local)?;
        self.note_subscription(request, &delivery.to, now);
        self.deliver(request, delivery, now, network)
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
        let Some(status) = response.status() else { return };
        // A 100 is valid for one hop only (RFC 3261 16.7).
        if status == 100 {
            return;
        }
        if self.is_report_answered(response, status, from, now, network) {
            return;
        }
        let back = match forward::return_path(response, &self.local) {
            Ok(back) => back,
            Err(reason) => return network.note(ProxyEvent::Dropped(reason)),
        };
        if self.handles_unvouched(back, response, now, network) {
            return;
        }
        if let Some(onward) = Onward::of(response) {
            return self.send_onward(back.key, onward, now, network);
        }
        match (status, from) {
            (503, Some(manager)) => return self.refused(response, back.key, manager, now, network),
            // The manager that refused is known only on connections that this dispatcher opened.
            (503, None) => return network.note(ProxyEvent::Dropped(DropReason::NotOurs)),
            // Several managers may have processed the request; its sender gets only the first final response.
            (200.., _) if !self.pending.answered(back.key, now) => {
                return network.note(ProxyEvent::Dropped(DropReason::Late));
            }
            _ => {}
        }
        debug_assert!(status < 200 || !self.pending.holds(back.key), "a request gets one final response");
        self.restart.record_response(response, now);
        let method = response.method();
        self.throttle.record_response(ThrottledSource::of(&back.to), status, method, now);
        network.note(ProxyEvent::Responded { key: back.key, status });
        match method {
            Method::Register => self.registered(back.key, response, &back.to, None, now, network),
            _ => self.respond(&back.to, forward::response_for_phone(response, &self.local), network),
        }
        if status >= 200 {
            network.note(ProxyEvent::Completed(&back.to));
        }
    }

    /// Returns the address and the branch of the manager, which are hidden from the phone; `None` if the request has further Vias.
    fn hidden_manager(request: &Message, source: IpAddr) -> Option<(SocketAddr, &str)> {
        let mut vias = request.vias();
        let via = vias.next()?.ok().filter(|_| vias.next().is_none())?;
        Some((local_addresses::address_at(&via, source), via.branch?))
    }

    /// Sends waiting requests to managers that have begun to serve.
    pub(super) fn offer_pending(&mut self, now: Instant, network: &mut dyn Network) {
        for manager in self.managers.take_newly_live(self.settings.timings.live, now) {
            self.with_pending(now, network, |pending, managers, now| pending.serving(manager, managers, now));
        }
    }

    /// Handles the 503 of a manager.
    pub(super) fn refused(
        &mut self,
        response: &Message,
        key: Key,
        manager: ManagerId,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let branch = response.values(Name::Via).next().and_then(|via| self.local.inner_branch(via));
        if branch.is_some_and(|branch| self.pending.is_latest(key, branch)) {
            self.with_pending(now, network, |pending, managers, now| {
                pending.refused(key, manager, managers, now)
            });
        }
    }

    /// Changes the pending requests and performs their outputs.
    pub(super) fn with_pending<T>(
        &mut self,
        now: Instant,
        network: &mut dyn Network,
        change: impl FnOnce(&mut PendingRequests, &ManagerHealths, Instant) -> T,
    ) -> T {
        let managers = self.managers.healths(self.settings.timings.live, now);
        let result = change(&mut self.pending, &managers, now);
        let mut refused = Refused::new();
        while let Some(output) = self.pending.poll_output() {
            match output {
                RequestAction::Send { key, manager, request, retry } => {
                    if retry {
                        network.note(ProxyEvent::Retried);
                    }
                    if network.request_manager(manager, request).is_err() {
                        self.pending.unsent(key, manager, &managers, now);
                    }
                }
                RequestAction::Refuse { request } => refused.push(request),
                RequestAction::GaveUp { request } => {
                    network.note(ProxyEvent::TimedOut);
                    let back = self
                        .parse(request)
                        .and_then(|request| forward::return_path(&request, &self.local).ok());
                    if let Some(back) = back {
                        network.note(ProxyEvent::Completed(&back.to));
                    }
                }
            }
        }
        for request in refused {
            self.refuse_forwarded(request, now, network);
        }
        result
    }

    /// For messages without a response, which are not retried.
    pub(super) fn send_to_first_live(
        &self,
        message: &Message,
        edited: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let healths = self.managers.healths(self.settings.timings.live, now);
        let order = self.managers.order(message);
        let live = order.iter().find(|manager| healths.of(**manager) == ManagerHealth::Live);
        let is_sent = live.is_some_and(|manager| network.request_manager(*manager, edited).is_ok());
        if !is_sent {
            network.note(ProxyEvent::Dropped(DropReason::UnknownManager));
        }
    }

    /// Answers 503 to a request that every manager refused. Its top Via is that of this proxy, so the response is returned like one
    /// of a manager.
    fn refuse_forwarded(&mut self, request: Bytes, now: Instant, network: &mut dyn Network) {
        let refusal = self.unavailable();
        let Some(request) = self.parse(request) else { return };
        if self.is_report_refused(&request, now, network) {
            return;
        }
        let Some(response) = refusal.response(&request).and_then(|bytes| self.parse(bytes)) else { return };
        network.note(ProxyEvent::Answered(refusal.status()));
        match forward::return_path(&response, &self.local) {
            Ok(back) => {
                network.note(ProxyEvent::Responded { key: back.key, status: refusal.status() });
                self.respond(&back.to, forward::without_via(&response), network);
                network.note(ProxyEvent::Completed(&back.to));
            }
            Err(reason) => network.note(ProxyEvent::Dropped(reason)),
        }
    }
}
