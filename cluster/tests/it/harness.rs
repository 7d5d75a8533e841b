//! A cluster of three nodes in one process. Each has a runtime of its own, so that it can be killed like a process:
//! only its folder remains. A consumer on each node records the events of its groups in a ledger, and tests wait for
//! its content.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::{
    BackupInProgress, Declared, DeclaredMember, Group, Keys, Levels, MemberAction, MemberState,
    MembersStatus, Node, NodeConfig, NodeLimits, NotChanged, NotRaised, RaftTimings, StartError, Startup,
};
use placement::{GroupId, NodeId, Topology};
use proto::v1::{Ballot, Envelope, VoteReply, VoteRequest};
use rpc::v1::raft_client::RaftClient;
use tempfile::TempDir;
use test_kit::free_address;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tonic::Status;
use tonic::transport::Endpoint;

use crate::ledger::{Ledger, record_events};
use crate::relays::Relays;

/// Generous, since these tests share their machine.
pub const MAX_WAIT: Duration = Duration::from_secs(60);
pub const GROUP: GroupId = GroupId(1);
/// Threads of each node.
const THREADS: usize = 2;
/// Longer than a leadership transfer.
const LEAVE_GRACE: Duration = Duration::from_millis(500);
/// Longer than any test takes.
const NEVER: Duration = Duration::from_secs(86_400);

pub struct Cluster {
    pub nodes: Vec<TestNode>,
    /// Number of founders.
    count: usize,
    groups: u32,
    limits: NodeLimits,
    /// Relays between the nodes that can be cut, if the test needs them.
    relays: Option<Relays>,
    /// Leaders are not balanced unless the test sets this.
    pub settle: Duration,
}

/// A node's name, folder and address, and the node while it runs.
pub struct TestNode {
    pub name: String,
    pub folder: TempDir,
    /// The address at which others look for it.
    pub address: SocketAddr,
    /// Its real address if that differs: then the others cannot find it.
    pub hidden: Option<SocketAddr>,
    /// The advertised address.
    pub advertise: Option<SocketAddr>,
    pub internal_tls: tls::InternalTls,
    /// Below this build's level the node stands for one of an older release.
    pub levels: Levels,
    /// Names of its secrets.
    pub secrets: Vec<u64>,
    /// Its keys, if they do not follow from its secrets.
    pub keys: Option<Keys>,
    running: Option<Running>,
}

struct Running {
    runtime: Runtime,
    waiting: watch::Receiver<String>,
    entering: Option<JoinHandle<Result<Entered, StartError>>>,
    entered: Option<Entered>,
}

struct Entered {
    node: Node,
    groups: BTreeMap<GroupId, (Group, Arc<Ledger>)>,
}

/// Limits for tests on a busy machine: a command must not fail because there was no leader for a while.
pub fn patient() -> NodeLimits {
    NodeLimits { leaderless_wait: MAX_WAIT, give_up: MAX_WAIT, ..NodeLimits::default() }
}

/// A node whose threads are all blocked.
pub struct Paused {
    _releases: Vec<std::sync::mpsc::Sender<()>>,
}

impl Cluster {
    /// Starts three empty nodes as a cluster with this many groups.
    pub fn start(groups: u32, limits: NodeLimits) -> Cluster {
        let mut cluster = Cluster::prepare(groups, limits);
        cluster.be_born();
        cluster
    }

    /// Starts all nodes and waits until they are a cluster.
    pub fn be_born(&mut self) {
        for at in 0..self.count {
            self.begin(at).unwrap();
        }
        for at in 0..self.count {
            self.entered(at).unwrap();
        }
        until("all know of the birth", || (0..self.count).all(|at| self.topology(at).is_bootstrapped()));
    }

    /// Prepares three nodes without starting them.
    pub fn prepare(groups: u32, limits: NodeLimits) -> Cluster {
        Cluster::prepare_many(3, groups, limits)
    }

    pub fn prepare_many(count: usize, groups: u32, limits: NodeLimits) -> Cluster {
        Cluster {
            nodes: (1..=count)
                .map(|number| TestNode::new(format!("manager-{number}"), free_address()))
                .collect(),
            count,
            groups,
            limits,
            relays: None,
            settle: NEVER,
        }
    }

    pub fn start_wired(groups: u32, limits: NodeLimits) -> Cluster {
        let mut cluster = Cluster::prepare_wired(groups, limits);
        cluster.be_born();
        cluster
    }

