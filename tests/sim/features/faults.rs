//! The faults of a run and its upgrade: drawn before it begins, then applied at their times.

use presence_agent::shard::Level;

use crate::agent::Call;
use crate::coverage::Seen;
use crate::managers::{Place, Work};
use crate::names::NODES;
use crate::network::Running;
use crate::world::{Event, FAULTS, World};

/// A number in ms is the time at which the fault ends.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Kill(usize),
    Start(usize),
    Pause(usize),
    Resume(usize),
    Cut(usize, usize),
    Heal(usize, usize),
    /// The commands of a node reach their leader only then, also those that the node has reported as lost.
    Stall(usize, u64),
    Lag(Place, u64),
    BillingDown(u64),
    /// The phones answer kept messages with 480.
    Absent(u64),
    LoseHeartbeats(u64),
    Upgrade,
}

impl World {
    pub fn plan_faults(&mut self) {
        if self.level < 3 {
            let at = self.rng.between(FAULTS.start, FAULTS.end + 5_000);
            self.after(at, Event::Fault(Fault::Upgrade));
        }
        if self.rng.percent(15) {
            return;
        }
        self.faults = FAULTS;
        let loss = self.rng.between(0, 20);
        let mut plan =
            vec![(FAULTS.start, Fault::LoseHeartbeats(loss)), (FAULTS.end, Fault::LoseHeartbeats(0))];
        for _ in 0..self.rng.between(2, 9) {
            let at = self.rng.between(FAULTS.start, FAULTS.end);
            let lasts = if self.rng.percent(50) {
                self.rng.between(300, 3_000)
            } else {
                self.rng.between(3_000, 10_000)
            };
            let (until, node) = ((at + lasts).min(FAULTS.end), self.rng.index(NODES));
            let cut = |other| [(at, Fault::Cut(node, other)), (until, Fault::Heal(node, other))];
            match self.rng.between(0, 99) {
                0..20 => plan.extend([(at, Fault::Kill(node)), (until, Fault::Start(node))]),
                20..35 => plan.extend([(at, Fault::Pause(node)), (until, Fault::Resume(node))]),
                35..50 => plan.extend([1, 2].into_iter().flat_map(|next| cut((node + next) % NODES))),
                50..55 => plan.extend(cut((node + 1) % NODES)),
                55..75 => plan.push((at, Fault::Stall(node, until))),
                75..85 => plan
                    .push((at, Fault::Lag(Place { node, group: self.rng.index(self.groups.len()) }, until))),
                85..93 => plan.push((at, Fault::BillingDown(until))),
                _ => plan.push((at, Fault::Absent(until))),
            }
        }
        plan.into_iter().for_each(|(at, fault)| self.after(at, Event::Fault(fault)));
    }

    pub fn apply_fault(&mut self, fault: Fault) {
        self.trace(|| format!("{fault:?}"));
        match fault {
            Fault::Kill(node) => {
                self.seen.count(Seen::Killed);
                self.network.running[node] = Running::Dead;
                self.groups.iter_mut().for_each(|group| group.log.stop(node));
                self.api_connection_broke(node);
            }
            Fault::Start(node) => self.start(node),
            Fault::Pause(node) if self.network.runs(node) => {
                self.seen.count(Seen::Paused);
                self.network.running[node] = Running::Paused;
            }
            Fault::Pause(_) => {}
            Fault::Resume(node) => self.resume(node),
            Fault::Cut(one, other) => {
                self.seen.count(Seen::LogCut);
                (self.network.is_cut[one][other], self.network.is_cut[other][one]) = (true, true);
            }
            Fault::Heal(one, other) => {
                (self.network.is_cut[one][other], self.network.is_cut[other][one]) = (false, false)
            }
            Fault::Stall(node, until) => self.nodes[node].stalled_until = until,
            Fault::Lag(Place { node, group }, until) => {
                self.seen.count(Seen::Lagging);
                self.nodes[node].drivers[group].lags_until = until;
            }
            Fault::BillingDown(until) => self.billing.down_until = until,
            Fault::Absent(until) => self.phones.absent_until = until,
            Fault::LoseHeartbeats(percent) => self.network.heartbeat_loss = percent,
            Fault::Upgrade => {
                self.seen.count(Seen::Upgraded);
                self.level = Level::HIGHEST.number();
                for node in 0..NODES {
                    let delay = self.rng.between(1, 300);
                    for group in 0..self.groups.len() {
                        self.schedule(Place { node, group }, delay, Work::Agent(Call::Level(self.level)));
                    }
                }
            }
        }
    }
}
