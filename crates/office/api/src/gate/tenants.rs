//! Refuses the clients of suspended tenants, and limits a request of the operator to one tenant.

use std::sync::Arc;

use axum::http::HeaderMap;
use catalogue::BadChange;
use http_api::json::RefusalReason;
use placement::PresentityKey;
use proto::{Right, op, v1};

use crate::clients::caller::{Caller, ChosenTenant};
use crate::clients::rights::Rights;
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::metrics::refused;

impl ApiGate {
    /// Refuses a caller whose tenant is suspended. The managers do so for people and stored tokens, but do not know the tokens of the
    /// settings.
    pub fn check_served(&self, caller: &Caller) -> ApiResult<()> {
        let of_scope = caller.rights.iter().flat_map(Rights::domains).map(String::as_str);
        of_scope
            .chain(caller.own_address().map(PresentityKey::domain))
            .try_for_each(|domain| self.check_active(domain))
    }

    pub(super) fn check_active(&self, domain: &str) -> ApiResult<()> {
        if !self.addresses.domains.is_suspended(domain) {
            return Ok(());
        }
        refused("rights");
        let BadChange { fault, remedy, .. } = BadChange::suspended(domain);
        Err(ApiError::forbidden(fault, remedy).with_cause(RefusalReason::TenantSuspended))
    }

    /// Applies the header `Vedette-Tenant`, if the request has it.
    pub(super) async fn within_named_tenant(&self, caller: Caller, headers: &HeaderMap) -> ApiResult<Caller> {
        let Some(name) = headers.get(http_api::names::TENANT) else { return Ok(caller) };
        self.within_tenant(caller, &String::from_utf8_lossy(name.as_bytes())).await
    }

    /// Limits the operator to the tenant with this name or domain. Another caller may only name its own tenant, and stays as it is.
    pub async fn within_tenant(&self, caller: Caller, name: &str) -> ApiResult<Caller> {
        let scope = self.access.scope(Right::Find, &caller)?;
        let is_operator = scope.is_operator;
        let found = self.tenants_around(scope, name).await?;
        let tenants = || found.iter().filter_map(|shown| shown.tenant.as_ref());
        let by_domain =
            || tenants().find(|tenant| tenant.domains.iter().any(|domain| domain.eq_ignore_ascii_case(name)));
        let Some(tenant) = tenants().find(|tenant| tenant.name == name).or_else(by_domain) else {
            let error = format!("this log-in has no tenant {name:?}");
            return Err(ApiError::not_found(
                error,
                "`vedette ctl tenant` lists them; `vedette ctl tenant usage NAME` also knows removed tenants",
            ));
        };
        let chosen = ChosenTenant { name: tenant.name.clone(), domains: tenant.domains.clone() };
        Ok(Caller { tenant: is_operator.then(|| Arc::new(chosen)), ..caller })
    }

    /// Returns tenants of a scope, among them the tenant with this name or domain if there is one. Spares the operator all other tenants.
    pub async fn tenants_around(
        &self,
        scope: v1::ConnectorRights,
        name: &str,
    ) -> ApiResult<Vec<v1::ShownTenant>> {
        if catalogue::covers_all(&scope) {
            let found = self.managers.read::<op::FindTenants>(catalogue::for_one_tenant(name)).await?.tenants;
            // A manager of level 5 finds none.
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(self.managers.read::<op::FindTenants>(scope).await?.tenants)
    }
}

/// Refuses an address outside the tenant that the operator has chosen.
pub(super) fn check_chosen(caller: &Caller, address: &PresentityKey) -> ApiResult<()> {
    match &caller.tenant {
        Some(tenant) if !tenant.domains.iter().any(|domain| domain == address.domain()) => {
            Err(ApiError::forbidden(
                format!("{address} does not belong to the tenant {}", tenant.name),
                "check the address, or choose no tenant",
            ))
        }
        _ => Ok(()),
    }
}
