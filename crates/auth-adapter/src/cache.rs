//! A cache of answers, of limited size.
//!
//! An answer is *fresh* for the time that billing set, then *stale*: used only while billing fails. The answer to a SUBSCRIBE
//! is also a stale answer to its first refresh, about which billing has not been asked yet.

use std::ops::RangeInclusive;
use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::Instant;

use crate::request::{AuthorisationRequest, CacheKey};
use crate::response::CheckedResponse;

#[derive(Debug)]
pub struct Answers {
    /// Evicted answers cost further calls. Boxed, because a B-tree moves its values, and leaves a third of their places empty.
    entries: Cache<CacheKey, Box<Entry>>,
    stale_for: Duration,
    /// Incremented when all answers expire.
    expiry_count: u64,
    /// Incremented after each short gap in the stream of changes.
    gap_count: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    answer: CheckedResponse,
    expiry_count: u64,
    gap_count: u64,
    fresh_until: Instant,
    /// Billing gave the answer to another request, so it is never fresh.
    is_inferred: bool,
}

#[derive(Debug, PartialEq)]
pub enum Found {
    /// May be used, with its remaining lifetime.
    Fresh(CheckedResponse, Duration),
    /// As `Fresh`, but a change may have been missed since. To be confirmed by a call, unless there are too many.
    Unconfirmed(CheckedResponse, Duration),
    /// May be used while billing fails.
    Stale(CheckedResponse),
}

impl Answers {
    pub fn new(entries: usize, stale_for: Duration) -> Answers {
        Answers { entries: Cache::new(entries), stale_for, expiry_count: 0, gap_count: 0 }
    }

    /// Sets how long expired answers are used. It also applies to the answers that have already expired.
    pub fn set_stale_time(&mut self, stale_for: Duration) {
        self.stale_for = stale_for;
    }

    /// Returns an answer to this request, a fresh one rather than a stale one.
    pub fn find(&mut self, request: &AuthorisationRequest, now: Instant) -> Option<Found> {
        let for_any_digest = self.find_key(&request.key(), now);
        if matches!(for_any_digest, Some(Found::Fresh(..) | Found::Unconfirmed(..))) {
            return for_any_digest;
        }
        let with_digest = request.key_with_digest().and_then(|key| self.find_key(&key, now));
        match with_digest {
            Some(Found::Fresh(..) | Found::Unconfirmed(..)) => with_digest,
            _ => for_any_digest.or(with_digest),
        }
    }

    /// Stores an answer, unless its lifetime is 0.
    pub fn put(&mut self, request: &AuthorisationRequest, answer: &CheckedResponse, now: Instant) {
        let key = if answer.depends_on_digest { request.key_with_digest() } else { Some(request.key()) };
        if let Some(key) = key.filter(|_| !answer.lifetime().is_zero()) {
            let fresh_until = now + answer.lifetime();
            let Answers { expiry_count, gap_count, .. } = *self;
            let entry = |answer, is_inferred| {
                Box::new(Entry { answer, expiry_count, gap_count, fresh_until, is_inferred })
            };
            if let Some((refresh, inferred)) = answer.for_refresh(request) {
                self.entries.insert(refresh.key(), entry(inferred, true));
            }
            self.entries.insert(key, entry(answer.clone(), false));
        }
    }

    /// Removes the answers for a changed account. They are known to be wrong, so they do not become stale.
    pub fn forget(&mut self, account: &PresentityKey) {
        self.entries.remove_range(keys_of(account));
    }

    /// Returns whether there is an answer, of any age, that grants this account something. A denial may concern an
    /// account that does not exist.
    pub fn has_granted(&self, account: &PresentityKey) -> bool {
        self.entries.range(keys_of(account)).any(|(_, entry)| entry.answer.is_grant())
    }

    /// Makes all answers stale, because any account may have changed.
    pub fn expire_all(&mut self) {
        self.expiry_count += 1;
    }

    /// Records a short gap in the stream of changes.
    pub fn note_gap(&mut self) {
        self.gap_count += 1;
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    fn find_key(&mut self, key: &CacheKey, now: Instant) -> Option<Found> {
        let entry = self.entries.get(key)?;
        let (answer, left) = (entry.answer.clone(), entry.fresh_until - now);
        if entry.expiry_count == self.expiry_count && !left.is_zero() && !entry.is_inferred {
            let is_doubtful = entry.gap_count != self.gap_count;
            return Some(if is_doubtful {
                Found::Unconfirmed(answer, left)
            } else {
                Found::Fresh(answer, left)
            });
        }
        (now < entry.fresh_until + self.stale_for).then_some(Found::Stale(answer))
    }
}

/// Returns the range of all keys of an account.
fn keys_of(account: &PresentityKey) -> RangeInclusive<CacheKey> {
    let key = |rest| CacheKey { account: account.clone(), rest };
    key([0; 32])..=key([255; 32])
}

#[cfg(test)]
mod tests {
    use proto::v1::{AuthoriseRequest, AuthoriseResponse, Decision, Digest};

    use super::*;
    use crate::response::Digests;

    const MINUTE: u64 = 60_000;

