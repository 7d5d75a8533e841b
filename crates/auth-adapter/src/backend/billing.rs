//! A billing server that implements `vedette.v1.Auth`: authorises over gRPC and reports changed accounts.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use limits::GrowingPause;
use placement::PresentityKey;
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, Decision, InvalidateAccountsRequest, InvalidatedAccounts,
    ListAccountsRequest, Proof,
};
use rpc::v1::account_list_client::AccountListClient;
use rpc::v1::auth_client::AuthClient;
use tls::{ExternalTlsFiles, GrpcChannel, Protocol};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::{Code, Request, Status, Streaming};
use tracing::{info, warn};

use super::{AccountChange, AccountPieces, Backend, BadBackend, BillingFailure};
use crate::backend::billing_connector::BillingConnector;
use crate::metrics;
use crate::request::AuthorisationRequest;
use crate::response::{CheckedResponse, Digests};

/// The longest response, in bytes. A longer one is refused.
const MAX_ANSWER: usize = 64 * 1024;
/// The longest message of changed accounts, in bytes. A longer one ends the stream, and all accounts count as
/// changed.
const MAX_CHANGES: usize = 1024 * 1024;
/// Accounts in one `AccountChange`, so that a long message does not block the authoriser.
const MAX_ACCOUNTS: usize = 256;
/// The timeout for opening the stream and receiving its first message.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest timeout for a new connection. The timeout is fixed at the start, so it needs room for a reload that raises
/// `auth.deadline_ms`. A request still waits only for its own deadline.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pauses before the stream is opened again. A block that was made during an outage of billing acts only once the stream is open,
/// so the longest pause is short.
const REOPEN: GrowingPause = GrowingPause::new(Duration::from_millis(250), Duration::from_secs(2));
/// The pause before a billing system that does not support the stream is asked again.
const UNSUPPORTED_WAIT: Duration = Duration::from_secs(60);
/// Servers in Go, Java, C++ and Python close a connection with GOAWAY "too many pings" if an idle client pings more
/// often than every five minutes. A ping still detects a proxy whose server is gone.
pub const PING_EVERY: Duration = Duration::from_secs(330);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// TCP keep-alive detects a host that is down, without HTTP/2 pings.
pub const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(9);
/// After a gap of the stream up to this time few changes were missed: cached answers stay valid and are confirmed one
/// after the other.
const SHORT_GAP: Duration = Duration::from_secs(10);

/// The time for each piece of the list of accounts, the first piece included.
pub const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Billing {
    url: String,
    channel: GrpcChannel,
    /// It has sent an HA1, so it does not verify digests itself.
    gives_ha1s: AtomicBool,
    /// The stream of changes is open.
    is_followed: AtomicBool,
    /// It has answered the last request for a list with UNIMPLEMENTED.
    lacks_list: AtomicBool,
    connector: BillingConnector,
}

/// Why the stream of changes is not open.
enum NoStream {
    /// Billing does not implement it.
    Unsupported,
    Failed(String),
}

impl Billing {
    /// Connects with the first request, and reconnects after every failure.
    pub fn new(url: &str, files: ExternalTlsFiles, connect: Duration) -> Result<Billing, BadBackend> {
        let connector = BillingConnector::to(url, files)?;
        let endpoint = tls::grpc_endpoint(url)
            .ok_or_else(|| BadBackend::Url(url.to_owned()))?
            .connect_timeout(connect.max(MIN_CONNECT_TIMEOUT))
            .http2_keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true);
        let channel = GrpcChannel::new(
            endpoint,
            connector.connector(Protocol::Grpc).with_keep_alive(KEEP_ALIVE_TIMEOUT),
        );
        Ok(Billing {
            url: url.to_owned(),
            channel,
            gives_ha1s: AtomicBool::new(false),
            is_followed: AtomicBool::new(false),
            lacks_list: AtomicBool::new(false),
            connector,
        })
    }

    async fn open(&self) -> Result<(Streaming<InvalidatedAccounts>, InvalidatedAccounts), NoStream> {
        let mut client = AuthClient::new(self.channel.channel()).max_decoding_message_size(MAX_CHANGES);
        let opened = timeout(OPEN_TIMEOUT, async {
            let mut stream = client.invalidate_accounts(InvalidateAccountsRequest {}).await?.into_inner();
            let first = stream.message().await?;
            Ok((stream, first.ok_or_else(|| Status::unavailable("it ended without a message"))?))
        });
        match opened.await {
            Ok(Ok(opened)) => Ok(opened),
            Ok(Err(status)) => Err(NoStream::of(&status)),
            Err(_) => Err(NoStream::Failed("it sent no message in time".into())),
        }
    }
}

