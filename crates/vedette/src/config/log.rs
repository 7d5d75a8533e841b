//! `[log]`: the level and format of logs, and the traces.

use anyhow::{Context, bail};
use serde::Deserialize;
use traces::{Collector, CollectorUrl};
use tracing::{info, warn};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use super::Settings;

/// Overrides `log.level`.
const VARIABLE: &str = "VEDETTE_LOG";

/// The target of the lines that follow one subscription. It is no crate.
const SUBSCRIPTIONS: &str = "subscriptions";

/// The crates of Vedette that write to the log.
pub const OWN_MODULES: &[&str] = &[
    "api",
    "auth_adapter",
    "cluster",
    "connectors",
    "dispatcher",
    "dns",
    "history",
    "logins",
    "office_services",
    "pages",
    "pbx",
    "presence_agent",
    "proxy",
    "router",
    "runtime",
    "scim",
    "shard",
    "subscription_manager",
    "tls",
    "traces",
    "vedette",
    "web",
];

/// The roles whose code lies in several crates, each with one of those crates. The level of a role applies to them too.
const CRATES_OF_ROLES: [(&str, &str); 4] =
    [("subscription_manager", "office_services"), ("web", "api"), ("web", "pages"), ("web", "scim")];

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    pub format: LogFormat,
    /// The log level; VEDETTE_LOG overrides it.
    pub level: Option<String>,
    /// The URL of an OTLP collector; the default is that in OTEL_EXPORTER_OTLP_ENDPOINT. Without either nothing is traced.
    pub otlp: Option<String>,
    /// The fraction of requests that is traced, from 0 to 1.
    pub trace_ratio: f64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

impl Default for Log {
    fn default() -> Log {
        Log { format: LogFormat::Text, level: None, otlp: None, trace_ratio: 0.001 }
    }
}

impl Settings {
    /// Applies [`VARIABLE`], and warns of a mistake in the level.
    pub(super) fn read_log_level(&mut self) {
        let mut name = "`log.level`";
        if let Some(level) = std::env::var(VARIABLE).ok().filter(|level| !level.trim().is_empty()) {
            self.listing.record("log.level", level.as_str().into(), VARIABLE);
            self.log.level = Some(level);
            name = VARIABLE;
        }
        if let Some(mistake) = self.log.mistake() {
            self.warnings.push(format!("{name}: {mistake}"));
        }
        if self.log.is_misspelt() {
            self.listing.record_default("log.level");
        }
    }
}

impl Log {
    /// Returns the filter of the level. `default` applies without a level, and in place of a mistake.
    pub fn filter(&self, default: &str) -> EnvFilter {
        let mut directives = self.directives();
        // The filter reads a misspelt level as the name of a module, and would turn all other modules off.
        let lacks_level = self.unknown_word().is_some() && !self.has_general_level();
        if directives.is_empty() || lacks_level {
            directives.insert(0, default);
        }
        // At `info` openraft logs each heartbeat.
        if !directives.iter().any(|directive| directive.contains("openraft")) {
            directives.push("openraft=off");
        }
        // A later directive replaces an earlier one for the same module, so the level of a crate wins over that of its role.
        let mut all: Vec<_> = directives.iter().flat_map(|directive| for_crates_of_role(directive)).collect();
        all.extend(directives.into_iter().map(str::to_owned));
        all.join(",").parse().unwrap_or_else(|_| EnvFilter::new(default))
    }

    pub fn check(&self) -> anyhow::Result<()> {
        if !(0.0..=1.0).contains(&self.trace_ratio) {
            bail!("`log.trace_ratio` is {}: write a fraction from 0 to 1, such as 0.001", self.trace_ratio);
        }
        self.otlp.as_deref().map(CollectorUrl::of_setting).transpose().map(drop).context("`log.otlp`")
    }

    /// Needs a runtime.
    pub fn collector(&self, limits: traces::TraceLimits) -> anyhow::Result<Collector> {
        let at = |destination| Collector::at(destination, self.trace_ratio, limits);
        if let Some(url) = &self.otlp {
            return CollectorUrl::of_setting(url).and_then(at).context("`log.otlp`");
        }
        let Some(found) = CollectorUrl::of_variables(&|name| std::env::var(name).unwrap_or_default()) else {
            return Ok(Collector::default());
        };
        // A platform sets these variables for all programs, so a value that does not suit this one must not end it.
        match found.and_then(at) {
            Ok(collector) => {
                info!("Traces are sent to the collector that the OTEL_EXPORTER_OTLP variables name");
                Ok(collector)
            }
            Err(reason) => {
                warn!(%reason, "The OTEL_EXPORTER_OTLP variables cannot be used: nothing is traced");
                Ok(Collector::default())
            }
        }
    }

