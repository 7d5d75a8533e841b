//! The tasks that deliver the reports of one group to connectors (crate `connectors`), and that read its calendars and Teams.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::Group;
use connectors::{Connector, Description, Outcomes, ReportedState};
use presence::time::Timestamp;
use presence_agent::jobs::{ConnectorReport, JobInput, JobOutput, Room};
use proto::v1::Health;
use subscription_manager::office::DriverInput;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::links::calendars::read_calendar;
use crate::links::integrations::{IntegrationEntries, Integrations};
use crate::links::requests::Delivered;
use crate::links::teams::{Reading, TeamsLink};

/// The link of one group. Pass [`Self::inputs`] to the agent whenever all its outputs are performed.
pub struct ConnectorLink {
    group: Group,
    integrations: Integrations,
    changes: watch::Receiver<Arc<IntegrationEntries>>,
    /// The term of the running connectors.
    term: Option<u64>,
    /// By name. Empty unless this manager leads.
    running: BTreeMap<String, Running>,
    pub teams: TeamsLink,
}

struct Running {
    document: Bytes,
    connections: usize,
    states: mpsc::Sender<ReportedState>,
    description: watch::Receiver<Description>,
    /// The room as the agent knows it.
    room: Room,
    /// The states that wait in the agent.
    in_agent: usize,
    is_teams: bool,
    reading: Option<Reading>,
    _stops: DropGuard,
}

/// States on their way to a connector. The others wait in the agent.
const QUEUE: usize = 256;

impl ConnectorLink {
    pub fn new(group: Group, integrations: Integrations, teams: TeamsLink) -> ConnectorLink {
        ConnectorLink {
            group,
            changes: integrations.changes(),
            integrations,
            term: None,
            running: BTreeMap::new(),
            teams,
        }
    }

    /// Performs an output of the agent. The result of a calendar goes to `driver`.
    pub fn perform(&mut self, output: JobOutput, driver: &mpsc::Sender<DriverInput>) {
        match output {
            JobOutput::Term(term) => {
                self.term = term;
                self.running.clear();
                self.teams.await_late_writes();
                self.changes.mark_changed();
            }
            JobOutput::ReadCalendar(order) => {
                let client = match self.integrations.egress.hold() {
                    Some(hold) => Err(hold.reason()),
                    None => self
                        .integrations
                        .connector_settings
                        .calendars()
                        .cloned()
                        .ok_or("this system trusts no CA"),
                };
                runtime::spawn(read_calendar(client, order, driver.clone()));
            }
            JobOutput::Report { connector, mut report } => {
                if let Some(running) = self.running.get_mut(&connector) {
                    if running.is_teams {
                        report.status = report.status_without_teams;
                    }
                    running.room.reports = running.room.reports.saturating_sub(1);
                    // The agent keeps to the room.
                    let _ = running.states.try_send(state(report));
                }
            }
            // See `PbxLink`.
            JobOutput::PbxHealth { .. } | JobOutput::PbxLogin { .. } => {}
            JobOutput::Waiting { connector, states } => {
                self.running.get_mut(&connector).into_iter().for_each(|running| running.in_agent = states);
            }
        }
    }

    /// Returns what the agent does not know yet: the changes of connectors, and their room.
    pub fn inputs(&mut self) -> Vec<JobInput> {
        let mut inputs = Vec::new();
        if let Some(term) = self.term.filter(|_| self.changes.has_changed().unwrap_or_default()) {
            self.follow_connectors(term, &mut inputs);
        }
        for (name, running) in &mut self.running {
            let is_idle =
                running.queued() == 0 && running.description.borrow().in_progress < running.connections;
            let room = Room { reports: running.states.capacity(), is_idle };
            if std::mem::replace(&mut running.room, room) != room {
                inputs.push(JobInput::Room { connector: name.clone(), room });
            }
        }
        inputs
    }

    /// Returns the deliveries of each running connector.
    pub fn delivered(&self) -> BTreeMap<String, Delivered> {
        let delivered = |running: &Running| {
            let Description { waiting, in_progress, last_failure, outcomes, .. } =
                running.description.borrow().clone();
            let last = outcomes.last_delivery.map_or(Timestamp(0), |at| Timestamp(at.0));
            let mut delivered = Delivered {
                waiting: running.in_agent + running.queued() + waiting + in_progress,
                last,
                failure: last_failure,
                health: health(&outcomes, last),
            };
            if let Some(reading) = &running.reading {
                reading.add_health(&mut delivered);
            }
            delivered
        };
        self.running.iter().map(|(name, running)| (name.clone(), delivered(running))).collect()
    }

    /// Starts new and changed connectors, and stops removed ones. The others continue.
    fn follow_connectors(&mut self, term: u64, inputs: &mut Vec<JobInput>) {
        let entries = self.changes.borrow_and_update().clone();
        self.running.retain(|name, running| {
            let entry = entries.connectors.get(name);
            let is_same = entry.is_some_and(|entry| entry.document == running.document);
            if !is_same {
                inputs.push(JobInput::RemoveConnector(name.clone()));
                if running.reading.is_some() {
                    self.teams.await_late_writes();
                }
            }
            is_same
        });
        for (name, entry) in entries.connectors.iter() {
            if let Ok(connector) = &entry.runnable
                && !self.running.contains_key(name)
            {
                inputs.push(JobInput::SetConnector {
                    name: name.clone(),
                    domains: connector.domains().to_vec(),
                    reads_teams: connector.reader().is_some(),
                });
                let running = Running::start(
                    connector.clone(),
                    entry.document.clone(),
                    self.group.clone(),
                    term,
                    &self.teams,
                );
                self.running.insert(name.clone(), running);
            }
        }
    }
}

impl Running {
    fn start(connector: Connector, document: Bytes, group: Group, term: u64, teams: &TeamsLink) -> Running {
        let (states, received) = mpsc::channel(QUEUE);
        let (descriptions, description) = watch::channel(Description::default());
        let stop = CancellationToken::new();
        let connections = connector.connections();
        let clocks = group.clone();
        let clock = move || Timestamp(clocks.wall_time()).date();
        let has_lease = move || group.leads_with_lease(term);
        let connector =
            connector.with_descriptions(descriptions).with_clock(clock).with_slots(teams.slot_count());
        let is_teams = connector.is_teams();
        let reading = teams.start(&connector, term);
        runtime::spawn(connectors::run(connector, received, has_lease, stop.clone()));
        Running {
            document,
            connections,
            states,
            description,
            room: Room::default(),
            in_agent: 0,
            is_teams,
            reading,
            _stops: stop.drop_guard(),
        }
    }

    fn queued(&self) -> usize {
        self.states.max_capacity() - self.states.capacity()
    }
}

fn health(outcomes: &Outcomes, last_delivery: Timestamp) -> Health {
    let mut health = Health::default();
    let fail =
        |health: &mut Health| outcomes.failure.iter().for_each(|(at, reason)| health.failed(at.0, reason));
    // The order of these calls decides the status.
    if !outcomes.is_failing {
        fail(&mut health);
    }
    if last_delivery > Timestamp(0) {
        health.succeeded(last_delivery.0, outcomes.passed_over());
    }
    if outcomes.is_failing {
        fail(&mut health);
    }
    health
}

fn state(report: ConnectorReport) -> ReportedState {
    ReportedState {
        presentity: report.presentity.uri(),
        name: report.name,
        email: report.email,
        former_emails: report.former_emails,
        status: report.status,
        note: report.note,
        calls: report.calls,
        position: report.position.to_string(),
        at: report.at,
        origin: report.origin,
    }
}
