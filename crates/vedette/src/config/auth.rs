//! `[auth]`: the source of the accounts, and the limits of requests to it.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, bail};
use auth_adapter::{AccountSource, Rules, http_json};
use serde::Deserialize;
use tls::ExternalTlsFiles;

use super::{Problems, Settings, home, lacks};

/// One of `accounts`, `billing` and `http` is the source of the accounts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Auth {
    pub listen: Option<SocketAddr>,
    /// The accounts file.
    #[serde(deserialize_with = "home::setting")]
    pub accounts: Option<PathBuf>,
    /// The URL of a server of `vedette.v1.Auth`.
    pub billing: Option<String>,
    /// An HTTP server that answers with JSON.
    pub http: Option<http_json::HttpBillingConfig>,
    /// The CA of the certificate of `billing` or `http`, as a PEM file, if the system does not trust it.
    #[serde(deserialize_with = "home::setting")]
    pub billing_ca: Option<PathBuf>,
    /// The client certificate for that server, and its key.
    #[serde(deserialize_with = "home::setting")]
    pub billing_cert: Option<PathBuf>,
    #[serde(deserialize_with = "home::setting")]
    pub billing_key: Option<PathBuf>,
    /// How long the auth-adapter serves after SIGTERM, while managers find others in the DNS. The default is 8, or 0 on loopback.
    pub drain_seconds: Option<u64>,
    #[serde(rename = "*")]
    pub rules: Rules,
    /// The keys that are 0 although no request would then be served.
    #[serde(skip)]
    pub(super) zeros: Vec<&'static str>,
}

/// Changed accounts must take effect within a day.
const MAX_CACHE_SECONDS: u64 = 24 * 3600;

impl Auth {
    /// Returns whether a source of accounts is set.
    pub fn named(&self) -> bool {
        self.accounts.is_some() || self.billing.is_some() || self.http.is_some()
    }

    pub fn source(&self) -> anyhow::Result<AccountSource> {
        let (files, life) = (self.files()?, self.rules.life);
        let source = match (&self.accounts, &self.billing, &self.http) {
            (None, None, None) => {
                bail!(lacks(
                    &["auth"],
                    "`auth` has no source of accounts: set one of `accounts` (a file), `billing` (a URL) and `http` (a table)"
                ))
            }
            (Some(_), None, None) if files.ca.is_some() || files.own.is_some() => {
                bail!(
                    "`auth.billing_ca` and `auth.billing_cert` have no effect with `auth.accounts`: remove them"
                )
            }
            (Some(path), None, None) => AccountSource::File { path: path.clone(), life },
            (None, Some(url), None) => AccountSource::Billing { url: url.clone(), files },
            (None, None, Some(http)) => AccountSource::Http { config: Box::new(http.clone()), files, life },
            _ => bail!("`auth` has more than one of `accounts`, `billing` and `http`: keep one"),
        };
        Ok(source)
    }

    fn files(&self) -> anyhow::Result<ExternalTlsFiles> {
        let own = match (&self.billing_cert, &self.billing_key) {
            (Some(cert), Some(key)) => Some((cert.clone(), key.clone())),
            (None, None) => None,
            _ => bail!(lacks(
                &["auth.billing_cert", "auth.billing_key"],
                "one of `auth.billing_cert` and `auth.billing_key` is missing: set both or none"
            )),
        };
        Ok(ExternalTlsFiles { ca: self.billing_ca.clone(), own })
    }

    pub fn check_rules(&self) -> anyhow::Result<()> {
        let (rules, mut problems) = (&self.rules, Problems::default());
        problems.add_zeros(&self.zeros);
        if rules.life.as_secs() > MAX_CACHE_SECONDS {
            problems.add(format!(
                "`auth.cache_seconds` is {}, which is more than a day: write at most {MAX_CACHE_SECONDS}",
                rules.life.as_secs()
            ));
        }
        problems.end()
    }
}

impl Settings {
    /// Returns the configuration of an auth-adapter that runs as a process of its own.
    pub fn auth_config(&self) -> anyhow::Result<auth_adapter::AdapterConfig> {
        let mut problems = Problems::default();
        let listen = problems.address("auth.listen", self.auth.listen, "managers, such as 127.0.0.1:7300");
        let source = problems.take(self.auth.source().map(Some), None);
        problems.take(self.auth.check_rules(), ());
        problems.end()?;
        Ok(self.auth_config_with(listen, source.context("`auth` has no source of accounts")?))
    }

    /// Returns no domain if the settings have none, which an auth-adapter does not need.
    pub fn adapter_domains(&self) -> Vec<String> {
        if self.domains_named { self.domains.clone() } else { Vec::new() }
    }

    pub fn auth_config_with(&self, listen: SocketAddr, source: AccountSource) -> auth_adapter::AdapterConfig {
        let domains = self.adapter_domains();
        let (internal_tls, rules) = (self.internal_tls.clone(), self.auth.rules.clone());
        auth_adapter::AdapterConfig { listen, internal_tls, source, rules, domains }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::with;

    fn refusal(overrides: &[&str]) -> String {
        let adapter = with(overrides).and_then(|settings| settings.auth_config());
        adapter.err().map(|error| format!("{error:#}")).unwrap_or_default()
    }

    const LISTEN: &str = "auth.listen=127.0.0.1:7300";
    const FILE: &str = "auth.accounts=accounts.toml";
    const BILLING: &str = "auth.billing=http://127.0.0.1:7400";

    #[test]
    fn one_source_of_accounts_is_enough() {
        assert_eq!(refusal(&[LISTEN, FILE]), "");
        assert_eq!(refusal(&[LISTEN, BILLING, "auth.billing_ca=ca.pem"]), "");
        let http = "auth.http={url=\"http://b.test\", answer={password=\"/pw\"}}";
        assert_eq!(refusal(&[LISTEN, http, "auth.when_down={subscribe=\"open\"}"]), "");
    }

    #[test]
    fn invalid_settings_are_refused_in_one_line() {
        for (overrides, expected) in [
            (&[FILE][..], "`auth.listen` is missing"),
            (
                &[LISTEN],
                "`auth` has no source of accounts: set one of `accounts` (a file), `billing` (a URL) and `http` (a table)",
            ),
            (&[LISTEN, FILE, BILLING], "more than one of `accounts`, `billing` and `http`"),
            (
                &[LISTEN, FILE, "auth.billing_ca=ca.pem"],
                "`auth.billing_ca` and `auth.billing_cert` have no effect",
            ),
            (&[LISTEN, BILLING, "auth.billing_key=key.pem"], "set both or none"),
            (&[LISTEN, FILE, "auth.deadline_ms=0"], "`auth.deadline_ms` is 0"),
            (&[LISTEN, FILE, "auth.breaker={failures=0}"], "`auth.breaker.failures` is 0"),
            (&[LISTEN, FILE, "auth.cache_seconds=90000"], "more than a day"),
            (&[LISTEN, FILE, "auth.when_down={subscribe=\"maybe\"}"], "unknown variant"),
            (&[LISTEN, FILE, "auth.when_down={invite=\"open\"}"], "unknown field"),
            (&[LISTEN, "auth.http={url=\"http://b.test\"}"], "answer"),
        ] {
            let refusal = refusal(overrides);
            assert!(refusal.contains(expected) && refusal.lines().count() == 1, "{refusal:?}");
        }
    }
}
