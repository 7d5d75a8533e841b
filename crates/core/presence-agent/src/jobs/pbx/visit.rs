//! The visit of an address: which subscriptions at the PBX its user needs, and which sources the user must have.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{PresentityKey, timeouts};
use presence::document_summary::summarize;
use presence::format::dialog_info;
use presence::package;
use presence::position::Position;
use presence::status::Status;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Instant, PbxKind};

use super::{BY_AMI, BY_SIP, Known, Pbx, PbxSources, Watched, is_lit, is_pbx_source, shows_call};
use crate::auth::Authorisation;
use crate::context::{AgentOutput, Context};
use crate::features::new_idempotency_key;
use crate::gate::Reader;
use crate::jobs::{Job, Next};
use crate::mutants::{Mutant, broken};
use crate::shard::{Bound, Presentity};
use crate::subscriber::Topic;
use crate::values::choices::last_choice;
use crate::values::jobs::{JobOutput, LIGHTS_LAMP, LoginReport};

/// A subscription outlasts its last watcher by up to this time, so that a phone that subscribes anew finds the state.
const LINGER: Duration = Duration::from_secs(30);
/// The interval at which billing is asked for the user of an address while it does not answer.
const ASK_AGAIN: Duration = Duration::from_secs(3);
/// The time for a PBX to store a registration that it has answered.
const AFTER_REGISTRATION: Duration = Duration::from_secs(1);
/// Longer than a command waits for the log.
const COMMAND_TIME: Duration = timeouts::above(Duration::from_secs(40), timeouts::WRITE_DEADLINE);

impl Job for PbxSources {
    fn found(&mut self, key: &PresentityKey, presentity: &Presentity, cx: &Context<'_>) -> bool {
        (!presentity.watchers.is_empty() || has_call_rules(presentity) || gets_voicemail(key, cx))
            && self.pbxs.contains_key(key.domain())
            || has_own_sources(presentity)
    }

    fn changed(&mut self, key: &PresentityKey, document: Option<DocumentKind>, cx: &Context<'_>) -> bool {
        let Some(known) = self.names.get_mut(key) else {
            return (document == Some(DocumentKind::CallRules) || gets_voicemail(key, cx))
                && self.has_pbx(key.domain());
        };
        known.watched.mailbox |= gets_voicemail(key, cx);
        known.watched.status |= document == Some(DocumentKind::CallRules);
        if document == Some(DocumentKind::AddressOf) {
            known.ask_at = Instant(0);
        }
        true
    }

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next {
        let now = cx.now.monotonic;
        let pbx = self.pbxs.get(key.domain()).cloned();
        // Slow billing delays a lamp only until the question would be repeated.
        let is_overdue = |known: &Known| known.main.is_none() && known.ask_at <= now;
        if self.owners.is_waiting(key) && self.names.get(key).is_some_and(is_overdue) {
            self.set_owner(cx, key.clone(), &Authorisation::unavailable());
        }
        let mut known = self.names.remove(key).unwrap_or_default();
        known.count_watchers(key, cx);
        known.watched.status |= self.boards.has(key);
        known
            .aliases
            .retain(|alias| self.names.get(alias).is_some_and(|alias| alias.main.as_ref() == Some(key)));
        let is_listed = self
            .pbxs
            .get(key.domain())
            .is_some_and(|pbx| known.all_addresses(key).any(|one| pbx.listed.contains(one)));
        let is_needed = self.pbxs.contains_key(key.domain())
            && (is_listed
                || known.is_in_list
                || known.watched != Watched::default()
                || !known.reported.is_empty()
                || !known.aliases.is_empty());
        if is_needed && known.ask_at <= now {
            known.ask_at = now + ASK_AGAIN;
            self.owners.ask(cx, key, known.main.is_some());
        }
        let pbx = pbx.filter(|_| cx.env.holds(key) && known.main.as_ref().is_none_or(|main| main == key));
        self.subscribe(key, &mut known, pbx.as_deref(), is_listed, cx);
        if pbx.as_ref().is_some_and(|pbx| pbx.kind == Some(PbxKind::FreeSwitch)) {
            self.follow_registrations(key, &mut known, cx);
        }
        self.drop_outdated_mailboxes(key, &mut known, cx);
        let mut correction = self.ended_choice(key, &known, cx);
        if correction.is_none() {
            known.shared_choice = self.shared_choice(key, &known, cx);
            correction = self.correction(key, &known, pbx.as_deref(), cx);
        }

        if correction.is_some() {
            known.proposed_until = now + COMMAND_TIME;
        }
        if self.inherits(now) {
            known.changed_sources.extend(correction.iter().map(|command| command.source.clone()))
        } else {
            known.changed_sources.clear()
        }
        let has_sources = cx.shard.presentity(key).is_some_and(has_own_sources);
        let may_be_inherited = has_sources && self.inherits(now);
        let is_kept = is_needed || has_sources || known.shared_choice.is_some() || now < known.proposed_until;
        let next = if is_needed && !may_be_inherited {
            known.ask_at.min(known.count_watchers_at) - now
        } else {
            ASK_AGAIN
        };
        if is_kept {
            self.names.insert(key.clone(), known);
        }
        match correction {
            Some(source) => Next::Propose(Kind::SetSource(source)),
            None if is_kept => Next::VisitAfter(next),
            None => Next::Nothing,
        }
    }
}

