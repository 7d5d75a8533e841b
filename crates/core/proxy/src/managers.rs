//! The managers: their ranking for each request, and their health.
//!
//! PUBLISH and REGISTER go to the leader first, which need not send their commands to another manager. With several groups, or without a
//! known leader, the managers are ranked by the presentity. Either way the requests of one presentity stay in order, until a manager is passed
//! over. All other requests are ranked by Call-ID, so a dialog stays at the manager that owns it. The ranking covers all members, whatever
//! their health: a manager that is down is skipped, and gets its requests again when it returns. A manager with a backlog comes after the
//! other replicas: it answers each ping, but so late that every request would go to a second manager, and be processed twice.
//!
//! If the managers hold different groups, the replicas of the request's group come first, and for PUBLISH and REGISTER its planned leader. Any
//! other manager passes the request on to a replica.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::{GroupId, NodeId, PresentityKey, Slot, SlotTable, rendezvous};
pub use sip::control::Pong;
use sip::remote::SubscriberTag;
use sip::{Instant, Message, Method};
use smallvec::SmallVec;

/// The managers of the cluster, with their ranking and health.
#[derive(Default)]
pub struct Managers {
    ranking: Ranking,
    members: Vec<Member>,
    /// Leads all groups, according to its last answer to a ping.
    leader: Option<ManagerId>,
    backlogged: Order,
    placement: Option<Placement>,
}

/// Where the groups are.
#[derive(Clone, Debug, PartialEq)]
pub struct Placement {
    pub slots: SlotTable,
    /// By [`rendezvous::rank_of`] their names; the first one should lead. Every manager holds the other groups.
    pub holders: BTreeMap<GroupId, Vec<NodeId>>,
}

struct Member {
    manager: ManagerId,
    liveness: Liveness,
    /// Whether the manager was live at the last call of [`Managers::take_newly_live`].
    was_live: bool,
}

impl Managers {
    /// Replaces the managers, each with its name and number. Managers that stay keep their health.
    pub fn replace<'a>(&mut self, managers: impl IntoIterator<Item = (&'a str, ManagerId)>) {
        let managers: Vec<_> = managers.into_iter().take(ManagerId::MAX).collect();
        let is_member = |manager| managers.iter().any(|(_, member)| *member == manager);
        self.members.retain(|member| is_member(member.manager));
        self.backlogged.retain(|manager| is_member(*manager));
        for (_, manager) in &managers {
            if self.members.iter().all(|member| member.manager != *manager) {
                self.members.push(Member {
                    manager: *manager,
                    liveness: Liveness::default(),
                    was_live: false,
                });
            }
        }
        self.ranking = Ranking::new(managers);
    }

    pub fn set_placement(&mut self, placement: Option<Placement>) {
        self.placement = placement;
    }

    /// Returns all managers in the order in which a request tries them.
    pub fn order(&self, request: &Message) -> Order {
        let mut order = self.ranking.order(request);
        // The sorts are stable, so the managers keep their ranking and a dialog stays at one of them.
        order.sort_by_key(|manager| self.backlogged.contains(manager));
        let replicas = self.replicas_for(request).unwrap_or_default();
        if !replicas.is_empty() {
            order.sort_by_key(|manager| !replicas.contains(manager));
        }
        let first = match request.method() {
            Method::Publish | Method::Register => {
                replicas.first().copied().or(self.leader).filter(|leader| !self.backlogged.contains(leader))
            }
            _ => self.subscriber(request),
        };
        if let Some(first) = order.iter().position(|manager| Some(*manager) == first) {
            order[..=first].rotate_right(1);
        }
        order
    }

    /// Returns the manager that has subscribed for this NOTIFY, if it is connected.
    pub fn subscriber(&self, request: &Message) -> Option<ManagerId> {
        let manager = self.ranking.manager(NodeId(SubscriberTag::of(request)?.manager))?;
        self.members
            .iter()
            .any(|member| member.manager == manager && member.liveness.is_connected)
            .then_some(manager)
    }

    /// Returns the health of each manager. A manager whose last answer is older than `limit` is not live.
    pub fn healths(&self, limit: Duration, now: Instant) -> ManagerHealths {
        self.members.iter().map(|member| (member.manager, member.liveness.health(limit, now))).collect()
    }

    /// Returns when a manager last answered a ping on its present connection.
    pub fn last_answer(&self, manager: ManagerId) -> Option<Instant> {
        let member = self.members.iter().find(|member| member.manager == manager)?;
        member.liveness.last_answer.map(|(at, _)| at)
    }

    pub fn connected(&mut self, manager: ManagerId) {
        self.set(manager, |liveness| *liveness = Liveness { is_connected: true, last_answer: None });
    }

    pub fn disconnected(&mut self, manager: ManagerId) {
        self.set(manager, |liveness| *liveness = Liveness::default());
    }

    pub fn answered(&mut self, manager: ManagerId, pong: Pong, now: Instant) {
        if pong == Pong::Leads {
            self.leader = Some(manager);
        } else if self.leader == Some(manager) {
            self.leader = None;
        }
        self.set(manager, |liveness| liveness.last_answer = Some((now, pong != Pong::Declines)));
    }

    pub fn set_backlog(&mut self, manager: ManagerId, has_backlog: bool) {
        self.backlogged.retain(|other| *other != manager);
        self.backlogged.extend(has_backlog.then_some(manager));
    }

    /// Returns the managers that have become live since the last call.
    pub fn take_newly_live(&mut self, limit: Duration, now: Instant) -> Order {
        let newly_live = self.members.iter_mut().filter_map(|member| {
            let is_live = member.liveness.health(limit, now) == ManagerHealth::Live;
            let was_live = std::mem::replace(&mut member.was_live, is_live);
            (is_live && !was_live).then_some(member.manager)
        });
        newly_live.collect()
    }

    /// Returns the replicas of the request's group, its planned leader first; `None` if every manager is a replica or the group is unknown.
    fn replicas_for(&self, request: &Message) -> Option<Order> {
        let placement = self.placement.as_ref()?;
        let group = placement.slots.group_of(slot_of(request)?);
        let ranks = placement.holders.get(&group)?;
        Some(ranks.iter().filter_map(|rank| self.ranking.manager(*rank)).collect())
    }

    fn set(&mut self, manager: ManagerId, change: impl FnOnce(&mut Liveness)) {
        if let Some(member) = self.members.iter_mut().find(|member| member.manager == manager) {
            change(&mut member.liveness);
        }
    }
}

