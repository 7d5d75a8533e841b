//! The requests to billing and its answers (`auth.proto`).

use std::fmt;
use std::time::Duration;

use placement::PresentityKey;
use presence::package;
use proto::v1;
use sip::digest::{self, Algorithm, Credentials};

use crate::requests::responses::Refusal;
use crate::requests::subscribe::Grant;
use crate::shard::WatcherStatus;
use crate::values::texts::Texts;

/// A request to the auth-adapter.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthorisationRequest {
    pub subject: Subject,
    pub proof: Proof,
    /// The watcher of a SUBSCRIBE as `user@domain`; otherwise empty.
    pub watcher: String,
    pub realm: String,
    /// Billing's list has the presentity, so the adapter may answer with a marked answer about another presentity.
    pub accepts_cover: bool,
    /// The log records the grants of subscriptions, so the adapter need not keep its answer for the refresh.
    pub records_grant: bool,
}

/// Whether an [`AuthorisationRequest`] may wait for its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorisationPriority {
    /// A client waits for its response, or for the first state of a key in its list. Or a watcher may have lost its right.
    Request,
    /// The agent checks its state. It limits the number of these questions, and sets no time for their answers.
    Background,
}

/// A limit of the requests that wait for billing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BillingLimit {
    /// At the adapter.
    Queue,
    /// At this manager, of one domain.
    Pending,
    /// At this manager, for a server without a queue.
    Questions,
}

impl BillingLimit {
    pub fn setting(self) -> &'static str {
        match self {
            BillingLimit::Queue => "auth.queue",
            BillingLimit::Pending => "limits.pending",
            BillingLimit::Questions => "limits.questions",
        }
    }
}

/// The operation that is authorised.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The sender as `user@domain`.
    pub account: String,
    pub method: &'static str,
    /// Empty for REGISTER.
    pub event: String,
    pub presentity: String,
}

/// How the account of a request is proven.
#[derive(Clone, Debug, PartialEq)]
pub enum Proof {
    /// By digest credentials, which billing or this node still has to check.
    Digest(Box<Digest>),
    /// By a dialog that the account created.
    Dialog,
    /// By a trusted peer; the value is the asserted identity.
    Asserted(String),
    /// By a PBX that vouches for the flow; the value is the main address that has the binding.
    Vouched(PresentityKey),
}

/// Digest credentials with a valid nonce, as the client sent them.
#[derive(Clone, PartialEq, Eq)]
pub struct Digest {
    algorithm: Algorithm,
    /// User name, realm, nonce, uri, response, cnonce, nc, qop, method, and for auth-int the hash of the body.
    texts: Texts<10>,
}

#[derive(Clone, Default, PartialEq)]
pub struct Authorisation {
    pub decision: BillingDecision,
    /// Of a denial: the status and reason phrase of the response. The reason may be empty.
    pub status: u16,
    pub reason: String,
    /// H(username:realm:password) in hexadecimal; empty if billing does not offer the algorithm.
    pub ha1_md5: String,
    pub ha1_sha256: String,
    pub ha1_sha512_256: String,
    pub cache: Duration,
    /// If `cache` is zero: the time since this answer of billing has expired. `None` if the answer may not be billing's own.
    pub expired_for: Option<Duration>,
    /// The adapters' `auth.stale_seconds`, if one has reported it.
    pub stale_seconds: Option<u32>,
    /// With `Unavailable`: billing has answered, but with data about the account that may mean a block.
    pub is_unclear: bool,
    /// With `Unavailable`: billing was not asked, because this limit is reached.
    pub limit: Option<BillingLimit>,
    /// The longest granted lifetime, in seconds; 0 sets no limit besides the configuration.
    pub max_expires: u32,
    /// The most subscriptions of the account; 0 sets no limit.
    pub max_subscriptions: u32,
    /// The tenant of the account.
    pub tenant: String,
    /// The account may publish for all users of its domain.
    pub publishes_for_domain: bool,
    /// The account may publish for this presentity.
    pub is_delegate: bool,
    /// The address in From belongs to the account.
    pub owns_watcher: bool,
    /// The main address of the presentity, if the requested one may be another.
    pub presentity: Option<PresentityKey>,
    /// The main address of the account, if the given one may be another.
    pub identity: Option<PresentityKey>,
    /// The account does not exist. The HA1s are then random, so that clients cannot distinguish this from a wrong
    /// password.
    pub is_unknown: bool,
    /// The aliases of the account, if billing names them.
    pub addresses: Vec<PresentityKey>,
    /// No account has the requested presentity as an address.
    pub unknown_presentity: bool,
    /// The tenant of the presentity; empty if billing names none.
    pub presentity_tenant: String,
    /// The presentity approves its watchers.
    pub approves_watchers: bool,
    /// The mark: the answer also holds for the account's other SUBSCRIBEs of this event and watcher, to the listed addresses of its tenant.
    pub covers_tenant: bool,
    /// Of a marked answer: the time from the call to billing until the adapter sent the answer.
    pub age: Duration,
    /// Billing's id of the account's user; empty if billing names no id.
    pub person_id: Box<str>,
}

