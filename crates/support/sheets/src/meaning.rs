//! What a column in a list of people means, and the administrator's corrections of the guess.

use std::collections::BTreeMap;

/// The columns for which choices can be made and kept.
pub const MAX_CHOICES: usize = 200;
/// The characters of a column's name that identify the column.
const MAX_KEY: usize = 40;

/// What is read from a column.
///
/// `scripts/reference.py` prints these comments in the manual. It replaces the path of a list of column names by the names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnMeaning {
    /// All other columns.
    Ignored,
    /// The main address. Guessed from `guess::USER`, `guess::EXTENSION`, `address`, `number`, `nummer`, `guess::EXPORTED_EXTENSION`.
    Extension,
    /// The number in an address book: the main address of a new person, if the file has no extensions. Guessed from `guess::PHONE`.
    Phone,
    /// With commas between them. Guessed from `guess::ALIASES`, and from `extension` beside `user`.
    Aliases,
    /// Guessed from `holder::NAME`.
    Name,
    /// Guessed from `holder::FIRST_NAME`.
    FirstName,
    /// Guessed from `holder::LAST_NAME`.
    LastName,
    /// A caller id such as `"Anna" <101>`. Guessed from `holder::CALLER_ID`, and from the `description` of a PBX.
    CallerId,
    /// Guessed from `holder::DEPARTMENT`.
    Department,
    /// Guessed from `holder::EMAIL`, `proxyaddresses`.
    Email,
    /// Guessed from `holder::VOICEMAIL_EMAIL`.
    VoicemailEmail,
    /// Guessed from `holder::IMPORTED_ID`, and from Entra's `id`.
    PersonId,
    /// Guessed from `vedetterole`, and from `role` if the main address is under `address`, `uri` or `user`.
    Role,
    /// In a staff list "Administrator" may be a job title. Guessed from `role` and `rolle`, except in an export.
    LimitedRole,
    /// The account in the company's directory. A room has a disabled account and a phone, so this is no block. Guessed from
    /// `accountenabled` and Google's `Status`, and from `enabled` in a file without extensions.
    AccountEnabled,
    /// Guessed from `accountdisabled`, `blockcredential`, `blocksignin`, and from `disabled` or `suspended` in a file without extensions.
    AccountDisabled,
    /// Guessed from Entra's `usertype`.
    UserType,
    /// Guessed from `domain`, `domainname`.
    Domain,
    /// FusionPBX's context of the dial plan, which is usually named after the domain. Guessed from `usercontext`.
    Context,
    /// Guessed from `password`, `sippassword`, and from the name in the export of a PBX, such as `secret`.
    SipPassword,
    /// Guessed from `ha1`.
    Ha1,
    /// Guessed from `login`, and from the name in the export of a PBX, such as `authid`. Only beside a password.
    Login,
    /// Guessed from `blocked`, `disabled`, `disablethisextension`.
    Blocked,
    /// Guessed from `enabled`.
    Enabled,
    /// Guessed from `publishesfordomain`, beside a password.
    PublishesForDomain,
    /// A [`crate::TextColumn`] with this name.
    Text(&'static str),
}

/// Each meaning that can be chosen, with its name in the API and its label on a page.
pub const COLUMN_MEANINGS: &[(ColumnMeaning, &str, &str)] = &[
    (ColumnMeaning::Ignored, "ignore", "Not imported"),
    (ColumnMeaning::Extension, "extension", "Extension or SIP address"),
    (ColumnMeaning::Phone, "phone", "Business phone"),
    (ColumnMeaning::Aliases, "aliases", "Further numbers"),
    (ColumnMeaning::Name, "name", "Name"),
    (ColumnMeaning::FirstName, "first_name", "First name"),
    (ColumnMeaning::LastName, "last_name", "Last name"),
    (ColumnMeaning::CallerId, "caller_id", "Name, if there is no other"),
    (ColumnMeaning::Department, "department", "Department"),
    (ColumnMeaning::Email, "email", "Mail address"),
    (ColumnMeaning::VoicemailEmail, "voicemail_email", "Mail address for voicemail"),
    (ColumnMeaning::PersonId, "person_id", "Staff number or id"),
    (ColumnMeaning::Role, "role", "Role, including administrator"),
    (ColumnMeaning::LimitedRole, "limited_role", "Role, only user or reception"),
    (ColumnMeaning::AccountEnabled, "account_enabled", "Account is active"),
    (ColumnMeaning::AccountDisabled, "account_disabled", "Account is disabled"),
    (ColumnMeaning::UserType, "user_type", "Member or guest"),
    (ColumnMeaning::Domain, "domain", "Domain"),
    (ColumnMeaning::Context, "context", "Domain, if none is chosen"),
    (ColumnMeaning::SipPassword, "sip_password", "Phone's password"),
    (ColumnMeaning::Ha1, "ha1", "Phone's password as a hash (HA1)"),
    (ColumnMeaning::Login, "login", "Phone's user name"),
    (ColumnMeaning::Blocked, "blocked", "Phone is blocked"),
    (ColumnMeaning::Enabled, "enabled", "Phone is enabled"),
    (ColumnMeaning::PublishesForDomain, "publishes_for_domain", "Reports the calls of all extensions"),
];