/// Returns the slot that a request most likely concerns. Only managers know aliases, so the slot may be wrong; that costs one more hop.
fn slot_of(request: &Message) -> Option<Slot> {
    let uri = match request.method() {
        Method::Subscribe if let Some(tag) = request.to().ok()?.tag() => return Slot::from_prefix(tag),
        Method::Register => request.to().ok()?.uri,
        Method::Message | Method::Invite | Method::Ack | Method::Bye => request.from().ok()?.uri,
        _ => request.request_uri(),
    };
    PresentityKey::of(uri).as_ref().map(Slot::of)
}

/// Identifies a manager. A number is never reused, so a new manager does not inherit pending requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ManagerId(pub u64);

/// Best first.
pub type Order = SmallVec<ManagerId, 4>;

/// The health of each manager; [`ManagerHealth::Down`] for managers that left.
#[derive(Clone, Debug, Default)]
pub struct ManagerHealths(SmallVec<(ManagerId, ManagerHealth), 8>);

/// The health of a manager, from its connection and its answers to pings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManagerHealth {
    /// The last ping was answered in time with 200.
    Live,
    /// Connected, but the last ping was not answered in time.
    Doubtful,
    /// Not connected, not serving, or no ping answered yet.
    Down,
}

impl ManagerId {
    /// Managers used at most; further members get no requests.
    pub const MAX: usize = 64;
}

impl ManagerHealths {
    pub fn of(&self, manager: ManagerId) -> ManagerHealth {
        let found = self.0.iter().find(|(candidate, _)| *candidate == manager);
        found.map_or(ManagerHealth::Down, |(_, health)| *health)
    }

    pub fn managers(&self) -> impl Iterator<Item = ManagerId> {
        self.0.iter().map(|(manager, _)| *manager)
    }
}

impl FromIterator<(ManagerId, ManagerHealth)> for ManagerHealths {
    fn from_iter<T: IntoIterator<Item = (ManagerId, ManagerHealth)>>(each: T) -> ManagerHealths {
        ManagerHealths(each.into_iter().collect())
    }
}

/// Ranks the managers by rendezvous hashing.
#[derive(Default)]
struct Ranking {
    nodes: Vec<(NodeId, ManagerId)>,
}

