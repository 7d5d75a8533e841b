//! What the accounts of the accounts file or of billing change in the directory.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{self, Person, PersonFields};

use crate::Editor;
use crate::catalogue::names;
use crate::person::changed;
use crate::succession::{contradicts, for_new_user, has_id_of, has_other_user, is_name};

/// What the accounts file or billing changes.
#[derive(Debug, Default)]
pub struct Supply {
    pub changes: Vec<(Person, Vec<&'static str>)>,
    /// Why accounts were passed over.
    pub problems: Vec<String>,
    /// People with a role whose accounts may have new users.
    pub doubts: Vec<String>,
}

impl Supply {
    /// Hides the former user of a list's address, because the erasure would remove the list.
    pub fn spare_lists(&mut self, is_list: impl Fn(&str) -> bool) {
        self.changes.retain_mut(|(person, fields)| {
            if person.erasure == 0 || !is_list(&person.address) {
                return true;
            }
            self.problems.push(format!(
                "{} has a new holder and is a list; the former holder is erased when the list is removed",
                person.address
            ));
            let was_missing = person.is_missing;
            (*person, *fields) = missing(Person { erasure: 0, ..person.clone() });
            !was_missing
        });
    }
}

impl Editor<'_> {
    /// Compares accounts with the directory. `is_complete`: the supplier has no other accounts, so the people that it has supplied
    /// before and does not list are missing. An address with another user begins the erasure of the former user.
    pub fn supply(
        &self,
        accounts: &[v1::ListedAccount],
        is_complete: bool,
        mut new_id: impl FnMut() -> u64,
    ) -> Supply {
        let (mut supply, mut listed, mut claimed) =
            (Supply::default(), BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        let catalogue = &self.served.catalogue;
        for account in accounts {
            // An account in a domain that is not served has no phones here.
            let Ok(address) = self.address(&account.address) else { continue };
            listed.entry(address.to_string()).or_default().push(account);
        }
        for (address, accounts) in listed.iter().filter(|(address, _)| !catalogue.is_leaving(address)) {
            let id =
                |account: &v1::ListedAccount| account.holder.as_ref().map(|holder| holder.person_id.clone());
            let account = accounts[accounts.len() - 1];
            // Each of the ids would erase the user of the other, without end.
            if accounts.iter().any(|other| id(other) != id(account)) {
                supply.problems.push(format!("{address} is listed with several person ids"));
                continue;
            }
            let mut fields = self.fields_of(account);
            self.drop_placeholder(&mut fields);
            let stored = catalogue.person(address).filter(|stored| stored.address == *address);
            let next = Person {
                address: address.clone(),
                supplier_id: fields.supplier_id().to_owned(),
                ..Person::default()
            };
            // Nothing shows that the account has returned with its former user.
            let is_nameless = stored.as_ref().is_some_and(|stored| {
                stored.is_missing && !is_name(fields.name()) && !has_id_of(&fields, stored)
            });
            if let Some(stored) =
                stored.filter(|stored| fields.supplier_id.is_some() && has_other_user(Some(stored), &next))
            {
                supply.changes.push((Person { erasure: 1, ..stored }, vec!["holder"]));
                continue;
            }
            // A later list enters such an address once it is free, so two accounts can swap their addresses.
            let owner = |alias: &String| {
                catalogue.person(self.address(alias).ok()?.as_str()).filter(|owner| owner.address != *address)
            };
            fields.addresses.get_or_insert_default().addresses.retain(|alias| {
                let problem = owner(alias)
                    .map(|owner| format!("{address}: {alias} still belongs to {}", owner.address));
                problem.map(|problem| supply.problems.push(problem)).is_none()
            });
            match self.edit(&fields, new_id()) {
                Ok((before, mut person)) if names(&person).all(|name| claimed.insert(name.to_owned())) => {
                    let is_other =
                        before.as_ref().is_some_and(|before| contradicts(before, &fields, &person));
                    // While an account stays, only its id shows a new user: names are corrected, and edited in the directory too.
                    let is_new_user = is_nameless || is_other && !person.is_supplied;
                    if (is_new_user || is_other) && person.role() != v1::Role::User {
                        let outcome = if is_new_user {
                            "has lost its role and its log-in"
                        } else {
                            "keeps its role; erase the person if it has one"
                        };
                        supply.doubts.push(format!("{address} may have a new holder, and {outcome}"));
                    }
                    if is_new_user {
                        person = for_new_user(person, &fields, new_id());
                    }
                    let person = Person {
                        is_supplied: true,
                        is_missing: false,
                        former_addresses: Vec::new(),
                        ..person
                    };
                    supply.changes.extend(changed((before, person)));
                }
                Ok(_) => supply.problems.push(format!("{address} shares an address with another account")),
                Err(bad) => supply.problems.push(format!("{address}: {bad}")),
            }
        }
        let is_gone = |person: &Person| {
            person.is_supplied
                && !person.is_missing
                && person.erasure == 0
                && !listed.contains_key(&person.address)
        };
        if is_complete {
            supply.changes.extend(catalogue.people().filter(is_gone).map(missing));
        }
        supply
    }

    /// Returns what an account says about its user. An empty text leaves what an administrator has entered.
    pub fn fields_of(&self, account: &v1::ListedAccount) -> PersonFields {
        let v1::AccountHolder { name, department, email, person_id } =
            account.holder.clone().unwrap_or_default();
        let given = |text: String| Some(text).filter(|text| !text.trim().is_empty());
        let addresses =
            account.addresses.iter().filter(|address| self.address(address).is_ok()).cloned().collect();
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

/// Hides a person. The aliases are free for other accounts.
fn missing(mut person: Person) -> (Person, Vec<&'static str>) {
    let former_addresses = std::mem::take(&mut person.addresses);
    (Person { is_missing: true, former_addresses, ..person }, vec!["supplier"])
}

#[cfg(test)]
mod tests {
    use proto::v1::roster_change::Kind;

    use super::*;
    use crate::testing::{account, applied, company, editor, fields, supplied};

    #[test]
    fn an_account_that_stays_keeps_its_role_under_another_name_with_a_warning() {
        let named = |name: &str| v1::ListedAccount {
            holder: Some(v1::AccountHolder { name: name.into(), ..Default::default() }),
            ..account("zoe", "")
        };
        let served = supplied(&company(), &[named("Zoe Quandt")]);
        let zoe = Person {
            role: v1::Role::Administrator.into(),
            ..served.catalogue.person("zoe@lab.test").unwrap()
        };
        let served = supplied(&applied(&served, Kind::SetPerson(zoe)), &[named("101")]);

        let Supply { changes, doubts, .. } = editor(&served).supply(&[named("Yan Li")], true, || 9);

        assert_eq!((changes[0].0.role(), doubts.len()), (v1::Role::Administrator, 1));
    }

    #[test]
    fn the_former_user_of_the_address_of_a_list_is_hidden_once_and_not_erased() {
        let spared = |served: &crate::Served| {
            let mut supply = editor(served).supply(&[account("600", "b")], true, || 9);
            supply.spare_lists(|address| address == "600@lab.test");
            supply
        };
        let served = supplied(&company(), &[account("600", "a")]);

        let (former, _) = spared(&served).changes.remove(0);
        assert_eq!((former.erasure, former.is_missing), (0, true));

        let again = spared(&applied(&served, Kind::SetPerson(former)));
        assert_eq!((again.changes.len(), again.problems.len()), (0, 1));
    }

    #[test]
    fn a_new_user_who_keeps_the_number_of_a_hidden_person_erases_the_former_user_and_is_entered() {
        let served = supplied(&company(), &[account("201", "1"), account("202", "2")]);
        let moved = [v1::ListedAccount { addresses: vec!["sip:202@lab.test".into()], ..account("201", "2") }];

        let erasing = supplied(&served, &moved);
        let served = supplied(&applied(&erasing, Kind::FinishErasures(u64::MAX)), &moved);

        assert!(erasing.catalogue.is_leaving("201@lab.test"));
        assert_eq!(served.catalogue.present("201@lab.test").unwrap().supplier_id, "2");
    }

    #[test]
    fn an_account_that_returns_under_another_name_without_an_id_has_no_role_and_no_log_in() {
        let named = |name: &str| v1::ListedAccount {
            holder: Some(v1::AccountHolder { name: name.into(), ..Default::default() }),
            ..account("zoe", "")
        };
        let served = supplied(&company(), &[named("Zoe Quandt")]);
        let zoe = served.catalogue.person("zoe@lab.test").unwrap();
        let zoe = Person { role: v1::Role::Administrator.into(), password_hash: "hash".into(), id: 1, ..zoe };
        let hidden = supplied(&applied(&served, Kind::SetPerson(zoe)), &[]);

        let [same, other] = ["Zoe Quandt", "Yan Li"]
            .map(|name| supplied(&hidden, &[named(name)]).catalogue.present("zoe@lab.test").unwrap());

        assert_eq!((same.role(), &*same.password_hash, same.id), (v1::Role::Administrator, "hash", 1));
        assert_eq!((other.role(), &*other.password_hash, other.id), (v1::Role::User, "", 9));
        let with_first_id =
            supplied(&hidden, &[account("zoe", "7")]).catalogue.present("zoe@lab.test").unwrap();
        let renamed = PersonFields { name: Some("Yan Li".into()), ..fields("zoe@lab.test") };
        assert_eq!(
            [with_first_id.role(), editor(&hidden).edit(&renamed, 9).unwrap().1.role()],
            [v1::Role::User; 2]
        );
    }

    #[test]
    fn two_accounts_swap_their_aliases() {
        let with = |user, number| v1::ListedAccount {
            addresses: vec![format!("sip:{number}@lab.test")],
            ..account(user, user)
        };
        let served = supplied(&company(), &[with("zoe", 201), with("yan", 202)]);
        let swapped = [with("zoe", 202), with("yan", 201)];

        let served = supplied(&supplied(&served, &swapped), &swapped);

        assert_eq!(served.catalogue.person("201@lab.test").unwrap().address, "yan@lab.test");
    }

    #[test]
    fn an_id_that_lost_its_zeros_and_an_address_with_two_ids_erase_nobody() {
        let served = supplied(&company(), &[account("zoe", "001010"), account("yan", "2")]);
        let accounts = [account("zoe", "'1,010"), account("yan", "1"), account("yan", "2")];

        let problems = editor(&served).supply(&accounts, true, || 9).problems;
        let served = supplied(&served, &accounts);

        assert_eq!(problems, ["yan@lab.test is listed with several person ids"]);
        assert!(
            ["zoe@lab.test", "yan@lab.test"]
                .iter()
                .all(|address| served.catalogue.present(address).is_some())
        );
    }

    #[test]
    fn a_supplier_adds_people_and_hides_those_that_it_does_not_list_any_more() {
        let served = supplied(&company(), &[account("zoe", "1"), account("yan", "2")]);

        let served = supplied(&served, &[account("zoe", "1")]);

        assert!(
            served.catalogue.present("zoe@lab.test").is_some()
                && served.catalogue.present("bob@lab.test").is_some()
        );
        assert!(served.catalogue.person("yan@lab.test").unwrap().is_missing);
        assert!(editor(&served).supply(&[account("zoe", "1")], true, || 9).changes.is_empty());
    }

    #[test]
    fn an_address_with_another_user_begins_the_erasure_of_the_former_user() {
        let served = supplied(&company(), &[account("zoe", "1")]);

        let served = supplied(&served, &[account("zoe", "2")]);

        assert!(served.catalogue.is_leaving("zoe@lab.test"));
        assert!(editor(&served).supply(&[account("zoe", "2")], true, || 9).changes.is_empty());
    }

    #[test]
    fn the_first_account_of_a_person_who_was_entered_by_hand_gets_the_role_only_with_the_same_name_or_mail_address()
     {
        let bob = company().catalogue.person("bob@lab.test").unwrap();
        let bob = Person { role: v1::Role::Administrator.into(), email: "bob@mail.test".into(), ..bob };
        let served = applied(&company(), Kind::SetPerson(bob));
        let is_administrator = |(name, email): (&str, &str)| {
            let holder = v1::AccountHolder { name: name.into(), email: email.into(), ..Default::default() };
            let served =
                supplied(&served, &[v1::ListedAccount { holder: Some(holder), ..account("bob", "") }]);
            served.catalogue.present("bob@lab.test").unwrap().role() == v1::Role::Administrator
        };

        assert_eq!(
            [("", ""), ("STONE, Bob", ""), ("Robert Stone", "Bob@mail.test")].map(is_administrator),
            [true; 3]
        );
        assert_eq!(
            [("Bob Quandt", ""), ("Yan Li", "yan@mail.test"), ("", "yan@mail.test")].map(is_administrator),
            [false; 3]
        );
    }
}
