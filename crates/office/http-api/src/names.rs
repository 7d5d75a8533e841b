//! The headers and media types of the API. The headers of errors are also keys in the metadata of gRPC.

/// Has the warning of an answer whose format has no place for it.
pub const WARNING: &str = "vedette-warning";
/// Has the `code` of an error.
pub const ERROR_CODE: &str = "vedette-error-code";
/// Has the `request_id` of an error.
pub const REQUEST_ID: &str = "vedette-request-id";
/// Limits a request of the operator to the tenant with this name, in UTF-8.
pub const TENANT: &str = "vedette-tenant";

pub const JSON: &str = "application/json";
pub const NDJSON: &str = "application/x-ndjson";
pub const CSV: &str = "text/csv";
pub const TEXT: &str = "text/plain";
pub const FILE: &str = "application/octet-stream";
