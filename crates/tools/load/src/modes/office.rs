//! The mode `office`: the busy hour of many small companies, and what it costs each process of the server.

mod day;
pub mod staff;
mod steered;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use day::{Day, Habits};
use staff::Staff;
use steered::Steering;

use super::calls;
use crate::job::{Direction, Job};
use crate::measurement::Measurement;
use crate::options::{self, Options};
use crate::phones::Nonces;
use crate::report::{Figures, Report, Table};
use crate::runner::Runner;
use crate::schedule::{Batch, Period};
use crate::usage::{self, Usage};

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  vedette-load office --users 1000 --password 'secret-%u' --upstream 127.0.0.1:5070 --write-setup office
  vedette up --config office/settings.toml --accounts office/accounts.toml --data office/data &
  vedette-load office --users 1000 --password 'secret-%u' --upstream 127.0.0.1:5070 --target 127.0.0.1:5060 \\
      --pids vedette=$! --data office/data

The settings turn off the server's limits for each source address, which would refuse the load of many phones from one machine.
Restart the server before each run whose memory you use: memory that it keeps from an earlier run counts as that of an empty server.")]
pub struct Office {
    /// The address in `dispatcher.upstream`; the generator answers there as the PBX, over UDP
    #[arg(long, value_name = "HOST:PORT")]
    upstream: String,
    /// Write the accounts and settings that the server needs into this folder, and send nothing
    #[arg(long, value_name = "DIR")]
    write_setup: Option<PathBuf>,
    /// The time of each measurement
    #[arg(short, long, value_name = "SECONDS", default_value = "60", value_parser = options::seconds)]
    duration: Duration,
    /// A data folder of the server on this machine, whose growth is reported; may be repeated
    #[arg(long, value_name = "DIR")]
    data: Vec<PathBuf>,
    #[command(flatten, next_help_heading = "The people")]
    staff: Staff,
    #[command(flatten, next_help_heading = "What each of them does")]
    habits: Habits,
    #[command(flatten, next_help_heading = "A day with events")]
    steering: Steering,
}

/// The figures are scaled to this many users.
const SCALE: f64 = 10_000.0;
/// Below this many users, much of the scaled cost is that of idle processes.
const FEW_USERS: usize = 5_000;
/// Calls that are set up at a time before the day. Few, because each causes a NOTIFY for each of its lamps.
const FIRST_CALLS: usize = 64;
const MIB: f64 = 1024.0 * 1024.0;

impl Office {
    pub fn run(&self, options: &Options) -> anyhow::Result<Option<Report>> {
        let password = options.password.as_ref();
        let password =
            password.context("the phones of an office use digests; add --password, such as 'secret-%u'")?;
        self.staff.check()?;
        self.habits.check(Duration::from_secs(options.expires.into()))?;
        if self.steering.is_on {
            return self.steering.run(self, options).map(|()| None);
        }
        let Some(folder) = &self.write_setup else { return self.measure(options).map(Some) };
        let upstream = options.resolve(&self.upstream)?;
        self.staff.write_setup(folder, options, password, upstream)?;
        progress!(
            "Wrote accounts.toml, and the same settings as settings.toml and settings.env, to {}",
            folder.display()
        );
        Ok(None)
    }

    fn measure(&self, options: &Options) -> anyhow::Result<Report> {
        let mut runner = Runner::new(options, self.staff.sockets(options), Nonces::PerRequest)?;
        let (empty_processes, empty_folders) = (runner.usage(), self.folder_sizes()?);
        let (phones, subscriptions) = self.staff.populate(&mut runner);
        let mut day = Day::new(self.habits, &phones, &self.staff.keys(&subscriptions), rand::random());

        calls::register(&mut runner, &self.upstream, &phones)?;
        let publishers = phones.iter().copied().filter(|phone| self.habits.publishes(*phone));
        runner.prepare("first statuses", publishers.map(Job::Publish))?;
        runner.prepare("subscribe", subscriptions.iter().copied().map(Job::Subscribe))?;
        let rings = day.talking().iter().map(|phone| Job::Ring(*phone, Direction::Outgoing));
        let answers = day.talking().iter().copied().map(Job::Answer);
        runner.prepare_batch("first calls", Batch::new(rings, FIRST_CALLS))?;
        runner.prepare_batch("first answers", Batch::new(answers, FIRST_CALLS))?;
        runner.settle()?;

        let (mut report, mut measurements, folders) = (Report::default(), Vec::new(), self.folder_sizes()?);
        for _ in 0..options.repeat {
            let measurement;
            (measurement, day) =
                runner.measure("office", |start| day.during(Period { start, length: self.duration }))?;
            report.rounds.push(figures(&measurement));
            measurements.push(measurement);
        }
        if !options.pids.is_empty() && self.staff.users() < FEW_USERS {
            progress!(
                "the figures for 10,000 users are too high below {FEW_USERS} users; measure near the size that you plan"
            );
        }
        report.summary.add("users", self.staff.users() as f64);
        report.summary.add("subscriptions", subscriptions.len() as f64);
        report.tables.extend(self.process_table(options, &empty_processes, &measurements));
        report.tables.extend(self.folder_table(&empty_folders, &folders, seconds(&measurements))?);
        Ok(runner.finish(report))
    }

