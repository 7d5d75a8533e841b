//! `vedette ctl pbx connect`: the people of a PBX, their states and an administrator, from the control link alone.
//!
//! The steps are the operations of `tenant add`, `pbx add`, `people import --from pbx`, `people set` and `people invite`. Each step keeps
//! what is stored already, so the command can be repeated after a failure. It sets no `upstream`, so no call depends on Vedette.

use std::path::PathBuf;
use std::time::Duration;

use http_api::json::{
    Imported, List, Pbx, PbxLinkStatus, PbxVerdict, Person, PersonInvited, PersonRole, SetPerson, SetTenant,
    Tenant,
};
use http_api::names::JSON;
use http_api::routes;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use url::Url;

use crate::client::Client;
use crate::failure::Failure;
use crate::output::Output;
use crate::table::printable;
use crate::view::moment;
use crate::{invitations, names, path_flag, people, secret, warn};

/// How long the command waits for the first states of the link, and the pause between two looks.
const LINK_TIME: Duration = Duration::from_secs(30);
const LINK_PAUSE: Duration = Duration::from_millis(200);
const RECIPE: &str = "docs/connect.md has the lines for the PBX";

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("link").required(true).args(["ami", "event_socket"]))]
pub struct Connect {
    /// The domain of the people, such as that of the company; for FreeSWITCH the domain at the switch
    domain: String,
    /// Asterisk's AMI: host, host:port or tls://host:port
    #[arg(long, value_name = "HOST", requires = "ami_user")]
    ami: Option<String>,
    /// The user in manager.conf
    #[arg(long, value_name = "USER", conflicts_with = "event_socket")]
    ami_user: Option<String>,
    /// FreeSWITCH's event socket: host or host:port
    #[arg(long, value_name = "HOST")]
    event_socket: Option<String>,
    /// The other domains of the switch, whose states the same link reads; '*' is every served domain without another PBX
    #[arg(long, value_name = "DOMAIN,...", value_delimiter = ',', conflicts_with = "ami")]
    domains: Option<Vec<String>>,
    /// The file with the password of AMI or the event socket; - is the standard input, or a prompt
    #[arg(long, value_name = "FILE", default_value = "-", value_parser = path_flag())]
    #[arg(aliases = ["ami-password-file", "event-socket-password-file"])]
    password_file: PathBuf,
    /// The extension or the name of the person who is invited as administrator
    #[arg(long, value_name = "PERSON")]
    admin: String,
    /// Whether the company's administrators may switch on calls, do not disturb and queues on the page Phone system. A provider passes false
    /// [default: true for the first PBX of a cluster with one tenant]
    #[arg(long, value_name = "BOOL")]
    delegate: Option<bool>,
    /// The URL at which people reach the pages [default: that of the API]
    #[arg(long, value_name = "URL")]
    base_url: Option<Url>,
}

