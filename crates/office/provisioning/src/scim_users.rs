//! A user of SCIM as a row of the reconciliation. A provider repeats all attributes, so the row follows from what has changed.

use proto::v1::{ImportRow, PersonFields, SupplierRecord};

/// The characters of a `userName` that an address keeps.
const MAX_NAME_IN_ADDRESS: usize = 48;

/// What the attributes of a user mean for the person.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScimUser {
    pub user_name: String,
    pub external_id: String,
    pub name: Option<String>,
    pub department: Option<String>,
    pub email: Option<String>,
    pub number: Option<ScimNumber>,
    pub is_active: Option<bool>,
    /// As they are stored.
    pub attributes: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ScimNumber {
    /// A number of the type `extension`; it may have a domain.
    Extension(String),
    /// The extension in the work number. Colleagues may share it.
    Work(String),
    /// A work number without an extension. It may find the person of a new user, and never becomes an address.
    Public(String),
}

impl ScimUser {
    /// Returns the row that creates this user in a domain.
    pub fn creation(&self, domain: &str) -> ImportRow {
        let mut row = self.row(&ScimUser::default(), self.number.as_ref(), &self.address_by_name(domain));
        // A new user may match a person who has a number, and a work number may be outdated.
        row.is_extension =
            self.is_active != Some(false) && matches!(self.number, Some(ScimNumber::Extension(_)));
        row
    }

    /// Returns the row that changes the user with this `id`, whose person has `address`.
    pub fn change(&self, before: &ScimUser, id: u64, address: &str) -> ImportRow {
        // The number of a leaver may be that of the successor by now. It is applied when the user is active again.
        let is_inactive = self.is_active == Some(false);
        let number =
            self.number.as_ref().filter(|number| !is_inactive && !matches!(number, ScimNumber::Public(_)));
        let mut row = ImportRow { person: id, ..self.row(before, number, address) };
        // A repeated number undoes no move by an administrator, and a repeated `active` ends no block by an administrator.
        row.is_extension =
            number.is_some() && (before.is_active == Some(false) || before.number != self.number);
        if self.is_active == Some(true) && before.is_active != Some(true) {
            row.fields.get_or_insert_default().is_blocked = Some(false);
        }
        row
    }

    /// `address` is that of the user without a number.
    fn row(&self, before: &ScimUser, number: Option<&ScimNumber>, address: &str) -> ImportRow {
        let domain = catalogue::domain_of(address);
        let in_domain = |number: &String| {
            if number.contains('@') { number.clone() } else { format!("{number}@{domain}") }
        };
        let (address, other_address) = match number {
            None => (address.to_owned(), address.to_owned()),
            Some(ScimNumber::Extension(number)) if self.is_active != Some(false) => {
                (in_domain(number), String::new())
            }
            Some(ScimNumber::Extension(number) | ScimNumber::Work(number) | ScimNumber::Public(number)) => {
                (in_domain(number), self.address_by_name(domain))
            }
        };
        // A text that the client has never sent may come from another supplier, and stays.
        let text = |now: &Option<String>, before: &Option<String>| {
            now.clone().or(before.as_ref().map(|_| String::new()))
        };
        let fields = PersonFields {
            address,
            name: text(&self.name, &before.name),
            department: text(&self.department, &before.department),
            email: text(&self.email, &before.email),
            is_blocked: (self.is_active == Some(false)).then_some(true),
            ..PersonFields::default()
        };
        let record = SupplierRecord {
            supplier: catalogue::SCIM.to_owned(),
            id: self.external_id.clone(),
            user_name: self.user_name.clone(),
            attributes: self.attributes.clone().into(),
            resource_id: 0,
        };
        ImportRow {
            line: 1,
            fields: Some(fields),
            other_address,
            record: Some(record),
            ..ImportRow::default()
        }
    }

    fn address_by_name(&self, domain: &str) -> String {
        let user_name = self.user_name.to_lowercase();
        let name = user_name.rsplit_once('@').map_or(&*user_name, |(name, _)| name);
        let letters = name.chars().filter(|letter| letter.is_ascii_alphanumeric() || "._-".contains(*letter));
        let name: String = letters.take(MAX_NAME_IN_ADDRESS).collect();
        let is_of_list = catalogue::LIST_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        if is_of_list || !name.contains(char::is_alphanumeric) {
            return format!("user-{:08x}@{domain}", placement::hash(user_name.as_bytes()) as u32);
        }
        format!("{name}@{domain}")
    }
}

pub(crate) fn is_inactive(record: &SupplierRecord) -> bool {
    has_attribute(record, r#""active":false"#)
}

/// Searches the stored attributes for a quoted key, with or without its value. They are JSON, in which a text has its quotes escaped,
/// and so cannot match.
pub(crate) fn has_attribute(record: &SupplierRecord, json: &str) -> bool {
    record.attributes.windows(json.len()).any(|part| part == json.as_bytes())
}
