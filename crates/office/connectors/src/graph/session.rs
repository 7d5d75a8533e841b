//! Statuses as Graph's `setPresence` accepts them.

use std::ops::RangeInclusive;
use std::time::Duration;

use presence::status::Status;

/// The lifetimes of a session in minutes.
pub const EXPIRATIONS: RangeInclusive<u64> = 5..=240;

/// An available session becomes inactive 5 minutes after the last request, whatever its lifetime.
const AVAILABLE: Duration = Duration::from_secs(4 * 60);

/// The statuses that Teams shows unless `statuses` names others. A session cannot be busy without a call, so `Occupied` and `Chat` have
/// no true pair.
pub const SHOWN: [Status; 6] = [
    Status::Available,
    Status::DoNotDisturb,
    Status::Ringing,
    Status::OnThePhone,
    Status::InConference,
    Status::Away,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Session {
    Set {
        availability: &'static str,
        activity: &'static str,
    },
    /// No session: a user without another one is offline.
    None,
}

impl Session {
    /// Of the pairs that Graph shows, `setPresence` accepts five.
    pub fn of(status: Status) -> Session {
        let (availability, activity) = match status.graph() {
            ("Offline", _) => return Session::None,
            // Colleagues in Teams can write to this user.
            _ if status == Status::Chat => ("Available", "Available"),
            ("DoNotDisturb", _) => ("DoNotDisturb", "Presenting"),
            ("Busy", "InAConferenceCall") => ("Busy", "InAConferenceCall"),
            ("Busy", _) => ("Busy", "InACall"),
            ("Away", _) => ("Away", "Away"),
            _ => ("Available", "Available"),
        };
        Session::Set { availability, activity }
    }

    /// Returns the time after which the session is set again.
    pub fn renewal(self, expiration: Duration) -> Option<Duration> {
        match self {
            Session::None => None,
            Session::Set { availability: "Available", .. } => Some(AVAILABLE.min(expiration * 4 / 5)),
            Session::Set { .. } => Some(expiration * 4 / 5),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// <https://learn.microsoft.com/graph/api/presence-setpresence>
    const SUPPORTED: [(&str, &str); 5] = [
        ("Available", "Available"),
        ("Busy", "InACall"),
        ("Busy", "InAConferenceCall"),
        ("Away", "Away"),
        ("DoNotDisturb", "Presenting"),
    ];

    #[test]
    fn every_status_is_a_supported_pair_with_the_availability_of_the_table() {
        for status in Status::names().filter_map(Status::parse) {
            match Session::of(status) {
                Session::Set { availability, activity } => {
                    assert!(SUPPORTED.contains(&(availability, activity)), "{status:?}");
                    let expected = if status == Status::Chat { "Available" } else { status.graph().0 };
                    assert_eq!(availability, expected);
                }
                Session::None => assert_eq!(status, Status::Unreachable),
            }
        }
    }

    #[test]
    fn a_session_is_renewed_before_it_ends_or_becomes_inactive() {
        let renewal = |status, minutes: u64| {
            Session::of(status).renewal(Duration::from_secs(60 * minutes)).map(|after| after.as_secs() / 60)
        };

        assert_eq!((renewal(Status::Available, 240), renewal(Status::Available, 5)), (Some(4), Some(4)));
        assert_eq!((renewal(Status::OnThePhone, 60), renewal(Status::OnThePhone, 5)), (Some(48), Some(4)));
        assert_eq!(renewal(Status::Unreachable, 60), None);
    }
}
