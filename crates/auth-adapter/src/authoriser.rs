//! Authorises requests: from the cache, else by one call for all equal requests, else by the fallback while billing
//! fails.
//!
//! The rules are values (`request`, `response`, `cache`, `queue`, `breaker`); this file and `calls` add the clock and the back end. The
//! lock is never held during a call, so a slow billing system does not delay requests that the cache can answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ::metrics::counter;
use arc_swap::ArcSwap;
use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use placement::PresentityKey;
use proto::v1::{
    AuthoriseRequest, AuthoriseResponse, BillingLoad, Decision, Health, InvalidatedAccounts,
    ListAccountsRequest, Proof,
};
use runtime::{Phase, unix_millis};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::wrappers::errors::BroadcastStreamRecvError::Lagged;
use tonic::Status;
use tracing::{info, warn};

use crate::backend::{AccountChange, AccountPieces, Backend, BillingFailure};
use crate::breaker::{Breaker, Permit};
use crate::cache::{Answers, Found};
use crate::config::{Fallback, Rules, WhenDown};
use crate::metrics;
use crate::queue::{CallPriority, CallQueue, MAX_WAIT, Place};
use crate::recent_calls::RecentCalls;
use crate::request::{AuthorisationRequest, CacheKey, Method};
use crate::response::{CheckedResponse, Digests};
use crate::slow_requests::SlowRequests;
use crate::unsent::{SentPasswords, UnsentReports};

mod calls;

use calls::QueuedCall;

/// Calls for one request if the account changes during each of them. After the last one the request fails.
const MAX_CALLS: usize = 3;
/// Invalidations that a manager may lag behind. A manager that lags more is sent `all`.
const INVALIDATION_QUEUE: usize = 64;
/// Bad answers are logged once in this time; all are counted.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// After a short gap in the stream of changes, one cached answer is confirmed by a call in this time. So a stream
/// that breaks repeatedly does not disable the cache.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The timeout of the first connection to billing, and the pause before the next attempt.
const REACH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a list waits for billing to answer calls again, and how often it looks. When billing returns, the managers request their lists
/// before the pause of the breaker has ended.
const LIST_WAIT: Duration = Duration::from_millis(2_500);
const LIST_STEP: Duration = Duration::from_millis(100);

/// Without a call in this time, the question about the health of billing opens a connection as a test.
const TEST_INTERVAL: Duration = Duration::from_secs(15);

/// The health of billing fails when so many accounts have had bad answers since the last valid one.
const BADLY_ANSWERED: usize = 5;

/// After a marked answer, marks are expected for so many grants without one. A server may mark its answers in some tenants only.
const MARKS_EXPECTED_FOR: u32 = 1_000;

/// Authorises requests by one back end.
///
/// Call [`Self::authorise`] for each request. Meanwhile run [`Self::follow`], which applies changes of accounts to the cache,
/// and once [`Self::reach`], which reports readiness. Each manager reads its invalidations from [`Self::changes`].
pub struct Authoriser {
    backend: Arc<dyn Backend>,
    rules: ArcSwap<Rules>,
    state: Mutex<State>,
    invalidations: broadcast::Sender<InvalidatedAccounts>,
    additions: watch::Sender<()>,
    /// Runs each call in a task of its own. Inside its first request, a call would end with that request while equal ones still wait.
    calls: Phase,
    started: Instant,
}

struct State {
    cache: Answers,
    breaker: Breaker,
    slow_requests: SlowRequests,
    queue: CallQueue<QueuedCall>,
    pending_calls: BTreeMap<CacheKey, PendingCall>,
    recent: RecentCalls,
    unsent: UnsentReports,
    sent: SentPasswords,
    /// While this is above 0, the keys of a phone wait for the answer to its first key. So a server that never marks loses no time.
    marks_expected: u32,
    next_warning: sip::Instant,
    next_recheck: sip::Instant,
    /// Whether billing was down, or slow, after the last call.
    is_down: bool,
    is_slow: bool,
    /// Registered with their first values.
    gauges: Option<metrics::LoadGauges>,
    health: Health,
    /// When billing was last called or tested.
    tried_at: Option<sip::Instant>,
    /// Whether the last test could not connect.
    is_unreached: bool,
    /// The accounts with a bad answer since the last valid one; `None` before the first valid answer.
    badly_answered: Option<BTreeSet<PresentityKey>>,
}

