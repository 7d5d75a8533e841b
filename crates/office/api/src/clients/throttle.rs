//! Limits the requests of clients: a rate for each source and token, and one for wrong tokens and passwords.
//!
//! A client over its limit gets 429 with Retry-After and not 503, which a proxy would interpret as a failure of the
//! service. Wrong tokens and passwords have much lower limits: for each source, and for passwords also for each
//! account at that source. No count is for an account alone, because a stranger could then lock its user out. A
//! password check is counted in advance and taken back unless the password was wrong, so concurrent guesses are
//! limited too.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::time;

use parking_lot::{Mutex, MutexGuard};
use placement::PresentityKey;
use sip::{Instant, Rate, RateLimiter, SourceNetwork, TooOften};

use crate::clients::tokens::TokenId;
use crate::metrics::refused;

/// Sources, tokens and accounts that are counted. Beyond it those without requests for the longest time are dropped.
const MAX_KEYS: usize = 65_536;
/// Wrong passwords of a source, as a multiple of those of an account: a PBX represents many accounts, and some
/// passwords may be outdated.
const ACCOUNTS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rates {
    /// For each source address and for each token.
    pub reads: Rate,
    pub writes: Rate,
    /// Wrong tokens of a source, wrong passwords of a source for one account. A source may send [`ACCOUNTS`] times as many wrong
    /// passwords.
    pub failures: Rate,
}

