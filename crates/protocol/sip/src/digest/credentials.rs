//! Finds the digest credentials of a request and verifies them with a stored HA1.

use std::borrow::Cow;

use super::Algorithm;
use crate::header::Name;
use crate::message::Message;
use crate::{lex, secret};

/// Digest credentials as the client sent them, without quotes and escapes.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials<'a> {
    pub username: Cow<'a, str>,
    pub realm: Cow<'a, str>,
    pub nonce: Cow<'a, str>,
    pub uri: Cow<'a, str>,
    pub response: Cow<'a, str>,
    pub algorithm: Algorithm,
    pub qop: Option<&'a str>,
    pub nc: Option<&'a str>,
    pub cnonce: Option<&'a str>,
}

/// Returns the first valid credentials for `realm` in an Authorization or Proxy-Authorization line.
pub fn credentials<'a>(message: &'a Message, realm: &str) -> Option<Credentials<'a>> {
    all(message).find(|credentials| credentials.realm == realm)
}

/// Returns the user names of all credentials, for any realm.
pub fn usernames(message: &Message) -> impl Iterator<Item = Cow<'_, str>> {
    all(message).map(|credentials| credentials.username)
}

fn all(message: &Message) -> impl Iterator<Item = Credentials<'_>> {
    let lines = [Name::Authorization, Name::ProxyAuthorization].into_iter();
    lines.flat_map(|name| message.headers(name)).filter_map(Credentials::parse)
}

/// Returns H(username:realm:password), the only form of a password that needs to be stored.
pub fn ha1(algorithm: Algorithm, username: &str, realm: &str, password: &str) -> String {
    algorithm.hash(&[username.as_bytes(), realm.as_bytes(), password.as_bytes()])
}

/// Returns whether the client knew the password of `ha1`. The uri is taken from the credentials: SIPp and others do
/// not write the Request-URI there, and only the Request-URI determines the target of a request.
pub fn verify(credentials: &Credentials<'_>, method: &str, ha1: &str, body: &[u8]) -> bool {
    let given = lex::lower_case(&credentials.response);
    response(credentials, method, ha1, body)
        .is_some_and(|expected| secret::equal_in_constant_time(expected.as_bytes(), given.as_bytes()))
}

/// Computes the response of a client with the password of `ha1` (RFC 7616 §3.4.1); the response in the credentials is
/// ignored. `None` if a parameter that qop needs is missing.
pub fn response(credentials: &Credentials<'_>, method: &str, ha1: &str, body: &[u8]) -> Option<String> {
    let algorithm = credentials.algorithm;
    let uri = credentials.uri.as_bytes();
    let ha1 = lex::lower_case(ha1);
    let ha2 = match credentials.qop {
        Some(qop) if qop.eq_ignore_ascii_case("auth-int") => {
            algorithm.hash(&[method.as_bytes(), uri, algorithm.hash(&[body]).as_bytes()])
        }
        _ => algorithm.hash(&[method.as_bytes(), uri]),
    };
    let nonce = credentials.nonce.as_bytes();
    match (credentials.qop, credentials.nc, credentials.cnonce) {
        (Some(qop), Some(nc), Some(cnonce)) => {
            let [nc, cnonce, qop] = [nc, cnonce, qop].map(str::as_bytes);
            Some(algorithm.hash(&[ha1.as_bytes(), nonce, nc, cnonce, qop, ha2.as_bytes()]))
        }
        // RFC 2069, for phones that do not support qop.
        (None, ..) => Some(algorithm.hash(&[ha1.as_bytes(), nonce, ha2.as_bytes()])),
        _ => None,
    }
}

/// Returns H(entity-body), which auth-int covers.
pub fn body_hash(algorithm: Algorithm, body: &[u8]) -> String {
    algorithm.hash(&[body])
}

impl<'a> Credentials<'a> {
    /// Returns `None` if the scheme is another one, a parameter is missing, or algorithm or qop is not supported.
    pub fn parse(value: &'a [u8]) -> Option<Credentials<'a>> {
        let (scheme, rest) = std::str::from_utf8(value).ok()?.split_once([' ', '\t'])?;
        if !scheme.eq_ignore_ascii_case("Digest") {
            return None;
        }
        let names = ["username", "realm", "nonce", "uri", "response", "algorithm", "qop", "nc", "cnonce"];
        let [username, realm, nonce, uri, response, algorithm, qop, nc, cnonce] = Parameters(rest).raw(names);
        let qop = qop.and_then(plain);
        let credentials = Credentials {
            username: lex::unquote(username?),
            realm: lex::unquote(realm?),
            nonce: lex::unquote(nonce?),
            uri: lex::unquote(uri?),
            response: lex::unquote(response?),
            algorithm: algorithm.and_then(plain).map_or(Some(Algorithm::Md5), Algorithm::parse)?,
            qop,
            nc: nc.and_then(plain),
            cnonce: cnonce.and_then(plain),
        };
        let known =
            qop.is_none_or(|qop| ["auth", "auth-int"].iter().any(|known| qop.eq_ignore_ascii_case(known)));
        let complete = qop.is_none() || credentials.nc.is_some() && credentials.cnonce.is_some();
        (known && complete).then_some(credentials)
    }
}

/// Parses `name=value` pairs between commas.
pub(super) struct Parameters<'a>(pub &'a str);