pub async fn run(client: &Client, args: Connect, out: &mut Output<'_>) -> Result<(), Failure> {
    client.require_token().await?;
    invitations::check_base_url(client, args.base_url.as_ref())?;
    let domain = args.domain.trim().to_lowercase();
    let pbxs = client.call(routes::PBXS).await?.pbxs;
    let present = serving_entry(&pbxs, &domain);
    let entry = present.map_or(domain.as_str(), Pbx::domain);
    let settings = args.changed_settings(present, &domain).await?;

    let tenants = client.call(routes::TENANTS).await?.tenants;
    let is_new_tenant = add_tenant(client, &tenants, &domain).await?;
    let checked = match settings {
        Some(settings) => checked(client, entry, settings, is_new_tenant).await.map(Some),
        None if is_new_tenant => check_users(client, &domain).await.map(|()| None),
        None => Ok(None),
    };
    // The checks need a served domain. Without this removal, each mistyped attempt would leave a tenant.
    if checked.is_err() && is_new_tenant {
        client.call(routes::REMOVE_TENANT.at([&domain])).await?;
    }
    let checked = checked?;
    if is_new_tenant {
        step_done(out, "tenant", &format!("{domain} is added"))?;
    }
    let parking_slots = checked.as_ref().map(|(_, slots)| slots.clone()).unwrap_or_default();
    if let Some((settings, _)) = &checked {
        client.call(routes::SET_PBX.at([entry]).file(JSON, settings.to_string())).await?;
        step_done(out, "PBX", "accepts the log-in, and is stored")?;
        // The customers of a provider must not choose what they dial.
        let is_office = pbxs.is_empty() && args.domains.is_none() && tenants.len() <= 1;
        if let Some(is_delegated) = args.delegate.or(is_office.then_some(true)) {
            delegate(client, entry, settings.clone(), is_delegated, out).await?;
        }
    } else {
        step_done(out, "PBX", &format!("the entry of {entry} serves this domain too"))?;
    }
    // The status names the demo accounts only while they work beyond loopback, so it cannot tell whether this first PBX has ended any.
    if pbxs.is_empty() {
        step_done(out, "demo", "any demo accounts have ended, because their passwords are public")?;
    }
    // Erasing is for good, and the operator may have given the demo's entries to real people, so the command only names them.
    if has_demo_people(client, &domain).await {
        let text = format!(
            "its people, such as alice@{domain}, stay among yours; remove each with `vedette ctl people erase`"
        );
        step_done(out, "demo", &text)?;
    }
    let pbx = wait_for_states(client, entry).await?;
    step_done(out, "states", "follow the PBX")?;
    let imported = import(client, &domain).await?;
    step_done(out, "people", &imported.summary())?;
    match add_parking_list(client, &domain, parking_slots).await {
        Ok(0) => {}
        Ok(count) => step_done(out, "slots", &format!("the pages show the calls in {count} parking slots"))?,
        Err(failure) => warn(&format!("the parking slots were not stored: {failure}")),
    }
    let administrator = appoint(client, &domain, &args.admin).await?;
    let invitation = invite(client, &administrator, args.base_url.clone()).await?;
    step_done(out, "admin", format!("{} {}", administrator.address, administrator.name).trim_end())?;

    let result = json!({
        "pbx": pbx,
        "imported": imported,
        "administrator": administrator.address,
        "invitation": invitation,
    });
    out.answer(&result, |_| next_steps(&domain, &administrator, invitation.as_ref(), args.base_url.as_ref()))
}

impl Connect {
    /// Returns the settings to store; `None` if the entry of another domain has this link already.
    async fn changed_settings(&self, present: Option<&Pbx>, domain: &str) -> Result<Option<Value>, Failure> {
        if let Some(switch) = present.filter(|pbx| pbx.domain() != domain) {
            let linked = switch.settings.get("event_socket").and_then(|link| link["server"].as_str());
            // A command about one tenant must not move the other tenants to another switch, or take the switch from them.
            let has_other_server = linked.is_some() && linked != self.event_socket.as_deref();
            if has_other_server || self.ami.is_some() || self.domains.is_some() {
                return Err(Failure::NotDone(format!(
                    "the PBX of {} serves {domain} too, by its `domains`; use --event-socket {}, without --domains",
                    switch.domain(),
                    printable(linked.unwrap_or("HOST"))
                )));
            }
            if linked.is_some() {
                return Ok(None);
            }
        }
        let settings = present.map(|pbx| pbx.settings.clone()).unwrap_or_default();
        self.laid_over(Value::Object(settings)).await.map(Some)
    }

    /// Returns the settings with the link of the flags. Other fields stay, such as `upstream` and the link's `calls`.
    async fn laid_over(&self, mut settings: Value) -> Result<Value, Failure> {
        let (link, what, server) = match &self.ami {
            Some(server) => ("ami", "password of AMI", Some(server)),
            None => ("event_socket", "password of the event socket", self.event_socket.as_ref()),
        };
        settings[link]["server"] = json!(server);
        settings[link]["password"] = json!(secret::read(what, &self.password_file).await?);
        if let Some(user) = &self.ami_user {
            settings[link]["user"] = json!(user);
        }
        if let Some(domains) = crate::list_flag(self.domains.clone()) {
            settings["domains"] = json!(domains);
        }
        Ok(settings)
    }
}

/// Prints a line after each step, so that the user of a command that fails knows what is stored. JSON has only the result.
fn step_done(out: &mut Output<'_>, step: &str, text: &str) -> Result<(), Failure> {
    if !out.as_json {
        writeln!(out.writer, "{step:6}  {}", printable(text))?;
    }
    Ok(())
}

/// Returns the domain's own entry, or else the switch that serves the domain. A new entry would take the domain from that switch, and the
/// calls of its phones would stop being relayed.
fn serving_entry<'a>(pbxs: &'a [Pbx], domain: &str) -> Option<&'a Pbx> {
    let own = pbxs.iter().find(|pbx| pbx.domain() == domain);
    own.or_else(|| entry_naming(pbxs, domain)).or_else(|| entry_naming(pbxs, "*"))
}

