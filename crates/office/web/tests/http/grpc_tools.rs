//! What probes, load balancers and tools expect of a gRPC port: health, reflection, and a status in every response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt, stream};
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use web::ApiConfig;

use crate::client::Client;
use crate::server::{Api, MAX_WAIT, config, nowhere};

#[tokio::test]
async fn the_health_service_follows_the_readiness_until_the_shutdown() {
    let is_ready = Arc::new(AtomicBool::new(true));
    let flag = is_ready.clone();
    let ready = Arc::new(move || flag.load(Ordering::Relaxed).then_some(None).ok_or(String::new()));
    let api =
        Api::start_unprobed(ApiConfig { ready, needs_manager: false, ..config(&[&nowhere().await]) }).await;
    let mut client = HealthClient::new(channel(&api).await);
    let of = |service: &str| HealthCheckRequest { service: service.into() };
    let mut changes = client.watch(of("")).await.unwrap().into_inner();

    for expected in [ServingStatus::Serving, ServingStatus::NotServing] {
        assert_eq!(changes.message().await.unwrap().unwrap().status(), expected);
        for service in ["", "vedette.v1.Presence", "vedette.v1.CallPolicy"] {
            assert_eq!(client.check(of(service)).await.unwrap().get_ref().status(), expected, "{service}");
        }
        is_ready.store(false, Ordering::Relaxed);
    }

    assert_eq!(client.check(of("vedette.v1.Admin")).await.unwrap_err().code(), Code::NotFound);
    api.shutdown.cancel();
    assert_eq!(changes.message().await.unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn reflection_lists_the_services_of_the_port_and_does_not_delay_a_shutdown() {
    let api = Api::without_managers().await;
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let requests = stream::iter([ServerReflectionRequest { message_request, ..Default::default() }]);

    let mut client = ServerReflectionClient::new(channel(&api).await);
    let mut responses =
        client.server_reflection_info(requests.chain(stream::pending())).await.unwrap().into_inner();

    let response = responses.message().await.unwrap().unwrap().message_response;
    let Some(MessageResponse::ListServicesResponse(list)) = response else { panic!("{response:?}") };
    let mut names: Vec<_> = list.service.into_iter().map(|service| service.name).collect();
    names.sort();
    let standard = ["grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection"];
    assert_eq!(
        names,
        [
            &standard[..],
            &["vedette.v1.CallPolicy", "vedette.v1.Presence", "vedette.v1.States", "vedette.v1.Usage"]
        ]
        .concat()
    );
    api.shutdown.cancel();
    timeout(MAX_WAIT, api.server).await.expect("the server ends").unwrap();
}

#[tokio::test]
async fn a_call_of_an_unknown_service_gets_a_grpc_status() {
    let api = Api::without_managers().await;

    let call = Client::new().post(api.url("/vedette.v9.Unknown/Call"));
    let response = call.header("content-type", "application/grpc+proto").send().await.unwrap();

    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["grpc-status"], (Code::Unimplemented as i32).to_string());
}

async fn channel(api: &Api) -> Channel {
    Endpoint::from_shared(api.url("")).unwrap().connect().await.unwrap()
}
