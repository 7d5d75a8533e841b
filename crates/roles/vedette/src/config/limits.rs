//! `[limits]`: one table for all roles. `docs/limits.md` lists all limits, including those without a setting.

use std::time::Duration;

use anyhow::bail;
use dispatcher::hep::HepSettings;
use serde::Deserialize;
use subscription_manager::config::{LinkLimits, RoomLimits};

use super::Problems;

/// In bytes.
const SMALLEST_NOTIFY: usize = 256;

/// The limits of each part, which documents them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "Keys")]
pub struct Limits {
    pub dispatcher: dispatcher::SocketLimits,
    pub proxy: proxy::ProxyLimits,
    pub agent: presence_agent::config::AgentLimits,
    pub links: LinkLimits,
    pub room: RoomLimits,
    pub pbx: pbx::PbxLimits,
    pub cluster: cluster::NodeLimits,
    pub record: history::HistoryLimits,
    pub http: web::HttpLimits,
    pub traces: traces::TraceLimits,
    /// The keys that are 0 although no request would then be served.
    zeros: Vec<&'static str>,
    /// About the sizes that are below their floors, or unlikely.
    pub warnings: Vec<String>,
}

/// Declares each key with its type and the field of [`Limits`] that it sets. A size below its `floor` was meant in a larger unit,
/// so the field keeps its default, or gets the value after `else`.
macro_rules! keys {
    ($($key:ident: $type:ty $([floor $floor:expr $(, else $safe:expr)?])? => $($field:ident).+ $(, $rule:ident)?;)*) => {
        #[derive(Debug, Default, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        struct Keys {
            $($key: Option<$type>,)*
        }

        impl From<Keys> for Limits {
            fn from(keys: Keys) -> Limits {
                let mut limits = Limits::default();
                $(if let Some(value) = keys.$key {
                    $(limits.$rule(stringify!($key), value);)?
                    let field = &mut limits.$($field).+;
                    $(
                        $(*field = $safe;)?
                        let value = value.checked(concat!("limits.", stringify!($key)), $floor, Size(*field as u64), &mut limits.warnings);
                    )?
                    *field = value.into();
                })*
                limits.warn_of_unlikely_sizes();
                limits
            }
        }
    };
}

