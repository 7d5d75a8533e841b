//! The levels of the rules that all replicas of a group follow, and the capabilities of each level.
//!
//! A command that older builds do not know, or apply differently, is proposed only once the group has its capability. A
//! manager's Boot raises the level after all members have announced support for the level. A level never falls.
//!
//! Managers serve only from [`Level::LOWEST`] on. So only `Shard::apply` and the decoders ask for the capabilities up to that level, to
//! replay old logs.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u32);

/// What a level adds. Level 1 is release f011ab3, level 2 is release ff99d2f, and from level 3 on the
/// level is the second number of the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    // Level 2
    /// Repeats of a request are recognised by Contact, Event, Expires and the phone's branch too. A new publication of a client
    /// replaces its previous one. A REGISTER must raise the CSeq of its Call-ID.
    RequestBranches,
    /// Decisions of a leader carry its term.
    LeaderTerms,
    /// Starts and takeovers take several commands, and the leader moves subscriptions between live managers.
    Rebalancing,
    /// Names that level 1 stored as typed are moved to their keys.
    NameMigration,
    /// Rules, lists, messages and the other documents of the crate `facts`.
    StoredDocuments,
    /// Event packages besides `presence`, and other forms of its documents.
    Packages,
    /// The values of a dialog are fields, and include lists and rates.
    DialogValues,
    /// A binding has the route to its phone.
    PhoneRoutes,

    // Level 3
    /// A write of a program has a deadline in log time.
    Deadlines,
    /// A change of a stored document has an idempotency key, and a removed message leaves its idempotency key.
    DocumentRepeats,
    /// A stored document may be larger than one command.
    DocumentParts,
    /// A stored list may have display names.
    NamedLists,
    /// A dialog has extensions, the log has the watches of lists, and a watcher that waits for approval outlasts its subscription.
    Watches,
    /// A subscription to an alias ends when the address gets another user.
    AddressOwners,
    /// A change of the call rules is shown on the keys of phones.
    CallRulesOnKeys,
    /// The states at a PBX are sources, which only a leader that knows them removes.
    PbxSources,
    /// Call rules may have `busy_in_call`, which level 2 cannot parse.
    BusyInCall,
    /// The callers that ring through may be a whole domain, which level 2 cannot parse.
    CallerDomains,
    /// The publication of a PBX outlasts its lifetime by some seconds.
    PublicationGrace,
    /// A program can remove the publications of a phone or a PBX.
    RemovablePublications,
    /// The event package `reg`, which has a position of its own.
    Registrations,
    /// A stored calendar has `last_read`, which level 2 cannot parse.
    CalendarHealth,
    /// A source can be changed without becoming the newest one.
    AmendedSources,
    /// The directory of people, erasures and the audit log.
    People,
    /// The quota of an account includes its subscriptions in other groups.
    SharedQuotas,
    /// A subscription can be refreshed until an `Expire` has ended it, which the leader delays after an outage.
    LateRefreshes,
    /// The subscriptions of a phone in other groups follow its REGISTER to a new flow.
    MovedPhones,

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
    /// The entry of a PBX may have a kind, several domains and an event socket, and may be an upstream.
    PbxEntries,
    /// A binding records that its PBX vouches for the phone.
    Vouches,
    /// A call has a direction, a state and a start, and do not disturb may redirect it.
    CallValues,
    /// A person can get another main address.
    Renumbering,
    /// People and tenants record what the reconciliation needs: the ids of suppliers, waiting rows and the choice of columns.
    Reconciliation,
    /// A tenant may have limits of the operator and a record of its usage, and may be suspended.
    Customers,
}

impl Level {
    pub const FIRST: Level = Level(1);
    pub const SECOND: Level = Level(2);
    pub const THIRD: Level = Level(3);
    pub const FOURTH: Level = Level(4);
    pub const FIFTH: Level = Level(5);
    /// The lowest level at which this build serves: that of the previous release.
    pub const LOWEST: Level = Level(Level::HIGHEST.0 - 1);
    /// The highest level that this build supports.
    pub const HIGHEST: Level = Level::FIFTH;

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
            RequestBranches | LeaderTerms | Rebalancing | NameMigration | StoredDocuments | Packages
            | DialogValues | PhoneRoutes => Level::SECOND,
            Deadlines
            | DocumentRepeats
            | DocumentParts
            | NamedLists
            | Watches
            | AddressOwners
            | CallRulesOnKeys
            | PbxSources
            | BusyInCall
            | CallerDomains
            | PublicationGrace
            | RemovablePublications
            | Registrations
            | CalendarHealth
            | AmendedSources
            | People
            | SharedQuotas
            | LateRefreshes
            | MovedPhones => Level::THIRD,
            TwoClocks | Makers | Admissions | Catalogue | PbxEntries | Vouches | CallValues | Renumbering
            | Reconciliation | Customers => Level::FOURTH,
        }
    }
}

impl Default for Level {
    fn default() -> Level {
        Level::FIRST
    }
}
