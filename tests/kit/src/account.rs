//! An account, and its answer to a digest challenge (RFC 2617 section 3.2.2).

use sip::digest::{Algorithm, ha1};

/// The domain of the demo accounts.
pub const DOMAIN: &str = "vedette.test";

/// A user with a password.
#[derive(Clone, Debug)]
pub struct Account {
    pub user: String,
    pub domain: &'static str,
    pub password: String,
}

impl Account {
    /// Returns an account like the demo accounts: `alice@vedette.test` has the password `alicepw`.
    pub fn of(user: &str) -> Account {
        Account { user: user.to_owned(), domain: DOMAIN, password: format!("{user}pw") }
    }

    /// Returns the address without a scheme.
    pub fn address(&self) -> String {
        format!("{}@{}", self.user, self.domain)
    }

    /// Returns the header line that answers a challenge with MD5, for SIP and HTTP. The URI must contain a colon.
    pub fn authorization(&self, challenge: &str, method: &str, uri: &str) -> String {
        let realm = parameter(challenge, "realm");
        let nonce = parameter(challenge, "nonce");
        let user = if realm == self.domain { self.user.clone() } else { self.address() };
        // The hash of three parts is that of "method:uri" if the URI is split at a colon.
        let (first, rest) = uri.split_once(':').expect("the URI has a colon");
        let response = md5(&md5(&user, realm, &self.password), nonce, &md5(method, first, rest));
        format!(
            "Authorization: Digest username=\"{user}\", realm=\"{realm}\", nonce=\"{nonce}\", uri=\"{uri}\", \
             response=\"{response}\"\r\n"
        )
    }
}

/// Returns the value of a quoted parameter.
fn parameter<'c>(challenge: &'c str, name: &str) -> &'c str {
    let value = challenge.split_once(&format!("{name}=\"")).and_then(|(_, rest)| rest.split('"').next());
    value.unwrap_or_else(|| panic!("{challenge} has no {name}"))
}

/// Returns the hash of "first:second:third".
fn md5(first: &str, second: &str, third: &str) -> String {
    ha1(Algorithm::Md5, first, second, third)
}
