//! The gRPC services of the office. They answer UNAVAILABLE until the manager is a member of a cluster.

mod connectors;
mod logins;
mod pbxs;
mod people;
mod usage;

use std::sync::Arc;

use rpc::v1::connectors_server::ConnectorsServer;
use rpc::v1::logins_server::LoginsServer;
use rpc::v1::pbxs_server::PbxsServer;
use rpc::v1::people_server::PeopleServer;
use rpc::v1::usage_server::UsageServer;
use sip::Secret;
use subscription_manager::office::Pooled;
use tokio::sync::Semaphore;
use tonic::service::Routes;

use self::connectors::ConnectorsService;
use self::logins::LoginsService;
use self::pbxs::PbxsService;
pub use self::people::PeopleService;
use self::usage::UsageService;
use crate::state::OfficeLink;

/// The imports of people at one manager at a time.
const IMPORTS: usize = 2;
/// So many that two tenants rarely share a lock.
const IMPORT_LOCKS: usize = 256;

pub struct OfficeServices {
    pub people: PeopleService,
    logins: LoginsService,
    link: OfficeLink,
}

impl OfficeServices {
    /// `state_key` encrypts what a browser carries during a log-in at an OpenID provider.
    pub fn new(link: &OfficeLink, state_key: Secret) -> OfficeServices {
        OfficeServices {
            people: PeopleService {
                link: link.clone(),
                imports: Arc::new(Semaphore::new(IMPORTS)),
                import_locks: (0..IMPORT_LOCKS).map(|_| Arc::default()).collect(),
            },
            logins: LoginsService { link: link.clone(), state_key },
            link: link.clone(),
        }
    }

    pub fn add_to(&self, routes: Routes) -> Routes {
        let people = PeopleServer::new(self.people.clone()).max_decoding_message_size(people::MAX_REQUEST);
        routes
            .add_service(Pooled(people))
            .add_service(Pooled(LoginsServer::new(self.logins.clone())))
            .add_service(Pooled(ConnectorsServer::new(ConnectorsService { link: self.link.clone() })))
            .add_service(Pooled(PbxsServer::new(PbxsService::new(self.link.clone()))))
            .add_service(Pooled(UsageServer::new(UsageService::new(self.link.clone()))))
    }
}
