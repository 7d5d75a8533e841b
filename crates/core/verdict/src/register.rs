//! The dispatchers and API servers that one manager has seen.
//!
//! These processes are not in the topology, and may start anywhere. So a process counts as failed if it falls silent without having
//! announced its stop, until it returns, a new process of its role replaces it, an operator removes it, or an hour has passed.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::v1::SettingInForce;

use crate::failed_requests::{OutcomesPart, ReceivedParts, RequestOutcomes};

/// A process without contact for longer is down. Dispatchers and API servers make contact at least once a second.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(5);
/// A virtual address is at no host while it moves. VRRP needs three missed advertisements for that, by default under 4 s.
const MAX_ADDRESS_MOVE: Duration = Duration::from_secs(4);
const FORGET_AFTER: Duration = Duration::from_secs(3_600);
const MAX_PROCESSES: usize = 1_024;
const MAX_ANNOUNCEMENT_BYTES: usize = 320;
/// Begins the word of an announcement that has the uptime.
const UPTIME_MS: &str = "up-ms=";
/// Begins the word of an announcement that has a setting.
const SWITCH: &str = "dispatcher.";
/// A word of an announcement after a refused reload.
const REFUSED_SETTINGS: &str = "refused-settings";

/// `now` is the time since any fixed moment, on a monotonic clock.
#[derive(Clone, Debug, Default)]
pub struct ProcessRegister {
    entries: BTreeMap<(ProcessRole, String), Entry>,
    first_contact: Option<Duration>,
}

