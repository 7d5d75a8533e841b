//! The addresses of the managers. The topology names some managers by host (`manager.advertise_sip`), and an orchestrator may
//! restart them at another address. So host names are looked up again every 10 s, and at once when a manager cannot be reached.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::cluster::Cluster;
use crate::config::ManagerAddress;

/// A manager in the topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedManager {
    pub name: String,
    pub address: SipAddress,
    /// The host name in its certificate, if `address` has another.
    pub certified: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SipAddress {
    Ip(SocketAddr),
    Host(Host),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    pub name: String,
    pub port: u16,
}

/// Looks up the addresses of the managers in the topology.
pub struct Locator {
    listed: watch::Receiver<Vec<ListedManager>>,
    found: watch::Sender<Vec<ManagerAddress>>,
    cluster: Arc<Cluster>,
    /// The last address of each host.
    known: BTreeMap<Host, SocketAddr>,
    /// Hosts without an address, which were logged.
    unknown: BTreeSet<Host>,
}

/// Pause between look-ups while all hosts have an address.
const AGAIN: Duration = Duration::from_secs(10);
/// Shortest pause between look-ups.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for one look-up.
const ANSWER: Duration = Duration::from_secs(5);

impl Locator {
    pub fn new(
        listed: watch::Receiver<Vec<ListedManager>>,
        found: watch::Sender<Vec<ManagerAddress>>,
        cluster: Arc<Cluster>,
    ) -> Locator {
        Locator { listed, found, cluster, known: BTreeMap::new(), unknown: BTreeSet::new() }
    }

    /// Runs until the topology is dropped. `look_up` resolves a host name.
    pub async fn run<F>(mut self, look_up: impl Fn(Host) -> F)
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>>,
    {
        loop {
            let listed = self.listed.borrow_and_update().clone();
            // Managers with a known address need not wait for the look-ups.
            self.publish(&listed);
            let hosts: Vec<_> =
                listed.iter().filter_map(|manager| Some((&manager.name, manager.address.host()?))).collect();
            if !hosts.is_empty() {
                let unreachable = self.cluster.take_unreachable();
                let answers =
                    join_all(hosts.iter().map(|(_, host)| timeout(ANSWER, look_up((*host).clone())))).await;
                for ((manager, host), answer) in hosts.iter().zip(answers) {
                    let answer = answer.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
                    self.learn(host, answer, unreachable.contains(*manager));
                }
                self.publish(&listed);
            }
            let pause = if self.unknown.is_empty() { AGAIN } else { PAUSE };
            tokio::select! {
                changed = self.listed.changed() => if changed.is_err() { return },
                () = again(&self.cluster, pause), if !hosts.is_empty() => {}
            }
        }
    }

    /// A host with several addresses keeps the present one, or gets the next if the manager cannot be reached there. After a failed
    /// look-up the last address stays in use.
    fn learn(&mut self, host: &Host, answer: io::Result<Vec<SocketAddr>>, is_unreachable: bool) {
        let addresses = answer.and_then(|found| match found.is_empty() {
            true => Err(io::Error::other("the host has no address")),
            false => Ok(found),
        });
        match addresses {
            Ok(addresses) => {
                self.unknown.remove(host);
                let known = self.known.get(host);
                let at = known.and_then(|known| addresses.iter().position(|address| address == known));
                let at = at.map_or(0, |at| at + usize::from(is_unreachable));
                self.known.insert(host.clone(), addresses[at % addresses.len()]);
            }
            Err(error) if self.known.contains_key(host) => {
                debug!(host = host.name, %error, "The host of a manager cannot be looked up: its last address stays in use");
            }
            Err(error) => {
                if self.unknown.insert(host.clone()) {
                    warn!(host = host.name, %error, "The host of a manager cannot be looked up: the manager gets no requests until it can");
                }
            }
        }
    }

    fn publish(&mut self, listed: &[ListedManager]) {
        let is_listed = |host: &Host| listed.iter().any(|manager| manager.address.host() == Some(host));
        self.known.retain(|host, _| is_listed(host));
        self.unknown.retain(is_listed);
        let host = |manager: &ListedManager| {
            let host = manager.address.host().map(|host| &host.name).or(manager.certified.as_ref());
            Some((manager.name.clone(), host?.clone()))
        };
        let hosts = listed.iter().filter_map(host);
        self.cluster.set_hosts(hosts.collect());
        let managers = listed.iter().filter_map(|manager| {
            let sip = match &manager.address {
                SipAddress::Ip(address) => *address,
                SipAddress::Host(host) => *self.known.get(host)?,
            };
            Some(ManagerAddress { name: manager.name.clone(), sip })
        });
        let managers: Vec<_> = managers.collect();
        if *self.found.borrow() != managers {
            self.found.send_replace(managers);
        }
    }
}

