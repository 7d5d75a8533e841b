//! PBXs over gRPC, for the HTTP role: it knows whose token a client has, and this manager which addresses a tenant may use.

use std::collections::BTreeMap;

use ami::{CallKind, CallRefusal};
use bytes::Bytes;
use facts::Fact;
use futures_util::future::join_all;
use metrics::counter;
use pbx::{BadPbx, CallOrder, PbxAuthor, PbxSettings, StoredPbx};
use presence_agent::api::BoardReader;
use presence_agent::api::{ApiReply, Write};
use presence_agent::shard::{Capability, Level, WatcherStatus};
use proto::v1::pbxs_server::Pbxs;
use proto::v1::{
    CallStarted, ConnectorRights, ListPbxsRequest, Pbx, PbxLink, PbxList, PbxRemoved, RemovePbxRequest,
    SetPbxRequest, StartCallRequest,
};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};

use crate::groups::addresses;
use crate::groups::api_link::{Api, ApiLink, failure, refused};
use crate::groups::documents;
use crate::links::integrations::{Integration, LocatedPbx};
use crate::links::pbxs::names_in;
use crate::metrics::FULL;
use crate::routing::input::{Input, PbxHealth};
use crate::services::views::ReaderViews;
use crate::services::writes::{checked_write, time_left};

pub struct PbxsService {
    pub link: ApiLink,
}

#[tonic::async_trait]
impl Pbxs for PbxsService {
    async fn list(&self, request: Request<ListPbxsRequest>) -> Result<Response<PbxList>, Status> {
        let ListPbxsRequest { rights, domain } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let only = (!domain.is_empty()).then(|| opened(&rights, &domain)).transpose()?;
        documents::catch_up_integrations(&self.link).await?;
        let groups =
            join_all(api.demux.ids().into_iter().map(|group| self.link.ask(group, Input::PbxHealth))).await;
        let groups: Vec<_> = groups.into_iter().flatten().collect();
        let entries = api.integrations.entries();
        let is_listed = |domain: &String| {
            let is_own = rights.domains.contains(domain) && !entries.pbxs.is_in_settings(domain);
            only.as_ref().is_none_or(|only| only == domain) && (rights.is_operator || is_own)
        };
        // API servers search the list by domain.
        let sorted: BTreeMap<_, _> = entries.pbxs.iter().filter(|(domain, _)| is_listed(domain)).collect();
        let pbxs = sorted.into_iter().map(|(domain, entry)| listed(domain, entry, &groups, has_level(api)));
        Ok(Response::new(PbxList { pbxs: pbxs.collect(), groups: api.demux.ids().len() as u32 }))
    }

    async fn set(&self, request: Request<SetPbxRequest>) -> Result<Response<Pbx>, Status> {
        let write = checked_write(&self.link, &request)?;
        let SetPbxRequest { rights, domain, settings } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let domain = opened(&rights, &domain)?;
        if !has_level(api) {
            return Err(failure(ApiReply::NeedsLevel(Capability::PbxSources.level())));
        }
        refuse_if_in_file(api, &domain)?;
        if !api.domains()?.contains(&domain) {
            return Err(Status::invalid_argument(format!(
                "`domain`: {domain:?} is not served here; use one of `domains`"
            )));
        }
        let author = if rights.is_operator { PbxAuthor::Operator } else { PbxAuthor::Tenant };
        let _turn = api.integrations.turn.lock().await;
        let replace = |before: &Bytes| {
            let stored = StoredPbx::new(&domain, &settings, StoredPbx::read(before).as_ref(), author);
            let document = stored
                .and_then(|stored| api.integrations.pbx_settings.check(&stored).map(|_| stored.document()));
            let document = document.map_err(|bad| bad_request(&bad, author))?;
            if document.len() > Fact::Pbx.max_bytes() {
                let error = format!("the settings have more than {} bytes", Fact::Pbx.max_bytes());
                return Err(refused(
                    Code::InvalidArgument,
                    error,
                    "shorten `always`; watched names need no entry there",
                ));
            }
            let added = api.integrations.entries().pbxs.added().count();
            if before.is_empty() && added >= api.integrations.pbx_settings.limits.stored {
                counter!(FULL, "bound" => "pbxs").increment(1);
                let hint = "remove one, or ask the operator to raise `limits.pbxs`";
                return Err(refused(Code::FailedPrecondition, "the limit of PBXs is reached".into(), hint));
            }
            Ok(document.into())
        };
        let document = self.change_pbx(&domain, write, replace).await?;
        let stored = StoredPbx::read(&document).ok_or_else(|| Status::internal("the PBX cannot be read"))?;
        Ok(Response::new(shown(&stored.settings())))
    }

