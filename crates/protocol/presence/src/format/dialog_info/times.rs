//! Records in a stored document since when each of its dialogs is in its state.
//!
//! Senders do not report that time, and the `<duration>` of RFC 4235 differs in each document. So the manager that proposes a document
//! appends a comment, `<!--since KEY=MILLISECONDS ...-->`. The sender's bytes stay as they are, and every release can parse the result.
//! Watchers get composed documents, which have no comment.

use bytes::Bytes;

use super::{CallDialog, DialogInfo, DialogState};
use crate::format::DocumentLimits;
use crate::format::ids::fnv1a;
use crate::time::Timestamp;

/// The most calls of a presentity that are shown, and the most dialogs of a document that get a time.
pub const MAX_CALLS: usize = 8;

const BEGIN: &str = "<!--since";
const END: &str = "-->";

/// Returns the document to store; `None` if the document has no live dialog. A dialog keeps its time if one of the presentity's
/// `stored` documents has the dialog in the same state.
pub fn with_times(document: &[u8], stored: &[&[u8]], now: Timestamp) -> Option<Bytes> {
    let document = without_times(document);
    let info = DialogInfo::parse(document, &DocumentLimits::COMPOSED).ok()?;
    let mut times = String::new();
    for dialog in info.dialogs().filter(|dialog| dialog.state != DialogState::Terminated).take(MAX_CALLS) {
        let known = stored.iter().filter_map(|stored| time_of(stored, &dialog)).min();
        times += &format!(" {:x}={}", key(&dialog), known.unwrap_or(now).0);
    }
    if times.is_empty() {
        return None;
    }
    Some([document, BEGIN.as_bytes(), times.as_bytes(), END.as_bytes()].concat().into())
}

/// Returns a stored document as it was before [`with_times`].
pub fn without_times(stored: &[u8]) -> &[u8] {
    split(stored).map_or(stored, |(document, _)| document.as_bytes())
}

/// Returns since when a dialog of a stored document is in its state.
pub(crate) fn time_of(stored: &[u8], dialog: &CallDialog<'_>) -> Option<Timestamp> {
    let (_, times) = split(stored)?;
    let wanted = key(dialog);
    let mut times = times.split(' ').filter_map(|time| time.split_once('='));
    let (_, time) = times.find(|(key, _)| u64::from_str_radix(key, 16) == Ok(wanted))?;
    time.parse().ok().map(Timestamp)
}

fn split(stored: &[u8]) -> Option<(&str, &str)> {
    let text = str::from_utf8(stored.strip_suffix(END.as_bytes())?).ok()?;
    let (document, times) = text.rsplit_once(BEGIN)?;
    // Otherwise `BEGIN` may be text inside the document.
    let is_ours = times.bytes().all(|byte| byte.is_ascii_hexdigit() || b" =".contains(&byte));
    is_ours.then_some((document, times))
}

/// Returns a hash of the identity and the state of a dialog.
fn key(dialog: &CallDialog<'_>) -> u64 {
    let call_id = dialog.identifiers.as_ref().map_or("", |identifiers| &*identifiers.call_id);
    let held = if dialog.is_held { "held" } else { "" };
    let parked = if dialog.is_parked { "parked" } else { "" };
    fnv1a([&*dialog.id, "\0", call_id, "\0", dialog.state.as_str(), held, parked])
}
