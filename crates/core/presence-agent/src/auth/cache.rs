//! Caches answers of billing for the time that billing allows.
//!
//! An answer with an HA1 is valid for every digest of that user name; each digest is checked against the HA1. An
//! answer to a digest that billing checked itself is valid for that digest only, so that another client's wrong
//! password neither uses nor replaces it. Both also apply to requests of the account that are identified by a
//! dialog or a trusted peer.

use std::time::Duration;

use limits::Cache;
use sip::Instant;

use crate::auth::{Authorisation, AuthorisationRequest, Decision, Digest, Proof, Subject};

#[derive(Debug)]
pub(crate) struct AuthorisationCache(Cache<(Subject, Basis), CachedAnswer>);

#[derive(Debug)]
struct CachedAnswer {
    until: Instant,
    /// The address in From, to which [`Authorisation::owns_watcher`] refers.
    watcher: String,
    authorisation: Authorisation,
}

/// The proof that an answer covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Basis {
    /// Any proof of the account.
    Account,
    /// The HA1 of a user name in a realm.
    Secret(String, String),
    /// The digest that billing checked.
    Digest(Box<Digest>),
}

impl AuthorisationCache {
    pub fn new(capacity: usize) -> AuthorisationCache {
        AuthorisationCache(Cache::new(capacity))
    }

    pub fn get(&self, question: &AuthorisationRequest, now: Instant) -> Option<&Authorisation> {
        let AuthorisationRequest { subject, watcher, .. } = question;
        let is_for_watcher = |cached: &CachedAnswer| [&cached.watcher, &subject.account].contains(&watcher);
        let find = |basis| {
            let cached = self
                .0
                .peek(&(subject.clone(), basis))
                .filter(|cached| now < cached.until && is_for_watcher(cached));
            cached.map(|cached| &cached.authorisation)
        };
        match &question.proof {
            Proof::Dialog | Proof::Asserted(_) => find(Basis::Account),
            Proof::Digest(digest) => find(secret(digest)).or_else(|| find(Basis::Digest(digest.clone()))),
        }
    }

    pub fn put(&mut self, question: &AuthorisationRequest, authorisation: &Authorisation, now: Instant) {
        if authorisation.cache.is_zero() {
            return;
        }
        let Proof::Digest(digest) = &question.proof else {
            return self.keep(question, Basis::Account, authorisation, now);
        };
        let says_who = authorisation.has_secret()
            || matches!(authorisation.decision, Decision::Allow | Decision::Pending);
        if says_who {
            self.keep(question, Basis::Account, authorisation, now);
        }
        let basis = if authorisation.has_secret() { secret(digest) } else { Basis::Digest(digest.clone()) };
        self.keep(question, basis, authorisation, now);
    }

    pub fn forget(&mut self, account: &str) {
        let first_of = |account| (Subject { account, ..Subject::default() }, Basis::Account);
        self.0.remove_range(first_of(account.to_owned())..first_of(format!("{account}\0")));
    }

    /// Limits the remaining validity of all entries to `life`.
    pub fn shorten(&mut self, life: Duration, now: Instant) {
        for CachedAnswer { until, .. } in self.0.values_mut() {
            *until = (*until).min(now + life);
        }
    }

    pub fn forget_all(&mut self) {
        self.0.clear();
    }

    pub fn take_overflowed(&mut self) -> bool {
        self.0.take_evictions() > 0
    }

    fn keep(
        &mut self,
        question: &AuthorisationRequest,
        basis: Basis,
        authorisation: &Authorisation,
        now: Instant,
    ) {
        let (until, watcher) = (now + authorisation.cache, question.watcher.clone());
        self.0.insert(
            (question.subject.clone(), basis),
            CachedAnswer { until, watcher, authorisation: authorisation.clone() },
        );
    }
}

