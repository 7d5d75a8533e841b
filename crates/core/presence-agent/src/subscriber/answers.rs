//! What the responses and the NOTIFYs of a server mean for a subscription (RFC 6665 sections 4.1.2 and 4.1.3).

use std::time::Duration;

use limits::GrowingPause;
use placement::timeouts;
use sip::header::subscription_state::Substate;
use sip::remote::{CONNECTION, SubscriberTag};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Message, Name};
use tracing::debug;

use super::dialog::Notifies;
use super::login::is_new_challenge;
use super::{AFTER_END, CHECK, EXPIRES, Occasion, Purpose, RemoteEvent, Step, Subscriber};
use crate::context::Context;
use crate::mutants::{Mutant, broken};
use crate::shard::Ended;

/// The most seconds that a 423 can raise a subscription to.
const MAX_EXPIRES: u32 = 86_400;
/// The first pauses after a refusal and after another error, and the longest pause.
const AFTER_REFUSAL: Duration = Duration::from_secs(15);
const AFTER_ERROR: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// A refresh precedes the end by more than a transaction lasts.
const MARGIN: Duration = timeouts::above(Duration::from_secs(40), TRANSACTION_LIFETIME);
/// How long a NOTIFY may follow the 2xx.
const NOTIFY_WAIT: Duration = Duration::from_secs(16);
/// The characters of a server's reason phrase that operators see.
const MAX_REASON: usize = 80;

