//! The settings of a role, from a file, `VEDETTE_*` variables and `--set` (see `sources`).
//!
//! `table` has a row for each setting. `listing` reads the values by these rows, and `example` and `schema` print the rows.
//!
//! An unknown key is an error: a typing mistake must not become a default.
//!
//! Each section has the keys that need to be checked against others or resolved: addresses, files, networks. Its field `"*"` is the
//! role's own struct, into which all other keys are read.

mod advertise;
mod auth;
mod dispatcher;
pub mod domain;
pub mod example;
pub mod home;
mod http;
mod limits;
mod listing;
mod log;
mod manager;
mod misplaced;
mod networks;
mod pbxs;
mod peers;
mod placeholder;
mod problems;
mod redaction;
mod safe_values;
pub mod schema;
mod secrets;
mod sources;
mod table;

use std::path::{Path, PathBuf};

pub use advertise::Advertise;
use anyhow::{Context, bail};
pub use auth::Auth;
pub use dispatcher::Dispatcher;
pub use http::{Http, Tenant};
pub use limits::Limits;
pub use listing::Listing;
pub use log::{Log, LogFormat, OWN_MODULES};
pub use manager::{Manager, Member};
use networks::networks;
pub use pbxs::PbxFlags;
use presence_agent::config::Expires;
pub use problems::{Problems, STAND_IN, lacks};
use serde::Deserialize;
pub use table::{Reader, readers};

/// The variable with the settings file if there is no `--config`, also for `ctl`.
pub const FILE: &str = ctl::CONFIG_VARIABLE;

/// The value of `manager.auth` and `--auth` with which the directory of people has the accounts.
pub const DIRECTORY: &str = "directory";

/// Flags of the roles that run as processes of their own.
#[derive(Clone, clap::Args)]
pub struct RoleArgs {
    /// The file with this role's settings, in TOML, YAML or JSON; not needed with VEDETTE_* variables or --set
    #[arg(long, value_name = "FILE", env = FILE, value_parser = home::flag())]
    config: Option<PathBuf>,
    /// Override one setting, such as manager.name=manager-2
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    #[command(flatten)]
    pbx: PbxFlags,
}

/// All settings. Each role reads its own part.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The domains served, in lower case.
    #[serde(deserialize_with = "domain::list")]
    pub domains: Vec<String>,
    /// Whether `domains` was set.
    #[serde(skip)]
    pub domains_named: bool,
    /// Shared by the managers and dispatchers; at least 16 characters. Nonces and flow tokens are signed with it.
    pub secret: String,
    /// Instead of `secret`: the first one signs, all are accepted.
    pub secrets: Vec<String>,
    /// A file with such secrets, one per line.
    #[serde(deserialize_with = "home::setting")]
    pub secret_file: Option<PathBuf>,
    /// The address of this process for the other roles, if its inner ports are bound to another one.
    pub advertise: Option<Advertise>,
    pub dispatcher: Dispatcher,
    pub manager: Manager,
    pub auth: Auth,
    pub http: Http,
    pub tls: Tls,
    /// Customers with several domains.
    pub tenants: Vec<Tenant>,
    /// The presence services of other operators.
    pub peers: Vec<peers::Peer>,
    pub expires: AllExpires,
    pub history: History,
    pub messages: Messages,
    pub limits: Limits,
    pub log: Log,
    /// The collector of `log.otlp`, once it is opened.
    #[serde(skip)]
    pub traces: traces::Collector,
    /// Warnings about the settings, logged as soon as the log is configured.
    #[serde(skip)]
    pub warnings: Vec<String>,
    /// The value and the origin of each setting.
    #[serde(skip)]
    pub listing: Listing,
    /// The TLS configuration of `tls`, once its files are read.
    #[serde(skip)]
    pub internal_tls: tls::InternalTls,
}

/// Mutual TLS on every connection between the roles: PEM files, reloaded when they change.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tls {
    /// This role's certificate with its intermediate certificates.
    #[serde(deserialize_with = "home::setting")]
    pub cert: Option<PathBuf>,
    #[serde(deserialize_with = "home::setting")]
    pub key: Option<PathBuf>,
    /// The CA of the roles' certificates.
    #[serde(deserialize_with = "home::setting")]
    pub ca: Option<PathBuf>,
    /// A name that every certificate must have, instead of the host or address of the connection.
    pub name: Option<String>,
    /// The default is `require` with a certificate and `plain` without one.
    pub mode: Option<TlsMode>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Connections without TLS are refused.
    Require,
    /// Connections to peers without TLS are plain.
    Prefer,
    /// No TLS, whether or not there is a certificate.
    Plain,
}

/// Lifetimes in seconds.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AllExpires {
    pub subscribe: Expires,
    pub publish: Expires,
    pub register: Expires,
}

/// The recorded changes of each presentity.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct History {
    /// The days that the history on the disks keeps a change; 0 records none. Memory has the latest changes of a week.
    pub keep_days: u32,
}

/// Messages for users whose phones cannot be reached.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Messages {
    /// The days that a message is kept; 0 keeps none.
    pub keep_days: u32,
}

