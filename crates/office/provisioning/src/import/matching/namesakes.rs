//! Keeps a list from doubling, renaming or erasing a person whom no id, mail address or address connects. A name only proposes a person for a decision.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::succession::{SCIM, is_name, supplier_record};
use catalogue::{PeopleQuery, domain_of, fold};
use proto::v1::{Person, Role, RowChoice};

use super::cleaning::VOICEMAIL;
use super::rule::{MAX_CANDIDATES, has_other_mail, has_same_mail};
use super::{Matcher, has_other_id, is_extension};
use crate::import::RowSource;
use crate::import::rows::{Outcome, Row};

const NAMESAKE: &str = "has this name or mail address, and may be this person";

/// Main addresses by [`name_key`].
type ByName = BTreeMap<String, Vec<String>>;

impl<'a> Matcher<'a> {
    /// Settles the rows with the name of a person whose own address has another name in the list, or is not in the list.
    pub(super) fn propose_moves(&mut self, rows: &mut [Row]) {
        if self.options.source == RowSource::Scim || !self.can_propose() || self.catalogue.is_empty() {
            return;
        }
        let tenancy = self.editor.tenancy;
        let displaced = self.displaced(rows);
        if displaced.is_empty() && !self.options.is_complete && !rows.iter().any(|row| row.has_other_name) {
            return;
        }
        let mut by_tenant = BTreeMap::new();
        let mut tenants_with_roles = BTreeSet::new();
        for (tenant, by_name) in &displaced {
            let mut people = by_name.values().flatten().filter_map(|main| self.holder(main));
            if people.any(|person| person.role() != Role::User) {
                tenants_with_roles.insert(*tenant);
            }
        }
        let mut claims = Vec::new();
        for row in rows.iter_mut().filter(|row| matches!(row.outcome, Outcome::Open | Outcome::PassedOver)) {
            let name = name_key(row.fields.name());
            let is_unclaimed = |person: &Person| !self.described.contains(&person.address);
            let is_at_own_address = self.by_address(row).is_some_and(|holder| {
                name_key(&holder.name) == name && (is_unclaimed(&holder) || holder.address != row.address)
            });
            if is_at_own_address {
                continue;
            }
            let tenant = tenancy.tenant_of(&row.domain);
            let mut people = self.holders(displaced.get(&tenant).and_then(|by_name| by_name.get(&name)));
            // At a free address the row of a partial list may be a second extension, which `settle_namesakes` checks.
            let takes_desk = row.has_other_name && self.options.source != RowSource::Waiting;
            if (self.options.is_complete || takes_desk) && row.is_extension && !row.is_account {
                let by_name = by_tenant.entry(tenant).or_insert_with(|| self.without_rows(row));
                let unlisted = self.holders(by_name.get(&name)).into_iter();
                people.extend(unlisted.filter(|person| {
                    domain_of(&person.address) == row.domain
                        && !has_other_mail(row, person)
                        && !has_other_id(row, person)
                }));
            }
            // A customer of billing can choose any name. So the name of an account counts only where a role makes one half of a swap wait.
            let may_swap =
                row.has_other_name && row.record.id.is_empty() && tenants_with_roles.contains(&tenant);
            let fits = |person: &Person| has_same_mail(row, person) || !row.is_account || may_swap;
            let Some(person) = people.into_iter().filter(is_unclaimed).find(fits) else { continue };
            if row.outcome == Outcome::Open {
                self.ask(row, &person, &format!("({}) {NAMESAKE}", person.address));
            }
            if row.choice != RowChoice::Successor {
                claims.push((person.address, row.line));
            }
        }
        // Only after the loop, so that all rows with one name wait.
        for (main, line) in claims {
            self.described.insert_if_absent(main, line);
        }
    }

