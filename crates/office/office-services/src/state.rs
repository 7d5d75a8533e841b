//! What the services and tasks of the office share. Each of the two types is the manager's type with the office's parts added.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::GroupId;
use subscription_manager::office::{ApiLink, MemberApi, OnceJoined};
use tokio::sync::oneshot;
use tonic::Status;

use crate::links::integrations::Integrations;
use crate::links::pbx_client::PbxClient;
use crate::links::pbxs::PbxLinksService;
use crate::links::requests::JobRequest;

/// The way to the groups. Clones share their state. Before the manager is a member of a cluster, every call is answered UNAVAILABLE.
#[derive(Clone)]
pub struct OfficeLink {
    manager: ApiLink,
    api: OnceJoined<OfficeApi>,
}

/// The parts that exist once the manager is a member.
pub struct OfficeApi {
    pub manager: Arc<MemberApi>,
    pub integrations: Integrations,
    pub issuer_health: Mutex<logins::IssuerHealth>,
    pub failed_logins: Mutex<logins::FailedLogins>,
    /// Why the people of a domain do not follow its PBX. Only at the manager that imports them.
    pub import_failures: Mutex<BTreeMap<String, String>>,
    pub pbx_client: PbxClient,
    pub pbx_links: PbxLinksService,
}

impl OfficeApi {
    /// Returns the names of the people whom registrations have entered, by domain. The endpoint of such a person may have no hint.
    pub fn vouched_names(&self) -> BTreeMap<String, Vec<String>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for user in self.known_catalogue().catalogue.vouched_people() {
            names.entry(user.domain().to_owned()).or_default().push(user.user().into_owned());
        }
        names
    }
}

impl OfficeLink {
    pub fn new(manager: ApiLink) -> OfficeLink {
        OfficeLink { manager, api: OnceJoined::default() }
    }

    pub fn open(&self, api: OfficeApi) {
        self.api.set(api);
    }

    pub fn api(&self) -> Result<&OfficeApi, Status> {
        self.api.get()
    }

    /// Asks the office's part of each driver. Returns the answers of the drivers that still run.
    pub async fn ask_all_jobs<T>(&self, request: fn(oneshot::Sender<T>) -> JobRequest) -> Vec<T> {
        let groups = self.api().map(|api| api.demux.ids()).unwrap_or_default();
        let answers = join_all(groups.into_iter().map(|group| self.ask_jobs(group, request))).await;
        answers.into_iter().flatten().collect()
    }

    /// Asks the office's part of the driver of a group.
    pub async fn ask_jobs<T>(
        &self,
        group: GroupId,
        request: impl FnOnce(oneshot::Sender<T>) -> JobRequest,
    ) -> Result<T, Status> {
        self.manager.ask(group, |reply| request(reply).into()).await
    }
}

impl Deref for OfficeLink {
    type Target = ApiLink;

    fn deref(&self) -> &ApiLink {
        &self.manager
    }
}

impl Deref for OfficeApi {
    type Target = MemberApi;

    fn deref(&self) -> &MemberApi {
        &self.manager
    }
}