/// What a process reports with each ping or probe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessContact {
    pub role: ProcessRole,
    pub name: String,
    pub version: String,
    /// The process stops as planned, or another process has replaced it.
    pub is_leaving: bool,
    /// The UDP listeners from which a dispatcher can send, and those whose address its host lacks.
    pub listeners: Vec<String>,
    pub absent_listeners: Vec<String>,
    /// All public listeners of a dispatcher, of any transport; empty if the dispatcher or the manager is of 0.5.0.
    pub configured_listeners: Vec<String>,
    /// An operator has said that the process is gone for good.
    pub is_removed: bool,
    /// `None` for an API server.
    pub outcomes: Option<RequestOutcomes>,
    /// The process has refused its changed settings, and runs with the former ones.
    pub has_refused_settings: bool,
    /// The settings of a dispatcher whose default depends on the founding; empty if the dispatcher or the manager is of 0.5.0.
    pub settings: Vec<SettingInForce>,
    /// The time since the start of the process. Zero in the report of a manager.
    pub uptime: Duration,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessSighting {
    pub contact: ProcessContact,
    pub silent_for: Duration,
    /// For how long the process had been in contact without a break.
    pub connected_for: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProcessRole {
    #[default]
    Dispatcher,
    ApiServer,
}

#[derive(Clone, Debug)]
struct Entry {
    contact: ProcessContact,
    connected_since: Duration,
    last_seen: Duration,
    /// The first known start; `None` if this process is not new, or has replaced another process.
    new_since: Option<Duration>,
    /// The absent listeners that the process had within `MAX_ADDRESS_MOVE`, each with the last contact at which it had the listener.
    moving: BTreeMap<String, Duration>,
    parts: ReceivedParts,
}

impl ProcessRegister {
    /// Records a contact. Returns false if the register was full, and has dropped the process with the oldest contact.
    pub fn record(&mut self, contact: ProcessContact, now: Duration) -> bool {
        let key = (contact.role, contact.name.clone());
        // To a manager that has just started, the processes that the other managers know appear one after the other.
        let is_new = now > *self.first_contact.get_or_insert(now) + MAX_SILENCE;
        let known = self.entries.get(&key);
        // The first contact is not the start. A new manager may meet an old process late, and would take it for a replacement.
        let started_at = now.saturating_sub(contact.uptime);
        let new_since = known.map_or(is_new.then_some(started_at), |known| known.new_since);
        let connected = known.filter(|known| known.silent_for(now) <= MAX_SILENCE);
        let connected_since = connected.map_or(now, |known| known.connected_since);
        // The first contacts after a break may have waited in a queue, and then they report a loss of long ago.
        let steady = connected.filter(|_| now > connected_since + MAX_SILENCE);
        let moving = steady.map(|known| known.moving_listeners(&contact, now)).unwrap_or_default();
        if connected.is_none() && !contact.is_removed {
            // The address is in use again, so its next loss must be a finding.
            let is_in_use = |address: &String| contact.configured_listeners.contains(address);
            for entry in self.entries.values_mut() {
                entry.contact.is_removed &= !entry.contact.configured_listeners.iter().any(is_in_use);
            }
        }
        // Parts from before a break may name domains that have recovered since.
        let unbroken = self.entries.remove(&key).filter(|known| known.silent_for(now) <= MAX_SILENCE);
        let parts = unbroken.map(|known| known.parts).unwrap_or_default();
        self.entries
            .insert(key, Entry { contact, connected_since, last_seen: now, new_since, moving, parts });
        if self.entries.len() <= MAX_PROCESSES {
            return true;
        }
        let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.last_seen);
        if let Some(key) = oldest.map(|(key, _)| key.clone()) {
            self.entries.remove(&key);
        }
        false
    }

    /// Records the part of the outcomes in a dispatcher's ping, or that the ping has no part. Call it after [`Self::record`].
    pub fn record_part(&mut self, dispatcher: &str, part: Option<OutcomesPart>) {
        if let Some(entry) = self.entries.get_mut(&(ProcessRole::Dispatcher, dispatcher.to_owned())) {
            entry.parts.record(part);
        }
    }

    /// Records that a failed process is gone for good. The entry is later than the last contact at any manager, so one register is enough.
    pub fn record_removal(&mut self, contact: ProcessContact, now: Duration) {
        let stopped_at = now.saturating_sub(MAX_SILENCE + Duration::from_millis(1));
        self.record(ProcessContact { is_leaving: true, is_removed: true, ..contact }, stopped_at);
    }

    /// Returns the processes. Those that have left are included, because another manager may have missed their last contact.
    pub fn sightings(&mut self, now: Duration) -> Vec<ProcessSighting> {
        self.entries.retain(|_, entry| entry.silent_for(now) < FORGET_AFTER);
        self.mark_replaced(now);
        let sighting = |entry: &Entry| ProcessSighting {
            contact: entry.reported_contact(now),
            silent_for: entry.silent_for(now),
            connected_for: entry.last_seen.saturating_sub(entry.connected_since),
        };
        self.entries.values().map(sighting).collect()
    }

    /// Returns the inner addresses of the dispatchers that could take the phones of another one.
    pub fn dispatchers(&self, now: Duration) -> impl Iterator<Item = &str> {
        let running = self.entries.values().filter(move |entry| entry.silent_for(now) <= MAX_SILENCE);
        let dispatchers = running.filter(|entry| entry.contact.role == ProcessRole::Dispatcher);
        let staying = dispatchers.filter(|entry| !entry.contact.is_leaving);
        staying.map(|entry| entry.contact.name.as_str())
    }

    fn mark_replaced(&mut self, now: Duration) {
        let staying = self.entries.values_mut().filter(|entry| !entry.contact.is_leaving);
        let (failed, mut running): (Vec<_>, Vec<_>) =
            staying.partition(|entry| entry.silent_for(now) > MAX_SILENCE);
        for entry in failed {
            let successors = running.iter_mut().filter(|other| {
                other.contact.role == entry.contact.role && other.new_since > Some(entry.last_seen)
            });
            if let Some(successor) = successors.min_by_key(|other| other.new_since) {
                successor.new_since = None;
                entry.contact.is_leaving = true;
            }
        }
    }
}

impl ProcessContact {
    /// The header of a dispatcher's ping, and the metadata of an API server's probe, that has the announcement.
    pub const HEADER: &str = "vedette-process";
    /// The header with the result of [`ProcessRegister::dispatchers`], in a provisional response to a ping.
    pub const DISPATCHERS_HEADER: &str = "vedette-dispatchers";
    /// The header of a ping whose dispatcher has received nothing from the manager since its last pings. The value is their number.
    pub const UNANSWERED_HEADER: &str = "vedette-unanswered";

