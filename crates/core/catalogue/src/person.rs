//! Makes the record of a person from what was typed, imported or supplied. Every door passes [`Editor::edit`].

use std::collections::BTreeSet;

use placement::PresentityKey;
use proto::v1::{self, ConnectorRights, Person, PersonFields, Role};

use crate::BadChangeKind::{Conflict, Forbidden, Invalid};
use crate::account::is_blocked;
use crate::records::{MAX_ADDRESSES, names};
use crate::succession::{SCIM, for_new_user, is_other_name, supplier_ids, supplier_record};
use crate::texts::{PERSON_TEXTS, text};
use crate::vouching::HIDDEN_BY_LIST;
use crate::{BadChange, Tenancy, account, covers, domain_of, role_of};

/// The only difference of a record in which nothing has changed but what it records about its sources.
pub const SOURCE_NOTES: &str = "source";

/// Who changes people.
#[derive(Clone, Copy)]
pub struct Editor<'a> {
    pub tenancy: &'a Tenancy,
    pub rights: &'a ConnectorRights,
    /// Whether the catalogue has the accounts of phones. Otherwise SIP passwords are refused.
    pub has_accounts: bool,
}

/// Whether a change describes the person who has its address.
#[derive(Clone, Copy)]
pub enum Continuity {
    SamePerson,
    /// A change by hand, which names only the address.
    Unknown,
}

