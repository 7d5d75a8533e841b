//! Finds the group that stores a document: that of its key, or that of the catalogue.

use std::collections::BTreeSet;

use document_kinds::DocumentKind;
use placement::{GroupId, PresentityKey, Slot};
use presence_agent::api::{ApiReply, ApiRequest, SetDocument};
use presence_agent::shard::CommandRefusal;
use tonic::Status;
use tracing::debug;

use crate::groups::api_link::{ApiLink, MemberApi};

pub fn group_of(api: &MemberApi, key: &PresentityKey, kind: DocumentKind) -> GroupId {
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

/// Returns the groups whose documents the catalogue does not have yet.
pub fn unmoved_groups(api: &MemberApi) -> BTreeSet<GroupId> {
    let catalogue = api.known_catalogue().catalogue;
    let slots = api.demux.slots();
    let unmoved = Slot::all().filter(|slot| !catalogue.documents().moved_slots().contains(slot));
    unmoved.map(|slot| slots.group_of(slot)).collect()
}

/// Returns whether the catalogue stores this document.
pub fn has_moved(api: &MemberApi, key: &PresentityKey, kind: DocumentKind) -> bool {
    api.catalogue
        .borrow()
        .as_ref()
        .is_some_and(|state| state.tenancy.catalogue.documents().has_moved(key, kind))
}
