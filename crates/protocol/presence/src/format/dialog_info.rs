//! dialog-info documents (RFC 4235): reads what PBXs and phones publish, and writes what watchers receive.

mod times;
mod updates;

use std::borrow::Cow;

use bytes::Bytes;
pub(crate) use times::time_of;
pub use times::{MAX_CALLS, with_times, without_times};
pub use updates::{Previous, merge, published};

use super::lexis::{escape_attribute, escape_text};
use super::markup::{Markup, Node};
use super::page::Page;
use super::{BadDocument, DocumentLimits, quotable, xml};

/// A parsed document.
#[derive(Debug)]
pub struct DialogInfo<'a> {
    markup: Markup<'a>,
}

/// One dialog of the presentity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallDialog<'d> {
    /// Unique among the dialogs of its document.
    pub id: Cow<'d, str>,
    pub identifiers: Option<Identifiers<'d>>,
    /// Who sent the INVITE.
    pub direction: Option<Direction>,
    pub state: DialogState,
    /// The presentity has put the other party on hold.
    pub is_held: bool,
    /// The call waits in a parking slot.
    pub is_parked: bool,
    pub remote: RemoteParty<'d>,
}

/// The other party of a dialog (RFC 4235 section 4.1.6).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteParty<'d> {
    pub identity: Option<Cow<'d, str>>,
    /// The display name of the identity.
    pub name: Option<Cow<'d, str>>,
    /// Where phones send the INVITE that picks up the call.
    pub target: Option<Cow<'d, str>>,
}

/// What another phone needs to take over the dialog (RFC 3891). "Local" is the presentity's side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identifiers<'d> {
    pub call_id: Cow<'d, str>,
    pub local_tag: Cow<'d, str>,
    /// Absent until the other party has responded.
    pub remote_tag: Option<Cow<'d, str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Initiator,
    Recipient,
}

/// The id of the dialog in a document for watchers that has only one.
pub(crate) const LAMP_ID: &str = "call";
/// The RFC's schema has `pval`, its examples `pvalue`.
const HELD: &str = "<param pname=\"+sip.rendering\" pval=\"no\"/>";
/// RFC 4235 has no state for a parked call. FreeSWITCH ends the local target with this parameter.
const PARKED: &str = ";proto=park";
const NAMESPACE: &str = "urn:ietf:params:xml:ns:dialog-info";

/// Names the dialogs that a subscription is about (RFC 4235 section 3.2).
#[derive(Clone, Copy, Debug)]
pub struct Selector<'a> {
    pub call_id: &'a str,
    pub local_tag: &'a str,
    /// Empty: all dialogs of the INVITE.
    pub remote_tag: &'a str,
}

impl Selector<'_> {
    fn matches(&self, dialog: &CallDialog<'_>) -> bool {
        dialog.identifiers.as_ref().is_some_and(|of| {
            (&*of.call_id, &*of.local_tag) == (self.call_id, self.local_tag)
                && (self.remote_tag.is_empty() || of.remote_tag.as_deref() == Some(self.remote_tag))
        })
    }
}

impl Direction {
    const ALL: [Direction; 2] = [Direction::Initiator, Direction::Recipient];

    pub fn as_str(self) -> &'static str {
        match self {
            Direction::Initiator => "initiator",
            Direction::Recipient => "recipient",
        }
    }

    /// Returns the name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Direction::Initiator => "outgoing",
            Direction::Recipient => "incoming",
        }
    }

    pub fn of_name(name: &str) -> Option<Direction> {
        Direction::ALL.into_iter().find(|direction| direction.name() == name)
    }
}

impl<'a> DialogInfo<'a> {
    pub fn parse(bytes: &'a [u8], limits: &DocumentLimits) -> Result<DialogInfo<'a>, BadDocument> {
        let markup = xml::read(bytes, limits)?;
        let root = markup.root();
        if !is(root, "dialog-info") {
            return Err(BadDocument::NotDialogInfo(quotable(root.name())));
        }
        let dialogs = || root.children().filter(|node| is(*node, "dialog"));
        // If it were ignored, the presentity would appear idle.
        if let Some(unknown) = dialogs().find(|node| state(*node).is_none()) {
            let state = child(unknown, "state").and_then(Node::text).unwrap_or_default();
            return Err(BadDocument::UnknownDialogState(quotable(state.trim())));
        }
        Ok(DialogInfo { markup })
    }

    pub fn entity(&self) -> Option<Cow<'_, str>> {
        self.markup.root().attribute("entity")
    }