impl Editor<'_> {
    /// Reads an address that the rights cover.
    pub fn address(&self, text: &str) -> Result<PresentityKey, BadChange> {
        let key = PresentityKey::read(text).map_err(|bad| Invalid.because(bad.fault(), bad.remedy()))?;
        let domain = key.domain();
        if !covers(self.rights, domain) {
            return Err(Forbidden.because(
                reasons::foreign_domain(&domain),
                reasons::use_domain(&self.rights.domains.join(" or ")),
            ));
        }
        match self.tenancy.tenant_of(domain) {
            Some(_) => Ok(key),
            None => {
                Err(Invalid.because(reasons::not_served(&domain), "correct it, or give it to a tenant first"))
            }
        }
    }

    /// Returns the record to store with the fields that change; `None` if nothing changes.
    pub fn change(
        &self,
        fields: &PersonFields,
        new_id: u64,
    ) -> Result<Option<crate::PersonChange>, BadChange> {
        self.edit(fields, new_id).map(changed)
    }

    /// Returns the stored record, if there is one, and the record after the change. `new_id` is for a new person.
    pub fn edit(&self, fields: &PersonFields, new_id: u64) -> Result<(Option<Person>, Person), BadChange> {
        self.edit_after(&BTreeSet::new(), None, fields, new_id, Continuity::Unknown)
    }

    /// The same for a change that is stored after the aliases in `freed` were removed from their users. `known` is the
    /// stored record, if the caller has read it already.
    pub fn edit_after(
        &self,
        freed: &BTreeSet<String>,
        known: Option<Person>,
        fields: &PersonFields,
        new_id: u64,
        continuity: Continuity,
    ) -> Result<(Option<Person>, Person), BadChange> {
        let address = self.address(&fields.address)?;
        let before = known
            .or_else(|| self.tenancy.catalogue.person(address.as_str()))
            .filter(|_| !freed.contains(address.as_str()));
        let mut person = match before.clone() {
            Some(owner) if owner.address != address.as_str() => return Err(taken(address.as_str(), &owner)),
            Some(owner) if owner.erasure > 0 => {
                return Err(Conflict.because(reasons::being_erased(&address), reasons::login_in_seconds()));
            }
            Some(person) => person,
            None => Person { id: new_id.max(1), address: address.to_string(), ..Person::default() },
        };
        for field in PERSON_TEXTS {
            if let Some(typed) = (field.typed)(fields) {
                (field.store)(&mut person, field.read(typed)?);
            }
        }
        for (what, typed, stored) in [
            ("person id", &fields.supplier_id, &mut person.supplier_id),
            ("tenant", &fields.billing_tenant, &mut person.billing_tenant),
        ] {
            if let Some(typed) = typed {
                *stored = text(what, typed)?;
            }
        }
        if let Some(typed) = &fields.role {
            person.set_role(role(typed)?);
        }
        // A change by hand must not give the phone back to a leaver whom a list has hidden. Only a row shows that person again.
        let stays_hidden = person.is_missing
            && !person.is_supplied
            && person.vouching.is_none_or(|vouching| vouching.absent_since == HIDDEN_BY_LIST);
        let is_replaced = |before: &&Person| match continuity {
            // Without the former supplier, no account shows that a leaver has returned.
            _ if before.is_missing && before.is_supplied && self.has_accounts => true,
            Continuity::SamePerson => false,
            Continuity::Unknown => {
                before.is_missing
                    && (self.has_accounts && !stays_hidden || is_other_name(&before.name, &person.name))
            }
        };
        if let Some(before) = before.as_ref().filter(is_replaced) {
            // A form and an export repeat the values of the former user.
            let role = if person.role == before.role { Role::User.into() } else { person.role };
            for field in PERSON_TEXTS.iter().filter(|field| field.is_personal) {
                if (field.stored)(&person) == (field.stored)(before) {
                    (field.store)(&mut person, String::new());
                }
            }
            person = Person { role, ..for_new_user(person, fields, new_id) };
        }
        if let Some(typed) = &fields.addresses {
            person.addresses = self.aliases(&address, &typed.addresses)?;
        }
        if fields.resets_login {
            person.password_hash.clear();
            person.identity = None;
            // An account of the catalogue is not needed for the pages, so the mark of its removal can stay.
            person.login_needs_account &= self.has_accounts;
        }
        if self.has_accounts {
            let had_account = !account::stored_ha1s(&person).is_empty();
            person.account = account::changed(&person, fields)?;
            // The mark distinguishes a removed account from an address that never had an account, such as a ring group.
            person.login_needs_account |= had_account && account::stored_ha1s(&person).is_empty();
            // The cluster may have had a supplier before.
            person.is_supplied = false;
            if !stays_hidden {
                person.is_missing = false;
                person.former_addresses.clear();
            }
        } else if fields
            .sip_password
            .as_ref()
            .or(fields.ha1.as_ref())
            .or(fields.login.as_ref())
            .is_some_and(|text| !text.is_empty())
            || fields.publishes_for_domain == Some(true)
        {
            return Err(Conflict.because(
                "the accounts of phones come from billing or a file here",
                "change the account there",
            ));
        } else if fields.is_blocked.is_some() {
            // The block closes the pages; billing or the file decides about phones.
            person.account = account::changed(
                &person,
                &PersonFields { is_blocked: fields.is_blocked, ..PersonFields::default() },
            )?;
        }
        if let Some(before) = before.as_ref().filter(|_| person.is_sip_login_closed) {
            let is_by_hand = matches!(continuity, Continuity::Unknown);
            let [old, new] = [before, &person].map(account::stored_ha1s);
            // The first password in the export of a PBX may be the one that the desk's former user has.
            let has_new_password = !new.is_empty() && old != new && (is_by_hand || !old.is_empty());
            person.is_sip_login_closed = !(has_new_password || is_by_hand && fields.role.is_some());
        }
        let other = |name| {
            Some((name, self.tenancy.catalogue.person(name).filter(|owner| owner.address != person.address)?))
        };
        if let Some((name, owner)) =
            names(&person).filter(|name| *name != person.address && !freed.contains(*name)).find_map(other)
        {
            return Err(taken(name, &owner));
        }
        if before.as_ref() != Some(&person) {
            before.iter().chain([&person]).try_for_each(|person| self.check_role(person))?;
        }
        Ok((before, person))
    }

    /// Reception and administrators have rights in all domains of their tenant, so changing, inviting or erasing them needs such rights too.
    pub fn check_role(&self, person: &Person) -> Result<(), BadChange> {
        let domains = || {
            self.tenancy.domains_of(self.tenancy.tenant_of(domain_of(&person.address)).unwrap_or_default())
        };
        match person.role() == Role::User || domains().iter().all(|domain| covers(self.rights, domain)) {
            true => Ok(()),
            false => Err(Forbidden.because(
                format!("the role of {} is for the whole tenant", person.address),
                "use a token for the whole tenant",
            )),
        }
    }

    /// A number or a name alone is in the domain of the main address. All addresses are in one tenant.
    pub fn aliases(&self, main: &PresentityKey, typed: &[String]) -> Result<Vec<String>, BadChange> {
        let mut addresses = Vec::new();
        for text in typed {
            let invalid = |bad: notation::BadInput| Invalid.because(bad.fault(), bad.remedy);
            let dotted = notation::number(text).ok().flatten().filter(|_| text.contains('.'));
            for party in notation::parties(dotted.as_ref().unwrap_or(text)).map_err(invalid)? {
                for key in party.users(main.domain()).map_err(invalid)? {
                    let user = key.user();
                    let is_name = user.contains(char::is_alphanumeric) && !user.contains([' ', '/']);
                    if !is_name && !party.text.contains('@') {
                        return Err(Invalid.because(
                            reasons::no_alias().about(&format_args!("{:?}", party.text)),
                            reasons::write_alias(),
                        ));
                    }
                    self.address(key.as_str())?;
                    // Billing and the accounts file decide by themselves which addresses an account has.
                    if (self.has_accounts || !self.rights.is_operator)
                        && self.tenancy.tenant_of(key.domain()) != self.tenancy.tenant_of(main.domain())
                    {
                        return Err(
                            Forbidden.because(format!("{key} is in another tenant than {main}"), "remove it")
                        );
                    }
                    addresses.extend(
                        (key != *main && !addresses.contains(&key.to_string())).then(|| key.to_string()),
                    );
                    if addresses.len() > MAX_ADDRESSES {
                        return Err(Invalid.because(
                            reasons::many_aliases(&main, &MAX_ADDRESSES),
                            reasons::remove_aliases(),
                        ));
                    }
                }
            }
        }
        Ok(addresses)
    }
}

