//! Operations that wait for billing or the log, by ticket.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::{NodeId, PresentityKey};
use presence::package::Package;
use presence::position::Position;
use presence::repeat::{IdempotencyKey, RequestId};
use proto::v1::command::Kind;
use sip::{Instant, Message, Name};

use crate::api::{ApiTicket, BoardReader, LogIn, ProgramCredentials, SetSource};
use crate::auth::coverage::LentMark;
use crate::auth::{AuthorisationPriority, AuthorisationRequest};
use crate::exchange::CallNumber;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::shard::SubscriptionId;
use crate::values::Ticket;

#[derive(Debug)]
pub(crate) struct Pending {
    waiting: BTreeMap<Ticket, Waiting>,
    next: u64,
    /// The first ticket after the last snapshot was loaded.
    first_after_snapshot: u64,
    /// The number of client requests among them. Commands of the agent itself do not count.
    requests: usize,
    /// The numbers of questions to billing among them that check subscriptions, by their lane, and copies of addresses.
    rechecks: [usize; 2],
    address_checks: usize,
    /// Client requests that wait for billing or the log, by idempotency key.
    copies: BTreeSet<(IdempotencyKey, Ticket)>,
    /// The commands of all [`Waiting::Repair`].
    repairs: BTreeSet<Bytes>,
    /// When the commands of requests were lost. They may still be committed.
    lost: Cache<IdempotencyKey, Instant>,
    /// When requests were passed to another group, which may commit them. Apart from `lost`, whose rare entries these would displace.
    passed: Cache<IdempotencyKey, Instant>,
}

#[derive(Debug)]
pub(crate) enum Waiting {
    /// For an authorisation. `count` is the number of account changes reported before the request to billing.
    Authorisation {
        purpose: AuthorisationPurpose,
        question: Box<AuthorisationRequest>,
        count: u64,
        sent_at: Instant,
        /// The mark that may decide if billing does not answer.
        lent: Option<Box<LentMark>>,
    },
    /// For the vouches of the sender.
    Vouches {
        client: ClientRequest,
        intent: Intent,
    },
    /// For the commit of a client's command.
    Commit {
        client: ClientRequest,
        intent: Intent,
    },
    Api(ApiTicket),
    /// For a part of a large document. The commands that follow are in reverse order.
    Upload(ApiTicket, Vec<Kind>),
    Boot,
    Expire,
    Delivered,
    TakeOver(NodeId),
    Reach,
    MoveSubscriptions,
    Job(JobCommand),
    Grants,
    Erasure,
    CatalogueVersion,
    CatalogueMove,
    /// The copy of a presentity of another group.
    Import(CallNumber),
    /// The result has no consequence.
    Nothing,
    /// The encoded command of [`super::Outbox::propose_repair`].
    Repair(Bytes),
    EndSubscription(SubscriptionId),
    RaiseEpoch(SubscriptionId),
    SetSubscriptionState(SubscriptionId),
    /// The watches of a list, or the watch of a fetch that waits for approval.
    SetWatches(SubscriptionId),
    /// The read before this group answers the lists of other groups.
    ListRead,
}

/// What an authorisation is requested for.
#[derive(Debug)]
pub(crate) enum AuthorisationPurpose {
    Request {
        client: ClientRequest,
        intent: Intent,
    },
    /// A change by a program that sent its user's password.
    Program {
        ticket: ApiTicket,
        change: Box<SetSource>,
        credentials: ProgramCredentials,
    },
    /// The login of an HTTP client.
    LogIn {
        ticket: ApiTicket,
        request: LogIn,
    },
    /// The user of an address that a dispatcher's report names.
    Report {
        client: ClientRequest,
        intent: Intent,
    },
    /// The user of an address, for an API client.
    Resolve {
        ticket: ApiTicket,
        address: PresentityKey,
    },
    /// A watch of a board. Unless the reader is a user, billing is asked about the address alone.
    Admit {
        ticket: ApiTicket,
        reader: BoardReader,
    },
    /// Why the user sees that.
    Explain {
        ticket: ApiTicket,
        package: &'static Package,
        is_owner: bool,
    },
    /// The user of an address, to correct its copy.
    Address(PresentityKey),
    Call(QuestionId),
    /// Whether the forwards of a user apply, ahead of a call.
    Forwards,
    /// The user and the aliases of an address at a PBX.
    PbxName(PresentityKey),
    /// An entry of a list to which there is a subscription.
    ListEntry(EntryId),
    /// An existing subscription. `source` is the address of its watcher.
    Recheck {
        turn: RecheckTurn,
        epoch: u32,
        source: String,
    },
}

/// The place of a subscription in the queue of rechecks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct RecheckTurn {
    /// The hash of its watcher.
    pub account: u64,
    pub id: SubscriptionId,
    pub lane: RecheckLane,
    pub step: RecheckStep,
}

