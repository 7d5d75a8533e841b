//! The model of a manager's services: the calls into agents that make up each operation. The product checks, plans and applies.

use std::collections::BTreeMap;

use bytes::Bytes;
use call_rules::Decision;
use catalogue::{BadChange, CatalogueRefusal, Editor};
use document_kinds::DocumentKind;
use placement::Slot;
use presence_agent::api::{
    ApiReply, ApiRequest, ApiTicket, BoardReader, Cause, ChangeCatalogue, PersonEdit, SetDocument, SetSource,
    SourceState, Write,
};
use presence_agent::driver::Input;
use presence_agent::exchange::{CallFailure, CallNumber, CallResult, RoutedAnswer, RoutedCall};
use presence_agent::shard::CommandRefusal;
use proto::v1::catalogue_change::Kind;
use proto::v1::{ConnectorRights, Person, PersonFields};

use super::api::{Attempt, Outcome};
use super::replica::Place;
use crate::coverage::Seen;
use crate::invariants::Answer;
use crate::names::{Address, PORTAL, User, group_id, group_number};
use crate::world::World;

#[derive(Clone)]
pub enum Operation {
    /// Sets or removes the source [`PORTAL`].
    SetStatus {
        state: Option<SourceState>,
        /// The version of the catalogue by which the API server has accepted the credential of the person.
        admitted_at: Option<u64>,
    },
    /// Sets the source of a program.
    SetSource {
        source: String,
        state: SourceState,
    },
    SetPerson {
        fields: Box<PersonFields>,
        is_new: bool,
    },
    ErasePerson,
    /// Reads the position of a document, and then replaces the document.
    SetDocument {
        kind: DocumentKind,
        document: Bytes,
        /// The group that has the rules of the domain until they move to the catalogue.
        copy_in: Option<usize>,
    },
    View {
        watcher: User,
    },
    Decide {
        caller: Address,
    },
}

/// The operations of a manager that wait for the reply of an agent.
#[derive(Default)]
pub struct Operations {
    waiting: BTreeMap<ApiTicket, (Attempt, NextStep)>,
    last_ticket: u64,
}

type NextStep = Box<dyn FnOnce(&mut World, Attempt, ApiReply)>;

/// How often a change is planned while other changes overtake it.
const MAX_PLANS: usize = 5;

impl World {
    pub fn perform_operation(&mut self, attempt: Attempt) {
        if attempt.address.is_domain() {
            return self.perform_for_main_address(attempt);
        }
        let resolve = ApiRequest::Resolve(attempt.address.clone());
        self.ask(self.group_for(&attempt), attempt, resolve, |world, mut attempt, reply| match reply {
            ApiReply::Resolved(resolved) => {
                attempt.address = resolved.main;
                world.perform_for_main_address(attempt);
            }
            _ => world.finish(&attempt, Outcome::Unavailable),
        });
    }

    /// Handles the answer of a group at another manager.
    pub fn handle_answer(&mut self, node: usize, number: CallNumber, result: CallResult) {
        let reply = match result {
            Ok(RoutedAnswer::Api(reply)) => *reply,
            Ok(other) => panic!("a call of the API is answered with {other:?}"),
            Err(CallFailure::Lost) => ApiReply::Unknown,
            Err(CallFailure::Unreachable | CallFailure::Overloaded) => ApiReply::Unavailable(Cause::NoLeader),
        };
        self.handle_reply(node, ApiTicket(number.0), reply);
    }

    pub fn handle_reply(&mut self, node: usize, ticket: ApiTicket, reply: ApiReply) {
        let Some((attempt, next_step)) = self.managers[node].operations.waiting.remove(&ticket) else {
            return self.check_blocked_view(ticket, &reply);
        };
        self.trace(|| {
            format!(
                "node {node} has for {} {:?}: {:.200}",
                attempt.address,
                attempt.marker,
                format!("{reply:?}")
            )
        });
        self.at_manager(node, 0, |world| next_step(world, attempt, reply));
    }

