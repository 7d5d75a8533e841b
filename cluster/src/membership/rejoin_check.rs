//! Decides whether a member of a cluster may start or continue.
//!
//! A member can start without answers from others: its disk has all it needs. An answer may show that its id was
//! replaced or removed, that its data folder is an old copy, or that the others belong to another cluster. A member
//! whose id was replaced joins again with a new one, unless an operator removed it. So does an old copy, if the others can admit it.
//!
//! A founder whose bootstrap is not committed waits for a majority of the founders. If too many founders lost their
//! data for that, nothing can have been committed, and it starts over with a new id.
//!
//! A restored cluster does not begin while a majority of the lost one answers. Once it has begun, members of the lost one set
//! their data aside and join it.
//!
//! A value: the answers of the other nodes are an argument.

use std::time::Duration;

use placement::topology::SITE_LEVEL;
use placement::{ClusterId, NodeId, Topology};

use crate::config::Declared;
use crate::membership::bootstrap::{StartRefusal, WaitReason, conflict, missing, removal};
use crate::membership::node_info::{Answer, NodeInfo, info_of, newest_topology, recency};
use crate::membership::releases;
use crate::membership::succession::{has_majority, successor, without_lost};

/// Four attempts to reach another site. A promoted site is busy, and its managers restart.
const STANDBY_WAIT: Duration = crate::config::FAR_WAIT.saturating_mul(4);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RejoinAction {
    Continue,
    Wait(WaitReason),
    /// The bootstrap of this cluster can never be completed.
    StartOver(ClusterId),
    /// The id was replaced, or the data is outdated: set the data aside and join with another id.
    UseNewId(StartRefusal),
    Refuse(StartRefusal),
}

/// When the check is made: before other nodes can have seen this start, or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Start,
    Running,
}

/// Decides from the answers; `own` is the newest topology on this node's disk.
pub fn decide(
    me: &NodeInfo,
    own: &Topology,
    declared: &Declared,
    answers: &[Answer],
    phase: Phase,
) -> RejoinAction {
    if let Some(action) = after_restore(me, own, answers, phase) {
        return action;
    }
    let answers = &without_lost(answers, Some(own.cluster));
    let newest =
        newest_topology(answers, own.cluster).filter(|theirs| recency(theirs) > recency(own)).unwrap_or(own);
    if let Some(refusal) = conflict(me, answers) {
        return RejoinAction::Refuse(refusal);
    }
    if newest.standby.contains(&me.id) && !own.standby.contains(&me.id) && has_forked(own, newest) {
        let refusal = StartRefusal::MissedSwitchover(me.name.clone());
        return match phase {
            Phase::Start => RejoinAction::UseNewId(refusal),
            Phase::Running => RejoinAction::Refuse(refusal),
        };
    }
    match (removal(me, newest), phase) {
        (None, _) => {}
        (Some(StartRefusal::Removed(name)), Phase::Start) => {
            return RejoinAction::Wait(WaitReason::NameRemoved(name));
        }
        (Some(refusal), Phase::Start) => return RejoinAction::UseNewId(refusal),
        (Some(refusal), Phase::Running) => return RejoinAction::Refuse(refusal),
    }
    if newest.level > me.supports {
        return RejoinAction::Refuse(StartRefusal::OldBuild { needed: newest.level, ours: me.supports });
    }
    if let Some(refusal) = old_copy(me, own, newest, phase) {
        // Without such a majority no new member is admitted, and this copy may be needed for a restore.
        if phase == Phase::Start && has_newer_majority(me, own, newest, answers) {
            return RejoinAction::UseNewId(refusal);
        }
        return RejoinAction::Refuse(refusal);
    }
    if let Err(old) = releases::check(me.supports, Some(newest), answers.iter().filter_map(Answer::expected))
    {
        return RejoinAction::Refuse(StartRefusal::OldMember(old));
    }
    if let Some(refusal) = other_site(me, newest, declared).filter(|_| phase == Phase::Start) {
        return RejoinAction::Refuse(refusal);
    }
    if newest.is_bootstrapped() {
        other_cluster(newest, declared, answers, phase).map_or(RejoinAction::Continue, RejoinAction::Refuse)
    } else {
        founder_action(me, newest, answers, phase)
    }
}

