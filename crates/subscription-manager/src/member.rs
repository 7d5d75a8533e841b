//! What a manager starts when it has become a member of a cluster: its links, and its tasks in the background.

use std::sync::{Arc, OnceLock};

use cluster::{DiskSpace, HISTORY_FOLDER, Members, Node};
use history::Recorder;
use router::RouterLimits;
use runtime::{Phase, Supervisor, in_pool};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::service::Routes;
use tracing::error;

use crate::config::{Auth, ManagerConfig};
use crate::groups::api_link::{ApiLink, MemberApi};
use crate::groups::driver::Neighbours;
use crate::groups::office::Office;
use crate::groups::{adoption, splits};
use crate::health::backups::BackupHealth;
use crate::health::observer::Observer;
use crate::health::{shortage, vitals, work};
use crate::history::gaps::GapFiller;
use crate::history::reader::HistoryReader;
use crate::links::billing::AuthLink;
use crate::links::dispatchers::{LIMITS, Links};
use crate::links::egress::Egress;
use crate::links::managers::{GroupsService, ManagerLinks};
use crate::links::peers;
use crate::reload::ManagerReloader;
use crate::routing::boards::Boards;
use crate::routing::demux::{Demux, DemuxConfig};
use crate::services::ManagerServices;

/// What a manager has before it is a member.
pub struct ManagerParts {
    pub config: ManagerConfig,
    pub reloader: ManagerReloader,
    pub link: ApiLink,
    pub services: ManagerServices,
    /// These two are set when the manager has joined. The check of readiness shares them.
    pub demux: Arc<OnceLock<Demux>>,
    pub members: Arc<OnceLock<Members>>,
    auth: Option<AuthLink>,
    groups: GroupsService,
}

/// The phases of a manager's shutdown, in their order.
pub struct Phases {
    /// Work that no phone waits for.
    pub background: Phase,
    /// The drivers, which complete their pending requests.
    pub groups: Phase,
    /// The connections to dispatchers, other managers and PBXs.
    pub links: Phase,
}

/// The history takes at most this part of the disk.
const RECORD_SHARE: u64 = 4;

impl ManagerParts {
    pub fn new(
        config: ManagerConfig,
        auth: Option<AuthLink>,
        waiting: watch::Receiver<String>,
    ) -> ManagerParts {
        let link = ApiLink::default();
        ManagerParts {
            reloader: ManagerReloader::new(&config),
            services: ManagerServices::new(&config, &link, waiting),
            groups: GroupsService::default(),
            demux: Arc::default(),
            members: Arc::default(),
            config,
            link,
            auth,
        }
    }

    pub fn add_services(&self, routes: Routes) -> Routes {
        self.groups.add_to(self.services.add_to(routes))
    }
}

impl Phases {
    pub fn new(supervisor: &Supervisor) -> Phases {
        Phases {
            background: supervisor.phase("background"),
            groups: supervisor.phase("groups"),
            links: supervisor.phase("links"),
        }
    }
}

/// Opens the services and starts every task but the drivers. Returns what the drivers share.
pub async fn start(
    parts: &ManagerParts,
    node: &Node,
    sip: TcpListener,
    office: Arc<dyn Office>,
    phases: &Phases,
) -> Neighbours {
    let ManagerParts { config, link, .. } = parts;
    parts.members.get_or_init(|| node.members());
    let demux = parts.demux.get_or_init(|| new_demux(config, node));
    let egress = Egress::new(node.topology());
    let flow_key = config.secret.derive("flow");
    let dispatchers =
        Links::new(config.limits, config.node.internal_tls.clone(), flow_key, demux.clone(), egress.clone());
    // Offer the pipe in memory before the first await. The port listens already, so a dispatcher of this process could otherwise connect
    // over TCP.
    let accepting = dispatchers.clone().serve(sip, phases.links.stopping());
    let recorder = open_history(config, node).await;

    let (catalogues, catalogue) = watch::channel(None);
    let (collected, work) = watch::channel(Vec::new());
    let (adopted, is_adopted) = watch::channel(false);
    let (measured, shortage) = watch::channel(None);
    let api = Arc::new(MemberApi {
        name: config.node.name.clone(),
        topology: node.topology(),
        system: node.system(),
        clocks: node.clocks(),
        members: node.members(),
        has_accounts: matches!(config.auth, Auth::Directory),
        has_demo_adapter: parts.auth.is_some() && config.agent.demo_accounts,
        auth: parts.auth.clone(),
        boards: Boards::new(config.limits.boards),
        limits: parts.reloader.subscribe(),
        demux: demux.clone(),
        history: recorder.clone().map(|recorder| HistoryReader::new(recorder, is_adopted)),
        keeps_history: config.record.keep_days > 0,
        pbxs: watch::Sender::default(),
        catalogue,
        dispatchers,
        egress,
        work,
    });
    link.open(api.clone());
    office.start(api.clone(), &phases.background, &phases.links);

    let customers = parts.reloader.customers();
    let tally = parts.services.admin.vitals.tally.clone();
    let neighbours = Neighbours { api, office, shortage, customers, recorder, catalogues, tally };
    let background = &phases.background;
    background
        .spawn("shortage", shortage::monitor(config.node.data.clone(), parts.reloader.subscribe(), measured));
    start_health(parts, node, &neighbours, collected, background);
    start_history(link, &neighbours, adopted, background);
    start_links(parts, &neighbours, phases);
    let max_subscriptions = config.limits.group_subscriptions;
    if max_subscriptions > 0 {
        background.spawn("splits", splits::split_outgrown(link.clone(), max_subscriptions));
    }
    phases.links.spawn_awaited("dispatchers", accepting);
    neighbours
}