    pub fn dialogs(&self) -> impl Iterator<Item = CallDialog<'_>> {
        self.nodes().filter_map(dialog)
    }

    /// Returns what identifies the dialogs of this document among those of its sender.
    pub fn subject(&self) -> String {
        let of_dialog = |node: Node<'_>| {
            let [id, call_id, direction] =
                ["id", "call-id", "direction"].map(|name| node.attribute(name).unwrap_or_default());
            // Kamailio's ids differ after a restart, although its calls continue.
            if id.starts_with("padi-") && !call_id.is_empty() {
                format!("{call_id} {direction}")
            } else {
                id.into_owned()
            }
        };
        self.nodes().map(of_dialog).collect::<Vec<_>>().join("\n")
    }

    fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        self.markup.root().children().filter(|node| is(*node, "dialog"))
    }
}

fn dialog(node: Node<'_>) -> Option<CallDialog<'_>> {
    let attribute = |name| node.attribute(name).filter(|value| !value.trim().is_empty());
    let identifiers = attribute("call-id")
        .zip(attribute("local-tag"))
        .map(|(call_id, local_tag)| Identifiers { call_id, local_tag, remote_tag: attribute("remote-tag") });
    let direction = attribute("direction");
    let direction = direction.and_then(|name| {
        Direction::ALL.into_iter().find(|one| one.as_str().eq_ignore_ascii_case(name.trim()))
    });
    let remote = child(node, "remote");
    let [identity, target] = ["identity", "target"].map(|name| remote.and_then(|remote| child(remote, name)));
    let is_given = |text: &Cow<'_, str>| !text.trim().is_empty();
    // The RFC's schema has `display`, its text `display-name`.
    let name = identity.and_then(|node| node.attribute("display").or_else(|| node.attribute("display-name")));
    let remote = RemoteParty {
        identity: identity.and_then(Node::text).filter(is_given),
        name: name.filter(is_given),
        target: target.and_then(|node| node.attribute("uri")).filter(is_given),
    };
    let own_target = child(node, "local").and_then(|local| child(local, "target"));
    let is_held = own_target.is_some_and(is_held);
    let is_parked =
        own_target.and_then(|node| node.attribute("uri")).is_some_and(|uri| uri.ends_with(PARKED));
    // FreeSWITCH reports a held call as early, so that lamps blink.
    let state = state(node)
        .map(|state| if is_held && state == DialogState::Early { DialogState::Confirmed } else { state })?;
    Some(CallDialog {
        id: attribute("id").unwrap_or_default(),
        identifiers,
        direction,
        state,
        is_held,
        is_parked,
        remote,
    })
}

/// Returns the state of a dialog; `None` if it is missing or unknown.
fn state(dialog: Node<'_>) -> Option<DialogState> {
    let text = child(dialog, "state")?.text()?;
    match text.trim().to_ascii_lowercase().as_str() {
        "trying" | "proceeding" | "early" => Some(DialogState::Early),
        "confirmed" => Some(DialogState::Confirmed),
        "terminated" => Some(DialogState::Terminated),
        _ => None,
    }
}

/// Returns whether a target has `+sip.rendering` "no" (RFC 4235 section 4.1.6.2).
fn is_held(target: Node<'_>) -> bool {
    let mut parameters = target.children().filter(|node| is(*node, "param"));
    let has = |node: Node<'_>, name, value: &str| {
        node.attribute(name).is_some_and(|text| text.trim().eq_ignore_ascii_case(value))
    };
    parameters.any(|node| {
        has(node, "pname", "+sip.rendering")
            && ["pval", "pvalue"].into_iter().any(|name| has(node, name, "no"))
    })
}

fn is(node: Node<'_>, name: &str) -> bool {
    node.expanded_name() == (NAMESPACE, name)
}

