//! PBXs over gRPC, for the HTTP role: it knows whose token a client has, and this manager which addresses a tenant may use.

mod check;
mod unvouched;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use control_link::{CallKind, CallRefusal};
use document_kinds::DocumentKind;
use metrics::counter;
use pbx::{BadPbx, CallOrder, CheckedPbx, PbxAuthor, PbxSettings, StoredPbx};
use presence_agent::api::BoardReader;
use presence_agent::shard::{Capability, Level, WatcherStatus};
use proto::v1::{
    CallStarted, CheckPbxRequest, ConnectorRights, ListPbxsRequest, Pbx, PbxCheck, PbxLink, PbxList,
    PbxRemoved, RemovePbxRequest, SetPbxRequest, StartCallRequest,
};
use rpc::v1::pbxs_server::Pbxs;
use rpc::{RpcResult, refused};
use sip::PbxKind;
use subscription_manager::metrics::FULL;
use subscription_manager::office::{ApiLink, ReaderViews, addresses, audit, checked_write};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};

use self::check::PbxChecker;
use self::unvouched::UnvouchedUsers;
use crate::links::integrations::{Integration, LocatedPbx};
use crate::links::pbxs::names_in;
use crate::links::requests::{JobRequest, PbxHealth};
use crate::state::{OfficeApi, OfficeLink};
use crate::writes::conditions::{catch_up_integrations, change_integration, time_left};
use crate::writes::demo;

pub struct PbxsService {
    link: OfficeLink,
    checker: PbxChecker,
    unvouched: UnvouchedUsers,
}

impl Pbxs for PbxsService {
    async fn list(&self, request: Request<ListPbxsRequest>) -> RpcResult<PbxList> {
        let ListPbxsRequest { rights, domain, wants_unvouched } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let only = (!domain.is_empty()).then(|| opened(&rights, &domain)).transpose()?;
        catch_up_integrations(&self.link).await?;
        let groups = self.link.ask_all_jobs(JobRequest::PbxHealth).await;
        let unvouched =
            if wants_unvouched { self.unvouched.of(&self.link, api, &rights).await } else { Vec::new() };
        let entries = api.integrations.entries();
        let is_listed = |domain: &String| {
            // The entry of a switch names the domains of other tenants.
            let is_shared = entries.pbx(domain).is_some_and(|pbx| pbx.has_several_domains());
            let is_own =
                rights.domains.contains(domain) && !entries.pbxs.is_in_settings(domain) && !is_shared;
            only.as_ref().is_none_or(|only| only == domain)
                && catalogue::covers(&rights, domain)
                && (rights.is_operator || is_own)
        };
        // API servers search the list by domain.
        let sorted: BTreeMap<_, _> = entries.pbxs.iter().filter(|(domain, _)| is_listed(domain)).collect();
        let pbxs = sorted.into_iter().map(|(domain, entry)| listed(api, domain, entry, &groups));
        let is_locked = api.locks_entries_for(&rights);
        let pbxs = pbxs.map(|pbx| Pbx { is_locked: is_locked && pbx.by_operator, ..pbx });
        let has_demo = only.as_ref().is_some_and(|domain| demo::is_open_in(api, domain));
        Ok(Response::new(PbxList {
            pbxs: pbxs.collect(),
            groups: api.demux.ids().len() as u32,
            has_demo,
            unvouched,
        }))
    }

    async fn set(&self, request: Request<SetPbxRequest>) -> RpcResult<Pbx> {
        let write = checked_write(&self.link, &request)?;
        let SetPbxRequest { rights, domain, settings } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let domain = opened(&rights, &domain)?;
        check_settable(api, &domain)?;
        let kind = self.proposed_kind(api, &rights, &domain, &settings).await;
        let _turn = api.integrations.turn.lock().await;
        let replace = |before: &Bytes| {
            let (mut stored, _) = planned(api, &rights, &domain, &settings, before)?;
            if let Some(kind) = kind {
                stored.propose_kind(kind);
            }
            let document = stored.document();
            if document.len() > DocumentKind::Pbx.max_bytes() {
                let error = format!("the settings have more than {} bytes", DocumentKind::Pbx.max_bytes());
                return Err(refused(
                    Code::InvalidArgument,
                    error,
                    "shorten `always`, where watched names need no entry, or write \"*\" in `domains`",
                ));
            }
            let added = api.integrations.entries().pbxs.added_count();
            if before.is_empty() && added >= api.integrations.pbx_settings().limits.stored {
                counter!(FULL, "bound" => "pbxs").increment(1);
                let hint = "remove one, or ask the operator to raise `limits.pbxs`";
                return Err(refused(Code::FailedPrecondition, "the limit of PBXs is reached", hint));
            }
            Ok(document.into())
        };
        let (revision, document) = change_integration(
            &self.link,
            &document_kinds::pbx_key(&domain),
            DocumentKind::Pbx,
            write,
            replace,
        )
        .await?;
        let stored = StoredPbx::read(&document).ok_or_else(|| Status::internal("the PBX cannot be read"))?;
        Ok(Response::new(Pbx { revision, ..shown(&stored.settings()) }))
    }

