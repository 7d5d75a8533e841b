//! Metrics of this role.

use runtime::metric_list;

metric_list! {
    counter RESPONSES = "vedette_http_responses_total"
        "HTTP responses, by status `code`.";
    counter GRPC_RESPONSES = "vedette_http_grpc_responses_total"
        "Answers to gRPC calls, by `method` and `code`; a stream is counted when it begins.";
    counter REFUSED = "vedette_http_refused_total"
        "Requests refused by this role itself, by `why`: token (missing or unknown), rights (of the token), rate, password (wrong), guessing (too many wrong tokens or passwords), calendar_size, calendar_uploads (too many at a time), boards (live pages and streams of states), scim_limit, history_changes, health_watches.";
    counter UNCHECKED_NAMES = "vedette_http_unchecked_names_total"
        "Names in rules and lists that billing was not asked about, because a write had more than `limits.name_lookups`.";
    gauge EVENT_STREAMS = "vedette_http_event_streams"
        "Presentities that event streams follow at present.";
    counter EVENT_RECONNECTS = "vedette_http_event_reconnects_total"
        "Streams of programs and pages that lost their manager, and continue at another one.";
    counter FAILOVERS = "vedette_http_manager_failovers_total"
        "Calls that a manager did not answer and that were sent to the next one.";
    gauge CONNECTIONS = "vedette_http_connections"
        "HTTP connections open at present.";
    counter STALLED = "vedette_http_stalled_connections_total"
        "HTTP connections closed because the client did not read the answer.";
}

pub fn refused(why: &'static str) {
    ::metrics::counter!(REFUSED, "why" => why).increment(1);
}
