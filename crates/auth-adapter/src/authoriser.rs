//! Authorises requests: from the cache, else by one call for all equal requests, else by the fallback while billing
//! fails.
//!
//! The rules are values (`request`, `response`, `cache`, `breaker`); this file adds the clock and the back end. The
//! lock is never held during a call, so a slow billing system does not delay requests that the cache can answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use placement::PresentityKey;
use proto::v1::{AuthoriseRequest, AuthoriseResponse, Decision, Health, InvalidatedAccounts, Proof};
use runtime::Phase;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::backend::{AccountChange, Backend, BillingFailure, unix_millis};
use crate::breaker::{Breaker, Permit};
use crate::cache::{Answers, Found};
use crate::config::{Fallback, Rules, WhenDown};
use crate::metrics;
use crate::request::{AuthorisationRequest, CacheKey};
use crate::response::{CheckedResponse, Digests};

/// Calls for one request if the account changes during each of them. After the last one the request fails.
const MAX_CALLS: usize = 3;
/// Calls whose tasks have not run yet. Further requests wait for the runtime, but never for billing.
const MAX_UNSTARTED: usize = 16;
/// Invalidations that a manager may lag behind. A manager that lags more is sent `all`.
const INVALIDATION_QUEUE: usize = 64;
/// Bad answers are logged once in this time; all are counted.
const WARNING_INTERVAL: std::time::Duration = std::time::Duration::from_secs(10);
/// After a short gap in the stream of changes, one cached answer is confirmed by a call in this time. So a stream
/// that breaks repeatedly does not disable the cache.
const RECHECK_INTERVAL: std::time::Duration = std::time::Duration::from_millis(50);

/// The timeout of the first connection to billing, and the pause before the next attempt.
const REACH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

/// Without a call in this time, the question about the health of billing opens a connection as a test.
const TEST_INTERVAL: std::time::Duration = std::time::Duration::from_secs(15);

/// The health of billing fails when so many accounts have had bad answers since the last valid one.
const BADLY_ANSWERED: usize = 5;

/// Authorises requests by one back end.
///
/// Call [`Self::authorise`] for each request. Meanwhile run [`Self::follow`], which applies changes of accounts to the cache,
/// and once [`Self::reach`], which reports readiness. Each manager reads its invalidations from [`Self::changes`].
pub struct Authoriser {
    backend: Arc<dyn Backend>,
    rules: ArcSwap<Rules>,
    state: Mutex<State>,
    invalidations: broadcast::Sender<InvalidatedAccounts>,
    /// Runs each call in a task of its own. Inside its first request, a call would end with that request while equal ones still wait.
    calls: Phase,
    unstarted_calls: watch::Sender<usize>,
    started: Instant,
}

struct State {
    cache: Answers,
    breaker: Breaker,
    pending_calls: BTreeMap<CacheKey, PendingCall>,
    next_warning: sip::Instant,
    next_recheck: sip::Instant,
    /// Whether billing was down after the last call.
    is_down: bool,
    health: Health,
    /// When billing was last called or tested.
    tried_at: Option<sip::Instant>,
    /// Whether the last test could not connect.
    is_unreached: bool,
    /// The accounts with a bad answer since the last valid one; `None` before the first valid answer.
    badly_answered: Option<BTreeSet<PresentityKey>>,
}

/// A call in progress.
struct PendingCall {
    /// The response; the sender is dropped if the call failed.
    result: watch::Receiver<Option<CheckedResponse>>,
    /// The account changed since the call began, so its answer may be from before the change and the call is repeated.
    outdated: bool,
}

/// Billing fails, and the cache has no usable answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "billing gives no usable answer, and none is cached: retry later, or read the cause in the log of the auth-adapter"
)]
pub struct Unavailable;

#[expect(clippy::large_enum_variant, reason = "it is returned once and never stored")]
enum Lookup {
    Cached(AuthoriseResponse),
    Pending(watch::Receiver<Option<CheckedResponse>>),
    Unavailable,
}

impl Authoriser {
    pub fn new(backend: Arc<dyn Backend>, rules: Rules, calls: Phase) -> Authoriser {
        warn_if_open(rules.when_down);
        let state = State {
            cache: Answers::new(rules.cache_entries, rules.stale_for),
            breaker: Breaker::new(rules.breaker),
            pending_calls: BTreeMap::new(),
            next_warning: sip::Instant(0),
            next_recheck: sip::Instant(0),
            is_down: false,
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
            calls,
            unstarted_calls: watch::Sender::new(0),
            started: Instant::now(),
        }
    }