impl Ranking {
    /// Ranks by the names, which are the same at every dispatcher. By the numbers, each dispatcher would send a dialog to another manager.
    fn new<'a>(managers: impl IntoIterator<Item = (&'a str, ManagerId)>) -> Ranking {
        Ranking {
            nodes: managers.into_iter().map(|(name, manager)| (rendezvous::rank_of(name), manager)).collect(),
        }
    }

    fn order(&self, request: &Message) -> Order {
        if let [(_, only)] = self.nodes[..] {
            return Order::from([only]);
        }
        let presentity = match request.method() {
            Method::Publish => PresentityKey::of(request.request_uri()),
            Method::Register => request.to().ok().and_then(|to| PresentityKey::of(to.uri)),
            _ => None,
        };
        match presentity {
            Some(presentity) => self.ranked(presentity.as_str().as_bytes()),
            None => self.ranked(request.call_id().as_bytes()),
        }
    }

    fn ranked(&self, key: &[u8]) -> Order {
        let ranked = rendezvous::order(key, self.nodes.iter().map(|(node, _)| *node));
        ranked.into_iter().filter_map(|rank| self.manager(rank)).take(ManagerId::MAX).collect()
    }

    fn manager(&self, rank: NodeId) -> Option<ManagerId> {
        self.nodes.iter().find(|(known, _)| *known == rank).map(|(_, manager)| *manager)
    }
}

/// The connection of a manager and its last answer to a ping.
#[derive(Clone, Copy, Debug, Default)]
struct Liveness {
    is_connected: bool,
    /// Time of the last answer to a ping, and whether it was 200.
    last_answer: Option<(Instant, bool)>,
}

impl Liveness {
    fn health(&self, limit: Duration, now: Instant) -> ManagerHealth {
        match self.last_answer {
            Some((last, true)) if self.is_connected && now - last < limit => ManagerHealth::Live,
            Some((_, true)) if self.is_connected => ManagerHealth::Doubtful,
            _ => ManagerHealth::Down,
        }
    }
}

#[cfg(test)]
mod tests {
    use sip::MessageLimits;

    use super::*;

    const NAMES: [&str; 4] = ["manager-0", "manager-1", "manager-2", "manager-3"];
    const LIMIT: Duration = Duration::from_millis(750);
    const ONE: ManagerId = ManagerId(1);

    #[test]
    fn a_dialog_stays_at_one_manager() {
        let ranking = Ranking::new(numbered(&NAMES));

        let first = ranking.order(&request("SUBSCRIBE", "sip:bob@lab.test", "call-1"));
        let refresh = ranking.order(&request("SUBSCRIBE", "sip:10.0.0.11:7070", "call-1"));

        assert_eq!(first, refresh);
        assert_eq!(first.len(), NAMES.len());
    }

    #[test]
    fn all_spellings_of_a_presentity_go_to_one_manager() {
        let ranking = Ranking::new(numbered(&NAMES));

        let one = ranking.order(&request("PUBLISH", "sip:bob@lab.test", "call-1"));
        let other = ranking.order(&request("PUBLISH", "sip:%62ob@LAB.test:5060;transport=tcp", "call-2"));

        assert_eq!(one, other);
    }

    #[test]
    fn a_registration_goes_to_the_manager_of_the_users_publications() {
        let ranking = Ranking::new(numbered(&NAMES));

        let publish = ranking.order(&request("PUBLISH", "sip:bob@lab.test", "call-1"));
        let register = ranking.order(&request("REGISTER", "sip:lab.test", "call-2"));

        assert_eq!(publish, register);
    }

    #[test]
    fn publications_go_to_the_leader_first_and_dialogs_stay() {
        let mut managers = connected();
        let publish = request("PUBLISH", "sip:bob@lab.test", "call-1");
        let subscribe = request("SUBSCRIBE", "sip:bob@lab.test", "call-1");
        let (ranked, dialog) = (managers.order(&publish), managers.order(&subscribe));
        let leader = *ranked.last().unwrap();

        managers.answered(leader, Pong::Leads, Instant(1));

        assert_eq!(managers.order(&publish)[0], leader);
        assert_eq!(managers.order(&publish)[1..], ranked[..ranked.len() - 1]);
        assert_eq!(managers.order(&subscribe), dialog);
        managers.answered(leader, Pong::Serves, Instant(2));
        assert_eq!(managers.order(&publish), ranked);
    }

    #[test]
    fn a_manager_with_a_backlog_comes_last_until_it_has_caught_up_although_it_leads() {
        for method in ["PUBLISH", "SUBSCRIBE"] {
            let mut managers = connected();
            let request = request(method, "sip:bob@lab.test", "call-1");
            let mut usual = managers.order(&request);
            managers.answered(usual[0], Pong::Leads, Instant(1));

            managers.set_backlog(usual[0], true);
            let with_backlog = managers.order(&request);
            managers.set_backlog(usual[0], false);

            assert_eq!(managers.order(&request), usual);
            usual.rotate_left(1);
            assert_eq!(with_backlog, usual);
        }
    }

