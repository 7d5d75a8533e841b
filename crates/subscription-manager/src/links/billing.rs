//! The link to the auth-adapters: the authorisation requests, limited in number and time, and a stream
//! from each adapter that reports changed accounts.
//!
//! Every adapter can answer every request. An adapter that fails or is slow delays a request but does not fail it
//! while another one answers.
//!
//! An adapter that queues its calls decides which request goes first and which is refused, because only the adapter knows billing's
//! load. So a request waits as long as such an adapter gives signs of life.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use futures_util::StreamExt;
use futures_util::future::{join, join_all};
use futures_util::stream::FuturesUnordered;
use limits::{DomainShares, GrowingPause};
use metrics::{counter, gauge};
use parking_lot::Mutex;
use placement::PresentityKey;
use presence_agent::auth::{
    Authorisation, AuthorisationPriority, AuthorisationRequest, Invalidated, LoginRefused,
};
use presence_agent::{Ticket, driver};
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, BillingHealthRequest, BillingLoad, Health,
    InvalidateAccountsRequest, ListedAccount,
};
use rpc::v1::auth_client::AuthClient;
use rpc::v1::billing_health_client::BillingHealthClient;
use tls::LogLimit;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use tracing::{Level, debug, enabled, info, warn};

use crate::config::LinkLimits;
use crate::links::billing_codec;
use crate::metrics::{
    INVALIDATED, INVALIDATIONS_HEARD, LOGINS_REFUSED, QUESTIONS, QUESTIONS_FAILED, QUESTIONS_WAITING,
};
use crate::routing::demux::Demux;
use crate::routing::input::DriverInput;

mod account_list;
mod adapters;
mod answer_timer;
mod marks;
mod request_stream;

pub use account_list::{AccountChanges, ChangedAccounts, ReceivedList};
use adapters::{Adapter, AdapterUrl, Adapters};
use answer_timer::{AnswerTimer, Overdue};
pub use marks::{ListDoubt, SeenMarks};
use request_stream::{QueueWait, UNCLEAR};

#[derive(Clone)]
pub struct AuthLink {
    adapters: Arc<Adapters>,
    streams: Arc<Mutex<StreamCount>>,
    /// For the requests to billing servers, and to adapters without a queue.
    room: Arc<Semaphore>,
    /// The requests at adapters with a queue, and their limit.
    queued: Arc<Mutex<DomainShares>>,
    max_queued: usize,
    /// The requests that the work in the background of all groups may have.
    background_room: Arc<Semaphore>,
    timeout: Duration,
    urls: Arc<str>,
    /// The last request got no answer, which was logged.
    is_silent: Arc<AtomicBool>,
    /// The reports of changed accounts since the supplier of people last looked.
    pub changes: Arc<AccountChanges>,
    pub marks: Arc<SeenMarks>,
    /// The accounts that answers have named since then, by their main addresses.
    named_accounts: Arc<Mutex<BTreeMap<String, ListedAccount>>>,
}

/// The open streams of account changes.
#[derive(Default)]
struct StreamCount {
    open: usize,
    /// When the last stream broke.
    lost: Option<Instant>,
}

/// An open stream; dropping it ends the count.
struct OpenStream(Arc<Mutex<StreamCount>>);

/// The place of a request in [`AuthLink::queued`]; dropping it frees the place.
struct QueuedRequest<'a> {
    queued: &'a Mutex<DomainShares>,
    domain: &'a str,
}

/// The longest wait in the queues of the adapters. A phone gives up after 32 s (RFC 3261, Timer F), and needs its 503 before that.
const MAX_QUEUE_WAIT: Duration = Duration::from_secs(20);
/// Longer than an adapter's test of billing.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);
/// The accounts that wait for the supplier of people. Above: billing names them again with later answers.
const MAX_NAMED_ACCOUNTS: usize = 10_000;
/// How often the names of the adapters are resolved.
const LOOK_UP_EVERY: Duration = Duration::from_secs(5);
/// Pauses before a broken stream is opened again.
const REOPEN: GrowingPause = GrowingPause::new(Duration::from_millis(100), Duration::from_secs(5));
/// Pause before a stream is requested again from an adapter that does not support it; it may have been replaced.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(60);
/// A stream that is open again within this time has missed few changes, so existing subscriptions are checked over
/// some minutes.
const SHORT_GAP: Duration = Duration::from_secs(10);

