//! Asks managers about the calls to phones; see [`crate::incoming`].

use placement::PresentityKey;
use sip::control::{Answer, CallDecision, DiversionReason};
use sip::{Message, Method};

use super::{Context, PbxSide};
use crate::branch::{self as inner, Key};
use crate::incoming::diversion::{self, CallHistory};
use crate::incoming::{Caller, Request, Step};
use crate::network::{Queue, full};
use crate::upstream::acknowledge::cancellation;

/// Takes the place of a caller whom the upstream may not name (RFC 3323 section 4.1.1.3).
const ANONYMOUS: &str = "sip:anonymous@anonymous.invalid";

impl PbxSide {
    /// Sends a request to a phone if its user's rules allow it.
    pub(super) fn receive_for_phone(&mut self, mut request: Request, cx: &mut Context) {
        let now = cx.now;
        request.user = request.user.map(|user| cx.presence.local.canonical(user));
        if let (Method::Invite, Some(user)) = (request.message.method(), &request.user) {
            // A phone could keep its call from being forwarded.
            let mut history = if request.caller == Caller::Phone {
                CallHistory::default()
            } else {
                CallHistory::of(&request.message, user)
            };
            self.recent_forwards.complete(request.caller_uri(), &mut history, now);
            history.visited.extend(self.repeated_forwards.looping_target(
                request.parties(),
                request.key,
                now,
            ));
            request.history = history;
        }
        match &mut self.incoming {
            Some(incoming) => {
                let steps = incoming.receive(request, now);
                self.perform(steps, cx);
            }
            None => self.send_to_phone(&request, cx),
        }
    }

    /// Returns whether the upstream gets another response than that of the phone.
    pub(super) fn answers_instead(&mut self, key: Key, response: &Message, cx: &mut Context) -> bool {
        let incoming = self.incoming.as_mut();
        let Some(step) = incoming.and_then(|incoming| incoming.respond(key, response, cx.now)) else {
            return false;
        };
        self.perform(vec![step], cx);
        true
    }

    /// Handles the decision of a manager about a call.
    pub(super) fn call_decided(&mut self, key: Key, decision: CallDecision, cx: &mut Context) {
        if let Some(incoming) = &mut self.incoming {
            let step = incoming.decided(key, decision, cx.now);
            self.perform(vec![step], cx);
        }
    }

    pub(super) fn incoming_timeout(&mut self, cx: &mut Context) {
        let Some(incoming) = &mut self.incoming else { return };
        let (steps, refused) = (incoming.handle_timeout(cx.now), incoming.take_refused());
        full(cx.network, Queue::Observed, refused);
        self.perform(steps, cx);
    }

    fn perform(&mut self, steps: Vec<Step>, cx: &mut Context) {
        for step in steps {
            match step {
                Step::Ask(request) => {
                    if !self.ask_about(&request, cx) {
                        self.call_decided(request.key, CallDecision::RING, cx);
                    }
                }
                Step::Deliver(request) => {
                    // No manager has answered in time.
                    if cx.presence.pending.holds(request.key) {
                        cx.presence.pending.answered(request.key, cx.now);
                    }
                    let Err(refusal) = self.try_phone(&request, cx) else { continue };
                    let incoming =
                        self.incoming.as_mut().filter(|_| request.message.method() == Method::Invite);
                    match incoming.and_then(|incoming| incoming.undeliverable(request.key, cx.now)) {
                        Some(elsewhere) => self.perform(vec![elsewhere], cx),
                        None => self.refuse_for_phone(&request.message, &request.from, refusal, cx),
                    }
                }
                // The upstream did not send this request, so no response goes to the upstream.
                Step::Cancel(request) => {
                    if let Some(message) =
                        cancellation(&request.message).and_then(|cancel| cx.presence.parse(cancel))
                    {
                        let _ = self.try_phone(&Request { message, ..request }, cx);
                    }
                }
                Step::Answer(request, answer) => self.answer_call(&request, &answer, cx),
                Step::Wait => {}
            }
        }
    }

    fn answer_call(&mut self, request: &Request, answer: &Answer, cx: &mut Context) {
        let write = |message: &Message| match (answer, &request.user) {
            (Answer::Elsewhere { target, reason }, Some(user)) => {
                diversion::redirection(message, &inner::to_tag(message), user, target, *reason)
            }
            _ => answer.response(message, &inner::to_tag(message)),
        };
        cx.presence
            .reply(&request.message, &request.from, answer.status(), cx.network, |noted| Some(write(noted)));
        if let (Answer::Elsewhere { target, reason }, Some(user)) = (answer, &request.user) {
            // Over minutes, anonymous calls are more likely those of several callers than one call in a loop.
            let may_be_others = *reason == DiversionReason::NoAnswer
                && request.caller_uri().to_ascii_lowercase().contains(":anonymous@");
            // All calls of a phone pass one dispatcher, which so knows the whole chain.
            if request.caller != Caller::Phone && !may_be_others {
                self.repeated_forwards.record(request.parties(), request.key, target, *reason, cx.now);
            }
            self.recent_forwards.record(request.caller_uri(), &request.history, user, cx.now);
        }
        if request.caller == Caller::Phone
            && let Some(response) = cx.presence.parse(write(&request.message))
        {
            self.observe_sender(request.key, &response, &request.from, cx);
        }
    }

    /// Returns whether a manager was asked.
    fn ask_about(&mut self, request: &Request, cx: &mut Context) -> bool {
        let Some(user) = &request.user else { return false };
        let is_of_another = |caller: PresentityKey| {
            request.caller != Caller::Phone
                && cx.presence.local.serves(caller.domain())
                && !self.speaks_for(&request.from, caller.domain(), &cx.presence.local)
        };
        let caller = if PresentityKey::of(request.caller_uri()).is_some_and(is_of_another) {
            ANONYMOUS
        } else {
            request.caller_uri()
        };
        let (origin, message) = (cx.presence.origin(request.key), &request.message);
        let question = origin.call_question(
            caller,
            &user.uri(),
            message.call_id(),
            message.method(),
            &request.history.visited,
        );
        self.send_own_request(request.key, question, cx)
    }
}
