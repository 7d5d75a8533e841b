//! What a driver does in a cluster whose managers hold different groups.

use std::time::Duration;

use cluster::GroupEvents;
use placement::directory::Holders;
use placement::{Directory, GroupId, NodeId};
use presence_agent::api::Counts;
use tokio::time::Instant;

use super::Driver;
use crate::groups::relay::holder::RelaySender;

/// How long an agent that serves waits for the lists of the other groups. One of them may have no majority.
const LISTS_WAIT: Duration = Duration::from_secs(5);

impl Driver {
    /// After any change of the routes an agent of this manager may be new, or may have got the reports of this group from another holder.
    pub(super) fn follow_placement(&mut self) {
        self.shell.record.keep_recent();
        self.set_listeners();
        self.own_listeners().into_iter().for_each(|group| self.agent.introduce(group));
    }

    pub(super) fn add_relay(&mut self, relay: RelaySender, recorded: u64) {
        self.shell.record.keep_recent();
        self.shell.record.report(self.agent.applied());
        self.shell.record.add_relay(relay.clone(), recorded, self.agent.deleted_histories());
        let number = relay.number;
        self.shell.relays.insert(number, relay);
        self.set_listeners();
        self.agent.add_follower(number);
    }

    pub(super) fn drop_closed_relays(&mut self) {
        if self.shell.relays.extract_if(.., |_, relay| relay.is_closed()).count() > 0 {
            self.set_listeners();
        }
    }

    /// Lets the requests of this manager come here once the agent can tell lists from users.
    pub(super) fn note_readiness(&mut self) {
        let lacks_only_lost = self.agent.open_without(|group| self.shell.demux.is_lost(group));
        if self.shell.own.is_ready() || !self.agent.is_serving() {
            return;
        }
        let since = *self.serves_since.get_or_insert_with(Instant::now);
        if self.agent.knows_all_groups() || lacks_only_lost || since.elapsed() >= LISTS_WAIT {
            self.shell.own.set_ready();
            self.follow_directory();
        }
    }

    /// Ends the driver of a group that has moved away.
    pub(super) fn leave(mut self) -> GroupEvents {
        self.shell.own.set_serving(false);
        self.shell.record.report(self.agent.applied());
        self.gauges.show(&Counts::default(), 0);
        let Driver { agent, events, .. } = self;
        allocator::spawn_large(move || drop(agent));
        events
    }

    fn set_listeners(&mut self) {
        let listeners = self.own_listeners().into_iter().chain(self.shell.relays.keys().copied());
        self.agent.set_listeners(listeners.collect());
    }

    fn own_listeners(&self) -> Vec<GroupId> {
        let groups = self.shell.routes.groups.keys().copied();
        groups.filter(|group| *group != self.shell.group.id() && !self.shell.is_relayed()).collect()
    }
}

/// Returns whether a drained or leaving manager may send the dispatchers elsewhere. New managers serve only once they have the roster, so it
/// waits until a manager that stays holds this group.
pub(super) fn may_withdraw(directory: &Directory, group: GroupId, node: NodeId) -> bool {
    let stays = |node: &NodeId| !directory.withdrawn.contains_key(node);
    let is_handed_over = |holders: &Holders| !holders.is_moving() && holders.voters.iter().any(stays);
    !stays(&node) && directory.holders_of(group).is_none_or(is_handed_over)
}

#[cfg(test)]
mod tests {
    use placement::directory::Withdrawal;
    use placement::{ClusterId, SlotTable};

    use super::*;

    #[test]
    fn leaving_managers_serve_until_one_that_stays_has_the_roster() {
        let mut directory = Directory::initial(ClusterId(1), SlotTable::round_robin(1), [].into());
        directory.withdrawn = [1, 2, 3].map(|node| (NodeId(node), Withdrawal::Removed)).into();
        let mut withdraws = |voters: [u64; 3], moving_since| {
            let holders = Holders { voters: voters.map(NodeId).into(), moving_since, ..Holders::default() };
            directory.holders.insert(GroupId(1), holders);
            may_withdraw(&directory, GroupId(1), NodeId(1))
        };

        assert!(!withdraws([1, 2, 3], 0));
        assert!(!withdraws([4, 5, 6], 7));
        assert!(withdraws([1, 2, 4], 0));
    }
}
