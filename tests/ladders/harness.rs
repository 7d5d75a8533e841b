//! Runs the agents of one or several managers with a scripted phone, billing system and log, and writes the ladder. Time
//! advances only with [`Harness::pass`].

use std::fmt::Write;
use std::path::Path;

use bytes::Bytes;
use placement::{MemberLease, NodeId, PresentityKey, Urgency};
use presence::time::Timestamp;
use presence_agent::auth::{
    Authorisation, AuthorisationPriority, AuthorisationRequest, Invalidated, Proof, Subject,
};
use presence_agent::config::AgentSettings;
use presence_agent::driver::Shell;
use presence_agent::{Agent, AgentConfig, AgentOutput, LeaderView, LinkId, LogEntry, Now, Silence, Ticket};
use prost::Message as _;
use proto::v1;
use sip::digest::Algorithm;
use sip::{Instant, Message, MessageLimits};

use crate::differential::check_written;

pub struct Harness {
    managers: Vec<Manager>,
    /// The manager that receives the phone's messages.
    at: usize,
    now: Now,
    index: u64,
    proposed: Vec<Proposed>,
    authorisations: Vec<(usize, Ticket)>,
    /// The last message to the phone.
    pub received: String,
    ladder: String,
}

struct Manager {
    agent: Agent,
    /// Its name in the ladder.
    name: String,
    /// When it was paused.
    paused_at: Option<Instant>,
    /// Committed entries that it has not applied.
    unapplied: Vec<(u64, Timestamp, Vec<Proposed>)>,
}

#[derive(Clone)]
struct Proposed {
    by: usize,
    ticket: Ticket,
    command: Bytes,
}

/// The address of the phone.
pub const PHONE: &str = "192.0.2.7:5062";

impl Harness {
    /// Starts one manager. `open`: without authentication.
    pub fn new(open: bool) -> Harness {
        Harness::with(&["agent"], open)
    }

    /// Starts three managers; node 1 leads.
    pub fn of_three() -> Harness {
        Harness::with(&["node 1", "node 2", "node 3"], true)
    }

    fn with(names: &[&str], open: bool) -> Harness {
        let now =
            Now { monotonic: Instant(0), log: Timestamp(1_000_000), unix: 1_000, lease: Instant(u64::MAX) };
        let manager = |(at, name): (usize, &&str)| Manager {
            agent: Agent::new(config(NodeId(at as u64 + 1), open), now),
            name: (*name).to_owned(),
            paused_at: None,
            unapplied: Vec::new(),
        };
        let mut harness = Harness {
            managers: names.iter().enumerate().map(manager).collect(),
            at: 0,
            now,
            index: 0,
            proposed: Vec::new(),
            authorisations: Vec::new(),
            received: String::new(),
            ladder: String::new(),
        };
        harness.collect();
        harness.commit();
        harness.ladder.clear();
        harness
    }

    /// Connects the dispatcher to the first manager, and lets the log record it. Call it before the ladder begins.
    pub fn record_dispatcher(&mut self) {
        let dispatcher = "127.0.0.1:7000".parse().expect("the address is valid");
        self.managers[0].agent.handle_dispatchers([(dispatcher, LinkId(1))].into(), self.now);
        self.now.monotonic = Instant(self.now.monotonic.0 + 500);
        self.pass(0);
        self.commit();
        self.ladder.clear();
    }

    /// Sends the phone's next messages to this node.
    pub fn connect_phone_to(&mut self, node: usize) {
        self.at = node - 1;
    }

    /// Pauses a node.
    pub fn pause(&mut self, node: usize) {
        self.managers[node - 1].paused_at = Some(self.now.monotonic);
    }

    /// Resumes a node without a lease and applies the entries that it missed.
    pub fn resume(&mut self, node: usize) {
        let at = node - 1;
        self.managers[at].paused_at = None;
        let without_lease = Now { lease: Instant(0), ..self.now };
        self.managers[at].agent.handle_timeout(without_lease, None);
        self.catch_up(at, without_lease);
        self.collect();
    }

    /// Writes a comment into the ladder.
    pub fn comment(&mut self, text: &str) {
        let _ = writeln!(self.ladder, "== {text}\n");
    }

