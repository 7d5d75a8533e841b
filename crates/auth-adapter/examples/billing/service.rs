//! The two calls of `vedette.v1.Auth`, and that of the optional `vedette.v1.AccountList`.
//! `proto/vedette/v1/auth.proto` documents the fields.
//!
//! `Authorise` has one answer. `InvalidateAccounts` is a stream that stays open: every client that authorises also
//! keeps one, and receives the accounts whose cached answers are invalid.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, InvalidateAccountsRequest, InvalidatedAccounts, ListAccountsRequest,
    ListedAccounts,
};
use rpc::v1::account_list_server::{AccountList, AccountListServer};
use rpc::v1::auth_server::{Auth, AuthServer};
use tokio::net::TcpListener;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

use super::customers::{Customer, Customers};
use super::faults::{Faults, Lie};
use super::rules::{self, Secrets};

/// The state that the calls and the admin share.
pub struct Billing {
    /// Whether each call of `Authorise` is printed.
    pub prints_calls: bool,
    customers: RwLock<Customers>,
    secrets: Secrets,
    cache_seconds: u32,
    faults: Mutex<Faults>,
    /// The earliest time at which the next call is handled, if the rate is limited.
    next_turn: Mutex<Instant>,
    /// The reports of changed accounts, for every client that follows.
    changes: broadcast::Sender<InvalidatedAccounts>,
    questions: AtomicU64,
    streams: AtomicU64,
}

/// Changes that a client may lag behind. A client that lags more is sent `all`.
const BACKLOG: usize = 256;
/// The accounts in one message of the list.
const PIECE: usize = 1000;
/// The calls that a client may cancel before the server has read them. After a short stall of the server, tonic's default of 20 would close
/// the connection, and with it the stream of changes.
const MAX_PENDING_RESETS: usize = 4096;

impl Billing {
    pub fn new(customers: Customers, secrets: Secrets, cache_seconds: u32) -> Billing {
        Billing {
            prints_calls: false,
            customers: RwLock::new(customers),
            secrets,
            cache_seconds,
            faults: Mutex::default(),
            next_turn: Mutex::new(Instant::now()),
            changes: broadcast::Sender::new(BACKLOG),
            questions: AtomicU64::new(0),
            streams: AtomicU64::new(0),
        }
    }

    /// Reports a changed account, by all its names, to every client that follows. Call it after the change, because
    /// the clients ask again at once.
    pub fn changed(&self, account: &str) {
        self.report(account, Vec::new());
    }

    /// Reports an account whose former password must stop working. Its subscriptions end.
    pub fn changed_password(&self, account: &str) {
        if self.faults().lie == Some(Lie::FirstContract) {
            return self.changed(account);
        }
        let main_address = self.customers().main_address(account).to_owned();
        self.report(account, vec![main_address]);
    }

    fn report(&self, account: &str, new_passwords: Vec<String>) {
        let accounts =
            self.customers().find(account).map_or_else(|| vec![account.to_owned()], Customer::names);
        // Fails if no client follows, which is no error.
        let _ = self.changes.send(InvalidatedAccounts { accounts, new_passwords, ..Default::default() });
    }

    /// Returns when to answer a call that arrives now. A call whose client gives up still uses its turn, as a query of a database does.
    fn time_of_answer(&self, faults: Faults) -> Instant {
        let mut next_turn = self.next_turn.lock().expect("no thread panics while it holds the turn");
        let turn = Instant::now().max(*next_turn);
        *next_turn = turn + Duration::from_secs(1).checked_div(faults.rate).unwrap_or_default();
        turn + Duration::from_millis(faults.delay_ms)
    }

    /// Returns the messages of a list of accounts.
    fn list(&self, request: ListAccountsRequest) -> Result<Vec<ListedAccounts>, Status> {
        let faults = self.faults();
        if faults.fail {
            return Err(Status::unavailable("told to fail"));
        }
        let ListAccountsRequest { accounts: requested, domains } = request;
        let is_partial = !requested.is_empty() && faults.lie != Some(Lie::FirstContract);
        let has_whole_domains = is_partial && !domains.is_empty();
        let mut accounts = if is_partial {
            self.customers().listed_among(&requested, &domains)
        } else {
            self.customers().listed()
        };
        if let Some(lie) = faults.lie {
            lie.twist_list(&requested, &mut accounts)?;
        }
        let mut pieces: Vec<_> = accounts
            .chunks(PIECE)
            .map(|piece| ListedAccounts { accounts: piece.to_vec(), is_partial, has_whole_domains })
            .collect();
        // A stream without a message would be a whole list without accounts.
        if pieces.is_empty() {
            pieces.push(ListedAccounts { accounts: Vec::new(), is_partial, has_whole_domains });
        }
        if let Some(lie) = faults.lie {
            lie.twist_pieces(&mut pieces);
        }
        Ok(pieces)
    }

