//! The longest steps of an agent with a million subscriptions, a third of them its own. While a step lasts, the manager
//! answers nothing else of this group.

#![expect(clippy::disallowed_methods, reason = "the steps are measured")]

use std::time::{Duration, Instant};

use placement::{MemberLease, NodeId};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::{Agent, AgentConfig, AgentOutput, LeaderView, LogEntry, Now, Silence};
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Message, MessageLimits, ResponseWriter};

mod lab;

use lab::{NOW, config, subscribe};

/// As in the product.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SUBSCRIPTIONS: u64 = 1_000_000;
const WATCHERS_OF_EACH: u64 = 10;
const REPLICAS: u64 = 3;

type Step<'a> = Box<dyn FnOnce(&mut Agent, Now) + 'a>;

struct Manager {
    agent: Agent,
    index: u64,
    now: Now,
    longest: Duration,
    steps: u32,
}

fn main() {
    let agent = Agent::new(config(), NOW);
    let mut manager = Manager { agent, index: 0, now: NOW, longest: Duration::ZERO, steps: 0 };
    for node in 1..=REPLICAS {
        manager.boot(node, 1);
    }
    for n in 0..SUBSCRIPTIONS {
        let presentity = format!("user{}@lab.test", n / WATCHERS_OF_EACH);
        manager.commit(vec![Kind::Subscribe(subscribe(n, &presentity, 1 + n % REPLICAS))]);
    }
    let upto = Position::last_of(manager.index).0;
    for node in 2..=REPLICAS {
        manager.commit(vec![Kind::Delivered(v1::Delivered { node, upto, ..Default::default() })]);
    }
    let count = manager.agent.counts().subscriptions;
    assert_eq!(count as u64, SUBSCRIPTIONS);
    println!("{SUBSCRIPTIONS} subscriptions: the longest step, and all steps together");

    manager.measure("an idle second", |_| {});
    manager.measure("takeover of a lost manager", |manager| {
        manager.lose(2);
    });
    manager.measure("the start of another manager", |manager| {
        // The first part of its start. It would propose the others.
        manager.boot(3, 2);
    });
    let started = Instant::now();
    let snapshot = manager.agent.snapshot();
    println!("{:40} {:8.1} ms", "a snapshot", millis(started.elapsed()));
    let chunks: Vec<_> = snapshot.chunks().collect();
    let index = manager.index;
    manager.agent = Agent::new(AgentConfig { incarnation: 2, ..config() }, manager.now);
    while manager.agent.poll_output().is_some() {}
    manager.measure("a snapshot of the leader", |manager| {
        manager.step(Box::new(|agent, now| agent.restore(chunks, index, now)));
    });
    manager.measure("the own start", |manager| manager.boot(1, 2));
}

impl Manager {
    /// Measures the steps of `change`, and those that follow within a second.
    fn measure(&mut self, what: &str, change: impl FnOnce(&mut Manager)) {
        (self.longest, self.steps) = (Duration::ZERO, 0);
        let started = Instant::now();
        change(self);
        let end = self.now.monotonic + Duration::from_secs(1);
        while self.now.monotonic < end {
            let at = self.agent.poll_timeout().max(self.now.monotonic).min(end);
            self.now = Now { monotonic: at, ..self.now };
            self.lead(|_| MemberLease::Renewed);
        }
        println!(
            "{what:40} {:8.1} ms {:8.0} ms in {} steps",
            millis(self.longest),
            millis(started.elapsed()),
            self.steps
        );
    }

    /// Makes a manager silent for a second, until it owns no subscription.
    fn lose(&mut self, lost: u64) {
        while self.owns(lost) {
            self.now = Now { monotonic: self.now.monotonic + Duration::from_millis(1), ..self.now };
            self.lead(|node| if node == lost { MemberLease::Ended } else { MemberLease::Renewed });
        }
    }

    /// Runs the timers. `silence` returns the time since the leader last heard from a manager.
    fn lead(&mut self, lease: impl Fn(u64) -> MemberLease) {
        let silence = |number: u64| Silence {
            node: NodeId(number),
            lease: lease(number),
            incarnation: 1,
            rank: NodeId(number),
        };
        let silences: Vec<_> = (2..=REPLICAS).map(silence).collect();
        let leading = LeaderView { term: 1, silences: &silences, withdrawn: &[] };
        self.step(Box::new(|agent, now| agent.handle_timeout(now, Some(leading))));
    }

    fn boot(&mut self, node: u64, incarnation: u64) {
        self.commit(vec![Kind::Boot(v1::Boot {
            node,
            incarnation,
            level: config().level,
            ..v1::Boot::default()
        })]);
    }

    fn owns(&self, node: u64) -> bool {
        self.agent.owners().any(|owner| owner == NodeId(node))
    }

    fn commit(&mut self, commands: Vec<Kind>) {
        let encoded = |kind| (None, v1::Command { kind: Some(kind) }.encode_to_vec().into());
        let commands = commands.into_iter().map(encoded).collect();
        self.index += 1;
        let entry = LogEntry {
            index: self.index,
            term: 1,
            stamp: Timestamp(1_000_000),
            calendar: Default::default(),
            commands,
        };
        self.step(Box::new(move |agent, now| agent.handle_entry(entry, now)));
    }

    /// Runs a step, commits the commands that it proposes, and accepts its NOTIFYs, each as a step of its own.
    fn step(&mut self, step: Step<'_>) {
        let started = Instant::now();
        step(&mut self.agent, self.now);
        self.longest = self.longest.max(started.elapsed());
        self.steps += 1;
        let mut proposed = Vec::new();
        while let Some(output) = self.agent.poll_output() {
            match output {
                AgentOutput::Propose { ticket, command } => proposed.push((Some(ticket), command)),
                AgentOutput::Send { bytes, .. } => {
                    let notify =
                        Message::parse(bytes, &MessageLimits::default()).expect("a NOTIFY is well-formed");
                    let answer = ResponseWriter::new(&notify, 200).finish();
                    let answer =
                        Message::parse(answer, &MessageLimits::default()).expect("so is its response");
                    self.agent.handle_response(&answer, self.now);
                }
                _ => {}
            }
        }
        if !proposed.is_empty() {
            self.index += 1;
            let stamp = Timestamp(1_000_000);
            let entry = LogEntry {
                index: self.index,
                term: 1,
                stamp,
                calendar: Default::default(),
                commands: proposed,
            };
            self.step(Box::new(move |agent, now| agent.handle_entry(entry, now)));
        }
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
