//! The gRPC client for managers, with failover.
//!
//! Any manager can answer for any presentity, so requests are distributed in turn, to serving managers first. A read
//! is repeated at the next manager after a timeout. A write is repeated until its deadline (`writes`), and fails with
//! UNAVAILABLE only if it was certainly not stored.

mod probing;

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::{Mutex, RwLock};
use placement::host_port;
use presence::position::Position;
use proto::v1::admin_client::AdminClient;
use proto::v1::call_policy_client::CallPolicyClient;
use proto::v1::connectors_client::ConnectorsClient;
use proto::v1::logins_client::LoginsClient;
use proto::v1::pbxs_client::PbxsClient;
use proto::v1::people_client::PeopleClient;
use proto::v1::presence_client::PresenceClient;
use proto::v1::readers_client::ReadersClient;
use proto::v1::record_client::RecordClient;
use proto::v1::{AuditEntry, ExportPiece, ExportRequest, PresentityState, RosterChanged, WatchRequest};
use tls::InternalTls;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, ConnectError, Response, Status, Streaming};
use tracing::debug;

use crate::outages::Outages;
use crate::writes::{LogClock, Stamp, Stamping};
use crate::{BindError, metrics};

/// The timeout after which a read is repeated at the next manager.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of a call about the cluster; shorter than the timeout of a request.
const OPERATE_TIMEOUT: Duration = Duration::from_millis(4500);
const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Detects a manager that is suspended or disconnected on an idle event stream.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// The longest response, in bytes: a list of some 100,000 watchers.
const MAX_ANSWER: usize = 16 * 1024 * 1024;
/// The longest message of an import, in bytes: the rows of the largest file, or their plan.
const MAX_IMPORT_MESSAGE: usize = 128 * 1024 * 1024;
/// The beginning of the error when no manager gave a reason of its own.
pub const NO_ANSWER: &str = "no manager answers";

/// The managers of one cluster. Run [`Self::probe`] while the others are called: it finds the serving managers and the members.
pub struct Managers {
    configured: Vec<Arc<Manager>>,
    /// All probed managers: the configured ones and the members.
    known: Mutex<Vec<Arc<Manager>>>,
    /// The managers that get requests: each once, even if several addresses lead to it.
    used: RwLock<Arc<[Arc<Manager>]>>,
    internal_tls: InternalTls,
    turn: AtomicUsize,
    /// The probes that have followed each other since the start.
    probes: AtomicU64,
    /// The id of the cluster; 0 before the first answer.
    cluster: AtomicU64,
    /// The cluster's level and log time, from the latest status of a manager with leaders.
    level: AtomicU32,
    clock: Mutex<Option<LogClock>>,
    outages: Mutex<Outages>,
}

struct Manager {
    address: String,
    channel: Channel,
    /// Whether it served at the last probe and no call has failed since.
    serving: AtomicBool,
    /// A call has failed since the last probe.
    has_failed: AtomicBool,
    /// Whether it last answered as a member of another cluster than ours. It then gets no calls.
    is_foreign: AtomicBool,
    /// Its cluster has groups that can fail one by one, so a refusal says nothing about other requests.
    is_placed: AtomicBool,
    /// It is drained or leaves, so the others get the calls. A write would hang there when it loses its vote.
    is_withdrawn: AtomicBool,
}

/// The gRPC clients for one manager, which share a connection.
#[derive(Clone)]
pub struct ManagerClients(Link);

/// The future that a method of a gRPC client returns.
pub trait Answer<T>: Future<Output = Result<Response<T>, Status>> {}

impl<T, F: Future<Output = Result<Response<T>, Status>>> Answer<T> for F {}

type Link = InterceptedService<Channel, Stamping>;

#[derive(Clone, Copy, PartialEq)]
enum CallKind {
    Read,
    /// A read that depends on billing. A manager that refuses it may still serve presence.
    Authorize,
    /// A call about the cluster, which is not repeated after a timeout. A manager that refuses it may still serve presence.
    Operate,
}

