//! Identifies the sender of a request (RFC 7616, RFC 8760, RFC 3325).
//!
//! Nonces are signed, so every node can check them and nothing is stored for a request without credentials. The
//! nonce count `nc` is checked only if configured, because real phones repeat it.
//!
//! The account of a digest must also be the user in From. An identity asserted by a trusted peer replaces From,
//! which may be anonymous (RFC 3325 sections 5 and 9.1). Either way an account may publish and register only for
//! itself. [`PresentityKey`] maps user names and addresses to accounts.

use std::borrow::Cow;
use std::time::Duration;

use placement::PresentityKey;
use presence::repeat::IdempotencyKey;
use sip::digest::{self, Algorithm, Credentials, NonceCounts, NonceState, Nonces};
use sip::header::NameAddr;
use sip::{FlowToken, Message, Name, OwnRequests, Scheme, Via};

use crate::api;
use crate::auth::authorisation::evaluate;
use crate::auth::{Authorisation, AuthorisationRequest, Digest, Proof};
use crate::config::AgentConfig;
use crate::mutants::{Mutant, broken};
use crate::requests::client_request::ClientRequest;
use crate::requests::responses::Refusal;
use crate::values::Now;

#[derive(Debug)]
pub(crate) struct Authenticator {
    nonces: Nonces,
    dispatchers: OwnRequests,
    /// The nonce counts, if they are checked.
    counts: Option<NonceCounts>,
    nonce_seconds: u64,
    algorithms: Vec<Algorithm>,
    md5_only: Vec<String>,
    open: bool,
    trusts_assertions: bool,
}

/// The account that a request claims, and the proof.
#[derive(Debug)]
pub(crate) struct Claim {
    /// `user@domain`
    pub account: String,
    pub proof: Proof,
}

impl Authenticator {
    /// Seconds that an answer of billing may take, rounded up.
    const COUNTED_LONGER: u64 = 2;

    pub fn new(config: &AgentConfig) -> Authenticator {
        let nonces =
            Nonces::new(config.secret.derive("nonce"), Duration::from_secs(config.limits.nonce_seconds));
        Authenticator {
            nonces,
            dispatchers: OwnRequests::new(&config.secret),
            counts: config.settings.check_nc.then(|| NonceCounts::new(config.limits.nonce_counts)),
            nonce_seconds: config.limits.nonce_seconds,
            algorithms: config.settings.algorithms.clone(),
            md5_only: config.settings.md5_only.clone(),
            open: config.open,
            trusts_assertions: config.settings.trust_asserted_identity,
        }
    }

    /// Returns the claim of the credentials, or a challenge.
    pub fn claim(&self, client: &ClientRequest, realm: &str, now: Now) -> Result<Claim, Refusal> {
        let request = &client.request;
        if self.open {
            let sender = client.sender()?;
            return Ok(Claim { account: sender.as_str().to_owned(), proof: Proof::Asserted(sender.uri()) });
        }
        let Some(credentials) = digest::credentials(request, realm) else {
            return Err(self.challenge(request, realm, false, now));
        };
        // An algorithm that was not offered may be too weak.
        if !self.accepted(request).contains(&credentials.algorithm) {
            return Err(self.challenge(request, realm, false, now));
        }
        match self.nonces.check(&credentials.nonce, &self.nonce_scope(request, realm), now.unix) {
            NonceState::Fresh => {
                let sender = client.sender.as_ref();
                let account = PresentityKey::of_username(&credentials.username, realm, sender);
                let digest = Digest::new(&credentials, request.method_text(), &request.body());
                Ok(Claim {
                    account: account.ok_or(Refusal::WrongCredentials)?.as_str().to_owned(),
                    proof: Proof::Digest(Box::new(digest)),
                })
            }
            NonceState::Stale => Err(self.challenge(request, realm, true, now)),
            NonceState::Forged => Err(self.challenge(request, realm, false, now)),
        }
    }

