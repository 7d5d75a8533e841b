//! Keys that the nodes of a cluster share, and signatures with them.
//!
//! All keys are derived from one configured string, one for each purpose, so that a nonce is never a valid flow token. While
//! the string is replaced each node has both: the first one signs, and signatures of either are accepted. `Debug` prints no
//! key.

use std::fmt;
use std::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher24};

/// One key that signs, and others whose signatures are accepted as well.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    signing: SigningKey,
    accepted: Box<[SigningKey]>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct SigningKey([u8; 32]);

impl Secret {
    /// Derives the root key from the configured string, of any length.
    pub fn new(text: &str) -> Secret {
        Secret { signing: SigningKey::new(text), accepted: [].into() }
    }

    /// Adds strings whose signatures are accepted too. Duplicates are ignored.
    pub fn accepting<'a>(mut self, texts: impl IntoIterator<Item = &'a str>) -> Secret {
        let mut accepted = self.accepted.into_vec();
        for key in texts.into_iter().map(SigningKey::new) {
            if key != self.signing && !accepted.contains(&key) {
                accepted.push(key);
            }
        }
        self.accepted = accepted.into();
        self
    }

    /// Derives the keys for one purpose, such as `nonce`, `tag` or `flow`.
    pub fn derive(&self, purpose: &str) -> Secret {
        let derived = |key: &SigningKey| SigningKey(key.sign(&[b"derive", purpose.as_bytes()]));
        Secret { signing: derived(&self.signing), accepted: self.accepted.iter().map(derived).collect() }
    }

    /// See [`SigningKey::sign`].
    pub fn sign(&self, parts: &[&[u8]]) -> [u8; 32] {
        self.signing.sign(parts)
    }

    /// Verifies the first `N` bytes of a signature of `parts` by any of the keys.
    pub fn has_signed<const N: usize>(&self, parts: &[&[u8]], signature: &[u8; N]) -> bool {
        const { assert!(0 < N && N <= 32) };
        self.keys().any(|key| equal_in_constant_time(&key.sign(parts)[..N], signature))
    }

    /// Returns the keys, the signing one first.
    pub fn keys(&self) -> impl Iterator<Item = &SigningKey> {
        std::iter::once(&self.signing).chain(self.accepted.iter())
    }

    /// Returns a keyed hash of `parts`, each with its length: SipHash-2-4, much cheaper than a signature. Collisions cannot be
    /// constructed without the key. To authenticate a value use [`Self::sign`].
    pub fn fingerprint(&self, parts: &[&[u8]]) -> [u8; 16] {
        let key = self.signing.0.first_chunk().expect("a key is longer");
        let mut hasher = SipHasher24::new_with_key(key);
        // Each write costs as much as hashing 16 bytes, so short input is written at once.
        if let Some(text) = laid_out(parts, u64::to_le_bytes, &mut [0; SHORT_FOR_FINGERPRINT]) {
            hasher.write(text);
        } else {
            for part in parts {
                hasher.write(&(part.len() as u64).to_le_bytes());
                hasher.write(part);
            }
        }
        hasher.finish128().as_bytes()
    }

    /// Returns the ids of the secrets, the signing one first. Nodes compare them to detect different secrets. Only for the
    /// configured keys, not for derived ones.
    pub fn ids(&self) -> Vec<u64> {
        self.keys().map(SigningKey::id).collect()
    }
}

impl SigningKey {
    fn new(text: &str) -> SigningKey {
        SigningKey(blake3::hash(text.as_bytes()).into())
    }

    /// Returns a keyed hash of `parts`, each with its length, so that different lists of parts have different input. BLAKE3,
    /// because every message needs several signatures of a few dozen bytes. Such short input is copied into one buffer and
    /// hashed at once, which is faster than BLAKE3's incremental state.
    pub fn sign(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut room = [0; SHORT];
        match laid_out(parts, u64::to_be_bytes, &mut room) {
            Some(text) => blake3::keyed_hash(&self.0, text).into(),
            None => hashed(blake3::Hasher::new_keyed(&self.0), parts),
        }
    }

    /// An attacker who knows an id can guess the secret offline, as with a nonce, which every phone receives. A guess needs three
    /// hashes for a nonce and [`ID_HASHES`] for an id, so ids do not make weak secrets easier to guess.
    fn id(&self) -> u64 {
        let key = (0..ID_HASHES).fold(self.0, |key, _| SigningKey(key).sign(&[b"id"]));
        u64::from_be_bytes(*key.first_chunk().expect("it has 32 bytes"))
    }
}

/// Takes 2 ms for each secret at the start. Must be the same in all releases.
const ID_HASHES: u32 = 1 << 14;

/// Most signed input, with its lengths, is shorter.
const SHORT: usize = 128;
/// The same for fingerprints, of which the longest usual one is that of a request without a body.
const SHORT_FOR_FINGERPRINT: usize = 384;