/// A refused digest. The response is the same for every reason; this is for the operator.
#[derive(Clone, Debug, PartialEq)]
pub struct LoginRefused {
    /// The account in the digest as `user@domain`.
    pub account: String,
    pub source: String,
    pub call_id: String,
    pub why: LoginFailure,
    /// The reason that billing gave, or empty.
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginFailure {
    UnknownAccount,
    WrongPassword,
    /// Denied by billing although the password may be right.
    Denied,
}

impl LoginFailure {
    pub fn as_str(self) -> &'static str {
        match self {
            LoginFailure::UnknownAccount => "unknown_account",
            LoginFailure::WrongPassword => "wrong_password",
            LoginFailure::Denied => "denied",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BillingDecision {
    Allow,
    /// Allowed if the digest matches the HA1.
    Verify,
    /// A SUBSCRIBE waits for approval; other requests are denied.
    Pending,
    Deny,
    /// Billing did not answer in time or could not be reached.
    #[default]
    Unavailable,
}

/// The accounts whose authorisations may have changed.
#[derive(Clone, Debug, PartialEq)]
pub enum Invalidated {
    Accounts(Vec<PresentityKey>),
    All,
    /// Reports were missed for some seconds. Any account may have changed, though probably none did.
    Gap,
}

impl AuthorisationRequest {
    pub(crate) fn new(subject: Subject, proof: Proof, watcher: &str, realm: &str) -> AuthorisationRequest {
        let watcher = watcher.to_owned();
        let realm = realm.to_owned();
        AuthorisationRequest { subject, proof, watcher, realm, accepts_cover: false, records_grant: false }
    }

    /// A change of the account's own presence, which every billing system knows.
    pub(crate) fn of_publisher(account: &str, proof: Proof, realm: &str) -> AuthorisationRequest {
        let account = account.to_owned();
        let event = package::PRESENCE.to_owned();
        let subject = Subject { presentity: account.clone(), account, method: "PUBLISH", event };
        Self::new(subject, proof, "", realm)
    }

    /// The question for the present user of an address: whether its account may watch itself.
    pub(crate) fn of_address(address: &PresentityKey) -> AuthorisationRequest {
        Self::of_subscription(address.as_str(), package::PRESENCE, address.as_str(), address.domain())
    }

    /// An existing subscription of `watcher`, or one in a list.
    pub(crate) fn of_subscription(
        watcher: &str,
        event: &str,
        presentity: &str,
        realm: &str,
    ) -> AuthorisationRequest {
        let event = event.to_owned();
        let presentity = presentity.to_owned();
        let subject = Subject { account: watcher.to_owned(), method: "SUBSCRIBE", event, presentity };
        Self::new(subject, Proof::Dialog, watcher, realm)
    }
}

impl Proof {
    pub fn is_digest(&self) -> bool {
        matches!(self, Proof::Digest(_))
    }

    /// Returns whether a subscription with this proof lasts only as long as a vouch. `needed_vouch`: it did so before the request.
    pub(crate) fn needs_vouch(&self, needed_vouch: bool) -> bool {
        match self {
            Proof::Vouched(_) => true,
            Proof::Dialog => needed_vouch,
            Proof::Digest(_) | Proof::Asserted(_) => false,
        }
    }
}

impl Digest {
    pub fn new(credentials: &Credentials<'_>, method: &str, body: &[u8]) -> Digest {
        let integrity = credentials.qop.is_some_and(|qop| qop.eq_ignore_ascii_case("auth-int"));
        let body_hash =
            if integrity { digest::body_hash(credentials.algorithm, body) } else { String::new() };
        let texts = Texts::new([
            &credentials.username,
            &credentials.realm,
            &credentials.nonce,
            &credentials.uri,
            &sip::lower_case(&credentials.response),
            credentials.cnonce.unwrap_or_default(),
            credentials.nc.unwrap_or_default(),
            credentials.qop.unwrap_or_default(),
            method,
            &body_hash,
        ]);
        Digest { algorithm: credentials.algorithm, texts }
    }

    /// Returns the user name as the client wrote it, because the HA1 contains it in this form.
    pub fn username(&self) -> &str {
        self.texts.get(0)
    }

    pub fn realm(&self) -> &str {
        self.texts.get(1)
    }

    /// Returns the digest as `auth.proto` has it.
    pub fn message(&self) -> v1::Digest {
        let [username, realm, nonce, uri, response, cnonce, nc, qop, method, body_hash] =
            self.texts.all().map(String::from);
        let algorithm = self.algorithm.as_str().to_owned();
        v1::Digest { username, realm, nonce, uri, response, algorithm, cnonce, nc, qop, method, body_hash }
    }

    /// Returns the credentials from which [`Self::new`] has made this digest, so that their header is parsed only once.
    pub(crate) fn credentials(&self) -> Credentials<'_> {
        let [username, realm, nonce, uri, response, cnonce, nc, qop, ..] = self.texts.all();
        let [qop, nc, cnonce] = [qop, nc, cnonce].map(|text| Some(text).filter(|text| !text.is_empty()));
        Credentials {
            username: username.into(),
            realm: realm.into(),
            nonce: nonce.into(),
            uri: uri.into(),
            response: response.into(),
            algorithm: self.algorithm,
            qop,
            nc,
            cnonce,
        }
    }

    /// Iterates over all that distinguishes this digest from another one.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &str> {
        self.texts.all().into_iter().chain([self.algorithm.as_str()])
    }
}

// The digest is left out: with its nonce it allows an offline search for the password.
impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest {{ {} }}", self.username())
    }
}

