//! Finishes an upgrade over HTTP.

use cluster::LEVEL;
use http_client::{Method, StatusCode};
use prost::Message;
use proto::v1;
use serde_json::Value;

use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::server::{ALICE, Api, TOKEN};

async fn finish(api: &Api, token: Option<&str>) -> (StatusCode, Value) {
    api.ask(Method::POST, "/v1/upgrade/finish", token, &Value::Null).await
}

#[tokio::test]
async fn a_manager_of_the_newer_release_is_found() {
    let [older, newer] = TestManager::pair().await;
    lacks_upgrades(&older);
    let unfinished = v1::UpgradeStatus { level: LEVEL - 1, next: LEVEL, ..Default::default() };
    newer.link.fail("Admin/Upgrade", Fault::Answer(vec![unfinished.encode_to_vec()], tonic::Status::ok("")));
    let api = Api::start(&[&older.address, &newer.address]).await;

    // Requests go to the managers in turn.
    for _ in 0..2 {
        let status: Value = api.get("/v1/upgrade").await.json().await.unwrap();
        assert_eq!(status["level"], LEVEL - 1);
    }
    for _ in 0..2 {
        let (status, body) = finish(&api, Some(TOKEN)).await;
        assert_eq!((status, &body["level"]), (StatusCode::OK, &LEVEL.into()));
    }
}

#[tokio::test]
async fn a_member_that_prevents_the_end_is_named_with_a_remedy() {
    let managers = TestManager::cluster([LEVEL, LEVEL - 1].map(Setup::at_level)).await;
    let api = Api::start(&[&managers[0].address]).await;

    let (status, body) = finish(&api, Some(TOKEN)).await;
    managers.iter().for_each(lacks_upgrades);
    let all_older = finish(&api, Some(TOKEN)).await;

    assert!(status == StatusCode::CONFLICT && body["error"].as_str().unwrap().contains("m2"), "{body}");
    assert!(body["hint"].as_str().unwrap().contains("start the newer release"), "{body}");
    assert_eq!(all_older.0, StatusCode::NOT_IMPLEMENTED);
}

#[tokio::test]
async fn only_the_operator_finishes_an_upgrade() {
    let (_manager, api) = Api::with_manager().await;

    assert_eq!(finish(&api, None).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(finish(&api, Some(ALICE)).await.0, StatusCode::FORBIDDEN);
}

fn lacks_upgrades(manager: &TestManager) {
    for method in ["Admin/Upgrade", "Admin/FinishUpgrade"] {
        manager.link.fail(method, Fault::Refuse(tonic::Status::unimplemented("")));
    }
}
