//! The start of a node: opens its data folder, answers other nodes, and waits until the node belongs to a cluster.
//!
//! `bootstrap` and `rejoin_check` decide what to do, `Startup` does it. Each decision is on the disk before other
//! nodes can learn of it, and the topology is written before the identity that names its cluster. So a node that
//! stops in between decides again, and a node whose identity names a cluster has all it needs to start in it.
//!
//! A damaged store is set aside and the node joins with a new id. A process does this once: if the new store is
//! damaged as well, the start fails and an operator has to look at the disk.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::BoxFuture;
use placement::{ClusterId, SlotTable, Topology};
use proto::v1::JoinRequest;
use tokio::sync::watch;
use tonic::service::Routes;
use tracing::{error, info, warn};

use crate::atomic_file::FileError;
use crate::config::NodeConfig;
use crate::control::discovery_service::DiscoveryService;
use crate::disk_space::release_reserve;
use crate::events::GroupEvents;
use crate::groups::Group;
use crate::membership::bootstrap::{self, BootstrapAction, StartRefusal, WaitReason};
use crate::membership::data_folder::{self, Identity, fresh_id};
use crate::membership::discovery_client::DiscoveryClient;
use crate::membership::local_node::LocalNode;
use crate::membership::node_info::{Answer, NodeInfo, newest_topology};
use crate::membership::rejoin_check::{self, Phase, RejoinAction};
use crate::membership::secret_check;
use crate::membership::succession::without_lost;
use crate::node::Node;
use crate::node::follow::Follow;
use crate::node::service::Service;
use crate::planted::Planted;
use crate::start_error::{StartError, blocking};
use crate::topology::{copy, wire};

/// Pause between two rounds of discovery requests.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// A node that starts. Call [`open`](Startup::open), mount [`routes`](Startup::routes) on the gRPC server, then await
/// [`run`](Startup::run).
pub struct Startup {
    pub(crate) config: NodeConfig,
    pub(crate) local: LocalNode,
    pub(crate) service: Service,
    pub(crate) discovery_service: DiscoveryService,
    discovery: DiscoveryClient,
    waiting: watch::Sender<String>,
    /// Whether this process has set a store aside already.
    was_reset: bool,
}

/// A node that takes part in its cluster, and the groups that it has at its start.
type StartedNode = (Node, Vec<(Group, GroupEvents)>);