/// Why the managers that were called did not perform a call.
#[derive(Default)]
struct Failures {
    /// The last refusal that a manager sent.
    refusal: Option<Status>,
    unsupported: Option<Status>,
    /// Why the last manager did not answer.
    silence: String,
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
            probes: AtomicU64::new(0),
            cluster: AtomicU64::new(0),
            level: AtomicU32::new(0),
            clock: Mutex::default(),
            outages: Mutex::default(),
        })
    }

    fn used(&self) -> Arc<[Arc<Manager>]> {
        self.used.read().clone()
    }

    /// Reads from one manager after another until one answers.
    pub async fn read<T, F: Answer<T>>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status> {
        self.call(CallKind::Read, call).await
    }

    /// Reads as [`Self::read`] does, for calls that a manager refuses while billing does not answer.
    pub async fn authorize<T, F: Answer<T>>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status> {
        self.call(CallKind::Authorize, call).await
    }

    /// Writes through one manager after another, with one [`Stamp`] for all attempts. After an attempt with an unknown
    /// result the only error is DEADLINE_EXCEEDED, and it is returned when the write is settled.
    pub async fn write<T, F: Answer<T>>(
        &self,
        actor: &AuditEntry,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let stamp = Stamp::new(*self.clock.lock(), actor);
        let (mut failures, mut is_unknown) = (Failures::default(), false);
        for manager in self.in_turn().iter().take_while(|_| Instant::now() < stamp.deadline) {
            let status = match timeout_at(stamp.settled(), call(manager.clients(Some(stamp.clone())))).await {
                Ok(Ok(answer)) => return Ok(answer.into_inner()),
                Ok(Err(status)) => status,
                Err(_) => timed_out(),
            };
            let may_be_stored = may_be_stored(&status);
            is_unknown |= may_be_stored;
            // Below level 3 a second copy could replace a later write, while the manager still has the first copy.
            if is_retryable(&status) || may_be_stored && self.has_level_3() {
                failures.record(manager, status, true);
            } else if is_unknown {
                break;
            } else {
                return Err(status);
            }
        }
        if is_unknown {
            sleep_until(stamp.settled()).await;
            return Err(timed_out());
        }
        Err(failures.into_status(self))
    }

    /// Performs a call that only one manager takes, and that must not take effect twice. The next manager is asked only if the last one
    /// has certainly done nothing; a manager that is not responsible answers ABORTED. DEADLINE_EXCEEDED: the result is unknown.
    pub async fn once<T, F: Answer<T>>(
        &self,
        actor: &AuditEntry,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let stamp = Stamp::new(*self.clock.lock(), actor);
        let mut failures = Failures::default();
        for manager in self.in_turn().iter().take_while(|_| Instant::now() < stamp.deadline) {
            let answer = timeout_at(stamp.settled(), call(manager.clients(Some(stamp.clone())))).await;
            match answer.unwrap_or_else(|_| Err(timed_out())) {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if may_be_stored(&status) => {
                    sleep_until(stamp.settled()).await;
                    return Err(timed_out());
                }
                Err(status) if status.code() == Code::Aborted => {
                    failures.refusal.get_or_insert_with(|| {
                        Status::unavailable("no leader takes the request; nothing was done")
                    });
                }
                // The responsible manager sends a remedy.
                Err(status) if is_retryable(&status) && status.details().is_empty() => {
                    failures.record(manager, status, false)
                }
                Err(status) => return Err(status),
            }
        }
        Err(failures.into_status(self))
    }

    /// Begins a series of writes, to each of which the manager gives a deadline. The next manager is asked only if the last manager has
    /// certainly stored nothing. The caller limits the time.
    pub async fn begin_writes<T, F: Answer<T>>(
        &self,
        actor: &AuditEntry,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let mut failures = Failures::default();
        for manager in self.in_turn() {
            match call(manager.clients(Some(Stamp::new(None, actor)))).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status)
                    if is_retryable(&status) && !may_be_stored(&status) && status.details().is_empty() =>
                {
                    failures.record(&manager, status, false);
                }
                Err(status) => return Err(status),
            }
        }
        Err(failures.into_status(self))
    }

    /// Performs a call about the cluster.
    pub async fn operate<T, F: Answer<T>>(&self, call: impl Fn(ManagerClients) -> F) -> Result<T, Status> {
        self.call(CallKind::Operate, call).await
    }

    /// Does the same, and first asks the managers whose addresses are preferred.
    pub async fn operate_preferring<T, F: Answer<T>>(
        &self,
        is_preferred: impl Fn(&str) -> bool,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let mut order = self.in_turn();
        order.sort_by_key(|manager| !is_preferred(&manager.address));
        self.call_in_order(order, CallKind::Operate, call).await
    }

    /// Does the same at one manager only.
    pub async fn operate_at<T, F: Answer<T>>(
        &self,
        address: &str,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let only = self.used().iter().filter(|manager| manager.address == address).cloned().collect();
        self.call_in_order(only, CallKind::Operate, call).await
    }

    /// Calls every serving manager and returns the answers that arrive in time.
    pub async fn each<T, F: Answer<T>>(&self, call: impl Fn(ManagerClients) -> F) -> Vec<T> {
        self.find_members().await;
        let used = self.used();
        let serving = used.iter().filter(|manager| manager.is_serving());
        let answers = serving.map(|manager| timeout(PROBE_TIMEOUT, call(manager.clients(None))));
        join_all(answers).await.into_iter().flatten().flatten().map(Response::into_inner).collect()
    }

    /// Waits until every serving manager has a version of the roster, so that the next request sees a change at any manager.
    pub async fn reach(&self, version: u64) {
        self.each(async |manager| manager.people().reach(RosterChanged { version }).await).await;
    }

    /// Begins an export at a manager with a complete record, or at any if there is none. Also returns whether it is complete.
    pub async fn export(&self, request: &ExportRequest) -> Result<(Streaming<ExportPiece>, bool), Status> {
        let mut incomplete = None;
        let mut failures = Failures::default();
        for manager in self.in_turn() {
            let begun = timeout(READ_TIMEOUT, async {
                let mut pieces = manager.clients(None).record().export(request.clone()).await?.into_inner();
                let first = pieces.message().await?.unwrap_or_default();
                Ok((first, pieces))
            });
            match begun.await {
                Ok(Ok((first, pieces))) if !first.incomplete => return Ok((pieces, true)),
                Ok(Ok((_, pieces))) => incomplete = Some((pieces, false)),
                Ok(Err(status)) => failures.record(&manager, status, false),
                Err(_) => failures.record(&manager, timed_out(), false),
            }
        }
        incomplete.ok_or_else(|| failures.into_status(self))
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

    pub fn any_serving(&self) -> bool {
        self.used().iter().any(|manager| manager.is_serving())
    }

    /// Returns all addresses, for error messages.
    pub fn addresses(&self) -> String {
        let used = self.used();
        let addresses: Vec<_> = used.iter().map(|manager| manager.address.as_str()).collect();
        addresses.join(", ")
    }

    async fn call<T, F: Answer<T>>(
        &self,
        kind: CallKind,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        self.call_in_order(self.in_turn(), kind, call).await
    }

    async fn call_in_order<T, F: Answer<T>>(
        &self,
        order: Vec<Arc<Manager>>,
        kind: CallKind,
        call: impl Fn(ManagerClients) -> F,
    ) -> Result<T, Status> {
        let limit = if kind == CallKind::Operate { OPERATE_TIMEOUT } else { READ_TIMEOUT };
        let mut failures = Failures::default();
        for manager in order {
            let status = match timeout(limit, call(manager.clients(None))).await {
                Ok(Ok(answer)) => return Ok(answer.into_inner()),
                Ok(Err(status)) if !is_retryable(&status) => return Err(status),
                Ok(Err(status)) => status,
                Err(_) if kind == CallKind::Operate => return Err(timed_out()),
                Err(_) => timed_out(),
            };
            failures.record(&manager, status, kind == CallKind::Read);
        }
        Err(failures.into_status(self))
    }

    fn in_turn(&self) -> Vec<Arc<Manager>> {
        let used = self.used();
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % used.len().max(1);
        let (before, from) = used.split_at(first);
        let mut order: Vec<_> =
            from.iter().chain(before).filter(|manager| !manager.is_foreign()).cloned().collect();
        order.sort_by_cached_key(|manager| {
            (!manager.is_serving(), manager.is_withdrawn.load(Ordering::Relaxed))
        });
        order
    }
}

