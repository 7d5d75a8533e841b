//! Collects the reports for a support archive: of this manager, its auth-adapters, and the processes that are attached to it.
//!
//! The service needs no log and no majority, because an archive is wanted most when the cluster does not work.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{Stream, StreamExt};
use metrics::counter;
use parking_lot::Mutex;
use placement::timeouts;
use proto::SupportReporter;
use proto::v1::{CollectReportsRequest, CollectedReports, SupportReport};
use rpc::RpcResult;
use rpc::v1::support_client::SupportClient;
use rpc::v1::support_links_server::SupportLinks;
use rpc::v1::support_server::Support;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::groups::api_link::ApiLink;
use crate::links::billing::AuthLink;
use crate::metrics::FULL;

/// Shorter than the time for which an API server waits for the manager.
const REPORT_TIMEOUT: Duration = timeouts::below(Duration::from_secs(2), timeouts::CLUSTER_CALL);
/// A further process is refused, and attaches to another manager.
const MAX_ATTACHED: usize = 256;
/// The collections that wait for one process. A further collection lacks its report.
const MAX_WAITING: usize = 8;
/// Half of the largest answer that an API server accepts. Further reports are left out.
const MAX_COLLECTED_BYTES: usize = 64 << 20;

#[derive(Clone)]
pub struct SupportService {
    pub reporter: Option<SupportReporter>,
    link: ApiLink,
    attached: Arc<Mutex<Vec<mpsc::Sender<ReportReply>>>>,
}

type ReportReply = oneshot::Sender<SupportReport>;
type ReportRequest = Result<CollectReportsRequest, Status>;

impl Support for SupportService {
    async fn collect_reports(&self, _: Request<CollectReportsRequest>) -> RpcResult<CollectedReports> {
        let attached = self.attached.lock().clone();
        let auth = self.link.api().ok().and_then(|api| api.auth.as_ref());
        let adapters = auth.map(AuthLink::channels).unwrap_or_default();
        let of_attached = join_all(attached.into_iter().map(ask_attached));
        let of_adapters = join_all(adapters.into_iter().map(ask_adapter));
        let (of_attached, of_adapters) = tokio::join!(of_attached, of_adapters);

        let mut collected = CollectedReports::default();
        collected.reports.extend(self.reporter.as_ref().map(|report| report()));
        let mut bytes = 0;
        for report in of_attached.into_iter().flatten() {
            bytes += report.settings.len() + report.metrics.len() + report.log.len();
            if bytes > MAX_COLLECTED_BYTES {
                counter!(FULL, "bound" => "support_reports").increment(1);
                break;
            }
            collected.reports.push(report);
        }
        for (address, report) in of_adapters {
            if let Some(report) = report {
                collected.reports.push(report);
                collected.answering_adapters.push(address);
            } else {
                collected.silent_adapters.push(address);
            }
        }
        Ok(Response::new(collected))
    }
}

impl SupportLinks for SupportService {
    type AttachStream = ReceiverStream<ReportRequest>;

    async fn attach(&self, request: Request<Streaming<SupportReport>>) -> RpcResult<Self::AttachStream> {
        self.add(request.into_inner()).map(Response::new)
    }
}

impl SupportService {
    pub fn new(link: ApiLink) -> SupportService {
        SupportService { reporter: None, link, attached: Arc::default() }
    }

    /// Returns the requests for a process that answers with `reports`.
    fn add(
        &self,
        reports: impl Stream<Item = Result<SupportReport, Status>> + Send + Unpin + 'static,
    ) -> Result<ReceiverStream<ReportRequest>, Status> {
        let mut attached = self.attached.lock();
        attached.retain(|process| !process.is_closed());
        if attached.len() >= MAX_ATTACHED {
            counter!(FULL, "bound" => "attached_processes").increment(1);
            return Err(Status::resource_exhausted(
                "too many processes are attached to this manager; use another manager",
            ));
        }
        let (process, replies) = mpsc::channel(MAX_WAITING);
        let (requests, stream) = mpsc::channel(1);
        attached.push(process);
        runtime::spawn(relay(replies, requests, reports));
        Ok(ReceiverStream::new(stream))
    }
}

/// Asks a process for one report at a time, until its stream ends.
async fn relay(
    mut replies: mpsc::Receiver<ReportReply>,
    requests: mpsc::Sender<ReportRequest>,
    mut reports: impl Stream<Item = Result<SupportReport, Status>> + Unpin,
) -> Option<()> {
    loop {
        let reply = tokio::select! {
            reply = replies.recv() => reply?,
            () = requests.closed() => return None,
        };
        requests.send(Ok(CollectReportsRequest {})).await.ok()?;
        let report = reports.next().await?.ok()?;
        // The collection may have timed out.
        let _ = reply.send(report);
    }
}

async fn ask_attached(process: mpsc::Sender<ReportReply>) -> Option<SupportReport> {
    let (reply, report) = oneshot::channel();
    process.try_send(reply).ok()?;
    timeout(REPORT_TIMEOUT, report).await.ok()?.ok()
}

async fn ask_adapter((address, channel): (String, Channel)) -> (String, Option<SupportReport>) {
    let mut client = SupportClient::new(channel);
    match timeout(REPORT_TIMEOUT, client.collect_reports(CollectReportsRequest {})).await {
        Ok(Ok(collected)) => (address, collected.into_inner().reports.pop()),
        _ => (address, None),
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_process_does_not_hide_the_reports_of_the_others() {
        let service = SupportService::new(ApiLink::default());
        let report = SupportReport { instance: 7, ..SupportReport::default() };
        let _silent = service.add(stream::pending()).unwrap();
        let _answering = service.add(stream::iter([Ok(report.clone())])).unwrap();

        let collected = service.collect_reports(Request::new(CollectReportsRequest {})).await.unwrap();

        assert_eq!(collected.into_inner().reports, [report]);
    }

    #[tokio::test]
    async fn a_process_that_has_left_makes_room_for_another_process() {
        let service = SupportService::new(ApiLink::default());
        let mut streams: Vec<_> =
            (0..MAX_ATTACHED).map(|_| service.add(stream::pending()).unwrap()).collect();
        assert!(service.add(stream::pending()).is_err());

        drop(streams.remove(0));
        let first = service.attached.lock()[0].clone();
        first.closed().await;

        assert!(service.add(stream::pending()).is_ok());
    }
}
