//! The runs that switch to the second site and back while clients swap. The seed modulo 4 chooses what else happens:
//!
//! | rest | during the switchovers |
//! |---|---|
//! | 0 | nothing |
//! | 1 | hosts fail, or the sites are cut apart |
//! | 2 | the same, and each group has only three copies at the serving site |
//! | 3 | the first site is lost, and the second site is promoted |

use super::{RECOVERY, SECOND_SITE, World, name};
use crate::random::SeededRandom;
use crate::simulation::LAGS_FROM;
use crate::simulation::host::Serving;
use crate::simulation::network::Network;
use crate::{Declared, DeclaredMember, Group};

/// The time in which a switchover without faults ends.
const SWITCHOVER: u64 = 8_000;

impl World {
    /// Returns a summary, or the first violation.
    pub fn run_switchovers(seed: u64) -> Result<String, String> {
        let mut world = World::new(LAGS_FROM);
        world.random = SeededRandom::new(seed);
        world.network = Network::new(seed);
        world.moves_groups = seed % 4 == 2;
        let first = 3 + usize::from(world.moves_groups);
        let second = [1, 3, 4, 3, 2][(seed % 5) as usize];
        let member = |host| {
            let site = if host < first { "" } else { SECOND_SITE };
            DeclaredMember { name: name(host), grpc: Network::address(host), site: site.to_owned() }
        };
        world.declared = Declared { members: (0..first + second).map(member).collect(), groups: 1 };
        world.hosts.clear();
        (0..first + second).for_each(|_| world.add_host());
        world.switch_and_return(seed).map_err(|violation| format!("at {} ms {violation}", world.now))
    }

    fn switch_and_return(&mut self, seed: u64) -> Result<String, String> {
        self.until_all_serve()?;
        let mut lengths = Vec::new();
        for site in [SECOND_SITE, ""] {
            self.run_until(
                self.now + if self.moves_groups { 6_000 } else { 1_000 },
                World::step_with_clients,
            )?;
            self.begin_switchover(site)?;
            let begun = self.now;
            if seed % 4 == 3 && (site.is_empty() || self.random.one_in(2)) {
                self.lose_first_site_meanwhile()?;
                break;
            }
            let has_faults = matches!(seed % 4, 1 | 2);
            if has_faults {
                self.disturb_switchover()?;
                self.disturb_switchover()?;
            } else if self.ask_for_promotion(self.hosts.len() - 1)?.is_ok() {
                return Err("a promotion was not refused while both sites ran".to_owned());
            }
            self.until_switched(begun + if has_faults { RECOVERY } else { SWITCHOVER })?;
            lengths.push(self.now - begun);
            self.until_all_serve()?;
        }
        self.end_faults();
        self.until_well()?;
        Ok(format!("switchovers of {lengths:?} ms, {} swaps acknowledged", self.check_data()?))
    }

    /// An operator asks any host, and repeats a refused request.
    fn begin_switchover(&mut self, site: &'static str) -> Result<(), String> {
        let deadline = self.now + RECOVERY;
        let has_begun = |node: Serving| node.topology.borrow().is_switching_sites;
        self.is_switching = true;
        while !self.hosts.iter().filter_map(|host| host.serving(self.now)).any(has_begun) {
            if self.now > deadline {
                return Err("the switchover does not begin".to_owned());
            }
            let host = self.random.position(self.hosts.len());
            if let Some(node) = self.hosts[host].serving(self.now).filter(|_| self.now.is_multiple_of(500)) {
                let ask = async move {
                    println!("host {host} answers {:?}", node.members.switch_to_site(site).await)
                };
                self.hosts[host].enter(|| tokio::spawn(ask));
            }
            self.step_with_clients()?;
        }
        println!("{:6} the switchover to {site:?} has begun", self.now);
        self.is_promoted = site == SECOND_SITE;
        Ok(())
    }

    fn disturb_switchover(&mut self) -> Result<(), String> {
        let fault_at = self.now + self.random.below(2_500);
        self.run_until(fault_at, World::step_with_clients)?;
        let host = self.target();
        let until = self.now + self.random.below(5_000);
        let fault = match self.random.below(5) {
            0 | 1 => {
                self.hosts[host].kill(until);
                "is killed"
            }
            2 => {
                self.hosts[host].stop();
                "is stopped"
            }
            3 => {
                self.hosts[host].wakes_at = until;
                "is paused"
            }
            _ => {
                for from in self.staying() {
                    let far = self.staying().filter(|to| self.is_standby(*to) != self.is_standby(from));
                    far.for_each(|to| self.network.cut((from, to), until));
                }
                "is cut off with its site"
            }
        };
        println!("{:6} host {host} {fault}, until {until}", self.now);
        Ok(())
    }

    fn until_switched(&mut self, deadline: u64) -> Result<(), String> {
        while let Some(host) = (0..self.hosts.len()).find(|host| !self.has_switched(*host)) {
            if self.now > deadline {
                return Err(format!("the switchover does not end at host {host}"));
            }
            self.step_with_clients()?;
        }
        self.is_switching = false;
        Ok(())
    }

    fn has_switched(&self, host: usize) -> bool {
        let Some(node) = self.hosts[host].serving(self.now) else { return false };
        let follows = |group: &Group| group.raft().members().learners.contains(&group.node());
        let has_ended = !node.topology.borrow().is_switching_sites;
        has_ended
            && node.members.is_standby() == self.is_standby(host)
            && (!self.is_standby(host) || node.groups.iter().all(follows))
    }

    /// Loses the first site before the votes have moved. Returns when its hosts are standbys of the next cluster.
    fn lose_first_site_meanwhile(&mut self) -> Result<(), String> {
        let lost_at = self.now + self.random.below(700);
        self.run_until(lost_at, World::step_with_clients)?;
        println!("{:6} the first site is lost", self.now);
        self.is_promoted = true;
        let founder = self.hosts.len() - 1;
        for host in 0..founder {
            if self.is_standby(host) {
                self.hosts[host].kill(u64::MAX);
            }
        }
        self.promote(founder)?;
        self.is_switching = false;
        Ok(())
    }
}