/// The meanings that an administrator has chosen, by the key of the column. `None` returns a column to the guess.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ColumnChoices(BTreeMap<String, Option<ColumnMeaning>>);

impl ColumnMeaning {
    pub fn name(self) -> &'static str {
        self.texts().0
    }

    pub fn label(self) -> &'static str {
        self.texts().1
    }

    /// Returns whether several columns of a file can have this meaning.
    pub(crate) fn is_repeatable(self) -> bool {
        use ColumnMeaning::{Aliases, Blocked, Department, Email, Ignored, Name};
        matches!(self, Ignored | Aliases | Name | Department | Email | Blocked)
    }

    fn texts(self) -> (&'static str, &'static str) {
        if let ColumnMeaning::Text(name) = self {
            return (name, name);
        }
        let found = COLUMN_MEANINGS.iter().find(|(meaning, ..)| *meaning == self);
        found.map_or(("", ""), |(_, name, label)| (*name, *label))
    }
}

impl ColumnChoices {
    /// Reads items such as `Tel. intern=extension`. The meaning `auto` stands for the guess.
    pub fn read<'a>(items: impl IntoIterator<Item = &'a str>) -> Result<ColumnChoices, String> {
        let mut choices = BTreeMap::new();
        for item in items.into_iter().filter(|item| !item.trim().is_empty()) {
            let Some((column, typed)) = item.rsplit_once('=') else {
                return Err(format!("{item:?} names no meaning"));
            };
            let name = column_key(typed);
            let found = COLUMN_MEANINGS.iter().find(|(_, known, _)| column_key(known) == name);
            if found.is_none() && name != "auto" {
                return Err(format!("{typed:?} is no meaning of a column"));
            }
            choices.insert(column_key(column), found.map(|(meaning, ..)| *meaning));
            if choices.len() > MAX_CHOICES {
                return Err(format!("more than {MAX_CHOICES} columns are chosen"));
            }
        }
        Ok(ColumnChoices(choices))
    }

    /// Returns the items to keep, in the form that [`Self::read`] takes.
    pub fn items(&self) -> Vec<String> {
        self.meanings().map(|(key, meaning)| format!("{key}={}", meaning.name())).collect()
    }

    /// Returns these choices after later ones.
    pub fn updated(&self, later: &ColumnChoices) -> ColumnChoices {
        let mut updated = self.clone();
        updated.0.extend(later.0.clone());
        updated
    }

    pub(crate) fn meanings(&self) -> impl Iterator<Item = (&str, ColumnMeaning)> {
        self.0.iter().filter_map(|(key, meaning)| Some((key.as_str(), (*meaning)?)))
    }

    pub(crate) fn names(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(crate) fn get(&self, key: &str) -> Option<ColumnMeaning> {
        self.0.get(key).copied().flatten()
    }
}

/// Returns the letters and digits of a column's name in lower case. `phone#2` is the second column with the name `phone`.
pub(crate) fn column_key(name: &str) -> String {
    let numbered =
        name.trim().rsplit_once('#').and_then(|(name, number)| Some((name, number.parse::<u16>().ok()?)));
    let (name, number) = numbered.unwrap_or((name, 1));
    let letters = name.chars().flat_map(char::to_lowercase).filter(|letter| letter.is_alphanumeric());
    let key: String = letters.take(MAX_KEY).collect();
    if number > 1 || key.is_empty() { format!("{key}#{number}") } else { key }
}
