//! Requests of the upstream or of another phone on their last hop to a phone, and their responses.

use std::net::SocketAddr;

use bytes::Bytes;
use sip::{FlowToken, Instant, Message, Method, Transport};

use super::Proxy;
use crate::branch::Key;
use crate::deliver::{self, PhoneDelivery};
use crate::forward;
use crate::hop::{Hops, PhoneFlow};
use crate::incoming::{Caller, Request};
use crate::local_addresses::Flow;
use crate::network::{DropReason, Network, ProxyEvent};
use crate::observer::is_of_call;
use crate::refusal::ProxyRefusal;
use crate::upstream::branch::{self, RelayBranch, Towards};

impl Proxy {
    /// Handles an envelope that the network could not send to another dispatcher.
    pub fn handle_unsent_hop(&mut self, envelope: Bytes, now: Instant, network: &mut dyn Network) {
        if let Some(envelope) = self.parse(envelope) {
            self.handle_hop(&envelope, now, network);
        }
    }

    pub(super) fn handle_hop(&mut self, envelope: &Message, now: Instant, network: &mut dyn Network) {
        let opened =
            self.relay.hops.open(envelope).and_then(|(token, bytes)| Some((token, self.parse(bytes)?)));
        let Some((token, message)) = opened else {
            return network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        let flow = self.local.observed_flow(&token);
        if Hops::has_ready_response(envelope) {
            return match self.local.listener(token.listener) {
                Some(_) => network.respond(&flow, message.bytes().clone()),
                None => network.note(ProxyEvent::Dropped(DropReason::FlowGone)),
            };
        }
        if !message.is_request() {
            if self.local.listener(token.listener).is_some_and(|listener| !self.local.is_present(listener)) {
                self.stand_in = self.relay.hops.sender(envelope);
            }
            return self.relayed_response(&message, &flow, now, network);
        }
        if self.deliver_here(&message, &token, message.bytes().clone(), now, network).is_err() {
            self.fail_delivery(&message, &flow, now, network);
        }
    }

    /// Sends a response. If a virtual address has moved during the transaction, only its new host can send a datagram from it.
    pub(super) fn respond(&self, to: &Flow, response: Bytes, network: &mut dyn Network) {
        let has_moved = to.transport == Transport::Udp && !self.local.is_present(to.listener);
        let stand_in = self.stand_in.filter(|_| has_moved);
        let envelope = || self.relay.hops.wrap_ready_response(&to.token(&self.local), &response);
        if stand_in.is_none_or(|stand_in| network.send_to_dispatcher(stand_in, envelope()).is_err()) {
            network.respond(to, response);
        }
    }

    /// Answers a request that this proxy has written for a phone, as if the phone had, so that the response finds its way.
    pub(super) fn fail_delivery(
        &mut self,
        request: &Message,
        phone: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let is_relayed = request.branch().and_then(RelayBranch::direction).is_some();
        if !(is_relayed && request.method() == Method::Options)
            && let Some(response) =
                ProxyRefusal::FlowFailed.response(request).and_then(|bytes| self.parse(bytes))
        {
            self.phone_response(&response, phone, now, network);
        }
    }

    /// Forwards a request of a call whose phone is known: from its INVITE, or from its Route. Returns whether it was one.
    pub(super) fn continues_call(
        &mut self,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        if matches!(request.method(), Method::Invite | Method::Cancel | Method::Ack) {
            let key = branch::key(request, from);
            if let Some(located) = self.locator.call(key, now).cloned() {
                self.send_to_located(key, request, from, &located, now, network);
                return true;
            }
        }
        let Some(phone) = self.relay.other_phone(request) else { return false };
        let (key, message) = (branch::key(request, from), request.clone());
        self.note_target_refresh(key, request, from);
        let request = Request {
            key,
            message,
            from: *from,
            caller: Caller::Phone,
            user: None,
            phone: Some(phone),
            history: Default::default(),
        };
        self.send_to_phone(&request, now, network);
        true
    }

    /// Sends a request to its phone, or refuses it.
    pub(super) fn send_to_phone(&mut self, request: &Request, now: Instant, network: &mut dyn Network) {
        if let Err(refusal) = self.try_phone(request, now, network) {
            self.refuse_for_phone(&request.message, &request.from, refusal, network);
        }
    }

    pub(super) fn try_phone(
        &mut self,
        request: &Request,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let Request { key, message, from, caller, .. } = request;
        let recorded = request.phone.ok_or(ProxyRefusal::NoPhone)?;
        let phone = &self.moved_dialogs.present_flow(message, recorded);
        let upstream = match caller {
            Caller::Upstream(upstream) => Some(self.upstreams.parameter(*upstream)),
            Caller::Phone => None,
        };
        let bytes = self.relay.to_phone(request, phone, upstream.as_deref(), &self.local, &self.forwarder)?;
        self.prepare_trying(*key, message, from);
        let sent = match self.other_dispatcher(phone) {
            Some(to) => network
                .send_to_dispatcher(to, self.relay.hops.wrap(&phone.token, &bytes))
                .map_err(|_| ProxyRefusal::FlowFailed),
            None => self.deliver_here(message, &phone.token, bytes, now, network),
        };
        // If the phone is gone, so is its call.
        if sent.is_ok() || matches!(message.method(), Method::Bye | Method::Cancel) {
            let to = self.local.observed_flow(&phone.token);
            self.observe(now, network, |observer| {
                observer.request(*key, message, &to, false, now);
                if *caller == Caller::Phone {
                    observer.request(sender_key(*key), message, from, true, now);
                }
            });
        }
        // A phone must not get a 430 (RFC 5626 section 11.5).
        sent.map_err(|refusal| {
            if (refusal, *caller) == (ProxyRefusal::FlowFailed, Caller::Phone) {
                ProxyRefusal::NoPhone
            } else {
                refusal
            }
        })
    }

    /// Refuses a request for a phone. OPTIONS for a phone that is gone get no response: Asterisk takes any for a sign of life.
    pub(super) fn refuse_for_phone(
        &self,
        request: &Message,
        from: &Flow,
        refusal: ProxyRefusal,
        network: &mut dyn Network,
    ) {
        match (request.method(), refusal) {
            (Method::Options, ProxyRefusal::FlowFailed | ProxyRefusal::NoPhone | ProxyRefusal::SentBack) => {
                network.note(ProxyEvent::Dropped(DropReason::FlowGone))
            }
            _ => self.refuse(request, from, refusal, network),
        }
    }

    /// Returns the response of a phone to the upstream or to the other phone.
    pub(super) fn response_of_phone(
        &mut self,
        response: &Message,
        branch: &RelayBranch,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        if response.method() == Method::Options {
            self.observe_phones(now, network, |phones| phones.answered_probe(branch.key, now));
        }
        let is_direct = branch.towards == Towards::OtherPhone;
        if is_direct {
            self.moved_dialogs.record_response(branch.key, response);
        }
        if !self.answers_instead(branch.key, response, now, network) {
            let status = Some(480).filter(|_| is_direct && matches!(response.status(), Some(430 | 503)));
            self.respond(&branch.back, forward::without_via_as(response, status), network);
            if is_direct {
                self.observe_sender(branch.key, response, &branch.back, now, network);
            }
        }
        if is_of_call(response) {
            self.observe(now, network, |observer| observer.response(branch.key, response, from, true, now));
        }
    }

    /// Observes a response at the phone that has sent its request to another phone.
    pub(super) fn observe_sender(
        &mut self,
        key: Key,
        response: &Message,
        phone: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        if is_of_call(response) {
            self.observe(now, network, |observer| {
                observer.response(sender_key(key), response, phone, false, now)
            });
        }
    }

    /// Returns the dispatcher that must send to a phone, unless this one can: all that have the listener's address can send a datagram.
    fn other_dispatcher(&self, phone: &PhoneFlow) -> Option<SocketAddr> {
        let listener = self.local.listener(phone.token.listener);
        let is_shared = phone.token.transport == Transport::Udp
            && listener.is_some_and(|listener| self.local.is_present(listener));
        phone.dispatcher.filter(|_| !is_shared)
    }

    fn deliver_here(
        &self,
        request: &Message,
        token: &FlowToken,
        bytes: Bytes,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<(), ProxyRefusal> {
        let to = deliver::flow_of(token, &self.local)?;
        self.deliver(request, PhoneDelivery { to, bytes }, now, network)
    }
}

/// Returns the key under which a transaction between two phones is observed at its sender. The receiver has the key itself.
fn sender_key(key: Key) -> Key {
    Key(key.0 ^ 1)
}
