//! Names, addresses and configuration of the simulated cluster.

use std::net::SocketAddr;

use placement::{ClusterId, NodeId, rendezvous};
use presence_agent::config::{AgentLimits, Expires, Settings};
use presence_agent::{Config, DialogTags};
use sip::Secret;

pub const DOMAIN: &str = "lab.test";
pub const PASSWORD: &str = "open sesame";
pub const CLUSTER: ClusterId = ClusterId(7);
pub const NODES: usize = 3;
pub const DISPATCHERS: usize = 2;

const SECRET: &str = "the secret of the simulation";

pub fn secret() -> Secret {
    Secret::new(SECRET)
}

/// The address of the upstream.
pub const UPSTREAM: &str = "203.0.113.1:5060";

/// The name under which dispatchers know a node.
pub fn name(node: usize) -> String {
    format!("manager-{node}")
}

pub fn rank(node: usize) -> NodeId {
    rendezvous::rank_of(&name(node))
}

/// The listener address that all dispatchers share.
pub fn listener() -> SocketAddr {
    ([192, 0, 2, 1], 5060).into()
}

pub fn inner(dispatcher: usize) -> SocketAddr {
    ([10, 0, 1, dispatcher as u8], 7060).into()
}

pub fn manager(node: usize) -> SocketAddr {
    ([10, 0, 0, node as u8], 7070).into()
}

pub fn node_id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

/// The address of a phone after it moved `moves` times.
pub fn phone(phone: usize, moves: u16) -> SocketAddr {
    ([198, 51, 100, phone as u8], 5062 + moves).into()
}

/// The tags are derived from the cluster's secret, so every node derives the same.
pub fn tags() -> DialogTags {
    DialogTags::new(&secret(), CLUSTER)
}

/// `level`: the feature level of the cluster when the node starts.
pub fn config(node: usize, incarnation: u64, level: u32) -> Config {
    // Short lifetimes, so that publications and subscriptions expire within a run.
    let lifetimes = Expires { min: 1, default: 60, max: 600 };
    Config {
        cluster: CLUSTER,
        level,
        node: node_id(node),
        rank: rank(node),
        incarnation,
        open: false,

        sent_by: manager(node).to_string(),
        settings: Settings {
            feature_code: "*48".into(),
            subscribe: lifetimes,
            publish: lifetimes,
            register: lifetimes,
            ..Settings::for_tests()
        },
        limits: AgentLimits { history_seconds: 1, ..AgentLimits::default() },
        ..Config::for_tests(SECRET)
    }
}
