//! The faults of the service and its network. They are drawn before a run begins, and end within [`World::faults`]. A workload adds
//! the faults of its phones or its PBX.

use std::ops::Range;

use presence_agent::shard::Bound;

use crate::coverage::Seen;
use crate::names::DISPATCHERS;
use crate::network::{Host, Noise};
use crate::service::topology::Change;
use crate::shape::Return;
use crate::world::World;

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Noise(Noise),
    Kill(usize),
    Pause(usize),
    Cut(Host, Host),
    /// Each message in this direction takes `delay` ms longer.
    Slow {
        from: Host,
        to: Host,
        delay: u64,
    },
    /// The connection is closed, and the messages on their way are lost.
    Break {
        dispatcher: usize,
        node: usize,
    },
    /// The commands of a node hang on the way to their leader, also those that the node has reported as lost. In the real
    /// cluster its disk is slow.
    Stall(usize),
    /// A replica of this node applies committed entries late.
    Lag(usize),
    BillingDown,
    /// A dispatcher has no room for further requests.
    WindowFull(usize),
    /// A manager refuses new state.
    Shortage(usize),
}

/// In ms; longer than the API server waits for a manager, and than a router waits for a replica.
const LONG_FAULT: u64 = 8_000;
/// The time after which a leader holds down a follower that lags, in ms.
const HELD_DOWN_AFTER: u64 = 1_400;

impl World {
    pub fn plan_faults(&mut self) {
        if !self.shape.has_faults || self.options.fails_only_billing() {
            return;
        }
        if let Some(case) = self.options.half_alive {
            return self.plan_half_alive(case);
        }
        if let Some(case) = self.options.flow_case {
            return self.plan_flow_fault(case);
        }
        if let Some(case) = self.options.edge_case {
            return self.plan_edge_fault(case);
        }
        if self.options.misses_split {
            return self.plan_missed_split();
        }
        if self.options.is_overloaded {
            self.plan_overload();
        }
        let noise = Fault::Noise(Noise::draw(&mut self.rng));
        self.at(self.faults.start, move |world| world.begin_fault(noise, world.faults.end));
        if self.options.has_slow_owner {
            self.plan_slow_owner();
        }
        if self.cluster.is_some() && self.rng.percent(30) {
            self.plan_power_failure();
        }
        // Most faults of a manager or a link begin the 10 s again within which the verdict must name a wrong clock.
        let most = if self.shape.returns == Some(Return::OnlyWithWrongClock) { 2 } else { 11 };
        for _ in 0..self.rng.between(2, most) {
            let (from, until) = self.any_span_of_faults();
            for fault in self.draw_faults() {
                self.at(from, move |world| world.begin_fault(fault, until));
            }
        }
    }

    /// Adds slow links from the API server, on which writes overtake each other.
    pub fn plan_slow_api(&mut self) {
        if self.shape.has_faults {
            for _ in 0..self.rng.between(1, 3) {
                let (from, until) = self.any_span_of_faults();
                let manager = Host::Manager(self.any_member());
                let delay = self.rng.between(500, 8_000);
                self.at(from, move |world| world.network.slow_down(Host::ApiServer, manager, delay, until));
            }
        }
    }

    /// Adds a time in which no manager reaches another manager, so that every attempt of a write fails.
    pub fn plan_partition(&mut self) {
        let (from, until) = self.any_span_of_faults();
        for one in 0..self.managers.len() {
            for other in 0..one {
                let cut = Fault::Cut(Host::Manager(one), Host::Manager(other));
                self.at(from, move |world| world.begin_fault(cut, until));
            }
        }
    }

    /// Adds a time in which a manager stores writes, and its answers reach the API server too late.
    pub fn plan_late_answers(&mut self) {
        let from = Host::Manager(self.any_member());
        self.plan_long_fault(Fault::Slow { from, to: Host::ApiServer, delay: LONG_FAULT });
    }

    /// Adds a time in which only one replica of a group runs.
    pub fn plan_lost_group(&mut self, group: usize) {
        for node in self.topology.replicas_of(group).into_iter().skip(1) {
            self.plan_long_fault(Fault::Kill(node));
        }
    }

    /// Returns the beginning and the end of a fault.
    pub fn any_span_of_faults(&mut self) -> (u64, u64) {
        let from = self.any_time_of_faults();
        let duration =
            if self.rng.percent(60) { self.rng.between(300, 3_000) } else { self.rng.between(3_000, 10_000) };
        (from, (from + duration).min(self.faults.end))
    }

    /// Lets the records reach a manager late, while its heartbeats pass. It still answers phones and proposes their commands.
    fn plan_slow_owner(&mut self) {
        let node = self.any_member();
        let delay = self.rng.between(300, 900);
        let Range { start, end } = self.faults;
        for other in (0..self.managers.len()).filter(|other| *other != node) {
            let slow = Fault::Slow { from: Host::Manager(other), to: Host::Manager(node), delay };
            self.at(start, move |world| world.begin_fault(slow, end));
        }
        for (at, held_down) in [(end.min(start + HELD_DOWN_AFTER), Some(node)), (end, None)] {
            self.at(at, move |world| {
                world.groups.iter_mut().for_each(|group| group.log.model().held_down = held_down)
            });
        }
    }

    /// Lets limits be reached for moments, so that the copies of one request meet different conditions.
    fn plan_overload(&mut self) {
        for _ in 0..self.rng.between(10, 30) {
            let from = self.any_time_of_faults();
            let until = self.faults.end.min(from + self.rng.between(100, 1_200));
            let faults = [Fault::WindowFull(self.rng.index(DISPATCHERS)), Fault::Shortage(self.any_member())];
            let fault = self.pick(&faults);
            self.at(from, move |world| world.begin_fault(fault, until));
        }
    }

