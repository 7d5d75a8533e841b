//! Rules, lists and explanations as JSON, and the documents of XCAP clients.

use http_client::{Method, StatusCode, header};
use serde_json::{Value, json};

use crate::client::Response;
use crate::fake::{Api, FakeManager, TOKEN, until};

const RULES: &str = "/v1/rules/alice@vedette.test";

async fn send(api: &Api, method: Method, path: &str, body: Value) -> Response {
    api.http.request(method, api.url(path)).bearer_auth(TOKEN).json(&body).send().await.unwrap()
}

async fn json(response: Response) -> Value {
    assert_eq!(response.status(), StatusCode::OK);
    response.json().await.unwrap()
}

#[tokio::test]
async fn rules_are_set_one_by_one_and_listed() {
    let (_manager, api) = Api::with_manager().await;

    let bob = json!({"watchers": ["bob"], "handling": "allow", "shows": ["availability", "note"]});
    json(send(&api, Method::PUT, &format!("{RULES}/for_bob"), bob).await).await;
    let eve = json!({"watchers": ["*"], "except": ["*@vedette.test"], "handling": "block"});
    json(send(&api, Method::PUT, &format!("{RULES}/for_all"), eve).await).await;
    let left = json(send(&api, Method::DELETE, &format!("{RULES}/for_all"), json!(null)).await).await;

    let expected = json!({"owner": "sip:alice@vedette.test", "rules": [{
        "id": "for_bob", "watchers": ["sip:bob@vedette.test"], "handling": "allow", "shows": ["availability", "note"],
    }]});
    assert_eq!(left, expected);
    assert_eq!(api.get(RULES).await.status(), StatusCode::UNAUTHORIZED, "rules name other people");
}

