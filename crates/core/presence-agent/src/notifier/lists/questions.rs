//! The calls of lists: the owner of a list asks for the state of the watches whose presentities belong to other groups.
//!
//! A watch has at most one open question, so the calls do not grow beyond the state.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::{GroupId, PresentityKey, Slot};
use presence::time::Lifetime;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;
use tracing::debug;

use super::{Lists, Place};
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::exchange::{CallFailure, CallNumber, CallResult, RoutedAnswer, RoutedCall, WatchQuestion};
use crate::notifier::watch;
use crate::shard::{SubscriptionId, WatcherStatus};

/// Limits the size of an answer, which has a document for each watch.
const MAX_WATCHES: usize = 256;
const RETRY_AFTER_FAILURE: Duration = Duration::from_secs(2);
/// How long the question of another group waits for a read or for the catalogue.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(30);
/// A replica without a lease answers at once if its last entry is at most this old. So it overlooks no older rule.
const MAX_ENTRY_AGE: Lifetime = Lifetime(2);

#[derive(Debug, Default)]
pub(super) struct Questions {
    asked: BTreeMap<CallNumber, Asked>,
    /// Each with the time at which it is asked again.
    failed: VecDeque<(Instant, Asked)>,
    unanswered: Vec<Unanswered>,
    /// The number of `Read` commands that were applied, and whether another one is proposed.
    reads: u64,
    is_reading: bool,
    /// The read that all questions wait for.
    first_read: u64,
}

/// A question of this agent.
#[derive(Debug)]
struct Asked {
    group: GroupId,
    id: SubscriptionId,
    generation: u64,
    places: Vec<Place>,
}

/// A question of another group.
#[derive(Debug)]
struct Unanswered {
    number: CallNumber,
    question: WatchQuestion,
    /// The read that it waits for.
    read: u64,
    deadline: Instant,
}

impl Questions {
    /// Asks each group about its part of `watches`.
    pub fn ask(
        &mut self,
        cx: &mut Context<'_>,
        question: &WatchQuestion,
        watches: Vec<(Place, PresentityKey, WatcherStatus)>,
    ) {
        let mut by_group = BTreeMap::<_, Vec<_>>::new();
        for watch in watches {
            by_group.entry(cx.env.slots.group_of(Slot::of(&watch.1))).or_default().push(watch);
        }
        for (group, watches) in by_group {
            for part in watches.chunks(MAX_WATCHES) {
                let call = RoutedCall::Watches(WatchQuestion { watches: part.to_vec(), ..question.clone() });
                let places = part.iter().map(|(place, ..)| *place).collect();
                let asked = Asked { group, id: question.id, generation: question.generation, places };
                self.asked.insert(cx.outbox.call(group, call), asked);
            }
        }
    }

    /// Lets all later questions wait for a read, because a new listener may have states from a replica that was ahead.
    pub fn read_first(&mut self) {
        self.first_read = self.next_read();
    }

    /// Handles the end of a `Read`. The next tick repeats a read that failed.
    fn handle_read(&mut self, cx: &mut Context<'_>, is_applied: bool) {
        self.is_reading = false;
        if is_applied {
            self.reads += 1;
            self.answer_due(cx);
        }
    }

    /// Answers at once, or after a read if this replica may lack changes that the watcher has seen, or rules that refuse the watcher.
    ///
    /// No question waits for the lease. A slow manager can be held down in this group and keep its lists in another group, and these
    /// lists would be frozen for the whole hold-down.
    fn handle_question(&mut self, cx: &mut Context<'_>, number: CallNumber, question: WatchQuestion) {
        let is_recent = cx.now.has_lease() || cx.now.log <= cx.shard.stamp() + MAX_ENTRY_AGE;
        let read = if question.needs_read || !is_recent { self.next_read() } else { self.first_read };
        if read <= self.reads && !cx.lacks_catalogue() {
            return answer(cx, number, question);
        }
        self.unanswered.push(Unanswered {
            number,
            question,
            read,
            deadline: cx.now.monotonic + QUESTION_TIMEOUT,
        });
        self.propose_read(cx);
    }

    fn answer_due(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        let has_catalogue = !cx.lacks_catalogue();
        for due in self.unanswered.extract_if(.., |waiting| waiting.read <= self.reads && has_catalogue) {
            answer(cx, due.number, due.question);
        }
        for overdue in self.unanswered.extract_if(.., |waiting| waiting.deadline <= now.monotonic) {
            cx.outbox.answer(overdue.number, Err(CallFailure::Unreachable));
        }
        self.propose_read(cx);
    }

