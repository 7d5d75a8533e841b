//! `vedette ctl pbx`: the PBXs of domains.

mod connect;
mod entry;

use std::path::PathBuf;

use http_api::json::{Pbx, PbxLinkState, PbxState, Pbxs};
use http_api::long_lists::{self, ListExcerpt, ListRow, RowChoice};
use http_api::names::JSON;
use http_api::routes;

use super::calls::text;
use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::Align::{Left, Right};
use super::table::{Table, printable, printable_lines};
use super::view;

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    step: Option<Step>,
    /// A served domain; without it all PBXs are listed
    domain: Option<String>,
    /// Set the PBX to that in a JSON file; - is the standard input
    #[arg(long, value_name = "FILE", conflicts_with = "remove", requires = "domain")]
    set: Option<PathBuf>,
    /// Remove the PBX
    #[arg(long, alias = "delete", requires = "domain")]
    remove: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Step {
    /// List the PBXs; the default
    List,
    /// Read the users and calls of a PBX by AMI or the event socket, and invite an administrator. You reconfigure no phone
    #[command(after_help = "\
Examples:
  vedette ctl pbx connect acme.example --ami 192.0.2.20 --ami-user vedette --admin 101
  vedette ctl pbx connect acme.example --event-socket 192.0.2.20 --admin 101 --base-url https://presence.acme.example
  vedette ctl pbx connect acme.example --event-socket 192.0.2.20 --admin 101 --domains '*'

It asks for the password, and adds a tenant if the domain is not served. Run it again to add new extensions, or to change the password.
docs/connect.md has the lines for the PBX.")]
    Connect(Box<connect::Connect>),
    /// Check a PBX and relay the domain's phones to it, or change the settings of a stored PBX
    #[command(after_help = "\
Examples:
  vedette ctl pbx add acme.example 192.0.2.20 --vouch
  vedette ctl pbx add acme.example 192.0.2.20 --user 199 --password-file 199.password
  vedette ctl pbx add acme.example 192.0.2.20 --domains '*' --event-socket 192.0.2.20 --event-socket-password-file socket.password")]
    Add(Box<entry::Add>),
    /// Try each part of a PBX; show what works, what is missing, and the lines to paste there
    #[command(after_help = "Example:\n  vedette ctl pbx check acme.example")]
    Check {
        /// A domain of the PBX; not needed if there is one PBX
        domain: Option<String>,
    },
    /// Remove the PBX of a domain
    #[command(visible_alias = "delete")]
    Remove {
        /// A served domain
        domain: String,
    },
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    match args.step {
        Some(Step::Connect(args)) => return connect::run(client, *args, out).await,
        Some(Step::Add(add)) => return entry::add(client, *add, out).await,
        Some(Step::Check { domain }) => return entry::check(client, domain, out).await,
        Some(Step::Remove { domain }) => return remove(client, &domain, out).await,
        Some(Step::List) | None => {}
    }
    let Some(domain) = args.domain else {
        return out.answer(&client.call(routes::PBXS).await?, list);
    };
    if args.remove {
        return remove(client, &domain, out).await;
    }
    let pbx = match args.set {
        Some(file) => client.call(routes::SET_PBX.at([&domain]).file(JSON, text(&file)?)).await?,
        None => client.call(routes::PBX.at([&domain])).await?,
    };
    // All values are JSON, so this cannot fail.
    out.answer(&pbx, |pbx| printable_lines(&serde_json::to_string_pretty(pbx).unwrap_or_default()))
}

async fn remove(client: &Client, domain: &str, out: &mut Output<'_>) -> Result<(), Failure> {
    client.call(routes::REMOVE_PBX.at([domain])).await?;
    let text = format!("the PBX of {} is removed", printable(domain));
    out.answer(&serde_json::json!({ "removed": domain }), |_| text.clone())
}

/// Returns the PBXs for `status`; `None` without PBXs, without a token, and at an older release.
pub async fn for_status(client: &Client) -> Option<Pbxs> {
    if !client.has_token() {
        return None;
    }
    client.call(routes::PBXS).await.ok().filter(|all| !all.pbxs.is_empty())
}

/// Formats the PBXs as a part of the status.
pub fn in_status(Pbxs { pbxs }: &Pbxs, choice: RowChoice) -> String {
    let ListExcerpt { rows, sums } = ListExcerpt::of(pbxs, choice);
    let problems = if rows.is_empty() { String::new() } else { table(&rows) + "\n" };
    problems + &view::sums(&sums)
}

/// Formats every PBX.
pub fn list(Pbxs { pbxs }: &Pbxs) -> String {
    if pbxs.is_empty() {
        return "no PBXs".to_owned();
    }
    view::opening_sum(pbxs) + &table(&long_lists::ordered(pbxs))
}