fn entry_naming<'a>(pbxs: &'a [Pbx], domain: &str) -> Option<&'a Pbx> {
    pbxs.iter().find(|pbx| {
        let others = pbx.settings.get("domains").and_then(Value::as_array);
        others.is_some_and(|others| others.iter().any(|other| other == domain))
    })
}

/// Serves the domain by a tenant with the same name, unless the domain is served. Returns whether the tenant is new.
async fn add_tenant(client: &Client, tenants: &[Tenant], domain: &str) -> Result<bool, Failure> {
    if tenants.iter().any(|tenant| tenant.domains.iter().any(|served| served == domain)) {
        return Ok(false);
    }
    // The write below would replace the domains of that tenant.
    if let Some(namesake) = tenants.iter().find(|tenant| tenant.name == domain) {
        return Err(Failure::Usage(format!(
            "{domain} is the name of a tenant; name one of its domains: {}",
            namesake.domains.join(", ")
        )));
    }
    let tenant = SetTenant { domains: Some(vec![domain.to_owned()]), ..SetTenant::default() };
    client.call(routes::SET_TENANT.at([domain]).body(&tenant)).await?;
    Ok(true)
}

/// Returns the settings with the kind of the PBX, and its parking slots, if the link works. The optional parts and their lines are left to
/// `pbx check`: they belong to the second step.
async fn checked(
    client: &Client,
    entry: &str,
    mut settings: Value,
    is_new_tenant: bool,
) -> Result<(Value, Vec<String>), Failure> {
    let check = client.call(routes::CHECK_PBX.at([entry]).file(JSON, settings.to_string())).await?;
    let mut failure = None;
    for finding in &check.findings {
        let is_needed = matches!(finding.part.as_str(), "ami" | "event_socket");
        // A tenant that exists has the right name, and may have no phone yet.
        let is_mistyped = is_new_tenant && finding.part == "domain";
        if is_mistyped || (is_needed && finding.verdict == PbxVerdict::Fails) {
            failure = Some(printable(&format!("{}: {}", finding.part, finding.text)));
        } else if matches!(finding.verdict, PbxVerdict::Fails | PbxVerdict::Warning) {
            warn(&finding.text);
        }
    }
    if let Some(reason) = failure {
        return Err(Failure::NotDone(format!("{reason}\nNothing was stored; {RECIPE}.")));
    }
    if let Some(kind) = &check.kind {
        settings["kind"] = json!(kind);
    }
    Ok((settings, check.parking_slots))
}

/// Stores `delegated` by a write of its own, because the command must also work while a cluster cannot store that setting yet.
async fn delegate(
    client: &Client,
    entry: &str,
    mut settings: Value,
    is_delegated: bool,
    out: &mut Output<'_>,
) -> Result<(), Failure> {
    settings["delegated"] = json!(is_delegated);
    match client.call(routes::SET_PBX.at([entry]).file(JSON, settings.to_string())).await {
        Ok(_) if is_delegated => {
            step_done(
                out,
                "page",
                "administrators switch on calls and queues under Phone system; --delegate false forbids that",
            )?;
        }
        Ok(_) => step_done(out, "page", "is locked; the features that are switched on stay on")?,
        Err(failure @ Failure::Refused { .. }) => warn(&format!("--delegate was not stored: {failure}")),
        Err(failure) => return Err(failure),
    }
    Ok(())
}

/// Refuses a domain in which a shared switch has no user, because its name is probably mistyped.
async fn check_users(client: &Client, domain: &str) -> Result<(), Failure> {
    let Imported { added, skipped, refused, .. } = people::import::from_pbx(client, domain, true).await?;
    if added + skipped + refused == 0 {
        return Err(Failure::NotDone(format!(
            "the switch has no user and no phone in {domain}; check the spelling of the domain\nNothing was stored."
        )));
    }
    Ok(())
}

/// Looks for the first person of the demo company, whom `vedette up` gives to each domain of a demo.
async fn has_demo_people(client: &Client, domain: &str) -> bool {
    let address = format!("alice@{domain}");
    client.call(routes::PERSON.at([&address])).await.is_ok_and(|person| person.name == "Alice Archer")
}

/// Returns the entry when its link has listed the states, so that the page has them when the command ends.
async fn wait_for_states(client: &Client, domain: &str) -> Result<Pbx, Failure> {
    let deadline = Instant::now() + LINK_TIME;
    loop {
        let pbx = client.call(routes::PBX.at([domain])).await?;
        let link = pbx.state.ami.clone().or_else(|| pbx.state.event_socket.clone()).unwrap_or_default();
        if link.status == PbxLinkStatus::Up {
            return Ok(pbx);
        }
        if Instant::now() >= deadline {
            let reason = link.error.or(pbx.state.problem).unwrap_or_else(|| "no reason is known".to_owned());
            return Err(Failure::NotDone(format!(
                "the PBX has sent no states within {} s ({}); run this again when `vedette ctl pbx` shows the link as up",
                LINK_TIME.as_secs(),
                printable(&reason)
            )));
        }
        sleep(LINK_PAUSE).await;
    }
}

