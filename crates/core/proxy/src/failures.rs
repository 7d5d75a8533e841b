//! Counts the requests of phones that got 503, 504 or no answer in the last seconds, for the verdict. A served request costs nothing here.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use sip::{Instant, Message};

use crate::local_addresses::LocalAddresses;

/// A failure counts for this many seconds.
const SECONDS: usize = 10;
/// The most domains that are reported for one server; the failures of further domains are only in the sum. Pings can name no more.
pub const MAX_DOMAINS: usize = 4_096;
/// A request without an answer for this long counts as failed. It is given up only after 32 s, which is too late for the status.
const MAX_WAIT: Duration = Duration::from_secs(5);
const SEARCH_EVERY: Duration = Duration::from_secs(1);

/// The failed requests at one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerFailures {
    /// The position of an upstream; `None` for the managers.
    pub upstream: Option<usize>,
    /// The upstream answers nothing. The requests are then counted since its last message.
    pub is_silent: bool,
    pub total: FailureCount,
    /// Each domain of an upstream has the total, because its phones have no other server.
    pub domains: Vec<(String, FailureCount)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailureCount {
    pub requests: u32,
    /// The number of seconds in which a request has failed.
    pub seconds: u32,
}

/// The failures in each of the last seconds.
#[derive(Debug, Default)]
pub(crate) struct RecentFailures([(u64, u32); SECONDS]);

/// The requests that the managers have failed.
#[derive(Debug, Default)]
pub(crate) struct ManagerFailures {
    total: RecentFailures,
    by_domain: BTreeMap<String, RecentFailures>,
    search: OverdueSearch,
}

/// Finds each request that has waited too long, once.
#[derive(Debug, Default)]
pub(crate) struct OverdueSearch {
    searched_at: Instant,
}

impl RecentFailures {
    pub fn record(&mut self, now: Instant) {
        let present = now.0 / 1_000;
        let (second, requests) = &mut self.0[present as usize % SECONDS];
        if *second != present {
            *second = present;
            *requests = 0;
        }
        *requests = requests.saturating_add(1);
    }

    pub fn count(&self, now: Instant) -> FailureCount {
        let mut count = FailureCount::default();
        for (second, requests) in self.0 {
            if requests > 0 && now.0 / 1_000 < second + SECONDS as u64 {
                count.requests = count.requests.saturating_add(requests);
                count.seconds += 1;
            }
        }
        count
    }
}

impl ManagerFailures {
    pub fn record(&mut self, request: &Message, local: &LocalAddresses, now: Instant) {
        // A scanner that does not know the domains must not raise an alert.
        let Some(domain) = served_domain(request, local) else { return };
        self.total.record(now);
        if self.by_domain.len() < MAX_DOMAINS || self.by_domain.contains_key(&domain) {
            self.by_domain.entry(domain).or_default().record(now);
        }
    }

    /// See [`OverdueSearch::take_arrivals`].
    pub fn take_overdue_arrivals(&mut self, now: Instant) -> Option<Range<Instant>> {
        let arrivals = self.search.take_arrivals(now)?;
        self.by_domain.retain(|_, failures| failures.count(now).requests > 0);
        Some(arrivals)
    }

    pub fn report(&self, now: Instant) -> Option<ServerFailures> {
        let total = self.total.count(now);
        if total.requests == 0 {
            return None;
        }
        let domains = self.by_domain.iter().map(|(domain, failures)| (domain.clone(), failures.count(now)));
        Some(ServerFailures { upstream: None, is_silent: false, total, domains: domains.collect() })
    }
}

impl OverdueSearch {
    /// Returns, once a second, the times of arrival of the requests that have waited too long since the last result.
    pub fn take_arrivals(&mut self, now: Instant) -> Option<Range<Instant>> {
        if now - self.searched_at < SEARCH_EVERY {
            return None;
        }
        let arrival = |at: Instant| Instant(at.0.saturating_sub(MAX_WAIT.as_millis() as u64));
        let since = std::mem::replace(&mut self.searched_at, now);
        Some(arrival(since)..arrival(now))
    }
}

/// Returns the domain of the sender if it is served. Any sender can write other domains, and would fill the table with them.
pub(crate) fn served_domain(request: &Message, local: &LocalAddresses) -> Option<String> {
    let sender = local.user_of(request.from().ok()?.uri)?;
    local.serves(sender.domain()).then(|| sender.domain().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_counts_for_ten_seconds() {
        let mut failures = RecentFailures::default();

        for at in [1_000, 1_900, 4_000] {
            failures.record(Instant(at));
        }

        let counts = [10_999, 11_000, 14_000].map(|now| failures.count(Instant(now)));
        assert_eq!(counts.map(|count| (count.requests, count.seconds)), [(3, 2), (1, 1), (0, 0)]);
    }
}
