//! Periodic work: the Boot command, expiry, takeovers, and the commit of what was delivered.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::{NodeId, Slot};
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::{Agent, Leading, Now, Output, context};
use crate::config::Config;
use crate::context::pending::Waiting;
use crate::features::moved_phones::MovedPhones;
use crate::features::name_migration;
use crate::features::ownership::rank_of;
use crate::shard::{Bound, Capability, Level, Outcome, RecentChanges, Shard};

/// When each task is due next. A command is proposed again only after the previous one ended.
#[derive(Debug)]
pub(crate) struct Maintenance {
    next: Instant,
    next_delivered: Instant,
    boot_failed: bool,
    expiring: bool,
    /// From when on this node lets records expire, if it leads.
    expire_from: Instant,
    delivering: bool,
    /// Silent nodes, each with the slot where its takeover continues.
    taking_over: BTreeMap<NodeId, Takeover>,
    pub recent: RecentChanges,
    pub moved_phones: MovedPhones,
    /// Since when this node has had no lease, and whether that exceeds [`CUT_OFF`].
    leaseless: Option<Instant>,
    cut_off: bool,
}

/// The takeover of a node, in several commands.
#[derive(Clone, Copy, Debug, Default)]
struct Takeover {
    next_slot: u16,
    /// Commands that are pending.
    proposed: usize,
    /// How far the recent changes were searched for watchers that wait.
    seen: usize,
}

/// Interval of expiry and takeover checks at the leader.
const EVERY: Duration = Duration::from_millis(100);
/// Time without a majority, or before a start, after which phones probably could not refresh their state.
const OUTAGE: Duration = Duration::from_secs(5);
/// How long they get to send it again: the Retry-After of a 503, and a transaction.
const AFTER_OUTAGE: Duration = Duration::from_secs(40);
/// Interval at which an owner commits what it delivered.
const DELIVERED_EVERY: Duration = Duration::from_secs(1);
/// Subscriptions moved by one TakeOver command, so that it takes some milliseconds. Few in tests, so that they have several.
const TAKEN_OVER: usize = if mutants::SIMULATED { 2 } else { 3_000 };
/// TakeOver commands at a time, so that one is replicated while the managers apply the other.
const TAKEOVERS: usize = 2;
/// Silence after which a manager loses its subscriptions. Well above the lease, so that it has stopped sending
/// NOTIFYs by then.
const SILENT: Duration = Duration::from_millis(750);
/// A new owner must have sent a message within this time (three heartbeats).
const ALIVE: Duration = Duration::from_millis(300);
/// Without the lease for this long the node has lost the majority, which is longer than an election takes: it
/// refuses requests.
const CUT_OFF: Duration = Duration::from_secs(2);

impl Maintenance {
    pub fn new(now: Instant) -> Maintenance {
        Maintenance {
            next: now,
            next_delivered: now + DELIVERED_EVERY,
            boot_failed: false,
            expiring: false,
            expire_from: now,
            delivering: false,
            taking_over: BTreeMap::new(),
            recent: RecentChanges::default(),
            moved_phones: MovedPhones::default(),
            leaseless: None,
            cut_off: false,
        }
    }

    pub fn next(&self) -> Instant {
        self.next
    }

    /// A TakeOver command has ended.
    fn taken_over(&mut self, node: NodeId) {
        if let Some(takeover) = self.taking_over.get_mut(&node) {
            takeover.proposed = takeover.proposed.saturating_sub(1);
        }
    }

    /// Handles the time between two log entries during the start: all managers may have been down. If they only had nothing to do,
    /// records expire a little later.
    pub fn note_gap(&mut self, shard: &Shard, stamp: Timestamp, now: Instant) {
        let lasted = Duration::from_millis(stamp.0.saturating_sub(shard.stamp().0));
        if shard.stamp() != Timestamp::default() && lasted >= OUTAGE {
            self.expire_from = now + AFTER_OUTAGE;
        }
    }

    pub fn is_cut_off(&self) -> bool {
        self.cut_off
    }

