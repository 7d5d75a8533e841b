//! The runs in which heartbeats must keep a leader, and must not.

use super::World;
use crate::Group;
use crate::simulation::replica::SILENT;

/// A stall of a disk that changes no leader.
const STALL: u64 = 1_000;
/// The time from the first blocked write to the next leader.
const REPLACED_WITHIN: u64 = 2_000;
/// Longer than an election and a lease.
const TAKEOVER: u64 = 1_400;
/// Long enough for the transfers to the preferred leaders.
const SETTLE: u64 = 4_000;

impl World {
    pub fn run_heartbeats(seed: u64) -> Result<String, String> {
        let mut world = World::new(seed);
        world.play_heartbeats().map_err(|violation| format!("at {} ms {violation}", world.now))
    }

    fn play_heartbeats(&mut self) -> Result<String, String> {
        self.until_all_serve()?;
        self.begin_faults();
        for fault in [World::stall_all_disks, World::stop_leaders_disk, World::depose_paused_leader] {
            let settled = self.now + SETTLE + self.random.below(STALL);
            self.run_until(settled, World::step)?;
            let (leader, term) = self.newest_leader()?;
            fault(self, leader, term)?;
            self.network.heal();
            self.until_all_serve()?;
        }
        Ok(format!("{} swaps acknowledged", self.check_data()?))
    }

    fn stall_all_disks(&mut self, leader: usize, term: u64) -> Result<(), String> {
        self.hosts.iter().for_each(|host| host.stall_disk(self.now + STALL));
        let end = self.now + STALL + TAKEOVER;
        while self.now < end {
            self.step_with_clients()?;
            let group = self.first_group_at(leader).ok_or("the leader has ended")?;
            if self.hosts[leader].enter(|| group.leads_with_lease(term)) != Some(true) {
                return Err("a short stall of the disks has interrupted the leadership".to_owned());
            }
        }
        Ok(())
    }

    fn stop_leaders_disk(&mut self, leader: usize, term: u64) -> Result<(), String> {
        let end = self.now + REPLACED_WITHIN;
        self.hosts[leader].stall_disk(end);
        self.swap_at(leader);
        self.run_until(end, World::step_with_clients)?;
        let (successor, new_term) = self.newest_leader()?;
        if new_term == term {
            return Err("a leader without a disk is not replaced".to_owned());
        }
        let group = self.first_group_at(successor).ok_or("the successor has ended")?;
        let leading = self.hosts[successor].enter(|| group.leading()).flatten();
        if !leading.is_some_and(|leading| leading.silences.iter().any(|(_, silence)| *silence >= SILENT)) {
            return Err("a leader without a disk keeps what it owns".to_owned());
        }
        Ok(())
    }

    /// The former leader continues, and reaches all hosts but its successor.
    fn depose_paused_leader(&mut self, leader: usize, _term: u64) -> Result<(), String> {
        let resumes = self.now + TAKEOVER;
        self.hosts[leader].wakes_at = resumes;
        // Otherwise the answer to its first append would depose the leader before a heartbeat matters.
        self.hosts[leader].stall_disk(resumes + STALL);
        for other in 0..self.hosts.len() {
            self.network.cut((other, leader), resumes);
        }
        self.run_until(resumes, World::step)?;
        let (successor, _) = self.newest_leader()?;
        self.network.cut((successor, leader), resumes + TAKEOVER);
        self.run_until(resumes + TAKEOVER, World::step)
    }

    /// Returns the host that leads the first group in the highest term, and that term.
    pub(super) fn newest_leader(&self) -> Result<(usize, u64), String> {
        let leaders =
            (0..self.hosts.len()).filter_map(|host| Some((host, self.first_group_at(host)?.leading()?.term)));
        leaders.max_by_key(|(_, term)| *term).ok_or_else(|| "the first group has no leader".to_owned())
    }

    pub(super) fn first_group_at(&self, host: usize) -> Option<Group> {
        self.hosts[host].serving(self.now)?.groups.first().cloned()
    }
}