    /// Prepares three nodes with relays between them.
    pub fn prepare_wired(groups: u32, limits: NodeLimits) -> Cluster {
        let mut cluster = Cluster::prepare(groups, limits);
        let places: Vec<_> = cluster.nodes.iter().map(|place| place.address).collect();
        cluster.relays = Some(Relays::between(&places));
        cluster
    }

    pub fn relays(&self) -> &Relays {
        self.relays.as_ref().expect("the test has relays")
    }

    /// Starts a member and waits until it takes part.
    pub fn run(&mut self, at: usize) {
        self.try_run(at).unwrap();
    }

    pub fn try_run(&mut self, at: usize) -> Result<(), StartError> {
        self.begin(at)?;
        self.entered(at)
    }

    /// Starts a node without waiting until it takes part.
    pub fn begin(&mut self, at: usize) -> Result<(), StartError> {
        let config = self.config(at);
        let place = &mut self.nodes[at];
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(THREADS).enable_all().build().unwrap();
        let startup = runtime.block_on(Startup::open(config))?;
        let listener = runtime.block_on(TcpListener::bind(place.hidden.unwrap_or(place.address))).unwrap();
        let internal_tls = place.internal_tls.clone();
        let routes = startup.routes();
        runtime.spawn(async move {
            let incoming = internal_tls.accept(listener, tls::Protocol::Grpc);
            cluster::server().add_routes(routes).serve_with_incoming(incoming).await
        });
        let waiting = startup.waiting();
        let entering = Some(runtime.spawn(enter(startup)));
        place.running = Some(Running { runtime, waiting, entering, entered: None });
        Ok(())
    }

    /// Waits until a started node takes part.
    pub fn entered(&mut self, at: usize) -> Result<(), StartError> {
        let name = self.nodes[at].name.clone();
        let running = self.nodes[at].running.as_mut().expect("the test started it");
        let Some(entering) = running.entering.take() else { return Ok(()) };
        let entered = running.runtime.block_on(async { tokio::time::timeout(MAX_WAIT, entering).await });
        let waiting = running.waiting.borrow().clone();
        let entered = entered.unwrap_or_else(|_| panic!("{name} does not take part: {waiting}")).unwrap();
        match entered {
            Ok(entered) => {
                running.entered = Some(entered);
                Ok(())
            }
            Err(error) => {
                self.kill(at);
                Err(error)
            }
        }
    }

    pub fn config(&self, at: usize) -> NodeConfig {
        let member = |place: &TestNode| DeclaredMember {
            name: place.name.clone(),
            grpc: place.address.to_string(),
            site: String::new(),
        };
        let members = self.nodes.iter().take(self.count).map(member).collect();
        let detour = |relays: &Relays, to: usize| {
            (self.nodes[to].address.to_string(), relays.address(at, to).to_string())
        };
        let detours = self
            .relays
            .iter()
            .flat_map(|relays| (0..self.count).filter(|to| *to != at).map(move |to| detour(relays, to)));
        NodeConfig {
            name: self.nodes[at].name.clone(),
            grpc: self.nodes[at].address.to_string(),
            keys: self.nodes[at].keys.clone().unwrap_or_else(|| {
                Keys::new(self.nodes[at].secrets.iter().map(|secret| [*secret as u8; 32]))
            }),
            declared: Declared { members, groups: self.groups },
            sip: "127.0.0.1:9".into(),
            secrets: self.nodes[at].secrets.clone(),
            advertise: self.nodes[at].advertise.map(|address| address.to_string()),
            data: self.nodes[at].folder.path().join("data"),
            detours: detours.collect(),
            internal_tls: self.nodes[at].internal_tls.clone(),
            timings: RaftTimings { settle: self.settle, leave_grace: LEAVE_GRACE, ..RaftTimings::default() },
            limits: self.limits.clone(),
            levels: self.nodes[at].levels.clone(),
            spread: Default::default(),
            site: String::new(),
        }
    }

    /// Stops a node in an orderly way.
    pub fn stop(&mut self, at: usize) {
        let Some(Running { runtime, entering, entered, .. }) = self.nodes[at].running.take() else {
            return;
        };
        drop(entering);
        if let Some(Entered { node, groups }) = entered {
            runtime.block_on(node.shutdown());
            drop(groups);
        }
        runtime.shutdown_timeout(MAX_WAIT);
    }