impl AuthLink {
    /// Connects at the first request, and again after each loss. `max_pending` is `limits.pending` of an agent.
    pub fn new(
        urls: &[String],
        limits: LinkLimits,
        max_pending: usize,
        internal_tls: &tls::InternalTls,
    ) -> anyhow::Result<AuthLink> {
        Ok(AuthLink {
            adapters: Arc::new(Adapters::new(urls, limits.verdict_timeout, internal_tls)?),
            streams: Arc::default(),
            room: Arc::new(Semaphore::new(limits.questions)),
            queued: Arc::default(),
            // An agent with too many waiting requests refuses those of all domains, also the requests that need no billing.
            max_queued: max_pending.div_ceil(2),
            background_room: Arc::new(Semaphore::new(limits.questions.div_ceil(4))),
            timeout: limits.verdict_timeout,
            urls: urls.join(", ").into(),
            is_silent: Arc::default(),
            changes: Arc::default(),
            marks: Arc::default(),
            named_accounts: Arc::default(),
        })
    }

    /// Checks the URLs.
    pub fn check(urls: &[String]) -> anyhow::Result<()> {
        urls.iter().try_for_each(|url| AdapterUrl::of(url, Duration::ZERO).map(drop))
    }

    /// Sends an authorisation request; the driver gets the answer as an input. If the limit of requests is reached
    /// or no answer arrives in time, that is "unavailable", and the client's request is refused for now.
    pub fn ask(
        &self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
        driver: mpsc::Sender<DriverInput>,
    ) {
        counter!(QUESTIONS).increment(1);
        let link = self.clone();
        runtime::spawn(async move {
            let report_queued = || {
                if priority == AuthorisationPriority::Request {
                    // Without the report the dispatcher tries another manager, which is right while this driver is overloaded.
                    let _ = driver.try_send(DriverInput::Agent(driver::Input::AuthorisationQueued(ticket)));
                }
            };
            let authorisation = match link.authorisation(question, source, priority, &report_queued).await {
                Ok(authorisation) => {
                    if link.is_silent.swap(false, Ordering::Relaxed) {
                        info!("The auth-adapter decides again");
                    }
                    authorisation
                }
                Err(error) => {
                    counter!(QUESTIONS_FAILED).increment(1);
                    // Under overload answers and failures alternate.
                    static SILENCES: LogLimit<Arc<str>> = LogLimit::new();
                    if !link.is_silent.load(Ordering::Relaxed) && SILENCES.admits(link.urls.clone()) {
                        link.is_silent.store(true, Ordering::Relaxed);
                        let adapters = &*link.urls;
                        warn!(%error, adapters, "No decision from the auth-adapter or billing: this manager refuses new requests with 503");
                    }
                    let is_unclear =
                        error.downcast_ref::<Status>().is_some_and(|status| status.code() == UNCLEAR);
                    Authorisation { is_unclear, ..Authorisation::unavailable() }
                }
            };
            let authorisation =
                Authorisation { stale_seconds: link.adapters.stale_seconds(), ..authorisation };
            // A driver that has ended has no pending requests.
            let _ =
                driver.send(DriverInput::Agent(driver::Input::Authorisation(ticket, authorisation))).await;
        });
    }

    /// Returns the address and the connection of each adapter.
    pub fn channels(&self) -> Vec<(String, tonic::transport::Channel)> {
        let adapters = self.adapters.all();
        adapters.iter().map(|adapter| (self.adapters.name_of(adapter), adapter.channel.channel())).collect()
    }

    /// Returns the health of billing as the adapters see it, or why none of them answers.
    pub async fn billing_health(&self) -> Result<Health, String> {
        let ask = |adapter: Arc<Adapter>| async move {
            let mut client = BillingHealthClient::new(adapter.channel.channel());
            match tokio::time::timeout(HEALTH_TIMEOUT, client.get(BillingHealthRequest {})).await {
                Ok(Ok(health)) => Some(health.into_inner()),
                // An adapter of level 2 or below.
                Ok(Err(status)) if status.code() == Code::Unimplemented => Some(Health::default()),
                _ => None,
            }
        };
        let answers = join_all(self.adapters.all().into_iter().map(ask)).await;
        let sum = answers.into_iter().flatten().reduce(|mut sum, health| {
            let billing = sum.billing.into_iter().chain(health.billing).reduce(BillingLoad::plus);
            sum.add(&health);
            Health { billing, ..sum }
        });
        sum.ok_or_else(|| format!("no auth-adapter answers at {}", self.urls))
    }

