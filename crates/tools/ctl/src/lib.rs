//! `vedette ctl`: queries and controls a running cluster from a shell.
//!
//! It only uses the HTTP API. On the host of a role the caller provides a [`LocalApi`]. Results go to standard
//! output, errors to standard error. The exit status is 0 after success, 1 if the server refused, and 2 for wrong usage or an
//! unreachable server.

mod audit;
mod auth;
mod backup;
pub mod backup_encryption;
pub mod backup_progress;
mod calendar;
mod calls;
mod client;
mod clock;
mod connectors;
mod failure;
mod group;
mod help;
mod history;
mod hold;
mod invitations;
mod list_file;
mod logins;
mod member;
mod names;
mod output;
mod pbx;
mod people;
mod phones;
mod policy;
mod probe;
mod secret;
mod site;
mod sse;
mod status;
mod stored_tokens;
mod support;
mod table;
mod tenant;
mod terminal;
mod token;
mod upgrade;
mod usage;
mod view;
mod watch;

use std::io::{IsTerminal, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

pub use backup::{latest_backup, taken_at};
use clap::builder::{PathBufValueParser, TypedValueParser};
use client::Client;
use failure::Failure;
use futures_util::future::LocalBoxFuture;
use http_api::json;
use http_api::query::PresenceQuery;
use http_api::routes;
use output::Output;
pub use table::printable;
pub use token::token_file;
pub use usage::usage_error;
pub use view::span;

/// The environment variable that names the settings file of a role.
pub const CONFIG_VARIABLE: &str = "VEDETTE_CONFIG";
const API_VARIABLE: &str = "VEDETTE_API";
const API: &str = "http://127.0.0.1:8080";
/// The default lifetime of a status in seconds, the same as that of a phone's publication.
const DEFAULT_EXPIRES: u64 = 3600;
/// The default name of the source that `publish` sets.
const SOURCE: &str = "ctl";

/// Query and control a running cluster, and test a billing server.
#[derive(Debug, clap::Args)]
#[command(help_template = help::template::<Command>(), after_help = "\
Examples:
  vedette ctl status
  vedette ctl people search anna
  vedette ctl publish alice@vedette.test away --note Lunch
  vedette ctl publish alice@vedette.test --remove
  vedette ctl sources alice@vedette.test
  vedette ctl history alice@vedette.test
  vedette ctl presence alice@vedette.test
  vedette ctl watch alice@vedette.test
  vedette ctl --api http://10.0.0.7:8080 watchers sip:alice@vedette.test

A URI is a SIP address, with or without `sip:`. A user name, a number or a person's name is enough.
Singular and plural mean the same: `vedette ctl members` is `vedette ctl member`.

Beside `vedette up` you need no flags. Elsewhere, give the URL of the API with --api, and a token with --token-file or
VEDETTE_TOKEN. Changes always need a token; some servers require it for reading too.
On a host of the cluster, that host's settings (--config, VEDETTE_CONFIG or VEDETTE_* variables) replace both: the command
then connects to the managers directly, unless you give --api.

Tables are at most 100 characters wide, or COLUMNS. Exits with 1 if the cluster refused or failed, and with 2 if the usage
was wrong or the API was not reached.")]
pub struct Args {
    /// The URL of the HTTP API, also https:// or with a path [default: the managers in the settings, or http://127.0.0.1:8080]
    #[arg(long, value_name = "URL", global = true, help_heading = help::COMMON_FLAGS, env = API_VARIABLE)]
    pub api: Option<String>,
    #[command(flatten)]
    route: client::Route,
    /// The settings file of a dispatcher, manager or API server on this host
    #[arg(long, value_name = "FILE", global = true, help_heading = help::COMMON_FLAGS, env = CONFIG_VARIABLE, value_parser = path_flag())]
    pub config: Option<PathBuf>,
    /// Read the token from a file; - is the standard input, or a prompt
    #[arg(long, value_name = "FILE", global = true, help_heading = help::COMMON_FLAGS, value_parser = path_flag())]
    token_file: Option<PathBuf>,
    /// Act for one tenant only: its people, PBXs, connectors, tokens, audit log and status
    #[arg(long, value_name = "NAME", global = true, help_heading = help::COMMON_FLAGS)]
    tenant: Option<String>,
    /// Print the API's JSON instead of tables, and errors as JSON
    #[arg(long, global = true, help_heading = help::COMMON_FLAGS)]
    json: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

// Each noun has its other number as an alias, so that the user need not remember which form the command has.
#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show the health of the cluster: whether phones are served, what may fail, and what is wrong
    #[command(alias = "statuses")]
    Status {
        /// Show only the health, and exit with 1 if a part has failed
        #[arg(long)]
        check: bool,
        /// Print the settings whose default depends on the release that founded the cluster, with their origins, as a settings file
        #[arg(long, conflicts_with = "check")]
        settings: bool,
        /// Show each PBX, connector and OpenID provider. Otherwise more than 20 of a kind are summed up, after the first that fail
        #[arg(long, conflicts_with = "settings")]
        all: bool,
    },
    /// Show a user's presence as watchers see it, with the PIDF document
    #[command(alias = "presences")]
    #[command(after_help = "\
Examples:
  vedette ctl presence alice@vedette.test
  vedette ctl presence alice@vedette.test --consistent")]
    Presence {
        /// An address such as alice@vedette.test
        uri: String,
        /// Read through the Raft log, so that the answer has every change that was acknowledged before
        #[arg(long)]
        consistent: bool,
    },
    /// List the sources of a user's status: the publications of phones and programs
    #[command(alias = "source")]
    #[command(after_help = "\
Example:
  vedette ctl sources alice@vedette.test

Each phone or program that publishes for a user is one source. Vedette merges all sources into the status that watchers see.
`vedette ctl publish URI --remove --source NAME` removes a program's source. A phone's source ends when it expires.")]
    Sources {
        /// An address such as alice@vedette.test
        uri: String,
    },
    /// List the subscriptions to a user, and the manager that notifies each watcher
    #[command(alias = "watcher")]
    #[command(after_help = "Example:\n  vedette ctl watchers alice@vedette.test")]
    Watchers {
        /// An address such as alice@vedette.test
        uri: String,
    },
    /// List a user's phones, and whether NOTIFYs reach them
    #[command(alias = "phone")]
    #[command(after_help = "\
Examples:
  vedette ctl phones bob@vedette.test
  vedette ctl phones 101

Use this when a lamp (BLF key) shows an old state. A phone is listed while it has subscriptions. Its flow is the network path to it.
When a NOTIFY fails or is slow, the flow counts as closed until the phone accepts a NOTIFY or registers. A key is due until the phone
has accepted its newest state. The command needs the token of an administrator or the operator.")]
    Phones {
        /// An address such as bob@vedette.test
        uri: String,
    },
    /// Subscribe to a user's presence, and print each change until Ctrl-C
    #[command(after_help = "\
Examples:
  vedette ctl watch alice@vedette.test
  vedette ctl watch alice@vedette.test --json | jq .basic

The columns are the time, the basic status of RFC 3863 (open: can be reached; or closed), the status and the note.")]
    Watch {
        /// An address such as alice@vedette.test
        uri: String,
    },
    /// List, export or delete past statuses, with their sources and times
    #[command(alias = "histories")]
    #[command(after_help = "\
Examples:
  vedette ctl history alice@vedette.test                                   the latest changes
  vedette ctl history alice@vedette.test --from 2026-03-01 --to 2026-03-31 --format csv > alice.csv
  vedette ctl history alice@vedette.test --since 812.3                     the changes after that position
  vedette ctl history vedette.test --from 2026-03-01 > march.csv           a domain; without it everybody
  vedette ctl history alice@vedette.test --delete                          at all managers, for good")]
    History(history::History),
    /// Set a user's status, as a phone does with PUBLISH, or remove it
    #[command(after_help = "\
Examples:
  vedette ctl publish alice@vedette.test away --note \"Back at two\" --expires 2h
  vedette ctl publish alice@vedette.test donotdisturb --expires 0
  vedette ctl publish alice@vedette.test --remove
  vedette ctl publish alice@vedette.test --remove --source calendar
  vedette ctl publish alice@vedette.test --contact tel:+4930123456,0.8

The token is read from VEDETTE_TOKEN, or from the file that `vedette up` writes for its user.")]
    Publish(Publish),
    /// Show or change the presence rules: who may watch a user or a domain, and what they see
    #[command(alias = "policies")]
    #[command(after_help = "\
Examples:
  vedette ctl policy alice@vedette.test                                        list the rules
  vedette ctl policy alice@vedette.test allow bob@vedette.test 101..110 --until 2027-03-01
  vedette ctl policy alice@vedette.test allow '*@partner.test' --shows availability
  vedette ctl policy alice@vedette.test block eve@vedette.test
  vedette ctl policy alice@vedette.test remove eve@vedette.test
  vedette ctl policy vedette.test confirm '*' --except '*@vedette.test'        the default of a domain

A change applies at once, also to existing subscriptions. If several rules match, a rule that names the watcher wins over a rule
for a domain or for everybody. To block an account altogether, use `vedette ctl people set PERSON --blocked`.")]
    Policy(policy::Policy),
    /// Show or change a resource list (BLF list), with which a phone watches many users at once
    #[command(alias = "lists")]
    #[command(after_help = "\
Examples:
  vedette ctl list team@vedette.test alice@vedette.test bob@vedette.test
  vedette ctl list team@vedette.test --set keys.csv
  vedette ctl list team@vedette.test
  vedette ctl list team@vedette.test --remove")]
    List(policy::ListArgs),
    /// Show or change call forwarding and do not disturb for a user
    #[command(alias = "call")]
    #[command(after_help = "\
Examples:
  vedette ctl calls alice@vedette.test --from 100         the rules, and what happens to a call from 100 now
  echo '{\"forward\": {\"default\": {\"busy\": \"201\"}}}' | vedette ctl calls alice@vedette.test --set -
  vedette ctl calls alice@vedette.test --remove

docs/calls.md describes the rules.")]
    Calls(calls::Calls),
    /// Show, set or remove the calendar whose meetings set a user's status
    #[command(alias = "calendars")]
    Calendar(calendar::Args),
    /// Manage users and their accounts: list, add, change, import, export, invite or erase them
    #[command(aliases = ["person", "persons"])]
    People(people::Args),
    /// Manage customers (tenants) with their SIP domains, limits and usage
    #[command(alias = "tenants")]
    Tenant(tenant::Args),
    /// List, create or revoke API tokens
    #[command(alias = "tokens")]
    Token(stored_tokens::Args),
    /// Show or export the audit log: who changed what, and when
    #[command(alias = "audits")]
    Audit(audit::Args),
    /// Manage webhooks and other connectors, which report presence to systems such as Teams
    #[command(alias = "connector")]
    #[command(after_help = "\
Examples:
  vedette ctl connectors                                  all, with what waits, the last delivery and the last error
  vedette ctl connectors helpdesk --set helpdesk.json     {\"kind\": \"webhook\", \"url\": \"https://...\", \"secret\": \"whsec_...\"}
  vedette ctl connectors remove helpdesk

docs/connectors.md describes the settings. Secrets are not shown, and stay if the file leaves them out.")]
    Connectors(connectors::Args),
    /// Connect, check, list or remove PBXs, such as Asterisk or FreeSWITCH
    #[command(aliases = ["pbxs", "pbxes"])]
    #[command(after_help = "\
Examples:
  vedette ctl pbx                                 all, with their subscriptions and the last error
  vedette ctl pbx connect acme.example --ami 192.0.2.20 --ami-user vedette --admin 101
                                                  read its users and their calls; you reconfigure no phone
  vedette ctl pbx add acme.example 192.0.2.20     check a PBX, and relay the phones of the domain to it
  vedette ctl pbx check                           what works, what is missing, and the lines to paste at the PBX
  vedette ctl pbx acme.example --set pbx.json     {\"server\": \"pbx.acme.example\", \"user\": \"199\", \"password\": \"...\"}
  vedette ctl pbx remove acme.example

docs/pbx-reference.md describes the settings. Passwords are not shown, and stay if the file leaves them out.")]
    Pbx(pbx::Args),
    /// Explain what one user sees of another, and why
    #[command(after_help = "Example:\n  vedette ctl explain bob@vedette.test alice@vedette.test")]
    Explain(policy::Explain),
    /// List the managers, which are the nodes of the Raft cluster; drain, remove or add one
    #[command(aliases = ["members", "manager", "managers"])]
    #[command(after_help = "\
Examples:
  vedette ctl member                     list the members and their states
  vedette ctl member drain manager-2     before maintenance of its host; its next start ends the drain
  vedette ctl member remove manager-4    it stays out, even if it is started again
  vedette ctl member add manager-4       lets it join again

The managers replicate each change by Raft, so the cluster serves while a majority of them runs. To scale out, start another
manager: it joins by itself. You can remove a manager only while a majority of the others answers.")]
    Member {
        #[command(subcommand)]
        step: Option<member::Step>,
    },
    /// List the Raft groups (shards) with their leaders, or split one
    #[command(alias = "groups")]
    #[command(after_help = "\
Examples:
  vedette ctl group            the size and the leader of each group
  vedette ctl group split      move half of the largest group to a new one
  vedette ctl group split 2    the same for group 2

Each group replicates a part of the users with its own Raft log and leader, and uses about one core of each manager. So a split helps
when a group is busy and the managers have idle cores. Phones are served meanwhile. Groups are never merged.")]
    Group {
        #[command(subcommand)]
        step: Option<group::Step>,
    },
    /// Show how far the standby site lags, or fail over to it
    #[command(alias = "sites")]
    #[command(after_help = "\
Examples:
  vedette ctl site             the managers of both sites, and what each standby has
  vedette ctl site switchover  a planned change to the other site, which loses nothing
  vedette ctl site promote     after the serving site was lost or stopped; it returns as the second site
  vedette ctl site withdraw    give up a promotion whose first manager (the founder) was lost

Two sites cannot have a majority that survives the loss of either. So one site serves, and the managers of the other are standbys.")]
    Site {
        #[command(subcommand)]
        step: Option<site::Step>,
    },
    /// Show whether the clocks of the managers agree, or confirm their time
    #[command(alias = "clocks")]
    #[command(after_help = "\
Examples:
  vedette ctl clock            the time of the managers' clocks, and which clock is wrong
  vedette ctl clock confirm    if the status asks for it: the cluster takes that time, and deletes what is too old by it")]
    Clock {
        #[command(subcommand)]
        step: Option<clock::Step>,
    },
    /// Check, follow and finish a rolling upgrade to a newer version
    #[command(alias = "upgrades")]
    #[command(after_help = "\
Examples:
  vedette ctl upgrade            the feature level that each manager supports
  vedette ctl upgrade check      before an upgrade: check that every manager votes and no change is in progress
  vedette ctl upgrade finish     use the new features; there is no way back, also not by `helm rollback`

You upgrade one process after another. Meanwhile the cluster keeps the feature level of the older release, so you can still go back.
The upgrade finishes by itself an hour after the last manager was upgraded, or after manager.finish_upgrade_seconds.")]
    Upgrade {
        #[command(subcommand)]
        step: Option<upgrade::Step>,
    },
    /// Test the SIP path as a phone would, also through load balancers and firewalls
    #[command(alias = "probes")]
    #[command(after_help = "\
Examples:
  vedette ctl probe sip:sip.example.com
  vedette ctl probe 'sip:192.0.2.1:5060;transport=tcp' --as alice@example.com --password alicepw
  vedette ctl probe sip:sip.example.com --as alice@example.com --password alicepw --calls

Exits with 0 if the service answers and tells phones to use the same address; otherwise it prints one line with the problem.")]
    Probe(probe::Args),
    /// Let a restored cluster contact PBXs and other systems again
    #[command(alias = "holds")]
    #[command(
        arg_required_else_help = false,
        after_help = "\
Example:
  vedette ctl hold release     only if this cluster replaces production; `vedette ctl status` shows whether it is held

A cluster that was restored under another secret may be a test copy. So it is held: it contacts no other system until you release it."
    )]
    Hold {
        #[command(subcommand)]
        step: hold::Step,
    },
    /// Write a backup of the running cluster to a file
    #[command(alias = "backups")]
    Backup(backup::Args),
    /// Write one archive for a bug report, with the state of all processes and no secrets
    Support(support::Args),
    /// Test your billing system against the gRPC interface vedette.v1.Auth
    Auth(auth::Args),
}

#[derive(Debug, clap::Args)]
struct Publish {
    /// An address such as alice@vedette.test
    uri: String,
    /// The status: available, away, busy, donotdisturb, ...
    #[arg(required_unless_present_any = ["contact", "remove"])]
    status: Option<String>,
    /// Another address of the person, with a priority from 0 to 1; may be repeated
    #[arg(long, value_name = "URI[,P]", value_parser = contact)]
    contact: Vec<json::Contact>,
    /// A text that is displayed with the status
    #[arg(long, value_name = "T", default_value = "", hide_default_value = true)]
    note: String,
    /// The lifetime, in seconds or such as 90min; 0 keeps the status until --remove
    #[arg(long, value_name = "DURATION", default_value_t = DEFAULT_EXPIRES, value_parser = seconds)]
    expires: u64,
    /// Remove the source instead of setting a status
    #[arg(long, conflicts_with_all = ["status", "contact", "note", "expires"])]
    remove: bool,
    /// The name of the source; `vedette ctl sources` lists them
    #[arg(long, value_name = "NAME", default_value = SOURCE)]
    source: String,
}

/// An API in this process, with the operator's token.
pub struct LocalApi {
    pub address: SocketAddr,
    pub token: String,
}

impl Args {
    /// Returns whether the command needs an API, and neither `--api` nor its variable names one.
    pub fn lacks_api(&self) -> bool {
        self.api.is_none() && !matches!(self.command, None | Some(Command::Auth(_) | Command::Probe(_)))
    }
}

/// Runs the command with `local`, or else `--api`, or else the default address of `vedette up`. Returns the exit status of the process.
pub fn run(args: Args, local: Option<LocalApi>) -> LocalBoxFuture<'static, ExitCode> {
    Box::pin(async move {
        let Some(command) = args.command else {
            eprint!("{}", command_line().render_help());
            return ExitCode::from(2);
        };
        let done = async {
            let client = match local {
                Some(local) => Client::new(&format!("http://{}", local.address))?.with_token(local.token),
                None => Client::by(&args.route, args.api.as_deref().unwrap_or(API))?,
            };
            let client = match &args.token_file {
                Some(file) => client.with_token_from(
                    file.display().to_string(),
                    secret::read("token", file).await?.trim().to_owned(),
                ),
                None => client,
            };
            let mut writer: Box<dyn Write> = match std::io::stdout() {
                out if out.is_terminal() => Box::new(terminal::Filtered::new(out)),
                out => Box::new(out),
            };
            let mut out = Output { writer: &mut writer, as_json: args.json };
            let client = client.within_tenant(args.tenant.clone());
            if let Some(name) = &args.tenant {
                let chosen = tenant::chosen(&client, name).await?;
                if matches!(command, Command::Status { check: false, settings: false, .. }) {
                    return tenant::status(&client, &chosen, &mut out).await;
                }
            }
            perform(&client, command, &mut out).await
        };
        match done.await {
            // The reader of a pipe has ended, as in `vedette ctl watch ... | head`.
            Ok(()) | Err(Failure::ReaderGone) => ExitCode::SUCCESS,
            Err(failure) => failure.report(args.json),
        }
    })
}

