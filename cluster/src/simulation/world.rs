//! One run: founds a cluster, makes faults while clients swap, heals all faults, and checks that the cluster serves with all its data.

mod absence;
mod first_snapshots;
mod half_alive;
mod heartbeats;
mod promotion;
mod returns;
mod switchover;
mod verdicts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::{Slot, Urgency};

use self::first_snapshots::Interruption;
pub use self::half_alive::HalfAlive;
pub use self::returns::Return;
use self::verdicts::Verdicts;
use super::history::History;
use super::host::{self, Host, Serving};
use super::network::Network;
use super::replica::Replica;
use crate::random::SeededRandom;
use crate::{Declared, DeclaredMember, Group, MemberAction, NodeConfig, NodeLimits, RaftTimings, Spread};

/// All times are milliseconds. A message arrives at the start of a step.
const STEP: u64 = 5;
const FAULTS: u64 = 20_000;
/// The time in which a cluster without faults must serve at every member.
const RECOVERY: u64 = 60_000;
const MAX_HOSTS: usize = 6;
/// Further splits make a run slower and show nothing new.
const MAX_GROUPS: usize = 4;
/// Every fourth seed has a standby there.
const SECOND_SITE: &str = "far";

pub struct World {
    seed: u64,
    now: u64,
    random: SeededRandom,
    network: Network,
    history: History,
    declared: Declared,
    hosts: Vec<Host>,
    /// The hosts whose removal was asked for.
    removed: BTreeSet<usize>,
    /// The hosts that may set their stores aside.
    outdated: BTreeSet<usize>,
    verdicts: Verdicts,
    splits_groups: bool,
    moves_groups: bool,
    loses_site: bool,
    /// The second site serves.
    is_promoted: bool,
    /// Some host does not have its role after a switchover yet.
    is_switching: bool,
}

impl World {
    pub fn new(seed: u64) -> World {
        let mut random = SeededRandom::new(seed);
        let (founders, groups) = ([3, 3, 5][random.position(3)], 1 + u32::from(random.one_in(4)));
        // Every test run plays the first seed of each return, and five founders take twice as long.
        let is_usual_return = Return::of(seed).is_some_and(|kind| kind.seeds().next() == Some(seed));
        let is_busy = super::BUSY.contains(&seed);
        let founders = if is_usual_return || is_busy { 3 } else { founders };
        let loses_site = seed >= super::PROMOTIONS_FROM
            && Return::of(seed).is_none()
            && !is_busy
            && !super::HEARTBEATS.contains(&seed);
        let interruption = Interruption::of(seed);
        let founders = interruption.map_or(founders, Interruption::founders);
        let loses_site = interruption.map_or(loses_site, |kind| kind == Interruption::Promotion);
        let first = founders + usize::from(seed % 4 == 3 || loses_site);
        let site = |host| if host < founders { String::new() } else { SECOND_SITE.to_owned() };
        let member =
            |host| DeclaredMember { name: name(host), grpc: Network::address(host), site: site(host) };
        let declared = Declared { members: (0..first).map(member).collect(), groups };
        let (network, history) = (Network::new(random.below(u64::MAX)), History::default());
        let mut world = World {
            seed,
            now: 0,
            random,
            network,
            history,
            declared,
            hosts: Vec::new(),
            removed: BTreeSet::new(),
            outdated: BTreeSet::new(),
            verdicts: Verdicts::default(),
            splits_groups: if is_busy { seed % 3 == 2 } else { seed >= super::SPLITS_FROM },
            moves_groups: (super::MOVES_FROM..super::LAGS_FROM).contains(&seed)
                || interruption == Some(Interruption::Move),
            loses_site,
            is_promoted: false,
            is_switching: false,
        };
        (0..first).for_each(|_| world.add_host());
        world
    }