    pub fn take_accounts(&self) -> Vec<ListedAccount> {
        std::mem::take(&mut *self.named_accounts.lock()).into_values().collect()
    }

    /// `account` is the one in the question, which may be a login.
    fn note_account(&self, account: String, answer: &AuthoriseResponse) {
        let Some(holder) = answer.holder.clone().filter(|_| !answer.unknown_account) else { return };
        let address = if answer.identity.is_empty() { account } else { answer.identity.clone() };
        let mut named_accounts = self.named_accounts.lock();
        let addresses = answer.addresses.clone();
        let tenant = answer.tenant.clone();
        if named_accounts.len() < MAX_NAMED_ACCOUNTS {
            named_accounts
                .insert(address.clone(), ListedAccount { address, addresses, tenant, holder: Some(holder) });
        }
    }

    /// Resolves the adapters' names, keeps the stream for authorisation requests to each adapter open, and passes reports of changed
    /// accounts to the drivers. Never returns. All adapters
    /// are followed: each reports a change when it stops answering from old data.
    pub async fn follow(self, demux: Demux) {
        let mut streams = JoinSet::new();
        let mut followed: Vec<(Arc<Adapter>, AbortHandle)> = Vec::new();
        loop {
            self.adapters.look_up().await;
            let all = self.adapters.all();
            followed.retain(|(adapter, stream)| {
                let is_there = all.iter().any(|known| Arc::ptr_eq(known, adapter));
                if !is_there {
                    stream.abort();
                }
                is_there
            });
            for adapter in all {
                if !followed.iter().any(|(known, _)| Arc::ptr_eq(known, &adapter)) {
                    let stream = self.clone().follow_one(adapter.clone(), demux.clone());
                    let both = join(stream, adapter.clone().keep_stream_open());
                    followed.push((adapter, streams.spawn(both)));
                }
            }
            while streams.try_join_next().is_some() {}
            runtime::tick(LOOK_UP_EVERY).await;
        }
    }

    /// Follows one adapter. Changes may have been missed before a stream is open, so each stream starts with a
    /// report about all accounts, or with a gap if the interruption was short or another stream was open. Without a
    /// stream, answers stay valid for their cache time.
    async fn follow_one(self, adapter: Arc<Adapter>, demux: Demux) {
        // The first message names the accounts that changed while no manager ran. Without a driver those names would be lost.
        demux.wait_for_driver().await;
        let mut pause = REOPEN.first;
        loop {
            let (ended, was_open) = self.read_stream(&adapter, &demux).await;
            if was_open {
                pause = REOPEN.first;
            }
            let wait = match ended {
                Some(status) if status.code() == Code::Unimplemented => UNSUPPORTED_PAUSE,
                ended => {
                    // Logged once per interruption, not at each attempt.
                    if pause == REOPEN.first && self.streams.lock().open == 0 {
                        warn!(
                            ?ended,
                            "No auth-adapter reports changed accounts; cached answers stay valid for their cache time"
                        );
                    }
                    pause
                }
            };
            tokio::time::sleep(wait).await;
            pause = REOPEN.after(pause);
        }
    }

