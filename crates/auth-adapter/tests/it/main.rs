//! Tests the adapter as a manager uses it: over gRPC connections, with failing back ends.

mod account_list;
mod accounts_file;
mod billing;
mod fake_billing;
mod http_json;
mod over_tls;
mod service;

use std::time::Duration;

use auth_adapter::{AccountSource, Accounts, AdapterConfig, AuthAdapter, BreakerRules, Rules};
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, Digest, InvalidateAccountsRequest, InvalidatedAccounts, Proof,
};
use rpc::v1::auth_client::AuthClient;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

/// A manager with an adapter of its own.
struct Manager {
    client: AuthClient<Channel>,
    shutdown: CancellationToken,
}

impl Manager {
    async fn before(source: AccountSource) -> Manager {
        Manager::with(source, rules()).await
    }

    async fn with(source: AccountSource, rules: Rules) -> Manager {
        let adapter = AuthAdapter::bind(config(source, rules)).await.unwrap();
        let url = format!("http://{}", adapter.address());
        let shutdown = CancellationToken::new();
        tokio::spawn(adapter.serve(shutdown.clone()));
        Manager { client: connect(url).await, shutdown }
    }

    async fn ask(&self, request: AuthoriseRequest) -> Result<AuthoriseResponse, Status> {
        Ok(self.client.clone().authorise(request).await?.into_inner())
    }

    /// Opens the stream of changes and reads its first message.
    async fn follow(&self) -> Streaming<InvalidatedAccounts> {
        let mut stream =
            self.client.clone().invalidate_accounts(InvalidateAccountsRequest {}).await.unwrap().into_inner();
        assert_eq!(stream.message().await.unwrap(), Some(InvalidatedAccounts::default()));
        stream
    }
}

/// Returns the next message of a stream; `None` when it has ended.
async fn next_change(changes: &mut Streaming<InvalidatedAccounts>) -> Option<InvalidatedAccounts> {
    tokio::time::timeout(Duration::from_secs(30), changes.message())
        .await
        .expect("there is no change")
        .unwrap()
}

impl Drop for Manager {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

fn config(source: AccountSource, rules: Rules) -> AdapterConfig {
    AdapterConfig {
        listen: "127.0.0.1:0".parse().unwrap(),
        internal_tls: tls::InternalTls::plain(),
        source,
        rules,
        domains: Vec::new(),
    }
}

/// Long timeouts for a busy machine, and a breaker that closes again at once.
fn rules() -> Rules {
    let breaker = BreakerRules { failures: 5, open: Duration::ZERO };
    Rules { deadline: Duration::from_secs(20), breaker, ..Rules::default() }
}

fn fixed(accounts: &[(&str, &str)]) -> AccountSource {
    let accounts = Accounts::from_pairs(accounts.iter().copied()).unwrap();
    AccountSource::Fixed { accounts, life: Duration::from_secs(60) }
}

async fn connect(url: String) -> AuthClient<Channel> {
    AuthClient::new(Endpoint::new(url).unwrap().connect().await.unwrap())
}

/// The request for a SUBSCRIBE with credentials.
fn subscribe(account: &str) -> AuthoriseRequest {
    AuthoriseRequest {
        account: format!("sip:{account}@vedette.test"),
        method: "SUBSCRIBE".into(),
        event: "presence".into(),
        presentity: "sip:bob@vedette.test".into(),
        realm: "vedette.test".into(),
        source: "127.0.0.1:5062".into(),
        digest: Some(Digest { username: account.into(), nonce: "n".into(), ..Digest::default() }),
        ..AuthoriseRequest::default()
    }
}

/// The request by which a manager finds the owner of an address.
fn whose(user: &str) -> AuthoriseRequest {
    let request = AuthoriseRequest { proof: Proof::Dialog.into(), digest: None, ..subscribe(user) };
    AuthoriseRequest { presentity: request.account.clone(), watcher: request.account.clone(), ..request }
}
