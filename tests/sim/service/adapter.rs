//! The auth-adapter and the server behind it: the product's cache, queue and breaker in a model of their shell, and a billing server
//! with a limited rate.

use std::collections::BTreeMap;
use std::time::Duration;

use auth_adapter::breaker::{Breaker, BreakerRules, Permit};
use auth_adapter::cache::{Answers, Found};
use auth_adapter::codec;
use auth_adapter::queue::{CallOutcome, CallPriority, CallQueue, MAX_WAIT, Place, QueueRules, Turn};
use auth_adapter::request::{AuthorisationRequest, CacheKey, Method};
use auth_adapter::response::{CheckedResponse, Digests};
use placement::PresentityKey;
use presence_agent::auth::{self, Authorisation, AuthorisationPriority, Invalidated};
use proto::v1::{AuthoriseRequest, AuthoriseResponse, Proof};
use sip::Instant;

/// The default of `auth.deadline_ms`.
const DEADLINE: u64 = 300;

/// An adapter with the default settings, except for the stale time. `T` names the sender of a question. Times are in ms.
///
/// Call [`Self::advance`] after each other method, and at the time of [`Self::poll_timeout`].
pub struct Adapter<T> {
    pub server: BillingServer,
    /// The calls that billing has received.
    pub calls: u64,
    /// The questions that got a stale answer, or no answer.
    pub failures: u64,
    stale_seconds: u32,
    cache: Answers,
    breaker: Breaker,
    /// Has the numbers of the questions.
    queue: CallQueue<u64>,
    questions: BTreeMap<u64, (T, AuthorisationRequest)>,
    /// Equal questions share a call.
    shared_calls: BTreeMap<CacheKey, SharedCall>,
    last_question: u64,
    in_flight: Vec<Call>,
    answers: Vec<(T, Authorisation)>,
}

/// Each worker answers one call after the other, also the calls whose deadline has passed.
pub struct BillingServer {
    pub down_until: u64,
    /// While the server is down, a call times out instead of failing at once.
    pub hangs: bool,
    /// The adapter has the server's stream of changes.
    pub has_stream: bool,
    latency: u64,
    /// When each worker is free.
    workers: Vec<u64>,
}

struct SharedCall {
    place: Place,
    questions: Vec<u64>,
}

struct Call {
    question: u64,
    turn: Turn,
    permit: Permit,
    ends_at: u64,
    /// What billing had at the beginning of the call; `None` if the call fails.
    response: Option<AuthoriseResponse>,
    is_outdated: bool,
}

impl<T> Adapter<T> {
    pub fn new(server: BillingServer, stale_seconds: u32) -> Adapter<T> {
        Adapter {
            server,
            calls: 0,
            failures: 0,
            stale_seconds,
            cache: new_cache(stale_seconds),
            breaker: new_breaker(),
            queue: new_queue(),
            questions: BTreeMap::new(),
            shared_calls: BTreeMap::new(),
            last_question: 0,
            in_flight: Vec::new(),
            answers: Vec::new(),
        }
    }

    pub fn ask(
        &mut self,
        sender: T,
        question: auth::AuthorisationRequest,
        priority: AuthorisationPriority,
        now: u64,
    ) {
        let message = codec::question(question, String::new(), Duration::from_millis(DEADLINE));
        let request = AuthorisationRequest::of(message).expect("the simulated accounts have valid names");
        if let Some(Found::Fresh(answer, left)) = self.cache.find(&request, Instant(now)) {
            return self.answer(sender, answer.repeated(left));
        }
        let is_background = priority == AuthorisationPriority::Background;
        let priority = match request.method {
            _ if is_background && self.cache.is_reported(&request.account) => CallPriority::Reported,
            _ if is_background => CallPriority::Background,
            Method::Subscribe if request.proof() != Proof::Dialog => CallPriority::NewKey,
            _ => CallPriority::Registration,
        };
        self.last_question += 1;
        let number = self.last_question;
        let has_call =
            self.join_call(number, &request, priority) || self.queue_call(number, &request, priority, now);
        self.questions.insert(number, (sender, request));
        if !has_call {
            self.answer_without_billing(number, now);
        }
    }

