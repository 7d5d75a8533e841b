//! Passes each answer of billing to the part that asked, and each report of changed accounts to all parts.

use placement::PresentityKey;

use super::{Agent, context, server};
use crate::api::{ApiReply, Cause};
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Invalidated, demo, peers};
use crate::billing::Answered;
use crate::context::pending::{AuthorisationPurpose, RecheckStep};
use crate::context::{AgentOutput, TraceStep};
use crate::features::addresses;
use crate::operations::{boards, log_in, reads, writes};
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::values::{Now, Ticket};

impl Agent {
    /// Handles a report of billing about changed accounts.
    pub fn handle_report(&mut self, invalidated: &Invalidated, now: Now) {
        self.notifier.rechecks.has_reports = true;
        self.billing.coverage.report(invalidated, now.monotonic);
        if let Invalidated::Accounts(addresses) = invalidated {
            let cx = &mut context!(self, now);
            addresses.iter().for_each(|account| self.grants.note_named(cx, account));
            self.notifier.recheck_watchers_of(cx, addresses);
        }
        self.handle_invalidated(invalidated, now);
    }

    /// Authorises accounts again, after a report of billing or a change of the catalogue.
    pub(super) fn handle_invalidated(&mut self, invalidated: &Invalidated, now: Now) {
        self.billing.handle_invalidated(invalidated, now.monotonic);
        let cx = &mut context!(self, now);
        self.addresses.handle_invalidated(cx, invalidated);
        self.notifier.handle_invalidated(cx, invalidated);
        self.jobs.handle_invalidated(cx, invalidated);
        cx.outbox.push(AgentOutput::Invalidated(invalidated.clone()));
        self.finish_input(now);
    }

    /// Ends the subscriptions of accounts that have new passwords at billing.
    pub(super) fn handle_new_passwords(&mut self, accounts: &[PresentityKey], now: Now) {
        self.notifier.handle_new_passwords(&context!(self, now), accounts);
        self.finish_input(now);
    }

    /// Asks billing again about the subscriptions of this node that have lost their grants in the log. The command may come from a manager
    /// that received the report later than this one, and so revoke grants that were already renewed.
    pub(super) fn follow_revocation(&mut self, account: &PresentityKey, now: Now) {
        let cx = &mut context!(self, now);
        // This manager has missed the report. An answer from before the report would bring the grants back.
        if !self.grants.was_named_lately(account.as_str(), now.monotonic) {
            self.billing.handle_invalidated(&Invalidated::Accounts(vec![account.clone()]), now.monotonic);
            self.grants.forget_renewals(cx, account);
        }
        for id in cx.shard.subscriptions_of(account.as_str()) {
            let grant = cx.shard.subscription(id).and_then(|stored| stored.dialog.numbers.granted_until);
            if grant.is_none() && !self.grants.is_renewing(id) {
                self.notifier.recheck_later(cx, id);
            }
        }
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
    pub fn handle_authorisation(&mut self, ticket: Ticket, mut authorisation: Authorisation, now: Now) {
        // Take the value out, or an answer from the cache would later bring an outdated value back.
        self.grants.note_stale_seconds(authorisation.stale_seconds.take());
        let cx = &mut context!(self, now);
        for answered in self.billing.handle_answer(cx, &self.notifier.rechecks, ticket, authorisation) {
            if let AuthorisationPurpose::Recheck { turn, .. } = answered.purpose {
                self.notifier.rechecks.doubt_answer(turn, &answered.authorisation, now.monotonic);
            }
            self.use_authorisation(answered, now);
        }
        self.notifier.request_rechecks();
        self.finish_input(now);
    }

    /// Sends 100 for a request that waits for its turn at billing. Its dispatcher would otherwise pass it to the next manager after a
    /// second, and let another request of the burst follow.
    pub(super) fn handle_authorisation_queued(&mut self, ticket: Ticket) {
        self.billing.handle_queued(&mut self.outbox, ticket);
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
        if authorisation.is_unclear {
            self.grants.revoke(cx, &PresentityKey::restored(&question.subject.account));
        }
        match purpose {
            // The group may have recorded a newer catalogue while billing was asked. These replies wait for no lease, so they would
            // show the newest state by outdated rights: a view, or whether the user is online. The sender tries the next manager.
            AuthorisationPurpose::Explain { ticket, .. } if cx.lacks_catalogue() => {
                cx.outbox.reply(ticket, ApiReply::Unavailable(Cause::NotServing));
            }
            AuthorisationPurpose::Request { client, intent: Intent::Call(_) | Intent::Message(_) }
                if cx.lacks_catalogue() =>
            {
                self.responder.refuse(cx, client, &Refusal::Unavailable);
            }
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
                self.notifier.lists.handle_authorisation(cx, entry, authorisation);
            }
            AuthorisationPurpose::Report { client, intent } => {
                let main = addresses::resolve(cx, intent.presentity(), authorisation);
                server!(self).propose_report(cx, client, intent, main);
            }
            AuthorisationPurpose::Resolve { ticket, address } => {
                reads::answer_resolve(cx, ticket, &address, authorisation)
            }
            AuthorisationPurpose::Admit { ticket, reader } => {
                boards::answer_admit(cx, ticket, &reader, question, authorisation)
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
            AuthorisationPurpose::Recheck { turn, epoch, .. } => {
                self.addresses.note_watcher(cx, question, authorisation);
                let is_unasked = turn.step == RecheckStep::IfCovered
                    && authorisation.decision == BillingDecision::Unavailable;
                if !is_unasked {
                    self.grants.handle_recheck(cx, turn.id, authorisation);
                }
                self.notifier.handle_recheck(cx, turn, epoch, authorisation);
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
        (is_granted && is_outsider && self.jobs.pbx(domain).is_some()).then(|| Authorisation {
            decision: BillingDecision::Deny,
            status: 403,
            ..answer.clone()
        })
    }
}
