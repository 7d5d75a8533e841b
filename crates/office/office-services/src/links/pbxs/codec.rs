//! Converts between values and the messages of the gRPC service `PbxLinks`.

use control_link::{CallRefusal, Wish};
use pbx::LoginTurn;
use placement::PresentityKey;
use presence::status::Status;
use presence_agent::jobs::{JobInput, LoginPermit, LoginReport};
use proto::v1;
use proto::v1::pbx_call_result::Outcome;
use proto::v1::pbx_login_permit::Turn;
use proto::v1::pbx_login_report::Step;
use proto::v1::to_pbx_hub::Kind;

/// The reason that marks an accepted log-in as that of an earlier leader.
pub const EARLIER: &str = "earlier";

pub fn wish(message: v1::PbxLampWish) -> Option<Wish> {
    let v1::PbxLampWish { user, names, status, note, ends_do_not_disturb, .. } = message;
    let domain = PresentityKey::restored(&user).domain().to_owned();
    Some(Wish { user, domain, names, status: Status::parse(&status)?, note, ends_do_not_disturb })
}

pub fn login_report(domain: &str, report: &LoginReport) -> Kind {
    let (step, reason) = match report {
        LoginReport::Wanted => (Step::Wanted, ""),
        LoginReport::Accepted => (Step::Accepted, ""),
        LoginReport::Refused(reason) => (Step::Refused, reason.as_str()),
        LoginReport::AcceptedEarlier => (Step::Accepted, EARLIER),
        LoginReport::Unused => (Step::Unused, ""),
    };
    Kind::Login(v1::PbxLoginReport {
        domain: domain.to_owned(),
        step: step.into(),
        reason: reason.to_owned(),
    })
}

pub fn login_permit((domain, turn): (String, LoginTurn)) -> v1::PbxLoginPermit {
    let (turn, reason) = match turn {
        LoginTurn::Wait(reason) => (Turn::Wait, reason),
        LoginTurn::TryOnce(_) => (Turn::TryOnce, None),
        LoginTurn::Free => (Turn::Free, None),
    };
    v1::PbxLoginPermit { domain, turn: turn.into(), reason }
}

pub fn login_input(message: v1::PbxLoginPermit) -> JobInput {
    let permit = match message.turn() {
        Turn::Wait => LoginPermit::Wait(message.reason),
        Turn::TryOnce => LoginPermit::TryOnce,
        Turn::Free => LoginPermit::Free,
    };
    JobInput::PbxLogin { domain: message.domain, permit }
}

/// `result` is `None` if it is unknown.
pub fn call_message(id: u64, result: Option<Result<(), CallRefusal>>) -> v1::PbxCallResult {
    let plain =
        |outcome: Outcome| v1::PbxCallResult { id, outcome: outcome.into(), ..v1::PbxCallResult::default() };
    let detailed = |outcome, detail| v1::PbxCallResult { detail, ..plain(outcome) };
    let Some(result) = result else { return plain(Outcome::Unknown) };
    match result {
        Ok(()) => plain(Outcome::Started),
        Err(CallRefusal::Disabled) => plain(Outcome::Disabled),
        Err(CallRefusal::PickupDisabled) => plain(Outcome::PickupDisabled),
        Err(CallRefusal::BadNumber) => plain(Outcome::BadNumber),
        Err(CallRefusal::UnclearNumber(reason)) => v1::PbxCallResult {
            detail_clauses: proto::clauses_of(&reason),
            ..detailed(Outcome::UnclearNumber, reason.to_string())
        },
        Err(CallRefusal::NotAllowed(detail)) => detailed(Outcome::NotAllowed, detail),
        Err(CallRefusal::NoExtension) => plain(Outcome::NoExtension),
        Err(CallRefusal::TooOften(retry_after_seconds)) => {
            v1::PbxCallResult { retry_after_seconds, ..plain(Outcome::TooOften) }
        }
        Err(CallRefusal::NotConnected) => plain(Outcome::NotConnected),
        Err(CallRefusal::Refused(detail)) => detailed(Outcome::Refused, detail),
    }
}

/// Reverses [`call_message`].
pub fn call_result(message: v1::PbxCallResult) -> Option<Result<(), CallRefusal>> {
    Some(match message.outcome() {
        Outcome::Unknown => return None,
        Outcome::Started => Ok(()),
        Outcome::Disabled => Err(CallRefusal::Disabled),
        Outcome::PickupDisabled => Err(CallRefusal::PickupDisabled),
        Outcome::BadNumber => Err(CallRefusal::BadNumber),
        Outcome::UnclearNumber => {
            Err(CallRefusal::UnclearNumber(proto::reason_of(&message.detail, message.detail_clauses)))
        }
        Outcome::NotAllowed => Err(CallRefusal::NotAllowed(message.detail)),
        Outcome::NoExtension => Err(CallRefusal::NoExtension),
        Outcome::TooOften => Err(CallRefusal::TooOften(message.retry_after_seconds)),
        Outcome::NotConnected => Err(CallRefusal::NotConnected),
        Outcome::Refused => Err(CallRefusal::Refused(message.detail)),
    })
}
