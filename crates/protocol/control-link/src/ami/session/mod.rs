//! The exchange with one PBX: the login, the lists of all states, the events that change them, and the actions that write.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use md5::{Digest, Md5};
use presence::status::Status;
use sip::Instant;
use sip::control::OWN_CALL;
use sip::digest::ClientAccount;

use super::AmiSessionSettings;
use super::do_not_disturb::{DoNotDisturb, is_set_by_vedette};
use super::extensions::Extensions;
use super::lamps::Lamps;
use super::message::{Action, AmiFramer, AmiMessage};
use super::parking::ParkedId;
use crate::calls::{CallKind, CallRates, CallRefusal, CallSettings, RING_SECONDS};
use crate::hosts::PbxHosts;
use crate::names::{address_of, is_name, shortened};
use crate::session::{
    ANSWER_TIME, ActionId, ControlSession, Loss, MAX_REASON, PING_EVERY, SessionOutput, too_many_names,
};
use crate::wishes::{Wish, Wishes};

pub struct AmiSession {
    settings: Arc<AmiSessionSettings>,
    connection: Option<Connection>,
    wishes: Wishes<String>,
    lamps: Lamps,
    do_not_disturb: DoNotDisturb,
    rates: CallRates,
    last_action: u64,
    outputs: VecDeque<SessionOutput>,
}

#[derive(Default)]
struct Connection {
    /// The number of bytes of [`GREETING`] that have arrived.
    greeted: usize,
    framer: AmiFramer,
    extensions: Extensions,
    /// The actions without a complete answer, and those that wait for room among them.
    open: BTreeMap<ActionId, Purpose>,
    waiting: VecDeque<(Purpose, Action)>,
    /// When the PBX must have completed the next of the open actions.
    answer_by: Instant,
    ping_at: Instant,
    /// `None` before the login and during a list.
    list_at: Option<Instant>,
    lists: u32,
    /// The lists in a row that had hints and devices.
    complete_lists: u32,
    mailbox_lists: u32,
    warning: Option<String>,
    missing_rights: Option<String>,
    /// The user may change the devices and the database.
    may_write_dnd: bool,
    /// Whether an event has arrived outside a list.
    has_events: bool,
    /// A hint or a mailbox was dropped since the last list with mailboxes began.
    is_full: bool,
    /// Whether a list has shown a change that no event had reported.
    has_missed_change: bool,
    /// The last call that the PBX has accepted, and when.
    last_call: Option<(ActionId, Instant)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Purpose {
    Challenge,
    Login,
    /// `ListCommands`, which names the actions that the user may send.
    Rights,
    /// An action whose answer is not needed, such as `Ping`, or `DBDel`, whose key may be gone.
    Ask,
    Hints,
    Mailboxes,
    Queues,
    Providers,
    /// The last action of a list.
    Devices,
    /// Whether the caller of a parked call may be shown.
    Presentation(ParkedId),
    /// The target of a forward.
    Forward,
    Lamp,
    /// `DBPut` and `QueuePause`.
    Write,
    Call,
}

const GREETING: &[u8] = b"Asterisk Call Manager";
/// Asterisk accepts logins before it has loaded its dialplan, and no event reports a new hint. So the list is repeated.
const EARLY_LISTS: u32 = 3;
/// Among so many first lists, one without hints or devices counts as a sign that the PBX is still loading its modules.
const BOOT_LISTS: u32 = 40;
const LIST_SOON: Duration = Duration::from_secs(3);
const LIST_AT_BOOT: Duration = Duration::from_millis(100);
const LIST_EVERY: Duration = Duration::from_secs(60);
/// So many first lists have the mailboxes. Asterisk may miss a deletion while a new leader begins and replaces its subscriptions.
const EARLY_MAILBOX_LISTS: u32 = EARLY_LISTS + 4;
/// One of so many later lists has the mailboxes, for which the PBX counts all their files. A message that another program deletes may cause no event.
const MAILBOXES_EVERY: u32 = 5;
/// Open actions. Their bytes fit into the buffers of a socket, so the two sides never both wait for room.
const MAX_OPEN: usize = 32;
/// Further open actions that only calls may use.
const MAX_OPEN_CALLS: usize = 32;
/// The contexts in which a hint with a pattern is searched.
const MAX_ASKED_CONTEXTS: usize = 8;
/// In one warning.
const MAX_LEFTOVERS: usize = 10;
/// `Reason` of a call to a busy phone.
const BUSY: &str = "5";
/// A call that fails later was declined by a person, for which Asterisk gives the same reason as for a missing phone.
const DECLINED_AFTER: Duration = Duration::from_millis(500);

impl ControlSession for AmiSession {
    /// The names of Asterisk have no host.
    fn set_hosts(&mut self, _: PbxHosts, _: Instant) {}

