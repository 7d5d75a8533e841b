//! Corrects the values of a list that only the stored people show to be wrong, as `docs/import.md` lists them. The rule then applies to
//! the corrected row.

use std::collections::{BTreeMap, BTreeSet};

use catalogue::domain_of;
use catalogue::succession::{UNNAMED, has_id, has_left, is_extension, is_name, name_words};
use proto::v1::Person;

use super::Matcher;
use crate::import::rows::{Match, MatchedBy, Outcome, PBX, Row, VOICEMAIL};
use crate::import::sentences::user_of;
use crate::import::{ImportPlan, MIN_TRUNK_DIGITS, RowSource, extensions_in, limited};

/// So many rows show the system of a list's ids.
const MAX_COMPARED_IDS: usize = 1_000;
/// So many direct numbers of known people show that their first digits are the company's trunk number.
const MIN_TRUNK_ROWS: usize = 2;
/// What a spreadsheet removes from a cell that it takes for a number.
const DROPPED_PREFIXES: [&str; 4] = ["0", "00", "000", "+"];

impl Matcher<'_> {
    /// Corrects the rows, and gives each row its `guess`.
    pub(super) fn clean(&self, rows: &mut [Row], plan: &mut ImportPlan) {
        let all_words = self.all_words(rows);
        let has_ids_of_level_3 = self.editor.has_accounts && self.repeats_ids_of_level_3(rows);
        let mut renamed = BTreeMap::new();
        let mut warnings = Vec::new();
        for (place, row) in rows.iter_mut().enumerate() {
            self.drop_foreign_voicemail(row, &all_words);
            row.has_ids_of_level_3 = has_ids_of_level_3;
            let is_new_user = self.options.source == RowSource::Scim && row.record.resource_id == 0;
            if is_new_user {
                self.choose_domain(row);
                self.replace_reported_number(row);
            }
            if let Some(person) = self.set_guess(row) {
                if row.outcome == Outcome::Open && is_guessed_by_id(row) && row.has_other_name(&person) {
                    renamed.insert(person.address, place);
                }
            } else if row.shares_id || row.shares_mail {
                let what = if row.shares_id { MatchedBy::Id } else { MatchedBy::Mail }.name();
                warnings.push(format!("line {}: another line has the same {what}; if both are one person, make one address an alias", row.line));
            }
        }
        plan.warnings.extend(limited(warnings, "share an id or a mail address"));
        let misplaced = limited(self.drop_misplaced_ids(rows, &renamed), "have misplaced ids");
        plan.problems.extend_from_slice(&misplaced);
        plan.warnings.extend(misplaced);
        plan.warnings.extend(limited(self.restore_extensions(rows), "are read as stored extensions"));
    }

    /// Two systems may agree on a few ids by chance, so at least half of the people who keep their addresses and names must keep these ids.
    /// A stored row lacks the list that has made it wait.
    fn repeats_ids_of_level_3(&self, rows: &[Row]) -> bool {
        let has_same_id = |row: &Row| {
            let holder = self.holder(&row.address).filter(|holder| row.has_same_name(holder))?;
            has_id(&holder, UNNAMED, &row.record.id)
        };
        let compared: Vec<_> = rows.iter().take(MAX_COMPARED_IDS).filter_map(has_same_id).collect();
        let repeated = compared.iter().filter(|is_same| **is_same).count();
        self.options.source == RowSource::Waiting || repeated > 0 && 2 * repeated >= compared.len()
    }

    fn set_guess(&self, row: &mut Row) -> Option<Person> {
        row.guess = None;
        row.is_plain = false;
        let (person, by) = self.guess(row)?;
        row.guess = Some(Match::of(&person, by));
        let has_name = !row.has_name() || row.has_same_name(&person);
        row.is_plain = row.address == person.address
            && has_name
            && row.agrees_with(&person)
            && !has_left(&person)
            && !row.has_new_external_id(&person)
            && row.stored.is_none();
        Some(person)
    }

    /// Returns the words of all names in the export of a PBX.
    fn all_words(&self, rows: &[Row]) -> BTreeSet<String> {
        let mut words = BTreeSet::new();
        if rows.iter().any(has_voicemail_address) {
            for row in rows {
                words.extend(name_words(row.fields.name()).into_iter().filter(|word| is_name(word)));
            }
        }
        words
    }

    /// The voicemail of a hotline or of a successor may go to a colleague, whose mail address then says nothing about the row.
    fn drop_foreign_voicemail(&self, row: &mut Row, all_words: &BTreeSet<String>) {
        if !has_voicemail_address(row) {
            return;
        }
        let is_foreign = match self.owner_of_mail(row) {
            Some(owner) if owner.address == row.address => row.has_other_name(&owner),
            Some(owner) => !row.has_same_name(&owner),
            None => is_mailbox_of_others(row, all_words),
        };
        let has_own_mail = self
            .holder(&row.address)
            .is_some_and(|holder| row.has_same_name(&holder) && row.has_other_mail(&holder));
        // Only a mail address that identifies a namesake shows that the desk has changed hands.
        if is_foreign || has_own_mail && self.by_mail(row).is_none() {
            row.fields.email = None;
        }
    }

    /// An extension of SCIM names no domain, and two sites may have the same extensions. The name of a new user shows the site.
    fn choose_domain(&self, row: &mut Row) {
        if !is_extension(&row.address) {
            return;
        }
        let holders = self
            .domains_of(row)
            .iter()
            .filter_map(|domain| self.holder(&format!("{}@{domain}", user_of(&row.address))));
        let namesakes = holders.filter(|holder| row.agrees_by_name(holder));
        if let Some(person) = self.only_one(row, namesakes) {
            row.address = person.address;
        }
    }

    /// Two numbers of a new user of SCIM only find a stored person, and are no address: a public number, which colleagues may share,
    /// and the number of an inactive user, which a successor may have.
    fn replace_reported_number(&self, row: &mut Row) {
        if row.is_extension {
            return;
        }
        let person = if row.address.starts_with('+') {
            self.with_direct_number(row)
        } else if row.fields.is_blocked() {
            self.holder(&row.address).filter(|holder| row.agrees_by_name(holder))
        } else {
            return;
        };
        if let Some(person) = person {
            row.address = person.address;
        } else if !row.other_address.is_empty() {
            row.address.clone_from(&row.other_address);
        }
    }

    /// Drops the ids that stand in the lines of other people, as after sorting one column alone. Returns the warnings.
    ///
    /// `renamed` has the place of each row whose id is that of a person with another name, by the address of that person.
    fn drop_misplaced_ids(&self, rows: &mut [Row], renamed: &BTreeMap<String, usize>) -> Vec<String> {
        // The users of SCIM and the stored rows have no column in common.
        if renamed.is_empty() || matches!(self.options.source, RowSource::Scim | RowSource::Waiting) {
            return Vec::new();
        }
        let mut misplaced = BTreeSet::new();
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| row.outcome == Outcome::Open) {
            let is_renaming = guessed(row).and_then(|main| renamed.get(main)) == Some(&place);
            if is_guessed_by_id(row) && !is_renaming {
                continue;
            }
            let mut people = self.by_mail(row).into_iter().chain(self.holder(&row.address));
            let Some(named) = people.find(|person| row.has_same_name(person) && !row.has_other_mail(person))
            else {
                continue;
            };
            let row_with_its_id = renamed.get(&named.address).copied();
            if is_renaming && row.has_other_id(&named) || row_with_its_id.is_some() {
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
            self.set_guess(row);
        }
        warnings
    }

    /// Replaces other spellings of stored extensions, unless the file has the extension too. Returns the warnings.
    fn restore_extensions(&self, rows: &mut [Row]) -> Vec<String> {
        if self.options.source != RowSource::File || self.catalogue.is_empty() {
            return Vec::new();
        }
        let mut meant = BTreeMap::new();
        for (place, row) in
            rows.iter().enumerate().filter(|(_, row)| guessed(row) != Some(row.address.as_str()))
        {
            if let Some(person) = self.with_dropped_prefix(row) {
                meant.insert(person.address, (place, "spreadsheets drop leading zeros and plus signs"));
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
            self.set_guess(row);
        }
        warnings
    }

    /// Adds the extensions that follow a trunk number, whatever the names in their rows: the desk may have a new user.
    fn add_numbers_of_trunks(&self, rows: &[Row], meant: &mut BTreeMap<String, (usize, &'static str)>) {
        let by_name = meant.iter().map(|(main, (place, _))| (&rows[*place], main.as_str()));
        let by_key = rows.iter().filter_map(|row| Some((row, guessed(row)?)));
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
        for (place, row) in rows.iter().enumerate().filter(|(_, row)| !row.is_extension) {
            let number = user_of(&row.address);
            // A number of another length may be that of the switchboard.
            let is_newcomer =
                row.guess.is_none() && row.outcome == Outcome::Open && lengths.contains(&row.address.len());
            let mut parts = (MIN_TRUNK_DIGITS..number.len()).filter_map(|at| number.split_at_checked(at));
            if let Some(address) =
                parts.find_map(|(trunk, extension)| Some(format!("{extension}@{}", trunks.get(trunk)?)))
                && guessed(row).is_none_or(|main| !number.ends_with(user_of(main)))
                && self.catalogue.person(&address).map_or(is_newcomer, |holder| holder.address == address)
                && self.domains_of(row).iter().any(|domain| domain == domain_of(&address))
            {
                meant.entry(address).or_insert((place, "it begins like the direct numbers of colleagues"));
            }
        }
    }

    fn with_dropped_prefix(&self, row: &Row) -> Option<Person> {
        if !is_extension(&row.address) {
            return None;
        }
        let mut spellings = DROPPED_PREFIXES.iter().map(|prefix| format!("{prefix}{}", row.address));
        let person = spellings.find_map(|address| self.holder(&address))?;
        let is_meant = match guessed(row) {
            Some(main) => main == person.address && self.catalogue.person(&row.address).is_none(),
            None => row.agrees_with(&person),
        };
        is_meant.then_some(person)
    }

    fn with_direct_number(&self, row: &Row) -> Option<Person> {
        if row.is_extension || row.guess.is_some() {
            return None;
        }
        let mut people = extensions_in(&row.address).filter_map(|end| self.holder(end));
        // A person with a role or a log-in is left to the match by name, which asks before the row adds a mail address or an id.
        people.find(|person| row.agrees_by_name(person) && !self.has_access(person))
    }
}

fn guessed(row: &Row) -> Option<&str> {
    row.guess.as_ref().map(|guess| guess.address.as_str())
}

/// Returns whether the row's mail address is the one to which a PBX sends voicemail.
fn has_voicemail_address(row: &Row) -> bool {
    [VOICEMAIL, PBX].contains(&row.record.supplier.as_str()) && !row.fields.email().is_empty()
}

/// Returns whether the row's mail address has no word of the row's name, and is in another row too or has a word of another name.
fn is_mailbox_of_others(row: &Row, all_words: &BTreeSet<String>) -> bool {
    let mailbox = name_words(user_of(row.fields.email())).join(" ");
    let has_own_name = name_words(row.fields.name()).iter().any(|word| mailbox.contains(word));
    !has_own_name && (row.shares_mail || mailbox.split(' ').any(|word| all_words.contains(word)))
}

fn is_guessed_by_id(row: &Row) -> bool {
    row.guess.as_ref().is_some_and(|guess| guess.by == MatchedBy::Id)
}
