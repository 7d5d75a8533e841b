//! Limits the wrong passwords that reach an upstream, by account and source. The upstream cannot do that, because it receives all requests
//! from the dispatchers.
//!
//! An attempt counts when its request is relayed, and is refunded when the upstream accepts the password. If only responses counted, any
//! number of attempts could pass within one round trip.
//!
//! A phone that has registered is exempt: another phone behind its router may have an old password.

use std::net::SocketAddr;

use limits::Cache;
use sip::digest::Credentials;
use sip::{Instant, Message, Method, Name, Rate, RateLimiter, SourceNetwork};
use smallvec::SmallVec;

use crate::branch::Key;
use crate::local_addresses::{Flow, LocalAddresses};
use crate::throttle::Admission;

pub(crate) struct PasswordAttempts {
    burst: u32,
    max_entries: usize,
    counts: RateLimiter<(AccountHash, SourceNetwork)>,
    /// The SUBSCRIBEs that have passed beyond `counts`.
    further_keys: RateLimiter<(AccountHash, SourceNetwork)>,
    /// The sources whose last password for an account was wrong.
    refused: Cache<(AccountHash, SourceNetwork), ()>,
    /// The phones that have registered, each with the number of its REGISTERs that were refused since.
    registered: Cache<(AccountHash, SocketAddr), u32>,
    /// The address of each such phone, by the hash of the Call-ID of its REGISTERs.
    addresses: Cache<(AccountHash, u64), SocketAddr>,
    /// The requests without a response.
    open: Cache<Key, Attempt>,
    /// A hash of the digests of each admitted request. A retransmission with other digests is another attempt.
    admitted: Cache<Key, u64>,
}

/// The hash of the upstream's position, the user name, and the realm if that is a served domain. Some PBXs accept any realm.
type AccountHash = u64;

struct Attempt {
    /// A request may have several digests, and the upstream may check any of them.
    accounts: SmallVec<AccountHash, 1>,
    /// The accounts for which the phone is not exempt.
    counted: SmallVec<AccountHash, 1>,
    phone: SocketAddr,
}

/// The keys to which a phone may subscribe at once over a connection, before the upstream has answered.
const MAX_KEYS: u32 = 128;
/// An older request is not refunded, and its retransmission counts again.
const MAX_REQUESTS: usize = 65_536;

impl PasswordAttempts {
    /// Each table of sources or phones has `max_entries` at most.
    pub fn new(rate: Rate, max_entries: usize) -> PasswordAttempts {
        PasswordAttempts {
            burst: rate.burst,
            max_entries,
            counts: RateLimiter::new(rate, max_entries),
            further_keys: RateLimiter::new(Rate { burst: MAX_KEYS, ..rate }, max_entries),
            refused: Cache::new(max_entries),
            registered: Cache::new(max_entries),
            addresses: Cache::new(max_entries),
            open: Cache::new(MAX_REQUESTS),
            admitted: Cache::new(MAX_REQUESTS),
        }
    }

    /// Begins all counts anew. Registered phones stay exempt.
    pub fn set_rate(&mut self, rate: Rate) {
        self.burst = rate.burst;
        self.counts = RateLimiter::new(rate, self.max_entries);
        self.further_keys = RateLimiter::new(Rate { burst: MAX_KEYS, ..rate }, self.max_entries);
    }

    /// Counts a request for the upstream with this position, and returns whether it is admitted.
    pub fn admit(
        &mut self,
        key: Key,
        request: &Message,
        upstream: usize,
        from: &Flow,
        local: &LocalAddresses,
        now: Instant,
    ) -> Admission {
        // A call can always be ended.
        if matches!(request.method(), Method::Ack | Method::Cancel | Method::Bye) {
            return Admission::Pass;
        }
        let accounts = accounts_of(request, upstream, local);
        let fingerprint = placement::hash(&digests(request).collect::<Vec<_>>().concat());
        if accounts.is_empty() || self.admitted.peek(&key) == Some(&fingerprint) {
            return Admission::Pass;
        }
        let phone = from.remote;
        let source = SourceNetwork::of(phone.ip());
        if let (Method::Register, [account]) = (request.method(), accounts.as_slice()) {
            self.follow_phone(*account, request, phone);
        }
        let mut counted = accounts.clone();
        counted.retain(|account| self.registered.peek(&(*account, phone)).is_none());
        for (index, account) in counted.iter().enumerate() {
            if self.counts.admit((*account, source), now).is_ok() {
                continue;
            }
            for earlier in &counted[..index] {
                self.counts.refund((*earlier, source), now);
            }
            // Without a refusal so far this may be a phone that subscribes to many keys at once. Its retransmission finds room.
            let was_refused = self.refused.peek(&(*account, source)).is_some();
            if was_refused {
                return Admission::Refuse;
            }
            // Over a connection there is no retransmission.
            let is_key =
                from.transport.reliable() && request.method() == Method::Subscribe && counted.len() == 1;
            if is_key && self.further_keys.admit((*account, source), now).is_ok() {
                return Admission::Pass;
            }
            return Admission::Drop;
        }
        self.admitted.insert(key, fingerprint);
        self.open.insert(key, Attempt { accounts, counted, phone });
        Admission::Pass
    }

