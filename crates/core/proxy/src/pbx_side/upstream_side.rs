//! Requests to and from the upstream.

use std::sync::Arc;

use bytes::Bytes;
use placement::PresentityKey;
use sip::{FlowToken, Message, Method, Name, PbxKind, Scheme, Transport};
use smallvec::SmallVec;

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::failures::{RecentFailures, served_domain};
use crate::forward::{self, route_uri};
use crate::hop::PhoneFlow;
use crate::incoming::Request;
use crate::local_addresses::{Flow, LocalAddresses};
use crate::network::{DropReason, ProxyEvent, Queue, ServerAddress, Unsent, full};
use crate::observer::is_of_call;
use crate::pending_requests::Relayed;
use crate::presence_side::PresenceSide;
use crate::refusal::ProxyRefusal;
use crate::settings::Path;
use crate::throttle::{Excess, ThrottledSource};
use crate::upstream::PROBE;
use crate::upstream::acknowledge::acknowledgement;
use crate::upstream::branch::{self, RelayBranch, Towards};
use crate::upstream::failover::{FailoverOutput, NextHop, Response, ResponseAction};
use crate::upstream::health::UpstreamMessage;
use crate::upstream::relay::{self, UpstreamProfile};
use crate::upstream::routing_policy::{Route, Side};
use crate::upstream::shares::{Cost, NoRoom};

impl PbxSide {
    /// A connection that the network opened has ended. `unsent`: its messages, if it could not be opened.
    pub(crate) fn handle_connection_ended(
        &mut self,
        target: ServerAddress,
        unsent: Option<Vec<Bytes>>,
        cx: &mut Context,
    ) {
        let now = cx.now;
        for at in self.upstreams.concerned_by(target.address) {
            let upstream = &mut self.upstreams[at];
            match unsent {
                Some(_) if upstream.is(target.address) => upstream.failover.failed(target, now),
                _ => upstream.failover.lost(target, now),
            }
            self.perform_failover(at, cx);
        }
        let Some(unsent) = unsent else { return };
        cx.presence.oversize.record_unreachable(target.address, now);
        self.observe_phones(cx, |phones| phones.connecting_failed(target.address, now));
        let phone = Flow { transport: target.transport, listener: 0, remote: target.address, connection: 0 };
        let parse = |bytes| cx.presence.parse(bytes);
        // A request that was too large for a datagram is repeated by its sender, and then sent as one.
        let requests =
            unsent.into_iter().filter(|request| !cx.presence.oversize.avoids_datagram(request.len()));
        // A response made here for the OPTIONS of this proxy would count as one of the upstream.
        let is_for_upstream = |branch: &str| {
            branch.starts_with(PROBE) || RelayBranch::direction(branch) == Some(Towards::Upstream)
        };
        let is_for_phone = |request: &Message| !request.branch().is_some_and(is_for_upstream);
        for request in requests.filter_map(parse).filter(is_for_phone).collect::<Vec<_>>() {
            self.fail_delivery(&request, &phone, cx);
        }
    }

