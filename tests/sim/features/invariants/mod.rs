//! The invariants. They judge what the managers store and send by the history of the run, without the product's rules.

mod effects;
mod final_state;
mod lamps;
mod rights;
mod writes;

use std::fmt;

use effects::Effects;
use lamps::Lamps;
use writes::Writes;
pub use writes::{Answer, Register, Value};

use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A note reaches only a reader whom billing and the rules permitted lately, and a forward only the keys of its user.
    OnlyPermittedReaders,
    /// Seconds after the last change no subscription shows a note that its watcher may not see.
    RightsEnd,
    /// Seconds after the last change every permitted watcher and the connector have the last state.
    LastState,
    /// An acknowledged write is stored, and stays until another write replaces it.
    AcknowledgedIsStored,
    /// A write that was answered "not stored" is never stored.
    RefusedIsNotStored,
    /// From level 3 a write with an unknown result does not replace a write that began after that answer and was acknowledged.
    NoLateWrite,
    /// A request takes effect once, however many copies reach the log.
    OnceOnly,
    /// Every delivery of a kept message has the same Call-ID, From tag and CSeq, and goes to its recipient.
    MessageOnce,
    /// An acknowledged message is delivered, or kept while its recipient cannot take it.
    MessageNotLost,
    /// NOTIFYs of subscriptions, kept messages and reports are sent only with the lease.
    OnlyWithLease,
    /// Watchers, recipients, the connector and the sources from a PBX get no older state or message after a newer one.
    InOrder,
    /// An erasure ends, and then no group has state of the person or a list with the person.
    ErasedIsGone,
    /// Replicas hold the same state, and can read it.
    ReplicasAgree,
    /// Seconds after the faults have ended every lamp shows the state at the PBX.
    LampIsTrue,
    /// New requests to a PBX are sent only with the lease; retransmissions need none.
    RequestsWithLease,
    /// The lamps of a PBX that cannot be reached are dark within a minute.
    LostIsDark,
    /// After a NOTIFY in each dialog the PBX has at most one dialog for each name and package.
    OneDialogEach,
    /// After the last watcher no source from the PBX stays, and no dialog at the PBX.
    NothingUnwatched,
}

#[derive(Default)]
pub struct Invariants {
    pub writes: Writes,
    effects: Effects,
    lamps: Lamps,
    /// The first violation.
    pub violation: Option<Violation>,
    /// The run is over.
    pub is_settled: bool,
}

#[derive(Debug)]
pub struct Violation {
    rule: Rule,
    at: u64,
    detail: String,
}

/// The values that something had, each with the time in ms at which it began.
#[derive(Clone, Default)]
pub struct Timeline<T>(Vec<(u64, T)>);

impl World {
    pub fn violated(&mut self, rule: Rule, detail: String) {
        if self.options.only.is_none_or(|only| only == rule) {
            self.invariants.violation.get_or_insert(Violation { rule, at: self.now, detail });
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "after {} ms: {:?}: {}", self.at, self.rule, self.detail)
    }
}

impl<T: Copy> Timeline<T> {
    pub fn new(first: T) -> Timeline<T> {
        Timeline(vec![(0, first)])
    }

    pub fn push(&mut self, at: u64, value: T) {
        self.0.push((at, value));
    }

    pub fn last(&self) -> T {
        self.0[self.0.len() - 1].1
    }

    /// Returns the values at this time and later.
    pub fn since(&self, time: u64) -> impl Iterator<Item = T> {
        let first = self.0.iter().rposition(|(at, _)| *at < time).unwrap_or(0);
        self.0[first..].iter().map(|(_, value)| *value)
    }
}