/// How a manager waits for the answer to a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestWait {
    /// The time for which the request may wait for its turn. With zero, only the deadline of the request counts.
    pub max: Duration,
    pub is_background: bool,
}

/// The response to a call; the sender is dropped if the call failed.
type CallResult = watch::Receiver<Option<CallAnswer>>;

#[derive(Clone)]
struct CallAnswer {
    answer: CheckedResponse,
    /// When billing was called.
    asked_at: Instant,
}

/// A call that waits or is in flight.
struct PendingCall {
    request: Arc<AuthorisationRequest>,
    result: CallResult,
    /// `None` once the call is in flight.
    place: Option<Place>,
    /// The account changed since the call began, so its answer may be from before the change and the call is repeated.
    outdated: bool,
}

/// Why a request for which the cache has no usable answer gets none from billing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    #[error(
        "billing gives no usable answer, and none is cached: retry later, or read the cause in the log of the auth-adapter"
    )]
    Unavailable,
    #[error("too many requests wait for billing (`auth.queue`), and no answer is cached: retry later")]
    QueueFull,
}

#[expect(clippy::large_enum_variant, reason = "it is returned once and never stored")]
enum Lookup {
    Cached(AuthoriseResponse),
    Pending(CallResult),
    NotAsked(NoAnswer),
}

impl Authoriser {
    pub fn new(backend: Arc<dyn Backend>, rules: Rules, calls: Phase) -> Authoriser {
        warn_if_open(rules.when_down);
        let state = State {
            cache: Answers::new(rules.cache_entries, rules.account_entries, rules.stale_for),
            breaker: Breaker::new(rules.breaker),
            slow_requests: SlowRequests::new(),
            queue: CallQueue::new(rules.of_queue()),
            pending_calls: BTreeMap::new(),
            recent: RecentCalls::default(),
            unsent: UnsentReports::default(),
            sent: SentPasswords::default(),
            marks_expected: 1,
            next_warning: sip::Instant(0),
            next_recheck: sip::Instant(0),
            is_down: false,
            is_slow: false,
            gauges: None,
            health: Health::default(),
            tried_at: None,
            is_unreached: false,
            badly_answered: None,
        };
        let (invalidations, _) = broadcast::channel(INVALIDATION_QUEUE);
        Authoriser {
            backend,
            rules: ArcSwap::from_pointee(rules),
            state: Mutex::new(state),
            invalidations,
            additions: watch::Sender::new(()),
            calls,
            started: Instant::now(),
        }
    }

    /// Answers from the cache, else by a call to billing, else from a stale answer or by `auth.when_down`.
    pub async fn authorise(
        self: &Arc<Self>,
        message: AuthoriseRequest,
    ) -> Result<AuthoriseResponse, NoAnswer> {
        self.authorise_with(message, RequestWait::default()).await
    }

    /// As [`Self::authorise`], for a manager that lets the request wait for its turn.
    pub async fn authorise_with(
        self: &Arc<Self>,
        message: AuthoriseRequest,
        wait: RequestWait,
    ) -> Result<AuthoriseResponse, NoAnswer> {
        let request = match AuthorisationRequest::of(message) {
            Ok(request) => Arc::new(request),
            Err(invalid) => {
                metrics::request(None, "deny");
                return Ok(CheckedResponse::denial(&invalid.to_string()));
            }
        };
        let priority = self.priority(&request, wait);
        let arrived_at = Instant::now();
        let until = arrived_at + wait.longest(&request);
        if let Some(call) = self.covering_call(&request, priority) {
            // Only the cache may lend that answer, because it is about another presentity, and may not be marked.
            result_of(call, until).await;
        }
        let answer = match self.look_up(&request, priority) {
            Lookup::Cached(answer) => Ok(answer),
            Lookup::Pending(call) => match result_of(call, until).await {
                Some(answer) => Ok(answer.for_request(arrived_at)),
                None => self.without_billing(&request),
            },
            Lookup::NotAsked(cause) => self.without_billing(&request).or(Err(cause)),
        };
        metrics::request(Some(request.method), answer.as_ref().map_or("unavailable", outcome));
        answer
    }

