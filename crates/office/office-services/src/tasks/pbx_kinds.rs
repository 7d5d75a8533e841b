//! Detects the kind of each upstream whose entry states none, such as that of `--pbx`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tracing::{debug, info};

use crate::links::integrations::{IntegrationEntries, LocatedPbx};
use crate::links::pbx_client::known_sender;
use crate::state::{OfficeApi, OfficeLink};

/// Short, because the kind decides how the first REGISTERs after the start of the PBX are relayed.
const RETRY: Duration = Duration::from_millis(250);

pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut changes = api.integrations.changes();
    let mut dispatchers = api.pbx_client.dispatchers();
    let mut entries = Arc::<IntegrationEntries>::default();
    // The keys of the entries whose kind is not known.
    let mut unknown = BTreeSet::new();
    loop {
        let before = std::mem::replace(&mut entries, changes.borrow_and_update().clone());
        for key in entries.pbxs.changed_since(&before.pbxs) {
            if entries.usable(key).is_some_and(|pbx| pbx.checked.settings.upstream && pbx.kind.is_none()) {
                unknown.insert(key.to_owned());
            } else {
                unknown.remove(key);
            }
        }
        // The DNS lookups of a removed PBX end only with the last clone of its entry.
        drop(before);
        let detections: Vec<_> =
            unknown.iter().filter_map(|key| entries.usable(key)).map(|pbx| detect(api, pbx)).collect();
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