impl<'a> Parameters<'a> {
    /// Returns the first value of each name, in one pass over the text.
    fn raw<const N: usize>(&self, names: [&str; N]) -> [Option<&'a str>; N] {
        let mut values = [None; N];
        for (found, value) in lex::split_text(self.0, b',').filter_map(|pair| lex::cut(pair, b'=')) {
            let found = found.trim();
            if let Some(place) = names.iter().position(|name| found.eq_ignore_ascii_case(name)) {
                values[place].get_or_insert(value.trim());
            }
        }
        values
    }

    pub fn text(&self, name: &str) -> Option<Cow<'a, str>> {
        let [value] = self.raw([name]);
        value.map(lex::unquote)
    }

    pub fn plain(&self, name: &str) -> Option<&'a str> {
        let [value] = self.raw([name]);
        value.and_then(plain)
    }
}

/// Returns the text between the quotes, for parameters that need no escapes.
fn plain(value: &str) -> Option<&str> {
    Some(value.trim_matches('"')).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MessageLimits;

    // The example of RFC 7616 §3.9.1, which is HTTP's.
    const MUFASA: &str = r#"Digest username="Mufasa", realm="http-auth@example.org", uri="/dir/index.html", nonce="7ypf/xlj9XXwfDPEoM4URrv/xwf94BcCAzFZH4GiTo0v", nc=00000001, cnonce="f2/wE4q74E6zIJEtWaHKaf5wv/H5QzzpXusqGemxURZJ", qop=auth, opaque="FQhe/qaU925kfnzjCev0ciny7QMkPqMAFRtzCUYo5tdS""#;
    const MD5: &str = r#", response="8ca523f5e9506fed4657c9700eebdbec", algorithm=MD5"#;
    const SHA256: &str =
        r#", response="753927fa0e85d155564e2e272a28d1802ca10daf4496794697cf8db5856cb6c1", algorithm=SHA-256"#;

    fn with(lines: &str) -> Message {
        Message::parse(format!("GET sip:x SIP/2.0\r\n{lines}\r\n\r\n").into(), &MessageLimits::default())
            .unwrap()
    }

    fn accepts(line: &str, password: &str) -> bool {
        let message = with(line);
        let credentials = credentials(&message, "http-auth@example.org").unwrap();
        let ha1 = ha1(credentials.algorithm, "Mufasa", "http-auth@example.org", password);
        verify(&credentials, "GET", &ha1, b"")
    }

    #[test]
    fn the_vectors_of_rfc_7616_verify_with_both_algorithms() {
        for response in [MD5, SHA256] {
            assert!(accepts(&format!("Authorization: {MUFASA}{response}"), "Circle of Life"));
            assert!(!accepts(&format!("Authorization: {MUFASA}{response}"), "Circle of Lif"));
        }
    }

    #[test]
    fn the_vector_of_rfc_2617_verifies_without_an_algorithm() {
        let message = with(
            r#"Authorization: Digest username="Mufasa",realm="testrealm@host.com",nonce="dcd98b7102dd2f0e8b11d0f600bfb0c093",uri="/dir/index.html",qop="auth",nc=00000001,cnonce="0a4f113b",response="6629FAE49393A05397450978507C4EF1",opaque="5ccc069c403ebaf9f0171e9517f40e41""#,
        );
        let credentials = credentials(&message, "testrealm@host.com").unwrap();

        let ha1 = ha1(Algorithm::Md5, "Mufasa", "testrealm@host.com", "Circle Of Life");
        assert_eq!(ha1, "939e7578ed9e3c518a452acee763bce9");
        assert!(verify(&credentials, "GET", &ha1.to_uppercase(), b""));
        assert!(!verify(&credentials, "PUT", &ha1, b""));
    }

    // The user, realm and nonces of RFC 7616 section 3.9.2. What it prints for SHA-512-256 is wrong (erratum 4897), so the
    // response was made with the library of another language.
    #[test]
    fn the_corrected_vector_of_rfc_7616_verifies_with_sha_512_256() {
        let user = "J\u{e4}s\u{f8}n Doe";
        let hashed = ha1(Algorithm::Sha512_256, user, "api@example.org", "Secret, or not?");
        let message = with(&format!(
            r#"Authorization: Digest username="{user}", realm="api@example.org", uri="/doe.json", algorithm=SHA-512-256, nonce="5TsQWLVdgBdmrQ0XsxbDODV+57QdFR34I9HAbC/RVvkK", nc=00000001, cnonce="NTg6RKcb9boFIAS3KrFK9BGeh+niz/sm", qop=auth, response="7a4e1192babbba02e91182d2895bfdbf7adafc6e48d4e517ca301974843d840c""#
        ));
        let credentials = credentials(&message, "api@example.org").unwrap();

        assert_eq!(hashed, "2d3d9f12c9f3d30011259dc5fecee005ae24de40e3e1f61806d03e65f1e6024f");
        assert!(verify(&credentials, "GET", &hashed, b""));
        assert!(!verify(&credentials, "PUT", &hashed, b""));
    }

    #[test]
    fn a_phone_without_qop_verifies() {
        let message =
            with(r#"Authorization: Digest username="a",realm="r",nonce="n",uri="sip:r",response="%""#.replace('%', &legacy()).as_str());
        let credentials = credentials(&message, "r").unwrap();

        assert_eq!(credentials.qop, None);
        assert!(verify(&credentials, "REGISTER", &ha1(Algorithm::Md5, "a", "r", "p"), b""));
    }

    #[test]
    fn auth_int_covers_the_body() {
        let ha2 =
            Algorithm::Sha256.hash(&[b"PUBLISH", b"sip:r", Algorithm::Sha256.hash(&[b"<pidf/>"]).as_bytes()]);
        let ha1 = ha1(Algorithm::Sha256, "a", "r", "p");
        let response =
            Algorithm::Sha256.hash(&[ha1.as_bytes(), b"n", b"1", b"c", b"auth-int", ha2.as_bytes()]);
        let message = with(&format!(
            r#"Authorization: Digest username="a",realm="r",nonce="n",uri="sip:r",qop=auth-int,nc=1,cnonce="c",algorithm="sha-256",response="{response}""#
        ));
        let credentials = credentials(&message, "r").unwrap();

        assert!(verify(&credentials, "PUBLISH", &ha1, b"<pidf/>"));
        assert!(!verify(&credentials, "PUBLISH", &ha1, b"<other/>"));
    }

    #[test]
    fn the_line_of_the_right_realm_is_found_in_either_header() {
        let other = MUFASA.replace("http-auth@example.org", "other");
        let message = with(&format!(
            "Authorization: Basic abc\r\nAuthorization:  {other}{MD5}\r\nProxy-Authorization:  {MUFASA}{MD5}"
        ));

        let found = credentials(&message, "http-auth@example.org").unwrap();

        assert_eq!((found.username, found.nc), ("Mufasa".into(), Some("00000001")));
        assert!(credentials(&message, "nobody").is_none());
    }

    #[test]
    fn commas_quotes_and_spaces_in_values_belong_to_them() {
        let message = with(
            r#"Authorization: DIGEST username = "Bell, \"A\"" ,realm="r", nonce="n=1", uri="sip:a,b", response="x", opaque="""#,
        );
        let found = credentials(&message, "r").unwrap();

        assert_eq!(found.username, r#"Bell, "A""#);
        assert_eq!((found.nonce.as_ref(), found.uri.as_ref()), ("n=1", "sip:a,b"));
    }

    #[test]
    fn credentials_that_cannot_be_verified_are_ignored() {
        let flawed = [
            "NoOneKnowsThisScheme opaque-data=here".to_string(),
            "Digest".to_string(),
            format!("{MUFASA}{MD5}-sess"),
            format!("{MUFASA}{MD5}").replace("qop=auth", "qop=other"),
            format!("{MUFASA}{MD5}").replace("nc=00000001, ", ""),
            MUFASA.to_string(),
        ];
        for value in flawed {
            assert!(
                credentials(&with(&format!("Authorization: {value}")), "http-auth@example.org").is_none(),
                "{value}"
            );
        }
    }

    fn legacy() -> String {
        let ha2 = Algorithm::Md5.hash(&[b"REGISTER", b"sip:r"]);
        Algorithm::Md5.hash(&[ha1(Algorithm::Md5, "a", "r", "p").as_bytes(), b"n", ha2.as_bytes()])
    }
}
