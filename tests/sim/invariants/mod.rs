//! The invariants. They judge what the managers store and send by the history of the run, without the product's rules.

mod accounts;
mod answers;
mod catalogue;
mod control_link;
mod deadlines;
mod effects;
mod final_state;
mod flows;
mod hand_overs;
mod history;
mod lamps;
mod notifies;
mod owners;
mod people;
mod presence;
mod publications;
mod replicas;
mod rights;
mod senders;
mod service;
mod verdicts;
mod vouches;
mod watchers;
mod writes;

use std::collections::BTreeMap;
use std::fmt;

use answers::Answers;
use catalogue::CatalogueVersions;
use deadlines::Deadlines;
use effects::Effects;
use flows::Flows;
use hand_overs::HandOvers;
pub use history::History;
use lamps::Lamps;
use notifies::Notifies;
use owners::Owners;
use people::People;
use placement::Split;
use publications::Publications;
use replicas::Replicas;
use senders::Takeovers;
use verdicts::Verdicts;
use watchers::Watchers;
use writes::Writes;
pub use writes::{Answer, Register, Value};

use crate::names::group_number;
use crate::service::group::Group;
use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// No assertion of the product fails.
    AssertionsHold,
    /// A 2xx means that the change is in the log, a 503 that it is not. Every request gets a response, and a repeat the same.
    AnswerIsTrue,
    /// The publications and the answers to PUBLISH follow from the log by RFC 3903.
    PublicationsFollowLog,
    /// A subscription has one owner in each epoch. Only that owner notifies or ends it, and uses no CSeq twice.
    OneOwner,
    /// A takeover waits for the end of the owner's lease, and after any other change a former owner has its lease for one length at most.
    OneSender,
    /// Subscriptions and their NOTIFYs follow the decisions and the quota of billing.
    BillingApplies,
    /// While billing fails, no subscription that billing has granted is ended, and no refresh of such a subscription is refused.
    OutageEndsNothing,
    /// Billing that is busy with one domain decides every question, and those of another domain within a second.
    BusyIsNotDown,
    /// Subscriptions are taken over and return, replicas catch up, and changes of the topology are completed.
    Recovery,
    /// No workload is large enough to reach a limit of an agent, unless something leaks.
    BelowLimits,
    /// A note reaches only a reader whom billing and the rules permitted lately, and a forward only the keys of its user.
    OnlyPermittedReaders,
    /// Seconds after the last change no subscription shows a note that its watcher may not see.
    RightsEnd,
    /// A change of the rules in the catalogue is acknowledged after the groups that are not lost have recorded it.
    RightsArePrompt,
    /// Seconds after the last change every permitted watcher and the connector have the last state.
    LastState,
    /// An acknowledged write is stored, and stays until another write replaces it.
    AcknowledgedIsStored,
    /// A write that was answered "not stored" is never stored.
    RefusedIsNotStored,
    /// A write with an unknown result does not replace a write that began after that answer and was acknowledged.
    NoLateWrite,
    /// A change of a person never adds the person, and an addition replaces no person.
    ConditionHolds,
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
    /// A renumbering ends. Then each person has the same documents and the same places in rules and lists, and a free address has nothing.
    DocumentsFollowPerson,
    /// A tenant stays within its limit, and loses nothing until its removal. The removal ends, and leaves only the usage, which never falls.
    TenantIsKept,
    /// Replicas hold the same state, and can read it.
    ReplicasAgree,
    /// Seconds after the faults have ended every lamp shows the state at the PBX, or the observed calls.
    LampIsTrue,
    /// New requests to a PBX are sent only with the lease; retransmissions need none.
    RequestsWithLease,
    /// The lamps of a PBX that cannot be reached are dark within a minute.
    LostIsDark,
    /// After a NOTIFY in each dialog the PBX has at most one dialog for each name and package.
    OneDialogEach,
    /// After the last watcher no source from the PBX stays, and no dialog at the PBX.
    NothingUnwatched,
    /// After the faults Vedette and the PBX agree on do not disturb, pauses and forwards. From then on a user's last change counts.
    OneStatus,
    /// A source from Teams stays exactly as long as its connector.
    TeamsSourcesFollowConnectors,
    /// Beside a half-alive part, a healthy majority serves the phones of a healthy dispatcher after 3 s, and then within 2 s.
    ServedInTime,
    /// A lamp is right within 2 s after its change, or after the way to its phone has opened.
    LampIsPrompt,
    /// A phone that accepts NOTIFYs is reachable, with or without a connection of its own. A phone that no connection reaches is not.
    AnsweringIsReachable,
    /// A phone gets and keeps all keys within its quota, also after a reboot.
    KeysAreGranted,
    /// A full state names every entry of its list in order, unless the way drops a message of that size.
    FullStateIsWhole,
    /// A NOTIFY takes only a way over which its phone has sent. Any other sign of life causes at most one small probe.
    OnlyProvenFlows,
    /// The keep-alive of a healthy phone causes no log entry and no probe.
    KeepAliveIsFree,
    /// The queue of a slow connection stays below the size at which its dispatcher would close it.
    ConnectionIsKept,
    /// A dispatcher without managers closes its connections if, and only if, it reaches a dispatcher that has a manager.
    CutOffHandsOver,
    /// A leader that is much slower is replaced within 15 s, and the leaders then stay.
    LeaderIsFit,
    /// Beside a half-alive part the verdict is not well while a phone has waited for 10 s, and reports no outage while all phones are served.
    VerdictFollowsPhones,
    /// The verdict names each part that has been broken for 10 s.
    VerdictNamesFailure,
    /// The verdict is well 30 s after the faults, and throughout a run without faults.
    VerdictIsWell,
}