    /// Applies `newer` to later requests. The cached answers stay, because during an outage of billing nothing could replace them.
    /// The size of the cache and the lifetime of answers stay as they were at the start.
    pub fn set_rules(&self, newer: Rules) {
        if newer.when_down != self.rules.load().when_down {
            warn_if_open(newer.when_down);
        }
        let mut state = self.state.lock();
        state.cache.set_stale_time(newer.stale_for);
        state.breaker.set_rules(newer.breaker);
        state.queue.set_rules(newer.of_queue());
        self.rules.store(Arc::new(newer));
    }

    /// Returns the invalidations for managers, from now on.
    pub fn changes(self: &Arc<Self>) -> impl Stream<Item = InvalidatedAccounts> + Unpin + use<> {
        // Hold the lock, or a report between these two steps would shift the numbers.
        let state = self.state.lock();
        let mut next = state.sent.reports();
        let received = BroadcastStream::new(self.invalidations.subscribe());
        let authoriser = self.clone();
        received.map(move |received| match received {
            Ok(report) => {
                next += 1;
                report
            }
            // A manager that lags has missed changes, and would keep answers that are outdated. So it drops all answers. That ends no
            // subscription of a former password, so the missed passwords are named.
            Err(Lagged(missed)) => {
                counter!(metrics::LAGGED).increment(1);
                let new_passwords = authoriser.state.lock().sent.of_reports(next..next + missed);
                next += missed;
                InvalidatedAccounts { all: true, new_passwords, ..InvalidatedAccounts::default() }
            }
        })
    }

    /// Returns a value that changes at each [`AccountChange::Added`].
    pub fn additions(&self) -> watch::Receiver<()> {
        self.additions.subscribe()
    }

    /// Returns the changes that arrived while no manager was connected. Call it after [`Self::changes`], so that no change is missed.
    pub fn unsent_changes(&self) -> InvalidatedAccounts {
        self.state.lock().unsent.first_message(self.now())
    }

    /// Returns `auth.stale_seconds`, for which managers refresh a subscription while billing fails.
    pub fn stale_seconds(&self) -> u32 {
        u32::try_from(self.rules.load().stale_for.as_secs()).unwrap_or(u32::MAX)
    }

    /// Returns whether billing's last answer about the account with this URI could not be interpreted, and so may mean a block.
    pub fn is_unclear(&self, account: &str) -> bool {
        PresentityKey::of(account).is_some_and(|account| self.state.lock().cache.is_unclear(&account))
    }

    /// Returns when billing was reached, or at once if `auth.when_down` allows any method while billing is down. `waiting`
    /// is the reason for readiness probes.
    pub async fn reach(&self, waiting: &watch::Sender<Option<String>>) {
        while self.rules.load().when_down.open().is_empty() {
            let Err(reason) = self.connect().await else { break };
            waiting.send_replace(Some(format!("billing was not reached yet: {reason}")));
            sleep(REACH_TIMEOUT).await;
        }
        waiting.send_replace(None);
    }

