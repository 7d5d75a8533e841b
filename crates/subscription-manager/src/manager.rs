//! Starts a manager: its cluster node, a driver for each group, and the links.
//!
//! It answers other managers as soon as it runs. Dispatchers and API clients are served once it is a member of a
//! cluster and has read its log.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use cluster::{DiskSpace, Group, GroupEvents, HISTORY_FOLDER, Members, Node, Startup};
use futures_util::future::BoxFuture;
use history::Recorder;
use placement::rendezvous;
use proto::SupportReporter;
use router::RouterLimits;
use rpc::v1::people_server::People;
use rpc::v1::presence_server::Presence;
use tls::{Incoming, Protocol};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tracing::{error, info, warn};

use crate::config::{Auth, ManagerConfig};
use crate::groups::api_link::{Api, ApiLink};
use crate::groups::driver::{Driver, Neighbours};
use crate::health::backups::BackupHealth;
use crate::health::observer::Observer;
use crate::health::shortage;
use crate::history::gaps::GapFiller;
use crate::history::reader::HistoryReader;
use crate::links::billing::AuthLink;
use crate::links::dispatchers::{LIMITS, Links};
use crate::links::egress::Egress;
use crate::links::integrations::Integrations;
use crate::links::managers::{GroupsService, ManagerLinks};
use crate::links::pbx_client::PbxClient;
use crate::links::pbxs::{PbxHubs, PbxLinksService};
use crate::reload::ManagerReloader;
use crate::routing::boards::Boards;
use crate::routing::demux::{Demux, DemuxConfig};
use crate::services::ManagerServices;

/// A manager whose ports are bound and whose data folder is locked.
pub struct Manager {
    config: ManagerConfig,
    reloader: ManagerReloader,
    startup: Startup,
    auth: Option<AuthLink>,
    api: ApiLink,
    services: ManagerServices,
    demux: Arc<OnceLock<Demux>>,
    groups: GroupsService,
    pbx_links: PbxLinksService,
    members: Arc<OnceLock<Members>>,
    /// Bound to reserve the port. It listens once the manager can answer.
    sip: TcpSocket,
    grpc: TcpListener,
}

/// The history takes at most this part of the disk.
const RECORD_SHARE: u64 = 4;

/// Connections waiting to be accepted.
const BACKLOG: u32 = 1_024;

