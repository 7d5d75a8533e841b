//! `vedette ctl group`: lists the Raft groups of the presentities, and splits one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http_api::json::{ClusterStatus, GroupHolders, GroupSplit, Member, NewGroup, NodeStatus};
use http_api::routes;
use serde::Serialize;
use tokio::time::Instant;
use verdict::FindingKind;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Right};
use super::table::{Table, printable};
use super::view::{findings, newest, nodes};

#[derive(Debug, clap::Subcommand)]
pub enum Step {
    /// List the groups; the default
    List,
    /// Move half of a group to a new one; returns when the managers have the new group, or fails after two minutes
    Split {
        /// Its number [default: the group with the most subscriptions]
        group: Option<u32>,
    },
}

#[derive(Debug, PartialEq, Serialize)]
struct Groups {
    groups: Vec<GroupRow>,
    /// The number of managers that hold each group; 0: all.
    copies: u32,
    splitting: Option<GroupSplit>,
    /// The groups whose copies are moving between managers.
    moving: Vec<u32>,
    /// The splits and moves that are planned after these.
    steps_left: u32,
    #[serde(skip)]
    progress: Vec<String>,
}

#[derive(Debug, PartialEq, Serialize)]
struct GroupRow {
    group: u32,
    slots: u32,
    presentities: u64,
    subscriptions: u64,
    /// `None` while it has no leader.
    leader: Option<String>,
    /// The managers that answer and have it.
    managers: Vec<String>,
    /// The managers that answer, and keep a copy until its move has ended.
    leaving: Vec<String>,
    /// Its replicas that do not answer.
    away: Vec<String>,
    /// The standbys that answer and have it.
    standbys: Vec<String>,
}

/// Tells the user of a waiting command each line of [`progress`] that lasts, once.
#[derive(Default)]
pub struct Progress {
    before: Vec<String>,
    shown: BTreeSet<String>,
}

impl Progress {
    /// Returns whether there was a new line.
    pub fn show(&mut self, cluster: &ClusterStatus) -> bool {
        let (lines, known) = (progress(cluster), self.shown.len());
        // A group has no leader for a moment at each handover.
        for line in lines.iter().filter(|line| self.before.contains(line)) {
            if self.shown.insert(line.clone()) {
                eprintln!("vedette: {line}");
            }
        }
        self.before = lines;
        self.shown.len() > known
    }
}

/// The split of a million subscriptions takes about 10 s on two cores.
const SPLIT: Duration = Duration::from_secs(120);
/// A split that takes longer shows its progress.
const USUAL_SPLIT: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub async fn run(client: &Client, step: Option<Step>, out: &mut Output<'_>) -> Result<(), Failure> {
    let cluster = match step.unwrap_or(Step::List) {
        Step::List => client.call(routes::STATUS).await?,
        Step::Split { group } => {
            let before = client.call(routes::STATUS).await?;
            let split = client.call(routes::SPLIT_GROUP.body(&NewGroup { split_from: group })).await?;
            eprintln!("vedette: half of group {} is moving to group {}", split.group, split.child);
            until_ended(client, split, &before).await?
        }
    };
    if nodes(&cluster).next().is_none() {
        return Err(Failure::NotDone("no manager answers; `vedette ctl status` shows why".to_owned()));
    }
    out.answer(&Groups::of(&cluster), Groups::view)
}

/// Returns the [`changes`], and a line for each group that is out of service.
pub fn progress(cluster: &ClusterStatus) -> Vec<String> {
    let mut lines = changes(cluster);
    for finding in findings(cluster).filter(|finding| finding.kind == FindingKind::GroupDown.name()) {
        lines.push(printable(&format!(
            "not served: group {} has no leader; `vedette ctl status` has the remedy",
            finding.name
        )));
    }
    lines
}

/// Returns a line for each split or move in progress.
pub fn changes(cluster: &ClusterStatus) -> Vec<String> {
    let Some(newest) = newest(cluster) else { return Vec::new() };
    let placed = |group| newest.holders.iter().find(|holders| holders.group == group);
    let split = newest.splitting.map(|GroupSplit { group, child }| {
        let voters = placed(group).map(|holders| &holders.voters);
        let all = voters.map_or(cluster.managers.len(), Vec::len);
        let count = nodes(cluster)
            .filter(|node| voters.is_none_or(|voters| voters.contains(&node.node)))
            .filter(|node| node.groups.iter().any(|own| own.group == child))
            .count();
        format!(
            "splitting: a part of group {group} is moving to group {child}, which {count} of {all} managers have"
        )
    });
    let moves = newest.moves().map(|(group, text)| {
        match names(newest.replicas_of(group).filter(|member| !answers(cluster, member))).join(", ") {
            away if away.is_empty() => format!("moving: {text}"),
            away => format!("moving: {text} (away: {away})"),
        }
    });
    let left = Some(steps_left(cluster)).filter(|count| *count > 0);
    let left = left.map(|count| format!("splits and moves still to come: {count}"));
    split.into_iter().chain(moves).chain(left).map(|line| printable(&line)).collect()
}

