//! The life of a manager: it binds its ports, joins a cluster, serves, and stops.
//!
//! It answers other managers as soon as it runs. Dispatchers and API clients are served once it is a member of a
//! cluster and has read its log.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use cluster::{Members, Startup};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use proto::SupportReporter;
use rpc::v1::presence_server::Presence;
use runtime::Supervisor;
use tls::{Incoming, Protocol};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tracing::{info, warn};

use crate::config::{Auth, ManagerConfig};
use crate::groups::api_link::ApiLink;
use crate::groups::driver::Driver;
use crate::groups::drivers::Drivers;
use crate::groups::office::Office;
use crate::links::accepted::AcceptedConnections;
use crate::links::billing::AuthLink;
use crate::member::{self, ManagerParts, Phases};
use crate::reload::ManagerReloader;

/// A manager whose ports are bound and whose data folder is locked.
pub struct Manager {
    parts: ManagerParts,
    startup: Startup,
    /// Bound to reserve the port. It listens once the manager can answer.
    sip: TcpSocket,
    grpc: TcpListener,
}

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
                AuthLink::new(urls, config.limits, config.agent_limits.pending, &config.node.internal_tls)
                    .map_err(ManagerStartError::Config)?,
            ),
        };
        let startup = Startup::open(config.node.clone()).await?;
        Ok(Manager { parts: ManagerParts::new(config, auth, startup.waiting()), startup, sip, grpc })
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
        let demux = self.parts.demux.clone();
        let members = self.parts.members.clone();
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

    pub fn config(&self) -> &ManagerConfig {
        &self.parts.config
    }

    /// Returns the way to the groups, for the office.
    pub fn link(&self) -> ApiLink {
        self.parts.link.clone()
    }

    /// Returns the service `Presence`, for callers in the same process.
    pub fn presence(&self) -> impl Presence + use<> {
        self.parts.services.presence.clone()
    }

    pub fn reloader(&self) -> ManagerReloader {
        self.parts.reloader.clone()
    }

    /// Takes the reloader of an earlier manager of this process, so that this manager follows the same reloads.
    pub fn set_reloader(&mut self, reloader: ManagerReloader) {
        self.parts.reloader = reloader;
    }

    /// Sets the source of this process's part of a support archive.
    pub fn set_reporter(&mut self, reporter: SupportReporter) {
        self.parts.services.support.reporter = Some(reporter);
    }

    /// Returns the members of the cluster, once this manager is one.
    pub fn members(&self) -> Arc<OnceLock<Members>> {
        self.parts.members.clone()
    }

    /// Returns a token that is cancelled when this standby is promoted. The caller must then stop the manager, restore its data folder
    /// in place, and start it again.
    pub fn promoted(&self) -> CancellationToken {
        self.parts.services.admin.promoted.clone()
    }

    /// Serves until `shutdown`, then completes pending requests and closes the log. If a group fails, the whole node stops and cancels
    /// `shutdown`: it would otherwise accept requests that it cannot answer.
    pub fn serve(
        self,
        office: Arc<dyn Office>,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.run(office, shutdown))
    }

    async fn run(self, office: Arc<dyn Office>, shutdown: CancellationToken) -> anyhow::Result<()> {
        let Manager { parts, startup, sip, grpc } = self;
        let supervisor = Supervisor::default();
        let phases = Phases::new(&supervisor);

        // Other managers call this one while it joins, so its port opens first.
        let routes = office.add_services(parts.add_services(startup.routes()));
        let incoming = parts.config.node.internal_tls.accept(grpc, Protocol::Grpc);
        // Open connections end when this function returns. An earlier end could cut off the answers to the last requests.
        let connections = AcceptedConnections::default();
        let serving = serve_grpc(incoming, connections.clone(), routes, phases.links.stopping());
        phases.links.spawn_vital("the gRPC server", serving);
        let joined = tokio::select! {
            () = supervisor.until(&shutdown) => Ok(None),
            joined = startup.run() => joined.map(Some),
        };
        let Ok(Some((node, groups))) = joined else {
            shutdown.cancel();
            phases.links.stop().await;
            info!("The manager stopped");
            return joined.map(drop).map_err(anyhow::Error::from).and(supervisor.outcome());
        };

        let neighbours = member::start(&parts, &node, sip.listen(BACKLOG)?, office, &phases).await;
        let start_driver = |group, events| Driver::new(&parts.config, (group, events), &neighbours);
        let mut drivers = Drivers::new(neighbours.api.demux.clone(), phases.groups.clone(), groups);
        tokio::select! {
            _ = node.ended() => {}
            () = supervisor.until(&shutdown) => {}
            never = drivers.follow(&node, start_driver) => match never {},
        }

        shutdown.cancel();
        phases.background.stop().await;
        drivers.stop().await;
        // The node may also have failed while the drivers stopped.
        let outcome = node.ended().now_or_never().map_or(Ok(()), |reason| Err(anyhow::Error::msg(reason)));
        // The other managers still need this node's vote, so the links stay open until leadership is transferred.
        node.transfer_leadership().await;
        phases.links.stop().await;
        node.shutdown().await;
        info!("The manager stopped");
        outcome.and(supervisor.outcome())
    }
}

async fn serve_grpc(
    incoming: Incoming,
    connections: AcceptedConnections,
    routes: Routes,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let incoming = incoming.map_ok(move |stream| connections.add(stream));
    let serving = cluster::server().add_routes(routes).serve_with_incoming(incoming);
    // Streams of other managers never end, so they are dropped at `stop`.
    let served = stop.run_until_cancelled(serving).await;
    served.unwrap_or(Ok(())).context("the gRPC server failed")
}

fn bind(address: SocketAddr) -> std::io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // After a restart, connections of the previous process may still be open.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