#[tonic::async_trait]
impl Backend for Billing {
    fn digests(&self) -> Digests {
        Digests::Read
    }

    async fn authorise(
        &self,
        request: &AuthorisationRequest,
        deadline: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure> {
        let deadline_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
        let mut message = Request::new(AuthoriseRequest {
            deadline_ms,
            accepts_cover: false,
            records_grant: false,
            ..request.message.clone()
        });
        message.set_timeout(deadline);
        let call = self.channel.call();
        let mut client = AuthClient::new(self.channel.channel()).max_decoding_message_size(MAX_ANSWER);
        let answer = client.authorise(message).await;
        if !matches!(&answer, Err(status) if is_too_late(status)) {
            call.answered();
        }
        match answer {
            Ok(response) => Ok(self.with_unknown_account(request, response.into_inner())),
            // Concerns only this request, not the state of billing.
            Err(status) if status.code() == Code::InvalidArgument => {
                Ok(CheckedResponse::denial("Malformed Request"))
            }
            Err(status) => Err(failure(&status)),
        }
    }

    async fn reach(&self) -> std::io::Result<()> {
        self.connector.reach(&self.url, Protocol::Grpc).await
    }

    async fn list(&self, request: ListAccountsRequest) -> Result<AccountPieces, Status> {
        let is_for_all = request.accounts.is_empty();
        let too_late = |_| Status::deadline_exceeded("billing sent no accounts for 30 s");
        let mut client = AccountListClient::new(self.channel.channel());
        let opened = timeout(PIECE_TIMEOUT, client.list_accounts(request)).await.map_err(too_late)?;
        let is_unimplemented = opened.as_ref().is_err_and(|status| status.code() == Code::Unimplemented);
        self.lacks_list.store(is_unimplemented, Ordering::Relaxed);
        let opened = opened?;
        let pieces = stream::try_unfold(opened.into_inner(), move |mut pieces| async move {
            let Some(mut piece) = timeout(PIECE_TIMEOUT, pieces.message()).await.map_err(too_late)?? else {
                return Ok(None);
            };
            // A manager of 0.5.0 does not know the mark, and would hide all other people.
            if piece.is_partial && is_for_all {
                return Err(Status::internal(
                    "billing has answered the request for all accounts with a partial list",
                ));
            }
            for account in &mut piece.accounts {
                account.holder = account.holder.take().and_then(sheets::checked_holder);
            }
            Ok(Some((piece, pieces)))
        });
        Ok(pieces.boxed())
    }

    fn may_list(&self) -> bool {
        !self.lacks_list.load(Ordering::Relaxed)
    }

    fn reports_changes(&self) -> bool {
        self.is_followed.load(Ordering::Relaxed)
    }

    async fn follow(&self, changes: mpsc::Sender<AccountChange>) {
        tokio::join!(self.connector.keep_fresh(), self.follow_changes(changes));
    }
}

impl Billing {
    /// Servers older than `unknown_account` report it by 404. If billing does not verify digests, that is valid for
    /// every digest. Without a digest, a 404 about the account's own address has no other meaning.
    fn with_unknown_account(
        &self,
        request: &AuthorisationRequest,
        mut response: AuthoriseResponse,
    ) -> AuthoriseResponse {
        let AuthoriseResponse { ha1_md5, ha1_sha256, ha1_sha512_256, .. } = &response;
        if [ha1_md5, ha1_sha256, ha1_sha512_256].into_iter().any(|ha1| !ha1.is_empty()) {
            self.gives_ha1s.store(true, Ordering::Relaxed);
        } else if response.decision() == Decision::Deny && response.sip_status == 404 {
            let is_about_itself = request.message.account == request.message.presentity;
            response.unknown_account |= is_about_itself && request.proof() != Proof::Digest;
            response.unknown_account |= self.gives_ha1s.load(Ordering::Relaxed);
        }
        response
    }

