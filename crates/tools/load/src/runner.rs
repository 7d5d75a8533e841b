//! Runs schedules: connects the phones to the sockets and the clock, reports progress, and stops early if the target does not serve.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use crate::job::Job;
use crate::measurement::Measurement;
use crate::options::Options;
use crate::phones::{Login, Nonces, Phones, Settings, User};
use crate::report::{Figures, Report};
use crate::schedule::{Batch, Period, Schedule};
use crate::sockets::Sockets;
use crate::tally::Tally;
use crate::targets;
use crate::usage::{self, Processes, Usage};

pub struct Runner<'a> {
    pub phones: Phones,
    pub options: &'a Options,
    targets: Vec<SocketAddr>,
    sockets: Sockets,
    /// Jobs at a time in the phases that are not measured.
    outstanding: usize,
    /// The losses outside the measured phases.
    unmeasured: Figures,
    processes: Processes,
}

/// When failed requests end a phase.
#[derive(Clone, Copy, PartialEq)]
enum Tolerance {
    /// At the first failure, or if no NOTIFY arrives.
    Strict,
    /// If no request is accepted.
    Lenient,
}

/// More jobs at a time prepare faster, because more commands share a log entry; but their answers must fit into the sockets' buffers.
const MIN_OUTSTANDING: usize = 64;
const MAX_OUTSTANDING: usize = 256;
/// How long requests may stay without any response. A failover takes less.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Failed requests after which a phase without an accepted request ends.
const MAX_FAILURES: u64 = 100;
/// The time without a NOTIFY after which a preparation is over, and how often to wait for it.
const PAUSE: Duration = Duration::from_secs(1);
const MAX_SETTLING: u32 = 30;
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// The longest time between two checks of the schedule's end and of silence.
const MAX_WAIT: Duration = Duration::from_millis(50);
const FIRST_TENANT_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

