//! Where each group is, as one manager sees it, and which group gets a SIP message.

use std::collections::BTreeMap;

use placement::topology::GroupReplicas;
use placement::{GroupId, NodeId, Slot, SlotTable, Topology};
use sip::Message;
use sip::remote::SubscriberTag;

/// A value that the shell may copy to its threads, so that a request for a group at this manager does not pass the router.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupRoutes {
    pub slots: SlotTable,
    /// Has each group of `slots`.
    pub locations: BTreeMap<GroupId, GroupLocation>,
    /// The managers hold different groups, so these can fail one by one.
    pub is_placed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupLocation {
    /// The agent at this manager gets requests and calls, and is the source of the feed.
    Here(AgentState),
    /// A replica at another manager does all that. `is_reached`: a stream to such a replica is open.
    Elsewhere { is_reached: bool },
    /// As `Elsewhere`, but an agent here notifies the subscriptions that it owns: the group arrives or leaves, or this replica has no vote.
    Both { agent: AgentState, is_reached: bool },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgentState {
    /// Until then its inputs wait.
    pub has_started: bool,
    /// It accepts requests, or keeps them while it opens.
    pub serves: bool,
    /// A split has just made the group.
    pub is_opening: bool,
    /// It has had the lists of the other groups, so it can tell a list from a user.
    pub is_ready: bool,
}

/// Where the shell passes a SIP message of a dispatcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SipRoute {
    Agent(GroupId),
    /// To [`Router::request`](crate::Router::request).
    Router(GroupId),
}

impl GroupLocation {
    pub fn is_here(self) -> bool {
        matches!(self, Self::Here(_))
    }

    pub fn agent(self) -> Option<AgentState> {
        match self {
            Self::Here(agent) | Self::Both { agent, .. } => Some(agent),
            Self::Elsewhere { .. } => None,
        }
    }

    /// Returns whether the requests of this manager for the group are served.
    pub fn is_served(self) -> bool {
        match self {
            Self::Here(agent) => agent.serves,
            Self::Elsewhere { is_reached } | Self::Both { is_reached, .. } => is_reached,
        }
    }
}

impl GroupRoutes {
    /// Returns `None` if no agent here can have caused a response, or can answer a request without a presentity.
    pub fn destination(
        &self,
        message: &Message,
        domains: &[String],
        voicemail_code: &str,
    ) -> Option<SipRoute> {
        // With one group, which is the default, only the agent parses the headers.
        if self.has_only_one_group() {
            return self.locations.keys().next().copied().map(SipRoute::Agent);
        }
        let to_agent = |group| self.agent(group).map(|_| SipRoute::Agent(group));
        if !message.is_request() {
            return to_agent(group_of_branch(message.branch()?)?);
        }
        if let Some(subscriber) = SubscriberTag::of(message).and_then(|tag| to_agent(GroupId(tag.group))) {
            return Some(subscriber);
        }
        let Some(slot) = presence_agent::slot_of_request(message, domains, voicemail_code) else {
            return self.group_for_pings().map(SipRoute::Agent);
        };
        let group = self.slots.group_of(slot);
        Some(if self.is_here(group) { SipRoute::Agent(group) } else { SipRoute::Router(group) })
    }

    /// Returns whether the router may have streams, or has an agent that waits for lists.
    pub fn needs_ticks(&self) -> bool {
        let is_settled = |location: &GroupLocation| matches!(location, GroupLocation::Here(agent) if agent.is_ready || !agent.serves);
        self.is_placed || !self.locations.values().all(is_settled)
    }

    /// Returns whether the cluster has one group, of which every manager has a replica.
    fn has_only_one_group(&self) -> bool {
        self.locations.len() == 1 && !self.is_placed
    }

    pub fn location(&self, group: GroupId) -> Option<GroupLocation> {
        self.locations.get(&group).copied()
    }

    pub fn is_here(&self, group: GroupId) -> bool {
        self.location(group).is_some_and(GroupLocation::is_here)
    }

    pub fn agent(&self, group: GroupId) -> Option<AgentState> {
        self.location(group)?.agent()
    }

    /// Returns the groups that other managers serve for this one.
    pub fn remote_groups(&self) -> impl Iterator<Item = GroupId> {
        self.locations.keys().copied().filter(|group| !self.is_here(*group))
    }

    /// Returns whether all groups that are here serve, and the catalogue has arrived.
    pub fn serves_all(&self) -> bool {
        let has_catalogue = !self.is_placed || self.catalogue_agent().is_some_and(|agent| agent.is_ready);
        has_catalogue && self.locations.values().all(|location| !location.is_here() || location.is_served())
    }

    /// Returns whether this manager serves the catalogue, in a cluster whose groups can fail one by one.
    pub fn serves_some(&self) -> bool {
        self.is_placed && self.catalogue_agent().is_some_and(|agent| agent.is_ready && agent.serves)
    }

