//! The gRPC server of the adapter.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, Fuse, FuturesUnordered};
use proto::SupportReporter;
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, BillingHealthRequest, CollectReportsRequest, CollectedReports,
    Health, InvalidateAccountsRequest, InvalidatedAccounts, ListAccountsRequest, NumberedAuthoriseRequest,
    NumberedAuthoriseResponse,
};
use rpc::v1::account_list_server::{AccountList, AccountListServer};
use rpc::v1::auth_server::{Auth, AuthServer};
use rpc::v1::auth_stream_server::{AuthStream, AuthStreamServer};
use rpc::v1::billing_health_server::{BillingHealth, BillingHealthServer};
use rpc::v1::support_server::{Support, SupportServer};
use runtime::{Phase, Supervisor};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tracing::warn;

use crate::authoriser::{Authoriser, NoAnswer, RequestWait};
use crate::backend::accounts_file::{AccountsFile, LoadError};
use crate::backend::billing::Billing;
use crate::backend::http_json::HttpJson;
use crate::backend::{AccountPieces, Backend, BadBackend};
use crate::config::{AccountSource, AdapterConfig, Rules};
use crate::metrics;

/// The metadata of a manager that rechecks the watchers of a named address, and so needs no `all` for a new account.
const RECHECKS_WATCHERS: &str = "vedette-rechecks-watchers";
/// The longest request, in bytes.
const MAX_QUESTION: usize = 16 * 1024;
/// Concurrent calls of one manager; more wait in its HTTP/2 queue.
const MAX_OPEN: u32 = 1024;
/// Open requests of one stream. A manager sends no more, because a further request would wait unread behind those of other domains.
const MAX_OPEN_IN_STREAM: usize = 16_384;
/// A stream with open requests is never silent for longer. A manager leaves an adapter after 400 ms of silence.
const SIGN_EVERY: Duration = Duration::from_millis(100);
/// Slow answers to questions of the background leave together, at multiples of this time.
const BATCH_EVERY: Duration = Duration::from_millis(25);
/// The interval of pings, which detect a manager that is gone.
const PING_EVERY: Duration = Duration::from_secs(10);
/// The time for open requests after a shutdown began.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// The role, with an open port, before it serves.
pub struct AuthAdapter {
    listener: TcpListener,
    address: SocketAddr,
    internal_tls: tls::InternalTls,
    authoriser: Arc<Authoriser>,
    backend: Arc<dyn Backend>,
    reporter: Option<SupportReporter>,
    /// Why the role is not ready.
    waiting: watch::Sender<Option<String>>,
    supervisor: Supervisor,
    /// The tasks that call billing or follow its accounts.
    billing: Phase,
}

/// Changes the rules of a running adapter.
#[derive(Clone)]
pub struct AdapterReloader(Arc<Authoriser>, Arc<dyn Backend>);

impl AdapterReloader {
    /// Takes the rules for an outage of billing: deadline, stale time, calls in flight, queue, breaker and fallback. The cache stays.
    pub fn apply(&self, newer: Rules) {
        self.0.set_rules(newer);
    }

    /// Takes [`AdapterConfig::domains`].
    pub fn set_domains(&self, served: Vec<String>) {
        self.1.set_domains(served);
    }
}

