//! A backup over HTTP.

use http_client::StatusCode;

use crate::client::Response;
use crate::fake::{ALICE, Api, BUSY, FakeManager, OLDER, TENANT, TOKEN};

async fn backup(api: &Api, token: Option<&str>) -> Response {
    let request = api.http.get(api.url("/v1/backup"));
    let request = token.into_iter().fold(request, |request, token| request.bearer_auth(token));
    request.send().await.unwrap()
}

#[tokio::test]
async fn only_the_operator_gets_a_backup_though_reading_is_open() {
    let (older, newer) = (FakeManager::start(OLDER).await, FakeManager::start(1).await);
    let api = Api::start(&[&older.address, &newer.address]).await;

    assert_eq!(backup(&api, None).await.status(), StatusCode::UNAUTHORIZED);
    for token in [ALICE, TENANT] {
        assert_eq!(backup(&api, Some(token)).await.status(), StatusCode::FORBIDDEN);
    }
    // Requests go to the managers in turn, and the older one does not support backups.
    for _ in 0..2 {
        let answer = backup(&api, Some(TOKEN)).await;
        assert_eq!(answer.headers()["content-type"], "application/octet-stream");
        assert_eq!(answer.text().await.unwrap(), "a whole cluster");
    }
}

#[tokio::test]
async fn during_another_backup_the_operator_is_asked_to_retry() {
    let busy = FakeManager::start(BUSY).await;

    let answer = backup(&Api::start(&[&busy.address]).await, Some(TOKEN)).await;

    assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(answer.headers().contains_key("retry-after"));
    assert!(answer.text().await.unwrap().contains("taking another backup"));
}
