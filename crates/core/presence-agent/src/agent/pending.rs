//! Operations that wait for billing or the log, by ticket.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use placement::{NodeId, PresentityKey, Slot};
use presence::package::{self, Package};
use presence::repeat::{RepeatKey, RequestId};
use proto::v1::command::Kind;
use sip::transaction::TransactionKey;
use sip::{Instant, Message, Method};

use crate::agent::reports::ObservedCall;
use crate::agent::{LinkId, Ticket};
use crate::api::{ApiTicket, LogIn, ProgramCredentials, SetSource};
use crate::auth::{AuthorisationRequest, Priority};
use crate::features::calls::decision::QuestionId;
use crate::features::calls::dial::DialRequest;
use crate::features::calls::onward::CallRequest;
use crate::jobs::JobCommand;
use crate::notifier::lists::EntryId;
use crate::requests::dialog_tags::DialogTags;
use crate::requests::message::MessageRequest;
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterRequest;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{SubscribeKind, SubscribeRequest};
use crate::shard::SubscriptionId;

#[derive(Debug)]
pub(crate) struct Pending {
    waiting: BTreeMap<Ticket, Waiting>,
    next: u64,
    /// The number of client requests among them. Commands of the agent itself do not count.
    requests: usize,
    /// The numbers of questions to billing among them that check subscriptions, and copies of addresses.
    rechecks: usize,
    address_checks: usize,
    /// Client requests that wait for billing or the log, by repeat key.
    copies: BTreeSet<(RepeatKey, Ticket)>,
    /// When the commands of requests were lost. They may still be committed.
    lost: Cache<RepeatKey, Instant>,
}

#[derive(Debug)]
pub(crate) enum Waiting {
    /// For an authorisation. `count` is the number of account changes reported before the request to billing.
    Authorisation {
        purpose: AuthorisationPurpose,
        question: Box<AuthorisationRequest>,
        count: u64,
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
    Erasure,
    /// The copy of a presentity of another group, with its fingerprint.
    Import(PresentityKey, u64),
    /// The result has no consequence.
    Nothing,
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
    /// The owner of an address that a dispatcher's report names.
    Report {
        client: ClientRequest,
        intent: Intent,
    },
    /// The owner of an address, for an API client.
    Resolve {
        ticket: ApiTicket,
        address: PresentityKey,
    },
    /// What a user sees of a presentity, for an API client.
    View(ApiTicket),
    /// A watch of a board. Without a watcher billing is asked about the address alone.
    Admit {
        ticket: ApiTicket,
        has_watcher: bool,
    },
    /// Why the user sees that.
    Explain {
        ticket: ApiTicket,
        package: &'static Package,
        is_owner: bool,
    },
    /// The owner of an address, to correct its copy.
    Address(PresentityKey),
    Call(QuestionId),
    /// Whether the forwards of a user apply, ahead of a call.
    Forwards,
    /// The owner and the further addresses of an address at a PBX.
    PbxName(PresentityKey),
    /// An entry of a list to which there is a subscription.
    ListEntry(EntryId),
    /// An existing subscription. `source` is the address of its watcher.
    Recheck {
        id: SubscriptionId,
        epoch: u32,
        source: String,
    },
}

/// A received request and what is needed to respond to it.
#[derive(Debug)]
pub(crate) struct ClientRequest {
    pub link: LinkId,
    pub transaction: TransactionKey,
    pub request: Message,
    pub id: RequestId,
    /// The user in From, if it is a valid address.
    pub sender: Option<PresentityKey>,
    /// The phone's address and port as seen by the dispatcher.
    pub source: String,
    /// Whether the transport of the phone's own hop is reliable.
    pub reliable: bool,
    /// The presentity, if the request names it by another address; see [`Agent::handle_request_for`].
    ///
    /// [`Agent::handle_request_for`]: crate::Agent::handle_request_for
    pub main_address: Option<PresentityKey>,
}

/// The content of a valid request.
#[derive(Debug)]
pub(crate) enum Intent {
    Subscribe(Box<SubscribeRequest>),
    Publish(Box<PublishRequest>),
    Register(Box<RegisterRequest>),
    Dial(Box<DialRequest>),
    Call(Box<CallRequest>),
    Message(Box<MessageRequest>),
    /// A dispatcher has observed a call.
    Observe(Box<ObservedCall>),
}

impl Pending {
    /// `max_lost`: the maximum number of lost commands that are remembered.
    pub fn new(max_lost: usize) -> Pending {
        Pending {
            waiting: BTreeMap::new(),
            next: 1,
            requests: 0,
            rechecks: 0,
            address_checks: 0,
            copies: BTreeSet::new(),
            lost: Cache::new(max_lost),
        }
    }

