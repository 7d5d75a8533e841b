//! The test and the health of the OpenID providers of tenants. Each manager knows only the log-ins that it has handled.

use std::time::Duration;

use proto::{op, v1};
use tokio::time::timeout_at;
use tracing::debug;

use crate::managers::{ManagerClient, writes};

/// The time of a request that a test leaves for the answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Tests a provider that was just saved. The result is in its health: a provider that is down for a moment must not prevent the change.
pub async fn test(managers: &ManagerClient, tenant: &str) {
    let request = v1::TestIssuerRequest { tenant: tenant.trim().to_owned() };
    let tested =
        timeout_at(writes::answer_by() - ANSWER_TIME, managers.read::<op::TestIssuer>(request)).await;
    if !matches!(tested, Ok(Ok(_))) {
        debug!(tenant, "The OpenID provider was not tested");
    }
}

/// Adds the health to the tenants that have a provider.
pub async fn add_health(managers: &ManagerClient, tenants: &mut [v1::ShownTenant]) {
    if tenants.iter().flat_map(|shown| &shown.tenant).all(|tenant| tenant.issuer.is_none()) {
        return;
    }
    let answers = managers.each::<op::FindIssuerHealth>(v1::FindIssuerHealthRequest {}).await;
    let issuers = v1::Work::merged(answers.into_iter().flat_map(|answer| answer.issuers));
    for shown in tenants {
        if let Some(tenant) = shown.tenant.as_ref().filter(|tenant| tenant.issuer.is_some()) {
            let place = issuers.binary_search_by(|work| work.name.cmp(&tenant.name)).ok();
            shown.issuer_health =
                Some(place.and_then(|place| issuers[place].health.clone()).unwrap_or_default());
        }
    }
}
