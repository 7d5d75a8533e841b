//! The check of each kind of document that clients store.

use bytes::Bytes;
use calendar::UserCalendar;
use call_rules::CallRules;
use placement::PresentityKey;
use presence::format::resource_lists::MOST_ENTRIES;
use presence::package;
use presence::policy::Ruleset;

use crate::Owner;

type Checked = Result<Bytes, String>;

pub fn rules(document: Bytes, _: &Owner<'_>) -> Checked {
    Ruleset::parse(&document).map_err(|bad| bad.to_string())?;
    Ok(document)
}

pub fn list(document: Bytes, owner: &Owner<'_>) -> Checked {
    keys(&document, owner).map(Bytes::from)
}

/// Each line has the address of a list and its presentities.
pub fn own_lists(document: Bytes, owner: &Owner<'_>) -> Checked {
    let lines = document.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    Ok(lines.map(|line| keys(line, owner)).collect::<Result<Vec<_>, _>>()?.join("\n").into())
}

/// The HTTP role has checked the document against its schema.
pub fn xcap(document: Bytes, _: &Owner<'_>) -> Checked {
    Ok(document)
}

pub fn permanent_status(document: Bytes, _: &Owner<'_>) -> Checked {
    package::presence().check_body(&document, None).map_err(|bad| bad.to_string())?;
    Ok(document)
}

pub fn call_rules(document: Bytes, owner: &Owner<'_>) -> Checked {
    let own: Vec<_> = owner.addresses.iter().chain([owner.key]).map(PresentityKey::as_str).collect();
    CallRules::parse_for(&document, &own).map_err(|bad| bad.to_string())?;
    Ok(document)
}

pub fn calendar(document: Bytes, _: &Owner<'_>) -> Checked {
    serde_json::from_slice::<UserCalendar>(&document).map_err(|error| error.to_string())?;
    Ok(document)
}

/// Returns the keys of a list of addresses, separated by spaces.
fn keys(document: &[u8], owner: &Owner<'_>) -> Result<String, String> {
    let text = std::str::from_utf8(document).map_err(|_| "the list is not UTF-8".to_owned())?;
    let key = |entry| PresentityKey::read(entry).map_err(|bad| bad.in_domain(owner.key.domain()).to_string());
    let keys = text.split_whitespace().map(key).collect::<Result<Vec<_>, _>>()?;
    match keys.len() {
        0..=MOST_ENTRIES => Ok(keys.iter().map(PresentityKey::as_str).collect::<Vec<_>>().join(" ")),
        count => Err(format!("the list has {count} entries; the limit is {MOST_ENTRIES}")),
    }
}