    pub fn add(&mut self, waiting: Waiting) -> Ticket {
        let ticket = Ticket(self.next);
        self.next += 1;
        if let Some(count) = self.count_of(&waiting) {
            *count += 1;
        }
        self.copies.extend(waiting.repeat_key().map(|repeat| (repeat, ticket)));
        self.waiting.insert(ticket, waiting);
        ticket
    }

    pub fn take(&mut self, ticket: Ticket) -> Option<Waiting> {
        let waiting = self.waiting.remove(&ticket)?;
        if let Some(count) = self.count_of(&waiting) {
            *count -= 1;
        }
        if let Some(repeat) = waiting.repeat_key() {
            self.copies.remove(&(repeat, ticket));
        }
        Some(waiting)
    }

    /// Returns whether a copy of this request is proposed.
    pub fn is_proposed(&self, repeat: RepeatKey) -> bool {
        self.copies_of(repeat).any(|ticket| matches!(self.waiting.get(&ticket), Some(Waiting::Commit { .. })))
    }

    /// Notes that the command of this request may or may not be committed.
    pub fn note_lost(&mut self, repeat: RepeatKey, now: Instant) {
        self.lost.insert(repeat, now);
    }

    /// Returns whether a copy of this request may be committed later.
    pub fn has_copy(&self, repeat: RepeatKey, now: Instant) -> bool {
        let is_recent = |at| now - at < Duration::from_secs(RequestId::SAME_BRANCH.0.into());
        self.copies_of(repeat).next().is_some() || self.lost.peek(&repeat).copied().is_some_and(is_recent)
    }

    fn copies_of(&self, repeat: RepeatKey) -> impl Iterator<Item = Ticket> {
        let copies = self.copies.range((repeat, Ticket(0))..);
        copies.take_while(move |(found, _)| *found == repeat).map(|(_, ticket)| *ticket)
    }

    pub fn requests(&self) -> usize {
        self.requests
    }

    pub fn rechecks(&self) -> usize {
        self.rechecks
    }

    pub fn address_checks(&self) -> usize {
        self.address_checks
    }

    fn count_of(&mut self, waiting: &Waiting) -> Option<&mut usize> {
        match waiting {
            Waiting::Authorisation { purpose, .. } => match purpose {
                AuthorisationPurpose::Recheck { .. } => Some(&mut self.rechecks),
                AuthorisationPurpose::Address(_) | AuthorisationPurpose::Forwards => {
                    Some(&mut self.address_checks)
                }
                AuthorisationPurpose::ListEntry(_) => None,
                _ => Some(&mut self.requests),
            },
            Waiting::Commit { .. } | Waiting::Api(_) | Waiting::Upload(..) => Some(&mut self.requests),
            _ => None,
        }
    }
}

impl AuthorisationPurpose {
    pub fn priority(&self) -> Priority {
        use AuthorisationPurpose::{Address, Forwards, ListEntry, PbxName, Recheck};
        match self {
            Address(_) | Forwards | ListEntry(_) | PbxName(_) | Recheck { .. } => Priority::Background,
            _ => Priority::Request,
        }
    }
}

impl Waiting {
    /// Returns the key of the client request that waits.
    fn repeat_key(&self) -> Option<RepeatKey> {
        match self {
            Waiting::Authorisation {
                purpose:
                    AuthorisationPurpose::Request { client, .. } | AuthorisationPurpose::Report { client, .. },
                ..
            }
            | Waiting::Commit { client, .. } => Some(client.id.key),
            _ => None,
        }
    }
}

impl ClientRequest {
    pub fn sender(&self) -> Result<&PresentityKey, Refusal> {
        self.sender.as_ref().ok_or(Refusal::bad("Bad From"))
    }

    /// Returns the repeat key for the command of this request.
    pub fn repeat_key(&self) -> Bytes {
        self.id.asking().into()
    }

    /// Returns a hash of Call-ID and From tag, and the CSeq. Both are 0 before level 2.
    pub fn call(&self) -> (u64, u32) {
        if !self.id.has_branch() {
            return (0, 0);
        }
        let from = self.request.from().ok();
        let tag = from.as_ref().and_then(|from| from.tag()).unwrap_or_default();
        let call = [self.request.call_id().as_bytes(), b"\n", tag.as_bytes()].concat();
        (placement::hash(&call).max(1), self.request.cseq().map_or(0, |cseq| cseq.number))
    }
}

impl Intent {
    /// Returns the presentity that the request reads or changes.
    pub fn presentity(&self) -> &PresentityKey {
        match self {
            Intent::Subscribe(subscribe) => &subscribe.presentity,
            Intent::Publish(publish) => &publish.presentity,
            Intent::Register(register) => &register.aor,
            Intent::Dial(dial) => &dial.presentity,
            Intent::Call(call) => &call.presentity,
            Intent::Message(message) => &message.presentity,
            Intent::Observe(call) => &call.presentity,
        }
    }

