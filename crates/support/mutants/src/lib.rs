//! Deliberate faults, with which tests/sim shows that it finds such faults.
//!
//! Only the simulation's twin of this crate has the feature `mutants` (`tests/sim/Cargo.toml`); in the server `broken` is constant.
//! A fault applies to the thread that chose it.

/// The faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A subscription that moves to another owner keeps its epoch.
    EpochStays,
    /// An EndSubscription of an older epoch is applied.
    LateEndCounts,
    /// The owner does not check its subscriptions after a snapshot.
    SnapshotUnscanned,
    /// Removed records leave no tombstone, so a late repeat is taken for a new request.
    NoTombstones,
    /// NOTIFYs are sent without the lease.
    NoLease,
    /// A watcher that waits for approval is sent the state.
    PendingShown,
    /// Answers that were requested before an account changed are accepted, and subscriptions taken over are not
    /// rechecked.
    ReportsIgnored,
    /// A marked answer covers the addresses of every tenant.
    MarkCoversOtherTenants,
    /// A marked answer covers an address that billing has reported since the answer, or since the list of accounts.
    MarkOutlastsReport,
    /// A recheck ends after one question for each account, although no marked answer covers the other keys.
    RecheckSkipsKeys,
    /// A second report about all accounts does not extend the walk, so the accounts that it has passed are not asked again.
    SecondAllIgnored,
    /// The gate shows every watcher everything.
    RulesIgnored,
    /// The record of an erased person is removed before the other groups have erased the person.
    ErasureEndsEarly,
    /// The gate applies rules to an address that is being renumbered.
    RenumberingUnguarded,
    /// A group at level 4 accepts changes of the documents that move to the catalogue.
    NoFreeze,
    /// The catalogue marks slots as moved without copying their documents.
    MarkBeforeCopy,
    /// A group at level 4 reads the rules of a domain in the catalogue before they have moved.
    AbsenceIsNoRules,
    /// A write that narrows rights is answered before the other groups have recorded it.
    AnsweredBeforeRecorded,
    /// A manager serves a group with an older catalogue than the group has recorded.
    OldCatalogueSends,
    /// A write is applied after its deadline.
    NoDeadline,
    /// A change of the catalogue gets its deadline at the agent, however long ago its door sent it.
    CatalogueDeadlineRenewed,
    /// The condition of a change of a person is left to the door.
    ConditionAtDoor,
    /// A write that was admitted before an erasure is applied after it.
    ErasureUnchecked,
    /// A command with an unknown outcome is handled as one that failed.
    LostIsFailed,
    /// Each attempt to deliver a kept message has another From tag.
    MessageTagChanges,
    /// A kept message is removed when a phone answers that it is not there.
    AbsentIsDelivered,
    /// The next kept message is sent although the phone did not take the one before.
    MessagesOvertake,
    /// A group does not report changes to the lists of other groups.
    GroupsSilent,
    /// A NOTIFY of a PBX with the CSeq of the previous NOTIFY is taken for a copy.
    RepeatedCSeqIgnored,
    /// A NOTIFY of a PBX counts although a later NOTIFY has arrived.
    LateNotifyCounts,
    /// A 481 to a refresh causes no refresh of the other dialogs at the PBX.
    RestartUnnoticed,
    /// A request that a silent PBX does not answer ends only its own subscription.
    SilenceIsNoLoss,
    /// A NOTIFY of a dialog that the subscriber has dropped is answered with 200.
    StrayDialogStays,
    /// The nonce that proves the source of a datagram is valid from every source.
    NonceOfAnyFlow,
    /// A group does not report the end of a vouch to the other groups.
    VouchEndsUnreported,
    /// A source from a PBX stays after its subscription has ended.
    PbxSourceStays,
    /// An agent does not authorise the subscriptions again that are older than itself.
    EarlierReportsIgnored,
    /// While billing fails, a subscription is refreshed however old its grant is.
    GrantNeverEnds,
    /// While billing fails, a subscription is refreshed although billing has named its account since the grant.
    GrantOutlastsReport,
    /// A refresh while billing fails makes a pending subscription active.
    OutageApproves,
    /// While billing fails, a refresh from another address is accepted with a digest that nobody has checked.
    UncheckedDigestRefreshes,
    /// A request for a trusted proxy goes to the dispatcher in its route, wherever the proxy is connected.
    ProxyTiedToDispatcher,
    /// A NOTIFY that was lost with the connection of a proxy waits for its timer, although the proxy has another connection.
    NewWayNotTried,
    /// The refusal of a proxy ends a subscription, although the proxy has not chosen that way.
    RefusalOnAnyWay,
    /// No sign of life opens a flow, so its NOTIFYs wait for their timers.
    SignsIgnored,
    /// A keep-alive moves a flow to its dispatcher without a probe.
    KeepAliveMovesFlow,
    /// A phone may have any number of NOTIFYs in flight.
    NoFlowWindow,
    /// A dispatcher that is cut off keeps its connections, although another dispatcher reaches a manager.
    CutOffKeepsConnections,
    /// A dispatcher without managers closes its connections when the other dispatchers are silent.
    SilenceClosesConnections,
    /// A connection stays open when its phone is back, however long TCP waits with its next retransmission.
    BackOffIsAwaited,
    /// A phone that accepts a NOTIFY stays offline.
    AcceptedNotifyIgnored,
    /// The end of a connection makes a phone offline that is known to answer at its Contact.
    IdleCloseIsDeath,
    /// A phone that has once answered at its Contact stays reachable when no connection to it can be opened.
    FailedConnectIgnored,
    /// A SUBSCRIBE at the quota is refused although the check of its earlier subscription was lost with the owner.
    LostCheckCounts,
    /// The adapter makes `auth.in_flight` calls at once, however slow billing is.
    LimitInFlightFixed,
    /// Calls to billing are made in the order of their arrival, whatever their domain.
    DomainsTakeNoTurns,
    /// Billing's list of accounts adds a domain or a tenant that an operator has removed.
    RemovedCustomerReturns,
    /// A domain whose accounts name several tenants goes to the tenant of its first account.
    FirstAccountNamesTenant,
}

/// Whether this is the simulation's build. It divides long work into small steps, so that a few records take several steps.
pub const SIMULATED: bool = cfg!(feature = "mutants");

#[cfg(feature = "mutants")]
thread_local! {
    static CHOSEN: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Sets the fault of this thread, or none.
#[cfg(feature = "mutants")]
pub fn choose(mutant: Option<Mutant>) {
    CHOSEN.set(mutant);
}

#[cfg(feature = "mutants")]
#[inline]
pub fn broken(rule: Mutant) -> bool {
    CHOSEN.get() == Some(rule)
}

#[cfg(not(feature = "mutants"))]
#[inline(always)]
pub const fn broken(_: Mutant) -> bool {
    false
}
