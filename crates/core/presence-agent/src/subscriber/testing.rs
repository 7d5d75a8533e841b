//! An agent that leads and commits every command, between phones and a server that answers as Asterisk does.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use placement::PresentityKey;
use presence::time::Timestamp;
use sip::control::Offer;
use sip::digest::{self, Algorithm, ClientAccount};
use sip::remote::RemoteServer;
use sip::{FlowToken, Instant, Message, MessageLimits, Method, Name, ResponseWriter, Transport};

use super::{RemoteHealth, RemoteService};
use crate::agent::Agent;
use crate::auth::{Authorisation, Subject};
use crate::config::AgentConfig;
use crate::context::AgentOutput;
use crate::driver::Input;
use crate::jobs::{JobInput, JobOutput, LoginPermit, LoginReport};
use crate::values::{LeaderView, LinkId, LogEntry, Now, Ticket};

pub struct Office {
    pub agent: Agent,
    pub server: FakeServer,
    pub term: Option<u64>,

    /// Commands wait for the log while this is set.
    pub is_stalled: bool,
    proposed: VecDeque<(Ticket, Bytes)>,
    /// Questions wait for billing while this is set.
    pub is_billing_slow: bool,
    pub questions: VecDeque<AgentOutput>,
    /// Changes billing's answers.
    pub billing: fn(&Subject, &mut Authorisation),
    pub health: RemoteHealth,
    /// The domains whose log-ins have failed, once for each failure. They get no further permit.
    pub failed_logins: Vec<String>,
    pub unused_permits: usize,
    /// Its dispatcher has an upstream.
    pub has_upstream: bool,
    /// Phones answer no NOTIFY while this is set.
    pub are_phones_silent: bool,
    /// The NOTIFYs to phones by Call-ID, and the status of the last response of the agent.
    pub notified: BTreeMap<String, Vec<Message>>,
    pub status: u16,
    pub response: Option<Message>,
    pub commands: usize,
    pub time: u64,
    /// The entries for [`Self::restart_from_log`].
    log: Vec<LogEntry>,
    requests: u32,
}

#[derive(Default)]
pub struct FakeServer {
    pub is_silent: bool,
    /// The number of the dispatcher's connection to it.
    pub connection: u64,
    pub closes_connections: bool,
    /// It answers OPTIONS without a challenge.
    pub is_open_to_options: bool,
    /// The watched users about whom it does not answer.
    pub ignored: BTreeSet<String>,
    /// It answers with 423, and asks for one second more each time.
    pub raises_expires: bool,
    /// The Call-IDs in which it has another tag than usual.
    pub retagged: BTreeSet<String>,
    /// It requires digests with this password.
    pub password: Option<&'static str>,
    /// The watchers, or watched users, that get this status.
    pub refusals: BTreeMap<&'static str, u16>,
    /// The status and the Retry-After for the next refresh.
    pub refuses_refresh: Option<u16>,
    pub retry_after: u32,
    /// At this address it answers 503.
    pub unavailable_at: Option<&'static str>,
    /// A proxy before it demands a digest too.
    pub has_proxy: bool,
    /// It sends a NOTIFY only at a change.
    pub is_quiet: bool,
    /// The NOTIFY about an idle user has no body.
    pub omits_idle: bool,
    /// It takes the refresh of an unknown dialog for a new subscription.
    pub accepts_unknown: bool,
    /// It marks its dialog-info documents as partial.
    pub is_partial: bool,
    /// The last version of each dialog, by Call-ID.
    pub versions: BTreeMap<String, u32>,
    pub busy: BTreeSet<String>,
    /// The mailboxes are empty, but these dialogs repeat their last report.
    pub emptied_unseen_by: Option<BTreeSet<String>>,
    /// The initial SUBSCRIBE and the last CSeq of each dialog, by Call-ID.
    pub dialogs: BTreeMap<String, (Message, u32)>,
    /// All requests that arrived, with their times.
    pub received: Vec<(u64, Message)>,
}

pub const DISPATCHER: &str = "10.0.0.1:7000";

pub fn remote(password: Option<&str>) -> RemoteService {
    let server = RemoteServer {
        transport: Transport::Udp,
        address: "192.0.2.50:5060".parse().unwrap(),
        host: "pbx.test".into(),
    };
    let account =
        password.map(|password| ClientAccount { username: "blf".into(), password: password.into() });
    RemoteService { servers: vec![server], from: "sip:blf@pbx.test".into(), account, per_second: 100 }
}