    /// Returns the slot with the state that the request reads or changes.
    pub fn slot(&self) -> Slot {
        let of_dialog = match self {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::InDialog => {
                Slot::from_prefix(&subscribe.local_tag)
            }
            _ => None,
        };
        of_dialog.unwrap_or_else(|| Slot::of(self.presentity()))
    }

    /// Replaces the presentity by its main address.
    pub fn set_presentity(&mut self, client: &ClientRequest, main: PresentityKey, tags: &DialogTags) {
        match self {
            Intent::Subscribe(subscribe) => {
                if subscribe.kind != SubscribeKind::InDialog {
                    let from_tag = client.request.from().ok().and_then(|from| from.tag()).unwrap_or_default();
                    subscribe.local_tag =
                        tags.dialog_tag(Slot::of(&main), &client.id, client.request.call_id(), from_tag);
                }
                subscribe.set_presentity(main);
            }
            Intent::Publish(publish) => publish.presentity = main,
            Intent::Register(register) => register.aor = main,
            Intent::Dial(dial) => dial.presentity = main,
            Intent::Call(call) => call.presentity = main,
            Intent::Message(message) => message.presentity = main,
            Intent::Observe(call) => call.presentity = main,
        }
    }

    /// Returns whether the sender is authorised as a watcher of the presentity.
    pub fn is_of_watcher(&self) -> bool {
        matches!(self, Intent::Subscribe(_)) || self.is_passed_unchecked()
    }

    /// Returns whether the group of the sender passes the request to that of the presentity without checking who sent it.
    pub fn is_passed_unchecked(&self) -> bool {
        matches!(self, Intent::Call(_) | Intent::Message(_))
    }

    /// Returns whether the request only ends a subscription.
    pub fn ends_dialog(&self) -> bool {
        matches!(self, Intent::Subscribe(subscribe)
            if subscribe.kind == SubscribeKind::InDialog && subscribe.expires == 0)
    }

    pub fn event(&self) -> &str {
        match self {
            Intent::Subscribe(subscribe) => subscribe.package.name,
            Intent::Publish(publish) => publish.package.name,
            Intent::Register(_) => "",
            Intent::Dial(_) | Intent::Call(_) | Intent::Message(_) => package::PRESENCE,
            Intent::Observe(_) => package::DIALOG,
        }
    }

    /// Returns the method to authorise. Dialling a feature code counts as PUBLISH, and a user may call and leave a message for
    /// those whom it may watch.
    pub fn authorised_method(&self, request: &Message) -> &'static str {
        match self {
            Intent::Dial(_) | Intent::Publish(_) => Method::Publish.as_str(),
            Intent::Call(_) | Intent::Message(_) => Method::Subscribe.as_str(),
            _ => request.method().as_str(),
        }
    }
}

#[cfg(test)]
impl ClientRequest {
    /// Makes the state of a received request, for tests of functions that use only the message.
    pub fn of(request: Message) -> ClientRequest {
        use sip::transaction::{Received, ServerTransactions};
        let mut servers = ServerTransactions::new(1, sip::Secret::new("lab"));
        let received = servers.receive(&request, &request.via().unwrap(), sip::Instant(0));
        let Received::New(transaction) = received else { panic!("not new") };
        let sender = request.from().ok().and_then(|from| crate::sender(from.uri, request.to().ok()?.uri));
        let (link, id, source) = (LinkId(1), RequestId::of_key(RepeatKey([7; 16])), String::new());
        let (reliable, main_address) = (false, None);
        ClientRequest { link, transaction, request, id, sender, source, reliable, main_address }
    }
}

#[cfg(test)]
mod tests {
    use sip::Limits;

    use super::*;

    #[test]
    fn a_request_counts_as_proposed_until_its_last_copy_has_ended() {
        let mut pending = Pending::new(8);
        let tickets = [1, 2].map(|branch| pending.add(commit(branch)));

        let proposed = [0, 1].map(|at| {
            pending.take(tickets[at]);
            pending.is_proposed(RepeatKey([7; 16]))
        });

        assert_eq!((proposed, pending.is_proposed(RepeatKey([6; 16]))), ([true, false], false));
    }

    fn commit(branch: u32) -> Waiting {
        let text = format!("REGISTER sip:x SIP/2.0\r\nVia: SIP/2.0/UDP h;branch=z9hG4bK{branch}\r\n\r\n");
        let request = Message::parse(text.into(), &Limits::default()).unwrap();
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