fn secret(digest: &Digest) -> Basis {
    Basis::Secret(digest.username.clone(), digest.realm.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asks(account: &str, proof: Proof) -> AuthorisationRequest {
        AuthorisationRequest::of_publisher(account, proof, "lab.test")
    }

    fn digest(response: &str) -> Proof {
        Proof::Digest(Box::new(Digest { response: response.into(), ..Digest::default() }))
    }

    fn authorisation(decision: Decision, ha1: &str) -> Authorisation {
        let cache = Duration::from_secs(60);
        Authorisation { decision, ha1_md5: ha1.into(), cache, ..Authorisation::allowed() }
    }

    fn bob(proof: Proof) -> AuthorisationRequest {
        asks("bob@lab.test", proof)
    }

    /// Returns whether a new digest, the same digest, and a refresh in a dialog find the answer to digest "1".
    fn found_after(authorisation: &Authorisation) -> [bool; 3] {
        let mut cache = AuthorisationCache::new(10);
        cache.put(&bob(digest("1")), authorisation, Instant(0));
        [digest("2"), digest("1"), Proof::Dialog].map(|proof| cache.get(&bob(proof), Instant(1)).is_some())
    }

    #[test]
    fn an_answer_about_one_address_in_from_is_not_valid_for_another() {
        let from = |watcher: &str| AuthorisationRequest { watcher: watcher.into(), ..bob(digest("1")) };
        let mut cache = AuthorisationCache::new(10);

        cache.put(
            &from("102@lab.test"),
            &Authorisation { owns_watcher: true, ..authorisation(Decision::Verify, "aa") },
            Instant(0),
        );

        let found = ["102@lab.test", "bob@lab.test", "boss@lab.test"]
            .map(|watcher| cache.get(&from(watcher), Instant(1)).is_some());
        assert_eq!(found, [true, true, false]);
    }

    #[test]
    fn an_answer_with_an_ha1_is_valid_for_every_digest_and_in_a_dialog() {
        assert_eq!(found_after(&authorisation(Decision::Verify, "aa")), [true, true, true]);
        assert_eq!(found_after(&authorisation(Decision::Deny, "aa")), [true, true, true]);
    }

    #[test]
    fn an_answer_to_a_digest_checked_by_billing_is_valid_for_that_digest_only() {
        assert_eq!(found_after(&authorisation(Decision::Allow, "")), [false, true, true]);
        assert_eq!(found_after(&authorisation(Decision::Pending, "")), [false, true, true]);
    }

    #[test]
    fn a_digest_refused_by_billing_does_not_deny_other_proofs_of_the_account() {
        assert_eq!(found_after(&authorisation(Decision::Deny, "")), [false, true, false]);
    }

    #[test]
    fn an_answer_is_valid_for_its_cache_time_and_its_account_only() {
        let mut cache = AuthorisationCache::new(10);
        cache.put(&bob(Proof::Dialog), &authorisation(Decision::Allow, ""), Instant(0));

        assert!(cache.get(&bob(Proof::Asserted("x".into())), Instant(59_999)).is_some());
        assert!(cache.get(&bob(Proof::Dialog), Instant(60_000)).is_none());
        assert!(cache.get(&asks("carol@lab.test", Proof::Dialog), Instant(0)).is_none());
    }

    #[test]
    fn shortening_never_extends_the_validity() {
        let mut cache = AuthorisationCache::new(10);
        cache.put(&bob(Proof::Dialog), &authorisation(Decision::Allow, ""), Instant(0));

        cache.shorten(Duration::from_secs(90), Instant(0));
        assert!(cache.get(&bob(Proof::Dialog), Instant(59_999)).is_some());
        cache.shorten(Duration::from_secs(10), Instant(0));

        assert!(cache.get(&bob(Proof::Dialog), Instant(10_000)).is_none());
    }

    #[test]
    fn forgetting_an_account_removes_all_of_its_answers_and_no_others() {
        let mut cache = AuthorisationCache::new(10);
        for account in ["bo@lab.test", "bob@lab.test", "bob@lab.test2"] {
            cache.put(&asks(account, digest("1")), &authorisation(Decision::Verify, "aa"), Instant(0));
        }

        cache.forget("bob@lab.test");

        let left = ["bo@lab.test", "bob@lab.test", "bob@lab.test2"]
            .map(|account| cache.get(&asks(account, Proof::Dialog), Instant(0)).is_some());
        assert_eq!((left, cache.0.len()), ([true, false, true], 4));
    }

    #[test]
    fn the_cache_does_not_grow_beyond_its_capacity() {
        let mut cache = AuthorisationCache::new(10);
        for n in 0..100 {
            let question = asks(&format!("u{n}@lab.test"), Proof::Dialog);
            cache.put(&question, &authorisation(Decision::Allow, ""), Instant(0));
        }

        assert!(cache.0.len() <= 10);
    }
}
