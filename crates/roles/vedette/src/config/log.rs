//! `[log]`: the level and format of logs, and the traces.

use anyhow::{Context, bail};
use serde::Deserialize;
use traces::{Collector, CollectorUrl};
use tracing::{info, warn};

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

impl Log {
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
}