    /// Forwards a request that is not for the managers. Returns whether it was one.
    pub(super) fn relays(&mut self, request: &Message, from: &Flow, cx: &mut Context) -> bool {
        let now = cx.now;
        if self.upstreams.is_empty() {
            return false;
        }
        let senders = self.upstreams.at(from.remote);
        let is_server = self.upstreams.is_server(from.remote);
        let is_from_upstream = !senders.is_empty() || cx.presence.forwarder.is_trusted(from.remote.ip());
        let side = if is_from_upstream { Side::Upstream } else { Side::Phones };
        for upstream in senders.into_iter().filter(|_| is_server) {
            self.upstream_received(upstream, UpstreamMessage::Message, cx);
        }
        let route = self.route_of(request, from, side, cx.presence);
        if let Route::Phone(token) = route {
            self.follow_route(request, from, token, cx);
        } else if side == Side::Upstream
            && let Some(wanted) = self.wanted(request, from, route, now, &cx.presence.local)
        {
            self.look_up(request, from, wanted, cx);
        } else if route == Route::Managers {
            return self.passes_again(request, from, cx);
        } else if cx.presence.is_probe(request, cx.network) {
            // The policy knows only the advertised addresses. The upstream's answer to this OPTIONS would contradict `/readyz`.
            return false;
        } else if is_server {
            cx.refuse(request, from, ProxyRefusal::SentBack);
        } else {
            let key = branch::key(request, from);
            // A registration is of use only at the present upstream.
            let begun = self.upstreams.of_transaction(key).filter(|_| request.method() != Method::Register);
            let Some(upstream) = begun.or_else(|| self.upstreams.of_request(request, &cx.presence.local))
            else {
                return false;
            };
            self.request_upstream(upstream, request, from, cx);
            match request.method() {
                Method::Register => self.register(key, request, from, cx),
                _ => self.observe(cx, |observer| observer.request(key, request, from, true, now)),
            }
        }
        true
    }

    /// Sends a request of the upstream to the phone whose flow token is in its first Route.
    fn follow_route(&mut self, message: &Message, from: &Flow, token: FlowToken, cx: &mut Context) {
        let user = match &self.observer {
            Some(observer) => observer.called_user(message, &cx.presence.local.observed_flow(&token)),
            None => relay::user_of(message),
        };
        let key = branch::key(message, from);
        let senders = self.upstreams.at(from.remote);
        // Only a Path names a user.
        let named = relay::user_of(message);
        // A phone may have accounts at several upstreams, so only the user that the upstream names is a reason to refuse.
        let is_allowed = match &named {
            Some(user) => self.speaks_for(from, user.domain(), &cx.presence.local),
            None if message.to().is_ok_and(|to| to.tag().is_some()) => true,
            None => senders.first().is_none_or(|at| !self.upstreams[*at].is_removed()),
        };
        // The user's domain may have got another upstream while the phone rings.
        if !is_allowed && !self.tryings.has(key) {
            return cx.refuse(message, from, ProxyRefusal::OtherUpstream);
        }
        if named.is_some() {
            for at in senders {
                self.upstreams[at].used_path();
            }
        }
        let user = user.filter(|user| self.speaks_for(from, user.domain(), &cx.presence.local));
        let route = message.values(Name::Route).next().and_then(route_uri);
        let phone = Some(PhoneFlow {
            token,
            dispatcher: route.and_then(|route| self.relay.hops.other(route.params)),
        });
        let caller = self.upstream_caller(from, user.as_ref(), &cx.presence.local);
        let request = Request {
            key,
            message: message.clone(),
            from: *from,
            caller,
            user,
            phone,
            history: Default::default(),
        };
        self.receive_for_phone(request, cx);
    }

