//! The operator's overview: whether phones are served, the parts of the service, and the last hour.
//!
//! A dispatcher answers 503 itself while no manager serves, and no manager counts those responses. So the page also concludes
//! from the state of the cluster that phones are refused.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use http_api::json::{BackgroundWork, StandbyCopy, Work};
use proto::op;
use proto::v1::{self, VitalsSample};

use super::cluster::{Manager, managers, optional, replicas};
use super::graph::{Graph, Unit, summed};
use crate::pages::session::unix_now;
use crate::pages::view::Moment;
use crate::pages::visitor::{Answer, Frame, Visitor, rendered, sentence};
use crate::pages::{Pages, Shared};

/// As in the alert VedetteStandbyBehind.
const MAX_LAG_MS: u64 = 5_000;
/// Responses with 503 keep the page red for this many seconds.
const RECENT: u64 = 60;
const MAX_EVENTS: usize = 40;
/// Managers that report the same text within this many milliseconds have seen one event.
const SAME_EVENT: u64 = 6_000;
/// A disk with less than this percentage free is marked.
const LOW_DISK: u64 = 10;

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage {
    frame: Frame,
    /// Why phones are refused, one sentence each.
    refusals: Vec<String>,
    /// What needs attention although phones are served.
    warnings: Vec<String>,
    managers: Vec<(Manager, Machine)>,
    /// The addresses, each with the managers to which it is connected.
    dispatchers: BTreeMap<String, Vec<String>>,
    work: Vec<Work>,
    graphs: Vec<Graph>,
    events: Vec<Event>,
}

/// Empty for a manager that does not answer.
#[derive(Default)]
struct Machine {
    version: String,
    disk: String,
    is_disk_low: bool,
}

struct Event {
    at: u64,
    text: String,
    is_bad: bool,
    seen_by: Vec<String>,
}

pub async fn page(pages: Shared, visitor: Visitor) -> Answer {
    let caller = visitor.logged_in()?;
    pages.service.gate.access.check::<op::Vitals>(caller)?;
    let (status, members) =
        tokio::join!(pages.service.cluster.status(caller), optional(pages.service.cluster.members(caller)));
    let (status, members) = (status?, members.unwrap_or_default().members);
    let nodes: Vec<_> = status.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect();
    let answering = status.iter().filter(|(_, answer)| answer.is_ok()).map(|(address, _)| &**address);
    let vitals = vitals(&pages, answering).await;
    let managers: Vec<_> = managers(&status, &members)
        .into_iter()
        .map(|manager| {
            let machine = vitals.iter().find(|node| node.name == manager.name).map(Machine::of);
            (manager, machine.unwrap_or_default())
        })
        .collect();
    let mut dispatchers = BTreeMap::<_, Vec<_>>::new();
    for node in &vitals {
        for address in &node.dispatchers {
            dispatchers.entry(address.clone()).or_default().push(node.name.clone());
        }
    }
    let (work, now) = (Work::of(nodes.iter().copied()), unix_now());
    let samples = summed(vitals.iter().flat_map(|node| &node.samples));
    let page = OverviewPage {
        frame: visitor.frame(),
        refusals: refusals(&nodes, &vitals, now),
        warnings: warnings(&nodes, &managers, &work),
        managers,
        dispatchers,
        work,
        graphs: graphs(&samples, now),
        events: events(&vitals),
    };
    Ok(rendered(&page).into_response())
}

/// Asks each manager, also one that does not serve, because its events have the reason.
async fn vitals(pages: &Pages, addresses: impl Iterator<Item = &str>) -> Vec<v1::NodeVitals> {
    let managers = &pages.service.managers;
    let calls = addresses.map(|address| {
        managers.read_preferring::<op::Vitals>(move |known| known == address, v1::VitalsRequest {})
    });
    let mut all: Vec<_> = join_all(calls.collect::<Vec<_>>()).await.into_iter().flatten().collect();
    // Another manager answers in place of a manager that is down.
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all.dedup_by(|one, other| one.name == other.name);
    all
}

