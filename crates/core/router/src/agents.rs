//! An agent at this manager, as its router knows it: whether it serves, and what waits for it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::GroupId;
use presence_agent::Agent;
use presence_agent::exchange::{CallNumber, CallResult, FeedUpdate, FromRouter, RoutedCall, RoutedRequest};
use sip::Instant;

use crate::backlog::Backlog;
use crate::outputs::{Outputs, RouterWakeup};
use crate::routes::{AgentState, GroupRoutes};

/// How long an agent that serves waits for the lists of the other groups. One of these groups may have no majority.
const LISTS_TIMEOUT: Duration = Duration::from_secs(5);
/// The most requests of one poll, and the most calls, so that the log of the group is not delayed.
const MAX_BATCH: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct LocalAgent {
    pub state: AgentState,
    pub requests: VecDeque<RoutedRequest>,
    pub calls: VecDeque<(CallNumber, RoutedCall)>,
    group: GroupId,
    answers: Vec<(CallNumber, CallResult)>,
    /// By the group whose feed it is.
    backlogs: BTreeMap<GroupId, Backlog>,
    must_begin_again: bool,
    /// The end of [`LISTS_TIMEOUT`].
    ready_at: Option<Instant>,
}

/// What the shell reports of an agent whenever it differs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgentStatus {
    pub serves: bool,
    pub is_opening: bool,
    /// It has the lists of all other groups for which it waits.
    pub has_lists: bool,
}

impl AgentStatus {
    /// Also lets a new group open without the lists of lost groups.
    pub fn of(agent: &mut Agent, routes: &GroupRoutes) -> AgentStatus {
        let lacks_only_lost = agent.open_without(|group| routes.is_lost(group));
        AgentStatus {
            serves: agent.is_serving(),
            is_opening: agent.is_opening(),
            has_lists: lacks_only_lost || agent.knows_all_groups(),
        }
    }
}

impl LocalAgent {
    pub fn new(group: GroupId, state: AgentState) -> LocalAgent {
        LocalAgent { state, group, ..LocalAgent::default() }
    }

    pub fn set_status(&mut self, status: AgentStatus, now: Instant) {
        self.state.serves = status.serves || status.is_opening;
        self.state.is_opening = status.is_opening;
        if status.serves {
            self.state.is_ready |= status.has_lists;
            self.ready_at.get_or_insert(now + LISTS_TIMEOUT);
        }
    }

    pub fn handle_tick(&mut self, now: Instant) {
        self.state.is_ready |= self.state.serves && self.ready_at.is_some_and(|at| at <= now);
    }

    pub fn push_answer(&mut self, number: CallNumber, result: CallResult, outputs: &mut Outputs) {
        self.answers.push((number, result));
        self.wake(outputs);
    }

    pub fn push_updates<'a>(
        &mut self,
        source: GroupId,
        updates: impl Iterator<Item = &'a FeedUpdate>,
        outputs: &mut Outputs,
    ) {
        let backlog = self.backlog(source);
        updates.for_each(|update| backlog.push(update));
        if !backlog.is_empty() {
            self.wake(outputs);
        }
    }

    pub fn backlog(&mut self, source: GroupId) -> &mut Backlog {
        self.backlogs.entry(source).or_default()
    }

    /// Asks the agent for its whole feed.
    pub fn begin_again(&mut self, outputs: &mut Outputs) {
        self.must_begin_again = true;
        self.wake(outputs);
    }

    pub fn poll(&mut self, outputs: &mut Outputs) -> Vec<FromRouter> {
        let mut inputs = Vec::new();
        if std::mem::take(&mut self.must_begin_again) {
            inputs.push(FromRouter::BeginAgain);
        }
        // All answers precede the feeds: a list relies on an answer to include each change that was reported before that answer.
        inputs.extend(self.answers.drain(..).map(|(number, result)| FromRouter::Answer(number, result)));
        for (source, backlog) in &mut self.backlogs {
            inputs.extend(backlog.take_piece().map(|piece| FromRouter::Feed(*source, piece)));
        }
        inputs.extend(batch(&mut self.calls).map(|(number, call)| FromRouter::Call(number, call)));
        inputs.extend(batch(&mut self.requests).map(FromRouter::Request));
        let is_drained = self.calls.is_empty()
            && self.requests.is_empty()
            && self.backlogs.values().all(Backlog::is_empty);
        if !is_drained {
            self.wake(outputs);
        }
        inputs
    }

    pub fn wake(&self, outputs: &mut Outputs) {
        outputs.wake(RouterWakeup::Agent(self.group));
    }
}

/// Takes the first items of a queue.
pub(crate) fn batch<T>(queue: &mut VecDeque<T>) -> impl Iterator<Item = T> {
    queue.drain(..queue.len().min(MAX_BATCH))
}
