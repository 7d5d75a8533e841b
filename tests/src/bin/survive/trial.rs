//! The rounds: a fault, the wait for the next NOTIFYs, and the checks after it.

use std::time::Duration;

use anyhow::{Context, bail};

use crate::cluster::{Cluster, Number};
use crate::phones::{Phones, Population};
use crate::probe::{self, Publication};
use crate::report::{self, Owner, Report};
use crate::{Args, Fault};

struct Trial<'a> {
    args: &'a Args,
    cluster: Cluster,
    phones: Phones,
    report: Report,
    /// The manager that failed last.
    last: Number,
}

/// A killed or paused manager.
struct Outage {
    victim: Number,
    at: sip::Instant,
    /// The owner of each watcher's subscription at that time.
    owners: Vec<Owner>,
}

/// Time for all watchers to get the newest state; longer than a NOTIFY that is lost twice.
const SETTLE: Duration = Duration::from_secs(90);
/// Time for a request with its retries.
const ANSWER: Duration = Duration::from_secs(40);

pub fn run(args: &Args) -> anyhow::Result<Report> {
    let mut trial = Trial::begin(args)?;
    let outcome = match args.fault {
        Fault::Rotate => trial.rotate(),
        Fault::Steps => trial.steps(),
        _ => (1..=args.rounds).try_for_each(|round| trial.round(round)),
    };
    trial.report.aborted = outcome.err().map(|error| format!("{error:#}"));
    trial.finish()
}

