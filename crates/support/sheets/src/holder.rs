//! Who holds an account: the name, the department, the mail address and the id, and the columns that have them.
//!
//! Columns are compared by their letters and digits. Where several columns have a field, the first cell that is not empty counts.

use proto::v1::AccountHolder;

use crate::cell::{damage, plain, without_decimals};
use crate::table::{Names, Row};

/// As in `auth.proto`, in characters.
const MAX_TEXT: usize = 128;

const NAME: [&str; 7] =
    ["name", "displayname", "fullname", "anzeigename", "employeename", "employee", "mitarbeiter"];
const FIRST_NAME: [&str; 6] =
    ["firstname", "givenname", "forename", "vorname", "prénom", "directoryfirstname"];
const LAST_NAME: [&str; 7] =
    ["lastname", "surname", "familyname", "nachname", "familienname", "nom", "directorylastname"];
/// Not the caller id of outgoing calls, which has the name of the company.
const CALLER_ID: [&str; 4] = ["effectivecalleridname", "calleridname", "cidname", "callerid"];
const DEPARTMENT: [&str; 5] = ["department", "dept", "abteilung", "département", "team"];
const EMAIL: [&str; 8] = [
    "email",
    "emailaddress",
    "mail",
    "mailaddress",
    "emailadresse",
    "workemail",
    "useremail",
    "userprincipalname",
];
/// Those of FreePBX and FusionPBX. The mailbox of a boss may be sent to a secretary, so only imports, which have a preview, use them.
pub const VOICEMAIL_EMAIL: [&str; 2] = ["voicemailemail", "voicemailmailto"];
const IMPORTED_ID: [&str; 5] = ["personid", "employeeid", "employeenumber", "personalnummer", "objectid"];

/// A field of [`AccountHolder`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum HolderField {
    Name,
    Department,
    Email,
    PersonId,
}

/// The positions of the columns, the preferred column first.
pub struct HolderColumns {
    name: Vec<usize>,
    first_name: Vec<usize>,
    last_name: Vec<usize>,
    /// Used if the row has no other name.
    caller_id: Vec<usize>,
    department: Vec<usize>,
    email: Vec<usize>,
    /// So many of `email` are not those of a voicemail box.
    own_emails: usize,
    person_id: Vec<usize>,
}

/// Returns a holder without the fields that are not valid; `None` if no field is left.
pub fn checked_holder(holder: AccountHolder) -> Option<AccountHolder> {
    let checked = |field: HolderField, text: String| field.check(&text).unwrap_or_default();
    let holder = AccountHolder {
        name: checked(HolderField::Name, holder.name),
        department: checked(HolderField::Department, holder.department),
        email: checked(HolderField::Email, holder.email),
        person_id: checked(HolderField::PersonId, holder.person_id),
    };
    (holder != AccountHolder::default()).then_some(holder)
}

impl HolderField {
    pub const ALL: [HolderField; 4] =
        [HolderField::Name, HolderField::Department, HolderField::Email, HolderField::PersonId];
    /// The beginning of the warning about invalid fields in an accounts file.
    pub const PASSED_OVER: &str = "these values are passed over, and their accounts work";

    /// Returns the key in `[[account]]`.
    pub fn key(self) -> &'static str {
        match self {
            HolderField::Name => "name",
            HolderField::Department => "department",
            HolderField::Email => "email",
            HolderField::PersonId => "person_id",
        }
    }

    /// Returns the text with single spaces, or why the directory would refuse the text.
    pub fn check(self, text: &str) -> Result<String, String> {
        let (key, text) = (self.key(), text.split_whitespace().collect::<Vec<_>>().join(" "));
        if text.contains(|letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}')) {
            return Err(format!("`{key}` has a control character: remove it"));
        }
        if text.chars().count() > MAX_TEXT {
            return Err(format!("`{key}` has more than {MAX_TEXT} characters: shorten it"));
        }
        if self != HolderField::Email || text.is_empty() {
            return Ok(text);
        }
        let inner = text.split_once('<').and_then(|(_, rest)| rest.strip_suffix('>')).unwrap_or(&text);
        let address = inner.strip_prefix("mailto:").unwrap_or(inner);
        match address.split('@').collect::<Vec<_>>()[..] {
            [user, domain]
                if !user.is_empty() && !domain.is_empty() && !address.contains([' ', ',', ';']) =>
            {
                Ok(address.to_owned())
            }
            _ => Err(format!(
                "`{key}` holds {text:?}, which is not one mail address: write it as anna@example.com"
            )),
        }
    }
}

impl HolderColumns {
    /// Another id in an accounts file erases the former user, so only the column `person_id` has the id.
    pub fn of_accounts(names: &Names) -> HolderColumns {
        let mut caller_id = names.each(&CALLER_ID);
        // FreePBX and FusionPBX show this column as the name of an extension.
        caller_id.extend(names.first(&["description"]).filter(|_| names.has(&["tech", "usercontext"])));
        HolderColumns {
            name: names.each(&NAME),
            first_name: names.each(&FIRST_NAME),
            last_name: names.each(&LAST_NAME),
            caller_id,
            department: names.each(&DEPARTMENT),
            email: names.each(&EMAIL),
            own_emails: names.each(&EMAIL).len(),
            person_id: names.each(&["personid"]),
        }
    }