    pub(super) fn request_upstream(&mut self, at: usize, request: &Message, from: &Flow, cx: &mut Context) {
        let now = cx.now;
        let upstream = &self.upstreams[at];
        if let Err(refusal) = self.relay.check(request, upstream.has_tls, &cx.presence.local) {
            return cx.refuse(request, from, refusal);
        }
        let key = branch::key(request, from);
        let next_hop = upstream.failover.next_hop(key);
        if next_hop.is_none() && upstream.is_removed() && request.method() == Method::Subscribe {
            return cx.refuse(request, from, ProxyRefusal::UpstreamRemoved);
        }
        // Retransmissions, CANCEL and ACK of an admitted request are admitted.
        if next_hop.is_none() && !cx.presence.check_source(request, from, now, cx.network) {
            return;
        }
        let is_trusted = cx.presence.forwarder.is_trusted(from.remote.ip());
        let relayed = Arc::new(Relayed { request: request.clone(), from: *from });
        self.note_message(key, &relayed, &cx.presence.local);
        self.moved_dialogs.record_request(key, request, from, &self.relay, &cx.presence.local);
        self.tryings.prepare(key, request, from, &cx.presence.settings.limits.inner_message);
        let upstream = &mut self.upstreams[at];
        let targets = upstream.targets(request, key, &cx.presence.local, &cx.presence.forwarder, now);
        if request.method() == Method::Cancel {
            upstream.failover.cancelled(key);
        }
        if matches!(request.method(), Method::Ack | Method::Cancel) {
            let first = targets.first().map(|target| NextHop { target: *target, attempt: 0 });
            match next_hop.or(first) {
                // If it is lost, the server repeats its response, and the phone sends it again.
                Some(next_hop) => drop(self.send_upstream(at, key, next_hop, &relayed, cx)),
                None => cx.network.note(ProxyEvent::Dropped(DropReason::NoUpstream)),
            }
            return;
        }
        if next_hop.is_none() && cx.presence.is_stopping {
            return cx.network.note(ProxyEvent::Dropped(DropReason::Draining));
        }
        if next_hop.is_none() && targets.is_empty() {
            // A missing TLS server is not an overload, so no 503.
            if Scheme::of(request.request_uri()) == Scheme::Sips {
                return cx.refuse(request, from, ProxyRefusal::NoTls);
            }
            upstream.failures.record(now);
            return cx.refuse(request, from, cx.presence.unavailable());
        }
        if cx.presence.settings.limit_wrong_passwords.unwrap_or(self.limits_wrong_passwords_by_default) {
            let reported = cx.presence.forwarder.reported_source(request, from);
            let phone = Flow { remote: reported.map_or(from.remote, |reported| reported.0), ..*from };
            let admission = self.passwords.admit(key, request, at, &phone, &cx.presence.local, now);
            if !cx.presence.enforce(request, from, admission, Excess::WrongPasswords, cx.network) {
                return;
            }
        }
        if request.method() == Method::Register {
            self.registering.begin(key, request, now);
        }
        let upstream = &mut self.upstreams[at];
        let cost =
            Cost { bytes: request.bytes().len(), source: (!is_trusted).then(|| ThrottledSource::of(from)) };
        let admitted = upstream.failover.admit(key, relayed, cost, targets, now);
        if admitted.is_ok() && next_hop.is_none() {
            upstream.health.asked(now);
            cx.network.note(ProxyEvent::UpstreamAsked(at));
        }
        let wait = cx.presence.settings.timings.retry_after;
        let (queue, refusal) = match admitted {
            Ok(()) => {
                self.upstreams.note_transaction(key, at);
                return self.perform_failover(at, cx);
            }
            Err(NoRoom::Total) => {
                upstream.failures.record(now);
                (Queue::Relayed, ProxyRefusal::UpstreamFull(wait))
            }
            Err(NoRoom::PerSource) => {
                let reason = "Too Many Unanswered Requests";
                (
                    Queue::RelayedOfSource,
                    ProxyRefusal::Throttled { reason, setting: "limits.relayed_per_source", wait },
                )
            }
        };
        full(cx.network, queue, 1);
        cx.refuse(request, from, refusal);
    }

    /// Forwards a response to a request between phones and the upstream. Returns whether it was one.
    pub(crate) fn takes_response(&mut self, response: &Message, from: &Flow, cx: &mut Context) -> bool {
        let is_relayed = |branch: &str| RelayBranch::direction(branch).is_some() || branch.starts_with(PROBE);
        if !response.branch().is_some_and(is_relayed) {
            return false;
        }
        // The dispatcher that sent the request has its state, and the connection of its sender.
        let other = response.via_params().and_then(|params| self.relay.hops.other(params));
        let envelope = || self.relay.hops.wrap(&from.token(&cx.presence.local), response.bytes());
        if other.is_none_or(|other| cx.network.send_to_dispatcher(other, envelope()).is_err()) {
            self.relayed_response(response, from, cx);
        }
        true
    }

