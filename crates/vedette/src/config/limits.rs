//! `[limits]`: one table for all roles. `docs/limits.md` and the crate's `DESIGN.md` list the limits without a setting.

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

    use super::*;
    use crate::config;

    /// Returns the value and the effect of each limit that `DESIGN.md` lists by its name in the code.
    fn fixed_limits() -> BTreeMap<&'static str, (&'static str, &'static str)> {
        let manual = include_str!("../../DESIGN.md");
        let mut rows = BTreeMap::new();
        for line in manual.lines().filter(|line| line.starts_with("| `")) {
            let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
            let [name, value, effect, _metric] = cells[..] else { panic!("a row has four cells: {line}") };
            rows.insert(name.trim_matches('`'), (value, effect));
        }
        rows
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

    fn keys() -> impl Iterator<Item = &'static str> {
        config::table::all().map(|setting| setting.key).filter(|key| key.starts_with("limits."))
    }

    /// Returns the names of the limits that a key changes.
    fn set_by(key: &str) -> Vec<String> {
        let defaults = bounds(&Limits::default());
        let with = |value| config::with(&[&format!("{key}={value}")]);
        let set = bounds(&with("7GB").or_else(|_| with("777")).or_else(|_| with("7")).unwrap().limits);
        set.into_iter().filter(|limit| !defaults.contains(limit)).map(|(name, _)| name).collect()
    }

    #[test]
    fn every_limit_has_a_setting_or_is_in_the_manual_with_its_value_and_its_effect() {
        let settable: Vec<_> = keys().flat_map(set_by).collect();
        let fixed = fixed_limits();

        for (name, value) in bounds(&Limits::default()) {
            if settable.contains(&name) {
                continue;
            }
            let Some(&(listed, effect)) = fixed.get(&*name) else {
                panic!("{name} = {value} is not in crates/vedette/DESIGN.md")
            };
            assert_eq!(listed, value, "{name}");
            assert!(!effect.is_empty(), "{name}");
        }
    }

    #[test]
    fn each_key_sets_a_limit_that_no_other_key_sets() {
        let mut key_of = BTreeMap::new();
        for key in keys() {
            let names = set_by(key);

            assert!(!names.is_empty(), "{key} sets no limit");
            for name in names {
                assert_eq!(key_of.insert(name, key), None, "{key}");
            }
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
}