    fn request(account: &str, nonce: &str) -> AuthorisationRequest {
        AuthorisationRequest::of(AuthoriseRequest {
            account: format!("sip:{account}@lab.test"),
            method: "SUBSCRIBE".into(),
            digest: Some(Digest { nonce: nonce.into(), ..Digest::default() }),
            ..AuthoriseRequest::default()
        })
        .unwrap()
    }

    fn answer(decision: Decision, ha1_md5: &str, cache_seconds: u32) -> CheckedResponse {
        let decision = decision.into();
        let response = AuthoriseResponse {
            decision,
            cache_seconds,
            ha1_md5: ha1_md5.into(),
            ..AuthoriseResponse::default()
        };
        CheckedResponse::check(response, &request("alice", "n"), Digests::Read).unwrap()
    }

    fn verify() -> CheckedResponse {
        answer(Decision::Verify, &"ab".repeat(16), 60)
    }

    fn cache() -> Answers {
        Answers::new(100, Duration::from_secs(600))
    }

    #[test]
    fn an_answer_is_fresh_then_stale_then_gone() {
        let mut cache = cache();
        let alice = request("alice", "n");
        cache.put(&alice, &verify(), Instant(0));

        let left = Duration::from_secs(20);
        assert_eq!(cache.find(&alice, Instant(MINUTE - 20_000)), Some(Found::Fresh(verify(), left)));
        assert_eq!(cache.find(&alice, Instant(MINUTE)), Some(Found::Stale(verify())));
        assert_eq!(cache.find(&alice, Instant(11 * MINUTE - 1)), Some(Found::Stale(verify())));
        assert_eq!(cache.find(&alice, Instant(11 * MINUTE)), None);
    }

    #[test]
    fn an_ha1_serves_every_digest_and_a_checked_digest_itself_alone() {
        let mut cache = cache();
        cache.put(&request("alice", "n1"), &verify(), Instant(0));
        for decision in [Decision::Allow, Decision::Deny] {
            cache.put(&request("bob", "n1"), &answer(decision, "", 60), Instant(0));

            assert!(matches!(cache.find(&request("bob", "n1"), Instant(1)), Some(Found::Fresh(..))));
            assert_eq!(cache.find(&request("bob", "n2"), Instant(1)), None);
        }

        assert!(matches!(cache.find(&request("alice", "n2"), Instant(1)), Some(Found::Fresh(..))));
    }

    #[test]
    fn an_answer_without_a_lifetime_is_not_cached() {
        let mut cache = cache();
        cache.put(&request("alice", "n"), &answer(Decision::Allow, "", 0), Instant(0));

        assert_eq!(cache.find(&request("alice", "n"), Instant(0)), None);
    }

    #[test]
    fn only_the_answers_of_a_changed_account_are_removed() {
        let mut cache = cache();
        for account in ["alice", "bob"] {
            cache.put(&request(account, "n"), &verify(), Instant(0));
        }
        cache.put(&request("alice", "n"), &answer(Decision::Allow, "", 60), Instant(0));

        cache.forget(&PresentityKey::of("sip:alice@lab.test").unwrap());

        assert_eq!(cache.find(&request("alice", "n"), Instant(1)), None);
        assert!(matches!(cache.find(&request("bob", "n"), Instant(1)), Some(Found::Fresh(..))));
    }

    #[test]
    fn only_a_grant_of_any_age_counts_as_granted() {
        let mut cache = cache();
        cache.put(&request("alice", "n"), &verify(), Instant(0));
        cache.put(&request("bob", "n"), &answer(Decision::Deny, "", 60), Instant(0));
        cache.expire_all();

        let granted =
            ["alice", "bob", "carol"].map(|account| cache.has_granted(&request(account, "n").account));

        assert_eq!(granted, [true, false, false]);
    }

    #[test]
    fn expired_answers_are_stale_until_the_next_call() {
        let mut cache = cache();
        let alice = request("alice", "n");
        cache.put(&alice, &verify(), Instant(0));

        cache.expire_all();

        assert_eq!(cache.find(&alice, Instant(1)), Some(Found::Stale(verify())));
        cache.put(&alice, &verify(), Instant(2));
        assert!(matches!(cache.find(&alice, Instant(3)), Some(Found::Fresh(..))));
    }

    #[test]
    fn after_a_gap_answers_are_unconfirmed_until_the_next_call() {
        let mut cache = cache();
        let alice = request("alice", "n");
        cache.put(&alice, &verify(), Instant(0));

        cache.note_gap();

        let left = Duration::from_secs(59);
        assert_eq!(cache.find(&alice, Instant(1_000)), Some(Found::Unconfirmed(verify(), left)));
        cache.put(&alice, &verify(), Instant(1_000));
        assert!(matches!(cache.find(&alice, Instant(1_001)), Some(Found::Fresh(..))));
    }

    #[test]
    fn a_full_cache_keeps_recently_used_answers() {
        let mut cache = cache();
        let alice = request("alice", "n");
        cache.put(&alice, &verify(), Instant(0));

        for number in 0..1000 {
            cache.put(&request(&format!("u{number}"), "n"), &verify(), Instant(0));
            assert!(cache.find(&alice, Instant(1)).is_some(), "lost after {number}");
            assert!(cache.len() <= 100);
        }
        assert_eq!(cache.find(&request("u1", "n"), Instant(1)), None);
    }
}