    /// Returns the claim in the digest credentials of an HTTP client, or a challenge.
    pub fn claim_of_program(&self, request: &api::LogIn, now: Now) -> Result<Claim, Refusal> {
        let realm = request.realm.as_str();
        // The client chooses the realm, and must not get the nonce of a phone's flow; see `nonce_scope`.
        if realm.contains('\n') {
            return Err(Refusal::WrongCredentials);
        }
        let credentials = Credentials::parse(request.authorization.as_bytes());
        let credentials = credentials.filter(|credentials| {
            credentials.realm == realm && self.algorithms.contains(&credentials.algorithm)
        });
        let state = credentials.as_ref().map(|found| {
            if request.is_of_session {
                NonceState::Fresh
            } else {
                self.nonces.check(&found.nonce, realm, now.unix)
            }
        });
        let (Some(credentials), Some(NonceState::Fresh)) = (credentials, state) else {
            let nonce = self.nonces.mint(realm, now.unix);
            let is_stale = state == Some(NonceState::Stale);
            return Err(Refusal::Challenge(digest::challenges(realm, &nonce, is_stale, &self.algorithms)));
        };
        let account = PresentityKey::of_username(&credentials.username, realm, None);
        Ok(Claim {
            account: account.ok_or(Refusal::WrongCredentials)?.as_str().to_owned(),
            proof: Proof::Digest(Box::new(Digest::new(&credentials, &request.method, b""))),
        })
    }

    /// Applies an authorisation to the login of an HTTP client.
    pub fn evaluate_log_in(
        &self,
        request: &api::LogIn,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        let credentials = || Credentials::parse(request.authorization.as_bytes());
        let known = || credentials().is_some_and(|one| authorisation.matches(&one, &request.method, b""));
        evaluate(question, authorisation, known)
    }

    /// Returns the identity that a trusted peer asserted: the first SIP address, else the first valid one (RFC 3325
    /// section 9.1 allows one of each kind). A telephone number is a user of the domain `realm`. Dispatchers remove
    /// the header from untrusted peers.
    pub fn asserted(&self, request: &Message, realm: &str) -> Option<Claim> {
        if self.open || !self.trusts_assertions {
            return None;
        }
        let uris =
            || request.values(Name::PAssertedIdentity).filter_map(NameAddr::parse).map(|value| value.uri);
        let key = |uri: &str| PresentityKey::of_uri_in(uri, realm);
        let is_sip = |uri: &&str| matches!(Scheme::of(uri), Scheme::Sip | Scheme::Sips);
        let identity = uris().filter(is_sip).find_map(key).or_else(|| uris().find_map(key))?;
        Some(Claim { account: identity.to_string(), proof: Proof::Asserted(identity.uri()) })
    }

    /// Makes digest credentials from a password that a program sent, with our own nonce, for billing that does not
    /// disclose HA1s.
    pub fn digest_of(
        &self,
        credentials: &api::ProgramCredentials,
        uri: &str,
        cnonce: &str,
        now: Now,
    ) -> Proof {
        let algorithm = self.algorithms.first().copied().unwrap_or(Algorithm::Sha256);
        let username = credentials.username.as_str();
        let realm = credentials.realm.as_str();
        let mut client = Credentials {
            username: username.into(),
            realm: realm.into(),
            nonce: self.nonces.mint(realm, now.unix).into(),
            uri: uri.into(),
            response: "".into(),
            algorithm,
            qop: Some("auth"),
            nc: Some("00000001"),
            cnonce: Some(cnonce),
        };
        let ha1 = digest::ha1(algorithm, username, realm, &credentials.password);
        client.response = digest::response(&client, "PUBLISH", &ha1, b"").unwrap_or_default().into();
        Proof::Digest(Box::new(Digest::new(&client, "PUBLISH", b"")))
    }

    /// Applies an authorisation to a request.
    pub fn evaluate(
        &self,
        request: &Message,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        if self.open {
            return Ok(());
        }
        evaluate(question, authorisation, || {
            let Proof::Digest(digest) = &question.proof else { return false };
            authorisation.matches(&digest.credentials(), request.method_text(), &request.body())
        })
    }

