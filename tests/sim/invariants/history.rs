//! The committed commands of a group and the state that follows from them: the shard, the owners of each subscription and the newest
//! documents over time. The other invariants compare against this.

use std::collections::BTreeMap;

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{NodeId, PresentityKey, Split};
use presence::compositor::{Contribution, SourceOrigin, View, compose};
use presence::package::{self, EventState};
use presence::policy::{self, Handling, Ruleset};
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use presence_agent::shard::{CommandRefusal, Ended, Outcome, Presentity, Shard, SubscriptionId};
use proto::v1::command::Kind;

use super::answers::key_of;
use crate::coverage::{Coverage, Seen};
use crate::service::log::{self, Entry};

#[derive(Default)]
pub struct History {
    shard: Shard,
    last: u64,
    /// When the group recorded each version of the catalogue.
    catalogues: BTreeMap<u64, u64>,
    /// The last stamp, and when it was committed.
    stamped: (u64, u64),
    /// The log indices of each request.
    requests: BTreeMap<IdempotencyKey, Vec<u64>>,
    /// The documents of each presentity, oldest first.
    documents: BTreeMap<String, Vec<Document>>,
    /// By the local tag of the dialog.
    ownerships: BTreeMap<String, Vec<Ownership>>,
    boots: BTreeMap<NodeId, Vec<(u64, u64)>>,
    /// The EndSubscription commands of the last entry that name a live subscription.
    pub ends: Vec<End>,
}

/// A stored document or source.
pub struct Stored<'a> {
    pub name: &'a str,
    pub document: &'a Bytes,
    pub changed_at: Position,
}

#[derive(Clone, Debug)]
pub struct Document {
    pub from: Position,
    pub since: u64,
    pub body: Bytes,
}

/// An EndSubscription command that names a live subscription.
#[derive(Debug)]
pub struct End {
    pub id: SubscriptionId,
    /// It is from an owner of an older epoch.
    pub stale: bool,
    pub ended: bool,
}

/// The owner of a subscription from the log index `from` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    pub from: u64,
    pub owner: NodeId,
    pub epoch: u32,
    /// Whether the watcher may see the state.
    pub shown: bool,
}

impl History {
    /// Records the documents of a presentity, which has no state yet.
    pub fn add_presentity(&mut self, presentity: &str) {
        let key = PresentityKey::restored(presentity);
        self.documents.entry(presentity.to_owned()).or_insert_with(|| vec![nothing(&key)]);
    }

    pub fn begin_entry(&mut self, entry: &Entry, now: u64, seen: &mut Coverage) {
        let (last_stamp, last_now) = std::mem::replace(&mut self.stamped, (entry.stamp, now));
        if last_stamp > 0 && entry.stamp > last_stamp + (now - last_now) + 1_000 {
            seen.count(Seen::ClockStepped);
        }
        self.last = entry.index;
        self.ends.clear();
        self.shard.begin_entry(entry.term, entry.calendar);
    }

    /// Applies one command of an entry.
    pub fn apply(&mut self, entry: &Entry, offset: usize, now: u64, seen: &mut Coverage) {
        let kind = log::read(&entry.commands[offset].command);
        let position = Position::new(entry.index, offset);
        self.record(&kind, entry.index, seen);
        let subscriptions = self.shard.subscription_count();
        let end = self.end(&kind);
        let expires = matches!(kind, Kind::Expire(_));
        let changes = if expires { self.changes() } else { 0 };
        let key = key_of(&kind);
        let applied = self.shard.apply(kind, position, Timestamp(entry.stamp));
        self.catalogues.entry(self.shard.recorded_rights().version).or_insert(now);
        if applied.outcome == Outcome::Refused(CommandRefusal::Late) {
            seen.count(Seen::CommandLate);
        }
        if matches!(applied.outcome, Outcome::Refused(CommandRefusal::OutdatedId | CommandRefusal::Moved))
            && let Some(indices) = key.and_then(|key| self.requests.get_mut(&key))
        {
            indices.pop();
        }
        if let Some(end) = end {
            if end.stale {
                seen.count(Seen::EndOfOldEpoch);
            }
            let subscription = self.shard.subscription(end.id);
            self.ends.push(End {
                ended: subscription.is_none_or(|subscription| subscription.ended.is_some()),
                ..end
            });
        }
        if expires && self.shard.subscription_count() < subscriptions {
            seen.count(Seen::Expired);
        }
        if expires && self.changes() < changes {
            seen.count(Seen::ChangeExpired);
        }
        self.record_documents(now);
    }

