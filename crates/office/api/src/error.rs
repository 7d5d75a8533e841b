//! The errors of the API: a status, a stable code, the reason and the remedy. HTTP returns them as a status and a JSON body, gRPC as
//! a status with a message and metadata.

use std::fmt;

use axum::Json;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use http_api::json::{self, ErrorCode, RefusalReason};
use http_api::names::{ERROR_CODE, REQUEST_ID};
use reasons::{ClauseCode, Reason};
use rpc::RefusalCause;
use sip::TooOften;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

/// Seconds after which a client may retry if there was no leader: longer than an election.
const ELECTION: u64 = 2;
/// Seconds after which a client may send a password again.
const NEXT_ATTEMPT: u64 = 10;

const CHALLENGE: HeaderValue = HeaderValue::from_static("Bearer realm=\"vedette\"");

pub type ApiResult<T> = Result<T, ApiError>;

/// An error response.
#[derive(Debug, thiserror::Error)]
#[error("{error}: {hint}")]
pub struct ApiError {
    status: StatusCode,
    code: ErrorCode,
    /// Boxed, because every result of the API has room for this error.
    cause: Option<Box<RefusalReason>>,
    request_id: RequestId,
    error: Reason,
    hint: Reason,
    invitation: Invitation,
}

/// Joins the answer to a failed request and its line in the log. It is made with the error, so a request that succeeds needs no id.
#[derive(Clone, Copy, Debug)]
struct RequestId(u64);

/// The reason of a refusal, as an extension of the response.
#[derive(Clone)]
pub struct Why(pub String);

/// The headers that tell the client how to proceed.
#[derive(Clone, Copy, Debug)]
enum Invitation {
    None,
    /// Retry after this many seconds.
    ComeBack(u64),
    Authenticate,
}

impl ApiError {
    pub fn new(status: StatusCode, error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError {
            status,
            code: ErrorCode::of_status(status.as_u16()),
            cause: None,
            request_id: RequestId(rand::random()),
            error: error.into(),
            hint: hint.into(),
            invitation: Invitation::None,
        }
    }

    /// Sets a more specific code than that of the status.
    pub fn with_code(self, code: ErrorCode) -> ApiError {
        ApiError { code, ..self }
    }

    /// Adds the cause for programs. The code stays, because clients rely on it.
    pub fn with_cause(self, cause: RefusalReason) -> ApiError {
        ApiError { cause: Some(Box::new(cause)), ..self }
    }

    pub fn bad_request(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, error, hint)
    }

    pub fn unauthorized(error: impl Into<Reason>) -> ApiError {
        let hint = "send the header `Authorization: Bearer TOKEN` with one of `http.token` and `http.tokens`, or a stored token; \
            `vedette up` prints the token that it creates, and keeps it in the file `token` of its data folder";
        ApiError::new(StatusCode::UNAUTHORIZED, error, hint).inviting(Invitation::Authenticate)
    }

    /// There are no tokens, so there is no challenge.
    pub fn no_tokens() -> ApiError {
        let hint = "start the server with `http.token` or `http.tokens`";
        ApiError::forbidden("this needs a token, and this server has none", hint)
    }

    pub fn forbidden(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::FORBIDDEN, error, hint)
    }

    pub fn not_found(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, error, hint)
    }

    pub fn conflict(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::CONFLICT, error, hint)
    }

    pub fn too_large(error: Reason, limit: usize) -> ApiError {
        ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, error, reasons::at_most_bytes(&limit))
    }

    pub fn busy(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, error, hint).inviting(Invitation::ComeBack(ELECTION))
    }

    /// The managers have failed, or have returned something that cannot be read.
    pub fn bad_gateway(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::BAD_GATEWAY, error, hint)
    }

    /// The change may have been made or not.
    pub fn outcome_unknown(error: impl Into<Reason>, hint: impl Into<Reason>) -> ApiError {
        ApiError::new(StatusCode::GATEWAY_TIMEOUT, error, hint)
    }

    pub fn timed_out() -> ApiError {
        let hint =
            "a write may have been recorded; it is safe to repeat it, and a repeated POST may then get 409";
        ApiError::outcome_unknown("the managers did not answer in time", hint)
    }

    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns the reason without the remedy.
    pub fn reason(&self) -> &Reason {
        &self.error
    }

    pub fn reason_and_remedy(&self) -> Reason {
        self.error.clone().because(self.hint.clone())
    }

    pub fn has_cause(&self, cause: &RefusalReason) -> bool {
        self.cause.as_deref() == Some(cause)
    }

    /// Returns the JSON body.
    pub fn refusal(&self) -> json::Refusal {
        let has_code = !self.error.is_plain() || !self.hint.is_plain();
        let clauses =
            || Box::new(json::RefusalClauses { error: self.error.clone(), hint: self.hint.clone() });
        json::Refusal {
            error: self.error.to_string(),
            hint: self.hint.to_string(),
            clauses: has_code.then(clauses),
            code: self.code.clone(),
            request_id: self.request_id.to_string(),
            reason: self.cause.clone(),
        }
    }

    /// Returns the code and the request id as headers of HTTP, or metadata of gRPC.
    pub fn labels(&self) -> HeaderMap {
        let labels = [(ERROR_CODE, self.code.to_string()), (REQUEST_ID, self.request_id.to_string())];
        let header = |(name, text): (_, String)| {
            Some((HeaderName::from_static(name), HeaderValue::try_from(text).ok()?))
        };
        labels.into_iter().filter_map(header).collect()
    }

    fn inviting(self, invitation: Invitation) -> ApiError {
        ApiError { invitation, ..self }
    }

    /// Returns the headers without the body, for responses with another body.
    pub fn with_body(self, body: impl IntoResponse) -> Response {
        let mut response = (self.status, self.labels(), body).into_response();
        response.extensions_mut().insert(Why(self.error.to_string()));
        let headers = response.headers_mut();
        match self.invitation {
            Invitation::None => None,
            Invitation::ComeBack(seconds) => headers.insert(header::RETRY_AFTER, seconds.into()),
            Invitation::Authenticate => headers.insert(header::WWW_AUTHENTICATE, CHALLENGE),
        };
        response
    }
}

