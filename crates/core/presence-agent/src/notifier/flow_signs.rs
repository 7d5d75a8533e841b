//! Sends NOTIFYs again as soon as a dispatcher reports that the way to their phone may be open, and asks for probes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use sip::FlowToken;
use sip::control::{FlowReport, FlowSign};

use super::flows::FlowId;
use super::{Notifier, NotifyTarget};
use crate::context::{AgentOutput, Context};
use crate::mutants::{Mutant, broken};
use crate::shard::SubscriptionId;
use crate::values::next_hop::NextHop;
use crate::values::proxy_ways::{ProxyWays, WayChange, proxy_route};

/// The flows to probe, by their dispatchers.
#[derive(Debug, Default)]
pub(super) struct WantedProbes(BTreeMap<SocketAddr, BTreeSet<FlowToken>>);

impl Notifier {
    /// Handles the signs of one way (see [`FlowToken::way`]). A proxy has thousands of flows and of signs, so its flows are not read for
    /// each sign. Call [`Self::handle_client_outputs`] after the signs of a report.
    pub fn handle_signs(
        &mut self,
        cx: &mut Context<'_>,
        dispatcher: SocketAddr,
        signs: &[(FlowToken, FlowSign)],
    ) {
        let Some((token, _)) = signs.first().filter(|_| !broken(Mutant::SignsIgnored)) else { return };
        let way = FlowId::of_way(token);
        let mut is_heard = false;
        let mut ended = BTreeSet::new();
        for (token, sign) in signs {
            match *sign {
                FlowSign::Authenticated(user) => {
                    self.open_for_user(cx, token, user);
                    // Other accounts of the phone may have subscriptions too.
                    is_heard = true;
                }
                FlowSign::Heard => is_heard = true,
                FlowSign::Answered => self.try_after_probe(cx, way.clone()),
                FlowSign::Disconnected => drop(ended.insert(token.connection as u32)),
                FlowSign::ProbeWanted => {}
            }
        }
        if !ended.is_empty() {
            let has_ended = |connection| ended.contains(&connection) || ended.contains(&0);
            for id in self.deliveries.closed.slow(way.clone(), has_ended) {
                self.note_connections_closed(cx, id, &ended);
                self.give_up_with_connection(cx, id);
            }
        }
        if is_heard && token.transport.reliable() {
            self.deliveries.try_early(way);
        } else if is_heard && self.deliveries.closed.may_try_early(way) {
            // The source of a datagram may be forged, and a NOTIFY is larger than a probe.
            self.want_probe(dispatcher, *token);
        }
    }

    /// Tries each due NOTIFY whose proxy is reached on another way than before. A NOTIFY that was lost with a connection or a dispatcher
    /// would otherwise wait 32 s for its time-out, and a failed one for the back-off of its flow.
    pub fn follow_ways(&mut self, cx: &mut Context<'_>, former: &ProxyWays) {
        if broken(Mutant::NewWayNotTried) {
            return;
        }
        for id in self.waiting_for_way(cx.env.ways.change_since(former)) {
            let Some(dialog) = cx.shard.subscription(id).map(|subscription| &subscription.dialog) else {
                continue;
            };
            let Some((flow, route)) = proxy_route(dialog) else { continue };
            let Some(hop) = NextHop::of(dialog) else { continue };
            let before = former.choose(hop.address, &flow, route);
            if before == cx.env.ways.choose(hop.address, &flow, route) {
                continue;
            }
            if self.deliveries.in_flight(id).is_none() {
                self.wake(cx, id);
            } else if !before.is_some_and(|way| cx.env.ways.is_open(way)) {
                self.replace_notify(cx, id);
            }
        }
    }