    async fn remove(&self, request: Request<RemovePbxRequest>) -> RpcResult<PbxRemoved> {
        let write = checked_write(&self.link, &request)?;
        let RemovePbxRequest { rights, domain } = request.into_inner();
        let rights = rights.unwrap_or_default();
        let api = self.link.api()?;
        let domain = opened(&rights, &domain)?;
        // The background task may not have blocked all demo accounts yet, and it blocks none after the last PBX is removed.
        demo::end(&self.link).await?;
        let remove = |stored: &Bytes| {
            if stored.is_empty() {
                refuse_if_in_file(api, &domain)?;
                return Err(no_pbx(&domain));
            }
            // A tenant may be unable to enter it again.
            if !rights.is_operator && StoredPbx::read(stored).is_some_and(|stored| stored.by_operator()) {
                return Err(of_operator("ask the operator to remove it"));
            }
            Ok(Bytes::new())
        };
        change_integration(&self.link, &document_kinds::pbx_key(&domain), DocumentKind::Pbx, write, remove)
            .await?;
        Ok(Response::new(PbxRemoved {}))
    }

    async fn check(&self, request: Request<CheckPbxRequest>) -> RpcResult<PbxCheck> {
        let CheckPbxRequest { rights, domain, settings } = request.into_inner();
        let api = self.link.api()?;
        let rights = rights.unwrap_or_default();
        let domain = opened(&rights, &domain)?;
        if api.system.leading().is_none() {
            return Err(rpc::retry_soon("only the leader checks PBXs"));
        }
        catch_up_integrations(&self.link).await?;
        let pbx = if settings.is_empty() {
            present_pbx(api, &rights, &domain)?
        } else {
            check_settable(api, &domain)?;
            Arc::new(planned(api, &rights, &domain, &settings, &stored_document(api, &domain))?.1)
        };
        self.checker.check(&self.link, pbx).await.map(Response::new)
    }

    async fn start_call(&self, request: Request<StartCallRequest>) -> RpcResult<CallStarted> {
        let api = self.link.api()?;
        api.integrations.egress.check()?;
        let write = checked_write(&self.link, &request)?;
        let deadline = Instant::now() + time_left(&write, api).unwrap_or_default();
        let StartCallRequest { user, number, is_pickup } = request.into_inner();
        let resolved =
            self.link.resolve(addresses::presentity(&user, &api.domains()?).map_err(rpc::invalid)?).await?;
        api.known_catalogue()
            .check_active(resolved.main.domain())
            .map_err(subscription_manager::office::refusal)?;
        if resolved.is_denied {
            let error = format!("billing refuses {}, or has no such account", resolved.main.uri());
            return Err(refused(Code::PermissionDenied, error, "only the users of accounts start calls"));
        }
        let group = api.demux.group_of(&resolved.main);
        let domain = resolved.main.domain().to_owned();
        let picked = addresses::presentity(&format!("sip:{}@{domain}", number.trim()), &api.domains()?)
            .ok()
            .filter(|_| is_pickup);
        let views = ReaderViews {
            link: ApiLink::clone(&self.link),
            reader: BoardReader::User(resolved.main.clone()),
        };
        if let Some(picked) = picked
            && views.view(picked.clone()).await?.0 != WatcherStatus::Active
        {
            let error = reasons::not_watching(&resolved.main.uri(), &picked.uri());
            return Err(refused(
                Code::PermissionDenied,
                error,
                "users pick up only the calls of those whom they may watch",
            ));
        }
        let entry = proto::v1::AuditEntry {
            what: if is_pickup { "call picked up" } else { "call started" }.to_owned(),
            whom: resolved.main.to_string(),
            detail: number.clone(),
            domain: domain.clone(),
            ..write.audit_entry()
        };
        let names = names_in(&domain, &[&[resolved.main], &*resolved.addresses].concat());
        let kind = if is_pickup { CallKind::PickUp } else { CallKind::Dial };
        let (reply, answer) = oneshot::channel();
        let order = CallOrder { names, kind, number, deadline, reply };
        if api.demux.driver(group).is_none()
            || !self.link.ask_jobs(group, |is_taken| JobRequest::Call(domain, order, is_taken)).await?
        {
            return Err(Status::aborted("this manager does not lead the group of the user"));
        }
        let is_audited = api.catalogue.borrow().as_ref().is_some_and(|state| state.audits_calls);
        let link = self.link.clone();
        // A client that closes its connection must not keep its call out of the audit log.
        let started = runtime::spawn(async move {
            let answer = answer.await.map_err(|_| rpc::status(Code::DeadlineExceeded, reasons::pbx_silent()));
            let started = answer.and_then(|answer| answer.map_err(call_refused));
            let is_refused = started.as_ref().is_err_and(|status| status.code() != Code::DeadlineExceeded);
            if is_audited && !is_refused {
                runtime::spawn(audit::note(ApiLink::clone(&link), entry));
            }
            started
        });
        started.await.map_err(|error| Status::internal(error.to_string()))??;
        Ok(Response::new(CallStarted {}))
    }
}

