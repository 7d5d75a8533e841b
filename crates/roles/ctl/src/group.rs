//! `vedette ctl group`: lists the Raft groups of the presentities, and splits one.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;
use web::json::{ClusterStatus, GroupSplit, NodeStatus};

use super::client::Client;
use super::failure::Failure;
use super::table::Align::{Left, Right};
use super::table::Table;

#[derive(Debug, clap::Subcommand)]
pub enum Step {
    /// List the groups; the default
    List,
    /// Move half of a group to a new one; returns when every manager that answers has the new group
    Split {
        /// Its number [default: the group with the most subscriptions]
        group: Option<u32>,
    },
}

#[derive(Debug, PartialEq, Serialize)]
struct Groups {
    groups: Vec<GroupRow>,
    splitting: Option<GroupSplit>,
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
}

/// The split of a million subscriptions takes about 10 s on two cores.
const SPLIT: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub async fn run(
    client: &Client,
    step: Option<Step>,
    as_json: bool,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let cluster = match step.unwrap_or(Step::List) {
        Step::List => client.status().await?,
        Step::Split { group } => {
            let split = client.split_group(group).await?;
            eprintln!("vedette: half of group {} is moving to group {}", split.group, split.child);
            until_ended(client, split).await?
        }
    };
    if nodes(&cluster).next().is_none() {
        return Err(Failure::NotDone("no manager answers; `vedette ctl status` shows why".to_owned()));
    }
    super::answer(out, as_json, &Groups::of(&cluster), Groups::view)
}

/// Returns a line about a split in progress.
pub fn progress(cluster: &ClusterStatus) -> Option<String> {
    let GroupSplit { group, child } = splitting(cluster)?;
    let (have, all) = (nodes(cluster).filter(|node| has(node, child)).count(), cluster.managers.len());
    Some(format!(
        "splitting: half of group {group} is moving to group {child}, which {have} of {all} managers have"
    ))
}

async fn until_ended(client: &Client, split: GroupSplit) -> Result<ClusterStatus, Failure> {
    let deadline = Instant::now() + SPLIT;
    loop {
        let has_ended = |node: &NodeStatus| node.splitting != Some(split) && has(node, split.child);
        match client.status().await {
            Ok(cluster) if nodes(&cluster).next().is_some() && nodes(&cluster).all(has_ended) => {
                return Ok(cluster);
            }
            Err(failure) if !failure.may_pass() => return Err(failure),
            _ if Instant::now() < deadline => tokio::time::sleep(LOOK_EVERY).await,
            _ => {
                return Err(Failure::NotDone(format!(
                    "not every manager has group {} yet: the split goes on when a majority answers; `vedette ctl status` shows them",
                    split.child
                )));
            }
        }
    }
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
            let mut managers: Vec<_> = copies.iter().map(|(node, _)| node.name.clone()).collect();
            managers.sort();
            Some(GroupRow {
                group: furthest.group,
                slots: furthest.slots,
                presentities: furthest.counts.presentities,
                subscriptions: furthest.counts.subscriptions,
                leader: leaders.max_by_key(|(_, group)| group.term).map(|(node, _)| node.name.clone()),
                managers,
            })
        });
        Groups { groups: rows.collect(), splitting: splitting(cluster) }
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
            table.row(
                [row.group.to_string(), slots]
                    .into_iter()
                    .chain(counts)
                    .chain([leader, row.managers.join(" ")]),
            );
        }
        let split = self
            .splitting
            .map(|split| format!("\nhalf of group {} is moving to group {}", split.group, split.child));
        table.render() + &split.unwrap_or_default()
    }
}

fn nodes(cluster: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    cluster.managers.iter().filter_map(|manager| manager.status.as_ref())
}

fn splitting(cluster: &ClusterStatus) -> Option<GroupSplit> {
    nodes(cluster).max_by_key(|node| node.directory)?.splitting
}

fn has(node: &NodeStatus, group: u32) -> bool {
    node.groups.iter().any(|own| own.group == group)
}
