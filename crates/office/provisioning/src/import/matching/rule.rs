//! The rule for one row of any source, as `docs/people.md` states it: [`Matcher::person_of`] finds the person, [`Matcher::doubt`] says
//! whether the row waits, and [`Matcher::is_successor`] whether it erases the holder of its address.

use catalogue::succession::{SCIM, UNNAMED, has_id, id_key, is_name, is_other_name, supplier_record};
use catalogue::{domain_of, is_blocked};
use proto::v1::{Person, Role, RowChoice};

use super::cleaning::is_short_for;
use super::{Matcher, has_other_id, is_extension};
use crate::import::RowSource;
use crate::import::rows::{MatchedBy, Row};

/// The people with one id or mail address who are compared with a row.
pub(super) const MAX_CANDIDATES: usize = 8;

/// The supplier of Entra's exports. Its ids are GUIDs, which are not typed and not used twice.
pub(super) const ENTRA: &str = "file:entra";

impl Matcher<'_> {
    /// Matches a row with a person of its tenant: by the supplier's id, else by the mail address, else by the address.
    pub(super) fn person_of(&self, row: &Row) -> Option<(Person, MatchedBy)> {
        let counts = |person: &Person| {
            if person.address == row.address {
                // A stored row is in doubt about this person, possibly because of other rows of its list.
                self.options.source != RowSource::Waiting
            } else {
                !self.options.is_by_address_only
            }
        };
        if let Some(person) = self.by_id(row).filter(counts) {
            return Some((person, MatchedBy::Id));
        }
        if let Some(person) = self.by_mail(row).filter(counts) {
            return Some((person, MatchedBy::Mail));
        }
        Some((self.by_address(row)?, MatchedBy::Address))
    }

    /// Returns why a row may describe another person than the person whom it matches.
    pub(super) fn doubt(&self, row: &Row, person: &Person, by: MatchedBy) -> Option<&'static str> {
        if is_proved(row, person, by) {
            return None;
        }
        let supplier = row.record.supplier.as_str();
        let is_renamed = is_other_name(&person.name, row.fields.name()) && !completes_name(row, person);
        let has_left = person.is_missing && !row.is_account;
        let is_managed = is_blocked(person)
            || person.suppliers.iter().any(|record| by != MatchedBy::Id || record.supplier != supplier);

        if has_left && !person.is_supplied {
            if self.has_own_access(person) {
                return Some("has left with a role or a log-in");
            }
            // A PBX lists a leaver for longer than the company's directory does.
            if is_managed && by != MatchedBy::Id && supplier != SCIM {
                return Some("has left according to another system");
            }
        }
        if has_other_id(row, person) || by != MatchedBy::Id && self.has_other_id_of_level_3(row, person) {
            return Some("has another id");
        }
        if by == MatchedBy::Address && has_other_mail(row, person) {
            return Some("has another mail address");
        }
        let moves = self.moves(row, person);
        if is_renamed
            && (moves || has_other_extension(row, person) && !is_short_for(&person.name, row.fields.name()))
        {
            return Some("has another name and extension");
        }
        let needs_name = match by {
            MatchedBy::Address => person.is_missing,
            _ => moves && (has_left || has_other_mail(row, person)),
        };
        if !is_renamed && (!needs_name || has_same_name(row, person)) {
            return None;
        }
        // With a leaver's mail address, later lists would take the next user for the leaver.
        let keeps_mail = by != MatchedBy::Id
            && self.editor.has_accounts
            && !person.email.is_empty()
            && row.fields.email().is_empty();
        let reasons = [
            (self.has_role_or_login(person), "has a role or a log-in that another person must not inherit"),
            (has_left, "has left, with data that another person must not inherit"),
            (is_managed, "has a block or an id of another system that another person must not inherit"),
            (keeps_mail, "has a mail address that another person must not inherit"),
            // SCIM has no preview that warns of the forwards which the next user of a desk would get.
            (supplier == SCIM && by == MatchedBy::Address, "has another name"),
        ];
        reasons.into_iter().find(|(applies, _)| *applies).map(|(_, reason)| reason)
    }

    /// Returns whether the holder of the row's address is erased.
    pub(super) fn is_successor(&self, row: &Row, holder: &Person) -> bool {
        if row.asks_about_other || row.needs_list || self.described.contains(&holder.address) {
            return false;
        }
        row.choice == RowChoice::Successor || self.erases_by_id(row, holder)
    }

    /// Returns whether an account has another id than the holder of its address, and no account has the holder's id.
    pub(super) fn erases_by_id(&self, row: &Row, holder: &Person) -> bool {
        if self.options.source != RowSource::Supply || !has_other_id(row, holder) {
            return false;
        }
        let key = (id_key(UNNAMED, &holder.supplier_id), row.domain.clone(), holder.billing_tenant.clone());
        // Without a list, the stored people show which accounts exist.
        let has_other_account = self.listed_ids.contains(&key)
            || self.options.has_no_account_list
                && self.with_id(row, &holder.supplier_id).iter().any(|other| other.address != holder.address);
        !has_other_account
    }

    fn by_id(&self, row: &Row) -> Option<Person> {
        let record = &row.record;
        if row.person_id != 0 {
            return self.catalogue.with_scim_person(row.person_id);
        }
        if record.id.is_empty() || row.shares_id {
            let user_name = Some(&record.user_name).filter(|name| !name.is_empty())?;
            return self.only_one(row, self.catalogue.with_user_name(user_name));
        }
        let holder = self.holder(&row.address);
        let holder = holder.filter(|holder| has_id(holder, &record.supplier, &record.id) == Some(true));
        if holder.is_some() || row.is_account && self.options.has_no_account_list {
            return holder;
        }
        self.only_one(row, self.with_id(row, &record.id).into_iter())
            .or_else(|| self.by_guid(row))
            .or_else(|| self.by_id_of_level_3(row))
    }

    /// Entra can send the id of its exports as the `externalId` of SCIM.
    fn by_guid(&self, row: &Row) -> Option<Person> {
        let other = match row.record.supplier.as_str() {
            SCIM => ENTRA,
            ENTRA => SCIM,
            _ => return None,
        };
        let domains = self.domains_of(row).iter();
        let people =
            domains.flat_map(|domain| self.catalogue.with_supplier_id(domain, other, &row.record.id));
        self.only_one(row, people).filter(|person| !has_other_id(row, person))
    }

    /// Returns the people who have an id of the row's supplier. Billing may count the people of each domain and tenant from 1.
    fn with_id(&self, row: &Row, id: &str) -> Vec<Person> {
        self.domains_of(row)
            .iter()
            .filter(|domain| !row.is_account || **domain == row.domain)
            .flat_map(|domain| self.catalogue.with_supplier_id(domain, &row.record.supplier, id))
            .filter(|person| !row.is_account || person.billing_tenant == row.fields.billing_tenant())
            .take(MAX_CANDIDATES)
            .collect()
    }

    fn by_mail(&self, row: &Row) -> Option<Person> {
        if row.shares_mail {
            return None;
        }
        let person = self.only_one(row, self.with_mail(row).into_iter())?;
        let is_holder = person.address == row.address;
        // A company gives the mail address of a leaver to a newcomer or a colleague.
        let is_reused = is_other_name(&person.name, row.fields.name())
            && (has_other_id(row, &person)
                || self.by_address(row).is_some_and(|holder| has_same_name(row, &holder)));
        // Customers change their mail addresses in billing themselves, so the mail address of an account moves no person
        // who has anything to lose.
        let is_other_account = row.is_account
            && (!is_holder && !self.awaits_account(row, &person) || has_other_id(row, &person));
        (!is_reused && !is_other_account).then_some(person)
    }

    /// Returns whether SCIM has sent the user of a new account ahead, without a number.
    fn awaits_account(&self, row: &Row, person: &Person) -> bool {
        let has_nothing =
            !person.is_supplied && !is_extension(&person.address) && !self.has_own_access(person);
        has_nothing
            && supplier_record(person, SCIM).is_some()
            && has_same_name(row, person)
            && self.holder(&row.address).is_none()
    }

    /// Returns the people of the row's tenant who have its mail address.
    pub(super) fn with_mail(&self, row: &Row) -> Vec<Person> {
        let mail = row.fields.email();
        if mail.is_empty() || mail.starts_with('@') {
            return Vec::new();
        }
        let people = self.catalogue.with_mail(mail).filter(|person| self.is_candidate(row, person));
        people.take(MAX_CANDIDATES).collect()
    }

    pub(super) fn by_address(&self, row: &Row) -> Option<Person> {
        if self.options.source == RowSource::Supply {
            return self.holder(&row.address);
        }
        self.catalogue.person(&row.address).filter(|owner| owner.erasure == 0)
    }

    /// Returns the only candidate of the row's tenant, or the only candidate with its name: a fax often has the mail address of a person.
    pub(super) fn only_one(&self, row: &Row, candidates: impl Iterator<Item = Person>) -> Option<Person> {
        let candidates = candidates.filter(|person| self.is_candidate(row, person));
        let mut people: Vec<_> = candidates.take(MAX_CANDIDATES).collect();
        if people.len() > 1 {
            people.retain(|person| has_same_name(row, person));
        }
        people.pop().filter(|_| people.is_empty())
    }

    fn is_candidate(&self, row: &Row, person: &Person) -> bool {
        person.erasure == 0 && self.domains_of(row).iter().any(|domain| domain == domain_of(&person.address))
    }

    pub(super) fn has_role_or_login(&self, person: &Person) -> bool {
        // Single sign-on finds a person by the mail address.
        let tenant = self.editor.tenancy.options_of(domain_of(&person.address));
        self.has_own_access(person)
            || !person.email.is_empty() && tenant.is_some_and(|tenant| tenant.issuer.is_some())
    }

    fn has_own_access(&self, person: &Person) -> bool {
        person.role() != Role::User
            || !person.password_hash.is_empty()
            || person.identity.is_some()
            || self.catalogue.credentials_of(&person.address).next().is_some()
    }
}

