//! Partial presence documents (RFC 5262): a watcher receives the whole document once, then its changes (RFC 5263).
//!
//! The changes are patch operations (RFC 5261), which the watcher applies to its copy one after the other. They select
//! tuples, persons and devices by id, other elements by name or position. White space between elements is not patched.
//!
//! The watcher's copy has the declarations of the `pidf-full` document, so that document declares every prefix of
//! composed documents, used or not. No operation has to add a declaration.

#[cfg(test)]
mod watcher;

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::lexis::escape_attribute;
use super::markup::{Markup, Namespace, Node};
use super::page::{PIDF, PREFIXES};
use super::{DocumentLimits, xml};

pub const CONTENT_TYPE: &str = "application/pidf-diff+xml";

/// The maximum number of changed children of an element that are compared, which takes quadratic time.
const MAX_CHANGED: usize = 64;

/// A document without its version number, which differs per subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parts {
    pub document: Vec<u8>,
    /// Where the version number is to be inserted.
    pub version_at: usize,
}

/// Returns the `pidf-full` document with the content of a composed document. `None` if it is not a composed one.
pub fn full(document: &[u8]) -> Option<Parts> {
    Some(write_full(read(document)?.root()))
}

/// Returns the `pidf-diff` document that changes `old` into `new`, two composed documents of one presentity. `None` if
/// nothing changed, or if the `pidf-full` document is not longer.
pub fn difference(old: &[u8], new: &[u8]) -> Option<Parts> {
    let (old, new) = (read(old)?, read(new)?);
    let changes = changes(old.root(), new.root())?;
    (changes.document.len() < write_full(new.root()).document.len()).then_some(changes)
}

/// Returns the declarations on the root of composed documents. A document with another one is not sent partially.
fn declarations() -> impl Iterator<Item = (&'static str, &'static str)> {
    std::iter::once(("", PIDF)).chain(PREFIXES.map(|(_, prefix, uri)| (prefix, uri)))
}

fn is_declared(prefix: &str, uri: &str) -> bool {
    declarations().any(|one| one == (prefix, uri))
}

/// Parses a document that the compositor has written.
fn read(document: &[u8]) -> Option<Markup<'_>> {
    let markup = xml::read(document, &DocumentLimits::COMPOSED).ok()?;
    let root = markup.root();
    let is_composed = root.is(Namespace::Pidf, "presence")
        && root.bindings().iter().all(|one| is_declared(one.prefix, &one.uri));
    is_composed.then_some(markup)
}

fn write_full(root: Node) -> Parts {
    let content: String = root.children().flat_map(|child| [child.raw(), "\n"]).collect();
    write("pidf-full", root, |_| true, &content)
}

/// Returns the difference of two documents, however long it is.
fn changes(old: Node, new: Node) -> Option<Parts> {
    if old.attribute("entity") != new.attribute("entity") || !has_clear_ids(old) || !has_clear_ids(new) {
        return None;
    }
    let mut patch = Patch::default();
    patch.change_children(old, new, "*")?;
    let operations = patch.operations;
    let is_used = |prefix: &str| prefix.is_empty() || mentions(&operations, prefix);
    (!operations.is_empty()).then(|| write("pidf-diff", new, is_used, &operations))
}

fn write(name: &str, presence: Node, is_used: impl Fn(&str) -> bool, content: &str) -> Parts {
    let mut text = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<p:{name}");
    for (prefix, uri) in declarations().filter(|(prefix, _)| is_used(prefix)) {
        let colon = if prefix.is_empty() { "" } else { ":" };
        text.push_str(&format!(" xmlns{colon}{prefix}=\"{uri}\""));
    }
    text.push_str(" xmlns:p=\"urn:ietf:params:xml:ns:pidf-diff\" entity=\"");
    escape_attribute(&presence.attribute("entity").unwrap_or_default(), &mut text);
    text.push_str("\" version=\"");
    let version_at = text.len();
    text.push_str(&format!("\">\n{content}</p:{name}>\n"));
    Parts { document: text.into_bytes(), version_at }
}

/// The operations of a `pidf-diff` document.
#[derive(Default)]
struct Patch {
    operations: String,
}

