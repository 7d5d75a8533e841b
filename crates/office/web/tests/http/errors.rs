//! Every error has a code and a request id, at every door.

use std::collections::BTreeSet;

use http_api::names::{ERROR_CODE, REQUEST_ID};
use http_client::Method;
use proto::v1::PublishRequest;
use rpc::v1::presence_client::PresenceClient;
use serde_json::Value;
use tonic::transport::Endpoint;

use crate::call_state::Log;
use crate::server::{ALICE, Api, TOKEN};

#[tokio::test]
async fn the_body_the_headers_and_the_log_have_the_same_request_id() {
    // While there is only one subscriber, the thread of another test could switch a log statement off for all threads.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let log = Log::default();
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).with_writer(log.clone());
    let _logged = tracing::subscriber::set_default(subscriber.finish());
    let api = Api::without_managers().await;
    let mut ids = BTreeSet::new();

    for (method, path, token, code) in [
        (Method::GET, "/v1/nothing", TOKEN, "unknown_route"),
        (Method::PUT, "/v1/status", TOKEN, "method_not_allowed"),
        (Method::GET, "/v1/people?limit=many", TOKEN, "invalid_request"),
        (Method::GET, "/v1/backup", "wrong", "unauthenticated"),
        (Method::GET, "/v1/backup", ALICE, "forbidden"),
        (Method::GET, "/v1/tenants", TOKEN, "unavailable"),
    ] {
        let response = api.http.request(method, api.url(path)).bearer_auth(token).send().await.unwrap();
        let headers = response.headers().clone();
        let body: Value = response.json().await.unwrap();

        let id = headers[REQUEST_ID].to_str().unwrap();
        assert_eq!(headers[ERROR_CODE], code, "{path}");
        assert_eq!(body["code"], code);
        assert_eq!(body["request_id"], id);
        assert!(ids.insert(id.to_owned()), "{id} is used twice");
        assert!(log.text().contains(id), "{path}");
    }
}

#[tokio::test]
async fn an_error_that_is_no_json_has_the_headers() {
    let api = Api::without_managers().await;

    for (path, code) in [("/call_state.htm", "invalid_request"), ("/xcap-root/nothing", "not_found")] {
        let response = api.get(path).await;

        assert_eq!(response.headers()[ERROR_CODE], code, "{path}");
        assert_eq!(response.headers()[REQUEST_ID].len(), 16);
    }
}

#[tokio::test]
async fn an_error_of_grpc_has_the_metadata() {
    let api = Api::without_managers().await;
    let mut client =
        PresenceClient::new(Endpoint::from_shared(api.url("")).unwrap().connect().await.unwrap());

    for (note, code) in [(String::new(), "unauthenticated"), ("x".repeat(1 << 18), "too_large")] {
        let request = PublishRequest { presentity: "alice@vedette.test".into(), note, ..Default::default() };
        let refusal = client.publish(request).await.unwrap_err();

        assert_eq!(refusal.metadata().get(ERROR_CODE).unwrap(), code);
        assert_eq!(refusal.metadata().get(REQUEST_ID).unwrap().len(), 16);
    }
}