    async fn follow_changes(&self, changes: mpsc::Sender<AccountChange>) {
        let mut wait = REOPEN.first;
        let mut gap: Option<Gap> = None;
        while !changes.is_closed() {
            match Gap::during(&mut gap, &changes, self.open()).await {
                Ok((stream, first)) => {
                    info!("Billing reports changes of accounts");
                    let missed = gap
                        .take()
                        .map(|gap| if gap.is_reported { AccountChange::All } else { AccountChange::Gap });
                    if let Some(missed) = missed
                        && changes.send(missed).await.is_err()
                    {
                        return;
                    }
                    wait = REOPEN.first;
                    self.is_followed.store(true, Ordering::Relaxed);
                    let lost = tokio::select! {
                        lost = forward(stream, first, &changes) => lost,
                        () = self.channel.given_up() => "billing does not answer requests".to_owned(),
                    };
                    self.is_followed.store(false, Ordering::Relaxed);
                    metrics::following(false);
                    warn!(
                        reason = lost,
                        "The stream of changed accounts from billing failed; it is opened again"
                    );
                    gap = Some(Gap::new());
                }
                Err(NoStream::Unsupported) => {
                    sleep(UNSUPPORTED_WAIT).await;
                    continue;
                }
                Err(NoStream::Failed(reason)) => {
                    if wait == REOPEN.first {
                        warn!(
                            reason,
                            "The stream of changed accounts from billing cannot be opened; it is tried again"
                        );
                    }
                    gap.get_or_insert_with(Gap::new);
                }
            }
            Gap::during(&mut gap, &changes, sleep(wait)).await;
            wait = REOPEN.after(wait);
        }
    }
}

/// A time without a stream.
struct Gap {
    since: Instant,
    /// The gap was reported because it exceeds [`SHORT_GAP`].
    is_reported: bool,
}

impl Gap {
    fn new() -> Gap {
        Gap { since: Instant::now(), is_reported: false }
    }

    /// Waits for `work`, and meanwhile reports the gap when it exceeds [`SHORT_GAP`].
    async fn during<T>(
        gap: &mut Option<Gap>,
        changes: &mpsc::Sender<AccountChange>,
        work: impl Future<Output = T>,
    ) -> T {
        let Some(gap) = gap.as_mut().filter(|gap| !gap.is_reported) else { return work.await };
        let mut work = pin!(work);
        if let Ok(done) = timeout_at(gap.since + SHORT_GAP, &mut work).await {
            return done;
        }
        gap.is_reported = true;
        warn!(
            "The stream of changed accounts has been down for 10 s: cached answers are used only while billing fails"
        );
        // The caller checks whether the channel is closed.
        let _ = changes.send(AccountChange::Lost).await;
        work.await
    }
}

/// Forwards changes until the stream ends. Returns the reason.
async fn forward(
    mut stream: Streaming<InvalidatedAccounts>,
    first: InvalidatedAccounts,
    changes: &mpsc::Sender<AccountChange>,
) -> String {
    metrics::following(true);
    let mut next = Ok(Some(first));
    loop {
        match next {
            Ok(Some(message)) => {
                for change in changed(&message) {
                    if changes.send(change).await.is_err() {
                        return String::new();
                    }
                }
            }
            Ok(None) => return "it ended".to_owned(),
            Err(status) => return rpc::reason(&status),
        }
        next = stream.message().await;
    }
}

/// Returns whether a call ended at its own deadline.
fn is_too_late(status: &Status) -> bool {
    matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled)
}

/// Returns the changes in a report. The new passwords come last: their phones subscribe again at once, and must find no old answer.
fn changed(message: &InvalidatedAccounts) -> Vec<AccountChange> {
    let passwords: Vec<_> = message.new_passwords.iter().filter_map(|uri| PresentityKey::of(uri)).collect();
    let mut changes = changed_accounts(message);
    changes.extend(passwords.chunks(MAX_ACCOUNTS).map(|named| AccountChange::Passwords(named.to_vec())));
    changes
}

