//! Stored tokens at every door, the roles reception and screen, and the actor of writes.

use http_client::{Method, StatusCode};
use prost::Message;
use proto::v1::{AddPassRequest, AuditEntry, PublishRequest, SetDocumentRequest, WatchRequest};
use rpc::v1::presence_client::PresenceClient;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use sip::Rate;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};
use web::{ApiConfig, Rates};

use crate::manager::TestManager;
use crate::server::{ALICE, Api, MAX_WAIT, TENANT, TOKEN, config};

const PRESENCE: &str = "/v1/presence/alice@vedette.test";
const PORTAL: &str = "/v1/presence/alice@vedette.test/sources/portal";
const XCAP: &str = "/xcap-root/pres-rules/users/sip:alice@vedette.test/index";

#[tokio::test]
async fn a_token_is_shown_once_stored_as_a_hash_and_refused_by_every_instance_after_its_revocation() {
    let (manager, api) = Api::with_manager().await;
    let other = Api::start(&[&manager.address]).await;

    let token = new_token(&api, "administrator").await;

    assert!(token.starts_with("vdt_") && token.len() == 47, "{token}");
    let stored: AddPassRequest = manager.link.calls("People/AddPass")[0].message();
    assert_eq!(stored.pass.unwrap().key[..], Sha256::digest(&token)[..]);
    let (_, listed) = api.ask(Method::GET, "/v1/tokens", TENANT, &Value::Null).await;
    assert_eq!(
        (&listed["tokens"][0]["created_by"], listed["tokens"][0].get("token")),
        (&json!("operator"), None)
    );
    assert_eq!(status(&other, Method::PUT, PORTAL, &token).await, 200);
    assert_eq!(status(&other, Method::GET, "/v1/members", &token).await, 403);

    assert_eq!(status(&api, Method::DELETE, "/v1/tokens/administrator", TOKEN).await, 200);

    assert_eq!(manager.link.calls("People/Reach").len(), 2);
    for path in [PRESENCE, XCAP, "/v1/events?presentity=alice@vedette.test"] {
        assert_eq!(status(&other, Method::GET, path, &token).await, 401, "{path}");
    }
}

#[tokio::test]
async fn the_streams_of_a_revoked_token_end() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "Lunch").await;
    api.show_only_availability("alice").await;
    let (administrator, screen) = (new_token(&api, "administrator").await, new_token(&api, "screen").await);
    let events = api
        .http
        .get(api.url("/v1/events?presentity=alice@vedette.test"))
        .bearer_auth(&screen)
        .send()
        .await
        .unwrap();
    let watch = WatchRequest { presentity: "alice@vedette.test".into(), ..Default::default() };
    let mut states = grpc(&api).await.watch(with_token(watch, &administrator)).await.unwrap().into_inner();
    states.message().await.unwrap();

    for name in ["administrator", "screen"] {
        api.operate(Method::DELETE, &format!("/v1/tokens/{name}"), Value::Null).await;
    }

    assert_eq!(timeout(MAX_WAIT, states.message()).await.unwrap().unwrap_err().code(), Code::Unauthenticated);
    let events = timeout(MAX_WAIT, events.text()).await.unwrap().unwrap();
    assert!(events.matches("data:").count() == 1 && !events.contains("Lunch"), "{events}");
}

#[tokio::test]
async fn wrong_stored_tokens_are_throttled_and_lock_out_no_right_token() {
    let manager = TestManager::start().await;
    let rates = Rates { failures: Rate { per_second: 1e-3, burst: 2 }, ..Rates::default() };
    let api = Api::start_with(ApiConfig { rates, ..config(&[&manager.address]) }).await;
    let token = new_token(&api, "administrator").await;

    for expected in [401, 401, 429] {
        assert_eq!(status(&api, Method::GET, PRESENCE, "vdt_wrong").await, expected);
    }

    assert_eq!(status(&api, Method::GET, PRESENCE, &token).await, 200);
}

