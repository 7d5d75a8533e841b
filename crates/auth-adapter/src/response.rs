//! Checks the response of a back end before it is used.
//!
//! A billing system may be faulty. A response that could admit an unauthorised client is refused; other errors are
//! repaired. A denial is never refused, whatever its other fields contain.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::PresentityKey;
use prost::Message as _;
use proto::v1::{AuthoriseResponse, Decision, Proof};

use crate::request::{AuthorisationRequest, Method};

/// The longest lifetime of an answer, whatever billing sets.
pub const MAX_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The longest reason phrase; the rest is removed.
const MAX_REASON: usize = 128;
/// The longest tenant. A longer one is refused, because a shortened tenant would be another one.
const MAX_TENANT: usize = 64;
/// The aliases of an account that reach managers; the rest is removed.
pub const MAX_ADDRESSES: usize = 32;
const FORBIDDEN: u32 = 403;
/// The capacity for a packed answer with three HA1s and no aliases.
const TYPICAL_PACKED: usize = 192;

/// A response that may be sent to managers.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckedResponse {
    response: AuthoriseResponse,
    /// Whether it is valid only for the digest of the request.
    pub depends_on_digest: bool,
}

/// Why a response is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidResponse {
    #[error("it has no decision")]
    NoDecision,
    #[error("it has the decision VERIFY without an HA1")]
    NothingToVerify,
    #[error("it has the decision ALLOW without an HA1, although the request has no digest")]
    DigestUnseen,
    #[error("an HA1 does not have 32 (MD5) or 64 (SHA-256, SHA-512-256) hex digits")]
    Ha1,
    #[error("a tenant is longer than 64 bytes or contains control characters")]
    Tenant,
    #[error(
        "its presentity, its identity or one of its addresses is not an address-of-record such as sip:alice@example.com"
    )]
    Address,
}

/// Whether the back end reads digests. If so, a response without an HA1 may depend on the digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digests {
    Read,
    Ignored,
}

impl CheckedResponse {
    pub fn check(
        mut response: AuthoriseResponse,
        request: &AuthorisationRequest,
        digests: Digests,
    ) -> Result<CheckedResponse, InvalidResponse> {
        if request.proof() != Proof::Digest {
            // There is no digest to verify, so VERIFY becomes ALLOW.
            ha1s(&mut response).into_iter().for_each(String::clear);
            if response.decision() == Decision::Verify {
                response.set_decision(Decision::Allow);
            }
        }
        match response.decision() {
            Decision::Unspecified => return Err(InvalidResponse::NoDecision),
            Decision::Deny => response = denial(response, request),
            Decision::Pending if request.method != Method::Subscribe => response = denial(response, request),
            Decision::Allow | Decision::Verify | Decision::Pending => response = grant(response, request)?,
        }
        let bare = is_bare(&response);
        // Without an HA1 billing has checked this one digest, which says nothing about the digest of another key.
        let is_for_any_proof = !bare || request.proof() != Proof::Digest;
        let is_allowed = matches!(response.decision(), Decision::Allow | Decision::Verify);
        response.covers_tenant &= request.method == Method::Subscribe && is_allowed && is_for_any_proof;
        let read = digests == Digests::Read && !response.unknown_account;
        let depends_on_digest = read && bare && request.message.digest.is_some();
        Ok(CheckedResponse { response, depends_on_digest })
    }

    /// Returns a denial with this reason phrase, for requests that were refused without a call or as malformed.
    pub fn denial(reason: &str) -> AuthoriseResponse {
        AuthoriseResponse {
            decision: Decision::Deny.into(),
            sip_status: FORBIDDEN,
            sip_reason: reason.to_owned(),
            ..AuthoriseResponse::default()
        }
    }

    /// Returns the refresh of a SUBSCRIBE, if this answer to the SUBSCRIBE says anything about the refresh.
    pub fn refresh_of(&self, request: &AuthorisationRequest) -> Option<AuthorisationRequest> {
        // Such a denial may be for a stranger's wrong password or login name, which must not end the dialogs of the account.
        if !self.is_grant() && request.proof() == Proof::Digest && is_bare(&self.response) {
            return None;
        }
        request.refresh(&self.response.identity)
    }

