//! `[http]` and `[[tenants]]`: the API for programs, and the rights of its tokens.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use placement::PresentityKey;
use presence_agent::Tenants;
use serde::Deserialize;
use web::{MetricsAccess, Rates, Rights, TokenSecret};

use super::{Problems, Settings, domain, home, lacks, networks, placeholder, secrets};
use crate::shutdown;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Http {
    /// The address of /healthz, /readyz and /metrics and, with `managers`, of the API.
    pub listen: Option<SocketAddr>,
    /// gRPC addresses of managers.
    pub managers: Vec<String>,
    /// The operator's bearer token, valid for everything.
    pub token: Option<String>,
    /// A file with one or more such tokens, one per line.
    #[serde(deserialize_with = "home::setting")]
    pub token_file: Option<PathBuf>,
    /// A file with the tokens of /metrics, one per line. Without the file /metrics needs no token.
    #[serde(deserialize_with = "home::setting")]
    pub metrics_token_file: Option<PathBuf>,
    /// Whether /metrics has sums in place of the series of each PBX.
    pub sum_pbx_metrics: bool,
    /// Tokens of tenants and users.
    pub tokens: Vec<Token>,
    /// Whether reads need no token; the default is true on loopback only.
    pub open_reads: Option<bool>,
    #[serde(with = "RatesKeys")]
    pub rate: Rates,
    /// Reverse proxies, as addresses or networks, whose X-Forwarded-For or Forwarded is used.
    pub trusted_proxies: Vec<String>,
    /// How long the port serves after SIGTERM, while load balancers switch to others. The default is 8, or 0 on loopback or without
    /// `managers`.
    pub drain_seconds: Option<u64>,
    #[serde(rename = "*")]
    pub web: web::ApiConfig,
}

/// A customer with several domains. A domain in no tenant is a tenant of its own. If there is any tenant, users of different
/// tenants cannot watch each other.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tenant {
    pub name: String,
    #[serde(deserialize_with = "domain::list")]
    pub domains: Vec<String>,
    /// Names of the tenants whose users may watch the users of this one; "*" for all.
    #[serde(default)]
    pub watched_by: Vec<String>,
    /// Addresses and networks besides public ones in which a PBX that this tenant enters may be.
    #[serde(default)]
    pub pbx_networks: Vec<String>,
}

/// Has one of `token` and `sha256`, and one of `tenant`, `domain` and `user`.
#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Token {
    token: Option<String>,
    sha256: Option<String>,
    tenant: Option<String>,
    domain: Option<String>,
    user: Option<String>,
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Token { tenant, domain, user, .. } = self;
        write!(f, "Token {{ {tenant:?}, {domain:?}, {user:?} }}")
    }
}

/// Limits per source address and per token.
#[derive(Deserialize)]
#[serde(remote = "Rates", deny_unknown_fields, default = "Rates::default")]
struct RatesKeys {
    #[serde(with = "RateKeys")]
    reads: sip::Rate,
    #[serde(with = "RateKeys")]
    writes: sip::Rate,
    #[serde(with = "RateKeys")]
    failures: sip::Rate,
}

#[derive(Deserialize)]
#[serde(remote = "sip::Rate", deny_unknown_fields)]
struct RateKeys {
    per_second: f64,
    burst: u32,
}

impl Http {
    /// Returns how long the port serves after SIGTERM.
    pub fn drain_time(&self) -> Duration {
        match self.listen.filter(|_| !self.managers.is_empty()) {
            Some(listen) => shutdown::drain_time(self.drain_seconds, listen),
            None => Duration::from_secs(self.drain_seconds.unwrap_or(0)),
        }
    }

    /// The operator's tokens.
    pub fn operator_tokens(&self) -> anyhow::Result<Vec<String>> {
        let mut tokens = match &self.token_file {
            Some(file) => tokens_in("http.token_file", file)?,
            None => Vec::new(),
        };
        tokens.extend(self.token.clone().filter(|token| !tokens.contains(token)));
        Ok(tokens)
    }

    pub fn metrics_access(&self) -> anyhow::Result<MetricsAccess> {
        let Some(file) = &self.metrics_token_file else { return Ok(MetricsAccess::default()) };
        let tokens = tokens_in("http.metrics_token_file", file)?;
        MetricsAccess::by_tokens(tokens).context("`http.metrics_token_file`")
    }
}

impl Settings {
    pub fn web_config(&self, listen: SocketAddr) -> anyhow::Result<web::ApiConfig> {
        let (own, mut problems) = (&self.http, Problems::default());
        let config = web::ApiConfig {
            listen,
            managers: own.managers.clone(),
            internal_tls: self.internal_tls.clone(),
            tokens: problems.take(self.tokens(), Vec::new()),
            open_reads: own.open_reads,
            rates: own.rate,
            limits: self.limits.http,
            calendar_bytes: self.limits.agent.calendar,
            trusted_proxies: problems
                .take(networks("http.trusted_proxies", &own.trusted_proxies), Vec::new()),
            domains: self.domains.clone(),
            ..own.web.clone()
        };
        problems.take(own.rate.check().map_err(anyhow::Error::from), ());
        problems.end()?;
        Ok(config)
    }

