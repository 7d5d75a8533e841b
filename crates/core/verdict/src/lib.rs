//! Decides whether phones are served, what can fail without harm, and what is wrong.
//!
//! [`judge`] is the only such decision. `ctl status`, the check before an upgrade, a drain, the operator's pages and the metrics show or
//! use its result, and both simulations compare it with what the service does.

mod addresses;
mod answers;
mod billing;
mod conditions;
mod failed_requests;
mod findings;
mod groups;
mod half_alive;
mod managers;
mod observations;
mod outcomes;
mod processes;
mod register;
mod settings;
mod tenants;
#[cfg(test)]
mod tests;
mod words;

pub use answers::StatusAnswer;
pub use billing::{billing_figures, billing_health};
pub use failed_requests::{FailedRequests, OutcomesPart, RequestOutcomes, RequestServer};
pub use findings::{
    ClusterVerdict, FailureTolerance, Finding, FindingKind, FindingSeverity, PhonesServed, ServicePart,
};
pub use observations::{
    ClusterRestriction, FailingWork, GroupReport, ManagerReport, Observations, ObservedMember,
    ScarceResource, WorkArea,
};
pub use register::{ProcessContact, ProcessRegister, ProcessRole, ProcessSighting};
pub use tenants::{TenantFinding, TenantFindingKind, TenantHealths, relay_errors};
pub use words::rounded_duration;

/// Returns the verdict. It depends on no earlier verdict, so an observer needs no state.
pub fn judge(observations: &Observations) -> ClusterVerdict {
    let mut verdict = ClusterVerdict {
        served: PhonesServed::Yes,
        tolerance: FailureTolerance::default(),
        findings: Vec::new(),
        processes: Vec::new(),
    };
    let groups = groups::states(observations);
    groups::judge(observations, &groups, &mut verdict);
    managers::judge(observations, &groups, &mut verdict);
    processes::judge(observations, &mut verdict);
    addresses::judge(observations, &mut verdict);
    outcomes::judge(observations, &groups, &mut verdict);
    billing::judge(observations, &mut verdict);
    conditions::judge(observations, &mut verdict);
    verdict.findings.extend(settings::differences(observations));
    // Several managers may report the same thing.
    verdict.findings.sort_by(|one, other| (one.kind, &one.part).cmp(&(other.kind, &other.part)));
    verdict.findings.dedup_by(|one, other| one.kind == other.kind && one.part == other.part);
    verdict
}
