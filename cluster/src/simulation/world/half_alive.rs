//! The runs in which a host stays half alive, and then a second host fails. The deadlines are checked during the fault.

use std::collections::BTreeMap;

use placement::MemberLease;

use super::World;
use crate::simulation::HALF_ALIVE;
use crate::simulation::replica::ALIVE;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HalfAlive {
    SlowDisk,
    SlowLink,
    CannotSend,
    CannotReceive,
    OpensNoConnections,
    AcceptsNoConnections,
    SendsOnlySmall,
    ReceivesOnlySmall,
    /// A wrong MTU in both directions.
    PassesOnlySmall,
    /// No host is better than another, so no duty may move.
    AllDisksSlow,
}

/// A fault at a host.
#[derive(Clone, Copy, Debug)]
struct Case {
    fault: HalfAlive,
    host: usize,
    /// Of a sync or a round trip.
    delay: u64,
}

/// What the clients and the watchers of the first group get.
struct ServiceWaits {
    /// When the owner last had its lease.
    owner_acted_at: u64,
    /// For each host with clients: when its last swap was acknowledged, and its swaps since then.
    clients: BTreeMap<usize, (u64, Vec<u64>)>,
    longest_wait: u64,
}

/// Long enough for the transfers to the preferred leaders.
const SETTLE: u64 = 4_000;
/// The longest wait for a swap or for the owner beside a half-alive follower or standby.
const SERVED_WITHIN: u64 = 3_000;
/// The same if the host leads, which adds an election.
const SERVED_AFTER_ELECTION: u64 = 3_500;
/// The same without a healthy majority, which includes an election on slow disks.
const SLOWLY_SERVED_WITHIN: u64 = 12_000;
/// The time until the next leader may take over from a leader with broken links. A list then waits for a lease, and must be served within 3 s.
const TAKEN_OVER_WITHIN: u64 = 2_500;
/// The time until the host has lost its duties. A leader with a slow disk still serves, and may take longer.
const REPLACED_WITHIN: u64 = 6_000;
const SLOW_LEADER_REPLACED_WITHIN: u64 = 15_000;
/// The time in which the host must not get its duties back.
const STEADY: u64 = 5_000;
/// A host with this delay must lose its duties. With a shorter delay it may keep them, if it meets the deadlines.
const MUCH_SLOWER: u64 = 300;
/// A majority with a longer round trip has hardly any lease.
const MAX_ROUND_TRIP: u64 = 200;
const SWAP_EVERY: u64 = 50;

impl HalfAlive {
    pub const ALL: [HalfAlive; 10] = [
        HalfAlive::SlowDisk,
        HalfAlive::SlowLink,
        HalfAlive::CannotSend,
        HalfAlive::CannotReceive,
        HalfAlive::OpensNoConnections,
        HalfAlive::AcceptsNoConnections,
        HalfAlive::SendsOnlySmall,
        HalfAlive::ReceivesOnlySmall,
        HalfAlive::PassesOnlySmall,
        HalfAlive::AllDisksSlow,
    ];

    pub fn seeds(self) -> impl Iterator<Item = u64> {
        HALF_ALIVE.filter(move |seed| HalfAlive::of(*seed) == self)
    }

    fn of(seed: u64) -> HalfAlive {
        HalfAlive::ALL[(seed - HALF_ALIVE.start) as usize % HalfAlive::ALL.len()]
    }
}

impl Case {
    fn must_lose_duties(self) -> bool {
        match self.fault {
            HalfAlive::SlowDisk | HalfAlive::SlowLink => self.delay >= MUCH_SLOWER,
            HalfAlive::AllDisksSlow => false,
            _ => true,
        }
    }

    fn has_broken_links(self) -> bool {
        !matches!(self.fault, HalfAlive::SlowDisk | HalfAlive::SlowLink | HalfAlive::AllDisksSlow)
    }

    /// Returns whether a majority that needs the host can serve.
    fn can_be_in_majority(self) -> bool {
        match self.fault {
            HalfAlive::SlowDisk | HalfAlive::AllDisksSlow | HalfAlive::OpensNoConnections => true,
            HalfAlive::SlowLink => self.delay <= MAX_ROUND_TRIP,
            _ => false,
        }
    }
}

impl World {
    pub fn run_half_alive(seed: u64) -> Result<String, String> {
        let mut world = World::new(seed);
        world.play_half_alive().map_err(|violation| format!("at {} ms {violation}", world.now))
    }

