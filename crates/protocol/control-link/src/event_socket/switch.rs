//! The calls, parking slots, registrations and mailboxes of a switch, and their documents.
//!
//! Lists come from a database that the switch writes some time after its events. So a list corrects only channels without a recent
//! event, and an ended channel is remembered for that time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use address::PresentityKey;
use bytes::Bytes;
use presence::format::dialog_info::{self, CallDialog, DialogState, Direction, RemoteParty};
use presence::format::message_summary::MessageSummary;
use presence::package;
use presence::status::Status;
use sip::Instant;

use super::commands::Account;
use super::reports::{Leg, LegState, ParkingSlot, Party};
use crate::names::address_of;
use crate::session::SessionOutput;

#[derive(Debug, Default)]
pub(super) struct Switch {
    /// The served domains, by the hosts that are read.
    hosts: BTreeMap<String, String>,
    /// The domain of the parking lots whose names have no domain.
    pub default_host: Option<String>,
    max_names: usize,
    names: BTreeMap<PresentityKey, Name>,
    /// The number of names in each served domain.
    counts: BTreeMap<String, usize>,
    channels: BTreeMap<String, Channel>,
    /// The names whose documents may differ from those that were output.
    changed: BTreeSet<PresentityKey>,
    /// A name or a channel was dropped at a limit. The session resets this.
    pub has_dropped: bool,
}

/// A user, a parking slot or the key of a feature, with any state.
#[derive(Debug)]
pub(super) struct Name {
    pub account: Account,
    pub is_registered: bool,
    /// Vedette has lit the lamp of this name.
    pub is_lit: bool,
    /// A script has lit the key of this name. A call replaces that, as it does at the switch.
    is_on: bool,
    /// FusionPBX does not report each end of do not disturb, so a call that the switch offers to the user ends it too.
    has_do_not_disturb: bool,
    /// `None` while unknown, empty without messages.
    pub mailbox: Option<Bytes>,
    channels: BTreeSet<String>,
    /// The documents that were output, in the order of [`PACKAGES`].
    shown: [Bytes; 3],
}

#[derive(Clone, Debug)]
struct Channel {
    leg: Leg,
    slot: Option<Account>,
    /// The user has started the call through an API. The switch replaces the caller id, which shows that, when the other party answers.
    is_own_call: bool,
    /// Only a list that is asked for from this time on may correct the channel.
    settled_at: Instant,
}

const PACKAGES: [&str; 3] = [package::DIALOG, package::PRESENCE, package::MAILBOX];
const DATABASE_LAG: Duration = Duration::from_secs(5);
/// The most names of all domains, and the most channels, as a multiple of the names of one domain.
pub(super) const MAX_FULL_DOMAINS: usize = 20;
/// The calls in the document of one name.
const MAX_DIALOGS: usize = 8;

impl Switch {
    pub fn new(hosts: BTreeMap<String, String>, max_names: usize) -> Switch {
        let mut switch = Switch { max_names, ..Switch::default() };
        switch.set_hosts(hosts);
        switch
    }

    pub fn hosts(&self) -> &BTreeMap<String, String> {
        &self.hosts
    }

    /// Forgets the names of other domains without an output. The next list adds the names of new domains.
    pub fn set_hosts(&mut self, hosts: BTreeMap<String, String>) {
        let count = |domain: &String| (domain.clone(), self.counts.get(domain).copied().unwrap_or_default());
        self.counts = hosts.values().map(count).collect();
        self.names.retain(|address, _| self.counts.contains_key(address.domain()));
        self.hosts = hosts;
    }

    /// Returns `None` for an account in a domain that is not served.
    pub fn address(&self, account: &Account) -> Option<PresentityKey> {
        address_of(account.user(), self.hosts.get(&account.host().to_ascii_lowercase())?)
    }

    /// Returns the account of an address in a served domain.
    pub fn account(&self, address: &PresentityKey) -> Option<Account> {
        match self.names.get(address) {
            Some(name) => Some(name.account.clone()),
            None => Account::new(&address.user(), address.domain())
                .filter(|_| self.counts.contains_key(address.domain())),
        }
    }

