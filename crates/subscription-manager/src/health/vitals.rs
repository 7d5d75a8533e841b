//! The last hour at this manager, for `Admin.Vitals`: samples of ten seconds, and recent events.
//!
//! The drivers only add to the counters of a [`Tally`]. Events are found by comparing the conditions of the manager once a
//! second, and the findings of each verdict. Everything is in memory and begins anew with the process.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster::{DiskSpace, Group};
use parking_lot::Mutex;
use placement::Topology;
use presence_agent::LinkId;
use proto::v1::{NodeEvent, NodeVitals, VitalsSample, Work};
use runtime::unix_millis;
use tokio::sync::watch;
use tokio::time::sleep;
use verdict::{Finding, FindingKind, FindingSeverity, ServicePart};

use crate::groups::api_link::{ApiLink, MemberApi};
use crate::metrics::Tally;

const SAMPLE_SECONDS: u64 = 10;
const MAX_SAMPLES: usize = 360;
const REFUSAL_SECONDS: usize = 60;
const MAX_EVENTS: usize = 200;
/// The events of PBXs have their own limit. Otherwise a fault that cuts off many PBXs would displace the events that explain it.
const MAX_PBX_EVENTS: usize = 20;
const COMPARE_EVERY: Duration = Duration::from_secs(1);
const MEASURE_DISK_EVERY: Duration = Duration::from_secs(5);
/// A disk with less than this percentage free gets a warning.
const LOW_DISK_PERCENT: u64 = 10;
/// A large disk gets the warning only shortly before 16 GiB, which are always enough.
const LOW_DISK_BYTES: u64 = 20 << 30;
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Clones share their state.
#[derive(Clone, Default)]
pub struct Vitals {
    pub tally: Arc<Tally>,
    recent: Arc<Mutex<Recent>>,
}

#[derive(Default)]
struct Recent {
    samples: VecDeque<VitalsSample>,
    events: VecDeque<NodeEvent>,
    pbx_events: VecDeque<NodeEvent>,
    dispatchers: Vec<String>,
    disk: Option<DiskSpace>,
    findings: Conditions,
    /// The responses with 503 in each of the last seconds. The samples follow the wall clock, which may be set back.
    refusals: VecDeque<u64>,
}

/// What holds for some time, such as "manager m2 does not answer". Its begin and its end are events.
struct Condition {
    begin: String,
    is_bad: bool,
    /// The end of a bad condition is good, and the other way round. `None` if the next condition says enough.
    end: Option<String>,
    is_of_pbx: bool,
}

/// By a key that stays the same while the condition holds.
type Conditions = BTreeMap<String, Condition>;

type Dispatchers = watch::Receiver<BTreeMap<SocketAddr, LinkId>>;

impl Vitals {
    /// Returns the last hour. The last sample is not complete.
    pub fn report(&self, name: &str) -> NodeVitals {
        let recent = self.recent.lock();
        let (disk_size, disk_free) = recent.disk.as_ref().map_or((0, 0), |disk| (disk.size, disk.free));
        NodeVitals {
            name: name.to_owned(),
            version: VERSION.to_owned(),
            disk_size,
            disk_free,
            dispatchers: recent.dispatchers.clone(),
            samples: recent.samples.iter().copied().collect(),
            events: recent.all_events(),
        }
    }

    pub fn is_disk_low(&self) -> bool {
        self.recent
            .lock()
            .disk
            .as_ref()
            .is_some_and(|disk| disk.free < LOW_DISK_BYTES.min(disk.size / 100 * LOW_DISK_PERCENT))
    }

    /// Returns the number of responses with 503 in the last minute.
    pub fn recent_refusals(&self) -> u64 {
        self.recent.lock().refusals.iter().sum()
    }

    /// Adds an event for each finding that has begun or ended.
    pub fn record_findings(&self, findings: &[Finding]) {
        let mut recent = self.recent.lock();
        let mut known = std::mem::take(&mut recent.findings);
        recent.compare(unix_millis(), &mut known, findings.iter().filter_map(of_finding).collect());
        recent.findings = known;
    }
}

