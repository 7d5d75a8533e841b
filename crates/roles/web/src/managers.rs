//! The gRPC client for managers, with failover.
//!
//! Any manager can answer for any presentity, so requests are distributed in turn, to serving managers first. A read
//! is repeated at the next manager after a timeout. A write is repeated only if the first manager refused it or the
//! connection broke: after a timeout it may still be committed, and a second copy through another manager could
//! overwrite a later write.
//!
//! Managers return the addresses of all members with their status, so one configured address of any manager is
//! enough, and members may change.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::{Mutex, RwLock};
use placement::host_port;
use presence::position::Position;
use proto::v1::admin_client::AdminClient;
use proto::v1::call_policy_client::CallPolicyClient;
use proto::v1::connectors_client::ConnectorsClient;
use proto::v1::presence_client::PresenceClient;
use proto::v1::record_client::RecordClient;
use proto::v1::{ExportPiece, ExportRequest, NodeStatus, PresentityState, StatusRequest, WatchRequest};
use tls::InternalTls;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status, Streaming};
use tracing::{debug, info, warn};

use crate::address_selection::{ObservedAddress, select};
use crate::outages::{HealthChange, Outages, ProbeResult};
use crate::{BindError, metrics};

/// The timeout after which a read is repeated at the next manager.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A manager without a leader keeps a write for up to 3 s. This is longer, and shorter than the timeout of a request.
const WRITE_TIMEOUT: Duration = Duration::from_millis(4500);
/// The interval of status requests to every manager.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Detects a manager that is suspended or disconnected on an idle event stream.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// The longest response, in bytes: a list of some 100,000 watchers.
const MAX_ANSWER: usize = 16 * 1024 * 1024;

/// The managers of one cluster. Run [`Self::probe`] while the others are called: it finds the serving managers and the members.
pub struct Managers {
    configured: Vec<Arc<Manager>>,
    /// All probed managers: the configured ones and the members.
    known: Mutex<Vec<Arc<Manager>>>,
    /// The managers that get requests: each once, even if several addresses lead to it.
    used: RwLock<Arc<[Arc<Manager>]>>,
    internal_tls: InternalTls,
    turn: AtomicUsize,
    /// The id of the cluster; 0 before the first answer.
    cluster: AtomicU64,
    outages: Mutex<Outages>,
}

struct Manager {
    address: String,
    clients: ManagerClients,
    /// Whether it served at the last probe and no call has failed since.
    serving: AtomicBool,
}

/// The gRPC clients for one manager, which share a connection.
#[derive(Clone)]
pub struct ManagerClients(Channel);

/// Whether a call may be repeated after a timeout.
#[derive(Clone, Copy, PartialEq)]
enum CallKind {
    Read,
    Write,
    /// A call about the cluster. A manager that does not take it may still serve presence.
    Operate,
}

impl Managers {
    pub fn new(addresses: &[String], internal_tls: &InternalTls) -> Result<Managers, BindError> {
        // A separate set: in a process with a manager, the addresses in the status answers would replace the
        // manager's own newer ones.
        let internal_tls = internal_tls.with_own_addresses();
        let manager = |address: &String| Manager::new(address, &internal_tls).map(Arc::new);
        let configured: Vec<_> = addresses.iter().map(manager).collect::<Result<_, _>>()?;
        if configured.is_empty() {
            return Err(BindError::NoManagers);
        }
        Ok(Managers {
            known: Mutex::new(configured.clone()),
            used: RwLock::new(configured.clone().into()),
            configured,
            internal_tls,
            turn: AtomicUsize::new(0),
            cluster: AtomicU64::new(0),
            outages: Mutex::default(),
        })
    }

    fn used(&self) -> Arc<[Arc<Manager>]> {
        self.used.read().clone()
    }

