//! The questions to billing about the owners of addresses at a PBX.
//!
//! A new leader needs all owners at once. Only a few questions are open at a time, so that billing has room for the requests of phones.

use std::collections::BTreeSet;

use placement::PresentityKey;

use crate::auth::AuthorisationRequest;
use crate::context::Context;
use crate::context::pending::AuthorisationPurpose;

pub const MAX_OPEN: usize = 16;

#[derive(Default)]
pub struct OwnerQuestions {
    /// Addresses without a known owner. They go first, because their lamps wait.
    new: BTreeSet<PresentityKey>,
    repeated: BTreeSet<PresentityKey>,
    open: usize,
}

impl OwnerQuestions {
    /// Asks at once, or when there is room.
    pub fn ask(&mut self, cx: &mut Context<'_>, address: &PresentityKey, has_owner: bool) {
        self.new.remove(address);
        let waiting = if has_owner { &mut self.repeated } else { &mut self.new };
        waiting.insert(address.clone());
        self.ask_next(cx);
    }

    /// Returns whether the first question about an address waits for room.
    pub fn is_waiting(&self, address: &PresentityKey) -> bool {
        self.new.contains(address)
    }

    pub fn answered(&mut self, cx: &mut Context<'_>) {
        self.open -= 1;
        self.ask_next(cx);
    }

    /// The open questions still get their answers.
    pub fn forget_waiting(&mut self) {
        (self.new, self.repeated) = Default::default();
    }

    fn ask_next(&mut self, cx: &mut Context<'_>) {
        if self.open < MAX_OPEN
            && let Some(address) = self.new.pop_first().or_else(|| self.repeated.pop_first())
        {
            self.open += 1;
            let question = AuthorisationRequest::of_address(&address);
            cx.outbox.authorise(AuthorisationPurpose::PbxName(address), question);
        }
    }
}
