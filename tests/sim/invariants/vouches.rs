//! A phone is served only over a flow that the PBX has accepted, and for as long as the PBX keeps its binding.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use presence_agent::shard::route_flow;
use sip::{Message, Name};

use super::{Check, Rule};
use crate::coverage::Seen;
use crate::names::{Address, USERS, User, summary};
use crate::workloads::vouching::{DeskAction, STEADY_USERS};
use crate::world::{ACTIONS, World};

/// In ms after the last action: the lifetime of a binding, and the delay of expiry after an outage.
const SETTLED_WITHIN: u64 = 90_000;

impl World {
    /// Checks a message that an agent sends.
    pub fn check_sent_to_desk(&mut self, message: &Message) -> Check {
        let Some(request) = self.office.requests.get_mut(message.call_id()) else { return Ok(()) };
        let is_entitled = match request.action {
            DeskAction::Register(_) => return Ok(()),
            DeskAction::Watch => self.office.accepted.contains(&request.flow.remote),
            DeskAction::Intrude => false,
        };
        let is_last =
            message.text(Name::SubscriptionState).is_some_and(|state| state.starts_with("terminated"));
        match message.status() {
            None | Some(200..300) if !is_entitled => {
                return Rule::OnlyPermittedReaders
                    .broken("a flow without a vouch is served", summary(message));
            }
            None if is_last && request.user < STEADY_USERS => {
                return Rule::LastState.broken("a subscription ends before its vouch", summary(message));
            }
            Some(403) => return Rule::AnswerIsTrue.broken("a desk phone would give up", summary(message)),
            None if is_last => self.seen.count(Seen::VouchEnded),
            Some(200) if request.was_unvouched => self.seen.count(Seen::VouchAwaited),
            Some(200) => self.seen.count(Seen::VouchAccepted),
            Some(480) => request.was_unvouched = true,
            _ => {}
        }
        Ok(())
    }

    pub fn inspect_vouches(&mut self) {
        let result =
            self.check_recovered().and_then(|()| (0..USERS).try_for_each(|user| self.check_desk(user)));
        if result.is_err() && self.now < ACTIONS.end + SETTLED_WITHIN {
            return self.after(500, World::inspect_vouches);
        }
        self.report_check(result);
        self.invariants.is_settled = true;
    }

    /// Returns the sockets to which the committed subscriptions of a user lead.
    pub fn watching_sockets(&self, user: User) -> BTreeSet<SocketAddr> {
        let watcher = Address::Main(user).key();
        let all = self.groups.iter().flat_map(|group| group.committed.shard().subscriptions());
        let own = all.filter(|(_, subscription)| {
            subscription.is_live() && subscription.dialog.watcher() == watcher.as_str()
        });
        own.filter_map(|(_, subscription)| Some(route_flow(subscription.dialog.route_set().next()?)?.remote))
            .collect()
    }

    fn check_desk(&self, user: User) -> Check {
        let desk = &self.office.desks[user];
        let address = Address::Main(user);
        let sockets = self.watching_sockets(user);
        if let Some(socket) = sockets.iter().find(|socket| !desk.is_on || **socket != desk.flow.remote) {
            return Rule::RightsEnd
                .broken("a subscription outlasts its vouch", format!("{address} at {socket}"));
        }
        if desk.is_on && (sockets.is_empty() || self.catalogue().present(address.key().as_str()).is_none()) {
            return Rule::LastState.broken("a registered phone is not served", address);
        }
        Ok(())
    }
}
