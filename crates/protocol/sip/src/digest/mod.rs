//! Digest access authentication (RFC 7616, RFC 8760, RFC 3261 §22).
//!
//! Tolerated, because phones do it: a repeated nonce with any `nc` (checked only if the operator enables it),
//! Proxy-Authorization without a challenge, and a `uri` that is not the Request-URI. Session algorithms (`-sess`) and
//! hashed user names are not supported, because no known phone uses them.

mod answer;
mod challenge;
mod counts;
mod credentials;
mod nonce;
mod relayed;

pub use answer::{Challenge, ClientAccount};
pub use challenge::challenges;
pub use counts::NonceCounts;
pub use credentials::{Credentials, body_hash, credentials, ha1, response, usernames, verify};
use md5::Md5;
pub use nonce::{NonceState, Nonces};
pub use relayed::{issued_nonces, sole_credentials};
use sha2::{Digest, Sha256, Sha512_256};

use crate::secret::hex;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Algorithm {
    Sha512_256,
    Sha256,
    Md5,
}

impl Algorithm {
    /// In the order of preference, the strongest first.
    pub const ALL: [Algorithm; 3] = [Algorithm::Sha512_256, Algorithm::Sha256, Algorithm::Md5];

    /// Parses the name in a challenge, in any case.
    pub fn parse(text: &str) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|known| text.eq_ignore_ascii_case(known.as_str()))
    }

    pub fn as_str(&self) -> &'static str {
        match self {
            Algorithm::Sha512_256 => "SHA-512-256",
            Algorithm::Sha256 => "SHA-256",
            Algorithm::Md5 => "MD5",
        }
    }

    /// Returns H(parts joined by colons) in lower-case hex.
    fn hash(self, parts: &[&[u8]]) -> String {
        match self {
            Algorithm::Sha512_256 => hash::<Sha512_256>(parts),
            Algorithm::Sha256 => hash::<Sha256>(parts),
            Algorithm::Md5 => hash::<Md5>(parts),
        }
    }
}

fn hash<D: Digest>(parts: &[&[u8]]) -> String {
    let mut digest = D::new();
    for (at, part) in parts.iter().enumerate() {
        if at > 0 {
            digest.update(b":");
        }
        digest.update(part);
    }
    hex(&digest.finalize())
}
