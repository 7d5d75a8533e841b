//! Observes the calls that pass between phones and the upstream, so that managers can light the lamps of colleagues.
//!
//! A call is observed at each phone that takes part, under the tag that this phone gave its dialog. So a call from phone
//! to phone is two calls here, whatever Call-IDs the upstream uses, and any dispatcher recognises a later message of it. The
//! user is that of the phone's registration ([`phones`]), never the dialled one: somebody else may have answered.
//!
//! Pure, and not on the way of the call: it reads messages that were handled. For each change there is an [`ObserverReport`], and
//! the next one of a call follows when a manager has confirmed the last, so a later state is never overtaken.

mod call;
pub mod listing;
pub mod phones;
mod removals;
mod report;
mod sdp;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use call::{Call, CallKey, OtherParty};
use limits::Cache;
use phones::{Phone, Phones};
use placement::PresentityKey;
use presence::format::dialog_info::Direction;
pub use report::{ObservedChange, ObserverReport};
use sip::{Instant, Message, Method, Name};

use crate::branch::Key;
use crate::contact;
use crate::local_addresses::Flow;
use crate::settings::ProxySettings;

/// Call [`Self::register`], [`Self::registered`], [`Self::request`] and [`Self::response`] for messages after they were handled.
/// Send what [`Self::poll_report`] returns, and pass in the result: [`Self::confirmed`], [`Self::refuted`] or [`Self::failed`].
/// Call [`Self::handle_timeout`] at the time that [`Self::poll_timeout`] returns.
pub struct Observer {
    /// Calls at most, each counted once per phone. Further calls are not observed.
    max_calls: usize,
    /// How long a call lasts at most.
    max_call: Duration,
    phones: Phones,
    calls: BTreeMap<CallKey, Call>,
    /// When each call is due.
    timers: BTreeSet<(Instant, CallKey)>,
    /// The calls with a report without a response.
    sent: BTreeMap<Key, CallKey>,
    /// The INVITEs and UPDATEs within calls, and whether the phone's offer holds the call. That counts when the request is accepted.
    offers: Cache<Key, Option<bool>>,
    reports: VecDeque<ObserverReport>,
    next_report: u64,
    refused: u64,
}

/// Offers within calls that wait for a response at most.
const OFFERS: usize = 16_384;

/// Returns whether [`Observer::response`] needs this response.
pub fn is_of_call(response: &Message) -> bool {
    match response.method() {
        Method::Invite | Method::Update | Method::Bye => true,
        Method::Info | Method::Options => response.status() == Some(481),
        _ => false,
    }
}

/// How long after the start a call may still ring that began before it.
const RANG_BEFORE_START: Duration = Duration::from_secs(180);

impl Observer {
    /// `seed` is random, so that the reports of two dispatchers, and of two starts of one, are never taken for copies.
    pub fn new(settings: &ProxySettings, seed: u64) -> Observer {
        Observer {
            phones: Phones::new(&settings.limits),
            max_calls: settings.limits.observed_calls,
            max_call: settings.max_call_duration,
            calls: BTreeMap::new(),
            timers: BTreeSet::new(),
            sent: BTreeMap::new(),
            offers: Cache::new(OFFERS),
            reports: VecDeque::new(),
            next_report: seed,
            refused: 0,
        }
    }

    /// Handles a REGISTER of a phone, before its response.
    pub fn register(&mut self, key: Key, request: &Message, source: SocketAddr) {
        self.phones.asked(key, request, source);
    }

    /// Handles the response to a REGISTER. `is_upstream`: the upstream keeps the binding, so managers must learn it.
    pub fn registered(
        &mut self,
        key: Key,
        response: &Message,
        phone: &Flow,
        is_upstream: bool,
        now: Instant,
    ) {
        self.phones.answered(key, response, phone, is_upstream, now);
        self.report_bindings(now);
    }

    pub(crate) fn known_phones(&self) -> &Phones {
        &self.phones
    }

    /// Changes what is known about bindings, and reports the result.
    pub(crate) fn change_phones(&mut self, now: Instant, change: impl FnOnce(&mut Phones)) {
        change(&mut self.phones);
        self.report_bindings(now);
    }

    /// Returns the user whose phone the upstream calls.
    pub fn called_user(&self, invite: &Message, phone: &Flow) -> Option<PresentityKey> {
        self.phones.called_user(invite, phone)
    }

