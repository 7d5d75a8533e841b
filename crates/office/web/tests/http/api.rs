use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use http_client::{Method, StatusCode, header};
use proto::v1;
use rpc::v1::presence_client::PresenceClient;
use serde_json::{Value, json};
use tonic::{Code, Status, Streaming};

use crate::link::Fault;
use crate::manager::TestManager;
use crate::server::{Api, TOKEN, config, nowhere};

const SOURCE: &str = "/v1/presence/sip%3Aalice%40vedette.test/sources/portal";

#[tokio::test]
async fn status_lists_an_unreachable_manager_beside_one_that_answers() {
    let [dead, manager] = TestManager::pair().await;
    dead.link.cut().await;
    let api = Api::start(&[&dead.address, &manager.address]).await;

    let status: Value = api.get("/v1/status").await.json().await.unwrap();

    let [first, second] = &status["managers"].as_array().unwrap()[..] else { panic!("{status}") };
    assert_eq!((&first["address"], &first["reachable"]), (&json!(dead.address), &json!(false)));
    assert!(first["error"].as_str().unwrap().contains("refused"), "{first}");
    assert_eq!((&second["reachable"], &second["status"]["name"]), (&json!(true), &json!("m2")));
    assert_matches!(second["status"]["groups"][0]["role"].as_str(), Some("leader" | "follower"), "{second}");
}

#[tokio::test]
async fn a_presentity_is_answered_as_json_and_by_any_spelling_of_its_address() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "Lunch").await;
    manager.send_sip("REGISTER", "alice", "", b"").await;
    let state = manager.state("alice").await;

    for uri in [
        "sip:alice@vedette.test",
        "alice@vedette.test",
        "sip%3Aalice%40VEDETTE.test",
        "pres:alice@vedette.test",
    ] {
        let found: Value = api.get(&format!("/v1/presence/{uri}")).await.json().await.unwrap();

        let expected = json!({
            "presentity": "sip:alice@vedette.test", "position": state.position, "basic": "open",
            "notes": ["Lunch"], "activities": ["away"], "status": "away",
            "counts": {"publications": 0, "sources": 1, "bindings": 1},
            "document": str::from_utf8(&state.document).unwrap(),
        });
        assert_eq!(found, expected, "{uri}");
    }
}

#[tokio::test]
async fn a_client_that_accepts_pidf_gets_the_document_itself() {
    let (manager, api) = Api::with_manager().await;

    let asking = api.http.get(api.url("/v1/presence/alice@vedette.test"));
    let answer = asking.header(header::ACCEPT, "text/html, application/pidf+xml;q=0.9").send().await.unwrap();

    assert_eq!(answer.headers()[header::CONTENT_TYPE], "application/pidf+xml");
    assert_eq!(answer.text().await.unwrap(), manager.state("alice").await.document);
}

#[tokio::test]
async fn watchers_are_listed_with_their_owner() {
    let (manager, api) = Api::with_manager().await;
    manager.subscribe_bob().await;
    let status: Value = api.get("/v1/status").await.json().await.unwrap();

    let found: Value = api.get("/v1/watchers/alice@vedette.test").await.json().await.unwrap();

    let expires = found["watchers"][0]["expires"].as_u64().filter(|seconds| (540..=600).contains(seconds));
    let owner = &status["managers"][0]["status"]["node"];
    let expected = json!([{
        "watcher": "sip:bob@vedette.test", "event": "presence", "state": "active",
        "expires": expires, "owner": owner, "owner_name": "m1", "call_id": "SUBSCRIBE-of-bob",
    }]);
    assert_eq!((&found["presentity"], &found["watchers"]), (&json!("sip:alice@vedette.test"), &expected));
}