    /// Returns what this answer means for the request that [`Self::refresh_of`] has returned.
    pub fn for_refresh(&self, refresh: &AuthorisationRequest) -> Option<CheckedResponse> {
        CheckedResponse::check(self.repeated(self.lifetime()), refresh, Digests::Ignored).ok()
    }

    pub fn is_grant(&self) -> bool {
        self.response.decision() != Decision::Deny
    }

    /// Returns whether billing has marked the answer as valid for the other presentities of the tenant.
    pub fn is_marked(&self) -> bool {
        self.response.covers_tenant
    }

    /// Returns the main address of the account, if it is not the requesting one.
    pub fn identity(&self) -> Option<PresentityKey> {
        PresentityKey::of(&self.response.identity)
    }

    /// Returns what a marked answer to a digest means for the account's requests without a digest.
    pub fn without_ha1s(&self) -> CheckedResponse {
        debug_assert!(self.is_marked(), "only ALLOW and VERIFY are marked");
        let mut answer = self.clone();
        ha1s(&mut answer.response).into_iter().for_each(String::clear);
        answer.response.set_decision(Decision::Allow);
        answer
    }

    /// Returns the answer as it is `age` after billing was called. A manager decides by that age what a mark still covers.
    pub fn aged(mut self, age: Duration) -> CheckedResponse {
        if self.is_marked() {
            // The clock counts whole milliseconds, so the answer may be one older.
            let age_ms = u32::try_from(age.as_millis() + 1).unwrap_or(u32::MAX);
            self.response.age_ms = self.response.age_ms.saturating_add(age_ms);
        }
        self
    }

    /// Returns the answer as a stale one, `age` after billing was called.
    pub fn expired(mut self, age: Duration) -> CheckedResponse {
        let seconds = age.saturating_sub(self.lifetime()).as_millis().div_ceil(1_000);
        // A report may have ended the answer early. With 0 a manager would take it for billing's present answer.
        self.response.expired_seconds = Some(u32::try_from(seconds).unwrap_or(u32::MAX).max(1));
        self
    }

    /// Encodes the answer for the cache, without its `holder`. The HA1s are most of an answer, so they are stored as bytes.
    pub fn pack(&self) -> Vec<u8> {
        let mut response = AuthoriseResponse { holder: None, ..self.response.clone() };
        let mut packed = Vec::with_capacity(TYPICAL_PACKED);
        packed.push(u8::from(self.depends_on_digest));
        for ha1 in ha1s(&mut response).map(std::mem::take) {
            packed.push((ha1.len() / 2) as u8);
            let (pairs, _) = ha1.as_bytes().as_chunks();
            packed.extend(pairs.iter().map(|[high, low]| digit_value(*high) << 4 | digit_value(*low)));
        }
        response.encode(&mut packed).expect("a vector grows");
        packed
    }

    /// Decodes the result of [`Self::pack`].
    pub fn unpack(packed: &[u8]) -> CheckedResponse {
        let mut rest = &packed[1..];
        let [ha1_md5, ha1_sha256, ha1_sha512_256] = std::array::from_fn(|_| {
            let (ha1, behind) = rest[1..].split_at(rest[0].into());
            rest = behind;
            sip::hex(ha1)
        });
        let response = AuthoriseResponse::decode(rest).expect("`pack` has encoded the response");
        let response = AuthoriseResponse { ha1_md5, ha1_sha256, ha1_sha512_256, ..response };
        CheckedResponse { response, depends_on_digest: packed[0] != 0 }
    }

    /// Returns the time for which it may be cached, as set by billing.
    pub fn lifetime(&self) -> Duration {
        Duration::from_secs(self.response.cache_seconds.into()).min(MAX_LIFETIME)
    }

    /// Returns the message for managers, with the remaining lifetime `left`.
    pub fn with_lifetime(&self, left: Duration) -> AuthoriseResponse {
        let cache_seconds = left.min(self.lifetime()).as_secs() as u32;
        // Without this field a manager could not tell the answer from that of `auth.when_down`, and would record no grant.
        let expired_seconds = (cache_seconds == 0).then(|| self.response.expired_seconds.unwrap_or(0));
        AuthoriseResponse { cache_seconds, expired_seconds, ..self.response.clone() }
    }

