//! The gRPC statuses of refused changes of the catalogue.

use catalogue::{BadChange, BadChangeKind};
use rpc::RefusalCause;
use tonic::{Code, Status};

pub fn refusal(BadChange { kind, fault, remedy }: BadChange) -> Status {
    let status = |code| rpc::refused(code, fault, remedy);
    match kind {
        BadChangeKind::Invalid => status(Code::InvalidArgument),
        BadChangeKind::Forbidden => status(Code::PermissionDenied),
        BadChangeKind::Missing => status(Code::NotFound),
        BadChangeKind::Conflict => status(Code::FailedPrecondition),
        BadChangeKind::ConditionUnmet => RefusalCause::Condition.mark(status(Code::FailedPrecondition)),
        BadChangeKind::Suspended => RefusalCause::Suspended.mark(status(Code::PermissionDenied)),
        BadChangeKind::PeopleLimit => RefusalCause::PeopleLimit.mark(status(Code::FailedPrecondition)),
    }
}

/// Counts and refuses a request at the limit with this key.
pub fn full(key: &'static str, max: usize) -> Status {
    metrics::counter!(crate::metrics::FULL, "bound" => key).increment(1);
    refusal(BadChangeKind::Conflict.because(
        format!("the limit of {max} {key} is reached"),
        format!("remove some, or ask the operator to raise `limits.{key}`"),
    ))
}

/// Refuses an administrator's change of something that the operator has set.
pub fn locked(thing: &str) -> Status {
    refusal(
        BadChangeKind::Forbidden
            .because(format!("the operator has set this {thing}"), "ask the operator for the change"),
    )
}