#[tokio::test]
async fn a_domain_has_rules_and_a_list_has_entries() {
    let (_manager, api) = Api::with_manager().await;

    let rule = json!({"handling": "confirm"});
    let rules = json(send(&api, Method::PUT, "/v1/rules/vedette.test/for_all", rule).await).await;
    let team = json!({"entries": ["alice@vedette.test", "sip:bob@vedette.test"]});
    let list = json(send(&api, Method::PUT, "/v1/lists/team@vedette.test", team).await).await;
    let removed = send(&api, Method::DELETE, "/v1/lists/team@vedette.test", json!(null)).await;

    assert_eq!(rules["owner"], "@vedette.test");
    assert_eq!(list["entries"], json!(["sip:alice@vedette.test", "sip:bob@vedette.test"]));
    assert_eq!(removed.status(), StatusCode::NO_CONTENT);
    let gone = send(&api, Method::GET, "/v1/lists/team@vedette.test", json!(null)).await;
    assert_eq!(gone.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn an_explanation_has_the_last_notify_from_the_owner() {
    let (one, two) = (FakeManager::start(1).await, FakeManager::start(2).await);
    let api = Api::start(&[&one.address, &two.address]).await;
    let path = "/v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";

    // Managers get requests once a probe has found them serving.
    until("the owner has answered", async || {
        let found = json(send(&api, Method::GET, path, json!(null)).await).await;
        assert_eq!((&found["decided_by"], &found["rules"]), (&json!("rule"), &json!(["colleagues"])));
        found["subscriptions"][0]["last_notify"] == "accepted"
    })
    .await;
}

const ROOT: &str = "/xcap-root";
const LISTS: &str = "/xcap-root/resource-lists/users/sip:alice@vedette.test/index";
const DIGEST: &str =
    "Digest username=\"alice\", realm=\"vedette.test\", nonce=\"n\", uri=\"/\", response=\"right\"";
const FRIENDS: &str = "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\"><list name=\"friends\">\
    <entry uri=\"sip:bob@vedette.test\"/></list></resource-lists>";

async fn xcap(api: &Api, method: Method, path: &str, content_type: &str, body: &str) -> Response {
    let request = api.http.request(method, api.url(path)).header(header::AUTHORIZATION, DIGEST);
    request.header(header::CONTENT_TYPE, content_type).body(body.to_owned()).send().await.unwrap()
}

#[tokio::test]
async fn an_xcap_client_logs_in_by_digest_and_changes_single_elements() {
    let (_manager, api) = Api::with_manager().await;

    let stranger = api.get(LISTS).await;
    assert_eq!(stranger.status(), StatusCode::UNAUTHORIZED);
    assert!(stranger.headers()[header::WWW_AUTHENTICATE].to_str().unwrap().starts_with("Digest realm="));

    let made = xcap(&api, Method::PUT, LISTS, "application/resource-lists+xml", FRIENDS).await;
    assert_eq!(made.status(), StatusCode::CREATED);
    let tag = made.headers()[header::ETAG].clone();
    let carol = format!(
        "{LISTS}/~~/resource-lists/list%5B@name=%22friends%22%5D/entry%5B@uri=%22sip:carol@vedette.test%22%5D"
    );
    let element = "<entry uri=\"sip:carol@vedette.test\"/>";
    let added = xcap(&api, Method::PUT, &carol, "application/xcap-el+xml", element).await;
    assert_eq!(added.status(), StatusCode::CREATED);

    let all = xcap(&api, Method::GET, LISTS, "", "").await;
    assert_ne!(all.headers()[header::ETAG], tag);
    let all = all.text().await.unwrap();
    assert!(all.contains("sip:bob@vedette.test") && all.contains("sip:carol@vedette.test"), "{all}");
    let outdated =
        api.http.delete(api.url(&carol)).header(header::AUTHORIZATION, DIGEST).header(header::IF_MATCH, tag);
    assert_eq!(outdated.send().await.unwrap().status(), StatusCode::PRECONDITION_FAILED);
}

#[tokio::test]
async fn the_lists_to_which_a_user_can_subscribe_are_made_from_its_documents() {
    let (manager, api) = Api::with_manager().await;
    xcap(&api, Method::PUT, LISTS, "application/resource-lists+xml", FRIENDS).await;
    let reference = format!("http://{}{LISTS}/~~/resource-lists/list%5B@name=%22friends%22%5D", api.address);
    let services = format!(
        "<rls-services xmlns=\"urn:ietf:params:xml:ns:rls-services\"><service uri=\"sip:buddies@vedette.test\">\
         <resource-list>{reference}</resource-list><packages><package>presence</package></packages></service></rls-services>"
    );

    let path = format!("{ROOT}/rls-services/users/sip:alice@vedette.test/index");
    let made = xcap(&api, Method::PUT, &path, "application/rls-services+xml", &services).await;

    assert_eq!(made.status(), StatusCode::CREATED, "{}", made.text().await.unwrap());
    assert_eq!(
        manager.document("sip:alice@vedette.test", "own-lists"),
        "buddies@vedette.test bob@vedette.test"
    );
}

#[tokio::test]
async fn an_xcap_refusal_has_the_conflict_and_others_have_no_access() {
    let (_manager, api) = Api::with_manager().await;

    let bad = xcap(&api, Method::PUT, LISTS, "application/resource-lists+xml", "<resource-lists").await;
    let of_bob = LISTS.replace("alice", "bob");
    let foreign = xcap(&api, Method::GET, &of_bob, "", "").await;
    let capabilities = api.get("/xcap-root/xcap-caps/global/index").await;

    assert_eq!(
        (bad.status(), &bad.headers()[header::CONTENT_TYPE]),
        (StatusCode::CONFLICT, &"application/xcap-error+xml".parse().unwrap())
    );
    assert!(bad.text().await.unwrap().contains("not-well-formed"));
    assert_eq!(foreign.status(), StatusCode::FORBIDDEN);
    assert!(capabilities.text().await.unwrap().contains("<auid>pres-rules</auid>"));
}
