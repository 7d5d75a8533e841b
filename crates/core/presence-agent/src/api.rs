//! The values of API requests to an agent and of its replies.

mod person_edit;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use call_rules::Decision;
use catalogue::{DomainUsage, Tenancy};
use document_kinds::DocumentKind;
use placement::{NodeId, PresentityKey, Slot};
use presence::call::LiveCall;
use presence::package::Package;
use presence::position::Position;
use presence::queue_agent::QueueAgent;
use presence::repeat::IdempotencyKey;
use presence::status::{AltContact, Status};
use presence::time::Timestamp;
use proto::Precondition;
use proto::v1;
use reasons::Reason;
use sip::control::VouchFlaw;

pub use self::person_edit::{PersonEdit, check_condition};
use crate::shard::{
    Bound, CommandRefusal, FoundingDefaults, HistoryEntry, Level, SubscriptionId, WatcherStatus,
};

/// Identifies an API request that waits for the log; chosen by the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApiTicket(pub u64);

/// A request of the API. Addresses are main addresses of this group, except that of `Resolve`.
#[derive(Clone, Debug)]
pub enum ApiRequest {
    SetSource(SetSource),
    SetDocument(SetDocument),
    /// A change of a document that has moved to the catalogue or is frozen for the move. Only for the catalogue's group.
    SetInCatalogue(SetDocument),
    /// Only for the group of [`catalogue::catalogue_key`].
    ChangeCatalogue(ChangeCatalogue),
    /// Billing's decision about a watch of a board. The address may be an alias.
    Admit(BoardReader, PresentityKey),
    /// What a reader sees of these watches.
    Glance(BoardReader, Vec<BoardAdmission>),
    /// The whole view of one watch.
    Show(BoardReader, BoardAdmission),
    /// The phones and the kept messages of a user.
    Belongings(PresentityKey),
    /// The addresses of the stored lists, as far as the groups have reported them.
    Lists,
    /// As `Lists`, but unavailable until every group has reported.
    AllLists,
    /// The first few addresses of a domain that have documents, kept messages or a history; during a removal those that have anything.
    StoredIn(String),
    /// The phones and subscriptions in the first of these slots, as many slots as take a moment.
    Usage(Vec<Slot>),
    /// The flows for which a PBX vouches. The address may be an alias.
    Vouches(PresentityKey),
    /// A few users of these domains whose phones are registered without a vouch.
    Unvouched(Vec<String>),
    /// Done once every command committed before is applied at this replica.
    CatchUp,
    LogIn(LogIn),
    /// The present user of an address.
    Resolve(PresentityKey),
    /// What happens to a call. `caller`: the URI or number that a trusted peer asserted.
    Decide {
        called: PresentityKey,
        caller: String,
    },
    /// Why a watcher sees what it sees. Only the presentity itself (`is_owner`) gets the locations in the document.
    Explain {
        watcher: PresentityKey,
        presentity: PresentityKey,
        package: &'static Package,
        is_owner: bool,
    },
    /// See [`ExplainedSubscription::last_notify`].
    LastNotify(SubscriptionId),
    /// The subscriptions of a user to the presentities of this group. Only for an agent of the same manager.
    Subscriptions(PresentityKey),
    /// The state for a token.
    State(PresentityKey),
    /// Whether there is any state besides watchers.
    HasState(PresentityKey),
    Sources(PresentityKey),
    Watchers(PresentityKey),
    /// The recorded changes, oldest first.
    History(PresentityKey),
    Document(PresentityKey, DocumentKind),
    /// Answered also while the agent does not serve.
    Counts,
}

