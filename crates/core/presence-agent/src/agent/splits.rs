//! A split at the agents of a manager: the parent passes on what has moved, the new group lets requests wait until it can serve them, and
//! all other groups learn the new table of slots.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::{GroupId, PresentityKey, Slot, SlotTable, Split, timeouts};
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;

use super::{Agent, context};
use crate::api::{ApiReply, ApiRequest};
use crate::auth::AuthorisationRequest;
use crate::context::AgentOutput;
use crate::context::pending::AuthorisationPurpose;
use crate::driver::Input;
use crate::exchange::ToRouter;
use crate::features::quotas::AccountCounts;
use crate::notifier::OpenRechecks;
use crate::shard::{CommandRefusal, Shard, ShardSnapshot, SubscriptionId};
use crate::values::Now;

/// What the agent of a new group gets from the agent of its parent at the same manager.
#[derive(Debug)]
pub struct Inheritance {
    shard: Shard,
    /// The subscriptions whose watchers lacked the newest state at the split.
    dirty: Vec<SubscriptionId>,
    rechecks: OpenRechecks,
    /// The accounts that billing has named, and whose subscriptions may still have grants.
    named: BTreeSet<PresentityKey>,
}

/// The requests that wait for the state, the leader and the lists of a new group.
#[derive(Debug)]
pub(super) struct Opening {
    until: Instant,
    needs_lists: bool,
    requests: Vec<Input>,
}

/// The longest wait. A phone repeats its request for 32 s.
const OPENING: Duration = timeouts::below(Duration::from_secs(20), TRANSACTION_LIFETIME);

pub(super) const MOVED: ApiReply = ApiReply::Refused(CommandRefusal::Moved);

impl Inheritance {
    /// Returns the first snapshot of the new group.
    pub fn snapshot(&self) -> ShardSnapshot {
        self.shard.snapshot()
    }
}

impl Agent {
    /// Performs the split that follows the last entry applied. Returns the first state of the new group. It takes as long as
    /// [`Shard::split`], so call it on a thread that may block.
    pub fn split(&mut self, split: &Split, now: Now) -> Inheritance {
        // The router derives the first quotas of the new group from those before the split and those after it.
        if !std::mem::replace(&mut self.outbox.routing.has_listeners, true) {
            self.begin_feed(ToRouter::Publish, None, now);
        }
        let shard = self.shard.split(split, self.status.applied);
        let dirty = self.notifier.dirty().filter(|id| self.shard.has_moved(id.slot())).collect();
        let rechecks = self.notifier.rechecks.open(now.monotonic);
        self.account_counts = AccountCounts::default();
        // A job would take the missing state of a moved user for a change.
        self.jobs.restart(&mut context!(self, now));
        self.follow_moved(now);
        self.begin_feed(ToRouter::Publish, Some(split.child), now);
        self.finish_input(now);
        Inheritance { shard, dirty, rechecks, named: self.grants.unrevoked_accounts() }
    }

    /// Takes the first state of a new group, in place of a snapshot.
    pub fn inherit(&mut self, inheritance: Inheritance, now: Now) {
        let Inheritance { shard, dirty, rechecks, named } = inheritance;
        let index = shard.born_at();
        self.notifier.scan_first(dirty);
        self.notifier.rechecks.inherit(rechecks, now.monotonic);
        self.grants.inherit(named);
        self.replace(Ok(shard), index, now);
    }

    /// Takes the table of slots after a split of any group. Call it before any input that was made with this table.
    pub fn set_slots(&mut self, slots: &SlotTable, now: Now) {
        let slots = self.env.slots.with_moved(Slot::all().zip(slots.iter()));
        if slots == self.env.slots {
            return;
        }
        let new: Vec<_> = slots.groups().difference(&self.env.slots.groups()).copied().collect();
        (self.env.slots, self.status.leads) = (slots, false);
        self.outbox.routing.has_other_groups = true;
        self.notifier.lists.mark_groups(&self.env, &new);
        self.finish_input(now);
    }

    /// Lets requests wait for some seconds instead of refusing them. Call it first for a group that a split has just made: it begins at all
    /// managers at once, so no other manager could serve them.
    pub fn await_opening(&mut self, now: Now) {
        self.opening =
            Some(Opening { until: now.monotonic + OPENING, needs_lists: true, requests: Vec::new() });
    }

    /// Ends the wait for the lists of other groups if all that are missing have no majority. Returns whether it did.
    pub fn open_without(&mut self, is_lost: impl Fn(GroupId) -> bool) -> bool {
        let Some(opening) = &mut self.opening else { return false };
        opening.needs_lists = !self.notifier.lists.unknown_groups().all(is_lost);
        !opening.needs_lists
    }

    pub fn is_opening(&self) -> bool {
        self.opening.is_some()
    }