    /// Handles an INVITE or a BYE. `key` is that of its response, too. `by_phone`: the phone sent it.
    pub fn request(&mut self, key: Key, request: &Message, phone: &Flow, by_phone: bool, now: Instant) {
        let is_first = || request.to().is_ok_and(|to| to.tag().is_none());
        match request.method() {
            Method::Invite if is_first() => self.phones.invited(key, request, phone, by_phone),
            Method::Invite | Method::Update => {
                self.offers.insert(key, by_phone.then(|| sdp::holds(request)).flatten());
            }
            Method::Bye => self.hang_up(key, request, phone, by_phone, now),
            Method::Options if !by_phone => self.phones.probed(key, phone, now),
            Method::Cancel if !by_phone => self.cancel(request.call_id(), key, now),
            _ => {}
        }
    }

    /// Moves a call from a proxy's ended connection, which came from `source`, to `replacement`. Otherwise `replacement` would count as
    /// idle, and be closed during the call.
    pub fn move_call(&mut self, call_id: &str, source: SocketAddr, replacement: &Flow) {
        for call in self.calls_where(call_id, |_, call| call.phone.remote == source) {
            if let Some(call) = self.calls.get_mut(&call) {
                call.phone = Phone::of(replacement);
            }
        }
    }

    /// Handles a response for which [`is_of_call`] holds. `by_phone`: the phone sent it.
    pub fn response(
        &mut self,
        transaction: Key,
        response: &Message,
        phone: &Flow,
        by_phone: bool,
        now: Instant,
    ) {
        let Some(status) = response.status().filter(|status| *status > 100) else { return };
        // Several phones may ring behind a proxy, of which one answers, or the proxy itself refuses.
        if by_phone && status >= 200 && response.method() == Method::Invite {
            self.end_other_forks(transaction, response, now);
        }
        let Some((key, other)) = CallKey::of(response, !by_phone) else { return };
        if (by_phone || status == 481) && !self.may_change(&key, transaction, phone, response, by_phone) {
            return;
        }
        if response.method() == Method::Bye {
            if !by_phone {
                self.hung_up(key, other, response, phone, now);
            }
            return;
        }
        let (is_invite, max_call) = (response.method() == Method::Invite, self.max_call);
        let offer = if status >= 200 { self.offers.remove(&transaction) } else { None };
        // An UPDATE without a session timer may belong to a call that still rings.
        let is_new = status < 300
            && !self.calls.contains_key(&key)
            && (is_invite || offer.is_some() && response.header(Name::SessionExpires).is_some());
        // The process before this one may have reported that the call rings.
        let rang_before = is_invite
            && offer.is_none()
            && now < Instant(0) + RANG_BEFORE_START
            && !self.calls.contains_key(&key)
            && self.phones.invited_user(transaction).is_none();
        let own = if by_phone { response.to() } else { response.from() };
        if rang_before && (by_phone && status >= 300 || matches!(status, 408 | 480 | 486 | 487 | 600 | 603)) {
            let user =
                self.phones.user_within(phone, response, !by_phone).or_else(|| named_user(own.ok()?.uri));
            return self.end(key, other, user, phone, now);
        }
        if is_new {
            let known = self.participant(transaction, response, phone, by_phone);
            let is_unverified = known.is_none();
            let named = || {
                Some((
                    named_user(own.ok().filter(|_| offer.is_some() || rang_before && status >= 200)?.uri)?,
                    None,
                ))
            };
            if let Some((user, direction)) = known.or_else(named) {
                let mut call = Call::new(user, Phone::of(phone), direction, other.clone(), now);
                (call.invite, call.is_unverified) = (Some(transaction), is_unverified);
                self.add(key.clone(), call);
            }
        }
        match status {
            // The other side does not have the dialog (RFC 3261 section 12.2.1.2).
            481 if !is_invite || offer.is_some() => {
                let user = self.phones.user_within(phone, response, !by_phone);
                let is_early = self.calls.get(&key).is_some_and(Call::rings_now);
                // An INFO or OPTIONS ends only a known call, because it may belong to another dialog.
                if !is_early {
                    self.end(key, other, user.filter(|_| offer.is_some()), phone, now);
                }
            }
            200..300 => {
                let holds = offer.flatten();
                self.change(&key, now, |call| {
                    match is_invite || is_new {
                        true => call.answered(other, response, max_call, now),
                        // An UPDATE refreshes the session, and says nothing of the INVITE that may still ring.
                        false => call.refresh(response, max_call, now),
                    }
                    call.hold(holds);
                });
            }
            _ if !is_invite => {}
            ..200 => self.change(&key, now, |call| call.rings(other, now)),
            // The calling phone may try again in the same dialog (RFC 3261 sections 8.1.3.4 and 8.1.3.5, RFC 4028 section 7.3).
            300..=399 | 401 | 407 | 413 | 415 | 416 | 420 | 422 if !by_phone => {
                self.change(&key, now, |call| call.redirected(now));
            }
            _ => self.change(&key, now, |call| {
                // A refused INVITE within the call leaves it as it is.
                if call.rings_now() {
                    call.end(max_call, now);
                }
            }),
        }
    }

