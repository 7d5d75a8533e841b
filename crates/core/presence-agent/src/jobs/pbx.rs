//! The job that keeps the sources of users equal to their state at the PBX of their domain.
//!
//! While a user is watched or listed, the leader subscribes at the PBX to each address of the user, once for each package, however
//! many watchers there are. The shell may also report states that it reads over a control link. Each state is a source without a lifetime, which
//! the job removes when the PBX is lost or the state is no longer wanted. A name that is no account, such as a parking slot, is a
//! user with one address.

mod boards;
mod owners;
mod recount;
mod visit;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use boards::BoardUsers;
use bytes::Bytes;
use owners::OwnerQuestions;
use placement::PresentityKey;
use presence::document_summary::summarize;
use presence::format::dialog_info;
use presence::format::message_summary::MessageSummary;
use presence::package::{self, Package};
use presence::position::Position;
use presence::status::{Status, without_pbx_words};
use recount::Recount;
use sip::remote::SubscriberTag;
use sip::{Instant, Message, PbxKind, Transport};

use super::JobOutput;
use crate::auth::{Authorisation, BillingDecision, Invalidated};
use crate::config::AgentConfig;
use crate::context::{AgentOutput, Context};
use crate::features::addresses;
use crate::shard::{Bound, SubscriptionId};
use crate::subscriber::{self, Occasion, RemoteEvent, RemoteHealth, Subscriber};
use crate::values::LinkId;
use crate::values::jobs::{BY_AMI, BY_SIP, LoginPermit, Pbx, is_pbx_source};

pub(crate) struct PbxSources {
    /// By domain. All managers know them, but only the leader has names and subscriptions.
    pbxs: BTreeMap<String, Arc<Pbx>>,
    /// The PBXs from which no state comes, by domain.
    upstreams: BTreeMap<String, Arc<Pbx>>,
    names: BTreeMap<PresentityKey, Known>,
    boards: BoardUsers,
    owners: OwnerQuestions,
    subscriber: Subscriber<Watch>,
    /// While this node leads: until when the sources of the previous leader stay.
    inherited: Option<Instant>,
    /// The reported names of each domain.
    reported: BTreeMap<String, BTreeSet<PresentityKey>>,
    /// The domains whose states were all reported in this term.
    reported_all: BTreeSet<String>,
    /// What operators were last shown, and when that is compared next.
    shown: BTreeMap<String, RemoteHealth>,
    shows_at: Instant,
    woken: Vec<PresentityKey>,
    /// The next tick wakes all names of these domains. The domains of a switch change together, and share one scan.
    woken_domains: BTreeSet<String>,
}

