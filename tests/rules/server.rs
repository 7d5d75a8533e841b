//! The server under test: the proxy core and the presence agent of one manager, with a log that commits at once and a billing
//! system with an account for every user. Time advances only with [`Server::advance`].

use std::assert_matches;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{PresentityKey, Urgency};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, ApiRequest, ApiTicket, CatalogueState, SetDocument, Write};
use presence_agent::auth::{
    Authorisation, AuthorisationPriority, AuthorisationRequest, BillingDecision, Subject,
};
use presence_agent::config::AgentSettings;
use presence_agent::driver::{Input, Shell};
use presence_agent::exchange::ToRouter;
use presence_agent::{Agent, AgentConfig, AgentOutput, LeaderView, LinkId, LogEntry, Now, Ticket};
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use proxy::deliver::Deliverer;
use proxy::forward::{self, Forwarder};
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use sip::control::{FlowReport, FlowSign, Offer};
use sip::digest::{self, Algorithm};
use sip::{Edit, Instant, Message, MessageLimits, Method, OwnRequests, ResponseWriter, Secret, Transport};

use super::phone::{PHONE, to_tag};

const LISTENER: &str = "192.0.2.1:5060";
/// The WebSocket listener.
const BROWSERS: &str = "192.0.2.1:8080";
/// The TLS listener.
const SECURE: &str = "192.0.2.1:5061";
pub const INNER: &str = "127.0.0.1:7060";
pub const SECRET: &str = "the secret of the rules";

pub struct Server {
    agent: Agent,
    lab: Lab,
}

type Billing = dyn Fn(&Subject, &mut Authorisation);

/// The surroundings of the agent. Tests reach its fields through the server.
pub struct Lab {
    local_addresses: LocalAddresses,
    forwarder: Forwarder,
    deliverer: Deliverer,
    now: Now,
    index: u64,
    /// The term in which the manager leads.
    pub term: u64,
    proposed: Vec<(Ticket, Bytes)>,
    /// Changes each proposed command, so that the log has what an older release would have written.
    pub rewrite: Option<fn(&mut Kind)>,
    /// Commands are committed only by [`Server::commit_all`].
    pub log_paused: bool,
    /// Billing answers `Pending` for every watcher.
    pub approval_pending: bool,
    /// Changes billing's answers.
    pub billing: Box<Billing>,
    /// Billing answers nothing.
    pub is_billing_silent: bool,
    /// The last reply to the API.
    pub reply: Option<ApiReply>,
    /// The last catalogue of the agent.
    pub catalogue: CatalogueState,
    /// The kinds of documents that were reported as unreadable.
    pub unreadable: BTreeSet<DocumentKind>,
    /// What the agent has passed to its router.
    pub routed: Vec<ToRouter>,
    /// The questions that wait for [`Server::answer_billing`]; `None`: billing answers at once.
    pub unanswered: Option<Vec<(Ticket, AuthorisationRequest)>>,
    /// The failed log-ins that were reported to the operator.
    pub refused_logins: usize,
    /// Where the dispatcher can send a request that the manager does not serve.
    pub offer: Option<Offer>,
    /// The dispatchers that were asked for a probe.
    pub wanted_probes: Vec<SocketAddr>,
    /// The next hop of the last request to a phone.
    pub last_hop: Option<SocketAddr>,
    /// The messages to phones, with their flows.
    sent: Vec<(Flow, Message)>,
}

impl Server {
    /// A server without authentication.
    pub fn open() -> Server {
        Server::with(config(true))
    }

    /// A server with digest authentication; the password is the user name followed by `pw`.
    pub fn with_digest() -> Server {
        Server::with(config(false))
    }

    pub fn with_settings(open: bool, change: impl FnOnce(&mut AgentSettings)) -> Server {
        let mut config = config(open);
        change(&mut config.settings);
        Server::with(config)
    }

    pub fn with(config: AgentConfig) -> Server {
        let mut server = Server::before_boot(config);
        server.settle();
        server
    }

    /// Returns the server of a cluster that a release of this level has founded.
    pub fn founded_at(level: u32, config: AgentConfig) -> Server {
        let boot = Kind::Boot(v1::Boot { node: config.node.0, level, ..v1::Boot::default() });
        let mut server = Server::before_boot(config);
        server.lab.proposed.push((Ticket(u64::MAX), v1::Command { kind: Some(boot) }.encode_to_vec().into()));
        server.settle();
        server
    }

