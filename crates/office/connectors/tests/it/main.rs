//! Connectors and the guarded client against servers on loopback.

mod graph;
mod guard;
mod proxy;
mod server;
mod teams;
mod webhook;

use std::collections::BTreeMap;
use std::future::ready;
use std::io::Write;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connectors::guard::{Guard, GuardedClient, HostLookup, Lookup};
use connectors::{Connector, ReportedState, run};
use presence::status::Status;
use presence::time::Timestamp;
use tempfile::NamedTempFile;
use test_authority::Authority;
use tls::{ExternalTls, ExternalTlsFiles};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// A test that waits longer has failed.
const SOON: Duration = Duration::from_secs(20);
/// The only address that connectors of these tests may connect to.
const PERMITTED: &str = "127.0.0.1/32";

/// Returns the addresses of a name one after the other, the last one again and again.
#[derive(Clone, Default)]
struct Hosts(Arc<Mutex<BTreeMap<&'static str, Vec<IpAddr>>>>);

impl Hosts {
    fn of(host: &'static str, addresses: &[&str]) -> Hosts {
        let addresses = addresses.iter().rev().map(|address| address.parse().unwrap()).collect();
        Hosts(Arc::new(Mutex::new([(host, addresses)].into())))
    }
}

impl HostLookup for Hosts {
    fn lookup(&self, host: &str) -> Lookup {
        let mut hosts = self.0.lock().unwrap();
        let addresses = hosts.get_mut(host).expect("tests use known names");
        let address = if addresses.len() > 1 { addresses.pop() } else { addresses.first().copied() };
        Box::pin(ready(Ok(Vec::from_iter(address))))
    }
}

fn tls(authority: &Authority) -> Arc<ExternalTls> {
    let mut ca = NamedTempFile::new().unwrap();
    ca.write_all(authority.pem.as_bytes()).unwrap();
    let files = ExternalTlsFiles { ca: Some(ca.path().to_owned()), own: None };
    ExternalTls::new("connectors", files).unwrap()
}

fn client(authority: &Authority, hosts: Hosts) -> GuardedClient {
    GuardedClient::new(tls(authority), Guard::new(vec![PERMITTED.parse().unwrap()]), hosts, None)
}

/// A running connector.
struct Running {
    states: mpsc::Sender<ReportedState>,
    has_lease: Arc<AtomicBool>,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

impl Running {
    /// `settings`: the settings without the name, in TOML.
    fn start(settings: &str) -> Running {
        let settings = toml::from_str(&format!("name = \"helpdesk\"\n{settings}")).unwrap();
        let connector = Connector::new(settings, client(&Authority::new(), Hosts::default())).unwrap();
        let (states, received) = mpsc::channel(1);
        let shutdown = CancellationToken::new();
        let has_lease = Arc::new(AtomicBool::new(true));
        let lease = has_lease.clone();
        let lease = move || lease.load(Ordering::SeqCst);
        let task = tokio::spawn(run(connector, received, lease, shutdown.clone()));
        Running { states, has_lease, shutdown, task }
    }

    async fn send(&self, state: ReportedState) {
        self.states.send(state).await.unwrap();
    }

    async fn stop(self) {
        self.shutdown.cancel();
        timeout(SOON, self.task).await.expect("the connector ends soon").unwrap();
    }
}

/// A state of `user` at the position `812.offset`.
fn state(user: &str, status: Status, offset: u32) -> ReportedState {
    ReportedState {
        presentity: format!("sip:{user}@lab.test"),
        name: None,
        email: None,
        former_emails: Vec::new(),
        status,
        note: None,
        calls: Vec::new(),
        position: format!("812.{offset}"),
        at: Timestamp(1_767_225_600_250),
        origin: None,
    }
}