    /// Splits the state after an entry. Returns the history of the new group, which continues this history, and its first state.
    pub fn split(&mut self, split: &Split, index: u64) -> (History, Vec<Bytes>) {
        let chunks: Vec<_> = self.shard.split(split, index).snapshot().chunks().collect();
        let mut child = History {
            shard: Shard::restore(chunks.clone(), index).expect("a shard has written the state"),
            last: index,
            catalogues: self.catalogues.clone(),
            stamped: self.stamped,
            requests: self.requests.clone(),
            documents: self.documents.clone(),
            ownerships: self.ownerships.clone(),
            boots: self.boots.clone(),
            ends: Vec::new(),
        };
        // The subscriptions begin a new epoch in the new group.
        child.record_ownerships(index);
        (child, chunks)
    }

    /// Continues with the state of a backup. Its documents count as the newest.
    pub fn restore(&mut self, chunks: Vec<Bytes>, index: u64, now: u64) {
        self.shard = Shard::restore(chunks, index).expect("a shard has written the state");
        self.last = index;
        self.record_documents(now);
        self.record_ownerships(index);
    }

    /// Returns the version of the catalogue that the group had recorded before a time.
    pub fn catalogue_before(&self, time: u64) -> u64 {
        self.catalogues
            .iter()
            .rfind(|(_, recorded_at)| **recorded_at < time)
            .map_or(0, |(version, _)| *version)
    }

    /// Returns the documents of a domain in the catalogue.
    pub fn catalogued(&self, key: &PresentityKey) -> impl Iterator<Item = Stored<'_>> {
        let of_key = self.shard.catalogue().documents().iter().filter(move |(of, ..)| *of == key);
        of_key.map(|(_, kind, stored)| Stored {
            name: kind.name(),
            document: &stored.document,
            changed_at: stored.changed_at,
        })
    }

    pub fn has_phones(&self, key: &PresentityKey) -> bool {
        self.shard.presentity(key).is_some_and(|state| state.is_reachable())
    }

    /// Returns the documents and sources of a presentity or a domain.
    pub fn stored(&self, key: &PresentityKey) -> impl Iterator<Item = Stored<'_>> {
        self.shard.presentity(key).into_iter().flat_map(|state| {
            let documents =
                state.documents.iter().map(|(name, stored)| (name, &stored.document, stored.changed_at));
            let sources =
                state.sources.iter().map(|(name, source)| (&**name, &source.document, source.documented_at));
            documents.chain(sources).map(|(name, document, changed_at)| Stored { name, document, changed_at })
        })
    }

    pub fn shard(&self) -> &Shard {
        &self.shard
    }

    pub fn last(&self) -> u64 {
        self.last
    }

    /// Returns whether a request was in the log at index `at`.
    pub fn contains(&self, request: IdempotencyKey, at: u64) -> bool {
        self.requests.get(&request).and_then(|indices| indices.first()).is_some_and(|first| *first <= at)
    }

    pub fn documents(&self, presentity: &str) -> &[Document] {
        self.documents.get(presentity).map_or(&[], Vec::as_slice)
    }

    pub fn ownership(&self, subscription: &str, at: u64) -> Option<Ownership> {
        self.ownerships.get(subscription)?.iter().rev().find(|ownership| ownership.from <= at).copied()
    }

    pub fn is_recorded(&self, subscription: &str) -> bool {
        self.ownerships.contains_key(subscription)
    }

    pub fn new_ownerships(&self, index: u64) -> impl Iterator<Item = (&String, &Ownership)> {
        let last = self.ownerships.iter().filter_map(|(id, ownerships)| Some((id, ownerships.last()?)));
        last.filter(move |(_, ownership)| ownership.from == index)
    }

    /// Returns the incarnation of a node at log index `at`.
    pub fn incarnation(&self, node: NodeId, at: u64) -> u64 {
        let boots = self.boots.get(&node).into_iter().flatten();
        boots.filter(|(index, _)| *index <= at).map(|(_, incarnation)| *incarnation).max().unwrap_or(0)
    }

    fn record(&mut self, kind: &Kind, index: u64, seen: &mut Coverage) {
        match kind {
            Kind::Publish(publish) => self.record_request(&publish.repeat_key, index, seen),
            Kind::Subscribe(subscribe) => self.record_request(&subscribe.repeat_key, index, seen),
            Kind::Register(register) => self.record_request(&register.repeat_key, index, seen),
            Kind::Boot(boot) => {
                self.boots.entry(NodeId(boot.node)).or_default().push((index, boot.incarnation));
            }
            Kind::SetSource(_) => seen.count(Seen::CallReported),
            Kind::MovePhone(_) => seen.count(Seen::FlowMoved),
            Kind::SetDocument(_) => seen.count(Seen::RulesChanged),
            Kind::SetSubscriptionState(_) => seen.count(Seen::DecisionApplied),
            Kind::TakeOver(take) => {
                let lost = NodeId(take.node);
                let present = self.shard.node(lost).is_some_and(|node| node.incarnation == take.incarnation);
                let taken = self
                    .shard
                    .subscriptions()
                    .filter(|(_, subscription)| present && subscription.owner == lost)
                    .count();
                (0..taken).for_each(|_| seen.count(Seen::TakenOver));
            }
            _ => {}
        }
    }

    /// Returns the end of a live subscription that a command requests.
    fn end(&self, kind: &Kind) -> Option<End> {
        let Kind::EndSubscription(end) = kind else { return None };
        let subscription = self
            .shard
            .subscription(SubscriptionId(end.id))
            .filter(|subscription| subscription.ended.is_none())?;
        Some(End { id: SubscriptionId(end.id), stale: subscription.epoch > end.epoch, ended: false })
    }

    fn changes(&self) -> usize {
        self.shard.presentities().map(|(_, presentity)| presentity.history.changes().len()).sum()
    }

    fn record_request(&mut self, key: &[u8], index: u64, seen: &mut Coverage) {
        let indices = self.requests.entry(IdempotencyKey::from_bytes(key)).or_default();
        indices.push(index);
        if indices.len() > 1 {
            seen.count(Seen::RepeatInLog);
        }
    }

    fn record_documents(&mut self, now: u64) {
        if self.documents.is_empty() {
            return;
        }
        for (key, presentity) in self.shard.presentities() {
            let Some(documents) = self.documents.get_mut(key.as_str()) else { continue };
            let from = presentity.position;
            if documents.last().is_some_and(|last| last.from < from) {
                documents.push(Document { from, since: now, body: composed(key, presentity) });
            }
        }
        // A presentity without publications and bindings has the empty document again.
        for (key, documents) in &mut self.documents {
            let nothing = documents[0].body.clone();
            let is_new = documents.last().is_some_and(|last| last.body != nothing);
            if is_new && self.shard.presentity(&PresentityKey::restored(key)).is_none() {
                documents.push(Document { from: self.shard.position(), since: now, body: nothing });
            }
        }
    }

    pub fn record_ownerships(&mut self, index: u64) {
        for (_, subscription) in self.shard.subscriptions() {
            let tag = subscription.dialog.local_tag();
            let has_lost_right = matches!(subscription.ended, Some(Ended::Rejected | Ended::Deactivated));
            let shown = !subscription.is_pending() && !has_lost_right;
            let owner = subscription.owner;
            let epoch = subscription.epoch;
            let now = Ownership { from: index, owner, epoch, shown };
            match self.ownerships.get_mut(tag) {
                None => drop(self.ownerships.insert(tag.to_owned(), vec![now])),
                Some(ownerships) => {
                    let last = ownerships.last().copied();
                    if last.is_some_and(|last| Ownership { from: index, ..last } != now) {
                        ownerships.push(now);
                    }
                }
            }
        }
    }
}

