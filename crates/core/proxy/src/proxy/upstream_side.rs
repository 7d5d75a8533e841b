//! Requests to and from the upstream.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use placement::PresentityKey;
use sip::{FlowToken, Instant, Message, Method, Name, PbxKind, Scheme, Transport};
use smallvec::SmallVec;

use super::{Proxy, full};
use crate::branch::Key;
use crate::forward::{self, route_uri};
use crate::hop::PhoneFlow;
use crate::incoming::Request;
use crate::local_addresses::Flow;
use crate::network::{DropReason, Network, ProxyEvent, Queue, ServerAddress, Unsent};
use crate::observer::{Observer, is_of_call};
use crate::pending_requests::Relayed;
use crate::refusal::ProxyRefusal;
use crate::settings::{AddedUpstream, Path};
use crate::throttle::{Excess, ThrottledSource};
use crate::upstream::PROBE;
use crate::upstream::acknowledge::acknowledgement;
use crate::upstream::branch::{self, RelayBranch, Towards};
use crate::upstream::failover::{Cost, FailoverOutput, NextHop, Response, ResponseAction};
use crate::upstream::health::UpstreamMessage;
use crate::upstream::relay::{self, UpstreamProfile};
use crate::upstream::routing_policy::{Route, Side};
use crate::upstream::servers::ServerList;
use crate::upstream::shares::NoRoom;

impl Proxy {
    /// Sets the servers of the first upstream.
    pub fn set_servers(&mut self, servers: ServerList) {
        self.set_servers_of(0, servers);
    }

    /// Sets the servers of the upstream with this position; see [`crate::ProxySettings::domain_upstreams`].
    pub fn set_servers_of(&mut self, upstream: usize, servers: ServerList) {
        self.upstreams.set_servers(upstream, servers);
        self.update_pbx_addresses();
    }

    /// Replaces the upstreams besides those of the settings. Returns the position of each for [`Proxy::set_servers_of`]; `None` if there
    /// are too many. A server keeps its position, and after its removal the calls that have begun there go on.
    pub fn set_added_upstreams(&mut self, added: &[AddedUpstream], now: Instant) -> Vec<Option<usize>> {
        let positions = self.upstreams.set_added(added, &self.settings, &self.local, now);
        self.update_pbx_addresses();
        self.start_observer();
        positions
    }

    /// Begins to observe calls when the first upstream appears.
    pub(super) fn start_observer(&mut self) {
        if self.observer.is_none() && self.settings.observe_calls && !self.upstreams.is_empty() {
            self.observer = Some(Observer::new(&self.settings, self.observer_seed));
        }
    }

    /// Returns the position of an upstream with a server at this address.
    pub fn upstream_at(&self, server: SocketAddr) -> Option<usize> {
        self.upstreams.at(server).first().copied()
    }

    /// Returns the positions of the silent upstreams, and since when each has been silent.
    pub fn silent_upstreams(&self) -> Vec<(usize, Instant)> {
        self.upstreams
            .iter()
            .enumerate()
            .filter_map(|(at, upstream)| Some((at, upstream.health.silent_since()?)))
            .collect()
    }

