//! The mode `fleet`: the phones of many tenants start, and later refresh what they have. No request is repeated, so each refusal counts once.
//!
//! The server is the registrar, so that each request needs an answer of billing. `scripts/load/billing.py` runs this mode.

use std::time::Duration;

use anyhow::ensure;

use super::office::staff::Staff;
use super::power::Storm;
use crate::job::{Job, PhoneId, SubscriptionId};
use crate::options::{self, Options};
use crate::phones::Nonces;
use crate::report::{Figures, Report};
use crate::runner::Runner;
use crate::schedule::Period;

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  vedette-load --target 127.0.0.1:5060 --password 'secret-%u' --patience 32 fleet --users 2000 --register --within 10

The users and domains are those of `office`. The server needs no upstream.")]
pub struct Fleet {
    /// Each phone registers
    #[arg(long)]
    register: bool,
    /// Each phone publishes a status
    #[arg(long)]
    publish: bool,
    /// Measure the start: all requests begin within this time [default: as fast as the server allows, and a refusal ends the run]
    #[arg(long, value_name = "SECONDS", value_parser = options::seconds)]
    within: Option<Duration>,
    /// Then refresh each registration, publication and subscription once, spread over this time
    #[arg(long, value_name = "SECONDS", value_parser = options::seconds)]
    refresh_within: Option<Duration>,
    /// Then only answer NOTIFYs for this time
    #[arg(long, value_name = "SECONDS", value_parser = options::seconds)]
    stay: Option<Duration>,
    #[command(flatten, next_help_heading = "The people")]
    staff: Staff,
}

impl Fleet {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        self.staff.check()?;
        ensure!(options.repeat == 1, "`fleet` needs a new server for each round; leave out --repeat");
        let mut runner = Runner::new(options, self.staff.sockets(options), Nonces::PerRequest)?;
        let (phones, subscriptions) = self.staff.populate(&mut runner);
        let mut figures = Figures::default();

        let starts = self.jobs(&phones, &subscriptions, Job::Publish, Job::Subscribe);
        match self.within {
            Some(length) => figures.append("start.", spread(&mut runner, "start", &starts, length)?),
            None => runner.prepare("start", starts)?,
        }
        // A script begins its faults at this line.
        progress!("the phones have started");
        if let Some(length) = self.refresh_within {
            let mut refreshes = self.jobs(&phones, &subscriptions, Job::RefreshPublication, Job::Refresh);
            refreshes.retain(|job| !matches!(job, Job::Refresh(id) if !runner.phones.is_active(*id)));
            figures.append("refresh.", spread(&mut runner, "refresh", &refreshes, length)?);
        }
        if let Some(length) = self.stay {
            let (measurement, _) = runner.measure("stay", |start| Period { start, length })?;
            figures.add_losses("stay.", &measurement.tally);
        }
        Ok(runner.finish(Report { rounds: vec![figures], ..Report::default() }))
    }

    /// Returns the requests phone by phone, as a phone sends its REGISTER and its keys together.
    fn jobs(
        &self,
        phones: &[PhoneId],
        subscriptions: &[SubscriptionId],
        publication: fn(PhoneId) -> Job,
        subscription: fn(SubscriptionId) -> Job,
    ) -> Vec<Job> {
        let mut jobs = Vec::new();
        for (&phone, keys) in phones.iter().zip(self.staff.keys(subscriptions)) {
            if self.register {
                jobs.push(Job::Register(phone));
            }
            if self.publish {
                jobs.push(publication(phone));
            }
            jobs.extend(keys.iter().copied().map(subscription));
        }
        jobs
    }
}

/// Starts the jobs evenly over `length`, and returns their figures.
fn spread(runner: &mut Runner<'_>, title: &str, jobs: &[Job], length: Duration) -> anyhow::Result<Figures> {
    let (measurement, _) = runner.measure(title, |start| Storm::once(jobs, Period { start, length }))?;
    let mut figures = Figures::default();
    figures.add("requests", jobs.len() as f64);
    for (name, tally) in &measurement.tally.jobs {
        figures.add_latencies(name, &tally.to_response);
    }
    measurement.add_health(&mut figures);
    Ok(figures)
}
