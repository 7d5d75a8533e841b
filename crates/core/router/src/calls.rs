//! The calls that have no answer yet. Each call leaves this table once, so its caller gets exactly one answer.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::{GroupId, timeouts};
use presence_agent::exchange::{CallFailure, CallNumber, CallResult};
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;

use crate::messages::StreamId;

/// Longer than a new group keeps its requests.
const ANSWER_TIMEOUT: Duration = timeouts::above(Duration::from_secs(40), TRANSACTION_LIFETIME);

#[derive(Debug, Default)]
pub(crate) struct OpenCalls {
    /// By the number that the callee gets.
    open: BTreeMap<CallNumber, OpenCall>,
    last: CallNumber,
    answered: VecDeque<(Caller, CallResult)>,
}

#[derive(Debug)]
struct OpenCall {
    caller: Caller,
    /// `None` while the call waits for a stream.
    callee: Option<Callee>,
    deadline: Instant,
}

/// Each with the caller's own number for the call.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Caller {
    Shell(CallNumber),
    Agent(GroupId, CallNumber),
    Stream(StreamId, CallNumber),
    /// The router itself, which lets an agent catch up before it accepts this stream.
    Acceptance(StreamId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Callee {
    Agent(GroupId),
    Stream(StreamId),
}

impl OpenCalls {
    pub fn len(&self) -> usize {
        self.open.len()
    }

    pub fn open(&mut self, caller: Caller, now: Instant) -> CallNumber {
        self.last.0 += 1;
        self.open.insert(self.last, OpenCall { caller, callee: None, deadline: now + ANSWER_TIMEOUT });
        self.last
    }

    pub fn is_open(&self, number: CallNumber) -> bool {
        self.open.contains_key(&number)
    }

    pub fn set_callee(&mut self, number: CallNumber, callee: Callee) {
        if let Some(call) = self.open.get_mut(&number) {
            call.callee = Some(callee);
        }
    }

    /// Returns false unless this callee has this call.
    pub fn answer(&mut self, number: CallNumber, callee: Callee, result: CallResult) -> bool {
        let is_awaited = self.open.get(&number).is_some_and(|call| call.callee == Some(callee));
        if is_awaited {
            self.end(number, result);
        }
        is_awaited
    }

    pub fn fail(&mut self, number: CallNumber, failure: CallFailure) {
        self.end(number, Err(failure));
    }

    /// Fails the calls of a callee that has ended.
    pub fn lose(&mut self, callee: Callee) {
        self.lose_where(|call| call.callee == Some(callee));
    }

    /// Returns whether any call has timed out.
    pub fn expire(&mut self, now: Instant) -> bool {
        let before = self.open.len();
        self.lose_where(|call| call.deadline <= now);
        self.open.len() < before
    }

    /// Forgets the calls of an agent that has ended, because the next agent of its group uses the same numbers.
    pub fn forget_agent(&mut self, group: GroupId) {
        self.open.retain(|_, call| !matches!(call.caller, Caller::Agent(caller, _) if caller == group));
    }

    pub fn poll_answer(&mut self) -> Option<(Caller, CallResult)> {
        self.answered.pop_front()
    }

    fn end(&mut self, number: CallNumber, result: CallResult) {
        if let Some(call) = self.open.remove(&number) {
            self.answered.push_back((call.caller, result));
        }
    }

    fn lose_where(&mut self, is_lost: impl Fn(&OpenCall) -> bool) {
        for (_, call) in self.open.extract_if(.., |_, call| is_lost(call)) {
            self.answered.push_back((call.caller, Err(CallFailure::Lost)));
        }
    }
}
