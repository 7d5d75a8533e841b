//! `vedette ctl pbx`: the PBXs of domains.

use std::io::Write;
use std::path::PathBuf;

use http_api::json::{Pbx, PbxLinkState, PbxState, Pbxs};
use http_api::names::JSON;
use http_api::routes;

use super::calls::text;
use super::client::Client;
use super::failure::Failure;
use super::table::Align::{Left, Right};
use super::table::{Table, printable, printable_lines};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A served domain; without it all PBXs are listed
    domain: Option<String>,
    /// Set the PBX to that in a JSON file; - is the standard input
    #[arg(long, value_name = "FILE", conflicts_with = "remove", requires = "domain")]
    set: Option<PathBuf>,
    /// Remove the PBX
    #[arg(long, requires = "domain")]
    remove: bool,
}

pub async fn run(client: &Client, args: Args, as_json: bool, out: &mut impl Write) -> Result<(), Failure> {
    let Some(domain) = args.domain else {
        return super::answer(out, as_json, &client.call(routes::PBXS).await?, list);
    };
    if args.remove {
        client.call(routes::REMOVE_PBX.at([&domain])).await?;
        let text = format!("the PBX of {} is removed", printable(&domain));
        return super::answer(out, as_json, &serde_json::json!({ "removed": domain }), |_| text.clone());
    }
    let pbx = match args.set {
        Some(file) => client.call(routes::SET_PBX.at([&domain]).file(JSON, text(&file)?)).await?,
        None => client.call(routes::PBX.at([&domain])).await?,
    };
    // All values are JSON, so this cannot fail.
    super::answer(out, as_json, &pbx, |pbx| {
        printable_lines(&serde_json::to_string_pretty(pbx).unwrap_or_default())
    })
}

/// Adds the PBXs to the output of `status`. Without a token, and at an older release, there are none.
pub async fn add_to_status(client: &Client, out: &mut impl Write) -> Result<(), Failure> {
    if client.has_token()
        && let Some(all) = client.call(routes::PBXS).await.ok().filter(|all| !all.pbxs.is_empty())
    {
        writeln!(out, "\n{}", list(&all).trim_end())?;
    }
    Ok(())
}

/// The reasons follow the table, in which they would be cut.
fn list(Pbxs { pbxs }: &Pbxs) -> String {
    if pbxs.is_empty() {
        return "no PBXs".to_owned();
    }
    let mut table = Table::new([
        ("PBX OF", Left),
        ("FROM", Left),
        ("SIP", Left),
        ("ACTIVE", Right),
        ("WANTED", Right),
        ("AMI", Left),
        ("EXTENSIONS", Right),
    ]);
    let mut reasons = String::new();
    for pbx @ Pbx { state: PbxState { defined_in, problem, sip, ami }, .. } in pbxs {
        let status = |link: &Option<PbxLinkState>| {
            link.as_ref().map_or("-".to_owned(), |link| link.status.to_string())
        };
        let count = |count: Option<u64>| count.map_or("-".to_owned(), |count| count.to_string());
        let (of_sip, of_ami) = (sip.clone().unwrap_or_default(), ami.clone().unwrap_or_default());
        table.row([
            pbx.domain().to_owned(),
            defined_in.to_string(),
            status(sip),
            count(of_sip.active),
            count(of_sip.wanted),
            status(ami),
            count(of_ami.extensions),
        ]);
        for (part, reason) in [("", problem), (", SIP", &of_sip.error), (", AMI", &of_ami.error)] {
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
}