    #[test]
    fn the_replicas_of_a_group_come_first_and_for_a_publication_its_leader() {
        let mut managers = connected();
        let holders = [(GroupId(1), [NAMES[3], NAMES[1]].map(rendezvous::rank_of).to_vec())].into();

        managers.set_placement(Some(Placement { slots: SlotTable::round_robin(1), holders }));

        for call in (0..20).map(|number| format!("call-{number}")) {
            let order = |method| managers.order(&request(method, "sip:bob@lab.test", &call));
            let mut dialog = order("SUBSCRIBE");
            dialog[..2].sort();
            assert_eq!(order("PUBLISH")[..2], [ManagerId(4), ManagerId(2)]);
            assert_eq!((&dialog[..2], dialog.len()), (&[ManagerId(2), ManagerId(4)][..], NAMES.len()));
        }
    }

    #[test]
    fn a_publication_for_no_presentity_still_has_an_order() {
        let order = Ranking::new(numbered(&NAMES)).order(&request("PUBLISH", "sip:lab.test", "call-1"));

        assert_eq!(order.len(), NAMES.len());
    }

    #[test]
    fn when_a_manager_leaves_only_its_own_dialogs_move() {
        let left = ["manager-0", "manager-2", "manager-3"];
        let (with, without) = (Ranking::new(numbered(&NAMES)), Ranking::new(numbered(&left)));

        for n in 0..200 {
            let subscribe = request("SUBSCRIBE", "sip:bob@lab.test", &format!("call-{n}"));
            let before = with.order(&subscribe)[0];
            let after = without.order(&subscribe)[0];
            assert!(name(&NAMES, before) == "manager-1" || name(&NAMES, before) == name(&left, after));
        }
    }

    #[test]
    fn the_order_of_the_configuration_does_not_change_the_ranking() {
        let backwards: Vec<_> = NAMES.into_iter().rev().collect();
        let subscribe = request("SUBSCRIBE", "sip:bob@lab.test", "call-1");

        let one = name(&NAMES, Ranking::new(numbered(&NAMES)).order(&subscribe)[0]);
        let other = name(&backwards, Ranking::new(numbered(&backwards)).order(&subscribe)[0]);

        assert_eq!(one, other);
    }

    #[test]
    fn a_manager_is_live_for_750_ms_after_its_answer() {
        let mut managers = connected();

        managers.answered(ONE, Pong::Serves, Instant(1_000));

        assert_eq!(health(&managers, 1_749), ManagerHealth::Live);
        assert_eq!(health(&managers, 1_750), ManagerHealth::Doubtful);
    }

    #[test]
    fn a_new_connection_is_down_until_the_first_answer() {
        let mut managers = connected();
        managers.answered(ONE, Pong::Serves, Instant(1_000));

        managers.connected(ONE);

        assert_eq!(health(&managers, 1_001), ManagerHealth::Down);
    }

    #[test]
    fn a_manager_is_down_when_it_declines_or_loses_its_connection() {
        let changes: [fn(&mut Managers); 2] = [
            |managers| managers.answered(ONE, Pong::Declines, Instant(1_001)),
            |managers| managers.disconnected(ONE),
        ];
        for change in changes {
            let mut managers = connected();
            managers.answered(ONE, Pong::Serves, Instant(1_000));

            change(&mut managers);

            assert_eq!(health(&managers, 1_002), ManagerHealth::Down);
        }
    }

    fn connected() -> Managers {
        let mut managers = Managers::default();
        managers.replace(numbered(&NAMES));
        managers.connected(ONE);
        managers
    }

    fn health(managers: &Managers, now: u64) -> ManagerHealth {
        managers.healths(LIMIT, Instant(now)).of(ONE)
    }

    fn numbered<'a>(names: &[&'a str]) -> Vec<(&'a str, ManagerId)> {
        names.iter().copied().zip((1..).map(ManagerId)).collect()
    }

    fn name<'a>(names: &[&'a str], manager: ManagerId) -> &'a str {
        names[usize::try_from(manager.0 - 1).unwrap()]
    }

    fn request(method: &str, uri: &str, call_id: &str) -> Message {
        let text = format!(
            "{method} {uri} SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1\r\nFrom: <sip:bob@lab.test>;tag=a\r\n\
             To: <sip:bob@lab.test>\r\nCall-ID: {call_id}\r\nCSeq: 1 {method}\r\nContent-Length: 0\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap()
    }
}
