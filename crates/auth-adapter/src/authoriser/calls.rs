//! The way of a call to billing: into the queue, past the breaker, to the back end, and its answer into the cache.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ::metrics::{counter, histogram};
use placement::PresentityKey;
use proto::v1::AuthoriseResponse;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::{
    Authoriser, CallAnswer, CallResult, MARKS_EXPECTED_FOR, MAX_CALLS, NoAnswer, PendingCall, State,
};
use crate::backend::BillingFailure;
use crate::breaker::Permit;
use crate::metrics;
use crate::queue::{CallOutcome, CallPriority, Turn};
use crate::request::{AuthorisationRequest, CacheKey, Method};
use crate::response::CheckedResponse;

/// A call that waits for its turn. Dropping it fails its requests.
pub(super) struct QueuedCall {
    key: CacheKey,
    request: Arc<AuthorisationRequest>,
    result: watch::Sender<Option<CallAnswer>>,
}

/// A call in flight. Dropping it, also by a panic, removes the call from the list and passes its turn on; otherwise all later equal
/// requests would join a call that has ended.
struct CallGuard {
    authoriser: Arc<Authoriser>,
    call: QueuedCall,
    turn: Turn,
    permit: Option<Permit>,
    outcome: CallOutcome,
}

impl Authoriser {
    /// Queues a call. Fails while calls are paused, and if the domain has its share of the queue.
    pub(super) fn queue_call(
        self: &Arc<Self>,
        state: &mut State,
        key: CacheKey,
        request: &Arc<AuthorisationRequest>,
        priority: CallPriority,
    ) -> Result<CallResult, NoAnswer> {
        let now = self.now();
        if state.breaker.is_paused(now) || self.skips_call(state, &key, now) {
            return Err(NoAnswer::Unavailable);
        }
        let (sender, result) = watch::channel(None);
        let call = QueuedCall { key: key.clone(), request: request.clone(), result: sender };
        let domain = request.account.domain();
        let Ok(place) = state.queue.push(call, domain, priority, now) else {
            debug!(domain, "The queue of calls to billing is full (`auth.queue`)");
            counter!(metrics::FULL).increment(1);
            state.recent.refused(now);
            return Err(NoAnswer::QueueFull);
        };
        let pending = PendingCall {
            request: request.clone(),
            result: result.clone(),
            place: Some(place),
            outdated: false,
        };
        state.pending_calls.insert(key, pending);
        self.start_calls(state, now);
        Ok(result)
    }

    /// Returns and caches the answer, if the back end has it from the call for another request.
    pub(super) fn answer_by_copy(
        &self,
        state: &mut State,
        request: &AuthorisationRequest,
        now: sip::Instant,
    ) -> Option<CheckedResponse> {
        let answer = self.check(self.backend.authorise_by_copy(request)?, request).ok()?;
        state.cache.put(request, &answer, now);
        Some(answer)
    }

    fn check(
        &self,
        mut response: AuthoriseResponse,
        request: &AuthorisationRequest,
    ) -> Result<CheckedResponse, BillingFailure> {
        // A mark relies on the list of accounts, which is up to ten minutes old while billing reports no changes.
        response.covers_tenant &= self.backend.reports_changes();
        CheckedResponse::check(response, request, self.backend.digests())
            .map_err(|bad| BillingFailure::Bad(format!("the answer of billing is invalid: {bad}")))
    }

    /// Returns whether the calls for a request pause, and counts the skipped call.
    fn skips_call(&self, state: &State, key: &CacheKey, now: sip::Instant) -> bool {
        let is_paused = state.slow_requests.is_paused(key, self.rules.load().breaker.open, now);
        if is_paused {
            debug!(account = %key.account, "Two calls for this request have timed out, so its calls pause");
            counter!(metrics::SKIPPED).increment(1);
        }
        is_paused
    }

    /// Starts the calls whose turn has come.
    fn start_calls(self: &Arc<Self>, state: &mut State, now: sip::Instant) {
        while let Some((call, turn)) = state.queue.pop(now) {
            // One receiver is that of the pending call. A call that all requests have left would only delay those that still wait.
            let is_wanted = call.result.receiver_count() > 1;
            if !is_wanted {
                counter!(metrics::EXPIRED).increment(1);
                state.recent.refused(now);
            }
            // An answer without billing takes no time. As a call it would make billing look faster than it is.
            let has_waited = is_wanted && !turn.waited.is_zero();
            let copied = has_waited.then(|| self.answer_by_copy(state, &call.request, now)).flatten();
            let needs_billing = is_wanted && copied.is_none() && !self.skips_call(state, &call.key, now);
            if let Some(answer) = copied {
                call.result.send_replace(Some(CallAnswer { answer, asked_at: Instant::now() }));
            }
            // A pause of the breaker empties the queue, so that its requests get their stale answers, or go to another adapter.
            let Some(permit) = needs_billing.then(|| state.breaker.admit(now)).flatten() else {
                state.pending_calls.remove(&call.key);
                state.queue.finish(turn, CallOutcome::Unmade, now);
                continue;
            };
            if let Some(pending) = state.pending_calls.get_mut(&call.key) {
                pending.place = None;
                // The answer will be newer than any change during the wait.
                pending.outdated = false;
            }
            histogram!(metrics::QUEUE_SECONDS).record(turn.waited.as_secs_f64());
            state.recent.began(turn.waited, now);
            self.calls.spawn("call to billing", self.clone().make_call(call, turn, permit));
        }
        state.update_metrics(now);
    }

