//! The parts of a write that only the office's services need: its time, its condition, and the documents of connectors and PBXs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use catalogue::BadChangeKind;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence_agent::api::{ApiReply, CatalogueState, Cause, SetDocument, Write};
use proto::UnmetCondition;
use proto::v1::ConnectorRights;
use rpc::RefusalCause;
use subscription_manager::office::{documents, failure, refusal};
use tokio::time::timeout;
use tonic::Status;
use tracing::debug;

use crate::state::{OfficeApi, OfficeLink};

/// How long a listing waits for the changes that other managers have acknowledged.
const CATCH_UP: Duration = Duration::from_millis(500);
/// How long it waits for the move to the catalogue, which follows the first start of a cluster or its restore.
const MOVE_TIMEOUT: Duration = Duration::from_millis(1_200);

/// Lets the administrators of the writer's tenant read the audit entry of something that has no domain.
pub fn for_tenant(mut write: Write, rights: Option<&ConnectorRights>) -> Write {
    if let Some(actor) = &mut write.actor
        && let Some(domain) = rights.and_then(|rights| rights.domains.first())
    {
        Arc::make_mut(actor).domain.clone_from(domain);
    }
    write
}

/// Returns the time until the deadline; `None` if the write has no deadline.
pub fn time_left(write: &Write, api: &OfficeApi) -> Option<Duration> {
    Some(Duration::from_millis(write.deadline?.0.saturating_sub(api.system.now().log)))
}

/// Changes the document of a connector or a PBX if the condition of the write holds. Returns the new revision and document.
///
/// `change` makes the new document from the present document, again if another change came between. Its refusals come before the
/// condition, which would otherwise tell a client about the entries of other tenants.
pub async fn change_integration(
    link: &OfficeLink,
    key: &PresentityKey,
    kind: DocumentKind,
    write: Write,
    change: impl Fn(&Bytes) -> Result<Bytes, Status>,
) -> Result<(String, Bytes), Status> {
    let group = documents::group_of(link.api()?, key, kind);
    let conditional = |stored: &Bytes, position: Position| -> Result<Bytes, Status> {
        let document = change(stored)?;
        check_revision(&write, "the entry", (!stored.is_empty()).then_some(position))?;
        Ok(document)
    };
    let unmet = match link.change_document(group, key, kind, write.clone(), conditional).await {
        Ok((position, document)) => return Ok((position.to_string(), document)),
        Err(status) if RefusalCause::Condition.is_cause_of(&status) && write.idempotency_key.is_some() => {
            status
        }
        Err(status) => return Err(status),
    };
    // The first attempt of this write may have made its own condition false. The log checks the idempotency key before the position. No
    // document has this content or this position, so the command changes nothing, and succeeds only as a repeat.
    let outdated = SetDocument {
        key: key.clone(),
        kind,
        document: Bytes::from_static(b"{}"),
        replaces: Position(u64::MAX),
        write,
    };
    match documents::store(link, group, outdated).await? {
        ApiReply::Done(_) => debug!(%key, "A write with a false condition is the repeat of a stored write"),
        _ => return Err(unmet),
    }
    let (stored, position) = link.document(group, key.clone(), kind).await?;
    let document = change(&stored)?;
    // The client must not get the revision of a later document, which it could then replace unread.
    Ok((if document == stored { position.to_string() } else { String::new() }, document))
}

/// Compares the condition of a write with the revision of a thing, which is `None` if the thing does not exist.
pub fn check_revision(
    write: &Write,
    thing: &str,
    revision: Option<impl std::fmt::Display>,
) -> Result<(), Status> {
    write.condition.check(revision).map_err(|unmet| {
        refusal(BadChangeKind::ConditionUnmet.because(unmet.reason(thing), UnmetCondition::REMEDY))
    })
}

/// Waits until this manager knows all acknowledged connectors and PBXs. Without a majority the last known ones count; UNAVAILABLE if some
/// have not moved to the catalogue.
pub async fn catch_up_integrations(link: &OfficeLink) -> Result<(), Status> {
    let api = link.api()?;
    let mut catalogue = api.catalogue.clone();
    let is_complete = |state: &CatalogueState| state.tenancy.catalogue.documents().unmoved_slots() == 0;
    let moved = catalogue.wait_for(|state| state.as_ref().is_some_and(is_complete));
    if !timeout(MOVE_TIMEOUT, moved).await.is_ok_and(|moved| moved.is_ok()) {
        return Err(failure(ApiReply::Unavailable(Cause::NoMajority)));
    }
    let _ = timeout(CATCH_UP, link.catch_up(api.home())).await;
    Ok(())
}