    fn note_lease(&mut self, now: Now) {
        if now.has_lease() && self.leaseless.is_some_and(|since| now.monotonic - since >= OUTAGE) {
            self.expire_from = now.monotonic + AFTER_OUTAGE;
        }
        self.leaseless = match now.has_lease() {
            true => None,
            false => self.leaseless.or(Some(now.monotonic)),
        };
        self.cut_off = self.leaseless.is_some_and(|since| now.monotonic - since >= CUT_OFF);
    }
}

impl Agent {
    pub(super) fn propose_boot(&mut self, from_slot: u16) {
        let Config { node, incarnation, level, .. } = &self.config;
        let level = Level::new(*level);
        let boot = v1::Boot {
            node: node.0,
            incarnation: *incarnation,
            level: level.recorded(),
            from_slot: from_slot.into(),
            is_only_group: level.has(Capability::Catalogue) && self.config.slots.groups().len() == 1,
        };
        self.outbox.propose(Waiting::Boot, Kind::Boot(boot));
    }

    pub(super) fn run_maintenance(&mut self, now: Now, leading: Option<Leading<'_>>) {
        if !self.outbox.take_tick() && now.monotonic < self.maintenance.next {
            return;
        }
        self.maintenance.next = now.monotonic + EVERY;
        if std::mem::take(&mut self.maintenance.boot_failed) {
            self.propose_boot(0);
        }
        self.maintenance.note_lease(now);
        self.report_caches(now);
        self.tick_catalogue(leading.is_some(), now);
        self.maintenance.moved_phones.tick(&mut context!(self, now), leading.is_some());
        let present = leading.map(|leading| {
            self.propose_expiry(now, leading.term);
            self.take_over_silent(leading)
        });

        let (cx, booted) = (&mut context!(self, now), self.status.booted);
        // Work that reads many records would delay a takeover.
        let is_taking_over = !self.maintenance.taking_over.is_empty();
        match leading.zip(present) {
            Some(_) if is_taking_over => {}
            Some((leading, present)) => self.ownership.rebalance(cx, &present, leading),
            None => self.ownership.forget(),
        }
        self.jobs.tick(cx, leading.filter(|_| booted).map(|leading| leading.term), is_taking_over);
        self.jobs.follow_lists(cx, self.notifier.lists_mut().watchers_mut());
        if !booted {
            return;
        }
        self.notifier.tick(cx);
        self.addresses.tick(cx, self.authoriser.is_billing_silent(now.monotonic));
        self.progress.publish(cx);
        let erases = leading.is_some() && now.has_lease() && !is_taking_over;
        self.erasure.tick(cx, erases, &self.progress);
        self.ownership.propose_reached(cx);
        if now.monotonic >= self.maintenance.next_delivered && !self.maintenance.delivering {
            self.maintenance.next_delivered = now.monotonic + DELIVERED_EVERY;
            if let Some(delivered) = self.notifier.take_delivered(cx.shard, cx.config.node) {
                self.maintenance.delivering = true;
                cx.outbox.propose(Waiting::Delivered, Kind::Delivered(delivered));
            }
        }
    }

    /// Reports the caches that have dropped entries for lack of room, and the documents that could not be parsed.
    fn report_caches(&mut self, now: Now) {
        let documents = self.gate.forget_old(now.monotonic).then_some(Bound::Documents);
        self.authoriser
            .forget_old(now.monotonic)
            .chain(documents)
            .for_each(|bound| self.outbox.note_full(bound));
        self.gate.take_unreadable().for_each(|(key, fact)| self.outbox.push(Output::Unreadable(key, fact)));
    }

    fn propose_expiry(&mut self, now: Now, term: u64) {
        let due = self.shard.next_deadline().is_some_and(|at| !self.shard.is_live(at, now.log));
        // Without a majority the command would be committed later, when phones can refresh their state again.
        let may_propose = self.status.booted && now.has_lease() && !self.maintenance.expiring;
        let expires = due && now.monotonic >= self.maintenance.expire_from;
        if may_propose && (expires || self.shard.is_behind_calendar(now.log)) {
            let upto = if expires { now.log.0 } else { 0 };
            self.maintenance.expiring = true;
            self.outbox
                .propose(Waiting::Expire, Kind::Expire(v1::Expire { upto, term: self.decided_in(term) }));
        }
    }