/// The reasons follow the table, in which they would be cut.
fn table(pbxs: &[&Pbx]) -> String {
    let has_event_socket = pbxs.iter().any(|pbx| pbx.state.event_socket.is_some());
    let mut table = Table::new([
        ("PBX OF", Left),
        ("FROM", Left),
        ("SIP", Left),
        ("ACTIVE", Right),
        ("WANTED", Right),
        (if has_event_socket { "LINK" } else { "AMI" }, Left),
        ("EXTENSIONS", Right),
    ]);
    let mut reasons = String::new();
    for pbx in pbxs {
        let PbxState { defined_in, problem, relay_error, sip, ami, event_socket, .. } = &pbx.state;
        let (link, control) =
            if event_socket.is_some() { (", event socket", event_socket) } else { (", AMI", ami) };
        let status = |link: &Option<PbxLinkState>| {
            link.as_ref().map_or("-".to_owned(), |link| link.status.to_string())
        };
        let count = |count: Option<u64>| count.map_or("-".to_owned(), |count| count.to_string());
        let of_sip = sip.clone().unwrap_or_default();
        let of_control = control.clone().unwrap_or_default();
        let sip_state = if problem.is_some() || relay_error.is_some() {
            ListRow::state(*pbx).to_owned()
        } else if sip.is_none() && pbx.is_upstream() {
            "relayed".to_owned()
        } else {
            status(sip)
        };
        table.row([
            pbx.domain().to_owned(),
            defined_in.to_string(),
            sip_state,
            count(of_sip.active),
            count(of_sip.wanted),
            status(control),
            count(of_control.extensions),
        ]);
        for (part, reason) in
            [("", problem), ("", relay_error), (", SIP", &of_sip.error), (link, &of_control.error)]
        {
            reasons.extend(
                reason
                    .iter()
                    .map(|reason| format!("\n{}", printable(&format!("{}{part}: {reason}", pbx.domain())))),
            );
        }
    }
    table.render() + &reasons
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_shows_why_a_pbx_is_down() {
        let sip = json!({ "status": "up", "wanted": 6, "active": 4 });
        let ami = json!({ "status": "down", "error": "the PBX has closed the connection", "extensions": 0 });
        let pbxs = json!({ "pbxs": [{ "domain": "acme.test", "state": { "defined_in": "api", "sip": sip, "ami": ami } }] });

        let shown = list(&serde_json::from_value(pbxs).unwrap());

        let expected = "\
PBX OF     FROM  SIP  ACTIVE  WANTED  AMI   EXTENSIONS
acme.test  api   up        4       6  down           0

acme.test, AMI: the PBX has closed the connection";
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_dead_relayed_pbx_comes_first_and_those_of_suspended_tenants_are_only_counted() {
        let pbx = |number: usize| {
            let state = match number {
                0..20 => {
                    json!({ "defined_in": "api", "problem": "the service for this customer is suspended" })
                }
                99 => json!({ "defined_in": "api", "relay_error": "It does not answer." }),
                _ => json!({ "defined_in": "api" }),
            };
            json!({ "domain": format!("c{number}.test"), "upstream": true, "state": state })
        };
        let all = Pbxs { pbxs: serde_json::from_value((0..100).map(pbx).collect()).unwrap() };

        let status = in_status(&all, RowChoice::FirstProblems);
        let list = list(&all);

        let expected = "\
PBX OF    FROM  SIP   ACTIVE  WANTED  AMI  EXTENSIONS
c99.test  api   down       -       -  -             -

c99.test: It does not answer.
100 PBXs: 1 down, 79 relayed, 20 suspended. `--all` shows each.
";
        assert_eq!(status, expected);
        let rows: Vec<_> = list.lines().skip(3).take(2).collect();
        assert!(rows[0].starts_with("c99.test  api   down") && rows[1].contains(" suspended "), "{list}");
    }

    #[test]
    fn of_many_pbxs_the_status_has_those_that_are_down_and_the_list_begins_with_them() {
        let pbx = |number: usize| {
            let state = match number {
                0 => json!({ "defined_in": "api", "problem": "it cannot be read" }),
                999 => json!({ "defined_in": "api", "ami": { "status": "down", "error": "refused" } }),
                _ => json!({ "defined_in": "api", "ami": { "status": "up" } }),
            };
            json!({ "domain": format!("c{number}.test"), "state": state })
        };
        let all = Pbxs { pbxs: serde_json::from_value((0..1_000).map(pbx).collect()).unwrap() };
        let domains = |text: &str| {
            let words = text.lines().filter_map(|line| line.split(' ').next());
            Vec::from_iter(words.filter(|word| word.ends_with(".test")).map(str::to_owned))
        };

        let status = in_status(&all, RowChoice::FirstProblems);
        let list = list(&all);

        assert_eq!(domains(&status), ["c999.test", "c0.test"]);
        assert!(status.contains("c999.test, AMI: refused") && status.contains("998 up."), "{status}");
        assert!(list.starts_with("1000 PBXs: 1 down, 1 unused, 998 up.\n"), "{list}");
        assert_eq!((domains(&list).len(), &*domains(&list)[0]), (1_000, "c999.test"));
    }
}