async fn import(client: &Client, domain: &str) -> Result<Imported, Failure> {
    let imported = people::import::from_pbx(client, domain, false).await?;
    for warning in &imported.warnings {
        warn(warning);
    }
    if imported.refused > 0 {
        return Err(Failure::NotDone(format!(
            "{} extensions are refused, so no person was stored; `vedette ctl people import --from pbx --domain {domain}` lists them, \
             and passes them over with --skip",
            imported.refused
        )));
    }
    Ok(imported)
}

/// Stores the list from which the pages take the parking slots, unless it exists. Returns the number of stored slots.
async fn add_parking_list(client: &Client, domain: &str, entries: Vec<String>) -> Result<usize, Failure> {
    if entries.is_empty() {
        return Ok(0);
    }
    let address = format!("parking@{domain}");
    match client.call(routes::LIST.at([&address])).await {
        Ok(_) => return Ok(0),
        Err(Failure::Refused { status: 404, .. }) => {}
        Err(failure) => return Err(failure),
    }
    let list = List { entries, ..List::default() };
    client.call(routes::SET_LIST.at([&address]).body(&list)).await?;
    Ok(list.entries.len())
}

/// Makes a person of the domain an administrator. The person must exist, because a mistyped extension would get the role otherwise.
async fn appoint(client: &Client, domain: &str, typed: &str) -> Result<Person, Failure> {
    let is_extension = !typed.contains(['@', ' ']);
    let address = if is_extension {
        format!("{typed}@{domain}")
    } else {
        names::address(client, typed.to_owned()).await?
    };
    let person = match client.call(routes::PERSON.at([&address])).await {
        Ok(person) if person.address.ends_with(&format!("@{domain}")) => person,
        Ok(_) | Err(Failure::Refused { status: 404, .. }) => {
            return Err(Failure::NotDone(format!(
                "--admin {typed:?} is no person of {domain}; run this again with a number that `vedette ctl people` lists, \
                 or after `vedette ctl people add USER@{domain} --name NAME`"
            )));
        }
        Err(failure) => return Err(failure),
    };
    if person.role == PersonRole::Administrator {
        return Ok(person);
    }
    let change = SetPerson { role: Some(PersonRole::Administrator), ..SetPerson::default() };
    let person = client.call(routes::CHANGE_PERSON.at([&person.address]).body(&change)).await?;
    warn(&person.warning);
    Ok(person)
}

/// Returns `None` for a person who can log in: an invitation would let its reader replace that log-in.
async fn invite(
    client: &Client,
    person: &Person,
    base_url: Option<Url>,
) -> Result<Option<PersonInvited>, Failure> {
    if person.has_password || !person.issuer.is_empty() {
        return Ok(None);
    }
    people::invite(client, &person.address, base_url).await.map(Some)
}

/// Returns the start of a further command. With the package only the service's user can read the token, so it needs the same `sudo`.
fn own_command() -> String {
    match (std::env::var("SUDO_USER"), std::env::var("USER")) {
        (Ok(_), Ok(user)) => format!("sudo -u {user} vedette ctl"),
        _ => "vedette ctl".to_owned(),
    }
}

fn next_steps(
    domain: &str,
    administrator: &Person,
    invitation: Option<&PersonInvited>,
    base_url: Option<&Url>,
) -> String {
    let ctl = own_command();
    let address = &administrator.address;
    let login = match invitation {
        Some(PersonInvited { link, ends, .. }) => {
            format!(
                "Open this link, and choose the password of {address}. It works once, until {}.\n\n  {link}",
                moment(ends)
            )
        }
        None => format!(
            "{address} has a log-in already. For a forgotten password run `{ctl} people invite {address}`."
        ),
    };
    let (https, url) = match base_url {
        Some(url) => ("", url.as_str().trim_end_matches('/')),
        None => ("\n  let other machines open the pages: docs/connect.md#https-for-colleagues", "URL"),
    };
    format!(
        "\n{login}\n\nNo phone was moved. Next:{https}\n  \
         invite the colleagues: {ctl} people invite-all --domain {domain} --base-url {url}\n  \
         if phones shall get their lamps from Vedette: docs/pbx.md"
    )
}