    /// Requests the list of accounts, unless billing leaves calls unanswered. Billing would leave the list unanswered too, or work on the
    /// list in place of the calls, and each reopened stream of changes makes all managers request the list.
    pub async fn list(&self, request: ListAccountsRequest) -> Result<AccountPieces, Status> {
        // A back end without a list must say so in an outage too. Otherwise the status would show a failing list.
        if !self.backend.may_list() {
            return self.backend.list(request).await;
        }
        let refusal = || Status::unavailable("billing leaves calls unanswered");
        timeout(LIST_WAIT, self.wait_until(|breaker, now| !breaker.is_failing(now)))
            .await
            .map_err(|_| refusal())?;
        let first_piece = async {
            let mut pieces = Box::pin(self.backend.list(request).await?.peekable());
            pieces.as_mut().peek().await;
            Ok(pieces as AccountPieces)
        };
        tokio::select! {
            biased;
            pieces = first_piece => pieces,
            // Billing has begun to hang. Its manager would otherwise wait for the time-out of the list, long after billing has returned.
            () = self.wait_until(Breaker::is_failing) => Err(refusal()),
        }
    }

    /// Returns the health of billing. Answers from the cache say nothing about it.
    pub async fn health(&self) -> Health {
        let of_file = self.backend.health();
        if of_file.is_none() && self.state.lock().begins_test(self.now()) {
            let reached = self.connect().await;
            self.state.lock().report_test(reached);
        }
        let mut state = self.state.lock();
        // Without this the gauge of a slow billing system would stay set until the next call.
        let billing = Some(state.update_metrics(self.now()));
        Health { billing, ..of_file.unwrap_or_else(|| state.health.clone()) }
    }

    /// Applies the back end's changes. Never returns.
    pub async fn follow(&self) {
        let (tell, mut changes) = mpsc::channel(1);
        let apply_change = async {
            while let Some(change) = changes.recv().await {
                self.apply_change(change);
            }
        };
        tokio::join!(self.backend.follow(tell), apply_change);
        std::future::pending().await
    }

    async fn wait_until(&self, condition: fn(&Breaker, sip::Instant) -> bool) {
        while !condition(&self.state.lock().breaker, self.now()) {
            sleep(LIST_STEP).await;
        }
    }

    async fn connect(&self) -> Result<(), String> {
        let reached = timeout(REACH_TIMEOUT, self.backend.reach()).await.map_err(|_| "no answer in time")?;
        reached.map_err(|error| error.to_string())
    }

    /// Finds out whether billing, whose calls are paused, is gone or may only be busy.
    async fn test_connection(&self) {
        // A time-out proves nothing, because a busy server also accepts connections late.
        let is_refused = matches!(timeout(REACH_TIMEOUT, self.backend.reach()).await, Ok(Err(_)));
        let mut state = self.state.lock();
        state.breaker.report_connection(is_refused);
        state.update_metrics(self.now());
    }

    /// Updates the cache before it notifies managers. They may ask again at once, and would otherwise get the old answer and keep it.
    fn apply_change(&self, change: AccountChange) {
        self.state.lock().apply_change(&change);
        let invalidations = match change {
            AccountChange::Lost => return,
            AccountChange::Added => return self.additions.send_replace(()),
            AccountChange::All | AccountChange::Gap => {
                metrics::invalidated("all", 1);
                let gap = change == AccountChange::Gap;
                InvalidatedAccounts { all: true, gap, ..InvalidatedAccounts::default() }
            }
            AccountChange::Accounts(named) => {
                metrics::invalidated("account", named.len());
                let accounts = named.iter().map(PresentityKey::uri).collect();
                InvalidatedAccounts { accounts, ..InvalidatedAccounts::default() }
            }
            AccountChange::Passwords(named) => {
                let accounts: Vec<_> = named.iter().map(PresentityKey::uri).collect();
                InvalidatedAccounts {
                    new_passwords: accounts.clone(),
                    accounts,
                    ..InvalidatedAccounts::default()
                }
            }
        };
        // Hold the lock, or a manager that connects between the failure and `add` would miss the change.
        let mut state = self.state.lock();
        state.sent.add(&invalidations);
        let Err(broadcast::error::SendError(unsent)) = self.invalidations.send(invalidations) else { return };
        let now = self.now();
        let dropped = state.unsent.add(unsent, now);
        counter!(metrics::DROPPED_NAMES).increment(dropped as u64);
        if dropped > 0 && now >= state.next_warning {
            state.next_warning = now + WARNING_INTERVAL;
            warn!(
                dropped,
                "Too many accounts changed while no manager is connected: subscriptions with a former password may go on"
            );
        }
    }

