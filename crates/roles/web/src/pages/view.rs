//! How a status, a time and a duration are shown.

use placement::PresentityKey;
use presence::call::CallPhase;
use presence::compositor::SourceOrigin;
use presence::status::{Led, Status};
use presence::time::Timestamp;
use proto::v1;
use serde::Serialize;

/// A person with a status, as pages and their events show it.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Shown {
    /// The address, which identifies the elements of a page.
    pub who: String,
    /// A status name, or `unknown`; also the name of the symbol.
    pub status: &'static str,
    /// The colour of a phone's key: `red`, `blinking`, `green` or `off`. The style sheet shows away in yellow.
    pub lamp: &'static str,
    pub label: String,
    pub note: String,
    /// From the directory of people; empty if the directory lacks the person.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub number: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub department: String,
    /// When the status began, in milliseconds since 1970; 0 if that is unknown.
    pub since: u64,
}

const UNKNOWN: &str = "unknown";
pub const DAY: u64 = 86_400;
/// The statuses that a person can choose, with the digits of the voice menu in this order.
pub const CHOICES: [Status; 6] = [
    Status::Available,
    Status::Away,
    Status::Chat,
    Status::DoNotDisturb,
    Status::Custom,
    Status::Unreachable,
];

impl Shown {
    pub fn of(state: &v1::PresentityState) -> Shown {
        let who = PresentityKey::of(&state.presentity);
        let who = who.map_or_else(|| state.presentity.clone(), |who| who.to_string());
        let status = Status::parse(&state.status).unwrap_or(Status::Unreachable);
        Shown::new(who, status, state.notes.iter().map(String::as_str)).with_calls(&state.calls)
    }

    pub fn of_tile(who: &PresentityKey, tile: v1::Tile) -> Shown {
        let status = Status::parse(&tile.status).unwrap_or(Status::Unreachable);
        let mut shown = Shown::new(who.to_string(), status, tile.notes.iter().map(String::as_str))
            .with_calls(&tile.calls);
        if tile.is_forwarded {
            "Reachable by another number".clone_into(&mut shown.label);
        }
        Shown { since: tile.since, ..shown }.named(tile)
    }

    pub fn new<'n>(who: String, status: Status, mut notes: impl Iterator<Item = &'n str>) -> Shown {
        let note = notes.find_map(|note| own_words(status, note)).unwrap_or_default().to_owned();
        let (label, note) = match status {
            Status::Custom if !note.is_empty() => (note, String::new()),
            _ => (label(status).to_owned(), note),
        };
        Shown { who, status: status.name(), lamp: lamp(status), label, note, ..Shown::default() }
    }

    /// A person whose status is not known, with the reason.
    pub fn unknown(who: &PresentityKey, why: &str) -> Shown {
        let (label, note) = ("Unknown".to_owned(), why.to_owned());
        Shown { who: who.to_string(), status: UNKNOWN, lamp: "off", label, note, ..Shown::default() }
    }

    /// Puts before the note what the status does not say about the calls.
    fn with_calls(self, calls: &[v1::PresentCall]) -> Shown {
        let mut parts: Vec<_> = calls.iter().map(call_in_words).collect();
        // Asterisk's own note for a held call has the same words.
        if !parts.iter().any(|part| part.starts_with(&self.note)) {
            parts.push(self.note.clone());
        }
        parts.retain(|part| !part.is_empty());
        Shown { note: parts.join(" · "), ..self }
    }

    /// Adds what a tile has from the directory.
    pub fn named(self, v1::Tile { name, number, department, .. }: v1::Tile) -> Shown {
        Shown { name, number, department, ..self }
    }

    /// Returns the name, or else the user without the domain, which is the same for most people of a page.
    pub fn title(&self) -> String {
        match &*self.name {
            "" => PresentityKey::restored(&self.who).user().into_owned(),
            name => name.to_owned(),
        }
    }

    /// Returns the number, unless it is the title or only the user of the address.
    pub fn extension(&self) -> &str {
        if self.name.is_empty() && self.number == self.title() || !is_number(&self.number) {
            ""
        } else {
            &self.number
        }
    }

    /// Returns when the status began, in UTC. A script replaces the text by the time of the reader.
    pub fn since_in_utc(&self) -> String {
        let is_today = self.since / 1000 / DAY == super::session::unix_now() / DAY;
        let format = if is_today { "since %H:%M UTC" } else { "since %-d %b" };
        if self.since == 0 {
            String::new()
        } else {
            Timestamp(self.since).date().strftime(format).to_string()
        }
    }
}

fn call_in_words(call: &v1::PresentCall) -> String {
    let state = match CallPhase::parse(&call.state) {
        Some(CallPhase::Held) => Some("On hold".to_owned()),
        Some(CallPhase::Parked) => Some("Parked".to_owned()),
        _ => None,
    };
    let party = call.other_party.as_ref().map(|v1::PresentParty { uri, number, name }| {
        let number = if number.is_empty() { uri } else { number };
        if name.is_empty() || name == number { number.clone() } else { format!("{name} ({number})") }
    });
    Vec::from_iter(state.into_iter().chain(party)).join(": ")
}

pub fn is_number(text: &str) -> bool {
    notation::normalise_number(text).is_some()
}

pub fn label(status: Status) -> &'static str {
    match status {
        Status::DoNotDisturb => "Do not disturb",
        Status::Ringing => "Ringing",
        Status::OnThePhone => "On the phone",
        Status::InConference => "In a conference",
        Status::Occupied => "Busy",
        Status::Custom => "Custom",
        Status::Chat => "Chat only",
        Status::Away => "Away",
        Status::Available => "Available",
        Status::Unreachable => "Unavailable",
    }
}