impl PbxsService {
    pub fn new(link: OfficeLink) -> PbxsService {
        PbxsService { link, checker: PbxChecker::default(), unvouched: UnvouchedUsers::default() }
    }

    /// Returns the kind for an upstream whose settings state none: the kind that its server has had, or else the detected kind.
    async fn proposed_kind(
        &self,
        api: &OfficeApi,
        rights: &ConnectorRights,
        domain: &str,
        sent: &[u8],
    ) -> Option<PbxKind> {
        let (_, pbx) = planned(api, rights, domain, sent, &stored_document(api, domain)).ok()?;
        if !pbx.settings.upstream || pbx.kind.is_some() {
            return None;
        }
        let entries = api.integrations.entries();
        let present = entries.located(domain).filter(|present| present.checked.server == pbx.server);
        match present.and_then(|present| present.kind) {
            Some(kind) => Some(kind),
            None => self.checker.propose_kind(api, &pbx).await,
        }
    }
}

/// Returns the entry that a client's settings make of the document `before`. A check and a write decide by the same rules.
fn planned(
    api: &OfficeApi,
    rights: &ConnectorRights,
    domain: &str,
    sent: &[u8],
    before: &[u8],
) -> Result<(StoredPbx, CheckedPbx), Status> {
    let entries = api.integrations.entries();
    let before = StoredPbx::read(before);
    let acts_as_operator =
        rights.is_operator || before.as_ref().is_some_and(|before| before.is_delegated_change(sent));
    let author = if acts_as_operator { PbxAuthor::Operator } else { PbxAuthor::Tenant };
    // A tenant's entry would take the calls of its phones away from the operator's PBX.
    let present =
        before.as_ref().map(StoredPbx::settings).or_else(|| Some(entries.pbx(domain)?.settings.clone()));
    let is_locked = api.locks_entries_for(rights) && before.as_ref().is_some_and(StoredPbx::by_operator);
    if !acts_as_operator
        && (is_locked || present.is_some_and(|present| present.field_for_operators().is_some()))
    {
        return Err(of_operator("ask the operator for the change"));
    }
    let refusal = |bad| bad_request(&bad, author);
    let stored = StoredPbx::new(domain, sent, before.as_ref(), author).map_err(refusal)?;
    let pbx = api.integrations.pbx_settings().check(&stored).map_err(refusal)?;
    // A manager of 0.5.0 could not read the entry, and would stop using the PBX.
    let needs_level_6 = pbx.settings.delegated || pbx.settings.imports_people;
    if needs_level_6 && !Level::new(api.topology.borrow().level).has(Capability::DelegatedPbxs) {
        let error = "`delegated` and `imports_people` need all managers to be upgraded";
        return Err(refused(
            Code::FailedPrecondition,
            error,
            "repeat this after `vedette ctl upgrade finish`",
        ));
    }
    if pbx_of_flag(api, domain).is_some_and(|of_flag| !of_flag.is_completed_by(&pbx)) {
        let error = format!("the PBX of {domain} is set by --pbx, which wins");
        let hint = "keep its `server`, `kind`, `upstream`, `vouches` and `domains`, or start the managers without the flag";
        return Err(refused(Code::FailedPrecondition, error, hint));
    }
    let served = api.domains()?;
    if let Some(foreign) = pbx.settings.named_domains().find(|domain| !served.contains(domain)) {
        let error = format!("`domains`: {foreign:?} is not served here");
        return Err(refused(Code::InvalidArgument, error, "add it to a tenant first"));
    }
    pbx.check_domains(entries.usable_pbxs().map(|other| &other.checked.settings)).map_err(refusal)?;
    Ok((stored, pbx))
}

