//! Adds, changes and removes tenants.

use std::time::Duration;

use catalogue::{BadChangeKind, Tenancy};
use placement::timeouts;
use presence_agent::api::{ChangeCatalogue, Write};
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, AuditEntry, TenantStanding};
use subscription_manager::office::{full, refusal};
use tokio::time::timeout;
use tonic::Status;

use crate::state::{OfficeApi, OfficeLink};
use crate::writes::conditions::check_revision;
use crate::writes::tenants;

/// How long a suspension waits for the last count of the usage. Well below the deadline of a write.
const COUNT_TIMEOUT: Duration = timeouts::below(Duration::from_millis(750), timeouts::WRITE_DEADLINE);

pub fn find(link: &OfficeLink, rights: &v1::ConnectorRights) -> Result<v1::FoundTenants, Status> {
    let state = link.api()?.catalogue()?;
    let mut tenants = state.tenancy.shown_tenants(rights);
    if !state.locks_operator_entries {
        tenants
            .iter_mut()
            .flat_map(|shown| &mut shown.tenant)
            .for_each(|tenant| tenant.operator_targets.clear());
    }
    Ok(v1::FoundTenants { tenants })
}

/// Returns the version of the catalogue with the change.
pub async fn set(link: &OfficeLink, write: &Write, request: &v1::SetTenantRequest) -> Result<u64, Status> {
    let api = link.api()?;
    let tenancy = link.catalogue().newest().await?;
    for domain in tenancy.released_by(&tenancy.change_tenant(request).map_err(refusal)?) {
        check_empty(link, &domain).await?;
    }
    let name = request.name.trim();
    if request.standing() == TenantStanding::Removing {
        tenants::documents_of(api, &tenancy.domains_of(name))?;
    }
    if request.standing() != TenantStanding::Active {
        // Without this count the hourly counts still have the day.
        let _ = timeout(COUNT_TIMEOUT, tenants::record_usage(link)).await;
    }
    let plan = |tenancy: &Tenancy| {
        let mut change = tenancy.change_tenant(request).map_err(refusal)?;
        check_revision(write, "the tenant", revision(tenancy, name))?;
        // A new revision would void the step of the removal that is on its way.
        if tenancy.removals().any(|(tenant, _)| tenant.name == name) {
            return Ok(None);
        }
        if let Kind::SetTenant(tenant) = &mut change {
            let is_locked = api.catalogue()?.locks_operator_entries;
            tenancy.mark_operator_targets(tenant, request, is_locked).map_err(refusal)?;
            tenancy.check_own_login(tenant, &write.audit_entry().who).map_err(refusal)?;
            if tenant.revision == 0 && tenancy.catalogue.tenants().len() >= api.limits().tenants {
                return Err(full("tenants", api.limits().tenants));
            }
            if let Some(issuer) = tenant.issuer.as_ref().filter(|_| request.issuer.is_some()) {
                check_issuer(api, issuer)?;
            }
        }
        let entry = of_tenant(&write.audit_entry(), tenancy, request, &change);
        Ok(Some(ChangeCatalogue::one(write, change, Some(entry))))
    };
    let outdated = v1::Tenant { name: name.to_owned(), revision: u64::MAX, ..v1::Tenant::default() };
    link.catalogue().edit_or_repeat(write, Kind::SetTenant(outdated), plan).await
}

/// Returns `None` if there is no such tenant. A tenant of the settings has the revision 0 until an option is stored.
fn revision(tenancy: &Tenancy, name: &str) -> Option<u64> {
    let stored = tenancy.catalogue.tenants().get(name).map(|tenant| tenant.revision);
    stored.or((!tenancy.domains_of(name).is_empty()).then_some(0))
}

