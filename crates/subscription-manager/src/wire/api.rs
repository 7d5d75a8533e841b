//! The protobuf forms of the API's requests to an agent, and of the replies.

use bytes::Bytes;
use call_rules::{Decision, ForwardTarget};
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::status::{AltContact, Status};
use presence::time::Timestamp;
use presence_agent::shard::{CommandRefusal, HistoryEntry, Level, SourceEvent, WatcherStatus};
use presence_agent::{Bound, api};
use proto::v1;
use reasons::Reason;
use sip::control::VouchFlaw;

use super::WireFault;
use super::form::{
    REFUSED_ELSEWHERE, WireForm, convert, enumeration, fields, names, oneof, required, tuple, unchanged,
    variants,
};

oneof! { api::ApiRequest, v1::WireApiRequest, v1::wire_api_request::Kind {
    SetSource(change) = SetSource(change),
    SetDocument(change) = SetDocument(change),
    Admit(reader, address) = Admit(v1::WireAdmit { reader, address }),
    Glance(reader, watches) = Glance(v1::WireGlanceAt { reader, watches }),
    Show(reader, watch) = Show(v1::WireShow { reader, watch }),
    Belongings(user) = Belongings(user),
    Lists = Lists(()),
    AllLists = AllLists(()),
    StoredIn(domain) = StoredIn(domain),
    Usage(slots) = Usage(v1::WireSlots { slots }),
    Vouches(address) = Vouches(address),
    Unvouched(domains) = Unvouched(v1::Addresses { addresses: domains }),
    CatchUp = CatchUp(()),
    LogIn(login) = LogIn(login),
    Resolve(address) = Resolve(address),
    Decide { called, caller } = Decide(v1::DecideRequest { called, caller }),
    Explain { watcher, presentity, package, is_owner }
        = Explain(v1::WireExplain { watcher, presentity, event: package, is_owner }),
    LastNotify(id) = LastNotify(id),
    State(presentity) = State(presentity),
    HasState(presentity) = HasState(presentity),
    Sources(presentity) = Sources(presentity),
    Watchers(presentity) = Watchers(presentity),
    History(presentity) = History(presentity),
    Document(presentity, name) = Document(v1::GetDocumentRequest { presentity, name }),
    Counts = Counts(()),
} to_wire {
    // Every manager has a replica of the catalogue.
    Self::ChangeCatalogue(_) | Self::SetInCatalogue(_) => {
        return Err(WireFault::Unsendable("a change of the catalogue"));
    }
    // Only the owner knows a flow, so the API role asks each manager.
    Self::Subscriptions(_) => return Err(WireFault::Unsendable("a read of flows")),
} from_wire {
    // No release sends this request: a view is `Admit` and then `Show`.
    Wire::View(_) => return Err(WireFault::Unknown("api::ApiRequest")),
}}

oneof! { api::BoardReader, v1::WireReader, v1::wire_reader::Kind {
    User(user) = User(user),
    Colleague(domains) = Colleague(v1::Addresses { addresses: domains }),
    Token = Token(()),
}}

// The calling manager has checked the condition, and `replaces` has the result.
fields! { api::Write, v1::WireWrite { idempotency_key, deadline, actor, admitted_at } local {
    condition: proto::Precondition::default()
}}
fields! { api::SetSource, v1::WireSetSource { presentity, source, state, credentials, write } }
fields! { api::SourceState, v1::WireSourceState { status, note, contacts, expires, voice_messages } }
fields! { api::ProgramCredentials, v1::Credentials { username, realm, password, source } }
fields! { api::SetDocument, v1::WireSetDocument { key, name as kind, document, replaces, write } }
fields! { api::BoardAdmission, v1::WireAdmission { main, billing, addresses } }
fields! { api::LogIn, v1::WireLogIn { authorization, method, realm, source, is_of_session } }
tuple! { (u32, u32), v1::Mailbox { new, old } }
required!(api::Write, v1::WireWrite);
required!(api::BoardReader, v1::WireReader);
required!(api::BoardAdmission, v1::WireAdmission);

