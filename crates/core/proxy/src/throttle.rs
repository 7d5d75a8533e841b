//! Limits the requests of each source. Pure: time is an argument.
//!
//! [`Throttle::check_rate`] limits all requests per second of a source, authenticated or not. The limit is far above the rate of
//! thousands of phones.
//!
//! [`Throttle::check_refusals`] limits the refused requests of a source. Each refusal (4xx, mostly a challenge) raises a count;
//! each success of a request that needs authentication lowers it, and so does time. So thousands of phones behind one NAT that
//! answer their challenges stay at zero, and a phone that repeats its request without a password does not. With `auth = "open"`
//! hardly any source is throttled.
//!
//! A refusal counts against the requests of its own [`Urgency`] and below. Phones with an old password repeat their keys and their
//! registrations, so the refusals of an office exceed any limit, and would stop its emergency calls. A source that is refused in all three
//! ways gets at most three times the limit.
//!
//! A manager's 480 takes back a manager's challenge; see [`Throttle::record_manager_response`].
//!
//! A source whose count exceeds the burst may only send requests within dialogs or with credentials; above `CREDENTIALS_FACTOR`
//! bursts only those within dialogs. Some of its other requests are answered 480, because a 503 would make a proxy avoid this
//! service. The rest of the datagrams is dropped, which costs least and sends nothing to the host at a forged
//! address.
//!
//! Beyond [`RefusalLimits::sources`] the sources that were idle for longest are forgotten, with their counts.

use limits::Cache;
use sip::{Instant, LeakyBucket, Message, Method, Name, Rate, SourceNetwork};

use crate::local_addresses::Flow;

/// Limits the refused requests of each source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusalLimits {
    /// How fast the count of refusals falls; 0 turns the throttle off.
    pub per_second: u32,
    pub burst: u32,
    /// Responses per second to a source above its limit; its other datagrams are dropped.
    pub answers: u32,
    /// Sources that are remembered; beyond that those that were idle for longest are forgotten.
    pub sources: usize,
}

impl Default for RefusalLimits {
    fn default() -> RefusalLimits {
        RefusalLimits { per_second: 100, burst: 10_000, answers: 10, sources: 65_536 }
    }
}

/// The network of a sender, separately for UDP and for connections: the source of a datagram can be forged, and must not block
/// connections from the same address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ThrottledSource {
    network: SourceNetwork,
    datagrams: bool,
}

/// Whether a request has credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HasCredentials {
    Absent,
    /// Right or wrong.
    Present,
}

/// The limit that a source exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    Refusals,
    Requests,
    /// For one account at an upstream.
    WrongPasswords,
}

/// How to handle a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Pass,
    Refuse,
    Drop,
}

pub struct Throttle {
    rate: Rate,
    limits: RefusalLimits,
    refusals: Cache<ThrottledSource, RefusalCounts>,
    requests: Cache<ThrottledSource, Count>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    requests: LeakyBucket,
    /// Responses to requests above the limit.
    answers: LeakyBucket,
}

#[derive(Clone, Copy, Debug, Default)]
struct RefusalCounts {
    /// For each [`Urgency`], the refusals that count against it.
    by_urgency: [LeakyBucket; 3],
    /// The refusals that a 480 may take back: the challenges of managers that no success or 480 has followed.
    open_challenges: LeakyBucket,
    /// Responses to requests above the limit.
    answers: LeakyBucket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Urgency {
    /// SUBSCRIBE and PUBLISH.
    Presence,
    /// REGISTER, and the remaining methods.
    Registration,
    Call,
}

/// Requests with credentials are admitted up to this many bursts of refusals: phones with correct credentials may share the
/// address.
const CREDENTIALS_FACTOR: f64 = 10.0;

impl Excess {
    pub fn as_str(self) -> &'static str {
        match self {
            Excess::Refusals => "refusals",
            Excess::Requests => "requests",
            Excess::WrongPasswords => "wrong_passwords",
        }
    }