/// Each lane has its own open questions, so that a reported block does not wait for the walk.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RecheckLane {
    /// Named accounts and single subscriptions.
    Named,
    /// The walk over all accounts.
    Walk,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RecheckStep {
    /// The first question about the account.
    First,
    /// Billing is not asked. The answer is "unavailable" unless the agent has an answer for the key.
    IfCovered,
    Key,
}

/// A command of a job that waits for the log.
#[derive(Debug)]
pub(crate) enum JobCommand {
    /// The command of a visit.
    Visit,
    /// A presentity is moved or an old name retired.
    Rename,
    /// The kept message with this position is removed.
    RemoveMessage(PresentityKey, Position),
}

/// Finds the question about a call for which billing was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QuestionId(pub Instant, pub u64);

/// Finds the watch about which billing was asked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryId {
    pub list: SubscriptionId,
    pub generation: u64,
    pub place: u16,
    /// An earlier decision holds, so no lamp waits for the answer.
    pub is_decided: bool,
    /// The hash of the watcher's domain, whose turn the answer ends.
    pub domain: u64,
}

impl Pending {
    /// `max_lost`: the maximum number of lost commands that are remembered, and of passed requests.
    pub fn new(max_lost: usize) -> Pending {
        Pending {
            waiting: BTreeMap::new(),
            next: 1,
            first_after_snapshot: 0,
            requests: 0,
            rechecks: [0; 2],
            address_checks: 0,
            copies: BTreeSet::new(),
            repairs: BTreeSet::new(),
            lost: Cache::new(max_lost),
            passed: Cache::new(max_lost),
        }
    }

    pub fn add(&mut self, mut waiting: Waiting) -> Ticket {
        let ticket = Ticket(self.next);
        self.next += 1;
        if let Some(count) = self.count_of(&waiting) {
            *count += 1;
        }
        self.copies.extend(waiting.client_mut().map(|client| (client.id.key, ticket)));
        self.waiting.insert(ticket, waiting);
        ticket
    }

    /// Adds a [`Waiting::Repair`], unless the same command has no outcome yet.
    pub fn add_repair(&mut self, command: Bytes) -> Option<Ticket> {
        self.repairs.insert(command.clone()).then(|| self.add(Waiting::Repair(command)))
    }

    pub fn get(&self, ticket: Ticket) -> Option<&Waiting> {
        self.waiting.get(&ticket)
    }

    pub fn take(&mut self, ticket: Ticket) -> Option<Waiting> {
        let mut waiting = self.waiting.remove(&ticket)?;
        if let Some(count) = self.count_of(&waiting) {
            *count -= 1;
        }
        if let Some(client) = waiting.client_mut() {
            self.copies.remove(&(client.id.key, ticket));
        }
        if let Waiting::Repair(command) = &waiting {
            self.repairs.remove(command);
        }
        Some(waiting)
    }

    pub fn note_snapshot(&mut self) {
        self.first_after_snapshot = self.next;
    }

    /// Returns whether a snapshot was loaded while this ticket was open.
    pub fn precedes_snapshot(&self, ticket: Ticket) -> bool {
        ticket.0 < self.first_after_snapshot
    }

    /// Returns whether a copy of this request is proposed.
    pub fn is_proposed(&self, repeat: IdempotencyKey) -> bool {
        self.copies_of(repeat).any(|ticket| matches!(self.waiting.get(&ticket), Some(Waiting::Commit { .. })))
    }

    /// Counts a retransmission at the waiting copy with the same transaction.
    pub fn note_repeat(&mut self, key: IdempotencyKey, repeat: &Message) {
        for (_, ticket) in self.copies.range((key, Ticket(0))..=(key, Ticket(u64::MAX))) {
            if let Some(client) = self.waiting.get_mut(ticket).and_then(Waiting::client_mut)
                && client.request.header(Name::Via) == repeat.header(Name::Via)
            {
                client.repeats = client.repeats.saturating_add(1);
                return;
            }
        }
    }

    /// Notes that the command of this request may or may not be committed, or that only the first of its commands is.
    pub fn note_lost(&mut self, repeat: IdempotencyKey, now: Instant) {
        self.lost.insert(repeat, now);
    }

    /// Notes that another group has got a copy of this request.
    pub fn note_passed(&mut self, repeat: IdempotencyKey, now: Instant) {
        self.passed.insert(repeat, now);
    }

    /// Returns whether a copy of this request may be committed later.
    pub fn has_copy(&self, repeat: IdempotencyKey, now: Instant) -> bool {
        let is_recent = |at| now - at < Duration::from_secs(RequestId::SAME_BRANCH.0.into());
        let noted_at = self.lost.peek(&repeat).max(self.passed.peek(&repeat));
        self.copies_of(repeat).next().is_some() || noted_at.copied().is_some_and(is_recent)
    }

