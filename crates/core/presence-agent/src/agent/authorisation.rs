//! The authorisation of a request: what billing is asked about it, and what the answer means.
//!
//! Requests, changes by programs and existing subscriptions use the same path: [`Agent::request_authorisation`]
//! takes the answer from the cache or outputs [`Output::Authorise`], and [`Agent::handle_authorisation`] receives
//! it.

use std::time::Duration;

use placement::PresentityKey;
use presence::package;
use proto::v1::SubscriptionState;
use sip::control::Onward;
use sip::{Instant, Message, Name, OwnRequests, RateLimiter, Signed, SourceNetwork};

use super::context;
use crate::agent::Agent;
use crate::api::{ApiReply, Cause, LogIn};
use crate::auth::identity::{self, Authenticator, Claim};
use crate::auth::{
    Authorisation, AuthorisationCache, AuthorisationRequest, Decision, Invalidated, LoginFailure,
    LoginRefused, Proof, Subject, peers, roster,
};
use crate::config::Config;
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::context::{MetricEvent, Output, TraceStep};
use crate::features::addresses;
use crate::features::calls::{decision, onward};
use crate::notifier::RecheckQueue;
use crate::requests::common::at_most;
use crate::requests::dial::DialRequest;
use crate::requests::intent::{ClientRequest, Intent};
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::shard::{Bound, SubscriptionId, route_flow};
use crate::values::{Now, Ticket};

/// What the agent keeps about senders and about the answers of billing.
pub(super) struct Authoriser {
    pub authenticator: Authenticator,
    /// The requests of each account, by the hash of its name. Only authenticated requests count, so a client cannot use up
    /// another account's rate.
    pub rates: RateLimiter<u64>,
    /// By the hash of the main address and the source, so a stranger uses up only its own attempts.
    pub wrong_passwords: RateLimiter<(u64, Option<SourceNetwork>)>,
    cache: AuthorisationCache,
    /// Until then billing is not asked for the owners of addresses, because it did not answer.
    silent_until: Instant,
}

/// How long the copies of addresses count after billing did not answer.
const SILENCE: Duration = Duration::from_secs(2);

impl Authoriser {
    pub fn new(config: &Config) -> Authoriser {
        let limits = &config.limits;
        Authoriser {
            authenticator: Authenticator::new(config),
            rates: RateLimiter::new(limits.requests_per_account, limits.requesting_accounts),
            wrong_passwords: RateLimiter::new(limits.wrong_passwords, limits.requesting_accounts),
            cache: AuthorisationCache::new(limits.verdicts, &config.secret),
            silent_until: Instant(0),
        }
    }

    /// Returns whether billing has lately left a question unanswered.
    pub fn is_billing_silent(&self, now: Instant) -> bool {
        now < self.silent_until
    }

    /// Drops the cached answers about an account if they refuse the password of a session. The session may have begun at a manager that
    /// already knows a new password.
    pub fn doubt_cached_password(&mut self, session: &LogIn, question: &AuthorisationRequest, now: Instant) {
        let checked = self
            .cache
            .get(question, now)
            .map(|cached| self.authenticator.evaluate_log_in(session, question, cached));
        if matches!(checked, Some(Err(Refusal::WrongCredentials))) {
            self.cache.forget(&question.subject.account);
        }
    }

    /// Drops expired answers. Returns the tables that have dropped entries for lack of room since the last call.
    pub fn forget_old(&mut self, now: Instant) -> impl Iterator<Item = Bound> + use<> {
        let overflows = [
            (Bound::Verdicts, self.cache.forget_old(now)),
            (Bound::NonceCounts, self.authenticator.take_overflowed()),
            (
                Bound::RequestingAccounts,
                self.rates.take_evictions() + self.wrong_passwords.take_evictions() > 0,
            ),
        ];
        overflows.into_iter().filter_map(|(bound, has_overflowed)| has_overflowed.then_some(bound))
    }
}