    /// Returns whether the default applies although a level is set.
    fn is_misspelt(&self) -> bool {
        let level = self.directives().join(",");
        let is_unreadable = !level.is_empty() && level.parse::<EnvFilter>().is_err();
        is_unreadable || (self.unknown_word().is_some() && !self.has_general_level())
    }

    fn mistake(&self) -> Option<String> {
        let level = self.directives().join(",");
        if level.is_empty() {
            return None;
        }
        if level.parse::<EnvFilter>().is_err() {
            return Some(format!(
                "{level:?} cannot be read, so the default applies: write it as info,dispatcher=debug"
            ));
        }
        if let Some(word) = self.unknown_word() {
            let effect = if self.has_general_level() { "" } else { ", so the default applies" };
            return Some(format!(
                "{word:?} is no level{effect}: write error, warn, info, debug, trace or off, and for a module info,dispatcher=debug"
            ));
        }
        if !self.has_general_level() {
            return Some(format!(
                "{level:?} turns off the log of all other modules, even their errors: write info,{level}"
            ));
        }
        for directive in self.directives().into_iter().filter(|directive| directive.contains('=')) {
            let module = directive.split([':', '=']).next().unwrap_or_default();
            if module != SUBSCRIPTIONS
                && !OWN_MODULES.iter().any(|own| own.starts_with(module))
                && let Some(similar) = settings::closest(module, OWN_MODULES)
            {
                return Some(format!("{module:?} is no module of Vedette: write {similar}"));
            }
        }
        None
    }

    fn directives(&self) -> Vec<&str> {
        let level = self.level.as_deref().unwrap_or_default();
        level.split(',').map(str::trim).filter(|directive| !directive.is_empty()).collect()
    }

    fn has_general_level(&self) -> bool {
        self.directives().into_iter().any(is_level)
    }

    fn unknown_word(&self) -> Option<&str> {
        self.directives().into_iter().find(|directive| !directive.contains('=') && !is_level(directive))
    }
}

fn is_level(word: &str) -> bool {
    word.parse::<LevelFilter>().is_ok()
}

/// Returns `api=debug` and the like for `web=debug`.
fn for_crates_of_role(directive: &str) -> impl Iterator<Item = String> {
    CRATES_OF_ROLES
        .iter()
        .filter_map(move |(role, name)| Some(format!("{name}{}", directive.strip_prefix(role)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_of_a_role_applies_to_its_crates_unless_they_have_their_own() {
        let log = Log { level: Some("warn,scim=error,web=debug".to_owned()), ..Log::default() };

        let filter = log.filter("info").to_string();

        assert!(filter.contains("pages=debug") && filter.contains("scim=error"), "{filter}");
        assert!(!filter.contains("scim=debug"), "{filter}");
    }

    #[test]
    fn a_mistake_in_the_level_gets_a_warning_and_leaves_the_log_on() {
        for level in [
            "degub",
            "warning",
            "Verbose",
            "dispatcher=loud",
            "inof,dispatcher=debug",
            "${LEVEL}",
            "info debug",
            "warn,dispacher=debug",
        ] {
            assert!(log(level).mistake().unwrap().contains("write "), "{level}");
            assert!(has_directive(level, "warn"), "{level}");
        }
    }

    #[test]
    fn a_valid_level_replaces_the_default() {
        for level in ["info", "DEBUG", "off", "info, dispatcher=debug", "info,subscriptions=debug"] {
            assert_eq!(log(level).mistake(), None);
            assert!(!has_directive(level, "warn"), "{level}");
        }
        assert!(has_directive(" ", "warn"));
    }

    #[test]
    fn a_module_alone_gets_a_warning_and_is_logged() {
        for level in ["dispatcher", "dispatcher=trace"] {
            assert!(log(level).mistake().is_some(), "{level}");
            assert!(has_directive(level, "dispatcher=trace"), "{level}");
        }
    }

    #[test]
    fn openraft_logs_only_if_the_level_names_it() {
        assert!(has_directive("info,dispatcher=debug", "openraft=off"));
        assert!(!has_directive("info,openraft=debug", "openraft=off"));
    }

    fn log(level: &str) -> Log {
        Log { level: Some(level.to_owned()), ..Log::default() }
    }

    fn has_directive(level: &str, expected: &str) -> bool {
        log(level).filter("warn").to_string().split(',').any(|directive| directive == expected)
    }
}
