//! Metrics of the auth-adapter.

use std::time::Duration;

use ::metrics::{Gauge, counter, gauge, histogram};
use proto::v1::BillingLoad;
use runtime::metric_list;

use crate::breaker::State;
use crate::request::Method;

metric_list! {
    counter QUESTIONS = "vedette_auth_questions_total"
        "Authorisation requests of managers, by SIP `method` and `outcome`: allow, verify, deny, pending, or unavailable when billing did not answer.";
    counter CACHE = "vedette_auth_cache_total"
        "Authorisation requests by what the cache `found`: fresh, stale (used because billing failed) or miss.";
    gauge CACHED = "vedette_auth_cache_entries"
        "Answers of billing in the cache, besides the grants of PUBLISH and REGISTER.";
    gauge CACHED_ACCOUNTS = "vedette_auth_account_entries"
        "Grants of PUBLISH and REGISTER in the cache.";
    counter JOINED = "vedette_auth_joined_total"
        "Authorisation requests that waited for an equal one already sent to billing.";
    counter CALLS = "vedette_auth_calls_total"
        "Calls to billing.";
    counter CALLS_FAILED = "vedette_auth_calls_failed_total"
        "Calls to billing without a usable answer, by `reason`: unanswered (no connection, or too late) or bad (not a valid answer).";
    histogram CALL_SECONDS = "vedette_auth_call_seconds"
        "Duration of a call to billing, in seconds.";
    gauge IN_FLIGHT = "vedette_auth_calls_in_flight"
        "Calls to billing that await their answer.";
    counter FULL = "vedette_auth_calls_full_total"
        "Authorisation requests not sent to billing because the queue of calls was full (auth.queue).";
    gauge IN_FLIGHT_LIMIT = "vedette_auth_calls_in_flight_limit"
        "The present limit of the calls in flight. It falls while billing is slow, and is at most auth.in_flight.";
    gauge QUEUED = "vedette_auth_calls_queued"
        "Calls to billing that wait for their turn.";
    histogram QUEUE_SECONDS = "vedette_auth_queue_seconds"
        "Time for which a call to billing has waited for its turn, in seconds.";
    counter EXPIRED = "vedette_auth_calls_expired_total"
        "Calls to billing that were not made because they had waited too long for their turn.";
    counter SKIPPED = "vedette_auth_calls_skipped_total"
        "Calls to billing that were not made because the last two calls for the same request had timed out.";
    gauge SLOW = "vedette_auth_billing_slow"
        "1 while billing is not down, but calls are paused, or in the last 10 s a call has waited for 0.5 s or was not made; else 0.";
    gauge BREAKER = "vedette_auth_breaker_state"
        "State of the circuit breaker towards billing: 0 closed (billing is asked), 1 half-open (one call is tried), 2 open (billing is not asked).";
    gauge DOWN = "vedette_auth_billing_down"
        "1 while billing counts as down: it refuses connections, or gave no valid answer for 10 s; else 0.";
    counter LOGINS = "vedette_auth_billing_logins_total"
        "Logins at a billing system over HTTP, by `result`: ok or failed.";
    counter WHEN_DOWN = "vedette_auth_when_down_total"
        "Authorisation requests answered without billing while it was down, by SIP `method` and `answer`: open (allowed) or closed (unavailable).";
    counter INVALIDATIONS = "vedette_auth_invalidations_total"
        "Accounts reported as changed, by `scope`: account (each one is counted) or all (counted once).";
    gauge OPEN_STREAMS = "vedette_auth_followers"
        "Managers that receive the changes of accounts.";
    counter LAGGED = "vedette_auth_followers_lagged_total"
        "Times that a manager missed changes of accounts and had to drop all cached answers.";
    counter DROPPED_NAMES = "vedette_auth_invalidations_dropped_total"
        "Names of changed accounts that were dropped, because more than 10,000 arrived while no manager was connected.";
    gauge FOLLOWING = "vedette_auth_billing_followed"
        "1 while billing reports changes of accounts, else 0.";
    counter RELOADS = "vedette_auth_accounts_reloads_total"
        "Changed accounts files that were read again, by `result`: used or refused.";
}

pub(crate) fn request(method: Option<Method>, outcome: &'static str) {
    let method = method.map_or("other", Method::as_str);
    counter!(QUESTIONS, "method" => method, "outcome" => outcome).increment(1);
}

pub(crate) fn cache(found: &'static str) {
    counter!(CACHE, "found" => found).increment(1);
}

pub(crate) fn call(took: Duration, failure: Option<&'static str>) {
    counter!(CALLS).increment(1);
    histogram!(CALL_SECONDS).record(took.as_secs_f64());
    if let Some(reason) = failure {
        counter!(CALLS_FAILED, "reason" => reason).increment(1);
    }
}

/// The gauges that are set before and after each call, so they are not looked up by name each time.
pub(crate) struct LoadGauges {
    cached: Gauge,
    cached_accounts: Gauge,
    down: Gauge,
    slow: Gauge,
    in_flight: Gauge,
    in_flight_limit: Gauge,
    queued: Gauge,
    breaker: Gauge,
}

impl LoadGauges {
    pub fn registered() -> LoadGauges {
        LoadGauges {
            cached: gauge!(CACHED),
            cached_accounts: gauge!(CACHED_ACCOUNTS),
            down: gauge!(DOWN),
            slow: gauge!(SLOW),
            in_flight: gauge!(IN_FLIGHT),
            in_flight_limit: gauge!(IN_FLIGHT_LIMIT),
            queued: gauge!(QUEUED),
            breaker: gauge!(BREAKER),
        }
    }

    pub fn show_cache(&self, entries: usize, account_entries: usize) {
        self.cached.set(entries as f64);
        self.cached_accounts.set(account_entries as f64);
    }

    pub fn show_calls(&self, load: &BillingLoad, breaker: State) {
        self.down.set(f64::from(u8::from(load.is_down)));
        self.slow.set(f64::from(u8::from(load.is_slow)));
        self.in_flight.set(load.in_flight);
        self.in_flight_limit.set(load.in_flight_limit);
        self.queued.set(load.queued);
        self.breaker.set(match breaker {
            State::Closed { .. } => 0.0,
            State::Probing => 1.0,
            State::Open { .. } => 2.0,
        });
    }
}

pub(crate) fn login(succeeded: bool) {
    counter!(LOGINS, "result" => if succeeded { "ok" } else { "failed" }).increment(1);
}

pub(crate) fn when_down(method: Method, answer: &'static str) {
    counter!(WHEN_DOWN, "method" => method.as_str(), "answer" => answer).increment(1);
}

pub(crate) fn invalidated(scope: &'static str, count: usize) {
    counter!(INVALIDATIONS, "scope" => scope).increment(count as u64);
}

/// Counts a manager that receives changes, until it is dropped.
pub(crate) struct OpenStream;

impl OpenStream {
    pub fn new() -> OpenStream {
        gauge!(OPEN_STREAMS).increment(1);
        OpenStream
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        gauge!(OPEN_STREAMS).decrement(1);
    }
}

pub(crate) fn following(follows: bool) {
    gauge!(FOLLOWING).set(f64::from(u8::from(follows)));
}

pub(crate) fn reloaded(used: bool) {
    counter!(RELOADS, "result" => if used { "used" } else { "refused" }).increment(1);
}
