use std::time::Duration;

use placement::PresentityKey;
use sip::digest::{self, Algorithm, Credentials};

use crate::agent::Agent;
use crate::agent::testing::{agent, now};
use crate::api::{ApiReply, ApiRequest, ApiTicket, LogIn};
use crate::auth::Authorisation;
use crate::context::AgentOutput;

#[test]
fn a_session_with_a_newer_password_than_the_cached_one_lasts() {
    let mut agent = agent();

    let replies =
        [("old", "old"), ("new", "new"), ("old", "new")].map(|(used, valid)| check(&mut agent, used, valid));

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
    agent.handle_api(
        ApiTicket(1),
        ApiRequest::LogIn(LogIn { authorization, method, realm, source: String::new(), is_of_session: true }),
        now(),
    );
    let answer =
        Authorisation { ha1_md5: ha1(valid), cache: Duration::from_secs(60), ..Authorisation::allowed() };
    loop {
        match agent.poll_output().expect("a reply") {
            AgentOutput::Authorise { ticket, .. } => {
                agent.handle_authorisation(ticket, answer.clone(), now())
            }
            AgentOutput::Reply { reply, .. } => return reply,
            _ => {}
        }
    }
}