    fn priority(&self, request: &AuthorisationRequest, wait: RequestWait) -> CallPriority {
        if wait.is_background {
            let is_reported = self.state.lock().cache.is_reported(&request.account);
            return if is_reported { CallPriority::Reported } else { CallPriority::Background };
        }
        match request.method {
            Method::Subscribe if request.proof() != Proof::Dialog => CallPriority::NewKey,
            Method::Subscribe | Method::Publish | Method::Register => CallPriority::Registration,
        }
    }

    /// Returns a call of the same account whose answer will probably decide this request too.
    fn covering_call(&self, request: &AuthorisationRequest, priority: CallPriority) -> Option<CallResult> {
        let mut state = self.state.lock();
        if !request.message.accepts_cover || state.marks_expected == 0 {
            return None;
        }
        let mut calls = state.pending_calls.range(calls::keys_of(&request.account)).peekable();
        // Most accounts have no call, and the key is expensive.
        calls.peek()?;
        let cover_key = Some(request.cover_key()?);
        let key = calls.find(|(_, call)| call.request.cover_key() == cover_key)?.0.clone();
        if matches!(state.cache.find(request, self.now()), Some(Found::Fresh(..) | Found::Unconfirmed(..))) {
            return None;
        }
        state.join_call(&key, priority)
    }

    fn look_up(self: &Arc<Self>, request: &Arc<AuthorisationRequest>, priority: CallPriority) -> Lookup {
        let now = self.now();
        let mut state = self.state.lock();
        let known = match state.cache.find(request, now) {
            Some(Found::Fresh(answer, left)) => Some((answer, left)),
            Some(Found::Unconfirmed(answer, left)) if !state.may_recheck(now) => Some((answer, left)),
            _ => None,
        };
        if let Some((answer, left)) = known {
            metrics::cache("fresh");
            return Lookup::Cached(answer.repeated(left));
        }
        metrics::cache("miss");
        if let Some(answer) = self.answer_by_copy(&mut state, request, now) {
            return Lookup::Cached(answer.with_lifetime(answer.lifetime()));
        }
        // If billing checks digests, only requests with the same digest share a call. Otherwise the answer for the right password would
        // admit a wrong one.
        let key = match self.backend.digests() {
            Digests::Read => request.key_with_digest().unwrap_or_else(|| request.key()),
            Digests::Ignored => request.key(),
        };
        if let Some(call) = state.join_call(&key, priority) {
            return Lookup::Pending(call);
        }
        self.queue_call(&mut state, key, request, priority).map_or_else(Lookup::NotAsked, Lookup::Pending)
    }

    fn without_billing(&self, request: &AuthorisationRequest) -> Result<AuthoriseResponse, NoAnswer> {
        let now = self.now();
        let found = self.state.lock().cache.find(request, now);
        let answer = match found {
            Some(Found::Fresh(answer, left) | Found::Unconfirmed(answer, left)) => {
                return Ok(answer.repeated(left));
            }
            Some(Found::Stale(answer)) => answer,
            None => return self.when_down(request),
        };
        metrics::cache("stale");
        // Give a stale answer no lifetime. Otherwise the manager would keep it after billing has returned.
        Ok(answer.repeated(Duration::ZERO))
    }

    fn when_down(&self, request: &AuthorisationRequest) -> Result<AuthoriseResponse, NoAnswer> {
        // `Open` applies only if billing is down. If it also applied while billing is busy or has invalid data for one account, a flood of
        // requests would switch passwords off. Nor does it apply within a dialog, where it would admit a watcher that waits for approval.
        let is_down = self.state.lock().breaker.is_down(self.now());
        match self.rules.load().when_down.of(request.method) {
            Fallback::Open if is_down && request.proof() != Proof::Dialog => {
                metrics::when_down(request.method, "open");
                let decision = Decision::Allow.into();
                Ok(AuthoriseResponse { decision, ..AuthoriseResponse::default() })
            }
            Fallback::Closed | Fallback::Open => {
                metrics::when_down(request.method, "closed");
                Err(NoAnswer::Unavailable)
            }
        }
    }

