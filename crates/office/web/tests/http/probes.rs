use std::assert_matches;
use std::sync::Arc;

use web::{ApiConfig, ApiStartError, Rights, Web};

use crate::manager::TestManager;
use crate::server::{Api, config, nowhere, token, until};

#[tokio::test]
async fn a_process_is_ready_when_a_manager_serves_else_it_reports_the_reason() {
    let (manager, dead) = (TestManager::start().await, nowhere().await);
    let api = Api::start_unprobed(config(&[&dead, &manager.address])).await;
    let lonely = Api::start_unprobed(config(&[&dead])).await;

    until("ready", async || api.get("/readyz").await.status() == 200).await;

    let refused = lonely.get("/readyz").await;
    assert_eq!(refused.status(), 503);
    assert!(refused.text().await.unwrap().contains(&dead));
    assert_eq!(lonely.get("/healthz").await.status(), 200);
}

#[tokio::test]
async fn a_process_with_the_api_as_secondary_function_is_ready_without_managers() {
    let dead = nowhere().await;

    let api = Api::start_unprobed(ApiConfig { needs_manager: false, ..config(&[&dead]) }).await;

    assert_eq!(api.get("/readyz").await.text().await.unwrap(), "ready\n");
}

#[tokio::test]
async fn a_process_is_not_ready_if_its_own_check_fails() {
    let manager = TestManager::start().await;
    let api = Api::start_unprobed(ApiConfig {
        ready: Arc::new(|| Err("draining".into())),
        ..config(&[&manager.address])
    })
    .await;

    assert_eq!(api.get("/readyz").await.text().await.unwrap(), "not ready: draining\n");
}

#[tokio::test]
async fn metrics_and_the_front_page_are_served() {
    let api = Api::without_managers().await;

    assert_eq!(api.get("/metrics").await.text().await.unwrap(), "vedette_up 1\n");
    assert!(api.get("/").await.text().await.unwrap().contains("/v1/events"));
}

#[tokio::test]
async fn a_port_in_use_is_refused_by_name() {
    let api = Api::without_managers().await;

    let refused = Web::bind(ApiConfig { listen: api.address, ..config(&["127.0.0.1:1"]) }).await;

    let line = refused.err().expect("the port is taken").to_string();
    assert_eq!(
        line,
        format!(
            "cannot listen for HTTP on {}: the port is in use by another process; \
             set `http.listen` to a free port at an address of this machine",
            api.address
        )
    );
    let short = vec![token("s3cret", Rights::Everything)];
    let short = Web::bind(ApiConfig { tokens: short, ..config(&["127.0.0.1:1"]) }).await;
    assert_matches!(short.err(), Some(ApiStartError::BadToken(_)));
}
