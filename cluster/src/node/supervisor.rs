//! Ends this node, with a reason, when it must not continue: its topology cannot be kept, one of its tasks ended, or
//! the other members report that it was removed or is an old copy, or a member runs a release that is too old.
//!
//! The other members are asked when the topology changes and when one of them rejects a message of this node.
//!
//! It also warns an operator when this node has no lease; that does not end the node.

use std::task::Poll;
use std::time::Duration;

use placement::{NodeId, timeouts};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{error, info, warn};

use crate::calls::ANSWER_WAIT;
use crate::config::Declared;
use crate::control::keeper::TopologyKeeper;
use crate::control::members::Members;
use crate::groups::open_groups::{GroupStarter, OpenGroups};
use crate::membership::bootstrap::StartRefusal;
use crate::membership::discovery_client::DiscoveryClient;
use crate::membership::local_node::LocalNode;
use crate::membership::node_info::newest_topology;
use crate::membership::rejoin_check::{self, Phase, RejoinAction};
use crate::membership::succession;
use crate::node::lease_loss::{LeaseEvidence, LeaseLoss};
use crate::node::opener::Opener;
use crate::peers::Peers;
use crate::raft::group::RaftGroup;

/// Minimum interval between two checks with the other members.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest time between two checks, where no rejected message would cause one.
const ASK_UNPROMPTED: Duration = Duration::from_secs(3);
/// Interval at which the leases of all groups are checked while one is missing.
const LOOK: Duration = Duration::from_millis(200);

pub async fn run_topology(keeper: TopologyKeeper, ended: watch::Sender<Option<String>>) {
    let reason = keeper.run().await.unwrap_or_else(|| "the log of the system group has failed".to_owned());
    ended.send_replace(Some(reason));
}

/// Opens and removes groups, and ends the node when its first task ends or panics: without that task the node might lead a
/// group and accept no commands. Returns once `stop` is received: from then on the tasks may end.
pub async fn supervise(
    mut starter: GroupStarter,
    mut opener: Opener,
    mut stop: oneshot::Receiver<()>,
    ended: watch::Sender<Option<String>>,
) -> GroupStarter {
    let reason = loop {
        let change = match watch_tasks(starter.tasks.values_mut().collect(), &mut stop, opener.next()).await {
            Watched::Stop => return starter,
            Watched::Ended(reason) => break reason,
            Watched::Done(change) => change,
        };
        if let Err(error) = opener.perform(change, &mut starter).await {
            break format!("a group cannot be started or removed: {error}");
        }
    };
    end(&ended, reason);
    let _ = stop.await;
    starter
}

#[derive(Debug, PartialEq)]
enum Watched<T> {
    /// The node is stopped, or was dropped.
    Stop,
    Ended(String),
    Done(T),
}

/// Waits for `work`, unless the node stops or a task ends first.
async fn watch_tasks<T>(
    mut tasks: Vec<&mut JoinSet<()>>,
    stop: &mut oneshot::Receiver<()>,
    work: impl Future<Output = T>,
) -> Watched<T> {
    let first_end = std::future::poll_fn(|cx| {
        let end = tasks.iter_mut().find_map(|tasks| match tasks.poll_join_next(cx) {
            Poll::Ready(end) => end,
            Poll::Pending => None,
        });
        end.map_or(Poll::Pending, Poll::Ready)
    });
    tokio::select! {
        biased;
        _ = stop => Watched::Stop,
        end = first_end => Watched::Ended(match end {
            Ok(()) => "a task of this node ended".to_owned(),
            Err(failure) => format!("a task of this node failed: {failure}"),
        }),
        done = work => Watched::Done(done),
    }
}

/// A reason that a task itself gave takes precedence.
fn end(ended: &watch::Sender<Option<String>>, reason: String) {
    ended.send_if_modified(|given| given.is_none() && given.replace(reason).is_none());
}