/// Copies `parts` into one buffer, each after its length, if they fit.
#[inline]
fn laid_out<'a>(parts: &[&[u8]], encode_length: fn(u64) -> [u8; 8], room: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut end = 0;
    for part in parts {
        let (length, text) = room.get_mut(end..)?.split_first_chunk_mut()?;
        *length = encode_length(part.len() as u64);
        text.get_mut(..part.len())?.copy_from_slice(part);
        end += length.len() + part.len();
    }
    Some(&room[..end])
}

/// A hash of `parts`, each with its length.
fn hashed(mut hasher: blake3::Hasher, parts: &[&[u8]]) -> [u8; 32] {
    for part in parts {
        hasher.update(&(part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}

/// In lower case.
pub fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    push_hex_bytes(&mut text, bytes);
    text
}

/// Appends what [`hex`] returns.
pub fn push_hex_bytes(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        text.push(hex_digit(byte >> 4));
        text.push(hex_digit(byte & 15));
    }
}

fn hex_digit(value: u8) -> char {
    char::from(if value < 10 { b'0' + value } else { b'a' - 10 + value })
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(..)")
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SigningKey(..)")
    }
}

/// Compares in constant time, apart from the lengths.
pub fn equal_in_constant_time(one: &[u8], other: &[u8]) -> bool {
    let difference = one.iter().zip(other).fold(0, |sum, (left, right)| sum | (left ^ right));
    one.len() == other.len() && std::hint::black_box(difference) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys of requests are fingerprints, and managers of two releases must compute the same ones.
    #[test]
    fn a_fingerprint_is_the_siphash_of_each_part_after_its_length_for_short_and_long_input() {
        let secret = Secret::new("fingerprints");
        for length in 0..2 * SHORT_FOR_FINGERPRINT {
            let part = vec![b'x'; length];
            let input = [&2u64.to_le_bytes()[..], b"ab", &(length as u64).to_le_bytes(), &part].concat();
            let hasher = SipHasher24::new_with_key(secret.signing.0.first_chunk().unwrap());

            assert_eq!(secret.fingerprint(&[b"ab", &part]), hasher.hash(&input).as_bytes());
        }
    }

    #[test]
    fn keys_of_two_purposes_differ_and_come_out_the_same_on_every_node() {
        let root = Secret::new("lab");

        assert_ne!(root.derive("nonce"), root.derive("flow"));
        assert_eq!(root.derive("nonce"), Secret::new("lab").derive("nonce"));
    }

    #[test]
    fn moving_a_byte_between_parts_changes_the_signature() {
        let key = Secret::new("lab");

        assert_ne!(key.sign(&[b"ab", b"c"]), key.sign(&[b"a", b"bc"]));
        assert_ne!(key.fingerprint(&[b"ab", b"c"]), key.fingerprint(&[b"a", b"bc"]));
    }

    #[test]
    fn long_parts_are_signed_like_short_ones() {
        let key = Secret::new("lab");

        for length in SHORT - 20..SHORT + 20 {
            let text = vec![b'x'; length];
            let parts = [&text[..7], &text[7..]];
            let streamed = hashed(blake3::Hasher::new_keyed(&key.signing.0), &parts);
            assert_eq!(key.sign(&parts), streamed, "{length}");
        }
    }

    #[test]
    fn a_secret_prints_nothing_of_itself() {
        assert_eq!(format!("{:?}", Secret::new("lab")), "Secret(..)");
        assert_eq!(format!("{:?}", Secret::new("lab").keys().next()), "Some(SigningKey(..))");
    }

    #[test]
    fn while_a_secret_is_replaced_each_node_accepts_what_the_others_sign() {
        let rolls: [&[&str]; 4] = [&["old"], &["old", "new"], &["new", "old"], &["new"]];
        let keys =
            rolls.map(|texts| Secret::new(texts[0]).accepting(texts[1..].iter().copied()).derive("flow"));
        let signature = |key: &Secret| *key.sign(&[b"x"]).first_chunk::<10>().unwrap();
        let accepts = |one: &Secret, other: &Secret| one.has_signed(&[b"x"], &signature(other));

        for pair in keys.windows(2) {
            assert!(accepts(&pair[0], &pair[1]) && accepts(&pair[1], &pair[0]));
        }
        assert!(!accepts(&keys[0], &keys[3]) && !accepts(&keys[0], &keys[2]));
        assert!(!keys[1].has_signed(&[b"y"], &signature(&keys[1])));
    }

    #[test]
    fn a_secret_has_the_same_id_at_every_node_and_one_that_is_named_twice_has_one() {
        let ids = Secret::new("new").accepting(["old", "new", "old"]).ids();

        assert_eq!(ids, [Secret::new("new").ids(), Secret::new("old").ids()].concat());
        assert_ne!(ids[0], ids[1]);
        // Nodes of every release compare it.
        assert_eq!(Secret::new("lab").ids(), [14_211_552_875_173_585_676]);
    }

    #[test]
    fn a_prefix_is_not_equal() {
        assert!(equal_in_constant_time(b"abc", b"abc"));
        assert!(!equal_in_constant_time(b"abc", b"abd"));
        assert!(!equal_in_constant_time(b"abc", b"ab"));
    }
}
