//! A cache of answers, of limited size.
//!
//! An answer is *fresh* for the time that billing set, then *stale*: used only while billing fails. A marked answer is also found by the
//! account's requests for other presentities, if the manager asks for that.
//!
//! The answer to a SUBSCRIBE is also a stale answer to its first refresh, about which billing has not been asked yet. From level 6 on
//! managers record a grant themselves, so it needs no such entry.

use std::collections::BTreeMap;
use std::iter::{once, once_with};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::Instant;

use crate::request::{AuthorisationRequest, CacheKey, Fingerprint, Method};
use crate::response::CheckedResponse;

#[derive(Debug)]
pub struct Answers {
    /// The grants of PUBLISH and REGISTER. Only these entries keep an account working while billing fails, so the many keys of phones and
    /// the names that strangers try must not evict them.
    accounts: Entries,
    others: Entries,
    stale_for: Duration,
    /// Counts the reports of changes, from 1. It dates entries and reports.
    reports: u64,
    /// The last report that concerned all answers.
    expired_at: u64,
    /// The last report that any account may have changed. Earlier marks are not lent.
    marks_ended_at: u64,
    /// The last short gap in the stream of changes.
    gap_at: u64,
    /// The last report of each address since `expired_at`, by its hash. Earlier answers about that presentity are not fresh.
    named_at: BTreeMap<u64, u64>,
    /// The hashes of the accounts whose last answer could not be interpreted.
    unclear: Cache<u64, ()>,
}

type Entries = Cache<EntryKey, Entry>;

/// The hash of the account, and the fingerprint of the request, which includes the account.
type EntryKey = (u64, Fingerprint);

#[derive(Clone, Debug)]
struct Entry {
    /// As [`CheckedResponse::pack`] returns it. The equal answers of an account share these bytes.
    answer: Arc<[u8]>,
    /// When billing was called.
    asked_at: Instant,
    /// [`Answers::reports`] when the answer was stored, or [`NEVER_FRESH`].
    reports: u64,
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

/// Dates an answer before every report.
const NEVER_FRESH: u64 = 0;
/// The reported addresses that are remembered. Above, all answers expire.
const MAX_NAMED: usize = 50_000;
/// The accounts with unclear answers that are remembered.
const MAX_UNCLEAR: usize = 10_000;
/// The entries of an account among which an equal answer is searched.
const MAX_COMPARED: usize = 8;

impl Answers {
    /// `account_entries` limits the grants of PUBLISH and REGISTER, and `entries` all other answers.
    pub fn new(entries: usize, account_entries: usize, stale_for: Duration) -> Answers {
        Answers {
            accounts: Cache::new(account_entries),
            others: Cache::new(entries),
            stale_for,
            reports: 1,
            expired_at: 1,
            marks_ended_at: 1,
            gap_at: 1,
            named_at: BTreeMap::new(),
            unclear: Cache::new(MAX_UNCLEAR),
        }
    }

    /// Sets how long expired answers are used. It also applies to the answers that have already expired.
    pub fn set_stale_time(&mut self, stale_for: Duration) {
        self.stale_for = stale_for;
    }

    /// Returns an answer to this request, a fresh one rather than the newest stale one.
    pub fn find(&mut self, request: &AuthorisationRequest, now: Instant) -> Option<Found> {
        let named_at = self.last_report_of_presentity(request);
        let exact = once(Some((request.key(), named_at)));
        let of_digest = once_with(|| Some((request.key_with_digest()?, named_at)));
        // The manager itself compares the age of a marked answer with the reports about the presentity.
        let covering = once(self.key_of_lent_mark(request).map(|key| (key, NEVER_FRESH)));
        let mut newest: Option<(Instant, Found)> = None;
        for (key, fresh_from) in exact.chain(of_digest).chain(covering).flatten() {
            let Some((asked_at, found)) = self.find_key(&key, fresh_from, now) else { continue };
            if !matches!(found, Found::Stale(_)) {
                return Some(found);
            }
            if newest.as_ref().is_none_or(|(newest_at, _)| *newest_at < asked_at) {
                newest = Some((asked_at, found));
            }
        }
        newest.map(|(_, found)| found)
    }

