//! What a dispatcher's report adds to a REGISTER: the vouch of the PBX, or a finding about a binding.

use std::time::Duration;

use placement::PresentityKey;
use presence::registration::Binding;
use proto::v1;
use proto::v1::amend_binding::Finding;
use proto::v1::command::Kind;
use sip::control::{BindingFinding, PbxVouch, StoredBinding};
use sip::{Message, Signed};
use tracing::debug;

use crate::context::Context;
use crate::shard::{FoundingSwitch, route_uri, route_user};

/// Returns whether a request is such a report. A request that looks signed gets this far only with a valid signature.
pub(super) fn is_report(request: &Message) -> bool {
    Signed::of(request) == Some(Signed::Report)
}

/// Returns whether this cluster records a finding.
pub(super) fn is_wanted(cx: &Context<'_>, finding: BindingFinding) -> bool {
    let ends_dead_flows = cx.config.settings.is_on(FoundingSwitch::EndDeadFlows, cx.shard);
    finding != BindingFinding::FlowDead || ends_dead_flows
}

/// Returns the command for a report, given the command for the same REGISTER of a phone.
pub(super) fn command(report: &Message, mut register: v1::Register) -> Kind {
    if let Some(finding) = BindingFinding::of(report) {
        let finding = match finding {
            BindingFinding::FlowAlive => Finding::FlowAlive,
            BindingFinding::FlowDead => Finding::FlowDead,
            BindingFinding::Unlisted => Finding::Unlisted,
        };
        let v1::Binding { contact, route, .. } = register.bindings.pop().unwrap_or_default();
        let v1::Register { aor, cseq, .. } = register;
        return Kind::AmendBinding(v1::AmendBinding { aor, contact, route, cseq, finding: finding.into() });
    }
    let vouch = PbxVouch::of(report);
    if let Some(flaw) = vouch.and_then(|vouch| vouch.flaw) {
        debug!(user = %register.aor, cause = flaw.advice(), "A registration begins no vouch");
    }
    for binding in &mut register.bindings {
        binding.report = Some(v1::ReportedBinding {
            address: registered_address(report),
            at: 0,
            nonce: vouch.map(|vouch| vouch.nonce),
            flaw: vouch.map_or("", |vouch| vouch.flaw_name()).to_owned(),
        });
    }
    Kind::Register(register)
}

/// Returns the bindings that the dispatcher compares with those in the upstream's 200.
pub(super) fn stored(cx: &Context<'_>, report: &Message, user: &PresentityKey) -> Vec<StoredBinding> {
    if BindingFinding::of(report).is_some() {
        return Vec::new();
    }
    let address = registered_address(report);
    let described = |binding: &Binding| {
        let reported = binding.report.as_ref().filter(|reported| reported.address == address)?;
        Some(StoredBinding {
            age: Duration::from_millis(cx.shard.stamp().0.saturating_sub(reported.at.0)),
            cseq: binding.cseq,
            token: route_user(route_uri(binding.route.as_bytes())?)?.to_owned(),
            contact: binding.contact.clone(),
        })
    };
    cx.shard.bindings(user.as_str()).filter_map(described).collect()
}

fn registered_address(report: &Message) -> u64 {
    placement::hash(report.to().map_or("", |to| to.uri).as_bytes())
}
