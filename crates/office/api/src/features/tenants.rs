//! Tenants with their domains. The managers store and check the records.

use std::sync::Arc;

use http_api::json::UsageReport;
use proto::{Precondition, op, v1};
use rpc::ReceivedStream;

use super::issuers;
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::managers::ManagerClient;

/// The rows of usage in one answer: a month of 30,000 tenants fits.
const MAX_USAGE_ROWS: usize = 1_000_000;

pub struct TenantApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl TenantApi {
    pub async fn list(&self, caller: &Caller) -> ApiResult<Vec<v1::ShownTenant>> {
        let mut tenants = self.gate.call::<op::FindTenants>(caller, Default::default()).await?.tenants;
        issuers::add_health(&self.managers, &mut tenants).await;
        Ok(tenants)
    }

    /// Returns the tenant with this name, if the caller may see it.
    pub async fn get(&self, caller: &Caller, name: &str) -> ApiResult<Option<v1::ShownTenant>> {
        let scope = self.gate.admit::<op::FindTenants>(caller, Default::default()).await?;
        let mut tenants = self.gate.tenants_around(scope, name).await?;
        tenants.retain(|shown| shown.tenant.as_ref().is_some_and(|tenant| tenant.name == name));
        issuers::add_health(&self.managers, &mut tenants).await;
        Ok(tenants.pop())
    }

    /// Adds, changes or removes a tenant. Sets `rights` of the request.
    pub async fn set(
        &self,
        caller: &Caller,
        request: v1::SetTenantRequest,
        condition: &Precondition,
    ) -> ApiResult<()> {
        let sets_standing = request.standing.is_some();
        let with_issuer = request.issuer.is_some().then(|| request.name.trim().to_owned());

        let changed = self.gate.call_if::<op::SetTenant>(caller, request, condition).await?;

        self.managers.reach(changed.version).await;
        if sets_standing {
            self.gate.addresses.domains.refresh(&self.managers).await;
        }
        if let Some(name) = with_issuer {
            issuers::test(&self.managers, &name).await;
        }
        Ok(())
    }

    /// Begins the removal, which the managers complete. `confirmation` must be the name once more.
    pub async fn remove_with_people(
        &self,
        caller: &Caller,
        name: &str,
        confirmation: &str,
        condition: &Precondition,
    ) -> ApiResult<()> {
        self.gate.access.check::<op::SetTenant>(caller)?;
        if confirmation.trim() != name.trim() {
            return Err(ApiError::bad_request(
                format!("{confirmation:?} does not confirm that {name} is erased with all its people"),
                format!("write {name}"),
            ));
        }
        let standing = Some(v1::TenantStanding::Removing.into());
        let request = v1::SetTenantRequest { name: name.to_owned(), standing, ..Default::default() };
        self.set(caller, request, condition).await
    }

    pub async fn usage_days(
        &self,
        caller: &Caller,
        request: v1::UsageRequest,
    ) -> ApiResult<ReceivedStream<v1::UsageDay>> {
        let mut request = self.gate.admit::<op::GetUsage>(caller, request).await?;
        if let Some(tenant) = &caller.tenant {
            if !["", tenant.name.as_str()].contains(&request.tenant.trim()) {
                let error = format!("the request is limited to the tenant {}", tenant.name);
                return Err(ApiError::forbidden(error, "name only one tenant"));
            }
            request.tenant.clone_from(&tenant.name);
        }
        Ok(self.managers.read::<op::GetUsage>(request).await?)
    }

    /// Returns all days or an error, because a part of them would make a wrong invoice.
    pub async fn usage(&self, caller: &Caller, request: v1::UsageRequest) -> ApiResult<UsageReport> {
        let mut days = self.usage_days(caller, request).await?;
        let mut report = UsageReport::default();
        while let Some(day) = days.message().await? {
            report.add(day);
            if report.usage.len() > MAX_USAGE_ROWS {
                return Err(ApiError::bad_request(
                    format!("the period has more than {MAX_USAGE_ROWS} rows"),
                    "ask for fewer days, or for one tenant",
                ));
            }
        }
        Ok(report)
    }
}
