//! Finds a status by its names: those of people and programs, phones' notes, and RPID.

use super::Status;
use super::table::{Activity, Row, TABLE};
use crate::format::pidf::Basic;
use crate::format::vocabulary::is_same_name as same;

impl Status {
    /// Finds a status by any name in the table, without case, spaces, `-` and `_`.
    pub fn parse(name: &str) -> Option<Status> {
        // "busy" alone is a name of a status, so the other meanings of that activity are ignored.
        find(|row| names(row).any(|known| same(known, name)))
            .or_else(|| find(|row| row.activities.iter().any(|known| same(known, name))))
    }

    /// Returns the canonical names, for error messages.
    pub fn names() -> impl Iterator<Item = &'static str> {
        TABLE.iter().map(|row| row.name)
    }

    /// Returns the status that a key of Grandstream's voice menu sets.
    pub fn from_digit(digit: char) -> Option<Status> {
        find(|row| row.digit == Some(digit))
    }

    /// Returns the status of a CustomPresence state of Asterisk; `not_set` has none.
    pub fn from_asterisk(state: &str) -> Option<Status> {
        find(|row| row.asterisk.contains(&state))
    }

    /// Returns the status of a note that a phone has generated: one of snom's, Zoiper's or Asterisk's, or one of ours with or without a comment.
    pub(crate) fn from_note(note: &str) -> Option<Status> {
        let note = note.trim();
        let ours = note.split_once(": ").map_or(note, |(ours, _)| ours);
        find(|row| {
            row.exact_note == Some(note)
                || row.notes.iter().any(|known| same(known, note))
                || row.note.is_some_and(|known| same(known, ours))
        })
    }

    /// Returns the status of an RPID activity in a document with this basic status. `text` is that of `<rpid:other>`.
    pub(crate) fn from_activity(name: &str, text: &str, basic: Basic) -> Option<Status> {
        let has = |row: &Row| row.activities.contains(&name);
        of_other(text)
            .filter(|status| name == "other" && (*status == Status::Chat || status.row().basic == basic))
            .or_else(|| find(|row| has(row) && row.basic == basic))
            .or_else(|| find(has))
    }
}

/// Returns the status that `<rpid:other>` with this text names. Blink writes the two statuses without an activity so.
pub(super) fn of_other(text: &str) -> Option<Status> {
    let of_blink = [("available", Status::Available), ("offline", Status::Unreachable)];
    find(|row| matches!(row.activity, Activity::Other(Some(known)) if same(known, text)))
        .or_else(|| of_blink.into_iter().find_map(|(word, status)| same(word, text).then_some(status)))
}

fn find(is: impl Fn(&Row) -> bool) -> Option<Status> {
    TABLE.iter().find(|row| is(row)).map(|row| row.status)
}

