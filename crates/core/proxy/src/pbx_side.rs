//! The half of the proxy for calls and PBXs: relays to upstreams, finds phones, applies call rules, and reports calls and registrations.
//!
//! | file | what |
//! |---|---|
//! | `upstream_side` | requests to and from a PBX, its failover and health |
//! | `phone_side`, `contacts`, `called_users` | the last hop to a phone: its flow, its Contact, the rules of its user |
//! | `registers`, `vouches` | REGISTERs, and the phones for which a PBX vouches |
//! | `reports` | reports and questions of this proxy to the managers |
//! | `offers`, `passed`, `undelivered` | requests that go from the managers to a PBX or a phone, or back |
//! | `pbx_addresses`, `start` | a PBX's address as a domain; the time before the PBXs are known |
//! | `moved_dialogs`, `registering`, `trying` | small tables that the files above use |

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use moved_dialogs::MovedDialogs;
use passed::PassedSubscriptions;
use registering::Registering;
use sip::control::Onward;
use sip::{Instant, Message, Method, Secret};
use trying::Tryings;
use undelivered::Undelivered;

use crate::forward::{ReturnPath, ViaParameters};
use crate::incoming::Incoming;
use crate::incoming::diversion::{RecentForwards, RepeatedForwards};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::locator::Locator;
use crate::network::{Network, Queue, full};
use crate::observer::Observer;
use crate::presence_side::{PresenceSide, SenderAuthentication};
use crate::refusal::ProxyRefusal;
use crate::registrations::Registrations;
use crate::settings::{AddedUpstream, ProxySettings};
use crate::upstream::passwords::PasswordAttempts;
use crate::upstream::relay::Relay;
use crate::upstream::routing_policy::RoutingPolicy;
use crate::upstream::servers::ServerList;
use crate::upstream::set::Upstreams;
use crate::vouching::Vouching;

mod called_users;
mod contacts;
mod moved_dialogs;
mod offers;
mod passed;
mod pbx_addresses;
mod phone_side;
mod registering;
mod registers;
mod reports;
mod start;
mod trying;
mod undelivered;
mod upstream_side;
mod vouches;

/// The state of all that concerns calls and PBXs.
///
/// A PUBLISH or a SUBSCRIBE and its NOTIFY meet this half at four calls. Once the start has shown that there is no upstream, these calls
/// leave the messages of presence as they are.
///
/// | message | call | does |
/// |---|---|---|
/// | request of a phone | [`Self::takes_request`] | relays what belongs to a PBX or a call |
/// | request for the managers | [`Self::request_managers`] | says what a PBX could do for the request, and replaces its address by its domain |
/// | response of a manager | [`Self::takes_manager_response`] | repeats the request, or sends it to a PBX |
/// | response of a phone | [`Self::takes_response`] | relays the response to a relayed request |
///
/// If a `takes_` method returns true, the message is handled and the caller does nothing more with it.
///
/// The caller also
///
/// * passes on what only this half understands: [`Self::pass_unchecked`], [`Self::registered`], [`Self::handle_hop`],
///   [`Self::handle_flow_closed`] and [`Self::handle_connection_ended`];
/// * returns the outcome of each report and question: [`Self::own_request_answered`] or [`Self::own_requests_refused`];
/// * calls [`Self::handle_timeout`] at the time of [`Self::poll_timeout`], and every 500 ms while there is an upstream.
///
/// This half sends during these calls, through the [`Context`]. It calls the [`PresenceSide`], and is never called by it.
pub(crate) struct PbxSide {
    /// Whether the upstreams that the managers add are still unknown.
    pub awaits_upstreams: bool,
    /// Applies unless the settings say whether wrong passwords are limited.
    pub limits_wrong_passwords_by_default: bool,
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
    recent_forwards: RecentForwards,
    repeated_forwards: RepeatedForwards,
    /// `None` while there are no calls to observe.
    observer: Option<Observer>,
    observer_seed: u64,
    /// `None` if calls do not go by the rules of the called user.
    incoming: Option<Incoming>,
    /// `None` if managers keep no messages.
    undelivered: Option<Undelivered>,
}

/// What the [`PbxSide`] borrows for one call: the way to phones and managers, the time, and the sockets.
pub(crate) struct Context<'a> {
    pub presence: &'a mut PresenceSide,
    pub now: Instant,
    pub network: &'a mut dyn Network,
}

