//! Joins the documents that one sender writes one after the other (RFC 4235 section 4.3): a partial state leaves the other
//! dialogs as they are, and a document that was overtaken by a later one is discarded.

use std::borrow::Cow;

use bytes::Bytes;

use super::{CallDialog, DialogInfo, state, with_version, write, write_dialog};
use crate::format::dialog_info::DialogState;
use crate::format::markup::Node;
use crate::format::{BadDocument, DocumentLimits};

/// The stored document that a publication replaces.
#[derive(Clone, Copy, Debug)]
pub struct Previous<'a> {
    pub document: &'a [u8],
    /// The new document has its entity-tag. Otherwise the sender may have restarted, and counts its versions anew.
    pub is_same_publication: bool,
    /// It is so new that an earlier document may still be on its way.
    pub is_recent: bool,
}

/// The most dialogs of a joined document, and their most bytes. Above: the oldest dialogs are dropped.
const MAX_DIALOGS: usize = 64;
const MAX_BYTES: usize = 32 * 1024;

/// Returns the full state after `next`, which follows the document `previous` of the same sender. States that differ only in their
/// versions have equal bytes.
pub fn merge(previous: Option<&[u8]>, next: &[u8]) -> Result<Bytes, BadDocument> {
    let next = DialogInfo::parse(next, &DocumentLimits::default())?;
    let previous = previous.and_then(|previous| DialogInfo::parse(previous, &DocumentLimits::COMPOSED).ok());
    Ok(with_version(joined(previous.as_ref(), &next), 0))
}

/// Returns the document to store for a PUBLISH; `None` if that is `next` itself.
pub fn published(previous: Previous<'_>, next: &[u8]) -> Option<Bytes> {
    let next = DialogInfo::parse(next, &DocumentLimits::default()).ok()?;
    let stored = DialogInfo::parse(previous.document, &DocumentLimits::COMPOSED).ok()?;
    if previous.is_recent && is_overtaken(&next, &stored, previous.is_same_publication) {
        return Some(Bytes::copy_from_slice(previous.document));
    }
    next.is_partial().then(|| with_version(joined(Some(&stored), &next), next.version().unwrap_or_default()))
}

impl DialogInfo<'_> {
    /// Returns whether the document has only the dialogs that have changed.
    pub fn is_partial(&self) -> bool {
        self.markup
            .root()
            .attribute("state")
            .is_some_and(|state| state.trim().eq_ignore_ascii_case("partial"))
    }

    fn version(&self) -> Option<u64> {
        self.markup.root().attribute("version")?.trim().parse().ok()
    }
}

fn joined(previous: Option<&DialogInfo<'_>>, next: &DialogInfo<'_>) -> (Bytes, usize) {
    let entity = next.markup.root().attribute("entity").unwrap_or_default();
    let is_live = |dialog: &CallDialog<'_>| dialog.state != DialogState::Terminated;
    let (mut dialogs, ended): (Vec<_>, Vec<_>) = next.dialogs().partition(is_live);
    let earlier = previous.filter(|_| next.is_partial()).into_iter().flat_map(DialogInfo::dialogs);
    let is_unchanged = |old: &CallDialog<'_>| dialogs.iter().chain(&ended).all(|new| new.id != old.id);
    let unchanged: Vec<_> = earlier.filter(is_live).take(MAX_DIALOGS).filter(is_unchanged).collect();
    dialogs.extend(unchanged.into_iter().chain(ended));
    dialogs.truncate(MAX_DIALOGS);

    let mut size = 0;
    dialogs.retain(|dialog| {
        let mut text = String::new();
        write_dialog(&mut text, &entity, dialog);
        let fits = size + text.len() <= MAX_BYTES;
        size += if fits { text.len() } else { 0 };
        fits
    });
    // Escapes may multiply the length of the entity.
    write(if dialogs.is_empty() { "" } else { &entity }, &dialogs)
}

