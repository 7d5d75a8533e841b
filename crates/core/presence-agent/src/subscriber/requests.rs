//! Which requests a subscriber sends and when: subscriptions, their refreshes, and the tests of a server.

use std::sync::Arc;
use std::time::Duration;

use presence::package;
use sip::remote::SubscriberTag;
use sip::transaction::ClientOutput;
use sip::{Instant, Message, Name};

use super::dialog::{Notifies, RemoteDialog};
use super::login::{Login, newest_challenges};
use super::remote::{Link, Priority};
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
                ClientOutput::Slow(_) => {}
                ClientOutput::TimedOut(number) => self.handle_silence(number, now),
            }
        }
        for name in self.links.keys().cloned().collect::<Vec<_>>() {
            self.tick_link(&name, now);
        }
        // The pause of a lost server outlasts its links, or they would circle through their addresses without a pause.
        self.servers.retain(|_, server| !server.links.is_empty() || !server.has_allowance(now));
        for server in self.servers.keys().cloned().collect::<Vec<_>>() {
            self.pass(&server, now);
            self.check(&server, now);
            while !awaits_dispatcher
                && cx.now.has_lease()
                && self.clients.has_room()
                && let Some(number) = self.take_due(&server, now)
            {
                self.handle_due(cx, number);
            }
        }
    }

    fn tick_link(&mut self, name: &Arc<str>, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        let Some(server) = self.servers.get_mut(&link.server) else { return };
        link.follow_server(server.answered_at);
        if link.subscriptions.is_empty() && link.is_removed {
            server.links.remove(name);
            self.end_login(name, false);
            self.links.remove(name);
        } else if link.subscriptions.is_empty() && link.needs_probe {
            self.add_probe(Purpose::Probe, name, now);
        }
        self.tick_login(name, now);
        self.try_return(name, now);
    }

    /// Refreshes the dialogs that a server may have lost.
    fn pass(&mut self, name: &str, now: Instant) {
        let Some(server) = self.servers.get(name).filter(|server| server.is_pass_due(now)) else { return };
        let is_in_doubt = |number: &u64| {
            self.subscriptions
                .get(number)
                .is_some_and(|wanted| wanted.is_settled() && wanted.confirmed_at < server.doubted_at)
        };
        let later = self.links_at(name).flat_map(|(_, link)| &link.due).filter(|(at, _)| *at > now);
        let in_doubt: Vec<_> = later.map(|(_, number)| *number).filter(is_in_doubt).collect();
        let subscriptions = self.links_at(name).map(|(_, link)| link.subscriptions.len()).sum();
        if let Some(server) = self.servers.get_mut(name) {
            server.begin_pass(subscriptions, now);
        }
        for number in in_doubt {
            self.refresh(number, now);
        }
    }

    /// Tests a server by an early refresh, or by OPTIONS if no subscription has a dialog. An open transaction is no test of a
    /// server that is up: the server may ignore just that request.
    fn check(&mut self, name: &str, now: Instant) {
        let Some(server) = self.servers.get_mut(name).filter(|server| server.next_check <= now) else {
            return;
        };
        server.next_check = now + CHECK;
        let refreshed_at = server.refreshed_at;
        let links: Vec<_> =
            self.links_at(name).filter(|(_, link)| !link.is_removed && link.can_send()).collect();
        let mut requests = links.iter().filter_map(|(_, link)| link.next_request(now));
        if self.is_under_test(name) || requests.any(|(priority, ..)| priority != Priority::Spare) {
            return;
        }
        let next_in_turn = |fits: &dyn Fn(&Wanted<K>) -> bool| {
            let first = |link: &Link| {
                link.due.iter().copied().find(|(_, number)| self.subscriptions.get(number).is_some_and(fits))
            };
            links.iter().filter_map(|(_, link)| first(link)).min()
        };
        let refreshed = next_in_turn(&|wanted| {
            let is_old = refreshed_at.is_none() || wanted.active_since <= refreshed_at;
            is_old && wanted.is_settled() && wanted.dialog.as_ref().is_some_and(RemoteDialog::shows_restart)
        })
        .or_else(|| next_in_turn(&Wanted::is_settled));
        let probed =
            links.iter().min_by_key(|(_, link)| link.login != Login::Free).map(|&(name, _)| name.clone());
        if let Some((_, number)) = refreshed {
            self.refresh(number, now);
        } else if let Some(link) = probed {
            self.add_probe(Purpose::Probe, &link, now);
        }
    }

    pub(super) fn add_probe(&mut self, purpose: Purpose<K>, name: &str, now: Instant) {
        let Some(link) = self.links.get(name) else { return };
        let host = link.address().map_or("", |server| &server.host);
        let topic =
            Topic { to: format!("sip:{host}"), from: link.remote.from.clone(), package: package::presence() };
        self.add(purpose, name, topic, now);
    }

    /// Returns whether a server that is not up has its one open request.
    fn is_under_test(&self, name: &str) -> bool {
        self.servers.get(name).is_some_and(|server| !server.is_up())
            && self.links_at(name).any(|(_, link)| link.open_transactions > 0)
    }

    /// Returns the subscription whose request a server gets now, and uses up its allowance.
    fn take_due(&mut self, name: &str, now: Instant) -> Option<u64> {
        if !self.servers.get(name)?.has_allowance(now) || self.is_under_test(name) {
            return None;
        }
        let (_, _, number) = self.links_at(name).filter_map(|(_, link)| link.next_request(now)).min()?;
        self.servers.get_mut(name)?.use_allowance(now);
        self.set_step(number, Step::Nothing);
        Some(number)
    }

    fn handle_due(&mut self, cx: &mut Context<'_>, number: u64) {
        if self.subscriptions.get(&number).is_some_and(|wanted| wanted.awaits_notify) {
            self.handle_missing_notify(number, cx.now.monotonic);
        } else {
            self.send(cx, number, Vec::new());
        }
    }

    /// Handles a 2xx that no NOTIFY has followed. Some servers report only changes, so the dialog and its state stay. A server whose
    /// NOTIFYs do not arrive ends the dialog (RFC 6665 section 4.2.2), which the next refresh shows.
    fn handle_missing_notify(&mut self, number: u64, now: Instant) {
        let Some((wanted, link, server)) = self.parts_with_server(number) else { return };
        wanted.awaits_notify = false;
        let lost = wanted.active_since.is_none().then_some(RemoteEvent::Lost);
        let dialog = wanted.dialog.as_mut().filter(|dialog| dialog.is_established());
        match dialog.map(|dialog| std::mem::replace(&mut dialog.notifies, Notifies::OnlyAtChanges)) {
            Some(Notifies::OnlyAtChanges) => {
                // A pass leaves out the subscriptions that await a NOTIFY.
                let due = if wanted.confirmed_at < server.doubted_at { now } else { wanted.refresh_at };
                self.set_step(number, Step::Due(due));
            }
            Some(Notifies::AfterEachRefresh) => {
                if let (Some(lost), Purpose::Watch(key)) = (lost, &wanted.purpose) {
                    link.set_missing_notify(&wanted.topic.to);
                    let key = key.clone();
                    self.events.push_back((key, lost));
                }
                // The NOTIFY may have been lost in a restart.
                self.refresh(number, now);
            }
            None => {
                link.set_missing_notify(&wanted.topic.to);
                self.restart(number, AFTER_END, lost, now);
            }
        }
    }

    /// `challenges`: the responses with challenges that this request has got so far.
    pub(super) fn send(&mut self, cx: &mut Context<'_>, number: u64, challenges: Vec<Message>) {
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
        let is_return = wanted.purpose == Purpose::Return;
        let address = if is_return { link.remote.servers.first() } else { link.address() };
        let (Some(dispatcher), Some(server)) = (used.or_else(any), address) else {
            let cause =
                if address.is_some() { "no dispatcher is connected" } else { "it has no usable address" };
            return self.lose(number, cause, Duration::ZERO, now);
        };
        let tag = SubscriberTag { manager: cx.config.rank.0, group: cx.config.group.0, number, random };
        let dialog = wanted.dialog.get_or_insert_with(|| RemoteDialog::new(tag, dispatcher, &wanted.topic));
        dialog.dispatcher = dispatcher;

        let topic = &wanted.topic;
        let is_probe = is_return || wanted.purpose == Purpose::Probe;
        let method = if is_probe { "OPTIONS" } else { "SUBSCRIBE" };
        let mut lines = Vec::new();
        if let Some(account) = &link.remote.account {
            for challenge in newest_challenges(&challenges) {
                lines.push(challenge.answer(
                    account,
                    method,
                    &dialog.addressing(topic).request_uri,
                    &format!("{random:x}"),
                ));
            }
        } else {
            lines.push((Name::PAssertedIdentity, format!("<{}>", topic.from)));
        }
        if !is_probe {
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
        let step = if is_return { Step::OpenElsewhere { branch } } else { Step::Open { branch, challenges } };
        self.set_step(number, step);
        cx.outbox.push(AgentOutput::Send { next_hop: dispatcher, bytes });
    }
}