/// Returns why a member of the serving site delays its start: a standby that does not answer may have been promoted.
pub fn wait_for_standbys(
    me: &NodeInfo,
    own: &Topology,
    answers: &[Answer],
    waited: Duration,
) -> Option<WaitReason> {
    // During a switchover a voter may have agreed to a promotion. It must start, or no command could withdraw its agreement.
    if own.standby.contains(&me.id) || me.agreed_founder.is_some() {
        return None;
    }
    // This wait has no limit: the founder's return would discard all changes that this site accepts until then.
    if let Some(founder) = silent_founder(me, own, answers) {
        return Some(WaitReason::Promotion(founder));
    }
    let standbys = own.standby.iter().map(|node| own.name_of(*node));
    let silent = standbys.filter(|name| info_of(answers, name).is_none());
    let silent: Vec<_> = silent.filter_map(|name| missing(answers, &name)).collect();
    (waited < STANDBY_WAIT && !silent.is_empty()).then_some(WaitReason::NoAnswer(silent))
}

/// Returns the name of a member that does not answer, and to whose promotion another member has agreed.
fn silent_founder(me: &NodeInfo, own: &Topology, answers: &[Answer]) -> Option<String> {
    let founders = answers.iter().filter_map(|answer| answer.expected()?.agreed_founder);
    let members = founders.filter(|founder| *founder != me.id && own.members.contains_key(founder));
    members.map(|founder| own.name_of(founder)).find(|name| info_of(answers, name).is_none())
}

/// Decides between a restored cluster and the one that it came from, if this node and an answer belong to such a pair.
fn after_restore(me: &NodeInfo, own: &Topology, answers: &[Answer], phase: Phase) -> Option<RejoinAction> {
    if let Some(theirs) = successor(own.cluster, answers) {
        let refusal = StartRefusal::Replaced { ours: own.cluster, theirs };
        return Some(match phase {
            Phase::Start => RejoinAction::UseNewId(refusal),
            Phase::Running => RejoinAction::Refuse(refusal),
        });
    }
    if own.is_bootstrapped() || phase == Phase::Running {
        return None;
    }
    let infos = || answers.iter().filter_map(Answer::expected);
    let lost = infos().filter_map(NodeInfo::cluster).find(|theirs| own.cluster.succeeds(*theirs))?;
    let theirs = newest_topology(answers, lost).filter(|theirs| has_majority(theirs, answers))?;
    // A founder that only exited would be started again and again, and replace the cluster with old data at the site's next outage.
    Some(if theirs.id_of(&me.name).is_some_and(|node| theirs.is_promotable(node)) {
        RejoinAction::UseNewId(StartRefusal::SiteReturned(lost))
    } else {
        RejoinAction::Refuse(StartRefusal::NotLost(lost))
    })
}

/// Returns whether `own` is no earlier state of `newest`: it has passed a change of the members without that change, or has a later start.
fn has_forked(own: &Topology, newest: &Topology) -> bool {
    let has_later_start = own.members.iter().any(|(node, ours)| {
        newest.members.get(node).is_some_and(|theirs| theirs.incarnation < ours.incarnation)
    });
    own.members_version < newest.members_version && (own.version >= newest.members_version || has_later_start)
}

/// Returns a refusal if `newest` shows that the data folder is an old copy.
fn old_copy(me: &NodeInfo, own: &Topology, newest: &Topology, phase: Phase) -> Option<StartRefusal> {
    let name = me.name.clone();
    // The only voter saves an admission or a switchover before it shares its vote. With this copy it would elect itself beside the leader.
    let has_shared_vote = newest.members.len() > own.members.len() + 1
        || newest.standby.contains(&me.id) && !newest.is_switching_sites;
    if phase == Phase::Start && own.active().eq([me.id]) && has_shared_vote {
        return Some(StartRefusal::Outgrown(name));
    }
    let latest = newest.members.get(&me.id).map_or(0, |member| member.incarnation);
    let ours = me.incarnation;
    let old = match phase {
        Phase::Start => latest >= ours,
        Phase::Running => latest > ours,
    };
    old.then_some(StartRefusal::OldCopy { name, latest, ours })
}

