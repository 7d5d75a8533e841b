//! The reason for a failed gRPC call, for logs and operators.

use std::error::Error;

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

const CAUSE: &str = "vedette-cause";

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
        let remedy = "finish the upgrade with `vedette ctl upgrade finish`";
        RefusalCause::Level.mark(Status::with_details(Code::FailedPrecondition, error, remedy.into()))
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