/// Records the vitals of a member. Never returns while the manager is a member.
pub async fn record(link: ApiLink, vitals: Vitals, data: PathBuf, dispatchers: Dispatchers) {
    let Ok(api) = link.api() else { return };
    let Vitals { tally, recent } = &vitals;
    let start = format!("Manager {} started with version {VERSION}", api.name);
    recent.lock().add_event(NodeEvent { at: unix_millis(), text: start, is_bad: false }, None);
    let locally = async {
        let mut known = Conditions::new();
        // The first comparison waits too, so that an election at the start is no event.
        sleep(COMPARE_EVERY).await;
        loop {
            let connected: Vec<_> = dispatchers.borrow().keys().map(ToString::to_string).collect();
            let present = local_conditions(api, &connected);
            {
                let mut recent = recent.lock();
                recent.add_counts(unix_millis() / 1_000, tally);
                recent.compare(unix_millis(), &mut known, present);
                recent.dispatchers = connected;
            }
            runtime::tick(COMPARE_EVERY).await;
        }
    };
    let of_disk = async {
        loop {
            let data = data.clone();
            let disk = runtime::spawn_blocking(move || DiskSpace::of(&data).ok()).await;
            recent.lock().disk = disk.ok().flatten();
            runtime::tick(MEASURE_DISK_EVERY).await;
        }
    };
    tokio::join!(locally, of_disk);
}

impl Recent {
    /// Moves the counts of the tally to the sample of a time, in seconds since 1970. Samples begin at multiples of their
    /// length, so that those of several managers can be added.
    fn add_counts(&mut self, seconds: u64, tally: &Tally) {
        let at = seconds - seconds % SAMPLE_SECONDS;
        // After the clock was set back, the counts go to the newest sample.
        if self.samples.back().is_none_or(|newest| newest.at < at) {
            if self.samples.len() == MAX_SAMPLES {
                self.samples.pop_front();
            }
            self.samples.push_back(VitalsSample { at, ..VitalsSample::default() });
        }
        let Some(sample) = self.samples.back_mut() else { return };
        let before = sample.refusals;
        tally.move_to(sample);
        self.refusals.push_front(sample.refusals.saturating_sub(before));
        self.refusals.truncate(REFUSAL_SECONDS);
    }

    /// Adds an event for each condition that has ended or begun, and replaces `known`.
    fn compare(&mut self, now: u64, known: &mut Conditions, present: Conditions) {
        for (_, ended) in known.iter().filter(|(key, _)| !present.contains_key(*key)) {
            if let Some(text) = ended.end.clone() {
                self.add_event(NodeEvent { at: now, text, is_bad: !ended.is_bad }, Some(ended));
            }
        }
        for (_, begun) in present.iter().filter(|(key, _)| !known.contains_key(*key)) {
            self.add_event(
                NodeEvent { at: now, text: begun.begin.clone(), is_bad: begun.is_bad },
                Some(begun),
            );
        }
        *known = present;
    }

    fn add_event(&mut self, event: NodeEvent, cause: Option<&Condition>) {
        let (events, limit) = if cause.is_some_and(|cause| cause.is_of_pbx) {
            (&mut self.pbx_events, MAX_PBX_EVENTS)
        } else {
            (&mut self.events, MAX_EVENTS)
        };
        if events.len() == limit {
            events.pop_front();
        }
        events.push_back(event);
    }

    /// Returns the oldest event first.
    fn all_events(&self) -> Vec<NodeEvent> {
        let mut all: Vec<_> = self.events.iter().chain(&self.pbx_events).cloned().collect();
        all.sort_by_key(|event| event.at);
        all
    }
}

impl Condition {
    fn keyed(begin: String, is_bad: bool, end: Option<String>) -> (String, Condition) {
        (begin.clone(), Condition { begin, is_bad, end, is_of_pbx: false })
    }
}

fn local_conditions(api: &MemberApi, dispatchers: &[String]) -> Conditions {
    let topology = api.topology.borrow().clone();
    let mut all: Conditions = api
        .demux
        .groups()
        .iter()
        .filter(|_| !api.members.is_standby())
        // Requests wait out a handover or an election.
        .filter(|group| group.status().leader.is_some() || !api.demux.serves(group.id()))
        .map(|group| of_group(group, &topology))
        .collect();
    all.extend(dispatchers.iter().map(|address| {
        let end = format!("The connection of dispatcher {address} was lost");
        Condition::keyed(format!("Dispatcher {address} connected"), false, Some(end))
    }));
    all.extend(api.work.borrow().iter().filter_map(of_work));
    all
}

