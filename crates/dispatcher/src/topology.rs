//! The topology of the cluster, which names its managers.
//!
//! Each manager sends the topology and its changes. The dispatcher follows one manager at a time, and asks the next when the
//! stream ends or has had no change for a while: a manager that is separated from the others has an outdated topology. While none
//! answers, the last topology stays in use. [`known`] checks what is received.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use limits::GrowingPause;
use metrics::{counter, gauge};
use placement::{ClusterId, host_port};
use proto::v1::{DirectoryState, FollowRequest};
use rpc::v1::directory_client::DirectoryClient;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;
use tracing::{debug, info, warn};

use crate::cluster::{Cluster, Replaced};
use crate::config::ManagerAddress;
use crate::metrics::{TOPOLOGY_LOST, TOPOLOGY_VERSION};

pub(crate) mod domains;
mod foreign_clusters;
pub mod known;
pub mod locate;
pub mod secrets;

use foreign_clusters::ForeignClusters;
use known::{KnownTopology, TopologyRefused};
use locate::{ListedManager, Locator};

/// The managers as they change, and other data of their cluster.
pub struct Followed {
    pub managers: watch::Receiver<Vec<ManagerAddress>>,
    pub cluster: Arc<Cluster>,
}

#[derive(Clone, Copy, Debug)]
pub struct TopologyTimings {
    /// Time for a manager to send the topology.
    pub answer: Duration,
    /// Time without a change after which the next manager is asked.
    pub idle_timeout: Duration,
    /// If another cluster answers at every address for this time, it has replaced this one. An operator can correct a wrong address
    /// within this time.
    pub successor: Duration,
    /// The pauses before the next manager is asked, while no manager answers.
    pub retry: GrowingPause,
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum AddressError {
    #[error("the gRPC address of at least one manager is missing: write it as host:port")]
    None,
    #[error("{0:?} is not the gRPC address of a manager: write it as host:port, such as 127.0.0.1:7101")]
    Bad(String),
}

/// Interval and time-out of HTTP/2 pings, which detect a paused process or a broken network.
const PING_EVERY: Duration = Duration::from_secs(2);
/// Largest size of a topology in bytes. A thousand slots and 64 members need a tenth of it.
const LARGEST: usize = 256 << 10;

/// Follows the topology at these addresses (`host:port`) and at those that it contains, until the receiver of the managers is
/// dropped.
pub fn follow_cluster(
    addresses: &[String],
    timings: TopologyTimings,
    internal_tls: tls::InternalTls,
) -> Result<Followed, AddressError> {
    check(addresses)?;
    let (found, managers) = watch::channel(Vec::new());
    let (list, listed) = watch::channel(Vec::new());
    let cluster = Arc::new(Cluster::default());
    let locator = Locator::new(listed, found.clone(), cluster.clone());
    let wait = timings.retry.first;
    let watcher = TopologyWatcher {
        configured: addresses.to_vec(),
        known: KnownTopology::default(),
        listed: list,
        cluster: cluster.clone(),
        timings,
        internal_tls,
        wait,
        foreign_clusters: ForeignClusters::default(),
        has_asked_all: false,
    };
    runtime::spawn(async move {
        tokio::select! {
            () = watcher.run() => {}
            () = locator.run(locate::look_up) => {}
            () = found.closed() => {}
        }
    });
    Ok(Followed { managers, cluster })
}

/// Checks that these are addresses.
pub fn check(addresses: &[String]) -> Result<(), AddressError> {
    if addresses.is_empty() {
        return Err(AddressError::None);
    }
    match addresses.iter().find(|address| !host_port::is_valid(address)) {
        Some(bad) => Err(AddressError::Bad(bad.clone())),
        None => Ok(()),
    }
}

struct TopologyWatcher {
    configured: Vec<String>,
    known: KnownTopology,
    listed: watch::Sender<Vec<ListedManager>>,
    cluster: Arc<Cluster>,
    timings: TopologyTimings,
    internal_tls: tls::InternalTls,
    wait: Duration,
    foreign_clusters: ForeignClusters,
    /// Every configured address has had its turn, or has it at present.
    has_asked_all: bool,
}

impl Default for TopologyTimings {
    fn default() -> TopologyTimings {
        TopologyTimings {
            answer: Duration::from_secs(2),
            idle_timeout: Duration::from_secs(30),
            successor: Duration::from_secs(30),
            retry: GrowingPause::new(Duration::from_millis(100), Duration::from_secs(1)),
        }
    }
}

impl TopologyWatcher {
    async fn run(mut self) {
        for turn in 0..usize::MAX {
            let address = self.address(turn);
            self.has_asked_all = turn + 1 >= self.configured.len();
            if let Err(reason) = self.listen(&address).await {
                counter!(TOPOLOGY_LOST).increment(1);
                debug!(address, reason, "The topology is followed at another address");
            }
            self.look_for_successor();
            sleep(self.wait).await;
            self.wait = self.timings.retry.after(self.wait);
        }
    }