    /// Returns a summary, or the first violation. Prints each fault.
    pub fn run(mut self) -> Result<String, String> {
        let result = match (Return::of(self.seed), Interruption::of(self.seed)) {
            (Some(kind), _) => self.play_return(kind),
            (_, Some(kind)) => self.play_interruption(kind),
            _ => self.play(),
        };
        result.map_err(|violation| format!("at {} ms {violation}", self.now))
    }

    fn play(&mut self) -> Result<String, String> {
        self.until_all_serve()?;
        while self.moves_groups && self.hosts.len() < MAX_HOSTS - 1 {
            self.add_host();
            self.until_all_serve()?;
        }
        let (end, mut next_fault) = (self.now + FAULTS, self.now);
        let longest_pause = self.random.between(1_500..6_000);
        while self.now < end {
            if self.now >= next_fault && (self.seed < super::LAGS_FROM || self.is_busy()) {
                // The next fault comes in the middle of the split.
                if self.splits_groups && self.random.one_in(3) {
                    self.split()?;
                }
                let fault = self.fault();
                println!("{:6} {fault}", self.now);
                // Faults come in bursts, between which the cluster can recover.
                next_fault = self.now
                    + if self.random.one_in(2) {
                        self.random.below(100)
                    } else {
                        self.random.below(longest_pause)
                    };
            }
            self.step_with_clients()?;
        }
        println!("{:6} all faults end", self.now);
        self.network.heal();
        self.end_faults();
        self.until_all_serve()?;
        let recovery = self.now - end;
        self.until_well()?;
        self.begin_faults();
        let mut acknowledged = self.check_data()?;
        if self.loses_site {
            self.lose_site()?;
            acknowledged = self.check_data()?;
        } else if self.moves_groups {
            self.lose_host()?;
            acknowledged = self.check_data()?;
        }
        self.end_faults();
        self.until_well()?;
        Ok(format!(
            "{} hosts, {} splits, {} copies removed, {acknowledged} swaps acknowledged, all served after {recovery} ms",
            self.hosts.len(),
            self.history.splits(),
            self.history.removed_copies()
        ))
    }

    fn step_with_clients(&mut self) -> Result<(), String> {
        if self.is_busy() && self.random.one_in(3) {
            // Any swap may be deferred, because a wrong hint must break no promise.
            let urgency = if self.random.one_in(2) { Urgency::Deferred } else { Urgency::Immediate };
            let host = self.random.position(self.hosts.len());
            self.swap_with(host, urgency);
        } else if self.random.one_in(if self.is_busy() { 50 } else { 10 }) {
            let host = self.random.position(self.hosts.len());
            self.swap_at(host);
        }
        self.step()
    }

    fn step(&mut self) -> Result<(), String> {
        self.network.advance(self.now);
        for (number, host) in self.hosts.iter_mut().enumerate() {
            let Some(reason) = host.step(self.now, STEP) else { continue };
            println!("{:6} host {number} ends: {reason}", self.now);
            if reason != "it was stopped" && !self.removed.contains(&number) {
                return Err(format!("host {number} ended: {reason}"));
            }
        }
        self.now += STEP;
        self.check_standbys()?;
        self.history.check(self.now)?;
        self.check_verdict()
    }

