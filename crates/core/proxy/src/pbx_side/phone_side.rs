//! Requests of the upstream or of another phone on their last hop to a phone, and their responses.

use std::net::SocketAddr;

use bytes::Bytes;
use sip::{Edit, FlowToken, Message, Method, Name, Transport};

use super::{Context, PbxSide};
use crate::branch::Key;
use crate::deliver::{self, PhoneDelivery};
use crate::forward;
use crate::hop::{Hops, PhoneFlow};
use crate::incoming::{Caller, Request};
use crate::local_addresses::{Flow, LocalAddresses};
use crate::network::{DropReason, ProxyEvent, Unsent};
use crate::observer::is_of_call;
use crate::refusal::ProxyRefusal;
use crate::upstream::branch::{self, RelayBranch, Towards};

impl PbxSide {
    /// Handles the envelope of another dispatcher; see [`crate::hop`].
    pub(crate) fn handle_hop(&mut self, envelope: &Message, cx: &mut Context) {
        let opened = self
            .relay
            .hops
            .open(envelope)
            .and_then(|(token, bytes)| Some((token, cx.presence.parse(bytes)?)));
        let Some((token, message)) = opened else {
            return cx.network.note(ProxyEvent::Dropped(DropReason::NotOurs));
        };
        let flow = cx.presence.local.observed_flow(&token);
        if Hops::has_ready_response(envelope) {
            return match cx.presence.local.listener(token.listener) {
                Some(_) => cx.network.respond(&flow, message.bytes().clone()),
                None => cx.network.note(ProxyEvent::Dropped(DropReason::FlowGone)),
            };
        }
        if !message.is_request() {
            if cx
                .presence
                .local
                .listener(token.listener)
                .is_some_and(|listener| !cx.presence.local.is_present(listener))
            {
                cx.presence.stand_in = self.relay.hops.sender(envelope);
            }
            return self.relayed_response(&message, &flow, cx);
        }
        // The sender has a connection that the proxy has opened, but may be about to close it. So the request goes back only if it has no
        // lasting way from here: a proxy that knows only a balancer may refuse a new connection, and a drain ends it while the call rings.
        if Hops::is_returnable(envelope)
            && cx.presence.has_lost_proxy(&flow, cx.network)
            && (cx.presence.readiness.is_draining()
                || cx.presence.own_connection_to_proxy(&token, message.bytes(), cx.network).is_none())
            && let Some(sender) = self.relay.hops.sender(envelope)
        {
            let returned = self.relay.hops.wrap(&without_connection(&token), message.bytes());
            if cx.network.send_to_dispatcher(sender, returned).is_ok() {
                return;
            }
        }
        if self.deliver_here(&message, &token, message.bytes().clone(), cx).is_err() {
            self.fail_delivery(&message, &flow, cx);
        }
    }

    /// Answers a request that this proxy has written for a phone, as if the phone had, so that the response finds its way.
    pub(super) fn fail_delivery(&mut self, request: &Message, phone: &Flow, cx: &mut Context) {
        let is_relayed = request.branch().and_then(RelayBranch::direction).is_some();
        if !(is_relayed && request.method() == Method::Options)
            && let Some(response) =
                ProxyRefusal::FlowFailed.response(request).and_then(|bytes| cx.presence.parse(bytes))
        {
            if response.fault().is_some() {
                cx.network.note(ProxyEvent::Dropped(DropReason::Malformed));
            } else if !self.takes_response(&response, phone, cx) {
                cx.presence.return_to_manager(&response, phone, cx.network);
            }
        }
    }

    /// Forwards a request of a call whose phone is known: from its INVITE, or from its Route. Returns whether it was one.
    pub(super) fn continues_call(&mut self, request: &Message, from: &Flow, cx: &mut Context) -> bool {
        if matches!(request.method(), Method::Invite | Method::Cancel | Method::Ack) {
            let key = branch::key(request, from);
            if let Some(located) = self.locator.call(key, cx.now).cloned() {
                self.send_to_located(key, request, from, &located, cx);
                return true;
            }
        }
        let Some(phone) = self.relay.other_phone(request) else { return false };
        let (key, message) = (branch::key(request, from), request.clone());
        self.moved_dialogs.record_request(key, request, from, &self.relay, &cx.presence.local);
        let request = Request {
            key,
            message,
            from: *from,
            caller: Caller::Phone,
            user: None,
            phone: Some(phone),
            history: Default::default(),
        };
        self.send_to_phone(&request, cx);
        true
    }

    /// Sends a request to its phone, or refuses it.
    pub(super) fn send_to_phone(&mut self, request: &Request, cx: &mut Context) {
        if let Err(refusal) = self.try_phone(request, cx) {
            self.refuse_for_phone(&request.message, &request.from, refusal, cx);
        }
    }

