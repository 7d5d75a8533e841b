//! Requests to and from the upstream.

use std::sync::Arc;

use bytes::Bytes;
use sip::{Instant, Message, Method, Scheme, Transport};
use smallvec::SmallVec;

use super::{Proxy, full};
use crate::branch::Key;
use crate::forward;
use crate::incoming::Request;
use crate::local_addresses::Flow;
use crate::network::{DropReason, Network, Note, Queue, Unsent};
use crate::observer::is_of_call;
use crate::refusal::Refusal;
use crate::throttle::Source;
use crate::upstream::acknowledge::acknowledgement;
use crate::upstream::branch::{self, RelayBranch, Towards};
use crate::upstream::failover::{Cost, FailoverOutput, NextHop, Response, ResponseAction};
use crate::upstream::health::Received;
use crate::upstream::relay::Relayed;
use crate::upstream::routing_policy::{Route, Side};
use crate::upstream::servers::{ServerList, Target};
use crate::upstream::shares::NoRoom;

impl Proxy {
    pub fn set_servers(&mut self, servers: ServerList) {
        if let Some(upstream) = &mut self.upstream {
            upstream.set_servers(servers);
        }
    }

    /// Returns since when the upstream has been silent, if it is.
    pub fn upstream_silent_since(&self) -> Option<Instant> {
        self.upstream.as_ref()?.health.silent_since()
    }

    /// A connection that the network opened has ended. `unsent`: its messages, if it could not be opened.
    pub fn handle_connection_ended(
        &mut self,
        target: Target,
        unsent: Option<Vec<Bytes>>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        if let Some(upstream) = &mut self.upstream {
            match unsent {
                Some(_) if upstream.is(target.address) => upstream.failover.failed(target, now),
                _ => upstream.failover.lost(target, now),
            }
            self.perform_failover(now, network);
        }
        let Some(unsent) = unsent else { return };
        self.oversize.record_unreachable(target.address, now);
        let phone = Flow { transport: target.transport, listener: 0, remote: target.address, connection: 0 };
        let parse = |bytes| self.parse(bytes);
        // A request that was too large for a datagram is repeated by its sender, and then sent as one.
        let requests = unsent.into_iter().filter(|request| !self.oversize.avoids_datagram(request.len()));
        let is_for_phone =
            |request: &Message| request.branch().and_then(RelayBranch::direction) != Some(Towards::Upstream);
        let refused = requests.filter_map(parse).filter(is_for_phone);
        let refused = refused.filter_map(|request| Refusal::FlowFailed.response(&request)).filter_map(parse);
        // As if the phone had sent them, so that they find their way.
        for response in refused.collect::<Vec<_>>() {
            self.phone_response(&response, &phone, now, network);
        }
    }

    /// Forwards a request that is not for the managers. Returns whether it was one.
    pub(super) fn relays(
        &mut self,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let Some(upstream) = &self.upstream else { return false };
        let (is_server, is_at_upstream) = (upstream.is(from.remote), upstream.is_at(from.remote.ip()));
        let side = match is_at_upstream || self.forwarder.is_trusted(from.remote.ip()) {
            true => Side::Upstream,
            false => Side::Phones,
        };
        let route = upstream.policy.route(request, side, &self.local, upstream.relay.flow_key());
        if side == Side::Upstream && is_server {
            self.upstream_received(Received::Message, now, network);
        }
        match route {
            Route::Managers => return false,
            Route::Upstream if is_server => self.refuse(request, from, Refusal::SentBack, network),
            Route::Upstream => {
                self.request_upstream(request, from, now, network);
                let key = branch::key(request, from);
                self.observe(now, network, |observer| match request.method() {
                    Method::Register => observer.register(key, request),
                    _ => observer.request(key, request, from, true, now),
                });
            }
            Route::Phone(phone) => {
                let request = Request { message: request.clone(), from: *from, phone };
                match side {
                    Side::Upstream => self.receive_for_phone(request, now, network),
                    Side::Phones => self.send_to_phone(&request, now, network),
                }
            }
        }
        true
    }

    /// Sends a request of the upstream to a phone, or refuses it.
    pub(super) fn send_to_phone(&mut self, request: &Request, now: Instant, network: &mut dyn Network) {
        if let Err(refusal) = self.try_phone(request, now, network) {
            self.refuse(&request.message, &request.from, refusal, network);
        }
    }

    pub(super) fn try_phone(
        &mut self,
        request: &Request,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), Refusal> {
        let Request { message, from, phone } = request;
        let delivery = self.upstream.as_ref().map_or(Err(Refusal::NoFlow), |upstream| {
            upstream.relay.to_phone(message, from, phone, &self.local, &self.forwarder)
        });
        let to = delivery.as_ref().ok().map(|delivery| delivery.to);
        let sent = delivery.and_then(|delivery| self.deliver(message, delivery, now, network));
        // If the phone is gone, so is its call.
        if let Some(phone) =
            to.filter(|_| sent.is_ok() || matches!(message.method(), Method::Bye | Method::Cancel))
        {
            let key = branch::key(message, from);
            self.observe(now, network, |observer| observer.request(key, message, &phone, false, now));
        }
        sent
    }

