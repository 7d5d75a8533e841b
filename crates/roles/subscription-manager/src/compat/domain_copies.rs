//! Keeps the documents of domains, such as their default rules, equal in all groups, because an agent sees no other group.
//!
//! The original is in the group of the domain's key. Its writer makes the copies at once. The leader of the roster's group compares all
//! copies, and so completes a write whose manager has failed, or that a group without a majority has missed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use facts::Fact;
use futures_util::future::join_all;
use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence::position::Position;
use presence_agent::api::{ApiReply, ApiRequest, DomainDocuments, SetDocument, Write};
use presence_agent::shard::CommandRefusal;
use tls::LogLimit;
use tonic::{Code, Status};
use tracing::warn;

use crate::groups::api_link::{ATTEMPTS, ApiLink, call, done};

const COMPARE_EVERY: Duration = Duration::from_secs(1);

/// Copies a document that was just stored in the group `written`. A lost group gets its copy when it returns. Returns the position
/// of the original if a split has moved it to another group.
pub async fn spread(
    link: &ApiLink,
    written: GroupId,
    key: &PresentityKey,
    fact: Fact,
    document: &Bytes,
    write: Write,
) -> Result<Option<Position>, Status> {
    let (api, original) = (link.api()?, group_of_original(link, written, key).await?);
    let mut position = None;
    if original != written {
        position =
            Some(link.change_document(original, key, fact, write, |_, _| Ok(document.clone())).await?.0);
    }
    let lost: Vec<_> = api.demux.ids().into_iter().filter(|group| api.demux.is_lost(*group)).collect();
    let (groups, is_complete) = api.all_groups().await;
    let copies =
        groups.into_iter().filter(|group| !lost.contains(group)).map(|group| copy(link, group, key, fact));
    join_all(copies).await.into_iter().collect::<Result<(), _>>()?;
    is_complete.then_some(position).ok_or_else(|| Status::unavailable("a group is being split"))
}

/// Never returns while the manager is a member.
pub async fn keep_equal(link: ApiLink) {
    static LOGGED: LogLimit<GroupId> = LogLimit::new();
    let (mut known, mut is_equal) = (BTreeMap::<GroupId, DomainDocuments>::new(), false);
    while let Ok(api) = link.api() {
        tokio::time::sleep(COMPARE_EVERY).await;
        let groups = api.demux.ids();
        if groups.len() == 1 || api.demux.group(api.home()).is_none_or(|home| home.leading().is_none()) {
            known.clear();
            continue;
        }
        let ask = |group: &GroupId| {
            link.call(*group, ApiRequest::DomainDocuments(known.get(group).map(|known| known.version)))
        };
        for (reply, group) in join_all(groups.iter().map(ask)).await.into_iter().zip(groups) {
            match reply {
                Ok(ApiReply::DomainDocuments(None)) => {}
                Ok(ApiReply::DomainDocuments(Some(documents))) => {
                    known.insert(group, documents);
                    is_equal = false;
                }
                _ => drop(known.remove(&group)),
            }
        }
        let outdated = if is_equal { Vec::new() } else { outdated(&known, &api.demux.slots()) };
        is_equal = outdated.is_empty();
        for (group, key, fact) in outdated {
            if let Err(status) = copy(&link, group, &key, fact).await
                && status.code() != Code::Unavailable
                && LOGGED.admits(group)
            {
                warn!(%group, domain = key.domain(), document = fact.name(), reason = status.message(), "A group has an outdated copy of a domain's document. The copy is tried again");
            }
        }
    }
}

/// Returns the copies that differ from a known original.
fn outdated(
    known: &BTreeMap<GroupId, DomainDocuments>,
    slots: &SlotTable,
) -> Vec<(GroupId, PresentityKey, Fact)> {
    let names: BTreeSet<_> = known.values().flat_map(|documents| documents.hashes.keys()).collect();
    let mut outdated = Vec::new();
    for name @ (key, fact) in names {
        let Some(originals) = known.get(&slots.group_of(Slot::of(key))) else { continue };
        let differing =
            known.iter().filter(|(_, copies)| copies.hashes.get(name) != originals.hashes.get(name));
        outdated.extend(differing.map(|(group, _)| (*group, key.clone(), *fact)));
    }
    outdated
}

/// Gives a group the present original. The copy is read first and replaced only if it is unchanged, so a slow writer restores no older document.
async fn copy(link: &ApiLink, group: GroupId, key: &PresentityKey, fact: Fact) -> Result<(), Status> {
    let read = async |group| {
        link.catch_up(group).await?;
        link.document(group, key.clone(), fact).await
    };
    for _ in 0..ATTEMPTS {
        let original = link.api()?.demux.group_of(key);
        if group == original {
            return Ok(());
        }
        let (stored, replaces) = read(group).await?;
        let (document, _) = read(original).await?;
        if group_of_original(link, original, key).await? != original {
            continue;
        }
        if stored == document {
            return Ok(());
        }
        let change = SetDocument { key: key.clone(), fact, document, replaces, write: Write::internal() };
        match link.call(group, ApiRequest::SetDocument(change)).await? {
            ApiReply::Refused(CommandRefusal::DocumentChanged) => {}
            reply => return done(reply).map(drop),
        }
    }
    Err(Status::unavailable("other requests change this document at the same time; retry"))
}

/// Returns `assumed`, unless a split has moved the key. Every group accepts requests about the documents, so only another request shows that.
async fn group_of_original(link: &ApiLink, assumed: GroupId, key: &PresentityKey) -> Result<GroupId, Status> {
    let _ = call!(link, assumed, ApiRequest::HasState(key.clone()), HasState(has_state));
    Ok(link.api()?.demux.group_of(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_is_missing_different_or_left_over_is_outdated_if_its_original_is_known() {
        let (slots, key) = (SlotTable::round_robin(2), PresentityKey::of_domain("lab.test"));
        let own = slots.group_of(Slot::of(&key));
        let other = slots.groups().into_iter().find(|group| *group != own).unwrap();
        let with = |hash: Option<u64>| DomainDocuments {
            version: 1,
            hashes: hash.map(|hash| ((key.clone(), Fact::Rules), hash)).into_iter().collect(),
        };
        let found = |original, copy| outdated(&[(own, with(original)), (other, with(copy))].into(), &slots);

        for (original, copy) in [(Some(1), None), (Some(1), Some(2)), (None, Some(2))] {
            assert_eq!(found(original, copy), [(other, key.clone(), Fact::Rules)]);
        }
        assert_eq!(found(Some(1), Some(1)), []);
        assert_eq!(outdated(&[(other, with(Some(2)))].into(), &slots), []);
    }
}
