//! Sends requests to the managers, and performs what [`PendingRequests`] decides: the next manager, a 503, or the end of the retries.

use bytes::Bytes;
use sip::control::RequestOrigin;
use sip::{Edit, Instant, Message, Method, Name};
use smallvec::SmallVec;

use super::{PresenceSide, RefusedOwnRequest, SenderAuthentication};
use crate::branch::{self, InnerBranch, Key};
use crate::failures::served_domain;
use crate::forward::{self, Forwarded};
use crate::local_addresses::Flow;
use crate::managers::{ManagerHealth, ManagerHealths, ManagerId};
use crate::network::{DropReason, Network, ProxyEvent, Queue, full};
use crate::pending_requests::{
    BurstMethod, BurstRequest, PendingRequests, Relayed, RequestAction, RequestPriority,
};
use crate::refusal::{self, ProxyRefusal};
use crate::throttle::{HasCredentials, ThrottledSource};

impl PresenceSide {
    /// Sends the request of a phone to the best manager, and keeps it for retries until a manager answers.
    pub fn admit(
        &mut self,
        request: &Message,
        from: &Flow,
        forwarded: Forwarded,
        sender: &SenderAuthentication,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let Forwarded { key, mut priority, bytes, has_offer } = forwarded;
        let bytes = self.with_proof(&bytes, sender).unwrap_or(bytes);
        network.note(ProxyEvent::Forwarded { key, request });
        // A retransmission of a pending request skips these checks, so a drain still completes that request.
        if !self.pending.holds(key) {
            if self.is_stopping {
                // Send no response. A phone on UDP retransmits, and a load balancer sends that copy to another dispatcher; a connection is
                // closed soon.
                network.note(ProxyEvent::Unanswered { request, cause: "the dispatcher stops" });
                return network.note(ProxyEvent::Dropped(DropReason::Draining));
            }
            if self.pending.was_refused(key, now) {
                // This retransmission may have crossed the 503. The phone then assumes that nothing was stored, so no manager may get the request.
                return self.refuse(request, from, self.unavailable(), network);
            }
            if self.restart.may_be_stored(request, from.transport, now) {
                // A request that counts as answered before never gets the 503, which would deny that it was stored.
                self.pending.answered(key, now);
            }
            network.note(ProxyEvent::Pending(from));
        }
        if self.managers.subscriber(request).is_some() {
            priority = RequestPriority::InLocalDialog;
        } else if priority == RequestPriority::New
            && let Some(method) = BurstMethod::of(request.method())
        {
            let domain = served_domain(request, &self.local);
            priority = RequestPriority::InTurn(BurstRequest {
                domain: domain.map_or(0, |domain| placement::hash(domain.as_bytes())),
                source: ThrottledSource::of(from),
                method,
                credentials: HasCredentials::of(request),
            });
        }
        let order = self.managers.order(request);
        let (admitted, refused) = self.with_pending(now, network, |pending, managers| {
            pending.admit(key, bytes, order, priority, managers, now)
        });
        debug_assert!(refused.is_empty(), "an admission advances only its own request");
        if has_offer {
            // The manager may answer that the request goes to a PBX or a phone, which needs it as the phone wrote it.
            self.pending.keep_original(key, Relayed { request: request.clone(), from: *from });
        }
        if admitted.is_err() {
            full(network, Queue::PendingRequests, 1);
            self.refuse_unadmitted(request, from, self.overloaded(), now, network);
            network.note(ProxyEvent::Completed(from));
        }
    }

    /// Returns whether this is the retransmission of a request that waits for its turn. In a burst most datagrams are.
    pub fn is_queued(&self, request: &Message, from: &Flow) -> bool {
        if self.pending.queued() == 0 {
            return false;
        }
        request
            .checked()
            .is_ok_and(|checked| self.pending.is_queued(InnerBranch::of(request, &checked, from).key))
    }

    /// Handles the 100 of a manager, which says that the request waits for its turn at billing.
    pub fn handle_trying(&mut self, response: &Message, manager: ManagerId, now: Instant) {
        let of_phone = || forward::return_path(response, &self.local).ok().map(|back| back.key);
        if let Some(key) = self.own_request_key(response).or_else(of_phone) {
            self.pending.waits_for_billing(key, manager, now);
        }
    }

    /// Measures the managers by a response. Only a 2xx counts, because a challenge or a 503 has not waited for the log.
    pub fn time_response(&mut self, key: Key, status: u16, from: Option<ManagerId>, now: Instant) {
        if let (200..300, Some(manager)) = (status, from) {
            self.pending.time_response(key, manager, now);
        }
    }

