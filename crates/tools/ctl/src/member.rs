//! `vedette ctl member`: lists and changes the members of the cluster.

use std::time::Duration;

use http_api::json::{ClusterStatus, MemberRole, MemberState, Members};
use http_api::routes;
use tokio::time::Instant;

use super::client::Client;
use super::failure::Failure;
use super::group::Progress;
use super::output::Output;
use super::table::Align::{Left, Right};
use super::table::{Table, printable};
use super::view::nodes;

#[derive(Debug, clap::Subcommand)]
pub enum Step {
    /// List the members and their states; the default
    List,
    /// Let a removed manager join again, or end a drain. A new manager needs no command: it joins when it starts
    Add {
        /// Such as manager-2
        name: String,
    },
    /// Remove a manager from the cluster, and wait until it has left
    #[command(visible_alias = "delete")]
    Remove {
        /// Such as manager-2; or the address of a failed dispatcher or API server, or an unserved public address, which the status then forgets
        name: String,
    },
    /// Move leadership and subscriptions away from a manager before maintenance
    #[command(after_help = "\
The command waits until the other managers have taken over, and fails if nothing has moved for a minute.
A drained manager still votes in Raft. Its next start ends the drain.")]
    Drain {
        /// Such as manager-2
        name: String,
        /// End the drain without a restart
        #[arg(long)]
        undo: bool,
    },
}

/// A reachable member leaves within some seconds.
const REMOVAL: Duration = Duration::from_secs(60);
/// The longest time without progress. Subscriptions that wait for the response to a NOTIFY move last.
const DRAIN: Duration = Duration::from_secs(60);
const REPORT_EVERY: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub async fn run(client: &Client, step: Option<Step>, out: &mut Output<'_>) -> Result<(), Failure> {
    let members = match step.unwrap_or(Step::List) {
        Step::List => client.call(routes::MEMBERS).await?,
        Step::Add { name } | Step::Drain { name, undo: true } => {
            let members = client.call(routes::ADD_MEMBER.at([&name])).await?;
            if members.members.iter().all(|member| member.name != name) {
                eprintln!("vedette: {name} may join. If it runs, it appears in this list within seconds");
            }
            members
        }
        Step::Drain { name, undo: false } => {
            let members = client.call(routes::DRAIN_MEMBER.at([&name])).await?;
            until_idle(client, &name).await?;
            members
        }
        Step::Remove { name } => {
            let members = client.call(routes::REMOVE_MEMBER.at([&name])).await?;
            until_removed(client, &name, members).await?
        }
    };
    out.answer(&members, view)
}

