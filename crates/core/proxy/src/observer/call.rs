//! The call of one phone, and what managers know of it.

use std::time::Duration;

use placement::{PresentityKey, timeouts};
use presence::format::dialog_info::{self, CallDialog, DialogState, Direction, Identifiers, RemoteParty};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Message, Name};

use super::phones::Phone;
use super::report::ObservedChange;
use crate::branch::Key;

/// Identifies the dialog of one phone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallKey {
    call_id: String,
    /// Made by the phone.
    tag: String,
}

#[derive(Debug)]
pub struct Call {
    pub user: PresentityKey,
    pub phone: Phone,
    /// The INVITE that began the call, if this dispatcher has seen its first response.
    pub invite: Option<Key>,
    /// The timer of the observer.
    pub due: Instant,
    /// Only a message names the user, so reports may prolong a call that managers have, and may not begin one.
    pub is_unverified: bool,
    /// `None` if the call began at another dispatcher.
    direction: Option<Direction>,
    other: OtherParty,
    /// The tags of the early dialogs of a calling phone, and whether each is live.
    forks: Vec<(String, bool)>,
    shown: Shown,
    /// What the managers have confirmed.
    confirmed: Option<Shown>,
    /// The report without a response.
    sent: Option<(Key, Shown)>,
    /// When the last report expires at the managers.
    reported_until: Instant,
    /// When to report again.
    retry_at: Option<Instant>,
    /// When the call ends by itself, or its record if it has ended.
    ends_at: Instant,
    /// The phone was sent elsewhere and has not called again yet, or the caller has hung up.
    is_redirected: bool,
    /// When to give up an end that no manager records.
    gives_up_at: Instant,
}

/// The party whom the phone talks to.
#[derive(Clone, Debug)]
pub struct OtherParty {
    /// Absent until it has responded.
    tag: Option<String>,
    /// Absent if it is too long.
    uri: Option<String>,
    /// The display name; absent if it is too long.
    name: Option<String>,
}

/// The state that lamps show.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Shown {
    state: DialogState,
    is_held: bool,
}

/// A phone rings this long after its last provisional response.
pub(super) const RINGING: Duration = Duration::from_secs(180);
/// The record of an ended call is kept for retransmissions.
pub(super) const ENDED: Duration = TRANSACTION_LIFETIME;
/// Longer than a request to the managers is retried.
const UNCONFIRMED: Duration = timeouts::above(Duration::from_secs(40), TRANSACTION_LIFETIME);
/// The time for a phone to call again after a redirection, or to confirm a CANCEL.
const REDIRECTED: Duration = Duration::from_secs(3);
/// The longest address, name or tag of the other party that is kept, in bytes.
const LONGEST_URI: usize = 256;
/// The most early dialogs of a call that are told apart.
const MAX_FORKS: usize = 16;

impl CallKey {
    /// Returns a key before all those with this Call-ID.
    pub fn first_of(call_id: &str) -> CallKey {
        CallKey { call_id: call_id.to_owned(), tag: String::new() }
    }

    pub fn is_of(&self, call_id: &str) -> bool {
        self.call_id == call_id
    }

    /// Returns the call of a message at the phone, and the other party. `from_phone`: From is the phone's side.
    pub fn of(message: &Message, from_phone: bool) -> Option<(CallKey, OtherParty)> {
        let (from, to) = (message.from().ok()?, message.to().ok()?);
        let (own, other) = if from_phone { (from, to) } else { (to, from) };
        let call = CallKey { call_id: message.call_id().to_owned(), tag: own.tag()?.to_owned() };
        let uri = (other.uri.len() <= LONGEST_URI).then(|| other.uri.to_owned());
        let name = message.text(if from_phone { Name::To } else { Name::From }).and_then(display_name);
        Some((call, OtherParty { tag: other.tag().map(str::to_owned), uri, name }))
    }
}

impl Call {
    /// Returns a call that rings.
    pub fn new(
        user: PresentityKey,
        phone: Phone,
        direction: Option<Direction>,
        other: OtherParty,
        now: Instant,
    ) -> Call {
        Call {
            user,
            phone,
            invite: None,
            due: now,
            is_unverified: false,
            direction,
            other,
            forks: Vec::new(),
            shown: Shown { state: DialogState::Early, is_held: false },
            confirmed: None,
            sent: None,
            reported_until: now,
            retry_at: None,
            ends_at: now + RINGING,
            is_redirected: false,
            gives_up_at: now,
        }
    }