    /// Returns the term that a decision of this leader carries. A later leader's log refuses it, because the later
    /// leader may have decided otherwise.
    fn decided_in(&self, term: u64) -> u64 {
        if !self.shard.level().has(Capability::LeaderTerms) { 0 } else { term }
    }

    /// Proposes new owners for the subscriptions of silent managers. Removed members count as silent, and so do
    /// previous incarnations: a restarted manager serves only after its Boot is in the log. Returns the managers
    /// that are alive and may own subscriptions.
    fn take_over_silent(&mut self, Leading { term, silences, withdrawn }: Leading<'_>) -> Vec<NodeId> {
        let recorded = |node| self.shard.node(node).map_or(0, |state| state.incarnation);
        let silence = |node: NodeId| match silences.iter().find(|of| of.node == node) {
            _ if self.shard.is_lagging(node) => Duration::MAX,
            _ if node == self.config.node => Duration::ZERO,
            Some(of) if of.incarnation <= recorded(node) => of.lasted,
            _ => Duration::MAX,
        };
        let alive = self.shard.nodes().map(|(node, _)| node).filter(|node| silence(*node) < ALIVE);
        let (present, drained): (Vec<_>, Vec<_>) = alive.partition(|node| !withdrawn.contains(node));
        // A drained manager is better than none.
        let present = if present.is_empty() { drained } else { present };
        let survivors: Vec<_> = present.iter().map(|node| node.0).collect();
        let ranks: Vec<_> = present
            .iter()
            .filter_map(|node| rank_of(&self.config, *node, silences))
            .map(|rank| rank.0)
            .collect();
        if survivors.is_empty() {
            return present;
        }
        let term = self.decided_in(term);
        let silent = self.shard.owners().filter(|node| silence(*node) >= SILENT);
        let silent: Vec<_> = silent.map(|node| (node, recorded(node))).collect();
        self.maintenance.taking_over.retain(|node, _| silent.iter().any(|(silent, _)| silent == node));
        for (node, incarnation) in silent {
            let takeover = self.maintenance.taking_over.entry(node).or_default();
            let from = takeover.next_slot;
            // One with each step, so that they are not in the same entry.
            if takeover.proposed > 0 && (from == 0 || takeover.proposed == TAKEOVERS) {
                continue;
            }
            takeover.proposed += 1;
            // Managers of level 1 move all subscriptions at once, and choose by the ids.
            let (from_slot, to_slot, ranks) = match !self.shard.level().has(Capability::Rebalancing) {
                true => (0, 0, Vec::new()),
                false => (from.into(), self.shard.slots_of(node, from, TAKEN_OVER).into(), ranks.clone()),
            };
            // New ones in earlier slots follow.
            takeover.next_slot = if to_slot < Slot::COUNT.into() { to_slot as u16 } else { 0 };
            let survivors = survivors.clone();
            // While slots remain, the watchers that wait for a NOTIFY do not wait for their slots.
            if takeover.next_slot > 0 {
                let by_rank = ranks.iter().copied().map(NodeId).zip(present.iter().copied()).collect();
                for (to, ids) in
                    self.maintenance.recent.waiting(&self.shard, node, &by_rank, &mut takeover.seen)
                {
                    let moves = v1::MoveSubscriptions {
                        term,
                        to: to.0,
                        ids: ids.into_iter().map(|id| id.0).collect(),
                    };
                    self.outbox.propose(Waiting::Nothing, Kind::MoveSubscriptions(moves));
                }
            }
            let take = v1::TakeOver { node: node.0, incarnation, survivors, ranks, term, from_slot, to_slot };
            self.outbox.propose(Waiting::TakeOver(node), Kind::TakeOver(take));
        }
        present
    }

