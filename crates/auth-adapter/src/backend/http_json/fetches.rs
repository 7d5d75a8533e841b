//! Fetches each distinct HTTP request once: equal requests share the fetch in progress, and then a copy of its response.
//!
//! The URL usually names only the account, so one response decides the REGISTER of a phone and all its keys.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::backend::BillingFailure;

/// The JSON of a response; `None` if its status says that the account is unknown.
pub type Fetched = Option<Value>;

pub struct Fetches {
    life: Duration,
    in_progress: Mutex<BTreeMap<String, Weak<SharedFetch>>>,
    copies: Mutex<Copies>,
}

type SharedFetch = OnceCell<Result<Fetched, BillingFailure>>;

/// Not a `limits::Cache`, which counts entries: a response may have any size, so this limit is in bytes.
#[derive(Default)]
struct Copies {
    by_request: BTreeMap<Arc<str>, Arc<ResponseCopy>>,
    /// Also has the copies that were replaced or forgotten.
    oldest_first: VecDeque<Arc<ResponseCopy>>,
    bytes: usize,
}

struct ResponseCopy {
    request: Arc<str>,
    /// As text, because a parsed value is many times larger.
    json: Option<Box<str>>,
    expires_at: Instant,
}

/// The size of all copies. Above, the oldest copies are dropped, which costs further requests.
const MAX_BYTES: usize = 16 * 1024 * 1024;
/// The memory of a copy besides its texts.
const OVERHEAD_BYTES: usize = 160;
/// Lifetimes are whole seconds, so an answer from a copy with less time left could not be cached for an outage.
const MIN_LEFT: Duration = Duration::from_secs(1);

impl Fetches {
    /// A copy is used for `life`.
    pub fn new(life: Duration) -> Fetches {
        Fetches { life, in_progress: Mutex::default(), copies: Mutex::default() }
    }

    /// Returns the copy of the response to `request`, with its remaining lifetime.
    pub fn find(&self, request: &str) -> Option<(Fetched, Duration)> {
        let now = Instant::now();
        let mut copies = self.copies.lock();
        copies.trim(now);
        let copy = copies.by_request.get(request)?.clone();
        drop(copies);
        let json = copy.json.as_deref().map(serde_json::from_str).transpose().ok()?;
        Some((json, copy.expires_at - now))
    }

    /// Runs `fetch`, unless a fetch of the same request is in progress. If that one is cancelled, a waiting caller runs its own.
    pub async fn share(
        &self,
        request: &str,
        fetch: impl Future<Output = Result<Fetched, BillingFailure>>,
    ) -> Result<Fetched, BillingFailure> {
        self.join(request).get_or_init(|| fetch).await.clone()
    }

    pub fn keep(&self, request: &str, fetched: &Fetched) {
        let now = Instant::now();
        let json = fetched.as_ref().map(|json| json.to_string().into());
        let expires_at = now + self.life.min(crate::response::MAX_LIFETIME);
        let copy = Arc::new(ResponseCopy { request: request.into(), json, expires_at });
        let mut copies = self.copies.lock();
        copies.bytes += copy.bytes();
        copies.by_request.insert(copy.request.clone(), copy.clone());
        copies.oldest_first.push_back(copy);
        copies.trim(now);
    }

    pub fn forget(&self, request: &str) {
        self.copies.lock().by_request.remove(request);
    }

    /// Forgets the copies of all requests that begin with `prefix`.
    pub fn forget_all(&self, prefix: &str) {
        let by_request = &mut self.copies.lock().by_request;
        let later = by_request.range(Arc::<str>::from(prefix)..).map(|(request, _)| request);
        let requests: Vec<_> = later.take_while(|request| request.starts_with(prefix)).cloned().collect();
        for request in requests {
            by_request.remove(&request);
        }
    }

    fn join(&self, request: &str) -> Arc<SharedFetch> {
        let mut in_progress = self.in_progress.lock();
        let known = in_progress.get(request).and_then(Weak::upgrade);
        if let Some(shared) = known.filter(|shared| !shared.initialized()) {
            return shared;
        }
        // `auth.in_flight` limits the fetches that remain.
        in_progress.retain(|_, shared| shared.strong_count() > 0);
        let shared = Arc::default();
        in_progress.insert(request.to_owned(), Arc::downgrade(&shared));
        shared
    }
}

impl Copies {
    /// Drops the copies that end, and those above the limit.
    fn trim(&mut self, now: Instant) {
        while let Some(oldest) = self
            .oldest_first
            .pop_front_if(|oldest| self.bytes > MAX_BYTES || oldest.expires_at < now + MIN_LEFT)
        {
            self.bytes -= oldest.bytes();
            if self.by_request.get(&oldest.request).is_some_and(|copy| Arc::ptr_eq(copy, &oldest)) {
                self.by_request.remove(&oldest.request);
            }
        }
    }
}

impl ResponseCopy {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.request.len() + self.json.as_ref().map_or(0, |json| json.len())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const LIFE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_copy_has_its_remaining_lifetime_and_ends_with_it() {
        let fetches = Fetches::new(LIFE);
        fetches.keep("alice", &Some(7.into()));

        tokio::time::advance(Duration::from_secs(45)).await;
        assert_eq!(fetches.find("alice"), Some((Some(7.into()), Duration::from_secs(15))));
        assert_eq!(fetches.find("bob"), None);

        tokio::time::advance(Duration::from_secs(15)).await;
        assert_eq!(fetches.find("alice"), None);
    }

    #[tokio::test]
    async fn only_equal_requests_at_the_same_time_share_a_fetch() {
        let (fetches, count) = (Fetches::new(LIFE), Cell::new(0));
        let fetch = async || {
            let number = count.replace(count.get() + 1);
            tokio::task::yield_now().await;
            Ok(Some(number.into()))
        };
        let number = async |request| fetches.share(request, fetch()).await.unwrap().unwrap();

        let together = tokio::join!(number("alice"), number("alice"), number("bob"));

        assert_eq!(together, (0.into(), 0.into(), 1.into()));
        assert_eq!(number("alice").await, 2);
    }

    #[tokio::test]
    async fn above_the_limit_the_oldest_copy_is_dropped() {
        let fetches = Fetches::new(LIFE);
        let requests = ["a", "b"].map(|name| name.repeat(MAX_BYTES / 2));

        requests.iter().for_each(|request| fetches.keep(request, &None));

        assert_eq!(requests.map(|request| fetches.find(&request).is_some()), [false, true]);
    }
}
