//! The state of a presentity, as a connector delivers it.

use placement::PresentityKey;
use presence::call::LiveCall;
use presence::position::Position;
use presence::status::Status;
use presence::time::Timestamp;
use sha2::{Digest, Sha256};

/// The newest state of a presentity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedState {
    /// A SIP URI.
    pub presentity: String,
    /// From the directory of people.
    pub name: Option<String>,
    pub email: Option<String>,
    /// The mail addresses that the presentity has lost. Each gets a last state first.
    pub former_emails: Vec<String>,
    pub status: Status,
    pub note: Option<String>,
    pub calls: Vec<LiveCall>,
    /// `entry.offset` in the log. Increases with each change.
    pub position: String,
    pub at: Timestamp,
    /// The source that caused the change.
    pub origin: Option<String>,
}

impl ReportedState {
    /// Returns the identifier of this change, which is the same whenever and wherever it is sent, so that receivers can
    /// ignore repeats. It is a hash, because signatures require that users cannot choose it.
    pub fn id(&self) -> String {
        let text = format!("{}\n{}", self.presentity, self.position);
        format!("ps_{}", sip::hex(&Sha256::digest(text)[..16]))
    }

    /// Returns the last state of each former mail address. These states have no name and no note, because the address may be a stranger's.
    pub(crate) fn last_states(&self) -> Vec<ReportedState> {
        let former = self.former_emails.iter().filter(|former| self.email.as_ref() != Some(*former));
        let last_state = |email: &String| ReportedState {
            name: None,
            email: Some(email.clone()),
            former_emails: Vec::new(),
            status: Status::Unreachable,
            note: None,
            calls: Vec::new(),
            ..self.clone()
        };
        former.map(last_state).collect()
    }

    /// Returns the address; `None` if the URI has no user or no domain.
    pub(crate) fn key(&self) -> Option<PresentityKey> {
        PresentityKey::of(&self.presentity)
    }

    /// Returns whether this change is older than `other`.
    pub(crate) fn is_before(&self, other: &ReportedState) -> bool {
        // Without a position the order of arrival counts.
        Position::parse(&self.position)
            .zip(Position::parse(&other.position))
            .is_some_and(|(own, other)| own < other)
    }

    /// Returns the time of the change in the form of RFC 3339. A time beyond the calendar becomes its last one.
    pub(crate) fn time(&self) -> String {
        format!("{:.3}", self.at.date())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A state of `user` at the position `812.offset`.
    pub fn state(user: &str, status: Status, offset: u32) -> ReportedState {
        ReportedState {
            presentity: format!("sip:{user}@lab.test"),
            name: None,
            email: None,
            former_emails: Vec::new(),
            status,
            note: None,
            calls: Vec::new(),
            position: format!("812.{offset}"),
            at: Timestamp(1_767_225_600_250),
            origin: None,
        }
    }

    #[test]
    fn positions_are_compared_as_numbers() {
        let at =
            |position: &str| ReportedState { position: position.into(), ..state("alice", Status::Away, 0) };

        assert!(at("812.9").is_before(&at("812.10")) && at("99.1").is_before(&at("812.0")));
        assert!(!at("812.9").is_before(&at("812.9")) && !at("812.10").is_before(&at("812.9")));
        assert!(!at("x").is_before(&at("812.9")) && !at("812.9").is_before(&at("")));
    }

    #[test]
    fn a_change_has_one_id_and_each_change_its_own() {
        let first = state("alice", Status::Away, 1);
        let repeated = ReportedState { note: Some("Lunch".into()), ..first.clone() };
        let others = [state("alice", Status::Away, 2), state("bob", Status::Away, 1)];

        assert_eq!(first.id(), repeated.id());
        assert!(others.iter().all(|other| other.id() != first.id()));
        assert!(first.id().bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
    }

    #[test]
    fn a_former_mail_address_becomes_unreachable_unless_it_has_returned() {
        let changed = ReportedState {
            email: Some("a@mail.test".into()),
            former_emails: vec!["a@mail.test".into(), "b@mail.test".into()],
            note: Some("Lunch".into()),
            ..state("alice", Status::Away, 1)
        };

        let last =
            ReportedState { email: Some("b@mail.test".into()), ..state("alice", Status::Unreachable, 1) };
        assert_eq!(changed.last_states(), [last]);
    }

    #[test]
    fn the_time_is_in_utc_with_milliseconds() {
        assert_eq!(state("alice", Status::Away, 1).time(), "2026-01-01T00:00:00.250Z");
        let never = ReportedState { at: Timestamp::NEVER, ..state("alice", Status::Away, 1) };
        assert!(never.time().starts_with("9999-12-30"));
    }
}
