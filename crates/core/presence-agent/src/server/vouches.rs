//! Identifies a sender by the vouch of a PBX: the request has come over a flow over which the user in From has registered.
//!
//! A sender without a vouch may still have a password here. Otherwise the request is refused at once, and the dispatcher repeats it
//! while a REGISTER may be on its way. If the request waited here, the dispatcher would send copies to other managers, and one of
//! them could store the request after the phone had got the refusal.

use placement::PresentityKey;
use sip::control::{Offer, Unvouched};

use crate::api::UserVouches;
use crate::auth::identity::Claim;
use crate::auth::{Authorisation, AuthorisationRequest, Proof};
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::server::Server;

impl Server<'_> {
    /// Returns the sender if a vouch could identify it. `question` follows from the request's own credentials.
    pub(super) fn sender_to_look_up(
        &self,
        client: &ClientRequest,
        question: &Result<AuthorisationRequest, Refusal>,
    ) -> Option<PresentityKey> {
        let is_identified = question.as_ref().is_ok_and(|question| !question.proof.is_digest());
        if is_identified {
            return None;
        }
        self.senders.authenticator.vouchable_flow(&client.request)?;
        client.sender.clone()
    }

    pub(super) fn look_up_vouches(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        intent: Intent,
        sender: PresentityKey,
    ) {
        let ticket = cx.outbox.pending.add(Waiting::Vouches { client, intent });
        self.senders.vouches.start(cx, sender, ticket);
        self.resume_vouched(cx);
    }

    /// Continues the requests whose lookups have ended.
    pub fn resume_vouched(&mut self, cx: &mut Context<'_>) {
        while let Some((ticket, vouches)) = self.senders.vouches.poll() {
            let Some(Waiting::Vouches { client, mut intent }) = cx.outbox.pending.take(ticket) else {
                continue;
            };
            let Some(vouches) = vouches else {
                self.responder.refuse_stateless(cx, client, &Refusal::Unavailable);
                continue;
            };
            // The dialog may have reached this replica during the lookup, and then identifies the sender.
            if let Intent::Subscribe(subscribe) = &mut intent
                && let Some(known) = cx.shard.subscription_of(&subscribe.local_tag)
            {
                subscribe.is_vouched = known.needs_vouch();
            }
            match self.vouched_claim(cx, &client, &intent, vouches).transpose() {
                Ok(claim) => {
                    let question = self.senders.authorisation_request(cx, &client, &intent, claim);
                    self.ask_billing(cx, client, intent, question);
                }
                Err(challenge) => self.responder.refuse_stateless(cx, client, &challenge),
            }
        }
    }

    /// Returns whether only a registration, or the entry in the catalogue that follows it, can make a request succeed.
    pub(super) fn awaits_vouch(
        &self,
        cx: &Context<'_>,
        client: &ClientRequest,
        question: &AuthorisationRequest,
        answer: &Authorisation,
    ) -> bool {
        match &question.proof {
            Proof::Vouched(user) => {
                // The alias in From may have passed to another user since the registration.
                let is_of_another = answer.identity.as_ref().is_some_and(|identity| identity != user);
                is_of_another || cx.config.has_accounts && answer.is_unknown
            }
            // The phone has used its password at the PBX, which is no failed log-in.
            Proof::Digest(_) => {
                let has_no_password = answer.is_unknown || cx.config.has_accounts && !answer.has_secret();
                has_no_password && self.senders.authenticator.flow_at_pbx(&client.request).is_some()
            }
            Proof::Dialog | Proof::Asserted(_) => false,
        }
    }

    /// Refuses a request whose credentials are missing or not accepted.
    pub(super) fn refuse_unidentified(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        intent: &Intent,
        refusal: &Refusal,
    ) {
        if self.senders.authenticator.flow_at_pbx(&client.request).is_none() {
            return self.responder.refuse_stateless(cx, client, refusal);
        }
        let may_have_password = !cx.config.has_accounts || cx.env.tenancy.catalogue.has_sip_passwords();
        let needs_vouch = match refusal {
            Refusal::Challenge(_) => !may_have_password,
            Refusal::WrongCredentials | Refusal::TooMuch { .. } => true,
            // Only a sender who has proved the password gets the reason of a denial.
            Refusal::Denied { status: 403, reason } => reason.is_empty(),
            _ => false,
        };
        if needs_vouch {
            let refusal = Refusal::Unvouched(next_step(&client, intent));
            self.responder.refuse_stateless(cx, client, &refusal);
        } else {
            self.responder.refuse_stateless(cx, client, refusal);
        }
    }

    /// Refuses a request for which [`Self::awaits_vouch`] is true.
    pub(super) fn refuse_unentered(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        intent: &Intent,
        question: &AuthorisationRequest,
        answer: &Authorisation,
    ) {
        // Name the limit only to a phone with a vouch. Otherwise any sender could learn that a tenant is full.
        let lacks_room = match &question.proof {
            Proof::Vouched(user) => answer.is_unknown && cx.env.tenancy.is_full(user.domain()),
            _ => false,
        };
        let next = next_step(&client, intent);
        let refusal = if lacks_room { Refusal::PeopleLimit(next) } else { Refusal::Unvouched(next) };
        self.responder.refuse_stateless(cx, client, &refusal);
    }

    /// Returns `None` if the flow has no vouch, and a challenge if its source is not proven.
    fn vouched_claim(
        &self,
        cx: &Context<'_>,
        client: &ClientRequest,
        intent: &Intent,
        vouches: UserVouches,
    ) -> Option<Result<Claim, Refusal>> {
        let flow = self.senders.authenticator.vouchable_flow(&client.request)?;
        // Over UDP the NOTIFYs may go to another port than the responses.
        if let Intent::Subscribe(subscribe) = intent
            && !subscribe.flow?.has_socket_of(&flow)
        {
            return None;
        }
        let sender = client.sender.as_ref().filter(|_| vouches.covers(&flow))?;
        if !flow.transport.reliable() {
            let realm = vouches.realm_of(&flow);
            let realm = realm.as_deref().unwrap_or(sender.domain());
            if let Err(challenge) = self.senders.authenticator.check_source(&client.request, realm, cx.now) {
                return Some(Err(challenge));
            }
        }
        Some(Ok(Claim { account: sender.to_string(), proof: Proof::Vouched(vouches.user) }))
    }
}

/// Returns what the dispatcher does with a request that stays without a vouch. The PBX can serve a single key itself.
fn next_step(client: &ClientRequest, intent: &Intent) -> Unvouched {
    let is_single_key = matches!(intent, Intent::Subscribe(subscribe) if !subscribe.is_list() && subscribe.kind != SubscribeKind::InDialog);
    if is_single_key && Offer::of(&client.request) == Some(Offer::Upstream) {
        Unvouched::Relay
    } else {
        Unvouched::Refuse
    }
}
