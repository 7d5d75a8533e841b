//! What the responses, the NOTIFYs and the silence of a server mean for a subscription, and for all subscriptions at that server.

use std::time::Duration;

use sip::digest::Challenge;
use sip::header::subscription_state::Substate;
use sip::remote::{CONNECTION, SubscriberTag};
use sip::{Instant, Message, Name};

use super::remote::{Link, Loss};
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
const MARGIN: Duration = Duration::from_secs(40);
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
        let Step::Open { challenges, .. } = self.set_step(number, Step::Nothing) else { return true };
        let Some((wanted, link)) = self.parts(number) else { return true };
        link.note_message(now);
        // The server cannot reach its dialogs over a connection that the dispatcher has replaced.
        if let Some((dialog, connection)) = wanted.dialog.as_ref().zip(connection(response))
            && link
                .connections
                .insert(dialog.dispatcher, connection)
                .is_some_and(|before| before != connection)
        {
            link.doubt(now);
        }
        let challenge = Challenge::of(response).filter(|challenge| {
            link.remote.account.is_some() && (challenges == 0 || challenges == 1 && challenge.is_stale)
        });
        // A request in a dialog, or the first request, shows the state of the server. Others may fail because of their user.
        let is_test = wanted.is_established() || !link.has_served || wanted.purpose == Purpose::Probe;

        if let Some(challenge) = challenge {
            match cx.now.has_lease() {
                true => self.send(cx, number, Some((challenge, challenges + 1))),
                false => self.refresh(number, now),
            }
        } else if wanted.purpose == Purpose::Unsubscribe {
            if status < 300 {
                link.set_up();
            }
            self.remove(number);
        } else if let Some(loss) = loss(response, status, link, is_test) {
            self.lose(number, loss, now);
        } else if wanted.purpose == Purpose::Probe {
            link.set_up();
            self.remove(number);
        } else {
            link.set_serving();
            self.handle_result(number, response, status, now);
        }
        true
    }

    /// Returns whether the NOTIFY belongs to a dialog that continues, or that the NOTIFY ends.
    pub fn handle_notify(&mut self, notify: &Message, tag: SubscriberTag, now: Instant) -> bool {
        let is_stray_accepted = broken(Mutant::StrayDialogStays);
        let Some((wanted, link)) = self.parts(tag.number) else { return is_stray_accepted };
        let Some(dialog) = wanted.dialog.as_mut().filter(|dialog| dialog.is_for(notify, tag)) else {
            return is_stray_accepted;
        };
        let Purpose::Watch(key) = &wanted.purpose else { return true };
        link.note_message(now);
        if broken(Mutant::RepeatedCSeqIgnored) && dialog.is_repeated_by(notify) {
            return true;
        }
        let occasion = match wanted.active_since {
            None => Occasion::Begin,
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
        link.health.failure.take_if(|failure| {
            link.health.active == 0 || *failure == super::requests::missing_notify(&wanted.topic.to)
        });
        link.health.active += usize::from(wanted.active_since.is_none());
        link.health.absent -= usize::from(std::mem::take(&mut wanted.is_absent));
        wanted.active_since.get_or_insert(now);
        if let Some(expires) = state.and_then(|state| state.expires) {
            wanted.refresh_at = wanted.refresh_at.min(refresh_time(expires, now));
        }
        let awaited = std::mem::take(&mut wanted.awaits_notify);
        let refresh_at = wanted.refresh_at;
        if matches!(wanted.step, Step::Due(at) if awaited || refresh_at < at) {
            self.set_step(tag.number, Step::Due(refresh_at));
        }
        self.events.push_back((key, event));
        true
    }

    /// Handles the timeout of a request.
    pub(super) fn handle_silence(&mut self, number: u64, now: Instant) {
        let Some((_, link)) = self.parts(number) else { return };
        if !link.is_silent(now) || broken(Mutant::SilenceIsNoLoss) {
            return self.restart(number, AFTER_END, Some(RemoteEvent::Lost), now);
        }
        let server = link.server().map(|server| format!("{} over {}", server.address, server.transport));
        self.lose(number, Loss::Unreachable(format!("{} does not answer", server.unwrap_or_default())), now);
    }

    /// Ends all dialogs at the server of a subscription. That subscription is tried last, because it may be the cause.
    pub(super) fn lose(&mut self, number: u64, loss: Loss, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        link.set_lost(loss, now);
        let name = wanted.link.clone();
        self.end_dialogs(&name, now);
        self.set_step(number, Step::Due(now + AFTER_END * 2));
    }

    pub(super) fn end_dialogs(&mut self, name: &str, now: Instant) {
        for number in self.links.get(name).map(|link| link.subscriptions.clone()).unwrap_or_default() {
            self.subscriptions.entry(number).and_modify(|wanted| wanted.failures = 0);
            self.restart(number, AFTER_END, Some(RemoteEvent::Lost), now);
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
        let pause = pause.saturating_mul(2u32.saturating_pow(wanted.failures)).min(MAX_PAUSE);
        // The last state is not shown during a long pause.
        let event = event.or((pause >= CHECK).then_some(RemoteEvent::Lost)).map(|event| (key.clone(), event));
        link.health.active -= usize::from(active_since.is_some());
        (wanted.dialog, wanted.awaits_notify, wanted.expires) = (None, false, EXPIRES);
        wanted.failures = wanted.failures.saturating_add(1);
        self.events.extend(event);
        self.set_step(number, Step::Due(now + pause));
    }

    /// Handles the final response to a SUBSCRIBE of a server that serves.
    fn handle_result(&mut self, number: u64, response: &Message, status: u16, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        let min_expires = response.text(Name::MinExpires).and_then(|text| text.trim().parse().ok());
        let raised =
            min_expires.filter(|min| wanted.expires == EXPIRES && (EXPIRES + 1..=MAX_EXPIRES).contains(min));
        match (status, raised) {
            (200..300, _) => {
                if wanted.dialog.as_mut().is_some_and(|dialog| !dialog.handle_accepted(response)) {
                    link.doubt(now);
                }
                // A pass leaves out the subscriptions with an open transaction.
                link.needs_pass |= wanted.sent_at < link.doubted_at;
                let granted = response.expires().ok().flatten().unwrap_or(wanted.expires).min(wanted.expires);
                (wanted.confirmed_at, wanted.refresh_at) = (wanted.sent_at, refresh_time(granted, now));
                let due = if wanted.awaits_notify { now + NOTIFY_WAIT } else { wanted.refresh_at };
                self.set_step(number, Step::Due(due));
            }
            (423, Some(expires)) => {
                wanted.expires = expires;
                self.refresh(number, now);
            }
            _ if wanted.is_established() => {
                // A dialog from before the last doubt adds no reason for another pass.
                if wanted.confirmed_at >= link.doubted_at && !broken(Mutant::RestartUnnoticed) {
                    link.doubt(now);
                }
                self.restart(number, AFTER_END, None, now);
            }
            _ => {
                let topic = &wanted.topic;
                let remedy = if status < 400 { "; redirects are not followed" } else { "" };
                // A PBX knows a user by only one of the user's addresses, and a parking slot has no mailbox.
                if status != 404 || link.health.active == 0 {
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
                self.restart(number, pause, Some(event), now);
            }
        }
    }
}

/// Returns why a response ends all subscriptions at its server, if it does.
fn loss(response: &Message, status: u16, link: &Link, is_test: bool) -> Option<Loss> {
    let answer = || answer(response, status);
    let has_account = link.remote.account.is_some();
    Some(match status {
        // The dispatcher answers 430 if it cannot connect.
        430 => {
            let server = link.server().map(|server| format!("{} over {}", server.address, server.transport));
            Loss::Unreachable(format!(
                "the dispatcher cannot connect to {}; a refusal is in its log",
                server.unwrap_or_default()
            ))
        }
        408 | 503 if is_test => Loss::Unreachable(format!("it answers {}", answer())),
        401 | 407 if has_account => {
            Loss::WrongAccount(format!("it refuses the account ({}); check user and password", answer()))
        }
        // FreeSWITCH answers a wrong password with 403.
        403 if has_account && (is_test || link.health.active == 0) => Loss::WrongAccount(format!(
            "it answers {}; check user, password and the rights of the account",
            answer()
        )),
        _ => return None,
    })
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
