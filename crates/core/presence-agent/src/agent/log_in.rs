//! Checks the digest credentials of HTTP clients (RFC 7616) with billing, like those of phones.

use placement::PresentityKey;

use crate::agent::pending::AuthorisationPurpose;
use crate::agent::{Agent, Now};
use crate::api::{ApiReply, ApiTicket, Cause, LogIn};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::requests::responses::Refusal;

impl Agent {
    /// Replies with the main address of the account with these credentials, or with challenges.
    pub(super) fn log_in(&mut self, ticket: ApiTicket, request: LogIn, now: Now) {
        if !self.admit_api(ticket) {
            return;
        }
        let claim = match self.authoriser.authenticator.claim_of_program(&request, now) {
            Ok(claim) => claim,
            Err(Refusal::Challenge(challenges)) => {
                return self.reply(ticket, ApiReply::Challenge(challenges));
            }
            Err(_) => return self.reply(ticket, ApiReply::WrongCredentials),
        };
        let question = AuthorisationRequest::of_publisher(&claim.account, claim.proof, &request.realm);
        self.request_authorisation(AuthorisationPurpose::LogIn { ticket, request }, question, now);
    }

    pub(super) fn handle_log_in(
        &mut self,
        ticket: ApiTicket,
        request: &LogIn,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let account = authorisation.account(question);
        let checked = match self.authoriser.authenticator.evaluate_log_in(request, question, authorisation) {
            checked if request.is_of_session => checked,
            checked => self.count_attempt(account, &request.source, checked, now),
        };
        let reply = checked.map_or_else(
            |refusal| self.refused_password(refusal),
            |()| ApiReply::LoggedIn(PresentityKey::restored(account)),
        );
        self.reply(ticket, reply);
    }

    pub(super) fn refused_password(&mut self, refusal: Refusal) -> ApiReply {
        match refusal {
            Refusal::WrongCredentials => ApiReply::WrongCredentials,
            Refusal::Denied { reason, .. } => ApiReply::Denied(reason),
            Refusal::TooMuch { bound, .. } => {
                self.outbox.note_full(bound);
                ApiReply::TooManyAttempts
            }
            _ => ApiReply::Unavailable(Cause::Billing),
        }
    }
}