/// Returns a person without secrets.
pub fn shown(mut person: Person) -> v1::ShownPerson {
    let has_password = !std::mem::take(&mut person.password_hash).is_empty();
    let has_sip_password =
        person.account.as_mut().is_some_and(|account| !std::mem::take(&mut account.ha1s).is_empty());
    v1::ShownPerson { has_sip_password, has_password, person: Some(person) }
}

/// Returns what colleagues dial: the shortest number among the addresses, or else the user of the main address. Empty for a person
/// who has lost the number.
pub fn number(person: &Person) -> String {
    let users = [&person.address]
        .into_iter()
        .chain(&person.addresses)
        .filter(|address| !crate::succession::is_address_without_number(address))
        .map(|address| PresentityKey::restored(address).user().into_owned());
    let numbers = users.clone().filter(|user| notation::normalise_number(user).is_some());
    numbers.min_by_key(String::len).or_else(|| users.into_iter().next()).unwrap_or_default()
}

/// Returns the record to store with the fields that change; `None` if nothing changes.
pub fn changed((before, person): (Option<Person>, Person)) -> Option<(Person, Vec<&'static str>)> {
    match before {
        Some(before) if before == person => None,
        Some(before) => Some(differences(&before, &person))
            .filter(|fields| !fields.is_empty())
            .map(|fields| (person, fields)),
        None => Some((person, Vec::new())),
    }
}

