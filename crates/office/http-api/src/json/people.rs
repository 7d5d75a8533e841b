//! The people of the directory, their import and their export.

use catalogue::{PERSON_TEXTS, PersonText};
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ErrorCode, Refusal, typed};

/// `GET /v1/people`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct People {
    /// By domain, department and name.
    pub people: Vec<Person>,
    /// The people who match, on all pages.
    pub count: u32,
    /// The `offset` of the next page; absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u32>,
    /// Of all people, whatever the search.
    pub departments: Vec<Department>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Department {
    /// The name as it stands in the address of the department's list, `department.SLUG@domain`.
    pub slug: String,
    pub name: String,
    pub people: u32,
}

/// A person. In a list, users, reception and screens get only the addresses, `name`, `department` and `number`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Person {
    /// The main address.
    #[schema(required, examples("alice@vedette.test"))]
    pub address: String,
    #[schema(required)]
    pub name: String,
    #[schema(required)]
    pub department: String,
    /// What colleagues dial: the shortest number among the addresses, or else the user of the main address.
    #[schema(required)]
    pub number: String,
    /// The aliases.
    #[schema(required)]
    pub addresses: Vec<String>,
    /// Never changes. The next user of the address has another id.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub email: String,
    #[serde(skip_serializing_if = "PersonRole::is_absent")]
    pub role: PersonRole,
    /// `missing`: the accounts file or billing does not list the person any more.
    #[serde(skip_serializing_if = "PersonState::is_absent")]
    pub state: PersonState,
    /// The accounts file or billing supplies the person.
    #[serde(skip_serializing_if = "is_false")]
    pub supplied: bool,
    /// The digest username, if it is not the user of the main address.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub login: String,
    #[serde(skip_serializing_if = "is_false")]
    pub has_sip_password: bool,
    /// Another person may have the SIP password, so it does not open the pages. A PATCH with `role` or a new SIP password ends that.
    #[serde(skip_serializing_if = "is_false")]
    pub sip_login_closed: bool,
    /// The identity provider has this number for the person, but another source or another person keeps it from being applied.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unapplied_address: String,
    /// The person has set a password for the pages.
    #[serde(skip_serializing_if = "is_false")]
    pub has_password: bool,
    /// The OpenID provider at which the person has an identity.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub issuer: String,
    #[serde(skip_serializing_if = "is_false")]
    pub blocked: bool,
    #[serde(skip_serializing_if = "is_false")]
    pub publishes_for_domain: bool,
    /// Only in the answer to a GET or a PATCH of one person. A PATCH omits it while the person's group is unavailable.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// The registered phones; only in the answer to a GET of one person.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub phones: Vec<Phone>,
    /// In the answer to a change: the change is stored, and may not have the intended effect. In a GET: billing denies the account.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Phone {
    pub contact: String,
    /// Seconds left.
    pub expires: u32,
}

/// The body of `POST /v1/people` and `PATCH /v1/people/{address}`. An absent field stays as it is; an empty text removes the value.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetPerson {
    /// The main address of a new person. `POST /v1/people/{address}/extension` changes it.
    #[serde(skip_serializing_if = "String::is_empty", deserialize_with = "typed::digits")]
    pub address: String,
    /// At most 128 characters, as `department` and `email`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub department: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<PersonRole>,
    /// Replaces the aliases. A number or a name alone is in the domain of the main address.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "typed::given_texts")]
    #[schema(max_items = 32)]
    pub addresses: Option<Vec<String>>,
    /// The digest username. This field and the next four are refused where accounts come from billing or a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// The password of phones. Only its HA1s are stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(write_only)]
    pub sip_password: Option<String>,
    /// Instead of `sip_password`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(write_only)]
    pub ha1: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publishes_for_domain: Option<bool>,
    /// Removes the password of the pages and the identity at an OpenID provider, and ends the sessions.
    #[serde(skip_serializing_if = "is_false")]
    pub reset_login: bool,
}

/// The body of `POST /v1/people/{address}/extension`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewExtension {
    /// A number, a user name or an address in the same domain.
    #[serde(deserialize_with = "typed::digits")]
    pub to: String,
    /// The person who has that extension gets the present extension.
    #[serde(default)]
    pub swap: bool,
}