    fn is_ready(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.lists > 0)
    }

    fn missing_rights(&self) -> Option<&str> {
        self.connection.as_ref()?.missing_rights.as_deref()
    }

    fn connect(&mut self, now: Instant) {
        self.connection = Some(Connection {
            framer: AmiFramer::new(self.settings.max_message),
            answer_by: now + ANSWER_TIME,
            ping_at: now + ANSWER_TIME,
            may_write_dnd: true,
            ..Connection::default()
        });
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.outputs.retain(|output| matches!(output, SessionOutput::Called(..)));
    }

    fn handle_bytes(&mut self, bytes: &[u8], now: Instant) -> Result<usize, Loss> {
        let Some(connection) = &mut self.connection else { return Ok(0) };
        if connection.greeted < GREETING.len() {
            if bytes.iter().zip(&GREETING[connection.greeted..]).any(|(byte, expected)| byte != expected) {
                return Err(Loss::NotAmi);
            }
            connection.greeted += bytes.len();
            if connection.greeted >= GREETING.len() {
                // The password itself does not travel.
                connection
                    .waiting
                    .push_back((Purpose::Challenge, Action::new("Challenge").with("AuthType", "MD5")));
            }
        }
        connection.framer.push(bytes);
        let mut count = 0;
        while let Some(message) =
            self.connection.as_mut().and_then(|connection| connection.framer.poll_message())
        {
            count += 1;
            match message {
                Ok(message) => self.handle_message(&message, now)?,
                Err(_) => self.handle_oversize(),
            }
            self.show_changes();
        }
        self.send_waiting(now);
        Ok(count)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let connection = self.connection.as_ref()?;
        let next = if connection.is_waiting() { connection.answer_by } else { connection.ping_at };
        Some(connection.list_at.map_or(next, |at| at.min(next)))
    }

    fn handle_timeout(&mut self, now: Instant) -> Result<(), Loss> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        if connection.is_waiting() && connection.answer_by <= now {
            return Err(Loss::Silent);
        }
        if connection.list_at.is_some_and(|at| at <= now) {
            connection.begin_list(&self.settings);
        } else if !connection.is_waiting() && connection.ping_at <= now {
            connection.waiting.push_back((Purpose::Ask, Action::new("Ping")));
        }
        self.send_waiting(now);
        Ok(())
    }

    fn set_wish(&mut self, wish: Wish) {
        if !self.settings.follows_statuses() || wish.domain != self.settings.domain {
            return;
        }
        let names = wish.names.iter().filter(|name| is_name(name)).cloned().collect();
        if self.wishes.set(wish, names, self.settings.max_names).is_err() {
            self.outputs.push_back(SessionOutput::TooManyNames);
        }
    }

    /// During a list the state of a device may be unknown.
    fn has_lamps_due(&self) -> bool {
        let has_room =
            |connection: &Connection| connection.list_at.is_some() && connection.open.len() < MAX_OPEN;
        self.wishes.is_due() && self.connection.as_ref().is_some_and(has_room)
    }

    fn write_lamps(&mut self, now: Instant) {
        while self.has_lamps_due()
            && let Some(name) = self.wishes.take_due()
        {
            for action in self.actions_for(&name) {
                let purpose = match action.name() {
                    "Setvar" => Purpose::Lamp,
                    "DBDel" => Purpose::Ask,
                    _ => Purpose::Write,
                };
                self.send(purpose, action, now);
            }
        }
    }

    fn call(
        &mut self,
        domain: &str,
        names: &[String],
        kind: CallKind,
        number: &str,
        now: Instant,
    ) -> Result<ActionId, CallRefusal> {
        let calls = self
            .settings
            .calls
            .as_ref()
            .filter(|_| domain == self.settings.domain)
            .ok_or(CallRefusal::Disabled)?;
        let dialled = calls.dialled(kind, number)?;
        let is_ready = |connection: &&Connection| {
            connection.lists > 0 && connection.open.len() < MAX_OPEN + MAX_OPEN_CALLS
        };
        let connection = self.connection.as_ref().filter(is_ready).ok_or(CallRefusal::NotConnected)?;
        let extension =
            names.iter().find(|name| connection.extensions.has(name)).ok_or(CallRefusal::NoExtension)?;
        self.rates.admit(extension, domain, now)?;
        Ok(self.send(Purpose::Call, originate(calls, extension, &dialled), now))
    }

    fn poll_output(&mut self) -> Option<SessionOutput> {
        self.outputs.pop_front()
    }
}

