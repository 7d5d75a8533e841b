//! Real managers in the process of a test, with an auth-adapter and a temporary data folder. The HTTP role reaches each manager through
//! a [`Link`]; the methods here pass beside the link.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use auth_adapter::{AccountSource, AuthAdapter};
use cluster::{Declared, DeclaredMember, Keys, Levels, NodeConfig, RaftTimings, Spread};
use office_services::{ManagerOffice, OfficeConfig};
use proto::v1;
use rpc::v1::admin_client::AdminClient;
use rpc::v1::presence_client::PresenceClient;
use rpc::v1::readers_client::ReadersClient;
use subscription_manager::config::RoomLimits;
use subscription_manager::{Auth, Manager, ManagerConfig};
use tempfile::TempDir;
use tls::InternalTls;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use crate::link::Link;
use crate::server::until;

/// The password of alice.
pub const PASSWORD: &str = "alices-passw0rd";

const ACCOUNTS: &str = r#"account = [
    { uri = "sip:alice@vedette.test", password = "alices-passw0rd", addresses = ["sip:701@vedette.test"] },
    { uri = "sip:bob@vedette.test", password = "bobs", addresses = ["sip:702@vedette.test"] },
    { uri = "sip:carol@vedette.test", password = "carols" },
    { uri = "sip:dave@vedette.test", password = "daves", approve = "ask" },
    { uri = "sip:blocked@vedette.test", password = "x", blocked = true },
    { uri = "sip:erin@globex.test", password = "erins", addresses = ["sip:300@vedette.test"] },
]"#;

pub struct TestManager {
    /// The address of the link.
    pub address: String,
    pub link: Link,
    /// Leads to the manager's own gRPC port.
    pub channel: Channel,
    pub sip: SocketAddr,
    folder: Arc<TempDir>,
}

#[derive(Clone, Copy)]
pub struct Setup {
    /// The highest level that the manager supports.
    pub level: u32,
    pub domains: &'static [&'static str],
    pub adjust: fn(&mut ManagerConfig),
    pub adjust_office: fn(&mut OfficeConfig),
}

impl Default for Setup {
    fn default() -> Setup {
        Setup { level: cluster::LEVEL, domains: &["vedette.test"], adjust: |_| {}, adjust_office: |_| {} }
    }
}

impl Setup {
    pub fn at_level(level: u32) -> Setup {
        Setup { level, ..Setup::default() }
    }

    /// For tests with thousands of addresses, about each of which billing would be asked.
    pub fn without_billing() -> Setup {
        Setup { adjust: |config| config.auth = Auth::Directory, ..Setup::default() }
    }

    pub fn with_globex() -> Setup {
        Setup { domains: &["vedette.test", "globex.test"], ..Setup::default() }
    }
}

impl TestManager {
    pub async fn start() -> TestManager {
        TestManager::start_with(Setup::default()).await
    }

    pub async fn start_with(setup: Setup) -> TestManager {
        let [manager] = TestManager::cluster([setup]).await;
        manager
    }

    pub async fn pair() -> [TestManager; 2] {
        TestManager::cluster([Setup::default(); 2]).await
    }

