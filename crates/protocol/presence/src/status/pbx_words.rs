//! Translates the notes that a PBX generates for its subscribers. They describe a phone, and are no notes of the person.
//!
//! This happens before the document is stored, because the history keeps the note, and FreeSWITCH writes the other party of a call
//! into the note unless `presence-privacy` is set: "Talk 0301234".

use bytes::Bytes;

use super::Status;
use crate::format::markup::{Namespace, Node};
use crate::format::pidf::{Document, DocumentLimits, Part};

/// The id of the person in every document of FreeSWITCH.
const FREESWITCH_PERSON: &str = "p06360c4a";

/// Returns the PIDF document of a PBX without the words for an idle or unregistered phone, and with our words for a call.
pub fn without_pbx_words(document: Bytes) -> Bytes {
    if let Some(call) = translated_call(&document) {
        return call.into();
    }
    let Ok(text) = str::from_utf8(&document) else { return document };
    let mut text = text.to_owned();
    for word in [Status::Available, Status::Unreachable].into_iter().flat_map(|idle| idle.row().pbx_words) {
        for name in ["note", "dm:note"] {
            text = text.replace(&format!("<{name}>{word}</{name}>"), "");
        }
    }
    text.into()
}

/// FreeSWITCH writes the activity `on-the-phone` also for a phone that rings. The first word of the note has the state.
fn translated_call(document: &[u8]) -> Option<Vec<u8>> {
    let document = Document::parse(document, &DocumentLimits::COMPOSED).ok()?;
    let mut activities = document.persons().flat_map(Part::extensions).flat_map(Node::children);
    let is_on_the_phone = activities.any(|activity| activity.is(Namespace::Rpid, "on-the-phone"));
    let note = document.persons().flat_map(Part::notes).next()?;
    let (word, party) = note.text.split_once(' ').unwrap_or((&*note.text, ""));
    // FreeSWITCH may replace the activity by one that it has stored for the call, and keep the note.
    let is_number =
        !party.is_empty() && party.bytes().all(|byte| byte.is_ascii_digit() || b"+*#".contains(&byte));
    let is_of_freeswitch = document.persons().any(|person| person.id().as_deref() == Some(FREESWITCH_PERSON));
    let is_call = is_on_the_phone || is_number && is_of_freeswitch;
    if !is_call {
        return None;
    }
    let mut calls = [Status::Ringing, Status::OnThePhone].into_iter();
    let status = calls.find(|status| status.row().pbx_words.contains(&word))?;
    Some(Status::document(Some(status), &document.entity().unwrap_or_default(), None, &[]))
}