    /// Checks the nonce count of a valid digest, if configured.
    pub fn count(
        &mut self,
        request: &Message,
        realm: &str,
        repeat: IdempotencyKey,
        now: Now,
    ) -> Result<(), Refusal> {
        let Some(counts) = &mut self.counts else { return Ok(()) };
        let Some(credentials) = digest::credentials(request, realm) else { return Ok(()) };
        // The nonce was fresh before billing was asked; it is counted even if it is stale by now.
        counts.forget_before(now.unix.saturating_sub(self.nonce_seconds + Self::COUNTED_LONGER));
        if counts.admits(&credentials, &repeat.0, &self.nonces) {
            Ok(())
        } else {
            Err(self.challenge(request, realm, true, now))
        }
    }

    pub fn take_overflowed(&mut self) -> bool {
        self.counts.as_mut().is_some_and(NonceCounts::take_overflowed)
    }

    /// Applies an authorisation to the change of a program that sent a password.
    pub fn evaluate_for_program(
        &self,
        credentials: &api::ProgramCredentials,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        let api::ProgramCredentials { username, realm, password, .. } = credentials;
        let matches = |algorithm| {
            let ha1 = digest::ha1(algorithm, username, realm, password);
            authorisation.ha1(algorithm).eq_ignore_ascii_case(&ha1)
        };
        let known = || Algorithm::ALL.into_iter().any(matches);
        evaluate(question, authorisation, known)
    }

    /// Refuses a digest whose account is not the user in From.
    pub fn check_sender(&self, client: &ClientRequest, account: &str, proof: &Proof) -> Result<(), Refusal> {
        if self.open || !proof.is_digest() || client.sender()?.as_str() == account {
            return Ok(());
        }
        Err(Refusal::Forbidden("From Is Not The Authenticated User"))
    }

    /// Returns the flow of a request if the sender's PBX vouches for phones.
    pub fn flow_at_pbx(&self, request: &Message) -> Option<FlowToken> {
        if self.open { None } else { self.dispatchers.flow_of(request) }
    }

    /// Returns that flow if a vouch for it would identify the sender: no proxy shares the flow, and a challenge is sent over it.
    pub fn vouchable_flow(&self, request: &Message) -> Option<FlowToken> {
        let flow = self.flow_at_pbx(request)?;
        let mut vias = request.vias().skip(1);
        let phone = vias.next()?.ok()?;
        // A neighbour behind the same NAT could forge the source port, and name a port of its own for the response.
        let response_port = phone.rport.flatten().or(phone.port).unwrap_or(5060);
        let gets_responses = flow.transport.reliable() || response_port == flow.remote.port();
        (gets_responses && vias.next().is_none()).then_some(flow)
    }

    /// Returns a challenge unless a datagram has a nonce that was sent to its source. `realm` is that of the PBX, because many phones
    /// answer no other. The digest itself cannot be checked.
    pub fn check_source(&self, request: &Message, realm: &str, now: Now) -> Result<(), Refusal> {
        let Some(credentials) = digest::credentials(request, realm) else {
            return Err(self.challenge(request, realm, false, now));
        };
        match self.nonces.check(&credentials.nonce, &self.nonce_scope(request, realm), now.unix) {
            NonceState::Fresh => Ok(()),
            // The nonce may be that of the PBX. Without `stale` the phone would take its password for wrong.
            NonceState::Stale | NonceState::Forged => Err(self.challenge(request, realm, true, now)),
        }
    }

