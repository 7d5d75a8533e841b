//! Runs three managers and a dispatcher as separate processes until the end of the test.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::v1::StatusRequest;
use rpc::v1::admin_client::AdminClient;
use serde_json::Value;
use tempfile::TempDir;
use test_authority::Authority;
use test_kit::{Process, free_address, http, until};
use tonic::transport::Endpoint;

use crate::VEDETTE;

/// Counted from 1, as in `manager-1`.
pub type Number = usize;

pub struct Cluster {
    /// By name. The first field, so that the processes end before their folder is removed.
    processes: Vec<(String, Process)>,
    folder: TempDir,
    ports: Ports,
    /// The CA of the certificates, with TLS between the processes.
    authority: Option<Authority>,
    /// More tables for the settings of each process.
    also: String,
    /// More keys of `[manager]`.
    manager_keys: String,
    /// The managers in `manager.members`.
    declared: usize,
    /// More environment variables for the next start of a process, by its name.
    pub environments: BTreeMap<String, Vec<(&'static str, String)>>,
    /// Makes other tests wait for [`MANY_GROUPS`].
    turn: Option<MutexGuard<'static, ()>>,
}

struct Ports {
    public: SocketAddr,
    inner: SocketAddr,
    http: SocketAddr,
    auth: [SocketAddr; 2],
    managers: Vec<ManagerPorts>,
}

struct ManagerPorts {
    sip: SocketAddr,
    grpc: SocketAddr,
}

const MANAGERS: usize = 3;
/// Lets one cluster with many groups run at a time. Unoptimised, the heartbeats of four such clusters need more than two cores, so that
/// their groups lose their leaders.
static MANY_GROUPS: Mutex<()> = Mutex::new(());

impl Cluster {
    /// Starts a cluster and waits until it serves.
    pub fn start() -> Cluster {
        Cluster::start_with(None, 1, "")
    }

    /// Starts a cluster with the managers 4 to 6 at a second site, and waits until they have its logs. The dispatcher and its API are
    /// configured with the first site only.
    pub fn start_with_second_site(groups: u32) -> Cluster {
        let mut cluster = Cluster::prepare(None, groups, "", 2 * MANAGERS);
        (MANAGERS + 1..=2 * MANAGERS).for_each(|manager| cluster.start_manager(manager));
        let mut cluster = cluster.start_first_site();
        cluster.until_standby(4..=6);
        // A running API server needs two probes to learn new members, and a test may kill the first site sooner. A starting API server
        // learns them before its first status.
        cluster.restart_dispatcher_with("");
        cluster.until_standby(4..=6);
        cluster
    }

    /// Waits until these managers are standbys that are less than a second behind, and the three others vote.
    pub fn until_standby(&self, numbers: RangeInclusive<Number>) {
        self.find("the standbys to follow", |status| {
            let is_right = |manager: &&Value| {
                let mut groups = manager["groups"].as_array().into_iter().flatten();
                match number(manager).is_some_and(|number| numbers.contains(&number)) {
                    true => {
                        groups.all(|group| group["standby"]["lag_ms"].as_u64().is_some_and(|lag| lag < 1_000))
                    }
                    false => groups.all(|group| {
                        group["leader"] != 0
                            && group["voters"].as_array().is_some_and(|all| all.len() == MANAGERS)
                    }),
                }
            };
            (managers(status).filter(is_right).count() == 2 * MANAGERS).then_some(())
        });
    }

    /// Runs `vedette ctl site promote`. Returns its report or its error.
    pub fn promote(&self) -> Result<String, String> {
        let done =
            self.asking(self.ports.http).args(["site", "promote", "--yes"]).output().expect("ctl starts");
        let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        if done.status.success() { Ok(text) } else { Err(text) }
    }

