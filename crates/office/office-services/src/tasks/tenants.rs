//! Counts the usage of tenants, records the customers of the settings, and completes removals, at the leader of the catalogue's group. The
//! catalogue has all progress, so the next leader continues.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use catalogue::{DomainTable, Tenancy};
use presence_agent::api::{Actor, CatalogueState, Write};
use presence_agent::shard::{Capability, Level};
use proto::v1::{AuditEntry, Tenant};
use tokio::time::sleep;
use tonic::Status;
use tracing::{debug, info, warn};

use crate::state::OfficeLink;
use crate::writes::tenants;

/// In milliseconds.
const HOUR: u64 = 3_600_000;
/// The time to the first count after a start, and to the next count after a failure.
const COUNT_SOON: Duration = Duration::from_secs(60);
/// The pauses between the steps of a removal.
const AFTER_STEP: Duration = Duration::from_millis(250);
const AFTER_FAILURE: Duration = Duration::from_secs(5);
/// How often the leader looks for new customers of the settings.
const RECORD_STEP: Duration = Duration::from_millis(200);

pub async fn run(link: OfficeLink) {
    tokio::join!(count_hourly(&link), record_configured(&link), remove_tenants(&link));
}

/// Counts at half past each hour, far from the change of the day.
async fn count_hourly(link: &OfficeLink) {
    let Ok(api) = link.api() else { return };
    sleep(COUNT_SOON).await;
    loop {
        if api.leads_home() && tenants::record_usage(link).await.is_err() {
            sleep(COUNT_SOON).await;
            continue;
        }
        sleep(Duration::from_millis(HOUR - (api.catalogue_time() + HOUR / 2) % HOUR)).await;
    }
}

/// Records each customer of the settings, so that a list of accounts does not add it after it has left them.
async fn record_configured(link: &OfficeLink) {
    let mut recorded = DomainTable::default();
    while let Ok(api) = link.api() {
        runtime::tick(RECORD_STEP).await;
        if !api.leads_home() || !Level::new(api.topology.borrow().level).has(Capability::ReleasedDomains) {
            continue;
        }
        let has_news =
            |state: &CatalogueState| state.is_supplied && !state.tenancy.served().is_same(&recorded);
        let Some(state) = api.catalogue().ok().filter(has_news) else { continue };
        match store_configured(link, &state.tenancy).await {
            Ok(()) => recorded = state.tenancy.served().clone(),
            Err(status) => {
                debug!(reason = status.message(), "The customers of the settings are recorded later");
                sleep(AFTER_FAILURE).await;
            }
        }
    }
}

async fn store_configured(link: &OfficeLink, tenancy: &Tenancy) -> Result<(), Status> {
    for change in tenancy.note_configured() {
        link.catalogue().change(Write::internal(), vec![change], Vec::new()).await?;
    }
    Ok(())
}

async fn remove_tenants(link: &OfficeLink) {
    let Ok(api) = link.api() else { return };
    let mut catalogue = api.catalogue.clone();
    while catalogue.wait_for(has_removals).await.is_ok() {
        if api.leads_home()
            && let Err(status) = continue_removals(link).await
        {
            warn!(reason = status.message(), "The removal of a tenant waits");
            sleep(AFTER_FAILURE).await;
        }
        sleep(AFTER_STEP).await;
    }
}

fn has_removals(state: &Option<CatalogueState>) -> bool {
    state.as_ref().is_some_and(|CatalogueState { tenancy, .. }| {
        !tenancy.suspended_domains().is_empty() && tenancy.removals().next().is_some()
    })
}

async fn continue_removals(link: &OfficeLink) -> Result<(), Status> {
    let tenancy = link.catalogue().newest().await?;
    let removals: Vec<_> = tenancy.removals().collect();
    let mut result = Ok(());
    for (tenant, domains) in removals {
        result = result.and(step(link, &tenancy, tenant, &domains).await);
    }
    result
}

async fn step(
    link: &OfficeLink,
    tenancy: &Tenancy,
    tenant: &Tenant,
    domains: &[String],
) -> Result<(), Status> {
    let api = link.api()?;
    let who = format!("removal of {}", tenant.name);
    let actor = Actor { who, door: "api".to_owned(), ..Actor::default() };
    let write = Write { actor: Some(actor.into()), ..Write::internal() };

    // A manager that was paused must not remove a document of the domain's next tenant.
    let is_current = || api.known_catalogue().catalogue.tenants().get(&tenant.name) == Some(tenant);
    for (key, kind) in tenants::documents_of(api, domains)? {
        let remove = |_: &Bytes, _| {
            is_current().then(Bytes::new).ok_or_else(|| Status::aborted("the tenant has changed"))
        };
        link.change_document(api.home(), &key, kind, write.clone(), remove).await?;
    }

    let plan = {
        let tenancy = tenancy.clone();
        let domains = domains.to_vec();
        runtime::allocator::spawn_large(move || tenancy.people_to_remove(&domains))
    };
    let Some(people) = plan.await.map_err(|error| Status::internal(error.to_string()))? else {
        return Ok(());
    };
    if !people.is_empty() {
        return link.catalogue().store_people(people, &write, &mut |_, _| {}, &mut || true).await;
    }

    let mut stored = BTreeSet::new();
    for domain in domains {
        stored.extend(tenants::stored_in(link, domain).await?);
    }
    let removed =
        AuditEntry { what: "tenant removed".to_owned(), whom: tenant.name.clone(), ..write.audit_entry() };
    let audit = if stored.is_empty() { vec![removed] } else { Vec::new() };
    link.catalogue().change(write, Tenancy::last_removal_step(tenant, &stored), audit).await?;
    if stored.is_empty() {
        info!(tenant = tenant.name, "A tenant is removed with its people");
    }
    Ok(())
}