    fn propose_read(&mut self, cx: &mut Context<'_>) {
        if !self.unanswered.is_empty() && !self.is_reading && !cx.lacks_catalogue() {
            self.is_reading = true;
            cx.outbox.propose(Waiting::ListRead, Kind::Read(v1::Read {}));
        }
    }

    /// A read in flight may have been ordered before a change that the watcher has already seen, so that read does not count.
    fn next_read(&self) -> u64 {
        self.reads + 1 + u64::from(self.is_reading)
    }
}

impl Lists {
    pub fn handle_question(&mut self, cx: &mut Context<'_>, number: CallNumber, question: WatchQuestion) {
        self.questions.handle_question(cx, number, question);
    }

    pub fn handle_read(&mut self, cx: &mut Context<'_>, is_applied: bool) {
        self.questions.handle_read(cx, is_applied);
    }

    pub fn handle_answer(&mut self, cx: &Context<'_>, number: CallNumber, result: CallResult) {
        let Some(asked) = self.questions.asked.remove(&number) else {
            return debug!(call = number.0, "An answer of another group is obsolete");
        };
        let states = match result {
            Ok(RoutedAnswer::Watches(states)) if states.iter().map(|(place, _)| place).eq(&asked.places) => {
                states
            }
            other => {
                debug!(subscription = %asked.id, group = %asked.group, failure = ?other.err(), "A group has not answered a list");
                return self.questions.failed.push_back((cx.now.monotonic + RETRY_AFTER_FAILURE, asked));
            }
        };
        let Some(list) = self.lists.get_mut(&asked.id).filter(|list| list.generation == asked.generation)
        else {
            return;
        };
        for (place, state) in states {
            list.awaited.remove(&place);
            // A watch that became stale meanwhile may have lost its right.
            if let Some(state) = state.filter(|_| !list.stale.contains(&place)) {
                list.set_state(place, state);
            }
        }
        self.woken.insert(asked.id);
    }

    pub(super) fn tick_questions(&mut self, cx: &mut Context<'_>) {
        self.questions.answer_due(cx);
        while self.questions.failed.front().is_some_and(|(at, _)| *at <= cx.now.monotonic)
            && let Some((_, asked)) = self.questions.failed.pop_front()
        {
            self.ask_again(asked);
        }
    }

    /// Gives up the questions to a group whose feed has begun again. Their answers may come from a replica that is behind that feed.
    pub(super) fn ask_group_again(&mut self, group: GroupId) {
        let open: Vec<_> = self.questions.asked.extract_if(.., |_, asked| asked.group == group).collect();
        for (_, asked) in open {
            self.ask_again(asked);
        }
        for (at, asked) in std::mem::take(&mut self.questions.failed) {
            if asked.group == group {
                self.ask_again(asked);
            } else {
                self.questions.failed.push_back((at, asked));
            }
        }
    }

    fn ask_again(&mut self, Asked { id, generation, places, .. }: Asked) {
        let Some(list) = self.lists.get_mut(&id).filter(|list| list.generation == generation) else { return };
        for place in places {
            list.awaited.remove(&place);
            list.mark(place);
        }
        self.woken.insert(id);
    }
}