/// Refuses to release a domain for which anything is stored, because its next tenant would get that.
async fn check_empty(link: &OfficeLink, domain: &str) -> Result<(), Status> {
    let api = link.api()?;
    let kept = tenants::stored_in(link, domain).await?;
    let mut things: Vec<_> = kept
        .iter()
        .map(|key| {
            if key.is_domain() {
                "default rules".to_owned()
            } else {
                format!("the list or the state of {key}")
            }
        })
        .collect();
    let entries = api.integrations.entries();
    let is_named =
        entries.pbx(domain).is_some_and(|pbx| pbx.settings.named_domains().any(|named| named == domain));
    if is_named || entries.pbxs.get(domain).is_some() {
        things.push("a PBX".to_owned());
    }
    for connectors::ConnectorSettings { name, domains, .. } in entries.stored_connectors() {
        if domains.iter().any(|own| connectors::normalized(own) == domain) {
            things.push(format!("the connector {name}"));
        }
    }
    if things.is_empty() {
        return Ok(());
    }
    Err(refusal(BadChangeKind::Conflict.because(
        format!("{domain} still has {}, which its next tenant would get", things.join(", ")),
        "remove these first; an erasure removes everything of an address, also one that is no person's",
    )))
}

fn check_issuer(api: &OfficeApi, issuer: &v1::Issuer) -> Result<(), Status> {
    let Some(client) = api.integrations.connector_settings.issuers() else { return Ok(()) };
    client.guard().check_url(&issuer.url).map(drop).map_err(|bad| {
        refusal(BadChangeKind::Invalid.because(
            format!("the issuer cannot be used: {bad}"),
            "write the https URL of a public provider, or ask the operator to add its network to `manager.issuer_networks`",
        ))
    })
}

/// Returns the audit entry for the change of a tenant, without the secret of its issuer.
fn of_tenant(
    actor: &AuditEntry,
    tenancy: &Tenancy,
    request: &v1::SetTenantRequest,
    change: &Kind,
) -> AuditEntry {
    let name = request.name.trim();
    let mut details = Vec::new();
    let mut domains = tenancy.domains_of(name);
    let what = match change {
        Kind::SetTenant(tenant) => {
            for (field, typed, stored) in [
                ("domains", &request.domains, &tenant.domains),
                ("watched by", &request.watched_by, &tenant.watched_by),
                ("forbidden targets", &request.forbidden_targets, &tenant.forbidden_targets),
                ("allowed targets", &request.allowed_targets, &tenant.allowed_targets),
            ] {
                details.extend(typed.as_ref().map(|_| {
                    format!("{field}: {}", if stored.is_empty() { "none".into() } else { stored.join(", ") })
                }));
            }
            details.extend(
                request.issuer.as_ref().map(|_| {
                    format!("issuer: {}", tenant.issuer.as_ref().map_or("none", |issuer| &issuer.url))
                }),
            );
            if let Some(shows) = request.shows_other_parties {
                details.push(format!("other parties: {}", if shows { "shown" } else { "hidden" }));
            }
            details.extend(catalogue::login_changes(tenancy, tenant));
            match request.max_people {
                Some(0) => details.push("people: no limit".to_owned()),
                Some(max) => details.push(format!("people: at most {max}")),
                None => {}
            }
            if request.import_columns.is_some() {
                details.push("import columns".to_owned());
            }
            let before = tenancy.catalogue.tenants().get(name).map(v1::Tenant::standing).unwrap_or_default();
            let is_new = domains.is_empty();
            domains.extend_from_slice(&tenant.domains);
            match tenant.standing() {
                _ if is_new => "tenant added",
                TenantStanding::Removing => "removal of the tenant begun",
                standing if standing == before => "tenant changed",
                TenantStanding::Suspended => "tenant suspended",
                TenantStanding::Active => "tenant resumed",
            }
        }
        _ => "tenant removed",
    };
    let domain = domains.into_iter().next().unwrap_or_default();
    AuditEntry {
        what: what.to_owned(),
        whom: name.to_owned(),
        detail: details.join("; "),
        domain,
        ..actor.clone()
    }
}