#[derive(Default)]
pub struct Invariants {
    pub answers: Answers,
    notifies: Notifies,
    watchers: Watchers,
    groups: BTreeMap<usize, GroupChecks>,
    /// Since when the inspections have found a replica that is not ready.
    unrecovered_since: Option<u64>,
    pub writes: Writes,
    effects: Effects,
    lamps: Lamps,
    versions: CatalogueVersions,
    people: People,
    verdicts: Verdicts,
    deadlines: Deadlines,
    hand_overs: HandOvers,
    pub flows: Flows,
    /// The first violation.
    pub violation: Option<Violation>,
    /// The final state of the workload is inspected.
    pub is_settled: bool,
}

/// The invariants that follow the log of one group.
#[derive(Clone, Default)]
pub struct GroupChecks {
    publications: Publications,
    owners: Owners,
    replicas: Replicas,
    /// The last entry that was committed before the faults ended.
    index_at_fault_end: u64,
    takeovers: Takeovers,
}

/// The result of a check, for [`World::report_check`].
pub type Check = Result<(), (Rule, String)>;

#[derive(Debug)]
pub struct Violation {
    rule: Rule,
    at: u64,
    detail: String,
}

/// The values that something had, each with the time in ms at which it began.
#[derive(Clone, Default)]
pub struct Timeline<T>(Vec<(u64, T)>);

impl Rule {
    pub fn broken(self, what: &str, detail: impl fmt::Display) -> Check {
        Err((self, format!("{what}: {detail}")))
    }
}

impl Invariants {
    pub fn is_over(&self) -> bool {
        self.is_settled && self.verdicts.has_recovered
    }

    /// Forgets what a restore has undone. `groups` have the restored state.
    pub fn follow_restore(&mut self, groups: &[Group]) {
        self.answers.follow_restore(groups);
        for (number, group) in groups.iter().enumerate() {
            self.of_group(number).publications.follow_restore(&group.committed);
        }
        let is_restored =
            |tag: &str| groups.iter().any(|group| group.committed.shard().subscription_of(tag).is_some());
        self.notifies.follow_restore(is_restored);
    }

    pub fn follow_split(&mut self, split: &Split) {
        let checks = self.of_group(group_number(split.parent)).clone();
        self.groups.insert(group_number(split.child), checks);
        self.writes.follow_split(split);
    }

    pub fn of_group(&mut self, group: usize) -> &mut GroupChecks {
        self.groups.entry(group).or_default()
    }
}

impl World {
    pub fn report_check(&mut self, result: Check) {
        if let Err((rule, detail)) = result {
            self.violated(rule, detail);
        }
    }

    pub fn violated(&mut self, rule: Rule, detail: String) {
        // A failed assertion ends the run, so the wanted rule cannot fail any more. Ignored, it would look like a run without a violation.
        if rule == Rule::AssertionsHold || self.options.only.is_none_or(|only| only == rule) {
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
