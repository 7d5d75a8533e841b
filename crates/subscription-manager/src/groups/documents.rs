//! Finds the group that stores a document: that of its key, or that of the catalogue.

use std::collections::BTreeSet;
use std::time::Duration;

use document_kinds::DocumentKind;
use placement::{GroupId, PresentityKey, Slot};
use presence_agent::api::{ApiReply, ApiRequest, CatalogueState, Cause, SetDocument};
use presence_agent::shard::CommandRefusal;
use tokio::time::timeout;
use tonic::Status;
use tracing::debug;

use crate::groups::api_link::{Api, ApiLink, failure};

/// How long a listing waits for the changes that other managers have acknowledged.
const CATCH_UP: Duration = Duration::from_millis(500);
/// How long it waits for the move to the catalogue, which follows the first start of a cluster or its restore.
const MOVE_TIMEOUT: Duration = Duration::from_millis(1_200);

pub fn group_of(api: &Api, key: &PresentityKey, kind: DocumentKind) -> GroupId {
    if has_moved(api, key, kind) { api.home() } else { api.demux.group_of(key) }
}

/// Stores a document in the place that counts. `group` is the group from which the replaced document was read.
pub async fn store(link: &ApiLink, group: GroupId, change: SetDocument) -> Result<ApiReply, Status> {
    let api = link.api()?;
    if !has_moved(api, &change.key, change.kind) {
        match link.call(group, ApiRequest::SetDocument(change.clone())).await? {
            ApiReply::Refused(CommandRefusal::Frozen) => {
                debug!(%group, key = %change.key, "The change of a frozen document is passed to the catalogue");
            }
            reply => return Ok(reply),
        }
    }
    link.call(api.home(), ApiRequest::SetInCatalogue(change)).await
}

/// Waits until this manager knows all acknowledged connectors and PBXs. Without a majority the last known ones count; UNAVAILABLE if some
/// have not moved to the catalogue.
pub async fn catch_up_integrations(link: &ApiLink) -> Result<(), Status> {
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

/// Returns the groups whose documents the catalogue does not have yet.
pub fn unmoved_groups(api: &Api) -> BTreeSet<GroupId> {
    let catalogue = api.known_catalogue().catalogue;
    let slots = api.demux.slots();
    let unmoved = Slot::all().filter(|slot| !catalogue.documents().moved_slots().contains(slot));
    unmoved.map(|slot| slots.group_of(slot)).collect()
}

/// Returns whether the catalogue stores this document.
pub fn has_moved(api: &Api, key: &PresentityKey, kind: DocumentKind) -> bool {
    api.catalogue
        .borrow()
        .as_ref()
        .is_some_and(|state| state.tenancy.catalogue.documents().has_moved(key, kind))
}
