//! The phones of a user, with their flows.

use http_client::{Method, StatusCode};
use serde_json::{Value, json};
use tonic::Status;

use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::server::{ALICE, Api, TENANT, TOKEN, until};

const OF_BOB: &str = "/v1/phones/bob@vedette.test";

#[tokio::test]
async fn a_phone_has_the_flow_that_its_owner_knows_and_an_unknown_flow_at_an_older_owner() {
    let [one, two] = TestManager::pair().await;
    let api = Api::start(&[&one.address, &two.address]).await;
    two.subscribe_bob().await;
    one.catch_up().await;

    let open = phone_with_flow(&api, "open").await;
    let owner = if open["subscriptions"][0]["owner_name"] == "m1" { &one } else { &two };
    owner.link.fail("Presence/Subscriptions", Fault::Refuse(Status::unimplemented("")));
    let unknown = phone_with_flow(&api, "unknown").await;

    let [key] = &open["subscriptions"].as_array().unwrap()[..] else { panic!("{open}") };
    assert_eq!(key["presentity"], "sip:alice@vedette.test");
    assert_eq!((&key["is_due"], &key["last_notify"]), (&json!(false), &json!("accepted")));
    let [key] = &unknown["subscriptions"].as_array().unwrap()[..] else { panic!("{unknown}") };
    assert_eq!((&key["call_id"], key.get("is_due")), (&json!("SUBSCRIBE-of-bob"), None));
}

#[tokio::test]
async fn only_the_administrators_of_a_user_see_the_phones_and_only_the_operator_their_dispatchers() {
    let (manager, api) = Api::with_setup(Setup::with_globex()).await;
    manager.subscribe_bob().await;
    let get = async |token: &str, path: &str| api.ask(Method::GET, path, token, &Value::Null).await;

    let (_, of_operator) = get(TOKEN, OF_BOB).await;
    let (_, of_tenant) = get(TENANT, OF_BOB).await;

    assert!(of_operator["phones"][0]["dispatcher"].as_str().unwrap().contains(':'), "{of_operator}");
    assert_eq!(of_tenant["phones"][0]["dispatcher"], "");
    assert_eq!(get(TENANT, "/v1/phones/erin@globex.test").await.0, StatusCode::FORBIDDEN);
    assert_eq!(get(ALICE, "/v1/phones/alice@vedette.test").await.0, StatusCode::FORBIDDEN);
    assert_eq!(api.get(OF_BOB).await.status(), StatusCode::UNAUTHORIZED);
}

/// Waits until bob's phone has this flow, and returns the phone.
async fn phone_with_flow(api: &Api, flow: &str) -> Value {
    let mut phone = Value::Null;
    until(flow, async || {
        phone = api.operate(Method::GET, OF_BOB, Value::Null).await["phones"][0].clone();
        phone["flow"] == flow
    })
    .await;
    phone
}