impl PbxSources {
    /// Begins, replaces and ends the subscriptions of a user.
    fn subscribe(
        &mut self,
        key: &PresentityKey,
        known: &mut Known,
        pbx: Option<&Pbx>,
        is_listed: bool,
        cx: &mut Context<'_>,
    ) {
        let remote = pbx.and_then(|pbx| Some((pbx, pbx.remote.as_ref()?))).filter(|_| known.main.is_some());
        let status = known.watched.status || known.is_in_list || is_listed;
        let mailbox = known.watched.mailbox || is_listed;
        let events = [(package::DIALOG, status), (package::PRESENCE, status), (package::MAILBOX, mailbox)];
        let events = events
            .into_iter()
            .filter_map(|(event, is_wanted)| (is_wanted && remote.is_some()).then_some(event));
        let wanted: BTreeSet<_> = events
            .flat_map(|event| known.all_addresses(key).map(move |address| (address.clone(), event)))
            .collect();

        let now = cx.now.monotonic;
        for ((address, event), _) in known.subscribed.extract_if(.., |watch, _| !wanted.contains(watch)) {
            self.subscriber.unsubscribe(&(key.clone(), address, event), now);
        }
        let Some((pbx, remote)) = remote else { return };
        for watch in wanted {
            let Some(package) = package::find(watch.1) else { continue };
            if let Some(state) = known.subscribed.get_mut(&watch) {
                if !state.recount.take_due(now) {
                    continue;
                }
                self.subscriber.unsubscribe(&(key.clone(), watch.0.clone(), watch.1), now);
            } else if self
                .subscriber
                .health(&pbx.domain)
                .is_none_or(|health| health.wanted >= pbx.max_subscriptions)
            {
                return cx.outbox.note_full(Bound::PbxSubscriptions);
            }
            let topic = Topic {
                to: format!("sip:{}@{}", user_of(&watch.0), pbx.host),
                from: remote.from.clone(),
                package,
            };
            let subscription = (key.clone(), watch.0.clone(), watch.1);
            self.subscriber.subscribe(subscription.clone(), &pbx.domain, topic, now);
            if let Some(stored) =
                cx.shard.presentity(key).and_then(|user| user.sources.get(&sip_source(&watch.0, watch.1)))
            {
                self.subscriber.set_lit(&subscription, is_lit(watch.1, &stored.document));
                let report = LoginReport::AcceptedEarlier;
                cx.outbox.push(AgentOutput::Job(JobOutput::PbxLogin { domain: pbx.domain.clone(), report }));
            }
            known.subscribed.entry(watch).or_default();
        }
    }

    /// Refreshes the presence of a user who has logged in or out. FreeSWITCH reports that only after a refresh.
    fn follow_registrations(&mut self, key: &PresentityKey, known: &mut Known, cx: &Context<'_>) {
        let has_binding = cx.shard.presentity(key).is_some_and(Presentity::is_reachable);
        let addresses = known.aliases.iter().filter_map(|alias| self.names.get(alias)).chain([&*known]);
        let reported = addresses.filter(|address| address.reported.contains_key(package::PRESENCE)).count();
        if known.registered == (has_binding, reported) {
            return;
        }
        known.registered = (has_binding, reported);
        for address in known.all_addresses(key) {
            let watch = (key.clone(), address.clone(), package::PRESENCE);
            self.subscriber.refresh_at(&watch, cx.now.monotonic + AFTER_REGISTRATION);
        }
    }

