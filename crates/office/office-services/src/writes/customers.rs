//! Adds the customers that a list of accounts brings.

use catalogue::change;
use presence_agent::api::Write;
use proto::v1::catalogue_change::Kind;
use proto::v1::{AuditEntry, ListedAccount, Tenant};
use provisioning::{CustomerPlan, CustomerSource};
use tonic::{Code, Status};
use tracing::info;

use crate::state::OfficeLink;

/// The new domains that one audit entry names.
const MAX_AUDITED: usize = 10;

pub struct AddedCustomers {
    /// The list, for its people.
    pub accounts: Vec<ListedAccount>,
    /// Why domains of the list are not served.
    pub problems: Vec<String>,
    /// See [`CustomerPlan::has_served_problem`].
    pub has_served_problem: bool,
    /// A command was not stored. The people of the other customers need not wait for its repetition.
    pub failure: Option<Status>,
}

pub async fn add(
    link: OfficeLink,
    accounts: Vec<ListedAccount>,
    source: CustomerSource,
    write: Write,
) -> Result<AddedCustomers, Status> {
    let interrupted = |error: tokio::task::JoinError| Status::internal(error.to_string());
    let max_tenants = link.api()?.limits().tenants;
    let tenancy = link.catalogue().newest().await?;
    let planning = move || (CustomerPlan::new(&tenancy, &accounts, source, max_tenants), accounts);
    let (mut plan, accounts) = runtime::allocator::spawn_large(planning).await.map_err(interrupted)?;
    let mut failure = None;
    while !plan.is_done() {
        let tenancy = link.catalogue().newest().await?;
        let records;
        let checking = move || (plan.next_command(&tenancy), plan);
        (records, plan) = runtime::allocator::spawn_large(checking).await.map_err(interrupted)?;
        if records.is_empty() {
            continue;
        }
        let audit = records.iter().map(|(tenant, domains)| audit_entry(&write, tenant, domains)).collect();
        let changes = records.iter().map(|(tenant, _)| change(Kind::SetTenant(tenant.clone()))).collect();
        match link.catalogue().change(write.clone(), changes, audit).await {
            Ok(_) => info!(tenants = records.len(), "The list of accounts has added domains to tenants"),
            // The log has refused these records, which must not keep the later customers waiting.
            Err(status) if status.code() == Code::FailedPrecondition => {
                records.iter().for_each(|(_, domains)| plan.skip(domains, status.message()));
            }
            Err(status) => {
                failure = Some(status);
                break;
            }
        }
    }
    let has_served_problem = plan.has_served_problem();
    Ok(AddedCustomers { accounts, has_served_problem, problems: plan.into_problems(), failure })
}

fn audit_entry(write: &Write, tenant: &Tenant, domains: &[String]) -> AuditEntry {
    let more = if domains.len() > MAX_AUDITED { " and more" } else { "" };
    AuditEntry {
        what: if tenant.revision == 0 { "tenant added" } else { "tenant changed" }.to_owned(),
        whom: tenant.name.clone(),
        detail: format!("new domains: {}{more}", domains[..domains.len().min(MAX_AUDITED)].join(", ")),
        domain: tenant.domains.first().cloned().unwrap_or_default(),
        ..write.audit_entry()
    }
}
