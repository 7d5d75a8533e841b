//! Metrics of the traces.

use ::metrics::counter;
use runtime::metric_list;

metric_list! {
    counter SENT = "vedette_trace_spans_sent_total"
        "Spans of traced requests that the collector accepted.";
    counter LOST = "vedette_trace_spans_lost_total"
        "Spans of traced requests that were lost: the queue was full, too many requests were open, or the collector did not accept them.";
}

pub(crate) fn sent(spans: usize) {
    counter!(SENT).increment(spans as u64);
}

pub fn lost(spans: usize) {
    counter!(LOST).increment(spans as u64);
}
