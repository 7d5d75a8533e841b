//! What the agents of one manager's groups exchange, so that lists work with any number of groups.
//!
//! Each agent reports its stored lists, its subscriptions to lists, and the names of its changed presentities to all others.
//! The owner of a list asks for the state of the watches whose presentities belong to other groups. Messages between two agents
//! keep their order. A report replaces an unsent report about the same thing, and a watch has one open question, so the
//! messages do not grow beyond the state.
//!
//! A manager that does not hold a group follows it at a holder, where it counts as one more group. The messages travel by the names of their
//! fields. Whenever a message may have been lost, the sender *introduces* itself with all its lists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use placement::{GroupId, PresentityKey, Slot};
use proto::v1::command::Kind;
use proto::v1::{self, SubscriptionState};
use serde::{Deserialize, Serialize};

use super::rights::Decision;
use super::stored::Stored;
use super::{Lists, Place, SOURCE};
use crate::config::Config;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::features::accounts::AccountNews;
use crate::features::moved_phones::MovedPhones;
use crate::notifier::watch::{self, WatchState};
use crate::shard::{Capability, Subscription, SubscriptionId};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupMessage {
    /// The message has all lists of these slots, and answers to earlier questions about them may be lost.
    complete: BTreeSet<u16>,
    /// Only for another manager.
    pub(crate) accounts: Option<AccountNews>,
    /// The sender knows of a user with a further address.
    pub(crate) has_addresses: bool,
    pub(crate) moved_phones: MovedPhones,
    /// The sender has started or loaded a snapshot, or rules of a domain have changed: all its presentities may differ.
    all_changed: Option<GroupId>,
    changed: BTreeSet<PresentityKey>,
    /// The users whose further addresses have changed in the copies of the sender.
    watchers: BTreeSet<PresentityKey>,
    stored: BTreeMap<PresentityKey, Option<Arc<Stored>>>,
    subscriptions: BTreeMap<SubscriptionId, Option<Arc<Subscription>>>,
    questions: Vec<(GroupId, Question)>,
    answers: Vec<Answer>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Question {
    pub id: SubscriptionId,
    pub generation: u64,
    pub subscription: Arc<Subscription>,
    pub addresses: Vec<PresentityKey>,
    /// The watcher may have a state from another manager, whose replica was ahead.
    pub needs_read: bool,
    /// Each with its main address and billing's decision.
    pub watches: Vec<(Place, PresentityKey, SubscriptionState)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Answer {
    id: SubscriptionId,
    generation: u64,
    /// `None`: the group has not started yet, or a split has moved the presentity.
    states: Vec<(Place, Option<WatchState>)>,
}

/// The other groups.
#[derive(Debug)]
pub(super) struct Groups {
    /// Those that get reports.
    all: Vec<GroupId>,
    /// Some groups are at other managers.
    is_placed: bool,
    /// The groups that have not reported their lists yet.
    starting: BTreeSet<GroupId>,
    unsent: BTreeMap<GroupId, GroupMessage>,
    /// The questions of other groups, each with the number of the read that it waits for.
    unanswered: Vec<(GroupId, Question, u64)>,
    /// The number of `Read` commands that were applied, and whether another one is proposed.
    reads: u64,
    is_reading: bool,
    /// The read that all questions wait for. A new listener may have states from a holder that was ahead.
    read_after_introduction: u64,
}

impl GroupMessage {
    /// Returns the presentities whose state or rules have changed; `None` if any may have.
    pub fn changed(&self) -> Option<&BTreeSet<PresentityKey>> {
        self.all_changed.is_none().then_some(&self.changed)
    }

    pub fn has_questions(&self) -> bool {
        !self.questions.is_empty()
    }

    /// Moves the questions to a message of their own.
    pub fn take_questions(&mut self) -> Option<GroupMessage> {
        self.has_questions().then(|| GroupMessage {
            questions: std::mem::take(&mut self.questions),
            ..GroupMessage::default()
        })
    }

    /// Returns only the questions, to be answered to `follower`.
    pub fn asked_by(self, follower: GroupId) -> GroupMessage {
        let questions = self.questions.into_iter().map(|(_, question)| (follower, question)).collect();
        GroupMessage { questions, ..GroupMessage::default() }
    }

    /// Drops the watches of lists whose presentities are in other slots. Every manager knows every list, but needs only the watches in its
    /// own groups. When its groups change, it asks for a new introduction.
    pub fn keep_watches_in(&mut self, has: impl Fn(Slot) -> bool) {
        for subscription in self.subscriptions.values_mut().flatten() {
            Arc::make_mut(subscription).dialog.keep_watches_in(&has);
        }
    }

    /// Returns the reports, with the answers for the group that has these slots.
    pub fn part_for(&self, has: impl Fn(Slot) -> bool) -> GroupMessage {
        GroupMessage {
            complete: self.complete.clone(),
            has_addresses: self.has_addresses,
            moved_phones: self.moved_phones.clone(),
            all_changed: self.all_changed,
            changed: self.changed.clone(),
            watchers: self.watchers.clone(),
            stored: self.stored.clone(),
            subscriptions: self.subscriptions.clone(),
            answers: self.answers.iter().filter(|answer| has(answer.id.slot())).cloned().collect(),
            ..GroupMessage::default()
        }
    }
}

impl Groups {
    pub fn new(config: &Config) -> Groups {
        let mut starting = config.slots.groups();
        starting.remove(&config.group);
        Groups {
            all: starting.iter().copied().collect(),
            is_placed: false,
            starting,
            unsent: BTreeMap::new(),
            unanswered: Vec::new(),
            reads: 0,
            is_reading: false,
            read_after_introduction: 0,
        }
    }

    pub fn have_started(&self) -> bool {
        self.starting.is_empty()
    }

    pub fn report_change(&mut self, key: &PresentityKey) {
        self.report(|message| _ = message.changed.insert(key.clone()));
    }

    /// Asks each group about its part of `watches`.
    pub fn ask(
        &mut self,
        config: &Config,
        question: &Question,
        watches: Vec<(Place, PresentityKey, SubscriptionState)>,
    ) {
        let mut questions = BTreeMap::new();
        for watch in watches {
            let group = config.slots.group_of(Slot::of(&watch.1));
            questions.entry(group).or_insert_with(|| question.clone()).watches.push(watch);
        }
        for (group, question) in questions {
            self.unsent.entry(group).or_default().questions.push((config.group, question));
        }
    }

    /// A read that is already proposed may come before the change that a watcher has.
    fn next_read(&self) -> u64 {
        self.reads + 1 + u64::from(self.is_reading)
    }

    fn report(&mut self, mut add: impl FnMut(&mut GroupMessage)) {
        self.all.iter().for_each(|group| add(self.unsent.entry(*group).or_default()));
    }
}

impl Lists {
    pub fn has_message_for(&self, group: GroupId) -> bool {
        self.groups.unsent.contains_key(&group)
    }

    pub fn take_message_for(&mut self, group: GroupId) -> GroupMessage {
        self.groups.unsent.remove(&group).unwrap_or_default()
    }

    /// Returns the groups that have not reported their lists.
    pub fn unknown_groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.starting.iter().copied()
    }

    /// Adds the groups that splits have made, and asks again about the watches that have moved. A new group gets the lists of this group
    /// if `has_scanned`, and what this agent knows of the new group's own lists, to correct that.
    pub fn add_groups(&mut self, config: &Config, new: &[GroupId], has_scanned: bool) {
        for &group in new {
            let is_meant = |slot| [group, config.group].contains(&config.slots.group_of(slot));
            let stored = self.stored.iter().filter(|(key, _)| is_meant(Slot::of(key)));
            let subscriptions = self.watchers.subscriptions().filter(|(id, _)| is_meant(id.slot()));
            let message = GroupMessage {
                all_changed: has_scanned.then_some(config.group),
                stored: stored.map(|(key, stored)| (key.clone(), Some(stored.clone()))).collect(),
                subscriptions: subscriptions.map(|(id, record)| (id, Some(record.clone()))).collect(),
                ..GroupMessage::default()
            };
            self.groups.all.push(group);
            self.groups.unsent.insert(group, message);
        }
        self.mark_groups(config, new);
    }

    /// Reads the state of the watches in these groups again.
    fn mark_groups(&mut self, config: &Config, groups: &[GroupId]) {
        let is_meant =
            |decision: &Decision| groups.contains(&config.slots.group_of(Slot::of(&decision.main)));
        for (id, list) in &mut self.lists {
            for place in list.places() {
                if list.watches[usize::from(place)].decision.as_ref().is_some_and(is_meant) {
                    list.mark(place);
                }
            }
            self.woken.insert(*id);
        }
    }

    /// Sets the groups and the followers that get reports.
    pub fn set_listeners(&mut self, config: &Config, listeners: Vec<GroupId>) {
        let groups = config.slots.groups();
        self.groups.unsent.retain(|group, _| groups.contains(group) || listeners.contains(group));
        self.groups.unanswered.retain(|(group, ..)| groups.contains(group) || listeners.contains(group));
        (self.groups.all, self.groups.is_placed) = (listeners, true);
    }

    /// Reports all lists of this group to a listener. Call it after the scan.
    pub fn introduce(&mut self, config: &Config, listener: GroupId) {
        self.groups.read_after_introduction = self.groups.next_read();
        let is_own = |slot| config.slots.group_of(slot) == config.group;
        let stored = self.stored.iter().filter(|(key, _)| is_own(Slot::of(key)));
        let subscriptions = self.watchers.subscriptions().filter(|(id, _)| is_own(id.slot()));
        let message = self.groups.unsent.entry(listener).or_default();
        message.complete = config.slots.slots_of(config.group).map(Slot::number).collect();
        message.all_changed = Some(config.group);
        message.stored.extend(stored.map(|(key, stored)| (key.clone(), Some(stored.clone()))));
        message.subscriptions.extend(subscriptions.map(|(id, record)| (id, Some(record.clone()))));
    }

    /// Adds the removal of the lists that a complete message lacks, leaves out those that are known, and forgets the open questions.
    fn compare_complete(&mut self, message: &mut GroupMessage) {
        let is_meant = |slot: Slot| message.complete.contains(&slot.number());
        for (key, known) in self.stored.iter().filter(|(key, _)| is_meant(Slot::of(key))) {
            if message.stored.entry(key.clone()).or_default().as_ref() == Some(known) {
                message.stored.remove(key);
            }
        }
        for id in self.watchers.lists().filter(|id| is_meant(id.slot())) {
            message.subscriptions.entry(id).or_default();
        }
        self.lists.values_mut().for_each(|list| list.awaited.retain(|_, slot| !is_meant(*slot)));
    }

    pub fn handle_group_message(&mut self, cx: &mut Context<'_>, mut message: GroupMessage) {
        if !message.complete.is_empty() {
            self.compare_complete(&mut message);
        }
        // The changes in the message may be newer than its answers.
        message.answers.into_iter().for_each(|answer| self.handle_answer(answer));
        message.changed.iter().for_each(|key| self.mark_presentity(key));
        for id in message.watchers.iter().flat_map(|watcher| cx.shard.subscriptions_of(watcher.as_str())) {
            self.mark_all(id);
        }
        // A report about this group is answered with its state. Before the Boot, `scan` does that.
        let has_booted = cx.shard.has_booted(cx.config.node, cx.config.incarnation);
        let (own, stored): (BTreeMap<_, _>, _) =
            message.stored.into_iter().partition(|(key, _)| has_booted && cx.config.holds(key));
        self.set_stored(cx, stored);
        own.keys().for_each(|key| self.handle_stored(cx, key));
        for (id, subscription) in message.subscriptions {
            match has_booted && cx.config.slots.group_of(id.slot()) == cx.config.group {
                true => self.share_subscription(cx, id),
                false => self.set_subscription(cx, id, subscription),
            }
        }
        if let Some(group) = message.all_changed {
            if self.groups.starting.remove(&group) && self.groups.have_started() {
                self.timers.extend(self.lists.keys().map(|id| (cx.now.monotonic, *id)));
            }
            self.mark_groups(cx.config, &[group]);
        }
        for (group, question) in message.questions {
            let read = if question.needs_read {
                self.groups.next_read()
            } else {
                self.groups.read_after_introduction
            };
            self.groups.unanswered.push((group, question, read));
        }
        self.answer_groups(cx);
    }

    /// Handles the end of a `Read` of [`Self::answer_groups`]. The next tick repeats a read that failed.
    pub fn handle_read(&mut self, cx: &mut Context<'_>, is_applied: bool) {
        self.groups.is_reading = false;
        if is_applied {
            self.groups.reads += 1;
            self.answer_groups(cx);
        }
    }

    /// Answers the questions of other groups. Without the lease this replica may lack changes that the watcher has seen, or rules
    /// that refuse the watcher.
    pub(super) fn answer_groups(&mut self, cx: &mut Context<'_>) {
        if !cx.now.has_lease() {
            // A list asks again in each of its generations.
            let mut newest = BTreeMap::new();
            self.groups
                .unanswered
                .iter()
                .for_each(|(_, question, _)| _ = newest.insert(question.id, question.generation));
            return self
                .groups
                .unanswered
                .retain(|(_, question, _)| newest[&question.id] == question.generation);
        }
        let has_booted = cx.shard.has_booted(cx.config.node, cx.config.incarnation);
        let reads = self.groups.reads;
        let due: Vec<_> = self.groups.unanswered.extract_if(.., |(.., read)| *read <= reads).collect();
        if !self.groups.unanswered.is_empty() && !std::mem::replace(&mut self.groups.is_reading, true) {
            cx.outbox.propose(Waiting::ListRead, Kind::Read(v1::Read {}));
        }
        for (group, Question { id, generation, subscription, addresses, watches, .. }, _) in due {
            let state = |(place, main, billing): (_, PresentityKey, _)| {
                (
                    place,
                    (has_booted && !cx.shard.has_moved(Slot::of(&main)))
                        .then(|| watch::state(cx, &subscription.dialog, &addresses, main.as_str(), billing)),
                )
            };
            let answer = Answer { id, generation, states: watches.into_iter().map(state).collect() };
            self.groups.unsent.entry(group).or_default().answers.push(answer);
        }
    }

    /// Reads and reports all lists of this group, after a start or a snapshot. Reads all presentities.
    pub fn scan(&mut self, cx: &mut Context<'_>) {
        let known = self.stored.keys().filter(|key| cx.config.holds(key)).map(|key| (key.clone(), None));
        let stored =
            cx.shard.presentities().filter_map(|(key, state)| Some((key.clone(), Some(Stored::of(state)?))));
        self.share_stored(cx, known.chain(stored).collect());
        let known = self.watchers.lists().filter(|id| cx.config.slots.group_of(id.slot()) == cx.config.group);
        for id in known.chain(cx.shard.list_subscriptions()).collect::<BTreeSet<_>>() {
            self.share_subscription(cx, id);
        }
        self.handle_all_changed(cx.config);
        if self.groups.is_placed {
            self.groups.all.clone().into_iter().for_each(|listener| self.introduce(cx.config, listener));
        }
    }

    /// Reports that the rules of this group know a watcher by other addresses than before.
    pub fn handle_addresses(&mut self, watcher: &PresentityKey) {
        self.groups.report(|message| _ = message.watchers.insert(watcher.clone()));
    }

    pub fn report_moved(&mut self, phone: &v1::MovePhone) {
        self.groups.report(|message| message.moved_phones.add(phone.clone()));
    }

    /// Reports that all presentities of this group may have changed.
    pub fn handle_all_changed(&mut self, config: &Config) {
        self.groups.report(|message| message.all_changed = Some(config.group));
    }

    /// Handles a change of the lists that this group stores under an address, or of the user who has the address.
    pub fn handle_stored(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        self.share_stored(cx, BTreeMap::from([(key.clone(), cx.shard.presentity(key).and_then(Stored::of))]));
    }

    /// Handles a changed or removed record of a subscription to a list in this group, whichever manager owns it.
    pub fn share_subscription(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let live = cx
            .shard
            .subscription(id)
            .filter(|subscription| subscription.ended.is_none() && subscription.dialog.is_list());
        self.groups.report(|message| drop(message.subscriptions.insert(id, live.cloned())));
        self.set_subscription(cx, id, live.cloned());
    }

    fn share_stored(&mut self, cx: &mut Context<'_>, stored: BTreeMap<PresentityKey, Option<Arc<Stored>>>) {
        self.groups.report(|message| message.stored.extend(stored.clone()));
        self.set_stored(cx, stored);
    }

    fn set_stored(&mut self, cx: &mut Context<'_>, stored: BTreeMap<PresentityKey, Option<Arc<Stored>>>) {
        let mut changed = BTreeSet::new();
        for (key, stored) in stored {
            for (id, place) in self.indexed(&key) {
                changed.insert(id);
                if place != SOURCE {
                    self.authorise(cx, id, place);
                }
            }
            self.stored.set(key, stored);
        }
        changed.into_iter().for_each(|id| self.expand(cx, id));
    }

    fn set_subscription(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscription: Option<Arc<Subscription>>,
    ) {
        // Below level 3 the log lacks billing's decisions, so the rules alone tell the state of each watch.
        let unrecorded = subscription.as_ref().filter(|_| !cx.shard.level().has(Capability::Watches));
        let entries = unrecorded.map(|subscription| self.stored.expand(cx, &subscription.dialog).0);
        let entries = entries.map(|entries| entries.into_iter().map(|entry| entry.key).collect());
        for key in self.watchers.set(cx.config, id, subscription, entries) {
            self.woken.extend(cx.shard.watcher_info_subscriptions(&key));
        }
    }

    fn handle_answer(&mut self, Answer { id, generation, states }: Answer) {
        let Some(list) = self.lists.get_mut(&id).filter(|list| list.generation == generation) else { return };
        for (place, state) in states {
            list.awaited.remove(&place);
            // A watch that became stale meanwhile may have lost its right.
            if let Some(state) = state.filter(|_| !list.stale.contains(&place)) {
                list.set_state(place, state);
            }
        }
        self.woken.insert(id);
    }
}

#[cfg(test)]
mod tests {
    use sip::Instant;

    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::values::Now;

    #[test]
    fn a_list_waits_longer_for_a_silent_group_after_a_takeover_than_when_it_is_new() {
        let slots = config(false).slots.with_moved([(Slot::of_text("alice@lab.test"), GroupId(2))]);
        let config = |incarnation| Config { slots: slots.clone(), incarnation, ..config(false) };
        let has_notified = |manager: &mut Manager, time| {
            let later = Now { monotonic: Instant(time), ..now() };
            manager.agent.handle_timeout(later, None);
            manager.perform_at(later);
            manager.sent.contains("fullState=\"true\"")
        };
        let headers = "P-Asserted-Identity: <sip:bob@lab.test>\r\nRequire: recipient-list-subscribe\r\nSupported: eventlist\r\n\
                       Content-Type: application/resource-lists+xml\r\nContent-Disposition: recipient-list\r\n";
        let list = "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\">\
                    <list><entry uri=\"sip:alice@lab.test\"/></list></resource-lists>";
        let mut first = Manager::start(config(8), None);
        assert_eq!(first.request("SUBSCRIBE sip:rls@lab.test", headers, list), 200);

        let mut next = Manager::start(config(9), Some(&first));

        assert_eq!([0, 1_500, 2_500].map(|time| has_notified(&mut first, time)), [false, false, true]);
        assert_eq!([0, 7_500, 8_500].map(|time| has_notified(&mut next, time)), [false, false, true]);
    }

    #[test]
    fn a_holder_reads_the_log_once_before_it_answers_a_new_follower() {
        let (mut holder, follower) = (Manager::start(config(false), None), GroupId(9));
        assert_eq!(
            holder.request("SUBSCRIBE sip:bob@lab.test", "P-Asserted-Identity: <sip:bob@lab.test>\r\n", ""),
            200
        );
        let question = holder.with_context(|cx| {
            let id = cx.shard.subscriptions_of("bob@lab.test").next().unwrap();
            let (subscription, (addresses, watches)) =
                (cx.shard.subscription(id).unwrap().clone(), Default::default());
            Question { id, generation: 1, subscription, addresses, needs_read: false, watches }
        });
        let message = GroupMessage { questions: vec![(follower, question)], ..GroupMessage::default() };
        holder.agent.add_follower(follower);

        for expected in [[0, 1], [1, 0]] {
            holder.agent.handle_group_message(message.clone(), now());
            let at_once = holder.agent.take_message_for(follower).answers.len();
            holder.perform();

            assert_eq!([at_once, holder.agent.take_message_for(follower).answers.len()], expected);
        }
    }
}