    /// Reads from one manager after another until one answers.
    pub async fn read<T, F>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.call(CallKind::Read, call).await
    }

    /// Writes through one manager, or through the next if the first did not take the call.
    pub async fn write<T, F>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.call(CallKind::Write, call).await
    }

    /// Performs a call about the cluster as a write.
    pub async fn operate<T, F>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.call(CallKind::Operate, call).await
    }

    /// Calls every serving manager and returns the answers that arrive in time.
    pub async fn each<T, F>(&self, call: impl Fn(ManagerClients) -> F) -> Vec<T>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let used = self.used();
        let serving = used.iter().filter(|manager| manager.is_serving());
        let answers = serving.map(|manager| timeout(PROBE_TIMEOUT, call(manager.clients.clone())));
        join_all(answers).await.into_iter().flatten().flatten().map(Response::into_inner).collect()
    }

    /// Begins an export at a manager with a complete record, or at any if there is none.
    pub async fn export(&self, request: &ExportRequest) -> Result<Streaming<ExportPiece>, Status> {
        let mut incomplete = None;
        let mut last = Status::unavailable(format!("no manager answers ({})", self.addresses()));
        for manager in self.in_turn() {
            let begun = timeout(READ_TIMEOUT, async {
                let mut pieces = manager.clients.record().export(request.clone()).await?.into_inner();
                let first = pieces.message().await?.unwrap_or_default();
                Ok((first, pieces))
            });
            match begun.await {
                Ok(Ok((first, pieces))) if !first.incomplete => return Ok(pieces),
                Ok(Ok((_, pieces))) => incomplete = Some(pieces),
                Ok(Err(status)) => last = status,
                Err(_) => last = Status::deadline_exceeded("no answer in time"),
            }
        }
        incomplete.ok_or(last)
    }

    /// Begins to follow a presentity for `program` at any manager, after the position `seen`.
    pub async fn watch(
        &self,
        presentity: &str,
        program: &str,
        seen: Option<Position>,
    ) -> Result<Streaming<PresentityState>, Status> {
        let after = seen.map(|position| position.to_string()).unwrap_or_default();
        let request = WatchRequest { presentity: presentity.to_owned(), after, program: program.to_owned() };
        self.read(async |manager| manager.presence().watch(request.clone()).await).await
    }

    /// Returns the status of every member, the configured managers first, in their order. While the members are
    /// unknown: the result of each address.
    pub async fn status(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let mut answers = join_all(self.used().iter().map(async |manager| {
            let answer = manager.status(READ_TIMEOUT).await;
            (manager.address.clone(), answer.map_err(|status| proto::reason(&status)))
        }))
        .await;
        let knowing = latest(answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()));
        let members = knowing.map(|status| status.members.clone());
        if let Some(members) = members.filter(|members| !members.is_empty()) {
            answers.retain(|(address, answer)| match answer {
                Ok(status) => members.iter().any(|member| member.node == status.node),
                Err(_) => members.iter().any(|member| member.grpc == *address),
            });
        }
        answers
    }

    /// Probes all managers periodically. Never returns.
    pub async fn probe(&self) {
        let mut ticks = interval(PROBE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.probe_all().await;
        }
    }

    /// Returns the id of the cluster, 0 if no manager answers. Positions are valid within one cluster only.
    pub async fn cluster(&self) -> u64 {
        if self.cluster.load(Ordering::Relaxed) == 0 {
            self.probe_all().await;
        }
        self.cluster.load(Ordering::Relaxed)
    }

    async fn probe_all(&self) {
        let known = self.known.lock().clone();
        let (answers, results): (Vec<_>, Vec<_>) =
            join_all(known.iter().map(|manager| manager.probe())).await.into_iter().unzip();
        if let Some(status) = answers.iter().flatten().next() {
            self.cluster.store(status.cluster, Ordering::Relaxed);
        }
        let used = self.update_members(&known, &answers);
        let results: Vec<_> =
            results.into_iter().zip(&used).filter(|(_, used)| **used).map(|(result, _)| result).collect();
        let changes = self.outages.lock().record(&results);
        changes.iter().for_each(|changes| log(changes, &results));
    }

    /// Updates the managers from the answer with the newest list of members. Returns which of the `known` addresses
    /// are used.
    fn update_members(&self, known: &[Arc<Manager>], answers: &[Option<NodeStatus>]) -> Vec<bool> {
        let members = latest(answers.iter().flatten()).map(|status| &*status.members);
        let seen = known.iter().zip(answers).map(|(manager, answer)| ObservedAddress {
            address: &manager.address,
            node: answer.as_ref().map(|status| status.node),
        });
        let used = select(&seen.collect::<Vec<_>>(), members.unwrap_or_default());
        let mut next = self.configured.clone();
        match members {
            None => next.extend(known[self.configured.len()..].iter().cloned()),
            Some(members) => {
                let advertising = members.iter().filter(|member| !member.advertise.is_empty());
                let addresses = advertising.map(|member| (member.grpc.clone(), member.advertise.clone()));
                self.internal_tls.advertised().replace(addresses.collect());
                for address in members.iter().map(|member| &member.grpc) {
                    let before = known.iter().find(|manager| manager.address == *address).cloned();
                    let is_there = next.iter().any(|manager| manager.address == *address);
                    // Members that have not started yet have no valid address.
                    let new = || Manager::new(address, &self.internal_tls).ok().map(Arc::new);
                    next.extend(before.or_else(new).filter(|_| !is_there));
                }
            }
        }
        let asked = known.iter().zip(&used).filter(|(_, used)| **used).map(|(manager, _)| manager.clone());
        *self.used.write() = asked.collect();
        *self.known.lock() = next;
        used
    }

    pub fn any_serving(&self) -> bool {
        self.used().iter().any(|manager| manager.is_serving())
    }

    /// Returns all addresses, for error messages.
    pub fn addresses(&self) -> String {
        let used = self.used();
        let addresses: Vec<_> = used.iter().map(|manager| manager.address.as_str()).collect();
        addresses.join(", ")
    }

    async fn call<T, F>(&self, kind: CallKind, call: impl Fn(ManagerClients) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let limit = if kind == CallKind::Read { READ_TIMEOUT } else { WRITE_TIMEOUT };
        let (mut last, mut has_answer, mut unknown) = (String::new(), false, None);
        for manager in self.in_turn() {
            let status = match timeout(limit, call(manager.clients.clone())).await {
                Ok(Ok(answer)) => return Ok(answer.into_inner()),
                // During an upgrade another manager may support the call.
                Ok(Err(status)) if status.code() == Code::Unimplemented => {
                    unknown = Some(status);
                    continue;
                }
                Ok(Err(status)) if !is_not_taken(&status) => return Err(status),
                Ok(Err(status)) => status,
                Err(_) if kind == CallKind::Read => Status::deadline_exceeded("no answer in time"),
                Err(_) => return Err(Status::deadline_exceeded("no answer in time")),
            };
            let reason = proto::reason(&status);
            debug!(manager = manager.address, reason, "Asking the next manager");
            // What a manager says explains more than a failed connection to another one.
            let is_answer = status.source().is_none() && status.code() != Code::DeadlineExceeded;
            if is_answer || !has_answer {
                (last, has_answer) = (reason, is_answer);
            }
            if kind != CallKind::Operate {
                manager.set_serving(false);
            }
            ::metrics::counter!(metrics::FAILOVERS).increment(1);
        }
        Err(match unknown {
            // The reason of a manager that supports the call.
            Some(status) if !status.message().is_empty() => status,
            Some(_) => Status::unimplemented("every manager that answers runs an older release"),
            None => Status::unavailable(format!("no manager answers ({}): {last}", self.addresses())),
        })
    }

    fn in_turn(&self) -> Vec<Arc<Manager>> {
        let used = self.used();
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % used.len().max(1);
        let (before, from) = used.split_at(first);
        let mut order: Vec<_> = from.iter().chain(before).cloned().collect();
        order.sort_by_key(|manager| !manager.is_serving());
        order
    }
}

