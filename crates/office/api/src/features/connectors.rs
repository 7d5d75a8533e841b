//! Connectors of operators and tenants. The managers store, check and run them.

use std::sync::Arc;

use proto::{Precondition, op, v1};

use crate::clients::caller::Caller;
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::managers::ManagerClient;

pub struct ConnectorApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl ConnectorApi {
    /// Returns the connectors that the client may manage. The deliveries are those of all leaders.
    pub async fn list(&self, caller: &Caller) -> ApiResult<Vec<v1::Connector>> {
        let request = self.gate.admit::<op::ListConnectors>(caller, Default::default()).await?;
        let found = self.managers.read::<op::ListConnectors>(request.clone());
        let (found, all) = tokio::join!(found, self.managers.each::<op::ListConnectors>(request));
        let mut found = found?.connectors;
        for connector in &mut found {
            let is_same = |other: &&v1::Connector| {
                (&other.name, other.is_in_file) == (&connector.name, connector.is_in_file)
            };
            let others: Vec<_> = all.iter().flat_map(|list| &list.connectors).filter(is_same).collect();
            if !others.is_empty() {
                combine(connector, &others);
            }
        }
        Ok(found)
    }

    pub async fn set(
        &self,
        caller: &Caller,
        name: &str,
        settings: String,
        condition: &Precondition,
    ) -> ApiResult<v1::Connector> {
        let request =
            v1::SetConnectorRequest { rights: None, name: name.to_owned(), settings: settings.into() };
        self.gate.call_if::<op::SetConnector>(caller, request, condition).await
    }

    pub async fn remove(&self, caller: &Caller, name: &str, condition: &Precondition) -> ApiResult<()> {
        let request = v1::RemoveConnectorRequest { rights: None, name: name.to_owned() };
        self.gate.call_if::<op::RemoveConnector>(caller, request, condition).await.map(drop)
    }
}

/// Each manager delivers for the groups that it leads.
fn combine(connector: &mut v1::Connector, all: &[&v1::Connector]) {
    connector.waiting = all.iter().map(|one| one.waiting).sum();
    connector.last_delivery = all.iter().map(|one| one.last_delivery).max().unwrap_or_default();
    let failed = all.iter().map(|one| &one.last_error).find(|error| !error.is_empty());
    connector.last_error = failed.cloned().unwrap_or_default();
    let mut health = v1::Health::default();
    all.iter().flat_map(|one| &one.health).for_each(|of_manager| health.add(of_manager));
    connector.health = Some(health);
}
