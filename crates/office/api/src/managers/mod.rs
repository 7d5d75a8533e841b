//! The gRPC client for managers, with failover.
//!
//! Any manager can answer for any presentity, so requests are distributed in turn, to serving managers first. The
//! [`OperationKind`] decides when a call is repeated at the next manager. A write fails with UNAVAILABLE only if it was certainly not stored.
//!
//! A generic method only encodes its request and decodes its reply, so the failover is compiled once for all operations.

mod address_selection;
pub mod announcement;
pub mod clock;
pub mod domains;
mod outages;
mod probing;
pub mod readers;
mod support;
pub mod writes;

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::{Mutex, RwLock};
use placement::{host_port, timeouts};
use proto::OperationKind::{self, Control, Read, SlowRead, Write, WriteOnce, WriteSeries};
use proto::v1::{CatalogueVersion, ExportPiece, ExportRequest};
use proto::{Unstamped, op};
use rpc::{EncodedReply, EncodedRequest, OperationCodec, ReceivedStream};
use tls::InternalTls;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, ConnectError, IntoRequest, Status};
use tracing::debug;

use crate::clients::caller::Caller;
use crate::config::ApiStartError;
use crate::managers::outages::Outages;
use crate::managers::writes::{LogClock, WriteStamp};
use crate::metrics;

/// The timeout after which a read is repeated at the next manager.
pub(crate) const READ_TIMEOUT: Duration = timeouts::API_READ;
/// The timeout of a call about the cluster; shorter than the timeout of a request.
const OPERATE_TIMEOUT: Duration = timeouts::CLUSTER_CALL;
/// A manager that takes longer for its status gets no requests.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(900);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Detects a manager that is suspended or disconnected on an idle event stream.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// The managers of one cluster. Run [`Self::probe`] while the others are called: it finds the serving managers and the members.
pub struct ManagerClient {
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
    /// The cluster comes from a promotion that is not finished, and that an operator may withdraw.
    is_provisional: AtomicBool,
    /// The cluster's log time, from the latest status of a manager with leaders.
    clock: Mutex<Option<LogClock>>,
    outages: Mutex<Outages>,
    /// Set while the last reload of this process was refused.
    has_refused_settings: AtomicBool,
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

/// One attempt of a call at one manager.
trait Attempt<T>: Future<Output = Result<T, Status>> {}

impl<T, F: Future<Output = Result<T, Status>>> Attempt<T> for F {}

/// Why the managers that were called did not perform a call.
#[derive(Default)]
struct Failures {
    /// The last refusal that a manager sent.
    refusal: Option<Status>,
    unsupported: Option<Status>,
    /// Why the last manager did not answer.
    no_answer: String,
}

impl ManagerClient {
    pub fn new(addresses: &[String], internal_tls: &InternalTls) -> Result<ManagerClient, ApiStartError> {
        // A separate set: in a process with a manager, the addresses in the status answers would replace the
        // manager's own newer ones.
        let internal_tls = internal_tls.with_own_addresses();
        let manager = |address: &String| Manager::new(address, &internal_tls).map(Arc::new);
        let configured: Vec<_> = addresses.iter().map(manager).collect::<Result<_, _>>()?;
        if configured.is_empty() {
            return Err(ApiStartError::NoManagers);
        }
        Ok(ManagerClient {
            known: Mutex::new(configured.clone()),
            used: RwLock::new(configured.clone().into()),
            configured,
            internal_tls,
            turn: AtomicUsize::new(0),
            probes: AtomicU64::new(0),
            has_refused_settings: AtomicBool::new(false),
            cluster: AtomicU64::new(0),
            is_provisional: AtomicBool::new(false),
            clock: Mutex::default(),
            outages: Mutex::default(),
        })
    }

    fn used(&self) -> Arc<[Arc<Manager>]> {
        self.used.read().clone()
    }

    /// Performs an operation for a caller whose rights were checked. This is the only way to send a write.
    pub async fn perform<O: OperationCodec>(
        &self,
        caller: &Caller,
        request: impl IntoRequest<O::Request>,
    ) -> Result<O::Reply, Status> {
        O::decode(Box::pin(self.perform_encoded(caller, EncodedRequest::new::<O>(request))).await?)
    }

    /// Asks one manager after another until one answers. Checks no rights.
    pub async fn read<O: OperationCodec + Unstamped>(
        &self,
        request: impl IntoRequest<O::Request>,
    ) -> Result<O::Reply, Status> {
        O::decode(Box::pin(self.read_encoded(self.in_turn(), EncodedRequest::new::<O>(request))).await?)
    }

