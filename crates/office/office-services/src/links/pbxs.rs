//! The I/O of the job of PBXs for one group: passes the known PBXs to the agent, and at the leader follows the *hub*.
//!
//! The hub runs at one manager. It holds the control links of all PBXs, and decides when a group may log in by SIP.
//!
//! | file | what |
//! |---|---|
//! | `hubs` | which manager has the hub, and its gRPC service |
//! | `hub` | the control links, the budgets of log-ins, and the streams of the groups |
//! | `feed` | the states of one link, what a group lacks of them, and what its agent has |
//! | `stream` | the task that connects the leader of a group to the hub |
//! | `codec` | values as messages |

mod codec;
mod feed;
mod hub;
mod hubs;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Group;
use control_link::CallRefusal;
use metrics::gauge;
use pbx::metrics::{DOWN, SUBSCRIPTIONS};
use pbx::{CallOrder, Resolved};
use placement::{PresentityKey, Slot, SlotTable};
use presence_agent::jobs::{JobInput, JobOutput, LoginReport, Pbx, RemoteHealth, RemoteService, Room};
use presence_agent::{Agent, driver};
use proto::v1;
use proto::v1::pbx_login_permit::Turn;
use proto::v1::to_pbx_hub::Kind;
use sip::PbxKind;
use subscription_manager::office::{DriverInput, now};
use tls::LogLimit;
use tokio::sync::{Semaphore, mpsc, watch};
use tracing::{info, warn};

use self::feed::ReportedNames;
pub use self::hubs::{PbxHubs, PbxLinksService};
use self::stream::HubStream;
use crate::links::integrations::{IntegrationEntries, LocatedPbx};
use crate::links::requests::{HubEvent, PbxHealth};

/// Pass [`Self::inputs`] to the agent whenever all its outputs are performed.
pub struct PbxLink {
    group: Group,
    /// The number of this group's slots. The groups share the rate of requests to a server by their slots.
    slots: u32,
    /// The agent does not know the present share yet.
    has_new_share: bool,
    driver: mpsc::Sender<DriverInput>,
    hubs: PbxHubs,
    changes: watch::Receiver<Arc<IntegrationEntries>>,
    /// The entries that `used` follows.
    followed: Arc<IntegrationEntries>,
    /// The term in which this manager leads.
    term: Option<u64>,
    /// The PBXs that the agent knows, by each of their domains.
    used: BTreeMap<String, Used>,
    /// Only at the leader, and only if there is a PBX.
    stream: Option<HubStream>,
    /// The domains with a [`LoginReport::AcceptedEarlier`] in this term, and no refusal since.
    accepted_earlier: BTreeSet<String>,
    /// Counts the terms.
    run: u64,
    /// The control links that the leader follows, by entry.
    controls: BTreeMap<String, Followed>,
    /// The entries whose whole room for wishes the agent does not know. Only these are read after each input.
    short_of_room: BTreeSet<String>,
    /// This group's part of the gauges, by label.
    gauged: BTreeMap<String, [f64; 5]>,
}

struct Used {
    pbx: LocatedPbx,
    resolved: Arc<Resolved>,
    sip: RemoteHealth,
    /// The agent waits for its turn to log in.
    wants_login: bool,
    /// Of the SIP link and the control link.
    history: [v1::Health; 2],
}

struct Followed {
    pbx: LocatedPbx,
    reported: ReportedNames,
    health: v1::PbxLink,
    /// A permit for each wish that may wait for the stream.
    permits: Arc<Semaphore>,
    /// The room as the agent knows it.
    room: Room,
}

/// The wishes for one PBX that wait for the stream. The others wait in the agent.
const MAX_WISHES: usize = 256;
/// The job of reports passes statuses to a control link as to a connector. No other connector has a name with a colon.
const CONNECTOR_PREFIX: &str = "pbx:";

