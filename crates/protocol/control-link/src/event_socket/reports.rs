//! Reads the events and lists of FreeSWITCH into values of limited size.

use std::collections::{BTreeMap, BTreeSet};

use presence::format::dialog_info::Direction;
use presence::format::message_summary::MessageSummary;
use serde::Deserialize;
use serde_json::Value;

use super::commands::{Account, OWN_JOB, OWN_LOGIN};
use crate::names::{is_name, shortened};
use crate::session::MAX_REASON;

pub(super) enum Report {
    Channel(Leg),
    /// The channel has entered this slot, or has left its slot.
    Parking(Leg, Option<ParkingSlot>),
    Registered(Account),
    /// One of the user's phones is gone.
    Unregistered(Account),
    Mailbox(Account, MessageSummary),
    /// A script has lit the key of a feature or of a user, or made it dark.
    Key(Account, bool),
    /// A phone has subscribed to this user at the switch.
    Probed(Account),
    /// The cause for which the user's own phone did not ring.
    CallFailed(String),
}

/// A channel: the connection between the switch and one phone or trunk.
#[derive(Clone, Debug)]
pub(super) struct Leg {
    pub id: String,
    /// Orders the events, which several threads of the switch deliver. 0 in a list.
    pub sequence: u64,
    /// From `presence_id`.
    pub account: Option<Account>,
    /// As the phone sees it.
    pub direction: Direction,
    pub state: LegState,
    pub caller: Option<Party>,
    pub callee: Option<Party>,
    /// The other party as the switch has sent it to the phone, after a pickup or a transfer. Only that event has it.
    pub displayed: Option<Party>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum LegState {
    Early,
    Talking,
    Held,
    Ended,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Party {
    pub number: String,
    pub name: Option<String>,
}

pub(super) struct ParkingSlot {
    /// As a key names the slot: `park+*5901`.
    pub name: String,
    /// `None`: the default domain of the switch.
    pub host: Option<String>,
}

#[derive(Deserialize)]
struct ChannelTable {
    /// Absent from an empty table.
    rows: Option<Vec<ChannelRow>>,
}

#[derive(Deserialize)]
struct ChannelRow {
    uuid: String,
    direction: String,
    callstate: String,
    presence_id: String,
    cid_num: String,
    cid_name: String,
    dest: String,
    #[serde(default)]
    callee_num: String,
    #[serde(default)]
    callee_name: String,
    #[serde(default)]
    sent_callee_num: String,
    #[serde(default)]
    sent_callee_name: String,
}

const MAX_PROFILES: usize = 64;
const MAX_DISPLAY_NAME: usize = 64;
/// The columns of `list_users`, and the place of `effective_caller_id_name` among them.
const USER_COLUMNS: usize = 8;
const NAME_COLUMN: usize = 6;
const MAX_LOT: usize = 160;
/// The prefixes of the keys that the scripts of FusionPBX light.
const FEATURES: [&str; 5] = ["flow", "dnd", "forward", "agent", "voicemail"];
/// The causes of a call that rang, or whose phone was busy.
const ORDINARY_CAUSES: [&str; 5] =
    ["USER_BUSY", "NO_ANSWER", "NO_USER_RESPONSE", "CALL_REJECTED", "NORMAL_CLEARING"];

/// Returns `None` for an event that does not concern presence.
pub(super) fn event(text: &str) -> Option<Report> {
    let event: Value = serde_json::from_str(text).ok()?;
    let get = |name: &str| header(&event, name);
    match (get("Event-Name"), get("Event-Subclass")) {
        ("PRESENCE_IN", _) if FEATURES.contains(&get("proto")) => {
            let (user, host) = get("from").split_once('@')?;
            let user = user.split_once('+').map_or(user, |(_, user)| user);
            let key = Account::new(&format!("{}+{user}", get("proto")), host)?;
            Some(Report::Key(key, get("answer-state") == "confirmed"))
        }
        ("PRESENCE_IN", _) if is_lamp_of_script(&event) => {
            Some(Report::Key(Account::parse(get("from"))?, get("answer-state") == "confirmed"))
        }
        ("CHANNEL_CALLSTATE" | "CALL_UPDATE" | "PRESENCE_IN", _) => leg(&event).map(Report::Channel),
        ("CUSTOM", "valet_parking::info") => {
            let slot = (get("Action") == "hold").then(|| slot(get("Valet-Lot-Name"), get("Valet-Extension")));
            Some(Report::Parking(leg(&event)?, slot))
        }
        ("CUSTOM", "sofia::register") => {
            Account::new(get("from-user"), get("from-host")).map(Report::Registered)
        }
        ("CUSTOM", "sofia::unregister") => {
            Account::new(get("from-user"), get("from-host")).map(Report::Unregistered)
        }
        ("CUSTOM", "sofia::expire") => Account::new(get("user"), get("host")).map(Report::Unregistered),
        ("MESSAGE_WAITING", _) => {
            let is_waiting = get("MWI-Messages-Waiting").eq_ignore_ascii_case("yes");
            let summary = MessageSummary { is_waiting, voice: counts(get("MWI-Voice-Message")) };
            Some(Report::Mailbox(Account::parse(get("MWI-Message-Account"))?, summary))
        }
        ("PRESENCE_PROBE", _) => Account::parse(get("to")).map(Report::Probed),
        ("BACKGROUND_JOB", _) if get("Job-UUID") == OWN_JOB => {
            let cause = get("_body").strip_prefix("-ERR")?.trim();
            (!ORDINARY_CAUSES.contains(&cause)).then(|| Report::CallFailed(shortened(cause, MAX_REASON)))
        }
        _ => None,
    }
}

pub(super) fn channels(text: &str) -> Option<Vec<Leg>> {
    let leg = |row: ChannelRow| Leg {
        sequence: 0,
        account: Account::parse(&row.presence_id),
        direction: direction(&row.direction),
        state: leg_state(&row.callstate, ""),
        caller: party(&row.cid_num, &row.cid_name),
        callee: party(&row.callee_num, &row.callee_name).or_else(|| party(&row.dest, "")),
        displayed: party(&row.sent_callee_num, &row.sent_callee_name),
        id: row.uuid,
    };
    let rows = serde_json::from_str::<ChannelTable>(text).ok()?.rows.unwrap_or_default();
    Some(rows.into_iter().map(leg).filter(|leg| is_name(&leg.id)).collect())
}

/// Returns the profiles of mod_sofia, without aliases and gateways.
pub(super) fn profiles(text: &str) -> BTreeSet<&str> {
    let lines = text.lines().filter_map(|line| line.split_once("\tprofile\t"));
    lines.map(|(name, _)| name.trim()).take(MAX_PROFILES).collect()
}

pub(super) fn registrations(text: &str) -> impl Iterator<Item = Account> {
    text.lines().filter_map(|line| Account::parse(line.strip_prefix("User:")?.trim()))
}

/// Returns the users in the directory of a host, from lines that begin with `user|context|host|`. A name is empty if the switch has none.
pub(super) fn users(text: &str, host: &str) -> BTreeMap<Account, String> {
    text.lines().filter_map(|line| user(line, host)).collect()
}

fn user(line: &str, host: &str) -> Option<(Account, String)> {
    let columns: Vec<_> = line.splitn(USER_COLUMNS + 1, '|').collect();
    let listed_host = columns.get(2).filter(|listed| listed.eq_ignore_ascii_case(host))?;
    let account = Account::new(columns[0], listed_host)?;
    // The switch escapes no `|`, so in a longer line the column of the name is not known.
    let has_name = columns.len() == USER_COLUMNS && columns[NAME_COLUMN] != columns[0];
    Some((account, if has_name { shortened(columns[NAME_COLUMN], MAX_DISPLAY_NAME) } else { String::new() }))
}

/// Returns the parked channels. The answer looks like XML, but has one element in each line and no escapes.
pub(super) fn parked(text: &str) -> Vec<(&str, ParkingSlot)> {
    let mut lot = "";
    let mut parked = Vec::new();
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("<lot name=\"") {
            lot = name.trim_end_matches("\">");
        } else if let Some(rest) = line.strip_prefix("<extension uuid=\"")
            && let Some((id, extension)) = rest.trim_end_matches("</extension>").split_once("\">")
            && is_name(id)
            && lot.len() <= MAX_LOT
        {
            parked.push((id, slot(lot, extension)));
        }
    }
    parked
}

/// Reads the new and the old messages from `1/2 (0/0)` or `1:2:0:0`.
pub(super) fn counts(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.trim().split(['/', ':', ' ']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

fn header<'a>(event: &'a Value, name: &str) -> &'a str {
    event.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// mod_sofia repeats a running call for each new watcher, with `astate`. No such event reports the end of that call.
fn is_lamp_of_script(event: &Value) -> bool {
    let get = |name: &str| header(event, name);
    let is_of_call = !get("Channel-Call-State").is_empty() || !get("astate").is_empty();
    get("proto") == "sip" && !get("answer-state").is_empty() && get("login") != OWN_LOGIN && !is_of_call
}

/// Returns `None` for an event without a channel, such as that of a lamp which a script or Vedette has lit.
fn leg(event: &Value) -> Option<Leg> {
    let get = |name: &str| header(event, name);
    if !is_name(get("Unique-ID")) || get("Channel-Call-State").is_empty() {
        return None;
    }
    let is_anonymous = get("Caller-Privacy-Hide-Number") == "true";
    let direction = direction(get("Call-Direction"));
    // A called channel inherits the flag of its caller, so at a calling channel the two flags say nothing about the other party.
    let is_other_anonymous = if is_anonymous {
        direction == Direction::Recipient
    } else {
        get("Other-Leg-Privacy-Hide-Number") == "true"
    };
    let displayed = party(get("Sent-Callee-ID-Number"), get("Sent-Callee-ID-Name"));
    let callee = party(get("Caller-Callee-ID-Number"), get("Caller-Callee-ID-Name"));
    Some(Leg {
        id: get("Unique-ID").to_owned(),
        sequence: get("Event-Sequence").parse().unwrap_or_default(),
        account: Account::parse(get("Channel-Presence-ID")),
        direction,
        displayed: displayed.map(|party| withheld_if(is_other_anonymous, party)),
        state: leg_state(get("Channel-Call-State"), get("Answer-State")),
        caller: party(get("Caller-Caller-ID-Number"), get("Caller-Caller-ID-Name"))
            .map(|party| withheld_if(is_anonymous, party)),
        callee: callee.or_else(|| party(get("Caller-Destination-Number"), "")),
    })
}

fn direction(at_switch: &str) -> Direction {
    if at_switch == "outbound" { Direction::Recipient } else { Direction::Initiator }
}

/// A transfer makes an answered channel RINGING again, so the answer counts too.
fn leg_state(call: &str, answer: &str) -> LegState {
    match (call, answer) {
        ("HANGUP", _) | (_, "hangup") => LegState::Ended,
        ("HELD", _) => LegState::Held,
        ("ACTIVE" | "UNHELD" | "RING_WAIT", "") | (_, "answered") => LegState::Talking,
        _ => LegState::Early,
    }
}

fn party(number: &str, name: &str) -> Option<Party> {
    let has_name = !["", "Outbound Call", number].contains(&name);
    let name = has_name.then(|| shortened(name, MAX_DISPLAY_NAME));
    is_name(number).then(|| Party { number: number.to_owned(), name })
}

/// A missing party would be completed from a subscription, which ignores privacy. The words are those of RFC 3323 section 4.1.1.3.
fn withheld_if(is_anonymous: bool, party: Party) -> Party {
    if is_anonymous {
        Party { number: "anonymous".to_owned(), name: Some("Anonymous".to_owned()) }
    } else {
        party
    }
}

fn slot(lot: &str, extension: &str) -> ParkingSlot {
    ParkingSlot {
        name: format!("park+{extension}"),
        host: lot.split_once('@').map(|(_, host)| host.to_owned()),
    }
}