    /// Does the same, and first asks the managers whose addresses are preferred.
    pub async fn read_preferring<O: OperationCodec + Unstamped>(
        &self,
        is_preferred: impl Fn(&str) -> bool,
        request: impl IntoRequest<O::Request>,
    ) -> Result<O::Reply, Status> {
        let mut order = self.in_turn();
        order.sort_by_key(|manager| !is_preferred(&manager.address));
        O::decode(Box::pin(self.read_encoded(order, EncodedRequest::new::<O>(request))).await?)
    }

    /// Calls only one manager, at an address from [`Self::status`]. That may be a member which no probe has reached yet.
    pub async fn at<O: OperationCodec + Unstamped>(
        &self,
        address: &str,
        request: O::Request,
    ) -> Result<O::Reply, Status> {
        let manager = Manager::new(address, &self.internal_tls)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        O::decode(
            Box::pin(self.read_encoded(vec![Arc::new(manager)], EncodedRequest::new::<O>(request))).await?,
        )
    }

    /// Calls every serving manager and returns the answers that arrive in time.
    pub async fn each<O: OperationCodec + Unstamped>(
        &self,
        request: impl IntoRequest<O::Request>,
    ) -> Vec<O::Reply> {
        let replies = Box::pin(self.each_encoded(EncodedRequest::new::<O>(request))).await;
        replies.into_iter().flat_map(O::decode).collect()
    }

    /// Waits until every serving manager has a version of the catalogue, so that the next request sees a change at any manager.
    pub async fn reach(&self, version: u64) {
        self.each::<op::Reach>(CatalogueVersion { version }).await;
    }