    /// Begins a promotion, and does not wait for its end. Returns the founder, or `None` after a refusal.
    pub fn begin_promotion(&self) -> Option<Number> {
        let headers = http::bearer(TOKEN) + "Content-Type: application/json\r\n";
        let body = r#"{"first_site_is_stopped": true}"#;
        let response = http::send(self.ports.http, "POST", "/v1/site/promotion", &headers, body);
        response.json()["founder"].as_str()?.strip_prefix("manager-")?.parse().ok()
    }

    /// Starts a cluster with more tables in the settings of each process.
    pub fn start_also_with(also: &str) -> Cluster {
        Cluster::start_with(None, 1, also)
    }

    /// Starts a cluster whose connectors may reach this machine.
    pub fn start_with_local_connectors(groups: u32) -> Cluster {
        let mut cluster = Cluster::prepare(None, groups, "", MANAGERS);
        cluster.manager_keys += "connector_networks = [\"127.0.0.1/32\"]\n";
        cluster.start_first_site()
    }

    /// Starts a cluster in which three managers hold each group.
    pub fn start_with_copies() -> Cluster {
        let turn = MANY_GROUPS.lock().unwrap_or_else(PoisonError::into_inner);
        let mut cluster = Cluster::prepare(None, 1, "", MANAGERS);
        cluster.turn = Some(turn);
        cluster.manager_keys += "copies = 3\n";
        cluster.start_first_site()
    }

    /// Starts a manager that is not in the settings of the others.
    pub fn add_manager(&mut self) {
        self.ports.managers.push(ManagerPorts { sip: free_address(), grpc: free_address() });
        self.start_manager(self.ports.managers.len());
    }

    pub fn start_with_groups(groups: u32, also: &str) -> Cluster {
        Cluster::start_with(None, groups, also)
    }

    /// Starts a cluster with TLS and two auth-adapters, `auth-1` and `auth-2`.
    pub fn start_over_tls() -> Cluster {
        Cluster::start_over_tls_with("")
    }

    pub fn start_over_tls_with(also: &str) -> Cluster {
        Cluster::start_with(Some(Authority::new()), 1, also)
    }

    fn start_with(authority: Option<Authority>, groups: u32, also: &str) -> Cluster {
        Cluster::prepare(authority, groups, also, MANAGERS).start_first_site()
    }

    fn prepare(authority: Option<Authority>, groups: u32, also: &str, managers: usize) -> Cluster {
        let folder = tempfile::tempdir().expect("a folder");
        let (ports, also) = (Ports::choose(managers), also.to_owned());
        Cluster {
            folder,
            ports,
            authority,
            also,
            manager_keys: format!("groups = {groups}\n"),
            declared: managers,
            processes: Vec::new(),
            environments: BTreeMap::new(),
            turn: None,
        }
    }

    fn start_first_site(mut self) -> Cluster {
        if self.authority.is_some() {
            for (name, listen) in ["auth-1", "auth-2"].into_iter().zip(self.ports.auth) {
                let auth = self.auth_config(listen);
                self.launch(name, "auth", &auth);
            }
        }
        for manager in 1..=MANAGERS {
            self.start_manager(manager);
        }
        let dispatcher = self.dispatcher_config();
        self.launch("dispatcher", "dispatcher", &dispatcher);
        until("the cluster to serve", || self.serves());
        self
    }

    /// Returns the address for phones.
    pub fn sip(&self) -> SocketAddr {
        self.ports.public
    }

    /// kill -9.
    pub fn kill(&mut self, manager: Number) {
        self.kill_role(&format!("manager-{manager}"));
    }

    pub fn kill_role(&mut self, name: &str) {
        let at = self.processes.iter().position(|(running, _)| running == name).expect("it runs");
        let (_, mut process) = self.processes.remove(at);
        process.kill();
    }

    /// Sends SIGTERM.
    pub fn terminate(&self, name: &str) {
        self.signal(name, "TERM");
    }

    /// Returns the file with the settings of a process.
    pub fn settings_file(&self, name: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.toml"))
    }

