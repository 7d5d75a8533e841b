//! Sends the probes that measure the links to the other members (`leadership/speeds`), and converts their answers.

use std::time::Duration;

use placement::NodeId;
use proto::v1::NodeSpeed;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::groups::forwarder::ProposalClient;
use crate::leadership::speeds::{PROBE_EVERY, SpeedReport};
use crate::peers::Peers;

/// Probes the members of this site. Never returns.
pub async fn probe_members(peers: Peers, client: ProposalClient, heartbeat: Duration) {
    let local = &peers.local;
    let mut alarm = local.alarm(PROBE_EVERY * heartbeat);
    // The set has at most one probe for each member.
    let mut probes = JoinSet::new();
    loop {
        alarm.next().await;
        while probes.try_join_next().is_some() {}
        let me = local.header().node;
        let topology = local.topology();
        let near =
            topology.members.iter().filter(|(node, member)| **node != me && !local.is_far(&member.name));
        let near = near.map(|(node, _)| *node).collect();
        let due = peers.speeds.lock().due_probes(&near, Instant::now());
        for node in due {
            probes.spawn(probe(peers.clone(), client.clone(), node));
        }
        if near.is_empty() {
            alarm.rest();
        }
    }
}

async fn probe(peers: Peers, client: ProposalClient, node: NodeId) {
    match client.probe(node).await {
        Some(reply) => peers.speeds.lock().probe_answered(node, reply.speed.map(read_speed), Instant::now()),
        None => peers.speeds.lock().probe_failed(node),
    }
}

pub fn speed_message(speed: SpeedReport, has_backlog: bool) -> NodeSpeed {
    let round_trips = speed.round_trips.into_iter();
    let round_trips =
        round_trips.map(|(node, time)| (node.0, u32::try_from(time.as_millis()).unwrap_or(u32::MAX)));
    NodeSpeed {
        sync_micros: speed.sync.as_micros() as u64,
        round_trips_ms: round_trips.collect(),
        has_backlog,
    }
}

fn read_speed(message: NodeSpeed) -> SpeedReport {
    let round_trips = message.round_trips_ms.into_iter();
    let round_trips = round_trips.map(|(node, time)| (NodeId(node), Duration::from_millis(time.into())));
    SpeedReport {
        sync: Duration::from_micros(message.sync_micros),
        round_trips: round_trips.collect(),
        has_backlog: message.has_backlog,
    }
}
