//! Erases the people whom the catalogue marks, at the leader of each group. The log has all progress, so the next leader continues.
//!
//! 1. The leader reads the lists and rules of all presentities, and stores those that name the people without them. It repeats that
//!    until a whole pass changes nothing.
//! 2. `Erase` removes the state of the people in this group, and their names from the frozen documents, which step 1 cannot store.
//! 3. When all groups have done so, the leader of the catalogue's group removes the people from the catalogue's documents, and then
//!    the records. The addresses are free.

use std::collections::{BTreeMap, BTreeSet};

use facts::{Fact, StoredDocument};
use placement::{PresentityKey, Slot};
use proto::v1;
use proto::v1::command::Kind;
use proto::v1::roster_change::Kind::FinishErasures;

use super::new_idempotency_key;
use super::progress::GroupProgress;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::mutants::{Mutant, broken};
use crate::shard::{Capability, Presentity, in_parts};

#[derive(Debug, Default)]
pub(crate) struct Erasure {
    pass: Option<Sweep>,
    /// Commands without an outcome.
    proposed: usize,
}

/// One reading of all presentities.
#[derive(Debug)]
struct Sweep {
    upto: u64,
    names: BTreeSet<PresentityKey>,
    next: Option<Slot>,
    has_changed: bool,
}

/// The bytes of the names in one `Erase`, unless one version of the catalogue has more.
const NAME_BYTES: usize = 16 * 1024;
/// A step ends with the slot in which it has read so many bytes. A presentity counts as [`LOOK`] bytes besides its documents.
const STEP_BYTES: usize = 256 * 1024;
const LOOK: usize = 32;

impl Erasure {
    pub fn tick(&mut self, cx: &mut Context<'_>, leads: bool, progress: &GroupProgress) {
        // `Erase` changes frozen documents without a new position or an effect, so it waits until they count nowhere.
        let is_moving = cx.shard.has_frozen() && cx.env.served.catalogue.documents().unmoved_slots() > 0;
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
        }
    }

    /// Returns whether it has proposed a part of step 3.
    fn finish(&mut self, cx: &mut Context<'_>, progress: &GroupProgress) -> bool {
        // Only the shard of the catalogue's group has people.
        if cx.shard.catalogue().leaving().next().is_none() {
            return false;
        }
        let elsewhere =
            if broken(Mutant::ErasureEndsEarly) { u64::MAX } else { progress.erased_elsewhere(cx.env) };
        let upto = elsewhere.min(cx.shard.erased());
        let catalogue = cx.shard.catalogue();
        let due = catalogue.leaving().filter(|(_, since)| *since <= upto);
        let people: Vec<_> = due.filter_map(|(address, _)| catalogue.person(address.as_str())).collect();
        let is_moving =
            cx.shard.level().has(Capability::Catalogue) && catalogue.documents().unmoved_slots() > 0;
        if people.is_empty() || is_moving {
            return false;
        }
        let names = people.iter().flat_map(people::names).map(PresentityKey::restored).collect();
        let changed = catalogue
            .documents()
            .iter()
            .find_map(|(key, fact, stored)| without(cx, key, fact, stored, &names));
        let idempotency_key = new_idempotency_key(cx);
        if let Some(set) = changed {
            self.store(
                cx,
                v1::SetDocument {
                    place: v1::DocumentPlace::Catalogue.into(),
                    repeat_key: idempotency_key,
                    ..set
                },
            );
        } else {
            let changes = vec![people::change(FinishErasures(upto))];
            self.propose(
                cx,
                Kind::ChangeRoster(v1::ChangeRoster {
                    changes,
                    repeat_key: idempotency_key,
                    ..Default::default()
                }),
            );
        }
        true
    }

    fn step(&mut self, cx: &mut Context<'_>) {
        let Some(mut pass) = self.pass.take().or_else(|| Sweep::begin(cx)) else { return };
        let shard = cx.shard;
        let mut read = 0;
        while let Some(slot) = pass.next.filter(|_| read < STEP_BYTES) {
            for (key, presentity) in shard.presentities_in(slot).filter(|(key, _)| !pass.names.contains(*key))
            {
                read += LOOK + self.remove_names(cx, (key, presentity), &pass.names);
            }
            pass.next = slot.next();
        }
        pass.has_changed |= self.proposed > 0;
        match pass {
            Sweep { next: Some(_), .. } => {
                self.pass = Some(pass);
                cx.outbox.tick_now();
            }
            Sweep { has_changed: true, .. } => {}
            Sweep { upto, names, .. } => {
                let (own, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| cx.env.holds(name));
                let [addresses, others] =
                    [own, others].map(|names| names.iter().map(ToString::to_string).collect());
                self.propose(cx, Kind::Erase(v1::Erase { upto, addresses, others }));
            }
        }
    }

    /// Returns the number of bytes that it has read.
    fn remove_names(
        &mut self,
        cx: &mut Context<'_>,
        (key, presentity): (&PresentityKey, &Presentity),
        names: &BTreeSet<PresentityKey>,
    ) -> usize {
        for (name, stored) in presentity.documents.iter() {
            let fact = Fact::of_stored(name).filter(|fact| !cx.shard.is_frozen(key, *fact));
            if let Some(set) = fact.and_then(|fact| without(cx, key, fact, stored, names)) {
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

impl Sweep {
    /// Takes the oldest erasures that this group has not done.
    fn begin(cx: &Context<'_>) -> Option<Sweep> {
        let catalogue = &cx.env.served.catalogue;
        let mut due = BTreeMap::<_, Vec<_>>::new();
        for (address, since) in catalogue.leaving().filter(|(_, since)| *since > cx.shard.erased()) {
            due.entry(since).or_default().push(address);
        }
        let mut pass = Sweep { upto: 0, names: BTreeSet::new(), next: Slot::new(0), has_changed: false };
        let mut bytes = 0;
        for (since, addresses) in due {
            let people: Vec<_> =
                addresses.into_iter().filter_map(|address| catalogue.person(address.as_str())).collect();
            bytes += people.iter().flat_map(people::names).map(str::len).sum::<usize>();
            if pass.upto > 0 && bytes > NAME_BYTES {
                break;
            }
            pass.upto = since;
            pass.names.extend(people.iter().flat_map(people::names).map(PresentityKey::restored));
        }
        (pass.upto > 0).then_some(pass)
    }
}

/// Returns the command that removes names from a document; `None` if the document has none of the names.
fn without(
    cx: &Context<'_>,
    key: &PresentityKey,
    fact: Fact,
    stored: &StoredDocument,
    names: &BTreeSet<PresentityKey>,
) -> Option<v1::SetDocument> {
    let document = fact.without(&stored.document, key.domain(), |user| names.contains(user))?;
    Some(v1::SetDocument {
        presentity: key.to_string(),
        name: fact.name().to_owned(),
        document,
        replaces: stored.changed_at.0,
        deadline: cx.now.write_deadline().0,
        ..v1::SetDocument::default()
    })
}