    /// Drops the previous leader's state of a mailbox from SIP when AMI reports a change. The fuller of the two would count until the new
    /// subscription has had its turn.
    fn drop_outdated_mailboxes(&self, key: &PresentityKey, known: &mut Known, cx: &Context<'_>) {
        let has_all = self.reported_all.contains(key.domain()) && self.reported.contains_key(key.domain());
        for ((address, event), state) in &mut known.subscribed {
            if *event != package::MAILBOX || state.document.is_some() {
                continue;
            }
            let reported = if address == key {
                Some(&known.reported)
            } else {
                self.names.get(address).map(|other| &other.reported)
            };
            let reported = reported.and_then(|reported| reported.get(event));
            let stored =
                cx.shard.presentity(key).and_then(|user| user.sources.get(&ami_source(address, event)));
            if stored.is_some_and(|stored| {
                reported.map_or(has_all, |document| document[..] != stored.document[..])
            }) {
                state.document = Some(Bytes::new());
            }
        }
    }

    /// Returns the command that ends a chosen do not disturb which has ended at the PBX. It precedes the correction of the PBX's source, so
    /// that the next leader still sees the difference.
    fn ended_choice(
        &self,
        key: &PresentityKey,
        known: &Known,
        cx: &mut Context<'_>,
    ) -> Option<v1::SetSource> {
        let user = cx.shard.presentity(key)?;
        let aliases = known.aliases.iter().filter_map(|alias| Some((alias, self.names.get(alias)?)));
        // Without a report the link is down, which ends nothing.
        let mut reporting = aliases
            .chain([(key, known)])
            .filter(|(_, known)| known.may_end_choice && known.reported.contains_key(package::PRESENCE));
        let has_ended = reporting.any(|(address, of_address)| {
            let stored = user.sources.get(&ami_source(address, package::PRESENCE));
            let was_shared = known.shared_choice.as_ref().is_some_and(|(at, shared_at_address)| {
                shared_at_address == address && last_choice(user).is_some_and(|choice| choice.at == *at)
            });
            let was_on = was_shared || stored.is_some_and(|stored| is_do_not_disturb(&stored.document));
            was_on && !of_address.has_do_not_disturb()
        });
        if !has_ended {
            return None;
        }
        let choice = last_choice(user).filter(|choice| choice.status == Status::DoNotDisturb)?;
        let source = choice.source.to_owned();
        Some(v1::SetSource {
            presentity: key.to_string(),
            source,
            document: Status::lifted(&key.uri()).into(),
            repeat_key: new_idempotency_key(cx),
            ..v1::SetSource::default()
        })
    }

    /// Returns the next value of `Known::shared_choice`, which stays while the link reports nothing.
    fn shared_choice(
        &self,
        key: &PresentityKey,
        known: &Known,
        cx: &Context<'_>,
    ) -> Option<(Position, PresentityKey)> {
        let chosen_at = || {
            let choice = last_choice(cx.shard.presentity(key)?)?;
            (choice.status == Status::DoNotDisturb).then_some(choice.at)
        };
        if let Some((at, address)) = &known.shared_choice {
            let of_address = if address == key { Some(known) } else { self.names.get(address) };
            if of_address.is_none_or(|of_address| !of_address.reported.contains_key(package::PRESENCE)) {
                return known.shared_choice.clone().filter(|_| chosen_at() == Some(*at));
            }
        }
        let aliases = known.aliases.iter().filter_map(|alias| Some((alias, self.names.get(alias)?)));
        let (address, _) =
            aliases.chain([(key, known)]).find(|(_, of_address)| of_address.has_do_not_disturb())?;
        Some((chosen_at()?, address.clone()))
    }