impl Default for Rates {
    fn default() -> Rates {
        Rates {
            reads: Rate { per_second: 1_000.0, burst: 2_000 },
            writes: Rate { per_second: 500.0, burst: 1_000 },
            failures: Rate { per_second: 0.1, burst: 10 },
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RequestKind {
    Read,
    Write,
}

/// Call [`Self::request`] for each request and [`Self::wrong_token`] for each wrong token. Before a password check call
/// [`Self::attempt`], and afterwards [`Self::refund_attempt`] unless the password was wrong.
pub struct ClientThrottle {
    started: time::Instant,
    /// Accounts are identified by a keyed hash, for which clients cannot construct collisions.
    hasher: RandomState,
    tables: Mutex<Tables>,
}

struct Tables {
    rates: Rates,
    reads: RateLimiter<Subject>,
    writes: RateLimiter<Subject>,
    wrong_tokens: RateLimiter<SourceNetwork>,
    lookups: RateLimiter<SourceNetwork>,
    passwords: RateLimiter<SourceNetwork>,
    accounts: RateLimiter<(u64, SourceNetwork)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Source(SourceNetwork),
    Token(TokenId),
}

impl Tables {
    fn new(rates: Rates) -> Tables {
        let Rate { per_second, burst } = rates.failures;
        let passwords_per_source =
            Rate { per_second: per_second * f64::from(ACCOUNTS), burst: burst.saturating_mul(ACCOUNTS) };
        Tables {
            rates,
            reads: RateLimiter::new(rates.reads, MAX_KEYS),
            writes: RateLimiter::new(rates.writes, MAX_KEYS),
            wrong_tokens: RateLimiter::new(rates.failures, MAX_KEYS),
            lookups: RateLimiter::new(rates.reads, MAX_KEYS),
            passwords: RateLimiter::new(passwords_per_source, MAX_KEYS),
            accounts: RateLimiter::new(rates.failures, MAX_KEYS),
        }
    }
}

impl ClientThrottle {
    pub fn new(rates: Rates) -> ClientThrottle {
        let tables = Mutex::new(Tables::new(rates));
        ClientThrottle { started: time::Instant::now(), hasher: RandomState::new(), tables }
    }

    /// Begins all counts anew if a rate differs.
    pub fn set_rates(&self, rates: Rates) {
        let mut tables = self.tables.lock();
        if tables.rates != rates {
            *tables = Tables::new(rates);
        }
    }

    /// Counts a request for its source and its token.
    pub fn request(&self, kind: RequestKind, source: IpAddr, token: Option<TokenId>) -> Result<(), TooOften> {
        let (mut tables, now) = self.open();
        let limiter = match kind {
            RequestKind::Read => &mut tables.reads,
            RequestKind::Write => &mut tables.writes,
        };
        let by_source = limiter.admit(Subject::Source(SourceNetwork::of(source)), now);
        let taken = by_source.and_then(|()| match token {
            Some(token) => limiter.admit(Subject::Token(token), now),
            None => Ok(()),
        });
        taken.inspect_err(|_| refused("rate"))
    }

    /// Counts a wrong token. Returns an error if there are too many.
    pub fn wrong_token(&self, source: IpAddr) -> Result<(), TooOften> {
        let (mut tables, now) = self.open();
        tables.wrong_tokens.admit(SourceNetwork::of(source), now).inspect_err(|_| refused("guessing"))
    }

    /// Counts the search for a stored token in advance, so that wrong tokens load the managers no more than reads do.
    pub fn lookup(&self, source: IpAddr) -> Result<(), TooOften> {
        let (mut tables, now) = self.open();
        tables.lookups.admit(SourceNetwork::of(source), now).inspect_err(|_| refused("guessing"))
    }

    /// Reverses [`Self::lookup`], because the token was not wrong.
    pub fn refund_lookup(&self, source: IpAddr) {
        let (mut tables, now) = self.open();
        tables.lookups.refund(SourceNetwork::of(source), now);
    }

    /// Counts a password check in advance, for its source, and for its account at that source.
    pub fn attempt(&self, source: IpAddr, account: &PresentityKey) -> Result<(), TooOften> {
        let (source, account) = (SourceNetwork::of(source), self.hasher.hash_one(account));
        let (mut tables, now) = self.open();
        let Tables { passwords, accounts, .. } = &mut *tables;
        let taken = passwords.admit(source, now).and_then(|()| {
            accounts.admit((account, source), now).inspect_err(|_| passwords.refund(source, now))
        });
        taken.inspect_err(|_| refused("guessing"))
    }

    /// Reverses [`Self::attempt`], because the password was not wrong.
    pub fn refund_attempt(&self, source: IpAddr, account: &PresentityKey) {
        let (source, account) = (SourceNetwork::of(source), self.hasher.hash_one(account));
        let (mut tables, now) = self.open();
        tables.passwords.refund(source, now);
        tables.accounts.refund((account, source), now);
    }

    fn open(&self) -> (MutexGuard<'_, Tables>, Instant) {
        (self.tables.lock(), Instant::default() + self.started.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A rate that regains nothing during a test.
    const FEW: Rate = Rate { per_second: 1e-3, burst: 3 };

    fn throttle() -> ClientThrottle {
        ClientThrottle::new(Rates { reads: FEW, writes: FEW, failures: FEW })
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn reads_and_writes_and_sources_are_counted_apart() {
        let throttle = throttle();
        let asked =
            |kind, source| (0..10).take_while(|_| throttle.request(kind, ip(source), None).is_ok()).count();

        assert_eq!(asked(RequestKind::Read, "192.0.2.1"), 3);
        assert_eq!(asked(RequestKind::Write, "192.0.2.1"), 3);
        assert_eq!(asked(RequestKind::Read, "192.0.2.2"), 3);
        assert_eq!(asked(RequestKind::Read, "::ffff:192.0.2.2"), 0, "the same host");
        assert_eq!(asked(RequestKind::Read, "2001:db8::1"), 3);
        assert_eq!(asked(RequestKind::Read, "2001:db8::2"), 0, "the same network");
    }

    #[test]
    fn wrong_passwords_are_limited_at_their_source_and_lock_out_no_other_source() {
        let tried = |source: fn(u8) -> [u8; 4], user: fn(u8) -> u8| {
            let throttle = throttle();
            let may_try = |guess: &u8| {
                let account = PresentityKey::of(&format!("sip:{}@vedette.test", user(*guess))).unwrap();
                throttle.attempt(source(*guess).into(), &account).is_ok()
            };
            (1..=100).filter(may_try).count()
        };

        assert_eq!(tried(|_| [192, 0, 2, 1], |_| 1), 3, "one source for one account");
        assert_eq!(tried(|guess| [192, 0, 2, guess / 100], |_| 1), 3 + 1, "the user after a stranger");
        assert_eq!(tried(|_| [192, 0, 2, 1], |guess| guess), 3 * ACCOUNTS as usize, "one source for many");
    }

    #[test]
    fn a_rate_that_allows_nothing_is_refused() {
        let check = |rate| Rates { failures: rate, ..Rates::default() }.check().is_ok();

        for (per_second, burst) in [(0.0, 1), (-1.0, 1), (f64::NAN, 1), (f64::INFINITY, 1), (1.0, 0)] {
            assert!(!check(Rate { per_second, burst }), "{per_second} {burst}");
        }
        assert!(check(Rate { per_second: 0.1, burst: 1 }));
    }
}
