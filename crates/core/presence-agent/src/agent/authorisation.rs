//! Passes each answer of billing to the part that asked, and each report of changed accounts to all parts.

use super::{Agent, context, server};
use crate::api::{ApiReply, Cause};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Invalidated, demo, peers};
use crate::billing::Answered;
use crate::context::pending::AuthorisationPurpose;
use crate::context::{AgentOutput, TraceStep};
use crate::features::addresses;
use crate::operations::{boards, log_in, reads, writes};
use crate::values::{Now, Ticket};

impl Agent {
    /// Handles a report of billing about changed accounts.
    pub fn handle_invalidated(&mut self, invalidated: &Invalidated, now: Now) {
        self.billing.handle_invalidated(invalidated, now.monotonic);
        let cx = &mut context!(self, now);
        self.addresses.handle_invalidated(cx, invalidated);
        self.notifier.handle_invalidated(cx, invalidated);
        self.jobs.handle_invalidated(cx, invalidated);
        cx.outbox.push(AgentOutput::Invalidated(invalidated.clone()));
        self.finish_input(now);
    }

    /// Takes whether the cluster has a PBX, which turns the demo accounts off.
    pub fn set_has_pbx(&mut self, has_pbx: bool, now: Now) {
        if self.env.has_pbx == has_pbx {
            return;
        }
        self.env.has_pbx = has_pbx;
        self.recheck_demo_accounts(now);
    }

    /// Authorises the demo accounts again. A subscription from before the PBX would otherwise show the calls of a real extension.
    pub(super) fn recheck_demo_accounts(&mut self, now: Now) {
        let accounts = demo::accounts(&self.env);
        if !accounts.is_empty() {
            self.handle_invalidated(&Invalidated::Accounts(accounts), now);
        }
    }

    /// Handles the answer to an [`AgentOutput::Authorise`].
    pub fn handle_authorisation(&mut self, ticket: Ticket, authorisation: Authorisation, now: Now) {
        let cx = &mut context!(self, now);
        if let Some(answered) =
            self.billing.handle_answer(cx, self.notifier.rechecks(), ticket, authorisation)
        {
            self.use_authorisation(answered, now);
        }
        self.finish_input(now);
    }

    pub(super) fn use_authorisation(&mut self, answered: Answered, now: Now) {
        let Answered { purpose, ref question, ref authorisation } = answered;
        let Some(purpose) = self.unless_moved(purpose, question, now) else { return };
        let of_peer = peers::answer(&self.env, question, authorisation);
        let authorisation = of_peer.as_ref().unwrap_or(authorisation);
        let denial = self.denial_of_outsider(question, authorisation);
        let authorisation = denial.as_ref().unwrap_or(authorisation);
        let cx = &mut context!(self, now);
        if matches!(
            purpose,
            AuthorisationPurpose::Address(_) | AuthorisationPurpose::Call(_) | AuthorisationPurpose::Forwards
        ) {
            self.decisions.denials.note(cx, question, authorisation);
        }
        match purpose {
            AuthorisationPurpose::Request { client, intent } => {
                cx.outbox.trace_step(client.id.key, TraceStep::Authorised);
                server!(self).apply_authorisation(cx, client, intent, question, authorisation);
            }
            AuthorisationPurpose::Program { ticket, change, credentials } => {
                writes::apply_program_authorisation(
                    cx,
                    &mut self.senders,
                    ticket,
                    *change,
                    &credentials,
                    question,
                    authorisation,
                );
            }
            AuthorisationPurpose::LogIn { ticket, request } => {
                log_in::handle_log_in(cx, &mut self.senders, ticket, &request, question, authorisation);
            }
            AuthorisationPurpose::ListEntry(entry) => {
                self.addresses.note_watcher(cx, question, authorisation);
                self.notifier.lists_mut().handle_authorisation(cx, entry, authorisation);
            }
            AuthorisationPurpose::Report { client, intent } => {
                let main = addresses::resolve(cx, intent.presentity(), authorisation);
                server!(self).propose_report(cx, client, intent, main);
            }
            AuthorisationPurpose::Resolve { ticket, address } => {
                reads::answer_resolve(cx, ticket, &address, authorisation)
            }
            AuthorisationPurpose::Admit { ticket, reader, then } => {
                boards::answer_admit(cx, ticket, &reader, then, question, authorisation)
            }
            AuthorisationPurpose::Explain { ticket, .. }
                if authorisation.decision == BillingDecision::Unavailable =>
            {
                cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::Billing));
            }
            AuthorisationPurpose::Explain { ticket, package, is_owner } => {
                let explained =
                    reads::explain(cx, &self.notifier, &question.subject, authorisation, package, is_owner);
                cx.outbox.reply(ticket, ApiReply::Explained(explained));
            }
            AuthorisationPurpose::Address(address) => {
                self.addresses.handle_answer(cx, address, authorisation)
            }
            AuthorisationPurpose::PbxName(address) => self.jobs.handle_pbx_name(cx, address, authorisation),
            AuthorisationPurpose::Call(id) => self.decisions.handle_answer(cx, id, authorisation),
            // `denials` has recorded the answer.
            AuthorisationPurpose::Forwards => {}
            AuthorisationPurpose::Recheck { id, epoch, .. } => {
                self.addresses.note_watcher(cx, question, authorisation);
                self.notifier.handle_recheck(cx, id, epoch, authorisation);
            }
        }
    }

    /// Returns a denial if a user of another domain asks for a name at a PBX that is no account, such as a parking slot.
    fn denial_of_outsider(
        &self,
        question: &AuthorisationRequest,
        answer: &Authorisation,
    ) -> Option<Authorisation> {
        let (_, domain) =
            question.subject.presentity.rsplit_once('@').filter(|_| answer.unknown_presentity)?;
        let is_outsider = answer.account(question).rsplit_once('@').is_none_or(|(_, own)| own != domain);
        let is_granted = !matches!(answer.decision, BillingDecision::Deny | BillingDecision::Unavailable);
        (is_granted && is_outsider && self.jobs.has_pbx(domain)).then(|| Authorisation {
            decision: BillingDecision::Deny,
            status: 403,
            ..answer.clone()
        })
    }
}
