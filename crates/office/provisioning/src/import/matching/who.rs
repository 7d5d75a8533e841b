//! Finds the person of each row: rule 1 of `docs/same-person.md`.

use std::collections::BTreeSet;

use catalogue::domain_of;
use catalogue::succession::{
    ENTRA, SCIM, UNNAMED, has_id, has_left, has_number, is_name_of_person, name_hash,
};
use proto::v1::{Person, SourceKind};

use super::{Matcher, find_shared};
use crate::import::RowSource;
use crate::import::ownership::{name_owner, name_rank};
use crate::import::rows::{Match, MatchedBy, Outcome, Row};

/// The people with one id, mail address or name who are compared with a row.
const MAX_CANDIDATES: usize = 8;

impl Matcher<'_> {
    /// Tries the strongest evidence for all rows first, so that the order of the lines does not matter.
    pub(super) fn find_people(&mut self, rows: &mut [Row]) {
        self.claim_plain_rows(rows, &[MatchedBy::Id]);
        self.try_all(rows, MatchedBy::Id, Self::by_id_unless_reused);
        self.claim_plain_rows(rows, &[MatchedBy::Mail, MatchedBy::Address]);
        self.try_all(rows, MatchedBy::Mail, Self::by_mail_and_name);
        self.try_all(rows, MatchedBy::Address, Self::by_number_and_name);
        self.try_all(rows, MatchedBy::Mail, Self::by_mail_and_number);
        self.find_aliases(rows);
        self.find_namesakes(rows);
        self.try_all(rows, MatchedBy::Name, Self::by_name_alone);
        self.try_all(rows, MatchedBy::Id, Self::by_id);
        // A user may type the mail address of a colleague, so that address alone counts less than a name.
        self.try_all(rows, MatchedBy::Mail, Self::by_mail);
        self.try_all(rows, MatchedBy::Address, Self::by_number_alone);
        self.find_disabled(rows);
    }

    /// Returns the person whom a row probably means, without regard to the other rows.
    pub(super) fn guess(&self, row: &Row) -> Option<(Person, MatchedBy)> {
        let by_id = self.by_id(row).map(|person| (person, MatchedBy::Id));
        let by_key = by_id.or_else(|| Some((self.by_mail(row)?, MatchedBy::Mail)));
        by_key.or_else(|| {
            Some((
                self.catalogue.person(&row.address).filter(|owner| owner.erasure == 0)?,
                MatchedBy::Address,
            ))
        })
    }

    /// Most rows repeat what is stored, and their people need not be decoded again.
    fn claim_plain_rows(&mut self, rows: &mut [Row], keys: &[MatchedBy]) {
        for (place, row) in unmatched(rows).filter(|(_, row)| row.is_plain) {
            let guess = row.guess.as_ref().filter(|guess| keys.contains(&guess.by));
            if let Some(guess) = guess.filter(|guess| !self.claims.contains(&guess.address)) {
                self.claim(place, row, guess.clone(), Outcome::Describes);
            }
        }
    }

    fn try_all(&mut self, rows: &mut [Row], by: MatchedBy, find: fn(&Self, &Row) -> Option<Person>) {
        // Most rows of a first import have no key in common with any person, and need no further lookups.
        let may_match = |row: &Row| row.guess.is_some() || row.shares_mail || row.namesake.is_some();
        for (place, row) in unmatched(rows).filter(|(_, row)| may_match(row)) {
            if let Some(person) = find(self, row).filter(|person| self.is_free(row, person)) {
                self.try_person(place, row, person, by);
            }
        }
    }

    fn try_person(&mut self, place: usize, row: &mut Row, person: Person, by: MatchedBy) {
        // Another id is another person. With the same name it is a question, because a list may have got new ids as a whole.
        if row.has_other_id(&person) && (row.is_scim() || !row.has_same_name(&person)) {
            return;
        }
        // An extension of SCIM names no domain, so it is in the domain of its person.
        if let Some((user, _)) = row.address.rsplit_once('@').filter(|_| row.is_scim() && row.has_number()) {
            row.address = format!("{user}@{}", domain_of(&person.address));
        }
        match self.outcome(row, &person, by) {
            Some(outcome) => self.claim(place, row, Match::of(&person, by), outcome),
            None => row.denied.push(person),
        }
    }

    /// Returns whether a person may still be that of a row.
    fn is_free(&self, row: &Row, person: &Person) -> bool {
        // Without a list of accounts, the stored people show which accounts exist.
        let stays = self.options.is_by_address_only || self.options.has_no_account_list && person.is_supplied;
        let is_denied = row.denied.iter().any(|denied| denied.address == person.address);
        // In its list a stored row may have shared its mail address with the row of another person.
        let is_expected = match expected_person(row) {
            None => true,
            // Another source may have confirmed the row since. A shared mailbox would lead to a namesake, who had another row.
            Some(0) => {
                !row.has_other_name(person)
                    && (person.address == row.address || self.editor.tenancy.owns_mail(person))
            }
            Some(id) => id == person.id,
        };
        (person.address == row.address || !stays)
            && is_expected
            && !is_denied
            && !self.claims.contains(&person.address)
    }

    pub(super) fn claim(&mut self, place: usize, row: &mut Row, matched: Match, outcome: Outcome) {
        self.claims.insert(matched.address.clone(), place as u32);
        row.matched = Some(matched);
        if matches!(row.outcome, Outcome::Open | Outcome::Adds) {
            row.outcome = outcome;
        }
    }

    /// The export of a PBX has a row for each extension, also for an extension that is an alias here.
    fn find_aliases(&self, rows: &mut [Row]) {
        let is_open = |row: &&mut Row| row.outcome == Outcome::Open && row.guess.is_some();
        for row in rows.iter_mut().filter(is_open).filter(|_| self.options.source != RowSource::Supply) {
            let owner = self.catalogue.person(&row.address).filter(|owner| owner.address != row.address);
            let fits = |owner: &Person| {
                row.agrees_with(owner) || !row.has_other_name(owner) && self.claims.contains(&owner.address)
            };
            if let Some(owner) = owner.filter(fits) {
                row.matched = Some(Match::of(&owner, MatchedBy::Address));
                row.outcome = Outcome::Alias;
            }
        }
    }

    /// Gives each row without a person its namesake. The name counts if one row and one person have it.
    fn find_namesakes(&self, rows: &mut [Row]) {
        let is_sought = |row: &Row| {
            row.matched.is_none() && is_name_of_person(row.fields.name()) && !self.catalogue.is_empty()
        };
        let is_shared = find_shared(rows, |row| {
            is_sought(row).then(|| (name_hash(row.fields.name()), &row.domain, row.fields.billing_tenant()))
        });
        let changed = rows.iter().filter(|row| !row.is_plain && row.guess.is_some());
        let taken: BTreeSet<_> = changed.map(|row| row.address.clone()).collect();
        for (row, is_shared) in rows.iter_mut().zip(is_shared).filter(|(row, _)| is_sought(row)) {
            let mut people = self.with_name(row);
            let Some(person) = people.pop() else { continue };
            let has_own_id = has_id(&person, &row.record.supplier, &row.record.id) == Some(true);
            let is_unique = people.is_empty() && (!is_shared || has_own_id);
            row.name_counts = is_unique && self.may_have_number(row, &person, &taken);
            row.namesake = Some(Match::of(&person, MatchedBy::Name));
        }
    }

    /// Returns whether a row may have the only number of its namesake. A partial list may as well add a second person, unless one of the
    /// two desks is `taken` by another name, or the row has the zeros that an earlier file had lost.
    fn may_have_number(&self, row: &Row, person: &Person, taken: &BTreeSet<String>) -> bool {
        if !row.is_extension || row.is_scim() {
            return true;
        }
        let restores_zeros = row.address.trim_start_matches('0') == person.address;
        let changes_desk = restores_zeros || taken.contains(&person.address) || taken.contains(&row.address);
        let is_chosen = row.answers.is_same || row.stored.is_some();
        domain_of(&person.address) == row.domain
            && (self.is_complete(row.kind) || changes_desk || is_chosen || !has_number(person))
    }

    fn is_complete(&self, source: SourceKind) -> bool {
        match source {
            SourceKind::Accounts => true,
            // The export of a PBX has every extension. Without any known person it is that of a second PBX.
            SourceKind::Pbx if !self.claims.is_empty() => true,
            _ => self.options.is_complete,
        }
    }

    /// Returns the people without a row who have the row's name. Leavers count only if there are no others, and the row has an address.
    fn with_name(&self, row: &Row) -> Vec<Person> {
        let domains = self.domains_of(row).iter();
        let all = domains.flat_map(|domain| self.catalogue.with_name(domain, row.fields.name()));
        let mut people: Vec<_> = all.take(MAX_CANDIDATES + 1).collect();
        if people.len() > MAX_CANDIDATES {
            // One of the first people could look like the only one.
            return Vec::new();
        }
        // A stored row lacks the other rows of its list, which have excluded the other namesakes.
        let expected = expected_person(row);
        people.retain(|person| {
            self.is_in_reach(row, person)
                && self.is_free(row, person)
                && !row.has_other_id(person)
                && expected.is_none_or(|id| id == person.id)
        });
        if row.address.is_empty() || !people.iter().all(has_left) {
            people.retain(|person| !has_left(person));
        }
        people
    }

    /// The disabled account of a leaver often still has the number of the successor, so it gets only a person without a row.
    fn find_disabled(&self, rows: &mut [Row]) {
        for row in rows.iter_mut().filter(|row| row.outcome == Outcome::Inactive) {
            let Some((person, by)) = self.guess(row) else { continue };
            let fits =
                if by == MatchedBy::Address { row.agrees_with(&person) } else { !row.has_other_id(&person) };
            if fits && !self.claims.contains(&person.address) {
                row.matched = Some(Match::of(&person, by));
            }
        }
    }

    /// A staff number with another name may be that of a leaver, while another source has added the newcomer already.
    fn by_id_unless_reused(&self, row: &Row) -> Option<Person> {
        self.by_id(row).filter(|person| row.kind != SourceKind::File || !row.has_other_name(person))
    }

    /// Also if another row has the same mail address.
    fn by_mail_and_name(&self, row: &Row) -> Option<Person> {
        self.owner_of_mail(row).filter(|person| row.has_same_name(person))
    }

    fn by_mail_and_number(&self, row: &Row) -> Option<Person> {
        self.by_mail(row).filter(|person| catalogue::names(person).any(|name| name == row.address))
    }

    fn by_number_and_name(&self, row: &Row) -> Option<Person> {
        self.by_number(row).filter(|holder| row.has_same_name(holder))
    }

    fn by_name_alone(&self, row: &Row) -> Option<Person> {
        self.holder(&row.namesake.as_ref().filter(|_| row.name_counts)?.address)
    }

    /// Returns the holder of the row's number, if one of the two names is missing, or another system abbreviates the name.
    fn by_number_alone(&self, row: &Row) -> Option<Person> {
        let holder = self.by_number(row)?;
        // Within one list, `Anna Kovacs` after `Anna` may be a successor.
        let is_abbreviated = name_rank(row.kind) != name_owner(&holder) && row.is_spelling_of(&holder);
        (!row.has_other_name(&holder) || is_abbreviated || row.is_confirmed_as(&holder)).then_some(holder)
    }

    /// A stored row without a number has the address of its keeper, only so that an answer can name the row.
    fn by_number(&self, row: &Row) -> Option<Person> {
        // Without its user name, a row that fits two entries would add another entry in each run.
        let address = if row.address.is_empty() { &row.other_address } else { &row.address };
        self.holder(address).filter(|_| row.stored.is_none() || row.has_number())
    }

    fn by_id(&self, row: &Row) -> Option<Person> {
        let record = &row.record;
        if record.resource_id != 0 {
            return self.catalogue.with_scim_person(record.resource_id);
        }
        if record.id.is_empty() {
            return None;
        }
        // The GUIDs of Entra are the same in its exports and in SCIM, and level 3 has stored them without a supplier.
        let suppliers = match record.supplier.as_str() {
            SCIM => &[ENTRA][..],
            ENTRA => &[ENTRA, SCIM, UNNAMED],
            own => &[own],
        };
        let holder =
            self.holder(&row.address).filter(|holder| has_id(holder, suppliers[0], &record.id) == Some(true));
        if holder.is_some() || row.shares_id {
            return holder;
        }
        suppliers.iter().find_map(|supplier| {
            let domains = self.domains_of(row).iter();
            self.only_one(
                row,
                domains.flat_map(|domain| self.catalogue.with_supplier_id(domain, supplier, &record.id)),
            )
        })
    }

    pub(super) fn by_mail(&self, row: &Row) -> Option<Person> {
        if row.shares_mail { None } else { self.owner_of_mail(row) }
    }

    pub(super) fn owner_of_mail(&self, row: &Row) -> Option<Person> {
        let mail = row.fields.email();
        if mail.is_empty() || mail.starts_with('@') {
            return None;
        }
        self.only_one(row, self.catalogue.with_mail(mail))
    }

    /// Returns the only candidate of the row's tenant, or the only candidate with its name: a fax often has the mail address of a person.
    pub(super) fn only_one(&self, row: &Row, candidates: impl Iterator<Item = Person>) -> Option<Person> {
        let candidates = candidates.filter(|person| self.is_in_reach(row, person));
        let mut people: Vec<_> = candidates.take(MAX_CANDIDATES).collect();
        if people.len() > 1 {
            people.retain(|person| row.has_same_name(person));
        }
        people.pop().filter(|_| people.is_empty())
    }
}

/// Returns the id of the person whom a stored row has matched in its list, or 0 for no person. An answer "different" ends that match.
fn expected_person(row: &Row) -> Option<u64> {
    row.stored_question().filter(|_| row.denied.is_empty()).map(|question| question.person)
}

/// Returns the active rows without a person, each with its place.
fn unmatched(rows: &mut [Row]) -> impl Iterator<Item = (usize, &mut Row)> {
    rows.iter_mut().enumerate().filter(|(_, row)| row.matched.is_none() && row.outcome != Outcome::Inactive)
}
