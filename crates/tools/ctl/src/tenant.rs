//! `vedette ctl tenant`: tenants with their domains, options, limits and usage.

use std::path::PathBuf;
use std::time::Duration;

use http_api::json::{
    DefinedIn, SetTenant, Tenant, TenantFinding, TenantIssuer, TenantState, Tenants, UsageReport,
};
use http_api::query::{AuditQuery, TableFormat, TenantRemovalQuery, TenantsQuery, UsageQuery};
use http_api::{long_lists, routes};

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::status::wrapped;
use super::table::Align::{Left, Right, Whole};
use super::table::{Table, printable};
use super::terminal::confirm;
use super::view::{fields, opening_sum, or_dash};
use super::{list_flag, names, path_flag, secret};

/// How often, and after which pause, `remove` looks whether the tenant is gone.
const REMOVAL_CHECKS: u32 = 240;
const REMOVAL_PAUSE: Duration = Duration::from_millis(500);
/// The entries of the audit log in the status of a tenant.
const LATEST_CHANGES: u32 = 5;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  vedette ctl tenant set acme --domains acme.example,acme.test
  vedette ctl tenant set acme --forbidden-targets '00*' --allowed-targets '0043*'
  vedette ctl tenant set acme --issuer https://login.acme.example --client-id vedette --client-secret
  vedette ctl tenant set acme --max-people 50
  vedette ctl --tenant acme status
  vedette ctl tenant usage --month 2026-03 --format csv > march.csv
  vedette ctl tenant suspend acme
  vedette ctl tenant remove acme --with-people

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
    /// Stop serving a tenant, and delete nothing
    Suspend { name: String },
    /// Serve a suspended tenant again
    Resume { name: String },
    /// Show the people, phones and subscriptions of each tenant and day, for invoices
    Usage(UsageFlags),
    /// Remove a tenant. It must be empty, unless you add --with-people. A tenant from the settings file only loses its options
    #[command(visible_alias = "delete")]
    Remove {
        name: String,
        /// Also erase its people and all its other data; asks first
        #[arg(long)]
        with_people: bool,
        /// Do not ask
        #[arg(long, short, requires = "with_people")]
        yes: bool,
    },
}

#[derive(Debug, clap::Args)]
struct UsageFlags {
    /// Only this tenant, which may have been removed
    name: Option<String>,
    /// A month such as 2026-03 [default: the present month]
    #[arg(long, conflicts_with_all = ["from", "to"])]
    month: Option<String>,
    /// The first day, in UTC
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// The last day
    #[arg(long, value_name = "DATE")]
    to: Option<String>,
    /// The format, instead of a table
    #[arg(long, value_name = "F", value_parser = ["csv"])]
    format: Option<String>,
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
    /// The most people that it may have, or 0 for no limit; only for operators
    #[arg(long, value_name = "N")]
    max_people: Option<u32>,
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
    #[command(flatten)]
    login: crate::logins::LoginFlags,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let step = args.step.unwrap_or(Step::List);
    let all = match step {
        // A token with the role `usage` may not list the tenants.
        Step::Usage(_) => Tenants::default(),
        Step::List => with_health(client).await?,
        _ => client.call(routes::TENANTS).await?,
    };
    match step {
        Step::List => out.answer(&all, list),
        Step::Show { name } => out.answer(find(&all, &name)?, show),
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
            out.answer(&client.call(routes::SET_TENANT.at([&stored.name]).body(&change)).await?, show)
        }
        Step::Suspend { name } => out.answer(&set_suspended(client, find(&all, &name)?, true).await?, show),
        Step::Resume { name } => out.answer(&set_suspended(client, find(&all, &name)?, false).await?, show),
        Step::Usage(UsageFlags { name, month, from, to, format }) => {
            let query =
                UsageQuery { month, from, to, tenant: name, format: format.map(|_| TableFormat::Csv) };
            if query.format.is_some() {
                return client.export(routes::USAGE.query(&query), out.writer).await;
            }
            out.answer(&client.call(routes::USAGE.query(&query)).await?, usage)
        }
        Step::Remove { name, with_people: true, yes } => {
            let Tenant { people, state, .. } = find(&all, &name)?;
            if !yes && *state != TenantState::Removing {
                confirm(&format!(
                    "Phones with this service as their outbound proxy will make no more calls, not even emergency calls. \
                     Erase {name} with all its people ({people}), their history, and its lists, tokens, connectors and PBX?"
                ))?;
            }
            remove_with_people(client, &name).await?;
            out.answer(&serde_json::json!({ "removed": name }), |_| {
                format!("removed the tenant {name} with its people")
            })
        }
        Step::Remove { name, .. } => {
            let Tenant { name, defined_in, .. } = find(&all, &name)?;
            client.call(routes::REMOVE_TENANT.at([name])).await?;
            let what =
                if *defined_in == DefinedIn::File { "the options of the tenant" } else { "the tenant" };
            out.answer(&serde_json::json!({ "removed": name }), |_| format!("removed {what} {name}"))
        }
    }
}

