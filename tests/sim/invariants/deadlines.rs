//! The deadlines that hold while a part is half alive: a healthy majority serves the phones of a healthy dispatcher as it would beside a
//! dead part, but for one more second to notice the fault.

use std::collections::BTreeMap;

use placement::PresentityKey;
use presence_agent::shard::SubscriptionId;

use super::{Check, Rule};
use crate::half_alive::HalfAlive;
use crate::names::node_number;
use crate::network::Host;
use crate::workloads::presence::phone::{Phone, Script};
use crate::world::World;

#[derive(Default)]
pub struct Deadlines {
    /// The dispatcher of each phone when the fault began.
    dispatchers: Vec<usize>,
    /// Since when each dialog has been live, by Call-ID.
    dialogs: BTreeMap<String, u64>,
    /// Since when each subscription has had no owner with a lease.
    unowned: BTreeMap<SubscriptionId, u64>,
    /// The terms of the groups when the leaders had to be settled.
    terms: Vec<u64>,
}

/// In ms after a part has failed.
const SERVED_AGAIN_WITHIN: u64 = 3_000;
/// A slow leader must notice its slowness and resign. The next leader must then hold it down, because it still answers.
const SERVED_AFTER_SLOW_LEADER_WITHIN: u64 = 4_000;
const SLOW_LEADER_REPLACED_WITHIN: u64 = 15_000;
/// In ms after a request, a change or the end of a lease.
const SERVED_WITHIN: u64 = 2_000;
/// A leader whose syncs or round trips take longer, in ms, is much slower than the others.
const MUCH_SLOWER: u64 = 200;

impl World {
    pub fn begin_deadlines(&mut self) {
        self.invariants.deadlines.dispatchers =
            self.presence.phones.iter().map(|phone| phone.dispatcher).collect();
    }

    pub fn check_deadlines(&mut self) {
        let Some(fault) = self.half_alive.filter(HalfAlive::has_healthy_majority) else { return };
        let result = self.check_owners_have_leases(fault);
        self.report_check(result);
        let result = self.check_leaders(fault);
        self.report_check(result);
        for number in 0..self.presence.phones.len() {
            if !fault.is_healthy(Host::Dispatcher(self.invariants.deadlines.dispatchers[number])) {
                continue;
            }
            if let Some(dialog) =
                self.presence.phones[number].script.dialog().filter(|dialog| dialog.is_live(self.now))
            {
                self.invariants.deadlines.dialogs.entry(dialog.call.id.clone()).or_insert(self.now);
            }
            let phone = &self.presence.phones[number];
            let result = self.check_is_answered(phone, fault).and(self.check_lamp(phone, fault));
            self.report_check(result);
        }
    }

    /// Returns whether something that has been due since this time must be done by now.
    fn is_overdue(&self, since: u64, fault: HalfAlive) -> bool {
        let is_slow_leader = fault.has_led && fault.case.fault.is_slowness() && fault.dead.is_none();
        let repair = if is_slow_leader { SERVED_AFTER_SLOW_LEADER_WITHIN } else { SERVED_AGAIN_WITHIN };
        self.now > (since + SERVED_WITHIN).max(fault.failed_at() + repair)
    }

    fn check_is_answered(&self, phone: &Phone, fault: HalfAlive) -> Check {
        match phone.waits_since.filter(|since| self.is_overdue(*since, fault)) {
            Some(since) => {
                Rule::ServedInTime.broken("a request waits", format!("phone {} since {since}", phone.id))
            }
            None => Ok(()),
        }
    }

    fn check_lamp(&self, phone: &Phone, fault: HalfAlive) -> Check {
        let Script::Watcher(watcher) = &phone.script else { return Ok(()) };
        let Some(dialog) = watcher.current().filter(|dialog| dialog.is_live(self.now)) else { return Ok(()) };
        let live_since = self.invariants.deadlines.dialogs[&dialog.call.id];
        let group = self.topology.group_of(&PresentityKey::restored(&watcher.presentity));
        let documents = self.groups[group].committed.documents(&watcher.presentity);
        let due =
            documents.iter().rposition(|document| self.is_overdue(document.since.max(live_since), fault));
        let Some(due) = due else { return Ok(()) };
        if documents[due..].iter().any(|document| dialog.body.as_ref() == Some(&document.body)) {
            return Ok(());
        }
        let detail = format!("{} lacks the state from {}", dialog.call.id, documents[due].since);
        Rule::ServedInTime.broken("a lamp is outdated", detail)
    }

    fn check_owners_have_leases(&mut self, fault: HalfAlive) -> Check {
        let earlier = std::mem::take(&mut self.invariants.deadlines.unowned);
        for group in &self.groups {
            for (id, subscription) in group.committed.shard().subscriptions() {
                if subscription.ended.is_some() || group.log.lease(node_number(subscription.owner)) > self.now
                {
                    continue;
                }
                let since = earlier.get(&id).copied().unwrap_or(self.now);
                if self.is_overdue(since, fault) {
                    let detail = format!("{id} at {} since {since}", subscription.owner);
                    return Rule::ServedInTime.broken("an owner has no lease", detail);
                }
                self.invariants.deadlines.unowned.insert(id, since);
            }
        }
        Ok(())
    }

    fn check_leaders(&mut self, fault: HalfAlive) -> Check {
        if fault.dead.is_some() || self.now < fault.since + SLOW_LEADER_REPLACED_WITHIN {
            return Ok(());
        }
        let may_lead = fault.case.fault.is_slowness() && fault.delay <= MUCH_SLOWER;
        let mut terms = Vec::new();
        for (number, group) in self.groups.iter().enumerate() {
            match group.log.established(&self.network) {
                Some((leader, _)) if may_lead || fault.is_healthy(Host::Manager(leader)) => {
                    terms.push(group.log.term(leader))
                }
                leader => {
                    return Rule::LeaderIsFit
                        .broken("a group has no healthy leader", format!("{number}: {leader:?}"));
                }
            }
        }
        let earlier = std::mem::replace(&mut self.invariants.deadlines.terms, terms.clone());
        if !earlier.is_empty() && earlier != terms {
            return Rule::LeaderIsFit
                .broken("the leaders do not stay", format!("terms {earlier:?}, then {terms:?}"));
        }
        Ok(())
    }
}