    /// A connection that the network opened has ended. `unsent`: its messages, if it could not be opened.
    pub fn handle_connection_ended(
        &mut self,
        target: ServerAddress,
        unsent: Option<Vec<Bytes>>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        for at in 0..self.upstreams.len() {
            let upstream = &mut self.upstreams[at];
            match unsent {
                Some(_) if upstream.is(target.address) => upstream.failover.failed(target, now),
                _ => upstream.failover.lost(target, now),
            }
            self.perform_failover(at, now, network);
        }
        let Some(unsent) = unsent else { return };
        self.oversize.record_unreachable(target.address, now);
        let phone = Flow { transport: target.transport, listener: 0, remote: target.address, connection: 0 };
        let parse = |bytes| self.parse(bytes);
        // A request that was too large for a datagram is repeated by its sender, and then sent as one.
        let requests = unsent.into_iter().filter(|request| !self.oversize.avoids_datagram(request.len()));
        // A response made here for the OPTIONS of this proxy would count as one of the upstream.
        let is_for_upstream = |branch: &str| {
            branch.starts_with(PROBE) || RelayBranch::direction(branch) == Some(Towards::Upstream)
        };
        let is_for_phone = |request: &Message| !request.branch().is_some_and(is_for_upstream);
        for request in requests.filter_map(parse).filter(is_for_phone).collect::<Vec<_>>() {
            self.fail_delivery(&request, &phone, now, network);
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
        if self.upstreams.is_empty() {
            return false;
        }
        let (senders, is_server) = (self.upstreams.at(from.remote), self.upstreams.is_server(from.remote));
        let side = match !senders.is_empty() || self.forwarder.is_trusted(from.remote.ip()) {
            true => Side::Upstream,
            false => Side::Phones,
        };
        for upstream in senders.into_iter().filter(|_| is_server) {
            self.upstream_received(upstream, UpstreamMessage::Message, now, network);
        }
        let route = self.route_of(request, from, side);
        if let Route::Phone(token) = route {
            self.follow_route(request, from, token, now, network);
        } else if side == Side::Upstream
            && let Some(wanted) = self.wanted(request, from, route, now)
        {
            self.look_up(request, from, wanted, now, network);
        } else if route == Route::Managers {
            return self.is_passed(request, from, now, network);
        } else if is_server {
            self.refuse(request, from, ProxyRefusal::SentBack, network);
        } else {
            let key = branch::key(request, from);
            // A registration is of use only at the present upstream.
            let begun = self.upstreams.of_transaction(key).filter(|_| request.method() != Method::Register);
            let Some(upstream) = begun.or_else(|| self.upstreams.of_request(request, &self.local)) else {
                return false;
            };
            self.request_upstream(upstream, request, from, now, network);
            match request.method() {
                Method::Register => self.register(key, request, from, now, network),
                _ => self.observe(now, network, |observer| observer.request(key, request, from, true, now)),
            }
        }
        true
    }

    /// Sends a request of the upstream to the phone whose flow token is in its first Route.
    fn follow_route(
        &mut self,
        message: &Message,
        from: &Flow,
        token: FlowToken,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let user = match &self.observer {
            Some(observer) => observer.called_user(message, &self.local.observed_flow(&token)),
            None => relay::user_of(message),
        };
        let key = branch::key(message, from);
        let senders = self.upstreams.at(from.remote);
        // Only a Path names a user.
        let named = relay::user_of(message);
        // A phone may have accounts at several upstreams, so only the user that the upstream names is a reason to refuse.
        let is_allowed = match &named {
            Some(user) => self.speaks_for(from, user.domain()),
            None if message.to().is_ok_and(|to| to.tag().is_some()) => true,
            None => senders.first().is_none_or(|at| !self.upstreams[*at].is_removed()),
        };
        // The user's domain may have got another upstream while the phone rings.
        if !is_allowed && !self.tryings.has(key) {
            return self.refuse(message, from, ProxyRefusal::OtherUpstream, network);
        }
        if named.is_some() {
            for at in senders {
                self.upstreams[at].used_path();
            }
        }
        let user = user.filter(|user| self.speaks_for(from, user.domain()));
        let route = message.values(Name::Route).next().and_then(route_uri);
        let phone = Some(PhoneFlow {
            token,
            dispatcher: route.and_then(|route| self.relay.hops.other(route.params)),
        });
        let caller = self.upstream_caller(from, user.as_ref());
        let request = Request {
            key,
            message: message.clone(),
            from: *from,
            caller,
            user,
            phone,
            history: Default::default(),
        };
        self.receive_for_phone(request, now, network);
    }

    pub(super) fn request_upstream(
        &mut self,
        at: usize,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let upstream = &self.upstreams[at];
        if let Err(refusal) = self.relay.check(request, upstream.has_tls, &self.local) {
            return self.refuse(request, from, refusal, network);
        }
        let key = branch::key(request, from);
        let next_hop = upstream.failover.next_hop(key);
        if next_hop.is_none() && upstream.is_removed() && request.method() == Method::Subscribe {
            return self.refuse(request, from, ProxyRefusal::UpstreamRemoved, network);
        }
        // Retransmissions, CANCEL and ACK of an admitted request are admitted.
        if next_hop.is_none() && !self.check_source(request, from, now, network) {
            return;
        }
        let is_trusted = self.forwarder.is_trusted(from.remote.ip());
        let relayed = Arc::new(Relayed { request: request.clone(), from: *from });
        self.note_message(key, &relayed);
        self.note_target_refresh(key, request, from);
        self.prepare_trying(key, request, from);
        let upstream = &mut self.upstreams[at];
        let targets = upstream.targets(request, key, &self.local, &self.forwarder, now);
        if request.method() == Method::Cancel {
            upstream.failover.cancelled(key);
        }
        if matches!(request.method(), Method::Ack | Method::Cancel) {
            let first = targets.first().map(|target| NextHop { target: *target, attempt: 0 });
            match next_hop.or(first) {
                // If it is lost, the server repeats its response, and the phone sends it again.
                Some(next_hop) => drop(self.send_upstream(at, key, next_hop, &relayed, network)),
                None => network.note(ProxyEvent::Dropped(DropReason::NoUpstream)),
            }
            return;
        }
        if next_hop.is_none() && self.is_draining {
            return network.note(ProxyEvent::Dropped(DropReason::Draining));
        }
        if next_hop.is_none() && targets.is_empty() {
            // A missing TLS server is not an overload, so no 503.
            let is_sips = Scheme::of(request.request_uri()) == Scheme::Sips;
            let refusal = if is_sips { ProxyRefusal::NoTls } else { self.unavailable() };
            return self.refuse(request, from, refusal, network);
        }
        if self.settings.limit_wrong_passwords.unwrap_or(self.is_founded_at_4) {
            let phone =
                self.forwarder.reported_source(request, from).map_or(from.remote, |reported| reported.0);
            let admission =
                self.passwords.admit(key, request, at, &Flow { remote: phone, ..*from }, &self.local, now);
            if !self.enforce(request, from, admission, Excess::WrongPasswords, network) {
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
            network.note(ProxyEvent::UpstreamAsked(at));
        }
        let (queue, refusal) = match admitted {
            Ok(()) => return self.perform_failover(at, now, network),
            Err(NoRoom::Total) => (Queue::Relayed, self.unavailable()),
            Err(NoRoom::PerSource) => {
                let wait = self.settings.timings.retry_after;
                (Queue::RelayedOfSource, ProxyRefusal::Throttled("Too Many Unanswered Requests", wait))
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
        let is_relayed = |branch: &str| RelayBranch::direction(branch).is_some() || branch.starts_with(PROBE);
        if !response.branch().is_some_and(is_relayed) {
            return false;
        }
        // The dispatcher that sent the request has its state, and the connection of its sender.
        let other = response.via_params().and_then(|params| self.relay.hops.other(params));
        let envelope = || self.relay.hops.wrap(&from.token(&self.local), response.bytes());
        if other.is_none_or(|other| network.send_to_dispatcher(other, envelope()).is_err()) {
            self.relayed_response(response, from, now, network);
        }
        true
    }

    pub(super) fn relayed_response(
        &mut self,
        response: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let probe = response.branch().filter(|branch| branch.starts_with(PROBE));
        if let Some(upstream) =
            probe.and_then(|probe| self.upstreams.iter().position(|upstream| upstream.is_of_probe(probe)))
        {
            return self.upstream_received(upstream, UpstreamMessage::Probe, now, network);
        }
        let Some(branch) = self.relay.branch_of(response, &self.local) else {
            return network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        let Some(response) = self.with_via_of_sender(response, &branch) else {
            return network.note(ProxyEvent::Dropped(DropReason::Unanswerable));
        };
        match branch.towards {
            Towards::Upstream => self.upstream_response(&response, &branch, from, now, network),
            Towards::Phone | Towards::OtherPhone => {
                self.response_of_phone(&response, &branch, from, now, network)
            }
        }
    }

    /// Returns the upstream that has sent a response, if one has.
    fn responder(&self, response: &Message, key: Key, from: &Flow) -> Option<usize> {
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
            .chain(0..self.upstreams.len())
            .find(is_asked)
            .or(senders.first().copied())?;
        // Managers record the registration for the user in To.
        let registered = (response.method() == Method::Register)
            .then(|| response.to().ok().and_then(|to| self.local.user_of(to.uri)))
            .flatten();
        let is_of_another = |user: PresentityKey| {
            self.local.serves(user.domain())
                && self
                    .upstreams
                    .of_domain(user.domain())
                    .is_none_or(|own| own != upstream && !senders.contains(&own))
        };
        (!registered.is_some_and(is_of_another)).then_some(upstream)
    }

    fn upstream_response(
        &mut self,
        response: &Message,
        branch: &RelayBranch,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let (Some(at), Some(status)) = (self.responder(response, branch.key, from), response.status()) else {
            return network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        self.upstream_received(at, UpstreamMessage::Message, now, network);
        let method = response.method();
        if method != Method::Cancel {
            let is_call = method == Method::Invite;
            let answer = Response { attempt: branch.attempt, status, is_call };
            let action = self.upstreams[at].failover.handle_response(branch.key, answer, now);
            self.perform_failover(at, now, network);
            match action {
                ResponseAction::Pass => {}
                ResponseAction::Absorb => return,
                ResponseAction::Acknowledge { request, next_hop } => {
                    return self.acknowledge_refusal(at, branch.key, next_hop, &request, response, network);
                }
            }
            self.moved_dialogs.record_response(branch.key, response);
            self.passwords.record_response(branch.key, response, now);
            // Busy or unanswered calls (408, 430, 480, 486, 487) do not count as refusals.
            if !matches!(status, 408 | 430 | 480 | 486 | 487) {
                self.throttle.record_response(ThrottledSource::of(&branch.back), status, method, now);
            }
        }
        if method == Method::Message && self.is_for_managers(branch.key, status, now, network)
            || self.checks_delivery(at, branch, response, now, network)
            || self.answers_passed(response, &branch.back, now, network)
        {
            return;
        }
        // A 100 is valid for one hop only (RFC 3261 16.7), but it also stops the retransmissions of an INVITE.
        if status == 100 && method != Method::Invite {
            return;
        }
        if method == Method::Register && status != 503 {
            if status == 200 {
                self.note_silent_path(at, response);
                self.check_registered_domain(response, at, network);
            }
            self.registered(branch.key, response, &branch.back, Some(at), now, network);
            return self.resume_after_register(branch.key, response, now, network);
        }
        let status = match status {
            // A 503 concerns one server; the phone would avoid this whole service after it (RFC 3261 16.7 step 6).
            503 => Some(500),
            // A phone must not get a 430 (RFC 5626 section 11.5).
            430 => Some(480),
            _ => None,
        };
        self.respond(&branch.back, forward::without_via_as(response, status), network);
        if is_of_call(response) {
            self.observe(now, network, |observer| {
                observer.response(branch.key, response, &branch.back, false, now);
            });
        }
    }

    /// FreeSWITCH uses a Path without repeating it in its 200 (RFC 3327 5.3), and may send nothing by that Path until the first call.
    fn note_silent_path(&mut self, at: usize, accepted: &Message) {
        let product = accepted.text(Name::UserAgent).map(PbxKind::guess);
        if product == Some(PbxKind::FreeSwitch) && self.settings.upstream_path == Path::Always {
            self.upstreams[at].used_path();
        }
    }

    /// Returns the kind of the upstream with this position, from the entry for the user in To.
    pub(super) fn kind_of(&self, at: usize, message: &Message) -> Option<PbxKind> {
        let user = self.local.user_of(message.to().ok()?.uri)?;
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
        network: &mut dyn Network,
    ) {
        let ack = self.edited(at, key, next_hop, relayed).and_then(|(listener, invite)| {
            let invite = self.parse(invite)?;
            Some((listener, acknowledgement(&invite, refusal)?))
        });
        if let Some((listener, bytes)) = ack {
            // If it is lost, the server repeats the refusal.
            let _ = network.request_server(listener, next_hop.target, bytes);
        }
    }

    pub(super) fn upstream_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        self.upstreams.expire(now);
        self.recipient_timeout(now, network);
        for upstream in 0..self.upstreams.len() {
            self.upstreams[upstream].failover.handle_timeout(now);
            self.perform_failover(upstream, now, network);
            if self.upstreams[upstream].is_removed() {
                continue;
            }
            self.watch_upstream(upstream, now, network);
            if let Some(registrations) = self.upstreams[upstream].take_bypassing(now) {
                network.note(ProxyEvent::CallsBypass { upstream, registrations });
            }
        }
    }

    /// Sends OPTIONS to an upstream that sends nothing, and refuses the requests that wait for a silent one.
    fn watch_upstream(&mut self, at: usize, now: Instant, network: &mut dyn Network) {
        let upstream = &mut self.upstreams[at];
        if upstream.needs_absent_address(&self.local) {
            if upstream.health.suspend() {
                network.note(ProxyEvent::UpstreamUnchecked(at));
            }
            return;
        }
        let waits = upstream.failover.unanswered() > 0;
        if upstream.health.is_probe_due(waits, now)
            && let Some((listener, options, target)) =
                upstream.probe(&self.local, self.relay.hops.own_parameter())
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
            network.note(ProxyEvent::UpstreamSilent(at));
        }
        if let Some(since) = upstream.health.refuses_since() {
            upstream.failover.refuse_waiting(since, self.settings.timings.max_wait_for_upstream, now);
            self.perform_failover(at, now, network);
        }
    }

    fn upstream_received(
        &mut self,
        upstream: usize,
        what: UpstreamMessage,
        now: Instant,
        network: &mut dyn Network,
    ) {
        if let Some(after) = self.upstreams[upstream].health.received(what, now) {
            network.note(ProxyEvent::UpstreamAnswers { upstream, after });
        }
    }

    /// Returns the response to a request that no server accepts.
    fn no_server(&self, at: usize) -> ProxyRefusal {
        match self.upstreams[at].health.silent_since() {
            Some(_) => ProxyRefusal::UpstreamSilent,
            None => self.unavailable(),
        }
    }

    fn perform_failover(&mut self, at: usize, now: Instant, network: &mut dyn Network) {
        let mut refused = SmallVec::<[Arc<Relayed>; 1]>::new();
        while let Some(output) = self.upstreams[at].failover.poll_output() {
            match output {
                FailoverOutput::Send { key, target, attempt, request } => {
                    if attempt > 0 {
                        network.note(ProxyEvent::Retried);
                    }
                    if self.send_upstream(at, key, NextHop { target, attempt }, &request, network).is_err() {
                        self.upstreams[at].failover.unsent(key, now);
                    }
                }
                FailoverOutput::Refuse { request } => refused.push(request),
                FailoverOutput::GaveUp => network.note(ProxyEvent::TimedOut),
            }
        }
        for relayed in refused {
            let key = branch::key(&relayed.request, &relayed.from);
            if self.is_for_managers(key, 503, now, network) {
                continue;
            }
            self.refuse(&relayed.request, &relayed.from, self.no_server(at), network);
        }
    }

    fn send_upstream(
        &self,
        at: usize,
        key: Key,
        next_hop: NextHop,
        relayed: &Relayed,
        network: &mut dyn Network,
    ) -> Result<(), Unsent> {
        let (listener, bytes) = self.edited(at, key, next_hop, relayed).ok_or(Unsent::Gone)?;
        network.request_server(listener, next_hop.target, bytes)
    }

    /// Returns a request as a server of the upstream gets it, and the listener to send it from.
    fn edited(&self, at: usize, key: Key, next_hop: NextHop, relayed: &Relayed) -> Option<(usize, Bytes)> {
        let request = &relayed.request;
        let kind = if request.method() == Method::Register { self.kind_of(at, request) } else { None };
        let profile = UpstreamProfile { parameter: self.upstreams.parameter(at), kind };
        self.relay.to_upstream(relayed, key, next_hop, &profile, &self.local, &self.forwarder)
    }
}