impl<K: Clone + Ord> Subscriber<K> {
    /// Returns whether the response belongs to a request of this subscriber.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let now = cx.now.monotonic;
        let Some(completed) = self.clients.receive(response, now) else { return false };
        let number = completed.tag;
        let status = completed.status;
        let step = self.set_step(number, Step::Nothing);
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return true };
        let Step::Open { mut challenges, .. } = step else {
            let name = wanted.link.clone();
            self.remove(number);
            if !matches!(status, 408 | 430 | 503) {
                self.return_to_preferred(&name, now);
            }
            return true;
        };
        server.note_message(now);
        // The server cannot reach its dialogs over a connection that the dispatcher has replaced.
        if let Some((dialog, connection)) = wanted.dialog.as_ref().zip(connection(response))
            && server
                .connections
                .insert(dialog.dispatcher, connection)
                .is_some_and(|before| before != connection)
        {
            server.doubt(now);
        }
        if link.remote.account.is_some() && is_new_challenge(response, &challenges) {
            challenges.push(response.clone());
            self.handle_challenge(cx, number, challenges);
        } else if self.judge_link(number, response, !challenges.is_empty(), now) {
            self.handle_result(number, response, status, now);
        }
        true
    }

    /// Handles what a final response says about the server and the account. Returns whether the dialogs of the link continue.
    fn judge_link(&mut self, number: u64, response: &Message, has_password: bool, now: Instant) -> bool {
        let status = response.status().unwrap_or_default();
        let answer = || answer(response, status);
        let is_unavailable = matches!(status, 408 | 503) && self.is_test_of_server(number);
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return false };
        let has_account = link.remote.account.is_some();
        let is_watch = matches!(wanted.purpose, Purpose::Watch(_));
        match status {
            401 | 407 if has_account => {
                let failure = format!("it refuses the account ({}); check user and password", answer());
                !self.handle_failed_login(number, status, failure, now)
            }
            // FreeSWITCH answers a wrong password with 403. Other servers refuse single names so.
            403 if has_password && (!is_watch || wanted.is_established() || link.health.active == 0) => {
                let failure =
                    format!("it answers {}; check user, password and the rights of the account", answer());
                !self.handle_failed_login(number, status, failure, now)
            }
            403 if has_password => {
                self.test_account(number, now);
                true
            }
            // Without a password no log-in has failed, so the other groups and domains are not concerned.
            403 if has_account && link.health.active == 0 => {
                server.answered_at = Some(now);
                link.set_down(
                    format!("it answers {}; check that it admits this domain and the dispatchers", answer()),
                    now,
                );
                link.tried_since = now + MAX_PAUSE;
                link.needs_probe = false;
                let name = wanted.link.clone();
                self.end_login(&name, false);
                true
            }
            408 | 430 | 503 if wanted.purpose == Purpose::Unsubscribe => true,
            // The dispatcher answers 430 if it cannot connect.
            430 => {
                let failure = format!(
                    "the dispatcher cannot connect to {}; a refusal is in its log",
                    link.address_text()
                );
                self.lose(number, &failure, Duration::ZERO, now);
                false
            }
            _ if is_unavailable => !self.handle_unavailable(
                number,
                &format!("it answers {}", answer()),
                asked_pause(response),
                now,
            ),
            _ => {
                let is_served = !matches!(status, 408 | 503);
                server.answered_at = Some(now);
                // A server that refuses subscriptions may still answer OPTIONS.
                if is_served && (is_watch || link.health.wanted == 0) {
                    server.refused = None;
                }
                link.set_up();
                link.needs_probe = false;
                link.has_served |= is_watch;
                link.is_returning &= !is_watch;
                let name = wanted.link.clone();
                self.end_login(&name, has_password && is_served);
                true
            }
        }
    }

    /// Returns whether the NOTIFY belongs to a dialog that continues, or that the NOTIFY ends.
    pub fn handle_notify(&mut self, notify: &Message, tag: SubscriberTag, now: Instant) -> bool {
        let is_stray_accepted = broken(Mutant::StrayDialogStays);
        let Some((wanted, link, server)) = self.parts_with_server(tag.number) else {
            return is_stray_accepted;
        };
        let Some(dialog) = wanted.dialog.as_mut().filter(|dialog| dialog.is_for(notify, tag)) else {
            return is_stray_accepted;
        };
        let Purpose::Watch(key) = &wanted.purpose else { return true };
        server.note_message(now);
        if broken(Mutant::RepeatedCSeqIgnored) && dialog.is_repeated_by(notify) {
            return true;
        }
        // If the answer to a refresh is partial too, another refresh would not help.
        let needs_full_state = !wanted.awaits_notify && dialog.has_gap_before(notify);
        let was_forgotten = !dialog.is_repeated_by(notify) && dialog.note_version(notify);
        let previous_at = dialog.notified_at.replace(now);
        // A dialog from before the last doubt adds no reason for another pass.
        if was_forgotten
            && previous_at.is_some_and(|at| at > server.doubted_at)
            && !broken(Mutant::RestartUnnoticed)
        {
            debug!(server = &*link.server, "A server has forgotten a dialog; all dialogs are refreshed");
            server.doubt(now);
        }
        if wanted.awaits_notify && !wanted.topic.may_be_quiet() {
            dialog.notifies = Notifies::AfterEachRefresh;
        }
        let occasion = match wanted.active_since {
            None => Occasion::Begin,
            Some(_) if was_forgotten => Occasion::Begin,
            Some(_) if wanted.awaits_notify || dialog.is_repeated_by(notify) => Occasion::Repeat,
            Some(_) => Occasion::Report,
        };
        if !dialog.handle_notify(notify) {
            // Which state is newer is unknown. A new dialog begins with the present one.
            self.restart(tag.number, AFTER_END, None, now);
            return false;
        }
        let state = notify.subscription_state().ok().flatten();
        let event = match state.map(|state| state.state) {
            Some(Substate::Terminated) => {
                let text = notify.text(Name::SubscriptionState).unwrap_or_default().to_ascii_lowercase();
                match [Ended::Rejected, Ended::NoResource]
                    .into_iter()
                    .find(|reason| text.contains(reason.as_str()))
                {
                    Some(reason) => {
                        self.restart(tag.number, AFTER_REFUSAL, Some(RemoteEvent::Refused(reason)), now)
                    }
                    None => self.restart(
                        tag.number,
                        retry_after(&text).map_or(AFTER_END, |pause| pause.max(AFTER_END)),
                        None,
                        now,
                    ),
                }
                return true;
            }
            Some(Substate::Pending) => RemoteEvent::Pending,
            _ => RemoteEvent::Active { notify: notify.clone(), occasion },
        };
        let key = key.clone();
        if link.health.active == 0 || link.lacks_notify_for.as_deref() == Some(&*wanted.topic.to) {
            link.health.failure = None;
        }
        link.health.active += usize::from(wanted.active_since.is_none());
        link.health.absent -= usize::from(std::mem::take(&mut wanted.is_absent));
        wanted.active_since.get_or_insert(now);
        if let Some(expires) = state.and_then(|state| state.expires) {
            wanted.refresh_at = wanted.refresh_at.min(refresh_time(expires, now));
        }
        if needs_full_state {
            wanted.refresh_at = now;
        }
        let awaited = std::mem::take(&mut wanted.awaits_notify);
        let refresh_at = wanted.refresh_at;
        if matches!(wanted.step, Step::Due(at) if awaited || refresh_at < at) {
            self.set_step(tag.number, Step::Due(refresh_at));
        }
        self.events.push_back((key, event));
        true
    }

    /// Drops all dialogs of a link, and begins others.
    pub(super) fn end_dialogs(&mut self, name: &str, event: Option<RemoteEvent>, now: Instant) {
        for number in self.links.get(name).map(|link| link.subscriptions.clone()).unwrap_or_default() {
            self.subscriptions.entry(number).and_modify(|wanted| wanted.failures = 0);
            self.restart(number, AFTER_END, event.clone(), now);
        }
    }

    /// Drops the dialog, and begins another after a pause.
    pub(super) fn restart(&mut self, number: u64, pause: Duration, event: Option<RemoteEvent>, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        let Purpose::Watch(key) = &wanted.purpose else { return self.remove(number) };
        let is_absent = matches!(event, Some(RemoteEvent::Refused(Ended::NoResource)));
        link.health.absent += usize::from(is_absent);
        link.health.absent -= usize::from(std::mem::replace(&mut wanted.is_absent, is_absent));
        let active_since = wanted.active_since.take();
        if active_since.is_some_and(|since| since + CHECK <= now) {
            wanted.failures = 0;
        }
        let pause = GrowingPause::new(pause, MAX_PAUSE).nth(wanted.failures);
        // The last state is not shown during a long pause.
        let event = event.or((pause >= CHECK).then_some(RemoteEvent::Lost)).map(|event| (key.clone(), event));
        link.health.active -= usize::from(active_since.is_some());
        (wanted.dialog, wanted.awaits_notify, wanted.expires) = (None, false, EXPIRES);
        wanted.failures = wanted.failures.saturating_add(1);
        self.events.extend(event);
        self.set_step(number, Step::Due(now + pause));
    }

    /// Handles the final response for its own subscription.
    fn handle_result(&mut self, number: u64, response: &Message, status: u16, now: Instant) {
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return };
        if !matches!(wanted.purpose, Purpose::Watch(_)) {
            return self.remove(number);
        }
        let min_expires = response.text(Name::MinExpires).and_then(|text| text.trim().parse().ok());
        let raised =
            min_expires.filter(|min| wanted.expires == EXPIRES && (EXPIRES + 1..=MAX_EXPIRES).contains(min));
        match (status, raised) {
            (200..300, _) => {
                let granted = response.expires().ok().flatten().unwrap_or(wanted.expires).min(wanted.expires);
                if let Some(dialog) = &mut wanted.dialog {
                    dialog.expires_at = now + Duration::from_secs(granted.into());
                    dialog.has_failed_refresh = false;
                    if !dialog.handle_accepted(response) {
                        server.doubt(now);
                    }
                }
                // A pass leaves out the subscriptions with an open transaction.
                server.needs_pass |= wanted.sent_at < server.doubted_at;
                wanted.confirmed_at = wanted.sent_at;
                if wanted.active_since.is_some_and(|since| since < wanted.sent_at) {
                    server.refreshed_at = server.refreshed_at.max(Some(wanted.sent_at));
                }
                wanted.refresh_at = refresh_time(granted, now);
                let due = if wanted.awaits_notify {
                    wanted.refresh_at.min(now + NOTIFY_WAIT)
                } else {
                    wanted.refresh_at
                };
                self.set_step(number, Step::Due(due));
            }
            (423, Some(expires)) => {
                wanted.expires = expires;
                self.refresh(number, now);
            }
            _ if wanted.is_established() => self.handle_failed_refresh(number, response, status, now),
            _ => {
                let topic = &wanted.topic;
                let remedy = if status < 400 { "; redirects are not followed" } else { "" };
                // A PBX knows a user by only one of the user's addresses, and a parking slot has no mailbox.
                if status != 404 || link.health.active == 0 {
                    link.lacks_notify_for = None;
                    link.health.failure = Some(format!(
                        "{} for {} of {}{remedy}",
                        answer(response, status),
                        topic.package.name,
                        topic.to
                    ));
                }
                let (pause, event) = match status {
                    401 | 403 | 407 | 603 => (AFTER_REFUSAL, RemoteEvent::Refused(Ended::Rejected)),
                    404 | 410 | 489 | 604 => (AFTER_REFUSAL, RemoteEvent::Refused(Ended::NoResource)),
                    _ => (AFTER_ERROR, RemoteEvent::Lost),
                };
                self.restart(number, pause.max(asked_pause(response)), Some(event), now);
            }
        }
    }

    /// After most failures the subscription is valid until it expires (RFC 6665 section 4.1.2.2), so the refresh is repeated. The second
    /// failure leads to a new dialog, because some servers answer an unknown dialog with another status than 481.
    fn handle_failed_refresh(&mut self, number: u64, response: &Message, status: u16, now: Instant) {
        let Some((wanted, _, server)) = self.parts_with_server(number) else { return };
        let Some(dialog) = &mut wanted.dialog else { return };
        debug!(status, to = wanted.topic.to, "A server has refused a refresh");
        let pause = asked_pause(response);
        let retry_at = now + pause.max(AFTER_ERROR);
        let has_ended = matches!(status, 404 | 405 | 410 | 416 | 480..=485 | 489 | 501 | 604);
        if !has_ended && !dialog.has_failed_refresh && retry_at < dialog.expires_at {
            dialog.has_failed_refresh = true;
            wanted.awaits_notify = false;
            wanted.refresh_at = retry_at;
            self.set_step(number, Step::Due(retry_at));
            return;
        }
        // A dialog from before the last doubt adds no reason for another pass.
        if wanted.confirmed_at >= server.doubted_at && !broken(Mutant::RestartUnnoticed) {
            server.doubt(now);
        }
        // The server has probably given up a NOTIFY that did not arrive.
        let lost = wanted.active_since.is_none().then_some(RemoteEvent::Lost);
        self.restart(number, pause.max(AFTER_END), lost, now);
    }
}

