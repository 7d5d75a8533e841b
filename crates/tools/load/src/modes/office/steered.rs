//! An office day with events: a script starts and stops phones by commands on standard input, and reads a line of JSON each second.
//!
//! The script also causes the faults of the server, so no failure ends this day. `scripts/load/day.py` is such a script, and README.md
//! has the commands and the lines.

use std::collections::{BTreeSet, HashSet};
use std::io::Write;
use std::ops::Range;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail, ensure};
use serde_json::{Map, Value, json};

use super::Office;
use super::day::{Day, Habits};
use crate::job::{Direction, Job, Outcome, PhoneId, Subject, SubscriptionId};
use crate::modes::calls;
use crate::options::{self, Options};
use crate::phones::{Nonces, Phones};
use crate::runner::Runner;
use crate::schedule::{Period, Schedule};
use crate::tally::{Latencies, Tally};
use crate::usage;

#[derive(Debug, clap::Args)]
pub struct Steering {
    /// Take commands from standard input until it ends, and print JSON each second; the state stays on the server
    #[arg(long = "steered", conflicts_with_all = ["write_setup", "duration", "data"])]
    pub is_on: bool,
    /// The last N users stay off until a command starts them
    #[arg(long, value_name = "N", default_value_t = 0, requires = "is_on")]
    newcomers: usize,
}

/// The schedule: the usual day, without the phones that are off, and with the requests of the phones that start.
struct SteeredDay<'a> {
    day: Day,
    habits: Habits,
    /// The subscriptions of each phone.
    keys: &'a [&'a [SubscriptionId]],
    /// The phone of each subscription.
    owners: Vec<PhoneId>,
    is_off: Vec<bool>,
    /// The requests of starting phones, until they are complete.
    starting: HashSet<Job>,
    /// Those of `starting` that are not in progress.
    due: BTreeSet<(Instant, Job)>,
    /// The phones whose figures are counted apart.
    apart: Vec<PhoneId>,
    /// From the time at which a job was due to its start: the generator's own share of each latency.
    lateness: Latencies,
    /// The commands that have been performed.
    commands: u64,
    has_ended: bool,
}

const SECOND: Duration = Duration::from_secs(1);
/// The pause before a phone repeats a failed request of its start.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Stands for a day without an end.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const MAX_EXAMPLES: usize = 20;

impl Steering {
    pub fn run(&self, office: &Office, options: &Options) -> anyhow::Result<()> {
        let Office { staff, habits, .. } = office;
        ensure!(self.newcomers < staff.users(), "no user is there from the start; lower --newcomers");
        let mut runner = Runner::new(options, staff.sockets(options), Nonces::PerRequest)?;
        runner.phones.has_dark_keys = true;
        let (phones, subscriptions) = staff.populate(&mut runner);
        let keys = staff.keys(&subscriptions);
        let present = &phones[..phones.len() - self.newcomers];
        let day = Day::new(*habits, &phones, &keys, rand::random());

        calls::register(&mut runner, &office.upstream, &present[..1])?;
        let talking: Vec<_> = day.talking().iter().copied().filter(|phone| phone.0 < present.len()).collect();
        let publishers = present.iter().copied().filter(|phone| habits.publishes(*phone));
        let first_keys = keys[..present.len()].concat();
        persist(&mut runner, "register", present.iter().copied().map(Job::Register))?;
        persist(&mut runner, "first statuses", publishers.map(Job::Publish))?;
        persist(&mut runner, "subscribe", first_keys.iter().copied().map(Job::Subscribe))?;
        persist(
            &mut runner,
            "first calls",
            talking.iter().map(|phone| Job::Ring(*phone, Direction::Outgoing)),
        )?;
        persist(&mut runner, "first answers", talking.iter().copied().map(Job::Answer))?;
        runner.settle()?;
        let lamps: usize = (0..present.len()).map(|user| staff.colleagues(user).count()).sum();
        print("ready", json!({ "keys": lamps, "subscriptions": first_keys.len() }))?;

        let day = day.during(Period { start: Instant::now(), length: YEAR });
        let mut day = SteeredDay::new(day, *habits, &keys);
        day.is_off[present.len()..].fill(true);
        day.run(&mut runner, &read_commands())?;

        let wrong_lamps = runner.phones.outdated_displays();
        let examples: Vec<_> = runner.phones.outdated_lamps().take(MAX_EXAMPLES).collect();
        print("end", json!({ "wrong_lamps": wrong_lamps, "examples": examples }))?;
        audit(&mut runner, &phones, &subscriptions)
    }
}

