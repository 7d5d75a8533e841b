//! Reloads the settings on SIGHUP and when their ConfigMap changes, in every role.
//!
//! A reload applies all changes that the table of settings marks as reloadable, or no change. Other changed settings keep their values
//! until the next start, and are named if a role of this process uses them.

mod secret_files;
mod triggers;

use std::sync::{Arc, Weak};

use auth_adapter::AdapterReloader;
use dispatcher::DispatcherReloader;
use metrics::{counter, gauge};
use office_services::ManagerOffice;
pub use secret_files::SecretFiles;
use subscription_manager::{ManagerLimits, ManagerReloader};
use tracing::{error, info, warn};
pub use triggers::Triggers;
use web::ApiReloader;

use crate::config::{Reader, STAND_IN, Settings, readers};
use crate::metrics::{AWAITING_RESTART, RELOADS, SETTINGS_REFUSED};
use crate::own_upstreams::warn_of_own_upstreams;
use crate::support::ReportSources;
use crate::telemetry::LogLevel;
use crate::telemetry::pbx_sums::PbxSums;

pub struct Reloader {
    pub running: Settings,
    pub load: Box<dyn Fn() -> anyhow::Result<Settings> + Send>,
    pub secret_files: SecretFiles,
    /// The domains that the tokens of tenants have got at the start.
    pub token_domains: Vec<Vec<String>>,
    pub roles: ReloadedRoles,
    pub level: LogLevel,
    pub pbx_sums: PbxSums,
    pub report: Arc<ReportSources>,
}

/// The roles of this process.
#[derive(Default)]
pub struct ReloadedRoles {
    pub dispatcher: Option<DispatcherReloader>,
    /// The reloader outlives a manager that stops, and must not keep its office and its files open.
    pub managers: Vec<(ManagerReloader, Weak<ManagerOffice>)>,
    pub auth: Option<AdapterReloader>,
    pub api: Option<ApiReloader>,
}

/// The difference between the running settings and a new reading.
struct ReloadPlan {
    next: Settings,
    reloaded: Vec<&'static str>,
    awaiting_restart: Vec<&'static str>,
}

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Applied,
    Unchanged,
    Refused,
}

impl Reloader {
    pub fn start(self, triggers: Triggers) {
        for outcome in [Outcome::Applied, Outcome::Unchanged, Outcome::Refused] {
            counter!(RELOADS, "outcome" => outcome.as_str()).increment(0);
        }
        gauge!(SETTINGS_REFUSED).set(0.0);
        gauge!(AWAITING_RESTART).set(0.0);
        self.roles.set_alike(&self.running);
        runtime::spawn(self.run(triggers));
    }

    async fn run(mut self, mut triggers: Triggers) {
        loop {
            let file = triggers.next().await;
            // Certificates and other files are read too, which must not delay requests.
            let reloading = runtime::spawn_blocking(move || {
                let result = file.and_then(|()| self.reload());
                self.roles.set_refused(result.is_err());
                record(result);
                self
            });
            let Ok(reloader) = reloading.await else { return };
            self = reloader;
        }
    }

    fn reload(&mut self) -> anyhow::Result<Outcome> {
        let ReloadPlan { next, reloaded, mut awaiting_restart } =
            ReloadPlan::of(&self.running, (self.load)()?)?;
        awaiting_restart.extend(self.secret_files.changed());
        let token_domains = next.domains_of_tokens();
        if token_domains != self.token_domains {
            awaiting_restart.push("http.tokens");
        }
        // All pods of the chart share one file, and a change replaces only the pods that use it. The others would warn forever.
        awaiting_restart.retain(|key| self.roles.use_setting(key));
        awaiting_restart.sort_unstable();
        awaiting_restart.dedup();
        // Also before a refusal: a new upstream may lack a listener that needs the restart.
        if !awaiting_restart.is_empty() {
            warn!(settings = awaiting_restart.join(", "), "Some changed settings need a restart");
        }
        gauge!(AWAITING_RESTART).set(awaiting_restart.len() as f64);
        if self.roles.api.is_some() {
            check_tokens(&self.token_domains, &token_domains)?;
        }
        if !reloaded.is_empty() {
            self.roles.apply(&next)?;
            self.level.set(&next.log);
            self.pbx_sums.set(next.http.sum_pbx_metrics);
        }
        for warning in next.warnings.iter().filter(|warning| !self.running.warnings.contains(warning)) {
            warn!(message = warning.as_str());
        }
        self.report.set_listing(&next.listing);
        self.roles.set_alike(&next);
        self.running = next;
        if reloaded.is_empty() {
            info!("Read the settings again; no reloadable setting has changed");
            return Ok(Outcome::Unchanged);
        }
        info!(settings = reloaded.join(", "), "Reloaded the settings");
        Ok(Outcome::Applied)
    }
}