/// Returns the names of the fields that differ, for a preview and the audit log.
pub fn differences(before: &Person, after: &Person) -> Vec<&'static str> {
    let unblocked =
        |person: &Person| v1::SipAccount { is_blocked: false, ..person.account.clone().unwrap_or_default() };
    let hiding = |person: &Person| {
        (person.is_missing, person.vouching.is_some_and(|vouching| vouching.absent_since == HIDDEN_BY_LIST))
    };
    let texts = PERSON_TEXTS.iter().map(|field| (field.key, (field.stored)(before) != (field.stored)(after)));
    let others = [
        ("role", before.role != after.role),
        ("addresses", before.addresses != after.addresses),
        ("SIP password or account", unblocked(before) != unblocked(after)),
        (if is_blocked(after) { "blocked" } else { "unblocked" }, is_blocked(before) != is_blocked(after)),
        ("log-in", (&before.password_hash, &before.identity) != (&after.password_hash, &after.identity)),
        (
            if after.waiting.is_some() { "question opened" } else { "question closed" },
            before.waiting != after.waiting,
        ),
        (
            if after.is_sip_login_closed {
                "log-in by SIP password closed"
            } else {
                "log-in by SIP password opened"
            },
            before.is_sip_login_closed != after.is_sip_login_closed,
        ),
        ("tenant", before.billing_tenant != after.billing_tenant),
        (if after.is_missing { "hidden" } else { "shown again" }, hiding(before) != hiding(after)),
        ("id", supplier_ids(before).ne(supplier_ids(after))),
        (
            "supplier",
            before.is_supplied != after.is_supplied
                || supplier_record(before, SCIM) != supplier_record(after, SCIM)
                || before.login_needs_account != after.login_needs_account
                    && !account::has_lost_sip_password(before, after),
        ),
    ];
    let fields: Vec<_> = texts.chain(others).filter_map(|(name, differs)| differs.then_some(name)).collect();
    let has_other_notes =
        before.confirmed_rows != after.confirmed_rows || before.provenance != after.provenance;
    if fields.is_empty() && has_other_notes { vec![SOURCE_NOTES] } else { fields }
}

fn taken(name: &str, owner: &Person) -> BadChange {
    if name == owner.address {
        return Conflict.because(reasons::main_address_taken(&name), reasons::merge_or_erase());
    }
    Conflict.because(reasons::alias_taken(&name, &owner.address), reasons::remove_from_person())
}