    /// Handles a response of the upstream.
    pub fn record_response(&mut self, key: Key, response: &Message, now: Instant) {
        let Some(status @ 101..) = response.status() else { return };
        let Some(Attempt { accounts, counted, phone }) = self.open.remove(&key) else { return };
        let source = SourceNetwork::of(phone.ip());
        let is_wrong = refuses_password(response);
        for account in counted {
            if is_wrong {
                self.refused.insert((account, source), ());
            } else {
                self.refused.remove(&(account, source));
                self.counts.refund((account, source), now);
            }
        }
        if response.method() != Method::Register {
            return;
        }
        if let (200, [account]) = (status, accounts.as_slice()) {
            self.registered.insert((*account, phone), 0);
            self.addresses.insert((*account, placement::hash(response.call_id().as_bytes())), phone);
        } else if is_wrong {
            for account in accounts {
                self.count_refused_registration((account, phone));
            }
        }
    }

    /// Returns how often counts were dropped for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        self.counts.take_evictions()
    }

    /// Moves the exemption of a phone that has reconnected. Its REGISTERs keep their Call-ID (RFC 3261 section 10.2).
    fn follow_phone(&mut self, account: AccountHash, register: &Message, phone: SocketAddr) {
        let Some(address) = self.addresses.get(&(account, placement::hash(register.call_id().as_bytes())))
        else {
            return;
        };
        let former = std::mem::replace(address, phone);
        if let Some(refusals) = self.registered.remove(&(account, former)) {
            self.registered.insert((account, phone), refusals);
        }
    }

    /// Ends the exemption of a phone whose password has stopped working.
    fn count_refused_registration(&mut self, phone: (AccountHash, SocketAddr)) {
        let Some(refusals) = self.registered.get(&phone) else { return };
        *refusals += 1;
        if *refusals >= self.burst {
            self.registered.remove(&phone);
        }
    }
}

/// Returns whether this is how a server answers a wrong password.
pub(crate) fn refuses_password(response: &Message) -> bool {
    match response.status() {
        Some(401 | 407) => !is_stale(response),
        status => status == Some(403),
    }
}

/// Returns the accounts in the digests of a request. All digests that cannot be parsed, or are ambiguous, count as one account.
fn accounts_of(request: &Message, upstream: usize, local: &LocalAddresses) -> SmallVec<AccountHash, 1> {
    let mut accounts = SmallVec::<AccountHash, 1>::new();
    for line in digests(request) {
        let names =
            line.windows(b"username".len()).filter(|word| word.eq_ignore_ascii_case(b"username")).count();
        let name = Credentials::parse(line).filter(|_| names == 1).map(|digest| {
            let domain = if local.serves(&digest.realm) { &*digest.realm } else { "" };
            format!("{upstream} {} {domain}", digest.username)
        });
        let account = placement::hash(name.unwrap_or_default().to_ascii_lowercase().as_bytes());
        if !accounts.contains(&account) {
            accounts.push(account);
        }
    }
    accounts
}

fn digests(request: &Message) -> impl Iterator<Item = &[u8]> {
    request.headers(Name::Authorization).chain(request.headers(Name::ProxyAuthorization))
}

/// Returns whether a challenge refuses only the nonce (RFC 7616 section 3.3).
fn is_stale(response: &Message) -> bool {
    let mut challenges =
        response.headers(Name::WwwAuthenticate).chain(response.headers(Name::ProxyAuthenticate));
    challenges.any(|challenge| {
        let challenge = String::from_utf8_lossy(challenge).replace([' ', '"'], "");
        challenge.split(',').any(|parameter| parameter.eq_ignore_ascii_case("stale=true"))
    })
}