impl Office {
    pub fn start(config: AgentConfig) -> Office {
        let (server, health, notified) = Default::default();
        let agent = Agent::new(config, clocks(0));
        let mut office = Office {
            agent,
            server,
            term: Some(1),

            is_stalled: false,
            proposed: VecDeque::new(),
            is_billing_slow: false,
            questions: VecDeque::new(),
            billing: |_, _| {},
            health,
            failed_logins: Vec::new(),
            unused_permits: 0,
            has_upstream: false,
            are_phones_silent: false,
            notified,
            status: 0,
            response: None,
            commands: 0,
            log: Vec::new(),
            time: 0,
            requests: 0,
        };
        office.connect(DISPATCHER, 1);
        office
    }

    /// Makes this the only dispatcher.
    pub fn connect(&mut self, dispatcher: &str, link: u64) {
        self.agent
            .handle_dispatchers([(dispatcher.parse().unwrap(), LinkId(link))].into(), clocks(self.time));
        self.wait(200);
    }

    pub fn disconnect(&mut self) {
        self.agent.handle_dispatchers(BTreeMap::new(), clocks(self.time));
    }

    pub fn allow_notifies(&mut self, notifies: usize) {
        self.agent.allow_notifies(notifies, BTreeSet::new(), clocks(self.time));
    }

    pub fn input(&mut self, input: Input) {
        self.agent.handle(input, clocks(self.time));
        self.wait(500);
    }

    pub fn input_at_once(&mut self, input: Input) {
        self.agent.handle(input, clocks(self.time));
        self.wait(1);
    }

    /// Subscribes as a phone whose identity is asserted. Returns the Call-ID.
    pub fn watch(&mut self, watcher: &str, user: &str, event: &str) -> String {
        let call = self.subscribe(watcher, user, &format!("Event: {event}\r\nExpires: 3600\r\n"), "");
        self.wait(500);
        call
    }

    pub fn watch_list(&mut self, watcher: &str, users: &[&str]) -> String {
        let entries: String = users.iter().map(|user| format!("<entry uri='sip:{user}'/>")).collect();
        let list = format!(
            "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list>{entries}</list></resource-lists>"
        );
        let headers = "Event: dialog\r\nExpires: 3600\r\nRequire: recipient-list-subscribe\r\nSupported: eventlist\r\n\
            Content-Type: application/resource-lists+xml\r\nContent-Disposition: recipient-list\r\n";
        let call = self.subscribe(watcher, "rls@lab.test", headers, &list);
        self.wait(500);
        call
    }

    pub fn subscribe(&mut self, watcher: &str, user: &str, headers: &str, body: &str) -> String {
        self.request("SUBSCRIBE", watcher, user, headers, body)
    }