    /// Stores the answer to a call that began at `asked_at`. An answer with the lifetime 0 only removes the earlier answers.
    pub fn put(&mut self, request: &AuthorisationRequest, answer: &CheckedResponse, asked_at: Instant) {
        self.unclear.remove(&hash(&request.account));
        let key = if answer.depends_on_digest { request.key_with_digest() } else { Some(request.key()) };
        let Some(key) = key else { return };
        if request.method == Method::Subscribe && (!answer.is_marked() || answer.lifetime().is_zero()) {
            self.remove_marks(request, answer);
        }
        if answer.lifetime().is_zero() {
            return self.remove_replaced(request, &key, answer);
        }
        let reports = self.reports;
        let packed = answer.pack();
        if request.method != Method::Subscribe && answer.is_grant() && !answer.depends_on_digest {
            self.others.remove(&entry_key(&key));
            return insert(&mut self.accounts, &key, &packed, asked_at, reports);
        }
        // An earlier grant would hide this answer.
        self.accounts.remove(&entry_key(&key));
        insert(&mut self.others, &key, &packed, asked_at, reports);
        if answer.is_marked()
            && let Some((own, without_digest)) = request.cover_key().zip(request.cover_key_without_digest())
        {
            insert(&mut self.others, &own, &packed, asked_at, reports);
            let plain = answer.without_ha1s().pack();
            insert(&mut self.others, &without_digest, &plain, asked_at, reports);
            if let Some(anchor) = anchor_key(request, answer) {
                insert(&mut self.others, &anchor, &plain, asked_at, reports);
            }
        }
        let Some(refresh) = answer.refresh_of(request) else { return };
        let is_in_log = request.message.records_grant && answer.is_grant();
        // An earlier answer to the refresh is replaced in any case. An old denial would otherwise end the new subscription in an outage.
        if is_in_log && self.others.peek(&entry_key(&refresh.key())).is_none() {
            return;
        }
        if let Some(inferred) = answer.for_refresh(&refresh) {
            insert(&mut self.others, &refresh.key(), &inferred.pack(), asked_at, NEVER_FRESH);
        }
    }

    /// Removes the answers for a changed account. They are known to be wrong, so they do not become stale. The answers to its watchers
    /// become stale.
    pub fn forget(&mut self, account: &PresentityKey) {
        self.remove(account);
        if self.named_at.len() >= MAX_NAMED {
            return self.expire_all();
        }
        self.reports += 1;
        self.named_at.insert(hash(account), self.reports);
    }

    /// Returns whether an account was passed to [`Self::forget`] since all answers expired.
    pub fn is_reported(&self, account: &PresentityKey) -> bool {
        self.named_at.contains_key(&hash(account))
    }

    /// Removes the answers for an account whose data cannot be interpreted, and may mean a block.
    pub fn note_unclear(&mut self, account: &PresentityKey) {
        self.remove(account);
        self.unclear.insert(hash(account), ());
    }

    /// Returns whether the last answer for an account was passed to [`Self::note_unclear`].
    pub fn is_unclear(&self, account: &PresentityKey) -> bool {
        self.unclear.peek(&hash(account)).is_some()
    }

    /// Returns whether there is an answer, of any age, that grants this account something. A denial may concern an
    /// account that does not exist.
    pub fn has_granted(&self, account: &PresentityKey) -> bool {
        let mut entries = self.accounts.range(keys_of(account)).chain(self.others.range(keys_of(account)));
        entries.any(|(_, entry)| CheckedResponse::unpack(&entry.answer).is_grant())
    }

    /// Makes all answers stale and ends the marks, because any account may have changed. A user may have begun to approve watchers, and
    /// in an outage a stale mark would show that user to a new watcher.
    pub fn expire_all(&mut self) {
        self.note_loss();
        self.marks_ended_at = self.reports;
    }

    /// Makes all answers and marks stale, because changes are not received.
    pub fn note_loss(&mut self) {
        self.reports += 1;
        self.expired_at = self.reports;
        self.named_at.clear();
    }

    /// Records a short gap in the stream of changes.
    pub fn note_gap(&mut self) {
        self.reports += 1;
        self.gap_at = self.reports;
    }

    /// Returns the number of answers besides those of [`Self::account_entries`].
    pub fn len(&self) -> usize {
        self.others.len()
    }

    /// Returns the number of grants of PUBLISH and REGISTER.
    pub fn account_entries(&self) -> usize {
        self.accounts.len()
    }

    fn last_report_of_presentity(&self, request: &AuthorisationRequest) -> u64 {
        if self.named_at.is_empty() {
            return NEVER_FRESH;
        }
        let presentity = PresentityKey::of(&request.message.presentity);
        presentity
            .and_then(|presentity| self.named_at.get(&hash(&presentity)).copied())
            .unwrap_or(NEVER_FRESH)
    }

