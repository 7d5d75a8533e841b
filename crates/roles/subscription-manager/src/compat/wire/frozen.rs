//! The values that managers of release 0.3.0 (commit 10f1ab4) exchange as MessagePack.
//!
//! The names of fields and variants are part of the messages. **Rename nothing here**, and import no type of the workspace.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A presentity key.
type Key = String;
/// An encoded `SubscriptionRecord`.
type Subscription = Bytes;

#[derive(Serialize, Deserialize)]
pub(super) enum ApiRequest {
    SetSource(SetSource),
    SetDocument(SetDocument),
    Admit(BoardReader, Key),
    Glance(BoardReader, Vec<Admission>),
    Show(BoardReader, Admission),
    Belongings(Key),
    Lists,
    StoredIn(String),
    DomainDocuments(Option<u64>),
    CatchUp,
    LogIn(LogIn),
    Resolve(Key),
    View { watcher: Key, presentity: Key },
    Decide { called: Key, caller: String },
    Explain { watcher: Key, presentity: Key, package: String, is_owner: bool },
    LastNotify(u64),
    State(Key),
    HasState(Key),
    Sources(Key),
    Watchers(Key),
    History(Key),
    Document(Key, Fact),
    Counts,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SetSource {
    pub presentity: Key,
    pub source: String,
    pub state: Option<SourceState>,
    pub credentials: Option<ProgramCredentials>,
    pub write: Write,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SourceState {
    pub status: Option<Status>,
    pub note: Option<String>,
    pub contacts: Vec<AltContact>,
    pub expires: u32,
    pub voice_messages: Option<(u32, u32)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct AltContact {
    pub uri: String,
    pub priority: u16,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ProgramCredentials {
    pub username: String,
    pub realm: String,
    pub password: String,
    pub source: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SetDocument {
    pub key: Key,
    pub fact: Fact,
    pub document: Bytes,
    pub replaces: u64,
    pub write: Write,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Write {
    pub repeat_key: Option<[u8; 16]>,
    pub deadline: Option<u64>,
    pub actor: Option<AuditEntry>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct AuditEntry {
    pub who: String,
    pub door: String,
    pub client: String,
    pub what: String,
    pub whom: String,
    pub detail: String,
    pub domain: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum BoardReader {
    User(Key),
    Colleague(Vec<String>),
    Token,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Admission {
    pub main: Key,
    pub billing: SubscriptionState,
    pub addresses: Vec<Key>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct LogIn {
    pub authorization: String,
    pub method: String,
    pub realm: String,
    pub source: String,
    pub is_of_session: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum ApiReply {
    Done(u64),
    RosterAt(u64),
    Refused(CommandRefusal),
    Admitted(Admission),
    Glanced(Vec<Glance>),
    Belongings(Vec<Phone>, Vec<Bytes>),
    Addresses(Vec<Key>),
    DomainDocuments(Option<DomainDocuments>),
    LoggedIn(Key),
    Challenge(Vec<String>),
    WrongCredentials,
    Denied(String),
    TooManyAttempts,
    Resolved(Owner),
    Viewed(SubscriptionState, Option<PresentityState>),
    Decided(Decision),
    Explained(Explanation),
    State(PresentityState),
    HasState(bool),
    LastNotify(String),
    Sources(Vec<LiveSource>),
    Watchers(Vec<WatcherState>),
    History(Vec<HistoryEntry>),
    Document(Bytes, u64),
    Counts(Counts),
    Unavailable(Cause),
    NeedsLevel(Capability),
    Short(Bound),
    Unknown,
}

#[derive(Serialize, Deserialize)]
pub(super) enum CommandRefusal {
    UnknownSubscription,
    OutOfOrder,
    TooMany(u64, Bound),
    QuotaUsedUp(u32),
    DocumentChanged,
    Late,
    CallEnded,
    OutdatedId,
    Moved,
    Malformed,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Glance {
    pub granted: SubscriptionState,
    pub status: Option<Status>,
    pub notes: Vec<String>,
    pub since: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Phone {
    pub contact: String,
    pub seconds_left: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct DomainDocuments {
    pub version: u64,
    pub hashes: BTreeMap<(Key, Fact), u64>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Owner {
    pub main: Key,
    pub addresses: Vec<Key>,
    pub is_account: bool,
    pub is_denied: bool,
    /// For two newer managers during an upgrade. Release 0.3.0 ignores the field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_blocked: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct PresentityState {
    pub presentity: Key,
    pub position: u64,
    pub as_of: u64,
    pub open: bool,
    pub notes: Vec<String>,
    pub activities: Vec<String>,
    pub status: Status,
    pub publications: u64,
    pub sources: u64,
    pub bindings: u64,
    pub document: Bytes,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Decision {
    Ring { if_busy: Option<String>, if_unanswered: Option<(String, u32)> },
    Forward(String),
    Refuse { reason: String },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Explanation {
    pub decided_by: String,
    pub rules: Vec<String>,
    pub handling: String,
    pub document: Bytes,
    pub status: Status,
    pub position: u64,
    pub subscriptions: Vec<ExplainedSubscription>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ExplainedSubscription {
    pub id: u64,
    pub state: String,
    pub owner: u64,
    pub seconds_left: u32,
    pub call_id: String,
    pub last_notify: String,
    pub is_list: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct LiveSource {
    pub source: String,
    pub event: String,
    pub document: Bytes,
    pub seconds_left: Option<u32>,
    pub documented_at: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct WatcherState {
    pub watcher: String,
    pub event: String,
    pub pending: bool,
    pub seconds_left: u32,
    pub owner: u64,
    pub call_id: String,
    pub tenant: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct HistoryEntry {
    pub position: u64,
    pub at: u64,
    pub event: SourceEvent,
    /// A receiver requires the last two fields, but does not use them.
    pub kept_until: u32,
    pub fingerprint: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SourceEvent {
    pub source: String,
    pub kind: SourceEventKind,
}

#[derive(Serialize, Deserialize)]
pub(super) enum SourceEventKind {
    Published(Vec<u8>),
    Removed,
    Expired,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Counts {
    pub presentities: u64,
    pub publications: u64,
    pub sources: u64,
    pub bindings: u64,
    pub subscriptions: u64,
    pub mailboxes: u64,
    pub owned: u64,
    pub dirty: u64,
}

/// Has either the questions of a caller, or the answers and reports of a replica.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GroupMessage {
    /// The message has all lists of these slots.
    pub complete: Vec<u32>,
    pub accounts: Option<AccountNews>,
    pub has_addresses: bool,
    /// By user, newest first.
    pub moved_phones: BTreeMap<Key, Vec<Move>>,
    /// The group of the sender.
    pub all_changed: Option<u32>,
    pub changed: BTreeSet<Key>,
    pub watchers: BTreeSet<Key>,
    pub stored: BTreeMap<Key, Option<Stored>>,
    pub subscriptions: BTreeMap<u64, Option<Subscription>>,
    /// Each with the group that asks, which the receiver ignores.
    pub questions: Vec<(u32, Question)>,
    pub answers: Vec<Answer>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct AccountNews {
    /// The scope of the quotas, if `changes` replaces all earlier counts.
    pub begins: Option<u32>,
    pub child: Option<u32>,
    pub changes: BTreeMap<u64, i64>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Move {
    pub old_routes: Vec<String>,
    pub route: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    pub list: Option<Bytes>,
    pub own: Bytes,
    pub own_addresses: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    pub id: u64,
    pub generation: u64,
    pub subscription: Subscription,
    pub addresses: Vec<Key>,
    pub needs_read: bool,
    pub watches: Vec<(u16, Key, SubscriptionState)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    pub id: u64,
    pub generation: u64,
    pub states: Vec<(u16, Option<WatchState>)>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum WatchState {
    Active(Composed),
    Pending,
    Terminated,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Composed {
    pub document: Bytes,
    pub hash: u64,
    pub content_type: Option<String>,
    pub version_at: Option<u64>,
    pub status: Status,
    pub status_for_calls: Status,
    pub basic: Basic,
    pub notes: Vec<String>,
    pub activities: Vec<String>,
    pub hides_location: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Basic {
    Open,
    Closed,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Status {
    DoNotDisturb,
    Ringing,
    OnThePhone,
    InConference,
    Occupied,
    Custom,
    Chat,
    Away,
    Available,
    Unreachable,
}

#[derive(Serialize, Deserialize)]
pub(super) enum SubscriptionState {
    Unspecified,
    Active,
    Pending,
    Rejected,
    Deactivated,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Fact {
    Rules,
    List,
    OwnLists,
    ResourceLists,
    RlsServices,
    PermanentStatus,
    CallRules,
    Calendar,
    Connector,
    Pbx,
    AddressOf,
    HistoryDeleted,
    EndedSessions,
    Reported,
    Message,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Cause {
    NotServing,
    NoMajority,
    NoLeader,
    Overloaded,
    Billing,
    Moving,
    Erasure,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Bound {
    ServerTransactions,
    ClientTransactions,
    Calls,
    Pending,
    Verdicts,
    Documents,
    Document,
    DocumentShape,
    ListEntries,
    StoredDocuments,
    Uploads,
    Messages,
    WrongPasswords,
    NonceCounts,
    Publications,
    Sources,
    Watchers,
    Contacts,
    RequestsPerAccount,
    RequestingAccounts,
    SubscriptionsPerSource,
    PbxSubscriptions,
    PeerSubscriptions,
    Memory,
    Disk,
}

#[derive(PartialEq, PartialOrd, Serialize, Deserialize)]
pub(super) enum Capability {
    // Level 2
    RequestBranches,
    LeaderTerms,
    Rebalancing,
    NameMigration,
    StoredDocuments,
    Packages,
    DialogValues,
    PhoneRoutes,
    // Level 3
    Deadlines,
    DocumentRepeats,
    DocumentParts,
    NamedLists,
    Watches,
    AddressOwners,
    CallRulesOnKeys,
    PbxSources,
    BusyInCall,
    CallerDomains,
    PublicationGrace,
    RemovablePublications,
    Registrations,
    CalendarHealth,
    AmendedSources,
    People,
    SharedQuotas,
    LateRefreshes,
    MovedPhones,
}