/// An address in the domain of a PBX.
#[derive(Debug, Default)]
struct Known {
    /// The main address of its user; `None` until billing has answered.
    main: Option<PresentityKey>,
    ask_at: Instant,
    /// The documents from AMI, by package.
    reported: BTreeMap<&'static str, Bytes>,
    /// The flag of the last reported presence; see [`super::JobInput::PbxReported`].
    may_end_choice: bool,
    // The other fields are for a main address.
    /// The aliases that billing named, and those that were found to be the user's.
    addresses: BTreeSet<PresentityKey>,
    aliases: BTreeSet<PresentityKey>,
    watched: Watched,
    is_in_list: bool,
    /// The user's choice of do not disturb that the PBX has had too, and the address at the PBX. The sources of a PBX end with its link, so
    /// only this shows afterwards that the user has ended that choice at the PBX.
    shared_choice: Option<(Position, PresentityKey)>,
    count_watchers_at: Instant,
    /// At the last visit: whether the user had a binding, and how many addresses had a phone by the control link.
    registered: (bool, usize),
    /// Until then a proposed command may still store a source, which a visit must find.
    proposed_until: Instant,
    /// While sources are inherited: those that this job has changed. Their positions would not tell, because a split restarts the job
    /// within its term, and earlier commands may be stored afterwards.
    changed_sources: BTreeSet<String>,
    subscribed: BTreeMap<(PresentityKey, &'static str), Subscribed>,
}

#[derive(Debug, Default)]
struct Subscribed {
    /// `None` while unknown, empty if the PBX has no state.
    document: Option<Bytes>,
    recount: Recount,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Watched {
    status: bool,
    mailbox: bool,
}

/// A subscription at a PBX: the main address of the user, the subscribed address, and the package.
type Watch = (PresentityKey, PresentityKey, &'static str);

/// How long the sources of the previous leader stay without a complete list from AMI, or a subscription at a PBX that answers.
const INHERITED: Duration = Duration::from_secs(20);
/// The interval at which billing is asked for the user of an address.
const ASK_EVERY: Duration = Duration::from_secs(600);
const SHOW_EVERY: Duration = Duration::from_millis(500);

impl PbxSources {
    pub fn new(config: &AgentConfig) -> PbxSources {
        PbxSources {
            pbxs: BTreeMap::new(),
            upstreams: BTreeMap::new(),
            names: BTreeMap::new(),
            boards: BoardUsers::default(),
            owners: OwnerQuestions::default(),
            subscriber: Subscriber::new(config),
            inherited: None,
            reported: BTreeMap::new(),
            reported_all: BTreeSet::new(),
            shown: BTreeMap::new(),
            shows_at: Instant(0),
            woken: Vec::new(),
            woken_domains: BTreeSet::new(),
        }
    }

    pub fn entry(&self, domain: &str) -> Option<&Pbx> {
        self.pbxs.get(domain).or_else(|| self.upstreams.get(domain)).map(Arc::as_ref)
    }

    fn has_pbx(&self, domain: &str) -> bool {
        self.pbxs.contains_key(domain)
    }

    pub fn has_any(&self) -> bool {
        !self.pbxs.is_empty()
    }

    /// Returns the users that need a visit.
    pub fn take_woken(&mut self) -> Vec<PresentityKey> {
        std::mem::take(&mut self.woken)
    }

    /// Begins or ends a term. The subscriptions of the previous term end.
    pub fn follow(&mut self, cx: &Context<'_>, leads: bool) {
        let now = cx.now.monotonic;
        self.inherited = leads.then_some(now + INHERITED);
        (self.names, self.reported, self.reported_all, self.shown) = Default::default();
        self.owners.forget_waiting();
        if !leads {
            // The next leader uses the whole rate of this group.
            self.subscriber.abandon_all(now);
        }
        for domain in self.pbxs.keys() {
            self.subscriber.remove_remote(domain, now);
        }
        for pbx in self.pbxs.values().cloned().collect::<Vec<_>>() {
            self.begin(&pbx, now);
        }
        if leads {
            self.woken.extend(self.boards.users().cloned());
        }
    }

    /// Adds, changes or removes the PBX of a domain. Returns whether the watched users must be found anew.
    pub fn set_pbx(&mut self, cx: &mut Context<'_>, domain: String, mut pbx: Option<Arc<Pbx>>) -> bool {
        self.upstreams.remove(&domain);
        if let Some(upstream) = pbx.take_if(|pbx| pbx.is_only_upstream()) {
            self.upstreams.insert(domain.clone(), upstream);
        }
        // A connection to a peer proves the identity of this service, which the tenant that entered a PBX must not borrow.
        if let Some(remote) = pbx.as_mut().and_then(|pbx| Arc::make_mut(pbx).remote.as_mut()) {
            remote.servers.retain(|server| {
                server.transport != Transport::Tls
                    || cx.config.peers.iter().all(|peer| peer.host != server.host)
            });
        }
        let before = self.pbxs.remove(&domain);
        let now = cx.now.monotonic;
        let users =
            |pbx: &Arc<Pbx>| (pbx.host.clone(), pbx.remote.as_ref().map(|remote| remote.from.clone()));
        let of_domain = self.names.iter_mut().filter(|(key, _)| key.domain() == domain);
        if before.is_some() && before.as_ref().map(users) != pbx.as_ref().map(users) {
            self.subscriber.remove_remote(&domain, now);
            self.shown.remove(&domain);
            of_domain.for_each(|(_, known)| known.subscribed.clear());
        }
        self.woken_domains.insert(domain.clone());
        let Some(pbx) = pbx else {
            self.forget_reported(&domain);
            // Without a PBX the changes of lists are not followed.
            let of_domain = self.names.iter_mut().filter(|(key, _)| key.domain() == domain);
            of_domain.for_each(|(_, known)| known.is_in_list = false);
            return false;
        };
        self.begin(&pbx, now);
        self.pbxs.insert(domain, pbx);
        self.take_events(cx);
        before.is_none()
    }

    pub fn set_permit(&mut self, cx: &mut Context<'_>, domain: &str, permit: LoginPermit) {
        if permit == LoginPermit::TryOnce {
            // The log-ins of all other domains and groups wait for this request.
            cx.outbox.tick_now();
        }
        self.subscriber.set_permit(domain, permit, cx.now.monotonic);
        self.take_events(cx);
    }

    pub fn set_dispatchers(&mut self, dispatchers: &BTreeMap<SocketAddr, LinkId>, now: Instant) {
        self.subscriber.set_dispatchers(dispatchers, now);
    }

    /// Handles a subscription of a phone that has begun or was refreshed.
    pub fn note_watcher(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        if self.pbxs.is_empty() || self.inherited.is_none() {
            return;
        }
        let Some(subscription) =
            cx.shard.subscription(id).filter(|subscription| !subscription.dialog.is_list())
        else {
            return;
        };
        let key = subscription.presentity();
        if self.has_pbx(key.domain()) && subscription.ended.is_none() {
            let known = self.names.entry(key.clone()).or_default();
            let before = known.watched;
            known.watched.add(subscription.dialog.package());
            self.woken.extend((known.watched != before || known.main.is_none()).then_some(key));
        }
    }

    /// Sets whether a user is an entry of any watched list.
    pub fn set_in_list(&mut self, key: PresentityKey, is_in_list: bool) {
        if self.inherited.is_some() && self.has_pbx(key.domain()) {
            let known = self.names.entry(key.clone()).or_default();
            known.watched.status |= std::mem::replace(&mut known.is_in_list, is_in_list);
            self.woken.push(key);
        }
    }

    /// Takes a state that the shell has read from the PBX; an empty document is no state.
    pub fn set_reported(
        &mut self,
        cx: &mut Context<'_>,
        address: PresentityKey,
        package: &'static str,
        document: Bytes,
        may_end_choice: bool,
    ) {
        let Some(pbx) = self.pbxs.get(address.domain()).filter(|_| self.inherited.is_some()) else { return };
        let reported = self.reported.entry(pbx.domain.clone()).or_default();
        let is_new = self.names.get(&address).is_none_or(|known| known.reported.is_empty());
        if is_new && (document.is_empty() || reported.len() >= pbx.max_subscriptions) {
            if !document.is_empty() {
                cx.outbox.note_full(Bound::PbxSubscriptions);
            }
            return;
        }
        let known = self.names.entry(address.clone()).or_default();
        if package == package::PRESENCE {
            known.may_end_choice = may_end_choice;
        }
        if document.is_empty() {
            known.reported.remove(package)
        } else {
            known.reported.insert(package, as_stored(package, document))
        };
        if known.reported.is_empty() {
            reported.remove(&address);
        } else if is_new {
            reported.insert(address.clone());
        }
        self.woken.extend(known.main.clone().into_iter().chain([address]));
    }

    /// Notes that the previous leader's sources from AMI need not wait for further reports.
    pub fn note_reported_all(&mut self, domain: &str) {
        if self.inherited.is_some() && self.reported_all.insert(domain.to_owned()) {
            self.woken_domains.insert(domain.to_owned());
        }
    }

    /// Drops all reported states of a domain.
    pub fn forget_reported(&mut self, domain: &str) {
        for address in self.reported.remove(domain).unwrap_or_default() {
            let Some(known) = self.names.get_mut(&address) else { continue };
            let has_no_call = known.superseded().contains(&package::DIALOG);
            known.reported.clear();
            let main = known.main.clone().unwrap_or_else(|| address.clone());
            // A call that the control link has denied must not appear because the link is gone.
            if has_no_call && let Some(user) = self.names.get_mut(&main) {
                for ((_, event), state) in
                    user.subscribed.iter_mut().filter(|((other, _), _)| *other == address)
                {
                    let is_call = |document: &&mut Bytes| {
                        *event == package::DIALOG || *event == package::PRESENCE && shows_call(document)
                    };
                    state.document.iter_mut().filter(is_call).for_each(Bytes::clear);
                }
            }
            self.woken.extend([main, address]);
        }
    }

    /// Handles billing's answer about the user of an address.
    pub fn handle_owner(&mut self, cx: &mut Context<'_>, address: PresentityKey, answer: &Authorisation) {
        self.owners.answered(cx);
        self.set_owner(cx, address, answer);
    }

    /// Without an answer of billing the stored copies of addresses count.
    fn set_owner(&mut self, cx: &mut Context<'_>, address: PresentityKey, answer: &Authorisation) {
        let main = addresses::resolve(cx, &address, answer);
        let Some(known) = self.names.get_mut(&address) else { return };
        if answer.decision != BillingDecision::Unavailable {
            known.ask_at = cx.now.monotonic + ASK_EVERY;
            let is_alias = |other: &&PresentityKey| {
                main == address && **other != address && other.domain() == address.domain()
            };
            known.addresses = answer.addresses.iter().filter(is_alias).cloned().collect();
        } else if known.main.is_none() {
            known.addresses = cx
                .shard
                .aliases(address.as_str())
                .filter(|other| other.domain() == address.domain())
                .cloned()
                .collect();
        }
        self.woken.extend(known.main.replace(main.clone()));
        // A PBX speaks only for its own domain.
        if main != address && main.domain() == address.domain() && cx.env.holds(&main) {
            self.names.entry(main.clone()).or_default().aliases.insert(address.clone());
            self.woken.push(main);
        }
        self.woken.push(address);
    }

    /// Asks again for the users of addresses that billing has reported as changed.
    pub fn handle_invalidated(&mut self, invalidated: &Invalidated) {
        let keys = match invalidated {
            Invalidated::Accounts(accounts) => accounts.clone(),
            Invalidated::All => self.names.keys().cloned().collect(),
            Invalidated::Gap => return,
        };
        for key in keys {
            if let Some(known) = self.names.get_mut(&key) {
                known.ask_at = Instant(0);
                self.woken.push(key);
            }
        }
    }

    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let domains = std::mem::take(&mut self.woken_domains);
        if !domains.is_empty() {
            self.woken.extend(self.names.keys().filter(|key| domains.contains(key.domain())).cloned());
        }
        self.boards.forget_old(cx.now.monotonic);
        self.subscriber.tick(cx);
        self.take_events(cx);
        if cx.now.monotonic < self.shows_at || self.inherited.is_none() {
            return;
        }
        self.shows_at = cx.now.monotonic + SHOW_EVERY;
        for (domain, _) in self.pbxs.iter().filter(|(_, pbx)| pbx.remote.is_some()) {
            if let Some(health) =
                self.subscriber.health(domain).filter(|health| self.shown.get(domain) != Some(health))
            {
                self.shown.insert(domain.clone(), health.clone());
                cx.outbox.push(AgentOutput::Job(JobOutput::PbxHealth {
                    domain: domain.clone(),
                    health: health.clone(),
                }));
            }
        }
    }

    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let is_own = self.subscriber.handle_response(cx, response);
        self.take_events(cx);
        is_own
    }

