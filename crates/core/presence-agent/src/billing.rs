//! Decides which questions reach billing. The accounts of the catalogue and the cache answer most of them, and optional questions
//! are not asked while billing is silent.

use std::time::Duration;

use sip::Instant;

use crate::api::LogIn;
use crate::auth::identity::Authenticator;
use crate::auth::{
    Authorisation, AuthorisationCache, AuthorisationRequest, BillingDecision, Invalidated, catalogue, peers,
};
use crate::config::AgentConfig;
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::context::{AgentOutput, Context, MetricEvent, TraceStep};
use crate::notifier::RecheckQueue;
use crate::requests::responses::Refusal;
use crate::shard::Bound;
use crate::values::Ticket;

pub(crate) struct Billing {
    cache: AuthorisationCache,
    /// Until then billing is not asked for the users of addresses, because it did not answer.
    silent_until: Instant,
}

/// A question with its answer.
pub(crate) struct Answered {
    pub purpose: AuthorisationPurpose,
    pub question: AuthorisationRequest,
    pub authorisation: Authorisation,
}

/// How long the copies of addresses count after billing did not answer.
const RETRY_AFTER_FAILURE: Duration = Duration::from_secs(2);

impl Billing {
    pub fn new(config: &AgentConfig) -> Billing {
        Billing {
            cache: AuthorisationCache::new(config.limits.verdicts, &config.secret),
            silent_until: Instant(0),
        }
    }

    /// Returns the answer if it is known without billing. Otherwise outputs the question. `changes` has the reports of changed accounts.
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
        if cx.config.open {
            return Some(Answered { purpose, question, authorisation: Authorisation::allowed() });
        }
        let instead = peers::question_for_billing(cx.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        let cached = || self.cache.get(asked, cx.now.monotonic);
        if let Some(authorisation) = catalogue::answer(cx.env, asked).or_else(cached) {
            return Some(Answered { purpose, question, authorisation });
        }
        let is_full = cx.outbox.pending.requests() >= cx.config.limits.pending;
        if purpose.is_optional() && (is_full || self.is_silent(cx.now.monotonic)) {
            return Some(Answered { purpose, question, authorisation: Authorisation::unavailable() });
        }
        if matches!(purpose, AuthorisationPurpose::Recheck { .. }) {
            cx.outbox.count(MetricEvent::AskedAgain);
        }
        let source = purpose.source().to_owned();
        let priority = purpose.priority();
        let asked = instead.unwrap_or_else(|| question.clone());
        let waiting =
            Waiting::Authorisation { purpose, question: Box::new(question), count: changes.count() };
        let ticket = cx.outbox.pending.add(waiting);
        cx.outbox.push(AgentOutput::Authorise { ticket, question: asked, source, priority });
        None
    }

    /// Caches an answer, and returns it with its question. Returns `None` if billing is asked again.
    pub fn handle_answer(
        &mut self,
        cx: &mut Context<'_>,
        changes: &RecheckQueue,
        ticket: Ticket,
        authorisation: Authorisation,
    ) -> Option<Answered> {
        let Waiting::Authorisation { purpose, question, count } = cx.outbox.pending.take(ticket)? else {
            return None;
        };
        let question = *question;
        let is_alias = authorisation
            .presentity
            .as_ref()
            .is_some_and(|main| main.as_str() != question.subject.presentity);
        if is_alias || !authorisation.addresses.is_empty() {
            cx.outbox.note_alias();
        }
        let instead = peers::question_for_billing(cx.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        if cx.env.tenancy.catalogue.is_closed(authorisation.account(asked)) {
            return Some(Answered { purpose, question, authorisation: Authorisation::unavailable() });
        }
        // The account changed after the question was sent, so this answer may be outdated.
        if changes.was_reported_since(&asked.subject.account, count) {
            return self.ask(cx, changes, purpose, question);
        }
        if authorisation.decision == BillingDecision::Unavailable {
            self.silent_until = cx.now.monotonic + RETRY_AFTER_FAILURE;
        }
        self.cache.put(asked, &authorisation, cx.now.monotonic);
        Some(Answered { purpose, question, authorisation })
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
        let Some(cached) = self.cache.get(question, now) else { return };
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
}
