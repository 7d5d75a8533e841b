//! Ends the demo at the leader of the catalogue's group, whether a PBX comes from the API or from the settings.

use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use crate::state::OfficeLink;
use crate::writes::demo;

/// The time to the next look at the accounts, unless the PBXs change earlier. A new leader and a failed write get no other wake-up.
const INTERVAL: Duration = Duration::from_secs(10);

pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut pbxs = api.pbxs.subscribe();
    loop {
        let has_pbx = pbxs.borrow_and_update().has_any;
        if has_pbx
            && api.leads_home()
            && let Err(status) = demo::end(&link).await
        {
            warn!(reason = status.message(), "The demo accounts are not blocked yet");
        }
        timeout(INTERVAL, pbxs.changed()).await.ok();
    }
}