    pub fn setting(self) -> &'static str {
        match self {
            Excess::Refusals => "limits.refusals_per_second",
            Excess::Requests => "limits.requests_per_second",
            Excess::WrongPasswords => "limits.wrong_passwords",
        }
    }

    /// Returns the reason phrase of the 480.
    pub fn reason(self) -> &'static str {
        match self {
            Excess::Refusals => "Too Many Refused Requests",
            Excess::Requests => "Too Many Requests",
            Excess::WrongPasswords => "Too Many Wrong Passwords",
        }
    }
}

impl HasCredentials {
    pub fn of(request: &Message) -> HasCredentials {
        match request.header(Name::Authorization).or_else(|| request.header(Name::ProxyAuthorization)) {
            Some(_) => HasCredentials::Present,
            None => HasCredentials::Absent,
        }
    }
}

impl Urgency {
    fn of(method: Method) -> Urgency {
        match method {
            Method::Subscribe | Method::Publish => Urgency::Presence,
            Method::Invite => Urgency::Call,
            _ => Urgency::Registration,
        }
    }
}

impl ThrottledSource {
    pub fn of(flow: &Flow) -> ThrottledSource {
        ThrottledSource { network: SourceNetwork::of(flow.remote.ip()), datagrams: flow.connection == 0 }
    }
}

impl Throttle {
    pub fn new(rate: Rate, limits: RefusalLimits) -> Throttle {
        let (refusals, requests) = (Cache::new(limits.sources), Cache::new(limits.sources));
        Throttle { rate, limits, refusals, requests }
    }

    /// Counts a request of this source and returns whether it is admitted.
    pub fn check_rate(&mut self, source: ThrottledSource, now: Instant) -> Admission {
        let Rate { per_second, burst } = self.rate;
        if per_second == 0.0 {
            return Admission::Pass;
        }
        let count = self.requests.get_or_default(source);
        if !count.requests.has_room(burst.into(), per_second, now) {
            return refuse_or_drop(&mut count.answers, self.limits.answers, now);
        }
        count.requests.raise(burst.into(), per_second, now);
        Admission::Pass
    }

    /// Returns whether a request outside a dialog is admitted.
    pub fn check_refusals(
        &mut self,
        source: ThrottledSource,
        method: Method,
        credentials: HasCredentials,
        now: Instant,
    ) -> Admission {
        let max = match credentials {
            HasCredentials::Absent => f64::from(self.limits.burst),
            HasCredentials::Present => self.ceiling(),
        };
        // A dropped request counts as a use too, so that an active source is not forgotten.
        let Some(counts) = self.refusals.get(&source) else { return Admission::Pass };
        let count = counts.by_urgency[Urgency::of(method) as usize];
        if count.has_room(max, f64::from(self.limits.per_second), now) {
            return Admission::Pass;
        }
        refuse_or_drop(&mut counts.answers, self.limits.answers, now)
    }

    /// Counts a manager's response to this source.
    ///
    /// A 480 takes back one challenge of a SUBSCRIBE or PUBLISH. Otherwise the phones of a suspended tenant, which get a 401 and then a
    /// 480 for each key, would stop the keys of another tenant at their address. A manager may send a 480 before it has verified the
    /// password, so a 480 takes back nothing else: not the 403 for a wrong password, and not the 401 of a PBX, which may mean the same.
    pub fn record_manager_response(
        &mut self,
        source: ThrottledSource,
        status: u16,
        method: Method,
        now: Instant,
    ) {
        self.record_response(source, status, method, now);
        if Urgency::of(method) != Urgency::Presence {
            return;
        }
        let rate = f64::from(self.limits.per_second);
        let ceiling = self.ceiling();
        let Some(counts) = self.refusals.get(&source) else { return };
        match status {
            401 => counts.open_challenges.raise(ceiling, rate, now),
            480 if !counts.open_challenges.is_empty(rate, now) => {
                counts.open_challenges.lower(rate, now);
                counts.by_urgency[Urgency::Presence as usize].lower(rate, now);
            }
            _ => {}
        }
    }

