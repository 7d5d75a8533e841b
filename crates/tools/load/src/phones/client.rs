//! The client transactions of all phones: retransmissions, time-outs, and answers to digest challenges (RFC 3261 sections 17.1 and 22).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use sip::digest::{self, Algorithm, Credentials};
use sip::transaction::{ClientOutput, ClientTransactions};
use sip::{Message, Method, Name};

use super::dialog::{Flow, Request};
use crate::job::{Direction, Job};
use crate::tally::Tally;

/// Sends the requests of jobs, and queues all other messages of the phones.
pub struct Client {
    transactions: ClientTransactions<Attempt>,
    outbox: VecDeque<(Flow, Bytes)>,
    login: Option<Login>,
    /// The last challenge, with [`Nonces::Shared`].
    challenge: Option<Challenge>,
    run: u32,
    attempts: u64,
    /// The zero of the transactions' clock.
    epoch: Instant,
}

/// How phones authenticate.
#[derive(Clone, Debug)]
pub struct Login {
    pub password: Password,
    pub nonces: Nonces,
    /// Whether outgoing calls have credentials.
    pub is_for_calls: bool,
}

/// The password of all users, in which `%u` stands for the user's name.
#[derive(Clone, Debug)]
pub struct Password(pub String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nonces {
    /// All phones use the last nonce, so few requests are challenged.
    Shared,
    /// Each request is sent without credentials first, as most desk phones do.
    PerRequest,
}

struct Attempt {
    job: Job,
    request: Request,
    challenges: u8,
}

/// A digest challenge (RFC 7616 section 3.3).
#[derive(Debug)]
struct Challenge {
    /// The header for the credentials.
    header: Name,
    realm: String,
    nonce: String,
    opaque: Option<String>,
    algorithm: Algorithm,
    has_qop: bool,
    count: u32,
}

/// The second challenge may be due to a stale nonce; a third one means that the password is wrong.
const MAX_CHALLENGES: u8 = 2;

impl Client {
    pub fn new(login: Option<Login>, run: u32, epoch: Instant) -> Client {
        let transactions = ClientTransactions::new(usize::MAX);
        Client { transactions, outbox: VecDeque::new(), login, challenge: None, run, attempts: 0, epoch }
    }

    /// Starts the transaction of a job.
    pub fn start(&mut self, job: Job, request: Request, now: Instant) {
        self.attempt(Attempt { job, request, challenges: 0 }, now);
    }

    /// Sends a request that has no response: an ACK.
    pub fn send_once(&mut self, request: &Request) {
        let branch = self.next_branch();
        self.send(request.user.flow, request.write(&branch, None));
    }

    pub fn send(&mut self, flow: Flow, message: Bytes) {
        self.outbox.push_back((flow, message));
    }

    /// Returns the job whose transaction this response ends. That of an INVITE ends when the call rings.
    pub fn handle_response(&mut self, response: &Message, tally: &mut Tally, now: Instant) -> Option<Job> {
        let status = response.status()?;
        if response.method() == Method::Invite && status > 100 {
            let branch = response.branch()?;
            let Attempt { job, mut request, .. } = self.transactions.abandon(branch)?;
            if status >= 300 {
                request.acknowledge(response);
                self.send(request.user.flow, request.write(branch, None));
            }
            return Some(job);
        }
        let mut attempt = self.transactions.receive(response, self.clock(now))?.tag;
        let may_retry = self.login.is_some() && attempt.challenges < MAX_CHALLENGES;
        let Some(challenge) = Challenge::of(response).filter(|_| may_retry) else { return Some(attempt.job) };
        tally.challenges += 1;
        if self.challenge.as_ref().is_none_or(|last| last.nonce != challenge.nonce) {
            self.challenge = Some(challenge);
        }
        attempt.challenges += 1;
        attempt.request.cseq += 1;
        self.attempt(attempt, now);
        None
    }

    /// Retransmits requests, and returns the jobs whose requests have timed out.
    pub fn handle_timeout(&mut self, tally: &mut Tally, now: Instant) -> Vec<Job> {
        let mut timed_out = Vec::new();
        self.transactions.handle_timeout(self.clock(now));
        while let Some(output) = self.transactions.poll_output() {
            match output {
                ClientOutput::Retransmit(request, attempt) => {
                    tally.retransmitted_requests += 1;
                    self.outbox.push_back((attempt.request.user.flow, request));
                }
                ClientOutput::Slow(_) => {}
                ClientOutput::TimedOut(attempt) => timed_out.push(attempt.job),
            }
        }
        timed_out
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.transactions.poll_timeout().map(|at| self.epoch + Duration::from_millis(at.0))
    }

    pub fn poll_transmit(&mut self) -> Option<(Flow, Bytes)> {
        self.outbox.pop_front()
    }

    fn attempt(&mut self, attempt: Attempt, now: Instant) {
        let (branch, request) = (self.next_branch(), &attempt.request);
        let is_call = matches!(attempt.job, Job::Ring(_, Direction::Outgoing));
        let mut of_pbx = self
            .login
            .as_ref()
            .filter(|login| is_call && login.is_for_calls)
            .map(|_| Challenge::of_pbx(request));
        let credentials = self.login.as_ref().zip(of_pbx.as_mut().or(self.challenge.as_mut()));
        let credentials = credentials.map(|(login, challenge)| challenge.answer(request, &login.password));
        if self.login.as_ref().is_some_and(|login| login.nonces == Nonces::PerRequest) {
            self.challenge = None;
        }
        let (flow, message) = (request.user.flow, request.write(&branch, credentials));
        self.send(flow, message.clone());
        self.transactions
            .start(branch, message, flow.transport.reliable(), attempt, self.clock(now))
            .expect("the table has no limit, and each branch is new");
    }

    fn next_branch(&mut self) -> Arc<str> {
        self.attempts += 1;
        format!("z9hG4bK{:x}.{:x}", self.attempts, self.run).into()
    }

    fn clock(&self, now: Instant) -> sip::Instant {
        sip::Instant::default() + (now - self.epoch)
    }
}

impl Password {
    pub fn of(&self, user: &str) -> String {
        self.0.replace("%u", user)
    }
}

impl Challenge {
    /// Returns the first challenge of a response that has a known algorithm (RFC 8760 section 2.4).
    fn of(response: &Message) -> Option<Challenge> {
        let parse = |header, value| Challenge::parse(header, std::str::from_utf8(value).ok()?);
        match response.status()? {
            401 => {
                response.headers(Name::WwwAuthenticate).find_map(|value| parse(Name::Authorization, value))
            }
            407 => parse(Name::ProxyAuthorization, response.extension("Proxy-Authenticate")?),
            _ => None,
        }
    }

    /// Returns the challenge that a PBX would have sent for a call. The generator's PBX verifies no digest, so it need not send one.
    fn of_pbx(invite: &Request) -> Challenge {
        Challenge {
            header: Name::ProxyAuthorization,
            realm: invite.user.domain.to_string(),
            nonce: "pbx".to_owned(),
            opaque: None,
            algorithm: Algorithm::Md5,
            has_qop: true,
            count: 0,
        }
    }

    fn parse(header: Name, value: &str) -> Option<Challenge> {
        let parameters = value.strip_prefix("Digest ")?;
        let parameter = |name: &str| {
            let mut pairs = parameters.split(',').filter_map(|pair| pair.trim().split_once('='));
            pairs.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, text)| text.trim_matches('"'))
        };
        Some(Challenge {
            header,
            realm: parameter("realm")?.to_owned(),
            nonce: parameter("nonce")?.to_owned(),
            opaque: parameter("opaque").map(str::to_owned),
            algorithm: parameter("algorithm").map_or(Some(Algorithm::Md5), Algorithm::parse)?,
            has_qop: parameter("qop").is_some(),
            count: 0,
        })
    }

    /// Returns the name and the value of the header with the credentials.
    fn answer(&mut self, request: &Request, password: &Password) -> (Name, String) {
        const CNONCE: &str = "6c6f6164";
        self.count += 1;
        let Challenge { realm, nonce, algorithm, .. } = &*self;
        let (user, uri, count) = (&*request.user.name, &request.uri, format!("{:08x}", self.count));
        let credentials = Credentials {
            username: user.into(),
            realm: realm.into(),
            nonce: nonce.into(),
            uri: uri.into(),
            response: "".into(),
            algorithm: *algorithm,
            qop: self.has_qop.then_some("auth"),
            nc: Some(&count),
            cnonce: Some(CNONCE),
        };
        let ha1 = digest::ha1(*algorithm, user, realm, &password.of(user));
        let response = digest::response(&credentials, request.method.as_str(), &ha1, &[])
            .expect("the credentials have nc and cnonce");
        let mut value = format!(
            "Digest username=\"{user}\", realm=\"{realm}\", nonce=\"{nonce}\", uri=\"{uri}\", \
             response=\"{response}\", algorithm={}",
            algorithm.as_str()
        );
        if self.has_qop {
            value += &format!(", qop=auth, nc={count}, cnonce=\"{CNONCE}\"");
        }
        if let Some(opaque) = &self.opaque {
            value += &format!(", opaque=\"{opaque}\"");
        }
        (self.header, value)
    }
}
