//! The digest of a phone, and whether an HA1 matches it.

use proto::v1;
use sip::digest::{self, Algorithm, Credentials};

#[derive(Clone, Debug)]
pub struct Login {
    pub username: String,
    pub realm: String,
    pub password: String,
    pub algorithm: Algorithm,
    pub qop: Qop,
    /// The method of the phone's request.
    pub method: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Qop {
    /// RFC 2069, which some phones still use.
    None,
    Auth,
    /// Also covers the body.
    AuthInt,
}

const NONCE: &str = "4c9f1b62d3a84e5f";
const CNONCE: &str = "c1d2e3f4";
const COUNT: &str = "00000001";
const BODY: &[u8] = b"<presence/>";

impl Login {
    pub fn digest(&self) -> v1::Digest {
        let given = |text: Option<&str>| text.unwrap_or_default().to_owned();
        let uri = self.uri();
        let made = self.credentials(&uri);
        v1::Digest {
            username: self.username.clone(),
            realm: self.realm.clone(),
            nonce: NONCE.to_owned(),
            response: made.response.to_string(),
            algorithm: self.algorithm.as_str().to_owned(),
            cnonce: given(made.cnonce),
            nc: given(made.nc),
            qop: given(made.qop),
            method: self.method.clone(),
            body_hash: match self.qop {
                Qop::AuthInt => digest::body_hash(self.algorithm, BODY),
                Qop::None | Qop::Auth => String::new(),
            },
            uri,
        }
    }

    /// Returns whether a manager with this HA1 would accept the digest.
    pub fn matches(&self, ha1: &str) -> bool {
        digest::verify(&self.credentials(&self.uri()), &self.method, ha1, BODY)
    }

    fn credentials<'a>(&'a self, uri: &'a str) -> Credentials<'a> {
        let has_count = self.qop != Qop::None;
        let mut credentials = Credentials {
            username: self.username.as_str().into(),
            realm: self.realm.as_str().into(),
            nonce: NONCE.into(),
            uri: uri.into(),
            response: "".into(),
            algorithm: self.algorithm,
            qop: has_count.then_some(self.qop.as_str()),
            nc: has_count.then_some(COUNT),
            cnonce: has_count.then_some(CNONCE),
        };
        let ha1 = digest::ha1(self.algorithm, &self.username, &self.realm, &self.password);
        credentials.response =
            digest::response(&credentials, &self.method, &ha1, BODY).unwrap_or_default().into();
        credentials
    }

    fn uri(&self) -> String {
        format!("sip:{}", self.realm)
    }
}

impl Qop {
    fn as_str(self) -> &'static str {
        match self {
            Qop::None => "",
            Qop::Auth => "auth",
            Qop::AuthInt => "auth-int",
        }
    }
}

#[cfg(test)]
mod tests {
    use sip::digest::ha1;

    use super::*;

    #[test]
    fn the_ha1_of_the_password_matches_and_another_does_not() {
        for algorithm in Algorithm::ALL {
            for qop in [Qop::None, Qop::Auth, Qop::AuthInt] {
                let (username, realm) = ("alice".to_owned(), "lab.test".to_owned());
                let login = Login {
                    username,
                    realm,
                    password: "pw".into(),
                    algorithm,
                    qop,
                    method: "PUBLISH".into(),
                };

                assert!(login.matches(&ha1(algorithm, "alice", "lab.test", "pw")), "{algorithm:?} {qop:?}");
                assert!(
                    !login.matches(&ha1(algorithm, "alice", "lab.test", "other")),
                    "{algorithm:?} {qop:?}"
                );
            }
        }
    }
}
