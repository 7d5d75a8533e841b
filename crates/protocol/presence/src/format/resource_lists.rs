//! resource-lists documents (RFC 4826): the list in a SUBSCRIBE (RFC 5367), and the stored lists.
//!
//! Before level 3 a stored list is a text of addresses separated by spaces, and a user's own lists are lines of such texts,
//! each of which begins with the address of the list. The parsers of stored lists read both forms.

use miniz_oxide::inflate::{TINFLStatus, decompress_to_vec_zlib_with_limit};

use super::markup::{Markup, Node};
use super::page::Page;
use super::{BadDocument, DocumentLimits, quotable, xml};

pub const CONTENT_TYPE: &str = "application/resource-lists+xml";
/// The entries of a list, including those of the lists within it.
pub const MAX_ENTRIES: usize = 2_000;
/// A longer display name is cut.
pub const MAX_NAME_BYTES: usize = 128;
/// The size of a document without compression. A stored list is read at any size, because a renumbering may write longer addresses.
pub const MAX_BYTES: usize = 1 << 20;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:resource-lists";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceEntry {
    /// As its author wrote it; `user@domain` in a list that was stored before level 3.
    pub uri: String,
    /// The display name, or empty.
    pub name: String,
}

/// A list that a user made for itself (RFC 4826 section 4).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnList {
    /// The address to which the user subscribes, as `user@domain`.
    pub address: String,
    pub entries: Vec<ResourceEntry>,
}

/// Returns the entries of a document and of the lists within it, in their order.
pub fn parse(document: &[u8]) -> Result<Vec<ResourceEntry>, BadDocument> {
    Ok(entries_in(read(document, MAX_BYTES)?.root()))
}

/// Returns the entries of a stored list.
pub fn parse_stored(document: &[u8]) -> Result<Vec<ResourceEntry>, BadDocument> {
    match document.starts_with(b"<") {
        true => Ok(entries_in(read(document, usize::MAX)?.root())),
        false => Ok(addresses(text(document)?)),
    }
}

/// Returns the stored lists of a user.
pub fn parse_own(document: &[u8]) -> Result<Vec<OwnList>, BadDocument> {
    if !document.starts_with(b"<") {
        let lines = text(document)?.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
        let list =
            |(address, entries): (&str, _)| OwnList { address: address.into(), entries: addresses(entries) };
        return Ok(lines.map(list).collect());
    }
    let list = |node: Node<'_>| {
        Some(OwnList { address: node.attribute("name")?.into_owned(), entries: entries_in(node) })
    };
    Ok(read(document, usize::MAX)?.root().children().filter_map(list).collect())
}

/// Writes a document with one list.
pub fn write(entries: &[ResourceEntry]) -> String {
    write_lists([(None, entries)])
}

/// Writes a document with a list for each of a user's lists, named by its address.
pub fn write_own(lists: &[OwnList]) -> String {
    write_lists(lists.iter().map(|list| (Some(list.address.as_str()), list.entries.as_slice())))
}

/// Compresses a body for `Content-Encoding: deflate`, which is the zlib format (RFC 9110 section 8.4.1.2).
pub fn deflate(body: &[u8]) -> Vec<u8> {
    miniz_oxide::deflate::compress_to_vec_zlib(body, 6)
}

/// Reverses [`deflate`]. Refuses a result of more than `max_bytes`.
pub fn inflate(body: &[u8], max_bytes: usize) -> Result<Vec<u8>, BadDocument> {
    decompress_to_vec_zlib_with_limit(body, max_bytes).map_err(|error| match error.status {
        TINFLStatus::HasMoreOutput => BadDocument::TooLarge(max_bytes),
        _ => BadDocument::NotDeflated,
    })
}

fn read(document: &[u8], max_bytes: usize) -> Result<Markup<'_>, BadDocument> {
    let markup = xml::read(document, &DocumentLimits { bytes: max_bytes, ..DocumentLimits::default() })?;
    match markup.root().expanded_name() {
        (NAMESPACE, "resource-lists") => Ok(markup),
        _ => Err(BadDocument::NotResourceLists(quotable(markup.root().name()))),
    }
}

