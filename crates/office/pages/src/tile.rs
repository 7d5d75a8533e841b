//! A person with a status, as pages and their events show it.

use placement::PresentityKey;
use presence::call::CallPhase;
use presence::queue_agent::QueueAgent;
use presence::status::{Led, Status};
use presence::time::Timestamp;
use proto::v1;
use serde::Serialize;

use super::language::t;
use super::session::unix_now;
use super::view::{CHOICES, DAY, is_number, label};

const UNKNOWN: &str = "unknown";

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Shown {
    /// The address, which identifies the elements of a page.
    pub who: String,
    /// A status name, `parked` or `unknown`; also the name of the symbol.
    pub status: &'static str,
    /// The colour of a phone's key: `red`, `blinking`, `green` or `off`. The style sheet goes by the status.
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
    /// When the status ends, in the same form.
    pub until: u64,
    /// A call goes to another number at once.
    pub is_forwarded: bool,
    /// The queues or the pause of an agent, in words.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub agent: String,
    /// When that began, as `since`.
    pub agent_since: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<WaitingCall>,
}

/// A call that rings or is parked.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct WaitingCall {
    is_parked: bool,
    /// Empty unless the tenant shows other parties to the visitor.
    caller: String,
    /// In milliseconds since 1970; 0 if that is unknown.
    since: u64,
}

impl Shown {
    pub fn of(state: &v1::PresentityState) -> Shown {
        let who = PresentityKey::of(&state.presentity);
        let who = who.map_or_else(|| state.presentity.clone(), |who| who.to_string());
        let status = Status::parse(&state.status).unwrap_or(Status::Unreachable);
        Shown::new(who, status, state.notes.iter().map(String::as_str)).with_calls(&state.calls)
    }

    pub fn of_tile(who: &PresentityKey, mut tile: v1::Tile) -> Shown {
        // In a call that the API has started, Asterisk names the user as the other party.
        for call in &mut tile.calls {
            call.other_party.take_if(|party| !party.number.is_empty() && party.number == tile.number);
        }
        let status = Status::parse(&tile.status).unwrap_or(Status::Unreachable);
        let mut shown = Shown::new(who.to_string(), status, tile.notes.iter().map(String::as_str))
            .with_calls(&tile.calls);
        // Some sources report only a status.
        if status == Status::Ringing && tile.calls.is_empty() {
            shown.waiting.push(WaitingCall::default());
        }
        if let Some(agent) = &tile.agent {
            shown.agent = agent_in_words(agent);
            shown.agent_since = agent.since;
        }
        Shown { since: tile.since, until: tile.until, is_forwarded: tile.is_forwarded, ..shown }.named(tile)
    }

    /// Shows a parking slot. Without a control link a PBX reports a taken slot like a phone in a call.
    pub fn of_slot(who: &PresentityKey, mut tile: v1::Tile) -> Shown {
        let is_lit = matches!(Status::parse(&tile.status), Some(Status::Ringing | Status::OnThePhone));
        if is_lit && tile.calls.is_empty() {
            tile.calls.push(v1::PresentCall::default());
        }
        for call in &mut tile.calls {
            call.state = CallPhase::Parked.name().to_owned();
        }
        let label = if tile.calls.is_empty() { t("tile-free") } else { t("script-parked") };
        let note = tile.calls.iter().find_map(other_party).unwrap_or_default();
        let status = if tile.calls.is_empty() { Status::Available.name() } else { CallPhase::Parked.name() };
        Shown { status, label: label.to_string(), note, ..Shown::of_tile(who, tile) }
    }