/// Reports an error from before [`run`]: as JSON if the command line has `ctl` and `--json`, and else after `prefix`.
pub fn report_usage(prefix: &str, error: String) -> ExitCode {
    if ["ctl", "--json"].into_iter().all(|word| std::env::args_os().any(|argument| argument == word)) {
        return Failure::Usage(error).report(true);
    }
    eprintln!("{prefix}: {error}");
    Failure::Usage(error).exit_code()
}

/// Returns the parser of a flag that names a file or folder. It replaces `~`, which the shell does not do in `--data=~/vedette`.
pub fn path_flag() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| settings::in_home(path, std::env::var_os("HOME").as_deref()))
}

async fn perform(client: &Client, mut command: Command, out: &mut Output<'_>) -> Result<(), Failure> {
    if let Command::Presence { uri, .. }
    | Command::Sources { uri }
    | Command::Watchers { uri }
    | Command::Phones { uri }
    | Command::Watch { uri }
    | Command::Publish(Publish { uri, .. }) = &mut command
    {
        *uri = names::address(client, std::mem::take(uri)).await?;
    }
    match command {
        Command::Status { check: false, settings: false, all } => {
            status::run(client, status::rows(all), out).await
        }
        Command::Status { check: true, all, .. } => status::check(client, status::rows(all), out).await,
        Command::Status { settings: true, .. } => status::settings(client, out).await,
        Command::Presence { uri, consistent } => out.answer(
            &client.call(routes::PRESENCE.at([&uri]).query(&PresenceQuery { consistent })).await?,
            view::presence,
        ),
        Command::Sources { uri } => {
            out.answer(&client.call(routes::SOURCES.at([&uri])).await?, view::sources)
        }
        Command::Watchers { uri } => {
            out.answer(&client.call(routes::WATCHERS.at([&uri])).await?, view::watchers)
        }
        Command::Phones { uri } => out.answer(&client.call(routes::PHONES.at([&uri])).await?, phones::view),
        Command::Watch { uri } => watch::until_interrupted(client, &uri, out).await,
        Command::History(args) => history::run(client, args, out).await,
        Command::Publish(Publish { uri, source, remove: true, .. }) => {
            let before = client.call(routes::SOURCES.at([&uri])).await.ok();
            let done = client.call(routes::REMOVE_SOURCE.at([&uri, &source])).await?;
            if let Some(before) =
                before.filter(|before| before.sources.iter().all(|live| live.source != source))
            {
                let live = before.sources.iter().map(|live| &*live.source);
                let remedy = names::did_you_mean(&source, live, "`vedette ctl sources` lists the sources");
                warn(&format!("{uri} had no source {source:?}; {remedy}"));
            }
            out.answer(&done, view::removed)
        }
        Command::Publish(publish) => {
            let body = json::SetSource {
                status: publish.status.unwrap_or_default(),
                note: publish.note,
                expires: publish.expires,
                contacts: publish.contact,
                mailbox: None,
            };
            let done =
                client.call(routes::SET_SOURCE.at([&publish.uri, &publish.source]).body(&body)).await?;
            warn(&done.warning);
            if !out.as_json && done.status.is_empty() {
                report_other_status(client, &publish.uri, &body.status).await;
            }
            out.answer(&done, |done| view::published(done, &body))
        }
        Command::Policy(args) => policy::policy(client, args, out).await,
        Command::List(args) => policy::list(client, args, out).await,
        Command::Calls(args) => calls::run(client, args, out).await,
        Command::Calendar(args) => calendar::run(client, args, out).await,
        Command::People(args) => people::run(client, args, out).await,
        Command::Tenant(args) => tenant::run(client, args, out).await,
        Command::Token(args) => stored_tokens::run(client, args, out).await,
        Command::Audit(args) => audit::run(client, args, out).await,
        Command::Connectors(args) => connectors::run(client, args, out).await,
        Command::Pbx(args) => pbx::run(client, args, out).await,
        Command::Explain(args) => policy::explain(client, args, out).await,
        Command::Group { step } => group::run(client, step, out).await,
        Command::Member { step } => member::run(client, step, out).await,
        Command::Site { step } => site::run(client, step, out).await,
        Command::Hold { step } => hold::run(client, step, out).await,
        Command::Clock { step } => clock::run(client, step, out).await,
        Command::Upgrade { step } => upgrade::run(client, step, out).await,
        Command::Probe(args) => out.answer(&probe::run(&args).await?, ToString::to_string),
        Command::Backup(args) => backup::run(client, &args, out).await,
        Command::Support(args) => support::run(client, &args, out).await,
        Command::Auth(auth) => auth::run(auth, out).await,
    }
}

