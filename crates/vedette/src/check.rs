//! `vedette check`: checks whether a role would start with these settings. It reads the same files as the role, but opens no port,
//! writes nothing and connects to no other host.

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::{Context, bail};
use auth_adapter::AuthAdapter;
use dispatcher::Dispatcher;
use serde_json::json;
use tracing::Level;
use web::Web;

use crate::config::{Listing, Problems, RoleArgs, STAND_IN, Settings, domain, home, lacks};
use crate::up;

#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  vedette check --config vedette.yaml
  vedette check --config vedette.yaml --role manager --set manager.name=manager-1
  vedette check --config /etc/vedette/vedette.toml --role up      for `vedette up --config`, such as the packaged service

Prints `ok`, or one line for each problem and exits with 2.")]
pub struct Args {
    #[command(flatten)]
    config: RoleArgs,
    /// The role to check [default: each role that has settings in the file, or `up` if no setting connects separate roles]
    #[arg(long, value_enum)]
    role: Option<Role>,
    /// A domain to serve, as for `vedette up`; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = domain::parse)]
    domain: Vec<String>,
    /// The accounts file, as for `vedette up`; the check names the columns and rows that are not used
    #[arg(long, value_name = "FILE", value_parser = home::flag())]
    accounts: Option<PathBuf>,
    /// Check as strictly as a reload, which refuses some values that only cause a warning at a start
    #[arg(long)]
    reload: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Role {
    Dispatcher,
    Manager,
    Auth,
    Http,
    All,
    /// A whole cluster in one process
    Up,
}

const ROLES: [Role; 4] = [Role::Dispatcher, Role::Manager, Role::Auth, Role::Http];

pub fn run(args: &Args) -> anyhow::Result<()> {
    // What the role would log, such as unknown columns of the accounts file.
    let warnings = tracing_subscriber::fmt().with_max_level(Level::WARN).with_writer(std::io::stderr);
    warnings.with_ansi(std::io::stderr().is_terminal()).without_time().with_target(false).init();
    examine(args)?;
    println!("ok");
    Ok(())
}

fn examine(args: &Args) -> anyhow::Result<()> {
    let mut config = args.config.clone();
    if !args.domain.is_empty() {
        config.set.push(format!("domains={}", json!(args.domain)));
    }
    if let Some(file) = &args.accounts {
        config.set.push(format!("auth.accounts={}", json!(file.to_string_lossy())));
    }
    let (mut settings, mut problems) = config.read()?;
    settings.warnings.iter().for_each(|warning| eprintln!("vedette: {warning}"));
    if args.reload {
        problems.take(settings.listing.check_reload(&Listing::default()), ());
    }
    settings.dispatcher.assume_found();
    let mut role = args.role;
    if role.is_none() && !connects_roles(&settings) {
        eprintln!("vedette: checking the settings for `vedette up`; --role selects another role");
        role = Some(Role::Up);
    }
    if role == Some(Role::Up) {
        if let Some(warning) = up::unused_secret(&settings) {
            eprintln!("vedette: {warning}");
        }
        problems.take(up::assume_started(&mut settings), ());
    }
    if let Some(warning) = up::open_demo(&settings) {
        eprintln!("vedette: {warning}");
    }
    match settings.tls.internal_tls() {
        Ok(internal_tls) => settings.internal_tls = internal_tls,
        Err(error) => problems.refuse("tls".into(), error),
    }
    for role in chosen(role, &settings) {
        problems.take(check(role, &settings), ());
    }
    problems.end()
}

/// Returns whether a setting is given that only separate processes need: `up` chooses these values itself.
fn connects_roles(settings: &Settings) -> bool {
    let Settings { dispatcher, manager, auth, tls, .. } = settings;
    dispatcher.inner.is_some()
        || !dispatcher.directory.is_empty()
        || !manager.name.is_empty()
        || manager.data.is_some()
        || auth.listen.is_some()
        || tls.cert.is_some()
        || has_settings(Role::Manager, settings)
        || has_settings(Role::Http, settings)
}

fn chosen(role: Option<Role>, settings: &Settings) -> Vec<Role> {
    let chosen = |known: &Role| match role {
        // Without a source of accounts `up` uses demo accounts.
        Some(Role::Up) => *known != Role::Auth || settings.auth.named(),
        Some(role) => role == Role::All || role == *known,
        None => has_settings(*known, settings),
    };
    let chosen: Vec<_> = ROLES.into_iter().filter(chosen).collect();
    if chosen.is_empty() { ROLES.into() } else { chosen }
}

fn has_settings(role: Role, settings: &Settings) -> bool {
    let Settings { dispatcher, manager, auth, http, .. } = settings;
    match role {
        Role::Dispatcher => {
            dispatcher.inner.is_some() || !dispatcher.directory.is_empty() || !dispatcher.listen.is_empty()
        }
        Role::Manager => manager.sip.is_some() || manager.grpc.is_some() || !manager.members.is_empty(),
        Role::Auth => auth.listen.is_some() || auth.named(),
        Role::Http => !http.managers.is_empty(),
        Role::All | Role::Up => true,
    }
}

fn check(role: Role, settings: &Settings) -> anyhow::Result<()> {
    let mut problems = Problems::default();
    let own = match role {
        Role::Dispatcher => settings.dispatcher_config().and_then(|mut config| {
            // `advertise` may be a host name, and a check needs no DNS.
            config.inner.advertise = settings.advertise.as_ref().map(|_| (Ipv4Addr::LOCALHOST, 0).into());
            Dispatcher::check(&config).context("`dispatcher`")
        }),
        Role::Manager => settings.manager_config().and_then(|(config, _)| {
            if config.node.data.is_file() {
                bail!("`manager.data`: {} is a file: write the path of a folder", config.node.data.display());
            }
            Ok(())
        }),
        Role::Auth => settings.auth_config().and_then(|config| Ok(AuthAdapter::check(config)?)),
        Role::Http | Role::All | Role::Up => settings.http.listen.map(drop).ok_or_else(|| {
            lacks(&["http.listen"], "`http.listen` is missing: set it to an address such as 127.0.0.1:8080")
        }),
    };
    problems.take(own, ());
    problems.take(settings.http.metrics_access().map(drop), ());
    if role == Role::Http || !settings.http.managers.is_empty() {
        let config = settings.web_config(settings.http.listen.unwrap_or(STAND_IN));
        problems.take(config.and_then(|config| Ok(Web::check(config)?)), ());
    }
    problems.end()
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

    /// Returns the reported problems.
    fn examined(flags: &[&str]) -> Vec<String> {
        let line = Line::try_parse_from([&["check"], flags].concat()).unwrap();
        let found = examine(&line.args).err().map(|found| found.to_string()).unwrap_or_default();
        found.lines().map(str::to_owned).collect()
    }

    const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/vedette.toml");

    #[tokio::test]
    async fn an_accounts_file_is_checked_with_the_flags_of_up() {
        let folder = tempfile::Builder::new().prefix("a b").tempdir().unwrap();
        let file = folder.path().join("accounts.csv");
        let flags = ["--domain", "lab.test", "--accounts", file.to_str().unwrap()];

        std::fs::write(&file, "user,password\n101,secret\n").unwrap();
        assert_eq!(examined(&flags), [""; 0]);

        std::fs::write(&file, "user,password\n101,secret\n102,\n").unwrap();
        assert!(examined(&flags).concat().contains("accounts.csv"));
    }

    #[test]
    fn an_inner_port_on_all_addresses_is_valid_with_an_advertised_host() {
        let secret = "--set=secret=only for this test, and long enough";
        let inner = ["--set=dispatcher.inner=0.0.0.0:7000", "--set=dispatcher.listen=127.0.0.1:5060"];
        let directory = "--set=dispatcher.directory=127.0.0.1:7201";
        let settings = ["--role=dispatcher", secret, inner[0], inner[1], directory];

        assert_eq!(examined(&settings).len(), 1);
        assert_eq!(examined(&[&settings[..], &["--set=advertise=sip.invalid"]].concat()), [""; 0]);
    }

    #[tokio::test]
    async fn the_example_is_valid_for_every_role_except_for_the_secret_and_the_accounts() {
        let accounts = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
        std::fs::write(&accounts, "[[account]]\nuri = 'sip:alice@vedette.test'\npassword = 'alicepw'\n")
            .unwrap();
        let accounts = format!("auth.accounts={}", accounts.path().display());
        let own = ["--config", EXAMPLE, "--set", "secret=0123456789abcdef", "--set", &accounts];

        assert!(examined(&own).is_empty(), "{:?}", examined(&own));
        for role in ["dispatcher", "manager", "auth", "http", "all"] {
            assert!(examined(&[&own[..], &["--role", role]].concat()).is_empty(), "{role}");
        }
        let named = "--set=dispatcher.advertise=sip.invalid:5060";
        assert!(examined(&[&own[..], &[named]].concat()).is_empty(), "a name is not resolved");
        let found = examined(&["--config", EXAMPLE]);
        assert!(
            found.len() == 2 && found[0].contains("`secret`") && found[1].contains("accounts.toml"),
            "{found:?}"
        );
    }

    #[tokio::test]
    async fn the_packaged_settings_are_valid_for_a_cluster_in_one_process() {
        let packaged = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/package/vedette.toml");
        let up = ["--config", packaged, "--role", "up"];

        assert!(examined(&up).is_empty(), "{:?}", examined(&up));
        assert_eq!(examined(&["--config", packaged]), [""; 0]);
        let found =
            examined(&[&up[..], &["--set=auth.accounts=/none.toml", "--set=dispatcher.listen=[]"]].concat());
        assert!(found.len() == 1 && found[0].contains("/none.toml"), "{found:?}");
    }

    #[test]
    fn each_missing_setting_is_reported_once() {
        let found = examined(&["--role=manager"]);

        let named = ["manager.name", "manager.sip", "manager.grpc", "manager.data", "secret", "manager.auth"];
        for key in named {
            assert!(
                found.iter().any(|line| line.starts_with(&format!("`{key}` is missing: "))),
                "{key} in {found:#?}"
            );
        }
        assert_eq!(found.len(), named.len(), "{found:#?}");

        let found = examined(&["--set=dispatcher.inner=127.0.0.1:7000"]);
        assert!(!found.is_empty());
        assert!(found.iter().all(|line| !line.contains("`manager.")), "{found:#?}");
    }

    #[tokio::test]
    async fn a_refused_value_is_not_also_reported_as_missing() {
        for (key, consequence) in [("manager.members", "no members"), ("manager.auth", "is missing")] {
            let refused = format!("--set={key}=[[1]]");

            let found = examined(&["--config", EXAMPLE, "--role=manager", &refused]).concat();

            assert!(found.contains(&format!("--set {key}: ")) && !found.contains(consequence), "{found}");
        }
    }

    #[tokio::test]
    async fn every_problem_is_reported_in_one_run_without_its_consequences() {
        let found = examined(&[
            "--config",
            EXAMPLE,
            "--set=secret=0123456789abcdef",
            "--set=tls={cert=/none.crt, key=/none.key, ca=/none.ca}",
            "--set=manager.auth=https://auth:7300",
            "--set=manager.advertise_sip=nowhere",
            "--set=manager.algorithms=SHA-3",
            "--set=manager.members=[{name=manager-1, grpc=a}]",
            "--set=dispatcher.directory=nowhere",
            "--set=dispatcher.trusted_peers=10.0.0.0/88",
            "--set=auth.deadline_ms=soon",
            "--set=auth.accounts=/none.toml",
            "--set=http.token_file=/none/token",
            "--set=http.rate.reads={per_second=0,burst=1}",
        ]);

        for named in [
            "auth.deadline_ms:",
            "`tls`",
            "`dispatcher.directory`",
            "`dispatcher.trusted_peers`",
            "`manager.advertise_sip`",
            "`manager.algorithms`",
            "/none.toml",
            "`http.token_file`",
            "`http.rate`",
            "`manager.members`",
        ] {
            assert_eq!(found.iter().filter(|line| line.contains(named)).count(), 1, "{named} in {found:#?}");
        }
        assert_eq!(found.len(), 10, "{found:#?}");
    }
}
