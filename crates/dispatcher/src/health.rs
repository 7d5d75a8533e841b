//! Reports which managers serve, to logs, metrics and probes.
//!
//! Metrics and probes show each change at once. The log shows only changes that last: one line when no manager serves, however many
//! there are, and one when a manager serves again.

use std::collections::BTreeMap;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use placement::timeouts;
use proxy::managers::ManagerId;
use sip::Instant;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::link::Link;
use crate::members::Members;
use crate::metrics::Metrics;

pub struct Health {
    seen: Mutex<Seen>,
    live: watch::Sender<bool>,
}

struct Seen {
    /// The names of the managers that were live at the last update.
    live: BTreeMap<ManagerId, String>,
    outage_log: OutageLog,
}

/// The state of the managers as it was logged.
struct OutageLog {
    /// Whether any manager has been live.
    has_begun: bool,
    /// Whether any manager serves.
    service: LoggedState,
    managers: BTreeMap<ManagerId, LoggedState>,
}

/// A state as it was logged, and since when it differs.
#[derive(Clone, Copy)]
struct LoggedState {
    logged: bool,
    differs_since: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HealthEvent {
    NoneServes,
    ServedAgain,
    Manager { id: ManagerId, serves: bool },
}

/// A shorter change is not logged. An election takes less.
const LEAST_DURATION: Duration = timeouts::ELECTION;
/// Time for the managers of a new cluster to start before their absence is logged.
const START_TIME: Duration = Duration::from_secs(30);

impl Health {
    pub fn new() -> Health {
        let seen = Mutex::new(Seen { live: BTreeMap::new(), outage_log: OutageLog::new() });
        Health { seen, live: watch::Sender::new(false) }
    }

    /// Returns whether a manager serves, as it changes.
    pub fn live(&self) -> watch::Receiver<bool> {
        self.live.subscribe()
    }

    /// Updates logs, metrics and probes. `serving` returns the managers that serve.
    pub fn update(
        &self,
        members: &ArcSwap<Members>,
        serving: impl FnOnce() -> Vec<ManagerId>,
        now: Instant,
        metrics: &Metrics,
    ) {
        let mut seen = self.seen.lock();
        let Seen { live, outage_log } = &mut *seen;
        // Under the lock, so that an outdated list cannot restore a manager that left.
        let (members, serving) = (members.load(), serving());
        let serves = |link: &Link| serving.contains(&link.id);
        live.retain(|id, name| {
            let stays = members.link(*id).is_some_and(|link| serves(link));
            if !stays {
                metrics.manager_live(name, false);
            }
            stays
        });
        for link in members.links().filter(|link| serves(link)) {
            if live.insert(link.id, link.name.clone()).is_none() {
                metrics.manager_live(&link.name, true);
            }
        }
        let is_live = !live.is_empty();
        self.live.send_if_modified(|known| std::mem::replace(known, is_live) != is_live);
        let states = members.links().map(|link| (link.id, live.contains_key(&link.id)));
        for event in outage_log.note(&states.collect::<Vec<_>>(), now) {
            log(event, &members);
        }
    }
}

fn log(event: HealthEvent, members: &Members) {
    match event {
        HealthEvent::NoneServes => warn!(
            managers = members.failures(),
            "No manager serves: requests wait for one for up to 3 s, and are then answered 503"
        ),
        HealthEvent::ServedAgain => info!("Managers serve again"),
        HealthEvent::Manager { id, serves } => {
            let Some(link) = members.link(id) else { return };
            match serves {
                true => info!(manager = link.name, "A manager serves"),
                false => info!(
                    manager = link.name,
                    reason = link.failure(),
                    "A manager does not serve: the others get its requests"
                ),
            }
        }
    }
}

impl OutageLog {
    fn new() -> OutageLog {
        // Assumes a manager at the start, so that only a lasting absence is logged.
        let service = LoggedState { logged: true, differs_since: None };
        OutageLog { has_begun: false, service, managers: BTreeMap::new() }
    }