    pub fn customers(&self) -> RwLockReadGuard<'_, Customers> {
        self.customers.read().expect("no thread panics while it holds the customers")
    }

    pub fn customers_mut(&self) -> RwLockWriteGuard<'_, Customers> {
        self.customers.write().expect("no thread panics while it holds the customers")
    }

    pub fn faults(&self) -> Faults {
        *self.faults.lock().expect("no thread panics while it holds the faults")
    }

    pub fn set_faults(&self, faults: Faults) {
        *self.faults.lock().expect("no thread panics while it holds the faults") = faults;
    }

    /// The number of requests, and of streams that were opened.
    pub fn calls(&self) -> (u64, u64) {
        (self.questions.load(Ordering::Relaxed), self.streams.load(Ordering::Relaxed))
    }
}

/// Serves until the process ends.
pub async fn serve(listener: TcpListener, billing: Arc<Billing>) -> Result<(), tonic::transport::Error> {
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    Server::builder()
        .http2_max_pending_accept_reset_streams(Some(MAX_PENDING_RESETS))
        .add_service(AuthServer::new(Service(billing.clone())))
        .add_service(AccountListServer::new(Service(billing)))
        .serve_with_incoming(incoming)
        .await
}

struct Service(Arc<Billing>);

impl AccountList for Service {
    type ListAccountsStream = tokio_stream::Iter<std::vec::IntoIter<Result<ListedAccounts, Status>>>;

    /// A server that reads a database piece by piece must end the stream with an error if a query fails.
    async fn list_accounts(
        &self,
        request: Request<ListAccountsRequest>,
    ) -> Result<Response<Self::ListAccountsStream>, Status> {
        let billing = self.0.clone();
        // A large list takes longer than a call may wait, so it is made beside the threads that answer calls.
        let listing = tokio::task::spawn_blocking(move || billing.list(request.into_inner()));
        let pieces = listing.await.map_err(|error| Status::internal(error.to_string()))??;
        Ok(Response::new(tokio_stream::iter(pieces.into_iter().map(Ok).collect::<Vec<_>>())))
    }
}

impl Auth for Service {
    async fn authorise(
        &self,
        request: Request<AuthoriseRequest>,
    ) -> Result<Response<AuthoriseResponse>, Status> {
        let billing = &self.0;
        let asked_before = billing.questions.fetch_add(1, Ordering::Relaxed);
        let faults = billing.faults();
        let mut question = request.into_inner();

        tokio::time::sleep_until(billing.time_of_answer(faults)).await;
        if faults.fail {
            return Err(Status::unavailable("told to fail"));
        }
        if let Some(lie) = faults.lie {
            lie.twist_question(&mut question);
        }
        let mut answer = rules::answer(&billing.customers(), billing.secrets, &question);
        // Denials are cached too, because a phone with a wrong password sends many requests.
        answer.cache_seconds = billing.cache_seconds;
        if let Some(lie) = faults.lie {
            lie.twist_answer(&question, &mut answer, asked_before)?;
        }
        if billing.prints_calls {
            let AuthoriseRequest { account, method, presentity, .. } = &question;
            let decision = answer.decision().as_str_name().trim_start_matches("DECISION_");
            println!("Authorise({method} by {account:?} for {presentity:?}) -> {decision}");
        }
        Ok(Response::new(answer))
    }

    type InvalidateAccountsStream = ReceiverStream<Result<InvalidatedAccounts, Status>>;

    async fn invalidate_accounts(
        &self,
        _: Request<InvalidateAccountsRequest>,
    ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
        let billing = &self.0;
        billing.streams.fetch_add(1, Ordering::Relaxed);
        let mut changes = billing.changes.subscribe();
        let (told, stream) = tokio::sync::mpsc::channel(1);
        let is_mute = billing.faults().lie == Some(Lie::MuteStream);
        tokio::spawn(async move {
            // The first message is empty and sent at once. It means that changes are reported from now on.
            let mut news = InvalidatedAccounts::default();
            let mut silent = is_mute;
            while silent || told.send(Ok(news)).await.is_ok() {
                silent = false;
                news = tokio::select! {
                    change = changes.recv() => match change {
                        Ok(report) => report,
                        Err(RecvError::Lagged(_)) => InvalidatedAccounts { all: true, ..Default::default() },
                        Err(RecvError::Closed) => return,
                    },
                    () = told.closed() => return,
                };
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_beyond_the_rate_wait_for_their_turn() {
        let billing = Billing::new(Customers::default(), Secrets::Given, 60);
        let faults = Faults { rate: 1, delay_ms: 20, ..Faults::default() };
        let start = Instant::now();

        let times = [(); 3].map(|()| billing.time_of_answer(faults));

        assert!(times[0] >= start + Duration::from_millis(20));
        assert!(times[2] >= times[0] + Duration::from_secs(2));
    }
}