#[tokio::test]
async fn a_server_without_configured_tokens_checks_stored_tokens() {
    let (manager, api) = Api::with_manager().await;
    let token = new_token(&api, "administrator").await;

    let api = Api::start_with(ApiConfig { tokens: Vec::new(), ..config(&[&manager.address]) }).await;

    assert_eq!(status(&api, Method::PUT, PORTAL, &token).await, 200);
    assert_eq!(status(&api, Method::GET, PRESENCE, "vdt_wrong").await, 401);
}

#[tokio::test]
async fn the_end_of_a_token_is_checked() {
    let (_manager, api) = Api::with_manager().await;
    let made = async |mut fields: Value| {
        (fields["name"], fields["role"]) =
            (json!("lobby"), fields.get("role").cloned().unwrap_or(json!("screen")));
        api.ask(Method::POST, "/v1/tokens", TOKEN, &fields).await
    };

    assert_eq!(made(json!({ "ends": "2100-01-31" })).await.1["ends"], "2100-02-01T00:00:00.000Z");
    let (_, past) = made(json!({ "ends": "1960-01-01" })).await;
    assert_eq!(past["error"], "the end is in the past");
    for wrong in [
        json!({ "ends": "soon" }),
        json!({ "ends": "2100-01-01", "expires": 5 }),
        json!({ "expires": 1e15 }),
        json!({ "role": "king" }),
    ] {
        assert_eq!(made(wrong.clone()).await.0, StatusCode::BAD_REQUEST, "{wrong}");
    }
}

#[tokio::test]
async fn reception_and_screens_read_only_the_view_that_the_rules_give() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "Lunch").await;
    api.show_only_availability("alice").await;
    api.block_watchers("bob").await;

    for role in ["reception", "screen"] {
        let token = new_token(&api, role).await;

        let (_, state) =
            api.ask(Method::GET, &format!("{PRESENCE}?consistent=true"), &*token, &Value::Null).await;

        assert_eq!(
            (&state["basic"], &state["notes"], &state["position"]),
            (&json!("open"), &json!([]), &json!("0.0")),
            "{role}"
        );
        let of_alice = ["watchers", "history", "rules", "call-rules", "calendars", "lists", "people"]
            .map(|path| format!("/v1/{path}/alice@vedette.test"));
        let others = [
            "/v1/presence/bob@vedette.test",
            "/v1/presence/eve@other.test",
            "/v1/events?presentity=bob@vedette.test",
            "/v1/presence/alice@vedette.test/sources",
            "/v1/people/alice@vedette.test/export",
            "/v1/people/alice@vedette.test/sessions",
            "/v1/history",
            "/v1/status",
            "/v1/tokens",
            "/v1/audit",
            XCAP,
        ];
        for path in of_alice.iter().map(String::as_str).chain(others) {
            assert_eq!(status(&api, Method::GET, path, &token).await, 403, "{role} {path}");
        }
    }
    assert_eq!(manager.streams().await, 0);
}

#[tokio::test]
async fn reception_sets_chosen_statuses_and_a_screen_sets_nothing() {
    let (manager, api) = Api::with_manager().await;
    api.block_watchers("bob").await;
    let (reception, screen) = (new_token(&api, "reception").await, new_token(&api, "screen").await);

    for (method, path) in [
        (Method::PUT, "/v1/presence/alice@vedette.test/sources/calendar"),
        (Method::DELETE, "/v1/presence/alice@vedette.test/sources/calendar"),
        (Method::PUT, "/v1/presence/bob@vedette.test/sources/portal"),
        (Method::DELETE, "/v1/history/alice@vedette.test"),
        (Method::DELETE, "/v1/call-rules/alice@vedette.test"),
        (Method::DELETE, "/v1/people/alice@vedette.test"),
    ] {
        assert_eq!(status(&api, method, path, &reception).await, 403, "{path}");
    }
    let contacts = json!({ "status": "away", "contacts": [{ "uri": "tel:+4930123456" }] });
    assert_eq!(api.ask(Method::PUT, PORTAL, &*reception, &contacts).await.0, 403);
    assert_eq!(status(&api, Method::PUT, PORTAL, &screen).await, 403);
    assert_eq!(manager.changes().await, [""; 0]);

    assert_eq!(status(&api, Method::PUT, PORTAL, &reception).await, 200);
    assert_eq!(status(&api, Method::DELETE, PORTAL, &reception).await, 200);
}

