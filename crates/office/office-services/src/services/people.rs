//! The gRPC service `People`, for the HTTP role: it knows who a client is, and this manager what the client's rights cover.

mod audit_log;
mod credentials;
mod domains;
mod imports;
mod merging;
mod persons;
mod renumbering;
mod scim;
mod tenants;

use std::sync::Arc;

use proto::v1::{self, AuditEntry, CatalogueVersion, ConnectorRights};
use rpc::v1::people_server::People;
use rpc::{ReplyStream, RpcResult};
use subscription_manager::office::{checked_write, refusal, write_of};
use tokio::sync::{Mutex, Semaphore};
use tonic::{Request, Response};

use crate::state::OfficeLink;

/// The largest request, in bytes: the rows of an import.
pub const MAX_REQUEST: usize = 128 << 20;

#[derive(Clone)]
pub struct PeopleService {
    pub(super) link: OfficeLink,
    /// Limits the imports at a time.
    pub(super) imports: Arc<Semaphore>,
    /// By the hash of a tenant's name.
    pub(super) import_locks: Arc<[Arc<Mutex<()>>]>,
}

impl People for PeopleService {
    async fn find_people(&self, request: Request<v1::FindPeopleRequest>) -> RpcResult<v1::FoundPeople> {
        let request = request.into_inner();
        if request.scim.is_some() && request.reader.is_none() {
            return scim::find(&self.link, request).await.map(Response::new);
        }
        if request.wants_unpaired && request.reader.is_none() {
            return merging::find_unpaired(&self.link, request).await.map(Response::new);
        }
        persons::find(&self.link, request).await.map(Response::new)
    }

    async fn find_name(&self, request: Request<v1::FindNameRequest>) -> RpcResult<v1::FoundName> {
        let tenancy = self.link.api()?.catalogue()?.tenancy;
        let v1::FindNameRequest { rights, name } = request.into_inner();
        let address = tenancy.address_of(&rights.unwrap_or_default(), &name).map_err(refusal)?;
        if let Ok(typed) = placement::PresentityKey::read(&format!("{}@{}", name.trim(), address.domain())) {
            // While billing does not answer, the catalogue decides.
            match self.link.catalogue().refuse_moved(&tenancy, &typed).await {
                Err(status) if status.code() != tonic::Code::Unavailable => return Err(status),
                _ => {}
            }
        }
        Ok(Response::new(v1::FoundName { address: address.to_string() }))
    }

    async fn get_person(&self, request: Request<v1::GetPersonRequest>) -> RpcResult<v1::PersonDetails> {
        persons::details(&self.link, request.into_inner()).await.map(Response::new)
    }

    async fn set_person(&self, request: Request<v1::SetPersonRequest>) -> RpcResult<v1::PersonChanged> {
        let write = checked_write(&self.link, &request)?;
        persons::set(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn renumber_person(&self, request: Request<v1::RenumberRequest>) -> RpcResult<v1::PersonChanged> {
        let write = checked_write(&self.link, &request)?;
        renumbering::renumber(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn merge_people(&self, request: Request<v1::MergeRequest>) -> RpcResult<v1::PeopleMerged> {
        let write = checked_write(&self.link, &request)?;
        merging::merge(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn erase_person(&self, request: Request<v1::GetPersonRequest>) -> RpcResult<v1::PersonErased> {
        let write = checked_write(&self.link, &request)?;
        persons::erase(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn import(&self, request: Request<v1::ImportRequest>) -> RpcResult<ReplyStream<v1::ImportPiece>> {
        let write = checked_write(&self.link, &request)?;
        imports::import(self, write, request.into_inner()).await.map(Response::new)
    }

    async fn find_tenants(&self, request: Request<ConnectorRights>) -> RpcResult<v1::FoundTenants> {
        tenants::find(&self.link, request.get_ref()).map(Response::new)
    }

    async fn set_tenant(&self, request: Request<v1::SetTenantRequest>) -> RpcResult<CatalogueVersion> {
        let write = checked_write(&self.link, &request)?;
        let version = tenants::set(&self.link, &write, request.get_ref()).await?;
        Ok(Response::new(CatalogueVersion { version }))
    }

    async fn follow_domains(
        &self,
        request: Request<v1::FollowDomainsRequest>,
    ) -> RpcResult<ReplyStream<v1::AddedDomains>> {
        let api = self.link.api()?;
        for domain in &request.get_ref().upstream_domains {
            self.link.ruled_domains().relayed.add(domain);
        }
        api.integrations.set_dispatcher_upstreams(&request.get_ref().upstream_domains);
        Ok(Response::new(domains::follow(api)))
    }

    async fn find_passes(&self, request: Request<v1::FindPassesRequest>) -> RpcResult<v1::FoundPasses> {
        let api = self.link.api()?;
        Ok(Response::new(v1::FoundPasses {
            passes: credentials::find(api, &api.catalogue()?.tenancy, request.get_ref())?,
        }))
    }

    async fn add_pass(&self, request: Request<v1::AddPassRequest>) -> RpcResult<v1::PassAdded> {
        // A session is checked against its person or token at each use. A new token would outlast its maker.
        let kind = request.get_ref().pass.as_ref().map(v1::Pass::kind);
        let write = match kind {
            Some(v1::PassKind::Session) => write_of(&request),
            _ => checked_write(&self.link, &request)?,
        };
        credentials::add(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn add_invitations(
        &self,
        request: Request<v1::AddInvitationsRequest>,
    ) -> RpcResult<v1::InvitationsAdded> {
        let write = checked_write(&self.link, &request)?;
        credentials::add_invitations(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn remove_pass(&self, request: Request<v1::RemovePassRequest>) -> RpcResult<v1::PassRemoved> {
        let write = checked_write(&self.link, &request)?;
        credentials::remove(&self.link, &write, request.into_inner()).await.map(Response::new)
    }

    async fn identify(&self, request: Request<v1::IdentifyRequest>) -> RpcResult<v1::Holder> {
        credentials::identify(self.link.api()?, request.get_ref()).map(Response::new)
    }

    async fn find_lists(&self, request: Request<ConnectorRights>) -> RpcResult<v1::FoundLists> {
        let lists = self.link.catalogue().all_lists().await?;
        let covered = lists.iter().filter(|list| catalogue::covers(request.get_ref(), list.domain()));
        Ok(Response::new(v1::FoundLists { addresses: covered.map(ToString::to_string).collect() }))
    }

    async fn reach(&self, request: Request<CatalogueVersion>) -> RpcResult<CatalogueVersion> {
        self.link
            .catalogue()
            .reach(request.get_ref().version)
            .await
            .map(|()| Response::new(request.into_inner()))
    }

    async fn note(&self, request: Request<AuditEntry>) -> RpcResult<CatalogueVersion> {
        let state = self.link.api()?.catalogue()?;
        let version = match state.is_audited {
            true => {
                self.link
                    .catalogue()
                    .change(write_of(&request), Vec::new(), vec![request.into_inner()])
                    .await?
            }
            false => state.tenancy.catalogue.version(),
        };
        Ok(Response::new(CatalogueVersion { version }))
    }

    async fn audit(&self, request: Request<v1::AuditRequest>) -> RpcResult<ReplyStream<v1::AuditPiece>> {
        audit_log::read(&self.link, request.into_inner()).await.map(Response::new)
    }
}
