//! A billing server behind the adapter: unavailable, slow, faulty, restarted.

use proto::v1::{AuthoriseRequest, AuthoriseResponse, Decision, Proof};
use tonic::{Code, Status};

use super::fake_billing::{FakeBilling, verify};
use super::{Manager, next_change, subscribe};

async fn start() -> (FakeBilling, Manager) {
    let billing = FakeBilling::start();
    let manager = Manager::before(billing.source()).await;
    (billing, manager)
}

#[tokio::test]
async fn an_answer_is_returned_and_cached() {
    let (billing, manager) = start().await;
    billing.answers(Ok(AuthoriseResponse { tenant: "acme".into(), max_subscriptions: 7, ..verify(600) }));

    let answer = manager.ask(subscribe("alice")).await.unwrap();
    let again = manager.ask(subscribe("alice")).await.unwrap();

    assert_eq!((answer.decision(), answer.max_expires), (Decision::Verify, 600));
    assert_eq!((again.tenant.as_str(), again.max_subscriptions, billing.calls()), ("acme", 7, 1));
}

#[tokio::test]
async fn an_answer_of_a_billing_that_verifies_digests_is_valid_for_one_digest() {
    let (billing, manager) = start().await;
    let allow = Decision::Allow.into();
    billing.answers(Ok(AuthoriseResponse { decision: allow, cache_seconds: 60, ..Default::default() }));

    let answer = manager.ask(subscribe("alice")).await.unwrap();
    let mut other = subscribe("alice");
    other.digest.as_mut().unwrap().nonce = "other".into();
    billing.answers(Ok(AuthoriseResponse { decision: Decision::Deny.into(), ..Default::default() }));

    assert_eq!((answer.decision(), answer.ha1_md5.as_str()), (Decision::Allow, ""));
    assert_eq!(manager.ask(other).await.unwrap().decision(), Decision::Deny);
    assert_eq!(manager.ask(subscribe("alice")).await.unwrap().decision(), Decision::Allow);
}

#[tokio::test]
async fn cached_answers_are_used_until_billing_is_back() {
    let mut billing = FakeBilling::start();
    let manager = Manager::before(billing.source()).await;
    let mut changes = manager.follow().await;
    billing.followed(1).await;
    manager.ask(subscribe("alice")).await.unwrap();

    billing.kill();
    let dialog = AuthoriseRequest { proof: Proof::Dialog.into(), ..subscribe("dave") };
    for unknown in [subscribe("carol"), dialog] {
        assert_eq!(manager.ask(unknown).await.unwrap_err().code(), Code::Unavailable);
    }
    assert_eq!(manager.ask(subscribe("alice")).await.unwrap().max_expires, 1);

    billing.answers(Ok(verify(2)));
    billing.restart();
    assert!(next_change(&mut changes).await.unwrap().all, "what changed meanwhile was not heard");
    for account in ["alice", "carol"] {
        assert_eq!(manager.ask(subscribe(account)).await.unwrap().max_expires, 2);
    }
}

#[tokio::test]
async fn a_changed_account_is_removed_from_the_cache_and_forwarded() {
    let (billing, manager) = start().await;
    let mut changes = [manager.follow().await, manager.follow().await];
    billing.followed(1).await;
    manager.ask(subscribe("alice")).await.unwrap();
    manager.ask(subscribe("carol")).await.unwrap();

    billing.answers(Ok(AuthoriseResponse { decision: Decision::Deny.into(), ..verify(0) }));
    billing.tells("alice");

    for changes in &mut changes {
        let next_change = next_change(changes).await.unwrap();
        assert_eq!((next_change.accounts, next_change.all), (vec!["sip:alice@vedette.test".into()], false));
    }
    assert_eq!(manager.ask(subscribe("alice")).await.unwrap().decision(), Decision::Deny);
    assert_eq!(manager.ask(subscribe("carol")).await.unwrap().decision(), Decision::Verify);
}