    pub fn signal(&self, name: &str, signal: &str) {
        let (_, process) = self.processes.iter().find(|(running, _)| running == name).expect("it runs");
        process.signal(signal);
    }

    /// Waits until a process has ended, and returns whether it succeeded.
    pub fn ends_well(&mut self, name: &str) -> bool {
        let (_, process) = self.processes.iter_mut().find(|(running, _)| running == name).expect("it ran");
        process.wait().success()
    }

    /// Waits until a manager has ended without a signal, and returns its log.
    pub fn end_of(&mut self, manager: Number) -> String {
        let name = format!("manager-{manager}");
        let at = self.processes.iter().position(|(running, _)| *running == name).expect("it was started");
        let (_, mut process) = self.processes.remove(at);
        process.wait();
        process.log()
    }

    /// Restarts a killed manager and waits until it has applied all entries that were committed before.
    pub fn restart(&mut self, manager: Number) {
        let committed = self.find("what is committed", |status| {
            groups(status).filter_map(|(_, group)| group["committed"].as_u64()).max()
        });
        self.start_manager(manager);
        self.find("the manager to catch up", |status| {
            let (_, group) = groups(status).find(|(number, _)| *number == manager)?;
            group["applied"].as_u64().filter(|applied| *applied >= committed)
        });
    }

    /// Writes a backup and returns its path.
    pub fn backup(&self) -> PathBuf {
        let file = self.folder.path().join("cluster.backup");
        let done = self.asking(self.ports.http).arg("backup").arg(&file).output().expect("ctl starts");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        file
    }

    pub fn kill_all(&mut self) {
        for (_, mut process) in self.processes.drain(..) {
            process.kill();
        }
    }

    /// Kills all processes and removes the data folders of all managers.
    pub fn lose(&mut self) {
        self.kill_all();
        for manager in 1..=MANAGERS {
            std::fs::remove_dir_all(self.data(manager)).expect("it had a folder");
        }
    }

    /// Restores a backup to the first manager, starts it with a dispatcher, and waits until they serve.
    pub fn restore(&mut self, backup: &Path) {
        self.run_restore(backup, 1).expect("it is a backup");
        self.start_founder(1);
    }

