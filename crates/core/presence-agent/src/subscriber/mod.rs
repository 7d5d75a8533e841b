//! The subscriptions of this manager at other servers: PBXs, and the presence services of peers (RFC 6665 section 4.1).
//!
//! The dialogs are local. The next leader or owner subscribes anew and gets the full state; the old dialog ends with the 481 to its
//! next NOTIFY. Requests go through a dispatcher ([`sip::remote`]), and are paced for each server.
//!
//! A *link* is a peer, or the PBX of one domain. Every [`CHECK`] one subscription at each server is refreshed early. After a sign of a
//! restart, a silence or a new connection the other dialogs may be gone too, so all are refreshed. Any other failure belongs to its
//! subscription, until a second request confirms that the server or the account is the cause.

mod answers;
mod dialog;
mod failover;
mod login;
mod remote;
mod requests;
mod server;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dialog::RemoteDialog;
pub(crate) use dialog::Topic;
use login::Login;
use presence::package::Package;
use remote::Link;
use server::SharedServer;
use sip::transaction::ClientTransactions;
use sip::{Instant, Message, Name};

use crate::config::AgentConfig;
use crate::requests::publish::charset;
use crate::shard::Ended;
use crate::values::LinkId;
use crate::values::jobs::LoginReport;
pub(crate) use crate::values::jobs::{RemoteHealth, RemoteService};

/// Keeps one subscription for each key that its user has added, and repeats it after every failure.
///
/// Call [`Self::tick`] ten times per second while it has subscriptions, and read [`Self::poll_event`] after each call. If a link has an account, also read
/// [`Self::poll_login`], and answer with [`Self::set_permit`].
pub(crate) struct Subscriber<K> {
    links: BTreeMap<Arc<str>, Link>,
    /// By [`Link::server_name`].
    servers: BTreeMap<Arc<str>, SharedServer>,
    subscriptions: BTreeMap<u64, Wanted<K>>,
    numbers: BTreeMap<K, u64>,
    count: u64,
    dispatchers: BTreeMap<SocketAddr, LinkId>,
    clients: ClientTransactions<u64>,
    events: VecDeque<(K, RemoteEvent)>,
    logins: VecDeque<(Arc<str>, LoginReport)>,
    /// The first of the present ticks without a dispatcher.
    unconnected_since: Option<Instant>,
}

/// What became of a subscription.
#[derive(Clone, Debug)]
pub(crate) enum RemoteEvent {
    /// A NOTIFY of an active subscription.
    Active {
        notify: Message,
        occasion: Occasion,
    },
    Pending,
    /// The server has refused or ended the subscription, with a reason of RFC 6665 section 4.1.3.
    Refused(Ended),
    /// The state is unknown until the next attempt succeeds.
    Lost,
}

/// Why a server has sent a NOTIFY.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Occasion {
    /// It is the first of its dialog, or the first since the server has forgotten the dialog.
    Begin,
    /// It follows a refresh, or has the CSeq of the previous one.
    Repeat,
    Report,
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
    /// When the last SUBSCRIBE that got a 2xx was sent.
    confirmed_at: Instant,
    refresh_at: Instant,
    /// The last SUBSCRIBE was not followed by a NOTIFY yet.
    awaits_notify: bool,
    /// When the first NOTIFY of the dialog arrived.
    active_since: Option<Instant>,
    /// The last attempt was refused with `noresource`.
    is_absent: bool,
    /// Its requests go first: a lamp that is lit by mistake misleads more than a dark lamp.
    is_lit: bool,
    /// Attempts since the last dialog that lasted for [`CHECK`].
    failures: u32,
}

#[derive(PartialEq)]
enum Purpose<K> {
    Watch(K),
    /// Without a dialog this is a fetch (RFC 6665 section 4.4.3).
    Unsubscribe,
    /// OPTIONS, for a server without a dialog.
    Probe,
    /// OPTIONS, for the preferred address while another address is in use.
    Return,
}

enum Step {
    Due(Instant),
    /// `challenges`: the responses whose challenges the request answers.
    Open {
        branch: Arc<str>,
        challenges: Vec<Message>,
    },
    /// The transaction of [`Purpose::Return`], which takes no room at the server in use.
    OpenElsewhere {
        branch: Arc<str>,
    },
    Nothing,
}

