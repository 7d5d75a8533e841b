//! Decides which questions reach billing. The accounts of the catalogue, the cache and marked answers decide most of them, and optional
//! questions are not asked while billing is silent.
//!
//! The keys of a phone arrive at once. While billing marks its answers, only the first key of an account is asked about, and the other keys
//! wait for that answer.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use sip::{Instant, ResponseWriter};

use crate::api::LogIn;
use crate::auth::coverage::{Coverage, LentMark, ListedAddress, Mark};
use crate::auth::identity::Authenticator;
use crate::auth::{
    Authorisation, AuthorisationCache, AuthorisationPriority, AuthorisationRequest, BillingDecision,
    Invalidated, Subject, catalogue, peers,
};
use crate::config::AgentConfig;
use crate::context::pending::{AuthorisationPurpose, RecheckStep, Waiting};
use crate::context::{AgentOutput, Context, MetricEvent, Outbox, TraceStep};
use crate::notifier::RecheckQueue;
use crate::requests::responses::Refusal;
use crate::shard::{Bound, Capability};
use crate::values::Ticket;

pub(crate) struct Billing {
    cache: AuthorisationCache,
    pub coverage: Coverage,
    firsts: BTreeMap<Siblings, FirstQuestion>,
    /// A marked answer sets this to [`MAX_UNMARKED`], and each unmarked grant lowers it. Only above 0 do the keys of a phone wait for the
    /// answer to its first key, so a server that never marks its answers causes no delay.
    expected_marks: u32,
    /// Until then billing is not asked for the users of addresses, because it did not answer.
    silent_until: Instant,
}

/// A question with its answer.
pub(crate) struct Answered {
    pub purpose: AuthorisationPurpose,
    pub question: AuthorisationRequest,
    pub authorisation: Authorisation,
}

/// An open question whose answer may be marked.
struct FirstQuestion {
    ticket: Ticket,
    /// The questions that wait for its answer.
    waiting: Vec<Ticket>,
    /// It waits for its turn at billing, so the waiting requests need a 100 too.
    is_queued: bool,
}

/// What the questions that one marked answer can decide have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Siblings {
    /// The hashes of the account, the event and the watcher. A collision only costs a wait.
    names: [u64; 3],
    /// Only the answer to a digest has an HA1.
    has_digest: bool,
    /// A phone must not wait for a question of the background.
    is_background: bool,
}

/// The shortcuts that a question may still take.
enum Attempt {
    First,
    /// It has waited for another key, and does not wait again.
    AfterWait,
    /// The adapter's marked answer does not cover its presentity while billing answers.
    Uncovered(Box<LentMark>),
}

/// What a question expects of marked answers.
#[derive(Clone, Copy, PartialEq)]
enum MarkUse {
    None,
    /// Billing must answer about this presentity, but the answer may decide the other keys.
    Provides,
    /// The adapter may lend a marked answer about another key.
    Borrows,
    /// As `Borrows`, but the question first waits for an open question about another key.
    Waits,
}

/// How long the copies of addresses count after billing did not answer.
const RETRY_AFTER_FAILURE: Duration = Duration::from_secs(2);
/// The unmarked grants in a row after which a server that has marked answers counts as one that does not. Some tenants may get no marks.
const MAX_UNMARKED: u32 = 1_000;

impl Billing {
    pub fn new(config: &AgentConfig, now: Instant) -> Billing {
        Billing {
            cache: AuthorisationCache::new(config.limits.verdicts, &config.secret),
            coverage: Coverage::new(now),
            firsts: BTreeMap::new(),
            expected_marks: 1,
            silent_until: Instant(0),
        }
    }

    /// Returns the answer if it is known without billing. Otherwise outputs the question, or lets it wait for the answer about another
    /// key. `changes` has the reports of changed accounts.
    pub fn ask(
        &mut self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        purpose: AuthorisationPurpose,
        question: AuthorisationRequest,
    ) -> Option<Answered> {
        if let AuthorisationPurpose::Request { client, .. } = &purpose {
            cx.outbox.trace_step(client.id.key, TraceStep::AuthorisationRequested);
        }
        self.attempt(cx, changes, purpose, question, Attempt::First)
    }