    /// Returns the next command that makes the sources of a user equal to the states at the PBX.
    fn correction(
        &self,
        key: &PresentityKey,
        known: &Known,
        pbx: Option<&Pbx>,
        cx: &mut Context<'_>,
    ) -> Option<v1::SetSource> {
        let mut wanted = BTreeMap::new();
        let mut superseded = Vec::new();
        // A source waits for the first NOTIFY of its subscription only while the PBX answers.
        let is_up = self.subscriber.health(key.domain()).is_some_and(|health| health.is_up == Some(true));
        for ((address, event), state) in
            known.subscribed.iter().filter(|(_, state)| is_up || state.document.is_some())
        {
            wanted.insert(sip_source(address, event), (*event, state.document.clone()));
        }
        // During a call the lamp is lit anyway, and the idle dialog of the mark would hide the calls that dispatchers observe.
        let is_lit_by_link = pbx.is_some_and(|pbx| pbx.writes_do_not_disturb)
            && !known.has_call()
            && !known.aliases.iter().filter_map(|alias| self.names.get(alias)).any(Known::has_call)
            && cx.gate.show(Reader::Operator, key.as_str(), package::presence()).status
                == Status::DoNotDisturb;
        let aliases = known.aliases.iter().filter_map(|alias| Some((alias, self.names.get(alias)?)));
        for (address, of_address) in
            aliases.chain([(key, known)]).filter(|_| pbx.is_some() && known.main.is_some())
        {
            for event in of_address.superseded() {
                let name = sip_source(address, event);
                wanted.remove(&name);
                superseded.push(name);
            }
            for (event, document) in &of_address.reported {
                wanted.insert(ami_source(address, event), (*event, Some(document.clone())));
            }
            let is_lit_at_pbx = of_address.has_do_not_disturb() || is_lit_by_link && address == key;
            if pbx.is_some_and(lights_do_not_disturb) && is_lit_at_pbx {
                let idle = dialog_info::publication(&address.uri(), &[]);
                wanted.insert(
                    format!("{BY_AMI}{}{LIGHTS_LAMP}", user_of(address)),
                    (package::DIALOG, Some(idle)),
                );
            }
        }
        let stored = cx.shard.presentity(key).map(|state| &state.sources);
        let stored_document = |name: &String| {
            stored
                .and_then(|stored| stored.get(name))
                .map_or(&[][..], |source| dialog_info::without_times(&source.document))
        };
        // The log would refuse a source above the limit, and that correction would block all later ones.
        let has_room = |name: &String, event| {
            let others = stored
                .into_iter()
                .flatten()
                .filter(|(other, source)| *other != name && source.event == source_event(event));
            others.count() < Presentity::MAX_SOURCES
        };
        let mut differs = wanted.iter().filter_map(|(name, (event, document))| {
            Some((
                name,
                *event,
                document.as_ref().filter(|document| **document != stored_document(name))?.clone(),
            ))
        });
        let differs = differs.find(|(name, event, document)| {
            let fits = document.is_empty() || has_room(name, *event);
            if !fits {
                cx.outbox.note_full(Bound::Sources);
            }
            fits
        });
        let is_inherited = |name| self.inherits(cx.now.monotonic) && !known.changed_sources.contains(name);
        let mut unwanted = stored.into_iter().flatten().filter(|(name, _)| {
            is_pbx_source(name)
                && !wanted.contains_key(*name)
                && (superseded.contains(*name)
                    || !is_inherited(*name)
                    || self.has_no_state_by_ami(key, known, name))
                && !broken(Mutant::PbxSourceStays)
        });
        // A source is removed after its replacement is stored, or the user would appear offline in between.
        let (name, event, document) =
            differs.or_else(|| unwanted.next().map(|(name, _)| (name, "", Bytes::new())))?;
        Some(v1::SetSource {
            presentity: key.to_string(),
            source: name.clone(),
            event: source_event(event).to_owned(),
            document,
            repeat_key: new_idempotency_key(cx),
            ..v1::SetSource::default()
        })
    }

    fn inherits(&self, now: Instant) -> bool {
        self.inherited.is_some_and(|until| now < until)
    }

