//! Rules, lists and explanations as JSON, and the documents of XCAP clients.

use http_client::{Method, StatusCode, header};
use serde_json::{Value, json};
use sip::digest;
use tonic::Status;

use crate::client::Response;
use crate::link::Fault;
use crate::manager::{PASSWORD, TestManager};
use crate::server::{Api, TOKEN, until};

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
    let [one, two] = TestManager::pair().await;
    let api = Api::start(&[&one.address, &two.address]).await;
    api.operate(Method::PUT, &format!("{RULES}/colleagues"), json!({"handling": "allow"})).await;
    two.subscribe_bob().await;
    one.catch_up().await;
    let path = "/v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";

    // Managers get requests once a probe has found them serving.
    until("the owner has answered", async || {
        let found = json(send(&api, Method::GET, path, json!(null)).await).await;
        assert_eq!((&found["decided_by"], &found["rules"]), (&json!("rule"), &json!(["colleagues"])));
        found["subscriptions"][0]["last_notify"] == "accepted"
    })
    .await;
    for _ in 0..2 {
        assert_eq!(
            api.operate(Method::GET, path, json!(null)).await["subscriptions"][0]["last_notify"],
            "accepted"
        );
    }
}

const ROOT: &str = "/xcap-root";
const LISTS: &str = "/xcap-root/resource-lists/users/sip:alice@vedette.test/index";
const LISTS_TYPE: &str = "application/resource-lists+xml";
const FRIENDS: &str = "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\"><list name=\"friends\">\
    <entry uri=\"sip:bob@vedette.test\"/></list></resource-lists>";

/// Answers a challenge as alice.
async fn digest(api: &Api, method: &Method, path: &str, password: &str) -> String {
    let refused = api.get(LISTS).await;
    let challenge = refused.headers()[header::WWW_AUTHENTICATE].to_str().unwrap();
    let nonce = challenge.split("nonce=\"").nth(1).unwrap().split('"').next().unwrap();
    let with_response = |response: &str| {
        format!(
            r#"Digest username="alice", realm="vedette.test", nonce="{nonce}", uri="{path}", response="{response}""#
        )
    };
    let draft = with_response("0");
    let credentials = digest::Credentials::parse(draft.as_bytes()).unwrap();
    let ha1 = digest::ha1(credentials.algorithm, "alice", "vedette.test", password);
    with_response(&digest::response(&credentials, method.as_str(), &ha1, b"").unwrap())
}

async fn xcap(api: &Api, method: Method, path: &str, content_type: &str, body: &str) -> Response {
    let digest = digest(api, &method, path, PASSWORD).await;
    let request = api.http.request(method, api.url(path)).header(header::AUTHORIZATION, digest);
    request.header(header::CONTENT_TYPE, content_type).body(body.to_owned()).send().await.unwrap()
}

