//! What a feature gets of the agent: the replicated state to read, the gate, and the outbox.
//!
//! A feature keeps its local state in its own private fields, and reaches other features only through the log.

mod branches;
mod lateness;
mod output;
pub(crate) mod pending;
mod routing;
mod status;
mod tracing;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use presence::registration::RegisterRefused;
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::Secret;

use self::branches::Branches;
pub use self::output::{AgentOutput, MetricEvent};
use self::pending::{AuthorisationPurpose, Pending, Waiting};
use self::routing::Routing;
pub(crate) use self::status::ReplicaStatus;
use self::tracing::Tracing;
pub use self::tracing::{TraceStep, Traced};
use crate::api::{ApiReply, ApiTicket};
use crate::auth::AuthorisationRequest;
use crate::config::AgentConfig;
use crate::environment::Environment;
use crate::gate::Gate;
use crate::requests::dialog_tags::DialogTags;
use crate::requests::summary::with_history;
use crate::shard::{Bound, CommandRefusal, Shard};
use crate::values::Now;

/// Valid during one input of the agent.
pub(crate) struct Context<'a> {
    pub now: Now,
    pub env: &'a Environment,
    /// That of `env`.
    pub config: &'a AgentConfig,
    pub shard: &'a Shard,
    pub status: &'a ReplicaStatus,
    /// Requests do not wait for a newer catalogue any longer.
    pub has_given_up_catalogue: bool,
    pub keys: &'a Keys,
    pub gate: Gate<'a>,
    pub outbox: &'a mut Outbox,
}

/// Derived from the secret and the id of the cluster.
pub(crate) struct Keys {
    pub tags: DialogTags,
    /// Signs flow tokens.
    pub flow: Secret,
    /// Signs the routes to other servers.
    pub remote: Secret,
}

/// The outputs of the agent, and the operations that wait for billing or the log.
pub(crate) struct Outbox {
    pub pending: Pending,
    pub routing: Routing,
    pub tracing: Tracing,
    outputs: VecDeque<AgentOutput>,
    /// The agent answers these from its cache or passes them to billing, before the input ends.
    questions: VecDeque<(AuthorisationPurpose, AuthorisationRequest)>,
    branches: Branches,
    history_seconds: u32,
    /// The periodic work is due at once.
    is_tick_due: bool,
}

impl Keys {
    pub fn new(config: &AgentConfig) -> Keys {
        Keys {
            tags: DialogTags::new(&config.secret, config.cluster),
            flow: config.secret.derive("flow"),
            remote: config.secret.derive(sip::remote::RemoteServer::KEY),
        }
    }
}

impl Outbox {
    pub fn new(env: &Environment) -> Outbox {
        Outbox {
            pending: Pending::new(env.config.limits.pending),
            routing: Routing { has_other_groups: env.slots.groups().len() > 1, ..Routing::default() },
            tracing: Tracing::default(),
            outputs: VecDeque::new(),
            questions: VecDeque::new(),
            branches: Branches::new(&env.config),
            history_seconds: env.config.limits.history_seconds,
            is_tick_due: false,
        }
    }

    pub fn push(&mut self, output: AgentOutput) {
        self.outputs.push_back(output);
    }

    pub fn count(&mut self, event: MetricEvent) {
        self.push(AgentOutput::Metric(event));
    }

    /// Counts that a limit was reached.
    pub fn note_full(&mut self, bound: Bound) {
        self.count(MetricEvent::Full(bound));
    }

    /// Counts the limit for which the log has refused a command.
    pub fn note_refusal(&mut self, refusal: &CommandRefusal) {
        match refusal {
            CommandRefusal::QuotaUsedUp(_) => self.count(MetricEvent::QuotaUsedUp),
            CommandRefusal::TooMany(_, bound) => self.note_full(*bound),
            CommandRefusal::Register(RegisterRefused::TooMany) => self.note_full(Bound::Contacts),
            _ => {}
        }
    }

    pub fn reply(&mut self, ticket: ApiTicket, reply: ApiReply) {
        self.push(AgentOutput::Reply { ticket, reply });
    }

    /// Proposes a command. `waiting` gets the result.
    pub fn propose(&mut self, waiting: Waiting, command: Kind) {
        let ticket = self.pending.add(waiting);
        self.push(AgentOutput::Propose { ticket, command: self.encode(command) });
    }

    /// Proposes the command of a periodic check, unless an earlier check has proposed it and it has no outcome yet. Each check
    /// finds the same fault until the command is applied, so its copies would make a slow log ever slower.
    pub fn propose_repair(&mut self, command: Kind) {
        let command = self.encode(command);
        if let Some(ticket) = self.pending.add_repair(command.clone()) {
            self.push(AgentOutput::Propose { ticket, command });
        }
    }

    fn encode(&self, command: Kind) -> Bytes {
        let command = with_history(command, self.history_seconds);
        v1::Command { kind: Some(command) }.encode_to_vec().into()
    }

    /// Proposes the change of a source or a document that a client asked for. The change is refused in the log after
    /// `deadline`, so it never takes effect over a change that the client made after it gave up.
    pub fn propose_write(&mut self, waiting: Waiting, mut command: Kind, deadline: Timestamp) {
        match &mut command {
            Kind::SetSource(set) => set.deadline = deadline.0,
            Kind::SetDocument(set) => set.deadline = deadline.0,
            _ => {}
        }
        self.propose(waiting, command);
    }

    /// Requests an authorisation. `purpose` gets the answer after the caller has returned, also a cached answer.
    pub fn authorise(&mut self, purpose: AuthorisationPurpose, question: AuthorisationRequest) {
        self.questions.push_back((purpose, question));
    }

    /// Returns a branch for a client transaction, unique in the cluster.
    pub fn next_branch(&mut self) -> Arc<str> {
        self.branches.next()
    }

    /// Returns an id for the parts of a large document.
    pub fn next_upload(&mut self) -> u64 {
        placement::hash(self.next_branch().as_bytes()).max(1)
    }

    /// Makes the periodic work of the agent due at once.
    pub fn tick_now(&mut self) {
        self.is_tick_due = true;
    }

    pub fn is_tick_due(&self) -> bool {
        self.is_tick_due
    }

    pub fn take_tick(&mut self) -> bool {
        std::mem::take(&mut self.is_tick_due)
    }

    pub fn poll_output(&mut self) -> Option<AgentOutput> {
        self.outputs.pop_front()
    }

    pub fn has_questions(&self) -> bool {
        !self.questions.is_empty()
    }

    pub fn poll_question(&mut self) -> Option<(AuthorisationPurpose, AuthorisationRequest)> {
        self.questions.pop_front()
    }
}
