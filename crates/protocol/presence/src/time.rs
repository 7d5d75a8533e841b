//! Log time, by which replicated records expire. The leader writes it into the log; replicas do not read a clock.

use std::fmt;
use std::ops::Add;

/// Milliseconds since the Unix epoch, from the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub u64);

/// The lifetime of a record until its refresh, in whole seconds, as in Expires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime(pub u32);

impl Timestamp {
    /// For records that do not expire.
    pub const NEVER: Timestamp = Timestamp(u64::MAX);

    /// Returns the seconds from `now` until this time, rounded up, so that a live record never has 0.
    pub fn seconds_after(self, now: Timestamp) -> u32 {
        u32::try_from(self.0.saturating_sub(now.0).div_ceil(1000)).unwrap_or(u32::MAX)
    }

    /// Returns the date; for a later time the last one that the calendar has.
    pub fn date(self) -> jiff::Timestamp {
        let date = i64::try_from(self.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
        date.unwrap_or(jiff::Timestamp::MAX)
    }
}

impl Lifetime {
    pub const ZERO: Lifetime = Lifetime(0);

    fn milliseconds(self) -> u64 {
        u64::from(self.0) * 1000
    }
}

impl Add<Lifetime> for Timestamp {
    type Output = Timestamp;

    fn add(self, lifetime: Lifetime) -> Timestamp {
        Timestamp(self.0.saturating_add(lifetime.milliseconds()))
    }
}

impl fmt::Display for Lifetime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