impl Patch {
    /// Changes the children of the element that `path` selects. Returns `None` if there are too many.
    fn change_children<'m>(&mut self, old: Node<'m>, new: Node<'m>, path: &str) -> Option<()> {
        // The children in the watcher's copy, after the operations so far.
        let mut current: Vec<Node> = old.children().collect();
        let wanted: Vec<Node> = new.children().collect();
        let start = count_equal(current.iter().zip(&wanted));
        let equal_end = count_equal(current[start..].iter().rev().zip(wanted[start..].iter().rev()));
        let changed = &wanted[start..wanted.len() - equal_end];
        let outdated = start..current.len() - equal_end;
        if changed.len().max(outdated.len()) > MAX_CHANGED {
            return None;
        }

        let kept = keep(&current[outdated.clone()], changed);
        // All removals come first, so that no id occurs twice at any time.
        for at in outdated.rev() {
            if !kept.contains(&Some(at - start)) {
                self.operation("remove", &select(path, &current, at), "", None);
                current.remove(at);
            }
        }
        for (at, (&child, kept)) in (start..).zip(changed.iter().zip(kept)) {
            if kept.is_some() {
                self.change(current[at], child, &select(path, &current, at));
                current[at] = child;
            } else {
                self.add(child, path, &current, at);
                current.insert(at, child);
            }
        }
        Some(())
    }

    /// Changes an element: replaces it, or changes its children if that is much shorter.
    fn change<'m>(&mut self, old: Node<'m>, new: Node<'m>, path: &str) {
        if old.raw() == new.raw() {
            return;
        }
        let start = self.operations.len();
        self.operation("replace", path, "", Some(new));
        let whole = self.operations.split_off(start);
        let is_divided = differ_in_children(old, new) && self.change_children(old, new, path).is_some();
        if !is_divided || (self.operations.len() - start) * 4 > whole.len() * 3 {
            self.operations.truncate(start);
            self.operations.push_str(&whole);
        }
    }

    fn add(&mut self, child: Node, path: &str, siblings: &[Node], at: usize) {
        match at {
            _ if at == siblings.len() => self.operation("add", path, "", Some(child)),
            0 => self.operation("add", path, " pos=\"prepend\"", Some(child)),
            _ => self.operation("add", &select(path, siblings, at - 1), " pos=\"after\"", Some(child)),
        }
    }

    fn operation(&mut self, name: &str, path: &str, position: &str, content: Option<Node>) {
        self.operations.push_str(&format!("<p:{name} sel=\""));
        escape_attribute(path, &mut self.operations);
        self.operations.push_str(&format!("\"{position}"));
        match content {
            Some(element) => self.operations.push_str(&format!(">{}</p:{name}>\n", element.raw())),
            None => self.operations.push_str("/>\n"),
        }
    }
}

/// Returns for each wanted child which of the current ones is changed into it. The kept ones are in the right order.
/// The others are sent again, so the kept ones are chosen for their total length.
fn keep(current: &[Node], wanted: &[Node]) -> Vec<Option<usize>> {
    let mut is_free = vec![true; current.len()];
    let counterpart = |child: &Node| {
        let is_same = |at: &usize| is_free[*at] && key(current[*at]) == key(*child);
        let found = (0..current.len()).find(is_same)?;
        is_free[found] = false;
        Some(found)
    };
    let counterparts: Vec<Option<usize>> = wanted.iter().map(counterpart).collect();

    // The heaviest increasing subsequence: for each possible last element the total length, and the element before it.
    let mut sequences: Vec<(usize, Option<usize>)> = Vec::with_capacity(wanted.len());
    for (at, child) in wanted.iter().enumerate() {
        let fits =
            |before: &usize| counterparts[*before].is_some() && counterparts[*before] < counterparts[at];
        let before = (0..at).filter(fits).max_by_key(|&before| sequences[before].0);
        let length = before.map_or(0, |before| sequences[before].0) + child.raw().len();
        sequences.push((length, before));
    }
    let possible = (0..wanted.len()).filter(|&at| counterparts[at].is_some());
    let mut last = possible.max_by_key(|&at| sequences[at].0);
    let mut kept = vec![None; wanted.len()];
    while let Some(at) = last {
        kept[at] = counterparts[at];
        last = sequences[at].1;
    }
    kept
}

