//! The packages `presence.winfo` and `dialog.winfo` (RFC 3857): they tell users who watches them, and who waits for approval.

use std::fmt::Write as _;

use super::{Facts, PLAIN, Package};
use crate::compositor::Composed;
use crate::format::escape_attribute;

pub const OF_PRESENCE: Package = Package {
    name: "presence.winfo",
    content_types: &["application/watcherinfo+xml"],
    is_private: true,
    reports_on: Some("presence"),
    compose: |_, facts| compose("presence", facts),
    ..PLAIN
};

pub const OF_DIALOG: Package = Package {
    name: "dialog.winfo",
    reports_on: Some("dialog"),
    compose: |_, facts| compose("dialog", facts),
    ..OF_PRESENCE
};

/// The largest document in bytes: dispatchers accept messages of 60 KiB.
const LARGEST: usize = 40 * 1024;

/// Writes the full state (RFC 3858). Those who wait come first, so that a very long list lacks none of them.
fn compose(package: &str, facts: &Facts<'_>) -> Composed {
    let mut text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<watcherinfo xmlns=\"urn:ietf:params:xml:ns:watcherinfo\" \
                    version=\""
        .to_owned();
    let version_at = text.len();
    text.push_str("\" state=\"full\">\n<watcher-list resource=\"");
    escape_attribute(facts.entity, &mut text);
    let _ = writeln!(text, "\" package=\"{package}\">");
    let (waiting, others): (Vec<_>, Vec<_>) = facts.watchers.iter().partition(|watcher| watcher.is_pending);
    for watcher in waiting.into_iter().chain(others) {
        if text.len() > LARGEST {
            break;
        }
        let (status, event) = match watcher.ended {
            Some(reason) => ("terminated", reason),
            None if watcher.is_pending => ("pending", "subscribe"),
            None => ("active", "subscribe"),
        };
        let _ = write!(text, "<watcher id=\"{}\" status=\"{status}\" event=\"{event}\">", watcher.id);
        // A URI has no characters that differ between text and attributes.
        escape_attribute(&watcher.uri, &mut text);
        text.push_str("</watcher>\n");
    }
    text.push_str("</watcher-list>\n</watcherinfo>\n");
    Composed { version_at: Some(version_at), ..Composed::of(text.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::Watcher;

    fn watcher(user: &str, is_pending: bool) -> Watcher<'static> {
        Watcher { id: user.into(), uri: format!("sip:{user}@lab.test"), is_pending, ended: None }
    }

    #[test]
    fn those_who_wait_come_first_and_the_document_has_a_limit() {
        let many = (0..10_000).map(|number| watcher(&format!("user{number}"), false));
        let watchers = many.chain([watcher("eve", true)]).collect();

        let composed =
            compose("presence", &Facts { entity: "sip:a&b@lab.test", watchers, ..Facts::default() });

        let text = String::from_utf8(composed.document.to_vec()).unwrap();
        assert!(text.contains(
            "resource=\"sip:a&amp;b@lab.test\" package=\"presence\">\n<watcher id=\"eve\" status=\"pending\""
        ));
        assert!(text.len() < 41 * 1024 && text.ends_with("</watcherinfo>\n"));
    }
}
