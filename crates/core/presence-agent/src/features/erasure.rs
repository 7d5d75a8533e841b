//! Erases and renumbers the people whom the catalogue marks, at the leader of each group. The log has all progress, so the next leader
//! continues. An erasure takes these steps once, and a renumbering once for each [`catalogue::RenumberingStage`].
//!
//! 1. The leader copies the parcels of the people who arrive in this group.
//! 2. The leader reads the lists and rules of all presentities, and removes or replaces the addresses of the people. It repeats that
//!    until a whole pass changes nothing.
//! 3. `Erase` removes the state of the addresses in this group, and their names from the frozen documents, which step 2 cannot store.
//! 4. When all groups have done so, the leader of the catalogue's group changes the catalogue's documents. Then it removes the records of
//!    the erased people, and begins the next stage of the renumberings.

mod arrivals;
mod batch;

use document_kinds::DocumentKind;
use placement::{PresentityKey, Slot};
use proto::v1;
use proto::v1::catalogue_change::Kind::FinishErasures;
use proto::v1::command::Kind;

use self::arrivals::{ArrivalStep, Arrivals};
use self::batch::Batch;
pub(crate) use self::batch::names_renumbered;
use super::new_idempotency_key;
use super::progress::GroupProgress;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::exchange::{CallNumber, CallResult};
use crate::mutants::{Mutant, broken};
use crate::shard::{Presentity, in_parts};

#[derive(Debug, Default)]
pub(crate) struct Erasure {
    pass: Option<Sweep>,
    arrivals: Arrivals,
    /// Commands without an outcome.
    proposed: usize,
}

/// One reading of all presentities.
#[derive(Debug)]
struct Sweep {
    batch: Batch,
    /// How far the group had erased at the beginning.
    erased: u64,
    next: Option<Slot>,
    has_changed: bool,
}

/// A step ends with the slot in which it has read so many bytes. A presentity counts as [`LOOK`] bytes besides its documents.
const STEP_BYTES: usize = 256 * 1024;
const LOOK: usize = 32;

impl Erasure {
    pub fn tick(&mut self, cx: &mut Context<'_>, leads: bool, progress: &GroupProgress) {
        // `Erase` changes frozen documents without a new position or an effect, so it waits until they count nowhere.
        let is_moving = cx.shard.has_frozen() && cx.env.tenancy.catalogue.documents().unmoved_slots() > 0;
        if !leads || is_moving {
            self.pass = None;
        } else if self.proposed == 0 && !self.finish(cx, progress) {
            self.step(cx);
        }
    }

    pub fn handle_result(&mut self, cx: &mut Context<'_>, is_committed: bool) {
        self.proposed -= 1;
        if is_committed {
            cx.outbox.tick_now();
        } else {
            self.arrivals.handle_uncommitted();
        }
    }

    /// Returns whether the call was one of this job.
    pub fn handle_answer(&mut self, cx: &mut Context<'_>, number: CallNumber, result: &CallResult) -> bool {
        self.arrivals.handle_answer(cx, number, result)
    }

    /// Returns whether it has proposed a part of step 4.
    fn finish(&mut self, cx: &mut Context<'_>, progress: &GroupProgress) -> bool {
        // Only the shard of the catalogue's group has people.
        let catalogue = cx.shard.catalogue();
        if batch::unfinished(catalogue).next().is_none() {
            return false;
        }
        let elsewhere =
            if broken(Mutant::ErasureEndsEarly) { u64::MAX } else { progress.erased_elsewhere(cx.env) };
        let upto = elsewhere.min(cx.shard.erased());
        if catalogue.documents().unmoved_slots() > 0 {
            return false;
        }
        let Some(batch) = Batch::up_to(catalogue, upto) else { return false };
        let changed =
            catalogue.documents().iter().find_map(|(key, kind, stored)| batch.change(cx, key, kind, stored));
        let repeat_key = new_idempotency_key(cx);
        if let Some(set) = changed {
            let place = v1::DocumentPlace::Catalogue.into();
            self.store(cx, v1::SetDocument { place, repeat_key, ..set });
        } else {
            let changes = vec![catalogue::change(FinishErasures(upto))];
            self.propose(
                cx,
                Kind::ChangeCatalogue(v1::ChangeCatalogue { changes, repeat_key, ..Default::default() }),
            );
        }
        true
    }

    fn step(&mut self, cx: &mut Context<'_>) {
        let shard = cx.shard;
        // Another leader may have gone on since the last tick, and an address may mean its next user by now.
        let current = self.pass.take().filter(|pass| pass.erased == shard.erased());
        let Some(mut pass) = current.or_else(|| self.begin(cx)) else { return };
        if let ArrivalStep::Continue(commands) = self.arrivals.step(cx) {
            commands.into_iter().for_each(|set| self.store(cx, set));
            self.pass = Some(pass);
            return;
        }
        let mut read = 0;
        while let Some(slot) = pass.next.filter(|_| read < STEP_BYTES) {
            for (key, presentity) in shard.presentities_in(slot).filter(|(key, _)| !pass.batch.erases(key)) {
                read += LOOK + self.change_documents(cx, (key, presentity), &pass.batch);
            }
            pass.next = slot.next();
        }
        pass.has_changed |= self.proposed > 0;
        if pass.next.is_some() {
            self.pass = Some(pass);
            cx.outbox.tick_now();
        } else if !pass.has_changed {
            let erase = pass.batch.command(cx.env);
            self.propose(cx, Kind::Erase(erase));
        }
    }

    /// Takes the oldest work that this group has not done.
    fn begin(&mut self, cx: &Context<'_>) -> Option<Sweep> {
        let catalogue = &cx.env.tenancy.catalogue;
        let erased = cx.shard.erased();
        let batch = Batch::after(catalogue, erased)?;
        // A manager that does not know of a renumbering would apply the changed rules to the former user of the address.
        if batch.renumberings.iter().any(|renumbering| renumbering.since > cx.shard.recorded_rights().version)
        {
            return None;
        }
        // A parcel from a group that is behind would lack changes that this group does not make again.
        if batch.arrivals().next().is_some() && batch::unfinished(catalogue).any(|since| since <= erased) {
            return None;
        }
        self.arrivals.begin(&batch);
        let next = Slot::new(0).filter(|_| batch.changes_documents());
        Some(Sweep { batch, erased, next, has_changed: false })
    }

    /// Returns the number of bytes that it has read.
    fn change_documents(
        &mut self,
        cx: &mut Context<'_>,
        (key, presentity): (&PresentityKey, &Presentity),
        batch: &Batch,
    ) -> usize {
        for (name, stored) in presentity.documents.iter() {
            let kind = DocumentKind::of_stored(name).filter(|kind| !cx.shard.is_frozen(key, *kind));
            if let Some(set) = kind.and_then(|kind| batch.change(cx, key, kind, stored)) {
                self.store(cx, set);
            }
        }
        presentity.documents.iter().map(|(_, stored)| stored.document.len()).sum()
    }

    fn store(&mut self, cx: &mut Context<'_>, set: v1::SetDocument) {
        for command in in_parts(set, cx.outbox.next_upload()) {
            self.propose(cx, command);
        }
    }

    fn propose(&mut self, cx: &mut Context<'_>, command: Kind) {
        self.proposed += 1;
        cx.outbox.propose(Waiting::Erasure, command);
    }
}
