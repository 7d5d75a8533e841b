//! The API door: what the HTTP role (`web/src/managers`) and the gRPC link of a manager do with a request.
//!
//! The manager resolves the address and then calls the group of the main address. A write has one repeat key and one deadline for
//! all attempts. After an unknown result it is retried at the next manager only from level 3, and is answered after its deadline.

use std::collections::BTreeMap;

use bytes::Bytes;
use call_rules::Decision;
use facts::Fact;
use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::RepeatKey;
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, ApiRequest, ApiTicket, SetDocument, SetSource, SourceState, Write};
use presence_agent::driver::Input;
use presence_agent::shard::CommandRefusal;

use crate::coverage::Seen;
use crate::invariants::Answer;
use crate::managers::Place;
use crate::names::{Address, Marker, NODES, User};
use crate::network::Running;
use crate::world::{Event, World};

#[derive(Default)]
pub struct Api {
    /// By the ticket of their first call.
    requests: BTreeMap<usize, Request>,
    /// The request of each call without a reply.
    calls: BTreeMap<ApiTicket, usize>,
    tickets: u64,
}

#[derive(Clone)]
pub enum Operation {
    SetSource(Marker, &'static str, Option<SourceState>),
    SetDocument(Marker, Fact, Bytes),
    View { watcher: User },
    Decide { caller: Address },
}

struct Request {
    operation: Operation,
    address: PresentityKey,
    /// The group of a domain's document; every group has a copy.
    group: Option<usize>,
    node: usize,
    attempts: usize,
    step: Step,
    /// The position of the document that the client has read.
    replaces: Option<Position>,
    deadline: u64,
    may_be_stored: bool,
    /// Billing did not answer, and the agent could not know that a number is a further address. It stores the write under the number.
    is_misplaced: bool,
}

#[derive(Clone, PartialEq)]
enum Step {
    Resolve,
    /// With the main address.
    Read(PresentityKey),
    Perform,
}

/// In ms, as in `web/src/managers/writes.rs`.
const WRITE_TIME: u64 = 3_500;
const MARGIN: u64 = 500;

impl World {
    pub fn call_api(&mut self, address: PresentityKey, group: Option<usize>, operation: Operation) {
        self.api.tickets += 1;
        let (id, node, deadline) = (self.api.tickets as usize, self.rng.index(NODES), self.now + WRITE_TIME);
        let (attempts, step, replaces, may_be_stored) = (0, Step::Resolve, None, false);
        let request = Request {
            operation,
            address,
            group,
            node,
            attempts,
            step,
            replaces,
            deadline,
            may_be_stored,
            is_misplaced: false,
        };
        self.after(WRITE_TIME + MARGIN, Event::ApiTimer(id));
        self.attempt(id, request);
    }

    pub fn api_reply(&mut self, ticket: ApiTicket, reply: ApiReply) {
        let Some(id) = self.api.calls.remove(&ticket) else { return };
        let Some(mut request) = self.api.requests.remove(&id) else { return };
        self.trace(|| {
            format!(
                "node {} replies about {} {:?}: {:.200}",
                request.node,
                request.address,
                request.marker(),
                format!("{reply:?}")
            )
        });
        match (reply, request.step.clone(), &request.operation) {
            (ApiReply::Resolved(owner), ..) => self.call_main(id, request, owner.main),
            (ApiReply::Done(_), Step::Read(main), &Operation::SetDocument(_, fact, _)) => {
                self.call_group(id, request, &main, ApiRequest::Document(main.clone(), fact));
            }
            (ApiReply::Document(_, position), ..) => {
                // The write is another call of the same manager.
                (request.replaces, request.node, request.attempts) =
                    (Some(position), request.node + NODES - 1, request.attempts - 1);
                self.attempt(id, request);
            }
            (ApiReply::Done(_), ..) if request.is_misplaced => self.finish(&request, Answer::Open),
            (ApiReply::Done(_), ..) => self.finish(&request, Answer::Stored),
            (ApiReply::Viewed(_, state), _, &Operation::View { watcher }) => {
                self.check_read(watcher, format!("{state:?}").as_bytes(), Seen::NoteInView);
            }
            (ApiReply::Decided(Decision::Refuse { reason }), _, &Operation::Decide { caller }) => {
                let caller = self.billing.owners(caller, 0)[0];
                self.check_read(caller, reason.as_bytes(), Seen::NoteInRefusal);
            }
            (ApiReply::Unknown, ..) => self.attempt_broke(id, request),
            (
                ApiReply::Unavailable(_) | ApiReply::Refused(CommandRefusal::Late | CommandRefusal::Moved),
                ..,
            ) => self.attempt(id, request),
            _ => self.give_up(id, request),
        }
    }

