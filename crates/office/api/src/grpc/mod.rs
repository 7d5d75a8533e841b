//! The API over gRPC, `vedette.v1.Presence` and `vedette.v1.CallPolicy` on the same port: the service that managers offer internally, for clients
//! with a token in the metadata (`authorization: Bearer TOKEN`).
//!
//! No stream of states ends with OK, after which clients would not call again.
//!
//! Passwords (`credentials`) are accepted only between this role and a manager; clients authenticate by a token.

pub mod reflection;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::{HeaderMap, header};
use axum::routing::{MethodRouter, any};
use document_kinds::DocumentKind;
use futures_util::{StreamExt, TryStreamExt};
use presence::position::Position;
use proto::op;
use proto::v1::{
    CallDecision, DecideRequest, DialRequest, DialResponse, Document, ExplainRequest, Explanation,
    GetDocumentRequest, GetRequest, HistoryRequest, HistoryResponse, LogInRequest, LogInResponse,
    PersonStates, PresentityState, PublishRequest, PublishResponse, RemoveRequest, Role, SetDocumentRequest,
    SourcesRequest, SourcesResponse, StatesRequest, SubscriptionsRequest, SubscriptionsResponse, UsageDay,
    UsageRequest, WatchRequest, WatchersRequest, WatchersResponse,
};
use rpc::v1::call_policy_server::{CallPolicy, CallPolicyServer};
use rpc::v1::presence_server::{Presence, PresenceServer};
use rpc::v1::states_server::{States, StatesServer};
use rpc::v1::usage_server::{Usage, UsageServer};
use rpc::{ReplyStream, RpcResult};
use tokio::time::timeout;
use tonic::codegen::Service as _;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use crate::clients::caller::{Caller, Door};
use crate::error::{ApiError, ApiResult};
use crate::follow::{IfUnavailable, documents, states};
use crate::gate::addresses::address;
use crate::server::{MAX_BODY, REQUEST_TIME};
use crate::service::ApiService;
use crate::{metrics, refusals};

pub const SERVICES: [&str; 4] =
    ["vedette.v1.Presence", "vedette.v1.States", "vedette.v1.CallPolicy", "vedette.v1.Usage"];
/// The paths of the methods.
pub const PATH: &str = "/vedette.v1.Presence/{*method}";
pub const STATES_PATH: &str = "/vedette.v1.States/{*method}";
pub const CALL_POLICY_PATH: &str = "/vedette.v1.CallPolicy/{*method}";
pub const USAGE_PATH: &str = "/vedette.v1.Usage/{*method}";
/// The longest `SetDocument`, in bytes: the largest document, and the other fields of its message.
const MAX_DOCUMENT_MESSAGE: usize = DocumentKind::MAX_BYTES + 4096;

