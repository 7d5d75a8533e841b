//! Reports the steps of traced requests. The shell adds the time and writes the spans.
//!
//! Sampling is a function of the idempotency key in the command, so every node selects the same requests and no trace
//! context is sent.

use std::collections::VecDeque;

use presence::position::Position;
use presence::repeat::IdempotencyKey;
use proto::v1::command::Kind;
use sip::Sampling;

use super::{AgentOutput, Outbox};

/// A step of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traced {
    pub request: IdempotencyKey,
    pub step: TraceStep,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceStep {
    /// Received, with this method.
    Received(&'static str),
    /// An authorisation is requested, from billing or the cache.
    AuthorisationRequested,
    Authorised,
    /// Its command was proposed.
    Proposed,
    /// Its command was applied at this node. `is_own`: this node proposed it.
    Applied {
        index: u64,
        is_own: bool,
    },
    /// Answered with this SIP status.
    Answered(u16),
    /// A watcher was sent the change, `after` milliseconds after the stamp of its log entry.
    Notified {
        after: u64,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Tracing {
    pub sampling: Sampling,
    /// The latest traced changes.
    changes: VecDeque<TracedChange>,
}

#[derive(Debug)]
struct TracedChange {
    position: Position,
    request: IdempotencyKey,
    notified: usize,
}

/// Changes whose NOTIFYs are reported; the oldest is dropped.
const CHANGES: usize = 64;
/// NOTIFYs reported for one change. A popular presentity has thousands, too many for one trace.
const WATCHERS: usize = 16;

impl Outbox {
    pub(crate) fn trace_step(&mut self, request: IdempotencyKey, step: TraceStep) {
        if self.tracing.sampling.takes(&request.0) {
            self.push(AgentOutput::Traced(Traced { request, step }));
        }
    }

    pub(crate) fn trace_response(&mut self, request: IdempotencyKey, response: &[u8]) {
        // SIP/2.0 200 OK
        let status = response.get(8..11).and_then(|status| std::str::from_utf8(status).ok());
        self.trace_step(
            request,
            TraceStep::Answered(status.and_then(|status| status.parse().ok()).unwrap_or_default()),
        );
    }

    /// Reports a NOTIFY with the change at `position`.
    pub(crate) fn trace_notify(&mut self, position: Position, after: u64) {
        let change = self.tracing.changes.iter_mut().find(|change| change.position == position);
        if let Some(change) = change.filter(|change| change.notified < WATCHERS) {
            change.notified += 1;
            let request = change.request;
            self.trace_step(request, TraceStep::Notified { after });
        }
    }
}

impl Tracing {
    /// Returns the key of a command's request if it is traced.
    pub fn request_of(&self, command: &Kind) -> Option<IdempotencyKey> {
        if self.sampling.is_off() {
            return None;
        }
        let key = match command {
            Kind::Publish(command) => &command.repeat_key,
            Kind::Subscribe(command) => &command.repeat_key,
            Kind::Register(command) => &command.repeat_key,
            Kind::SetSource(command) => &command.repeat_key,
            _ => return None,
        };
        let key = IdempotencyKey::from_bytes(key);
        self.sampling.takes(&key.0).then_some(key)
    }

    pub fn applied(&mut self, request: IdempotencyKey, position: Position) {
        if self.changes.len() >= CHANGES {
            self.changes.pop_front();
        }
        self.changes.push_back(TracedChange { position, request, notified: 0 });
    }
}