variants! { api::ApiReply, v1::wire_api_reply::Kind {
    Done(position) = Done(position),
    CatalogueAt(version) = CatalogueAt(version),
    Refused(refusal) = Refused(refusal),
    Admitted(watch) = Admitted(watch),
    Glanced(glances) = Glanced(v1::WireGlances { glances }),
    Belongings(phones, messages) = Belongings(v1::WireBelongings { phones, messages }),
    Addresses(addresses) = Addresses(v1::Addresses { addresses }),
    Usage(slots, domains) = Usage(v1::WireUsage { slots, domains }),
    Vouches(vouches) = Vouches(vouches),
    Unvouched(users) = Unvouched(v1::WireUnvouched { users }),
    LoggedIn(account) = LoggedIn(account),
    Challenge(challenges) = Challenge(v1::WireChallenges { challenges }),
    WrongCredentials = WrongCredentials(()),
    Denied(reason) = Denied(reason),
    TooManyAttempts = TooManyAttempts(()),
    Resolved(user) = Resolved(user),
    Viewed(granted, state) = Viewed(v1::WireViewed { granted, state }),
    Decided(decision) = Decided(decision),
    Explained(explanation) = Explained(explanation),
    State(state) = State(state),
    HasState(has_state) = HasState(has_state),
    LastNotify(result) = LastNotify(result),
    Sources(sources) = Sources(v1::WireSources { sources }),
    Watchers(watchers) = Watchers(v1::WireWatchers { watchers }),
    History(entries) = History(v1::WireHistory { entries }),
    Document(document, position) = Document(v1::WireDocument { document, position }),
    Counts(counts) = Counts(counts),
    Unavailable(cause) = Unavailable(cause),
    NeedsLevel(level) = NeedsLevel(level),
    Short(bound) = Short(bound),
    Unknown = Unknown(()),
} to_wire {
    Self::Subscriptions(_) => return Err(WireFault::Unsendable("a read of flows")),
}}

required!(api::ApiReply, v1::wire_api_reply::Kind);
convert!(Reason, String, |reason| reason.to_string(), |sentence| sentence.into());
// The clauses of a denial stand beside the `oneof`, because a manager of 0.5.0 could not read a new variant.
convert!(
    api::ApiReply,
    v1::WireApiReply,
    |reply| {
        let denied_clauses = match reply {
            api::ApiReply::Denied(reason) => proto::clauses_of(reason),
            _ => Vec::new(),
        };
        v1::WireApiReply { kind: WireForm::to_wire(reply)?, denied_clauses }
    },
    |wire| match wire.kind {
        Some(v1::wire_api_reply::Kind::Denied(sentence)) => {
            api::ApiReply::Denied(proto::reason_of(&sentence, wire.denied_clauses))
        }
        kind => Self::from_wire(kind)?,
    }
);

oneof! { CommandRefusal, v1::WireRefusal, v1::wire_refusal::Kind {
    UnknownSubscription = UnknownSubscription(()),
    OutOfOrder = OutOfOrder(()),
    TooMany(limit, bound) = TooMany(v1::WireTooMany { limit, bound }),
    QuotaUsedUp(limit) = QuotaUsedUp(limit),
    DocumentChanged = DocumentChanged(()),
    Late = Late(()),
    Erased = Erased(()),
    Frozen = Frozen(()),
    CallEnded = CallEnded(()),
    OutdatedId = OutdatedId(()),
    Moved = Moved(()),
} to_wire {
    Self::Malformed(_) => Wire::Malformed(()),
    Self::TagUnmatched(_) | Self::Register(_) | Self::Catalogue(_) => {
        return Err(WireFault::Unsendable("the refusal of a local command"));
    }
} from_wire {
    Wire::Malformed(()) => Self::Malformed(REFUSED_ELSEWHERE),
}}

oneof! { Decision, v1::WireDecision, v1::wire_decision::Kind {
    Ring { if_busy, if_unanswered } = Ring(v1::WireRing { if_busy, if_unanswered }),
    Forward(target) = Forward(target),
    Refuse { reason } = Refuse(reason),
}}