impl Failures {
    /// `is_outage`: the manager gets calls last until its next probe.
    fn record(&mut self, manager: &Manager, status: Status, is_outage: bool) {
        // During an upgrade another manager may support the call.
        if status.code() == Code::Unimplemented {
            self.unsupported = Some(status);
            return;
        }
        let reason = proto::reason(&status);
        debug!(manager = manager.address, reason, "Asking the next manager");
        ::metrics::counter!(metrics::FAILOVERS).increment(1);
        if is_outage && (status.source().is_some() || !manager.is_placed.load(Ordering::Relaxed)) {
            manager.set_serving(false);
            manager.has_failed.store(true, Ordering::Relaxed);
        }
        match status.source().is_none() && status.code() != Code::DeadlineExceeded {
            true => self.refusal = Some(status),
            false => self.silence = reason,
        }
    }

    /// The reason that a manager sent explains more than a failed connection to another manager.
    fn into_status(self, managers: &Managers) -> Status {
        match (self.unsupported, self.refusal) {
            (Some(status), _) if !status.message().is_empty() => status,
            (_, Some(status)) => status,
            (Some(_), None) => Status::unimplemented("every manager that answers runs an older release"),
            (None, None) if managers.in_turn().is_empty() => Status::unavailable(format!(
                "{NO_ANSWER} ({}): they belong to a replaced cluster",
                managers.addresses()
            )),
            (None, None) if self.silence.is_empty() => {
                Status::unavailable("the request left no time for its write; nothing was changed")
            }
            (None, None) => {
                Status::unavailable(format!("{NO_ANSWER} ({}): {}", managers.addresses(), self.silence))
            }
        }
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
            channel,
            serving: AtomicBool::new(false),
            is_foreign: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            is_placed: AtomicBool::new(false),
            is_withdrawn: AtomicBool::new(false),
        })
    }

    fn clients(&self, stamp: Option<Stamp>) -> ManagerClients {
        ManagerClients(InterceptedService::new(self.channel.clone(), Stamping(stamp)))
    }

    fn is_foreign(&self) -> bool {
        self.is_foreign.load(Ordering::Relaxed)
    }

    fn is_serving(&self) -> bool {
        self.serving.load(Ordering::Relaxed)
    }

    fn set_serving(&self, serving: bool) {
        self.serving.store(serving, Ordering::Relaxed);
    }
}