    async fn make_call(self: Arc<Self>, call: QueuedCall, turn: Turn, permit: Permit) {
        // Create the guard inside the task. A runtime that stops drops a new task at once, while `start_calls` holds the lock.
        let mut guard = CallGuard {
            authoriser: self.clone(),
            call,
            turn,
            permit: Some(permit),
            outcome: CallOutcome::Unmade,
        };
        let has_paused_calls = guard.run().await;
        drop(guard);
        if has_paused_calls {
            self.test_connection().await;
        }
    }
}

impl State {
    /// Returns the result of a pending call for a further request, whose priority the call then has at least.
    pub(super) fn join_call(&mut self, key: &CacheKey, priority: CallPriority) -> Option<CallResult> {
        let call = self.pending_calls.get_mut(key)?;
        if let Some(place) = call.place.take_if(|place| priority < place.priority) {
            call.place = Some(self.queue.requeue(place, priority));
        }
        counter!(metrics::JOINED).increment(1);
        Some(call.result.clone())
    }

    fn note_mark(&mut self, request: &AuthorisationRequest, answer: &CheckedResponse) {
        if answer.is_marked() {
            self.marks_expected = MARKS_EXPECTED_FOR;
        } else if request.method == Method::Subscribe && answer.is_grant() {
            self.marks_expected = self.marks_expected.saturating_sub(1);
        }
    }

    /// Moves the waiting calls of an account behind the others of its domain. The keys of one phone with a slow account would otherwise
    /// time out one after the other, and pause the calls of all accounts.
    fn postpone_calls(&mut self, key: &CacheKey) {
        for (_, call) in self.pending_calls.range_mut(keys_of(&key.account)) {
            if let Some(place) = call.place.take() {
                let priority = place.priority;
                call.place = Some(self.queue.requeue(place, priority));
            }
        }
    }
}

impl CallGuard {
    /// Calls billing, and passes a valid answer to the cache and the requests. Returns whether a failure has opened the breaker.
    async fn run(&mut self) -> bool {
        let QueuedCall { key, request, result } = &self.call;
        let deadline = self.authoriser.rules.load().deadline;
        let until = Instant::now() + deadline;
        for _ in 0..MAX_CALLS {
            let began = self.authoriser.now();
            let asked_at = Instant::now();
            let called = self.call_backend(deadline, until).await;
            let mut state = self.authoriser.state.lock();
            let now = self.authoriser.now();
            let mut has_opened = false;
            if let Some(permit) = self.permit.take() {
                has_opened = state.report(permit, &request.account, &called, now);
            }
            let call = state.pending_calls.get_mut(key);
            let outdated = call.is_some_and(|call| std::mem::take(&mut call.outdated));
            match called {
                Ok(answer) if !outdated => {
                    self.outcome = CallOutcome::Answered;
                    state.slow_requests.answered(key);
                    state.note_mark(request, &answer);
                    state.cache.put(request, &answer, began);
                    result.send_replace(Some(CallAnswer { answer, asked_at }));
                }
                // The account changed during the call. Ask again, or the answer from before the change would be cached.
                Ok(_) => continue,
                // The account may be blocked now, so its cached answers must not be used.
                Err(BillingFailure::Unclear(_)) => state.cache.note_unclear(&request.account),
                Err(BillingFailure::Unanswered(_)) => {
                    self.outcome = CallOutcome::Unanswered;
                    state.postpone_calls(key);
                    // A quick failure, such as a connection that a restart has closed, costs billing nothing and is worth a repetition.
                    if now - began >= deadline / 2 {
                        state.slow_requests.timed_out(key, began, now);
                    }
                }
                Err(BillingFailure::Bad(_)) => {}
            }
            return has_opened;
        }
        false
    }

    async fn call_backend(
        &self,
        deadline: Duration,
        until: Instant,
    ) -> Result<CheckedResponse, BillingFailure> {
        let backend = &self.authoriser.backend;
        let request = &self.call.request;
        let began = Instant::now();
        let called = match timeout_at(until, backend.authorise(request, deadline)).await {
            Ok(Ok(response)) => self.authoriser.check(response, request),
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
        let mut state = self.authoriser.state.lock();
        let now = self.authoriser.now();
        state.pending_calls.remove(&self.call.key);
        if let Some(permit) = self.permit.take() {
            state.breaker.unanswered(permit, now);
        }
        state.recent.ended(now - self.turn.began, self.outcome == CallOutcome::Answered, now);
        state.queue.finish(self.turn, self.outcome, now);
        self.authoriser.start_calls(&mut state, now);
    }
}

/// Returns the range of the keys of all calls of an account.
pub(super) fn keys_of(account: &PresentityKey) -> RangeInclusive<CacheKey> {
    let key = |rest| CacheKey { account: account.clone(), rest };
    key([0; 2])..=key([u64::MAX; 2])
}