    fn perform_for_main_address(&mut self, attempt: Attempt) {
        let group = self.group_for(&attempt);
        let key = attempt.address.clone();
        let write = attempt.write.clone();
        let request = match attempt.operation.clone() {
            Operation::SetPerson { .. } | Operation::ErasePerson => {
                return self.edit_catalogue(attempt, MAX_PLANS);
            }
            Operation::SetStatus { state, admitted_at } => ApiRequest::SetSource(SetSource {
                presentity: key,
                source: PORTAL.into(),
                state,
                credentials: None,
                write: Write { admitted_at, ..write },
            }),
            Operation::SetSource { source, state } => ApiRequest::SetSource(SetSource {
                presentity: key,
                source,
                state: Some(state),
                credentials: None,
                write,
            }),
            Operation::SetDocument { kind, document, .. } => {
                let Some(replaces) = attempt.replaces else {
                    return self.read_position(group, attempt, kind);
                };
                let document =
                    kind.check(document, &document_kinds::DocumentSubject { key: &key, addresses: &[] });
                let document = document.expect("users write valid documents");
                let change = SetDocument { key, kind, document, replaces, write };
                if self.is_for_catalogue(&attempt) {
                    return self.set_catalogued(attempt, change);
                }
                ApiRequest::SetDocument(change)
            }
            Operation::View { watcher } => {
                return self.view_as(BoardReader::User(Address::Main(watcher).key()), attempt);
            }
            Operation::Decide { caller } => ApiRequest::Decide { called: key, caller: caller.to_string() },
        };
        let success = if self.may_be_misplaced(group, &attempt) { Answer::Open } else { Answer::Stored };
        self.ask(group, attempt, request, move |world, attempt, reply| {
            world.conclude(&attempt, reply, success)
        });
    }

    /// Admits a watch, and then reads it in the group of its main address.
    fn view_as(&mut self, reader: BoardReader, attempt: Attempt) {
        let admit = ApiRequest::Admit(reader.clone(), attempt.address.clone());
        self.ask(self.group_for(&attempt), attempt, admit, |world, mut attempt, reply| {
            let ApiReply::Admitted(watch) = reply else {
                return world.conclude(&attempt, reply, Answer::Stored);
            };
            attempt.address = watch.main.clone();
            let group = world.group_for(&attempt);
            let success = if world.may_be_misplaced(group, &attempt) { Answer::Open } else { Answer::Stored };
            world.ask(group, attempt, ApiRequest::Show(reader, watch), move |world, attempt, reply| {
                world.conclude(&attempt, reply, success)
            });
        });
    }

    /// Returns whether billing has not resolved a number, and an agent could not know that the number may be an alias. The write is
    /// then stored under the number.
    fn may_be_misplaced(&mut self, group: usize, attempt: &Attempt) -> bool {
        let is_number = matches!(Address::parse(attempt.address.as_str()), Some(Address::Number(_)));
        let is_unaware = |node: usize| {
            self.managers[node].replicas.get(&group).is_some_and(|replica| !replica.knows_aliases)
        };
        is_number
            && (is_unaware(attempt.node) || self.shape.is_placed && (0..self.managers.len()).any(is_unaware))
    }

    /// Writes a document that moves to the catalogue: in its former group, unless that group has frozen the document.
    fn set_catalogued(&mut self, attempt: Attempt, change: SetDocument) {
        if self.has_moved(&attempt) {
            return self.set_in_catalogue(attempt, change);
        }
        let request = ApiRequest::SetDocument(change.clone());
        self.ask(self.group_for(&attempt), attempt, request, |world, attempt, reply| {
            if matches!(reply, ApiReply::Refused(CommandRefusal::Frozen)) {
                world.seen.count(Seen::WriteFrozen);
                world.set_in_catalogue(attempt, change);
            } else {
                world.conclude(&attempt, reply, Answer::Stored);
            }
        });
    }

    fn set_in_catalogue(&mut self, attempt: Attempt, change: SetDocument) {
        let group = self.topology.group_of(&catalogue::catalogue_key());
        self.ask(group, attempt, ApiRequest::SetInCatalogue(change), |world, attempt, reply| {
            if let (ApiReply::Done(_), Some(marker)) = (&reply, attempt.marker) {
                world.check_recorded(attempt.node, marker);
            }
            world.conclude(&attempt, reply, Answer::Stored);
        });
    }

    fn is_for_catalogue(&self, attempt: &Attempt) -> bool {
        matches!(attempt.operation, Operation::SetDocument { copy_in: Some(group), .. } if group == self.group_of_domain())
    }

    fn has_moved(&self, attempt: &Attempt) -> bool {
        let documents = self.managers[attempt.node].catalogue.catalogue.documents();
        self.is_for_catalogue(attempt) && documents.has_moved(&attempt.address, DocumentKind::Rules)
    }

    fn read_position(&mut self, group: usize, attempt: Attempt, kind: DocumentKind) {
        self.catch_up(group, attempt, move |world, attempt| {
            let read = ApiRequest::Document(attempt.address.clone(), kind);
            world.ask(group, attempt, read, |world, attempt, reply| match reply {
                ApiReply::Document(_, position) => world.finish(&attempt, Outcome::Read(position)),
                _ => world.finish(&attempt, Outcome::Unavailable),
            });
        });
    }

