//! The body of an error, and the codes by which programs tell errors apart.

use reasons::Reason;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The body of every error.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Refusal {
    // An older release sends neither `code` nor `request_id`.
    #[serde(default, skip_serializing_if = "ErrorCode::is_absent")]
    #[schema(required)]
    pub code: ErrorCode,
    /// What is wrong, for people. The words may change with any release.
    pub error: String,
    /// What to do about it.
    pub hint: String,
    /// Names this request in the log of the server.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(required)]
    pub request_id: String,
    /// Only for some errors whose code has several causes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<Box<RefusalReason>>,
    /// `error` and `hint` as codes with arguments. Absent if neither has a clause with a code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub clauses: Option<Box<RefusalClauses>>,
}

/// The statements of an error, for a client that words it itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RefusalClauses {
    #[schema(value_type = Vec<Clause>)]
    pub error: Reason,
    #[schema(value_type = Vec<Clause>)]
    pub hint: Reason,
}

/// One statement. The separators and texts of all clauses together are the English sentence.
#[derive(ToSchema)]
pub struct Clause {
    /// Such as `not_served`; empty for plain text. A code keeps its meaning, and later releases may add codes.
    pub code: String,
    /// Each value as it stands in `text`.
    pub arguments: std::collections::BTreeMap<String, String>,
    /// Stands between the previous clause and this clause.
    pub separator: String,
    pub text: String,
}

text_enum! {
    /// The cause of an error, where its code is too general. Later releases may add reasons.
    RefusalReason {
        TenantSuspended = "tenant_suspended",
        PeopleLimit = "people_limit",
    }
}

text_enum! {
    /// The kind of an error; docs/api.md explains each. A code keeps its meaning, and later releases may add codes.
    ErrorCode {
        InvalidRequest = "invalid_request",
        Unauthenticated = "unauthenticated",
        Forbidden = "forbidden",
        NotFound = "not_found",
        UnknownRoute = "unknown_route",
        MethodNotAllowed = "method_not_allowed",
        UploadTimedOut = "upload_timed_out",
        Conflict = "conflict",
        UpgradeUnfinished = "upgrade_unfinished",
        PreconditionFailed = "precondition_failed",
        TooLarge = "too_large",
        RowsRefused = "rows_refused",
        RateLimited = "rate_limited",
        Internal = "internal",
        NotImplemented = "not_implemented",
        Unavailable = "unavailable",
        TimedOut = "timed_out",
    }
}

impl ErrorCode {
    /// Returns the code of an HTTP status, for errors without a more specific code.
    pub fn of_status(status: u16) -> ErrorCode {
        match status {
            401 => ErrorCode::Unauthenticated,
            403 => ErrorCode::Forbidden,
            404 => ErrorCode::NotFound,
            405 => ErrorCode::MethodNotAllowed,
            408 => ErrorCode::UploadTimedOut,
            409 => ErrorCode::Conflict,
            412 => ErrorCode::PreconditionFailed,
            413 => ErrorCode::TooLarge,
            422 => ErrorCode::RowsRefused,
            429 => ErrorCode::RateLimited,
            501 => ErrorCode::NotImplemented,
            503 => ErrorCode::Unavailable,
            504 => ErrorCode::TimedOut,
            _ if status < 500 => ErrorCode::InvalidRequest,
            _ => ErrorCode::Internal,
        }
    }
}