/// Returns whether the sender wrote `next` before `stored`.
fn is_overtaken(next: &DialogInfo<'_>, stored: &DialogInfo<'_>, is_same_publication: bool) -> bool {
    let pairs = || {
        let pairs = next
            .nodes()
            .take(MAX_DIALOGS)
            .flat_map(|new| stored.nodes().take(MAX_DIALOGS).map(move |old| (new, old)));
        pairs.filter(|(new, old)| {
            let is_equal = |name| value(*new, name) == value(*old, name);
            value(*new, "call-id").is_some() && is_equal("call-id") && is_equal("id")
        })
    };
    match next.version().zip(stored.version()) {
        Some((new, old)) if new != old => new < old && (is_same_publication || pairs().next().is_some()),
        // Kamailio writes every document with the version 0, and may repeat one after a later one.
        _ => next.nodes().count() == 1 && pairs().any(|(new, old)| goes_back(new, old)),
    }
}

/// Returns whether `new` is an earlier state of the dialog `old`, which RFC 4235 section 3.7.1 excludes.
fn goes_back(new: Node<'_>, old: Node<'_>) -> bool {
    use DialogState::{Confirmed, Early, Terminated};
    let tags = ["local-tag", "remote-tag"].map(|name| (value(new, name), value(old, name)));
    let is_other_fork = tags.iter().any(|(new, old)| new.is_some() && old.is_some() && new != old);
    // Where the id is the Call-ID, a new attempt has the same id, and begins without the tag of the called side.
    let may_be_new = value(new, "id") == value(new, "call-id") && tags.iter().any(|(new, _)| new.is_none());
    match state(old).zip(state(new)) {
        Some((Terminated, Early)) => !is_other_fork && !may_be_new,
        Some((Terminated, Confirmed) | (Confirmed, Early)) => !is_other_fork,
        _ => false,
    }
}