    /// The same for an answer from the cache. Its `holder` may be a former user, whose id would erase the present user.
    pub fn repeated(&self, left: Duration) -> AuthoriseResponse {
        AuthoriseResponse { holder: None, ..self.with_lifetime(left) }
    }
}

/// Checks a grant. It needs a proof: an HA1 to verify, a digest that billing has verified, or a request with another
/// proof.
fn grant(
    mut response: AuthoriseResponse,
    request: &AuthorisationRequest,
) -> Result<AuthoriseResponse, InvalidResponse> {
    response.ha1_md5 = ha1(response.ha1_md5, 32).ok_or(InvalidResponse::Ha1)?;
    response.ha1_sha256 = ha1(response.ha1_sha256, 64).ok_or(InvalidResponse::Ha1)?;
    response.ha1_sha512_256 = ha1(response.ha1_sha512_256, 64).ok_or(InvalidResponse::Ha1)?;
    let bare = is_bare(&response);
    let unproven = request.proof() == Proof::Digest && request.message.digest.is_none();
    match response.decision() {
        Decision::Verify if bare => return Err(InvalidResponse::NothingToVerify),
        Decision::Allow | Decision::Pending if bare && unproven => return Err(InvalidResponse::DigestUnseen),
        // Always VERIFY, so that a manager does not assume that the digest was verified.
        Decision::Allow if !bare => response.set_decision(Decision::Verify),
        _ => {}
    }
    if !is_tenant(&response.tenant) || !is_tenant(&response.presentity_tenant) {
        return Err(InvalidResponse::Tenant);
    }
    let requested = PresentityKey::of(&request.message.presentity);
    response.presentity = other_address(&response.presentity, requested.as_ref())?;
    response.identity = other_address(&response.identity, Some(&request.account))?;
    // A rule that blocks an unreadable address would not apply to the account.
    if response.addresses.iter().any(|address| PresentityKey::of(address).is_none()) {
        return Err(InvalidResponse::Address);
    }
    response.addresses = aliases(&response.addresses, &response.identity, request);
    response.holder = response.holder.and_then(sheets::checked_holder);
    Ok(AuthoriseResponse { sip_status: 0, sip_reason: String::new(), unknown_account: false, ..response })
}

fn denial(response: AuthoriseResponse, request: &AuthorisationRequest) -> AuthoriseResponse {
    let requested = PresentityKey::of(&request.message.presentity);
    let identity = other_address(&response.identity, Some(&request.account)).unwrap_or_default();
    let sip_status = match response.sip_status {
        status @ (400..=499 | 600..=699) => status,
        _ => FORBIDDEN,
    };
    AuthoriseResponse {
        decision: Decision::Deny.into(),
        sip_status,
        sip_reason: reason(&response.sip_reason),
        ha1_md5: ha1(response.ha1_md5, 32).unwrap_or_default(),
        ha1_sha256: ha1(response.ha1_sha256, 64).unwrap_or_default(),
        ha1_sha512_256: ha1(response.ha1_sha512_256, 64).unwrap_or_default(),
        cache_seconds: response.cache_seconds,
        unknown_account: response.unknown_account,
        unknown_presentity: response.unknown_presentity,
        presentity: other_address(&response.presentity, requested.as_ref()).unwrap_or_default(),
        addresses: aliases(&response.addresses, &identity, request),
        identity,
        tenant: Some(response.tenant).filter(|tenant| is_tenant(tenant)).unwrap_or_default(),
        ..AuthoriseResponse::default()
    }
}

/// Returns the URI of a main address; empty if it is the requested address.
fn other_address(main: &str, requested: Option<&PresentityKey>) -> Result<String, InvalidResponse> {
    if main.is_empty() {
        return Ok(String::new());
    }
    let main = PresentityKey::of(main).ok_or(InvalidResponse::Address)?;
    Ok(if requested == Some(&main) { String::new() } else { main.uri() })
}