    fn before_boot(config: AgentConfig) -> Server {
        let secret = Secret::new(SECRET);
        let now =
            Now { monotonic: Instant(0), log: Timestamp(1_000_000), unix: 1_000, lease: Instant(u64::MAX) };
        let listeners = [
            (address(LISTENER), ListenerProtocol::UdpAndTcp),
            (address(BROWSERS), ListenerProtocol::Ws),
            (address(SECURE), ListenerProtocol::Tls),
        ];
        let lab = Lab {
            local_addresses: LocalAddresses::new(address(INNER), &listeners, &["lab.test".to_owned()]),
            forwarder: Forwarder::new(&secret, &[]),
            deliverer: Deliverer::new(&secret),

            now,
            index: 0,
            term: 1,
            proposed: Vec::new(),
            rewrite: None,
            log_paused: false,
            approval_pending: false,
            billing: Box::new(|_, _| {}),
            is_billing_silent: false,
            reply: None,
            catalogue: CatalogueState::default(),
            unreadable: BTreeSet::new(),
            routed: Vec::new(),
            unanswered: None,
            refused_logins: 0,
            offer: None,
            wanted_probes: Vec::new(),
            last_hop: None,
            sent: Vec::new(),
        };
        Server { agent: Agent::new(config, now), lab }
    }

    /// Passes a phone's message to the server. Returns the messages to phones, in their order.
    pub fn receive(&mut self, flow: &Flow, text: &str) -> Vec<Message> {
        self.receive_bytes(flow, sip_text(text))
    }

    pub fn receive_bytes(&mut self, flow: &Flow, bytes: Bytes) -> Vec<Message> {
        self.process(flow, bytes);
        self.take_sent()
    }

    /// Makes the sender of a flow a trusted peer.
    pub fn trust(&mut self, flow: &Flow) {
        self.forwarder = Forwarder::new(&Secret::new(SECRET), &[flow.remote.ip().into()]);
    }

    /// Passes a request of a dispatcher, signed with this secret, to the server.
    pub fn receive_report(&mut self, text: &str, secret: &str) -> Vec<Message> {
        let signed = OwnRequests::new(&Secret::new(secret)).sign(&parse(sip_text(text)));
        self.agent.handle_request(LinkId(1), parse(signed), self.lab.now);
        self.take_sent()
    }

    /// Like [`Server::receive`] for a message that causes exactly one.
    pub fn answer_to(&mut self, flow: &Flow, text: &str) -> Message {
        let mut sent = self.receive(flow, text);
        assert_eq!(sent.len(), 1, "{sent:?}");
        sent.remove(0)
    }

    /// Subscribes and answers the NOTIFY with 200. Returns the 200 and the NOTIFY.
    pub fn subscribed(&mut self, request: &str) -> (Message, Message) {
        let mut sent = self.receive(&udp(PHONE), request);
        assert_eq!(sent.len(), 2, "{sent:?}");
        let (notify, answer) = (sent.remove(1), sent.remove(0));
        assert_eq!((answer.status(), notify.method()), (Some(200), Method::Notify), "{answer:?}");
        assert!(self.receive_response(&udp(PHONE), &notify, 200).is_empty());
        (answer, notify)
    }

    /// Answers a request of the server. Returns the messages to phones.
    pub fn receive_response(&mut self, flow: &Flow, request: &Message, status: u16) -> Vec<Message> {
        self.process(flow, ResponseWriter::new(request, status).finish());
        self.take_sent()
    }

    /// Answers the NOTIFYs among these messages with 200, and those that follow. Returns them all.
    pub fn accept(&mut self, sent: Vec<Message>) -> Vec<Message> {
        let mut notifies: Vec<_> = sent.into_iter().filter(Message::is_request).collect();
        let mut next = 0;
        while let Some(notify) = notifies.get(next).cloned() {
            notifies.extend(self.receive_response(&udp(PHONE), &notify, 200));
            next += 1;
        }
        notifies
    }

    /// Passes a request of the phone to the server. Returns the tag of the response and all NOTIFYs that follow.
    pub fn exchange(&mut self, request: &str) -> (String, Vec<Message>) {
        let sent = self.receive(&udp(PHONE), request);
        assert_matches!(sent[0].status(), Some(200..300), "{sent:?}");
        (to_tag(&sent[0]), self.accept(sent))
    }

