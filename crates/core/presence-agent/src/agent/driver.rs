//! The loop around an agent: its inputs as values, and what becomes of its outputs. The manager, the tests and the simulation all
//! run this loop, each with its own [`Shell`].

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use placement::{GroupId, PresentityKey, Urgency};
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::control::FlowReport;
use sip::{Message, Method};

use super::context;
use super::other_groups::call_of;
use crate::api::{ApiRequest, ApiTicket};
use crate::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest, CheckedList, Invalidated};
use crate::exchange::{FromRouter, RoutedAnswer, ToRouter};
use crate::features::quotas;
use crate::jobs::{JobInput, RemoteService};
use crate::requests::responses::Refusal;
use crate::server::deferral;
use crate::shard::Level;
use crate::{Agent, AgentOutput, LinkId, Now, Ticket};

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
    /// The same report goes to the agents of all groups.
    Flows(Arc<FlowReport>),
    Authorisation(Ticket, Authorisation),
    /// The question still waits for its turn at an auth-adapter that works.
    AuthorisationQueued(Ticket),
    Invalidated(Invalidated),
    /// Whether a stream of billing's reports is open. A report says so too.
    HasReports(bool),
    /// The accounts whose former passwords must stop working. It follows the report that names them.
    NewPasswords(Vec<PresentityKey>),
    /// The manager begins to read billing's list of accounts, after all reports that the agent has received.
    ListBegins,
    /// The result of the list that began last.
    ListChecked(Arc<CheckedList>),
    Api(ApiTicket, ApiRequest),
    Job(JobInput),
    /// For the leader: all extensions that the control link lists for a domain, registered or not.
    PbxUsers {
        domain: String,
        users: Arc<BTreeSet<PresentityKey>>,
    },
    /// How to reach the peer with this name.
    Peer(String, RemoteService),
    Router(FromRouter),
}

/// The surroundings of an agent: clocks, log, billing, sockets, and the router to the other groups.
pub trait Shell {
    /// Returns the time for an agent that has applied its log up to this entry.
    fn now(&self, applied: u64) -> Now;

    /// Passes a command to the log. Returns false if the log does not take it.
    fn propose(&mut self, ticket: Ticket, command: Bytes, urgency: Urgency) -> bool;

    /// Asks billing. Returns the answer if it is known at once; otherwise it comes as [`Input::Authorisation`].
    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
    ) -> Option<Authorisation>;

    /// Returns whether another group has no majority that this manager reaches.
    fn is_lost(&self, _group: GroupId) -> bool {
        false
    }

    /// Performs any other output.
    fn perform(&mut self, agent: &mut Agent, output: AgentOutput);

    /// Passes a message to the router. The agent of the only group has none.
    fn route(&mut self, message: ToRouter) {
        debug_assert!(false, "this shell has no router for {message:?}");
    }

    /// Returns the live subscriptions of an account in the other groups of a scope, as the router has counted them.
    fn subscriptions_elsewhere(&self, _scope: GroupId, _account: u64) -> u32 {
        0
    }
}

impl Input {
    /// Returns whether an idle group gets such inputs too. They leave no periodic work.
    fn is_probe(&self) -> bool {
        match self {
            Input::Request { message, .. } => message.method() == Method::Options,
            Input::Api(_, ApiRequest::Counts) | Input::Flows(_) | Input::HasReports(_) => true,
            _ => false,
        }
    }
}

impl Agent {
    pub fn handle(&mut self, input: Input, now: Now) {
        if !input.is_probe() {
            self.ticks.end_rest();
        }
        let Some(input) = self.keep_while_opening(input) else { return };
        let Some(input) = self.keep_for_catalogue(input, now) else { return };
        self.dispatch(input, now);
    }

    pub(super) fn dispatch(&mut self, input: Input, now: Now) {
        match input {
            Input::Request { link, message, main } => self.handle_request_for(link, message, main, now),
            Input::Response(message) => self.handle_response(&message, now),
            Input::Flows(report) => self.handle_flows(&report, now),
            Input::Authorisation(ticket, authorisation) => {
                self.handle_authorisation(ticket, authorisation, now)
            }
            Input::AuthorisationQueued(ticket) => self.handle_authorisation_queued(ticket),
            Input::Invalidated(invalidated) => self.handle_report(&invalidated, now),
            Input::HasReports(is_open) => self.notifier.rechecks.has_reports = is_open,
            Input::ListBegins => self.billing.coverage.begin_list(),
            Input::ListChecked(list) => self.billing.coverage.end_list(list, now.monotonic),
            Input::NewPasswords(accounts) => self.handle_new_passwords(&accounts, now),
            Input::Api(ticket, request) => self.handle_api(ticket, request, now),
            Input::Job(input) => self.handle_job(input, now),
            Input::PbxUsers { domain, users } => {
                self.vouches.handle_pbx_users(&context!(self, now), domain, users)
            }
            Input::Peer(name, remote) => self.handle_peer(&name, &remote, now),
            Input::Router(input) => self.handle_router(input, now),
        }
    }

    /// Performs all outputs, also those that the answers of the shell cause. Call it after each input or batch of inputs.
    pub fn drive(&mut self, shell: &mut impl Shell) {
        self.catalogue
            .replies
            .release(&self.env, &self.progress, &mut self.outbox, |group| shell.is_lost(group));
        while let Some(output) = self.poll_output() {
            match output {
                AgentOutput::Propose { ticket, command } => self.submit(shell, ticket, command),
                AgentOutput::ProposeCounted { ticket, account, mut command } => {
                    let scope = quotas::scope(&self.env.config, &self.shard);
                    command.counted_elsewhere = shell.subscriptions_elsewhere(scope, account);
                    let command = v1::Command { kind: Some(Kind::Subscribe(*command)) };
                    self.submit(shell, ticket, command.encode_to_vec().into());
                }
                AgentOutput::Authorise { ticket, question, source, priority } => {
                    if let Some(authorisation) = shell.authorise(ticket, question, source, priority) {
                        self.handle_authorisation(ticket, authorisation, shell.now(self.applied()));
                    }
                }
                AgentOutput::Route(message) => shell.route(message),
                AgentOutput::Reply { ticket, reply } => match call_of(ticket) {
                    Some(call) => shell.route(ToRouter::Answer(call, Ok(RoutedAnswer::Api(Box::new(reply))))),
                    None => shell.perform(self, AgentOutput::Reply { ticket, reply }),
                },
                output => shell.perform(self, output),
            }
        }
    }

    fn submit(&mut self, shell: &mut impl Shell, ticket: Ticket, command: Bytes) {
        // Below this level the log must stay readable for builds whose rules this agent lacks. Without its Boot the agent does not serve.
        let may_propose = Level::new(self.env.level) >= Level::LOWEST;
        let urgency = deferral::urgency(&self.shard, self.outbox.pending.get(ticket));
        if !may_propose {
            self.handle_failed(ticket, shell.now(self.applied()));
        } else if !shell.propose(ticket, command, urgency) {
            self.refuse_command(ticket, &Refusal::QueueFull("limits.proposals"), shell.now(self.applied()));
        }
    }
}