impl ReloadPlan {
    fn of(running: &Settings, newer: Settings) -> anyhow::Result<ReloadPlan> {
        newer.listing.check_reload(&running.listing)?;
        let mut plan =
            ReloadPlan { next: running.clone(), reloaded: Vec::new(), awaiting_restart: Vec::new() };
        for change in running.listing.changes(&newer.listing) {
            if change.is_reloadable {
                plan.reloaded.push(change.key);
            } else {
                plan.awaiting_restart.push(change.key);
            }
        }
        let next = &mut plan.next;
        next.listing.adopt(&newer.listing);
        next.warnings = newer.warnings;
        next.log.level = newer.log.level;
        next.domains = newer.domains;
        next.domains_named = newer.domains_named;
        next.tenants = newer.tenants;
        next.manager.pbxs = newer.manager.pbxs;
        // Each role takes only the limits and rules that can change.
        next.limits = newer.limits;
        next.auth = newer.auth;
        next.dispatcher.upstream = newer.dispatcher.upstream;
        next.dispatcher.upstreams = newer.dispatcher.upstreams;
        next.dispatcher.trusted_peers = newer.dispatcher.trusted_peers;
        next.dispatcher.proxy_protocol = newer.dispatcher.proxy_protocol;
        next.http.trusted_proxies = newer.http.trusted_proxies;
        next.http.rate = newer.http.rate;
        next.http.sum_pbx_metrics = newer.http.sum_pbx_metrics;
        Ok(plan)
    }
}

impl ReloadedRoles {
    fn use_setting(&self, key: &str) -> bool {
        // `vedette up` has both of these roles, and its next start may add an auth-adapter.
        let is_whole_cluster = self.dispatcher.is_some() && !self.managers.is_empty();
        readers(key).iter().any(|reader| match reader {
            Reader::Dispatcher => self.dispatcher.is_some(),
            Reader::Manager => !self.managers.is_empty(),
            Reader::Auth => self.auth.is_some() || is_whole_cluster,
            Reader::Http => self.api.is_some(),
        })
    }

    /// Changes all roles or no role: the dispatcher is the last role that can refuse, and the first that changes.
    fn apply(&self, settings: &Settings) -> anyhow::Result<()> {
        let api = self.api.as_ref().map(|_| settings.web_config(STAND_IN)).transpose()?;
        let limits = &settings.limits;
        let mut customers = None;
        if !self.managers.is_empty() {
            limits.check_for_manager()?;
            customers = Some(settings.customers()?);
        }
        if self.auth.is_some() {
            settings.auth.check_rules()?;
        }
        if let Some(dispatcher) = &self.dispatcher {
            let config = settings.dispatcher_config()?;
            warn_of_own_upstreams(settings, &config.listeners);
            dispatcher.apply(config)?;
        }
        if let Some((customers, pbxs)) = customers {
            let limits = ManagerLimits { agent: limits.agent, links: limits.links, room: limits.room };
            for (manager, office) in &self.managers {
                office.upgrade().iter().for_each(|office| office.set_pbxs(pbxs.clone()));
                manager.apply(limits, customers.clone());
            }
        }
        if let Some(adapter) = &self.auth {
            adapter.apply(settings.auth.rules.clone());
            adapter.set_domains(settings.adapter_domains());
        }
        if let Some((reloader, config)) = self.api.as_ref().zip(api) {
            reloader.apply(&config);
        }
        Ok(())
    }

    /// Reports the values in force. A changed value that awaits a restart still differs from that of a restarted manager.
    fn set_alike(&self, running: &Settings) {
        let alike = running.listing.alike();
        self.managers.iter().for_each(|(manager, _)| manager.set_alike(&alike));
    }

    fn set_refused(&self, is_refused: bool) {
        self.dispatcher.iter().for_each(|dispatcher| dispatcher.set_refused(is_refused));
        self.managers.iter().for_each(|(manager, _)| manager.set_refused(is_refused));
        self.api.iter().for_each(|api| api.set_refused(is_refused));
    }
}

impl Outcome {
    fn as_str(self) -> &'static str {
        match self {
            Outcome::Applied => "applied",
            Outcome::Unchanged => "unchanged",
            Outcome::Refused => "refused",
        }
    }
}

/// Refuses to take a domain from a tenant whose token keeps that domain until the restart. The domain may go to another tenant.
fn check_tokens(at_start: &[Vec<String>], next: &[Vec<String>]) -> anyhow::Result<()> {
    for (granted, kept) in at_start.iter().zip(next) {
        if let Some(domain) = granted.iter().find(|domain| !kept.contains(domain)) {
            anyhow::bail!(
                "{domain} leaves a tenant whose token in `http.tokens` would keep it: restart this process"
            );
        }
    }
    Ok(())
}

