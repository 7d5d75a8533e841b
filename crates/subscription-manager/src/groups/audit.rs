//! Adds the entries to the audit log that belong to no command of a group.

use std::time::Duration;

use presence_agent::api::Write;
use proto::v1::AuditEntry;
use tracing::warn;

use crate::groups::api_link::ApiLink;

/// Together longer than an election.
const MAX_ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_secs(2);

/// Returns whether `manager.audit` is on.
pub fn is_on(link: &ApiLink) -> bool {
    link.api().is_ok_and(|api| api.catalogue.borrow().as_ref().is_some_and(|state| state.is_audited))
}

/// Stores an entry about something that has happened, so a failure is only logged.
pub async fn note(link: ApiLink, entry: AuditEntry) {
    for attempt in 1..=MAX_ATTEMPTS {
        match link.catalogue().change(Write::internal(), Vec::new(), vec![entry.clone()]).await {
            Ok(_) => return,
            Err(status) if attempt == MAX_ATTEMPTS => {
                warn!(what = entry.what, error = status.message(), "The audit log lacks an entry");
            }
            // After an unknown result a double entry is better than no entry.
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}