impl Authorisation {
    pub fn allowed() -> Authorisation {
        Authorisation { decision: BillingDecision::Allow, ..Authorisation::unavailable() }
    }

    pub fn unavailable() -> Authorisation {
        Authorisation { status: 403, ..Authorisation::default() }
    }

    /// Returns the main address of the requesting account.
    pub(crate) fn account<'a>(&'a self, question: &'a AuthorisationRequest) -> &'a str {
        self.identity.as_ref().map_or(&question.subject.account, |identity| identity.as_str())
    }

    /// Returns the limits of a subscription. `max`: the number of subscriptions if billing sets none.
    pub(crate) fn grant(&self, state: WatcherStatus, max: u32) -> Grant {
        let max_subscriptions = if self.max_subscriptions == 0 { max } else { self.max_subscriptions };
        Grant {
            state,
            max_expires: self.max_expires,
            max_subscriptions,
            tenant: self.tenant.clone(),
            until: None,
        }
    }

    /// Returns whether billing knows the account. `is_open`: the server has no accounts.
    pub(crate) fn names_account(&self, is_open: bool) -> bool {
        let has_answer = !is_open && self.decision != BillingDecision::Unavailable;
        has_answer && !self.is_unknown && (self.decision != BillingDecision::Deny || self.has_secret())
    }

