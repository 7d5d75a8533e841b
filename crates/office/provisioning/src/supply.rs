//! The accounts of the accounts file or of billing as rows of the reconciliation.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::domain_of;
use catalogue::succession::{UNNAMED, has_id};
use placement::PresentityKey;
use proto::v1::{self, ImportRow, PersonFields};

use crate::{ImportOptions, ImportPlan, Importer, RowAction, RowSource};

/// The accounts of some whole tenants, from a complete list. A plan needs about ten times the memory of its accounts, so a long list is
/// planned and stored in batches.
#[derive(Debug, Default)]
pub struct AccountBatch {
    /// For [`ImportOptions::batch_domains`].
    pub domains: Vec<String>,
    pub accounts: Vec<v1::ListedAccount>,
}

impl Importer<'_> {
    /// Divides a complete list. A batch ends with the tenant that brings it to `size` accounts, because rows are matched within their
    /// tenant. Each served domain is in one batch, also if it has lost all accounts. Accounts of other domains are left out.
    pub fn batches(&self, accounts: Vec<v1::ListedAccount>, size: usize) -> Vec<AccountBatch> {
        let tenancy = self.editor.tenancy;
        let mut tenants = BTreeMap::<&str, AccountBatch>::new();
        for domain in tenancy.served().iter() {
            let Some(tenant) = tenancy.tenant_of(domain) else { continue };
            tenants.entry(tenant).or_default().domains.push(domain.clone());
        }
        for account in accounts {
            let Ok(address) = self.editor.address(&account.address) else { continue };
            let Some(tenant) = tenancy.tenant_of(address.domain()) else { continue };
            tenants.entry(tenant).or_default().accounts.push(account);
        }

        let mut batches = Vec::<AccountBatch>::new();
        for mut tenant in tenants.into_values() {
            match batches.last_mut().filter(|batch| batch.accounts.len() < size) {
                Some(batch) => {
                    batch.domains.append(&mut tenant.domains);
                    batch.accounts.append(&mut tenant.accounts);
                }
                None => batches.push(tenant),
            }
        }
        batches
    }

    /// Compares accounts with the catalogue. A refused account does not prevent the others. If the list is complete, the people who were
    /// supplied before and are not listed are hidden.
    pub fn supply(
        &self,
        accounts: &[v1::ListedAccount],
        options: ImportOptions,
        new_id: impl FnMut() -> u64,
    ) -> ImportPlan {
        let rows = || {
            let mut rows = self.account_rows(accounts);
            // The end of the erasure causes the next comparison.
            rows.retain(|row| {
                row.fields
                    .as_ref()
                    .is_some_and(|fields| !self.editor.tenancy.catalogue.is_leaving(&fields.address))
            });
            rows
        };
        let options = ImportOptions { source: RowSource::Supply, hides_missing: true, ..options };
        let mut plan = self.plan_unattended(rows, &options, new_id);
        for row in &plan.rows {
            if row.waits {
                plan.problems.push(format!("{} waits for a decision: {}", row.address, row.detail));
            } else if matches!(RowAction::named(&row.action), Some(RowAction::Refused | RowAction::Skipped)) {
                plan.problems.push(format!("{}: {}", row.address, row.detail));
            }
        }
        if options.has_no_account_list {
            let added = plan.changes.iter().filter(|(person, _)| person.revision == 0);
            plan.problems.extend(added.filter_map(|(person, _)| self.second_account(person)));
        }
        plan
    }

    /// Compares a partial list, which has the accounts with the `named` addresses. Returns `None` if only the whole list can decide.
    ///
    /// A part may add people and change their details. An address that is gone or has another holder may be half of a move or a swap,
    /// whose other half a later report names.
    pub fn supply_part(
        &self,
        named: &[PresentityKey],
        accounts: &[v1::ListedAccount],
        options: ImportOptions,
        new_id: impl FnMut() -> u64,
    ) -> Option<ImportPlan> {
        let mut listed = BTreeSet::new();
        for account in accounts {
            listed.insert(self.editor.address(&account.address).ok()?);
        }
        let holders = named.iter().filter_map(|name| self.editor.tenancy.catalogue.present(name.as_str()));
        if holders.filter(|person| person.is_supplied).any(|person| !listed.contains(person.address.as_str()))
        {
            return None;
        }
        let plan = self.supply(accounts, ImportOptions { is_complete: false, ..options }, new_id);
        let stays_within = plan.changes.iter().all(|(person, _)| listed.contains(person.address.as_str()));
        (stays_within && !plan.changes_holders() && plan.aliases.is_empty() && plan.problems.is_empty())
            .then_some(plan)
    }

    /// Returns a row for each address of the accounts that the rights cover.
    pub fn account_rows(&self, accounts: &[v1::ListedAccount]) -> Vec<ImportRow> {
        let mut places = BTreeMap::new();
        let mut rows = Vec::<ImportRow>::new();
        for account in accounts {
            // An account in a domain that is not served has no phones here; `CustomerPlan` names that domain.
            let Ok(address) = self.editor.address(&account.address) else { continue };
            let mut fields = PersonFields { address: address.to_string(), ..self.fields_of(account) };
            let place = *places.entry(address).or_insert(rows.len());
            if place == rows.len() {
                rows.push(ImportRow { line: place as u32 + 1, is_extension: true, ..ImportRow::default() });
            }
            let row = &mut rows[place];
            // Each of the ids would erase the holder of the other id, without end.
            if row.fields.as_ref().is_some_and(|earlier| earlier.supplier_id != fields.supplier_id) {
                row.problem = "it is listed with several person ids".to_owned();
                fields.supplier_id = None;
            }
            row.fields = Some(fields);
        }
        rows
    }

    /// Adds the stored aliases to an account, unless they are those of a former holder.
    pub fn add_known_aliases(&self, account: &mut v1::ListedAccount) {
        let id = account.holder.as_ref().map_or("", |holder| holder.person_id.trim());
        let known = self
            .editor
            .address(&account.address)
            .ok()
            .and_then(|address| self.editor.tenancy.catalogue.person(address.as_str()));
        if let Some(person) = known.filter(|person| has_id(person, UNNAMED, id) != Some(false)) {
            account.addresses.splice(..0, person.addresses);
        }
    }

    /// Returns the problem of a new person who has the id of a stored person.
    fn second_account(&self, new: &v1::Person) -> Option<String> {
        let mut people = self.editor.tenancy.catalogue.with_supplier_id(
            domain_of(&new.address),
            UNNAMED,
            &new.supplier_id,
        );
        let known = people.find(|person| person.billing_tenant == new.billing_tenant)?;
        Some(format!(
            "{} has the person id of {}, and is a second person, because only `AccountList` shows a move; if the person has moved, set the role again and erase the former address",
            new.address, known.address
        ))
    }

    /// Returns what an account says about its user. An empty text leaves what an administrator has entered.
    fn fields_of(&self, account: &v1::ListedAccount) -> PersonFields {
        let v1::AccountHolder { name, department, email, person_id } =
            account.holder.clone().unwrap_or_default();
        let given = |text: String| Some(text).filter(|text| !text.trim().is_empty());
        let addresses = account
            .addresses
            .iter()
            .filter(|address| self.editor.address(address).is_ok())
            .cloned()
            .collect();
        PersonFields {
            address: account.address.clone(),
            name: given(name),
            department: given(department),
            email: given(email),
            supplier_id: given(person_id),
            billing_tenant: Some(account.tenant.clone()),
            addresses: Some(v1::Addresses { addresses }),
            ..PersonFields::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{Person, Role};

    use super::*;
    use crate::testing::{account, applied, company, complete, editor, fields, importer, stored, supplied};
    use catalogue::Tenancy;

    #[test]
    fn a_batch_has_whole_tenants_and_no_account_of_a_domain_that_is_not_served() {
        let accounts = ["a@lab.test", "b@other.test", "c@lab.test", "d@unknown.test"].map(account_at);

        let contents = [1, 3].map(|size| {
            let batches = importer(&company()).batches(accounts.to_vec(), size).into_iter();
            Vec::from_iter(batches.map(|batch| (batch.domains.join(" "), batch.accounts.len())))
        });

        assert_eq!(contents[0], [("lab.test".to_owned(), 2), ("other.test".to_owned(), 1)]);
        assert_eq!(contents[1], [("lab.test other.test".to_owned(), 3)]);
    }

    #[test]
    fn a_batch_hides_only_people_of_its_own_domains_also_if_it_has_no_account() {
        let accounts = ["a@lab.test", "b@lab.test", "c@other.test"].map(account_at);
        let tenancy = supplied(&company(), &accounts);

        let batches = importer(&tenancy).batches(accounts[..1].to_vec(), 1);
        let hidden = batches.into_iter().map(|batch| {
            let options = ImportOptions { batch_domains: Some(batch.domains), ..complete() };
            let plan = importer(&tenancy).supply(&batch.accounts, options, || 9);
            let hidden = plan.people().filter(|person| person.is_missing);
            Vec::from_iter(hidden.map(|person| person.address.clone()))
        });

        assert_eq!(Vec::from_iter(hidden), [["b@lab.test"], ["c@other.test"]]);
    }

    #[test]
    fn an_old_list_is_found_to_erase_hide_or_move_a_person_who_was_written_after_it() {
        let old_list = [account("201", "1")];
        let before = supplied(&company(), &old_list);
        let successor = vec![account("201", "2")];
        let newcomer = vec![account("201", "1"), account("202", "2")];
        let mover = vec![account("202", "1")];

        for new_list in [successor, newcomer, mover] {
            let after = supplied(&before, &new_list);
            let plan = importer(&after).supply(&old_list, complete(), || 9);

            assert!(plan.displaces_newer(&after.catalogue, before.catalogue.version()), "{new_list:?}");
            assert!(!plan.displaces_newer(&after.catalogue, after.catalogue.version()), "{new_list:?}");
        }
    }

    #[test]
    fn an_account_with_another_name_waits_while_its_person_has_a_role() {
        let tenancy = supplied(&with_administrator(""), &[named("101", "")]);

        let tenancy = supplied(&tenancy, &[named("Yan Li", "")]);

        assert_eq!([zoe(&tenancy).name, zoe(&tenancy).waiting.unwrap().name], ["Zoe Quandt", "Yan Li"]);
        let again = importer(&tenancy).supply(&[named("Yan Li", "")], complete(), || 9);
        assert_eq!((again.people().count(), again.problems.len()), (0, 1));
        assert_eq!(zoe(&supplied(&tenancy, &[named("Zoe Quandt", "")])).waiting, None);
    }

    #[test]
    fn the_former_user_of_the_address_of_a_list_is_hidden_once_and_not_erased() {
        let options = ImportOptions { lists: [PresentityKey::restored("600@lab.test")].into(), ..complete() };
        let plan =
            |tenancy: &Tenancy| importer(tenancy).supply(&[account("600", "b")], options.clone(), || 9);
        let tenancy = supplied(&company(), &[account("600", "a")]);

        let tenancy = stored(&tenancy, plan(&tenancy));

        let former = tenancy.catalogue.person("600@lab.test").unwrap();
        assert_eq!((&*former.supplier_id, former.is_missing), ("a", true));
        assert_eq!((plan(&tenancy).people().count(), plan(&tenancy).problems.len()), (0, 1));
    }

    #[test]
    fn a_person_follows_the_id_to_the_address_of_a_leaver() {
        let tenancy = supplied(&with_administrator("2"), &[account("201", "1"), account("zoe", "2")]);

        let tenancy = supplied(&tenancy, &[account("201", "2")]);

        let moved = tenancy.catalogue.present("201@lab.test").unwrap();
        assert_eq!((&*moved.name, moved.role()), ("Zoe Quandt", Role::Administrator));
        assert_eq!(tenancy.catalogue.person("zoe@lab.test"), None);
    }

    #[test]
    fn the_mail_address_of_an_account_moves_no_administrator_unasked() {
        let tenancy = with_administrator("");
        let tenancy =
            applied(&tenancy, Kind::SetPerson(Person { email: "zoe@mail.test".into(), ..zoe(&tenancy) }));
        let holder = v1::AccountHolder { email: "zoe@mail.test".into(), ..Default::default() };

        let tenancy = supplied(&tenancy, &[v1::ListedAccount { holder: Some(holder), ..account("eve", "") }]);

        assert!(tenancy.catalogue.person("eve@lab.test").is_none() && zoe(&tenancy).waiting.is_some());
    }

    #[test]
    fn an_account_that_returns_without_its_id_gets_no_role_unasked() {
        let hidden = supplied(&with_administrator(""), &[]);
        let role = |name| {
            let tenancy = stored(&hidden, importer(&hidden).supply(&[named(name, "")], complete(), || 9));
            tenancy.catalogue.present("zoe@lab.test").map(|person| person.role())
        };
        let names = ["Zoe Quandt", "Yan Li", ""];

        assert_eq!(names.map(role), [None; 3]);
        let renamed = PersonFields { name: Some("Yan Li".into()), ..fields("zoe@lab.test") };
        assert_eq!(editor(&hidden).edit(&renamed, 9).unwrap().1.role(), Role::User);
    }

    #[test]
    fn two_accounts_swap_their_aliases() {
        let with = |user, number| v1::ListedAccount {
            addresses: vec![format!("sip:{number}@lab.test")],
            ..account(user, user)
        };
        let tenancy = supplied(&company(), &[with("zoe", 201), with("yan", 202)]);
        let swapped = [with("zoe", 202), with("yan", 201)];

        let tenancy = supplied(&supplied(&tenancy, &swapped), &swapped);

        assert_eq!(tenancy.catalogue.person("201@lab.test").unwrap().address, "yan@lab.test");
    }

    #[test]
    fn an_id_that_lost_its_zeros_and_an_address_with_two_ids_erase_nobody() {
        let tenancy = supplied(&company(), &[account("zoe", "001010"), account("yan", "2")]);
        let accounts = [account("zoe", "'1,010"), account("yan", "1"), account("yan", "2")];

        let problems = importer(&tenancy).supply(&accounts, complete(), || 9).problems;
        let tenancy = supplied(&tenancy, &accounts);

        assert_eq!(problems, ["yan@lab.test: it is listed with several person ids"]);
        assert!(
            ["zoe@lab.test", "yan@lab.test"]
                .iter()
                .all(|address| tenancy.catalogue.present(address).is_some())
        );
    }

    #[test]
    fn a_supplier_adds_people_and_hides_those_that_it_does_not_list_any_more() {
        let tenancy = supplied(&company(), &[account("zoe", "1"), account("yan", "2")]);

        let tenancy = supplied(&tenancy, &[account("zoe", "1")]);

        assert!(
            tenancy.catalogue.present("zoe@lab.test").is_some()
                && tenancy.catalogue.present("bob@lab.test").is_some()
        );
        assert!(tenancy.catalogue.person("yan@lab.test").unwrap().is_missing);
        assert!(importer(&tenancy).supply(&[account("zoe", "1")], complete(), || 9).changes.is_empty());
    }

    #[test]
    fn another_id_with_another_name_erases_the_former_holder() {
        let tenancy = with_administrator("1");
        let mut successor = account("zoe", "2");
        successor.holder.as_mut().unwrap().name = "Nina".into();

        let plan = importer(&tenancy).supply(&[successor], complete(), || 9);

        let erasing = applied(&tenancy, Kind::SetPerson(plan.erasures[0].0.clone()));
        assert_eq!(importer(&erasing).supply(&[account("zoe", "2")], complete(), || 9).people().count(), 0);
        let next = zoe(&stored(&tenancy, plan));
        assert_eq!((&*next.supplier_id, &*next.name, next.role()), ("2", "Nina", Role::User));
    }

    #[test]
    fn another_id_in_an_answer_shows_that_the_role_is_the_former_holders() {
        let tenancy = with_administrator("1");

        let are_other =
            ["2", "001", "", "tbd"].map(|id| tenancy.has_role_of_former_holder("zoe@lab.test", id));

        assert_eq!(are_other, [true, false, false, false]);
    }

    #[test]
    fn without_a_list_an_id_at_two_addresses_is_a_problem_and_prevents_the_erasure() {
        let options = ImportOptions { has_no_account_list: true, ..ImportOptions::default() };
        let tenancy = with_administrator("1");

        let moved = importer(&tenancy).supply(&[account("150", "1")], options.clone(), || 9);
        let problems = moved.problems.concat();
        let succeeded = importer(&stored(&tenancy, moved)).supply(&[account("zoe", "2")], options, || 10);

        assert!(problems.starts_with("150@lab.test has the person id of zoe@lab.test"), "{problems}");
        assert!(succeeded.erasures.is_empty() && succeeded.rows[0].waits);
    }

    #[test]
    fn a_partial_list_adds_and_changes_its_people_and_hides_no_other_person() {
        let tenancy = supplied(&company(), &[named("Zoe Quandt", "1"), account("yan", "2")]);

        let plan =
            part(&tenancy, &["zoe", "new", "a-login"], &[named("Zoe Stone", "1"), account("new", "3")]);

        let tenancy = stored(&tenancy, plan.unwrap());
        assert_eq!(zoe(&tenancy).name, "Zoe Stone");
        assert!(
            ["yan@lab.test", "new@lab.test"]
                .iter()
                .all(|address| tenancy.catalogue.present(address).is_some())
        );
    }

    #[test]
    fn what_may_be_half_of_a_move_or_a_swap_needs_the_whole_list() {
        let with_alias =
            |account| v1::ListedAccount { addresses: vec!["sip:201@lab.test".into()], ..account };
        let tenancy = supplied(&company(), &[with_alias(named("Zoe Quandt", "1")), account("yan", "2")]);
        let elsewhere = v1::ListedAccount { address: "sip:zoe@new.test".into(), ..account("zoe", "7") };

        for (case, name, accounts) in [
            ("an account is gone", "zoe", vec![]),
            ("its alias is gone", "201", vec![]),
            ("its id is at a new address", "150", vec![account("150", "1")]),
            ("it has the id of another account", "zoe", vec![account("zoe", "2")]),
            ("it has a successor", "zoe", vec![named("Nina Berg", "3")]),
            ("it takes an alias", "yan", vec![with_alias(account("yan", "2"))]),
            ("its domain is new", "other", vec![elsewhere]),
        ] {
            assert!(part(&tenancy, &[name], &accounts).is_none(), "{case}");
        }
    }

    #[test]
    fn the_people_of_a_domain_that_is_not_served_are_not_hidden() {
        let mut tenancy = Tenancy::new(catalogue::Configured::default());
        tenancy.set_catalogue(with_administrator("1").catalogue);

        let plan = importer(&tenancy).supply(&[named("Zoe Quandt", "1")], complete(), || 9);

        assert_eq!(plan.people().count(), 0);
    }

    fn part(tenancy: &Tenancy, users: &[&str], accounts: &[v1::ListedAccount]) -> Option<ImportPlan> {
        let named: Vec<_> =
            users.iter().map(|user| PresentityKey::restored(&format!("{user}@lab.test"))).collect();
        importer(tenancy).supply_part(&named, accounts, ImportOptions::default(), || 9)
    }

    fn named(name: &str, id: &str) -> v1::ListedAccount {
        let holder = v1::AccountHolder { name: name.into(), person_id: id.into(), ..Default::default() };
        v1::ListedAccount { holder: Some(holder), ..account("zoe", "") }
    }

    fn with_administrator(id: &str) -> Tenancy {
        let tenancy = supplied(&company(), &[named("Zoe Quandt", id)]);
        applied(&tenancy, Kind::SetPerson(Person { role: Role::Administrator.into(), ..zoe(&tenancy) }))
    }

    fn zoe(tenancy: &Tenancy) -> Person {
        tenancy.catalogue.person("zoe@lab.test").unwrap()
    }

    fn account_at(address: &str) -> v1::ListedAccount {
        v1::ListedAccount { address: format!("sip:{address}"), ..Default::default() }
    }
}
