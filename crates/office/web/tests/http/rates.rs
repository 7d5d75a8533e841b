//! The limits of requests.

use http_client::StatusCode;
use serde_json::{Value, json};
use sip::Rate;
use web::{ApiConfig, Rates};

use crate::manager::TestManager;
use crate::server::{ALICE, Api, TOKEN, config};

/// A rate that regains nothing during a test.
const FEW: Rate = Rate { per_second: 0.001, burst: 3 };

async fn api(manager: &TestManager, rates: Rates) -> Api {
    Api::start_with(ApiConfig { rates, ..config(&[&manager.address]) }).await
}

#[tokio::test]
async fn reads_over_the_limit_get_429_and_writes_are_still_allowed() {
    let manager = TestManager::start().await;
    let api = api(&manager, Rates { reads: FEW, ..Rates::default() }).await;

    for _ in 0..3 {
        assert_eq!(api.get("/v1/presence/alice@vedette.test").await.status(), StatusCode::OK);
    }
    for read in ["/v1/presence/alice@vedette.test", "/v1/events?presentity=alice@vedette.test", "/v1/status"]
    {
        let refused = api.get(read).await;
        assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS, "{read}");
        let after: u64 = refused.headers()["retry-after"].to_str().unwrap().parse().unwrap();
        assert!((900..=1_000).contains(&after), "{after}");
        assert!(refused.json::<Value>().await.unwrap()["hint"].as_str().unwrap().contains("slow down"));
    }
    let write = api.http.put(api.url("/v1/presence/alice@vedette.test/sources/portal")).bearer_auth(TOKEN);
    assert_eq!(write.json(&json!({"status": "away"})).send().await.unwrap().status(), StatusCode::OK);
    assert_eq!(api.get("/healthz").await.status(), StatusCode::OK);
}

#[tokio::test]
async fn writes_over_the_limit_change_nothing() {
    let manager = TestManager::start().await;
    let api = api(&manager, Rates { writes: FEW, ..Rates::default() }).await;
    let mut answers = Vec::new();
    for _ in 0..5 {
        let write = api.http.delete(api.url("/v1/presence/alice@vedette.test/sources/portal"));
        answers.push(write.bearer_auth(ALICE).send().await.unwrap().status().as_u16());
    }

    assert_eq!(answers, [200, 200, 200, 429, 429]);
    assert_eq!(manager.link.calls("Presence/Remove").len(), 3);
}

#[tokio::test]
async fn after_many_wrong_tokens_the_answer_is_429() {
    let manager = TestManager::start().await;
    let api = api(&manager, Rates { failures: FEW, ..Rates::default() }).await;
    let mut answers = Vec::new();
    for guess in 0..5 {
        let read = api.http.get(api.url("/v1/status")).bearer_auth(format!("a-guess-of-a-token-{guess}"));
        answers.push(read.send().await.unwrap().status().as_u16());
    }

    assert_eq!(answers, [401, 401, 401, 429, 429]);
    // Another client with the same address and a valid token is not blocked.
    let right = api.http.get(api.url("/v1/status")).bearer_auth(TOKEN).send().await.unwrap();
    assert_eq!(right.status(), StatusCode::OK);
}

#[tokio::test]
async fn clients_behind_a_trusted_proxy_have_separate_limits() {
    let manager = TestManager::start().await;
    let trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    let rates = Rates { reads: FEW, ..Rates::default() };
    let open = || ApiConfig { rates, open_reads: Some(true), ..config(&[&manager.address]) };
    let trusting = Api::start_with(ApiConfig { trusted_proxies, ..open() }).await;
    let wary = Api::start_with(open()).await;
    let read = async |api: &Api, source: &str| {
        let read = api.http.get(api.url("/v1/presence/alice@vedette.test"));
        read.header("x-forwarded-for", source).send().await.unwrap().status().as_u16()
    };

    for source in ["192.0.2.1", "192.0.2.2"] {
        let answers =
            [read(&trusting, source).await, read(&trusting, source).await, read(&trusting, source).await];
        assert_eq!((answers, read(&trusting, source).await), ([200; 3], 429), "{source}");
    }
    let mut answers = Vec::new();
    for host in 1..=5 {
        answers.push(read(&wary, &format!("192.0.2.{host}")).await);
    }
    assert_eq!(answers, [200, 200, 200, 429, 429]);
}
