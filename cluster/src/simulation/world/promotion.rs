//! The last act of some runs: the first site is lost while clients swap, its standby founds a new cluster, and the first site returns.

use futures_util::FutureExt;

use super::World;
use crate::NotPromoted;
use crate::simulation::LAGS_FROM;

/// The swaps that were acknowledged in this time before the loss of the site may be lost.
const MAY_BE_LOST: u64 = 1_000;
/// The time from the loss to the promotion, and from the promotion to the return.
const OPERATOR: u64 = 4_000;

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

    pub(super) fn ask_for_promotion(&mut self, host: usize) -> Result<Result<(), NotPromoted>, String> {
        let node = self.hosts[host].serving(self.now).ok_or("the standby does not serve")?;
        let agree = async move { node.members.agree_to_promotion(node.groups[0].node()).await };
        let mut asked = self.hosts[host].enter(|| tokio::spawn(agree)).ok_or("the standby does not run")?;
        loop {
            match (&mut asked).now_or_never() {
                Some(answer) => return answer.map_err(|error| error.to_string()),
                None => self.step()?,
            }
        }
    }
}