    /// Answers 503 to a request that goes to no manager, unless an earlier copy of it may be stored.
    pub fn refuse_unadmitted(
        &mut self,
        request: &Message,
        from: &Flow,
        refusal: ProxyRefusal,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.failures.record(request, &self.local, now);
        let key = request.checked().ok().map(|checked| InnerBranch::of(request, &checked, from).key);
        if key.is_none_or(|key| self.pending.try_refuse(key, now)) {
            self.refuse(request, from, refusal, network);
        } else {
            network.note(ProxyEvent::Unanswered { request, cause: "an earlier copy may be stored" });
        }
    }

    /// Returns the ACK of a 200 as a manager gets it. Any other ACK belongs to a refused INVITE and ends here.
    pub fn edit_ack(&self, ack: &Message, from: &Flow, network: &mut dyn Network) -> Option<Bytes> {
        if !self.forwarder.is_in_dialog(ack) {
            return None;
        }
        let Ok(forwarded) = self.forwarder.request(ack, from, &self.local) else {
            network.note(ProxyEvent::Dropped(DropReason::Malformed));
            return None;
        };
        Some(forwarded.bytes)
    }

    /// Sends an ACK once. It has no response, so as a pending request it would be retried until the time-out.
    pub fn send_ack(&self, ack: &Message, edited: Bytes, now: Instant, network: &mut dyn Network) {
        let healths = self.healths(now);
        let order = self.managers.order(ack);
        let live = order.iter().find(|manager| healths.of(**manager) == ManagerHealth::Live);
        let is_sent = live.is_some_and(|manager| network.request_manager(*manager, edited).is_ok());
        if !is_sent {
            network.note(ProxyEvent::Dropped(DropReason::UnknownManager));
        }
    }

    /// Answers a CANCEL, and ends its request if that is a call which still waits for a manager (RFC 3261 section 9.2).
    pub fn cancel(&mut self, cancel: &Message, from: &Flow, now: Instant, network: &mut dyn Network) {
        let checked = match cancel.checked() {
            Ok(checked) => checked,
            Err(fault) => return self.refuse(cancel, from, fault.into(), network),
        };
        let Some(key) = branch::cancelled(cancel, &checked, from).find(|key| self.pending.holds(*key)) else {
            return self.refuse(cancel, from, ProxyRefusal::NothingToCancel, network);
        };
        self.reply(cancel, from, 200, network, |noted| Some(refusal::cancelled(noted)));

        let Some(original) = self.pending.take_original(key) else { return };
        if original.request.method() != Method::Invite {
            return self.pending.keep_original(key, *original);
        }
        self.pending.answered(key, now);
        self.refuse(&original.request, &original.from, ProxyRefusal::Cancelled, network);
        network.note(ProxyEvent::Completed(&original.from));
    }

    /// Returns the Via and the number for a request of this proxy.
    pub fn origin(&self, key: Key) -> RequestOrigin {
        let branch = InnerBranch { key, listener: 0, connection: 0 }.text();
        RequestOrigin { via: [self.local.inner_via(), &branch].concat(), number: key.0 as u64 }
    }

    /// Signs a request of this proxy and sends it to the managers. Returns whether it was admitted, and its refusal if that came at once.
    pub fn admit_own_request(
        &mut self,
        key: Key,
        request: Bytes,
        priority: RequestPriority,
        now: Instant,
        network: &mut dyn Network,
    ) -> (bool, Vec<RefusedOwnRequest>) {
        let Some(request) = self.parse(request) else { return (false, Vec::new()) };
        let bytes = self.own_requests.sign(&request);
        let order = self.managers.order(&request);
        let (admitted, refused) = self.with_pending(now, network, |pending, managers| {
            pending.admit(key, bytes, order, priority, managers, now)
        });
        full(network, Queue::PendingRequests, admitted.is_err().into());
        (admitted.is_ok(), refused)
    }

    /// Returns the key if this proxy wrote the request of this message. Only such a request has a single Via; that of a phone has two or more.
    pub fn own_request_key(&self, message: &Message) -> Option<Key> {
        let mut vias = message.values(Name::Via);
        let first = vias.next()?;
        if vias.next().is_some() {
            return None;
        }
        Some(InnerBranch::parse(self.local.inner_branch(first)?)?.key)
    }

    pub fn healths(&self, now: Instant) -> ManagerHealths {
        self.managers.healths(self.settings.timings.live, now)
    }