    /// Begins an export at a manager with a complete history, or at any if there is none. Also returns whether it is complete.
    pub async fn export(
        &self,
        request: &ExportRequest,
    ) -> Result<(ReceivedStream<ExportPiece>, bool), Status> {
        let request = EncodedRequest::new::<op::Export>(request.clone());
        let mut incomplete = None;
        let mut failures = Failures::default();
        for manager in self.in_turn() {
            let begun = timeout(READ_TIMEOUT, async {
                let mut pieces = op::Export::decode(request.send(manager.channel.clone()).await?)?;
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

    pub fn any_serving(&self) -> bool {
        self.used().iter().any(|manager| manager.is_serving())
    }

    /// Returns all addresses, for error messages.
    pub fn addresses(&self) -> String {
        let used = self.used();
        let addresses: Vec<_> = used.iter().map(|manager| manager.address.as_str()).collect();
        addresses.join(", ")
    }

    async fn perform_encoded(
        &self,
        caller: &Caller,
        mut request: EncodedRequest,
    ) -> Result<EncodedReply, Status> {
        let operation = request.operation;
        if !operation.kind.is_write() {
            return self.read_encoded(self.in_turn(), request).await;
        }
        let clock = self.log_clock().await?;
        let stamp = match operation.kind {
            WriteSeries => WriteStamp::of_series(request.message.len(), clock, caller),
            _ => WriteStamp::new(clock, caller),
        };
        stamp.metadata.add_to(&mut request.metadata);
        self.write(operation.kind, &stamp, |channel| request.send(channel)).await
    }

    async fn read_encoded(
        &self,
        order: Vec<Arc<Manager>>,
        request: EncodedRequest,
    ) -> Result<EncodedReply, Status> {
        self.ask(order, request.operation.kind, |channel| request.send(channel)).await
    }

    async fn each_encoded(&self, request: EncodedRequest) -> Vec<EncodedReply> {
        self.find_members().await;
        let used = self.used();
        let serving = used.iter().filter(|manager| manager.is_serving());
        let answers = serving.map(|manager| timeout(PROBE_TIMEOUT, request.send(manager.channel.clone())));
        join_all(answers).await.into_iter().flatten().flatten().collect()
    }

    async fn ask<T, F: Attempt<T>>(
        &self,
        order: Vec<Arc<Manager>>,
        kind: OperationKind,
        attempt: impl Fn(Channel) -> F,
    ) -> Result<T, Status> {
        let is_slow = matches!(kind, SlowRead | Control);
        let limit = if is_slow { OPERATE_TIMEOUT } else { READ_TIMEOUT };
        let mut failures = Failures::default();
        for manager in order {
            let status = match timeout(limit, attempt(manager.channel.clone())).await {
                Ok(Err(status)) if is_retryable(&status) => status,
                Ok(answer) => return answer,
                Err(_) if is_slow => return Err(timed_out()),
                Err(_) => timed_out(),
            };
            failures.record(&manager, status, kind == Read);
        }
        Err(failures.into_status(self))
    }

    /// Writes through one manager after another. After an attempt with an unknown result the only error is DEADLINE_EXCEEDED, and it is
    /// returned when the write is settled.
    async fn write<T, F: Attempt<T>>(
        &self,
        kind: OperationKind,
        stamp: &WriteStamp,
        attempt: impl Fn(Channel) -> F,
    ) -> Result<T, Status> {
        let mut failures = Failures::default();
        let mut is_unknown = false;
        let order =
            stamp.affinity.map_or_else(|| self.in_turn(), |affinity| self.beginning_at(affinity as usize));
        for manager in order.iter().take_while(|_| Instant::now() < stamp.deadline) {
            let answer = attempt(manager.channel.clone());
            let answer = match kind {
                // The plan may take longer than the deadline. The caller limits that time.
                WriteSeries => answer.await,
                _ => timeout_at(stamp.settled(), answer).await.unwrap_or_else(|_| Err(timed_out())),
            };
            let Err(status) = answer else { return answer };
            is_unknown |= may_be_stored(&status);
            if kind == WriteOnce && status.code() == Code::Aborted {
                // Another manager is responsible.
                failures.refusal.get_or_insert_with(|| rpc::status(Code::Unavailable, reasons::no_leader()));
            } else if self.may_repeat(kind, &status) {
                failures.record(manager, status, kind == Write);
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

    /// Returns whether a write with this error may be sent to the next manager.
    fn may_repeat(&self, kind: OperationKind, status: &Status) -> bool {
        if kind == Write {
            return is_retryable(status) || may_be_stored(status);
        }
        // Only the responsible manager sends a remedy.
        is_retryable(status) && !may_be_stored(status) && status.details().is_empty()
    }

    fn in_turn(&self) -> Vec<Arc<Manager>> {
        self.beginning_at(self.turn.fetch_add(1, Ordering::Relaxed))
    }

    fn beginning_at(&self, turn: usize) -> Vec<Arc<Manager>> {
        let used = self.used();
        let first = turn % used.len().max(1);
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
        let reason = rpc::reason(&status);
        debug!(manager = manager.address, reason, "Asking the next manager");
        ::metrics::counter!(metrics::FAILOVERS).increment(1);
        if is_outage && (status.source().is_some() || !manager.is_placed.load(Ordering::Relaxed)) {
            manager.set_serving(false);
            manager.has_failed.store(true, Ordering::Relaxed);
        }
        match status.source().is_none() && status.code() != Code::DeadlineExceeded {
            true => self.refusal = Some(status),
            false => self.no_answer = reason,
        }
    }

    /// The reason that a manager sent explains more than a failed connection to another manager.
    fn into_status(self, managers: &ManagerClient) -> Status {
        match (self.unsupported, self.refusal) {
            (Some(status), _) if !status.message().is_empty() => status,
            (_, Some(status)) => status,
            (Some(_), None) => Status::unimplemented("every manager that answers runs an older release"),
            (None, None) if managers.in_turn().is_empty() => {
                let cause = "they belong to a replaced cluster. If the newer cluster was given up, restart this API server";
                no_manager(managers.addresses(), cause)
            }
            (None, None) if self.no_answer.is_empty() => {
                Status::unavailable("the request left no time for its write; nothing was changed")
            }
            (None, None) => no_manager(managers.addresses(), &self.no_answer),
        }
    }
}

/// Returns the status of a request that no manager has answered.
fn no_manager(mut addresses: String, cause: &str) -> Status {
    // A status with much longer clauses would lose their codes, and the pages would then show these addresses to any visitor.
    const MAX_ADDRESSES_BYTES: usize = 700;
    if addresses.len() > MAX_ADDRESSES_BYTES {
        addresses.truncate(addresses.floor_char_boundary(MAX_ADDRESSES_BYTES));
        addresses.push('…');
    }
    rpc::status(Code::Unavailable, reasons::no_manager(&addresses).because(cause))
}

impl Manager {
    fn new(address: &str, internal_tls: &InternalTls) -> Result<Manager, ApiStartError> {
        let bad = || ApiStartError::BadManager(address.to_owned());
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

pub(crate) use probing::{BRIEF_STATUS, WHOLE_STATUS};