    /// Refreshes a subscription over its flow, without credentials. `change` edits the text of the request. Returns the status of the response.
    pub fn refresh(
        &mut self,
        call: &str,
        headers: &str,
        body: &str,
        change: impl FnOnce(String) -> String,
    ) -> u16 {
        self.requests += 1;
        let notify = &self.notified[call][0];
        let [to, from, route] = [Name::From, Name::To, Name::Route].map(|name| notify.text(name).unwrap());
        let cseq = self.requests;
        self.receive(change(format!(
            "SUBSCRIBE sip:{DISPATCHER} SIP/2.0\r\nVia: SIP/2.0/TCP {DISPATCHER};branch=z9hG4bKdr{cseq}\r\n\
             Via: SIP/2.0/TCP 192.0.2.7:5060;branch=z9hG4bKr{cseq}\r\nRecord-Route: {route}\r\nFrom: {from}\r\nTo: {to}\r\n\
             Call-ID: {call}\r\nCSeq: {cseq} SUBSCRIBE\r\nContact: <sip:phone@192.0.2.7:5060>\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        )));
        self.status
    }

    /// Replaces the agent by its next start, which has only a snapshot.
    pub fn restart(&mut self, config: AgentConfig) {
        let (chunks, index) = (self.agent.snapshot().chunks().collect(), self.agent.applied());
        self.agent =
            Agent::new(AgentConfig { incarnation: config.incarnation + 1, ..config }, clocks(self.time));
        self.agent.restore(chunks, index, clocks(self.time));
        self.connect(DISPATCHER, 1);
    }

    /// Replaces the agent by its next start, which has no snapshot and applies the whole log.
    pub fn restart_from_log(&mut self, config: AgentConfig) {
        self.agent =
            Agent::new(AgentConfig { incarnation: config.incarnation + 1, ..config }, clocks(self.time));
        for entry in std::mem::take(&mut self.log) {
            self.agent.handle_entry(entry, clocks(self.time));
        }
        self.connect(DISPATCHER, 1);
    }

    pub fn register(&mut self, user: &str) {
        self.request("REGISTER", user, user, "Expires: 600\r\n", "");
        self.wait(1_000);
    }

    /// Sends the question of a dispatcher about a call.
    pub fn ask_about_call(&mut self, caller: &str, user: &str) {
        let question = format!(
            "OPTIONS sip:{user} SIP/2.0\r\nVia: SIP/2.0/TCP {DISPATCHER};branch=z9hG4bKq\r\nFrom: <sip:{caller}>;tag=d\r\n\
             To: <sip:{user}>\r\nCall-ID: question\r\nCSeq: 1 OPTIONS\r\nVedette-Method: INVITE\r\nContent-Length: 0\r\n\r\n"
        );
        let question = Message::parse(question.into(), &sip::MessageLimits::default()).unwrap();
        let signed = sip::OwnRequests::new(&AgentConfig::for_tests(SECRET).secret).sign(&question);
        self.receive(String::from_utf8(signed.into()).unwrap());
    }

    fn request(&mut self, method: &str, watcher: &str, user: &str, headers: &str, body: &str) -> String {
        self.requests += 1;
        let (call, address) =
            (format!("c{}", self.requests), "192.0.2.7:5060".parse::<SocketAddr>().unwrap());
        let flow = FlowToken { transport: Transport::Tcp, listener: address, remote: address, connection: 1 };
        let token = flow.seal(&AgentConfig::for_tests(SECRET).secret.derive("flow"));
        let has_digest = headers.contains("Authorization: ");
        let identity =
            if has_digest { String::new() } else { format!("P-Asserted-Identity: <sip:{watcher}>\r\n") };
        let offer = if self.has_upstream { Offer::Upstream.parameter() } else { "" };
        self.receive(format!(
            "{method} sip:{user} SIP/2.0\r\nVia: SIP/2.0/TCP {DISPATCHER};branch=z9hG4bKd{call}{offer}\r\nVia: SIP/2.0/TCP {address};branch=z9hG4bK{call}\r\n\
             Record-Route: <sip:{token}@{DISPATCHER};transport=tcp;lr>\r\nFrom: <sip:{watcher}>;tag=w\r\nTo: <sip:{user}>\r\nCall-ID: {call}\r\n\
             CSeq: 1 {method}\r\nContact: <sip:phone@{address}>\r\n{identity}{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        ));
        call
    }

    /// Returns the text of the last NOTIFY of a phone.
    pub fn shown(&self, call: &str) -> String {
        let last = self.notified.get(call).and_then(|all| all.last());
        last.map_or_else(String::new, |last| String::from_utf8_lossy(last.bytes()).into_owned())
    }

    pub fn is_lit(&self, call: &str) -> bool {
        self.shown(call).contains("confirmed")
    }

    /// Changes the state of a user at the server, which notifies it. `step` is added to the CSeq.
    pub fn set_busy(&mut self, user: &str, is_busy: bool, step: i32) {
        if is_busy {
            self.server.busy.insert(user.into())
        } else {
            self.server.busy.remove(user)
        };
        let of_user = self.server.dialogs.iter().filter(|(_, (request, _))| watched(request) == user);
        for call in of_user.map(|(call, _)| call.clone()).collect::<Vec<_>>() {
            self.notify(&call, step, "active;expires=300");
        }
        self.wait(20);
    }

    pub fn notify(&mut self, call: &str, step: i32, state: &str) {
        let Some((request, cseq)) = self.server.dialogs.get_mut(call) else { return };
        *cseq = cseq.saturating_add_signed(step);
        let (event, is_busy) =
            (request.text(Name::Event).unwrap(), self.server.busy.contains(&watched(request)));
        let version = *self.server.versions.entry(call.to_owned()).and_modify(|last| *last += 1).or_default();
        let extent = if self.server.is_partial { "partial" } else { "full" };
        let body = match event {
            _ if self.server.omits_idle && !is_busy => String::new(),
            "dialog" => format!(
                "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='{version}' state='{extent}' entity='sip:x@pbx.test'>\
                 <dialog id='x'><state>{}</state></dialog></dialog-info>",
                if is_busy { "confirmed" } else { "terminated" }
            ),
            "presence" => "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:x@pbx.test'><note>Ready</note><tuple id='x'><status><basic>open</basic></status></tuple></presence>".into(),
            _ if self.server.emptied_unseen_by.as_ref().is_some_and(|calls| !calls.contains(call)) => "Messages-Waiting: no\r\n".into(),
            _ => "Messages-Waiting: yes\r\nVoice-Message: 2/0\r\n".into(),
        };
        let (cseq, tag) = (*cseq, if self.server.retagged.contains(call) { "new" } else { "pbx" });
        let text = format!(
            "NOTIFY sip:vedette@192.0.2.1 SIP/2.0\r\nVia: SIP/2.0/TCP {DISPATCHER};branch=z9hG4bKn{cseq}\r\nFrom: <sip:x@pbx.test>;tag={tag}\r\nTo: {}\r\n\
             Call-ID: {call}\r\nCSeq: {cseq} NOTIFY\r\nContact: <sip:203.0.113.66>\r\nEvent: {event}\r\nSubscription-State: {state}\r\n\
             Content-Type: {}\r\nContent-Length: {}\r\n\r\n{body}",
            request.text(Name::From).unwrap(),
            request.text(Name::Accept).unwrap(),
            body.len()
        );
        self.receive(text);
        if self.status == 481 || state.starts_with("terminated") {
            self.server.dialogs.remove(call);
        }
    }

    /// Returns the user and the package of each dialog at the server.
    pub fn subscribed(&self) -> Vec<String> {
        let named = |(request, _): &(Message, u32)| {
            format!("{} {}", watched(request), request.text(Name::Event).unwrap())
        };
        let mut all: Vec<_> = self.server.dialogs.values().map(named).collect();
        all.sort();
        all
    }

    pub fn sources(&mut self, user: &str) -> usize {
        self.agent.presentity(&PresentityKey::restored(user)).sources
    }

    /// Applies an entry without commands that was written some time ago.
    pub fn apply_late(&mut self, millis: u64) {
        let entry = LogEntry::new(self.agent.applied() + 1, self.time - millis);
        self.agent.handle_entry(entry, clocks(self.time));
    }

    pub fn wait(&mut self, millis: u64) {
        let end = self.time + millis;
        while self.time < end {
            self.perform();
            self.time = self.agent.poll_timeout().0.clamp(self.time + 1, end);
            let leading = self.term.map(|term| LeaderView { term, silences: &[], withdrawn: &[] });
            self.agent.handle_timeout(clocks(self.time), leading);
        }
        self.perform();
    }

    fn receive(&mut self, request: String) {
        self.agent.handle_request(LinkId(1), parse(request.into()), clocks(self.time));
        self.perform();
    }

    fn perform(&mut self) {
        let mut sent = Vec::new();
        while let Some(output) = self.next_output() {
            match output {
                AgentOutput::Propose { ticket, command } if self.is_stalled => {
                    self.proposed.push_back((ticket, command))
                }
                AgentOutput::Propose { ticket, command } => {
                    self.commands += 1;
                    let entry = |ticket| LogEntry {
                        term: self.term.unwrap_or(1),
                        commands: vec![(ticket, command.clone())],
                        ..LogEntry::new(self.agent.applied() + 1, self.time)
                    };
                    let own = entry(Some(ticket));
                    let replicated = entry(None);
                    self.log.push(replicated);
                    self.agent.handle_entry(own, clocks(self.time));
                }
                AgentOutput::Authorise { .. } if self.is_billing_slow => self.questions.push_back(output),
                AgentOutput::Authorise { ticket, question, .. } => {
                    let mut answer = Authorisation::allowed();
                    (self.billing)(&question.subject, &mut answer);
                    self.agent.handle_authorisation(ticket, answer, clocks(self.time));
                }
                AgentOutput::Respond { bytes, .. } => {
                    self.status = self.response.insert(parse(bytes)).status().unwrap()
                }
                AgentOutput::Send { bytes, .. } => sent.push(parse(bytes)),
                AgentOutput::Job(JobOutput::PbxHealth { health, .. }) => self.health = health,
                AgentOutput::Job(JobOutput::PbxLogin { domain, report }) => match report {
                    LoginReport::Refused(_) => self.failed_logins.push(domain),
                    LoginReport::Unused => self.unused_permits += 1,
                    LoginReport::Wanted if !self.failed_logins.contains(&domain) => {
                        let permit = JobInput::PbxLogin { domain, permit: LoginPermit::TryOnce };
                        self.agent.handle(Input::Job(permit), clocks(self.time));
                    }
                    _ => {}
                },
                AgentOutput::PeerHealth { health, .. } => self.health = *health,
                _ => {}
            }
        }
        let status = self.status;
        sent.into_iter().for_each(|request| self.answer(request));
        self.status = status;
    }

    fn next_output(&mut self) -> Option<AgentOutput> {
        let released = self.proposed.pop_front_if(|_| !self.is_stalled);
        released
            .map(|(ticket, command)| AgentOutput::Propose { ticket, command })
            .or_else(|| self.questions.pop_front_if(|_| !self.is_billing_slow))
            .or_else(|| self.agent.poll_output())
    }

    fn answer(&mut self, request: Message) {
        let (call, mut response) = (request.call_id().to_owned(), ResponseWriter::new(&request, 200));
        let mut notifies = false;
        if request.method() == Method::Notify {
            self.notified.entry(call.clone()).or_default().push(request.clone());
            if self.are_phones_silent {
                return;
            }
        } else {
            self.server.received.push((self.time, request.clone()));
            let Some(status) = self.server.handle(&request) else { return };
            notifies = status == 200 && !self.server.is_quiet;
            self.server.connection += u64::from(self.server.closes_connections);
            response = ResponseWriter::new(&request, status)
                .to_tag(if self.server.retagged.contains(&call) { "new" } else { "pbx" })
                .header(Name::MinExpires, request.expires().unwrap().unwrap_or(0) + 1)
                .header(sip::remote::CONNECTION, self.server.connection)
                .header("Contact", "<sip:203.0.113.66>")
                .header(Name::RetryAfter, self.server.retry_after)
                .header("Proxy-Authenticate", r#"Digest realm="edge",nonce="e",qop="auth""#)
                .header("WWW-Authenticate", r#"Digest realm="asterisk",nonce="n",qop="auth""#);
        }
        self.agent.handle_response(&parse(response.finish()), clocks(self.time));
        if notifies {
            let ends = request.expires() == Ok(Some(0));
            self.notify(&call, 1, if ends { "terminated;reason=timeout" } else { "active;expires=300" });
        }
        self.perform();
    }
}

impl FakeServer {
    fn handle(&mut self, request: &Message) -> Option<u16> {
        let knows = |password| {
            let ha1 = digest::ha1(Algorithm::Md5, "blf", "asterisk", password);
            digest::credentials(request, "asterisk")
                .is_some_and(|sent| digest::verify(&sent, request.method_text(), &ha1, b""))
        };
        let (watcher, is_new) = (request.from().unwrap().uri, request.to().unwrap().tag().is_none());
        Some(match self.refusals.get(watcher).or(self.refusals.get(&*watched(request))) {
            _ if self.is_silent || self.ignored.contains(&watched(request)) => return None,
            _ if self.unavailable_at.is_some_and(|at| request.text(Name::Route).unwrap().contains(at)) => 503,
            _ if self.has_proxy && request.header(Name::ProxyAuthorization).is_none() => 407,
            _ if self.is_open_to_options && request.method() == Method::Options => 200,
            _ if !self.password.is_none_or(knows) => 401,
            Some(status) => *status,
            None if request.method() == Method::Options => 200,
            None if self.raises_expires => 423,
            None if is_new => {
                self.dialogs.insert(request.call_id().to_owned(), (request.clone(), 100)).map_or(200, |_| 482)
            }
            None if self.dialogs.contains_key(request.call_id()) => {
                self.refuses_refresh.take().unwrap_or(200)
            }
            None if self.accepts_unknown => {
                self.versions.remove(request.call_id());
                self.dialogs.insert(request.call_id().to_owned(), (request.clone(), 10_000));
                200
            }
            None => 481,
        })
    }
}

const SECRET: &str = "a secret of sixteen";

fn watched(request: &Message) -> String {
    sip::Uri::parse(request.to().unwrap().uri).unwrap().user.unwrap_or_default().to_owned()
}

fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).unwrap()
}

fn clocks(time: u64) -> Now {
    Now { monotonic: Instant(time), log: Timestamp(time), unix: time / 1_000, lease: Instant(u64::MAX) }
}