impl<'a> SteeredDay<'a> {
    fn new(day: Day, habits: Habits, keys: &'a [&'a [SubscriptionId]]) -> SteeredDay<'a> {
        let owners =
            keys.iter().enumerate().flat_map(|(phone, keys)| keys.iter().map(move |_| PhoneId(phone)));
        SteeredDay {
            day,
            habits,
            keys,
            owners: owners.collect(),
            is_off: vec![false; keys.len()],
            starting: HashSet::new(),
            due: BTreeSet::new(),
            apart: Vec::new(),
            lateness: Latencies::default(),
            commands: 0,
            has_ended: false,
        }
    }

    /// Returns when the commands and the jobs in progress have ended.
    fn run(&mut self, runner: &mut Runner<'_>, commands: &Receiver<String>) -> anyhow::Result<()> {
        let mut next_line = Instant::now() + SECOND;
        loop {
            runner.step(self, next_line)?;
            let now = Instant::now();
            // A phone subscribes again at once if the server has ended its subscription.
            while let Some(id) = runner.phones.poll_ended() {
                self.begin(Job::Subscribe(id), now);
            }
            match commands.try_recv() {
                Ok(line) => {
                    self.perform(&line, &mut runner.phones, now).with_context(|| format!("{line:?}"))?
                }
                Err(mpsc::TryRecvError::Empty) => {}
                Err(mpsc::TryRecvError::Disconnected) => self.has_ended = true,
            }
            if now >= next_line {
                next_line = now + SECOND;
                print("second", self.take_figures(&mut runner.phones))?;
                if self.has_ended && runner.phones.is_idle() {
                    return Ok(());
                }
            }
        }
    }

    fn perform(&mut self, command: &str, phones: &mut Phones, now: Instant) -> anyhow::Result<()> {
        match command.split_whitespace().collect::<Vec<_>>()[..] {
            ["start", users, within] => {
                let within = options::seconds(within).map_err(anyhow::Error::msg)?;
                self.start(self.users(users)?, Period { start: now, length: within });
            }
            ["stop", users] => {
                for user in self.users(users)? {
                    self.is_off[user] = true;
                    phones.forget_publication(PhoneId(user));
                }
            }
            ["apart", users] => {
                for phone in self.users(users)?.map(PhoneId) {
                    self.apart.push(phone);
                    phones.apart.insert(phones.user(Subject::Call(phone)).domain.clone());
                }
            }
            ["together"] => {
                self.apart.clear();
                phones.apart.clear();
            }
            _ => bail!("this is no command; write start USERS SECONDS, stop USERS, apart USERS or together"),
        }
        self.commands += 1;
        Ok(())
    }

    /// Parses `FIRST..END`.
    fn users(&self, text: &str) -> anyhow::Result<Range<usize>> {
        let range =
            text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
        let range = range.filter(|range: &Range<usize>| range.end <= self.keys.len());
        range.with_context(|| format!("{text} names no users; write a part of 0..{}", self.keys.len()))
    }

    /// Lets the phones start one after the other. Each registers, and subscribes in new dialogs without ending the old ones.
    fn start(&mut self, users: Range<usize>, period: Period) {
        for (index, user) in users.clone().enumerate() {
            let due = period.start + period.length.mul_f64(index as f64 / users.len() as f64);
            self.is_off[user] = false;
            self.begin(Job::Register(PhoneId(user)), due);
            if self.habits.publishes(PhoneId(user)) {
                self.begin(Job::Publish(PhoneId(user)), due);
            }
            for id in self.keys[user] {
                self.begin(Job::Subscribe(*id), due);
            }
        }
    }

    fn begin(&mut self, job: Job, due: Instant) {
        if !self.is_off[self.phone_of(job).0] && self.starting.insert(job) {
            self.due.insert((due, job));
        }
    }

    /// Returns the figures since the last call.
    fn take_figures(&mut self, phones: &mut Phones) -> Value {
        let lateness = std::mem::take(&mut self.lateness);
        let dark: usize = self.apart.iter().map(|phone| phones.dark_lamps(*phone)).sum();
        let is_apart = |job: &&Job| phones.apart.contains(&phones.user(job.subject()).domain);
        let starting_apart = self.starting.iter().filter(is_apart).count();
        json!({
            "others": figures(&std::mem::take(&mut phones.tally)),
            "apart": figures(&std::mem::take(&mut phones.apart_tally)),
            "commands": self.commands,
            "starting": self.starting.len(),
            "starting_apart": starting_apart,
            "dark_apart": dark,
            "late_us": lateness.quantile(1.0).unwrap_or_default().as_micros() as u64,
        })
    }

    /// Returns whether the usual day must leave out a job. A call goes on when its phone is turned off, so that its lamps have an end.
    fn skips(&self, job: Job) -> bool {
        match job {
            Job::Answer(_) | Job::HangUp(_) => false,
            // The dispatcher knows the user of a phone from its REGISTER, so an earlier call would light no lamp.
            Job::Ring(phone, _) if self.starting.contains(&Job::Register(phone)) => true,
            Job::Refresh(id) if self.starting.contains(&Job::Subscribe(id)) => true,
            Job::RefreshPublication(phone) if self.starting.contains(&Job::Publish(phone)) => true,
            _ => self.is_off[self.phone_of(job).0],
        }
    }

    fn phone_of(&self, job: Job) -> PhoneId {
        match job.subject() {
            Subject::Subscription(id) => self.owners[id.0],
            Subject::Registration(phone) | Subject::Publication(phone) | Subject::Call(phone) => phone,
        }
    }

    fn next_job(&mut self, now: Instant) -> Option<(Job, Instant)> {
        if self.due.first().is_some_and(|(due, _)| *due <= now) {
            return self.due.pop_first().map(|(due, job)| (job, due));
        }
        loop {
            let (job, due) = self.day.poll_job(now)?;
            if !self.skips(job) {
                return Some((job, due));
            }
            // The day then plans the next job of this kind.
            self.day.handle_finished(job, Outcome::Failed, now);
        }
    }
}