const CHECK: Duration = Duration::from_secs(10);
/// The seconds asked for. A dialog that is left behind lasts that long.
const EXPIRES: u32 = 300;
/// The first pause after a dialog has ended. Pauses double with each failure.
const AFTER_END: Duration = Duration::from_millis(100);

impl<K: Clone + Ord> Subscriber<K> {
    pub fn new(config: &AgentConfig) -> Subscriber<K> {
        Subscriber {
            links: BTreeMap::new(),
            servers: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            numbers: BTreeMap::new(),
            count: 0,
            dispatchers: BTreeMap::new(),
            clients: ClientTransactions::new(config.limits.client_transactions),
            events: VecDeque::new(),
            logins: VecDeque::new(),
            unconnected_since: None,
        }
    }

    /// Adds a link or changes its settings. The dialogs continue if their address and the account stay.
    pub fn set_remote(&mut self, name: &str, remote: &RemoteService, now: Instant) {
        let name: Arc<str> = name.into();
        let is_account_shared = self.links.iter().any(|(other, link)| {
            *other != name
                && !link.is_removed
                && link.remote.account == remote.account
                && link.remote.servers == remote.servers
        });
        let link = self.links.entry(name.clone()).or_default();
        let place = link.address().and_then(|used| remote.servers.iter().position(|server| server == used));
        let was_removed = std::mem::take(&mut link.is_removed);
        let has_same_account = link.remote.account == remote.account && link.remote.from == remote.from;
        let continues = place.is_some() && has_same_account && !was_removed;
        link.remote = remote.clone();
        if !continues {
            link.try_anew(now);
            link.needs_probe = !is_account_shared;
            if place.is_none() || !has_same_account || link.login != Login::Free {
                link.login = Login::Unasked;
            }
            // The subscriptions of a removed link are ending anyway.
            if !was_removed {
                self.end_dialogs(&name, Some(RemoteEvent::Lost), now);
            }
        }
        self.use_address(&name, place.unwrap_or_default(), now);
    }

    /// Ends the subscriptions of a link, and stops testing it. If the link is added again, as after a split, the requests that end
    /// the old dialogs yield to those of the new ones.
    pub fn remove_remote(&mut self, name: &str, now: Instant) {
        let Some(link) = self.links.get_mut(name) else { return };
        link.is_removed = true;
        let latest = now + Duration::from_secs(EXPIRES.into());
        for number in link.subscriptions.clone() {
            self.end(number, now);
            self.set_step(number, Step::Due(latest));
            if let Some((_, link)) = self.parts(number) {
                link.spare.insert((latest, number));
            }
        }
    }

    /// Ends all subscriptions without a request. At the server each dialog ends with the 481 to its next NOTIFY, or expires.
    pub fn abandon_all(&mut self, now: Instant) {
        for number in self.subscriptions.keys().copied().collect::<Vec<_>>() {
            self.end(number, now);
            self.remove(number);
        }
    }

