//! Checks the digest credentials of HTTP clients (RFC 7616) with billing, like those of phones.

use placement::PresentityKey;

use crate::agent::pending::AuthorisationPurpose;
use crate::agent::{Agent, Now};
use crate::api::{ApiReply, ApiTicket, LogIn};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::requests::responses::Refusal;

impl Agent {
    /// Replies with the main address of the account with these credentials, or with challenges.
    pub fn log_in(&mut self, ticket: ApiTicket, request: LogIn, now: Now) {
        if !self.accepts_requests() {
            return self.reply(ticket, ApiReply::Unavailable);
        }
        let claim = match self.authenticator.claim_of_program(&request, now) {
            Ok(claim) => claim,
            Err(Refusal::Challenge(challenges)) => {
                return self.reply(ticket, ApiReply::Challenge(challenges));
            }
            Err(_) => return self.reply(ticket, ApiReply::WrongCredentials),
        };
        let question = AuthorisationRequest::of_publisher(&claim.account, claim.proof, &request.realm);
        self.request_authorisation(AuthorisationPurpose::LogIn { ticket, request }, question, now);
    }

    pub(crate) fn handle_log_in(
        &mut self,
        ticket: ApiTicket,
        request: &LogIn,
        question: &AuthorisationRequest,
        authorisation: &Authorisation,
    ) {
        let reply = match self.authenticator.evaluate_log_in(request, question, authorisation) {
            Ok(()) => ApiReply::LoggedIn(PresentityKey::restored(authorisation.account(question))),
            Err(Refusal::WrongCredentials) => ApiReply::WrongCredentials,
            Err(Refusal::Denied { reason, .. }) => ApiReply::Denied(reason),
            Err(_) => ApiReply::Unavailable,
        };
        self.reply(ticket, reply);
    }
}
