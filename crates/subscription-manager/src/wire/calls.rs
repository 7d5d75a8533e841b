//! The protobuf form of a call, which other managers and the API share.

use presence::call::{CallParty, CallPhase, LiveCall};
use presence::format::dialog_info::Direction;
use presence::queue_agent::QueueAgent;
use presence::time::Timestamp;
use proto::v1;

use super::WireFault;
use super::form::{WireForm, convert};

convert!(LiveCall, v1::PresentCall, |call| present_call(call), |call| LiveCall {
    direction: Direction::of_name(&call.direction),
    phase: CallPhase::parse(&call.state).ok_or(WireFault::Unknown("state of a call"))?,
    since: (call.since > 0).then_some(Timestamp(call.since)),
    other_party: call.other_party.map(|party| CallParty { uri: party.uri, name: party.name }),
});

convert!(QueueAgent, v1::PresentAgent, |agent| present_agent(agent), |agent| QueueAgent {
    queues: agent.queues,
    is_paused: agent.is_paused,
    reason: agent.reason,
    since: (agent.since > 0).then_some(Timestamp(agent.since)),
});

pub fn present_agent(agent: &QueueAgent) -> v1::PresentAgent {
    let QueueAgent { queues, is_paused, reason, since } = agent.clone();
    v1::PresentAgent { queues, is_paused, reason, since: since.map_or(0, |at| at.0) }
}

pub fn present_call(call: &LiveCall) -> v1::PresentCall {
    let party = |party: &CallParty| v1::PresentParty {
        uri: party.uri.clone(),
        number: party.number().to_owned(),
        name: party.name.clone(),
    };
    v1::PresentCall {
        direction: call.direction.map(Direction::name).unwrap_or_default().to_owned(),
        state: call.phase.name().to_owned(),
        since: call.since.unwrap_or_default().0,
        other_party: call.other_party.as_ref().map(party),
    }
}