    /// Counts a response to this source.
    pub fn record_response(&mut self, source: ThrottledSource, status: u16, method: Method, now: Instant) {
        let rate = f64::from(self.limits.per_second);
        if rate == 0.0 {
            return;
        }
        let urgency = Urgency::of(method);
        if counts_as_refusal(status) {
            let ceiling = self.ceiling();
            let counts = self.refusals.get_or_default(source);
            for count in &mut counts.by_urgency[..=urgency as usize] {
                count.raise(ceiling, rate, now);
            }
        } else if proves_identity(status, method)
            && let Some(counts) = self.refusals.get(&source)
        {
            for count in &mut counts.by_urgency[..=urgency as usize] {
                count.lower(rate, now);
            }
            if urgency == Urgency::Presence {
                counts.open_challenges.lower(rate, now);
            }
        }
    }

    /// Returns how many sources were forgotten for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        self.refusals.take_evictions() + self.requests.take_evictions()
    }

    fn ceiling(&self) -> f64 {
        f64::from(self.limits.burst) * CREDENTIALS_FACTOR
    }
}

/// Refuses up to `per_second` requests, and drops the others.
fn refuse_or_drop(answers: &mut LeakyBucket, per_second: u32, now: Instant) -> Admission {
    let per_second = f64::from(per_second);
    if !answers.has_room(per_second, per_second, now) {
        return Admission::Drop;
    }
    answers.raise(per_second, per_second, now);
    Admission::Refuse
}

/// All 4xx count, not only challenges, because a request may be refused before it is challenged. 5xx count not: an overload is no
/// fault of the source. Nor does 480, which also answers throttled requests.
fn counts_as_refusal(status: u16) -> bool {
    matches!(status, 400..=499) && status != 480
}