keys! {
    message: Size [floor 1 << 10] => dispatcher.message.message, not_zero;
    start_line: Size [floor 128] => dispatcher.message.start_line, not_zero;
    headers: usize => dispatcher.message.headers, not_zero;
    header: Size [floor 256] => dispatcher.message.header, not_zero;
    connections: usize => dispatcher.connections, not_zero;
    connections_per_source: usize => dispatcher.connections_per_source, not_zero;
    reserved_descriptors: usize => dispatcher.reserved_descriptors;
    connection_queue: Size [floor 4 << 10] => dispatcher.connection_queue, not_zero;
    connection_queues: Size [floor 64 << 10] => dispatcher.connection_queues, not_zero;
    partial_messages: Size [floor 64 << 10] => dispatcher.partial_messages, not_zero;
    window: usize => proxy.window, not_zero;
    window_bytes: Size [floor 64 << 10] => proxy.window_bytes, not_zero;
    datagram: Size => proxy.datagram, not_zero;
    kept_flows: usize => proxy.kept_flows;
    observed_calls: usize => proxy.observed_calls;
    observed_phones: usize => proxy.observed_phones;
    relayed: usize => proxy.relayed;
    relayed_per_source: usize => proxy.relayed_per_source;
    dns_lookups: usize => dispatcher.lookups;
    dns_answers: u64 => dispatcher.lookups_remembered;
    dns_timeout_ms: Milliseconds => dispatcher.lookup;
    requests_per_second: u32 => proxy.requests_per_source.per_second;
    requests_burst: u32 => proxy.requests_per_source.burst;
    refusals_per_second: u32 => proxy.refusals_per_source.per_second;
    refusals_burst: u32 => proxy.refusals_per_source.burst;
    refused_sources: usize => proxy.refusals_per_source.sources;
    pending: usize => agent.pending, not_zero;
    server_transactions: usize => agent.server_transactions, not_zero;
    client_transactions: usize => agent.client_transactions, not_zero;
    calls: usize => agent.calls;
    verdicts: usize => agent.verdicts;
    documents: usize => agent.documents;
    document: Size [floor 256] => agent.document, not_zero;
    list_entries: usize => agent.list_entries;
    calendar: Size [floor 4 << 10] => agent.calendar, not_zero;
    subscriptions_per_account: u32 => agent.subscriptions_per_account;
    subscriptions_per_source: u32 => agent.subscriptions_per_source;
    account_requests_per_second: u32 => agent.requests_per_account.per_second;
    account_requests_burst: u32 => agent.requests_per_account.burst;
    wrong_passwords: PerMinute => agent.wrong_passwords;
    requesting_accounts: usize => agent.requesting_accounts;
    nonce_counts: usize => agent.nonce_counts;
    nonce_seconds: u64 => agent.nonce_seconds;
    links: usize => links.links, not_zero;
    questions: usize => links.questions, not_zero;
    followers: usize => links.followers;
    passed_requests: usize => links.passed_requests;
    connectors: usize => links.connectors;
    people: usize => links.people;
    tenants: usize => links.tenants;
    tokens: usize => links.tokens;
    boards: usize => links.boards;
    group_subscriptions: usize => links.group_subscriptions;
    import_questions: usize => links.import_questions, not_zero;
    import_asking_ms: Milliseconds => links.import_asking, not_zero;
    pbxs: usize => pbx.stored;
    pbx_subscriptions: usize => pbx.subscriptions, not_zero;
    pbx_requests_per_second: u32 => pbx.requests_per_second, not_zero;
    pbx_calls_per_minute: u32 => pbx.calls_per_minute, not_zero;
    ami_message: Size [floor 256] => pbx.ami_message, not_zero;
    ami_messages_per_second: u32 => pbx.ami_messages_per_second, not_zero;
    proposals: usize => cluster.proposals, not_zero;
    message_wait_ms: Milliseconds => dispatcher.message_wait, not_zero;
    verdict_timeout_ms: Milliseconds => links.verdict_timeout, not_zero;
    snapshot_every: u64 => cluster.snapshot_every;
    log_kept: u64 => cluster.log_kept;
    standby_bytes: Size [floor 4 << 10] => cluster.standby_bytes;
    history_changes: u32 => http.history_changes, not_zero;
    name_lookups: usize => http.name_lookups;
    spans: usize => traces.spans;
    // The default would delete days too, if more was meant. The share of the disk still limits the history.
    record_bytes: Size [floor 1 << 20, else u64::MAX] => record.bytes;
    memory_percent: u8 => room.memory_percent;
    free_disk_percent: u8 => room.free_disk_percent;
    // Half of a small limit stays free, and an idle process must fit into the other half.
    memory: Size [floor 128 << 20] => room.memory;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
struct Milliseconds(u64);

impl From<Milliseconds> for Duration {
    fn from(milliseconds: Milliseconds) -> Duration {
        Duration::from_millis(milliseconds.0)
    }
}

/// Bytes. The name makes the crate `settings` accept units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename = "_bytes")]
struct Size(u64);

impl Size {
    /// Returns `safe` in place of a size below the floor, and adds a warning.
    fn checked(self, key: &str, floor: u64, safe: Size, warnings: &mut Vec<String>) -> Size {
        let Size(bytes) = self;
        if self == safe || bytes >= floor {
            return self;
        }
        let instead = match safe {
            Size(0) => "the memory of the control group or the machine applies".to_owned(),
            Size(u64::MAX) => "the history may take a quarter of the disk".to_owned(),
            Size(default) => format!("the default of {default} bytes applies"),
        };
        warnings.push(format!(
            "`{key}` is {bytes} bytes, which is too small to be meant, so {instead}: write the size with its unit (KiB, MiB or GiB), at least {floor} bytes"
        ));
        safe
    }
}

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
#[derive(Debug, Deserialize)]
struct PerMinute(u32);

impl From<PerMinute> for sip::Rate {
    fn from(PerMinute(events): PerMinute) -> sip::Rate {
        sip::Rate { per_second: f64::from(events) / 60.0, burst: events }
    }
}

impl Limits {
    /// Checks that a phone's message fits into the limits of managers with the header lines that a dispatcher adds: a manager closes
    /// the dispatcher's connection at a message that it cannot parse.
    pub fn check_for_dispatcher(&self) -> anyhow::Result<()> {
        let (set, max) = (self.dispatcher.message, dispatcher::SocketLimits::default().message);
        let mut problems = Problems::default();
        for (name, size, max) in [
            ("message", set.message, max.message),
            ("start_line", set.start_line, max.start_line),
            ("headers", set.headers, max.headers),
            ("header", set.header, max.header),
        ] {
            if size > max {
                problems.add(format!(
                    "`limits.{name}` is more than {max}, the most that managers accept: write {max} or less"
                ));
            }
        }
        self.refuse_zeros(&mut problems);
        problems.end()
    }

    pub fn check_for_manager(&self) -> anyhow::Result<()> {
        let mut problems = Problems::default();
        self.refuse_zeros(&mut problems);
        problems.take(check_room(self.room), ());
        problems.end()
    }

    /// These sizes are used: a small `datagram` sends every NOTIFY over TCP, which may be meant.
    fn warn_of_unlikely_sizes(&mut self) {
        let datagram = self.proxy.datagram;
        if (1..SMALLEST_NOTIFY).contains(&datagram) {
            self.warnings.push(format!(
                "`limits.datagram` is {datagram} bytes, so `dispatcher.oversize_udp` applies to every NOTIFY: write a size such as 1300"
            ));
        }
        let document = self.agent.document;
        let message = self.dispatcher.message.message;
        if document > message && document != Limits::default().agent.document {
            self.warnings.push(format!(
                "`limits.document` is {document} bytes, but no phone can send more than `limits.message`: write {message} or less"
            ));
        }
    }

    fn not_zero<T: Default + PartialEq>(&mut self, key: &'static str, value: T) {
        self.zeros.extend((value == T::default()).then_some(key));
    }

    fn refuse_zeros(&self, problems: &mut Problems) {
        for key in &self.zeros {
            problems
                .add(format!("`limits.{key}` is 0, so no request would be served: write a larger number"));
        }
    }
}

/// Applies the floor of the one size outside `[limits]`.
pub fn check_hep_queue(hep: &mut HepSettings, warnings: &mut Vec<String>) {
    let default = Size(HepSettings::default().queue_bytes.into());
    let Size(bytes) =
        Size(hep.queue_bytes.into()).checked("dispatcher.hep.queue_bytes", 4 << 10, default, warnings);
    hep.queue_bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
}

fn check_room(RoomLimits { memory_percent, free_disk_percent, .. }: RoomLimits) -> anyhow::Result<()> {
    for (name, percent) in [("memory_percent", memory_percent), ("free_disk_percent", free_disk_percent)] {
        if percent > 100 {
            bail!("`limits.{name}` is {percent}: write a percentage from 0 to 100");
        }
    }
    if memory_percent == 0 || free_disk_percent == 100 {
        bail!(
            "`limits.memory_percent` is 0 or `limits.free_disk_percent` is 100, so nothing would be stored: write a larger or a smaller number"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;
    use crate::config;

    /// A row of the table.
    struct Row {
        key: &'static str,
        default: &'static str,
        metric: &'static str,
        answer: &'static str,
    }

    /// Returns the rows by the name of their limit. Table rows begin with a bar and a back-tick.
    fn rows() -> BTreeMap<&'static str, Row> {
        let lines =
            include_str!("../../../../../docs/limits.md").lines().filter(|line| line.starts_with("| `"));
        lines
            .map(|line| {
                let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
                let [bound, key, default, metric, answer] = cells[..] else {
                    panic!("a row has five cells: {line}")
                };
                (bound.trim_matches('`'), Row { key, default, metric, answer })
            })
            .collect()
    }

    /// Returns the names and values of all fields of a struct from its `Debug` text, such as `message.headers`.
    fn fields(place: &str, value: &impl std::fmt::Debug) -> Vec<(String, String)> {
        let mut path = vec![place.to_owned()];
        let mut found = Vec::new();
        for line in format!("{value:#?}").lines().skip(1) {
            match line.trim().trim_end_matches(',').split_once(": ") {
                Some((name, value)) if value.ends_with('{') => path.push(name.to_owned()),
                Some((name, value)) => {
                    let value = value.trim_end_matches(".0");
                    found.push((format!("{}.{name}", path.join(".")), value.to_owned()));
                }
                None => drop(path.pop()),
            }
        }
        found
    }

    fn bounds(limits: &Limits) -> Vec<(String, String)> {
        let mut bounds = fields("dispatcher", &limits.dispatcher);
        bounds.extend(fields("dispatcher", &limits.proxy));
        bounds.extend(fields("agent", &limits.agent));
        bounds.extend(fields("document", &presence::format::pidf::DocumentLimits::default()));
        bounds.extend(fields("links", &limits.links));
        bounds.extend(fields("pbx", &limits.pbx));
        bounds.extend(fields("record", &limits.record));
        bounds.extend(fields("room", &limits.room));
        bounds.extend(fields("cluster", &limits.cluster));
        bounds.extend(fields("http", &limits.http));
        bounds.extend(fields("traces", &limits.traces));
        bounds
    }

    fn limits(settings: &[&str]) -> Limits {
        config::with(settings).unwrap().limits
    }

    #[test]
    fn every_limit_is_in_the_table_with_its_default_and_its_effect() {
        let rows = rows();
        for (bound, default) in bounds(&Limits::default()) {
            let row =
                rows.get(&*bound).unwrap_or_else(|| panic!("{bound} = {default} is not in docs/limits.md"));
            assert_eq!(row.default, default, "{bound}");
            assert!(!row.answer.is_empty(), "{bound}");
        }
    }

    #[test]
    fn each_key_sets_the_limit_of_its_row() {
        let defaults = bounds(&Limits::default());
        for (bound, row) in rows().into_iter().filter(|(_, row)| row.key.starts_with("`limits.")) {
            let with = |value| config::with(&[&format!("{}={value}", row.key.trim_matches('`'))]);
            let set = bounds(&with("7GB").or_else(|_| with("7")).unwrap().limits);

            let is_changed = set.iter().any(|limit| limit.0 == bound && !defaults.contains(limit));

            assert!(is_changed, "{} does not set {bound}", row.key);
        }
    }

    #[test]
    fn sizes_have_units() {
        let set = limits(&["limits.record_bytes=20GB", "limits.memory=4Gi", "limits.message=2 KiB"]);

        assert_eq!(set.record.bytes, 20_000_000_000);
        assert_eq!(set.room.memory, 4 << 30);
        assert_eq!(set.dispatcher.message.message, 2_048);
        assert!(set.warnings.is_empty());
    }

    #[test]
    fn a_size_of_the_history_below_its_floor_warns_and_deletes_nothing() {
        for size in [0, 20, 20_480] {
            let settings = config::with(&[&format!("limits.record_bytes={size}")]).unwrap();

            assert_eq!(settings.limits.record.bytes, u64::MAX);
            assert!(settings.warnings[0].starts_with(&format!("`limits.record_bytes` is {size} bytes")));
            assert!(settings.warnings[0].contains("a quarter of the disk"));
            assert!(settings.limits.check_for_manager().is_ok());
        }
    }

    #[test]
    fn another_size_below_its_floor_warns_and_keeps_its_default() {
        for (setting, warnings) in
            [("memory=4096", 1), ("memory=40MB", 1), ("message=60", 1), ("calendar=64", 1), ("memory=0", 0)]
        {
            let set = limits(&[&format!("limits.{setting}")]);

            assert_eq!(bounds(&set), bounds(&Limits::default()), "{setting}");
            assert_eq!(set.warnings.len(), warnings, "{setting}");
        }
    }

    #[test]
    fn the_queue_for_hep_has_a_floor_too() {
        let settings = config::with(&["dispatcher.hep.queue_bytes=8"]).unwrap();

        assert_eq!(settings.dispatcher.hep.unwrap().queue_bytes, 8 << 20);
        assert!(settings.warnings[0].starts_with("`dispatcher.hep.queue_bytes` is 8 bytes"));
    }

    #[test]
    fn an_unlikely_size_that_may_be_meant_warns_and_is_used() {
        let set = limits(&["limits.datagram=1", "limits.document=1MB"]);

        assert_eq!((set.proxy.datagram, set.agent.document), (1, 1_000_000));
        assert_eq!(set.warnings.len(), 2);
    }

    #[test]
    fn no_refusal_advises_a_value_that_deletes_the_history() {
        for (setting, advice) in [
            ("limits.record_bytes=20 gigs", "20GiB"),
            ("limits.record_bytes=1.5", "20GiB"),
            ("history.keep_days=12m", "365d"),
        ] {
            let Err(refusal) = config::with(&[setting]) else { panic!("{setting} is accepted") };

            assert!(refusal.to_string().contains(advice), "{refusal}");
        }
    }

    #[test]
    fn phones_may_not_send_more_than_managers_accept() {
        let check = |setting| limits(&[setting]).check_for_dispatcher();

        assert!(check("limits.message=61440").is_ok());
        assert!(check("limits.message=61441").unwrap_err().to_string().contains("`limits.message`"));
    }

    #[test]
    fn a_limit_of_0_is_refused_but_a_rate_of_0_sets_no_limit() {
        let check = |key| limits(&[&format!("{key}=0")]).check_for_dispatcher();

        for key in ["limits.proposals", "limits.verdict_timeout_ms"] {
            assert!(check(key).unwrap_err().to_string().contains(&format!("`{key}`")));
        }
        assert!(check("limits.requests_per_second").is_ok());
    }

    #[test]
    fn a_percentage_above_100_or_without_any_room_is_refused() {
        let check =
            |settings: &[&str]| limits(settings).check_for_manager().map_err(|error| error.to_string());

        assert_eq!(check(&["limits.memory_percent=100", "limits.free_disk_percent=0"]), Ok(()));
        let more = check(&["limits.free_disk_percent=101"]);
        assert!(more.unwrap_err().starts_with("`limits.free_disk_percent` is 101"));
        assert!(check(&["limits.memory_percent=0"]).is_err());
    }

    #[test]
    fn every_key_in_the_table_exists_and_every_setting_is_in_the_table() {
        let rows = rows();
        let keys: Vec<_> = rows.values().map(|row| row.key).filter(|key| *key != "-").collect();
        for key in &keys {
            let key = key.trim_matches('`');
            assert!(config::load(None, &[format!("{key}=1")]).is_ok(), "{key}");
        }
        for (name, _) in fields("limits", &Keys::default()) {
            assert!(keys.contains(&&*format!("`{name}`")), "{name} is not in docs/limits.md");
        }
    }

    #[test]
    fn every_metric_in_the_table_exists() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let files = [
            "roles/dispatcher",
            "roles/subscription-manager",
            "roles/auth-adapter",
            "roles/web",
            "features/history",
            "features/pbx",
            "support/traces",
        ]
        .map(|role| crates.join(role));
        let files = files.iter().map(|role| role.join("src/metrics.rs"));
        let files = files.chain([crates.join("../cluster/src/metrics.rs")]);
        let known: String = files.map(|file| std::fs::read_to_string(file).unwrap()).collect();
        for (bound, row) in rows() {
            let name = row.metric.trim_matches('`').split('{').next().unwrap_or_default();
            assert!(name == "-" || known.contains(&format!("\"{name}\"")), "{bound}: {name}");
        }
    }
}
