//! The result of a measured phase, and the figures that all modes derive from it.

use std::sync::LazyLock;
use std::time::Duration;

use crate::report::Figures;
use crate::tally::{JobTally, Tally};
use crate::usage::Usage;

#[derive(Debug)]
pub struct Measurement {
    pub tally: Tally,
    /// Until the last job has finished.
    pub elapsed: Duration,
    pub own_cpu: Duration,
    /// The usage of each process of `--pids`, before and after.
    pub processes: Vec<(Usage, Usage)>,
    pub own_drops: u64,
    pub server_drops: u64,
    pub outdated_displays: u64,
}

impl Measurement {
    /// Returns the tally of the jobs with this name.
    pub fn jobs(&self, name: &str) -> &JobTally {
        static NONE: LazyLock<JobTally> = LazyLock::new(JobTally::default);
        self.tally.jobs.get(name).unwrap_or(&NONE)
    }

    pub fn per_second(&self, amount: f64) -> f64 {
        amount / self.elapsed.as_secs_f64()
    }

    /// Adds the rate of successful operations, and the server's CPU time for them.
    pub fn add_operations(&self, figures: &mut Figures, name: &str, count: u64) {
        figures.add(format!("{name}_per_s"), self.per_second(count as f64));
        if let Some(cpu) = self.server_cpu().filter(|_| count > 0) {
            figures.add(format!("cpu_s_per_1000_{name}"), cpu.as_secs_f64() * 1000.0 / count as f64);
        }
    }

    /// Adds what a reader needs to trust the other figures: the load of both sides, retransmissions, and all losses.
    pub fn add_health(&self, figures: &mut Figures) {
        let tally = &self.tally;
        figures.add("seconds", self.elapsed.as_secs_f64());
        if let Some(cpu) = self.server_cpu() {
            figures.add("server_cores", self.per_second(cpu.as_secs_f64()));
        }
        figures.add("generator_cores", self.per_second(self.own_cpu.as_secs_f64()));
        let counts = [
            ("challenges", tally.challenges),
            ("retransmitted_requests", tally.retransmitted_requests),
            ("retransmitted_notifies", tally.retransmitted_notifies),
            ("server_socket_drops", self.server_drops),
            ("generator_socket_drops", self.own_drops),
        ];
        for (name, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            figures.add(name, count as f64);
        }
        figures.add_losses("", tally);
        figures.add_loss("watchers_lost_final_state", self.outdated_displays);
    }

    fn server_cpu(&self) -> Option<Duration> {
        let spent = self.processes.iter().map(|(before, after)| after.cpu.saturating_sub(before.cpu));
        spent.reduce(|sum, more| sum + more)
    }
}
