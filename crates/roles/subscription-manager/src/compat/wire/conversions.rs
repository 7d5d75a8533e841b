//! Converts the values of the agent to those of release 0.3.0, and back.

use bytes::Bytes;
use call_rules::Decision;
use facts::Fact;
use placement::PresentityKey;
use presence::compositor::Composed;
use presence::format::pidf::Basic;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::status::{AltContact, Status};
use presence::time::Timestamp;
use presence_agent::exchange::{ListDocuments, WatchQuestion, WatchState};
use presence_agent::shard::{
    CommandRefusal, Ended, HistoryEntry, Level, SourceEvent, SourceEventKind, Subscription, WatcherStatus,
};
use presence_agent::{Bound, api};
use prost::Message as _;
use proto::v1;

use super::frozen;
use crate::wire::WireFault;
use crate::wire::form::{REFUSED_ELSEWHERE, WireForm, convert, fields, names, variants};

variants! { api::ApiRequest, frozen::ApiRequest {
    SetSource(change) = SetSource(change),
    SetDocument(change) = SetDocument(change),
    Admit(reader, address) = Admit(reader, address),
    Glance(reader, watches) = Glance(reader, watches),
    Show(reader, watch) = Show(reader, watch),
    Belongings(user) = Belongings(user),
    Lists = Lists,
    StoredIn(domain) = StoredIn(domain),
    DomainDocuments(version) = DomainDocuments(version),
    CatchUp = CatchUp,
    LogIn(login) = LogIn(login),
    Resolve(address) = Resolve(address),
    View { watcher, presentity } = View { watcher, presentity },
    Decide { called, caller } = Decide { called, caller },
    Explain { watcher, presentity, package, is_owner } = Explain { watcher, presentity, package, is_owner },
    LastNotify(id) = LastNotify(id),
    State(presentity) = State(presentity),
    HasState(presentity) = HasState(presentity),
    Sources(presentity) = Sources(presentity),
    Watchers(presentity) = Watchers(presentity),
    History(presentity) = History(presentity),
    Document(presentity, name) = Document(presentity, name),
    Counts = Counts,
} to_wire {
    Self::AllLists => Wire::Lists,
    Self::Usage(_) => return Err(WireFault::Unsendable("a count of the usage")),
    Self::Vouches(_) | Self::Unvouched(_) => return Err(WireFault::Unsendable("a question about vouches")),
    Self::ChangeRoster(_) | Self::SetInCatalogue(_) => {
        return Err(WireFault::Unsendable("a change of the catalogue"));
    }
}}

variants! { api::BoardReader, frozen::BoardReader {
    User(user) = User(user),
    Colleague(domains) = Colleague(domains),
    Token = Token,
}}

fields! { api::Write, frozen::Write { repeat_key as idempotency_key, deadline, actor } local {
    admitted_at: None, condition: proto::Precondition::default()
}}
fields! { api::SetSource, frozen::SetSource { presentity, source, state, credentials, write } }
fields! { api::SourceState, frozen::SourceState { status, note, contacts, expires, voice_messages } }
fields! { api::ProgramCredentials, frozen::ProgramCredentials { username, realm, password, source } }
fields! { api::SetDocument, frozen::SetDocument { key, fact, document, replaces, write } }
fields! { api::BoardAdmission, frozen::Admission { main, billing, addresses } }
fields! { api::LogIn, frozen::LogIn { authorization, method, realm, source, is_of_session } }
fields! { v1::AuditEntry, frozen::AuditEntry { who, door, client, what, whom, detail, domain } }
convert!(api::Actor, frozen::AuditEntry, |actor| actor.entry().to_wire()?, |entry| {
    v1::AuditEntry::from_wire(entry)?.into()
});

variants! { api::ApiReply, frozen::ApiReply {
    Done(position) = Done(position),
    CatalogueAt(version) = RosterAt(version),
    Refused(refusal) = Refused(refusal),
    Admitted(watch) = Admitted(watch),
    Glanced(glances) = Glanced(glances),
    Belongings(phones, messages) = Belongings(phones, messages),
    Addresses(addresses) = Addresses(addresses),
    DomainDocuments(documents) = DomainDocuments(documents),
    LoggedIn(account) = LoggedIn(account),
    Challenge(challenges) = Challenge(challenges),
    WrongCredentials = WrongCredentials,
    Denied(reason) = Denied(reason),
    TooManyAttempts = TooManyAttempts,
    Resolved(user) = Resolved(user),
    Viewed(granted, state) = Viewed(granted, state),
    Decided(decision) = Decided(decision),
    Explained(explanation) = Explained(explanation),
    State(state) = State(state),
    HasState(has_state) = HasState(has_state),
    LastNotify(result) = LastNotify(result),
    Sources(sources) = Sources(sources),
    Watchers(watchers) = Watchers(watchers),
    History(entries) = History(entries),
    Document(document, position) = Document(document, position),
    Counts(counts) = Counts(counts),
    Unavailable(cause) = Unavailable(cause),
    NeedsLevel(level) = NeedsLevel(level),
    Short(bound) = Short(bound),
    Unknown = Unknown,
} to_wire {
    Self::Vouches(_) | Self::Unvouched(_) => return Err(WireFault::Unsendable("the vouches of a user")),
    Self::Usage(..) => return Err(WireFault::Unsendable("a count of the usage")),
}}

