//! Reads the audit log, and adds the entries about downloads and the cluster. The managers add the other entries.

use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use proto::{op, v1};
use rpc::ReceivedStream;
use tracing::warn;

use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::gate::checks::check_search;
use crate::managers::ManagerClient;

const MAX_ATTEMPTS: u32 = 30;
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct AuditApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl AuditApi {
    /// Returns the entries of the audit log, newest first. Sets `rights` of the request.
    pub async fn entries(
        &self,
        caller: &Caller,
        request: v1::AuditRequest,
    ) -> ApiResult<ReceivedStream<v1::AuditPiece>> {
        let request = self.gate.admit::<op::Audit>(caller, request).await?;
        check_search(&request.search)?;
        Ok(self.managers.read::<op::Audit>(request).await?)
    }

    /// Adds an entry to the audit log about something that changes nothing, such as an export. The rights must have been checked. `domain` is
    /// empty if only operators read the entry.
    pub async fn note(&self, caller: &Caller, what: &str, whom: &str, domain: &str) -> ApiResult<()> {
        let entry =
            v1::AuditEntry { what: what.into(), whom: whom.into(), domain: domain.into(), ..caller.actor() };
        self.managers.perform::<op::Note>(caller, entry).await?;
        Ok(())
    }

    /// As [`Self::note`], for a download of a domain, or of everything that the caller covers. The download does not wait, because it must
    /// also work without a majority.
    pub fn note_later(&self, caller: &Caller, what: &'static str, domain: Option<&str>) {
        let own = caller.own_address().map(PresentityKey::domain);
        let own =
            caller.rights.as_ref().and_then(|rights| rights.domains().first()).map(String::as_str).or(own);
        let domain = domain.or(own).unwrap_or_default().to_owned();
        let whom = if domain.is_empty() { String::new() } else { format!("@{domain}") };
        runtime::spawn(self.clone().note_or_log(caller.clone(), what, whom, domain, 1));
    }

    /// As [`Self::note_later`], for a change of the cluster. Such a change may leave the catalogue without a leader for a while.
    pub fn note_of_cluster(&self, caller: &Caller, what: &'static str, whom: String) {
        runtime::spawn(self.clone().note_or_log(caller.clone(), what, whom, String::new(), MAX_ATTEMPTS));
    }

    async fn note_or_log(
        self,
        caller: Caller,
        what: &'static str,
        whom: String,
        domain: String,
        mut attempts: u32,
    ) {
        while let Err(error) = self.note(&caller, what, &whom, &domain).await {
            attempts -= 1;
            if attempts == 0 || !error.status().is_server_error() {
                warn!(what, client = %caller.ip(), %error, "The audit log lacks an entry");
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
