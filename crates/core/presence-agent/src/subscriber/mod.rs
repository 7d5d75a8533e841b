//! The subscriptions of this manager at other servers: PBXs, and the presence services of peers (RFC 6665 section 4.1).
//!
//! The dialogs are local. The next leader or owner subscribes anew and gets the full state; the old dialog ends with the 481 to its
//! next NOTIFY. Requests go through a dispatcher ([`sip::remote`]), and are paced for each server.
//!
//! Every [`CHECK`] the subscription that is next in turn is refreshed early. No answer means that the server is lost, and a 481 that
//! it has restarted and forgotten the other dialogs too.

mod dialog;
mod remote;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dialog::RemoteDialog;
pub(crate) use dialog::Topic;
use presence::package::{self, Package};
use remote::{Link, Loss};
pub use remote::{Remote, RemoteHealth};
use sip::digest::Challenge;
use sip::header::subscription_state::State;
use sip::remote::{CONNECTION, SubscriberTag};
use sip::transaction::{ClientOutput, ClientTransactions};
use sip::{Instant, Message, Name};

use crate::agent::{LinkId, Output};
use crate::config::Config;
use crate::context::Context;
use crate::requests::publish::charset;

/// Keeps one subscription for each key that its user has added, and repeats it after every failure.
///
/// Call [`Self::tick`] ten times per second, and read [`Self::poll_event`] after each call.
pub(crate) struct Subscriber<K> {
    /// By the name of the server.
    links: BTreeMap<Arc<str>, Link>,
    subscriptions: BTreeMap<u64, Wanted<K>>,
    numbers: BTreeMap<K, u64>,
    count: u64,
    dispatchers: BTreeMap<SocketAddr, LinkId>,
    clients: ClientTransactions<u64>,
    events: VecDeque<(K, RemoteEvent)>,
}

/// What became of a subscription.
#[derive(Debug)]
pub(crate) enum RemoteEvent {
    /// A NOTIFY of an active subscription. `is_first`: it is the first of its dialog.
    Active {
        notify: Message,
        is_first: bool,
    },
    Pending,
    /// The server has refused or ended the subscription, with a reason of RFC 6665 section 4.1.3.
    Refused(&'static str),
    /// The state is unknown until the next attempt succeeds.
    Lost,
}

struct Wanted<K> {
    purpose: Purpose<K>,
    link: Arc<str>,
    topic: Topic,
    dialog: Option<RemoteDialog>,
    expires: u32,
    /// Its entry in [`Link::due`], or its open transaction.
    step: Step,
    sent_at: Instant,
    refresh_at: Instant,
    /// The last SUBSCRIBE was not followed by a NOTIFY yet.
    awaits_notify: bool,
    is_active: bool,
    /// Attempts since the last successful refresh.
    failures: u32,
}

#[derive(PartialEq)]
enum Purpose<K> {
    Watch(K),
    Unsubscribe,
    /// OPTIONS, for a server without a dialog.
    Probe,
}

enum Step {
    Due(Instant),
    Open { branch: Arc<str>, challenges: u8 },
    Nothing,
}

const CHECK: Duration = Duration::from_secs(10);
/// The seconds asked for, and the most that a 423 can raise them to. A dialog that is left behind lasts that long.
const EXPIRES: u32 = 300;
const MAX_EXPIRES: u32 = 86_400;
/// A refresh precedes the end by more than a transaction lasts.
const MARGIN: Duration = Duration::from_secs(40);
/// How long a NOTIFY may follow the 2xx.
const NOTIFY_WAIT: Duration = Duration::from_secs(16);
/// The pauses after a dialog has ended and after a refusal. They double with each failure.
const AFTER_END: Duration = Duration::from_millis(100);
const AFTER_REFUSAL: Duration = Duration::from_secs(15);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// The characters of a server's reason phrase that operators see.
const MAX_REASON: usize = 80;

impl<K: Clone + Ord> Subscriber<K> {
    pub fn new(config: &Config) -> Subscriber<K> {
        Subscriber {
            links: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            numbers: BTreeMap::new(),
            count: 0,
            dispatchers: BTreeMap::new(),
            clients: ClientTransactions::new(config.limits.client_transactions),
            events: VecDeque::new(),
        }
    }