/// Says if the user has another status than the published one: `busy` is another name of `on-the-phone`, and another source may outrank this one.
/// The standard output repeats the status as it was typed, because scripts may compare it.
async fn report_other_status(client: &Client, uri: &str, published: &str) {
    if published.is_empty() {
        return;
    }
    // The status is stored, so a failed read is no failure of the command.
    let read = routes::PRESENCE.at([uri]).query(&PresenceQuery { consistent: true });
    if let Ok(state) = client.call(read).await
        && state.status != published
    {
        let status = table::printable(&state.status);
        eprintln!("vedette ctl: the resulting status is {status}; `vedette ctl sources` lists its sources");
    }
}

/// Reads a duration as the API does; the server checks its range.
fn seconds(text: &str) -> Result<u64, notation::BadInput> {
    notation::duration(text, notation::TimeUnit::Seconds)
}

/// Parses an address with an optional priority after the last comma.
fn contact(text: &str) -> Result<json::Contact, String> {
    let (uri, priority) = match text.rsplit_once(',') {
        Some((uri, priority)) => (uri, priority.trim().parse::<f64>().ok()),
        None => (text, Some(0.0)),
    };
    let contact = priority.map(|priority| json::Contact { uri: uri.to_owned(), priority });
    contact
        .filter(|contact| contact.thousandths().is_some())
        .ok_or_else(|| "write it as tel:+4930123456,0.8 with a priority from 0 to 1".to_owned())
}

