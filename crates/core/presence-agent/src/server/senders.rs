//! Identifies the sender of a request, and limits the requests and the wrong passwords of each account.

use std::net::SocketAddr;

use placement::PresentityKey;
use presence::package;
use sip::control::ReportedSource;
use sip::{Message, Name, OwnRequests, RateLimiter, Signed, SourceNetwork, TooOften};

use crate::auth::identity::{self, Authenticator, Claim};
use crate::auth::{
    Authorisation, AuthorisationRequest, BillingDecision, LoginFailure, LoginRefused, Proof, Subject,
};
use crate::config::{AgentConfig, AgentLimits};
use crate::context::{AgentOutput, Context};
use crate::features::vouches::lookups::VouchLookups;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::server::limits;
use crate::shard::{Bound, route_flow, route_uri};
use crate::values::Ticket;
use crate::values::next_hop::recorded_flow;

pub(crate) struct Senders {
    pub authenticator: Authenticator,
    /// For the pending requests whose senders may have a vouch.
    pub vouches: VouchLookups<Ticket>,
    /// The requests of each account, by the hash of its name. Only authenticated requests count, so a client cannot use up
    /// another account's rate.
    rates: RateLimiter<u64>,
    /// By the hash of the main address and the source, so a stranger uses up only its own attempts.
    wrong_passwords: RateLimiter<(u64, Option<SourceNetwork>)>,
}

impl Senders {
    pub fn new(config: &AgentConfig) -> Senders {
        let limits = &config.limits;
        Senders {
            authenticator: Authenticator::new(config),
            vouches: VouchLookups::default(),
            rates: RateLimiter::new(limits.requests_per_account, limits.requesting_accounts),
            wrong_passwords: RateLimiter::new(limits.wrong_passwords, limits.requesting_accounts),
        }
    }

    /// Begins the counts of a changed rate anew.
    pub fn set_rates(&mut self, before: &AgentLimits, newer: &AgentLimits) {
        if newer.requests_per_account != before.requests_per_account {
            self.rates = RateLimiter::new(newer.requests_per_account, before.requesting_accounts);
        }
        if newer.wrong_passwords != before.wrong_passwords {
            self.wrong_passwords = RateLimiter::new(newer.wrong_passwords, before.requesting_accounts);
        }
    }

    /// Counts the tables that have dropped entries for lack of room since the last call, and ends overdue lookups.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        self.vouches.handle_timeout(cx.now.monotonic);
        if self.authenticator.take_overflowed() {
            cx.outbox.note_full(Bound::NonceCounts);
        }
        if self.rates.take_evictions() + self.wrong_passwords.take_evictions() > 0 {
            cx.outbox.note_full(Bound::RequestingAccounts);
        }
    }

    /// Builds the authorisation request, or returns a challenge if the request has no usable credentials.
    pub(super) fn authorisation_request(
        &self,
        cx: &Context<'_>,
        client: &ClientRequest,
        intent: &Intent,
        vouch: Option<Claim>,
    ) -> Result<AuthorisationRequest, Refusal> {
        let request = &client.request;
        let sender = client.sender.as_ref();
        let realm = identity::realm(sender, intent.presentity(), cx.env.tenancy.served());
        let known = match Signed::of(request) {
            Some(Signed::Sender) => Some(verified_sender(cx, client)?),
            _ => self.authenticator.asserted(request, realm),
        };
        let claim = match known.or(vouch).or_else(|| dialog_claim(cx, request, intent)) {
            Some(claim) => claim,
            None => self.authenticator.claim(client, realm, cx.now)?,
        };
        let is_watcher = intent.is_of_watcher();
        let watcher = sender.filter(|_| is_watcher);
        // A list is no presentity. Its entries are authorised one by one.
        let is_list = matches!(intent, Intent::Subscribe(subscribe) if subscribe.is_list());
        let presentity =
            if is_list { claim.account.clone() } else { intent.presentity().as_str().to_owned() };
        let subject = Subject {
            account: claim.account,
            method: intent.authorised_method(request),
            event: intent.event().to_owned(),
            presentity,
        };
        let watcher = watcher.map_or("", |sender| sender.as_str());
        Ok(AuthorisationRequest::new(subject, claim.proof, watcher, realm))
    }

    /// As [`Self::count_attempt`], for a SIP request. Behind a trusted proxy the source is the address that the proxy reports.
    pub(super) fn count_digest(
        &mut self,
        cx: &mut Context<'_>,
        account: &str,
        client: &ClientRequest,
        checked: Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let Some(ReportedSource(source)) = ReportedSource::of(&client.request) else {
            return self.count_attempt(cx, account, &client.source, checked);
        };
        // All phones behind the proxy have the same flow, so a registered phone is known by the Call-ID of its REGISTER.
        if cx.shard.bindings(account).any(|binding| binding.call_id == client.request.call_id()) {
            return checked;
        }
        self.count_attempt(cx, account, &source.to_string(), checked)
    }

    /// Counts a checked password against the wrong ones that a source may try for an account. Beyond them even the right password
    /// is refused, except from a phone of the account that is registered: another phone behind its router may have an old password.
    pub fn count_attempt(
        &mut self,
        cx: &mut Context<'_>,
        account: &str,
        source: &str,
        checked: Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let address = source.parse::<SocketAddr>().ok();
        let network = address.map(|address| SourceNetwork::of(address.ip()));
        let key = (placement::hash(account.as_bytes()), network);
        let attempts = &mut self.wrong_passwords;
        let Err(TooOften { retry_after }) = attempts.admit(key, cx.now.monotonic) else {
            if checked != Err(Refusal::WrongCredentials) {
                attempts.refund(key, cx.now.monotonic);
            }
            return checked;
        };
        let mut bindings = cx.shard.bindings(account);
        let flow = |route: &str| route_uri(route.as_bytes()).and_then(recorded_flow);
        if bindings.any(|binding| flow(&binding.route).is_some_and(|flow| Some(flow.remote) == address)) {
            checked
        } else {
            Err(Refusal::TooMuch {
                bound: Bound::WrongPasswords,
                after: u32::try_from(retry_after).unwrap_or(u32::MAX),
            })
        }
    }

    /// Checks that the sender may act for this presentity, and is the one in From.
    pub(super) fn check_identity(
        &self,
        cx: &Context<'_>,
        client: &ClientRequest,
        intent: &Intent,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) -> Result<(), Refusal> {
        if cx.config.open {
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
                    // A vouch gives the rights of a phone, not those of a PBX.
                    let is_pbx =
                        authorisation.publishes_for_domain && !matches!(question.proof, Proof::Vouched(_));
                    authorisation.is_delegate || is_pbx && is_of_domain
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
        if is_known { Ok(()) } else { self.authenticator.check_sender(client, account, &question.proof) }
    }

    pub(super) fn check_nonce_count(
        &mut self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        question: &AuthorisationRequest,
    ) -> Result<(), Refusal> {
        if question.proof.is_digest() {
            self.authenticator.count(&client.request, &question.realm, client.id.key, cx.now)
        } else {
            Ok(())
        }
    }

    /// Counts a request against the rate of its account before it is proposed.
    pub(super) fn charge(
        &mut self,
        cx: &mut Context<'_>,
        client: &ClientRequest,
        intent: &Intent,
        account: &str,
    ) -> Result<(), Refusal> {
        // A copy is not charged again.
        let is_copy = cx.outbox.pending.is_proposed(client.id.key) || limits::is_recorded(cx, intent);
        if cx.config.open || is_copy {
            return Ok(());
        }
        let admitted = self.rates.admit(placement::hash(account.as_bytes()), cx.now.monotonic);
        admitted.map_err(|TooOften { retry_after }| {
            let after = u32::try_from(retry_after).unwrap_or(u32::MAX);
            Refusal::TooMuch { bound: Bound::RequestsPerAccount, after }
        })
    }
}