    /// Keeps a request while the group opens. Returns any other input.
    pub(crate) fn keep_while_opening(&mut self, input: Input) -> Option<Input> {
        let has_room = |opening: &&mut Opening| opening.requests.len() < self.env.config.limits.pending;
        match (self.opening.as_mut().filter(has_room), input) {
            (Some(_), counts @ Input::Api(_, ApiRequest::Counts)) => Some(counts),
            (Some(opening), request @ (Input::Request { .. } | Input::Api(..))) => {
                opening.requests.push(request);
                None
            }
            (_, input) => Some(input),
        }
    }

    pub(super) fn end_opening(&mut self, now: Now) {
        let Some(Opening { needs_lists, .. }) = self.opening else { return };
        let can_serve = self.is_serving() && now.has_lease() && (!needs_lists || self.knows_all_groups());
        let is_over =
            |opening: &mut Opening| can_serve || self.status.draining || now.monotonic >= opening.until;
        for request in self.opening.take_if(is_over).into_iter().flat_map(|opening| opening.requests) {
            self.handle(request, now);
        }
    }

    /// Handles slots that have left the state, by a split or with a snapshot from after one.
    pub(super) fn follow_moved(&mut self, now: Now) {
        if self.shard.moved().next().is_none() {
            return;
        }
        let slots = self.env.slots.with_moved(self.shard.moved());
        self.status.split_at = Some(now.monotonic);
        self.outbox.push(AgentOutput::SlotsMoved(slots.clone()));
        self.notifier.disown_moved(&self.shard);
        self.set_slots(&slots, now);
    }

    /// Passes on a request whose state has moved while it waited for billing. Returns any other purpose.
    pub(super) fn unless_moved(
        &mut self,
        purpose: AuthorisationPurpose,
        question: &AuthorisationRequest,
        now: Now,
    ) -> Option<AuthorisationPurpose> {
        use AuthorisationPurpose::{Explain, Program, Report, Request};
        let cx = &mut context!(self, now);
        match purpose {
            Request { client, intent } | Report { client, intent } if cx.has_moved_intent(&intent) => {
                self.responder.pass_on(cx, client, intent.slot())
            }
            Program { ticket, change, .. } if cx.has_moved_key(&change.presentity) => {
                cx.outbox.reply(ticket, MOVED)
            }
            Explain { ticket, .. } if self.shard.has_moved(Slot::of_text(&question.subject.presentity)) => {
                cx.outbox.reply(ticket, MOVED)
            }
            purpose => return Some(purpose),
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{Manager, config, now};

    #[test]
    fn the_new_group_takes_a_watcher_who_waits_before_its_scan_gets_there() {
        let mut parent = Manager::start(config(true), None);
        for user in 0..80 {
            assert_eq!(
                parent.request(&format!("SUBSCRIBE sip:u{user}@lab.test"), "Expires: 60\r\n", ""),
                200
            );
        }
        let group = config(true).group;
        let slots = Slot::all().filter(|slot| *slot != Slot::of(&catalogue::catalogue_key())).collect();
        let split = Split { parent: group, child: GroupId(group.0 + 1), slots };
        let mut inheritance = parent.agent.split(&split, now());
        // No NOTIFY was answered, so all subscriptions are dirty.
        let [.., idle, changed, waiting] = inheritance.dirty[..] else { panic!("too few have moved") };
        inheritance.dirty = vec![waiting];
        let initial_slots = parent.agent.slots().clone();
        let mut child =
            Agent::new(crate::AgentConfig { group: split.child, initial_slots, ..config(true) }, now());

        child.inherit(inheritance, now());
        child.handle_catalogue(Default::default(), &Default::default(), now());
        let key = child.shard.subscription(changed).unwrap().presentity();
        child.notifier.wake_watchers(&mut context!(child, now()), &key);
        child.notifier.continue_scan(&mut context!(child, now()));

        let is_taken = |id| child.notifier.dirty().any(|dirty| dirty == id);
        assert_eq!([idle, changed, waiting].map(is_taken), [false, true, true]);
    }

    #[test]
    fn a_new_group_waits_only_for_the_lists_of_groups_with_a_majority() {
        let mut config = config(true);
        config.initial_slots = SlotTable::round_robin(3);
        config.group = config.initial_slots.group_of(Slot::of(&catalogue::catalogue_key()));
        let others =
            Vec::from_iter(config.initial_slots.groups().into_iter().filter(|group| *group != config.group));
        let mut agent = Manager::start(config, None).agent;
        agent.await_opening(now());
        let mut opens_without = |lost: &[GroupId]| {
            agent.open_without(|group| lost.contains(&group));
            agent.handle_timeout(now(), None);
            !agent.is_opening()
        };

        assert!(!opens_without(&others[..1]));
        assert!(opens_without(&others));
    }
}