    /// Answers from the cache, else by a call to billing, else from a stale answer or by `auth.when_down`.
    pub async fn authorise(
        self: &Arc<Self>,
        message: AuthoriseRequest,
    ) -> Result<AuthoriseResponse, Unavailable> {
        let request = match AuthorisationRequest::of(message) {
            Ok(request) => Arc::new(request),
            Err(invalid) => {
                metrics::request(None, "deny");
                return Ok(CheckedResponse::denial(&invalid.to_string()));
            }
        };
        self.let_calls_start().await;
        let answer = match self.look_up(&request) {
            Lookup::Cached(answer) => Ok(answer),
            Lookup::Pending(call) => match Authoriser::wait(&request, call).await {
                Some(answer) => Ok(answer.with_lifetime(answer.lifetime())),
                None => self.without_billing(&request),
            },
            Lookup::Unavailable => self.without_billing(&request),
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
        self.rules.store(Arc::new(newer));
    }

    /// Returns the invalidations for managers, from now on.
    pub fn changes(&self) -> broadcast::Receiver<InvalidatedAccounts> {
        self.invalidations.subscribe()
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

    /// Returns the health of billing. Answers from the cache say nothing about it.
    pub async fn health(&self) -> Health {
        if let Some(of_file) = self.backend.health() {
            return of_file;
        }
        if self.state.lock().begins_test(self.now()) {
            let reached = self.connect().await;
            self.state.lock().report_test(reached);
        }
        self.state.lock().health.clone()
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

    async fn connect(&self) -> Result<(), String> {
        let reached = timeout(REACH_TIMEOUT, self.backend.reach()).await.map_err(|_| "no answer in time")?;
        reached.map_err(|error| error.to_string())
    }

    /// Updates the cache before it notifies managers. They may ask again at once, and would otherwise get the old answer and keep it.
    fn apply_change(&self, change: AccountChange) {
        self.state.lock().apply_change(&change);
        let invalidations = match change {
            AccountChange::Lost => return,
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
        };
        // This fails only if no manager is connected, and then no manager waits for the change.
        let _ = self.invalidations.send(invalidations);
    }

    /// Waits until the tasks of most earlier calls have run. Otherwise a burst of requests would use up `auth.in_flight` before its first
    /// call starts, however fast the back end is. A semaphore would leave its permits with the stream of a manager that does not read.
    async fn let_calls_start(&self) {
        let max = self.rules.load().in_flight.clamp(1, MAX_UNSTARTED);
        let mut unstarted = self.unstarted_calls.subscribe();
        // The wait cannot fail, because the sender lives as long as `self`.
        drop(unstarted.wait_for(|count| *count < max).await);
    }

    fn look_up(self: &Arc<Self>, request: &Arc<AuthorisationRequest>) -> Lookup {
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
        // If billing checks digests, only requests with the same digest share a call. Otherwise the answer for the right password would
        // admit a wrong one.
        let key = match self.backend.digests() {
            Digests::Read => request.key_with_digest().unwrap_or_else(|| request.key()),
            Digests::Ignored => request.key(),
        };
        if let Some(call) = state.pending_calls.get(&key) {
            metrics::joined();
            return Lookup::Pending(call.result.clone());
        }
        if state.pending_calls.len() >= self.rules.load().in_flight {
            metrics::full();
            return Lookup::Unavailable;
        }
        let Some(permit) = state.breaker.admit(now) else { return Lookup::Unavailable };
        let (result_sender, result) = watch::channel(None);
        state.pending_calls.insert(key.clone(), PendingCall { result: result.clone(), outdated: false });
        state.update_metrics();
        let guard = CallGuard { authoriser: self.clone(), key, permit: Some(permit) };
        self.unstarted_calls.send_modify(|count| *count += 1);
        self.calls.spawn("call to billing", guard.run(request.clone(), result_sender));
        Lookup::Pending(result)
    }

    async fn wait(
        request: &AuthorisationRequest,
        mut call: watch::Receiver<Option<CheckedResponse>>,
    ) -> Option<CheckedResponse> {
        let result = call.wait_for(Option::is_some);
        // A call ends at its own deadline, so a request without a timeout waits no longer than that.
        let result = match request.timeout() {
            Some(max_wait) => timeout(max_wait, result).await.ok()?,
            None => result.await,
        };
        result.ok()?.clone()
    }

    fn without_billing(&self, request: &AuthorisationRequest) -> Result<AuthoriseResponse, Unavailable> {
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
        Ok(answer.repeated(std::time::Duration::ZERO))
    }

    fn when_down(&self, request: &AuthorisationRequest) -> Result<AuthoriseResponse, Unavailable> {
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
                Err(Unavailable)
            }
        }
    }

    fn now(&self) -> sip::Instant {
        sip::Instant(0) + self.started.elapsed()
    }
}

/// A call in progress. Dropping it, also by a panic, removes the call from the list; otherwise all later equal requests would join a call
/// that has ended.
struct CallGuard {
    authoriser: Arc<Authoriser>,
    key: CacheKey,
    permit: Option<Permit>,
}

impl CallGuard {
    async fn run(
        mut self,
        request: Arc<AuthorisationRequest>,
        result_sender: watch::Sender<Option<CheckedResponse>>,
    ) {
        self.authoriser.unstarted_calls.send_modify(|count| *count -= 1);
        let deadline = self.authoriser.rules.load().deadline;
        let until = Instant::now() + deadline;
        for _ in 0..MAX_CALLS {
            let called = self.call(&request, deadline, until).await;
            let mut state = self.authoriser.state.lock();
            let now = self.authoriser.now();
            if let Some(permit) = self.permit.take() {
                state.report(permit, &request.account, &called, now);
            }
            let call = state.pending_calls.get_mut(&self.key);
            let outdated = call.is_some_and(|call| std::mem::take(&mut call.outdated));
            match called {
                Ok(answer) if !outdated => {
                    state.cache.put(&request, &answer, now);
                    result_sender.send_replace(Some(answer));
                    return;
                }
                // The account changed during the call. Ask again, or the answer from before the change would be cached.
                Ok(_) => {}
                // The account may be blocked now, so its cached answers must not be used.
                Err(BillingFailure::Unclear(_)) => return state.cache.forget(&request.account),
                Err(_) => return,
            }
        }
    }

