//! Lists the people whom no active row describes, the tenants that an import changes too much, and the departments that an import leaves empty.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::{has_number, is_name};
use catalogue::{Editor, HIDDEN_BY_LIST, PeopleQuery, Tenancy, covers, domain_of, is_blocked, slug};
use proto::v1::{AbsentPerson, Person, SourceKind};

use super::ownership::name_owner;
use super::rows::{Outcome, Row};
use super::{DAY, ImportOptions, ImportPlan, RowSource};

/// Hiding, moving or erasing more than one of so many people of a tenant within a day needs a confirmation.
const CONFIRMED_SHARE: usize = 5;
/// So many people need no confirmation, also in a small tenant.
const MAX_UNCONFIRMED: usize = 5;

/// Adds the people with disabled accounts to the plan, and the people who are missing from a complete list.
pub(super) fn list(editor: Editor<'_>, rows: &[Row], options: &ImportOptions, plan: &mut ImportPlan) {
    let tenancy = editor.tenancy;
    let is_person = |address: &str| {
        let is_visible = editor.address(address).is_ok();
        is_visible && tenancy.catalogue.person(address).is_some_and(|person| person.address == address)
    };
    let is_used = options.hides_missing || options.blocks_disabled;
    let unknown =
        options.kept.iter().filter(|address| is_used && address.contains('@') && !is_person(address));
    let warnings =
        unknown.map(|address| format!("{address} is to be kept, but is not the main address of a person"));
    plan.warnings.extend(super::limited(warnings.collect(), "of kept addresses are unknown"));
    let may_change = |person: &Person| !options.spares(&person.address) && editor.check_role(person).is_ok();
    let disabled: BTreeSet<_> =
        rows.iter().filter(|row| row.outcome == Outcome::Inactive).filter_map(Row::main).collect();
    for person in disabled.into_iter().filter_map(|address| tenancy.catalogue.present(address)) {
        if !is_blocked(&person) && covers(editor.rights, domain_of(&person.address)) {
            let is_changed = options.blocks_disabled && may_change(&person);
            plan.absent.push(AbsentPerson { is_disabled: true, is_changed, ..absent(person) });
        }
    }

    let mut displaced: Vec<_> =
        rows.iter().filter(|row| row.displaces_unasked()).map(|row| row.domain.clone()).collect();
    let mut not_hidden = Vec::new();
    if options.is_complete {
        let mut people = missing(editor, rows, options);
        if !editor.has_accounts && !matches!(options.source, RowSource::Accounts | RowSource::Supply) {
            // The next list of accounts would show these people again.
            let count = people.extract_if(.., |person| person.is_supplied).count();
            if count > 0 {
                plan.warnings.push(format!("{count} of the missing people stay until their accounts are removed from billing or the accounts file"));
            }
        }
        for person in people {
            let is_changed = may_change(&person) && options.hides(&person.address);
            if may_change(&person) {
                let list = if is_changed { &mut displaced } else { &mut not_hidden };
                list.push(domain_of(&person.address).to_owned());
            }
            plan.absent.push(AbsentPerson { is_changed, ..absent(person) });
        }
    }
    plan.displaced = displaced.len();
    plan.upset_domains = upset_domains(tenancy, &displaced, options.now);
    displaced.append(&mut not_hidden);
    plan.needs_confirmation = !upset_domains(tenancy, &displaced, options.now).is_empty();
}

/// Returns the domains of the tenants that need a confirmation. `displaced` has the domain of each person who is hidden, moved or erased.
fn upset_domains(tenancy: &Tenancy, displaced: &[String], now: u64) -> BTreeSet<String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for tenant in displaced.iter().filter_map(|domain| tenancy.tenant_of(domain)) {
        *counts.entry(tenant).or_default() += 1;
    }
    let mut upset = BTreeSet::new();
    for (tenant, count) in counts {
        let domains = tenancy.domains_of(tenant);
        let count = count + tenancy.catalogue.displaced_in(&domains, now.saturating_sub(DAY));
        if count > MAX_UNCONFIRMED && count * CONFIRMED_SHARE > tenancy.catalogue.people_in(&domains) {
            upset.extend(domains);
        }
    }
    upset
}

