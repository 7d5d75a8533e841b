//! Detects copies of a request.
//!
//! A phone repeats a request that was not answered in time, also through another dispatcher, and dispatchers and managers
//! forward copies. Each copy gets the first response and changes nothing. But the request of a phone that restarts with the
//! same Call-ID, tag and CSeq is a new one, although it looks the same.

use std::fmt;

use crate::time::{Lifetime, Timestamp};

/// A 128-bit hash of the parts that all copies of a request have in common. Via is not included, because a copy may arrive
/// through another dispatcher.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdempotencyKey(pub [u8; 16]);

/// The identity of a request in the records that it changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestId {
    pub key: IdempotencyKey,
    /// 31 bits of a hash of the branch in the phone's own Via, never all 0, above [`SUPERSEDED`]. 0 without a branch:
    /// for a change that no phone requested, and for records from below level 2. These are identified by the key
    /// alone.
    branch: u32,
    /// Log time at which it was applied, in whole seconds.
    at: u32,
}

/// Set once a later request of the same client has been applied.
const SUPERSEDED: u32 = 1;

impl RequestId {
    /// The time for which copies of one transaction can arrive: 64*T1 for the phone, and the same for the forwarding by
    /// dispatchers and managers.
    pub const SAME_BRANCH: Lifetime = Lifetime(64);
    /// The time for which a phone tries other dispatchers (RFC 3263), each with a new transaction.
    pub const OTHER_BRANCH: Lifetime = Lifetime(32);

    /// Creates the id of a request that has not been applied yet. `branch` is a hash of its phone's branch.
    pub fn new(key: IdempotencyKey, branch: u64) -> RequestId {
        RequestId { key, branch: (branch as u32).max(1 << 1) & !SUPERSEDED, at: 0 }
    }

    /// Creates an id without a branch.
    pub fn of_key(key: IdempotencyKey) -> RequestId {
        RequestId { key, ..RequestId::default() }
    }

    /// Returns whether there is a branch, which requests of phones have from level 2 on.
    pub fn has_branch(&self) -> bool {
        self.branch != 0
    }

    /// Decodes the id in a command.
    pub fn asked(bytes: &[u8], now: Timestamp) -> RequestId {
        RequestId::recorded(bytes).applied(now)
    }

    /// Sets the time at which the request was applied; ids without a branch have none.
    pub fn applied(self, now: Timestamp) -> RequestId {
        RequestId { at: if self.has_branch() { seconds(now) } else { 0 }, ..self }
    }

    /// Decodes the id in a snapshot: the key, then branch and log time, which may be missing.
    pub fn recorded(bytes: &[u8]) -> RequestId {
        let number = |at: usize| {
            let bytes = bytes.get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
            bytes.map_or(0, u32::from_be_bytes)
        };
        RequestId { key: IdempotencyKey::from_bytes(bytes), branch: number(16), at: number(20) }
    }

    /// Encodes the id for a command. Without a branch it is the key alone, as level 1 expects.
    pub fn asking(&self) -> Vec<u8> {
        let branch = self.branch.to_be_bytes();
        [&self.key.0[..], if self.has_branch() { &branch } else { &[] }].concat()
    }

    /// Encodes the id for a snapshot; see [`Self::recorded`].
    pub fn record(&self) -> Vec<u8> {
        let mut bytes = self.asking();
        if self.has_branch() {
            bytes.extend(self.at.to_be_bytes());
        }
        bytes
    }

    /// Returns whether `later` is a copy of this request.
    pub fn is_repeated_by(&self, later: &RequestId) -> bool {
        if self.key != later.key {
            return false;
        }
        if !self.has_branch() || !later.has_branch() {
            return true;
        }
        let (is_superseded, age) = (self.branch & SUPERSEDED != 0, later.at.saturating_sub(self.at));
        match self.branch & !SUPERSEDED == later.branch & !SUPERSEDED {
            true => age < Self::SAME_BRANCH.0,
            false => !is_superseded && age < Self::OTHER_BRANCH.0,
        }
    }

    /// Returns this id with the key of `earlier`, if both have the same branch.
    pub fn with_key_of(self, earlier: &RequestId) -> Option<RequestId> {
        (self.has_branch() && self.branch == earlier.branch).then_some(RequestId { key: earlier.key, ..self })
    }

    /// Marks the request as followed by a later one of its client.
    pub fn superseded(self) -> RequestId {
        RequestId { branch: if self.has_branch() { self.branch | SUPERSEDED } else { 0 }, ..self }
    }

    /// Returns the log time, in seconds, at which it was applied; 0 if unknown.
    pub fn applied_at(&self) -> u32 {
        self.at
    }

    /// Returns the time until which copies may arrive, counted from `now` if the time of the request is unknown.
    pub fn repeats_until(&self, now: Timestamp) -> Timestamp {
        let applied = if self.has_branch() { Timestamp(u64::from(self.at) * 1_000) } else { now };
        applied + Self::SAME_BRANCH
    }
}

fn seconds(at: Timestamp) -> u32 {
    u32::try_from(at.0 / 1_000).unwrap_or(u32::MAX)
}

impl IdempotencyKey {
    pub fn from_bytes(bytes: &[u8]) -> IdempotencyKey {
        let mut key = [0; 16];
        let length = bytes.len().min(16);
        key[..length].copy_from_slice(&bytes[..length]);
        IdempotencyKey(key)
    }
}

impl fmt::Debug for IdempotencyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(branch: u64, seconds: u64) -> RequestId {
        let key = IdempotencyKey([7; 16]);
        let id = if branch == 0 { RequestId::of_key(key) } else { RequestId::new(key, branch << 1) };
        id.applied(Timestamp(seconds * 1_000))
    }

    #[test]
    fn a_copy_with_the_branch_of_the_first_is_a_repeat_for_64_seconds() {
        let first = request(1, 100);

        let repeats = [100, 163, 164].map(|at| first.is_repeated_by(&request(1, at)));

        assert_eq!(repeats, [true, true, false]);
    }

    #[test]
    fn a_copy_with_another_branch_is_a_repeat_for_32_seconds_unless_a_later_request_came_between() {
        let first = request(1, 100);
        let superseded = first.superseded();

        let repeats = [100, 131, 132].map(|at| first.is_repeated_by(&request(2, at)));

        assert_eq!(repeats, [true, true, false]);
        assert!(!superseded.is_repeated_by(&request(2, 101)));
        assert!(superseded.is_repeated_by(&request(1, 101)), "the same transaction");
    }

    #[test]
    fn another_key_is_another_request_and_without_a_branch_the_key_decides() {
        let other = RequestId { key: IdempotencyKey([8; 16]), ..request(1, 100) };

        assert!(!request(1, 100).is_repeated_by(&other));
        assert!(request(0, 100).is_repeated_by(&request(0, 10_000)));
    }

    #[test]
    fn a_request_is_read_as_it_was_written() {
        let (known, unknown) = (request(3, 100), request(0, 100));

        for id in [known, known.superseded(), unknown] {
            assert_eq!(RequestId::recorded(&id.record()), id);
        }
        assert_eq!(RequestId::asked(&known.asking(), Timestamp(100_000)), known);
        assert_eq!(unknown.record().len(), 16, "as level 1 writes it");
    }
}
