//! Reads the number that becomes the main address of a person, for files, SCIM and forms alike.

use crate::cell::{is_digits, number, typed_user, with_ascii_digits};

/// Reads a new main address: a number, a user name or a SIP address.
pub fn typed_extension(text: &str) -> Result<String, String> {
    let text = with_ascii_digits(text.trim());
    if is_formatted(&text) { telephone_number(&text) } else { typed_user(&text) }
}

/// Reads a value that is meant to be an extension, so that `x203` and `Ext. 203` are no user names.
pub fn marked_extension(text: &str) -> Result<String, String> {
    match business_phone(text) {
        Ok(number) if text.contains(char::is_alphabetic) && !text.contains('@') => Ok(number),
        _ => typed_extension(text),
    }
}

/// Reads the number in an address book: the extension of `+43 1 234 x101`, and else the whole number.
pub fn business_phone(text: &str) -> Result<String, String> {
    let text = with_ascii_digits(text.trim()).to_lowercase();
    let marks = ["extension", "ext=", "ext.", "ext:", "ext", "x", "dw", "nst.", "nst", "poste", " #"];
    let extension = marks
        .iter()
        .filter_map(|mark| text.rsplit_once(mark))
        // The last letter of "Fax" is no mark.
        .find(|(before, _)| !before.ends_with(char::is_alphabetic))
        .map(|(_, extension)| extension);
    telephone_number(extension.unwrap_or(&text).trim_start_matches("tel:").trim())
}

/// Returns whether a text is a number whose separators are no part of a name. `101-2` and `10.1` are names at some PBXs.
pub fn is_formatted(text: &str) -> bool {
    notation::normalise_number(text).is_some()
        && (text.contains([' ', '(', '/', '+']) || text.starts_with(notation::is_dash))
}

/// Reads one number with separators. German lists write an extension as `-101`.
pub fn telephone_number(text: &str) -> Result<String, String> {
    let read = notation::number(number(text)?).map_err(|bad| bad.to_string())?;
    read.filter(|_| !has_second_ending(text)).ok_or_else(|| {
        format!("holds {text:?}, which is not one telephone number: write it as 101 or +43 1 2345")
    })
}

/// Detects `+43 1 2345-101 / -102` and `2345 101/102`, which are two numbers each.
fn has_second_ending(text: &str) -> bool {
    let Some((before, after)) = text.rsplit_once('/') else { return false };
    let first = before.trim().rsplit(notation::is_separator).next().unwrap_or_default();
    let second = after.trim();
    let are_alike = is_digits(second) && first.len() == second.len() && first.get(..1) == second.get(..1);
    are_alike || second.starts_with(notation::is_dash)
}