    /// Plans a change on the newest catalogue, and again if another change comes between.
    fn edit_catalogue(&mut self, attempt: Attempt, plans_left: usize) {
        let group = self.topology.group_of(&catalogue::catalogue_key());
        self.catch_up(group, attempt, move |world, attempt| match world.plan(&attempt) {
            Ok(Some(change)) => world.ask(
                group,
                attempt,
                ApiRequest::ChangeCatalogue(change),
                move |world, attempt, reply| {
                    let is_overtaken = matches!(
                        reply,
                        ApiReply::Refused(CommandRefusal::Catalogue(CatalogueRefusal::Changed))
                    );
                    if is_overtaken && plans_left > 1 {
                        world.seen.count(Seen::PlannedAgain);
                        world.edit_catalogue(attempt, plans_left - 1);
                    } else {
                        world.conclude(&attempt, reply, Answer::Stored);
                    }
                },
            ),
            Ok(None) => world.finish(&attempt, Outcome::Done(Answer::Stored)),
            Err(refusal) => {
                world.seen.count(Seen::PlanRefused);
                world.trace(|| format!("{:?} is refused: {refusal:?}", attempt.marker));
                world.finish(&attempt, Outcome::Refused);
            }
        });
    }

    fn plan(&mut self, attempt: &Attempt) -> Result<Option<ChangeCatalogue>, BadChange> {
        let tenancy = &self.managers[attempt.node].catalogue;
        let Operation::SetPerson { fields, is_new } = &attempt.operation else {
            let erasure = |person| {
                ChangeCatalogue::one(&attempt.write, Kind::SetPerson(Person { erasure: 1, ..person }), None)
            };
            return Ok(tenancy.catalogue.present(attempt.address.as_str()).map(erasure));
        };
        let rights = ConnectorRights { is_operator: true, domains: Vec::new() };
        let edit = PersonEdit { fields, is_new: *is_new, new_id: self.rng.next(), needs_account: false };
        edit.plan(Editor { tenancy, rights: &rights, has_accounts: false }, &attempt.write)
    }

    /// Ends an operation with the reply to its last call.
    fn conclude(&mut self, attempt: &Attempt, reply: ApiReply, success: Answer) {
        match (&reply, &attempt.operation) {
            (ApiReply::Viewed(_, state), Operation::View { watcher }) => {
                self.check_read(*watcher, format!("{state:?}").as_bytes(), Seen::NoteInView);
            }
            (ApiReply::Decided(Decision::Refuse { reason }), Operation::Decide { caller }) => {
                self.check_read(self.billing.users_of(*caller, 0)[0], reason.as_bytes(), Seen::NoteInRefusal);
            }
            (ApiReply::Refused(CommandRefusal::Erased), _) => self.seen.count(Seen::ErasureCameFirst),
            _ => {}
        }
        let outcome = match reply {
            ApiReply::Done(_) | ApiReply::CatalogueAt(_) | ApiReply::Viewed(..) | ApiReply::Decided(_) => {
                Outcome::Done(success)
            }
            ApiReply::Unknown => Outcome::Unknown,
            ApiReply::Unavailable(_) | ApiReply::Refused(CommandRefusal::Late | CommandRefusal::Moved) => {
                Outcome::Unavailable
            }
            _ => Outcome::Refused,
        };
        self.finish(attempt, outcome);
    }

    fn catch_up(
        &mut self,
        group: usize,
        attempt: Attempt,
        next_step: impl FnOnce(&mut World, Attempt) + 'static,
    ) {
        self.ask(group, attempt, ApiRequest::CatchUp, |world, attempt, reply| match reply {
            ApiReply::Done(_) => next_step(world, attempt),
            _ => world.finish(&attempt, Outcome::Unavailable),
        });
    }

    fn ask(
        &mut self,
        group: usize,
        attempt: Attempt,
        request: ApiRequest,
        next_step: impl FnOnce(&mut World, Attempt, ApiReply) + 'static,
    ) {
        let node = attempt.node;
        let operations = &mut self.managers[node].operations;
        operations.last_ticket += 1;
        let ticket = ApiTicket(operations.last_ticket);
        operations.waiting.insert(ticket, (attempt, Box::new(next_step)));
        if self.managers[node].router.routes().is_here(group_id(group)) {
            return self.handle_input(Place { node, group }, Input::Api(ticket, request));
        }
        let routed = RoutedCall::Api(Box::new(request));
        self.with_router(node, |router, now| router.call(group_id(group), CallNumber(ticket.0), routed, now));
    }

    fn group_for(&self, attempt: &Attempt) -> usize {
        match attempt.operation {
            _ if self.has_moved(attempt) => self.topology.group_of(&catalogue::catalogue_key()),
            Operation::SetDocument { copy_in: Some(group), .. } => group,
            _ => group_number(
                self.managers[attempt.node].router.routes().slots.group_of(Slot::of(&attempt.address)),
            ),
        }
    }
}
