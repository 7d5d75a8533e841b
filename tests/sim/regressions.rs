//! The circumstances in which seeds have found faults of the product.
//!
//! Any change of the simulation or of the product gives a seed another run. So each case names the shape and the situations that led
//! to its fault, and the check of the coverage fails unless a single run has them all. The exact order of events belongs in a test
//! beside the code that had the fault.

use std::collections::BTreeMap;

use presence_agent::shard::Level;

use crate::coverage::Seen::{self, *};
use crate::shape::Shape;
use crate::shape::Workload::{self, *};
use crate::world::Run;

struct Case {
    rule: &'static str,
    workload: Workload,
    has_shape: fn(Shape) -> bool,
    situations: &'static [Seen],
}

const CASES: &[Case] = &[
    Case {
        rule: "a late copy of a publish restores no publication that has expired or was removed",
        workload: Presence,
        has_shape: |_| true,
        situations: &[RepeatInLog, DatagramDoubled, TagRefused],
    },
    Case {
        rule: "a 481 from a former address does not end a refreshed subscription",
        workload: Presence,
        has_shape: |_| true,
        situations: &[NotifyToReusedAddress, EndOfOldEpoch],
    },
    Case {
        rule: "a late copy of the first subscribe restarts no ended dialog",
        workload: Presence,
        has_shape: |_| true,
        situations: &[RepeatInLog, Expired],
    },
    Case {
        rule: "a decision of billing is not lost while the previous one is committed",
        workload: Presence,
        has_shape: |_| true,
        situations: &[DecisionApplied, AskedAgain, CommittedTwice],
    },
    Case {
        rule: "no copy of a request that was answered 503 is committed",
        workload: Presence,
        has_shape: |_| true,
        situations: &[RequestRefusedByAll, RequestRefusedByNode, LostAndCommitted],
    },
    Case {
        rule: "a manager that starts after an upgrade recognises an earlier request",
        workload: Presence,
        has_shape: |shape| shape.level < Level::HIGHEST.recorded(),
        situations: &[Upgraded, Replayed, RepeatInLog],
    },
    Case {
        rule: "a repeated fetch of a waiting watcher is recorded once",
        workload: Presence,
        has_shape: |_| true,
        situations: &[Fetched, AwaitsApproval, RepeatInLog],
    },
    Case {
        rule: "a leader that lags behind a split reports no older state than the new group",
        workload: Features,
        has_shape: |shape| shape.splits_groups,
        situations: &[Split, Lagging, Reported],
    },
    Case {
        rule: "a late answer of another group does not show the former user of an address",
        workload: Features,
        has_shape: |shape| shape.groups > 1,
        situations: &[NumberMoved, NoteInList, Lagging],
    },
    Case {
        rule: "a rule about a number applies in another group while billing is down",
        workload: Features,
        has_shape: |shape| shape.groups > 1,
        situations: &[RulesStored, Forwarded, BillingUnavailable, Killed],
    },
    Case {
        rule: "a list shows the lamp of a number whose user is in another group",
        workload: Lamps,
        has_shape: |shape| shape.groups > 1,
        situations: &[LampInList],
    },
    Case {
        rule: "a list asks again if its question about the former user of an address is lost",
        workload: Features,
        has_shape: |shape| shape.is_placed,
        situations: &[NumberMoved, StreamBroke, NoteInList],
    },
    Case {
        rule: "a group learns from other managers that a number may be an alias",
        workload: Features,
        has_shape: |shape| shape.is_placed,
        situations: &[Killed, BillingUnavailable, StreamMessage],
    },
    Case {
        rule: "a group answers no 503 to a request of which it has passed a copy to another group",
        workload: Features,
        has_shape: |shape| shape.has_faults,
        situations: &[Forwarded, BillingUnavailable, RequestTriedElsewhere],
    },
    Case {
        rule: "a decision of billing is not lost when a split moves the subscription",
        workload: Presence,
        has_shape: |shape| shape.splits_groups,
        situations: &[Split, AccountChanged, AskedAgain, BillingUnavailable],
    },
    Case {
        rule: "a router answers no 503 to a request that its leaving replica has proposed",
        workload: Presence,
        has_shape: |shape| shape.is_placed,
        situations: &[ReplicaMoved, GroupUnreachable, CommandLost],
    },
    Case {
        rule: "a lost NOTIFY of a list is followed by a full state while another group does not answer",
        workload: Features,
        has_shape: |shape| shape.groups > 1,
        situations: &[LinkBroken, Killed, NoteInList],
    },
];

/// Returns the cases that no run has reached. `runs`: by seed.
pub fn missing(runs: &BTreeMap<u64, Run>) -> Vec<(Workload, &'static str)> {
    let is_reached = |case: &Case| runs.iter().any(|(seed, run)| case.occurs_in(Shape::of(*seed), run));
    CASES.iter().filter(|case| !is_reached(case)).map(|case| (case.workload, case.rule)).collect()
}

impl Case {
    fn occurs_in(&self, shape: Shape, run: &Run) -> bool {
        shape.workload == self.workload
            && (self.has_shape)(shape)
            && self.situations.iter().all(|situation| run.seen.has(*situation))
    }
}