/// Why the role does not start.
#[derive(Debug, thiserror::Error)]
pub enum AdapterStartError {
    #[error(
        "cannot listen for authorisation requests (gRPC) on {address}: {error}; set `auth.listen` to a free port at an address of this machine"
    )]
    Bind { address: SocketAddr, error: std::io::Error },
    #[error(transparent)]
    Accounts(#[from] LoadError),
    #[error(transparent)]
    Backend(#[from] BadBackend),
}

impl AuthAdapter {
    pub async fn bind(config: AdapterConfig) -> Result<AuthAdapter, AdapterStartError> {
        let supervisor = Supervisor::default();
        let billing = supervisor.phase("billing");
        let backend = backend(config.source, &config.rules, config.domains, &billing)?;
        let not_bound = |error| AdapterStartError::Bind { address: config.listen, error };
        let listener = TcpListener::bind(config.listen).await.map_err(not_bound)?;
        let address = listener.local_addr().map_err(not_bound)?;
        Ok(AuthAdapter {
            listener,
            address,
            internal_tls: config.internal_tls,
            authoriser: Arc::new(Authoriser::new(backend.clone(), config.rules, billing.clone())),
            backend,
            reporter: None,
            waiting: watch::Sender::new(Some("billing was not reached yet".to_owned())),
            supervisor,
            billing,
        })
    }

    /// Reads and checks the settings and files as at a start, without opening a port.
    pub fn check(config: AdapterConfig) -> Result<(), AdapterStartError> {
        let unused = Supervisor::default().phase("check");
        backend(config.source, &config.rules, config.domains, &unused).map(drop)
    }

    /// Returns the listening address, with the actual port if the configured one was 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns a readiness check: ready once the accounts were read, or billing was reached.
    pub fn ready(&self) -> impl Fn() -> Result<(), String> + Send + Sync + use<> {
        let waiting = self.waiting.subscribe();
        move || waiting.borrow().clone().map_or(Ok(()), Err)
    }

    pub fn reloader(&self) -> AdapterReloader {
        AdapterReloader(self.authoriser.clone(), self.backend.clone())
    }

    /// Sets the source of this process's part of a support archive.
    pub fn set_reporter(&mut self, reporter: SupportReporter) {
        self.reporter = Some(reporter);
    }

    /// Serves until `shutdown`, and then for at most two seconds while requests are open.
    pub fn serve(self, shutdown: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.run(shutdown))
    }

    async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let AuthAdapter { supervisor, billing, authoriser, waiting, .. } = self;
        let serving = supervisor.phase("serving");

        let service =
            Service { authoriser: authoriser.clone(), reporter: self.reporter, shutdown: serving.stopping() };
        let incoming = self.internal_tls.accept(self.listener, tls::Protocol::Grpc);
        serving.spawn_vital("the gRPC server", serve_grpc(incoming, service));
        billing
            .spawn_vital("following the accounts", follow_accounts(authoriser.clone(), billing.stopping()));
        billing.spawn("reaching billing", async move { authoriser.reach(&waiting).await });

        supervisor.until(&shutdown).await;
        // The server stops first, because its open requests still need their calls to billing.
        serving.stop().await;
        billing.stop().await;
        supervisor.outcome()
    }
}

/// Serves until the shutdown of `service`, and then until the open requests are answered or [`DRAIN_TIME`] has passed.
async fn serve_grpc(incoming: tls::Incoming, service: Service) -> anyhow::Result<()> {
    let shutdown = service.shutdown.clone();
    let serving = Server::builder()
        .max_concurrent_streams(MAX_OPEN)
        .http2_keepalive_interval(Some(PING_EVERY))
        .http2_max_pending_accept_reset_streams(Some(tls::MAX_PENDING_RESETS))
        .add_service(BillingHealthServer::new(service.clone()))
        .add_service(SupportServer::new(service.clone()))
        .add_service(AccountListServer::new(service.clone()))
        .add_service(AuthStreamServer::new(service.clone()).max_decoding_message_size(MAX_QUESTION))
        .add_service(AuthServer::new(service).max_decoding_message_size(MAX_QUESTION))
        .serve_with_incoming_shutdown(incoming, shutdown.clone().cancelled_owned());
    let overdue = async {
        shutdown.cancelled().await;
        tokio::time::sleep(DRAIN_TIME).await;
    };
    tokio::select! {
        served = serving => served?,
        () = overdue => warn!("Connections of managers did not end in time and were closed"),
    }
    Ok(())
}