impl AmiSession {
    pub fn new(settings: Arc<AmiSessionSettings>) -> AmiSession {
        AmiSession {
            connection: None,
            wishes: Wishes::default(),
            lamps: Lamps::default(),
            do_not_disturb: DoNotDisturb::default(),
            rates: CallRates::new(settings.calls.as_ref()),
            last_action: 0,
            outputs: VecDeque::new(),
            settings,
        }
    }

    /// Returns the actions that make the PBX follow the status of a user.
    fn actions_for(&mut self, name: &String) -> Vec<Action> {
        let mut actions = Vec::new();
        let (Some(connection), Some(wanted)) = (&mut self.connection, self.wishes.get_mut(name)) else {
            return actions;
        };
        // The report of that change makes the name due again. Until then the known states of its devices are outdated.
        if self.do_not_disturb.is_writing(name) {
            return actions;
        }
        let extensions = &mut connection.extensions;
        if let Some(lamps) = &self.settings.lamps {
            actions.extend(self.lamps.actions(name, wanted, extensions, lamps));
        }
        // Without the right to the database the lamps would go dark, and the PBX would still refuse the calls.
        if self.settings.shares_dnd && connection.may_write_dnd {
            actions.extend(self.do_not_disturb.actions(name, wanted, extensions, &self.settings.dnd));
        }
        if self.settings.pauses_agents() {
            let is_on =
                wanted.status == Status::DoNotDisturb || extensions.has_do_not_disturb(name, &self.settings);
            actions.extend(extensions.queues.pause_actions(name, is_on));
        }
        actions
    }

    fn handle_message(&mut self, message: &AmiMessage, now: Instant) -> Result<(), Loss> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        let (is_event, list) = (!message.get("Event").is_empty(), message.get("EventList"));
        if is_event && let Some(warning) = connection.inspect_event(message, now) {
            self.outputs.extend(connection.warn(warning));
        }
        // A PBX that starts reports states without their hints, which only a list has.
        if message.get("Event") == "ExtensionStatus"
            && message.get("Hint").is_empty()
            && connection.lists < BOOT_LISTS
        {
            connection.list_at = connection.list_at.map(|at| at.min(now + LIST_AT_BOOT));
        }
        if is_event && connection.extensions.handle_event(message, &self.settings).is_err() {
            connection.is_full = true;
            self.outputs.push_back(SessionOutput::TooManyNames);
        }
        if connection.waiting.len() < self.settings.max_names {
            let caller = connection.extensions.parking.check_caller(message, &self.settings.domain);
            connection.waiting.extend(caller.map(|(call, action)| (Purpose::Presentation(call), action)));
            let forward = connection.extensions.ask_forward(message);
            connection.waiting.extend(forward.map(|action| (Purpose::Forward, action)));
        }
        let is_complete = if is_event {
            list.eq_ignore_ascii_case("complete")
        } else {
            !list.eq_ignore_ascii_case("start")
        };
        let id = message.get("ActionID").parse().ok().filter(|_| is_complete).map(ActionId);
        let Some((id, purpose)) = id.and_then(|id| connection.open.remove_entry(&id)) else { return Ok(()) };
        (connection.answer_by, connection.ping_at) = (now + ANSWER_TIME, now + PING_EVERY);

