//! The last act of some runs: the first site is lost while clients swap, its standby founds a new cluster, and the first site returns.
//! In the runs with a [`LostFounder`] that site returns while the founder is down.

use futures_util::FutureExt;

use super::{SECOND_SITE, World, name};
use crate::random::SeededRandom;
use crate::simulation::host::Serving;
use crate::simulation::network::Network;
use crate::simulation::{LAGS_FROM, LOST_FOUNDERS};
use crate::{Declared, DeclaredMember, NotPromoted};

/// The swaps that were acknowledged in this time before the loss of the site may be lost.
const MAY_BE_LOST: u64 = 1_000;
/// The time from the loss to the promotion, and from the promotion to the return.
const OPERATOR: u64 = 4_000;
/// Longer than a voter waits for a silent standby, and than a standby needs to miss its leaders after a start.
const LONG_WAIT: u64 = 15_000;

/// The hosts of the runs with a [`LostFounder`].
const FIRST_SITE: [usize; 3] = [0, 1, 2];
const OTHER_STANDBYS: [usize; 2] = [3, 4];
const FOUNDER: usize = 5;

/// What happens after the second site has lost power during its promotion, and before the founder starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LostFounder {
    /// The other standbys and the first site start.
    Awaited,
    /// The same, and an operator withdraws the promotion.
    Withdrawn,
    /// The first site starts before the other standbys, so it cannot learn of the promotion.
    Unnoticed,
    /// As `Withdrawn`, but later all hosts fail. The founder starts first, and the first site before the other standbys.
    FirstAfterWithdrawal,
}

impl World {
    /// Returns when the hosts of the first site are standbys. Each step checks that they have no vote and no lease.
    pub(super) fn lose_site(&mut self) -> Result<(), String> {
        let founder = self.staying().find(|host| self.is_standby(*host)).ok_or("the run has no standby")?;
        if self.ask_for_promotion(founder)? != Err(NotPromoted::StillServes) {
            return Err("a promotion was not refused while the first site served".to_owned());
        }
        self.run_until(self.now + 3 * MAY_BE_LOST, World::step_with_clients)?;
        if self.seed >= LAGS_FROM {
            self.provoke_lag(founder)?;
        } else if self.random.one_in(2) {
            self.split()?;
        }

        println!("{:6} the first site is lost", self.now);
        (0..self.hosts.len())
            .filter(|host| *host != founder)
            .for_each(|host| self.hosts[host].kill(u64::MAX));
        self.promote(founder)
    }

    /// Promotes the second site, whose other site has just been lost. Returns when all hosts have joined the new cluster.
    pub(super) fn promote(&mut self, founder: usize) -> Result<(), String> {
        let lost_at = self.now;
        self.run_until(lost_at + OPERATOR, World::step)?;
        self.history.allow_loss_since(lost_at - MAY_BE_LOST);

        self.ask_for_promotion(founder)?.map_err(|reason| format!("the promotion is refused: {reason}"))?;
        for host in (0..self.hosts.len()).filter(|host| *host != founder) {
            self.hosts[host].kill(u64::MAX);
        }
        self.hosts[founder]
            .found_cluster(self.now)
            .map_err(|reason| format!("the promotion fails: {reason}"))?;
        self.is_promoted = true;
        self.until_serving(vec![founder])?;
        self.run_until(self.now + OPERATOR, World::step_with_clients)?;

        println!("{:6} the first site returns", self.now);
        for host in self.staying().filter(|host| *host != founder).collect::<Vec<_>>() {
            self.hosts[host].wakes_at = self.now + self.random.below(2_000);
        }
        self.until_all_serve()
    }

    /// Splits a group or stops a host, and runs on for longer than may be lost.
    fn provoke_lag(&mut self, founder: usize) -> Result<(), String> {
        if self.seed.is_multiple_of(2) {
            self.split()?;
        } else if let Some(host) = Some(self.target()).filter(|host| *host != founder) {
            println!("{:6} host {host} is stopped", self.now);
            self.hosts[host].stop();
        }
        let until = self.now + self.random.between(MAY_BE_LOST..2 * MAY_BE_LOST);
        self.run_until(until, World::step_with_clients)
    }