impl Startup {
    /// Opens the data folder and reads the identity in it. Needs no other node, but the founder of an unfinished promotion asks them once.
    pub fn open(config: NodeConfig) -> BoxFuture<'static, Result<Startup, StartError>> {
        Box::pin(Startup::open_folder(config))
    }

    async fn open_folder(config: NodeConfig) -> Result<Startup, StartError> {
        config.check()?;
        let OpenedFolder { identity, topology, was_reset } = open_folder(&config).await?;
        info!(name = identity.name, id = %identity.id, incarnation = identity.incarnation, "This node");
        let local = LocalNode::new(&config, identity, topology);
        if !Planted::AgreementForgotten.is_on() {
            let agreement = local.agreement().clone();
            blocking(move || Ok(agreement.load()?)).await?;
        }
        let startup = Startup {
            service: Service::new(local.clone(), config.limits.standby_bytes),
            discovery_service: DiscoveryService::new(local.clone()),
            discovery: DiscoveryClient::default(),
            waiting: watch::Sender::new("starting".to_owned()),
            config,
            local,
            was_reset,
        };
        startup.check_promotion_before_answering().await?;
        Ok(startup)
    }

    /// A cluster that has begun replaces the former cluster with its first answer to a manager or a dispatcher. So its founder checks
    /// before it answers. A cluster that has not begun replaces nothing, and `rejoin` checks its founder.
    async fn check_promotion_before_answering(&self) -> Result<(), StartError> {
        let own = self.local.topology();
        let agreement = self.local.agreement().open();
        if own.is_bootstrapped() && agreement.is_some_and(|agreement| own.cluster.succeeds(agreement.cluster))
        {
            let answers = self.discovery.ask_known_nodes(&self.local, &self.config.declared).await;
            self.check_promotion(&answers).await?;
        }
        Ok(())
    }

    /// Refuses the start of a founder if another cluster has served since its promotion.
    async fn check_promotion(&self, answers: &[Answer]) -> Result<(), StartError> {
        let agreement = self.local.agreement().open().filter(|_| !Planted::FounderNeverStops.is_on());
        let Some(agreement) = agreement else { return Ok(()) };
        let Some(other) = agreement.overtaken_by(&self.local.info(), answers) else { return Ok(()) };
        self.refuse_later_starts().await?;
        // With the agreement the founder would be refused again after the operator has chosen it.
        self.local.agreement().replace(Some(agreement), None).await?;
        Err(StartRefusal::PromotionOvertaken(other).into())
    }

    async fn refuse_later_starts(&self) -> Result<(), StartError> {
        let path = self.config.data.clone();
        let restored = self.local.topology().cluster;
        blocking(move || {
            data_folder::refuse_restore(&path, restored).map_err(|error| StartError::Storage { path, error })
        })
        .await
    }

    /// Returns the gRPC services that other nodes call; mount them on the server (see `server`) before `run`.
    pub fn routes(&self) -> Routes {
        Routes::new(self.discovery_service.clone().into_server())
            .add_service(Follow::server(self.local.clone()))
            .add_service(self.service.clone().into_server())
    }

    /// Returns why this node does not take part yet, for operators.
    pub fn waiting(&self) -> watch::Receiver<String> {
        self.waiting.subscribe()
    }

    /// Waits until this node belongs to a cluster, then recovers its logs and starts its groups. The caller must read
    /// the events of each group.
    pub fn run(self) -> BoxFuture<'static, Result<StartedNode, StartError>> {
        Box::pin(self.enter_cluster())
    }

    async fn enter_cluster(mut self) -> Result<StartedNode, StartError> {
        loop {
            self.find_cluster().await?;
            match Node::start(&self).await {
                Err(damage) if damage.is_damage() && !self.was_reset => {
                    self.reset_data(&reported(&damage)).await?;
                }
                started => return started,
            }
        }
    }

    async fn find_cluster(&mut self) -> Result<(), StartError> {
        let begun = tokio::time::Instant::now();
        loop {
            let mut answers = self.discovery.ask_known_nodes(&self.local, &self.config.declared).await;
            let me = self.local.info();
            if me.set_aside && me.topology.is_none() {
                let data = self.config.data.clone();
                if let Some(former) = blocking(move || Ok(data_folder::former_topology(&data))).await? {
                    answers.extend(self.discovery.ask_former_members(&self.local, &former, &answers).await);
                }
            }
            let next = match (secret_check::check(&me, &without_lost(&answers, me.cluster()))?, &me.topology)
            {
                (Some(waiting), _) => Some(waiting),
                (None, Some(own)) => self.rejoin(&me, own, &answers, begun.elapsed()).await?,
                (None, None) => self.join_or_found(&me, &answers).await?,
            };
            match next {
                None => return Ok(()),
                Some(waiting) => self.report_waiting(&waiting),
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
    }

    /// Checks whether a member may start again. Returns `None` if so, or why it must wait.
    async fn rejoin(
        &mut self,
        me: &NodeInfo,
        own: &Topology,
        answers: &[Answer],
        waited: Duration,
    ) -> Result<Option<WaitReason>, StartError> {
        match rejoin_check::decide(me, own, &self.config.declared, answers, Phase::Start) {
            RejoinAction::Continue => {
                if !own.is_bootstrapped() {
                    self.check_promotion(answers).await?;
                }
                // This member must know a withdrawal before it accepts changes: its next answer may come from the founder alone.
                let agreement = self.local.agreement();
                agreement.follow(agreement.get(), me, answers).await;
                if let Some(waiting) = rejoin_check::wait_for_standbys(me, own, answers, waited) {
                    return Ok(Some(waiting));
                }
                if let Some(newer) = newest_topology(answers, own.cluster) {
                    self.local.set_topology(newer.clone());
                }
                self.save_incarnation().await?;
                Ok(None)
            }
            RejoinAction::Wait(waiting) => Ok(Some(waiting)),
            RejoinAction::StartOver(cluster) => {
                let reason =
                    format!("cluster {cluster} was never completed, and too few of its founders are left");
                self.reset_data(&reason).await?;
                Ok(Some(WaitReason::Bootstrap(cluster)))
            }
            RejoinAction::UseNewId(refusal) => self.use_new_id(refusal).await.map(Some),
            RejoinAction::Refuse(refusal @ StartRefusal::NotLost(_)) => {
                self.refuse_later_starts().await?;
                Err(refusal.into())
            }
            RejoinAction::Refuse(refusal) => Err(refusal.into()),
        }
    }

    async fn use_new_id(&mut self, refusal: StartRefusal) -> Result<WaitReason, StartError> {
        let quarantine = self.reset_data(&refusal.to_string()).await?;
        // The history of another cluster may have changes that the managers of this one lack.
        if matches!(
            refusal,
            StartRefusal::Replaced { .. } | StartRefusal::SiteReturned(_) | StartRefusal::MissedSwitchover(_)
        ) {
            let path = self.config.data.clone();
            let move_history = move || {
                data_folder::set_history_aside(&path, &quarantine)
                    .map_err(|error| StartError::Storage { path, error })
            };
            blocking(move_history).await?;
        }
        Ok(WaitReason::Admission("under a new id".to_owned()))
    }

    /// Founds, adopts or joins a cluster. Returns `None` when this node belongs to it, or why it must wait.
    async fn join_or_found(
        &mut self,
        me: &NodeInfo,
        answers: &[Answer],
    ) -> Result<Option<WaitReason>, StartError> {
        let topology = match bootstrap::decide(me, &self.config.declared, answers) {
            BootstrapAction::Found(founders) => {
                let cluster = ClusterId(rand::random_range(1..=u64::MAX));
                info!(%cluster, members = founders.len(), "Founding a cluster");
                Topology::initial(cluster, SlotTable::round_robin(self.config.declared.groups), founders)
            }
            BootstrapAction::Adopt(topology) => topology,
            BootstrapAction::Join { cluster, level, at } => match self.ask_to_join(cluster, level, &at).await
            {
                Ok(topology) => topology,
                Err(reason) => return Ok(Some(WaitReason::Admission(reason))),
            },
            BootstrapAction::Wait(waiting) => return Ok(Some(waiting)),
            BootstrapAction::UseNewId(refusal) => return self.use_new_id(refusal).await.map(Some),
            BootstrapAction::Refuse(refusal) => return Err(refusal.into()),
        };
        self.save_membership(topology).await?;
        Ok(None)
    }

    async fn ask_to_join(&self, cluster: ClusterId, level: u32, at: &[String]) -> Result<Topology, String> {
        let me = self.local.identity().id;
        let mut reason = "no member answers".to_owned();
        for address in at {
            let member = Some(wire::member(me, &self.local.member().at_level(level)));
            let request = JoinRequest { cluster: cluster.0, member, ..JoinRequest::default() };
            match self.discovery.join(&self.local, address, request).await {
                Ok(topology) if topology.cluster == cluster && topology.members.contains_key(&me) => {
                    return Ok(topology);
                }
                Ok(_) => reason = format!("{address} returned a topology without this node"),
                Err(refused) => reason = refused,
            }
        }
        Err(reason)
    }

    /// Saves the incarnation of this start. A later start from this folder, or from a copy of it, has another one.
    async fn save_incarnation(&self) -> Result<(), StartError> {
        let identity = self.local.identity();
        let data = self.config.data.clone();
        blocking(move || Ok(identity.save(&data)?)).await
    }

    async fn save_membership(&self, topology: Topology) -> Result<(), StartError> {
        let cluster = topology.cluster;
        let identity = Identity { cluster: Some(cluster), ..self.local.identity() };
        let data = self.config.data.clone();
        let kept = topology.clone();
        let known = identity.clone();
        blocking(move || {
            copy::write(&data, &kept)?;
            Ok(known.save(&data)?)
        })
        .await?;
        info!(%cluster, members = topology.members.len(), "This node belongs to a cluster");
        self.local.set_identity(identity, Some(topology));
        Ok(())
    }

    /// Sets the store aside and gives the node a new id. It joins again under its old name. Returns the quarantine folder.
    async fn reset_data(&mut self, reason: &str) -> Result<PathBuf, StartError> {
        let config = self.config.clone();
        let reason = reason.to_owned();
        let reset = blocking(move || {
            let quarantine = set_aside(&config, &reason)?;
            Ok((quarantine, data_folder::open(&config.data, &config.name, fresh_id())?))
        });
        let (quarantine, identity) = reset.await?;
        self.local.set_identity(identity, None);
        self.was_reset = true;
        Ok(quarantine)
    }

    /// Logs and publishes the reason for waiting, once per reason.
    fn report_waiting(&self, waiting: &WaitReason) {
        let text = waiting.to_string();
        self.waiting.send_if_modified(|shown| {
            let new = *shown != text;
            if new {
                match waiting {
                    WaitReason::DataSetAside(_) => error!(reason = text, "No cluster is founded"),
                    WaitReason::OtherSecret(_) | WaitReason::Promotion(_) => {
                        error!(reason = text, "Not taking part yet")
                    }
                    _ => info!(reason = text, "Not taking part yet"),
                }
                *shown = text;
            }
            new
        });
    }
}

/// What the start found in the data folder.
struct OpenedFolder {
    identity: Identity,
    /// `None` if the node belongs to no cluster.
    topology: Option<Topology>,
    /// An earlier store was damaged and has been set aside.
    was_reset: bool,
}

async fn open_folder(config: &NodeConfig) -> Result<OpenedFolder, StartError> {
    let config = config.clone();
    blocking(move || {
        release_reserve(&config.data);
        match read_folder(&config) {
            Err(damage) if damage.is_damage() => {
                set_aside(&config, &reported(&damage))?;
                Ok(OpenedFolder { was_reset: true, ..read_folder(&config)? })
            }
            read => read,
        }
    })
    .await
}

fn read_folder(config: &NodeConfig) -> Result<OpenedFolder, StartError> {
    let identity = data_folder::open(&config.data, &config.name, fresh_id())?;
    let Some(cluster) = identity.cluster else {
        return Ok(OpenedFolder { identity, topology: None, was_reset: false });
    };
    let damaged = |reason| FileError::damaged(&config.data.join("directory"), reason);
    let topology = copy::read(&config.data)?.ok_or_else(|| damaged("it is missing"))?;
    if topology.cluster != cluster {
        return Err(damaged("it belongs to another cluster").into());
    }
    if data_folder::is_refused_restore(&config.data, topology.cluster) {
        return Err(StartRefusal::RefusedRestore.into());
    }
    let topology = topology.started_with(&config.secrets);
    Ok(OpenedFolder { identity, topology: Some(topology), was_reset: false })
}

/// Logs damage as an error, because a store is also set aside as planned: after a removal, a promotion or a restore.
fn reported(damage: &StartError) -> String {
    error!(%damage, "The store of this node is damaged");
    damage.to_string()
}

fn set_aside(config: &NodeConfig, reason: &str) -> Result<PathBuf, StartError> {
    let failed = |error| StartError::Storage { path: config.data.clone(), error };
    let folder = data_folder::set_aside(&config.data).map_err(failed)?;
    warn!(
        name = config.name,
        reason,
        folder = %folder.display(),
        "The store of this node was moved to a quarantine folder; the node joins again as a new member"
    );
    Ok(folder)
}