/// Any success needs authentication, except that of OPTIONS.
fn proves_identity(status: u16, method: Method) -> bool {
    matches!(status, 200..=299) && method != Method::Options
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const BOUNDS: RefusalLimits = RefusalLimits { per_second: 10, burst: 100, answers: 5, sources: 100 };
    const NO_RATE: Rate = Rate { per_second: 0.0, burst: 0 };

    #[test]
    fn a_source_that_never_authenticates_gets_a_burst_and_then_the_rate() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);

        assert_eq!(challenged(&mut throttle, flooder(), 33_270, at(0)), 100);
        assert_eq!(challenged(&mut throttle, flooder(), 33_270, at(1_000)), 10);
        assert_eq!(challenged(&mut throttle, flooder(), 33_270, at(3_600_000)), 100);
    }

    /// The traffic of one defective phone. With a burst of 1,000, 3,200 requests are admitted, 210 refused and 29,860 dropped.
    #[test]
    fn of_33270_requests_in_22_seconds_a_tenth_is_admitted_and_few_are_refused() {
        let mut throttle = Throttle::new(
            crate::ProxyLimits::default().requests_per_source,
            RefusalLimits { burst: 1_000, ..RefusalLimits::default() },
        );
        let (mut admitted, mut refused, mut dropped) = (0, 0, 0);
        for n in 0..33_270 {
            let now = at(n * 22_000 / 33_270);
            assert_eq!(throttle.check_rate(flooder(), now), Admission::Pass);
            match throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Absent, now) {
                Admission::Pass => {
                    admitted += 1;
                    throttle.record_response(flooder(), 401, Method::Subscribe, now);
                }
                Admission::Refuse => refused += 1,
                Admission::Drop => dropped += 1,
            }
        }

        assert!((3_100..3_300).contains(&admitted), "{admitted}");
        assert!((180..240).contains(&refused), "{refused}");
        assert_eq!(admitted + refused + dropped, 33_270);
    }

    #[test]
    fn a_source_gets_a_burst_of_requests_and_then_its_rate_with_any_credentials() {
        let mut throttle = Throttle::new(Rate { per_second: 10.0, burst: 50 }, BOUNDS);
        let mut admitted = |source, now| {
            let passed = (0..1_000).filter(|_| throttle.check_rate(source, now) == Admission::Pass);
            passed.count()
        };

        assert_eq!([admitted(flooder(), at(0)), admitted(flooder(), at(1_000))], [50, 10]);
        assert_eq!(admitted(source("192.0.2.2", 0), at(1_000)), 50);
        let admissions: Vec<_> = (0..7).map(|_| throttle.check_rate(flooder(), at(1_000))).collect();
        assert_eq!(admissions, [Admission::Drop; 7], "it was refused enough");
    }

    #[test]
    fn above_its_limit_a_source_gets_a_few_responses_per_second() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        challenged(&mut throttle, flooder(), 100, at(0));

        let admissions: Vec<_> = (0..20)
            .map(|_| throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Absent, at(0)))
            .collect();

        assert_eq!(admissions[..5], [Admission::Refuse; 5]);
        assert_eq!(admissions[5..], [Admission::Drop; 15]);
    }

    #[test]
    fn a_flood_does_not_affect_another_source() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        challenged(&mut throttle, flooder(), 10_000, at(0));

        assert_eq!(challenged(&mut throttle, source("192.0.2.2", 0), 100, at(0)), 100);
    }

    #[test]
    fn any_number_of_phones_at_one_address_is_admitted_if_they_answer_their_challenges() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        for _ in 0..5_000 {
            assert_eq!(
                throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Absent, at(0)),
                Admission::Pass
            );
            throttle.record_response(flooder(), 401, Method::Subscribe, at(0));
            assert_eq!(
                throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Present, at(0)),
                Admission::Pass
            );
            throttle.record_response(flooder(), 200, Method::Subscribe, at(0));
        }
    }

    #[test]
    fn requests_with_credentials_are_admitted_beside_a_flood_without_and_lower_the_count() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        challenged(&mut throttle, flooder(), 1_000, at(0));
        assert_eq!(
            throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Present, at(0)),
            Admission::Pass
        );

        throttle.record_response(flooder(), 202, Method::Register, at(0));

        assert_eq!(challenged(&mut throttle, flooder(), 1_000, at(0)), 1);
    }

    #[test]
    fn wrong_credentials_do_not_avoid_the_limit() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        let admitted = (0..10_000)
            .filter(|_| {
                let passed =
                    throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Present, at(0))
                        == Admission::Pass;
                if passed {
                    throttle.record_response(flooder(), 403, Method::Publish, at(0));
                }
                passed
            })
            .count();

        assert_eq!(admitted, 1_000);
    }

    #[test]
    fn unauthenticated_successes_lower_no_count_and_a_count_never_falls_below_zero() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        for _ in 0..50 {
            throttle.record_response(flooder(), 200, Method::Publish, at(0));
        }
        assert_eq!(challenged(&mut throttle, flooder(), 1_000, at(0)), 100);

        for (status, method) in [(200, Method::Options), (503, Method::Publish)] {
            throttle.record_response(flooder(), status, method, at(0));
        }

        assert_ne!(
            throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Absent, at(0)),
            Admission::Pass
        );
    }

    #[test]
    fn datagrams_do_not_count_against_connections_from_the_same_address() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        challenged(&mut throttle, flooder(), 1_000, at(0));

        assert_eq!(
            throttle.check_refusals(source("192.0.2.1", 7), Method::Subscribe, HasCredentials::Absent, at(0)),
            Admission::Pass
        );
    }

    #[test]
    fn an_active_source_is_remembered_however_many_others_there_are() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        for stranger in 0..10_000u32 {
            let ip = std::net::Ipv4Addr::from_bits(0x0a00_0000 + stranger).to_string();
            throttle.record_response(source(&ip, 0), 401, Method::Register, at(0));
            challenged(&mut throttle, flooder(), 3, at(0));
        }

        assert_ne!(
            throttle.check_refusals(flooder(), Method::Subscribe, HasCredentials::Absent, at(0)),
            Admission::Pass
        );
    }

    #[test]
    fn refused_keys_stop_no_call_and_no_registration() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);

        for _ in 0..1_000 {
            throttle.record_response(flooder(), 401, Method::Subscribe, at(0));
            throttle.record_response(flooder(), 403, Method::Publish, at(0));
        }

        let methods = [Method::Invite, Method::Register, Method::Subscribe, Method::Publish];
        assert_eq!(methods.map(|method| passes(&mut throttle, method)), [true, true, false, false]);
    }

    #[test]
    fn refused_registrations_stop_no_call() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);

        for _ in 0..1_000 {
            throttle.record_response(flooder(), 403, Method::Register, at(0));
        }

        let methods = [Method::Invite, Method::Register, Method::Subscribe];
        assert_eq!(methods.map(|method| passes(&mut throttle, method)), [true, false, false]);
    }

    #[test]
    fn refused_calls_stop_all_methods_and_only_an_accepted_call_admits_another() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        for _ in 0..100 {
            throttle.record_response(flooder(), 407, Method::Invite, at(0));
        }
        let methods = [Method::Invite, Method::Register, Method::Subscribe];
        assert_eq!(methods.map(|method| passes(&mut throttle, method)), [false; 3]);

        throttle.record_response(flooder(), 200, Method::Subscribe, at(0));
        throttle.record_response(flooder(), 200, Method::Register, at(0));
        assert!(!passes(&mut throttle, Method::Invite));

        throttle.record_response(flooder(), 200, Method::Invite, at(0));
        assert!(passes(&mut throttle, Method::Invite));
    }

    #[test]
    fn the_keys_of_a_suspended_tenant_leave_the_count_at_zero() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);

        for status in [401, 480].repeat(5_000) {
            throttle.record_manager_response(flooder(), status, Method::Subscribe, at(0));
        }

        assert_eq!(challenged(&mut throttle, flooder(), 1_000, at(0)), 100);
    }

    #[test]
    fn a_480_takes_back_no_wrong_password() {
        let mut throttle = Throttle::new(NO_RATE, BOUNDS);
        for status in [401, 200].repeat(50) {
            throttle.record_manager_response(flooder(), status, Method::Subscribe, at(0));
        }
        for _ in 0..50 {
            throttle.record_manager_response(flooder(), 403, Method::Subscribe, at(0));
            // Asterisk answers a wrong password with another challenge.
            throttle.record_response(flooder(), 401, Method::Subscribe, at(0));
        }

        for _ in 0..1_000 {
            throttle.record_manager_response(flooder(), 480, Method::Subscribe, at(0));
        }

        assert!(!passes(&mut throttle, Method::Subscribe));
    }

    #[test]
    fn a_rate_of_0_turns_the_throttle_off() {
        let mut throttle = Throttle::new(NO_RATE, RefusalLimits { per_second: 0, ..BOUNDS });

        assert_eq!(challenged(&mut throttle, flooder(), 33_270, at(0)), 33_270);
    }

    fn at(milliseconds: u64) -> Instant {
        Instant(milliseconds)
    }

    fn flooder() -> ThrottledSource {
        source("192.0.2.1", 0)
    }

    pub(crate) fn source(ip: &str, connection: u64) -> ThrottledSource {
        let remote = std::net::SocketAddr::new(ip.parse().unwrap(), 5060);
        let transport = if connection == 0 { sip::Transport::Udp } else { sip::Transport::Tcp };
        ThrottledSource::of(&Flow { transport, listener: 0, remote, connection })
    }

    /// Returns whether a request of the flooder without credentials is admitted.
    fn passes(throttle: &mut Throttle, method: Method) -> bool {
        throttle.check_refusals(flooder(), method, HasCredentials::Absent, at(0)) == Admission::Pass
    }

    /// Sends requests without credentials; returns how many were challenged.
    fn challenged(throttle: &mut Throttle, source: ThrottledSource, times: usize, now: Instant) -> usize {
        let count = (0..times).filter(|_| {
            let passed = throttle.check_refusals(source, Method::Subscribe, HasCredentials::Absent, now)
                == Admission::Pass;
            if passed {
                throttle.record_response(source, 401, Method::Subscribe, now);
            }
            passed
        });
        count.count()
    }
}