/// Applies the changes of accounts until `stopping`. Without this task the cache would go on admitting a blocked account.
async fn follow_accounts(authoriser: Arc<Authoriser>, stopping: CancellationToken) -> anyhow::Result<()> {
    // Run in the pool, because comparing two versions of a large accounts file would delay the answers.
    let following = runtime::in_pool(async move { authoriser.follow().await });
    stopping.run_until_cancelled(following).await;
    Ok(())
}

fn backend(
    source: AccountSource,
    rules: &Rules,
    served: Vec<String>,
    billing: &Phase,
) -> Result<Arc<dyn Backend>, AdapterStartError> {
    Ok(match source {
        AccountSource::Fixed { accounts, life } => Arc::new(AccountsFile::fixed(accounts, life)),
        AccountSource::File { path, life } => Arc::new(AccountsFile::open(path, life, served)?),
        AccountSource::Billing { url, files } => Arc::new(Billing::new(&url, files, rules.deadline)?),
        AccountSource::Http { config, files, life } => {
            Arc::new(HttpJson::new(*config, files, life, billing.clone())?)
        }
    })
}

#[derive(Clone)]
struct Service {
    authoriser: Arc<Authoriser>,
    reporter: Option<SupportReporter>,
    shutdown: CancellationToken,
}

impl AccountList for Service {
    type ListAccountsStream = AccountPieces;

    /// Passes the list of the back end on. A shutdown does not end the stream, because a short list would hide people.
    async fn list_accounts(
        &self,
        request: Request<ListAccountsRequest>,
    ) -> Result<Response<AccountPieces>, Status> {
        self.authoriser.list(request.into_inner()).await.map(Response::new)
    }
}

impl Support for Service {
    async fn collect_reports(
        &self,
        _: Request<CollectReportsRequest>,
    ) -> Result<Response<CollectedReports>, Status> {
        let reports = self.reporter.iter().map(|report| report()).collect();
        Ok(Response::new(CollectedReports { reports, ..CollectedReports::default() }))
    }
}

impl BillingHealth for Service {
    async fn get(&self, _: Request<BillingHealthRequest>) -> Result<Response<Health>, Status> {
        Ok(Response::new(self.authoriser.health().await))
    }
}

impl Auth for Service {
    type InvalidateAccountsStream = BoxStream<'static, Result<InvalidatedAccounts, Status>>;

    async fn authorise(
        &self,
        request: Request<AuthoriseRequest>,
    ) -> Result<Response<AuthoriseResponse>, Status> {
        match self.authoriser.authorise(request.into_inner()).await {
            Ok(response) => Ok(Response::new(response)),
            Err(unknown) => Err(Status::unavailable(unknown.to_string())),
        }
    }

    async fn invalidate_accounts(
        &self,
        request: Request<InvalidateAccountsRequest>,
    ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
        let open_stream = metrics::OpenStream::new();
        let changes = self.authoriser.changes().inspect(move |_| {
            let _counted = &open_stream;
        });
        let needs_all = !request.metadata().contains_key(RECHECKS_WATCHERS);
        let additions = WatchStream::from_changes(self.authoriser.additions())
            .filter(move |()| std::future::ready(needs_all));
        let additions =
            additions.map(|()| InvalidatedAccounts { all: true, ..InvalidatedAccounts::default() });
        let changes = stream::select(changes, additions);
        let first = stream::iter([self.authoriser.unsent_changes()]);
        let response = first.chain(changes).map(Ok).take_until(self.shutdown.clone().cancelled_owned());
        Ok(Response::new(Box::pin(response)))
    }
}

impl AuthStream for Service {
    type AuthoriseEachStream = BoxStream<'static, Result<NumberedAuthoriseResponse, Status>>;

