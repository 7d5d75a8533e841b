//! The exchange with one switch: the log-in, the lists of all states, the events that change them, and the commands that write.
//!
//! The switch answers commands in their order, and sends no event while a command waits. So only one question is open at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use presence::format::dialog_info::Direction;
use presence::format::message_summary::MessageSummary;
use sip::Instant;

use super::SwitchSettings;
use super::commands::{self, Account};
use super::frames::{Frame, FrameKind, Framer, MAX_LIST};
use super::lamps::SwitchLamps;
use super::reports::{self, Leg, LegState, Report};
use super::switch::{MAX_FULL_DOMAINS, Switch};
use crate::calls::{CallKind, CallRates, CallRefusal};
use crate::hosts::{KnownHosts, PbxHosts};
use crate::names::{MAX_NAME, address_of, shortened};
use crate::session::{
    ANSWER_TIME, ActionId, ControlSession, Loss, MAX_REASON, PING_EVERY, SessionOutput, too_many_names,
};
use crate::wishes::Wish;

pub struct SwitchSession {
    settings: Arc<SwitchSettings>,
    hosts: KnownHosts,
    connection: Connection,
    lamps: SwitchLamps,
    rates: CallRates,
    last_call: u64,
    /// The names in the last complete directory, by user; `None` unless [`Self::with_names`].
    names: Option<BTreeMap<String, String>>,
    outputs: VecDeque<SessionOutput>,
}

#[derive(Default)]
struct Connection {
    phase: Phase,
    framer: Framer,
    switch: Switch,
    /// The commands without an answer, the oldest first.
    open: VecDeque<Purpose>,
    /// The time of the last answer, or of the command that followed it.
    active_at: Instant,
    /// When the next list begins; `None` before the log-in and during a list.
    list_at: Option<Instant>,
    /// The lists since the log-in, or since the domains have changed.
    lists: u32,
    /// A host whose states were output, and which is not read any more. Only the end of the connection removes these states.
    foreign_host: Option<String>,
    /// The users whose registration is in doubt, and those whose mailbox is unknown.
    doubted: BTreeSet<Account>,
    uncounted: BTreeSet<Account>,
    /// The hosts whose directories are read next.
    unread: Vec<String>,
    /// In the order of their times.
    delayed: VecDeque<(Instant, Delayed)>,
    /// [`SessionOutput::Listed`] follows when all mailboxes are counted.
    is_summary_due: bool,
    /// What has failed since the last summary.
    warning: Option<String>,
    /// What is missing since the last list of registrations.
    omission: Option<String>,
    /// The hosts under which phones have registered, in lower case.
    hosts_with_phones: BTreeSet<String>,
    /// A host without phones, from which a registered user has called.
    stray_host: Option<String>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Phase {
    #[default]
    Closed,
    Greeting,
    /// Up to the end of the first list. No state is output, because a talking user might appear idle.
    Starting,
    Ready,
}

enum Purpose {
    Login,
    Events,
    DefaultDomain,
    Ping,
    /// The first step of a list. With the domains that are not answered yet; the question is about the last one.
    Domains(Vec<String>),
    /// The next steps, with the time at which the channels were asked for.
    Channels(Instant),
    /// With the rows that are not confirmed yet; the question is about the last one.
    Exists(Instant, Vec<Leg>),
    Parked(Instant),
    Profiles,
    /// With the commands for the other profiles, and the users of the earlier profiles.
    Registrations(Vec<String>, BTreeSet<Account>),
    Users(String),
    Contacts(Account),
    Mailbox(Account),
    Lamp,
    Call(ActionId),
}

/// What waits until the switch has finished the work that an event announces.
enum Delayed {
    Contacts(Account),
    Lamp(Account),
}

const DELAY: Duration = Duration::from_millis(500);
/// The first list may lack the last changes before the log-in, and the switch accepts log-ins before it has loaded all modules.
const EARLY_LISTS: u32 = 3;
const LIST_SOON: Duration = Duration::from_secs(6);
/// A switch drops events without notice when its queue is full.
const LIST_EVERY: Duration = Duration::from_secs(60);
/// One of so many later lists has the registrations, which are many.
const REGISTRATIONS_EVERY: u32 = 5;
/// One of so many lists has the directories, for which the switch makes a query for each user.
const USERS_EVERY: u32 = 3 * REGISTRATIONS_EVERY;
/// The open commands up to which lamps are written, and up to which calls are started.
const MAX_OPEN_LAMPS: usize = 4;
const MAX_OPEN_CALLS: usize = 32;

impl ControlSession for SwitchSession {
    fn set_hosts(&mut self, hosts: PbxHosts, now: Instant) {
        self.hosts.entry = hosts;
        self.follow_hosts();
        self.connection.list_at = self.connection.list_at.and(Some(now));
    }