    /// Returns a summary, or the first violation.
    pub fn run_lost_founder(seed: u64) -> Result<String, String> {
        let mut world = World::new(LAGS_FROM);
        world.random = SeededRandom::new(seed);
        world.network = Network::new(seed);
        let member = |host| {
            let site = if FIRST_SITE.contains(&host) { "" } else { SECOND_SITE };
            DeclaredMember { name: name(host), grpc: Network::address(host), site: site.to_owned() }
        };
        world.declared = Declared { members: (0..=FOUNDER).map(member).collect(), groups: 1 };
        world.hosts.clear();
        (0..=FOUNDER).for_each(|_| world.add_host());
        world.hosts.iter().for_each(|host| host.set_wall_error(0));
        let kinds = [
            LostFounder::Awaited,
            LostFounder::Withdrawn,
            LostFounder::Unnoticed,
            LostFounder::FirstAfterWithdrawal,
        ];
        let kind = kinds[(seed - LOST_FOUNDERS.start) as usize % kinds.len()];
        world.lose_founder(kind).map_err(|violation| format!("at {} ms {violation}", world.now))
    }

    fn lose_founder(&mut self, kind: LostFounder) -> Result<String, String> {
        self.interrupt_promotion(kind)?;
        self.start_soon(&FIRST_SITE);
        if kind != LostFounder::Unnoticed {
            self.start_soon(&OTHER_STANDBYS);
            self.swap_for(LONG_WAIT)?;
            if FIRST_SITE.iter().any(|host| self.hosts[*host].serving(self.now).is_some()) {
                return Err("the first site serves without the founder".to_owned());
            }
            if self.ask_for_promotion(OTHER_STANDBYS[0])? != Err(NotPromoted::StillServes) {
                return Err("a promotion was not refused while the first site answered".to_owned());
            }
        }
        if matches!(kind, LostFounder::Withdrawn | LostFounder::FirstAfterWithdrawal) {
            for host in OTHER_STANDBYS {
                let answer =
                    self.ask_standby(host, |node| async move { node.members.withdraw_agreement().await })?;
                answer.map_err(|reason| format!("the withdrawal is refused: {reason}"))?;
            }
        }
        match kind {
            LostFounder::Awaited => self.complete_promotion()?,
            LostFounder::Withdrawn | LostFounder::Unnoticed => self.start_overtaken_founder()?,
            LostFounder::FirstAfterWithdrawal => self.start_withdrawn_founder_first()?,
        }
        self.until_all_serve()?;
        self.end_faults();
        self.until_well()?;
        Ok(format!("{kind:?}, {} swaps acknowledged", self.check_data()?))
    }

    /// Returns when all hosts are down, and only the founder knows the new cluster.
    fn interrupt_promotion(&mut self, kind: LostFounder) -> Result<(), String> {
        self.until_all_serve()?;
        self.swap_for(3 * MAY_BE_LOST)?;
        println!("{:6} the first site is lost", self.now);
        FIRST_SITE.iter().for_each(|host| self.hosts[*host].kill(u64::MAX));
        let lost_at = self.now;
        self.run_until(lost_at + OPERATOR, World::step)?;
        self.history.allow_loss_since(lost_at - MAY_BE_LOST);

        let founder =
            self.hosts[FOUNDER].serving(self.now).ok_or("the founder does not run")?.groups[0].node();
        for host in OTHER_STANDBYS.into_iter().chain([FOUNDER]) {
            let answer =
                self.ask_standby(host, |node| async move { node.members.agree_to_promotion(founder).await })?;
            answer.map_err(|reason| format!("the promotion is refused: {reason}"))?;
        }
        if self.ask_for_promotion(OTHER_STANDBYS[0])? != Err(NotPromoted::OtherFounder(name(FOUNDER))) {
            return Err("a standby has agreed to a second founder".to_owned());
        }
        self.kill_all(u64::MAX);
        self.hosts[FOUNDER]
            .found_cluster(self.now)
            .map_err(|reason| format!("the promotion fails: {reason}"))?;
        self.is_promoted = true;
        self.step_until("the new cluster has begun", |world| {
            world.hosts[FOUNDER]
                .serving(world.now)
                .is_some_and(|node| node.topology.borrow().is_bootstrapped())
        })?;
        // In the other runs the operator gives up the swaps of the founder.
        if kind == LostFounder::Awaited {
            self.until_serving(vec![FOUNDER])?;
        }
        println!("{:6} the founder fails", self.now);
        self.hosts[FOUNDER].kill(u64::MAX);
        self.is_promoted = false;
        Ok(())
    }

