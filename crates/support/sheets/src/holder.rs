//! Who holds an account: the name, the department, the mail address and the id, and the columns that have them.
//!
//! Columns are compared by their letters and digits. Where several columns have a field, the first cell that is not empty counts.

use notation::{is_placeholder, without_decimals};
use proto::v1::AccountHolder;

use crate::cell::{damage, plain};
use crate::content::as_typed;
use crate::formula::unguarded;
use crate::meaning::ColumnMeaning;
use crate::table::{Names, Row};

/// As in `auth.proto`, in characters.
const MAX_TEXT: usize = 128;

const NAME: [&str; 11] = [
    "name",
    "displayname",
    "fullname",
    "anzeigename",
    "employeename",
    "employee",
    "mitarbeiter",
    "extname",
    "nomcomplet",
    "worker",
    "lastnamefirstname",
];
const FIRST_NAME: [&str; 8] = [
    "firstname",
    "givenname",
    "forename",
    "vorname",
    "prénom",
    "directoryfirstname",
    "fname",
    "firstnamelegal",
];
const LAST_NAME: [&str; 9] = [
    "lastname",
    "surname",
    "familyname",
    "nachname",
    "familienname",
    "nom",
    "directorylastname",
    "lname",
    "lastnamelegal",
];
/// Not the caller id of outgoing calls, which has the name of the company.
const CALLER_ID: [&str; 4] = ["effectivecalleridname", "calleridname", "cidname", "callerid"];
const DEPARTMENT: [&str; 5] = ["department", "dept", "abteilung", "département", "team"];
const EMAIL: [&str; 11] = [
    "email",
    "emailaddress",
    "mail",
    "mailaddress",
    "emailadresse",
    "workemail",
    "useremail",
    "userprincipalname",
    "benutzerprinzipalname",
    "adressedemessagerie",
    "emailprimarywork",
];
/// Those of FreePBX and FusionPBX. The mailbox of a boss may be sent to a secretary, so only imports, which have a preview, use them.
const VOICEMAIL_EMAIL: [&str; 2] = ["voicemailemail", "voicemailmailto"];
const IMPORTED_ID: [&str; 9] = [
    "personid",
    "employeeid",
    "employeenumber",
    "personalnummer",
    "objectid",
    "employeeno",
    "staffnumber",
    "staffid",
    "persnr",
];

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

/// Guesses the columns of the holder in a list of people, the preferred column of each meaning first.
pub fn meanings_of_people(names: &Names) -> Vec<(usize, ColumnMeaning)> {
    let mut meanings = common_meanings(names);
    // In the export of Microsoft 365 the principal name may be no mail address.
    if let Some(at) = names.first(&["proxyaddresses"])
        && names.first(&EMAIL) == names.first(&["userprincipalname"])
    {
        meanings.insert(0, (at, ColumnMeaning::Email));
    }
    meanings.extend(names.each(&VOICEMAIL_EMAIL).into_iter().map(|at| (at, ColumnMeaning::VoicemailEmail)));
    // One column for all rows, because ids of two kinds are not comparable. The `id` of FreePBX is the extension.
    let of_entra = names.first(&["id"]).filter(|_| names.has(&["userprincipalname"]));
    meanings.extend(names.first(&IMPORTED_ID).or(of_entra).map(|at| (at, ColumnMeaning::PersonId)));
    meanings
}

