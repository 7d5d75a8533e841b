//! What identifies a person at a supplier, what tells a person from a desk, and what the next holder of an address must not inherit.

use proto::v1::{Person, PersonFields, Role, SourceKind, SupplierRecord, WaitingRow};

use crate::account::{is_blocked, stored_ha1s};
use crate::domain_of;
use crate::texts::PERSON_TEXTS;
use crate::words::{fold, slug};

/// The name of SCIM among the suppliers of a person.
pub const SCIM: &str = "scim";
/// The supplier whose id is `supplier_id`: billing or the accounts file, and without these the column `person_id`.
pub const UNNAMED: &str = "";
/// The records of one person. Above: the oldest record of a file is removed.
const MAX_SUPPLIERS: usize = 8;
/// The hashes in `confirmed_rows`. Above: the oldest is removed.
const MAX_CONFIRMED: usize = 12;
/// The characters of a name that an address without a number keeps.
const MAX_NAME_IN_ADDRESS: usize = 32;
/// What lists call a desk without a user.
const VACANCIES: [&str; 6] = ["vacant", "spare", "unassigned", "unused", "unbesetzt", "nicht belegt"];
/// The supplier of Entra's exports. Its ids are GUIDs, which SCIM may send too.
pub const ENTRA: &str = "file:entra";

pub fn supplier_record<'a>(person: &'a Person, supplier: &str) -> Option<&'a SupplierRecord> {
    person.suppliers.iter().find(|record| record.supplier == supplier)
}

/// Returns the `id` by which SCIM names a person.
pub fn scim_id(person: &Person) -> Option<u64> {
    let record = supplier_record(person, SCIM)?;
    Some(if record.resource_id == 0 { person.id } else { record.resource_id })
}

/// Returns the suppliers that have an id for a person, each with the id.
pub(crate) fn supplier_ids(person: &Person) -> impl Iterator<Item = (&str, &str)> {
    let named = person.suppliers.iter().map(|record| (record.supplier.as_str(), record.id.as_str()));
    named.chain([(UNNAMED, person.supplier_id.as_str())]).filter(|(_, id)| !id.is_empty())
}

/// Returns whether a person has this id; `None` if the id is empty or the person has no id of the supplier.
pub fn has_id(person: &Person, supplier: &str, id: &str) -> Option<bool> {
    let (_, own) = supplier_ids(person).find(|(name, _)| *name == supplier && !id.is_empty())?;
    // Release 0.3.0 stores placeholders too.
    if supplier != SCIM && !notation::is_id(own) {
        return None;
    }
    Some(own == id || id_key(supplier, own) == id_key(supplier, id))
}

/// Returns the form in which ids are compared. A spreadsheet drops the leading zeros of an id or adds marks to it. The ids of SCIM are
/// exact (RFC 7643 section 3.1).
pub fn id_key(supplier: &str, id: &str) -> String {
    if supplier == SCIM {
        return id.to_owned();
    }
    let letters = notation::without_decimals(id).chars().filter(|letter| letter.is_alphanumeric());
    let mut letters = letters.skip_while(|letter| *letter == '0').peekable();
    let mut key = String::with_capacity(id.len());
    while let Some(letter) = letters.next() {
        let is_padding = letter == '0'
            && !key.ends_with(|last: char| last.is_ascii_digit())
            && letters.peek().is_some_and(char::is_ascii_digit);
        if !letter.is_ascii() {
            key.extend(letter.to_lowercase());
        } else if !is_padding {
            key.push(letter.to_ascii_lowercase());
        }
    }
    key
}

/// Returns a hash that is equal for the rows of one supplier about one person.
pub fn waiting_key(row: &WaitingRow) -> u64 {
    let Some(record) = &row.record else { return 0 };
    if record.resource_id != 0 {
        return record.resource_id;
    }
    let texts = [&record.user_name, &record.id, &row.email, &row.name];
    let text = texts.into_iter().find(|text| !text.is_empty()).map_or("", String::as_str);
    placement::hash(format!("{}\n{text}", record.supplier).as_bytes())
}