    /// Adds a server or changes its settings. The dialogs continue if their address and the account stay.
    pub fn set_remote(&mut self, name: &str, remote: &Remote, now: Instant) {
        let link = self.links.entry(name.into()).or_default();
        let place = link.server().and_then(|used| remote.servers.iter().position(|server| server == used));
        let was_removed = std::mem::take(&mut link.is_removed);
        let continues = place.is_some() && link.remote.account == remote.account && !was_removed;
        link.set_remote(remote.clone(), place.unwrap_or_default());
        if !continues {
            link.try_anew();
            // The subscriptions of a removed server are ending anyway.
            if !was_removed {
                self.end_dialogs(name, now);
            }
        }
    }

    /// Ends the subscriptions at a server, and stops testing it.
    pub fn remove_remote(&mut self, name: &str, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        link.is_removed = true;
        for number in link.subscriptions.clone() {
            self.end(number, now);
        }
    }

    /// Takes the connected dispatchers. A dialog whose dispatcher has gone or restarted is refreshed through another one.
    pub fn set_dispatchers(&mut self, dispatchers: &BTreeMap<SocketAddr, LinkId>, now: Instant) {
        let before = std::mem::replace(&mut self.dispatchers, dispatchers.clone());
        self.links
            .values_mut()
            .for_each(|link| link.connections.retain(|dispatcher, _| dispatchers.contains_key(dispatcher)));
        let has_changed =
            |dialog: &RemoteDialog| before.get(&dialog.dispatcher) != dispatchers.get(&dialog.dispatcher);
        let affected =
            self.subscriptions.iter().filter(|(_, wanted)| wanted.dialog.as_ref().is_some_and(has_changed));
        for number in affected.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.refresh(number, now);
        }
    }

    pub fn subscribe(&mut self, key: K, remote: &str, topic: Topic, now: Instant) {
        if !self.numbers.contains_key(&key) && self.links.contains_key(remote) {
            let number = self.add(Purpose::Watch(key.clone()), remote, topic, now);
            self.numbers.insert(key, number);
        }
    }

    pub fn unsubscribe(&mut self, key: &K, now: Instant) {
        if let Some(number) = self.numbers.get(key) {
            self.end(*number, now);
        }
    }

    pub fn health(&self, remote: &str) -> Option<&RemoteHealth> {
        self.links.get(remote).map(|link| &link.health)
    }

    pub fn poll_event(&mut self) -> Option<(K, RemoteEvent)> {
        self.events.pop_front()
    }

