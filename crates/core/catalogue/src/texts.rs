//! The texts that describe a person. The checks, the audit log, the import and the export, the page and `ctl` follow from this table.
//!
//! A new text has a field in the messages `Person` and `PersonFields`, a row here, and its fields in the JSON of `http-api`.

use icu_normalizer::ComposingNormalizerBorrowed;
use proto::v1::{Person, PersonFields};

use crate::BadChange;
use crate::BadChangeKind::Invalid;

/// The longest text, in characters.
const MAX_TEXT: usize = 128;

pub struct PersonText {
    /// The name in the messages, in JSON, in a form, and of a column. With hyphens it is the flag of `ctl`.
    pub key: &'static str,
    /// The name for people.
    pub label: &'static str,
    pub help: &'static str,
    pub kind: PersonTextKind,
    /// The text does not pass to the next person with the same address.
    pub is_personal: bool,
    pub stored: fn(&Person) -> &str,
    pub set_typed: fn(&mut PersonFields, String),
    pub typed: fn(&PersonFields) -> Option<&str>,
    pub(crate) store: fn(&mut Person, String),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PersonTextKind {
    Line,
    /// A line for which a page suggests the known departments.
    Department,
    MailAddress,
}

macro_rules! row {
    ($field:ident, $label:literal, $kind:ident, is_personal: $is_personal:literal, $help:literal) => {
        PersonText {
            key: stringify!($field),
            label: $label,
            help: $help,
            kind: PersonTextKind::$kind,
            is_personal: $is_personal,
            stored: |person| &person.$field,
            set_typed: |fields, text| fields.$field = Some(text),
            typed: |fields| fields.$field.as_deref(),
            store: |person, text| person.$field = text,
        }
    };
}

pub const PERSON_TEXTS: &[PersonText] = &[
    row!(name, "Name", Line, is_personal: false, "The name on phones and pages"),
    row!(department, "Department", Department, is_personal: false, "The department, which is also a list"),
    row!(email, "Mail address", MailAddress, is_personal: true, "The mail address, by which an OpenID provider knows the person"),
];

impl PersonText {
    /// Returns the stored form of what was typed.
    pub(crate) fn read(&self, typed: &str) -> Result<String, BadChange> {
        let what = self.label.to_lowercase();
        match self.kind {
            PersonTextKind::Line | PersonTextKind::Department => text(&what, typed),
            PersonTextKind::MailAddress => email(&what, typed),
        }
    }
}

/// Returns a text with composed accents and single spaces.
pub fn text(what: &str, typed: &str) -> Result<String, BadChange> {
    // Most texts of a large import are one plain word.
    if typed.len() <= MAX_TEXT && typed.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(typed.to_owned());
    }
    // Marks of direction would reorder the text that follows on a page.
    let is_invisible = |letter: char| matches!(letter, '\u{200b}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
    let visible = ComposingNormalizerBorrowed::new_nfc().normalize(typed).replace(is_invisible, "");
    let text = visible.split_whitespace().collect::<Vec<_>>().join(" ");
    if text.contains(|letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}')) {
        return Err(Invalid.because(format!("the {what} has a control character"), "remove it"));
    }
    match text.chars().count() {
        0..=MAX_TEXT => Ok(text),
        count => Err(Invalid.because(reasons::text_length(&what, &count), reasons::at_most(&MAX_TEXT))),
    }
}

pub fn email(what: &str, typed: &str) -> Result<String, BadChange> {
    let text = text(what, typed)?;
    let inner = text.rsplit_once('<').and_then(|(_, rest)| rest.strip_suffix('>')).unwrap_or(&text);
    let address = inner.trim_prefix("mailto:").to_lowercase();
    let is_address = matches!(address.split('@').collect::<Vec<_>>()[..], [user, domain] if !user.is_empty() && !domain.is_empty());
    match address.is_empty() || is_address && !address.contains([' ', ',', ';']) {
        true => Ok(address),
        false => Err(Invalid
            .because(reasons::no_mail_address().about(&format_args!("{text:?}")), reasons::write_mail())),
    }
}