#[tokio::test]
async fn an_xcap_client_logs_in_by_digest_and_changes_single_elements() {
    let (_manager, api) = Api::with_manager().await;

    let stranger = api.get(LISTS).await;
    assert_eq!(stranger.status(), StatusCode::UNAUTHORIZED);
    assert!(stranger.headers()[header::WWW_AUTHENTICATE].to_str().unwrap().starts_with("Digest realm="));

    let made = xcap(&api, Method::PUT, LISTS, LISTS_TYPE, FRIENDS).await;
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
    let digest = digest(&api, &Method::DELETE, &carol, PASSWORD).await;
    let outdated =
        api.http.delete(api.url(&carol)).header(header::AUTHORIZATION, digest).header(header::IF_MATCH, tag);
    assert_eq!(outdated.send().await.unwrap().status(), StatusCode::PRECONDITION_FAILED);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lists_to_which_a_user_can_subscribe_are_made_from_its_documents() {
    let (manager, api) = Api::with_manager().await;
    xcap(&api, Method::PUT, LISTS, LISTS_TYPE, FRIENDS).await;
    let reference = format!("http://{}{LISTS}/~~/resource-lists/list%5B@name=%22friends%22%5D", api.address);
    let services = format!(
        "<rls-services xmlns=\"urn:ietf:params:xml:ns:rls-services\"><service uri=\"sip:buddies@vedette.test\">\
         <resource-list>{reference}</resource-list><packages><package>presence</package></packages></service></rls-services>"
    );

    let path = format!("{ROOT}/rls-services/users/sip:alice@vedette.test/index");
    let made = xcap(&api, Method::PUT, &path, "application/rls-services+xml", &services).await;

    assert_eq!(made.status(), StatusCode::CREATED, "{}", made.text().await.unwrap());
    let own_lists = async || manager.document("alice", "own-lists").await;
    assert_eq!(own_lists().await, "buddies@vedette.test bob@vedette.test");

    let largest = xcap(&api, Method::PUT, LISTS, LISTS_TYPE, &named_friends(2_000)).await;
    let too_long = xcap(&api, Method::PUT, LISTS, LISTS_TYPE, &named_friends(2_001)).await;

    assert_eq!((largest.status(), too_long.status()), (StatusCode::OK, StatusCode::CONFLICT));
    assert!(too_long.text().await.unwrap().contains("has 2001 entries; the limit is 2000"));
    assert_eq!(own_lists().await.matches("<display-name>Friend ").count(), 2_000);
}

#[tokio::test]
async fn a_stored_document_is_not_answered_503_when_the_lists_made_from_it_fail_at_first() {
    let (manager, api) = Api::with_manager().await;
    let services = "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services' xmlns:rl='urn:ietf:params:xml:ns:resource-lists'>\
        <service uri='sip:buddies@vedette.test'><list><rl:entry uri='sip:bob@vedette.test'/></list></service></rls-services>";
    manager.link.fail_after(1, "Presence/SetDocument", Fault::Refuse(Status::unavailable("no leader")));

    let path = format!("{ROOT}/rls-services/users/sip:alice@vedette.test/index");
    let made = xcap(&api, Method::PUT, &path, "application/rls-services+xml", services).await;

    assert_eq!(made.status(), StatusCode::CREATED);
    assert_eq!(manager.document("alice", "own-lists").await, "buddies@vedette.test bob@vedette.test");
}

#[tokio::test]
async fn a_service_cannot_take_the_address_of_another_user_or_of_a_list() {
    let manager = TestManager::start().await;
    let api = Api::start(&[&manager.address]).await;
    manager.store("team", "list", "bob@vedette.test".into()).await;
    let path = format!("{ROOT}/rls-services/users/sip:alice@vedette.test/index");

    for (uri, status) in
        [("bob@vedette.test", 409), ("team@vedette.test", 409), ("alice@vedette.test;pres-list=all", 201)]
    {
        let services = format!(
            "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services'><service uri='sip:{uri}'><list/></service></rls-services>"
        );
        let answer = xcap(&api, Method::PUT, &path, "application/rls-services+xml", &services).await;

        assert_eq!(answer.status().as_u16(), status, "{uri}");
    }
}

#[tokio::test]
async fn a_request_for_another_name_neither_reads_nor_changes_the_document() {
    let (_manager, api) = Api::with_manager().await;
    let own = LISTS.replace("index", "contacts.xml");
    let status =
        async |method, path| xcap(&api, method, path, LISTS_TYPE, &named_friends(1)).await.status().as_u16();

    xcap(&api, Method::PUT, &own, LISTS_TYPE, FRIENDS).await;

    assert_eq!(status(Method::GET, LISTS).await, 404);
    assert_eq!(status(Method::PUT, LISTS).await, 409);
    assert_eq!(status(Method::DELETE, LISTS).await, 404);
    assert_eq!(xcap(&api, Method::GET, &own, "", "").await.text().await.unwrap(), FRIENDS);
    assert_eq!((status(Method::DELETE, &own).await, status(Method::PUT, LISTS).await), (200, 201));
}

#[tokio::test]
async fn a_get_obeys_its_conditions_and_a_wrong_password_gets_a_challenge() {
    let (_manager, api) = Api::with_manager().await;
    xcap(&api, Method::PUT, LISTS, LISTS_TYPE, FRIENDS).await;
    let get = |path, digest: &str| {
        api.http.request(Method::GET, api.url(path)).header(header::AUTHORIZATION, digest)
    };

    for path in [LISTS, "/xcap-root/xcap-caps/global/index"] {
        let digest = digest(&api, &Method::GET, path, PASSWORD).await;
        let tag =
            get(path, &digest).send().await.unwrap().headers()[header::ETAG].to_str().unwrap().to_owned();
        for (condition, tag, expected) in [
            (header::IF_MATCH, &*tag, 200),
            (header::IF_MATCH, "\"other\"", 412),
            (header::IF_NONE_MATCH, &*tag, 304),
            (header::IF_NONE_MATCH, "\"other\"", 200),
        ] {
            let response = get(path, &digest).header(condition, tag).send().await.unwrap();
            assert_eq!(response.status().as_u16(), expected, "{path} {tag}");
        }
    }
    let wrong = get(LISTS, &digest(&api, &Method::GET, LISTS, "wrong").await).send().await.unwrap();
    assert_eq!(wrong.status(), StatusCode::UNAUTHORIZED);
    assert!(wrong.headers()[header::WWW_AUTHENTICATE].to_str().unwrap().starts_with("Digest realm="));
}

#[tokio::test]
async fn a_change_by_the_api_keeps_the_name_the_lists_and_the_meaning_of_a_clients_rules() {
    let (_manager, api) = Api::with_manager().await;
    let path = "/xcap-root/org.openmobilealliance.pres-rules/users/sip:alice@vedette.test/pres-rules";
    let by_list = |user: &str| {
        format!(
            "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy'><rule id='friends'><conditions>\
             <external-list xmlns='urn:oma:xml:xdm:common-policy'><entry anc='http://x{}/~~/resource-lists/list'/>\
             </external-list></conditions></rule></ruleset>",
            LISTS.replace("alice", user)
        )
    };
    let put = async |user| {
        xcap(&api, Method::PUT, path, "application/auth-policy+xml", &by_list(user)).await.status()
    };
    assert_eq!((put("bob").await, put("alice").await), (StatusCode::CONFLICT, StatusCode::CREATED));

    json(send(&api, Method::PUT, &format!("{RULES}/all"), json!({"handling": "block"})).await).await;
    let edited = xcap(&api, Method::GET, path, "", "").await.text().await.unwrap();
    json(send(&api, Method::DELETE, &format!("{RULES}/all"), json!(null)).await).await;
    json(send(&api, Method::DELETE, &format!("{RULES}/friends"), json!(null)).await).await;

    assert!(edited.contains("/~~/resource-lists/list") && edited.ends_with("</cr:ruleset>\n"), "{edited}");
    let left = json(send(&api, Method::GET, RULES, json!(null)).await).await;
    assert_eq!(left, json!({"owner": "sip:alice@vedette.test", "rules": [], "from_client": true}));
    let other = xcap(&api, Method::GET, &path.replace("test/pres-rules", "test/index"), "", "").await;
    assert_eq!(other.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_has_two_thousand_names_for_the_clients_that_ask_for_them() {
    let manager = TestManager::start().await;
    let api = Api::start(&[&manager.address]).await;
    let path = "/v1/lists/team@vedette.test";
    let entries: Vec<_> = (0..2_000).map(|number| format!("sip:first.last{number}@vedette.test")).collect();
    let names: serde_json::Map<_, _> =
        entries.iter().map(|uri| (uri.clone(), json!("First <&> Last"))).collect();
    let list = json!({"list": "sip:team@vedette.test", "entries": entries, "names": names});

    let mut stored = json(send(&api, Method::PUT, path, list.clone()).await).await;
    // The entries have no accounts.
    stored.as_object_mut().unwrap().remove("warning");
    let with_names = json(send(&api, Method::GET, &format!("{path}?names=true"), json!(null)).await).await;
    let without = json(send(&api, Method::GET, path, json!(null)).await).await;
    let stray = json!({"entries": ["a@vedette.test"], "names": {"b@vedette.test": "B"}});

    assert!(stored == list && with_names == list);
    assert!(without == json!({"list": "sip:team@vedette.test", "entries": entries}));
    assert_eq!(send(&api, Method::PUT, path, stray).await.status(), StatusCode::BAD_REQUEST);
}

fn named_friends(count: usize) -> String {
    let entry = |number| {
        format!("<entry uri='sip:{number}@vedette.test'><display-name>Friend {number}</display-name></entry>")
    };
    FRIENDS.replace("<entry uri=\"sip:bob@vedette.test\"/>", &(0..count).map(entry).collect::<String>())
}

#[tokio::test]
async fn an_xcap_refusal_has_the_conflict_and_others_have_no_access() {
    let (_manager, api) = Api::with_manager().await;

    let bad = xcap(&api, Method::PUT, LISTS, LISTS_TYPE, "<resource-lists").await;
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
