//! The office at a manager: the services, links and tasks for people, log-ins, PBXs and connectors.
//!
//! The binary gives each manager a [`ManagerOffice`]. This crate reaches the manager only through [`subscription_manager::office`].
//!
//! A module imports only those above it in this table.
//!
//! | module | what |
//! |---|---|
//! | `links` | connectors, calendars and PBXs: their entries, and the I/O of the agent's jobs |
//! | `state` | what services and tasks share |
//! | `writes` | the changes of the catalogue that several services or tasks make |
//! | `work` | the health of connectors, PBXs and OpenID providers |
//! | `tasks` | work in the background |
//! | `services` | the gRPC services that API servers call |

mod links;
pub mod metrics;
mod services;
mod state;
mod tasks;
mod work;
mod writes;

use std::sync::Arc;

use catalogue::Tenancy;
use cluster::Group;
use connectors::Connectors;
use futures_util::future::BoxFuture;
use pbx::Pbxs;
use placement::SlotTable;
use proto::v1::{Health, Work};
use rpc::v1::pbx_links_server::PbxLinksServer;
use rpc::v1::people_server::People;
use runtime::Phase;
use sip::Secret;
use subscription_manager::Manager;
use subscription_manager::office::{DriverInput, GroupJobs, MemberApi, Office};
use tokio::sync::{mpsc, watch};
use tonic::service::Routes;

use crate::links::integrations::Integrations;
use crate::links::jobs::OfficeJobs;
use crate::links::pbx_client::PbxClient;
use crate::links::pbxs::{PbxHubs, PbxLinksService};
use crate::services::OfficeServices;
use crate::state::{OfficeApi, OfficeLink};

/// What the settings have for the office.
#[derive(Clone, Debug, Default)]
pub struct OfficeConfig {
    /// Other systems that get the states of presentities.
    pub connectors: Connectors,
    /// The PBXs of domains.
    pub pbxs: Pbxs,
}

/// The office of one manager.
pub struct ManagerOffice {
    config: OfficeConfig,
    link: OfficeLink,
    services: OfficeServices,
    pbx_links: PbxLinksService,
    /// The manager's address in the Via of its requests to PBXs.
    sent_by: String,
    secret: Secret,
    /// The health of the comparison with billing's accounts; `None` while this manager does not compare them.
    supply: watch::Sender<Option<Health>>,
    /// The PBXs of the settings, as last reloaded.
    pbxs: watch::Sender<Pbxs>,
}

impl ManagerOffice {
    pub fn new(manager: &Manager, config: OfficeConfig) -> Arc<ManagerOffice> {
        let link = OfficeLink::new(manager.link());
        let state_key = manager.config().session_key().derive("login");
        Arc::new(ManagerOffice {
            services: OfficeServices::new(&link, state_key),
            pbx_links: PbxLinksService::default(),
            sent_by: manager.config().node.sip.clone(),
            secret: manager.config().secret.clone(),
            supply: watch::Sender::default(),
            pbxs: watch::Sender::new(config.pbxs.clone()),
            config,
            link,
        })
    }

    /// Returns the service `People`, for callers in the same process.
    pub fn people(&self) -> impl People + use<> {
        self.services.people.clone()
    }

    /// Takes the entries of PBXs and the networks of tenants after a reload.
    pub fn set_pbxs(&self, newer: Pbxs) {
        self.pbxs.send_replace(newer);
    }

    fn started(&self) -> &OfficeApi {
        self.link.api().expect("a manager starts its office before its drivers and its health")
    }

    fn pbx_hubs(&self) -> PbxHubs {
        let api = self.started();
        PbxHubs {
            system: api.system.clone(),
            members: api.members.clone(),
            topology: api.topology.clone(),
            integrations: api.integrations.clone(),
            service: self.pbx_links.clone(),
        }
    }
}

impl Office for ManagerOffice {
    fn add_services(&self, routes: Routes) -> Routes {
        self.services.add_to(routes).add_service(PbxLinksServer::new(self.pbx_links.clone()))
    }

    fn start(&self, manager: Arc<MemberApi>, background: &Phase, links: &Phase) {
        let connectors = &self.config.connectors;
        let mut reloads = self.pbxs.subscribe();
        let pbxs = reloads.borrow_and_update().clone();
        let integrations =
            Integrations::new(connectors.clone(), pbxs.clone(), manager.egress.clone(), manager.pbxs.clone());
        let pbx_client = PbxClient::new(manager.dispatchers.clone(), self.sent_by.clone(), &self.secret);
        let auth = manager.auth.clone();
        let link = &self.link;
        link.open(OfficeApi {
            manager,
            integrations: integrations.clone(),
            issuer_health: Default::default(),
            failed_logins: Default::default(),
            import_failures: Default::default(),
            pbx_client,
            pbx_links: self.pbx_links.clone(),
        });

        links.spawn("reloads of PBXs", integrations.clone().follow_settings(reloads));
        links.spawn("end of the hold", integrations.start_after_hold());
        links.spawn("hub of PBXs", self.pbx_hubs().hold_while_leading());
        background.spawn("kinds of PBXs", tasks::pbx_kinds::run(link.clone()));
        background
            .spawn("people from PBXs", tasks::pbx_people::run(link.clone(), self.services.people.clone()));
        background.spawn("watchers that PBXs bar", tasks::barred_watchers::run(link.clone()));
        background.spawn("end of the demo", tasks::demo::run(link.clone()));
        background.spawn("failed log-ins", tasks::logins::run(link.clone()));
        background.spawn("usage and removal of tenants", tasks::tenants::run(link.clone()));
        background.spawn("certificates of connectors", connectors.clone().keep_fresh());
        if let Some(tls) = pbxs.tls.clone() {
            background.spawn("certificates of AMI", tls.keep_fresh());
        }
        if let Some(auth) = auth {
            background.spawn("check of the accounts", tasks::list_check::run(link.clone(), auth.clone()));
            background
                .spawn("people from accounts", tasks::supplier::run(link.clone(), auth, self.supply.clone()));
        }
    }

    fn set_catalogue(&self, tenancy: &Tenancy) {
        let integrations = &self.started().integrations;
        integrations.set_suspended(tenancy.suspended_domains());
        integrations.set_catalogue(tenancy.catalogue.documents());
        integrations.set_served_domains(tenancy.served());
    }

    fn jobs(&self, group: Group, slots: &SlotTable, driver: mpsc::Sender<DriverInput>) -> Box<dyn GroupJobs> {
        let catalogue = self.started().catalogue.clone();
        Box::new(OfficeJobs::new(group, slots, self.pbx_hubs(), catalogue, driver))
    }

    fn work(&self) -> BoxFuture<'_, Vec<Work>> {
        let supply = self.supply.borrow().clone();
        Box::pin(work::collect(&self.link, self.started(), supply))
    }
}