    pub fn has_ended(&self) -> bool {
        self.shown.state == DialogState::Terminated
    }

    pub fn rings_now(&self) -> bool {
        self.shown.state == DialogState::Early
    }

    /// Handles a provisional response. One that arrives late changes nothing.
    pub fn rings(&mut self, other: OtherParty, now: Instant) {
        if self.rings_now() {
            if let Some(tag) = other.tag.as_ref().filter(|tag| tag.len() <= LONGEST_URI)
                && self.direction == Some(Direction::Initiator)
                && self.forks.len() < MAX_FORKS
                && self.forks.iter().all(|(known, _)| known != tag)
            {
                self.forks.push((tag.clone(), true));
            }
            self.other.tag = other.tag.or(self.other.tag.take());
            (self.ends_at, self.is_redirected) = (now + RINGING, false);
        }
    }

    /// Handles the 200 to an INVITE. Of several forks the first one counts.
    pub fn answered(&mut self, other: OtherParty, response: &Message, max_call: Duration, now: Instant) {
        if self.rings_now() {
            self.other.tag = other.tag.or(self.other.tag.take());
            (self.shown.state, self.is_redirected, self.forks) = (DialogState::Confirmed, false, Vec::new());
        } else if self.is_with_another(&other) {
            return;
        }
        self.refresh(response, max_call, now);
    }

    /// Handles a session timer (RFC 4028) in the response to an INVITE or UPDATE.
    pub fn refresh(&mut self, response: &Message, max_call: Duration, now: Instant) {
        if self.shown.state != DialogState::Confirmed {
            return;
        }
        let timer = response.text(Name::SessionExpires);
        let seconds = timer.and_then(|value| value.split(';').next()?.trim().parse::<u32>().ok());
        // Without the header the session has no end.
        self.ends_at = match seconds {
            Some(seconds) => now + Duration::from_secs(seconds.into()).min(max_call) + ENDED,
            None => now + max_call,
        };
    }

    pub fn hold(&mut self, holds: Option<bool>) {
        if self.shown.state == DialogState::Confirmed {
            self.shown.is_held = holds.unwrap_or(self.shown.is_held);
        }
    }

    /// Ends a ringing call soon, unless it rings again.
    pub fn redirected(&mut self, now: Instant) {
        if self.rings_now() {
            (self.ends_at, self.is_redirected) = (now + REDIRECTED, true);
        }
    }

    /// Ends one early dialog of a calling phone, whose INVITE goes on (RFC 3261 section 15). Returns whether `other` is one.
    pub fn end_fork(&mut self, other: &OtherParty, now: Instant) -> bool {
        let fork = self.forks.iter_mut().find(|(tag, _)| other.tag.as_ref() == Some(tag));
        let Some((_, is_live)) = fork else { return false };
        if std::mem::take(is_live) && self.forks.iter().all(|(_, is_live)| !is_live) {
            self.redirected(now);
        }
        true
    }

    pub fn end(&mut self, max_call: Duration, now: Instant) {
        if self.shown.state != DialogState::Terminated {
            self.shown = Shown { state: DialogState::Terminated, is_held: false };
            (self.ends_at, self.gives_up_at) = (now + ENDED, now + max_call);
        }
    }

    /// Returns whether the call was answered by another party.
    pub fn is_with_another(&self, other: &OtherParty) -> bool {
        let tags = self.other.tag.as_ref().zip(other.tag.as_ref());
        self.shown.state == DialogState::Confirmed && tags.is_some_and(|(one, other)| one != other)
    }

    /// Ends a call whose time is over. Returns whether its record is no longer needed.
    ///
    /// Nothing is reported about a call without a refresh, because another dispatcher may have seen one. Otherwise the managers
    /// drop the call at the same time.
    pub fn expire(&mut self, max_call: Duration, now: Instant) -> bool {
        if now < self.ends_at {
            return false;
        }
        match self.shown.state {
            DialogState::Terminated if self.confirmed == Some(self.shown) || self.gives_up_at <= now => true,
            DialogState::Terminated => {
                self.ends_at = now + ENDED;
                false
            }
            _ if self.is_redirected => {
                self.end(max_call, now);
                false
            }
            _ => true,
        }
    }

