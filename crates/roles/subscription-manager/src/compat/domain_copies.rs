//! Below level 4: keeps the documents of domains, such as their default rules, equal in all groups, because an agent sees no other group.
//!
//! The original is in the group of the domain's key. Its writer makes the copies at once. The leader of the catalogue's group compares all
//! copies, and so completes a write whose manager has failed, or that a group without a majority has missed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use facts::Fact;
use futures_util::future::join_all;
use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence::position::Position;
use presence_agent::api::{ApiReply, ApiRequest, SetDocument, Write};
use presence_agent::shard::{CommandRefusal, DomainDocuments};
use tls::LogLimit;
use tonic::{Code, Status};
use tracing::warn;

/// What the copying needs of the manager.
pub trait CopyingManager {
    fn slots(&self) -> Result<SlotTable, Status>;
    fn is_upgraded(&self) -> bool;
    fn leads_catalogue(&self) -> bool;
    /// Returns the groups that are not lost, and whether no split is adding another group.
    async fn reachable_groups(&self) -> Result<(Vec<GroupId>, bool), Status>;
    async fn request(&self, group: GroupId, request: ApiRequest) -> Result<ApiReply, Status>;
    /// Returns a document with every change that the group has committed.
    async fn read(
        &self,
        group: GroupId,
        key: &PresentityKey,
        fact: Fact,
    ) -> Result<(Bytes, Position), Status>;
    fn failure(reply: ApiReply) -> Status;
}

const COMPARE_EVERY: Duration = Duration::from_secs(1);
/// How often a copy is tried while others change the document too.
const ATTEMPTS: usize = 5;

/// Copies a document that was just stored in the group `written`. A lost group gets its copy when it returns. Returns the position
/// of the original if a split has moved it to another group.
pub async fn spread<M: CopyingManager>(
    link: &M,
    written: GroupId,
    change: SetDocument,
) -> Result<Option<Position>, Status> {
    let SetDocument { ref key, fact, .. } = change;
    let original = group_of_original(link, written, key).await?;
    let mut position = None;
    if original != written {
        let (_, replaces) = link.read(original, key, fact).await?;
        let write = Write { actor: None, ..change.write.clone() };
        let again = SetDocument { replaces, write, ..change.clone() };
        match link.request(original, ApiRequest::SetDocument(again)).await? {
            ApiReply::Done(stored_at) => position = Some(stored_at),
            reply => return Err(M::failure(reply)),
        }
    }
    let (groups, is_complete) = link.reachable_groups().await?;
    let copies = groups.into_iter().map(|group| copy(link, group, key, fact));
    join_all(copies).await.into_iter().collect::<Result<(), _>>()?;
    is_complete.then_some(position).ok_or_else(|| Status::unavailable("a group is being split"))
}

/// Returns when the upgrade is finished.
pub async fn keep_equal(link: impl CopyingManager) {
    static LOGGED: LogLimit<GroupId> = LogLimit::new();
    let mut known = BTreeMap::<GroupId, DomainDocuments>::new();
    let mut is_equal = false;
    while !link.is_upgraded() {
        tokio::time::sleep(COMPARE_EVERY).await;
        let Ok(slots) = link.slots() else { return };
        let groups = slots.groups();
        if groups.len() == 1 || !link.leads_catalogue() {
            known.clear();
            continue;
        }
        let ask = |group: &GroupId| {
            link.request(*group, ApiRequest::DomainDocuments(known.get(group).map(|known| known.version)))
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
        let outdated = if is_equal { Vec::new() } else { outdated(&known, &slots) };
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
async fn copy<M: CopyingManager>(
    link: &M,
    group: GroupId,
    key: &PresentityKey,
    fact: Fact,
) -> Result<(), Status> {
    for _ in 0..ATTEMPTS {
        let original = link.slots()?.group_of(Slot::of(key));
        if group == original {
            return Ok(());
        }
        let (stored, replaces) = link.read(group, key, fact).await?;
        let (document, _) = link.read(original, key, fact).await?;
        if group_of_original(link, original, key).await? != original {
            continue;
        }
        if stored == document {
            return Ok(());
        }
        let change = SetDocument { key: key.clone(), fact, document, replaces, write: Write::internal() };
        match link.request(group, ApiRequest::SetDocument(change)).await? {
            ApiReply::Refused(CommandRefusal::DocumentChanged) => {}
            ApiReply::Done(_) => return Ok(()),
            reply => return Err(M::failure(reply)),
        }
    }
    Err(Status::unavailable("other requests change this document at the same time; retry"))
}

/// Returns `assumed`, unless a split has moved the key. Every group accepts requests about the documents, so only another request shows that.
async fn group_of_original<M: CopyingManager>(
    link: &M,
    assumed: GroupId,
    key: &PresentityKey,
) -> Result<GroupId, Status> {
    match link.request(assumed, ApiRequest::HasState(key.clone())).await? {
        ApiReply::HasState(_) => Ok(link.slots()?.group_of(Slot::of(key))),
        reply => Err(M::failure(reply)),
    }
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