    /// Kills a node.
    pub fn kill(&mut self, at: usize) {
        if let Some(Running { runtime, entered, .. }) = self.nodes[at].running.take() {
            runtime.shutdown_timeout(MAX_WAIT);
            drop(entered);
        }
    }

    /// Pauses a node until the returned value is dropped.
    pub fn pause(&self, at: usize) -> Paused {
        let (entered, threads) = std::sync::mpsc::channel();
        let releases = (0..THREADS).map(|_| {
            let (release, wait) = std::sync::mpsc::channel::<()>();
            let entered = entered.clone();
            self.runtime(at).spawn(async move {
                entered.send(()).unwrap();
                let _ = wait.recv();
            });
            release
        });
        let paused = Paused { _releases: releases.collect() };
        for _ in 0..THREADS {
            threads.recv_timeout(MAX_WAIT).expect("every thread of the node is blocked");
        }
        paused
    }

    pub fn transfer_leadership(&self, at: usize) {
        self.runtime(at).block_on(self.node(at).transfer_leadership());
    }

    /// Restarts a node as a release that supports this level.
    pub fn change_release(&mut self, at: usize, supports: u32) -> Result<(), StartError> {
        self.stop(at);
        self.nodes[at].levels.supports = supports;
        self.try_run(at)
    }

    pub fn finish_upgrade(&self, at: usize) -> Result<u32, NotRaised> {
        self.runtime(at).block_on(self.node(at).members().finish_upgrade())
    }

    /// Takes a backup at this node, with the group up to this entry or later.
    pub fn backup(&self, at: usize, reached: u64) -> Result<Vec<u8>, BackupInProgress> {
        let mut pieces = self.begin_backup(at, reached)?;
        Ok(std::iter::from_fn(|| pieces.blocking_recv()).flatten().collect())
    }

    pub fn begin_backup(&self, at: usize, reached: u64) -> Result<mpsc::Receiver<Bytes>, BackupInProgress> {
        let _runtime = self.runtime(at).enter();
        let (reached, open_history) = (Some([(GROUP, reached)].into()), Box::new(|| Ok(Vec::new())));
        let order = cluster::BackupOrder {
            reached,
            repeats: Box::pin(futures_util::stream::empty()),
            release: "0.1.0".into(),
            lacks: Vec::new(),
            open_history,
        };
        self.node(at).backups().begin(order, drop)
    }

    /// Removes the data of a stopped node.
    pub fn wipe(&mut self, at: usize) {
        assert!(self.nodes[at].running.is_none(), "the test stops it first");
        self.nodes[at].folder = tempfile::tempdir().unwrap();
    }

    /// Prepares another node with the same name and an empty disk.
    pub fn twin(&mut self, at: usize) -> usize {
        let TestNode { name, address, .. } = &self.nodes[at];
        let (name, address) = (name.clone(), *address);
        self.place(name, address)
    }

    /// Prepares an additional node that is not in the others' configuration.
    pub fn newcomer(&mut self) -> usize {
        let name = format!("manager-{}", self.nodes.len() + 1);
        self.place(name, free_address())
    }

    fn place(&mut self, name: String, address: SocketAddr) -> usize {
        self.nodes.push(TestNode::new(name, address));
        self.nodes.len() - 1
    }

    /// Sends an operator's action about the node `of` to the node `at`.
    pub fn wish(&self, at: usize, wish: MemberAction, of: usize) -> Result<(), NotChanged> {
        self.runtime(at).block_on(self.node(at).members().change(&self.nodes[of].name, wish))
    }

    /// The same, repeated while another change is in progress.
    pub fn wish_at_last(&self, at: usize, wish: MemberAction, of: usize) {
        until("the wish is granted", || match self.wish(at, wish, of) {
            Ok(()) => true,
            Err(NotChanged::Overtaken | NotChanged::NotCommitted | NotChanged::NoMajority { .. }) => false,
            Err(refused) => panic!("{refused}"),
        });
    }

    pub fn members_status(&self, at: usize) -> MembersStatus {
        self.runtime(at).block_on(self.node(at).members().status())
    }

    /// Returns the leader of a group as far as the node `at` knows.
    pub fn leader_of(&self, at: usize, group: GroupId) -> Option<usize> {
        let leader = self.group(at, group).status().leader?;
        self.alive().into_iter().find(|at| self.id(*at) == leader)
    }

