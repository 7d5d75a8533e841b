//! The reason of a refused or failed gRPC call. The message of a status is the English reason, and its details are the remedy.

use std::error::Error;

use prost::Message;
use proto::v1::RefusalClauses;
use reasons::Reason;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

const CAUSE: &str = "vedette-cause";
const CLAUSES: &str = "vedette-clauses-bin";
/// Some gRPC clients drop a response with more than 8 KiB of metadata, and would then lose the sentence too.
const MAX_CLAUSES_BYTES: usize = 2048;

/// Distinguishes refusals with the same gRPC code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalCause {
    /// The request needs a higher level of the cluster.
    Level,
    /// Too many wrong passwords.
    Attempts,
    /// The condition of a write is false.
    Condition,
    /// The person was erased after the write was admitted.
    Erased,
    /// The tenant is suspended.
    Suspended,
    /// The tenant has reached its limit of people.
    PeopleLimit,
}

impl RefusalCause {
    pub fn mark(self, mut status: Status) -> Status {
        status.metadata_mut().insert(CAUSE, MetadataValue::from_static(self.name()));
        status
    }

    pub fn is_cause_of(self, status: &Status) -> bool {
        status.metadata().get(CAUSE).is_some_and(|cause| cause == self.name())
    }

    /// Returns the refusal of a request that needs this level.
    pub fn needs_level(level: u32) -> Status {
        let error = format!("this needs level {level}, and the upgrade of the cluster is not finished");
        RefusalCause::Level.mark(refused(Code::FailedPrecondition, error, reasons::upgrade()))
    }

    fn name(self) -> &'static str {
        match self {
            RefusalCause::Level => "level",
            RefusalCause::Attempts => "attempts",
            RefusalCause::Condition => "condition",
            RefusalCause::Erased => "erased",
            RefusalCause::Suspended => "suspended",
            RefusalCause::PeopleLimit => "people-limit",
        }
    }
}

/// Returns the status of a refusal with its remedy.
pub fn refused(code: Code, error: impl Into<Reason>, hint: impl Into<Reason>) -> Status {
    fn of(code: Code, error: &Reason, hint: &Reason) -> Status {
        let status = Status::with_details(code, error.to_string(), hint.to_string().into());
        with_clauses(status, error, hint)
    }
    of(code, &error.into(), &hint.into())
}

/// Returns the status of a refusal whose remedy the door chooses.
pub fn status(code: Code, error: Reason) -> Status {
    refused(code, error, Reason::default())
}

/// Returns INVALID_ARGUMENT.
pub fn invalid(error: Reason) -> Status {
    status(Code::InvalidArgument, error)
}

/// Returns UNAVAILABLE for a cause that ends soon, with the advice to retry.
pub fn retry_soon(cause: &'static str) -> Status {
    status(Code::Unavailable, Reason::from(cause).and(reasons::retry_soon()))
}

/// Adds the codes and arguments of a refusal to its status.
pub fn with_clauses(mut status: Status, error: &Reason, hint: &Reason) -> Status {
    let clauses = RefusalClauses { error: proto::clauses_of(error), hint: proto::clauses_of(hint) };
    let bytes = clauses.encode_to_vec();
    if (1..=MAX_CLAUSES_BYTES).contains(&bytes.len()) {
        status.metadata_mut().insert_bin(CLAUSES, MetadataValue::from_bytes(&bytes));
    }
    status
}

/// Returns the reason and the remedy of a manager's status. Without readable clauses, as from 0.5.0, each is plain text.
pub fn error_and_hint(status: &Status) -> (Reason, Reason) {
    let bytes = status.metadata().get_bin(CLAUSES).and_then(|value| value.to_bytes().ok());
    let clauses = bytes.and_then(|bytes| RefusalClauses::decode(bytes).ok()).unwrap_or_default();
    let hint = std::str::from_utf8(status.details()).unwrap_or_default();
    (proto::reason_of(status.message(), clauses.error), proto::reason_of(hint, clauses.hint))
}

/// Returns the innermost cause: "Connection refused" rather than "transport error".
pub fn reason(status: &Status) -> String {
    let mut cause: Option<&(dyn Error + 'static)> = status.source();
    while let Some(inner) = cause.and_then(Error::source) {
        cause = Some(inner);
    }
    match (cause, status.message()) {
        (Some(cause), _) => cause.to_string(),
        (None, "") => status.code().description().to_owned(),
        (None, message) => message.to_owned(),
    }
}