/// Returns the first [`MAX_ADDRESSES`] valid addresses, each once, without the main address.
fn aliases(addresses: &[String], identity: &str, request: &AuthorisationRequest) -> Vec<String> {
    if addresses.is_empty() {
        return Vec::new();
    }
    let mut seen = BTreeSet::from([PresentityKey::of(identity).unwrap_or_else(|| request.account.clone())]);
    let valid = addresses.iter().filter_map(|address| PresentityKey::of(address));
    valid
        .filter(|address| seen.insert(address.clone()))
        .take(MAX_ADDRESSES)
        .map(|address| address.uri())
        .collect()
}

pub fn is_tenant(name: &str) -> bool {
    name.len() <= MAX_TENANT && !name.chars().any(char::is_control)
}

/// Returns whether there is no HA1.
fn is_bare(response: &AuthoriseResponse) -> bool {
    response.ha1_md5.is_empty() && response.ha1_sha256.is_empty() && response.ha1_sha512_256.is_empty()
}

fn ha1s(response: &mut AuthoriseResponse) -> [&mut String; 3] {
    [&mut response.ha1_md5, &mut response.ha1_sha256, &mut response.ha1_sha512_256]
}

/// Returns the value of a digit that [`ha1`] has returned.
fn digit_value(digit: u8) -> u8 {
    debug_assert!(matches!(digit, b'0'..=b'9' | b'a'..=b'f'), "`check` has accepted the HA1");
    if digit <= b'9' { digit - b'0' } else { digit - b'a' + 10 }
}

/// Returns the HA1 in lower case; `None` if it is invalid.
fn ha1(mut hex: String, digits: usize) -> Option<String> {
    let valid = hex.is_empty() || hex.len() == digits && hex.bytes().all(|byte| byte.is_ascii_hexdigit());
    hex.make_ascii_lowercase();
    valid.then_some(hex)
}

/// Removes characters that are invalid in a status line.
fn reason(text: &str) -> String {
    let mut text: String = text.chars().filter(|char| !char.is_control()).take(MAX_REASON).collect();
    text.truncate(text.floor_char_boundary(MAX_REASON));
    text
}

#[cfg(test)]
mod tests {
    use proto::v1::{AuthoriseRequest, Digest};

    use super::*;

    fn request(method: &str, proof: Proof, digest: bool) -> AuthorisationRequest {
        let mut message = AuthoriseRequest {
            account: "sip:alice@lab.test".into(),
            method: method.into(),
            digest: digest.then(Digest::default),
            ..AuthoriseRequest::default()
        };
        message.set_proof(proof);
        AuthorisationRequest::of(message).unwrap()
    }

    fn decided(decision: Decision) -> AuthoriseResponse {
        AuthoriseResponse { decision: decision.into(), cache_seconds: 60, ..AuthoriseResponse::default() }
    }

    fn with_ha1(decision: Decision) -> AuthoriseResponse {
        AuthoriseResponse { ha1_md5: "aB".repeat(16), ..decided(decision) }
    }

    fn checked(response: AuthoriseResponse) -> Result<CheckedResponse, InvalidResponse> {
        CheckedResponse::check(response, &request("SUBSCRIBE", Proof::Digest, true), Digests::Read)
    }

    #[test]
    fn an_answer_that_could_admit_an_unauthorised_client_is_refused() {
        assert_eq!(checked(decided(Decision::Unspecified)), Err(InvalidResponse::NoDecision));
        assert_eq!(checked(decided(Decision::Verify)), Err(InvalidResponse::NothingToVerify));
        for ha1_md5 in ["ab".repeat(15), "xy".repeat(16), "ab".repeat(32)] {
            let response = AuthoriseResponse { ha1_md5, ..decided(Decision::Verify) };
            assert_eq!(checked(response), Err(InvalidResponse::Ha1));
        }
        for decision in [Decision::Allow, Decision::Pending] {
            let unseen = request("SUBSCRIBE", Proof::Digest, false);
            let answer = CheckedResponse::check(decided(decision), &unseen, Digests::Read);
            assert_eq!(answer, Err(InvalidResponse::DigestUnseen));
        }
        for tenant in ["t".repeat(65), "a\nb".into()] {
            let response = AuthoriseResponse { tenant, ..with_ha1(Decision::Verify) };
            assert_eq!(checked(response), Err(InvalidResponse::Tenant));
        }
    }