/// Returns the tenant of `--tenant`.
pub async fn chosen(client: &Client, name: &str) -> Result<Tenant, Failure> {
    let mut tenants = client.call(routes::TENANTS).await?.tenants;
    // Tenants of the settings may share a domain.
    tenants.sort_by_key(|tenant| tenant.name == name);
    tenants.pop().ok_or_else(|| {
        Failure::NotDone(format!("there is no tenant {name:?}; `vedette ctl tenant` lists them"))
    })
}

/// Shows the tenant of `--tenant` with its health, PBXs, connectors, tokens and latest changes.
pub async fn status(client: &Client, tenant: &Tenant, out: &mut Output<'_>) -> Result<(), Failure> {
    let tenants = with_health(client).await?;
    let tenant = find(&tenants, &tenant.name)?;
    let pbxs = client.call(routes::PBXS).await?;
    let connectors = client.call(routes::CONNECTORS).await?;
    let tokens = client.call(routes::TOKENS).await?;
    let latest = AuditQuery { limit: Some(LATEST_CHANGES.to_string()), ..AuditQuery::default() };
    // A cluster that keeps no history has no audit log.
    let audit = client.call(routes::AUDIT.query(&latest)).await;
    let all = serde_json::json!({
        "tenant": tenant,
        "pbxs": pbxs.pbxs,
        "connectors": connectors.connectors,
        "tokens": tokens.tokens,
        "audit": audit.as_ref().ok().map(|audit| &audit.entries),
    });
    let parts = [
        health(tenant) + &show(tenant),
        crate::pbx::list(&pbxs),
        crate::connectors::list(&connectors),
        crate::stored_tokens::list(&tokens),
        audit.as_ref().map_or_else(ToString::to_string, crate::audit::view),
    ];
    out.answer(&all, |_| parts.each_ref().map(|part| part.trim_end()).join("\n\n"))
}

/// Formats each finding with its remedy.
pub fn findings_text(findings: &[TenantFinding]) -> String {
    findings
        .iter()
        .map(|finding| wrapped("problem:", &finding.text) + &wrapped("", &finding.remedy))
        .collect()
}

async fn with_health(client: &Client) -> Result<Tenants, Failure> {
    client.call(routes::TENANTS.query(&TenantsQuery { health: true })).await
}

/// An API server before version 0.5.0 sends no health.
fn health(tenant: &Tenant) -> String {
    match tenant.findings.as_deref() {
        None => String::new(),
        Some([]) => "No problem is known for this tenant.\n\n".to_owned(),
        Some(findings) => findings_text(findings) + "\n",
    }
}

async fn set_suspended(client: &Client, tenant: &Tenant, is_suspended: bool) -> Result<Tenant, Failure> {
    let change = SetTenant { suspended: Some(is_suspended), ..SetTenant::default() };
    client.call(routes::SET_TENANT.at([&tenant.name]).body(&change)).await
}

