//! `[log]`: the level and format of logs, and the traces.

use anyhow::{Context, bail};
use serde::Deserialize;
use traces::Collector;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    pub format: LogFormat,
    /// The log level; VEDETTE_LOG overrides it.
    pub level: Option<String>,
    /// The URL of an OTLP collector; without one nothing is traced.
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
        self.otlp.as_deref().map_or(Ok(()), Collector::check).context("`log.otlp`")
    }

    /// Needs a runtime.
    pub fn collector(&self, limits: traces::TraceLimits) -> anyhow::Result<Collector> {
        let collector = self.otlp.as_deref().map(|url| Collector::at(url, self.trace_ratio, limits));
        Ok(collector.transpose().context("`log.otlp`")?.unwrap_or_default())
    }
}