impl ApiRequest {
    /// Returns the one presentity whose group must get the request. After a split its former group replies with [`CommandRefusal::Moved`].
    pub fn presentity(&self) -> Option<&PresentityKey> {
        match self {
            Self::SetDocument(SetDocument { key, kind, .. }) | Self::Document(key, kind) => {
                (!kind.is_copied(key)).then_some(key)
            }
            Self::SetSource(SetSource { presentity: key, .. })
            | Self::Show(_, BoardAdmission { main: key, .. })
            | Self::Decide { called: key, .. }
            | Self::Explain { presentity: key, .. }
            | Self::Belongings(key)
            | Self::Vouches(key)
            | Self::State(key)
            | Self::HasState(key)
            | Self::Sources(key)
            | Self::Watchers(key)
            | Self::History(key) => Some(key),
            Self::ChangeCatalogue(_)
            | Self::SetInCatalogue(_)
            | Self::Admit(..)
            | Self::Glance(..)
            | Self::Lists
            | Self::AllLists
            | Self::LastNotify(_)
            | Self::Subscriptions(_)
            | Self::StoredIn(_)
            | Self::Usage(_)
            | Self::Unvouched(_)
            | Self::CatchUp
            | Self::LogIn(_)
            | Self::Resolve(_)
            | Self::Counts => None,
        }
    }

    pub fn is_write(&self) -> bool {
        matches!(
            self,
            Self::SetSource(_) | Self::SetDocument(_) | Self::SetInCatalogue(_) | Self::ChangeCatalogue(_)
        )
    }

    pub fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        match self {
            Self::SetSource(SetSource { write, .. })
            | Self::SetDocument(SetDocument { write, .. })
            | Self::ChangeCatalogue(ChangeCatalogue { write, .. })
            | Self::SetInCatalogue(SetDocument { write, .. }) => write.deadline.as_mut(),
            _ => None,
        }
    }
}

/// The flows over which requests count in the name of a user.
#[derive(Clone, Debug, PartialEq)]
pub struct UserVouches {
    /// The main address. If it differs from the requested address, only its own group has the routes.
    pub user: PresentityKey,
    pub routes: Vec<String>,
    /// The replica has the lease.
    pub is_current: bool,
}

/// The user name and password of an account.
#[derive(Clone)]
pub struct ProgramCredentials {
    pub username: String,
    pub realm: String,
    pub password: String,
    /// The address of the program as "address:port".
    pub source: String,
}

/// What the first door fixes for a write; retries at other managers keep it. Every request that proposes a change has one.
#[derive(Clone, Debug, Default)]
pub struct Write {
    pub idempotency_key: Option<IdempotencyKey>,
    /// In the log time of the group.
    pub deadline: Option<Timestamp>,
    /// Who writes, through which door and from where. Without it the change is not audited.
    pub actor: Option<Arc<Actor>>,
    /// The oldest version of the catalogue on which the admission of the write depends.
    pub admitted_at: Option<u64>,
    /// Checked when the change is planned. The command then names the revision that met the condition.
    pub condition: Precondition,
}

impl Write {
    /// Returns a write for which no client waits. The agent chooses its idempotency key and its deadline.
    pub fn internal() -> Write {
        Write::default()
    }

    /// Returns the write for a further command of the same request. With the same key the log would take that command for a repeat.
    pub fn part(&self, name: &str) -> Write {
        let salt = u128::from(placement::hash(name.as_bytes()));
        let salted = |key: IdempotencyKey| IdempotencyKey((u128::from_be_bytes(key.0) ^ salt).to_be_bytes());
        Write { idempotency_key: self.idempotency_key.map(salted), ..self.clone() }
    }

    /// Returns an entry of the audit log that has only the actor.
    pub fn audit_entry(&self) -> v1::AuditEntry {
        self.actor.as_deref().map(Actor::entry).unwrap_or_default()
    }
}

/// Who makes a change, as the audit log names it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Actor {
    /// An address, "token NAME", "operator", or the name of a job.
    pub who: String,
    /// Only recorded, so it may be a door that a newer API server has added.
    pub door: String,
    /// The address of the client.
    pub client: String,
    /// The domain whose administrators read the entry, if the changed thing has no domain.
    pub domain: String,
}

impl Actor {
    /// Returns an entry of the audit log that does not name the change yet. Servers also send an actor in this form.
    pub fn entry(&self) -> v1::AuditEntry {
        let Actor { who, door, client, domain } = self.clone();
        v1::AuditEntry { who, door, client, domain, ..v1::AuditEntry::default() }
    }
}

