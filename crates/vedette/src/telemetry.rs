//! Logs on standard error, as text or as JSON, and metrics for Prometheus.

mod json;
mod output;
pub mod pbx_sums;
mod recent;

use std::io::IsTerminal;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use json::Json;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use pbx_sums::PbxSums;
pub use recent::RecentLog;
use tokio::time::MissedTickBehavior;
use tracing::{error, warn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::Handle;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry};
use web::health::RenderMetrics;

use crate::config::{Log, LogFormat, Settings};
use crate::metrics;

/// Buckets from a sync on a fast disk to a time-out.
const SECONDS: [f64; 12] = [0.000_1, 0.000_3, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0];
/// Buckets for commands per entry and entries per sync.
const COUNTS: [f64; 8] = [1.0, 2.0, 4.0, 8.0, 32.0, 128.0, 256.0, 512.0];

/// Histograms store each sample until it is counted in a bucket. This interval limits the memory for them even if `/metrics` is
/// never read.
const UPKEEP: Duration = Duration::from_secs(5);

/// The end of the roles' help texts.
pub const HELP: &str = "\
Logs go to standard error. VEDETTE_LOG sets the level: error, warn, info, debug or trace, also for a single module:
  VEDETTE_LOG=info,dispatcher=debug vedette up";

/// The collector of this process's spans.
static TRACES: OnceLock<traces::Collector> = OnceLock::new();
/// Whether the log is JSON.
static IS_JSON: OnceLock<bool> = OnceLock::new();

/// The log and the metrics of a running process.
pub struct Telemetry {
    pub metrics: RenderMetrics,
    pub pbx_sums: PbxSums,
    pub level: LogLevel,
    pub recent: RecentLog,
}

/// Changes the level of the log.
pub struct LogLevel {
    default: &'static str,
    filter: Handle<EnvFilter, Registry>,
}

impl LogLevel {
    pub fn set(&self, log: &Log) {
        // It fails only after the subscriber was dropped, and the global subscriber never is.
        let _ = self.filter.reload(log.filter(self.default));
    }
}

/// Starts logs, traces and metrics. `default` is the level without `log.level`, in the syntax of tracing's EnvFilter.
pub fn start(default: &'static str, settings: &mut Settings) -> anyhow::Result<Telemetry> {
    let (filter, changes) = tracing_subscriber::reload::Layer::new(settings.log.filter(default));
    let level = LogLevel { default, filter: changes };
    let recent = RecentLog::default();
    let layers = tracing_subscriber::registry().with(filter).with(recent.clone());
    // A failed write would be reported to standard error too, which panics on a full disk or a closed pipe.
    let log = tracing_subscriber::fmt::layer().with_writer(output::standard_error).log_internal_errors(false);
    match settings.log.format {
        LogFormat::Text => layers.with(log.with_ansi(std::io::stderr().is_terminal())).init(),
        LogFormat::Json => layers.with(log.event_format(Json)).init(),
    }
    let _ = IS_JSON.set(settings.log.format == LogFormat::Json);
    settings.warnings.iter().for_each(|warning| warn!(message = warning.as_str()));
    settings.traces = settings.log.collector(settings.limits.traces)?;
    let _ = TRACES.set(settings.traces.clone());
    let handle = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), &SECONDS)?
        .set_buckets_for_metric(Matcher::Suffix("_per_entry".into()), &COUNTS)?
        .set_buckets_for_metric(Matcher::Suffix("_per_sync".into()), &COUNTS)?
        .install_recorder()?;
    describe_metrics();
    metrics::start();
    runtime::spawn(keep_up(handle.clone(), UPKEEP));
    let pbx_sums = PbxSums::default();
    pbx_sums.set(settings.http.sum_pbx_metrics);
    let sums = pbx_sums.clone();
    let render = move || sums.apply(without_ended_series(&handle.render())) + &metrics::process();
    Ok(Telemetry { metrics: Arc::new(render), pbx_sums, level, recent })
}

/// The recorder cannot remove a series, so a gauge that has stopped to apply is set to NaN.
fn without_ended_series(page: &str) -> String {
    page.split_inclusive('\n').filter(|line| !line.ends_with(" NaN\n")).collect()
}

/// Sends the queued spans before the process ends.
pub async fn finish() {
    if let Some(traces) = TRACES.get() {
        traces.flush().await;
    }
}

/// The whole text of an error in the user's words. As a context it keeps the type of the cause, which decides the exit status.
#[derive(Debug)]
pub struct RewordedError(pub String);

impl std::fmt::Display for RewordedError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Reports the error that ends the process, one line per problem.
pub fn fail(error: &anyhow::Error) {
    let text = match error.downcast_ref() {
        Some(RewordedError(text)) => text.clone(),
        None => format!("{error:#}"),
    };
    for line in text.lines() {
        match IS_JSON.get() {
            Some(true) => error!(message = line),
            _ => eprintln!("vedette: {line}"),
        }
    }
}

/// Describes the metrics of all roles, whatever role this process has.
fn describe_metrics() {
    auth_adapter::metrics::describe();
    cluster::metrics::describe();
    connectors::metrics::describe();
    pbx::metrics::describe();
    dispatcher::metrics::describe();
    metrics::describe();
    history::metrics::describe();
    subscription_manager::metrics::describe();
    office_services::metrics::describe();
    tls::metrics::describe();
    traces::metrics::describe();
    web::metrics::describe();
}

async fn keep_up(handle: PrometheusHandle, every: Duration) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        handle.run_upkeep();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ::metrics::{counter, histogram, with_local_recorder};

    use super::*;

    #[tokio::test]
    async fn samples_are_drained_although_the_metrics_are_not_read() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        // `render` would drain them too, so the test reads the recorder's Debug text.
        let is_drained = || !format!("{handle:?}").contains("distributions: RwLock { data: {}");
        with_local_recorder(&recorder, || histogram!("vedette_test_seconds").record(0.1));
        assert!(!is_drained());

        let upkeep = tokio::spawn(keep_up(handle.clone(), Duration::from_millis(1)));
        let drained = async {
            while !is_drained() {
                tokio::task::yield_now().await;
            }
        };

        assert!(tokio::time::timeout(Duration::from_secs(10), drained).await.is_ok());
        upkeep.abort();
    }

    #[test]
    fn every_metric_has_a_help_text() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let folders = |folder| std::fs::read_dir(folder).unwrap().map(|found| found.unwrap().path());
        let upper: Vec<_> = folders(workspace.join("crates")).filter(|path| path.is_dir()).collect();
        let lower = upper.clone().into_iter().flat_map(folders);
        let crates = lower.chain(upper).chain([workspace.join("cluster")]);
        let texts = crates.filter_map(|folder| std::fs::read_to_string(folder.join("src/metrics.rs")).ok());
        let text: String = texts.collect();
        let names: Vec<_> = text.split('"').filter(|word| word.starts_with("vedette_")).collect();
        assert!(names.len() > 90, "{names:?}");

        let recorder = PrometheusBuilder::new().build_recorder();
        with_local_recorder(&recorder, || {
            describe_metrics();
            names.iter().for_each(|name| counter!((*name).to_owned()).increment(1));
        });

        let shown = recorder.handle().render();
        let without: Vec<_> =
            names.into_iter().filter(|name| !shown.contains(&format!("# HELP {name} "))).collect();
        assert!(without.is_empty(), "add them to `describe` in their metrics.rs: {without:?}");
    }
}