    pub fn get(&self, address: &PresentityKey) -> Option<&Name> {
        self.names.get(address)
    }

    pub fn find(&self, account: &Account) -> Option<&Name> {
        self.get(&self.address(account)?)
    }

    pub fn registered(&self) -> impl Iterator<Item = &Account> {
        self.names.values().filter(|name| name.is_registered).map(|name| &name.account)
    }

    /// Returns whether a call or a script has lit the lamp of a name.
    pub fn is_lit_by_switch(&self, address: &PresentityKey) -> bool {
        self.names.get(address).is_some_and(|name| name.is_on || !name.channels.is_empty())
    }

    pub fn max_entries(&self) -> usize {
        self.max_names.saturating_mul(MAX_FULL_DOMAINS)
    }

    /// Returns a name for a change; `None` in a domain that is not served, and at a limit.
    pub fn change(&mut self, account: &Account) -> Option<&mut Name> {
        let address = self.address(account)?;
        if !self.names.contains_key(&address) {
            let is_full = self.names.len() >= self.max_entries();
            let count = self.counts.get_mut(address.domain())?;
            if is_full || *count >= self.max_names {
                self.has_dropped = true;
                return None;
            }
            *count += 1;
        }
        self.changed.insert(address.clone());
        Some(self.names.entry(address).or_insert_with(|| Name {
            account: account.clone(),
            is_registered: false,
            is_lit: false,
            is_on: false,
            has_do_not_disturb: false,
            mailbox: None,
            channels: BTreeSet::new(),
            shown: Default::default(),
        }))
    }

    pub fn set_registered(&mut self, account: &Account, is_registered: bool) {
        if let Some(name) = self.change(account) {
            // Commands must name the host under which the phone is registered.
            name.account = account.clone();
            name.is_registered = is_registered;
        }
    }

    /// Takes the lamp that a script has lit or darkened.
    pub fn set_key(&mut self, key: &Account, is_on: bool) {
        if let Some(name) = self.change(key) {
            name.is_on = is_on;
        }
        if let Some(user) = user_with_do_not_disturb(key)
            && let Some(name) = self.change(&user)
        {
            name.has_do_not_disturb = is_on;
            // The page lights the user's own lamp, and the feature code darkens only `dnd+101`. The lamp would remain as a call.
            name.is_on &= is_on;
        }
    }

    pub fn set_mailbox(&mut self, account: &Account, summary: &MessageSummary) {
        if let Some(name) = self.change(account) {
            let has_messages = summary.is_waiting || summary.voice.is_some_and(|counts| counts != (0, 0));
            name.mailbox = Some(if has_messages { summary.document().into() } else { Bytes::new() });
        }
    }

    pub fn handle_leg(&mut self, mut leg: Leg, now: Instant) {
        let known = self.channels.get(&leg.id);
        let is_overtaken =
            |known: &Channel| leg.state != LegState::Ended && leg.sequence < known.leg.sequence;
        if known.is_some_and(|known| known.leg.state == LegState::Ended || is_overtaken(known)) {
            return;
        }
        let slot = known.and_then(|known| known.slot.clone());
        if leg.displayed.is_none() && slot.is_none() {
            leg.displayed = known.and_then(|known| known.leg.displayed.clone());
        }
        let has_own_number = leg
            .caller
            .as_ref()
            .zip(leg.account.as_ref())
            .is_some_and(|(caller, account)| caller.number == account.user());
        let is_own_call = known.map_or(has_own_number, |known| known.is_own_call);
        let is_offered = known.is_none()
            && !is_own_call
            && leg.direction == Direction::Recipient
            && leg.state == LegState::Early;
        if is_offered && let Some(name) = leg.account.as_ref().and_then(|account| self.change(account)) {
            name.has_do_not_disturb = false;
        }
        self.put(Channel { leg, slot, is_own_call, settled_at: now + DATABASE_LAG });
    }

