//! XCAP URIs below the root: document selectors (RFC 4825 section 6.2).

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

use crate::refusal::{XcapRefusal, quotable};
use crate::selector::NodeSelector;
use crate::usage::Usage;

/// The length of a path or a query in bytes, as received.
const URI_BYTES: usize = 65_536;

/// What a request URI names: a document, or a node in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct XcapTarget {
    pub usage: Usage,
    pub tree: Tree,
    /// The name of the document, `index` for most clients.
    pub document: String,
    pub node: Option<NodeSelector>,
}

/// Whose documents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tree {
    Global,
    /// The XUI as the client writes it: `sip:alice@example.com` or `alice`.
    User(String),
}

impl XcapTarget {
    /// Parses the path below the XCAP root and the query, both still percent-encoded.
    pub fn parse(path_below_root: &str, query: Option<&str>) -> Result<XcapTarget, XcapRefusal> {
        if path_below_root.len().max(query.map_or(0, str::len)) > URI_BYTES {
            return Err(XcapRefusal::UriTooLong("the URI"));
        }
        let unknown = || XcapRefusal::UnknownPath(quotable(path_below_root));
        // Old encoders escape the tilde.
        let path = path_below_root.replace("%7E", "~").replace("%7e", "~");
        let (document, node) = match path.split_once("/~~/") {
            Some((document, node)) => (document, Some(node)),
            None => (path.as_str(), None),
        };
        let segments: Option<Vec<String>> =
            document.trim_prefix('/').split('/').take(5).map(segment).collect();
        let segments = segments.ok_or_else(unknown)?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let usage = segments.first().copied().unwrap_or_default();
        let usage = Usage::of(usage).ok_or_else(|| XcapRefusal::UnknownUsage(quotable(usage)))?;
        let (tree, document) = match segments[..] {
            // There is one document of capabilities (section 12.7).
            [_, "global", document] if usage != Usage::Capabilities || document == "index" => {
                (Tree::Global, document)
            }
            [_, "users", user, document] if usage != Usage::Capabilities => {
                (Tree::User(user.to_owned()), document)
            }
            _ => return Err(unknown()),
        };
        let node = node.map(|node| NodeSelector::parse(node, query, usage)).transpose()?;
        Ok(XcapTarget { usage, tree, document: document.to_owned(), node })
    }

    /// Parses the URI in a document that refers to a list or an entry: absolute, or relative to the XCAP root.
    pub(crate) fn of_reference(uri: &str) -> Option<XcapTarget> {
        let uri = decoded(uri);
        let uri = uri.as_ref();
        let (path, query) = uri.split_once('?').map_or((uri, None), |(path, query)| (path, Some(query)));
        let below_root = match path.starts_with("resource-lists/") {
            true => path,
            false => &path[path.find("/resource-lists/")?..],
        };
        let target = XcapTarget::parse(below_root, query).ok()?;
        (target.usage == Usage::ResourceLists).then_some(target)
    }

    /// Returns the XUI; `None` in the global tree.
    pub fn user(&self) -> Option<&str> {
        match &self.tree {
            Tree::User(user) => Some(user),
            Tree::Global => None,
        }
    }

    /// Returns whether the document is one of this user. The same user is written with and without scheme and domain.
    pub(crate) fn is_of(&self, user: &str) -> bool {
        let Some(own_user) = self.user() else { return false };
        let parts = |user: &str| {
            let address = user.strip_prefix("sip:").or(user.strip_prefix("sips:")).unwrap_or(user);
            let (name, domain) = address.split_once('@').unwrap_or((address, ""));
            (name.to_owned(), domain.to_ascii_lowercase())
        };
        let ((name, domain), (other, other_domain)) = (parts(own_user), parts(user));
        name == other && (domain == other_domain || domain.is_empty() || other_domain.is_empty())
    }
}

