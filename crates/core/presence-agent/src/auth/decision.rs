//! The authorisation of a request: what billing is asked about it, and what the answer means.
//!
//! Requests, changes by programs and existing subscriptions use the same path: [`Agent::request_authorisation`]
//! takes the answer from the cache or outputs [`Output::Authorise`], and [`Agent::handle_authorisation`] receives
//! it.

use proto::v1::Standing;
use sip::{Message, Name, OwnRequests};

use crate::agent::pending::{AuthorisationPurpose, ClientRequest, Intent, Waiting};
use crate::agent::{Agent, MetricEvent, Now, Output, Ticket, TraceStep};
use crate::auth::identity::{self, Claim};
use crate::auth::{Authorisation, AuthorisationRequest, Decision, Proof, Subject};
use crate::notifier::next_hop::recorded_flow;
use crate::requests::common::{at_most, route_uri};
use crate::requests::responses::Refusal;
use crate::requests::subscribe::{Grant, SubscribeKind};

impl Agent {
    pub(crate) fn authorise(&mut self, client: ClientRequest, intent: Intent, now: Now) {
        let question = match self.authorisation_request(&client, &intent, now) {
            Ok(question) => question,
            Err(refusal) => return self.refuse_stateless(client, &refusal, now),
        };
        if let Err(refusal) = self.check_tenant(&intent, &question.subject.account) {
            return self.refuse_stateless(client, &refusal, now);
        }
        let admitted = self.check_source_limit(&intent, &question);
        if let Err(refusal) = admitted.and_then(|()| self.check_shortage(&client, &intent)) {
            return self.refuse_stateless(client, &refusal, now);
        }
        // Ending a subscription needs no authorisation once the sender is identified.
        if intent.ends_dialog() && !question.proof.is_digest() {
            return match self.charge(&client, &intent, &question.subject.account, now) {
                Ok(()) => self.propose_request(client, intent, &question.subject.account),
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
        let realm = identity::realm(sender, intent.presentity(), &self.config.domains);
        let known = match OwnRequests::is_signed(request) {
            true => Some(self.verified_sender(client)?),
            false => self.authenticator.asserted(request, realm),
        };
        let claim = match known.or_else(|| self.dialog_claim(request, intent)) {
            Some(claim) => claim,
            None => self.authenticator.claim(client, realm, now)?,
        };
        let is_watcher = matches!(intent, Intent::Subscribe(_) | Intent::Message(_));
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
        if !OwnRequests::new(&self.config.secret).verify(&client.request) {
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
        let (then, now) = (dialog.route_set().next()?.as_bytes(), request.values(Name::RecordRoute).next()?);
        let flow_now = subscribe.flow?;
        // Usually it is the same token.
        let same_flow = then == now || recorded_flow(route_uri(then)?)? == flow_now;
        let is_same = same_flow && subscribe.remote_target() == dialog.remote_target();
        is_same.then(|| Claim { account: dialog.watcher().to_owned(), proof: Proof::Dialog })
    }

    /// Requests an authorisation from billing, or uses a cached one.
    pub(crate) fn request_authorisation(
        &mut self,
        purpose: AuthorisationPurpose,
        question: AuthorisationRequest,
        now: Now,
    ) {
        if let AuthorisationPurpose::Request { client, .. } = &purpose {
            self.trace_step(client.id.key, TraceStep::AuthorisationRequested);
        }
        if self.config.open {
            return self.use_authorisation(purpose, &question, &Authorisation::allowed(), now);
        }
        if let Some(authorisation) = self.authorisations.get(&question, now.monotonic).cloned() {
            return self.use_authorisation(purpose, &question, &authorisation, now);
        }
        let source = match &purpose {
            AuthorisationPurpose::Request { client, .. } => client.source.clone(),
            AuthorisationPurpose::Program { credentials, .. } => credentials.source.clone(),
            AuthorisationPurpose::LogIn { request, .. } => request.source.clone(),
            AuthorisationPurpose::ListEntry(_) => String::new(),
            AuthorisationPurpose::Recheck { source, .. } => {
                self.outputs.push_back(Output::Metric(MetricEvent::AskedAgain));
                source.clone()
            }
        };
        let count = self.rechecks.count();
        let ticket =
            self.pending.add(Waiting::Authorisation { purpose, question: Box::new(question.clone()), count });
        self.outputs.push_back(Output::Authorise { ticket, question, source });
    }

    pub fn handle_authorisation(&mut self, ticket: Ticket, authorisation: Authorisation, now: Now) {
        let Some(Waiting::Authorisation { purpose, question, count }) = self.pending.take(ticket) else {
            return;
        };
        // The account changed after the request was sent, so this answer may be outdated.
        if self.rechecks.was_reported_since(&question.subject.account, count) {
            return self.request_authorisation(purpose, *question, now);
        }
        self.authorisations.put(&question, &authorisation, now.monotonic);
        self.use_authorisation(purpose, &question, &authorisation, now);
    }

    fn use_authorisation(
        &mut self,
        purpose: AuthorisationPurpose,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        match purpose {
            AuthorisationPurpose::Request { client, intent } => {
                self.trace_step(client.id.key, TraceStep::Authorised);
                self.apply_authorisation(client, intent, question, authorisation, now);
            }
            AuthorisationPurpose::Program { ticket, change, credentials } => {
                self.apply_program_authorisation(ticket, *change, &credentials, question, authorisation);
            }
            AuthorisationPurpose::LogIn { ticket, request } => {
                self.handle_log_in(ticket, &request, question, authorisation);
            }
            AuthorisationPurpose::ListEntry(entry) => {
                self.handle_entry_authorisation(&entry, authorisation, now);
            }
            AuthorisationPurpose::Recheck { id, epoch, .. } => {
                self.handle_recheck(id, epoch, authorisation, now)
            }
        }
    }

    fn apply_authorisation(
        &mut self,
        client: ClientRequest,
        mut intent: Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let standing = self.authenticator.evaluate(&client.request, question, authorisation);
        if let Err(refusal) = &standing {
            self.note_login(&client, question, authorisation, refusal);
        }
        let standing = standing.and_then(|standing| {
            self.check_identity(&client, &intent, question, authorisation).map(|()| standing)
        });
        if standing.is_ok()
            && let Some(main) = self.use_main_address(&client, &mut intent, authorisation)
        {
            return self.forward(client, main);
        }
        let granted = standing.and_then(|standing| {
            self.grant(&client.request, &mut intent, standing, question, authorisation, now)
        });
        let counted = granted.and_then(|()| self.check_nonce_count(&client, question, now));
        let account = authorisation.account(question);
        match counted.and_then(|()| self.charge(&client, &intent, account, now)) {
            Ok(()) => self.propose_request(client, intent, account),
            Err(refusal) => {
                if authorisation.decision == Decision::Deny && !question.proof.is_digest() {
                    self.reject_dialog(&intent, account);
                }
                self.refuse_stateless(client, &refusal, now);
            }
        }
    }

    /// Applies the limits of billing and the rules of the presentity to a request of an identified sender.
    fn grant(
        &mut self,
        request: &Message,
        intent: &mut Intent,
        standing: Standing,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) -> Result<(), Refusal> {
        let account = authorisation.account(question);
        match intent {
            Intent::Subscribe(subscribe) => {
                let standing = match subscribe.is_list() {
                    true => standing,
                    false => self.standing_by_rules(account, subscribe.presentity.as_str(), standing, now),
                };
                if standing == Standing::Rejected {
                    return Err(Refusal::Denied { status: 403, reason: String::new() });
                }
                let most = if self.config.open { 0 } else { self.config.limits.subscriptions_per_account };
                subscribe.apply(Grant::new(standing, authorisation, most));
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
            Intent::Message(message) => self.accept_message(message, account, now)?,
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
            true => self.authenticator.count(&client.request, &question.realm, client.id.key, now),
            false => Ok(()),
        }
    }
}