    /// Settles the rows that would add a person, or have no number, beside a similar person who has no row. Returns the warnings.
    pub(super) fn settle_namesakes(&mut self, rows: &mut [Row]) -> Vec<String> {
        let mut warnings = Vec::new();
        // Each account needs a person.
        if !matches!(self.options.source, RowSource::File | RowSource::Pbx | RowSource::Scim)
            || !self.can_propose()
        {
            return warnings;
        }
        let tenancy = self.editor.tenancy;
        let mut by_tenant = BTreeMap::new();
        let has_no_number = |row: &Row| matches!(row.outcome, Outcome::Skipped(_)) && row.address.is_empty();
        for row in rows.iter_mut().filter(|row| row.outcome == Outcome::Adds || has_no_number(row)) {
            let by_name =
                by_tenant.entry(tenancy.tenant_of(&row.domain)).or_insert_with(|| self.without_rows(row));
            // Extensions often share a mail address, and the entries of an address book do not.
            let mut similar = if row.is_extension { Vec::new() } else { self.with_mail(row) };
            if !by_name.is_empty()
                && let Some([only]) = by_name.get(&name_key(row.fields.name())).map(Vec::as_slice)
            {
                similar.extend(self.holder(only));
            }
            if let Some(person) = similar.iter().find(|person| self.may_double(row, person)) {
                self.ask(row, person, &format!("({}) {NAMESAKE}", person.address));
            } else if row.outcome == Outcome::Adds
                && let Some(other) = similar.iter().find(|person| domain_of(&person.address) != row.domain)
                && !has_other_id(row, other)
                && !self.described.contains(&other.address)
            {
                // No decision can move a person to another domain.
                warnings.push(format!(
                    "line {}: {} is a second person beside {} ({}); if both are one person, erase the entry without the phone",
                    row.line, row.address, other.name, other.address
                ));
            }
        }
        warnings
    }

    /// A row that is matched only by its address cannot be decided.
    fn can_propose(&self) -> bool {
        !self.options.is_by_address_only
    }

    /// Returns for each tenant the people without a row whose addresses have other names in the list.
    fn displaced(&self, rows: &[Row]) -> BTreeMap<Option<&'a str>, ByName> {
        let mut by_tenant = BTreeMap::<_, ByName>::new();
        for row in rows.iter().filter(|row| row.matched.is_some() && !self.described.contains(&row.address)) {
            let Some(holder) = self.holder(&row.address) else { continue };
            let name = name_key(&holder.name);
            if is_name(&name) && name != name_key(row.fields.name()) && !self.erases_by_id(row, &holder) {
                let by_name = by_tenant.entry(self.editor.tenancy.tenant_of(&row.domain)).or_default();
                by_name.entry(name).or_default().push(holder.address);
            }
        }
        by_tenant
    }

    fn holders(&self, addresses: Option<&Vec<String>>) -> Vec<Person> {
        addresses.into_iter().flatten().take(MAX_CANDIDATES).filter_map(|main| self.holder(main)).collect()
    }

    /// Returns the tenant's people who have no row.
    fn without_rows(&self, row: &Row) -> ByName {
        let domains = self.domains_of(row);
        // SCIM sends each user alone, and must not read the whole tenant each time.
        let all: Vec<_> = if self.options.source == RowSource::Scim {
            domains.iter().flat_map(|domain| self.catalogue.named(domain, row.fields.name())).collect()
        } else {
            self.catalogue.find(PeopleQuery { domains, ..PeopleQuery::default() }).collect()
        };
        let people =
            all.iter().filter(|found| !self.described.contains(found.address())).map(|found| found.person());
        let mut by_name = ByName::new();
        for person in people.filter(|person| is_name(&person.name)) {
            by_name.entry(name_key(&person.name)).or_default().push(person.address);
        }
        by_name
    }

    fn may_double(&self, row: &Row, person: &Person) -> bool {
        let has_row = self.described.contains(&person.address)
            || self.erased.contains_key(&person.address)
            || row.record.supplier == SCIM && supplier_record(person, SCIM).is_some();
        // Two extensions with one name are usual at a PBX, but its export has a row for each. A file without a known person
        // is no whole export.
        let is_second_extension = row.is_extension
            && self.options.source == RowSource::File
            && (self.options.supplier != VOICEMAIL || self.described.is_empty())
            && (is_extension(&person.address) || !is_extension(&row.address));
        let is_other = has_other_id(row, person)
            || is_second_extension && !has_same_mail(row, person) && row.choice != RowChoice::SamePerson;
        !has_row && !is_other && self.catalogue.person(&row.address).is_none()
    }
}

/// Returns a text that is equal for `Müller, Anna` and `Dr. Anna Mueller`.
pub(super) fn name_key(name: &str) -> String {
    let plain = fold(name).replace("ae", "a").replace("oe", "o").replace("ue", "u");
    let words = plain.split(|letter: char| !letter.is_alphanumeric());
    let mut words: Vec<_> = words.filter(|word| !["", "dr", "prof"].contains(word)).collect();
    words.sort_unstable();
    words.join(" ")
}