#[tokio::test]
async fn the_stored_token_of_a_user_opens_that_user_alone() {
    let (_manager, api) = Api::with_manager().await;

    api.add_person("alice", "Alice").await;
    let token = new_token(&api, "user").await;

    assert_eq!(status(&api, Method::PUT, PORTAL, &token).await, 200);
    for path in
        ["/v1/presence/bob@vedette.test", "/v1/people/bob@vedette.test/export", "/v1/tokens", "/v1/tenants"]
    {
        assert_eq!(status(&api, Method::GET, path, &token).await, 403, "{path}");
    }
}

#[tokio::test]
async fn every_write_names_who_made_it_through_which_door() {
    let (manager, api) = Api::with_manager().await;
    let token = new_token(&api, "administrator").await;
    let publish = PublishRequest {
        presentity: "alice@vedette.test".into(),
        source: "portal".into(),
        status: "away".into(),
        ..Default::default()
    };
    let rules = r#"<ruleset xmlns="urn:ietf:params:xml:ns:common-policy"/>"#;

    status(&api, Method::PUT, PORTAL, ALICE).await;
    let as_ctl = api.http.put(api.url(PORTAL)).header("user-agent", "vedette-ctl/1.0").bearer_auth(TOKEN);
    as_ctl.json(&json!({ "status": "away" })).send().await.unwrap();
    grpc(&api).await.publish(with_token(publish, &token)).await.unwrap();
    let by_xcap =
        api.http.put(api.url(XCAP)).header("content-type", "application/auth-policy+xml").bearer_auth(TENANT);
    by_xcap.body(rules).send().await.unwrap();

    let calls =
        ["Presence/Publish", "Presence/SetDocument"].map(|method| manager.link.calls(method)).concat();
    let actors = calls.into_iter().map(|call| {
        let metadata = tonic::metadata::MetadataMap::from_headers(call.headers);
        AuditEntry::decode(metadata.get_bin("vedette-actor-bin").unwrap().to_bytes().unwrap()).unwrap()
    });
    let actors: Vec<_> =
        actors.map(|actor| format!("{}, {}, {}", actor.who, actor.door, actor.client)).collect();
    let expected = [
        "token of alice@vedette.test, api",
        "operator, ctl",
        "token administrator, grpc",
        "token of vedette.test, xcap",
    ];
    assert_eq!(actors, expected.map(|actor| format!("{actor}, 127.0.0.1")));
}

#[tokio::test]
async fn a_stored_token_may_send_a_large_document_over_grpc() {
    let (_manager, api) = Api::with_manager().await;
    let token = new_token(&api, "administrator").await;
    let document = vec![b' '; 200_000].into();
    let large = SetDocumentRequest {
        presentity: "alice@vedette.test".into(),
        name: "pres-rules".into(),
        document,
        ..Default::default()
    };
    let code = async |token| {
        grpc(&api)
            .await
            .set_document(with_token(large.clone(), token))
            .await
            .err()
            .map(|status| status.code())
    };

    assert_ne!(code(&token).await, Some(Code::OutOfRange));
    assert_eq!(code("vdt_wrong").await, Some(Code::OutOfRange));
}

/// Makes a token with the name of its role.
pub async fn new_token(api: &Api, role: &str) -> String {
    let scope = if role == "user" { "alice@vedette.test" } else { "vedette.test" };
    let (_, made) = api
        .ask(Method::POST, "/v1/tokens", TOKEN, &json!({ "name": role, "role": role, "scope": scope }))
        .await;
    made["token"].as_str().unwrap_or_else(|| panic!("{made}")).to_owned()
}

async fn status(api: &Api, method: Method, path: &str, token: &str) -> u16 {
    api.ask(method, path, token, &json!({ "status": "away" })).await.0.as_u16()
}

async fn grpc(api: &Api) -> PresenceClient<Channel> {
    PresenceClient::new(Endpoint::from_shared(api.url("")).unwrap().connect().await.unwrap())
}

fn with_token<T>(message: T, token: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}