impl Agent {
    /// Handles a report of billing about changed accounts.
    pub fn handle_invalidated(&mut self, invalidated: &Invalidated, now: Now) {
        let cache = &mut self.authoriser.cache;
        match invalidated {
            Invalidated::All => cache.forget_all(),
            Invalidated::Gap => cache.shorten(RecheckQueue::SLOW_WALK, now.monotonic),
            Invalidated::Accounts(accounts) => {
                accounts.iter().for_each(|account| cache.forget(account.as_str()))
            }
        }
        let cx = &mut context!(self, now);
        self.addresses.handle_invalidated(cx, invalidated);
        self.notifier.handle_invalidated(cx, invalidated);
        self.jobs.handle_invalidated(cx, invalidated);
        cx.outbox.push(Output::Invalidated(invalidated.clone()));
        self.finish_input(now);
    }

    pub(super) fn authorise(&mut self, client: ClientRequest, intent: Intent, now: Now) {
        let question = match self.authorisation_request(&client, &intent, now) {
            Ok(question) => question,
            Err(refusal) => return self.refuse_stateless(client, &refusal, now),
        };
        // Whether the presentity exists or not. A dialog created before the tenants were configured ends.
        let (account, domain) = (&question.subject.account, intent.presentity().domain());
        if intent.is_of_watcher() && !context!(self, now).gate.may_reach(account, domain) {
            self.reject_dialog(&intent, account, now);
            return self.refuse_stateless(client, &Refusal::Forbidden("Presentity Of Another Tenant"), now);
        }
        let admitted = self.check_source_limit(&intent, &question);
        if let Err(refusal) = admitted.and_then(|()| self.check_shortage(&client, &intent)) {
            return self.refuse_stateless(client, &refusal, now);
        }
        // Ending a subscription needs no authorisation once the sender is identified.
        if intent.ends_dialog() && !question.proof.is_digest() {
            return match self.charge(&client, &intent, &question.subject.account, now) {
                Ok(()) => self.propose_request(client, intent, &question.subject.account, now),
                Err(refusal) => self.refuse_stateless(client, &refusal, now),
            };
        }
        self.request_authorisation(AuthorisationPurpose::Request { client, intent }, question, now);
    }

    /// Builds the authorisation request, or returns a challenge if the request has no usable credentials.
    fn authorisation_request(
        &self,
        client: &ClientRequest,
        intent: &Intent,
        now: Now,
    ) -> Result<AuthorisationRequest, Refusal> {
        let request = &client.request;
        let sender = client.sender.as_ref();
        let realm = identity::realm(sender, intent.presentity(), self.config.served.domains());
        let known = match Signed::of(request) {
            Some(Signed::Sender) => Some(self.verified_sender(client)?),
            _ => self.authoriser.authenticator.asserted(request, realm),
        };
        let claim = match known.or_else(|| self.dialog_claim(request, intent)) {
            Some(claim) => claim,
            None => self.authoriser.authenticator.claim(client, realm, now)?,
        };
        let is_watcher = intent.is_of_watcher();
        let watcher = sender.filter(|_| is_watcher);
        // A list is no presentity. Its entries are authorised one by one.
        let is_list = matches!(intent, Intent::Subscribe(subscribe) if subscribe.is_list());
        let presentity = if is_list { claim.account.clone() } else { intent.presentity().to_string() };
        let subject = Subject {
            account: claim.account,
            method: intent.authorised_method(request),
            event: intent.event().to_owned(),
            presentity,
        };
        let watcher = watcher.map_or_else(String::new, |sender| sender.as_str().to_owned());
        Ok(AuthorisationRequest { subject, proof: claim.proof, watcher, realm: realm.to_owned() })
    }

    /// Returns the sender of a message that a dispatcher has signed, because the upstream has authenticated the sender.
    fn verified_sender(&self, client: &ClientRequest) -> Result<Claim, Refusal> {
        if !OwnRequests::new(&self.config.secret).verify(&client.request, Signed::Sender) {
            return Err(Refusal::UnknownSecret);
        }
        let sender = client.sender()?;
        Ok(Claim { account: sender.to_string(), proof: Proof::Asserted(sender.uri()) })
    }

