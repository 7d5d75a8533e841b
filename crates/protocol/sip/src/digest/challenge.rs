//! The challenge of a 401 or 407: one header value for each algorithm (RFC 8760 §2.4).
//!
//! The values are in the server's order of preference, and a phone uses the first one with an algorithm that it
//! supports. MD5 is named explicitly, because some phones misinterpret a value without an algorithm beside others.

use std::borrow::Cow;

use super::Algorithm;
use crate::lex;

pub fn challenges(realm: &str, nonce: &str, stale: bool, algorithms: &[Algorithm]) -> Vec<String> {
    let realm = escaped(realm);
    let stale = if stale { ", stale=true" } else { "" };
    let challenge = |algorithm: &Algorithm| {
        let algorithm = algorithm.as_str();
        [
            "Digest realm=\"",
            &realm,
            "\", nonce=\"",
            nonce,
            "\", algorithm=",
            algorithm,
            ", qop=\"auth\"",
            stale,
        ]
        .concat()
    };
    algorithms.iter().map(challenge).collect()
}

/// Escapes a text for a quoted string.
fn escaped(text: &str) -> Cow<'_, str> {
    if lex::find_any(text.as_bytes(), *b"\\\"").is_none() {
        return Cow::Borrowed(text);
    }
    Cow::Owned(text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_algorithm_has_its_own_challenge_in_the_order_given() {
        let challenges = challenges("lab \"x\"", "n", true, &[Algorithm::Sha256, Algorithm::Md5]);

        assert_eq!(
            challenges,
            [
                r#"Digest realm="lab \"x\"", nonce="n", algorithm=SHA-256, qop="auth", stale=true"#,
                r#"Digest realm="lab \"x\"", nonce="n", algorithm=MD5, qop="auth", stale=true"#,
            ]
        );
    }
}
