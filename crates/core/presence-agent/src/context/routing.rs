//! The part of the outbox that goes to the router: requests, calls and answers for other groups, and the feed of this group.

use placement::GroupId;
use proto::v1;

use super::pending::Waiting;
use super::{AgentOutput, Outbox};
use crate::exchange::{CallNumber, CallResult, FeedUpdate, RoutedCall, RoutedRequest, ToRouter};

#[derive(Debug, Default)]
pub(crate) struct Routing {
    /// The cluster has several groups.
    pub has_other_groups: bool,
    /// The router has asked for the feed.
    pub has_listeners: bool,
    /// An answer of billing had an alias, or another group knows of one.
    pub has_met_aliases: bool,
    pub(super) last_call: CallNumber,
}

impl Outbox {
    pub fn pass_request(&mut self, group: GroupId, request: RoutedRequest) {
        self.route(ToRouter::Request(group, request));
    }

    /// Returns the number that the answer will have.
    pub fn call(&mut self, group: GroupId, call: RoutedCall) -> CallNumber {
        self.routing.last_call.0 += 1;
        self.route(ToRouter::Call(group, self.routing.last_call, call));
        self.routing.last_call
    }

    pub fn answer(&mut self, number: CallNumber, result: CallResult) {
        self.route(ToRouter::Answer(number, result));
    }

    /// Adds an update to the feed. Without listeners the update is not even made.
    pub fn publish(&mut self, update: impl FnOnce() -> FeedUpdate) {
        if !self.routing.has_listeners {
            return;
        }
        match self.outputs.back_mut() {
            Some(AgentOutput::Route(ToRouter::Publish(updates))) => updates.push(update()),
            _ => self.route(ToRouter::Publish(vec![update()])),
        }
    }

    pub fn note_alias(&mut self) {
        if !std::mem::replace(&mut self.routing.has_met_aliases, true) {
            self.publish(|| FeedUpdate::HasAliases);
        }
    }

    /// Proposes a new subscription together with the number that its account has in the other groups.
    pub fn propose_counted(&mut self, waiting: Waiting, command: v1::Subscribe, account: u64) {
        let ticket = self.pending.add(waiting);
        self.push(AgentOutput::ProposeCounted { ticket, account, command: Box::new(command) });
    }

    pub fn route(&mut self, message: ToRouter) {
        self.push(AgentOutput::Route(message));
    }
}