impl PbxSide {
    pub fn new(settings: &ProxySettings, local: &LocalAddresses, secret: &Secret, probe_key: u64) -> PbxSide {
        let limits = &settings.limits;
        let upstreams = Upstreams::new(settings, local, probe_key);
        let has_calls = !upstreams.is_empty() || settings.direct_calls != Some(false);
        let has_call_rules = settings.call_rules && limits.observed_calls > 0;
        let seed = probe_key ^ placement::hash(local.inner_via().as_bytes());
        PbxSide {
            awaits_upstreams: false,
            limits_wrong_passwords_by_default: false,
            upstreams,
            policy: RoutingPolicy::new(settings),
            relay: Relay::new(secret, settings, local.inner()),
            registrations: Registrations::new(limits.observed_phones),
            vouching: Vouching::new(secret, limits.observed_phones),
            registering: Registering::new(),
            passwords: PasswordAttempts::new(
                settings.wrong_passwords,
                limits.observed_phones.max(limits.relayed),
            ),
            locator: Locator::new(limits.relayed, limits.relayed_ways),
            passed: PassedSubscriptions::new(),
            moved_dialogs: MovedDialogs::new(),
            tryings: Tryings::new(),
            recent_forwards: RecentForwards::new(),
            repeated_forwards: RepeatedForwards::new(),
            observer: (has_calls && settings.observe_calls).then(|| Observer::new(settings, seed)),
            observer_seed: seed,
            incoming: has_call_rules.then(|| Incoming::new(limits.observed_calls)),
            undelivered: settings.keeps_messages.then(Undelivered::new),
        }
    }

    /// Handles a request that belongs to a call or a PBX, or may do so. Returns false if the request is for the managers.
    pub fn takes_request(&mut self, request: &Message, from: &Flow, cx: &mut Context) -> bool {
        self.continues_call(request, from, cx)
            || self.is_too_early(request, from, cx)
            || self.relays(request, from, cx)
    }

    /// Adds this proxy's Via and Record-Route to a request, and sends it to the managers.
    pub fn request_managers(
        &mut self,
        request: &Message,
        from: &Flow,
        sender: &SenderAuthentication,
        cx: &mut Context,
    ) {
        let parameters = self.via_parameters(request, from, cx.presence);
        self.forward(request, from, &parameters, sender, cx);
    }

    /// Handles a response that is meant for this proxy: the manager lacks a vouch, or takes an offer. Returns false if the phone gets the
    /// response.
    pub fn takes_manager_response(&mut self, back: ReturnPath, response: &Message, cx: &mut Context) -> bool {
        if self.handles_unvouched(back, response, cx) {
            return true;
        }
        let Some(onward) = Onward::of(response) else { return false };
        self.send_onward(back.key, onward, cx);
        true
    }

    /// Forwards the ACK of a call that a manager has answered, such as that to a feature code.
    pub fn acknowledge(&self, ack: &Message, from: &Flow, cx: &mut Context) {
        let Some(edited) = cx.presence.edit_ack(ack, from, cx.network) else { return };
        let edited = self.with_domain(ack, from, edited, cx.presence);
        cx.presence.send_ack(ack, edited, cx.now, cx.network);
    }

    pub fn handle_flow_closed(&mut self, flow: &Flow, now: Instant) {
        if let Some(observer) = &mut self.observer {
            observer.change_phones(now, |phones| phones.connection_closed(flow, now));
        }
    }

    /// Handles a phone's 2xx to the NOTIFY of a manager.
    pub fn handle_accepted_notify(&mut self, from: &Flow, cx: &mut Context) {
        let now = cx.now;
        self.observe_phones(cx, |phones| phones.accepted_notify(from, now));
    }

    /// Returns whether the end of this connection could cut off a call.
    pub fn may_have_call(&self, flow: &Flow, presence: &PresenceSide) -> bool {
        // A server connects from any port.
        let is_of_server = !self.upstreams.at(flow.remote).is_empty();
        let is_observed = self.observer.as_ref().is_some_and(|observer| observer.has_call(flow));
        is_of_server || is_observed || !presence.settings.observe_calls
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let relayed = self.upstreams.poll_timeout();
        let observed = self.observer.as_ref().and_then(Observer::poll_timeout);
        let incoming = self.incoming.as_ref().and_then(Incoming::poll_timeout);
        [relayed, observed, incoming, self.locator.poll_timeout()].into_iter().flatten().min()
    }

    pub fn handle_timeout(&mut self, cx: &mut Context) {
        full(cx.network, Queue::RefusedSources, self.passwords.take_evictions());
        self.upstream_timeout(cx);
        self.observer_timeout(cx);
        self.incoming_timeout(cx);
        self.locator_timeout(cx);
        full(cx.network, Queue::Observed, self.registrations.take_evictions());
    }

    /// Returns the connections of the phones in calls; 0 stands for UDP. `None` if calls pass this dispatcher unobserved.
    pub fn connections_in_calls(&self) -> Option<BTreeSet<u64>> {
        match &self.observer {
            Some(observer) => Some(observer.connections_in_calls()),
            None => self.upstreams.is_empty().then(BTreeSet::new),
        }
    }

    pub fn upstreams(&self) -> &Upstreams {
        &self.upstreams
    }

    /// Call this after the domains of the settings have changed.
    pub fn index_all_domains(&mut self, presence: &mut PresenceSide) {
        self.upstreams.index_all_domains(&presence.local);
        self.update_pbx_addresses(presence);
    }

    /// Call this with the added domains that have come or gone.
    pub fn index_domains(&mut self, domains: &[String], presence: &mut PresenceSide) {
        self.upstreams.index_domains(domains, &presence.local);
        self.update_pbx_addresses(presence);
    }

