//! The schedule of an office day: each phone follows its own agenda, independently of the others.
//!
//! The day begins in its steady state, so a minute of it has the rates of an hour. Refreshes are spread over their intervals, and
//! the usual share of phones is in a call. Calls, the pauses between them and those between status changes have exponential lengths,
//! for which the rest of a running call is distributed like a whole call.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::job::{Direction, Job, Outcome, PhoneId, SubscriptionId};
use crate::options;
use crate::schedule::{Period, Schedule};

pub struct Day {
    habits: Habits,
    /// The next job of each registration, subscription, publication and call, by its time of the day.
    agenda: BinaryHeap<Reverse<(Duration, Job)>>,
    /// The phones that are in a call when the day begins.
    talking: Vec<PhoneId>,
    random: StdRng,
    /// The current measurement. The day stands still between two measurements.
    period: Option<Period>,
    /// The time of the day at the start of `period`.
    offset: Duration,
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Habits {
    /// Calls in an hour, half of them incoming; a call between colleagues counts for both
    #[arg(long, value_name = "N", default_value_t = 6.0, value_parser = options::positive_or_zero)]
    calls_per_hour: f64,
    /// How long a call rings
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = options::seconds)]
    ring: Duration,
    /// The mean length of a call
    #[arg(long, value_name = "SECONDS", default_value = "120", value_parser = options::seconds)]
    talk: Duration,
    /// Status changes (PUBLISH) in an hour
    #[arg(long, value_name = "N", default_value_t = 2.0, value_parser = options::positive_or_zero)]
    statuses_per_hour: f64,
    /// The phones that publish a status
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = options::percent)]
    publish_percent: u8,
    /// The time between two REGISTERs
    #[arg(long, value_name = "SECONDS", default_value = "300", value_parser = options::seconds)]
    register_every: Duration,
    /// The time between two refreshes of a subscription
    #[arg(long, value_name = "SECONDS", default_value = "1800", value_parser = options::seconds)]
    subscribe_every: Duration,
    /// A phone refreshes all its keys at the same moment, as it does if it has subscribed to them at its start
    #[arg(long)]
    refresh_together: bool,
    /// The time between two refreshes of the publication
    #[arg(long, value_name = "SECONDS", default_value = "1800", value_parser = options::seconds)]
    publish_every: Duration,
}

const HOUR: Duration = Duration::from_secs(3600);

impl Habits {
    pub fn check(&self, expires: Duration) -> anyhow::Result<()> {
        let (calls, length) = (self.calls_per_hour, self.ring + self.talk);
        ensure!(
            calls * length.as_secs_f64() < HOUR.as_secs_f64(),
            "{calls} calls of {length:?} do not fit into an hour; lower --calls-per-hour, --ring or --talk"
        );
        let longest = self.register_every.max(self.subscribe_every).max(self.publish_every);
        ensure!(
            longest < expires,
            "a refresh after {longest:?} is too late for a lifetime of {expires:?}; raise --expires"
        );
        Ok(())
    }

    /// Returns whether a phone publishes a status. Such phones are spread evenly.
    pub fn publishes(&self, phone: PhoneId) -> bool {
        let percent = usize::from(self.publish_percent);
        phone.0 * percent % 100 < percent
    }
}

impl Day {
    /// `keys` has the subscriptions of each phone.
    pub fn new(habits: Habits, phones: &[PhoneId], keys: &[&[SubscriptionId]], seed: u64) -> Day {
        let (agenda, random) = (BinaryHeap::new(), StdRng::seed_from_u64(seed));
        let mut day =
            Day { habits, agenda, talking: Vec::new(), random, period: None, offset: Duration::ZERO };
        let talking_share = habits.calls_per_hour * habits.talk.div_duration_f64(HOUR);
        for &phone in phones {
            day.plan_within(habits.register_every, Job::Register(phone));
            if habits.publishes(phone) {
                day.plan_within(habits.publish_every, Job::RefreshPublication(phone));
                day.plan_status(phone, Duration::ZERO);
            }
            if day.random.random_bool(talking_share) {
                day.talking.push(phone);
                day.plan_around(Duration::ZERO, habits.talk, Job::HangUp(phone));
            } else {
                day.plan_call(phone, Duration::ZERO);
            }
        }
        let at_once = if habits.refresh_together { usize::MAX } else { 1 };
        for subscriptions in keys.iter().flat_map(|keys| keys.chunks(at_once)) {
            let time = habits.subscribe_every.mul_f64(day.random.random());
            subscriptions.iter().for_each(|id| day.plan(time, Job::Refresh(*id)));
        }
        day
    }

    /// Returns the phones whose calls must be answered before the day begins.
    pub fn talking(&self) -> &[PhoneId] {
        &self.talking
    }

    /// Continues the day for another period.
    pub fn during(mut self, period: Period) -> Day {
        self.offset += self.period.replace(period).map_or(Duration::ZERO, |last| last.length);
        self
    }

    fn plan_status(&mut self, phone: PhoneId, time: Duration) {
        if self.habits.statuses_per_hour > 0.0 {
            self.plan_around(time, HOUR.div_f64(self.habits.statuses_per_hour), Job::Publish(phone));
        }
    }