    /// Returns the cost of each process and of all, over all rounds. `empty` is the usage before the first phone registered.
    fn process_table(&self, options: &Options, empty: &[Usage], rounds: &[Measurement]) -> Option<Table> {
        let (first, last) = (&rounds.first()?.processes, &rounds.last()?.processes);
        let seconds = seconds(rounds);
        let usages: Vec<_> =
            (0..empty.len()).map(|index| [empty[index], first[index].0, last[index].1]).collect();
        let names = options.processes().into_iter().map(|row| row.name);
        let mut rows: Vec<_> = names
            .zip(&usages)
            .map(|(name, usage)| (name, cost(*usage, seconds, self.staff.users())))
            .collect();
        if rows.len() > 1 {
            let total = [0, 1, 2].map(|moment| Usage::total(usages.iter().map(|usage| usage[moment])));
            rows.push(("all".to_owned(), cost(total, seconds, self.staff.users())));
        }
        (!rows.is_empty()).then_some(Table { title: "processes", rows })
    }

    /// Returns the size of each folder, and its growth in the preparation and in the measurement.
    fn folder_table(&self, empty: &[f64], prepared: &[f64], seconds: f64) -> anyhow::Result<Option<Table>> {
        let (sizes, factor) = (self.folder_sizes()?, SCALE / self.staff.users() as f64 * 3600.0 / seconds);
        let row = |(index, folder): (usize, &PathBuf)| {
            let mut figures = Figures::default();
            figures.add("mib", sizes[index] / MIB);
            figures.add("setup_growth_mib", (prepared[index] - empty[index]) / MIB);
            figures.add("growth_mib", (sizes[index] - prepared[index]) / MIB);
            figures.add("growth_mib_per_hour_for_10000", (sizes[index] - prepared[index]) / MIB * factor);
            (folder.display().to_string(), figures)
        };
        let rows: Vec<_> = self.data.iter().enumerate().map(row).collect();
        Ok((!rows.is_empty()).then_some(Table { title: "folders", rows }))
    }

    fn folder_sizes(&self) -> anyhow::Result<Vec<f64>> {
        let size = |folder: &PathBuf| {
            let unreadable =
                || format!("cannot read {}; give --data a folder of the server", folder.display());
            Ok(usage::folder_size(folder).with_context(unreadable)? as f64)
        };
        self.data.iter().map(size).collect()
    }
}

fn seconds(rounds: &[Measurement]) -> f64 {
    rounds.iter().map(|round| round.elapsed.as_secs_f64()).sum()
}

fn figures(measurement: &Measurement) -> Figures {
    let (mut figures, tally) = (Figures::default(), &measurement.tally);
    let rates = [
        ("calls_per_s", "ring"),
        ("status_changes_per_s", "publish"),
        ("register_refreshes_per_s", "register"),
        ("subscribe_refreshes_per_s", "refresh"),
        ("publish_refreshes_per_s", "publish_refresh"),
    ];
    for (figure, jobs) in rates {
        figures.add(figure, measurement.per_second(measurement.jobs(jobs).to_response.count() as f64));
    }
    figures.add("notify_per_s", measurement.per_second(tally.notifies as f64));
    figures.add("lamps_followed", tally.to_display.count() as f64);
    figures.add_latencies("lamp", &tally.to_display);
    measurement.add_health(&mut figures);
    figures
}

/// Returns the cost of a process from its usage while empty, at the start of the measurement and at its end.
///
/// CPU time is scaled as a whole. Of the memory only the growth is scaled, because an empty process needs the rest too.
fn cost([empty, start, end]: [Usage; 3], seconds: f64, users: usize) -> Figures {
    let (mut figures, factor) = (Figures::default(), SCALE / users as f64);
    let cores = end.cpu.saturating_sub(start.cpu).as_secs_f64() / seconds;
    figures.add("cores", cores);
    figures.add("cores_for_10000", cores * factor);
    if let (Some(empty), Some(end)) = (empty.memory, end.memory) {
        figures.add("empty_mib", empty as f64 / MIB);
        figures.add("memory_mib", end as f64 / MIB);
        figures.add("memory_mib_for_10000", (empty as f64 + (end as f64 - empty as f64) * factor) / MIB);
    }
    figures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scaling_multiplies_the_cores_and_only_the_growth_of_the_memory() {
        let usage = |cpu, mib: u64| Usage { cpu: Duration::from_secs(cpu), memory: Some(mib << 20) };

        let figures = cost([usage(1, 20), usage(10, 45), usage(25, 50)], 60.0, 2_500);

        assert_eq!(figures.get("cores_for_10000"), Some(1.0));
        assert_eq!(figures.get("memory_mib_for_10000"), Some(140.0));
    }
}