/// A limit of an account, source or token is not an overload of the service, so it is not a 503.
impl From<TooOften> for ApiError {
    fn from(TooOften { retry_after: seconds }: TooOften) -> ApiError {
        let hint = format!("slow down; retry in {seconds} s");
        ApiError::new(StatusCode::TOO_MANY_REQUESTS, reasons::request_rate(), hint)
            .inviting(Invitation::ComeBack(seconds))
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> ApiError {
        let (mut error, remedy) = rpc::error_and_hint(&status);
        if error.is_empty() {
            error = status.code().description().into();
        }
        let mapped = match status.code() {
            Code::InvalidArgument => ApiError::bad_request(error, reasons::send_again()),
            Code::NotFound => ApiError::not_found(error, reasons::check_address()),
            Code::PermissionDenied | Code::Unauthenticated => {
                ApiError::forbidden(error, reasons::ask_administrator())
            }
            Code::FailedPrecondition if RefusalCause::Level.is_cause_of(&status) => {
                let hint = reasons::upgrade();
                ApiError::conflict(error, hint).with_code(ErrorCode::UpgradeUnfinished)
            }
            Code::FailedPrecondition if RefusalCause::Condition.is_cause_of(&status) => {
                ApiError::new(StatusCode::PRECONDITION_FAILED, error, remedy.clone())
            }
            Code::FailedPrecondition | Code::AlreadyExists => {
                let hint = reasons::remove_unneeded();
                ApiError::conflict(error, hint)
            }
            Code::Unavailable => {
                // The manager's advice is for its own gRPC clients.
                let error = error.without_last(ClauseCode::retry_soon);
                ApiError::busy(error, "ask again shortly; `GET /v1/status` shows which managers answer")
            }
            Code::ResourceExhausted if RefusalCause::Attempts.is_cause_of(&status) => {
                let hint = reasons::check_password(&NEXT_ATTEMPT);
                ApiError::new(StatusCode::TOO_MANY_REQUESTS, error, hint)
                    .inviting(Invitation::ComeBack(NEXT_ATTEMPT))
            }
            Code::ResourceExhausted => {
                let hint = reasons::slow_down();
                let seconds = status
                    .metadata()
                    .get("vedette-retry-after")
                    .and_then(|text| text.to_str().ok()?.parse().ok());
                ApiError::new(StatusCode::TOO_MANY_REQUESTS, error, hint)
                    .inviting(Invitation::ComeBack(seconds.unwrap_or(ELECTION)))
            }
            Code::DeadlineExceeded => ApiError::timed_out(),
            Code::Unimplemented => {
                let hint = "the managers run a release without this; upgrade them, and finish the upgrade with `vedette ctl upgrade finish`";
                ApiError::new(StatusCode::NOT_IMPLEMENTED, error, hint)
            }
            _ => ApiError::bad_gateway(error, "see the manager's log"),
        };
        let mapped = if RefusalCause::Suspended.is_cause_of(&status) {
            mapped.with_cause(RefusalReason::TenantSuspended)
        } else if RefusalCause::PeopleLimit.is_cause_of(&status) {
            mapped.with_cause(RefusalReason::PeopleLimit)
        } else {
            mapped
        };
        // A manager that knows the remedy sends it as details.
        if remedy.is_empty() { mapped } else { ApiError { hint: remedy, ..mapped } }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        let code = match error.status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Code::InvalidArgument,
            StatusCode::UNAUTHORIZED => Code::Unauthenticated,
            StatusCode::FORBIDDEN => Code::PermissionDenied,
            StatusCode::NOT_FOUND => Code::NotFound,
            StatusCode::CONFLICT => Code::FailedPrecondition,
            StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
            StatusCode::NOT_IMPLEMENTED => Code::Unimplemented,
            StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
            StatusCode::GATEWAY_TIMEOUT => Code::DeadlineExceeded,
            _ => Code::Internal,
        };
        let status =
            Status::with_metadata(code, error.to_string(), MetadataMap::from_headers(error.labels()));
        rpc::with_clauses(status, &error.error, &error.hint)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = self.refusal();
        self.with_body(Json(body))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn errors_of_managers_are_mapped_to_http_and_back() {
        for (code, status) in [
            (Code::InvalidArgument, 400),
            (Code::NotFound, 404),
            (Code::PermissionDenied, 403),
            (Code::FailedPrecondition, 409),
            (Code::ResourceExhausted, 429),
            (Code::Internal, 502),
            (Code::Unimplemented, 501),
            (Code::Unavailable, 503),
            (Code::DeadlineExceeded, 504),
        ] {
            let error = ApiError::from(Status::new(code, ""));
            assert_eq!((error.status().as_u16(), Status::from(error).code()), (status, code));
        }
    }

    #[test]
    fn a_suspension_and_a_limit_keep_their_codes_and_add_their_reasons() {
        let refusal = |cause: RefusalCause, code| ApiError::from(cause.mark(Status::new(code, ""))).refusal();

        let suspended = refusal(RefusalCause::Suspended, Code::PermissionDenied);
        let full = refusal(RefusalCause::PeopleLimit, Code::FailedPrecondition);

        assert_eq!(
            (suspended.code, suspended.reason),
            (ErrorCode::Forbidden, Some(RefusalReason::TenantSuspended.into()))
        );
        assert_eq!((full.code, full.reason), (ErrorCode::Conflict, Some(RefusalReason::PeopleLimit.into())));
    }

    #[test]
    fn the_clauses_of_a_manager_reach_both_doors_beside_the_english_sentence() {
        let of_manager = rpc::refused(Code::NotFound, reasons::not_served(&"a.test"), "ask for another");
        assert_eq!(
            (of_manager.message(), of_manager.details()),
            ("the domain a.test is not served here", &b"ask for another"[..])
        );
        let error = ApiError::from(of_manager);

        let body = serde_json::json!(error.refusal());
        let status = Status::from(error);

        assert_eq!(
            (&body["error"], &body["hint"]),
            (&"the domain a.test is not served here".into(), &"ask for another".into())
        );
        assert_eq!(body["clauses"]["error"][0]["code"], "not_served");
        assert_eq!(body["clauses"]["error"][0]["arguments"]["domain"], "a.test");
        assert!(status.metadata().get_bin("vedette-clauses-bin").is_some());
    }

    #[test]
    fn a_status_without_readable_clauses_keeps_its_sentence() {
        let of_0_5_0 = Status::not_found("the domain a.test is not served here");
        let mut damaged = of_0_5_0.clone();
        damaged
            .metadata_mut()
            .insert_bin("vedette-clauses-bin", tonic::metadata::MetadataValue::from_bytes(&[0xff; 9]));
        let too_long = rpc::invalid(reasons::not_served(&"a".repeat(3_000)));

        for status in [of_0_5_0, damaged, too_long] {
            let sentence = Reason::from(status.message());

            assert_eq!(ApiError::from(status).reason(), &sentence);
        }
    }

    #[test]
    fn a_managers_advice_to_retry_is_replaced_by_that_of_the_api() {
        let status = rpc::status(Code::Unavailable, reasons::restarting().and(reasons::retry_soon()));

        assert_eq!(ApiError::from(status).reason(), &reasons::restarting());
    }

    #[test]
    fn an_error_that_may_be_retried_has_a_time() {
        let after = |error: ApiError| error.into_response().headers()[header::RETRY_AFTER].clone();

        assert_eq!(after(Status::new(Code::Unavailable, "").into()), "2");
        assert_eq!(after(Status::new(Code::ResourceExhausted, "").into()), "2");
        assert_eq!(after(TooOften { retry_after: 3 }.into()), "3");
        let mut of_manager = Status::resource_exhausted("too many calls");
        of_manager.metadata_mut().insert("vedette-retry-after", 10.into());
        assert_eq!(after(of_manager.into()), "10");
    }
}
