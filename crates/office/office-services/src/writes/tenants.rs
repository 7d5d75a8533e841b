//! Collects what all groups have of tenants: their usage, and what a removal must delete.

use std::collections::BTreeSet;

use catalogue::{BadChangeKind, DomainUsage};
use connectors::StoredConnector;
use document_kinds::DocumentKind;
use metrics::counter;
use pbx::StoredPbx;
use placement::{GroupId, PresentityKey, Slot};
use presence_agent::api::{ApiRequest, Write};
use subscription_manager::call;
use subscription_manager::office::refusal;
use tonic::Status;
use tracing::warn;

use crate::metrics::USAGE_COUNTS;
use crate::state::{OfficeApi, OfficeLink};

/// Counts the usage of all tenants, and stores the figures that rise. Returns the number of phones and subscriptions.
///
/// If a group does not answer, the sum of the others is stored before the error is returned: the true figure is at least as high.
pub async fn record_usage(link: &OfficeLink) -> Result<u64, Status> {
    let result = count_and_store(link).await;
    counter!(USAGE_COUNTS, "result" => if result.is_ok() { "ok" } else { "failed" }).increment(1);
    if let Err(status) = &result {
        warn!(reason = status.message(), "A count of the usage has failed");
    }
    result
}

async fn count_and_store(link: &OfficeLink) -> Result<u64, Status> {
    let api = link.api()?;
    // With one table for all groups no slot counts twice during a split.
    let table = api.demux.slots();
    let mut counted = Vec::new();
    let mut result = Ok(());
    for group in table.groups() {
        let slots = table.slots_of(group).collect();
        result = result.and(count_group(link, group, slots, &mut counted).await);
    }
    let tenancy = link.catalogue().newest().await?;
    for change in tenancy.record_usage(&counted, api.catalogue_time()) {
        link.catalogue().change(Write::internal(), vec![change], Vec::new()).await?;
    }
    result.map(|()| counted.iter().map(|part| u64::from(part.phones) + u64::from(part.subscriptions)).sum())
}

async fn count_group(
    link: &OfficeLink,
    group: GroupId,
    mut slots: Vec<Slot>,
    counted: &mut Vec<DomainUsage>,
) -> Result<(), Status> {
    link.catch_up(group).await?;
    while !slots.is_empty() {
        let (done, domains) = call!(link, group, ApiRequest::Usage(slots.clone()), Usage(done, domains));
        slots = slots.split_off(done.clamp(1, slots.len()));
        counted.extend(domains);
    }
    Ok(())
}

/// Returns some addresses of a domain under which a group stores anything; none only if no group does.
pub async fn stored_in(link: &OfficeLink, domain: &str) -> Result<BTreeSet<PresentityKey>, Status> {
    let api = link.api()?;
    let mut stored = BTreeSet::new();
    let (groups, _) = api.all_groups().await;
    for &group in &groups {
        link.catch_up(group).await?;
        stored.extend(call!(link, group, ApiRequest::StoredIn(domain.to_owned()), Addresses(keys)));
    }
    if api.all_groups().await != (groups, true) {
        return Err(rpc::retry_soon("a group is being split"));
    }
    Ok(stored)
}

/// Returns the default rules, PBXs and connectors of these domains in the catalogue. Refuses if one of them serves another domain too.
pub fn documents_of(
    api: &OfficeApi,
    domains: &[String],
) -> Result<Vec<(PresentityKey, DocumentKind)>, Status> {
    let catalogue = api.catalogue()?.tenancy.catalogue;
    if catalogue.documents().unmoved_slots() > 0 {
        return Err(rpc::retry_soon("the upgrade is still moving documents"));
    }
    let mut own = Vec::new();
    let entries = api.integrations.entries();
    for (key, kind, stored) in catalogue.documents().iter() {
        // Each customer may have a PBX, and the entries have these documents parsed already.
        if kind == DocumentKind::Pbx
            && let Some(only) = entries.only_named_domain(key, &stored.document)
            && !domains.contains(only)
        {
            continue;
        }
        let (title, named) = named_domains(key, kind, &stored.document).unwrap_or_default();
        let inside = named.iter().filter(|domain| domains.contains(&connectors::normalized(domain))).count();
        if 0 < inside && inside < named.len() {
            return Err(refusal(BadChangeKind::Conflict.because(
                format!("{title} also serves other tenants"),
                "take the domains of this tenant out of it first",
            )));
        }
        if inside > 0 {
            own.push((key.clone(), kind));
        }
    }
    Ok(own)
}

/// Returns what a refusal calls a document, and the domains that the document names.
fn named_domains(key: &PresentityKey, kind: DocumentKind, document: &[u8]) -> Option<(String, Vec<String>)> {
    Some(match kind {
        DocumentKind::Connector => {
            let settings = StoredConnector::read(document)?.settings().ok()?;
            (format!("the connector {}", settings.name), settings.domains)
        }
        DocumentKind::Pbx => {
            let mut settings = StoredPbx::read(document)?.settings();
            settings.domains.push(settings.domain.clone());
            (format!("the PBX of {}", settings.domain), settings.domains)
        }
        _ => (key.to_string(), vec![key.domain().to_owned()]),
    })
}
