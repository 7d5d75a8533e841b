//! The I/O of the job of PBXs for one group: passes the known PBXs to the agent, and runs their AMI connections at the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ami::{CallRefusal, Wish};
use cluster::Group;
use metrics::{counter, gauge};
use pbx::metrics::{DOWN, SUBSCRIPTIONS};
use pbx::{AmiEvent, AmiLink, CallOrder, CheckedPbx, Resolved};
use placement::{PresentityKey, Slot, SlotTable};
use presence_agent::Agent;
use presence_agent::jobs::{JobInput, JobOutput, Pbx, RemoteHealth, RemoteService, Room};
use proto::v1;
use tls::LogLimit;
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};

use crate::links::integrations::{IntegrationEntries, Integrations, LocatedPbx};
use crate::metrics::FULL;
use crate::routing::input::{FromAmi, Input, PbxHealth};
use crate::wall_clock;

/// Pass [`Self::inputs`] to the agent whenever all its outputs are performed.
pub struct PbxLink {
    group: Group,
    /// The number of this group's slots. The groups share the rate of requests to a PBX by their slots.
    slots: u32,
    /// The agent does not know the present share yet.
    has_new_share: bool,
    driver: mpsc::Sender<Input>,
    integrations: Integrations,
    changes: watch::Receiver<Arc<IntegrationEntries>>,
    /// The term in which this manager leads.
    term: Option<u64>,
    /// The PBXs that the agent knows, by domain.
    used: BTreeMap<String, Used>,
    /// The domain of each connector with which the job of reports passes statuses to an AMI connection.
    connectors: BTreeMap<String, String>,
    /// The connectors whose whole room the agent does not know. Only these are read after each input.
    short_of_room: BTreeSet<String>,
    last_run: u64,
    /// This group's part of the gauges, by label.
    gauged: BTreeMap<String, [f64; 4]>,
}

struct Used {
    checked: Arc<CheckedPbx>,
    resolved: Arc<Resolved>,
    sip: RemoteHealth,
    /// Only at the leader.
    ami: Option<RunningAmi>,
    /// Of the SIP link and the AMI link.
    history: [v1::Health; 2],
}

struct RunningAmi {
    link: AmiLink,
    /// Tells its events from those of an earlier link that are still in the driver's queue.
    run: u64,
    health: v1::PbxLink,
    /// The room as the agent knows it.
    room: Room,
}

impl PbxLink {
    pub fn new(
        group: Group,
        slots: &SlotTable,
        integrations: Integrations,
        driver: mpsc::Sender<Input>,
    ) -> PbxLink {
        let mut changes = integrations.changes();
        changes.mark_changed();
        PbxLink {
            slots: slots.slots_of(group.id()).count() as u32,
            has_new_share: false,
            group,
            driver,
            integrations,
            changes,
            term: None,
            used: BTreeMap::new(),
            connectors: BTreeMap::new(),
            short_of_room: BTreeSet::new(),
            last_run: 0,
            gauged: BTreeMap::new(),
        }
    }

    /// Takes the table of slots after a split.
    pub fn set_slots(&mut self, slots: &SlotTable) {
        let slots = slots.slots_of(self.group.id()).count() as u32;
        self.has_new_share |= std::mem::replace(&mut self.slots, slots) != slots;
    }

    /// Performs an output of the agent if it concerns a PBX.
    pub fn perform(&mut self, output: &JobOutput, agent: &mut Agent) {
        match output {
            JobOutput::Term(term) => {
                self.term = *term;
                self.connectors.clear();
                self.used
                    .values_mut()
                    .for_each(|used| (used.sip, used.ami, used.history) = Default::default());
                self.changes.mark_changed();
            }
            JobOutput::PbxHealth { domain, health } => {
                if let Some(used) = self.used.get_mut(domain) {
                    let before = used.sip_health();
                    used.sip = health.clone();
                    let mut after = used.sip_health();
                    // One of several groups may well have only users without an extension.
                    if self.slots < Slot::COUNT.into()
                        && after.down == 0
                        && after.active == 0
                        && health.absent > 0
                    {
                        let group = self.group.id();
                        let reason = std::mem::take(&mut after.error);
                        if before.error.is_empty() && !reason.is_empty() {
                            info!(%group, domain, reason, "A PBX has accepted no subscription of this group");
                        }
                    }
                    log_change(&self.group, domain, "sip", &before, &after);
                }
            }
            JobOutput::Report { connector, report } => {
                if let Some(ami) =
                    self.connectors.get(connector).and_then(|domain| self.used.get_mut(domain)?.ami.as_mut())
                {
                    let own = agent.own_status(&report.presentity);
                    let user = &report.presentity;
                    let wish = Wish {
                        user: user.to_string(),
                        names: names_in(user.domain(), &own.addresses),
                        status: own.status,
                        note: own.note,
                    };
                    ami.room.reports = ami.room.reports.saturating_sub(1);
                    // The agent keeps to the room.
                    let _ = ami.link.wishes.try_send(wish);
                    self.short_of_room.insert(connector.clone());
                }
            }
            _ => {}
        }
    }