/// Returns the PBX that serves a domain, for a check. A tenant uses the operator's passwords and networks only if the entry is delegated.
fn present_pbx(api: &OfficeApi, rights: &ConnectorRights, domain: &str) -> Result<Arc<CheckedPbx>, Status> {
    let entries = api.integrations.entries();
    if let Some(Integration { runnable: Err(problem), .. }) = entries.pbxs.get(domain) {
        let error = format!("the PBX of {domain} is not used: {problem}");
        return Err(refused(Code::FailedPrecondition, error, "correct its settings"));
    }
    let pbx = entries.pbx(domain).ok_or_else(|| no_pbx(domain))?;
    if !rights.is_operator && pbx.guard.is_none() && !pbx.settings.delegated {
        return Err(of_operator("ask the operator to check it"));
    }
    Ok(pbx)
}

fn pbx_of_flag(api: &OfficeApi, domain: &str) -> Option<Arc<CheckedPbx>> {
    api.integrations.pbx_settings().in_file().get(domain).filter(|pbx| pbx.settings.is_of_flag).cloned()
}

fn stored_document(api: &OfficeApi, domain: &str) -> Bytes {
    api.integrations.entries().pbxs.stored.get(domain).map(|entry| entry.document.clone()).unwrap_or_default()
}

fn check_settable(api: &OfficeApi, domain: &str) -> Result<(), Status> {
    if pbx_of_flag(api, domain).is_none() {
        refuse_if_in_file(api, domain)?;
    }
    if !api.domains()?.contains(domain) {
        return Err(Status::invalid_argument(format!(
            "`domain`: {domain:?} is not served here; use one of `domains`"
        )));
    }
    Ok(())
}

fn of_operator(hint: &'static str) -> Status {
    refused(Code::PermissionDenied, "the operator has entered this PBX", hint)
}

fn no_pbx(domain: &str) -> Status {
    refused(Code::NotFound, format!("{domain:?} has no PBX"), reasons::list_pbxs())
}

/// Returns the domain as it is stored, if the rights cover it.
fn opened(rights: &ConnectorRights, domain: &str) -> Result<String, Status> {
    let domain = connectors::normalized(domain.trim_start_matches('@'));
    match catalogue::covers(rights, &domain) {
        true => Ok(domain),
        false => Err(refused(
            Code::PermissionDenied,
            format!("{domain:?} is no domain of this token"),
            "use a domain of the token",
        )),
    }
}

fn refuse_if_in_file(api: &OfficeApi, domain: &str) -> Result<(), Status> {
    if api.integrations.entries().pbxs.is_in_settings(domain) {
        let error = format!("the PBX of {domain} is in the settings file of the managers, which wins");
        return Err(refused(
            Code::FailedPrecondition,
            error,
            "the operator changes or removes it there, or removes --pbx",
        ));
    }
    Ok(())
}