/// Returns the values of a flag that replaces a list; `None` without the flag. An empty value empties the list.
fn list_flag(values: Option<Vec<String>>) -> Option<Vec<String>> {
    values.map(|values| {
        values.iter().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty()).collect()
    })
}

fn warn(warning: &str) {
    if !warning.is_empty() {
        eprintln!("vedette ctl: warning: {}", table::printable(warning).replace("`again`", "--again"));
    }
}

fn command_line() -> clap::Command {
    let ctl = clap::Command::new("ctl").bin_name("vedette ctl").disable_help_subcommand(true);
    <Args as clap::Args>::augment_args(ctl)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn parse(line: &str) -> Result<Args, clap::Error> {
        Line::try_parse_from(["ctl"].into_iter().chain(line.split(' '))).map(|line| line.args)
    }

    #[test]
    fn flags_may_be_before_and_after_the_command() {
        for line in ["--json watch alice@a.test", "watch alice@a.test --json", "watch --json alice@a.test"] {
            let args = parse(line).unwrap();
            assert!(args.json && matches!(args.command, Some(Command::Watch { .. })), "{line}");
        }
        assert_eq!(parse("status --api http://b:1").unwrap().api.as_deref(), Some("http://b:1"));
    }

    #[test]
    fn a_wrong_command_line_is_refused() {
        for line in [
            "",
            "presence",
            "publish alice@a.test",
            "publish a@a.test away --expires soon",
            "publish a@a.test away --remove",
            "publish a@a.test --remove --expires 60",
            "publish a@a.test --contact tel:+49,2",
            "history a@a.test --format xml",
            "restart",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn remove_and_delete_mean_the_same() {
        let command = |line: &str| format!("{:?}", parse(line).unwrap().command);

        for noun in ["pbx", "people", "tenant", "token", "member", "calendar"] {
            assert_eq!(command(&format!("{noun} remove a")), command(&format!("{noun} delete a")));
        }
        for noun in ["pbx", "connectors", "calls", "list", "history"] {
            assert_eq!(command(&format!("{noun} a --remove")), command(&format!("{noun} a --delete")));
        }
        assert!(command("pbx remove a").contains("Remove") && command("pbx list").contains("List"));
    }

    #[test]
    fn every_noun_works_in_the_singular_and_in_the_plural() {
        // Verbs, and nouns without a plural. Any other command needs an alias, or two commands if the forms differ in meaning.
        let without_plural = ["watch", "publish", "explain", "auth", "support"];
        let mut ctl = command_line();
        ctl.build();

        for command in ctl.get_subcommands() {
            if !without_plural.contains(&command.get_name()) {
                assert_has_other_number(&ctl, command.get_name());
            }
            // Below a noun there are verbs, `status`, and lists such as `people sessions`.
            for name in command.get_subcommands().map(clap::Command::get_name) {
                if name.ends_with('s') && name != "status" {
                    assert_has_other_number(command, name);
                }
            }
        }
    }

    #[test]
    fn a_source_may_have_contacts_and_no_status() {
        let args = parse("publish a@a.test --contact tel:+4930,0.8 --contact sip:a@b.test;lr").unwrap();
        let Some(Command::Publish(publish)) = args.command else { panic!("this is publish") };

        let contact = |uri: &str, priority| json::Contact { uri: uri.into(), priority };
        assert_eq!(publish.contact, [contact("tel:+4930", 0.8), contact("sip:a@b.test;lr", 0.0)]);
        assert_eq!(publish.status, None);
    }

    #[test]
    fn publish_and_remove_use_the_same_default_source() {
        let named = |line| match parse(line).unwrap().command {
            Some(Command::Publish(Publish { source, remove, .. })) => (source, remove),
            _ => panic!("this is publish"),
        };

        assert_eq!(named("publish a@a.test away --expires 3600.0"), ("ctl".into(), false));
        assert_eq!(named("publish a@a.test --remove"), ("ctl".into(), true));
        assert_eq!(named("publish a@a.test --remove --source calendar"), ("calendar".into(), true));
    }

    #[test]
    fn the_help_has_every_command_in_one_group() {
        let mut ctl = command_line();

        let help = ctl.render_help().to_string();

        for command in ctl.get_subcommands() {
            let name = command.get_name();
            let lines: Vec<_> = help.lines().filter(|line| line.starts_with(&format!("  {name} "))).collect();
            assert_eq!(lines.len(), 1, "put {name} into one group of help.rs:\n{help}");
            assert!(lines[0].ends_with(&command.get_about().unwrap().to_string()), "{help}");
        }
        assert!(help.contains("Usage: vedette ctl [OPTIONS]") && help.contains("Examples:"), "{help}");
    }

    #[test]
    fn the_help_of_every_command_has_the_common_flags_after_its_own() {
        let mut ctl = command_line();
        ctl.build();
        let mut commands: Vec<_> = ctl.get_subcommands().collect();

        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            let text = command.clone().render_help().to_string();

            let (own, common) = text.split_once(help::COMMON_FLAGS).expect(&text);
            assert!(common.contains("--api <URL>") && !own.contains("--api <URL>"), "{text}");
        }
        for flag in ctl.get_arguments().filter(|flag| flag.is_global_set()) {
            assert_eq!(flag.get_help_heading(), Some(help::COMMON_FLAGS), "{flag}");
        }
    }

    #[tokio::test]
    async fn an_unreachable_server_is_reported_with_the_remedy() {
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let client = Client::new(&format!("http://{closed}")).unwrap();

        let mut out = Output { writer: &mut Vec::new(), as_json: false };

        let failure =
            perform(&client, Command::Status { check: false, settings: false, all: false }, &mut out)
                .await
                .unwrap_err()
                .to_string();

        assert!(failure.starts_with(&format!("no server answers at http://{closed}")), "{failure}");
        assert!(failure.contains("start that server") && !failure.contains('\n'), "{failure}");
    }

    #[test]
    fn a_new_cluster_is_advised_only_for_the_default_address() {
        let advises_up = |api: &str| {
            let api = Client::new(api).unwrap().api().to_owned();
            Failure::Unreachable { api, reason: "refused".into(), stage: http_client::FailedStage::Other }
                .to_string()
                .contains("vedette up")
        };

        assert!(advises_up(API));
        assert!(!advises_up("http://node-2.test:8080"));
    }

    fn assert_has_other_number(parent: &clap::Command, noun: &str) {
        let other = match noun {
            "people" => "person".to_owned(),
            "status" => "statuses".to_owned(),
            _ if noun.ends_with('s') => noun.trim_end_matches('s').to_owned(),
            _ if noun.ends_with('y') => format!("{}ies", noun.trim_end_matches('y')),
            _ => format!("{noun}s"),
        };
        let found = parent.find_subcommand(&other).map(clap::Command::get_name);
        assert!(found == Some(noun) || found == Some(&other), "give `{noun}` the alias `{other}`");
    }
}
