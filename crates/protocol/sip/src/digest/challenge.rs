//! The challenge of a 401 or 407: one header value for each algorithm (RFC 8760 §2.4).
//!
//! The values are in the server's order of preference, and a phone uses the first one with an algorithm that it
//! supports. MD5 is named explicitly, because some phones misinterpret a value without an algorithm beside others.

use super::Algorithm;

pub fn challenges(realm: &str, nonce: &str, stale: bool, algorithms: &[Algorithm]) -> Vec<String> {
    let realm = realm.replace('\\', "\\\\").replace('"', "\\\"");
    let stale = if stale { ", stale=true" } else { "" };
    let challenge = |algorithm: &Algorithm| {
        let algorithm = algorithm.as_str();
        format!("Digest realm=\"{realm}\", nonce=\"{nonce}\", algorithm={algorithm}, qop=\"auth\"{stale}")
    };
    algorithms.iter().map(challenge).collect()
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