    /// Takes the connected dispatchers. A dialog whose dispatcher has gone or restarted is refreshed through another one.
    pub fn set_dispatchers(&mut self, dispatchers: &BTreeMap<SocketAddr, LinkId>, now: Instant) {
        let before = std::mem::replace(&mut self.dispatchers, dispatchers.clone());
        for server in self.servers.values_mut() {
            server.connections.retain(|dispatcher, _| dispatchers.contains_key(dispatcher));
        }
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

    /// Sets whether the state of a subscription lights a lamp.
    pub fn set_lit(&mut self, key: &K, is_lit: bool) {
        let Some(&number) = self.numbers.get(key) else { return };
        let Some(wanted) = self.subscriptions.get_mut(&number) else { return };
        if std::mem::replace(&mut wanted.is_lit, is_lit) != is_lit
            && let Step::Due(at) = wanted.step
        {
            self.set_step(number, Step::Due(at));
        }
    }

    /// Asks for the present state at this time. A subscription without a dialog gets that state anyway.
    pub fn refresh_at(&mut self, key: &K, at: Instant) {
        let Some(&number) = self.numbers.get(key) else { return };
        let can_refresh = |wanted: &Wanted<K>| {
            let is_due_earlier = !wanted.awaits_notify && matches!(wanted.step, Step::Due(due) if due <= at);
            wanted.is_established() && !is_due_earlier
        };
        if self.subscriptions.get(&number).is_some_and(can_refresh) {
            self.refresh(number, at);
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

    fn refresh(&mut self, number: u64, now: Instant) {
        self.subscriptions.entry(number).and_modify(|wanted| wanted.awaits_notify = false);
        self.set_step(number, Step::Due(now));
    }

    fn add(&mut self, purpose: Purpose<K>, remote: &str, topic: Topic, now: Instant) -> u64 {
        self.count += 1;
        if let Some(link) = self.links.get_mut(remote) {
            link.subscriptions.insert(self.count);
            link.health.wanted += usize::from(matches!(purpose, Purpose::Watch(_)));
        }
        let wanted = Wanted {
            purpose,
            link: remote.into(),
            topic,
            dialog: None,
            expires: EXPIRES,
            step: Step::Nothing,
            sent_at: now,
            confirmed_at: now,
            refresh_at: now,
            awaits_notify: false,
            active_since: None,
            is_absent: false,
            is_lit: false,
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
        wanted.is_lit = false;
        if let Purpose::Watch(key) = std::mem::replace(&mut wanted.purpose, Purpose::Unsubscribe) {
            link.health.wanted -= 1;
            link.health.absent -= usize::from(std::mem::take(&mut wanted.is_absent));
            link.health.active -= usize::from(wanted.active_since.take().is_some());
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
            Step::Due(at) => link.remove_due(at, number),
            Step::Open { .. } => link.open_transactions -= 1,
            Step::OpenElsewhere { .. } | Step::Nothing => {}
        }
        match wanted.step {
            Step::Due(at) => {
                link.due.insert((at, number));
                if wanted.is_lit {
                    link.urgent.insert((at, number));
                }
            }
            Step::Open { .. } => link.open_transactions += 1,
            Step::OpenElsewhere { .. } | Step::Nothing => {}
        }
        if let Step::Open { branch, .. } | Step::OpenElsewhere { branch } = &before {
            self.clients.abandon(branch);
        }
        before
    }

    fn parts(&mut self, number: u64) -> Option<(&mut Wanted<K>, &mut Link)> {
        let wanted = self.subscriptions.get_mut(&number)?;
        let link = self.links.get_mut(&wanted.link)?;
        Some((wanted, link))
    }

    fn parts_with_server(&mut self, number: u64) -> Option<(&mut Wanted<K>, &mut Link, &mut SharedServer)> {
        let wanted = self.subscriptions.get_mut(&number)?;
        let link = self.links.get_mut(&wanted.link)?;
        let server = self.servers.get_mut(&link.server)?;
        Some((wanted, link, server))
    }

    fn links_at(&self, server: &str) -> impl Iterator<Item = (&Arc<str>, &Link)> {
        let names = self.servers.get(server).into_iter().flat_map(|server| &server.links);
        names.filter_map(|name| self.links.get_key_value(name))
    }
}

impl<K> Wanted<K> {
    fn is_established(&self) -> bool {
        self.dialog.as_ref().is_some_and(RemoteDialog::is_established)
    }

    /// Returns whether the last SUBSCRIBE was accepted, and no NOTIFY is awaited.
    fn is_settled(&self) -> bool {
        let is_accepted = |dialog: &RemoteDialog| dialog.is_established() && !dialog.has_failed_refresh;
        self.dialog.as_ref().is_some_and(is_accepted) && !self.awaits_notify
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
    let body = notify.body();
    let previous = previous.filter(|previous| !previous.is_empty());
    let content_type = notify.text(Name::ContentType).unwrap_or_default();
    let stored = |body: &[u8]| {
        let checked = package.check_body(body, charset(content_type))?;
        match package.name {
            presence::package::DIALOG => presence::format::dialog_info::merge(previous, &checked.document),
            _ => Ok(Bytes::copy_from_slice(&checked.document)),
        }
    };
    match body.len() {
        // RFC 6665 section 4.2.1.2. It would mean "unchanged" only after Suppress-If-Match (RFC 5839), which is not sent.
        0 => Bytes::new(),
        length if length > max_bytes => Bytes::new(),
        _ => stored(&body).or_else(|_| stored(without_names(&body).as_bytes())).unwrap_or_default(),
    }
}

/// Returns a document without its attributes `display`. FreeSWITCH does not escape the names of callers, nor convert them to UTF-8.
fn without_names(document: &[u8]) -> String {
    let text = String::from_utf8_lossy(document);
    let mut parts = text.split(" display=\"");
    let first = parts.next().unwrap_or_default();
    std::iter::once(first)
        .chain(parts.map(|part| part.find("\">").map_or(part, |end| &part[end + 1..])))
        .collect()
}
