//! Every command that is sent to the event socket.
//!
//! The socket can run shell commands, and its arguments have no quoting. So a command is made only of fixed words, checked settings, an
//! [`Account`] and a checked number. Notes and display names are never sent.

use std::fmt;

use sip::control::OWN_CALL;

use super::SwitchSettings;
use crate::calls::{CallRefusal, CallSettings, RING_SECONDS};
use crate::names::is_name;

/// A user at the switch. Neither part has a character with a meaning in a command.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Account {
    user: String,
    /// In the spelling of the switch.
    host: String,
}

pub(super) const PING: &str = "api uptime";
pub(super) const CHANNELS: &str = "api show channels as json";
pub(super) const PARKED: &str = "api valet_info";
pub(super) const DEFAULT_DOMAIN: &str = "api global_getvar domain";
pub(super) const PROFILES: &str = "api sofia status";
/// Marks the events of our lamps.
pub(super) const OWN_LOGIN: &str = "vedette";
/// Marks the results of our calls among those of all clients.
pub(super) const OWN_JOB: &str = "vedette-call";

impl Account {
    pub fn new(user: &str, host: &str) -> Option<Account> {
        (is_name(user) && is_name(host)).then(|| Account { user: user.to_owned(), host: host.to_owned() })
    }

    /// Reads `101@acme.example`, with or without `sip:`.
    pub fn parse(text: &str) -> Option<Account> {
        let (user, host) = text.trim_prefix("sip:").split_once('@')?;
        Account::new(user, host)
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    pub fn host(&self) -> &str {
        &self.host
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

pub(super) fn login(settings: &SwitchSettings) -> String {
    format!("auth {}", settings.password.replace(char::is_control, " "))
}

pub(super) fn events(settings: &SwitchSettings) -> String {
    let probes = if settings.lamps.is_empty() { "" } else { " PRESENCE_PROBE" };
    let jobs = if settings.calls.is_some() { " BACKGROUND_JOB" } else { "" };
    // All words after CUSTOM are subclasses.
    format!(
        "event json CHANNEL_CALLSTATE CALL_UPDATE PRESENCE_IN MESSAGE_WAITING{probes}{jobs} \
         CUSTOM sofia::register sofia::unregister sofia::expire valet_parking::info"
    )
}

/// Asks whether a channel exists. `id` is a name, as [`is_name`] checks it.
pub(super) fn exists(id: &str) -> String {
    format!("api uuid_exists {id}")
}

/// Unlike `list_users`, this finds the domains that FusionPBX keeps in its database.
pub(super) fn domain_exists(domain: &str) -> Option<String> {
    is_name(domain).then(|| format!("api domain_exists {domain}"))
}

/// Asks for the phones of a user in all profiles.
pub(super) fn contacts(account: &Account) -> String {
    format!("api sofia_contact */{account}")
}

/// `show registrations` would read a table of the core, which keeps a flushed phone and loses all phones of a user with one of them.
pub(super) fn registrations(profile: &str) -> Option<String> {
    is_name(profile).then(|| format!("api sofia status profile {profile} reg"))
}

pub(super) fn users(host: &str) -> Option<String> {
    is_name(host).then(|| format!("api list_users domain {host}"))
}

pub(super) fn mailbox(account: &Account) -> String {
    format!("api vm_boxcount {account}|all")
}

/// Shows a call to the phones that watch the user at the switch, or ends that call.
pub(super) fn lamp(account: &Account, is_lit: bool) -> String {
    let (channel, answer) = if is_lit { ("CS_ROUTING", "confirmed") } else { ("CS_HANGUP", "terminated") };
    format!(
        "sendevent PRESENCE_IN\nproto: sip\nlogin: {OWN_LOGIN}\nfrom: {account}\nevent_type: dialog\nalt_event_type: dialog\n\
         unique-id: vedette-lamp\npresence-call-direction: outbound\nchannel-state: {channel}\nanswer-state: {answer}"
    )
}

pub(super) fn originate(
    calls: &CallSettings,
    account: &Account,
    dialled: &str,
) -> Result<String, CallRefusal> {
    // FreeSWITCH reads this word as a missing argument, and a missing number fails an assertion there.
    if !is_name(dialled) || dialled.eq_ignore_ascii_case("undef") {
        return Err(CallRefusal::BadNumber);
    }
    let Account { user, host } = account;
    let channel = calls.channel.of(user);
    let context = if calls.context.is_empty() { host } else { &calls.context };
    // With the header a dispatcher does not apply the user's forwards. The called party's forwards must apply, so it is not copied.
    let variables = format!(
        "sip_h_{OWN_CALL}=yes,sip_copy_custom_headers=false,domain_name={host},presence_id={account}"
    );
    Ok(format!(
        "bgapi originate {{{variables}}}{channel}@{host} {dialled} XML {context} {user} {user} {RING_SECONDS}\nJob-UUID: {OWN_JOB}"
    ))
}