variants! { CommandRefusal, frozen::CommandRefusal {
    UnknownSubscription = UnknownSubscription,
    OutOfOrder = OutOfOrder,
    TooMany(limit, bound) = TooMany(limit, bound),
    QuotaUsedUp(limit) = QuotaUsedUp(limit),
    DocumentChanged = DocumentChanged,
    Late = Late,
    CallEnded = CallEnded,
    OutdatedId = OutdatedId,
    Moved = Moved,
} to_wire {
    Self::Malformed(_) => Wire::Malformed,
    // Nothing was stored, and the repeat of the write is admitted by the newer catalogue.
    Self::Frozen | Self::Erased => Wire::Late,
    Self::TagUnmatched(_) | Self::Register(_) | Self::Catalogue(_) => {
        return Err(WireFault::Unsendable("the refusal of a local command"));
    }
} from_wire {
    Wire::Malformed => Self::Malformed(REFUSED_ELSEWHERE),
}}

variants! { Decision, frozen::Decision {
    Ring { if_busy, if_unanswered } = Ring { if_busy, if_unanswered },
    Forward(target) = Forward(target),
    Refuse { reason } = Refuse { reason },
}}

variants! { SourceEventKind, frozen::SourceEventKind {
    Published(summary) = Published(summary),
    Removed = Removed,
    Expired = Expired,
}}

fields! { api::Glance, frozen::Glance { granted, status, notes, since } local {
    until: None, calls: Vec::new(), is_forwarded: false, has_phone: false
}}
fields! { api::AddressUser, frozen::Owner { main, addresses, is_account, is_denied, is_blocked } }
fields! { api::Explanation, frozen::Explanation {
    decided_by, rules, handling, document, status, position, subscriptions,
}}
fields! { api::ExplainedSubscription, frozen::ExplainedSubscription {
    id, state, owner, seconds_left, call_id, last_notify, is_list,
}}
fields! { api::PresentityState, frozen::PresentityState {
    presentity, position, as_of, open, notes, activities, status, publications, sources, bindings, document,
} local { calls: Vec::new() }}
fields! { api::LiveSource, frozen::LiveSource { source, event, document, seconds_left, documented_at } }
fields! { api::WatcherState, frozen::WatcherState {
    watcher, event, pending, seconds_left, owner, call_id, tenant,
}}
fields! { api::AgentCounts, frozen::Counts {
    presentities, publications, sources, bindings, subscriptions, mailboxes, owned, dirty,
}}
fields! { SourceEvent, frozen::SourceEvent { source, kind } }
fields! { v1::Phone, frozen::Phone { contact, seconds_left } }

variants! { WatchState, frozen::WatchState {
    Active(composed) = Active(composed),
    Pending = Pending,
} to_wire {
    Self::Terminated(_) => Wire::Terminated,
} from_wire {
    Wire::Terminated => Self::Terminated(Ended::Rejected),
}}

fields! { WatchQuestion, frozen::Question { id, generation, subscription, addresses, needs_read, watches } }
fields! { ListDocuments, frozen::Stored { list, own, own_addresses } }
fields! { Composed, frozen::Composed {
    document, hash, content_type, version_at, status, status_for_calls, basic, notes, activities,
    hides_location,
}}