    fn play_half_alive(&mut self) -> Result<String, String> {
        self.until_all_serve()?;
        self.begin_faults();
        let settled = self.now + SETTLE + self.random.below(1_000);
        self.run_until(settled, World::step)?;
        let before = self.duties()?;
        let case = self.choose_case()?;
        let role = if case.host == before.0 { "the leader" } else { "no leader" };
        println!("{:6} {case:?}, which is {role}", self.now);
        self.begin_half_alive(case);

        let mut healthy = self.voting_hosts();
        healthy.retain(|host| *host != case.host);
        let max_wait = match case.fault {
            HalfAlive::AllDisksSlow => SLOWLY_SERVED_WITHIN / 2,
            _ if case.host == before.0 => SERVED_AFTER_ELECTION,
            _ => SERVED_WITHIN,
        };
        let mut service = ServiceWaits::new(&healthy, self.now);
        let has_slow_leader = case.fault == HalfAlive::SlowDisk && case.host == before.0;
        let replaced_within = if has_slow_leader { SLOW_LEADER_REPLACED_WITHIN } else { REPLACED_WITHIN };
        let replaced_at = self.now + replaced_within;
        if case.host == before.0 && case.has_broken_links() {
            self.serve_until_takeover(case.host, &mut service, max_wait)?;
        }
        self.serve_for(replaced_at - self.now, &mut service, max_wait)?;
        let after = self.duties()?;
        if case.fault == HalfAlive::AllDisksSlow && after != before {
            return Err("a duty has moved, although all hosts are equally slow".to_owned());
        }
        if case.host != before.0 && after.0 != before.0 {
            return Err("a working leader was replaced".to_owned());
        }
        for _ in 0..STEADY / 100 {
            self.serve_for(100, &mut service, max_wait)?;
            if self.duties()? != after {
                return Err("a duty moves again while the fault stays the same".to_owned());
            }
            self.check_duties_are_lost(case)?;
        }

        if case.must_lose_duties() && !self.is_standby(case.host) {
            self.check_is_named(case.host)?;
        }

        let second = if after.0 == case.host { healthy[0] } else { after.0 };
        self.fail_beside(case, second)?;

        println!("{:6} all faults end", self.now);
        self.network.heal();
        self.hosts.iter().for_each(|host| host.throttle_disk(0));
        self.hosts[second].wakes_at = self.now;
        self.end_faults();
        self.until_all_serve()?;
        self.until_well()?;
        let acknowledged = self.check_data()?;
        let ServiceWaits { longest_wait, .. } = service;
        Ok(format!("{case:?}, {role}, longest wait {longest_wait} ms, {acknowledged} swaps acknowledged"))
    }

    /// The seeds take turns between the leader and another host, which is the owner or the standby.
    fn choose_case(&mut self) -> Result<Case, String> {
        let (leader, _, owner) = self.duties()?;
        let round = (self.seed - HALF_ALIVE.start) / HalfAlive::ALL.len() as u64;
        let standby = (0..self.hosts.len()).find(|host| self.is_standby(*host));
        let follower = owner.filter(|owner| *owner != leader).unwrap_or(usize::from(leader == 0));
        let host = match standby {
            _ if round.is_multiple_of(2) => leader,
            Some(standby) if self.random.one_in(2) => standby,
            _ => follower,
        };
        let delay = if round < 2 { 500 } else { 100 * self.random.between(1..10) };
        Ok(Case { fault: HalfAlive::of(self.seed), host, delay })
    }

    fn begin_half_alive(&mut self, Case { fault, host, delay }: Case) {
        for other in (0..self.hosts.len()).filter(|other| *other != host) {
            let outgoing = (host, other);
            let incoming = (other, host);
            match fault {
                HalfAlive::SlowDisk => self.hosts[host].throttle_disk(delay),
                HalfAlive::SlowLink => {
                    self.network.slow(outgoing, delay / 2, u64::MAX);
                    self.network.slow(incoming, delay / 2, u64::MAX);
                }
                HalfAlive::CannotSend => self.network.cut(outgoing, u64::MAX),
                HalfAlive::CannotReceive => self.network.cut(incoming, u64::MAX),
                HalfAlive::OpensNoConnections => self.network.drop_connections(outgoing),
                HalfAlive::AcceptsNoConnections => self.network.drop_connections(incoming),
                HalfAlive::SendsOnlySmall => self.network.drop_large_messages(outgoing),
                HalfAlive::ReceivesOnlySmall => self.network.drop_large_messages(incoming),
                HalfAlive::PassesOnlySmall => {
                    self.network.drop_large_messages(outgoing);
                    self.network.drop_large_messages(incoming);
                }
                HalfAlive::AllDisksSlow => {
                    self.hosts[host].throttle_disk(delay);
                    self.hosts[other].throttle_disk(delay);
                }
            }
        }
    }

    /// Serves until another leader reports that the lease of the host has ended.
    fn serve_until_takeover(
        &mut self,
        host: usize,
        service: &mut ServiceWaits,
        max_wait: u64,
    ) -> Result<(), String> {
        let node = self.first_group_at(host).ok_or("the half-alive host has ended")?.node();
        let began = self.now;
        while self.now < began + TAKEN_OVER_WITHIN {
            self.serve_for(SWAP_EVERY, service, max_wait)?;
            for other in 0..self.hosts.len() {
                let Some(group) = self.first_group_at(other) else { continue };
                let leading = self.hosts[other].enter(|| group.leading()).flatten();
                if leading.is_some_and(|leading| leading.leases.contains(&(node, MemberLease::Ended))) {
                    return Ok(());
                }
            }
        }
        Err(format!("no leader may take over from host {host} after {TAKEN_OVER_WITHIN} ms"))
    }