    /// Returns the subscriptions with a NOTIFY that has failed or is in flight, among those that a change concerns. A queued NOTIFY
    /// chooses its way when it is sent.
    fn waiting_for_way(&self, change: WayChange) -> Vec<SubscriptionId> {
        let concerned = match change {
            WayChange::All => vec![FlowId::ALL],
            WayChange::Hosts(hosts) => hosts.into_iter().map(FlowId::of_host).collect(),
        };
        let mut waiting = Vec::new();
        for flows in &concerned {
            waiting.extend(self.deliveries.closed.failed(flows.clone()));
        }
        // The limit of the transactions bounds this loop.
        for target in self.clients.tags() {
            if let NotifyTarget::Subscription { id, .. } = *target
                && let Some(sent) = self.deliveries.in_flight(id)
                && concerned.iter().any(|flows| flows.contains(&sent.flow))
            {
                waiting.push(id);
            }
        }
        waiting
    }

    /// Asks a dispatcher for a probe, with the next [`Self::handle_client_outputs`].
    pub fn want_probe(&mut self, dispatcher: SocketAddr, token: FlowToken) {
        self.probes.0.entry(dispatcher).or_default().insert(token);
    }

    pub(super) fn request_probes(&mut self, cx: &mut Context<'_>) {
        while let Some((dispatcher, tokens)) = self.probes.0.pop_first() {
            let signs = tokens.into_iter().map(|token| (token, FlowSign::ProbeWanted)).collect();
            let via = format!("SIP/2.0/TCP {};branch={}", cx.config.sent_by, cx.outbox.next_branch());
            for bytes in (FlowReport { dispatcher, signs }).write(&via, &cx.keys.flow) {
                cx.outbox.push(AgentOutput::Send { next_hop: dispatcher, bytes });
            }
        }
    }

    /// Handles a NOTIFY that has had no response for longer than a phone needs.
    pub(super) fn handle_slow(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let now = cx.now.monotonic;
        // Give up early, or phones that are gone would take all transactions. The flow retries.
        if self.clients.has_many_slow() {
            self.abandon(id);
            self.retry_later(cx, id, None);
            return self.deliveries.note_failure(id, 408);
        }
        self.deliveries.slow(id, now);
        self.check_size(cx, id);
    }

    /// Opens the flow of a NOTIFY that its phone has answered.
    pub(super) fn open_flow(&mut self, flow: FlowId, accepted_through: impl Fn() -> Option<SocketAddr>) {
        for id in self.deliveries.open_answered(flow, accepted_through) {
            self.retransmit(id);
        }
    }

    fn open_for_user(&mut self, cx: &mut Context<'_>, token: &FlowToken, user: u32) {
        for id in self.deliveries.open(FlowId::of_user(token, user)) {
            // A NOTIFY over a connection has no retransmission. It may wait for the timer of a proxy, or be lost behind the proxy.
            if token.transport.reliable() {
                self.replace_notify(cx, id);
            } else {
                self.retransmit(id);
            }
        }
    }

    fn try_after_probe(&mut self, cx: &mut Context<'_>, flows: RangeInclusive<FlowId>) {
        for id in self.deliveries.try_early(flows) {
            self.note_probe_passed(cx, id);
            self.retransmit(id);
        }
    }

    /// Gives up the NOTIFY in flight, and sends a new one at once.
    pub(super) fn replace_notify(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        self.abandon(id);
        self.retry_later(cx, id, None);
        self.wake(cx, id);
    }

    fn give_up_with_connection(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some(target) = self.abandon(id) {
            self.handle_notify_result(cx, target, 430, None);
        }
    }

    fn retransmit(&mut self, id: SubscriptionId) {
        if let Some(sent) = self.deliveries.in_flight(id) {
            self.clients.retransmit(&sent.branch);
        }
    }

    /// Ends the transaction of the NOTIFY in flight. The caller reports the NOTIFY as failed.
    fn abandon(&mut self, id: SubscriptionId) -> Option<NotifyTarget> {
        self.clients.abandon(&self.deliveries.in_flight(id)?.branch)
    }
}