    pub(super) fn relayed_response(&mut self, response: &Message, from: &Flow, cx: &mut Context) {
        let probe = response.branch().filter(|branch| branch.starts_with(PROBE));
        if let Some(upstream) = probe.and_then(|probe| self.upstreams.of_probe(probe)) {
            return self.probe_answered(upstream, response, from, cx);
        }
        let Some(branch) = self.relay.branch_of(response, &cx.presence.local) else {
            return cx.network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        let limits = &cx.presence.settings.limits.inner_message;
        let Some(response) = self.tryings.with_via_of_sender(response, &branch, limits) else {
            return cx.network.note(ProxyEvent::Dropped(DropReason::Unanswerable));
        };
        match branch.towards {
            Towards::Upstream => self.upstream_response(&response, &branch, from, cx),
            Towards::Phone | Towards::OtherPhone => self.response_of_phone(&response, &branch, from, cx),
        }
    }

    fn probe_answered(&mut self, upstream: usize, response: &Message, from: &Flow, cx: &mut Context) {
        // Only the branch of a probe is secret. So only its response shows for certain that `responder` drops those of the upstream.
        if from.transport == Transport::Udp && !self.upstreams[upstream].is(from.remote) {
            cx.network.note(ProxyEvent::AnswersFromElsewhere { upstream, source: from.remote });
        }
        let status = response.status().unwrap_or_default();
        self.upstream_received(upstream, UpstreamMessage::Probe { method: response.method(), status }, cx);
    }

    /// Returns the upstream that has sent a response, if one has.
    fn responder(&self, response: &Message, key: Key, from: &Flow, local: &LocalAddresses) -> Option<usize> {
        // Any sender can forge the server's address in a datagram, but hardly its port too.
        let is_exact = from.transport == Transport::Udp;
        let is_asked = |at: &usize| {
            let asked = self.upstreams[*at].failover.next_hop(key).map(|next_hop| next_hop.target.address);
            asked.is_some_and(|asked| asked == from.remote || !is_exact && asked.ip() == from.remote.ip())
        };
        let mut senders = self.upstreams.at(from.remote);
        senders.retain(|at| !is_exact || self.upstreams[*at].is(from.remote));
        // The DNS may have named other servers since the request was sent.
        let upstream = senders
            .iter()
            .copied()
            .chain(self.upstreams.of_transaction(key))
            .find(is_asked)
            .or(senders.first().copied())?;
        // Managers record the registration for the user in To.
        let registered = (response.method() == Method::Register)
            .then(|| response.to().ok().and_then(|to| local.user_of(to.uri)))
            .flatten();
        let is_of_another = |user: PresentityKey| {
            local.serves(user.domain())
                && self
                    .upstreams
                    .of_domain(user.domain())
                    .is_none_or(|own| own != upstream && !senders.contains(&own))
        };
        (!registered.is_some_and(is_of_another)).then_some(upstream)
    }

    fn upstream_response(&mut self, response: &Message, branch: &RelayBranch, from: &Flow, cx: &mut Context) {
        let now = cx.now;
        let (Some(at), Some(status)) =
            (self.responder(response, branch.key, from, &cx.presence.local), response.status())
        else {
            return cx.network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        self.upstream_received(at, UpstreamMessage::Message, cx);
        let method = response.method();
        if method != Method::Cancel {
            let is_call = method == Method::Invite;
            let answer = Response { attempt: branch.attempt, status, is_call };
            let action = self.upstreams[at].failover.handle_response(branch.key, answer, now);
            self.perform_failover(at, cx);
            match action {
                ResponseAction::Pass => {}
                ResponseAction::Absorb => return,
                ResponseAction::Acknowledge { request, next_hop } => {
                    return self.acknowledge_refusal(at, branch.key, next_hop, &request, response, cx);
                }
            }
            self.moved_dialogs.record_response(branch.key, response);
            self.passwords.record_response(branch.key, response, now);
            // Busy or unanswered calls (408, 430, 480, 486, 487) do not count as refusals.
            if !matches!(status, 408 | 430 | 480 | 486 | 487) {
                cx.presence.throttle.record_response(ThrottledSource::of(&branch.back), status, method, now);
            }
        }
        if method == Method::Message && self.hands_back_message(branch.key, status, cx)
            || self.checks_delivery(at, branch, response, cx)
            || self.answers_passed(response, &branch.back, cx)
        {
            return;
        }
        // A 100 is valid for one hop only (RFC 3261 16.7), but it also stops the retransmissions of an INVITE.
        if status == 100 && method != Method::Invite {
            return;
        }
        if method == Method::Register
            && status == 503
            && served_domain(response, &cx.presence.local).is_some()
        {
            self.upstreams[at].failures.record(now);
        }
        if method == Method::Register && status != 503 {
            if status == 200 {
                // An upstream that registers phones is not down, whatever it answers to others.
                self.upstreams[at].failures = RecentFailures::default();
                self.note_silent_path(at, response, cx.presence);
                self.check_registered_domain(response, at, cx);
            }
            self.registered(branch.key, response, &branch.back, Some(at), cx);
            return self.resume_after_register(branch.key, response, cx);
        }
        let status = match status {
            // A 503 concerns one server; the phone would avoid this whole service after it (RFC 3261 16.7 step 6).
            503 => Some(500),
            // A phone must not get a 430 (RFC 5626 section 11.5).
            430 => Some(480),
            _ => None,
        };
        cx.respond(&branch.back, forward::without_via_as(response, status));
        if is_of_call(response) {
            self.observe(cx, |observer| {
                observer.response(branch.key, response, &branch.back, false, now);
            });
        }
    }

    /// FreeSWITCH uses a Path without repeating it in its 200 (RFC 3327 5.3), and may send nothing by that Path until the first call.
    fn note_silent_path(&mut self, at: usize, accepted: &Message, presence: &PresenceSide) {
        let product = accepted.text(Name::UserAgent).map(PbxKind::guess);
        if product == Some(PbxKind::FreeSwitch) && presence.settings.upstream_path == Path::Always {
            self.upstreams[at].used_path();
        }
    }

    /// Returns the kind of the upstream with this position, from the entry for the user in To.
    pub(super) fn kind_of(&self, at: usize, message: &Message, local: &LocalAddresses) -> Option<PbxKind> {
        let user = local.user_of(message.to().ok()?.uri)?;
        self.upstreams.entry(at, user.domain())?.kind
    }

    /// Acknowledges the refusal of a call while another server is tried.
    fn acknowledge_refusal(
        &self,
        at: usize,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        refusal: &Message,
        cx: &mut Context,
    ) {
        let ack = self.edited(at, key, next_hop, relayed, cx.presence).and_then(|(listener, invite)| {
            let invite = cx.presence.parse(invite)?;
            Some((listener, acknowledgement(&invite, refusal)?))
        });
        if let Some((listener, bytes)) = ack {
            // If it is lost, the server repeats the refusal.
            let _ = cx.network.request_server(listener, next_hop.target, bytes);
        }
    }

    pub(super) fn upstream_timeout(&mut self, cx: &mut Context) {
        let now = cx.now;
        self.recipient_timeout(cx);
        for upstream in self.upstreams.take_due(now) {
            self.upstreams.expire(upstream, now);
            self.upstreams[upstream].failover.handle_timeout(now);
            self.perform_failover(upstream, cx);
            if self.upstreams[upstream].is_removed() {
                continue;
            }
            self.watch_upstream(upstream, cx);
            self.upstreams.schedule(upstream);
            if let Some(registrations) = self.upstreams[upstream].take_bypassing(now) {
                cx.network.note(ProxyEvent::CallsBypass { upstream, registrations });
            }
        }
    }

    /// Probes an upstream that sends nothing, and refuses the requests that wait for a silent one.
    fn watch_upstream(&mut self, at: usize, cx: &mut Context) {
        let now = cx.now;
        let upstream = &mut self.upstreams[at];
        if upstream.needs_absent_address(&cx.presence.local) {
            if upstream.health.suspend() {
                cx.network.note(ProxyEvent::UpstreamUnchecked(at));
            }
            return;
        }
        upstream.count_overdue(&cx.presence.local, now);
        let waits = upstream.failover.unanswered() > 0;
        if let Some(method) = upstream.health.poll_probe(waits, now)
            && let Some((listener, probe, target)) =
                upstream.probe(method, &cx.presence.local, self.relay.hops.own_parameter())
        {
            // A probe that cannot be sent counts as unanswered.
            let _ = cx.network.request_server(listener, target, probe);
        }
        if upstream.health.is_check_due(now) {
            let check = upstream.port_check(&cx.presence.local);
            let is_closed = check.and_then(|(server, datagram)| cx.network.check_port(server, &datagram));
            upstream.health.checked(is_closed);
        }
        if upstream.health.falls_silent(now) {
            cx.network.note(ProxyEvent::UpstreamSilent(at));
        }
        if let Some(since) = upstream.health.refuses_since() {
            upstream.failover.refuse_waiting(since, cx.presence.settings.timings.max_wait_for_upstream, now);
            self.perform_failover(at, cx);
        }
    }

    fn upstream_received(&mut self, upstream: usize, what: UpstreamMessage, cx: &mut Context) {
        if let Some(after) = self.upstreams[upstream].health.received(what, cx.now) {
            cx.network.note(ProxyEvent::UpstreamAnswers { upstream, after });
        }
    }

    /// Returns the response to a request that no server accepts.
    fn no_server(&self, at: usize, presence: &PresenceSide) -> ProxyRefusal {
        match self.upstreams[at].health.silent_since() {
            Some(_) => ProxyRefusal::UpstreamSilent,
            None => presence.unavailable(),
        }
    }

    fn perform_failover(&mut self, at: usize, cx: &mut Context) {
        let mut refused = SmallVec::<Arc<Relayed>, 1>::new();
        while let Some(output) = self.upstreams[at].failover.poll_output() {
            match output {
                FailoverOutput::Send { key, target, attempt, request } => {
                    if attempt > 0 {
                        cx.network.note(ProxyEvent::Retried);
                    }
                    if self.send_upstream(at, key, NextHop { target, attempt }, &request, cx).is_err() {
                        self.upstreams[at].failover.unsent(key, cx.now);
                    }
                }
                FailoverOutput::Refuse { request } => refused.push(request),
                FailoverOutput::GaveUp => cx.network.note(ProxyEvent::TimedOut),
            }
        }
        self.upstreams.schedule(at);
        for relayed in refused {
            let key = branch::key(&relayed.request, &relayed.from);
            if self.hands_back_message(key, 503, cx) {
                continue;
            }
            // A call also fails when a trunk is busy, and the requests of scanners show nothing about phones.
            if relayed.request.method() != Method::Invite
                && served_domain(&relayed.request, &cx.presence.local).is_some()
            {
                self.upstreams[at].failures.record(cx.now);
            }
            cx.refuse(&relayed.request, &relayed.from, self.no_server(at, cx.presence));
        }
    }

    fn send_upstream(
        &self,
        at: usize,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        cx: &mut Context,
    ) -> Result<(), Unsent> {
        let (listener, bytes) = self.edited(at, key, next_hop, relayed, cx.presence).ok_or(Unsent::Gone)?;
        cx.network.request_server(listener, next_hop.target, bytes)
    }

    /// Returns a request as a server of the upstream gets it, and the listener to send it from.
    fn edited(
        &self,
        at: usize,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        presence: &PresenceSide,
    ) -> Option<(usize, Bytes)> {
        let request = &relayed.request;
        let kind = if request.method() == Method::Register {
            self.kind_of(at, request, &presence.local)
        } else {
            None
        };
        let profile = UpstreamProfile { parameter: self.upstreams.parameter(at), kind };
        self.relay.to_upstream(relayed, key, next_hop, &profile, &presence.local, &presence.forwarder)
    }
}