    /// Returns which tenants may watch each other.
    pub fn tenants(&self) -> anyhow::Result<Tenants> {
        let known = |name: &String| {
            *name == Tenants::ALL
                || self.tenants.iter().any(|tenant| tenant.name == *name)
                || self.domains.contains(name)
                || self.peers.iter().any(|peer| peer.name == *name || peer.domains.contains(name))
        };
        let tenant = |tenant: &Tenant| {
            if let Some(unknown) = tenant.watched_by.iter().find(|name| !known(name)) {
                bail!(lacks(
                    &["tenants", "domains"],
                    format!(
                        "`watched_by` of the tenant {:?} has {unknown:?}, which is neither a tenant nor one of `domains`: \
                         write the `name` of one of `tenants`, or \"*\" for all",
                        tenant.name
                    )
                ));
            }
            Ok(presence_agent::Tenant {
                name: tenant.name.clone(),
                domains: tenant.domains.to_vec(),
                watched_by: tenant.watched_by.iter().cloned().collect(),
            })
        };
        self.tenants.iter().map(tenant).collect::<anyhow::Result<_>>().map(Tenants::new)
    }

    /// Returns all tokens with their rights.
    pub fn tokens(&self) -> anyhow::Result<Vec<web::Token>> {
        let operator =
            self.http.operator_tokens()?.into_iter().map(|token| {
                Ok(web::Token { secret: TokenSecret::Plain(token), rights: Rights::Everything })
            });
        let others = (1..).zip(&self.http.tokens).map(|(number, token)| {
            self.token(token).with_context(|| format!("number {number} of `http.tokens`"))
        });
        operator.chain(others).collect()
    }

    /// Returns the domains of each of `http.tokens` that is for a tenant; none if that tenant is gone.
    pub fn domains_of_tokens(&self) -> Vec<Vec<String>> {
        let tenants = self.http.tokens.iter().filter_map(|token| token.tenant.as_deref());
        tenants.map(|tenant| self.domains_of(tenant).unwrap_or_default()).collect()
    }

    fn token(&self, token: &Token) -> anyhow::Result<web::Token> {
        let secret = match (&token.token, &token.sha256) {
            (Some(token), None) => TokenSecret::Plain(token.clone()),
            (None, Some(sha256)) => TokenSecret::Sha256(sha256.clone()),
            _ => bail!("it must have exactly one of `token` and `sha256`"),
        };
        let rights = match (&token.tenant, &token.domain, &token.user) {
            (Some(name), None, None) => Rights::Domains(self.domains_of(name)?.into()),
            (None, Some(domain), None) => Rights::Domains([self.served(domain)?].into()),
            (None, None, Some(user)) => Rights::User(self.user(user)?),
            _ => bail!("it must have exactly one of `tenant`, `domain` and `user`"),
        };
        Ok(web::Token { secret, rights })
    }

    fn domains_of(&self, tenant: &str) -> anyhow::Result<Vec<String>> {
        match self.tenants.iter().find(|known| known.name == tenant) {
            Some(known) => known.domains.iter().map(|domain| self.served(domain)).collect(),
            None => {
                let unknown = |error| {
                    lacks(
                        &["tenants", "domains"],
                        format!("the name is neither in `tenants` nor in `domains`: {error:#}"),
                    )
                };
                Ok(vec![self.served(tenant).map_err(unknown)?])
            }
        }
    }

    fn user(&self, user: &str) -> anyhow::Result<PresentityKey> {
        let key = PresentityKey::read(user)?;
        self.served(key.domain())?;
        Ok(key)
    }

    fn served(&self, domain: &str) -> anyhow::Result<String> {
        let domain = domain::parse(domain)?;
        if !self.domains.contains(&domain) {
            bail!(lacks(
                &["domains"],
                format!("{domain:?} is not one of `domains`: add it there, or correct it")
            ));
        }
        Ok(domain)
    }
}