        let is_refused = message.get("Response").eq_ignore_ascii_case("error") && !message.reports_no_hints();
        let refusal = is_refused.then(|| shortened(message.get("Message"), MAX_REASON));
        match (purpose, refusal) {
            (Purpose::Challenge | Purpose::Login, Some(reason)) => return Err(Loss::WrongAccount(reason)),
            (Purpose::Challenge, None) => {
                let events = if self.settings.queues.is_some() { "call,agent" } else { "call" };
                let login = login(&self.settings.account, message).with("Events", events);
                connection.waiting.push_back((Purpose::Login, login));
            }
            (Purpose::Login, None) if self.settings.follows_statuses() || self.settings.calls.is_some() => {
                connection.waiting.push_back((Purpose::Rights, Action::new("ListCommands")));
            }
            (Purpose::Login, None) => connection.begin_list(&self.settings),
            (Purpose::Rights, _) => {
                connection.missing_rights = missing_rights(&self.settings, message);
                connection.may_write_dnd = is_allowed("Setvar", message) && is_allowed("DBPut", message);
                connection.begin_list(&self.settings);
            }
            (Purpose::Hints, Some(reason)) => return Err(Loss::NoList(reason)),
            (Purpose::Hints, None) => connection.extensions.remove_unlisted(&self.settings),
            (Purpose::Mailboxes, None) => connection.mailbox_lists += 1,
            (Purpose::Queues, None) => connection.extensions.remove_unlisted_members(),
            (Purpose::Queues, Some(reason)) => {
                connection.warning = Some(format!(
                    "the PBX refuses QueueStatus ({reason}); unless it is still starting, load app_queue"
                ));
            }
            // The end of the first list ends the states that it lacks, so it waits for the targets. Asterisk answers in order.
            (Purpose::Devices, None) if connection.lists == 0 && connection.awaits_forward() => {
                connection.waiting.push_back((Purpose::Devices, Action::new("Ping")));
            }
            (Purpose::Devices, refusal) => {
                let remedy = "unless it is still starting, load res_manager_devicestate, or do not disturb looks like a call";
                let refusal =
                    refusal.map(|reason| format!("the PBX refuses DeviceStateList ({reason}); {remedy}"));
                connection.lists += 1;
                connection.complete_lists += 1;
                if connection.lists < BOOT_LISTS && (refusal.is_some() || connection.extensions.count() == 0)
                {
                    (connection.complete_lists, connection.mailbox_lists) = (0, 0);
                }
                connection.list_at =
                    Some(now + if connection.complete_lists < EARLY_LISTS { LIST_SOON } else { LIST_EVERY });
                let warning = connection
                    .warning
                    .take()
                    .or(refusal)
                    .or_else(|| connection.diagnose(&self.settings))
                    .or_else(|| connection.leftovers(&self.settings));
                let extensions = connection.extensions.count();
                let is_first_list = connection.lists == 1;
                if connection.complete_lists >= EARLY_LISTS && extensions > 0 && !connection.is_full {
                    let domain = self.settings.domain.clone();
                    let users =
                        connection.extensions.names().filter_map(|name| address_of(name, &domain)).collect();
                    self.outputs.push_back(SessionOutput::Users { domain, users });
                }
                self.show_changes();
                self.outputs.push_back(SessionOutput::Listed { extensions, warning });
                self.lamps.forget();
                self.do_not_disturb.forget(is_first_list);
                self.wishes.check_all();
            }
            (Purpose::Presentation(call), _) => {
                connection.extensions.set_presentation(call, message.get("Value"), &self.settings.domain);
            }
            (Purpose::Lamp, Some(reason)) => {
                let remedy = "add `call` to `write` of the user in manager.conf";
                self.outputs.extend(connection.warn(format!("the PBX refuses Setvar ({reason}); {remedy}")));
            }
            (Purpose::Write, Some(reason)) => {
                let warning =
                    format!("the PBX refuses to change a do not disturb or a pause ({reason}); see its log");
                self.outputs.extend(connection.warn(warning));
            }
            (Purpose::Call, refusal) => {
                connection.last_call = Some((id, now));
                self.outputs.push_back(SessionOutput::Called(
                    id,
                    refusal.map(CallRefusal::Refused).map_or(Ok(()), Err),
                ));
            }
            // A PBX need not have voicemail or CustomPresence.
            (
                Purpose::Ask
                | Purpose::Forward
                | Purpose::Lamp
                | Purpose::Write
                | Purpose::Mailboxes
                | Purpose::Providers,
                _,
            ) => {}
        }
        Ok(())
    }

    fn handle_oversize(&mut self) {
        self.outputs.push_back(SessionOutput::Oversize);
        // The answer to `ListCommands` is long for a user with many rights. That action is the only open action.
        if let Some(connection) = &mut self.connection
            && connection.open.values().eq([&Purpose::Rights])
        {
            connection.open.clear();
            connection.begin_list(&self.settings);
        }
    }

    /// Before the first list is complete, do not disturb would look like a call.
    fn show_changes(&mut self) {
        let Some(connection) = self.connection.as_mut().filter(|connection| connection.lists > 0) else {
            return;
        };
        for name in connection.extensions.take_changed() {
            self.do_not_disturb.follow(&name, &connection.extensions, &self.settings.dnd);
            // A PBX that starts lists the hints before it knows their devices, which ends no do not disturb.
            let is_known = !connection.extensions.state_of(&self.settings.dnd.of(&name)).is_empty();
            let may_end_choice =
                self.settings.shares_dnd && is_known && !self.do_not_disturb.is_off_by_link(&name);
            if let Some(address) = address_of(&name, &self.settings.domain) {
                let documents = connection.extensions.show(&name, &address, &self.settings);
                let state = |(package, document)| SessionOutput::State {
                    address: address.clone(),
                    package,
                    document,
                    may_end_choice,
                };
                self.outputs.extend(documents.into_iter().map(state));
            }
            self.wishes.check(name);
        }
    }

    fn send_waiting(&mut self, now: Instant) {
        while let Some(connection) =
            self.connection.as_mut().filter(|connection| connection.open.len() < MAX_OPEN)
            && let Some((purpose, action)) = connection.waiting.pop_front()
        {
            self.send(purpose, action, now);
        }
    }

    fn send(&mut self, purpose: Purpose, action: Action, now: Instant) -> ActionId {
        self.last_action += 1;
        if let Some(connection) = &mut self.connection {
            if connection.open.is_empty() {
                connection.answer_by = now + ANSWER_TIME;
            }
            connection.open.insert(ActionId(self.last_action), purpose);
            self.outputs.push_back(SessionOutput::Send(action.finish(self.last_action)));
        }
        ActionId(self.last_action)
    }
}