    /// Returns the announcement of a process of this build, such as `0.6.0 running 10.0.0.1:7000 up-ms=2500`.
    pub fn announcement(
        name: &str,
        uptime: Duration,
        is_leaving: bool,
        has_refused_settings: bool,
    ) -> String {
        let state = if is_leaving { "leaving" } else { "running" };
        let uptime = format!("{UPTIME_MS}{}", uptime.as_millis());
        let mut words = vec![env!("CARGO_PKG_VERSION"), state, name, &uptime];
        if has_refused_settings {
            words.push(REFUSED_SETTINGS);
        }
        words.join(" ")
    }

    /// Returns a further word for an announcement, such as ` dispatcher.direct_calls=true`. The value is empty if the default applies.
    pub fn switch_word(name: &str, value: Option<bool>) -> String {
        format!(" {SWITCH}{name}={}", value.map(|is_on| is_on.to_string()).unwrap_or_default())
    }

    /// Returns a dispatcher of which only a public address is known, for [`ProcessRegister::record_removal`].
    pub fn of_address(address: &str) -> ProcessContact {
        let configured_listeners = vec![address.to_owned()];
        ProcessContact { name: address.to_owned(), configured_listeners, ..ProcessContact::default() }
    }

    pub(crate) fn all_listeners(&self) -> impl Iterator<Item = &String> {
        self.listeners.iter().chain(&self.absent_listeners)
    }

    /// Reads an announcement. A later version may add words.
    pub fn announced(role: ProcessRole, announcement: &[u8]) -> Option<ProcessContact> {
        if announcement.len() > MAX_ANNOUNCEMENT_BYTES {
            return None;
        }
        let mut words = str::from_utf8(announcement).ok()?.split_whitespace();
        let version = words.next()?.to_owned();
        let is_leaving = words.next()? == "leaving";
        let name = words.next()?.to_owned();
        let uptime = words.clone().find_map(|word| word.strip_prefix(UPTIME_MS)?.parse().ok());
        let settings = words.clone().filter_map(announced_switch).collect();
        let has_refused_settings = words.any(|word| word == REFUSED_SETTINGS);
        Some(ProcessContact {
            role,
            name,
            version,
            is_leaving,
            has_refused_settings,
            settings,
            uptime: Duration::from_millis(uptime.unwrap_or(0)),
            ..ProcessContact::default()
        })
    }
}

impl ProcessSighting {
    pub fn is_running(&self) -> bool {
        self.silent_for <= MAX_SILENCE
    }

    pub fn is_running_dispatcher(&self) -> bool {
        self.contact.role == ProcessRole::Dispatcher && self.is_running()
    }
}

impl ProcessRole {
    pub fn name(self) -> &'static str {
        match self {
            ProcessRole::Dispatcher => "dispatcher",
            ProcessRole::ApiServer => "api_server",
        }
    }
}

impl Entry {
    /// Returns the value of `moving` after the next contact.
    fn moving_listeners(&self, next: &ProcessContact, now: Duration) -> BTreeMap<String, Duration> {
        let mut moving = self.moving.clone();
        for lost in next.absent_listeners.iter().filter(|absent| self.contact.listeners.contains(absent)) {
            moving.insert(lost.clone(), self.last_seen);
        }
        moving.retain(|listener, since| {
            next.absent_listeners.contains(listener) && now < *since + MAX_ADDRESS_MOVE
        });
        moving
    }

    /// Returns the last contact, in which a moving address still belongs to this process. So an ordinary move is no outage.
    fn reported_contact(&self, now: Duration) -> ProcessContact {
        let mut contact = self.contact.clone();
        if let Some(outcomes) = &mut contact.outcomes {
            self.parts.complete(outcomes);
        }
        for (listener, since) in &self.moving {
            if now < *since + MAX_ADDRESS_MOVE {
                contact.absent_listeners.retain(|absent| absent != listener);
                contact.listeners.push(listener.clone());
            }
        }
        contact
    }