    fn complete_promotion(&mut self) -> Result<(), String> {
        self.is_promoted = true;
        self.start_soon(&[FOUNDER]);
        // The standbys end when they meet the new cluster, and start again.
        self.removed.extend(OTHER_STANDBYS);
        self.step_until("the standbys join", |world| {
            OTHER_STANDBYS.iter().all(|host| world.hosts[*host].has_quarantine())
        })?;
        self.removed.clear();
        Ok(())
    }

    /// Starts the founder after the first site has acknowledged swaps. Then an operator keeps the first site.
    fn start_overtaken_founder(&mut self) -> Result<(), String> {
        self.until_serving(FIRST_SITE.to_vec())?;
        self.start_soon(&OTHER_STANDBYS);
        self.step_until("the agreements end", |world| {
            let has_no_agreement = |node: Serving| node.members.agreed_founder().is_none();
            OTHER_STANDBYS
                .iter()
                .all(|host| world.hosts[*host].serving(world.now).is_some_and(has_no_agreement))
        })?;
        // Only the founder may end.
        self.removed.insert(FOUNDER);
        self.start_soon(&[FOUNDER]);
        self.swap_for(2 * OPERATOR)?;

        // The service manager goes on starting the founder, also during the next outage.
        FIRST_SITE.iter().chain(&OTHER_STANDBYS).for_each(|host| self.hosts[*host].kill(self.now + OPERATOR));
        self.until_serving(FIRST_SITE.to_vec())?;
        if self.hosts[FOUNDER].serving(self.now).is_some() {
            return Err("the founder serves beside the first site".to_owned());
        }
        self.hosts[FOUNDER].wipe(self.now);
        self.removed.clear();
        Ok(())
    }

    /// The founder finds no other host at its start, so it serves until it meets the first site.
    fn start_withdrawn_founder_first(&mut self) -> Result<(), String> {
        self.until_serving(FIRST_SITE.to_vec())?;
        self.swap_for(OPERATOR)?;
        self.kill_all(u64::MAX);
        // Only the founder may end, and it has a lease until then.
        self.removed.insert(FOUNDER);
        self.is_switching = true;
        self.start_soon(&[FOUNDER]);
        self.step_until("the founder runs", |world| world.hosts[FOUNDER].serving(world.now).is_some())?;

        self.start_soon(&FIRST_SITE);
        self.step_until("the founder stops", |world| world.hosts[FOUNDER].serving(world.now).is_none())?;
        self.is_switching = false;
        self.start_soon(&OTHER_STANDBYS);
        self.until_serving(FIRST_SITE.to_vec())?;
        self.hosts[FOUNDER].wipe(self.now);
        self.removed.clear();
        Ok(())
    }

    fn start_soon(&mut self, hosts: &[usize]) {
        println!("{:6} the hosts {hosts:?} start", self.now);
        for host in hosts {
            self.hosts[*host].wakes_at = self.now + self.random.below(MAY_BE_LOST);
        }
    }

    pub(super) fn ask_for_promotion(&mut self, host: usize) -> Result<Result<(), NotPromoted>, String> {
        self.ask_standby(
            host,
            |node| async move { node.members.agree_to_promotion(node.groups[0].node()).await },
        )
    }

    /// Runs a command of an operator at a standby, and returns the answer.
    fn ask_standby<F>(&mut self, host: usize, command: impl FnOnce(Serving) -> F) -> Result<F::Output, String>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let node = self.hosts[host].serving(self.now).ok_or("the standby does not serve")?;
        let mut asked =
            self.hosts[host].enter(|| tokio::spawn(command(node))).ok_or("the standby does not run")?;
        loop {
            match (&mut asked).now_or_never() {
                Some(answer) => return answer.map_err(|error| error.to_string()),
                None => self.step()?,
            }
        }
    }
}