impl Default for History {
    fn default() -> History {
        History { keep_days: history::HistoryLimits::default().keep_days }
    }
}

impl Default for Messages {
    fn default() -> Messages {
        Messages { keep_days: presence_agent::config::AgentLimits::default().message_seconds / DAY }
    }
}

impl Messages {
    pub fn seconds(self) -> u32 {
        self.keep_days.saturating_mul(DAY)
    }
}

const DAY: u32 = 86_400;

impl RoleArgs {
    pub fn file(&self) -> Option<&Path> {
        self.config.as_deref()
    }

    pub fn load(&self) -> anyhow::Result<Settings> {
        let (settings, problems) = self.read()?;
        problems.end()?;
        Ok(settings)
    }

    /// Reads the valid settings, and returns the problems of the others.
    pub fn read(&self) -> anyhow::Result<(Settings, Problems)> {
        let (mut settings, problems) = read(self.config.as_ref(), &self.set)?;
        let has_accounts = !settings.manager.auth.is_empty() || settings.auth.named();
        self.pbx.apply(&mut settings, has_accounts);
        if !has_accounts && settings.has_vouching_pbx() {
            settings.manager.auth = vec![DIRECTORY.to_owned()];
            settings.listing.record("manager.auth", serde_json::json!([DIRECTORY]), "a PBX that vouches");
        }
        Ok((settings, problems))
    }
}

/// Reads the file, then the environment, then the overrides.
pub fn load(file: Option<&PathBuf>, overrides: &[String]) -> anyhow::Result<Settings> {
    let (settings, problems) = read(file, overrides)?;
    problems.end()?;
    Ok(settings)
}

/// More refused values mean that the whole file is wrong.
const MAX_PROBLEMS: usize = 50;

fn read(file: Option<&PathBuf>, overrides: &[String]) -> anyhow::Result<(Settings, Problems)> {
    let mut warnings = Vec::new();
    let mut given = sources::all(file.map(PathBuf::as_path), overrides, &mut warnings)?;
    let domains_named = given.get("domains").is_some();
    let name = file.map_or("the settings".into(), |file| file.display().to_string());
    let mut problems = Problems::default();
    // A refused value is removed, and the rest is read again.
    for _ in 0..MAX_PROBLEMS {
        let Err(problem) = Settings::deserialize(given.clone()) else { break };
        problems.refuse(problem.key(), anyhow::Error::msg(misplaced::explain(&problem).in_file(&name)));
        if !given.remove(&problem) {
            break;
        }
    }
    let listing = Listing::read(&mut given, &name, &mut warnings);
    let read = Settings::deserialize(given).unwrap_or_else(|problem| {
        problems.add(problem.in_file(&name));
        Settings::default()
    });
    let mut settings = Settings { domains_named, warnings, listing, ..read };
    settings.limits.zeros = settings.listing.forbidden_zeros("limits.");
    settings.auth.zeros = settings.listing.forbidden_zeros("auth.");
    settings.limits.warn_of_unlikely_sizes(&mut settings.warnings);
    settings.read_log_level();
    safe_values::warn_of_unlikely_values(&mut settings);
    if settings.domains.is_empty() {
        settings.domains.push("vedette.test".into());
    }
    for (name, expires) in [
        ("subscribe", settings.expires.subscribe),
        ("publish", settings.expires.publish),
        ("register", settings.expires.register),
    ] {
        if !(expires.min <= expires.default && expires.default <= expires.max) {
            problems.add(format!("`expires.{name}` has min {}, default {} and max {}: choose values with min <= default <= max", expires.min, expires.default, expires.max));
        }
    }
    problems.take(settings.log.check(), ());
    Ok((settings, problems))
}

impl Tls {
    /// Returns the TLS configuration: none without any key, and an error if some keys are missing.
    pub fn internal_tls(&self) -> anyhow::Result<tls::InternalTls> {
        if self.mode == Some(TlsMode::Plain) {
            return Ok(tls::InternalTls::plain());
        }
        let internal_tls = match self.clone() {
            Tls { cert: None, key: None, ca: None, name: None, mode: None } => {
                return Ok(tls::InternalTls::plain());
            }
            Tls { cert: Some(cert), key: Some(key), ca: Some(ca), name, .. } => {
                tls::InternalTls::mutual(tls::InternalTlsFiles { cert, key, ca, name }).context("`tls`")?
            }
            _ => bail!(lacks(&["tls"], "`tls` is incomplete: set `cert`, `key` and `ca`, or none of them")),
        };
        Ok(if self.mode == Some(TlsMode::Prefer) { internal_tls.allow_plain() } else { internal_tls })
    }
}

impl History {
    /// Returns how long memory keeps a change, in seconds.
    pub fn in_memory(self) -> u32 {
        let max = presence_agent::config::AgentLimits::default().history_seconds;
        self.keep_days.saturating_mul(DAY).min(max)
    }
}