fn role(typed: &str) -> Result<Role, BadChange> {
    match role_of(typed) {
        Some(role @ (Role::User | Role::Reception | Role::Administrator)) => Ok(role),
        _ => Err(Invalid.because(
            format!("{typed:?} is not the role of a person"),
            "write user, reception or administrator",
        )),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{OPERATOR, company, fields, rights, texts};

    #[test]
    fn a_hidden_person_returns_by_a_change_once_the_directory_has_the_accounts() {
        let bob = Person {
            role: Role::Administrator.into(),
            is_supplied: true,
            is_missing: true,
            ..company().catalogue.person("bob@lab.test").unwrap()
        };
        let tenancy = crate::testing::applied(&company(), v1::catalogue_change::Kind::SetPerson(bob));

        let (_, bob) = Editor { tenancy: &tenancy, rights: &OPERATOR, has_accounts: true }
            .edit(&PersonFields { role: Some("administrator".into()), ..fields("bob@lab.test") }, 9)
            .unwrap();

        assert!(!bob.is_missing && !bob.is_supplied && bob.role() == Role::User);
    }

    #[test]
    fn a_person_can_be_blocked_although_the_accounts_come_from_a_file() {
        let blocked = PersonFields { is_blocked: Some(true), ..fields("bob@lab.test") };

        let (_, bob) = crate::testing::editor(&company()).edit(&blocked, 9).unwrap();

        assert_eq!(company().holder_of(&bob), None);
    }

    #[test]
    fn rights_for_one_domain_of_a_tenant_make_no_administrator() {
        let domains = vec!["a.test".into(), "b.test".into()];
        let tenant = v1::Tenant { name: "acme".into(), domains, ..Default::default() };
        let tenancy = crate::testing::applied(
            &crate::testing::company(),
            v1::catalogue_change::Kind::SetTenant(tenant),
        );
        let editor =
            Editor { tenancy: &tenancy, rights: &crate::testing::rights("a.test"), has_accounts: true };
        let add = |role: &str| {
            editor.edit(&PersonFields { role: Some(role.into()), ..crate::testing::fields("x@a.test") }, 9)
        };

        assert_eq!((add("user").is_ok(), add("administrator").unwrap_err().kind), (true, Forbidden));
    }

    #[test]
    fn an_operator_cannot_give_a_person_an_address_of_another_tenant() {
        let typed = PersonFields { addresses: texts(&["9@other.test"]), ..fields("zoe@lab.test") };

        assert_eq!(
            edit(&OPERATOR, &typed).unwrap_err().fault,
            "9@other.test is in another tenant than zoe@lab.test"
        );
    }

    #[test]
    fn a_block_needs_no_sip_password_and_outlasts_it() {
        let blocked = PersonFields { is_blocked: Some(true), ..crate::testing::fields("bob@lab.test") };
        let mut tenancy = crate::testing::company();
        for sip_password in [None, Some("secret".into()), Some(String::new())] {
            let fields = PersonFields {
                is_blocked: blocked.is_blocked.filter(|_| sip_password.is_none()),
                sip_password,
                ..blocked.clone()
            };
            let editor = Editor { tenancy: &tenancy, rights: &crate::testing::OPERATOR, has_accounts: true };
            let (_, bob) = editor.edit(&fields, 9).unwrap();

            assert_eq!(tenancy.holder_of(&bob), None);
            tenancy = crate::testing::applied(&tenancy, v1::catalogue_change::Kind::SetPerson(bob));
        }
    }

    #[test]
    fn typed_values_are_stored_in_one_form() {
        let typed = PersonFields {
            name: Some(" Zoe\u{308}  \u{202e}Quinn\u{a0}".into()),
            email: Some("Zoë <mailto:Zoe@Example.com>".into()),
            role: Some("Admin".into()),
            addresses: texts(&["110, +49 30 123456", "zoe@lab.test"]),
            ..fields("sip:zoe@LAB.test")
        };

        let (before, person) = edit(&OPERATOR, &typed).unwrap();

        assert_eq!((before, &*person.address, &*person.name), (None, "zoe@lab.test", "Zoë Quinn"));
        assert_eq!((&*person.email, person.role()), ("zoe@example.com", Role::Administrator));
        assert_eq!(person.addresses, ["110@lab.test", "+4930123456@lab.test"]);
        assert_eq!(number(&person), "110");
    }

    #[test]
    fn what_is_not_ones_own_or_is_taken_is_refused() {
        let own = rights("lab.test");
        let kind = |fields: PersonFields| edit(&own, &fields).unwrap_err().kind;

        assert_eq!(kind(fields("eve@other.test")), Forbidden);
        assert_eq!(
            kind(PersonFields { addresses: texts(&["eve@other.test"]), ..fields("zoe@lab.test") }),
            Forbidden
        );
        assert_eq!(kind(PersonFields { addresses: texts(&["102"]), ..fields("zoe@lab.test") }), Conflict);
        assert_eq!(kind(fields("102@lab.test")), Conflict);
        assert_eq!(kind(PersonFields { role: Some("operator".into()), ..fields("zoe@lab.test") }), Invalid);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn an_accepted_text_is_read_back_the_same_and_fits_a_sort_key(typed in "\\PC{0,20}|.{0,20}") {
            if let Ok(stored) = text("name", &typed) {
                prop_assert!(!stored.contains('\0'));
                prop_assert_eq!(text("name", &stored).unwrap(), stored);
            }
        }
    }

    fn edit(rights: &ConnectorRights, fields: &PersonFields) -> Result<(Option<Person>, Person), BadChange> {
        Editor { tenancy: &company(), rights, has_accounts: true }.edit(fields, 7)
    }
}