    /// Checks that the host does not lead, has no lease, and would get nothing to own.
    fn check_duties_are_lost(&mut self, case: Case) -> Result<(), String> {
        if !case.must_lose_duties() || self.is_standby(case.host) {
            return Ok(());
        }
        let (leader, ..) = self.duties()?;
        if leader == case.host {
            return Err("a half-alive host keeps leading".to_owned());
        }
        let replica = self.first_group_at(case.host).ok_or("the half-alive host has ended")?;
        let node = replica.node();
        let group = self.first_group_at(leader).ok_or("the leader has ended")?;
        let leading = self.hosts[leader].enter(|| group.leading()).flatten().ok_or("the leader has ended")?;
        if leading.silences.iter().any(|(member, silence)| *member == node && *silence < ALIVE) {
            return Err("a half-alive host may become the owner".to_owned());
        }
        if self.hosts[case.host].enter(|| replica.lease_until(u64::MAX)).flatten().is_some() {
            return Err("a host that counts as silent has a lease".to_owned());
        }
        Ok(())
    }

    /// Kills a second host. The rest must serve if it can be a majority, and else must only stay safe.
    fn fail_beside(&mut self, case: Case, second: usize) -> Result<(), String> {
        println!("{:6} host {second} is killed", self.now);
        self.hosts[second].kill(u64::MAX);
        let mut healthy = self.voting_hosts();
        let voters = healthy.len();
        healthy.retain(|host| ![case.host, second].contains(host));
        let mut service = ServiceWaits::new(&healthy, self.now);
        if 2 * healthy.len() > voters && case.fault != HalfAlive::AllDisksSlow {
            self.serve_for(STEADY, &mut service, SERVED_AFTER_ELECTION)
        } else if case.can_be_in_majority() {
            self.serve_for(SLOWLY_SERVED_WITHIN + STEADY, &mut service, SLOWLY_SERVED_WITHIN)
        } else {
            self.serve_for(STEADY, &mut service, u64::MAX)
        }
    }

    /// Lets the clients swap, and checks that neither they nor the watchers of the owner wait longer than `max_wait`.
    fn serve_for(&mut self, time: u64, service: &mut ServiceWaits, max_wait: u64) -> Result<(), String> {
        let end = self.now + time;
        while self.now < end {
            let turn = (self.now / SWAP_EVERY) as usize % service.clients.len();
            for (place, (host, (served_at, swaps))) in service.clients.iter_mut().enumerate() {
                if swaps.iter().any(|swap| self.history.is_acknowledged(*swap)) {
                    *served_at = self.now;
                    swaps.retain(|swap| !self.history.is_acknowledged(*swap));
                }
                if place == turn && self.now.is_multiple_of(SWAP_EVERY) {
                    swaps.extend(self.swap_large_at(*host));
                }
                service.longest_wait = service.longest_wait.max(self.now - *served_at);
                if self.now - *served_at > max_wait {
                    return Err(format!("host {host} has acknowledged no swap for {max_wait} ms"));
                }
            }
            self.step()?;
            if (0..self.hosts.len()).any(|host| self.acts_as_owner(host)) {
                service.owner_acted_at = self.now;
            }
            service.longest_wait = service.longest_wait.max(self.now - service.owner_acted_at);
            if self.now - service.owner_acted_at > max_wait {
                return Err(format!("no owner has had a lease for {max_wait} ms"));
            }
        }
        Ok(())
    }

    /// Swaps in the first group, with a command of the size of a PUBLISH.
    fn swap_large_at(&mut self, host: usize) -> Option<u64> {
        let replica = self.hosts[host].serving(self.now)?.replicas.first()?.clone();
        self.hosts[host].enter(|| replica.swap_large())
    }

    fn acts_as_owner(&mut self, host: usize) -> bool {
        let replica = self.hosts[host].serving(self.now).and_then(|node| node.replicas.first().cloned());
        replica.is_some_and(|replica| self.hosts[host].enter(|| replica.may_act()) == Some(true))
    }

    /// Returns the leader of the first group, its term, and the owner according to that leader.
    fn duties(&self) -> Result<(usize, u64, Option<usize>), String> {
        let (leader, term) = self.newest_leader()?;
        let replica = self.hosts[leader].serving(self.now).and_then(|node| node.replicas.first().cloned());
        let owner = replica.ok_or("the leader has ended")?.owner();
        let is_owner = |host: &usize| self.first_group_at(*host).is_some_and(|group| group.node() == owner);
        Ok((leader, term, (0..self.hosts.len()).find(is_owner)))
    }
}

impl ServiceWaits {
    fn new(hosts: &[usize], now: u64) -> ServiceWaits {
        let clients = hosts.iter().map(|host| (*host, (now, Vec::new()))).collect();
        ServiceWaits { owner_acted_at: now, clients, longest_wait: 0 }
    }
}