    /// Founds a cluster of the managers m1, m2 and so on. Returns when all serve. They end with the runtime of the test.
    pub async fn cluster<const N: usize>(setups: [Setup; N]) -> [TestManager; N] {
        let folder = Arc::new(TempDir::new().unwrap());
        let auth = start_adapter(folder.path().join("accounts.toml")).await;

        // Members announce the addresses of their links, because the HTTP role prefers an announced address. They reach each other
        // by detours, so that the faults of a link leave the cluster whole.
        let mut members = Vec::new();
        let mut detours = BTreeMap::new();
        let mut ports = Vec::new();
        for number in 1..=N {
            let link = TcpListener::bind(any_port()).await.unwrap();
            let detour = TcpListener::bind(any_port()).await.unwrap();
            let grpc = link.local_addr().unwrap().to_string();
            detours.insert(grpc.clone(), detour.local_addr().unwrap().to_string());
            members.push(DeclaredMember { name: format!("m{number}"), grpc, site: String::new() });
            ports.push((link, detour));
        }

        let mut managers = Vec::new();
        let mut checks = Vec::new();
        for ((member, setup), (link, detour)) in members.iter().zip(setups).zip(ports) {
            let node = NodeConfig {
                name: member.name.clone(),
                grpc: member.grpc.clone(),
                // No dispatcher reads this address.
                sip: member.grpc.clone(),
                site: String::new(),
                declared: Declared { members: members.clone(), groups: 1 },
                keys: Keys::new([[7; 32]]),
                secrets: Vec::new(),
                advertise: None,
                data: folder.path().join(&member.name),
                detours: detours.clone(),
                internal_tls: InternalTls::plain(),
                timings: timings(N),
                limits: Default::default(),
                levels: Levels { supports: setup.level, raise_after: None },
                spread: Spread { common: subscription_manager::catalogue_slot(), ..Spread::default() },
            };
            let manager = Manager::bind(config(node, auth.clone(), setup)).await.unwrap();
            let grpc = manager.grpc_address().unwrap();
            let channel = Channel::from_shared(format!("http://{grpc}")).unwrap().connect_lazy();
            managers.push(TestManager {
                address: member.grpc.clone(),
                link: Link::start(link, channel.clone()),
                channel,
                sip: manager.sip_address().unwrap(),
                folder: folder.clone(),
            });
            tokio::spawn(pass_bytes(detour, grpc));
            let mut office = OfficeConfig::default();
            (setup.adjust_office)(&mut office);
            let office = ManagerOffice::new(&manager, office);
            checks.push((manager.ready(), tokio::spawn(manager.serve(office, CancellationToken::new()))));
        }
        for (ready, task) in checks {
            until("the manager serves", async || task.is_finished() || ready().is_ok()).await;
            assert!(!task.is_finished(), "the manager has ended: {:?}", task.await);
        }
        for manager in &managers {
            // A manager that has waited long for its first lease refuses requests until that lease arrives.
            let read = v1::GetRequest { presentity: uri("alice"), consistent: true };
            until("the log is read", async || manager.presence().get(read.clone()).await.is_ok()).await;
            until("every group has a leader", async || {
                manager.status().await.groups.iter().all(|group| group.leader != 0)
            })
            .await;
            // Phones are served before that commit, but a split or a change of the members is refused.
            until("the bootstrap is committed", async || manager.status().await.directory > 0).await;
        }
        managers.try_into().ok().unwrap()
    }

    /// Sets the source `portal` of a user. Returns the position of the change.
    pub async fn show(&self, user: &str, status: &str, note: &str) -> String {
        self.set_source(user, "portal", status, note).await
    }

    pub async fn set_source(&self, user: &str, source: &str, status: &str, note: &str) -> String {
        let request = v1::PublishRequest {
            presentity: uri(user),
            source: source.into(),
            status: status.into(),
            note: note.into(),
            ..Default::default()
        };
        self.presence().publish(request).await.unwrap().into_inner().position
    }

    pub async fn status(&self) -> v1::NodeStatus {
        AdminClient::new(self.channel.clone())
            .status(v1::StatusRequest::default())
            .await
            .unwrap()
            .into_inner()
    }

    pub async fn state(&self, user: &str) -> v1::PresentityState {
        let request = v1::GetRequest { presentity: uri(user), consistent: true };
        self.presence().get(request).await.unwrap().into_inner()
    }

    /// Returns when this manager has applied every acknowledged write.
    pub async fn catch_up(&self) {
        self.state("alice").await;
    }

    pub async fn sources(&self, user: &str) -> Vec<v1::Source> {
        let request = v1::SourcesRequest { presentity: uri(user), consistent: false };
        self.presence().sources(request).await.unwrap().into_inner().sources
    }

    /// Returns the history of alice and then that of bob: `alice portal away Lunch`, `alice portal removed`.
    pub async fn changes(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for user in ["alice", "bob"] {
            let request = v1::HistoryRequest { presentity: uri(user), ..Default::default() };
            for change in self.presence().history(request).await.unwrap().into_inner().changes {
                let what = if change.what == "said" { change.status } else { change.what };
                lines.push(format!("{user} {} {what} {}", change.source, change.note).trim_end().to_owned());
            }
        }
        lines
    }

    /// Returns the `expires` of each `Publish` that the link has seen. The sources have only the time that is left.
    pub fn lifetimes(&self) -> Vec<u32> {
        let calls = self.link.calls("Presence/Publish");
        calls.iter().map(|call| call.message::<v1::PublishRequest>().expires).collect()
    }

    /// Returns the number of programs that follow alice at this manager.
    pub async fn streams(&self) -> usize {
        let request = v1::WatchersRequest { presentity: uri("alice"), followers_only: true };
        self.presence().watchers(request).await.unwrap().into_inner().followers.len()
    }

    pub async fn store(&self, user: &str, name: &str, document: String) {
        let request = v1::SetDocumentRequest {
            presentity: uri(user),
            name: name.into(),
            document: document.into(),
            replaces: self.stored(user, name).await.position,
        };
        self.presence().set_document(request).await.unwrap();
    }

    pub async fn document(&self, user: &str, name: &str) -> String {
        String::from_utf8(self.stored(user, name).await.document.into()).unwrap()
    }

