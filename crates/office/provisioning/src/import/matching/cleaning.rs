//! Corrects the values of a list that only the stored people show to be wrong, as `docs/import.md` lists them. The rule then applies to
//! the corrected row.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::domain_of;
use catalogue::succession::{is_name, is_other_name};
use proto::v1::Person;

use super::namesakes::name_key;
use super::rule::{has_other_mail, has_same_name};
use super::{Matcher, has_other_id, is_extension};
use crate::import::rows::{MatchedBy, Outcome, Row};
use crate::import::{MIN_TRUNK_DIGITS, RowSource, extensions_in};

/// The supplier of a PBX's export that has no ids, and no mail addresses but those to which voicemail is sent.
pub(super) const VOICEMAIL: &str = "voicemail";
/// So many direct numbers of known people show that their first digits are the company's trunk number.
const MIN_TRUNK_ROWS: usize = 2;

impl Matcher<'_> {
    /// Returns the words of all names in the export of a PBX.
    pub(super) fn name_words(&self, rows: &[Row]) -> BTreeSet<String> {
        let mut words = BTreeSet::new();
        if self.options.supplier == VOICEMAIL && rows.iter().any(|row| row.fields.email.is_some()) {
            for row in rows {
                words.extend(
                    name_key(row.fields.name()).split(' ').filter(|word| is_name(word)).map(str::to_owned),
                );
            }
        }
        words
    }

    /// The voicemail of a hotline or of a successor may go to a colleague, whose mail address then says nothing about the row.
    pub(super) fn drop_foreign_voicemail(&self, row: &mut Row, name_words: &BTreeSet<String>) {
        if self.options.supplier != VOICEMAIL || row.fields.email().is_empty() {
            return;
        }
        let owner = self.only_one(row, self.catalogue.with_mail(row.fields.email()));
        let is_known = owner.is_some();
        let is_foreign = match owner {
            Some(owner) => {
                owner.name != row.fields.name()
                    && (owner.address != row.address || is_other_name(&owner.name, row.fields.name()))
            }
            None => {
                let mailbox = name_key(user_of(row.fields.email()));
                let has_own_name = name_key(row.fields.name()).split(' ').any(|word| mailbox.contains(word));
                !has_own_name && mailbox.split(' ').any(|word| name_words.contains(word))
            }
        };
        let has_own_mail = self
            .holder(&row.address)
            .is_some_and(|holder| has_same_name(row, &holder) && has_other_mail(row, &holder));
        if is_foreign || has_own_mail && !is_known {
            row.fields.email = None;
        }
    }

    /// An extension of SCIM names no domain, and two sites may have the same extensions. The name of a new user shows the site.
    pub(super) fn choose_domain(&self, row: &mut Row) {
        if self.options.source != RowSource::Scim || row.person_id != 0 || !is_extension(&row.address) {
            return;
        }
        let holders = self
            .domains_of(row)
            .iter()
            .filter_map(|domain| self.holder(&format!("{}@{domain}", user_of(&row.address))));
        let namesakes = holders.filter(|holder| has_same_name(row, holder) && self.agrees(row, holder));
        if let Some(person) = self.only_one(row, namesakes) {
            row.address = person.address;
        }
    }

    /// Two numbers of a new user of SCIM only find a stored person, and are no address: a public number, which colleagues may share,
    /// and the number of an inactive user, which a successor may have.
    pub(super) fn replace_reported_number(&self, row: &mut Row) {
        let is_new_user = self.options.source == RowSource::Scim && row.person_id == 0;
        let is_public = row.address.starts_with('+');
        if !is_new_user || row.is_extension || !is_public && !row.fields.is_blocked() {
            return;
        }
        let person = if is_public {
            self.with_direct_number(row)
        } else {
            self.holder(&row.address).filter(|holder| {
                has_same_name(row, holder) && self.agrees(row, holder) && !self.has_own_row(holder)
            })
        };
        if let Some(person) = person {
            row.address = person.address;
        } else if let Ok(other) = self.editor.address(&row.other_address) {
            row.address = other.to_string();
        }
    }

    /// The voicemail address of a softphone does not move a person whose desk phone is listed too.
    pub(super) fn keep_second_extensions(&self, rows: &mut [Row]) {
        if self.options.supplier != VOICEMAIL {
            return;
        }
        let stays = |row: &&Row| row.is_plain && !row.has_other_name && is_name(row.fields.name());
        let desks: BTreeSet<_> = rows.iter().filter(stays).map(|row| row.address.clone()).collect();
        for row in rows {
            if row.main().is_some_and(|main| main != row.address && desks.contains(main)) {
                row.shares_mail = true;
                self.match_row(row);
            }
        }
    }

    /// Drops the ids that stand in the lines of other people, as after sorting one column alone. Returns the warnings.
    ///
    /// `renamed` has the place of each row whose id is that of a person with another name, by the address of that person.
    pub(super) fn drop_misplaced_ids(
        &self,
        rows: &mut [Row],
        renamed: &BTreeMap<String, usize>,
    ) -> Vec<String> {
        if renamed.is_empty() || self.options.source == RowSource::Scim {
            return Vec::new();
        }
        let mut misplaced = BTreeSet::new();
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| row.outcome == Outcome::Open) {
            let is_renaming = row.main().and_then(|main| renamed.get(main)) == Some(&place);
            if row.is_matched_by(MatchedBy::Id) && !is_renaming {
                continue;
            }
            let mut people = self.with_mail(row).into_iter().chain(self.holder(&row.address));
            let Some(named) = people.find(|person| has_same_name(row, person)) else { continue };
            let row_with_its_id = renamed.get(&named.address).copied();
            if is_renaming || row_with_its_id.is_some() {
                misplaced.insert(place);
                misplaced.extend(row_with_its_id);
            }
        }
        let mut warnings = Vec::new();
        for place in misplaced {
            let row = &mut rows[place];
            warnings.push(format!(
                "line {} ({}): the id is left out, because the ids do not fit the names; check the order of that column",
                row.line, row.address
            ));
            row.record.id.clear();
            self.match_row(row);
        }
        warnings
    }

    /// Replaces other spellings of stored extensions, unless the file has the extension too. Returns the warnings.
    pub(super) fn restore_extensions(&self, rows: &mut [Row]) -> Vec<String> {
        if self.options.source != RowSource::File || self.catalogue.is_empty() {
            return Vec::new();
        }
        let mut meant = BTreeMap::new();
        for (place, row) in
            rows.iter().enumerate().filter(|(_, row)| row.main() != Some(row.address.as_str()))
        {
            if let Some(person) = self.with_leading_zeros(row) {
                meant.insert(person.address, (place, "spreadsheets drop leading zeros"));
            } else if let Some(person) = self.with_direct_number(row) {
                meant.insert(person.address, (place, "it is a direct number of that person"));
            }
        }
        self.add_numbers_of_trunks(rows, &mut meant);
        for row in rows.iter() {
            meant.remove(&row.address);
        }
        let mut warnings = Vec::new();
        for (address, (place, reason)) in meant {
            let row = &mut rows[place];
            warnings
                .push(format!("line {}: {} is read as {address}, because {reason}", row.line, row.address));
            row.address = address;
            self.match_row(row);
        }
        warnings
    }

    /// Adds the extensions that follow a trunk number, whatever the names in their rows: the desk may have a new user.
    fn add_numbers_of_trunks(&self, rows: &[Row], meant: &mut BTreeMap<String, (usize, &'static str)>) {
        let by_name = meant.iter().map(|(main, (place, _))| (&rows[*place], main.as_str()));
        let by_key = rows.iter().filter_map(|row| Some((row, row.main()?)));
        // Each site of a tenant may have a trunk number and a domain of its own.
        let mut counts = BTreeMap::<(&str, &str), usize>::new();
        let mut lengths = BTreeSet::new();
        for (row, main) in by_name.chain(by_key) {
            if let Some(trunk) = user_of(&row.address)
                .strip_suffix(user_of(main))
                .filter(|trunk| trunk.len() >= MIN_TRUNK_DIGITS)
            {
                *counts.entry((trunk, domain_of(main))).or_default() += 1;
                lengths.insert(row.address.len());
            }
        }
        counts.retain(|_, count| *count >= MIN_TRUNK_ROWS);
        let trunks: BTreeMap<_, _> =
            counts.into_keys().map(|(trunk, domain)| (trunk, domain.to_owned())).collect();
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| !row.is_extension && !trunks.is_empty())
        {
            let number = user_of(&row.address);
            // A number of another length may be that of the switchboard.
            let is_newcomer =
                row.matched.is_none() && row.outcome == Outcome::Open && lengths.contains(&row.address.len());
            let mut parts = (MIN_TRUNK_DIGITS..number.len()).filter_map(|at| number.split_at_checked(at));
            if let Some(address) =
                parts.find_map(|(trunk, extension)| Some(format!("{extension}@{}", trunks.get(trunk)?)))
                && row.main().is_none_or(|main| !number.ends_with(user_of(main)))
                && self.catalogue.person(&address).map_or(is_newcomer, |holder| holder.address == address)
                && self.domains_of(row).iter().any(|domain| domain == domain_of(&address))
            {
                meant.entry(address).or_insert((place, "it begins like the direct numbers of colleagues"));
            }
        }
    }

    fn with_leading_zeros(&self, row: &Row) -> Option<Person> {
        if !is_extension(&row.address) {
            return None;
        }
        let padded = format!("000{}", row.address);
        let person = (0..3).rev().find_map(|start| self.holder(&padded[start..]))?;
        let is_meant = match row.main() {
            Some(main) => main == person.address && self.catalogue.person(&row.address).is_none(),
            None => self.agrees(row, &person),
        };
        is_meant.then_some(person)
    }

    fn with_direct_number(&self, row: &Row) -> Option<Person> {
        if row.is_extension || row.matched.is_some() {
            return None;
        }
        let mut people = extensions_in(&row.address).filter_map(|end| self.holder(end));
        people.find(|person| {
            // A PBX often has a short name. Another name goes on to the rule, which guards a role.
            let fits = if has_same_name(row, person) {
                !self.has_role_or_login(person)
            } else {
                is_short_for(&person.name, row.fields.name())
            };
            fits && !has_other_id(row, person) && !has_other_mail(row, person)
        })
    }
}

fn user_of(address: &str) -> &str {
    address.rsplit_once('@').unwrap_or_default().0
}

/// Returns whether each word of `short` begins a word of `name`, as in `K. Lang` and `Karl Lang`.
pub(super) fn is_short_for(short: &str, name: &str) -> bool {
    let words = name_key(name);
    is_name(short)
        && name_key(short).split(' ').all(|start| words.split(' ').any(|word| word.starts_with(start)))
}
