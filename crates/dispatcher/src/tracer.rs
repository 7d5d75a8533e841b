//! Records a span for each traced request of a phone, until its final response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use proxy::branch::Key;
use sip::{Message, Method, RequestKey, RequestKeys};
use traces::{AttributeValue, OpenRequests, Span, SpanId, SpanKind, Traces};

use crate::cluster::Cluster;

pub struct Tracer {
    traces: Traces,
    is_held: AtomicBool,
    /// With the id of their cluster, which changes with a promotion.
    keys: Mutex<Option<(u64, Arc<RequestKeys>)>>,
    /// With their methods.
    open: Mutex<OpenRequests<Key, (RequestKey, &'static str)>>,
}

impl Tracer {
    pub fn new(traces: Traces) -> Tracer {
        Tracer { traces, is_held: AtomicBool::new(false), keys: Mutex::default(), open: Mutex::default() }
    }

    pub fn set_held(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Relaxed);
    }

    /// A request goes to a manager, for the first time or again.
    pub fn begin(&self, key: Key, request: &Message, cluster: &Cluster) {
        let sampling = self.traces.sampling();
        let is_recorded = matches!(request.method(), Method::Publish | Method::Subscribe | Method::Register);
        if sampling.is_off() || !is_recorded || cluster.id() == 0 {
            return;
        }
        // The collector in the settings of a drill or of a held cluster may belong to production.
        if self.is_held.load(Ordering::Relaxed) || placement::ClusterId(cluster.id()).is_drill() {
            return;
        }
        let keys = self.keys_of(cluster.id());
        let trace = keys.key(request, request.checked().ok().as_ref());
        if !sampling.takes(&trace) {
            return;
        }
        let method = request.method().as_str();
        self.open.lock().begin(key, (trace, method), SystemTime::now());
    }

    fn keys_of(&self, cluster: u64) -> Arc<RequestKeys> {
        let mut known = self.keys.lock();
        known.take_if(|(of, _)| *of != cluster);
        known.get_or_insert_with(|| (cluster, Arc::new(RequestKeys::of_cluster(cluster)))).1.clone()
    }

    /// The request has its final response.
    pub fn end(&self, key: Key, status: u16) {
        if self.traces.sampling().is_off() {
            return;
        }
        let Some((start, (trace, method))) = self.open.lock().end(&key) else { return };
        let span = Span {
            name: method,
            kind: SpanKind::Server,
            id: SpanId::root(&trace),
            parent: None,
            start,
            end: SystemTime::now(),
            values: vec![("sip.status", AttributeValue::Number(status.into()))],
            is_failure: status >= 500,
        };
        self.traces.record(&trace, span);
    }
}
