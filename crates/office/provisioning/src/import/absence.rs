//! Lists the people whom no active row describes, and the departments that an import leaves empty.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::is_name;
use catalogue::{Editor, HIDDEN_BY_LIST, PeopleQuery, Tenancy, covers, domain_of, is_blocked, slug};
use proto::v1::{AbsentPerson, Person};

use super::rows::{Outcome, Row};
use super::{ImportOptions, ImportPlan, RowSource};

/// Hiding or moving more than one of so many people of a tenant needs a confirmation.
const CONFIRMED_SHARE: usize = 5;

/// Adds the people with disabled accounts to the plan, and the people who are missing from a complete list.
pub(super) fn list(editor: Editor<'_>, rows: &[Row], options: &ImportOptions, plan: &mut ImportPlan) {
    let tenancy = editor.tenancy;
    let kept: BTreeSet<_> =
        options.kept.iter().map(|address| address.trim().trim_start_matches("sip:")).collect();
    let is_person = |address: &str| {
        let is_visible = editor.address(address).is_ok();
        is_visible && tenancy.catalogue.person(address).is_some_and(|person| person.address == address)
    };
    let is_used = options.hides_missing || options.blocks_disabled;
    let unknown = kept.iter().filter(|address| is_used && address.contains('@') && !is_person(address));
    let warnings =
        unknown.map(|address| format!("{address} is to be kept, but is not the main address of a person"));
    plan.warnings.extend(super::limited(warnings.collect(), "of kept addresses are unknown"));
    let may_change = |person: &Person| {
        let user = person.address.rsplit_once('@').unwrap_or_default().0;
        person.address != options.actor
            && !kept.contains(person.address.as_str())
            && !kept.contains(user)
            && editor.check_role(person).is_ok()
    };
    let disabled: BTreeSet<_> =
        rows.iter().filter(|row| row.outcome == Outcome::Inactive).filter_map(Row::main).collect();
    for person in disabled.into_iter().filter_map(|address| tenancy.catalogue.present(address)) {
        if !is_blocked(&person) && covers(editor.rights, domain_of(&person.address)) {
            let is_changed = options.blocks_disabled && may_change(&person);
            plan.absent.push(AbsentPerson { is_disabled: true, is_changed, ..absent(person) });
        }
    }
    if !options.is_complete {
        return;
    }

    let mut hidable = Vec::new();
    for person in missing(editor, rows, options.source) {
        let is_hidable = may_change(&person);
        if is_hidable {
            hidable.push(person.address.clone());
        }
        plan.absent.push(AbsentPerson { is_changed: options.hides_missing && is_hidable, ..absent(person) });
    }
    plan.needs_confirmation = are_many(tenancy, hidable.iter());
}

/// Returns whether the people with these addresses are more than a fifth of a tenant.
pub(super) fn are_many<'a>(tenancy: &Tenancy, addresses: impl Iterator<Item = &'a String>) -> bool {
    let mut counts = BTreeMap::<&str, usize>::new();
    for tenant in addresses.filter_map(|address| tenancy.tenant_of(domain_of(address))) {
        *counts.entry(tenant).or_default() += 1;
    }
    counts.into_iter().any(|(tenant, count)| {
        let domains = tenancy.domains_of(tenant);
        let all = tenancy.catalogue.find(PeopleQuery { domains: &domains, ..PeopleQuery::default() }).count();
        count * CONFIRMED_SHARE > all
    })
}

fn missing(editor: Editor<'_>, rows: &[Row], source: RowSource) -> Vec<Person> {
    let catalogue = &editor.tenancy.catalogue;
    let waiting = rows.iter().filter(|row| matches!(row.outcome, Outcome::Waits(_)));
    let mut listed: BTreeSet<_> = waiting.map(|row| row.address.as_str()).collect();
    if source == RowSource::Supply {
        // A person who cannot follow the account to its new address has no account at the old address.
        listed.extend(rows.iter().filter_map(|row| row.main().filter(|main| *main == row.address)));
        let has_account = |person: &Person| person.is_supplied && !person.is_missing && person.erasure == 0;
        return catalogue
            .people()
            .filter(|person| has_account(person) && !listed.contains(person.address.as_str()))
            .collect();
    }
    listed.extend(rows.iter().filter_map(Row::main));
    // A phone that registers before its person has moved to the extension enters a person without a name.
    let numbers = rows.iter().filter(|row| row.describes() && row.main() != Some(row.address.as_str()));
    let is_nameless = |number: &&str| catalogue.person(number).is_some_and(|holder| !is_name(&holder.name));
    listed.extend(numbers.map(|row| row.address.as_str()).filter(is_nameless));
    let mut domains: BTreeSet<_> = rows.iter().map(|row| row.domain.as_str()).collect();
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
    // The next list of accounts would show a supplied person again.
    unlisted
        .filter(|person| person.erasure == 0 && (!person.is_missing || can_return(person)))
        .filter(|person| !person.is_supplied || editor.has_accounts || source == RowSource::Accounts)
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
