//! Lists and changes the members over HTTP.

use http_client::{Method, StatusCode};
use serde_json::{Value, json};
use tonic::Status;

use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::server::{ALICE, Api, TOKEN, config, until};

#[tokio::test]
async fn a_member_is_drained_removed_and_resumed_by_its_name() {
    let [manager, _second, _third] = TestManager::cluster([Setup::default(); 3]).await;
    let api = Api::start(&[&manager.address]).await;

    for (method, path, state) in [
        (Method::POST, "/v1/members/m2/drain", "drain"),
        (Method::PUT, "/v1/members/m2", "voter"),
        (Method::DELETE, "/v1/members/m2", "leaving"),
    ] {
        // A change is refused while a member is slow to answer.
        until(path, async || api.ask(method.clone(), path, TOKEN, &json!(null)).await.0 == StatusCode::OK)
            .await;

        until(state, async || {
            // The list is refused while the leadership moves.
            let (_, listed) = api.ask(Method::GET, "/v1/members", TOKEN, &json!(null)).await;
            let mut members = listed["members"].as_array().into_iter().flatten();
            members
                .any(|member| member["name"] == "m2" && member["state"].as_str().unwrap().starts_with(state))
        })
        .await;
    }
}

#[tokio::test]
async fn impossible_changes_are_refused_with_the_reason_and_only_the_operator_may_change() {
    let (_manager, api) = Api::with_manager().await;

    let last = api.ask(Method::DELETE, "/v1/members/m1", TOKEN, &json!(null)).await;
    let unknown = api.ask(Method::DELETE, "/v1/members/m8", TOKEN, &json!(null)).await;
    let not_allowed = api.ask(Method::DELETE, "/v1/members/m2", ALICE, &json!(null)).await;

    assert_eq!(last.0, StatusCode::CONFLICT);
    assert!(last.1["error"].as_str().unwrap().contains("m1 is the last manager"), "{}", last.1);
    assert_eq!(unknown.0, StatusCode::NOT_FOUND);
    assert!(unknown.1["hint"].as_str().unwrap().contains("/v1/members"), "{}", unknown.1);
    assert_eq!(not_allowed.0, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn a_split_names_the_next_group_and_is_refused_for_a_group_without_slots() {
    let (_manager, api) = Api::with_manager().await;
    let split = async |body: Value| api.ask(Method::POST, "/v1/groups", TOKEN, &body).await;

    assert_eq!(split(json!({ "split_from": 0 })).await.0, StatusCode::BAD_REQUEST);
    assert_eq!(split(json!({ "split_from": 7 })).await.0, StatusCode::NOT_FOUND);
    assert_eq!(split(json!({ "group": 1 })).await.0, StatusCode::BAD_REQUEST);
    assert_eq!(split(json!({})).await, (StatusCode::ACCEPTED, json!({ "group": 1, "child": 2 })));
}

#[tokio::test]
async fn the_status_has_a_member_that_no_probe_has_reached_yet() {
    let [first, _second] = TestManager::pair().await;
    first.link.fail("Admin/Status", Fault::Refuse(Status::unavailable("no member yet")));
    let api = Api::start_unprobed(config(&[&first.address])).await;
    // The first requests probe by themselves.
    for _ in 0..2 {
        api.get("/v1/status").await;
    }

    first.link.repair("Admin/Status");
    let status: Value = api.get("/v1/status").await.json().await.unwrap();

    assert_eq!(status["managers"][1]["status"]["name"], "m2", "{status}");
}