    /// Reads one stream. Returns how it ended, and whether it was open.
    async fn read_stream(&self, adapter: &Adapter, demux: &Demux) -> (Option<Status>, bool) {
        let mut client = AuthClient::new(adapter.channel.channel());
        let mut request = tonic::Request::new(InvalidateAccountsRequest {});
        // An adapter otherwise takes this for a manager of 0.5.0, and sends `all` for each new account of its file.
        request.metadata_mut().insert("vedette-rechecks-watchers", MetadataValue::from_static("true"));
        let mut stream = match client.invalidate_accounts(request).await {
            Ok(response) => response.into_inner(),
            Err(status) => return (Some(status), false),
        };
        let mut open = None;
        loop {
            let message = tokio::select! {
                message = stream.message() => message,
                () = adapter.channel.given_up() => Err(Status::unavailable("questions are left unanswered")),
            };
            let message = match message {
                Ok(Some(message)) => message,
                Ok(None) => return (None, open.is_some()),
                Err(status) => return (Some(status), open.is_some()),
            };
            let missed = open.is_none().then(|| {
                let (stream, missed) = OpenStream::new(self.streams.clone());
                open = Some(stream);
                missed
            });
            let passwords: Vec<_> =
                message.new_passwords.iter().filter_map(|uri| PresentityKey::of(uri)).collect();
            for named in missed.into_iter().chain(billing_codec::invalidated(message)) {
                self.changes.note(&named);
                self.marks.note_coming_report(&named);
                counter!(INVALIDATED).increment(match &named {
                    Invalidated::Accounts(accounts) => accounts.len() as u64,
                    Invalidated::All | Invalidated::Gap => 1,
                });
                for driver in demux.drivers() {
                    // A driver that has ended needs no reports. While a queue is full, the adapter waits.
                    let _ = driver
                        .inputs
                        .send(DriverInput::Agent(driver::Input::Invalidated(named.clone())))
                        .await;
                }
                self.marks.note_report(&named);
            }
            if !passwords.is_empty() {
                for driver in demux.drivers() {
                    let input = driver::Input::NewPasswords(passwords.clone());
                    let _ = driver.inputs.send(DriverInput::Agent(input)).await;
                }
            }
        }
    }

    async fn authorisation(
        &self,
        mut question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
        report_queued: &(dyn Fn() + Sync),
    ) -> anyhow::Result<Authorisation> {
        let _turn = match priority {
            AuthorisationPriority::Request => None,
            AuthorisationPriority::Background => Some(self.background_turn().await?),
        };
        let adapters = self.adapters.for_account(&question.subject.account);
        let domain = question.subject.account.rsplit('@').next().unwrap_or_default().to_owned();
        let has_queue = adapters.first().is_some_and(|adapter| adapter.last_sign().is_some());
        let _queued = has_queue.then(|| self.queued_place(&domain)).transpose()?;
        let _room = (!has_queue)
            .then(|| self.room.try_acquire())
            .transpose()
            .context("the limit of pending authorisation requests is reached (`limits.questions`)")?;
        // Without reports the list of accounts is no evidence, so marks are neither requested nor used.
        let has_reports = self.streams.lock().open > 0;
        question.accepts_cover &= has_reports;
        let request = billing_codec::question(question, source, self.timeout);
        let answer = self.first_answer(adapters, &request, priority, report_queued).await?;
        self.marks.note_answer(&request, &answer);
        self.note_account(request.account, &answer);
        Ok(billing_codec::authorisation(AuthoriseResponse {
            covers_tenant: answer.covers_tenant && has_reports,
            ..answer
        }))
    }

