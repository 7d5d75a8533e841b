//! The idempotency key and the deadline of writes, and the causes of their refusals.

use std::time::{Duration, Instant};

use http_client::Method;
use serde_json::json;
use tonic::Status;

use crate::link::Fault;
use crate::manager::TestManager;
use crate::server::{Api, TOKEN, config};

const PUBLISH: &str = "Presence/Publish";
const SOURCE: &str = "/v1/presence/alice@vedette.test/sources/desk";

#[tokio::test]
async fn all_attempts_of_a_write_have_one_idempotency_key_and_one_deadline() {
    let [one, other] = TestManager::pair().await;
    one.link.fail(PUBLISH, Fault::LoseAnswer);
    other.link.fail(PUBLISH, Fault::LoseAnswer);
    let api = Api::start(&[&one.address, &other.address]).await;

    let before = one.status().await;
    let began = Instant::now();
    let (status, _) = api.ask(Method::PUT, SOURCE, TOKEN, &json!({"status": "away"})).await;

    assert_eq!(status, 504);
    assert!(began.elapsed() >= Duration::from_secs(4), "the deadline and the margin have passed");
    let [keys, deadlines] = ["vedette-repeat-key", "vedette-deadline"].map(|key| metadata(&one, key));
    assert_eq!(keys, metadata(&other, "vedette-repeat-key"));
    assert_eq!(deadlines, metadata(&other, "vedette-deadline"));
    assert!(keys.len() == 1 && keys[0].len() == 32, "{keys:?}");
    let ahead = deadlines[0].parse::<u64>().unwrap() - before.groups[0].log_time;
    assert!((2_500..8_000).contains(&ahead), "{ahead}");
    assert_eq!(one.changes().await, ["alice desk away"]);
}

#[tokio::test]
async fn a_write_that_arrives_after_its_504_does_not_replace_a_later_write() {
    let (manager, api) = Api::with_manager().await;
    let delayed = manager.link.hold(PUBLISH);
    let away = json!({"status": "away"});
    let ((status, _), ()) = tokio::join!(api.ask(Method::PUT, SOURCE, TOKEN, &away), delayed.arrived());
    api.operate(Method::PUT, SOURCE, json!({"status": "chat"})).await;

    let late = delayed.release().await;

    assert_eq!((status.as_u16(), late), (504, tonic::Code::Unavailable));
    assert_eq!(manager.changes().await, ["alice desk chat"]);
}

#[tokio::test]
async fn a_write_needs_the_log_time_and_has_its_own_idempotency_key() {
    let manager = TestManager::start().await;
    manager.link.fail("Admin/Status", Fault::Refuse(Status::unavailable("no member yet")));
    let api = Api::start_unprobed(config(&[&manager.address])).await;
    let away = json!({"status": "away"});

    assert_eq!(api.ask(Method::PUT, SOURCE, TOKEN, &away).await.0, 503);
    assert!(manager.link.calls(PUBLISH).is_empty());
    manager.link.repair("Admin/Status");
    for _ in 0..2 {
        assert_eq!(api.ask(Method::PUT, SOURCE, TOKEN, &away).await.0, 200);
    }

    let keys = metadata(&manager, "vedette-repeat-key");
    assert_ne!(keys[0], keys[1]);
    assert!(metadata(&manager, "vedette-deadline").iter().all(|deadline| !deadline.is_empty()));
}

#[tokio::test]
async fn a_refused_document_names_its_own_cause() {
    let mut level = Status::failed_precondition("rules need level 2");
    level.metadata_mut().insert("vedette-cause", "level".parse().unwrap());
    for (refusal, expected, hint) in [
        (level, 409, "finish the upgrade"),
        (Status::failed_precondition("the domain has too many documents"), 409, "remove what"),
        (Status::unavailable("billing does not answer"), 503, "ask again"),
    ] {
        let (manager, api) = Api::with_manager().await;
        manager.link.fail("Presence/SetDocument", Fault::Refuse(refusal.clone()));

        let rule = json!({"watchers": ["bob@vedette.test"], "handling": "block"});
        let (status, body) = api.ask(Method::PUT, "/v1/rules/alice@vedette.test/bob", TOKEN, &rule).await;

        assert_eq!((status.as_u16(), body["error"].as_str()), (expected, Some(refusal.message())));
        assert!(body["hint"].as_str().unwrap().contains(hint), "{body}");
        assert_eq!(manager.link.calls("Presence/SetDocument").len(), 1, "it is not repeated");
    }
}

/// Returns a value of the metadata of each `Publish`.
fn metadata(manager: &TestManager, key: &str) -> Vec<String> {
    manager.link.calls(PUBLISH).iter().map(|call| call.header(key).to_owned()).collect()
}
