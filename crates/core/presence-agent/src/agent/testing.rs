//! Agents for tests, and a manager: an agent with a log that commits every proposal.

use bytes::Bytes;
use placement::{GroupId, PresentityKey, Slot, Urgency};
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Instant, Message, MessageLimits};

use super::{Agent, context};
use crate::api::{ApiReply, ApiRequest, ApiTicket, LiveSource, SetSource, SourceState, Write};
use crate::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest};
use crate::config::{AgentConfig, AgentSettings};
use crate::context::pending::Waiting;
use crate::context::{AgentOutput, Context};
use crate::driver::Shell;
use crate::exchange::{FromRouter, ToRouter};
use crate::operations::reads;
use crate::values::{LinkId, LogEntry, Now, Ticket};

pub struct Manager {
    pub agent: Agent,
    /// The last response.
    pub response: String,
    /// The last request that the agent sent.
    pub sent: String,
    pub replied: Option<ApiReply>,
    pub routed: Vec<ToRouter>,
    /// The questions to billing, which allows everything.
    pub questions: Vec<AuthorisationRequest>,
    /// Of all proposed commands.
    pub urgencies: Vec<Urgency>,
    /// The CSeq and the branch of the last request.
    pub requests: u32,
    /// No leader receives the commands that record subscriptions.
    pub fails_subscriptions: bool,
    /// The log takes no command.
    pub is_log_full: bool,
    /// This slot leaves the group, as in a split, between the proposal of the next subscription and its entry.
    pub moving_slot: Option<Slot>,
    index: u64,
}

impl Agent {
    /// Proposes to give all subscriptions to a silent manager whose watchers have the present state.
    pub fn give_to_silent_manager(&mut self) {
        let node = 77;
        let upto = self.shard.position().0;
        let ids = self.shard.subscriptions_after(None).map(|(id, _)| id.0).collect();
        for command in [
            Kind::Boot(v1::Boot { node, incarnation: 1, ..v1::Boot::default() }),
            Kind::Delivered(v1::Delivered { node, upto, ..v1::Delivered::default() }),
            Kind::MoveSubscriptions(v1::MoveSubscriptions { term: 1, to: node, ids }),
        ] {
            self.outbox.propose(Waiting::Nothing, command);
        }
    }
}

impl Manager {
    /// Starts a manager, with the state of another one if given.
    pub fn start(config: AgentConfig, state: Option<&Manager>) -> Manager {
        let mut agent = Agent::new(config, now());
        let index = state.map_or(0, |state| state.index);
        if let Some(state) = state {
            agent.restore(state.agent.snapshot().chunks().collect(), index, now());
        }
        let (response, sent) = (String::new(), String::new());
        let mut manager = Manager {
            agent,
            response,
            sent,
            replied: None,
            routed: Vec::new(),
            questions: Vec::new(),
            urgencies: Vec::new(),
            fails_subscriptions: false,
            is_log_full: false,
            moving_slot: None,
            index,
            requests: state.map_or(0, |state| state.requests),
        };
        manager.perform();
        manager
    }