fn lamp(status: Status) -> &'static str {
    match status.led() {
        Led::Red => "red",
        Led::BlinkingRed => "blinking",
        Led::Green => "green",
        Led::Off => "off",
    }
}

/// Removes what the managers add to a note: phones show the name of the status only as text.
fn own_words(status: Status, note: &str) -> Option<&str> {
    let added = match status {
        Status::Unreachable => "Offline",
        status => label(status),
    };
    let own = match note.trim().strip_prefix(added) {
        Some("") => "",
        Some(rest) => rest.strip_prefix(": ").unwrap_or(note),
        None => note,
    };
    Some(own.trim()).filter(|own| !own.is_empty())
}

/// Returns the name of a status in a manager's answer for people; `basic` counts if there is none.
pub fn status_label(status: &str, basic: &str) -> &'static str {
    match (Status::parse(status), basic) {
        (Some(status), _) => label(status),
        (None, "open") => "Available",
        (None, "closed") => "Unavailable",
        (None, _) => "",
    }
}

/// A row of a table of subscriptions.
pub struct Subscription {
    pub watcher: String,
    pub event: String,
    pub state: String,
    /// The manager that notifies the watcher.
    pub owner: String,
    pub expires: String,
}

/// Returns subscriptions in the order of their watchers.
pub fn subscriptions(watchers: &[v1::Watcher]) -> Vec<Subscription> {
    let row = |watcher: &v1::Watcher| Subscription {
        watcher: short(&watcher.watcher).to_owned(),
        event: watcher.event.clone(),
        state: watcher.state.clone(),
        owner: watcher.owner_name.clone(),
        expires: span(watcher.expires.into()),
    };
    let mut rows: Vec<_> = watchers.iter().map(row).collect();
    rows.sort_by(|one, other| (&one.watcher, &one.event).cmp(&(&other.watcher, &other.event)));
    rows
}

/// A point in time, for `<time>`.
pub struct Moment {
    pub iso: String,
    /// In UTC. A script replaces it by the time of the reader.
    pub text: String,
}

impl Moment {
    /// Formats milliseconds since 1970.
    pub fn of(milliseconds: u64) -> Moment {
        let at = Timestamp(milliseconds).date();
        Moment { iso: format!("{at:.0}"), text: at.strftime("%-d %b %Y, %H:%M UTC").to_string() }
    }

    pub fn in_seconds(seconds: u64) -> Moment {
        Moment::of((super::session::unix_now() + seconds) * 1000)
    }
}

/// Writes a duration with its two largest units.
pub fn span(seconds: u64) -> String {
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, 0) => format!("{hours} h"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (1, 0, _) => "1 day".to_owned(),
        (days, 0, _) => format!("{days} days"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

/// Returns the name of a source for people.
pub fn source_label(source: &str) -> String {
    match source.split_once(' ') {
        Some(("phone", address)) => format!("Phone at {address}"),
        _ if source == "portal" => "Web page".to_owned(),
        _ if source == "feature-code" => "Feature code or web page".to_owned(),
        _ if source == "ctl" => "Command line".to_owned(),
        _ if source == "icalendar" => "Calendar".to_owned(),
        _ if SourceOrigin::of_source(source) == SourceOrigin::Pbx => "PBX".to_owned(),
        _ => source.to_owned(),
    }
}

/// Returns an address without `sip:`.
pub fn short(uri: &str) -> &str {
    uri.strip_prefix("sip:").unwrap_or(uri)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(status: &str, note: &str) -> (String, String) {
        let state = v1::PresentityState {
            presentity: "sip:alice@vedette.test".into(),
            status: status.into(),
            notes: vec![note.into()],
            ..v1::PresentityState::default()
        };
        let shown = Shown::of(&state);
        assert_eq!(shown.who, "alice@vedette.test");
        (shown.label, shown.note)
    }

    #[test]
    fn a_note_is_shown_without_the_name_of_its_status() {
        for (status, note, label, own) in [
            ("donotdisturb", "Do not disturb: till 3", "Do not disturb", "till 3"),
            ("unreachable", "Offline", "Unavailable", ""),
            ("away", "Lunch", "Away", "Lunch"),
            ("available", "Available on 42", "Available", "Available on 42"),
            ("custom", "In the workshop", "In the workshop", ""),
            ("custom", "", "Custom", ""),
        ] {
            assert_eq!(shown(status, note), (label.into(), own.into()), "{status} {note}");
        }
    }

    #[test]
    fn a_tile_shows_its_calls_and_its_forward() {
        let who = PresentityKey::restored("alice@vedette.test");
        let bob = v1::PresentParty { number: "102".into(), name: "Bob".into(), ..Default::default() };
        let held = v1::PresentCall { state: "held".into(), other_party: Some(bob), ..Default::default() };
        let talking = v1::PresentCall { state: "talking".into(), ..Default::default() };
        let busy = v1::Tile { calls: vec![talking, held], notes: vec!["Lunch".into()], ..Default::default() };
        let off = v1::Tile { is_forwarded: true, ..Default::default() };

        assert_eq!(Shown::of_tile(&who, busy).note, "On hold: Bob (102) · Lunch");
        assert_eq!(Shown::of_tile(&who, off).label, "Reachable by another number");
    }

    #[test]
    fn the_colours_are_those_of_phones() {
        let lamps = CHOICES.map(lamp);

        assert_eq!(lamps, ["green", "green", "red", "red", "green", "off"]);
        assert_eq!(lamp(Status::Ringing), "blinking");
    }

    #[test]
    fn a_duration_has_at_most_two_units() {
        let spans = [59, 60, 3_600, 5_400, 86_400, 90_000, 200_000].map(span);

        assert_eq!(spans, ["59 s", "1 min", "1 h", "1 h 30 min", "1 day", "1 d 1 h", "2 d 7 h"]);
    }
}