impl Manager {
    fn new(address: &str, internal_tls: &InternalTls) -> Result<Manager, BindError> {
        let bad = || BindError::BadManager(address.to_owned());
        if !host_port::is_valid(address) {
            return Err(bad());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| bad())?;
        let channel = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_INTERVAL)
            .connect_with_connector_lazy(internal_tls.connector());
        Ok(Manager {
            address: address.to_owned(),
            clients: ManagerClients(channel),
            serving: AtomicBool::new(false),
        })
    }

    async fn status(&self, limit: Duration) -> Result<NodeStatus, Status> {
        let answer = timeout(limit, self.clients.admin().status(StatusRequest {})).await;
        answer
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
            .map(Response::into_inner)
    }

    /// Requests the status, and returns it with the result. A manager that has leaders but failed a call counts as
    /// not serving in this result, and gets calls again from now on.
    async fn probe(&self) -> (Option<NodeStatus>, ProbeResult) {
        let status = self.status(PROBE_TIMEOUT).await;
        let has_leaders = status.as_ref().is_ok_and(has_leaders);
        let failed = !self.set_serving(has_leaders);
        let problem = match &status {
            Err(status) => Some(proto::reason(status)),
            Ok(_) if !has_leaders => {
                Some("a group has no leader: is a majority of the managers there?".to_owned())
            }
            Ok(_) if failed => Some("it answers no calls".to_owned()),
            Ok(_) => None,
        };
        (status.ok(), ProbeResult { manager: self.address.clone(), problem })
    }

    fn is_serving(&self) -> bool {
        self.serving.load(Ordering::Relaxed)
    }

    /// Sets the state and returns the previous one.
    fn set_serving(&self, serving: bool) -> bool {
        self.serving.swap(serving, Ordering::Relaxed)
    }
}

