//! The rights of tokens, and open reading.

use http_client::{Method, StatusCode, header};
use serde_json::{Value, json};
use web::ApiConfig;

use crate::manager::{Setup, TestManager};
use crate::server::{ALICE, Api, TENANT, TOKEN, config};

const READS: [&str; 4] = ["/v1/presence/", "/v1/watchers/", "/v1/history/", "/v1/events?presentity="];

/// Returns the statuses of reading and writing one presentity.
async fn tried(api: &Api, token: Option<&str>, uri: &str) -> (Vec<StatusCode>, StatusCode) {
    let ask = async |method: Method, path: String| {
        let mut request = api.http.request(method, api.url(&path)).json(&json!({"status": "away"}));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        request.send().await.unwrap().status()
    };
    let mut reads = Vec::new();
    for read in READS {
        reads.push(ask(Method::GET, format!("{read}{uri}")).await);
    }
    reads.dedup();
    (reads, ask(Method::PUT, format!("/v1/presence/{uri}/sources/portal")).await)
}

async fn closed(manager: &TestManager) -> Api {
    Api::start_with(ApiConfig { open_reads: Some(false), event_streams: 64, ..config(&[&manager.address]) })
        .await
}

#[tokio::test]
async fn a_token_allows_reading_and_writing_its_presentities() {
    let manager = TestManager::start_with(Setup::with_globex()).await;
    let api = closed(&manager).await;
    const OPEN: StatusCode = StatusCode::OK;
    const SHUT: StatusCode = StatusCode::FORBIDDEN;

    for (token, alice, foreign) in [(TOKEN, OPEN, OPEN), (TENANT, OPEN, SHUT), (ALICE, OPEN, SHUT)] {
        assert_eq!(tried(&api, Some(token), "alice@vedette.test").await, (vec![alice], alice), "{token}");
        let (_, written) = tried(&api, Some(token), "erin@globex.test").await;
        assert_eq!(written, foreign, "{token}");
    }
    assert_eq!(tried(&api, Some(ALICE), "bob@vedette.test").await, (vec![SHUT], SHUT));
    assert_eq!(tried(&api, Some(TENANT), "erin@globex.test").await, (vec![SHUT], SHUT));
    let unauthorized = StatusCode::UNAUTHORIZED;
    assert_eq!(tried(&api, None, "alice@vedette.test").await, (vec![unauthorized], unauthorized));
    assert_eq!(manager.link.calls("Presence/Publish").len(), 4);
}

#[tokio::test]
async fn a_refusal_describes_the_rights_of_the_token() {
    let manager = TestManager::start().await;
    let api = closed(&manager).await;

    let refused =
        api.http.get(api.url("/v1/presence/bob@vedette.test")).bearer_auth(ALICE).send().await.unwrap();

    let body: Value = refused.json().await.unwrap();
    assert!(body["error"].as_str().unwrap().contains("sip:bob@vedette.test"), "{body}");
    assert!(body["hint"].as_str().unwrap().contains("sip:alice@vedette.test alone"), "{body}");
}

#[tokio::test]
async fn the_state_of_the_cluster_is_for_its_operator() {
    let manager = TestManager::start().await;
    let api = closed(&manager).await;
    let status = async |token: &str| {
        api.http.get(api.url("/v1/status")).bearer_auth(token).send().await.unwrap().status()
    };

    assert_eq!(status(TOKEN).await, StatusCode::OK);
    assert_eq!(status(TENANT).await, StatusCode::FORBIDDEN);
    assert_eq!(status("a-token-of-nobody").await, StatusCode::UNAUTHORIZED);
    assert_eq!(api.get("/v1/status").await.status(), StatusCode::UNAUTHORIZED);
    for open in ["/healthz", "/metrics", "/", "/v1/openapi.json"] {
        assert_eq!(api.get(open).await.status(), StatusCode::OK, "{open}");
    }
}

#[tokio::test]
async fn reading_is_open_on_loopback_by_default_but_not_with_a_wrong_token() {
    let (manager, api) = Api::with_manager().await;
    let wider = Api::start_unprobed(ApiConfig {
        listen: "0.0.0.0:0".parse().unwrap(),
        ..config(&[&manager.address])
    })
    .await;
    let wider = format!("http://127.0.0.1:{}/v1/presence/alice@vedette.test", wider.address.port());

    assert_eq!(api.get("/v1/presence/alice@vedette.test").await.status(), StatusCode::OK);
    assert_eq!(api.http.get(wider).send().await.unwrap().status(), StatusCode::UNAUTHORIZED);
    let wrong = api.http.get(api.url("/v1/presence/alice@vedette.test")).bearer_auth("wrong");
    let wrong = wrong.send().await.unwrap();
    assert_eq!(wrong.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(wrong.headers()[header::WWW_AUTHENTICATE], "Bearer realm=\"vedette\"");
    // A valid token has only its own rights.
    let narrow = api.http.get(api.url("/v1/presence/bob@vedette.test")).bearer_auth(ALICE);
    assert_eq!(narrow.send().await.unwrap().status(), StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn by_default_only_clients_on_this_machine_read_without_a_token() {
    let manager = TestManager::start().await;
    let remote = [
        ("x-forwarded-for", "198.51.100.7"),
        ("x-forwarded-proto", "https"),
        ("host", "presence.example.com"),
    ];
    let paths =
        ["/v1/presence/alice@vedette.test", "/v1/history/alice@vedette.test", "/v1/status", "/wall?of=alice"];

    for (open_reads, expected) in [(None, [401, 401, 401, 303]), (Some(true), [200; 4])] {
        let trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
        let api =
            Api::start_with(ApiConfig { open_reads, trusted_proxies, ..config(&[&manager.address]) }).await;

        for (path, expected) in paths.into_iter().zip(expected) {
            assert_eq!(api.get(path).await.status(), 200, "{path}");
            for (name, value) in remote {
                let answer = api.http.get(api.url(path)).header(name, value).send().await.unwrap();
                assert_eq!(answer.status(), expected, "{path} with {name}, {open_reads:?}");
            }
        }
    }
}