/// Returns whether a stored row is the work number of a user of SCIM whose other attributes are applied already. A whole row of SCIM
/// has a user name.
pub(crate) fn is_only_number(row: &WaitingRow) -> bool {
    row.record.as_ref().is_some_and(|record| record.supplier == SCIM && record.user_name.is_empty())
}

/// Stores the record of a supplier. A row without an id leaves the stored id.
pub fn set_record(person: &mut Person, record: &SupplierRecord) {
    if record.id.is_empty() && record.user_name.is_empty() {
        return;
    }
    if record.supplier == UNNAMED {
        person.supplier_id.clone_from(&record.id);
    } else if let Some(stored) = person.suppliers.iter_mut().find(|own| own.supplier == record.supplier) {
        stored.clone_from(record);
    } else {
        if person.suppliers.len() >= MAX_SUPPLIERS {
            let oldest_of_file = usize::from(person.suppliers[0].supplier == SCIM);
            person.suppliers.remove(oldest_of_file);
        }
        person.suppliers.push(record.clone());
    }
}

/// Records that a row, a name or a mail address with this hash means the person.
pub fn confirm(person: &mut Person, hash: u64) {
    if !person.confirmed_rows.contains(&hash) {
        person.confirmed_rows.insert(0, hash);
        person.confirmed_rows.truncate(MAX_CONFIRMED);
    }
}

/// Records a name and a mail address that a source has for the person, as far as the person has others.
pub fn confirm_texts(person: &mut Person, name: &str, mail: &str) {
    if is_other_name(&person.name, name) && is_name_of_person(name) {
        confirm(person, name_hash(name));
    }
    if !mail.is_empty() && mail != person.email {
        confirm(person, placement::hash(mail.as_bytes()));
    }
}

/// Returns the kind of source that owns the name and the mail address of a person.
pub fn named_by(person: &Person) -> SourceKind {
    if supplier_record(person, SCIM).is_some() {
        return SourceKind::Provider;
    }
    person.provenance.as_ref().map_or(SourceKind::Unknown, |provenance| provenance.named_by())
}

/// Returns whether a phone can reach a person: by an extension, or by an account under a user name.
pub fn has_number(person: &Person) -> bool {
    let has_account = !stored_ha1s(person).is_empty()
        || person.vouching.is_some()
        || person.is_supplied && !person.is_missing;
    has_account || is_extension(&person.address) || person.addresses.iter().any(|alias| is_extension(alias))
}