async fn until_ended(
    client: &Client,
    split: GroupSplit,
    before: &ClusterStatus,
) -> Result<ClusterStatus, Failure> {
    let (begun, mut progress, mut is_cut_off) = (Instant::now(), Progress::default(), false);
    loop {
        let has_ended = |node: &NodeStatus| node.splitting != Some(split) && has(node, split.child);
        let status = client.call(routes::STATUS).await;
        if status.as_ref().is_ok_and(|now| is_dropped(split, before, now)) {
            let reason =
                "a promotion or a restore has replaced the cluster without the split: repeat the command";
            return Err(Failure::NotDone(reason.to_owned()));
        }
        match status {
            Ok(cluster) if nodes(&cluster).next().is_some() && nodes(&cluster).all(has_ended) => {
                return Ok(cluster);
            }
            Err(failure) if !failure.may_pass() => return Err(failure),
            status if begun.elapsed() < SPLIT => {
                if !std::mem::replace(&mut is_cut_off, status.is_err()) && is_cut_off {
                    eprintln!(
                        "vedette: waiting for the API, which does not answer; the split goes on if the managers run"
                    );
                }
                if let Some(cluster) = status.ok().filter(|_| begun.elapsed() > USUAL_SPLIT) {
                    progress.show(&cluster);
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
            _ => {
                return Err(Failure::NotDone(format!(
                    "not every manager has group {} yet: the split goes on when a majority answers; `vedette ctl status` shows them",
                    split.child
                )));
            }
        }
    }
}

/// Returns whether a later cluster has the group undivided. The number of the child says nothing, because another split may have taken it.
fn is_dropped(split: GroupSplit, before: &ClusterStatus, now: &ClusterStatus) -> bool {
    let slots = |node: &NodeStatus| {
        let led = node.groups.iter().find(|group| group.group == split.group && group.leader == node.node);
        led.map(|group| group.slots)
    };
    nodes(before).filter(|old| slots(old).is_some()).any(|old| {
        nodes(now)
            .any(|new| new.cluster != old.cluster && new.splitting != Some(split) && slots(new) == slots(old))
    })
}

impl Groups {
    /// The numbers of a group are those of the manager that has applied the most.
    fn of(cluster: &ClusterStatus) -> Groups {
        let mut copies = BTreeMap::<_, Vec<_>>::new();
        for node in nodes(cluster) {
            for group in node.groups.iter().filter(|group| group.group != 0) {
                copies.entry(group.group).or_default().push((node, group));
            }
        }
        let rows = copies.into_values().filter_map(|copies| {
            let (_, furthest) = copies.iter().max_by_key(|(_, group)| group.applied)?;
            let leaders = copies.iter().filter(|(node, group)| group.leader == node.node);
            let [mut managers, standbys] = [false, true].map(|is_standby| {
                let meant = copies.iter().filter(|(node, _)| node.is_standby == is_standby);
                Vec::from_iter(BTreeSet::from_iter(meant.map(|(node, _)| node.name.clone())))
            });
            let newest = newest(cluster)?;
            let leavers = || newest.leavers_of(furthest.group);
            managers.retain(|name| leavers().all(|leaver| leaver.name != *name));
            let holders = newest.replicas_of(furthest.group).chain(leavers());
            Some(GroupRow {
                group: furthest.group,
                slots: furthest.slots,
                presentities: furthest.counts.presentities,
                subscriptions: furthest.counts.subscriptions,
                leader: leaders.max_by_key(|(_, group)| group.term).map(|(node, _)| node.name.clone()),
                leaving: names(leavers().filter(|member| answers(cluster, member))),
                away: names(holders.filter(|member| !answers(cluster, member))),
                managers,
                standbys,
            })
        });
        let moving =
            newest(cluster).into_iter().flat_map(NodeStatus::moves).map(|(group, _)| group).collect();
        let splitting = newest(cluster).and_then(|node| node.splitting);
        Groups {
            groups: rows.collect(),
            copies: newest(cluster).map_or(0, |node| node.copies),
            splitting,
            moving,
            steps_left: steps_left(cluster),
            progress: progress(cluster),
        }
    }

    fn view(&self) -> String {
        let mut table = Table::new([
            ("GROUP", Right),
            ("SLOTS", Right),
            ("PRESENTITIES", Right),
            ("SUBSCRIPTIONS", Right),
            ("LEADER", Left),
            ("MANAGERS", Left),
        ]);
        for row in &self.groups {
            let slots = if row.slots == 0 { "-".to_owned() } else { row.slots.to_string() };
            let leader = row.leader.clone().unwrap_or_else(|| "none".to_owned());
            let counts = [row.presentities, row.subscriptions].map(|count| count.to_string());
            let others = [("leaving", &row.leaving), ("away", &row.away), ("standby", &row.standbys)]
                .into_iter()
                .filter(|(_, names)| !names.is_empty());
            let others: String =
                others.map(|(what, names)| format!(" ({what}: {})", names.join(" "))).collect();
            table.row(
                [row.group.to_string(), slots]
                    .into_iter()
                    .chain(counts)
                    .chain([leader, row.managers.join(" ") + &others]),
            );
        }
        let copies = (self.copies > 0).then(|| format!("copies of each group: {}", self.copies));
        table.render()
            + &copies.iter().chain(&self.progress).map(|line| format!("\n{line}")).collect::<String>()
    }
}

fn answers(cluster: &ClusterStatus, member: &Member) -> bool {
    nodes(cluster).any(|node| node.node == member.node)
}

/// Returns the names sorted.
fn names<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(members.map(|member| member.name.clone())))
}

