//! The modes `subscribe` and `hold`: watcher `wN` subscribes to the presence of `pM`, where M is N modulo the number of presentities.

use std::time::Duration;

use anyhow::{Context, ensure};

use crate::job::{Job, PhoneId, SubscriptionId};
use crate::options::{self, Options};
use crate::phones::{Nonces, Package};
use crate::report::{Figures, Report};
use crate::runner::Runner;
use crate::schedule::{Batch, Period};
use crate::usage::Usage;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  vedette-load --target 127.0.0.1:5060 subscribe -s 6000 --refresh --repeat 3"
)]
pub struct Subscribe {
    #[command(flatten)]
    watchers: Watchers,
    /// Then measure a refresh of each subscription
    #[arg(long)]
    refresh: bool,
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  vedette-load --target 127.0.0.1:5060 --pids 4711 hold -s 100000 -p 10000"
)]
pub struct Hold {
    #[command(flatten)]
    watchers: Watchers,
    /// The wait before the memory is read; a server keeps transactions for 32 s
    #[arg(long, value_name = "SECONDS", default_value = "40", value_parser = options::seconds)]
    settle: Duration,
}

#[derive(Debug, clap::Args)]
struct Watchers {
    /// Subscriptions in each repetition, each of another watcher
    #[arg(short, long, value_name = "N", default_value_t = 10_000, value_parser = options::count)]
    subscriptions: usize,
    /// The users who are watched
    #[arg(short, long, value_name = "N", default_value_t = 1000, value_parser = options::count)]
    presentities: usize,
    /// SUBSCRIBEs at a time
    #[arg(short = 'n', long, value_name = "N", default_value_t = 32, value_parser = options::count)]
    outstanding: usize,
}

impl Subscribe {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        let (mut runner, mut report) = (Runner::new(options, 1, Nonces::Shared)?, Report::default());
        for mut round in self.watchers.populate(&mut runner) {
            let mut figures = self.watchers.measure(&mut runner, "subscribe", &round, Job::Subscribe)?;
            if self.refresh {
                round.retain(|subscription| runner.phones.is_active(*subscription));
                figures
                    .append("refresh.", self.watchers.measure(&mut runner, "refresh", &round, Job::Refresh)?);
            }
            report.rounds.push(figures);
        }
        Ok(runner.finish(report))
    }
}

impl Hold {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        ensure!(
            !options.pids.is_empty(),
            "`hold` reads the memory of the server; name its processes with --pids"
        );
        let (mut runner, mut report) = (Runner::new(options, 1, Nonces::Shared)?, Report::default());
        for round in self.watchers.populate(&mut runner) {
            let before = memory(&mut runner)?;
            let mut figures = self.watchers.measure(&mut runner, "subscribe", &round, Job::Subscribe)?;
            let (settling, _) = runner.measure("settle", |start| Period { start, length: self.settle })?;
            let active = round.iter().filter(|subscription| runner.phones.is_active(**subscription)).count();
            figures.add_losses("settle.", &settling.tally);
            figures.add("subscriptions", active as f64);
            figures.add("bytes_per_subscription", (memory(&mut runner)? - before) / active.max(1) as f64);
            report.rounds.push(figures);
        }
        Ok(runner.finish(report))
    }
}

impl Watchers {
    /// Returns the subscriptions of each repetition.
    fn populate(&self, runner: &mut Runner<'_>) -> Vec<Vec<SubscriptionId>> {
        let presentities = add_presentities(runner, self.presentities);
        let subscriptions = add_watchers(runner, &presentities, self.subscriptions * runner.options.repeat);
        subscriptions.chunks(self.subscriptions).map(<[_]>::to_vec).collect()
    }

    fn measure(
        &self,
        runner: &mut Runner<'_>,
        name: &'static str,
        subscriptions: &[SubscriptionId],
        job: fn(SubscriptionId) -> Job,
    ) -> anyhow::Result<Figures> {
        let batch = Batch::new(subscriptions.iter().copied().map(job), self.outstanding);
        let ((measurement, _), mut figures) = (runner.measure(name, |_| batch)?, Figures::default());
        let jobs = measurement.jobs(name);
        measurement.add_operations(&mut figures, name, jobs.to_completion.count());
        figures.add_latencies("to_200", &jobs.to_response);
        figures.add_latencies("to_first_notify_and_200", &jobs.to_completion);
        measurement.add_health(&mut figures);
        Ok(figures)
    }
}

pub fn add_presentities(runner: &mut Runner<'_>, count: usize) -> Vec<PhoneId> {
    (0..count).map(|number| runner.phones.add_phone(&runner.user("p", number))).collect()
}

/// Adds watchers, who take the presentities in turns.
pub fn add_watchers(runner: &mut Runner<'_>, presentities: &[PhoneId], count: usize) -> Vec<SubscriptionId> {
    let watch = |(number, phone): (_, &PhoneId)| {
        runner.phones.watch(runner.user("w", number), Package::Presence, *phone)
    };
    (0..count).zip(presentities.iter().cycle()).map(watch).collect()
}

/// Returns the memory of all processes of the server, in bytes.
fn memory(runner: &mut Runner<'_>) -> anyhow::Result<f64> {
    let bytes = Usage::total(runner.usage().into_iter()).memory;
    Ok(bytes.context("the memory of --pids cannot be read; run as the server's user or as root")? as f64)
}
