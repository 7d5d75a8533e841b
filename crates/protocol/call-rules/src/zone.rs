//! The time zone of a user, from the system's database, or else from the copy in the binary.

use std::fmt;
use std::str::FromStr;

use jiff::civil::DateTime;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use reasons::Reason;

use crate::json::quoted;

#[derive(Clone, Debug, PartialEq)]
pub struct Zone(TimeZone);

impl Zone {
    /// Returns the time on the user's clock.
    pub fn local(&self, at: Timestamp) -> DateTime {
        self.0.to_datetime(at)
    }

    /// Returns when the user's clock shows the boundary that follows, or when it is changed before.
    pub fn next_boundary(
        &self,
        after: Timestamp,
        next: impl Fn(DateTime) -> Option<DateTime>,
    ) -> Option<Timestamp> {
        let offset = self.0.to_offset(after);
        let change = self.0.following(after).next().map(|change| change.timestamp());
        let boundary = next(offset.to_datetime(after)).and_then(|local| offset.to_timestamp(local).ok());
        match boundary {
            Some(boundary) => Some(change.map_or(boundary, |change| boundary.min(change))),
            // Clocks that are set back, by a day at most, may show past hours again.
            None => change.filter(|change| change.duration_since(after) <= SignedDuration::from_hours(24)),
        }
    }
}

impl FromStr for Zone {
    type Err = Reason;

    fn from_str(text: &str) -> Result<Zone, Reason> {
        let name = text.trim();
        let bundled = TimeZoneDatabase::bundled().get(name).ok();
        // Files such as `localtime` and `posixrules` are no zones, and other managers may lack them.
        let is_zone = bundled.is_some() || name.contains('/');
        let of_system = jiff::tz::db().get(name).ok().filter(|_| is_zone);
        of_system
            .or(bundled)
            .map(Zone)
            .ok_or_else(|| reasons::zone().about(&quoted(text)).and(reasons::write_zone()))
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.iana_name().unwrap_or("UTC"))
    }
}