    pub fn new<'n>(who: String, status: Status, mut notes: impl Iterator<Item = &'n str>) -> Shown {
        let note = notes.find_map(|note| shown_note(status, note)).unwrap_or_default();
        let (label, note) = match status {
            Status::Custom if !note.is_empty() => (note, String::new()),
            // The reader may not see the note, and the name of the button means nothing in a lobby.
            Status::Custom => (t("tile-other").to_string(), note),
            _ => (label(status), note),
        };
        Shown { who, status: status.name(), lamp: lamp(status), label, note, ..Shown::default() }
    }

    /// A person whose status is not known, with the reason.
    pub fn unknown(who: &PresentityKey, note: String) -> Shown {
        let label = t("tile-unknown").to_string();
        Shown { who: who.to_string(), status: UNKNOWN, lamp: "off", label, note, ..Shown::default() }
    }

    /// Keeps the name and the note of a person whose status only a lost PBX would know.
    pub fn without_status(self) -> Shown {
        let label = t("tile-unknown").to_string();
        Shown { status: UNKNOWN, lamp: "off", label, since: 0, until: 0, ..self }
    }

    /// Puts before the note what the status does not say about the calls.
    fn with_calls(self, calls: &[v1::PresentCall]) -> Shown {
        let mut parts: Vec<_> = calls.iter().map(call_in_words).collect();
        // Asterisk's own note for a held call has the same words.
        let is_held = calls.iter().any(|call| CallPhase::parse(&call.state) == Some(CallPhase::Held));
        if !(is_held && self.note == "On hold") {
            parts.push(self.note.clone());
        }
        parts.retain(|part| !part.is_empty());
        Shown {
            note: parts.join(" · "), waiting: calls.iter().filter_map(WaitingCall::of).collect(), ..self
        }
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

    pub fn rings(&self) -> bool {
        self.waiting.iter().any(|call| !call.is_parked)
    }

    /// Returns when the status ends, or else when it began, in UTC. A script replaces the text by the time of the reader.
    pub fn time_in_utc(&self) -> String {
        let (phrase, at) = match (self.since, self.until) {
            (0, 0) => return String::new(),
            (since, 0) => (t("script-since"), since),
            (_, until) => (t("script-until"), until),
        };
        let format = if at / 1000 / DAY == unix_now() / DAY { "%H:%M UTC" } else { "%Y-%m-%d" };
        phrase.with("time", Timestamp(at).date().strftime(format)).to_string()
    }
}

impl WaitingCall {
    fn of(call: &v1::PresentCall) -> Option<WaitingCall> {
        let is_parked = match CallPhase::parse(&call.state)? {
            CallPhase::Parked => true,
            CallPhase::Ringing if call.direction != "outgoing" => false,
            _ => return None,
        };
        Some(WaitingCall { is_parked, caller: other_party(call).unwrap_or_default(), since: call.since })
    }
}

fn agent_in_words(agent: &v1::PresentAgent) -> String {
    let words = if !agent.is_paused {
        t("tile-agent").with("queues", agent.queues.join(", "))
    } else if ["", QueueAgent::OWN_REASON].contains(&agent.reason.as_str()) {
        t("tile-agent-paused")
    } else {
        t("tile-agent-paused-for").with("reason", agent.reason.clone())
    };
    words.to_string()
}

fn call_in_words(call: &v1::PresentCall) -> String {
    let state = match CallPhase::parse(&call.state) {
        Some(CallPhase::Held) => Some(t("tile-held").to_string()),
        Some(CallPhase::Parked) => Some(t("script-parked").to_string()),
        _ => None,
    };
    Vec::from_iter(state.into_iter().chain(other_party(call))).join(": ")
}

fn other_party(call: &v1::PresentCall) -> Option<String> {
    let v1::PresentParty { uri, number, name } = call.other_party.as_ref()?;
    // RFC 3323 section 4.1.1.3.
    let is_withheld = |text: &str| text.eq_ignore_ascii_case("anonymous");
    if is_withheld(number) && (name.is_empty() || is_withheld(name)) {
        return Some(t("tile-withheld").to_string());
    }
    let number = if number.is_empty() { uri } else { number };
    Some(if name.is_empty() || name == number { number.clone() } else { format!("{name} ({number})") })
}

fn lamp(status: Status) -> &'static str {
    match status.led() {
        Led::Red => "red",
        Led::BlinkingRed => "blinking",
        Led::Green => "green",
        Led::Off => "off",
    }
}