    /// Handles the end of a command of this agent. `outcome` is `None` if the command was not committed, or possibly not; each
    /// such command is safe to propose again.
    pub(super) fn own_command_ended(&mut self, waiting: Waiting, outcome: Option<Outcome>, now: Now) {
        let is_committed = outcome.is_some();
        if !is_committed {
            self.notifier.handle_failed(&mut context!(self, now), &waiting);
        }
        match waiting {
            // One command expires a bounded number of records; if more are due, continue at once.
            Waiting::Expire => {
                self.maintenance.expiring = false;
                if is_committed && self.shard.next_deadline().is_some_and(|at| at <= self.shard.stamp()) {
                    self.outbox.tick_now();
                }
            }
            Waiting::Delivered => self.maintenance.delivering = false,
            Waiting::TakeOver(node) => {
                self.maintenance.taken_over(node);
                if is_committed {
                    self.outbox.tick_now();
                }
            }
            Waiting::Import(number, call_back) => {
                let is_stored = outcome == Some(Outcome::Done);
                name_migration::finish_import(&mut context!(self, now), number, call_back, is_stored);
            }
            Waiting::SetWatches(id) => self.notifier.lists_mut().handle_recorded(id),
            Waiting::ListRead => {
                self.notifier.lists_mut().handle_read(&mut context!(self, now), is_committed)
            }
            Waiting::Erasure => self.erasure.handle_result(&mut context!(self, now), is_committed),
            Waiting::CatalogueVersion => {
                self.catalogue.version.handle_result(&mut context!(self, now), is_committed)
            }
            Waiting::CatalogueMove => self.catalogue.mover.handle_result(&mut context!(self, now), outcome),
            Waiting::Reach => self.ownership.reported(),
            Waiting::MoveSubscriptions => self.ownership.moved(),
            Waiting::Job(command) => self.jobs.handle_result(&mut context!(self, now), command, outcome),
            Waiting::Boot if !is_committed => self.maintenance.boot_failed = true,
            Waiting::Boot
                if self
                    .shard
                    .node(self.config.node)
                    .is_some_and(|state| state.incarnation > self.config.incarnation) =>
            {
                let node = self.config.node;
                self.stop(format!(
                "the log has a later start of node {node}: its data folder was replaced or restored from an old copy"
            ));
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use sip::{Limits, Message};

    use super::*;
    use crate::agent::testing::{Manager, agent, config, now};
    use crate::context::Output;
    use crate::shard::Founding;
    use crate::values::{LinkId, LogEntry};

    /// Returns the status line.
    fn ping(agent: &mut Agent) -> String {
        answer_to_options(agent, "").lines().next().unwrap().to_owned()
    }

    fn answer_to_options(agent: &mut Agent, phone_via: &str) -> String {
        let options = format!(
            "OPTIONS sip:ping@127.0.0.1:7101 SIP/2.0\r\nVia: SIP/2.0/TCP 127.0.0.1:7000;branch=z9hG4bK1\r\n{phone_via}\
             From: <sip:d@127.0.0.1:7000>;tag=a\r\nTo: <sip:ping@127.0.0.1>\r\nCall-ID: c\r\nCSeq: 1 OPTIONS\r\n\
             Max-Forwards: 70\r\nContent-Length: 0\r\n\r\n"
        );
        agent.handle_request(LinkId(1), Message::parse(options.into(), &Limits::default()).unwrap(), now());
        let mut outputs = std::iter::from_fn(|| agent.poll_output());
        let answer = outputs.find_map(|output| match output {
            Output::Respond { bytes, .. } => Some(String::from_utf8(bytes.into()).unwrap()),
            _ => None,
        });
        answer.unwrap()
    }

    #[test]
    fn a_manager_that_does_not_serve_answers_options_with_the_reason() {
        let mut agent = agent();
        assert_eq!(ping(&mut agent), "SIP/2.0 200 OK");

        for second in 1..=4 {
            agent.handle_timeout(Now { monotonic: Instant(second * 1000), lease: Instant(0), ..now() }, None);
        }
        assert_eq!(ping(&mut agent), "SIP/2.0 503 No Majority Of Managers");

        agent.drain();
        assert_eq!(ping(&mut agent), "SIP/2.0 503 Manager Shuts Down");
    }

    #[test]
    fn records_expire_later_after_a_failure_of_all_managers() {
        let mut agent = Agent::new(config(true), now());
        let Some(Output::Propose { ticket, command }) = agent.poll_output() else { panic!("no Boot") };
        // The entries since the snapshot.
        let expire = v1::Command { kind: Some(Kind::Expire(v1::Expire::default())) }.encode_to_vec();
        for (index, stamp) in [(1, 1_000), (2, 1_100)] {
            let commands = vec![(None, expire.clone().into())];
            agent.handle_entry(LogEntry { commands, ..LogEntry::new(index, stamp) }, now());
        }
        assert_eq!(agent.maintenance.expire_from, Instant(0));

        let boot = LogEntry { commands: vec![(Some(ticket), command)], ..LogEntry::new(3, 90_000) };
        agent.handle_entry(boot, now());

        assert_eq!(agent.maintenance.expire_from, Instant(0) + AFTER_OUTAGE);
    }

    #[test]
    fn no_leader_lets_a_record_expire_for_two_minutes_after_a_promotion() {
        let mut lost = Manager::start(config(true), None);
        assert_eq!(lost.request("SUBSCRIBE sip:bob@lab.test", "Expires: 60\r\n", ""), 200);
        let bob = placement::PresentityKey::restored("bob@lab.test");
        lost.apply(Kind::SetSource(v1::SetSource {
            presentity: bob.to_string(),
            source: "portal".into(),
            document: "away".into(),
            expires: 60,
            repeat_key: vec![1; 16].into(),
            ..Default::default()
        }));
        let expires_at = |state: &Manager, seconds: u64| {
            let mut agent = Manager::start(Config { incarnation: 9, ..config(true) }, Some(state)).agent;
            let later = Now { monotonic: Instant(seconds * 1_000), log: Timestamp(seconds * 1_000), ..now() };
            agent.propose_expiry(later, 1);
            agent.maintenance.expiring
        };
        assert!(expires_at(&lost, 119));
        let (at, since_backup) = Default::default();
        let founding = Founding {
            founder: config(true).node,
            index: lost.agent.applied(),
            at,
            since_backup,
            restores: 0,
        };
        let chunks =
            lost.agent.snapshot().chunks().map(|chunk| founding.carry_over(chunk).unwrap()).collect();

        lost.agent.restore(chunks, founding.index, now());
        let promoted = Manager::start(config(true), Some(&lost));

        assert_eq!([119, 121].map(|seconds| expires_at(&promoted, seconds)), [false, true]);
        let shown = promoted.agent.sources(&bob, Now { log: promoted.agent.shard.stamp(), ..now() });
        assert_eq!(shown[0].seconds_left, Some(120));
    }

    #[test]
    fn only_a_leader_says_that_it_leads_and_only_to_dispatchers() {
        let mut agent = agent();
        assert!(!answer_to_options(&mut agent, "").contains(sip::LEADS));

        agent.set_leads(true);

        assert!(answer_to_options(&mut agent, "").contains(sip::LEADS));
        let phone = "Via: SIP/2.0/UDP 192.0.2.7:5060;branch=z9hG4bK2\r\n";
        assert!(!answer_to_options(&mut agent, phone).contains(sip::LEADS));
    }

    #[test]
    fn a_drained_manager_declines_options_and_still_serves_requests() {
        let mut agent = agent();

        agent.set_withdrawn(true);
        assert_eq!(ping(&mut agent), "SIP/2.0 503 Manager Is Drained");
        assert!(agent.is_serving());

        agent.set_withdrawn(false);
        assert_eq!(ping(&mut agent), "SIP/2.0 200 OK");
    }
}