    async fn call(
        &self,
        request: &AuthorisationRequest,
        deadline: std::time::Duration,
        until: Instant,
    ) -> Result<CheckedResponse, BillingFailure> {
        let backend = &self.authoriser.backend;
        let began = Instant::now();
        let called = match timeout_at(until, backend.authorise(request, deadline)).await {
            Ok(Ok(response)) => CheckedResponse::check(response, request, backend.digests())
                .map_err(|bad| BillingFailure::Bad(format!("the answer of billing is invalid: {bad}"))),
            Ok(Err(failure)) => Err(failure),
            Err(_) => Err(BillingFailure::Unanswered(format!(
                "no answer within {} ms (`auth.deadline_ms`)",
                deadline.as_millis()
            ))),
        };
        metrics::call(began.elapsed(), called.as_ref().err().map(BillingFailure::label));
        called
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let now = self.authoriser.now();
        let mut state = self.authoriser.state.lock();
        state.pending_calls.remove(&self.key);
        if let Some(permit) = self.permit.take() {
            state.breaker.unanswered(permit, now);
        }
        state.update_metrics();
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
        if *change == AccountChange::Gap {
            return self.cache.note_gap();
        }
        let AccountChange::Accounts(named) = change else {
            self.cache.expire_all();
            self.pending_calls.values_mut().for_each(|call| call.outdated = true);
            return;
        };
        named.iter().for_each(|account| self.cache.forget(account));
        let named: BTreeSet<_> = named.iter().collect();
        for (key, call) in &mut self.pending_calls {
            call.outdated |= named.contains(&key.account);
        }
    }

    /// Reports the result of a call to the breaker, and logs changes of its state.
    fn report(
        &mut self,
        permit: Permit,
        account: &PresentityKey,
        called: &Result<CheckedResponse, BillingFailure>,
        now: sip::Instant,
    ) {
        match called {
            // Unreadable data of one account are no failure. Otherwise that account could open the breaker for all others.
            Ok(_) | Err(BillingFailure::Unclear(_)) => self.breaker.answered(permit),
            Err(BillingFailure::Bad(_)) => {
                let known = Some(account).filter(|account| self.cache.has_granted(account));
                self.breaker.answered_badly(permit, known, now);
            }
            Err(BillingFailure::Unanswered(_)) => self.breaker.unanswered(permit, now),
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
        let was_down = std::mem::replace(&mut self.is_down, is_down);
        if was_down == is_down {
            return;
        }
        match called {
            Err(failure) if is_down => {
                let reason = failure.to_string();
                warn!(reason, "Billing is down: cached answers are used, and else `auth.when_down`");
            }
            _ => info!("Billing answers again"),
        }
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

    fn update_metrics(&self) {
        metrics::gauges(self.cache.len(), self.pending_calls.len(), self.breaker.state(), self.is_down);
    }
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
