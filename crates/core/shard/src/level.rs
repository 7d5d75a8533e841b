//! The levels of the rules that all replicas of a group follow, and the capabilities of each level.
//!
//! A command that older builds do not know, or apply differently, is proposed only once the group has its capability. A
//! manager's Boot raises the level after all members have announced support for the level. A level never falls.
//!
//! Managers serve only from [`Level::LOWEST`] on. So only `Shard::apply` and the decoders ask for the capabilities up to that level, to
//! replay old logs.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u32);

/// What a level adds to the rules of `apply` or to a stored form. Level 1 is release f011ab3, level 2 is release ff99d2f, and
/// from level 3 on the level is the second number of the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    // Level 2
    /// Repeats of a request are recognised by Contact, Event, Expires and the phone's branch too. A new publication of a client
    /// replaces its previous one. A REGISTER must raise the CSeq of its Call-ID.
    RequestBranches,
    /// Starts and takeovers take several commands, and the leader moves subscriptions between live managers.
    Rebalancing,
    /// The values of a dialog are fields, and include lists and rates.
    DialogValues,

    // Level 3
    /// A dialog has extensions, the log has the watches of lists, and a watcher that waits for approval outlasts its subscription.
    Watches,
    /// A change of the call rules is shown on the keys of phones.
    CallRulesOnKeys,
    /// A program can remove the publications of a phone or a PBX.
    RemovablePublications,
    /// The catalogue, erasures and the audit log.
    People,
    /// A subscription can be refreshed until an `Expire` has ended it, which the leader delays after an outage.
    LateRefreshes,

    // Level 4
    /// An entry has a calendar time beside its log time.
    TwoClocks,
    /// A token or an invitation records the limits of its maker, and an invitation is removed with its maker. The token of a
    /// user may see colleagues.
    Makers,
    /// A write has the version of the catalogue at which it was admitted, and is refused after a later erasure.
    Admissions,
    /// The documents of domains, the connectors and the PBXs are frozen in their groups and move to the catalogue, whose version each
    /// group records.
    Catalogue,

    // Level 5
    /// A phone is also recognised by its instance, and the subscriptions behind a proxy follow its flow to another dispatcher.
    Flows,
    /// Two entries of the catalogue can be merged, and a person records what its sources have done.
    Merges,
    /// A stored PBX may share do not disturb, and read its queues. Its forward outlasts a write of the call rules.
    SharedStatus,
    /// A stored connector can have the setting `read`.
    TeamsReading,
    /// The catalogue has the users whom their PBX lets watch no colleague.
    BarredWatchers,

    // Level 6
    /// A REGISTER moves no subscription by itself. The owners move the subscriptions whose NOTIFYs the old flow does not accept.
    CheckedMoves,
    /// A subscription records when billing's last answer for it expires, and the group records `auth.stale_seconds`.
    Grants,
    /// The catalogue records the domains that tenants have lost.
    ReleasedDomains,
    /// A stored PBX can have the settings `delegated` and `imports_people`.
    DelegatedPbxs,
    /// An owner records how far it has rechecked its subscriptions, and the next owner does the rest.
    RecheckRecords,
}

impl Level {
    pub const FIRST: Level = Level(1);
    pub const SECOND: Level = Level(2);
    pub const THIRD: Level = Level(3);
    pub const FOURTH: Level = Level(4);
    pub const FIFTH: Level = Level(5);
    pub const SIXTH: Level = Level(6);
    /// The lowest level at which this build serves: that of the previous release.
    pub const LOWEST: Level = Level(Level::HIGHEST.0 - 1);
    /// The highest level that this build supports.
    pub const HIGHEST: Level = Level::SIXTH;

    /// 0 is level 1, which writes no level.
    pub fn new(recorded: u32) -> Level {
        Level(recorded.max(Level::FIRST.0))
    }

    pub fn has(self, capability: Capability) -> bool {
        self >= capability.level()
    }

    pub fn number(self) -> u32 {
        self.0
    }

    /// Returns the value for commands and snapshots: 0 for level 1, so that its replicas write the same bytes.
    pub fn recorded(self) -> u32 {
        if self == Level::FIRST { 0 } else { self.0 }
    }
}

impl Capability {
    pub fn level(self) -> Level {
        use Capability::*;
        match self {
            RequestBranches | Rebalancing | DialogValues => Level::SECOND,
            Watches | CallRulesOnKeys | RemovablePublications | People | LateRefreshes => Level::THIRD,
            TwoClocks | Makers | Admissions | Catalogue => Level::FOURTH,
            Flows | Merges | SharedStatus | TeamsReading | BarredWatchers => Level::FIFTH,
            CheckedMoves | Grants | ReleasedDomains | DelegatedPbxs | RecheckRecords => Level::SIXTH,
        }
    }
}

impl Default for Level {
    fn default() -> Level {
        Level::FIRST
    }
}