impl From<v1::AuditEntry> for Actor {
    fn from(v1::AuditEntry { who, door, client, domain, .. }: v1::AuditEntry) -> Actor {
        Actor { who, door, client, domain }
    }
}

/// All changes take effect, or none does. An empty request only waits until the reachable groups have recorded the earlier changes.
#[derive(Clone, Debug)]
pub struct ChangeCatalogue {
    pub changes: Vec<v1::CatalogueChange>,
    pub audit: Vec<v1::AuditEntry>,
    pub write: Write,
}

impl ChangeCatalogue {
    pub fn one(
        write: &Write,
        change: v1::catalogue_change::Kind,
        audit: Option<v1::AuditEntry>,
    ) -> ChangeCatalogue {
        ChangeCatalogue {
            changes: vec![catalogue::change(change)],
            audit: Vec::from_iter(audit),
            write: write.clone(),
        }
    }
}

/// The catalogue of a replica, with the settings about it whose defaults depend on the age of the cluster.
#[derive(Clone, Debug, Default)]
pub struct CatalogueState {
    pub tenancy: Tenancy,
    pub locks_operator_entries: bool,
    pub is_audited: bool,
    pub audits_calls: bool,
    pub hides_notes: bool,
    pub is_supplied: bool,
    pub takes_customers: bool,
    /// For the status. `None` before the first Boot, which may still change the defaults.
    pub defaults: Option<FoundingDefaults>,
}

/// Whose view a board shows.
#[derive(Clone, Debug, PartialEq)]
pub enum BoardReader {
    /// By the main address.
    User(PresentityKey),
    /// A colleague, whom no rule names, of each person in these domains.
    Colleague(Arc<[String]>),
    /// A token whose scope includes the people.
    Token,
}

/// What billing grants a watch of a board.
#[derive(Clone, Debug, PartialEq)]
pub struct BoardAdmission {
    pub main: PresentityKey,
    pub billing: WatcherStatus,
    /// The aliases of the reader.
    pub addresses: Vec<PresentityKey>,
}

/// What a board shows of a person.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Glance {
    pub granted: WatcherStatus,
    /// `None` unless the watch is active.
    pub status: Option<Status>,
    pub notes: Vec<String>,
    pub since: Option<Timestamp>,
    /// The end of a chosen status or of a meeting, in calendar time.
    pub until: Option<Timestamp>,
    pub calls: Vec<LiveCall>,
    /// The call rules send a call to another number at once.
    pub is_forwarded: bool,
    /// The PBX does so by its own forward, which also applies where the call rules have no effect.
    pub is_forwarded_at_pbx: bool,
    pub agent: Option<QueueAgent>,
    /// A phone has registered through a dispatcher. No reader gets this value.
    pub has_phone: bool,
}

impl Glance {
    pub fn without_status(granted: WatcherStatus) -> Glance {
        Glance { granted, ..Glance::default() }
    }
}

/// A change of an API source. Every replica stores its name, so the name must be short.
#[derive(Clone, Debug)]
pub struct SetSource {
    pub presentity: PresentityKey,
    pub source: String,
    /// `None` removes the source.
    pub state: Option<SourceState>,
    /// If given, they must be valid for the presentity's account, or the change is refused.
    pub credentials: Option<ProgramCredentials>,
    pub write: Write,
}

#[derive(Clone, Debug, Default)]
pub struct SourceState {
    /// `None` publishes only the contacts and the note.
    pub status: Option<Status>,
    pub note: Option<String>,
    /// Other addresses at which the presentity can be reached.
    pub contacts: Vec<AltContact>,
    /// In seconds; 0 keeps the source until it is removed.
    pub expires: u32,
    /// New and old messages in the presentity's mailbox. Such a source has no status.
    pub voice_messages: Option<(u32, u32)>,
}

/// A change of a document about a presentity or a domain.
#[derive(Clone, Debug)]
pub struct SetDocument {
    pub key: PresentityKey,
    pub kind: DocumentKind,
    /// Empty removes it.
    pub document: Bytes,
    /// The position of the document that was read before.
    pub replaces: Position,
    pub write: Write,
}

