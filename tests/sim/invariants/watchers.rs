//! A watcher receives only documents that were current at some time, never an older one after a newer one, and none older
//! than a publication that was answered 200 before it subscribed. In the end it has the newest.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::PresentityKey;
use presence::package;
use presence::position::Position;
use sip::{Message, Name};

use super::history::Document;
use super::{Check, History, Publications, Rule};
use crate::workloads::presence::phone::{Dialog, Draft, ReceivedNotify};

#[derive(Default)]
pub struct Watchers {
    /// By presentity: the log position of the newest publication that was answered 200.
    granted: BTreeMap<String, Position>,
    /// By Call-ID: `granted` of the presentity when the watcher subscribed.
    floors: BTreeMap<String, Position>,
    /// By subscription.
    views: BTreeMap<String, View>,
}

#[derive(Default)]
struct View {
    /// The index of the last received document in the history.
    last_received: usize,
    cseq: u32,
    ended: bool,
}

impl Watchers {
    pub fn requested(&mut self, draft: &Draft) {
        if draft.purpose.method() == "SUBSCRIBE" && !self.floors.contains_key(&draft.call.id) {
            let floor = self.granted.get(&draft.presentity).copied().unwrap_or_default();
            self.floors.insert(draft.call.id.clone(), floor);
        }
    }

    /// Handles the answer to a PUBLISH.
    pub fn answered(&mut self, draft: &Draft, answer: &Message, history: &History) {
        let tag = answer.text(Name::SipEtag).filter(|_| answer.status() == Some(200));
        let position = tag.and_then(position_of);
        let position = position.filter(|position| position.entry() <= history.last());
        if let Some(position) = position {
            let granted = self.granted.entry(draft.presentity.clone()).or_default();
            *granted = position.max(*granted);
        }
    }

    pub fn received(&mut self, received: &ReceivedNotify, history: &History) -> Check {
        let floor = self.floors.get(&received.call_id).copied().unwrap_or_default();
        let view = self.views.entry(received.id.clone()).or_default();
        if view.ended || received.cseq <= view.cseq {
            return Rule::InOrder.broken("a NOTIFY out of order was accepted", format!("{received:?}"));
        }
        view.cseq = received.cseq;
        view.ended = received.terminated;
        // `Notifies` checks whether the body had to be empty.
        if received.body.is_empty() {
            return Ok(());
        }
        let documents = history.documents(&received.presentity);
        let is_granted = |at: usize| documents.get(at + 1).is_none_or(|next| next.from > floor);
        let matches = |(at, document): &(usize, &Document)| {
            *at >= view.last_received && is_granted(*at) && shows(received, document)
        };
        match documents.iter().enumerate().find(matches) {
            Some((at, _)) => {
                view.last_received = at;
                Ok(())
            }
            None => {
                let known: Vec<_> =
                    documents.iter().map(|document| (document.from, &document.body)).collect();
                let last_received = view.last_received;
                Rule::InOrder.broken(
                    "a watcher received an outdated document",
                    format!("{received:?}; last_received {last_received}, floor {floor}, of {known:?}"),
                )
            }
        }
    }

    /// Checks that a watcher has the newest document; the faults have ended some time ago.
    pub fn is_served(
        &self,
        presentity: &str,
        dialog: &Dialog,
        history: &History,
        publications: &Publications,
        now: u64,
    ) -> Check {
        let who = || format!("{} of {presentity}", dialog.call.id);

        let Some(body) = &dialog.body else {
            return Rule::LastState.broken("a subscription without a NOTIFY", who());
        };
        let newest = history.documents(presentity).last();
        if newest.is_some_and(|newest| newest.since + 3_000 < now && newest.body != *body) {
            let newest = newest.map(|newest| (&newest.body, newest.since));
            return Rule::LastState.broken(
                "a watcher does not have the newest document",
                format!("{}: {body:?}, newest {newest:?}", who()),
            );
        }
        let key = PresentityKey::restored(presentity);
        let state = history.shard().presentity(&key);
        if state.is_some_and(|state| !state.documents.is_empty()) {
            // Rules may hide its note.
            return Ok(());
        }
        match publications.in_force(presentity).find(|document| !contains_note(body, document)) {
            Some(missing) if newest.is_none_or(|newest| newest.since + 3_000 < now) => Rule::LastState
                .broken(
                    "a publication is missing in a watcher's document",
                    format!("{}: {body:?} lacks {missing:?}", who()),
                ),
            _ => Ok(()),
        }
    }
}

/// Returns whether a NOTIFY has this document. Only lost NOTIFYs make a flow seem too small for the details of a list.
fn shows(received: &ReceivedNotify, document: &Document) -> bool {
    let short_form = || package::find(package::PRESENCE)?.without_details(&document.body);
    document.body == received.body
        || received.is_list
            && received.follows_loss
            && short_form().is_some_and(|short| short == received.body)
}

/// Returns whether the composed document contains the note of a publication.
fn contains_note(composed: &Bytes, published: &Bytes) -> bool {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let published = text(published);
    let note = published.split_once("<note>").and_then(|(_, rest)| rest.split_once("</note>"));
    note.is_none_or(|(note, _)| text(composed).contains(note))
}

/// Returns the log position in an entity-tag.
fn position_of(tag: &str) -> Option<Position> {
    let mut parts = tag.split('-').skip(1);
    let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
    Some(Position::new(number()?, number()? as usize))
}