    fn fault(&mut self) -> String {
        let (now, host) = (self.now, self.target());
        let others: Vec<_> = (0..self.hosts.len()).filter(|other| *other != host).collect();
        let length =
            if self.random.one_in(3) { self.random.between(0..600) } else { self.random.between(600..4_000) };
        let (until, peer) = (now + length, others[self.random.position(others.len())]);
        let network = self.network.clone();
        let cut = |side: &[usize], is_outgoing: bool, is_incoming: bool| {
            for (inside, outside) in side.iter().flat_map(|inside| {
                others.iter().filter(|other| !side.contains(other)).map(move |outside| (*inside, *outside))
            }) {
                is_outgoing.then(|| network.cut((inside, outside), until));
                is_incoming.then(|| network.cut((outside, inside), until));
            }
        };
        let what = match self.random.below(16) {
            0 => {
                self.hosts[host].kill(until);
                "is killed".to_owned()
            }
            1 => {
                cut(&[host], true, true);
                self.hosts[host].kill(until);
                "loses power".to_owned()
            }
            2 => {
                self.hosts[host].stop();
                "is stopped".to_owned()
            }
            3 | 4 => {
                self.hosts[host].wakes_at = until;
                "is paused".to_owned()
            }
            5 => {
                cut(&[host], true, true);
                "is cut off".to_owned()
            }
            6 => {
                cut(&[host], true, false);
                "cannot send".to_owned()
            }
            7 => {
                cut(&[host], false, true);
                "cannot receive".to_owned()
            }
            8 | 9 => {
                cut(&[host, peer], true, true);
                format!("is cut off with host {peer}")
            }
            10 => {
                [(host, peer), (peer, host)].into_iter().for_each(|direction| network.cut(direction, until));
                format!("is cut from host {peer}")
            }
            11 => {
                let (delay, is_incoming) = (self.random.between(20..1_500), self.random.one_in(2));
                others.iter().for_each(|other| {
                    network.slow(if is_incoming { (*other, host) } else { (host, *other) }, delay, until)
                });
                format!("{} {delay} ms later", if is_incoming { "receives" } else { "reaches the others" })
            }
            12 => {
                let sync = self.random.between(20..600);
                self.hosts[host].slow_disk(sync, until);
                format!("syncs in up to {sync} ms")
            }
            _ => return self.change_members(host, peer, until),
        };
        format!("host {host} {what}, for {length} ms")
    }

    /// An operator asks any host to split any group. Runs on for a part of the time that a split takes.
    fn split(&mut self) -> Result<(), String> {
        let host = self.random.position(self.hosts.len());
        let Some(Serving { members, topology, .. }) = self.hosts[host].serving(self.now) else {
            return Ok(());
        };
        let slots = topology.borrow().slots.clone();
        let groups = Vec::from_iter(slots.groups());
        let split = slots.halve(groups[self.random.position(groups.len())], Slot::new(0).expect("a slot"));
        let Some(split) = split.filter(|_| groups.len() < MAX_GROUPS) else { return Ok(()) };
        println!("{:6} host {host} is asked to split group {}", self.now, split.parent);
        self.hosts[host].enter(|| tokio::spawn(async move { members.begin_split(split).await }));
        let until = self.now + self.random.below(900);
        self.run_until(until, World::step)
    }

    fn run_until(&mut self, until: u64, step: fn(&mut World) -> Result<(), String>) -> Result<(), String> {
        while self.now < until {
            step(self)?;
        }
        Ok(())
    }

    /// An operator changes the members through the host `at`.
    fn change_members(&mut self, host: usize, at: usize, until: u64) -> String {
        // Newcomers find the cluster through a founder, so the first host stays.
        let can_go = host > 0
            && !(self.loses_site && self.is_standby(host))
            && (self.is_standby(host) || self.staying().filter(|host| !self.is_standby(*host)).count() > 3);
        let action = match self.random.below(6) {
            0 | 1 if self.hosts.len() < MAX_HOSTS => {
                self.add_host();
                return format!("host {} joins", self.hosts.len() - 1);
            }
            // The loss of a second disk before the first one is replaced would end the cluster.
            2 if self.is_steady() && !self.removed.contains(&host) => {
                self.hosts[host].wipe(until);
                return format!("host {host} loses its disk");
            }
            3 | 4 if can_go => {
                self.removed.insert(host);
                MemberAction::Remove
            }
            _ if self.removed.contains(&host) || self.random.one_in(2) => MemberAction::Drain,
            _ => MemberAction::Add,
        };
        if let Some(Serving { members, .. }) = self.hosts[at].serving(self.now) {
            let name = self.hosts[host].name().to_owned();
            self.hosts[at].enter(|| tokio::spawn(async move { members.change(&name, action).await }));
        }
        format!("host {at} is asked for {action:?} of host {host}")
    }

