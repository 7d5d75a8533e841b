//! The checks of an ID token (OpenID Connect Core section 3.1.3.7).

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde_json::Value;

use crate::{LoginRefusal, provider_fault, signatures};

/// The most keys that are tried for one token.
const MAX_KEYS: usize = 8;
/// OpenID Connect Core section 2.
const MAX_SUBJECT: usize = 255;
const MAX_MAIL: usize = 254;

/// What an ID token must state.
pub struct Expected<'a> {
    pub issuer: &'a str,
    pub client_id: &'a str,
    pub nonce: &'a str,
}

/// The keys of a provider. Each is parsed alone, so that a key of an unknown kind does not spoil the others.
#[derive(Deserialize)]
pub struct KeySet {
    keys: Vec<Value>,
}

/// The claims of an ID token, or the answer of the UserInfo endpoint.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Claims {
    pub sub: String,
    email: Option<String>,
    email_verified: Value,
    /// Entra ID has no `email_verified`. This claim states that the owner of the mail domain is verified.
    xms_edov: Value,
    /// Entra ID's ids of the user and of the user's organisation.
    oid: Value,
    tid: Value,
    aud: Value,
    iat: Value,
    azp: Option<String>,
    nonce: Option<String>,
}

impl Claims {
    /// Returns whether the claims have a mail address, and say whether it is verified.
    pub fn judges_mail(&self) -> bool {
        self.email.is_some() && !(self.email_verified.is_null() && self.xms_edov.is_null())
    }

    /// Returns the mail address in lower case, if the provider has verified it.
    pub fn verified_mail(&self) -> Option<String> {
        // Some providers write the truth value as a string.
        let is_true = |claim: &Value| *claim == true || *claim == "true" || *claim == "1";
        let is_verified = is_true(&self.email_verified) || is_true(&self.xms_edov);
        self.stated_mail().filter(|_| is_verified)
    }

    /// Returns the `oid` of a token of Entra ID, whose issuer has the `tid` in its path. At another provider a claim with this name
    /// may be the same for many users.
    pub fn entra_oid(&self, issuer: &str) -> Option<String> {
        let tid = self.tid.as_str().filter(|tid| !tid.is_empty())?;
        let oid = self.oid.as_str().filter(|oid| (1..=MAX_SUBJECT).contains(&oid.len()))?;
        issuer.split('/').any(|segment| segment == tid).then(|| oid.to_owned())
    }

    /// Returns the mail address in lower case, verified or not.
    pub fn stated_mail(&self) -> Option<String> {
        let mail = self.email.as_ref().filter(|mail| (1..=MAX_MAIL).contains(&mail.len()));
        // The lower case of Unicode would turn the Kelvin sign of one address into the "k" of another.
        mail.map(|mail| mail.to_ascii_lowercase())
    }
}

pub fn verify(token: &str, keys: &KeySet, expected: &Expected<'_>) -> Result<Claims, LoginRefusal> {
    let refusal = |fault: &str| provider_fault(format!("the ID token {fault}"));
    let header =
        jsonwebtoken::decode_header(token).ok().filter(|header| header.alg.family() != AlgorithmFamily::Hmac);
    let header = header.ok_or_else(|| refusal("is not signed with RSA, ES256, ES384 or EdDSA"))?;
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(&["iss", "sub", "aud", "exp"]);
    // Google also names itself without the scheme.
    let issuer = expected.issuer;
    validation.set_issuer(&[
        issuer,
        if issuer == "https://accounts.google.com" { "accounts.google.com" } else { issuer },
    ]);
    validation.set_audience(&[expected.client_id]);
    validation.validate_nbf = true;

    signatures::install();
    let mut results =
        keys.fitting(&header).map(|key| jsonwebtoken::decode::<Claims>(token, &key, &validation));
    let signed = results
        .find(|result| !result.as_ref().is_err_and(|error| *error.kind() == ErrorKind::InvalidSignature));
    let signed = signed.ok_or_else(|| refusal("is not signed by a key of the provider"))?;
    let claims = signed.map(|token| token.claims).map_err(|error| match error.kind() {
        ErrorKind::InvalidIssuer => refusal("is from another issuer"),
        ErrorKind::InvalidAudience => refusal("is for another client"),
        ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => {
            refusal("is not valid at this time; the clock of a server may be wrong")
        }
        ErrorKind::MissingRequiredClaim(claim) => refusal(&format!("lacks the claim {claim}")),
        _ => refusal("is malformed"),
    })?;

    let has_other_audience = claims.aud.as_array().is_some_and(|audience| audience.len() > 1);
    if claims.azp.as_ref().map_or(has_other_audience, |party| party != expected.client_id) {
        return Err(refusal("is for another client"));
    }
    if !claims.iat.is_number() {
        return Err(refusal("lacks the claim iat"));
    }
    if claims.nonce.as_deref() != Some(expected.nonce) {
        return Err(refusal("belongs to another log-in"));
    }
    if !(1..=MAX_SUBJECT).contains(&claims.sub.len()) {
        return Err(refusal("has no usable subject"));
    }
    Ok(claims)
}

impl KeySet {
    /// Returns the keys that may have signed a token with this header.
    fn fitting(&self, header: &Header) -> impl Iterator<Item = DecodingKey> {
        let algorithm = serde_json::to_value(header.alg).unwrap_or_default();
        let is_for_algorithm = move |key: &&Value| key.get("alg").is_none_or(|own| *own == algorithm);
        let keys = self.keys.iter().filter(is_for_algorithm).filter_map(|key| Jwk::deserialize(key).ok());
        keys.filter(|key| header.kid.is_none() || key.common.key_id == header.kid)
            .filter(|key| matches!(key.common.public_key_use, None | Some(PublicKeyUse::Signature)))
            .filter_map(|key| DecodingKey::from_jwk(&key).ok())
            .filter(|key| key.family() == header.alg.family())
            .take(MAX_KEYS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oid_of_entra_names_a_user() {
        let claims = Claims { oid: "7".into(), tid: "acme".into(), ..Claims::default() };

        assert_eq!(claims.entra_oid("https://id.example/acme/v2.0").as_deref(), Some("7"));
        assert_eq!(claims.entra_oid("https://id.example/"), None);
    }
}
