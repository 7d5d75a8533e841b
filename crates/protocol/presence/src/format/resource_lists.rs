//! resource-lists documents (RFC 4826), with which a watcher subscribes to several presentities at once (RFC 5367).

use super::markup::Node;
use super::{BadDocument, DocumentLimits, quotable, xml};

/// The most presentities of a stored list, with the lists in it and its own address.
pub const MOST_ENTRIES: usize = 1_000;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:resource-lists";

/// Returns the URIs in a list and in the lists within it, in their order. `is_deflated`: the body is compressed, in the zlib
/// format (RFC 9110 section 8.4.1.2).
pub fn parse(body: &[u8], is_deflated: bool) -> Result<Vec<String>, BadDocument> {
    let limits = DocumentLimits::default();
    let inflated;
    let document = match is_deflated {
        true => {
            let most = limits.bytes + 1;
            inflated =
                miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(body, most).map_err(|error| {
                    match error.status {
                        miniz_oxide::inflate::TINFLStatus::HasMoreOutput => {
                            BadDocument::TooLarge(limits.bytes)
                        }
                        _ => BadDocument::NotDeflated,
                    }
                })?;
            inflated.as_slice()
        }
        false => body,
    };
    let markup = xml::read(document, &limits)?;
    let root = markup.root();
    if root.expanded_name() != (NAMESPACE, "resource-lists") {
        return Err(BadDocument::NotResourceLists(quotable(root.name())));
    }
    let mut uris = Vec::new();
    collect(root, &mut uris);
    Ok(uris)
}

/// The depth of the document is limited, and so is the recursion.
fn collect(node: Node<'_>, uris: &mut Vec<String>) {
    for child in node.children() {
        match child.expanded_name() {
            (NAMESPACE, "list") => collect(child, uris),
            (NAMESPACE, "entry") => uris.extend(child.attribute("uri").map(|uri| uri.trim().to_owned())),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list><entry uri='sip:a@x'/>\
        <list><entry uri=' sip:b@x '><display-name>B</display-name></entry></list></list></resource-lists>";

    #[test]
    fn entries_of_nested_lists_are_read_in_order() {
        assert_eq!(parse(LIST.as_bytes(), false).unwrap(), ["sip:a@x", "sip:b@x"]);
        let deflated = miniz_oxide::deflate::compress_to_vec_zlib(LIST.as_bytes(), 6);
        assert_eq!(parse(&deflated, true), parse(LIST.as_bytes(), false));
    }

    #[test]
    fn a_body_that_inflates_beyond_the_limit_is_refused() {
        let bomb = miniz_oxide::deflate::compress_to_vec_zlib(&vec![b' '; 100 << 20], 9);

        assert_eq!(parse(&bomb, true), Err(BadDocument::TooLarge(DocumentLimits::default().bytes)));
        assert_eq!(parse(b"packed", true), Err(BadDocument::NotDeflated));
        assert_eq!(parse(b"<presence/>", false), Err(BadDocument::NotResourceLists("presence".into())));
    }
}