/// HTTP digest credentials to be checked.
#[derive(Clone)]
pub struct LogIn {
    /// The value of Authorization; empty for a challenge.
    pub authorization: String,
    pub method: String,
    pub realm: String,
    /// The address of the client as "address:port".
    pub source: String,
    /// The credentials were accepted when a session began, so their nonce may be old.
    pub is_of_session: bool,
}

/// Why a watcher sees of a presentity what it sees.
#[derive(Clone, Debug, PartialEq)]
pub struct Explanation {
    pub decided_by: Cow<'static, str>,
    pub rules: Vec<String>,
    pub handling: Cow<'static, str>,
    pub document: Bytes,
    pub status: Status,
    pub position: Position,
    pub subscriptions: Vec<ExplainedSubscription>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ExplainedSubscription {
    pub id: SubscriptionId,
    pub state: Cow<'static, str>,
    pub owner: NodeId,
    pub seconds_left: u32,
    pub call_id: String,
    /// Empty if another agent owns the subscription.
    pub last_notify: String,
    pub is_list: bool,
}

/// The result of a change or a read.
#[derive(Clone, Debug, PartialEq)]
pub enum ApiReply {
    Done(Position),
    /// The version of the catalogue with the change.
    CatalogueAt(u64),
    Refused(CommandRefusal),
    Admitted(BoardAdmission),
    Glanced(Vec<Glance>),
    /// The messages are encoded.
    Belongings(Vec<v1::Phone>, Vec<Bytes>),
    Addresses(Vec<PresentityKey>),
    /// With the number of slots that were counted.
    Usage(usize, Vec<DomainUsage>),
    Vouches(UserVouches),
    Unvouched(Vec<(PresentityKey, VouchFlaw)>),
    /// The account whose credentials are right.
    LoggedIn(PresentityKey),
    /// The credentials are missing or outdated; the values of WWW-Authenticate.
    Challenge(Vec<String>),
    /// Billing refused the credentials.
    WrongCredentials,
    /// The account may not do this. The reason may be empty.
    Denied(Reason),
    /// The source has tried too many wrong passwords for the account.
    TooManyAttempts,
    /// The present user of an address.
    Resolved(AddressUser),
    /// The state of a watch, and the presentity as the watcher sees it while the watch is active.
    Viewed(WatcherStatus, Option<Box<PresentityState>>),
    Decided(Decision),
    Explained(Explanation),
    State(PresentityState),
    HasState(bool),
    LastNotify(String),
    Subscriptions(Vec<v1::UserSubscription>),
    Sources(Vec<LiveSource>),
    Watchers(Vec<WatcherState>),
    History(Vec<HistoryEntry>),
    /// With the position of its last change; empty and 0 if there is no document.
    Document(Bytes, Position),
    Counts(AgentCounts),
    /// Certainly not stored.
    Unavailable(Cause),
    /// Not stored, because the upgrade of the cluster is not finished.
    NeedsLevel(Level),
    /// Not stored, because memory or disk is short. Existing state can be changed and removed.
    Short(Bound),
    /// Stored or not: the result of the commit is unknown.
    Unknown,
}

/// Why a request cannot be served at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum Cause {
    NotServing,
    NoMajority,
    NoLeader,
    Overloaded,
    Billing,
    Moving,
    Erasure,
}

impl Cause {
    pub fn reason(&self) -> Reason {
        match self {
            Cause::NotServing => reasons::restarting(),
            Cause::NoMajority => reasons::no_majority(),
            Cause::NoLeader => reasons::leaderless(),
            Cause::Overloaded => reasons::overloaded(),
            Cause::Billing => reasons::billing(),
            Cause::Moving => "the state of this presentity is being moved to its present name".into(),
            Cause::Erasure => reasons::renumbered(),
        }
    }
}