    async fn authorise_each(
        &self,
        requests: Request<Streaming<NumberedAuthoriseRequest>>,
    ) -> Result<Response<Self::AuthoriseEachStream>, Status> {
        let requests = requests.into_inner().take_until(self.shutdown.clone().cancelled_owned());
        let mut signs = interval(SIGN_EVERY);
        signs.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let answering = Answering {
            authoriser: self.authoriser.clone(),
            requests: requests.boxed().fuse(),
            open: FuturesUnordered::new(),
            signs,
        };
        let responses = stream::unfold(answering, |mut answering| async move {
            Some((answering.next_response().await?, answering))
        });
        // The first sign of life shows the manager that this adapter queues its calls.
        let first = stream::iter([Ok(NumberedAuthoriseResponse::default())]);
        Ok(Response::new(Box::pin(first.chain(responses))))
    }
}

/// Answers the requests of one stream in any order. Otherwise a request that waits for billing would delay those that the cache answers.
struct Answering {
    authoriser: Arc<Authoriser>,
    requests: Fuse<BoxStream<'static, Result<NumberedAuthoriseRequest, Status>>>,
    open: FuturesUnordered<BoxFuture<'static, Result<NumberedAuthoriseResponse, Status>>>,
    signs: Interval,
}

impl Answering {
    /// Returns the next answer or sign of life; `None` when the requests have ended and all are answered.
    async fn next_response(&mut self) -> Option<Result<NumberedAuthoriseResponse, Status>> {
        loop {
            tokio::select! {
                biased;
                Some(response) = self.open.next() => return Some(response),
                _ = self.signs.tick(), if !self.open.is_empty() => return Some(Ok(NumberedAuthoriseResponse::default())),
                Some(received) = self.requests.next(), if self.open.len() < MAX_OPEN_IN_STREAM => {
                    if self.open.is_empty() {
                        self.signs.reset();
                    }
                    self.open.push(Box::pin(authorise_numbered(self.authoriser.clone(), received)));
                }
                else => return None,
            }
        }
    }
}

/// Answers one request of a stream. An error ends the stream, so a failure of billing is a response.
async fn authorise_numbered(
    authoriser: Arc<Authoriser>,
    received: Result<NumberedAuthoriseRequest, Status>,
) -> Result<NumberedAuthoriseResponse, Status> {
    let NumberedAuthoriseRequest { number, request, max_wait_ms, is_background } = received?;
    let wait = RequestWait { max: Duration::from_millis(max_wait_ms.into()), is_background };
    let request = request.ok_or_else(|| Status::invalid_argument("the field `request` is missing"))?;
    let account = request.account.clone();
    let began = Instant::now();
    let answer = authoriser.authorise_with(request, wait).await;
    await_batch(is_background, began.elapsed()).await;
    let stale_seconds = Some(authoriser.stale_seconds());
    let numbered =
        NumberedAuthoriseResponse { number, stale_seconds, ..NumberedAuthoriseResponse::default() };
    Ok(match answer {
        Ok(response) => NumberedAuthoriseResponse { response: Some(response), ..numbered },
        Err(failure) => {
            let is_unclear = authoriser.is_unclear(&account);
            let is_queue_full = failure == NoAnswer::QueueFull;
            NumberedAuthoriseResponse { failure: failure.to_string(), is_unclear, is_queue_full, ..numbered }
        }
    })
}

/// Delays a slow answer of the background until the next batch. A busy billing system answers a walk over all accounts one by one, and each
/// answer would wake every manager. A quick answer is not delayed, because the walk has few open questions, and would take many times as long.
async fn await_batch(is_background: bool, waited: Duration) {
    if is_background && waited >= BATCH_EVERY {
        runtime::tick(BATCH_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_answer_of_the_background_waits_for_a_batch() {
        let waits = |is_background, waited| await_batch(is_background, waited).now_or_never().is_none();

        assert!(waits(true, BATCH_EVERY));
        assert!(!waits(true, BATCH_EVERY / 2));
        assert!(!waits(false, 100 * BATCH_EVERY));
    }
}
