//! Decides whether a request may be proposed: what billing is asked, and what its answer and the gate grant.

use std::num::NonZeroU32;

use placement::PresentityKey;
use presence::package;
use sip::control::Onward;

use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision, Proof};
use crate::context::Context;
use crate::context::pending::AuthorisationPurpose;
use crate::features::calls::{decision, onward};
use crate::features::{addresses, grants};
use crate::requests::client_request::ClientRequest;
use crate::requests::common::at_most;
use crate::requests::dial::DialRequest;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::server::{Server, limits, outage, senders};
use crate::shard::{SubscriptionId, WatcherStatus};
use crate::subscription_log::log_request;

impl Server<'_> {
    /// Identifies the sender and asks billing. The vouches of the sender are looked up first, if the request needs them.
    pub(super) fn authorise(&mut self, cx: &mut Context<'_>, client: ClientRequest, intent: Intent) {
        let question = self.senders.authorisation_request(cx, &client, &intent, None);
        match self.sender_to_look_up(&client, &question) {
            Some(sender) => self.look_up_vouches(cx, client, intent, sender),
            None => self.ask_billing(cx, client, intent, question),
        }
    }

    /// Refuses what needs no answer of billing, and asks about the rest. [`Self::apply_authorisation`] gets the answer.
    pub(super) fn ask_billing(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        intent: Intent,
        question: Result<AuthorisationRequest, Refusal>,
    ) {
        let question = match question {
            Ok(question) => question,
            Err(refusal) => return self.refuse_unidentified(cx, client, &intent, &refusal),
        };
        debug_assert!(
            cx.config.open
                || matches!(question.proof, Proof::Vouched(_))
                || senders::has_credentials(&client.request, &intent),
            "a request without credentials reaches neither billing nor the log"
        );
        let account = &question.subject.account;
        let domain = intent.presentity().domain();
        if let Err(refusal) = check_active(cx, account, &intent) {
            return self.responder.refuse_stateless(cx, client, &refusal);
        }
        // Refuse a watcher of another tenant before billing is asked, so that the response does not reveal whether the
        // presentity exists. A refresh comes from a dialog that is older than the tenants: end it, or its NOTIFYs would go
        // on.
        if intent.is_of_watcher() && !cx.gate.may_reach(account, domain) {
            self.reject_dialog(cx, &intent, account);
            let refusal = Refusal::Forbidden("Presentity Of Another Tenant");
            return self.responder.refuse_stateless(cx, client, &refusal);
        }
        let admitted = limits::check_source_limit(cx, &client, &intent, &question);
        if let Err(refusal) = admitted.and_then(|()| limits::check_shortage(cx, &client, &intent)) {
            return self.responder.refuse_stateless(cx, client, &refusal);
        }
        // A watcher may always end its subscription, so billing is not asked. A digest is the exception, because only
        // billing's answer can verify it.
        if intent.ends_dialog() && !question.proof.is_digest() {
            return match self.senders.charge(cx, &client, &intent, &question.subject.account) {
                Ok(()) => self.propose_request(cx, client, intent, &question.subject.account),
                Err(refusal) => self.responder.refuse_stateless(cx, client, &refusal),
            };
        }
        cx.outbox.authorise(AuthorisationPurpose::Request { client, intent }, question);
    }

    /// Continues a request with the answer of billing: verifies the sender, resolves an alias, applies the rules, and
    /// proposes the command.
    pub fn apply_authorisation(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        mut intent: Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) {
        let account = authorisation.account(question);
        log_request!(client, decision = ?authorisation.decision, reason = authorisation.reason, "Billing decided");
        if let Some(stored) = self.granted_subscription(cx, &intent, question, authorisation) {
            return self.refresh_by_grant(cx, client, intent, &question.proof, stored);
        }
        if self.awaits_vouch(cx, &client, question, authorisation) {
            return self.refuse_unentered(cx, client, &intent, question, authorisation);
        }
        let evaluated = self.senders.authenticator.evaluate(&client.request, question, authorisation);
        if let Err(refusal) = &evaluated {
            senders::note_login(cx, &client, question, authorisation, refusal);
        }
        let evaluated = if question.proof.is_digest() {
            self.senders.count_digest(cx, account, &client, evaluated)
        } else {
            evaluated
        };
        if question.proof.is_digest()
            && let Err(refusal) = &evaluated
        {
            return self.refuse_unidentified(cx, client, &intent, refusal);
        }
        let identified = evaluated
            .and_then(|()| self.senders.check_identity(cx, &client, &intent, question, authorisation));
        let is_list = matches!(&intent, Intent::Subscribe(subscribe) if subscribe.is_list());
        let may_be_alias = identified.is_ok() && !is_list && !cx.config.open;
        let main = may_be_alias.then(|| addresses::resolve(cx, intent.presentity(), authorisation));
        if identified.is_ok()
            && outage::is_change_by_stale_answer(cx, &intent, account, main.as_ref(), authorisation)
        {
            log_request!(
                client,
                "Billing did not answer, and its stale answer differs from the subscription"
            );
            return self.responder.refuse_stateless(cx, client, &Refusal::Unavailable);
        }
        if let Some(main) = main {
            if self.end_if_moved(cx, &intent, &main) {
                return self.responder.refuse_stateless(cx, client, &Refusal::UnknownDialog);
            }
            if main != *intent.presentity() {
                // The state of a user is stored under the main address, whose slot may be in another group than that of the
                // alias.
                if !cx.env.holds(&main) {
                    return self.responder.forward(cx, client, main);
                }
                intent.set_presentity(&client, main, &cx.keys.tags);
            }
            // A MESSAGE to an alias of its own sender may be a feature code. That shows only here, after billing has
            // resolved the alias.
            if matches!(&intent, Intent::Message(message) if message.presentity.as_str() == account) {
                match DialRequest::to_self(&client.request, intent.presentity(), cx.config) {
                    Ok(dial) => intent = Intent::Dial(Box::new(dial)),
                    Err(Refusal::UnknownPresentity | Refusal::UnsupportedBody(_) | Refusal::BodyTooLarge) => {
                    }
                    Err(refusal) => return self.responder.refuse_stateless(cx, client, &refusal),
                }
            }
        }
        let admitted = identified
            .and_then(|()| self.grant(cx, &client, &mut intent, question, authorisation))
            .and_then(|()| self.senders.check_nonce_count(cx, &client, question))
            .and_then(|()| self.senders.charge(cx, &client, &intent, account));
        match admitted {
            Ok(()) if self.is_for_upstream(cx, &client, &intent, account, authorisation) => {
                let onward = Onward { user: intent.presentity().to_string(), phones: Vec::new() };
                self.responder.respond_onward(cx, client, &onward);
            }
            Ok(()) if is_barred_by_pbx(cx, &client, &intent) => {
                log_request!(client, "The PBX lets this phone watch no colleague");
                self.reject_dialog(cx, &intent, account);
                self.responder.refuse_stateless(cx, client, &Refusal::Forbidden("Not Permitted By The PBX"));
            }
            Ok(()) => self.propose_request(cx, client, intent, account),
            Err(refusal) => {
                let is_denied = authorisation.decision == BillingDecision::Deny && !authorisation.is_stale();
                if is_denied && !question.proof.is_digest() {
                    self.reject_dialog(cx, &intent, account);
                }
                self.responder.refuse_stateless(cx, client, &refusal);
            }
        }
    }

    /// Returns whether the upstream gets a SUBSCRIBE.
    fn is_for_upstream(
        &self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        intent: &Intent,
        account: &str,
        billing: &Authorisation,
    ) -> bool {
        let Intent::Subscribe(subscribe) = intent else { return false };
        let pbx = self.jobs.pbx(subscribe.presentity.domain());
        onward::is_for_upstream(cx, client, subscribe, account, billing, pbx)
    }

    /// Ends the dialog of a refresh if its address has passed to another user, `main`. Returns whether the address has.
    fn end_if_moved(&mut self, cx: &mut Context<'_>, intent: &Intent, main: &PresentityKey) -> bool {
        match intent {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::InDialog => {
                SubscriptionId::of(&subscribe.local_tag)
                    .is_some_and(|id| self.notifier.end_if_moved(cx, id, main))
            }
            _ => false,
        }
    }

    /// Ends the dialog of a request that was denied (RFC 6665 section 4.2.2).
    fn reject_dialog(&mut self, cx: &mut Context<'_>, intent: &Intent, account: &str) {
        let Intent::Subscribe(subscribe) = intent else { return };
        let subscription = cx.shard.subscription_of(&subscribe.local_tag);
        let is_own =
            subscription.is_some_and(|stored| stored.is_live() && stored.dialog.watcher() == account);
        if is_own && let Some(id) = SubscriptionId::of(&subscribe.local_tag) {
            self.notifier.propose_subscription_state(cx, id, WatcherStatus::Rejected, "a refresh was denied");
        }
    }

    /// Applies the limits of billing and the rules of the presentity to a request of an identified sender, and checks the body of a
    /// PUBLISH.
    fn grant(
        &mut self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        intent: &mut Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        let account = authorisation.account(question);
        // Check again with the main addresses: a main address may be in a suspended tenant although its alias is not.
        check_active(cx, account, intent)?;
        let request = &client.request;
        if intent.is_of_watcher() {
            self.addresses.note_watcher(cx, question, authorisation);
        }
        match intent {
            Intent::Subscribe(subscribe) => {
                let state = if subscribe.is_list() {
                    cx.gate.billing_state(authorisation)
                } else {
                    cx.gate.admit(account, subscribe.presentity.as_str(), subscribe.package, authorisation)
                };
                let Some(state @ (WatcherStatus::Active | WatcherStatus::Pending)) = state else {
                    log_request!(client, "The rules of the presentity or its tenant refuse the watcher");
                    return Err(Refusal::Denied { status: 403, reason: String::new() });
                };
                subscribe.read_list(request, account, cx.config)?;
                if subscribe.is_list() && subscribe.kind != SubscribeKind::InDialog {
                    self.notifier.lists.check_length(cx.env, &subscribe.presentity, account)?;
                }
                let max = if cx.config.open { 0 } else { cx.config.limits.subscriptions_per_account };
                subscribe.apply(authorisation.grant(state, max));
                subscribe.grant.until = grant_to_record(cx, &subscribe.local_tag, authorisation);
                subscribe.is_vouched = question.proof.needs_vouch(subscribe.is_vouched);
            }
            Intent::Publish(publish) => {
                publish.expires = at_most(publish.expires, authorisation.max_expires);
                publish.check_body(request)?;
            }
            Intent::Register(register) => match register.flaw.take() {
                Some(flaw) => return Err(flaw),
                None => register.shorten(authorisation.max_expires),
            },
            Intent::Dial(dial) => dial.max_expires = authorisation.max_expires,
            Intent::Call(call) => call.admit(cx, account, authorisation)?,
            Intent::Message(message) => {
                match cx.gate.admit(account, message.presentity.as_str(), package::presence(), authorisation)
                {
                    None | Some(WatcherStatus::Rejected) => {
                        return Err(Refusal::Denied { status: 403, reason: String::new() });
                    }
                    _ if authorisation.unknown_presentity => return Err(Refusal::UnknownPresentity),
                    Some(WatcherStatus::Active) => {
                        let recipient = &message.presentity;
                        let aliases = &authorisation.addresses;
                        message.sees_recipient = cx.gate.shows_anything(account, aliases, recipient.as_str());
                        if let Some(reason) = decision::visible_refusal(cx, recipient, account, aliases) {
                            return Err(Refusal::Denied { status: 480, reason });
                        }
                    }
                    // This sender may not see the state, and a refusal would reveal it. So the message is kept, as for a
                    // user who is offline.
                    Some(_) => {}
                }
                // Use the calendar time of the group, which follows a majority of the clocks. The clock of this machine may
                // be wrong.
                message.kept.sent_at = cx.shard.calendar_time(cx.now.log).0 / 1_000;
            }
            // A report is signed by a dispatcher, so it has no account whose limits could apply.
            Intent::Observe(_) => {}
        }
        Ok(())
    }
}

/// Returns the end of the grant that a SUBSCRIBE records; `None` keeps the recorded one.
fn grant_to_record(cx: &Context<'_>, local_tag: &str, answer: &Authorisation) -> Option<NonZeroU32> {
    let recorded = || cx.shard.subscription_of(local_tag)?.dialog.numbers.granted_until;
    // A stale answer may be older than the answer of another adapter that the log has.
    grants::granted_until(cx, answer).filter(|until| !answer.cache.is_zero() || recorded() < Some(*until))
}

/// Returns whether a request begins or refreshes a subscription that the PBX of its sender would refuse.
fn is_barred_by_pbx(cx: &Context<'_>, client: &ClientRequest, intent: &Intent) -> bool {
    let Intent::Subscribe(subscribe) = intent else { return false };
    !intent.ends_dialog() && onward::is_barred_by_pbx(cx, client, subscribe)
}

/// Refuses a request whose sender or presentity is suspended.
fn check_active(cx: &Context<'_>, account: &str, intent: &Intent) -> Result<(), Refusal> {
    let tenancy = &cx.env.tenancy;
    if tenancy.is_user_suspended(account) || tenancy.is_user_suspended(intent.presentity().as_str()) {
        return Err(Refusal::Suspended);
    }
    Ok(())
}