    /// Refuses a request of the server with Retry-After in seconds.
    pub fn receive_refusal(
        &mut self,
        flow: &Flow,
        request: &Message,
        status: u16,
        retry_after: u32,
    ) -> Vec<Message> {
        let answer = ResponseWriter::new(request, status).header("Retry-After", retry_after).finish();
        self.process(flow, answer);
        self.take_sent()
    }

    /// Commits all proposed commands.
    pub fn commit_all(&mut self) -> Vec<Message> {
        self.commit();
        self.take_sent()
    }

    /// Fails all proposed commands: none is in the log.
    pub fn fail_commands(&mut self) -> Vec<Message> {
        for (ticket, _) in std::mem::take(&mut self.lab.proposed) {
            self.agent.handle_failed(ticket, self.lab.now);
        }
        self.take_sent()
    }

    /// Reports all proposed commands as lost: the outcome is unknown.
    pub fn lose_commands(&mut self) -> Vec<Message> {
        for (ticket, _) in std::mem::take(&mut self.lab.proposed) {
            self.agent.handle_lost(ticket, self.lab.now);
        }
        self.take_sent()
    }

    pub fn advance(&mut self, millis: u64) -> Vec<Message> {
        self.pass(millis);
        let leading = LeaderView { term: self.lab.term, silences: &[], withdrawn: &[] };
        self.agent.handle_timeout(self.lab.now, Some(leading));
        self.take_sent()
    }

    /// The majority of the managers is lost for this time.
    pub fn lose_majority(&mut self, millis: u64) {
        let without_lease = |now| Now { lease: Instant(0), ..now };
        // A leader stays one without its followers.
        let leading = LeaderView { term: self.lab.term, silences: &[], withdrawn: &[] };
        self.agent.handle_timeout(without_lease(self.lab.now), Some(leading));
        self.pass(millis);
        self.agent.handle_timeout(without_lease(self.lab.now), Some(leading));
    }

    fn pass(&mut self, millis: u64) {
        self.lab.now.monotonic = Instant(self.lab.now.monotonic.0 + millis);
        self.lab.now.log = Timestamp(self.lab.now.log.0 + millis);
        self.lab.now.unix += millis / 1000;
    }

    /// Stores a document about a presentity or a domain, as the API does. Returns the messages to phones.
    pub fn store(&mut self, owner: &str, name: &str, document: &str) -> Vec<Message> {
        let key = PresentityKey::restored(owner);
        let kind = DocumentKind::of_stored(name).unwrap();
        let replaces = self.agent.document(&key, kind).map_or(Position::default(), |(_, at)| at);
        let change = SetDocument {
            key,
            kind,
            document: document.to_owned().into(),
            replaces,
            write: Write::internal(),
        };
        self.handle(Input::Api(ApiTicket(1), ApiRequest::SetDocument(change)))
    }

    /// Like [`Server::receive`], but returns the flows of the messages.
    pub fn flows(&mut self, flow: &Flow, text: &str) -> Vec<Flow> {
        self.process(flow, sip_text(text));
        self.settle();
        std::mem::take(&mut self.lab.sent).into_iter().map(|(flow, _)| flow).collect()
    }

    /// Returns the request as the proxy forwards it to a manager.
    pub fn forwarded(&self, flow: &Flow, text: &str) -> Message {
        let request = parse(sip_text(text));
        parse(self.lab.forwarder.request(&request, flow, &self.lab.local_addresses).unwrap().bytes)
    }

    /// Answers the questions that wait now. Returns the messages to phones.
    pub fn answer_billing(&mut self) -> Vec<Message> {
        for (ticket, question) in self.unanswered.replace(Vec::new()).unwrap_or_default() {
            let authorisation = self.authorisation(&question);
            self.agent.handle(Input::Authorisation(ticket, authorisation), self.lab.now);
        }
        self.take_sent()
    }

    /// Connects the dispatcher, and waits until the log has recorded it.
    pub fn record_dispatcher(&mut self) {
        self.agent.handle_dispatchers([(address(INNER), LinkId(1))].into(), self.lab.now);
        self.advance(500);
    }

    /// Starts the manager again, with the state that it has recorded.
    pub fn restart(&mut self, config: AgentConfig) -> Vec<Message> {
        let snapshot = self.agent.snapshot();
        self.agent = Agent::new(config, self.lab.now);
        self.agent.restore(snapshot.chunks().collect(), self.lab.index, self.lab.now);
        self.take_sent()
    }