fn child<'d>(node: Node<'d>, name: &str) -> Option<Node<'d>> {
    node.children().find(|child| is(*child, name))
}

/// Writes the full state of `entity`. Returns the document and the position at which its version is to be inserted: it
/// differs per subscription.
pub fn write(entity: &str, dialogs: &[CallDialog<'_>]) -> (Bytes, usize) {
    let mut page = format!("<?xml version=\"1.0\"?>\n<dialog-info xmlns=\"{NAMESPACE}\" version=\"");
    let version_at = page.len();
    page.push_str("\" state=\"full\" entity=\"");
    escape_attribute(entity, &mut page);
    page.push_str("\">\n");
    dialogs.iter().for_each(|dialog| write_dialog(&mut page, entity, dialog));
    page.push_str("</dialog-info>\n");
    (page.into(), version_at)
}

/// Like [`is_idle`], for a document that was composed here. Most entries of a list have no dialog at all, and need no parsing.
pub fn is_composed_idle(document: &[u8]) -> bool {
    document.ends_with(b"\">\n</dialog-info>\n") || is_idle(document)
}

/// Returns whether a document is well-formed and has no live dialog.
pub fn is_idle(document: &[u8]) -> bool {
    let info = DialogInfo::parse(document, &DocumentLimits::COMPOSED);
    info.is_ok_and(|info| info.dialogs().all(|dialog| dialog.state == DialogState::Terminated))
}

/// Returns a composed document with only what lights the lamp: the id, the direction and the state of each dialog. The root element stays as
/// it is, and so does the place of the version.
pub fn states_only(lamp: &[u8]) -> Option<Bytes> {
    let markup = xml::read(lamp, &DocumentLimits::COMPOSED).ok()?;
    let root = markup.root();
    let mut dialogs = Page::default();
    for dialog in root.children() {
        let state = dialog.children().find(|child| child.local() == "state")?;
        dialogs.markup("<dialog");
        for name in ["id", "direction"] {
            if let Some(value) = dialog.attribute(name) {
                dialogs.attribute(name, &value);
            }
        }
        dialogs.markup(">");
        dialogs.unless_empty("state", &state.text()?);
        dialogs.markup("</dialog>");
    }
    let inner = root.inner_span();
    Some([&lamp[..inner.start], dialogs.into_text().as_bytes(), &lamp[inner.end..]].concat().into())
}

/// Narrows the composed document `lamp` to one dialog, of which the first of `reports` that has it gives the state. The result is as
/// of [`write`]; `None` if `lamp` is idle.
pub fn select<'r>(
    lamp: &[u8],
    reports: impl Iterator<Item = &'r [u8]>,
    selector: Selector<'_>,
) -> Option<(Bytes, usize)> {
    let lamp = DialogInfo::parse(lamp, &DocumentLimits::COMPOSED).ok()?;
    let live: Vec<_> = lamp.dialogs().filter(|dialog| dialog.state != DialogState::Terminated).collect();
    if live.is_empty() {
        return None;
    }
    let entity = lamp.markup.root().attribute("entity")?;
    let reports: Vec<_> =
        reports.filter_map(|report| DialogInfo::parse(report, &DocumentLimits::COMPOSED).ok()).collect();
    let selected = reports.iter().flat_map(DialogInfo::dialogs).find(|dialog| selector.matches(dialog));
    // Only the lamp has the details that this watcher may see.
    let is_selected = |shown: &CallDialog<'_>| {
        selector.matches(shown) && selected.as_ref().is_some_and(|selected| selected.state == shown.state)
    };
    if let Some(shown) = live.into_iter().find(is_selected) {
        return Some(write(&entity, &[CallDialog { id: LAMP_ID.into(), ..shown }]));
    }
    let (state, direction, is_held) = selected.map_or((DialogState::Terminated, None, false), |dialog| {
        (dialog.state, dialog.direction, dialog.is_held)
    });
    let dialog = CallDialog {
        id: LAMP_ID.into(),
        identifiers: None,
        direction,
        state,
        is_held,
        is_parked: false,
        remote: RemoteParty::default(),
    };
    Some(write(&entity, &[dialog]))
}