pub fn is_extension(address: &str) -> bool {
    address.split_once('@').is_some_and(|(user, _)| user.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Returns an address such as `anna-berg--1a2b3c` in the domain of another address. The digits keep it apart from namesakes and accounts.
pub fn address_without_number(name: &str, id: u64, neighbour: &str) -> String {
    let name: String = slug(name).chars().filter(char::is_ascii).take(MAX_NAME_IN_ADDRESS).collect();
    let name = if is_name(&name) { name.trim_matches('-') } else { "user" };
    format!("{name}--{:06x}@{}", id & 0xff_ffff, domain_of(neighbour))
}

/// Returns whether [`address_without_number`] has made an address, which no phone can then dial.
pub fn is_address_without_number(address: &str) -> bool {
    let user = address.rsplit_once('@').unwrap_or_default().0;
    user.rsplit_once("--")
        .is_some_and(|(_, digits)| digits.len() == 6 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns whether an entry is only a number, such as a phone for which a PBX has vouched.
pub fn is_desk(person: &Person) -> bool {
    !is_name_of_person(&person.name) && !has_role_or_login(person) && !person.is_missing && has_number(person)
}

/// Returns whether a staff list or an identity provider has sent a person whom no phone reaches. A blocked person counts too, because the
/// second entry of that person would still log in.
pub fn is_unpaired_person(person: &Person) -> bool {
    named_by(person) >= SourceKind::File && !has_number(person) && !person.is_missing && person.erasure == 0
}

/// Returns whether the user of an active number may have a second entry from a source of this kind: the provider has not sent the number,
/// or no staff list has given it a mail address.
pub(crate) fn is_number_unknown_to(source: SourceKind, person: &Person) -> bool {
    let is_known = match named_by(person) {
        SourceKind::Provider => true,
        SourceKind::File => source != SourceKind::Provider && !person.email.is_empty(),
        SourceKind::Unknown | SourceKind::Pbx | SourceKind::Accounts => false,
    };
    !is_known && has_number(person) && !has_left(person) && person.erasure == 0
}

pub fn has_role_or_login(person: &Person) -> bool {
    person.role() != Role::User || !person.password_hash.is_empty() || person.identity.is_some()
}

/// Returns whether a person is hidden, blocked or deactivated.
pub fn has_left(person: &Person) -> bool {
    person.is_missing || is_blocked(person)
}

/// Returns whether both texts are names, and differ in more than their spelling.
pub fn is_other_name(before: &str, after: &str) -> bool {
    before != after
        && is_name(before)
        && is_name(after)
        && name_hash(before) != name_hash(after)
        // `O'Brien` and `OBrien` have other words.
        && name_words(before).concat() != name_words(after).concat()
}

/// Returns a hash that is equal for `Müller, Anna` and `Dr. Anna Mueller`. Records store it, so it must not change.
pub fn name_hash(name: &str) -> u64 {
    // The square keeps two names apart whose words only exchange their last letters.
    let hash = |word: &str| placement::hash(word.as_bytes()).rotate_left(32).wrapping_pow(2);
    words_in(&plain_name(name)).map(hash).fold(0, u64::wrapping_add)
}

/// Returns the words of a name without case, accents and titles.
pub fn name_words(name: &str) -> Vec<String> {
    words_in(&plain_name(name)).map(str::to_owned).collect()
}

/// Folds a name, and reads `ae`, `oe` and `ue` as umlauts.
fn plain_name(name: &str) -> String {
    let mut plain = fold(name);
    let mut previous = ' ';
    plain.retain(|letter| {
        let ends_umlaut = letter == 'e' && matches!(previous, 'a' | 'o' | 'u');
        previous = letter;
        !ends_umlaut
    });
    plain
}

fn words_in(plain: &str) -> impl Iterator<Item = &str> {
    plain.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !["", "dr", "prof"].contains(word))
}

/// A PBX has a number or a dash for an extension without a name.
pub fn is_name(text: &str) -> bool {
    text.contains(char::is_alphabetic)
}

pub fn is_name_of_person(text: &str) -> bool {
    is_name(text) && !VACANCIES.iter().any(|word| text.eq_ignore_ascii_case(word))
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
        identity_oid: Default::default(),
        login_needs_account: false,
        vouching: None,
        suppliers: Vec::new(),
        waiting: None,
        is_sip_login_closed: false,
        confirmed_rows: Vec::new(),
        provenance: None,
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
        let key = |id| id_key(UNNAMED, id);

        assert_eq!(["EMP-0042", "emp42", "0emp 042"].map(key), ["emp42"; 3]);
        assert_eq!(["42.0", "42,00", "420"].map(key), ["42", "42", "420"]);
        assert_eq!(["0043", "1,002", "E100", "a0b"].map(key), ["43", "1002", "e100", "a0b"]);
    }

    #[test]
    fn the_files_of_many_suppliers_do_not_displace_the_record_of_scim() {
        let mut person = Person::default();

        for supplier in [SCIM.to_owned()].into_iter().chain((0..20).map(|number| format!("file:{number}"))) {
            set_record(&mut person, &SupplierRecord { supplier, id: "1".into(), ..Default::default() });
        }

        assert_eq!(person.suppliers.len(), MAX_SUPPLIERS);
        assert_eq!([SCIM, "file:19"].map(|supplier| has_id(&person, supplier, "1")), [Some(true); 2]);
    }
}