    /// Passes a request of the API to the agent. Returns the reply, if there is one yet.
    pub fn ask(&mut self, request: ApiRequest) -> Option<ApiReply> {
        self.agent.handle(Input::Api(ApiTicket(1), request), self.lab.now);
        self.settle();
        self.reply.take()
    }

    /// Passes an input to the agent. Returns the messages to phones.
    pub fn handle(&mut self, input: Input) -> Vec<Message> {
        self.agent.handle(input, self.lab.now);
        self.take_sent()
    }

    /// Passes a sign that the dispatcher with this inner address reports. Returns the messages to phones.
    pub fn sign(&mut self, dispatcher: &str, flow: &Flow, sign: FlowSign) -> Vec<Message> {
        let signs = vec![(flow.token(&self.local_addresses), sign)];
        self.handle(Input::Flows(FlowReport { dispatcher: address(dispatcher), signs }.into()))
    }

    /// Returns the number of entries in the log.
    pub fn log_length(&self) -> u64 {
        self.lab.index
    }

    /// Begins the shutdown of the manager. Returns whether it can stop.
    pub fn begin_stop(&mut self) -> bool {
        self.agent.begin_stop();
        self.agent.is_idle()
    }

    pub fn subscriptions(&self) -> u64 {
        self.agent.counts().subscriptions as u64
    }

    /// Returns the messages to phones after the agent has completed its work.
    fn take_sent(&mut self) -> Vec<Message> {
        self.settle();
        std::mem::take(&mut self.lab.sent).into_iter().map(|(_, message)| message).collect()
    }

    fn process(&mut self, flow: &Flow, bytes: Bytes) {
        let message = parse(bytes);
        if !message.is_request() {
            if let Ok((_, answer)) = self.lab.deliverer.response(&message, &self.lab.local_addresses) {
                self.agent.handle_response(&parse(answer), self.lab.now);
            }
            return;
        }
        match self.lab.forwarder.request_with_offer(&message, flow, self.lab.offer, &self.lab.local_addresses)
        {
            Ok(forwarded) => self.agent.handle_request(LinkId(1), parse(forwarded.bytes), self.lab.now),
            Err(refusal) => {
                let noted = forward::with_source(&message, flow.remote, &MessageLimits::default()).unwrap();
                let answer = refusal.response(&noted);
                self.lab.sent.extend(answer.map(|answer| (*flow, parse(answer))));
            }
        }
    }

    /// Performs the outputs of the agent until there are none.
    fn settle(&mut self) {
        loop {
            self.agent.drive(&mut self.lab);
            if self.log_paused || self.lab.proposed.is_empty() {
                return;
            }
            self.commit();
        }
    }

    fn commit(&mut self) {
        self.lab.index += 1;
        let commands = std::mem::take(&mut self.lab.proposed);
        let commands = commands.into_iter().map(|(ticket, command)| (Some(ticket), command)).collect();
        self.agent.handle_entry(
            LogEntry {
                index: self.lab.index,
                term: self.lab.term,
                stamp: self.lab.now.log,
                calendar: Default::default(),
                commands,
            },
            self.lab.now,
        );
    }

    /// Answers a NOTIFY with the 430 of a dispatcher that has lost the flow.
    pub fn lose_flow(&mut self, notify: &Message) -> Vec<Message> {
        let answer = Edit::new(&parse(ResponseWriter::new(notify, 430).finish())).pop_via().finish();
        self.agent.handle_response(&parse(answer), self.lab.now);
        self.take_sent()
    }
}

impl Shell for Lab {
    fn now(&self, _: u64) -> Now {
        self.now
    }

    fn propose(&mut self, ticket: Ticket, mut command: Bytes, _: Urgency) -> bool {
        if let Some(rewrite) = self.rewrite {
            let mut decoded = v1::Command::decode(command).expect("agents propose valid commands");
            decoded.kind.iter_mut().for_each(rewrite);
            command = decoded.encode_to_vec().into();
        }
        self.proposed.push((ticket, command));
        true
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        _: String,
        _: AuthorisationPriority,
    ) -> Option<Authorisation> {
        match &mut self.unanswered {
            _ if self.is_billing_silent => {}
            Some(unanswered) if question.subject.presentity != question.subject.account => {
                unanswered.push((ticket, question))
            }
            _ => return Some(self.authorisation(&question)),
        }
        None
    }

