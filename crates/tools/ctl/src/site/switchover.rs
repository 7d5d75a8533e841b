//! `vedette ctl site switchover`: begins a planned change of sites, and shows its progress. The managers perform every step, so the
//! command may end at any time.

use std::collections::BTreeSet;
use std::time::Duration;

use http_api::json::{ClusterStatus, Member, NodeStatus, Switchover};
use http_api::routes;
use tokio::time::{Instant, sleep};

use super::LOOK_EVERY;
use crate::client::Client;
use crate::failure::Failure;
use crate::table::printable;
use crate::view::{newest, nodes, or_dash};

/// The command ends after this time without progress.
const MAX_STALL: Duration = Duration::from_secs(120);
/// Of the request, which names the site, so that a repeat is harmless.
const MAX_ATTEMPTS: u32 = 5;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// Returns when the site `to` serves and the other site follows it.
pub async fn run(client: &Client, to: Option<String>, as_json: bool) -> Result<Switchover, Failure> {
    let to = match to {
        Some(name) if name == "-" => String::new(),
        Some(name) => name,
        None => next_site(&client.call(routes::STATUS).await?)?,
    };
    let again = printable(&format!("`vedette ctl site switchover --to {}`", or_dash(to.clone())));
    let switchover = Switchover { to };
    begin(client, &switchover).await?;

    let mut shown = "the API does not answer".to_owned();
    let mut shown_at = Instant::now();
    while shown_at.elapsed() < MAX_STALL {
        // The API cannot check a stored token while the votes move.
        if let Ok(cluster) = client.call(routes::STATUS).await {
            let Some(progress) = progress(&cluster, &switchover.to) else { return Ok(switchover) };
            let progress = printable(&progress);
            if progress != shown {
                if !as_json {
                    eprintln!("vedette: {progress}");
                }
                shown = progress;
                shown_at = Instant::now();
            }
        }
        sleep(LOOK_EVERY).await;
    }
    Err(Failure::NotDone(format!(
        "the switchover has not ended ({shown}). The managers continue it, and {again} waits again. If a site is lost, run \
         `vedette ctl site promote` at the other site"
    )))
}

pub fn summary(Switchover { to }: &Switchover) -> String {
    let site = if to.is_empty() { "the site without a name" } else { to };
    format!("{} serves, and the managers of the other site are its standbys", printable(site))
}

/// Returns the site of the standbys, or the site to which a switchover is in progress.
fn next_site(cluster: &ClusterStatus) -> Result<String, Failure> {
    let refusal = |reason: &str| Failure::NotDone(reason.to_owned());
    let newest =
        newest(cluster).ok_or_else(|| refusal("no manager answers; `vedette ctl status` has the reasons"))?;
    let member = newest.members.iter().find(|member| member.is_standby != newest.is_switching_sites);
    let member =
        member.ok_or_else(|| refusal("there are no standbys; docs/sites.md shows how to add them"))?;
    Ok(member.site.clone())
}

async fn begin(client: &Client, switchover: &Switchover) -> Result<(), Failure> {
    for _ in 1..MAX_ATTEMPTS {
        match client.call(routes::SWITCH_SITES.body(switchover)).await {
            Err(Failure::Refused { status: 503 | 504, .. }) => sleep(ATTEMPT_PAUSE).await,
            answer => return answer,
        }
    }
    client.call(routes::SWITCH_SITES.body(switchover)).await
}

/// Returns what the switchover waits for; `None` when it has ended. A manager that has failed meanwhile catches up at its next start.
fn progress(cluster: &ClusterStatus, to: &str) -> Option<String> {
    let has_begun =
        |node: &&NodeStatus| node.members.iter().any(|member| member.site == to && !member.is_standby);
    let Some(newest) = newest(cluster).filter(has_begun) else {
        return Some("no manager that answers knows of the switchover".to_owned());
    };
    let groups: BTreeSet<_> = nodes(cluster).flat_map(|node| &node.groups).map(|group| group.group).collect();
    let serves = |node: u64| newest.members.iter().any(|member| member.node == node && !member.is_standby);
    let replicas = nodes(cluster).flat_map(|node| &node.groups);
    let led: BTreeSet<_> = replicas.filter(|group| serves(group.leader)).map(|group| group.group).collect();
    if newest.is_switching_sites || led != groups {
        let is_silent = |member: &&Member| nodes(cluster).all(|node| node.node != member.node);
        let mut parts = vec![format!("the new site leads {} of {} groups", led.len(), groups.len())];
        let silent = newest.members.iter().filter(is_silent);
        parts.extend(silent.map(|member| format!("{} does not answer", member.name)));
        if [true, false].into_iter().any(|is_standby| lacks_majority(cluster, newest, is_standby)) {
            parts.push("if the sites are cut apart, the other site may serve already".to_owned());
            parts.push("start them, or if their site is lost, run `vedette ctl site promote`".to_owned());
        }
        return Some(parts.join("; "));
    }

    let moving = newest.holders.iter().filter(|holders| holders.is_moving).count();
    let steps = moving + nodes(cluster).map(|node| node.steps_left as usize).max().unwrap_or(0);
    if steps > 0 {
        return Some(format!("the new site serves, and spreads its groups; steps left: {steps}"));
    }
    let behind = nodes(cluster).find(|node| !serves(node.node) && !node.follows_closely(&groups))?;
    Some(format!("the new site serves, and {} catches up", behind.name))
}

/// Returns whether at most half of the managers of one site answer.
fn lacks_majority(cluster: &ClusterStatus, newest: &NodeStatus, is_standby: bool) -> bool {
    let site = || newest.members.iter().filter(|member| member.is_standby == is_standby);
    let answering = site().filter(|member| nodes(cluster).any(|node| node.node == member.node));
    2 * answering.count() <= site().count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::up;

    #[test]
    fn a_switchover_that_waits_for_a_whole_site_names_the_remedy_and_is_not_reversed_by_a_repeat() {
        let mut manager = up(3, "follower");
        let node = manager.status.as_mut().unwrap();
        node.is_switching_sites = true;
        for member in &mut node.members {
            member.is_standby = member.node == 3;
            member.site = if member.is_standby { "vienna" } else { "berlin" }.to_owned();
        }
        let cluster = ClusterStatus { managers: vec![manager], ..Default::default() };

        let progress = progress(&cluster, "berlin").unwrap();

        assert!(progress.contains("m1 does not answer") && progress.contains("site promote"), "{progress}");
        assert_eq!(next_site(&cluster).unwrap(), "berlin");
    }
}
