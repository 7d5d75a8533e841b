//! Detects the kind of each upstream whose entry states none, such as that of `--pbx`.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tracing::{debug, info};

use crate::links::integrations::LocatedPbx;
use crate::links::pbx_client::known_sender;
use crate::state::{OfficeApi, OfficeLink};

/// Short, because the kind decides how the first REGISTERs after the start of the PBX are relayed.
const RETRY: Duration = Duration::from_millis(250);

pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut changes = api.integrations.changes();
    let mut dispatchers = api.pbx_client.dispatchers();
    loop {
        let entries = changes.borrow_and_update().clone();
        let unknown: Vec<_> =
            entries.usable_pbxs().filter(|pbx| pbx.checked.settings.upstream && pbx.kind.is_none()).collect();
        let detections: Vec<_> = unknown.iter().map(|pbx| detect(api, pbx)).collect();
        join_all(detections).await;
        tokio::select! {
            Ok(()) = changes.changed() => {}
            Ok(()) = dispatchers.changed() => {}
            () = sleep(RETRY), if !unknown.is_empty() => {}
            else => return,
        }
    }
}

async fn detect(api: &OfficeApi, pbx: &LocatedPbx) {
    let Some(resolved) = &pbx.resolved else { return };
    let domain = &pbx.checked.settings.domain;
    let from = known_sender(&pbx.checked, &api.known_catalogue().catalogue);
    match api.pbx_client.options(&pbx.checked, &from, &resolved.servers).await {
        Ok((_, response)) => {
            info!(domain, kind = %response.kind(), "Detected the kind of a PBX");
            api.integrations.set_detected_kind(&pbx.checked, response.kind());
        }
        Err(reason) => debug!(domain, reason, "The kind of a PBX is not known yet"),
    }
}
