//! The state of a presentity in the formats of phones that do not read PIDF, or need an element of their own in it.

use bytes::Bytes;

use crate::compositor::Composed;
use crate::format::dialog_info::DialogState;
use crate::format::lexis::escape_attribute;
use crate::format::pidf::Basic;
use crate::status::Status;

/// XPIDF, a draft that preceded PIDF: one of three states.
pub fn xpidf(entity: &str, composed: &Composed) -> Bytes {
    let in_call = composed.status.dialog().is_some_and(|state| state != DialogState::Terminated);
    // Do not disturb closes every service, but the user is not offline.
    let is_online = composed.basic == Basic::Open || in_call || composed.status == Status::DoNotDisturb;
    let shown = if is_online { composed.status } else { Status::Unreachable };
    let (status, substatus) = shown.xpidf();
    let mut uri = String::new();
    escape_attribute(entity, &mut uri);
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<presence>\n\
         <presentity uri=\"{uri};method=SUBSCRIBE\"/>\n<atom id=\"1\">\n\
         <address uri=\"{uri};user=ip\" priority=\"0.800000\">\n<status status=\"{status}\"/>\n\
         <msnsubstatus substatus=\"{substatus}\"/>\n</address>\n</atom>\n</presence>\n"
    )
    .into()
}

/// PIDF with the tuple that Digium's phones show.
pub fn digium(_: &str, composed: &Composed) -> Bytes {
    let kind = composed.status.asterisk().unwrap_or("available");
    let mut note = String::new();
    escape_attribute(composed.notes.first().map_or("", String::as_str), &mut note);
    let tuple = format!(
        "<tuple id=\"digium-presence\"><status><digium_presence xmlns=\"urn:digium:presence\" type=\"{kind}\" \
         subtype=\"{note}\"/></status></tuple>\n"
    );
    let document = &composed.document;
    // Tuples come first (RFC 3863), so this one follows the root's tag.
    let root = document.windows(9).position(|part| part == b"<presence").unwrap_or(0);
    let end =
        document[root..].iter().position(|byte| *byte == b'>').map_or(document.len(), |at| root + at + 1);
    [&document[..end], b"\n", tuple.as_bytes(), document[end..].trim_ascii_start()].concat().into()
}
