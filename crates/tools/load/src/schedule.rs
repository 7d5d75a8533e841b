//! Schedules decide when jobs start. They get the time as an argument and know nothing of SIP.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use crate::job::{Job, Outcome, Subject};

pub trait Schedule {
    /// Returns a job to start, and the time at which it was due.
    fn poll_job(&mut self, now: Instant) -> Option<(Job, Instant)>;

    fn handle_finished(&mut self, job: Job, outcome: Outcome, now: Instant);

    /// Returns when to poll again if no job finishes before.
    fn poll_timeout(&self) -> Option<Instant>;

    /// Returns whether no further job will start.
    fn is_over(&self, now: Instant) -> bool;

    /// Returns the share of the work that is done, from 0 to 1.
    fn progress(&self, now: Instant) -> f64;
}

/// Each job once, a fixed number at a time.
pub struct Batch {
    jobs: VecDeque<Job>,
    total: usize,
    free_slots: usize,
    /// How many more failed jobs are repeated.
    retries: usize,
}

/// The same jobs in turns, for a fixed time. A job takes its next turn only after it has finished; a call, after its last step.
pub struct Cycle {
    idle: VecDeque<Job>,
    /// The first job of each turn in progress.
    busy: HashMap<Subject, Job>,
    /// Steps of calls, which start at once.
    steps: VecDeque<Job>,
    pace: Pace,
    period: Period,
    started: u64,
}

#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// A closed loop: as fast as the server allows, with this many jobs at a time.
    Outstanding(usize),
    /// An open loop: this many jobs a second, however the server responds.
    Rate(f64),
}

/// A span of time. As a schedule it starts no job, so the phones only answer.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    pub start: Instant,
    pub length: Duration,
}

/// How long after its period an open loop still starts the jobs that were due in it.
const GRACE: Duration = Duration::from_secs(1);

impl Batch {
    pub fn new(jobs: impl IntoIterator<Item = Job>, outstanding: usize) -> Batch {
        let jobs = VecDeque::from_iter(jobs);
        Batch { total: jobs.len(), jobs, free_slots: outstanding, retries: 0 }
    }

    /// Repeats failed jobs at the end. After as many repetitions as there are jobs, the server is taken to refuse them for good.
    pub fn with_retries(self) -> Batch {
        Batch { retries: self.total, ..self }
    }
}

impl Schedule for Batch {
    fn poll_job(&mut self, now: Instant) -> Option<(Job, Instant)> {
        let free_slots = self.free_slots.checked_sub(1)?;
        let job = self.jobs.pop_front()?;
        self.free_slots = free_slots;
        Some((job, now))
    }

    fn handle_finished(&mut self, job: Job, outcome: Outcome, _: Instant) {
        self.free_slots += 1;
        if outcome == Outcome::Failed && self.retries > 0 {
            self.retries -= 1;
            self.jobs.push_back(job);
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        None
    }

    fn is_over(&self, _: Instant) -> bool {
        self.jobs.is_empty()
    }

    fn progress(&self, _: Instant) -> f64 {
        1.0 - self.jobs.len() as f64 / self.total.max(1) as f64
    }
}

impl Cycle {
    pub fn new(jobs: impl IntoIterator<Item = Job>, pace: Pace, period: Period) -> Cycle {
        let (idle, busy, steps) = (VecDeque::from_iter(jobs), HashMap::new(), VecDeque::new());
        Cycle { idle, busy, steps, pace, period, started: 0 }
    }

    /// Returns how many jobs of an open loop have not started. After the loop, these are the jobs that the server was too slow for.
    pub fn backlog(&self) -> u64 {
        match self.pace {
            Pace::Outstanding(_) => 0,
            Pace::Rate(rate) => (rate * self.period.length.as_secs_f64()).ceil() as u64 - self.started,
        }
    }

    fn may_start(&self, now: Instant) -> bool {
        match self.pace {
            Pace::Outstanding(_) => now < self.period.end(),
            Pace::Rate(_) => self.backlog() > 0 && now < self.period.end() + GRACE,
        }
    }

    /// Returns when the next job of an open loop is due.
    fn next_due(&self) -> Option<Instant> {
        let Pace::Rate(rate) = self.pace else { return None };
        (self.backlog() > 0).then(|| self.period.start + Duration::from_secs_f64(self.started as f64 / rate))
    }
}

impl Schedule for Cycle {
    fn poll_job(&mut self, now: Instant) -> Option<(Job, Instant)> {
        if let Some(step) = self.steps.pop_front() {
            return Some((step, now));
        }
        let due = match self.pace {
            Pace::Outstanding(max) => (self.busy.len() < max).then_some(now),
            Pace::Rate(_) => self.next_due(),
        };
        let due = due.filter(|due| *due <= now && self.may_start(now))?;
        let job = self.idle.pop_front()?;
        self.busy.insert(job.subject(), job);
        self.started += 1;
        Some((job, due))
    }