    fn now(&self) -> sip::Instant {
        sip::Instant(0) + self.started.elapsed()
    }
}

impl CallAnswer {
    /// Returns the response to a request that arrived at `arrived_at`. A manager dates a mark by its request and the age. Without the age,
    /// a request that joined the call after a report would make a mark from before the report cover the reported address.
    fn for_request(self, arrived_at: Instant) -> AuthoriseResponse {
        let age = arrived_at.saturating_duration_since(self.asked_at);
        let answer = if age.is_zero() { self.answer } else { self.answer.aged(age) };
        answer.with_lifetime(answer.lifetime())
    }
}

impl RequestWait {
    /// Returns the time after which the request is answered without billing.
    fn longest(self, request: &AuthorisationRequest) -> Duration {
        request.timeout().map_or(MAX_WAIT, |timeout| timeout.max(self.max.min(MAX_WAIT)))
    }
}

impl State {
    fn begins_test(&mut self, now: sip::Instant) -> bool {
        let is_due = self.tried_at.is_none_or(|at| at + TEST_INTERVAL <= now);
        if is_due {
            self.tried_at = Some(now);
        }
        is_due
    }

    /// A connection disproves only that billing cannot be reached, not that its calls fail.
    fn report_test(&mut self, reached: Result<(), String>) {
        let was_unreached = std::mem::replace(&mut self.is_unreached, reached.is_err());
        match reached {
            Err(reason) => self.health.failed(unix_millis(), format!("billing is not reached: {reason}")),
            Ok(()) if was_unreached || self.health.status() == "unknown" => {
                self.health.succeeded(unix_millis(), [])
            }
            Ok(()) => {}
        }
    }

    fn may_recheck(&mut self, now: sip::Instant) -> bool {
        let may = now >= self.next_recheck;
        if may {
            self.next_recheck = now + RECHECK_INTERVAL;
        }
        may
    }

    fn apply_change(&mut self, change: &AccountChange) {
        match change {
            AccountChange::Added => return,
            AccountChange::Gap => return self.cache.note_gap(),
            _ => {}
        }
        let (AccountChange::Accounts(named) | AccountChange::Passwords(named)) = change else {
            if *change == AccountChange::Lost {
                self.cache.note_loss();
            } else {
                self.cache.expire_all();
            }
            self.pending_calls.values_mut().for_each(|call| call.outdated = true);
            return;
        };
        named.iter().for_each(|account| self.cache.forget(account));
        let named: BTreeSet<_> = named.iter().collect();
        // A call that still waits gets an answer from after the change.
        for (key, call) in self.pending_calls.iter_mut().filter(|(_, call)| call.place.is_none()) {
            let presentity = PresentityKey::of(&call.request.message.presentity);
            call.outdated |=
                named.contains(&key.account) || presentity.is_some_and(|key| named.contains(&key));
        }
    }

    /// Reports the result of a call to the breaker and the health. Returns whether the call has opened the breaker.
    fn report(
        &mut self,
        permit: Permit,
        account: &PresentityKey,
        called: &Result<CheckedResponse, BillingFailure>,
        now: sip::Instant,
    ) -> bool {
        let mut has_opened = false;
        match called {
            // Unreadable data of one account are no failure. Otherwise that account could open the breaker for all others.
            Ok(_) | Err(BillingFailure::Unclear(_)) => self.breaker.answered(permit),
            Err(BillingFailure::Bad(_)) => {
                let known = Some(account).filter(|account| self.cache.has_granted(account));
                self.breaker.answered_badly(permit, known, now);
            }
            Err(BillingFailure::Unanswered(_)) => has_opened = self.breaker.unanswered(permit, now),
        }
        if let Err(BillingFailure::Bad(reason) | BillingFailure::Unclear(reason)) = called
            && now >= self.next_warning
        {
            self.next_warning = now + WARNING_INTERVAL;
            warn!(reason, "Billing gives bad answers");
        }
        let is_down = self.breaker.is_down(now);
        self.report_health(account, called, is_down);
        if !matches!(called, Err(BillingFailure::Unanswered(_))) {
            self.tried_at = Some(now);
            self.is_unreached = false;
        }
        has_opened
    }