#[derive(Debug, thiserror::Error)]
pub enum ManagerStartError {
    #[error(
        "cannot listen on {address}: {error}; set `{setting}` to a free port at an address of this machine"
    )]
    Listen { setting: &'static str, address: SocketAddr, error: std::io::Error },
    #[error(transparent)]
    Start(#[from] cluster::StartError),
    #[error("{0:#}")]
    Config(anyhow::Error),
}

impl Manager {
    pub fn bind(config: ManagerConfig) -> BoxFuture<'static, Result<Manager, ManagerStartError>> {
        Box::pin(Manager::open(config))
    }

    async fn open(config: ManagerConfig) -> Result<Manager, ManagerStartError> {
        let listen = |setting, address| move |error| ManagerStartError::Listen { setting, address, error };
        let sip = bind(config.sip).map_err(listen("manager.sip", config.sip))?;
        let grpc = TcpListener::bind(config.grpc).await.map_err(listen("manager.grpc", config.grpc))?;
        let auth = match &config.auth {
            Auth::Open => {
                warn!("auth = \"open\": NO AUTHENTICATION, everything is allowed to everyone");
                None
            }
            Auth::Directory => None,
            Auth::Adapters(urls) => Some(
                AuthLink::new(urls, config.limits, &config.node.internal_tls)
                    .map_err(ManagerStartError::Config)?,
            ),
        };
        let startup = Startup::open(config.node.clone()).await?;
        let api = ApiLink::default();
        let services = ManagerServices::new(&config, &api);
        Ok(Manager {
            reloader: ManagerReloader::new(&config),
            groups: GroupsService::default(),
            pbx_links: PbxLinksService::default(),
            config,
            startup,
            auth,
            api,
            services,
            demux: Arc::default(),
            members: Arc::default(),
            sip,
            grpc,
        })
    }

    /// Checks the configuration without binding ports or opening files.
    pub fn check(config: &ManagerConfig) -> anyhow::Result<()> {
        config.node.check().context("`manager.members`")?;
        match &config.auth {
            Auth::Open | Auth::Directory => Ok(()),
            Auth::Adapters(urls) => AuthLink::check(urls),
        }
    }

    /// Returns the address for dispatchers, with the actual port if the configured port was 0.
    pub fn sip_address(&self) -> std::io::Result<SocketAddr> {
        self.sip.local_addr()
    }

    /// Returns the gRPC address, with the actual port if the configured port was 0.
    pub fn grpc_address(&self) -> std::io::Result<SocketAddr> {
        self.grpc.local_addr()
    }

    /// Returns a check for readiness probes: whether this manager votes in every group that it holds and serves it, or why not.
    /// An orchestrator must not replace the next manager before this one is ready.
    pub fn ready(&self) -> impl Fn() -> Result<(), String> + Send + Sync + use<> {
        let demux = self.demux.clone();
        let members = self.members.clone();
        let waiting = self.startup.waiting();
        move || match (demux.get(), members.get()) {
            (Some(demux), Some(members)) => {
                members.check_level()?;
                members.votes_here()?;
                let serves_own = members.needed_groups().into_iter().all(|group| demux.serves(group));
                if demux.serves_all() && serves_own || members.is_standby() {
                    Ok(())
                } else {
                    Err("not every group is served".to_owned())
                }
            }
            _ => Err(waiting.borrow().clone()),
        }
    }

    /// Returns the API of this manager, for callers in the same process.
    pub fn api(&self) -> (impl People + use<>, impl Presence + use<>) {
        (self.services.people.clone(), self.services.presence.clone())
    }

    pub fn reloader(&self) -> ManagerReloader {
        self.reloader.clone()
    }

    /// Sets the source of this process's part of a support archive.
    pub fn set_reporter(&mut self, reporter: SupportReporter) {
        self.services.support.reporter = Some(reporter);
    }

    /// Returns the members of the cluster, once this manager is one.
    pub fn members(&self) -> Arc<OnceLock<Members>> {
        self.members.clone()
    }

    /// Returns a token that is cancelled when this standby is promoted. The caller must then stop the manager, restore its data folder
    /// in place, and start it again.
    pub fn promoted(&self) -> CancellationToken {
        self.services.admin.promoted.clone()
    }

    /// Serves until `shutdown`, then completes pending requests and closes the log. If a group fails, the whole
    /// node stops: it would otherwise accept requests that it cannot answer.
    pub fn serve(self, shutdown: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.run(shutdown))
    }

    async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let connections = CancellationToken::new();
        let routes = self.services.add_to(self.startup.routes());
        let routes = self.groups.add_to(routes);
        let routes = self.pbx_links.add_to(routes);
        let incoming = self.config.node.internal_tls.accept(self.grpc, Protocol::Grpc);
        let grpc = runtime::spawn(serve_grpc(incoming, routes, connections.clone(), shutdown.clone()));
        let entered = tokio::select! {
            () = shutdown.cancelled() => None,
            entered = self.startup.run() => Some(entered),
        };
        let outcome = match entered {
            None => Ok(()),
            Some(Err(error)) => Err(error.into()),
            Some(Ok((node, groups))) => {
                // Set only here, so it is empty.
                let _ = self.members.set(node.members());
                let demux = self.demux.get_or_init(|| new_demux(&self.config, &node)).clone();
                let active = ActiveManager {
                    config: self.config,
                    reloader: self.reloader,
                    auth: self.auth,
                    api: self.api,
                    services: self.services,
                    demux,
                    groups: self.groups,
                    pbx_links: self.pbx_links,
                    node,
                };
                let sip = self.sip.listen(BACKLOG)?;
                active.serve(groups, sip, &connections, &shutdown).await
            }
        };
        connections.cancel();
        let served = grpc.await.map_err(anyhow::Error::from).flatten();
        info!("The manager stopped");
        outcome.and(served)
    }
}