    /// Lets a member leave the cluster, then stops it.
    pub fn leave(&mut self, at: usize) {
        self.runtime(at).block_on(self.node(at).members().leave(MAX_WAIT)).unwrap();
        self.stop(at);
    }

    pub fn copy_of_folder(&self, at: usize) -> TempDir {
        let copy = tempfile::tempdir().unwrap();
        copy_all(self.nodes[at].folder.path(), copy.path());
        copy
    }

    pub fn id(&self, at: usize) -> NodeId {
        self.node(at).id()
    }

    pub fn node(&self, at: usize) -> &Node {
        &self.running(at).node
    }

    pub fn topology(&self, at: usize) -> Arc<Topology> {
        self.node(at).topology().borrow().clone()
    }

    /// Requests the vote of a node with this id, in the name of a member.
    pub fn asks_for_vote(&self, member: usize, at: usize, id: NodeId) -> Result<VoteReply, Status> {
        let source = self.id(member).0;
        let (cluster, target) = (self.topology(member).cluster.0, id.0);
        let to = Some(Envelope { group: GROUP.0, source, target, cluster, incarnation: u64::MAX });
        let vote = Some(Ballot { term: 99, node: source, committed: false });
        let endpoint = Endpoint::from_shared(format!("http://{}", self.nodes[at].address)).unwrap();
        let runtime = Runtime::new().unwrap();
        runtime.block_on(async {
            let mut client = RaftClient::new(endpoint.connect().await.unwrap());
            client.vote(VoteRequest { to, vote, last: None }).await.map(tonic::Response::into_inner)
        })
    }

    /// Waits until exactly these are members and vote in every group, with no change in progress.
    pub fn until_members(&self, nodes: &[usize]) {
        let names: BTreeSet<_> = nodes.iter().map(|at| self.nodes[*at].name.clone()).collect();
        let steady = |at: usize| {
            let members = self.members_status(at).members;
            members.iter().all(|member| member.state == MemberState::Voter)
                && members.into_iter().map(|member| member.name).collect::<BTreeSet<_>>() == names
        };
        until("the members are these", || nodes.iter().all(|at| steady(*at)));
        self.until_voters(nodes);
    }

    /// Waits until exactly these vote in every group, by the log of each of them. The leader has the last step of a change first. If it
    /// stopped then, the others would still need a majority of the former voters.
    pub fn until_voters(&self, nodes: &[usize]) {
        let mut ids: Vec<_> = nodes.iter().map(|at| self.id(*at)).collect();
        ids.sort_unstable();
        for &at in nodes {
            let mut groups = vec![self.node(at).system()];
            groups.extend(self.topology(at).slots.groups().into_iter().map(|id| self.group(at, id)));
            until("the voters are these", || groups.iter().all(|group| group.voters() == ids));
            // `voters` also lists a node that is only in the new set of an unfinished change.
            until("the change is complete", || self.node(at).members().votes_here().is_ok());
        }
    }

    /// Returns whether the topology at `at` has the present start of the node `of`.
    pub fn knows_start_of(&self, at: usize, of: usize) -> bool {
        let start = self.group(of, GROUP).incarnation();
        self.topology(at).members.get(&self.id(of)).is_some_and(|member| member.incarnation == start)
    }

    /// Returns why a started node does not take part yet.
    pub fn waiting(&self, at: usize) -> String {
        self.nodes[at].running.as_ref().expect("the test started it").waiting.borrow().clone()
    }

    /// Waits until a node must not continue, and returns the reason.
    pub fn ended(&self, at: usize) -> String {
        let ended = self.node(at).ended();
        let ended = async { tokio::time::timeout(MAX_WAIT, ended).await };
        self.runtime(at).block_on(ended).expect("it ends in time")
    }

    pub fn group(&self, at: usize, id: GroupId) -> Group {
        if id == GroupId::SYSTEM { self.node(at).system() } else { self.running(at).groups[&id].0.clone() }
    }

    pub fn ledger(&self, at: usize, id: GroupId) -> Arc<Ledger> {
        self.running(at).groups[&id].1.clone()
    }