/// The body of `POST /v1/people/{address}/merge`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MergeWith {
    /// The main address of the other entry. A number or a user name alone is in the same domain.
    #[serde(deserialize_with = "typed::digits")]
    pub with: String,
    /// Changes nothing, and returns what the merge would keep.
    #[serde(default)]
    pub preview: bool,
}

/// The answer to `POST /v1/people/{address}/merge`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Merged {
    pub person: Person,
    /// The main address that becomes free.
    pub former_address: String,
    /// What is kept and what is lost, in sentences.
    pub effects: Vec<String>,
}

/// `GET /v1/pairs`. Each list has at most 1,000 items.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UnpairedPeople {
    /// The people without a number, those with a suggestion first.
    pub people: Vec<UnpairedPerson>,
    /// The numbers without a person: no identity provider has them, and no staff list with a mail address.
    pub entries: Vec<PersonCard>,
    /// Without the limit.
    pub people_count: u32,
    pub entries_count: u32,
    /// The active people who have the mail address of an active colleague.
    pub sharing_mail: Vec<PersonCard>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UnpairedPerson {
    pub person: PersonCard,
    /// The only entry that fits the person, if it fits no other person. It is a guess, so check it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<PersonCard>,
}

/// What tells two entries apart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PersonCard {
    pub address: String,
    pub id: String,
    pub name: String,
    pub department: String,
    pub email: String,
    /// Empty for a user.
    pub role: String,
    /// Blocked or hidden.
    pub has_left: bool,
}

/// The body of `POST /v1/pairs`, and its answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PersonPairs {
    #[schema(max_items = 100)]
    pub pairs: Vec<PersonPair>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PersonPair {
    /// The main address of the person without a number.
    pub person: String,
    /// The main address that stays. A number alone is in the domain of `person`.
    #[serde(deserialize_with = "typed::digits")]
    pub entry: String,
    /// With an id the request is refused if the address has another person by now.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub person_id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub entry_id: String,
}

/// The answer to `DELETE /v1/people/{address}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Erased {
    pub address: String,
    /// False while the erasure goes on; until its end the person has the state `erasing`.
    pub finished: bool,
    /// The person will return, because the accounts file or billing has the account.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

/// `GET /v1/names/{name}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NamedAddress {
    pub address: String,
}

/// The answer to `POST /v1/people/import`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Imported {
    /// Nothing was changed, because only a preview was asked for.
    pub preview: bool,
    /// The numbers of rows by their action. Nothing is changed if a row is refused.
    pub added: usize,
    pub changed: usize,
    pub same: usize,
    /// Rows that are passed over or wait for a decision. The other rows are stored.
    pub skipped: usize,
    pub refused: usize,
    /// The skipped rows that wait for a decision by `same`, `different` or `replace`.
    #[serde(default)]
    pub waiting: usize,
    /// The people of `missing` whom the import hides.
    #[serde(default)]
    pub hidden: usize,
    /// The people of `disabled` whom the import blocks.
    #[serde(default)]
    pub blocked: usize,
    /// The people who were stored.
    pub stored: u32,
    pub warnings: Vec<String>,
    /// Those of `warnings` that only repeat the question of a row.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repeated_questions: Vec<String>,
    pub rows: Vec<ImportedRow>,
    /// The columns of a file.
    #[serde(default)]
    pub columns: Vec<ImportedColumn>,
    /// With `complete`: the people who have no row.
    #[serde(default)]
    pub missing: Vec<ImportAbsentee>,
    /// The people whose rows are disabled accounts or guests.
    #[serde(default)]
    pub disabled: Vec<ImportAbsentee>,
    /// More than a fifth of a tenant is missing or moves. Hiding or moving these people needs `confirm`.
    #[serde(default)]
    pub needs_confirmation: bool,
    /// Why the import is refused, and the remedy, as in every refusal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hint: String,
    #[serde(default, skip_serializing_if = "ErrorCode::is_absent")]
    pub code: ErrorCode,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request_id: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ImportedRow {
    /// The line in the file.
    pub line: u32,
    pub address: String,
    pub name: String,
    pub department: String,
    #[schema(pattern = "add|change|same|skipped|refused")]
    pub action: String,
    /// The fields that change, or why the row is skipped or refused.
    pub detail: String,
    /// The row is skipped until a decision.
    #[serde(default, skip_serializing_if = "is_false")]
    pub waits: bool,
    /// The name of the person whom the question is about, or whom the row erases or renames.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub holder: String,
    /// The main address before the import, if it changes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub former_address: String,
    /// `id`, `mail address`, `name` or `address`; absent for a new person.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub matched_by: String,
    /// Also of a row whose question this request answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub question: Option<ImportQuestion>,
}