    fn handle_finished(&mut self, job: Job, outcome: Outcome, _: Instant) {
        match job.next_step(outcome) {
            Some(step) => self.steps.push_back(step),
            None => self.idle.extend(self.busy.remove(&job.subject())),
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let next_due = self.next_due().filter(|_| !self.idle.is_empty());
        next_due.or(self.busy.is_empty().then(|| self.period.end()))
    }

    fn is_over(&self, now: Instant) -> bool {
        now >= self.period.end() && !self.may_start(now) && self.busy.is_empty()
    }

    fn progress(&self, now: Instant) -> f64 {
        self.period.progress(now)
    }
}

impl Period {
    pub fn end(self) -> Instant {
        self.start + self.length
    }
}

impl Schedule for Period {
    fn poll_job(&mut self, _: Instant) -> Option<(Job, Instant)> {
        None
    }

    fn handle_finished(&mut self, _: Job, _: Outcome, _: Instant) {}

    fn poll_timeout(&self) -> Option<Instant> {
        Some(self.end())
    }

    fn is_over(&self, now: Instant) -> bool {
        now >= self.end()
    }

    fn progress(&self, now: Instant) -> f64 {
        (now - self.start).div_duration_f64(self.length).min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{Direction, PhoneId};

    const SECOND: Duration = Duration::from_secs(1);
    const FIRST: Job = Job::Publish(PhoneId(0));
    const OTHER: Job = Job::Publish(PhoneId(1));

    #[test]
    fn a_slow_rate_is_measured_over_the_whole_period() {
        let start = Instant::now();
        let mut cycle = Cycle::new([FIRST], Pace::Rate(1.0), Period { start, length: SECOND });

        assert_eq!(cycle.poll_job(start), Some((FIRST, start)));
        cycle.handle_finished(FIRST, Outcome::Failed, start);

        assert_eq!(cycle.poll_timeout(), Some(start + SECOND));
        assert!(!cycle.is_over(start) && cycle.is_over(start + SECOND));
    }

    #[test]
    fn a_batch_starts_its_next_job_when_a_slot_is_free() {
        let (mut batch, now) = (Batch::new([FIRST, OTHER], 1), Instant::now());
        assert_eq!([batch.poll_job(now), batch.poll_job(now)], [Some((FIRST, now)), None]);

        batch.handle_finished(FIRST, Outcome::Failed, now);

        assert_eq!(batch.poll_job(now), Some((OTHER, now)));
        assert!(batch.is_over(now));
    }

    #[test]
    fn a_delayed_job_of_an_open_loop_keeps_its_due_time() {
        let start = Instant::now();
        let mut cycle = Cycle::new([FIRST], Pace::Rate(4.0), Period { start, length: 2 * SECOND });
        cycle.poll_job(start);
        assert_eq!(cycle.poll_job(start + SECOND), None);

        cycle.handle_finished(FIRST, Outcome::Complete, start + SECOND);

        assert_eq!(cycle.poll_job(start + SECOND), Some((FIRST, start + SECOND / 4)));
    }

    #[test]
    fn an_open_loop_counts_the_jobs_that_it_could_not_start() {
        let start = Instant::now();
        let mut cycle = Cycle::new([FIRST], Pace::Rate(4.0), Period { start, length: SECOND });
        cycle.poll_job(start);

        let late = start + SECOND + GRACE;
        cycle.handle_finished(FIRST, Outcome::Complete, late);

        assert_eq!((cycle.poll_job(late), cycle.is_over(late), cycle.backlog()), (None, true, 3));
    }

    #[test]
    fn a_call_takes_all_its_steps_even_after_the_period() {
        let (start, phone) = (Instant::now(), PhoneId(0));
        let ring = Job::Ring(phone, Direction::Outgoing);
        let mut cycle = Cycle::new([ring], Pace::Outstanding(1), Period { start, length: SECOND });

        let (mut jobs, mut now) = (Vec::new(), start);
        while let Some((job, _)) = cycle.poll_job(now) {
            now += SECOND;
            cycle.handle_finished(job, Outcome::Complete, now);
            jobs.push(job);
        }

        assert_eq!(jobs, [ring, Job::Answer(phone), Job::HangUp(phone)]);
        assert!(cycle.is_over(now));
    }
}