    /// Applies a report of billing. The managers must get the report afterwards.
    pub fn report(&mut self, report: &Invalidated) {
        match report {
            Invalidated::Accounts(named) => named.iter().for_each(|account| self.cache.forget(account)),
            Invalidated::All => self.cache.expire_all(),
            Invalidated::Gap => return self.cache.note_gap(),
        }
        for call in &mut self.in_flight {
            let (_, request) = &self.questions[&call.question];
            let presentity = PresentityKey::of(&request.message.presentity);
            let is_concerned =
                |key: &PresentityKey| *key == request.account || Some(key) == presentity.as_ref();
            call.is_outdated |= match report {
                Invalidated::Accounts(named) => named.iter().any(is_concerned),
                _ => true,
            };
        }
    }

    /// Stops the server until a time. The calls in flight fail.
    pub fn stop_server(&mut self, until: u64) {
        self.server.down_until = until;
        self.in_flight.iter_mut().for_each(|call| call.response = None);
    }

    /// Loses the cache, and fails all open questions.
    pub fn restart(&mut self) {
        self.cache = new_cache(self.stale_seconds);
        self.breaker = new_breaker();
        self.queue = new_queue();
        self.shared_calls.clear();
        self.in_flight.clear();
        for (sender, _) in std::mem::take(&mut self.questions).into_values() {
            self.failures += 1;
            self.answers.push((sender, Authorisation::unavailable()));
        }
    }

    /// Ends and begins the calls that are due, and returns the answers.
    pub fn advance(
        &mut self,
        now: u64,
        billing: impl Fn(&AuthoriseRequest) -> AuthoriseResponse,
    ) -> Vec<(T, Authorisation)> {
        let ended: Vec<_> = self.in_flight.extract_if(.., |call| call.ends_at <= now).collect();
        for call in ended {
            self.end_call(call, now, &billing);
        }
        while let Some((question, turn)) = self.queue.pop(Instant(now)) {
            let is_wanted = turn.waited < MAX_WAIT;
            match is_wanted.then(|| self.breaker.admit(Instant(now))).flatten() {
                Some(permit) => self.begin_call(question, turn, permit, now, &billing),
                None => {
                    self.queue.finish(turn, CallOutcome::Unmade, Instant(now));
                    self.fail_call(question, now);
                }
            }
        }
        std::mem::take(&mut self.answers)
    }

    pub fn poll_timeout(&self) -> Option<u64> {
        self.in_flight.iter().map(|call| call.ends_at).min()
    }

    /// Returns the senders whose questions have no answer yet.
    pub fn waiting(&self) -> impl Iterator<Item = &T> {
        self.questions.values().map(|(sender, _)| sender)
    }

    fn join_call(&mut self, question: u64, request: &AuthorisationRequest, priority: CallPriority) -> bool {
        let Some(call) = self.shared_calls.get_mut(&call_key(request)) else { return false };
        if priority < call.place.priority {
            call.place = self.queue.requeue(call.place.clone(), priority);
        }
        call.questions.push(question);
        true
    }

    fn queue_call(
        &mut self,
        question: u64,
        request: &AuthorisationRequest,
        priority: CallPriority,
        now: u64,
    ) -> bool {
        if self.breaker.is_paused(Instant(now)) {
            return false;
        }
        let Ok(place) = self.queue.push(question, request.account.domain(), priority, Instant(now)) else {
            return false;
        };
        self.shared_calls.insert(call_key(request), SharedCall { place, questions: vec![question] });
        true
    }

    /// Returns all questions of the call that began with this one.
    fn take_questions(&mut self, first: u64) -> Vec<u64> {
        let key = call_key(&self.questions[&first].1);
        self.shared_calls.remove(&key).expect("a call ends once").questions
    }