/// Returns after `pause`, or earlier if a manager cannot be reached.
async fn again(cluster: &Cluster, pause: Duration) {
    sleep(PAUSE).await;
    tokio::select! {
        () = sleep(pause - PAUSE) => {}
        () = cluster.wanted() => {}
    }
}

/// Uses the system's resolver, with its hosts file and search domains.
pub async fn look_up(host: Host) -> io::Result<Vec<SocketAddr>> {
    let found = tokio::net::lookup_host((host.name.as_str(), host.port)).await?;
    Ok(found.collect())
}

impl SipAddress {
    fn host(&self) -> Option<&Host> {
        match self {
            SipAddress::Ip(_) => None,
            SipAddress::Host(host) => Some(host),
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    /// The addresses of the only host in the DNS.
    type Zone = Arc<Mutex<Vec<SocketAddr>>>;

    fn address(last: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, last], 7101))
    }

    fn located(zone: &Zone) -> (watch::Receiver<Vec<ManagerAddress>>, Arc<Cluster>) {
        let host = Host { name: "manager-1.test".into(), port: 7101 };
        let listed = vec![
            ListedManager { name: "one".into(), address: SipAddress::Host(host), certified: None },
            ListedManager { name: "two".into(), address: SipAddress::Ip(address(2)), certified: None },
        ];
        let (sender, listed) = watch::channel(listed);
        let (found, managers) = watch::channel(Vec::new());
        let (cluster, zone) = (Arc::new(Cluster::default()), zone.clone());
        let locator = Locator::new(listed, found, cluster.clone());
        tokio::spawn(async move {
            let _listing = sender;
            locator.run(move |_| std::future::ready(Ok(zone.lock().clone()))).await;
        });
        (managers, cluster)
    }

    async fn found(managers: &mut watch::Receiver<Vec<ManagerAddress>>, expected: &[(&str, SocketAddr)]) {
        let is_expected = |managers: &Vec<ManagerAddress>| {
            let found = managers.iter().map(|manager| (manager.name.as_str(), manager.sip));
            found.eq(expected.iter().copied())
        };
        managers.wait_for(is_expected).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_manager_with_a_host_name_is_followed_to_its_new_address() {
        let zone = Zone::default();
        let (mut managers, cluster) = located(&zone);
        found(&mut managers, &[("two", address(2))]).await;

        *zone.lock() = vec![address(1)];
        found(&mut managers, &[("one", address(1)), ("two", address(2))]).await;
        assert_eq!(
            (cluster.host_of("one").as_deref(), cluster.host_of("two")),
            (Some("manager-1.test"), None)
        );

        *zone.lock() = vec![address(9)];
        found(&mut managers, &[("one", address(9)), ("two", address(2))]).await;
    }

    #[tokio::test(start_paused = true)]
    async fn one_of_several_addresses_is_kept_also_when_the_dns_fails() {
        let zone = Zone::new(Mutex::new(vec![address(1)]));
        let (mut managers, _) = located(&zone);
        let both = [("one", address(1)), ("two", address(2))];
        found(&mut managers, &both).await;

        for answer in [vec![address(8), address(1)], vec![]] {
            *zone.lock() = answer;
            sleep(3 * AGAIN).await;
            found(&mut managers, &both).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_host_of_an_unreachable_manager_is_looked_up_at_once() {
        let zone = Zone::new(Mutex::new(vec![address(1)]));
        let (mut managers, cluster) = located(&zone);
        found(&mut managers, &[("one", address(1)), ("two", address(2))]).await;
        let moved = tokio::time::Instant::now();

        *zone.lock() = vec![address(9)];
        cluster.look_up_again("one");

        found(&mut managers, &[("one", address(9)), ("two", address(2))]).await;
        assert!(moved.elapsed() <= 2 * PAUSE);
    }

    #[tokio::test(start_paused = true)]
    async fn of_several_addresses_the_next_is_used_when_a_manager_is_unreachable() {
        let zone = Zone::new(Mutex::new(vec![address(1), address(3)]));
        let (mut managers, cluster) = located(&zone);

        for reached in [1, 3, 1] {
            found(&mut managers, &[("one", address(reached)), ("two", address(2))]).await;
            cluster.look_up_again("one");
        }
    }
}