    /// A request in one of our dialogs needs no credentials if its flow and Contact are those of the dialog: the
    /// sender is the one that created the dialog.
    fn dialog_claim(&self, request: &Message, intent: &Intent) -> Option<Claim> {
        let Intent::Subscribe(subscribe) = intent else { return None };
        if subscribe.kind != SubscribeKind::InDialog {
            return None;
        }
        let dialog = &self.shard.subscription_of(&subscribe.local_tag)?.dialog;
        let (then, now) = (dialog.route_set().next()?, request.values(Name::RecordRoute).next()?);
        let flow_now = subscribe.flow?;
        // Usually it is the same token.
        let same_flow = then.as_bytes() == now || route_flow(then)? == flow_now;
        let is_same = same_flow && subscribe.remote_target() == dialog.remote_target();
        is_same.then(|| Claim { account: dialog.watcher().to_owned(), proof: Proof::Dialog })
    }

    /// Requests an authorisation from billing, or uses a cached one.
    pub(super) fn request_authorisation(
        &mut self,
        purpose: AuthorisationPurpose,
        question: AuthorisationRequest,
        now: Now,
    ) {
        if let AuthorisationPurpose::Request { client, .. } = &purpose {
            self.outbox.trace_step(client.id.key, TraceStep::AuthorisationRequested);
        }
        if self.config.open {
            return self.use_authorisation(purpose, &question, &Authorisation::allowed(), now);
        }
        let instead = peers::question_for_billing(&self.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        let cached = || self.authoriser.cache.get(asked, now.monotonic).cloned();
        if let Some(authorisation) = roster::answer(&self.config, asked).or_else(cached) {
            return self.use_authorisation(purpose, &question, &authorisation, now);
        }
        use AuthorisationPurpose::{Address, Call, Explain, Forwards, PbxName, Report, Resolve};
        let is_optional = matches!(
            purpose,
            Address(_) | Call(_) | Explain { .. } | Forwards | PbxName(_) | Report { .. } | Resolve { .. }
        );
        let is_full = self.outbox.pending.requests() >= self.config.limits.pending;
        if is_optional && (is_full || self.authoriser.is_billing_silent(now.monotonic)) {
            return self.use_authorisation(purpose, &question, &Authorisation::unavailable(), now);
        }
        let source = match &purpose {
            AuthorisationPurpose::Request { client, .. } => client.source.clone(),
            AuthorisationPurpose::Program { credentials, .. } => credentials.source.clone(),
            AuthorisationPurpose::LogIn { request, .. } => request.source.clone(),
            AuthorisationPurpose::Recheck { source, .. } => {
                self.outbox.count(MetricEvent::AskedAgain);
                source.clone()
            }
            _ => String::new(),
        };
        let (count, priority) = (self.notifier.rechecks().count(), purpose.priority());
        let ticket = self.outbox.pending.add(Waiting::Authorisation {
            purpose,
            question: Box::new(question.clone()),
            count,
        });
        let question = instead.unwrap_or(question);
        self.outbox.push(Output::Authorise { ticket, question, source, priority });
    }

    pub fn handle_authorisation(&mut self, ticket: Ticket, authorisation: Authorisation, now: Now) {
        let Some(Waiting::Authorisation { purpose, question, count }) = self.outbox.pending.take(ticket)
        else {
            return;
        };
        let is_further = authorisation
            .presentity
            .as_ref()
            .is_some_and(|main| main.as_str() != question.subject.presentity);
        if is_further || !authorisation.addresses.is_empty() {
            self.outbox.note_alias();
        }
        // The account changed after the request was sent, so this answer may be outdated.
        let instead = peers::question_for_billing(&self.config, &question);
        let asked = instead.as_ref().unwrap_or(&question);
        let account = authorisation.account(asked);
        if self.config.served.roster.is_leaving(account) {
            self.use_authorisation(purpose, &question, &Authorisation::unavailable(), now);
        } else if self.notifier.rechecks().was_reported_since(&asked.subject.account, count) {
            self.request_authorisation(purpose, *question, now);
        } else {
            if authorisation.decision == Decision::Unavailable {
                self.authoriser.silent_until = now.monotonic + SILENCE;
            }
            self.authoriser.cache.put(asked, &authorisation, now.monotonic);
            self.use_authorisation(purpose, &question, &authorisation, now);
        }
        self.finish_input(now);
    }

    fn use_authorisation(
        &mut self,
        purpose: AuthorisationPurpose,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let Some(purpose) = self.unless_moved(purpose, question) else { return };
        let of_peer = peers::answer(&self.config, question, authorisation);
        let authorisation = of_peer.as_ref().unwrap_or(authorisation);
        let denial = self.denial_of_outsider(question, authorisation);
        let authorisation = denial.as_ref().unwrap_or(authorisation);
        if matches!(
            purpose,
            AuthorisationPurpose::Address(_) | AuthorisationPurpose::Call(_) | AuthorisationPurpose::Forwards
        ) {
            self.decisions.denials.note(&context!(self, now), question, authorisation);
        }
        match purpose {
            AuthorisationPurpose::Request { client, intent } => {
                self.outbox.trace_step(client.id.key, TraceStep::Authorised);
                self.apply_authorisation(client, intent, question, authorisation, now);
            }
            AuthorisationPurpose::Program { ticket, change, credentials } => {
                self.apply_program_authorisation(ticket, *change, &credentials, question, authorisation, now);
            }
            AuthorisationPurpose::LogIn { ticket, request } => {
                self.handle_log_in(ticket, &request, question, authorisation, now);
            }
            AuthorisationPurpose::ListEntry(entry) => {
                let cx = &mut context!(self, now);
                self.addresses.note_watcher(cx, question, authorisation);
                self.notifier.lists_mut().handle_authorisation(cx, entry, authorisation);
            }
            AuthorisationPurpose::Report { client, intent } => {
                let main = addresses::resolve(&mut context!(self, now), intent.presentity(), authorisation);
                self.propose_report(client, intent, main, now);
            }
            AuthorisationPurpose::Resolve { ticket, address } => {
                self.answer_resolve(ticket, &address, authorisation, now)
            }
            AuthorisationPurpose::View(ticket) => self.answer_view(ticket, question, authorisation, now),
            AuthorisationPurpose::Admit { ticket, has_watcher } => {
                self.answer_admit(ticket, has_watcher, question, authorisation, now)
            }
            AuthorisationPurpose::Explain { ticket, .. }
                if authorisation.decision == Decision::Unavailable =>
            {
                self.reply(ticket, ApiReply::Unavailable(Cause::Billing));
            }
            AuthorisationPurpose::Explain { ticket, package, is_owner } => {
                let explained = self.explain(&question.subject, authorisation, package, is_owner, now);
                self.reply(ticket, ApiReply::Explained(explained));
            }
            AuthorisationPurpose::Address(address) => {
                self.addresses.handle_answer(&mut context!(self, now), address, authorisation)
            }
            AuthorisationPurpose::PbxName(address) => {
                self.jobs.handle_pbx_name(&mut context!(self, now), address, authorisation)
            }
            AuthorisationPurpose::Call(id) => {
                self.decisions.handle_answer(&mut context!(self, now), id, authorisation)
            }
            // `denials` has recorded the answer.
            AuthorisationPurpose::Forwards => {}
            AuthorisationPurpose::Recheck { id, epoch, .. } => {
                let cx = &mut context!(self, now);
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
        let is_granted = !matches!(answer.decision, Decision::Deny | Decision::Unavailable);
        (is_granted && is_outsider && self.jobs.has_pbx(domain)).then(|| Authorisation {
            decision: Decision::Deny,
            status: 403,
            ..answer.clone()
        })
    }

    fn apply_authorisation(
        &mut self,
        client: ClientRequest,
        mut intent: Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let (account, evaluated) = (
            authorisation.account(question),
            self.authoriser.authenticator.evaluate(&client.request, question, authorisation),
        );
        if let Err(refusal) = &evaluated {
            self.note_login(&client, question, authorisation, refusal);
        }
        let evaluated = match question.proof.is_digest() {
            true => self.count_attempt(account, &client.source, evaluated, now),
            false => evaluated,
        };
        let identified =
            evaluated.and_then(|()| self.check_identity(&client, &intent, question, authorisation));
        let is_list = matches!(&intent, Intent::Subscribe(subscribe) if subscribe.is_list());
        if identified.is_ok() && !is_list && !self.config.open {
            let main = addresses::resolve(&mut context!(self, now), intent.presentity(), authorisation);
            if self.end_if_moved(&intent, &main, now) {
                return self.refuse_stateless(client, &Refusal::UnknownDialog, now);
            }
            if main != *intent.presentity() {
                if !self.config.holds(&main) {
                    return self.forward(client, main);
                }
                intent.set_presentity(&client, main, &self.keys.tags);
            }
            // A feature code to another address of the sender.
            if matches!(&intent, Intent::Message(message) if message.presentity.as_str() == account) {
                match DialRequest::to_self(&client.request, intent.presentity(), &self.config) {
                    Ok(dial) => intent = Intent::Dial(Box::new(dial)),
                    Err(Refusal::UnknownPresentity | Refusal::UnsupportedBody(_) | Refusal::BodyTooLarge) => {
                    }
                    Err(refusal) => return self.refuse_stateless(client, &refusal, now),
                }
            }
        }
        let granted =
            identified.and_then(|()| self.grant(&client.request, &mut intent, question, authorisation, now));
        let counted = granted.and_then(|()| self.check_nonce_count(&client, question, now));
        match counted.and_then(|()| self.charge(&client, &intent, account, now)) {
            Ok(()) if self.is_for_upstream(&client, &intent, authorisation) => {
                let onward = Onward { user: intent.presentity().to_string(), phones: Vec::new() };
                self.respond_onward(client, &onward);
            }
            Ok(()) => self.propose_request(client, intent, account, now),
            Err(refusal) => {
                if authorisation.decision == Decision::Deny && !question.proof.is_digest() {
                    self.reject_dialog(&intent, account, now);
                }
                self.refuse_stateless(client, &refusal, now);
            }
        }
    }

    /// Returns whether the upstream gets a SUBSCRIBE. At a PBX beside this service the managers subscribe themselves.
    fn is_for_upstream(&self, client: &ClientRequest, intent: &Intent, billing: &Authorisation) -> bool {
        matches!(intent, Intent::Subscribe(subscribe) if onward::is_for_upstream(&client.request, subscribe, billing, &self.shard))
            && !self.jobs.has_pbx(intent.presentity().domain())
    }

    /// Checks that the sender may act for this presentity, and is the one in From.
    fn check_identity(
        &self,
        client: &ClientRequest,
        intent: &Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        if self.config.open {
            return Ok(());
        }
        let Subject { account: sent_as, presentity: requested, .. } = &question.subject;
        let account = authorisation.account(question);
        let presentity = authorisation.presentity.as_ref().map_or(requested.as_str(), PresentityKey::as_str);
        let domain = |address: &str| address.rsplit_once('@').map(|(_, domain)| domain.to_owned());
        let is_own = account == presentity;
        let may_act = is_own
            || match intent {
                // The gate knows who shares a mailbox.
                Intent::Subscribe(subscribe) => {
                    !subscribe.package.is_private || subscribe.package.name == package::MAILBOX
                }
                Intent::Call(_) | Intent::Message(_) => true,
                Intent::Publish(_) => {
                    let is_of_domain = domain(account) == domain(presentity);
                    authorisation.is_delegate || authorisation.publishes_for_domain && is_of_domain
                }
                Intent::Register(_) | Intent::Dial(_) | Intent::Observe(_) => false,
            };
        if !may_act {
            return Err(Refusal::Forbidden("Not Your Presentity"));
        }
        let is_publish_of_another = matches!(intent, Intent::Publish(_)) && !is_own;
        let sender = client.sender.as_ref().map_or("", PresentityKey::as_str);
        let is_known = authorisation.owns_watcher
            // The other group has passed on a message without asking who sent it.
            || client.main_address.is_some() && !intent.is_passed_unchecked()
            || [account, sent_as].contains(&sender)
            || is_own && sender == requested
            || is_publish_of_another;
        if is_known {
            Ok(())
        } else {
            self.authoriser.authenticator.check_sender(client, account, &question.proof)
        }
    }

    /// Reports why a request with digest credentials was refused, if because of its digest or account.
    fn note_login(
        &mut self,
        client: &ClientRequest,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        refusal: &Refusal,
    ) {
        let of_login = matches!(refusal, Refusal::WrongCredentials | Refusal::Denied { .. });
        if !question.proof.is_digest() || !of_login {
            return;
        }
        let why = match authorisation.decision {
            Decision::Deny if authorisation.is_unknown => LoginFailure::UnknownAccount,
            Decision::Deny if !matches!(authorisation.status, 401 | 407) => LoginFailure::Denied,
            _ => LoginFailure::WrongPassword,
        };
        self.outbox.push(Output::LoginRefused(LoginRefused {
            account: question.subject.account.clone(),
            source: client.source.clone(),
            call_id: client.request.call_id().to_owned(),
            why,
            reason: authorisation.reason.clone(),
        }));
    }

    /// Ends the dialog of a refresh if its address belongs to `main`, and that is another user. Returns whether it is.
    fn end_if_moved(&mut self, intent: &Intent, main: &PresentityKey, now: Now) -> bool {
        match intent {
            Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::InDialog => {
                SubscriptionId::of(&subscribe.local_tag)
                    .is_some_and(|id| self.notifier.end_if_moved(&mut context!(self, now), id, main))
            }
            _ => false,
        }
    }

    /// Ends the dialog of a request that was denied (RFC 6665 section 4.2.2).
    fn reject_dialog(&mut self, intent: &Intent, account: &str, now: Now) {
        let Intent::Subscribe(subscribe) = intent else { return };
        let cx = &mut context!(self, now);
        let subscription = cx.shard.subscription_of(&subscribe.local_tag);
        let subscription = subscription
            .filter(|subscription| subscription.ended.is_none() && subscription.dialog.watcher() == account);
        if let Some((id, subscription)) = SubscriptionId::of(&subscribe.local_tag).zip(subscription) {
            self.notifier.propose_subscription_state(cx, id, subscription.epoch, SubscriptionState::Rejected);
        }
    }

    /// Applies the limits of billing and the rules of the presentity to a request of an identified sender.
    fn grant(
        &mut self,
        request: &Message,
        intent: &mut Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) -> Result<(), Refusal> {
        let (cx, account) = (&mut context!(self, now), authorisation.account(question));
        let denied = |status, reason| Err(Refusal::Denied { status, reason });
        if intent.is_of_watcher() {
            self.addresses.note_watcher(cx, question, authorisation);
        }
        match intent {
            Intent::Subscribe(subscribe) => {
                let state = match subscribe.is_list() {
                    true => cx.gate.billing_state(authorisation),
                    false => cx.gate.admit(
                        account,
                        subscribe.presentity.as_str(),
                        subscribe.package,
                        authorisation,
                    ),
                };
                let Some(state @ (SubscriptionState::Active | SubscriptionState::Pending)) = state else {
                    return denied(403, String::new());
                };
                subscribe.read_list(request, account, cx.config, cx.shard.level())?;
                if subscribe.is_list() && subscribe.kind != SubscribeKind::InDialog {
                    self.notifier.lists().check_length(cx.config, &subscribe.presentity, account)?;
                }
                let max = if self.config.open { 0 } else { self.config.limits.subscriptions_per_account };
                subscribe.apply(authorisation.grant(state, max));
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
                    None | Some(SubscriptionState::Rejected) => return denied(403, String::new()),
                    _ if authorisation.unknown_presentity => return Err(Refusal::UnknownPresentity),
                    // For other senders the user is offline, so their messages are kept.
                    Some(SubscriptionState::Active) => {
                        message.sees_recipient = cx.gate.shows_anything(
                            account,
                            &authorisation.addresses,
                            message.presentity.as_str(),
                        );
                        if let Some(reason) = decision::visible_refusal(
                            cx,
                            &message.presentity,
                            account,
                            &authorisation.addresses,
                        ) {
                            return denied(480, reason);
                        }
                    }
                    Some(_) => {}
                }
                // The clock of one machine may be wrong.
                message.kept.sent_at = self.shard.calendar_time(now.log).0 / 1_000;
            }
            // Needs no authorisation.
            Intent::Observe(_) => {}
        }
        Ok(())
    }

    fn check_nonce_count(
        &mut self,
        client: &ClientRequest,
        question: &AuthorisationRequest,
        now: Now,
    ) -> Result<(), Refusal> {
        match question.proof.is_digest() {
            true => self.authoriser.authenticator.count(&client.request, &question.realm, client.id.key, now),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
