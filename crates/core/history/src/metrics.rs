//! The metrics of the history.

use metrics::{counter, gauge};
use runtime::metric_list;

metric_list! {
    counter CHANGES = "vedette_record_changes_total"
        "Presence changes written to the record.";
    gauge BYTES = "vedette_record_bytes"
        "Size of the files of the record, in bytes.";
    gauge GAPS = "vedette_record_gaps"
        "Parts of the record that are missing here and are read from other managers.";
    counter DAYS_DROPPED = "vedette_record_days_dropped_total"
        "Days of the record that were deleted early because of its size limit.";
    counter FAILURES = "vedette_record_failures_total"
        "Failed writes and reads of the record; the log has the reasons.";
    counter QUEUE_FULL = "vedette_record_queue_full_total"
        "Times that the record was too slow; other managers fill the gap.";
}

pub(crate) fn failed() {
    counter!(FAILURES).increment(1);
}

pub(crate) fn show(bytes: u64, gaps: usize) {
    gauge!(BYTES).set(bytes as f64);
    gauge!(GAPS).set(gaps as f64);
}
