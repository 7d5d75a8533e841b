//! The rows of `[limits]`. The limits are spread over the structs of many crates, so each row also names the field that it sets.
//!
//! A row's comment says what is limited and what happens at the limit. If something is lost there, a last line names the metric.

use std::time::Duration;

use notation::TimeUnit;
use serde::Deserialize;

use super::setting::{Reader, Setting, SettingKind};
use crate::config::Limits;

/// Declares the rows, and the struct that reads them into [`Limits`].
macro_rules! limits {
    ($($(#[doc = $help:literal])+ $key:ident: $type:ident => $($field:ident).+ $(, $property:ident($($value:expr)?))*;)*) => {
        pub const SETTINGS: &[Setting] = &[$(
            Setting::new(concat!("limits.", stringify!($key)), kind_of!($type), &[$($help),+])
                .read_by(readers_of!($($field)+))
                $(.$property($($value)?))*
        ),*];

        #[derive(Default, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct LimitKeys {
            $($key: Option<$type>,)*
        }

        impl From<LimitKeys> for Limits {
            fn from(keys: LimitKeys) -> Limits {
                let mut limits = Limits::default();
                $(if let Some(value) = keys.$key {
                    limits.$($field).+ = value.into();
                })*
                limits
            }
        }
    };
}

/// The roles that get the struct with this field.
macro_rules! readers_of {
    (dispatcher $($field:ident)+) => {
        &[Reader::Dispatcher]
    };
    (proxy $($field:ident)+) => {
        &[Reader::Dispatcher]
    };
    (http $($field:ident)+) => {
        &[Reader::Http]
    };
    (traces $($field:ident)+) => {
        Reader::DISPATCHER_AND_MANAGER
    };
    ($($field:ident)+) => {
        &[Reader::Manager]
    };
}

macro_rules! kind_of {
    (Size) => {
        SettingKind::Bytes
    };
    (Milliseconds) => {
        SettingKind::Time(TimeUnit::Milliseconds)
    };
    (Seconds) => {
        SettingKind::Time(TimeUnit::Seconds)
    };
    ($count:ident) => {
        SettingKind::Count
    };
}

limits! {
    /// Bytes of a phone's message: 413, and its connection is closed (a WebSocket only above twice the size). The defaults of `message`,
    /// `headers`, `header` and `start_line` are the most that managers accept.
    /// Metric: vedette_dispatcher_answers_total{status="413"}.
    message: Size => dispatcher.message.message, default(r#""60KiB""#), floor(1 << 10), not_zero();
    /// Header lines: 400. A connection is closed if the head has not ended by then.
    /// Metric: vedette_dispatcher_answers_total{status="400"}.
    headers: usize => dispatcher.message.headers, default("120"), not_zero();
    /// Bytes of a header line: 400. A connection is closed if the head has not ended by then.
    /// Metric: vedette_dispatcher_answers_total{status="400"}.
    header: Size => dispatcher.message.header, default(r#""8KiB""#), floor(256), not_zero();
    /// Bytes of the first line: 414. A connection is closed if the head has not ended by then.
    /// Metric: vedette_dispatcher_answers_total{status="414"}.
    start_line: Size => dispatcher.message.start_line, default(r#""8KiB""#), floor(128), not_zero();
    /// Phones' connections to one dispatcher: a new one is closed.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="too_many"}.
    connections: usize => dispatcher.connections, default("200000"), not_zero(), reloadable();
    /// Connections of one address to one dispatcher: a new one is closed. Raise it where many phones share a NAT.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="too_many"}.
    connections_per_source: usize => dispatcher.connections_per_source, default("10000"), not_zero(), reloadable();
    /// File descriptors that phones' connections may not use: a new connection is closed. At the start the soft limit of open files is
    /// raised to the hard limit.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="no_descriptor"}.
    reserved_descriptors: usize => dispatcher.reserved_descriptors, default("256");
    /// Queued bytes to one connection: it is closed, because the phone reads too slowly. From half of this size on, NOTIFYs wait at their
    /// managers. The connection of a trusted peer carries many phones, and is closed only at 4 MiB. A NOTIFY that waits counts as
    /// `queue="notifies"` in `vedette_dispatcher_queue_full_total`.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="slow_reader"}.
    connection_queue: Size => dispatcher.connection_queue, default(r#""256KiB""#), floor(4 << 10), not_zero();
    /// Queued bytes to all connections: those with a queue are closed when more is added.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="slow_reader"}.
    connection_queues: Size => dispatcher.connection_queues, default(r#""512MiB""#), floor(64 << 10), not_zero();
    /// Bytes of incomplete messages on all connections: a connection that sends more of one is closed.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="no_room"}.
    partial_messages: Size => dispatcher.partial_messages, default(r#""64MiB""#), floor(64 << 10), not_zero();
    /// The longest time from the first to the last byte of a message: its connection is closed.
    /// Metric: vedette_dispatcher_connections_closed_total{reason="slow_sender"}.
    message_wait_ms: Milliseconds => dispatcher.message_wait, default("32000"), floor(100), not_zero();
    /// Pending requests at one dispatcher: 503, outside dialogs from nine tenths on. A burst of new SUBSCRIBEs waits in eight tenths.
    /// Metric: vedette_dispatcher_queue_full_total{queue="window"}.
    window: usize => proxy.window, default("262144"), floor(10), not_zero(), reloadable();
    /// Phones on UDP with a keep-alive at one dispatcher: other phones get no keep-alives.
    /// Metric: vedette_dispatcher_queue_full_total{queue="kept_flows"}.
    kept_flows: usize => proxy.kept_flows, default("500000");
    /// Calls to and from the upstream at one dispatcher, counted once for each phone: further calls light no lamp, and ring whatever the
    /// user's rules say.
    /// Metric: vedette_dispatcher_queue_full_total{queue="observed"}.
    observed_calls: usize => proxy.observed_calls, default("100000");
    /// Phones with a known user, at one dispatcher: the PBX cannot vouch for further phones, and their calls light no lamp.
    /// Metric: vedette_dispatcher_queue_full_total{queue="observed"}.
    observed_phones: usize => proxy.observed_phones, default("500000");
    /// Connectors from the API for one domain, and for all domains: 409.
    /// Metric: vedette_manager_full_total{bound="connectors"}.
    connectors: usize => links.connectors, default("16"), reloadable();
    /// People in the directory: 409, and a first registration adds no person.
    /// Metric: vedette_manager_full_total{bound="people"}.
    people: usize => links.people, default("1000000"), reloadable();
    /// Tenants in the directory: 409.
    /// Metric: vedette_manager_full_total{bound="tenants"}.
    tenants: usize => links.tenants, default("30000"), reloadable();
    /// Tokens that the administrators of one tenant make: 409.
    /// Metric: vedette_manager_full_total{bound="tokens"}.
    tokens: usize => links.tokens, default("1000"), reloadable();
    /// Boards that are open at one manager: 503, or RESOURCE_EXHAUSTED.
    /// Metric: vedette_manager_full_total{bound="boards"}.
    boards: usize => links.boards, default("10000");
    /// Subscriptions of a Raft group: the group is split; 0 splits none. The metric counts the splits that are refused.
    /// Metric: vedette_manager_full_total{bound="group_subscriptions"}.
    group_subscriptions: usize => links.group_subscriptions, default("1000000");
    /// Questions of one import of people to billing at a time: the others wait.
    import_questions: usize => links.import_questions, default("16"), not_zero(), reloadable();
    /// The time for the questions of one import to billing: the import warns of the addresses that were not checked.
    /// Metric: vedette_manager_full_total{bound="import_asking"}.
    import_asking_ms: Milliseconds => links.import_asking, default("10000"), floor(100), not_zero(), reloadable();
    /// PBXs from the API: 409.
    /// Metric: vedette_manager_full_total{bound="pbxs"}.
    pbxs: usize => pbx.stored, default("30000");
    /// Subscriptions at one PBX per group; also the extensions, mailboxes and written lamps of one domain on its control link: further
    /// names have no state.
    /// Metric: vedette_manager_full_total{bound="pbx_subscriptions"}.
    pbx_subscriptions: usize => pbx.subscriptions, default("5000"), not_zero();
    /// New requests to one PBX, shared by its domains and the groups: the next one waits, and `wanted` exceeds `active`.
    /// Metric: vedette_pbx_subscriptions.
    pbx_requests_per_second: u32 => pbx.requests_per_second, default("50"), not_zero();
    /// Calls through the API at one PBX, per group and domain: 429.
    /// Metric: vedette_manager_full_total{bound="pbx_calls"}.
    pbx_calls_per_minute: u32 => pbx.calls_per_minute, default("60"), not_zero();
    /// Bytes of an AMI message: it is skipped.
    /// Metric: vedette_manager_full_total{bound="ami_message"}.
    ami_message: Size => pbx.ami_message, default(r#""16KiB""#), floor(256), not_zero();
    /// Messages of one control link: reading pauses.
    /// Metric: vedette_manager_full_total{bound="ami_messages"}.
    ami_messages_per_second: u32 => pbx.ami_messages_per_second, default("5000"), not_zero();
    /// Bytes of a NOTIFY over UDP: see dispatcher.oversize_udp.
    /// Metric: vedette_dispatcher_oversize_total.
    datagram: Size => proxy.datagram, default("1300"), not_zero(), reloadable();
    /// Requests that the upstream has not answered, at one dispatcher: 503.
    /// Metric: vedette_dispatcher_queue_full_total{queue="relayed"}.
    relayed: usize => proxy.relayed, default("32768");
    /// Unanswered requests to the upstream of one address, and the same share of their bytes: 480; trusted_peers are exempt.
    /// Metric: vedette_dispatcher_queue_full_total{queue="relayed_of_source"}.
    relayed_per_source: usize => proxy.relayed_per_source, default("8192"), reloadable();
    /// Simultaneous DNS queries: the next one waits.
    dns_lookups: usize => dispatcher.lookups, default("16"), read_by(Reader::DISPATCHER_AND_MANAGER);
    /// Cached DNS answers: the least recently used are removed.
    dns_answers: u64 => dispatcher.lookups_remembered, default("256"), read_by(Reader::DISPATCHER_AND_MANAGER);
    /// The longest time for a DNS answer: the query is repeated once, or sent to the next server.
    /// Metric: vedette_dispatcher_dns_lookups_total.
    dns_timeout_ms: Milliseconds => dispatcher.lookup, default("2000"), floor(10), read_by(Reader::DISPATCHER_AND_MANAGER);
    /// Bytes of pending requests: 503.
    /// Metric: vedette_dispatcher_queue_full_total{queue="window"}.
    window_bytes: Size => proxy.window_bytes, default(r#""256MiB""#), floor(64 << 10), not_zero(), reloadable();
    /// Requests waiting for billing, the log or the catalogue, per group: 503, or UNAVAILABLE.
    /// Metric: vedette_manager_full_total{bound="pending"}.
    pending: usize => agent.pending, default("16384"), not_zero();
    /// Stored answers for retransmissions, per group: 503.
    /// Metric: vedette_manager_full_total{bound="server_transactions"}.
    server_transactions: usize => agent.server_transactions, default("400000"), not_zero();
    /// Unanswered NOTIFYs, per group: further NOTIFYs wait, and then carry the newest state. After 1.5 s a NOTIFY counts a quarter,
    /// and such NOTIFYs take at most half of the room.
    /// Metric: vedette_manager_full_total{bound="client_transactions"}.
    client_transactions: usize => agent.client_transactions, default("8192"), not_zero();
    /// Calls to feature codes that wait for their ACK: 503.
    /// Metric: vedette_manager_full_total{bound="calls"}.
    calls: usize => agent.calls, default("1024");
    /// Cached decisions of billing, per group: they are removed, and billing is asked again.
    /// Metric: vedette_manager_full_total{bound="verdicts"}.
    verdicts: usize => agent.verdicts, default("100000");
    /// Cached composed documents, per group: they are removed, and composed again when needed.
    /// Metric: vedette_manager_full_total{bound="documents"}.
    documents: usize => agent.documents, default("50000");
    /// Clients with a stored nc, with check_nc: their nonces become stale early.
    /// Metric: vedette_manager_full_total{bound="nonce_counts"}.
    nonce_counts: usize => agent.nonce_counts, default("100000");
    /// Connections of dispatchers to one manager: a new one is closed, and messages that would need a new one are dropped.
    /// Metric: vedette_manager_full_total{bound="links"}.
    links: usize => links.links, default("256"), not_zero();
    /// Pending requests to a billing server or an auth-adapter of 0.5.0: 503. Other adapters queue the requests (`auth.queue`), up to half of
    /// `pending`. Checks in the background use at most a quarter of this number, and wait for their turn.
    /// Metric: vedette_manager_questions_failed_total, vedette_manager_questions_waiting.
    questions: usize => links.questions, default("1024"), not_zero();
    /// Programs that follow presentities, per group: RESOURCE_EXHAUSTED.
    /// Metric: vedette_manager_full_total{bound="followers"}.
    followers: usize => links.followers, default("1024"), reloadable();
    /// Records of the requests passed on to another manager in the last 32 s, per group: the older half is dropped. After a broken
    /// stream, a retransmission without a record may get 503 although its request is stored.
    /// Metric: vedette_manager_full_total{bound="passed_requests"}.
    passed_requests: usize => links.passed_requests, default("65536");
    /// Bytes of a PUBLISH body: 413.
    /// Metric: vedette_manager_full_total{bound="document"}.
    document: Size => agent.document, default(r#""32KiB""#), floor(256), not_zero(), reloadable();
    /// Users in one list subscription: 413, with a Warning that names the limit.
    /// Metric: vedette_manager_full_total{bound="list_entries"}.
    list_entries: usize => agent.list_entries, default("2000"), reloadable();
    /// Bytes of a calendar, also after decompression: 413, or its `health` fails. Set it for the managers and the HTTP role.
    /// Metric: vedette_manager_full_total{bound="calendar"}, vedette_http_refused_total{why="calendar_size"}.
    calendar: Size => agent.calendar, default(r#""64MiB""#), floor(4 << 10), not_zero(), read_by(&[Reader::Manager, Reader::Http]);
    /// Uncommitted commands, per group: 503.
    /// Metric: vedette_log_proposals_refused_total.
    proposals: usize => cluster.proposals, default("16384"), not_zero();
    /// Log entries between two snapshots. With a large state there are more, until a start would need as long for the entries as for the
    /// snapshot.
    /// Metric: vedette_log_snapshots_written_total.
    snapshot_every: u64 => cluster.snapshot_every, default("10000");
    /// Log entries kept behind a snapshot: a manager that lags further gets the snapshot.
    log_kept: u64 => cluster.log_kept, default("1000");
    /// Changes that a standby keeps, for 60 s, for groups which it is still splitting off. The leader sends the others later; a promotion
    /// before that loses them.
    /// Metric: vedette_log_standby_full_total.
    standby_bytes: Size => cluster.standby_bytes, default(r#""64MiB""#), floor(4 << 10);
    /// Size of the history at each manager, at most a quarter of the disk: the oldest days are deleted, with a warning.
    /// Metric: vedette_record_days_dropped_total.
    record_bytes: Size => record.bytes, default(r#""10GiB""#), floor(1 << 20),
        // The default would delete days too, if more was meant.
        unlimited_below_floor("the history may take a quarter of the disk");
    /// Changes in the answer about the history of one user: 400. The export of a domain has any length.
    /// Metric: vedette_http_refused_total{why="history_changes"}.
    history_changes: u32 => http.history_changes, default("50000"), not_zero(), reloadable();
    /// Names of one rule or list that billing is asked about, for 0.5 s: others are judged by their spelling.
    /// Metric: vedette_http_unchecked_names_total.
    name_lookups: usize => http.name_lookups, default("32"), reloadable();
    /// Queued spans for log.otlp: others are lost.
    /// Metric: vedette_trace_spans_lost_total.
    spans: usize => traces.spans, default("4096");
    /// The memory that a manager may use, in percent of the limit of its control group, or of its own and the free memory; 100: no limit.
    /// At least 96 MiB stay free too, or half of a limit below 192 MiB. Memory that the kernel can reclaim does not count. Beyond it
    /// nothing new is stored: 503 with Retry-After, RESOURCE_EXHAUSTED (429) for programs; existing state can still be refreshed,
    /// modified and removed.
    /// Metric: vedette_manager_full_total{bound="memory"}.
    memory_percent: u8 => room.memory_percent, default("85"), reloadable();
    /// The part of the disk with manager.data that stays free; 16 GiB are always enough. 0: no limit. Below it nothing new is stored.
    /// Space for the next snapshot, for the log until then and for a start does not count as free.
    /// Metric: vedette_manager_full_total{bound="disk"}.
    free_disk_percent: u8 => room.free_disk_percent, default("10"), reloadable();
    /// Bytes that this process may use, if there is no limit of a control group; 0: the memory of the control group or the machine.
    /// Metric: vedette_manager_full_total{bound="memory"}.
    // Half of a small limit stays free, and an idle process must fit into the other half.
    memory: Size => room.memory, default("0"), floor(128 << 20), reloadable();
    /// The longest time for an answer of billing: 503; a dispatcher tries the next manager after 1 s. For a request in the queue of an
    /// auth-adapter, it is the longest silence of that adapter.
    /// Metric: vedette_manager_questions_failed_total.
    verdict_timeout_ms: Milliseconds => links.verdict_timeout, default("800"), floor(10), not_zero();
    /// The lifetime of a nonce: an older one is answered 401 with stale=true.
    nonce_seconds: Seconds => agent.nonce_seconds, default("300"), floor(1);
    /// Subscriptions of one account across the groups, if billing sets no number; 0: no limit. Beyond it 480.
    /// Metric: vedette_manager_subscribes_over_quota_total.
    subscriptions_per_account: u32 => agent.subscriptions_per_account, default("10000"), reloadable();
    /// Subscriptions of one address or one IPv6 /64; 0: no limit. Beyond it 480. It does not apply to trusted_peers and
    /// http.trusted_proxies, nor with manager.auth = "open".
    /// Metric: vedette_manager_full_total{bound="subscriptions_per_source"}.
    subscriptions_per_source: u32 => agent.subscriptions_per_source, default("100000"), reloadable();
    /// Requests of one account that change state, at one manager. Beyond it 480. 0: no limit.
    /// Metric: vedette_manager_full_total{bound="requests_per_account"}.
    account_requests_per_second: u32 => agent.requests_per_account.per_second, default("100"), reloadable();
    /// The burst of `account_requests_per_second`.
    /// Metric: vedette_manager_full_total{bound="requests_per_account"}.
    account_requests_burst: u32 => agent.requests_per_account.burst, default("10000"), floor(1), reloadable();
    /// Wrong passwords of one account from one address or one IPv6 /64, per minute at one manager; 0: no limit. Beyond it 480, or 429. A
    /// registered phone of the account is still served.
    /// Metric: vedette_manager_full_total{bound="wrong_passwords"}.
    wrong_passwords: PerMinute => agent.wrong_passwords, default("10"), reloadable(), read_by(Reader::DISPATCHER_AND_MANAGER);
    /// Accounts with a counter: the least recently active are removed.
    /// Metric: vedette_manager_full_total{bound="requesting_accounts"}.
    requesting_accounts: usize => agent.requesting_accounts, default("100000");
    /// All requests of one address or one IPv6 /64 at one dispatcher. Beyond it 480, or no answer. 0: no limit; trusted_peers are exempt.
    /// Metric: vedette_dispatcher_throttled_total{bound="requests"}.
    requests_per_second: u32 => proxy.requests_per_source.per_second, default("20000"), reloadable();
    /// The burst of `requests_per_second`.
    /// Metric: vedette_dispatcher_throttled_total{bound="requests"}.
    requests_burst: u32 => proxy.requests_per_source.burst, default("200000"), floor(1), reloadable();
    /// Refusals (4xx, mostly challenges) by one dispatcher to one address or one IPv6 /64; each success subtracts one. Beyond it requests
    /// without credentials and outside a dialog are answered 480, or not at all. 0: no limit; trusted_peers are exempt.
    /// Refused keys stop no registration, and only refused calls stop a call.
    /// Metric: vedette_dispatcher_throttled_total{bound="refusals"}.
    refusals_per_second: u32 => proxy.refusals_per_source.per_second, default("100"), reloadable();
    /// The burst of `refusals_per_second`.
    /// Metric: vedette_dispatcher_throttled_total{bound="refusals"}.
    refusals_burst: u32 => proxy.refusals_per_source.burst, default("10000"), floor(1), reloadable();
    /// Addresses with a counter: the least recently active are removed.
    /// Metric: vedette_dispatcher_queue_full_total{queue="refused_sources"}.
    refused_sources: usize => proxy.refusals_per_source.sources, default("65536");
}

type Seconds = u64;

#[derive(Deserialize)]
struct Milliseconds(u64);

impl From<Milliseconds> for Duration {
    fn from(milliseconds: Milliseconds) -> Duration {
        Duration::from_millis(milliseconds.0)
    }
}

/// Bytes. The name makes the crate `settings` accept units.
#[derive(Deserialize)]
#[serde(rename = "_bytes")]
struct Size(u64);

impl From<Size> for u64 {
    fn from(size: Size) -> u64 {
        size.0
    }
}

impl From<Size> for usize {
    fn from(size: Size) -> usize {
        usize::try_from(size.0).unwrap_or(usize::MAX)
    }
}

/// Events that may all occur at once; 0 sets no limit.
#[derive(Deserialize)]
struct PerMinute(u32);

impl From<PerMinute> for sip::Rate {
    fn from(PerMinute(events): PerMinute) -> sip::Rate {
        sip::Rate { per_second: f64::from(events) / 60.0, burst: events }
    }
}