#[tokio::test]
async fn a_billing_without_changes_is_supported() {
    let billing = FakeBilling::without_changes();
    let manager = Manager::before(billing.source()).await;
    let _changes = manager.follow().await;

    manager.ask(subscribe("alice")).await.unwrap();
    manager.ask(subscribe("alice")).await.unwrap();

    assert_eq!(billing.calls(), 1);
}

#[tokio::test]
async fn wrong_answers_admit_no_client() {
    let (billing, manager) = start().await;
    let said = |decision: Decision| AuthoriseResponse { decision: decision.into(), ..verify(1) };
    let lies = [
        Ok(AuthoriseResponse::default()),
        Ok(AuthoriseResponse { decision: 99, ..verify(1) }),
        Ok(AuthoriseResponse { ha1_md5: String::new(), ..said(Decision::Verify) }),
        Ok(AuthoriseResponse { ha1_md5: "secret".into(), ..said(Decision::Allow) }),
        Ok(AuthoriseResponse { tenant: "t".repeat(65), ..said(Decision::Verify) }),
        Ok(AuthoriseResponse { sip_reason: "x".repeat(100_000), ..said(Decision::Deny) }),
        Err(Status::internal("database gone")),
        Err(Status::unimplemented("not here")),
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        let next_change = format!("{lie:?}").chars().take(200).collect::<String>();
        billing.answers(lie);

        let answer = manager.ask(subscribe(&format!("u{number}"))).await;

        assert_eq!(answer.unwrap_err().code(), Code::Unavailable, "{next_change}");
    }
    billing.answers(Ok(verify(1)));
    assert!(manager.ask(subscribe("alice")).await.is_ok(), "the breaker is closed");
}

#[tokio::test]
async fn a_request_that_billing_finds_malformed_is_denied() {
    let (billing, manager) = start().await;
    billing.answers(Err(Status::invalid_argument("what?")));

    let answer = manager.ask(subscribe("alice")).await.unwrap();

    assert_eq!((answer.decision(), answer.sip_status), (Decision::Deny, 403));
}

#[tokio::test]
async fn the_denial_of_an_unknown_account_is_cached_for_every_digest() {
    let (billing, manager) = start().await;
    manager.ask(subscribe("alice")).await.unwrap();
    let unknown =
        AuthoriseResponse { decision: Decision::Deny.into(), sip_status: 404, ..Default::default() };
    billing.answers(Ok(AuthoriseResponse { cache_seconds: 60, ..unknown }));

    for nonce in ["one", "other"] {
        let mut guess = subscribe("mallory");
        guess.digest.as_mut().unwrap().nonce = nonce.into();
        let answer = manager.ask(guess).await.unwrap();
        assert_eq!((answer.decision(), answer.unknown_account), (Decision::Deny, true));
    }

    assert_eq!(billing.calls(), 2, "one for alice, one for mallory");
}

#[tokio::test]
async fn an_address_is_unknown_if_an_older_billing_answers_404_about_it() {
    let (billing, manager) = start().await;
    let denial = AuthoriseResponse { decision: Decision::Deny.into(), sip_status: 404, ..Default::default() };
    billing.answers(Ok(denial));

    assert!(manager.ask(super::whose("nobody")).await.unwrap().unknown_account);
    assert!(!manager.ask(subscribe("alice")).await.unwrap().unknown_account, "billing may check digests");
}

#[tokio::test]
async fn what_billing_knows_of_addresses_reaches_the_manager() {
    let (billing, manager) = start().await;
    let (addresses, presentity_tenant) = (vec!["sip:101@vedette.test".to_owned()], "acme".to_owned());
    let response = AuthoriseResponse { addresses, presentity_tenant, unknown_presentity: true, ..verify(1) };
    billing.answers(Ok(response.clone()));

    assert_eq!(manager.ask(subscribe("alice")).await.unwrap(), response);
}