    pub fn set_slot(&mut self, id: &str, slot: Option<&ParkingSlot>) {
        let slot = slot
            .and_then(|slot| Account::new(&slot.name, slot.host.as_ref().or(self.default_host.as_ref())?));
        if let Some(known) = self.channels.get(id).filter(|known| known.slot != slot) {
            self.put(Channel { slot, ..known.clone() });
        }
    }

    /// Takes the list of all channels. Returns the rows that no event has confirmed, for [`Self::add_listed`]: the database of a switch
    /// keeps rows of channels that have ended.
    pub fn set_channels(&mut self, listed: Vec<Leg>, asked_at: Instant) -> Vec<Leg> {
        let mut unknown = Vec::new();
        let mut unlisted = self.settled(asked_at);
        for leg in listed {
            unlisted.remove(&leg.id);
            let Some(mut known) = self.channels.get(&leg.id).cloned() else {
                unknown.push(leg);
                continue;
            };
            // A row says less than an event: neither whether a ringing channel was answered before, nor whether the caller is anonymous.
            if known.settled_at <= asked_at
                && known.leg.state != LegState::Ended
                && leg.state != LegState::Early
            {
                known.leg.state = leg.state;
            }
            self.put(known);
        }
        for id in unlisted {
            self.remove(&id);
        }
        self.has_dropped |= unknown.len() > self.max_entries();
        unknown.truncate(self.max_entries());
        unknown
    }

    /// Adds the row of a channel that exists, unless an event has reported the channel meanwhile.
    pub fn add_listed(&mut self, leg: Leg, asked_at: Instant) {
        if !self.channels.contains_key(&leg.id) {
            self.put(Channel { leg, slot: None, is_own_call: false, settled_at: asked_at });
        }
    }

    /// Takes the place of [`Self::set_channels`] at a switch that cannot list its channels.
    pub fn forget_ended(&mut self, now: Instant) {
        self.channels.retain(|_, channel| channel.leg.state != LegState::Ended || now < channel.settled_at);
    }

    /// Takes the list of all parked channels.
    pub fn set_parked(&mut self, parked: &BTreeMap<&str, ParkingSlot>, asked_at: Instant) {
        for id in self.settled(asked_at) {
            self.set_slot(&id, parked.get(id.as_str()));
        }
    }

    /// Outputs the documents that have changed.
    pub fn show(&mut self, outputs: &mut VecDeque<SessionOutput>) {
        for address in std::mem::take(&mut self.changed) {
            let Some(name) = self.names.get_mut(&address) else { continue };
            let documents = name.documents(&address, &self.channels);
            for ((package, shown), document) in PACKAGES.into_iter().zip(&mut name.shown).zip(documents) {
                if *shown != document {
                    shown.clone_from(&document);
                    outputs.push_back(SessionOutput::State {
                        address: address.clone(),
                        package,
                        document,
                        may_end_choice: false,
                    });
                }
            }
            if name.shown.iter().all(Bytes::is_empty) {
                self.names.remove(&address);
                if let Some(count) = self.counts.get_mut(address.domain()) {
                    *count -= 1;
                }
            }
        }
    }

    fn settled(&self, asked_at: Instant) -> BTreeSet<String> {
        let settled = self.channels.iter().filter(|(_, channel)| channel.settled_at <= asked_at);
        settled.map(|(id, _)| id.clone()).collect()
    }

    fn put(&mut self, channel: Channel) {
        let id = channel.leg.id.clone();
        self.remove(&id);
        if self.channels.len() >= self.max_entries() {
            self.has_dropped = true;
            return;
        }
        for account in channel.shown_at() {
            if let Some(name) = self.change(account) {
                name.channels.insert(id.clone());
            }
        }
        self.channels.insert(id, channel);
    }

    fn remove(&mut self, id: &str) {
        let Some(channel) = self.channels.remove(id) else { return };
        for account in channel.shown_at() {
            if let Some(name) = self.change(account) {
                name.channels.remove(id);
                name.is_on = false;
            }
        }
    }
}