fn changed_accounts(message: &InvalidatedAccounts) -> Vec<AccountChange> {
    if message.all {
        return vec![if message.gap { AccountChange::Gap } else { AccountChange::All }];
    }
    let accounts: Vec<_> = message.accounts.iter().map(|uri| PresentityKey::all_of_claim(uri)).collect();
    if accounts.iter().any(Vec::is_empty) {
        // An unknown account changed.
        warn!("Billing reported a changed account that is not an address: all count as changed");
        return vec![AccountChange::All];
    }
    accounts.concat().chunks(MAX_ACCOUNTS).map(|named| AccountChange::Accounts(named.to_vec())).collect()
}

fn failure(status: &Status) -> BillingFailure {
    let reason = rpc::reason(status);
    let transport = std::error::Error::source(status).is_some();
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::ResourceExhausted => {
            BillingFailure::Unanswered(reason)
        }
        _ if transport => BillingFailure::Unanswered(reason),
        code => BillingFailure::Bad(format!("{code:?}: {reason}")),
    }
}

impl NoStream {
    fn of(status: &Status) -> NoStream {
        match status.code() {
            Code::Unimplemented => NoStream::Unsupported,
            _ => NoStream::Failed(rpc::reason(status)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_passwords_follow_the_other_changes_of_their_report() {
        let alice = PresentityKey::of("sip:alice@lab.test").unwrap();
        let report =
            InvalidatedAccounts { all: true, new_passwords: vec![alice.uri()], ..Default::default() };

        assert_eq!(changed(&report), [AccountChange::All, AccountChange::Passwords(vec![alice])]);
    }

    #[test]
    fn an_invalid_changed_account_means_that_all_changed() {
        let named = |accounts: &[&str], all| {
            let accounts = accounts.iter().map(ToString::to_string).collect();
            changed(&InvalidatedAccounts { accounts, all, ..InvalidatedAccounts::default() })
        };

        assert_eq!(named(&[], false), []);
        assert_eq!(named(&["sip:alice@lab.test"], true), [AccountChange::All]);
        assert_eq!(named(&["sip:alice@lab.test", "42"], false), [AccountChange::All]);
        let alice = PresentityKey::of("sip:alice@lab.test").unwrap();
        assert_eq!(named(&["sip:alice%40lab.test@lab.test"], false), [AccountChange::Accounts(vec![alice])]);
        let readings = ["sip:bob%40acme.test@lab.test", "sip:bob@acme.test"];
        let readings = readings.map(|uri| PresentityKey::of(uri).unwrap()).to_vec();
        assert_eq!(named(&["sip:bob%40acme.test@lab.test"], false), [AccountChange::Accounts(readings)]);
        assert_eq!(named(&["sip:a@b.c"; MAX_ACCOUNTS + 1], false).len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_gap_is_reported_once_after_ten_seconds() {
        let (changes, mut received) = mpsc::channel(1);
        let began = Instant::now();
        let mut gap = Some(Gap::new());

        Gap::during(&mut gap, &changes, sleep(Duration::from_secs(8))).await;
        assert!(!gap.as_ref().unwrap().is_reported && received.is_empty());
        let again = Gap::during(&mut gap, &changes, sleep(Duration::from_secs(8)));
        let (lost, ()) = tokio::join!(async { (received.recv().await, began.elapsed()) }, again);

        assert_eq!(lost, (Some(AccountChange::Lost), SHORT_GAP));
        assert!(gap.as_ref().unwrap().is_reported && began.elapsed() == Duration::from_secs(16));
        Gap::during(&mut gap, &changes, sleep(SHORT_GAP)).await;
        assert!(received.is_empty(), "it is reported once");
    }

    #[test]
    fn an_invalid_url_is_refused() {
        for url in ["billing:7400", "ftp://billing", "http://"] {
            let refusal =
                Billing::new(url, ExternalTlsFiles::default(), OPEN_TIMEOUT).err().map(|bad| bad.to_string());
            assert!(refusal.is_some_and(|refusal| refusal.contains(url)), "{url}");
        }
        let files = ExternalTlsFiles { ca: Some("ca.pem".into()), own: None };
        let useless = Billing::new("http://billing:1", files, OPEN_TIMEOUT);
        assert!(matches!(useless, Err(BadBackend::FilesWithoutTls(_))));
    }
}
