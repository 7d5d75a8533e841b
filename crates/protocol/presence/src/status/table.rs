//! The table of statuses, in the order of precedence, the highest first.

use super::{Led, Status};
use crate::format::dialog_info::DialogState;
use crate::format::pidf::Basic;

pub(super) struct Row {
    pub status: Status,
    pub name: &'static str,
    /// Other names of people and programs; with `name` these are all names of Alceo's and Grandstream's.
    pub aliases: &'static [&'static str],
    /// CustomPresence states of Asterisk, which are sent to Digium's phones. The first one is written.
    pub asterisk: &'static [&'static str],
    /// The notes that snom's phones and Asterisk write.
    pub notes: &'static [&'static str],
    /// The note that Zoiper publishes in place of an activity. People type the word too, so only this spelling counts.
    pub exact_note: Option<&'static str>,
    /// The notes that Asterisk and FreeSWITCH generate for their subscribers; see `pbx_words`.
    pub pbx_words: &'static [&'static str],
    /// Availabilities and activities of Microsoft Graph with this meaning.
    pub graph_names: &'static [&'static str],
    /// The RPID activities with this meaning in a document with the basic status of this row. With the other basic
    /// status the other row with the activity applies.
    pub activities: &'static [&'static str],

    pub basic: Basic,
    pub activity: Activity,
    pub note: Option<&'static str>,
    pub dialog: Option<DialogState>,
    pub led: Led,
    pub digit: Option<char>,
    /// Availability and activity.
    pub graph: (&'static str, &'static str),
    /// Status and substatus for Polycom's buddy keys.
    pub xpidf: (&'static str, &'static str),
}

