//! Which requests a subscriber sends and when: subscriptions, their refreshes, and the tests of a server.

use std::sync::Arc;
use std::time::Duration;

use presence::package;
use sip::digest::Challenge;
use sip::remote::SubscriberTag;
use sip::transaction::ClientOutput;
use sip::{Instant, Name};

use super::dialog::RemoteDialog;
use super::remote::Loss;
use super::{AFTER_END, CHECK, Purpose, RemoteEvent, Step, Subscriber, Topic, Wanted};
use crate::context::{AgentOutput, Context};

/// How long requests wait for a dispatcher before their server counts as lost. The states outlast a restart, and a planned change of sites.
const DISPATCHER_WAIT: Duration = Duration::from_secs(30);

impl<K: Clone + Ord> Subscriber<K> {
    /// Sends the requests that are due. Without the lease another node may have the same subscriptions, so the requests wait.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        self.unconnected_since = self.dispatchers.is_empty().then(|| self.unconnected_since.unwrap_or(now));
        let awaits_dispatcher = self.unconnected_since.is_some_and(|since| now - since < DISPATCHER_WAIT);
        self.clients.handle_timeout(now);
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, number) => {
                    let dialog = self.subscriptions.get(number).and_then(|wanted| wanted.dialog.as_ref());
                    if let Some(dialog) = dialog {
                        cx.outbox.push(AgentOutput::Send { next_hop: dialog.dispatcher, bytes });
                    }
                }
                ClientOutput::TimedOut(number) => self.handle_silence(number, now),
            }
        }
        self.links.retain(|_, link| !link.is_removed || !link.subscriptions.is_empty());
        for name in self.links.keys().cloned().collect::<Vec<_>>() {
            self.pass(&name, now);
            self.check(&name, now);
            while !awaits_dispatcher
                && cx.now.has_lease()
                && self.clients.has_room()
                && let Some(number) = self.links.get_mut(&name).and_then(|link| link.take_due(now))
            {
                self.handle_due(cx, number);
            }
        }
    }

    /// Refreshes the dialogs that a server may have lost.
    fn pass(&mut self, name: &str, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        if !link.take_pass(now) {
            return;
        }
        let is_in_doubt = |number: &u64| {
            self.subscriptions
                .get(number)
                .is_some_and(|wanted| wanted.is_settled() && wanted.confirmed_at < link.doubted_at)
        };
        let later = link.due.iter().filter(|(at, _)| *at > now).map(|(_, number)| *number);
        for number in later.filter(is_in_doubt).collect::<Vec<_>>() {
            self.refresh(number, now);
        }
    }

    /// Tests a server by an early refresh, or by OPTIONS if no subscription has a dialog. An open transaction is no test of a
    /// server that serves: the server may ignore just that request.
    fn check(&mut self, name: &Arc<str>, now: Instant) {
        let Some(link) = self.links.get_mut(name).filter(|link| link.next_check <= now && !link.is_removed)
        else {
            return;
        };
        link.next_check = now + CHECK;
        let is_busy = link.open_transactions > 0 && !link.has_served
            || link.due.first().is_some_and(|(at, _)| *at <= now);
        let is_settled = |number: &u64| self.subscriptions.get(number).is_some_and(Wanted::is_settled);
        match link.due.iter().map(|(_, number)| *number).find(is_settled) {
            _ if is_busy => {}
            Some(number) => self.refresh(number, now),
            None => {
                let from = link.remote.from.clone();
                let host = link.server().map_or("", |server| &server.host);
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
        link.health.failure = Some(missing_notify(&wanted.topic.to));
        // If earlier NOTIFYs have arrived, that of the next dialog probably will.
        let event = wanted.active_since.is_none().then_some(RemoteEvent::Lost);
        self.restart(number, AFTER_END, event, cx.now.monotonic);
    }

    /// `challenged`: the challenge to answer, and the number of challenges to this request so far.
    pub(super) fn send(
        &mut self,
        cx: &mut Context<'_>,
        number: u64,
        challenged: Option<(Challenge<'_>, u8)>,
    ) {
        let now = cx.now.monotonic;
        let branch = cx.outbox.next_branch();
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

        let topic = &wanted.topic;
        let method = if wanted.purpose == Purpose::Probe { "OPTIONS" } else { "SUBSCRIBE" };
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
            let event = topic.package.name.to_owned();
            let accept = topic.package.default_type().to_owned();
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
        cx.outbox.push(AgentOutput::Send { next_hop: dispatcher, bytes });
    }
}

pub(super) fn missing_notify(to: &str) -> String {
    format!("no NOTIFY for {to}; check that it reaches the dispatcher's advertised address")
}
