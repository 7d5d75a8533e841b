//! Makes one entry of two entries of the same person, or of a person and a desk. One entry moves to the address of the other, by a
//! renumbering that does not erase its new address.

use std::collections::BTreeSet;

use proto::v1::{AddressChange, Person, PersonCard, PersonPair, Renumber, Role};

use crate::BadChangeKind::{Conflict, Invalid};
use crate::records::MAX_ADDRESSES;
use crate::records::merging::merged;
use crate::succession::{has_left, has_number, scim_id};
use crate::{BadChange, Editor, domain_of, role_name};

/// The pairs that one request merges.
pub const MAX_PAIRS: usize = crate::renumbering::MAX_CHANGES;

/// The two entries of a merge, as they are stored.
pub struct MergePlan {
    pub moving: Person,
    /// The entry whose address the result has.
    pub staying: Person,
}

impl Editor<'_> {
    /// Plans an administrator's merge. The address `first` stays, unless only the other entry has a number.
    pub fn merge(&self, first: &str, second: &str) -> Result<MergePlan, BadChange> {
        let mut staying = self.movable(first)?;
        let mut moving = self.movable(second)?;
        if first == second {
            return Err(Invalid.because(reasons::named_twice(&first), reasons::name_other_entry()));
        }
        if domain_of(first) != domain_of(second) {
            return Err(Invalid.because(reasons::merge_domains(&second, &first), reasons::erase_and_alias()));
        }
        let has_phone = |person: &Person| has_number(person) && !person.is_missing;
        if has_phone(&moving) && !has_phone(&staying) {
            std::mem::swap(&mut moving, &mut staying);
        }
        if moving.is_supplied && !moving.is_missing && !self.has_accounts {
            return Err(
                Conflict.because(reasons::merge_supplied(&moving.address), reasons::remove_account_first())
            );
        }
        if scim_id(&moving).is_some() && scim_id(&staying).is_some() {
            return Err(Conflict.because(reasons::merge_two_users(), reasons::delete_one_user()));
        }
        if moving.addresses.len() + staying.addresses.len() > MAX_ADDRESSES {
            return Err(Conflict.because(
                format!("the two entries have more than {MAX_ADDRESSES} aliases together"),
                "remove some first",
            ));
        }
        Ok(MergePlan { moving, staying })
    }

    /// Plans the merges of several pairs as one command, so that all are stored or none.
    pub fn merge_pairs(&self, pairs: &[PersonPair]) -> Result<Renumber, BadChange> {
        if pairs.len() > MAX_PAIRS {
            return Err(Invalid.because(
                format!("the request has {} pairs", pairs.len()),
                format!("send at most {MAX_PAIRS} at a time"),
            ));
        }
        let mut command = Renumber::default();
        let mut named = BTreeSet::new();
        for pair in pairs {
            let entry = self.address(&pair.entry)?;
            let person = self.address(&pair.person)?;
            let bad_pair = || Conflict.because(reasons::bad_pair(&person, &entry), reasons::merge_on_page());
            // Before the checks of a merge, whose advice does not fit a successor.
            if has_left(&self.movable(entry.as_str())?) {
                return Err(bad_pair());
            }
            let merge = self.merge(entry.as_str(), person.as_str())?;
            if has_number(&merge.moving) || has_left(&merge.staying) {
                return Err(bad_pair());
            }
            for stored in [&merge.moving, &merge.staying] {
                let address = &stored.address;
                if !named.insert(address.clone()) {
                    return Err(Invalid.because(reasons::in_two_pairs(&address), reasons::keep_one_pair()));
                }
                // A merge cannot be undone, and the address may have changed hands since the administrator saw it.
                let id = if address == entry.as_str() { &pair.entry_id } else { &pair.person_id };
                if !id.is_empty() && u64::from_str_radix(id, 16) != Ok(stored.id) {
                    return Err(
                        Conflict.because(reasons::pair_changed(&address), reasons::read_pairs_again())
                    );
                }
            }
            command.changes.extend(merge.command().changes);
        }
        Ok(command)
    }
}

/// Returns what an administrator compares of a stored person.
pub fn person_card(person: &Person) -> PersonCard {
    PersonCard {
        address: person.address.clone(),
        id: format!("{:016x}", person.id),
        name: person.name.clone(),
        department: person.department.clone(),
        email: person.email.clone(),
        role: if person.role() == Role::User { String::new() } else { role_name(person.role()).to_owned() },
        has_left: has_left(person),
    }
}