/// Returns whether a majority of the voters answers with data that is newer than this old copy.
fn has_newer_majority(me: &NodeInfo, own: &Topology, newest: &Topology, answers: &[Answer]) -> bool {
    let is_newer = |node: &NodeId| {
        let info = info_of(answers, &newest.name_of(*node)).filter(|info| info.id == *node);
        let theirs = info.and_then(|info| info.topology.as_ref());
        theirs.is_some_and(|theirs| old_copy(me, own, theirs, Phase::Start).is_some())
    };
    newest.active().filter(is_newer).count() > newest.active().count() / 2
}

/// Returns a refusal if the settings move this member to the other site: it would keep its role, and pass it on to all that join there.
/// A site may be renamed, which removes its old name from the list of members.
fn other_site(me: &NodeInfo, newest: &Topology, declared: &Declared) -> Option<StartRefusal> {
    // The founder of a restored cluster has no site until its first start is committed.
    let joined = &newest.members.get(&me.id).filter(|member| member.incarnation > 0)?.site;
    let has_other_role = |node| newest.standby.contains(node) != newest.standby.contains(&me.id);
    let is_move = declared.members.iter().any(|member| member.site == *joined)
        || newest.members.iter().any(|(node, member)| has_other_role(node) && member.site == me.site);
    (newest.level >= SITE_LEVEL && *joined != me.site && is_move).then(|| StartRefusal::OtherSite {
        name: me.name.clone(),
        joined: joined.clone(),
        set: me.site.clone(),
    })
}

/// Returns a refusal if most declared members belong to another cluster, or at the start to several others, as after a restore on
/// every machine. A minority in another cluster does not stop this node, nor do founders that its cluster has outgrown.
fn other_cluster(
    own: &Topology,
    declared: &Declared,
    answers: &[Answer],
    phase: Phase,
) -> Option<StartRefusal> {
    let info = declared.members.iter().filter_map(|member| info_of(answers, &member.name));
    let strangers: Vec<_> =
        info.filter_map(NodeInfo::cluster).filter(|theirs| *theirs != own.cluster).collect();
    let theirs = *strangers.first()?;
    let counted = strangers.iter().filter(|cluster| **cluster == theirs || phase == Phase::Start);
    let is_majority = counted.count() > declared.members.len() / 2;
    (is_majority && !stands_alone(own, answers))
        .then_some(StartRefusal::AnotherCluster { ours: own.cluster, theirs })
}

/// Returns whether a cluster has a majority without its members that are in other clusters now. One or two managers may be a stray restore.
fn stands_alone(own: &Topology, answers: &[Answer]) -> bool {
    let clusters = own.active().map(|node| info_of(answers, &own.name_of(node)).and_then(NodeInfo::cluster));
    let remaining = clusters.filter(|cluster| cluster.is_none_or(|cluster| cluster == own.cluster)).count();
    remaining > 2 && remaining > own.active().count() / 2
}