    /// Returns whether the adapter has repeated an expired answer, because billing gave no new one.
    pub(crate) fn is_stale(&self) -> bool {
        self.expired_for.is_some_and(|time| !time.is_zero())
    }

    /// Returns whether this answer to `question` may cover other presentities. Billing that checks digests itself must see each digest.
    pub(crate) fn is_marked(&self, question: &AuthorisationRequest) -> bool {
        self.covers_tenant
            && question.subject.method == "SUBSCRIBE"
            && matches!(self.decision, BillingDecision::Allow | BillingDecision::Verify)
            && (self.has_secret() || !question.proof.is_digest())
    }

    /// Returns whether there is an HA1 to check a digest against.
    pub fn has_secret(&self) -> bool {
        Algorithm::ALL.into_iter().any(|algorithm| !self.ha1(algorithm).is_empty())
    }

    /// Returns the HA1, or an empty string.
    pub fn ha1(&self, algorithm: Algorithm) -> &str {
        match algorithm {
            Algorithm::Md5 => &self.ha1_md5,
            Algorithm::Sha256 => &self.ha1_sha256,
            Algorithm::Sha512_256 => &self.ha1_sha512_256,
        }
    }

    /// Returns whether a digest was made with the password of an HA1.
    pub(crate) fn matches(&self, credentials: &Credentials<'_>, method: &str, body: &[u8]) -> bool {
        let ha1 = self.ha1(credentials.algorithm);
        !ha1.is_empty() && digest::verify(credentials, method, ha1, body)
    }
}

impl fmt::Debug for Authorisation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authorisation {{ {:?}, {} {:?} }}", self.decision, self.status, self.reason)
    }
}