/// Returns a note without the name of the shown status. During a call the note may be that of the chosen status, whose name is
/// translated.
fn shown_note(status: Status, note: &str) -> Option<String> {
    let own = own_words(status, note)?;
    if matches!(status, Status::Ringing | Status::OnThePhone | Status::InConference) {
        for chosen in CHOICES {
            match own_words(chosen, own) {
                None => return Some(label(chosen)),
                Some(words) if words != own => return Some(format!("{}: {words}", label(chosen))),
                Some(_) => {}
            }
        }
    }
    Some(own.to_owned())
}

/// Removes what the managers add to a note: phones show the name of the status only as text, in English.
pub fn own_words(status: Status, note: &str) -> Option<&str> {
    let added = match status {
        Status::Unreachable => "Offline",
        Status::DoNotDisturb => "Do not disturb",
        Status::Ringing => "Ringing",
        Status::OnThePhone => "On the phone",
        Status::InConference => "In a conference",
        Status::Occupied => "Busy",
        Status::Custom => "Custom",
        Status::Chat => "Chat only",
        Status::Away => "Away",
        Status::Available => "Available",
    };
    let own = match note.trim().strip_prefix(added) {
        Some("") => "",
        Some(rest) => rest.strip_prefix(": ").unwrap_or(note),
        None => note,
    };
    Some(own.trim()).filter(|own| !own.is_empty())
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
            ("ringing", "Offline: ill", "Ringing", "Unavailable: ill"),
            ("away", "Lunch", "Away", "Lunch"),
            ("available", "Available on 42", "Available", "Available on 42"),
            ("custom", "In the workshop", "In the workshop", ""),
            ("custom", "", "Other status", ""),
        ] {
            assert_eq!(shown(status, note), (label.into(), own.into()), "{status} {note}");
        }
    }

    #[test]
    fn a_pause_shows_its_reason_unless_that_is_the_mark_of_do_not_disturb() {
        for (reason, words) in [("Lunch", "Paused: Lunch"), (QueueAgent::OWN_REASON, "Paused")] {
            let agent = v1::PresentAgent { is_paused: true, reason: reason.into(), ..Default::default() };

            assert_eq!(agent_in_words(&agent), words);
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

        assert_eq!(
            Shown::of_tile(&who, v1::Tile { number: "102".into(), ..busy.clone() }).note,
            "On hold · Lunch"
        );
        assert_eq!(Shown::of_tile(&who, busy).note, "On hold: Bob (102) · Lunch");
        assert!(Shown::of_tile(&who, off).is_forwarded);
    }

    #[test]
    fn an_anonymous_caller_is_shown_in_the_words_of_the_page() {
        let party =
            v1::PresentParty { number: "anonymous".into(), name: "Anonymous".into(), ..Default::default() };
        let call = v1::PresentCall { other_party: Some(party), ..Default::default() };

        assert_eq!(call_in_words(&call), "Number withheld");
    }

    #[test]
    fn the_colours_are_those_of_phones() {
        let lamps = CHOICES.map(lamp);

        assert_eq!(lamps, ["green", "green", "red", "red", "green", "off"]);
        assert_eq!(lamp(Status::Ringing), "blinking");
    }

    #[test]
    fn only_incoming_and_parked_calls_wait_and_every_call_in_a_slot_is_parked() {
        let who = PresentityKey::restored("701@vedette.test");
        let tile = |state: &str, direction: &str| {
            let call =
                v1::PresentCall { state: state.into(), direction: direction.into(), ..Default::default() };
            v1::Tile { status: "on-the-phone".into(), calls: vec![call], ..Default::default() }
        };
        let parked = [WaitingCall { is_parked: true, ..WaitingCall::default() }];

        assert!(Shown::of_tile(&who, tile("ringing", "incoming")).rings());
        assert!(Shown::of_tile(&who, tile("ringing", "outgoing")).waiting.is_empty());
        assert!(Shown::of_tile(&who, tile("talking", "")).waiting.is_empty());
        assert_eq!(Shown::of_tile(&who, tile("parked", "")).waiting, parked);
        assert_eq!(Shown::of_slot(&who, tile("talking", "")).waiting, parked);
        assert!(Shown::of_slot(&who, v1::Tile::default()).waiting.is_empty());
    }
}
