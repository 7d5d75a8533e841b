//! Calls and messages to phones, which first go by the rules of the called user.
//!
//! A manager returns a [`CallDecision`]. The upstream gets its 302 or 480, because the upstream routes and bills. A call whose phone is
//! busy or does not answer gets the 302 later. Without an upstream the calling phone takes its place.
//!
//! A call is never lost because of this: without an answer within [`DECISION_TIMEOUT`], and without room here, it rings.
//!
//! Pure. The proxy performs each [`Step`], and calls [`Incoming::handle_timeout`] at the time that [`Incoming::poll_timeout`] returns.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diversion::CallHistory;
use placement::PresentityKey;
use sip::control::{Answer, CallDecision, DiversionReason};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::transaction::{RETRANSMISSIONS, T1, T2};
use sip::{Instant, Message, Method, Name, NameAddr};

use crate::branch::Key;
use crate::hop::PhoneFlow;
use crate::local_addresses::Flow;

pub mod diversion;

/// How long a call waits for the decision of a manager.
const DECISION_TIMEOUT: Duration = Duration::from_millis(100);
/// How long a phone may ring, and how long repeats of an answered request arrive (Timer B).
const LONGEST: Duration = Duration::from_secs(600);
const REPEATS: Duration = TRANSACTION_LIFETIME;

pub struct Incoming {
    max_entries: usize,
    entries: BTreeMap<Key, Entry>,
    timers: BTreeSet<(Instant, Key)>,
    refused: u64,
}

/// A request for a phone.
#[derive(Clone, Debug)]
pub struct Request {
    /// The same for retransmissions, and for the CANCEL and ACK of an INVITE.
    pub key: Key,
    pub message: Message,
    pub from: Flow,
    pub caller: Caller,
    /// The user whom it is for, if known.
    pub user: Option<PresentityKey>,
    /// `None` if the user has no phone.
    pub phone: Option<PhoneFlow>,
    pub history: CallHistory,
}

/// Who sent a request for a phone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// The upstream with this position, or a trusted peer in its place.
    Upstream(usize),
    /// Another phone, in a call without an upstream.
    Phone,
}

struct Entry {
    request: Request,
    phase: Phase,
    due: Instant,
}

#[derive(Clone, Debug, PartialEq)]
enum Phase {
    /// A manager has been asked.
    Asked,
    /// The phone has it.
    Delivered { if_busy: Option<String>, if_unanswered: Option<String> },
    /// The call was not answered in time, so the phone gets a CANCEL, again after this pause. A phone without a response counts as gone.
    Stopped { target: String, pause: Duration },
    /// The phone has refused the call, and the upstream gets this answer, again after this pause until it acknowledges it.
    Diverted { answer: Answer, pause: Duration },
    /// The phone never had it.
    Answered(Answer),
}

/// What the proxy must do.
#[derive(Debug)]
pub enum Step {
    /// Ask a manager, and report its response with [`Incoming::decided`].
    Ask(Request),
    /// Send the request to the phone.
    Deliver(Request),
    /// Send a CANCEL for the request to the phone.
    Cancel(Request),
    Answer(Request, Answer),
    /// Do nothing.
    Wait,
}

impl Incoming {
    pub fn new(max_entries: usize) -> Incoming {
        Incoming { max_entries, entries: BTreeMap::new(), timers: BTreeSet::new(), refused: 0 }
    }