/// How `<rpid:activities>` represents the status.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Activity {
    /// Not at all: the basic status is enough.
    Nothing,
    Named(&'static str),
    /// RPID has no activity for it: `<rpid:other>` with this text, or with the person's comment.
    Other(Option<&'static str>),
    /// Not an activity: only the note of the row.
    Note,
}

pub(super) const TABLE: [Row; 10] = [
    Row {
        status: Status::DoNotDisturb,
        name: "donotdisturb",
        aliases: &["dnd"],
        asterisk: &["dnd"],
        notes: &["Dnd_All"],
        exact_note: None,
        pbx_words: &[],
        graph_names: &["DoNotDisturb", "Presenting", "UrgentInterruptionsOnly", "Focusing"],
        activities: &["busy"],
        basic: Basic::Closed,
        activity: Activity::Named("busy"),
        note: Some("Do not disturb"),
        dialog: None,
        led: Led::Red,
        digit: Some('5'),
        graph: ("DoNotDisturb", "DoNotDisturb"),
        xpidf: ("inuse", "busy"),
    },
    Row {
        status: Status::Ringing,
        name: "ringing",
        aliases: &["early", "alerting"],
        asterisk: &[],
        notes: &[],
        exact_note: None,
        pbx_words: &["Ring"],
        graph_names: &[],
        activities: &[],
        basic: Basic::Open,
        activity: Activity::Note,
        note: Some("Ringing"),
        dialog: Some(DialogState::Early),
        led: Led::BlinkingRed,
        digit: None,
        graph: ("Busy", "InACall"),
        xpidf: ("inuse", "onthephone"),
    },
    Row {
        status: Status::OnThePhone,
        name: "on-the-phone",
        aliases: &["busy", "on_a_call", "phone"],
        asterisk: &[],
        notes: &["In_A_Call", "On hold"],
        exact_note: None,
        pbx_words: &["Call", "Talk", "Hold", "Holding"],
        graph_names: &["InACall", "Busy", "BusyIdle"],
        activities: &["on-the-phone"],
        basic: Basic::Open,
        activity: Activity::Named("on-the-phone"),
        note: Some("On the phone"),
        dialog: Some(DialogState::Confirmed),
        led: Led::Red,
        digit: None,
        graph: ("Busy", "InACall"),
        xpidf: ("inuse", "onthephone"),
    },
    Row {
        status: Status::InConference,
        name: "in-conference",
        aliases: &["conference", "in_a_conference"],
        asterisk: &[],
        notes: &[],
        exact_note: None,
        pbx_words: &[],
        graph_names: &["InAConferenceCall", "InAMeeting"],
        activities: &["meeting", "appointment", "presentation"],
        basic: Basic::Open,
        activity: Activity::Named("meeting"),
        note: None,
        dialog: Some(DialogState::Confirmed),
        led: Led::Red,
        digit: None,
        graph: ("Busy", "InAConferenceCall"),
        xpidf: ("inuse", "onthephone"),
    },
    Row {
        status: Status::Occupied,
        name: "occupied",
        aliases: &[],
        asterisk: &[],
        notes: &[],
        exact_note: Some("Busy"),
        pbx_words: &[],
        graph_names: &[],
        activities: &["busy"],
        basic: Basic::Open,
        activity: Activity::Named("busy"),
        note: None,
        dialog: None,
        led: Led::Red,
        digit: None,
        graph: ("Busy", "Busy"),
        xpidf: ("inuse", "busy"),
    },
    Row {
        status: Status::Custom,
        name: "custom",
        aliases: &["other"],
        asterisk: &[],
        notes: &[],
        exact_note: None,
        pbx_words: &[],
        graph_names: &[],
        activities: &["other"],
        basic: Basic::Open,
        activity: Activity::Other(None),
        note: None,
        dialog: None,
        led: Led::Green,
        digit: Some('6'),
        graph: ("Available", "Available"),
        xpidf: ("open", "online"),
    },
    Row {
        status: Status::Chat,
        name: "chat",
        aliases: &["im", "chat_only"],
        asterisk: &["chat"],
        notes: &[],
        exact_note: None,
        pbx_words: &[],
        graph_names: &[],
        activities: &[],
        basic: Basic::Open,
        activity: Activity::Other(Some("chat")),
        note: None,
        dialog: None,
        led: Led::Red,
        digit: Some('4'),
        graph: ("Busy", "Busy"),
        xpidf: ("open", "online"),
    },
    Row {
        status: Status::Away,
        name: "away",
        aliases: &["extended_away", "idle", "lunch", "brb"],
        asterisk: &["away", "xa"],
        notes: &["Forwarded"],
        exact_note: Some("Away"),
        pbx_words: &[],
        graph_names: &["Away", "AvailableIdle", "BeRightBack", "Inactive", "OutOfOffice"],
        activities: &[
            "away",
            "breakfast",
            "dinner",
            "holiday",
            "in-transit",
            "meal",
            "performance",
            "playing",
            "shopping",
            "sleeping",
            "spectator",
            "steering",
            "travel",
            "tv",
            "vacation",
            "worship",
        ],
        basic: Basic::Open,
        activity: Activity::Named("away"),
        note: None,
        dialog: None,
        led: Led::Green,
        digit: Some('3'),
        graph: ("Away", "Away"),
        xpidf: ("open", "away"),
    },
    Row {
        status: Status::Available,
        name: "available",
        aliases: &["open", "online", "free", "ready"],
        asterisk: &["available"],
        notes: &["Available"],
        exact_note: None,
        pbx_words: &["Ready", "Available", "Empty"],
        graph_names: &["Available"],
        activities: &["working", "looking-for-work"],
        basic: Basic::Open,
        activity: Activity::Nothing,
        note: Some("Available"),
        dialog: Some(DialogState::Terminated),
        led: Led::Green,
        digit: Some('2'),
        graph: ("Available", "Available"),
        xpidf: ("open", "online"),
    },
    Row {
        status: Status::Unreachable,
        name: "unreachable",
        aliases: &["unavailable", "closed", "invisible"],
        asterisk: &["unavailable"],
        notes: &["Offline"],
        exact_note: None,
        pbx_words: &["Unavailable", "Not online", "Unregistered"],
        graph_names: &["Offline", "OffWork"],
        activities: &["permanent-absence"],
        basic: Basic::Closed,
        activity: Activity::Nothing,
        note: Some("Offline"),
        dialog: None,
        led: Led::Off,
        digit: Some('1'),
        graph: ("Offline", "OffWork"),
        xpidf: ("closed", "offline"),
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::vocabulary;

    #[test]
    fn the_rows_stand_in_the_order_of_the_statuses() {
        for (position, row) in TABLE.iter().enumerate() {
            assert_eq!(row.status as usize, position);
        }
    }

    #[test]
    fn every_activity_of_rpid_means_one_status_per_basic() {
        for (activity, _) in vocabulary::ACTIVITIES {
            let rows: Vec<_> = TABLE.iter().filter(|row| row.activities.contains(activity)).collect();
            let open = rows.iter().filter(|row| row.basic == Basic::Open).count();
            assert!(open <= 1 && rows.len() - open <= 1 && !rows.is_empty(), "{activity}");
        }
        for activity in TABLE.iter().flat_map(|row| row.activities) {
            assert_eq!(vocabulary::activity(activity), Some(*activity));
        }
    }
}