/// Asks whether a row and a stored person are the same person.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ImportQuestion {
    /// `returns_renamed`, `renamed_after_return`, `new_id`, `uncertain`, `new_name` or `number_in_use`.
    pub event: String,
    /// Names both people and the event, in whole sentences.
    pub text: String,
    /// The main address of the stored person.
    pub address: String,
    /// False if the two cannot be one person, so that `same` has no effect.
    pub may_be_same: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ImportedColumn {
    /// As in the header row.
    pub name: String,
    /// As in the parameter `columns`; `ignore` if the column is not read.
    pub meaning: String,
    /// An administrator has chosen the meaning, for this import or an earlier one.
    pub chosen: bool,
}

/// A person who may have left the company.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ImportAbsentee {
    pub address: String,
    pub name: String,
    pub department: String,
    /// The import hides or blocks the person.
    pub changed: bool,
}

/// A line of an import that is answered as `application/x-ndjson`: any number of `Progress`, then `Done` or `Failed`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ImportLine {
    Done(Box<Imported>),
    Progress { stored: u32, total: usize },
    Failed(Refusal),
}

text_enum! {
    /// What a person may do on the pages.
    PersonRole {
        User = "user",
        Reception = "reception",
        Administrator = "administrator",
    }
}

text_enum! {
    /// Whether a person is still there.
    PersonState {
        Present = "present",
        Missing = "missing",
        Erasing = "erasing",
    }
}

impl Person {
    /// Returns the rows of [`PERSON_TEXTS`] with their values.
    pub fn texts(&self) -> Vec<(&'static PersonText, String)> {
        let fields = serde_json::json!(self);
        let value = |field: &PersonText| fields[field.key].as_str().unwrap_or_default().to_owned();
        PERSON_TEXTS.iter().map(|field| (field, value(field))).collect()
    }
}

impl SetPerson {
    /// Returns a change of those rows of [`PERSON_TEXTS`] for which `typed` has a value.
    pub fn of_texts(typed: impl Fn(&PersonText) -> Option<String>) -> SetPerson {
        let fields = PERSON_TEXTS.iter().map(|field| (field.key, typed(field)));
        serde_json::from_value(fields.collect()).expect("a test checks that every text is a field")
    }
}

impl From<v1::ShownPerson> for Person {
    fn from(shown: v1::ShownPerson) -> Person {
        let person = shown.person.unwrap_or_default();
        let number = catalogue::number(&person);
        let state = match person.erasure {
            0 if person.is_missing => PersonState::Missing,
            0 => PersonState::Present,
            _ => PersonState::Erasing,
        };
        let (id, role, state) = match person.id {
            // What colleagues get has no id.
            0 => Default::default(),
            id => (format!("{id:016x}"), catalogue::role_name(person.role()).into(), state),
        };
        let account = person.account.unwrap_or_default();
        let unapplied = person.provenance.map(|provenance| provenance.unapplied_address);
        Person {
            unapplied_address: unapplied.filter(|address| *address != person.address).unwrap_or_default(),
            address: person.address,
            name: person.name,
            department: person.department,
            number,
            addresses: person.addresses,
            id,
            email: person.email,
            role,
            state,
            supplied: person.is_supplied,
            login: account.login,
            has_sip_password: shown.has_sip_password,
            sip_login_closed: person.is_sip_login_closed,
            has_password: shown.has_password,
            issuer: person.identity.unwrap_or_default().issuer,
            blocked: account.is_blocked,
            publishes_for_domain: account.publishes_for_domain,
            ..Person::default()
        }
    }
}

