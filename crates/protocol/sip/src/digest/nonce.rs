//! Nonces that every node can verify without storing them.
//!
//! A nonce is the second in which it was made, with a signature over that and the realm. `nc` is not checked here, because
//! phones that use a nonce in several dialogs count each separately; `counts` checks it if enabled.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::secret::Secret;

#[derive(Clone, Debug)]
pub struct Nonces {
    key: Secret,
    lifetime: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NonceState {
    Fresh,
    /// Too old. A challenge with `stale=true` makes the phone retry without asking the user for a password.
    Stale,
    Forged,
}

const BIRTH: usize = 8;
const SIGNATURE: usize = 16;

impl Nonces {
    pub fn new(key: Secret, lifetime: Duration) -> Nonces {
        Nonces { key, lifetime: lifetime.as_secs() }
    }

    pub fn mint(&self, realm: &str, unix_seconds: u64) -> String {
        let birth = unix_seconds.to_be_bytes();
        let mut nonce = [0; BIRTH + SIGNATURE];
        nonce[..BIRTH].copy_from_slice(&birth);
        nonce[BIRTH..].copy_from_slice(&self.name(&[realm.as_bytes(), &birth]));
        URL_SAFE_NO_PAD.encode(nonce)
    }

    pub fn check(&self, nonce: &str, realm: &str, unix_seconds: u64) -> NonceState {
        let Some((birth, signature)) = decode(nonce) else { return NonceState::Forged };
        // The clock of the node that made it may be ahead, though not by a whole lifetime. The signature of an old nonce is
        // not checked: its secret may have been replaced since.
        if unix_seconds.abs_diff(birth) > self.lifetime {
            return NonceState::Stale;
        }
        match self.key.has_signed(&[realm.as_bytes(), &birth.to_be_bytes()], &signature) {
            true => NonceState::Fresh,
            false => NonceState::Forged,
        }
    }

    /// Returns the second in which a verified nonce was made.
    pub(super) fn birth(nonce: &str) -> Option<u64> {
        decode(nonce).map(|(birth, _)| birth)
    }

    /// Returns a short fingerprint of values of a client, for which a client cannot construct a collision.
    pub(super) fn name(&self, parts: &[&[u8]]) -> [u8; SIGNATURE] {
        *self.key.sign(parts).first_chunk().expect("it has 32 bytes")
    }
}

fn decode(nonce: &str) -> Option<(u64, [u8; SIGNATURE])> {
    // The decoder may ask for more room than it writes.
    let mut room = [0; 2 * (BIRTH + SIGNATURE)];
    let length = URL_SAFE_NO_PAD.decode_slice(nonce, &mut room).ok()?;
    let (birth, signature) = room[..length].split_first_chunk::<BIRTH>()?;
    Some((u64::from_be_bytes(*birth), signature.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nonces(key: &str) -> Nonces {
        Nonces::new(Secret::new(key), Duration::from_secs(60))
    }

    #[test]
    fn a_nonce_is_fresh_for_its_lifetime_at_every_node_and_stale_afterwards() {
        let nonce = nonces("lab").mint("lab.test", 1_000);

        assert_eq!(nonces("lab").check(&nonce, "lab.test", 1_060), NonceState::Fresh);
        assert_eq!(nonces("lab").check(&nonce, "lab.test", 990), NonceState::Fresh);
        assert_eq!(nonces("lab").check(&nonce, "lab.test", 1_061), NonceState::Stale);
    }

    #[test]
    fn a_nonce_outlives_the_secret_that_signed_it_as_a_stale_one() {
        let rolled = |texts: [&str; 2]| {
            Nonces::new(Secret::new(texts[0]).accepting([texts[1]]), Duration::from_secs(60))
        };
        let nonce = nonces("old").mint("lab.test", 1_000);

        assert_eq!(rolled(["new", "old"]).check(&nonce, "lab.test", 1_060), NonceState::Fresh);
        assert_eq!(nonces("new").check(&nonce, "lab.test", 1_060), NonceState::Forged);
        assert_eq!(nonces("new").check(&nonce, "lab.test", 1_061), NonceState::Stale);
    }

    #[test]
    fn a_nonce_of_another_realm_or_key_is_forged() {
        let nonce = nonces("lab").mint("lab.test", 1_000);

        assert_eq!(nonces("lab").check(&nonce, "other.test", 1_000), NonceState::Forged);
        assert_eq!(nonces("other").check(&nonce, "lab.test", 1_000), NonceState::Forged);
        for foreign in ["", "AAAA", &nonce[1..], "dcd98b7102dd2f0e8b11d0f600bfb0c093", "\u{fc}"] {
            assert_eq!(nonces("lab").check(foreign, "lab.test", 1_000), NonceState::Forged);
        }
    }
}
