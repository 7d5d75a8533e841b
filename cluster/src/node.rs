//! A running node: its storage, its groups and its connections to the other members.
//!
//! | file | job |
//! |---|---|
//! | `startup` | opens the data folder, finds or founds the cluster, starts the node |
//! | `service`, `follow` | the gRPC services `Raft` and `Directory` |
//! | `early_appends` | how a far standby keeps up after a split |
//! | `opener` | starts and removes the groups of splits and moves |
//! | `supervisor` | ends a node that must not continue |

pub mod early_appends;
pub mod follow;
mod lease_loss;
pub mod opener;
pub mod service;
pub mod startup;
pub mod supervisor;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use placement::{GroupId, NodeId, Topology};
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tracing::info;

use crate::backup::take::Backups;
use crate::control::clock_comparison::Clocks;
use crate::control::keeper::TopologyKeeper;
use crate::control::member_sync::{self, MemberSync};
use crate::control::members::Members;
use crate::control::moves::Moves;
use crate::control::upgrade;
use crate::events::GroupEvents;
use crate::groups::Group;
use crate::groups::open_groups::{GroupStarter, OpenGroups};
use crate::groups::prober;
use crate::machine::{CONNECTION_WINDOW, STREAM_WINDOW};
use crate::membership::discovery_client::DiscoveryClient;
use crate::membership::local_node::LocalNode;
use crate::node::opener::Opener;
use crate::node::startup::Startup;
use crate::raft::applier::NewChild;
use crate::raft::group::RaftGroup;
use crate::raft::{heartbeats, leader_transfer};
use crate::start_error::StartError;

pub struct Node {
    local: LocalNode,
    system: Group,
    groups: OpenGroups,
    /// The groups that were opened after the start.
    opened: Mutex<mpsc::UnboundedReceiver<(Group, GroupEvents)>>,
    clocks: Clocks,
    backups: Backups,
    members: Members,
    steps_left: watch::Receiver<usize>,
    stop: oneshot::Sender<()>,
    supervisor: JoinHandle<GroupStarter>,
    /// Why this node must not continue.
    ended: watch::Sender<Option<String>>,
}

impl Node {
    /// Recovers the logs and snapshots on the disk and starts their groups.
    pub(crate) async fn start(startup: &Startup) -> Result<(Node, Vec<(Group, GroupEvents)>), StartError> {
        let (mut starter, made) = GroupStarter::open(startup.config.clone(), startup.local.clone()).await?;
        if let Err(error) = starter.remove_leftovers().await {
            starter.stop().await;
            return Err(error);
        }
        let mut handles = Vec::new();
        // The system group is started last: when it commits the bootstrap, a majority has started every other group.
        for group in starter.stored_groups().into_iter().chain([GroupId::SYSTEM]) {
            match starter.start(group, None).await {
                Ok(handle) => handles.push(handle),
                Err(error) => {
                    starter.stop().await;
                    return Err(error);
                }
            }
        }
        let system = handles.pop().expect("the system group was started last");
        Ok((Node::run(startup, starter, made, system), handles))
    }

    /// Starts the tasks that concern all groups.
    fn run(
        startup: &Startup,
        mut starter: GroupStarter,
        made: mpsc::UnboundedReceiver<NewChild>,
        (system, events): (Group, GroupEvents),
    ) -> Node {
        let config = &startup.config;
        let local = startup.local.clone();
        let groups = starter.groups.clone();
        let peers = starter.peers.clone();
        let ended = watch::Sender::new(None);
        let backups = Backups::new(peers.clone(), groups.clone(), starter.snapshots_folder().to_owned());
        let probes = prober::probe_members(peers.clone(), starter.forward.clone(), config.timings.heartbeat);
        let tasks = starter.tasks_of(GroupId::SYSTEM);
        let (keeper, requests) =
            TopologyKeeper::new(system.clone(), events, local.clone(), config.data.clone());
        let read = keeper.read();
        let topology_group = system.raft().clone();
        tasks.spawn(supervisor::run_topology(keeper, ended.clone()).boxed());
        tasks.spawn(
            supervisor::recheck_membership(local.clone(), config.declared.clone(), ended.clone()).boxed(),
        );
        let guide = MemberSync {
            local: local.clone(),
            system: topology_group.clone(),
            groups: groups.clone(),
            read: read.clone(),
            leave_grace: config.timings.leave_grace,
            lease: config.timings.lease(),
        };
        let led = groups.clone();
        tasks.spawn(
            heartbeats::send_heartbeats(peers.clone(), move || led.all(), config.timings.heartbeat).boxed(),
        );
        tasks.spawn(probes.boxed());
        let balanced = groups.clone();
        tasks.spawn(
            leader_transfer::balance_leaders(local.clone(), move || balanced.all(), config.timings.settle)
                .boxed(),
        );
        // A channel returns the failure of an abandoned attempt to its next caller, however late that comes. The comparison of the clocks
        // uses these channels every few seconds, so a promotion does not take a running member for a stopped one.
        let discovery = Arc::new(DiscoveryClient::default());
        let members =
            Members { local: local.clone(), requests, groups: groups.clone(), discovery: discovery.clone() };
        tasks.spawn(upgrade::raise_in_time(members.clone(), system.clone(), config.levels.clone()).boxed());
        let clocks =
            Clocks { local: local.clone(), groups: groups.clone(), system: topology_group.clock().clone() };
        tasks.spawn(clocks.clone().compare(discovery).boxed());
        tasks.spawn(members.clone().perform_splits().boxed());
        let moves = Moves {
            members: members.clone(),
            system: system.clone(),
            read: read.clone(),
            spread: config.spread.clone(),
            steps_left: watch::Sender::new(0),
        };
        let steps_left = moves.steps_left.subscribe();
        tasks.spawn(moves.run(config.timings.settle).boxed());
        tasks.spawn(supervisor::report_majority(groups.clone(), peers, members.clone()).boxed());
        tasks.spawn(members.clone().end_switchovers().boxed());
        tasks.spawn(members.clone().remove_departed(topology_group, read).boxed());
        for raft in groups.all() {
            starter.tasks_of(raft.id()).spawn(member_sync::sync_members(raft, guide.clone()).boxed());
        }
        startup.service.open(groups.clone());
        startup.discovery_service.open(members.clone());
        let ((stop, stopped), (sender, opened)) = (oneshot::channel(), mpsc::unbounded_channel());
        let opener = Opener { made, guide, opened: sender };
        let connecting = starter.appends.clone().stay_connected_to_standbys();
        starter.tasks_of(GroupId::SYSTEM).spawn(connecting.boxed());
        let supervisor = runtime::spawn(supervisor::supervise(starter, opener, stopped, ended.clone()));
        let opened = Mutex::new(opened);
        Node { local, system, groups, opened, clocks, backups, members, steps_left, stop, supervisor, ended }
    }

