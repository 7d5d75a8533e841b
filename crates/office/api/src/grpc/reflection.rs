//! gRPC server reflection, with which `grpcurl` and Postman call the API without its .proto files. The descriptions are public, as the
//! OpenAPI document is.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::map_request;
use futures_util::StreamExt;
use tokio_util::sync::CancellationToken;
use tonic_reflection::server::Builder;

use crate::server::MAX_BODY;

const PATH: &str = "/grpc.reflection.v1.ServerReflection/{*method}";
/// Many clients know only this version.
const ALPHA_PATH: &str = "/grpc.reflection.v1alpha.ServerReflection/{*method}";
/// The longest call. A call is a stream that its client may leave open, and needs no token.
const MAX_TIME: Duration = Duration::from_secs(60);

/// Serves both versions of the service. Calls end at `closing`.
pub fn router(closing: CancellationToken) -> Router {
    let described = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(rpc::API_DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let valid = "the descriptors were compiled from valid files";
    let with_end = move |request: Request| {
        let end = tokio::time::timeout(MAX_TIME, closing.clone().cancelled_owned());
        std::future::ready(request.map(|body| Body::from_stream(body.into_data_stream().take_until(end))))
    };
    Router::new()
        .route_service(PATH, described().build_v1().expect(valid).max_decoding_message_size(MAX_BODY))
        .route_service(
            ALPHA_PATH,
            described().build_v1alpha().expect(valid).max_decoding_message_size(MAX_BODY),
        )
        .layer(map_request(with_end))
}