    pub fn set_servers_of(&mut self, upstream: usize, servers: ServerList, presence: &mut PresenceSide) {
        self.upstreams.set_servers(upstream, servers);
        self.update_pbx_addresses(presence);
    }

    /// Replaces the upstreams that the managers list, and returns their positions.
    pub fn set_added_upstreams(
        &mut self,
        added: &[AddedUpstream],
        presence: &mut PresenceSide,
        now: Instant,
    ) -> Vec<Option<usize>> {
        let positions = self.upstreams.set_added(added, &presence.settings, &presence.local, now);
        self.update_pbx_addresses(presence);
        self.start_observer(&presence.settings);
        positions
    }

    /// Takes the upstreams of `newer` and their limits, and returns their positions.
    pub fn reload(
        &mut self,
        newer: &ProxySettings,
        presence: &mut PresenceSide,
        now: Instant,
    ) -> Vec<Option<usize>> {
        let settings = &mut presence.settings;
        if newer.wrong_passwords != settings.wrong_passwords {
            settings.wrong_passwords = newer.wrong_passwords;
            self.passwords.set_rate(newer.wrong_passwords);
        }
        settings.limits.relayed_per_source = newer.limits.relayed_per_source;
        for position in 0..self.upstreams.len() {
            self.upstreams[position].failover.set_max_of_source(newer.limits.relayed_per_source);
        }
        settings.has_upstream = newer.has_upstream;
        settings.has_upstream_tls = newer.has_upstream_tls;
        settings.upstream_server.clone_from(&newer.upstream_server);
        settings.domain_upstreams.clone_from(&newer.domain_upstreams);

        let positions = self.upstreams.set_configured(settings, &presence.local, now);
        self.update_pbx_addresses(presence);
        self.start_observer(&presence.settings);
        positions
    }

    /// Sends a request to the managers that this half has taken, but that no PBX or phone serves. The upstream has had its turn, so the
    /// request has no offer of the upstream; otherwise a SUBSCRIBE would go back and forth.
    fn hand_back(&mut self, request: &Message, from: &Flow, sender: SenderAuthentication, cx: &mut Context) {
        let parameters = self.via_parameters(request, from, cx.presence);
        self.forward(request, from, &ViaParameters { offer: None, ..parameters }, &sender, cx);
    }

    /// Sends a request to the managers that has not met the limit of refusals yet.
    pub fn pass_unchecked(&mut self, request: &Message, from: &Flow, cx: &mut Context) {
        match request.method() {
            Method::Ack => self.acknowledge(request, from, cx),
            Method::Cancel => cx.presence.cancel(request, from, cx.now, cx.network),
            _ => {
                if cx.presence.check_source(request, from, cx.now, cx.network) {
                    self.request_managers(request, from, &SenderAuthentication::Unverified, cx);
                }
            }
        }
    }

    /// Returns what the managers need to know about the PBX of a request.
    fn via_parameters(&self, request: &Message, from: &Flow, presence: &PresenceSide) -> ViaParameters {
        ViaParameters {
            offer: self.offer(request, from, presence),
            flow: self.flow_parameter(request, from, presence).unwrap_or_default(),
        }
    }

    /// Sends a request to the managers, with the address of a PBX replaced by its domain. Records a REGISTER for [`Self::registered`].
    fn forward(
        &mut self,
        request: &Message,
        from: &Flow,
        parameters: &ViaParameters,
        sender: &SenderAuthentication,
        cx: &mut Context,
    ) {
        let PresenceSide { forwarder, local, .. } = &*cx.presence;
        let mut forwarded = match forwarder.request_with_parameters(request, from, parameters, local) {
            Ok(forwarded) => forwarded,
            Err(refusal) => return cx.refuse(request, from, refusal),
        };
        forwarded.bytes = self.with_domain(request, from, forwarded.bytes, cx.presence);
        if request.method() == Method::Register {
            self.register(forwarded.key, request, from, cx);
        }
        cx.presence.admit(request, from, forwarded, sender, cx.now, cx.network);
    }

    /// Call this after the domains or the servers of an upstream have changed; see `pbx_addresses`.
    fn update_pbx_addresses(&mut self, presence: &mut PresenceSide) {
        for (address, domain) in self.upstreams.take_domains_of_addresses() {
            Arc::make_mut(&mut presence.local).set_pbx_address(address, domain);
        }
    }

    /// Begins to observe calls when the first upstream appears.
    fn start_observer(&mut self, settings: &ProxySettings) {
        if self.observer.is_none() && settings.observe_calls && !self.upstreams.is_empty() {
            self.observer = Some(Observer::new(settings, self.observer_seed));
        }
    }
}

impl Context<'_> {
    fn refuse(&mut self, request: &Message, from: &Flow, refusal: ProxyRefusal) {
        self.presence.refuse(request, from, refusal, self.network);
    }

    fn respond(&mut self, to: &Flow, response: Bytes) {
        self.presence.respond(to, response, self.network);
    }
}