fn listed(api: &OfficeApi, domain: &str, entry: &Integration<LocatedPbx>, groups: &[PbxHealth]) -> Pbx {
    let stored = StoredPbx::read(&entry.document);
    let mut pbx = match (&entry.runnable, &stored) {
        (Ok(located), _) => Pbx {
            kind: located.kind.map_or("", PbxKind::name).to_owned(),
            ..shown(&located.checked.settings)
        },
        (Err(_), Some(stored)) => shown(&stored.settings()),
        (Err(_), None) => shown(&PbxSettings { domain: domain.to_owned(), ..PbxSettings::default() }),
    };
    let tenancy = api.known_catalogue();
    let problem = match &entry.runnable {
        Ok(_)
            if tenancy.is_suspended(domain) && entry.domains().all(|domain| tenancy.is_suspended(domain)) =>
        {
            reasons::customer_suspended().to_string()
        }
        Ok(_) => String::new(),
        Err(problem) => problem.clone(),
    };
    for health in groups {
        for (sum, link) in [&mut pbx.sip, &mut pbx.ami].into_iter().zip(&links_of_group(entry, health)) {
            sum.iter_mut().for_each(|sum| sum.add(link));
        }
    }
    if let Some(control) = pbx.ami.as_mut().filter(|control| control.error.is_empty()) {
        let failures = api.import_failures.lock();
        control.error = entry.domains().find_map(|domain| failures.get(domain)).cloned().unwrap_or_default();
    }
    let by_operator = stored.is_some_and(|stored| stored.by_operator());
    let revision =
        api.integrations.revision(&document_kinds::pbx_key(domain), DocumentKind::Pbx, &entry.document);
    Pbx { is_in_file: entry.document.is_empty(), by_operator, problem, revision, ..pbx }
}

/// Returns the SIP link and the control link of one group, over all domains of a PBX. The group counts once.
fn links_of_group(entry: &Integration<LocatedPbx>, health: &PbxHealth) -> [PbxLink; 2] {
    let mut sums = <[PbxLink; 2]>::default();
    for links in entry.domains().filter_map(|domain| health.get(domain)) {
        sums.iter_mut().zip(links).for_each(|(sum, link)| sum.add(link));
    }
    sums.map(|sum| PbxLink { up: (sum.up > 0 && sum.down == 0).into(), down: sum.down.min(1), ..sum })
}

fn shown(settings: &PbxSettings) -> Pbx {
    Pbx {
        domain: settings.domain.clone(),
        settings: serde_json::to_vec(settings).unwrap_or_default().into(),
        kind: settings.kind.clone().unwrap_or_default(),
        sip: settings.is_subscribed().then(PbxLink::default),
        ami: settings.control_server().map(|_| PbxLink::default()),
        is_upstream: settings.upstream,
        ..Pbx::default()
    }
}

fn bad_request(bad: &BadPbx, author: PbxAuthor) -> Status {
    let hint = match (bad, author) {
        (BadPbx::Invalid(_), _) => return rpc::invalid(bad.reason()),
        (BadPbx::ForOperators(_), PbxAuthor::Tenant) => {
            return refused(Code::PermissionDenied, bad.reason(), "leave it out, or ask the operator");
        }
        (BadPbx::ForOperators(_), PbxAuthor::Operator) => "a tenant has entered this PBX; remove it first",
        (BadPbx::Private(..), PbxAuthor::Tenant) => {
            "use another one, or ask the operator to add its network to `pbx_networks` of the tenant in the settings file"
        }
        (BadPbx::Private(..), PbxAuthor::Operator) => {
            "a tenant has entered this PBX; remove it first, or add the network to `pbx_networks` of the tenant"
        }
    };
    refused(Code::InvalidArgument, bad.reason(), hint)
}

fn call_refused(refusal: CallRefusal) -> Status {
    let (code, hint) = match refusal {
        CallRefusal::Disabled | CallRefusal::PickupDisabled => {
            (Code::FailedPrecondition, reasons::enable_calls())
        }
        CallRefusal::BadNumber | CallRefusal::UnclearNumber(_) => {
            (Code::InvalidArgument, "send the number as the phone would dial it".into())
        }
        CallRefusal::NotAllowed(_) => (Code::PermissionDenied, reasons::dial_or_add()),
        CallRefusal::NoExtension => (Code::FailedPrecondition, reasons::call_alias()),
        CallRefusal::TooOften(_) => {
            counter!(FULL, "bound" => "pbx_calls").increment(1);
            (Code::ResourceExhausted, reasons::wait())
        }
        CallRefusal::NotConnected => {
            (Code::Unavailable, "no call was started; `GET /v1/pbxs` shows the state of the PBX".into())
        }
        CallRefusal::Refused(_) => (Code::FailedPrecondition, reasons::call_rights()),
    };
    let mut status = refused(code, refusal.reason(), hint);
    if let CallRefusal::TooOften(seconds) = refusal {
        status.metadata_mut().insert("vedette-retry-after", seconds.into());
    }
    status
}