fields! { api::Glance, v1::WireGlance {
    granted, status, notes, since, until, calls, is_forwarded, is_forwarded_at_pbx, agent, has_phone,
}}
fields! { api::AddressUser, v1::WireUser { main, addresses, is_account, is_denied, is_blocked } }
fields! { api::Explanation, v1::WireExplanation {
    decided_by, rules, handling, document, status, position, subscriptions,
}}
fields! { api::ExplainedSubscription, v1::WireExplainedSubscription {
    id, state, owner, seconds_left, call_id, last_notify, is_list,
}}
fields! { api::PresentityState, v1::WireState {
    presentity, position, as_of, open, notes, activities, status, publications, sources, bindings, document,
    calls,
}}
fields! { api::LiveSource, v1::WireSource { source, event, document, seconds_left, documented_at } }
fields! { api::WatcherState, v1::WireWatcher { watcher, event, pending, seconds_left, owner, call_id, tenant } }
// Each manager reports its own flows in its status.
fields! { api::AgentCounts, v1::WireCounts {
    presentities, publications, sources, bindings, subscriptions, mailboxes, owned, dirty, due_notify_ms,
} local {
    closed_flows: 0, lost_phones: Default::default(), subscribed_listeners: Vec::new()
}}
tuple! { (ForwardTarget, u32), v1::WireLateForward { target, seconds } }

enumeration! { api::Cause, v1::WireCause {
    NotServing, NoMajority, NoLeader, Overloaded, Billing, Moving, Erasure,
}}
enumeration! { Bound, v1::WireBound {
    ServerTransactions, ClientTransactions, Calls, Pending, Verdicts, Documents, Document, DocumentShape,
    ListEntries, StoredDocuments, Uploads, Messages, WrongPasswords, NonceCounts, Publications, Sources,
    Watchers, Contacts, RequestsPerAccount, RequestingAccounts, SubscriptionsPerSource, PbxSubscriptions,
    PeerSubscriptions, Memory, Disk, People,
} to_wire {
    // Only a metric has this limit, and no reply.
    Self::PeopleOfTenant => return Err(WireFault::Unsendable("the limit of a tenant")),
}}

fields! { catalogue::DomainUsage, v1::WireDomainUsage { domain, phones, subscriptions } }
fields! { api::UserVouches, v1::WireVouches { user, routes, is_current } }
tuple! { (PresentityKey, VouchFlaw), v1::WireVouchFlaw { user, flaw } }
convert!(VouchFlaw, String, |flaw| flaw.name().to_owned(), |name| {
    VouchFlaw::parse(&name).ok_or(WireFault::Unknown("flaw of a vouch"))?
});

unchanged!(v1::Phone);
convert!(api::Actor, v1::AuditEntry, |actor| actor.entry(), |entry| entry.into());
convert!(Level, u32, |level| level.number(), |number| Level::new(number));
convert!(WatcherStatus, i32, |state| (*state).into(), |number| {
    v1::SubscriptionState::try_from(number).map_err(|_| WireFault::Unknown("state of a subscription"))?.into()
});
convert!(Status, String, |status| status.name().to_owned(), |name| {
    Status::parse(&name).ok_or(WireFault::Unknown("status"))?
});
convert!(DocumentKind, String, |kind| kind.name().to_owned(), |name| {
    DocumentKind::of_stored(&name).ok_or(WireFault::Unknown("kind of document"))?
});
convert!(IdempotencyKey, Bytes, |key| Bytes::copy_from_slice(&key.0), |bytes| {
    IdempotencyKey(bytes[..].try_into().map_err(WireFault::invalid)?)
});
convert!(
    AltContact,
    v1::Contact,
    |contact| v1::Contact { uri: contact.uri().to_owned(), priority: contact.priority().into() },
    |contact| AltContact::new(&contact.uri, contact.priority).map_err(WireFault::invalid)?
);

impl WireForm<v1::WireHistoryEntry> for HistoryEntry {
    fn to_wire(&self) -> Result<v1::WireHistoryEntry, WireFault> {
        Ok(v1::WireHistoryEntry {
            position: self.position.0,
            at: self.at.0,
            event: Some(self.event.record()),
        })
    }

    fn from_wire(
        v1::WireHistoryEntry { position, at, event }: v1::WireHistoryEntry,
    ) -> Result<Self, WireFault> {
        let event = event.filter(|event| v1::ActionKind::is_valid(event.kind));
        let event = SourceEvent::of_record(event.ok_or(WireFault::Unknown("event of a source"))?);
        Ok(HistoryEntry::detached(Position(position), Timestamp(at), event))
    }
}