    /// Takes all members and whether each serves; returns what to log.
    fn note(&mut self, members: &[(ManagerId, bool)], now: Instant) -> Vec<HealthEvent> {
        self.managers.retain(|id, _| members.iter().any(|(member, _)| member == id));
        let any = members.iter().any(|(_, serves)| *serves);
        self.has_begun |= any;
        let min_duration = if self.has_begun { LEAST_DURATION } else { START_TIME };
        match self.service.note(any, min_duration, now) {
            Some(false) => return vec![HealthEvent::NoneServes],
            Some(true) => {
                // The line for all managers replaces their own; a manager that is still missing is logged later.
                self.managers = members
                    .iter()
                    .map(|(id, _)| (*id, LoggedState { logged: true, differs_since: None }))
                    .collect();
                return vec![HealthEvent::ServedAgain];
            }
            None if !any || !self.service.logged => return Vec::new(),
            None => {}
        }
        let changed = members.iter().filter_map(|(id, serves)| {
            let known = self.managers.get(id).copied();
            let mut state = known.unwrap_or(LoggedState { logged: false, differs_since: None });
            let min_duration = if known.is_some() { LEAST_DURATION } else { Duration::ZERO };
            let event = state.note(*serves, min_duration, now);
            if known.is_some() || event.is_some() {
                self.managers.insert(*id, state);
            }
            event.map(|serves| HealthEvent::Manager { id: *id, serves })
        });
        changed.collect()
    }
}

impl LoggedState {
    /// Returns the state if it must be logged now.
    fn note(&mut self, is: bool, lasts: Duration, now: Instant) -> Option<bool> {
        if is == self.logged {
            self.differs_since = None;
            return None;
        }
        let since = *self.differs_since.get_or_insert(now);
        if now - since < lasts {
            return None;
        }
        *self = LoggedState { logged: is, differs_since: None };
        Some(is)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ManagerId = ManagerId(1);
    const OTHER: ManagerId = ManagerId(2);

    /// Returns the log over time, with an update every 250 ms.
    fn events(state: impl Fn(u64) -> [bool; 2], until: u64) -> Vec<(u64, HealthEvent)> {
        let mut outage_log = OutageLog::new();
        let looks = (0..until).step_by(250);
        let events = looks.flat_map(|now| {
            let [one, other] = state(now);
            outage_log
                .note(&[(ONE, one), (OTHER, other)], Instant(now))
                .into_iter()
                .map(move |event| (now, event))
        });
        events.collect()
    }

    fn serves(id: ManagerId, serves: bool) -> HealthEvent {
        HealthEvent::Manager { id, serves }
    }

    #[test]
    fn an_outage_of_all_managers_is_one_line_and_its_end_another() {
        let lines =
            events(|now| [!(10_000..60_000).contains(&now), !(10_000..60_500).contains(&now)], 90_000);

        let begun = [(0, serves(ONE, true)), (0, serves(OTHER, true))];
        assert_eq!(
            lines,
            [&begun[..], &[(11_000, HealthEvent::NoneServes), (61_000, HealthEvent::ServedAgain)]].concat()
        );
    }

    #[test]
    fn a_short_outage_is_not_logged() {
        let lines =
            events(|now| [now < 10_000 || now % 1_000 == 0, now < 10_000 || now % 1_000 == 500], 90_000);

        assert_eq!(lines, [(0, serves(ONE, true)), (0, serves(OTHER, true))]);
    }

    #[test]
    fn the_failure_and_the_return_of_one_manager_are_logged() {
        let lines = events(|now| [true, !(10_000..20_000).contains(&now)], 30_000);

        assert_eq!(lines[2..], [(11_000, serves(OTHER, false)), (21_000, serves(OTHER, true))]);
    }

    #[test]
    fn the_absence_of_managers_is_logged_after_half_a_minute_at_the_start() {
        assert_eq!(
            events(|now| [now >= 20_000; 2], 60_000),
            [(20_000, serves(ONE, true)), (20_000, serves(OTHER, true))]
        );
        assert_eq!(events(|_| [false; 2], 60_000), [(30_000, HealthEvent::NoneServes)]);
    }
}