    fn connect(&mut self, now: Instant) {
        let switch = Switch::new(self.hosts.read(), self.settings.max_names);
        self.connection =
            Connection { phase: Phase::Greeting, switch, active_at: now, ..Connection::default() };
        self.lamps.begin_again();
    }

    fn disconnect(&mut self) {
        self.connection = Connection::default();
        self.outputs.retain(|output| matches!(output, SessionOutput::Called(..)));
    }

    fn handle_bytes(&mut self, mut bytes: &[u8], now: Instant) -> Result<usize, Loss> {
        let mut count = 0;
        while self.connection.phase != Phase::Closed
            && let Some(frame) = self.connection.framer.read(&mut bytes)?
        {
            count += 1;
            self.handle_frame(frame, now)?;
            self.connection.check_hosts()?;
            self.advance(now);
        }
        Ok(count)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let connection = &self.connection;
        if connection.phase == Phase::Closed {
            return None;
        }
        let pause = if connection.is_waiting() { ANSWER_TIME } else { PING_EVERY };
        let delayed = connection.delayed.front().map(|(at, _)| *at);
        [Some(connection.active_at + pause), connection.list_at, delayed, self.lamps.poll_timeout()]
            .into_iter()
            .flatten()
            .min()
    }

    fn handle_timeout(&mut self, now: Instant) -> Result<(), Loss> {
        if self.connection.phase == Phase::Closed {
            return Ok(());
        }
        self.connection.check_hosts()?;
        if self.connection.is_waiting() && self.connection.active_at + ANSWER_TIME <= now {
            return Err(Loss::Silent);
        }
        while self.connection.delayed.front().is_some_and(|(at, _)| *at <= now)
            && let Some((_, delayed)) = self.connection.delayed.pop_front()
        {
            match delayed {
                Delayed::Contacts(account) => self.connection.doubt_registered(account),
                Delayed::Lamp(account) => {
                    if let Some(address) = self.connection.switch.address(&account) {
                        self.lamps.repeat(address);
                    }
                }
            }
        }
        self.lamps.handle_timeout(now);
        if self.connection.list_at.take_if(|at| *at <= now).is_some() {
            self.ask_domains(self.hosts.doubted(), now);
        }
        self.advance(now);
        if !self.connection.is_waiting() && self.connection.active_at + PING_EVERY <= now {
            self.send(Purpose::Ping, commands::PING, now);
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        self.connection.phase == Phase::Ready
    }

    fn set_wish(&mut self, wish: Wish) {
        if self.settings.lamps.is_empty() {
            return;
        }
        // The switch reads `a+101` as 101, which is the lamp of another user.
        let names = wish.names.iter().filter(|name| name.rfind('+').is_none_or(|place| place == 0));
        let addresses = names.filter_map(|name| address_of(name, &wish.domain)).collect();
        if self
            .lamps
            .wishes
            .set(wish, addresses, self.settings.max_names.saturating_mul(MAX_FULL_DOMAINS))
            .is_err()
        {
            self.outputs.push_back(SessionOutput::TooManyNames);
        }
    }

    fn has_lamps_due(&self) -> bool {
        self.is_ready() && self.lamps.wishes.is_due() && self.connection.open.len() < MAX_OPEN_LAMPS
    }

    fn write_lamps(&mut self, now: Instant) {
        while self.has_lamps_due() {
            if let Some(command) = self.lamps.take_command(&mut self.connection.switch, &self.settings.lamps)
            {
                self.connection.switch.show(&mut self.outputs);
                self.send(Purpose::Lamp, &command, now);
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
        let calls = self.settings.calls.as_ref().ok_or(CallRefusal::Disabled)?;
        let dialled = calls.dialled(kind, number)?;
        if !self.is_ready() || self.connection.open.len() >= MAX_OPEN_CALLS {
            return Err(CallRefusal::NotConnected);
        }
        let mut known =
            names.iter().filter_map(|name| self.connection.switch.get(&address_of(name, domain)?));
        let account = &known.find(|name| name.is_registered).ok_or(CallRefusal::NoExtension)?.account;
        let command = commands::originate(calls, account, &dialled)?;
        self.rates.admit(account.user(), domain, now)?;
        self.last_call += 1;
        let id = ActionId(self.last_call);
        self.send(Purpose::Call(id), &command, now);
        Ok(id)
    }

    fn poll_output(&mut self) -> Option<SessionOutput> {
        self.outputs.pop_front()
    }
}

impl SwitchSession {
    pub fn new(settings: Arc<SwitchSettings>) -> SwitchSession {
        SwitchSession {
            hosts: KnownHosts::default(),
            connection: Connection::default(),
            lamps: SwitchLamps::default(),
            rates: CallRates::new(settings.calls.as_ref()),
            last_call: 0,
            names: None,
            outputs: VecDeque::new(),
            settings,
        }
    }

    /// Keeps the names of the users, for an import of one domain.
    pub fn with_names(mut self) -> SwitchSession {
        self.names = Some(BTreeMap::new());
        self
    }

    /// Returns the name that the directory has for a user; empty if it has none.
    pub fn name_of(&self, user: &str) -> String {
        self.names.as_ref().and_then(|names| names.get(user)).cloned().unwrap_or_default()
    }

    fn handle_frame(&mut self, Frame { kind, text }: Frame, now: Instant) -> Result<(), Loss> {
        if text.is_none() {
            self.outputs.push_back(SessionOutput::Oversize);
        }
        match (kind, self.connection.phase) {
            (FrameKind::Rejection, _) => return Err(Loss::AddressRefused),
            (FrameKind::Disconnection, _) => return Err(Loss::Closed),
            (FrameKind::Greeting, Phase::Greeting) => {
                self.connection.phase = Phase::Starting;
                self.send(Purpose::Login, &commands::login(&self.settings), now);
            }
            (FrameKind::Greeting, _) | (_, Phase::Greeting) => return Err(Loss::NotEventSocket),
            (FrameKind::Reply, _) => {
                let purpose = self.connection.open.pop_front().ok_or(Loss::NotEventSocket)?;
                self.connection.active_at = now;
                let text = text.unwrap_or_else(|| format!("-ERR more than {MAX_LIST} bytes"));
                self.handle_reply(purpose, &text, now)?;
            }
            (FrameKind::Event, _) => {
                if let Some(report) = text.as_deref().and_then(reports::event) {
                    self.handle_report(report, now);
                }
            }
            (FrameKind::Other, _) => {}
        }
        Ok(())
    }

    fn handle_reply(&mut self, purpose: Purpose, text: &str, now: Instant) -> Result<(), Loss> {
        let is_ok = text.starts_with("+OK");
        let reason = || shortened(text, MAX_REASON);
        let connection = &mut self.connection;
        match purpose {
            Purpose::Login if is_ok => self.send(Purpose::Events, &commands::events(&self.settings), now),
            Purpose::Login => return Err(Loss::WrongPassword),
            Purpose::Events if is_ok => self.send(Purpose::DefaultDomain, commands::DEFAULT_DOMAIN, now),
            Purpose::Events => return Err(Loss::NoEvents(reason())),
            Purpose::DefaultDomain => {
                connection.switch.default_host = Some(shortened(text, MAX_NAME));
                self.ask_domains(self.hosts.doubted(), now);
            }
            Purpose::Domains(mut doubted) => {
                if let Some((domain, exists)) = doubted.pop().zip(text.trim().parse().ok()) {
                    self.hosts.set_exists(domain, exists);
                }
                self.ask_domains(doubted, now);
            }
            Purpose::Channels(asked_at) => {
                let unknown = if let Some(channels) = reports::channels(text) {
                    connection.switch.set_channels(channels, asked_at)
                } else {
                    connection.switch.forget_ended(now);
                    connection.warning = Some(calls_not_listed(text));
                    Vec::new()
                };
                self.confirm_channels(unknown, asked_at, now);
            }
            Purpose::Exists(asked_at, mut unknown) => {
                if let Some(leg) = unknown.pop().filter(|_| text.trim() != "false") {
                    connection.switch.add_listed(leg, asked_at);
                }
                self.confirm_channels(unknown, asked_at, now);
            }
            // A switch need not have mod_valet_parking.
            Purpose::Parked(asked_at) => {
                connection.switch.set_parked(&reports::parked(text).into_iter().collect(), asked_at);
                if connection.lists < EARLY_LISTS || connection.lists.is_multiple_of(REGISTRATIONS_EVERY) {
                    self.send(Purpose::Profiles, commands::PROFILES, now);
                } else {
                    connection.end_list(now);
                }
            }
            Purpose::Profiles | Purpose::Registrations(..) if text.starts_with("-ERR") => {
                connection.omission = Some(format!(
                    "the PBX does not list its registrations ({}), so only changes are known",
                    reason()
                ));
                connection.end_list(now);
            }
            Purpose::Profiles => {
                let questions =
                    reports::profiles(text).into_iter().filter_map(commands::registrations).collect();
                self.ask_registrations(questions, BTreeSet::new(), now);
            }
            Purpose::Registrations(questions, mut listed) => {
                let mut accounts = reports::registrations(text);
                let room = connection.switch.max_entries().saturating_sub(listed.len());
                listed.extend(accounts.by_ref().take(room));
                connection.switch.has_dropped |= accounts.next().is_some();
                self.ask_registrations(questions, listed, now);
            }
            Purpose::Users(host) => self.handle_users(&host, text),
            Purpose::Contacts(account) => connection.switch.set_registered(&account, text.contains("sofia/")),
            Purpose::Mailbox(account) => match reports::counts(text) {
                Some((new, old)) if connection.lacks_mailbox(&account) => {
                    connection.switch.set_mailbox(
                        &account,
                        &MessageSummary { is_waiting: new > 0, voice: Some((new, old)) },
                    );
                }
                // An event has overtaken the answer.
                Some(_) => {}
                // Without mod_voicemail, as in FusionPBX, only events report mailboxes.
                None => connection.uncounted.clear(),
            },
            Purpose::Lamp if !is_ok => connection.warn(format!("the PBX refuses a lamp ({})", reason())),
            Purpose::Call(id) => {
                let result = if is_ok { Ok(()) } else { Err(CallRefusal::Refused(reason())) };
                self.outputs.push_back(SessionOutput::Called(id, result));
            }
            Purpose::Lamp | Purpose::Ping => {}
        }
        Ok(())
    }

    /// Asks whether the switch has the next domain, or goes on with the list.
    fn ask_domains(&mut self, doubted: Vec<String>, now: Instant) {
        if let Some(domain) = doubted.last() {
            let command = commands::domain_exists(domain).unwrap_or_else(|| commands::PING.to_owned());
            return self.send(Purpose::Domains(doubted), &command, now);
        }
        self.follow_hosts();
        self.send(Purpose::Channels(now), commands::CHANNELS, now);
    }

    /// Applies a change of the hosts that are read. The next list then has all registrations and directories.
    fn follow_hosts(&mut self) {
        let hosts = self.hosts.read();
        let connection = &mut self.connection;
        let before = connection.switch.hosts();
        if hosts == *before {
            return;
        }
        // Each served domain is a host too. The states of a domain that is not served any more are removed by the caller.
        let lost = before
            .iter()
            .find(|(host, domain)| hosts.get(*host) != Some(*domain) && hosts.contains_key(*domain));
        if let Some((host, _)) = lost {
            connection.foreign_host = Some(host.clone());
        }
        connection.switch.set_hosts(hosts);
        connection.lists = 0;
        connection.stray_host = None;
        self.lamps.wishes.check_all();
    }

    /// Asks for one row at a time, and then goes on with the list.
    fn confirm_channels(&mut self, unknown: Vec<Leg>, asked_at: Instant, now: Instant) {
        match unknown.last().map(|leg| commands::exists(&leg.id)) {
            Some(question) => self.send(Purpose::Exists(asked_at, unknown), &question, now),
            None => self.send(Purpose::Parked(asked_at), commands::PARKED, now),
        }
    }

    /// Asks the next profile, or ends the list.
    fn ask_registrations(&mut self, mut questions: Vec<String>, listed: BTreeSet<Account>, now: Instant) {
        if let Some(command) = questions.pop() {
            return self.send(Purpose::Registrations(questions, listed), &command, now);
        }
        if self.connection.lists.is_multiple_of(USERS_EVERY) {
            self.connection.unread = self.connection.switch.hosts().keys().cloned().collect();
        }
        self.handle_registrations(listed);
        self.connection.end_list(now);
    }

    /// An event may be newer than the list. So after the first list a difference only causes a question about that user.
    fn handle_registrations(&mut self, mut listed: BTreeSet<Account>) {
        let connection = &mut self.connection;
        listed.iter().for_each(|account| connection.note_phone(account));
        let example = listed.first().cloned();
        listed.retain(|account| connection.switch.address(account).is_some());
        connection.omission = example.filter(|_| listed.is_empty()).map(|example| {
            format!(
                "all phones at the PBX are in other domains, such as {}; check `domains` and `host`",
                example.host()
            )
        });
        let known: BTreeSet<_> = connection.switch.registered().cloned().collect();
        for account in listed.symmetric_difference(&known) {
            if connection.phase == Phase::Starting && listed.contains(account) {
                connection.switch.set_registered(account, true);
            } else if connection.doubted.len() < connection.switch.max_entries() {
                connection.doubted.insert(account.clone());
            }
        }
        connection.count_mailboxes(listed);
    }

    /// The list lacks the users that a script or a web server supplies, as in FusionPBX. A registered user who is missing shows that.
    fn handle_users(&mut self, host: &str, text: &str) {
        let listed = reports::users(text, host);
        let is_complete = self
            .connection
            .switch
            .registered()
            .all(|account| !account.host().eq_ignore_ascii_case(host) || listed.contains_key(account));
        if let Some(domain) = self
            .connection
            .switch
            .hosts()
            .get(host)
            .filter(|_| is_complete && (1..=self.settings.max_names).contains(&listed.len()))
        {
            let users = listed.keys().filter_map(|account| self.connection.switch.address(account)).collect();
            self.outputs.push_back(SessionOutput::Users { domain: domain.clone(), users });
            if let Some(names) = &mut self.names {
                *names =
                    listed.iter().map(|(account, name)| (account.user().to_owned(), name.clone())).collect();
            }
        }
        let asked = self.settings.asked.iter().filter_map(|user| Account::new(user, host));
        self.connection.count_mailboxes(asked.chain(listed.into_keys()));
    }

    fn handle_report(&mut self, report: Report, now: Instant) {
        match report {
            Report::Channel(leg) => {
                self.check_caller(&leg);
                if let Some(account) = leg.account.clone().filter(|_| leg.state == LegState::Ended) {
                    self.repeat_lamp(account, now);
                }
                self.connection.switch.handle_leg(leg, now);
            }
            Report::Parking(leg, slot) => {
                let id = leg.id.clone();
                self.connection.switch.handle_leg(leg, now);
                self.connection.switch.set_slot(&id, slot.as_ref());
            }
            Report::Registered(account) => {
                self.connection.note_phone(&account);
                self.connection.switch.set_registered(&account, true);
                self.repeat_lamp(account, now);
            }
            // The user may have another phone. The switch may delete this phone only after the event, so it is asked twice.
            Report::Unregistered(account) => {
                self.connection.doubt_registered(account.clone());
                self.connection.delay(Delayed::Contacts(account.clone()), now);
                self.repeat_lamp(account, now);
            }
            Report::Mailbox(account, summary) => self.connection.switch.set_mailbox(&account, &summary),
            Report::Key(account, is_on) => {
                self.connection.switch.set_key(&account, is_on);
                self.repeat_lamp(account, now);
            }
            Report::Probed(account) => self.repeat_lamp(account, now),
            Report::CallFailed(cause) => self.connection.warn(format!(
                "the PBX cannot ring a user's own phone ({cause}); check `dial-string` in its directory"
            )),
        }
    }

    /// Records a host whose calls match no user. With `force-register-domain` a phone is registered under the switch's own domain, and its
    /// calls have the host that the phone is set to.
    fn check_caller(&mut self, leg: &Leg) {
        // Only an entry with one domain has a fallback, and only such an entry can have `host`.
        let (Some(fallback), Some(account)) = (&self.hosts.entry.fallback, &leg.account) else { return };
        let connection = &mut self.connection;
        let host = account.host().to_ascii_lowercase();
        // A host with phones is the domain of another customer, who may have the same extensions.
        let is_known =
            connection.switch.hosts().contains_key(&host) || connection.hosts_with_phones.contains(&host);
        if is_known || leg.direction != Direction::Initiator || connection.stray_host.is_some() {
            return;
        }
        let user = address_of(account.user(), &fallback.domain);
        if user.and_then(|user| connection.switch.get(&user)).is_some_and(|name| name.is_registered) {
            connection.stray_host = Some(host);
            connection.is_summary_due = true;
        }
    }

    fn repeat_lamp(&mut self, account: Account, now: Instant) {
        if !self.settings.lamps.is_empty() {
            self.connection.delay(Delayed::Lamp(account), now);
        }
    }

    /// Outputs what has changed, and asks the next question.
    fn advance(&mut self, now: Instant) {
        let connection = &mut self.connection;
        if connection.phase != Phase::Ready {
            return;
        }
        connection.switch.show(&mut self.outputs);
        if std::mem::take(&mut connection.switch.has_dropped) {
            connection.is_summary_due |= connection.omission.is_none();
            connection.omission = Some(too_many_names(self.settings.max_names));
            self.outputs.push_back(SessionOutput::TooManyNames);
        }
        if connection.is_waiting() {
            return;
        }
        if let Some(account) = connection.doubted.pop_first() {
            let command = commands::contacts(&account);
            self.send(Purpose::Contacts(account), &command, now);
        } else if let Some(account) = connection.uncounted.pop_first() {
            let command = commands::mailbox(&account);
            self.send(Purpose::Mailbox(account), &command, now);
        } else if let Some(host) = connection.unread.pop() {
            let command = commands::users(&host).unwrap_or_else(|| commands::PING.to_owned());
            self.send(Purpose::Users(host), &command, now);
        } else if std::mem::take(&mut connection.is_summary_due) {
            let stray = connection.stray_host.as_deref().map(calls_of_stray_host);
            let warning = connection.warning.take().or_else(|| connection.omission.clone()).or(stray);
            self.outputs.push_back(SessionOutput::Listed {
                extensions: connection.switch.registered().count(),
                warning,
            });
        }
    }

    fn send(&mut self, purpose: Purpose, command: &str, now: Instant) {
        if self.connection.open.is_empty() {
            self.connection.active_at = now;
        }
        self.connection.open.push_back(purpose);
        self.outputs.push_back(SessionOutput::Send(format!("{command}\n\n")));
    }
}

impl Connection {
    fn is_waiting(&self) -> bool {
        self.phase == Phase::Greeting || !self.open.is_empty()
    }

    fn check_hosts(&self) -> Result<(), Loss> {
        self.foreign_host.clone().map_or(Ok(()), |host| Err(Loss::ForeignHost(host)))
    }

    fn end_list(&mut self, now: Instant) {
        self.phase = Phase::Ready;
        self.lists += 1;
        self.list_at = Some(now + if self.lists < EARLY_LISTS { LIST_SOON } else { LIST_EVERY });
        self.is_summary_due = true;
    }

    fn note_phone(&mut self, account: &Account) {
        let host = account.host().to_ascii_lowercase();
        self.stray_host.take_if(|stray| *stray == host);
        if self.hosts_with_phones.len() < self.switch.max_entries() {
            self.hosts_with_phones.insert(host);
        }
    }

    fn count_mailboxes(&mut self, accounts: impl IntoIterator<Item = Account>) {
        for account in accounts {
            if self.lacks_mailbox(&account) && self.uncounted.len() < self.switch.max_entries() {
                self.uncounted.insert(account);
            }
        }
    }

    fn lacks_mailbox(&self, account: &Account) -> bool {
        self.switch.find(account).is_none_or(|name| name.mailbox.is_none())
    }

    fn doubt_registered(&mut self, account: Account) {
        if let Some(name) = self.switch.find(&account).filter(|name| name.is_registered)
            && self.doubted.len() < self.switch.max_entries()
        {
            self.doubted.insert(name.account.clone());
        }
    }

    fn delay(&mut self, work: Delayed, now: Instant) {
        if self.delayed.len() < self.switch.max_entries() {
            self.delayed.push_back((now + DELAY, work));
        } else {
            self.switch.has_dropped = true;
        }
    }

    fn warn(&mut self, warning: String) {
        self.warning = Some(warning);
        self.is_summary_due = true;
    }
}

fn calls_of_stray_host(host: &str) -> String {
    format!(
        "the calls from {host} match no user, so they are not shown; if your phones use that name, set `host` to it"
    )
}

/// Quotes only an error, because a list that cannot be read names callers.
fn calls_not_listed(reply: &str) -> String {
    let reason =
        if reply.starts_with('-') { shortened(reply, MAX_REASON) } else { "unknown format".to_owned() };
    format!(
        "the PBX does not list its calls ({reason}), so only changes are known; it needs mod_commands, and a start without -nosql"
    )
}
