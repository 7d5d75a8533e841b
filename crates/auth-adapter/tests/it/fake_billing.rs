//! A billing server that tests can stop, delay and make return wrong answers.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use auth_adapter::AccountSource;
use futures_util::{Stream, StreamExt, stream};
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, Decision, InvalidateAccountsRequest, InvalidatedAccounts,
};
use rpc::v1::auth_server::{Auth, AuthServer};
use tls::ExternalTlsFiles;
use tokio::runtime::Runtime;
use tokio::sync::{broadcast, watch};
use tokio_stream::wrappers::BroadcastStream;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

/// The state that survives a restart.
pub struct FakeBilling {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    /// The running server.
    runtime: Option<Runtime>,
}

struct Shared {
    calls: AtomicUsize,
    answer: Mutex<Result<AuthoriseResponse, Status>>,
    /// The changes for followers; `None`: the stream is not supported.
    changes: Option<broadcast::Sender<InvalidatedAccounts>>,
    followers: watch::Sender<usize>,
}

impl FakeBilling {
    pub fn start() -> FakeBilling {
        FakeBilling::new(Some(broadcast::channel(16).0))
    }

    pub fn without_changes() -> FakeBilling {
        FakeBilling::new(None)
    }

    fn new(changes: Option<broadcast::Sender<InvalidatedAccounts>>) -> FakeBilling {
        let shared = Arc::new(Shared {
            calls: AtomicUsize::new(0),
            answer: Mutex::new(Ok(verify(1))),
            changes,
            followers: watch::Sender::new(0),
        });
        let mut billing = FakeBilling { address: "127.0.0.1:0".parse().unwrap(), shared, runtime: None };
        billing.restart();
        billing
    }

    pub fn source(&self) -> AccountSource {
        AccountSource::Billing { url: format!("http://{}", self.address), files: ExternalTlsFiles::default() }
    }

    /// Serves at the same address as before.
    pub fn restart(&mut self) {
        self.kill();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = std::net::TcpListener::bind(self.address).unwrap();
        self.address = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let service = AuthServer::new(Service(self.shared.clone()));
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            Server::builder().add_service(service).serve_with_incoming(TcpIncoming::from(listener)).await
        });
        self.runtime = Some(runtime);
    }

    /// Stops the server without closing its streams properly. Returns when its sockets are closed.
    pub fn kill(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            std::thread::spawn(move || drop(runtime)).join().unwrap();
        }
    }

    pub fn answers(&self, answer: Result<AuthoriseResponse, Status>) {
        *self.shared.answer.lock().unwrap() = answer;
    }

    pub fn calls(&self) -> usize {
        self.shared.calls.load(Ordering::SeqCst)
    }

    pub fn tells(&self, account: &str) {
        let accounts = vec![format!("sip:{account}@vedette.test")];
        let message = InvalidatedAccounts { accounts, ..InvalidatedAccounts::default() };
        self.shared.changes.as_ref().unwrap().send(message).unwrap();
    }

    /// Returns when this many streams have been opened since the first start.
    pub async fn followed(&self, times: usize) {
        self.shared.followers.subscribe().wait_for(|opened| *opened >= times).await.unwrap();
    }
}

impl Drop for FakeBilling {
    fn drop(&mut self) {
        self.kill();
    }
}

pub fn verify(max_expires: u32) -> AuthoriseResponse {
    AuthoriseResponse {
        decision: Decision::Verify.into(),
        ha1_md5: "ab".repeat(16),
        cache_seconds: 60,
        max_expires,
        ..AuthoriseResponse::default()
    }
}

struct Service(Arc<Shared>);

impl Auth for Service {
    type InvalidateAccountsStream = Pin<Box<dyn Stream<Item = Result<InvalidatedAccounts, Status>> + Send>>;

    async fn authorise(&self, _: Request<AuthoriseRequest>) -> Result<Response<AuthoriseResponse>, Status> {
        self.0.calls.fetch_add(1, Ordering::SeqCst);
        self.0.answer.lock().unwrap().clone().map(Response::new)
    }

    async fn invalidate_accounts(
        &self,
        _: Request<InvalidateAccountsRequest>,
    ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
        let Some(changes) = &self.0.changes else {
            return Err(Status::unimplemented("changes are not changes"));
        };
        let first = stream::iter([Ok(InvalidatedAccounts::default())]);
        let changes = BroadcastStream::new(changes.subscribe());
        let changes = first.chain(changes.map(|change| change.map_err(|_| Status::data_loss("too many"))));
        self.0.followers.send_modify(|opened| *opened += 1);
        Ok(Response::new(Box::pin(changes)))
    }
}