    /// Returns an answer, and when billing was called for it. An entry from before the report `fresh_from` is stale.
    fn find_key(&mut self, key: &CacheKey, fresh_from: u64, now: Instant) -> Option<(Instant, Found)> {
        let key = entry_key(key);
        let entry = self.accounts.get(&key).or_else(|| self.others.get(&key))?;
        let age = now - entry.asked_at;
        let answer = CheckedResponse::unpack(&entry.answer).aged(age);
        if age >= answer.lifetime().saturating_add(self.stale_for) {
            return None;
        }
        let left = answer.lifetime().saturating_sub(age);
        let found = if left.is_zero() || entry.reports < self.expired_at.max(fresh_from) {
            Found::Stale(answer.expired(age))
        } else if entry.reports < self.gap_at {
            Found::Unconfirmed(answer, left)
        } else {
            Found::Fresh(answer, left)
        };
        Some((entry.asked_at, found))
    }

    /// Removes the entries that `answer` would replace. In an outage they would otherwise grant what billing has since refused.
    fn remove_replaced(&mut self, request: &AuthorisationRequest, key: &CacheKey, answer: &CheckedResponse) {
        let refresh = answer.refresh_of(request).map(|refresh| refresh.key());
        for key in once(key).chain(&refresh) {
            self.accounts.remove(&entry_key(key));
            self.others.remove(&entry_key(key));
        }
    }

    /// Returns the key of the mark that may be lent for a request.
    fn key_of_lent_mark(&mut self, request: &AuthorisationRequest) -> Option<CacheKey> {
        if !request.message.accepts_cover {
            return None;
        }
        let key = request.cover_key()?;
        let entry =
            self.others.peek(&entry_key(&key)).filter(|entry| entry.reports >= self.marks_ended_at)?;
        if let Some(anchor) = anchor_key(request, &CheckedResponse::unpack(&entry.answer)) {
            self.others.get(&entry_key(&anchor))?;
        }
        Some(key)
    }

    /// Removes all marks of the account for the event of an unmarked answer. Billing may have stopped marking for a user who approves
    /// watchers, and in an outage the marks would still cover that user.
    fn remove_marks(&mut self, request: &AuthorisationRequest, answer: &CheckedResponse) {
        let prefix = request.cover_prefix();
        for account in once(&request.account).chain(&answer.identity()) {
            let account = hash(account);
            self.others.remove_range((account, [prefix, 0])..=(account, [prefix, u64::MAX]));
        }
    }