/// Returns the selector of one of the children of `path`.
fn select(path: &str, siblings: &[Node], at: usize) -> String {
    let node = siblings[at];
    // The prefix of a copied element is declared on the element only, so a selector cannot use it.
    if !is_declared(node.prefix(), node.expanded_name().0) {
        return format!("{path}/*[{}]", at + 1);
    }
    let name = node.name();
    if let Some(id) = id(node) {
        return format!("{path}/{name}[@id='{id}']");
    }
    let is_alike = |other: &&Node| other.expanded_name() == node.expanded_name();
    match siblings.iter().filter(is_alike).count() {
        1 => format!("{path}/{name}"),
        _ => format!("{path}/{name}[{}]", siblings[..=at].iter().filter(is_alike).count()),
    }
}

type Key<'m> = ((&'m str, &'m str), Option<Cow<'m, str>>);

/// Returns what identifies an element when it changes. Elements without an id are matched in their order.
fn key(node: Node<'_>) -> Key<'_> {
    (node.expanded_name(), id(node))
}

/// Returns the id of a tuple, a person or a device.
fn id(node: Node<'_>) -> Option<Cow<'_, str>> {
    let has_id = node.is(Namespace::Pidf, "tuple")
        || node.is(Namespace::DataModel, "person")
        || node.is(Namespace::DataModel, "device");
    let is_in_root = node.ancestors().nth(1).is_none();
    if has_id && is_in_root { node.attribute("id") } else { None }
}

/// Returns whether each id is unique and can be written in a selector, in which quotes cannot be escaped.
fn has_clear_ids(root: Node) -> bool {
    let mut seen = BTreeSet::new();
    root.children().filter_map(id).all(|id| !id.contains(['\'', '"']) && seen.insert(id))
}

/// Returns whether the elements have equal tags, and contain only elements.
fn differ_in_children(old: Node, new: Node) -> bool {
    let mut attributes = old.attributes().iter().zip(new.attributes());
    let has_equal_attributes = old.attributes().len() == new.attributes().len()
        && attributes.all(|(one, other)| (one.name, one.raw) == (other.name, other.raw));
    // In an element without children, white space is text.
    let has_text = |node: Node| node.has_loose_text(node.children().next().is_none());
    // Children may use the declarations of their parent, which the operations do not have.
    let is_simple = |node: Node| node.bindings().is_empty() && !has_text(node);
    old.name() == new.name() && has_equal_attributes && is_simple(old) && is_simple(new)
}

fn count_equal<'n, 'm: 'n>(pairs: impl Iterator<Item = (&'n Node<'m>, &'n Node<'m>)>) -> usize {
    pairs.take_while(|(one, other)| one.raw() == other.raw()).count()
}

/// Returns whether a name with the prefix may occur. Values can contain names too.
fn mentions(text: &str, prefix: &str) -> bool {
    text.match_indices(prefix).any(|(at, _)| {
        text[at + prefix.len()..].starts_with(':') && !text[..at].ends_with(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample;
    use proptest::test_runner::RngSeed;

    use super::watcher::LocalCopy;
    use super::*;
    use crate::compositor::{Contribution, compose};

    const DESK_PHONE: &str = "<tuple id='desk'><status><basic>open</basic></status>\
         <contact priority='0.8'>sip:alice@192.0.2.10:5060;transport=tcp</contact>\
         <timestamp>2026-11-21T08:00:00Z</timestamp></tuple>";
    const SOFTPHONE: &str = "<tuple id='soft'><status><basic>open</basic></status>\
         <caps:servcaps xmlns:caps='urn:ietf:params:xml:ns:pidf:caps'><caps:audio>true</caps:audio>\
         <caps:message>true</caps:message><caps:video>true</caps:video></caps:servcaps>\
         <contact priority='0.5'>sip:alice@198.51.100.7:40012;transport=tls</contact></tuple>\
         <dm:person id='alice'><rpid:activities><rpid:away/></rpid:activities></dm:person>";

    fn presence(inside: &str) -> String {
        format!(
            "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
             xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' entity='sip:alice@lab.test'>{inside}</presence>"
        )
    }

    /// Composes sources, each with the position of its last change.
    fn composed(sources: &[(u64, &str)]) -> Vec<u8> {
        let documents: Vec<String> = sources.iter().map(|(_, inside)| presence(inside)).collect();
        let contributions = sources.iter().zip(&documents).zip(["a", "b", "c", "d"]);
        let contributions: Vec<Contribution> = contributions
            .map(|(((newest, _), document), scope)| Contribution {
                scope,
                newest: *newest,
                document: document.as_bytes(),
                ..Contribution::default()
            })
            .collect();
        compose("sip:alice@lab.test", &contributions, true).document.to_vec()
    }

    fn tuple(id: &str, basic: &str) -> String {
        format!("<tuple id='{id}'><status><basic>{basic}</basic></status></tuple>")
    }

    fn text(parts: &Parts) -> String {
        let (before, behind) = parts.document.split_at(parts.version_at);
        String::from_utf8([before, b"1", behind].concat()).unwrap()
    }

    fn copy(document: &[u8]) -> LocalCopy {
        LocalCopy::of(&text(&full(document).unwrap()))
    }

    /// Returns the operations that change one document into the other, without the element around them.
    #[track_caller]
    fn operations(old: &[u8], new: &[u8]) -> String {
        let difference = text(&changes_of(old, new).unwrap());
        let mut patched = copy(old);
        patched.patch(&difference);
        assert_eq!(patched, copy(new), "{difference}");
        let (_, operations) = difference.split_once(" version=\"1\">\n").unwrap();
        operations.strip_suffix("</p:pidf-diff>\n").unwrap().to_owned()
    }

    #[test]
    fn a_full_document_differs_from_the_composed_one_in_its_root() {
        let document = composed(&[(1, DESK_PHONE)]);

        let full = text(&full(&document).unwrap());

        let document = String::from_utf8(document).unwrap();
        let (_, inside) = document.split_once("entity=\"sip:alice@lab.test\">\n").unwrap();
        let inside = inside.strip_suffix("</presence>\n").unwrap();
        let (head, rest) = full.split_once(" entity=\"sip:alice@lab.test\" version=\"1\">\n").unwrap();
        assert!(
            head.starts_with("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<p:pidf-full xmlns=\""),
            "{head}"
        );
        assert_eq!(rest, format!("{inside}</p:pidf-full>\n"));
    }

    #[test]
    fn typical_changes_are_much_smaller_than_the_document() {
        let old = composed(&[(1, DESK_PHONE), (2, SOFTPHONE)]);
        let full = full(&old).unwrap().document.len();
        let busy = SOFTPHONE.replace("rpid:away", "rpid:meeting");
        let closed = DESK_PHONE.replace("open", "closed");
        let noted = DESK_PHONE.replace("<timestamp>", "<note>In the lab</note><timestamp>");

        for (desk_phone, softphone, percent) in
            [(DESK_PHONE, &*busy, 53), (&*closed, SOFTPHONE, 30), (&*noted, SOFTPHONE, 29)]
        {
            let new = composed(&[(1, desk_phone), (2, softphone)]);
            let size = difference(&old, &new).unwrap().document.len();
            assert!(size * 100 <= full * percent, "{size} of {full} bytes");
        }
    }

    #[test]
    fn a_tuple_that_becomes_the_first_is_moved() {
        let of = |basic: &str| composed(&[(1, &(tuple("a", basic) + &tuple("long-id", "open")))]);

        let operations = operations(&of("closed"), &of("open"));

        let moved = tuple("a", "open").replace('\'', "\"");
        assert_eq!(
            operations,
            format!(
                "<p:remove sel=\"*/tuple[@id='a']\"/>\n<p:add sel=\"*\" pos=\"prepend\">{moved}</p:add>\n"
            )
        );
    }

    #[test]
    fn the_changes_of_the_example_in_rfc_5263_are_four_operations() {
        let of = |basic: &str, priority: &str, added: &str, busy: &str| {
            composed(&[(
                1,
                &format!(
                    "<tuple id='sg89ae'><status><basic>open</basic></status>\
                     <contact priority='0.8'>tel:09012345678</contact></tuple>\
                     <tuple id='cg231jcr'><status><basic>open</basic></status>\
                     <contact priority='{priority}'>im:res@example.com</contact></tuple>\
                     <tuple id='r1230d'><status><basic>{basic}</basic></status>\
                     <contact priority='0.9'>sip:resource@example.com</contact></tuple>{added}\
                     <note xml:lang='en'>Full</note><dm:person id='fdkfj'>\
                     <rpid:activities><rpid:on-the-phone/>{busy}</rpid:activities></dm:person>"
                ),
            )])
        };
        let added = "<tuple id='ert4773'><status><basic>open</basic></status></tuple>";

        let operations = operations(&of("closed", "1.0", "", "<rpid:busy/>"), &of("open", "0.7", added, ""));

        let added = added.replace('\'', "\"");
        let expected = [
            "<p:replace sel=\"*/tuple[@id='cg231jcr']/contact\"><contact priority=\"0.7\">im:res@example.com</contact></p:replace>",
            "<p:replace sel=\"*/tuple[@id='r1230d']/status\"><status><basic>open</basic></status></p:replace>",
            &format!("<p:add sel=\"*/tuple[@id='r1230d']\" pos=\"after\">{added}</p:add>"),
            "<p:remove sel=\"*/dm:person[@id='fdkfj']/rpid:activities/rpid:busy\"/>",
        ];
        assert_eq!(operations.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn parts_of_the_person_are_selected_with_the_prefixes_of_the_document() {
        let person = |mood: &str| {
            format!(
                "<dm:person id='p'><rpid:mood><rpid:{mood}/></rpid:mood><dm:note>A longer text</dm:note></dm:person>"
            )
        };

        let operations = operations(&composed(&[(1, &person("sad"))]), &composed(&[(1, &person("happy"))]));

        assert_eq!(
            operations,
            "<p:replace sel=\"*/dm:person[@id='p']/rpid:mood\"><rpid:mood><rpid:happy/></rpid:mood></p:replace>\n"
        );
    }

    #[test]
    fn elements_with_text_or_own_declarations_are_replaced() {
        let blank = "<note> </note>";
        let foreign = format!("<x:a xmlns:x='urn:x'><x:b>{}</x:b><x:c/></x:a>", "long ".repeat(20));
        for (old, new) in [(blank, "<note></note>"), (&foreign, &foreign.replace("x:c", "x:d"))] {
            let operations = operations(presence(old).as_bytes(), presence(new).as_bytes());

            assert!(
                operations.starts_with("<p:replace sel=\"*/") && operations.contains(new),
                "{operations}"
            );
        }
    }

    #[test]
    fn documents_without_a_useful_difference_have_none() {
        let [one, two] =
            ["open", "closed"].map(|basic| presence(&(tuple("a", basic) + &"<note>long</note>".repeat(9))));
        let other = |from: &str, to: &str| {
            difference(one.replace(from, to).as_bytes(), two.replace(from, to).as_bytes())
        };
        assert!(other("", "").is_some());

        assert_eq!(difference(one.as_bytes(), one.as_bytes()), None, "nothing changed");
        assert_eq!(
            difference(one.as_bytes(), two.replace("alice", "bob").as_bytes()),
            None,
            "another presentity"
        );
        assert_eq!(difference(one.as_bytes(), presence("").as_bytes()), None, "the full document is shorter");
        assert_eq!(other("id='a'", "id=\"a'b\""), None, "a quote in an id");
        assert_eq!(other("<note>", "<tuple id='a'/><note>"), None, "an id that is not unique");
        assert_eq!(other("xmlns:dm", "xmlns:other"), None, "an unknown prefix");
        assert_eq!(difference(b"<presence>", one.as_bytes()), None, "not well-formed");
    }

    #[test]
    fn more_changes_than_the_limit_are_not_compared() {
        let notes =
            |text: &str, count: usize| presence(&format!("<note>{text}</note>").repeat(count)).into_bytes();
        let of = |count: usize| changes_of(&notes("a", count), &notes("b", count));

        assert!(of(MAX_CHANGED).is_some());
        assert_eq!(of(MAX_CHANGED + 1), None);
    }

    fn publication() -> impl Strategy<Value = String> {
        let basics = &["", "<basic>open</basic>", "<basic>closed</basic>", "<x:s xmlns:x='urn:x'/>"];
        let details = &[
            "",
            "<contact>sip:a@lab.test</contact>",
            "<note>a</note><note>b</note>",
            "<note>b</note><timestamp>2026-11-21T08:00:00Z</timestamp>",
            "<note>b</note><note xml:lang='de'>&lt;&#13;'</note><note>c</note>",
            "<x:a xmlns:x='urn:x' x:b='1'>text<x:c/> <!-- comment --></x:a><x:a xmlns:x='urn:x'/>",
            "<d xmlns='urn:d'/><caps:servcaps xmlns:caps='urn:ietf:params:xml:ns:pidf:caps'>\
             <caps:message>true</caps:message><caps:audio>false</caps:audio></caps:servcaps>",
        ];
        let activities = &[
            "<rpid:away/>",
            "<rpid:busy/><rpid:meeting/>",
            "<rpid:meeting/><rpid:away/><rpid:busy/>",
            "<rpid:note>a</rpid:note><x:a xmlns:x='urn:x'/>",
        ];
        let about = &[
            "",
            "<dm:note>a</dm:note>",
            "<rpid:mood><rpid:sad/></rpid:mood><x:a xmlns:x='urn:x'/>",
            "<x:b xmlns:x='urn:x'/><dm:note>a</dm:note><dm:note>b</dm:note>",
        ];
        let others = &[
            "<note>a</note>",
            "<note>b</note>",
            "<x:a xmlns:x='urn:x'/>",
            "<x:a xmlns:x='urn:x' b='1'/>",
            "<c:b xmlns:c='urn:p'><c:d/></c:b>",
        ];
        let tuple = (0..5_u8, sample::select(&basics[..]), sample::select(&details[..])).prop_map(
            |(id, basic, details)| format!("<tuple id='t{id}'><status>{basic}</status>{details}</tuple>"),
        );
        let person =
            (sample::select(&activities[..]), sample::select(&about[..])).prop_map(|(activities, about)| {
                format!(
                    "<dm:person id='p'><rpid:activities>{activities}</rpid:activities>{about}</dm:person>"
                )
            });
        let device = (0..3_u8, sample::select(&about[..])).prop_map(|(id, about)| {
            format!("<dm:device id='d{id}'>{about}<dm:deviceID>urn:x:{id}</dm:deviceID></dm:device>")
        });
        let other = sample::select(&others[..]).prop_map(str::to_owned);
        vec(prop_oneof![4 => tuple, 2 => person, 1 => device, 1 => other], 0..7)
            .prop_map(|parts| parts.concat())
    }

    fn composition() -> impl Strategy<Value = Vec<u8>> {
        vec((0..3_u64, publication()), 0..4).prop_map(|sources| {
            let sources: Vec<(u64, &str)> =
                sources.iter().map(|(newest, inside)| (*newest, &**inside)).collect();
            composed(&sources)
        })
    }

    fn changes_of(old: &[u8], new: &[u8]) -> Option<Parts> {
        changes(read(old)?.root(), read(new)?.root())
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 400, rng_seed: RngSeed::Fixed(5262), failure_persistence: None, ..Default::default()
        })]

        #[test]
        fn a_watcher_that_applies_all_changes_has_the_last_document(documents in vec(composition(), 2..5)) {
            let mut watched = copy(&documents[0]);
            for pair in documents.windows(2) {
                if let Some(changes) = changes_of(&pair[0], &pair[1]) {
                    watched.patch(&text(&changes));
                }
                prop_assert_eq!(&watched, &copy(&pair[1]));
            }
        }

        #[test]
        fn changes_of_documents_that_were_not_composed_are_right_too(old in publication(), new in publication()) {
            let (old, new) = (presence(&old).into_bytes(), presence(&new).into_bytes());
            if let Some(changes) = changes_of(&old, &new) {
                let mut watched = copy(&old);
                watched.patch(&text(&changes));
                prop_assert_eq!(watched, copy(&new));
            }
        }
    }
}