    pub fn of_people(names: &Names) -> HolderColumns {
        let mut columns = HolderColumns::of_accounts(names);
        columns.email.extend(names.each(&VOICEMAIL_EMAIL));
        // One column for all rows, because ids of two kinds are not comparable. The `id` of FreePBX is the extension.
        let of_entra = names.first(&["id"]).filter(|_| names.has(&["userprincipalname"]));
        columns.person_id = names.first(&IMPORTED_ID).or(of_entra).into_iter().collect();
        columns
    }

    pub fn used(&self) -> Vec<usize> {
        let HolderColumns { name, first_name, last_name, caller_id, department, email, person_id, .. } = self;
        [name, first_name, last_name, caller_id, department, email, person_id]
            .into_iter()
            .flatten()
            .copied()
            .collect()
    }

    pub fn has_email(&self) -> bool {
        !self.email.is_empty()
    }

    /// Returns a field of a row; `None` if its cells are empty.
    pub fn read(&self, row: &Row, field: HolderField) -> Result<Option<String>, String> {
        let first = |columns: &[usize]| first_text(row, columns, field);
        let text = match field {
            HolderField::Name => {
                let (whole, given, family) =
                    (first(&self.name)?, first(&self.first_name)?, first(&self.last_name)?);
                match whole {
                    // Beside a column of first names and none of last names, `name` is the last name.
                    _ if self.last_name.is_empty()
                        && !whole.split([' ', ',']).any(|word| given.split(' ').next() == Some(word)) =>
                    {
                        field.check(&format!("{given} {whole}"))?
                    }
                    "" => field.check(&format!("{given} {family}"))?,
                    // Beside a column of last names and none of first names, `name` is the first name.
                    _ if self.first_name.is_empty() && !has_words(whole, family) => {
                        field.check(&format!("{whole} {family}"))?
                    }
                    _ => field.check(whole)?,
                }
            }
            HolderField::Department => field.check(first(&self.department)?)?,
            // Outlook exports an address within Exchange as `/o=...`, and Entra names a guest with `#EXT#`.
            HolderField::Email => match first(&self.email)? {
                text if text.starts_with('/') || text.contains("#EXT#") => String::new(),
                // A voicemail box may send to several addresses.
                text if first(&self.email[..self.own_emails])?.is_empty()
                    && text.matches('@').count() > 1 =>
                {
                    String::new()
                }
                text => field.check(text)?,
            },
            HolderField::PersonId => field.check(without_decimals(first(&self.person_id)?))?,
        };
        let text = match field {
            HolderField::Name if text.is_empty() => field.check(without_number(first(&self.caller_id)?))?,
            HolderField::Name => without_number(&text).to_owned(),
            _ => text,
        };
        Ok(Some(text).filter(|text| !text.is_empty()))
    }
}

fn has_words(text: &str, words: &str) -> bool {
    let spaced = |text: &str| format!(" {} ", text.to_lowercase().replace(',', " "));
    words.is_empty() || spaced(text).contains(&spaced(words))
}

fn first_text<'r>(row: &'r Row, columns: &[usize], field: HolderField) -> Result<&'r str, String> {
    let damaged = |damage| format!("`{}` {damage}", field.key());
    for cell in columns.iter().filter_map(|at| row.cells.get(at)) {
        let text = unguarded(plain(cell.as_ref().map_err(|damage| damaged(*damage))?));
        // A line end within a name is read as a space.
        if let Some(damage) = damage(text).filter(|_| !text.contains(char::is_control)) {
            return Err(damaged(damage));
        }
        if !is_placeholder(text) {
            return Ok(text);
        }
    }
    Ok("")
}

/// Detects what people and databases write instead of an empty cell.
pub fn is_placeholder(text: &str) -> bool {
    ["", "-", "–", "—", "n/a", "N/A", "NULL", "\\N"].contains(&text)
}

/// Removes the apostrophe with which an export keeps a spreadsheet from reading a text as a formula.
pub fn unguarded(text: &str) -> &str {
    text.strip_prefix('\'').filter(|rest| rest.starts_with(['=', '+', '-', '@'])).unwrap_or(text)
}

/// Returns the name in a caller id such as `"Anna" <101>`. Another text is unchanged.
fn without_number(text: &str) -> &str {
    let is_number = |number: &str| number.is_empty() || notation::normalise_number(number).is_some();
    match text.strip_suffix('>').and_then(|rest| rest.rsplit_once('<')) {
        // FreePBX writes `device <101>` for every extension.
        Some(("device ", _)) => "",
        Some((name, number)) if is_number(number) || number.contains('@') => {
            let name = name.trim();
            name.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(name)
        }
        _ => text,
    }
}