fn steps_left(cluster: &ClusterStatus) -> u32 {
    nodes(cluster).map(|node| node.steps_left).max().unwrap_or(0)
}

/// Returns whether a manager serves the group, or knows that others do.
fn has(node: &NodeStatus, group: u32) -> bool {
    let is_elsewhere =
        |holders: &GroupHolders| holders.group == group && !holders.voters.contains(&node.node);
    node.groups.iter().any(|own| own.group == group) || node.holders.iter().any(is_elsewhere)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::{away, judged, up};

    #[test]
    fn the_list_names_replicas_that_are_away_and_counts_the_steps_to_come() {
        let mut leader = up(1, "leader");
        leader.status.as_mut().unwrap().steps_left = 4;
        let mut cluster =
            ClusterStatus { managers: vec![leader, up(2, "follower"), away(3)], ..Default::default() };
        cluster
            .managers
            .iter_mut()
            .filter_map(|manager| manager.status.as_mut())
            .for_each(|node| node.copies = 3);

        let expected = "\
GROUP  SLOTS  PRESENTITIES  SUBSCRIPTIONS  LEADER  MANAGERS
    1   1024             3              5  m1      m1 m2 (away: m3)

copies of each group: 3
splits and moves still to come: 4";
        assert_eq!(Groups::of(&cluster).view(), expected);
    }

    #[test]
    fn a_move_shows_the_replica_that_leaves_and_the_new_one_that_is_away() {
        let mut managers = vec![up(1, "leader"), up(2, "follower"), away(3)];
        for node in managers.iter_mut().filter_map(|manager| manager.status.as_mut()) {
            node.holders.push(GroupHolders {
                group: 1,
                voters: vec![1, 3],
                former: vec![2],
                is_moving: true,
            });
            node.groups.retain(|group| group.group == 0 || node.node == 1);
        }

        let text = Groups::of(&ClusterStatus { managers, ..Default::default() }).view();

        assert!(text.contains("  m1 (leaving: m2) (away: m3)\n"), "{text}");
        assert!(text.contains("moving: group 1 leaves m2, and will be at m1, m3 (away: m3)"), "{text}");
    }

    #[test]
    fn a_waiting_command_is_silent_about_two_handovers_in_a_row() {
        let without_leader = |group| {
            let mut leader = up(1, "leader");
            let holders = GroupHolders { group, voters: vec![1, 2, 3], former: vec![], is_moving: false };
            leader.status.as_mut().unwrap().holders.push(holders);
            judged(&ClusterStatus { managers: vec![leader], ..Default::default() })
        };
        let mut progress = Progress::default();

        assert_eq!([2, 3, 3].map(|group| progress.show(&without_leader(group))), [false, false, true]);
    }

    #[test]
    fn a_split_is_dropped_only_if_a_later_cluster_lacks_it() {
        let status = |cluster: &str, slots| {
            let mut leader = up(1, "leader");
            let node = leader.status.as_mut().unwrap();
            (node.cluster, node.groups[1].slots) = (cluster.to_owned(), slots);
            node.groups.push(http_api::json::GroupStatus { group: 2, ..node.groups[1].clone() });
            ClusterStatus { managers: vec![leader], ..Default::default() }
        };
        let (split, before) = (GroupSplit { group: 1, child: 2 }, status("lost", 512));

        assert!(!is_dropped(split, &before, &before));
        assert!(is_dropped(split, &before, &status("promoted", 512)));
        assert!(!is_dropped(split, &before, &status("promoted", 256)));
    }

    #[test]
    fn the_progress_of_a_split_counts_only_the_voters() {
        let line = |voters| {
            let mut manager = up(1, "leader");
            let node = manager.status.as_mut().unwrap();
            node.splitting = Some(GroupSplit { group: 1, child: 2 });
            node.groups.push(http_api::json::GroupStatus { group: 2, ..node.groups[1].clone() });
            node.holders.push(GroupHolders { group: 1, voters, former: vec![], is_moving: false });
            progress(&ClusterStatus { managers: vec![manager], ..Default::default() }).join("\n")
        };

        assert!(line(vec![1, 2]).contains("1 of 2 managers"));
        assert!(line(vec![2, 3]).contains("0 of 2 managers"));
    }

    #[test]
    fn a_group_without_a_leader_is_named() {
        let mut leader = up(1, "leader");
        let holders = GroupHolders { group: 2, voters: vec![3, 1, 2], former: vec![], is_moving: false };
        leader.status.as_mut().unwrap().holders.push(holders);

        let lines = progress(&judged(&ClusterStatus { managers: vec![leader], ..Default::default() }));

        assert_eq!(lines, ["not served: group 2 has no leader; `vedette ctl status` has the remedy"]);
    }
}