    pub fn reaches_replicas(&self) -> bool {
        self.locations.values().all(|location| location.is_here() || location.is_served())
    }

    /// Returns whether this manager serves, but finds no majority of this group. A request about many users then goes on without the group.
    pub fn is_lost(&self, group: GroupId) -> bool {
        !self.location(group).is_some_and(GroupLocation::is_served) && self.serves_some()
    }

    /// Returns whether the agent of a group at `node` asks the dispatchers to use other managers.
    pub fn is_withdrawn(&self, topology: &Topology, node: NodeId, group: GroupId) -> bool {
        if topology.standby.contains(&node) {
            return true;
        }
        let replicas = topology.replicas_of(group);
        // The users of such a group have no other manager to go to, and pings reach the group of the catalogue.
        if replicas.is_some() && group != self.catalogue_group() {
            return false;
        }
        if topology.is_placed() && !self.agent(group).is_some_and(|agent| agent.is_ready) {
            return true;
        }
        // New managers serve only once they have the catalogue, so a leaving manager serves until a manager that stays holds the group.
        let stays = |node: &NodeId| !topology.withdrawn.contains_key(node);
        let is_handed_over =
            |replicas: &GroupReplicas| !replicas.is_moving() && replicas.voters.iter().any(stays);
        !stays(&node) && replicas.is_none_or(is_handed_over)
    }

    /// Prefers a group that does not serve, so that a ping is refused unless all groups serve. Where groups fail one by one, the group of
    /// the catalogue answers; while that group has no majority, any group that can serve with its present copy of the catalogue.
    fn group_for_pings(&self) -> Option<GroupId> {
        let agents = self.locations.iter().filter_map(|(group, location)| Some((*group, location.agent()?)));
        let mut started = agents.filter(|(_, agent)| agent.has_started);
        if self.is_placed {
            let catalogue = self.catalogue_agent()?;
            if catalogue.is_ready
                && !catalogue.serves
                && let Some((group, _)) = started.find(|(_, agent)| agent.is_ready && agent.serves)
            {
                return Some(group);
            }
            return Some(self.catalogue_group());
        }
        started.min_by_key(|(_, agent)| agent.serves).map(|(group, _)| group)
    }

    fn catalogue_group(&self) -> GroupId {
        self.slots.group_of(Slot::of(&catalogue::catalogue_key()))
    }

    fn catalogue_agent(&self) -> Option<AgentState> {
        self.agent(self.catalogue_group()).filter(|agent| agent.has_started)
    }
}

/// Returns the group in a branch made by an agent.
fn group_of_branch(branch: &str) -> Option<GroupId> {
    let (group, _) = branch.strip_prefix("z9hG4bK")?.split_once('-')?;
    group.parse().ok().map(GroupId)
}

#[cfg(test)]
mod tests {
    use placement::ClusterId;
    use placement::topology::Withdrawal;

    use super::*;

    #[test]
    fn another_group_answers_pings_only_while_the_catalogue_has_lost_its_majority() {
        let mut routes =
            GroupRoutes { slots: SlotTable::round_robin(1), locations: BTreeMap::new(), is_placed: true };
        let here = |serves, is_ready| {
            GroupLocation::Here(AgentState { has_started: true, serves, is_opening: false, is_ready })
        };

        let answering = [here(false, false), here(true, true), here(false, true)].map(|catalogue| {
            routes.locations = [(GroupId(1), catalogue), (GroupId(2), here(true, true))].into();
            routes.group_for_pings()
        });

        assert_eq!(answering, [1, 1, 2].map(|group| Some(GroupId(group))));
    }

    #[test]
    fn leaving_managers_serve_until_one_that_stays_has_the_catalogue() {
        let slots = SlotTable::round_robin(1);
        let mut topology = Topology::initial(ClusterId(1), slots.clone(), [].into());
        topology.withdrawn = [1, 2, 3].map(|node| (NodeId(node), Withdrawal::Removed)).into();
        let here = GroupLocation::Here(AgentState { is_ready: true, ..AgentState::default() });
        let routes = GroupRoutes { slots, locations: [(GroupId(1), here)].into(), is_placed: true };
        let mut withdraws = |voters: [u64; 3], moving_since| {
            let replicas =
                GroupReplicas { voters: voters.map(NodeId).into(), moving_since, ..GroupReplicas::default() };
            topology.replicas.insert(GroupId(1), replicas);
            routes.is_withdrawn(&topology, NodeId(1), GroupId(1))
        };

        assert!(!withdraws([1, 2, 3], 0));
        assert!(!withdraws([4, 5, 6], 7));
        assert!(withdraws([1, 2, 4], 0));
    }
}