    pub fn api_connection_broke(&mut self, node: usize) {
        let is_at_node = |id: &usize| self.api.requests.get(id).is_some_and(|request| request.node == node);
        let broken: Vec<_> = self.api.calls.extract_if(.., |_, id| is_at_node(id)).collect();
        for (_, id) in broken {
            let request = self.api.requests.remove(&id).expect("the call has a request");
            self.attempt_broke(id, request);
        }
    }

    pub fn api_timer(&mut self, id: usize) {
        if let Some(request) = self.api.requests.remove(&id) {
            self.finish(&request, Answer::Unknown);
        }
    }

    /// Begins an attempt at the next manager.
    fn attempt(&mut self, id: usize, mut request: Request) {
        if request.attempts == NODES || self.now >= request.deadline {
            return self.give_up(id, request);
        }
        (request.node, request.attempts) = ((request.node + 1) % NODES, request.attempts + 1);
        let address = request.address.clone();
        if self.network.running[request.node] == Running::Dead {
            self.attempt(id, request);
        } else if address.is_domain() {
            self.call_main(id, request, address);
        } else {
            request.step = Step::Resolve;
            self.call_group(id, request, &address, ApiRequest::Resolve(address.clone()));
        }
    }

    fn attempt_broke(&mut self, id: usize, mut request: Request) {
        let may_be_stored = request.step == Step::Perform && request.marker().is_some();
        request.may_be_stored |= may_be_stored;
        if may_be_stored && self.level < 3 {
            return self.give_up(id, request);
        }
        if may_be_stored {
            self.seen.count(Seen::WriteRetried);
        }
        self.attempt(id, request);
    }

    fn call_main(&mut self, id: usize, mut request: Request, main: PresentityKey) {
        let repeat_key = Some(RepeatKey((id as u128).to_be_bytes()));
        let (key, write) = (
            main.clone(),
            Write { repeat_key, deadline: Some(Timestamp(request.deadline)), ..Write::internal() },
        );
        let Place { node, group } = self.place_of(&request, &main);
        let is_number = matches!(Address::parse(main.as_str()), Some(Address::Number(_)));
        request.is_misplaced = is_number && !self.nodes[node].drivers[group].knows_addresses;
        request.step = Step::Perform;
        let call = match (request.operation.clone(), request.replaces) {
            (Operation::SetSource(_, source, state), _) => ApiRequest::SetSource(SetSource {
                presentity: key,
                source: source.into(),
                state,
                credentials: None,
                write,
            }),
            (Operation::SetDocument(_, fact, document), Some(replaces)) => {
                let document = fact.check(document, &facts::Owner { key: &key, addresses: &[] });
                let document = document.expect("users write valid documents");
                ApiRequest::SetDocument(SetDocument { key, fact, document, replaces, write })
            }
            (Operation::SetDocument(..), None) => {
                request.step = Step::Read(key);
                ApiRequest::CatchUp
            }
            (Operation::View { watcher }, _) => {
                ApiRequest::View { watcher: Address::Main(watcher).key(), presentity: key }
            }
            (Operation::Decide { caller }, _) => {
                ApiRequest::Decide { called: key, caller: caller.to_string() }
            }
        };
        self.call_group(id, request, &main, call);
    }

    fn call_group(&mut self, id: usize, request: Request, key: &PresentityKey, call: ApiRequest) {
        self.api.tickets += 1;
        let (ticket, place) = (ApiTicket(self.api.tickets), self.place_of(&request, key));
        self.api.calls.insert(ticket, id);
        self.api.requests.insert(id, request);
        self.send(place, 1, Input::Api(ticket, call));
    }

    /// Ends a request without success. An unknown result waits for its timer.
    fn give_up(&mut self, id: usize, request: Request) {
        match request.may_be_stored {
            true => drop(self.api.requests.insert(id, request)),
            false => self.finish(&request, Answer::NotStored),
        }
    }

    fn finish(&mut self, request: &Request, answer: Answer) {
        if let Some(marker) = request.marker() {
            self.write_answered(marker, answer);
        }
    }

    fn place_of(&self, request: &Request, key: &PresentityKey) -> Place {
        Place { node: request.node, group: request.group.unwrap_or_else(|| self.group_of(key)) }
    }
}

impl Request {
    fn marker(&self) -> Option<Marker> {
        match self.operation {
            Operation::SetSource(marker, ..) | Operation::SetDocument(marker, ..) => Some(marker),
            Operation::View { .. } | Operation::Decide { .. } => None,
        }
    }
}
