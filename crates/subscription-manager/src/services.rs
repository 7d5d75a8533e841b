//! The gRPC services that API servers and operators call. Each has its own state, and reaches the groups through an [`ApiLink`].

mod admin;
mod boards;
pub(crate) mod codec;
mod history;
pub(crate) mod pooled;
mod presence;
pub(crate) mod readers;
mod support;
mod verdicts;
pub(crate) mod views;
pub(crate) mod writes;

use std::sync::Arc;
use std::time::Instant;

use cluster::Node;
use rpc::v1::admin_server::AdminServer;
use rpc::v1::backup_health_server::BackupHealthServer;
use rpc::v1::call_policy_server::CallPolicyServer;
use rpc::v1::presence_server::PresenceServer;
use rpc::v1::readers_server::ReadersServer;
use rpc::v1::record_server::RecordServer;
use rpc::v1::support_links_server::SupportLinksServer;
use rpc::v1::support_server::SupportServer;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use self::admin::{AdminService, ClusterControls};
use self::history::HistoryService;
use self::pooled::Pooled;
use self::presence::PresenceService;
use self::readers::ReadersService;
use self::support::SupportService;
use crate::config::ManagerConfig;
use crate::groups::api_link::{ApiLink, OnceJoined};
use crate::health::backups::BackupHealth;
use crate::health::observer::Observer;
use crate::health::vitals::Vitals;

/// All services of a manager. They answer UNAVAILABLE until the manager is a member of a cluster.
pub struct ManagerServices {
    pub presence: PresenceService,
    pub admin: AdminService,
    pub support: SupportService,
    readers: ReadersService,
    history: HistoryService,
}

impl ManagerServices {
    pub fn new(config: &ManagerConfig, link: &ApiLink, waiting: watch::Receiver<String>) -> ManagerServices {
        let history = HistoryService { link: link.clone() };
        let readers = ReadersService { link: link.clone(), session_key: config.session_key() };
        ManagerServices {
            presence: PresenceService {
                link: link.clone(),
                feature_code: config.agent.feature_code.clone(),
                history: history.clone(),
                readers: readers.clone(),
            },
            admin: AdminService {
                link: link.clone(),
                controls: OnceJoined::default(),
                waiting,
                started: Instant::now(),
                vitals: Vitals::default(),
                channels: Arc::default(),
                promoted: CancellationToken::new(),
            },
            support: SupportService::new(link.clone()),
            readers,
            history,
        }
    }

    pub fn add_to(&self, routes: Routes) -> Routes {
        routes
            .add_service(Pooled(PresenceServer::new(self.presence.clone())))
            .add_service(Pooled(CallPolicyServer::new(self.presence.clone())))
            .add_service(Pooled(ReadersServer::new(self.readers.clone())))
            .add_service(Pooled(RecordServer::new(self.history.clone())))
            .add_service(Pooled(SupportServer::new(self.support.clone())))
            // These calls are short, and the status is asked every second.
            .add_service(SupportLinksServer::new(self.support.clone()))
            .add_service(AdminServer::new(self.admin.clone()))
            .add_service(BackupHealthServer::new(self.admin.clone()))
    }

    /// Gives the services what exists only at a member of a cluster.
    pub fn open(&self, node: &Node, backup_health: BackupHealth, observer: Observer) {
        self.admin.controls.set(ClusterControls {
            observer,
            backups: node.backups(),
            backup_health,
            steps_left: node.steps_left(),
        });
    }
}