    /// Changes the text of the accounts file. Returns when this manager has the change.
    pub async fn edit_accounts(&self, edit: impl FnOnce(&str) -> String) {
        let path = self.folder.path().join("accounts.toml");
        let edited = edit(&std::fs::read_to_string(&path).unwrap());
        let marker = format!("edit{}", edited.lines().count());
        let account = format!("[\n{{ uri = \"{}\", password = \"x\" }},", uri(&marker));
        // With this answer in its cache, the manager learns of the marker only by the invalidation that also has the change.
        assert!(!self.has_account(&marker).await);
        // The adapter must never read half a file.
        let draft = path.with_extension("new");
        std::fs::write(&draft, edited.replacen('[', &account, 1)).unwrap();
        std::fs::rename(draft, path).unwrap();
        until("billing has the account", async || self.has_account(&marker).await).await;
    }

    pub async fn block_account(&self, user: &str) {
        let field = format!("uri = \"{}\"", uri(user));
        self.edit_accounts(|accounts| accounts.replace(&field, &format!("{field}, blocked = true"))).await;
    }

    /// Gives the number 701 of alice to bob.
    pub async fn move_number(&self) {
        self.edit_accounts(|accounts| accounts.replace("701", "703").replace("702", "701")).await;
    }

    async fn has_account(&self, user: &str) -> bool {
        let request = v1::ResolveRequest { address: uri(user) };
        let owner = ReadersClient::new(self.channel.clone()).resolve(request).await;
        owner.is_ok_and(|owner| owner.get_ref().is_account)
    }

    async fn stored(&self, user: &str, name: &str) -> v1::Document {
        let request = v1::GetDocumentRequest { presentity: uri(user), name: name.into() };
        self.presence().get_document(request).await.unwrap().into_inner()
    }

    fn presence(&self) -> PresenceClient<Channel> {
        PresenceClient::new(self.channel.clone())
    }
}

/// Completes a name without a domain.
fn uri(user: &str) -> String {
    if user.contains('@') { user.to_owned() } else { format!("sip:{user}@vedette.test") }
}

/// A single manager has no rival, so it need not wait long for its election. Several managers share the thread of their test, so they
/// get a lease that outlasts the pauses of a busy machine.
fn timings(managers: usize) -> RaftTimings {
    let heartbeat = Duration::from_millis(if managers == 1 { 50 } else { 320 });
    let mut timings = RaftTimings { heartbeat, ..RaftTimings::DEFAULT };
    if managers == 2 {
        // No transfer to the preferred leader interrupts a slow test.
        timings.settle = Duration::from_secs(600);
    }
    timings
}

fn any_port() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 0).into()
}

fn config(node: NodeConfig, auth: Auth, setup: Setup) -> ManagerConfig {
    let mut config = ManagerConfig {
        node,
        sip: any_port(),
        grpc: any_port(),
        domains: setup.domains.iter().map(ToString::to_string).collect(),
        tenants: Default::default(),
        peers: Vec::new(),
        secret: sip::Secret::new("the secret of the cluster"),
        auth,
        agent: Default::default(),
        agent_limits: Default::default(),
        limits: Default::default(),
        room: RoomLimits { memory_percent: 100, free_disk_percent: 0, memory: 0 },
        record: Default::default(),
        traces: Default::default(),
    };
    // The directory has only the people whom a test adds.
    config.agent.people_from_accounts = Some(false);
    // The operator prepares what the tokens of tenants then change.
    config.agent.lock_operator_entries = Some(false);
    // The phones of the tests send no pings, and a busy machine is no outage of billing.
    config.limits.silence = Duration::from_secs(60);
    config.limits.verdict_timeout = Duration::from_secs(10);
    (setup.adjust)(&mut config);
    config
}

async fn start_adapter(path: PathBuf) -> Auth {
    std::fs::write(&path, ACCOUNTS).unwrap();
    let config = auth_adapter::AdapterConfig {
        listen: any_port(),
        internal_tls: InternalTls::plain(),
        source: AccountSource::File { path, life: Duration::from_secs(60) },
        rules: Default::default(),
        domains: Vec::new(),
    };
    let adapter = AuthAdapter::bind(config).await.unwrap();
    let url = format!("http://{}", adapter.address());
    tokio::spawn(adapter.serve(CancellationToken::new()));
    Auth::Adapters(vec![url])
}

async fn pass_bytes(listener: TcpListener, target: SocketAddr) {
    while let Ok((mut near, _)) = listener.accept().await {
        tokio::spawn(async move {
            let mut far = TcpStream::connect(target).await?;
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut near, &mut far).await
        });
    }
}
