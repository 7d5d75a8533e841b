//! The gRPC services that API servers and operators call. Each has its own state, and reaches the groups through an [`ApiLink`].

mod admin;
mod boards;
mod codec;
mod connectors;
mod history;
mod logins;
mod pbxs;
mod people;
mod pooled;
mod presence;
mod readers;
mod support;
mod usage;
mod verdicts;
mod views;
mod writes;

use std::sync::Arc;
use std::time::Instant;

use cluster::Node;
use rpc::v1::admin_server::AdminServer;
use rpc::v1::backup_health_server::BackupHealthServer;
use rpc::v1::call_policy_server::CallPolicyServer;
use rpc::v1::connectors_server::ConnectorsServer;
use rpc::v1::logins_server::LoginsServer;
use rpc::v1::pbxs_server::PbxsServer;
use rpc::v1::people_server::PeopleServer;
use rpc::v1::presence_server::PresenceServer;
use rpc::v1::readers_server::ReadersServer;
use rpc::v1::record_server::RecordServer;
use rpc::v1::support_links_server::SupportLinksServer;
use rpc::v1::support_server::SupportServer;
use rpc::v1::usage_server::UsageServer;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use self::admin::{AdminService, ClusterControls};
use self::connectors::ConnectorsService;
use self::history::HistoryService;
use self::logins::LoginsService;
use self::pbxs::PbxsService;
use self::people::PeopleService;
use self::pooled::Pooled;
use self::presence::PresenceService;
use self::readers::ReadersService;
use self::support::SupportService;
use self::usage::UsageService;
use crate::config::ManagerConfig;
use crate::groups::api_link::{ApiLink, OnceJoined};
use crate::health::backups::BackupHealth;
use crate::health::vitals::Vitals;
use crate::history::reader::HistoryReader;

/// The imports of people at one manager at a time.
const IMPORTS: usize = 2;
/// So many that two tenants rarely share a lock.
const IMPORT_LOCKS: usize = 256;

/// All services of a manager. They answer UNAVAILABLE until the manager is a member of a cluster.
pub struct ManagerServices {
    pub presence: PresenceService,
    pub people: PeopleService,
    pub admin: AdminService,
    pub support: SupportService,
    readers: ReadersService,
    logins: LoginsService,
    history: HistoryService,
    link: ApiLink,
}

impl ManagerServices {
    pub fn new(config: &ManagerConfig, link: &ApiLink) -> ManagerServices {
        let issuers = config.connectors.issuers();
        let history = HistoryService {
            link: link.clone(),
            reader: OnceJoined::default(),
            is_kept: config.record.keep_days > 0,
        };
        let readers = ReadersService { link: link.clone(), session_key: config.secret.derive("session") };
        ManagerServices {
            presence: PresenceService {
                link: link.clone(),
                feature_code: config.agent.feature_code.clone(),
                history: history.clone(),
                readers: readers.clone(),
            },
            people: PeopleService {
                link: link.clone(),
                history: history.clone(),
                issuers: issuers.cloned(),
                imports: Arc::new(Semaphore::new(IMPORTS)),
                import_locks: (0..IMPORT_LOCKS).map(|_| Arc::default()).collect(),
            },
            admin: AdminService {
                link: link.clone(),
                controls: OnceJoined::default(),
                history: history.clone(),
                started: Instant::now(),
                vitals: Vitals::default(),
                observer: OnceJoined::default(),
                channels: Arc::default(),
                promoted: CancellationToken::new(),
            },
            support: SupportService::new(link.clone()),
            logins: LoginsService {
                link: link.clone(),
                issuers: issuers.cloned(),
                state_key: readers.session_key.derive("login"),
            },
            readers,
            history,
            link: link.clone(),
        }
    }

    pub fn add_to(&self, routes: Routes) -> Routes {
        routes
            .add_service(Pooled(PresenceServer::new(self.presence.clone())))
            .add_service(Pooled(CallPolicyServer::new(self.presence.clone())))
            .add_service(Pooled(ReadersServer::new(self.readers.clone())))
            .add_service(Pooled(
                PeopleServer::new(self.people.clone()).max_decoding_message_size(people::MAX_REQUEST),
            ))
            .add_service(Pooled(LoginsServer::new(self.logins.clone())))
            .add_service(Pooled(RecordServer::new(self.history.clone())))
            .add_service(Pooled(ConnectorsServer::new(ConnectorsService { link: self.link.clone() })))
            .add_service(Pooled(PbxsServer::new(PbxsService::new(self.link.clone()))))
            .add_service(Pooled(SupportServer::new(self.support.clone())))
            .add_service(Pooled(UsageServer::new(UsageService::new(self.link.clone()))))
            // These calls are short, and the status is asked every second.
            .add_service(SupportLinksServer::new(self.support.clone()))
            .add_service(AdminServer::new(self.admin.clone()))
            .add_service(BackupHealthServer::new(self.admin.clone()))
    }

    /// Gives the services what exists only at a member of a cluster.
    pub fn open(&self, node: &Node, history: Option<HistoryReader>, backup_health: BackupHealth) {
        self.history.reader.set(history);
        self.admin.controls.set(ClusterControls {
            upgrade: node.upgrade(),
            backups: node.backups(),
            backup_health,
            steps_left: node.steps_left(),
        });
    }
}