    async fn remove(&self, request: Request<RemovePbxRequest>) -> Result<Response<PbxRemoved>, Status> {
        let write = checked_write(&self.link, &request)?;
        let RemovePbxRequest { rights, domain } = request.into_inner();
        let rights = rights.unwrap_or_default();
        let api = self.link.api()?;
        let domain = opened(&rights, &domain)?;
        let remove = |stored: &Bytes| {
            if stored.is_empty() {
                refuse_if_in_file(api, &domain)?;
                return Err(refused(
                    Code::NotFound,
                    format!("{domain:?} has no PBX"),
                    "`GET /v1/pbxs` lists them",
                ));
            }
            // A tenant may be unable to enter it again.
            if !rights.is_operator && StoredPbx::read(stored).is_some_and(|stored| stored.by_operator()) {
                return Err(refused(
                    Code::PermissionDenied,
                    "the operator has entered this PBX".into(),
                    "ask the operator to remove it",
                ));
            }
            Ok(Bytes::new())
        };
        self.change_pbx(&domain, write, remove).await?;
        Ok(Response::new(PbxRemoved {}))
    }

    async fn start_call(&self, request: Request<StartCallRequest>) -> Result<Response<CallStarted>, Status> {
        let api = self.link.api()?;
        let deadline =
            Instant::now() + time_left(&checked_write(&self.link, &request)?, api).unwrap_or_default();
        let StartCallRequest { user, number, is_pickup } = request.into_inner();
        let resolved = self
            .link
            .resolve(addresses::presentity(&user, &api.domains()?).map_err(Status::invalid_argument)?)
            .await?;
        if resolved.is_denied {
            let error = format!("billing refuses {}, or has no such account", resolved.main.uri());
            return Err(refused(Code::PermissionDenied, error, "only the users of accounts start calls"));
        }
        let group = api.demux.group_of(&resolved.main);
        let domain = resolved.main.domain().to_owned();
        let picked = addresses::presentity(&format!("sip:{}@{domain}", number.trim()), &api.domains()?)
            .ok()
            .filter(|_| is_pickup);
        let views = ReaderViews { link: self.link.clone(), reader: BoardReader::User(resolved.main.clone()) };
        if let Some(picked) = picked
            && views.view(picked.clone()).await?.0 != WatcherStatus::Active
        {
            let error = format!("{} may not watch {}", resolved.main.uri(), picked.uri());
            return Err(refused(
                Code::PermissionDenied,
                error,
                "users pick up only the calls of those whom they may watch",
            ));
        }
        let names = names_in(&domain, &[&[resolved.main], &*resolved.addresses].concat());
        let kind = if is_pickup { CallKind::PickUp } else { CallKind::Dial };
        let (reply, answer) = oneshot::channel();
        let order = CallOrder { names, kind, number, deadline, reply };
        if api.demux.driver(group).is_none()
            || !self.link.ask(group, |is_taken| Input::Call(domain, order, is_taken)).await?
        {
            return Err(Status::aborted("this manager does not lead the group of the user"));
        }
        let answer = answer.await.map_err(|_| Status::deadline_exceeded("the PBX did not answer"))?;
        answer.map(|()| Response::new(CallStarted {})).map_err(call_refused)
    }
}

impl PbxsService {
    async fn change_pbx(
        &self,
        domain: &str,
        write: Write,
        change: impl Fn(&Bytes) -> Result<Bytes, Status>,
    ) -> Result<Bytes, Status> {
        let key = facts::pbx_key(domain);
        let group = documents::group_of(self.link.api()?, &key, Fact::Pbx);
        Ok(self.link.change_document(group, &key, Fact::Pbx, write, |stored, _| change(stored)).await?.1)
    }
}

