//! The modes `publish` and `fanout`: presentities change their statuses in turns, without and with watchers.

use std::time::Duration;

use super::subscribe::{add_presentities, add_watchers};
use crate::job::{Job, PhoneId};
use crate::options::{self, Options};
use crate::phones::Nonces;
use crate::report::{Figures, Report};
use crate::runner::Runner;
use crate::schedule::{Batch, Cycle, Pace, Period};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  vedette-load --target 127.0.0.1:5060 --pids 4711 publish -c 256 --repeat 3"
)]
pub struct Publish {
    /// The users who publish
    #[arg(short, long, value_name = "N", default_value_t = 1000, value_parser = options::count)]
    presentities: usize,
    /// PUBLISHes at a time
    #[arg(short = 'c', long, value_name = "N", default_value_t = 16, value_parser = options::count)]
    outstanding: usize,
    /// Send this many PUBLISHes a second instead of as many as possible
    #[arg(long, value_name = "PER_SECOND", value_parser = options::positive, conflicts_with = "outstanding")]
    rate: Option<f64>,
    /// The time of each measurement
    #[arg(short, long, value_name = "SECONDS", default_value = "5", value_parser = options::seconds)]
    duration: Duration,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  vedette-load --target 127.0.0.1:5060 fanout -p 20 -F 100 -c 4             as many NOTIFYs as possible
  vedette-load --target 127.0.0.1:5060 fanout -p 100 --rate 500             the latency at a given rate
  vedette-load --target 127.0.0.1:5060 fanout -p 100 --find-rate 500 -d 2   the highest rate without loss")]
pub struct Fanout {
    #[command(flatten)]
    publish: Publish,
    /// The watchers of each presentity
    #[arg(short = 'F', long, value_name = "N", default_value_t = 10, value_parser = options::count)]
    watchers: usize,
    /// Search the highest rate without losses and retransmissions, beginning with this one
    #[arg(long, value_name = "PER_SECOND", value_parser = options::positive, conflicts_with_all = ["rate", "outstanding"])]
    find_rate: Option<f64>,
    /// With --find-rate: the limit for the 99th percentile of the time from PUBLISH to NOTIFY
    #[arg(long, value_name = "MS", default_value_t = 500.0, value_parser = options::positive, requires = "find_rate")]
    max_p99: f64,
}

/// The search for the highest rate: doubles the rate until a trial fails, then bisects.
#[derive(Debug)]
struct Search {
    first: f64,
    highest_passed: Option<f64>,
    lowest_failed: Option<f64>,
    trials: u32,
}

/// NOTIFYs on their way during the preparation. More would overflow the buffer of a socket.
const MAX_FIRST_NOTIFIES: usize = 500;

impl Publish {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        let mut runner = Runner::new(options, 1, Nonces::Shared)?;
        let presentities = self.prepare(&mut runner, 0)?;
        let rounds = (0..options.repeat).map(|_| self.measure(&mut runner, &presentities, self.pace()));
        let report = Report { rounds: rounds.collect::<Result<_, _>>()?, ..Report::default() };
        Ok(runner.finish(report))
    }

    /// Subscribes and publishes once, so that only changes of existing publications are measured.
    fn prepare(&self, runner: &mut Runner<'_>, watchers_each: usize) -> anyhow::Result<Vec<PhoneId>> {
        let presentities = add_presentities(runner, self.presentities);
        let subscriptions = add_watchers(runner, &presentities, self.presentities * watchers_each);
        runner.prepare("subscribe", subscriptions.into_iter().map(Job::Subscribe))?;
        let outstanding = self.outstanding.min(MAX_FIRST_NOTIFIES / watchers_each.max(1)).max(1);
        runner.prepare_batch(
            "first statuses",
            Batch::new(presentities.iter().copied().map(Job::Publish), outstanding),
        )?;
        Ok(presentities)
    }

    fn pace(&self) -> Pace {
        self.rate.map_or(Pace::Outstanding(self.outstanding), Pace::Rate)
    }

