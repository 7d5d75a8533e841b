//! Plans changes of main addresses: single changes, swaps, and the chains and cycles of an import.

use std::collections::{BTreeMap, BTreeSet};

use placement::PresentityKey;
use proto::v1::catalogue_change::Kind;
use proto::v1::{AddressChange, AuditEntry, Person, Renumber};
use reasons::Reason;

use crate::BadChangeKind::{Conflict, Invalid, Missing};
use crate::{BadChange, Editor, Tenancy, domain_of};

/// The changes in one command, which has at most 60 KiB. A cycle must fit into one command.
pub(crate) const MAX_CHANGES: usize = 100;

#[derive(Clone, Debug)]
pub struct RenumberingPlan {
    /// To be stored in this order.
    pub commands: Vec<Renumber>,
    /// By the present main address.
    pub refused: BTreeMap<String, BadChange>,
    /// With the catalogue after the commands.
    pub tenancy: Tenancy,
}

impl Editor<'_> {
    /// Reads a new main address. A number or a name alone is in the domain of the present address.
    pub fn extension(&self, present: &PresentityKey, typed: &str) -> Result<String, BadChange> {
        match self.aliases(present, &[typed.to_owned()])?.as_slice() {
            [address] => Ok(address.clone()),
            _ => Err(Invalid.because(
                reasons::no_new_extension(&present).about(&format_args!("{typed:?}")),
                reasons::write_other_number(),
            )),
        }
    }

    /// Plans an administrator's change of one person. If `swaps` is set, the person at `to` gets `from`.
    pub fn renumber(&self, from: &PresentityKey, to: &str, swaps: bool) -> Result<Renumber, BadChange> {
        let person = self.movable(from.as_str())?;
        let other = self.tenancy.catalogue.person(to).filter(|other| swaps && other.address == to);
        if swaps && other.is_none() {
            return Err(Conflict.because(reasons::no_swap_partner(&to), reasons::without_swap()));
        }
        // The next list of accounts would undo the change, or erase the person as the former holder of the address.
        let follows_account = |person: &&Person| {
            person.is_supplied && !person.is_missing && !person.supplier_id.is_empty() && !self.has_accounts
        };
        if let Some(supplied) = [&person].into_iter().chain(&other).find(follows_account) {
            return Err(Conflict
                .because(reasons::extension_supplied(&supplied.address), reasons::change_extension_there()));
        }
        let mut wishes = BTreeMap::from([(person.address, to.to_owned())]);
        if swaps {
            wishes.insert(to.to_owned(), from.to_string());
        }
        let mut plan = self.plan_renumbering(&wishes, &BTreeSet::new());
        match plan.refused.remove(to).or(plan.refused.remove(from.as_str())) {
            Some(refusal) => Err(refusal),
            None => Ok(plan.commands.pop().unwrap_or_default()),
        }
    }

    /// Plans the wishes that can be fulfilled together. A wish leads from a present main address to a new main address. `merges`
    /// has the new addresses whose entries are merged with the person who arrives.
    pub fn plan_renumbering(
        &self,
        wishes: &BTreeMap<String, String>,
        merges: &BTreeSet<String>,
    ) -> RenumberingPlan {
        let mut plan =
            RenumberingPlan { commands: Vec::new(), refused: BTreeMap::new(), tenancy: self.tenancy.clone() };
        let mut by_target = BTreeMap::new();
        for (from, to) in wishes.iter().filter(|(from, to)| from != to) {
            match self.address_change(from, to, &by_target, merges) {
                Ok(change) => _ = by_target.insert(to.clone(), change),
                Err(refusal) => _ = plan.refused.insert(from.clone(), refusal),
            }
        }

        // A chain begins at a free address, and each change frees the address for the next change.
        for (from, to) in wishes {
            let is_planned = by_target.get(to).is_some_and(|change| change.from == *from);
            let is_free = self.tenancy.catalogue.person(to).is_none_or(|owner| owner.address == *from);
            if is_planned && (is_free || merges.contains(to)) {
                take_chain(&mut by_target, to).into_iter().for_each(|change| plan.add(vec![change]));
            }
        }
        // The other changes form cycles, or wait for a person who stays.
        for to in wishes.values() {
            let chain = take_chain(&mut by_target, to);
            let is_cycle = chain.last().is_some_and(|last| last.from == *to);
            if !is_cycle {
                plan.refused.extend(chain.into_iter().map(|change| (change.from, self.occupied(&change.to))));
            } else if chain.len() > MAX_CHANGES {
                let refusal = Conflict.because(
                    Reason::from(format!("{} people pass their extensions round in a circle", chain.len()))
                        .and(reasons::limit(&MAX_CHANGES)),
                    "give one of them a free extension first",
                );
                plan.refused.extend(chain.into_iter().map(|change| (change.from, refusal.clone())));
            } else {
                plan.add(chain);
            }
        }

        for command in &plan.commands {
            let applied =
                plan.tenancy.catalogue.apply(vec![crate::change(Kind::Renumber(command.clone()))], 0);
            debug_assert!(applied.is_ok(), "the plan has checked what the catalogue checks");
        }
        plan
    }

    fn address_change(
        &self,
        from: &str,
        to: &str,
        by_target: &BTreeMap<String, AddressChange>,
        merges: &BTreeSet<String>,
    ) -> Result<AddressChange, BadChange> {
        let person = self.movable(from)?;
        // Rules about domains would show the person to other watchers, and the numbers in call rules would mean other people.
        if domain_of(to) != domain_of(from) {
            return Err(Invalid.because(
                format!("{to} is in another domain than {from}"),
                "choose an extension in the same domain, or add the address as an alias",
            ));
        }
        if crate::is_list_name(&PresentityKey::restored(to).user()) {
            return Err(
                Conflict.because(format!("{to} is the address of a list"), "choose another extension")
            );
        }
        if let Some(other) = by_target.get(to) {
            return Err(Conflict.because(
                format!("{to} is the new extension of {} too", other.from),
                "give it to one person",
            ));
        }
        let merged_revision = if merges.contains(to) { self.movable(to)?.revision } else { 0 };
        Ok(AddressChange {
            from: from.to_owned(),
            to: to.to_owned(),
            revision: person.revision,
            merged_revision,
            closes_sip_login: false,
        })
    }

    pub(crate) fn movable(&self, address: &str) -> Result<Person, BadChange> {
        self.address(address)?;
        let Some(person) = self.tenancy.catalogue.person(address) else {
            return Err(Missing.because(reasons::no_person(&address), reasons::check_person_address()));
        };
        if person.address != address {
            return Err(Conflict.because(reasons::is_alias(&address), reasons::name_main_address()));
        }
        self.check_role(&person)?;
        if self.tenancy.catalogue.is_closed(address) {
            return Err(Conflict.because(reasons::being_changed(&address), reasons::login_in_seconds()));
        }
        Ok(person)
    }

    fn occupied(&self, address: &str) -> BadChange {
        let owner = self.tenancy.catalogue.person(address).unwrap_or_default();
        if owner.address != address {
            return Conflict.because(reasons::alias_of_other(&address), reasons::remove_from_person());
        }
        let fault = if owner.name.is_empty() {
            reasons::extension_of_other(&address)
        } else {
            reasons::extension_of(&address, &owner.name)
        };
        Conflict.because(fault, reasons::swap_or_merge())
    }
}