    /// Billing blocks all watchers and fails, while a group splits without one manager. That manager then gets a snapshot of the parent,
    /// and its subscriptions return to it before billing does. The report names no account, or the other managers would end them.
    fn plan_missed_split(&mut self) {
        let Range { start, end } = self.faults;
        let node = self.any_member();
        for other in (0..self.managers.len()).filter(|other| *other != node) {
            let cut = Fault::Cut(Host::Manager(node), Host::Manager(other));
            self.at(start, move |world| world.begin_fault(cut, start + 7_000));
        }
        self.at(start + 4_000, move |world| {
            world.begin_fault(Fault::BillingDown, end);
            let watchers = world.billing.decisions.keys().filter(|account| account.starts_with("watcher"));
            world.block_without_names(Vec::from_iter(watchers.cloned()));
            world.topology.changes.push_back(Change::Split);
        });
        // More entries than any log keeps.
        for time in (start + 5_000..start + 7_000).step_by(25) {
            self.at(time, |world| {
                world.groups[0].log.model().write_empty_entry(&world.network, world.now);
                world.perform_log(0);
            });
        }
    }

    fn set_shortage(&mut self, node: usize, bound: Option<Bound>) {
        for replica in self.managers[node].replicas.values_mut() {
            replica.agent.set_shortage(bound);
        }
    }

    fn plan_long_fault(&mut self, fault: Fault) {
        let from = self.faults.end.saturating_sub(LONG_FAULT).max(self.faults.start);
        self.at(from, move |world| world.begin_fault(fault, world.faults.end));
    }

    /// Returns faults that begin and end together.
    fn draw_faults(&mut self) -> Vec<Fault> {
        let nodes = self.managers.len();
        let node = self.rng.index(nodes);
        let dispatcher = self.rng.index(DISPATCHERS);
        let manager = Host::Manager(node);
        let neighbour = Host::Manager((node + 1) % nodes);
        let managers = (0..nodes).map(Host::Manager);
        let others = managers.clone().filter(|other| *other != manager);
        let cut = |other| Fault::Cut(manager, other);
        match self.rng.between(0, 99) {
            0..20 => vec![Fault::Kill(node)],
            20..34 => vec![Fault::Pause(node)],
            34..43 => others.map(cut).collect(),
            43..48 => vec![cut(neighbour)],
            48..54 => others.chain((0..DISPATCHERS).map(Host::Dispatcher)).map(cut).collect(),
            54..57 => vec![cut(Host::Dispatcher(dispatcher))],
            57..60 => managers.map(|manager| Fault::Cut(manager, Host::Dispatcher(dispatcher))).collect(),
            60..63 => vec![Fault::Break { dispatcher, node }],
            63..74 => vec![Fault::Stall(node)],
            74..82 => vec![Fault::Lag(node)],
            82..87 => vec![Fault::BillingDown],
            _ => {
                let dispatcher = Host::Dispatcher(dispatcher);
                let (one, other) = self.pick(&[
                    (manager, neighbour),
                    (manager, dispatcher),
                    (manager, Host::ApiServer),
                    (manager, Host::Billing),
                    (dispatcher, Host::Phones),
                ]);
                let (from, to) = self.pick(&[(one, other), (other, one)]);
                vec![Fault::Slow { from, to, delay: self.pick(&[150, 600, 2_000, 6_000]) }]
            }
        }
    }

    pub fn begin_fault(&mut self, fault: Fault, until: u64) {
        self.trace(|| format!("fault until {until}: {fault:?}"));
        match fault {
            Fault::Noise(noise) => {
                self.network.noise = noise;
                self.at(until, |world| world.network.noise = Noise::default());
            }
            Fault::Kill(node) => {
                self.kill(node);
                self.at(until, move |world| world.start(node));
            }
            Fault::Pause(node) => {
                self.pause(node);
                self.at(until, move |world| world.resume(node));
            }
            Fault::Cut(one, other) => {
                self.seen.count(if matches!(other, Host::Manager(_)) { Seen::LogCut } else { Seen::LinkCut });
                self.network.cut(one, other);
                self.at(until, move |world| world.heal(one, other));
            }
            Fault::Slow { from, to, delay } => {
                self.seen.count(Seen::LinkSlow);
                self.network.slow_down(from, to, delay, until);
            }
            Fault::Break { dispatcher, node } => {
                self.seen.count(Seen::LinkBroken);
                self.disconnect_manager(dispatcher, node);
            }
            Fault::Stall(node) if self.cluster.is_some() => self.slow_disk(node, until),
            Fault::Stall(node) => self.managers[node].stalled_until = until,
            Fault::Lag(node) => {
                let group = self.rng.index(self.groups.len());
                if let Some(replica) = self.managers[node].replicas.get_mut(&group) {
                    self.seen.count(Seen::Lagging);
                    replica.lags_until = until;
                }
            }
            Fault::BillingDown if self.options.billing_fault.is_some() => self.stop_billing(until),
            Fault::BillingDown => self.billing.down_until = until,
            Fault::WindowFull(dispatcher) => {
                self.set_window_full(dispatcher, true);
                self.at(until, move |world| world.set_window_full(dispatcher, false));
            }
            Fault::Shortage(node) => {
                self.set_shortage(node, Some(Bound::Memory));
                self.at(until, move |world| world.set_shortage(node, None));
            }
        }
    }
}