    /// Handles a request for a phone.
    pub fn receive(&mut self, request: Request, now: Instant) -> Vec<Step> {
        let (key, method) = (request.key, request.message.method());
        let is_new = request.message.to().is_ok_and(|to| to.tag().is_none()) && !request.is_exempt();
        let Some(entry) = self.entries.get(&key) else {
            return match method {
                Method::Invite | Method::Message if is_new && self.entries.len() < self.max_entries => {
                    let due = now + DECISION_TIMEOUT;
                    self.timers.insert((due, key));
                    self.entries.insert(key, Entry { request: request.clone(), phase: Phase::Asked, due });
                    vec![Step::Ask(request)]
                }
                Method::Invite | Method::Message if is_new => {
                    self.refused += 1;
                    vec![Step::Deliver(request)]
                }
                _ => vec![Step::Deliver(request)],
            };
        };
        match (&entry.phase, method) {
            (Phase::Asked, Method::Cancel) => {
                let first = entry.request.clone();
                self.deliver(key, None, None, now);
                vec![Step::Deliver(first), Step::Deliver(request)]
            }
            (Phase::Asked, _) | (Phase::Answered(_), Method::Ack) => vec![Step::Wait],
            // The phone needs the ACK too.
            (Phase::Diverted { answer, .. }, Method::Ack) => {
                let phase = Phase::Diverted { answer: answer.clone(), pause: T2 };
                self.set(key, phase, now + REPEATS);
                vec![Step::Deliver(request)]
            }
            (Phase::Answered(answer) | Phase::Diverted { answer, .. }, Method::Invite | Method::Message) => {
                vec![Step::Answer(entry.request.clone(), answer.clone())]
            }
            (Phase::Delivered { .. } | Phase::Stopped { .. }, Method::Cancel) => {
                // The caller has hung up, so the call goes nowhere else.
                self.set(key, Phase::Delivered { if_busy: None, if_unanswered: None }, now + REPEATS);
                vec![Step::Deliver(request)]
            }
            _ => vec![Step::Deliver(request)],
        }
    }

    /// Handles the decision of a manager. Only a call is forwarded, and only a message is forbidden.
    pub fn decided(&mut self, key: Key, decision: CallDecision, now: Instant) -> Step {
        let Some(entry) = self.entries.get(&key).filter(|entry| entry.phase == Phase::Asked) else {
            return Step::Wait;
        };
        let request = entry.request.clone();
        let is_call = request.message.method() == Method::Invite;
        match (decision, is_call) {
            (CallDecision::Ring { .. } | CallDecision::Answer(Answer::Elsewhere { .. }), _)
                if !is_call || request.history.is_exhausted =>
            {
                self.deliver(key, None, None, now)
            }
            (CallDecision::Ring { if_busy, if_unanswered }, _) => {
                self.deliver(key, if_busy, if_unanswered, now)
            }
            (CallDecision::Answer(Answer::Forbidden), true) => self.deliver(key, None, None, now),
            (CallDecision::Answer(answer), _) => {
                self.set(key, Phase::Answered(answer.clone()), now + REPEATS);
                return Step::Answer(request, answer);
            }
        }
        Step::Deliver(request)
    }

    /// Handles a response of the phone. Returns what the upstream gets: the response, unless there is another answer.
    pub fn respond(&mut self, key: Key, response: &Message, now: Instant) -> Option<Step> {
        let entry = self.entries.get(&key)?;
        let status = response.status().unwrap_or_default();
        let is_of_cancel = response.method() == Method::Cancel;
        let answer = match &entry.phase {
            // The upstream has sent no CANCEL.
            Phase::Stopped { .. } | Phase::Diverted { .. } if is_of_cancel => return Some(Step::Wait),
            _ if status < 200 || is_of_cancel => return None,
            Phase::Stopped { target, .. } if status >= 300 => {
                Some(elsewhere(target, DiversionReason::NoAnswer))
            }
            Phase::Diverted { answer, .. } if status >= 300 => Some(answer.clone()),
            Phase::Delivered { if_busy: Some(target), .. } if matches!(status, 486 | 600) => {
                Some(elsewhere(target, DiversionReason::Busy))
            }
            // The phone is gone.
            Phase::Delivered { if_unanswered: Some(target), .. } if status == 430 => {
                Some(elsewhere(target, DiversionReason::Unavailable))
            }
            _ => None,
        };
        let request = entry.request.clone();
        match answer {
            Some(answer) => Some(self.divert(request, answer, T1, now)),
            None => {
                self.set(key, Phase::Delivered { if_busy: None, if_unanswered: None }, now + REPEATS);
                None
            }
        }
    }

