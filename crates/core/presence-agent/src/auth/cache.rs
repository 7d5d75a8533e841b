//! Caches answers of billing for the time that billing allows.
//!
//! An answer with an HA1 is valid for every digest of that user name; each digest is checked against the HA1. An
//! answer to a digest that billing checked itself is valid for that digest only, so that another client's wrong
//! password neither uses nor replaces it. Both also apply to requests of the account that are identified by a
//! dialog or a trusted peer. A marked answer is also stored without its presentity, and `coverage` decides where it applies.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use limits::Cache;
use placement::PresentityKey;
use sip::{Instant, Secret};

use crate::auth::coverage::{Coverage, Mark};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Digest, Proof, Subject};

/// There is an answer for each watcher of each presentity, so keys are fingerprints, equal answers of an account are shared, and answers
/// are dropped when they expire.
#[derive(Debug)]
pub(crate) struct AuthorisationCache {
    answers: Cache<Key, Entry>,
    fingerprints: Secret,
    next_sweep: Instant,
    /// Until then an answer for a single digest may be valid. Most billing systems return HA1s, and then the key of a digest, which is the
    /// longest one, is never computed.
    digests_until: Instant,
}

/// The hash of the account, and the fingerprint of the subject with the [`Basis`].
type Key = (u64, [u8; 16]);

#[derive(Clone, Debug)]
struct Entry {
    until: Instant,
    /// The number of billing's reports before the answer.
    reports: u64,
    answer: Arc<CachedAnswer>,
}

#[derive(Debug, PartialEq)]
struct CachedAnswer {
    /// The address in From, to which [`Authorisation::owns_watcher`] refers; `None` if that is the account.
    watcher: Option<String>,
    /// Billing has named the requested presentity as its own main address. `authorisation` then lacks that address, so that the answers for
    /// the keys of a phone are equal.
    confirms_presentity: bool,
    /// Only of a mark; see [`Mark::asked_at`].
    asked_at: Option<Instant>,
    authorisation: Authorisation,
}