fn value<'d>(dialog: Node<'d>, name: &str) -> Option<Cow<'d, str>> {
    dialog.attribute(name).filter(|value| !value.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_state_leaves_the_other_dialogs_and_a_full_one_does_not() {
        let talking = merge(None, &info(1, "full", &call("a", "confirmed"))).unwrap();

        let both = merge(Some(&talking), &info(2, "partial", &call("b", "early"))).unwrap();
        let missed = merge(Some(&both), &info(3, "partial", &call("b", "terminated"))).unwrap();
        let ended = merge(Some(&missed), &info(4, "partial", &call("a", "terminated"))).unwrap();
        let replaced = merge(Some(&both), &info(3, "full", "")).unwrap();

        assert_eq!(states(&both), "b:early a:confirmed");
        assert_eq!(states(&missed), "a:confirmed b:terminated");
        assert_eq!((states(&ended), states(&replaced)), ("a:terminated".into(), String::new()));
    }

    #[test]
    fn a_continued_call_keeps_its_dialog_and_may_be_answered() {
        let continued = |stored: &str, reported: &str| {
            let partial = info(1, "partial", &call("b", reported));
            let partial = DialogInfo::parse(&partial, &DocumentLimits::default()).unwrap();
            states(
                &super::super::continued("sip:a@lab.test", &info(0, "full", &call("a", stored)), &partial)
                    .unwrap(),
            )
        };

        assert_eq!(continued("early", "confirmed"), "a:confirmed");
        assert_eq!(continued("confirmed", "early"), "a:confirmed");
        assert_eq!(continued("early", "early"), "a:early");
    }

    #[test]
    fn states_that_differ_only_in_their_versions_are_equal() {
        let [one, other] = [7, 8].map(|version| merge(None, &info(version, "full", &call("a", "early"))));

        assert_eq!(one.unwrap(), other.unwrap());
    }

    #[test]
    fn a_sender_that_never_ends_its_dialogs_does_not_grow_the_document() {
        for length in [1, 3_000] {
            let mut document = Bytes::new();
            for number in 0..80 {
                let id = format!("{number:0length$}");
                document = merge(Some(&document), &info(number, "partial", &call(&id, "early"))).unwrap();
            }

            assert!(states(&document).split(' ').count() <= MAX_DIALOGS && document.len() < MAX_BYTES + 200);
            assert!(states(&document).trim_start_matches('0').starts_with("79:"));
        }
    }

    #[test]
    fn a_call_of_kamailio_has_the_same_subject_after_a_restart() {
        let subject = |id: &str, call_id: &str| {
            let dialog = format!(
                "<dialog id='{id}' call-id='{call_id}' direction='initiator'><state>confirmed</state></dialog>"
            );
            DialogInfo::parse(&info(0, "full", &dialog), &DocumentLimits::default()).unwrap().subject()
        };

        assert_eq!(subject("padi-1-4e-a", "c"), subject("padi-2-ae-1", "c"));
        assert_ne!(subject("padi-1-4e-a", "c"), subject("padi-1-4e-b", "d"));
        assert_ne!(subject("fork-1", "c"), subject("fork-2", "c"));
    }

    #[test]
    fn a_held_call_does_not_ring() {
        let held = "<dialog id='a'><state>early</state><local><target uri='sip:a@b'><param pname='+sip.rendering' pvalue='no'/></target></local></dialog>";

        assert_eq!(states(&info(1, "full", held)), "a:confirmed");
    }

    #[test]
    fn a_late_document_does_not_revive_a_call() {
        let without_call_id = |state| format!("<dialog id='101'><state>{state}</state></dialog>");
        let without_tags = "<dialog id='a' call-id='a'><state>terminated</state></dialog>".to_owned();
        let trying = "<dialog id='a' call-id='a' local-tag='l'><state>trying</state></dialog>".to_owned();
        let of_kamailio = |state| format!("<dialog id='padi-1' call-id='a'><state>{state}</state></dialog>");
        let (ended, early) = (call("a", "terminated"), call("a", "early"));
        for (old, new, is_same_publication, is_recent, is_discarded) in [
            ((5, &ended), (4, &early), false, true, true),
            ((5, &ended), (6, &early), true, true, false),
            ((5, &ended), (4, &early), true, false, false),
            ((0, &without_tags), (0, &early), true, true, true),
            ((0, &without_tags), (0, &trying), true, true, false),
            ((0, &ended), (0, &call("b", "early")), true, true, false),
            ((0, &of_kamailio("terminated")), (0, &of_kamailio("confirmed")), true, true, true),
            ((0, &of_kamailio("terminated")), (0, &of_kamailio("early")), true, true, true),
            ((0, &of_kamailio("confirmed")), (0, &of_kamailio("Trying")), true, true, true),
            ((0, &of_kamailio("early")), (0, &of_kamailio("confirmed")), true, true, false),
            ((5, &without_call_id("terminated")), (4, &without_call_id("early")), true, true, true),
            // The PBX has restarted.
            ((5, &without_call_id("confirmed")), (0, &without_call_id("terminated")), false, true, false),
        ] {
            let document = &info(old.0, "full", old.1);

            let stored =
                published(Previous { document, is_same_publication, is_recent }, &info(new.0, "full", new.1));

            assert_eq!(stored.as_deref(), is_discarded.then_some(&document[..]), "{old:?} {new:?}");
        }
    }

    fn info(version: u32, state: &str, inside: &str) -> Vec<u8> {
        format!(
            "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='{version}' state='{state}' \
             entity='sip:alice@lab.test'>{inside}</dialog-info>"
        )
        .into()
    }

    fn call(id: &str, state: &str) -> String {
        format!(
            "<dialog id='{id}' call-id='{id}' local-tag='l' remote-tag='r'><state>{state}</state></dialog>"
        )
    }

    fn states(document: &[u8]) -> String {
        let info = DialogInfo::parse(document, &DocumentLimits::default()).unwrap();
        let states = info.dialogs().map(|dialog| format!("{}:{}", dialog.id, dialog.state.as_str()));
        states.collect::<Vec<_>>().join(" ")
    }
}