impl Connection {
    fn is_waiting(&self) -> bool {
        !self.open.is_empty() || self.greeted < GREETING.len()
    }

    fn awaits_forward(&self) -> bool {
        let waiting = self.waiting.iter().map(|(purpose, _)| purpose);
        self.open.values().chain(waiting).any(|purpose| *purpose == Purpose::Forward)
    }

    /// Keeps a warning for the next list, and returns the first one for immediate display.
    fn warn(&mut self, warning: String) -> Option<SessionOutput> {
        let is_first = self.warning.replace(warning.clone()).is_none();
        is_first
            .then(|| SessionOutput::Listed { extensions: self.extensions.count(), warning: Some(warning) })
    }

    /// Records whether events arrive. Returns a warning if the event reports a call that could not ring.
    fn inspect_event(&mut self, event: &AmiMessage, now: Instant) -> Option<String> {
        self.has_events |= event.get("ActionID").is_empty();
        match event.get("Event") {
            "DeviceStateChange" => {
                let known =
                    self.extensions.device(event.get("Device")).filter(|device| !device.state.is_empty());
                self.has_missed_change |=
                    known.is_some_and(|device| !device.state.eq_ignore_ascii_case(event.get("State")));
                None
            }
            "OriginateResponse" if event.get("Response") == "Failure" && event.get("Reason") != BUSY => {
                let id = ActionId(event.get("ActionID").parse().ok()?);
                self.last_call.filter(|(call, at)| *call == id && now < *at + DECLINED_AFTER)?;
                let channel = shortened(event.get("Channel"), MAX_REASON);
                Some(format!(
                    "the PBX cannot ring {channel}; check that the phone is registered, and `ami.calls.channel`"
                ))
            }
            _ => None,
        }
    }

    /// Returns why the connection has no effect, if the lists show a cause.
    fn diagnose(&self, settings: &AmiSessionSettings) -> Option<String> {
        if self.is_full {
            return Some(too_many_names(settings.max_names));
        }
        if self.missing_rights.is_some() {
            return self.missing_rights.clone();
        }
        let lamp = settings.lamps.as_ref().and_then(|lamps| lamps.device.as_ref());
        let warning = if self.has_missed_change && !self.has_events {
            "the PBX sends no events, so changes take up to a minute; add `call` to `read` of the user in manager.conf"
        } else if self.lists < EARLY_LISTS {
            return None;
        } else if self.extensions.count() == 0 {
            "the PBX has no hints; check `ami.contexts` against `core show hints`"
        } else if lamp.is_some_and(|device| !self.extensions.is_in_a_hint(device)) {
            "no hint has the device of `ami.lamps.device`, so it lights no lamp; check it against `core show hints`"
        } else {
            return None;
        };
        Some(warning.to_owned())
    }