    /// Returns what the agent does not know yet: the changes of PBXs, and the room of their connectors.
    pub fn inputs(&mut self) -> Vec<JobInput> {
        let mut inputs = Vec::new();
        if std::mem::take(&mut self.has_new_share) {
            inputs.extend(self.used.iter().map(|(domain, used)| JobInput::SetPbx {
                domain: domain.clone(),
                pbx: Some(Arc::new(self.for_job(&used.checked, &used.resolved))),
            }));
        }
        if self.changes.has_changed().unwrap_or_default() {
            self.follow_pbxs(&mut inputs);
        }
        self.short_of_room.retain(|connector| {
            let Some(ami) =
                self.connectors.get(connector).and_then(|domain| self.used.get_mut(domain)?.ami.as_mut())
            else {
                return false;
            };
            let room = Room { reports: ami.link.wishes.capacity(), is_idle: true };
            if std::mem::replace(&mut ami.room, room) != room {
                inputs.push(JobInput::Room { connector: connector.clone(), room });
            }
            room.reports < ami.link.wishes.max_capacity()
        });
        inputs
    }

    pub fn handle_ami(&mut self, FromAmi { domain, run, event }: FromAmi) -> Option<JobInput> {
        let ami = self.used.get_mut(&*domain)?.ami.as_mut().filter(|ami| ami.run == run)?;
        let (health, input) = match event {
            AmiEvent::State { address, package, document } => {
                return Some(JobInput::PbxReported { address, package, document });
            }
            AmiEvent::Full(bound) => {
                counter!(FULL, "bound" => bound).increment(1);
                return None;
            }
            AmiEvent::Up { extensions, warning } => {
                let error = warning.unwrap_or_default();
                (
                    v1::PbxLink { up: 1, extensions: extensions as u64, error, ..v1::PbxLink::default() },
                    Some(JobInput::PbxReportedAll(domain.to_string())),
                )
            }
            AmiEvent::Down(error) => {
                let was_up = ami.health.up > 0;
                (
                    v1::PbxLink { down: 1, error, ..v1::PbxLink::default() },
                    was_up.then(|| JobInput::PbxUnreported(domain.to_string())),
                )
            }
        };
        log_change(&self.group, &domain, "ami", &ami.health, &health);
        ami.health = health;
        input
    }

    /// Passes a call to the PBX of a domain. Returns false, and does nothing, unless this manager leads.
    pub fn call(&self, domain: &str, order: CallOrder) -> bool {
        if !self.term.is_some_and(|term| self.group.leads_with_lease(term)) {
            return false;
        }
        match self.used.get(domain).and_then(|used| used.ami.as_ref()) {
            Some(ami) => ami.link.call(order),
            None => drop(order.reply.send(Err(CallRefusal::Disabled))),
        }
        true
    }

    pub fn health(&self) -> PbxHealth {
        self.used.iter().map(|(domain, used)| (domain.clone(), used.health())).collect()
    }

    /// Several groups and PBXs share a label, so only changes are added.
    pub fn show_gauges(&mut self) {
        let mut values: BTreeMap<String, [f64; 4]> =
            self.gauged.keys().map(|label| (label.clone(), [0.0; 4])).collect();
        for used in self.used.values_mut() {
            let [sip, ami] = used.health();
            used.history = [&sip, &ami].map(|link| link.health.clone().unwrap_or_default());
            let sums = values.entry(used.checked.label().to_owned()).or_default();
            for (sum, value) in
                sums.iter_mut().zip([sip.down.into(), ami.down.into(), sip.wanted, sip.active])
            {
                *sum += value as f64;
            }
        }
        for (label, values) in values {
            let before = self.gauged.insert(label.clone(), values);
            if before == Some(values) {
                continue;
            }
            let names = [
                (DOWN, "link", "sip"),
                (DOWN, "link", "ami"),
                (SUBSCRIPTIONS, "state", "wanted"),
                (SUBSCRIPTIONS, "state", "active"),
            ];
            for (((name, key, part), value), before) in
                names.into_iter().zip(values).zip(before.unwrap_or_default())
            {
                gauge!(name, "pbx" => label.clone(), key => part).increment(value - before);
            }
        }
    }

    /// Changed settings take effect when their first lookup has ended.
    fn follow_pbxs(&mut self, inputs: &mut Vec<JobInput>) {
        let entries = self.changes.borrow_and_update().clone();
        let is_gone = |domain: &&String| entries.pbx(domain).is_none();
        for domain in self.used.keys().filter(is_gone).cloned().collect::<Vec<_>>() {
            self.stop_ami(&domain, inputs);
            self.used.remove(&domain);
            inputs.push(JobInput::SetPbx { domain, pbx: None });
        }
        for (domain, entry) in entries.pbxs.iter() {
            let Ok(LocatedPbx { checked, resolved: Some(resolved), .. }) = entry.runnable.clone() else {
                continue;
            };
            let before = self.used.get(domain);
            if before.is_none_or(|used| !Arc::ptr_eq(&used.checked, &checked) || used.resolved != resolved) {
                if before.is_some_and(|used| !used.checked.has_same_ami(&checked)) {
                    self.stop_ami(domain, inputs);
                }
                inputs.push(JobInput::SetPbx {
                    domain: domain.clone(),
                    pbx: Some(Arc::new(self.for_job(&checked, &resolved))),
                });
                let (sip, ami, history) = self
                    .used
                    .remove(domain)
                    .map(|used| (used.sip, used.ami, used.history))
                    .unwrap_or_default();
                let sip = if checked.server.is_some() { sip } else { RemoteHealth::default() };
                self.used.insert(domain.clone(), Used { checked, resolved, sip, ami, history });
            }
            self.start_ami(domain, inputs);
        }
    }