    /// Caches an answer. Returns it with its question unless billing is asked again, and then the waiting questions that it decides.
    pub fn handle_answer(
        &mut self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        ticket: Ticket,
        authorisation: Authorisation,
    ) -> Vec<Answered> {
        let waiting = self.take_waiting(cx, ticket);
        let mut answered = Vec::from_iter(self.take_answer(cx, changes, ticket, authorisation));
        // If the first question is asked again, the others wait again. After an unmarked answer they must not wait for each other.
        let waits_again = answered.is_empty();
        for ticket in waiting {
            let attempt = if waits_again { Attempt::First } else { Attempt::AfterWait };
            if let Some(Waiting::Authorisation { purpose, question, .. }) = cx.outbox.pending.take(ticket) {
                answered.extend(self.attempt(cx, changes, purpose, *question, attempt));
            }
        }
        answered
    }

    /// Sends 100 for a request whose question waits for its turn at billing, and for the requests that wait for that question.
    pub fn handle_queued(&mut self, outbox: &mut Outbox, ticket: Ticket) {
        let Some(Waiting::Authorisation { purpose, question, .. }) = outbox.pending.get(ticket) else {
            return;
        };
        let first = self.firsts.get_mut(&Siblings::of(purpose, question));
        send_trying(outbox, ticket);
        if let Some(first) = first.filter(|first| first.ticket == ticket) {
            first.is_queued = true;
            first.waiting.iter().for_each(|waiting| send_trying(outbox, *waiting));
        }
    }

    pub fn handle_invalidated(&mut self, invalidated: &Invalidated, now: Instant) {
        match invalidated {
            Invalidated::All => self.cache.forget_all(),
            Invalidated::Gap => self.cache.shorten(RecheckQueue::SLOW_WALK, now),
            Invalidated::Accounts(accounts) => {
                accounts.iter().for_each(|account| self.cache.forget(account.as_str()))
            }
        }
    }

    /// Returns whether billing has lately left a question unanswered.
    pub fn is_silent(&self, now: Instant) -> bool {
        now < self.silent_until
    }

    /// Drops the cached answers about an account if they refuse the password of a session. The session may have begun at a manager that
    /// already knows a new password.
    pub fn doubt_cached_password(
        &mut self,
        authenticator: &Authenticator,
        session: &LogIn,
        question: &AuthorisationRequest,
        now: Instant,
    ) {
        let Some(cached) = self.cache.get(question, &self.coverage, now) else { return };
        if authenticator.evaluate_log_in(session, question, &cached) == Err(Refusal::WrongCredentials) {
            self.cache.forget(&question.subject.account);
        }
    }

