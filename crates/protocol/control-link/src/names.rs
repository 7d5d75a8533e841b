//! Names that have no special meaning in a command to a PBX, and the texts that a PBX sends.

use address::PresentityKey;

/// The name of a device or a channel, with `{user}` for the extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameTemplate(String);

const USER: &str = "{user}";
/// The longest name of an extension or a context, in bytes.
pub(crate) const MAX_NAME: usize = 80;

impl NameTemplate {
    /// Returns `None` without `{user}`, or with a character that separates values in the dialplan.
    pub fn parse(text: &str) -> Option<NameTemplate> {
        let is_plain = text.replace(USER, "").bytes().all(|byte| is_in_name(byte) || b":/@".contains(&byte));
        (is_plain && text.contains(USER) && text.len() <= MAX_NAME).then(|| NameTemplate(text.to_owned()))
    }

    pub(crate) fn of(&self, extension: &str) -> String {
        self.0.replace(USER, extension)
    }
}

/// Returns whether the text can be an extension or a context. Such a text has no special meaning in a channel or a function.
pub fn is_name(text: &str) -> bool {
    (1..=MAX_NAME).contains(&text.len()) && text.bytes().all(is_in_name)
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"*#+-_.".contains(&byte)
}

/// Returns the first characters of a text, on one line and without characters that XML forbids.
pub(crate) fn shortened(text: &str, characters: usize) -> String {
    let shown: String = text
        .chars()
        .take(characters)
        .map(|one| if one.is_control() || matches!(one, '\u{fffe}' | '\u{ffff}') { ' ' } else { one })
        .collect();
    shown.trim().to_owned()
}

/// Reads UTF-8. Other bytes count as Latin-1, because PBXs pass on the bytes of their settings files.
pub(crate) fn decoded(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
}

/// Returns the address of a name at the PBX; `None` unless [`is_name`].
pub(crate) fn address_of(name: &str, domain: &str) -> Option<PresentityKey> {
    if !is_name(name) {
        return None;
    }
    PresentityKey::of(&format!("sip:{}@{domain}", name.replace('#', "%23")))
}