    /// Sends the requests that are due. Without the lease another node may have the same subscriptions, so the requests wait.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        self.clients.handle_timeout(now);
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, number) => {
                    let dialog = self.subscriptions.get(number).and_then(|wanted| wanted.dialog.as_ref());
                    if let Some(dialog) = dialog {
                        cx.outbox.push(Output::Send { next_hop: dialog.dispatcher, bytes });
                    }
                }
                ClientOutput::TimedOut(number) => self.handle_silence(number, now),
            }
        }
        self.links.retain(|_, link| !link.is_removed || !link.subscriptions.is_empty());
        for name in self.links.keys().cloned().collect::<Vec<_>>() {
            self.check(&name, now);
            while cx.now.has_lease()
                && self.clients.has_room()
                && let Some(number) = self.links.get_mut(&name).and_then(|link| link.take_due(now))
            {
                self.handle_due(cx, number);
            }
        }
    }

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

    /// Tests a server by an early refresh, or by OPTIONS if no subscription has a dialog or is due.
    fn check(&mut self, name: &Arc<str>, now: Instant) {
        let Some(link) = self.links.get_mut(name).filter(|link| link.next_check <= now && !link.is_removed)
        else {
            return;
        };
        link.next_check = now + CHECK;
        let is_busy = link.open_transactions > 0 || link.due.first().is_some_and(|(at, _)| *at <= now);
        let is_settled = |number: &u64| {
            self.subscriptions
                .get(number)
                .is_some_and(|wanted| wanted.is_established() && !wanted.awaits_notify)
        };
        match link.due.iter().map(|(_, number)| *number).find(is_settled) {
            _ if is_busy => {}
            Some(number) => self.refresh(number, now),
            None => {
                let (from, host) =
                    (link.remote.from.clone(), link.server().map_or("", |server| &server.host));
                let topic = Topic { to: format!("sip:{host}"), from, package: package::presence() };
                self.add(Purpose::Probe, name, topic, now);
            }
        }
    }

    fn handle_due(&mut self, cx: &mut Context<'_>, number: u64) {
        let Some((wanted, link)) = self.parts(number) else { return };
        wanted.step = Step::Nothing;
        if !wanted.awaits_notify {
            return self.send(cx, number, None);
        }
        link.health.failure = Some(format!(
            "no NOTIFY for {}; check that it reaches the dispatcher's advertised address",
            wanted.topic.to
        ));
        self.restart(number, AFTER_REFUSAL, Some(RemoteEvent::Lost), cx.now.monotonic);
    }

    /// `challenged`: the challenge to answer, and the number of challenges to this request so far.
    fn send(&mut self, cx: &mut Context<'_>, number: u64, challenged: Option<(Challenge<'_>, u8)>) {
        let (now, branch) = (cx.now.monotonic, cx.outbox.next_branch());
        let Some(wanted) = self.subscriptions.get_mut(&number) else { return };
        let Some(link) = self.links.get(&wanted.link) else { return };
        let used = wanted
            .dialog
            .as_ref()
            .map(|dialog| dialog.dispatcher)
            .filter(|used| self.dispatchers.contains_key(used));
        let random = u128::from_be_bytes(cx.keys.tags.own_key(&branch).0);
        let any = || self.dispatchers.keys().nth(random as usize % self.dispatchers.len().max(1)).copied();
        let (Some(dispatcher), Some(server)) = (used.or_else(any), link.server()) else {
            let cause = if link.server().is_some() {
                "no dispatcher is connected"
            } else {
                "it has no usable address"
            };
            return self.lose(number, Loss::Unreachable(cause.into()), now);
        };
        let tag = SubscriberTag { manager: cx.config.rank.0, group: cx.config.group.0, number, random };
        let dialog = wanted.dialog.get_or_insert_with(|| RemoteDialog::new(tag, dispatcher));
        dialog.dispatcher = dispatcher;

        let (topic, method) =
            (&wanted.topic, if wanted.purpose == Purpose::Probe { "OPTIONS" } else { "SUBSCRIBE" });
        let mut lines = Vec::new();
        match (&link.remote.account, &challenged) {
            (Some(account), Some((challenge, _))) => {
                lines.push(challenge.answer(
                    account,
                    method,
                    &dialog.addressing(topic).request_uri,
                    &format!("{random:x}"),
                ));
            }
            (Some(_), None) => {}
            (None, _) => lines.push((Name::PAssertedIdentity, format!("<{}>", topic.from))),
        }
        if wanted.purpose != Purpose::Probe {
            let expires = if wanted.purpose == Purpose::Unsubscribe { 0 } else { wanted.expires };
            let (event, accept) = (topic.package.name.to_owned(), topic.package.default_type().to_owned());
            lines.extend([
                (Name::Event, event),
                (Name::Accept, accept),
                (Name::Expires, expires.to_string()),
            ]);
            wanted.awaits_notify = expires > 0;
        }
        let via = format!("SIP/2.0/TCP {};branch={branch}", cx.config.sent_by);
        let bytes = dialog.request(method, topic, [via, server.route(&cx.keys.remote)], &lines);
        wanted.sent_at = now;
        if self
            .clients
            .start(branch.clone(), bytes.clone(), server.transport.reliable(), number, now)
            .is_err()
        {
            return self.refresh(number, now);
        }
        self.set_step(number, Step::Open { branch, challenges: challenged.map_or(0, |(_, count)| count) });
        cx.outbox.push(Output::Send { next_hop: dispatcher, bytes });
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

    fn handle_silence(&mut self, number: u64, now: Instant) {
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
    fn lose(&mut self, number: u64, loss: Loss, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        link.set_lost(loss, now);
        let name = wanted.link.clone();
        self.end_dialogs(&name, now);
        self.set_step(number, Step::Due(now + AFTER_END * 2));
    }

    fn end_dialogs(&mut self, name: &str, now: Instant) {
        for number in self.links.get(name).map(|link| link.subscriptions.clone()).unwrap_or_default() {
            self.subscriptions.entry(number).and_modify(|wanted| wanted.failures = 0);
            self.restart(number, AFTER_END, Some(RemoteEvent::Lost), now);
        }
    }

    /// Drops the dialog, and begins another after a pause.
    fn restart(&mut self, number: u64, pause: Duration, event: Option<RemoteEvent>, now: Instant) {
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

    fn refresh(&mut self, number: u64, now: Instant) {
        self.subscriptions.entry(number).and_modify(|wanted| wanted.awaits_notify = false);
        self.set_step(number, Step::Due(now));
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

    fn add(&mut self, purpose: Purpose<K>, remote: &str, topic: Topic, now: Instant) -> u64 {
        self.count += 1;
        if let Some(link) = self.links.get_mut(remote) {
            link.subscriptions.insert(self.count);
            link.health.wanted += usize::from(purpose != Purpose::Probe);
        }
        let wanted = Wanted {
            purpose,
            link: remote.into(),
            topic,
            dialog: None,
            expires: EXPIRES,
            step: Step::Nothing,
            sent_at: now,
            refresh_at: now + MAX_PAUSE,
            awaits_notify: false,
            is_active: false,
            failures: 0,
        };
        self.subscriptions.insert(self.count, wanted);
        self.set_step(self.count, Step::Due(now));
        self.count
    }

    /// Unsubscribes if there is a dialog.
    fn end(&mut self, number: u64, now: Instant) {
        let Some((wanted, link)) = self.parts(number) else { return };
        let is_established = wanted.is_established();
        if let Purpose::Watch(key) = std::mem::replace(&mut wanted.purpose, Purpose::Unsubscribe) {
            link.health.wanted -= 1;
            link.health.active -= usize::from(std::mem::take(&mut wanted.is_active));
            self.numbers.remove(&key);
        }
        if is_established { self.refresh(number, now) } else { self.remove(number) }
    }

    /// Removes a probe, or a subscription that has ended.
    fn remove(&mut self, number: u64) {
        self.set_step(number, Step::Nothing);
        if let Some(link) =
            self.subscriptions.remove(&number).and_then(|wanted| self.links.get_mut(&wanted.link))
        {
            link.subscriptions.remove(&number);
        }
    }

    /// Replaces the next step of a subscription, and returns the previous step. An open transaction is abandoned.
    fn set_step(&mut self, number: u64, step: Step) -> Step {
        let Some((wanted, link)) = self.parts(number) else { return Step::Nothing };
        let before = std::mem::replace(&mut wanted.step, step);
        match before {
            Step::Due(at) => drop(link.due.remove(&(at, number))),
            Step::Open { .. } => link.open_transactions -= 1,
            Step::Nothing => {}
        }
        match wanted.step {
            Step::Due(at) => drop(link.due.insert((at, number))),
            Step::Open { .. } => link.open_transactions += 1,
            Step::Nothing => {}
        }
        if let Step::Open { branch, .. } = &before {
            self.clients.abandon(branch);
        }
        before
    }

    fn parts(&mut self, number: u64) -> Option<(&mut Wanted<K>, &mut Link)> {
        let wanted = self.subscriptions.get_mut(&number)?;
        let link = self.links.get_mut(&wanted.link)?;
        Some((wanted, link))
    }
}

impl<K> Wanted<K> {
    fn is_established(&self) -> bool {
        self.dialog.as_ref().is_some_and(RemoteDialog::is_established)
    }
}

/// Returns the state in a NOTIFY, as a publication would be stored; empty if there is none, or it is invalid or too large.
/// `previous` is the result for the previous NOTIFY of the dialog.
pub(crate) fn document(
    notify: &Message,
    package: &Package,
    previous: Option<&[u8]>,
    max_bytes: usize,
) -> Bytes {
    let (body, content_type) = (notify.body(), notify.text(Name::ContentType).unwrap_or_default());
    match body.len() {
        // The state is unchanged (RFC 5839 section 6.2).
        0 => Bytes::copy_from_slice(previous.unwrap_or_default()),
        length if length > max_bytes => Bytes::new(),
        _ => package
            .check_body(&body, charset(content_type))
            .and_then(|checked| match package.name {
                presence::package::DIALOG => {
                    presence::format::dialog_info::merge(previous, &checked.document)
                }
                _ => Ok(Bytes::copy_from_slice(&checked.document)),
            })
            .unwrap_or_default(),
    }
}

/// Returns when to refresh a subscription that lasts so many seconds; at most once per second.
fn refresh_time(seconds: u32, now: Instant) -> Instant {
    let lifetime = Duration::from_secs(seconds.into());
    now + (lifetime - MARGIN.min(lifetime / 2)).max(Duration::from_secs(1))
}
