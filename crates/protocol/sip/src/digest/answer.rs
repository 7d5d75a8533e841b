//! The credentials with which a client answers a 401 or 407 (RFC 3261 section 22.2, RFC 7616 section 3.4).

use std::borrow::Cow;
use std::fmt;

use super::credentials::Parameters;
use super::{Algorithm, Credentials, ha1, response};
use crate::header::Name;
use crate::message::Message;

/// The user name and password of a client.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientAccount {
    pub username: String,
    pub password: String,
}

/// A challenge that this crate can answer.
pub struct Challenge<'a> {
    /// The password was right, and only the nonce has expired.
    pub is_stale: bool,
    /// The number of requests with this nonce, including the next request; at first 1.
    pub nonce_count: u32,
    /// The header of the answer.
    header: Name,
    realm: Cow<'a, str>,
    nonce: Cow<'a, str>,
    opaque: Option<Cow<'a, str>>,
    algorithm: Algorithm,
    has_qop: bool,
}

impl<'a> Challenge<'a> {
    /// Returns the first supported challenge of a 401 or 407 (RFC 8760 section 2.4).
    pub fn of(refusal: &'a Message) -> Option<Challenge<'a>> {
        let (asked, header) = match refusal.status()? {
            401 => (Name::WwwAuthenticate, Name::Authorization),
            407 => (Name::ProxyAuthenticate, Name::ProxyAuthorization),
            _ => return None,
        };
        refusal.headers(asked).filter_map(|value| Challenge::parse(value, header)).find(Challenge::is_plain)
    }

    pub fn realm(&self) -> &str {
        &self.realm
    }

    /// Returns whether both challenges ask for the same credentials (RFC 3261 section 22.3).
    pub fn has_realm_of(&self, other: &Challenge<'_>) -> bool {
        self.header == other.header && self.realm == other.realm
    }

    /// Returns the name and the value of the header for a request.
    pub fn answer(&self, account: &ClientAccount, method: &str, uri: &str, cnonce: &str) -> (Name, String) {
        let nonce_count = format!("{:08x}", self.nonce_count);
        let credentials = Credentials {
            username: account.username.as_str().into(),
            realm: self.realm.clone(),
            nonce: self.nonce.clone(),
            uri: uri.into(),
            response: "".into(),
            algorithm: self.algorithm,
            qop: self.has_qop.then_some("auth"),
            nc: Some(&nonce_count),
            cnonce: Some(cnonce),
        };
        let ha1 = ha1(self.algorithm, &account.username, &self.realm, &account.password);
        let response = response(&credentials, method, &ha1, b"").unwrap_or_default();

        let quoted = [("username", &*account.username), ("realm", &self.realm), ("nonce", &self.nonce)];
        let quoted = quoted
            .into_iter()
            .chain([("uri", uri), ("response", &response)])
            .chain(self.opaque.as_deref().map(|opaque| ("opaque", opaque)))
            .chain(self.has_qop.then_some(("cnonce", cnonce)));
        let mut value = format!("Digest algorithm={}", self.algorithm.as_str());
        for (name, text) in quoted {
            value += &format!(", {name}=\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        }
        if self.has_qop {
            value += &format!(", qop=auth, nc={nonce_count}");
        }
        (self.header, value)
    }

    /// The answer repeats these values, so a line feed in one of them would begin another header line.
    fn is_plain(&self) -> bool {
        let repeated = [&*self.realm, &self.nonce, self.opaque.as_deref().unwrap_or_default()];
        !repeated.iter().any(|text| text.contains(char::is_control))
    }

    fn parse(value: &'a [u8], header: Name) -> Option<Challenge<'a>> {
        let (scheme, rest) = std::str::from_utf8(value).ok()?.split_once([' ', '\t'])?;
        let parameters = Parameters(rest);
        let qop = parameters.plain("qop");
        let offers_auth = |qop: &str| qop.split(',').any(|one| one.trim().eq_ignore_ascii_case("auth"));
        (scheme.eq_ignore_ascii_case("Digest") && qop.is_none_or(offers_auth)).then_some(Challenge {
            is_stale: parameters.plain("stale").is_some_and(|stale| stale.eq_ignore_ascii_case("true")),
            nonce_count: 1,
            header,
            realm: parameters.text("realm")?,
            nonce: parameters.text("nonce")?,
            opaque: parameters.text("opaque"),
            algorithm: parameters.plain("algorithm").map_or(Some(Algorithm::Md5), Algorithm::parse)?,
            has_qop: qop.is_some(),
        })
    }
}

impl fmt::Debug for ClientAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientAccount").field("username", &self.username).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::verify;
    use crate::wire::MessageLimits;

    #[test]
    fn the_first_supported_challenge_is_answered_so_that_a_server_accepts_it() {
        let unknown = r#"Digest realm="r", nonce="n", algorithm=AKAv1-MD5"#;
        for (status, asked, header, challenge, algorithm) in [
            (
                401,
                "WWW",
                Name::Authorization,
                r#"realm="a \"b\"",nonce="1/f",opaque="o",qop="auth-int,auth""#,
                Algorithm::Md5,
            ),
            (407, "Proxy", Name::ProxyAuthorization, r#"realm="a \"b\"", nonce="n""#, Algorithm::Md5),
            (
                401,
                "WWW",
                Name::Authorization,
                r#"realm="a \"b\"", nonce="n", algorithm=SHA-256, qop="auth""#,
                Algorithm::Sha256,
            ),
        ] {
            let text = format!(
                "SIP/2.0 {status} x\r\n{asked}-Authenticate: {unknown}\r\n{asked}-Authenticate: Digest {challenge}\r\n\r\n"
            );
            let refusal = Message::parse(text.into(), &MessageLimits::default()).unwrap();
            let account = ClientAccount { username: "blf".into(), password: "pw".into() };

            let (name, value) =
                Challenge::of(&refusal).unwrap().answer(&account, "SUBSCRIBE", "sip:101@pbx", "c");

            let credentials = Credentials::parse(value.as_bytes()).unwrap();
            assert!(
                verify(&credentials, "SUBSCRIBE", &ha1(algorithm, "blf", "a \"b\"", "pw"), b""),
                "{value}"
            );
            assert_eq!((name, value.contains("opaque=\"o\"")), (header, challenge.contains("opaque")));
        }
    }
}
