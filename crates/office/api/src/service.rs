//! The parts of the role that all doors share. HTTP, gRPC, XCAP and the pages only translate, and call these parts.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;

use crate::clients::caller::Access;
use crate::clients::throttle::ClientThrottle;
use crate::config::{ApiConfig, HttpLimits};
use crate::features::audit::AuditApi;
use crate::features::cluster::ClusterApi;
use crate::features::connectors::ConnectorApi;
use crate::features::credentials::CredentialApi;
use crate::features::documents::DocumentApi;
use crate::features::history::HistoryApi;
use crate::features::imports::ImportApi;
use crate::features::pbxs::PbxApi;
use crate::features::people::PeopleApi;
use crate::features::statuses::StatusApi;
use crate::features::streams::SharedByStreams;
use crate::features::support::SupportApi;
use crate::features::tenants::TenantApi;
use crate::gate::ApiGate;
use crate::gate::addresses::AddressReader;
use crate::managers::ManagerClient;
use crate::managers::domains::ServedDomains;
use crate::managers::readers::Readers;

pub struct ApiService {
    pub statuses: StatusApi,
    pub history: HistoryApi,
    pub documents: DocumentApi,
    pub audit: AuditApi,
    pub tenants: TenantApi,
    pub credentials: CredentialApi,
    pub people: PeopleApi,
    pub imports: ImportApi,
    pub cluster: ClusterApi,
    pub support: SupportApi,
    pub connectors: ConnectorApi,
    pub pbxs: PbxApi,
    pub streams: SharedByStreams,

    pub gate: Arc<ApiGate>,
    pub addresses: Arc<AddressReader>,
    pub readers: Arc<Readers>,
    pub managers: Arc<ManagerClient>,
    pub limits: RwLock<HttpLimits>,
    /// Cancelled when the process shuts down.
    pub closing: CancellationToken,
}

impl ApiService {
    pub fn new(
        managers: Arc<ManagerClient>,
        access: Access,
        config: &ApiConfig,
        closing: CancellationToken,
    ) -> ApiService {
        let readers = Arc::new(Readers::new(managers.clone()));
        let addresses = Arc::new(AddressReader { domains: ServedDomains::new(config.domains.clone()) });
        let gate = Arc::new(ApiGate {
            managers: managers.clone(),
            addresses: addresses.clone(),
            readers: readers.clone(),
            access,
            throttle: ClientThrottle::new(config.rates),
        });
        let documents = DocumentApi { managers: managers.clone(), gate: gate.clone() };
        let credentials = CredentialApi { managers: managers.clone(), gate: gate.clone() };
        ApiService {
            statuses: StatusApi { managers: managers.clone(), gate: gate.clone() },
            history: HistoryApi { managers: managers.clone(), gate: gate.clone() },
            audit: AuditApi { managers: managers.clone(), gate: gate.clone() },
            tenants: TenantApi { managers: managers.clone(), gate: gate.clone() },
            people: PeopleApi {
                managers: managers.clone(),
                gate: gate.clone(),
                documents: documents.clone(),
                credentials: credentials.clone(),
            },
            imports: ImportApi { managers: managers.clone(), gate: gate.clone() },
            cluster: ClusterApi { managers: managers.clone(), gate: gate.clone() },
            support: SupportApi {
                managers: managers.clone(),
                gate: gate.clone(),
                reporter: config.reporter.clone(),
            },
            connectors: ConnectorApi { managers: managers.clone(), gate: gate.clone() },
            pbxs: PbxApi { managers: managers.clone(), gate: gate.clone() },
            streams: SharedByStreams::new(config.event_streams),
            documents,
            credentials,
            gate,
            addresses,
            readers,
            managers,
            limits: RwLock::new(config.limits),
            closing,
        }
    }

    /// Returns the limits in force.
    pub fn limits(&self) -> HttpLimits {
        *self.limits.read()
    }
}
