//! Tenants with their domains. The managers store and check the records.

use std::sync::Arc;

use proto::{Precondition, op, v1};

use crate::clients::caller::Caller;
use crate::error::ApiError;
use crate::gate::ApiGate;
use crate::managers::Managers;

pub struct TenantApi {
    pub managers: Arc<Managers>,
    pub gate: Arc<ApiGate>,
}

impl TenantApi {
    pub async fn list(&self, caller: &Caller) -> Result<Vec<v1::ShownTenant>, ApiError> {
        Ok(self.gate.call::<op::FindTenants>(caller, Default::default()).await?.tenants)
    }

    /// Adds, changes or removes a tenant. Sets `rights` of the request.
    pub async fn set(
        &self,
        caller: &Caller,
        request: v1::SetTenantRequest,
        condition: &Precondition,
    ) -> Result<(), ApiError> {
        let changed = self.gate.call_if::<op::SetTenant>(caller, request, condition).await?;
        self.managers.reach(changed.version).await;
        Ok(())
    }
}