    #[test]
    fn only_a_grant_of_a_subscribe_that_is_valid_for_every_digest_keeps_its_mark() {
        for (method, proof, response, expected) in [
            ("SUBSCRIBE", Proof::Digest, with_ha1(Decision::Verify), true),
            ("SUBSCRIBE", Proof::Dialog, decided(Decision::Allow), true),
            ("SUBSCRIBE", Proof::Digest, decided(Decision::Allow), false),
            ("SUBSCRIBE", Proof::Digest, with_ha1(Decision::Pending), false),
            ("SUBSCRIBE", Proof::Digest, with_ha1(Decision::Deny), false),
            ("REGISTER", Proof::Digest, with_ha1(Decision::Verify), false),
        ] {
            let response = AuthoriseResponse { covers_tenant: true, ..response };

            let answer =
                CheckedResponse::check(response, &request(method, proof, true), Digests::Read).unwrap();

            assert_eq!(answer.is_marked(), expected, "{method} {proof:?} {answer:?}");
        }
    }

    #[test]
    fn a_packed_answer_is_unpacked_unchanged() {
        let (ha1_sha512_256, tenant) = ("0f".repeat(32), "acme".to_owned());
        let full = AuthoriseResponse { ha1_sha512_256, tenant, ..with_ha1(Decision::Verify) };

        for response in [full, decided(Decision::Allow), with_ha1(Decision::Deny)] {
            let answer = checked(response).unwrap();
            assert_eq!(CheckedResponse::unpack(&answer.pack()), answer);
        }
    }

    #[test]
    fn an_unknown_decision_is_refused() {
        let response = AuthoriseResponse { decision: 77, ..with_ha1(Decision::Allow) };

        assert_eq!(checked(response), Err(InvalidResponse::NoDecision));
    }

    #[test]
    fn a_denial_with_invalid_fields_stays_a_denial() {
        let response = AuthoriseResponse {
            sip_status: 500,
            sip_reason: format!("No\r\nVia: {}é", "x".repeat(200)),
            ha1_md5: "nonsense".into(),
            tenant: "t".repeat(1000),
            cache_seconds: u32::MAX,
            ..decided(Decision::Deny)
        };

        let answer = checked(response).unwrap();

        let response = answer.with_lifetime(MAX_LIFETIME * 2);
        assert_eq!(
            (response.decision(), response.sip_status, response.cache_seconds),
            (Decision::Deny, 403, 86_400)
        );
        assert!(response.sip_reason.starts_with("NoVia: x") && response.sip_reason.len() == 128);
        assert!(response.ha1_md5.is_empty() && response.tenant.is_empty());
        let kept = AuthoriseResponse { sip_status: 604, ..decided(Decision::Deny) };
        assert_eq!(checked(kept).unwrap().with_lifetime(MAX_LIFETIME).sip_status, 604);
    }

    #[test]
    fn an_ha1_means_verification_whatever_the_grant_is_called() {
        let response = checked(with_ha1(Decision::Allow)).unwrap().with_lifetime(MAX_LIFETIME);

        assert_eq!((response.decision(), response.ha1_md5), (Decision::Verify, "ab".repeat(16)));
        assert_eq!(
            checked(with_ha1(Decision::Pending)).unwrap().with_lifetime(MAX_LIFETIME).decision(),
            Decision::Pending
        );
    }

    #[test]
    fn without_a_digest_to_verify_the_answer_has_no_ha1() {
        for proof in [Proof::Dialog, Proof::Asserted] {
            let request = request("SUBSCRIBE", proof, true);
            let answer = CheckedResponse::check(with_ha1(Decision::Verify), &request, Digests::Read).unwrap();

            let response = answer.with_lifetime(MAX_LIFETIME);
            assert_eq!((response.decision(), response.ha1_md5.as_str()), (Decision::Allow, ""));
            assert!(!answer.depends_on_digest);
        }
    }