#[cfg(test)]
pub fn with(overrides: &[&str]) -> anyhow::Result<Settings> {
    load(None, &overrides.iter().map(ToString::to_string).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_key_is_refused_by_name() {
        let error = with(&["manager.node=2"]).unwrap_err().to_string();

        assert!(error.contains("node"), "{error}");
    }

    #[test]
    fn an_override_reaches_the_key_it_names() {
        let settings =
            with(&["manager.name=m-2", "dispatcher.listen=[\"127.0.0.1:5060\"]", "secret=abc"]).unwrap();

        assert_eq!((&*settings.manager.name, settings.dispatcher.listen.len()), ("m-2", 1));
        assert_eq!(settings.secret, "abc");
    }

    #[test]
    fn a_file_that_is_not_toml_is_refused_in_one_line_with_its_name() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        std::io::Write::write_all(&mut file, b"domains = [\n\n= nonsense").unwrap();

        let error = load(Some(&file.path().to_owned()), &[]).unwrap_err().to_string();

        assert!(error.contains(file.path().to_str().unwrap()) && error.lines().count() == 1, "{error}");
    }

    #[test]
    fn all_refused_settings_are_reported_at_once() {
        let refused = with(&[
            "manager.nam=m",
            "dispatcher.listen=here",
            "expires.publish.min=9999999",
            "auth.listen=1:1",
        ]);

        let refused = refused.unwrap_err().to_string();

        assert_eq!(refused.lines().count(), 4, "{refused}");
        for named in ["manager.nam:", "dispatcher.listen:", "`expires.publish`", "auth.listen:"] {
            assert!(refused.contains(named), "{named} in {refused}");
        }
    }

    #[test]
    fn the_settings_record_whether_domains_were_set() {
        assert!(!with(&[]).unwrap().domains_named);
        let settings = with(&["domains=Lab.test., office.example"]).unwrap();
        assert!(settings.domains_named);
        assert_eq!(settings.domains, ["lab.test", "office.example"]);

        for (domains, expected) in [
            ("domains=", "--set domains: the list is empty"),
            ("domains=lab.test:5060", "--set domains: \"lab.test:5060\" is no domain: write lab.test"),
            ("tenants=[{name=a, domains=[sip:lab.test]}]", "--set tenants: \"sip:lab.test\" is no domain"),
        ] {
            let refusal = with(&[domains]).unwrap_err().to_string();
            assert!(refusal.starts_with(expected), "{refusal}");
        }
    }

    #[test]
    fn incomplete_tls_settings_are_refused() {
        assert!(with(&[]).unwrap().tls.internal_tls().unwrap().is_plain());
        for half in ["tls.name=a", "tls.ca=a", "tls.cert=a", "tls.mode=prefer", "tls.mode=require"] {
            assert!(
                with(&[half]).unwrap().tls.internal_tls().unwrap_err().to_string().contains("`key`"),
                "{half}"
            );
        }
    }

    #[test]
    fn the_tls_mode_determines_whether_plain_connections_are_accepted() {
        let party = test_authority::Authority::new().party(&["127.0.0.1"], None);
        let takes_plain = |mode: Option<&str>| {
            let file = |key, name| format!("tls.{key}={}", party.folder.path().join(name).display());
            let mut set = vec![file("cert", "tls.crt"), file("key", "tls.key"), file("ca", "ca.crt")];
            set.extend(mode.map(|mode| format!("tls.mode={mode}")));
            let internal_tls = load(None, &set).unwrap().tls.internal_tls().unwrap();
            (internal_tls.is_plain(), internal_tls.accepts_plain())
        };

        assert_eq!([None, Some("require")].map(takes_plain), [(false, false); 2]);
        assert_eq!([Some("prefer"), Some("plain")].map(takes_plain), [(false, true), (true, true)]);
        assert!(with(&["tls.mode=perhaps"]).unwrap_err().to_string().contains("tls.mode"));
    }

    #[test]
    fn a_listener_has_a_transport_and_an_unknown_one_is_refused() {
        let spoken = |text: &str| {
            let read = settings::toml(&format!("listeners = [{text}]")).ok()?;
            let dispatcher = Dispatcher::deserialize(read).ok()?;
            Some(dispatcher.listeners.iter().map(|each| each.transport).collect::<Vec<_>>())
        };

        let both = spoken("{ transport = 'wss', bind = '[::1]:443' }, { bind = '127.0.0.1:5070' }").unwrap();
        assert_eq!(both, [::dispatcher::ListenerProtocol::Wss, ::dispatcher::ListenerProtocol::UdpAndTcp]);
        assert!(spoken("{ transport = 'sctp', bind = '127.0.0.1:1' }").is_none());
        assert!(spoken("{ transport = 'ws' }").is_none());
    }

    #[test]
    fn a_certificate_for_phones_needs_its_key() {
        let front = |overrides: &[&str]| with(overrides).unwrap().dispatcher.phone_tls();

        assert!(front(&[]).unwrap().is_none());
        let half = front(&["dispatcher.cert=a.crt"]).unwrap_err().to_string();
        assert!(half.contains("`dispatcher.key`"), "{half}");
        assert!(front(&["dispatcher.cert=/none.crt", "dispatcher.key=/none.key"]).is_err());
    }

    #[test]
    fn lifetimes_that_contradict_each_other_are_refused() {
        assert!(with(&["expires.publish.min=100", "expires.publish.default=50"]).is_err());
    }
}