    /// Sends a message of the phone; line ends are converted to CRLF.
    pub fn phone(&mut self, text: &str) {
        let text = text.trim_start().replace('\n', "\r\n");
        let arrow = format!("phone  -> {}", self.managers[self.at].name);
        write_message(&mut self.ladder, &arrow, &text);
        let message =
            Message::parse(Bytes::from(text), &MessageLimits::default()).expect("the tests write valid SIP");
        let agent = &mut self.managers[self.at].agent;
        match message.is_request() {
            true => agent.handle_request(LinkId(1), message, self.now),
            false => agent.handle_response(&message, self.now),
        }
        self.collect();
    }

    /// Answers the last request to the phone.
    pub fn phone_answers(&mut self, status: &str) {
        let copied: String = self
            .received
            .lines()
            .filter(|line| {
                ["Via:", "From:", "To:", "Call-ID:", "CSeq:"].iter().any(|name| line.starts_with(name))
            })
            .map(|line| format!("{line}\n"))
            .collect();
        self.phone(&format!("SIP/2.0 {status}\n{copied}Content-Length: 0\n\n"));
    }

    /// Answers the oldest authorisation request.
    pub fn billing_answers(&mut self, authorisation: Authorisation) {
        let decision = format!("{:?}", authorisation.decision).to_lowercase();
        let secret = if authorisation.has_secret() { ", with the secret" } else { "" };
        let _ = writeln!(self.ladder, "billing -> agent   {decision}{secret}\n");
        let (at, ticket) = self.authorisations.remove(0);
        self.managers[at].agent.handle_authorisation(ticket, authorisation, self.now);
        self.collect();
    }

    /// Sends an invalidation of an account to all managers.
    pub fn billing_invalidates(&mut self, account: &str) {
        let _ = writeln!(self.ladder, "billing -> all     {account} has changed\n");
        let named = Invalidated::Accounts(vec![PresentityKey::restored(account)]);
        for manager in &mut self.managers {
            manager.agent.handle_report(&named, self.now);
        }
        self.collect();
    }

    /// Commits all proposed commands in one entry.
    pub fn commit(&mut self) {
        self.index += 1;
        let to = if self.managers.len() == 1 { "agent" } else { "all" };
        let _ = writeln!(self.ladder, "log    -> {to}    entry {}\n", self.index);
        let entry = (self.index, self.now.log, std::mem::take(&mut self.proposed));
        for at in 0..self.managers.len() {
            self.managers[at].unapplied.push(entry.clone());
            if self.managers[at].paused_at.is_none() {
                self.catch_up(at, self.now);
            }
        }
        self.collect();
    }

    fn catch_up(&mut self, at: usize, now: Now) {
        let manager = &mut self.managers[at];
        for (index, stamp, proposed) in manager.unapplied.drain(..) {
            let mine =
                |proposed: Proposed| ((proposed.by == at).then_some(proposed.ticket), proposed.command);
            let commands = proposed.into_iter().map(mine).collect();
            manager.agent.handle_entry(
                LogEntry { index, term: 1, stamp, calendar: Default::default(), commands },
                now,
            );
        }
    }

    pub fn pass(&mut self, seconds: u64) {
        let _ = writeln!(self.ladder, "== {seconds} s pass\n");
        self.now.monotonic = Instant(self.now.monotonic.0 + seconds * 1000);
        self.now.log = Timestamp(self.now.log.0 + seconds * 1000);
        self.now.unix += seconds;
        let silences: Vec<_> = self
            .managers
            .iter()
            .enumerate()
            .skip(1)
            .map(|(at, manager)| Silence {
                node: NodeId(at as u64 + 1),
                incarnation: 1,
                rank: NodeId(at as u64 + 1),
                lease: match manager.paused_at {
                    Some(since) if since < self.now.monotonic => MemberLease::Ended,
                    _ => MemberLease::Renewed,
                },
            })
            .collect();
        let leading = LeaderView { term: 1, silences: &silences, withdrawn: &[] };
        for (at, manager) in
            self.managers.iter_mut().enumerate().filter(|(_, manager)| manager.paused_at.is_none())
        {
            manager.agent.handle_timeout(self.now, (at == 0).then_some(leading));
        }
        self.collect();
    }