fn refusals(nodes: &[&v1::NodeStatus], vitals: &[v1::NodeVitals], now: u64) -> Vec<String> {
    if nodes.is_empty() {
        return vec!["No manager answers. Start the managers, or look at the network to them.".to_owned()];
    }
    // A promotion is refused while most managers of the serving site answer.
    let voters =
        nodes.iter().map(|node| node.members.iter().filter(|member| !member.is_standby).count()).max();
    let answering = nodes.iter().filter(|node| !node.is_standby).count();
    let can_promote = answering < nodes.len() && Some(2 * answering) <= voters;
    let remedy = match can_promote {
        true => {
            "Look at the network to the serving site. Only if that site is lost, run `vedette ctl site promote`."
        }
        false => "Bring back a majority of the managers with their disks, or restore a backup.",
    };
    let leaderless = replicas(nodes).into_iter().filter(|group| group.leader.is_empty());
    let mut all = match &*leaderless.map(|group| group.name).collect::<Vec<_>>() {
        [] => Vec::new(),
        [name] => vec![format!("{name} has no leader. {remedy}")],
        names => vec![format!("{} have no leader. {remedy}", names.join(", "))],
    };
    // A manager lists its dispatchers from its first sample on.
    let is_known = vitals.len() == nodes.len() && vitals.iter().all(|node| !node.samples.is_empty());
    if is_known && vitals.iter().all(|node| node.dispatchers.is_empty()) {
        all.push("No dispatcher is connected to a manager, so no request of a phone arrives.".to_owned());
    }
    for node in vitals {
        let recent = node.samples.iter().filter(|sample| sample.at.saturating_add(RECENT) >= now);
        let count = recent.fold(0_u64, |sum, sample| sum.saturating_add(sample.refusals));
        if count > 0 {
            let requests = if count == 1 { "request" } else { "requests" };
            all.push(format!(
                "Manager {} answered {count} {requests} with 503 in the last minute. The events may have the reason.",
                node.name
            ));
        }
    }
    all
}

fn warnings(nodes: &[&v1::NodeStatus], managers: &[(Manager, Machine)], work: &[Work]) -> Vec<String> {
    let mut all = Vec::new();
    for (manager, machine) in managers.iter().filter(|_| !nodes.is_empty()) {
        if let Some(reason) = &manager.error {
            all.push(format!("Manager {} does not answer. {}", manager.name, sentence(reason)));
        } else if machine.version.is_empty() {
            all.push(format!("Manager {} sends no figures: finish the upgrade.", manager.name));
        } else if machine.is_disk_low {
            all.push(format!("The disk of manager {} has only {} free.", manager.name, machine.disk));
        }
    }
    for node in nodes {
        let least = node.groups.iter().filter_map(StandbyCopy::of).max_by_key(|copy| copy.lag_ms);
        let behind = least.filter(|copy| copy.lag_ms > MAX_LAG_MS);
        all.extend(behind.map(|copy| {
            format!("Standby {} has the changes only until {}.", node.name, copy.complete_until)
        }));
    }
    let versions = managers.iter().map(|(_, machine)| &machine.version).filter(|version| !version.is_empty());
    if versions.collect::<BTreeSet<_>>().len() > 1 {
        all.push("The managers run different versions.".to_owned());
    }
    if nodes.iter().any(|node| !node.diverged.is_empty()) {
        all.push("The copies of two managers differ: see the log of the managers.".to_owned());
    }
    for billing in work.iter().filter(|work| work.kind == BackgroundWork::Billing && work.is_failing()) {
        let reason = sentence(&billing.remark());
        all.push(format!("Billing or the accounts file cannot be used, so new and changed accounts may be refused. {reason}"));
    }
    let is_own = |work: &&Work| {
        work.kind == BackgroundWork::Pbx || !work.is_of_tenant && work.kind != BackgroundWork::Billing
    };
    let failing = work.iter().filter(|work| work.is_failing()).filter(is_own);
    all.extend(
        failing.map(|work| {
            format!("The last attempt of {} failed; the table below has the reason.", work.title())
        }),
    );
    all
}

fn graphs(samples: &[VitalsSample], now: u64) -> Vec<Graph> {
    let graph = |title, unit| Graph::new(title, unit, samples, now);
    let refusals = graph("Responses with 503", Unit::PerSecond(|sample| sample.refusals));
    vec![
        graph("Responses to phones", Unit::PerSecond(|sample| sample.responses)),
        Graph { is_bad: true, ..refusals },
        graph("NOTIFYs", Unit::PerSecond(|sample| sample.notifies)),
        graph("Committed commands", Unit::PerSecond(|sample| sample.commits)),
        graph("Time to commit", Unit::MeanTime(|sample| (sample.commit_microseconds, sample.commits))),
        graph(
            "Time from change to NOTIFY",
            Unit::MeanTime(|sample| (sample.change_microseconds, sample.changes)),
        ),
    ]
}