impl RenumberingPlan {
    /// Adds changes that must be in one command.
    fn add(&mut self, changes: Vec<AddressChange>) {
        match self.commands.last_mut() {
            Some(last) if last.changes.len() + changes.len() <= MAX_CHANGES => last.changes.extend(changes),
            _ => self.commands.push(Renumber { changes }),
        }
    }
}

/// Returns the entries of the audit log for a command.
pub fn renumbering_entries(actor: &AuditEntry, command: &Renumber) -> Vec<AuditEntry> {
    let entry = |change: &AddressChange| AuditEntry {
        what: if change.merged_revision == 0 { "extension changed" } else { "entries merged" }.to_owned(),
        whom: change.to.clone(),
        detail: format!("from {}", change.from),
        domain: domain_of(&change.to).to_owned(),
        ..actor.clone()
    };
    command.changes.iter().map(entry).collect()
}

/// Removes and returns the change to an address, the change to the address that this change frees, and so on.
fn take_chain(by_target: &mut BTreeMap<String, AddressChange>, to: &str) -> Vec<AddressChange> {
    let first = by_target.remove(to);
    std::iter::successors(first, |change| by_target.remove(&change.from)).collect()
}

#[cfg(test)]
mod tests {
    use proto::v1::{Pass, PassKind, Role, SipAccount};

    use super::*;
    use crate::BadChangeKind::Forbidden;
    use crate::testing::{applied, company, editor, rights};
    use crate::{Catalogue, CatalogueRefusal, RenumberingStage, change};

    #[test]
    fn role_log_in_and_tokens_go_along_and_sessions_and_the_sip_password_end() {
        let anna = Person {
            role: Role::Administrator.into(),
            password_hash: "hash".into(),
            account: Some(SipAccount { ha1s: vec![1; 16].into(), ..SipAccount::default() }),
            ..company().catalogue.person("101@lab.test").unwrap()
        };
        let mut tenancy = applied(&company(), Kind::SetPerson(anna.clone()));
        for (key, kind) in [("token", PassKind::Token), ("session", PassKind::Session)] {
            let address = anna.address.clone();
            let credential =
                Pass { key: key.into(), kind: kind.into(), address, person: anna.id, ..Pass::default() };
            tenancy = applied(&tenancy, Kind::AddPass(credential));
        }

        let tenancy = renumbered(&tenancy, "101", "carol", true).unwrap();

        let moved = tenancy.catalogue.person("carol@lab.test").unwrap();
        assert_eq!(
            (moved.id, moved.role, moved.password_hash, moved.account),
            (anna.id, anna.role, anna.password_hash, None)
        );
        assert_eq!(tenancy.holder(PassKind::Token, b"token", 0).unwrap().address, "carol@lab.test");
        assert_eq!(tenancy.catalogue.credentials(0).count(), 1);
        assert_eq!(tenancy.catalogue.person("101@lab.test").unwrap().role(), Role::User);
    }

