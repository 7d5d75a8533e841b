//! The repeat key and the deadline of writes, and the causes of their refusals.

use std::time::{Duration, Instant};

use http_client::Method;
use serde_json::json;
use tonic::Status;

use crate::fake::{Api, FakeManager, LEVEL_3, LOG_TIME, TOKEN, until};

const SOURCE: &str = "/v1/presence/alice@vedette.test/sources/desk";

#[tokio::test]
async fn all_attempts_of_a_write_have_one_repeat_key_and_one_deadline() {
    let (one, other) = (FakeManager::start(LEVEL_3).await, FakeManager::start(LEVEL_3 + 1).await);
    one.refuse_writes(Status::deadline_exceeded("the result is unknown"));
    other.refuse_writes(Status::deadline_exceeded("the result is unknown"));
    let api = Api::start(&[&one.address, &other.address]).await;
    until("the log time is known", async || api.get("/readyz").await.status() == 200).await;

    let began = Instant::now();
    let (status, _) = api.ask(Method::PUT, SOURCE, TOKEN, &json!({"status": "away"})).await;

    assert_eq!(status, 504);
    assert!(began.elapsed() >= Duration::from_secs(4), "the deadline and the margin have passed");
    let [keys, deadlines] = ["vedette-repeat-key", "vedette-deadline"].map(|key| one.metadata(key));
    assert_eq!(keys, other.metadata("vedette-repeat-key"));
    assert_eq!(deadlines, other.metadata("vedette-deadline"));
    assert!(keys.len() == 1 && keys[0].len() == 32, "{keys:?}");
    let ahead = deadlines[0].parse::<u64>().unwrap() - LOG_TIME;
    assert!((3_500..8_000).contains(&ahead), "{ahead}");
}

#[tokio::test]
async fn each_write_has_its_own_repeat_key_and_no_deadline_without_a_log_time() {
    let (manager, api) = Api::with_manager().await;

    for _ in 0..2 {
        assert_eq!(api.ask(Method::PUT, SOURCE, TOKEN, &json!({"status": "away"})).await.0, 200);
    }

    let keys = manager.metadata("vedette-repeat-key");
    assert_ne!(keys[0], keys[1]);
    assert_eq!(manager.metadata("vedette-deadline"), ["", ""]);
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
        manager.refuse_writes(refusal.clone());

        let rule = json!({"watchers": ["bob@vedette.test"], "handling": "block"});
        let (status, body) = api.ask(Method::PUT, "/v1/rules/alice@vedette.test/bob", TOKEN, &rule).await;

        assert_eq!((status.as_u16(), body["error"].as_str()), (expected, Some(refusal.message())));
        assert!(body["hint"].as_str().unwrap().contains(hint), "{body}");
        assert_eq!(manager.metadata("vedette-repeat-key").len(), 1, "it is not repeated");
    }
}