    fn silent_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_seen)
    }
}

fn announced_switch(word: &str) -> Option<SettingInForce> {
    let (key, value) = word.split_once('=').filter(|_| word.starts_with(SWITCH))?;
    let set_by = if value.is_empty() { "" } else { key };
    Some(SettingInForce { key: key.into(), value: value.into(), set_by: set_by.into(), ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_process_replaces_one_failed_process_and_an_older_process_replaces_none() {
        let mut register = ProcessRegister::default();
        for name in ["a", "b"] {
            register.record(contact(name), Duration::from_secs(2));
        }
        let met_late = ProcessContact { uptime: Duration::from_secs(9), ..contact("old") };
        register.record(met_late, Duration::from_secs(10));
        assert_eq!(failed(&mut register, 10), ["a", "b"]);

        register.record(contact("new"), Duration::from_secs(11));

        assert_eq!(failed(&mut register, 11), ["b"]);
        assert_eq!(failed(&mut register, 12), ["b"]);
        assert_eq!(failed(&mut register, 4_000), [""; 0]);
    }

    #[test]
    fn a_lost_address_is_absent_only_after_the_time_of_a_move() {
        let mut register = ProcessRegister::default();
        let holder = ProcessContact { listeners: vec!["192.0.2.1:5060".into()], ..contact("a") };
        let former = ProcessContact { absent_listeners: holder.listeners.clone(), ..contact("a") };
        for second in 0..=10 {
            register.record(holder.clone(), Duration::from_secs(second));
        }

        for (second, reported) in [(11, &holder), (13, &holder), (14, &former)] {
            let now = Duration::from_secs(second);
            register.record(former.clone(), now);

            assert_eq!(register.sightings(now)[0].contact, *reported, "at {second} s");
        }
    }

    #[test]
    fn a_full_register_drops_the_oldest_contact() {
        let mut register = ProcessRegister::default();
        for number in 0..MAX_PROCESSES as u64 {
            assert!(register.record(contact(&number.to_string()), Duration::from_millis(number)));
        }

        assert!(!register.record(contact("new"), Duration::from_secs(2)));

        let sightings = register.sightings(Duration::from_secs(2));
        assert_eq!((sightings.len(), &*sightings[0].contact.name), (MAX_PROCESSES, "1"));
    }

    #[test]
    fn only_running_dispatchers_that_stay_are_listed() {
        let mut register = ProcessRegister::default();
        let api_server = ProcessContact { role: ProcessRole::ApiServer, ..contact("api") };
        let now = Duration::from_secs(60);
        register.record(contact("failed"), Duration::ZERO);

        for contact in [contact("a"), api_server, ProcessContact { is_leaving: true, ..contact("b") }] {
            register.record(contact, now);
        }

        assert_eq!(Vec::from_iter(register.dispatchers(now)), ["a"]);
    }

    #[test]
    fn an_announcement_is_read_as_it_is_written() {
        let read = |text: &str| ProcessContact::announced(ProcessRole::Dispatcher, text.as_bytes());
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let uptime = Duration::from_millis(2_500);

        assert_eq!(
            read(&ProcessContact::announcement("a:1", uptime, true, true)),
            Some(ProcessContact {
                version,
                uptime,
                is_leaving: true,
                has_refused_settings: true,
                ..contact("a:1")
            })
        );
        assert_eq!(read("0.4.0 running"), None);
        assert_eq!(read(&"a ".repeat(500)), None);
    }

    fn contact(name: &str) -> ProcessContact {
        ProcessContact { name: name.into(), ..ProcessContact::default() }
    }

    fn failed(register: &mut ProcessRegister, second: u64) -> Vec<String> {
        let sightings = register.sightings(Duration::from_secs(second)).into_iter();
        sightings
            .filter(|seen| !seen.is_running() && !seen.contact.is_leaving)
            .map(|seen| seen.contact.name)
            .collect()
    }
}