impl From<SetPerson> for v1::PersonFields {
    fn from(set: SetPerson) -> v1::PersonFields {
        v1::PersonFields {
            address: set.address,
            name: set.name,
            department: set.department,
            email: set.email,
            role: set.role.map(Into::into),
            addresses: set.addresses.map(|addresses| v1::Addresses { addresses }),
            login: set.login,
            sip_password: set.sip_password,
            ha1: set.ha1,
            is_blocked: set.blocked,
            publishes_for_domain: set.publishes_for_domain,
            resets_login: set.reset_login,
            ..v1::PersonFields::default()
        }
    }
}

impl Imported {
    /// Returns the numbers in words, such as "2 added, 0 changed, 5 unchanged".
    pub fn summary(&self) -> String {
        let [added, changed, hidden, blocked] = if self.preview || self.refused > 0 {
            ["to add", "to change", "to hide", "to block"]
        } else {
            ["added", "changed", "hidden", "blocked"]
        };
        let mut text = format!("{} {added}, {} {changed}, {} unchanged", self.added, self.changed, self.same);
        for (count, what) in [
            (self.hidden, hidden),
            (self.blocked, blocked),
            (self.skipped.saturating_sub(self.waiting), "skipped"),
            (self.waiting, "undecided"),
            (self.refused, "refused"),
        ] {
            if count > 0 {
                text += &format!(", {count} {what}");
            }
        }
        text
    }
}

impl From<v1::AbsentPerson> for ImportAbsentee {
    fn from(person: v1::AbsentPerson) -> ImportAbsentee {
        let v1::AbsentPerson { address, name, department, is_changed, .. } = person;
        ImportAbsentee { address, name, department, changed: is_changed }
    }
}

impl From<v1::Phone> for Phone {
    fn from(phone: v1::Phone) -> Phone {
        Phone { contact: phone.contact, expires: phone.seconds_left }
    }
}

impl From<v1::UnpairedPerson> for UnpairedPerson {
    fn from(unpaired: v1::UnpairedPerson) -> UnpairedPerson {
        UnpairedPerson {
            person: unpaired.person.unwrap_or_default().into(),
            suggestion: unpaired.suggestion.map(Into::into),
        }
    }
}

impl UnpairedPerson {
    /// Returns the pair that confirms the suggestion.
    pub fn suggested_pair(&self) -> Option<PersonPair> {
        let entry = self.suggestion.as_ref()?;
        Some(PersonPair {
            person: self.person.address.clone(),
            entry: entry.address.clone(),
            person_id: self.person.id.clone(),
            entry_id: entry.id.clone(),
        })
    }
}

from_message!(PersonCard => PersonCard { address, id, name, department, email, role, has_left });
from_message!(UnpairedPeople => UnpairedPeople { people_count, entries_count } lists { people, entries, sharing_mail });
from_message!(Department => Department { slug, name, people });
from_message!(RowQuestion => ImportQuestion { event, text, address, may_be_same });

impl From<v1::PlannedRow> for ImportedRow {
    fn from(row: v1::PlannedRow) -> ImportedRow {
        ImportedRow {
            line: row.line,
            address: row.address,
            name: row.name,
            department: row.department,
            action: row.action,
            detail: row.detail,
            waits: row.waits,
            holder: row.holder,
            former_address: row.former_address,
            matched_by: row.matched_by,
            question: row.question.map(Into::into),
        }
    }
}

impl From<v1::PeopleMerged> for Merged {
    fn from(merged: v1::PeopleMerged) -> Merged {
        Merged {
            person: merged.person.unwrap_or_default().into(),
            former_address: merged.former_address,
            effects: merged.effects,
        }
    }
}

fn is_false(value: &bool) -> bool {
    !value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_text_of_a_person_reaches_the_managers() {
        let mut expected = v1::PersonFields::default();
        for field in PERSON_TEXTS {
            (field.set_typed)(&mut expected, field.label.to_owned());
        }

        let change = SetPerson::of_texts(|field| Some(field.label.to_owned()));

        assert_eq!(v1::PersonFields::from(change), expected);
    }

    #[test]
    fn a_role_of_a_later_release_is_passed_on() {
        let person: Person = serde_json::from_str(r#"{"role": "auditor", "state": "missing"}"#).unwrap();

        assert_eq!(person.state, PersonState::Missing);
        assert_eq!(serde_json::json!(person)["role"], "auditor");
    }
}