    /// Returns the leader, the owner, or any host.
    fn target(&mut self) -> usize {
        let wanted = self.random.below(3);
        let is_wanted = |node: Serving| {
            [node.groups[0].is_leader(), node.replicas.first().is_some_and(Replica::is_owner), false]
                [wanted as usize]
        };
        let found = self.hosts.iter().position(|host| host.serving(self.now).is_some_and(is_wanted));
        found.unwrap_or_else(|| self.random.position(self.hosts.len()))
    }

    /// Returns whether exactly the hosts that stay are the voters of every group, as all of them know.
    fn is_steady(&self) -> bool {
        let nodes: Option<Vec<_>> = self.staying().map(|host| self.hosts[host].serving(self.now)).collect();
        nodes.is_some_and(|nodes| {
            let ids: BTreeSet<_> = nodes
                .iter()
                .filter(|node| !node.members.is_standby())
                .map(|node| node.groups[0].node())
                .collect();
            nodes.iter().all(Serving::has_all_groups)
                && nodes.iter().all(|node| {
                    let topology = node.topology.borrow();
                    node.groups.iter().all(|group| match topology.replicas_of(group.id()) {
                        Some(replicas) => replicas.voters.iter().all(|voter| ids.contains(voter)),
                        None => group.voters().iter().eq(&ids),
                    })
                })
        })
    }

    fn is_standby(&self, host: usize) -> bool {
        self.declared.members.get(host).is_some_and(|member| member.site == SECOND_SITE) != self.is_promoted
    }

    /// A standby has no vote and no lease.
    fn check_standbys(&mut self) -> Result<(), String> {
        if self.is_switching {
            return Ok(());
        }
        let acts =
            |group: &Group| group.voters().contains(&group.node()) || group.lease_until(u64::MAX).is_some();
        let standbys: Vec<_> = (0..self.hosts.len()).filter(|host| self.is_standby(*host)).collect();
        let acting = standbys.into_iter().find(|host| {
            let groups = self.hosts[*host].serving(self.now).map(|node| node.groups).unwrap_or_default();
            self.hosts[*host].enter(|| groups.iter().any(acts)) == Some(true)
        });
        acting.map_or(Ok(()), |host| Err(format!("host {host} is a standby, and has a vote or a lease")))
    }

    fn is_member(&self, host: usize) -> bool {
        self.hosts[0]
            .serving(self.now)
            .is_some_and(|node| node.topology.borrow().id_of(&name(host)).is_some())
    }

    fn is_busy(&self) -> bool {
        super::BUSY.contains(&self.seed)
    }