fn record(result: anyhow::Result<Outcome>) {
    let outcome = result.unwrap_or_else(|problems| {
        for problem in format!("{problems:#}").lines() {
            error!(problem, "The settings are not reloaded, and the old values stay");
        }
        Outcome::Refused
    });
    gauge!(SETTINGS_REFUSED).set(u8::from(outcome == Outcome::Refused));
    counter!(RELOADS, "outcome" => outcome.as_str()).increment(1);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::with;

    #[test]
    fn a_setting_that_cannot_change_is_named_until_it_has_its_old_value_again() {
        let changed = ["manager.groups=2", "dispatcher.upstream=sip:pbx.test"];

        let first = ReloadPlan::of(&with(&[]).unwrap(), with(&changed).unwrap()).unwrap();
        let second = ReloadPlan::of(&first.next, with(&changed).unwrap()).unwrap();
        let third = ReloadPlan::of(&second.next, with(&[]).unwrap()).unwrap();

        assert_eq!(first.next.manager.groups, None);
        assert_eq!(first.next.dispatcher.upstream.as_deref(), Some("sip:pbx.test"));
        assert_eq!([first.reloaded, first.awaiting_restart], [["dispatcher.upstream"], ["manager.groups"]]);
        assert_eq!([second.reloaded, second.awaiting_restart], [vec![], vec!["manager.groups"]]);
        assert_eq!([third.reloaded, third.awaiting_restart], [vec!["dispatcher.upstream"], vec![]]);
    }

    #[test]
    fn customers_are_reloaded_but_not_from_a_file_without_domains() {
        let running = with(&["domains=a.test"]).unwrap();
        let customer = [
            "domains=a.test, b.test",
            "tenants=[{name=b, domains=b.test}]",
            "manager.pbxs=[{domain=b.test, server=pbx.test}]",
        ];

        let plan = ReloadPlan::of(&running, with(&customer).unwrap()).unwrap();

        assert_eq!(plan.reloaded, ["domains", "tenants", "manager.pbxs"]);
        let (customers, pbxs) = plan.next.customers().unwrap();
        let tenancy = customers.tenants.tenancy(Vec::new(), Vec::new());
        assert!(!tenancy.may_watch("a.test", "b.test") && pbxs.in_file().contains_key("b.test"));
        assert!(ReloadPlan::of(&running, with(&[]).unwrap()).is_err());
    }

    #[test]
    fn a_domain_does_not_leave_a_tenant_whose_token_would_keep_it() {
        let of_token = |domains: &str| {
            let tenants = format!("tenants=[{{name=a, domains=[{domains}]}}]");
            let set =
                ["domains=a.test, b.test", "http.tokens=[{token=0123456789abcdef, tenant=a}]", &tenants];
            with(&set).unwrap().domains_of_tokens()
        };

        assert!(check_tokens(&of_token("a.test"), &of_token("a.test, b.test")).is_ok());
        assert!(check_tokens(&of_token("a.test, b.test"), &of_token("a.test")).is_err());
    }

    #[test]
    fn the_plan_has_every_setting_that_the_table_marks_as_reloadable() {
        let schema: serde_json::Value = serde_json::from_str(&crate::config::schema::text()).unwrap();
        let mut marked = Vec::new();
        for (section, table) in schema["properties"].as_object().unwrap() {
            for (key, setting) in table["properties"].as_object().into_iter().flatten() {
                if section != "limits" && setting.to_string().contains("\"x-reloadable\":true") {
                    marked.push(key.as_str());
                }
            }
        }

        marked.sort_unstable();
        assert_eq!(
            marked,
            [
                "breaker",
                "deadline_ms",
                "in_flight",
                "level",
                "pbxs",
                "proxy_protocol",
                "queue",
                "rate",
                "stale_seconds",
                "sum_pbx_metrics",
                "trusted_peers",
                "trusted_proxies",
                "upstream",
                "upstreams",
                "when_down"
            ]
        );
    }

    #[tokio::test]
    async fn an_auth_adapter_reloads_its_rules_and_awaits_a_restart_only_for_its_own_settings() {
        let own = ["auth.listen=127.0.0.1:0", "auth.billing=http://billing.test:7400"];
        let changed = |set| with(&[own[0], own[1], set]).unwrap();
        let running = with(&own).unwrap();
        let adapter = auth_adapter::AuthAdapter::bind(running.auth_config().unwrap()).await.unwrap();
        let roles = ReloadedRoles { auth: Some(adapter.reloader()), ..ReloadedRoles::default() };

        let open = ReloadPlan::of(&running, changed("auth.when_down.publish=open")).unwrap();
        let zero = ReloadPlan::of(&running, changed("auth.in_flight=0")).unwrap();

        assert_eq!(open.reloaded, ["auth.when_down.publish"]);
        assert_eq!(open.next.auth.rules.when_down.publish, auth_adapter::Fallback::Open);
        assert!(roles.apply(&open.next).is_ok());
        assert!(roles.apply(&zero.next).is_err());
        assert!(roles.use_setting("auth.cache_entries") && roles.use_setting("log.format"));
        assert!(!roles.use_setting("http.brand.name") && !roles.use_setting("limits.message"));
    }

    #[test]
    fn a_value_that_cannot_be_meant_is_refused_unless_the_process_has_started_with_it() {
        for set in ["log.level=degub", "limits.memory=4096"] {
            let wrong = with(&[set]).unwrap();

            assert!(ReloadPlan::of(&with(&[]).unwrap(), wrong.clone()).is_err(), "{set}");
            assert!(ReloadPlan::of(&wrong, wrong.clone()).is_ok(), "{set}");
        }
        assert!(ReloadPlan::of(&with(&[]).unwrap(), with(&["log.level=dispatcher=debug"]).unwrap()).is_ok());
    }
}
