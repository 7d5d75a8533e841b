//! `[limits]`: one table for all roles. `docs/limits.md` lists all limits, including those without a setting.

use anyhow::bail;
use serde::Deserialize;
use subscription_manager::config::{LinkLimits, RoomLimits};

use super::Problems;
use super::table::LimitKeys;

/// In bytes.
const SMALLEST_NOTIFY: usize = 256;

/// The limits of each part, which documents them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "LimitKeys")]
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
    pub(super) zeros: Vec<&'static str>,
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
        problems.add_zeros(&self.zeros);
        problems.end()
    }

    pub fn check_for_manager(&self) -> anyhow::Result<()> {
        let mut problems = Problems::default();
        problems.add_zeros(&self.zeros);
        problems.take(check_room(self.room), ());
        problems.end()
    }

    /// These sizes are used: a small `datagram` sends every NOTIFY over TCP, which may be meant.
    pub(super) fn warn_of_unlikely_sizes(&self, warnings: &mut Vec<String>) {
        let datagram = self.proxy.datagram;
        if (1..SMALLEST_NOTIFY).contains(&datagram) {
            warnings.push(format!(
                "`limits.datagram` is {datagram} bytes, so `dispatcher.oversize_udp` applies to every NOTIFY: write a size such as 1300"
            ));
        }
        let document = self.agent.document;
        let message = self.dispatcher.message.message;
        if document > message && document != Limits::default().agent.document {
            warnings.push(format!(
                "`limits.document` is {document} bytes, but no phone can send more than `limits.message`: write {message} or less"
            ));
        }
    }
}

fn check_room(RoomLimits { memory_percent, free_disk_percent, .. }: RoomLimits) -> anyhow::Result<()> {
    for (name, percent) in [("memory_percent", memory_percent), ("free_disk_percent", free_disk_percent)] {
        if percent > 100 {
            bail!("`limits.{name}` is {percent}: write a percentage from 0 to 100");
        }
    }
    if memory_percent == 0 {
        bail!("`limits.memory_percent` is 0, so nothing would be stored: write the usable part, such as 85");
    }
    if free_disk_percent == 100 {
        bail!(
            "`limits.free_disk_percent` is 100, so nothing would be stored: write the part that stays free, such as 10"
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
        let lines = include_str!("../../../../docs/limits.md").lines().filter(|line| line.starts_with("| `"));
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
            let set = bounds(&with("7GB").or_else(|_| with("777")).or_else(|_| with("7")).unwrap().limits);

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
    }

    #[test]
    fn a_size_of_the_history_below_its_floor_warns_and_deletes_nothing() {
        for size in [0, 20, 20_480] {
            let settings = config::with(&[&format!("limits.record_bytes={size}")]).unwrap();

            assert_eq!(settings.limits.record.bytes, i64::MAX as u64);
            assert!(settings.warnings[0].starts_with(&format!("`limits.record_bytes` is {size} bytes")));
            assert!(settings.warnings[0].contains("a quarter of the disk"));
            assert!(settings.limits.check_for_manager().is_ok());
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
        let set = config::with(&["limits.datagram=1", "limits.document=1MB"]).unwrap();

        assert_eq!((set.limits.proxy.datagram, set.limits.agent.document), (1, 1_000_000));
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
        for name in config::table::all().map(|setting| setting.key).filter(|key| key.starts_with("limits.")) {
            assert!(keys.contains(&&*format!("`{name}`")), "{name} is not in docs/limits.md");
        }
    }

    #[test]
    fn every_metric_in_the_table_exists() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let files = [
            "dispatcher",
            "subscription-manager",
            "auth-adapter",
            "office/api",
            "core/history",
            "office/office-services",
            "office/pbx",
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