    /// Handles a call that cannot be sent to the phone. Returns the answer if it goes elsewhere.
    pub fn undeliverable(&mut self, key: Key, now: Instant) -> Option<Step> {
        let entry = self.entries.get(&key)?;
        let Phase::Delivered { if_unanswered, .. } = &entry.phase else { return None };
        let (request, target) = (entry.request.clone(), if_unanswered.clone());
        let Some(target) = target else {
            self.set(key, Phase::Delivered { if_busy: None, if_unanswered: None }, now + REPEATS);
            return None;
        };
        Some(self.divert(request, elsewhere(&target, DiversionReason::Unavailable), T1, now))
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub fn handle_timeout(&mut self, now: Instant) -> Vec<Step> {
        let mut steps = Vec::new();
        while let Some((at, key)) = self.timers.first().copied().filter(|(at, _)| *at <= now) {
            let Some(entry) = self.entries.get(&key) else {
                self.timers.remove(&(at, key));
                continue;
            };
            let request = entry.request.clone();
            match entry.phase.clone() {
                Phase::Asked => {
                    self.deliver(key, None, None, now);
                    steps.push(Step::Deliver(request));
                }
                Phase::Delivered { if_unanswered: Some(target), .. } => {
                    self.set(key, Phase::Stopped { target, pause: T1 }, now + T1);
                    steps.push(Step::Cancel(request));
                }
                Phase::Stopped { target, pause } if pause < T2 => {
                    let pause = RETRANSMISSIONS.after(pause);
                    self.set(key, Phase::Stopped { target, pause }, now + pause);
                    steps.push(Step::Cancel(request));
                }
                Phase::Stopped { target, .. } => {
                    steps.push(self.divert(request, elsewhere(&target, DiversionReason::NoAnswer), T1, now));
                }
                Phase::Diverted { answer, pause } if pause < T2 => {
                    steps.push(self.divert(request, answer, RETRANSMISSIONS.after(pause), now));
                }
                _ => {
                    self.timers.remove(&(at, key));
                    self.entries.remove(&key);
                }
            }
        }
        steps
    }

    /// Returns how many requests were delivered without a question for lack of room since the last call.
    pub fn take_refused(&mut self) -> u64 {
        std::mem::take(&mut self.refused)
    }

    fn divert(&mut self, request: Request, answer: Answer, pause: Duration, now: Instant) -> Step {
        // The last one waits for repeats of the phone.
        let due = if pause < T2 { now + pause } else { now + REPEATS };
        self.set(request.key, Phase::Diverted { answer: answer.clone(), pause }, due);
        Step::Answer(request, answer)
    }

    fn deliver(
        &mut self,
        key: Key,
        if_busy: Option<String>,
        if_unanswered: Option<(String, u64)>,
        now: Instant,
    ) {
        let (if_unanswered, seconds) = if_unanswered.unzip();
        let is_call =
            self.entries.get(&key).is_some_and(|entry| entry.request.message.method() == Method::Invite);
        let longest = if is_call { LONGEST } else { REPEATS };
        let wait = seconds.map_or(longest, Duration::from_secs).min(longest);
        self.set(key, Phase::Delivered { if_busy, if_unanswered }, now + wait);
    }

    fn set(&mut self, key: Key, phase: Phase, due: Instant) {
        if let Some(entry) = self.entries.get_mut(&key) {
            self.timers.remove(&(entry.due, key));
            self.timers.insert((due, key));
            (entry.phase, entry.due) = (phase, due);
        }
    }
}

impl Request {
    /// Returns the URI of the caller as the upstream asserts it, else From.
    pub fn caller_uri(&self) -> &str {
        let asserted = self.message.values(Name::PAssertedIdentity).find_map(NameAddr::parse);
        let caller = asserted.filter(|_| self.caller != Caller::Phone).or_else(|| self.message.from().ok());
        caller.map_or("", |caller| caller.uri)
    }

    /// Returns a hash of the caller, the called user and the Contact of the phone. A call to a user with several phones is one request for each.
    pub fn parties(&self) -> u64 {
        let user = self.user.as_ref().map_or("", PresentityKey::as_str);
        placement::hash([self.caller_uri(), user, self.message.request_uri()].join("\n").as_bytes())
    }

    /// Returns whether no rule applies to a call: it replaces a call of the phone (RFC 3891 section 3), or the upstream says that an
    /// emergency service calls back (RFC 7090 section 4), or that the user has asked for the call.
    fn is_exempt(&self) -> bool {
        let is_callback = self
            .message
            .extension("Priority")
            .is_some_and(|priority| priority.eq_ignore_ascii_case(b"psap-callback"));
        let replaces =
            self.message.method() == Method::Invite && self.message.extension("Replaces").is_some();
        let is_own = self.message.extension(sip::control::OWN_CALL).is_some();
        replaces || (is_callback || is_own) && self.caller != Caller::Phone
    }
}

fn elsewhere(target: &str, reason: DiversionReason) -> Answer {
    Answer::Elsewhere { target: target.to_owned(), reason }
}

#[cfg(test)]
mod tests;
