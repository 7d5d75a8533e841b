//! What this manager contributes to the verdict. It reads only memory, because every probe of an API server asks for it.

use std::time::Duration;

use cluster::GroupReplication;
use placement::ClusterHold;
use presence_agent::Bound;
use presence_agent::config::AgentSettings;
use presence_agent::shard::{FoundingDefaults, FoundingSwitch};
use proto::v1::{NodeObservations, ObservedGroup, ObservedProcess, SettingInForce};
use tokio::sync::watch;
use verdict::{ProcessContact, ProcessRole, ProcessSighting};

use crate::groups::api_link::MemberApi;
use crate::health::vitals::Vitals;
use crate::links::processes::SeenProcesses;
use crate::reload::ManagerReloader;

pub struct Observer {
    pub processes: SeenProcesses,
    pub shortage: watch::Receiver<Option<Bound>>,
    /// The highest level that this manager supports.
    pub supports: u32,
    pub reloader: ManagerReloader,
    pub agent: AgentSettings,
}

impl Observer {
    pub fn observe(&self, api: &MemberApi, vitals: &Vitals) -> NodeObservations {
        // Dispatchers do not ping a standby. After a switchover its old entries would look like failed processes.
        if api.members.is_standby() {
            self.processes.clear();
        }
        let sightings = self.processes.sightings().into_iter();
        let (dispatchers, api_servers): (Vec<_>, Vec<_>) =
            sightings.partition(|seen| seen.contact.role == ProcessRole::Dispatcher);
        let shortage = *self.shortage.borrow();
        let hold = api.topology.borrow().hold();
        let defaults = api.catalogue.borrow().as_ref().and_then(|state| state.defaults);
        NodeObservations {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            supports: self.supports,
            groups: api.members.replication().into_iter().map(group).collect(),
            dispatchers: dispatchers.into_iter().map(process).collect(),
            api_servers: api_servers.into_iter().map(process).collect(),
            is_new: self.processes.is_new(),
            has_refused_settings: self.reloader.is_refused(),
            settings: self.settings(defaults),
            founded_by: defaults.map(FoundingDefaults::release).unwrap_or_default(),
            lacks_disk: shortage == Some(Bound::Disk),
            lacks_memory: shortage.is_some_and(|bound| bound != Bound::Disk),
            is_disk_low: vitals.is_disk_low(),
            recent_refusals: vitals.recent_refusals(),
            wrong_clocks: api.clocks.report().wrong.into_iter().collect(),
            is_drill: hold == Some(ClusterHold::Drill),
            is_held: hold == Some(ClusterHold::OtherSecret),
        }
    }

    fn settings(&self, defaults: Option<FoundingDefaults>) -> Vec<SettingInForce> {
        let mut settings = self.reloader.alike();
        for (switch, key) in FoundingSwitch::ALL {
            // By its fingerprint, a switch that is set to its default would differ from a switch that is not set.
            settings.retain(|setting| setting.key != key);
            let written = self.agent.written(switch).map(|is_on| (is_on, key));
            let chosen = written.or(self.agent.implied(switch));
            settings.push(SettingInForce {
                key: key.to_owned(),
                value: chosen.map(|(is_on, _)| is_on.to_string()).unwrap_or_default(),
                set_by: chosen.map_or("", |(_, key)| key).to_owned(),
                default: defaults.map(|defaults| defaults.is_on(switch).to_string()).unwrap_or_default(),
                secret_id: 0,
            });
        }
        settings
    }
}

fn group(replication: GroupReplication) -> ObservedGroup {
    ObservedGroup {
        group: replication.group.0,
        term: replication.term,
        leaderless_ms: replication.leaderless_for.map(milliseconds),
        voters: replication.voters.iter().map(|node| node.0).collect(),
        lags_ms: replication
            .replicas
            .iter()
            .map(|replica| (replica.node.0, milliseconds(replica.lag)))
            .collect(),
    }
}

fn process(sighting: ProcessSighting) -> ObservedProcess {
    let ProcessContact {
        name,
        version,
        is_leaving,
        listeners,
        absent_listeners,
        configured_listeners,
        is_removed,
        outcomes,
        has_refused_settings,
        settings,
        role: _,
        uptime: _,
    } = sighting.contact;
    let silent_ms = milliseconds(sighting.silent_for);
    let connected_ms = milliseconds(sighting.connected_for);
    ObservedProcess {
        name,
        version,
        is_leaving,
        silent_ms,
        connected_ms,
        listeners,
        absent_listeners,
        configured_listeners,
        is_removed,
        outcomes: outcomes.map(Into::into),
        has_refused_settings,
        settings,
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