    pub fn poll_report(&mut self) -> Option<ObserverReport> {
        self.reports.pop_front()
    }

    /// A manager has recorded a report, or will never do it.
    pub fn confirmed(&mut self, key: Key, now: Instant) {
        match self.sent.remove(&key) {
            Some(call) => self.change(&call, now, Call::confirmed),
            None => self.phones.confirmed(key),
        }
    }

    /// The managers know that the call has ended.
    pub fn refuted(&mut self, key: Key, now: Instant) {
        let max_call = self.max_call;
        match self.sent.remove(&key) {
            Some(call) => self.change(&call, now, |call| {
                call.end(max_call, now);
                call.sends_end();
                call.confirmed();
            }),
            None => self.phones.confirmed(key),
        }
    }

    /// No manager has recorded a report; it is repeated after `wait`.
    pub fn failed(&mut self, key: Key, wait: Duration, now: Instant) {
        match self.sent.remove(&key) {
            Some(call) => self.change(&call, now, |call| call.failed(wait, now)),
            None => self.phones.failed(key, wait, now),
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let call = self.timers.first().map(|(at, _)| *at);
        [call, self.phones.poll_timeout()].into_iter().flatten().min()
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some((_, key)) = self.timers.first().filter(|(at, _)| *at <= now).cloned() {
            let Some(call) = self.calls.get_mut(&key) else { break };
            if let Some(report) = call.take_unconfirmed(now) {
                self.sent.remove(&report);
            }
            match call.expire(self.max_call, now) {
                true => self.remove(&key),
                false => self.change(&key, now, |_| {}),
            }
        }
        self.phones.handle_timeout(now);
        self.report_bindings(now);
    }

    #[cfg(test)]
    fn calls(&self) -> usize {
        self.calls.len()
    }

    /// Returns whether a call of this phone rings or lasts. It reads all calls, so it is for rare events.
    pub fn has_call(&self, phone: &Flow) -> bool {
        self.calls.values().any(|call| call.phone == Phone::of(phone) && !call.has_ended())
    }

    /// Returns the connections of the phones whose calls ring or are answered; 0 stands for UDP.
    pub fn connections_in_calls(&self) -> BTreeSet<u64> {
        let going_on = self.calls.values().filter(|call| !call.has_ended());
        going_on.map(|call| call.phone.connection).collect()
    }

    /// Returns how many calls and phones were not observed for lack of room since the last call.
    pub fn take_refused(&mut self) -> u64 {
        std::mem::take(&mut self.refused) + self.phones.take_refused()
    }

    fn hang_up(&mut self, transaction: Key, bye: &Message, phone: &Flow, by_phone: bool, now: Instant) {
        let Some((key, other)) = CallKey::of(bye, by_phone) else { return };
        if by_phone && !self.may_change(&key, transaction, phone, bye, true) {
            return;
        }
        let user = self.phones.user_within(phone, bye, by_phone);
        let named = || named_user(bye.to().ok()?.uri);
        self.end(key, other, user.or_else(|| if by_phone { None } else { named() }), phone, now);
    }

    /// Handles the upstream's response to a BYE of a phone. This dispatcher may not know the phone, because it has started since the
    /// call began, or because the phone sends from another port than before. But the other side has confirmed the end.
    fn hung_up(&mut self, key: CallKey, other: OtherParty, response: &Message, phone: &Flow, now: Instant) {
        if response.status().is_some_and(|status| (200..300).contains(&status)) {
            let user = response.from().ok().and_then(|party| named_user(party.uri));
            self.end(key, other, user, phone, now);
        }
    }

    /// Ends a call. `user`: whose it is if another dispatcher has observed it.
    fn end(
        &mut self,
        key: CallKey,
        other: OtherParty,
        user: Option<PresentityKey>,
        phone: &Flow,
        now: Instant,
    ) {
        match (self.calls.get(&key), user) {
            // A caller ends the surplus dialogs of a forked call (RFC 3261 section 13.2.2.4).
            (Some(call), _) if call.is_with_another(&other) => return,
            (Some(_), _) => {}
            (None, Some(user)) => {
                self.add(key.clone(), Call::new(user, Phone::of(phone), None, other.clone(), now))
            }
            (None, None) => return,
        }
        let max_call = self.max_call;
        self.change(&key, now, |call| {
            if !call.end_fork(&other, now) {
                call.end(max_call, now);
            }
        });
    }

    /// The phone shall stop ringing. It confirms that at once, unless it is gone. Other phones may have calls with the same Call-ID.
    fn cancel(&mut self, call_id: &str, invite: Key, now: Instant) {
        // A CANCEL has the key of its INVITE. Its flow would not find a call that rings over another connection of the phone's proxy.
        for key in self.calls_where(call_id, |_, call| call.invite == Some(invite)) {
            self.change(&key, now, |call| call.redirected(now));
        }
    }

    /// Ends what still rings after the final response to the same INVITE.
    fn end_other_forks(&mut self, invite: Key, response: &Message, now: Instant) {
        let answered = CallKey::of(response, false).map(|(key, _)| key);
        let is_other = |key: &CallKey, call: &Call| {
            call.invite == Some(invite) && call.rings_now() && answered.as_ref() != Some(key)
        };
        let max_call = self.max_call;
        for key in self.calls_where(response.call_id(), is_other) {
            self.change(&key, now, |call| call.end(max_call, now));
        }
    }

    fn calls_where(&self, call_id: &str, is_wanted: impl Fn(&CallKey, &Call) -> bool) -> Vec<CallKey> {
        let calls = self.calls.range(CallKey::first_of(call_id)..).take_while(|(key, _)| key.is_of(call_id));
        calls.filter(|(key, call)| is_wanted(key, call)).map(|(key, _)| key.clone()).collect()
    }

    /// Returns whether this phone takes part in the call. Colleagues know the Call-ID and tags of a ringing call.
    fn may_change(
        &self,
        key: &CallKey,
        transaction: Key,
        phone: &Flow,
        message: &Message,
        by_phone: bool,
    ) -> bool {
        let from_phone = message.is_request() == by_phone;
        self.calls.get(key).is_none_or(|call| {
            call.phone == Phone::of(phone)
                || self.phones.invited_user(transaction).as_ref() == Some(&call.user)
                || self.phones.user_within(phone, message, from_phone).as_ref() == Some(&call.user)
        })
    }

    /// Returns whose call a response to an INVITE belongs to, and the direction of the call if that is known.
    fn participant(
        &self,
        invite: Key,
        response: &Message,
        phone: &Flow,
        by_phone: bool,
    ) -> Option<(PresentityKey, Option<Direction>)> {
        if let Some(user) = self.phones.invited_user(invite) {
            return Some((user, Some(if by_phone { Direction::Recipient } else { Direction::Initiator })));
        }
        // A request within a call that another dispatcher has observed.
        let is_accepted = response.status().is_some_and(|status| status >= 200);
        let user = if is_accepted { self.phones.user_within(phone, response, !by_phone) } else { None };
        user.map(|user| (user, None))
    }

    fn add(&mut self, key: CallKey, call: Call) {
        if self.calls.len() >= self.max_calls {
            self.refused += 1;
            return;
        }
        self.timers.insert((call.due, key.clone()));
        self.calls.insert(key, call);
    }

    /// Changes a call, and reports it if managers have another state and no report is on its way.
    fn change(&mut self, key: &CallKey, now: Instant, change: impl FnOnce(&mut Call)) {
        let Some(call) = self.calls.get_mut(key) else { return };
        change(call);
        if call.needs_report(now) {
            let report = Key(u128::from(self.next_report));
            self.next_report = self.next_report.wrapping_add(1);
            self.sent.insert(report, key.clone());
            let change = call.report(key, report, now);
            self.reports.push_back(ObserverReport { key: report, user: call.user.clone(), change });
        }
        let due = call.next_timeout().max(now);
        self.timers.remove(&(call.due, key.clone()));
        call.due = due;
        self.timers.insert((due, key.clone()));
    }

    fn remove(&mut self, key: &CallKey) {
        let Some(call) = self.calls.remove(key) else { return };
        self.timers.remove(&(call.due, key.clone()));
        if let Some(report) = call.sent_report() {
            self.sent.remove(&report);
        }
    }

    fn report_bindings(&mut self, now: Instant) {
        while let Some(report) = self.phones.poll_report(Key(u128::from(self.next_report)), now) {
            self.next_report = self.next_report.wrapping_add(1);
            self.reports.push_back(report);
        }
    }
}

/// Returns the user in From or To. Asterisk writes the registered Contact into To.
fn named_user(uri: &str) -> Option<PresentityKey> {
    contact::restored(uri).map(|(user, _)| user).or_else(|| PresentityKey::of(uri))
}

#[cfg(test)]
mod tests;
