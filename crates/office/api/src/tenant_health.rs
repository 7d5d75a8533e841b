//! Collects what [`TenantHealths`] needs: the status of the managers, the PBXs and the connectors.

use http_api::json;
use placement::PresentityKey;
use proto::{op, v1};
use serde_json::Value;
use tracing::debug;
use verdict::{Observations, TenantHealths};

use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::service::ApiService;

/// The health of the tenants that a client may manage, with the entries from which it follows.
pub struct HealthReport {
    /// Has findings of other tenants too, so ask it only for tenants that the client may see.
    pub healths: TenantHealths,
    pub pbxs: Vec<v1::Pbx>,
    pub connectors: Vec<v1::Connector>,
}

impl HealthReport {
    pub async fn read(service: &ApiService, caller: &Caller) -> ApiResult<HealthReport> {
        let request = v1::ListPbxsRequest { wants_unvouched: true, ..v1::ListPbxsRequest::default() };
        let request = service.gate.admit::<op::ListPbxs>(caller, request).await?;
        let (pbxs, connectors, answers) = tokio::join!(
            service.pbxs.with_states(request),
            service.connectors.list(caller),
            service.cluster.settled_status(),
        );
        let pbxs = pbxs?;
        let connectors = connectors?;

        let mut healths = TenantHealths::new(&Observations::of(&answers), &pbxs);
        for connector in connectors.iter().filter(|connector| is_failing(connector)) {
            for domain in domains_of(connector) {
                healths.add_failing_connector(&connector.name, &domain);
            }
        }
        Ok(HealthReport { healths, pbxs: pbxs.pbxs, connectors })
    }

    pub fn findings(&self, tenant: &v1::ShownTenant) -> Vec<json::TenantFinding> {
        self.healths.of(tenant).into_iter().map(Into::into).collect()
    }
}

/// Returns the findings of the tenants of these users, as far as the client may manage those tenants. They only add to an explanation, so a
/// failure gives no findings.
pub async fn of_users(
    service: &ApiService,
    caller: &Caller,
    users: [&PresentityKey; 2],
) -> Vec<json::TenantFinding> {
    if service.gate.access.check::<op::FindTenants>(caller).is_err() {
        return Vec::new();
    }
    let (tenants, report) =
        match tokio::try_join!(service.tenants.list(caller), HealthReport::read(service, caller)) {
            Ok(read) => read,
            Err(error) => {
                debug!(%error, "An explanation lacks the health of its tenants");
                return Vec::new();
            }
        };
    let has_user = |shown: &&v1::ShownTenant| {
        let mut domains = shown.tenant.iter().flat_map(|tenant| &tenant.domains);
        domains.any(|domain| users.iter().any(|user| user.domain() == domain))
    };
    tenants.iter().filter(has_user).flat_map(|tenant| report.findings(tenant)).collect()
}

/// Adds what the dispatchers report about the PBXs to which they relay. The entry of a PBX has only the states of its links.
pub async fn add_relay_errors(service: &ApiService, pbxs: &mut [json::Pbx]) {
    if !pbxs.iter().any(json::Pbx::is_upstream) {
        return;
    }
    let mut errors = verdict::relay_errors(&Observations::of(&service.cluster.quick_status().await));
    for pbx in pbxs {
        pbx.state.relay_error = errors.remove(pbx.domain());
    }
}

fn is_failing(connector: &v1::Connector) -> bool {
    !connector.problem.is_empty() || connector.health.as_ref().is_some_and(v1::Health::is_failing)
}

fn domains_of(connector: &v1::Connector) -> Vec<String> {
    let settings: Value = serde_json::from_slice(&connector.settings).unwrap_or_default();
    let domains = settings["domains"].as_array().into_iter().flatten();
    domains.filter_map(Value::as_str).map(str::to_owned).collect()
}