    fn staying(&self) -> impl Iterator<Item = usize> + use<'_> {
        (0..self.hosts.len()).filter(|host| !self.removed.contains(host))
    }

    /// Returns the numbers of the swaps, one in each group.
    fn swap_at(&mut self, host: usize) -> Vec<u64> {
        self.swap_with(host, Urgency::Immediate)
    }

    fn swap_with(&mut self, host: usize, urgency: Urgency) -> Vec<u64> {
        let replicas = self.hosts[host].serving(self.now).map(|node| node.replicas).unwrap_or_default();
        self.hosts[host]
            .enter(|| replicas.iter().map(|replica| replica.swap(urgency)).collect())
            .unwrap_or_default()
    }

    /// Waits until every host that stays votes, and has acknowledged a swap in every group.
    fn until_all_serve(&mut self) -> Result<(), String> {
        self.until_serving(self.staying().collect())
    }

    fn until_serving(&mut self, hosts: Vec<usize>) -> Result<(), String> {
        let deadline = self.now + RECOVERY;
        for host in hosts {
            let mut swaps = Vec::new();
            while swaps.is_empty() || !swaps.iter().all(|number| self.history.is_acknowledged(*number)) {
                if self.now > deadline {
                    return Err(format!("host {host} does not serve"));
                }
                let votes = self.hosts[host]
                    .serving(self.now)
                    .is_some_and(|node| node.has_all_groups() && node.members.votes_here().is_ok());
                if votes && (swaps.is_empty() || self.now.is_multiple_of(1_000)) {
                    swaps = self.swap_at(host);
                }
                self.step()?;
            }
        }
        Ok(())
    }

    /// Waits until the hosts have the same state, and checks it. Returns the number of acknowledged swaps.
    fn check_data(&mut self) -> Result<usize, String> {
        let deadline = self.now + RECOVERY;
        let orders = loop {
            let orders = |host: usize| {
                let replicas = self.hosts[host].serving(self.now).filter(Serving::has_all_groups)?.replicas;
                Some(
                    replicas
                        .iter()
                        .map(|replica| (replica.group.id(), replica.swapped()))
                        .collect::<BTreeMap<_, _>>(),
                )
            };
            // A host whose removal was refused may have the only copies of a group.
            let refused =
                self.removed.iter().copied().filter(|host| self.moves_groups && self.is_member(*host));
            let copies: Option<Vec<_>> = self.staying().chain(refused).map(orders).collect();
            let copies: Option<BTreeSet<_>> = copies.map(|copies| copies.into_iter().flatten().collect());
            let groups = self.hosts[0].serving(self.now).map(|node| node.topology.borrow().slots.groups());
            match copies.zip(groups) {
                Some((copies, groups)) if copies.iter().map(|(group, _)| group).eq(&groups) => break copies,
                _ if self.now > deadline => return Err("the state differs between the hosts".to_owned()),
                _ => self.step()?,
            }
        };
        if let Some(host) = self.staying().find(|host| {
            self.hosts[*host].has_quarantine() && !self.is_promoted && !self.outdated.contains(host)
        }) {
            return Err(format!("host {host} has set a sound store aside"));
        }
        orders.iter().map(|(group, order)| self.history.check_order(*group, order)).sum()
    }

    fn add_host(&mut self) {
        let number = self.hosts.len();
        if self.is_standby(number) {
            self.network.move_to_second_site(number);
        }
        let config = NodeConfig {
            site: if self.is_standby(number) { SECOND_SITE } else { "" }.to_owned(),
            // Shorter waits and logs bring transfers, removals and snapshots into a run.
            timings: RaftTimings {
                settle: Duration::from_secs(1),
                leave_grace: Duration::from_secs(1),
                ..RaftTimings::default()
            },
            limits: NodeLimits {
                snapshot_every: 40,
                log_kept: match self.seed {
                    // A host on an older disk catches up by a snapshot, or with an odd seed by the log.
                    seed if Return::of(seed).is_some() && seed.is_multiple_of(2) => 10,
                    seed if Interruption::of(seed) == Some(Interruption::Absence) => 10,
                    _ if self.is_busy() => 40,
                    // A new leader has many records to search.
                    super::LAGS_FROM.. => 1_000,
                    // As with the default, a standby without faults needs no snapshot.
                    super::PROMOTIONS_FROM.. => 40,
                    _ => 10,
                },
                leaderless_wait: Duration::from_secs(1),
                ..NodeLimits::default()
            },
            // Most faults are long enough for a rebuild, so groups leave hosts and return.
            spread: Spread {
                copies: if self.moves_groups { 3 } else { 0 },
                piece: 342,
                rebuild_after: Some(Duration::from_secs(1)),
                ..Spread::default()
            },
            ..host::config(number, name(number), self.declared.clone())
        };
        self.hosts.push(Host::new(number, config, &self.network, &self.history, &mut self.random));
    }
}

fn name(host: usize) -> String {
    format!("host-{host}")
}
