//! Traces single requests and sends their spans to an OTLP collector (OpenTelemetry).
//!
//! Nodes exchange no trace context. The key of a request in its cluster (`sip::RequestKey`) is its trace id, and every node
//! derives from it whether the request is sampled. So one PUBLISH is one trace, from the dispatcher that received it to the
//! managers that notify its watchers.
//!
//! [`Traces::record`] never blocks: spans go into a bounded queue, and those that do not fit are counted and dropped.

mod destination;
mod exporter;
pub mod metrics;
mod open_requests;
mod retry;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use destination::{BadCollector, CollectorUrl};
use exporter::{Exporter, Item};
pub use open_requests::OpenRequests;
pub use proto::otlp::SpanKind;
use proto::otlp::any_value::Value as AnyValue;
use proto::otlp::{self, KeyValue, SpanStatus};
use sip::{RequestKey, Sampling};
use tokio::sync::{mpsc, oneshot};

/// The connection of this process to the collector. Clones share it; the default one drops all spans.
///
/// Each role records its spans through [`Self::of`]. Call [`Self::flush`] before the process ends.
#[derive(Clone, Debug, Default)]
pub struct Collector(Option<Queue>);

#[derive(Clone, Debug)]
struct Queue {
    items: mpsc::Sender<Item>,
    sampling: Sampling,
}

/// Records the spans of one role. Clones share the queue; the default one drops all spans.
#[derive(Clone, Debug, Default)]
pub struct Traces(Option<Arc<Recorder>>);

#[derive(Debug)]
struct Recorder {
    queue: Queue,
    source: Arc<Source>,
    recorded: AtomicU64,
}

/// The process and role that recorded a span.
#[derive(Debug, PartialEq, Eq)]
struct Source {
    /// Such as "manager".
    role: &'static str,
    /// The name of the process.
    name: String,
}

/// One step in the processing of a request.
#[derive(Clone, Debug)]
pub struct Span {
    pub name: &'static str,
    pub kind: SpanKind,
    pub id: SpanId,
    /// `None` for the root span of a trace.
    pub parent: Option<SpanId>,
    pub start: SystemTime,
    pub end: SystemTime,
    pub values: Vec<(&'static str, AttributeValue)>,
    pub is_failure: bool,
}

#[derive(Clone, Debug)]
pub enum AttributeValue {
    Text(String),
    Number(i64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanId([u8; 8]);

/// The maximum of spans that wait for the collector. Spans beyond it are counted and dropped.
#[derive(Clone, Copy, Debug)]
pub struct TraceLimits {
    pub spans: usize,
}

impl Default for TraceLimits {
    fn default() -> TraceLimits {
        TraceLimits { spans: 4096 }
    }
}

/// The longest time that [`Collector::flush`] delays the end of a process.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

impl Collector {
    /// Connects with the first batch.
    pub fn at(destination: CollectorUrl, ratio: f64, limits: TraceLimits) -> Result<Collector, BadCollector> {
        let exporter = Exporter::new(destination)?;
        let (items, queued) = mpsc::channel(limits.spans.max(1));
        tokio::spawn(exporter.run(queued));
        Ok(Collector(Some(Queue { items, sampling: Sampling::of(ratio) })))
    }

    /// Returns the recorder of a role of this process.
    pub fn of(&self, role: &'static str, name: &str) -> Traces {
        Traces(self.0.clone().map(|queue| {
            let source = Arc::new(Source { role, name: name.to_owned() });
            Arc::new(Recorder { queue, source, recorded: AtomicU64::new(0) })
        }))
    }

    /// Sends the recorded spans. Returns when that is done, or after 1 s.
    pub async fn flush(&self) {
        let Some(queue) = &self.0 else { return };
        let (done, is_done) = oneshot::channel();
        let sent = async {
            // Fails only if the exporter has ended.
            let _ = queue.items.send(Item::Flush(done)).await;
            let _ = is_done.await;
        };
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, sent).await;
    }
}

impl Traces {
    pub fn sampling(&self) -> Sampling {
        self.0.as_ref().map_or_else(Sampling::default, |recorder| recorder.queue.sampling)
    }

    /// Returns a new span id, unique within the trace.
    pub fn id(&self, trace: &RequestKey) -> SpanId {
        let Some(recorder) = &self.0 else { return SpanId::root(trace) };
        let Source { role, name } = &*recorder.source;
        let number = recorder.recorded.fetch_add(1, Ordering::Relaxed);
        SpanId::named(trace, &format!("{role} {name} {number}"))
    }

    pub fn record(&self, trace: &RequestKey, span: Span) {
        let Some(recorder) = &self.0 else { return };
        let item = Item::Span(recorder.source.clone(), span.encoded(trace));
        if recorder.queue.items.try_send(item).is_err() {
            metrics::lost(1);
        }
    }
}

impl SpanId {
    /// Returns the id of the dispatcher's span, the root of a trace. Every node can compute it.
    pub fn root(trace: &RequestKey) -> SpanId {
        SpanId::named(trace, "dispatcher")
    }

    fn named(trace: &RequestKey, name: &str) -> SpanId {
        SpanId(address::hash::hash(&[&trace[..], name.as_bytes()].concat()).max(1).to_be_bytes())
    }
}

impl Span {
    fn encoded(self, trace: &RequestKey) -> otlp::Span {
        let nanoseconds = |time: SystemTime| {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
        };
        otlp::Span {
            trace_id: trace.to_vec().into(),
            span_id: self.id.0.to_vec().into(),
            parent_span_id: self.parent.map(|parent| parent.0.to_vec()).unwrap_or_default().into(),
            name: self.name.to_owned(),
            kind: self.kind.into(),
            start_time_unix_nano: nanoseconds(self.start),
            // The system clock may have been set back.
            end_time_unix_nano: nanoseconds(self.end.max(self.start)),
            attributes: self.values.into_iter().map(|(key, value)| attribute(key, value)).collect(),
            status: self.is_failure.then(|| SpanStatus { code: 2, ..SpanStatus::default() }),
        }
    }
}

fn attribute(key: &str, value: AttributeValue) -> KeyValue {
    let value = match value {
        AttributeValue::Text(text) => AnyValue::StringValue(text),
        AttributeValue::Number(number) => AnyValue::IntValue(number),
    };
    KeyValue { key: key.to_owned(), value: Some(otlp::AnyValue { value: Some(value) }) }
}