    fn perform(&mut self, agent: &mut Agent, output: AgentOutput) {
        match output {
            AgentOutput::Respond { bytes, .. } => {
                let answer = parse(bytes);
                if answer.vias().count() == 1 {
                    return self.sent.push((udp(INNER), answer));
                }
                let path = forward::return_path(&answer, &self.local_addresses)
                    .expect("an answer has the Via of the phone");
                self.sent.push((path.to, parse(forward::response_for_phone(&answer, &self.local_addresses))));
            }
            AgentOutput::Send { next_hop, bytes } => {
                let request = parse(bytes);
                if let Some(report) = FlowReport::of(&request, &Secret::new(SECRET).derive("flow")) {
                    return self.wanted_probes.push(report.dispatcher);
                }
                self.last_hop = Some(next_hop);
                match self.deliverer.request(&request, None, &self.local_addresses, &|_| false) {
                    Ok(delivery) => self.sent.push((delivery.to, parse(delivery.bytes))),
                    Err(refusal) => {
                        let answer = refusal.response(&request).expect("a NOTIFY is well-formed");
                        agent.handle_response(&parse(answer), self.now);
                    }
                }
            }
            AgentOutput::Reply { reply, .. } => self.reply = Some(reply),
            AgentOutput::Catalogue(catalogue) => self.catalogue = *catalogue,
            AgentOutput::Unreadable(_, kind) => drop(self.unreadable.insert(kind)),
            AgentOutput::LoginRefused(_) => self.refused_logins += 1,
            AgentOutput::Diverged { .. } | AgentOutput::Stop(_) => {
                panic!("{output:?}")
            }
            _ => {}
        }
    }

    fn route(&mut self, message: ToRouter) {
        self.routed.push(message);
    }
}

impl Lab {
    fn authorisation(&self, question: &AuthorisationRequest) -> Authorisation {
        let user = question.subject.account.split('@').next().unwrap_or_default();
        let ha1 = |algorithm| digest::ha1(algorithm, user, &question.realm, &format!("{user}pw"));
        let decision = if self.approval_pending { BillingDecision::Pending } else { BillingDecision::Verify };
        // 100 is another address of alice, and her login; erin publishes for her.
        let main =
            |address: &str| address.starts_with("100@").then(|| PresentityKey::restored("alice@lab.test"));
        let mut answer = Authorisation {
            decision,
            publishes_for_domain: user == "pbx",
            is_delegate: user == "erin" && question.subject.presentity == "alice@lab.test",
            presentity: main(&question.subject.presentity),
            identity: main(&question.subject.account),
            ha1_md5: ha1(Algorithm::Md5),
            ha1_sha256: ha1(Algorithm::Sha256),
            ha1_sha512_256: ha1(Algorithm::Sha512_256),
            ..Authorisation::allowed()
        };
        (self.billing)(&question.subject, &mut answer);
        answer
    }
}

impl Deref for Server {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.lab
    }
}

impl DerefMut for Server {
    fn deref_mut(&mut self) -> &mut Lab {
        &mut self.lab
    }
}

pub fn config(open: bool) -> AgentConfig {
    let settings =
        AgentSettings { algorithms: vec![Algorithm::Sha256, Algorithm::Md5], ..AgentSettings::for_tests() };
    AgentConfig { open, settings, ..AgentConfig::for_tests(SECRET) }
}

pub fn udp(remote: &str) -> Flow {
    Flow { transport: Transport::Udp, listener: 0, remote: address(remote), connection: 0 }
}

pub fn stream(remote: &str, connection: u64) -> Flow {
    Flow { transport: Transport::Tcp, connection, ..udp(remote) }
}

pub fn websocket(remote: &str, connection: u64) -> Flow {
    Flow { transport: Transport::Ws, listener: 1, connection, ..udp(remote) }
}

pub fn tls(remote: &str, connection: u64) -> Flow {
    Flow { transport: Transport::Tls, listener: 2, connection, ..udp(remote) }
}

fn address(text: &str) -> SocketAddr {
    text.parse().expect("the tests use valid socket addresses")
}

fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).expect("the tests and the server write valid SIP")
}

/// Converts line ends of the header to CRLF and fills in `Content-Length: ?`. The body follows the first empty line.
fn sip_text(text: &str) -> Bytes {
    let (head, body) = text.split_once("\n\n").unwrap_or((text.trim_end(), ""));
    let head = head.replace("Content-Length: ?", &format!("Content-Length: {}", body.len()));
    format!("{}\r\n\r\n{body}", head.replace('\n', "\r\n")).into()
}