impl PbxLink {
    pub fn new(group: Group, slots: &SlotTable, hubs: PbxHubs, driver: mpsc::Sender<DriverInput>) -> PbxLink {
        let mut changes = hubs.integrations.changes();
        changes.mark_changed();
        PbxLink {
            slots: slots.slots_of(group.id()).count() as u32,
            has_new_share: false,
            group,
            driver,
            hubs,
            changes,
            followed: Arc::default(),
            term: None,
            used: BTreeMap::new(),
            stream: None,
            accepted_earlier: BTreeSet::new(),
            run: 0,
            controls: BTreeMap::new(),
            short_of_room: BTreeSet::new(),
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
                self.run += 1;
                self.stream = None;
                self.controls.clear();
                self.accepted_earlier.clear();
                for used in self.used.values_mut() {
                    (used.sip, used.wants_login, used.history) = Default::default();
                }
                self.changes.mark_changed();
            }
            JobOutput::PbxHealth { domain, health } => self.set_sip_health(domain, health),
            JobOutput::PbxLogin { domain, report: report @ LoginReport::AcceptedEarlier } => {
                let is_new = self.accepted_earlier.insert(domain.clone());
                if is_new {
                    self.send(codec::login_report(domain, report));
                }
            }
            JobOutput::PbxLogin { domain, report } => {
                if let LoginReport::Refused(_) = report {
                    self.accepted_earlier.remove(domain);
                }
                if let Some(used) = self.used.get_mut(domain) {
                    used.wants_login = *report == LoginReport::Wanted;
                }
                self.send(codec::login_report(domain, report));
            }
            JobOutput::Report { connector, report } => {
                if let Some(entry) = connector.strip_prefix(CONNECTOR_PREFIX) {
                    self.send_wish(entry, &report.presentity, agent);
                }
            }
            _ => {}
        }
    }

    /// Returns what the agent does not know yet: the changes of PBXs, and the room of their connectors.
    pub fn inputs(&mut self) -> Vec<JobInput> {
        let mut inputs = Vec::new();
        if std::mem::take(&mut self.has_new_share) {
            inputs.extend(self.used.iter().map(|(domain, used)| self.set_pbx(domain, used)));
        }
        if self.changes.has_changed().unwrap_or_default() {
            let entries = self.changes.borrow_and_update().clone();
            let domains = entries.changed_domains(&self.followed);
            self.followed = entries;
            self.follow_pbxs(&domains, &mut inputs);
            self.follow_controls(domains, &mut inputs);
        }
        self.short_of_room.retain(|entry| {
            let Some(control) = self.controls.get_mut(entry) else { return false };
            let room = Room { reports: control.permits.available_permits(), is_idle: true };
            if std::mem::replace(&mut control.room, room) != room {
                inputs.push(JobInput::Room { connector: connector_name(entry), room });
            }
            room.reports < MAX_WISHES
        });
        inputs
    }

    pub fn handle_hub(&mut self, run: u64, event: HubEvent) -> Vec<driver::Input> {
        match event {
            _ if run != self.run => Vec::new(),
            HubEvent::Connected => {
                for entry in self.controls.keys() {
                    self.send(Kind::Watch(entry.clone()));
                }
                for domain in &self.accepted_earlier {
                    self.send(codec::login_report(domain, &LoginReport::AcceptedEarlier));
                }
                for (domain, _) in self.used.iter().filter(|(_, used)| used.wants_login) {
                    self.send(codec::login_report(domain, &LoginReport::Wanted));
                }
                Vec::new()
            }
            HubEvent::Permit(permit) => {
                // The next hub would otherwise give a turn to a domain that has no request to send.
                if let Some(used) = self.used.get_mut(&permit.domain).filter(|_| permit.turn() != Turn::Wait)
                {
                    used.wants_login = false;
                }
                vec![driver::Input::Job(codec::login_input(permit))]
            }
            HubEvent::Update(update) => self.handle_update(*update),
        }
    }

    /// Passes a call to the PBX of a domain. Returns false, and does nothing, unless this manager leads.
    pub fn call(&self, domain: &str, order: CallOrder) -> bool {
        if !self.term.is_some_and(|term| self.group.leads_with_lease(term)) {
            return false;
        }
        let has_control = self.used.get(domain).is_some_and(|used| used.pbx.checked.has_control());
        match self.stream.as_ref().filter(|_| has_control) {
            Some(stream) => stream.call(domain.to_owned(), order),
            None => drop(order.reply.send(Err(CallRefusal::Disabled))),
        }
        true
    }

    /// A control link counts only for the domain that names its entry.
    pub fn health(&self) -> PbxHealth {
        self.used
            .iter()
            .map(|(domain, used)| (domain.clone(), used.health(self.controls.get(domain))))
            .collect()
    }

    /// Several groups and PBXs share a label, so only changes are added.
    pub fn show_gauges(&mut self) {
        let mut values: BTreeMap<String, [f64; 5]> =
            self.gauged.keys().map(|label| (label.clone(), [0.0; 5])).collect();
        let mut down_entries = BTreeSet::new();
        for (domain, used) in &mut self.used {
            used.record_history(self.controls.get(domain));
            let [sip, control] = used.health(self.controls.get(domain));
            let pbx = &used.pbx.checked;
            let is_first_down = sip.down > 0 && down_entries.insert(pbx.settings.domain.clone());
            let (ami, event_socket) = if pbx.has_ami() { (control.down, 0) } else { (0, control.down) };
            let parts: [u64; 5] =
                [is_first_down.into(), ami.into(), event_socket.into(), sip.wanted, sip.active];
            for (sum, part) in values.entry(pbx.label().to_owned()).or_default().iter_mut().zip(parts) {
                *sum += part as f64;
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
                (DOWN, "link", "event_socket"),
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

    fn set_sip_health(&mut self, domain: &str, health: &RemoteHealth) {
        let Some(used) = self.used.get_mut(domain) else { return };
        used.record_history(self.controls.get(domain));
        let before = used.sip_health();
        used.sip = health.clone();
        let mut after = used.sip_health();
        // One of several groups may well have only users without an extension.
        if self.slots < Slot::COUNT.into() && after.down == 0 && after.active == 0 && health.absent > 0 {
            let group = self.group.id();
            let reason = std::mem::take(&mut after.error);
            if before.error.is_empty() && !reason.is_empty() {
                info!(%group, domain, reason, "A PBX has accepted no subscription of this group");
            }
        }
        log_change(&self.group, domain, "sip", &before, &after);
    }

    fn send(&self, message: Kind) {
        if let Some(stream) = &self.stream {
            stream.send(message, None);
        }
    }

    fn send_wish(&mut self, entry: &str, user: &PresentityKey, agent: &mut Agent) {
        let Some((stream, control)) = self.stream.as_ref().zip(self.controls.get_mut(entry)) else { return };
        let own = agent.own_status(user);
        let wish = v1::PbxLampWish {
            entry: entry.to_owned(),
            user: user.to_string(),
            names: names_in(user.domain(), &own.addresses),
            status: own.status.name().to_owned(),
            note: own.note,
            ends_do_not_disturb: own.ends_do_not_disturb,
        };
        control.room.reports = control.room.reports.saturating_sub(1);
        // The agent keeps to the room.
        stream.send(Kind::Wish(wish), control.permits.clone().try_acquire_owned().ok());
        self.short_of_room.insert(entry.to_owned());
    }

    fn handle_update(&mut self, update: v1::PbxLinkUpdate) -> Vec<driver::Input> {
        let Some(control) = self.controls.get_mut(&update.entry) else { return Vec::new() };
        let LocatedPbx { checked, domains, .. } = &control.pbx;
        let mut inputs: Vec<_> =
            control.reported.apply(&update, domains).into_iter().map(driver::Input::Job).collect();
        if update.needs_wishes && checked.follows_statuses() {
            // A connector that is set again gets all statuses again, and begins without room.
            let name = connector_name(&update.entry);
            inputs.push(driver::Input::Job(JobInput::SetConnector {
                name,
                domains: domains.iter().cloned().collect(),
                reads_teams: false,
            }));
            control.room = Room::default();
            self.short_of_room.insert(update.entry.clone());
        }
        let users: BTreeSet<_> = update.users.iter().map(|user| PresentityKey::restored(user)).collect();
        if let Some(domain) = users.first().and_then(|user| domains.get(user.domain())) {
            inputs.push(driver::Input::PbxUsers { domain: domain.clone(), users: Arc::new(users) });
        }
        if let Some(health) = update.health {
            let link = if checked.has_ami() { "ami" } else { "event_socket" };
            log_change(&self.group, &update.entry, link, &control.health, &health);
            if let Some(used) = self.used.get_mut(&update.entry) {
                used.record_history(Some(control));
            }
            control.health = health;
        }
        inputs
    }

    /// Changed settings take effect when their first lookup has ended.
    fn follow_pbxs(&mut self, domains: &BTreeSet<String>, inputs: &mut Vec<JobInput>) {
        for domain in domains {
            let Some(pbx) = self.followed.located(domain) else {
                if self.used.remove(domain).is_some() {
                    inputs.push(JobInput::SetPbx { domain: domain.clone(), pbx: None });
                }
                continue;
            };
            let Some(resolved) = &pbx.resolved else { continue };
            let before = self.used.remove(domain);
            let is_same = before.as_ref().is_some_and(|used| {
                Arc::ptr_eq(&used.pbx.checked, &pbx.checked)
                    && used.resolved == *resolved
                    && used.pbx.kind == pbx.kind
            });
            let (sip, wants_login, history) =
                before.map(|used| (used.sip, used.wants_login, used.history)).unwrap_or_default();
            let sip = if pbx.checked.is_subscribed() { sip } else { RemoteHealth::default() };
            let used = Used { pbx: pbx.clone(), resolved: resolved.clone(), sip, wants_login, history };
            if !is_same {
                inputs.push(self.set_pbx(domain, &used));
            }
            self.used.insert(domain.clone(), used);
        }
    }

    fn set_pbx(&self, domain: &str, used: &Used) -> JobInput {
        let limits = &self.hubs.integrations.pbx_settings().limits;
        let checked = &used.pbx.checked;
        let remote = checked.is_subscribed().then(|| RemoteService {
            servers: used.resolved.servers.clone(),
            from: checked.uri_in(domain),
            account: checked.account.clone(),
            per_second: (limits.requests_per_second.saturating_mul(self.slots) / u32::from(Slot::COUNT))
                .max(1),
        });
        let pbx = Pbx {
            domain: domain.to_owned(),
            host: checked.host_in(domain),
            kind: used.pbx.kind.or(checked.settings.event_socket.as_ref().map(|_| PbxKind::FreeSwitch)),
            is_upstream: checked.settings.upstream,
            has_control_link: checked.has_control(),
            writes_do_not_disturb: checked.writes_do_not_disturb(),
            remote,
            listed: checked.always_in(domain),
            max_subscriptions: limits.subscriptions,
        };
        JobInput::SetPbx { domain: domain.to_owned(), pbx: Some(Arc::new(pbx)) }
    }

    /// Asks for the states of a link only when the agent knows its domains, because the agent drops the states of other domains.
    fn follow_controls(&mut self, mut domains: BTreeSet<String>, inputs: &mut Vec<JobInput>) {
        if let Some(term) = self.term.filter(|_| self.stream.is_none() && !self.used.is_empty()) {
            self.stream = Some(HubStream::start(
                self.hubs.clone(),
                self.group.clone(),
                term,
                self.driver.clone(),
                self.run,
            ));
            // A term begins without control links.
            domains.extend(self.used.keys().cloned());
        }
        let Some(stream) = &self.stream else { return };
        let names_control = |domain: &String, pbx: &LocatedPbx| {
            pbx.checked.settings.domain == *domain && pbx.checked.has_control()
        };
        for entry in &domains {
            let pbx = self.used.get(entry).map(|used| &used.pbx).filter(|pbx| names_control(entry, pbx));
            let is_replaced = |control: &Followed| {
                !pbx.is_some_and(|pbx| pbx.checked.has_same_control(&control.pbx.checked))
            };
            if self.controls.get(entry).is_some_and(is_replaced)
                && let Some(control) = self.controls.remove(entry)
            {
                inputs.extend(control.pbx.domains.iter().cloned().map(JobInput::PbxUnreported));
                inputs.push(JobInput::RemoveConnector(connector_name(entry)));
                stream.send(Kind::Unwatch(entry.clone()), None);
            }
            let Some(pbx) = pbx else { continue };
            if self.controls.get(entry).is_none_or(|control| control.pbx.domains != pbx.domains) {
                stream.send(Kind::Watch(entry.clone()), None);
            }
            let control = self.controls.entry(entry.clone()).or_insert_with(|| Followed {
                pbx: pbx.clone(),
                reported: ReportedNames::default(),
                health: v1::PbxLink::default(),
                permits: Arc::new(Semaphore::new(MAX_WISHES)),
                room: Room::default(),
            });
            inputs.extend(control.pbx.domains.difference(&pbx.domains).cloned().map(JobInput::PbxUnreported));
            control.pbx = pbx.clone();
        }
    }
}

impl Used {
    fn health(&self, control: Option<&Followed>) -> [v1::PbxLink; 2] {
        let mut links =
            [self.sip_health(), control.map(|control| control.health.clone()).unwrap_or_default()];
        for (link, mut health) in links.iter_mut().zip(self.history.clone()) {
            if link.down > 0 {
                health.failed(now(), link.error.clone());
            } else if link.up > 0 {
                health.succeeded(now(), Some(link.error.clone()).filter(|error| !error.is_empty()));
            } else {
                continue;
            }
            link.health = Some(health);
        }
        links
    }

    /// Call it before a link changes, so that a short success or failure is not forgotten.
    fn record_history(&mut self, control: Option<&Followed>) {
        self.history = self.health(control).map(|link| link.health.unwrap_or_default());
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

fn connector_name(entry: &str) -> String {
    format!("{CONNECTOR_PREFIX}{entry}")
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
