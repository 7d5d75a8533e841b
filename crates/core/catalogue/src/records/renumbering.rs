//! The changes of main addresses that the groups have not completed (this crate's DESIGN.md).
//!
//! One command moves the records and the credentials. The documents follow in stages. Like an erasure, a stage begins with a version of
//! the catalogue, and ends when all groups have reported that version.

use std::collections::{BTreeMap, BTreeSet};

use placement::PresentityKey;
use proto::v1::renumbering_record::Stage;
use proto::v1::{self, Pass, PassKind, Person, SipAccount};

use super::merging::merged;
use super::{Catalogue, CatalogueNews, CatalogueRefusal, SharedMap, chunks, names};
use crate::account::{is_blocked, stored_ha1s};

#[derive(Clone, Debug, PartialEq)]
pub struct Renumbering {
    pub from: PresentityKey,
    pub to: PresentityKey,
    pub stage: RenumberingStage,
    /// The version of the catalogue in which the stage began.
    pub since: u64,
    /// The new address is that of another entry of the same person, and is not erased.
    pub is_merge: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenumberingStage {
    /// Rules and lists get a placeholder for the former address. The person's documents become a parcel, and both addresses are erased.
    Pack,
    /// The group of the new address copies the parcel. Rules and lists get the new address for the placeholder.
    Unpack,
    /// The parcel is removed.
    CleanUp,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Renumberings {
    by_former_address: SharedMap<PresentityKey, Renumbering>,
    new_addresses: SharedMap<PresentityKey, ()>,
    /// No renumbering has ended after this version. Snapshots lack the value, so it differs between replicas, and `apply` must not read it.
    ended_by: u64,
}

impl Catalogue {
    pub fn has_renumberings(&self) -> bool {
        self.renumbering_count() > 0
    }

    /// Returns whether a renumbering may have been in progress at a version or later.
    pub fn may_have_renumbered_since(&self, version: u64) -> bool {
        self.has_renumberings() || self.renumberings.ended_by > version
    }

    pub fn renumbering_count(&self) -> usize {
        self.renumberings.by_former_address.len()
    }

    pub fn renumberings(&self) -> impl Iterator<Item = &Renumbering> {
        self.renumberings.by_former_address.into_iter().map(|(_, renumbering)| renumbering)
    }

    /// Returns whether documents are on their way from or to a main address. Until they have arrived, the state of the address and the
    /// rules that name the address may be those of another person.
    pub fn is_renumbering(&self, main: &str) -> bool {
        let Renumberings { by_former_address, new_addresses, .. } = &self.renumberings;
        self.has_renumberings()
            && (by_former_address.get(main).is_some() || new_addresses.get(main).is_some())
    }

    /// Returns whether a main address still has the state of its former user, in a group that has erased up to a version.
    pub fn awaits_packing(&self, main: &str, erased: u64) -> bool {
        let renumbering = self.renumberings.by_former_address.get(main);
        renumbering.is_some_and(|one| one.stage == RenumberingStage::Pack && erased < one.since)
    }

    /// Returns whether requests for an address or a login must wait for the end of an erasure or a renumbering.
    pub fn is_closed(&self, name: &str) -> bool {
        let is_of_renumbered =
            || self.person(name).is_some_and(|person| self.is_renumbering(&person.address));
        self.is_leaving(name) || self.has_renumberings() && (self.is_renumbering(name) || is_of_renumbered())
    }

    pub(super) fn renumber(
        &mut self,
        command: &v1::Renumber,
        now: u64,
        news: &mut CatalogueNews,
    ) -> Result<(), CatalogueRefusal> {
        let mut moved = Vec::new();
        for change in &command.changes {
            let is_as_planned = |person: &Person| {
                person.address == change.from && person.revision == change.revision && person.erasure == 0
            };
            let person = self.person(&change.from).filter(is_as_planned).ok_or(CatalogueRefusal::Changed)?;
            if self.is_renumbering(&change.from) {
                return Err(CatalogueRefusal::Changed);
            }
            news.people.extend(names(&person).map(PresentityKey::restored));
            news.concerns_all |= !person.addresses.is_empty();
            self.remove(&person);
            moved.push((person, change));
        }
        // A new address may be the former address of an earlier renumbering. Groups work in the order of the versions, so the earlier
        // documents are packed before these documents arrive.
        for (person, change) in moved {
            let is_merge = change.merged_revision != 0;
            let person = match self.person(&change.to) {
                None if !is_merge => Person { since: now, ..at_address(person, &change.to) },
                Some(owner) if !is_merge || owner.address != change.to => {
                    return Err(CatalogueRefusal::Taken { name: change.to.clone(), owner: owner.address });
                }
                Some(other) if other.revision == change.merged_revision && !self.is_closed(&change.to) => {
                    self.remove(&other);
                    let result = merged(person.clone(), other.clone());
                    self.pass_credentials(&person, &result);
                    self.pass_credentials(&other, &result);
                    result
                }
                _ => return Err(CatalogueRefusal::Changed),
            };
            let mut person = Person { revision: self.version, ..person };
            person.is_sip_login_closed |= change.closes_sip_login;
            self.insert(&person);
            let from = PresentityKey::restored(&change.from);
            let to = PresentityKey::restored(&change.to);
            news.people.insert(to.clone());
            self.renumberings.insert(Renumbering {
                from,
                to,
                stage: RenumberingStage::Pack,
                since: self.version,
                is_merge,
            });
        }
        self.move_credentials(command);
        Ok(())
    }

    /// Gives the credentials of a merged entry to the result. An invitation ends if it would open another role than it was made for.
    fn pass_credentials(&mut self, entry: &Person, result: &Person) {
        let credentials: Vec<_> = self.credentials_of(&entry.address).cloned().collect();
        for credential in credentials {
            self.remove_credential(&credential.key);
            let stays_valid = credential.kind() == PassKind::Token || entry.role == result.role;
            if stays_valid && credential.person == entry.id {
                self.insert_credential(Pass { person: result.id, ..credential });
            }
        }
    }

    /// Moves tokens and invitations, and the names of their makers. Sessions end, because their cookies have the address.
    fn move_credentials(&mut self, command: &v1::Renumber) {
        let new_addresses: BTreeMap<_, _> =
            command.changes.iter().map(|change| (&*change.from, &change.to)).collect();
        let addresses: BTreeSet<_> =
            command.changes.iter().flat_map(|change| [&*change.from, &*change.to]).collect();
        let is_concerned = |credential: &&Pass| {
            addresses.contains(&*credential.address) || addresses.contains(&*credential.origin)
        };
        let concerned: Vec<_> = self.credentials(0).filter(is_concerned).cloned().collect();
        for mut credential in concerned {
            self.remove_credential(&credential.key);
            if credential.kind() == PassKind::Session {
                continue;
            }
            for address in [&mut credential.address, &mut credential.origin] {
                if let Some(&new) = new_addresses.get(address.as_str()) {
                    address.clone_from(new);
                }
            }
            self.insert_credential(credential);
        }
    }

    /// Ends the stages that began up to a version.
    pub(super) fn advance_renumberings(&mut self, upto: u64, news: &mut CatalogueNews) {
        let mut ended: Vec<_> =
            self.renumberings().filter(|renumbering| renumbering.since <= upto).cloned().collect();
        ended.sort_by_key(|renumbering| renumbering.since);
        for of_one_command in ended.chunk_by(|one, next| one.since == next.since) {
            // A group does all work of one version with one `Erase`, whose size is limited.
            self.version += 1;
            for renumbering in of_one_command {
                let stage = match renumbering.stage {
                    RenumberingStage::Pack => RenumberingStage::Unpack,
                    RenumberingStage::Unpack => RenumberingStage::CleanUp,
                    RenumberingStage::CleanUp => {
                        self.renumberings.remove(renumbering);
                        self.renumberings.ended_by = self.version;
                        news.people.extend([renumbering.from.clone(), renumbering.to.clone()]);
                        continue;
                    }
                };
                self.renumberings.insert(Renumbering { stage, since: self.version, ..renumbering.clone() });
            }
        }
    }

    pub(super) fn renumbering_parts(&self) -> Vec<v1::RecordsPart> {
        let records = self.renumberings().map(|renumbering| {
            let stage = match renumbering.stage {
                RenumberingStage::Pack => Stage::Pack,
                RenumberingStage::Unpack => Stage::Unpack,
                RenumberingStage::CleanUp => Stage::CleanUp,
            };
            v1::RenumberingRecord {
                from: renumbering.from.to_string(),
                to: renumbering.to.to_string(),
                stage: stage.into(),
                since: renumbering.since,
                is_merge: renumbering.is_merge,
            }
        });
        let part = |renumberings| v1::RecordsPart {
            version: self.version,
            renumberings,
            ..v1::RecordsPart::default()
        };
        chunks(records).map(part).collect()
    }

    pub(super) fn restore_renumberings(&mut self, records: Vec<v1::RenumberingRecord>) {
        self.renumberings.ended_by = self.version;
        for record in records {
            let stage = match record.stage() {
                Stage::Pack => RenumberingStage::Pack,
                Stage::Unpack => RenumberingStage::Unpack,
                Stage::CleanUp => RenumberingStage::CleanUp,
            };
            let from = PresentityKey::restored(&record.from);
            let to = PresentityKey::restored(&record.to);
            self.renumberings.insert(Renumbering {
                from,
                to,
                stage,
                since: record.since,
                is_merge: record.is_merge,
            });
        }
    }
}

impl Renumberings {
    fn insert(&mut self, renumbering: Renumbering) {
        self.new_addresses.insert_cow(renumbering.to.clone(), ());
        self.by_former_address.insert_cow(renumbering.from.clone(), renumbering);
    }

    fn remove(&mut self, renumbering: &Renumbering) {
        self.new_addresses.remove_cow(&renumbering.to);
        self.by_former_address.remove_cow(&renumbering.from);
    }
}

/// Returns a person without what belongs to the former address.
fn at_address(mut person: Person, address: &str) -> Person {
    address.clone_into(&mut person.address);
    person.addresses.retain(|alias| alias != address);
    person.former_addresses.retain(|alias| alias != address);
    // The account must not count as removed, which would stop the forwards.
    person.login_needs_account &= stored_ha1s(&person).is_empty();
    // The HA1s contain the username, and the phone on the former desk has the password.
    person.account = is_blocked(&person).then(|| SipAccount { is_blocked: true, ..SipAccount::default() });
    person.waiting = None;
    person.is_sip_login_closed = false;
    if let Some(vouching) = &mut person.vouching {
        // What the PBX has listed or missed was the former extension.
        *vouching = v1::Vouching::default();
    }
    person
}
