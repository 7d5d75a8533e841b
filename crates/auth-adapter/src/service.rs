//! The gRPC server of the adapter.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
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
use tokio_stream::wrappers::BroadcastStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tracing::warn;

use crate::authoriser::Authoriser;
use crate::backend::accounts_file::{AccountsFile, LoadError};
use crate::backend::billing::Billing;
use crate::backend::http_json::HttpJson;
use crate::backend::{AccountPieces, Backend, BadBackend};
use crate::config::{AccountSource, AdapterConfig, Rules};
use crate::metrics;

/// The longest request, in bytes.
const MAX_QUESTION: usize = 16 * 1024;
/// Concurrent calls of one manager, and concurrent requests of one stream; more wait in its HTTP/2 queue.
const MAX_OPEN: u32 = 1024;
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
pub struct AdapterReloader(Arc<Authoriser>);

impl AdapterReloader {
    /// Takes the rules for an outage of billing: deadline, stale time, calls in flight, breaker and fallback. The cache stays.
    pub fn apply(&self, newer: Rules) {
        self.0.set_rules(newer);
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
        AdapterReloader(self.authoriser.clone())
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

        let service = Service { authoriser: authoriser.clone(), shutdown: serving.stopping() };
        let incoming = self.internal_tls.accept(self.listener, tls::Protocol::Grpc);
        let server = serve_grpc(incoming, service, Lister(self.backend), OwnReport(self.reporter));
        serving.spawn_vital("the gRPC server", server);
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
async fn serve_grpc(
    incoming: tls::Incoming,
    service: Service,
    lister: Lister,
    report: OwnReport,
) -> anyhow::Result<()> {
    let shutdown = service.shutdown.clone();
    let serving = Server::builder()
        .max_concurrent_streams(MAX_OPEN)
        .http2_keepalive_interval(Some(PING_EVERY))
        .http2_max_pending_accept_reset_streams(Some(tls::MAX_PENDING_RESETS))
        .add_service(BillingHealthServer::new(service.clone()))
        .add_service(SupportServer::new(report))
        .add_service(AccountListServer::new(lister))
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
    shutdown: CancellationToken,
}

/// Passes the list of the back end on. A shutdown does not end the stream, because a short list would hide people.
struct Lister(Arc<dyn Backend>);

impl AccountList for Lister {
    type ListAccountsStream = AccountPieces;

    async fn list_accounts(
        &self,
        _: Request<ListAccountsRequest>,
    ) -> Result<Response<AccountPieces>, Status> {
        self.0.list().await.map(Response::new)
    }
}

struct OwnReport(Option<SupportReporter>);

impl Support for OwnReport {
    async fn collect_reports(
        &self,
        _: Request<CollectReportsRequest>,
    ) -> Result<Response<CollectedReports>, Status> {
        let reports = self.0.iter().map(|report| report()).collect();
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
        _: Request<InvalidateAccountsRequest>,
    ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
        let changes = BroadcastStream::new(self.authoriser.changes());
        let open_stream = metrics::OpenStream::new();
        let changes = changes.map(move |change| {
            let _counted = &open_stream;
            // A manager that lags has missed changes, and would keep answers that are outdated. So it drops all answers.
            change.unwrap_or_else(|_lagged| {
                metrics::lagged();
                InvalidatedAccounts { all: true, ..InvalidatedAccounts::default() }
            })
        });
        let first = stream::iter([InvalidatedAccounts::default()]);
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
        let authoriser = self.authoriser.clone();
        let requests = requests.into_inner().take_until(self.shutdown.clone().cancelled_owned());
        let responses = requests.map(move |received| authorise_numbered(authoriser.clone(), received));
        // Answer in any order. Otherwise a request that waits for billing would delay those that the cache answers.
        Ok(Response::new(Box::pin(responses.buffer_unordered(MAX_OPEN as usize))))
    }
}

/// Answers one request of a stream. An error ends the stream, so a failure of billing is a response.
async fn authorise_numbered(
    authoriser: Arc<Authoriser>,
    received: Result<NumberedAuthoriseRequest, Status>,
) -> Result<NumberedAuthoriseResponse, Status> {
    let NumberedAuthoriseRequest { number, request } = received?;
    let request = request.ok_or_else(|| Status::invalid_argument("the field `request` is missing"))?;
    Ok(match authoriser.authorise(request).await {
        Ok(response) => {
            NumberedAuthoriseResponse { number, response: Some(response), failure: String::new() }
        }
        Err(failure) => NumberedAuthoriseResponse { number, response: None, failure: failure.to_string() },
    })
}