    pub(super) fn try_phone(&mut self, request: &Request, cx: &mut Context) -> Result<(), ProxyRefusal> {
        let now = cx.now;
        self.note_message_for_phone(request);
        let Request { key, message, from, caller, .. } = request;
        let recorded = request.phone.ok_or(ProxyRefusal::NoPhone)?;
        let phone = &self.moved_dialogs.present_flow(message, recorded);
        let upstream = match caller {
            Caller::Upstream(upstream) => Some(self.upstreams.parameter(*upstream)),
            Caller::Phone => None,
        };
        let bytes = self.relay.to_phone(
            request,
            phone,
            upstream.as_deref(),
            &cx.presence.local,
            &cx.presence.forwarder,
        )?;
        self.tryings.prepare(*key, message, from, &cx.presence.settings.limits.inner_message);
        let sent = match self.other_dispatcher(phone, &cx.presence.local) {
            Some(to) => self.deliver_through(to, message, &phone.token, bytes, cx),
            None => self.deliver_here(message, &phone.token, bytes, cx),
        };
        // If the phone is gone, so is its call.
        if sent.is_ok() || matches!(message.method(), Method::Bye | Method::Cancel) {
            let to = cx.presence.local.observed_flow(&phone.token);
            self.observe(cx, |observer| {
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
        cx: &mut Context,
    ) {
        match (request.method(), refusal) {
            (Method::Options, ProxyRefusal::FlowFailed | ProxyRefusal::NoPhone | ProxyRefusal::SentBack) => {
                cx.network.note(ProxyEvent::Dropped(DropReason::FlowGone))
            }
            _ => cx.refuse(request, from, refusal),
        }
    }

    /// Returns the response of a phone to the upstream or to the other phone.
    pub(super) fn response_of_phone(
        &mut self,
        response: &Message,
        branch: &RelayBranch,
        from: &Flow,
        cx: &mut Context,
    ) {
        let now = cx.now;
        if response.method() == Method::Options {
            self.observe_phones(cx, |phones| phones.answered_probe(branch.key, from, now));
        }
        self.note_response_of_phone(branch.key, response);
        let is_direct = branch.towards == Towards::OtherPhone;
        if is_direct {
            self.moved_dialogs.record_response(branch.key, response);
        }
        if !self.answers_instead(branch.key, response, cx) {
            let status = (is_direct && matches!(response.status(), Some(430 | 503))).then_some(480);
            // A proxy would take the Retry-After of one phone for that of this dispatcher, and stop the calls of all phones.
            let is_503_for_proxy = status.or(response.status()) == Some(503)
                && cx.presence.forwarder.is_trusted(branch.back.remote.ip());
            let edited = if is_503_for_proxy {
                Edit::new(response).pop_via().strip(Name::RetryAfter).finish()
            } else {
                forward::without_via_as(response, status)
            };
            cx.respond(&branch.back, edited);
            if is_direct {
                self.observe_sender(branch.key, response, &branch.back, cx);
            }
        }
        if is_of_call(response) {
            self.observe(cx, |observer| observer.response(branch.key, response, from, true, now));
        }
    }

    /// Observes a response at the phone that has sent its request to another phone.
    pub(super) fn observe_sender(&mut self, key: Key, response: &Message, phone: &Flow, cx: &mut Context) {
        let now = cx.now;
        if is_of_call(response) {
            self.observe(cx, |observer| observer.response(sender_key(key), response, phone, false, now));
        }
    }

    /// Returns the dispatcher that must send to a phone, unless this one can: all that have the listener's address can send a datagram.
    fn other_dispatcher(&self, phone: &PhoneFlow, local: &LocalAddresses) -> Option<SocketAddr> {
        let listener = local.listener(phone.token.listener);
        let is_shared = phone.token.transport == Transport::Udp
            && listener.is_some_and(|listener| local.is_present(listener));
        phone.dispatcher.filter(|_| !is_shared)
    }

    /// Sends a request through the dispatcher of the phone's flow. If that flow was the connection of a trusted proxy and has ended, alone
    /// or with its dispatcher, the request goes from here.
    fn deliver_through(
        &mut self,
        dispatcher: SocketAddr,
        request: &Message,
        token: &FlowToken,
        bytes: Bytes,
        cx: &mut Context,
    ) -> Result<(), ProxyRefusal> {
        let here = without_connection(token);
        let envelope = match cx.presence.own_connection_to_proxy(&here, &bytes, cx.network) {
            Some(_) => self.relay.hops.wrap_returnable(token, &bytes),
            None => self.relay.hops.wrap(token, &bytes),
        };
        match cx.network.send_to_dispatcher(dispatcher, envelope) {
            Ok(()) => Ok(()),
            Err(Unsent::Gone) if token.transport.reliable() => self.deliver_here(request, &here, bytes, cx),
            Err(_) => Err(ProxyRefusal::FlowFailed),
        }
    }

    fn deliver_here(
        &mut self,
        request: &Message,
        token: &FlowToken,
        bytes: Bytes,
        cx: &mut Context,
    ) -> Result<(), ProxyRefusal> {
        let to = deliver::flow_of(token, &cx.presence.local)?;
        let replacement = cx.presence.deliver(request, PhoneDelivery { to, bytes }, cx.now, cx.network)?;
        if let Some(replacement) = replacement {
            self.observe(cx, |observer| observer.move_call(request.call_id(), to.remote, &replacement));
        }
        Ok(())
    }
}

/// Returns a token for use at another dispatcher, where the number of its connection may belong to another phone.
fn without_connection(token: &FlowToken) -> FlowToken {
    FlowToken { connection: 0, ..*token }
}

/// Returns the key under which a transaction between two phones is observed at its sender. The receiver has the key itself.
fn sender_key(key: Key) -> Key {
    Key(key.0 ^ 1)
}