#[tokio::test]
async fn api_clients_of_all_managers_are_listed_with_the_watchers() {
    let [one, two] = TestManager::pair().await;
    one.subscribe_bob().await;
    let _direct = [watch_at(&one).await, watch_at(&two).await];
    let proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let config = web::ApiConfig {
        trusted_proxies: proxies,
        open_reads: Some(true),
        ..config(&[&one.address, &two.address])
    };
    let api = Api::start_with(config).await;
    let stream = api.http.get(api.url("/v1/events?presentity=alice@vedette.test"));
    let _following = stream.header("X-Forwarded-For", "192.0.2.7").send().await.unwrap();
    let listed = async || -> Value {
        let found: Value = api.get("/v1/watchers/alice@vedette.test").await.json().await.unwrap();
        assert_eq!(found["watchers"].as_array().unwrap().len(), 1, "a subscription is listed once: {found}");
        found["followers"].clone()
    };

    let followers = listed().await;
    let said = |name: &str| -> BTreeSet<_> {
        followers.as_array().unwrap().iter().map(|each| each[name].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(said("owner_name"), BTreeSet::from(["m1".to_owned(), "m2".to_owned()]));
    assert!(said("program").contains("192.0.2.7"), "{followers}");
}

#[tokio::test]
async fn the_first_request_to_an_api_reaches_also_the_members_that_its_settings_lack() {
    let [one, two] = TestManager::pair().await;
    let _direct = [watch_at(&one).await, watch_at(&two).await];
    let api = Api::start_unprobed(config(&[&one.address])).await;

    let found: Value = api.get("/v1/watchers/alice@vedette.test").await.json().await.unwrap();

    assert_eq!(found["followers"].as_array().unwrap().len(), 2, "{found}");
}

#[tokio::test]
async fn the_sources_of_a_presentity_are_listed_with_their_state() {
    let (_manager, api) = Api::with_manager().await;
    let source =
        json!({"status": "away", "note": "Lunch", "contacts": [{"uri": "tel:+4930123", "priority": 0.8}]});
    let set = api.operate(Method::PUT, SOURCE, source).await;

    let found: Value = api.get("/v1/presence/alice@vedette.test/sources").await.json().await.unwrap();

    let expected = json!([{
        "source": "portal", "event": "presence", "status": "away", "basic": "open", "activities": ["away"],
        "note": "Lunch", "contacts": [{"uri": "tel:+4930123", "priority": 0.8}], "expires": 0, "position": set["position"],
    }]);
    assert_eq!((&found["presentity"], &found["sources"]), (&json!("sip:alice@vedette.test"), &expected));
}

#[tokio::test]
async fn an_unreachable_manager_is_skipped() {
    let (manager, dead) = (TestManager::start().await, nowhere().await);
    let api = Api::start(&[&dead, &manager.address]).await;

    for _ in 0..4 {
        assert_eq!(api.get("/v1/presence/alice@vedette.test").await.status(), StatusCode::OK);
    }
}

#[tokio::test]
async fn without_managers_the_client_is_asked_to_retry() {
    let api = Api::without_managers().await;

    let refused = api.get("/v1/presence/alice@vedette.test").await;

    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(refused.headers()[header::RETRY_AFTER], "2");
    let body: Value = refused.json().await.unwrap();
    assert!(body["error"].as_str().unwrap().starts_with("no manager answers"), "{body}");
    assert!(body["hint"].as_str().unwrap().contains("/v1/status"), "{body}");
}

#[tokio::test]
async fn errors_of_managers_reach_the_client_with_their_reason() {
    let (manager, api) = Api::with_manager().await;

    for (code, status, reason) in
        [(Code::NotFound, 404, "not served here"), (Code::ResourceExhausted, 429, "too many requests")]
    {
        manager.link.fail_once("Presence/Get", Fault::Refuse(Status::new(code, reason)));
        let refused = api.get("/v1/presence/alice@vedette.test").await;

        assert_eq!(refused.status(), status);
        let body: Value = refused.json().await.unwrap();
        assert!(body["error"].as_str().unwrap().contains(reason), "{body}");
    }
}

#[tokio::test]
async fn bad_requests_are_answered_in_json_with_a_hint() {
    let (_manager, api) = Api::with_manager().await;

    for (method, path, status) in [
        (Method::GET, "/v1/presence/alice", 400),
        (Method::GET, "/v1/presence/%ff@vedette.test", 400),
        (Method::GET, "/v1/events", 400),
        (Method::GET, "/v1/events?presentity=alice", 400),
        (Method::GET, "/v1/events?presentity=dora@elsewhere.test", 400),
        (Method::GET, "/v2", 404),
        (Method::POST, "/v1/status", 405),
    ] {
        let refused = api.http.request(method, api.url(path)).send().await.unwrap();

        assert_eq!(refused.status(), status, "{path}");
        let body: Value = refused.json().await.unwrap();
        assert!(
            !body["error"].as_str().unwrap().is_empty() && !body["hint"].as_str().unwrap().is_empty(),
            "{body}"
        );
    }
}

#[tokio::test]
async fn a_write_without_the_token_is_challenged_and_changes_nothing() {
    let (manager, api) = Api::with_manager().await;

    for (method, authorization) in [
        (Method::PUT, ""),
        (Method::DELETE, ""),
        (Method::PUT, "Bearer wrong"),
        (Method::PUT, "Basic czNjcmV0"),
    ] {
        let mut write = api.http.request(method, api.url(SOURCE)).json(&json!({"status": "away"}));
        if !authorization.is_empty() {
            write = write.header(header::AUTHORIZATION, authorization);
        }
        let refused = write.send().await.unwrap();

        assert_eq!(refused.status(), StatusCode::UNAUTHORIZED);
        assert!(refused.headers()[header::WWW_AUTHENTICATE].to_str().unwrap().starts_with("Bearer"));
    }
    assert!(manager.changes().await.is_empty());
}

#[tokio::test]
async fn without_configured_tokens_every_write_is_refused() {
    let manager = TestManager::start().await;
    let api = Api::start_with(web::ApiConfig { tokens: vec![], ..config(&[&manager.address]) }).await;

    let refused = api
        .http
        .put(api.url(SOURCE))
        .bearer_auth(TOKEN)
        .json(&json!({"status": "away"}))
        .send()
        .await
        .unwrap();

    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    assert!(refused.json::<Value>().await.unwrap()["hint"].as_str().unwrap().contains("token"));
    assert!(manager.changes().await.is_empty());
}

#[tokio::test]
async fn a_source_is_set_and_removed_with_the_position_of_the_change() {
    let (manager, api) = Api::with_manager().await;

    let body = json!({"status": "away", "note": "Lunch", "expires": 60});
    let set = api.http.put(api.url(SOURCE)).bearer_auth(TOKEN).json(&body).send().await.unwrap();
    let set_at = manager.state("alice").await.position;
    let removed = api.http.delete(api.url(SOURCE)).bearer_auth(TOKEN).send().await.unwrap();

    assert_eq!(set.json::<Value>().await.unwrap()["position"], set_at);
    assert_eq!(removed.json::<Value>().await.unwrap()["position"], manager.state("alice").await.position);
    assert_eq!(manager.changes().await, ["alice portal away Lunch", "alice portal removed"]);
    assert_eq!(manager.lifetimes(), [60]);
}

#[tokio::test]
async fn sources_are_read_through_the_log_if_requested() {
    let (manager, api) = Api::with_manager().await;

    for query in ["_=1", "consistent=true"] {
        let answer = api.get(&format!("/v1/presence/alice@vedette.test/sources?{query}")).await;
        assert_eq!(answer.status(), 200);
    }

    let calls = manager.link.calls("Presence/Sources");
    assert!(calls.iter().map(|call| call.message::<v1::SourcesRequest>().consistent).eq([false, true]));
}

#[tokio::test]
async fn a_presentity_is_read_through_the_log_if_requested() {
    let (manager, api) = Api::with_manager().await;

    assert_eq!(api.get("/v1/presence/alice@vedette.test?consistent=false").await.status(), 200);
    assert_eq!(api.get("/v1/presence/alice@vedette.test?consistent=true").await.status(), 200);
    let calls = manager.link.calls("Presence/Get");
    assert!(calls.iter().map(|call| call.message::<v1::GetRequest>().consistent).eq([false, true]));
    assert_eq!(api.get("/v1/presence/alice@vedette.test?consistent=True").await.status(), 200);

    for misspelt in ["consistent=yes", "consistant=true"] {
        let refused = api.get(&format!("/v1/presence/alice@vedette.test?{misspelt}")).await;
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
    }
}

#[tokio::test]
async fn a_source_may_have_contacts_without_a_status() {
    let (manager, api) = Api::with_manager().await;

    let contacts = json!([{"uri": "tel:+4930123", "priority": 0.8}, {"uri": "sip:a@b.test"}]);
    let (status, _) = api.ask(Method::PUT, SOURCE, TOKEN, &json!({"contacts": contacts})).await;

    assert_eq!(status, StatusCode::OK);
    let source = manager.sources("alice").await.remove(0);
    let contacts = Vec::from_iter(source.contacts.iter().map(|contact| (&*contact.uri, contact.priority)));
    assert_eq!(contacts, [("tel:+4930123", 800), ("sip:a@b.test", 0)]);
}

#[tokio::test]
async fn an_invalid_source_is_refused_with_the_reason_and_changes_nothing() {
    let (manager, api) = Api::with_manager().await;
    for number in 0..32 {
        manager.set_source("alice", &format!("crm{number}"), "away", "").await;
    }
    let before = manager.state("alice").await;
    let contact = |priority: f64| json!({"uri": "tel:+4930123", "priority": priority});

    for (body, status, error, hint) in [
        (json!({"status": "away", "expires": 1_798_135_200}), 400, "is 1798135200 sec", "seconds from now"),
        (json!({"status": "away", "note": "x".repeat(1_025)}), 413, "1025", "1024"),
        (json!({"status": "away", "expire": 1}), 400, "`expire`", "send"),
        (json!({"status": "confused"}), 400, "confused", ""),
        (json!({"status": "away"}), 409, "maximum of 32 sources", ""),
        (json!({}), 400, "needs a status or contacts", ""),
        (json!({"note": " "}), 400, "needs a status or contacts", ""),
        (json!({"contacts": [contact(1.2)]}), 400, "1.2", "1 the highest"),
        (json!({"contacts": [contact(-0.1)]}), 400, "-0.1", "1 the highest"),
        (json!({"contacts": vec![contact(0.0); 9]}), 400, "9 contacts", "at most 8"),
        (json!("x".repeat(129 * 1024)), 413, "", "at most 131072 bytes"),
    ] {
        let (refused, answer) = api.ask(Method::PUT, SOURCE, TOKEN, &body).await;

        assert_eq!(refused, status, "{body}");
        let says = |field: &str, text| answer[field].as_str().is_some_and(|said| said.contains(text));
        assert!(says("error", error) && says("hint", hint), "{answer}");
    }
    assert_eq!(manager.state("alice").await, before);
}

#[tokio::test]
async fn a_history_has_three_formats_and_a_start() {
    let (manager, api) = Api::with_manager().await;
    let first = manager.show("alice", "away", "=1+1, lunch").await;
    // The changes need different milliseconds.
    tokio::time::sleep(Duration::from_millis(2)).await;
    manager.show("alice", "available", "").await;
    let asked = async |query: &str| {
        let answer = api.get(&format!("/v1/history/alice@vedette.test{query}")).await;
        let media_type = answer.headers()[header::CONTENT_TYPE].to_str().unwrap().to_owned();
        (media_type, answer.text().await.unwrap())
    };

    let all: Value = serde_json::from_str(&asked("").await.1).unwrap();
    let times: Vec<_> =
        all["changes"].as_array().unwrap().iter().map(|change| change["at"].as_str().unwrap()).collect();
    assert!(
        times.len() == 2 && times[0].parse::<jiff::Timestamp>().unwrap() < times[1].parse().unwrap(),
        "{all}"
    );

    let (media_type, lines) = asked("?format=ndjson").await;
    assert_eq!((&*media_type, lines.lines().count()), ("application/x-ndjson", 2));

    let (media_type, table) = asked("?format=csv&since=1970-01-01T00:00:00Z").await;
    assert!(media_type.starts_with("text/csv"), "{media_type}");
    assert!(table.contains(",\"'=1+1, lunch\"\r\n"), "{table}");

    for since in [&*first, times[1]] {
        let newer: Value = serde_json::from_str(&asked(&format!("?since={since}")).await.1).unwrap();
        assert_eq!(newer["changes"].as_array().unwrap().len(), 1, "{since}");
    }
    for wrong in
        ["?since=yesterday", "?format=xml", "?form=1.0", "?to=1.0", "?limit=0", "?since=1.0&from=1.0"]
    {
        assert!(asked(wrong).await.1.contains("hint"), "{wrong}");
    }
}

#[tokio::test]
async fn a_feature_code_sets_what_its_digit_means() {
    let (manager, api) = Api::with_manager().await;
    let dial = async |code: &str, body: Value| {
        let url = api.url(&format!("/v1/feature-codes/{code}"));
        api.http.post(url).bearer_auth(TOKEN).json(&body).send().await.unwrap()
    };

    let dialled = dial("%2A48", json!({"account": "alice@vedette.test", "digit": "5"})).await;
    let said: Value = dialled.json().await.unwrap();
    let position = manager.state("alice").await.position;
    let expected =
        json!({"account": "sip:alice@vedette.test", "status": "donotdisturb", "position": position});
    assert_eq!(said, expected);
    assert_eq!(dial("*486", json!({"account": "alice@vedette.test", "note": "Gone"})).await.status(), 200);

    for (code, body) in [
        ("%2A99", json!({"account": "alice@vedette.test", "digit": "5"})),
        ("%2A48", json!({"account": "alice", "digit": "5"})),
        ("%2A48", json!({"digit": "5"})),
        ("%2A48", json!({"account": "alice@vedette.test", "digits": "5"})),
    ] {
        let refused = dial(code, body.clone()).await;
        assert_eq!(refused.status(), StatusCode::BAD_REQUEST, "{code} {body}");
        assert!(!refused.json::<Value>().await.unwrap()["hint"].as_str().unwrap().is_empty());
    }
    assert_eq!(
        manager.changes().await,
        ["alice feature-code donotdisturb Do not disturb", "alice feature-code custom Gone"]
    );
}

#[tokio::test]
async fn a_write_refuses_a_parameter_that_it_would_ignore() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "chat", "").await;

    for (method, path, name) in [
        (Method::DELETE, "/v1/history/alice@vedette.test?to=2020-01-01", "\"to\""),
        (Method::PUT, "/v1/presence/alice@vedette.test/sources/x?expires=60&b=1", "\"expires\""),
    ] {
        let (status, refusal) = api.ask(method, path, TOKEN, &json!({ "status": "away" })).await;

        assert!(status == 400 && refusal["error"].as_str().unwrap().contains(name), "{refusal}");
    }
    assert_eq!(manager.changes().await, ["alice portal chat"]);
}

/// Follows alice at one manager, which has caught up with the log.
async fn watch_at(manager: &TestManager) -> Streaming<v1::PresentityState> {
    let request =
        v1::WatchRequest { presentity: manager.state("alice").await.presentity, ..Default::default() };
    PresenceClient::new(manager.channel.clone()).watch(request).await.unwrap().into_inner()
}