    /// Sends a request of bob's phone; `headers` replace the default ones. Returns the status of the response.
    pub fn request(&mut self, line: &str, headers: &str, body: &str) -> u16 {
        self.requests += 1;
        let (n, method) = (self.requests, line.split(' ').next().unwrap());
        let unless = |name: &str, line: String| if headers.contains(name) { String::new() } else { line };
        let to = unless("To: ", "To: <sip:bob@lab.test>\r\n".into());
        let call = unless("Call-ID: ", format!("Call-ID: c{n}\r\n"));
        let kind = unless("Content-Type: ", "Content-Type: application/pidf+xml\r\n".into());
        let contact = unless("Contact: ", "Contact: <sip:bob@192.0.2.7>\r\n".into());
        let event = unless("Event: ", "Event: presence\r\n".into());
        let text = format!(
            "{line} SIP/2.0\r\nVia: SIP/2.0/TCP 10.0.0.1:7000;branch=z9hG4bKd{n}\r\n\
             Via: SIP/2.0/UDP 192.0.2.7:5060;branch=z9hG4bK{n}\r\nFrom: <sip:bob@lab.test>;tag=b\r\n\
             CSeq: {n} {method}\r\n{to}{call}{contact}{headers}{event}\
             {kind}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let message = Message::parse(text.into(), &MessageLimits::default()).unwrap();
        self.agent.handle_request(LinkId(1), message, now());
        self.perform();
        self.response[8..11].parse().unwrap()
    }

    /// Sets or removes a status of alice, as a program does.
    pub fn set_source(&mut self, source: &str, status: Option<Status>) -> ApiReply {
        let state = status.map(|status| SourceState { status: Some(status), ..SourceState::default() });
        let presentity = PresentityKey::restored("alice@lab.test");
        let change = SetSource {
            presentity,
            source: source.into(),
            state,
            credentials: None,
            write: Write::internal(),
        };
        self.agent.handle_api(ApiTicket(1), ApiRequest::SetSource(change), now());
        self.perform();
        self.replied.take().expect("a reply")
    }

    pub fn decide(&mut self, called: &PresentityKey, caller: &str) -> call_rules::Decision {
        self.agent.handle_api(
            ApiTicket(1),
            ApiRequest::Decide { called: called.clone(), caller: caller.to_owned() },
            now(),
        );
        self.perform();
        let Some(ApiReply::Decided(decision)) = self.replied.take() else { panic!("no decision") };
        decision
    }

    /// Returns the sources of a presentity at the time of the last entry.
    pub fn sources(&mut self, key: &PresentityKey) -> Vec<LiveSource> {
        let agent = &mut self.agent;
        let now = Now { log: agent.shard.stamp(), ..now() };
        reads::sources(&context!(agent, now), key)
    }

    pub fn receive(&mut self, input: FromRouter) {
        self.agent.handle_router(input, now());
        self.perform();
    }

    /// Calls a feature with its context, and performs the outputs.
    pub fn with_context<T>(&mut self, call: impl FnOnce(&mut Context<'_>) -> T) -> T {
        let agent = &mut self.agent;
        let result = call(&mut context!(agent, now()));
        self.perform();
        result
    }

    /// Proposes a command, and commits it.
    pub fn apply(&mut self, command: Kind) {
        self.agent.outbox.propose(Waiting::Nothing, command);
        self.perform();
    }

    /// Returns the value of a header in the last response.
    pub fn header(&self, name: &str) -> &str {
        let mut lines = self.response.lines().filter_map(|line| line.split_once(": "));
        lines.find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    pub fn perform(&mut self) {
        self.perform_at(now());
    }

    pub fn perform_at(&mut self, now: Now) {
        loop {
            let is_full = self.is_log_full;
            let Manager { response, sent, replied, questions, routed, .. } = self;
            let mut lab =
                Lab { now, is_full, proposed: Vec::new(), response, sent, replied, questions, routed };
            self.agent.drive(&mut lab);
            if lab.proposed.is_empty() {
                return;
            }
            for (ticket, command, urgency) in lab.proposed {
                let decoded: proto::v1::Command = prost::Message::decode(command.clone()).unwrap();
                let is_subscription = matches!(decoded.kind, Some(Kind::Subscribe(_)));
                if self.fails_subscriptions && is_subscription {
                    self.agent.handle_failed(ticket, now);
                    continue;
                }
                if let Some(slot) = self.moving_slot.take_if(|_| is_subscription) {
                    self.agent.shard.forget_slots([(slot, GroupId(2))]);
                }
                self.urgencies.push(urgency);
                self.index += 1;
                let commands = vec![(Some(ticket), command)];
                self.agent.handle_entry(LogEntry { commands, ..LogEntry::new(self.index, self.index) }, now);
            }
        }
    }
}

struct Lab<'a> {
    now: Now,
    is_full: bool,
    proposed: Vec<(Ticket, Bytes, Urgency)>,
    response: &'a mut String,
    sent: &'a mut String,
    replied: &'a mut Option<ApiReply>,
    routed: &'a mut Vec<ToRouter>,
    questions: &'a mut Vec<AuthorisationRequest>,
}

impl Shell for Lab<'_> {
    fn now(&self, _: u64) -> Now {
        self.now
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes, urgency: Urgency) -> bool {
        self.proposed.extend((!self.is_full).then_some((ticket, command, urgency)));
        !self.is_full
    }

    fn authorise(
        &mut self,
        _: Ticket,
        question: AuthorisationRequest,
        _: String,
        _: AuthorisationPriority,
    ) -> Option<Authorisation> {
        self.questions.push(question);
        Some(Authorisation::allowed())
    }

    fn route(&mut self, message: ToRouter) {
        self.routed.push(message);
    }

    fn perform(&mut self, _: &mut Agent, output: AgentOutput) {
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        match output {
            AgentOutput::Respond { bytes, .. } => *self.response = text(bytes),
            AgentOutput::Send { bytes, .. } => *self.sent = text(bytes),
            AgentOutput::Reply { reply, .. } => *self.replied = Some(reply),
            _ => {}
        }
    }
}

pub fn now() -> Now {
    Now { monotonic: Instant(0), log: Timestamp(0), unix: 1_000, lease: Instant(u64::MAX) }
}

/// An agent whose Boot is in the log.
pub fn agent() -> Agent {
    started(false)
}

pub fn started(open: bool) -> Agent {
    let mut agent = Agent::new(config(open), now());
    let Some(AgentOutput::Propose { ticket, command }) = agent.poll_output() else { panic!("no Boot") };
    agent.handle_entry(LogEntry { commands: vec![(Some(ticket), command)], ..LogEntry::new(1, 1) }, now());
    assert!(matches!(agent.poll_output(), Some(AgentOutput::Catalogue(_))));
    agent
}

/// `open`: requests need no authentication.
pub fn config(open: bool) -> AgentConfig {
    let settings = AgentSettings { trust_asserted_identity: true, ..AgentSettings::for_tests() };
    AgentConfig { open, settings, ..AgentConfig::for_tests("a secret of sixteen") }
}
