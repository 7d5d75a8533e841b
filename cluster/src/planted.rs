//! Faults that the `simulation` plants in this crate, to show that its checks find them. No server contains them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// A record counts as committed on two of five voters.
    CommitsWithoutMajority,
    /// A leader sends a record before it has synced it, and counts its own copy for the majority.
    #[cfg(any(test, feature = "mutants"))]
    SentBeforeSync,
    /// Every node acknowledges a record before it has synced the record.
    #[cfg(any(test, feature = "mutants"))]
    AcknowledgedBeforeSync,
    /// A lease lasts a second longer than the other nodes assume.
    LongLease,
    /// A leader's own lease needs no answer of a follower.
    LeaseWithoutMajority,
    /// A follower counts its lease from the arrival of an append, however long that has waited in the socket.
    LeaseFromArrival,
    /// An answer to the heartbeats counts for all groups, even for a group that has refused its heartbeat.
    RefusedHeartbeatCounts,
    /// A command counts as never proposed if the leader did not answer.
    UnansweredFails,
    /// A leader keeps its lease although its consumer has not performed a split.
    LeaseBeyondSplit,
    /// A new group elects its leader at once, although a member has not performed the split.
    ElectionBeforeSplit,
    /// A parent writes a snapshot from after a split before the child has a snapshot.
    PinnedParentSnapshots,
    /// It installs such a snapshot of its leader.
    PinnedParentInstalls,
    /// Its copy is removed in that time, because the group has moved away.
    PinnedParentLeaves,
    /// A start leaves it to the leader of the parent to repeat the split of a child without a snapshot.
    SplitNotReplayed,
    /// A start removes the log of such a child.
    ChildStartsEmpty,
    /// A backup without a majority leaves such a child out.
    BackupSkipsChild,
    /// The restore of a data folder leaves such a child out.
    RestoreSkipsChild,
    /// A standby keeps no appends of a group that it has not started.
    EarlyAppendsDropped,
    /// A new leader sends a standby the records that openraft chooses, few enough at a time for the short logs of a run.
    StandbyGetsOldRecords,
    /// A standby forgets its agreement to a promotion when it restarts.
    AgreementForgotten,
    /// The founder of a promotion starts although the former site has served since.
    FounderNeverStops,
    /// A node takes its own wall clock for that of the majority.
    OwnClockDecides,
    /// A node that led before its stop continues in the same term.
    LeadershipResumed,
    /// A node that has lost acknowledged records votes for a log without them.
    OlderDiskVotes,
    /// A candidate counts the pre-vote of a node that has just started, although another voter has a longer log.
    LongerLogIgnored,
    /// A leader does not send records again that a member has lost.
    OlderDiskStaysBehind,
    /// A node reports every replica as current, and every member as reached.
    ReplicasNeverLag,
    /// A leader reports a replica as behind although it has caught up.
    LagNeverEnds,
    /// A follower that answers keeps its duty, however far it is behind.
    LateFollowerStays,
    /// A leader that is much slower than the other voters does not resign.
    SlowLeaderStays,
    /// A leader reports a follower without progress as silent, and still grants it leases.
    LeaseDuringHoldDown,
}

impl Planted {
    #[cfg(not(any(test, feature = "mutants")))]
    pub const fn is_on(self) -> bool {
        false
    }

    #[cfg(any(test, feature = "mutants"))]
    pub fn is_on(self) -> bool {
        crate::simulation::process::PLANTED.get() == Some(self)
    }

    /// Returns whether the node that runs the calling code acknowledges a record of this leader before its sync.
    #[cfg(any(test, feature = "mutants"))]
    pub fn skips_sync(leader: placement::NodeId) -> bool {
        let leads = || crate::simulation::Machine::current().is_some_and(|machine| machine.runs(leader));
        Planted::AcknowledgedBeforeSync.is_on() || (Planted::SentBeforeSync.is_on() && leads())
    }
}
