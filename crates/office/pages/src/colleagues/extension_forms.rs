//! The forms that the table of extensions of release 0.3.0 posts: people are added to a list, removed from it, or get a status.

use std::collections::BTreeSet;

use api::clients::caller::Caller;
use api::clients::throttle::RequestKind;
use api::error::{ApiError, ApiResult};
use api::rest::input::accounts;
use api::rest::policy::read_entries;
use axum::body::Bytes;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::format::resource_lists::{self, ResourceEntry};
use proto::v1;

use super::{EXTENSIONS, set_statuses};
use crate::session::escape;
use crate::visitor::{Answer, Fields, Visitor, see_other};
use crate::{Pages, Shared};

pub(super) async fn submit(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let fields = Fields::of_form(&visitor, &body)?;
    if !matches!(fields.get("do"), "add" | "remove") {
        return set_statuses(pages, visitor, Fields::default(), body).await;
    }
    let caller = visitor.logged_in()?;
    let list = pages.service.addresses.user_for(caller, fields.get("list"))?;
    // The steps below ask about accounts, so the right comes first.
    pages.service.documents.check_writer(caller, &list).await?;
    if catalogue::is_list_name(&list.user()) {
        let error = reasons::list_follows_directory(&list);
        return Err(ApiError::bad_request(error, reasons::change_people_there()).into());
    }
    let (added, removed) = if fields.get("do") == "add" {
        (typed_entries(&pages, caller, &list, fields.get("address")).await?, BTreeSet::new())
    } else {
        (Vec::new(), chosen_addresses(&pages, caller, &fields).await?)
    };
    let change = |stored: &v1::Document| changed(&stored.document, &list, &added, &removed);
    pages.service.documents.change(caller, &list, DocumentKind::List, change).await?;
    pages.service.streams.lists.forget(&list);
    Ok(see_other(&format!("/reception?of={}&done=list", escape(list.as_str()))))
}

/// Reads the field, in which spaces also separate plain names. A name without a domain is in the domain of the caller.
async fn typed_entries(
    pages: &Pages,
    caller: &Caller,
    list: &PresentityKey,
    typed: &str,
) -> ApiResult<Vec<ResourceEntry>> {
    let has_inner_spaces =
        typed.contains(['<', '+', '(', '"']) || typed.contains(" to ") || typed.starts_with('0');
    let texts: Vec<_> = if has_inner_spaces {
        vec![typed.to_owned()]
    } else {
        typed.split_whitespace().map(str::to_owned).collect()
    };
    let own = pages.service.addresses.user_for(caller, EXTENSIONS)?;
    let (entries, mut doubts) = read_entries(&texts, own.domain())?;
    // A user may get an account later, but `Bob Miller` is the name of a person and not two users.
    doubts.retain(|doubt| doubt.is_likely || doubt.user.user().starts_with(char::is_uppercase));
    accounts::settle(&pages.service, list.domain(), doubts).await?;
    Ok(entries)
}

/// Returns all addresses of the marked people, because the table shows the owner of an entry, and the list may have an alias.
async fn chosen_addresses(
    pages: &Pages,
    caller: &Caller,
    fields: &Fields,
) -> ApiResult<BTreeSet<PresentityKey>> {
    let mut addresses = BTreeSet::new();
    for name in fields.all("who") {
        let chosen = pages.service.addresses.user_for(caller, name)?;
        let owner = pages.service.readers.resolve(RequestKind::Read, &chosen).await?;
        addresses.extend(owner.all_addresses().cloned());
        addresses.insert(chosen);
    }
    Ok(addresses)
}

/// Returns the changed document. The entries keep their order, because phones fill their keys in that order.
fn changed(
    document: &[u8],
    list: &PresentityKey,
    added: &[ResourceEntry],
    removed: &BTreeSet<PresentityKey>,
) -> ApiResult<Bytes> {
    let mut entries = resource_lists::parse_stored(document)
        .map_err(|bad| ApiError::bad_gateway(reasons::stored_list_unread(&bad), "replace it"))?;
    let count = entries.len();
    let key = |entry: &ResourceEntry| document_kinds::lists::key(&entry.uri, list.domain());
    entries.retain(|entry| key(entry).is_none_or(|key| !removed.contains(&key)));
    let mut present: BTreeSet<_> = entries.iter().map(key).collect();
    entries.extend(added.iter().filter(|entry| present.insert(key(entry))).cloned());
    if entries.len() == count {
        let hint = reasons::change_list();
        return Err(ApiError::bad_request(reasons::list_unchanged(), hint));
    }
    Ok(document_kinds::lists::list(&entries, list.domain()).into())
}