impl Schedule for SteeredDay<'_> {
    fn poll_job(&mut self, now: Instant) -> Option<(Job, Instant)> {
        if self.has_ended {
            return None;
        }
        let (job, due) = self.next_job(now)?;
        self.lateness.record(now - due);
        Some((job, due))
    }

    fn handle_finished(&mut self, job: Job, outcome: Outcome, now: Instant) {
        if !self.starting.remove(&job) {
            self.day.handle_finished(job, outcome, now);
        } else if outcome != Outcome::Complete {
            self.begin(job, now + RETRY_AFTER);
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let times = [self.due.first().map(|(due, _)| *due), self.day.poll_timeout()];
        times.into_iter().flatten().min().filter(|_| !self.has_ended)
    }

    fn is_over(&self, _: Instant) -> bool {
        self.has_ended
    }

    fn progress(&self, _: Instant) -> f64 {
        0.0
    }
}

/// Refreshes each subscription and publication. The server refuses with 481 or 412 those that it has acknowledged and then lost.
fn audit(
    runner: &mut Runner<'_>,
    phones: &[PhoneId],
    subscriptions: &[SubscriptionId],
) -> anyhow::Result<()> {
    runner.phones.apart.clear();
    // The refreshes take minutes, and after three the server ends a call that still rings. Its lamps would count as wrong.
    let [answers, ..] = runner.phones.cleanup();
    runner.attempt("last answers", answers)?;
    let active = subscriptions.iter().copied().filter(|id| runner.phones.is_active(*id));
    let published = phones.iter().copied().filter(|phone| runner.phones.is_published(*phone));
    let jobs: Vec<_> = active.map(Job::Refresh).chain(published.map(Job::RefreshPublication)).collect();
    let tally = runner.attempt("audit", jobs.iter().copied())?;
    print("audit", json!({ "requests": jobs.len(), "others": figures(&tally) }))
}