/// A manager that is a member of a cluster and serves.
struct ActiveManager {
    config: ManagerConfig,
    reloader: ManagerReloader,
    auth: Option<AuthLink>,
    api: ApiLink,
    services: ManagerServices,
    demux: Demux,
    groups: GroupsService,
    pbx_links: PbxLinksService,
    node: Node,
}

impl ActiveManager {
    async fn serve(
        self,
        groups: Vec<(Group, GroupEvents)>,
        sip: TcpListener,
        connections: &CancellationToken,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        let internal_tls = self.config.node.internal_tls.clone();
        let flow_key = self.config.secret.derive("flow");
        let egress = Egress::new(self.node.topology());
        let links =
            Links::new(self.config.limits, internal_tls, flow_key, self.demux.clone(), egress.clone());
        // Nothing is awaited before this, or a dispatcher of this process could connect over TCP.
        let accepting = links.clone().serve(sip, connections.clone());
        let recorder = self.open_history().await;
        let integrations =
            Integrations::new(self.config.connectors.clone(), self.config.pbxs.clone(), egress.clone());
        runtime::spawn(
            connections.clone().run_until_cancelled_owned(integrations.clone().start_after_hold()),
        );
        let (collected, work) = watch::channel(Vec::new());
        let (adopted, is_adopted) = watch::channel(false);
        let history_reader = recorder.clone().map(|recorder| HistoryReader::new(recorder, is_adopted));
        let backup_health = BackupHealth::open(&self.config.node.data, self.node.clocks());
        let (catalogues, catalogue) = watch::channel(None);
        let boards = Boards::new(self.config.limits.boards);
        self.services.open(&self.node, history_reader.clone(), backup_health.clone());
        self.api.open(Api {
            name: self.config.node.name.clone(),
            topology: self.node.topology(),
            system: self.node.system(),
            clocks: self.node.clocks(),
            members: self.node.members(),
            catalogue,
            has_accounts: matches!(self.config.auth, Auth::Directory),
            has_demo_adapter: self.auth.is_some() && self.config.agent.demo_accounts,
            auth: self.auth.clone(),
            boards: boards.clone(),
            limits: self.reloader.subscribe(),
            demux: self.demux.clone(),
            splits: self.node.splits(),
            integrations: integrations.clone(),
            pbx_links: self.pbx_links.clone(),
            issuer_health: Default::default(),
            failed_logins: Default::default(),
            pbx_client: PbxClient::new(links.clone(), &self.config),
            work,
        });
        runtime::spawn(
            connections.clone().run_until_cancelled_owned(crate::tasks::pbx_kinds::run(self.api.clone())),
        );
        runtime::spawn(
            connections.clone().run_until_cancelled_owned(crate::tasks::logins::run(self.api.clone())),
        );
        runtime::spawn(
            shutdown.clone().run_until_cancelled_owned(crate::tasks::tenants::run(self.api.clone())),
        );
        let (supplied, supply) = watch::channel(None);
        let supplying = self
            .auth
            .clone()
            .map(|auth| runtime::spawn(crate::tasks::supplier::run(self.api.clone(), auth, supplied)));
        let collecting = runtime::spawn(crate::health::work::collect(
            self.api.clone(),
            self.config.node.declared.members.clone(),
            self.config.node.internal_tls.clone(),
            backup_health.clone(),
            supply,
            collected,
        ));
        let adopting = history_reader.map(|history_reader| {
            runtime::spawn_in_pool(crate::tasks::adoption::run(self.api.clone(), history_reader, adopted))
        });
        let sharing =
            runtime::spawn(backup_health.share(self.node.members(), self.node.topology(), self.node.id()));
        let filling = recorder.clone().map(|recorder| {
            let members = self.node.members();
            let topology = self.node.topology();
            let filler = GapFiller { recorder, members, topology, me: self.node.system().node() };
            runtime::spawn_in_pool(filler.run())
        });
        let following = self.auth.clone().map(|auth| runtime::spawn(auth.follow(self.demux.clone())));
        let fresh = runtime::spawn(self.config.connectors.clone().keep_fresh());
        let fresh_ami = self.config.pbxs.tls.clone().map(|tls| runtime::spawn(tls.keep_fresh()));
        let mut peers = JoinSet::new();
        let own_domain = self.config.domains.first().cloned().unwrap_or_default();
        for server in self.config.peers.clone() {
            peers.spawn(crate::links::peers::keep_located(
                server,
                own_domain.clone(),
                self.demux.clone(),
                egress.clone(),
            ));
        }
        let (sender, shortage) = watch::channel(None);
        runtime::spawn(shortage::monitor(self.config.node.data.clone(), self.reloader.subscribe(), sender));
        let data = self.config.node.data.clone();
        let vitals = runtime::spawn(crate::health::vitals::record(
            self.api.clone(),
            self.services.admin.vitals.clone(),
            data,
            links.reached(),
        ));
        let supports = self.config.node.levels.supports;
        self.services.admin.observer.set(Observer {
            processes: links.processes(),
            shortage: shortage.clone(),
            supports,
        });
        runtime::spawn(
            shutdown.clone().run_until_cancelled_owned(self.services.admin.clone().publish_verdicts()),
        );
        let pbx_hubs = PbxHubs {
            system: self.node.system(),
            members: self.node.members(),
            topology: self.node.topology(),
            integrations: integrations.clone(),
            service: self.pbx_links.clone(),
        };
        runtime::spawn(connections.clone().run_until_cancelled_owned(pbx_hubs.clone().hold_while_leading()));
        let neighbours = Neighbours {
            pbx_hubs,
            topology: self.node.topology(),
            system: self.node.system(),
            links: links.clone(),
            shortage,
            limits: self.reloader.subscribe(),
            auth: self.auth.clone(),
            demux: self.demux.clone(),
            integrations,
            recorder,
            catalogues,
            boards,
        };
        let managers = Arc::new(ManagerLinks {
            demux: self.demux.clone(),
            topology: self.node.topology(),
            members: self.node.members(),
            dispatchers: links.clone(),
            boards: neighbours.boards.clone(),
            recorder: neighbours.recorder.clone(),
            undeleted: Default::default(),
            stop: connections.clone(),
        });
        self.groups.set_links(managers.clone());
        runtime::spawn(managers.run());
        let limit = self.config.limits.group_subscriptions;
        let splitting = (limit > 0)
            .then(|| runtime::spawn(crate::groups::splits::split_outgrown(self.api.clone(), limit)));
        let mut drivers = JoinSet::new();
        let mut waiting = groups;
        self.start_drivers(&mut waiting, &mut drivers, &neighbours, shutdown);
        let links = runtime::spawn(accepting);
        let outcome = self.until_drivers_end(drivers, waiting, &neighbours, shutdown).await;
        fresh.abort();
        [
            supplying,
            splitting,
            following,
            filling,
            adopting,
            fresh_ami,
            Some(collecting),
            Some(sharing),
            Some(vitals),
        ]
        .into_iter()
        .flatten()
        .for_each(|task| task.abort());
        // The other managers still need this node's vote, so the links stay open until leadership is transferred.
        self.node.transfer_leadership().await;
        connections.cancel();
        // Its errors were logged.
        let _ = links.await;
        self.node.shutdown().await;
        outcome
    }