/// The depth of the document is limited, and so is the recursion.
fn entries_in(list: Node<'_>) -> Vec<ResourceEntry> {
    let mut entries = Vec::new();
    for child in list.children() {
        match child.expanded_name() {
            (NAMESPACE, "list") => entries.extend(entries_in(child)),
            (NAMESPACE, "entry") => entries.extend(entry(child)),
            _ => {}
        }
    }
    entries
}

fn entry(node: Node<'_>) -> Option<ResourceEntry> {
    let name = node.children().find(|child| child.expanded_name() == (NAMESPACE, "display-name"));
    let name = name.and_then(Node::text).unwrap_or_default();
    let name = name.trim();
    let end = (0..=MAX_NAME_BYTES.min(name.len())).rfind(|end| name.is_char_boundary(*end))?;
    Some(ResourceEntry { uri: node.attribute("uri")?.trim().to_owned(), name: name[..end].to_owned() })
}

fn text(document: &[u8]) -> Result<&str, BadDocument> {
    std::str::from_utf8(document).map_err(|_| BadDocument::NotUtf8)
}

fn addresses(text: &str) -> Vec<ResourceEntry> {
    text.split_whitespace()
        .map(|address| ResourceEntry { uri: address.to_owned(), name: String::new() })
        .collect()
}

fn write_lists<'a>(lists: impl IntoIterator<Item = (Option<&'a str>, &'a [ResourceEntry])>) -> String {
    let mut page = Page::root("resource-lists", NAMESPACE);
    page.markup(">\n");
    for (name, entries) in lists {
        page.markup("<list");
        name.into_iter().for_each(|name| page.attribute("name", name));
        page.markup(">\n");
        for entry in entries {
            page.markup("<entry");
            page.attribute("uri", &entry.uri);
            page.markup(">");
            page.unless_empty("display-name", &entry.name);
            page.markup("</entry>\n");
        }
        page.markup("</list>\n");
    }
    page.markup("</resource-lists>\n");
    page.into_text()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list><entry uri='sip:a@x'/>\
        <list><entry uri=' sip:b@x '><display-name>B</display-name></entry></list></list></resource-lists>";

    #[test]
    fn entries_of_nested_lists_are_read_in_order_with_their_names() {
        assert_eq!(parse(LIST.as_bytes()).unwrap(), [named("sip:a@x", ""), named("sip:b@x", "B")]);
        assert_eq!(parse(b"<presence/>"), Err(BadDocument::NotResourceLists("presence".into())));
    }

    #[test]
    fn stored_lists_are_read_in_both_forms() {
        let entries = vec![named("sip:a@x;user=phone", "</entry> & \"Zoë\"\n2"), named("tel:+431", "")];
        let own = [OwnList { address: "mine@x".into(), entries: entries.clone() }];

        assert_eq!(parse_stored(write(&entries).as_bytes()).unwrap(), entries);
        assert_eq!(parse_own(write_own(&own).as_bytes()).unwrap(), own);
        assert_eq!(parse_stored(b"a@x b@x").unwrap(), [named("a@x", ""), named("b@x", "")]);
        let lines = parse_own(b"new@x\nmine@x a@x").unwrap();
        assert_eq!((&*lines[0].address, &lines[0].entries[..]), ("new@x", &[][..]));
        assert_eq!((&*lines[1].address, &lines[1].entries[..]), ("mine@x", &[named("a@x", "")][..]));
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        let written = write(&[named("sip:a@x", &"€".repeat(100))]);

        assert_eq!(parse(written.as_bytes()).unwrap()[0].name, "€".repeat(MAX_NAME_BYTES / 3));
    }

    #[test]
    fn a_body_that_inflates_beyond_the_limit_is_refused() {
        assert_eq!(inflate(&deflate(LIST.as_bytes()), LIST.len()).unwrap(), LIST.as_bytes());
        assert_eq!(
            inflate(&deflate(&vec![b' '; 2 * MAX_BYTES]), MAX_BYTES),
            Err(BadDocument::TooLarge(MAX_BYTES))
        );
        assert_eq!(inflate(b"packed", MAX_BYTES), Err(BadDocument::NotDeflated));
    }

    fn named(uri: &str, name: &str) -> ResourceEntry {
        ResourceEntry { uri: uri.into(), name: name.into() }
    }
}