fn start_health(
    parts: &ManagerParts,
    node: &Node,
    neighbours: &Neighbours,
    collected: watch::Sender<Vec<proto::v1::Work>>,
    background: &Phase,
) {
    let ManagerParts { config, link, services, .. } = parts;
    let Neighbours { api, office, shortage, .. } = neighbours;
    let backups = BackupHealth::open(&config.node.data, node.clocks());
    let observer = Observer {
        processes: api.dispatchers.processes(),
        shortage: shortage.clone(),
        supports: config.node.levels.supports,
        reloader: parts.reloader.clone(),
        agent: config.agent.clone(),
    };
    services.open(node, backups.clone(), observer);

    let declared = config.node.declared.members.clone();
    let internal_tls = config.node.internal_tls.clone();
    let collecting =
        work::collect(link.clone(), declared, internal_tls, backups.clone(), office.clone(), collected);
    let recording = vitals::record(
        link.clone(),
        services.admin.vitals.clone(),
        config.node.data.clone(),
        api.dispatchers.reached(),
    );
    background.spawn("health of work", collecting);
    background.spawn("health of backups", backups.share(node.members(), node.topology(), node.id()));
    background.spawn("vitals", recording);
    background.spawn("verdicts", services.admin.clone().publish_verdicts());
}

fn start_history(link: &ApiLink, neighbours: &Neighbours, adopted: watch::Sender<bool>, background: &Phase) {
    let api = &neighbours.api;
    let Some((recorder, reader)) = neighbours.recorder.clone().zip(api.history.clone()) else { return };
    let filler = GapFiller {
        recorder,
        members: api.members.clone(),
        topology: api.topology.clone(),
        me: api.system.node(),
    };
    background.spawn("adoption of histories", in_pool(adoption::run(link.clone(), reader, adopted)));
    background.spawn("gaps of the history", in_pool(filler.run()));
}

/// Starts the links to billing, peers and the other managers.
fn start_links(parts: &ManagerParts, neighbours: &Neighbours, phases: &Phases) {
    let api = &neighbours.api;
    if let Some(auth) = api.auth.clone() {
        phases.background.spawn("changes of accounts", auth.follow(api.demux.clone()));
    }
    let own_domain = parts.config.domains.first().cloned().unwrap_or_default();
    for server in parts.config.peers.clone() {
        let locating = peers::keep_located(server, own_domain.clone(), api.demux.clone(), api.egress.clone());
        phases.background.spawn("servers of a peer", locating);
    }
    let managers = Arc::new(ManagerLinks {
        demux: api.demux.clone(),
        topology: api.topology.clone(),
        members: api.members.clone(),
        dispatchers: api.dispatchers.clone(),
        boards: api.boards.clone(),
        recorder: neighbours.recorder.clone(),
        undeleted: Default::default(),
        stop: phases.links.stopping(),
    });
    parts.groups.set_links(managers.clone());
    phases.links.spawn_awaited("other managers", managers.run());
}

fn new_demux(config: &ManagerConfig, node: &Node) -> Demux {
    let limits = RouterLimits {
        passed_requests: config.limits.passed_requests,
        sip: LIMITS,
        ..RouterLimits::default()
    };
    let config = DemuxConfig {
        node: node.id(),
        limits,
        inputs: config.limits.inputs,
        domains: config.domains.clone().into(),
        voicemail_code: config.agent.voicemail_code.clone(),
    };
    Demux::new(config, node.topology().borrow().clone())
}

/// Opens the permanent history. Without it the manager serves presence, and the changes are a gap at the next start.
async fn open_history(config: &ManagerConfig, node: &Node) -> Option<Recorder> {
    let data = config.node.data.clone();
    let mut limits = config.record;
    let folder = data.join(HISTORY_FOLDER);
    let cluster = node.topology().borrow().cluster.0;
    let opened = runtime::spawn_blocking(move || {
        if limits.keep_days == 0 {
            return if folder.exists() { std::fs::remove_dir_all(&folder).map(|()| None) } else { Ok(None) };
        }
        // Presence refuses new state when the disk is nearly full.
        let size = DiskSpace::of(&data).map_or(u64::MAX, |disk| disk.size);
        limits.bytes = limits.bytes.min(size / RECORD_SHARE);
        Recorder::open(&folder, cluster, limits).map(Some)
    });
    opened.await.map_err(std::io::Error::other).flatten().unwrap_or_else(|error| {
            let folder = config.node.data.join(HISTORY_FOLDER);
            error!(%error, folder = %folder.display(), "Cannot open the record of presence changes; they are not recorded here until the next start");
            None
        })
}