/// The user who has an address.
#[derive(Clone, Debug, PartialEq)]
pub struct AddressUser {
    pub main: PresentityKey,
    /// The aliases, as far as billing names them.
    pub addresses: Vec<PresentityKey>,
    /// Billing knows an account with the address.
    pub is_account: bool,
    /// Billing refuses the account.
    pub is_denied: bool,
    /// Billing denies the address, and does not call it unknown.
    pub is_blocked: bool,
}

/// The state of a presentity at this replica.
#[derive(Clone, Debug, PartialEq)]
pub struct PresentityState {
    pub presentity: PresentityKey,
    pub position: Position,
    /// The position up to which this replica had applied the log.
    pub as_of: Position,
    pub open: bool,
    pub notes: Vec<String>,
    pub activities: Vec<String>,
    /// The status with the highest precedence.
    pub status: Status,
    pub publications: usize,
    pub sources: usize,
    pub bindings: usize,
    pub document: Bytes,
    pub calls: Vec<LiveCall>,
}

impl PresentityState {
    /// Returns whether this state is newer than the one at `seen`. A presentity without state has no position; then
    /// the position of the replica is compared, which may lag behind the one that was read before.
    pub fn is_news_after(&self, seen: Position) -> bool {
        if self.position == Position::default() {
            seen > Position::default() && self.as_of > seen
        } else {
            self.position > seen
        }
    }
}

/// An API source or a publication that has not expired.
#[derive(Clone, Debug, PartialEq)]
pub struct LiveSource {
    /// The name of the source; for a phone the one in its history.
    pub source: String,
    pub event: String,
    pub document: Bytes,
    /// In seconds; `None` if the source does not expire.
    pub seconds_left: Option<u32>,
    pub documented_at: Position,
}

/// A subscription that has not ended.
#[derive(Clone, Debug, PartialEq)]
pub struct WatcherState {
    pub watcher: String,
    pub event: String,
    pub pending: bool,
    pub seconds_left: u32,
    pub owner: NodeId,
    pub call_id: String,
    pub tenant: String,
}

impl fmt::Debug for ProgramCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProgramCredentials {{ {} }}", self.username)
    }
}

impl fmt::Debug for LogIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LogIn {{ {} }}", self.source)
    }
}

/// Counts for metrics and status requests.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AgentCounts {
    pub presentities: usize,
    pub publications: usize,
    pub sources: usize,
    pub bindings: usize,
    pub subscriptions: usize,
    /// Users with messages.
    pub mailboxes: usize,
    pub owned: usize,
    pub dirty: usize,
    pub closed_flows: usize,
    /// See [`crate::Agent::due_notify`]. Only the reply to [`ApiRequest::Counts`] has it.
    pub due_notify_ms: u64,
    /// See [`v1::LostPhones`]. Only the reply to [`ApiRequest::Counts`] has them.
    pub lost_phones: BTreeMap<SocketAddr, BTreeSet<u32>>,
    /// See [`crate::Agent::subscribed_listeners`]. Only the reply to [`ApiRequest::Counts`] has them.
    pub subscribed_listeners: Vec<v1::SubscribedListener>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(position: u64, as_of: u64) -> PresentityState {
        PresentityState {
            presentity: PresentityKey::restored("alice@lab.test"),
            position: Position(position),
            as_of: Position(as_of),
            open: false,
            notes: Vec::new(),
            activities: Vec::new(),
            status: Status::Unreachable,
            publications: 0,
            sources: 0,
            bindings: 0,
            calls: Vec::new(),
            document: Bytes::new(),
        }
    }

    #[test]
    fn a_state_already_seen_or_older_is_no_news() {
        assert!(state(5, 9).is_news_after(Position(4)));
        assert!(!state(5, 9).is_news_after(Position(5)));
        assert!(!state(3, 3).is_news_after(Position(5)));
    }

    #[test]
    fn a_removed_presentity_is_news_once_the_replica_has_applied_the_removal() {
        assert!(state(0, 9).is_news_after(Position(5)));
        assert!(!state(0, 4).is_news_after(Position(5)));
        assert!(!state(0, 9).is_news_after(Position(0)));
    }
}
