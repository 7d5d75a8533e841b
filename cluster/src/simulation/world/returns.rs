//! The runs in which a host returns in another state than it had, and then a second host fails.

use std::collections::BTreeMap;

use tokio::sync::mpsc::error::TryRecvError;

use super::verdicts::NAMED_WITHIN;
use super::{RECOVERY, World};
use crate::simulation::RETURNS;
use crate::simulation::host::{Serving, WRONG_BY};
use crate::{BackupOrder, Group};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Return {
    /// No host fails, so the verdict is "well" throughout.
    None,
    /// On a snapshot of its running disk, from before a split.
    OnSnapshot,
    /// The same for a leader, after all hosts have lost power.
    LeaderOnSnapshot,
    /// The same for a host that was needed for a majority, after all hosts have lost power.
    NeededOnSnapshot,
    /// The rest of that majority fails before the host has caught up.
    NeededOnSnapshotAndLeftAlone,
    /// On a copy from before its last start.
    OnOldCopy,
    /// It reaches the others, and they do not reach it.
    WithoutAddress,
    WithWrongClock,
    /// All hosts are lost. The first to return has a backup, the others have their old disks.
    FromBackup,
    /// A leader with a slow disk loses power, and forms a majority with the hosts that lack its last records.
    LeaderWithoutUnsynced,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BackupKind {
    WithMajority,
    WithoutMajority,
}

/// The time in which clients swap between two events.
const SWAPS: u64 = 1_500;
/// Long enough that the verdict must name a fault.
const LONG: u64 = NAMED_WITHIN + 2_000;
/// The time in which a host stores or applies a record that is on its way.
const MOMENT: u64 = 100;
/// Longer than a round trip, and shorter than a lease.
const SLOW_SYNC: u64 = 300;
const TWO_HOURS: i64 = 7_200_000;

impl Return {
    pub const ALL: [Return; 10] = [
        Return::None,
        Return::OnSnapshot,
        Return::LeaderOnSnapshot,
        Return::NeededOnSnapshot,
        Return::NeededOnSnapshotAndLeftAlone,
        Return::OnOldCopy,
        Return::WithoutAddress,
        Return::WithWrongClock,
        Return::FromBackup,
        Return::LeaderWithoutUnsynced,
    ];

    pub fn of(seed: u64) -> Option<Return> {
        RETURNS.contains(&seed).then(|| Return::ALL[(seed - RETURNS.start) as usize % Return::ALL.len()])
    }

    pub fn seeds(self) -> impl Iterator<Item = u64> {
        RETURNS.filter(move |seed| Return::of(*seed) == Some(self))
    }
}

impl World {
    pub(super) fn play_return(&mut self, kind: Return) -> Result<String, String> {
        self.hosts.iter().for_each(|host| host.set_wall_error(0));
        self.until_all_serve()?;
        self.recover()?;
        if kind != Return::None {
            self.begin_faults();
        }
        if let Some(returned) = self.bring_back(kind)? {
            println!("{:6} host {returned} has returned: {kind:?}", self.now);
            self.fail_second_host(returned)?;
        }
        let acknowledged = self.check_data()?;
        Ok(format!("{kind:?}, {} hosts, {acknowledged} swaps acknowledged", self.hosts.len()))
    }

    /// Returns the host that has returned.
    fn bring_back(&mut self, kind: Return) -> Result<Option<usize>, String> {
        let mut host = self.follower(self.staying().collect())?;
        match kind {
            Return::None => {
                self.split()?;
                self.swap_for(LONG)?;
                return Ok(None);
            }
            Return::OnSnapshot => {
                let image = self.hosts[host].disk_image();
                self.split()?;
                self.swap_for(2 * SWAPS)?;
                self.hosts[host].revert(image, self.now + self.random.below(SWAPS));
            }
            Return::LeaderOnSnapshot => {
                host = self.staying().find(|host| self.leads_first_group(*host)).unwrap_or(host);
                let image = self.hosts[host].disk_image();
                self.swap_for(SWAPS)?;
                self.kill_all(self.now + MOMENT);
                self.hosts[host].revert(image, self.now);
            }
            Return::NeededOnSnapshot | Return::NeededOnSnapshotAndLeftAlone => {
                host = self.revert_needed_host(kind)?
            }
            Return::OnOldCopy => {
                let image = self.hosts[host].disk_image();
                self.hosts[host].kill(self.now);
                self.until_all_serve()?;
                self.swap_for(SWAPS)?;
                self.hosts[host].revert(image, self.now);
                self.outdated.insert(host);
            }
            Return::WithoutAddress => {
                // The host starts first, so it would be the first candidate.
                self.kill_all(self.now + MOMENT);
                self.hosts[host].wakes_at = self.now;
                self.network.remove_address(host);
                self.swap_for(SWAPS + LONG)?;
                if self.hosts[host]
                    .serving(self.now)
                    .is_some_and(|node| node.groups.iter().any(Group::is_leader))
                {
                    return Err(format!("host {host} leads a group, and no proposal reaches it"));
                }
                self.network.heal();
            }
            Return::WithWrongClock => {
                self.hosts[host].kill(self.now);
                self.hosts[host]
                    .set_wall_error([WRONG_BY, -WRONG_BY, TWO_HOURS, -TWO_HOURS][self.random.position(4)]);
                self.swap_for(LONG)?;
            }
            Return::FromBackup => host = self.restore_backup()?,
            Return::LeaderWithoutUnsynced => host = self.interrupt_leaders_sync()?,
        }
        Ok(Some(host))
    }

    /// Reverts a host while a minority is down. The host and that minority are then a majority without some acknowledged swaps.
    fn revert_needed_host(&mut self, kind: Return) -> Result<usize, String> {
        let mut minority = self.voting_hosts();
        let majority = minority.split_off(minority.len() / 2);
        minority.iter().for_each(|host| self.hosts[*host].kill(u64::MAX));
        self.until_serving(majority.clone())?;
        let host = self.follower(majority.clone())?;
        let image = self.hosts[host].disk_image();
        self.swap_for(SWAPS)?;
        let groups = self.hosts[host].serving(self.now).ok_or("the follower does not serve")?.groups;
        let before: BTreeMap<_, _> = groups.into_iter().map(|group| (group.id(), group.status())).collect();
        self.hosts[host].revert(image, self.now);
        if kind == Return::NeededOnSnapshot {
            self.kill_all(self.now);
            return Ok(host);
        }

        // Only the leader of the same term knows what the host has acknowledged.
        let knows_its_loss = |group: &Group| {
            let status = group.status();
            let before = before[&group.id()];
            let has_same_leader =
                group.raft().leader_state().last_append().is_some() && status.term == before.term;
            has_same_leader || status.last_log >= before.last_log
        };
        self.step_until("a leader reaches the host", |world| {
            world.hosts[host].serving(world.now).is_some_and(|node| node.groups.iter().all(knows_its_loss))
        })?;
        self.run_until(self.now + MOMENT, World::step)?;
        for other in majority.into_iter().filter(|other| *other != host) {
            self.hosts[other].kill(self.now + LONG);
        }
        minority.iter().for_each(|host| self.hosts[*host].wakes_at = self.now);
        self.swap_for(LONG)?;
        Ok(host)
    }

    /// Returns the leader. Its disk has the only copy of the last acknowledged swaps that the next majority can read.
    fn interrupt_leaders_sync(&mut self) -> Result<usize, String> {
        let mut minority = self.voting_hosts();
        let majority = minority.split_off(minority.len() / 2);
        minority.iter().for_each(|host| self.hosts[*host].kill(u64::MAX));
        self.until_serving(majority.clone())?;
        let leader =
            majority.iter().copied().find(|host| self.leads_first_group(*host)).unwrap_or(majority[0]);
        self.hosts[leader].slow_disk(SLOW_SYNC, self.now + SWAPS);
        self.swap_for(SWAPS)?;

        self.kill_all(u64::MAX);
        let mut next_majority = minority;
        next_majority.push(leader);
        next_majority.iter().for_each(|host| self.hosts[*host].wakes_at = self.now);
        self.until_serving(next_majority)?;
        self.hosts.iter_mut().for_each(|host| host.wakes_at = self.now);
        Ok(leader)
    }

    /// Returns the founder of the restored cluster.
    fn restore_backup(&mut self) -> Result<usize, String> {
        self.swap_for(SWAPS)?;
        let founder = self.follower(self.voting_hosts())?;
        let taken_at = self.now;
        let backup = self.take_backup(founder, BackupKind::WithMajority)?;
        self.swap_for(SWAPS)?;
        self.restore_at(founder, &backup, taken_at)?;
        Ok(founder)
    }

    /// Ends all hosts, founds a cluster from the backup, and lets the other hosts return.
    pub(super) fn restore_at(&mut self, founder: usize, backup: &[u8], taken_at: u64) -> Result<(), String> {
        self.kill_all(u64::MAX);
        self.history.allow_loss_since(taken_at - MOMENT);
        self.hosts[founder]
            .restore(self.now, Some(backup))
            .map_err(|reason| format!("the restore fails: {reason}"))?;
        self.outdated.extend(0..self.hosts.len());
        self.until_serving(vec![founder])?;
        self.swap_for(SWAPS)?;
        for host in (0..self.hosts.len()).filter(|host| *host != founder) {
            self.hosts[host].wakes_at = self.now + self.random.below(SWAPS);
        }
        Ok(())
    }

    pub(super) fn take_backup(&mut self, host: usize, kind: BackupKind) -> Result<Vec<u8>, String> {
        let Serving { backups, groups, .. } =
            self.hosts[host].serving(self.now).ok_or("the host does not serve")?;
        let order = BackupOrder {
            reached: (kind == BackupKind::WithMajority)
                .then(|| groups.iter().map(|group| (group.id(), group.status().applied)).collect()),
            repeats: Box::pin(futures_util::stream::empty()),
            release: String::new(),
            lacks: Vec::new(),
            open_history: Box::new(|| Ok(Vec::new())),
        };
        let mut pieces =
            self.hosts[host].enter(|| backups.begin(order, drop).ok()).flatten().ok_or("no backup begins")?;
        let mut backup = Vec::new();
        loop {
            match pieces.try_recv() {
                Ok(piece) => backup.extend(piece),
                Err(TryRecvError::Empty) => self.step_with_clients()?,
                Err(TryRecvError::Disconnected) => return Ok(backup),
            }
        }
    }

    /// Takes the disk of another voter, once the verdict is "well". A wrong clock is set only after that.
    fn fail_second_host(&mut self, returned: usize) -> Result<(), String> {
        self.recover()?;
        self.begin_faults();
        let mut others = self.voting_hosts();
        others.retain(|host| *host != returned);
        let second = others[self.random.position(others.len())];
        println!("{:6} host {second} loses its disk", self.now);
        self.hosts[second].wipe(u64::MAX);
        self.until_serving(self.staying().filter(|host| *host != second).collect())?;
        self.hosts[second].wakes_at = self.now;
        self.hosts[returned].set_wall_error(0);
        self.recover()
    }

    fn recover(&mut self) -> Result<(), String> {
        self.end_faults();
        self.swap_for(SWAPS)?;
        self.until_all_serve()?;
        self.step_until("all hosts vote", World::is_steady)?;
        self.until_well()
    }

    pub(super) fn step_until(&mut self, what: &str, is_done: impl Fn(&World) -> bool) -> Result<(), String> {
        let deadline = self.now + RECOVERY;
        while !is_done(self) {
            if self.now > deadline {
                return Err(format!("waited in vain until {what}"));
            }
            self.step()?;
        }
        Ok(())
    }

    pub(super) fn swap_for(&mut self, time: u64) -> Result<(), String> {
        self.run_until(self.now + time, World::step_with_clients)
    }

    pub(super) fn kill_all(&mut self, restart_at: u64) {
        self.hosts.iter_mut().for_each(|host| host.kill(restart_at));
    }

    pub(super) fn voting_hosts(&self) -> Vec<usize> {
        self.staying().filter(|host| !self.is_standby(*host)).collect()
    }

    /// Returns one of these hosts that does not lead the first group.
    fn follower(&mut self, mut hosts: Vec<usize>) -> Result<usize, String> {
        hosts.retain(|host| !self.leads_first_group(*host));
        if hosts.is_empty() {
            return Err("every host leads".to_owned());
        }
        Ok(hosts[self.random.position(hosts.len())])
    }

    fn leads_first_group(&self, host: usize) -> bool {
        self.hosts[host].serving(self.now).is_some_and(|node| node.groups[0].is_leader())
    }
}