impl<'a> Runner<'a> {
    /// Opens the phones' sockets: `sockets` of them, unless the options name a number. Waits until the targets serve.
    pub fn new(options: &'a Options, sockets: usize, nonces: Nonces) -> anyhow::Result<Runner<'a>> {
        let targets = options.targets()?;
        let processes = Processes::new(options.processes())?;
        let count = options.sockets.unwrap_or(sockets).max(targets.len());
        let mut sockets = Sockets::open(&targets, options.transport(), count, options.tenant_addresses)?;
        for target in 0..targets.len() {
            let flow = sockets.flow(target);
            targets::wait_until_serving(&mut sockets, flow)?;
        }
        let login = options.password.clone().map(|password| Login {
            password,
            nonces,
            is_for_calls: options.call_credentials,
        });
        let settings = Settings {
            run: rand::random(),
            login,
            expires: options.expires,
            notify_timeout: options.patience,
        };
        let phones = Phones::new(settings, Instant::now());
        Ok(Runner {
            phones,
            options,
            targets,
            sockets,
            outstanding: count.clamp(MIN_OUTSTANDING, MAX_OUTSTANDING),
            unmeasured: Figures::default(),
            processes,
        })
    }

    /// Opens the socket of the PBX.
    pub fn listen(&mut self, upstream: &str) -> anyhow::Result<()> {
        let address = self.options.resolve(upstream)?;
        let bound = self.sockets.bind(address).map(drop);
        bound.with_context(|| {
            format!("cannot listen on {address}; give --upstream a free port of this machine")
        })
    }

    /// Returns the user `PREFIX` `role` `number` in the domain of the options.
    pub fn user(&self, role: &str, number: usize) -> User {
        let name = format!("{}{role}{number}", self.options.prefix);
        self.user_at(name, self.options.domain.as_str(), number)
    }

    /// Returns a user whose socket is chosen by `number`.
    pub fn user_at(&self, name: String, domain: &str, number: usize) -> User {
        User { name: name.into(), domain: domain.into(), flow: self.sockets.flow(number) }
    }

    /// Returns a user who sends from the loopback address of a tenant. The users of a tenant need consecutive numbers.
    pub fn user_of_tenant(&self, name: String, domain: &str, number: usize, tenant: usize) -> User {
        let mut user = self.user_at(name, domain, number);
        user.flow.local.set_ip(Ipv4Addr::from_bits(FIRST_TENANT_ADDRESS.to_bits() + tenant as u32).into());
        // Every second phone may use a list, so plain turns would send all lists to one of two targets.
        user.flow.remote = self.targets[number / 2 % self.targets.len()];
        user
    }

    /// Runs jobs that a measurement needs. Fails at the first failed request: figures of a part of the population would mislead.
    pub fn prepare(&mut self, title: &str, jobs: impl IntoIterator<Item = Job>) -> anyhow::Result<()> {
        self.prepare_batch(title, Batch::new(jobs, self.outstanding))
    }

    pub fn prepare_batch(&mut self, title: &str, mut batch: Batch) -> anyhow::Result<()> {
        let tally = self.run(title, &mut batch, Tolerance::Strict)?;
        if tally.wrong_states > 0 {
            progress!(
                "{title}: the server shows states of an earlier run; use a new server, or wait until they expire (--expires)"
            );
        }
        self.unmeasured.add_losses("setup.", &tally);
        Ok(())
    }

    /// Runs jobs, and repeats those that fail. Returns the tally of all attempts.
    pub fn persist(&mut self, title: &str, jobs: impl IntoIterator<Item = Job>) -> anyhow::Result<Tally> {
        self.run(title, &mut Batch::new(jobs, MAX_OUTSTANDING).with_retries(), Tolerance::Lenient)
    }

    /// Runs each job once, and returns the tally.
    pub fn attempt(&mut self, title: &str, jobs: impl IntoIterator<Item = Job>) -> anyhow::Result<Tally> {
        self.run(title, &mut Batch::new(jobs, MAX_OUTSTANDING), Tolerance::Lenient)
    }

    /// Runs a schedule until `until`, or until one of its jobs is due or a message has arrived. No failure of the server ends the run.
    pub fn step(&mut self, schedule: &mut dyn Schedule, until: Instant) -> anyhow::Result<()> {
        if self.sockets.take_interrupt() {
            bail!("interrupted");
        }
        self.start_jobs(schedule, Instant::now())?;
        self.receive(self.time_to_wait(schedule).min(until - Instant::now())).map(drop)
    }

    /// Waits for a pause in the NOTIFYs. The first state of a list may take several, which no job waits for.
    pub fn settle(&mut self) -> anyhow::Result<()> {
        for _ in 0..MAX_SETTLING {
            let tally =
                self.run("settle", &mut Period { start: Instant::now(), length: PAUSE }, Tolerance::Lenient)?;
            self.unmeasured.add_losses("setup.", &tally);
            if tally.notifies == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Measures a schedule, and returns it too. It is created with its start time, because reading the counters takes a while.
    pub fn measure<S: Schedule>(
        &mut self,
        title: &str,
        schedule: impl FnOnce(Instant) -> S,
    ) -> anyhow::Result<(Measurement, S)> {
        let (drops, before) = (self.drops(), self.usage());
        let (own_cpu, start) = (usage::own_cpu_time(), Instant::now());
        let mut schedule = schedule(start);
        let tally = self.run(title, &mut schedule, Tolerance::Lenient)?;
        let (elapsed, own_cpu) = (start.elapsed(), usage::own_cpu_time() - own_cpu);
        let (after, [own_drops, server_drops]) = (self.usage(), self.drops());
        let measurement = Measurement {
            tally,
            elapsed,
            own_cpu,
            processes: before.into_iter().zip(after).collect(),
            own_drops: own_drops.saturating_sub(drops[0]),
            server_drops: server_drops.saturating_sub(drops[1]),
            outdated_displays: self.phones.outdated_displays() as u64,
        };
        Ok((measurement, schedule))
    }

    /// Returns the usage of each process of `--pids`.
    pub fn usage(&mut self) -> Vec<Usage> {
        self.processes.usage()
    }

    /// Removes the run's state from the server unless `--leave` is given, and completes the report.
    pub fn finish(mut self, mut report: Report) -> Report {
        for pid in self.processes.ended() {
            progress!(
                "process {pid} has ended; the figures lack its memory, and its CPU time since the start of that phase"
            );
            self.unmeasured.add_loss("ended_processes", 1);
        }
        self.clean_up();
        report.summary.append("", self.unmeasured);
        report
    }

    fn clean_up(&mut self) {
        let stages = if self.options.leave { Default::default() } else { self.phones.cleanup() };
        for jobs in stages {
            match self.run("clean up", &mut Batch::new(jobs, self.outstanding), Tolerance::Lenient) {
                Ok(tally) => self.unmeasured.add_losses("cleanup.", &tally),
                Err(error) => {
                    progress!("{error:#}");
                    self.unmeasured.add_loss("cleanup.failed", 1);
                    break;
                }
            }
        }
    }

    /// Lets the jobs in progress end, and removes the run's state.
    fn stop_early(&mut self) -> anyhow::Result<Tally> {
        progress!("interrupted; cleaning up, until another Ctrl-C");
        self.run(
            "clean up",
            &mut Period { start: Instant::now(), length: Duration::ZERO },
            Tolerance::Lenient,
        )?;
        self.clean_up();
        bail!("interrupted")
    }

    fn run(
        &mut self,
        title: &str,
        schedule: &mut dyn Schedule,
        tolerance: Tolerance,
    ) -> anyhow::Result<Tally> {
        // The end of a process explains more than the silence or the closed connection that follows it.
        self.run_phase(title, schedule, tolerance).map_err(|error| match self.processes.ended().next() {
            Some(pid) => error.context(format!("process {pid} has ended")),
            None => error,
        })
    }

    fn run_phase(
        &mut self,
        title: &str,
        schedule: &mut dyn Schedule,
        tolerance: Tolerance,
    ) -> anyhow::Result<Tally> {
        let mut next_progress = Instant::now() + PROGRESS_EVERY;
        let mut silent_since = None;
        loop {
            if self.sockets.take_interrupt() {
                return self.stop_early();
            }
            let now = Instant::now();
            if self.start_jobs(schedule, now)? {
                silent_since.get_or_insert(now);
            }
            let is_over = schedule.is_over(now) && self.phones.is_idle();
            let silence = silent_since.map_or(Duration::ZERO, |since| now - since);
            self.check(tolerance, silence, is_over).context(title.to_owned())?;
            if is_over {
                self.sockets.flush()?;
                return Ok(self.end_phase(title));
            }
            if now >= next_progress {
                next_progress = now + PROGRESS_EVERY;
                self.print_progress(title, schedule.progress(now));
            }
            if self.receive(self.time_to_wait(schedule))? {
                silent_since = None;
            }
        }
    }

    /// Starts the jobs that are due, and sends all queued messages. Returns whether a new job waits for a response.
    fn start_jobs(&mut self, schedule: &mut dyn Schedule, now: Instant) -> anyhow::Result<bool> {
        let mut awaits_response = false;
        self.phones.handle_timeout(now);
        while let Some((job, outcome)) = self.phones.poll_finished() {
            schedule.handle_finished(job, outcome, now);
        }
        while let Some((job, due)) = schedule.poll_job(now) {
            self.phones.start(job, due, now);
            // The answer to a call is a response, so no response follows it.
            awaits_response |= !matches!(job, Job::Answer(_));
        }
        while let Some((flow, message)) = self.phones.poll_transmit() {
            self.sockets.send(flow, &message)?;
        }
        Ok(awaits_response)
    }

    fn time_to_wait(&self, schedule: &dyn Schedule) -> Duration {
        let wake = [self.phones.poll_timeout(), schedule.poll_timeout()].into_iter().flatten().min();
        wake.map_or(MAX_WAIT, |wake| (wake - Instant::now()).min(MAX_WAIT))
    }

    /// Passes the received messages to the phones. Returns whether a response was among them.
    fn receive(&mut self, wait: Duration) -> anyhow::Result<bool> {
        let mut has_response = false;
        self.sockets.receive(wait, |message, flow| match message {
            Ok(message) => {
                has_response |= !message.is_request();
                self.phones.handle_message(&message, flow, Instant::now());
            }
            Err(_) => self.phones.tally.malformed_messages += 1,
        })?;
        Ok(has_response)
    }

    fn check(&self, tolerance: Tolerance, silence: Duration, is_over: bool) -> anyhow::Result<()> {
        let response_timeout = RESPONSE_TIMEOUT.max(self.options.patience);
        if silence >= response_timeout {
            let targets = self.options.target.join(", ");
            bail!(
                "{targets} has not answered for {response_timeout:?}; check that a dispatcher listens there, and that \
                 limits.requests_per_second and limits.refusals_per_second allow this load from one address"
            );
        }
        let tally = &self.phones.tally;
        if tolerance == Tolerance::Strict && tally.missed_notifies > 0 && tally.notifies == 0 {
            bail!(
                "requests are accepted, but no NOTIFY arrives; check firewalls, and for lamps dispatcher.observe_calls"
            );
        }
        let (accepted, failed) = (tally.accepted(), tally.failed());
        let is_hopeless = accepted == 0 && (is_over || failed >= MAX_FAILURES);
        if failed == 0 || (tolerance == Tolerance::Lenient && !is_hopeless) {
            return Ok(());
        }
        match &tally.first_refusal {
            Some(refusal) => bail!("after {accepted} accepted requests, {refusal}"),
            None => bail!(
                "after {accepted} accepted requests, {failed} timed out; lower the load, or see the server's log"
            ),
        }
    }

    fn end_phase(&mut self, title: &str) -> Tally {
        let tally = std::mem::take(&mut self.phones.tally);
        if let Some(refusal) = &tally.first_refusal {
            progress!("{title}: {refusal}");
        }
        tally
    }

    fn print_progress(&self, title: &str, progress: f64) {
        let tally = &self.phones.tally;
        let (accepted, notifies) = (tally.accepted(), tally.notifies);
        let lost: u64 = tally.losses().iter().map(|(_, count)| count).sum();
        progress!(
            "{title}: {:.0} %, {accepted} accepted, {notifies} NOTIFYs, {lost} lost or refused",
            progress * 100.0
        );
    }

    /// Returns the dropped datagrams of the generator, and of the targets on this machine.
    fn drops(&self) -> [u64; 2] {
        let local_targets = self.targets.iter().copied().filter(|target| target.ip().is_loopback());
        [usage::udp_drops(self.sockets.udp_addresses()), usage::udp_drops(local_targets)]
    }
}