    /// Compares the ladder with its file.
    pub fn compare(self, name: &str) {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("ladders").join(name);
        if std::env::var_os("UPDATE_LADDERS").is_some() {
            std::fs::write(&file, &self.ladder).expect("the ladders folder is writable");
        }
        let golden = std::fs::read_to_string(&file).unwrap_or_default();
        assert!(
            golden == self.ladder,
            "{} differs; review it, and set UPDATE_LADDERS=1 to accept the new one:\n{}",
            file.display(),
            self.ladder
        );
    }

    fn collect(&mut self) {
        let Harness { now, proposed, authorisations, received, ladder, .. } = self;
        for (at, Manager { agent, name, .. }) in self.managers.iter_mut().enumerate() {
            agent.drive(&mut Scribe { at, who: name, now: *now, proposed, authorisations, received, ladder });
        }
    }
}

/// The surroundings of one agent, which write its outputs into the ladder.
struct Scribe<'a> {
    at: usize,
    who: &'a str,
    now: Now,
    proposed: &'a mut Vec<Proposed>,
    authorisations: &'a mut Vec<(usize, Ticket)>,
    received: &'a mut String,
    ladder: &'a mut String,
}

impl Shell for Scribe<'_> {
    fn now(&self, _: u64) -> Now {
        self.now
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes, _: Urgency) -> bool {
        let _ = writeln!(self.ladder, "{:<6} -> log      {}\n", self.who, name(&command));
        self.proposed.push(Proposed { by: self.at, ticket, command });
        true
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        _: AuthorisationPriority,
    ) -> Option<Authorisation> {
        let (who, Subject { account, method, presentity, .. }) = (self.who, question.subject);
        let proof = match question.proof {
            Proof::Digest(_) => "by a digest",
            Proof::Dialog => "in the dialog",
            Proof::Vouched(_) => "vouched for by the PBX",
            Proof::Asserted(_) => "asserted by a peer",
        };
        let _ = writeln!(
            self.ladder,
            "{who:<6} -> billing  {account} {method} {presentity}, from {source}, {proof}\n"
        );
        self.authorisations.push((self.at, ticket));
        None
    }

    fn perform(&mut self, _: &mut Agent, output: AgentOutput) {
        match output {
            AgentOutput::Respond { bytes, .. } | AgentOutput::Send { bytes, .. } => {
                *self.received = String::from_utf8_lossy(&bytes).into_owned();
                // The ladder's file does not show a wrong line end or length, and `UPDATE_LADDERS` would accept any mistake.
                if let Err(error) = check_written(&bytes) {
                    panic!("{error:#}, in this message of {}:\n{}", self.who, self.received);
                }
                write_message(self.ladder, &format!("{:<6} -> phone", self.who), self.received);
            }
            AgentOutput::Diverged { .. } | AgentOutput::Stop(_) => {
                panic!("unexpected output of {}: {output:?}", self.who)
            }
            _ => {}
        }
    }
}

fn write_message(ladder: &mut String, arrow: &str, text: &str) {
    let lines: String = text.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n").collect();
    let _ = writeln!(ladder, "{arrow}\n{}\n", lines.trim_end());
}

fn config(node: NodeId, open: bool) -> AgentConfig {
    AgentConfig {
        node,
        rank: node,
        open,
        settings: AgentSettings {
            feature_code: "*48".into(),
            trust_asserted_identity: true,
            algorithms: vec![Algorithm::Md5, Algorithm::Sha256],
            ..AgentSettings::for_tests()
        },
        sent_by: format!("127.0.0.1:710{node}"),
        ..AgentConfig::for_tests("the secret of the ladders")
    }
}

/// Returns the name of a command in `replica.proto`.
fn name(command: &Bytes) -> String {
    let command = v1::Command::decode(command.clone()).expect("the agent proposes valid commands");
    let kind = format!("{:?}", command.kind.expect("every command has a kind"));
    kind.split('(').next().unwrap_or_default().to_owned()
}