    fn report_health(
        &mut self,
        account: &PresentityKey,
        called: &Result<CheckedResponse, BillingFailure>,
        is_down: bool,
    ) {
        match (called, &mut self.badly_answered) {
            (Ok(_) | Err(BillingFailure::Unclear(_)), accounts) => *accounts = Some(BTreeSet::new()),
            (Err(BillingFailure::Bad(_)), Some(accounts)) if accounts.len() < BADLY_ANSWERED => {
                accounts.insert(account.clone());
            }
            _ => {}
        }
        let are_few = self.badly_answered.as_ref().is_some_and(|accounts| accounts.len() < BADLY_ANSWERED);
        match called {
            Ok(_) => self.health.succeeded(unix_millis(), []),
            Err(BillingFailure::Unclear(reason)) if !is_down => {
                self.health.succeeded(unix_millis(), [reason.clone()])
            }
            // A bad answer about a few accounts is no failure of billing, and no new success.
            Err(BillingFailure::Bad(reason)) if are_few && !is_down && !self.health.is_failing() => {
                self.health.succeeded(self.health.last_success, [reason.clone()])
            }
            Err(failure) => self.health.failed(unix_millis(), failure.to_string()),
        }
    }

    /// Sets the gauges, logs when billing becomes slow, down or well, and returns its load.
    fn update_metrics(&mut self, now: sip::Instant) -> BillingLoad {
        let recent = self.recent.load(now);
        let is_down = self.breaker.is_down(now);
        let is_slow = !is_down && (recent.is_slow || self.breaker.is_paused(now));
        match (self.is_down, is_down) {
            (false, true) => {
                let reason = &self.health.last_error;
                warn!(reason, "Billing is down: cached answers are used, and else `auth.when_down`");
            }
            (true, false) if !self.breaker.is_paused(now) => info!("Billing answers again"),
            _ if is_slow && !self.is_slow && now >= self.next_warning => {
                self.next_warning = now + WARNING_INTERVAL;
                warn!(
                    wait_ms = recent.wait_ms,
                    refused = recent.refused,
                    "Billing is slow: requests wait for their turn, and get 503 after 20 s or beyond `auth.queue`"
                );
            }
            _ => {}
        }
        self.is_down = is_down;
        self.is_slow = is_slow;
        let load = BillingLoad {
            queued: self.queue.queued() as u32,
            in_flight: self.queue.in_flight() as u32,
            in_flight_limit: self.queue.limit() as u32,
            is_slow,
            is_down,
            ..recent
        };
        let gauges = self.gauges.get_or_insert_with(metrics::LoadGauges::registered);
        gauges.show_cache(self.cache.len(), self.cache.account_entries());
        gauges.show_calls(&load, self.breaker.state());
        load
    }
}

/// Returns the answer to a call; `None` if the call fails, or has no answer at `until`.
async fn result_of(mut call: CallResult, until: Instant) -> Option<CallAnswer> {
    timeout_at(until, call.wait_for(Option::is_some)).await.ok()?.ok()?.clone()
}

fn warn_if_open(when_down: WhenDown) {
    let open = when_down.open();
    if !open.is_empty() {
        warn!(?open, "While billing is down, these methods are allowed WITHOUT A PASSWORD (auth.when_down)");
    }
}

fn outcome(response: &AuthoriseResponse) -> &'static str {
    match response.decision() {
        Decision::Allow => "allow",
        Decision::Verify => "verify",
        Decision::Pending => "pending",
        Decision::Deny | Decision::Unspecified => "deny",
    }
}

#[cfg(test)]
mod tests;
