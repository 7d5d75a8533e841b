//! The operator's overview: whether phones are served, the parts of the service, and the last hour.

use std::collections::BTreeMap;

use askama::Template;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use http_api::json::{Verdict, Work};
use proto::op;
use proto::v1::{self, VitalsSample};

use super::cluster::{Manager, managers, optional};
use super::graph::{Graph, Unit, summed};
use crate::frame::Frame;
use crate::session::unix_now;
use crate::view::Moment;
use crate::visitor::{Answer, Visitor, rendered};
use crate::{Pages, Shared};

const MAX_EVENTS: usize = 40;
/// Managers that report the same text within this many milliseconds have seen one event.
const SAME_EVENT: u64 = 6_000;

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage {
    frame: Frame,
    verdict: Verdict,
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
    let (status, members) = tokio::join!(
        pages.service.cluster.judged_status(caller),
        optional(pages.service.cluster.members(caller))
    );
    let (verdict, status) = status?;
    let members = members.unwrap_or_default().members;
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
        verdict,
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