    pub fn alive(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| self.nodes[*at].running.is_some()).collect()
    }

    /// Waits until all running nodes agree on a running leader, and returns it.
    pub fn leader(&self, id: GroupId) -> usize {
        let alive = self.alive();
        let mut leader = None;
        until("a leader", || {
            let leaders: BTreeSet<_> = alive.iter().map(|at| self.group(*at, id).status().leader).collect();
            leader = alive.iter().copied().find(|at| self.group(*at, id).is_leader());
            leader.is_some_and(|at| leaders == BTreeSet::from([Some(self.id(at))]))
        });
        leader.unwrap()
    }

    /// Waits until the leader, if it still leads, has received nothing of another node for this time.
    pub fn until_silent(&self, leader: usize, of: usize, long: Duration) {
        let of = self.id(of);
        let silence = |silences: Vec<(NodeId, Duration)>| silences.into_iter().find(|(node, _)| *node == of);
        until("a long silence", || {
            let silences = self.group(leader, GROUP).leading().map(|leading| leading.silences);
            silences.is_none_or(|silences| silence(silences).expect("it is a member").1 > long)
        });
    }

    /// Proposes `node-ticket` at a node; waits while its queue is full.
    pub fn propose(&self, at: usize, id: GroupId, tickets: std::ops::Range<u64>) {
        let group = self.group(at, id);
        for ticket in tickets {
            let command = self.command(at, id, ticket);
            until("room in the queue", || group.propose(ticket, command.clone()).is_ok());
        }
    }

    /// Returns the command that a node proposes with this ticket.
    pub fn command(&self, at: usize, id: GroupId, ticket: u64) -> Bytes {
        let group = self.group(at, id);
        Bytes::from(format!("{}-{}-{ticket}", group.node(), group.incarnation()))
    }

    /// Proposes commands at a node and waits until they are committed.
    pub fn commit(&self, at: usize, id: GroupId, tickets: std::ops::Range<u64>) {
        self.propose(at, id, tickets.clone());
        let page = self.ledger(at, id).until_outcomes(tickets.clone());
        assert!(page.all_committed(tickets), "{:?}", page.outcomes);
    }

    /// Commits each command in an entry of its own: a snapshot needs many entries.
    pub fn commit_one_by_one(&self, at: usize, tickets: std::ops::Range<u64>) {
        tickets.for_each(|ticket| self.commit(at, GROUP, ticket..ticket + 1));
    }

    pub fn runtime(&self, at: usize) -> &Runtime {
        &self.nodes[at].running.as_ref().expect("it runs").runtime
    }

    fn running(&self, at: usize) -> &Entered {
        let running = self.nodes[at].running.as_ref();
        running.and_then(|running| running.entered.as_ref()).expect("the node takes part")
    }
}

impl TestNode {
    fn new(name: String, address: SocketAddr) -> TestNode {
        TestNode {
            name,
            folder: tempfile::tempdir().unwrap(),
            address,
            hidden: None,
            advertise: None,
            internal_tls: tls::InternalTls::plain(),
            levels: Levels::default(),
            secrets: vec![1],
            keys: None,
            running: None,
        }
    }

    /// Returns whether the node's folder names a cluster.
    pub fn is_member_on_disk(&self) -> bool {
        let identity = fs::read_to_string(self.folder.path().join("data/node")).unwrap_or_default();
        identity.contains("cluster ") && !identity.contains("cluster none")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for at in 0..self.nodes.len() {
            self.kill(at);
        }
    }
}

/// For conditions that no ledger shows.
pub fn until(what: &str, done: impl FnMut() -> bool) {
    until_within(MAX_WAIT, what, done);
}

/// For what requires a healthy cluster for a while, which a busy machine may delay.
pub fn until_at_last(what: &str, done: impl FnMut() -> bool) {
    until_within(5 * MAX_WAIT, what, done);
}

fn until_within(max_wait: Duration, what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + max_wait;
    while !done() {
        assert!(Instant::now() < deadline, "waited for {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn copy_all(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            fs::create_dir(&to).unwrap();
            copy_all(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

async fn enter(startup: Startup) -> Result<Entered, StartError> {
    let (node, groups) = startup.run().await?;
    let groups = groups.into_iter().map(|(group, events)| {
        let ledger = Arc::new(Ledger::default());
        tokio::spawn(record_events(group.clone(), events, ledger.clone()));
        (group.id(), (group, ledger))
    });
    Ok(Entered { node, groups: groups.collect() })
}
