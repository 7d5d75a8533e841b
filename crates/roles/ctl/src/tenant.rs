//! `vedette ctl tenant`: tenants with their domains and options.

use std::io::Write;
use std::path::PathBuf;

use http_api::json::{DefinedIn, SetTenant, Tenant, TenantIssuer, Tenants};
use http_api::routes;

use super::client::Client;
use super::failure::Failure;
use super::table::Align::{Left, Right};
use super::table::Table;
use super::view::{fields, or_dash};
use super::{answer, list_flag, names, path_flag, secret};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl tenant set acme --domains acme.example,acme.test
  vedette ctl tenant set acme --forbidden-targets '00*' --allowed-targets '0043*'
  vedette ctl tenant set acme --issuer https://login.acme.example --client-id vedette --client-secret
  vedette ctl tenant remove acme

A list replaces the stored list, and an empty value empties it. A domain without a tenant is a tenant with the name of the domain.")]
pub struct Args {
    #[command(subcommand)]
    step: Option<Step>,
}

#[derive(Debug, clap::Subcommand)]
enum Step {
    /// List the tenants
    List,
    /// Show a tenant with its options
    Show { name: String },
    /// Add a tenant
    Add(Box<Set>),
    /// Add or change a tenant
    Set(Box<Set>),
    /// Remove a tenant for whose domains nothing is stored, or the options of a tenant of the settings
    Remove { name: String },
}

#[derive(Debug, clap::Args)]
struct Set {
    name: String,
    /// Its domains, with commas between them; only for operators
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    domains: Option<Vec<String>>,
    /// The tenants and peers whose users may watch its users, or '*'; only for operators
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    watched_by: Option<Vec<String>>,
    /// The numbers, patterns and domains to which its users cannot forward calls
    #[arg(long, value_name = "LIST")]
    forbidden_targets: Option<Vec<String>>,
    /// Exceptions from the forbidden targets
    #[arg(long, value_name = "LIST")]
    allowed_targets: Option<Vec<String>>,
    /// Whether the API and the pages show the other party of a call to the user and to reception
    #[arg(long, value_name = "yes|no", num_args = 0..=1, default_missing_value = "yes", hide_possible_values = true)]
    #[arg(value_parser = clap::builder::BoolishValueParser::new())]
    show_other_parties: Option<bool>,
    /// The URL of its OpenID provider; an empty value removes the provider
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// The name of Vedette at that provider
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// The secret of Vedette at that provider; without a value it is asked for, or read from the standard input
    #[arg(long, value_name = "SECRET")]
    client_secret: Option<Option<String>>,
    /// Read that secret from a file
    #[arg(long, value_name = "FILE", conflicts_with = "client_secret", value_parser = path_flag())]
    client_secret_file: Option<PathBuf>,
}

pub async fn run(client: &Client, args: Args, as_json: bool, out: &mut impl Write) -> Result<(), Failure> {
    let all = client.call(routes::TENANTS).await?;
    match args.step.unwrap_or(Step::List) {
        Step::List => answer(out, as_json, &all, list),
        Step::Show { name } => answer(out, as_json, find(&all, &name)?, show),
        Step::Add(set) if find(&all, &set.name).is_ok_and(|tenant| tenant.defined_in != DefinedIn::File) => {
            let error = format!("there is a tenant {} already", set.name);
            Err(Failure::refused(409, error, "change it with `tenant set`".into()))
        }
        Step::Add(set) | Step::Set(set) => {
            let stored = match find(&all, &set.name) {
                // Only domains make a new tenant.
                Err(_) if set.domains.is_some() => Tenant { name: set.name.clone(), ..Tenant::default() },
                found => found?.clone(),
            };
            let change = set.change(stored.issuer).await?;
            answer(
                out,
                as_json,
                &client.call(routes::SET_TENANT.at([&stored.name]).body(&change)).await?,
                show,
            )
        }
        Step::Remove { name } => {
            let Tenant { name, defined_in, .. } = find(&all, &name)?;
            client.call(routes::REMOVE_TENANT.at([name])).await?;
            let what =
                if *defined_in == DefinedIn::File { "the options of the tenant" } else { "the tenant" };
            answer(out, as_json, &serde_json::json!({ "removed": name }), |_| {
                format!("removed {what} {name}")
            })
        }
    }
}

impl Set {
    /// The API replaces the provider as a whole, so the parts without a flag are those of `stored`.
    async fn change(self, stored: Option<TenantIssuer>) -> Result<SetTenant, Failure> {
        let client_secret =
            secret::of_flags("client secret", self.client_secret, self.client_secret_file.as_deref()).await?;
        let issuer = match (self.issuer, self.client_id, client_secret, stored) {
            (None, None, None, _) => None,
            (None, _, _, None) => {
                return Err(Failure::Usage("the tenant has no OpenID provider: add --issuer URL".into()));
            }
            (url, client_id, client_secret, stored) => {
                let stored = stored.unwrap_or_default();
                Some(TenantIssuer {
                    url: url.unwrap_or(stored.url),
                    client_id: client_id.unwrap_or(stored.client_id),
                    client_secret: client_secret.unwrap_or_default(),
                })
            }
        };
        let change = SetTenant {
            domains: list_flag(self.domains),
            watched_by: list_flag(self.watched_by),
            forbidden_targets: list_flag(self.forbidden_targets),
            allowed_targets: list_flag(self.allowed_targets),
            shows_other_parties: self.show_other_parties,
            issuer,
        };
        match change == SetTenant::default() {
            true => Err(Failure::Usage("there is nothing to change: add a flag such as --domains".into())),
            false => Ok(change),
        }
    }
}

fn find<'t>(Tenants { tenants }: &'t Tenants, name: &str) -> Result<&'t Tenant, Failure> {
    tenants.iter().find(|tenant| tenant.name == name).ok_or_else(|| {
        let hint = match tenants.iter().find(|tenant| tenant.domains.iter().any(|domain| domain == name)) {
            Some(owner) => format!("that is a domain of the tenant {}", owner.name),
            None => names::did_you_mean(
                name,
                tenants.iter().map(|tenant| &*tenant.name),
                "`tenant set NAME --domains LIST` adds one",
            ),
        };
        Failure::refused(404, format!("no tenant has the name {name:?}"), hint)
    })
}

fn list(Tenants { tenants }: &Tenants) -> String {
    let mut table = Table::new([
        ("TENANT", Left),
        ("DOMAINS", Left),
        ("PEOPLE", Right),
        ("FROM", Left),
        ("OPENID PROVIDER", Left),
    ]);
    for tenant in tenants {
        let issuer = or_dash(tenant.issuer.clone().unwrap_or_default().url);
        table.row([
            tenant.name.clone(),
            tenant.domains.join(", "),
            tenant.people.to_string(),
            tenant.defined_in.to_string(),
            issuer,
        ]);
    }
    table.render()
}

fn show(tenant: &Tenant) -> String {
    let issuer = tenant.issuer.clone().unwrap_or_default();
    let parties = if tenant.shows_other_parties { "shown to the user and to reception" } else { "hidden" };
    fields([
        ("tenant", tenant.name.clone()),
        ("domains", tenant.domains.join(", ")),
        ("from", tenant.defined_in.to_string()),
        ("people", tenant.people.to_string()),
        ("watched by", tenant.watched_by.join(", ")),
        ("forbidden targets", tenant.forbidden_targets.join(", ")),
        ("allowed targets", tenant.allowed_targets.join(", ")),
        ("other parties", parties.to_owned()),
        ("issuer", issuer.url),
        ("client id", issuer.client_id),
    ])
}
