//! `vedette ctl site`: shows both sites, switches between them, and promotes the second one.

mod switchover;

use std::time::Duration;

use http_api::json::{ClusterStatus, NodeStatus, Promote, Promotion, Refusal, StandbyCopy};
use http_api::routes;
use tokio::time::Instant;
use verdict::FindingKind;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Right, Whole};
use super::table::{Table, printable};
use super::terminal::confirm;
use super::view::{findings, newest, nodes, or_dash, span};

#[derive(Debug, clap::Subcommand)]
pub enum Step {
    /// Let the other site serve, without losing a change; the same command goes back. Both sites must run
    Switchover {
        /// The site that is to serve, or - for a site without a name. Does nothing if that site serves already
        #[arg(long, value_name = "SITE")]
        to: Option<String>,
    },
    /// Fail over to the standbys, and wait until they serve. Changes that had not reached them are lost
    Promote {
        /// Do not ask whether the serving site is stopped
        #[arg(long)]
        yes: bool,
    },
    /// Give up a promotion whose founder is lost. Changes that the founder has acknowledged are lost
    Withdraw {
        /// Do not ask whether the founder is stopped
        #[arg(long)]
        yes: bool,
    },
}

/// The founder needs some seconds for each million subscriptions.
const PROMOTION: Duration = Duration::from_secs(300);
const USUAL_PROMOTION: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(250);

const WITHDRAWN: &str = "the promotion is withdrawn, and the changes that its founder has acknowledged are lost\n\
    Start the former site, or repeat `vedette ctl site promote`. Restart the dispatchers that have used the founder.\n\
    Start the founder, and each standby that has not answered, only with an empty data folder: together they would replace the former site.";

pub async fn run(client: &Client, step: Option<Step>, out: &mut Output<'_>) -> Result<(), Failure> {
    match step {
        None => out.answer(&client.call(routes::STATUS).await?, sites),
        Some(Step::Switchover { to }) => {
            out.answer(&switchover::run(client, to, out.as_json).await?, switchover::summary)
        }
        Some(Step::Promote { yes }) => out.answer(&promote(client, yes, out.as_json).await?, promoted),
        Some(Step::Withdraw { yes }) => {
            if !yes {
                confirm(
                    "The changes that the founder has acknowledged since the promotion are lost. Are the founder and all standbys that do not answer stopped?",
                )?;
            }
            client.call(routes::WITHDRAW_PROMOTION).await.map_err(with_hint_on_tokens)?;
            out.answer(&serde_json::json!({ "withdrawn": true }), |_| WITHDRAWN.to_owned())
        }
    }
}

async fn promote(client: &Client, yes: bool, as_json: bool) -> Result<Promotion, Failure> {
    if !yes {
        confirm(
            "Changes that have not reached the standbys are lost, and a site that still runs loses its later changes when it meets the \
             new cluster. Is the serving site stopped?",
        )?;
    }
    let request = routes::PROMOTE_SITE.body(&Promote { first_site_is_stopped: true });
    let promotion = client.call(request).await.map_err(with_hint_on_tokens)?;
    if !as_json {
        eprintln!("vedette: {} founds the new cluster", printable(&promotion.founder));
    }
    until_served(client, &promotion).await?;
    Ok(promotion)
}

fn with_hint_on_tokens(mut failure: Failure) -> Failure {
    if let Failure::Refused { status: 503, refusal: Refusal { hint, .. } } = &mut failure {
        *hint = "a stored token needs a site that serves: use that of `http.token`, or --config; otherwise repeat the command".to_owned();
    }
    failure
}