fn missing(editor: Editor<'_>, rows: &[Row], options: &ImportOptions) -> Vec<Person> {
    let source = options.source;
    let catalogue = &editor.tenancy.catalogue;
    let is_undecided =
        |row: &&Row| matches!(row.outcome, Outcome::Waits(_) | Outcome::PassedOver | Outcome::Unreadable(_));
    let undecided = rows.iter().filter(is_undecided);
    let mut listed: BTreeSet<_> =
        undecided.flat_map(|row| row.main().into_iter().chain([row.address.as_str()])).collect();
    if source == RowSource::Supply {
        // A person who cannot follow the account to its new address has no account at the old address.
        listed.extend(rows.iter().filter_map(|row| row.main().filter(|main| *main == row.address)));
        // The accounts of a domain that is not served have no rows. Its people stay as they are, because the domain may return, or may
        // be in settings that this manager has not reloaded yet.
        let domains = options.batch_domains.clone().unwrap_or_else(|| editor.tenancy.served().to_vec());
        let query = PeopleQuery { domains: &domains, has_hidden: true, ..PeopleQuery::default() };
        let all = catalogue.find(query);
        let unlisted = all.filter(|found| !listed.contains(found.address())).map(|found| found.person());
        return unlisted.filter(|person| person.is_supplied && editor.tenancy.has(person)).collect();
    }
    listed.extend(rows.iter().filter_map(Row::main));
    // A phone that registers before its person has moved to the extension enters a person without a name.
    let numbers = rows.iter().filter(|row| row.describes() && row.main() != Some(row.address.as_str()));
    let is_nameless = |number: &&str| catalogue.person(number).is_some_and(|holder| !is_name(&holder.name));
    listed.extend(numbers.map(|row| row.address.as_str()).filter(is_nameless));
    let mut domains: BTreeSet<_> = rows.iter().map(|row| row.domain.as_str()).collect();
    // A customer who has lost all accounts has no row that names a domain.
    if source == RowSource::Accounts && rows.is_empty() {
        domains.extend(editor.rights.domains.iter().map(String::as_str));
    }
    // An address book names no domains. It is also the list of another site if it has most people of that site.
    let mut of_other_sites = BTreeMap::<&str, usize>::new();
    for domain in listed.iter().map(|address| domain_of(address)).filter(|domain| !domains.contains(domain)) {
        *of_other_sites.entry(domain).or_default() += 1;
    }
    of_other_sites.retain(|domain, count| 2 * *count > catalogue.people_in(&[(*domain).to_owned()]));
    domains.extend(of_other_sites.into_keys());
    let domains: Vec<_> =
        domains.into_iter().filter(|domain| covers(editor.rights, domain)).map(str::to_owned).collect();
    let all = catalogue.find(PeopleQuery { domains: &domains, has_hidden: true, ..PeopleQuery::default() });
    let unlisted = all.filter(|found| !listed.contains(found.address())).map(|found| found.person());
    // A person who is hidden for the lack of a phone would return with the phone of a successor.
    let can_return =
        |person: &Person| person.vouching.is_some_and(|vouching| vouching.absent_since != HIDDEN_BY_LIST);
    // A list of phones says nothing about the people without a number whom another source has entered.
    let has_only_phones =
        rows.first().is_some_and(|row| matches!(row.kind, SourceKind::Pbx | SourceKind::Accounts));
    let is_expected = |person: &Person| {
        !has_only_phones
            || has_number(person)
            || name_owner(person) == SourceKind::Pbx
            || !person.supplier_id.is_empty() && !editor.has_accounts
    };
    unlisted
        .filter(is_expected)
        .filter(|person| person.erasure == 0 && (!person.is_missing || can_return(person)))
        .collect()
}

fn absent(Person { address, name, department, .. }: Person) -> AbsentPerson {
    AbsentPerson { address, name, department, is_disabled: false, is_changed: false }
}

/// Returns a warning for each department whose list loses its last person.
pub(super) fn emptied_departments(tenancy: &Tenancy, plan: &ImportPlan) -> Vec<String> {
    let tenant_of = |person: &Person| tenancy.tenant_of(domain_of(&person.address)).unwrap_or_default();
    let changes = || plan.marks.iter().chain(&plan.changes);
    // By tenant and department: how many people leave it, and where the last of them goes.
    let mut leavers = BTreeMap::<&str, BTreeMap<String, (u32, &Person)>>::new();
    for (person, _) in
        changes().filter(|(person, fields)| person.is_missing || fields.contains(&"department"))
    {
        let Some(before) = tenancy.catalogue.present(&person.address) else { continue };
        let entry = leavers
            .entry(tenant_of(person))
            .or_default()
            .entry(slug(&before.department))
            .or_insert((0, person));
        *entry = (entry.0 + 1, person);
    }
    for (person, _) in changes().filter(|(person, _)| !person.is_missing) {
        if let Some(departments) = leavers.get_mut(tenant_of(person)) {
            departments.remove(&slug(&person.department));
        }
    }
    let mut warnings = Vec::new();
    for (tenant, departments) in leavers.iter().filter(|(_, departments)| !departments.is_empty()) {
        let domains = tenancy.domains_of(tenant);
        let query = PeopleQuery { domains: &domains, ..PeopleQuery::default() };
        for department in tenancy.catalogue.page(query, &|_| false, 0..0).departments {
            let Some((_, last)) =
                departments.get(&department.slug).filter(|(count, _)| *count == department.people)
            else {
                continue;
            };
            let list = |slug: &str| format!("department.{slug}@{}", domain_of(&last.address));
            let mut warning = format!(
                "the department {} has no people after this import, so phones with the list {} lose their keys",
                department.name,
                list(&department.slug)
            );
            if !last.is_missing && !last.department.is_empty() {
                warning += &format!("; change these phones to {}", list(&slug(&last.department)));
            }
            warnings.push(warning);
        }
    }
    warnings
}