    /// Returns a configured address and one of the topology in turns. All of either kind may be at a site that is lost.
    fn address(&self, turn: usize) -> String {
        let learned: Vec<_> =
            self.known.addresses.iter().filter(|address| !self.configured.contains(address)).collect();
        match learned.len() {
            0 => self.configured[turn % self.configured.len()].clone(),
            count if turn % 2 == 1 => learned[turn / 2 % count].clone(),
            _ => self.configured[turn / 2 % self.configured.len()].clone(),
        }
    }

    fn look_for_successor(&mut self) {
        let lasting = self.timings.successor;
        let successor =
            self.foreign_clusters.successor(&self.configured, &self.known.addresses, lasting, Instant::now());
        if let (Some(theirs), Some(ours)) = (successor, self.known.cluster()) {
            self.cluster.is_replaced(Replaced { ours, theirs });
        }
    }

    /// Reads the topology from one manager until the stream ends or is silent.
    async fn listen(&mut self, address: &str) -> Result<(), String> {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(reason)?;
        let endpoint = endpoint
            .http2_keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_EVERY)
            .keep_alive_while_idle(true);
        let ask = async {
            let channel =
                endpoint.connect_with_connector(self.internal_tls.connector()).await.map_err(reason)?;
            let mut client = DirectoryClient::new(channel).max_decoding_message_size(LARGEST);
            let mut states = client.follow(FollowRequest {}).await.map_err(reason)?.into_inner();
            let first = states.message().await.map_err(reason)?;
            Ok::<_, String>((first, states))
        };
        let answer = timeout(self.timings.answer, ask).await;
        let answer = answer.unwrap_or_else(|_| Err("no topology within the time-out".to_owned()));
        let (mut next, mut states) = answer.inspect_err(|_| self.foreign_clusters.silent(address))?;
        while let Some(state) = next {
            self.learn(&state, address)?;
            next = match timeout(self.timings.idle_timeout, states.message()).await {
                Ok(state) => state.map_err(reason)?,
                Err(_silent) => return Ok(()),
            };
        }
        Err("the stream ended".into())
    }

    /// A drill may run at the address of a manager that is down. It gets only dispatchers whose configured addresses lead to no real cluster.
    fn prefer_production(&mut self, theirs: ClusterId, address: &str) -> Result<(), String> {
        let ours = self.known.cluster().map(ClusterId);
        let accepts_drill = ours.map_or(self.has_asked_all, ClusterId::is_drill);
        if theirs.is_drill() && !accepts_drill {
            self.foreign_clusters.silent(address);
            return Err("it belongs to a drill".to_owned());
        }
        let is_real = theirs.0 != 0 && !theirs.is_drill();
        if let Some(drill) = ours.filter(|ours| ours.is_drill())
            && is_real
            && self.configured.iter().any(|configured| configured == address)
        {
            self.cluster.is_replaced(Replaced { ours: drill.0, theirs: theirs.0 });
        }
        Ok(())
    }

    fn learn(&mut self, state: &DirectoryState, address: &str) -> Result<(), String> {
        self.prefer_production(ClusterId(state.cluster), address)?;
        let skipped = self.known.learn(state).map_err(|refused| {
            warn!(address, %refused, "The topology of this address is rejected");
            if let TopologyRefused::Foreign { received, .. } = refused {
                self.foreign_clusters.other(address, received, Instant::now());
            }
            refused.to_string()
        })?;
        self.wait = self.timings.retry.first;
        if state.cluster == 0 {
            self.foreign_clusters.silent(address);
        } else {
            self.foreign_clusters.ours(address);
            self.cluster.reached(state.cluster, state.level);
        }
        let Some(skipped) = skipped else { return Ok(()) };
        if skipped > 0 {
            warn!(
                address,
                version = state.version,
                skipped,
                "Members without a usable SIP address get no requests"
            );
        }
        self.internal_tls.advertised().replace(self.known.advertised.clone());
        self.cluster.set_topology(state);
        let managers = &self.known.managers;
        info!(address, version = state.version, managers = managers.len(), "Received a topology");
        gauge!(TOPOLOGY_VERSION).set(state.version as f64);
        if *self.listed.borrow() != *managers {
            self.listed.send_replace(managers.clone());
        }
        Ok(())
    }
}

fn reason(error: impl Display) -> String {
    error.to_string()
}