    /// Drops expired answers, and counts an overflow of the cache.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if self.cache.forget_old(cx.now.monotonic) {
            cx.outbox.note_full(Bound::Verdicts);
        }
    }

    fn attempt(
        &mut self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        purpose: AuthorisationPurpose,
        mut question: AuthorisationRequest,
        attempt: Attempt,
    ) -> Option<Answered> {
        if cx.config.open {
            return Some(Answered { purpose, question, authorisation: Authorisation::allowed() });
        }
        let now = cx.now.monotonic;
        let instead = peers::question_for_billing(cx.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        let cached = || self.cache.get(asked, &self.coverage, now);
        if let Some(authorisation) = catalogue::answer(cx.env, asked).or_else(cached) {
            return Some(Answered { purpose, question, authorisation });
        }
        let uses_marks = instead.is_none() && uses_marks(cx, &purpose, &question);
        let listed = if uses_marks { self.listed(cx, &question) } else { None };
        let mark = listed.as_ref().and_then(|_| self.cache.mark(&question, now));
        let mark = mark.filter(|(mark, _)| self.coverage.is_current(mark));
        if let Some(((mark, left), listed)) = mark.as_ref().zip(listed.as_ref())
            && let Some(covered) = mark.cover(&question, listed)
        {
            note_aliases(cx, &question, &covered);
            return Some(Answered {
                purpose,
                question,
                authorisation: Authorisation { cache: *left, ..covered },
            });
        }
        if self.is_left_out(cx, &purpose) {
            return Some(Answered { purpose, question, authorisation: Authorisation::unavailable() });
        }
        let mark_use = match attempt {
            _ if !uses_marks || mark.is_some() || self.expected_marks == 0 => MarkUse::None,
            Attempt::Uncovered(_) => MarkUse::Provides,
            // Billing may be failing, and then lists no accounts either. Only the adapter's old mark decides the key then.
            _ if listed.is_none() && self.was_listed(cx, &question) => MarkUse::Borrows,
            _ if listed.is_none() => MarkUse::Provides,
            // While billing is silent, a wait would add a second time-out.
            Attempt::First if !self.is_silent(now) => MarkUse::Waits,
            Attempt::First | Attempt::AfterWait => MarkUse::Borrows,
        };
        question.accepts_cover = matches!(mark_use, MarkUse::Borrows | MarkUse::Waits);
        question.records_grant = cx.shard.level().has(Capability::Grants);
        let siblings = (mark_use != MarkUse::None).then(|| Siblings::of(&purpose, &question));
        let is_recheck = matches!(purpose, AuthorisationPurpose::Recheck { .. });
        let waits = mark_use == MarkUse::Waits
            && siblings.as_ref().is_some_and(|siblings| self.firsts.contains_key(siblings));
        let priority = purpose.priority();
        // In a burst most keys wait, and their questions need no copy.
        let sent =
            (!waits).then(|| (instead.unwrap_or_else(|| question.clone()), purpose.source().to_owned()));
        let question = Box::new(question);
        let lent = match attempt {
            Attempt::Uncovered(lent) => Some(lent),
            Attempt::First | Attempt::AfterWait => None,
        };
        let ticket = cx.outbox.pending.add(Waiting::Authorisation {
            purpose,
            question,
            count: changes.count(),
            sent_at: now,
            lent,
        });
        match siblings.map(|siblings| self.firsts.entry(siblings)) {
            Some(Entry::Occupied(mut first)) if waits => {
                first.get_mut().waiting.push(ticket);
                if first.get().is_queued {
                    send_trying(cx.outbox, ticket);
                }
            }
            Some(Entry::Vacant(place)) => {
                _ = place.insert(FirstQuestion { ticket, waiting: Vec::new(), is_queued: false })
            }
            _ => {}
        }
        let (asked, source) = sent?;
        if is_recheck {
            cx.outbox.count(MetricEvent::AskedAgain);
        }
        cx.outbox.push(AgentOutput::Authorise { ticket, question: asked, source, priority });
        None
    }

    /// Returns whether a question that no known answer decides is not sent to billing.
    fn is_left_out(&self, cx: &Context<'_>, purpose: &AuthorisationPurpose) -> bool {
        if let AuthorisationPurpose::Recheck { turn, .. } = purpose {
            return turn.step == RecheckStep::IfCovered;
        }
        let is_full = cx.outbox.pending.requests() >= cx.config.limits.pending;
        purpose.is_optional() && (is_full || self.is_silent(cx.now.monotonic))
    }

    /// Returns the questions that wait for the answer with this ticket.
    fn take_waiting(&mut self, cx: &Context<'_>, ticket: Ticket) -> Vec<Ticket> {
        let Some(Waiting::Authorisation { purpose, question, .. }) = cx.outbox.pending.get(ticket) else {
            return Vec::new();
        };
        match self.firsts.entry(Siblings::of(purpose, question)) {
            Entry::Occupied(first) if first.get().ticket == ticket => first.remove().waiting,
            _ => Vec::new(),
        }
    }

    /// Caches an answer, and returns it with its question. Returns `None` if billing is asked again.
    fn take_answer(
        &mut self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        ticket: Ticket,
        authorisation: Authorisation,
    ) -> Option<Answered> {
        let Waiting::Authorisation { purpose, question, count, sent_at, lent } =
            cx.outbox.pending.take(ticket)?
        else {
            return None;
        };
        let question = *question;
        let now = cx.now.monotonic;
        let instead = peers::question_for_billing(cx.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        let Subject { account, presentity, .. } = &asked.subject;
        // The adapter may have lent this answer, whose fields about the presentity are then those of another address.
        let may_be_lent = asked.accepts_cover && authorisation.is_marked(asked);
        if !may_be_lent {
            note_aliases(cx, &question, &authorisation);
        }
        if cx.env.tenancy.catalogue.is_closed(authorisation.account(asked)) {
            return Some(Answered { purpose, question, authorisation: Authorisation::unavailable() });
        }
        // The account or the presentity changed after the question was sent, so this answer may be outdated.
        if changes.was_reported_since(account, count) || changes.was_reported_since(presentity, count) {
            return self.attempt(cx, changes, purpose, question, Attempt::First);
        }
        if authorisation.decision == BillingDecision::Unavailable {
            self.silent_until = now + RETRY_AFTER_FAILURE;
            // An unclear answer may mean a block, so it ends the account's stale answers.
            let lent = lent.filter(|_| !authorisation.is_unclear);
            if let Some(covered) =
                lent.and_then(|lent| self.cover_in_outage(cx, changes, count, &question, &lent))
            {
                return Some(Answered { purpose, question, authorisation: covered });
            }
        }
        let mark = Mark::new(&authorisation, sent_at);
        if authorisation.is_marked(asked) {
            self.coverage.note_mark(&mark);
            self.expected_marks = MAX_UNMARKED;
            self.cache.put_mark(asked, &mark, now);
        } else if is_grant_to_key(asked, &authorisation) {
            self.expected_marks = self.expected_marks.saturating_sub(1);
        }
        if !may_be_lent {
            self.cache.put(asked, &authorisation, &self.coverage, now);
            return Some(Answered { purpose, question, authorisation });
        }
        if let Some(covered) = self.listed(cx, &question).and_then(|listed| mark.cover(&question, &listed)) {
            note_aliases(cx, &question, &covered);
            return Some(Answered { purpose, question, authorisation: covered });
        }
        let lent = LentMark { answer: authorisation, sent_at, received_at: now };
        // The adapter lends a stale mark only after billing has failed, so a second question would only be a second call.
        if lent.answer.is_stale()
            && let Some(covered) = self.cover_in_outage(cx, changes, count, &question, &lent)
        {
            return Some(Answered { purpose, question, authorisation: covered });
        }
        self.attempt(cx, changes, purpose, question, Attempt::Uncovered(Box::new(lent)))
    }

    /// Returns the stale answer by a mark from before a gap. `count` is that of the last question to the adapter.
    fn cover_in_outage(
        &self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        count: u64,
        question: &AuthorisationRequest,
        lent: &LentMark,
    ) -> Option<Authorisation> {
        let catalogue = &cx.env.tenancy.catalogue;
        // The login name may be an alias, and the failure of billing names no main address that the caller could have checked.
        let account = lent.answer.account(question);
        if catalogue.is_closed(account) || changes.was_reported_since(account, count) {
            return None;
        }
        let covered = self.coverage.cover_in_outage(catalogue, question, lent, cx.now.monotonic)?;
        note_aliases(cx, question, &covered);
        Some(covered)
    }

    fn was_listed(&self, cx: &Context<'_>, question: &AuthorisationRequest) -> bool {
        self.coverage.was_listed(&cx.env.tenancy.catalogue, &question.subject.presentity)
    }

    fn listed(&self, cx: &Context<'_>, question: &AuthorisationRequest) -> Option<ListedAddress> {
        self.coverage.find(&cx.env.tenancy.catalogue, &question.subject.presentity)
    }
}

impl Siblings {
    fn of(purpose: &AuthorisationPurpose, question: &AuthorisationRequest) -> Siblings {
        let names = [&question.subject.account, &question.subject.event, &question.watcher];
        Siblings {
            names: names.map(|name| placement::hash(name.as_bytes())),
            has_digest: question.proof.is_digest(),
            is_background: purpose.priority() == AuthorisationPriority::Background,
        }
    }
}

/// Returns whether a marked answer may decide a question. Without stored grants, only the adapter's answer about each key protects its
/// refreshes in an outage, and a covered key has no such answer.
fn uses_marks(cx: &Context<'_>, purpose: &AuthorisationPurpose, question: &AuthorisationRequest) -> bool {
    question.subject.method == "SUBSCRIBE"
        && purpose.may_be_covered()
        && cx.shard.level().has(Capability::Grants)
}

/// Returns whether a server that marks its answers would usually have marked this one.
fn is_grant_to_key(question: &AuthorisationRequest, answer: &Authorisation) -> bool {
    let Subject { account, method, presentity, .. } = &question.subject;
    let is_granted = matches!(answer.decision, BillingDecision::Allow | BillingDecision::Verify);
    is_granted && *method == "SUBSCRIBE" && account != presentity
}

fn send_trying(outbox: &mut Outbox, ticket: Ticket) {
    use AuthorisationPurpose::{Report, Request};
    if let Some(Waiting::Authorisation { purpose, .. }) = outbox.pending.get(ticket)
        && let Request { client, .. } | Report { client, .. } = purpose
    {
        let bytes = ResponseWriter::new(&client.request, 100).finish();
        outbox.push(AgentOutput::Respond { link: client.link, bytes });
    }
}

fn note_aliases(cx: &mut Context<'_>, question: &AuthorisationRequest, answer: &Authorisation) {
    let is_alias =
        answer.presentity.as_ref().is_some_and(|main| main.as_str() != question.subject.presentity);
    if is_alias || !answer.addresses.is_empty() {
        cx.outbox.note_alias();
    }
}