    #[test]
    fn only_a_free_address_or_an_own_alias_in_the_same_domain_is_accepted() {
        for (from, to, swaps, refusal) in [
            ("101", " 205 ", false, None),
            ("bob", "102", false, None),
            ("101", "carol", false, Some(Conflict)),
            ("101", "everybody", false, Some(Conflict)),
            ("101", "102", false, Some(Conflict)),
            ("101", "205", true, Some(Conflict)),
            ("102", "205", false, Some(Conflict)),
            ("101", "101", false, Some(Invalid)),
            ("101", "205, 206", false, Some(Invalid)),
            ("101", "205@other.test", false, Some(Invalid)),
            ("999", "205", false, Some(Missing)),
        ] {
            assert_eq!(
                renumbered(&company(), from, to, swaps).err().map(|bad| bad.kind),
                refusal,
                "{from} {to}"
            );
        }
    }

    #[test]
    fn the_administrator_of_another_tenant_is_refused() {
        let editor = Editor { tenancy: &company(), rights: &rights("other.test"), has_accounts: true };

        let refusal =
            editor.renumber(&PresentityKey::restored("101@lab.test"), "205@lab.test", false).unwrap_err();

        assert_eq!(refusal.kind, Forbidden);
    }

    #[test]
    fn a_chain_of_any_length_and_a_cycle_are_planned() {
        let chain = (1_003..1_250).map(|number| (number, number + 1));
        let wishes: Vec<_> = chain.chain([(1_000, 1_001), (1_001, 1_002), (1_002, 1_000)]).collect();

        let plan = planned(&wishes);

        assert_eq!((plan.refused.len(), plan.commands.len()), (0, 3));
        for (from, to) in wishes {
            assert_eq!(plan.tenancy.catalogue.person(&address(to)).unwrap().id, from);
        }
    }

    #[test]
    fn a_blocked_chain_a_second_claim_and_a_long_cycle_are_refused() {
        let blocked = planned(&[(1_000, 1_001), (1_001, 1_002), (1_010, 2_000), (1_011, 2_000)]);
        let cycle =
            planned(&Vec::from_iter((0..101).map(|place| (1_000 + place, 1_000 + (place + 1) % 101))));

        assert_eq!(Vec::from_iter(blocked.refused.into_keys()), [1_000, 1_001, 1_011].map(address));
        assert_eq!((cycle.refused.len(), cycle.commands.len()), (101, 0));
    }

    #[test]
    fn both_addresses_are_closed_through_all_stages_and_in_a_snapshot() {
        let mut tenancy = renumbered(&company(), "bob", "205", false).unwrap();
        for stage in [RenumberingStage::Pack, RenumberingStage::Unpack, RenumberingStage::CleanUp] {
            let mut restored = Catalogue::default();
            tenancy.catalogue.clone().into_parts().for_each(|part| restored.restore(part).unwrap());
            let erasure = Person { erasure: 1, ..restored.person("205@lab.test").unwrap() };

            assert_eq!(restored.renumberings().next().unwrap().stage, stage);
            assert!(["bob", "102", "205"].iter().all(|user| restored.is_closed(&address(user))));
            assert_eq!(
                restored.apply(vec![change(Kind::SetPerson(erasure))], 0),
                Err(CatalogueRefusal::Changed)
            );
            assert_eq!(renumbered(&tenancy, "205", "206", false).unwrap_err().kind, Conflict);

            let finish = Kind::FinishErasures(tenancy.catalogue.version());
            // The repeat of the command must not end the next stage.
            tenancy = applied(&applied(&tenancy, finish.clone()), finish);
        }
        assert!(!tenancy.catalogue.is_closed("205@lab.test"));
    }

    fn address(user: impl std::fmt::Display) -> String {
        format!("{user}@lab.test")
    }

    fn renumbered(tenancy: &Tenancy, from: &str, to: &str, swaps: bool) -> Result<Tenancy, BadChange> {
        let from = PresentityKey::restored(&address(from));
        let to = editor(tenancy).extension(&from, to)?;
        let command = editor(tenancy).renumber(&from, &to, swaps)?;
        Ok(applied(tenancy, Kind::Renumber(command)))
    }

    /// Plans for the people 1000 to 1249, whose ids are their numbers.
    fn planned(wishes: &[(u64, u64)]) -> RenumberingPlan {
        let people = (1_000..1_250).map(|id| Person { id, address: address(id), ..Person::default() });
        let tenancy = people.fold(company(), |tenancy, person| applied(&tenancy, Kind::SetPerson(person)));
        editor(&tenancy).plan_renumbering(
            &wishes.iter().map(|(from, to)| (address(from), address(to))).collect(),
            &BTreeSet::new(),
        )
    }
}
