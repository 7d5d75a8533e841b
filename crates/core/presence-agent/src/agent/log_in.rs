//! Checks the digest credentials of HTTP clients (RFC 7616) with billing, like those of phones.

use placement::PresentityKey;

use crate::agent::Agent;
use crate::api::{ApiReply, ApiTicket, Cause, LogIn};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::context::pending::AuthorisationPurpose;
use crate::requests::responses::Refusal;
use crate::values::Now;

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
        if request.is_of_session {
            self.authoriser.doubt_cached_password(&request, &question, now.monotonic);
        }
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use sip::digest::{self, Algorithm, Credentials};

    use super::*;
    use crate::agent::testing::{agent, now};
    use crate::context::Output;

    #[test]
    fn a_session_with_a_newer_password_than_the_cached_one_lasts() {
        let mut agent = agent();

        let replies = [("old", "old"), ("new", "new"), ("old", "new")]
            .map(|(used, valid)| check(&mut agent, used, valid));

        let bob = || ApiReply::LoggedIn(PresentityKey::restored("bob@lab.test"));
        assert_eq!(replies, [bob(), bob(), ApiReply::WrongCredentials]);
    }

    /// Checks a session that began with the password `used`, while billing has the password `valid`.
    fn check(agent: &mut Agent, used: &str, valid: &str) -> ApiReply {
        let ha1 = |password| digest::ha1(Algorithm::Md5, "bob", "lab.test", password);
        let header = |response: &str| {
            format!(r#"Digest username="bob", realm="lab.test", nonce="n", uri="/", response="{response}""#)
        };
        let response =
            digest::response(&Credentials::parse(header("0").as_bytes()).unwrap(), "GET", &ha1(used), b"");
        let (authorization, method, realm) = (header(&response.unwrap()), "GET".into(), "lab.test".into());
        agent.log_in(
            ApiTicket(1),
            LogIn { authorization, method, realm, source: String::new(), is_of_session: true },
            now(),
        );
        let answer =
            Authorisation { ha1_md5: ha1(valid), cache: Duration::from_secs(60), ..Authorisation::allowed() };
        loop {
            match agent.poll_output().expect("a reply") {
                Output::Authorise { ticket, .. } => agent.handle_authorisation(ticket, answer.clone(), now()),
                Output::Reply { reply, .. } => return reply,
                _ => {}
            }
        }
    }
}