    pub fn needs_report(&self, now: Instant) -> bool {
        let is_known = self.confirmed == Some(self.shown);
        let is_renewed = match self.shown.state {
            DialogState::Early => {
                self.reported_until <= now + RINGING / 2 && self.ends_at > now + RINGING / 2
            }
            // A retransmitted response moves the end by less.
            DialogState::Confirmed => {
                self.ends_at > self.reported_until + ENDED || self.ends_at + ENDED < self.reported_until
            }
            DialogState::Terminated => false,
        };
        self.sent.is_none() && self.retry_at.is_none_or(|at| at <= now) && (!is_known || is_renewed)
    }

    /// Returns the report with this key, which is now on its way.
    pub fn report(&mut self, key: &CallKey, report: Key, now: Instant) -> ObservedChange {
        (self.sent, self.retry_at) = (Some((report, self.shown)), Some(now + UNCONFIRMED));
        self.reported_until = if self.rings_now() { now + RINGING } else { self.ends_at.max(now) };
        let source =
            format!("call:{:016x}", placement::hash([&*key.call_id, &*key.tag].join("\n").as_bytes()));
        let identifiers = Identifiers {
            call_id: (&*key.call_id).into(),
            local_tag: (&*key.tag).into(),
            remote_tag: self.other.tag.as_deref().map(Into::into),
        };
        let Shown { state, is_held } = self.shown;
        let dialog = CallDialog {
            is_parked: false,
            id: (&*source).into(),
            identifiers: Some(identifiers),
            direction: self.direction,
            state,
            is_held,
            remote: RemoteParty {
                identity: self.other.uri.as_deref().map(Into::into),
                name: self.other.name.as_deref().map(Into::into),
                target: None,
            },
        };
        let write =
            if self.is_unverified { dialog_info::partial_publication } else { dialog_info::publication };
        let document = (state != DialogState::Terminated)
            .then(|| write(&self.user.uri(), std::slice::from_ref(&dialog)));
        ObservedChange::Call { source, document, expires: self.reported_until - now }
    }

    /// Handles the response of a manager that has recorded the report.
    pub fn confirmed(&mut self) {
        if let Some((_, shown)) = self.sent.take() {
            (self.confirmed, self.retry_at) = (Some(shown), None);
        }
    }

    /// Treats the report on its way as that of the end.
    pub fn sends_end(&mut self) {
        let shown = self.shown;
        self.sent = self.sent.map(|(report, _)| (report, shown));
    }

    pub fn failed(&mut self, wait: Duration, now: Instant) {
        // The report may have been stored, or may only have renewed the state.
        (self.sent, self.confirmed, self.retry_at) = (None, None, Some(now + wait));
    }

    /// Returns the report that was not answered in time.
    pub fn take_unconfirmed(&mut self, now: Instant) -> Option<Key> {
        self.retry_at.take_if(|at| *at <= now)?;
        let (report, _) = self.sent.take()?;
        self.confirmed = None;
        Some(report)
    }

    pub fn sent_report(&self) -> Option<Key> {
        self.sent.map(|(report, _)| report)
    }

    pub fn next_timeout(&self) -> Instant {
        self.retry_at.map_or(self.ends_at, |retry_at| retry_at.min(self.ends_at))
    }
}

/// Returns the display name in a value of From or To, without its quotes (RFC 3261 section 25.1).
fn display_name(party: &str) -> Option<String> {
    let mut name = String::new();
    match party.trim_start().strip_prefix('"') {
        Some(quoted) => {
            let mut characters = quoted.chars();
            while let Some(character) = characters.next().filter(|character| *character != '"') {
                name.extend(if character == '\\' { characters.next() } else { Some(character) });
            }
        }
        // Without brackets there is no name, and a parameter may have one in quotes.
        None => name.push_str(party.split_once('<').filter(|(before, _)| !before.contains(':'))?.0.trim()),
    }
    name.retain(|character| !character.is_control() && !matches!(character, '\u{fffe}' | '\u{ffff}'));
    (1..=LONGEST_URI).contains(&name.len()).then_some(name)
}