    fn remove(&mut self, account: &PresentityKey) {
        self.accounts.remove_range(keys_of(account));
        self.others.remove_range(keys_of(account));
    }
}

fn insert(entries: &mut Entries, key: &CacheKey, packed: &[u8], asked_at: Instant, reports: u64) {
    let mut known = entries.range(keys_of(&key.account)).take(MAX_COMPARED).map(|(_, entry)| &entry.answer);
    let equal = known.find(|known| ***known == *packed).cloned();
    drop(known);
    let answer = equal.unwrap_or_else(|| packed.into());
    entries.insert(entry_key(key), Entry { answer, asked_at, reports });
}

/// Returns the key, under the main address, of the entry without which the mark of a login name is not lent. A recheck names only the main
/// address, so its unmarked answer could not end that mark otherwise.
fn anchor_key(request: &AuthorisationRequest, mark: &CheckedResponse) -> Option<CacheKey> {
    let main = mark.identity().filter(|main| *main != request.account)?;
    Some(CacheKey { account: main, rest: [request.cover_prefix(), 0] })
}

fn entry_key(key: &CacheKey) -> EntryKey {
    (hash(&key.account), key.rest)
}

/// Returns the range of all keys of an account.
fn keys_of(account: &PresentityKey) -> RangeInclusive<EntryKey> {
    let account = hash(account);
    (account, [0; 2])..=(account, [u64::MAX; 2])
}

/// Two accounts with the same hash lose their answers together, which costs only calls.
fn hash(account: &PresentityKey) -> u64 {
    placement::hash(account.as_str().as_bytes())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proto::v1::{AuthoriseRequest, AuthoriseResponse, Decision, Digest, Proof};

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

    fn verify_at(milliseconds: u64) -> CheckedResponse {
        verify().expired(Duration::from_millis(milliseconds))
    }

    fn alice(change: impl FnOnce(&mut AuthoriseRequest)) -> AuthorisationRequest {
        let mut message = request("alice", "n").message;
        change(&mut message);
        AuthorisationRequest::of(message).unwrap()
    }

    fn cache() -> Answers {
        Answers::new(100, 100, Duration::from_secs(600))
    }

    #[test]
    fn an_answer_is_fresh_then_stale_then_gone() {
        let mut cache = cache();
        let alice = request("alice", "n");
        cache.put(&alice, &verify(), Instant(0));

        let left = Duration::from_secs(20);
        assert_eq!(cache.find(&alice, Instant(MINUTE - 20_000)), Some(Found::Fresh(verify(), left)));
        assert_eq!(cache.find(&alice, Instant(MINUTE)), Some(Found::Stale(verify_at(MINUTE))));
        assert_eq!(cache.find(&alice, Instant(11 * MINUTE - 1)), Some(Found::Stale(verify_at(11 * MINUTE))));
        let expired = [1, 11 * MINUTE].map(|age| verify_at(age).repeated(Duration::ZERO).expired_seconds);
        assert_eq!(expired, [Some(1), Some(600)]);
        assert_eq!(cache.find(&alice, Instant(11 * MINUTE)), None);
    }

    #[test]
    fn an_ha1_serves_every_digest_and_a_checked_digest_itself_alone() {
        let mut cache = cache();
        cache.put(&request("alice", "n1"), &verify(), Instant(0));
        for decision in [Decision::Allow, Decision::Deny] {
            cache.put(&request("bob", "n1"), &answer(decision, "", 60), Instant(0));

            assert_matches!(cache.find(&request("bob", "n1"), Instant(1)), Some(Found::Fresh(..)));
            assert_eq!(cache.find(&request("bob", "n2"), Instant(1)), None);
        }

        assert_matches!(cache.find(&request("alice", "n2"), Instant(1)), Some(Found::Fresh(..)));
    }

    #[test]
    fn an_answer_without_a_lifetime_is_not_cached() {
        let mut cache = cache();
        cache.put(&request("alice", "n"), &answer(Decision::Allow, "", 0), Instant(0));

        assert_eq!(cache.find(&request("alice", "n"), Instant(0)), None);
    }

    #[test]
    fn an_answer_without_a_lifetime_removes_the_earlier_grants() {
        let mut cache = cache();
        let subscribe = request("alice", "n");
        let register = alice(|message| message.method = "REGISTER".into());

        for request in [&subscribe, &register] {
            cache.put(request, &verify(), Instant(0));
            cache.put(request, &answer(Decision::Deny, &"ab".repeat(16), 0), Instant(MINUTE));
        }

        for request in [&subscribe, &subscribe.refresh("").unwrap(), &register] {
            assert_eq!(cache.find(request, Instant(MINUTE)), None);
        }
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
        assert_matches!(cache.find(&request("bob", "n"), Instant(1)), Some(Found::Fresh(..)));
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

        assert_eq!(cache.find(&alice, Instant(1)), Some(Found::Stale(verify_at(1))));
        cache.put(&alice, &verify(), Instant(2));
        assert_matches!(cache.find(&alice, Instant(3)), Some(Found::Fresh(..)));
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
        assert_matches!(cache.find(&alice, Instant(1_001)), Some(Found::Fresh(..)));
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

    #[test]
    fn subscriptions_and_denials_evict_no_grant_of_a_register_but_its_own_denial_does() {
        let mut cache = cache();
        let register = alice(|message| message.method = "REGISTER".into());
        cache.put(&register, &verify(), Instant(0));
        let denial = answer(Decision::Deny, &"ab".repeat(16), 60);

        for number in 0..1000 {
            cache.put(&request(&format!("u{number}"), "n"), &verify(), Instant(0));
            let stranger =
                AuthoriseRequest { account: format!("sip:x{number}@lab.test"), ..register.message.clone() };
            cache.put(&AuthorisationRequest::of(stranger).unwrap(), &denial, Instant(0));
        }

        assert_eq!(cache.find(&register, Instant(MINUTE)), Some(Found::Stale(verify_at(MINUTE))));
        cache.put(&register, &denial, Instant(MINUTE));
        assert_eq!(
            cache.find(&register, Instant(MINUTE)),
            Some(Found::Fresh(denial, Duration::from_secs(60)))
        );
    }

    #[test]
    fn only_a_manager_that_records_no_grant_gets_an_entry_for_the_refresh() {
        for (records_grant, expected) in [(false, Some(false)), (true, None)] {
            let mut cache = cache();
            let subscribe = alice(|message| message.records_grant = records_grant);

            cache.put(&subscribe, &verify(), Instant(0));

            let found = cache.find(&subscribe.refresh("").unwrap(), Instant(1));
            assert_eq!(found.map(|found| matches!(found, Found::Fresh(..))), expected);
        }
    }

    #[test]
    fn a_grant_in_the_log_still_replaces_an_older_denial_of_its_refresh() {
        let mut cache = cache();
        let subscribe = alice(|message| message.records_grant = true);
        let refresh = subscribe.refresh("").unwrap();
        cache.put(&subscribe, &answer(Decision::Deny, &"ab".repeat(16), 60), Instant(0));
        assert_matches!(cache.find(&refresh, Instant(1)), Some(Found::Stale(answer)) if !answer.is_grant());

        cache.put(&subscribe, &verify(), Instant(1));

        assert_matches!(cache.find(&refresh, Instant(2)), Some(Found::Stale(answer)) if answer.is_grant());
    }

    #[test]
    fn a_marked_answer_is_lent_with_its_age_to_requests_that_accept_it() {
        let mut cache = cache();
        let marked = AuthoriseResponse { covers_tenant: true, ..verify().repeated(Duration::MAX) };
        let marked = CheckedResponse::check(marked, &request("alice", "n"), Digests::Read).unwrap();
        cache.put(&request("alice", "n"), &marked, Instant(0));
        let mut lent = |accepts_cover, proof, at| {
            let request = alice(|message| {
                message.presentity = "sip:carol@lab.test".into();
                message.accepts_cover = accepts_cover;
                message.set_proof(proof);
            });
            let response = match cache.find(&request, Instant(at))? {
                Found::Fresh(answer, left) | Found::Unconfirmed(answer, left) => answer.repeated(left),
                Found::Stale(answer) => answer.repeated(Duration::ZERO),
            };
            Some((response.decision(), response.ha1_md5.len(), response.cache_seconds, response.age_ms))
        };

        assert_eq!(lent(true, Proof::Digest, 1_000), Some((Decision::Verify, 32, 59, 1_001)));
        assert_eq!(lent(true, Proof::Dialog, 1_000), Some((Decision::Allow, 0, 59, 1_001)));
        assert_eq!(lent(true, Proof::Digest, MINUTE), Some((Decision::Verify, 32, 0, 60_001)));
        assert_eq!(lent(false, Proof::Digest, 1_000), None);
    }

    /// Returns a cache with a mark for the login name alice, and her request for another key.
    fn cache_with_mark(identity: &str) -> (Answers, AuthorisationRequest) {
        let mut cache = cache();
        let identity = identity.to_owned();
        let marked = AuthoriseResponse { covers_tenant: true, identity, ..verify().repeated(Duration::MAX) };
        let marked = CheckedResponse::check(marked, &request("alice", "n"), Digests::Read).unwrap();
        cache.put(&request("alice", "n"), &marked, Instant(0));
        let carol = alice(|message| {
            message.presentity = "sip:carol@lab.test".into();
            message.accepts_cover = true;
        });
        (cache, carol)
    }

    #[test]
    fn a_mark_outlasts_a_time_without_reports_but_no_report_about_all_accounts() {
        let (mut cache, carol) = cache_with_mark("");

        cache.note_gap();
        cache.note_loss();
        assert_matches!(cache.find(&carol, Instant(1)), Some(Found::Stale(_)));
        cache.expire_all();

        assert_eq!(cache.find(&carol, Instant(1)), None);
    }

    #[test]
    fn an_unmarked_answer_removes_the_marks_of_its_account_and_event_whatever_their_proof_and_login() {
        for main in ["sip:alice@lab.test", "sip:101@lab.test"] {
            for (event, is_kept) in [("", false), ("dialog", true)] {
                let (mut cache, carol) = cache_with_mark(main);
                let recheck = alice(|message| {
                    message.account = main.into();
                    message.event = event.into();
                    message.set_proof(Proof::Dialog);
                });
                let allowed = AuthoriseResponse {
                    decision: Decision::Allow.into(),
                    cache_seconds: 60,
                    ..AuthoriseResponse::default()
                };
                let allowed = CheckedResponse::check(allowed, &recheck, Digests::Read).unwrap();

                cache.put(&recheck, &allowed, Instant(1));

                assert_eq!(cache.find(&carol, Instant(2)).is_some(), is_kept, "{main} {event}");
            }
        }
    }

    #[test]
    fn the_answers_about_a_changed_presentity_are_stale_until_the_next_call() {
        let mut cache = cache();
        let [bob, carol] =
            ["bob", "carol"].map(|user| alice(|message| message.presentity = format!("sip:{user}@lab.test")));
        cache.put(&bob, &verify(), Instant(0));
        cache.put(&carol, &verify(), Instant(0));

        cache.forget(&PresentityKey::of("sip:bob@lab.test").unwrap());

        assert_eq!(cache.find(&bob, Instant(1)), Some(Found::Stale(verify_at(1))));
        assert_matches!(cache.find(&carol, Instant(1)), Some(Found::Fresh(..)));
        cache.put(&bob, &verify(), Instant(1));
        assert_matches!(cache.find(&bob, Instant(2)), Some(Found::Fresh(..)));
    }
}