/// Returns the Retry-After of a response; zero if it has none.
fn asked_pause(response: &Message) -> Duration {
    Duration::from_secs(response.retry_after().unwrap_or_default().into()).min(MAX_PAUSE)
}

/// Returns the status and the reason phrase of a response, for operators.
fn answer(response: &Message, status: u16) -> String {
    let reason: String = response.reason().chars().filter(|one| !one.is_control()).take(MAX_REASON).collect();
    format!("{status} {reason}")
}

/// Returns the number of the dispatcher's connection on which a response arrived.
fn connection(response: &Message) -> Option<u64> {
    str::from_utf8(response.extension(CONNECTION)?).ok()?.parse().ok()
}

/// Returns when to refresh a subscription that lasts so many seconds; at most once per second.
fn refresh_time(seconds: u32, now: Instant) -> Instant {
    let lifetime = Duration::from_secs(seconds.into());
    now + (lifetime - MARGIN.min(lifetime / 2)).max(Duration::from_secs(1))
}

/// Returns the parameter `retry-after` of a Subscription-State in lower case.
fn retry_after(state: &str) -> Option<Duration> {
    let (_, value) = state
        .split(';')
        .filter_map(|parameter| parameter.split_once('='))
        .find(|(name, _)| name.trim() == "retry-after")?;
    value.trim().parse().ok().map(Duration::from_secs)
}