    fn begin_call(
        &mut self,
        question: u64,
        turn: Turn,
        permit: Permit,
        now: u64,
        billing: &impl Fn(&AuthoriseRequest) -> AuthoriseResponse,
    ) {
        let deadline = turn.began.0 + DEADLINE;
        let mut call = Call { question, turn, permit, ends_at: deadline, response: None, is_outdated: false };
        if self.server.is_up(now) {
            self.calls += 1;
            let answered_at = self.server.take_call(now);
            if answered_at <= deadline {
                let mut response = billing(&self.questions[&question].1.message);
                response.covers_tenant &= self.server.has_stream;
                call.response = Some(response);
                call.ends_at = answered_at;
            }
        } else if !self.server.hangs {
            call.ends_at = now + 1;
        }
        self.in_flight.push(call);
    }

    fn end_call(&mut self, call: Call, now: u64, billing: &impl Fn(&AuthoriseRequest) -> AuthoriseResponse) {
        let Call { question, turn, permit, .. } = call;
        let Some(response) = call.response else {
            self.breaker.unanswered(permit, Instant(now));
            self.queue.finish(turn, CallOutcome::Unanswered, Instant(now));
            return self.fail_call(question, now);
        };
        if call.is_outdated {
            return self.begin_call(question, turn, permit, now, billing);
        }
        self.breaker.answered(permit);
        self.queue.finish(turn, CallOutcome::Answered, Instant(now));
        let request = &self.questions[&question].1;
        let answer =
            CheckedResponse::check(response, request, Digests::Read).expect("billing answers validly");
        self.cache.put(request, &answer, turn.began);
        for question in self.take_questions(question) {
            let (sender, _) = self.questions.remove(&question).expect("a question is answered once");
            self.answer(sender, answer.with_lifetime(answer.lifetime()));
        }
    }

    fn fail_call(&mut self, first: u64, now: u64) {
        for question in self.take_questions(first) {
            self.answer_without_billing(question, now);
        }
    }

    fn answer_without_billing(&mut self, question: u64, now: u64) {
        self.failures += 1;
        let (sender, request) = self.questions.remove(&question).expect("a question is answered once");
        let response = match self.cache.find(&request, Instant(now)) {
            Some(Found::Fresh(answer, left) | Found::Unconfirmed(answer, left)) => answer.repeated(left),
            Some(Found::Stale(answer)) => answer.repeated(Duration::ZERO),
            // A manager reads a response without a decision as a failure.
            None => AuthoriseResponse::default(),
        };
        self.answer(sender, response);
    }

    fn answer(&mut self, sender: T, response: AuthoriseResponse) {
        let stale_seconds = Some(self.stale_seconds);
        self.answers.push((sender, Authorisation { stale_seconds, ..codec::authorisation(response) }));
    }
}

impl BillingServer {
    pub fn new(workers: usize, latency: u64) -> BillingServer {
        BillingServer { down_until: 0, hangs: false, has_stream: true, latency, workers: vec![0; workers] }
    }

    pub fn is_up(&self, now: u64) -> bool {
        now >= self.down_until
    }

    pub fn calls_per_second(&self) -> u64 {
        self.workers.len() as u64 * 1_000 / self.latency
    }

    /// Returns when the call is answered.
    fn take_call(&mut self, now: u64) -> u64 {
        let free_at = self.workers.iter_mut().min().expect("a server has a worker");
        *free_at = now.max(*free_at) + self.latency;
        *free_at
    }
}

fn call_key(request: &AuthorisationRequest) -> CacheKey {
    request.key_with_digest().unwrap_or_else(|| request.key())
}

fn new_cache(stale_seconds: u32) -> Answers {
    Answers::new(100_000, 100_000, Duration::from_secs(stale_seconds.into()))
}

fn new_breaker() -> Breaker {
    Breaker::new(BreakerRules { failures: 5, open: Duration::from_secs(1) })
}

fn new_queue() -> CallQueue<u64> {
    CallQueue::new(QueueRules { in_flight: 256, length: 8_192, deadline: Duration::from_millis(DEADLINE) })
}