fn nothing(key: &PresentityKey) -> Document {
    Document { from: Position(0), since: 0, body: compose(&key.uri(), &[], false).document }
}

/// Composes the document that a watcher of this presentity must receive.
fn composed(key: &PresentityKey, presentity: &Presentity) -> Bytes {
    let scopes: Vec<_> = presentity
        .publications
        .iter()
        .map(|(_, publication)| format!("{:?}", publication.made_by.key))
        .collect();
    let published = presentity.publications.iter().zip(&scopes).map(|((_, publication), scope)| {
        let newest = publication.documented_at.0;
        let document = &*publication.document;
        (package::PRESENCE, Contribution { scope, newest, document, ..Contribution::default() })
    });
    // The only sources are calls that dispatchers observe.
    let calls = presentity.sources.iter().map(|(scope, source)| {
        let newest = source.documented_at.0;
        let document = &*source.document;
        ("dialog", Contribution { scope, newest, document, origin: SourceOrigin::Observed })
    });
    let contributions = published.chain(calls).collect();
    let is_reachable = presentity.is_reachable();
    let event_state = EventState { entity: &key.uri(), contributions, is_reachable, ..EventState::default() };
    let rules = presentity.documents.get(DocumentKind::Rules);
    let rules =
        rules.map(|stored| Ruleset::parse(&stored.document).expect("a program has stored valid rules"));
    let watcher =
        policy::Watcher { address: "watcher@lab.test", aliases: &[], sphere: None, now: Timestamp(0) };
    match rules.as_ref().and_then(|rules| rules.decide(&watcher)) {
        Some(verdict) if verdict.handling == Handling::PoliteBlock => nothing(key).body,
        Some(verdict) if !verdict.shows.is_everything() => {
            package::presence().compose_part(View::Watcher, &event_state, &verdict.shows).document
        }
        _ => package::presence().compose(View::Watcher, &event_state).document,
    }
}
