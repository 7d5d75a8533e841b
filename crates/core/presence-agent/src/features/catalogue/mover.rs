//! Moves frozen documents to the catalogue; the shard's `catalogue_move` describes the steps.
//!
//! The leader of a group offers its documents to the catalogue's agent at the same manager until the catalogue has marked its slots. That
//! agent proposes one command at a time, and derives the next command from the catalogue. So after any failure the next offer continues.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use placement::GroupId;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;
use tracing::debug;

use crate::context::Context;
use crate::context::pending::Waiting;
use crate::mutants::{Mutant, broken};
use crate::shard::{FrozenDocuments, Outcome, in_parts};

#[derive(Debug, Default)]
pub(crate) struct DocumentMover {
    next_offer: Instant,
    /// At the catalogue's group: the last offer of each group that is not marked.
    offers: BTreeMap<GroupId, Arc<FrozenDocuments>>,
    /// The remaining parts of a large document.
    commands: VecDeque<Kind>,
    is_proposed: bool,
}

const OFFER_INTERVAL: Duration = Duration::from_millis(500);
/// For all parts of one document, in milliseconds. No client waits, so a slow disk gets more time than a write has.
const UPLOAD_TIMEOUT: u64 = 60_000;

impl DocumentMover {
    /// Returns the offer of this group's leader, if an offer is due.
    pub fn offer(&mut self, cx: &Context<'_>) -> Option<Arc<FrozenDocuments>> {
        let catalogue = cx.env.tenancy.catalogue.documents();
        if catalogue.unmoved_slots() == 0 || cx.now.monotonic < self.next_offer {
            return None;
        }
        let slots = cx.env.slots.slots_of(cx.config.group);
        let frozen =
            cx.shard.frozen_documents(slots.filter(|slot| !catalogue.moved_slots().contains(slot)))?;
        self.next_offer = cx.now.monotonic + OFFER_INTERVAL;
        (!frozen.slots.is_empty()).then(|| Arc::new(frozen))
    }

    /// Takes an offer, if this is the catalogue's group.
    pub fn handle_frozen(&mut self, cx: &mut Context<'_>, group: GroupId, frozen: Arc<FrozenDocuments>) {
        if cx.env.holds(&catalogue::catalogue_key()) {
            self.offers.insert(group, frozen);
            self.propose_next(cx);
        }
    }

    pub fn handle_result(&mut self, cx: &mut Context<'_>, outcome: Option<Outcome>) {
        self.is_proposed = false;
        if outcome == Some(Outcome::Done) {
            self.propose_next(cx);
        } else {
            debug!(?outcome, "A step of the move to the catalogue failed; the next offer repeats it");
            self.commands.clear();
            self.offers.clear();
        }
    }

    fn propose_next(&mut self, cx: &mut Context<'_>) {
        if self.is_proposed {
            return;
        }
        let moved = cx.shard.catalogue().documents().moved_slots();
        self.offers.retain(|_, frozen| !frozen.slots.is_subset(moved));
        if self.commands.is_empty()
            && let Some(frozen) = self.offers.values().next()
        {
            self.commands = next_step(cx, frozen).into();
        }
        if let Some(command) = self.commands.pop_front() {
            self.is_proposed = true;
            cx.outbox.propose(Waiting::CatalogueMove, command);
        }
    }
}

/// Returns the commands that copy the next document, or the mark if the catalogue has all documents.
fn next_step(cx: &mut Context<'_>, frozen: &FrozenDocuments) -> Vec<Kind> {
    let catalogue = cx.shard.catalogue().documents();
    let mut unmoved = frozen.documents.iter().filter(|(key, kind, _)| !catalogue.has_moved(key, *kind));
    let missing = unmoved.find(|(key, kind, stored)| catalogue.get(key, *kind) != Some(stored));
    let Some((key, kind, stored)) = missing.filter(|_| !broken(Mutant::MarkBeforeCopy)) else {
        let slots = frozen.slots.iter().map(|slot| slot.number().into()).collect();
        return vec![Kind::MarkMoved(v1::MarkMoved { slots, position: frozen.position.0 })];
    };
    let copy = v1::SetDocument {
        presentity: key.to_string(),
        name: kind.name().to_owned(),
        document: stored.document.clone(),
        place: v1::DocumentPlace::Copy.into(),
        position: stored.changed_at.0,
        deadline: cx.now.log.0 + UPLOAD_TIMEOUT,
        ..v1::SetDocument::default()
    };
    in_parts(copy, cx.outbox.next_upload())
}