    #[test]
    fn only_a_subscription_can_be_pending() {
        let publish = request("PUBLISH", Proof::Dialog, false);

        let answer = CheckedResponse::check(decided(Decision::Pending), &publish, Digests::Read).unwrap();

        assert_eq!(
            (answer.with_lifetime(MAX_LIFETIME).decision(), answer.with_lifetime(MAX_LIFETIME).sip_status),
            (Decision::Deny, 403)
        );
    }

    #[test]
    fn an_answer_without_an_ha1_is_valid_for_its_digest_only() {
        let rests = |response, digests| {
            let request = request("SUBSCRIBE", Proof::Digest, true);
            CheckedResponse::check(response, &request, digests).unwrap().depends_on_digest
        };

        assert!(rests(decided(Decision::Allow), Digests::Read));
        assert!(
            rests(decided(Decision::Deny), Digests::Read),
            "a wrong password must not lock the account out"
        );
        assert!(!rests(with_ha1(Decision::Verify), Digests::Read));
        assert!(!rests(with_ha1(Decision::Deny), Digests::Read));
        assert!(!rests(decided(Decision::Deny), Digests::Ignored));
        let unknown = AuthoriseResponse { unknown_account: true, ..decided(Decision::Deny) };
        assert!(!rests(unknown, Digests::Read), "no digest makes an account");
    }

    #[test]
    fn main_addresses_are_returned_if_they_are_not_the_requested_ones() {
        let mut request = request("PUBLISH", Proof::Dialog, false);
        request.message.presentity = "sip:101@lab.test".into();
        let main = |presentity: &str, identity: &str| {
            let (presentity, identity) = (presentity.into(), identity.into());
            let response =
                AuthoriseResponse { presentity, identity, is_delegate: true, ..decided(Decision::Allow) };
            let answer = CheckedResponse::check(response, &request, Digests::Read)?;
            let response = answer.with_lifetime(MAX_LIFETIME);
            assert!(response.is_delegate);
            Ok((response.presentity, response.identity))
        };

        for (presentity, identity, expected) in [
            ("", "", ("", "")),
            ("sip:101@lab.test", "sips:alice@LAB.test:5061", ("", "")),
            ("sip:boss@LAB.test", "sip:ann@lab.test", ("sip:boss@lab.test", "sip:ann@lab.test")),
        ] {
            let expected = (expected.0.to_owned(), expected.1.to_owned());
            assert_eq!(main(presentity, identity), Ok(expected));
        }
        for bad in ["101", "ann@lab.test", "tel:+4930", "sip:@"] {
            assert_eq!(main(bad, ""), Err(InvalidResponse::Address), "{bad}");
            assert_eq!(main("", bad), Err(InvalidResponse::Address), "{bad}");
        }
    }

    #[test]
    fn aliases_are_checked_and_limited() {
        let addresses = |decision, addresses: Vec<String>| {
            let answer = checked(AuthoriseResponse { addresses, ..with_ha1(decision) })?;
            Ok(answer.with_lifetime(MAX_LIFETIME).addresses)
        };
        let spelt = ["sips:101@LAB.test", "sip:alice@lab.test", "sip:101@lab.test"].map(String::from);
        let invalid = vec!["101".to_owned(), "sip:102@lab.test".to_owned()];
        let many: Vec<_> = (0..40).map(|number| format!("sip:{number}@lab.test")).collect();

        assert_eq!(addresses(Decision::Verify, spelt.into()), Ok(vec!["sip:101@lab.test".to_owned()]));
        assert_eq!(addresses(Decision::Verify, invalid.clone()), Err(InvalidResponse::Address));
        assert_eq!(addresses(Decision::Deny, invalid), Ok(vec!["sip:102@lab.test".to_owned()]));
        assert_eq!(addresses(Decision::Verify, many.clone()), Ok(many[..MAX_ADDRESSES].to_vec()));
    }

    #[test]
    fn an_invalid_tenant_of_the_presentity_is_refused() {
        let response = AuthoriseResponse { presentity_tenant: "t".repeat(65), ..with_ha1(Decision::Verify) };

        assert_eq!(checked(response), Err(InvalidResponse::Tenant));
    }
}
