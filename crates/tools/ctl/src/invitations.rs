//! `vedette ctl people invite-all`: invitations as a file for a mail merge.

use http_api::json::NewInvitations;
use http_api::names::CSV;
use http_api::routes;
use url::Url;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl people invite-all --base-url https://presence.example.com > invitations.csv
  vedette ctl --tenant acme people invite-all --department Sales --again > sales.csv")]
pub struct InviteAll {
    /// Only the people of this domain
    #[arg(long)]
    domain: Option<String>,
    /// Only the people of this department
    #[arg(long, value_name = "NAME")]
    department: Option<String>,
    /// Also the people who have an open invitation; their earlier links stop working
    #[arg(long)]
    again: bool,
    /// The URL at which people reach the pages [default: that of the API]
    #[arg(long, value_name = "URL")]
    base_url: Option<Url>,
}

pub async fn run(client: &Client, args: InviteAll, out: &mut Output<'_>) -> Result<(), Failure> {
    check_base_url(client, args.base_url.as_ref())?;
    let call = routes::INVITE_ALL.body(&NewInvitations {
        domain: args.domain.unwrap_or_default(),
        department: args.department.unwrap_or_default(),
        again: args.again,
        base_url: args.base_url.map(String::from).unwrap_or_default(),
    });
    if out.as_json {
        return out.answer(&client.call(call).await?, |_| String::new());
    }
    client.export(call.accepting(CSV), out.writer).await
}

/// Refuses to make links to an API that only this command serves.
pub fn check_base_url(client: &Client, base_url: Option<&Url>) -> Result<(), Failure> {
    if client.is_local() && base_url.is_none() {
        return Err(Failure::Usage(
            "the settings of a role do not have the URL of the pages: add --base-url URL".into(),
        ));
    }
    Ok(())
}
