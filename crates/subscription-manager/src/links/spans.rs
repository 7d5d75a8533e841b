//! Converts the steps of traced requests to spans.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use placement::GroupId;
use presence::repeat::IdempotencyKey;
use presence_agent::{TraceStep, Traced};
use traces::{AttributeValue, OpenRequests, Span, SpanId, SpanKind, Traces};

pub struct Tracer {
    traces: Traces,
    group: GroupId,
    open: OpenRequests<IdempotencyKey, Open>,
    /// The latest applied log entries: index, start and end of their application.
    entries: VecDeque<(u64, SystemTime, SystemTime)>,
}

struct Open {
    id: SpanId,
    method: &'static str,
    asked: SystemTime,
    proposed: SystemTime,
}

/// More than the entries applied between two calls of `note`.
const ENTRIES: usize = 128;

impl Tracer {
    pub fn new(traces: Traces, group: GroupId) -> Tracer {
        Tracer { traces, group, open: OpenRequests::default(), entries: VecDeque::new() }
    }

    /// Applies an entry, and measures the time if tracing is enabled.
    pub fn timed(&mut self, index: u64, apply: impl FnOnce()) {
        if self.traces.sampling().is_off() {
            return apply();
        }
        let begin = SystemTime::now();
        apply();
        if self.entries.len() >= ENTRIES {
            self.entries.pop_front();
        }
        self.entries.push_back((index, begin, SystemTime::now()));
    }

    pub fn note(&mut self, Traced { request, step }: Traced) {
        let now = SystemTime::now();
        let root = SpanId::root(&request.0);
        match step {
            TraceStep::Received(method) => self.open(request, method, now),
            TraceStep::AuthorisationRequested => self.change(request, |open| open.asked = now),
            TraceStep::Proposed => self.change(request, |open| open.proposed = now),
            TraceStep::Authorised => {
                if let Some((parent, begin)) = self.open.get(&request).map(|open| (open.id, open.asked)) {
                    self.record(request, "authorise", SpanKind::Client, parent, (begin, now), []);
                }
            }
            TraceStep::Applied { index, is_own } => {
                let entry = self.entries.iter().rev().find(|(known, ..)| *known == index);
                let (begin, end) = entry.map_or((now, now), |(_, begin, end)| (*begin, *end));
                let at = ("vedette.log.index", AttributeValue::Number(index.try_into().unwrap_or(i64::MAX)));
                let own = self.open.get(&request).filter(|_| is_own).map(|open| (open.id, open.proposed));
                if let Some((parent, proposed)) = own {
                    let times = (proposed, begin);
                    self.record(request, "commit", SpanKind::Internal, parent, times, [at.clone()]);
                }
                self.record(request, "apply", SpanKind::Internal, root, (begin, end), [at]);
            }
            TraceStep::Answered(status) => self.close(request, status, now),
            TraceStep::Notified { after } => {
                let begin = now.checked_sub(Duration::from_millis(after)).unwrap_or(now);
                self.record(request, "NOTIFY", SpanKind::Producer, root, (begin, now), []);
            }
        }
    }

    fn open(&mut self, request: IdempotencyKey, method: &'static str, now: SystemTime) {
        let id = self.traces.id(&request.0);
        self.open.begin(request, Open { id, method, asked: now, proposed: now }, now);
    }

    fn change(&mut self, request: IdempotencyKey, change: impl FnOnce(&mut Open)) {
        if let Some(open) = self.open.get_mut(&request) {
            change(open);
        }
    }

    fn close(&mut self, request: IdempotencyKey, status: u16, now: SystemTime) {
        let Some((start, open)) = self.open.end(&request) else { return };
        let span = Span {
            name: open.method,
            kind: SpanKind::Server,
            id: open.id,
            parent: Some(SpanId::root(&request.0)),
            start,
            end: now,
            values: vec![("sip.status", AttributeValue::Number(status.into())), self.group()],
            is_failure: status >= 500,
        };
        self.traces.record(&request.0, span);
    }

    fn record<const N: usize>(
        &self,
        request: IdempotencyKey,
        name: &'static str,
        kind: SpanKind,
        parent: SpanId,
        (start, end): (SystemTime, SystemTime),
        values: [(&'static str, AttributeValue); N],
    ) {
        let values = values.into_iter().chain([self.group()]).collect();
        let id = self.traces.id(&request.0);
        let parent = Some(parent);
        let span = Span { name, kind, id, parent, start, end, values, is_failure: false };
        self.traces.record(&request.0, span);
    }

    fn group(&self) -> (&'static str, AttributeValue) {
        ("vedette.group", AttributeValue::Number(self.group.0.into()))
    }
}