    /// Returns what a nonce is valid for. The source of a datagram can be forged, so a vouch needs a nonce that was sent to that source.
    fn nonce_scope<'a>(&self, request: &Message, realm: &'a str) -> Cow<'a, str> {
        match self.vouchable_flow(request).filter(|flow| !flow.transport.reliable()) {
            _ if broken(Mutant::NonceOfAnyFlow) => realm.into(),
            Some(FlowToken { remote, .. }) => {
                format!("{realm}\n{} {}", remote.ip().to_canonical(), remote.port()).into()
            }
            None => realm.into(),
        }
    }

    fn challenge(&self, request: &Message, realm: &str, stale: bool, now: Now) -> Refusal {
        let nonce = self.nonces.mint(&self.nonce_scope(request, realm), now.unix);
        Refusal::Challenge(digest::challenges(realm, &nonce, stale, &self.offered(request)))
    }

    fn accepted(&self, request: &Message) -> &[Algorithm] {
        let agent = request.text(Name::UserAgent).unwrap_or_default();
        if self.md5_only.iter().any(|beginning| agent.starts_with(beginning)) {
            return &[Algorithm::Md5];
        }
        &self.algorithms
    }

    /// Returns the accepted algorithms in the order of their challenges.
    fn offered(&self, request: &Message) -> Cow<'_, [Algorithm]> {
        let mut offered = Cow::Borrowed(self.accepted(request));
        if is_over_websocket(request) {
            // Browser clients (JsSIP, SIP.js) use the last of several challenges and support MD5 only.
            offered.to_mut().sort_by_key(|algorithm| *algorithm == Algorithm::Md5);
        }
        offered
    }
}

/// Returns whether the phone's own Via names WebSocket (RFC 7118 section 5.3).
fn is_over_websocket(request: &Message) -> bool {
    let transport = request.values(Name::Via).last().and_then(Via::transport_of);
    transport.is_some_and(|transport| ["WS", "WSS"].iter().any(|name| transport.eq_ignore_ascii_case(name)))
}

