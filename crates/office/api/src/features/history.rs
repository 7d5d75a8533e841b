//! The recorded changes of presentities.

use std::sync::Arc;

use placement::PresentityKey;
use proto::{op, v1};
use rpc::ReceivedStream;

use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::managers::ManagerClient;

pub struct HistoryApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl HistoryApi {
    pub async fn changes(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::HistoryRequest,
    ) -> ApiResult<v1::HistoryResponse> {
        let request = v1::HistoryRequest { presentity: presentity.uri(), ..request };
        let request = self.gate.admit::<op::History>(caller, request).await?;
        let found = self.managers.read::<op::History>(request.clone()).await?;
        if !found.incomplete {
            return Ok(found);
        }
        // A new manager still reads the record of the others.
        let others = self.managers.each::<op::History>(request).await;
        let best =
            others.into_iter().chain([found]).max_by_key(|found| (!found.incomplete, found.changes.len()));
        Ok(best.unwrap_or_default())
    }

    pub async fn delete(&self, caller: &Caller, presentity: &PresentityKey) -> ApiResult<()> {
        let request = v1::DeleteHistoryRequest { presentity: presentity.uri() };
        self.gate.call::<op::DeleteHistory>(caller, request).await.map(drop)
    }

    /// Returns the recorded changes of a domain, or of all presentities that the caller's token covers, between two times
    /// in milliseconds; `to` is 0 without an end. Also returns whether the record is complete.
    pub async fn export(
        &self,
        caller: &Caller,
        domain: Option<&str>,
        from: u64,
        to: u64,
    ) -> ApiResult<(ReceivedStream<v1::ExportPiece>, bool)> {
        let request = self
            .gate
            .admit::<op::Export>(caller, v1::ExportRequest { domains: Vec::new(), from, to })
            .await?;
        let domain = domain.map(|domain| domain.trim_start_matches('@').to_ascii_lowercase());
        let domains = self.gate.access.exported_domains(caller, domain)?;
        Ok(self.managers.export(&v1::ExportRequest { domains, ..request }).await?)
    }
}