async fn until_served(client: &Client, promotion: &Promotion) -> Result<(), Failure> {
    let Promotion { founder, .. } = promotion;
    let begun = Instant::now();
    let mut hint_at = Some(begun + USUAL_PROMOTION);
    while begun.elapsed() < PROMOTION {
        let waited = begun.elapsed();
        // The API may be part of the founder's process, which starts again.
        match client.call(routes::STATUS).await {
            Ok(status) if is_established(&status, promotion) => return Ok(()),
            Ok(status) if is_abandoned(&status, promotion) => {
                return Err(Failure::NotDone(format!(
                    "nothing was promoted: the other site came back, and {founder} is its standby again. To promote anyway, make sure \
                     that the managers of that site are stopped, and repeat this command"
                )));
            }
            Ok(status) if has_restarted(&status, promotion, waited) => {
                return Err(Failure::NotDone(format!(
                    "nothing was promoted: {founder} has failed, and runs as a standby again. Read its log, and repeat this command"
                )));
            }
            _ => {}
        }
        if hint_at.take_if(|at| *at <= Instant::now()).is_some() {
            eprintln!(
                "vedette: waiting until {} serves and most standbys have joined it. Start those that have failed, before the former site",
                printable(founder)
            );
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Err(Failure::NotDone(format!(
        "the new cluster does not serve yet, or most standbys have not joined it: read their logs and that of {founder}"
    )))
}

/// Returns whether the new cluster serves, and most managers of its site belong to it. While only the founder knows the new cluster, the
/// former site can return during a failure of the founder, and would lose its changes at the founder's next start.
fn is_established(status: &ClusterStatus, promotion: &Promotion) -> bool {
    let joined = || nodes(status).filter(|node| node.cluster != promotion.replaces);
    let serves = |node: &NodeStatus| node.groups.iter().all(|group| group.leader != 0);
    joined().any(serves) && 2 * joined().count() > promotion.managers
}

/// Returns whether the founder has joined the cluster that it was to replace, which it does under a new id.
fn is_abandoned(status: &ClusterStatus, promotion: &Promotion) -> bool {
    let mut former = nodes(status).filter(|node| node.cluster == promotion.replaces);
    former.any(|node| node.name == promotion.founder && node.node != promotion.founder_node)
}

/// Returns whether the founder has started in the former cluster since the promotion began, `waited` ago.
fn has_restarted(status: &ClusterStatus, promotion: &Promotion, waited: Duration) -> bool {
    let mut former = nodes(status).filter(|node| node.cluster == promotion.replaces);
    former.any(|node| node.node == promotion.founder_node && node.uptime < waited.as_secs())
}

fn promoted(Promotion { founder, groups, .. }: &Promotion) -> String {
    let mut table =
        Table::new([("GROUP", Whole), ("COMPLETE UNTIL", Whole), ("BEFORE THE PROMOTION", Right)]);
    for copy in groups {
        table.row([copy.group.to_string(), copy.complete_until.clone(), lag(copy)]);
    }
    let summary =
        format!("the standbys are the cluster now, with the data of {founder}; the other managers join it");
    // During a switchover the founder may be no standby, and then reports no times.
    let times = if groups.is_empty() { String::new() } else { format!("\n{}\n", table.render()) };
    format!("{}\n{times}Lead the phones to the dispatchers of this site.", printable(&summary))
}

fn sites(cluster: &ClusterStatus) -> String {
    let Some(newest) = newest(cluster) else {
        return "no manager answers; `vedette ctl status` has the reasons".to_owned();
    };
    let mut members: Vec<_> = newest.members.iter().collect();
    members.sort_by_key(|member| (member.is_standby, &member.name));
    let mut table = Table::new([
        ("SITE", Left),
        ("MANAGER", Left),
        ("STATE", Left),
        ("COMPLETE UNTIL", Whole),
        ("LAG", Right),
    ]);
    for member in &members {
        let node = nodes(cluster).find(|node| node.node == member.node);
        let copies = node.and_then(|node| {
            node.groups
                .iter()
                .map(|group| group.standby.as_ref())
                .filter(|_| member.is_standby)
                .collect::<Option<Vec<_>>>()
        });
        let least = copies.into_iter().flatten().max_by_key(|copy| copy.lag_ms);
        let state = match node {
            None => "away",
            Some(_) if newest.is_switching_sites => "switching",
            Some(_) if member.is_standby => least.map_or("copying", |_| "standby"),
            Some(node) if node.groups.iter().all(|group| group.leader != 0) => "serving",
            Some(node) if node.groups.iter().any(|group| group.group == 0 && group.leader != 0) => {
                "serving in part"
            }
            Some(_) => "no majority",
        };
        let (until, lag) = least.map(|copy| (copy.complete_until.clone(), lag(copy))).unwrap_or_default();
        table.row([member.site.clone(), member.name.clone(), state.to_owned(), until, lag].map(or_dash));
    }
    let mut lines = vec![table.render()];
    lines.extend(site_findings(cluster));
    if lines.len() == 1 && !members.iter().any(|member| member.is_standby) {
        lines.push("there are no standbys; docs/sites.md shows how to add them. After a promotion the managers of both sites appear as they join".to_owned());
    }
    lines.join("\n")
}

/// Returns the first finding of each kind that concerns the sites.
fn site_findings(cluster: &ClusterStatus) -> impl Iterator<Item = String> {
    let kinds = [
        FindingKind::SecondCluster,
        FindingKind::GroupDown,
        FindingKind::StandbySiteDown,
        FindingKind::StandbyDown,
    ];
    let first =
        kinds.into_iter().filter_map(|kind| findings(cluster).find(|finding| finding.kind == kind.name()));
    first.map(|finding| printable(&format!("{} {}", finding.text, finding.remedy)))
}

fn lag(copy: &StandbyCopy) -> String {
    if copy.lag_ms < 10_000 { format!("{:.1}s", copy.lag_ms as f64 / 1e3) } else { span(copy.lag_ms / 1_000) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::{away, up};

    #[test]
    fn a_promotion_is_not_done_while_only_the_founder_knows_the_new_cluster() {
        let promotion = Promotion {
            founder: "m1".into(),
            founder_node: 7,
            replaces: "0000000000000abb".into(),
            managers: 3,
            groups: vec![],
        };
        let is_done =
            |managers| is_established(&ClusterStatus { managers, ..Default::default() }, &promotion);

        assert!(!is_done(vec![up(1, "leader"), away(2), away(3)]));
        assert!(is_done(vec![up(1, "leader"), up(2, "follower"), away(3)]));
    }

    #[test]
    fn a_promotion_is_abandoned_if_the_founder_has_a_new_id_in_the_former_cluster_even_without_its_voters() {
        let status = ClusterStatus {
            managers: vec![away(1), up(2, "follower"), up(3, "follower")],
            ..Default::default()
        };
        let abandoned = |founder_node, replaces: &str| {
            is_abandoned(
                &status,
                &Promotion {
                    founder: "m3".into(),
                    founder_node,
                    replaces: replaces.into(),
                    managers: 3,
                    groups: vec![],
                },
            )
        };

        assert!(abandoned(7, "0000000000000abc"));
        assert!(!abandoned(3, "0000000000000abc"), "it has not stopped yet");
        assert!(!abandoned(7, "0000000000000abb"), "it has founded the next cluster");
    }

    #[test]
    fn a_founder_has_restarted_if_it_is_younger_than_the_promotion_and_in_the_former_cluster() {
        let status = ClusterStatus { managers: vec![up(3, "follower")], ..Default::default() };
        let uptime = nodes(&status).next().unwrap().uptime;
        let restarted = |waited, replaces: &str| {
            let promotion = Promotion {
                founder: "m3".into(),
                founder_node: 3,
                replaces: replaces.into(),
                managers: 3,
                groups: vec![],
            };
            has_restarted(&status, &promotion, Duration::from_secs(waited))
        };

        assert!(restarted(uptime + 1, "0000000000000abc"));
        assert!(!restarted(uptime, "0000000000000abc"));
        assert!(!restarted(uptime + 1, "0000000000000abb"));
    }
}
