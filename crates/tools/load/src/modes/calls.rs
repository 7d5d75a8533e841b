//! The mode `calls`: phones call the PBX through a dispatcher, and each has one watcher of its lamp.
//!
//! A call rings, is answered and ends, each as soon as the lamp shows the step before.

use std::time::Duration;

use anyhow::ensure;

use super::MAX_OWN_SOCKETS;
use crate::job::{Direction, Job, PhoneId};
use crate::options::{self, Options};
use crate::phones::{Nonces, Package};
use crate::report::{Figures, Report};
use crate::runner::Runner;
use crate::schedule::{Cycle, Pace, Period};

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  vedette up --auth open --upstream sip:127.0.0.1:5070
  vedette-load --target 127.0.0.1:5060 calls --upstream 127.0.0.1:5070")]
pub struct Calls {
    /// The address in `dispatcher.upstream`; the generator answers there as the PBX, over UDP
    #[arg(long, value_name = "HOST:PORT")]
    upstream: String,
    /// Phones, each with one call at a time
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = options::count)]
    phones: usize,
    /// Start this many calls a second instead of as many as possible
    #[arg(long, value_name = "PER_SECOND", value_parser = options::positive)]
    rate: Option<f64>,
    /// The time of each measurement
    #[arg(short, long, alias = "seconds", value_name = "SECONDS", default_value = "5", value_parser = options::seconds)]
    duration: Duration,
}

impl Calls {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        let mut runner = Runner::new(options, self.phones.min(MAX_OWN_SOCKETS), Nonces::PerRequest)?;
        let (mut phones, mut lamps) = (Vec::new(), Vec::new());
        for number in 0..self.phones {
            let phone = runner.phones.add_phone(&runner.user("p", number));
            lamps.push(Job::Subscribe(runner.phones.watch(runner.user("w", number), Package::Dialog, phone)));
            phones.push(phone);
        }
        register(&mut runner, &self.upstream, &phones)?;
        runner.prepare("subscribe", lamps)?;
        let rounds = (0..options.repeat).map(|_| self.measure(&mut runner, &phones));
        let report = Report { rounds: rounds.collect::<Result<_, _>>()?, ..Report::default() };
        Ok(runner.finish(report))
    }

    fn measure(&self, runner: &mut Runner<'_>, phones: &[PhoneId]) -> anyhow::Result<Figures> {
        let jobs = phones.iter().map(|phone| Job::Ring(*phone, Direction::Outgoing));
        let pace = self.rate.map_or(Pace::Outstanding(self.phones), Pace::Rate);
        let (measurement, cycle) = runner
            .measure("calls", |start| Cycle::new(jobs, pace, Period { start, length: self.duration }))?;
        let mut figures = Figures::default();
        measurement.add_operations(&mut figures, "calls", measurement.jobs("hang_up").to_completion.count());
        figures.add_latencies("lamp", &measurement.tally.to_display);
        measurement.add_health(&mut figures);
        figures.add_loss("not_started", cycle.backlog());
        Ok(figures)
    }
}

/// Opens the PBX, and registers the phones there.
///
/// The first phone registers alone. If another server has accepted it, that server would get the calls too, so the run ends.
pub fn register(runner: &mut Runner<'_>, upstream: &str, phones: &[PhoneId]) -> anyhow::Result<()> {
    runner.listen(upstream)?;
    let Some((first, others)) = phones.split_first() else { return Ok(()) };
    runner.prepare("register", [Job::Register(*first)])?;
    ensure!(
        runner.phones.is_bound(*first),
        "{upstream} has not received the first REGISTER; set dispatcher.upstream to this address, and leave \
         dispatcher.upstream_registers on"
    );
    runner.prepare("register", others.iter().copied().map(Job::Register))
}
