//! Detects processes whose configured secrets do not match. They compare ids of the secrets, never the secrets.
//!
//! A process with another secret passes its health checks, but watchers whose messages pass through it are never notified.
//! So it does not start if its secrets conflict with more members than they match. A member with a wrong secret can start
//! while no other member is there; it must not keep out the others.

use std::cmp::Ordering;
use std::fmt;

/// Why two processes do not accept each other's signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The peer signs with this secret, which this process does not have.
    Theirs(u64),
    /// This process signs with this secret, which the peer does not have.
    Ours(u64),
}

/// The members whose secrets do not match those of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretConflict {
    against: Vec<(String, Mismatch)>,
    supporters: usize,
}

/// Compares the secret ids of two processes. The first id signs, the others are accepted too. An empty list, from a process
/// that does not report its secrets, matches any.
pub fn mismatch(ours: &[u64], theirs: &[u64]) -> Option<Mismatch> {
    let (we, they) = (ours.first()?, theirs.first()?);
    match (ours.contains(they), theirs.contains(we)) {
        (false, _) => Some(Mismatch::Theirs(*they)),
        (true, false) => Some(Mismatch::Ours(*we)),
        (true, true) => None,
    }
}

/// Compares the secret ids `ours` with those of each named member. Returns `None` if all match.
pub fn conflict<'a>(
    ours: &[u64],
    members: impl IntoIterator<Item = (&'a str, &'a [u64])>,
) -> Option<SecretConflict> {
    let (mut against, mut supporters) = (Vec::new(), 0);
    for (name, theirs) in members {
        match mismatch(ours, theirs) {
            Some(mismatch) => against.push((name.to_owned(), mismatch)),
            None => supporters += usize::from(!theirs.is_empty()),
        }
    }
    (!against.is_empty()).then_some(SecretConflict { against, supporters })
}

impl SecretConflict {
    /// Returns `Greater` if more members conflict with the secrets than match them.
    pub fn weight(&self) -> Ordering {
        self.against.len().cmp(&self.supporters)
    }
}

impl fmt::Display for SecretConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, mismatch) in &self.against {
            match mismatch {
                Mismatch::Theirs(secret) => {
                    write!(f, "{name} signs with secret {secret:016x}, which this process does not have; ")?
                }
                Mismatch::Ours(secret) => {
                    write!(f, "{name} does not accept secret {secret:016x}, with which this process signs; ")?
                }
            }
        }
        f.write_str(
            "give all roles the same `secret`, or replace it in three steps, each at all of them before the next: \
             `secrets` = [old, new], then [new, old], then [new]",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: u64 = 0xa;
    const NEW: u64 = 0xb;

    #[test]
    fn each_step_of_a_replacement_matches_the_previous_one_and_no_step_can_be_skipped() {
        let steps: [&[u64]; 4] = [&[OLD], &[OLD, NEW], &[NEW, OLD], &[NEW]];

        for pair in steps.windows(2) {
            assert_eq!((mismatch(pair[0], pair[1]), mismatch(pair[1], pair[0])), (None, None));
        }
        assert_eq!(mismatch(steps[2], steps[0]), Some(Mismatch::Ours(NEW)));
        assert_eq!(mismatch(steps[0], steps[2]), Some(Mismatch::Theirs(NEW)));
        assert_eq!(mismatch(steps[3], steps[1]), Some(Mismatch::Theirs(OLD)));
    }

    #[test]
    fn a_member_that_reports_no_secrets_is_not_counted() {
        assert_eq!(conflict(&[NEW], [("a", &[][..])]), None);
        assert_eq!(conflict(&[], [("a", &[OLD][..])]), None);
        let one = conflict(&[NEW], [("a", &[][..]), ("b", &[OLD])]).unwrap();
        assert_eq!(one.weight(), Ordering::Greater);
    }

    #[test]
    fn the_majority_of_the_compared_members_decides() {
        let members = [("a", &[OLD][..]), ("b", &[OLD]), ("c", &[NEW])];

        let conflict = conflict(&[NEW], members).unwrap();
        assert_eq!(conflict.weight(), Ordering::Greater);
        assert_eq!(super::conflict(&[OLD], members).unwrap().weight(), Ordering::Less);
        assert_eq!(super::conflict(&[OLD], members[1..].iter().copied()).unwrap().weight(), Ordering::Equal);

        let text = conflict.to_string();
        let both = "a signs with secret 000000000000000a, which this process does not have; b signs with secret 000000000000000a";
        assert!(text.starts_with(both) && text.contains("then [new, old], then [new]"), "{text}");
    }
}
