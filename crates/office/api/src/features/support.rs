//! The contents of a support archive: the status of the cluster, and the report of each process.

use std::sync::Arc;

use http_api::json;
use proto::{SupportReporter, op, v1};

use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::managers::ManagerClient;

pub struct SupportApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
    pub reporter: Option<SupportReporter>,
}

impl SupportApi {
    /// Succeeds also if no manager answers.
    pub async fn collect(&self, caller: &Caller) -> ApiResult<json::SupportArchive> {
        let request = self.gate.admit::<op::CollectReports>(caller, v1::CollectReportsRequest {}).await?;
        let reports = self.reporter.iter().map(|report| report()).collect();
        let own = v1::CollectedReports { reports, ..v1::CollectedReports::default() };
        let (managers, mut collected) =
            tokio::join!(self.managers.status(), self.managers.collect_reports(request));
        collected.push(own);
        Ok(json::SupportArchive::of(managers, collected))
    }
}
