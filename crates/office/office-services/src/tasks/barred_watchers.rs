//! Copies into the catalogue which extensions an upstream with AMI lets watch no colleague, so that every manager refuses them too.
//!
//! Asterisk reports no change of these settings to a user with the right `call`, so the leader of the catalogue's group reads them at
//! intervals. The last result stays while the PBX cannot be read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use document_kinds::DocumentKind;
use futures_util::future::join_all;
use pbx::CheckedPbx;
use placement::PresentityKey;
use presence_agent::api::Write;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::{debug, info};

use crate::links::requests::JobRequest;
use crate::state::{OfficeApi, OfficeLink};

/// The settings with which a PBX was last read, and when to read it again. By domain.
type Readings = BTreeMap<String, (Arc<CheckedPbx>, Instant)>;

const ROUND: Duration = Duration::from_secs(1);
const READ_EVERY: Duration = Duration::from_secs(120);
/// The PBXs that are read in one round.
const MAX_READINGS: usize = 64;

pub async fn run(link: OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut readings = Readings::new();
    loop {
        sleep(ROUND).await;
        if api.leads_home() && api.integrations.egress.hold().is_none() {
            read_due(&link, api, &mut readings).await;
        } else {
            readings.clear();
        }
    }
}

async fn read_due(link: &OfficeLink, api: &OfficeApi, readings: &mut Readings) {
    let entries = api.integrations.entries();
    let is_read = |pbx: &Arc<CheckedPbx>| pbx.has_ami() && pbx.settings.upstream;
    let tenancy = api.known_catalogue();
    let stored = tenancy.catalogue.documents().of_kind(DocumentKind::BarredWatchers);
    let domains: Vec<_> = stored.map(|(key, _)| key.domain().to_owned()).collect();
    for domain in domains {
        if !entries.pbx(&domain).as_ref().is_some_and(is_read)
            && let Err(status) = store(link, api, &domain, Bytes::new()).await
        {
            debug!(domain, reason = status.message(), "The limits of a former PBX are not removed yet");
        }
    }

    let now = Instant::now();
    readings.retain(|domain, (read, again_at)| {
        now < *again_at && entries.pbx(domain).is_some_and(|pbx| Arc::ptr_eq(&pbx, read))
    });
    let mut due: Vec<_> =
        entries.usable_pbxs().map(|located| located.checked.clone()).filter(is_read).collect();
    due.retain(|pbx| !readings.contains_key(&pbx.settings.domain));
    if due.is_empty() {
        return;
    }
    // Only a link that is up shows that the password works. Further failed log-ins could make the PBX ban this manager.
    let Ok(health) = link.ask_jobs(api.home(), JobRequest::PbxHealth).await else { return };
    due.retain(|pbx| health.get(&pbx.settings.domain).is_some_and(|[_, control]| control.up > 0));
    due.truncate(MAX_READINGS);
    if due.is_empty() {
        return;
    }
    let mut names = api.vouched_names();
    let mut reads = Vec::new();
    for pbx in due {
        let domain = pbx.settings.domain.clone();
        reads.push(read(link, api, pbx.clone(), names.remove(&domain).unwrap_or_default()));
        readings.insert(domain, (pbx, now + READ_EVERY));
    }
    join_all(reads).await;
}

async fn read(link: &OfficeLink, api: &OfficeApi, pbx: Arc<CheckedPbx>, names: Vec<String>) {
    let domain = pbx.settings.domain.as_str();
    let endpoints = match pbx::list_endpoints(pbx.clone(), &api.integrations.pbx_settings(), &names).await {
        // A PBX that is starting has no endpoints yet.
        Ok(endpoints) if endpoints.is_empty() => return,
        Ok(endpoints) => endpoints,
        Err(reason) => return debug!(domain, reason, "The endpoints of a PBX were not read"),
    };
    let barred = endpoints.iter().filter(|(_, endpoint)| endpoint.is_barred_from_watching);
    let document = document_kinds::barred_watchers(barred.map(|(name, _)| name.as_str()));
    if let Err(status) = store(link, api, domain, document).await {
        debug!(domain, reason = status.message(), "The limits of a PBX were not stored");
    }
}

/// Stores the document of a domain, unless the catalogue has it.
async fn store(link: &OfficeLink, api: &OfficeApi, domain: &str, document: Bytes) -> Result<(), Status> {
    let key = PresentityKey::of_domain(domain);
    let kind = DocumentKind::BarredWatchers;
    let known =
        api.known_catalogue().catalogue.documents().get(&key, kind).map(|known| known.document.clone());
    if known.unwrap_or_default() != document {
        link.change_document(api.home(), &key, kind, Write::internal(), |_, _| Ok(document.clone())).await?;
        info!(domain, "The extensions that the PBX lets watch no colleague have changed");
    }
    Ok(())
}