/// Begins the removal, and waits for its end. The managers go on without this process.
async fn remove_with_people(client: &Client, name: &str) -> Result<(), Failure> {
    let query = TenantRemovalQuery { erase: Some(name.to_owned()) };
    client.open(routes::REMOVE_TENANT.at([name]).query(&query)).await?;
    for _ in 0..REMOVAL_CHECKS {
        tokio::time::sleep(REMOVAL_PAUSE).await;
        match client.call(routes::TENANT.at([name])).await {
            Err(Failure::Refused { status: 404, .. }) => return Ok(()),
            Ok(_) | Err(Failure::Refused { status: 503 | 504, .. }) => {}
            Err(failure) => return Err(failure),
        }
    }
    Err(Failure::NotDone(format!(
        "{name} is still being removed, and the managers go on: see `vedette ctl status`"
    )))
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
            max_people: self.max_people,
            suspended: None,
            login: self.login.change(),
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

/// The findings are outside the table, in which they would be cut. The table already shows a suspension.
fn list(Tenants { tenants }: &Tenants) -> String {
    let rows = long_lists::ordered(tenants);
    let line =
        |subject: &str, finding: &TenantFinding| printable(&format!("{subject}: {}", finding.text)) + "\n";
    let mut problems = String::new();
    if !long_lists::is_long(tenants) {
        for tenant in tenants.iter().filter(|tenant| tenant.state == TenantState::Active) {
            if let Some(finding) = tenant.findings.iter().flatten().next() {
                problems += &line(&format!("tenant {}", tenant.name), finding);
            }
        }
        return table(&rows, |tenant| tenant.state.as_str()) + &problems;
    }
    // An outage has one line. A line for each tenant would bury the tenants that have a problem of their own.
    let mut findings = tenants.iter().flat_map(|tenant| tenant.findings.iter().flatten());
    if let Some(outage) = findings.find(|finding| finding.is_of_all_tenants()) {
        problems += &line("all tenants", outage);
    }
    let first = long_lists::ListExcerpt::of(tenants, long_lists::RowChoice::FirstProblems).rows;
    for tenant in &first {
        if let Some(finding) = tenant.own_problem() {
            problems += &line(&format!("tenant {}", tenant.name), finding);
        }
    }
    let further = tenants.iter().filter_map(Tenant::own_problem).count() - first.len();
    if further > 0 {
        problems += &format!(
            "and {further} more; `vedette ctl --tenant NAME status` has the findings of one tenant.\n"
        );
    }
    if !problems.is_empty() {
        problems.push('\n');
    }
    opening_sum(tenants) + &problems + &table(&rows, long_lists::ListRow::state)
}

fn table(tenants: &[&Tenant], state: fn(&Tenant) -> &str) -> String {
    let mut table = Table::new([
        ("TENANT", Left),
        ("DOMAINS", Left),
        ("PEOPLE", Right),
        ("FROM", Left),
        ("OPENID PROVIDER", Left),
        ("STATE", Whole),
    ]);
    for tenant in tenants {
        let issuer = or_dash(tenant.issuer.clone().unwrap_or_default().url);
        table.row([
            tenant.name.clone(),
            tenant.domains.join(", "),
            tenant.people.to_string(),
            source(tenant),
            issuer,
            or_dash(state(tenant).to_owned()),
        ]);
    }
    table.render()
}

/// Returns where a tenant has come from. The accounts file counts as billing, as in the status.
fn source(tenant: &Tenant) -> String {
    if tenant.from_accounts { "billing".to_owned() } else { tenant.defined_in.to_string() }
}

fn show(tenant: &Tenant) -> String {
    let issuer = tenant.issuer.clone().unwrap_or_default();
    let parties = if tenant.shows_other_parties { "shown to the user and to reception" } else { "hidden" };
    let mut properties = vec![
        ("tenant", tenant.name.clone()),
        ("domains", tenant.domains.join(", ")),
        ("from", source(tenant)),
        ("state", tenant.state.to_string()),
        ("people", tenant.people.to_string()),
        ("most people", tenant.max_people.map(|max| max.to_string()).unwrap_or_default()),
        ("watched by", tenant.watched_by.join(", ")),
        ("forbidden targets", tenant.forbidden_targets.join(", ")),
        ("locked targets", tenant.locked_targets.join(", ")),
        ("allowed targets", tenant.allowed_targets.join(", ")),
        ("other parties", parties.to_owned()),
        ("issuer", issuer.url),
        ("client id", issuer.client_id),
    ];
    properties.extend(crate::logins::properties(&tenant.login));
    fields(properties)
}

fn usage(report: &UsageReport) -> String {
    if report.usage.is_empty() {
        return "no usage in this period".to_owned();
    }
    let mut table = Table::new([
        ("DAY", Whole),
        ("TENANT", Left),
        ("PEOPLE", Right),
        ("PHONES", Right),
        ("SUBSCRIPTIONS", Right),
        ("NOTE", Left),
    ]);
    for row in &report.usage {
        let note = match (row.suspended, row.is_final) {
            (true, _) if row.incomplete => "suspended, incomplete after a restore",
            (false, _) if row.incomplete => "incomplete after a restore",
            (true, true) => "suspended",
            (true, false) => "suspended so far",
            (false, true) => "",
            (false, false) => "so far",
        };
        table.row([
            row.day.clone(),
            row.tenant.clone(),
            row.people.to_string(),
            row.phones.to_string(),
            row.subscriptions.to_string(),
            note.to_owned(),
        ]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use axum::{Json, Router};

    use super::*;

    #[test]
    fn the_status_and_the_list_show_the_health_if_the_server_has_sent_it() {
        let finding = TenantFinding {
            kind: "pbx_failing".into(),
            domain: "acme.test".into(),
            text: "The PBX does not answer.".into(),
            remedy: "Start it.".into(),
        };
        let tenant = |findings| Tenant {
            name: "acme".into(),
            state: TenantState::Active,
            findings,
            ..Tenant::default()
        };
        let failing = tenant(Some(vec![finding]));

        assert_eq!(health(&tenant(None)), "");
        assert!(health(&tenant(Some(Vec::new()))).starts_with("No problem"));
        assert_eq!(health(&failing), "problem: The PBX does not answer.\n         Start it.\n\n");
        assert!(
            list(&Tenants { tenants: vec![failing] }).ends_with("\ntenant acme: The PBX does not answer.\n")
        );
    }

    #[test]
    fn a_long_list_begins_with_its_problems_and_names_an_outage_once() {
        let finding = |kind: &str, text: &str| TenantFinding {
            kind: kind.into(),
            domain: String::new(),
            text: text.into(),
            remedy: String::new(),
        };
        let tenant = |number: usize| Tenant {
            name: format!("c{number}"),
            state: TenantState::Active,
            findings: Some(vec![finding("delivery_failing", "An outage.")]),
            ..Tenant::default()
        };
        let mut tenants = Vec::from_iter((0..600).map(tenant));
        tenants[599].findings.get_or_insert_default().push(finding("people_limit", "It is full."));

        let text = list(&Tenants { tenants });

        let opening = "600 tenants: 1 people_limit, 599 active.\n\nall tenants: An outage.\ntenant c599: It is full.\n\nTENANT";
        assert!(text.starts_with(opening), "{text}");
        assert_eq!(text.matches("\nc").count(), 600);
    }

    #[test]
    fn a_long_list_explains_ten_problems_and_has_the_kinds_of_all_in_its_rows() {
        let finding = TenantFinding {
            kind: "pbx_failing".into(),
            domain: String::new(),
            text: "Silent.".into(),
            remedy: String::new(),
        };
        let tenant = |number: usize| Tenant {
            name: format!("c{number}"),
            state: TenantState::Active,
            findings: Some(Vec::from_iter((number >= 100).then(|| finding.clone()))),
            ..Tenant::default()
        };

        let text = list(&Tenants { tenants: (0..400).map(tenant).collect() });

        assert!(text.matches("Silent.").count() == 10 && text.contains("\nand 290 more;"), "{text}");
        assert_eq!(text.lines().filter(|line| line.ends_with(" pbx_failing")).count(), 300);
    }

    #[tokio::test]
    async fn the_chosen_tenant_is_the_named_one_among_those_that_share_its_domain() {
        let named = |name: &str| Tenant { name: name.into(), ..Tenant::default() };
        let tenants = async move || Json(Tenants { tenants: vec![named("acme"), named("branch")] });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(axum::serve(listener, Router::new().route("/v1/tenants", get(tenants))).into_future());

        let result = chosen(&client.with_token("secret".into()), "acme").await;

        assert_eq!(result.unwrap().name, "acme");
    }
}