    /// Changes the pending requests and performs their outputs. Returns the result of `change`, and the requests of this proxy that every
    /// manager has refused.
    pub fn with_pending<T>(
        &mut self,
        now: Instant,
        network: &mut dyn Network,
        change: impl FnOnce(&mut PendingRequests, &ManagerHealths) -> T,
    ) -> (T, Vec<RefusedOwnRequest>) {
        let managers = self.healths(now);
        let result = change(&mut self.pending, &managers);
        self.pending.send_queued(&managers, now);
        let mut refused = SmallVec::<_, 1>::new();
        while let Some(output) = self.pending.poll_output() {
            match output {
                RequestAction::Send { key, manager, request, retry } => {
                    if retry {
                        network.note(ProxyEvent::SentAgain { request: &request, manager });
                    }
                    // Report the failure at once. Otherwise the request would wait for the time-out of a manager that never got it.
                    if network.request_manager(manager, request).is_err() {
                        self.pending.unsent(key, manager, &managers, now);
                    }
                }
                RequestAction::Refuse { request, warning } => refused.push((request, warning)),
                RequestAction::GaveUp { request } => self.give_up(request, network),
            }
        }
        let mut refused_own = Vec::new();
        for (request, warning) in refused {
            let Some(request) = self.parse(request) else { continue };
            match self.own_request_key(&request) {
                Some(key) => refused_own.push(RefusedOwnRequest { key, method: request.method() }),
                None => {
                    self.failures.record(&request, &self.local, now);
                    self.refuse_forwarded(&request, warning.as_deref(), network);
                }
            }
        }
        (result, refused_own)
    }

    /// Counts each request of a phone once when it has waited too long for a manager.
    pub fn count_overdue(&mut self, now: Instant) {
        let Some(arrivals) = self.failures.take_overdue_arrivals(now) else { return };
        for request in self.pending.arrived_within(arrivals) {
            let request = self.parse(request.clone());
            if let Some(request) = request.filter(|request| self.own_request_key(request).is_none()) {
                self.failures.record(&request, &self.local, now);
            }
        }
    }

    /// Returns the request with the proof of its sender; `None` if the managers have to authenticate the sender.
    fn with_proof(&self, request: &Bytes, sender: &SenderAuthentication) -> Option<Bytes> {
        match sender {
            SenderAuthentication::Unverified => None,
            SenderAuthentication::VerifiedByUpstream => {
                let message = self.parse(request.clone())?;
                debug_assert_eq!(
                    message.method(),
                    Method::Message,
                    "a dispatcher vouches only for the sender of a MESSAGE"
                );
                Some(self.own_requests.sign(&message))
            }
            SenderAuthentication::OfPeer(watcher) => {
                let request = self.parse(request.clone())?;
                let edit = Edit::new(&request).strip(Name::PAssertedIdentity);
                Some(edit.insert(Name::PAssertedIdentity, format!("<{}>", watcher.uri())).finish())
            }
        }
    }

    /// Ends a request without a response. A manager may have processed it, so a 503 could be untrue.
    fn give_up(&self, request: Bytes, network: &mut dyn Network) {
        network.note(ProxyEvent::TimedOut);
        let Some(request) = self.parse(request) else { return };
        network.note(ProxyEvent::Unanswered { request: &request, cause: "no manager has answered in time" });
        if let Ok(back) = forward::return_path(&request, &self.local) {
            network.note(ProxyEvent::Completed(&back.to));
        }
    }

    /// Answers 503 to a request that every manager refused. Its top Via is that of this proxy, so the response is returned like that
    /// of a manager.
    fn refuse_forwarded(&self, request: &Message, warning: Option<&str>, network: &mut dyn Network) {
        let back = match forward::return_path(request, &self.local) {
            Ok(back) => back,
            Err(reason) => return network.note(ProxyEvent::Dropped(reason)),
        };
        let refusal = self.unavailable();
        network.note(ProxyEvent::Refused { request, from: &back.to, refusal: &refusal });
        let response = self.refusal_for(&back.to, refusal, request);
        let Some(response) = response.and_then(|bytes| self.parse(bytes)) else { return };
        network.note(ProxyEvent::Answered(refusal.status()));
        network.note(ProxyEvent::Responded { key: back.key, status: refusal.status() });
        let mut edit = Edit::new(&response).pop_via();
        if let Some(warning) = warning {
            edit = edit.append("Warning", warning);
        }
        self.respond(&back.to, edit.finish(), network);
        network.note(ProxyEvent::Completed(&back.to));
    }
}
