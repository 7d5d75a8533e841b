//! `vedette ctl member`: lists and changes the members of the cluster.

use std::io::Write;
use std::time::Duration;

use tokio::time::Instant;
use web::json::{MemberState, Members};

use super::client::Client;
use super::failure::Failure;
use super::group::Progress;
use super::table::Align::{Left, Right};
use super::table::{Table, printable};

#[derive(Debug, clap::Subcommand)]
pub enum Step {
    /// List the members and their states; the default
    List,
    /// Add a manager again that is drained, is being removed or was removed. A new one joins automatically
    Add {
        /// Such as manager-2
        name: String,
    },
    /// Remove a manager permanently; returns when it is no voter in any group
    Remove {
        /// Such as manager-2
        name: String,
    },
    /// Move leadership and subscriptions away from a manager, for maintenance; returns when it has none, or fails if none has moved
    /// for a minute. It still votes; its next start ends the drain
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

pub async fn run(
    client: &Client,
    step: Option<Step>,
    as_json: bool,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let members = match step.unwrap_or(Step::List) {
        Step::List => client.members().await?,
        Step::Add { name } | Step::Drain { name, undo: true } => {
            let members = client.add_member(&name).await?;
            if members.members.iter().all(|member| member.name != name) {
                eprintln!("vedette: there is no manager {name} yet: it joins when it is started");
            }
            members
        }
        Step::Drain { name, undo: false } => {
            let members = client.drain_member(&name).await?;
            until_idle(client, &name).await?;
            members
        }
        Step::Remove { name } => {
            let members = client.remove_member(&name).await?;
            until_removed(client, &name, members).await?
        }
    };
    super::answer(out, as_json, &members, view)
}

async fn until_removed(client: &Client, name: &str, mut members: Members) -> Result<Members, Failure> {
    let (mut deadline, mut progress) = (Instant::now() + REMOVAL, Progress::default());
    while members.members.iter().any(|member| member.name == name) {
        // Its groups move first, one after the other.
        if client.status().await.is_ok_and(|cluster| progress.show(&cluster)) {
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
        match client.members().await {
            Ok(now) => members = now,
            Err(failure) if failure.may_pass() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(members)
}

/// Waits until the others own all subscriptions of a manager.
async fn until_idle(client: &Client, name: &str) -> Result<(), Failure> {
    let (mut deadline, mut report_at) = (Instant::now() + DRAIN, Instant::now() + REPORT_EVERY);
    let mut fewest = u64::MAX;
    loop {
        let owned: u64 = match client.status().await {
            Ok(status) => {
                let nodes = status.managers.into_iter().filter_map(|manager| manager.status);
                let groups = nodes.filter(|node| node.name == name).flat_map(|node| node.groups);
                let owned = groups.map(|group| group.counts.owned).sum();
                if owned < fewest {
                    (fewest, deadline) = (owned, Instant::now() + DRAIN);
                }
                owned
            }
            Err(failure) if failure.may_pass() => 1,
            Err(failure) => return Err(failure),
        };
        if owned > 0 && Instant::now() >= report_at {
            eprintln!("vedette: subscriptions left at {name}: {owned}");
            report_at = Instant::now() + REPORT_EVERY;
        }
        match owned {
            0 => return Ok(()),
            _ if Instant::now() < deadline => tokio::time::sleep(LOOK_EVERY).await,
            _ => {
                return Err(Failure::NotDone(format!(
                    "{name} still has {owned} subscriptions, which move when it stops; first check the other managers with \
                     `vedette ctl status`"
                )));
            }
        }
    }
}

pub fn view(Members { members, removed }: &Members) -> String {
    let mut table =
        Table::new([("NAME", Left), ("STATE", Left), ("ADDRESS", Left), ("SIP", Left), ("ID", Right)]);
    let mut by_name = Vec::from_iter(members);
    by_name.sort_by_key(|member| &member.name);
    for MemberState { node, name, grpc, sip, state, .. } in by_name {
        table.row([name.clone(), state.clone(), grpc.clone(), sip.clone(), node.to_string()]);
    }
    let mut text = table.render();
    for MemberState { name, error, .. } in members.iter().filter(|member| !member.error.is_empty()) {
        text += &format!("\n{}", printable(&format!("{name} {error}")));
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

    #[test]
    fn members_are_listed_with_their_errors() {
        let member = |name: &str, state: &str, error: &str| MemberState {
            node: 7,
            name: name.into(),
            grpc: format!("{name}:7201"),
            sip: format!("{name}:7101"),
            state: state.into(),
            error: error.into(),
        };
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
}
