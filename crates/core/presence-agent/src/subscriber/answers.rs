//! What the responses, the NOTIFYs and the silence of a server mean for a subscription, and for all subscriptions at that server.

use std::collections::BTreeSet;
use std::time::Duration;

use sip::digest::Challenge;
use sip::header::subscription_state::State;
use sip::remote::{CONNECTION, SubscriberTag};
use sip::{Instant, Message, Name};

use super::dialog::RemoteDialog;
use super::remote::Loss;
use super::{
    AFTER_END, AFTER_REFUSAL, CHECK, EXPIRES, MAX_EXPIRES, MAX_PAUSE, Purpose, RemoteEvent, Step, Subscriber,
};
use crate::context::Context;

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
        let (number, status) = (completed.tag, completed.status);
        let Step::Open { challenges, .. } = self.set_step(number, Step::Nothing) else { return true };
        self.note_connection(number, response, now);
        let Some((wanted, link)) = self.parts(number) else { return true };
        let reason: String =
            response.reason().chars().filter(|one| !one.is_control()).take(MAX_REASON).collect();
        let (answer, has_account) = (format!("{status} {reason}"), link.remote.account.is_some());
        let challenge = Challenge::of(response)
            .filter(|challenge| has_account && (challenges == 0 || challenges == 1 && challenge.is_stale));
        let was_established = wanted.is_established();
        let min_expires = response.text(Name::MinExpires).and_then(|text| text.trim().parse().ok());
        link.heard_at = Some(now);

        match status {
            _ if challenge.is_some() => {
                self.send(cx, number, challenge.map(|challenge| (challenge, challenges + 1)))
            }
            _ if wanted.purpose == Purpose::Unsubscribe => self.remove(number),
            // The dispatcher answers 430 if it cannot connect.
            430 => self.lose(
                number,
                Loss::Unreachable("the dispatcher cannot connect to it; see the dispatcher's log".into()),
                now,
            ),
            408 | 503 if !was_established || status == 503 => {
                self.lose(number, Loss::Unreachable(format!("it answers {answer}")), now)
            }
            401 | 407 if has_account => self.lose(
                number,
                Loss::WrongAccount(format!("it refuses the account ({answer}); check user and password")),
                now,
            ),
            403 if has_account && link.health.active == 0 => {
                self.lose(
                    number,
                    Loss::WrongAccount(format!(
                        "it answers {answer}; check user, password and the rights of the account"
                    )),
                    now,
                );
            }
            _ if wanted.purpose == Purpose::Probe => {
                link.set_up();
                self.remove(number);
            }
            200..300 => {
                link.set_up();
                wanted.failures *= u32::from(!was_established);
                wanted.dialog.iter_mut().for_each(|dialog| dialog.handle_accepted(response));
                wanted.refresh_at = refresh_time(
                    response.expires().ok().flatten().unwrap_or(wanted.expires).min(wanted.expires),
                    now,
                );
                let due = if wanted.awaits_notify { now + NOTIFY_WAIT } else { wanted.refresh_at };
                self.set_step(number, Step::Due(due));
            }
            423 if min_expires.is_some_and(|min| (wanted.expires + 1..=MAX_EXPIRES).contains(&min)) => {
                link.set_up();
                wanted.expires = min_expires.unwrap_or(EXPIRES);
                self.refresh(number, now);
            }
            _ if was_established => {
                link.set_up();
                self.restart(number, AFTER_END, None, now);
                self.refresh_all(number, now);
            }
            _ => {
                link.set_up();
                let remedy = if status < 400 { "; redirects are not followed" } else { "" };
                link.health.failure = Some(format!(
                    "{} for {} of {}{remedy}",
                    answer, wanted.topic.package.name, wanted.topic.to
                ));
                let event = match status {
                    401 | 403 | 407 | 603 => RemoteEvent::Refused("rejected"),
                    404 | 410 | 489 | 604 => RemoteEvent::Refused("noresource"),
                    _ => RemoteEvent::Lost,
                };
                self.restart(number, AFTER_REFUSAL, Some(event), now);
            }
        }
        true
    }

    /// Returns whether the NOTIFY belongs to a dialog that continues, or that the NOTIFY ends.
    pub fn handle_notify(&mut self, notify: &Message, tag: SubscriberTag, now: Instant) -> bool {
        let Some((wanted, link)) = self.parts(tag.number) else { return false };
        let Some(dialog) = wanted.dialog.as_mut().filter(|dialog| dialog.is_for(notify, tag)) else {
            return false;
        };
        let Purpose::Watch(key) = &wanted.purpose else { return true };
        link.heard_at = Some(now);
        if !dialog.handle_notify(notify) {
            // Which state is newer is unknown. A new dialog begins with the present one.
            self.restart(tag.number, AFTER_END, None, now);
            return false;
        }
        let state = notify.subscription_state().ok().flatten();
        let event = match state.map(|state| state.state) {
            Some(State::Terminated) => {
                let text = notify.text(Name::SubscriptionState).unwrap_or_default().to_ascii_lowercase();
                match ["rejected", "noresource"].into_iter().find(|reason| text.contains(reason)) {
                    Some(reason) => {
                        self.restart(tag.number, AFTER_REFUSAL, Some(RemoteEvent::Refused(reason)), now)
                    }
                    None => self.restart(tag.number, AFTER_END, None, now),
                }
                return true;
            }
            Some(State::Pending) => RemoteEvent::Pending,
            _ => RemoteEvent::Active { notify: notify.clone(), is_first: !wanted.is_active },
        };
        let key = key.clone();
        link.health.active += usize::from(!std::mem::replace(&mut wanted.is_active, true));
        if let Some(expires) = state.and_then(|state| state.expires) {
            wanted.refresh_at = wanted.refresh_at.min(refresh_time(expires, now));
        }
        let (awaited, refresh_at) = (std::mem::take(&mut wanted.awaits_notify), wanted.refresh_at);
        if matches!(wanted.step, Step::Due(at) if awaited || refresh_at < at) {
            self.set_step(tag.number, Step::Due(refresh_at));
        }
        self.events.push_back((key, event));
        true
    }

    /// Refreshes the dialogs of a dispatcher that has opened a new connection to the server, which cannot reach them any more.
    fn note_connection(&mut self, number: u64, response: &Message, now: Instant) {
        let connection =
            response.extension(CONNECTION).and_then(|value| str::from_utf8(value).ok()?.parse().ok());
        let Some(((wanted, link), connection)) = self.parts(number).zip(connection) else { return };
        let Some(dispatcher) = wanted.dialog.as_ref().map(|dialog| dialog.dispatcher) else { return };
        if link.connections.insert(dispatcher, connection).is_some_and(|before| before != connection) {
            let due = link.due.clone();
            self.refresh_those(due, |dialog| dialog.dispatcher == dispatcher, now);
        }
    }

    fn refresh_those(
        &mut self,
        due: BTreeSet<(Instant, u64)>,
        is_meant: impl Fn(&RemoteDialog) -> bool,
        now: Instant,
    ) {
        for (_, number) in due {
            let dialog = self.subscriptions.get(&number).and_then(|wanted| wanted.dialog.as_ref());
            if dialog.is_some_and(|dialog| dialog.is_established() && is_meant(dialog)) {
                self.refresh(number, now);
            }
        }
    }

    pub(super) fn handle_silence(&mut self, number: u64, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        match link.heard_at.is_some_and(|at| at > wanted.sent_at) {
            true => self.restart(number, AFTER_END, Some(RemoteEvent::Lost), now),
            false => {
                let server =
                    link.server().map(|server| format!("{} over {}", server.address, server.transport));
                self.lose(
                    number,
                    Loss::Unreachable(format!("{} does not answer", server.unwrap_or_default())),
                    now,
                );
            }
        }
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
        let pause = pause.saturating_mul(2u32.saturating_pow(wanted.failures)).min(MAX_PAUSE);
        // The last state is not shown during a long pause.
        let event = event.or((pause >= CHECK).then_some(RemoteEvent::Lost)).map(|event| (key.clone(), event));
        link.health.active -= usize::from(std::mem::take(&mut wanted.is_active));
        (wanted.dialog, wanted.awaits_notify, wanted.failures) =
            (None, false, wanted.failures.saturating_add(1));
        self.events.extend(event);
        self.set_step(number, Step::Due(now + pause));
    }

    /// Refreshes the other dialogs at a server that has forgotten this one, unless the failed refresh was part of such a pass.
    fn refresh_all(&mut self, number: u64, now: Instant) {
        let Some((_, link)) = self.parts(number) else { return };
        let is_in_pass = link.due.first().is_some_and(|(at, _)| *at == link.refreshed_all_at);
        if is_in_pass || link.refreshed_all_at != Instant(0) && now < link.refreshed_all_at + CHECK / 2 {
            return;
        }
        link.refreshed_all_at = now;
        let due = link.due.clone();
        self.refresh_those(due, |_| true, now);
    }
}

/// Returns when to refresh a subscription that lasts so many seconds; at most once per second.
fn refresh_time(seconds: u32, now: Instant) -> Instant {
    let lifetime = Duration::from_secs(seconds.into());
    now + (lifetime - MARGIN.min(lifetime / 2)).max(Duration::from_secs(1))
}
