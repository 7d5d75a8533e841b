//! The last act of the runs with moves: a host stays away, and a new leader must not give it copies.

use placement::NodeId;

use super::World;

/// The time for the rebuild of the copies, and then for the first steps of the new leader.
const PLANNING: u64 = 8_000;

impl World {
    /// Returns when the host is back. Checks nothing if no other host can take its copies.
    pub(super) fn lose_host(&mut self) -> Result<(), String> {
        let lost = self.staying().filter(|host| !self.is_standby(*host)).last().ok_or("no host stays")?;
        let node = self.hosts[lost].serving(self.now).ok_or("the last host does not serve")?.groups[0].node();
        self.hosts[lost].kill(u64::MAX);
        self.run_until(self.now + PLANNING, World::step)?;

        let leads =
            |host: &usize| self.hosts[*host].serving(self.now).is_some_and(|node| node.groups[0].is_leader());
        let leader = self.staying().find(leads);
        if let Some(leader) = leader.filter(|_| !self.is_replica(node)) {
            println!("{:6} host {lost} is away without copies, and the leader is stopped", self.now);
            self.hosts[leader].stop();
            let until = self.now + PLANNING;
            while self.now < until {
                self.step()?;
                if self.is_replica(node) {
                    return Err(format!("host {lost} is away, and is given a copy"));
                }
            }
        }

        self.hosts[lost].wakes_at = self.now;
        self.until_all_serve()
    }

    fn is_replica(&self, node: NodeId) -> bool {
        let mut nodes = self.staying().filter_map(|host| self.hosts[host].serving(self.now));
        nodes.any(|at| at.topology.borrow().replicas.values().any(|replicas| replicas.voters.contains(&node)))
    }
}
