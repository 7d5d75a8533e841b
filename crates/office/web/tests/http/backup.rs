//! A backup over HTTP.

use http_client::StatusCode;
use tonic::Status;

use crate::client::Response;
use crate::link::Fault;
use crate::manager::TestManager;
use crate::server::{ALICE, Api, TENANT, TOKEN};

async fn backup(api: &Api, token: Option<&str>) -> Response {
    let request = api.http.get(api.url("/v1/backup"));
    let request = token.into_iter().fold(request, |request, token| request.bearer_auth(token));
    request.send().await.unwrap()
}

#[tokio::test]
async fn only_the_operator_gets_a_backup_though_reading_is_open() {
    let [older, newer] = TestManager::pair().await;
    older.link.fail("Admin/Backup", Fault::Refuse(Status::unimplemented("")));
    let api = Api::start(&[&older.address, &newer.address]).await;

    assert_eq!(backup(&api, None).await.status(), StatusCode::UNAUTHORIZED);
    for token in [ALICE, TENANT] {
        assert_eq!(backup(&api, Some(token)).await.status(), StatusCode::FORBIDDEN);
    }
    // Requests go to the managers in turn, and the older one does not support backups.
    for _ in 0..2 {
        let mut answer = backup(&api, Some(TOKEN)).await;
        assert_eq!(answer.headers()["content-type"], "application/octet-stream");
        let mut backup = Vec::new();
        while let Some(piece) = answer.chunk().await.unwrap() {
            backup.extend(piece);
        }
        assert!(backup.len() > 100 && backup.starts_with(b"VEDBACK1"), "{:?}", backup.first_chunk::<16>());
    }
}

#[tokio::test]
async fn during_another_backup_the_operator_is_asked_to_retry() {
    let busy = TestManager::start().await;
    busy.link.fail(
        "Admin/Backup",
        Fault::Refuse(Status::resource_exhausted("this manager is taking another backup")),
    );

    let answer = backup(&Api::start(&[&busy.address]).await, Some(TOKEN)).await;

    assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(answer.headers().contains_key("retry-after"));
    assert!(answer.text().await.unwrap().contains("taking another backup"));
}
