//! Writes the summaries of failed log-ins to the audit log, and notices that a failing OpenID provider works again.

use std::time::Duration;

use subscription_manager::office::{ApiLink, audit};

use crate::state::OfficeLink;

const INTERVAL: Duration = Duration::from_secs(2);
/// The sessions are read in one of so many rounds.
const ROUNDS: usize = 30;

/// Never returns while the manager is a member.
pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    for round in (0..ROUNDS).cycle() {
        runtime::tick(INTERVAL).await;
        // Without a majority the summaries wait.
        let Ok(state) = api.catalogue() else { continue };
        let now = api.catalogue_time();
        if round == 0 {
            api.issuer_health.lock().follow_sessions(&state.tenancy, now);
        }
        let entries = api.failed_logins.lock().take_due(now);
        for entry in entries {
            audit::note(ApiLink::clone(&link), entry).await;
        }
    }
}