    /// Starts the drivers of the groups that have slots here.
    fn start_drivers(
        &self,
        waiting: &mut Vec<(Group, GroupEvents)>,
        drivers: &mut JoinSet<anyhow::Result<GroupEvents>>,
        neighbours: &Neighbours,
        shutdown: &CancellationToken,
    ) {
        let add_agent = |group| self.demux.with_router(|router, now| router.add_agent(group, now));
        for (group, events) in waiting.extract_if(.., |(group, _)| add_agent(group.id())) {
            let agent = self.agent_config(&group);
            let driver = || Driver::new(&self.config, agent, (group, events), neighbours.clone());
            if let Some(driver) = self.services.admin.vitals.tally.counting(driver) {
                drivers.spawn(runtime::movable(driver.run(shutdown.clone())));
            }
        }
    }

    /// Waits for all drivers, and starts those of new groups. Returns the first failure, which also stops the others.
    async fn until_drivers_end(
        &self,
        mut drivers: JoinSet<anyhow::Result<GroupEvents>>,
        mut waiting: Vec<(Group, GroupEvents)>,
        neighbours: &Neighbours,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<()> {
        let mut ended = std::pin::pin!(self.node.ended());
        let mut routes = self.demux.routes();
        let mut outcome = Ok(());
        loop {
            self.start_drivers(&mut waiting, &mut drivers, neighbours, shutdown);
            let is_idle = drivers.is_empty();
            let failed = tokio::select! {
                reason = &mut ended, if outcome.is_ok() => Err(anyhow::Error::msg(reason)),
                group = self.node.next_group() => {
                    waiting.push(group);
                    Ok(())
                }
                _ = routes.changed() => Ok(()),
                Some(driver) = drivers.join_next() => driver.map_err(anyhow::Error::from).flatten().map(drain_events),
                // A new manager may hold no group yet.
                () = shutdown.cancelled(), if is_idle => break,
            };
            if failed.is_err() {
                shutdown.cancel();
                outcome = outcome.and(failed);
            }
        }
        waiting.into_iter().for_each(|(_, events)| drain_events(events));
        outcome
    }

    fn agent_config(&self, group: &Group) -> presence_agent::AgentConfig {
        let config = &self.config;
        let topology = self.node.topology().borrow().clone();
        presence_agent::AgentConfig {
            cluster: topology.cluster,
            level: topology.level,
            initial_slots: self.demux.slots(),
            node: group.node(),
            rank: rendezvous::rank_of(&config.node.name),
            group: group.id(),
            incarnation: group.incarnation(),
            domains: config.domains.clone(),
            configured_tenants: config.tenants.clone(),
            peers: config.peers.iter().map(|server| server.peer.clone()).collect(),
            secret: config.secret.clone(),
            open: matches!(config.auth, Auth::Open),
            has_accounts: matches!(config.auth, Auth::Directory),
            max_people: config.limits.people,
            sent_by: config.node.sip.clone(),
            settings: config.agent.clone(),
            limits: config.agent_limits,
        }
    }

    /// Opens the permanent history. Without it the manager serves presence, and the changes are a gap at the next start.
    async fn open_history(&self) -> Option<Recorder> {
        let data = self.config.node.data.clone();
        let mut limits = self.config.record;
        let folder = data.join(HISTORY_FOLDER);
        let cluster = self.node.topology().borrow().cluster.0;
        let opened = runtime::spawn_blocking(move || {
            if limits.keep_days == 0 {
                return if folder.exists() {
                    std::fs::remove_dir_all(&folder).map(|()| None)
                } else {
                    Ok(None)
                };
            }
            // Presence refuses new state when the disk is nearly full.
            let size = DiskSpace::of(&data).map_or(u64::MAX, |disk| disk.size);
            limits.bytes = limits.bytes.min(size / RECORD_SHARE);
            Recorder::open(&folder, cluster, limits).map(Some)
        });
        opened.await.map_err(std::io::Error::other).flatten().unwrap_or_else(|error| {
            let folder = self.config.node.data.join(HISTORY_FOLDER);
            error!(%error, folder = %folder.display(), "Cannot open the record of presence changes; they are not recorded here until the next start");
            None
        })
    }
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
        domains: config.domains.clone(),
        voicemail_code: config.agent.voicemail_code.clone(),
    };
    Demux::new(config, node.topology().borrow().clone())
}

/// Serves until `stop`. If the server ends earlier, the manager shuts down, because other managers could not reach
/// it.
async fn serve_grpc(
    incoming: Incoming,
    routes: Routes,
    stop: CancellationToken,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    let _ends_the_manager = shutdown.drop_guard();
    // Streams of other managers never end, so they are dropped at `stop`.
    let serving = cluster::server().add_routes(routes).serve_with_incoming(incoming);
    tokio::select! {
        () = stop.cancelled() => Ok(()),
        served = serving => {
            served.context("the gRPC server failed")?;
            anyhow::bail!("the gRPC server ended")
        }
    }
}

fn bind(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // After a restart, connections of the previous process may still be open.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Reads the remaining events of a group. A group whose events are not read stops, and then cannot transfer its
/// leadership. The events are in the log, so none is lost.
fn drain_events(mut events: GroupEvents) {
    runtime::spawn(async move { while events.next().await.is_some() {} });
}
