//! Failed logins. Clients get the same response for an unknown account, a wrong password and a denial; only the
//! operator gets the reason.

use crate::agent::pending::ClientRequest;
use crate::agent::{Agent, Output};
use crate::auth::{Authorisation, AuthorisationRequest, Decision, LoginFailure, LoginRefused};
use crate::requests::responses::Refusal;

impl Agent {
    /// Reports why a request with digest credentials was refused, if because of its digest or account.
    pub(crate) fn note_login(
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
        self.outputs.push_back(Output::LoginRefused(LoginRefused {
            account: question.subject.account.clone(),
            source: client.source.clone(),
            call_id: client.request.call_id().to_owned(),
            why,
            reason: authorisation.reason.clone(),
        }));
    }
}

#[cfg(test)]
mod tests {
    use sip::{Limits, Message};

    use super::*;
    use crate::agent::LinkId;
    use crate::agent::testing::{agent, now};

    fn register(authorization: &str) -> Message {
        let text = format!(
            "REGISTER sip:lab.test SIP/2.0\r\nVia: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bKd\r\n\
             Via: SIP/2.0/UDP 192.0.2.7:5062;branch=z9hG4bKp\r\nFrom: <sip:bob@lab.test>;tag=b\r\n\
             To: <sip:bob@lab.test>\r\nCall-ID: r\r\nCSeq: 1 REGISTER\r\nMax-Forwards: 69\r\n{authorization}\
             Content-Length: 0\r\n\r\n"
        );
        Message::parse(text.into(), &Limits::default()).unwrap()
    }

    /// Returns the response and the reported reason for a digest that matches no HA1.
    fn refused(authorisation: Authorisation) -> (String, LoginRefused) {
        let mut agent = agent();
        agent.handle_request(LinkId(1), register(""), now());
        let Some(Output::Respond { bytes, .. }) = agent.poll_output() else { panic!("no challenge") };
        let challenge = String::from_utf8_lossy(&bytes).into_owned();
        let nonce = challenge.split("nonce=\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
        let authorization = format!(
            "Authorization: Digest username=\"bob\", realm=\"lab.test\", nonce=\"{nonce}\", uri=\"sip:lab.test\", \
             response=\"0\"\r\n"
        );
        agent.handle_request(LinkId(1), register(&authorization), now());
        let Some(Output::Authorise { ticket, .. }) = agent.poll_output() else { panic!("not asked") };
        agent.handle_authorisation(ticket, authorisation, now());
        let Some(Output::LoginRefused(refused)) = agent.poll_output() else { panic!("no reported login") };
        let Some(Output::Respond { bytes, .. }) = agent.poll_output() else { panic!("no answer") };
        (String::from_utf8_lossy(&bytes).into_owned(), refused)
    }

    #[test]
    fn an_unknown_account_and_a_wrong_password_get_the_same_response_and_different_reported_reasons() {
        let denied = Authorisation {
            decision: Decision::Deny,
            reason: "In Their SharedValues".into(),
            ..Authorisation::allowed()
        };
        let other = Authorisation { ha1_md5: "0".repeat(32), ..Authorisation::allowed() };
        let unknown_account = Authorisation { is_unknown: true, ha1_md5: "0".repeat(32), ..denied.clone() };

        let (wrong_password, why) = refused(other);
        assert!(wrong_password.starts_with("SIP/2.0 403 Forbidden\r\n"), "{wrong_password}");
        assert_eq!(
            (why.why, &*why.account, &*why.call_id),
            (LoginFailure::WrongPassword, "bob@lab.test", "r")
        );
        let (unknown, why) = refused(unknown_account);
        assert_eq!((unknown, why.why), (wrong_password.clone(), LoginFailure::UnknownAccount));
        let (blocked, why) = refused(denied);
        assert_eq!(
            (blocked, why.why, &*why.reason),
            (wrong_password, LoginFailure::Denied, "In Their SharedValues")
        );
    }
}