    /// Waits for the next group that a split or a move has brought to this node. The caller must read its events.
    pub async fn next_group(&self) -> (Group, GroupEvents) {
        let next = self.opened.lock().await.recv().await;
        match next {
            Some(group) => group,
            None => std::future::pending().await,
        }
    }

    /// Returns the number of splits and moves that are planned after those in progress; 0 unless this node leads the system group.
    pub fn steps_left(&self) -> watch::Receiver<usize> {
        self.steps_left.clone()
    }

    pub fn id(&self) -> NodeId {
        self.local.identity().id
    }

    /// Returns the topology as this node knows it, and its later versions.
    pub fn topology(&self) -> watch::Receiver<Arc<Topology>> {
        self.local.watch_topology()
    }

    /// Returns the group that holds the topology.
    pub fn system(&self) -> Group {
        self.system.clone()
    }

    /// Returns the handle that shows and confirms the time.
    pub fn clocks(&self) -> Clocks {
        self.clocks.clone()
    }

    /// Returns the handle that takes backups of the cluster.
    pub fn backups(&self) -> Backups {
        self.backups.clone()
    }

    /// Returns the handle that shows and changes the members, splits groups and raises the level.
    pub fn members(&self) -> Members {
        self.members.clone()
    }

    /// Waits until this node must not continue and returns the reason: it was removed or replaced, or a part of it
    /// failed.
    pub fn ended(&self) -> impl Future<Output = String> + Send + use<> {
        let mut ended = self.ended.subscribe();
        async move {
            let reason = ended.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
            match reason {
                Some(reason) => reason,
                // The node was shut down without such a reason.
                None => std::future::pending().await,
            }
        }
    }

    /// Transfers the leadership of every group to another node, if one is reachable; waits for a short time. Call it
    /// before the gRPC server stops: the new leaders need answers of this node.
    pub async fn transfer_leadership(&self) {
        join_all(self.groups.all().iter().map(RaftGroup::transfer_leadership)).await;
    }

    /// Transfers the leadership, stops every group and closes the storage. Commands without an outcome get no more
    /// events.
    pub async fn shutdown(self) {
        self.transfer_leadership().await;
        // The split of a group that nobody reads would wait for its reply.
        drop(self.opened);
        // From here on the tasks may end.
        let _ = self.stop.send(());
        // The supervisor does not panic; if it did, the tasks were aborted with it.
        if let Ok(starter) = self.supervisor.await {
            starter.stop().await;
        }
        info!(name = self.local.identity().name, "Stopped");
    }
}

/// Interval and time-out of pings that find connections to vanished clients.
const PING_EVERY: Duration = Duration::from_secs(10);

/// Returns a gRPC server with flow-control windows for replication. Serve it on the connections of
/// [`tls::InternalTls::accept`].
pub fn server() -> tonic::transport::Server {
    tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(PING_EVERY))
        .http2_keepalive_timeout(Some(PING_EVERY))
        .http2_max_pending_accept_reset_streams(Some(tls::MAX_PENDING_RESETS))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tonic::service::Routes;
    use tonic::transport::server::TcpIncoming;

    use super::*;

    /// With paused time, the clock advances whenever all tasks wait.
    #[tokio::test(start_paused = true)]
    async fn a_client_that_answers_no_ping_is_disconnected() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = server().add_routes(Routes::default());
        tokio::spawn(serving.serve_with_incoming(TcpIncoming::from(listener)));
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        let no_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        client.write_all(&no_settings).await.unwrap();

        let mut received = Vec::new();
        let ended = tokio::time::timeout(3 * PING_EVERY, client.read_to_end(&mut received)).await;

        assert!(ended.is_ok(), "the connection is still open");
    }
}