impl ManagerClients {
    pub fn presence(&self) -> PresenceClient<Link> {
        PresenceClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn call_policy(&self) -> CallPolicyClient<Link> {
        CallPolicyClient::new(self.0.clone())
    }

    pub fn connectors(&self) -> ConnectorsClient<Link> {
        ConnectorsClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn pbxs(&self) -> PbxsClient<Link> {
        PbxsClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn record(&self) -> RecordClient<Link> {
        RecordClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn readers(&self) -> ReadersClient<Link> {
        ReadersClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }

    pub fn people(&self) -> PeopleClient<Link> {
        PeopleClient::new(self.0.clone()).max_decoding_message_size(MAX_IMPORT_MESSAGE)
    }

    pub fn logins(&self) -> LoginsClient<Link> {
        LoginsClient::new(self.0.clone())
    }

    pub fn admin(&self) -> AdminClient<Link> {
        AdminClient::new(self.0.clone()).max_decoding_message_size(MAX_ANSWER)
    }
}

/// Returns whether the manager did not take the call, or the connection failed. Only a status that was created locally
/// has a source.
fn is_retryable(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unimplemented) || status.source().is_some()
}

/// Returns whether a write with this error may be stored: it was sent, and no manager refused it.
fn may_be_stored(status: &Status) -> bool {
    match status.source() {
        Some(source) => {
            !std::iter::successors(Some(source), |&error| error.source()).any(<dyn Error>::is::<ConnectError>)
        }
        None => {
            matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal)
        }
    }
}

fn timed_out() -> Status {
    Status::deadline_exceeded("no answer in time")
}

#[cfg(test)]
mod tests;