impl ManagerClients {
    pub fn presence(&self) -> PresenceClient<Channel> {
        PresenceClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn call_policy(&self) -> CallPolicyClient<Channel> {
        CallPolicyClient::new(self.0.clone())
    }

    pub fn connectors(&self) -> ConnectorsClient<Channel> {
        ConnectorsClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn record(&self) -> RecordClient<Channel> {
        RecordClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }
}

fn log(changes: &HealthChange, results: &[ProbeResult]) {
    match changes {
        HealthChange::NoneServes => {
            let each = results.iter().map(|ProbeResult { manager, problem }| {
                format!("{manager}: {}", problem.as_deref().unwrap_or_default())
            });
            let managers = each.collect::<Vec<_>>().join("; ");
            warn!(managers, "No manager serves: the API answers 503 until one does");
        }
        HealthChange::ServeAgain => info!("Managers serve again"),
        HealthChange::Serves(manager) => info!(manager, "A manager serves"),
        HealthChange::Fails { manager, problem } => {
            info!(manager, problem, "A manager does not serve: requests go to the others");
        }
    }
}

/// A manager serves if each of its groups has a leader.
fn has_leaders(status: &NodeStatus) -> bool {
    !status.groups.is_empty() && status.groups.iter().all(|group| group.leader != 0)
}

/// Returns the status with the newest directory, of those whose groups have leaders.
fn latest<'a>(answers: impl Iterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    answers.filter(|status| has_leaders(status)).max_by_key(|status| status.directory)
}

/// Returns whether the manager did not take the call, or the connection broke. Only a status that was created locally
/// has a source.
fn is_not_taken(status: &Status) -> bool {
    status.code() == Code::Unavailable || status.source().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn managers(addresses: &[&str]) -> Result<Managers, BindError> {
        Managers::new(
            &addresses.iter().map(|&address| address.to_owned()).collect::<Vec<_>>(),
            &InternalTls::plain(),
        )
    }

    fn order(managers: &Managers) -> Vec<String> {
        managers.in_turn().iter().map(|manager| manager.address.clone()).collect()
    }

    #[tokio::test]
    async fn managers_take_turns_and_one_that_failed_comes_last() {
        let managers = managers(&["a:1", "b:2", "c:3"]).unwrap();
        for manager in &managers.configured {
            manager.set_serving(true);
        }

        assert_eq!(order(&managers), ["a:1", "b:2", "c:3"]);
        assert_eq!(order(&managers), ["b:2", "c:3", "a:1"]);
        managers.configured[2].set_serving(false);
        assert_eq!(order(&managers), ["a:1", "b:2", "c:3"]);
    }

    #[tokio::test]
    async fn reported_members_are_used_and_each_manager_once() {
        let managers = managers(&["any:1"]).unwrap();
        let look = |answering: &[(&str, u64)], members: &[(&str, u64)]| {
            let known = managers.known.lock().clone();
            let members = members.iter().map(|(grpc, node)| proto::v1::Member {
                node: *node,
                grpc: (*grpc).into(),
                ..Default::default()
            });
            let members: Vec<_> = members.collect();
            let answers = known.iter().map(|manager| {
                let (_, node) = answering.iter().find(|(address, _)| *address == manager.address)?;
                let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];
                Some(NodeStatus { node: *node, groups, members: members.clone(), ..Default::default() })
            });
            managers.update_members(&known, &answers.collect::<Vec<_>>());
            let mut used = order(&managers);
            used.sort();
            used
        };
        let three = [("a:1", 1), ("b:1", 2), ("c:1", 3)];

        assert_eq!(look(&[("any:1", 2)], &three), ["any:1"]);
        assert_eq!(look(&[("any:1", 2), ("a:1", 1), ("b:1", 2)], &three), ["a:1", "b:1", "c:1"]);
        assert_eq!(look(&[("any:1", 2)], &three), ["a:1", "any:1", "c:1"], "b is reached by that name alone");
        assert_eq!(look(&[], &[]), ["a:1", "any:1", "b:1", "c:1"], "while the members are unknown");
        look(&[("b:1", 2)], &three[1..2]);
        assert_eq!(look(&[("b:1", 2)], &three[1..2]), ["any:1", "b:1"], "a and c have left");
    }