fn common_meanings(names: &Names) -> Vec<(usize, ColumnMeaning)> {
    let mut meanings = Vec::new();
    let mut add = |known: &[&str], meaning: ColumnMeaning| {
        meanings.extend(names.each(known).into_iter().map(|at| (at, meaning)));
    };
    add(&NAME, ColumnMeaning::Name);
    add(&FIRST_NAME, ColumnMeaning::FirstName);
    add(&LAST_NAME, ColumnMeaning::LastName);
    add(&CALLER_ID, ColumnMeaning::CallerId);
    add(&DEPARTMENT, ColumnMeaning::Department);
    add(&EMAIL, ColumnMeaning::Email);
    // FreePBX and FusionPBX show this column as the name of an extension.
    if names.has(&["tech", "usercontext"]) {
        add(&["description"], ColumnMeaning::CallerId);
    }
    // Only in French is this word a department.
    if names.has(&["prénom"]) {
        add(&["service"], ColumnMeaning::Department);
    }
    meanings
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
        let address = inner.trim_prefix("mailto:");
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
        let mut meanings = common_meanings(names);
        meanings.extend(names.first(&["personid"]).map(|at| (at, ColumnMeaning::PersonId)));
        HolderColumns::of(&meanings)
    }

    pub fn of(meanings: &[(usize, ColumnMeaning)]) -> HolderColumns {
        let all = |wanted: ColumnMeaning| -> Vec<usize> {
            meanings.iter().filter(|(_, meaning)| *meaning == wanted).map(|(at, _)| *at).collect()
        };
        HolderColumns {
            name: all(ColumnMeaning::Name),
            first_name: all(ColumnMeaning::FirstName),
            last_name: all(ColumnMeaning::LastName),
            caller_id: all(ColumnMeaning::CallerId),
            department: all(ColumnMeaning::Department),
            email: [all(ColumnMeaning::Email), all(ColumnMeaning::VoicemailEmail)].concat(),
            own_emails: all(ColumnMeaning::Email).len(),
            person_id: all(ColumnMeaning::PersonId),
        }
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
                let whole = first(&self.name)?;
                let given = first(&self.first_name)?;
                let family = first(&self.last_name)?;
                let first_given = given.split(' ').next();
                match &*whole {
                    // Beside a column of first names and none of last names, `name` is the last name.
                    _ if self.last_name.is_empty()
                        && !whole.split([' ', ',']).any(|word| first_given == Some(word)) =>
                    {
                        field.check(&format!("{given} {whole}"))?
                    }
                    "" => field.check(&format!("{given} {family}"))?,
                    // A column `Employee` may have the staff number.
                    _ if !family.is_empty() && !whole.contains(char::is_alphabetic) => {
                        field.check(&format!("{given} {family}"))?
                    }
                    // Beside a column of last names and none of first names, `name` is the first name.
                    _ if self.first_name.is_empty() && !has_words(&whole, &family) => {
                        field.check(&format!("{whole} {family}"))?
                    }
                    _ => field.check(&whole)?,
                }
            }
            HolderField::Department => field.check(&first(&self.department)?)?,
            // Outlook exports an address within Exchange as `/o=...`, and Entra names a guest with `#EXT#`.
            HolderField::Email => match first(&self.email)? {
                text if text.starts_with('/') || text.contains("#EXT#") => String::new(),
                // A voicemail box may send to several addresses.
                text if first(&self.email[..self.own_emails])?.is_empty()
                    && text.matches('@').count() > 1 =>
                {
                    String::new()
                }
                text => field.check(&text)?,
            },
            HolderField::PersonId => field.check(without_decimals(&first(&self.person_id)?))?,
        };
        let text = match field {
            HolderField::Name if text.is_empty() => field.check(without_number(&first(&self.caller_id)?))?,
            HolderField::Name => without_number(&text).to_owned(),
            _ => text,
        };
        Ok(Some(text).filter(|text| !text.is_empty()))
    }
}

/// Returns the primary mail address in a list of Exchange, such as `smtp:ab@example.com+SMTP:anna@example.com`. Other texts stay.
fn primary_address(text: &str) -> &str {
    let Some((_, rest)) = text.split_once("SMTP:") else {
        let is_list = ["smtp:", "SIP:", "SPO:", "X500:", "[]"].iter().any(|start| text.starts_with(start));
        return if is_list { "" } else { text };
    };
    let at = rest.find('@').unwrap_or_default();
    rest[at..].find(['+', ';', ',', '"', ' ']).map_or(rest, |end| &rest[..at + end])
}

fn has_words(text: &str, words: &str) -> bool {
    let spaced = |text: &str| format!(" {} ", text.to_lowercase().replace(',', " "));
    words.is_empty() || spaced(text).contains(&spaced(words))
}

fn first_text(row: &Row, columns: &[usize], field: HolderField) -> Result<String, String> {
    let damaged = |damage| format!("`{}` {damage}", field.key());
    for cell in columns.iter().filter_map(|at| row.cells.get(at)) {
        let text = plain(cell.as_ref().map_err(|damage| damaged(*damage))?);
        // A line end within a name is read as a space.
        if let Some(damage) = damage(text).filter(|_| !text.contains(char::is_control)) {
            return Err(damaged(damage));
        }
        let text = unguarded(if field == HolderField::Email { primary_address(text) } else { text });
        if !is_placeholder(&text) {
            return Ok(as_typed(text));
        }
    }
    Ok(String::new())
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
