//! The runs in which heartbeats must keep a leader, and must not. Those with an odd seed have a faulty disk in a group with few changes.

use placement::{MemberLease, Urgency};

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
/// The time of a sync for which a leader resigns, and the time until it does.
const SLOW_SYNC: u64 = 500;
const RESIGNED_WITHIN: u64 = 15_000;
/// Longer than a former leader needs to be trusted again, and to get its group back.
const IDLE: u64 = 25_000;
/// Longer than a transfer between healthy hosts.
const TRANSFER: u64 = 300;
/// Longer than heartbeats outlast an unanswered append, and than the last lease.
const HANG: u64 = 8_000;
/// The time from a change that a follower cannot store to the takeover from that follower.
const TAKEN_OVER_WITHIN: u64 = 2_500;

impl World {
    pub fn run_heartbeats(seed: u64) -> Result<String, String> {
        let mut world = World::new(seed);
        world.play_heartbeats().map_err(|violation| format!("at {} ms {violation}", world.now))
    }

    fn play_heartbeats(&mut self) -> Result<String, String> {
        self.until_all_serve()?;
        self.begin_faults();
        let faults = if self.seed.is_multiple_of(2) {
            [World::stall_all_disks, World::stop_leaders_disk, World::depose_paused_leader]
        } else {
            [World::throttle_leaders_disk, World::stop_followers_disk, World::stop_disks_of_majority]
        };
        for fault in faults {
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

    /// Without changes the former leader keeps up, so no hold-down prevents the transfer back to it.
    fn throttle_leaders_disk(&mut self, leader: usize, term: u64) -> Result<(), String> {
        self.hosts[leader].throttle_disk(SLOW_SYNC);
        let deadline = self.now + RESIGNED_WITHIN;
        while !self.newest_leader().is_ok_and(|(host, new_term)| host != leader && new_term > term) {
            if self.now >= deadline {
                return Err("a slow host keeps leading".to_owned());
            }
            self.step_with_clients()?;
        }
        let end = self.now + IDLE;
        let mut led_at = self.now;
        while self.now < end {
            self.step()?;
            if self.newest_leader().is_ok_and(|(host, _)| host != leader) {
                led_at = self.now;
            } else if self.now - led_at > TRANSFER {
                return Err("a group was transferred to its slow former leader".to_owned());
            }
        }
        self.hosts[leader].throttle_disk(0);
        Ok(())
    }

    /// With two groups, the disk has hung for long when the first group has its first change.
    fn stop_followers_disk(&mut self, leader: usize, _term: u64) -> Result<(), String> {
        let follower = usize::from(leader == 0);
        let changes_at = self.now + HANG;
        let end = changes_at + TAKEN_OVER_WITHIN;
        self.hosts[follower].stall_disk(end);
        let replica = self.hosts[leader].serving(self.now).and_then(|node| node.replicas.last().cloned());
        let replica = replica.ok_or("the leader has ended")?;
        self.hosts[leader].enter(|| replica.swap(Urgency::Immediate));
        self.run_until(changes_at, World::step)?;

        let (leader, _) = self.newest_leader()?;
        let group = self.first_group_at(leader).ok_or("the leader has ended")?;
        let node = self.first_group_at(follower).ok_or("the follower has ended")?.node();
        self.swap_at(leader);
        self.run_until(end, World::step)?;
        let leading = self.hosts[leader].enter(|| group.leading()).flatten();
        if !leading.is_some_and(|leading| leading.leases.contains(&(node, MemberLease::Ended))) {
            return Err("a follower without a disk keeps what it owns".to_owned());
        }
        Ok(())
    }

    /// The followers still accept heartbeats. If the leader kept its lease, it would accept requests that it cannot commit.
    fn stop_disks_of_majority(&mut self, leader: usize, _term: u64) -> Result<(), String> {
        let end = self.now + HANG;
        for follower in (0..self.hosts.len()).filter(|host| *host != leader) {
            self.hosts[follower].stall_disk(end);
        }
        self.swap_at(leader);
        self.run_until(end, World::step)?;
        if (0..self.hosts.len()).any(|host| self.has_lease(host)) {
            return Err("a group whose majority has no disks keeps a lease".to_owned());
        }
        Ok(())
    }

    fn has_lease(&mut self, host: usize) -> bool {
        let group = self.first_group_at(host);
        group.is_some_and(|group| self.hosts[host].enter(|| group.lease_until(u64::MAX)).flatten().is_some())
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