    fn copies_of(&self, repeat: IdempotencyKey) -> impl Iterator<Item = Ticket> {
        let copies = self.copies.range((repeat, Ticket(0))..);
        copies.take_while(move |(found, _)| *found == repeat).map(|(_, ticket)| *ticket)
    }

    pub fn requests(&self) -> usize {
        self.requests
    }

    pub fn rechecks(&self, lane: RecheckLane) -> usize {
        self.rechecks[lane as usize]
    }

    /// Returns the hashes of the accounts with an open recheck.
    pub fn accounts_in_recheck(&self) -> impl Iterator<Item = u64> {
        self.waiting.values().filter_map(|waiting| match waiting {
            Waiting::Authorisation { purpose: AuthorisationPurpose::Recheck { turn, .. }, .. } => {
                Some(turn.account)
            }
            _ => None,
        })
    }

    pub fn address_checks(&self) -> usize {
        self.address_checks
    }

    fn count_of(&mut self, waiting: &Waiting) -> Option<&mut usize> {
        match waiting {
            Waiting::Authorisation { purpose, .. } => match purpose {
                AuthorisationPurpose::Recheck { turn, .. } => Some(&mut self.rechecks[turn.lane as usize]),
                AuthorisationPurpose::Address(_) | AuthorisationPurpose::Forwards => {
                    Some(&mut self.address_checks)
                }
                AuthorisationPurpose::ListEntry(_) => None,
                _ => Some(&mut self.requests),
            },
            Waiting::Vouches { .. } | Waiting::Commit { .. } | Waiting::Api(_) | Waiting::Upload(..) => {
                Some(&mut self.requests)
            }
            _ => None,
        }
    }
}

impl AuthorisationPurpose {
    pub fn priority(&self) -> AuthorisationPriority {
        use AuthorisationPurpose::{Address, Forwards, ListEntry, PbxName, Recheck};
        match self {
            Address(_) | Forwards | PbxName(_) => AuthorisationPriority::Background,
            Recheck { turn, .. } if turn.lane == RecheckLane::Walk => AuthorisationPriority::Background,
            ListEntry(entry) if entry.is_decided => AuthorisationPriority::Background,
            _ => AuthorisationPriority::Request,
        }
    }

    /// Returns whether the question may be left out while billing is silent or too many requests wait.
    pub fn is_optional(&self) -> bool {
        use AuthorisationPurpose::{Address, Call, Explain, Forwards, PbxName, Report, Resolve};
        matches!(
            self,
            Address(_) | Call(_) | Explain { .. } | Forwards | PbxName(_) | Report { .. } | Resolve { .. }
        )
    }

    /// Returns whether a marked answer may decide the question. The look-ups of an address need billing's answer about that address.
    pub fn may_be_covered(&self) -> bool {
        use AuthorisationPurpose::{ListEntry, Recheck, Request};
        matches!(self, ListEntry(_) | Recheck { .. } | Request { .. })
    }

    /// Returns the address of the client; empty if the question is not about a client.
    pub fn source(&self) -> &str {
        match self {
            AuthorisationPurpose::Request { client, .. } => &client.source,
            AuthorisationPurpose::Program { credentials, .. } => &credentials.source,
            AuthorisationPurpose::LogIn { request, .. } => &request.source,
            AuthorisationPurpose::Recheck { source, .. } => source,
            _ => "",
        }
    }
}

impl Waiting {
    /// Returns the client request that waits.
    fn client_mut(&mut self) -> Option<&mut ClientRequest> {
        match self {
            Waiting::Authorisation {
                purpose:
                    AuthorisationPurpose::Request { client, .. } | AuthorisationPurpose::Report { client, .. },
                ..
            }
            | Waiting::Vouches { client, .. }
            | Waiting::Commit { client, .. } => Some(client),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use sip::MessageLimits;

    use super::*;
    use crate::requests::register::RegisterRequest;

    #[test]
    fn a_request_counts_as_proposed_until_its_last_copy_has_ended() {
        let mut pending = Pending::new(8);
        let tickets = [1, 2].map(|branch| pending.add(commit(branch)));

        let proposed = [0, 1].map(|at| {
            pending.take(tickets[at]);
            pending.is_proposed(IdempotencyKey([7; 16]))
        });

        assert_eq!((proposed, pending.is_proposed(IdempotencyKey([6; 16]))), ([true, false], false));
    }

    fn commit(branch: u32) -> Waiting {
        let text = format!("REGISTER sip:x SIP/2.0\r\nVia: SIP/2.0/UDP h;branch=z9hG4bK{branch}\r\n\r\n");
        let request = Message::parse(text.into(), &MessageLimits::default()).unwrap();
        let client = ClientRequest::of(request);
        let register = RegisterRequest {
            aor: PresentityKey::restored("a@x"),
            action: crate::requests::register::RegisterAction::Query,
            flaw: None,
            gruu: false,
            route: String::new(),
        };
        Waiting::Commit { client, intent: Intent::Register(Box::new(register)) }
    }
}