impl Name {
    fn documents(&self, address: &PresentityKey, channels: &BTreeMap<String, Channel>) -> [Bytes; 3] {
        let is_ringing = |dialog: &CallDialog<'_>| {
            dialog.state == DialogState::Early && dialog.direction == Some(Direction::Recipient)
        };
        let mut dialogs: Vec<CallDialog<'_>> = Vec::new();
        for channel in self.channels.iter().filter_map(|id| channels.get(id)).take(MAX_DIALOGS) {
            let dialog = channel.dialog(self.account.user(), address.domain());
            // One call rings at all phones of a user, each with its own channel.
            let is_fork = is_ringing(&dialog)
                && dialogs.iter().any(|other| is_ringing(other) && other.remote == dialog.remote);
            if !is_fork {
                dialogs.push(dialog);
            }
        }
        let status = if dialogs.iter().any(is_ringing) {
            Some(Status::Ringing)
        } else if self.has_do_not_disturb {
            Some(Status::DoNotDisturb)
        } else if !dialogs.is_empty() || self.is_on {
            Some(Status::OnThePhone)
        } else if self.is_registered {
            Some(Status::Available)
        } else {
            // Without a state the lamp that Vedette has lit would count as it arrives over SIP: as a call.
            self.is_lit.then_some(Status::Unreachable)
        };
        let entity = address.uri();
        [
            if dialogs.is_empty() { Bytes::new() } else { dialog_info::publication(&entity, &dialogs) },
            status.map_or_else(Bytes::new, |status| {
                Status::document(Some(status), &entity, Some(""), &[]).into()
            }),
            self.mailbox.clone().unwrap_or_default(),
        ]
    }
}

impl Channel {
    fn shown_at(&self) -> impl Iterator<Item = &Account> {
        self.leg.account.iter().chain(&self.slot).filter(|_| self.leg.state != LegState::Ended)
    }

    /// Returns the call as its user or its parking slot has it.
    fn dialog(&self, name: &str, domain: &str) -> CallDialog<'static> {
        let Leg { id, direction, state, caller, callee, displayed, .. } = &self.leg;
        let is_slot = self.slot.as_ref().is_some_and(|slot| slot.user() == name);
        // The switch calls the user's own phone first for a call that the user starts through an API.
        let is_caller =
            *direction == Direction::Initiator || caller.as_ref().is_some_and(|caller| caller.number == name);
        let (own, other) = if is_caller { (caller, callee) } else { (callee, caller) };
        let party = match &self.slot {
            Some(_) => own.as_ref().filter(|_| is_slot),
            None => displayed.as_ref().or(other.as_ref()),
        };
        let remote = party.filter(|party| party.number != name).map(|Party { number, name }| RemoteParty {
            identity: Some(format!("sip:{}@{domain}", number.replace('#', "%23")).into()),
            name: name.clone().map(Into::into),
            target: None,
        });
        CallDialog {
            id: id.clone().into(),
            identifiers: None,
            direction: Some(if (is_caller || self.is_own_call) && !is_slot {
                Direction::Initiator
            } else {
                Direction::Recipient
            }),
            state: if *state == LegState::Early && !is_slot {
                DialogState::Early
            } else {
                DialogState::Confirmed
            },
            // FreeSWITCH shows a taken slot as held too.
            is_held: *state == LegState::Held || is_slot,
            is_parked: self.slot.is_some(),
            remote: remote.unwrap_or_default(),
        }
    }
}

/// Returns the user whose do not disturb a key shows. FusionPBX's feature codes light `dnd+101`, and its page lights `101` itself.
fn user_with_do_not_disturb(key: &Account) -> Option<Account> {
    let user = key.user().strip_prefix("dnd+").unwrap_or(key.user());
    // The night mode lights `flow+*30` and `*30`, which are no users.
    Account::new(user, key.host()).filter(|_| !user.contains(['+', '*']))
}