/// Returns the domain as it is stored, if the rights cover it.
fn opened(rights: &ConnectorRights, domain: &str) -> Result<String, Status> {
    let domain = connectors::normalized(domain.trim_start_matches('@'));
    match rights.is_operator || rights.domains.contains(&domain) {
        true => Ok(domain),
        false => Err(refused(
            Code::PermissionDenied,
            format!("{domain:?} is no domain of this token"),
            "use a domain of the token",
        )),
    }
}

fn has_level(api: &Api) -> bool {
    Level::new(api.topology.borrow().level).has(Capability::PbxSources)
}

fn refuse_if_in_file(api: &Api, domain: &str) -> Result<(), Status> {
    if api.integrations.entries().pbxs.is_in_settings(domain) {
        let error = format!("the PBX of {domain} is in the settings file of the managers, which wins");
        return Err(refused(Code::FailedPrecondition, error, "the operator changes or removes it there"));
    }
    Ok(())
}

fn listed(domain: &str, entry: &Integration<LocatedPbx>, groups: &[PbxHealth], has_level: bool) -> Pbx {
    let stored = StoredPbx::read(&entry.document);
    let mut pbx = match (&entry.runnable, &stored) {
        (Ok(located), _) => shown(&located.checked.settings),
        (Err(_), Some(stored)) => shown(&stored.settings()),
        (Err(_), None) => shown(&PbxSettings { domain: domain.to_owned(), ..PbxSettings::default() }),
    };
    let problem = match &entry.runnable {
        Ok(_) if has_level => String::new(),
        Ok(_) => "it needs level 3; finish the upgrade with `vedette ctl upgrade finish`".to_owned(),
        Err(problem) => problem.clone(),
    };
    for of_group in groups.iter().filter_map(|health| health.get(domain)) {
        for (sum, link) in [&mut pbx.sip, &mut pbx.ami].into_iter().zip(of_group) {
            sum.iter_mut().for_each(|sum| sum.add(link));
        }
    }
    let by_operator = stored.is_some_and(|stored| stored.by_operator());
    Pbx { is_in_file: entry.document.is_empty(), by_operator, problem, ..pbx }
}

fn shown(settings: &PbxSettings) -> Pbx {
    Pbx {
        domain: settings.domain.clone(),
        settings: serde_json::to_vec(settings).unwrap_or_default().into(),
        sip: settings.server.as_ref().map(|_| PbxLink::default()),
        ami: settings.ami.as_ref().map(|_| PbxLink::default()),
        ..Pbx::default()
    }
}

fn bad_request(bad: &BadPbx, author: PbxAuthor) -> Status {
    let hint = match (bad, author) {
        (BadPbx::Invalid(_), _) => return Status::invalid_argument(bad.to_string()),
        (BadPbx::Private(..), PbxAuthor::Tenant) => {
            "use another one, or ask the operator to add its network to `pbx_networks` of the tenant"
        }
        (BadPbx::Private(..), PbxAuthor::Operator) => {
            "a tenant has entered this PBX; remove it first, or add the network to `pbx_networks` of the tenant"
        }
    };
    refused(Code::InvalidArgument, bad.to_string(), hint)
}

fn call_refused(refusal: CallRefusal) -> Status {
    let (code, hint) = match refusal {
        CallRefusal::Disabled | CallRefusal::PickupDisabled => {
            (Code::FailedPrecondition, "enable it in the settings of the PBX")
        }
        CallRefusal::BadNumber | CallRefusal::UnclearNumber(_) => {
            (Code::InvalidArgument, "send the number as the phone would dial it")
        }
        CallRefusal::NotAllowed(_) => (Code::PermissionDenied, "dial it at the phone, or have it added"),
        CallRefusal::NoExtension => {
            (Code::FailedPrecondition, "give the account the extension as an alias, and check `ami.contexts`")
        }
        CallRefusal::TooOften(_) => {
            counter!(FULL, "bound" => "pbx_calls").increment(1);
            (Code::ResourceExhausted, "wait, then send it again")
        }
        CallRefusal::NotConnected => {
            (Code::Unavailable, "no call was started; `GET /v1/pbxs` shows the state of the PBX")
        }
        CallRefusal::Refused(_) => {
            (Code::FailedPrecondition, "check `ami.calls`, and that the AMI user has `write = originate`")
        }
    };
    let mut status = refused(code, refusal.to_string(), hint);
    if let CallRefusal::TooOften(seconds) = refusal {
        status.metadata_mut().insert("vedette-retry-after", seconds.into());
    }
    status
}
