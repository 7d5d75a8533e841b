use placement::PresentityKey;
use sip::{Message, MessageLimits};

use crate::agent::testing::{Manager, agent, config, now};
use crate::auth::{Authorisation, BillingDecision, LoginFailure, LoginRefused};
use crate::context::AgentOutput;
use crate::values::LinkId;
use crate::values::tenants::{Tenant, Tenants};

fn register(authorization: &str) -> Message {
    let text = format!(
        "REGISTER sip:lab.test SIP/2.0\r\nVia: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bKd\r\n\
             Via: SIP/2.0/UDP 192.0.2.7:5062;branch=z9hG4bKp\r\nFrom: <sip:bob@lab.test>;tag=b\r\n\
             To: <sip:bob@lab.test>\r\nCall-ID: r\r\nCSeq: 1 REGISTER\r\nMax-Forwards: 69\r\n{authorization}\
             Content-Length: 0\r\n\r\n"
    );
    Message::parse(text.into(), &MessageLimits::default()).unwrap()
}

/// Returns the response and the reported reason for a digest that matches no HA1.
fn refused(authorisation: Authorisation) -> (String, LoginRefused) {
    let mut agent = agent();
    agent.handle_request(LinkId(1), register(""), now());
    let Some(AgentOutput::Respond { bytes, .. }) = agent.poll_output() else { panic!("no challenge") };
    let challenge = String::from_utf8_lossy(&bytes).into_owned();
    let nonce = challenge.split("nonce=\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    let authorization = format!(
        "Authorization: Digest username=\"bob\", realm=\"lab.test\", nonce=\"{nonce}\", uri=\"sip:lab.test\", \
             response=\"0\"\r\n"
    );
    agent.handle_request(LinkId(1), register(&authorization), now());
    let Some(AgentOutput::Authorise { ticket, .. }) = agent.poll_output() else { panic!("not asked") };
    agent.handle_authorisation(ticket, authorisation, now());
    let Some(AgentOutput::LoginRefused(refused)) = agent.poll_output() else { panic!("no reported login") };
    let Some(AgentOutput::Respond { bytes, .. }) = agent.poll_output() else { panic!("no answer") };
    (String::from_utf8_lossy(&bytes).into_owned(), refused)
}

#[test]
fn an_unknown_account_and_a_wrong_password_get_the_same_response_and_different_reported_reasons() {
    let denied = Authorisation {
        decision: BillingDecision::Deny,
        reason: "In Their SharedValues".into(),
        ..Authorisation::allowed()
    };
    let other = Authorisation { ha1_md5: "0".repeat(32), ..Authorisation::allowed() };
    let unknown_account = Authorisation { is_unknown: true, ha1_md5: "0".repeat(32), ..denied.clone() };

    let (wrong_password, why) = refused(other);
    assert!(wrong_password.starts_with("SIP/2.0 403 Forbidden\r\n"), "{wrong_password}");
    assert_eq!((why.why, &*why.account, &*why.call_id), (LoginFailure::WrongPassword, "bob@lab.test", "r"));
    let (unknown, why) = refused(unknown_account);
    assert_eq!((unknown, why.why), (wrong_password.clone(), LoginFailure::UnknownAccount));
    let (blocked, why) = refused(denied);
    assert_eq!(
        (blocked, why.why, &*why.reason),
        (wrong_password, LoginFailure::Denied, "In Their SharedValues")
    );
}

const BOB_OF_GLOBEX: &str = "Call-ID: watch\r\nP-Asserted-Identity: <sip:bob@globex.test>\r\n";

fn tenants() -> Tenants {
    let acme = Tenant { name: "acme".into(), domains: vec!["lab.test".into()], ..Tenant::default() };
    Tenants::new(vec![acme])
}

#[test]
fn a_watcher_of_another_tenant_is_refused_without_asking_billing() {
    let mut manager = Manager::start(config(false), None);
    manager.agent.env.set_customers(&["lab.test".to_owned()], &tenants());

    for presentity in ["alice", "nobody"] {
        manager.request(&format!("SUBSCRIBE sip:{presentity}@lab.test"), BOB_OF_GLOBEX, "");

        let refused = manager.response.starts_with("SIP/2.0 403 Presentity Of Another Tenant\r\n");
        assert!(refused && manager.questions.is_empty(), "{}", manager.response);
    }
    let colleague = BOB_OF_GLOBEX.replace("globex", "lab");
    assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", &colleague, ""), 200);
    assert_eq!(manager.questions.len(), 1);
}

#[test]
fn an_older_subscription_across_tenants_ends_at_its_next_refresh() {
    let mut manager = Manager::start(config(false), None);
    assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", BOB_OF_GLOBEX, ""), 200);
    let refresh = format!("To: {}\r\n{BOB_OF_GLOBEX}", manager.header("To"));

    manager.agent.env.set_customers(&["lab.test".to_owned()], &tenants());
    assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", &refresh, ""), 403);

    assert!(manager.sent.contains("Subscription-State: terminated;reason=rejected"), "{}", manager.sent);
    assert!(manager.agent.watchers(&PresentityKey::restored("alice@lab.test"), now()).is_empty());
}
