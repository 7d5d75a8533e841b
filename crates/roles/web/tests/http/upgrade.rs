//! Finishes an upgrade over HTTP.

use http_client::{Method, StatusCode};
use serde_json::Value;

use crate::fake::{ALICE, Api, FakeManager, OLDER, PREVENTED, TOKEN};

async fn finish(api: &Api, token: Option<&str>) -> (StatusCode, Value) {
    api.ask(Method::POST, "/v1/upgrade/finish", token, &Value::Null).await
}

#[tokio::test]
async fn a_manager_of_the_newer_release_is_found() {
    let (older, newer) = (FakeManager::start(OLDER).await, FakeManager::start(1).await);
    let api = Api::start(&[&older.address, &newer.address]).await;

    // Requests go to the managers in turn.
    for _ in 0..2 {
        let status: Value = api.get("/v1/upgrade").await.json().await.unwrap();
        assert_eq!((&status["level"], &status["next"]), (&1.into(), &2.into()));
    }
    for _ in 0..2 {
        let (status, body) = finish(&api, Some(TOKEN)).await;
        assert_eq!((status, &body["level"]), (StatusCode::OK, &2.into()));
    }
}

#[tokio::test]
async fn a_member_that_prevents_the_end_is_named_with_a_remedy() {
    let (older, prevented) = (FakeManager::start(OLDER).await, FakeManager::start(PREVENTED).await);

    let (status, body) = finish(&Api::start(&[&prevented.address]).await, Some(TOKEN)).await;
    let all_older = finish(&Api::start(&[&older.address]).await, Some(TOKEN)).await;

    assert_eq!((status, &body["error"]), (StatusCode::CONFLICT, &"m2 runs an older release".into()));
    assert!(body["hint"].as_str().unwrap().contains("start the newer release"), "{body}");
    assert_eq!(all_older.0, StatusCode::NOT_IMPLEMENTED);
}

#[tokio::test]
async fn only_the_operator_finishes_an_upgrade() {
    let (_manager, api) = Api::with_manager().await;

    assert_eq!(finish(&api, None).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(finish(&api, Some(ALICE)).await.0, StatusCode::FORBIDDEN);
}
