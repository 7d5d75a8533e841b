//! Detects replayed credentials by the nonce count (`nc`, RFC 7616 section 3.4), if the operator enables it.
//!
//! An attacker who reads a request can send its credentials again with another body. The count detects that: it increases
//! with each request of a client, which its `cnonce` distinguishes from others with the same nonce. A retransmission may
//! repeat the count. Counts may be skipped, because a client sends requests to several nodes, and each node knows only its
//! own: a replay at another node is not detected. Nonces are valid for minutes, so few counts are stored.

use std::collections::BTreeMap;

use super::{Credentials, Nonces};

#[derive(Debug)]
pub struct NonceCounts {
    capacity: usize,
    /// By the second in which the nonce was made, and a fingerprint of nonce, user and cnonce.
    seen: BTreeMap<(u64, Name), Counted>,
    /// The counts of nonces made up to this second were dropped.
    forgotten: u64,
    overflowed: bool,
}

/// A keyed hash, shortened.
type Name = [u8; 16];

#[derive(Debug)]
struct Counted {
    highest: u32,
    /// The fingerprint of the request with this count.
    request: Name,
}

impl NonceCounts {
    /// Stores the counts of at most `capacity` clients. Beyond it the oldest nonces become invalid.
    pub fn new(capacity: usize) -> NonceCounts {
        NonceCounts { capacity: capacity.max(1), seen: BTreeMap::new(), forgotten: 0, overflowed: false }
    }

    /// Returns whether the capacity was exceeded since the last call.
    pub fn take_overflowed(&mut self) -> bool {
        std::mem::take(&mut self.overflowed)
    }

    /// Records the count of verified credentials. Returns false if they may be a replay: the count was used for another
    /// request, is missing, or the counts of this nonce were dropped. `request` identifies the request.
    pub fn admits(&mut self, credentials: &Credentials<'_>, request: &[u8], nonces: &Nonces) -> bool {
        let (Some(nc), Some(cnonce)) = (credentials.nc, credentials.cnonce) else { return false };
        let (Ok(count), Some(birth)) = (u32::from_str_radix(nc, 16), Nonces::birth(&credentials.nonce))
        else {
            return false;
        };
        let name = |parts: &[&[u8]]| nonces.name(parts);
        let request = name(&[request]);
        let client =
            name(&[credentials.nonce.as_bytes(), credentials.username.as_bytes(), cnonce.as_bytes()]);
        match self.seen.get_mut(&(birth, client)) {
            Some(seen) if count < seen.highest => false,
            Some(seen) if count == seen.highest => seen.request == request,
            Some(seen) => {
                *seen = Counted { highest: count, request };
                true
            }
            None if birth <= self.forgotten => false,
            None => {
                self.seen.insert((birth, client), Counted { highest: count, request });
                self.make_room();
                true
            }
        }
    }

    /// Drops the counts of nonces made before `unix_seconds`, which are stale.
    pub fn forget_before(&mut self, unix_seconds: u64) {
        self.seen = self.seen.split_off(&(unix_seconds, Name::default()));
    }

    fn make_room(&mut self) {
        while self.seen.len() > self.capacity
            && let Some(((birth, _), _)) = self.seen.pop_first()
        {
            self.forgotten = birth;
            self.overflowed = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::digest::Algorithm;
    use crate::secret::Secret;

    fn nonces() -> Nonces {
        Nonces::new(Secret::new("lab"), Duration::from_secs(60))
    }

    fn with<'a>(nonce: &'a str, cnonce: &'a str, nc: Option<&'a str>) -> Credentials<'a> {
        Credentials {
            username: "bob".into(),
            realm: "lab.test".into(),
            nonce: nonce.into(),
            uri: "sip:lab.test".into(),
            response: "".into(),
            algorithm: Algorithm::Md5,
            qop: Some("auth"),
            nc,
            cnonce: Some(cnonce),
        }
    }

    #[test]
    fn a_count_is_valid_for_one_request_and_its_copies_and_no_lower_one_after_it() {
        let nonce = nonces().mint("lab.test", 1_000);
        let mut counts = NonceCounts::new(10);
        let mut admits =
            |cnonce, nc, request: &[u8]| counts.admits(&with(&nonce, cnonce, Some(nc)), request, &nonces());

        assert!(admits("c", "00000001", b"publish"));
        assert!(admits("c", "00000001", b"publish"), "a repeat");
        assert!(!admits("c", "00000001", b"forged"));
        assert!(admits("c", "0000000a", b"next"), "others may have gone to another node");
        assert!(!admits("c", "00000009", b"late"));
        assert!(admits("d", "00000001", b"forged"), "another client counts for itself");
    }

    #[test]
    fn without_a_count_a_request_may_be_a_replay() {
        let nonce = nonces().mint("lab.test", 1_000);
        let mut counts = NonceCounts::new(10);

        for nc in [None, Some("x"), Some("100000000")] {
            assert!(!counts.admits(&with(&nonce, "c", nc), b"r", &nonces()), "{nc:?}");
        }
    }

    #[test]
    fn a_dropped_count_is_not_accepted_as_new() {
        let [first, second] = [1_000, 1_001].map(|birth| nonces().mint("lab.test", birth));
        let mut counts = NonceCounts::new(1);
        let mut admits = |nonce, cnonce| counts.admits(&with(nonce, cnonce, Some("1")), b"r", &nonces());

        assert!(admits(&first, "c"));
        assert!(admits(&second, "c"));

        assert!(!admits(&first, "c") && !admits(&first, "d"));
        assert_eq!(counts.seen.len(), 1);
    }

    #[test]
    fn counts_of_stale_nonces_are_dropped() {
        let nonce = nonces().mint("lab.test", 1_000);
        let mut counts = NonceCounts::new(10);
        counts.admits(&with(&nonce, "c", Some("1")), b"r", &nonces());

        counts.forget_before(1_000);
        assert_eq!(counts.seen.len(), 1);
        counts.forget_before(1_001);
        assert!(counts.seen.is_empty());
    }
}