fn persist(runner: &mut Runner<'_>, title: &str, jobs: impl Iterator<Item = Job>) -> anyhow::Result<()> {
    let start = Instant::now();
    let tally = runner.persist(title, jobs)?;
    print(
        "setup",
        json!({ "step": title, "seconds": start.elapsed().as_secs_f64(), "others": figures(&tally) }),
    )
}

fn figures(tally: &Tally) -> Value {
    let losses: Map<_, _> = tally.losses().into_iter().map(|(name, count)| (name, count.into())).collect();
    let mut accepted = Map::new();
    let mut slowest_response = Map::new();
    for (name, jobs) in &tally.jobs {
        let slowest = jobs.to_response.quantile(1.0).unwrap_or_default();
        accepted.insert((*name).to_owned(), jobs.to_response.count().into());
        slowest_response.insert((*name).to_owned(), (slowest.as_micros() as u64).into());
    }
    json!({
        "lamps_us": tally.to_display.buckets().collect::<Vec<_>>(),
        "accepted": accepted,
        "slowest_response_us": slowest_response,
        "losses": losses,
        "first_refusal": tally.first_refusal.as_ref().map(ToString::to_string),
        "first_incomplete": tally.first_incomplete,
        "notifies": tally.notifies,
        "lost_publications_after_503": tally.lost_publications_after_503,
        "retransmitted_requests": tally.retransmitted_requests,
        "retransmitted_notifies": tally.retransmitted_notifies,
    })
}

/// Prints one line, with the time and the generator's CPU time.
fn print(kind: &str, mut line: Value) -> anyhow::Result<()> {
    line["kind"] = kind.into();
    line["time"] = SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64().into();
    line["generator_cpu_s"] = usage::own_cpu_time().as_secs_f64().into();
    std::io::stdout().write_all(format!("{line}\n").as_bytes()).context("cannot print the figures")
}

/// Returns the lines of standard input. A thread reads them, because the phones must not wait for a command.
fn read_commands() -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::modes::office::day::tests::HABITS;

    const KEYS: [&[SubscriptionId]; 2] = [&[SubscriptionId(0)], &[SubscriptionId(1)]];

    #[test]
    fn a_starting_phone_repeats_only_its_failed_requests() {
        let now = Instant::now();
        let mut day = SteeredDay::new(Day::new(HABITS, &[], &[], 1), HABITS, &KEYS);
        day.start(1..2, Period { start: now, length: SECOND });
        let jobs: Vec<_> = std::iter::from_fn(|| day.poll_job(now)).map(|(job, _)| job).collect();
        assert_eq!(
            jobs,
            [Job::Register(PhoneId(1)), Job::Subscribe(SubscriptionId(1)), Job::Publish(PhoneId(1))]
        );

        day.handle_finished(jobs[0], Outcome::Complete, now);
        day.handle_finished(jobs[1], Outcome::Failed, now);

        let later = now + RETRY_AFTER;
        assert_eq!([day.poll_job(later), day.poll_job(later)], [Some((jobs[1], later)), None]);
    }

    #[test]
    fn a_phone_that_is_off_sends_nothing_but_the_end_of_its_call() {
        let (start, phones) = (Instant::now(), [PhoneId(0), PhoneId(1)]);
        let usual = Day::new(HABITS, &phones, &KEYS, 1).during(Period { start, length: YEAR });
        let mut day = SteeredDay::new(usual, HABITS, &KEYS);
        day.is_off[0] = true;

        let jobs: Vec<_> = std::iter::from_fn(|| day.poll_job(start + 3600 * SECOND)).collect();

        assert!(jobs.iter().any(|(job, _)| *job == Job::Refresh(SubscriptionId(1))));
        assert!(
            jobs.iter().all(|(job, _)| day.phone_of(*job) == phones[1] || *job == Job::HangUp(phones[0]))
        );
    }
}