fn founder_action(me: &NodeInfo, initial: &Topology, answers: &[Answer], phase: Phase) -> RejoinAction {
    let mut present = 0;
    let mut lost = 0;
    let mut silent = Vec::new();
    for (id, member) in &initial.members {
        match info_of(answers, &member.name) {
            _ if *id == me.id => present += 1,
            // It has a new id or another cluster, so it will never take part in this one.
            Some(info) if info.id != *id || info.cluster().is_some_and(|it| it != initial.cluster) => {
                lost += 1
            }
            Some(_) => present += 1,
            None => silent.extend(missing(answers, &member.name)),
        }
    }
    let majority = initial.members.len() / 2 + 1;
    match phase {
        _ if initial.members.len() - lost < majority => RejoinAction::StartOver(initial.cluster),
        Phase::Start if present < majority => RejoinAction::Wait(WaitReason::NoAnswer(silent)),
        _ => RejoinAction::Continue,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::membership::bootstrap::BootstrapAction;
    use crate::membership::bootstrap::tests::{
        answer_of, bootstrapped, declared, initial, no_answer, node, with,
    };

    #[test]
    fn a_member_starts_without_answers() {
        let topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));

        assert_eq!(at_start("a", 7, &topology, &[no_answer("b"), no_answer("c")]), RejoinAction::Continue);
    }

    #[test]
    fn a_voter_waits_some_seconds_for_a_silent_standby_and_not_for_another_voter() {
        let mut topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        topology.standby.insert(NodeId(9));
        let waits = |of_standby, seconds| {
            let answers = [no_answer("b"), of_standby];
            wait_for_standbys(&node("a", 7), &topology, &answers, Duration::from_secs(seconds)).is_some()
        };

        assert!(waits(no_answer("c"), 5));
        assert!(!waits(no_answer("c"), 6));
        assert!(!waits(answer_of(&with(&node("c", 9), &topology)), 0));
    }

    #[test]
    fn a_voter_waits_for_the_founder_of_an_agreed_promotion_until_it_answers() {
        let mut topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        topology.standby.extend([NodeId(3), NodeId(9)]);
        let reason = |agreed_founder, of_founder| {
            let standby = NodeInfo { agreed_founder, ..with(&node("b", 3), &topology) };
            let answers = [answer_of(&standby), of_founder];
            wait_for_standbys(&node("a", 7), &topology, &answers, Duration::MAX)
        };

        assert_eq!(reason(Some(NodeId(9)), no_answer("c")), Some(WaitReason::Promotion("c".into())));
        assert_eq!(reason(Some(NodeId(9)), answer_of(&node("c", 10))), None, "its disk is empty");
        assert_eq!(reason(None, no_answer("c")), None);
    }

    #[test]
    fn a_voter_that_has_agreed_to_a_promotion_during_a_switchover_does_not_wait_for_the_founder() {
        let topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let agreed =
            |name, id| NodeInfo { agreed_founder: Some(NodeId(9)), ..with(&node(name, id), &topology) };
        let answers = [answer_of(&agreed("b", 3)), no_answer("c")];

        assert_eq!(wait_for_standbys(&agreed("a", 7), &topology, &answers, Duration::ZERO), None);
    }

    #[test]
    fn a_promoted_standby_joins_again_if_the_serving_site_returns_before_the_new_cluster_begins() {
        let (b, c) = (node("b", 3), node("c", 9));
        let mut former = bootstrapped(&initial(1, &[&node("a", 6), &b, &c]));
        former.standby.insert(NodeId(6));
        let promoted = initial(former.cluster.successor(1).0, &[&node("a", 7)]);
        let returned = [answer_of(&with(&b, &former)), answer_of(&with(&c, &former))];

        let joins = RejoinAction::UseNewId(StartRefusal::SiteReturned(former.cluster));
        assert_eq!(at_start("a", 7, &promoted, &returned), joins);
        assert_eq!(at_start("a", 7, &promoted, &returned[..1]), RejoinAction::Continue);
        assert_eq!(at_start("a", 7, &bootstrapped(&promoted), &returned), RejoinAction::Continue);
    }

    #[test]
    fn a_site_can_be_renamed_but_a_member_does_not_start_at_the_other_site() {
        let mut topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        topology.level = SITE_LEVEL;
        topology.standby.insert(NodeId(9));
        topology.members.get_mut(&NodeId(9)).unwrap().site = "far".into();
        topology.members.values_mut().for_each(|member| member.incarnation = 1);
        let starts = |site: &str, listed: &str| {
            let me = NodeInfo { site: site.into(), incarnation: 2, supports: SITE_LEVEL, ..node("a", 7) };
            let mut declared = declared();
            declared.members.iter_mut().for_each(|member| member.site = listed.into());
            decide(&me, &topology, &declared, &[], Phase::Start) == RejoinAction::Continue
        };

        assert!(starts("", "") && starts("renamed", "renamed"));
        assert!(!starts("far", "far"), "the standbys are there");
        assert!(!starts("new", ""), "its former site still exists");
    }

    #[test]
    fn a_replaced_member_uses_a_new_id_at_its_start_and_stops_while_it_runs() {
        let topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let mut newer = topology.clone();
        newer.version = 20;
        newer.gone.insert(NodeId(7), 20);
        let tenure = |newer: &Topology, phase| {
            let answers = [answer_of(&with(&node("b", 3), newer)), no_answer("c")];
            decide(&with(&node("a", 7), &topology), &topology, &declared(), &answers, phase)
        };
        let gone = StartRefusal::Gone { name: "a".into(), id: NodeId(7) };

        assert_eq!(tenure(&newer, Phase::Start), RejoinAction::UseNewId(gone.clone()));
        assert_eq!(tenure(&newer, Phase::Running), RejoinAction::Refuse(gone));
        // An operator removed it.
        newer.barred.insert("a".into(), 20);
        assert_eq!(tenure(&newer, Phase::Start), RejoinAction::Wait(WaitReason::NameRemoved("a".into())));
        assert_eq!(tenure(&newer, Phase::Running), RejoinAction::Refuse(StartRefusal::Removed("a".into())));
    }

    #[test]
    fn an_older_topology_than_our_own_does_not_count() {
        let older = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let mut own = bootstrapped(&initial(1, &[&node("a", 8), &node("b", 3), &node("c", 9)]));
        (own.version, own.gone) = (20, [(NodeId(7), 20)].into());

        let tenure = at_start("a", 8, &own, &[answer_of(&with(&node("b", 3), &older)), no_answer("c")]);

        assert_eq!(tenure, RejoinAction::Continue);
    }

    #[test]
    fn an_old_copy_of_a_folder_is_refused() {
        let mut topology = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3)]));
        let own = topology.clone();
        if let Some(member) = topology.members.get_mut(&NodeId(7)) {
            member.incarnation = 4;
        }
        topology.version = 30;
        let answers = [answer_of(&with(&node("b", 3), &topology))];
        let decide = |incarnation, phase| {
            let me = NodeInfo { incarnation, ..node("a", 7) };
            decide(&me, &own, &declared(), &answers, phase)
        };

        let refused =
            |ours| RejoinAction::Refuse(StartRefusal::OldCopy { name: "a".into(), latest: 4, ours });
        assert_eq!((decide(3, Phase::Start), decide(4, Phase::Start)), (refused(3), refused(4)));
        assert_eq!(
            (decide(5, Phase::Start), decide(4, Phase::Running)),
            (RejoinAction::Continue, RejoinAction::Continue)
        );
        assert_eq!(decide(3, Phase::Running), refused(3));
    }

    #[test]
    fn an_old_copy_joins_as_a_new_member_only_if_a_majority_has_newer_data() {
        let own = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let mut newer = Topology { version: 30, ..own.clone() };
        newer.members.get_mut(&NodeId(7)).unwrap().incarnation = 2;
        let beside = |third| at_start("a", 7, &own, &[answer_of(&with(&node("b", 3), &newer)), third]);

        let old = StartRefusal::OldCopy { name: "a".into(), latest: 2, ours: 2 };
        assert_eq!(beside(answer_of(&with(&node("c", 9), &newer))), RejoinAction::UseNewId(old.clone()));
        assert_eq!(beside(answer_of(&with(&node("c", 9), &own))), RejoinAction::Refuse(old.clone()));
        assert_eq!(beside(no_answer("c")), RejoinAction::Refuse(old));
    }

    #[test]
    fn a_copy_from_the_time_of_a_single_manager_joins_the_grown_cluster_as_a_new_member() {
        let nodes = [node("a", 7), node("b", 3), node("c", 9)];
        let alone = bootstrapped(&initial(1, &[&nodes[0]]));
        let grown = Topology { version: 30, ..bootstrapped(&initial(1, &nodes.each_ref())) };
        let answers = [1, 2].map(|at| answer_of(&with(&nodes[at], &grown)));

        let joins = RejoinAction::UseNewId(StartRefusal::Outgrown("a".into()));
        assert_eq!(at_start("a", 7, &alone, &answers), joins);
    }

    #[test]
    fn a_site_that_has_served_on_disks_from_before_a_switchover_gives_way() {
        let founded = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let before = Topology { version: 10, members_version: 10, standby: [NodeId(9)].into(), ..founded };
        let standby = [NodeId(7), NodeId(3)].into();
        let switched = Topology { version: 40, members_version: 30, standby, ..before.clone() };
        let mut restarted = Topology { version: 20, ..before.clone() };
        restarted.members.get_mut(&NodeId(3)).unwrap().incarnation = 2;
        let further = Topology { version: 50, ..before.clone() };
        let answers = [answer_of(&with(&node("b", 3), &further)), answer_of(&with(&node("c", 9), &switched))];

        let joins = RejoinAction::UseNewId(StartRefusal::MissedSwitchover("a".into()));
        assert_eq!(at_start("a", 7, &restarted, &answers), joins);
        assert_eq!(at_start("a", 7, &further, &answers), joins);
        assert_eq!(at_start("a", 7, &before, &answers), RejoinAction::Continue, "it was only absent");
        assert_eq!(at_start("c", 9, &switched, &answers[..1]), RejoinAction::Continue);
    }

    #[test]
    fn a_build_below_the_clusters_level_is_refused() {
        let topology =
            |level| Topology { level, ..bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3)])) };
        let newer = |level| Topology { version: 30, ..topology(level) };
        let answers = |level| [answer_of(&with(&node("b", 3), &newer(level)))];

        let refused = RejoinAction::Refuse(StartRefusal::OldBuild { needed: 2, ours: 1 });
        assert_eq!(at_start("a", 7, &topology(2), &[no_answer("b")]), refused);
        assert_eq!(at_start("a", 7, &topology(1), &answers(2)), refused);
        assert_eq!(at_start("a", 7, &topology(1), &answers(1)), RejoinAction::Continue);
    }

    #[test]
    fn a_single_member_in_another_cluster_stops_only_itself() {
        let ours = bootstrapped(&initial(1, &[&node("a", 7), &node("b", 3), &node("c", 9)]));
        let theirs = bootstrapped(&initial(2, &[&node("c", 9)]));
        let (a, b, c) =
            (with(&node("a", 7), &ours), with(&node("b", 3), &ours), with(&node("c", 9), &theirs));

        assert_eq!(at_start("a", 7, &ours, &[answer_of(&b), answer_of(&c)]), RejoinAction::Continue);
        let refused = StartRefusal::AnotherCluster { ours: ClusterId(2), theirs: ClusterId(1) };
        assert_eq!(at_start("c", 9, &theirs, &[answer_of(&a), answer_of(&b)]), RejoinAction::Refuse(refused));
        assert_eq!(at_start("c", 9, &theirs, &[answer_of(&a), no_answer("b")]), RejoinAction::Continue);
    }

    #[test]
    fn founders_in_a_new_cluster_do_not_stop_a_cluster_that_has_a_majority_without_them() {
        let wiped = [node("a", 21), node("b", 22), node("c", 23)];
        let empty = bootstrapped(&initial(2, &wiped.each_ref()));
        let answers = wiped.each_ref().map(|founder| answer_of(&with(founder, &empty)));
        let continues = |names: &str| {
            let members: Vec<_> = names.split(' ').zip(1..).map(|(name, id)| node(name, id)).collect();
            let own = bootstrapped(&initial(1, &Vec::from_iter(&members)));
            at_start("d", 1, &own, &answers) == RejoinAction::Continue
        };

        assert_eq!(["d e f", "d e f g a b c"].map(continues), [true; 2]);
        assert_eq!(["d e", "d e f a b c"].map(continues), [false; 2]);
    }

    #[test]
    fn members_of_three_clusters_do_not_start() {
        let founded = |cluster, name, id| bootstrapped(&initial(cluster, &[&node(name, id)]));
        let ours = founded(1, "a", 7);
        let others = [
            answer_of(&with(&node("b", 3), &founded(2, "b", 3))),
            answer_of(&with(&node("c", 9), &founded(3, "c", 9))),
        ];
        let me = with(&node("a", 7), &ours);

        let refused = StartRefusal::AnotherCluster { ours: ClusterId(1), theirs: ClusterId(2) };
        assert_eq!(at_start("a", 7, &ours, &others), RejoinAction::Refuse(refused));
        let running = decide(&me, &ours, &declared(), &others, Phase::Running);
        assert_eq!(running, RejoinAction::Continue, "its phones are served");
    }

    #[test]
    fn a_restored_cluster_does_not_begin_beside_a_majority_of_the_lost_one_and_replaces_it_once_it_has_begun()
    {
        let (b, c) = (node("b", 3), node("c", 9));
        let lost = bootstrapped(&initial(1, &[&node("a", 6), &b, &c]));
        let restored = initial(crate::membership::succession::successor_id(lost.cluster).0, &[&node("a", 7)]);
        let serving = bootstrapped(&restored);
        let old = [answer_of(&with(&b, &lost)), answer_of(&with(&c, &lost))];
        let seen_by_b = |founder| [answer_of(&with(&node("a", 7), founder)), old[1].clone()];
        let replaced = StartRefusal::Replaced { ours: lost.cluster, theirs: serving.cluster };

        assert_eq!(
            at_start("a", 7, &restored, &old),
            RejoinAction::Refuse(StartRefusal::NotLost(lost.cluster))
        );
        assert_eq!(at_start("a", 7, &restored, &old[..1]), RejoinAction::Continue);
        assert_eq!(at_start("b", 3, &lost, &seen_by_b(&restored)), RejoinAction::Continue);

        assert_eq!(at_start("a", 7, &serving, &old), RejoinAction::Continue);
        let running = |me: &NodeInfo, own: &Topology, answers: &[Answer]| {
            decide(&with(me, own), own, &declared(), answers, Phase::Running)
        };
        assert_eq!(running(&node("a", 7), &serving, &old), RejoinAction::Continue);
        assert_eq!(running(&b, &lost, &seen_by_b(&serving)), RejoinAction::Refuse(replaced.clone()));
        assert_eq!(at_start("b", 3, &lost, &seen_by_b(&serving)), RejoinAction::UseNewId(replaced));
        let joining = crate::membership::bootstrap::decide(
            &node("a", 30),
            &declared(),
            &[answer_of(&with(&b, &serving)), old[1].clone()],
        );
        assert_matches!(joining, BootstrapAction::Join { cluster, .. } if cluster == serving.cluster);
    }

    #[test]
    fn a_founder_waits_for_a_majority_of_founders() {
        let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
        let initial = initial(1, &[&a, &b, &c]);

        let alone = at_start("a", 7, &initial, &[no_answer("b"), no_answer("c")]);
        let two = at_start("a", 7, &initial, &[answer_of(&with(&b, &initial)), no_answer("c")]);

        assert_matches!(alone, RejoinAction::Wait(WaitReason::NoAnswer(_)));
        assert_eq!(two, RejoinAction::Continue);
    }

    #[test]
    fn a_founder_starts_over_when_too_few_founders_are_left() {
        let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
        let initial = initial(1, &[&a, &b, &c]);
        let wiped = [answer_of(&node("b", 30)), answer_of(&node("c", 90))];

        assert_eq!(at_start("a", 7, &initial, &wiped), RejoinAction::StartOver(ClusterId(1)));
        let one_left = [answer_of(&node("b", 30)), no_answer("c")];
        assert_matches!(at_start("a", 7, &initial, &one_left), RejoinAction::Wait(_));
    }

    #[test]
    fn a_founder_starts_over_when_the_others_founded_another_cluster() {
        let (a, b, c) = (node("a", 7), node("b", 3), node("c", 9));
        let ours = initial(1, &[&a, &b, &c]);
        let wiped = node("b", 2);
        let theirs = initial(2, &[&a, &wiped, &c]);

        let answers = [answer_of(&with(&wiped, &theirs)), answer_of(&with(&c, &theirs))];

        assert_eq!(at_start("a", 7, &ours, &answers), RejoinAction::StartOver(ClusterId(1)));
    }

    fn at_start(name: &str, id: u64, own: &Topology, answers: &[Answer]) -> RejoinAction {
        let me = NodeInfo { incarnation: 2, ..with(&node(name, id), own) };
        decide(&me, own, &declared(), answers, Phase::Start)
    }
}