/// Applies the rules of `auth.proto`: what the answer of billing means for a request. `matches` returns whether the
/// credentials match an HA1 of the answer.
pub(crate) fn evaluate(
    question: &AuthorisationRequest,
    authorisation: &Authorisation,
    matches: impl FnOnce() -> bool,
) -> Result<(), Refusal> {
    let is_proven = !question.proof.is_digest() || authorisation.has_secret();
    let denied = || match authorisation.status {
        // Billing rejected the digest. A new challenge would be useless.
        401 | 407 => Refusal::WrongCredentials,
        // The same as for wrong credentials, so that accounts cannot be probed.
        403 | 404 if !is_proven => Refusal::Denied { status: 403, reason: String::new() },
        status => Refusal::Denied { status, reason: authorisation.reason.clone() },
    };
    let must_match = authorisation.has_secret() || authorisation.decision == BillingDecision::Verify;
    if question.proof.is_digest() && must_match && !matches() {
        return Err(Refusal::WrongCredentials);
    }
    match authorisation.decision {
        BillingDecision::Allow | BillingDecision::Verify => Ok(()),
        BillingDecision::Pending if question.subject.method == "SUBSCRIBE" => Ok(()),
        BillingDecision::Pending | BillingDecision::Deny => Err(denied()),
        BillingDecision::Unavailable => {
            Err(authorisation.limit.map_or(Refusal::Unavailable, |limit| Refusal::QueueFull(limit.setting())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest() -> Proof {
        Proof::Digest(Box::new(Digest { algorithm: Algorithm::Md5, texts: Texts::new([""; 10]) }))
    }

    fn question(method: &'static str, proof: Proof) -> AuthorisationRequest {
        let question = AuthorisationRequest::of_publisher("bob@lab.test", proof, "lab.test");
        AuthorisationRequest { subject: Subject { method, ..question.subject }, ..question }
    }

    /// Returns the result for a SUBSCRIBE if the digest was made with the secret "right".
    fn outcome(proof: Proof, decision: BillingDecision, secret: &str) -> Result<(), Refusal> {
        let authorisation =
            Authorisation { decision, ha1_sha256: secret.to_owned(), ..Authorisation::allowed() };
        evaluate(&question("SUBSCRIBE", proof), &authorisation, || secret == "right")
    }

    #[test]
    fn a_digest_must_match_the_ha1_whatever_billing_decided() {
        for decision in
            [BillingDecision::Allow, BillingDecision::Verify, BillingDecision::Pending, BillingDecision::Deny]
        {
            assert_eq!(outcome(digest(), decision, "other"), Err(Refusal::WrongCredentials), "{decision:?}");
        }
        assert_eq!(outcome(digest(), BillingDecision::Verify, "right"), Ok(()));
        assert_eq!(outcome(digest(), BillingDecision::Allow, "right"), Ok(()));
        assert_eq!(outcome(digest(), BillingDecision::Pending, "right"), Ok(()));
    }

    #[test]
    fn without_an_ha1_billing_has_checked_the_digest_unless_the_decision_is_verify() {
        assert_eq!(outcome(digest(), BillingDecision::Allow, ""), Ok(()));
        assert_eq!(outcome(digest(), BillingDecision::Pending, ""), Ok(()));
        assert_eq!(outcome(digest(), BillingDecision::Verify, ""), Err(Refusal::WrongCredentials));
    }

    #[test]
    fn without_a_digest_there_is_nothing_to_match() {
        for proof in [Proof::Dialog, Proof::Asserted("sip:bob@lab.test".into())] {
            assert_eq!(outcome(proof.clone(), BillingDecision::Verify, ""), Ok(()));
            assert_eq!(outcome(proof, BillingDecision::Allow, "other"), Ok(()));
        }
    }

    #[test]
    fn only_a_subscribe_can_wait_for_approval() {
        let authorisation = Authorisation { decision: BillingDecision::Pending, ..Authorisation::allowed() };

        let publish = evaluate(&question("PUBLISH", digest()), &authorisation, || true);

        assert_eq!(publish, Err(Refusal::Denied { status: 403, reason: String::new() }));
    }

    #[test]
    fn the_reason_of_a_denial_is_sent_only_to_an_authenticated_account() {
        let denied = |status, proof, secret: &str| {
            let (reason, ha1_md5) = ("No Such Account".to_owned(), secret.to_owned());
            let denied = Authorisation {
                decision: BillingDecision::Deny,
                status,
                reason,
                ha1_md5,
                ..Authorisation::allowed()
            };
            evaluate(&question("REGISTER", proof), &denied, || secret == "right")
        };
        let reason = |status| Err(Refusal::Denied { status, reason: "No Such Account".to_owned() });

        assert_eq!(denied(404, digest(), ""), Err(Refusal::Denied { status: 403, reason: String::new() }));
        assert_eq!(denied(403, digest(), ""), denied(404, digest(), ""));
        assert_eq!(denied(403, digest(), "other"), Err(Refusal::WrongCredentials));
        assert_eq!(denied(403, digest(), "right"), reason(403));
        assert_eq!(denied(404, Proof::Dialog, ""), reason(404));
        assert_eq!(
            denied(480, digest(), ""),
            reason(480),
            "this status does not disclose whether the account exists"
        );
    }

    #[test]
    fn a_digest_rejected_by_billing_is_not_challenged_again() {
        let authorisation =
            Authorisation { decision: BillingDecision::Deny, status: 401, ..Authorisation::allowed() };

        assert_eq!(
            evaluate(&question("PUBLISH", digest()), &authorisation, || true),
            Err(Refusal::WrongCredentials)
        );
    }

    #[test]
    fn without_a_number_of_billing_the_configured_number_of_subscriptions_applies() {
        let limits = [(0, 10_000), (7, 10_000), (20_000, 10_000), (0, 0)].map(|(billing, max)| {
            let authorisation = Authorisation { max_subscriptions: billing, ..Authorisation::allowed() };
            authorisation.grant(WatcherStatus::Active, max).max_subscriptions
        });

        assert_eq!(limits, [10_000, 7, 20_000, 0]);
    }
}