pub async fn recheck_membership(local: LocalNode, declared: Declared, ended: watch::Sender<Option<String>>) {
    let discovery = DiscoveryClient::default();
    let mut changes = local.watch_topology();
    let mut was_listed = true;
    let site = local.info().site;
    let lists_other_site = declared.members.iter().any(|member| member.site != site);
    loop {
        let is_listed = declared.lists_any_of(&local.topology());
        if std::mem::replace(&mut was_listed, is_listed) && !is_listed {
            warn!(
                "No manager of `manager.members` is a member. Write the present members into the settings of all roles: \
                 otherwise a new manager does not find this cluster, and the listed ones may found an empty one"
            );
        }
        // A promoted site may have new addresses, so that no message is rejected.
        let has_other_site =
            lists_other_site || !local.topology().standby.is_empty() || !local.rivals().is_empty();
        // At this level a member can return with a build that is too old.
        let admits_old_builds = local.is_level_too_low();
        tokio::select! {
            () = local.recheck_requested() => {}
            () = tokio::time::sleep(ASK_UNPROMPTED), if has_other_site || admits_old_builds => {}
            changed = changes.changed() => if changed.is_err() { return },
        }
        let agreement = local.agreement().get();
        let answers = discovery.ask_known_nodes(&local, &declared).await;
        let me = local.info();
        let is_revoked = agreement.as_ref().is_some_and(|agreement| agreement.is_revoked(&me, &answers));
        local.agreement().follow(agreement, &me, &answers).await;
        let own = local.topology();
        let rivals = Vec::from_iter(succession::rivals(own.cluster, &site, &answers));
        if !rivals.is_empty() && local.rivals().is_empty() {
            error!(
                managers = rivals.join(", "),
                "Both sites were promoted, and these managers serve a second cluster; `vedette ctl status` has the remedy"
            );
        }
        local.set_rivals(rivals);
        let action = rejoin_check::decide(&me, &own, &declared, &answers, Phase::Running);
        if matches!(action, RejoinAction::Refuse(StartRefusal::Replaced { .. })) {
            local.set_replaced();
        }
        // A node that has missed the beginning of a switchover refuses the new leaders, so the log cannot bring it this topology.
        if action == RejoinAction::Continue
            && !own.is_switching_sites
            && let Some(newest) = newest_topology(&answers, own.cluster)
            && newest.active().any(|node| own.standby.contains(&node))
        {
            local.set_topology(newest.clone());
        }
        let reason = match action {
            // The node leaves the cluster, so the others are expected to report its removal.
            _ if local.is_leaving() => None,
            _ if is_revoked => Some("an operator has withdrawn the promotion of this manager".to_owned()),
            RejoinAction::Continue | RejoinAction::Wait(_) => None,
            RejoinAction::Refuse(refusal) | RejoinAction::UseNewId(refusal) => Some(refusal.to_string()),
            RejoinAction::StartOver(cluster) => Some(format!(
                "cluster {cluster} was never completed, and too few of its founders are left; \
                 started again, this node helps to found another one"
            )),
        };
        if reason.is_some() {
            ended.send_replace(reason);
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Logs once that the majority is lost and once that it is reached again. While
/// it is lost, the other members are asked whether this node was removed: a removed member receives no more messages.
pub async fn report_majority(groups: OpenGroups, peers: Peers, members: Members) {
    let mut majority = Majority::new(Instant::now());
    let mut alarm = peers.local.alarm(LOOK);
    loop {
        alarm.next().await;
        let topology = peers.local.topology();
        let me = peers.local.identity().id;
        let has_handed_over = topology.is_leaving(me) && !topology.holds_placed(me);
        let groups = groups.settled(&topology);
        let is_standby = groups.iter().any(RaftGroup::is_standby);
        match majority.update(groups.iter().all(RaftGroup::is_led), Instant::now()) {
            Some(MajorityChange::Lost) if has_handed_over => {
                info!(
                    "This manager is leaving and receives no more changes; it asks the others whether it is removed"
                );
            }
            Some(MajorityChange::Lost) if members.agreed_founder().is_some() => {
                info!("This standby receives no more changes; it has agreed to a promotion");
            }
            Some(MajorityChange::Lost) if topology.is_switching_sites => {
                info!("This manager waits for the switchover of the sites");
            }
            Some(MajorityChange::Lost) if is_standby => {
                warn!(
                    "This standby receives no changes from the serving site. If that site is lost, run `vedette ctl site promote`"
                );
            }
            Some(MajorityChange::Lost) => {
                if let Some(group) = groups.iter().find(|group| !group.is_led()) {
                    log_lease_loss(group, &peers);
                }
            }
            Some(MajorityChange::Back { after }) => {
                info!(?after, "This manager is in contact with a leader and its majority again");
            }
            None => {}
        }
        if majority.missing.is_none() {
            alarm.rest();
        }
        if majority.is_lost {
            peers.local.request_recheck();
        }
    }
}

/// Logs why this node has no lease in a group.
fn log_lease_loss(group: &RaftGroup, peers: &Peers) {
    let me = group.node();
    let names =
        |nodes: Vec<NodeId>| Vec::from_iter(nodes.into_iter().map(|node| peers.name_of(node))).join(", ");
    let speeds = group.speeds();
    let not_reaching = speeds.not_reaching(me);
    if !not_reaching.is_empty() {
        warn!(
            address = peers.local.member().grpc,
            managers = names(not_reaching),
            "Other managers run, but do not reach this manager. Check that this address leads to `manager.grpc`, and the firewall and \
             the MTU on the way"
        );
    }
    let sync = group.own_speed().sync;
    let evidence = LeaseEvidence {
        me,
        voters: &group.leader_state().role().voters,
        unheard: &group.silent_voters(),
        sync: &|node| if node == me { Some(sync) } else { speeds.sync(node) },
        gets_appends: group.leader_state().last_append().is_some_and(|at| at.elapsed() < ANSWER_WAIT),
    };
    match evidence.cause() {
        LeaseLoss::NoMajority(silent) => warn!(
            silent = names(silent),
            "No majority of the managers is reachable: nothing can be changed or read here until one is"
        ),
        LeaseLoss::OwnDisk => {
            warn!(?sync, "The disk of this manager is slow or hangs, so it has no lease and refuses requests")
        }
        LeaseLoss::OtherDisks(slow) => warn!(
            managers = names(slow),
            "The majority needs managers whose disks are slow or hang: nothing can be changed or read here until they recover"
        ),
        LeaseLoss::NotGranted => warn!(
            "This manager follows a leader, but has no lease and refuses requests. Its disk works: look at the load and the links of \
             this manager and of the leader"
        ),
        LeaseLoss::NoLeader => warn!(
            "This manager finds no leader, although a majority answers: nothing can be changed or read here. Look at the load of the \
             managers, and check that the others reach `manager.grpc` of this manager"
        ),
    }
}

/// Time without a lease in some group that an election may take; beyond it the majority is lost.
const ELECTION: Duration = timeouts::FAILOVER;
/// The same after a start, when the other managers may be started one after another.
const START: Duration = Duration::from_secs(10);

/// Call `update` at regular intervals; it returns each change once.
#[derive(Debug)]
pub struct Majority {
    /// Since when some group has had no lease, and from when on the majority counts as lost.
    missing: Option<(Instant, Instant)>,
    is_lost: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MajorityChange {
    Lost,
    Back { after: Duration },
}

impl Majority {
    pub fn new(start: Instant) -> Majority {
        Majority { missing: Some((start, start + START)), is_lost: false }
    }

    /// Returns a change to report. `all_led`: this node has a lease in every group.
    pub fn update(&mut self, all_led: bool, now: Instant) -> Option<MajorityChange> {
        if all_led {
            let (since, _) = self.missing.take()?;
            let after = now.saturating_duration_since(since);
            return std::mem::take(&mut self.is_lost).then_some(MajorityChange::Back { after });
        }
        let (_, loss) = *self.missing.get_or_insert((now, now + ELECTION));
        let is_news = now >= loss && !self.is_lost;
        self.is_lost |= is_news;
        is_news.then_some(MajorityChange::Lost)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[tokio::test]
    async fn a_task_that_panics_ends_the_node() {
        let (mut tasks, (_stop, mut stopped)) = (JoinSet::new(), oneshot::channel());
        tasks.spawn(std::future::pending());
        tasks.spawn(async { panic!("on purpose") });

        let watched = watch_tasks(vec![&mut tasks], &mut stopped, std::future::pending::<()>()).await;

        assert_matches!(&watched, Watched::Ended(reason) if reason.contains("on purpose"));
    }

    #[tokio::test]
    async fn tasks_may_end_after_the_stop_and_the_first_reason_is_kept() {
        let (mut tasks, (stop, mut stopped), ended) =
            (JoinSet::new(), oneshot::channel(), watch::Sender::new(None));
        tasks.spawn(async {});
        tokio::task::yield_now().await;
        stop.send(()).unwrap();

        ["replaced", "a task ended"].into_iter().for_each(|reason| end(&ended, reason.to_owned()));

        assert_eq!(watch_tasks(vec![&mut tasks], &mut stopped, async {}).await, Watched::Stop);
        assert_eq!(ended.borrow().as_deref(), Some("replaced"));
    }

    #[test]
    fn a_loss_and_the_recovery_are_reported_once() {
        let (mut majority, start) = (Majority::new(Instant::now()), Instant::now());
        let mut look = |all_led, millis| majority.update(all_led, start + Duration::from_millis(millis));

        assert_eq!(look(true, 0), None);
        assert_eq!([look(false, 100), look(false, 2_099)], [None, None]);
        assert_eq!([look(false, 2_100), look(false, 9_000)], [Some(MajorityChange::Lost), None]);
        assert_eq!(look(true, 9_100), Some(MajorityChange::Back { after: Duration::from_secs(9) }));
        assert_eq!(look(true, 9_200), None);
    }

    #[test]
    fn an_election_and_a_start_are_not_reported() {
        let start = Instant::now();
        let mut majority = Majority::new(start);
        let mut look = |all_led, seconds| majority.update(all_led, start + Duration::from_secs(seconds));

        assert_eq!([look(false, 9), look(true, 9)], [None, None]);
        assert_eq!([look(false, 20), look(false, 21), look(true, 22)], [None, None, None]);
        assert_eq!([look(false, 23), look(false, 24)], [None, None]);
    }

    #[test]
    fn a_majority_that_is_not_reached_after_a_start_is_reported() {
        let start = Instant::now();
        let mut majority = Majority::new(start);

        assert_eq!(majority.update(false, start + START), Some(MajorityChange::Lost));
    }
}