fn names(row: &Row) -> impl Iterator<Item = &'static str> {
    let of_products = [row.aliases, row.asterisk, row.notes, row.graph_names];
    of_products.into_iter().flatten().copied().chain([row.name])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_of_every_product_means_one_status() {
        for row in &TABLE {
            for name in names(row) {
                assert_eq!(Status::parse(name), Some(row.status), "{name}");
                let others = TABLE.iter().filter(|other| other.status != row.status);
                assert!(others.flat_map(names).all(|other| !same(other, name)), "{name}");
            }
        }
    }

    #[test]
    fn the_names_of_other_products_are_parsed() {
        let ucm = ["Unavailable", "Available", "Away", "Chat", "DND", "Custom"];
        for (digit, name) in ('1'..).zip(ucm) {
            let status = Status::parse(name).unwrap();
            assert_eq!(Status::from_digit(digit), Some(status), "{name}");
        }
        let alceo = [
            ("available", Status::Available),
            ("busy", Status::OnThePhone),
            ("ringing", Status::Ringing),
            ("donotdisturb", Status::DoNotDisturb),
            ("unreachable", Status::Unreachable),
        ];
        let snom = [
            ("Offline", Status::Unreachable),
            ("Available", Status::Available),
            ("In_A_Call", Status::OnThePhone),
            ("Forwarded", Status::Away),
            ("Dnd_All", Status::DoNotDisturb),
        ];
        for (name, status) in alceo.into_iter().chain(snom) {
            assert_eq!(Status::parse(name), Some(status), "{name}");
        }
        for (note, status) in snom {
            assert_eq!(Status::from_note(note), Some(status), "{note}");
        }
        for key in ['0', '7', '*', '１'] {
            assert_eq!(Status::from_digit(key), None, "{key}");
        }
    }

    #[test]
    fn states_of_asterisk_are_converted_back() {
        for state in ["unavailable", "available", "away", "chat", "dnd"] {
            assert_eq!(Status::from_asterisk(state).unwrap().asterisk(), Some(state));
        }
        assert_eq!(Status::from_asterisk("xa"), Some(Status::Away));
        for none in ["not_set", "", "invalid", "DND"] {
            assert_eq!(Status::from_asterisk(none), None, "{none}");
        }
    }

    #[test]
    fn states_of_graph_are_converted_back_if_it_has_them() {
        for status in Status::names().filter_map(Status::parse) {
            let (availability, activity) = status.graph();
            let expected = match status {
                Status::Ringing => Status::OnThePhone,
                Status::Chat | Status::Occupied => Status::OnThePhone,
                Status::Custom => Status::Available,
                status => status,
            };
            assert_eq!(Status::parse(activity), Some(expected), "{activity}");
            assert!(Status::parse(availability).is_some(), "{availability}");
        }
    }

    #[test]
    fn names_are_understood_however_they_are_written() {
        for (name, status) in [
            ("DoNotDisturb", Status::DoNotDisturb),
            ("Do Not Disturb", Status::DoNotDisturb),
            ("DND", Status::DoNotDisturb),
            ("On_The_Phone", Status::OnThePhone),
            ("In_A_Call", Status::OnThePhone),
            ("Busy", Status::OnThePhone),
            ("InAMeeting", Status::InConference),
            ("meeting", Status::InConference),
            ("be right back", Status::Away),
            ("Vacation", Status::Away),
            (" Unavailable ", Status::Unreachable),
        ] {
            assert_eq!(Status::parse(name), Some(status), "{name}");
        }
        for unknown in ["", "-", "sleepy", "avail", "not_set", "unknown"] {
            assert_eq!(Status::parse(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn a_note_is_a_status_only_in_the_words_of_a_phone() {
        for (note, status) in [
            ("On the phone", Status::OnThePhone),
            (" Ringing\n", Status::Ringing),
            ("Do not disturb: till 3", Status::DoNotDisturb),
            ("dnd_all", Status::DoNotDisturb),
            ("Away", Status::Away),
            ("Busy", Status::Occupied),
            ("On The Phone", Status::OnThePhone),
            ("Do Not Disturb", Status::DoNotDisturb),
        ] {
            assert_eq!(Status::from_note(note), Some(status), "{note}");
        }
        for free in ["", "busy", "in a meeting", "Ringing all day", "chat", "lunch", "On the phone:"] {
            assert_eq!(Status::from_note(free), None, "{free}");
        }
    }

    #[test]
    fn busy_is_do_not_disturb_where_nothing_is_open() {
        assert_eq!(Status::from_activity("busy", "", Basic::Closed), Some(Status::DoNotDisturb));
        assert_eq!(Status::from_activity("busy", "", Basic::Open), Some(Status::Occupied));
        assert_eq!(Status::from_activity("meeting", "", Basic::Closed), Some(Status::InConference));
        assert_eq!(Status::from_activity("other", " Chat", Basic::Open), Some(Status::Chat));
        assert_eq!(Status::from_activity("other", "offline", Basic::Closed), Some(Status::Unreachable));
        assert_eq!(Status::from_activity("other", "available", Basic::Open), Some(Status::Available));
        assert_eq!(Status::from_activity("other", "offline", Basic::Open), Some(Status::Custom));
        assert_eq!(Status::from_activity("other", "chatting", Basic::Open), Some(Status::Custom));
        assert_eq!(Status::from_activity("unknown", "", Basic::Open), None);
    }
}