/// Returns whether an earlier decision or an id proves a match.
pub(super) fn is_proved(row: &Row, person: &Person, by: MatchedBy) -> bool {
    let is_confirmed =
        !person.confirmed_rows.is_empty() && person.confirmed_rows.contains(&row.fingerprint());
    if is_confirmed && row.address == person.address && !person.is_missing && !has_other_id(row, person) {
        return true;
    }
    // An identity provider finds its users by `userName`, so it sends a newcomer with a leaver's `userName` as a change of the leaver.
    if is_blocked(person) && has_other_id(row, person) && is_other_name(&person.name, row.fields.name()) {
        return false;
    }
    // An id that a clerk types may be copied or reused, so it needs the mail address or the name too.
    let is_issued = [SCIM, ENTRA].contains(&row.record.supplier.as_str());
    by == MatchedBy::Id
        && (is_issued || !row.shares_mail && has_same_mail(row, person) || has_same_name(row, person))
}

/// A PBX often has only one word of a name. The mail address and the extension together confirm the whole name.
pub(super) fn completes_name(row: &Row, person: &Person) -> bool {
    let is_confirmed = !person.is_missing && row.address == person.address && has_same_mail(row, person);
    is_confirmed && row.fields.name().split([' ', ',']).any(|word| word == person.name)
}

/// A telephone number moves no person, but still contradicts the extension.
fn has_other_extension(row: &Row, person: &Person) -> bool {
    is_extension(&row.address)
        && is_extension(&person.address)
        && catalogue::names(person).all(|name| name != row.address)
}

pub(super) fn has_same_name(row: &Row, person: &Person) -> bool {
    is_name(row.fields.name()) && is_name(&person.name) && !is_other_name(&person.name, row.fields.name())
}

/// With the same name, another domain alone is no other mail address: companies change their domains.
pub(super) fn has_other_mail(row: &Row, person: &Person) -> bool {
    let mail = row.fields.email();
    if mail.is_empty() || person.email.is_empty() || mail == person.email {
        return false;
    }
    mail.split('@').next() != person.email.split('@').next() || !has_same_name(row, person)
}

pub(super) fn has_same_mail(row: &Row, person: &Person) -> bool {
    !person.email.is_empty() && row.fields.email() == person.email
}