    /// Returns whether AMI has reported all states, and none for this source of the user. A reported state is not wanted either while
    /// the user of its address is unknown, but its source must stay.
    fn has_no_state_by_ami(&self, key: &PresentityKey, known: &Known, source: &str) -> bool {
        let is_unreported = |address: &PresentityKey| {
            let of_address = if address == key { Some(known) } else { self.names.get(address) };
            [package::PRESENCE, package::DIALOG, package::MAILBOX, package::FEATURE_KEYS]
                .into_iter()
                .filter(|event| of_address.is_none_or(|known| !known.reported.contains_key(event)))
                .any(|event| ami_source(address, event) == source)
        };
        self.reported_all.contains(key.domain()) && known.all_addresses(key).any(is_unreported)
    }
}

impl Known {
    fn all_addresses<'a>(&'a self, key: &'a PresentityKey) -> impl Iterator<Item = &'a PresentityKey> {
        self.addresses.union(&self.aliases).chain([key])
    }

    /// Returns the packages whose state from SIP does not count beside that from AMI. Over SIP the PBX describes do not disturb, and a
    /// lamp that Vedette has lit, as a call. The dialog of a real call counts, because it names the other party.
    pub(super) fn superseded(&self) -> &'static [&'static str] {
        let Some(presence) = self.reported.get(package::PRESENCE) else { return &[] };
        if shows_call(presence) || self.reported.contains_key(package::DIALOG) {
            &[package::PRESENCE]
        } else {
            &[package::PRESENCE, package::DIALOG]
        }
    }

    fn has_call(&self) -> bool {
        let Some(presence) = self.reported.get(package::PRESENCE) else { return false };
        shows_call(presence)
    }

    fn has_do_not_disturb(&self) -> bool {
        self.reported.get(package::PRESENCE).is_some_and(|presence| is_do_not_disturb(presence))
    }

    /// Reads all watchers of the user, at most once in [`LINGER`].
    fn count_watchers(&mut self, key: &PresentityKey, cx: &Context<'_>) {
        if self.count_watchers_at <= cx.now.monotonic {
            (self.count_watchers_at, self.watched) = (cx.now.monotonic + LINGER, Watched::default());
            let ids = cx.shard.presentity(key).into_iter().flat_map(|state| &state.watchers);
            let live =
                ids.filter_map(|id| cx.shard.live_subscription(*id)).filter(|one| !one.dialog.is_list());
            live.for_each(|subscription| self.watched.add(subscription.dialog.package()));
            self.watched.status |= cx.shard.presentity(key).is_some_and(has_call_rules);
            self.watched.mailbox |= gets_voicemail(key, cx);
        }
    }
}

/// Call rules read the status: without the PBX's state the user would get the forwards of `unreachable`.
fn has_call_rules(presentity: &Presentity) -> bool {
    presentity.documents.get(DocumentKind::CallRules).is_some()
}

/// Returns whether a phone of the user gets the state of its mailbox without a subscription.
fn gets_voicemail(user: &PresentityKey, cx: &Context<'_>) -> bool {
    cx.config.settings.voicemail_without_subscribe
        && cx.shard.presentity(user).is_some_and(Presentity::is_reachable)
}

fn is_do_not_disturb(presence: &[u8]) -> bool {
    summarize(presence).status == Some(Status::DoNotDisturb)
}

fn has_own_sources(presentity: &Presentity) -> bool {
    presentity.sources.keys().any(|name| is_pbx_source(name))
}

/// Returns whether do not disturb at the PBX lights lamps, as it does there. For an entry that level 3 could store, only
/// `[[manager.lamps]]` decides that.
fn lights_do_not_disturb(pbx: &Pbx) -> bool {
    pbx.is_upstream || pbx.kind.is_some()
}

fn sip_source(address: &PresentityKey, event: &str) -> String {
    format!("{BY_SIP}{}:{event}", user_of(address))
}

fn ami_source(address: &PresentityKey, event: &str) -> String {
    format!("{BY_AMI}{}:{event}", user_of(address))
}

/// Returns the name of a package as a source has it.
fn source_event(event: &str) -> &str {
    if event == package::PRESENCE { "" } else { event }
}

/// Returns the user part of the URI of an address.
fn user_of(address: &PresentityKey) -> String {
    let uri = address.uri();
    uri.trim_start_matches("sip:").rsplit_once('@').map_or("", |(user, _)| user).to_owned()
}