    /// Returns whether the NOTIFY belongs to a subscription at a PBX.
    pub fn handle_notify(&mut self, cx: &mut Context<'_>, notify: &Message, tag: SubscriberTag) -> bool {
        let is_own = self.subscriber.handle_notify(notify, tag, cx.now.monotonic);
        self.take_events(cx);
        is_own
    }

    fn begin(&mut self, pbx: &Pbx, now: Instant) {
        if self.inherited.is_some() {
            pbx.remote.iter().for_each(|remote| self.subscriber.set_remote(&pbx.domain, remote, now));
            self.woken.extend(pbx.listed.iter().cloned());
        }
    }

    fn take_events(&mut self, cx: &mut Context<'_>) {
        while let Some((domain, report)) = self.subscriber.poll_login() {
            cx.outbox.push(AgentOutput::Job(JobOutput::PbxLogin { domain: domain.to_string(), report }));
        }
        let max_bytes = cx.config.limits.document;
        while let Some((watch, news)) = self.subscriber.poll_event() {
            let (main, address, event) = watch.clone();
            let kind = self.pbxs.get(main.domain()).and_then(|pbx| pbx.kind);
            let may_be_asterisk = matches!(kind, None | Some(PbxKind::Asterisk | PbxKind::Other));
            let state =
                self.names.get_mut(&main).and_then(|known| known.subscribed.get_mut(&(address, event)));
            let Some((state, package)) = state.zip(package::find(event)) else { continue };
            let document = match news {
                RemoteEvent::Active { notify, occasion } => {
                    let previous = state.document.as_deref().filter(|_| occasion != Occasion::Begin);
                    let document = subscriber::document(&notify, package, previous, max_bytes);
                    if event == package::MAILBOX && may_be_asterisk {
                        state.recount.note(occasion, &document, cx.now.monotonic);
                    }
                    as_stored(event, document)
                }
                RemoteEvent::Pending | RemoteEvent::Refused(_) | RemoteEvent::Lost => {
                    state.recount = Recount::default();
                    Bytes::new()
                }
            };
            if state.document.as_ref() != Some(&document) {
                self.subscriber.set_lit(&watch, is_lit(event, &document));
                state.document = Some(document);
                self.woken.push(main);
            }
        }
    }
}

impl Watched {
    fn add(&mut self, package: &Package) {
        self.status |= [package::PRESENCE, package::DIALOG].contains(&package.name);
        self.mailbox |= package.name == package::MAILBOX;
    }
}

fn as_stored(event: &str, document: Bytes) -> Bytes {
    if event == package::PRESENCE { without_pbx_words(document) } else { document }
}

/// Returns whether a document lights a lamp.
fn is_lit(event: &str, document: &[u8]) -> bool {
    match event {
        _ if document.is_empty() => false,
        package::DIALOG => !dialog_info::is_idle(document),
        package::MAILBOX => MessageSummary::parse(document).is_ok_and(|summary| summary.is_waiting),
        _ => shows_call(document),
    }
}

fn shows_call(presence: &[u8]) -> bool {
    matches!(summarize(presence).status, Some(Status::Ringing | Status::OnThePhone))
}

#[cfg(test)]
mod tests;
