//! This process's part of a support archive, and its way to a manager.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use parking_lot::Mutex;
use proto::SupportReporter;
use proto::v1::{ReportedRole, ReportedRoleKind, SupportReport};
use rpc::v1::support_links_client::SupportLinksClient;
use tls::InternalTls;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::transport::Endpoint;
use tracing::debug;
use web::health::RenderMetrics;

use crate::build_info;
use crate::config::Listing;
use crate::telemetry::{RecentLog, Telemetry, pbx_sums};

/// For the settings and for the metrics. Together with the log a report stays below the 4 MiB of a gRPC message.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// The time for a connection, between two pings, and for the answer to a ping.
const PING_EVERY: Duration = Duration::from_secs(2);
/// The pause before the next manager is tried.
const PAUSE: Duration = Duration::from_millis(500);

/// The sources of the report.
pub struct ReportSources {
    instance: u64,
    roles: Mutex<Vec<ReportedRole>>,
    /// The settings in force.
    listing: Mutex<Listing>,
    metrics: RenderMetrics,
    log: RecentLog,
}

impl ReportSources {
    pub fn new(telemetry: &Telemetry) -> Arc<ReportSources> {
        Arc::new(ReportSources {
            instance: rand::random(),
            roles: Mutex::default(),
            listing: Mutex::default(),
            metrics: telemetry.metrics.clone(),
            log: telemetry.recent.clone(),
        })
    }

    pub fn add_role(&self, kind: ReportedRoleKind, name: String) {
        self.roles.lock().push(ReportedRole { kind: kind.into(), name });
    }

    pub fn set_listing(&self, listing: &Listing) {
        self.listing.lock().clone_from(listing);
    }

    pub fn reporter(self: &Arc<Self>) -> SupportReporter {
        let sources = self.clone();
        Arc::new(move || sources.report())
    }

    fn report(&self) -> SupportReport {
        let roles = self.roles.lock().clone();
        let settings = self.listing.lock().to_string();
        SupportReport {
            instance: self.instance,
            roles,
            version: build_info::VERSION.to_owned(),
            commit: build_info::COMMIT.to_owned(),
            settings: shortened(&settings),
            metrics: fitting_metrics(&(self.metrics)()),
            log: self.log.text(),
        }
    }
}

/// Keeps a stream to one of the managers, and sends a report for each request on that stream. Never returns.
pub async fn stay_attached(
    managers: impl Fn() -> Vec<String>,
    internal_tls: InternalTls,
    reporter: SupportReporter,
) {
    for turn in usize::from(rand::random::<u8>())..usize::MAX {
        let addresses = managers();
        if let Some(manager) = addresses.get(turn % addresses.len().max(1))
            && let Err(error) = attach(manager, &internal_tls, &reporter).await
        {
            debug!(manager, %error, "The stream for support archives has ended");
        }
        sleep(PAUSE).await;
    }
}

async fn attach(manager: &str, internal_tls: &InternalTls, reporter: &SupportReporter) -> anyhow::Result<()> {
    let endpoint = Endpoint::from_shared(format!("http://{manager}"))?
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_EVERY)
        .keep_alive_while_idle(true);
    let mut client = SupportLinksClient::new(endpoint.connect_with_connector_lazy(internal_tls.connector()));
    let (reports, mut queued) = mpsc::channel::<SupportReport>(1);
    let queued = stream::poll_fn(move |context| queued.poll_recv(context));
    let mut requests = timeout(PING_EVERY, client.attach(queued)).await??.into_inner();
    while requests.message().await?.is_some() {
        reports.send(reporter()).await?;
    }
    Ok(())
}

/// The series of many PBXs would fill the limit, and the cut would take the metrics of the service itself.
fn fitting_metrics(page: &str) -> String {
    if page.len() <= MAX_TEXT_BYTES {
        return page.to_owned();
    }
    shortened(&format!("# The series of each PBX are summed.\n{}", pbx_sums::summed(page)))
}

fn shortened(text: &str) -> String {
    let mut kept = String::new();
    for line in text.split_inclusive('\n') {
        if kept.len() + line.len() > MAX_TEXT_BYTES {
            return kept + "# The rest is left out.\n";
        }
        kept += line;
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_series_of_many_pbxs_displace_no_other_metric() {
        let series = |number| format!("vedette_pbx_down{{pbx=\"c{number}.test\",link=\"ami\"}} 1\n");
        let page = String::from_iter((0..30_000).map(series)) + "\nvedette_verdict_well 1\n";

        let text = fitting_metrics(&page);

        assert!(text.ends_with("link=\"ami\"} 30000\n\nvedette_verdict_well 1\n"), "{text}");
    }
}