impl Trial<'_> {
    /// Subscribes and publishes with all phones, before the first fault.
    fn begin(args: &Args) -> anyhow::Result<Trial<'_>> {
        let cluster = Cluster::of(&args.dir, &args.script)?;
        let population = Population {
            server: cluster.sip,
            domain: &cluster.domain,
            presentities: args.presentities,
            watchers: args.watchers,
            registrants: if args.fault == Fault::Steps { args.presentities } else { 0 },
        };
        let mut phones = Phones::new(&population)?;
        phones.subscribe_all();
        phones.publish_all();
        if !phones.run_until(SETTLE, |phones| phones.are_idle() && phones.behind() == 0) {
            bail!(
                "{} watchers got no NOTIFY with the state of their presentity before the first fault; check the cluster's log",
                phones.behind()
            );
        }
        let report =
            Report { title: title(args, &cluster), strict: args.fault == Fault::Steps, ..Report::default() };
        let mut trial = Trial { args, cluster, phones, report, last: 0 };
        trial.start_load();
        Ok(trial)
    }

    fn round(&mut self, round: u32) -> anyhow::Result<()> {
        let (command, repair, a_leader) = match self.args.fault {
            Fault::KillLeader => ("kill", "restart", true),
            Fault::PauseLeader => ("pause", "resume", true),
            Fault::PauseFollower => ("pause", "resume", false),
            Fault::KillFollower | Fault::Rotate | Fault::Steps => ("kill", "restart", false),
        };
        let leader = self.leader()?;
        let victim = if a_leader { leader } else { self.next_besides(leader) };
        let outage = self.cause_outage(command, victim, leader)?;
        let timeout = Duration::from_secs_f64(self.args.patience);
        self.phones.run_until(timeout, Phones::all_notified);
        let away = Duration::from_secs_f64(self.args.away).saturating_sub(self.phones.now() - outage.at);
        self.phones.run_until(away, |_| false);
        let back = self.repair(repair, &outage)?;
        self.phones.run_until(SETTLE, Phones::all_notified);
        self.note(&outage, back);
        self.verify()?;
        eprintln!("round {round} of {}: {command} {victim}, leader {leader}", self.args.rounds);
        Ok(())
    }

    /// Kills and restarts one manager after the other, and checks only at the end.
    fn rotate(&mut self) -> anyhow::Result<()> {
        let second = |seconds: f64| Duration::from_secs_f64(seconds);
        let end = self.phones.now() + second(self.args.duration);
        while self.phones.now() < end {
            let (leader, victim) = (self.leader()?, self.next_besides(0));
            let outage = self.cause_outage("kill", victim, leader)?;
            self.phones.run_until(second(self.args.every / 2.0), |_| false);
            let back = self.repair("restart", &outage)?;
            let rest = second(self.args.every).saturating_sub(self.phones.now() - outage.at);
            self.phones.run_until(rest, |_| false);
            self.note(&outage, back);
            eprintln!("killed {victim}, leader {leader}");
        }
        self.verify()
    }

    /// Checks after each line on standard input, which names a step that the calling script has completed, and prints whether
    /// anything was lost so far.
    fn steps(&mut self) -> anyhow::Result<()> {
        println!("ready");
        while let Some(step) = self.phones.run_during(|| std::io::stdin().lines().next()).transpose()? {
            self.verify()?;
            self.count();
            println!("{step}: {}", self.report.verdict());
        }
        Ok(())
    }

    fn leader(&mut self) -> anyhow::Result<Number> {
        for _ in 0..ANSWER.as_secs() {
            let cluster = self.cluster.clone();
            if let Some(leader) = self.phones.run_during(move || cluster.leader())? {
                return Ok(leader);
            }
            self.phones.run_until(Duration::from_secs(1), |_| false);
        }
        bail!(
            "the cluster had no leader for {} s; check that a majority of its managers runs",
            ANSWER.as_secs()
        )
    }

    /// Returns the manager after the one that failed last, except `spared`.
    fn next_besides(&mut self, spared: Number) -> Number {
        let managers = &self.cluster.managers;
        let after = |n: Number| {
            let next = managers.range(n + 1..).chain(managers).next();
            next.map_or(n, |(number, _)| *number)
        };
        self.last = after(self.last);
        if self.last == spared {
            self.last = after(self.last);
        }
        self.last
    }

    fn cause_outage(
        &mut self,
        command: &'static str,
        victim: Number,
        leader: Number,
    ) -> anyhow::Result<Outage> {
        let presentities: Vec<_> = self.phones.publishers.iter().map(|one| one.uri.clone()).collect();
        let cluster = self.cluster.clone();
        let owners = self.phones.run_during(move || cluster.owners(&presentities))?;
        let fault_began = if victim == leader { Owner::FailedLeader } else { Owner::FailedFollower };
        let owner = |call_id| if owners.get(call_id) == Some(&victim) { fault_began } else { Owner::Other };
        let owners = self.phones.watchers.iter().map(|watcher| owner(watcher.call_id())).collect();
        let (at, cluster) = (self.phones.now(), self.cluster.clone());
        self.phones.run_during(move || cluster.manage(command, victim))?;
        self.report.script.push(self.phones.now() - at);
        self.phones.fault_began(at);
        Ok(Outage { victim, at, owners })
    }

    /// Restarts or resumes the manager. Returns the time since the fault.
    fn repair(&mut self, command: &'static str, outage: &Outage) -> anyhow::Result<Duration> {
        let (back, cluster, victim) = (self.phones.now() - outage.at, self.cluster.clone(), outage.victim);
        self.phones.run_during(move || cluster.manage(command, victim))?;
        Ok(back)
    }

    fn note(&mut self, outage: &Outage, back: Duration) {
        for (owner, waited) in outage.owners.iter().zip(self.phones.waited()) {
            self.report.waits.entry(*owner).or_default().add(*waited, back);
        }
    }

    /// Checks entity-tags, subscriptions and registrations.
    fn verify(&mut self) -> anyhow::Result<()> {
        // Managers may have joined or left.
        self.cluster = Cluster::of(&self.args.dir, &self.args.script)?;
        self.phones.stop_load();
        self.phones.run_until(ANSWER, Phones::are_idle);
        self.refresh_tags()?;
        // The next change must arrive in the old dialogs; it uses the entity-tags refreshed above.
        self.phones.publish_all();
        self.phones.run_until(SETTLE, |phones| phones.are_idle() && phones.behind() == 0);
        self.report.behind += self.phones.behind();
        self.phones.subscribe_all();
        if !self.phones.run_until(ANSWER, Phones::are_idle) {
            let watchers = self.phones.watchers.iter().filter(|one| !one.schedule.is_idle()).count();
            let registrants = self.phones.registrants.iter().filter(|one| !one.schedule.is_idle()).count();
            self.report.not_refreshed += watchers + registrants;
        }
        self.start_load();
        Ok(())
    }

    fn refresh_tags(&mut self) -> anyhow::Result<()> {
        let known = self.phones.publishers.iter().enumerate();
        let known = known
            .filter_map(|(n, one)| Some((n, Publication { uri: one.uri.clone(), tag: one.tag.clone()? })));
        let (places, mut publications): (Vec<_>, Vec<_>) = known.unzip();
        let managers = self.cluster.managers.clone();
        let (publications, refused) = self.phones.run_during(move || {
            let refused = probe::refresh_everywhere(&managers, &mut publications);
            (publications, refused)
        });
        let refused = refused.context("cannot check the entity-tags")?;
        self.report.good_tags += publications.len() * self.cluster.managers.len() - refused.len();
        for refused in refused {
            *self.report.bad_tags.entry(refused).or_default() += 1;
        }
        for (place, publication) in places.into_iter().zip(publications) {
            self.phones.publishers[place].tag = Some(publication.tag);
        }
        Ok(())
    }

    fn start_load(&mut self) {
        self.phones.start_load(Duration::from_secs_f64(self.args.presentities as f64 / self.args.rate));
        if self.args.fault == Fault::Steps {
            self.phones.refresh_every(Duration::from_secs_f64(self.args.refresh));
        }
    }

    fn finish(mut self) -> anyhow::Result<Report> {
        self.phones.stop_load();
        self.phones.run_until(ANSWER, Phones::are_idle);
        self.count();
        self.report.disk = report::disk(self.cluster.dir()).context("cannot measure the disk")?;
        Ok(self.report)
    }

    fn count(&mut self) {
        self.report.lost_dialogs = self.phones.watchers.iter().filter(|one| one.lost).count();
        self.report.tally = self.phones.tally.clone();
    }
}

fn title(args: &Args, cluster: &Cluster) -> String {
    let name = clap::ValueEnum::to_possible_value(&args.fault)
        .map_or_else(String::new, |it| it.get_name().to_owned());
    let length = match args.fault {
        Fault::Rotate => format!("every {} s for {} s", args.every, args.duration),
        Fault::Steps => format!("a refresh every {} s", args.refresh),
        _ => format!("{} rounds", args.rounds),
    };
    format!(
        "{name}, {length}: {} managers, {} presentities with {} watchers each, {} PUBLISHes/s",
        cluster.managers.len(),
        args.presentities,
        args.watchers,
        args.rate,
    )
}