    #[tokio::test]
    async fn the_advertised_address_of_a_manager_is_used() {
        let internal_tls = InternalTls::plain();
        let managers = Managers::new(&["a:1".to_owned()], &internal_tls).unwrap();
        let member =
            proto::v1::Member { grpc: "a:1".into(), advertise: "10.0.0.7:1".into(), ..Default::default() };
        let groups = vec![proto::v1::GroupStatus { leader: 1, ..Default::default() }];

        managers.update_members(
            &managers.configured,
            &[Some(NodeStatus { members: vec![member], groups, ..Default::default() })],
        );

        assert_eq!(managers.internal_tls.advertised().of("a:1").as_deref(), Some("10.0.0.7:1"));
        assert_eq!(internal_tls.advertised().of("a:1"), None, "others learn that by themselves");
    }

    #[tokio::test]
    async fn an_invalid_address_of_a_manager_is_refused_at_the_start() {
        for address in ["", "host", "host:", ":7101", "http://host:7101", "host:port", "ho st:1"] {
            assert!(matches!(managers(&[address]), Err(BindError::BadManager(_))), "{address}");
        }
        assert!(managers(&["127.0.0.1:7101"]).is_ok());
        assert!(managers(&["[::1]:7101"]).is_ok());
        assert!(matches!(managers(&[]), Err(BindError::NoManagers)));
    }

    #[tokio::test]
    async fn only_an_unavailable_manager_leads_to_the_next() {
        let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
        let asked = AtomicUsize::new(0);

        let refused: Result<(), _> = managers
            .write(async |_| {
                asked.fetch_add(1, Ordering::Relaxed);
                Err(Status::invalid_argument("no such status"))
            })
            .await;
        assert_eq!(
            (refused.unwrap_err().code(), asked.swap(0, Ordering::Relaxed)),
            (Code::InvalidArgument, 1)
        );

        let unavailable: Result<(), _> = managers
            .write(async |_| {
                asked.fetch_add(1, Ordering::Relaxed);
                Err(Status::unavailable("no leader"))
            })
            .await;
        assert_eq!((unavailable.unwrap_err().code(), asked.into_inner()), (Code::Unavailable, 2));
    }

    #[tokio::test]
    async fn a_manager_that_does_not_support_a_call_is_skipped_and_still_serves() {
        let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
        for manager in &managers.configured {
            manager.set_serving(true);
        }
        let asked = AtomicUsize::new(0);
        let known_by = async |last: usize| {
            asked.store(0, Ordering::Relaxed);
            let call = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
                place if place == last => Ok(Response::new(())),
                _ => Err(Status::unimplemented("an older build")),
            };
            managers.read(call).await.map_err(|status| status.code())
        };

        assert_eq!(known_by(1).await, Ok(()));
        assert_eq!(known_by(2).await, Err(Code::Unimplemented));
        assert!(managers.configured.iter().all(|manager| manager.is_serving()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_read_is_repeated_after_a_timeout() {
        let managers = managers(&["127.0.0.1:1", "127.0.0.1:2"]).unwrap();
        let asked = AtomicUsize::new(0);
        let slow_once = async |_| match asked.fetch_add(1, Ordering::Relaxed) {
            0 => std::future::pending().await,
            _ => Ok(Response::new(())),
        };

        assert!(managers.read(slow_once).await.is_ok());
        asked.store(0, Ordering::Relaxed);
        let unknown = managers.write(slow_once).await.unwrap_err();

        assert_eq!((unknown.code(), asked.into_inner()), (Code::DeadlineExceeded, 1));
    }
}