/// Decodes a URI that was percent-encoded as a whole, as SIP SIMPLE (Blink) writes every URI in a document:
/// `sip%3Abob%40example.com`, `http%3A//example.com/...`.
pub(crate) fn decoded(uri: &str) -> Cow<'_, str> {
    match uri.contains([':', '@']) {
        true => Cow::Borrowed(uri),
        false => percent_decode_str(uri).decode_utf8().unwrap_or(Cow::Borrowed(uri)),
    }
}

/// Decodes a segment of the path. It becomes a key of the storage, so it has no slash and no control character.
fn segment(encoded: &str) -> Option<String> {
    let decoded = percent_decode_str(encoded).decode_utf8().ok()?;
    let is_name = !decoded.is_empty() && !decoded.contains(|one: char| one == '/' || one.is_control());
    is_name.then(|| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_usage_tree_and_document() {
        let user = |name: &str| Tree::User(name.to_owned());
        for (path, usage, tree, document) in [
            ("xcap-caps/global/index", Usage::Capabilities, Tree::Global, "index"),
            ("/pres-rules/users/sip:a@x.test/index", Usage::PresRules, user("sip:a@x.test"), "index"),
            (
                "org.openmobilealliance.pres-rules/users/sip%3Aa%40x.test/pres-rules",
                Usage::PresRules,
                user("sip:a@x.test"),
                "pres-rules",
            ),
            ("resource-lists/users/%C3%A4/my%20list.xml", Usage::ResourceLists, user("ä"), "my list.xml"),
            ("rls-services/global/index", Usage::RlsServices, Tree::Global, "index"),
            ("pidf-manipulation/users/alice/index", Usage::PidfManipulation, user("alice"), "index"),
        ] {
            let expected = XcapTarget { usage, tree, document: document.to_owned(), node: None };

            assert_eq!(XcapTarget::parse(path, None).unwrap(), expected, "{path}");
        }
    }

    #[test]
    fn a_path_without_a_document_is_not_found() {
        for path in [
            "",
            "/",
            "icons/users/a/index",
            "pres-rules",
            "pres-rules/users/a",
            "pres-rules/users/a/",
            "pres-rules/users//index",
            "pres-rules/user/a/index",
            "pres-rules/users/a/folder/index",
            "pres-rules/users/a/..%2Findex",
            "pres-rules/users/a%00/index",
            "pres-rules/users/%FF/index",
            "xcap-caps/users/a/index",
            "xcap-caps/global/other",
        ] {
            assert_eq!(XcapTarget::parse(path, None).unwrap_err().status(), 404, "{path}");
        }
    }

    #[test]
    fn an_old_encoder_may_escape_the_separator() {
        let plain = XcapTarget::parse("resource-lists/users/a/index/~~/resource-lists", None);

        assert!(plain.as_ref().unwrap().node.is_some());
        assert_eq!(XcapTarget::parse("resource-lists/users/a/index/%7E%7e/resource-lists", None), plain);
    }

    #[test]
    fn a_user_is_known_with_and_without_scheme_and_domain() {
        let target = |user: &str| XcapTarget::parse(&format!("pres-rules/users/{user}/index"), None).unwrap();

        for (one, other, is_same) in [
            ("sip:alice@x.test", "sip:alice@X.test", true),
            ("sip:alice@x.test", "alice", true),
            ("alice", "sips:alice@x.test", true),
            ("sip:alice@x.test", "sip:alice@y.test", false),
            ("sip:alice@x.test", "sip:Alice@x.test", false),
            ("alice", "bob", false),
        ] {
            assert_eq!(target(one).is_of(other), is_same, "{one} {other}");
        }
    }

    #[test]
    fn long_uris_are_refused_before_they_are_parsed() {
        let path = format!("resource-lists/users/a/index/~~{}", "/a".repeat(1_000_000));

        assert_eq!(XcapTarget::parse(&path, None).unwrap_err().status(), 414);
        assert_eq!(XcapTarget::parse(&path[..60_000], None).unwrap_err().status(), 414);
        assert_eq!(XcapTarget::parse("xcap-caps/global/index", Some(&path)).unwrap_err().status(), 414);
    }
}