/// The proof that an answer covers.
enum Basis<'a> {
    /// Any proof of the account.
    Account,
    /// The HA1 of the user name and the realm of this digest.
    Secret(&'a Digest),
    /// The digest that billing checked.
    Digest(&'a Digest),
}

/// The interval at which expired answers are dropped.
const SWEEP_EVERY: Duration = Duration::from_secs(2);
/// The entries of an account among which an equal answer is searched.
const MAX_COMPARED: usize = 8;

impl AuthorisationCache {
    pub fn new(capacity: usize, secret: &Secret) -> AuthorisationCache {
        let (answers, fingerprints) = (Cache::new(capacity), secret.derive("answers"));
        AuthorisationCache { answers, fingerprints, next_sweep: Instant(0), digests_until: Instant(0) }
    }

    /// Returns the answer to this question, with its remaining lifetime.
    pub fn get(
        &self,
        question: &AuthorisationRequest,
        coverage: &Coverage,
        now: Instant,
    ) -> Option<Authorisation> {
        let AuthorisationRequest { subject, watcher, .. } = question;
        let find = |basis| {
            let Entry { until, reports, answer } = self.answers.peek(&self.key(subject, basis))?;
            let is_for_watcher = *watcher == subject.account || answer.watcher.as_ref() == Some(watcher);
            // A reported presentity may be new, or have another user or tenant.
            let is_valid = now < *until && !coverage.was_named_since(&subject.presentity, *reports);
            (is_valid && is_for_watcher)
                .then(|| Authorisation { cache: *until - now, ..answer.about(subject) })
        };
        match &question.proof {
            Proof::Dialog | Proof::Asserted(_) | Proof::Vouched(_) => find(Basis::Account),
            Proof::Digest(digest) => {
                let of_user = find(Basis::Secret(digest));
                debug_assert!(
                    of_user.as_ref().is_none_or(Authorisation::has_secret),
                    "an answer without an HA1 counts for one digest only"
                );
                if of_user.is_none() && now < self.digests_until {
                    return find(Basis::Digest(digest));
                }
                of_user
            }
        }
    }

    /// Returns the marked answer for the account, the event and the watcher of a question, with its remaining lifetime.
    pub fn mark(&self, question: &AuthorisationRequest, now: Instant) -> Option<(Mark<'_>, Duration)> {
        let basis = match &question.proof {
            Proof::Dialog | Proof::Asserted(_) | Proof::Vouched(_) => Basis::Account,
            Proof::Digest(digest) => Basis::Secret(digest),
        };
        let Entry { until, answer, .. } = self.answers.peek(&self.key_of_mark(question, basis))?;
        let mark = Mark { answer: &answer.authorisation, asked_at: answer.asked_at? };
        (now < *until).then(|| (mark, *until - now))
    }

    pub fn put_mark(&mut self, question: &AuthorisationRequest, mark: &Mark<'_>, now: Instant) {
        debug_assert!(mark.answer.is_marked(question), "an answer without an HA1 covers no digest");
        if mark.answer.cache.is_zero() {
            return;
        }
        let authorisation = mark.answer.clone();
        let answer = CachedAnswer {
            watcher: None,
            confirms_presentity: false,
            asked_at: Some(mark.asked_at),
            authorisation,
        };
        let entry = Entry { until: now + mark.answer.cache, reports: 0, answer: Arc::new(answer) };
        if let Proof::Digest(digest) = &question.proof {
            self.answers.insert(self.key_of_mark(question, Basis::Secret(digest)), entry.clone());
        }
        self.answers.insert(self.key_of_mark(question, Basis::Account), entry);
    }

    pub fn put(
        &mut self,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        coverage: &Coverage,
        now: Instant,
    ) {
        if authorisation.cache.is_zero() {
            return;
        }
        let AuthorisationRequest { subject, proof, .. } = question;
        let bases = match proof {
            Proof::Dialog | Proof::Asserted(_) | Proof::Vouched(_) => [Some(Basis::Account), None],
            Proof::Digest(digest) if authorisation.has_secret() => {
                [Some(Basis::Account), Some(Basis::Secret(digest))]
            }
            Proof::Digest(digest) => {
                self.digests_until = self.digests_until.max(now + authorisation.cache);
                let is_proven =
                    matches!(authorisation.decision, BillingDecision::Allow | BillingDecision::Pending);
                [is_proven.then_some(Basis::Account), Some(Basis::Digest(digest))]
            }
        };
        let answer = self.share(&subject.account, CachedAnswer::new(question, authorisation.clone()));
        let entry = Entry { until: now + authorisation.cache, reports: coverage.count(), answer };
        for basis in bases.into_iter().flatten() {
            self.answers.insert(self.key(subject, basis), entry.clone());
        }
    }

    pub fn forget(&mut self, account: &str) {
        self.answers.remove_range(keys_of(account));
    }

    /// Limits the remaining validity of all entries to `life`.
    pub fn shorten(&mut self, life: Duration, now: Instant) {
        for Entry { until, .. } in self.answers.values_mut() {
            *until = (*until).min(now + life);
        }
    }

    pub fn forget_all(&mut self) {
        self.answers.clear();
    }

    /// Drops the expired answers. Returns whether answers were dropped for lack of room since the last call.
    pub fn forget_old(&mut self, now: Instant) -> bool {
        if self.next_sweep <= now {
            self.next_sweep = now + SWEEP_EVERY;
            self.answers.retain(|entry| now < entry.until);
        }
        self.answers.take_evictions() > 0
    }

    fn share(&self, account: &str, answer: CachedAnswer) -> Arc<CachedAnswer> {
        let mut known =
            self.answers.range(keys_of(account)).take(MAX_COMPARED).map(|(_, entry)| &entry.answer);
        known.find(|known| ***known == answer).cloned().unwrap_or_else(|| Arc::new(answer))
    }

    fn key(&self, Subject { account, method, event, presentity }: &Subject, basis: Basis<'_>) -> Key {
        self.key_of([account, method, event, presentity], basis)
    }

    /// No method has the name "mark", so no other answer has this key.
    fn key_of_mark(&self, question: &AuthorisationRequest, basis: Basis<'_>) -> Key {
        self.key_of([&question.subject.account, "mark", &question.subject.event, &question.watcher], basis)
    }

    /// `subject` begins with the account.
    fn key_of(&self, subject: [&str; 4], basis: Basis<'_>) -> Key {
        let parts = subject.map(str::as_bytes);
        let fingerprint = match basis {
            Basis::Account => self.fingerprints.fingerprint(&parts),
            Basis::Secret(digest) => {
                let [account, method, event, presentity] = parts;
                let [username, realm] = [digest.username(), digest.realm()].map(str::as_bytes);
                self.fingerprints.fingerprint(&[account, method, event, presentity, username, realm])
            }
            Basis::Digest(digest) => {
                let parts: Vec<_> = parts.into_iter().chain(digest.parts().map(str::as_bytes)).collect();
                self.fingerprints.fingerprint(&parts)
            }
        };
        (placement::hash(subject[0].as_bytes()), fingerprint)
    }
}

impl CachedAnswer {
    fn new(question: &AuthorisationRequest, mut authorisation: Authorisation) -> CachedAnswer {
        let AuthorisationRequest { subject, watcher, .. } = question;
        let watcher = (*watcher != subject.account).then(|| watcher.clone());
        let confirmed = authorisation.presentity.take_if(|main| main.as_str() == subject.presentity);
        authorisation.age = Duration::ZERO;
        CachedAnswer { watcher, confirms_presentity: confirmed.is_some(), asked_at: None, authorisation }
    }

    fn about(&self, subject: &Subject) -> Authorisation {
        let mut authorisation = self.authorisation.clone();
        if self.confirms_presentity {
            authorisation.presentity = Some(PresentityKey::restored(&subject.presentity));
        }
        authorisation
    }
}

fn keys_of(account: &str) -> RangeInclusive<Key> {
    let account = placement::hash(account.as_bytes());
    (account, [0; 16])..=(account, [u8::MAX; 16])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache_of_ten() -> AuthorisationCache {
        AuthorisationCache::new(10, &Secret::new("secret"))
    }

    fn unreported() -> Coverage {
        Coverage::new(Instant(0))
    }

    fn asks(account: &str, proof: Proof) -> AuthorisationRequest {
        AuthorisationRequest::of_publisher(account, proof, "lab.test")
    }

    fn digest(response: &str) -> Proof {
        let header = format!("Digest username=a, realm=lab.test, nonce=n, uri=u, response=\"{response}\"");
        let credentials = sip::digest::Credentials::parse(header.as_bytes()).unwrap();
        Proof::Digest(Box::new(Digest::new(&credentials, "PUBLISH", b"")))
    }

    fn authorisation(decision: BillingDecision, ha1: &str) -> Authorisation {
        let cache = Duration::from_secs(60);
        Authorisation { decision, ha1_md5: ha1.into(), cache, ..Authorisation::allowed() }
    }

    fn bob(proof: Proof) -> AuthorisationRequest {
        asks("bob@lab.test", proof)
    }

    /// Returns whether a new digest, the same digest, and a refresh in a dialog find the answer to digest "1".
    fn found_after(authorisation: &Authorisation) -> [bool; 3] {
        let mut cache = cache_of_ten();
        cache.put(&bob(digest("1")), authorisation, &unreported(), Instant(0));
        [digest("2"), digest("1"), Proof::Dialog]
            .map(|proof| cache.get(&bob(proof), &unreported(), Instant(1)).is_some())
    }

    #[test]
    fn an_answer_about_one_address_in_from_is_not_valid_for_another() {
        let from = |watcher: &str| AuthorisationRequest { watcher: watcher.into(), ..bob(digest("1")) };
        let mut cache = cache_of_ten();

        cache.put(
            &from("102@lab.test"),
            &Authorisation { owns_watcher: true, ..authorisation(BillingDecision::Verify, "aa") },
            &unreported(),
            Instant(0),
        );

        let found = ["102@lab.test", "bob@lab.test", "boss@lab.test"]
            .map(|watcher| cache.get(&from(watcher), &unreported(), Instant(1)).is_some());
        assert_eq!(found, [true, true, false]);
    }

    #[test]
    fn the_keys_of_a_phone_share_equal_answers_and_each_key_gets_its_own_answer_back() {
        use BillingDecision::{Allow, Deny};
        let keys =
            [("ann", "ann", Allow), ("eve", "eve", Allow), ("201", "ann", Allow), ("boss", "boss", Deny)];
        let keys = keys.map(|(asked, main, decision)| {
            let asked = format!("{asked}@lab.test");
            let question =
                AuthorisationRequest::of_subscription("bob@lab.test", "dialog", &asked, "lab.test");
            let presentity = Some(PresentityKey::restored(&format!("{main}@lab.test")));
            (question, Authorisation { presentity, ..authorisation(decision, "aa") })
        });
        let mut cache = cache_of_ten();

        for (question, answer) in &keys {
            cache.put(question, answer, &unreported(), Instant(0));
        }

        for (question, answer) in keys {
            assert_eq!(cache.get(&question, &unreported(), Instant(0)), Some(answer));
        }
        let shared = cache.answers.range(..).filter(|(_, entry)| Arc::strong_count(&entry.answer) > 1);
        assert_eq!(shared.count(), 2);
    }

    #[test]
    fn an_answer_with_an_ha1_is_valid_for_every_digest_and_in_a_dialog() {
        assert_eq!(found_after(&authorisation(BillingDecision::Verify, "aa")), [true, true, true]);
        assert_eq!(found_after(&authorisation(BillingDecision::Deny, "aa")), [true, true, true]);
    }

    #[test]
    fn an_answer_to_a_digest_checked_by_billing_is_valid_for_that_digest_only() {
        assert_eq!(found_after(&authorisation(BillingDecision::Allow, "")), [false, true, true]);
        assert_eq!(found_after(&authorisation(BillingDecision::Pending, "")), [false, true, true]);
    }

    #[test]
    fn a_digest_refused_by_billing_does_not_deny_other_proofs_of_the_account() {
        assert_eq!(found_after(&authorisation(BillingDecision::Deny, "")), [false, true, false]);
    }

    #[test]
    fn an_answer_is_valid_for_its_cache_time_and_its_account_only() {
        let mut cache = cache_of_ten();
        cache.put(&bob(Proof::Dialog), &authorisation(BillingDecision::Allow, ""), &unreported(), Instant(0));

        assert!(cache.get(&bob(Proof::Asserted("x".into())), &unreported(), Instant(59_999)).is_some());
        assert!(cache.get(&bob(Proof::Dialog), &unreported(), Instant(60_000)).is_none());
        assert!(cache.get(&asks("carol@lab.test", Proof::Dialog), &unreported(), Instant(0)).is_none());
    }

    #[test]
    fn expired_answers_leave_the_memory() {
        let (mut cache, carol) = (cache_of_ten(), asks("carol@lab.test", Proof::Dialog));
        cache.put(
            &bob(digest("1")),
            &authorisation(BillingDecision::Verify, "aa"),
            &unreported(),
            Instant(0),
        );
        cache.put(&carol, &authorisation(BillingDecision::Allow, ""), &unreported(), Instant(1));

        let has_overflowed = cache.forget_old(Instant(60_000));

        assert_eq!((has_overflowed, cache.answers.len()), (false, 1));
        assert!(cache.get(&carol, &unreported(), Instant(60_000)).is_some());
    }

    #[test]
    fn shortening_never_extends_the_validity() {
        let mut cache = cache_of_ten();
        cache.put(&bob(Proof::Dialog), &authorisation(BillingDecision::Allow, ""), &unreported(), Instant(0));

        cache.shorten(Duration::from_secs(90), Instant(0));
        assert!(cache.get(&bob(Proof::Dialog), &unreported(), Instant(59_999)).is_some());
        cache.shorten(Duration::from_secs(10), Instant(0));

        assert!(cache.get(&bob(Proof::Dialog), &unreported(), Instant(10_000)).is_none());
    }

    #[test]
    fn forgetting_an_account_removes_all_of_its_answers_and_no_others() {
        let mut cache = cache_of_ten();
        for account in ["bo@lab.test", "bob@lab.test", "bob@lab.test2"] {
            cache.put(
                &asks(account, digest("1")),
                &authorisation(BillingDecision::Verify, "aa"),
                &unreported(),
                Instant(0),
            );
        }

        cache.forget("bob@lab.test");

        let left = ["bo@lab.test", "bob@lab.test", "bob@lab.test2"]
            .map(|account| cache.get(&asks(account, Proof::Dialog), &unreported(), Instant(0)).is_some());
        assert_eq!((left, cache.answers.len()), ([true, false, true], 4));
    }

    #[test]
    fn the_cache_does_not_grow_beyond_its_capacity() {
        let mut cache = cache_of_ten();
        for n in 0..100 {
            let question = asks(&format!("u{n}@lab.test"), Proof::Dialog);
            cache.put(&question, &authorisation(BillingDecision::Allow, ""), &unreported(), Instant(0));
        }

        assert!(cache.answers.len() <= 10);
    }
}