/// Writes a composed document for a watcher who knows the presentity as `entity`. The result is as of [`write`].
pub fn renamed(lamp: &[u8], entity: &str) -> Option<(Bytes, usize)> {
    let lamp = DialogInfo::parse(lamp, &DocumentLimits::COMPOSED).ok()?;
    let main = lamp.markup.root().attribute("entity");
    let mut dialogs: Vec<_> = lamp.dialogs().collect();
    for dialog in dialogs.iter_mut().filter(|dialog| dialog.remote.target == main) {
        dialog.remote.target = Some(entity.into());
    }
    Some(write(entity, &dialogs))
}

/// Returns a document of [`write`] with the name of the presentity; `None` if it has no live dialog. The version keeps its position.
pub fn with_local_name(lamp: &[u8], name: impl FnOnce() -> Option<String>) -> Option<Bytes> {
    const UNNAMED: &str = "<local><identity";
    let lamp = std::str::from_utf8(lamp).ok().filter(|lamp| lamp.contains(UNNAMED))?;
    let mut named = UNNAMED.to_owned();
    attribute(&mut named, "display", &name()?);
    Some(lamp.replace(UNNAMED, &named).into())
}

/// Writes a document for publication.
pub fn publication(entity: &str, dialogs: &[CallDialog<'_>]) -> Bytes {
    with_version(write(entity, dialogs), 0)
}

/// Writes a publication that only continues dialogs of which the receiver has the full state.
pub fn partial_publication(entity: &str, dialogs: &[CallDialog<'_>]) -> Bytes {
    let full = publication(entity, dialogs);
    String::from_utf8_lossy(&full).replacen("state=\"full\"", "state=\"partial\"", 1).into()
}

/// Returns a stored publication after a [`partial_publication`] about its call. A call that rang may have been answered; the
/// sender knows nothing else about it.
pub fn continued(entity: &str, stored: &[u8], partial: &DialogInfo<'_>) -> Option<Bytes> {
    let stored = DialogInfo::parse(stored, &DocumentLimits::default()).ok()?;
    let answer = partial.dialogs().find(|dialog| dialog.state == DialogState::Confirmed);
    let mut dialogs: Vec<_> = stored.dialogs().collect();
    if let Some((ringing, answer)) =
        dialogs.iter_mut().find(|dialog| dialog.state == DialogState::Early).zip(answer)
    {
        (ringing.state, ringing.identifiers) = (answer.state, answer.identifiers);
    }
    Some(publication(entity, &dialogs))
}

fn with_version((document, version_at): (Bytes, usize), version: u64) -> Bytes {
    let (before, behind) = document.split_at(version_at);
    [before, version.to_string().as_bytes(), behind].concat().into()
}

fn write_dialog(page: &mut String, entity: &str, dialog: &CallDialog<'_>) {
    let CallDialog { id, identifiers, direction, state, is_held, is_parked, remote } = dialog;
    page.push_str("<dialog");
    attribute(page, "id", id);
    if let Some(Identifiers { call_id, local_tag, remote_tag }) = identifiers {
        attribute(page, "call-id", call_id);
        attribute(page, "local-tag", local_tag);
        remote_tag.iter().for_each(|tag| attribute(page, "remote-tag", tag));
    }
    direction.iter().for_each(|direction| attribute(page, "direction", direction.as_str()));
    page.push_str("><state>");
    page.push_str(state.as_str());
    page.push_str("</state>");
    if *state != DialogState::Terminated {
        let own_target =
            if *is_parked { Cow::Owned([entity, PARKED].concat()) } else { Cow::Borrowed(entity) };
        party(page, "local", Some((entity, None)), &own_target, if *is_held { HELD } else { "" });
        let identity = remote.identity.as_deref().map(|uri| (uri, remote.name.as_deref()));
        if let Some(target) = remote.target.as_deref().or(remote.identity.as_deref()) {
            party(page, "remote", identity, target, "");
        }
    }
    page.push_str("</dialog>\n");
}

/// `identity`: a URI and its display name.
fn party(
    page: &mut String,
    name: &str,
    identity: Option<(&str, Option<&str>)>,
    target: &str,
    parameters: &str,
) {
    page.extend(["<", name, ">"]);
    if let Some((uri, display)) = identity {
        page.push_str("<identity");
        display.iter().for_each(|display| attribute(page, "display", display));
        page.push('>');
        escape_text(uri, page);
        page.push_str("</identity>");
    }
    page.push_str("<target");
    attribute(page, "uri", target);
    match parameters {
        "" => page.push_str("/>"),
        parameters => page.extend([">", parameters, "</target>"]),
    }
    page.extend(["</", name, ">"]);
}

fn attribute(page: &mut String, name: &str, value: &str) {
    page.extend([" ", name, "=\""]);
    escape_attribute(value, page);
    page.push('"');
}

/// The dialog state for watchers of `dialog` (RFC 4235 section 3.7.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DialogState {
    Early,
    Confirmed,
    Terminated,
}

impl DialogState {
    pub fn as_str(self) -> &'static str {
        match self {
            DialogState::Early => "early",
            DialogState::Confirmed => "confirmed",
            DialogState::Terminated => "terminated",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: &str = "sip:alice@lab.test";

    fn parse(inside: &str) -> Result<Vec<CallDialog<'static>>, BadDocument> {
        let text = format!(
            "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='0' state='partial' \
             entity='{ALICE}'>{inside}</dialog-info>"
        );
        let info = DialogInfo::parse(text.leak().as_bytes(), &DocumentLimits::default())?;
        Ok(Box::leak(Box::new(info)).dialogs().collect())
    }

    #[test]
    fn a_written_dialog_is_read_back() {
        let dialog = CallDialog {
            id: "a&b".into(),
            identifiers: Some(Identifiers {
                call_id: "call\"1\"".into(),
                local_tag: "ours".into(),
                remote_tag: Some("<theirs>".into()),
            }),
            direction: Some(Direction::Recipient),
            state: DialogState::Confirmed,
            is_held: true,
            is_parked: true,
            remote: RemoteParty {
                identity: Some("sip:bob@lab.test;x=<1>".into()),
                name: Some("\"Bob\" & <Co>".into()),
                target: Some("sip:**1@lab.test".into()),
            },
        };

        let (document, version_at) = write(ALICE, std::slice::from_ref(&dialog));

        let info = DialogInfo::parse(&document, &DocumentLimits::default()).unwrap();
        assert_eq!(info.dialogs().collect::<Vec<_>>(), [dialog]);
        assert!(document[..version_at].ends_with(b"version=\"") && document[version_at] == b'"');
    }

    /// As Kamailio's `pua_dialoginfo` publishes it.
    #[test]
    fn published_states_are_read_in_any_case() {
        let dialog = |state: &str| {
            let remote =
                "<remote><identity>sip:bob@lab.test</identity><target uri='sip:bob@192.0.2.7'/></remote>";
            let tags = "call-id='c' local-tag='l' direction='Initiator'";
            parse(&format!("<dialog id='c' {tags}><state>{state}</state>{remote}</dialog>"))
        };
        for (text, state) in [
            ("Trying", DialogState::Early),
            ("proceeding", DialogState::Early),
            (" early\n", DialogState::Early),
            ("confirmed", DialogState::Confirmed),
            ("terminated", DialogState::Terminated),
        ] {
            let read = dialog(text).unwrap().remove(0);
            assert_eq!((read.state, read.direction), (state, Some(Direction::Initiator)), "{text}");
            assert_eq!(read.remote.identity.as_deref(), Some("sip:bob@lab.test"));
        }
        assert_eq!(dialog("gone"), Err(BadDocument::UnknownDialogState("gone".into())));
    }

    #[test]
    fn a_dialog_without_a_state_and_another_document_are_refused() {
        assert_eq!(parse("<dialog id='1'/>"), Err(BadDocument::UnknownDialogState(String::new())));
        let presence = b"<presence xmlns='urn:ietf:params:xml:ns:pidf'/>";
        let refused = DialogInfo::parse(presence, &DocumentLimits::default()).unwrap_err();
        assert_eq!(refused, BadDocument::NotDialogInfo("presence".into()));
    }
}
