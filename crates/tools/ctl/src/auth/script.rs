//! The script: the accounts of a test system and their properties.

use std::fmt;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use sip::digest::Algorithm;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    #[serde(default = "all_algorithms", deserialize_with = "algorithms")]
    pub algorithms: Vec<Algorithm>,
    pub account: Account,
    pub unknown: Unknown,
    pub blocked: Blocked,
    pub pending: Option<Pending>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Account {
    pub uri: Address,
    pub password: String,
    pub watches: Option<Address>,
    pub tenant: Option<String>,
    pub max_expires: Option<u32>,
    pub max_subscriptions: Option<u32>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unknown {
    pub uri: Address,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Blocked {
    pub uri: Address,
    pub password: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pending {
    pub presentity: Address,
}

/// An address-of-record as in the gRPC interface: `sip:user@host`.
#[derive(Clone, Debug, PartialEq)]
pub struct Address {
    /// The digest username of a phone.
    pub user: String,
    /// The domain, which is the digest realm.
    pub host: String,
}

/// An error in a script.
#[derive(Debug)]
pub struct Bad {
    pub line: usize,
    pub reason: String,
}

impl Script {
    pub fn parse(text: &str) -> Result<Script, Bad> {
        toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            Bad { line: line(text, offset), reason: error.message().trim().replace('\n', ", ") }
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sip:{}@{}", self.user, self.host)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        let text = String::deserialize(deserializer)?;
        let plain = |part: &str| {
            !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || "-_.!~*'()&=+$,;?/".contains(c))
        };
        let parts = text.strip_prefix("sip:").and_then(|rest| rest.split_once('@'));
        match parts.filter(|(user, host)| plain(user) && plain(host)) {
            Some((user, host)) => Ok(Address { user: user.to_owned(), host: host.to_ascii_lowercase() }),
            None => Err(D::Error::custom(format!(
                "{text:?} is no address: write one such as sip:alice@example.com"
            ))),
        }
    }
}

fn all_algorithms() -> Vec<Algorithm> {
    vec![Algorithm::Md5, Algorithm::Sha256]
}

fn algorithms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Algorithm>, D::Error> {
    let names = Vec::<String>::deserialize(deserializer)?;
    let known = names.iter().map(|name| {
        Algorithm::parse(name).ok_or_else(|| {
            D::Error::custom(format!(
                "{name:?} is not supported: write \"MD5\", \"SHA-256\" or \"SHA-512-256\""
            ))
        })
    });
    match known.collect::<Result<Vec<_>, _>>()? {
        none if none.is_empty() => Err(D::Error::custom("the list is empty: write at least one algorithm")),
        some => Ok(some),
    }
}

fn line(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|&byte| byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: &str = "[account]\nuri = \"sip:alice@Lab.test\"\npassword = \"pw\"\n\
                         [unknown]\nuri = \"sip:x@lab.test\"\n[blocked]\nuri = \"sip:b@lab.test\"\npassword = \"b\"\n";

    #[test]
    fn the_sample_script_has_all_optional_parts() {
        let script = Script::parse(super::super::SAMPLE).unwrap();

        assert_eq!(script.algorithms.len(), 2);
        assert!(script.pending.is_some() && script.account.tenant.is_some());
    }

    #[test]
    fn optional_parts_may_be_missing() {
        let script = Script::parse(WHOLE).unwrap();

        assert_eq!(script.account.uri.to_string(), "sip:alice@lab.test");
        assert!(script.pending.is_none() && script.account.max_expires.is_none());
    }

    #[test]
    fn an_error_is_reported_with_its_line() {
        for (from, to, line, reason) in [
            ("password = \"pw\"", "pasword = \"pw\"", 3, "unknown field `pasword`"),
            ("sip:alice@Lab.test", "alice", 2, "\"alice\" is no address"),
            ("sip:x@lab.test", "sip:x%40y@lab.test", 5, "\"sip:x%40y@lab.test\" is no address"),
            ("[blocked]", "[blocked", 6, ""),
            ("[unknown]\nuri = \"sip:x@lab.test\"\n", "", 1, "missing field `unknown`"),
            ("[account]", "algorithms = [\"SHA-512\"]\n[account]", 1, "\"SHA-512\" is not supported"),
            ("[account]", "\nalgorithms = []\n[account]", 2, "the list is empty"),
        ] {
            let bad = Script::parse(&WHOLE.replace(from, to)).unwrap_err();

            assert_eq!(bad.line, line, "{to}: {}", bad.reason);
            assert!(bad.reason.starts_with(reason) && !bad.reason.contains('\n'), "{}", bad.reason);
        }
    }
}