    /// Runs `vedette restore` for the data folder of a manager. Returns its report or its error.
    pub fn run_restore(&self, source: &Path, manager: Number) -> Result<String, String> {
        let done =
            VEDETTE.command().arg("restore").arg(source).arg("--data").arg(self.data(manager)).output();
        let done = done.expect("restore starts");
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stderr)) }
    }

    /// Starts a restored manager and a dispatcher, and waits until they serve.
    pub fn start_founder(&mut self, manager: Number) {
        self.start_manager(manager);
        let dispatcher = self.dispatcher_config();
        self.launch("dispatcher", "dispatcher", &dispatcher);
        until("the new cluster to serve", || self.serves());
    }

    /// Starts the other managers with empty folders and waits until all vote.
    pub fn grow(&mut self) {
        for manager in 2..=MANAGERS {
            self.start_manager(manager);
        }
        self.until_all_vote();
    }

    pub fn until_all_vote(&self) {
        self.find("all managers to vote", |status| {
            let votes = |(_, group): (Number, &Value)| group["voters"].as_array().map_or(0, Vec::len);
            let counted: Vec<_> = groups(status).map(votes).collect();
            (counted == [MANAGERS; MANAGERS]).then_some(())
        });
        // Until a change of the voters is complete in every group, its leader cannot be lost.
        until("the change of the voters to end", || {
            let members = self.ctl(&["member"]);
            members["members"]
                .as_array()
                .is_some_and(|all| all.iter().all(|member| member["state"] == "voter"))
        });
        self.until_all_have_the_log();
    }

    /// Waits until all managers have the same entries in each group.
    pub fn until_all_have_the_log(&self) {
        self.until_equal("last_log");
    }

    pub fn until_all_have_applied(&self) {
        self.until_equal("applied");
    }

    fn until_equal(&self, position: &str) {
        self.find("equal logs", |status| {
            let ends = |manager: &Value| {
                let groups = manager["groups"].as_array().into_iter().flatten();
                groups.map(|group| group[position].as_u64()).collect::<Vec<_>>()
            };
            let ends: Vec<_> = managers(status).map(ends).collect();
            (ends.len() == self.ports.managers.len() && ends.iter().all(|of_one| *of_one == ends[0]))
                .then_some(())
        });
    }

    /// Returns whether the manager has the record without gaps.
    pub fn backs_up_record(&self, manager: Number) -> bool {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let endpoint = Endpoint::from_shared(self.grpc(manager)).expect("a URL");
        let status = runtime.block_on(async {
            AdminClient::new(endpoint.connect_lazy()).status(StatusRequest::default()).await
        });
        status.is_ok_and(|status| status.get_ref().backs_up_record)
    }

    /// Returns all recorded changes, one in each line.
    pub fn export(&self) -> Vec<String> {
        let words = ["history", "--from", "2020-01-01", "--format", "ndjson"];
        let output = self.asking(self.ports.http).args(words).output().expect("ctl starts");
        String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
    }

    pub fn leader(&self) -> Number {
        self.find("a leader", |status| {
            let leading = groups(status).filter(|(_, group)| group["role"] == "leader");
            leading.max_by_key(|(_, group)| group["term"].as_u64()).map(|(number, _)| number)
        })
    }

    /// Kills a manager, removes its data folder, and starts it again. Waits until it votes under its new id.
    pub fn replace(&mut self, manager: Number) {
        let id = |status: &Value| {
            let node = managers(status).find(|node| number(node) == Some(manager))?;
            node["node"].as_u64()
        };
        let before = self.find("the id of the manager", id);
        self.kill(manager);
        std::fs::remove_dir_all(self.data(manager)).expect("it had a folder");
        self.start_manager(manager);
        self.find("the new manager to vote", |status| {
            let new = id(status).filter(|node| *node != before)?;
            // The system group follows last. Without it no majority would be left when the next manager is replaced.
            let groups: Vec<_> =
                managers(status).flat_map(|manager| manager["groups"].as_array()).flatten().collect();
            let votes = |group: &&Value| {
                let voters: Vec<_> = group["voters"].as_array().into_iter().flatten().collect();
                voters.len() == MANAGERS && voters.contains(&&Value::from(new))
            };
            (groups.len() == 2 * MANAGERS && groups.iter().all(votes)).then_some(())
        });
    }

    /// Returns the URL of the gRPC port of a manager.
    pub fn grpc(&self, manager: Number) -> String {
        format!("http://{}", self.ports.managers[manager - 1].grpc)
    }

    /// Returns the manager that owns a subscription.
    pub fn owner(&self, presentity: &str, call_id: &str) -> Number {
        self.find("a watcher", |status| {
            let watchers = self.ctl(&["watchers", presentity]);
            let mut watchers = watchers["watchers"].as_array()?.iter();
            let owner = &watchers.find(|watcher| watcher["call_id"] == call_id)?["owner"];
            managers(status).find(|manager| manager["node"] == *owner).and_then(number)
        })
    }

    /// Polls the status until `look` finds something.
    fn find<T>(&self, what: &str, mut look: impl FnMut(&Value) -> Option<T>) -> T {
        let mut found = None;
        until(what, || {
            found = look(&self.status());
            found.is_some()
        });
        found.expect("`until` returns only after a result")
    }

    /// Returns what `vedette ctl --json status` prints, without the cost of a process; null if there is no answer.
    fn status(&self) -> Value {
        let response = http::try_send(self.ports.http, "GET", "/v1/status", &http::bearer(TOKEN), "");
        response.ok().and_then(|response| serde_json::from_str(&response.body).ok()).unwrap_or(Value::Null)
    }

    /// Runs `vedette ctl --json` with the settings file of a role.
    pub fn ctl_as(&self, role: &str, words: &[&str]) -> Value {
        let config = self.folder.path().join(format!("{role}.toml"));
        let output = VEDETTE.command().args(["ctl", "--json", "--config"]).arg(config).args(words).output();
        let output = output.expect("ctl starts");
        serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|_| panic!("{role}: {}", String::from_utf8_lossy(&output.stderr)))
    }

    /// Starts the API as a process of its own with one manager in its settings, and waits until it is ready.
    pub fn start_api(&mut self) -> SocketAddr {
        self.start_api_with("")
    }

    /// Starts the API with more keys of `[http]`.
    pub fn start_api_with(&mut self, keys: &str) -> SocketAddr {
        let (listen, manager) = (free_address(), self.ports.managers[1].grpc);
        let config =
            format!("[http]\nlisten = \"{listen}\"\nmanagers = \"{manager}\"\ntoken = \"{TOKEN}\"\n{keys}");
        self.launch("http", "http", &config);
        until("the API to be ready", || is_ready(listen));
        listen
    }

    /// Starts `auth-1` again with more keys of `[auth]`, and waits until it is ready. Returns the address of its /readyz.
    pub fn restart_auth_with(&mut self, keys: &str) -> SocketAddr {
        let (auth, http) = (self.auth_config(self.ports.auth[0]), free_address());
        self.kill_role("auth-1");
        self.launch("auth-1", "auth", &format!("{auth}{keys}[http]\nlisten = \"{http}\"\n"));
        until("the auth-adapter to be ready", || is_ready(http));
        http
    }

    /// Restarts the dispatcher with more keys of `[http]`. Returns the address of its API.
    pub fn restart_dispatcher_with(&mut self, keys: &str) -> SocketAddr {
        let config = self.dispatcher_config() + keys;
        self.kill_role("dispatcher");
        self.launch("dispatcher", "dispatcher", &config);
        until("the cluster to serve", || self.serves());
        self.ports.http
    }

    /// Returns whether the dispatcher has a manager that accepts requests. Without such a manager it is ready too, with a warning.
    fn serves(&self) -> bool {
        readiness(self.ports.http).is_some_and(|response| response.body == "ready\n")
    }

    /// Runs `vedette ctl --json`; returns null if there is no answer.
    pub fn ctl(&self, words: &[&str]) -> Value {
        let output = self.asking(self.ports.http).args(words).output();
        serde_json::from_slice(&output.expect("ctl starts").stdout).unwrap_or(Value::Null)
    }

    /// Returns a `vedette ctl` command with the operator's token.
    pub fn asking(&self, api: SocketAddr) -> Command {
        let mut command = VEDETTE.command();
        command.env("VEDETTE_TOKEN", TOKEN).args(["ctl", "--json", "--api", &format!("http://{api}")]);
        command
    }

    pub fn data(&self, manager: Number) -> PathBuf {
        self.folder.path().join(format!("manager-{manager}"))
    }

    pub fn start_manager(&mut self, manager: Number) {
        let config = self.manager_config(manager);
        self.launch(&format!("manager-{manager}"), "manager", &config);
    }

    fn launch(&mut self, name: &str, role: &str, config: &str) {
        let file = self.folder.path().join(format!("{name}.toml"));
        std::fs::write(&file, format!("{config}{}{}", self.tls_config(name), self.also))
            .expect("the folder takes files");
        let mut command = VEDETTE.command();
        command.arg(role).arg("--config").arg(file).stdout(Stdio::null());
        command.envs(self.environments.remove(name).unwrap_or_default());
        let process = Process::start(&mut command, self.log(name));
        self.processes.push((name.to_owned(), process));
    }

    pub fn log(&self, name: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.log"))
    }

    fn manager_config(&self, manager: Number) -> String {
        let ManagerPorts { sip, grpc } = &self.ports.managers[manager - 1];
        let data = self.data(manager);
        let auth = match self.authority {
            None => "open".to_owned(),
            Some(_) => self.ports.auth.map(|auth| format!("https://{auth}")).join(","),
        };
        let site = |node| if node > MANAGERS { ", site = \"second\"" } else { "" };
        let members = self.ports.managers[..self.declared].iter().zip(1..).map(|(ports, node)| {
            format!("{{ name = \"manager-{node}\", grpc = \"{}\"{} }},", ports.grpc, site(node))
        });
        format!(
            "{COMMON}[manager]\nname = \"manager-{manager}\"\nsip = \"{sip}\"\ngrpc = \"{grpc}\"\ndata = {data:?}\nauth = \"{auth}\"\n\
             {}members = [{}]\n",
            self.manager_keys,
            members.collect::<String>(),
        )
    }

    fn auth_config(&self, listen: SocketAddr) -> String {
        let accounts = self.folder.path().join("accounts.toml");
        let account =
            |name| format!("[[account]]\nuri = \"sip:{name}@vedette.test\"\npassword = \"{name}pw\"\n");
        std::fs::write(&accounts, ["alice", "bob", "carol", "dave", "erin"].map(account).concat())
            .expect("the folder takes files");
        format!("{COMMON}[auth]\nlisten = \"{listen}\"\naccounts = {accounts:?}\n")
    }

    fn tls_config(&self, name: &str) -> String {
        let Some(authority) = &self.authority else { return String::new() };
        let folder = self.folder.path().join(format!("{name}-tls"));
        std::fs::create_dir_all(&folder).expect("the folder takes folders");
        let files = authority.issue(&["127.0.0.1"]).write(&folder, &authority.pem);
        format!("[tls]\ncert = {:?}\nkey = {:?}\nca = {:?}\n", files.cert, files.key, files.ca)
    }

    fn dispatcher_config(&self) -> String {
        let Ports { public, inner, http, managers, .. } = &self.ports;
        let addresses: String =
            managers[..MANAGERS].iter().map(|ports| format!("\"{}\",", ports.grpc)).collect();
        format!(
            "{COMMON}[dispatcher]\nlisten = [\"{public}\"]\ninner = \"{inner}\"\ndirectory = [{addresses}]\n\
             [http]\nlisten = \"{http}\"\nmanagers = [{addresses}]\ntoken = \"{TOKEN}\"\n"
        )
    }
}