    /// Waits until a question of the background may be sent. Each agent limits the number of those that wait.
    async fn background_turn(&self) -> anyhow::Result<SemaphorePermit<'_>> {
        let waiting = gauge!(QUESTIONS_WAITING);
        waiting.increment(1);
        let turn = self.background_room.acquire().await;
        waiting.decrement(1);
        Ok(turn?)
    }

    fn queued_place<'a>(&'a self, domain: &'a str) -> anyhow::Result<QueuedRequest<'a>> {
        let has_place = self.queued.lock().try_take(domain, self.max_queued);
        anyhow::ensure!(
            has_place,
            "too many requests of one domain wait for billing (half of `limits.pending`)"
        );
        Ok(QueuedRequest { queued: &self.queued, domain })
    }

    /// Sends the request to one adapter, and to the next one if that fails or is silent for half of the time. Calls `report_queued` again
    /// and again while the request waits for its turn.
    async fn first_answer(
        &self,
        adapters: Vec<Arc<Adapter>>,
        request: &AuthoriseRequest,
        priority: AuthorisationPriority,
        report_queued: &(dyn Fn() + Sync),
    ) -> anyhow::Result<AuthoriseResponse> {
        let began = Instant::now();
        let wait = QueueWait {
            until: began + MAX_QUEUE_WAIT,
            is_background: priority == AuthorisationPriority::Background,
        };
        // Whether the adapter may be tried a second time: a call on a broken connection fails, and the next one
        // reconnects.
        let mut next: VecDeque<_> = adapters.into_iter().map(|adapter| (adapter, true)).collect();
        let ask = async |(adapter, is_first): (Arc<Adapter>, bool)| {
            let answer = adapter.authorise(request, wait).await;
            (answer, adapter, is_first)
        };
        let mut asked = FuturesUnordered::new();
        let mut holders = Vec::new();
        let mut timer = AnswerTimer::new(self.timeout, began);
        let mut is_next_due = true;
        loop {
            if std::mem::take(&mut is_next_due) {
                if let Some((adapter, is_first)) = next.pop_front() {
                    holders.push(adapter.clone());
                    asked.push(ask((adapter, is_first)));
                }
                timer.note_asked(!next.is_empty(), Instant::now());
            }
            let answered = tokio::time::timeout_at(timer.poll_timeout(), asked.next()).await;
            for sign in holders.iter().filter_map(|adapter| adapter.last_sign()) {
                // An adapter answers at the end of the wait, so later signs concern only other requests.
                timer.note_sign(sign.min(wait.until + self.timeout));
            }
            let Ok(answered) = answered else {
                match timer.handle_timeout(Instant::now()) {
                    Some(Overdue::GiveUp) => anyhow::bail!("the auth-adapter did not answer in time"),
                    Some(Overdue::AskNext) => {
                        holders.last().iter().for_each(|adapter| adapter.record_result(false));
                        is_next_due = true;
                    }
                    Some(Overdue::Queued) => report_queued(),
                    None => {}
                }
                continue;
            };
            let (answer, adapter, is_first) = answered.context("no auth-adapter is known")?;
            let status = match answer {
                Ok(response) => {
                    adapter.record_result(true);
                    return Ok(response);
                }
                // The failure of another adapter would hide that the account may be blocked.
                Err(status) if status.code() == UNCLEAR => return Err(status.into()),
                Err(status) => status,
            };
            holders.retain(|holder| !Arc::ptr_eq(holder, &adapter));
            // A status with a source was made by the client: the connection failed.
            if std::error::Error::source(&status).is_some() {
                adapter.record_result(false);
                if is_first {
                    next.push_back((adapter, false));
                }
            }
            if next.is_empty() && asked.is_empty() {
                return Err(status.into());
            }
            is_next_due = true;
        }
    }
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.queued.lock().release(self.domain);
    }
}

impl OpenStream {
    /// Also returns which accounts may have changed unnoticed before the stream was open.
    fn new(streams: Arc<Mutex<StreamCount>>) -> (OpenStream, Invalidated) {
        let mut state = streams.lock();
        let is_short = state.open > 0 || state.lost.is_some_and(|lost| lost.elapsed() < SHORT_GAP);
        state.open += 1;
        gauge!(INVALIDATIONS_HEARD).set(1.0);
        drop(state);
        (OpenStream(streams), if is_short { Invalidated::Gap } else { Invalidated::All })
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.open -= 1;
        state.lost = Some(Instant::now());
        if state.open == 0 {
            gauge!(INVALIDATIONS_HEARD).set(0.0);
        }
    }
}