names! { Basic, frozen::Basic { Open, Closed } }
names! { Status, frozen::Status {
    DoNotDisturb, Ringing, OnThePhone, InConference, Occupied, Custom, Chat, Away, Available, Unreachable,
}}
variants! { WatcherStatus, frozen::SubscriptionState {
    Undecided = Unspecified,
    Active = Active,
    Pending = Pending,
    Rejected = Rejected,
    Deactivated = Deactivated,
}}
names! { Fact, frozen::Fact {
    Rules, List, OwnLists, ResourceLists, RlsServices, PermanentStatus, CallRules, Calendar, Connector, Pbx,
    AddressOf, HistoryDeleted, EndedSessions, Reported, Message,
} to_wire {
    Self::Parcel => return Err(WireFault::Unsendable("the parcel of a renumbering")),
}}
names! { api::Cause, frozen::Cause {
    NotServing, NoMajority, NoLeader, Overloaded, Billing, Moving, Erasure,
}}
names! { Bound, frozen::Bound {
    ServerTransactions, ClientTransactions, Calls, Pending, Verdicts, Documents, Document, DocumentShape,
    ListEntries, StoredDocuments, Uploads, Messages, WrongPasswords, NonceCounts, Publications, Sources,
    Watchers, Contacts, RequestsPerAccount, RequestingAccounts, SubscriptionsPerSource, PbxSubscriptions,
    PeerSubscriptions, Memory, Disk,
} to_wire {
    Self::People | Self::PeopleOfTenant => return Err(WireFault::Unsendable("the limit of people")),
}}

convert!(Box<str>, String, |text| text.to_string(), |text| text.into());
convert!(Box<[u8]>, Vec<u8>, |bytes| bytes.to_vec(), |bytes| bytes.into());
convert!(IdempotencyKey, [u8; 16], |key| key.0, |bytes| IdempotencyKey(bytes));
convert!(Subscription, Bytes, |subscription| subscription.record().encode_to_vec().into(), |bytes| {
    Subscription::from_wire(v1::SubscriptionRecord::decode(bytes).map_err(WireFault::invalid)?)?
});
convert!(
    AltContact,
    frozen::AltContact,
    |contact| frozen::AltContact { uri: contact.uri().to_owned(), priority: contact.priority() },
    |contact| AltContact::new(&contact.uri, contact.priority.into()).map_err(WireFault::invalid)?
);
convert!(
    (u16, PresentityKey, WatcherStatus),
    (u16, String, frozen::SubscriptionState),
    |(place, main, billing)| (*place, main.to_wire()?, billing.to_wire()?),
    |(place, main, billing)| (place, WireForm::from_wire(main)?, WireForm::from_wire(billing)?)
);

/// A receiver uses only the level of a capability.
impl WireForm<frozen::Capability> for Level {
    fn to_wire(&self) -> Result<frozen::Capability, WireFault> {
        match self.number() {
            2 => Ok(frozen::Capability::RequestBranches),
            3 => Ok(frozen::Capability::Deadlines),
            _ => Err(WireFault::Unsendable("a capability above level 3")),
        }
    }

    fn from_wire(capability: frozen::Capability) -> Result<Level, WireFault> {
        Ok(if capability < frozen::Capability::Deadlines { Level::SECOND } else { Level::THIRD })
    }
}

impl WireForm<frozen::HistoryEntry> for HistoryEntry {
    fn to_wire(&self) -> Result<frozen::HistoryEntry, WireFault> {
        let event = self.event.to_wire()?;
        Ok(frozen::HistoryEntry {
            position: self.position.0,
            at: self.at.0,
            event,
            kept_until: 0,
            fingerprint: 0,
        })
    }

    fn from_wire(entry: frozen::HistoryEntry) -> Result<HistoryEntry, WireFault> {
        let event = SourceEvent::from_wire(entry.event)?;
        Ok(HistoryEntry::detached(Position(entry.position), Timestamp(entry.at), event))
    }
}

impl WireForm<frozen::DomainDocuments> for api::DomainDocuments {
    fn to_wire(&self) -> Result<frozen::DomainDocuments, WireFault> {
        let Self { version, hashes } = self;
        let hashes: Vec<((String, frozen::Fact), u64)> = hashes.to_wire()?;
        Ok(frozen::DomainDocuments { version: *version, hashes: hashes.into_iter().collect() })
    }

    fn from_wire(documents: frozen::DomainDocuments) -> Result<Self, WireFault> {
        let hashes = WireForm::from_wire(Vec::from_iter(documents.hashes))?;
        Ok(Self { version: documents.version, hashes })
    }
}

impl<V, W, A: WireForm<V>, B: WireForm<W>> WireForm<(V, W)> for (A, B) {
    fn to_wire(&self) -> Result<(V, W), WireFault> {
        Ok((self.0.to_wire()?, self.1.to_wire()?))
    }

    fn from_wire((first, second): (V, W)) -> Result<Self, WireFault> {
        Ok((A::from_wire(first)?, B::from_wire(second)?))
    }
}