/// Returns the realm of a challenge: the sender's domain if it is served here, else that of the resource.
pub(crate) fn realm<'a>(
    sender: Option<&'a PresentityKey>,
    resource: &'a PresentityKey,
    domains: &catalogue::DomainTable,
) -> &'a str {
    sender.filter(|sender| domains.contains(sender.domain())).unwrap_or(resource).domain()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use presence::time::Timestamp;
    use sip::{Instant, MessageLimits, Secret};

    use super::*;

    const REALM: &str = "lab.test";

    fn now() -> Now {
        Now { monotonic: Instant(0), log: Timestamp(0), unix: 1_000, lease: Instant(0) }
    }

    fn authenticator() -> Authenticator {
        Authenticator {
            nonces: Nonces::new(Secret::new("a secret of sixteen"), Duration::from_secs(300)),
            dispatchers: OwnRequests::new(&Secret::new("a secret of sixteen")),
            counts: None,
            nonce_seconds: 300,
            algorithms: vec![Algorithm::Sha256],
            md5_only: Vec::new(),
            open: false,
            trusts_assertions: true,
        }
    }

    fn with(lines: &str) -> Message {
        let text = format!(
            "PUBLISH sip:bob@lab.test SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1\r\n\
             From: <sip:bob@lab.test>;tag=a\r\nTo: <sip:bob@lab.test>\r\nCall-ID: c\r\nCSeq: 1 PUBLISH\r\n\
             {lines}Content-Length: 0\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }

    fn request(nonce: &str, algorithm: &str) -> ClientRequest {
        ClientRequest::of(with(&format!(
            "Authorization: Digest username=\"bob\", realm=\"{REALM}\", nonce=\"{nonce}\", uri=\"sip:bob@lab.test\", \
             response=\"0\", algorithm={algorithm}\r\n"
        )))
    }

    fn password(password: &str) -> api::ProgramCredentials {
        let text = str::to_owned;
        let (username, realm) = (text("bob"), text(REALM));
        api::ProgramCredentials { username, realm, password: text(password), source: String::new() }
    }

    fn digest() -> Proof {
        authenticator().digest_of(&password("bobpw"), "sip:bob@lab.test", "c", now())
    }

    #[test]
    fn credentials_in_an_algorithm_that_was_not_offered_are_challenged_again() {
        let nonce = authenticator().nonces.mint(REALM, 1_000);

        let weak = authenticator().claim(&request(&nonce, "MD5"), REALM, now());
        let strong = authenticator().claim(&request(&nonce, "SHA-256"), REALM, now());

        assert_matches!(weak, Err(Refusal::Challenge(_)));
        assert_eq!(strong.map(|claim| claim.account).ok(), Some("bob@lab.test".to_owned()));
    }

    #[test]
    fn md5_is_offered_last_over_websocket() {
        let both = vec![Algorithm::Md5, Algorithm::Sha256];
        let authenticator = Authenticator { algorithms: both.clone(), ..authenticator() };
        let forwarded = |via: &str| {
            let dispatcher = "Via: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bK2\r\n";
            let text = String::from_utf8(with("").bytes().to_vec()).unwrap();
            let text = text.replacen("Via: SIP/2.0/UDP", &format!("{dispatcher}Via: SIP/2.0/{via}"), 1);
            Message::parse(text.into(), &MessageLimits::default()).unwrap()
        };

        for via in ["WS", "wss"] {
            assert_eq!(*authenticator.offered(&forwarded(via)), [Algorithm::Sha256, Algorithm::Md5], "{via}");
        }
        assert_eq!(authenticator.offered(&forwarded("UDP")), both);
    }

    #[test]
    fn a_password_is_checked_against_either_ha1_and_makes_a_valid_digest() {
        let known = |algorithm| digest::ha1(algorithm, "bob", REALM, "bobpw");
        let (ha1_md5, ha1_sha256) = (known(Algorithm::Md5), known(Algorithm::Sha256));
        let question = AuthorisationRequest::of_publisher("bob@lab.test", digest(), REALM);
        let asks = |text: &str, authorisation| {
            authenticator().evaluate_for_program(&password(text), &question, &authorisation).is_ok()
        };

        for authorisation in [
            Authorisation { ha1_md5, ..Authorisation::allowed() },
            Authorisation { ha1_sha256, ..Authorisation::allowed() },
        ] {
            assert!(asks("bobpw", authorisation.clone()) && !asks("wrong", authorisation));
        }
        let Proof::Digest(digest) = &question.proof else { panic!("no digest") };
        let digest = digest.message();
        let client = Credentials {
            username: "bob".into(),
            realm: REALM.into(),
            nonce: digest.nonce.as_str().into(),
            uri: digest.uri.as_str().into(),
            response: digest.response.as_str().into(),
            algorithm: Algorithm::Sha256,
            qop: Some(&digest.qop),
            nc: Some(&digest.nc),
            cnonce: Some(&digest.cnonce),
        };
        assert!(digest::verify(&client, &digest.method, &known(Algorithm::Sha256), b""));
    }

    fn asserted(lines: &str) -> Option<String> {
        authenticator().asserted(&with(lines), REALM).map(|claim| claim.account)
    }

    #[test]
    fn an_asserted_sip_address_has_precedence_over_a_telephone_number() {
        let both = "P-Asserted-Identity: <tel:+4930123>, \"Bob\" <sip:bob@lab.test>\r\n";
        let lines = "P-Asserted-Identity: <tel:+4930123>\r\nP-Asserted-Identity: <sips:bob@LAB.test>\r\n";

        assert_eq!([both, lines].map(asserted), [Some("bob@lab.test".into()), Some("bob@lab.test".into())]);
        assert_eq!(asserted("P-Asserted-Identity: <tel:+49-30-123>\r\n"), Some("+4930123@lab.test".into()));
        assert_eq!(["", "P-Asserted-Identity: nonsense\r\n"].map(asserted), [None, None]);
    }

    #[test]
    fn an_asserted_identity_is_ignored_where_it_is_not_trusted() {
        let distrusting = Authenticator { trusts_assertions: false, ..authenticator() };

        let bob = with("P-Asserted-Identity: <sip:bob@lab.test>\r\n");

        assert!(distrusting.asserted(&bob, REALM).is_none());
    }

    #[test]
    fn from_must_name_the_account_of_a_digest_but_not_an_asserted_identity() {
        let carol = ClientRequest::of(with(""));
        let trusted = Proof::Asserted("sip:carol@lab.test".into());

        assert!(authenticator().check_sender(&carol, "carol@lab.test", &trusted).is_ok());
        assert!(authenticator().check_sender(&carol, "carol@lab.test", &digest()).is_err());
        assert!(authenticator().check_sender(&carol, "bob@lab.test", &digest()).is_ok());
    }
}