/// By account and reason.
static LOGGED: LogLimit<(String, &'static str)> = LogLimit::new();

/// Logs a failed login. The response does not contain the reason, so that clients cannot probe accounts.
pub fn login_refused(refused: &LoginRefused) {
    let LoginRefused { account, source, call_id, why, reason } = refused;
    let why = why.as_str();
    counter!(LOGINS_REFUSED, "reason" => why).increment(1);
    if enabled!(Level::DEBUG) {
        debug!(account, source, call_id, why, reason, "Refused a login");
    } else if LOGGED.admits((account.clone(), why)) {
        info!(source, call_id, why, reason, "Refused a login");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::stream::{self, BoxStream};
    use placement::PresentityKey;
    use presence_agent::auth::{Proof, Subject};
    use proto::v1::{InvalidatedAccounts, NumberedAuthoriseRequest, NumberedAuthoriseResponse};
    use rpc::v1::auth_server::{Auth, AuthServer};
    use rpc::v1::auth_stream_server::{AuthStream, AuthStreamServer};
    use tokio::net::TcpListener;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::{Request, Response, Streaming};

    use super::*;

    /// Reports bob on each stream, after the empty first message. The first stream then ends.
    #[derive(Clone, Default)]
    struct Fake(Arc<AtomicUsize>);

    impl Auth for Fake {
        type InvalidateAccountsStream = BoxStream<'static, Result<InvalidatedAccounts, Status>>;

        async fn invalidate_accounts(
            &self,
            _: Request<InvalidateAccountsRequest>,
        ) -> Result<Response<Self::InvalidateAccountsStream>, Status> {
            let accounts = vec!["sip:bob@lab.test".to_owned()];
            let named = InvalidatedAccounts { accounts, ..InvalidatedAccounts::default() };
            let messages = stream::iter([Ok(InvalidatedAccounts::default()), Ok(named)]);
            Ok(Response::new(match self.0.fetch_add(1, Ordering::Relaxed) {
                0 => Box::pin(messages),
                _ => Box::pin(messages.chain(stream::pending())),
            }))
        }

        async fn authorise(
            &self,
            _: Request<AuthoriseRequest>,
        ) -> Result<Response<AuthoriseResponse>, Status> {
            Ok(Response::new(AuthoriseResponse::default()))
        }
    }

    #[tokio::test]
    async fn a_request_is_answered_while_one_of_several_adapters_answers() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // Accepts connections and never answers, like a process that hangs.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let urls = [closed, silent.local_addr().unwrap(), listener.local_addr().unwrap()];
        let urls = urls.map(|address| format!("http://{address}"));
        let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let link = AuthLink::new(&urls, LinkLimits::default(), 100, &tls::InternalTls::plain()).unwrap();

        let request = AuthoriseRequest::default();
        for _ in 0..4 {
            let answer =
                link.first_answer(link.adapters.in_turn(), &request, AuthorisationPriority::Request, &|| ());
            assert!(tokio::time::timeout(link.timeout, answer).await.expect("in time").is_ok());
        }

        server.abort();
    }

    #[tokio::test]
    async fn questions_of_the_background_wait_for_their_turn_and_leave_room_for_requests() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let limits =
            LinkLimits { questions: 8, verdict_timeout: Duration::from_secs(60), ..LinkLimits::default() };
        let link = AuthLink::new(&[url], limits, 100, &tls::InternalTls::plain()).unwrap();

        let priorities =
            [AuthorisationPriority::Background; 20].into_iter().chain([AuthorisationPriority::Request; 6]);
        let asked =
            priorities.map(|priority| link.authorisation(question(), String::new(), priority, &|| ()));
        let answers = join_all(asked).await;

        let failures: Vec<_> = answers.iter().filter_map(|answer| answer.as_ref().err()).collect();
        assert!(failures.is_empty(), "{failures:?}");
        server.abort();
    }

    /// Gives signs of life, and answers nothing until `is_released`.
    #[derive(Clone, Default)]
    struct Queueing {
        is_released: Arc<AtomicBool>,
    }

    impl AuthStream for Queueing {
        type AuthoriseEachStream = BoxStream<'static, Result<NumberedAuthoriseResponse, Status>>;

        async fn authorise_each(
            &self,
            requests: Request<Streaming<NumberedAuthoriseRequest>>,
        ) -> Result<Response<Self::AuthoriseEachStream>, Status> {
            let state = (requests.into_inner(), self.is_released.clone());
            let responses = stream::unfold(state, |(mut requests, is_released)| async move {
                let number = if is_released.load(Ordering::Relaxed) {
                    requests.message().await.ok()??.number
                } else {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                    0
                };
                let response = Some(AuthoriseResponse::default());
                let response = NumberedAuthoriseResponse { number, response, ..Default::default() };
                Some((Ok(response), (requests, is_released)))
            });
            Ok(Response::new(Box::pin(responses)))
        }
    }

    #[tokio::test]
    async fn requests_wait_in_the_queue_of_a_living_adapter_and_one_domain_leaves_room_for_another() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let queueing = Queueing::default();
        let server = tonic::transport::Server::builder().add_service(AuthStreamServer::new(queueing.clone()));
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let limits = LinkLimits { questions: 1, ..LinkLimits::default() };
        let link = AuthLink::new(&[url], limits, 16, &tls::InternalTls::plain()).unwrap();
        let adapter = link.adapters.all().remove(0);
        let stream = tokio::spawn(adapter.clone().keep_stream_open());
        while adapter.last_sign().is_none() {
            tokio::task::yield_now().await;
        }
        // The third report comes after the time-out of a request without signs of life.
        let reports = AtomicUsize::new(0);
        let report_queued = || {
            if reports.fetch_add(1, Ordering::Relaxed) == 3 * 7 {
                queueing.is_released.store(true, Ordering::Relaxed);
            }
        };

        let asked = ["a@big.test"; 8].into_iter().chain(["a@small.test"]).map(|account| {
            let question = AuthorisationRequest {
                subject: Subject { account: account.into(), ..Subject::default() },
                ..question()
            };
            link.authorisation(question, String::new(), AuthorisationPriority::Request, &report_queued)
        });
        let are_answered: Vec<_> = join_all(asked).await.iter().map(Result::is_ok).collect();

        assert_eq!(are_answered, [true, true, true, true, true, true, false, false, true]);
        stream.abort();
        server.abort();
    }

    /// Fails each request. The second failure is unclear, and the stale time rises with each.
    struct Failing;

    impl AuthStream for Failing {
        type AuthoriseEachStream = BoxStream<'static, Result<NumberedAuthoriseResponse, Status>>;

        async fn authorise_each(
            &self,
            requests: Request<Streaming<NumberedAuthoriseRequest>>,
        ) -> Result<Response<Self::AuthoriseEachStream>, Status> {
            let failures = requests.into_inner().map(|request| {
                let number = request?.number;
                let stale_seconds = Some(number as u32 * 60);
                Ok(NumberedAuthoriseResponse {
                    number,
                    stale_seconds,
                    is_unclear: number == 2,
                    ..Default::default()
                })
            });
            Ok(Response::new(Box::pin(stream::iter([Ok(Default::default())]).chain(failures))))
        }
    }

    #[tokio::test]
    async fn a_failure_reaches_the_agent_with_the_stale_time_and_whether_it_is_unclear() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = tonic::transport::Server::builder().add_service(AuthStreamServer::new(Failing));
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let limits = LinkLimits { verdict_timeout: Duration::from_secs(60), ..LinkLimits::default() };
        let link = AuthLink::new(&[url], limits, 16, &tls::InternalTls::plain()).unwrap();
        let adapter = link.adapters.all().remove(0);
        let stream = tokio::spawn(adapter.clone().keep_stream_open());
        while adapter.last_sign().is_none() {
            tokio::task::yield_now().await;
        }
        let (driver, mut inputs) = mpsc::channel(1);

        for expected in [(Some(60), false), (Some(120), true)] {
            link.ask(Ticket(1), question(), String::new(), AuthorisationPriority::Background, driver.clone());

            let Some(DriverInput::Agent(driver::Input::Authorisation(_, answer))) = inputs.recv().await
            else {
                panic!("not an answer")
            };
            assert_eq!((answer.stale_seconds, answer.is_unclear), expected);
        }
        stream.abort();
        server.abort();
    }

    #[tokio::test]
    async fn a_stream_starts_with_all_accounts_or_a_gap_and_then_reports_changed_ones() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = tonic::transport::Server::builder().add_service(AuthServer::new(Fake::default()));
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let demux = Demux::with_one_group(8);
        let mut inputs = demux.drivers()[0].take_queue().unwrap();
        let link = AuthLink::new(&[url], LinkLimits::default(), 100, &tls::InternalTls::plain()).unwrap();
        let following = tokio::spawn(link.follow(demux));

        let mut reports = Vec::new();
        while reports.len() < 4 {
            match inputs.recv().await {
                Some(DriverInput::Agent(driver::Input::Invalidated(invalidated))) => {
                    reports.push(invalidated)
                }
                _ => panic!("not a report"),
            }
        }

        let bob = Invalidated::Accounts(vec![PresentityKey::restored("bob@lab.test")]);
        assert_eq!(reports, [Invalidated::All, bob.clone(), Invalidated::Gap, bob]);
        following.abort();
        server.abort();
    }

    fn question() -> AuthorisationRequest {
        AuthorisationRequest {
            subject: Subject::default(),
            proof: Proof::Dialog,
            watcher: String::new(),
            realm: String::new(),
            accepts_cover: false,
            records_grant: false,
        }
    }
}
