//! The memory per subscription at a replica: record, indexes and, at one of three replicas, delivery state.

use std::alloc::System;
use std::time::Duration;

use presence_agent::{Agent, AgentOutput, LogEntry, Now};
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Message, MessageLimits, ResponseWriter};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[path = "../benches/lab/mod.rs"]
mod lab;

use lab::{NOW, config, subscribe};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const SUBSCRIPTIONS: u64 = 3_000;
const WATCHERS_OF_EACH: u64 = 10;
const REPLICAS: u64 = 3;
/// After these times all transactions and unused documents are dropped.
const FORGOTTEN_AFTER: [Duration; 2] = [Duration::from_secs(20), Duration::from_secs(40)];

#[test]
fn a_subscription_takes_at_most_560_bytes_of_a_replica() {
    let mut agent = Agent::new(config(), NOW);
    commit(
        &mut agent,
        1,
        Kind::Boot(v1::Boot { node: 1, incarnation: 1, level: config().level, ..Default::default() }),
    );
    let before = bytes_in_use();

    for n in 0..SUBSCRIPTIONS {
        let presentity = format!("user{}@lab.test", n / WATCHERS_OF_EACH);
        commit(&mut agent, 2 + n, Kind::Subscribe(subscribe(n, &presentity, 1 + n % REPLICAS)));
    }

    for later in FORGOTTEN_AFTER {
        let later = Now { monotonic: NOW.monotonic + later, ..NOW };
        agent.handle_timeout(later, None);
    }

    let (all, counts) = (SUBSCRIPTIONS as usize, agent.counts());
    assert_eq!((counts.subscriptions, counts.owned, counts.dirty), (all, all / REPLICAS as usize, 0));
    let each = (bytes_in_use() - before) / all;
    assert!(each <= 560, "{each} bytes per subscription");
}

fn bytes_in_use() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

/// Applies a command and accepts every NOTIFY.
fn commit(agent: &mut Agent, index: u64, command: Kind) {
    let command = v1::Command { kind: Some(command) }.encode_to_vec().into();
    agent.handle_entry(
        LogEntry {
            index,
            term: 1,
            stamp: NOW.log,
            calendar: Default::default(),
            commands: vec![(None, command)],
        },
        NOW,
    );
    while let Some(output) = agent.poll_output() {
        if let AgentOutput::Send { bytes, .. } = output {
            let notify = Message::parse(bytes, &MessageLimits::default()).unwrap();
            let answer = ResponseWriter::new(&notify, 200).finish();
            agent.handle_response(&Message::parse(answer, &MessageLimits::default()).unwrap(), NOW);
        }
    }
}
