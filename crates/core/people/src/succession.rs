//! Decides whether an address still has the same user. The next user must not get the rights of the former one.

use std::collections::BTreeSet;

use proto::v1::{Person, PersonFields, Role};

use crate::texts::PERSON_TEXTS;
use crate::words::fold;
use crate::{Catalogue, domain_of};

pub(crate) fn has_other_user(before: Option<&Person>, person: &Person) -> bool {
    before.is_some_and(|before| !before.supplier_id.is_empty() && id_key(before) != id_key(person))
}

/// A spreadsheet drops the leading zeros of an id or adds marks to it, and another id erases the person.
pub(crate) fn id_key(person: &Person) -> (String, String) {
    let letters = person.supplier_id.chars().filter(|letter| letter.is_alphanumeric());
    let mut letters = letters.skip_while(|letter| *letter == '0').flat_map(char::to_lowercase).peekable();
    let mut id = String::new();
    while let Some(letter) = letters.next() {
        let begins_number = !id.ends_with(|last: char| last.is_ascii_digit());
        let is_padding = letter == '0' && begins_number && letters.peek().is_some_and(char::is_ascii_digit);
        id.extend((!is_padding).then_some(letter));
    }
    (domain_of(&person.address).to_owned(), id)
}

/// Returns whether one name has all words of the other in any order, as `Berg, Anna (left)` has those of `Anna Berg`.
pub(crate) fn is_same_name(before: &str, after: &str) -> bool {
    let [before, after] = [before, after].map(words);
    before.is_empty() == after.is_empty() && (before.is_subset(&after) || after.is_subset(&before))
}

/// Returns whether a row of an import may describe another person than the stored one, who has a way into the pages.
pub(crate) fn may_be_other_than_stored(
    catalogue: &Catalogue,
    stored: &Person,
    fields: &PersonFields,
    imported: &Person,
) -> bool {
    // Single sign-on finds a person by the mail address.
    let keeps_mail = !stored.email.is_empty() && stored.email == imported.email;
    let has_login = keeps_mail || !stored.password_hash.is_empty() || stored.identity.is_some();
    let has_rights = has_login
        || stored.role() != Role::User
        || catalogue.credentials_of(&stored.address).next().is_some();
    let is_confirmed = keeps_mail && fields.email.is_some() || has_id_of(fields, stored);
    has_rights && is_renamed(stored, imported) && !is_confirmed
}

pub(crate) fn is_renamed(before: &Person, after: &Person) -> bool {
    is_name(&before.name) && is_name(&after.name) && !is_same_name(&before.name, &after.name)
}

/// A PBX has a number or a dash for an extension without a name.
pub(crate) fn is_name(text: &str) -> bool {
    text.contains(char::is_alphabetic)
}

pub(crate) fn words(name: &str) -> BTreeSet<String> {
    // Systems without umlauts write `Mueller` or `Muller`.
    let name = fold(name).replace("ae", "a").replace("oe", "o").replace("ue", "u");
    let words = name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

/// Returns whether an account contradicts the name or the mail address of the stored person. One equal value is enough for the same person.
pub(crate) fn contradicts(stored: &Person, fields: &PersonFields, supplied: &Person) -> bool {
    let name =
        (fields.name.is_some() && is_name(&stored.name)).then(|| is_same_name(&stored.name, &supplied.name));
    let email = (fields.email.is_some() && !stored.email.is_empty()).then(|| stored.email == supplied.email);
    name.max(email) == Some(false) && !has_id_of(fields, stored)
}

/// Returns whether both have a supplier's id. An id that differs is refused or erases the person, so it is the same one.
pub(crate) fn has_id_of(fields: &PersonFields, stored: &Person) -> bool {
    fields.supplier_id.is_some() && !stored.supplier_id.is_empty()
}

/// Removes what the next user of an address must not inherit. The new id ends sessions and tokens.
pub(crate) fn for_new_user(mut person: Person, fields: &PersonFields, new_id: u64) -> Person {
    for field in PERSON_TEXTS {
        if field.is_personal && (field.typed)(fields).is_none() {
            (field.store)(&mut person, String::new());
        }
    }
    Person {
        id: new_id.max(1),
        role: Role::User.into(),
        password_hash: String::new(),
        identity: None,
        login_needs_account: false,
        vouching: None,
        // Without a password it has only the former user's block.
        account: person.account.filter(|account| !account.ha1s.is_empty()),
        ..person
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_case_and_the_zeros_before_a_number_are_no_part_of_an_id() {
        let key = |id: &str| id_key(&Person { supplier_id: id.into(), ..Person::default() }).1;

        assert_eq!(["EMP-0042", "emp42", "0emp 042"].map(key), ["emp42"; 3]);
        assert_eq!(["0043", "1,002", "E100", "a0b"].map(key), ["43", "1002", "e100", "a0b"]);
    }
}