    /// Names the extensions that get no calls because of what Vedette has set, and cannot end since a setting was turned off.
    fn leftovers(&self, settings: &AmiSessionSettings) -> Option<String> {
        let extensions = &self.extensions;
        let mut found = Vec::new();
        for name in extensions.names() {
            if !settings.shares_dnd && is_set_by_vedette(name, extensions, &settings.dnd) {
                found.push(format!("do not disturb of {name}"));
            }
            if !settings.pauses_agents() && extensions.queues.has_own_pause(name) {
                found.push(format!("the pause of {name}"));
            }
        }
        if found.is_empty() {
            return None;
        }
        if found.len() > MAX_LEFTOVERS {
            found.truncate(MAX_LEFTOVERS);
            found.push("...".to_owned());
        }
        let found = found.join(", ");
        Some(format!(
            "Vedette cannot end what it has set ({found}); end that at the PBX, or turn `shares_dnd` or `dnd_pauses` on again"
        ))
    }

    /// A hint with a pattern exists for a number only after `ExtensionState` has asked for that number. Asterisk performs actions in
    /// their order, so the list has these hints, and the devices follow the hints that they concern.
    fn begin_list(&mut self, settings: &AmiSessionSettings) {
        self.list_at = None;
        let contexts = match settings.contexts.is_empty() {
            true => self.extensions.contexts().into_iter().take(MAX_ASKED_CONTEXTS).collect::<Vec<_>>(),
            false => settings.contexts.iter().map(String::as_str).take(MAX_ASKED_CONTEXTS).collect(),
        };
        for name in settings.asked.iter().filter(|name| !self.extensions.has(name)) {
            let ask = |context: &&str| {
                (Purpose::Ask, Action::new("ExtensionState").with("Exten", name).with("Context", context))
            };
            self.waiting.extend(contexts.iter().map(ask));
        }
        self.waiting.push_back((Purpose::Hints, Action::new("ExtensionStateList")));
        if self.mailbox_lists < EARLY_MAILBOX_LISTS || self.complete_lists.is_multiple_of(MAILBOXES_EVERY) {
            self.is_full = false;
            self.waiting.push_back((Purpose::Mailboxes, Action::new("VoicemailUsersList")));
        }
        if settings.queues.is_some() {
            self.waiting.push_back((Purpose::Queues, Action::new("QueueStatus")));
        }
        self.waiting.push_back((Purpose::Providers, Action::new("PresenceStateList")));
        self.waiting.push_back((Purpose::Devices, Action::new("DeviceStateList")));
    }
}

/// Returns the answer to a challenge.
pub(crate) fn login(account: &ClientAccount, challenge: &AmiMessage) -> Action {
    let key = sip::hex(&Md5::digest(format!("{}{}", challenge.get("Challenge"), account.password)));
    Action::new("Login").with("AuthType", "MD5").with("Username", &account.username).with("Key", &key)
}

/// Returns a warning if the answer to `ListCommands` lacks an action that the settings need.
fn missing_rights(settings: &AmiSessionSettings, commands: &AmiMessage) -> Option<String> {
    let needs = [
        (settings.lamps.is_some() || settings.shares_dnd, "Setvar", "`call` (for lamps and keys)"),
        (settings.calls.is_some(), "Originate", "`originate` (for calls)"),
        (settings.shares_dnd, "DBPut", "`system` (for do not disturb)"),
        (settings.pauses_agents(), "QueuePause", "`agent` (for pauses)"),
    ];
    let missing =
        needs.into_iter().filter(|(is_needed, action, _)| *is_needed && !is_allowed(action, commands));
    let rights: Vec<_> = missing.map(|(.., right)| right).collect();
    if rights.is_empty() {
        return None;
    }
    let rights = rights.join(" and ");
    Some(format!("the user lacks rights; add {rights} to `write` in manager.conf, and run `manager reload`"))
}

/// `ListCommands` also lacks the actions of a module that is not loaded yet. So its answer counts only if it has an action of the same
/// module that every user may send.
fn is_allowed(action: &str, commands: &AmiMessage) -> bool {
    let of_every_user = if action == "QueuePause" { "QueueStatus" } else { "Ping" };
    commands.get(of_every_user).is_empty() || !commands.get(action).is_empty()
}

fn originate(calls: &CallSettings, extension: &str, dialled: &str) -> Action {
    Action::new("Originate")
        .with("Channel", &calls.channel.of(extension))
        .with("Context", &calls.context)
        .with("Exten", dialled)
        .with("Priority", "1")
        // The called party sees it too, and dialplans derive the rights of a caller from it.
        .with("CallerID", &format!("<{extension}>"))
        // A dispatcher in front of the PBX would apply the user's forwards to this call.
        .with("Variable", &format!("PJSIP_HEADER(add,{OWN_CALL})=yes"))
        .with("Timeout", &(RING_SECONDS * 1_000).to_string())
        .with("Async", "true")
}