impl MergePlan {
    /// Returns the record that [`Self::command`] leaves.
    pub fn result(&self) -> Person {
        merged(self.moving.clone(), self.staying.clone())
    }

    pub fn command(&self) -> Renumber {
        let change = AddressChange {
            from: self.moving.address.clone(),
            to: self.staying.address.clone(),
            revision: self.moving.revision,
            merged_revision: self.staying.revision,
            closes_sip_login: false,
        };
        Renumber { changes: vec![change] }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{Pass, PassKind};

    use super::*;
    use crate::testing::{applied, company, editor};

    const ANNA: &str = "101@lab.test";
    const CAROL: &str = "carol@lab.test";

    #[test]
    fn an_invitation_ends_if_the_merge_raises_its_role() {
        for (invited, other, role, expected) in [
            (CAROL, ANNA, Role::Administrator, 0),
            (ANNA, CAROL, Role::Administrator, 0),
            (CAROL, ANNA, Role::User, 1),
        ] {
            let [invited, mut other] =
                [invited, other].map(|address| company().catalogue.person(address).unwrap());
            other.set_role(role);
            let invitation = Pass {
                key: b"key"[..].into(),
                kind: PassKind::Invitation.into(),
                address: invited.address,
                person: invited.id,
                ..Pass::default()
            };
            let tenancy = applied(&applied(&company(), Kind::SetPerson(other)), Kind::AddPass(invitation));

            let merge = editor(&tenancy).merge(ANNA, CAROL).unwrap();
            let tenancy = applied(&tenancy, Kind::Renumber(merge.command()));

            assert_eq!(tenancy.catalogue.credentials_of(ANNA).count(), expected);
        }
    }

    #[test]
    fn pairs_are_refused_as_a_whole_if_an_entry_is_named_twice_or_has_changed_hands() {
        let pair = |person: &str, entry_id: &str| PersonPair {
            person: person.into(),
            entry: ANNA.into(),
            entry_id: entry_id.into(),
            ..PersonPair::default()
        };
        let refusal = |pairs: &[PersonPair]| editor(&company()).merge_pairs(pairs).err().map(|bad| bad.kind);

        assert_eq!(refusal(&[pair(CAROL, "1")]), None);
        assert_eq!(refusal(&[pair(CAROL, "2")]), Some(Conflict));
        assert_eq!(refusal(&[pair(CAROL, ""), pair(CAROL, "")]), Some(Invalid));
    }

    #[test]
    fn a_pair_is_a_person_without_a_number_and_an_active_number() {
        let refusal = |tenancy: &crate::Tenancy, person: &str| {
            let pair = PersonPair { person: person.into(), entry: ANNA.into(), ..PersonPair::default() };
            editor(tenancy).merge_pairs(&[pair]).err().map(|bad| bad.kind)
        };
        let leaver = Person { is_missing: true, ..company().catalogue.person(ANNA).unwrap() };

        assert_eq!(refusal(&company(), "bob@lab.test"), Some(Conflict));
        assert_eq!(refusal(&applied(&company(), Kind::SetPerson(leaver)), CAROL), Some(Conflict));
    }

    #[test]
    fn a_successor_of_a_deactivated_user_is_not_advised_to_delete_a_user() {
        let of_scim = |address: &str| Person {
            suppliers: vec![proto::v1::SupplierRecord {
                supplier: crate::SCIM.into(),
                user_name: address.into(),
                ..Default::default()
            }],
            ..company().catalogue.person(address).unwrap()
        };
        let mut leaver = of_scim(ANNA);
        leaver.account.get_or_insert_default().is_blocked = true;
        let tenancy = applied(&applied(&company(), Kind::SetPerson(leaver)), Kind::SetPerson(of_scim(CAROL)));
        let pair = PersonPair { person: CAROL.into(), entry: ANNA.into(), ..PersonPair::default() };

        let refusal = editor(&tenancy).merge_pairs(&[pair]).err().unwrap().to_string();

        assert!(refusal.contains("erase the leaver"), "{refusal}");
    }

    #[test]
    fn a_merge_that_would_drop_an_alias_is_refused() {
        let addresses = (0..MAX_ADDRESSES).map(|number| format!("9{number}@lab.test")).collect();
        let anna = Person { addresses, ..company().catalogue.person(ANNA).unwrap() };
        let tenancy = applied(&company(), Kind::SetPerson(anna));

        assert!(editor(&tenancy).merge(ANNA, "bob@lab.test").is_err());
        assert!(editor(&tenancy).merge(ANNA, CAROL).is_ok());
    }
}