    fn for_job(&self, pbx: &CheckedPbx, resolved: &Resolved) -> Pbx {
        let limits = &self.integrations.pbx_settings.limits;
        let remote = pbx.server.as_ref().map(|_| RemoteService {
            servers: resolved.servers.clone(),
            from: pbx.from.clone(),
            account: pbx.account.clone(),
            per_second: (limits.requests_per_second.saturating_mul(self.slots) / u32::from(Slot::COUNT))
                .max(1),
        });
        Pbx {
            domain: pbx.settings.domain.clone(),
            host: pbx.host.clone(),
            remote,
            listed: pbx.always.clone(),
            max_subscriptions: limits.subscriptions,
        }
    }

    fn start_ami(&mut self, domain: &str, inputs: &mut Vec<JobInput>) {
        let (Some(term), Some(used)) =
            (self.term, self.used.get_mut(domain).filter(|used| used.ami.is_none()))
        else {
            return;
        };
        self.last_run += 1;
        let group = self.group.clone();
        let run = self.last_run;
        let name = Arc::<str>::from(domain);
        let wrap = move |event| Input::Ami(FromAmi { domain: name.clone(), run, event });
        let link = AmiLink::start(
            used.checked.clone(),
            &self.integrations.pbx_settings,
            move || group.leads_with_lease(term),
            self.driver.clone(),
            wrap,
        );
        used.ami =
            link.map(|link| RunningAmi { link, run, health: v1::PbxLink::default(), room: Room::default() });
        if used.checked.writes_lamps() {
            self.connectors.insert(connector_name(domain), domain.to_owned());
            self.short_of_room.insert(connector_name(domain));
            inputs.push(JobInput::SetConnector {
                name: connector_name(domain),
                domains: vec![domain.to_owned()],
            });
        }
    }

    fn stop_ami(&mut self, domain: &str, inputs: &mut Vec<JobInput>) {
        if self.used.get_mut(domain).and_then(|used| used.ami.take()).is_some() {
            inputs.push(JobInput::PbxUnreported(domain.to_owned()));
        }
        inputs.extend(
            self.connectors
                .remove_entry(&connector_name(domain))
                .map(|(name, _)| JobInput::RemoveConnector(name)),
        );
    }
}

impl Used {
    fn health(&self) -> [v1::PbxLink; 2] {
        let mut links =
            [self.sip_health(), self.ami.as_ref().map(|ami| ami.health.clone()).unwrap_or_default()];
        for (link, mut health) in links.iter_mut().zip(self.history.clone()) {
            if link.down > 0 {
                health.failed(wall_clock::now(), link.error.clone());
            } else if link.up > 0 {
                health
                    .succeeded(wall_clock::now(), Some(link.error.clone()).filter(|error| !error.is_empty()));
            } else {
                continue;
            }
            link.health = Some(health);
        }
        links
    }

    fn sip_health(&self) -> v1::PbxLink {
        let RemoteHealth { is_up, failure, wanted, active, absent } = &self.sip;

        v1::PbxLink {
            up: (*is_up == Some(true)).into(),
            down: (*is_up == Some(false)).into(),
            error: self.resolved.problem.as_ref().or(failure.as_ref()).cloned().unwrap_or_default(),
            wanted: (wanted - absent) as u64,
            active: *active as u64,
            ..v1::PbxLink::default()
        }
    }
}

/// Returns the user parts of the addresses in a domain.
pub fn names_in(domain: &str, addresses: &[PresentityKey]) -> Vec<String> {
    addresses
        .iter()
        .filter(|address| address.domain() == domain)
        .map(|address| address.user().into_owned())
        .collect()
}

/// No other connector has a name with a colon.
fn connector_name(domain: &str) -> String {
    facts::pbx_key(domain).to_string()
}

fn log_change(group: &Group, domain: &str, link: &str, before: &v1::PbxLink, after: &v1::PbxLink) {
    if after.down > before.down {
        warn!(group = %group.id(), domain, link, reason = after.error, "A PBX is not reached; its lamps are dark");
    } else if after.up > before.up {
        info!(group = %group.id(), domain, link, "A PBX is reached");
    }
    if after.down == 0 && !after.error.is_empty() && after.error != before.error {
        static LOGGED: LogLimit<String> = LogLimit::new();
        if LOGGED.admits(domain.to_owned()) {
            warn!(group = %group.id(), domain, link, reason = after.error, "A PBX is reached, but not everything works");
        }
    }
}