/// Returns the newest events first.
fn events(vitals: &[v1::NodeVitals]) -> Vec<Event> {
    let mut reported: Vec<_> =
        vitals.iter().flat_map(|node| node.events.iter().map(move |event| (event, &node.name))).collect();
    reported.sort_by_key(|(event, _)| event.at);
    let mut all = Vec::<Event>::new();
    for (v1::NodeEvent { at, text, is_bad }, manager) in reported {
        let mut near = all.iter_mut().rev().take_while(|known| at - known.at <= SAME_EVENT);
        match near.find(|known| known.text == *text && !known.seen_by.contains(manager)) {
            Some(known) => known.seen_by.push(manager.clone()),
            None => all.push(Event {
                at: *at,
                text: text.clone(),
                is_bad: *is_bad,
                seen_by: vec![manager.clone()],
            }),
        }
    }
    all.into_iter().rev().take(MAX_EVENTS).collect()
}

impl Machine {
    fn of(node: &v1::NodeVitals) -> Machine {
        let gibibytes = |bytes: u64| bytes as f64 / f64::from(1 << 30);
        let disk = format!("{:.1} of {:.1} GiB", gibibytes(node.disk_free), gibibytes(node.disk_size));
        Machine {
            version: node.version.clone(),
            disk: if node.disk_size == 0 { String::new() } else { disk },
            is_disk_low: node.disk_free < node.disk_size / 100 * LOW_DISK,
        }
    }
}

impl Event {
    fn moment(&self) -> Moment {
        Moment::of(self.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_red_for_a_minute_after_a_503_and_while_no_request_can_be_served() {
        let node = |leader| v1::NodeStatus {
            node: 1,
            name: "m1".into(),
            groups: vec![v1::GroupStatus { group: 1, leader, ..Default::default() }],
            ..Default::default()
        };
        let vitals = |dispatchers: &[&str]| v1::NodeVitals {
            name: "m1".into(),
            dispatchers: dispatchers.iter().map(ToString::to_string).collect(),
            samples: vec![VitalsSample { at: 100, refusals: 3, ..Default::default() }],
            ..Default::default()
        };
        let reasons =
            |leader, dispatchers, now| refusals(&[&node(leader)], &[vitals(dispatchers)], now).join(" ");

        assert!(reasons(1, &["d"], 130).starts_with("Manager m1 answered 3 requests with 503"));
        assert_eq!(reasons(1, &["d"], 200), "");
        assert!(reasons(0, &["d"], 200).starts_with("Group 1 has no leader"));
        assert!(reasons(1, &[], 200).starts_with("No dispatcher"));
        assert!(refusals(&[], &[], 200)[0].starts_with("No manager answers"));
    }

    #[test]
    fn a_promotion_is_advised_only_if_the_serving_site_has_no_majority() {
        let member = |node| v1::Member { node, is_standby: node == 4, ..Default::default() };
        let [first, second, standby] = [1, 2, 4].map(|node| v1::NodeStatus {
            node,
            is_standby: node == 4,
            members: (1..=4).map(member).collect(),
            groups: vec![v1::GroupStatus { group: 1, ..Default::default() }],
            ..Default::default()
        });
        let advises = |nodes: &[&v1::NodeStatus]| refusals(nodes, &[], 0)[0].contains("site promote");

        assert!(advises(&[&first, &standby]));
        assert!(!advises(&[&first, &second, &standby]));
        assert!(!advises(&[&first]));
    }

    #[test]
    fn the_page_warns_while_billing_fails() {
        let node = v1::NodeStatus {
            groups: vec![v1::GroupStatus { group: 1, leader: 1, ..Default::default() }],
            ..Default::default()
        };
        let mut health = v1::Health::default();
        health.failed(5, "connection refused");
        let billing = Work { kind: "billing".into(), health: health.into(), ..Work::default() };

        let reasons = warnings(&[&node], &[], &[billing]).join(" ");

        assert!(
            reasons.contains("Billing or the accounts file") && reasons.contains("onnection refused"),
            "{reasons}"
        );
    }

    #[test]
    fn an_event_that_several_managers_report_is_listed_once() {
        let node = |name: &str, times: &[u64]| v1::NodeVitals {
            name: name.into(),
            events: times.iter().map(|&at| v1::NodeEvent { at, text: "lost".into(), is_bad: true }).collect(),
            ..Default::default()
        };

        let events = events(&[node("m1", &[1_000, 3_000]), node("m2", &[1_500, 60_000])]);

        let seen_by: Vec<_> = events.iter().map(|event| event.seen_by.join(" ")).collect();
        assert_eq!(seen_by, ["m2", "m1", "m1 m2"]);
    }
}