fn answer(cx: &mut Context<'_>, number: CallNumber, question: WatchQuestion) {
    let WatchQuestion { subscription, addresses, watches, .. } = question;
    let has_booted = cx.shard.has_booted(cx.config.node, cx.config.incarnation);
    let mut states = Vec::with_capacity(watches.len());
    for (place, main, billing) in watches {
        let is_known = has_booted && !cx.shard.has_moved(Slot::of(&main));
        let state =
            is_known.then(|| watch::state(cx, &subscription.dialog, &addresses, main.as_str(), billing));
        states.push((place, state));
    }
    cx.outbox.answer(number, Ok(RoutedAnswer::Watches(states)));
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::agent::driver::Input;
    use crate::agent::testing::{Manager, config, now};
    use crate::config::AgentConfig;
    use crate::exchange::{FromRouter, ToRouter, WatchState};
    use crate::values::Now;

    #[test]
    fn a_list_waits_longer_for_a_silent_group_after_a_takeover_than_when_it_is_new() {
        let has_notified = |manager: &mut Manager, time| {
            run_at(manager, time);
            manager.sent.contains("fullState=\"true\"")
        };
        let mut first = owner_of_list();

        let mut next = Manager::start(without_alice(9), Some(&first));

        assert_eq!([0, 1_500, 2_500].map(|time| has_notified(&mut first, time)), [false, false, true]);
        assert_eq!([0, 7_500, 8_500].map(|time| has_notified(&mut next, time)), [false, false, true]);
    }

    #[test]
    fn the_new_owner_of_a_list_asks_other_groups_only_after_the_lease_that_the_cluster_names() {
        let config = AgentConfig { former_lease: Duration::from_millis(1_400), ..without_alice(9) };

        let mut next = Manager::start(config, Some(&owner_of_list()));

        let has_asked = [0, 1_300, 1_400].map(|time| {
            run_at(&mut next, time);
            next.routed.iter().any(|routed| matches!(routed, ToRouter::Call(_, _, RoutedCall::Watches(_))))
        });
        assert_eq!(has_asked, [false, false, true]);
    }

    #[test]
    fn the_wait_for_another_group_counts_from_the_question_even_if_that_is_late() {
        let config = AgentConfig { former_lease: Duration::from_millis(1_400), ..without_alice(9) };

        let mut next = Manager::start(config, Some(&owner_of_list()));

        let has_notified = [0, 9_000, 17_500].map(|time| {
            run_at(&mut next, time);
            next.sent.contains("fullState=\"true\"")
        });
        assert_eq!(has_notified, [false, false, true]);
    }

    #[test]
    fn a_question_is_repeated_some_time_after_a_failure_or_an_answer_about_other_watches() {
        let unasked = RoutedAnswer::Watches(vec![(999, Some(WatchState::Pending))]);
        for result in [Err(CallFailure::Overloaded), Ok(unasked)] {
            let mut owner = owner_of_list();
            let Some(ToRouter::Call(_, number, _)) = owner.routed.pop() else { panic!("no question") };

            owner.receive(FromRouter::Answer(number, result));

            let questions = [1_000, 2_000].map(|time| {
                run_at(&mut owner, time);
                owner.routed.len()
            });
            assert_eq!(questions, [0, 1]);
        }
    }

    #[test]
    fn a_replica_reads_the_log_once_before_it_answers_a_new_listener() {
        let Some(ToRouter::Call(_, number, RoutedCall::Watches(mut question))) = owner_of_list().routed.pop()
        else {
            panic!("no question")
        };
        question.needs_read = false;
        let mut replica = Manager::start(config(false), None);
        replica.receive(FromRouter::BeginAgain);

        for reads in [1, 0] {
            let before = replica.agent.applied();
            replica.receive(FromRouter::Call(number, RoutedCall::Watches(question.clone())));

            assert_matches!(replica.routed.pop(), Some(ToRouter::Answer(_, Ok(_))));
            assert_eq!(replica.agent.applied() - before, reads);
        }
    }

    #[test]
    fn a_replica_without_a_lease_answers_at_once_after_a_recent_entry_and_otherwise_after_a_read() {
        let Some(ToRouter::Call(_, number, RoutedCall::Watches(mut question))) = owner_of_list().routed.pop()
        else {
            panic!("no question")
        };
        question.needs_read = false;
        for (age, reads) in [(MAX_ENTRY_AGE, 0), (Lifetime(MAX_ENTRY_AGE.0 + 1), 1)] {
            let mut replica = Manager::start(config(false), None);
            let before = replica.agent.applied();
            let log = replica.with_context(|cx| cx.shard.stamp()) + age;
            let held_down = Now { log, lease: Instant(0), ..now() };

            let call = FromRouter::Call(number, RoutedCall::Watches(question.clone()));
            replica.agent.handle(Input::Router(call), held_down);
            replica.perform_at(held_down);

            assert_matches!(replica.routed.pop(), Some(ToRouter::Answer(_, Ok(_))), "after {age:?}");
            assert_eq!(replica.agent.applied() - before, reads);
        }
    }

    fn without_alice(incarnation: u64) -> AgentConfig {
        let slots = config(false).initial_slots.with_moved([(Slot::of_text("alice@lab.test"), GroupId(2))]);
        AgentConfig { initial_slots: slots, incarnation, ..config(false) }
    }

    fn owner_of_list() -> Manager {
        let headers = "P-Asserted-Identity: <sip:bob@lab.test>\r\nRequire: recipient-list-subscribe\r\nSupported: eventlist\r\n\
                       Content-Type: application/resource-lists+xml\r\nContent-Disposition: recipient-list\r\n";
        let list = "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\">\
                    <list><entry uri=\"sip:alice@lab.test\"/></list></resource-lists>";
        let mut owner = Manager::start(without_alice(8), None);
        assert_eq!(owner.request("SUBSCRIBE sip:rls@lab.test", headers, list), 200);
        owner
    }

    fn run_at(manager: &mut Manager, time: u64) {
        let later = Now { monotonic: Instant(time), ..now() };
        manager.agent.handle_timeout(later, None);
        manager.perform_at(later);
    }
}