    fn plan_call(&mut self, phone: PhoneId, time: Duration) {
        let Habits { calls_per_hour, ring, talk, .. } = self.habits;
        if calls_per_hour > 0.0 {
            let direction = if self.random.random() { Direction::Incoming } else { Direction::Outgoing };
            let pause = HOUR.div_f64(calls_per_hour).saturating_sub(ring + talk);
            self.plan_around(time, pause, Job::Ring(phone, direction));
        }
    }

    /// Plans a job at a uniformly distributed time of the first interval.
    fn plan_within(&mut self, interval: Duration, job: Job) {
        let time = interval.mul_f64(self.random.random());
        self.plan(time, job);
    }

    /// Plans a job after an exponentially distributed pause.
    fn plan_around(&mut self, time: Duration, mean_pause: Duration, job: Job) {
        let pause = mean_pause.mul_f64((1.0 - self.random.random::<f64>()).ln().abs());
        self.plan(time + pause, job);
    }

    fn plan(&mut self, time: Duration, job: Job) {
        self.agenda.push(Reverse((time, job)));
    }
}

impl Schedule for Day {
    fn poll_job(&mut self, now: Instant) -> Option<(Job, Instant)> {
        let due = self.poll_timeout().filter(|due| *due <= now)?;
        self.agenda.pop().map(|Reverse((_, job))| (job, due))
    }

    fn handle_finished(&mut self, job: Job, outcome: Outcome, now: Instant) {
        let time = self.offset + self.period.map_or(Duration::ZERO, |period| now - period.start);
        match (job, job.next_step(outcome)) {
            (_, Some(answer @ Job::Answer(_))) => self.plan(time + self.habits.ring, answer),
            (_, Some(hang_up)) => self.plan_around(time, self.habits.talk, hang_up),
            (Job::Ring(phone, _) | Job::HangUp(phone), None) => self.plan_call(phone, time),
            (Job::Publish(phone), None) => self.plan_status(phone, time),
            (Job::Register(_), None) => self.plan(time + self.habits.register_every, job),
            (Job::Refresh(_), None) => self.plan(time + self.habits.subscribe_every, job),
            (Job::RefreshPublication(_), None) => self.plan(time + self.habits.publish_every, job),
            _ => {}
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let (period, Reverse((time, _))) = (self.period?, self.agenda.peek()?);
        Some(period.start + time.saturating_sub(self.offset)).filter(|due| *due < period.end())
    }

    fn is_over(&self, now: Instant) -> bool {
        self.period.is_none_or(|period| period.is_over(now))
    }

    fn progress(&self, now: Instant) -> f64 {
        self.period.map_or(0.0, |period| period.progress(now))
    }
}

#[cfg(test)]
pub mod tests {
    use std::collections::BTreeMap;

    use super::*;

    pub const HABITS: Habits = Habits {
        calls_per_hour: 6.0,
        ring: Duration::from_secs(5),
        talk: Duration::from_secs(120),
        statuses_per_hour: 2.0,
        publish_percent: 100,
        refresh_together: false,
        register_every: Duration::from_secs(300),
        subscribe_every: Duration::from_secs(1800),
        publish_every: Duration::from_secs(900),
    };

    #[test]
    fn the_first_minutes_and_the_next_ones_have_the_stated_rates() {
        let phones: Vec<_> = (0..10_000).map(PhoneId).collect();
        let subscriptions: Vec<_> = (0..30_000).map(SubscriptionId).collect();
        let mut day = Day::new(HABITS, &phones, &[&subscriptions], 1);
        let in_six_minutes = [
            ("ring", 6_000),
            ("answer", 6_000),
            ("hang_up", 6_000),
            ("publish", 2_000),
            ("register", 12_000),
            ("refresh", 6_000),
            ("publish_refresh", 4_000),
        ];

        for _ in 0..2 {
            day = day.during(Period { start: Instant::now(), length: HOUR / 10 });
            let counts = perform(&mut day);

            for (name, expected) in in_six_minutes {
                assert!(counts[name].abs_diff(expected) < expected / 16, "{name}: {}", counts[name]);
            }
        }
    }

    #[test]
    fn rates_of_zero_leave_only_refreshes() {
        let habits = Habits { calls_per_hour: 0.0, statuses_per_hour: 0.0, ..HABITS };
        let mut day =
            Day::new(habits, &[PhoneId(0)], &[], 1).during(Period { start: Instant::now(), length: HOUR });

        assert_eq!(perform(&mut day), BTreeMap::from([("publish_refresh", 4), ("register", 12)]));
    }

    #[test]
    fn habits_that_no_phone_can_have_are_refused() {
        assert!(HABITS.check(HOUR).is_ok());
        assert!(HABITS.check(HOUR / 2).is_err());
        assert!(Habits { calls_per_hour: 29.0, ..HABITS }.check(HOUR).is_err());
    }

    /// Completes each job of the period at once, and returns their counts.
    fn perform(day: &mut Day) -> BTreeMap<&'static str, u32> {
        let mut counts = BTreeMap::new();
        while let Some((job, due)) = day.poll_timeout().and_then(|due| day.poll_job(due)) {
            *counts.entry(job.name()).or_default() += 1;
            day.handle_finished(job, Outcome::Complete, due);
        }
        counts
    }
}
