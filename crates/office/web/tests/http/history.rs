//! Exports and deletion of histories.

use http_client::{Method, StatusCode};
use prost::Message;
use proto::v1;
use rpc::v1::record_client::RecordClient;
use tonic::Status;

use crate::link::Fault;
use crate::manager::{Setup, TestManager};
use crate::server::{ALICE, Api, TENANT, TOKEN, until};

#[tokio::test]
async fn an_export_is_a_table_of_what_the_token_covers() {
    let (manager, api) = Api::with_setup(Setup::with_globex()).await;
    let position = manager.show("alice", "away", "=1+1").await;
    manager.show("erin@globex.test", "away", "").await;
    let export = async |token: &str, query: &str| {
        let url = api.url(&format!("/v1/history{query}"));
        let answer = api.http.get(url).bearer_auth(token).send().await.unwrap();
        (answer.status(), answer.text().await.unwrap())
    };

    until("the operator gets both changes", async || export(TOKEN, "").await.1.lines().count() == 3).await;

    let (_, lines) = export(TENANT, "?format=ndjson").await;
    let line: serde_json::Value = serde_json::from_str(&lines).unwrap();
    assert_eq!([&line["presentity"], &line["note"]], ["sip:alice@vedette.test", "=1+1"]);

    let at = line["at"].as_str().unwrap();
    let head = "\u{feff}presentity,position,at,source,what,status,basic,activities,note,name,department\r\n";
    let expected =
        format!("{head}sip:alice@vedette.test,{position},{at},portal,said,away,open,away,'=1+1,,\r\n");
    assert_eq!(export(TENANT, &format!("?from={0}&to={0}", &at[..10])).await, (StatusCode::OK, expected));
    assert_eq!(export(TOKEN, "?from=1970-01-02&to=1970-01-03").await.1, head);

    for (token, query) in [(ALICE, ""), (TENANT, "?domain=elsewhere.test")] {
        assert_eq!(export(token, query).await.0, StatusCode::FORBIDDEN, "{query}");
    }
    assert_eq!(export(TOKEN, "?from=yesterday").await.0, StatusCode::BAD_REQUEST);
    assert_eq!(api.get("/v1/history").await.status(), StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn an_export_comes_from_a_manager_with_the_whole_history() {
    let [new, old] = TestManager::pair().await;
    old.show("alice", "away", "").await;
    until("the history is complete", async || {
        let export = RecordClient::new(old.channel.clone()).export(v1::ExportRequest::default()).await;
        let Ok(pieces) = export else { return false };
        !pieces.into_inner().message().await.unwrap().unwrap().incomplete
    })
    .await;
    let incomplete = v1::ExportPiece { incomplete: true, changes: Vec::new() };
    new.link.fail("Record/Export", Fault::Answer(vec![incomplete.encode_to_vec()], Status::ok("")));
    let api = Api::start(&[&new.address, &old.address]).await;

    for _ in 0..2 {
        let answer = api.http.get(api.url("/v1/history")).bearer_auth(TOKEN).send().await.unwrap();
        assert!(answer.text().await.unwrap().contains("sip:alice@"));
    }
}

#[tokio::test]
async fn a_history_is_deleted_with_a_token_that_covers_the_presentity() {
    let (manager, api) = Api::with_manager().await;
    manager.show("alice", "away", "").await;
    let delete = async |token: Option<&str>, uri: &str| {
        api.ask(Method::DELETE, &format!("/v1/history/{uri}"), token, &serde_json::Value::Null).await.0
    };

    assert_eq!(delete(None, "alice@vedette.test").await, StatusCode::UNAUTHORIZED);
    assert_eq!(delete(Some(ALICE), "bob@vedette.test").await, StatusCode::FORBIDDEN);
    assert_eq!(manager.changes().await, ["alice portal away"]);
    assert_eq!(delete(Some(ALICE), "alice@vedette.test").await, StatusCode::NO_CONTENT);
    assert_eq!(manager.changes().await, [""; 0]);
}
