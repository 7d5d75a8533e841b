//! The loop around an agent: its inputs as values, and what becomes of its outputs. The manager, the tests and the simulation all
//! run this loop, each with its own [`Shell`].

use bytes::Bytes;
use placement::{GroupId, PresentityKey};
use proto::v1;
use sip::Message;

use crate::api::{ApiRequest, ApiTicket};
use crate::auth::{Authorisation, AuthorisationRequest, Invalidated, Priority};
use crate::features::roster_copies::RosterMessage;
use crate::jobs::{JobInput, Remote};
use crate::{Agent, GroupMessage, LinkId, Now, Output, Ticket};

/// What an agent receives, besides its log and the time.
#[derive(Debug)]
pub enum Input {
    /// `main`: the presentity, if the agent of another group has passed the request on.
    Request {
        link: LinkId,
        message: Message,
        main: Option<PresentityKey>,
    },
    Response(Message),
    Authorisation(Ticket, Authorisation),
    Invalidated(Invalidated),
    Api(ApiTicket, ApiRequest),
    Job(JobInput),
    /// How to reach the peer with this name.
    Peer(String, Remote),
    FromGroup(GroupMessage),
    Roster(RosterMessage),
    /// The state that another group stored under an old name, with the fingerprint of this copy.
    Import(v1::MovePresentity, u64),
    /// The other group has committed the copy with this fingerprint, or has not.
    Exported(PresentityKey, Option<u64>),
}

/// The surroundings of an agent: clocks, log, billing, sockets, and the agents of the other groups at the same manager.
pub trait Shell {
    /// Returns the time for an agent that has applied its log up to this entry.
    fn now(&self, applied: u64) -> Now;

    /// Passes a command to the log. Returns false if the log does not take it.
    fn propose(&mut self, ticket: Ticket, command: Bytes) -> bool;

    /// Asks billing. Returns the answer if it is known at once; otherwise it comes as [`Input::Authorisation`].
    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: Priority,
    ) -> Option<Authorisation>;

    /// Returns whether another group has no majority that this manager reaches.
    fn is_lost(&self, _group: GroupId) -> bool {
        false
    }

    /// Performs any other output.
    fn perform(&mut self, agent: &mut Agent, output: Output);

    /// Returns the other groups whose agents can take an input now.
    fn ready_groups(&self) -> impl Iterator<Item = GroupId> {
        std::iter::empty()
    }

    /// Passes an input to the agent of another group. A shell with one group is never asked to.
    fn pass(&mut self, _group: GroupId, _input: Input) {}
}

impl Agent {
    pub fn handle(&mut self, input: Input, now: Now) {
        let Some(input) = self.keep_while_opening(input) else { return };
        let Some(input) = self.keep_for_catalogue(input, now) else { return };
        self.dispatch(input, now);
    }

    pub(super) fn dispatch(&mut self, input: Input, now: Now) {
        match input {
            Input::Request { link, message, main } => self.handle_request_for(link, message, main, now),
            Input::Response(message) => self.handle_response(&message, now),
            Input::Authorisation(ticket, authorisation) => {
                self.handle_authorisation(ticket, authorisation, now)
            }
            Input::Invalidated(invalidated) => self.handle_invalidated(&invalidated, now),
            Input::Api(ticket, request) => self.handle_api(ticket, request, now),
            Input::Job(input) => self.handle_job(input, now),
            Input::Peer(name, remote) => self.handle_peer(&name, &remote, now),
            Input::FromGroup(message) => self.handle_group_message(message, now),
            Input::Roster(message) => self.handle_roster_message(message, now),
            Input::Import(moves, fingerprint) => self.import(moves, fingerprint),
            Input::Exported(from, copied) => self.handle_export_result(&from, copied),
        }
    }

    /// Performs all outputs, also those that the answers of the shell cause. Call it after each input or batch of inputs.
    pub fn drive(&mut self, shell: &mut impl Shell) {
        self.catalogue.replies.release(&self.config, &mut self.outbox, |group| shell.is_lost(group));
        while let Some(output) = self.poll_output() {
            match output {
                Output::Propose { ticket, command } => {
                    if !shell.propose(ticket, command) {
                        self.handle_failed(ticket, shell.now(self.applied()));
                    }
                }
                Output::Authorise { ticket, question, source, priority } => {
                    if let Some(authorisation) = shell.authorise(ticket, question, source, priority) {
                        self.handle_authorisation(ticket, authorisation, shell.now(self.applied()));
                    }
                }
                Output::Forward { link, request, main } => {
                    shell.pass(
                        self.group_of(&main),
                        Input::Request { link, message: request, main: Some(main) },
                    );
                }
                Output::PassOn { slot, link, request, main } => {
                    shell.pass(self.slots().group_of(slot), Input::Request { link, message: request, main })
                }
                Output::Move { from, to } if self.group_of(&from) == self.group_of(&to) => {
                    self.move_within(&from, &to)
                }
                // The other group commits a copy before this group removes its state.
                Output::Move { from, to } => {
                    let (moves, fingerprint) = self.export_presentity(&from, &to);
                    shell.pass(self.group_of(&to), Input::Import(moves, fingerprint));
                }
                Output::Imported { from, copied } => {
                    shell.pass(self.group_of(&from), Input::Exported(from, copied))
                }
                output => shell.perform(self, output),
            }
        }
        if self.has_roster_messages() {
            for group in shell.ready_groups().collect::<Vec<_>>() {
                self.take_roster_message_for(group)
                    .into_iter()
                    .for_each(|message| shell.pass(group, Input::Roster(message)));
            }
        }
        let waiting: Vec<_> = shell.ready_groups().filter(|group| self.has_message_for(*group)).collect();
        for group in waiting {
            shell.pass(group, Input::FromGroup(self.take_message_for(group)));
        }
    }
}