/// Reads the tokens of a file, one per line.
fn tokens_in(key: &str, file: &Path) -> anyhow::Result<Vec<String>> {
    let mut tokens = secrets::lines(key, file)?;
    if tokens.is_empty() {
        bail!("`{key}`: {} is empty: write a token to it, as from `openssl rand -hex 16`", file.display());
    }
    // Notepad begins a file with a byte order mark.
    if let Some(first) = tokens.first_mut() {
        *first = first.replace('\u{feff}', "");
    }
    // A placeholder can be guessed, so it grants no rights.
    tokens.retain(|token| !placeholder::is_whole(token));
    Ok(tokens)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::load;

    const HEAD: &str = r#"
        domains = ["lab.test", "acme.test", "acme.example"]
        [[tenants]]
        name = "acme"
        domains = ["acme.test", "ACME.example"]
        [[http.tokens]]
        token = "a-token-of-somebody"
    "#;

    fn rights(line: &str) -> Result<Rights, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        std::io::Write::write_all(&mut file, format!("{HEAD}{line}").as_bytes()).unwrap();
        let settings = load(Some(&file.path().to_owned()), &[]).map_err(|error| error.to_string())?;
        let tokens = settings.tokens().map_err(|error| format!("{error:#}"))?;
        Ok(tokens[0].rights.clone())
    }

    #[test]
    fn a_token_is_valid_for_a_tenant_a_domain_or_a_user() {
        let domains = |names: &[&str]| Rights::Domains(names.iter().map(ToString::to_string).collect());

        assert_eq!(rights("tenant = \"acme\""), Ok(domains(&["acme.test", "acme.example"])));
        assert_eq!(rights("tenant = \"lab.test\""), Ok(domains(&["lab.test"])), "its own tenant");
        assert_eq!(rights("domain = \"acme.test\""), Ok(domains(&["acme.test"])));
        let alice = PresentityKey::of("sip:alice@lab.test").unwrap();
        assert_eq!(rights("user = \"sip:alice@LAB.test\""), Ok(Rights::User(alice)));
    }

    #[test]
    fn the_operators_tokens_may_be_in_a_file_one_per_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let tokens = |text: &str, also: &str| {
            std::fs::write(&file, text).unwrap();
            let set = [format!("http.token_file={}", file.path().display()), format!("http.token={also}")];
            let tokens = load(None, &set).unwrap().http.operator_tokens();
            tokens.map_err(|error| format!("{error:#}"))
        };

        assert_eq!(tokens("one", "one").unwrap(), ["one"]);
        assert_eq!(tokens("new\r\nold\n\n", "third").unwrap(), ["new", "old", "third"]);
        assert!(tokens(" \n", "x").unwrap_err().contains("is empty"));
        let missing = load(None, &["http.token_file=/none/token".into()]).unwrap().tokens();
        assert!(missing.err().unwrap().to_string().contains("`http.token_file`: cannot read /none/token"));
    }

    #[test]
    fn a_file_without_a_usable_token_for_metrics_is_refused_by_name() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let settings = load(None, &[format!("http.metrics_token_file={}", file.path().display())]).unwrap();

        for (text, reason) in [("\n", "is empty"), ("short\n", "fewer than 16 characters")] {
            std::fs::write(&file, text).unwrap();

            let refusal = format!("{:#}", settings.http.metrics_access().err().unwrap());
            assert!(
                refusal.starts_with("`http.metrics_token_file`") && refusal.contains(reason),
                "{refusal}"
            );
        }
    }

    #[test]
    fn watched_by_allows_users_of_another_tenant_to_watch() {
        let tenants = |watched_by: &str| {
            let tenant = |name, rest| format!("{{name=\"{name}\", domains=[\"{name}.test\"]{rest}}}");
            let watched_by = format!(", watched_by=[\"{watched_by}\"]");
            let set = [
                "domains=[\"Lab.test\", \"acme.test\", \"globex.test\"]".to_owned(),
                format!("tenants=[{}, {}]", tenant("acme", &*watched_by), tenant("globex", "")),
            ];
            let tenants = load(None, &set).unwrap().tenants().map_err(|error| error.to_string());
            tenants.map(|tenants| tenants.tenancy(Vec::new(), Vec::new()))
        };

        let acme = tenants("globex").unwrap();
        assert!(acme.may_watch("globex.test", "acme.test") && !acme.may_watch("acme.test", "globex.test"));
        assert!(!acme.may_watch("lab.test", "acme.test"));
        assert!(tenants("lab.test").unwrap().may_watch("lab.test", "acme.test"));
        let refusal = tenants("globeks").unwrap_err();
        assert!(
            refusal.contains("\"acme\" has \"globeks\"") && refusal.contains("write the `name`"),
            "{refusal}"
        );
    }

    #[test]
    fn an_invalid_token_is_refused_with_its_number() {
        for (line, why) in [
            ("", "one of `tenant`, `domain` and `user`"),
            ("tenant = \"acme\"\nuser = \"sip:alice@lab.test\"", "one of `tenant`, `domain` and `user`"),
            ("tenant = \"nobody\"", "neither in `tenants` nor in `domains`"),
            ("domain = \"elsewhere.test\"", "not one of `domains`"),
            ("user = \"alice\"", "sip:alice@example.com"),
            ("user = \"sip:alice@elsewhere.test\"", "not one of `domains`"),
            ("user = \"sip:alice@lab.test\"\nsha256 = \"00\"", "one of `token` and `sha256`"),
        ] {
            let error = rights(line).unwrap_err();
            assert!(error.contains(why) && error.contains("number 1 of `http.tokens`"), "{line}: {error}");
            assert!(!error.contains("a-token"), "{error}");
        }
        assert!(rights("users = \"sip:alice@lab.test\"").is_err());
    }

    #[test]
    fn rates_that_are_not_set_have_their_defaults() {
        let set = ["http.rate.writes={per_second=5.0,burst=9}".to_owned()];
        let rates = load(None, &set).unwrap().http.rate;

        assert_eq!(rates.writes, sip::Rate { per_second: 5.0, burst: 9 });
        assert_eq!(rates.reads, Rates::default().reads);
    }
}