async fn until_removed(client: &Client, name: &str, mut members: Members) -> Result<Members, Failure> {
    let (mut deadline, mut progress) = (Instant::now() + REMOVAL, Progress::default());
    while members.members.iter().any(|member| member.name == name) {
        // Its groups move first, one after the other.
        if client.call(routes::STATUS).await.is_ok_and(|cluster| progress.show(&cluster)) {
            deadline = Instant::now() + REMOVAL;
        }
        if Instant::now() >= deadline {
            return Err(Failure::NotDone(format!(
                "{name} is still leaving: it is removed when a majority of the others answers, in each of its groups; \
                 `vedette ctl group` shows them"
            )));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        // The manager behind the API may be the one that leaves.
        match client.call(routes::MEMBERS).await {
            Ok(now) => members = now,
            Err(failure) if failure.may_pass() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(members)
}

/// Waits until the others lead all groups of a manager, and own its subscriptions.
async fn until_idle(client: &Client, name: &str) -> Result<(), Failure> {
    let (mut deadline, mut report_at) = (Instant::now() + DRAIN, Instant::now() + REPORT_EVERY);
    let mut fewest = u64::MAX;
    loop {
        let left = match client.call(routes::STATUS).await {
            Ok(cluster) => {
                let (owned, led) = duties(&cluster, name);
                if owned + led == 0 {
                    return Ok(());
                }
                if owned + led < fewest {
                    (fewest, deadline) = (owned + led, Instant::now() + DRAIN);
                }
                format!("subscriptions left at {name}: {owned}; groups that it leads: {led}")
            }
            Err(failure) if failure.may_pass() => format!("the API does not show what is left at {name}"),
            Err(failure) => return Err(failure),
        };
        if Instant::now() >= deadline {
            return Err(Failure::NotDone(format!(
                "{left}. The rest moves when it stops; first check the other managers with `vedette ctl status`"
            )));
        }
        if Instant::now() >= report_at {
            eprintln!("vedette: {left}");
            report_at = Instant::now() + REPORT_EVERY;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Returns the numbers of the subscriptions that a manager owns, and of the groups that it leads.
fn duties(cluster: &ClusterStatus, name: &str) -> (u64, u64) {
    let Some(node) = nodes(cluster).find(|node| node.name == name) else { return (0, 0) };
    let led = node.groups.iter().filter(|group| group.leader == node.node).count();
    (node.groups.iter().map(|group| group.counts.owned).sum(), led as u64)
}

pub fn view(Members { members, removed }: &Members) -> String {
    let mut table =
        Table::new([("NAME", Left), ("STATE", Left), ("ADDRESS", Left), ("SIP", Left), ("ID", Right)]);
    let mut by_name = Vec::from_iter(members);
    by_name.sort_by_key(|member| &member.name);
    for MemberState { node, name, grpc, sip, state, .. } in by_name {
        table.row([name.clone(), state.to_string(), grpc.clone(), sip.clone(), node.to_string()]);
    }
    let mut text = table.render();
    for MemberState { name, error, .. } in members.iter().filter(|member| !member.error.is_empty()) {
        text += &format!("\n{}", printable(&format!("{name} {error}")));
    }
    if members
        .iter()
        .filter(|member| !matches!(member.state, MemberRole::Standby | MemberRole::Leaving))
        .count()
        == 2
    {
        text += "\nwith two managers the failure of either stops the service; add a third one";
    }
    if !removed.is_empty() {
        let removed = printable(&removed.join(", "));
        text += &format!("\nremoved: {removed} (`vedette ctl member add NAME` lets one join again)");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::up;

    #[test]
    fn a_leader_without_subscriptions_is_not_drained_yet() {
        let cluster =
            ClusterStatus { managers: vec![up(1, "leader"), up(2, "follower")], ..Default::default() };

        assert_eq!(["m1", "m2"].map(|name| duties(&cluster, name)), [(0, 2), (0, 0)]);
    }

    #[test]
    fn a_cluster_of_two_gets_a_warning() {
        let warns = |third| {
            let members = vec![member("m1", "voter", ""), member("m2", "voter", ""), member("m3", third, "")];
            view(&Members { members, removed: vec![] }).contains("the failure of either")
        };

        assert_eq!(["voter", "standby", "leaving"].map(warns), [false, true, true]);
    }

    #[test]
    fn members_are_listed_with_their_errors() {
        let members = Members {
            members: vec![
                member("m2", "leaving", "does not answer at m2:7201: timed out"),
                member("m1", "voter", ""),
            ],
            removed: vec!["m9".into()],
        };

        let text = view(&members);

        assert!(
            text.starts_with("NAME  STATE    ADDRESS  SIP      ID\nm1    voter    m1:7201  m1:7101   7\n"),
            "{text}"
        );
        assert!(text.contains("\nm2 does not answer at m2:7201: timed out"), "{text}");
        assert!(text.ends_with("removed: m9 (`vedette ctl member add NAME` lets one join again)"), "{text}");
    }

    fn member(name: &str, state: &str, error: &str) -> MemberState {
        MemberState {
            node: 7,
            name: name.into(),
            grpc: format!("{name}:7201"),
            sip: format!("{name}:7101"),
            state: state.into(),
            error: error.into(),
        }
    }
}