    fn measure(
        &self,
        runner: &mut Runner<'_>,
        presentities: &[PhoneId],
        pace: Pace,
    ) -> anyhow::Result<Figures> {
        let jobs = presentities.iter().copied().map(Job::Publish);
        let (measurement, cycle) = runner
            .measure("publish", |start| Cycle::new(jobs, pace, Period { start, length: self.duration }))?;
        let (mut figures, tally) = (Figures::default(), &measurement.tally);
        let accepted = &measurement.jobs("publish").to_response;
        measurement.add_operations(&mut figures, "publish", accepted.count());
        figures.add_latencies("publish_to_200", accepted);
        if tally.notifies + tally.missed_notifies > 0 {
            measurement.add_operations(&mut figures, "notify", tally.notifies);
            figures.add_latencies("publish_to_notify", &tally.to_display);
            figures.add_latencies("publish_to_last_notify", &measurement.jobs("publish").to_completion);
        }
        measurement.add_health(&mut figures);
        figures.add_loss("not_started", cycle.backlog());
        Ok(figures)
    }
}

impl Fanout {
    pub fn run(&self, options: &Options) -> anyhow::Result<Report> {
        let mut runner = Runner::new(options, 1, Nonces::Shared)?;
        let presentities = self.publish.prepare(&mut runner, self.watchers)?;
        let rounds = (0..options.repeat).map(|_| match self.find_rate {
            Some(first) => self.search(&mut runner, &presentities, first),
            None => self.publish.measure(&mut runner, &presentities, self.publish.pace()),
        });
        let report = Report { rounds: rounds.collect::<Result<_, _>>()?, ..Report::default() };
        Ok(runner.finish(report))
    }

    /// Returns the highest rate with the figures of its trial, or 0 with those of the last trial.
    fn search(
        &self,
        runner: &mut Runner<'_>,
        presentities: &[PhoneId],
        first: f64,
    ) -> anyhow::Result<Figures> {
        let (mut search, mut reported) = (Search::new(first), Figures::default());
        while let Some(rate) = search.next_rate() {
            let trial = self.publish.measure(runner, presentities, Pace::Rate(rate))?;
            let figure = |name| trial.get(name).unwrap_or(0.0);
            let (lost, p99) = (trial.lost(), figure("publish_to_notify_p99_ms"));
            let retransmitted = figure("retransmitted_requests") + figure("retransmitted_notifies");
            let has_passed = lost == 0 && retransmitted == 0.0 && p99 <= self.max_p99;
            let verdict = if has_passed { "passed" } else { "failed" };
            progress!(
                "{rate:.1} PUBLISH/s: {verdict}; p99 {p99:.1} ms, {retransmitted} retransmitted, {lost} lost"
            );
            search.record(rate, has_passed);
            if has_passed || search.highest_passed.is_none() {
                reported = trial;
            }
        }
        let mut figures = Figures::default();
        figures.add("max_rate_publish_per_s", search.highest_passed.unwrap_or(0.0));
        figures.append("", reported);
        figures.add_loss("no_rate_passed", search.highest_passed.is_none().into());
        Ok(figures)
    }
}

impl Search {
    const MAX_TRIALS: u32 = 12;
    /// The search ends when the failed rate is at most this many times the passed one.
    const PRECISION: f64 = 1.06;

    fn new(first: f64) -> Search {
        Search { first, highest_passed: None, lowest_failed: None, trials: 0 }
    }

    fn next_rate(&self) -> Option<f64> {
        match (self.highest_passed, self.lowest_failed) {
            _ if self.trials == Search::MAX_TRIALS => None,
            (None, None) => Some(self.first),
            (Some(passed), None) => Some(passed * 2.0),
            (None, Some(failed)) => Some(failed / 2.0),
            (Some(passed), Some(failed)) => {
                (failed > passed * Search::PRECISION).then(|| passed.midpoint(failed))
            }
        }
    }

    fn record(&mut self, rate: f64, has_passed: bool) {
        self.trials += 1;
        *if has_passed { &mut self.highest_passed } else { &mut self.lowest_failed } = Some(rate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_ends_just_below_the_capacity_from_either_side() {
        assert_eq!(highest_rate(500.0, 3100.0), Some(3000.0));
        assert_eq!(highest_rate(16_000.0, 3100.0), Some(3000.0));
    }

    #[test]
    fn the_search_ends_without_a_rate_if_every_trial_fails() {
        assert_eq!(highest_rate(500.0, 0.0), None);
    }

    fn highest_rate(first: f64, capacity: f64) -> Option<f64> {
        let mut search = Search::new(first);
        while let Some(rate) = search.next_rate() {
            search.record(rate, rate <= capacity);
        }
        search.highest_passed
    }
}