    fn request_upstream(&mut self, request: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        let Some(upstream) = &self.upstream else { return };
        if let Err(refusal) = upstream.relay.check(request, &self.local) {
            return self.refuse(request, from, refusal, network);
        }
        let key = branch::key(request, from);
        let next_hop = upstream.failover.next_hop(key);
        // Retransmissions, CANCEL and ACK of an admitted request are admitted.
        if next_hop.is_none() && !self.check_source(request, from, now, network) {
            return;
        }
        let is_trusted = self.forwarder.is_trusted(from.remote.ip());
        let relayed = Arc::new(Relayed { request: request.clone(), from: *from });
        self.note_message(key, &relayed);
        let Some(upstream) = &mut self.upstream else { return };
        let targets = upstream.targets(request, key, &self.local, &self.forwarder, now);
        if request.method() == Method::Cancel {
            upstream.failover.cancelled(key);
        }
        if matches!(request.method(), Method::Ack | Method::Cancel) {
            let first = targets.first().map(|target| NextHop { target: *target, attempt: 0 });
            match next_hop.or(first) {
                // If it is lost, the server repeats its response, and the phone sends it again.
                Some(next_hop) => drop(self.send_upstream(key, next_hop, &relayed, network)),
                None => network.note(Note::Dropped(DropReason::NoUpstream)),
            }
            return;
        }
        if next_hop.is_none() && self.is_draining {
            return network.note(Note::Dropped(DropReason::Draining));
        }
        if next_hop.is_none() && targets.is_empty() {
            // A missing TLS server is not an overload, so no 503.
            let is_sips = Scheme::of(request.request_uri()) == Scheme::Sips;
            let refusal = if is_sips { Refusal::NoTls } else { self.unavailable() };
            return self.refuse(request, from, refusal, network);
        }
        let cost = Cost { bytes: request.bytes().len(), source: (!is_trusted).then(|| Source::of(from)) };
        let admitted = upstream.failover.admit(key, relayed, cost, targets, now);
        if admitted.is_ok() && next_hop.is_none() {
            upstream.health.asked(now);
        }
        let (queue, refusal) = match admitted {
            Ok(()) => return self.perform_failover(now, network),
            Err(NoRoom::Total) => (Queue::Relayed, self.unavailable()),
            Err(NoRoom::PerSource) => {
                let wait = self.settings.timings.retry_after;
                (Queue::RelayedOfSource, Refusal::Throttled("Too Many Unanswered Requests", wait))
            }
        };
        full(network, queue, 1);
        self.refuse(request, from, refusal, network);
    }

    /// Forwards a response to a request between phones and the upstream. Returns whether it was one.
    pub(super) fn relays_response(
        &mut self,
        response: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let Some(upstream) = &self.upstream else { return false };
        let Some(branch) = response.branch() else { return false };
        if upstream.is_of_probe(branch) {
            self.upstream_received(Received::Probe, now, network);
            return true;
        }
        if RelayBranch::direction(branch).is_none() {
            return false;
        }
        match upstream.relay.branch_of(response, &self.local) {
            None => network.note(Note::Dropped(DropReason::NotOurs)),
            Some(branch) if branch.towards == Towards::Phone => {
                if !self.answers_instead(branch.key, response, now, network) {
                    network.respond(&branch.back, forward::without_via(response));
                }
                if is_of_call(response) {
                    self.observe(now, network, |observer| {
                        observer.response(branch.key, response, from, true, now);
                    });
                }
            }
            Some(branch) => self.upstream_response(response, &branch, from, now, network),
        }
        true
    }

    fn upstream_response(
        &mut self,
        response: &Message,
        branch: &RelayBranch,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let Some(upstream) = &self.upstream else { return };
        // The DNS may have named other servers since the request was sent.
        let asked = upstream.failover.next_hop(branch.key).map(|next_hop| next_hop.target.address);
        let is_upstream = match from.transport {
            // Any sender can forge the server's address in a datagram, but hardly its port too.
            Transport::Udp => upstream.is(from.remote) || asked == Some(from.remote),
            _ => upstream.is_at(from.remote.ip()) || asked.is_some_and(|it| it.ip() == from.remote.ip()),
        };
        let Some(status) = response.status().filter(|_| is_upstream) else {
            return network.note(Note::Dropped(DropReason::NotOurs));
        };
        self.upstream_received(Received::Message, now, network);
        let method = response.method();
        if method != Method::Cancel {
            let Some(upstream) = &mut self.upstream else { return };
            let is_call = method == Method::Invite;
            let answer = Response { attempt: branch.attempt, status, is_call };
            let action = upstream.failover.handle_response(branch.key, answer, now);
            self.perform_failover(now, network);
            match action {
                ResponseAction::Pass => {}
                ResponseAction::Absorb => return,
                ResponseAction::Acknowledge { request, next_hop } => {
                    return self.acknowledge_refusal(branch.key, next_hop, &request, response, network);
                }
            }
            // Busy or unanswered calls (408, 480, 486, 487) do not count as refusals.
            if !matches!(status, 408 | 480 | 486 | 487) {
                self.throttle.record_response(Source::of(&branch.back), status, method, now);
            }
        }
        if method == Method::Message && self.is_for_managers(branch.key, status, now, network) {
            return;
        }
        // A 100 is valid for one hop only (RFC 3261 16.7), but it also stops the retransmissions of an INVITE.
        if status == 100 && method != Method::Invite {
            return;
        }
        // A 503 concerns one server; the phone would avoid this whole service after it (RFC 3261 16.7 step 6).
        let status = Some(500).filter(|_| status == 503);
        network.respond(&branch.back, forward::without_via_as(response, status));
        if method == Method::Register {
            self.observe(now, network, |observer| {
                observer.registered(branch.key, response, &branch.back, true, now);
            });
        } else if is_of_call(response) {
            self.observe(now, network, |observer| {
                observer.response(branch.key, response, &branch.back, false, now);
            });
        }
    }

