//! Asks managers about the calls of the upstream to phones; see [`crate::incoming`].

use placement::PresentityKey;
use sip::control::CallDecision;
use sip::{Instant, Message, Method};

use super::{Proxy, full};
use crate::branch::{self as inner, Key};
use crate::deliver;
use crate::incoming::{Request, Step};
use crate::network::{Network, Queue};
use crate::upstream::acknowledge::cancellation;
use crate::upstream::{branch, relay};

impl Proxy {
    /// Sends a request of the upstream to a phone if its user's rules allow it.
    pub(super) fn receive_for_phone(&mut self, request: Request, now: Instant, network: &mut dyn Network) {
        match &mut self.incoming {
            Some(incoming) => {
                let steps = incoming.receive(request.key(), request, now);
                self.perform(steps, now, network);
            }
            None => self.send_to_phone(&request, now, network),
        }
    }

    /// Returns whether the upstream gets another response than that of the phone.
    pub(super) fn answers_instead(
        &mut self,
        key: Key,
        response: &Message,
        now: Instant,
        network: &mut dyn Network,
    ) -> bool {
        let incoming = self.incoming.as_mut();
        let Some(step) = incoming.and_then(|incoming| incoming.respond(key, response, now)) else {
            return false;
        };
        self.perform(vec![step], now, network);
        true
    }

    /// Handles the decision of a manager about a call.
    pub(super) fn call_decided(
        &mut self,
        key: Key,
        decision: CallDecision,
        now: Instant,
        network: &mut dyn Network,
    ) {
        if let Some(incoming) = &mut self.incoming {
            let step = incoming.decided(key, decision, now);
            self.perform(vec![step], now, network);
        }
    }

    pub(super) fn incoming_timeout(&mut self, now: Instant, network: &mut dyn Network) {
        let Some(incoming) = &mut self.incoming else { return };
        let (steps, refused) = (incoming.handle_timeout(now), incoming.take_refused());
        full(network, Queue::Observed, refused);
        self.perform(steps, now, network);
    }

    fn perform(&mut self, steps: Vec<Step>, now: Instant, network: &mut dyn Network) {
        for step in steps {
            match step {
                Step::Ask(request) => {
                    if !self.ask_about(&request, now, network) {
                        self.call_decided(request.key(), CallDecision::RING, now, network);
                    }
                }
                Step::Deliver(request) => {
                    // No manager has answered in time.
                    if self.pending.holds(request.key()) {
                        self.pending.answered(request.key(), now);
                    }
                    let Err(refusal) = self.try_phone(&request, now, network) else { continue };
                    let incoming =
                        self.incoming.as_mut().filter(|_| request.message.method() == Method::Invite);
                    match incoming.and_then(|incoming| incoming.undeliverable(request.key(), now)) {
                        Some(elsewhere) => self.perform(vec![elsewhere], now, network),
                        None => self.refuse(&request.message, &request.from, refusal, network),
                    }
                }
                // The upstream did not send this request, so no response goes to the upstream.
                Step::Cancel(request) => {
                    if let Some(message) =
                        cancellation(&request.message).and_then(|cancel| self.parse(cancel))
                    {
                        let _ = self.try_phone(&Request { message, ..request }, now, network);
                    }
                }
                Step::Answer(request, answer) => {
                    self.reply(&request.message, &request.from, answer.status(), network, |noted| {
                        Some(answer.response(noted, &inner::to_tag(noted)))
                    });
                }
                Step::Wait => {}
            }
        }
    }

    /// Returns whether a manager was asked.
    fn ask_about(&mut self, request: &Request, now: Instant, network: &mut dyn Network) -> bool {
        let Some(user) = self.called_user(request) else { return false };
        let (origin, message) = (self.origin(request.key()), &request.message);
        let question =
            origin.call_question(request.caller(), &user.uri(), message.call_id(), message.method());
        self.send_own_request(request.key(), question, now, network)
    }

    fn called_user(&self, request: &Request) -> Option<PresentityKey> {
        let phone = deliver::flow_of(&request.phone, &self.local).ok()?;
        match &self.observer {
            Some(observer) => observer.called_user(&request.message, &phone),
            None => relay::user_of(&request.message),
        }
    }
}

impl Request {
    /// The same for retransmissions, and for the CANCEL and ACK of an INVITE.
    fn key(&self) -> Key {
        branch::key(&self.message, &self.from)
    }
}