fn of_group(group: &Group, topology: &Topology) -> (String, Condition) {
    let Some(leader) = group.status().leader else {
        return Condition::keyed(format!("Group {} has no leader", group.id()), true, None);
    };
    let name = topology.members.get(&leader).map_or_else(|| leader.to_string(), |member| member.name.clone());
    Condition::keyed(format!("Manager {name} leads group {}", group.id()), false, None)
}

/// The calendars and connectors of tenants are left out, because their failures would displace all other events.
fn of_work(work: &Work) -> Option<(String, Condition)> {
    let health = work.health.as_ref().filter(|health| health.is_failing())?;
    let is_of_pbx = super::WorkKind::Pbx.is_kind_of(work);
    let subject = if is_of_pbx {
        format!("The PBX of {}", work.name)
    } else if work.is_of_tenant {
        return None;
    } else if super::WorkKind::Billing.is_kind_of(work) {
        "Billing".to_owned()
    } else {
        format!("The {} {}", work.kind, work.name).trim_end().to_owned()
    };
    let begin = format!("{subject} fails: {}", health.last_error);
    let end = format!("{subject} stopped failing");
    Some((subject, Condition { begin, is_bad: true, end: Some(end), is_of_pbx }))
}

/// Groups and work have events of their own, which name the leader and the reason. Of the warnings only changes of members are events.
fn of_finding(Finding { kind, part, text, .. }: &Finding) -> Option<(String, Condition)> {
    let is_bad = kind.severity() != FindingSeverity::Warning;
    let is_event = is_bad || matches!(kind, FindingKind::Joining | FindingKind::Withdrawn);
    if !is_event || matches!(part, ServicePart::Group(_) | ServicePart::Work(_)) {
        return None;
    }
    let end = is_bad.then(|| format!("Ended: {text}"));
    Some((
        format!("{} {}", kind.name(), part.name()),
        Condition { begin: text.clone(), is_bad, end, is_of_pbx: false },
    ))
}

#[cfg(test)]
mod tests {
    use proto::v1::Health;

    use super::*;
    use crate::health::WorkKind;
    use crate::metrics::Meters;

    #[test]
    fn samples_cover_the_last_hour_and_leave_out_the_pings_of_dispatchers() {
        let (mut recent, tally) = (Recent::default(), Arc::<Tally>::default());
        let meters = Meters::registered(tally.clone());

        for second in 0..4_000 {
            for (status, branch) in [(200, "a1"), (503, "a2"), (503, "ping-7"), (100, "a3")] {
                let via = format!("Via: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bK{branch}");
                meters.responded(format!("SIP/2.0 {status} Reason\r\n{via}\r\n\r\n").as_bytes());
            }
            recent.add_counts(second, &tally);
        }

        let oldest = recent.samples[0];
        assert_eq!((recent.samples.len(), oldest.at), (MAX_SAMPLES, 400));
        assert_eq!((oldest.responses, oldest.refusals), (20, 10));
        assert_eq!(recent.refusals.iter().sum::<u64>(), 60);
    }

    #[test]
    fn a_failure_is_one_event_whatever_its_reasons_and_its_end_is_another() {
        let (mut recent, mut known) = (Recent::default(), Conditions::new());
        let billing = |last_failure, last_error: &str| Work {
            kind: "billing".into(),
            health: Some(Health {
                last_success: 1,
                last_failure,
                last_error: last_error.into(),
                ..Health::default()
            }),
            ..Work::default()
        };

        for work in [billing(0, ""), billing(2, "refused"), billing(3, "timed out"), billing(0, "")] {
            recent.compare(0, &mut known, of_work(&work).into_iter().collect());
        }

        let events: Vec<_> = recent.events.iter().map(|event| (&*event.text, event.is_bad)).collect();
        assert_eq!(events, [("Billing fails: refused", true), ("Billing stopped failing", false)]);
    }

    #[test]
    fn many_failing_pbxs_displace_no_other_event() {
        let (mut recent, mut known) = (Recent::default(), Conditions::new());
        let failing =
            |kind: WorkKind, name: String| kind.work(&name, crate::health::failing("refused".into()));
        let mut all = vec![failing(WorkKind::Billing, String::new())];
        all.extend((0..1_000).map(|number| failing(WorkKind::Pbx, format!("c{number}.test"))));

        recent.compare(0, &mut known, all.iter().filter_map(of_work).collect());

        let events = recent.all_events();
        assert_eq!((events.len(), &*events[0].text), (1 + MAX_PBX_EVENTS, "Billing fails: refused"));
    }
}