    /// Acknowledges the refusal of a call while another server is tried.
    fn acknowledge_refusal(
        &self,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        refusal: &Message,
        network: &mut dyn Network,
    ) {
        let Some(upstream) = &self.upstream else { return };
        let NextHop { target, attempt } = next_hop;
        let sent = upstream.relay.to_upstream(relayed, key, attempt, &target, &self.local, &self.forwarder);
        let ack = sent.and_then(|(listener, invite)| {
            let invite = self.parse(invite)?;
            Some((listener, acknowledgement(&invite, refusal)?))
        });
        if let Some((listener, bytes)) = ack {
            // If it is lost, the server repeats the refusal.
            let _ = network.request_server(listener, target, bytes);
        }
    }

    pub(super) fn upstream_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        if let Some(upstream) = &mut self.upstream {
            upstream.failover.handle_timeout(now);
            self.perform_failover(now, network);
            self.watch_upstream(now, network);
        }
    }

    /// Sends OPTIONS to an upstream that sends nothing, and refuses the requests that wait for a silent one.
    fn watch_upstream(&mut self, now: Instant, network: &mut dyn Network) {
        let Some(upstream) = &mut self.upstream else { return };
        let waits = upstream.failover.unanswered() > 0;
        if upstream.health.is_probe_due(waits, now)
            && let Some((listener, options, target)) = upstream.probe(&self.local)
        {
            // OPTIONS that cannot be sent count as unanswered.
            let _ = network.request_server(listener, target, options);
        }
        if upstream.health.is_check_due(now) {
            let check = upstream.port_check(&self.local);
            let is_closed = check.and_then(|(server, options)| network.check_port(server, &options));
            upstream.health.checked(is_closed);
        }
        if upstream.health.falls_silent(now) {
            network.note(Note::UpstreamSilent);
        }
        if let Some(since) = upstream.health.refuses_since() {
            upstream.failover.refuse_waiting(since, self.settings.timings.upstream_hold, now);
            self.perform_failover(now, network);
        }
    }

    fn upstream_received(&mut self, what: Received, now: Instant, network: &mut dyn Network) {
        let upstream = self.upstream.as_mut();
        if let Some(after) = upstream.and_then(|upstream| upstream.health.received(what, now)) {
            network.note(Note::UpstreamAnswers { after });
        }
    }

    /// Returns the response to a request that no server accepts.
    fn no_server(&self) -> Refusal {
        match self.upstream_silent_since() {
            Some(_) => Refusal::UpstreamSilent,
            None => self.unavailable(),
        }
    }

    fn perform_failover(&mut self, now: Instant, network: &mut dyn Network) {
        let mut refused = SmallVec::<[Arc<Relayed>; 1]>::new();
        while let Some(output) = self.upstream.as_mut().and_then(|upstream| upstream.failover.poll_output()) {
            match output {
                FailoverOutput::Send { key, target, attempt, request } => {
                    if attempt > 0 {
                        network.note(Note::Retried);
                    }
                    let sent = self.send_upstream(key, NextHop { target, attempt }, &request, network);
                    if let (Err(_), Some(upstream)) = (sent, &mut self.upstream) {
                        upstream.failover.unsent(key, now);
                    }
                }
                FailoverOutput::Refuse { request } => refused.push(request),
                FailoverOutput::GaveUp => network.note(Note::TimedOut),
            }
        }
        for relayed in refused {
            let key = branch::key(&relayed.request, &relayed.from);
            if self.is_for_managers(key, 503, now, network) {
                continue;
            }
            self.refuse(&relayed.request, &relayed.from, self.no_server(), network);
        }
    }

    fn send_upstream(
        &self,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        network: &mut dyn Network,
    ) -> Result<(), Unsent> {
        let NextHop { target, attempt } = next_hop;
        let upstream = self.upstream.as_ref().ok_or(Unsent::Gone)?;
        let edited = upstream.relay.to_upstream(relayed, key, attempt, &target, &self.local, &self.forwarder);
        let (listener, bytes) = edited.ok_or(Unsent::Gone)?;
        network.request_server(listener, target, bytes)
    }
}