/// Returns whether a request is a gRPC call, whose client needs a gRPC status in every response.
pub fn is_call(headers: &HeaderMap) -> bool {
    headers.get(header::CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

pub struct Grpc(Arc<ApiService>);

impl Grpc {
    /// Serves `Presence`. A message is read before its method checks the token, so the limit for documents applies only
    /// to clients with a valid token.
    pub fn presence(service: Arc<ApiService>) -> MethodRouter {
        any(async move |request: axum::extract::Request| {
            let is_document = request.uri().path().ends_with("/SetDocument");
            let (head, body) = request.into_parts();
            let limit = match Caller::guest(&head.extensions) {
                Ok(guest) if is_document && service.gate.has_token(&head.headers, guest.clone()).await => {
                    MAX_DOCUMENT_MESSAGE
                }
                _ => MAX_BODY,
            };
            let request = axum::extract::Request::from_parts(head, body);
            PresenceServer::new(Grpc(service)).max_decoding_message_size(limit).call(request).await
        })
    }

    pub fn states(service: Arc<ApiService>) -> StatesServer {
        StatesServer::new(Grpc(service)).max_decoding_message_size(MAX_BODY)
    }

    pub fn call_policy(service: Arc<ApiService>) -> CallPolicyServer {
        CallPolicyServer::new(Grpc(service)).max_decoding_message_size(MAX_BODY)
    }

    pub fn usage(service: Arc<ApiService>) -> UsageServer {
        UsageServer::new(Grpc(service)).max_decoding_message_size(MAX_BODY)
    }

    /// Performs one method for an identified client, with timeout and metrics.
    async fn answer<T, R>(
        &self,
        method: &'static str,
        request: Request<T>,
        perform: impl AsyncFnOnce(Caller, T) -> ApiResult<R>,
    ) -> RpcResult<R> {
        let (metadata, extensions, message) = request.into_parts();
        let guest = Caller::guest(&extensions);
        let client = guest.as_ref().ok().map(|guest| guest.peer);
        let answer = async { perform(self.identify(method, metadata, guest?).await?, message).await };
        let answer = timeout(REQUEST_TIME, answer).await.unwrap_or_else(|_| Err(ApiError::timed_out()));
        let answer = answer.map(Response::new).map_err(Status::from);
        record(method, client, answer.as_ref().err());
        answer
    }

    async fn identify(&self, method: &str, metadata: MetadataMap, guest: Caller) -> ApiResult<Caller> {
        let route_role = match method {
            "GetUsage" => Some(Role::Usage),
            "Decide" | "Dial" => Some(Role::Pbx),
            _ => None,
        };
        let guest = Caller { door: Door::Grpc, route_role, ..guest };
        self.0.gate.identify(&metadata.into_headers(), guest).await
    }
}

/// Counts an answer, and logs it if it is a refusal.
fn record(method: &'static str, client: Option<SocketAddr>, refusal: Option<&Status>) {
    if let Some(refusal) = refusal {
        refusals::grpc(method, client, refusal);
    }
    let code = refusal.map_or(Code::Ok, Status::code);
    ::metrics::counter!(metrics::GRPC_RESPONSES, "method" => method, "code" => format!("{code:?}"))
        .increment(1);
}

fn no_passwords() -> ApiError {
    let hint = "leave `credentials` out and send `authorization: Bearer TOKEN`";
    ApiError::bad_request("passwords are not accepted here", hint)
}

impl CallPolicy for Grpc {
    async fn decide(&self, request: Request<DecideRequest>) -> RpcResult<CallDecision> {
        self.answer("Decide", request, async |caller, message| {
            let called = self.0.addresses.presentity(&message.called)?;
            self.0.statuses.decide(&caller, &called, message.caller).await
        })
        .await
    }
}

impl Presence for Grpc {
    async fn publish(&self, request: Request<PublishRequest>) -> RpcResult<PublishResponse> {
        self.answer("Publish", request, async |caller, message| {
            if message.credentials.is_some() {
                return Err(no_passwords());
            }
            let presentity = self.0.addresses.presentity(&message.presentity)?;
            self.0.statuses.publish(&caller, &presentity, message).await
        })
        .await
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> RpcResult<PublishResponse> {
        self.answer("Remove", request, async |caller, message| {
            if message.credentials.is_some() {
                return Err(no_passwords());
            }
            let presentity = self.0.addresses.presentity(&message.presentity)?;
            self.0.statuses.remove(&caller, &presentity, &message.source).await
        })
        .await
    }

    async fn dial(&self, request: Request<DialRequest>) -> RpcResult<DialResponse> {
        self.answer("Dial", request, async |caller, message| {
            self.0.statuses.dial(&caller, &self.0.addresses.presentity(&message.account)?, message).await
        })
        .await
    }

    async fn get(&self, request: Request<GetRequest>) -> RpcResult<PresentityState> {
        self.answer("Get", request, async |caller, message| {
            let presentity = self.0.addresses.presentity(&message.presentity)?;
            self.0.statuses.get(&caller, &presentity, message.consistent).await
        })
        .await
    }

    async fn watchers(&self, request: Request<WatchersRequest>) -> RpcResult<WatchersResponse> {
        self.answer("Watchers", request, async |caller, message| {
            self.0.statuses.watchers(&caller, &self.0.addresses.presentity(&message.presentity)?).await
        })
        .await
    }

    async fn subscriptions(
        &self,
        request: Request<SubscriptionsRequest>,
    ) -> RpcResult<SubscriptionsResponse> {
        self.answer("Subscriptions", request, async |caller, message| {
            self.0.statuses.subscriptions(&caller, &self.0.addresses.presentity(&message.user)?).await
        })
        .await
    }

    async fn sources(&self, request: Request<SourcesRequest>) -> RpcResult<SourcesResponse> {
        self.answer("Sources", request, async |caller, message| {
            let presentity = self.0.addresses.presentity(&message.presentity)?;
            self.0.statuses.read_sources(&caller, &presentity, message.consistent).await
        })
        .await
    }

    async fn history(&self, request: Request<HistoryRequest>) -> RpcResult<HistoryResponse> {
        self.answer("History", request, async |caller, message| {
            self.0.history.changes(&caller, &self.0.addresses.presentity(&message.presentity)?, message).await
        })
        .await
    }

    async fn get_document(&self, request: Request<GetDocumentRequest>) -> RpcResult<Document> {
        self.answer("GetDocument", request, async |caller, message| {
            let presentity = address(&self.0.addresses.user_or_domain(&message.presentity)?);
            self.0.gate.call::<op::GetDocument>(&caller, GetDocumentRequest { presentity, ..message }).await
        })
        .await
    }

    async fn set_document(&self, request: Request<SetDocumentRequest>) -> RpcResult<Document> {
        self.answer("SetDocument", request, async |caller, message| {
            let subject = self.0.addresses.user_or_domain(&message.presentity)?;
            self.0.documents.set(&caller, &subject, message).await
        })
        .await
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> RpcResult<Explanation> {
        self.answer("Explain", request, async |caller, message| {
            let watcher = self.0.addresses.presentity(&message.watcher)?;
            let presentity = self.0.addresses.presentity(&message.presentity)?;
            self.0.statuses.explain(&caller, &watcher, &presentity, &message.event).await
        })
        .await
    }

    async fn log_in(&self, request: Request<LogInRequest>) -> RpcResult<LogInResponse> {
        self.answer("LogIn", request, async |_, _| Err(no_passwords())).await
    }

    async fn watch(&self, request: Request<WatchRequest>) -> RpcResult<ReplyStream<PresentityState>> {
        self.answer("Watch", request, async |caller, message| {
            let wanted = self.0.addresses.presentity(&message.presentity)?;
            let seen = match &*message.after {
                "" => None,
                after => Some(Position::parse(after).ok_or_else(|| {
                    let hint = "send the `position` of a state, or nothing";
                    ApiError::bad_request(format!("{after:?} is not a position"), hint)
                })?),
            };
            let grant = self.0.gate.grant(caller, vec![wanted]).await?;
            let states = documents::follow(&self.0, grant, vec![seen], IfUnavailable::Refuse).await?;
            let states = states.try_filter_map(|(_, state)| std::future::ready(Ok(state)));
            Ok(states.map_err(Status::from).boxed())
        })
        .await
    }
}

impl States for Grpc {
    async fn get_states(&self, request: Request<StatesRequest>) -> RpcResult<PersonStates> {
        self.answer("GetStates", request, async |caller, message| {
            states::read(&self.0, &caller, &message.of).await
        })
        .await
    }

    async fn watch_states(&self, request: Request<StatesRequest>) -> RpcResult<ReplyStream<PersonStates>> {
        self.answer("WatchStates", request, async |caller, message| {
            Ok(states::follow(self.0.clone(), caller, &message.of).await?.map_err(Status::from).boxed())
        })
        .await
    }
}

impl Usage for Grpc {
    async fn get_usage(&self, request: Request<UsageRequest>) -> RpcResult<ReplyStream<UsageDay>> {
        self.answer("GetUsage", request, async |caller, message| {
            Ok(self.0.tenants.usage_days(&caller, message).await?.boxed())
        })
        .await
    }
}