/// Returns whether a request has anything that can identify its sender: a digest, an asserted identity, a signature or a dialog.
pub(super) fn has_credentials(request: &Message, intent: &Intent) -> bool {
    let names = [Name::Authorization, Name::ProxyAuthorization, Name::PAssertedIdentity];
    names.into_iter().any(|name| request.headers(name).next().is_some())
        || Signed::of(request) == Some(Signed::Sender)
        || matches!(intent, Intent::Subscribe(subscribe) if subscribe.kind == SubscribeKind::InDialog)
}

/// Reports why a request with digest credentials was refused, if because of its digest or account.
pub(super) fn note_login(
    cx: &mut Context<'_>,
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
        BillingDecision::Deny if authorisation.is_unknown => LoginFailure::UnknownAccount,
        BillingDecision::Deny if !matches!(authorisation.status, 401 | 407) => LoginFailure::Denied,
        _ => LoginFailure::WrongPassword,
    };
    cx.outbox.push(AgentOutput::LoginRefused(LoginRefused {
        account: question.subject.account.clone(),
        source: ReportedSource::of(&client.request)
            .map_or_else(|| client.source.clone(), |source| source.0.to_string()),
        call_id: client.request.call_id().to_owned(),
        why,
        reason: authorisation.reason.clone(),
    }));
}

/// Returns the sender of a message that a dispatcher has signed, because the upstream has authenticated the sender.
fn verified_sender(cx: &Context<'_>, client: &ClientRequest) -> Result<Claim, Refusal> {
    if !OwnRequests::new(&cx.config.secret).verify(&client.request, Signed::Sender) {
        return Err(Refusal::UnknownSecret);
    }
    let sender = client.sender()?;
    Ok(Claim { account: sender.to_string(), proof: Proof::Asserted(sender.uri()) })
}

/// A request in one of our dialogs needs no credentials if its flow and Contact are those of the dialog: the
/// sender is the one that created the dialog.
fn dialog_claim(cx: &Context<'_>, request: &Message, intent: &Intent) -> Option<Claim> {
    let Intent::Subscribe(subscribe) = intent else { return None };
    if subscribe.kind != SubscribeKind::InDialog {
        return None;
    }
    let dialog = &cx.shard.subscription_of(&subscribe.local_tag)?.dialog;
    let then = dialog.route_set().next()?;
    let now = request.values(Name::RecordRoute).next()?;
    let flow_now = subscribe.flow?;
    // Usually it is the same token.
    let same_flow = then.as_bytes() == now || route_flow(then)? == flow_now;
    let is_same = same_flow && subscribe.remote_target() == dialog.remote_target();
    is_same.then(|| Claim { account: dialog.watcher().to_owned(), proof: Proof::Dialog })
}