impl Ports {
    fn choose(managers: usize) -> Ports {
        let manager = || ManagerPorts { sip: free_address(), grpc: free_address() };
        Ports {
            public: free_address(),
            inner: free_address(),
            http: free_address(),
            auth: [free_address(), free_address()],
            managers: (0..managers).map(|_| manager()).collect(),
        }
    }
}

const TOKEN: &str = "the-operator-of-these-tests";
const COMMON: &str = "domains = [\"vedette.test\"]\nsecret = \"the secret of these tests\"\n";

pub fn is_ready(address: SocketAddr) -> bool {
    readiness(address).is_some_and(|response| response.status() == 200)
}

/// Returns `None` if the process does not answer.
fn readiness(address: SocketAddr) -> Option<http::HttpMessage> {
    http::try_send(address, "GET", "/readyz", "", "").ok()
}

/// Returns the managers that answered.
fn managers(status: &Value) -> impl Iterator<Item = &Value> {
    let all = status["managers"].as_array().into_iter().flatten();
    all.map(|manager| &manager["status"]).filter(|status| !status.is_null())
}

/// Returns the state of the only group of presentities at each manager.
fn groups(status: &Value) -> impl Iterator<Item = (Number, &Value)> {
    managers(status).filter_map(|manager| {
        let mut groups = manager["groups"].as_array()?.iter();
        Some((number(manager)?, groups.find(|group| group["group"] == 1)?))
    })
}

fn number(manager: &Value) -> Option<Number> {
    manager["name"].as_str()?.strip_prefix("manager-")?.parse().ok()
}
